"""Detect and repair damage from copying a file: wrong encoding, quoting, line numbers, joined lines, placeholders.

File-wide damage is reported as one cause, and its fix replaces the whole text. Strings in this module have one
character per byte (latin-1), so a UTF-8 character appears as its bytes.
"""

import html
import quopri
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from corotui.conf import options
from corotui.conf.document import RING_ADDRESS, Document, parse
from corotui.conf.syntax import to_latin1, to_utf8
from corotui.conf.verdict import predict_errors
from corotui.conf.version import Version
from corotui.patterns import regex
from corotui.strings import common_prefix, unicode_encoding


class FileDamage(NamedTuple):
    """Damage that affects the whole corosync.conf, such as a wrong encoding or line numbers copied with the text."""

    codes: tuple[str, ...]
    """One diagnostic code for each kind of damage."""
    text: str
    """The whole text of corosync.conf with the damage repaired."""
    is_refused: bool
    """True if corosync rejects the file because of the damage."""


_ENCODINGS = ("utf-16", "byte-order-mark")
"""The diagnostic codes for a wrong file encoding. Encodings are always repaired, because they are detected reliably."""
_NEVER_INTENDED = ("odd-blank", "invisible", "quotes", "trailing-comment")
"""The kinds of copy-and-paste damage that corosync may accept in a name or value, but that are never intentional."""


def find_damage(document: Document, release: Version, *, is_refused: bool) -> FileDamage | None:
    """Return the damage that affects the whole file, or None. `is_refused` is true if corosync rejects the file.

    A repair is kept only if it reduces the number of daemon errors. Repairs in `_NEVER_INTENDED` are also kept if that
    number stays the same.
    """
    text = document.text
    codes = []
    is_cause = False
    refusals = _count_refusals(text, release) if is_refused else 0
    for code, repair in _REPAIRS.items():
        may_be_intended = code not in _NEVER_INTENDED
        if may_be_intended and not refusals:
            continue
        if (code in _SIGNS and not _has_any(text, *_SIGNS[code])) or (repaired := repair(text)) == text:
            continue
        refusals_after = _count_refusals(repaired, release)
        is_better = refusals_after < refusals or code in _ENCODINGS
        if is_better or (refusals_after == refusals and not may_be_intended):
            text = repaired
            refusals = refusals_after
            is_cause = is_cause or is_better
            codes.append(code)
    if not codes and all(line.kind in ("blank", "comment") for line in document.lines):
        return FileDamage(("empty-file",), text, is_refused=True)
    return FileDamage(tuple(codes), text, is_cause) if codes else None


def _count_refusals(text: str, release: Version) -> int:
    refused = predict_errors(parse(text.encode("latin-1")), release)
    return len(refused.parse_errors) + len(refused.test_errors)


def _from_utf_16(text: str) -> str:
    data = text.encode("latin-1")
    if unicode_encoding(data) == "utf-16":
        with suppress(UnicodeDecodeError):  # the fix rewrites the file, so it must not lose a character
            return to_latin1(data.decode("utf-16"))
    return text


def _from_mail(text: str) -> str:
    if not re.search(r"=[0-9A-F]{2}|[^=~]=\r?\n", text):  # a rule, as in PuTTY's header, also ends with "="
        return text
    return quopri.decodestring(text.encode("latin-1")).decode("latin-1")


def _from_html(text: str) -> str:
    """Remove tags and decode entities. An entity for any kind of space, such as &nbsp;, becomes a plain space."""

    def decode(entity: re.Match[str]) -> str:
        decoded = html.unescape(entity[0].replace("&amp;", "&"))
        return " " if decoded.isspace() and not decoded.isascii() else decoded

    untagged = re.sub(r"</?(?:pre|code|p|br|div|span)\b[^<>]*>", "", to_utf8(text))
    return to_latin1(re.sub(r"&(?:amp;)?#?\w{0,32};?", decode, untagged))


def _without_line_marks(text: str) -> str:
    """Remove line numbers, or a prefix that all lines share."""
    lines = [line for line in text.split("\n") if line.strip()]
    if len(lines) <= 2:
        return text
    mark = common_prefix(lines)
    if mark.strip():
        return re.sub(f"(?m)^{re.escape(mark)}", "", text)
    return _NUMBER.sub("", text) if all(map(_NUMBER.match, lines)) else text


_NUMBER = regex(r"(?m)^(?:[ \t]*\d+[:.)|]?(?:[ \t]|$))+")
_FOLDED_SECTION = regex(r"(?m)^[ \t]*[\w.]+[ \t]*\{[^\n{}#]+\}[ \t]*$")
_MAX_INDENT = 8  # levels; indenting every level of a deeply nested file would take quadratic memory
_FOLDED_WORD = regex(r"[{}]|[^\s{}]+")


def _unfolded(text: str) -> str:
    """Split lines that were joined by accident, so that each brace and option is on a separate line.

    The whole text is split if it averages more than two options per line. Otherwise only one-line sections are split.
    The same applies if the text has a comment, because the end of the comment is unknown.
    """
    lines, option_count = _statements(text)
    if option_count > 2 * len([line for line in text.split("\n") if line.strip()]) and "#" not in text:
        return "\n".join((*lines, ""))
    return _FOLDED_SECTION.sub(lambda section: "\n".join(_statements(section[0])[0]), text)


