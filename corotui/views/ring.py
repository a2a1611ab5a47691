"""Renders the Ring screen: each node's view of the membership, and the links, quorum device and events."""

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import field, replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.finding import MEMBER_MISSING, Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_age, format_clock, format_count, format_latency
from corotui.cluster.short_names import table_labels
from corotui.monitor.events.kinds import EventKind, Wording
from corotui.monitor.links import LINK_DOWN
from corotui.monitor.model import NodeView, Ring, RingEvent
from corotui.monitor.proxmox.pmxcfs import pmxcfs_summary
from corotui.monitor.quorum import members_without_device
from corotui.monitor.ready import ring_need
from corotui.monitor.stability.text import count_losses
from corotui.stack.pacemaker.status import Pacemaker
from corotui.views.findings import render_finding
from corotui.views.layout import (
    GLYPHS,
    STALE_AFTER,
    Piece,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    Value,
    faint,
    item,
    mark,
    sections,
    spread,
)
from corotui.views.table import Column, render_table
lazy from corotui.workflow.state import WorkflowState

_WIDE_CELL = 9
_NARROW_CELL = 3
_MAX_COLUMNS = 12
"""The largest cluster size at which the membership table has a separate column for each node."""
_MAX_ROWS = 32
"""The maximum number of node rows. Few clusters have more than 32 nodes."""
_FIXED_WIDTH = 16
"""The width, in terminal cells, of the age and votes columns, including the gaps between columns."""
_FOLDED_WIDTH = 50
"""The width, in terminal cells, of the column that summarizes a node's links."""
_GAP = 2
"""The number of spaces between two table columns."""
_MAX_EVENTS = 100
"""The number of most recent events that are shown."""
_IN_MATRIX = (LINK_DOWN, MEMBER_MISSING)


def render_ring(ring: Ring, history: Sequence[Row], context: RenderContext, stability: Sequence[Row] = ()) -> list[Row]:
    """Return the membership and the findings that it does not show, followed by the `stability` and the `history`."""
    findings: list[Row] = []
    for finding in ring.findings:
        if finding.severity is not Severity.OK and finding.code not in _IN_MATRIX:
            findings += render_finding(replace(finding, remedies=()), context)
    return [*sections(render_membership(ring, context), findings, stability), Row(context.rule("Events")), *history]


def render_membership(ring: Ring, context: RenderContext) -> list[Row]:
    """Return each node's view of the others, and a line for each link and for each service of the cluster stack."""
    return [
        *render_matrix(ring, context),
        *_render_links(ring, context),
        *render_quorum_services(ring, context),
        *_render_pacemaker_summary(ring, context),
        *_render_need(ring),
    ]


def render_quorum_services(ring: Ring, context: RenderContext) -> list[Row]:
    """Return the quorum device and /etc/pve, if the cluster has them."""
    summary = pmxcfs_summary(ring.nodes)
    pmxcfs = context.text(summary, first="/etc/pve    ", style=_pmxcfs_style(ring)) if summary else []
    return [*render_device(ring), *pmxcfs]


