"""Use corosync's log to find out why it fails to start, keep running, form a membership or apply a reload."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from corotui.logs.messages.dictionary import Message
from corotui.logs.messages.explain import explain_line, matches_entry
from corotui.patterns import regex

# Finding codes.
AUTHKEY = "authkey-missing"
NODELIST = "not-in-nodelist"
LOG = "log-directory-missing"
STATE = "state-directory"
RUNNING = "already-running"
VERSION = "config-version-lower"
NAME = "name-unresolved"
LIBRARY = "library-missing"
CONF = "conf-refused"

_TROUBLE = regex(r"\b(?:error|unable|cannot|can't|couldn't|could not|failed|invalid|refused|denied)\b", re.IGNORECASE)
_MAX_CAUSES = 3
_RELOAD_BEGAN = "reload-requested"


class Reason(NamedTuple):
    """A known log message that explains a startup failure."""

    code: str
    text: str
    """The matched part of the log line."""
    subject: str
    """The path, name or number that the message refers to, or ""."""


def match_reason(text: str) -> Reason | None:
    """Return the most specific startup failure message in `text`, or None."""
    found = explain_line(text, lambda message: "start" in message.prevents and bool(message.findings))
    return None if found is None else Reason(found.message.findings[0], found.sentence, found.subject)


def is_reload_applied(lines: Sequence[str]) -> bool:
    """Return True if the log shows no rejected setting since the last reload request."""
    began = max((number for number, line in enumerate(lines) if matches_entry(line, _RELOAD_BEGAN)), default=len(lines))
    return not any(explain_line(line, _is_refused_reload) for line in lines[began:])


def causal_lines(lines: Sequence[str]) -> tuple[str, ...]:
    """Return up to three log lines that explain why corosync failed, oldest first.

    Known causes are preferred, then lines that look like errors, then systemd's report of how the service exited, then
    any other non-routine lines. The result is empty if the log contains only routine messages.
    """
    entries = {line: found.message if (found := explain_line(line)) else None for line in lines}
    significant = [line for line in lines if (entry := entries[line]) is None or entry.is_significant]
    known = [line for line in significant if (entry := entries[line]) is not None and entry.prevents]
    ended = [line for line in significant if (entry := entries[line]) is not None and entry.role == "end"]
    errors = [line for line in significant if line not in ended and _TROUBLE.search(line)]
    chosen = known or errors or ended or significant
    newest_first = dict.fromkeys(reversed(chosen))
    return tuple(reversed(list(newest_first)[:_MAX_CAUSES]))


def _is_refused_reload(message: Message) -> bool:
    return "reload" in message.prevents
