"""A ring in rows: which nodes see each other as each of them reports it, its links, quorum device and events."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, replace
from functools import partial

from corotui.cluster.finding import Severity
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_age, format_clock, format_count, format_latency
from corotui.console.render.findings import render_finding
from corotui.console.render.layout import (
    GLYPHS,
    SPARKS,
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
from corotui.console.render.table import Column, render_table
from corotui.ring.event_kinds import EventKind, Wording
from corotui.ring.model import LinkView, NodeView, Ring, RingEvent
from corotui.ring.pacemaker import Pacemaker, Resource, Standing
from corotui.ring.ready import ring_need

_WIDE_CELL = 9
_NARROW_CELL = 3
_MAX_COLUMNS = 12
"""Nodes of the largest ring in which each node has a column."""
_MAX_ROWS = 32
"""Nodes with a row of their own. Few rings have more than 32."""
_FIXED_WIDTH = 16
"""Cells that the age and the votes take, with the gaps between the columns."""
_FOLDED_WIDTH = 50
"""Cells reserved for the summary of a node's links."""
_GAP = 2
"""Cells between two columns."""
_MAX_EVENTS = 100
"""Events that are shown, the newest."""


_MAX_SAMPLES = 120
"""Latencies kept of each link."""

Latencies = dict[int, deque[int]]
"""Latencies in microseconds, the oldest first: the means of each link over all nodes, by its number."""


def add_latencies(latencies: Latencies, ring: Ring) -> None:
    """Adds the latencies that a ring reports."""
    for link in ring.links:
        if link.latency is not None:
            latencies.setdefault(link.link, deque(maxlen=_MAX_SAMPLES)).append(link.latency)


def render_ring(ring: Ring, history: Sequence[Row], latencies: Latencies, context: RenderContext) -> list[Row]:
    """Returns the matrix of nodes, links, findings, and the rows of its history."""
    findings = [finding for finding in ring.findings if finding.severity is not Severity.OK]
    return [
        *sections(
            [
                *render_matrix(ring, context),
                *_render_links(ring, latencies, context),
                *_render_device(ring),
                *_render_above(ring, context),
                *_render_need(ring),
            ],
            [row for finding in findings for row in render_finding(replace(finding, remedies=()), context)],
            [Row(context.rule())],
        ),
        *history,
    ]


def as_planned(line: StyledLine) -> StyledLine:
    """Returns a line about nodes on which work is under way: what is broken there for now is not shown in red."""
    pieces = ((text.replace("✗", "◐"), "" if style == "broken" else style) for text, style in line.pieces)
    return StyledLine(*pieces)


# Nodes


def _daemon_column(heading: str, read: Callable[[NodeView], Value]) -> Column[NodeView]:
    """Return a column that has a value only for nodes whose corosync is running and was reached."""
    return Column(heading, lambda node: read(node) if node.reachable and node.running else None, right_aligned=True)


_OPTIONAL_COLUMNS = (
    _daemon_column("members", lambda node: len(node.members)),
    _daemon_column("     ring", lambda node: node.ring_id),
    _daemon_column("sent again", lambda node: node.retransmits),
    _daemon_column("lost tokens", lambda node: node.token_losses),
    _daemon_column("corosync", lambda node: node.corosync_version),
)
"""Columns that are shown if there is room for all of them."""


def _peer_column(peer: str, width: int) -> Column[NodeView]:
    """Return the column that shows each node's links to `peer`. Only a wide column shows latencies."""
    is_wide = width == _WIDE_CELL
    heading = peer[-width:].ljust(width) if is_wide else peer[-width:]
    return Column(heading, partial(_render_peer, peer=peer, wide=is_wide))


def _render_name(node: NodeView, ring: Ring) -> StyledLine:
    return StyledLine((node.name, "strong" if node.name in ring.members else ""))


