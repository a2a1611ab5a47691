"""The parser for TOML files that an operator writes: cluster.toml, keys.toml and hooks files.

`corotui.directory.files.read_toml` reads such a file from disk without exceeding MAX_TOML_SIZE.
"""

import re
import tomllib
import unicodedata
from typing import Any, Final

from corotui.cluster.limits import check_size
from corotui.cluster.text import one_line
from corotui.errors import FileError
from corotui.patterns import regex

MAX_TOML_SIZE: Final = 1 << 20
"""Maximum bytes in a settings file. A cluster.toml with 384 nodes takes less than 100 KiB."""
MAX_TOML_DEPTH: Final = 32
"""Maximum nesting of arrays and inline tables (which tomllib parses recursively), and maximum parts in a dotted key
(which take quadratic memory).
"""

# Strings and comments are matched whole, so that their brackets and dots are not counted. An unterminated string also
# matches, which keeps the scan linear.
_TOKEN = regex(
    r'''"""(?:[^"\\]|\\.?|"(?!""))*+"{0,5}'''
    r"""|'''(?:[^']|'(?!''))*+'{0,5}"""
    r"""|"(?:[^"\\\n]|\\[^\n]?)*+"?"""
    r"""|'[^'\n]*+'?"""
    r"|#[^\n]*+"
    r"|[\[\]{}.,=\n]",
    re.DOTALL,
)


def parse_toml(data: bytes, path: str) -> dict[str, Any]:
    """Return the root table of a TOML file. A byte order mark is accepted. `path` is used in messages only.

    Raises FileError, with the line if there is one, if the file is too large, too deeply nested or invalid.
    """
    check_size(data, MAX_TOML_SIZE, path)
    text = _decode(data, path)
    _check_depth(text, path)
    try:
        return tomllib.loads(text)
    except ValueError as error:
        raise _syntax_error(error, text, path) from None


def _decode(data: bytes, path: str) -> str:
    try:
        return data.decode().removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        what = f"is not UTF-8 (byte 0x{data[error.start]:02x}); save the file as UTF-8"
        raise FileError(path, what, line=data.count(b"\n", 0, error.start) + 1) from None


def _check_depth(text: str, path: str) -> None:
    brackets = 0
    dots = 0
    for match in _TOKEN.finditer(text):
        symbol = match[0]
        if symbol in ("[", "{"):
            brackets += 1
        elif symbol in ("]", "}"):
            brackets -= 1
        elif symbol == ".":
            dots += 1
        elif symbol in (",", "=", "\n"):
            dots = 0
        if max(brackets, dots) > MAX_TOML_DEPTH:
            line = text.count("\n", 0, match.start()) + 1
            raise FileError(path, f"is nested too deeply (more than {MAX_TOML_DEPTH} levels)", line=line)


def _syntax_error(error: ValueError, text: str, path: str) -> FileError:
    reason, _, position = str(error).partition(" (at ")
    match = re.match(r"line (\d+)", position)
    line = int(match[1]) if match else text.rstrip().count("\n") + 1
    what = f"is not valid TOML: {one_line(reason, limit=160)}"
    if name := _unusual_character(text.split("\n")[line - 1]):
        what += f"; the line contains a {name}"
    return FileError(path, what, line=line)


def _unusual_character(line: str) -> str:
    """Return the name of the first character that is easy to overlook, such as a no-break space or a curly quote."""
    for character in line.rstrip("\r"):
        if character == "\r":
            return "carriage return"
        if character > "~":
            return unicodedata.name(character, "control character").lower()
    return ""
