"""Files that changed on their way: saved in another encoding, quoted, numbered, folded into one line, half filled in.

What changed a file as a whole is one cause, and its fix is the whole text as it was. Texts here have one character per
byte of the file (latin-1), so UTF-8 characters appear as their bytes.
"""

from __future__ import annotations

import html
import quopri
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from os.path import commonprefix
from typing import NamedTuple

from corotui.conf import options
from corotui.conf.document import RING_ADDRESS, Document, parse
from corotui.conf.syntax import to_latin1, to_utf8
from corotui.conf.verdict import predict_errors
from corotui.conf.version import Version


class Damage(NamedTuple):
    """What changed a file as a whole."""

    codes: tuple[str, ...]
    """Codes of diagnostics, one for each thing that happened to the file."""
    text: str
    """The whole text with the damage repaired."""
    is_refused: bool
    """Whether corosync refuses the file because of the damage."""


_ENCODINGS = ("utf-16", "byte-order-mark")
"""Damage that is certain by itself: its repair is kept, whatever else is wrong."""
_NEVER_MEANT = ("odd-blank", "invisible", "quotes", "trailing-comment")
"""Damage that corosync may accept, as a part of a name or value, but that nobody writes on purpose."""


def find_damage(document: Document, release: Version, *, is_refused: bool) -> Damage | None:
    """What changed the file as a whole, None for nothing. `is_refused`: whether corosync refuses the file.

    A repair is kept if corosync then refuses less of the file. Repairs in `_NEVER_MEANT` are also kept if it refuses as
    much as before.
    """
    text = document.text
    codes = []
    is_cause = False
    refusals = _count_refusals(text, release) if is_refused else 0
    for code, mend in _DAMAGES.items():
        may_be_meant = code not in _NEVER_MEANT
        if (may_be_meant and not refusals) or (mended := mend(text)) == text:
            continue
        refusals_after = _count_refusals(mended, release)
        is_better = refusals_after < refusals or code in _ENCODINGS
        if is_better or (refusals_after == refusals and not may_be_meant):
            text = mended
            refusals = refusals_after
            is_cause = is_cause or is_better
            codes.append(code)
    if not codes and all(line.kind in ("blank", "comment") for line in document.lines):
        return Damage(("empty-file",), text, is_refused=True)
    return Damage(tuple(codes), text, is_cause) if codes else None


def _count_refusals(text: str, release: Version) -> int:
    refused = predict_errors(parse(text.encode("latin-1")), release)
    return len(refused.parse_errors) + len(refused.test_errors)


def _from_utf_16(text: str) -> str:
    if text.startswith(("\xff\xfe", "\xfe\xff")):  # as Windows writes it, and big-endian
        with suppress(UnicodeDecodeError):
            return to_latin1(text.encode("latin-1").decode("utf-16"))
    return text


def _from_mail(text: str) -> str:
    return quopri.decodestring(text.encode("latin-1")).decode("latin-1")


def _without_line_marks(text: str) -> str:
    """Takes out what precedes each line: a number, or a text that all lines begin with."""
    lines = [line for line in text.split("\n") if line.strip()]
    mark = commonprefix(lines)  # noqa: RUF071 - of texts, not of paths
    if len(lines) > 2 and mark.strip():
        return re.sub(f"(?m)^{re.escape(mark)}", "", text)
    return _NUMBER.sub("", text) if len(lines) > 2 and all(map(_NUMBER.match, lines)) else text


_NUMBER = re.compile(r"(?m)^(?:[ \t]*\d+[:.)|]?(?:[ \t]|$))+")
_FOLDED_SECTION = re.compile(r"(?m)^[ \t]*[\w.]+[ \t]*\{[^\n{}#]+\}[ \t]*$")
_MAX_INDENT = 8  # levels; indenting every level of a deeply nested file would take quadratic memory
_FOLDED_WORD = re.compile(r"[{}]|[^\s{}]+")


def _unfolded(text: str) -> str:
    """Gives each brace and each option a line of its own, if many share a line, or a whole section is on one line.

    A text with a comment is not unfolded as a whole: nobody knows where the comment ended.
    """
    lines, option_count = _statements(text)
    if option_count > 2 * len([line for line in text.split("\n") if line.strip()]) and "#" not in text:
        return "\n".join((*lines, ""))
    return _FOLDED_SECTION.sub(lambda section: "\n".join(_statements(section[0])[0]), text)


def _statements(text: str) -> tuple[list[str], int]:
    """The statements of a text (options and braces), each as a line, and how many of them are options."""
    lines: list[str] = []
    depth = 0
    option_count = 0
    words = _FOLDED_WORD.findall(text)
    for word, after in zip(words, [*words, ""][1:], strict=True):
        name = word.removesuffix(":")
        is_option = name != word and bool(options.find_by_name(name) or RING_ADDRESS(name))
        option_count += is_option
        depth -= word == "}"
        if is_option or after == "{" or word == "}" or not lines:
            lines.append("    " * min(depth, _MAX_INDENT) + word)
        else:
            lines[-1] += f" {word}"
        depth += word == "{"
    return lines, option_count


