"""Join the log lines that a mail program has wrapped at spaces, or that a terminal has folded at its width."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence, Set
from functools import cache

from corotui.classes import dataclass
from corotui.logs.formats import find_stamp, is_certain_log_line, parse_line
from corotui.logs.messages.dictionary import load_messages
from corotui.logs.messages.patterns import PATTERNS
from corotui.logs.pasted.separators import is_filler, is_separator
from corotui.logs.text_input import TextLine
from corotui.patterns import regex

MAX_WRAPS = 60
"""The most lines into which one log line is wrapped."""
_WIDTHS = range(30, 251)
_USUAL_WIDTHS = range(60, 133)
"""The widths for which a single wrapped line is enough evidence."""
_SLACK = 12
"""By how much a line may miss the width. Quoting differs within a mail, and the spaces at a break are lost."""
_HEADER_LINES = 3
_QUOTING = regex(r"(?: ?>)* ?")
_BAR_QUOTING = regex(r"(?: ?[>|])* ?")
_UNDATED = regex(r"\[[A-Z]{2,6} *\] |(?:corosync|pacemaker[\w-]{0,20}|crmd|pengine|sbd|systemd)\[[0-9]+\]: ")
"""A log line without a timestamp."""
_COMMENT = regex(r"<[-<= ]|\^|[A-Z].*[:?]$")
"""Text with which no message ends."""
_MAX_UNBOUNDED_RUN = 5
"""The most lines of odd lengths that can continue a log line if no log line follows them."""
_WORD = regex(r"[A-Za-z]+")
_HYPHENATED = regex(r"[^\W\d]-$")


@dataclass(frozen=True, slots=True)
class _Break:
    """A line end that may be inside a log line."""

    index: int
    """The index of the line after the break."""
    before: str
    after: str
    """Without quoting."""
    is_in_header: bool
    """True if the log line has no message before the break."""

    @property
    def tail(self) -> str:
        return "".join(self.before.split()[-1:])

    @property
    def head(self) -> str:
        return "".join(self.after.split()[:1])

    @property
    def widths(self) -> range:
        """The widths at which the next word would not have fitted."""
        needed = len(self.before.expandtabs()) + 1 + len(self.head)
        return range(len(self.before.rstrip()), min(needed, _WIDTHS.stop))

    def is_doubtful(self, *, is_last: bool) -> bool:
        """True if the text after the break is more likely to stand alone."""
        if self.is_in_header:
            return False
        return is_filler(self.after) or bool(_UNDATED.match(self.after) or (is_last and _COMMENT.match(self.after)))

    def is_near(self, width: int) -> bool:
        return self.widths.start - _SLACK <= width < self.widths.stop + _SLACK

    def is_at(self, width: int) -> bool:
        return width in (len(self.before), len(self.before.expandtabs()))


def unwrap(lines: list[TextLine]) -> list[TextLine]:
    """Return the lines with each wrapped log line joined. Any width is recognized, and some lines may be longer."""
    breaks = list(_breaks(lines))
    continuing = {item.index for item in breaks}
    clear = [item for item in breaks if not item.is_doubtful(is_last=item.index + 1 not in continuing)]
    width = _width(clear, lines)
    if width is None:
        return lines
    is_folded = _is_folded(clear, width, lines)
    inside = {item.index: item for item in clear if item.is_in_header or item.is_near(width)}
    if is_folded:
        inside |= {item.index: item for item in breaks if item.is_at(width)}
    else:
        inside |= {item.index: item for item in _at_other_widths(clear, width, lines)}
    joined: list[TextLine] = []
    is_open = False
    for index, line in enumerate(lines):
        is_open = (is_open and index in inside) or index not in continuing
        if is_open and index in inside:
            text = _joined(joined[-1].text, inside[index], width, is_folded=is_folded)
            joined[-1] = TextLine(joined[-1].number, text)
        else:
            joined.append(line)
    return joined


def _joined(text: str, item: _Break, width: int, *, is_folded: bool) -> str:
    if is_folded:
        # A terminal may drop the spaces at the end of a line.
        return text + item.after if item.is_at(width) else f"{text} {item.after}"
    if _HYPHENATED.search(item.before) and item.after[:1].isalpha():
        return text + item.after
    return f"{text.rstrip()} {item.after.lstrip()}"


def _breaks(lines: Sequence[TextLine]) -> Iterator[_Break]:
    start = None
    so_far = ""
    for index, line in enumerate(lines):
        if _begins_log_line(lines, index):
            start = index
            so_far = line.text
            continue
        if start is None:
            continue
        after = _unquoted(line.text, lines[start].text)
        is_in_header = index - start <= _HEADER_LINES and not _has_message(so_far)
        if index - start > MAX_WRAPS or is_separator(after):
            start = None
            continue
        yield _Break(index, lines[index - 1].text, after, is_in_header)
        so_far += f" {after}"


def _begins_log_line(lines: Sequence[TextLine], index: int) -> bool:
    """True if the line has the header of a log line, or its first part. A message can also contain a timestamp."""
    line = lines[index]
    if line.parsed or find_stamp(line.text) is None:
        return line.parsed is not None
    parts = [line.text]
    for following in lines[index + 1 : index + 1 + _HEADER_LINES]:
        if find_stamp(following.text):
            break
        parts.append(_unquoted(following.text, line.text))
    wrapped = " ".join(parts)
    # The line "Date: ..." of a status command would also make a header with the next line.
    return any(map(is_certain_log_line, (wrapped, wrapped.replace("- ", "-"), "".join(parts))))


def _has_message(text: str) -> bool:
    parsed = parse_line(text)
    return parsed is not None and bool(parsed.text)


def _unquoted(text: str, first_line: str) -> str:
    if not first_line.lstrip().startswith((">", "|")):
        return text
    quoting = _BAR_QUOTING if first_line.lstrip().startswith("|") else _QUOTING
    return quoting.sub("", text, count=1)


def _width(breaks: Sequence[_Break], lines: Sequence[TextLine]) -> int | None:
    """Return the width that explains the most breaks, or None if the lines do not seem to be wrapped."""
    votes = Counter(width for item in breaks for width in item.widths)
    if not votes:
        return None
    width = max(_WIDTHS, key=votes.__getitem__)
    explained = [item for item in breaks if width in item.widths]
    longer = sum(len(line.text.rstrip()) > width + 1 and line.parsed is not None for line in lines)
    is_plausible = len(explained) >= max(longer, 1) and (len(explained) > 2 or width in _USUAL_WIDTHS)
    if len(explained) <= 2 and all(map(_may_begin_other_text, explained)):
        is_plausible = False
    is_consistent = len(_distinct(explained)) >= 5 and len(explained) >= len(breaks) / 3
    return width if is_plausible or is_consistent or any(item.is_in_header for item in explained) else None


def _may_begin_other_text(item: _Break) -> bool:
    """True if a capital follows the break, as when a sentence or a command's output follows the longest log line."""
    return item.head.istitle() and not item.head.startswith("Members") and not item.tail.endswith((":", "]"))


