"""Explain the output of corosync-quorumtool, pvecm status and corosync-cfgtool on one node. No I/O.

The text may be cut or annotated. A statement needs a value that was read, and a missing word proves nothing.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

from corotui.cluster.phrasing import format_count, format_list
from corotui.logs.messages.dictionary import ExplainedMessage
from corotui.logs.messages.explain import message_for
from corotui.monitor.tools import QuorumStatus, parse_links, parse_quorum
from corotui.patterns import regex


def conclusion(key: str, sentence: str) -> ExplainedMessage:
    """Return the dictionary entry for a conclusion from status output."""
    return ExplainedMessage(message_for(key), sentence)


def _listed(items: Sequence[object]) -> str:
    return format_list([str(item) for item in dict.fromkeys(items)], most=10)


def read_quorum(lines: Sequence[str]) -> QuorumStatus | None:
    # pvecm prints node IDs in hexadecimal.
    text = re.sub(r"\b0x([0-9a-f]{1,8})\b", lambda match: str(int(match[1], 16)), "\n".join(lines))
    status = parse_quorum(text)
    if status is not None and status.quorate is not None:
        return status
    # An excerpt may have only votequorum's section, which shows the quorum too.
    if "Activity blocked" in text:
        return parse_quorum(f"Quorate: No\n{text}")
    if re.search(r"(?m)^Flags:.*\sQuorate\b", text):
        return parse_quorum(f"Quorate: Yes\n{text}")
    return status


def lists_all_members(status: QuorumStatus) -> bool:
    """False if the totals show that rows of the table are missing."""
    if status.member_count is not None:
        return len(status.members) == status.member_count
    listed = sum(member.votes or 0 for member in status.members) + (status.device_votes or 0)
    return bool(status.members) and listed >= (status.total_votes or 0)


def explain_quorum(status: QuorumStatus) -> Iterator[ExplainedMessage]:
    yield from _votes(status)
    yield from _device(status)


def _votes(status: QuorumStatus) -> Iterator[ExplainedMessage]:
    node = "This node" if status.node_id is None else f"Node {status.node_id}"
    total = status.total_votes
    if status.quorate is None:
        return
    if total is None or status.expected_votes is None or status.quorum is None:
        if status.quorate is False:
            yield conclusion("status quorum-missing", f"{node} has no quorum.")
        return
    votes = f"{total} of {status.expected_votes} votes, {status.quorum} needed"
    if status.quorate is False:
        is_waiting = total >= status.quorum and "WaitForAll" in status.flags
        key = "status quorum-waiting" if is_waiting else "status quorum-missing"
        yield conclusion(key, f"{node} has no quorum: {votes}.")
        return
    spare = total - status.quorum
    if total > status.expected_votes or 2 * min(total, status.quorum) < status.expected_votes:
        return  # quorum needs at least half of the votes, so a number is cut
    if total < status.expected_votes:
        margin = f"It can lose {format_count(spare, 'more vote')}." if spare > 0 else "It cannot lose another vote."
        yield conclusion("status quorum-reduced", f"{node} has quorum: {votes}. {margin}")
    elif len(status.members) > 1 and any((member.votes or 0) > spare for member in status.members):
        yield conclusion("status quorum-fragile", f"{node} has quorum: {votes}.")
    else:
        yield conclusion("status quorum-complete", f"{node} has quorum: {votes}.")


def _device(status: QuorumStatus) -> Iterator[ExplainedMessage]:
    states = (
        ("status device-dead", ("NA,", "NR"), "corosync-qdevice is not running on"),
        ("status device-not-voting", ("A,NV,",), "The quorum device does not vote for"),
        ("status device-voting", ("A,V,",), "The quorum device votes for"),
    )
    for key, prefixes, words in states:
        if members := [member for member in status.members if member.device.startswith(prefixes)]:
            nodes = _listed([f"node {member.node_id}" for member in members])
            yield conclusion(key, f"{words} {nodes} ({members[0].device}).")


_PEER = regex(r"nodeid: ([0-9]{1,10}) (?:un)?reachable")
_PATH = regex(r"LINK: ([0-9]) (.*)")
_STATE = regex(r"(?:connected|disconnected)\b")
_LOOPBACK = regex(r"(?:addr|id)\s*= (127\.[0-9.]+|::1)$")


class NodeLinks(NamedTuple):
    """What `corosync-cfgtool` shows on one node."""

    node_id: int | None = None
    conclusions: Sequence[ExplainedMessage] = ()
    lost: Collection[int] = ()
    """The nodes to which no link is connected."""


def read_links(lines: Sequence[str]) -> NodeLinks:
    """Return what an output of `corosync-cfgtool -s` or `-n` shows."""
    text = "\n".join(f" {line}" if line.startswith("nodeid") else line for line in lines)
    status = parse_links(text)
    if status is None:
        return NodeLinks()
    node = "this node" if status.node_id is None else f"node {status.node_id}"
    states = {(peer, link): state for link, peers in status.links.items() for peer, state in peers.items()}
    states |= _path_states(lines)
    own = [key for key, state in states.items() if key[0] == status.node_id or state.startswith("localhost")]
    known = {key: state for key, state in states.items() if key not in own and _STATE.match(state)}
    up = {key for key, state in known.items() if state.startswith("connected") and "not enabled" not in state}
    down = [key for key in known if key not in up]
    reached = {peer for peer, _ in up}
    links = {*status.links, *(link for _, link in states)}
    unread = {peer for peer, link in states if (peer, link) not in own and any((peer, n) not in known for n in links)}
    found = [
        conclusion("status link-loopback", f"A link of {node} has the address {match[1]}.")
        for match in filter(None, map(_LOOPBACK.match, lines))
    ]
    lost = [peer for peer, _ in down if peer not in reached | unread]
    if lost:
        peers = _listed([f"node {peer}" for peer in lost])
        found.append(conclusion("status node-disconnected", f"{node.capitalize()} cannot reach {peers}."))
    if partly := [f"link {link} to node {peer}" for peer, link in down if peer in reached | unread]:
        found.append(conclusion("status link-disconnected", f"Down on {node}: {_listed(partly)}."))
    if faulty := [f"ring {ring}" for ring, is_faulty in status.faulty.items() if is_faulty]:
        found.append(conclusion("ring-faulty", f"Marked as faulty on {node}: {_listed(faulty)}."))
    if not found and reached and not unread:
        peers = _listed([f"node {peer}" for peer in sorted(reached)])
        found.append(conclusion("status links-connected", f"{node.capitalize()} reaches {peers} on all links."))
    elif not found and any("no faults" in line for line in lines):
        found.append(conclusion("status links-connected", f"No ring is marked as faulty on {node}."))
    if unused := [link for peer, link in own if "not enabled" in states[peer, link]]:
        found.append(conclusion("status own-link", f"Link {_listed(unused)} of {node} is not enabled towards itself."))
    return NodeLinks(status.node_id, found, lost)


def _path_states(lines: Sequence[str]) -> dict[tuple[int, int], str]:
    """Return the states that `corosync-cfgtool -n` prints, by node ID and link."""
    states = {}
    peer = None
    for line in lines:
        if match := _PEER.match(line):
            peer = int(match[1])
        elif peer is not None and (match := _PATH.match(line)):
            states[peer, int(match[1])] = _path_state(match[2])
    return states


def _path_state(text: str) -> str:
    """The tool omits "connected" for a link that is down. Only the words around the gap show that it is missing."""
    if re.search(r"disconnected|(?:en|dis)abled +mtu:", text):
        return "disconnected"
    return "connected" if "connected" in text else ""
