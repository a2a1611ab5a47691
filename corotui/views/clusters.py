"""Renders the cluster list: its header, its table, and the details of one cluster."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_clock, format_count
from corotui.views.labelled import LabelledText, render_entries
from corotui.views.layout import (
    BLANK_ROW,
    EMPTY_LINE,
    RenderContext,
    Row,
    StyledLine,
    faint,
    item,
    mark,
    sections,
    spread,
    table_row,
)
lazy from corotui.monitor.ring_shape import ring_shape
lazy from corotui.views.picture.draw import draw_ring
lazy from corotui.workflow.clusters import ClusterOverview

_HEADINGS = ("  cluster", "state", "checked", "directory")
_MAX_NAME = 26  # cells, with the mark
_MIN_STATE = 24  # cells below which the time gives way to the state
_MIN_PATH = 12  # minimum width of a useful path, in cells
_GAP = 2  # cells between two columns
_OLD_AFTER = 60.0  # seconds after which a status is shown with its age; polling many clusters takes half as long
_PURPOSE = "Set up a Corosync cluster, change it safely, and find out why it fails."
_EMBLEM = ("●━━━━━━━●━━━━━━━●", "╰━━━━━━━┷━━━━━━━╯")
_FIRST_STEPS = {
    "n": ("Create a cluster", "From machines that you can reach over ssh. They need only sshd."),
    "a": ("Adopt a running cluster", "Reads it through one of its nodes, and changes nothing."),
    "p": ("Practice", "Starts three real nodes on this machine."),
    "t": ("Take the tour", "Set up, break and repair a practice cluster, step by step."),
}

_Cells = tuple[StyledLine, ...]


def _render_first_steps(context: RenderContext) -> list[Row]:
    """Return what corotui is for, and an item for each way to begin. Its subject is its default key."""
    margin = " " * max(0, (context.width - len(_EMBLEM[0])) // 2)
    emblem = [Row(StyledLine(margin, (line, "accent"))) for line in _EMBLEM]
    steps = []
    for key, (title, about) in _FIRST_STEPS.items():
        first = StyledLine(" ", (context.key(key), "key"), "  ")
        rows = context.text(title, first=first, style="strong") + context.note(about, first=" " * first.width)
        steps.append(item(key, rows))
    return sections([BLANK_ROW, *emblem], context.text(_PURPOSE, first=" "), *steps)


def cluster_names(directories: Sequence[Path], seen: Mapping[Path, ClusterOverview]) -> dict[Path, str]:
    """Return the name of each cluster. The directory name is used until the cluster has been polled."""
    return {path: seen[path].name if path in seen else path.name for path in directories}


def summary_line(
    directories: Sequence[Path], seen: Mapping[Path, ClusterOverview], context: RenderContext
) -> StyledLine:
    """Return the header of the cluster list, with the number of clusters and the number that need attention."""
    # `seen` can contain clusters that no longer exist.
    answered = [seen[path] for path in directories if path in seen and not _is_old(seen[path], context)]
    waiting = len(directories) - len(answered)
    bad = sum(overview.severity in (Severity.ERROR, Severity.WARNING) for overview in answered)
    left = StyledLine(" ", ("corotui", "strong"), f"  {format_count(len(directories), 'cluster')}")
    if waiting:
        return spread(left, faint(f"checking {waiting} "), context.width)
    if not directories:
        return left
    needs = StyledLine((f"{bad} {'needs' if bad == 1 else 'need'} attention ", "broken"))
    return spread(left, needs if bad else faint("no problems "), context.width)


def cluster_rows(
    directories: Sequence[Path], seen: Mapping[Path, ClusterOverview], context: RenderContext
) -> list[Row]:
    """Return the table of the clusters, or instructions for getting started if there are none."""
    if not directories:
        return _render_first_steps(context)
    names = cluster_names(directories, seen)
    headings = tuple(map(faint, _HEADINGS))
    statuses = {path: _render_status(name, seen.get(path), context) for path, name in names.items()}
    widths = _column_widths([headings[:3], *statuses.values()], context.width)
    rows = [Row(table_row(headings[: len(widths)], widths))]
    for path, status in statuses.items():
        cells = (*status, faint(short_path(path, widths[-1])))
        rows.append(Row(table_row(cells[: len(widths)], widths), path))
    return rows


def _column_widths(statuses: Sequence[_Cells], total: int) -> list[int]:
    """The directory is left out first, and then the time."""
    name, state, checked = (max(cell.width for cell in column) for column in zip(*statuses, strict=True))
    name = min(name, _MAX_NAME)
    room = total - name - checked - 2 * _GAP
    if room - state - _GAP >= _MIN_PATH:
        return [name, state, checked, room - state - _GAP]
    if room >= _MIN_STATE:
        return [name, room, checked]
    return [name, max(1, room + checked + _GAP)]


def _render_status(name: str, overview: ClusterOverview | None, context: RenderContext) -> _Cells:
    if overview is None:
        return StyledLine(mark("busy"), name), faint("checking"), EMPTY_LINE
    # Show a time instead of an age, which would change the screen every second.
    checked = faint(format_clock(overview.at) if overview.ring or overview.error else "")
    if _is_old(overview, context):
        return StyledLine(mark("old"), name), StyledLine(f"{context.ago(overview.at)}: {overview.summary}"), checked
    return StyledLine(mark(overview.severity), name), StyledLine(overview.summary), checked


def render_cluster_details(
    path: Path, overview: ClusterOverview | None, context: RenderContext, height: int
) -> list[Row]:
    """Return the whole status of a cluster, and the picture of its ring. An old picture is dimmed."""
    entries = [LabelledText("Path", short_path(path, context.width), "context")]
    if overview is None:
        return render_entries(entries, context)
    entries.insert(0, LabelledText("State", overview.summary, most=height, glyph=overview.severity))
    is_old = _is_old(overview, context)
    if is_old:
        entries.insert(0, LabelledText("Old data", f"Checked {context.ago(overview.at)}.", "needs"))
    rows = render_entries(entries, context)
    if overview.ring is None:
        return rows
    picture = draw_ring(ring_shape(overview.ring), context.width, height - len(rows) - 1)
    return sections(rows, [Row(line.styled("context") if is_old else line) for line in picture.lines])


def _is_old(overview: ClusterOverview, context: RenderContext) -> bool:
    """True if a cluster's status is out of date, for example because another cluster was open or this machine slept."""
    return context.now - overview.at >= _OLD_AFTER


def short_path(path: Path, width: int) -> str:
    """Return the path with ~ for the home directory, truncated on the left to `width` characters."""
    home = Path.home()
    text = f"~/{path.relative_to(home)}" if path != home and path.is_relative_to(home) else str(path)
    return text if len(text) <= width else f"…{text[1 - width :]}"
