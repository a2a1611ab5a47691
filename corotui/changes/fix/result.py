"""Decides whether a fix has worked, by comparing the doctor's findings before and after it. Pure."""

from collections.abc import Sequence

from corotui.cluster.finding import PACKET_LOSS, TRANSIENT_CODES, Finding, PacemakerChange, Severity
from corotui.diagnosis.doctor.checks.data import STOP_OUTDATED
from corotui.diagnosis.doctor.checks.dead_nodes import WAITS_FOR_ALL
from corotui.diagnosis.doctor.parts import is_same_fault
from corotui.monitor.forced_quorum import QUORUM_FORCED
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.pacemaker_checks.codes import UNCLEAN, WRITES_BLOCKED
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
