"""The lines below the ring's picture: the votes, and the names of what is marked in it."""

from collections.abc import Iterator

from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.short_names import name_ranges, table_labels
from corotui.monitor.ring_shape import LinkShape, RingShape, SideStanding, VoteMeter
from corotui.views.layout import EMPTY_LINE, Piece, StyledLine, StyleName, faint, mark
from corotui.views.picture.parts import (
    LABEL,
    NodeLook,
    Overlay,
    Picture,
    Spot,
    describe_access,
    is_in_caption,
    node_look,
)

_MAX_SPACED = 7  # votes whose cells have a space between them
_MAX_METER = 16  # cells
_MAX_PATHS = 2


def render_votes(shape: RingShape, width: int) -> list[StyledLine]:
    """Return the meter of the first partition's votes, and what may still fail."""
    label = faint("votes").pad(LABEL)
    votes = shape.votes
    if votes is None:
        return [StyledLine(label, faint(_why_no_votes(shape)))]
    count = StyledLine(label, _meter(votes, shape), f"  {votes.present} of {votes.expected}, {votes.needed} needed.")
    margin = _render_margin(votes, shape)
    if count.width + 1 + margin.width <= width:
        return [StyledLine(count, " ", margin)]
    return [count, StyledLine(" " * LABEL, margin)]


def _why_no_votes(shape: RingShape) -> str:
    if shape.partitions[0].standing is not SideStanding.OUTSIDE:
        return "Not counted."
    return "None until corosync runs." if shape.is_quorum_known else "Unknown."


def _meter(votes: VoteMeter, shape: RingShape) -> StyledLine:
    cells = min(votes.expected, _MAX_METER)
    filled = votes.present * cells // max(1, votes.expected)  # rounded down, so that a missing vote always shows
    style: StyleName = "verified" if shape.partitions[0].standing is SideStanding.QUORATE else "needs"
    space = " " if cells <= _MAX_SPACED else ""
    meter = StyledLine((space.join("■" * filled), style), space if 0 < filled < cells else "")
    return StyledLine(meter, (space.join("□" * (cells - filled)), "broken"))


def _render_margin(votes: VoteMeter, shape: RingShape) -> StyledLine:
    quorate = [partition for partition in shape.partitions if partition.standing is SideStanding.QUORATE]
    if len(quorate) > 1:
        return StyledLine((f"{len(quorate)} sides have quorum.", "broken"))
    if not quorate and not shape.is_quorum_known:
        return StyledLine(("The other nodes may have quorum.", "needs"))
    if not quorate:
        return StyledLine(("No side has quorum." if shape.is_split else "No quorum.", "broken"))
    if votes.may_fail is None:
        return StyledLine("Quorum is kept.")
    if len(shape.nodes) == 1:
        return EMPTY_LINE
    if votes.may_fail == 0:
        return StyledLine(("The next loss can end quorum.", "needs"))
    return StyledLine(f"{format_count(votes.may_fail, 'node')} may fail.")


def render_remote_nodes(shape: RingShape, overlay: Overlay, width: int, row: int) -> Picture:
    """Return a line for Pacemaker's remote and guest nodes, which are not in the ring. `row` is its place."""
    if not shape.remote_nodes:
        return Picture()
    parts = {}
    for node in shape.remote_nodes:
        look = node_look(node, overlay)
        name: Piece = (node.name, "selected" if node.name == overlay.selected else "strong")
        parts[node.name] = StyledLine(
            look.glyph, " ", name, "" if node.is_in_order else (f" {look.word}", look.style), "  "
        )
    nodes = list(shape.remote_nodes)
    if LABEL + sum(part.width for part in parts.values()) > width:
        nodes.sort(key=lambda node: (node.name != overlay.selected, node.is_in_order))
    line = faint("remote").pad(LABEL)
    spots = []
    for node in nodes:
        spots.append(Spot(node.name, range(row, row + 1), range(line.width, line.width + parts[node.name].width)))
        line = StyledLine(line, parts[node.name])
    return Picture([line], spots)


def render_notes(shape: RingShape, overlay: Overlay, *, names_nodes: bool) -> list[StyledLine]:
    """Return a line for each kind of trouble that the picture marks without words."""
    labels = table_labels(node.name for node in shape.nodes)
    notes = [] if names_nodes else list(_node_notes(shape, overlay, labels))
    broken: dict[tuple[str, str], list[str]] = {}
    for link in shape.links:
        for note in _link_notes(link, labels):
            broken.setdefault(note, []).append(str(link.number))
    for (glyph, text), numbers in broken.items():
        noun = "Link" if len(numbers) == 1 else "Links"
        notes.append(StyledLine(mark(glyph), (f"{noun} {format_list(numbers)}: ", "strong"), text))
    notes.append(_device_note(shape, labels, is_drawn=names_nodes))
    return [note for note in notes if note.width]


def _node_notes(shape: RingShape, overlay: Overlay, labels: dict[str, str]) -> Iterator[StyledLine]:
    groups: dict[NodeLook, list[str]] = {}
    for partition in shape.partitions:
        for node in partition.nodes:
            look = node_look(node, overlay)
            if look.style == "verified" and node.has_ssh_fault:
                look = NodeLook(look.glyph, describe_access(node), "needs")
            if look.style != "verified" and not is_in_caption(node, partition):
                groups.setdefault(look, []).append(labels[node.name])
    for look in sorted(groups, key=lambda look: look.style != "broken"):
        yield StyledLine(look.glyph, " ", (f"{name_ranges(groups[look])}: ", "strong"), (look.word, look.style))


def _link_notes(link: LinkShape, labels: dict[str, str]) -> Iterator[tuple[str, str]]:
    if link.is_down:
        yield "failed", "down between all nodes"
    if link.cut_off:
        yield "failed", f"down for {name_ranges([labels[name] for name in link.cut_off])}"
    paths = []
    for path in link.paths:
        source = labels[path.source]
        target = labels[path.target]
        paths.append(f"from {source} to {target} only" if path.is_one_way else f"between {source} and {target}")
    if paths:
        yield "needs", f"down {format_list(paths, most=_MAX_PATHS)}"


def _device_note(shape: RingShape, labels: dict[str, str], *, is_drawn: bool) -> StyledLine:
    device = shape.device
    if device is None:
        return EMPTY_LINE
    heading = StyledLine(("Quorum device: ", "strong"))
    favored = next((partition for partition in shape.partitions if partition.has_device_vote), None)
    if favored is None:
        return StyledLine(mark("failed"), heading, f"no vote from {device.host}")
    if device.without_vote:
        names = name_ranges([labels.get(name, name) for name in device.without_vote])
        return StyledLine(mark("needs"), heading, f"no vote for {names}")
    if is_drawn and not shape.is_split:
        return EMPTY_LINE
    return StyledLine(("◆ ", "verified"), heading, f"votes for {name_ranges([labels[name] for name in favored.names])}")
