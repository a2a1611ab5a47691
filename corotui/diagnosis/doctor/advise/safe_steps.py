"""Decides which remedies the findings offer. A check sees one fault, but a step must suit the whole cluster. Pure.

Nothing here adds, removes or reorders a finding. `next_step.py` then chooses among the remedies that are left.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from corotui.cluster.finding import NODE_UNREACHABLE, SPLIT_BRAIN, Finding, PacemakerChange, Remedy, Risk, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.subject import Part
from corotui.diagnosis.doctor.checks import data, dead_nodes
from corotui.diagnosis.doctor.checks.failing_stops import STOP_FAILS
from corotui.diagnosis.doctor.checks.shared.standing import pending_merge
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.monitor.changes.unfinished import CHANGE_INTERRUPTED
from corotui.monitor.membership import MAJORITY_LOST
from corotui.monitor.proxmox.pmxcfs import DIVERGED
from corotui.monitor.services.probes import PROBE_FAILED

_DURING_SPLIT = (
    "This fix could merge the partitions. Stop one of the partitions first, then run `corotui doctor` again."
)
_DIVERGED = "This fix could merge the two versions of /etc/pve. Choose one of them first."
_UNCOMPARED = (
    "This fix could merge versions of /etc/pve that could not be compared. Make sqlite3 work on all nodes, then run "
    "`corotui doctor` again."
)
_WITHOUT_EFFECT_ON_MEMBERSHIP = (Part.ACCESS, Part.DISK, Part.QNETD, Part.QDEVICE, Part.DEVICE_VOTE, Part.DIRECTORY)
_BEFORE_ANY_START = (Part.PROGRAM, Part.SOCKET, Part.DIRECTORIES, Part.WRITABILITY, Part.DISK)

Offer = Callable[[DiagnosisContext, Sequence[Finding], Finding], tuple[Remedy, ...]]
"""Returns the remedies of the finding, which is one of the given findings."""


def without_unsafe_steps(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings, with the reason in place of each remedy against which there is evidence."""
    unprepared = data.steps_before_start(context)
    is_split = any(finding.code == SPLIT_BRAIN for finding in findings)
    has_diverged = any(finding.code == DIVERGED for finding in findings)
    is_uncompared = bool(pending_merge(context).gap)
    needs_recovery = any(finding.code == CHANGE_INTERRUPTED for finding in findings)
    checked = []
    for finding in findings:
        remedies = []
        for remedy in finding.remedies:
            node = remedy.node or finding.node
            is_confirmation = remedy.pacemaker_change is PacemakerChange.CONFIRM_DEAD
            if is_confirmation and not remedy.is_automatic and not context.is_proxmox:
                continue  # the commands that `status` prints would bypass the checks of the doctor's own fix
            if remedy.starts_daemon and node is not None and node in unprepared:
                remedies.append(Remedy(f"first {unprepared[node]}", node))
            elif remedy.is_automatic and is_split:  # it could merge partitions that have diverged
                remedies.append(replace(_withheld(remedy, _DURING_SPLIT), withheld=None))
            elif remedy.is_automatic and has_diverged:
                remedies.append(_withheld(remedy, _DIVERGED))
            elif remedy.is_automatic and is_uncompared and may_reconnect(finding):
                remedies.append(_withheld(remedy, _UNCOMPARED))
            elif (
                needs_recovery
                and prevents_start(finding)
                and remedy.starts_corosync
                and remedy.commands
                and remedy.risk is Risk.NONE
            ):
                remedies.append(_before_recovery(remedy))
            else:
                remedies.append(remedy)
        checked.append(replace(finding, remedies=tuple(remedies)))
    return checked


def without_fenced_starts(findings: Sequence[Finding]) -> Sequence[Finding]:
    """Return the findings without the starts after which a failing stop can get the node fenced again."""
    failing = next((finding for finding in findings if finding.code == STOP_FAILS), None)
    if failing is None:
        return findings
    first = Remedy(f"first {failing.remedies[0].title}")
    checked = []
    for finding in findings:
        remedies = [remedy for remedy in finding.remedies if not remedy.starts_daemon]
        if len(remedies) < len(finding.remedies):
            remedies.insert(0, first)
        checked.append(replace(finding, remedies=tuple(remedies)))
    return checked


def _withheld(remedy: Remedy, reason: str) -> Remedy:
    advice = Remedy(remedy.title, remedy.node, privileged=remedy.privileged, manual=reason, withheld=remedy)
    return replace(advice, decides=remedy.is_decision)


def may_reconnect(finding: Finding) -> bool:
    """True unless the fix of a finding certainly cannot let a separated node meet the others."""
    return part_of(finding.code) not in _WITHOUT_EFFECT_ON_MEMBERSHIP


def prevents_start(finding: Finding) -> bool:
    """True if corosync cannot start with any configuration until the finding is fixed."""
    return finding.severity is Severity.ERROR and part_of(finding.code) in _BEFORE_ANY_START


def _before_recovery(remedy: Remedy) -> Remedy:
    """Return a remedy without its start, which an unfinished change would refuse. The recovery starts corosync."""
    title = f"let corosync start again on {remedy.node}"
    consequence = "corosync stays stopped until `corotui recover` has run."
    return Remedy(
        title, remedy.node, remedy.commands, consequence=consequence, action=remedy.action, decides=remedy.decides
    )


def with_emergency_steps(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings with the ways out of an outage that depend on more than one finding."""
    completed = []
    for finding in findings:
        for offer in _OFFERS:
            finding = replace(finding, remedies=offer(context, findings, finding))
        completed.append(finding)
    return completed


def _only_without_cause(_: DiagnosisContext, __: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """The general advice for a symptom is misleading once its cause is known."""
    is_explained = finding.cause is not None and finding.code in (MAJORITY_LOST, PROBE_FAILED)
    return () if is_explained else finding.remedies


def _forced_quorum(_: DiagnosisContext, findings: Sequence[Finding], finding: Finding) -> tuple[Remedy, ...]:
    """Forcing quorum is an option only if the missing nodes may be dead, and then comes after their own remedies."""
    for lost in findings if finding.code == NODE_UNREACHABLE else ():
        if lost.code == MAJORITY_LOST and lost.cause == finding.key:
            return (*finding.remedies, *lost.remedies)
    return finding.remedies


_OFFERS: tuple[Offer, ...] = (
    _only_without_cause,
    _forced_quorum,
    dead_nodes.offer_power,
    dead_nodes.offer_acceptance,
    dead_nodes.offer_declaration,
    data.offer_release,
)