def render_operation_note(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return a note about the running operation, or no rows if there is none."""
    progress = state.progress
    if progress is None or not progress.running:
        return []
    operator = "" if progress.in_this_process else f" by {progress.operator or 'another corotui'}"
    steps = f", {progress.ended_steps} of {len(progress.steps)} steps done" if len(progress.steps) > 1 else ""
    text = f"{progress.title}: in progress{operator}{steps}. Nodes and services may be down temporarily."
    return context.text(text, first=mark("busy"))


def as_planned(line: StyledLine) -> StyledLine:
    """Return the line without red or failure marks, for outages that a running operation is expected to cause."""
    pieces = ((text.replace("✗", "◐"), "" if style == "broken" else style) for text, style in line.pieces)
    return StyledLine(*pieces)


# Nodes


def _daemon_column(heading: str, read: Callable[[NodeView], Value]) -> Column[NodeView]:
    """Return a table column whose cells are empty for nodes that are unreachable or are not running corosync."""
    return Column(heading, lambda node: read(node) if node.reachable and node.running else None, right_aligned=True)


_OPTIONAL_COLUMNS = (
    _daemon_column("members", lambda node: len(node.members)),
    _daemon_column("     ring", lambda node: node.ring_id),
    _daemon_column("retransmits", lambda node: node.retransmits),
    _daemon_column("lost tokens", lambda node: node.token_losses),
    _daemon_column("corosync", lambda node: node.corosync_version),
)
"""The columns of the membership table that are shown only if there is room for all of them."""


def _peer_column(peer: str, label: str, width: int) -> Column[NodeView]:
    """Return the column that shows each node's links to `peer`. Only a wide column shows latencies."""
    is_wide = width >= _WIDE_CELL
    if len(label) > width:
        label = f"…{label[1 - width :]}"  # the names of nodes usually differ at the end
    heading = label.ljust(width) if is_wide else label
    return Column(heading, partial(_render_peer, peer=peer, wide=is_wide))


def _render_name(node: NodeView, ring: Ring, labels: Mapping[str, str]) -> StyledLine:
    return StyledLine((labels[node.name], "strong" if node.name in ring.members else ""))


def render_matrix(ring: Ring, context: RenderContext) -> list[Row]:
    """Return a row for each reporting node, with a column for each peer.

    If the peers do not fit, or are too many to read, one column summarizes the links of each node, and nodes with
    problems come first. Remaining room goes to the optional columns.
    """
    names = [node.name for node in ring.nodes]
    labels = table_labels(names)
    name_width = max([9, *(len(labels[name]) for name in names[:_MAX_ROWS])])
    room = context.width - name_width - _FIXED_WIDTH
    peer_width = min(max(_WIDE_CELL, name_width), room // max(1, len(names)) - _GAP)
    nodes: Sequence[NodeView] = ring.nodes
    if len(names) > _MAX_COLUMNS or peer_width < _NARROW_CELL:
        nodes = sorted(ring.nodes, key=lambda node: _health(node, ring))[:_MAX_ROWS]
        link_columns = [Column("links", partial(_render_folded, ring=ring))]
        room -= _FOLDED_WIDTH
    else:
        link_columns = [_peer_column(name, label, peer_width) for name, label in labels.items()]
        room -= len(names) * (peer_width + _GAP)
    columns: list[Column[NodeView]] = [
        Column("to →", partial(_render_name, ring=ring, labels=labels)),
        *link_columns,
        Column("   age", partial(_render_age, context=context), right_aligned=True),
        Column("votes", lambda node: node.votes, right_aligned=True),
    ]
    if room >= sum(len(column.heading) + _GAP for column in _OPTIONAL_COLUMNS):
        columns += _OPTIONAL_COLUMNS
    head, *rows = render_table(columns, nodes, context)
    shown = [head]
    for row, node in zip(rows, nodes, strict=True):
        shown += item(node.name, [row], _render_problem(node, ring, context))
    if len(nodes) < len(names):
        rest = format_count(len(names) - len(nodes), "more node")
        shown += context.note(f"{rest} not shown. Run `corotui status --json` to list all nodes.")
    return shown


def _health(node: NodeView, ring: Ring) -> int:
    """Return a sort key: 0 if the node is not a working member, 1 if it has a link down, otherwise 2."""
    if node.name in ring.unchecked:
        return 2
    if not (node.reachable and node.running and node.quorate and not node.hung and node.name in ring.members):
        return 0
    return 2 if all(link.connected for link in ring.links_of(node)) else 1


def _render_folded(node: NodeView, ring: Ring) -> StyledLine:
    """Summarize a node's links: their count and latency range, or the links that are down."""
    links = ring.links_of(node)
    if not node.running or not node.reachable or not links:
        return StyledLine(GLYPHS["stale" if links else "none"])
    down = [f"{link.peer} link {link.link}" for link in links if not link.connected]
    if down:
        count = f" {len(links) - len(down)} of {len(links)} up; down: "
        return StyledLine(GLYPHS["partly"], count, (joined(down, most=8), "broken"))
    times = [link.latency for link in links if link.latency is not None]
    speed = f", {format_latency(min(times) / 1000)} to {format_latency(max(times) / 1000)}" if times else ""
    return StyledLine(GLYPHS["up"], f" all {len(links)} up{speed}")


def _render_peer(node: NodeView, peer: str, *, wide: bool) -> StyledLine:
    """Return the state of a node's links to one peer."""
    links = [link for link in node.links if link.peer == peer]
    up = [link for link in links if link.connected]
    best = min((link.latency for link in up if link.latency is not None), default=None)
    text = ""
    if peer == node.name:
        return StyledLine("    " if wide else "", GLYPHS["none"])
    if not node.running or not node.reachable:
        state = "stale" if node.links else "none"
    elif not links and not node.members:
        state = "none"  # the node has not answered, so nothing is known about its links
    elif not links:
        state = "up" if peer in node.members else "down"
    elif not up:
        state = "down"
        text = " lost"
    elif len(up) < len(links):
        state = "partly"
        text = f" {len(up)} of {len(links)}"
    else:
        state = "up"
        text = f" {latency_text(best)}"
    return StyledLine(GLYPHS[state], (text if wide else "", "broken" if state == "down" else ""))


def _render_age(node: NodeView, context: RenderContext) -> StyledLine:
    if not node.taken_at:
        return StyledLine(GLYPHS["none"])
    age = context.now - node.taken_at
    return StyledLine((format_age(age), "needs" if age >= STALE_AFTER else ""))


def _render_problem(node: NodeView, ring: Ring, context: RenderContext) -> list[Row]:
    state = "failed"
    if node.name in ring.unchecked:
        return []  # one finding covers all such nodes
    if not node.reachable:
        text = node.error or "unreachable over ssh"
    elif node.hung:
        text = "corosync is running but not responding"
    elif not node.running:
        state = "down"
        text = node.error or "corosync is not running"
    elif node.rejects_clients:
        text = node.error
    elif not node.quorate:
        quorum = "no quorum" if node.is_quorum_known else "quorum unknown"
        text = f"{quorum}; members: {joined(node.members) or 'none'}"
    elif ring.members and set(node.members) != set(ring.members):
        state = "needs"
        text = f"reports different members: {joined(node.members)}"
    else:
        return []
    return context.text(text, first=StyledLine("  ", mark(state)))


# Links


@dataclass(frozen=True, slots=True)
class LinkItem:
    """The subject of a link's row."""

    number: int

    def __str__(self) -> str:
        return f"link {self.number}"


def _render_links(ring: Ring, context: RenderContext) -> list[Row]:
    """Return a summary row for each link, followed by the error counters if no log was read."""
    rows: list[Row] = []
    for link in ring.links:
        paths: Piece = (f"{link.connected} of {link.paths} paths up", "needs")
        if link.connected == link.paths:
            paths = ("1 path up" if link.paths == 1 else f"all {link.paths} paths up", "context")
        rows.append(Row(StyledLine(f"link {link.link}      ", paths), LinkItem(link.link)))
    if ring.stability is not None and ring.stability.observed:
        return rows  # the counters count each end of each path, so they would contradict the figures of the last hour
    downs = [link.down_count for link in ring.links if link.down_count is not None]
    retransmits = [node.retransmits for node in ring.nodes if node.retransmits is not None]
    parts = [format_count(sum(downs), "link failure")] if downs else []
    parts += [f"{format_count(sum(retransmits), 'message')} retransmitted"] if retransmits else []
    if losses := max((node.token_losses or 0 for node in ring.nodes), default=0):
        parts.insert(0, count_losses(losses))
    if rows and parts:
        rows += context.note(f"since corosync started: {', '.join(parts)}")
    return rows


def latency_text(microseconds: int | None) -> str:
    """Return a formatted latency, or "" if none was measured."""
    return "" if microseconds is None else format_latency(microseconds / 1000)


def render_device(ring: Ring) -> list[Row]:
    """Return a row with the quorum device's host and the number of nodes that count its vote."""
    views = [node for node in ring.nodes if node.reachable and node.device is not None]
    devices = [view.device for view in views if view.device is not None]
    if not devices:
        return []
    names = {view.name for view in views} | (set(ring.unchecked) & set(ring.members))
    counted = names - members_without_device(views)
    state = StyledLine((f"vote cast on {len(counted)} of {len(names)} nodes", "needs"))
    if not all(view.is_quorum_known for view in views):
        state = faint("vote unknown")
    elif counted == names:
        state = faint(f"{format_count(max(device.votes or 0 for device in devices), 'vote')} cast on all nodes")
    head = f"qdevice {devices[0].algorithm} on {devices[0].host or '?'}   "
    return [Row(StyledLine(head, state))]


def render_pmxcfs(ring: Ring) -> StyledLine | None:
    """Return the state of /etc/pve on one line, if the cluster runs Proxmox VE."""
    summary = pmxcfs_summary(ring.nodes)
    return StyledLine(faint("/etc/pve "), (summary, _pmxcfs_style(ring))) if summary else None


def _pmxcfs_style(ring: Ring) -> StyleName:
    return "" if ring.pmxcfs_severity is Severity.OK else "needs"


# Pacemaker


def _render_pacemaker_summary(ring: Ring, context: RenderContext) -> list[Row]:
    if ring.pacemaker is None:
        return []
    style: StyleName = "" if ring.pacemaker_severity is Severity.OK else "needs"
    return item(Pacemaker, context.text(ring.pacemaker.summary, first="Pacemaker   ", style=style))


def _render_need(ring: Ring) -> list[Row]:
    need = ring_need(ring)
    if not need:
        return []
    return [Row(StyledLine("Upgrade     ", need.words), need)]


# Events


@dataclass(frozen=True, slots=True)
class Run:
    """An operation from the journal."""

    event: RingEvent = field(compare=False)
    """The operation with its result, which changes while the operation is selected or opened."""
    began: float
    """The Unix time at which the operation started."""
    until: float
    """The Unix time up to which events are attributed to this operation. Infinite while it is in progress."""


def render_history(
    events: Sequence[RingEvent], runs: Sequence[Run], opened: Container[Run], context: RenderContext
) -> list[Row]:
    """Return operations and events, newest first. `runs` must also be sorted newest first.

    The events of an operation are collapsed unless the operation is in `opened`.
    """
    rows: list[Row] = []
    for run in runs:
        after = [event for event in events if event.at > run.until]
        own = [event for event in events if run.began <= event.at <= run.until]
        events = [event for event in events if event.at < run.began]
        rows += render_events(after, context) if after else []
        parts = (run.event.detail, format_count(len(own), "event") if own else "")
        wording = Wording(run.event.text, ", ".join(filter(None, parts)))
        heading = RingEvent(run.began, EventKind.OPERATION, run.event.severity, stored_wording=wording)
        rows += item(run, render_events([heading], context))
        rows += render_events(own, context) if own and run in opened else []
    return rows + (render_events(events, context) if events or not rows else [])


def render_events(events: Sequence[RingEvent], context: RenderContext) -> list[Row]:
    """Return the time, text and detail of each event, newest first."""
    if not events:
        return context.note("No events yet.")
    rows: list[Row] = []
    for event in events[: -_MAX_EVENTS - 1 : -1]:
        first = StyledLine("  ") if event.severity is Severity.INFO else mark(event.severity)
        left = StyledLine((f"{format_clock(event.at)} ", "context"), first, event.text)
        right = faint(event.detail)
        if event.kind is EventKind.DIAGNOSED:
            rows.append(Row(left.truncate(context.width), event))  # `history` and the details have its evidence
        elif left.width + right.width + 2 <= context.width:
            rows.append(Row(spread(left, right, context.width), event))
        else:
            rows += item(event, [Row(left)], context.note(event.detail, first=" " * 11))
    return rows
