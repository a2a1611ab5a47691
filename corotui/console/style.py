"""Themes, character sets, and the conversion of styled lines to terminal cells.

There are three themes: dark, light, and the terminal's own 16 colors. Each theme defines the appearance of the semantic
styles. Red always means broken, and yellow always means that something needs attention.
"""

import os
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import field, replace

from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip
from textual.theme import BUILTIN_THEMES, Theme

from corotui.classes import dataclass
from corotui.cluster.suggestions import NO_TARGET, Screen, Target
from corotui.console.keymap.reader import keymap_file, read_keymap
from corotui.console.keys import Keymap
from corotui.console.render.layout import Piece, RenderContext, StyledLine, StyleName, to_ascii
from corotui.errors import UsageError


@dataclass(frozen=True, slots=True, eq=False)  # compared by identity, because each theme has one instance
class Palette:
    """The colors of a theme."""

    theme: Theme
    """The colors of Textual's own widgets."""
    styles: Mapping[StyleName, Style]
    """The appearance of each style of a StyledLine."""
    cursor: Style
    """The style of the selected row in the focused list."""
    cursor_elsewhere: Style
    """The style of the selected row in a list that does not have the focus."""


# (dark, light). The terminal shows the nearest color of the 256-color palette.
_COLORS: Mapping[StyleName, tuple[str, str]] = {
    "": ("#dcdcdc", "#1c1c1c"),
    "accent": ("#87afd7", "#005f87"),
    "verified": ("#87d787", "#005f00"),
    "needs": ("#d7af5f", "#875f00"),
    "broken": ("#ff8787", "#af0000"),
    "context": ("#949494", "#626262"),
    "rule": ("#444444", "#c7c7c7"),
}
_BARS: Mapping[StyleName, Style] = {
    "alarm": Style(color="#ffffff", bgcolor="#af0000", bold=True),
    "caution": Style(color="#000000", bgcolor="#ffd75f", bold=True),
    "working": Style(color="#ffffff", bgcolor="#005f87", bold=True),
}
_BACKGROUND = ("#1c1c1c", "#ffffff")
_PANEL = ("#262626", "#f0f0f0")
_CURSOR = ("#3a3a3a", "#d7d7ff")


def _make_palette(name: str, column: int) -> Palette:
    """Return the palette for one column of the color tables: 0 for dark, 1 for light."""
    colors = {style: both[column] for style, both in _COLORS.items()}
    background = _BACKGROUND[column]
    panel = _PANEL[column]
    styles = {style: Style(color=color, bgcolor=background) for style, color in colors.items()}
    bold = Style(bold=True)
    theme = Theme(
        name=name,
        primary=colors["accent"],
        foreground=colors[""],
        background=background,
        panel=panel,
        dark=name == "dark",
        variables={"rule": colors["rule"], "context": colors["context"]},
    )
    return Palette(
        theme,
        {**styles, **_BARS, "strong": styles[""] + bold, "key": styles["accent"] + bold},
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
        "verified": Style(color="green"),
        "broken": Style(color="red"),
        "needs": Style(color="yellow"),
        "context": Style(dim=True),
        "strong": Style(bold=True),
        "key": Style(color="cyan", bold=True),
        "rule": Style(dim=True),
        "alarm": Style(color="red", bold=True, reverse=True),
        "caution": Style(color="yellow", bold=True, reverse=True),
        "working": Style(color="cyan", reverse=True),
    },
    cursor=Style(bold=True),
    cursor_elsewhere=Style(),
)

PALETTES: Mapping[str, Palette] = {palette.theme.name: palette for palette in (DARK, LIGHT, TERMINAL)}


def choose_palette(environ: Mapping[str, str]) -> Palette:
    """Return the terminal theme if the terminal has few colors, otherwise the dark or light theme.

    Reads NO_COLOR, COROTUI_THEME, COLORTERM, TERM and COLORFGBG, whose last number is the background (7 and 15 are
    light).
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
    """The theme, clock, keys and character set of the console."""

    palette: Palette = DARK
    """The colors of the current theme."""
    now: Callable[[], float] = time.time
    """Returns the current Unix time on the operator's machine."""
    keymap: Keymap = field(default_factory=Keymap)
    """The operator's key bindings from keys.toml."""
    ascii: bool = False
    """True if the output must be pure ASCII."""
    target: Target = NO_TARGET
    """The open cluster, for suggested commands."""
    screens: Mapping[str, Screen] = field(default_factory=dict)
    """The screens that take the place of suggested commands."""
    changed_keys: Mapping[str, str] = field(default_factory=dict)

    def render_context(self, width: int) -> RenderContext:
        """Return a context for rendering lines of `width` cells."""
        target = replace(self.target, screens=self.screens)
        return RenderContext(max(1, width), self.now(), target, changed_keys=self.changed_keys)

    def to_strip(
        self, line: StyledLine, width: int, *, first: Piece | None = None, background: Style | None = None
    ) -> Strip:
        """Return the line as a Textual strip of exactly `width` cells.

        `first` is a one-cell prefix. `background` is applied on top of the line's styles.
        """
        styles = self.palette.styles
        pieces = line.truncate(width).pieces if first is None else (first, *line.truncate(width - 1).pieces)
        if background is not None:  # dim text has too little contrast with the cursor
            styles = {**styles, "context": styles[""], "rule": styles["context"]}
        segments = [Segment(self.transliterate(text), styles[style] + background) for text, style in pieces]
        return Strip(segments).adjust_cell_length(width, background or styles[""])

    def transliterate(self, text: str) -> str:
        """Replace each character that the terminal cannot show with one that it can."""
        return to_ascii(text) if self.ascii else text


def _is_ascii_terminal(environ: Mapping[str, str]) -> bool:
    """True for a serial terminal, and for the C locale, in which Python uses UTF-8 anyway (PEP 540)."""
    return environ.get("TERM", "").startswith("vt") or environ.get("LC_ALL") in ("C", "POSIX")


def terminal_style(*, ascii: bool = False) -> StyleContext:
    """Return the style for this terminal. Raises UsageError if the terminal cannot show the console."""
    kind = os.environ.get("TERM", "")
    if kind in ("", "dumb"):
        raise UsageError(
            "This terminal (TERM=dumb) cannot show the console.",
            changed="",
            next_step="Use `corotui status`, `corotui plan` and `corotui apply`, which print plain text.",
        )
    encoding = getattr(sys.__stderr__, "encoding", None) or "ascii"
    return StyleContext(
        choose_palette(os.environ),
        keymap=read_keymap(keymap_file(os.environ)),
        # Linux console fonts, also used by remote management consoles, lack most of the other glyphs.
        ascii=ascii or kind == "linux" or "utf" not in encoding.lower() or _is_ascii_terminal(os.environ),
    )
