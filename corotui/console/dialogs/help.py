"""The help that `?` opens, and the glossary."""

from collections.abc import Collection, Sequence
from functools import partial

from corotui.console.dialogs.base import Dialog
from corotui.console.help_topics import HelpTopic
from corotui.console.keymap.actions import ACTIONS
from corotui.console.keys import LETTERS, KeyBinding, KeyScope, display_key
from corotui.console.navigation import TABS
from corotui.logs.messages.glossary import load_glossary
from corotui.views.layout import (
    GLYPHS,
    WIDE,
    Piece,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    mark,
    sections,
)
lazy from corotui.console.dialogs.manual import ManualSearchDialog

_COLUMN = 7  # width of the label column, in cells
_GRID_GAP = 2  # cells between two keys of a row
_GRID_CELL = 19  # the usual width of a key with its label, so that the columns of all groups line up
_SCOPES = {
    KeyScope.SCREEN: "This screen",
    KeyScope.SELECTION: "The selection",
    KeyScope.OTHER_SELECTION: "The selection",
    KeyScope.CLUSTER: "The cluster",
}
_SCREENS = "Go to"
_SCREEN_KEYS = (*(tab.key for tab in TABS), "d", "i", "left", "right", "escape")
_GLOBAL = "Everywhere"
_MEANINGS = {
    "done": "done",
    "running": "current",
    "todo": "to do",
    "needs": "needs attention",
    "failed": "failed",
    "stale": "stale",
    "primary": "primary",
    "up": "up",
    "down": "down",
    "partly": "partial or in progress",
}
"""The meaning of each state's glyph, as shown in the help."""
_PICTURE_MARKS: Sequence[tuple[Piece, str]] = (
    (GLYPHS["up"], "A healthy node. DC marks the node that coordinates the services."),
    (("━┷━", "verified"), "A link, with a branch to each node that it connects."),
    (GLYPHS["error"], "At a name: the node has failed. On a link: the node reaches no other there."),
    (GLYPHS["needs"], "At a name: the node needs attention. On a link: a path to it is down."),
    (("╌╌╌", "broken"), "The link leads to no other node."),
    (("┊", "broken"), "The gap between two partitions. The side with quorum comes first."),
    (("◆", "verified"), "The quorum device, with a branch to each node that gets its vote."),
    (("■", "verified"), "A vote that is present."),
    (("□", "broken"), "A vote that is missing."),
)
_MARK_WIDTH = 5  # cells


