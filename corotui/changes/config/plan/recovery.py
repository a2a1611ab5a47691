"""Plans the recovery of an interrupted rollout. Pure."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.device import has_device
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import ABSENT, STARTS, STOPS, NodePlan, ServiceAction
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact, Rollback
from corotui.engine.predict.resets import ChangeContext, with_resets
from corotui.engine.predict.resource_impacts import resource_impacts
from corotui.engine.predict.votes import quorum_during_stops, stop_groups
from corotui.engine.requests import StartOrder
from corotui.monitor.model import Ring
from corotui.monitor.quorum import forecast_stop, loses_majority
from corotui.resets.consequences import IMPACT_UNKNOWN
from corotui.ssh.file_scripts import PREVIOUS_SUFFIX


class RemainingWork(NamedTuple):
    """The impact of what a recovery still has to do, before Pacemaker's simulation is added."""

    impact: Impact
    context: ChangeContext


def finishing_impact(
    plan: Plan, finished: Collection[str], ring: Ring, snapshots: Mapping[str, NodeSnapshot], *, is_unmanaged: bool
) -> RemainingWork:
    """Return the impact of the steps of `plan` that have not run yet. `finished` names the completed nodes."""
    # A completed node whose corosync has failed since is started again.
    failed = {node.name for node in plan.nodes if node.service_action in STARTS and _is_stopped(node.name, snapshots)}
    pending = [node for node in plan.nodes if node.name not in finished or node.name in failed]
    change = plan.service_change
    work = _impact(
        pending,
        [node for node in plan.nodes if node.starts_daemons],
        plan.order,
        plan.conf,
        ring,
        snapshots,
        removed=plan.members.leaving_names,
        is_quorate_after=change is None or change.quorate,
        is_unmanaged=is_unmanaged,
        reloads=any(node.service_action is ServiceAction.RELOAD for node in pending),
        rollback=plan_rollback(plan),
    )
    return work._replace(context=replace(work.context, join_in_standby=plan.additions.in_standby))


def _is_stopped(name: str, snapshots: Mapping[str, NodeSnapshot]) -> bool:
    return name in snapshots and not snapshots[name].running


def rollback_impact(
    plan: Plan,
    touched: Collection[str],
    previous_conf: bytes | None,
    ring: Ring,
    snapshots: Mapping[str, NodeSnapshot],
    *,
    is_unmanaged: bool,
) -> RemainingWork:
    """Return the impact of rolling back corosync on the nodes in `touched`, to `previous_conf` if that is known."""
    reloadable = reloadable_nodes(plan, ring)
    nodes = []
    for node in plan.nodes:
        # A reload is reverted by another reload, which stops nothing but reaches only the members.
        is_reloaded = node.service_action is ServiceAction.RELOAD and node.name in reloadable
        if node.name in touched and not is_reloaded:
            nodes.append(plan.rollback_plan(node))
    returning = [
        NodePlan(node.name, service_action=ServiceAction.START, pacemaker=node.pacemaker)
        for node in plan.members.leaving
        if node.was_running
    ]
    nodes += [node for node in returning if _is_stopped(node.name, snapshots)]
    is_rolling = bool(plan.rolling_nodes) or plan.service_change is not None
    return _impact(
        nodes,
        [*plan.changed_members, *returning],
        StartOrder.ROLLING if is_rolling else StartOrder.TOGETHER,
        previous_conf,
        ring,
        snapshots,
        removed=(),
        is_quorate_after=any(node.was_in_ring for node in plan.nodes),
        is_unmanaged=is_unmanaged,
        reloads=any(node.name in touched and node.service_action is ServiceAction.RELOAD for node in plan.nodes),
        rollback=Rollback.NONE,
        interrupts_quorum=bool(touched) and reload_back_costs_quorum(replace(plan, current_conf=previous_conf), ring),
    )


