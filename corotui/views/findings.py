"""Renders findings and their fixes in the same way for every step."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Remedy, Risk, Severity
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.stack.facts.model import NodeFacts
from corotui.strings import with_period
from corotui.views.layout import RenderContext, Row, StyledLine, StyleName, faint, item, mark, sections

_SHORT_STEP = 3  # rows; a longer step is a paragraph of its own, so that a tired reader finds its start and its end
_HEADLINES: dict[Severity, StyleName] = {Severity.ERROR: "broken", Severity.WARNING: "needs"}
MARGIN = len("  Confirm ")
"""The cells before the texts that explain a cause."""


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
    if finding.basis.test:
        rows += context.text(finding.basis.test, first=StyledLine(("   To confirm: ", "accent")), indent=3)
    for remedy in finding.remedies[:1]:
        if remedy.is_automatic:
            title = f"{remedy.title}, and likewise on the others" if also_on else remedy.title
            rows += context.text(title, first=StyledLine(("   fix: ", "accent")), indent=3)
        rows += render_instructions(remedy, context, 3, StyledLine(("   manual fix: ", "needs")))
    return item(finding.key, rows)


def row_label(word: str, style: StyleName = "context") -> StyledLine:
    """Return the beginning of a row that explains a cause."""
    return StyledLine("  ", (word, style)).pad(MARGIN)


def render_cause(finding: Finding, context: RenderContext, step: Sequence[Row] = ()) -> list[Row]:
    """Return a diagnosed cause, its explanation and its fixes, then its evidence. `step` precedes the fixes."""
    prefix = f"{finding.node}: " if finding.node and finding.node not in finding.what else ""
    style = _HEADLINES.get(finding.severity, "")
    headline = context.text(prefix + finding.headline, style=style, first=mark(finding.severity))
    rows = list(headline)
    if finding.why:
        rows += context.text(finding.why, first=row_label("Why"))
    if finding.basis.test:
        rows += context.text(finding.basis.test, first=row_label("Confirm", "accent"))
    rest: list[Row] = []
    for remedy in finding.remedies:
        label = row_label("Decide" if remedy.is_decision else "Fix", "accent")
        rest += context.text(remedy_title(remedy), first=label)
        rest += render_instructions(remedy, context)
    rest += _render_notes("Effect", finding.effects, context)
    rest += _render_notes("Seen", _describe_evidence(finding, context), context)
    rows = sections(rows, step, rest) if len(step) > _SHORT_STEP else [*rows, *step, *rest]
    # A highlight of 15 rows would mark nothing, so the rows below the headline only get the cursor's bar.
    return item(finding.key, headline, [replace(row, item_width=0) for row in rows[len(headline) :]])


def _render_notes(word: str, texts: Sequence[str], context: RenderContext) -> list[Row]:
    rows: list[Row] = []
    for text in texts:
        rows += context.note(text, first=row_label("" if rows else word))
    return rows


def _describe_evidence(finding: Finding, context: RenderContext) -> list[str]:
    """Return the observations behind a finding, and what was ruled out. Their sources come with the commands."""
    texts = []
    for evidence in finding.evidence:
        source = ", ".join(filter(None, (evidence.node, evidence.source if context.shows_commands else "")))
        texts.append(evidence.text if source in evidence.text else f"{evidence.text} ({source})")
    if finding.ruled_out:
        texts.append(f"Ruled out: {', '.join(finding.ruled_out)}")
    return texts


def render_evidence(finding: Finding, context: RenderContext) -> list[Row]:
    """Return the observations behind a finding below their nodes and sources, and then what was ruled out."""
    by_origin: dict[tuple[str, str], list[str]] = {}
    for evidence in finding.evidence:
        if evidence.text.rstrip(". ") not in finding.what:
            by_origin.setdefault((evidence.node or "", evidence.source), []).append(evidence.text)
    parts = []
    for (node, source), texts in by_origin.items():
        heading = context.note(source, first=StyledLine((f"{node}  " if node else "", "strong")))
        parts.append((heading if node or source else []) + context.text(*texts, first=mark("info")))
    if finding.ruled_out:
        parts.append(context.text("Ruled out", style="strong") + context.text(*finding.ruled_out, first=mark("done")))
    return sections(*parts)


def remedy_title(remedy: Remedy) -> str:
    """Return the title of a fix as a heading."""
    return remedy.title[:1].upper() + remedy.title[1:] or "Apply the fix"


def render_instructions(
    remedy: Remedy, context: RenderContext, margin: int = MARGIN, label: StyledLine | None = None
) -> list[Row]:
    """Return the instructions for a manual fix, or the risk and, on request, the commands of an automatic one."""
    blank = " " * margin
    rows: list[Row] = []
    if remedy.manual and not remedy.is_automatic:
        rows += context.text(remedy.manual, first=label or blank, indent=margin)
    if context.shows_commands or not remedy.is_automatic:
        rows += context.note(*remedy.shown_commands, first=faint(f"{blank}{remedy.prompt} "))
        if remedy.undo:
            rows += context.note(remedy.undo, first=blank)
    if remedy.consequence and (remedy.risk is not Risk.NONE or (context.shows_commands and remedy.is_guarded)):
        rows += context.text(with_period(remedy.consequence), style="needs", first=blank)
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
