"""Look up a log line in both the message dictionary and the table of events."""

from typing import NamedTuple

from corotui.cluster.redaction import redact
from corotui.cluster.short_names import comparable_name
from corotui.logs.formats import parse_line, split_message
from corotui.logs.kinds import LogKind
from corotui.logs.messages.dictionary import ExplainedMessage
from corotui.logs.messages.scope import explain_event, explain_logged
from corotui.logs.model import LogEvent
from corotui.logs.recognize import line_event

STARTED_BY_SYSTEMD = (
    "corosync-qdevice.service",
    "corosync-qnetd.service",
    "sbd.service",
    "dlm.service",
    "pve-cluster.service",
)
"""The units of the cluster stack whose start only systemd's message shows."""


class LineSubject(NamedTuple):
    """What a message is about. An empty field is not stated in the message."""

    nodes: frozenset[str] = frozenset()
    """Names or IDs."""
    link: str = ""
    device: str = ""
    resource: str = ""


class KnownLine(NamedTuple):
    """What is known about a line, apart from its time."""

    host: str
    """The short host name in lower case; empty if the line has none."""
    pid: int | None
    explanation: ExplainedMessage | None
    event: LogEvent | None
    subject: LineSubject
    signals: frozenset[str]
    """The names by which a problem can wait for this line: its dictionary key and its kind."""


def look_up_line(line: str) -> KnownLine:
    """Return the dictionary entry and the event of a line in any log format."""
    line = redact(line)  # a value alone may lack the words that mark a password
    parsed = parse_line(line)
    parts = parsed or split_message(line)
    program = parts.program
    text = parts.text
    explanation = explain_logged(program, text)
    event = line_event(line)
    if event is not None and _is_table_better(explanation, event):
        explanation = explain_event(program, text, event.kind, event.ok) or explanation
    host = "" if parsed is None else comparable_name(parsed.host)
    pid = None if parsed is None else parsed.pid
    return KnownLine(host, pid, explanation, event, _subject(explanation, event), _signals(explanation, event))


def event_subject(event: LogEvent) -> LineSubject:
    """Return what an event is about."""
    link = "" if event.link is None else str(event.link)
    if event.target:
        return LineSubject(frozenset({comparable_name(event.target)}), resource=event.resource)
    if event.kind is LogKind.LEAVE_MISSING:
        return LineSubject(frozenset(map(str, event.left)))
    if event.node_id is not None:
        return LineSubject(frozenset({str(event.node_id)}), link)
    if event.kind is LogKind.SBD_UNHEALTHY:
        return LineSubject(device=event.unit)  # SBD's messages name a disk and another watcher in the same place
    return LineSubject(link=link, device=event.device)


def _is_table_better(explanation: ExplainedMessage | None, event: LogEvent) -> bool:
    """True if the dictionary does not know this wording, or has taken a success for a failure or the reverse."""
    if explanation is None:
        return True
    message = explanation.message
    return event.kind in message.events and message.event_ok not in (None, event.ok)


def _subject(explanation: ExplainedMessage | None, event: LogEvent | None) -> LineSubject:
    if event is not None and (subject := event_subject(event)) != LineSubject():
        return subject
    values = {} if explanation is None else explanation.values
    words = values.get("node", "").split()
    nodes = frozenset({comparable_name(words[0].strip("'"))} if words else ())
    return LineSubject(nodes, values.get("link", ""), values.get("device", ""), values.get("resource", ""))


def _signals(explanation: ExplainedMessage | None, event: LogEvent | None) -> frozenset[str]:
    signals = [] if explanation is None else [explanation.message.key]
    if event is not None and (event.kind is not LogKind.UNIT_STARTING or event.unit in STARTED_BY_SYSTEMD):
        signals.append(event.kind)
    return frozenset(signals)
