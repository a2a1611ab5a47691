"""Finds the nodes and queries without which the impact of a change cannot be predicted. Pure."""

from collections.abc import Collection, Iterator, Mapping

from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.impact import Impact
from corotui.monitor import tools
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.node_report import NO_PROVIDER
from corotui.monitor.quorum import forecast_stop
from corotui.resets.consequences import StackRisk
from corotui.resets.model import Stack
from corotui.resets.transition import Transition
from corotui.resets.unknowns import stack_unknowns, unknown_impact
from corotui.stack.pacemaker.status import Pacemaker


def find_unknowns(
    snapshots: Mapping[str, NodeSnapshot],
    ring: Ring | None,
    stack: Stack,
    transition: Transition,
    killed: Collection[str],
) -> Iterator[StackRisk]:
    """Yield a risk for everything that could not be read. `killed` are the nodes whose corosync is known to hang.

    `ring` is None if the plan does not depend on the votes that the daemons report.
    """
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
        names = format_list(unreachable, most=MAX_NAMES)
        yield unknown_impact(f"corotui cannot log in to the running member {names}", f"Restore SSH access to {names}.")

    silent = []
    for name in transition.members:
        if name not in snapshots or not snapshots[name].is_silent or name in killed:
            continue
        # A hung daemon that the other nodes have dropped from the membership no longer has a vote.
        if not joined or node_ids.get(name) in joined:
            silent.append(name)
    if silent:
        names = format_list(silent, most=MAX_NAMES)
        yield unknown_impact(f"the query of corosync has failed on {names}", "Run `corotui doctor` to find the reason.")

    if ring is not None:
        yield from _ring_unknowns(ring, snapshots, transition.members, killed)


def _ring_unknowns(
    ring: Ring, snapshots: Mapping[str, NodeSnapshot], members: Collection[str], killed: Collection[str]
) -> Iterator[StackRisk]:
    """Yield a risk for running nodes that answered only one of the two queries: the snapshot and the ring query."""
    without_snapshot = []
    without_view = []
    for view in ring.nodes:
        snapshot = snapshots.get(view.name)
        if snapshot is None:
            if view.running:
                without_snapshot.append(view.name)
        elif view.name in members and view.name not in killed and not snapshot.is_silent and is_unread(view):
            without_view.append(view.name)
    if without_snapshot:
        names = format_list(without_snapshot, most=MAX_NAMES)
        reason = f"the files and services of {names} could not be read"
        yield unknown_impact(reason, "Run `corotui doctor` to find the reason.")
    if without_view:
        names = format_list(without_view, most=MAX_NAMES)
        advice = f"Run `corosync-quorumtool -s` and `corosync-cmapctl` on {without_view[0]} to see the reason."
        yield unknown_impact(f"the quorum state of {names} could not be read", advice)


def is_unread(view: NodeView) -> bool:
    """True if the view of a running corosync lacks something that a prediction of quorum needs."""
    if view.error or view.left_out or not view.is_responding:
        return True
    if view.device is not None and not view.device.host and not view.settings:
        return True  # only the cmap has the algorithm of the quorum device
    if view.settings.get("quorum.provider") == "corosync_votequorum" and None in (view.quorum, view.votes):
        return True
    # A corosync-quorumtool that is missing, or that fails without a message, leaves no error in the view.
    return not (view.ring_id or view.quorate or NO_PROVIDER in view.flags)


def unblocked_shutdowns(status: Pacemaker | None, ring: Ring | None, impact: Impact) -> Iterator[StackRisk]:
    """Yield a risk if the change can let someone else's shutdown finish, and the cluster needs that node's vote.

    The simulation does not show that, because the shutdown may wait for a promotion that follows only later.
    """
    if status is None or ring is None or not ring.quorate or not impact.actions or impact.quorum.is_lost:
        return
    stopping = {node.node_id for node in status.members if node.shutting_down and node.online}
    planned = (*impact.stopped, *impact.restarted, *impact.removed)
    leaving = [view.name for view in ring.nodes if view.node_id in stopping and view.name not in planned]
    if leaving and not forecast_stop(ring, leaving).keeps_quorum:
        names = format_list(leaving, most=MAX_NAMES)
        reason = f"the change can let Pacemaker finish its shutdown on {names}, whose vote the cluster needs"
        yield unknown_impact(reason, "Start another node first, so that the cluster keeps quorum.")


def rejoining_unknowns(stack: Stack, ring: Ring) -> Iterator[StackRisk]:
    """Yield a risk for each cut-off Pacemaker whose return can move services. No simulation covers such a merge."""
    if stack.cib is None or not ring.quorate:
        return
    copies = [node.cib for name, node in stack.nodes.items() if name in ring.members and node.cib is not None]
    epochs = max((cib.version[:2] for cib in copies), default=None)
    for view in ring.nodes:
        node = stack.of(view.name)
        if not node.runs_pacemaker or not view.is_responding or ring.may_be_member(view.name):
            continue
        is_newer = node.cib is not None and epochs is not None and node.cib.version[:2] > epochs
        is_preferred = any(item.node == node.pacemaker_name and item.score > 0 for item in stack.cib.locations)
        if is_newer or is_preferred:
            cause = "has a newer CIB" if is_newer else "is preferred by a location constraint"
            advice = f"Services may move when {view.name} rejoins. Check its constraints with `cibadmin --query`."
            yield unknown_impact(f"{view.name} is cut off from the other nodes, and {cause}", advice)
