"""Renders the progress of an operation as a table of steps and nodes."""

from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_duration, format_wait
from corotui.views.layout import RenderContext, Row, StyledLine, mark, sections, table_row
from corotui.workflow.state import Progress, ProgressCell

_ACTIVE_STATES = (ProgressState.RUNNING, ProgressState.WAITING)
_MIN_COLUMN = 8


def render_progress(progress: Progress, context: RenderContext, *, above: str = "") -> list[Row]:
    """Return the warnings, the table of steps, and the details of the running and failed steps.

    `above` is an error that the screen shows already. The details leave out what it has.
    """
    warnings = [row for text in progress.warnings for row in context.text(text, style="broken", first=mark("failed"))]
    return sections(warnings, render_steps(progress, context), _render_details(progress, context, above))


def render_steps(progress: Progress, context: RenderContext) -> list[Row]:
    """Return a row for each step, with a cell for each node. A cluster-wide step has a single wide cell."""
    if not progress.steps:
        return []
    first = max([12, *map(len, progress.steps)])
    together = max(1, (context.width - first) // (_MIN_COLUMN + 2))  # number of nodes that fit side by side
    groups = [progress.nodes[start : start + together] for start in range(0, max(1, len(progress.nodes)), together)]
    return sections(*(_render_table(progress, nodes, first, context) for nodes in groups))


def describe_wait(progress: Progress, now: float) -> str:
    """Return the current wait with its obstacle, elapsed time and timeout, or ""."""
    waiting = progress.waiting
    if waiting is None:
        return ""
    obstacle = f" ({waiting.detail.rstrip('.')})" if waiting.detail else ""
    return f"Waiting for {waiting.what}  {format_wait(waiting.at, waiting.limit, now)}{obstacle}"


def _render_table(progress: Progress, nodes: tuple[str, ...], first: int, context: RenderContext) -> list[Row]:
    room = context.width - first
    widths = [first, *[max(_MIN_COLUMN, min(24, room // max(1, len(nodes)) - 2))] * len(nodes)]
    rows = [Row(table_row(["step", *nodes], widths).styled("context"))]
    for step in progress.steps:
        cells = progress.cells.get(step, {})
        limit = progress.limits.get(step)
        cluster_wide = cells.get("")
        has_node_cells = any(node in cells for node in nodes)
        if cluster_wide is not None and cluster_wide.state is not ProgressState.TODO and not has_node_cells:
            may_be_outdated = progress.warnings and cluster_wide.state is ProgressState.RUNNING
            detail = "" if may_be_outdated else cluster_wide.detail
            text = _render_cell(cluster_wide, progress, context, limit=limit, detail=detail)
            rows.append(Row(table_row([step, text], [first, room - 2])))
        else:
            own = [_render_cell(cells.get(node, ProgressCell()), progress, context) for node in nodes]
            rows.append(Row(table_row([step, *own], widths)))
    return rows


def _render_cell(
    cell: ProgressCell, progress: Progress, context: RenderContext, *, limit: float | None = None, detail: str = ""
) -> StyledLine:
    if cell.state in _ACTIVE_STATES and not progress.running:
        return StyledLine(mark("todo"), "aborted")
    if cell.state in _ACTIVE_STATES:
        text = format_wait(cell.since, limit, context.now)
    elif cell.state is ProgressState.SKIPPED:
        text = "as is"
    elif cell.state is ProgressState.FAILED and not detail:
        text = "failed"
    else:
        text = "" if cell.seconds is None else format_duration(cell.seconds)
    return StyledLine(mark(cell.state), detail, "  " if detail and text else "", (text, "context"))


def _render_details(progress: Progress, context: RenderContext, above: str) -> list[Row]:
    """Return the details of running and failed steps, which are too long for the cells of the progress table."""
    rows: list[Row] = []
    shown_states = (ProgressState.FAILED, *(_ACTIVE_STATES if progress.running else ()))
    for step in progress.steps:
        for node, cell in progress.cells.get(step, {}).items():
            if node and cell.detail not in above and cell.state in shown_states:
                is_failed = cell.state is ProgressState.FAILED
                wait = "" if is_failed else format_wait(cell.since, progress.limits.get(step), context.now)
                rows += context.text(f"{node}: {cell.detail}  {wait}".rstrip(), first=mark(cell.state))
    if waiting := describe_wait(progress, context.now):
        rows += context.text(waiting, first=mark(ProgressState.WAITING))
    details = [cell.detail for cells in progress.cells.values() for cell in cells.values() if cell.detail]
    is_shown = progress.error in progress.warnings or any(detail in progress.error for detail in details)
    if progress.error and not is_shown:
        rows += context.text(progress.error, first=mark("failed"))
    return rows
