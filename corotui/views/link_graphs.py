"""Renders each link's latency and loss as graphs with a scale, and the token's margin as a meter."""

from collections.abc import Sequence
from math import ceil

from corotui.cluster.phrasing import format_latency
from corotui.monitor.link_peaks import LinkPeak, LinkPeaks, link_peaks
from corotui.monitor.model import Ring
from corotui.monitor.stability.text import format_timer
from corotui.past.ring.model import LONG_WAIT
from corotui.views.layout import (
    Piece,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    bar_cell,
    faint,
    line_of,
    spread,
)

_LABEL = len("link 0 latency ")
_VALUE = len("  100.0 ms")
_LATENCY_SCALES = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000)  # milliseconds
_LOSS_SCALES = (10, 50, 100)  # percent
_MAX_GRAPH = 3  # rows


def graph_cells(width: int) -> int:
    """Return the cells of a graph in rows of this width."""
    return max(1, width - _LABEL - 2 * _VALUE)


def render_link_graphs(ring: Ring, past: LinkPeaks, span: str, context: RenderContext, height: int) -> list[Row]:
    """Return the worst path of each link over time. A low `height` leaves out links, calm ones first."""
    present = link_peaks(ring.nodes)
    token = _render_token(ring, context)
    room = height - len(token) - 1
    numbers = sorted(present, key=lambda number: not present[number].loss)[: max(0, room // 2)]
    if not numbers:
        return token
    graph_height = min(_MAX_GRAPH, room // len(numbers) - 1)
    cells = graph_cells(context.width)
    omitted = len(present) - len(numbers)
    axis = spread(f"{span} ago", "", cells)
    heading = StyledLine(
        StyledLine(f"+{omitted} not shown" if omitted else "").pad(_LABEL), axis, _values("now", "scale")
    )
    lines = [heading.styled("context")]
    for number in sorted(numbers):
        samples = _stretched([*past.get(number, ()), present[number]], cells)
        lines += _latency_lines(number, samples, graph_height)
        lines.append(_loss_line(samples))
    return [*map(Row, lines), *token]


def _stretched(samples: Sequence[LinkPeak | None], cells: int) -> list[LinkPeak | None]:
    """Return a sample for each cell. Without a history, only the last cell is known."""
    if len(samples) == 1:
        return [*[None] * (cells - 1), *samples]
    return [samples[ceil((cell + 1) * len(samples) / cells) - 1] for cell in range(cells)]


def _values(now: str, scale: str, style: StyleName = "") -> StyledLine:
    return StyledLine(StyledLine((now, style)).pad(_VALUE, "right"), faint(scale).pad(_VALUE, "right"))


def _scale(values: Sequence[float | None], scales: Sequence[int]) -> int:
    """Return a round number for a full bar, so that the usual noise stays low in the graph."""
    peak = max((value for value in values if value is not None), default=0.0)
    return next((scale for scale in scales if scale >= peak), scales[-1])


def _graph(values: Sequence[float | None], scale: int, row: int, height: int) -> StyledLine:
    gap: Piece = ("·" if row == 0 else " ", "rule")
    return line_of(
        gap if value is None else (bar_cell(value / scale, row, height) or " ", "verified") for value in values
    )


def _latency_lines(number: int, samples: Sequence[LinkPeak | None], height: int) -> list[StyledLine]:
    values = [None if sample is None or sample.latency is None else sample.latency / 1000 for sample in samples]
    scale = _scale(values, _LATENCY_SCALES)
    now = "unknown" if values[-1] is None else format_latency(values[-1])
    lines = []
    for row in reversed(range(height)):
        label = StyledLine((f"link {number}", "strong"), faint(" latency")) if row == 0 else StyledLine()
        numbers = _values(now if row == 0 else "", f"{scale} ms" if row == height - 1 else "")
        lines.append(StyledLine(label.pad(_LABEL), _graph(values, scale, row, height), numbers))
    return lines


def _loss_line(samples: Sequence[LinkPeak | None]) -> StyledLine:
    values = [None if sample is None else sample.loss for sample in samples]
    scale = _scale(values, _LOSS_SCALES)
    cells: list[Piece] = []
    for value in values:
        if value is None:
            cells.append(("·", "rule"))
        elif value:  # any loss must look higher than none
            cells.append((bar_cell(0.25 + 0.75 * value / scale, 0, 1), "broken"))
        else:
            cells.append((bar_cell(0, 0, 1), "context"))
    now = "unknown" if values[-1] is None else f"{values[-1]} %"
    numbers = _values(now, f"{scale} %", "broken" if values[-1] else "")
    return StyledLine(faint("       loss").pad(_LABEL), line_of(cells), numbers)


def _render_token(ring: Ring, context: RenderContext) -> list[Row]:
    """Return the longest wait for the token in the last hour, as a share of the timeout."""
    stability = ring.stability
    if stability is None or stability.timers.timeout is None:
        return []
    timeout = stability.timers.timeout
    wait = stability.longest_wait_seconds
    cells = graph_cells(context.width)
    label = StyledLine(("token", "strong"), faint(" max wait")).pad(_LABEL)
    if wait is None:
        return [Row(StyledLine(label, ("·" * cells, "rule"), _values("unknown", format_timer(timeout))))]
    style: StyleName = "verified"
    if wait >= LONG_WAIT * timeout:
        style = "broken" if wait >= timeout else "needs"
    filled = min(cells, ceil(cells * wait / timeout))
    meter = StyledLine(("█" * filled, style), ("░" * (cells - filled), "rule"))
    return [Row(StyledLine(label, meter, _values(format_timer(wait), format_timer(timeout))))]
