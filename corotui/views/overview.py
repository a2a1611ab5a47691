"""Renders the nodes and the stability for `corotui status`, and what the console shares with it."""

from collections.abc import Sequence
from functools import partial

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_count
from corotui.cluster.short_names import table_labels
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.monitor.stability.text import describe_counts, describe_margin
from corotui.views.layout import (
    EMPTY_LINE,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    faint,
    mark,
)
from corotui.views.picture.parts import describe_access
from corotui.views.table import Column, render_table

_SMALL_CLUSTER = 5  # nodes
_STYLES: dict[Severity, StyleName] = {Severity.ERROR: "broken", Severity.WARNING: "needs"}


def render_stability(ring: Ring, context: RenderContext) -> list[Row]:
    """Return the disturbances of the last hour and the margin, or nothing until the logs have been read."""
    stability = ring.stability
    if stability is None or not any(view.running for view in ring.nodes):
        return []
    style: StyleName = "needs" if stability.is_unstable else ""
    margin = describe_margin(stability)
    return [*context.text(describe_counts(stability), style=style), *(context.text(margin) if margin else ())]


def render_condition(node: OverviewNode) -> StyledLine:
    """Return the condition of a node, with a glyph."""
    severity = node.condition.severity
    glyph = "old" if node.condition is NodeCondition.UNKNOWN else severity
    return StyledLine(mark("up" if severity is Severity.OK else glyph), (node.condition, _STYLES.get(severity, "")))


def _render_link(node: OverviewNode, number: int) -> StyledLine:
    link = next((link for link in node.links if link.link == number), None)
    if link is None:
        return EMPTY_LINE
    if link.connected == link.peers:
        return StyledLine(mark("up"), "up")
    if not link.connected:
        return StyledLine(mark("failed"), ("down", "broken"))
    return StyledLine(mark("partly"), (f"{link.connected} of {link.peers}", "needs"))


def leader_word(ring: Ring) -> str:
    """Return the word for the node that coordinates the services."""
    return "HA master" if ring.is_proxmox else "DC"


def _render_remarks(node: OverviewNode, *, leader: str) -> StyledLine:
    role = ""
    if node.is_dc:
        role = leader
    elif node.pacemaker is not None and node.is_remote:
        role = "guest" if node.pacemaker.host_resource else "remote"
    if not node.is_unreachable:
        return faint(role)
    missing = describe_access(node)
    return StyledLine(faint(f"{role}, " if role else ""), (missing, "needs" if node.has_ssh_fault else "context"))


def render_nodes(ring: Ring, nodes: Sequence[OverviewNode], context: RenderContext) -> list[Row]:
    """Return a row for each node. In a large cluster, those with trouble come first, and a row counts the others."""
    healthy = [node for node in nodes if node.is_healthy]
    is_large = len(nodes) > _SMALL_CLUSTER and len(healthy) > 1
    listed = sorted(nodes, key=lambda node: node.is_healthy) if is_large else nodes
    labels = table_labels(node.name for node in nodes)
    columns: list[Column[OverviewNode]] = [
        Column("node", lambda node: StyledLine((labels[node.name], "strong"))),
        Column("state".ljust(len("! in standby")), render_condition),
    ]
    numbers = sorted({link.link for node in nodes for link in node.links})
    columns += [Column(f"link {number}", partial(_render_link, number=number)) for number in numbers]
    columns.append(Column("", partial(_render_remarks, leader=leader_word(ring))))
    rows = render_table(columns, listed, context)
    if is_large:
        summary = StyledLine(mark("up"), f"{format_count(len(healthy), 'node')} with all links up", faint(" ▾"))
        rows.insert(len(rows) - len(healthy), Row(summary))
    return rows