def reloadable_nodes(plan: Plan, ring: Ring) -> list[str]:
    """Return the nodes that a rollback reloads instead of restarting them, those that respond first."""
    former = {node.name for node in plan.nodes if node.was_in_ring}
    # A restart does not help the nodes that lack quorum only because others are down.
    is_depleted = not _is_split(ring) and any(view.name in former and not view.running for view in ring.nodes)
    views = sorted(ring.nodes, key=lambda view: not view.is_responding)
    return [view.name for view in views if ring.may_be_member(view.name) or (is_depleted and view.is_responding)]


def stranded_nodes(plan: Plan, ring: Ring, booted: Collection[str]) -> frozenset[str]:
    """Return the members that a rollback must restart to end a split. `booted` may have loaded the new files."""
    if not _is_split(ring):
        return frozenset()
    changed = [node.name for node in plan.nodes if node.rejoins and plan.changed_files(node)]
    return frozenset(name for name in changed if name in booted or not ring.may_be_member(name))


def _is_split(ring: Ring) -> bool:
    return len({frozenset(view.members) for view in ring.nodes if view.is_responding and view.members}) > 1


def reload_back_costs_quorum(plan: Plan, ring: Ring) -> bool:
    """True if a reloaded member is missing, and the others may lose quorum while the previous votes are restored."""
    reloaded = [node.name for node in plan.nodes if node.service_action is ServiceAction.RELOAD]
    removed = len(plan.members.leaving) + len(plan.members.dead)
    restores_device = has_device(plan.current_conf) and not has_device(plan.conf)
    if set(reloaded) <= set(ring.members):
        return False
    if not ring.quorate:
        is_unknown = any(view.running and ring.may_be_member(view.name) for view in ring.nodes)
        return is_unknown and (bool(removed) or restores_device)
    if not forecast_stop(ring, [node.name for node in plan.nodes if not node.was_in_ring]).keeps_quorum:
        return True
    if restores_device:
        return True  # its votes are expected again before it runs
    expected = max((view.expected_votes or 0 for view in ring.nodes if view.quorate), default=0)
    return loses_majority(ring, expected + removed)


def plan_rollback(plan: Plan) -> Rollback:
    """Return the kind of rollback that applies to a plan that was read from the journal."""
    swaps = [node.packages for node in plan.nodes if node.packages is not None]
    if swaps:
        return Rollback.FAILED_NODE if all(swap.has_rollback for swap in swaps) else Rollback.NONE
    return Rollback.AUTOMATIC if plan.service_change is None else Rollback.NONE


def refuse_package_rollback(plan: Plan, touched: Collection[str]) -> tuple[Refusal, ...]:
    """Refuse to roll back an upgrade on the nodes in `touched` if their previous packages could not be saved."""
    return tuple(
        Refusal(
            "no-previous-packages",
            f"The upgrade cannot be rolled back, because no repository had corosync {node.packages.version_before}.",
            node.name,
            "Run `corotui recover` to finish the upgrade, or `corotui recover --forget` to leave the nodes unchanged.",
        )
        for node in plan.nodes
        if node.name in touched and node.packages is not None and not node.packages.has_rollback
    )


def refuse_key_rollback(plan: Plan, snapshots: Mapping[str, NodeSnapshot]) -> tuple[Refusal, ...]:
    """Refuse a rollback once a node has deleted its previous authkey. The others would restart without that node."""
    for node in plan.nodes:
        for file in plan.changed_files(node):
            if file.path != plan.key_path or file.before == ABSENT or node.name not in snapshots:
                continue
            snapshot = snapshots[node.name]
            is_replaced = snapshot.sha256_of(file.path) == file.after
            if is_replaced and snapshot.sha256_of(file.path + PREVIOUS_SUFFIX) == ABSENT:
                what = "The change cannot be rolled back, because the previous authkey has already been deleted."
                return (Refusal("no-rollback", what, node.name, "Run `corotui recover` to finish the change."),)
    return ()


