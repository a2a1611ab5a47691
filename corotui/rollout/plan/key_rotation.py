"""Plans replacing the authkey on all nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from corotui.cluster.model import Cluster
from corotui.facts.model import NodeFacts
from corotui.rollout.impact import Rollback
from corotui.rollout.model import (
    DEFAULT_OPTIONS,
    Plan,
    PlanOptions,
)
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.forecast import (
    quorum_during_rollout,
    with_impact,
)
from corotui.rollout.plan.inputs import (
    PlanInputs,
    choose_service_actions,
)
from corotui.rollout.plan.planner import build_plan
from corotui.rollout.plan.report import (
    plan_steps,
    step_sentences,
)
from corotui.rollout.plan.situation import refuse_stopped, take_situation
from corotui.ssh.fanout import Shells


async def plan_key_rotation(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Plan:
    """Asks the nodes and returns the plan that gives all of them a new key. Changes nothing.

    Every node has to answer: one with the old key would never get into the ring again. Raises as `take_situation` does.

    All daemons are stopped and started with the new key, although corosync 3.1 reads the key again on a reload
    (exec/totemconfig.c, totem_reread_crypto_config, 3.1.7) and changes over in phases: load, activate, clear the old
    one (exec/cfg.c, message_handler_req_exec_cfg_reconfig_crypto). A node goes to the next phase when its own message
    comes back to it, not when all nodes are there. One that loads the key last then sends with a key that the others
    have cleared already. Measured on three practice nodes (corosync 3.1.7, libknet 1.25, token 1 s) with the key
    replaced on all nodes first, then one `corosync-cfgtool -R`: in 9 of 103 rotations one node left the ring, mostly
    the one before the sender in the ring's order; the two others kept quorum each time. Three of the nine were left
    alone and were back 5.7 to 6.6 s after the reload. A node that leaves is fenced where Pacemaker runs, and two of
    five that leave together take quorum with them, so no plan can say that quorum is kept. A rolling restart is no way
    either: nodes with different keys do not hear each other.
    """
    situation = await take_situation(shells, cluster, conf, facts, options=options)
    inputs = replace(situation.inputs, renews_key=True)
    plan = build_plan(inputs, choose_service_actions(inputs), writes_key=True)
    plan = with_impact(plan, inputs, quorum_during_rollout(inputs, plan.nodes, plan.order), Rollback.AUTOMATIC)
    return replace(
        plan,
        title=f"Key rotation on {len(inputs.names)} nodes",
        summary=tuple(step_sentences(plan_steps(plan))),
        failed_checks=(*_refuse_rotation(inputs), *refuse_stopped(inputs, inputs.names, "the new key")),
    )


def _refuse_rotation(inputs: PlanInputs) -> Iterator[Refusal]:
    if not inputs.target_summary.needs_key:
        yield Refusal(
            "no-key",
            "This ring is not encrypted, so no key is in use.",
            next_step="Set crypto_cipher and crypto_hash in corosync.conf, then `corotui apply` makes a key.",
        )
    elif inputs.current_conf is None and any(snapshot.running for snapshot in inputs.snapshots.values()):
        yield Refusal(
            "conf-differs",
            "The nodes run on different corosync.conf files.",
            next_step="`corotui plan` shows how they differ; `corotui apply` makes them the same.",
        )