def _with_braces(text: str) -> str:
    """Sections that only their indent marks, as in YAML."""
    if "{" in text or "}" in text or not text.strip():
        return text
    lines = [line for line in text.split("\n") if line.strip()]
    out = ""
    open_at = [-1]
    indents = [len(line) - len(line.lstrip()) for line in lines]
    for line, indent, after in zip(lines, indents, [*indents, 0][1:], strict=True):
        while indent <= open_at[-1]:
            out += f"{' ' * open_at.pop()}}}\n"
        if after > indent:
            open_at.append(indent)
            line = f"{line.rstrip(' :')} {{"
        out += f"{line}\n"
    return out + "".join(f"{' ' * indent}}}\n" for indent in reversed(open_at[1:]))


def _replace(pattern: str, new: str) -> Callable[[str], str]:
    """Replaces a pattern everywhere but in comments."""
    find = re.compile(f"(?m)^[ \t]*#.*|{pattern}")
    return partial(find.sub, lambda match: match[0] if match[0].lstrip()[:1] == "#" else match.expand(new))


_CAPITALIZED_NAME = re.compile(r"(?m)^[ \t]*(?=\w*[A-Z])\w+(?=[ \t]*[:{])")
_QUOTE = "(?:[\"'`]|\xe2\x80[\x98-\x9f]|\xc2[\xab\xbb])"  # and the curly ones of a word processor, in UTF-8
_SHELL = re.compile(
    r"(?m)^[ \t]*(?:"
    r"(?:\[?[\w.-]+@[\w.-]+[^#$\n]*[#$]|\$|(?:sudo )?(?:cat|tee|vi|vim|nano)) .*|EOF"  # a prompt, a command, its end
    r"|```.*|\[/?(?:code|quote)[^\]]*\]|==> .* <=="  # a forum, and `tail` with several files
    r")[ \t\r]*(?:\n|$)",
    re.IGNORECASE,
)

_DAMAGES: dict[str, Callable[[str], str]] = {
    "utf-16": _from_utf_16,
    "byte-order-mark": lambda text: re.sub(r"\A\s*\xef\xbb\xbf", "", text),
    "line-ends": lambda text: re.sub("\r+\n?|\xe2\x80[\xa8\xa9]", "\n", text),
    "mail-encoding": _from_mail,
    "html": lambda text: to_latin1(html.unescape(re.sub(r"</?(?:pre|code|p|br|div|span)\b[^<>]*>", "", to_utf8(text)))),
    "shell-line": lambda text: _SHELL.sub("", text),
    "line-marks": _without_line_marks,
    # In UTF-8, or in latin-1. The byte A0 is also the end of letters.
    "odd-blank": _replace("\xc2\xa0|(?<![\x80-\xff])\xa0+|\xe2\x80[\x80-\x8a\xaf]|\xe3\x80\x80", " "),
    "invisible": _replace("\xe2\x80[\x8b-\x8f]|\xc2\xad|\xef\xbb\xbf", ""),
    "quotes": _replace(rf"^([ \t]*(?!exec_)\w+:[ \t]*){_QUOTE}(.*?){_QUOTE}(?=[ \t\r;,]*$)", r"\1\2"),
    "semicolons": _replace(r"(?<=[^\s;])[;,](?=[ \t\r]*$)", ""),
    "capitals": partial(_CAPITALIZED_NAME.sub, lambda match: match[0].lower()),
    "no-braces": _with_braces,
    "double-braces": lambda text: re.sub(r"(?m)([{}])\1[ \t\r]*$", r"\1", text),
    "lonely-brace": _replace(r"^([ \t]*[\w.]+)[ \t\r]*\n\s*\{", r"\1 {"),
    "equals-signs": _replace(r"^([ \t]*\w+)[ \t]*=[ \t]*(?=\S)", r"\1: "),
    "one-line": _unfolded,
    "trailing-comment": _replace(r"^([ \t]*)(\S.*?)(?<![ \t])[ \t]+((?:#|//).*)$", r"\1\3\n\1\2"),
}
"""Code of the diagnostic -> the repair, which returns a text without this damage unchanged. They are tried in this
order."""
_FOREIGN = {
    "merge-conflict": re.compile(r"(?m)^(?:<{7}|={7}|>{7})(?= |$)"),
    "template-variable": re.compile(
        r"(?mi)\{\{.{1,200}?\}\}|\{%.{1,200}?%\}|<%.{1,200}?%>"  # Jinja, ERB
        r"|(?<![^\s:])(?:\$[({]?[a-z_]|<[a-z][\w -]*>|@[a-z_]{2,}@|%\w+%)"  # shell, howtos, autoconf, Windows
        # Words and an x that stand for an address.
        r"|addr:[ \t]*(?:\S*(?:_ip\b|ip_?addr|your)|[\d.]*x+\.[\dx.]+[ \t\r]*$|[\d.]+\.x+[ \t\r]*$)"
    ),
}


def foreign_lines(document: Document) -> Mapping[int, str]:
    """Numbers of lines that no corosync.conf has, each with the code of its diagnostic."""
    found = {}
    for code, pattern in _FOREIGN.items():
        for match in pattern.finditer(document.text):
            line = document.lines[document.text.count("\n", 0, match.start())]
            if line.kind != "comment" and line.key != "key" and not line.key.startswith("exec_"):
                found[line.number] = code
    return found
