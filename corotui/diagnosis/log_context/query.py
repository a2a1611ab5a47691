"""Reads the journal and the log files around a moment. The nodes filter them, and limit the time and the size."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from enum import StrEnum
from math import ceil, floor

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.events import Purpose
from corotui.cluster.extent import Extent
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt
from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of, parse_int
from corotui.diagnosis.log_context.focus import LEAD, LogFocus
from corotui.diagnosis.log_context.novelty import LogSample, NewLine, find_new_lines
from corotui.diagnosis.log_context.selection import most_telling, without_bursts
from corotui.errors import CorotuiError
from corotui.monitor.model import LoggedLine
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_script, read_text
from corotui.ssh.shell import Shell
from corotui.stack.logs.last_errors import without_decoration

_SCRIPT = FramedScript(
    read_script("corotui.diagnosis.log_context", "query.sh"),
    name="log-context",
    topics=dict.fromkeys(("clock", "journal", "files", "cib-settings")),  # the result names what it lacks
    topic=Topic.LOGS,
    seconds=20.0,
    limit=8 << 20,
    section_limit=4 << 20,
    reuse_shell=True,
)
_LINE = regex(r"(?:(during|before|varied|uncompared) )?(\d{1,11}(?:\.\d{1,9})?) (?(1)(\d{1,9}) )(\S+) ?(.*)")
_LIMIT = "corotui-limit"  # stands in place of a program in the line at which the journal was cut
_MAX_TEXT = 400  # characters
_MAX_NEW_LINES = 200
_AFTERMATH = 5.0  # seconds after an earlier failure


class OmissionKind(StrEnum):
    """Why lines are missing. The values appear in JSON."""

    UNREAD = "unread"
    TOO_MANY_LINES = "too-many-lines"
    TOO_MANY_KINDS = "too-many-kinds"
    TOO_MANY_SOURCES = "too-many-sources"


@dataclass(frozen=True, slots=True)
class Omission:
    """A part of a node's logs that the result lacks."""

    kind: OmissionKind
    node: str
    detail: str = ""
    """The program or the file, or why the logs were not read."""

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

    def to_json(self) -> dict[str, object]:
        return {
            "since": self.period.since,
            "until": self.period.until,
            "lines": [line.to_json() for line in self.lines],
            "lines_read": self.total,
            "left_out": [omission.to_json() for omission in self.omissions],
        }


@dataclass
class _Answers:
    """The parsed output of all nodes. It has secrets."""

    during: list[NewLine] = field(default_factory=list)
    before: list[LoggedLine] = field(default_factory=list)
    omissions: list[Omission] = field(default_factory=list)

    def add(self, node: str, sections: Mapping[str, OutputSection]) -> None:
        settings = read_text(sections, "cib-settings")
        if isinstance(settings, Unread):  # a line could have a password that only the CIB reveals as one
            self.omissions.append(Omission(OmissionKind.UNREAD, node, settings.reason))
            return
        remember_secrets(settings)
        ahead = parse_int(str(read_text(sections, "clock"))) or 0
        for name in ("journal", "files"):
            text = read_text(sections, name)
            if isinstance(text, Unread):  # without all earlier lines, usual ones would be called new
                self.omissions.append(Omission(OmissionKind.UNREAD, node, text.reason))
            else:
                self._add_lines(node, text, ahead)

    def _add_lines(self, node: str, text: str, ahead: float) -> None:
        during = []
        uncompared = set()
        for match in filter(None, map(_LINE.fullmatch, lines_of(text))):
            role, at, count, program, message = match.groups()
            line = LoggedLine(float(at) - ahead, node, message, program)
            if program == _LIMIT:
                self.omissions.append(Omission(OmissionKind.TOO_MANY_LINES, node))
            elif role == "before":
                self.before.append(line)
            elif role == "varied":
                self.omissions.append(Omission(OmissionKind.TOO_MANY_KINDS, node, excerpt(program, _MAX_TEXT)))
            elif role == "uncompared":
                uncompared.add(program)
                self.omissions.append(Omission(OmissionKind.TOO_MANY_SOURCES, node, excerpt(program, _MAX_TEXT)))
            else:
                during.append(NewLine(line, int(count or 1)))
        self.during += [item for item in during if item.line.program not in uncompared]


async def read_new_lines(shells: Shells, focus: LogFocus) -> LogExcerpt:
    """Return the kinds of line that are new. A node that fails is an omission."""
    period = focus.period(time.time())
    answers = await _query(shells, "kinds", focus, period)
    found = await asyncio.to_thread(find_new_lines, focus, LogSample(period, answers.during, answers.before))
    lines = most_telling(focus, without_bursts(found), _MAX_NEW_LINES)
    omissions = answers.omissions
    for item in sorted(set(found) - set(lines), key=lambda item: item.line.at):
        omissions.append(Omission(OmissionKind.TOO_MANY_KINDS, item.line.node, excerpt(item.line.program, _MAX_TEXT)))
    total = sum(item.count for item in answers.during)
    return LogExcerpt(focus, period, tuple(map(_as_shown, lines)), total, tuple(dict.fromkeys(omissions)))


async def read_all_lines(shells: Shells, focus: LogFocus, period: Extent) -> LogExcerpt:
    """Return the lines of a period. If there are too many, they are those nearest to the moment of the focus."""
    answers = await _query(shells, "lines", focus, period)
    ordered = sorted(answers.during, key=lambda item: item.line.at)
    lines = await asyncio.to_thread(lambda: tuple(map(_as_shown, ordered)))
    return LogExcerpt(focus, period, lines, len(lines), tuple(dict.fromkeys(answers.omissions)))


def _as_shown(item: NewLine) -> NewLine:
    line = item.line
    text = excerpt(line.text.strip(), _MAX_TEXT)
    if line.program.startswith("/"):  # a file's line begins with its time
        text = without_decoration(text) or text
    return replace(item, line=replace(line, text=text, program=excerpt(line.program, _MAX_TEXT)))


async def _query(shells: Shells, mode: str, focus: LogFocus, period: Extent) -> _Answers:
    async def run(shell: Shell) -> Mapping[str, OutputSection]:
        return await _SCRIPT.run(shell, mode, *_arguments(focus, period), purpose=Purpose.SECRET)

    results = await on_nodes(shells, run)
    answers = _Answers()
    for node, result in results.by_node.items():
        if isinstance(result, CorotuiError):
            answers.omissions.append(Omission(OmissionKind.UNREAD, node, excerpt(result.what, 120).rstrip(".")))
        else:
            await asyncio.to_thread(answers.add, node, result)
    return answers


def _arguments(focus: LogFocus, period: Extent) -> Sequence[str]:
    until = ceil(period.until)
    at = until if focus.at is None else floor(min(max(focus.at, period.since), until))
    times = (round(time.time()), floor(period.since), at, until)
    skipped = [f"{trouble.since - LEAD:.0f} {trouble.until + _AFTERMATH:.0f}" for trouble in focus.earlier_troubles]
    names = []
    paths = []
    for config in focus.resources:
        _, name, own_paths = config.log_arguments
        names.append(name)
        paths.append(own_paths)
    return (*map(str, times), " ".join(skipped), "\n".join(paths), "\n".join(names))
