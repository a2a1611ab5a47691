"""Reads the journal and the log files around a moment. The nodes filter them, and limit the time and the size."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import field
from math import ceil, floor

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.commands import quote
from corotui.cluster.events import Purpose
from corotui.cluster.extent import Extent
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import excerpt, format_clock
from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of, parse_int
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.kinds import OWN_LINES
from corotui.diagnosis.log_context.novelty import LogSample, NewLine
from corotui.diagnosis.log_context.result import MAX_TEXT, LogExcerpt, Omission, OmissionKind, as_shown, new_lines_of
from corotui.errors import CorotuiError
from corotui.log_worker import in_log_worker
from corotui.logs.model import LogLine
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, read_script, read_text
from corotui.ssh.shell import Shell

_SCRIPT = FramedScript(
    f"own_lines={quote(OWN_LINES)}\n" + read_script("corotui.diagnosis.log_context", "query.sh"),
    name="log-context",
    topics=dict.fromkeys(("clock", "journal", "files", "cib-settings")),  # the result names what it lacks
    topic=Topic.LOGS,
    seconds=20.0,
    limit=8 << 20,
    section_limit=4 << 20,
    reuse_shell=True,
)
_TIME = r"(\d{1,11}(?:\.\d{1,9})?)"
_LINE = regex(rf"(?:(during|before|varied|uncompared) )?{_TIME} (?(1)(\d{{1,9}})(?:,{_TIME})? )(\S+) ?(.*)")
_UNIT = regex(r"[\w:.@\\-]+")
_MISSING = {
    "corotui-limit": OmissionKind.TOO_MANY_LINES,
    "corotui-begins": OmissionKind.JOURNAL_BEGINS,
    "corotui-suppressed": OmissionKind.SUPPRESSED,
    "corotui-cut": OmissionKind.FILE_CUT,
    "corotui-undated": OmissionKind.UNDATED,
    "corotui-archive": OmissionKind.COMPRESSED,
}
"""These words stand in place of a program in the lines that tell what is missing."""


@dataclass
class _Answers:
    """The parsed output of all nodes. It has secrets."""

    during: list[NewLine] = field(default_factory=list)
    before: list[LogLine] = field(default_factory=list)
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
            role, at, count, last, program, message = match.groups()
            line = LogLine(float(at) - ahead, node, program, message)
            if program in _MISSING:
                # Lines that journald has dropped before the period are not missing in it.
                if role != "before" or _MISSING[program] is OmissionKind.TOO_MANY_LINES:
                    self.omissions.append(_omission(_MISSING[program], node, message, ahead))
            elif role == "before":
                self.before.append(line)
            elif role == "varied":
                self.omissions.append(Omission(OmissionKind.TOO_MANY_KINDS, node, excerpt(program, MAX_TEXT)))
            elif role == "uncompared":
                uncompared.add(program)
                self.omissions.append(Omission(OmissionKind.TOO_MANY_SOURCES, node, excerpt(program, MAX_TEXT)))
            else:
                during.append(NewLine(line, int(count or 1), lasted=float(last or at) - float(at)))
        self.during += [item for item in during if item.line.program not in uncompared]


def _omission(kind: OmissionKind, node: str, detail: str, ahead: float) -> Omission:
    if kind is OmissionKind.TOO_MANY_LINES:
        return Omission(kind, node)
    if kind is OmissionKind.JOURNAL_BEGINS:
        return Omission(kind, node, format_clock((parse_int(detail) or 0) - ahead))
    return Omission(kind, node, excerpt(detail, MAX_TEXT))


async def read_new_lines(shells: Shells, focus: LogFocus) -> LogExcerpt:
    """Return the kinds of line that are new. A node that fails is an omission."""
    period = focus.period(time.time())
    answers = await _query(shells, "kinds", focus, period)
    sample = LogSample(period, answers.during, answers.before)
    return await in_log_worker(new_lines_of, focus, sample, answers.omissions)


async def read_all_lines(shells: Shells, focus: LogFocus, period: Extent) -> LogExcerpt:
    """Return the lines of a period. If there are too many, they are those nearest to the moment of the focus."""
    answers = await _query(shells, "lines", focus, period)
    ordered = sorted(answers.during, key=lambda item: item.line.at)
    lines = await in_log_worker(lambda: tuple(map(as_shown, ordered)))
    return LogExcerpt(focus, period, lines, len(lines), tuple(dict.fromkeys(answers.omissions)))


async def _query(shells: Shells, mode: str, focus: LogFocus, period: Extent) -> _Answers:
    async def run(shell: Shell) -> Mapping[str, OutputSection]:
        return await _SCRIPT.run(shell, mode, *_arguments(focus, period), purpose=Purpose.SECRET)

    results = await on_nodes(shells, run)
    answers = _Answers()
    for node, result in results.by_node.items():
        if isinstance(result, CorotuiError):
            answers.omissions.append(Omission(OmissionKind.UNREAD, node, excerpt(result.what, 120).rstrip(".")))
        else:
            await in_log_worker(answers.add, node, result)
    return answers


def _arguments(focus: LogFocus, period: Extent) -> Sequence[str]:
    until = ceil(period.until)
    at = until if focus.at is None else floor(min(max(focus.at, period.since), until))
    times = (round(time.time()), floor(period.since), at, until)
    skipped = [f"{item.since:.0f} {min(item.until, until):.0f}" for item in focus.unusual_periods]
    names = []
    paths = []
    units = []
    for config in focus.resources:
        unit, name, own_paths = config.log_arguments
        units.append(unit)
        names.append(name)
        paths.append(own_paths)
    matches = _journal_matches(units) if focus.is_narrow else ""
    return (*map(str, times), " ".join(skipped), *map(_as_list, (paths, names)), matches)


def _as_list(texts: Sequence[str]) -> str:
    return "\n".join(dict.fromkeys(filter(None, texts)))


def _journal_matches(units: Sequence[str]) -> str:
    """Return journalctl's matches for the lines of and about some units. The programs of agents are in Pacemaker's."""
    named = list(filter(_UNIT.fullmatch, units))
    own = [f"_SYSTEMD_UNIT={unit}" for unit in ("pacemaker.service", *named)]
    return " ".join((*own, *(f"+ UNIT={unit}" for unit in named)))
