"""Renders the grid of services by nodes, for the Overview screen and for `corotui status`."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from string import digits
from typing import Final, NamedTuple

from corotui.classes import dataclass
from corotui.cluster.phrasing import excerpt, format_count, format_list
from corotui.cluster.short_names import table_labels
from corotui.cluster.text import display_width
from corotui.monitor.overview.grid import GridCell, GridRow, InstanceState, RowKind
from corotui.monitor.services.check_result import CheckOutcome
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.values import INFINITY, format_score
from corotui.views.layout import (
    EMPTY_LINE,
    GLYPHS,
    LazyRow,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    faint,
    item,
    mark,
)
lazy from corotui.monitor.overview.model import Overview

FENCE_DEVICES: Final = object()
"""The subject of the row that stands for the fence devices that are started and have not failed."""

_GAP = "  "
_FENCE = " fence"  # marks a fence device if the kinds have no column
_MAX_NAME = 28  # cells of the first column
_STATE = len("degraded")
_KIND = len("fence device")
_MIN_CELL = len("◐ promoting")
_MAX_CELL = 24
_MAX_NOTES = 2  # failures and blocked actions that are listed below a service
_MAX_REASON = 140  # characters
_NO_REASON = ("", "error", "failed")  # what crm_mon shows if the agent or systemd has given no reason

_STATE_LOOKS: dict[ServiceState, tuple[str, StyleName]] = {
    ServiceState.DOWN: ("failed", "broken"),
    ServiceState.UNKNOWN: ("old", "needs"),
    ServiceState.DEGRADED: ("needs", "needs"),
    ServiceState.UP: ("up", ""),
    ServiceState.DISABLED: ("none", "context"),
}
_CELL_LOOKS: dict[InstanceState, tuple[str, str, StyleName]] = {
    InstanceState.BLOCKED: ("failed", "blocked", "broken"),
    InstanceState.FAILED: ("failed", "failed", "broken"),
    InstanceState.UNKNOWN: ("old", "unknown", "needs"),
    InstanceState.PROMOTED: ("primary", "primary", "strong"),
    InstanceState.UNPROMOTED: ("up", "standby", ""),
    InstanceState.STARTED: ("up", "started", ""),
    InstanceState.BANNED: ("todo", "banned", "context"),
    InstanceState.STOPPED: ("todo", "stopped", "context"),
}
"""The glyph, word and style of each state that is not an action in progress."""
_MEMBER_LOOKS: dict[InstanceState, tuple[str, str, StyleName]] = {
    InstanceState.PROMOTED: ("primary", "member", "strong"),
    InstanceState.UNPROMOTED: ("todo", "waiting", "needs"),
    InstanceState.PROMOTING: ("busy", "joining", "accent"),
    InstanceState.DEMOTING: ("busy", "leaving", "accent"),
}
"""Galera's agent starts the server with the promotion, and stops it with the demotion."""
_CHECK_NOTES: dict[CheckOutcome, tuple[str, str, StyleName]] = {
    CheckOutcome.PASSED: ("done", "Its check passes on {node}.", ""),
    CheckOutcome.FAILED: ("failed", "Its check fails.", "broken"),
    CheckOutcome.NOT_RUN: ("needs", "Its check could not run.", "needs"),
    CheckOutcome.NOT_APPROVED: ("needs", "Its check is not approved.", "needs"),
    CheckOutcome.PENDING: ("todo", "Its check has no result yet.", "context"),
}


class GridItem(NamedTuple):
    """The subject of a row: a service, one of its resources, or leftover constraints."""

    service: str
    resource: str = ""
    constrained: str = ""
    """For a row of constraints, their key in `GridRow.leftovers`."""

    def __str__(self) -> str:
        if self.constrained:
            return f"Constraints of {self.constrained}"
        return f"{self.resource} in {self.service}" if self.resource else self.service


def render_state(row: GridRow) -> StyledLine:
    """Return the state of a row as a colored word."""
    return StyledLine((row.state_word, _STATE_LOOKS[row.state][1]))


def state_mark(state: ServiceState) -> StyledLine:
    """Return the glyph of a service's state, followed by a space."""
    return mark(_STATE_LOOKS[state][0])


