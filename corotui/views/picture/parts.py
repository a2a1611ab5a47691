"""What all forms of the ring's picture share: the look of a node, the lines of the links, and the captions."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.monitor.ring_shape import LinkShape, RingShape, RingSide, SideStanding
from corotui.views.layout import GLYPHS, Piece, StyledLine, StyleName
from corotui.views.ring import LinkItem

LABEL = len("link 0 ")
"""The cells of the first column."""
_STYLES: dict[Severity, StyleName] = {Severity.OK: "verified", Severity.WARNING: "needs", Severity.ERROR: "broken"}


class Spot(NamedTuple):
    """The cells on which a click selects a node name or a `LinkItem`."""

    subject: object
    rows: range
    columns: range


@dataclass(frozen=True, slots=True)
class Picture:
    """The lines of a picture, and what can be selected in them."""

    lines: Sequence[StyledLine] = ()
    spots: Sequence[Spot] = ()
    names_nodes: bool = True
    """False if a node is only a cell."""

    @property
    def width(self) -> int:
        return max((line.width for line in self.lines), default=0)

    def subject_at(self, x: int, y: int) -> object:
        """Return what is drawn in a cell, or None."""
        return next((spot.subject for spot in self.spots if y in spot.rows and x in spot.columns), None)


@dataclass(frozen=True, slots=True)
class Overlay:
    """What a screen adds to the shape."""

    selected: object = None
    roles: Mapping[str, StyledLine] = frozendict()
    """What each node runs, for its card."""
    planned: Mapping[str, str] = frozendict()
    """For a node that is down on purpose, the word that replaces its condition."""
    leader: str = "DC"
    """The word for the node that coordinates the services."""
    last_line: StyledLine | None = None


NO_OVERLAY = Overlay()


class NodeLook(NamedTuple):
    glyph: Piece
    word: str
    style: StyleName


def node_look(node: OverviewNode, overlay: Overlay) -> NodeLook:
    if planned := overlay.planned.get(node.name):
        return NodeLook(GLYPHS["busy"], planned, "accent")
    condition = node.condition
    severity = condition.severity
    glyph = GLYPHS[severity]
    if condition is NodeCondition.UNKNOWN:
        glyph = GLYPHS["old"]
    elif severity is Severity.OK:
        glyph = GLYPHS["up"] if node.is_in_order else GLYPHS["needs"]
    return NodeLook(glyph, condition.value, _STYLES[severity])


def is_in_caption(node: OverviewNode, partition: RingSide) -> bool:
    """True if the node's condition says no more than the caption of its partition."""
    return partition.standing is SideStanding.INQUORATE and node.condition in (
        NodeCondition.NO_QUORUM,
        NodeCondition.CUT_OFF,
    )


def describe_access(node: OverviewNode) -> str:
    """Return why corotui cannot query a node, or "" if it can."""
    if not node.is_unreachable:
        return ""
    if node.is_connecting:
        return "logging in"
    return "no sudo" if node.is_sudo_refused else "no SSH"


def partition_style(partition: RingSide, overlay: Overlay) -> StyleName:
    if partition.standing is SideStanding.QUORATE:
        return "verified"
    looks = [node_look(node, overlay) for node in partition.nodes]
    is_broken = partition.standing is SideStanding.INQUORATE or any(look.style == "broken" for look in looks)
    return "broken" if is_broken else "context"


def describe_partition(partition: RingSide, shape: RingShape) -> str:
    """Return a caption such as "has quorum, 2 votes"."""
    if partition.standing is SideStanding.OUTSIDE:
        return "not in the ring" if shape.is_quorum_known else "state unknown"
    standing = "has quorum" if partition.standing is SideStanding.QUORATE else "no quorum"
    return standing if partition.votes is None else f"{standing}, {format_count(partition.votes, 'vote')}"


# Links


@dataclass(frozen=True, slots=True)
class Bus:
    """One line of the picture: a link, or several that are in the same state."""

    label: str
    link: LinkShape
    numbers: tuple[int, ...]

    def render_label(self, selected: object) -> StyledLine:
        is_selected = isinstance(selected, LinkItem) and selected.number in self.numbers
        return StyledLine((self.label, "selected" if is_selected else "context")).pad(LABEL)

    def spot(self, row: int, width: int) -> Spot:
        return Spot(LinkItem(self.link.number), range(row, row + 1), range(width))


def buses(links: Sequence[LinkShape], *, is_folded: bool) -> list[Bus]:
    """Return a line for each link. Folded, the links that are broken in the same places share one."""
    groups: dict[object, list[LinkShape]] = {}
    for link in links:
        state = (link.cut_off, link.paths, link.is_down)
        groups.setdefault(state if is_folded else link.number, []).append(link)
    lines = []
    for same in groups.values():
        label = f"link {same[0].number}"
        if len(same) > 1:
            label = "links" if len(groups) == 1 else f"{len(same)} more"
        lines.append(Bus(label, same[0], tuple(link.number for link in same)))
    return lines


def is_connected(partition: RingSide, shape: RingShape) -> bool:
    """False if the links of these nodes lead to no other node, although there are others."""
    return partition.standing is not SideStanding.OUTSIDE and (len(partition.nodes) > 1 or len(shape.nodes) == 1)


def wire(link: LinkShape, partition: RingSide, shape: RingShape, overlay: Overlay) -> Piece:
    """Return one cell of a link's line between the nodes of a partition."""
    if not is_connected(partition, shape):
        return "╌", "broken" if partition_style(partition, overlay) == "broken" else "context"
    return ("╌", "broken") if link.is_down else ("━", "verified")


def tap(link: LinkShape, name: str, line: Piece, *, continues: bool) -> Piece:
    """Return the cell in which a node hangs on a line. The node's stem `continues` to another line below."""
    if name in link.cut_off or (link.is_down and line[1] == "broken"):
        return GLYPHS["failed"]
    if any(name in (path.source, path.target) for path in link.paths):
        return GLYPHS["needs"]
    if line[0] == "━":
        return "┿" if continues else "┷", line[1]
    return "┼" if continues else "┴", line[1]
