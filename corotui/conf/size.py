"""Limits on the size of a corosync.conf. They bound the time and memory that parsing and checking take."""

from typing import Final, NamedTuple

from corotui.conf.constants import MAX_NODES
from corotui.errors import FileError

MAX_CONF_SIZE: Final = 256 << 10
"""The maximum file size in bytes. A file with 384 nodes and 8 links has 120 KiB."""
MAX_CONF_STATEMENTS: Final = 6_000
"""The maximum number of lines, not counting comments and blank lines. A file with 384 nodes and 8 links has 5,000."""
MAX_CONF_LINES: Final = 20_000
"""The maximum number of lines, including comments and blank lines."""
MAX_CONF_SECTIONS: Final = 1_000
"""The maximum number of sections, counted by their opening braces. This also limits the nesting depth."""


class Excess(NamedTuple):
    """The position at which corosync.conf exceeds a size limit."""

    offset: int
    """The number of bytes at the start of the file that are within the size limits."""
    line: int
    limit: str
    """The size limit that was exceeded, with its unit, such as "1,000 sections"."""


def find_excess(data: bytes) -> Excess | None:
    """Return the first point at which a corosync.conf exceeds a limit, or None."""
    offset = 0
    statements = 0
    sections = 0
    number = 0
    for number, line in enumerate(data[:MAX_CONF_SIZE].splitlines(keepends=True), 1):
        if line.lstrip()[:1] not in (b"", b"#"):
            statements += 1
            sections += line.count(b"{")
        if sections > MAX_CONF_SECTIONS:
            return Excess(offset, number, f"{MAX_CONF_SECTIONS:,} sections")
        if statements > MAX_CONF_STATEMENTS:
            return Excess(offset, number, f"{MAX_CONF_STATEMENTS:,} statements")
        if number > MAX_CONF_LINES:
            return Excess(offset, number, f"{MAX_CONF_LINES:,} lines")
        offset += len(line)
    if len(data) > MAX_CONF_SIZE:
        return Excess(MAX_CONF_SIZE, number, f"{MAX_CONF_SIZE >> 10} KiB")
    return None


def check_conf_size(data: bytes, path: str) -> None:
    """Raise FileError if the corosync.conf at `path` exceeds a limit."""
    if excess := find_excess(data):
        what = f"has more than {excess.limit}, which is too large for a corosync.conf (at most {MAX_NODES} nodes)"
        raise FileError(path, what, line=excess.line)
