"""Prints the diagnosis of `corotui doctor`, for both nodes and files."""

import math
import shutil
import sys
from collections.abc import Sequence
from dataclasses import replace

from corotui.cli.doctor_options import NEXT
from corotui.cli.new_lines import new_lines_json, new_lines_text
from corotui.cli.output import Output, finding_lines, remedies_lines, remedy_details
from corotui.cli.prose import Prose
from corotui.cluster.finding import (
    PEERS_NOT_CHECKED,
    PROBLEMS_ENDED,
    UNEXPLAINED,
    Finding,
    Remedy,
    Risk,
    Severity,
    headline_of,
    in_brief,
    with_effects_folded,
    without_own_commands,
    worst_severity,
)
from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.checks.table import CAUSE_COUNT
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Guidance
from corotui.monitor.changes.unfinished import CHANGE_INTERRUPTED
from corotui.monitor.pacemaker_checks.codes import DISABLED
from corotui.monitor.verdict.decide import saved_verdict
from corotui.monitor.verdict.model import Verdict
lazy from corotui.diagnosis.log_context.result import LogExcerpt
lazy from corotui.logs.errors.unread_lines import UnreadLines

_NO_PROBLEM = (DISABLED, PEERS_NOT_CHECKED, PROBLEMS_ENDED)
_UNPROVEN = "No failure was recognized, but the input does not prove that there is none."
_FRAME_ROWS = 3  # an empty line, the reference to the manual and the shell's prompt
_PROBLEM_ROWS = 12  # for the whole output about one problem
_DETAILS_HINT = "Use -v for details."


def print_diagnosis(
    findings: Sequence[Finding],
    seconds: float,
    out: Output,
    *,
    source: str = "",
    limits: Sequence[str] = (),
    shows_state: bool = True,
    verdict: Verdict | None = None,
    guidance: Guidance = NO_GUIDANCE,
    new_lines: LogExcerpt | None = None,
    unread: UnreadLines | None = None,
) -> None:
    """Print the findings, errors first. `source` describes the files that were examined, or is "" for live nodes."""
    ordered = tuple(guidance.in_order(findings))
    shown = ordered if out.verbose else in_brief(with_effects_folded(ordered, guidance.finding))
    if guidance.finding is not None and shown[0].key == guidance.finding.key:
        shown = (replace(guidance.without_test(shown[0]), remedies=()), *shown[1:])  # they follow as the next step
    is_brief = not out.verbose and not source  # for files, corotui cannot run the fix
    if is_brief:
        shown = tuple(map(_as_offered, shown))
    errors = [finding for finding in shown if finding.severity is Severity.ERROR]
    urgent = [finding for finding in shown if finding in errors or finding.code == CHANGE_INTERRUPTED]
    if guidance.finding is not None and urgent and shown[0] not in urgent:
        urgent.insert(0, shown[0])
    less_urgent = [finding for finding in shown if finding not in urgent]
    counts = {"looked_at": CAUSE_COUNT, "seconds": round(seconds, 1)}
    is_healthy = (verdict or saved_verdict(findings, is_complete=shows_state)).healthy
    lead = {"outage": guidance.outage, "next_step": guidance, **new_lines_json(new_lines)}
    if unread is not None:
        lead["unread_lines"] = unread
    out.document(
        {"healthy": is_healthy, "health": verdict, **counts, **lead, "findings": findings, "limits": list(limits)}
    )
    summary = f"Checked {source or format_count(CAUSE_COUNT, 'possible cause')} in {seconds:.1f} s."
    gaps = out.gap_lines()
    has_only_notes = all(finding.severity is Severity.INFO for finding in findings)
    is_explained = any(finding.role is Role.PROBLEM or finding in errors for finding in findings)
    if verdict is not None and not verdict.is_calm and (has_only_notes or (verdict.has_fault and not is_explained)):
        out.data(Prose(f"{out.mark(verdict.severity)} The cluster is {verdict.summary}."))
    elif has_only_notes and all(finding.code in _NO_PROBLEM for finding in findings):
        if shows_state:
            out.data(f"{out.mark('ok')} No problems found. {summary}")
        else:
            out.data(Prose(f"{out.mark('info')} {_UNPROVEN} {summary}"))
        if guidance.clients:
            out.data(Prose(guidance.clients))
        elif source and shows_state:
            out.data("The input does not show whether clients are served.")
        out.findings(findings, title="")
        out.lines(new_lines_text(new_lines, out, ""))
        out.lines(gaps)
        return
    head = [Prose(guidance.impact)] if guidance.impact else []
    steps = _next_step_lines(guidance, is_verbose=out.verbose)
    if steps and (len(shown) > 1 or out.verbose):
        steps.insert(0, "")
    steps += gaps
    logged = new_lines_text(new_lines, out, " ".join(finding.what for finding in shown))
    rows = _free_rows(out, [*head, *logged, *steps])
    is_long = guidance.finding is not None and _rows_of(out, shown) + len(shown) + 1 > rows
    out.lines(head)
    if is_long:
        _print_next_step_only(out, shown, rows)
    elif len(shown) == 1 and is_brief:
        used = sum(map(out.rows_needed, (*head, *steps, _DETAILS_HINT)))
        out.findings([_fitted(out, shown[0], _PROBLEM_ROWS - used)], certainty=True)
    else:
        out.findings(urgent, certainty=True)
        out.findings(less_urgent, certainty=True, title="Less urgent:" if urgent else None)
    out.lines(logged)
    out.lines(steps)
    has_problem = is_brief and worst_severity(findings) in (Severity.ERROR, Severity.WARNING)
    out.refer_to_manual([*urgent, *less_urgent], after=_DETAILS_HINT if has_problem else "")
    if not has_problem:
        out.info(Prose(f"{summary} {_DETAILS_HINT}" if shown != ordered and not out.verbose else summary))
    if not source and steps == gaps and any(finding.chosen_remedies for finding in findings):
        out.info("Use `--fix CODE` to review and apply a fix.")


