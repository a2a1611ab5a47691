"""Formatting of counts, lists and times for messages: "3 nodes", "a, b and c", "1.2 s", "07:12:03"."""

import time
from collections.abc import Mapping, Sequence, Sized
from typing import Final, Literal

from corotui.cluster.redaction import SECRET_CONTEXT, redact

MAX_NAMES = 8
"""The names that a sentence lists. Further names are only counted."""
FEW_NAMES = 4
"""The same limit for a title, a progress line or one clause among several."""
_PLURAL_VERBS = {"is": "are", "was": "were", "has": "have"}


def format_count(number: int, noun: str) -> str:
    """Format a number with its noun: "1 node", "3 nodes". The plural is always formed with "s"."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def format_list(items: Sequence[str], *, most: int | None = None) -> str:
    """Format a list as "a", "a and b" or "a, b and c". Several items after the first `most` are only counted."""
    if most is not None and len(items) > most + 1:
        items = [*items[:most], f"{len(items) - most} more"]
    if len(items) < 2:
        return "".join(items)
    return f"{', '.join(items[:-1])} and {items[-1]}"


def conjugate(verb: Literal["is", "was", "has"], subjects: Sized) -> str:
    """Return the form of a verb for its subjects: "is" for one, otherwise "are"."""
    return verb if len(subjects) == 1 else _PLURAL_VERBS[verb]


def format_by_node(texts: Mapping[str, str]) -> list[str]:
    """Return one sentence for each distinct text, with its nodes, such as "db1 and db2: corosync is not running."."""
    nodes_by_text: dict[str, list[str]] = {}
    for node, text in texts.items():
        nodes_by_text.setdefault(text.rstrip("."), []).append(node)
    return [f"{format_list(nodes)}: {text}." for text, nodes in nodes_by_text.items()]


def format_link(link: int | None, ends: Sequence[str]) -> str:
    """Return a phrase such as "link 0 to node3"."""
    links = "all links" if link is None else f"link {link}"
    if not ends:
        return links
    return f"{links} {'to' if len(ends) == 1 else 'between'} {format_list(ends, most=3)}"


def format_node_names(names: Sequence[str], node_count: int) -> str:
    """Summarize a subset of a cluster's `node_count` nodes as "all", a single name, or a count such as "3 nodes"."""
    if len(names) == node_count and node_count > 1:
        return "all"
    if len(names) <= 1:
        return "".join(names)
    return format_count(len(names), "node")


def format_age(seconds: float) -> str:
    """Format elapsed time as "4 s", "3 min", "2 h" or "5 days". A negative value is shown as zero."""
    elapsed = max(0, int(seconds))
    if elapsed < 60:
        return f"{elapsed} s"
    if elapsed < 3600:
        return f"{elapsed // 60} min"
    if elapsed < 48 * 3600:
        return f"{elapsed // 3600} h"
    return f"{elapsed // 86400} days"


def format_wait(since: float | None, limit: float | None, now: float) -> str:
    """Return the elapsed time and the timeout, if known, such as "4 s, timeout 38 s".

    `since` and `now` are Unix times, and `limit` is in seconds.
    """
    parts = [] if since is None else [format_span(now - since)]
    return ", ".join(parts if limit is None else [*parts, f"timeout {format_span(limit)}"])


def format_span(seconds: float) -> str:
    """Like `format_age`, but 90 s are not rounded to 1 min."""
    return f"{max(0, int(seconds))} s" if seconds < 120 else format_age(seconds)


def format_duration(seconds: float) -> str:
    """Format a duration as "0.04 s", "1.2 s", "38 s" or "4 min"."""
    if seconds < 0.1:
        return f"{seconds:.2f} s"
    if seconds < 10:
        return f"{seconds:.1f} s"
    return format_age(seconds)


def format_size(count: int) -> str:
    """Return a number of bytes such as "48 kB"."""
    for unit, size in (("GB", 10**9), ("MB", 10**6), ("kB", 10**3)):
        if count >= size:
            return f"{count / size:.0f} {unit}"
    return f"{count} B"


def format_latency(milliseconds: float) -> str:
    """Format a network latency as "0.21 ms" or "12 ms"."""
    return f"{milliseconds:.2f} ms" if milliseconds < 10 else f"{milliseconds:.0f} ms"


def format_clock(timestamp: float) -> str:
    """Format a Unix timestamp as "07:12:03", in the local time zone."""
    return time.strftime("%H:%M:%S", time.localtime(timestamp))


def format_minute(timestamp: float) -> str:
    """Format a Unix timestamp as "07:12", in the local time zone."""
    return time.strftime("%H:%M", time.localtime(timestamp))


def format_date(timestamp: float) -> str:
    """Format a Unix timestamp as "2026-12-19", in the local time zone."""
    return time.strftime("%Y-%m-%d", time.localtime(timestamp))


def format_datetime(timestamp: float) -> str:
    """Format a Unix timestamp as "2026-12-19 03:12:00", in the local time zone."""
    return time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(timestamp))


def excerpt(text: str, limit: int) -> str:
    """Return the redacted text as one line of at most `limit` characters, ending with "…" if it was truncated."""
    window = limit + SECRET_CONTEXT
    line = redact(text[:window]).replace("\r\n", " ").replace("\n", " ").replace("\t", " ")
    return line if len(text) <= window and len(line) <= limit else line[: limit - 1] + "…"


def last_part(text: str, limit: int) -> str:
    """Return the last `limit` characters of the redacted text, without blank space at either end."""
    return redact(text.strip()[-limit - SECRET_CONTEXT :])[-limit:].lstrip()


TIME_FORMS: Final = (
    "03:12 (most recent occurrence), 2h (2 hours ago; also s, m, d, w), yesterday, 2026-12-19, '2026-12-19 03:12' "
    "or a timestamp from a log"
)
"""The formats that `corotui.logs.past_times` accepts, for help texts and errors."""