def _look(cell: GridCell) -> tuple[str, str, StyleName]:
    if cell.fail_count and not cell.is_active:
        return "failed", "failed", "broken"
    own = _CELL_LOOKS.get(cell.state, ("busy", cell.state.value, "accent"))
    if cell.is_member:
        own = _MEMBER_LOOKS.get(cell.state, own)
    if cell.is_stale:
        return "old", f"last seen {own[1]}", "context"
    if cell.replica is not None and (look := _replica_look(cell.replica, own)):
        return look
    if cell.attribute is not None:
        name, value = cell.attribute
        return "todo", f"no {name}" if value is None else f"{name} is {value}", "context"
    return own


def _replica_look(replica: Replica, role: tuple[str, str, StyleName]) -> tuple[str, str, StyleName] | None:
    """Return None if the role says all that is known."""
    if replica.state is ReplicaState.BEHIND:
        return "needs", f"{replica.lag} behind".lstrip(), "needs"
    if replica.state.is_fault or replica.is_unanswered:
        return "needs", replica.state.text, "needs"
    if replica.is_unfit:
        return "needs", role[1], "needs"
    if replica.state is ReplicaState.CATCHING_UP:
        return "busy", replica.state.text, "accent"
    if replica.state is ReplicaState.IN_SYNC:
        return role[0], replica.state.text, role[2]
    return None


def render_cell(cell: GridCell | None, width: int = _MAX_CELL) -> StyledLine:
    """Return a cell with its lag, promotion score or sequence number, and its fail count, as far as they fit."""
    if cell is None:
        return EMPTY_LINE
    glyph, word, style = _look(cell)
    line = StyledLine(mark(glyph), (word, style))
    score = EMPTY_LINE if cell.score is None else faint(f", score {_short_score(cell.score)}")
    if cell.is_stale:
        score = EMPTY_LINE
    elif cell.sequence_number is not None:
        score = faint(f", seq {cell.sequence_number}")
    elif cell.replica is not None and cell.replica.state is not ReplicaState.UNKNOWN and not cell.replica.is_unfit:
        score = faint(f" {cell.replica.lag}".rstrip())
    elif cell.replica is not None and cell.replica.state.is_fault:
        score = EMPTY_LINE
    failures = EMPTY_LINE
    if 0 < cell.fail_count < INFINITY:
        failures = StyledLine((f" {cell.fail_count}×", "needs" if cell.is_active else "broken"))
    elif cell.fail_count and glyph != "failed":  # one failed start or stop sets the count to INFINITY
        failures = StyledLine((" (had failed)", "needs"))
    forms = [StyledLine(line, score, failures), StyledLine(line, failures)]
    if cell.is_stale:  # a cut would leave only "last seen"
        forms.append(StyledLine(mark(glyph), (word.replace("last seen", "was"), style)))
    if cell.sequence_number is not None:
        forms.insert(1, StyledLine(line, score))
    return next((form for form in forms if form.width <= width), line.truncate(width))


def _short_score(score: int) -> str:
    return format_score(max(-INFINITY, min(score, INFINITY))).replace("INFINITY", "INF")


@dataclass(frozen=True, slots=True)
class _Layout:
    """The widths of the columns. If `place` is not 0, a cell is only a glyph, and that column names the nodes."""

    nodes: tuple[str, ...]
    name: int
    kind: int
    place: int
    cell: int
    labels: Mapping[str, str]
    """The displayed name of each node."""


