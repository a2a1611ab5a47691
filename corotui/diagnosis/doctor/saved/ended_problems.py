"""Separate the problems in an archive's logs that have ended from those that may remain. No I/O.

The status in an archive was queried when the archive was made, so it is newer than the logs.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED
from corotui.cluster.finding import PROBLEMS_ENDED, Evidence, Finding, Severity
from corotui.cluster.phrasing import format_count
from corotui.cluster.short_names import comparable_name
from corotui.conf.document import conf_nodes, parse
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.logs.errors.conditions import COROSYNC_UNIT, QDEVICE_UNIT, LoggedCondition, follow_lines, is_ended_by
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.monitor.tools import QuorumStatus, parse_links, parse_quorum
from corotui.ssh.remote_script import text_seen

_MAX_LISTED = 10
_NO_LINE = LogLine(0.0, "", "", "")


@dataclass(frozen=True, slots=True)
class _Status:
    """What the archived output of the tools shows about one node."""

    is_running: bool
    is_complete: bool
    """True if all configured nodes are members."""
    has_one_link: bool
    has_device_vote: bool
    events: Sequence[LogEvent]
    """The events that would have led to this state."""


def split_ended(nodes: Sequence[ArchivedNode]) -> tuple[list[ArchivedNode], list[Finding]]:
    """Return the nodes without the log lines about problems that have ended, and a note about those problems."""
    current = []
    ended: dict[tuple[str, str], Evidence] = {}
    for node in nodes:
        status = _status(node)
        conditions = follow_lines(node.log)
        hosts = {condition.known.host for condition in conditions if condition is not None}
        # A log that has lines of other hosts may be that of a log server.
        own_hosts = hosts if len(hosts - {""}) <= 1 else {comparable_name(node.name)}
        lines = []
        for line, condition in zip(node.log, conditions, strict=True):
            if condition is None or not (end := _end(condition, status if condition.known.host in own_hosts else None)):
                lines.append(line)
            elif _is_notable(condition):
                identity = (condition.explanation.message.key, node.name)
                ended.pop(identity, None)  # keeps the order of the last lines
                ended[identity] = Evidence(f"{line} (ended: {end})", node.name, "log")
        current.append(replace(node, log=tuple(lines)))
    return current, list(_note(ended))


def _is_notable(condition: LoggedCondition) -> bool:
    """False for the messages of each normal start."""
    message = condition.explanation.message
    return message.is_significant and LogKind.QUORUM_LOST not in message.events


def _note(ended: dict[tuple[str, str], Evidence]) -> Iterator[Finding]:
    if ended:
        count = len({key for key, _ in ended})
        yield Finding(
            Severity.INFO,
            PROBLEMS_ENDED,
            f"The logs show {format_count(count, 'earlier problem')} that {'has' if count == 1 else 'have'} ended.",
            why="A later line, a restart or the status in the archive shows the end.",
            evidence=tuple(ended.values())[-_MAX_LISTED:],
            basis=REPORTED,
        )


def _end(condition: LoggedCondition, status: _Status | None) -> str:
    """Return what shows that a problem has ended, or "" if nothing does."""
    if condition.end_line:
        return condition.end_line
    if status is not None and _is_disproved(condition, status):
        return "see the status in the archive"
    return ""


def _is_disproved(condition: LoggedCondition, status: _Status) -> bool:
    message = condition.explanation.message
    if any(is_ended_by(condition, event) for event in status.events):
        return True
    if status.is_complete:
        if LogKind.MEMBERSHIP in message.ended_by_events or LogKind.MEMBERS in message.ended_by_events:
            return True
        if status.has_one_link and LogKind.LINK_UP in message.ended_by_events:
            return True
    if message.is_lasting or message.lasts == "moment":
        return False
    if condition.unit == QDEVICE_UNIT or LogKind.QDEVICE_LOST in message.events:
        return status.has_device_vote
    has_exited = message.prevents == ("start",) or message.key == "exiting-with-status" or message.file == "systemd"
    return has_exited and status.is_running and condition.unit == COROSYNC_UNIT


def _status(node: ArchivedNode) -> _Status:
    quorum = parse_quorum(text_seen(node.outputs, "quorumtool")) or QuorumStatus()
    configured = conf_nodes(parse(node.conf or b""))
    events = list(_link_events(node))
    member_count = len(quorum.members)
    is_running = quorum.quorate is not None
    is_quorate = bool(quorum.quorate)
    is_complete = False
    if is_running:
        events.append(LogEvent(LogKind.MEMBERS, _NO_LINE, members=tuple(item.node_id for item in quorum.members)))
        is_complete = not configured and bool(quorum.total_votes) and quorum.total_votes == quorum.expected_votes
    elif node.status is not None and _is_present(node):
        is_running = True
        is_quorate = node.status.shows_quorum and node.status.state.quorate
        member_count = sum(member.online or member.pending for member in node.status.state.members)
        is_complete = not configured and member_count == len(node.status.state.members)
    if is_quorate:
        events.append(LogEvent(LogKind.QUORUM_GAINED, _NO_LINE))
    return _Status(
        is_running,
        is_complete or 0 < len(configured) <= member_count,
        bool(configured) and all(len(entry.addresses) == 1 for entry in configured),
        any(member.local and member.device.startswith("A,V,") for member in quorum.members),
        events,
    )


def _is_present(node: ArchivedNode) -> bool:
    """True if Pacemaker's status lists the node as a member."""
    members = node.status.state.members if node.status else ()
    return any(comparable_name(member.name) == comparable_name(node.name) and member.online for member in members)


def _link_events(node: ArchivedNode) -> Iterator[LogEvent]:
    links = parse_links(text_seen(node.outputs, "cfgtool"))
    if links is None:
        return
    for link, peers in links.links.items():
        for peer, state in peers.items():
            if state == "connected":
                yield LogEvent(LogKind.LINK_UP, _NO_LINE, node_id=peer, link=link)
    for ring, is_faulty in links.faulty.items():
        if not is_faulty:
            yield LogEvent(LogKind.LINK_UP, _NO_LINE, link=ring)
