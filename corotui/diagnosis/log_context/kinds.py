"""The kind of a log line: its program and its words, without what differs between repetitions. Pure."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from corotui.patterns import regex

Kind = tuple[str, ...]
"""The program, and then the words."""

OWN_LINES: Final = (
    r"^(corotui|systemd-(timedated|hostnamed)) "
    r"|^(systemd|dbus-daemon) .*(corotui-|systemd-(timedated|hostnamed)|freedesktop\.(timedate|hostname)1)"
    r"|^(sshd|sshd-session|sshd-auth|su|sudo|systemd-logind|\(systemd\)|\(sd-pam\)) "
    r"|^[^ ]+ pam_(unix|env|systemd)\([a-z-]+:session\)"
    r"|^systemd .*(session-c?[0-9]+\.scope|Session c?[0-9]+ of|UID [0-9])"
    r"|^systemd .*(user(-runtime-dir)?@|run-user-|user-[0-9]+\.slice)"
)
"""Matches "PROGRAM TEXT" of the lines that are never shown, in Python and in awk.

They are corotui's notes and units, the services that its queries start, and all logins. The arguments of sudo can be
passwords.
"""

_ANY = "#"
_MAX_LENGTH = 300  # characters, as in query.sh
_WORD = regex(r"[A-Za-z0-9]+")
_DATE_WORD = regex(r"\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b")
_RANDOM_ID = regex(r"(?:#|\b[0-9A-Fa-f]{4,12})(?:-(?:#|[0-9A-Fa-f]{4,12}\b)){2,}")
"""A part of a UUID can consist of letters alone. A check's client may have a new one each time."""
_NUMBERS = regex(r"#(?:[-+:.,/_ ]*#)+")
_ROTATION = regex(r"[.-]#$")
_MANY = 4  # different words in one place, from which that place counts as a variable
_NAMING_JOBS = ("systemd", "CRON", "CROND", "cron", "crond")
"""The one word in which their lines differ is the name of a job, which is what matters."""


def kind_of(program: str, text: str, node_names: Collection[str] = ()) -> Kind:
    """Return the kind of a line. The text may already have been masked by query.sh."""
    masked = _without_numbers(text)[:_MAX_LENGTH]
    masked = _WORD.sub(lambda word: _ANY if word[0] in node_names else word[0], masked)
    masked = _NUMBERS.sub(_ANY, _DATE_WORD.sub(_ANY, _RANDOM_ID.sub(_ANY, masked)))
    return (_ROTATION.sub("", _without_numbers(program)), *masked.split())


def _without_numbers(text: str) -> str:
    return _WORD.sub(lambda word: word[0] if word[0].isalpha() else _ANY, text)


class Templates:
    """The kinds of line in which one word varies, such as the path of a request or the name of a user."""

    def __init__(self, kinds: Iterable[Kind]) -> None:
        counts = Counter(template for kind in set(kinds) for template in _templates(kind))
        self._variable = {template for template, count in counts.items() if count >= _MANY}

    def general_form(self, kind: Kind) -> Kind:
        """Return the kind without the word that varies. Any other kind is returned as it is."""
        return next((template for template in _templates(kind) if template in self._variable), kind)


def _templates(kind: Kind) -> Iterator[Kind]:
    """Yield the kind without each of its words in turn. Too little would be left of a short line."""
    if kind[0] in _NAMING_JOBS or len(kind) < 4:
        return
    for position in range(1, len(kind)):
        yield (*kind[:position], "", *kind[position + 1 :])
