"""Findings from what the daemons log, for faults that no other check explains."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.extent import Extent, belongs_to
from corotui.cluster.finding import OUTPUT_UNUSABLE, UNEXPLAINED, Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import excerpt, format_age, format_count, format_list
from corotui.diagnosis.doctor.checks.shared.log_relevance import logged_extent, path_ends, recent_extent, symptom_extent
from corotui.diagnosis.doctor.checks.shared.logged_problems import (
    COROSYNC,
    QDEVICE,
    SCHEDULER,
    LoggedProblem,
    logged_problems,
    relevance,
)
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.parts import affected_nodes
from corotui.logs.errors.last_errors import message_of
from corotui.logs.journal import logged_at
from corotui.logs.messages.clues import MessageReading, understand
from corotui.logs.messages.dictionary import Message

ONGOING = "errors-logged"
RECENT = "errors-logged-recently"
_MAX_FINDINGS = 3
_MAX_QUOTE = 160  # characters
_MAX_AGE = 600.0  # seconds after which a single error is no longer shown
_SYMPTOMS = {
    UNEXPLAINED: (COROSYNC, "kernel"),
    OUTPUT_UNUSABLE: (COROSYNC,),
    "daemon-hung": (COROSYNC, "kernel"),
    "qdevice-not-connected": (QDEVICE,),
    "qdevice-not-running": (QDEVICE,),
    "qdevice-no-vote": (QDEVICE,),
    "pacemaker-unknown": ("pacemaker",),
}
"""Findings that do not give a cause, with the beginnings of the names of the programs that may have logged it."""
_RETRIED = ("qnetd-unreachable", "qnetd-hung-up", "qnetd-silent")
"""The messages after which corosync-qdevice connects again instead of exiting."""


def problem_evidence(problem: LoggedProblem) -> Evidence:
    """Return the latest line of a problem as evidence."""
    times = f"logged {format_count(problem.count, 'time')}, last {format_age(problem.age)} ago"
    return Evidence(f"{problem.text} ({times})", problem.node, f"journal of {problem.program}")


def ongoing_errors(context: DiagnosisContext) -> Iterator[Finding]:
    """`errors-logged`: a daemon keeps logging a problem, and no finding accounts for it.

    While the cluster has an error, most messages are its consequences. Only the kernel's are independent of it.
    """
    has_fault = any(finding.severity is not Severity.INFO for finding in context.found)
    problems = [
        problem
        for problem in _unreported(context)
        if problem.is_ongoing
        and problem.is_settled
        and (problem.program == "kernel" or not context.has_error)
        and not (has_fault and _is_symptom(problem.message))
    ]
    for group in _by_daemon(problems):
        first = group[0]
        what = f'{first.program} on {_nodes(group)} keeps logging "{_quote(first)}".'
        yield _finding(Severity.WARNING, ONGOING, what, group)


def recent_errors(context: DiagnosisContext) -> Iterator[Finding]:
    """`errors-logged-recently`: a daemon logged an error that may still apply, and no finding accounts for it.

    This is only a note, unless the problem is known not to clear automatically.
    """
    if context.has_error:
        return
    problems = [problem for problem in _unreported(context) if _may_still_apply(problem)]
    for group in _by_daemon(problems):
        first = group[0]
        what = f'{first.program} on {_nodes(group)} logged "{_quote(first)}" {format_age(first.age)} ago.'
        is_lasting = first.message is not None and first.message.is_lasting
        finding = _finding(Severity.WARNING if is_lasting else Severity.INFO, RECENT, what, group)
        yield replace(finding, at=logged_extent(context, first).since) if is_lasting else finding


def _may_still_apply(problem: LoggedProblem) -> bool:
    if problem.is_ongoing and problem.is_settled:
        return False  # see `ongoing_errors`
    if problem.message is not None and problem.message.is_lasting:
        return True
    if problem.message is not None and problem.program != "kernel" and problem.key != "subdaemon-died":
        return False  # the other known messages report a state, which the doctor has queried
    return problem.is_error and problem.is_settled and problem.age <= _MAX_AGE


def _unreported(context: DiagnosisContext) -> list[LoggedProblem]:
    """Return the problems on all nodes that no finding quotes and that do not belong to an incident."""
    quoted = [item.text for finding in context.found for item in finding.evidence]
    problems = [problem for node in context.nodes for problem in logged_problems(node)]
    reported = {problem.pattern for problem in problems if any(problem.text in text for text in quoted)}
    failed = [finding.place for finding in context.found if finding.code.startswith("resource-") and finding.place]
    reported |= {problem.pattern for problem in problems if any(_names(problem.text, name) for name in failed)}
    controller = min(
        (node for node in context.nodes if any(SCHEDULER in line for line in node.stack_log)),
        key=lambda node: -max(_scheduler_times(node)),
        default=None,
    )
    return [
        problem
        for problem in problems
        if problem.pattern not in reported
        and not (problem.message and problem.message.is_incident)
        and (problem.program != SCHEDULER or (controller is not None and problem.node == controller.name))
    ]


def _names(text: str, resource: str) -> bool:
    """True if a message is about a resource or one of its operations, such as db_start_0."""
    return re.search(rf"(?<![\w.-]){re.escape(resource)}(?![A-Za-z0-9.-])", text) is not None


def _scheduler_times(node: NodeEvidence) -> Iterator[float]:
    """Yield the times at which the scheduler logged, by the local clock. Only its latest run anywhere is current."""
    return (logged_at(line) - node.clock_offset for line in node.stack_log if SCHEDULER in line)


def _is_symptom(message: Message | None) -> bool:
    """True for messages about late tokens, failed links or failed resources, which most faults cause."""
    if message is None or message.prevents:
        return False
    return message.severity == "warning" and message.file in ("ring", "knet", "quorum", "pacemaker")


def _by_daemon(problems: Iterable[LoggedProblem]) -> list[list[LoggedProblem]]:
    """Return the problems by daemon, most relevant first. A daemon's other messages usually follow from its first."""
    groups: dict[str, list[LoggedProblem]] = {}
    for problem in sorted(problems, key=relevance):
        groups.setdefault(problem.program, []).append(problem)
    return [*groups.values()][:_MAX_FINDINGS]


