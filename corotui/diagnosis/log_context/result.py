"""The result of a look at the logs, from the nodes or from files. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from enum import StrEnum
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode
from corotui.cluster.extent import Extent, lasting
from corotui.cluster.phrasing import excerpt
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.novelty import LogSample, NewLine, find_new_lines
from corotui.diagnosis.log_context.selection import most_telling, without_bursts
from corotui.logs.errors.last_errors import gravity, without_decoration
from corotui.logs.model import LogLine

MAX_TEXT: Final = 400
"""The characters that are kept of a line."""
_MAX_NEW_LINES = 200


class OmissionKind(StrEnum):
    """Why lines are missing. The values appear in JSON."""

    UNREAD = "unread"
    TOO_MANY_LINES = "too-many-lines"
    TOO_MANY_KINDS = "too-many-kinds"
    TOO_MANY_SOURCES = "too-many-sources"
    JOURNAL_BEGINS = "journal-begins"
    SUPPRESSED = "suppressed"
    FILE_CUT = "file-cut"
    UNDATED = "undated"
    COMPRESSED = "compressed"


@dataclass(frozen=True, slots=True)
class Omission:
    """A part of a node's logs that the result lacks."""

    kind: OmissionKind
    node: str
    detail: str = ""
    """The program, the unit or the file, the time at which the journal begins, or why the logs were not read."""

    def to_json(self) -> dict[str, object]:
        return {"kind": self.kind.value, "node": self.node, "detail": self.detail}


@dataclass(frozen=True, slots=True)
class LogExcerpt:
    """Lines of all nodes, oldest first. Their secrets are removed."""

    focus: LogFocus
    period: Extent
    lines: tuple[NewLine, ...] = ()
    total: int = 0
    """The number of lines from which they were chosen."""
    omissions: tuple[Omission, ...] = ()

    def reduced_to(self, kept: Sequence[NewLine]) -> LogExcerpt:
        """Return the excerpt with some of its lines, and with an omission for the program of each other one."""
        dropped = set(self.lines).difference(kept)
        lines = [item.line for item in self.lines if item in dropped]
        more = [Omission(OmissionKind.TOO_MANY_KINDS, line.node, excerpt(line.program, MAX_TEXT)) for line in lines]
        return replace(self, lines=tuple(kept), omissions=tuple(dict.fromkeys((*self.omissions, *more))))

    def to_json(self) -> dict[str, object]:
        return {
            "since": self.period.since,
            "until": self.period.until,
            "failed_at": self.focus.at,
            "lines": [line.to_json() for line in self.lines],
            "lines_read": self.total,
            "left_out": [omission.to_json() for omission in self.omissions],
        }


@dataclass(frozen=True, slots=True)
class _StoredLine:
    at: float
    nodes: tuple[str, ...]
    source: str
    text: str
    count: int


@dataclass(frozen=True, slots=True)
class _StoredExcerpt:
    since: float
    until: float
    lines: tuple[_StoredLine, ...]
    lines_read: int
    left_out: tuple[Omission, ...]
    failed_at: float | None = None


def read_excerpt(document: object) -> LogExcerpt:
    """Return the excerpt whose `to_json` a report has stored. Raises the errors of `decode`, and ValueError."""
    stored = decode(_StoredExcerpt, document)
    lines = []
    for line in stored.lines[:_MAX_NEW_LINES]:
        node, *others = line.nodes
        logged = LogLine(line.at, node, excerpt(line.source, MAX_TEXT), excerpt(line.text, MAX_TEXT))
        lines.append(NewLine(logged, line.count, tuple(others), gravity(logged.text)))
    period = lasting(stored.since, stored.until)
    return LogExcerpt(LogFocus("", at=stored.failed_at), period, tuple(lines), stored.lines_read, stored.left_out)


def new_lines_of(focus: LogFocus, sample: LogSample, omissions: Sequence[Omission]) -> LogExcerpt:
    """Return the kinds of line in a sample that are new."""
    found = find_new_lines(focus, sample)
    lines = most_telling(focus, without_bursts(found), _MAX_NEW_LINES)
    total = sum(item.count for item in sample.during)
    whole = LogExcerpt(focus, sample.period, tuple(found), total, tuple(omissions))
    return replace(whole.reduced_to(lines), lines=tuple(map(as_shown, lines)))


def as_shown(item: NewLine) -> NewLine:
    """Return a line without its secrets."""
    line = item.line
    text = excerpt(line.text.strip(), MAX_TEXT)
    if line.program.startswith("/"):  # a file's line begins with its time
        text = without_decoration(text) or text
    return replace(item, line=replace(line, text=text, program=excerpt(line.program, MAX_TEXT)))
