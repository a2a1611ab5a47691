"""The picture of a large cluster: a box for each partition, with one cell for each node."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_count
from corotui.cluster.short_names import name_ranges, table_labels
from corotui.monitor.overview.nodes import OverviewNode
from corotui.monitor.ring_shape import RingShape, RingSide, SideStanding
from corotui.views.layout import GLYPHS, Piece, StyledLine, StyleName, fit_widths, line_of
from corotui.views.picture.parts import (
    LABEL,
    Bus,
    Overlay,
    Picture,
    Spot,
    describe_partition,
    node_look,
    partition_style,
    tap,
    wire,
)

_MAX_BOXES = 3
_FRAME = 4  # cells of a box's borders and margins
_GAP = 1
_MAX_NAMES = 30  # cells by which the names may widen a box


@dataclass(frozen=True, slots=True)
class _Box:
    partition: RingSide
    caption: str
    names: str
    style: StyleName
    is_merged: bool = False
    """True if the nodes are in several partitions, so that no line connects them."""

    def width_for(self, pitch: int) -> int:
        cells = (len(self.partition.nodes) - 1) * pitch + 1
        return max(cells, len(self.caption), min(len(self.names), _MAX_NAMES)) + _FRAME


def draw_boxes(shape: RingShape, lines: Sequence[Bus], overlay: Overlay, width: int) -> Picture:
    """Return the boxes side by side. The picture is never wider than `width`."""
    boxes = _boxes(shape, overlay)
    room = width - LABEL - _GAP * (len(boxes) - 1)
    pitch = next((pitch for pitch in (3, 2) if sum(box.width_for(pitch) for box in boxes) <= room), 1)
    widths = fit_widths([box.width_for(pitch) for box in boxes], room, gap=0)
    labels = [StyledLine(" " * LABEL)] * 2 + [bus.render_label(overlay.selected) for bus in lines]
    drawn = [*labels, labels[0]]
    spots = []
    for box, box_width in zip(boxes, widths, strict=True):
        if box is not boxes[0]:
            drawn = [
                StyledLine(line, _gap_cell(box, is_link=2 <= row < 2 + len(lines))) for row, line in enumerate(drawn)
            ]
        nodes = _shown_nodes(box.partition, shape, overlay, (box_width - _FRAME - 1) // pitch + 1)
        left = drawn[0].width + 2
        for place, node in enumerate(nodes):
            spots.append(Spot(node.name, range(1, 2), range(left + place * pitch, left + (place + 1) * pitch)))
        body = [_node_cells(nodes, overlay, pitch)]
        body += [_bus_cells(nodes, box, shape, bus, overlay, pitch, continues=bus is not lines[-1]) for bus in lines]
        framed = _framed(box, body, box_width)
        drawn = [StyledLine(line, part) for line, part in zip(drawn, framed, strict=True)]
    spots += [bus.spot(row, drawn[0].width) for row, bus in enumerate(lines, 2)]
    return Picture(drawn, spots, names_nodes=False)


def _gap_cell(box: _Box, *, is_link: bool) -> Piece:
    return GLYPHS["failed"] if is_link and box.style == "broken" else (" ", "")


def _boxes(shape: RingShape, overlay: Overlay) -> list[_Box]:
    labels = table_labels(node.name for node in shape.nodes)

    def box(partition: RingSide, caption: str, *, is_merged: bool = False) -> _Box:
        names = name_ranges([labels[name] for name in partition.names])
        return _Box(partition, caption, names, partition_style(partition, overlay), is_merged)

    boxes = [box(partition, describe_partition(partition, shape)) for partition in shape.partitions]
    if len(boxes) <= _MAX_BOXES:
        return boxes
    small = [item for item in boxes[1:] if item.partition.standing is SideStanding.INQUORATE]
    if len(small) < 2:
        return boxes
    merged = RingSide(SideStanding.INQUORATE, tuple(node for item in small for node in item.partition.nodes))
    kept = [item for item in boxes if item not in small]
    kept.insert(1, box(merged, f"no quorum, {format_count(len(small), 'part')}", is_merged=True))
    return kept


def _shown_nodes(partition: RingSide, shape: RingShape, overlay: Overlay, room: int) -> Sequence[OverviewNode]:
    """A box that is too narrow for all of its nodes keeps the selected one and those with trouble."""
    if len(partition.nodes) <= room:
        return partition.nodes
    wanted = {*shape.troubled_nodes, overlay.selected}
    kept = sorted(partition.nodes, key=lambda node: node.name not in wanted)[: max(1, room)]
    return [node for node in partition.nodes if node in kept]


def _node_cells(nodes: Sequence[OverviewNode], overlay: Overlay, pitch: int) -> StyledLine:
    cells: list[Piece] = []
    for node in nodes:
        glyph, style = node_look(node, overlay).glyph
        cells.append((glyph, "selected" if overlay.selected == node.name else style))
        cells.append((" " * (pitch - 1), style))
    return line_of(cells[:-1])


def _bus_cells(
    nodes: Sequence[OverviewNode],
    box: _Box,
    shape: RingShape,
    bus: Bus,
    overlay: Overlay,
    pitch: int,
    *,
    continues: bool,
) -> StyledLine:
    line: Piece = ("╌", box.style) if box.is_merged else wire(bus.link, box.partition, shape, overlay)
    cells: list[Piece] = []
    for node in nodes:
        cells.append(tap(bus.link, node.name, line, continues=continues))
        cells.append((line[0] * (pitch - 1), line[1]))
    return line_of(cells[:-1])


def _framed(box: _Box, body: Sequence[StyledLine], width: int) -> list[StyledLine]:
    def edge(corners: str, text: Piece) -> StyledLine:
        title = StyledLine(" ", StyledLine(text).truncate(width - _FRAME), " ")
        return StyledLine((corners[0], box.style), title, ("─" * (width - 2 - title.width) + corners[1], box.style))

    inside = [StyledLine(("│ ", box.style), line.pad(width - _FRAME), (" │", box.style)) for line in body]
    return [edge("╭╮", (box.caption, box.style)), *inside, edge("╰╯", (box.names, "strong"))]
