"""Draw the timeline of an incident as SVG: a lane for each node, and a bar for each downtime, on one time axis."""

import math
from collections.abc import Iterator, Mapping

from corotui.classes import dataclass
from corotui.cluster.html_page import html_text
from corotui.cluster.phrasing import excerpt, format_clock, format_list
from corotui.diagnosis.incidents.model import EntryRole, Incident
from corotui.diagnosis.incidents.text import incident as text
from corotui.diagnosis.incidents.text.downtimes import downtime_text
from corotui.diagnosis.incidents.text.presentation import timeline_nodes
from corotui.diagnosis.incidents.text.times import format_seconds, format_tenths
from corotui.past.statements import Downtime, DowntimeKind, FenceOutcome, Fencing

_WIDTH = 1000
_LEFT = 150
_RIGHT = 960
_TOP = 34
_LANE = 46
_BAR = 26
_CHARACTER_WIDTH = 7.5
_MAX_BARS = 12
_MAX_TICKS = 8
_TICK_SECONDS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 3 * 3600, 6 * 3600)
_FENCING_LABELS = {
    FenceOutcome.FAILED: "fencing failed",
    FenceOutcome.UNKNOWN: "result unknown",
    FenceOutcome.ABANDONED: "not fenced",
}


@dataclass(frozen=True, slots=True)
class _Axis:
    start: float
    end: float

    def x(self, at: float) -> float:
        share = (at - self.start) / (self.end - self.start)
        return round(_LEFT + (_RIGHT - _LEFT) * min(max(share, 0), 1), 1)

    def ticks(self) -> range:
        span = self.end - self.start
        step = next((step for step in _TICK_SECONDS if span / step <= _MAX_TICKS), math.ceil(span / _MAX_TICKS))
        return range(math.ceil(self.start / step) * step, math.floor(self.end) + 1, step)


def draw_timeline(incident: Incident, names: Mapping[int, str], anchor: str) -> str:
    """Return an SVG element. The mark of timeline entry N links to the element with the ID `anchor`-N."""
    times = [incident.start, incident.end]
    times += [entry.at for entry in incident.timeline if entry.role is not EntryRole.CONTEXT]
    margin = max((max(times) - min(times)) * 0.03, 0.5)
    axis = _Axis(min(times) - margin, max(times) + margin)
    nodes = timeline_nodes(incident)
    lanes = {node: _TOP + _LANE * number + _LANE // 2 for number, node in enumerate(nodes)}
    bars_top = _TOP + _LANE * len(nodes)
    downtimes = incident.downtimes[:_MAX_BARS]
    height = bars_top + _BAR * len(downtimes) + 8
    parts = []
    for tick in axis.ticks():
        parts.append(_line("grid", axis.x(tick), _TOP - 8, axis.x(tick), height))
        parts.append(_label(axis.x(tick), _TOP - 16, format_clock(tick), "context", "middle"))
    for node, y in lanes.items():
        parts.append(_line("lane", _LEFT, y, _RIGHT, y))
        parts.append(_label(_LEFT - 12, y + 5, excerpt(node, 18), "name", "end"))
    for number, downtime in enumerate(downtimes):
        parts += _downtime(downtime, axis, bars_top + _BAR * number)
    for fencing in incident.fencings:
        parts += _fencing(fencing, axis, lanes)
    parts += _entries(incident, names, anchor, axis, lanes)
    label = html_text(f"Timeline: {text.headline(incident)}")
    return f'<svg viewBox="0 0 {_WIDTH} {height}" role="img" aria-label="{label}">{"".join(parts)}</svg>'


def _entries(
    incident: Incident, names: Mapping[int, str], anchor: str, axis: _Axis, lanes: Mapping[str, int]
) -> Iterator[str]:
    # The trigger is drawn last, so that no other mark hides it.
    entries = sorted(enumerate(incident.timeline, 1), key=lambda pair: pair[1].role is EntryRole.TRIGGER)
    is_cause_labeled = False
    for number, entry in entries:
        if entry.at < axis.start:
            continue
        x = axis.x(entry.at)
        y = lanes[entry.event.node]
        description = text.entry_text(entry, names)
        tooltip = html_text(f"{format_tenths(entry.at)} {description}")
        radius = 7 if entry.role is EntryRole.TRIGGER else 5
        circle = f'<circle class="{entry.role}" cx="{x}" cy="{y}" r="{radius}"><title>{tooltip}</title></circle>'
        yield f'<a href="#{anchor}-{number}">{circle}</a>'
        if entry.role is EntryRole.TRIGGER and not is_cause_labeled:
            is_cause_labeled = True
            yield _label_beside(x, y - 12, f"cause: {excerpt(description, 55)}", "strong")


def _fencing(fencing: Fencing, axis: _Axis, lanes: Mapping[str, int]) -> Iterator[str]:
    if fencing.target not in lanes:
        return
    x = axis.x(fencing.at)
    y = lanes[fencing.target]
    is_by_other = fencing.executed_by in lanes and fencing.executed_by != fencing.target
    if is_by_other:
        yield _line("fence", x, lanes[fencing.executed_by], x, y)
    tooltip = html_text(text.fencing_text(fencing))
    yield f'<rect class="broken" x="{x - 7:.1f}" y="{y - 7}" width="14" height="14"><title>{tooltip}</title></rect>'
    done = f"fenced by {excerpt(fencing.executed_by, 30)}" if is_by_other else "fenced"
    yield _label_beside(x, y + 21, _FENCING_LABELS.get(fencing.outcome, done), "broken")


def _downtime(downtime: Downtime, axis: _Axis, top: int) -> Iterator[str]:
    left = axis.x(downtime.start)
    right = axis.x(axis.end if downtime.end is None else downtime.end)
    is_quorum = downtime.kind is DowntimeKind.QUORUM
    yield _label(_LEFT - 12, top + 16, "quorum" if is_quorum else excerpt(downtime.resource, 18), "name", "end")
    tooltip = html_text(downtime_text(downtime))
    size = f'width="{max(right - left, 2):.1f}" height="18"'
    yield f'<rect class="down" x="{left}" y="{top + 2}" {size} rx="3"><title>{tooltip}</title></rect>'
    state = "not promoted" if downtime.kind is DowntimeKind.PROMOTED_ROLE else "down"
    if is_quorum:
        state = f"lost on {excerpt(format_list(downtime.nodes, most=2), 30)}"
    length = f"for at least {format_seconds(downtime.at_least)}" if downtime.at_least else "for an unknown time"
    words = f"{state} {length}"
    fits_inside = right - left > _CHARACTER_WIDTH * len(words)
    yield _label_beside((left if fits_inside else right) + 4, top + 16, words, "")


def _label_beside(x: float, y: float, words: str, style: str) -> str:
    """Return a label that begins near `x`, or as far left of it as it needs to fit."""
    return _label(max(_LEFT, min(x + 4, _WIDTH - _CHARACTER_WIDTH * len(words))), y, words, style, "start")


def _label(x: float, y: float, words: str, style: str, alignment: str) -> str:
    return f'<text class="{style}" x="{x:.1f}" y="{y}" text-anchor="{alignment}">{html_text(words)}</text>'


def _line(style: str, x1: float, y1: float, x2: float, y2: float) -> str:
    return f'<line class="{style}" x1="{x1}" y1="{y1}" x2="{x2}" y2="{y2}"/>'
