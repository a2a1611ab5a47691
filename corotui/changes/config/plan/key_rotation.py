"""Plans replacing the authkey on all nodes."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.broken_links import with_broken_links
from corotui.changes.config.plan.diagnosis import with_diagnosis
from corotui.changes.config.plan.forecast import (
    plan_context,
    quorum_during_rollout,
    with_impact,
    with_prediction,
)
from corotui.changes.config.plan.planner import build_plan
from corotui.changes.config.plan.report import (
    plan_steps,
    step_sentences,
)
from corotui.changes.config.proxmox.database import dropped_guests, refuse_overwrite
from corotui.cluster.model import Cluster
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.impact import Rollback
from corotui.engine.predict.inputs import (
    PlanInputs,
    choose_service_actions,
)
from corotui.engine.predict.situation import refuse_stopped, take_situation
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions
from corotui.ssh.fanout import Shells
from corotui.stack.facts.model import NodeFacts


async def plan_key_rotation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Plan:
    """Query the nodes and return the plan that installs a new authkey on all of them. Changes nothing.

    Every node must be reachable, because a node with the old key cannot rejoin. Raises the errors of `take_situation`.

    The plan restarts all daemons simultaneously. A rolling restart is impossible, because nodes with different keys
    cannot communicate. A reload is unsafe, although corosync 3.1 rereads the key (exec/totemconfig.c,
    totem_reread_crypto_config, 3.1.7) and switches in three phases: load, activate, and clear the old key (exec/cfg.c,
    message_handler_req_exec_cfg_reconfig_crypto). Each node advances when it receives its own message, without waiting
    for the others. The last node to load the key can therefore send with a key that the others have already cleared,
    and drop out of the membership (9 of 103 reloads on three nodes with corosync 3.1.7, libknet 1.25 and a 1 s token).
    Pacemaker fences such a node, and several of them can cost quorum.
    """
    situation = await take_situation(shells, cluster, conf, facts, options=options)
    inputs = replace(situation.inputs, renews_key=True)
    plan = build_plan(inputs, choose_service_actions(inputs), writes_key=True)
    plan = with_impact(plan, inputs, quorum_during_rollout(inputs, plan.nodes, plan.order), Rollback.AUTOMATIC)
    plan = await with_prediction(plan, shells, plan_context(plan, inputs))
    plan = replace(
        plan,
        title=f"Key rotation on {len(inputs.names)} nodes",
        summary=tuple(step_sentences(plan_steps(plan))),
        warnings=(*plan.warnings, *dropped_guests(plan, inputs)),
        failed_checks=(
            *_refuse_rotation(inputs),
            *refuse_overwrite(plan, inputs),
            *refuse_stopped(inputs, inputs.names, "the new key"),
        ),
    )
    return await with_diagnosis(with_broken_links(plan, inputs), shells, inputs)


def _refuse_rotation(inputs: PlanInputs) -> Iterator[Refusal]:
    if not inputs.target_summary.needs_key:
        yield Refusal(
            "no-key",
            "The cluster is not encrypted, so it has no key to rotate.",
            next_step="Set crypto_cipher and crypto_hash in corosync.conf, then run `corotui apply` to create a key.",
        )
    elif inputs.current_conf is None and any(snapshot.running for snapshot in inputs.snapshots.values()):
        yield Refusal(
            "conf-differs",
            "The nodes have different corosync.conf files.",
            next_step="Run `corotui plan` to see the differences and `corotui apply` to synchronize the files.",
        )
