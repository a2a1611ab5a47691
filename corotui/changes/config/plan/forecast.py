"""Predicts the impact of a rollout from the state of the nodes."""

from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox.database import with_backups
from corotui.changes.config.proxmox.plan import with_ha_steps
from corotui.conf.document import config_version, parse
from corotui.conf.effects import ConfEffects
from corotui.engine.nodes.node_plan import STARTS, STOPS, NodePlan, ServiceAction
from corotui.engine.predict.impact import (
    Duration,
    Impact,
    QuorumEffect,
    QuorumImpact,
    Rollback,
)
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.prediction import Predictor
from corotui.engine.predict.resets import ChangeContext, pacemaker_starts, with_resets
from corotui.engine.predict.resource_impacts import resource_impacts
from corotui.engine.predict.votes import (
    awaited_nodes,
    is_quorate_now,
    is_quorate_with,
    stop_groups,
    votes_in_file,
)
from corotui.engine.requests import StartOrder
from corotui.ssh.fanout import Shells

_RESTART_SECONDS = 1.0
"""Seconds that a restarted corosync needs on a small machine before it starts to look for its peers."""


def restart_time(effects: ConfEffects) -> Duration:
    """Return how long restarted daemons need to form a membership again.

    knet links do not come up simultaneously. With three or more nodes the token can be lost meanwhile, which adds one
    token timeout. This happened in one of four restarts on practice nodes.
    """
    seconds = _RESTART_SECONDS + effects.ring_forms_ms / 1000
    shortest = max(round(seconds), 1)
    if effects.transport != "knet" or effects.nodes < 3:
        return Duration(shortest, shortest)
    return Duration(shortest, ceil(seconds + effects.token_ms / 1000))


def with_impact(plan: Plan, inputs: PlanInputs, quorum: QuorumImpact, rollback: Rollback) -> Plan:
    """Return the plan with its impact and its quorum forecast, which is checked again before each node stops."""
    restarted = tuple(node.name for node in plan.nodes if node.rejoins)
    stopped = tuple(node.name for node in plan.nodes if node.service_action is ServiceAction.STOP)
    started = tuple(node.name for node in plan.nodes if node.service_action in STARTS and not node.rejoins)
    touched = (*restarted, *stopped, *started)
    stops_member = any(node.was_in_ring and node.service_action in STOPS for node in plan.nodes)
    restarts = len(stop_groups(restarted, plan.order))
    impact = Impact(
        quorum=quorum,
        started=started,
        restarted=restarted,
        stopped=stopped,
        resources=resource_impacts(
            inputs.pacemaker, touched, plan.order, is_unmanaged=bool(plan.kept_resources), leaving=stopped
        ),
        duration=restart_time(inputs.target_effects).times(restarts) if restarts else None,
        rollback=rollback,
        rollback_restarts_all=rollback is Rollback.AUTOMATIC and _rollback_restarts_all(plan, inputs),
    )
    impact = with_resets(impact, plan_context(plan, inputs))
    keeps_quorum = stops_member and quorum.effect in (QuorumEffect.KEPT, QuorumEffect.NOT_COUNTED)
    plan = replace(plan, impact=impact, keeps_quorum=keeps_quorum, may_lose_quorum=quorum.is_lost)
    return with_backups(with_ha_steps(plan, inputs), inputs)


def _rollback_restarts_all(plan: Plan, inputs: PlanInputs) -> bool:
    """True if a rollback may have to restart all members together.

    A rolling restart cannot be repeated with a lower config_version than the running daemons have, because a node
    that starts with it exits (exec/cmap.c, cmap_sync_activate, 3.1.7).
    """
    members = [node for node in plan.nodes if node.was_in_ring]
    if len(members) < 2 or not all(node.rejoins for node in members):
        return False
    if plan.order is StartOrder.TOGETHER:
        return True
    return (config_version(parse(plan.conf)) or 0) > (config_version(parse(inputs.current_conf or b"")) or 0)


