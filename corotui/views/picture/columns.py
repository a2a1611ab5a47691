"""The picture of a small cluster: a column for each node, whose stem hangs on the lines of the links."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.short_names import table_labels
from corotui.monitor.overview.nodes import OverviewNode
from corotui.monitor.ring_shape import DeviceShape, RingShape, RingSide
from corotui.views.layout import BLANK, EMPTY_LINE, GLYPHS, Piece, StyledLine, StyleName, faint, line_of
from corotui.views.picture.parts import (
    LABEL,
    Bus,
    Overlay,
    Picture,
    Spot,
    describe_access,
    describe_partition,
    is_in_caption,
    node_look,
    partition_style,
    tap,
    wire,
)

_MIN_CARD = 10  # cells inside
_MAX_ROLE = 16
_GAP = 2  # cells between two partitions


@dataclass(frozen=True, slots=True)
class _Column:
    """A node or the quorum device."""

    name: str
    head: Sequence[StyledLine]
    """Lines of equal width."""
    stem: int
    """The cell below which the stem begins."""

    @property
    def width(self) -> int:
        return self.head[0].width


def draw_columns(shape: RingShape, lines: Sequence[Bus], overlay: Overlay, *, has_cards: bool) -> Picture:
    """Return the nodes side by side, as cards or on one line, with a gap between the partitions."""
    labels = table_labels(node.name for node in shape.nodes)
    has_details = shape.device is not None or any(_render_detail(node, overlay).width for node in shape.nodes)
    sides = []
    for partition in shape.partitions:
        if has_cards:
            columns = [
                _node_card(node, labels[node.name], overlay, has_details=has_details) for node in partition.nodes
            ]
        else:
            columns = [_node_line(node, labels[node.name], partition, overlay) for node in partition.nodes]
        sides.append(_Group(partition, columns, describe_partition(partition, shape) if shape.is_split else ""))
    device = None if shape.device is None else _device_column(shape, shape.device, has_cards=has_cards)
    gap_style = partition_style(shape.partitions[-1], overlay)
    gap = StyledLine(("┊ ", gap_style))
    drawn = []
    if shape.is_split:
        captions = [StyledLine(" ", (side.caption, partition_style(side.partition, overlay))) for side in sides]
        drawn.append(_joined([caption.pad(side.width) for caption, side in zip(captions, sides, strict=True)], gap))
    top = len(drawn)
    for row in range(len(sides[0].columns[0].head)):
        heads = [StyledLine(*(column.head[row] for column in side.columns)).pad(side.width) for side in sides]
        drawn.append(StyledLine(_joined(heads, gap), device.head[row] if device else EMPTY_LINE))
    spots = _node_spots(sides, range(top, len(drawn)))
    for bus in lines:
        continues = bus is not lines[-1]
        cells = _bus_cells(shape, sides, bus, overlay, continues=continues)
        if device is not None:
            cells += [*[BLANK] * device.stem, ("│", _device_style(shape))]
        spots.append(bus.spot(len(drawn), LABEL + len(cells)))
        drawn.append(StyledLine(bus.render_label(overlay.selected), line_of(cells)))
    if device is not None:
        drawn.append(StyledLine(faint("device").pad(LABEL), line_of(_device_cells(shape, sides, device))))
    return Picture(drawn, spots)


@dataclass(frozen=True, slots=True)
class _Group:
    """The columns of one partition."""

    partition: RingSide
    columns: Sequence[_Column]
    caption: str

    @property
    def width(self) -> int:
        return max(sum(column.width for column in self.columns), len(self.caption) + 2)

    @property
    def stems(self) -> dict[int, str]:
        """The name of the node for each cell that has a stem."""
        stems = {}
        left = 0
        for column in self.columns:
            stems[left + column.stem] = column.name
            left += column.width
        return stems


def _joined(sides: Sequence[StyledLine], gap: StyledLine) -> StyledLine:
    parts = [part for side in sides for part in (gap, side)]
    return StyledLine(" " * LABEL, *parts[1:])


def _node_spots(sides: Sequence[_Group], rows: range) -> list[Spot]:
    spots = []
    side_left = LABEL
    for side in sides:
        left = side_left
        for column in side.columns:
            spots.append(Spot(column.name, rows, range(left, left + column.width)))
            left += column.width
        side_left += side.width + _GAP
    return spots


# Nodes


def _render_access(node: OverviewNode) -> StyledLine:
    return StyledLine((describe_access(node), "needs" if node.has_ssh_fault else "context"))


def _node_line(node: OverviewNode, label: str, partition: RingSide, overlay: Overlay) -> _Column:
    look = node_look(node, overlay)
    is_selected = overlay.selected == node.name
    remarks = []
    if look.style != "verified" and not is_in_caption(node, partition):
        remarks.append(StyledLine(" ", (look.word, look.style)))
    if node.is_dc:
        remarks.append(faint(f" {overlay.leader}"))
    if node.is_unreachable:
        remarks.append(StyledLine(faint(", ") if remarks else " ", _render_access(node)))
    cursor: Piece = ("▌", "accent") if is_selected else BLANK
    name: Piece = (label, "selected" if is_selected else "strong")
    return _Column(node.name, [StyledLine(cursor, look.glyph, " ", name, *remarks, " ")], 1)


def _render_detail(node: OverviewNode, overlay: Overlay) -> StyledLine:
    if node.is_unreachable:
        return _render_access(node)
    return overlay.roles.get(node.name, EMPTY_LINE).truncate(_MAX_ROLE)


def _node_card(node: OverviewNode, label: str, overlay: Overlay, *, has_details: bool) -> _Column:
    look = node_look(node, overlay)
    word: Piece = (look.word, "" if look.style == "verified" else look.style)
    state = StyledLine(look.glyph, " ", word, faint(f" {overlay.leader}" if node.is_dc else ""))
    body = [state, _render_detail(node, overlay)] if has_details else [state]
    title = StyledLine(("─", look.style), " ", (label, "strong"), " ")
    if overlay.selected == node.name:
        title = StyledLine(("▌", "accent"), (f" {label} ", "selected"))
    return _card(node.name, title, body, look.style)


def _card(name: str, title: StyledLine, body: Sequence[StyledLine], style: StyleName) -> _Column:
    inside = max(_MIN_CARD, title.width - 1, *(line.width for line in body))
    stem = inside // 2 + 2
    head = [StyledLine(("╭", style), title, ("─" * (inside + 2 - title.width) + "╮", style), " ")]
    head += [StyledLine(("│ ", style), line.pad(inside), (" │", style), " ") for line in body]
    head.append(StyledLine((f"╰{'─' * (stem - 1)}┬{'─' * (inside + 2 - stem)}╯", style), " "))
    return _Column(name, head, stem)


# Lines


def _bus_cells(
    shape: RingShape, sides: Sequence[_Group], bus: Bus, overlay: Overlay, *, continues: bool
) -> list[Piece]:
    cells: list[Piece] = []
    for side in sides:
        line = wire(bus.link, side.partition, shape, overlay)
        if side is not sides[0]:
            style = partition_style(side.partition, overlay)
            cells += [GLYPHS["failed"] if style == "broken" else ("┊", style), line]
        stems = side.stems
        for cell in range(side.width):
            if cell in stems:
                goes_on = continues or (shape.device is not None and side.partition.has_device_vote)
                cells.append(tap(bus.link, stems[cell], line, continues=goes_on))
            elif side is sides[-1] and cell > max(stems):
                cells.append(BLANK)
            else:
                cells.append(line)
    return cells


def _device_style(shape: RingShape) -> StyleName:
    if not any(partition.has_device_vote for partition in shape.partitions):
        return "broken"
    return "needs" if shape.device is not None and shape.device.without_vote else "verified"


def _device_column(shape: RingShape, device: DeviceShape, *, has_cards: bool) -> _Column:
    style = _device_style(shape)
    glyph: Piece = GLYPHS["failed"] if style == "broken" else ("◆", style)
    word: Piece = ("no vote", style) if style == "broken" else ("votes", "")
    if not has_cards:
        return _Column("", [StyledLine(" ", glyph, " ", ("qdevice ", "strong"), word)], 1)
    title = StyledLine(("─", style), " ", ("qdevice", "strong"), " ")
    return _card("", title, [StyledLine(glyph, " ", word), faint(device.host).truncate(_MAX_ROLE)], style)


def _device_cells(shape: RingShape, sides: Sequence[_Group], device: _Column) -> list[Piece]:
    """Return the line from the device to the nodes that get its vote."""
    assert shape.device is not None
    style = _device_style(shape)
    line: Piece = ("╌" if style == "broken" else "─", style)
    cells: list[Piece] = []
    for side in sides:
        if side is not sides[0]:
            cells += [line] * _GAP
        stems = side.stems
        for cell in range(side.width):
            if cell in stems and side is sides[0] and stems[cell] in shape.device.without_vote:
                cells.append(GLYPHS["failed"])
            elif cell in stems and side.partition.has_device_vote:
                cells.append(("┴", style))
            else:
                cells.append(line)
    return [*cells, *[line] * device.stem, ("╯", style)]
