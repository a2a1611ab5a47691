"""The widget that shows the ring's picture, and in which its nodes and links can be selected."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import ClassVar

from textual import events
from textual.binding import Binding, BindingType
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from corotui.console.controls import BORDERS, Panel
from corotui.console.terminal.app import ConsolePart
from corotui.views.layout import BLANK, EMPTY_LINE, StyledLine, StyleName
from corotui.views.picture.parts import NO_OVERLAY, Overlay, Picture
lazy from corotui.monitor.ring_shape import RingShape
lazy from corotui.views.picture.draw import draw_ring
lazy from corotui.views.ring import LinkItem

MARGINS = 2
"""The cells that the widget leaves free, one on each side."""
Restyle = Callable[[StyledLine], StyledLine]


def _stops_of(shape: RingShape) -> list[object]:
    """Return what the keys visit. A link without trouble is left out, because it has no action of its own."""
    names = [node.name for node in (*shape.nodes, *shape.remote_nodes)]
    return [*names, *(LinkItem(link.number) for link in shape.links if not link.is_whole)]


class RingPicture(ConsolePart, Widget, can_focus=True):
    """Until the operator moves the cursor, it is on the node that has trouble."""

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up,k", "move(-1)", show=False),
        Binding("down,j", "move(1)", show=False),
        Binding("home,g", "edge(0)", show=False),
        Binding("end,G", "edge(-1)", show=False),
    ]

    class Moved(Message):
        """The message that is posted when the cursor moves to another node or link."""

    class Passed(Message):
        """The message that is posted when a key moves beyond the last node or link."""

    def __init__(self, *, focusable: bool = True) -> None:
        super().__init__()
        self.can_focus = focusable
        self.picture = Picture()
        """What is drawn."""
        self._shape: RingShape | None = None
        self._overlay = NO_OVERLAY
        self._restyle: Restyle | None = None
        self._room = (0, 0)
        self._chosen: object = None
        self._stops: Sequence[object] = ()
        self._troubled: Sequence[str] = ()
        self._drawn: dict[tuple[int, int], Picture] = {}

    @property
    def selected(self) -> object:
        """A node name or a `LinkItem`. None while there is no picture."""
        if self.is_chosen and (isinstance(self._chosen, LinkItem) or self._chosen in self._stops):
            return self._chosen
        return next(iter(self._troubled or self._stops), None)

    @property
    def is_chosen(self) -> bool:
        """True once the operator has moved the cursor."""
        return self._chosen is not None

    def has(self, subject: object) -> bool:
        return subject in self._stops

    def select(self, subject: object) -> None:
        self._chosen = subject
        self._redraw()
        self.post_message(self.Moved())

    def set_shape(self, shape: RingShape | None, overlay: Overlay = NO_OVERLAY, restyle: Restyle | None = None) -> None:
        """Set what to draw. `restyle` is applied to each line. Call `fit` afterwards."""
        if (shape, overlay) != (self._shape, replace(self._overlay, selected=None)):
            self._shape = shape
            self._overlay = overlay
            self._stops = () if shape is None else _stops_of(shape)
            self._troubled = () if shape is None else shape.troubled_nodes
            self._drawn.clear()
        if restyle is not self._restyle:
            self._restyle = restyle
            self.refresh()

    def measure(self, width: int, height: int) -> Picture:
        """Return the picture that `fit` would show. See `draw_ring` for the limits."""
        if self._shape is None:
            return Picture()
        selected = self.selected if self.has_focus else None
        if selected != self._overlay.selected:
            self._overlay = replace(self._overlay, selected=selected)
            self._drawn.clear()
        if (width, height) not in self._drawn:
            self._drawn[width, height] = draw_ring(self._shape, width - MARGINS, height, self._overlay)
        return self._drawn[width, height]

    def fit(self, width: int, height: int) -> None:
        """Show the most detailed picture for a widget of this size."""
        self._room = (width, height)
        self._redraw()

    def _redraw(self) -> None:
        picture = self.measure(*self._room)
        if picture != self.picture:
            self.picture = picture
            self.refresh()

    def watch_has_focus(self, _has_focus: bool) -> None:
        self._redraw()

    def action_move(self, offset: int) -> None:
        stops = self._stops
        place = (stops.index(self.selected) if self.selected in stops else len(stops) - 1) + offset
        if place >= len(stops):
            self.post_message(self.Passed())
        elif place >= 0:
            self.select(stops[place])

    def action_edge(self, place: int) -> None:
        if self._stops:
            self.select(self._stops[place])

    async def on_click(self, event: events.Click) -> None:
        subject = self.picture.subject_at(event.x - 1, event.y)
        if subject is not None and self.can_focus:
            self.select(subject)
            if event.chain == 2:
                await self.run_action("screen.click_key('enter')")

    def render_line(self, y: int) -> Strip:
        lines = self.picture.lines
        line = lines[y] if y < len(lines) else EMPTY_LINE
        if self._restyle is not None:
            line = self._restyle(line)
        return self.style_context.to_strip(line, self.size.width, first=BLANK)


class ShapePanel(Panel):
    """A picture of the ring in which nothing can be selected."""

    def __init__(self) -> None:
        self._picture = RingPicture(focusable=False)
        super().__init__(self._picture)
        self.display = False

    def show_shape(self, title: str, shape: RingShape, width: int, room: int, tone: StyleName = "") -> int:
        """Draw a shape, and return the panel's height. It exceeds `room` only if the smallest picture does."""
        self._picture.set_shape(shape)
        self._picture.fit(width - BORDERS, room - BORDERS)
        self.show_title(title, tone=tone)
        height = len(self._picture.picture.lines) + BORDERS
        self.set_height(height)
        return height
