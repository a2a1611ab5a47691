"""The sentences about changes and about the errors before a failure. The doctor and `why` both use them."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.cluster.phrasing import excerpt, format_age, format_clock
from corotui.incidents.model import Change, ChangeKind, LastError
from corotui.logs.model import JOURNAL

_MAX_QUOTE = 200
_IMMEDIATE = 2.0  # seconds
# The placeholders are fields of Change.
_CHANGES = {
    ChangeKind.COMMAND: "{user} ran `{detail}` on {node}",
    ChangeKind.LOGIN: "{user} logged in to {node} from {detail}",
    ChangeKind.ATTRIBUTE: "an attribute of {node} changed: {detail}",
    ChangeKind.PACKAGE: "the package {subject} changed on {node} ({detail})",
    ChangeKind.FILE: "{subject} changed on {node}",
    ChangeKind.UNIT: "systemd {detail} {subject} on {node}",
    ChangeKind.DEPARTURE: "{node} left the cluster",
    ChangeKind.COROTUI: "corotui began a change for {user}",
}


def change_text(change: Change) -> str:
    """Return a clause such as "ec2-user ran `systemctl stop wiki` on node2"."""
    detail = excerpt(change.detail, _MAX_QUOTE)
    if change.kind is ChangeKind.CONFIGURATION:
        part = f"the configuration of {change.subject}" if change.subject else "the cluster's configuration"
        text = f"{change.client} on {change.node} changed {part}" if change.client else f"{part} changed"
        text += f" ({detail})"
    else:
        text = _CHANGES[change.kind].format(user=change.user, detail=detail, node=change.node, subject=change.subject)
    return f"{text}, during a change by corotui" if change.during_corotui else text


def dated_change_text(change: Change) -> str:
    """Return a change with its time, for a list."""
    return f"{format_clock(change.at)} {change_text(change)}"


def simultaneous(changes: Sequence[Change]) -> list[list[Change]]:
    """Group changes, which are in time order, so that a command is together with its effect."""
    groups: list[list[Change]] = []
    for change in changes:
        if groups and change.at - groups[-1][0].at <= _IMMEDIATE:
            groups[-1].append(change)
        else:
            groups.append([change])
    return groups


def group_text(changes: Sequence[Change]) -> str:
    """Return one clause for changes that happened together."""
    return ", and ".join(map(change_text, changes))


def causes_text(changes: Sequence[Change], at: float) -> str:
    """Return the sentences about the changes that caused a symptom at a time, or "" if none did."""
    sentences = []
    for group in simultaneous([change for change in changes if change.is_cause]):
        age = at - group[0].at
        when = "Immediately before" if age < _IMMEDIATE else f"{format_age(age)} earlier"
        sentences.append(f"{when}, {group_text(group)}.")
    return " ".join(sentences)


def error_text(error: LastError) -> str:
    """Quote an error, with the log in which it is."""
    source = "the journal" if error.source == JOURNAL else error.source
    return f'"{excerpt(error.text, _MAX_QUOTE)}" ({source} on {error.node})'