def quorum_during_rollout(inputs: PlanInputs, nodes: Sequence[NodePlan], order: StartOrder) -> QuorumImpact:
    """Return the effect on quorum of rolling out a corosync.conf or an authkey, using the new configuration's votes."""
    members = [node.name for node in nodes if node.was_in_ring]
    restarted = [node.name for node in nodes if node.rejoins]
    started = [node.name for node in nodes if node.service_action in STARTS and not node.rejoins]
    is_reloaded = any(node.service_action is ServiceAction.RELOAD for node in nodes)
    if not members:
        return QuorumImpact(QuorumEffect.NOT_RUNNING)
    if not restarted and not is_reloaded:
        return QuorumImpact(QuorumEffect.UNAFFECTED)

    groups = stop_groups(restarted, order)
    all_stop = any(len(group) == len(members) for group in groups)
    is_quorate = is_quorate_now(inputs)
    # A rolling restart starts the stopped nodes first, so their votes count.
    votes = votes_in_file(inputs, [*members, *started] if order is StartOrder.ROLLING else members)
    outage = restart_time(inputs.target_effects)
    if votes is None:
        if all_stop and is_quorate:
            return QuorumImpact(QuorumEffect.INTERRUPTED, outage=outage)
        return QuorumImpact(QuorumEffect.NOT_COUNTED)

    during = [votes.after(group) for group in groups] or [votes]
    lowest = min(during, key=lambda left: left.present)
    forms_again = all_stop or not is_quorate or not lowest.has_quorum
    is_quorate_after = is_quorate_with(inputs, [*members, *started], forms_again=forms_again)
    if not is_quorate:
        return QuorumImpact(QuorumEffect.REGAINED if is_quorate_after else QuorumEffect.ABSENT, votes.count)
    if lowest.has_quorum and not all_stop:
        return QuorumImpact(QuorumEffect.KEPT, lowest.count)
    if not is_quorate_after:
        return QuorumImpact(QuorumEffect.LOST, lowest.count, awaited=awaited_nodes(inputs, [*members, *started]))
    interruptions = max(sum(not left.has_quorum for left in during), 1)
    return QuorumImpact(QuorumEffect.INTERRUPTED, lowest.count, outage, interruptions)


async def with_prediction(plan: Plan, shells: Shells, context: ChangeContext) -> Plan:
    """Return the plan with what Pacemaker will do. Changes nothing. Raises the errors of a lost connection."""
    predictor = Predictor(plan.impact, context, plan.node_names)
    prediction = await predictor.predict(shells)
    impact = predictor.impact_with(prediction)
    warnings = (*plan.warnings, *prediction.warnings)
    assumed = predictor.assumptions(impact)
    return replace(plan, impact=impact, expectation=prediction.expectation, assumed=assumed, warnings=warnings)


def plan_context(plan: Plan, inputs: PlanInputs) -> ChangeContext:
    """Return the context of a rollout, a service change, a key rotation or an upgrade."""
    was_quorate = bool(inputs.in_ring) and is_quorate_now(inputs)
    present = [node.name for node in plan.nodes if node.was_in_ring or node.service_action in STARTS]
    is_quorate_after = None
    if not was_quorate and plan.service_change is None:
        is_quorate_after = is_quorate_with(inputs, present, forms_again=True)
    return ChangeContext(
        inputs.snapshots,
        inputs.in_ring,
        inputs.target_release,
        conf=plan.conf,
        nodes=inputs.cluster.nodes,
        order=plan.order,
        pacemaker_starts=pacemaker_starts(plan.nodes),
        killed=tuple(node.name for node in plan.nodes if node.kills_corosync),
        uses_maintenance=bool(plan.kept_resources),
        was_quorate=was_quorate,
        is_quorate_after=is_quorate_after,
        ring=inputs.ring,
        quorate_members=tuple(name for name in inputs.in_ring if was_quorate and name in inputs.main_ring),
        ready_commands=inputs.cluster.ready_commands,
        join_in_standby=plan.additions.in_standby,
    )
