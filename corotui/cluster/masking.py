"""Removal of the values from other programs' text before it leaves the screen: in reports, the history and hooks.

`redact` removes what it recognizes as a secret. That cannot work for an application's log, in which any word can be a
password, a name or a card number. So this module keeps only what is known to be harmless, and replaces the rest by "…":

- the cluster's own names and addresses, and the subnets that contain them;
- the technical words of `plain_words.txt`;
- times, process IDs, error codes, quantities with a unit, and numbers of up to three digits.

Where programs put their data, a plain word or a small number is a value too: in quotes, after "=", and in a list in
parentheses. Only a name, a system path or an error message is kept there.

The rules know no application.
"""

import errno
import re
import signal
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final

from corotui.cluster.redaction import REDACTED, redact
from corotui.patterns import regex

MASK: Final = "…"
MASK_NOTE: Final = f'In log lines and error messages, "{MASK}" replaces words that could be passwords or personal data.'
_MAX_LINE = 4000  # characters; bounds the time that the patterns can take
_MAX_DEPTH = 4  # quotations within quotations

_IPV4 = r"(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?!\w|\.\d)"
_IPV6_OR_MAC = r"(?<![\w:])(?=[\da-fA-F:]{0,40}::|(?:[\da-fA-F]{1,4}:){5})[\da-fA-F:]{2,39}(?<![^:]:)(?!\w)"
ADDRESS: Final = regex(f"{_IPV4}|{_IPV6_OR_MAC}")
_UNSPECIFIC_ADDRESSES = ("127.0.0.1", "0.0.0.0", "::1", "::")  # noqa: S104 - nothing binds to it

_CLOCK = r"\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z| ?[+-]\d\d:?\d\d)?"
# A date without a time can be a date of birth.
_TIME = (
    rf"(?:\d{{4}}[-/]\d\d[-/]\d\d[T _]|\d\d/\w{{3}}/\d{{4}}:)?{_CLOCK}(?: 20\d\d\b)?"
    r"|\d{4}-\d\d-\d\d \d\d:\d\d\b"
)
_NO_MORE_DIGITS = r"(?![\w@]|[ .-]\d{3})"
_CODE = (
    r"(?i:err(?:no|or)?(?:[ _]code)?|exit[ _-]?code|status|rc|signal|sqlstate"
    r"|[ds]?ports?|udp|tcp|line|mode|mtu|uid|gid)"
    rf"[ =:#(\[]{{1,3}}-?\d{{1,5}}(?:-\d{{4,5}}(?![ .-]\d))?{_NO_MORE_DIGITS}"
    rf"|(?i:pid|process|transition|call)[ =:]{{1,2}}\d{{1,7}}{_NO_MORE_DIGITS}"
    r"|(?i:code|level|severity|result)=(?:\d{1,3}|exited|killed|dumped|error|fatal|warn(?:ing)?|info)\b"
    r"|[A-Z]{2,4}-?\d{3,6}(?=: |[\])])"  # the ID of a message, as in "AH00558: "
)
_QUANTITY = r"-?\d{1,7}(?:\.\d{1,6})? ?(?:[mµun]?s|sec(?:onds?)?|min(?:utes?)?|h|[kKMGT]i?B|bytes|bits|times|%|×)(?!\w)"
_HARMLESS = (
    rf"{re.escape(REDACTED)}|(?<![\w.+-])(?:{_TIME}|{_CODE}|{_QUANTITY})|\[\d{{1,7}}\]"
    r"|(?<![\w/.])/(?:etc|usr/(?:s?bin|lib\w*|local|share))(?:/[\w.+-]+)+"  # installed files
)
_WORD_CHARACTER = r"[^\s/:,;()\[\]{}<>=|\"'`\\?…“”‘’«»]"
_PIECE = regex(
    rf"(?P<harmless>{_HARMLESS})"
    rf"|(?P<address>{_IPV4}|{_IPV6_OR_MAC})(?:(?P<port>\]?:\d{{1,5}}\b)|(?=(?P<prefix>/\d{{1,3}}\b)))?"
    r"|(?P<query>\?[^\s\"']+)"
    r"|(?P<digits>(?<![\w.-])\+?\(?\d{2,}(?:\)?[ /]\(?\d{2,}){2,}(?![\w:.-]))"  # a long number, written in groups
    rf"|(?P<word>{_WORD_CHARACTER}+(?:(?<=\w)'(?=\w){_WORD_CHARACTER}+)*)"
)
_ITEM = r"(?:[^(),'\"=]|(?<=\w)'(?=\w))*+"
# A quotation or a list that is not closed continues in the next line of the log.
_VALUE = regex(
    rf"(?P<harmless>{re.escape(REDACTED)}|(?<![\w.+-])(?:{_CODE})|`[^`]*`)"
    r"|(?P<query>\?[^\s\"']+)"
    r"|(?:(?<!\w)|(?<=\b[A-Z]))(?P<quote>['\"“‘«]|\$\$)"
    r"(?P<quoted>.*?)(?P<end>(?<!\\)(?P=quote)(?!\w|(?P=quote))|[”’»]|$)"
    rf"|(?P<equals>= ?)(?!{re.escape(REDACTED)})(?P<assigned>\([^()]*\)|[^\s,;'\"()\[\]=][^\s,;()\[\]]*)"
    rf"|\((?P<items>\d+, [^()]*|{_ITEM},(?:{_ITEM},)*+{_ITEM})(?P<closing>\)|$)"
)
_ERROR_MESSAGE = regex(
    r"(?i)\b(?:errors?|fail\w*|fatal|not|no|cannot|can't|unable|denied|refused|invalid|time[d ]*out|missing|unknown"
    r"|unexpected|exceeded|expired|unreachable|unavailable|too|out of|in use|busy|closed|reset|lost|read-only|full)\b"
)
_SYSTEM_PATH = regex(r"/(?:etc|usr|var|srv|opt|run|dev|mnt|lib|proc|sys|tmp|s?bin)/\S*")
_SWITCHES = ("true", "false", "yes", "no", "on", "off")

