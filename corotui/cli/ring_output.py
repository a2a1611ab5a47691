"""Prints the state of a cluster."""

import textwrap
from collections.abc import Sequence

from corotui.cli.output import Output
from corotui.cluster.phrasing import format_clock
from corotui.cluster.text import lines_of
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.overview.failover import describe_failover
from corotui.monitor.overview.model import Overview, make_overview
from corotui.monitor.overview.text import describe_votes
from corotui.monitor.services.coverage import (
    HOW_TO_ADD,
    describe_disabled_addresses,
    describe_no_failure,
    describe_untested_clients,
)
from corotui.monitor.verdict.model import Verdict
from corotui.stack.pacemaker.releases import describe_untested
from corotui.views.grid import render_folded_grid
from corotui.views.layout import RenderContext, plain_text, sections
from corotui.views.overview import render_nodes, render_stability
from corotui.views.ring import render_membership, render_quorum_services


def print_ring(out: Output, cluster: str, ring: Ring, *, now: float, causes: Sequence[RingEvent] = ()) -> None:
    """Print a summary line and the diagnosed causes, then the overview. Without services, or with -v, the links too."""
    context = out.context(now)
    overview = make_overview(ring)
    stability = lines_of(plain_text(render_stability(ring, context)))
    summary = textwrap.wrap(f"{cluster}: {ring_summary(ring, overview.verdict)}", context.width, break_on_hyphens=False)
    for event in causes:
        summary += textwrap.wrap(_describe_cause(event), context.width, break_on_hyphens=False)
    summary += [*textwrap.wrap(describe_failover(ring, now), context.width), *describe_votes(ring), *stability]
    if ring.pacemaker and (untested := describe_untested(ring.pacemaker.version)):
        summary.append(untested)
    clients = describe_disabled_addresses(ring) or _describe_untested_clients(ring, overview)
    summary += textwrap.wrap(clients, context.width)
    tables = _overview_lines(ring, overview, context, out.verbose)
    render_rest = render_quorum_services if tables and not out.verbose else render_membership
    rows = render_rest(ring, context)
    out.lines(summary, tables, lines_of(plain_text(rows).rstrip()))


def _describe_untested_clients(ring: Ring, overview: Overview) -> str:
    untested = describe_untested_clients(ring)
    if not untested or overview.verdict.has_fault:
        return ""
    lead = "" if overview.troubles else describe_no_failure(ring)
    return f"{lead} {untested} {HOW_TO_ADD if ring.services else ''}".strip()


def _describe_cause(event: RingEvent) -> str:
    cause = "Cause" if event.fields.is_certain else "Likely cause"
    return f"{cause}, as diagnosed at {format_clock(event.at)}: {event.fields.title}."


def _overview_lines(ring: Ring, overview: Overview, context: RenderContext, lists_devices: bool) -> list[str]:
    """Return the nodes and the grid with all resources, or no lines if the cluster has no services."""
    if not overview.rows:
        return []
    nodes = render_nodes(ring, overview.nodes, context)
    grid = render_folded_grid(overview, context, lambda _: True, lists_devices=lists_devices)
    return lines_of(plain_text(sections(nodes, grid)))


def ring_summary(ring: Ring, verdict: Verdict) -> str:
    """Describe the health, the number of members and the quorum state."""
    if not ring.any_reachable:
        return ring.silence_text
    if not ring.is_membership_known:
        return f"{verdict.summary}, membership unknown"
    return f"{verdict.summary}, {ring.member_count} nodes in the cluster, {ring.quorum_text}"
