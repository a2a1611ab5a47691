"""The rows around the corosync.conf editor: effective settings, diagnostics and completions."""

from collections.abc import Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count
from corotui.conf.completion import Completion
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.effects import ConfEffects
from corotui.console.render.layout import Cell, RenderContext, Row, StyledLine, item, mark, spread

_STAGE_TEXT = {"parser": "rejected by parser", "start": "rejected at start", "wrong": "accepted, but wrong"}
NO_PROBLEMS = "No problems found."


def _figures(effects: ConfEffects) -> dict[str, Cell]:
    slowest = max(effects.link_down_ms.values(), default=None)
    has_votes = effects.votes is not None and effects.quorum is not None
    votes = {"votes": f"{effects.votes}, quorum {effects.quorum}"} if has_votes else {"quorum": "not used"}
    figures: dict[str, Cell] = {
        "token": f"{effects.token_ms:.0f} ms",
        "dead node": f"{effects.dead_node_ms / 1000:.1f} s",
        "link down": "" if slowest is None else f"{slowest / 1000:.1f} s",
        "membership": f"about {max(1, round(effects.ring_forms_ms / 1000))} s",
        **votes,
        "may fail": format_count(effects.may_fail, "node"),
        "transport": effects.transport,
        "encrypted": "yes" if effects.encrypted else StyledLine(("no", "needs")),
    }
    return {name: figure for name, figure in figures.items() if figure}


def render_effects(effects: ConfEffects) -> list[Row]:
    """Return the effective timeouts, votes and transport, one per line."""
    return [Row(StyledLine((f"{name:<12}", "context"), figure)) for name, figure in _figures(effects).items()]


def render_effects_briefly(effects: ConfEffects, width: int) -> list[Row]:
    """Return the same figures side by side."""
    lines: list[StyledLine] = []
    for name, figure in _figures(effects).items():
        part = StyledLine((f"{name} ", "context"), figure)
        if lines and lines[-1].width + 3 + part.width <= width:
            lines[-1] = StyledLine(lines[-1], (" · ", "context"), part)
        else:
            lines.append(part)
    return [Row(line) for line in lines]


def render_diagnostics(diagnostics: Sequence[Diagnostic], fix_key: str, context: RenderContext) -> list[Row]:
    """Return an item for each diagnostic, errors first."""
    if not diagnostics:
        return context.text(NO_PROBLEMS, first=mark("done"))
    ordered = sorted(diagnostics, key=lambda diagnostic: (diagnostic.severity.rank, diagnostic.line, diagnostic.column))
    return [row for diagnostic in ordered for row in render_diagnostic(diagnostic, fix_key, context)]


def render_diagnostic(diagnostic: Diagnostic, fix_key: str, context: RenderContext) -> list[Row]:
    """Return the line, message, explanation and stage of a diagnostic, and its fix unless `fix_key` is empty."""
    first = StyledLine(mark(diagnostic.severity), f"{diagnostic.line:<3} ")
    indent = " " * first.width
    rows = context.text(diagnostic.message, first=first)
    fix = diagnostic.fix
    stage = "accepted" if diagnostic.severity is Severity.INFO else _STAGE_TEXT[diagnostic.stage]
    if rows[-1].line.width + len(stage) + 2 <= context.width:
        rows[-1] = Row(spread(rows[-1].line, StyledLine((stage, "context")), context.width))
    if fix and fix_key:
        rows += context.text(fix.title, first=StyledLine(indent, (f"{fix_key} ", "key")))
    if fix and fix.losses:
        rows += context.text(" ".join(fix.losses), style="needs", first=indent)
    if diagnostic.why:
        rows += context.note(diagnostic.why, first=indent)
    return item(diagnostic, rows)


def render_completions(
    completions: Sequence[Completion], chosen: int, height: int, context: RenderContext
) -> list[Row]:
    """Return the page of the completion list that has the chosen word, in columns of `height` words."""
    width = max(len(completion.word) for completion in completions) + 4
    page = height * max(1, context.width // width)
    start = chosen - chosen % page
    cells = []
    for index, completion in enumerate(completions[start : start + page], start):
        cell = StyledLine((f"▸ {completion.word}", "key")) if index == chosen else StyledLine(f"  {completion.word}")
        cells.append(cell.pad(width))
    return [Row(StyledLine(*cells[line::height])) for line in range(min(height, len(cells)))]
