"""Predicts the impact of a change from the state of the nodes. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from corotui.conf.document import config_version, parse
from corotui.conf.effects import ConfEffects
from corotui.ring.model import Ring
from corotui.ring.quorum import forecast_stop
from corotui.rollout.impact import (
    Duration,
    Impact,
    QuorumEffect,
    QuorumImpact,
    Rollback,
    VoteCount,
)
from corotui.rollout.model import STARTS, STOPS, NodePlan, Plan, ServiceAction
from corotui.rollout.plan.inputs import PlanInputs
from corotui.rollout.plan.resets import plan_context, with_resets
from corotui.rollout.plan.resource_impacts import resource_impacts
from corotui.rollout.plan.votes import awaited_nodes, is_quorate_now, is_quorate_with, votes_in_file
from corotui.rollout.proxmox.plan import with_ha_steps
from corotui.rollout.requests import StartOrder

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


def stop_groups(names: Sequence[str], order: StartOrder) -> list[Sequence[str]]:
    """Return the groups of nodes that are stopped at the same time."""
    if order is StartOrder.ROLLING:
        return [[name] for name in names]
    return [names] if names else []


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
    return with_ha_steps(plan, inputs)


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


def quorum_during_stops(
    ring: Ring,
    groups: Sequence[Sequence[str]],
    *,
    is_quorate_after: bool,
    outage: Duration | None = None,
    joining: Sequence[str] = (),
) -> QuorumImpact:
    """Return the effect on quorum of stopping each group of nodes in turn, using the running daemons' votes.

    The nodes in `joining` are started before the first group stops. Each counts as one vote.
    """
    if not ring.quorate:
        return QuorumImpact(QuorumEffect.REGAINED if is_quorate_after else QuorumEffect.ABSENT)
    forecasts = [forecast_stop(ring, group, joining) for group in groups if set(group) & set(ring.members)]
    if not forecasts:
        return QuorumImpact(QuorumEffect.UNAFFECTED)
    worst = min(forecasts, key=lambda forecast: (forecast.keeps_quorum, forecast.votes_left or 0))
    votes = None
    if worst.votes_left is not None and worst.quorum is not None:
        votes = VoteCount(worst.votes_left, worst.votes, worst.quorum)
    if worst.keeps_quorum:
        return QuorumImpact(QuorumEffect.NOT_COUNTED if votes is None else QuorumEffect.KEPT, votes)
    if not is_quorate_after:
        return QuorumImpact(QuorumEffect.LOST, votes)
    interruptions = sum(not forecast.keeps_quorum for forecast in forecasts)
    return QuorumImpact(QuorumEffect.INTERRUPTED, votes, outage, interruptions)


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
