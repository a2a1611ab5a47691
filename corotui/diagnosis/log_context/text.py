"""The sentences about new log lines, for the commands and the console."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from corotui.cluster.phrasing import format_clock, format_count, format_list
from corotui.diagnosis.incidents.text.presentation import NEW_LINES
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.diagnosis.log_context.result import LogExcerpt, Omission, OmissionKind
from corotui.diagnosis.log_context.selection import most_telling
from corotui.logs.errors.last_errors import without_decoration

_MAX_REPORTED = 20
_MIN_QUOTE = 12  # characters; a shorter text can be part of an answer by chance


def short_source(item: NewLine) -> str:
    """Return the program of a line, or the name of its file."""
    return PurePosixPath(item.line.program).name


def describe_line(item: NewLine) -> str:
    """Return a line with its time, nodes, source and count."""
    line = item.line
    # The lines of one kind can differ in a number that matters, so the text is attributed only to its own node.
    nodes = f"{line.node} (similar on {', '.join(item.other_nodes)})" if item.other_nodes else line.node
    count = f" {item.count}×" if item.count > 1 else ""
    return f"{format_clock(line.at)} {nodes} {short_source(item)}{count}: {line.text}"


def first_few(excerpt: LogExcerpt, count: int, quoted: str) -> LogExcerpt:
    """Return the most telling lines, without those that an answer has already `quoted`."""
    lines = []
    for item in excerpt.lines:
        message = without_decoration(item.line.text)
        if len(message) < _MIN_QUOTE or message not in quoted:
            lines.append(item)
    return replace(excerpt, lines=tuple(most_telling(excerpt.focus, lines, count)))


def describe_heading(excerpt: LogExcerpt) -> str:
    if excerpt.focus.is_narrow:
        return f"New in the logs of the services since {format_clock(excerpt.period.since)}"
    return NEW_LINES


def describe_in_full(excerpt: LogExcerpt) -> list[str]:
    """Return all lines with their meaning and what is missing, for a report."""
    return [*map(describe_line, excerpt.lines), "", describe_meaning(excerpt), *describe_omissions(excerpt.omissions)]


def for_report(excerpt: LogExcerpt | None) -> LogExcerpt | None:
    """Return the lines that a report shows. It stores no others, because they can hold the data of other programs."""
    if excerpt is None or not excerpt.lines:
        return None
    return excerpt.reduced_to(most_telling(excerpt.focus, excerpt.lines, _MAX_REPORTED))


def describe_meaning(excerpt: LogExcerpt) -> str:
    since = format_clock(excerpt.period.since)
    return f"New means not logged in the hour before {since}. A new line need not be related to a failure."


def describe_omissions(omissions: Sequence[Omission]) -> list[str]:
    """Return a sentence for each reason why lines are missing."""
    groups: dict[tuple[OmissionKind, str], list[Omission]] = defaultdict(list)
    for omission in omissions:
        reason = omission.detail if omission.kind is OmissionKind.UNREAD else ""
        groups[omission.kind, reason].append(omission)
    return [_describe_group(group) for group in groups.values()]


def _describe_group(group: Sequence[Omission]) -> str:
    nodes = format_list(sorted({item.node for item in group} - {""}), most=3) or "the nodes"
    sources = sorted({item.detail for item in group} - {""})
    listed = format_list(sources, most=3)
    match group[0].kind:
        case OmissionKind.UNREAD:
            return f"Not read: logs of {nodes} ({group[0].detail})."
        case OmissionKind.TOO_MANY_LINES:
            return f"The log of {nodes} has too many lines, so the beginning or the end of the period is missing."
        case OmissionKind.TOO_MANY_KINDS:
            return f"Some lines of {listed or nodes} are left out, because too many are new."
        case OmissionKind.TOO_MANY_SOURCES:
            count = format_count(len(sources), "log")
            return f"Not read, to spare {nodes}: {count} ({listed})."
        case OmissionKind.JOURNAL_BEGINS:
            return f"The journal of {nodes} begins at {listed}, and no syslog file has the earlier lines."
        case OmissionKind.SUPPRESSED:
            return f"journald on {nodes} has dropped lines of {listed}, because they exceeded its rate limit."
        case OmissionKind.FILE_CUT:
            return f"Only the last 2 MB of {listed} on {nodes} were read. The beginning of the period is missing."
        case OmissionKind.UNDATED:
            return f"Not read: {listed} on {nodes} (changed in the period, but no line has a date that corotui knows)."
        case OmissionKind.COMPRESSED:
            return f"Not read: {listed} on {nodes} (compressed)."
