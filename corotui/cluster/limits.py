"""Limits on the size of output from nodes.

They ensure that a hostile or broken node cannot use more time or memory than the largest real cluster would.

corosync's own limits are in `conf/constants.py`. The limits here are the most that a node's tools print for a cluster
of that size, plus a margin. Excess output is dropped and reported.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from corotui.cluster.basis import inferred
from corotui.cluster.finding import OUTPUT_TOO_LARGE, TOOL_HUNG, Finding, Severity
from corotui.conf.size import find_excess
from corotui.errors import FileError

MAX_LINE: Final = 1_024
"""Maximum characters in a line of tool output. A cmap line has a key (up to 255 characters), a type, and a value that
fits on a corosync.conf line (510).
"""
MAX_LINES: Final = 20_000
"""Maximum lines in one response. Six statistics for 8 links to each of 384 nodes take 18,432 lines."""
MAX_NAME: Final = 255
"""Maximum characters in a node name. A host name has at most 255 bytes (RFC 1035)."""
MAX_LISTED: Final = 32
"""The maximum number of names listed in one message, and of findings of one kind. Further items are only counted."""


def check_size(data: bytes, limit: int, path: str) -> None:
    """Raise FileError if `data`, the content of the file at `path`, is longer than `limit` bytes."""
    if len(data) > limit:
        size = f"{limit >> 20} MiB" if limit >= 1 << 20 else f"{limit >> 10} KiB"
        raise FileError(path, f"is larger than the limit of {size}; check that this is the right file")


def bounded_lines(text: str, most: int = MAX_LINES) -> list[str]:
    """Return the first `most` lines of a text, each truncated to MAX_LINE characters. Lines end with LF or CRLF.

    The rest of the text is not split, so a million lines cost no more than `most` lines.
    """
    lines = text.split("\n", most)
    if len(lines) > most or not lines[-1]:
        lines.pop()
    return [line[:MAX_LINE].removesuffix("\r") for line in lines]


def bounded_conf(conf: bytes) -> tuple[bytes, tuple[str, ...]]:
    """Truncate a node's corosync.conf to the size limits. Return the content, and a warning if it was truncated."""
    excess = find_excess(conf)
    if excess is None:
        return conf, ()
    return conf[: excess.offset], (f"corosync.conf is larger than {excess.limit}; the rest was ignored",)


def joined(names: Sequence[str], separator: str = ", ", most: int = MAX_LISTED) -> str:
    """Join up to `most` names, followed by the only remaining name or a count of several."""
    if len(names) <= most + 1:
        return separator.join(names)
    return f"{separator.join(names[:most])} and {len(names) - most:,} more"


def beyond_limits(node: str, sentences: Iterable[str]) -> list[Finding]:
    """Return findings that report that a node's output is larger than a real node can produce."""
    why = "The excess was not checked. So much output is unusual, and may come from a broken or replaced tool."
    return _incomplete(OUTPUT_TOO_LARGE, node, sentences, why)


def hung_tools(node: str, sentences: Iterable[str]) -> list[Finding]:
    """Return findings for tools that timed out on a node."""
    return _incomplete(TOOL_HUNG, node, sentences, "The tool's output is missing, so these results may be incomplete.")


def _incomplete(code: str, node: str, sentences: Iterable[str], why: str) -> list[Finding]:
    # One bad answer, as from a node that is busy for a moment, does not show that the tool is faulty.
    basis = inferred(f"Run this check again. The fault lasts if {node} gives the same result.")
    return [Finding(Severity.WARNING, code, f"{node}: {text}.", node, why=why, basis=basis) for text in sentences]
