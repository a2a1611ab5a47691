"""How the console looks in this terminal: its theme, its characters, and how a line becomes cells.

There are three themes: dark, light, and the sixteen colours of the terminal. A style has a meaning ("broken"), and each
theme says what it looks like. Red always means broken, and yellow always means that something needs the operator.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip
from textual.theme import BUILTIN_THEMES, Theme

from corotui.console.keymap.reader import keymap_file, read_keymap
from corotui.console.keys import Keymap
from corotui.console.render.layout import Piece, RenderContext, StyledLine, StyleName, to_ascii
from corotui.errors import UsageError


@dataclass(frozen=True, slots=True, eq=False)  # each theme has one
class Palette:
    """The colours of a theme."""

    theme: Theme
    """The colours of Textual's own widgets."""
    styles: Mapping[StyleName, Style]
    """The look of each style of a StyledLine."""
    cursor: Style
    """The look of the row under the cursor, in the list that has the focus."""
    cursor_elsewhere: Style
    """The look of the row under the cursor in other lists."""


# Dark and light. The nearest of the 256 colours that have a number is what a terminal shows.
_COLOURS: Mapping[StyleName, tuple[str, str]] = {
    "": ("#dcdcdc", "#1c1c1c"),
    "accent": ("#87afd7", "#005f87"),
    "needs": ("#d7af5f", "#875f00"),
    "broken": ("#ff8787", "#af0000"),
    "context": ("#949494", "#626262"),
    "rule": ("#444444", "#c7c7c7"),
}
_BACKGROUND = ("#1c1c1c", "#ffffff")
_PANEL = ("#262626", "#f0f0f0")
_CURSOR = ("#3a3a3a", "#d7d7ff")


def _make_palette(name: str, column: int) -> Palette:
    """Returns the theme in that column of the colours."""
    colours = {style: both[column] for style, both in _COLOURS.items()}
    background = _BACKGROUND[column]
    panel = _PANEL[column]
    styles = {style: Style(color=colour, bgcolor=background) for style, colour in colours.items()}
    bold = Style(bold=True)
    theme = Theme(
        name=name,
        primary=colours["accent"],
        foreground=colours[""],
        background=background,
        panel=panel,
        dark=name == "dark",
        variables={"rule": colours["rule"], "context": colours["context"]},
    )
    return Palette(
        theme,
        {**styles, "strong": styles[""] + bold, "key": styles["accent"] + bold},
        cursor=Style(bgcolor=_CURSOR[column]),
        cursor_elsewhere=Style(bgcolor=panel),
    )


DARK = _make_palette("dark", 0)
LIGHT = _make_palette("light", 1)

_ANSI = BUILTIN_THEMES["ansi-dark"]
TERMINAL = Palette(
    replace(
        _ANSI,
        name="terminal",
        primary="ansi_cyan",
        variables={
            **_ANSI.variables,
            "rule": "ansi_default",
            "context": "ansi_default",
            "input-cursor-foreground": "ansi_default",
            "input-cursor-background": "ansi_default",
            "input-cursor-text-style": "reverse",
        },
    ),
    {
        "": Style(),
        "accent": Style(color="cyan"),
        "broken": Style(color="red"),
        "needs": Style(color="yellow"),
        "context": Style(dim=True),
        "strong": Style(bold=True),
        "key": Style(color="cyan", bold=True),
        "rule": Style(dim=True),
    },
    cursor=Style(bold=True),
    cursor_elsewhere=Style(),
)

PALETTES: Mapping[str, Palette] = {palette.theme.name: palette for palette in (DARK, LIGHT, TERMINAL)}


def choose_palette(environ: Mapping[str, str]) -> Palette:
    """Returns the theme for this terminal: its own if it has few colours, else the dark or the light one.

    Reads NO_COLOR, COROTUI_THEME, COLORTERM, TERM and COLORFGBG, whose last number is the background (7, 15: light).
    """
    if environ.get("NO_COLOR"):
        return TERMINAL
    if chosen := PALETTES.get(environ.get("COROTUI_THEME", "")):
        return chosen
    if environ.get("COLORTERM") not in ("truecolor", "24bit") and "256color" not in environ.get("TERM", ""):
        return TERMINAL
    return LIGHT if environ.get("COLORFGBG", "").rpartition(";")[2] in ("7", "15") else DARK


@dataclass(slots=True)
class StyleContext:
    """How everything looks, and what time it is."""

    palette: Palette = DARK
    """The colours of the current theme."""
    now: Callable[[], float] = time.time
    """Returns Unix seconds of the operator's clock."""
    keymap: Keymap = field(default_factory=Keymap)
    """The keys that the operator has chosen for some of the built-in ones."""
    ascii: bool = False
    """Whether the terminal must get no character outside ASCII."""

    def render_context(self, width: int) -> RenderContext:
        """Returns what renderers need to fill `width` cells."""
        return RenderContext(max(1, width), self.now())

    def to_strip(
        self, line: StyledLine, width: int, *, first: Piece | None = None, background: Style | None = None
    ) -> Strip:
        """Returns the line as Textual writes it, cut or filled to `width` cells. `first`: a cell before it.
        `background` goes over the styles of the line."""
        styles = self.palette.styles
        pieces = line.truncate(width).pieces if first is None else (first, *line.truncate(width - 1).pieces)
        segments = [Segment(self.transliterate(text), styles[style] + background) for text, style in pieces]
        return Strip(segments).adjust_cell_length(width, background or styles[""])

    def transliterate(self, text: str) -> str:
        """Replaces characters that the terminal cannot show, one for one."""
        return to_ascii(text) if self.ascii else text


def terminal_style(*, ascii: bool = False) -> StyleContext:
    """The characters and colours of this terminal. Raises UsageError for one that cannot show a console."""
    kind = os.environ.get("TERM", "")
    if kind in ("", "dumb"):
        raise UsageError(
            "This terminal (TERM=dumb) cannot show the console.",
            changed="",
            next_step="`corotui status`, `plan` and `apply` do the same work as plain text.",
        )
    encoding = getattr(sys.__stderr__, "encoding", None) or "ascii"
    return StyleContext(
        choose_palette(os.environ),
        keymap=read_keymap(keymap_file(os.environ)),
        # The fonts of the Linux console, also seen through a server's remote management, lack most of the other glyphs.
        ascii=ascii or kind == "linux" or "utf" not in encoding.lower(),
    )