def _nodes(group: Sequence[LoggedProblem]) -> str:
    return format_list(sorted({problem.node for problem in group if problem.pattern == group[0].pattern}), most=4)


def _quote(problem: LoggedProblem) -> str:
    return excerpt(problem.text.rstrip(". "), _MAX_QUOTE)


def _finding(severity: Severity, code: str, what: str, group: Sequence[LoggedProblem]) -> Finding:
    first = group[0]
    nodes = {problem.node for problem in group if problem.pattern == first.pattern}
    source = "-k" if first.program == "kernel" else f"-t {first.program}"
    steps = [f"Run `journalctl {source}` on {first.node} to see the context."]
    if first.message:
        steps += [f"Then: {step}." for step in first.message.next_steps]
    remedy = Remedy(f"investigate the message from {first.program}", privileged=False, manual=" ".join(steps))
    why = _meaning(first.message)
    if first.message is None:
        reading = _reading(first)
        remedy = reading.remedy() or remedy
        why = f"{reading.meaning} corotui does not know this message, and found no fault that explains it.".strip()
    return Finding(
        severity,
        code,
        what,
        node=first.node if len(nodes) == 1 else None,
        place=first.program,
        why=why,
        evidence=tuple(map(problem_evidence, group)),
        remedies=(remedy,),
        basis=SEEN,
    )


def _reading(problem: LoggedProblem) -> MessageReading:
    return understand(problem.program, message_of(problem.line), problem.node)


def _meaning(message: Message | None) -> str:
    if message is None:
        return ""
    causes = f" Common causes: {'; '.join(message.causes)}." if message.causes else ""
    return f"{message.means}{causes}"


def with_logged_reason(context: DiagnosisContext, finding: Finding) -> Finding:
    """Add the most relevant logged error to the headline of a finding that gives no cause."""
    has_own_error = any(item.source == "crm_mon" for item in finding.evidence)
    if finding.code not in _SYMPTOMS or has_own_error:
        return finding
    names = affected_nodes(finding)
    problems = [
        problem
        for node in context.nodes
        if (node.name in names or not names) and not node.is_frozen
        for problem in logged_problems(node)
        if problem.program.startswith(_SYMPTOMS[finding.code]) and _can_explain(problem, finding)
        if belongs_to(logged_extent(context, problem), _extent_of(context, finding, node))
    ]
    if not problems:
        return finding
    problems.sort(key=relevance)
    first = problems[0]
    meaning = first.message.means if first.message else _reading(first).meaning
    return replace(
        finding,
        what=f'{finding.what} {first.program} on {first.node} logged "{_quote(first)}".',
        why=f"{meaning} {finding.why}".strip(),
        evidence=(*map(problem_evidence, problems[:_MAX_FINDINGS]), *finding.evidence),
    )


def _can_explain(problem: LoggedProblem, finding: Finding) -> bool:
    if finding.code == "qdevice-not-running" and problem.key in _RETRIED:
        return False
    if _is_symptom(problem.message) or problem.key == "quorum-lost":
        return False
    return problem.is_ongoing or problem.is_error


def _extent_of(context: DiagnosisContext, finding: Finding, node: NodeEvidence) -> Extent:
    """The ring's log dates only the symptoms of corosync. A message about a peer that the node has lost counts."""
    if COROSYNC not in _SYMPTOMS[finding.code]:
        return recent_extent(context)
    return replace(symptom_extent(context, affected_nodes(finding)), subjects=frozenset(path_ends(node)))
