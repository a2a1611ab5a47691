"""Derives what a plan assumes about the cluster from the state that the plan was made for. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.engine.predict.assumptions import Assumptions, Instance
from corotui.engine.predict.expectation import Placement
from corotui.engine.predict.impact import Impact, QuorumEffect, ResourceEffect
from corotui.engine.predict.resets import ChangeContext, stack_of
from corotui.resets.model import Stack
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.stored import databases_of


def assumptions_of(impact: Impact, context: ChangeContext) -> Assumptions:
    """Return the assumptions of a change whose impact includes Pacemaker's prediction."""
    quorate = context.quorate_members if context.ring is None else context.ring.members
    leaving = impact.removed if quorate else ()
    members = tuple(name for name in context.members if name in (*quorate, *leaving))
    assumed = Assumptions(
        members,
        keeps_quorum=bool(members) and impact.quorum.effect in (QuorumEffect.KEPT, QuorumEffect.UNAFFECTED),
        resets=frozenset((*(reset.node for reset in impact.resets), *context.killed)),
    )
    stack = stack_of(context.snapshots)
    status = stack.remaining_partition(impact.stopped) or stack.status
    # In maintenance mode, Pacemaker stops nothing, so a crashed instance cannot get its node fenced.
    if stack.cib is not None and not (status and status.maintenance):
        assumed = replace(assumed, databases=databases_of(stack.cib))
    if status is None:
        return assumed
    online = {node.name for node in status.members if node.online and not node.unclean}
    names = {name: stack.of(name).pacemaker_name for name in context.members if name in context.snapshots}
    return replace(
        assumed,
        keeps_quorum=assumed.keeps_quorum and not assumed.resets,
        pacemaker=status,
        pacemaker_names={own: name for own, name in names.items() if name in online},
        fail_counts=known_failures(stack, status),
        interrupted=_interrupted(impact, status),
        has_exact_nodes=impact.has_exact_nodes,
    )


def known_failures(stack: Stack, status: Pacemaker) -> dict[Instance, int]:
    """Return the instances that have failed before, with their fail counts."""
    counts = {(failure.resource, failure.node): 0 for failure in status.failures}
    if stack.cib is not None:
        counts |= {(failure.resource, failure.node): 0 for failure in stack.cib.failures}
        counts |= stack.cib.instance_fail_counts
    return counts


def _interrupted(impact: Impact, status: Pacemaker) -> frozenset[str]:
    """Return the resources that may stop or move. These are all of them if Pacemaker's reaction is not known."""
    moves = any(entry.effect in (ResourceEffect.MOVED, ResourceEffect.STOPPED) for entry in impact.resources)
    is_unpredicted = not impact.is_simulated and (moves or impact.quorum.is_lost or status.in_transition)
    if is_unpredicted or impact.resets:
        return frozenset(resource.name for resource in status.service_resources)
    harmless = (ActionKind.RELOAD, ActionKind.START, ActionKind.PROMOTE)
    return frozenset(action.resource for action in impact.actions if action.resource and action.kind not in harmless)


def failed_since(status: Pacemaker | None, placements: Sequence[Placement]) -> tuple[str, ...]:
    """Return the resources that no longer work, or are no longer promoted, on a probed node of their placement."""
    if status is None:
        return ()
    probed = status.online_names.difference(status.unprobed)
    resources = {resource.name: resource for resource in status.service_resources}
    failed = []
    for placement in placements:
        now = resources.get(placement.resource)
        if now is None:
            continue
        stopped = set(placement.nodes).difference(now.working)
        demoted = set(placement.promoted).difference(now.promoted)
        if probed & (stopped | demoted):
            failed.append(placement.resource)
    return tuple(failed)


def with_placements(assumed: Assumptions, placements: Sequence[Placement]) -> Assumptions:
    """Return the assumptions with the resources running as they did when an interrupted change began.

    A failure since then is a deviation for `recover` too, because maintenance mode has kept Pacemaker from reacting.
    """
    if assumed.pacemaker is None:
        return assumed
    by_name = {placement.resource: placement for placement in placements}
    resources = []
    running = set()
    for resource in assumed.pacemaker.resources:
        placement = by_name.get(resource.name)
        if placement is None:
            resources.append(resource)
            continue
        running |= {(resource.name, node) for node in placement.nodes}
        healthy = replace(resource, failed=False, failed_on=(), blocked=False, blocked_on=(), is_stranded=False)
        resources.append(replace(healthy, nodes=placement.nodes, promoted=placement.promoted, managed=True))
    return replace(
        assumed,
        pacemaker=replace(assumed.pacemaker, resources=tuple(resources)),
        fail_counts={instance: count for instance, count in assumed.fail_counts.items() if instance not in running},
    )
