"""What the findings from saved input are about, and what they break. `assessment.py` links them. Pure.

Saved input often does not show which node it is from. Such a finding is about `SOME_NODE`, which a fault on any node
can explain. The subject of a resource has the name of the resource in place of a node.
"""

from collections.abc import Collection
from dataclasses import replace
from typing import Final

from corotui.cluster.finding import Finding
from corotui.cluster.finding_codes import part_of
from corotui.cluster.short_names import comparable_name
from corotui.cluster.subject import Part, Subject, subjects_on
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.logs.errors.error_rating import Author, is_symptom
from corotui.logs.errors.failure_logs import DAEMON_TAGS
from corotui.logs.errors.related_errors import LoggedError
from corotui.logs.messages.dictionary import Message

SOME_NODE: Final = "?"
STOPPED_RESOURCES: Final = Subject(Part.RESOURCE, "?")
"""The resources that are not running, without a failure of their own."""
_NEED_QUORUM = (Part.PMXCFS, Part.PACEMAKER)
NEED_COROSYNC: Final = (Part.MEMBERSHIP, Part.QUORUM, *_NEED_QUORUM)
"""What a node loses if its corosync does not run, or reaches no other node."""
_CUT_OFF = (Part.INTERFACE, Part.SCHEDULING, Part.RESTARTS)
"""A fault of these parts is enough for that loss."""
_SCHEDULERS = ("pacemaker-schedulerd", "pengine")
_UNITS = {
    "corosync": Part.COROSYNC,
    "corosync-qdevice": Part.QDEVICE,
    "pacemaker": Part.PACEMAKER,
    "pve-cluster": Part.PMXCFS,
}


def node_subject(part: Part, host: str) -> Subject:
    """Return a part on a host, whose name may be unknown."""
    return Subject(part, comparable_name(host) or SOME_NODE)


def unit_subject(unit: str, host: str) -> Subject:
    """Return the subject of a systemd unit, given without ".service"."""
    return node_subject(_UNITS[unit], host) if unit in _UNITS else Subject(Part.OTHER, unit)


def on_host(host: str, *parts: Part) -> tuple[Subject, ...]:
    """Return the parts that a fault on a host breaks, including those in output from an unknown node."""
    return subjects_on({comparable_name(host) or SOME_NODE, SOME_NODE}, *parts)


def with_short_names(finding: Finding) -> Finding:
    """Return a finding about nodes with the names that their logs have."""
    nodes = sorted(map(comparable_name, affected_nodes(finding)))
    if finding.about or not nodes:
        return finding
    return replace(finding, about=subjects_on(nodes, part_of(finding.code)))


def about_entry(finding: Finding, entry: Message, host: str) -> Finding:
    """Return the finding for a message of the dictionary with its subjects."""
    part = _entry_part(entry)
    if part is Part.OTHER:
        return finding
    breaks = list(_as_cause(part, host))
    if "start" in entry.prevents:
        breaks += _as_cause(Part.RESTARTS, host)
    # A symptom is reported only if no status shows a fault, so it can be the origin only of other messages.
    is_lost_traffic = part in (Part.DELIVERY, Part.LINK, Part.MEMBERSHIP) and is_symptom(entry)
    if part in _CUT_OFF or is_lost_traffic or {"start", "ring"}.intersection(entry.prevents):
        breaks += on_host(host, *NEED_COROSYNC)
    if part is Part.SCHEDULING:
        breaks += on_host(host, Part.DELIVERY)
    elif part is Part.QUORUM:
        breaks += on_host(host, *_NEED_QUORUM)
    elif part is Part.RECOVERY:
        breaks += (Subject(Part.FENCING), STOPPED_RESOURCES)
    return replace(finding, about=(node_subject(part, host),), breaks=tuple(breaks))


def _entry_part(entry: Message) -> Part:
    if entry.part is not Part.OTHER:
        return entry.part
    if entry.file == "codes":  # an exit code tells less than the message before it
        return Part.RESTARTS
    if entry.findings:
        return part_of(entry.findings[0])
    return Part.RESTARTS if "start" in entry.prevents else Part.OTHER


def _as_cause(part: Part, host: str) -> tuple[Subject, ...]:
    """A line without a host may be from any node. Pacemaker is an exception: its cluster-wide settings are no fault."""
    if not host and part is not Part.PACEMAKER:
        return (Subject(part),)
    return on_host(host, part)


def is_reaction(error: LoggedError) -> bool:
    """True for a known message of the scheduler. It can follow a failed action, but does not cause one."""
    return error.message.entry is not None and error.message.program in _SCHEDULERS


def about_error(finding: Finding, error: LoggedError, failed: Collection[str], stopped: Collection[str]) -> Finding:
    """Return the finding for a logged error with its subjects. A status shows the `failed` and `stopped` resources."""
    message = error.message
    resources = [error.resource] if error.resource else []
    if error.is_linked and not resources:
        resources = list(failed)
    if message.entry is not None:
        finding = about_entry(finding, message.entry, error.host)
    if is_reaction(error):
        return finding
    if finding.about:  # the dictionary knows what it breaks, so a failure soon after it may be a coincidence
        resources = [message.resource] if message.resource else []
    else:
        finding = _about_author(finding, error, resources)
    if not error.gives_reason:
        return finding
    breaks = [*finding.breaks, *subjects_on(resources, Part.RESOURCE)]
    if any(name in stopped for name in resources):
        breaks.append(STOPPED_RESOURCES)
    for unit in DAEMON_TAGS:
        if error.failure is not None and f"{unit}.service" in error.failure.text:
            breaks += _as_failed_unit(unit, error.host)
    return replace(finding, breaks=tuple(breaks))


def _about_author(finding: Finding, error: LoggedError, resources: Collection[str]) -> Finding:
    """An unknown message is about the resource or the daemon that wrote it."""
    message = error.message
    if resources:
        return replace(finding, about=subjects_on(resources, Part.RESOURCE))
    if message.author is Author.AGENT and message.program.startswith("fence_"):
        return replace(finding, about=(node_subject(Part.RECOVERY, error.host),), breaks=(Subject(Part.FENCING),))
    units = [unit for unit, tags in DAEMON_TAGS.items() if message.program.startswith(tags)]
    if not units or message.entry is not None:
        return finding
    breaks = _as_failed_unit(units[-1], error.host)  # "corosync" also begins the tag of corosync-qdevice
    return replace(finding, about=(node_subject(breaks[0].part, error.host),), breaks=breaks)


def _as_failed_unit(unit: str, host: str) -> tuple[Subject, ...]:
    if unit == "corosync":
        return (*_as_cause(Part.RESTARTS, host), *on_host(host, *_NEED_QUORUM))
    return _as_cause(_UNITS[unit], host) if unit in _UNITS else (unit_subject(unit, host),)
