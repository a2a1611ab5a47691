"""Finds the nodes and queries without which the impact of a change cannot be predicted. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from corotui.cluster.phrasing import format_list
from corotui.ring import tools
from corotui.rollout.impact import Impact, QuorumEffect
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.stack.model import Stack
from corotui.stack.risks import StackRisk
from corotui.stack.transition import Transition
from corotui.stack.unknowns import stack_unknowns, unknown_impact

_MAX_NAMES = 6


def find_unknowns(
    impact: Impact, snapshots: Mapping[str, NodeSnapshot], stack: Stack, transition: Transition, killed: Collection[str]
) -> Iterator[StackRisk]:
    """Yield a risk for everything that could not be read. `killed` are the nodes whose corosync is known to hang.

    A plan that leaves all daemons alone does not depend on their state.
    """
    changes_nodes = bool(impact.started or impact.restarted or impact.stopped or impact.removed)
    reloads = impact.quorum.effect not in (QuorumEffect.UNAFFECTED, QuorumEffect.NOT_RUNNING)
    if not (changes_nodes or reloads or transition.pacemaker_starts):
        return
    yield from stack_unknowns(stack, transition)

    joined: set[int] = set()
    answering = set()
    for snapshot in snapshots.values():
        joined.update(tools.member_ids(snapshot.cmap))
        answering.add(tools.local_node_id(snapshot.cmap))
    node_ids = transition.before.node_ids if transition.before else {}

    unreachable = []
    for name, number in node_ids.items():
        if number in joined and number not in answering and name not in snapshots:
            unreachable.append(name)
    if unreachable:
        names = format_list(unreachable, most=_MAX_NAMES)
        yield unknown_impact(f"corotui cannot log in to the running member {names}", f"Restore SSH access to {names}.")

    silent = []
    for name in transition.members:
        if name not in snapshots or not snapshots[name].is_silent or name in killed:
            continue
        # A hung daemon that the other nodes have dropped from the membership no longer has a vote.
        if not joined or node_ids.get(name) in joined:
            silent.append(name)
    if silent:
        names = format_list(silent, most=_MAX_NAMES)
        yield unknown_impact(f"corosync does not answer queries on {names}", "Run `corotui doctor` to find the reason.")
