"""Undo what mail programs and terminals do to the output of a command, to corosync.conf and to XML. Pure.

Log lines carry their own time and host, so `LogReader` restores them without these steps.
"""

import json
import re
from collections.abc import Iterable, Sequence, Set
from contextlib import suppress
from dataclasses import replace
from itertools import groupby, pairwise

from corotui.classes import dataclass
from corotui.logs.formats import MAX_LINE
from corotui.logs.pasted.markup import decode_html, decode_quoted_printable
from corotui.logs.text_input import TextLine, decode_line, without_decoration
from corotui.patterns import regex

_QUOTING = regex(r"^(?: {0,3}>)+ ?")
_MARKUP = regex(r"\{(?:noformat|quote|code(?::[\w=|]{1,40})?)\}|\^M$")
_BULLET = regex(r"^(\s*)[•◦▪‣] ")
_FIRST_WORDS = regex(
    r"(?:[*•] +)?(?:Current DC: |Online: \[)|Cluster Summary:|Node List:|(?:Full [Ll]ist of|Active) [Rr]esources:"
    r"|(?:Quorum|Membership) information|Printing (?:link|ring) status|totem \{|<(?:cib|crm_mon|pacemaker-result) "
)
"""Text with which a line of an output begins. Whatever precedes it is a prefix."""
_JSON_STRING = regex(r'"[^"\\]*(?:\\.[^"\\]*)*"?')
_HOST_PREFIX = regex(r"(?![0-9]+:)[\w.-]+:")
_VARYING = regex(r"(?<=[0-9]T)[0-9]+|(?<![A-Za-z0-9])[0-9]+|\s+")
_MAX_PREFIX = 120
_MAX_PREFIXES = 64
_MIN_PREFIXED = 3  # lines
_CLOSINGS = {'"': regex(r'",?\s*$'), "|": regex(r"\|\s*$")}
_MIN_WIDTH = 30
_SLACK = 12  # characters by which a wrapped line may be shorter than its next word explains
_MAIL_WIDTH = 78  # a mail program wraps shorter lines, and only between words


@dataclass(frozen=True, slots=True)
class OutputLine:
    """A line without its encoding, quoting and prefix."""

    numbers: range
    """The lines of the file from which it was made."""
    text: str
    framed: str
    """The text with its quoting and prefix."""

    @property
    def widths(self) -> tuple[int, ...]:
        """The width by each way in which a program may have counted it."""
        return len(self.text), len(self.text.expandtabs()), len(self.framed), len(self.framed.expandtabs())


def restored_lines(data: bytes) -> list[OutputLine]:
    """Return the lines of a text. If hosts have printed alternately, as with pdsh, those of each host are together."""
    physical = [
        TextLine(number, decode_line(line)) for number, line in enumerate(without_decoration(data).splitlines())
    ]
    # Each line is judged alone, because an XML output beside a web page has entities of its own.
    decoded = [own for line in _decoded_mail(physical) for own in decode_html([line])]
    decoded = [own for line in decoded for own in _from_json_string(line)]
    lines = []
    for line, following in pairwise([*decoded, TextLine(len(physical), "")]):
        text = _MARKUP.sub("", _QUOTING.sub("", line.text))
        lines.append(OutputLine(range(line.number, max(following.number, line.number + 1)), text, line.text))
    return [_with_plain_bullet(line) for line in _without_prefixes(lines)]


def _decoded_mail(lines: list[TextLine]) -> list[TextLine]:
    """If only one message of a thread is encoded as quoted-printable, its paragraphs still show that."""
    decoded = decode_quoted_printable(lines)
    if decoded is not lines:
        return decoded
    paragraphs = (list(paragraph) for _, paragraph in groupby(lines, key=lambda line: not line.text))
    return [line for paragraph in paragraphs for line in decode_quoted_printable(paragraph)]


def _from_json_string(line: TextLine) -> list[TextLine]:
    """Ansible prints a whole output as one string."""
    if line.text.count("\\n") >= _MIN_PREFIXED:
        for string in _JSON_STRING.findall(line.text):
            if "\\n" in string and _FIRST_WORDS.search(string):
                with suppress(ValueError):
                    return [TextLine(line.number, text) for text in json.loads(string).splitlines()]
    return [line]


def _with_plain_bullet(line: OutputLine) -> OutputLine:
    return line if line.text.isascii() else replace(line, text=_BULLET.sub(r"\1* ", line.text))


