"""The passwords that this process has read from a CIB. They are kept in memory only, to remove them from all output."""

import html
import json
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path
from urllib.parse import quote

from corotui.cluster.password_syntax import Span
from corotui.patterns import regex

_MIN_LENGTH = 6
_MAX_LENGTH = 1024
_MAX_FORMS = 20_000
_COMMON_WORDS = (
    "password passwd passphrase secret administrator operator monitoring replication replicator database postgresql "
    "mariadb oracle system hacluster localhost default redhat debian ubuntu vagrant proxmox vmware fencing stonith"
)
"""Frequent passwords that also occur in ordinary logs."""
_CUT = regex(r"…|\.\.\.|[\"')\] ]{0,3}\r?$", re.MULTILINE)
"""Matches what follows a password that was truncated. Pacemaker truncates exit reasons without a mark."""
_JOINED_BEFORE = regex(r"(?<=\w)(?<!\s-\w)|(?<=\w[.-])")
_JOINED_AFTER = regex(r"[.-]?\w")


class KnownSecrets:
    """A set of passwords that can be found in any text. Any thread may use it."""

    def __init__(self) -> None:
        self._heads: Mapping[str, str] = {}  # each form of a password, and its shortest distinctive beginning
        self._by_start: Mapping[str, list[tuple[str, str]]] = {}  # the same, by the first _MIN_LENGTH characters
        self._lock = threading.Lock()
        self.version = 0
        """Increases when the set changes, which outdates cached results of `redact`."""

    def add(self, passwords: Iterable[str], names: Iterable[str]) -> None:
        """Add passwords, except those that ordinary text can contain.

        These are short passwords, and parts of `names` or of the message dictionary. Removing them would damage the
        text, and a reader could infer them from the gaps.
        """
        public = "\n".join(names)
        with self._lock:
            heads = dict(self._heads)
            for password in passwords:
                if password not in heads and _head(password, public):
                    heads |= {form: _head(form, public) or form for form in _forms(password[:_MAX_LENGTH])}
            if heads != self._heads:
                self._replace(dict(list(heads.items())[-_MAX_FORMS:]))

    def clear(self) -> None:
        """Forget all passwords."""
        with self._lock:
            self._replace({})

    def _replace(self, heads: Mapping[str, str]) -> None:
        by_start: dict[str, list[tuple[str, str]]] = {}
        for form, head in heads.items():
            by_start.setdefault(head[:_MIN_LENGTH], []).append((form, head))
        self._heads = heads
        self._by_start = by_start
        self.version += 1

    def _candidates(self, text: str) -> Iterator[tuple[str, str]]:
        """Yield the passwords whose first characters are in a text, with their distinctive beginnings."""
        by_start = self._by_start
        starts: Iterable[str] = by_start
        if len(text) < len(by_start):
            starts = {text[index : index + _MIN_LENGTH] for index in range(len(text))}
        for start in starts:
            if start in by_start and start in text:
                yield from by_start[start]

    def find(self, text: str) -> Iterator[Span]:
        """Yield the position of each password in a text, and of its beginning if the rest was cut off."""
        for password, head in self._candidates(text):
            start = text.find(head)
            while start >= 0:
                end = start + _matching_length(password, text[start : start + len(password)])
                is_complete = end - start == len(password)
                if (is_complete or _CUT.match(text, end)) and not _is_other_word(text, start, end):
                    yield start, end
                    start = text.find(head, end)
                else:
                    start = text.find(head, start + 1)


KNOWN_SECRETS = KnownSecrets()


def without_secrets(text: str, secrets: Iterable[str], placeholder: str) -> str:
    """Replace all forms of the given secrets in a text, even if they are short or ordinary words."""
    forms: set[str] = set()
    for secret in filter(None, map(str.strip, secrets)):
        forms |= _forms(secret) | {repr(secret)[1:-1], repr(secret.encode(errors="replace"))[2:-1], secret.strip('"')}
    longest_first = sorted(filter(None, forms), key=len, reverse=True)
    return re.sub("|".join(map(re.escape, longest_first)), placeholder, text) if longest_first else text


def _forms(password: str) -> set[str]:
    """Return a password as it appears in plain text, XML, JSON, a URL, a shell command and sudo's log."""
    return {
        password,
        html.escape(password, quote=False).replace('"', "&quot;"),
        json.dumps(password)[1:-1],
        quote(password, safe="", errors="replace"),
        password.replace("'", "'\\''"),
        password.replace("'", "'\"'\"'"),
        re.sub(r"([^\w./-])", r"\\\1", password),
        password.replace(" ", "#040"),
    }


def _head(password: str, public: str) -> str:
    """Return the shortest beginning of a password that is not ordinary text, or "" if there is none."""
    for length in range(_MIN_LENGTH, min(len(password), _MAX_LENGTH) + 1):
        head = password[:length]
        if head not in public and head.lower() not in _ordinary_text():
            return head
    return ""


@cache
def _ordinary_text() -> str:
    """Return the words of the cluster's logs and of corotui's output, mainly the message dictionary, in lower case."""
    tables = (Path(__file__).parents[1] / "logs/messages").glob("*.toml")
    texts = [table.read_text("utf-8") for table in tables]
    return "\n".join([_COMMON_WORDS, *texts]).lower()


def _matching_length(password: str, text: str) -> int:
    """Return the number of characters at the start of both texts that are equal."""
    for index, character in enumerate(text):
        if character != password[index]:
            return index
    return len(text)


def _is_other_word(text: str, start: int, end: int) -> bool:
    """True if a match of only letters or only digits is part of a longer word, or is a whole value such as a state."""
    found = text[start:end]
    is_word = found.isalpha() and found[1:].islower()
    if not is_word and not found.isdecimal():
        return False
    return found == text or bool(_JOINED_BEFORE.match(text, start) or _JOINED_AFTER.match(text, end))
