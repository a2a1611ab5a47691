"""The theme, clock, keys and character set of a terminal, and the conversion of styled lines to its cells."""

import os
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import field, replace
from functools import cache

from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual.content import Content
from textual.strip import Strip
from textual.style import Style as TextStyle

from corotui.classes import dataclass
from corotui.cluster.suggestions import NO_TARGET, Screen, Target
from corotui.console.keymap.reader import keymap_file, read_keymap
from corotui.console.keys import Keymap
from corotui.console.themes import DARK, Palette, choose_palette, remembered_theme
from corotui.errors import UsageError
from corotui.views.layout import Piece, RenderContext, StyledLine, to_ascii

CURSOR: Piece = ("▌", "accent")
_to_text_style = cache(TextStyle.from_rich_style)  # a list converts the same few styles for every entry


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
        if background:  # dim text has too little contrast with the cursor
            styles = {**styles, "context": styles[""], "rule": styles["context"]}
        segments = [Segment(self.transliterate(text), styles[style] + background) for text, style in pieces]
        return Strip(segments).adjust_cell_length(width, background or styles[""])

    def to_cursor_strip(self, line: StyledLine, width: int) -> Strip:
        """Like `to_strip`, for the selected row of a list. The first cell marks it without a color."""
        return self.to_strip(line, width, first=CURSOR, background=self.palette.cursor)

    def to_bar(self, line: StyledLine, width: int) -> Strip:
        """Like `to_strip`, on the background of the header and the footer."""
        styles = self.palette.bar_styles
        segments = [Segment(self.transliterate(text), styles[style]) for text, style in line.truncate(width).pieces]
        return Strip(segments).adjust_cell_length(width, styles[""])

    def to_content(self, line: StyledLine, *, is_transparent: bool = False) -> Content:
        """Return the line for one of Textual's widgets, which would read a string as markup.

        A transparent line has the widget's background, which can then show a cursor.
        """
        styles = self.palette.text_styles if is_transparent else self.palette.styles
        return Content.assemble(
            *((self.transliterate(text), _to_text_style(styles[style])) for text, style in line.pieces)
        )

    def restrict(self, strip: Strip) -> Strip:
        """Transliterate what Textual's own widgets have drawn, such as typed text and the dots of a password."""
        if not self.ascii or strip.text.isascii():
            return strip
        segments = []
        for segment in strip:
            cells = [to_ascii(character) * cell_len(character) for character in segment.text.replace("•", "*")]
            segments.append(Segment("".join(cells), segment.style))
        return Strip(segments).adjust_cell_length(strip.cell_length)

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
        choose_palette(os.environ, remembered_theme()),
        keymap=read_keymap(keymap_file(os.environ)),
        # Linux console fonts, also used by remote management consoles, lack most of the other glyphs.
        ascii=ascii or kind == "linux" or "utf" not in encoding.lower() or _is_ascii_terminal(os.environ),
    )
