"""Decides whether a fix has worked, by comparing the doctor's findings before and after it. Pure."""

from collections.abc import Iterator, Sequence

from corotui.cluster.finding import PACKET_LOSS, TRANSIENT_CODES, Finding, PacemakerChange, Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.diagnosis.doctor.checks.data import STOP_OUTDATED
from corotui.diagnosis.doctor.checks.dead_nodes import WAITS_FOR_ALL
from corotui.diagnosis.doctor.parts import is_same_fault
from corotui.engine.predict.impact import Impact, ServiceEffect
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.pacemaker_checks.codes import UNCLEAN, WRITES_BLOCKED
from corotui.stack.pacemaker.placement import changed_primaries
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.repair import DataDamage

_LINK_SYMPTOMS = (LINK_DOWN, PACKET_LOSS, "silent-drop")
_LATER_STEPS = (QUORUM_FORCED, WRITES_BLOCKED, WAITS_FOR_ALL, UNCLEAN, STOP_OUTDATED, *DataDamage)
"""The findings that may follow a correct step after the loss of a node."""


def still_present(fixed: Sequence[Finding], after: Sequence[Finding]) -> list[Finding]:
    """Return the findings that the fix should have removed, and those that show that the cluster has not settled."""
    return [
        finding for finding in after if finding.code in TRANSIENT_CODES or any(_remains(old, finding) for old in fixed)
    ]


def unsolved(fixed: Sequence[Finding], after: Sequence[Finding]) -> list[Finding]:
    """Return those of the fixed findings that are still reported."""
    return [old for old in fixed if any(_remains(old, finding) for finding in after)]


def new_symptoms(before: Sequence[Finding], after: Sequence[Finding]) -> list[Finding]:
    """Return the errors and the failed links that have appeared since the fix, often in place of the fixed finding."""
    return [
        finding
        for finding in after
        if finding.severity is Severity.ERROR or finding.code in _LINK_SYMPTOMS
        if finding.code not in _LATER_STEPS and not any(_is_same(old, finding) for old in before)
    ]


def announced_switchovers(impact: Impact) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """Return each service that a plan switches over, with its new hosts."""
    moving = [item for item in impact.services if item.effect is ServiceEffect.SWITCHES_OVER]
    return tuple((item.service, item.nodes) for item in moving)


def pending_switchovers(announced: Sequence[tuple[str, tuple[str, ...]]], state: Pacemaker | None) -> Iterator[str]:
    """Yield a sentence for each announced change of a primary that is not complete."""
    services = {service.name: service for service in state.services} if state else {}
    for name, nodes in announced:
        service = services.get(name)
        if service is None or not service.main.needs_promotion:
            continue
        if not service.is_working or set(service.main.promoted) != set(nodes):
            yield f"{name} has not switched over to {format_list(nodes, most=MAX_NAMES)} yet. That can still happen."


def describe_switchovers(before: Pacemaker | None, after: Pacemaker | None) -> Iterator[str]:
    """Yield a sentence for each primary that has lost its role between two diagnoses."""
    if before is None or after is None:
        return
    for name, old, new in changed_primaries(before, after):
        former = format_list(old, most=MAX_NAMES)
        if present := format_list(new, most=MAX_NAMES):
            yield f"{name} switched over from {former} to {present}, which interrupted clients."
        else:
            yield f"{name} is no longer promoted on {former}. Clients are interrupted until a node is promoted."


def _remains(old: Finding, new: Finding) -> bool:
    if not _is_same(old, new):
        return False
    if _offers(old, PacemakerChange.HOLD):  # it only prepares a repair, and has worked if another step follows
        return _offers(new, PacemakerChange.HOLD)
    if _offers(old, PacemakerChange.CLEAR_BANS) and old.severity is Severity.ERROR:  # a failure elsewhere may stay
        return new.severity is Severity.ERROR
    return True


def _offers(finding: Finding, change: PacemakerChange) -> bool:
    return any(remedy.pacemaker_change is change for remedy in finding.remedies)


def _is_same(old: Finding, new: Finding) -> bool:
    """Of a finding for several nodes, only those count that the fix has changed. The others may need a repair first."""
    started = {remedy.node for remedy in old.chosen_remedies if remedy.starts_daemon}
    changed = {remedy.node for remedy in old.chosen_remedies}
    is_per_node = old.node is None and (bool(started) or len(changed) > 1)
    if is_per_node and new.node not in (None, *(started or changed)):
        return False
    return is_same_fault(old, new)
