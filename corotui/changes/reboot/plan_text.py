"""The sentences of a reboot plan."""

from collections.abc import Iterator, Sequence

from corotui.changes.config.proxmox.guests import containers_of
from corotui.changes.reboot.model import RebootRequest
from corotui.cluster.phrasing import MAX_NAMES, excerpt, format_list
from corotui.cluster.suggestions import verbatim
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.observe.probe import probe_sentences
from corotui.stack.pacemaker.placement import describe_place
from corotui.stack.pacemaker.status import Pacemaker

_MAX_PLACES = 3
_MAX_COMMAND = 200  # characters


def quoted_command(line: str) -> str:
    """Return an operator's command for a message, without passwords."""
    return verbatim(excerpt(line, _MAX_COMMAND))


def describe_moves(moves: Sequence[ServiceMove]) -> str:
    """Return a phrase in the infinitive, such as "switch db over to node2 and move web to node3"."""
    groups: dict[tuple[str, str], list[str]] = {}
    for move in moves:
        targets = format_list(move.targets, most=MAX_NAMES)
        if not move.targets:
            words = ("stop", "")
        elif move.targets == move.sources:
            words = ("restart", f"on {targets}")
        elif move.is_switchover:
            words = ("switch", f"over to {targets}")
        else:
            words = ("move", f"to {targets}")
        groups.setdefault(words, []).append(move.service)
    phrases = []
    for (verb, place), names in groups.items():
        phrases.append(f"{verb} {format_list(names, most=MAX_NAMES)} {place}".rstrip())
    return format_list(phrases)


def describe_guest_moves(guests: tuple[str, ...]) -> str:
    """Return a phrase in the infinitive, such as "migrate vm:101 and restart ct:200 on another node"."""
    containers = containers_of(guests)
    phrases = []
    if machines := [name for name in guests if name not in containers]:
        phrases.append(f"migrate {format_list(machines, most=MAX_NAMES)}")
    if containers:
        phrases.append(f"restart {format_list(containers, most=MAX_NAMES)} on another node")
    return format_list(phrases)


def describe_made(moves: Sequence[ServiceMove], state: Pacemaker) -> str:
    """Return where the interrupted services are now, such as "db is promoted on node2"."""
    names = {move.service for move in moves}
    services = [service for service in state.services if service.name in names]
    if len(services) > _MAX_PLACES:
        return f"moved {len(services)} services"
    return "; ".join(describe_place(service, state) for service in services)


def plan_sentences(request: RebootRequest, cycles: Sequence[NodeCycle], skipped: Sequence[str]) -> Iterator[str]:
    """Yield the order of the nodes with their interruptions, and then what happens on each node."""
    if cycles:
        yield "Reboot one node at a time, in this order:"
    for number, cycle in enumerate(cycles, 1):
        yield f"  {number}. {cycle.node}: {_describe_cycle(cycle)}"
    if skipped:
        yield f"No reboot is needed on {format_list(skipped, most=MAX_NAMES)}."
    if not cycles:
        return
    yield f"On each node: {format_list(list(_node_steps(request, cycles)))}."
    for cycle in cycles:
        if checks := [f"`ceph {kind} ok-to-stop`" for kind in cycle.ignored_ceph]:
            yield f"Do not wait for {format_list(checks)} on {cycle.node}. Ceph may stop serving I/O."
    if any(cycle.waiting_writes for cycle in cycles):
        yield "To keep writes going, first suspend the synchronous replication; see `corotui man replication`."
    if request.check:
        yield f"Before each node and at the end, {quoted_command(request.check)} must succeed on all nodes."
    yield from probe_sentences(request.probe)
    if request.pause and len(cycles) > 1:
        yield "Prompt before each further node."


def _describe_cycle(cycle: NodeCycle) -> str:
    if cycle.is_proxmox:
        return _describe_guests(cycle)
    parts = []
    if cycle.leaving:
        parts.append(describe_moves(cycle.leaving))
    if cycle.returning:
        parts.append(f"after the reboot, {describe_moves(cycle.returning)}")
    if cycle.keeps_standby:
        parts.append("stays in standby")
    elif cycle.waiting_writes:
        parts.append(f"writes to {format_list(cycle.waiting_writes, most=MAX_NAMES)} can hang")
    return "; ".join(parts) or "no service is interrupted"


def _describe_guests(cycle: NodeCycle) -> str:
    moves = describe_guest_moves(cycle.guests) or "no guest is running"
    if cycle.keeps_standby:
        return f"{moves}; stays in maintenance mode"
    if cycle.staying_away:
        return f"{moves}; after the reboot, HA may not move {format_list(cycle.staying_away, most=MAX_NAMES)} back"
    return f"{moves}; after the reboot, HA moves each guest back" if cycle.guests else moves


def _node_steps(request: RebootRequest, cycles: Sequence[NodeCycle]) -> Iterator[str]:
    stack = "Pacemaker and corosync" if any(cycle.runs_pacemaker for cycle in cycles) else "corosync"
    if any(cycle.runs_ceph for cycle in cycles):
        yield "wait until Ceph can do without the node"
    if any(cycle.pacemaker_name for cycle in cycles):
        yield "move the services away"
    if any(cycle.ha_name for cycle in cycles):
        yield "wait in HA maintenance mode until the guests have left"
    if not all(cycle.is_proxmox for cycle in cycles):
        yield f"stop {stack}"
    if request.command:
        yield f"run {quoted_command(request.command)}"
    yield "reboot if that is needed" if request.if_needed and request.command else "reboot"
    yield "wait until the node has rejoined and the cluster is healthy"