def _as_offered(finding: Finding) -> Finding:
    """Return a finding without the commands of its fixes, and without a place that is not a line of a file."""
    place = finding.place if ":" in finding.place else ""
    remedies = []
    for remedy in finding.remedies:
        outline = _in_outline(remedy)
        if remedy == finding.decision:  # no next step leads there
            outline = replace(outline, manual=f"To decide so, run `corotui doctor --fix {finding.code}`.")
        remedies.append(outline)
    return replace(finding, place=place, remedies=tuple(remedies))


def _in_outline(remedy: Remedy) -> Remedy:
    """The plan of a fix has the rest."""
    if remedy.is_automatic and remedy.risk is Risk.NONE:
        remedy = replace(remedy, consequence="")
    return without_own_commands(remedy)


def _next_step_lines(guidance: Guidance, *, is_verbose: bool) -> list[str]:
    finding = guidance.finding
    if finding is None:
        wait = f"Next step: {guidance.title}. `corotui doctor --fix {NEXT}` does that, and continues."
        return [Prose(wait)] if guidance.awaited else []
    first, *others = guidance.remedies
    if not is_verbose:
        first, *others = map(_in_outline, (first, *guidance.other_remedies))
    step = f"Next step: {guidance.title}."
    if guidance.is_automatic:
        step += f" Run `corotui doctor --fix {NEXT}`."
    elif guidance.decision is not None:
        step = f"Next step: {guidance.decision_text} run `corotui doctor --fix {finding.code}`."
    elif guidance.is_test:
        step += f" If it is confirmed, run `corotui doctor --fix {finding.code}`."
    elif guidance.alternative is None and finding.chosen_remedies:  # a retry, which needs the manual step first
        step += f" Then run `corotui doctor --fix {finding.code}`."
    else:
        step += " Then run `corotui doctor` again."
    lines = [Prose(step), *remedy_details(first, " " * 4)]
    if guidance.alternative is not None:
        lines.append(Prose(f"If you cannot do that, run `corotui doctor --fix {finding.code}`:"))
    return [*lines, *remedies_lines(others)]


def _free_rows(out: Output, lines: Sequence[str]) -> float:
    """Return the rows that a terminal has left for the findings. A pipe and -v get all findings in full."""
    if out.verbose or not sys.stdout.isatty():
        return math.inf
    return shutil.get_terminal_size().lines - sum(map(out.rows_needed, lines)) - _FRAME_ROWS


def _rows_of(out: Output, findings: Sequence[Finding]) -> int:
    return sum(out.rows_needed(line) for finding in findings for line in finding_lines(finding, " ", certainty=True))


def _fitted(out: Output, finding: Finding, rows: float) -> Finding:
    """Return a finding with as much of its evidence as fits. That of an unknown cause is all that there is."""
    while finding.evidence and finding.code != UNEXPLAINED and _rows_of(out, [finding]) > rows:
        finding = replace(finding, evidence=finding.evidence[:-1])
    return finding


def _print_next_step_only(out: Output, findings: Sequence[Finding], rows: float) -> None:
    """Print the first finding, and as many headlines of the others as fit."""
    first, *others = findings
    first = _fitted(out, first, rows - 2)
    headlines = list(map(headline_of, others))
    while headlines and _rows_of(out, [first, *headlines]) + 2 > rows:
        headlines.pop()
    out.findings([first], certainty=True)
    if others:
        out.data()
    for headline in headlines:
        out.findings([headline], certainty=True)
    if omitted := dict.fromkeys(finding.code for finding in others[len(headlines) :]):
        out.data(Prose(f"Also: {format_list(list(omitted), most=3)}."))