def _without_prefixes(lines: list[OutputLine]) -> list[OutputLine]:
    patterns = [re.compile(pattern) for pattern in _prefix_patterns(lines)]
    patterns = [item for item in patterns if sum(bool(item.match(line.text)) for line in lines) >= _MIN_PREFIXED]
    if not patterns:
        return lines
    by_host: dict[str, list[OutputLine]] = {}
    host = ""
    for line in lines:
        matches = filter(None, (pattern.match(line.text) for pattern in patterns))
        match = max(matches, key=lambda found: found.end(), default=None)
        text = line.text
        if match is not None:
            prefix = match[0].strip()
            first = prefix.split()[0]
            host = first if _HOST_PREFIX.fullmatch(first) else ""
            text = text[match.end() :]
            if closing := _CLOSINGS.get(prefix[-1]):
                text = closing.sub("", text).replace("\\t", "\t")
        by_host.setdefault(host, []).append(replace(line, text=text))
    return [line for own in by_host.values() for line in own]


def _prefix_patterns(lines: Iterable[OutputLine]) -> list[str]:
    """Return a pattern for each prefix. Its numbers may vary, as in a time, unless it is only the name of a host."""
    patterns: dict[str, None] = {}
    for line in lines:
        words = _FIRST_WORDS.search(line.text, 0, 2 * _MAX_PREFIX)
        prefix = line.text[: words.start()].rstrip() if words else ""
        if not prefix.strip("*+- \t") or len(prefix) > _MAX_PREFIX or len(patterns) >= _MAX_PREFIXES:
            continue
        pattern = re.escape(prefix) if _HOST_PREFIX.fullmatch(prefix) else _with_any_numbers(prefix.lstrip())
        patterns[rf"\s*{pattern}" + (r"(?:\s|$)" if prefix[-1].isalnum() else r"\s?")] = None
    return list(patterns)


def _with_any_numbers(prefix: str) -> str:
    varying = [r"\s+" if text.isspace() else "[0-9]+" for text in _VARYING.findall(prefix)]
    return "".join(re.escape(fixed) + part for fixed, part in zip(_VARYING.split(prefix), [*varying, ""], strict=True))


def greatest_widths(lines: Iterable[OutputLine]) -> tuple[int, ...]:
    """Return the greatest width by each way of counting."""
    return tuple(map(max, zip(*(line.widths for line in lines), strict=True)))


def may_continue(before: OutputLine, after: OutputLine, widths: Sequence[int]) -> bool:
    """True if the first word of a line would not have fitted into the line before it."""
    word = "".join(after.text.split()[:1])
    limits = (max(min(width, _MAIL_WIDTH) - _SLACK, _MIN_WIDTH) for width in widths)
    is_full = any(own + 1 + len(word) > limit for own, limit in zip(before.widths, limits, strict=True))
    return is_full and bool(word and before.text.strip())


def joined(lines: Sequence[OutputLine], continuing: Set[int], known_words: Set[str] = frozenset()) -> list[str]:
    """Return the texts. Each of the `continuing` indexes is added to the line before it, and is empty itself."""
    folded = _folds(lines, sorted(continuing), known_words) if continuing else set()
    pieces: list[list[str]] = []
    start = 0
    for index, line in enumerate(lines):
        pieces.append([])
        if index not in continuing:
            start = index
        elif index not in folded:
            pieces[start].append(" ")
        pieces[start].append(line.text)
    return ["".join(own).rstrip() for own in pieces]


def _folds(lines: Sequence[OutputLine], breaks: Sequence[int], known_words: Set[str]) -> set[int]:
    """Return the breaks that are at a fixed width, even inside a word. The others have replaced a space."""
    breaks = [index for index in breaks if not lines[index].text[0].isspace()]
    all_widths = [line.widths for line in lines]
    candidates = []
    for way, width in enumerate(greatest_widths(lines)):
        candidates.append((width, [index for index in breaks if all_widths[index - 1][way] == width]))
    width, exact = max(candidates, key=lambda candidate: len(candidate[1]))
    broken = set(breaks)
    words = set(known_words)
    for index, line in enumerate(lines):
        words.update(line.text[:MAX_LINE].split()[index in broken : -1 if index + 1 in broken else None])
    evidence = sum(_fold_evidence(lines[index - 1].text, lines[index].text, words) for index in exact)
    is_regular = len(exact) >= 0.75 * len(breaks) and (len(exact) > 1 or width > _MAIL_WIDTH)
    return set(exact) if evidence > 0 or (is_regular and (evidence == 0 or len(exact) > 3)) else set()


def _fold_evidence(before: str, after: str, words: Set[str]) -> int:
    """Return 1 if a break seems to be inside a word, -1 if it seems to replace a space, and otherwise 0."""
    tail = before.split()[-1]
    head = after.split()[0]
    if before[-1].isspace() or tail + head in words:
        return 1
    return -1 if tail in words or head in words else 0