def refuse_stopped_reloads(plan: Plan, snapshots: Mapping[str, NodeSnapshot]) -> tuple[Refusal, ...]:
    """Refuse to finish a reload that would fail on a stopped node, and would then be rolled back without a plan."""
    return tuple(
        Refusal(
            "not-running",
            "The change cannot be finished, because corosync has stopped on a node that has to reload it.",
            node.name,
            f"Run `{node.service_manager.command('start', 'pacemaker' if node.pacemaker else 'corosync')}` on "
            f"{node.name} and try again, or run `corotui recover --undo` to roll back.",
        )
        for node in plan.nodes
        if node.service_action is ServiceAction.RELOAD and _is_stopped(node.name, snapshots)
    )


def _impact(
    nodes: Sequence[NodePlan],
    running_after: Sequence[NodePlan],
    order: StartOrder,
    conf: bytes | None,
    ring: Ring,
    snapshots: Mapping[str, NodeSnapshot],
    *,
    removed: tuple[str, ...],
    is_quorate_after: bool,
    is_unmanaged: bool,
    reloads: bool,
    rollback: Rollback,
    interrupts_quorum: bool = False,
) -> RemainingWork:
    """`nodes` still have to be changed. On `running_after`, Pacemaker is started if it is stopped."""
    present = ring.assumed_members
    members = [node for node in nodes if node.name in present and node.service_action in STOPS]
    restarted = tuple(node.name for node in members if node.service_action is ServiceAction.RESTART)
    stopped = tuple(node.name for node in members if node.service_action is ServiceAction.STOP)
    started = tuple(node.name for node in nodes if node.name not in present and node.service_action in STARTS)
    if order is StartOrder.ROLLING:
        groups = [stopped, *stop_groups(restarted, order)]
        joining = started
    else:
        groups = [(*stopped, *restarted)]
        joining = ()
    if any(not _is_stopped(name, snapshots) for name in removed):
        # `ring` has no view of a removed node, and may list it by its ID.
        staying = {view.name for view in ring.nodes}
        groups.insert(0, [name for name in ring.members if name not in staying])
    states = {name: snapshot.pacemaker for name, snapshot in snapshots.items()}
    quorum = quorum_during_stops(ring, groups, is_quorate_after=is_quorate_after, joining=joining)
    if interrupts_quorum:
        quorum = QuorumImpact(QuorumEffect.INTERRUPTED)
    absent = tuple(view.name for view in ring.nodes if view.name not in (*present, *started) or view.name in stopped)
    if quorum.effect is QuorumEffect.INTERRUPTED and absent and any("WaitForAll" in view.flags for view in ring.nodes):
        quorum = QuorumImpact(QuorumEffect.LOST, quorum.votes, awaited=absent)
    stopped_pacemakers = [node for node in running_after if node.name in states and not states[node.name].running]
    restarting = [node for node in nodes if node.name in (*restarted, *started)]
    impact = Impact(
        quorum=quorum,
        started=started,
        restarted=restarted,
        stopped=stopped,
        removed=removed,
        resources=resource_impacts(
            states, (*restarted, *stopped, *removed), order, is_unmanaged=is_unmanaged, leaving=(*stopped, *removed)
        ),
        rollback=rollback,
    )
    context = ChangeContext(
        snapshots,
        tuple(name for name, snapshot in snapshots.items() if snapshot.running),
        next((node.release for node in nodes if node.release), DEFAULT_RELEASE),
        conf=conf,
        order=order,
        pacemaker_starts=tuple(
            dict.fromkeys(node.name for node in (*restarting, *stopped_pacemakers) if node.pacemaker)
        ),
        killed=tuple(node.name for node in nodes if node.kills_corosync),
        uses_maintenance=is_unmanaged,
        ring=ring,
        changes_settings=reloads,
    )
    # Risks were accepted with the change, and must not keep it from being finished or rolled back. What
    # cannot be read now was not part of that.
    impact = with_resets(impact, context)
    unknowns = tuple(risk for risk in impact.risks if risk.code == IMPACT_UNKNOWN)
    return RemainingWork(replace(impact, risks=unknowns), context)