def _distinct(breaks: Iterable[_Break]) -> list[_Break]:
    return list({(item.tail, item.head): item for item in breaks}.values())


def _at_other_widths(breaks: Sequence[_Break], width: int, lines: Sequence[TextLine]) -> list[_Break]:
    """Return the breaks that the width does not explain, apart from those before a comment between log lines.

    A thread can have several widths, and a reply can wrap the quoted text again.
    """
    indexes = {item.index for item in breaks}
    others = []
    for item in breaks:
        if item.is_near(width):
            continue
        end = item.index
        while end in indexes:
            end += 1
        is_before_log_line = end < len(lines) and find_stamp(lines[end].text)
        if is_before_log_line or end - item.index <= _MAX_UNBOUNDED_RUN:
            others.append(item)
    if len(_distinct(others)) >= 2 and len(others) >= len(breaks) / 10:
        return others
    # A comment begins like a sentence, and with a word that the messages do not have.
    return [item for item in others if not item.head.istitle() or item.head in _known_words()]


def _is_folded(breaks: Sequence[_Break], width: int, lines: Sequence[TextLine]) -> bool:
    """True if the lines were broken at the width even inside words. In a short text, known words decide."""
    near = _distinct(item for item in breaks if item.is_near(width))
    exact = [item for item in near if item.is_at(width)]
    is_indented = all(item.after.startswith("  ") for item in near)
    if is_indented or len(exact) < 0.6 * len(near):
        return False
    if len(exact) > 8:
        return True
    words = _known_words() | {word for line in lines for word in _WORD.findall(" ".join(line.text.split()[1:-1]))}
    return sum(_fold_evidence(item, words) for item in exact) > 0


def _fold_evidence(item: _Break, words: Set[str]) -> int:
    """Return 1 if the break seems to be at an arbitrary place, -1 if it seems to replace a space, and otherwise 0."""
    if item.before.endswith(" ") or item.after.startswith(" "):
        return 1
    if not (item.before[-1].isalpha() and item.after[0].isalpha()):
        if item.after[0] in ".,:;)]_@" or item.before[-1] in "([_@-":
            return 1
        return -1 if item.before[-1] in ".,:;)]" and not item.after[0].isdigit() else 0
    left = _WORD.findall(item.tail)[-1:]
    right = _WORD.findall(item.head)[:1]
    if "".join(left + right) in words:
        return 1
    return -1 if any(len(word) > 1 and word in words for word in left + right) else 1


@cache
def _known_words() -> frozenset[str]:
    texts = [*PATTERNS, *(f"{row.phrase} {row.pattern}" for rows in PATTERNS.values() for row in rows)]
    texts += [template.text for message in load_messages() for template in message.templates]
    return frozenset(_WORD.findall(" ".join(texts)))