def _statements(text: str) -> tuple[list[str], int]:
    """Return the options and braces of a text as separate lines, and the number of options."""
    lines: list[str] = []
    depth = 0
    option_count = 0
    words = _FOLDED_WORD.findall(text)
    for word, after in zip(words, [*words, ""][1:], strict=True):
        name = word.removesuffix(":")
        is_option = name != word and bool(options.find_by_name(name) or RING_ADDRESS.fullmatch(name))
        option_count += is_option
        depth -= word == "}"
        if is_option or after == "{" or word == "}" or not lines:
            lines.append("    " * min(depth, _MAX_INDENT) + word)
        else:
            lines[-1] += f" {word}"
        depth += word == "{"
    return lines, option_count


def _with_braces(text: str) -> str:
    """Add braces to sections that are marked only by indentation, as in YAML."""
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
    """Return a function that replaces each match of `pattern` with `new`, except in comment lines."""
    find = re.compile(f"(?m)^[ \t]*#.*|{pattern}")
    return partial(find.sub, lambda match: match[0] if match[0].lstrip()[:1] == "#" else match.expand(new))


_CAPITALIZED_NAME = regex(r"(?m)^[ \t]*(?=\w*[A-Z])\w+(?=[ \t]*[:{])")
_QUOTE = "(?:[\"'`]|\xe2\x80[\x98-\x9f]|\xc2[\xab\xbb])"  # includes typographic quotes in UTF-8
_SHELL = regex(
    r"(?m)^[ \t]*(?:"
    r"(?:\[?[\w.-]+@[\w.-]+[^#$\n]*[#$]|\$|(?:sudo )?(?:cat|tee|vi|vim|nano)) .*|EOF"  # prompt, command, heredoc
    r"|```.*|\[/?(?:code|quote)[^\]]*\]|==> .* <==|=~=~.*"  # forum markup, and the headers of `tail` and PuTTY
    r")[ \t\r]*(?:\n|$)",
    re.IGNORECASE,
)

_REPAIRS: dict[str, Callable[[str], str]] = {
    "utf-16": _from_utf_16,
    "byte-order-mark": lambda text: re.sub(r"\A\s*\xef\xbb\xbf", "", text),
    "line-ends": lambda text: re.sub("\r+\n?|\xe2\x80[\xa8\xa9]", "\n", text),
    "mail-encoding": _from_mail,
    "html": _from_html,
    "shell-line": lambda text: _SHELL.sub("", text),
    "line-marks": _without_line_marks,
    # Match UTF-8 and latin-1 spaces. The byte A0 also occurs as the last byte of UTF-8 letters.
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
"""The repair for each diagnostic code, in the order they are tried. A repair leaves undamaged text unchanged."""
_SIGNS = {
    "mail-encoding": "=",
    "html": "<&",
    "odd-blank": "\xa0\xe2\xe3",
    "invisible": "\xe2\xc2\xef",
    "quotes": "\"'`\xe2\xc2",
    "semicolons": ";,",
    "equals-signs": "=",
}
"""The characters of which a text must contain one, for a repair to change it."""
_TEMPLATE_TAG = regex(r"\{\{.{1,200}?\}\}|\{%.{1,200}?%\}|<%.{1,200}?%>|\{#.{0,200}?#\}")  # Jinja, ERB
_PLACEHOLDER = regex(
    r"(?<![^\s:])(?:\$[({]?[a-z_]|<[a-z][\w -]*>|@[a-z_]{2,}@|%\w+%)",  # shell, howtos, autoconf, Windows
    re.IGNORECASE,
)
_PLACEHOLDER_ADDRESS = regex(
    r"addr:[ \t]*(?:\S*(?:_ip\b|ip_?addr|your)|[\d.]*x+\.[\dx.]+[ \t\r]*$|[\d.]+\.x+[ \t\r]*$)",
    re.IGNORECASE | re.MULTILINE,
)
_CONFLICT = regex(r"(?m)^(?:<{7}|={7}|>{7})(?= |$)")


def template_lines(document: Document) -> list[int]:
    """Return the numbers of the lines with a tag of a template language."""
    return _lines_with(document, _TEMPLATE_TAG) if _has_any(document.text, "{{", "%", "{#") else []


def foreign_lines(document: Document) -> Mapping[int, str]:
    """Return the diagnostic code for each line number that has a merge conflict marker or a placeholder."""
    found = dict.fromkeys(_lines_with(document, _PLACEHOLDER_ADDRESS), "template-variable")
    if _has_any(document.text, *"$<@%"):
        found |= dict.fromkeys(_lines_with(document, _PLACEHOLDER), "template-variable")
    if _has_any(document.text, "<<<", "===", ">>>"):
        found |= dict.fromkeys(_lines_with(document, _CONFLICT), "merge-conflict")
    return found


def _has_any(text: str, *parts: str) -> bool:
    """True if the text contains one of the parts. This is much faster than the pattern that it guards."""
    return any(part in text for part in parts)


def _lines_with(document: Document, pattern: re.Pattern[str]) -> list[int]:
    numbers = []
    for match in pattern.finditer(document.text):
        line = document.lines[document.text.count("\n", 0, match.start())]
        if line.kind != "comment" and line.key != "key" and not line.key.startswith("exec_"):
            numbers.append(line.number)
    return list(dict.fromkeys(numbers))