def _fit(overview: Overview, width: int) -> _Layout:
    """Return the widest layout that fits. The place of a service is never cut to make room for cells."""
    nodes = tuple(node.name for node in overview.nodes)
    labels = table_labels(nodes)
    names = [display_width(labels.get(row.name, row.name)) + 4 for row in overview.rows]
    names += [display_width(row.name + _FENCE) + 2 for row in overview.rows if row.kind is RowKind.FENCE_DEVICE]
    names += [display_width(part.name) + 4 for row in overview.rows for part in row.parts]
    name = min(max(len("service") + 2, *names), _MAX_NAME, width // 3)
    longest = max(map(display_width, labels.values()), default=0)
    room = width - name - len(_GAP) - _STATE
    count = max(1, len(nodes))
    cell = room // count - len(_GAP)
    if cell >= max(_MIN_CELL, longest):
        cell = min(cell, max(_MAX_CELL, longest))
        has_room = room - count * (cell + len(_GAP)) >= _KIND + len(_GAP)
        return _Layout(nodes, name, _KIND if has_room else 0, 0, cell, labels)
    place = max(len("32 nodes"), longest + 2)
    cell = min((room - place - 2 * len(_GAP)) // count, longest + 1)
    if cell < 1:
        return _Layout((), name, 0, max(place, room - len(_GAP)), 0, labels)
    return _Layout(nodes, name, 0, place, cell, labels)


def render_folded_grid(
    overview: Overview, context: RenderContext, is_open: Callable[[GridRow], bool], *, lists_devices: bool
) -> list[Row]:
    """Return the grid, in which the working fence devices share one row. `lists_devices` unfolds it."""
    devices = [row.name for row in overview.rows if row.is_working_device]
    if len(devices) <= 1:
        return render_grid(overview, context, is_open)
    listed = [row for row in overview.rows if not row.is_working_device]
    if lists_devices:
        listed += [row for row in overview.rows if row.is_working_device]
    rows = render_grid(replace(overview, rows=tuple(listed)), context, is_open)
    position = next((index for index, row in enumerate(rows) if row.about == GridItem(devices[0])), len(rows))
    summary = StyledLine(mark("up"), f"{len(devices)} fence devices started", faint(" ▾" if lists_devices else " ▸"))
    rows.insert(position, Row(summary, FENCE_DEVICES))
    return rows


def describe_leftovers(constraints: Sequence[str]) -> str:
    """Return the sentence about one entry of `GridRow.leftovers`."""
    return f"A move or ban command left {format_list(constraints, most=6)}."


def render_grid(overview: Overview, context: RenderContext, is_open: Callable[[GridRow], bool]) -> list[Row]:
    """Return the heading, and an item for each service. `is_open` decides whose resources are listed too."""
    if not overview.rows:
        return []
    layout = _fit(overview, context.width)
    rows = [Row(_render_heading(layout))]
    for row in overview.rows:
        shows_parts = bool(row.parts) and is_open(row)
        fold = faint(" ▾" if shows_parts else " ▸") if row.parts else EMPTY_LINE
        title = layout.labels.get(row.name, row.name)  # the connection to a remote node has that node's name
        name = StyledLine((title, "" if row.kind is RowKind.FENCE_DEVICE else "strong"))
        label = StyledLine(state_mark(row.state), name.truncate(layout.name - 2 - fold.width), fold)
        if row.kind is RowKind.FENCE_DEVICE and not layout.kind and label.width + len(_FENCE) <= layout.name:
            label = StyledLine(label, faint(_FENCE))
        subject = GridItem(row.name)
        rows.append(LazyRow(partial(_render_row, label, row, layout), subject))
        rows += item(subject, render_notes(row, context))
        for part in row.parts if shows_parts else ():
            label = StyledLine(("  └ ", "context"), part.name)
            rows.append(LazyRow(partial(_render_row, label, part, layout), GridItem(row.name, part.name)))
        for resource, constraints in row.leftovers.items():
            note = context.text(describe_leftovers(constraints), first=StyledLine("  ", mark("needs")))
            rows += item(GridItem(row.name, constrained=resource), note)
    return rows


def _render_heading(layout: _Layout) -> StyledLine:
    columns = [StyledLine("service").pad(layout.name), StyledLine("state").pad(_STATE)]
    if layout.kind:
        columns.append(StyledLine("kind").pad(layout.kind))
    if not layout.place:
        columns += [StyledLine(name).pad(layout.cell) for name in layout.labels.values()]
        return _joined(columns).styled("context")
    ends = [StyledLine(end).pad(layout.cell) for end in _column_names(layout.nodes, max(1, layout.cell - 1))]
    return _joined([*columns, StyledLine("on").pad(layout.place), StyledLine(*ends)]).styled("context")


def _column_names(nodes: Sequence[str], letters: int) -> list[str]:
    """Return the names if they fit, or else their numbers if those differ, or else their last letters."""
    names = [name.partition(".")[0] for name in nodes]
    numbers = [name.removeprefix(name.rstrip(digits)) for name in names]
    is_cut = any(len(name) > letters for name in names)
    if is_cut and all(numbers) and len(set(numbers)) == len(numbers):
        names = numbers
    return [name[-letters:] for name in names]


def _render_row(label: StyledLine, row: GridRow, layout: _Layout) -> StyledLine:
    columns = [label.pad(layout.name), render_state(row).pad(_STATE)]
    if layout.kind:
        columns.append(faint("" if row.kind is RowKind.PRIMITIVE else row.kind.value).pad(layout.kind))
    cells = [row.cells.get(name) for name in layout.nodes]
    if not layout.place:
        return _joined([*columns, *(render_cell(cell, layout.cell).pad(layout.cell) for cell in cells)])
    glyphs = [StyledLine(GLYPHS["todo" if cell is None else _look(cell)[0]]).pad(layout.cell) for cell in cells]
    return _joined([*columns, _render_place(row, layout.labels).pad(layout.place), StyledLine(*glyphs)])


def _render_place(row: GridRow, labels: Mapping[str, str]) -> StyledLine:
    """Return the node of the primary, or else the node of the only instance, or else the number of nodes."""
    promoted = [labels.get(name, name) for name, cell in row.cells.items() if cell.state is InstanceState.PROMOTED]
    if len(promoted) == 1 and any(cell.is_stale for cell in row.cells.values()):
        return StyledLine(mark("old"), (promoted[0], "context"))
    if len(promoted) == 1:
        return StyledLine(mark("primary"), (promoted[0], "strong"))
    active = [labels.get(name, name) for name, cell in row.cells.items() if cell.is_active]
    if not active:
        return faint("no node")
    return StyledLine(active[0] if len(active) == 1 else format_count(len(active), "node"))


def _joined(columns: Sequence[StyledLine]) -> StyledLine:
    separated = [part for column in columns for part in (_GAP, column)]
    return StyledLine(*separated[1:])


def render_notes(row: GridRow, context: RenderContext) -> list[Row]:
    """Return the sentences below a service: its check, blocked actions, failures, and who could take over."""
    rows: list[Row] = []

    def add(glyph: str, text: str, style: StyleName) -> None:
        rows.extend(context.text(text, style=style, first=StyledLine("  ", mark(glyph))))

    if row.check is not None:
        glyph, sentence, style = _CHECK_NOTES[row.check]
        add(glyph, sentence.format(node=row.check_node or "its node"), style)
    if row.blocked_shutdowns:
        add("failed", f"The shutdown of {format_list(row.blocked_shutdowns, most=2)} is blocked.", "broken")
    for action in row.blocked_actions[:_MAX_NOTES]:
        reason = f" by {excerpt(action.reason, _MAX_REASON)}" if action.reason else ""
        add("failed", f"The action {action.task} of {action.resource} is blocked{reason}.", "broken")
    for failure in row.failures[:_MAX_NOTES]:
        task = failure.task if failure.resource == row.name else f"{failure.resource} {failure.task}"
        reason = "" if failure.reason in _NO_REASON else f": {excerpt(failure.reason, _MAX_REASON)}"
        add("needs", f"{task} failed on {failure.node}{reason}", "needs")
    if len(row.failures) > _MAX_NOTES:
        add("needs", format_count(len(row.failures) - _MAX_NOTES, "more failed action"), "needs")
    for glyph, text, style in dict.fromkeys(_replica_notes(row)):
        add(glyph, text, style)
    if not row.is_managed and row.kind is RowKind.PROMOTABLE:
        add("needs", "Unmanaged, so there is no automatic failover.", "needs")
    elif row.successors:
        add("done", f"{format_list(row.successors, most=3)} could take over.", "")
    elif row.successors is not None:
        add("needs", f"No other node could take over {row.name} safely.", "needs")
    return rows


def _replica_notes(row: GridRow) -> Iterator[tuple[str, str, StyleName]]:
    for node, cell in sorted(row.cells.items()):
        replica = cell.replica or Replica()
        if replica.is_unanswered:
            yield "needs", f"The replication is unknown, because {replica.detail}.", "needs"
        elif replica.state.is_fault:
            yield "needs", f"{replica.describe(node)}.", "needs"
        elif replica.state in (ReplicaState.CATCHING_UP, ReplicaState.NOT_A_CANDIDATE):
            yield "todo", f"{replica.describe(node)}.", "context"
