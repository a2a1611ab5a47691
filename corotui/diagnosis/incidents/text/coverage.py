"""The sentences that describe which logs were read, and what is missing from them."""

from collections.abc import Iterator

from corotui.cluster.phrasing import format_datetime, format_list
from corotui.diagnosis.incidents.model import IncidentReport, OptionalRecord, UnreadRecord
from corotui.logs.gap_text import GAPS_OF_FILE, gap_text
from corotui.logs.model import GapKind, LogGap, NodeLogs
from corotui.strings import common_prefix

_RECORDS = {
    OptionalRecord.FENCE_HISTORY: "the fencing history",
    OptionalRecord.CONFIGURATION: "the changes of Pacemaker's configuration",
    OptionalRecord.PACKAGES: "the package changes",
    OptionalRecord.FILES: "the changed files",
    OptionalRecord.LOGINS: "the logins",
}


def coverage_text(report: IncidentReport) -> list[str]:
    """Describe which logs were read on each node, and what is missing."""
    general = [gap_text(gap) for gap in (*report.gaps, *_file_gaps(report))]
    names = [source.name for logs in report.nodes for source in logs.sources]
    common = common_prefix(names) if len(names) > 1 else ""
    folder = common[: common.rfind("/") + 1]
    by_node = [sentence for logs in report.nodes for sentence in _node_coverage(logs, folder)]
    by_node += [f"{item.node}: {unread_text(item)}" for item in report.unread]
    return [f"In {folder}", *by_node, *general] if folder else [*by_node, *general]


def _node_coverage(logs: NodeLogs, folder: str) -> Iterator[str]:
    times = [at for source in logs.sources for at in (source.first, source.last) if at is not None]
    if logs.sources:
        period = f", {format_datetime(min(times))} to {format_datetime(max(times))}" if times else ""
        names = [source.name.removeprefix(folder) for source in logs.sources]
        yield f"{logs.node}: {format_list(names, most=4)}{period}"
    elif not logs.gaps:
        yield f"{logs.node}: no log"
    for gap in logs.gaps:
        if gap.kind not in GAPS_OF_FILE:
            yield f"{logs.node}: {gap_text(gap)}"


def unread_text(unread: UnreadRecord) -> str:
    """Describe an optional record that is missing."""
    return f"{_RECORDS[unread.record]} could not be read, because {unread.tool or 'the query'} timed out"


def unreadable_nodes(report: IncidentReport) -> dict[str, LogGap]:
    """Return the nodes that did not deliver their logs or their journal, each with the reason."""
    kinds = (GapKind.UNREACHABLE, GapKind.UNREADABLE, GapKind.NO_LOG)
    return {logs.node: gap for logs in report.nodes for gap in reversed(logs.gaps) if gap.kind in kinds}


def has_unread_lines(report: IncidentReport) -> bool:
    """True if a file, or some of its lines, could not be read."""
    return bool(_file_gaps(report)) or any(gap.kind is GapKind.UNREADABLE for gap in report.gaps)


def _file_gaps(report: IncidentReport) -> list[LogGap]:
    gaps = [gap for logs in report.nodes for gap in logs.gaps if gap.kind in GAPS_OF_FILE]
    return list(dict.fromkeys(gaps))
