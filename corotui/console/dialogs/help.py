"""The help that `?` opens, and the glossary."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import corotui
from corotui.console.dialogs.base import Dialog
from corotui.console.keys import LETTERS, KeyBinding, display_key
from corotui.console.render.layout import (
    GLYPHS,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    sections,
)
from corotui.messages.glossary import load_glossary

_COLUMN = 7  # cells of a key, or of the word before a text
_MEANINGS = {
    "done": "done",
    "running": "current",
    "todo": "to do",
    "needs": "needs you",
    "failed": "failed",
    "stale": "stale",
    "up": "up",
    "down": "down",
    "partly": "partly, or in progress",
}
"""State -> what its glyph says."""


@dataclass(frozen=True, slots=True)
class HelpTopic:
    """What `?` says about a screen."""

    title: str
    """Its name."""
    what: str
    """What it shows, and what can be done there."""
    why: str
    """Why that is needed, or why it is safe."""
    shell: str
    """How to do the same in a shell, with a verb of corotui."""
    node: str
    """What one types on a node to see it, or do it, by hand."""


@cache
def help_topic(title: str) -> HelpTopic:
    """Reads what the guide says of a screen in `guide/screens.md`: four paragraphs beside its pictures."""
    page = Path(corotui.__file__).with_name("guide") / "screens.md"
    section = page.read_text("utf-8").replace("`", "").partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    texts = [text for text in section.strip().split("\n\n") if not re.search(r"^!|:$", text)]
    what, why, shell, node = texts
    return HelpTopic(title, what, why, shell.partition(": ")[2], node.partition(": ")[2])


class HelpDialog(Dialog[None]):
    """The help of a screen: its text, its keys, the keys that work everywhere, and what the glyphs mean. Or the
    glossary."""

    def __init__(self, topic: HelpTopic, own_keys: Sequence[KeyBinding], global_keys: Sequence[KeyBinding]) -> None:
        super().__init__(topic.title, {"q": "back", "w": "words"})
        self._topic = topic
        self._own_keys = own_keys
        self._global_keys = global_keys
        self._shows_glossary = False

    def body(self, context: RenderContext) -> Sequence[Row]:
        if self._shows_glossary:
            return _render_texts(load_glossary(), context, style="strong")
        topic = self._topic
        glyphs = "   ".join(f"{GLYPHS[state][0]} {means}" for state, means in _MEANINGS.items())
        return sections(
            _render_texts({"what": topic.what, "why": topic.why, "shell": topic.shell, "node": topic.node}, context),
            self._render_keys(self._own_keys, context),
            self._render_keys(self._global_keys, context),
            context.note(glyphs) + context.note("In most terminals, dragging with Shift held selects text."),
        )

    def _render_keys(self, keys: Sequence[KeyBinding], context: RenderContext) -> list[Row]:
        texts = {}
        for key in keys:
            reason = f" (not now: {key.disabled_reason})" if key.disabled_reason else ""
            texts[display_key(key.shown_key, ascii=self.style_context.ascii)] = (
                f"{key.help or LETTERS.get(key.key, key.label)}{reason}"
            )
        return _render_texts(texts, context, style="key")

    def choose(self, key: str) -> None:
        if key == "w":
            self._shows_glossary = not self._shows_glossary
            self.heading = "Glossary" if self._shows_glossary else self._topic.title
            self.update_content()
            self.rows.show_from(0)
        else:
            self.answer(None)


def _render_texts(texts: Mapping[str, str], context: RenderContext, style: StyleName = "context") -> list[Row]:
    """Returns each text with what it is about before it."""
    column = max([_COLUMN, *(len(word) + 2 for word in texts)])
    return [
        row
        for word, text in texts.items()
        for row in context.text(text, first=StyledLine((f"{word:<{column}}", style)))
    ]
