"""Renders findings and their fixes in the same way for every step."""

from collections.abc import Sequence

from corotui.cluster.finding import Finding, Remedy, Risk, Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.console.render.layout import Cell, RenderContext, Row, StyledLine, StyleName, faint, item, mark, sections
from corotui.stack.facts.model import NodeFacts
from corotui.strings import with_period

_HEADLINES: dict[Severity, StyleName] = {Severity.ERROR: "broken", Severity.WARNING: "needs"}
_SHORT_STEP = 2  # rows; a longer step is a paragraph of its own, so that a tired reader finds its start and its end


def find_selected(findings: Sequence[Finding], selected: object) -> Finding | None:
    """Return the selected finding, or None if it no longer exists or the selection is not a finding."""
    return next((finding for finding in findings if finding.key == selected), None)


def alike_findings(findings: Sequence[Finding], finding: Finding) -> list[Finding]:
    """Return `finding` and the same problem on other nodes, in the order of `findings`."""
    by_node: dict[str | None, Finding] = {}
    for other in findings:
        is_alike = (other.code, other.severity, other.place) == (finding.code, finding.severity, finding.place)
        if is_alike and other.node:
            by_node.setdefault(other.node, other)
    return list(by_node.values()) if finding in by_node.values() else [finding]


def render_findings(findings: Sequence[Finding], context: RenderContext) -> list[Row]:
    """Return the findings. A problem of several nodes is shown once, unless their commands are shown."""
    rows: list[Row] = []
    for finding in findings:
        first, *others = [finding] if context.shows_commands else alike_findings(findings, finding)
        if first is finding:
            rows += render_finding(finding, context, [other.node or "" for other in others])
    return rows


def render_finding(finding: Finding, context: RenderContext, also_on: Sequence[str] = ()) -> list[Row]:
    """Return a finding with its explanation and its first fix. `also_on` are the other nodes that have it."""
    also = f" Also on {format_list(also_on, most=MAX_NAMES)}." if also_on else ""
    rows = context.text(finding.headline + also, first=StyledLine(" ", mark(finding.severity)))
    if finding.why and finding.severity in (Severity.ERROR, Severity.WARNING):
        rows += context.note(finding.why, first="   ")
    rows += _render_test(finding, context, "   ")
    for remedy in finding.remedies[:1]:
        if remedy.is_automatic:
            title = f"{remedy.title}, and likewise on the others" if also_on else remedy.title
            rows += context.text(title, first=StyledLine(("   fix: ", "accent")), indent=3)
        rows += render_instructions(remedy, context, StyledLine(("   manual fix: ", "needs")))
    return item(finding.key, rows)


def render_cause(finding: Finding, context: RenderContext, step: Sequence[Row] = ()) -> list[Row]:
    """Return a diagnosed cause, its explanation and its fixes, then its evidence. `step` precedes the fixes."""
    prefix = f"{finding.node}: " if finding.node and finding.node not in finding.what else ""
    headline = prefix + finding.headline
    rows = context.text(headline, style=_HEADLINES.get(finding.severity, ""), first=mark(finding.severity))
    if finding.why:
        rows += context.note(finding.why, first="  ")
    rows += _render_test(finding, context, "  ")
    rest: list[Row] = []
    for remedy in finding.remedies:
        label = "  Decision: " if remedy.is_decision else "  Fix: "
        rest += context.text(remedy.title or "apply the fix", first=StyledLine((label, "accent")), indent=2)
        rest += render_instructions(remedy, context)
    for effect in finding.effects:
        rest += context.note(effect, first=faint("  Effect: "))
    rest += render_evidence(finding, context)
    if len(step) > _SHORT_STEP:
        return item(finding.key, sections(rows, step, rest))
    return item(finding.key, rows, step, rest)


def _render_test(finding: Finding, context: RenderContext, indent: str) -> list[Row]:
    if not finding.basis.test:
        return []
    return context.text(finding.basis.test, first=StyledLine((f"{indent}To confirm: ", "accent")), indent=len(indent))


def render_evidence(finding: Finding, context: RenderContext) -> list[Row]:
    """Return the observations behind a finding, and what was ruled out. Their sources come with the commands."""
    rows: list[Row] = []
    for evidence in finding.evidence:
        label = "  Seen: " if not rows else " " * len("  Seen: ")
        source = ", ".join(filter(None, (evidence.node, evidence.source if context.shows_commands else "")))
        is_named = source in evidence.text
        rows += context.note(evidence.text if is_named else f"{evidence.text} ({source})", first=faint(label))
    if finding.ruled_out:
        rows += context.note(", ".join(finding.ruled_out), first=faint("  Ruled out: "))
    return rows


def remedy_title(remedy: Remedy) -> str:
    """Return the title of a fix as a heading."""
    return remedy.title[:1].upper() + remedy.title[1:] or "Apply the fix"


def render_instructions(remedy: Remedy, context: RenderContext, label: Cell = "   ") -> list[Row]:
    """Return the instructions for a manual fix, or the risk and, on request, the commands of an automatic one."""
    rows: list[Row] = []
    if remedy.manual and not remedy.is_automatic:
        rows += context.text(remedy.manual, first=label, indent=3)
    if context.shows_commands or not remedy.is_automatic:
        rows += context.note(*remedy.shown_commands, first=faint(f"   {remedy.prompt} "))
        if remedy.undo:
            rows += context.note(remedy.undo, first="   ")
    if remedy.consequence and (remedy.risk is not Risk.NONE or (context.shows_commands and remedy.is_guarded)):
        rows += context.text(with_period(remedy.consequence), style="needs", first="   ")
    return rows


def summarize_findings(findings: Sequence[Finding]) -> str:
    """Return the counts of findings, such as "2 to fix, 1 info, 14 ok"."""
    severities = [finding.severity for finding in findings]
    to_fix = severities.count(Severity.ERROR) + severities.count(Severity.WARNING)
    counts = ((to_fix, "to fix"), (severities.count(Severity.INFO), "info"), (severities.count(Severity.OK), "ok"))
    return ", ".join(f"{count} {label}" for count, label in counts if count)


def system_summary(facts: NodeFacts) -> str:
    """Return a summary such as "Debian 12, corosync 3.1.7 running" or "Amazon Linux 2023, no corosync"."""
    corosync = facts.corosync
    version = "no corosync"
    if corosync.version:
        version = f"corosync {corosync.version} running" if corosync.running else f"corosync {corosync.version}"
    return f"{facts.os.short_name or 'unknown system'}, {version}"
