"""Judge the messages whose meaning depends on the lines around them."""

from collections import deque
from collections.abc import Iterator
from dataclasses import field, replace
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.logs.errors.conditions import seconds_between
from corotui.logs.formats import find_stamp
from corotui.logs.messages.dictionary import ExplainedMessage, Message
from corotui.logs.messages.explain import message_for
from corotui.logs.model import LogEvent

_NO_LINKS = "no-active-links"
_NORMAL_BEFORE = {"pmxcfs-alone": "starting-up", "quorum-lost": "quorum-kept"}
"""Errors that are normal while a node starts, with the message that must soon follow."""
_STARTUP_SECONDS = 60
_MAX_WAITING = 200
_MAX_HOSTS = 1000
_MANY_REPEATS = 4
_REPEAT_SECONDS = 300
_AFTER_SYNCHRONIZATION = ("synchronised", "quorum-lost", "quorum-kept", "peer-lost", "fence-succeeded")
"""Messages that need a completed synchronization. An excerpt often lacks the line that reports it."""
_QUORUM_LOSSES = ("quorum-lost", "pacemaker-quorum-lost", "fencing-needs-quorum", "pve-no-quorum")
_EXITS = ("exiting-normally", "exiting-with-status", "process-killed", "process-dumped")
SEQUENCE_KEYS = frozenset(
    {
        *(*_NORMAL_BEFORE, *_NORMAL_BEFORE.values(), *_AFTER_SYNCHRONIZATION, *_EXITS, _NO_LINKS),
        *("link-down", "link-configuring", "link-configured", "reload-requested"),
        *("membership", "leave-unheard", "members-list", "shut-down-by-sysadmin", *_QUORUM_LOSSES),
        "processor-failed",
    }
)
"""The dictionary keys of the messages that `SequenceJudge` must see in order."""


class Occurrence(NamedTuple):
    """A line with its explanation."""

    position: int
    """The index of the line in the log."""
    line: str
    explanation: ExplainedMessage
    host: str = ""
    event: LogEvent | None = None


@dataclass(slots=True)
class _Host:
    is_configuring: bool = False
    """True from a start or reload until a link fails. knet then reports every node that has not answered yet."""
    is_starting: bool = False
    saw_shutdown: bool = False
    saw_clean_leave: bool = False
    """True if the last membership followed the announced shutdown of a node, and no node has failed."""
    lost: str = ""
    """The nodes that the last membership lost, if there were several."""
    repeats: deque[str] = field(default_factory=lambda: deque(maxlen=_MANY_REPEATS))
    """The last lines about a membership that no node has joined or left."""
    has_lost_token: bool = False
    untimed_loss: Occurrence | None = None
    """The last membership after a lost token in lines without a time, in which no incident can be found."""
    has_rejoined: bool = False
    formed: Occurrence | None = None
    """The last membership, unless synchronization has completed since."""
    waiting: dict[str, list[Occurrence]] = field(default_factory=dict)
    """Errors that may yet turn out to be part of a start, by the key of the message that would show this."""


def as_outage(explanation: ExplainedMessage) -> ExplainedMessage:
    """Raise the severity of a message that is routine only at startup. Return any other message unchanged."""
    if explanation.message.key != _NO_LINKS:
        return explanation
    return replace(explanation, message=replace(explanation.message, severity="warning"))