_EDGES = regex(r"([-+*#~.!$^&%@_]*)(.*?)((?:'s)?[-+*#~.!$^&%@]*)")
_JOINT = regex(r"[-_.#+]+")
_HUMP = regex(r"[A-Z]{2,}(?![a-z])|[A-Z]?[a-z]{2,}")
_NUMBERED = regex(r"(?:eth|bond|br|vlan|link|ring|node|drbd|md|dm|loop|sd[a-z]|vd[a-z]|watchdog|v)\d{1,3}")
_OPERATION_KEY = regex(r"(?<=[_#])(start|stop|monitor|promote|demote|notify|migrate_to|migrate_from)_\d{1,8}(?!\d)")
_ERROR_CLASS = regex(r"(?:[a-z]+\.)*[A-Z][A-Za-z]*(?:Error|Exception)")
_MAX_DIGITS = 3
_MAX_DIGITS_IN_WORD = 4
_FIGURE = regex(r"(?:0x)?[0-9a-f]{1,11}|\d{1,11}[a-z]{1,2}")
_REPEATED_MASK = regex(f"{MASK}(?:[ /]?{MASK})+")


@cache
def _plain_words() -> frozenset[str]:
    lines = Path(__file__).with_name("plain_words.txt").read_text("utf-8").splitlines()
    words = [word for line in lines if not line.startswith("#") for word in line.split()]
    words += [name.lower() for name in (*errno.errorcode.values(), *signal.Signals.__members__)]
    return frozenset(words)


