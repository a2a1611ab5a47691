"""Work on many nodes: a table of its steps by node, and what each node waits for."""

from __future__ import annotations

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_age, format_duration
from corotui.console.render.layout import RenderContext, Row, StyledLine, mark, sections, table_row
from corotui.workflow.state import Progress, ProgressCell

_AT_WORK = (ProgressState.RUNNING, ProgressState.WAITING)
_MIN_COLUMN = 8


def format_wait(since: float | None, limit: float | None, now: float) -> str:
    """ "4 s, at most 38 s": how long something has been waited for and how long that may take, as far as known.

    `since` and `now` in Unix seconds, `limit` in seconds.
    """
    parts = [] if since is None else [format_age(now - since)]
    return ", ".join(parts if limit is None else [*parts, f"at most {format_age(limit)}"])


def render_progress(progress: Progress, context: RenderContext) -> list[Row]:
    """Returns a row for each step with a cell for each node. A step without nodes is one sentence."""
    first = max([12, *map(len, progress.steps)])
    together = max(1, (context.width - first) // (_MIN_COLUMN + 2))  # nodes that have room beside each other
    groups = [progress.nodes[start : start + together] for start in range(0, max(1, len(progress.nodes)), together)]
    tables = [_render_table(progress, nodes, first, context) for nodes in groups]
    return sections(*tables, _render_details(progress, context))


def _render_table(progress: Progress, nodes: tuple[str, ...], first: int, context: RenderContext) -> list[Row]:
    room = context.width - first
    widths = [first, *[max(_MIN_COLUMN, min(24, room // max(1, len(nodes)) - 2))] * len(nodes)]
    rows = [Row(table_row(["step", *nodes], widths).styled("context"))]
    for step in progress.steps:
        cells = progress.cells.get(step, {})
        limit = progress.limits.get(step)
        whole = cells.get("")
        if whole is not None and whole.state is not ProgressState.TODO and not any(node in cells for node in nodes):
            text = _render_cell(whole, progress, context, limit=limit, detail=whole.detail)
            rows.append(Row(table_row([step, text], [first, room - 2])))
        else:
            own = [_render_cell(cells.get(node, ProgressCell()), progress, context) for node in nodes]
            rows.append(Row(table_row([step, *own], widths)))
    return rows


def _render_cell(
    cell: ProgressCell, progress: Progress, context: RenderContext, *, limit: float | None = None, detail: str = ""
) -> StyledLine:
    if cell.state in _AT_WORK and not progress.running:
        return StyledLine(mark("todo"), "ended here")
    if cell.state in _AT_WORK:
        text = format_wait(cell.since, limit, context.now)
    elif cell.state is ProgressState.SKIPPED:
        text = "as is"
    elif cell.state is ProgressState.FAILED and not detail:
        text = "failed"
    else:
        text = "" if cell.seconds is None else format_duration(cell.seconds)
    return StyledLine(mark(cell.state), detail, "  " if detail and text else "", (text, "context"))


def _render_details(progress: Progress, context: RenderContext) -> list[Row]:
    """Returns what each node waits for and what failed there, for which the cells are too narrow."""
    rows: list[Row] = []
    told = (ProgressState.FAILED, *(_AT_WORK if progress.running else ()))
    for step in progress.steps:
        for node, cell in progress.cells.get(step, {}).items():
            if node and cell.detail and cell.state in told:
                is_failed = cell.state is ProgressState.FAILED
                wait = "" if is_failed else format_wait(cell.since, progress.limits.get(step), context.now)
                rows += context.text(f"{node}: {cell.detail}  {wait}".rstrip(), first=mark(cell.state))
    details = [cell.detail for cells in progress.cells.values() for cell in cells.values() if cell.detail]
    if progress.error and not any(detail in progress.error for detail in details):
        rows += context.text(progress.error, first=mark("failed"))
    return rows
