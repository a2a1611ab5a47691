"""Plans starting, stopping and restarting corosync.

`start` can also start a Pacemaker that is not enabled at boot. A reboot erases systemd's record that it was running, so
that decision rests on Pacemaker's own configuration.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan, ServiceChange
from corotui.changes.config.plan.broken_links import with_broken_links
from corotui.changes.config.plan.diagnosis import with_diagnosis
from corotui.changes.config.plan.forecast import plan_context, restart_time, with_impact, with_prediction
from corotui.changes.config.plan.planner import build_plan
from corotui.changes.config.plan.refusals import refuse_unready
from corotui.changes.config.plan.report import (
    plan_steps,
    step_sentences,
)
from corotui.changes.config.plan.returning_data import with_data_checks
from corotui.changes.config.plan.split_stop import with_remaining_partition
from corotui.changes.config.proxmox.database import dropped_guests, refuse_overwrite
from corotui.changes.config.proxmox.evacuation import with_evacuation_checks
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.conf.host import parse_address
from corotui.conf.semantic_diff import SettingChange
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import STOPS, ConfAction, NodePlan, ServiceAction
from corotui.engine.predict.impact import QuorumEffect, QuorumImpact, Rollback
from corotui.engine.predict.inputs import PlanInputs, ServiceActions, running_diff
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.situation import Situation, refuse_stopped, take_situation
from corotui.engine.predict.votes import awaited_nodes, is_quorate_with, quorum_during_stops, stop_groups
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions, Repair, ServiceRequest, StartOrder
from corotui.errors import UsageError
from corotui.monitor.model import Ring
from corotui.monitor.quorum import forecast_stop
from corotui.monitor.ready import find_need
from corotui.monitor.running_conf import has_complete_cmap, running_links
from corotui.ssh.fanout import Shells
from corotui.stack.facts.model import NodeFacts


async def plan_service_change(
    shells: Shells,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    request: ServiceRequest,
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Plan:
    """Query the nodes and return the plan that starts, stops or restarts corosync. Changes nothing.

    Raises UsageError for a node that is not in cluster.toml, and the errors of `take_situation`.
    """
    names = tuple(node.name for node in cluster.nodes)
    if unknown := [name for name in request.nodes if name not in names]:
        raise UsageError(f"cluster.toml has no node {unknown[0]}. Its nodes are {', '.join(names)}.", changed="")
    chosen = tuple(dict.fromkeys(request.nodes))
    if not chosen and not request.repairs:
        chosen = names
    needed = list(chosen)
    for repair in request.repairs:
        needed.append(repair.node)
        needed += [copy.source for copy in repair.copies if copy.source]
    situation = await take_situation(shells, cluster, conf, facts, needed, options, request.repairs)
    plan = make_service_plan(situation, chosen, request)
    plan = await with_prediction(plan, shells, plan_context(plan, situation.inputs))
    plan = with_remaining_partition(plan, stack_of(situation.inputs.snapshots))
    plan = await with_data_checks(plan, shells, situation.inputs)
    plan = await with_evacuation_checks(plan, shells)
    return await with_diagnosis(plan, shells, situation.inputs, _repaired_nodes(request))


def _repaired_nodes(request: ServiceRequest) -> list[str]:
    return [repair.node for repair in request.repairs if repair.removes_fault]


def make_service_plan(situation: Situation, chosen: Sequence[str], request: ServiceRequest) -> Plan:
    """Return the plan that starts, stops or restarts corosync on the chosen nodes. Pure.

    Nodes that are already in the requested state are left alone. A restart is rolling if that keeps quorum.
    """
    inputs = situation.inputs
    action = ServiceAction(request.verb)
    running = {name for name, snapshot in inputs.snapshots.items() if snapshot.running}
    affected = _affected_nodes(action, chosen, running)
    starting = [] if action is ServiceAction.STOP else affected
    order = _choose_order(situation.current, affected, request)
    idle = [name for name in inputs.snapshots if name not in affected]
    actions = dict.fromkeys(affected, action) | dict.fromkeys(idle, ServiceAction.NONE)
    plan = build_plan(inputs, ServiceActions(actions, order))
    if request.repairs:
        plan = with_repairs(plan, situation, request)
    elif action is not ServiceAction.STOP:
        stopped = [name for name in chosen if name not in running]
        plan = with_pacemaker_starts(plan, inputs, chosen if action is ServiceAction.START else stopped)

    present = _members_after(situation, action, affected)
    quorum, quorate = _quorum_impact(situation, plan, action, present)
    changed = tuple(node.name for node in plan.nodes if node.changes_services)
    title = f"{request.verb.capitalize()} of {', '.join(changed) or 'no node'}"
    if changed and not affected:
        title = added_daemons_title(plan)
    change = ServiceChange(title, request.verb, changed, present, quorate)
    plan = with_impact(replace(plan, title=title, service_change=change), inputs, quorum, Rollback.NONE)
    plan = with_broken_links(plan, inputs, repaired=affected if request.repairs else ())
    return replace(
        plan,
        summary=(*step_sentences(plan_steps(plan)), *_notes(action, affected, plan)),
        warnings=(*plan.warnings, *_warnings(inputs, change, starting), *dropped_guests(plan, inputs)),
        failed_checks=(
            *refuse_overwrite(plan, inputs),
            *_refuse_other_version(inputs, starting),
            *_refuse_incompatible_settings(inputs, starting, order),
            *_refuse_crypto_mismatch(inputs, starting),
            *refuse_stopped(inputs, [name for name in changed if name not in affected], "the start"),
        ),
    )


def _members_after(situation: Situation, action: ServiceAction, affected: Sequence[str]) -> tuple[str, ...]:
    """Return the nodes that will form the cluster after the change."""
    ring = situation.current
    # A node that is cut off from the quorate partition does not join because of a change on other nodes.
    cut_off = []
    if any(name not in affected for name in ring.members):
        cut_off = [view.name for view in ring.nodes if view.is_responding and view.name not in ring.members]
    members = []
    for name in situation.inputs.names:
        if name in affected:
            is_member = action is not ServiceAction.STOP
        else:
            is_member = situation.inputs.snapshots[name].running > 0 and name not in cut_off
        if is_member:
            members.append(name)
    return tuple(members)


def _quorum_impact(
    situation: Situation, plan: Plan, action: ServiceAction, present: Sequence[str]
) -> tuple[QuorumImpact, bool]:
    """Return the effect on quorum, and whether the nodes in `present` have quorum afterwards."""
    inputs = situation.inputs
    ring = situation.current
    groups = stop_groups([node.name for node in plan.nodes if node.service_action in STOPS], plan.order)
    keeps_quorum = ring.quorate and all(forecast_stop(ring, group).keeps_quorum for group in groups)
    starts_device = any(node.adds_device for node in plan.nodes)
    quorate = is_quorate_with(inputs, present, forms_again=not keeps_quorum, starts_device=starts_device)
    if ring.quorate and not groups:
        quorate = True  # the daemons know settings that the file does not show, such as changed expected votes
    quorum = quorum_during_stops(ring, groups, is_quorate_after=quorate, outage=restart_time(inputs.target_effects))
    if action is ServiceAction.STOP and quorum.is_lost:
        quorum = QuorumImpact(QuorumEffect.LOST, quorum.votes)
    if quorum.effect is QuorumEffect.LOST:
        quorum = replace(quorum, awaited=awaited_nodes(inputs, present))
    return quorum, quorate


def _warnings(inputs: PlanInputs, change: ServiceChange, starting: Sequence[str]) -> Iterator[str]:
    for name in starting:
        if inputs.conf_action(name) is ConfAction.WRITE:
            yield f"{name}: corosync will start with a {CONF_PATH} that differs from the file on the other nodes."
    awaited = format_list(awaited_nodes(inputs, change.present))
    if not awaited or not change.nodes:
        return
    if change.verb == "start" and not change.quorate:
        yield f"Because of wait_for_all, the cluster will not have quorum until corosync also runs on {awaited}."
    is_last = not is_quorate_with(inputs, change.present[1:], forms_again=False)
    if change.verb == "stop" and change.quorate and is_last:
        yield (
            f"Do not restart or reboot {format_list(change.present)} until corosync runs on {awaited} again. Because "
            "of wait_for_all, quorum would not return before that."
        )


def _affected_nodes(action: ServiceAction, chosen: Sequence[str], running: Collection[str]) -> list[str]:
    if action is ServiceAction.START:
        return [name for name in chosen if name not in running]
    if action is ServiceAction.STOP:
        return [name for name in chosen if name in running]
    return list(chosen)


def _choose_order(ring: Ring, affected: Sequence[str], request: ServiceRequest) -> StartOrder:
    if request.verb != "restart" or not affected:
        return StartOrder.TOGETHER
    if request.order is not None:
        return request.order
    if all(forecast_stop(ring, [name]).keeps_quorum for name in affected):
        return StartOrder.ROLLING
    return StartOrder.TOGETHER


def _notes(action: ServiceAction, affected: Sequence[str], plan: Plan) -> Iterator[str]:
    """Yield the notes that the plan shows for a stop or a rolling restart."""
    if action is ServiceAction.STOP and affected:
        yield "corosync will start again at the next boot if its service is enabled."
    if plan.order is StartOrder.ROLLING and len(affected) > 1:
        links = "the links that are up now" if plan.broken_links else "all links"
        yield f"Before each restart, wait until the previous node has rejoined the cluster on {links}."


def _refuse_other_version(inputs: PlanInputs, affected: Sequence[str]) -> Iterator[Refusal]:
    """Refuse to start a node whose config_version differs: corosync would exit immediately (exec/cmap.c, 3.1.7)."""
    versions = {name: config_version(parse(snapshot.conf or b"")) or 0 for name, snapshot in inputs.snapshots.items()}
    for name in affected:
        node_version = versions[name]
        others = {versions[other] for other in inputs.main_ring - {name}}
        cluster_version = config_version(parse(inputs.conf)) or 0
        if cluster_version not in others:
            # The members' files differ, so `inputs.conf` is the directory's file, which may not be rolled out yet.
            cluster_version = max(others, default=0)
        if not (node_version and cluster_version) or node_version == cluster_version:
            continue
        yield Refusal(
            "config-version",
            f"The node's corosync.conf has config_version {node_version}, but the cluster is running with version "
            f"{cluster_version}. corosync would exit immediately.",
            node=name,
            next_step="Run `corotui apply` to update the file and start the node.",
        )


def _refuse_incompatible_settings(inputs: PlanInputs, affected: Sequence[str], order: StartOrder) -> Iterator[Refusal]:
    """Refuse to start a node whose settings, such as the transport or cipher, would prevent it from joining."""
    together = set(affected) if order is StartOrder.TOGETHER else set()
    for name in affected:
        own = inputs.snapshots[name].conf
        maps = (inputs.snapshots[other].cmap for other in sorted(inputs.main_ring - together - {name}))
        running = next((cmap for cmap in maps if has_complete_cmap(cmap, inputs.target_release)), {})
        difference = running_diff(None, running, own or b"", inputs.target_release)
        if own is None or difference is None:
            continue
        links = running_links(running)
        separating = [
            change
            for change in difference.changes
            # A different address isolates the node only if the cluster has no other link.
            if change.splits_cluster or (links == {change.moved_link} and _is_other_address(change))
        ]
        if separating:
            yield Refusal(
                "unread-changes",
                f"The node's corosync.conf differs from the running cluster ({separating[0].phrase}). This setting "
                "must match on all nodes, so the node could not join.",
                node=name,
                next_step="Revert the change in the file, or install the same file on all nodes and run `corotui "
                "restart --together`.",
            )


def _refuse_crypto_mismatch(inputs: PlanInputs, affected: Sequence[str]) -> Iterator[Refusal]:
    """Refuse to start a node that has a different authkey, or that requires encryption in an unencrypted cluster."""
    target = inputs.target_summary
    others = sorted(inputs.main_ring - set(affected))
    if not others:
        return
    keys = {inputs.snapshots[name].sha256_of(target.key_path) for name in others}
    for name in affected:
        if inputs.facts[name].corosync.enforces_encryption and find_need(target.cmap, inputs.target_release):
            yield refuse_unready(f"corosync on {name}")
        elif target.needs_key and inputs.snapshots[name].sha256_of(target.key_path) not in keys:
            yield Refusal(
                "keys-differ",
                "The node's authkey differs from the cluster's, so the node could not join.",
                node=name,
                next_step=f"Run `corotui apply --key-from {others[0]}` to copy the cluster's key and start the node.",
            )


def _is_other_address(change: SettingChange) -> bool:
    """True if the old and new values of a setting are both IP addresses.

    A host name might resolve to the address that is already in use.
    """
    return parse_address(change.old or "") is not None and parse_address(change.new or "") is not None


def with_repairs(plan: Plan, situation: Situation, request: ServiceRequest) -> Plan:
    """Return the plan with the daemons that the fix kills or starts in addition to corosync."""
    nodes = tuple(_repaired(node, request.repair_of(node.name), situation) for node in plan.nodes)
    if any(node.kills_corosync for node in nodes):
        # Maintenance mode would not reach a node whose corosync is hung, and would delay its recovery.
        plan = replace(plan, kept_resources=())
    return replace(plan, nodes=nodes)


def _repaired(node: NodePlan, repair: Repair, situation: Situation) -> NodePlan:
    pacemaker = situation.inputs.snapshots[node.name].pacemaker
    if node.service_action is ServiceAction.NONE:
        if repair.starts_pacemaker and not pacemaker.running:
            node = replace(node, pacemaker=True, adds_pacemaker=True)
        return replace(node, adds_device=repair.starts_device)

    is_faulty = repair.removes_fault or node.replaces_unmanaged or node.name not in situation.current.members
    # The fault may have stopped Pacemaker. On a healthy member, an operator has stopped it on purpose.
    if repair.starts_pacemaker or (is_faulty and pacemaker.follows):
        node = replace(node, pacemaker=True)
    if repair.has_commands:
        node = replace(node, needs_install=False)  # corosync may report no version until its library is restored
    is_hung = any(view.hung for view in situation.current.nodes if view.name == node.name)
    return replace(node, kills_corosync=repair.kills_corosync and is_hung)


def added_daemons_title(plan: Plan) -> str:
    """Return the title of a plan that starts Pacemaker or corosync-qdevice, and leaves corosync running."""
    daemons = []
    if any(node.adds_device for node in plan.nodes):
        daemons.append("corosync-qdevice")
    if any(node.adds_pacemaker for node in plan.nodes):
        daemons.append("Pacemaker")
    names = [node.name for node in plan.nodes if node.changes_services]
    return f"Start of {' and '.join(daemons)} on {', '.join(names)}"


def with_pacemaker_starts(plan: Plan, inputs: PlanInputs, chosen: Collection[str]) -> Plan:
    """Return the plan that also starts Pacemaker on those of the chosen nodes that use it."""
    runs_elsewhere = any(inputs.snapshots[name].pacemaker.running for name in inputs.in_ring)
    others = [name for name in inputs.in_ring if name not in chosen]
    nodes = []
    unavailable = []
    left_stopped = []
    for node in plan.nodes:
        is_member = node.was_in_ring or node.service_action is not ServiceAction.NONE
        is_candidate = node.name in chosen and is_member and not node.pacemaker
        if not is_candidate or not _uses_pacemaker(inputs, node.name, runs_elsewhere=runs_elsewhere):
            nodes.append(node)
        elif not inputs.snapshots[node.name].pacemaker.can_start:
            nodes.append(node)
            if runs_elsewhere:
                unavailable.append(node.name)
        elif others and not runs_elsewhere:  # the cluster runs without Pacemaker, which may have been given up
            nodes.append(node)
            left_stopped.append(node.name)
        else:
            nodes.append(replace(node, pacemaker=True, adds_pacemaker=node.service_action is ServiceAction.NONE))
    warnings = list(plan.warnings)
    if unavailable:
        warnings.append(f"Pacemaker will not start on {format_list(unavailable)}, where it is masked or not installed.")
    if left_stopped:
        warnings.append(
            f"Pacemaker will not start on {format_list(left_stopped)}, because the other members run without it. To "
            "start it on all nodes, run `corotui start` without node names."
        )
    return replace(plan, nodes=tuple(nodes), warnings=tuple(warnings))


def _uses_pacemaker(inputs: PlanInputs, name: str, *, runs_elsewhere: bool) -> bool:
    """True if the node's CIB has resources, or shows that the node was part of the Pacemaker cluster that still runs.

    The CIB alone is no evidence, because Debian's package starts Pacemaker when it is installed.
    """
    cib = inputs.snapshots[name].stack.cib
    if cib is None:
        return False
    return bool(cib.agents or cib.devices) or (runs_elsewhere and len(cib.node_names) > 1)
