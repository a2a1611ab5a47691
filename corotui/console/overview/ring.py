"""The overview's panel with the picture of the ring."""

from collections.abc import Mapping

from corotui.cluster.phrasing import format_count
from corotui.console.controls import BORDERS, Panel
from corotui.console.ring_picture import MARGINS, Restyle, RingPicture
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import InstanceState, RowKind
from corotui.views.layout import EMPTY_LINE, STALE_AFTER, StyledLine, faint, mark
from corotui.views.picture.parts import NO_OVERLAY, Overlay, describe_access, node_look
from corotui.workflow.state import RebootStatus
lazy from corotui.monitor.overview.model import Overview
lazy from corotui.monitor.ring_shape import RingShape, ring_shape
lazy from corotui.views.overview import leader_word
lazy from corotui.views.reboot import planned_condition
lazy from corotui.views.ring import as_planned, render_pmxcfs

_TALLEST = 24  # lines


def _dimmed(line: StyledLine) -> StyledLine:
    return line.styled("context")


class RingPanel(Panel):
    """Shows the present ring, with what each node runs."""

    def __init__(self) -> None:
        self.picture = RingPicture()
        super().__init__(self.picture)
        self.shape = RingShape((), ())
        self._ring: Ring | None = None
        self._overview: Overview | None = None
        self._roles: Mapping[str, StyledLine] = {}

    def read(
        self, ring: Ring, overview: Overview, reboot: RebootStatus | None, now: float, *, is_planned: bool
    ) -> None:
        if ring is not self._ring:
            self._ring = ring
            self.shape = ring_shape(ring, overview.nodes)
        if overview is not self._overview:
            self._overview = overview
            self._roles = {node.name: _render_role(node.name, overview) for node in self.shape.nodes}
        planned = {}
        if reboot is not None:
            planned = {node.name: planned_condition(node.name, node.condition, reboot) for node in self.shape.nodes}
        restyle: Restyle | None = as_planned if is_planned else None
        if now - max((view.taken_at for view in ring.nodes), default=now) >= STALE_AFTER and ring.any_reachable:
            restyle = _dimmed
        overlay = Overlay(roles=self._roles, planned=planned, leader=leader_word(ring), last_line=render_pmxcfs(ring))
        self.picture.set_shape(self.shape, overlay, restyle)

    def clear(self) -> None:
        self._ring = None
        self.shape = RingShape((), ())
        self.picture.set_shape(None)
        self.picture.fit(0, 0)

    def heights(self, width: int) -> tuple[int, int]:
        """Return the lines of the smallest and of the most detailed picture in a panel of this width."""
        smallest = self.picture.measure(width - BORDERS, 0)
        largest = self.picture.measure(width - BORDERS, _TALLEST)
        return len(smallest.lines), len(largest.lines)

    def natural_width(self, most: int) -> int:
        """Return the width of a panel that holds the most detailed picture of at most this width."""
        return self.picture.measure(most - BORDERS, _TALLEST).width + MARGINS + BORDERS

    def render_selection(self) -> StyledLine:
        """Return the selected node's name and state, if the picture has only a cell for it."""
        picture = self.picture
        node = next((node for node in self.shape.nodes if node.name == picture.selected), None)
        if node is None or picture.picture.names_nodes or not picture.has_focus:
            return EMPTY_LINE
        remarks = (
            node_look(node, NO_OVERLAY).word,
            leader_word(self._ring) if self._ring and node.is_dc else "",
            describe_access(node),
        )
        return StyledLine(("▌", "accent"), (node.name, "strong"), " ", faint(", ".join(filter(None, remarks))))


def _render_role(name: str, overview: Overview) -> StyledLine:
    """Return the service of which a node has the primary, or else what it runs."""
    running = []
    for row in overview.rows:
        cell = row.cells.get(name)
        if cell is None or row.kind is RowKind.FENCE_DEVICE or cell.is_stale:
            continue
        if cell.state is InstanceState.PROMOTED:
            return StyledLine(mark("primary"), row.name)
        if cell.state in (InstanceState.STARTED, InstanceState.UNPROMOTED):
            running.append(row.name)
    if len(running) > 1:
        return faint(format_count(len(running), "service"))
    return faint("".join(running))
