"""Sentences about the parts of a log that are missing."""

from corotui.logs.model import GapKind, LogGap

_GAPS = {
    GapKind.UNREACHABLE: "could not be read: {detail}",
    GapKind.NO_PRIVILEGES: "was read without root privileges, so lines may be missing",
    GapKind.NO_LOG: "has no readable log",
    GapKind.VOLATILE_JOURNAL: "keeps its journal only in memory, so a reboot erases it",
    GapKind.TRUNCATED: "{detail} was read only in part, because of a limit",
    GapKind.UNREADABLE: "{detail}",
    GapKind.YEAR_ASSUMED: "the year is assumed: {detail}",
    GapKind.ZONE_ASSUMED: "the time zone is assumed: {detail}",
    GapKind.CUT_LINES: (
        "lines in {detail} were cut off, as by a pager, so events are missing. "
        "Export the log again with `journalctl --no-pager --full`"
    ),
    GapKind.NOT_UNDERSTOOD: (
        "corotui did not understand {detail}, so events may be missing. "
        "Use the original log, or export it with `journalctl -o short-iso-precise`"
    ),
}
GAPS_OF_FILE = (GapKind.CUT_LINES, GapKind.NOT_UNDERSTOOD)
"""Gaps that all nodes in a file share. They are reported once, as a warning."""


def gap_text(gap: LogGap) -> str:
    """Describe one gap."""
    if gap.limit:
        return f"{gap.detail} was read only in part, because {gap.limit}"
    text = _GAPS[gap.kind].format(detail=gap.detail)
    return f"Warning: {text}." if gap.kind in GAPS_OF_FILE else text
