"""Draws the nodes' interfaces on their subnets, with the result of the UDP test."""

from collections.abc import Mapping, Sequence
from itertools import batched
from typing import NamedTuple

from corotui.cluster.phrasing import format_latency
from corotui.setup.network.causes import Symptom
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.setup.network.probe_report import ProbeReport
from corotui.stack.facts.interface_stack import format_speed
from corotui.views.layout import RenderContext, Row, StyledLine, StyleName, faint, mark, sections

_LABEL = len("link 0  ")
_GAP = 2  # cells between two nodes
_DEGRADED = (Symptom.LOSS, Symptom.SIZE, Symptom.DELAY)


class LinkResult(NamedTuple):
    """What the test has found on one link."""

    glyph: str
    word: str
    faulty: Mapping[str, str] = frozendict()
    """The glyph of each node to which a fault was traced."""

    @property
    def style(self) -> StyleName:
        """The color of the link's line. A fault of single nodes leaves the line itself intact."""
        if self.glyph == "done" or self.faulty:
            return "verified"
        styles: Mapping[str, StyleName] = {"failed": "broken", "needs": "needs"}
        return styles.get(self.glyph, "context")


_UNUSED = LinkResult("none", "not used")


def link_result(number: int, probe: ProbeReport | None) -> LinkResult:
    """Return the result of a selected link. Only a link that has passed the test gets a tick."""
    if probe is None:
        return LinkResult("todo", "not tested")
    causes = [cause for cause in probe.causes if any(link == number for link, _ in cause.paths)]
    if not causes and any(number in finding.links for finding in probe.degradations):
        return LinkResult("needs", "has a fault")
    if not causes:
        return LinkResult("done", "tested") if number in probe.tested_links else LinkResult("untested", "not tested")
    faulty: dict[str, str] = {}
    for cause in causes:  # the most severe first
        names = [name for group in cause.region.groups for name in group]
        faulty = dict.fromkeys([cause.node] if cause.node else names, _glyph_of(cause.symptom)) | faulty
    worst = _glyph_of(causes[0].symptom)
    # A fault that marks every node is drawn on the line instead.
    is_general = all(end.node in faulty for end in probe.observations.ends)
    return LinkResult(worst, "has a fault", {} if is_general else faulty)


def _glyph_of(symptom: Symptom) -> str:
    """A link that still carries traffic gets a warning instead of a failure."""
    return "needs" if symptom in _DEGRADED else "failed"


class _Bus(NamedTuple):
    label: str
    result: LinkResult
    ends: Mapping[str, Sequence[StyledLine]]
    """The lines above each node's connection."""
    summary: StyledLine


def draw_links(
    nodes: Sequence[str],
    used: Mapping[int, LinkProposal],
    others: Sequence[LinkProposal],
    probe: ProbeReport | None,
    context: RenderContext,
) -> list[Row]:
    """Return a column for each node, and a line for each subnet. Nodes that do not fit continue below."""
    buses = [
        _bus(f"link {number}", link, link_result(number, probe), _latency(number, probe))
        for number, link in used.items()
    ]
    buses += [_bus("", link, _UNUSED, "") for link in others if link.shown_ends]
    if not buses or not nodes:
        return []
    texts = [line for bus in buses for lines in bus.ends.values() for line in lines]
    column = max(line.width for line in (*texts, *map(StyledLine, nodes))) + _GAP
    per_band = max(1, (context.width - _LABEL + _GAP) // column)
    if len(nodes) > per_band:  # the bands with a fault are the first in view
        nodes = sorted(nodes, key=lambda name: all(name not in bus.result.faulty for bus in buses))
    bands = list(batched(nodes, per_band, strict=False))
    return sections(*(_draw_band(band, buses, column, context, is_last=band is bands[-1]) for band in bands))


def _latency(number: int, probe: ProbeReport | None) -> str:
    """Return the shortest round trip of the link's slowest pair."""
    pairs = () if probe is None else probe.observations.pairs
    trips = [pair.milliseconds.minimum for pair in pairs if pair.link == number and pair.milliseconds is not None]
    return format_latency(max(trips)) if trips else ""


def _bus(label: str, link: LinkProposal, result: LinkResult, latency: str) -> _Bus:
    """What all nodes have in common goes into the summary, and a difference above each node."""
    speeds = {end.speed for end in link.endpoints}
    facts = [latency if result.glyph == "done" and latency else result.word]
    if len(link.mtus) == 1:
        facts.append(f"MTU {min(link.mtus)}")
    if len(speeds) == 1 and (speed := speeds.pop()) is not None:
        facts.append(format_speed(speed))
    ends = {end.node: _describe_end(end, link) for end in link.endpoints}
    return _Bus(label, result, ends, StyledLine(mark(result.glyph), faint(", ".join(facts))))


def _describe_end(end: Endpoint, link: LinkProposal) -> list[StyledLine]:
    lines = []
    if end.what:
        lines.append(faint(end.what))
    if end.speed is not None and any(other.speed != end.speed for other in link.endpoints):
        lines.append(faint(format_speed(end.speed)))
    if end.mtu is not None and len(link.mtus) > 1:
        lines.append(StyledLine((f"MTU {end.mtu}", "needs")))
    if end.fault:
        lines.append(StyledLine((end.state, "broken")))
    return [*lines, StyledLine(faint(f"{end.interface} "), str(end.address))]


def _draw_band(
    nodes: Sequence[str], buses: Sequence[_Bus], column: int, context: RenderContext, *, is_last: bool
) -> list[Row]:
    def in_columns(cells: Sequence[StyledLine]) -> StyledLine:
        return StyledLine(" " * _LABEL, *(cell.pad(column) for cell in cells[:-1]), cells[-1])

    lines = [in_columns([StyledLine((name, "strong")) for name in nodes])]
    for bus in buses:
        ends = [bus.ends.get(name, [faint("no address")]) for name in nodes]
        height = max(map(len, ends))
        padded = [[*[StyledLine()] * (height - len(end)), *end] for end in ends]
        lines += [in_columns(cells) for cells in zip(*padded, strict=True)]
        line = _draw_line(nodes, bus, column, is_last=is_last)
        if not is_last:
            lines.append(line)
        elif line.width + 1 + bus.summary.width <= context.width:
            lines.append(StyledLine(line, " ", bus.summary))
        else:
            lines += [line, StyledLine(" " * _LABEL, bus.summary)]
    return [Row(line.truncate(context.width)) for line in lines]


def _draw_line(nodes: Sequence[str], bus: _Bus, column: int, *, is_last: bool) -> StyledLine:
    style = bus.result.style
    strokes = {"verified": "━┷", "needs": "━┷", "broken": "╌┴"}.get(style, "─┴")
    parts = [faint(bus.label).pad(_LABEL - 1), StyledLine((strokes[0], style))]
    for name in nodes:
        if name in bus.result.faulty:
            parts.append(StyledLine(mark(bus.result.faulty[name]).pieces[0]))
        else:
            parts.append(StyledLine((strokes[1] if name in bus.ends else strokes[0], style)))
        if name != nodes[-1]:
            length = column - 1
        elif is_last:
            length = 1  # the summary follows
        else:
            length = column - 1 - _GAP
        parts.append(StyledLine((strokes[0] * length, style)))
    return StyledLine(*parts)