class SequenceJudge:
    """Follows the state of each host through a log without gaps."""

    def __init__(self) -> None:
        self._hosts: dict[str, _Host] = {}

    def add(self, occurrence: Occurrence) -> Iterator[Occurrence]:
        """Take the next line with one of SEQUENCE_KEYS. Yield the lines that can be judged now, and any conclusions."""
        key = occurrence.explanation.message.key
        host = self._host(occurrence.host)
        has_members = key == "members-list" and occurrence.event is not None  # "Sync members" is not an event
        if has_members or key in _AFTER_SYNCHRONIZATION or key in _EXITS:
            host.formed = None
        if key in _NORMAL_BEFORE and (host.is_starting or key == "pmxcfs-alone"):
            waiting = host.waiting.setdefault(_NORMAL_BEFORE[key], [])
            if len(waiting) < _MAX_WAITING:
                waiting.append(occurrence)
                return
        is_unseen_start = key == _NO_LINKS and "starting-up" in host.waiting  # corosync was absent, and now logs
        host.is_configuring = host.is_configuring or is_unseen_start
        if waiting := host.waiting.pop("starting-up" if is_unseen_start else key, []):
            is_soon = abs(seconds_between(waiting[0].line, occurrence.line) or 0) <= _STARTUP_SECONDS
            yield from map(_as_routine, waiting) if is_soon else waiting
        if key in _QUORUM_LOSSES and host.saw_clean_leave:
            occurrence = _as_orderly(occurrence)
        if key == _NO_LINKS and not host.is_configuring:
            occurrence = occurrence._replace(explanation=as_outage(occurrence.explanation))
        if key == "members-list" and host.lost and occurrence.event and len(occurrence.event.members) == 1:
            title = f"{occurrence.host or 'This node'} lost the nodes with the IDs {host.lost}, and was left alone."
            yield occurrence._replace(explanation=ExplainedMessage(message_for("log node-isolated"), title))
        if key == "membership":
            yield from _repetition(host, occurrence)
            _note_untimed_loss(host, occurrence)
        _update(host, key, occurrence)
        yield occurrence

    def finish(self, last_line: str) -> Iterator[Occurrence]:
        """Yield what remains at the end of the log."""
        for host in self._hosts.values():
            for waiting in host.waiting.values():
                yield from waiting
            if host.untimed_loss and host.untimed_loss.event:
                lost = ", ".join(map(str, host.untimed_loss.event.left))
                title = f"Node {lost} was lost{' and rejoined' if host.has_rejoined else ''}."
                yield host.untimed_loss._replace(explanation=ExplainedMessage(message_for("log member-lost"), title))
            elif host.formed and _log_continues(host.formed.line, last_line):
                title = "Synchronization did not complete after the last membership change."
                yield host.formed._replace(explanation=ExplainedMessage(message_for("ring unsynchronised"), title))

    def _host(self, name: str) -> _Host:
        if name not in self._hosts:
            name = name if len(self._hosts) < _MAX_HOSTS else ""
            self._hosts.setdefault(name, _Host())
        return self._hosts[name]


def _repetition(host: _Host, occurrence: Occurrence) -> Iterator[Occurrence]:
    event = occurrence.event
    if event is None or event.joined or event.left:
        return
    host.repeats.append(occurrence.line)
    seconds = seconds_between(host.repeats[0], occurrence.line) or 0
    if len(host.repeats) == _MANY_REPEATS and abs(seconds) <= _REPEAT_SECONDS:
        host.repeats.clear()
        title = f"{occurrence.host or 'This node'} formed the same membership at least {_MANY_REPEATS} times."
        yield occurrence._replace(explanation=ExplainedMessage(message_for("log membership-repeats"), title))


def _note_untimed_loss(host: _Host, occurrence: Occurrence) -> None:
    event = occurrence.event
    if event is None:
        return
    if event.left and host.has_lost_token and find_stamp(occurrence.line) is None:
        host.untimed_loss = occurrence
    if host.untimed_loss and host.untimed_loss.event and (event.left or event.joined):
        host.has_rejoined = set(host.untimed_loss.event.left) <= set(event.joined)
    host.has_lost_token = False


def _update(host: _Host, key: str, occurrence: Occurrence) -> None:
    match key:
        case "starting-up":
            host.is_starting = host.is_configuring = True
            host.formed = None
        case "link-configuring" | "link-configured" | "reload-requested":
            host.is_configuring = True
        case "link-down":
            host.is_configuring = False
        case "processor-failed":
            host.has_lost_token = True
        case "quorum-kept":
            host.is_starting = False
        case "shut-down-by-sysadmin":
            host.saw_shutdown = True
        case "membership":
            host.saw_clean_leave = host.saw_shutdown
            host.saw_shutdown = False
            host.formed = occurrence
            host.lost = ""
        case "synchronised":
            host.lost = ""
        case "leave-unheard":
            host.saw_clean_leave = False
            lost = occurrence.event.left if occurrence.event else ()
            host.lost = ", ".join(map(str, lost)) if len(lost) > 1 else ""


def _as_orderly(occurrence: Occurrence) -> Occurrence:
    message = occurrence.explanation.message
    orderly = replace(message, severity="warning", means=f"{message.means} Here it follows the clean stop of a node.")
    return occurrence._replace(explanation=replace(occurrence.explanation, message=orderly))


def _as_routine(occurrence: Occurrence) -> Occurrence:
    message: Message = occurrence.explanation.message
    means = f"{message.means} Here it is part of a normal start."
    routine = replace(message, severity="info", means=means, causes=(), next_steps=())
    return occurrence._replace(explanation=replace(occurrence.explanation, message=routine))


def _log_continues(line: str, last_line: str) -> bool:
    """True if the log goes on after a line for long enough that synchronization should have completed."""
    seconds = seconds_between(line, last_line)
    return line != last_line if seconds is None else abs(seconds) >= 1