class TextMask:
    """Removes the values from the texts of one cluster."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        """`names` are the cluster's own names, paths and addresses."""
        self._names = set(_UNSPECIFIC_ADDRESSES)
        self._words_of_names: set[str] = set()
        self.allow(names)

    def allow(self, names: Iterable[str]) -> None:
        """Add names. Their parts count as plain words, because other names are built from them."""
        for name in names:
            if name not in self._names and not name.isdecimal():
                self._names.add(name)
                parts = re.split(r"[\W_]+", name.lower())
                self._words_of_names.update(part for part in parts if not part.isdecimal())

    def text(self, text: str) -> str:
        """Return a text of an unknown program without its values."""
        lines = [self._without_values(line[:_MAX_LINE]) for line in redact(text).split("\n")]
        return _REPEATED_MASK.sub(MASK, "\n".join(lines))

    def known_message(self, text: str) -> str:
        """Like `text`, for a message that is known to have no data of an application. Its figures and states stay."""
        return _REPEATED_MASK.sub(MASK, self._words(redact(text)[:_MAX_LINE], keeps_figures=True))

    def _without_values(self, line: str, depth: int = 0) -> str:
        parts = []
        position = 0
        for match in _VALUE.finditer(line):
            if match["harmless"] or match["query"]:
                continue
            parts += [self._words(line[position : match.start()]), self._enclosed(match, depth)]
            position = match.end()
        return "".join([*parts, self._words(line[position:])])

    def _enclosed(self, match: re.Match[str], depth: int) -> str:
        if match["quote"]:
            return f"{match['quote']}{self._value(match['quoted'], depth)}{match['end']}"
        if match["equals"]:
            return f"{match['equals']}{self._value(match['assigned'], depth)}"
        items = match["items"].split(",")
        # Sentences have commas in parentheses too, but they consist of plain words, and seldom of single ones.
        if MASK not in self._words(match["items"]) and all(len(item.split()) > 1 for item in items):
            return match[0]
        return f"({','.join(self._value(item, depth) for item in items)}{match['closing']}"

    def _value(self, text: str, depth: int) -> str:
        value = text.strip()
        if not value or value in self._names or value in _SWITCHES or value == REDACTED:
            return text
        if self._is_own_subnet(value):
            return text
        if _SYSTEM_PATH.fullmatch(value):
            return self._words(text)
        # Programs quote the errors of others, and so does corotui.
        if " " in value and depth < _MAX_DEPTH and _ERROR_MESSAGE.search(value):
            return self._without_values(text, depth + 1)
        return text.replace(value, MASK)

    def _words(self, text: str, *, keeps_figures: bool = False) -> str:
        def masked(piece: re.Match[str]) -> str:
            if piece["harmless"] or (piece["digits"] and keeps_figures):
                return piece[0]
            if piece["address"]:
                is_own = piece["address"] in self._names or self._is_own_subnet(piece[0] + (piece["prefix"] or ""))
                return piece[0] if is_own else MASK
            if piece["query"]:
                return f"?{MASK}"
            if piece["digits"]:
                return MASK
            edges = _EDGES.fullmatch(piece["word"])
            assert edges is not None
            if self._is_harmless(edges[2], keeps_figures=keeps_figures):
                return piece[0]
            return f"{MASK}." if edges[3].endswith(".") else MASK

        return _PIECE.sub(masked, text)

    def _is_own_subnet(self, text: str) -> bool:
        """True for a subnet that contains an own address. It shows no more than the first bits of that address."""
        if "/" not in text:
            return False
        try:
            subnet = ip_network(text)
        except ValueError:  # also for a host with its prefix length, such as 10.0.0.9/24
            return False
        for name in filter(ADDRESS.fullmatch, self._names):
            with suppress(ValueError):  # a MAC address
                if ip_address(name) in subnet:
                    return True
        return False

    def _is_harmless(self, word: str, *, keeps_figures: bool) -> bool:
        if word in self._names or _ERROR_CLASS.fullmatch(word):
            return True
        word, at, place = word.partition("@")
        # A mail address can consist of plain words. Pacemaker appends the ID of a request to the node.
        if at and place not in self._names and not (keeps_figures and place.rpartition(".")[0] in self._names):
            return False
        digits = 0
        for part in _JOINT.split(_OPERATION_KEY.sub(r"\1", word)):
            if keeps_figures and _FIGURE.fullmatch(part):
                continue
            if part.isdecimal() and len(part) <= _MAX_DIGITS:
                digits += len(part)
            elif not self._is_plain(part):
                return False
        return digits <= _MAX_DIGITS_IN_WORD

    def _is_plain(self, word: str) -> bool:
        if len(word) <= 1:
            return word.isascii() or not word.isalnum()
        lower = word.lower()
        if lower in _plain_words() or lower in self._words_of_names or _NUMBERED.fullmatch(word):
            return True
        humps = _HUMP.findall(word)  # as in "ExecStart"
        return len(humps) > 1 and "".join(humps) == word and all(hump.lower() in _plain_words() for hump in humps)
