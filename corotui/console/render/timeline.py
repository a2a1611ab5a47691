"""Renders a timeline, for the Ring screen and for `corotui history`."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import groupby
from math import ceil

from corotui.cluster.phrasing import format_count, format_latency
from corotui.cluster.short_names import table_labels
from corotui.console.render.layout import SPARKS, Piece, Row, StyledLine, StyleName, faint
from corotui.monitor.stability.text import format_timer
from corotui.monitor.stability.timeline import Axis, Lane, LaneKind, Mark, Timeline

_NAME = 8  # cells of a graph's name
_SCALE = 8  # cells of the figure beside a graph
_LABEL = _NAME + _SCALE + 1
_MIN_CELLS = 12
_MAX_CELLS = 300  # each cell of an hour then still has a reading
_TICKS = (300, 600, 900, 1800, 3600, 3 * 3600, 6 * 3600, 12 * 3600, 86400, 2 * 86400, 7 * 86400, 28 * 86400)
_TICK_WIDTH = 11
_MARKS: dict[Mark, tuple[str, StyleName, str]] = {
    Mark.CALM: ("━", "accent", "calm"),
    Mark.DISTURBED: ("!", "needs", "disturbed"),
    Mark.TOKEN_LOST: ("✗", "broken", "token lost"),
    Mark.DOWN: ("○", "broken", "down"),
    Mark.PLANNED: ("◐", "context", "planned"),
    Mark.UNOBSERVED: ("·", "rule", "not observed"),
}


def timeline_cells(width: int) -> int:
    """Return the number of cells that fit beside the labels."""
    return min(_MAX_CELLS, max(_MIN_CELLS, width - _LABEL))


def render_timeline(timeline: Timeline, height: int, now: float, cursor: float | None = None) -> list[Row]:
    """Return the axis, the lanes and the graphs in at most `height` rows, or in 5. Calm lanes are folded first."""
    lanes = _folded(timeline.lanes, max(2, height - (5 if height >= 9 else 3)))
    spare = max(2, height - 1 - len(lanes))
    latency_height = min(6, max(1, spare // 3)) if any(timeline.latencies) else 0
    has_scale = bool(timeline.timeout) or any(timeline.waits)
    labels = table_labels(lane.name for lane in lanes if lane.kind is LaneKind.NODE)
    lines = [
        _line("", [(_axis_text(timeline.axis, now), "context")]),
        *(_line(labels.get(lane.name, lane.name), [_MARKS[mark][:2] for mark in lane.marks]) for lane in lanes),
        *_render_waits(timeline, min(10 if has_scale else 1, spare - latency_height)),
        *_render_latencies(timeline.latencies, latency_height),
    ]
    if cursor is not None:
        lines.append(_line("", [(" " * timeline.axis.cell(cursor) + "▲", "key")]))
    return [Row(line) for line in lines]


def render_legend() -> Row:
    """Return the meaning of the marks."""
    entries = (StyledLine((glyph, style), faint(f" {meaning}  ")) for glyph, style, meaning in _MARKS.values())
    return Row(StyledLine(*entries))


def _line(label: StyledLine | str, cells: Sequence[Piece]) -> StyledLine:
    runs = [("".join(text for text, _ in run), style) for style, run in groupby(cells, key=lambda cell: cell[1])]
    return StyledLine(StyledLine(label).pad(_LABEL - 1), " ", *runs)


def _folded(lanes: Sequence[Lane], most: int) -> list[Lane]:
    """Return at most `most` lanes. Those with the least trouble share one lane, or two if there is room."""
    if len(lanes) <= most:
        return list(lanes)
    ranked = sorted(lanes, key=lambda lane: -max(Mark.CALM, *lane.marks))
    groups = [ranked[most - 1 :]]
    # Less is known about services, so they would hide what is known about the ring.
    services = [lane for lane in ranked[most - 2 :] if lane.kind is LaneKind.SERVICE]
    others = [lane for lane in ranked[most - 2 :] if lane.kind is not LaneKind.SERVICE]
    if most > 2 and services and others:
        groups = [others, services]
    shown = {id(lane) for lane in ranked[: most - len(groups)]}
    return [*(lane for lane in lanes if id(lane) in shown), *map(_shared_lane, groups)]


def _shared_lane(lanes: Sequence[Lane]) -> Lane:
    if len(lanes) == 1:
        return lanes[0]
    columns = zip(*(lane.marks for lane in lanes), strict=True)
    marks = tuple(max(column) if max(column) > Mark.CALM else min(column) for column in columns)
    kinds = {lane.kind for lane in lanes}
    name = format_count(len(lanes), f"more {kinds.pop()}") if len(kinds) == 1 else f"{len(lanes)} more"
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


def _bar(share: float, row: int, height: int) -> str:
    """Return one cell of a bar that fills a share of the height. Row 0 is the lowest, where any value is visible."""
    eighths = min(len(SPARKS), max(1, round(share * height * len(SPARKS))) - row * len(SPARKS))
    return SPARKS[eighths - 1] if eighths > 0 else ""


def _graph_label(words: Sequence[str], top: str, row: int, height: int) -> StyledLine:
    position = height - 1 - row
    scale = top if position == 0 else "0" if row == 0 else ""
    return StyledLine(f"{words[position] if position < len(words) else '':{_NAME}}", faint(scale.rjust(_SCALE)))


def _render_waits(timeline: Timeline, height: int) -> Iterator[StyledLine]:
    """The top of the graph is the timeout. A line at the bottom means that no wait was long enough to be logged."""
    top = timeline.timeout or max((wait for wait in timeline.waits if wait), default=0.0)
    for row in reversed(range(height)):
        cells: list[Piece] = []
        for wait, mark in zip(timeline.waits, timeline.token, strict=True):
            share = None if wait is None or not top else wait / top
            bar = _bar(1.0, row, height) if mark is Mark.TOKEN_LOST else ""
            if share is not None and not bar:
                bar = _bar(share, row, height)
            if bar:
                cells.append((bar, _MARKS[max(mark, Mark.CALM)][1]))
            elif row == 0:
                cells.append(("─", "context") if mark is Mark.CALM else _MARKS[mark][:2])
            else:
                cells.append(("┄" if row == height - 1 and timeline.timeout else " ", "rule"))
        yield _line(_graph_label(("token", "wait"), format_timer(top) if top else "", row, height), cells)


def _render_latencies(latencies: Sequence[int | None], height: int) -> Iterator[StyledLine]:
    """The scale is at least 1 ms, so that the noise of a fast network stays low."""
    top = max(1000, *(latency or 0 for latency in latencies))
    for row in reversed(range(height)):
        gap = _MARKS[Mark.UNOBSERVED][:2] if row == 0 else (" ", "")
        cells: list[Piece] = [
            gap if value is None else (_bar(value / top, row, height) or " ", "context") for value in latencies
        ]
        yield _line(
            _graph_label(
                ("latency", "(knet's", "average)")[: 3 if height > 2 else 1], format_latency(top / 1000), row, height
            ),
            cells,
        )
