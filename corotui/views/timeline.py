"""Renders a timeline, for the Ring screen and for `corotui history`."""

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from math import ceil

from corotui.cluster.phrasing import format_count
from corotui.cluster.short_names import table_labels
from corotui.monitor.stability.text import format_timer
from corotui.monitor.stability.timeline import Axis, Lane, LaneKind, Mark, Timeline
from corotui.views.layout import Piece, Row, StyledLine, StyleName, bar_cell, faint, line_of

LABEL = 17  # cells
_MIN_CELLS = 12
_MAX_CELLS = 300
_GRAPH = range(3, 6)  # rows of the graph of the token waits
_TICKS = (60, 120, 300, 600, 900, 1800, 3600, 3 * 3600, 6 * 3600, 12 * 3600, 86400, 2 * 86400, 7 * 86400, 28 * 86400)
_TICK_WIDTH = 11
_UNLIMITED = 1000  # rows
_MARKS: dict[Mark, tuple[str, StyleName, str]] = {
    Mark.CALM: ("━", "verified", "calm"),
    Mark.DISTURBED: ("!", "needs", "disturbed"),
    Mark.TOKEN_LOST: ("✗", "broken", "token lost"),
    Mark.DOWN: ("○", "broken", "down"),
    Mark.PLANNED: ("◐", "context", "planned"),
    Mark.UNOBSERVED: ("·", "rule", "not observed"),
}


def timeline_cells(width: int) -> int:
    """Return the number of cells that fit beside the labels."""
    return min(_MAX_CELLS, max(_MIN_CELLS, width - LABEL))


def render_timeline(
    timeline: Timeline, height: int, now: float, cursor: float | None = None, *, limit: int = _UNLIMITED
) -> list[Row]:
    """Return the axis and the lanes. Calm lanes are folded to fit `height`, but lanes with trouble exceed it.

    Only lanes beyond `limit`, for which the screen has no row, share one.
    """
    frame = 1 if cursor is None else 2
    token = [timeline.token] if timeline.token.has_trouble else []
    lanes = _folded([*timeline.lanes, *token], height - frame, limit - frame)
    graph_height = min(_GRAPH[-1], height - frame - len(lanes) + len(token))
    graph = []
    if any(timeline.waits) and graph_height in _GRAPH:
        lanes = [lane for lane in lanes if lane.kind is not LaneKind.TOKEN]
        graph = list(_render_waits(timeline, graph_height))
    labels = table_labels(lane.name for lane in lanes if lane.kind is LaneKind.NODE)
    lines = [
        _line("", [(_axis_text(timeline.axis, now), "context")]),
        *(_line(labels.get(lane.name, lane.name), [_MARKS[mark][:2] for mark in lane.marks]) for lane in lanes),
        *graph,
    ]
    if cursor is not None:
        lines.append(_line("", [(" " * timeline.axis.cell(cursor) + "▲", "key")]))
    return [Row(line) for line in lines]


def render_legend(timeline: Timeline) -> StyledLine:
    """Return the meaning of the marks that the timeline has."""
    used = {mark for lane in timeline.lanes for mark in lane.marks}
    if timeline.token.has_trouble:
        used.update(timeline.token.marks)
    entries: list[StyledLine] = []
    for mark, (glyph, style, meaning) in _MARKS.items():
        if mark in used:
            entries.append(StyledLine("  " if entries else "", (glyph, style), faint(f" {meaning}")))
    return StyledLine(*entries)


def _line(label: StyledLine | str, cells: Sequence[Piece]) -> StyledLine:
    return StyledLine(StyledLine(label).pad(LABEL - 1), " ", line_of(cells))