class HelpDialog(Dialog[None]):
    """A dialog that shows the help of a screen, or the glossary.

    The help lists the keys, then any notices about keys.toml, then the explanation of the screen.
    """

    max_width = 140

    def __init__(
        self, topic: HelpTopic, screen: str, own_keys: Sequence[KeyBinding], global_keys: Sequence[KeyBinding]
    ) -> None:
        """Create the help dialog. `screen` is the name of the screen's table in keys.toml."""
        super().__init__(topic.title, {"q": "back", "w": "glossary", "m": "manual"})
        self._topic = topic
        self._table = screen
        self._own_keys = own_keys
        self._global_keys = global_keys
        self._shows_glossary = False

    def body(self, context: RenderContext) -> Sequence[Row]:
        if self._shows_glossary:
            return _render_texts(load_glossary().items(), context, style="strong")
        notices = self._render_notices(context)
        notices_height = len(notices) + 1 if notices else 0
        keys, key_details = self._layout_keys(context, self.max_body_height - notices_height)
        topic = self._topic
        explanation = {
            "about": topic.about,
            "why": topic.why,
            "shell": "; ".join(topic.commands),
            "node": "; ".join(topic.node_commands),
        }
        glyphs = "   ".join(f"{GLYPHS[state][0]} {means}" for state, means in _MEANINGS.items())
        return sections(
            keys,
            notices,
            [Row(context.rule("About this screen")), *_render_texts(explanation.items(), context)],
            _render_picture_marks(context) if topic.has_picture else [],
            key_details,
            self._render_action_names(context),
            context.note(glyphs) + context.note("In most terminals, dragging with Shift held selects text."),
        )

    @property
    def _groups(self) -> dict[str, Sequence[KeyBinding]]:
        """The keys under their headings. A group without keys is left out."""
        groups: dict[str, list[KeyBinding]] = {heading: [] for heading in (*_SCOPES.values(), _SCREENS, _GLOBAL)}
        for key in self._own_keys:
            groups[_SCOPES[key.scope]].append(key)
        for key in self._global_keys:
            groups[_SCREENS if key.key in _SCREEN_KEYS else _GLOBAL].append(key)
        return {heading: keys for heading, keys in groups.items() if keys}

    def _layout_keys(self, context: RenderContext, height: int) -> tuple[list[Row], list[Row]]:
        """Return the most detailed list of key bindings that fits in `height` rows, and the omitted details."""
        groups = self._groups
        own = [heading for heading in groups if heading not in (_SCREENS, _GLOBAL)]
        rows: list[Row] = []
        explained: Sequence[str] = ()
        for explained in (list(groups), own, []):
            rows = self._render_columns(context, explained)
            if len(rows) <= height:
                break
        omitted = [heading for heading in groups if heading not in explained]
        return rows, self._render_groups(omitted, omitted, context)

    def _render_columns(self, context: RenderContext, explained: Sequence[str]) -> list[Row]:
        """Return all groups. A wide dialog has two columns of about the same height."""
        headings = list(self._groups)
        if context.width < WIDE:
            return self._render_groups(headings, explained, context)
        heights = [len(self._groups[heading]) for heading in headings]
        split = min(range(1, len(headings) + 1), key=lambda count: max(sum(heights[:count]), sum(heights[count:])))
        left = partial(self._render_groups, headings[:split], explained)
        right = partial(self._render_groups, headings[split:], explained)
        return context.side_by_side(left, right)

    def _render_groups(self, headings: Sequence[str], explained: Sequence[str], context: RenderContext) -> list[Row]:
        groups = self._groups
        rows = []
        for heading in headings:
            render = self._render_keys if heading in explained else self._render_key_grid
            rows += [Row(context.rule(heading)), *render(groups[heading], context)]
        return rows

    def _display_key(self, key: KeyBinding) -> str:
        return display_key(key.shown_key, ascii=self.style_context.ascii)

    def _render_keys(self, keys: Sequence[KeyBinding], context: RenderContext) -> list[Row]:
        texts = []
        for key in keys:
            text = key.help or LETTERS.get(key.key, key.label)
            if key.disabled_reason:
                text += f" (unavailable: {key.disabled_reason})"
            texts.append((self._display_key(key), text))
        return _render_texts(texts, context, style="key")

    def _render_key_grid(self, keys: Sequence[KeyBinding], context: RenderContext) -> list[Row]:
        """Return the keys with their short labels, several in each row."""
        cells = [StyledLine((f"{self._display_key(key):<3} ", "key"), key.label) for key in keys]
        width = max([_GRID_CELL, *(cell.width + _GRID_GAP for cell in cells)])
        per_row = max(1, context.width // width)
        padded = [cell.pad(width) for cell in cells]
        return [Row(StyledLine(*padded[start : start + per_row])) for start in range(0, len(padded), per_row)]

    def _render_action_names(self, context: RenderContext) -> list[Row]:
        names = [
            f"{action.name} ({display_key(action.key, ascii=self.style_context.ascii)})"
            for action in ACTIONS.values()
            if action.exists_on(self._table)
        ]
        return context.note(f"Action names for [{self._table}] in keys.toml, with default keys: {', '.join(names)}.")

    def _render_notices(self, context: RenderContext) -> list[Row]:
        first = StyledLine(mark("needs"), "keys.toml  ")
        return [row for notice in self.style_context.keymap.notices for row in context.text(notice.text, first=first)]

    def choose(self, key: str) -> None:
        if key == "w":
            self._shows_glossary = not self._shows_glossary
            self.heading = "Glossary" if self._shows_glossary else self._topic.title
            self.update_content()
            self.rows.show_from(0)
        elif key == "m":
            self.answer(None)
            self.console_app.open_dialog(ManualSearchDialog())
        else:
            self.answer(None)


def _render_picture_marks(context: RenderContext) -> list[Row]:
    rows = [Row(context.rule("The picture of the ring"))]
    for glyph, meaning in _PICTURE_MARKS:
        rows += context.text(meaning, first=StyledLine(glyph).pad(_MARK_WIDTH))
    return rows


def _render_texts(
    texts: Collection[tuple[str, str]], context: RenderContext, style: StyleName = "context"
) -> list[Row]:
    """Return (label, text) pairs as two aligned columns."""
    column = max([_COLUMN, *(len(word) + 2 for word, _ in texts)])
    return [row for word, text in texts for row in context.text(text, first=StyledLine((f"{word:<{column}}", style)))]