def render_matrix(ring: Ring, context: RenderContext) -> list[Row]:
    """Return a row for each reporting node, with a column for each peer.

    If the peers do not fit, or are too many to read, one column summarizes the links of each node, and nodes with
    problems come first. Remaining room goes to the optional columns.
    """
    names = [node.name for node in ring.nodes]
    name_width = max([9, *map(len, names[:_MAX_ROWS])])
    room = context.width - name_width - _FIXED_WIDTH
    peer_width = min(_WIDE_CELL, room // max(1, len(names)) - _GAP)
    nodes: Sequence[NodeView] = ring.nodes
    if len(names) > _MAX_COLUMNS or peer_width < _NARROW_CELL:
        nodes = sorted(ring.nodes, key=lambda node: _health(node, ring))[:_MAX_ROWS]
        link_columns = [Column("its links", partial(_render_folded, ring=ring))]
        room -= _FOLDED_WIDTH
    else:
        link_columns = [_peer_column(name, peer_width) for name in names]
        room -= len(names) * (peer_width + _GAP)
    columns: list[Column[NodeView]] = [
        Column("to →", partial(_render_name, ring=ring)),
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
        shown += context.note(f"{rest} reported, and not shown here. `corotui status --json` lists all.")
    return shown


def _links_in_ring(node: NodeView, ring: Ring) -> Sequence[LinkView]:
    """Returns the links of a member to the other members; all links of a node that is none."""
    if node.name not in ring.members:
        return node.links
    members = frozenset(ring.members)
    return [link for link in node.links if link.peer in members]


def _health(node: NodeView, ring: Ring) -> int:
    """0 for a node that says nothing or has no part in the ring, 1 for one with a link that is down, 2 for others."""
    if not (node.reachable and node.running and node.quorate and not node.hung and node.name in ring.members):
        return 0
    return 2 if all(link.connected for link in _links_in_ring(node, ring)) else 1


def _render_folded(node: NodeView, ring: Ring) -> StyledLine:
    """Returns all links of a node in one phrase: how many are up and how fast, or which are not."""
    links = _links_in_ring(node, ring)
    if not node.running or not node.reachable or not links:
        return StyledLine(GLYPHS["stale" if links else "none"])
    down = [f"{link.peer} link {link.link}" for link in links if not link.connected]
    if down:
        count = f" {len(links) - len(down)} of {len(links)} up, not "
        return StyledLine(GLYPHS["partly"], count, (joined(down, most=8), "broken"))
    times = [link.latency for link in links if link.latency is not None]
    speed = f", {format_latency(min(times) / 1000)} to {format_latency(max(times) / 1000)}" if times else ""
    return StyledLine(GLYPHS["up"], f" all {len(links)} up{speed}")


def _render_peer(node: NodeView, peer: str, *, wide: bool) -> StyledLine:
    """Returns what a node sees of another one."""
    links = [link for link in node.links if link.peer == peer]
    up = [link for link in links if link.connected]
    best = min((link.latency for link in up if link.latency is not None), default=None)
    text = ""
    if peer == node.name:
        return StyledLine("    " if wide else "", GLYPHS["none"])
    if not node.running or not node.reachable:
        state = "stale" if node.links else "none"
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
    return StyledLine(GLYPHS[state], text if wide else "")


def _render_age(node: NodeView, context: RenderContext) -> StyledLine:
    if not node.taken_at:
        return StyledLine(GLYPHS["none"])
    age = context.now - node.taken_at
    return StyledLine((format_age(age), "needs" if age >= STALE_AFTER else ""))


def _render_problem(node: NodeView, ring: Ring, context: RenderContext) -> list[Row]:
    state = "failed"
    if not node.reachable:
        text = node.error or "does not answer over ssh"
    elif node.hung:
        text = "corosync runs but does not answer"
    elif not node.running:
        state = "down"
        text = node.error or "corosync does not run"
    elif node.refuses:
        text = node.error
    elif not node.quorate:
        text = f"has no quorum; its members are {joined(node.members) or 'none'}"
    elif ring.members and set(node.members) != set(ring.members):
        state = "needs"
        text = f"its members are {joined(node.members)}"
    else:
        return []
    return context.text(text, first=StyledLine("  ", mark(state)))


# Links


def _render_links(ring: Ring, latencies: Latencies, context: RenderContext) -> list[Row]:
    """Returns each link as a whole, what went wrong on them, and where there is room each pair of nodes on it."""
    rows: list[Row] = []
    for link in ring.links:
        sparkline = render_sparkline(latencies.get(link.link, ()), 13)
        paths: Piece = (f"{link.connected} of {link.paths} paths up", "needs")
        if link.connected == link.paths:
            paths = ("1 path up" if link.paths == 1 else f"all {link.paths} paths up", "context")
        line = StyledLine(
            f"link {link.link}   ", (f"{sparkline:<13}", "accent"), f"  {latency_text(link.latency):>8}   ", paths
        )
        rows.append(Row(line))
    downs = [link.down_count for link in ring.links if link.down_count is not None]
    retransmits = [node.retransmits for node in ring.nodes if node.retransmits is not None]
    parts = [format_count(sum(downs), "lost link")] if downs else []
    parts += [f"{format_count(sum(retransmits), 'message')} sent again"] if retransmits else []
    if rows and parts:
        rows += context.note(f"since corosync started: {', '.join(parts)}")
    return rows


def latency_text(microseconds: int | None) -> str:
    """Returns a latency in words; "" if none was measured."""
    return "" if microseconds is None else format_latency(microseconds / 1000)


def render_sparkline(values: Sequence[int], width: int) -> str:
    """Draws the last `width` values as heights, from the lowest value up to twice that or the highest."""
    last = list(values)[-width:]
    if not last:
        return ""
    lowest = min(last)
    span = max(max(last) - lowest, lowest, 1)
    return "".join(SPARKS[(value - lowest) * (len(SPARKS) - 1) // span] for value in last)


def _render_device(ring: Ring) -> list[Row]:
    """Returns a line for the quorum device: whose it is, and which nodes count its vote."""
    devices = [node.device for node in ring.nodes if node.reachable and node.device is not None]
    if not devices:
        return []
    counted = [device.votes for device in devices if device.votes]
    state = StyledLine((f"vote cast on {len(counted)} of {len(devices)} nodes", "needs"))
    if len(counted) == len(devices):
        state = faint(f"{format_count(max(counted), 'vote')} cast on all nodes")
    head = f"qdevice {devices[0].algorithm} on {devices[0].host or '?'}   "
    return [Row(StyledLine(head, state))]


# Pacemaker


def _render_above(ring: Ring, context: RenderContext) -> list[Row]:
    if ring.pacemaker is None:
        return []
    style: StyleName = "" if ring.above is Severity.OK else "needs"
    return item(Pacemaker, context.text(ring.pacemaker.summary, first="Pacemaker   ", style=style))


def _render_need(ring: Ring) -> list[Row]:
    need = ring_need(ring)
    if need is None:
        return []
    return [Row(StyledLine((f"It {need.words}", "needs")), need) if need else Row(faint(f"It is {need.words}"))]


def render_pacemaker(state: Pacemaker, context: RenderContext) -> list[Row]:
    """Returns the resources with where they run, and the nodes."""
    resources = [(each.name, _state_of(each), joined(each.nodes) or "nowhere", each.agent) for each in state.resources]
    nodes = [(node.name, node.state, "remote" if node.is_remote else "") for node in state.nodes]
    asked = f"{state.asked} said so {context.ago(state.taken_at)}."
    return sections(
        context.table(["resource", "state", "on", "agent"], resources) if resources else [],
        context.table(["node", "state", ""], nodes) if nodes else [],
        context.note(asked if state.standing is Standing.KNOWN else state.summary),
    )


def _state_of(resource: Resource) -> str:
    state = f"leads on {joined(resource.promoted)}" if resource.promoted else resource.state
    return state if resource.managed else f"{state}, not watched"


# Events


@dataclass(frozen=True, slots=True)
class Run:
    """What somebody did to the cluster, from the journal."""

    title: str
    """What was done: "Restart corosync on 3 nodes"."""
    operator: str
    """Who did it, as user@host; "" where nobody knows."""
    began: float
    """Unix seconds."""
    until: float
    """Unix seconds up to which changes of the ring are its own; infinite while it is in progress."""


def render_history(
    events: Sequence[RingEvent], runs: Sequence[Run], opened: Container[Run], context: RenderContext
) -> list[Row]:
    """Returns what was done and what happened, the newest first. What a run brought about is folded beneath it, unless
    it is among `opened`.

    `runs`: the newest first.
    """
    rows: list[Row] = []
    for run in runs:
        after = [event for event in events if event.at > run.until]
        own = [event for event in events if run.began <= event.at <= run.until]
        events = [event for event in events if event.at < run.began]
        rows += render_events(after, context) if after else []
        told = (f"by {run.operator}" if run.operator else "", format_count(len(own), "change") if own else "")
        detail = ", ".join(filter(None, told))
        heading = RingEvent(run.began, EventKind.OPERATION, stored_wording=Wording(run.title, detail))
        rows += item(run, render_events([heading], context))
        rows += render_events(own, context) if own and run in opened else []
    return rows + (render_events(events, context) if events or not rows else [])


def render_events(events: Sequence[RingEvent], context: RenderContext) -> list[Row]:
    """Returns the events, the newest first: time, what changed, what it means."""
    if not events:
        return context.note("No change is known yet.")
    rows: list[Row] = []
    for event in events[: -_MAX_EVENTS - 1 : -1]:
        first = StyledLine("  ") if event.severity is Severity.INFO else mark(event.severity)
        left = StyledLine((f"{format_clock(event.at)} ", "context"), first, event.text)
        right = faint(event.detail)
        if left.width + right.width + 2 <= context.width:
            rows.append(Row(spread(left, right, context.width), event))
        else:
            rows += item(event, [Row(left)], context.note(event.detail, first=" " * 11))
    return rows
