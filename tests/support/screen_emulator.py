"""A terminal emulator for reading the console's output. It wraps pyte and filters out unsupported sequences."""

import re
from codecs import getincrementaldecoder

import pyte

_COMPLETE = re.compile(
    r"\x1b\[[?<>=]?[0-9;]*[ -/$]*[@-~]"  # CSI
    r"|\x1b[\]P^_X][^\x07\x1b]*(?:\x07|\x1b\\)"  # strings
    r"|\x1b(?![\[\]P^_X])[ -/]*[0-~]"
)
_UNKNOWN = re.compile(
    r"\x1b\[[<>=][0-9;]*[@-~]|\x1b\[[?]?[0-9;]*\$[@-~]|\x1b[\]P^_X][^\x07\x1b]*(?:\x07|\x1b\\)"
    r"|\x1b\[\?[0-9;]*n"  # queries; tmux 3.8 requests the color scheme
)
_OTHER_BUFFER = re.compile(r"\x1b\[\?1049[hl]")

Look = tuple[str, ...]
"""A character with its colors and attributes. A space has only its visible attributes."""


def words_of(text: str) -> str:
    """Return a screen's text without the side borders and line breaks, for matching sentences that wrap."""
    return " ".join(text.replace("│", " ").split())


class _Terminal(pyte.Screen):
    """A pyte screen that also erases cells that were never written."""

    def erase_in_display(self, how: int = 0, *args: object, **kwargs: object) -> None:
        for y in range(self.lines):
            for x in range(self.columns):
                self.buffer[y][x] = self.buffer[y][x]  # pyte erases only cells that were written
        super().erase_in_display(how, *args, **kwargs)


class Screen:
    """An emulated screen. `feed` accepts output in chunks of any size."""

    def __init__(self, columns: int = 80, rows: int = 24) -> None:
        self._screen = _Terminal(columns, rows)
        self._stream = pyte.Stream(self._screen)
        self._rest = ""
        self._decoder = getincrementaldecoder("utf-8")("replace")

    @property
    def lines(self) -> list[str]:
        """The lines without trailing spaces."""
        screen = self._screen
        return ["".join(screen.buffer[y][x].data for x in range(screen.columns)).rstrip() for y in range(screen.lines)]

    @property
    def text(self) -> str:
        """The screen as one text."""
        return "\n".join(self.lines)

    @property
    def words(self) -> str:
        """The screen's text as one line."""
        return words_of(self.text)

    @property
    def cells(self) -> list[list[Look]]:
        """The appearance of every cell, line by line."""
        screen = self._screen
        return [[_seen(screen.buffer[y][x]) for x in range(screen.columns)] for y in range(screen.lines)]

    def feed(self, data: bytes) -> None:
        """Process output. An incomplete sequence or character is buffered until the rest arrives."""
        text = self._rest + self._decoder.decode(data)
        escape = text.rfind("\x1b")
        if text[escape:] == "\x1b\\":  # the end of a string
            escape = text.rfind("\x1b", 0, escape)
        end = escape if escape >= 0 and not _COMPLETE.match(text, escape) else len(text)
        self._rest = text[end:]
        self._stream.feed(_UNKNOWN.sub("", _OTHER_BUFFER.sub("\x1b[m\x1b[2J", text[:end])))


def _seen(cell: pyte.screens.Char) -> Look:
    marks = (str(cell.underscore), str(cell.strikethrough), str(cell.reverse))
    if cell.data == " " and "True" not in marks:
        return (" ", cell.bg)
    return (cell.data, cell.fg, cell.bg, str(cell.bold), str(cell.italics), *marks)
