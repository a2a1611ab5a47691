"""Bounds for what a node says: a hostile or broken one must not cost more than the largest real cluster would.

corosync's own limits are in `conf/constants.py`. Those here are what the tools of a node print at most about a ring of
that size, with a margin. What exceeds them is left out, and a sentence says so.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from corotui.cluster.finding import BEYOND_LIMITS, TOOL_HUNG, Finding, Severity
from corotui.conf.size import find_excess
from corotui.errors import FileError

MAX_LINE: Final = 1_024
"""Characters of one line of a tool. A cmap line is a key of 255, a type, and a value that fits a line of
corosync.conf (510)."""
MAX_LINES: Final = 20_000
"""Lines of one answer: six statistics for each of 8 links to each of 384 nodes are 18,432."""
MAX_NAME: Final = 255
"""Characters of a node's name: a host name has at most 255 bytes (RFC 1035)."""
MAX_LISTED: Final = 32
"""Names that one sentence lists, and findings of one kind, before the rest is only counted."""


def check_size(data: bytes, limit: int, path: str) -> None:
    """Raise FileError if `data`, the content of the file at `path`, is longer than `limit` bytes."""
    if len(data) > limit:
        size = f"{limit >> 20} MiB" if limit >= 1 << 20 else f"{limit >> 10} KiB"
        raise FileError(path, f"is larger than the limit of {size}; check that this is the right file")


def bounded_lines(text: str, most: int = MAX_LINES) -> list[str]:
    """Returns the lines of a text: at most `most`, each cut to MAX_LINE characters. CRLF ends a line as LF does.

    It reads no further than it has to: a million lines cost no more than `most`.
    """
    lines = text.split("\n", most)
    if len(lines) > most or not lines[-1]:
        lines.pop()
    return [line[:MAX_LINE].removesuffix("\r") for line in lines]


def bounded_conf(conf: bytes) -> tuple[bytes, tuple[str, ...]]:
    """Returns the beginning of a node's corosync.conf that no real one exceeds, and a sentence if that is not all."""
    excess = find_excess(conf)
    if excess is None:
        return conf, ()
    return conf[: excess.offset], (f"corosync.conf is larger than {excess.limit}; the rest was left out",)


def joined(names: Sequence[str], separator: str = ", ", most: int = MAX_LISTED) -> str:
    """Returns names in one text; after `most` of them only how many more there are."""
    if len(names) <= most:
        return separator.join(names)
    return f"{separator.join(names[:most])} and {len(names) - most:,} more"


def beyond_limits(node: str, sentences: Iterable[str]) -> list[Finding]:
    """Returns the findings for answers that are larger than a real node's can be."""
    why = "The rest is not judged. Few nodes say so much: a tool may be broken, or another answers for it."
    return _incomplete(BEYOND_LIMITS, node, sentences, why)


def hung_tools(node: str, sentences: Iterable[str]) -> list[Finding]:
    """Returns the findings for tools of a node that did not end in time."""
    return _incomplete(
        TOOL_HUNG, node, sentences, "What it would have said is missing from all that is concluded here."
    )


def _incomplete(code: str, node: str, sentences: Iterable[str], why: str) -> list[Finding]:
    return [Finding(Severity.WARNING, code, f"{node}: {each}.", node, why=why, certain=False) for each in sentences]