def _folded(lanes: Sequence[Lane], room: int, limit: int) -> list[Lane]:
    """Return the lanes with trouble and that of quorum. The others fill the room that is left, by kind if needed."""
    if len(lanes) <= room:
        return list(lanes)
    kept = [lane for lane in lanes if lane.has_trouble or lane.kind is LaneKind.QUORUM]
    if len(kept) > limit:
        return _crowded(kept, limit)
    calm = [lane for lane in lanes if lane not in kept]
    shown = list(lanes)
    for kind, count in Counter(lane.kind for lane in calm).most_common():
        if len(shown) > room and count > 1:
            same = [lane for lane in calm if lane.kind is kind]
            is_all = count == sum(lane.kind is kind for lane in lanes)
            shown[shown.index(same[-1])] = _shared_lane(same, format_count(count, kind if is_all else f"other {kind}"))
            shown = [lane for lane in shown if lane not in same]
    return shown if len(shown) <= room else kept


def _crowded(lanes: Sequence[Lane], limit: int) -> list[Lane]:
    """Return at most `limit` lanes. Equal lanes share a row, and if that is not enough, so do the last ones."""
    groups: dict[object, list[Lane]] = {}
    for lane in lanes:
        groups.setdefault((lane.kind, lane.marks), []).append(lane)
    merged = [_shared_lane(same, format_count(len(same), same[0].kind)) for same in groups.values()]
    if len(merged) <= limit:
        return merged
    own_rows = max(1, limit - 1)
    rest = [lane for same in list(groups.values())[own_rows:] for lane in same]
    return [*merged[:own_rows], _shared_lane(rest, f"{len(rest)} more")]


def _shared_lane(lanes: Sequence[Lane], name: str) -> Lane:
    """A cell has the worst mark of the lanes, and is calm only if all of them are."""
    if len(lanes) == 1:
        return lanes[0]
    columns = zip(*(lane.marks for lane in lanes), strict=True)
    marks = tuple(max(column) if max(column) > Mark.CALM else min(column) for column in columns)
    return Lane(LaneKind.SERVICE, name, marks)


def _axis_text(axis: Axis, now: float) -> str:
    """Each label begins in the cell of its time."""
    interval = next((tick for tick in _TICKS if tick / axis.step >= _TICK_WIDTH), _TICKS[-1])
    form = "%H:%M" if interval < 86400 else "%b %d"
    if interval < 86400 < axis.until - axis.since - axis.step:
        form = "%a %H:%M"
    end = "now" if axis.until >= now else ""
    offset = time.localtime(axis.since).tm_gmtoff
    text = ""
    for number in range(ceil((axis.since + offset) / interval), ceil((axis.until + offset) / interval)):
        at = number * interval - offset
        label = time.strftime(form, time.localtime(at))
        if len(text) <= axis.cell(at) <= axis.cells - len(label) - len(end) - 1:
            text = f"{text:{axis.cell(at)}}{label} "
    return f"{text:{axis.cells - len(end)}}{end}"


def _graph_label(top: str, row: int, height: int, *, is_timeout: bool) -> StyledLine:
    if row == 0:
        return StyledLine("token wait")
    if row < height - 1:
        return StyledLine()
    return faint(f"timeout {top}" if is_timeout else top)


def _render_waits(timeline: Timeline, height: int) -> Iterator[StyledLine]:
    """The top of the graph is the timeout. A line at the bottom means that the waits were usual."""
    top = timeline.timeout or max((wait for wait in timeline.waits if wait), default=0.0)
    for row in reversed(range(height)):
        cells: list[Piece] = []
        for wait, mark in zip(timeline.waits, timeline.token.marks, strict=True):
            share = None if wait is None or not top else wait / top
            bar = bar_cell(1.0, row, height) if mark is Mark.TOKEN_LOST else ""
            if share is not None and not bar:
                bar = bar_cell(share, row, height)
            if bar:
                cells.append((bar, _MARKS[max(mark, Mark.CALM)][1]))
            elif row == 0:
                cells.append(("─", "context") if mark is Mark.CALM else _MARKS[mark][:2])
            else:
                cells.append(("┄" if row == height - 1 and timeline.timeout else " ", "rule"))
        yield _line(_graph_label(format_timer(top), row, height, is_timeout=bool(timeline.timeout)), cells)
