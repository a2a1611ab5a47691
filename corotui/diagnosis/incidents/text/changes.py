"""The sentences about changes and about the errors before a failure. The doctor and `why` both use them."""

from collections.abc import Sequence
from math import inf

from corotui.cluster.phrasing import excerpt, format_age, format_clock
from corotui.diagnosis.incidents.model import LastError, LoggedChange, LoggedChangeKind
from corotui.logs.model import JOURNAL

_MAX_QUOTE = 200
_IMMEDIATE = 2.0  # seconds
# The placeholders are fields of LoggedChange.
_CHANGES = {
    LoggedChangeKind.COMMAND: "{user} ran `{detail}` on {node}",
    LoggedChangeKind.LOGIN: "{user} logged in to {node} from {detail}",
    LoggedChangeKind.ATTRIBUTE: "an attribute of {node} changed: {detail}",
    LoggedChangeKind.PACKAGE: "the package {subject} changed on {node} ({detail})",
    LoggedChangeKind.FILE: "{subject} changed on {node}",
    LoggedChangeKind.UNIT: "systemd {detail} {subject} on {node}",
    LoggedChangeKind.JOB: "the job {subject} began on {node}, and it was still running",
    LoggedChangeKind.DEPARTURE: "{node} left the cluster",
    LoggedChangeKind.COROTUI: "{user} began a change with corotui",
}


def change_text(change: LoggedChange) -> str:
    """Return a clause such as "ec2-user ran `systemctl stop wiki` on node2"."""
    detail = excerpt(change.detail, _MAX_QUOTE)
    if change.kind is LoggedChangeKind.CONFIGURATION:
        part = f"the configuration of {change.subject}" if change.subject else "the cluster's configuration"
        text = f"{change.client} on {change.node} changed {part}" if change.client else f"{part} changed"
        text += f" ({detail})"
    else:
        text = _CHANGES[change.kind].format(user=change.user, detail=detail, node=change.node, subject=change.subject)
    return f"{text}, during a change by corotui" if change.during_corotui else text


def dated_change_text(change: LoggedChange) -> str:
    """Return a change with its time, for a list."""
    return f"{format_clock(change.at)} {change_text(change)}"


def simultaneous(changes: Sequence[LoggedChange]) -> list[list[LoggedChange]]:
    """Group changes, which are in time order, so that a command is together with its effect."""
    groups: list[list[LoggedChange]] = []
    for change in changes:
        if groups and change.at - groups[-1][0].at <= _IMMEDIATE:
            groups[-1].append(change)
        else:
            groups.append([change])
    return groups


def group_text(changes: Sequence[LoggedChange]) -> str:
    """Return one clause for changes that happened together."""
    return ", and ".join(map(change_text, changes))


def causes_text(changes: Sequence[LoggedChange], at: float) -> str:
    """Return the sentences about the changes that caused a symptom at a time, or "" if none did."""
    sentences = []
    for group in simultaneous([change for change in changes if change.is_cause]):
        age = at - group[0].at
        when = "Immediately before" if age < _IMMEDIATE else f"{format_age(age)} earlier"
        sentences.append(f"{when}, {group_text(group)}.")
        if any((change.expires_at or inf) <= at + 1 for change in group):
            sentences.append("That rule had just expired.")
    return " ".join(sentences)


def error_text(error: LastError) -> str:
    """Quote an error, with the log in which it is."""
    source = "the journal" if error.source == JOURNAL else error.source
    quote = f'"{excerpt(error.text, _MAX_QUOTE)}" ({source} on {error.node})'
    if error.bystander:
        return f"While the operation was waiting, another program ({error.bystander}) logged a new error: {quote}"
    return quote
