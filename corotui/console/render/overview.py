"""Renders the problems and the nodes of the overview, for the Overview screen and for `corotui status`."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from corotui.cluster.finding import MEMBER_MISSING, Finding, Severity, worst_severity
from corotui.cluster.phrasing import format_clock, format_count
from corotui.cluster.short_names import table_labels
from corotui.console.render.layout import (
    EMPTY_LINE,
    STALE_AFTER,
    RenderContext,
    Row,
    StyledLine,
    StyleName,
    cut_rows,
    faint,
    item,
    mark,
)
from corotui.console.render.table import Column, render_table
from corotui.monitor.health import HealthKind, cluster_health, has_recurring_fault
from corotui.monitor.links import LINK_DOWN, without_links_of_absent_nodes
from corotui.monitor.model import LoggedLine, Ring
from corotui.monitor.overview.client_impact import describe_impact
from corotui.monitor.overview.failover import describe_failover
from corotui.monitor.overview.model import Overview, are_services_unread
from corotui.monitor.overview.nodes import NodeCondition, OverviewNode
from corotui.monitor.pacemaker_checks.codes import PACEMAKER_UNKNOWN, STANDBY_UNFIT, UNCLEAN
from corotui.monitor.services.age import stale_services_time
from corotui.monitor.services.coverage import (
    describe_disabled_addresses,
    describe_no_failure,
    describe_untested_clients,
)
from corotui.monitor.stability.text import describe_counts, describe_last_departure, describe_margin
from corotui.stack.logs.last_errors import without_decoration
lazy from corotui.diagnosis.doctor.guidance import Diagnosis

MAX_UNFOLDED_NODES: Final = 5
HEALTHY_NODES: Final = object()
"""The subject of the row that stands for the healthy nodes of a large cluster."""

_MAX_CAUSE_LINES = 3
_IN_GRID = ("replication-unknown", STANDBY_UNFIT)
_ASK_DOCTOR = "Run `corotui doctor` for the cause and the next step."
_STYLES: dict[Severity, StyleName] = {Severity.ERROR: "broken", Severity.WARNING: "needs"}


def render_problems(
    ring: Ring,
    overview: Overview,
    context: RenderContext,
    most: int,
    causes: Sequence[Row] = (),
    *,
    is_busy: bool = False,
) -> list[Row]:
    """Return the `most` worst findings on one line each, or else that no failure is reported.

    The rows of diagnosed `causes` take the place of the findings. No key is suggested while the console `is_busy`.
    """
    rows: list[Row] = []
    responded_at = max((node.taken_at for node in ring.nodes), default=0.0)
    if responded_at and context.now - responded_at >= STALE_AFTER:
        text = f"No node has responded since {format_clock(responded_at)}."
        rows += context.text(text, style="needs", first=mark("old"))
    if (taken_at := stale_services_time(ring, context.now)) is not None:
        text = f"The services are shown as they were at {format_clock(taken_at)}."
        rows += context.text(text, style="needs", first=mark("old"))
    failover = describe_failover(ring, context.now)
    if failover and not (causes and _is_blocked(ring)):  # a diagnosis says itself what Pacemaker is waiting for
        rows += context.text(failover, style="strong", first=mark("running"))
    if causes:
        rows += causes
    elif findings := _render_findings(ring, context, most):
        if not (rows or is_busy):  # otherwise the services are stale or changing
            rows += _render_impact(ring, context)
        rows += findings + ([] if failover or is_busy else context.note(_advice(overview, context), first="  "))
    elif not (rows or is_busy) and (disabled := describe_disabled_addresses(ring)):
        rows += context.text(disabled, style="needs", first=mark("needs"))
        rows += context.note(_ASK_DOCTOR, first="  ")
    is_explained = any(finding.code == PACEMAKER_UNKNOWN and finding.severity in _STYLES for finding in ring.findings)
    if are_services_unread(ring) and ring.any_reachable and not is_explained:
        rows += context.text(_why_unread(ring), style="needs", first=mark("old"))
    if rows or any(trouble.kind is not HealthKind.UNSTABLE for trouble in overview.troubles):
        return rows  # the past must not seem to explain a present trouble
    is_recurring = has_recurring_fault(ring)
    if not is_recurring:
        rows += _render_no_failure(ring, context)
    if ring.stability is not None and ring.stability.is_unstable:
        rows += context.text(describe_counts(ring.stability), style="needs", first=mark("needs"))
        if not (is_busy or is_recurring):  # a recurring fault gets a diagnosis
            rows += context.note(_ASK_DOCTOR, first="  ")
    elif ring.stability is not None and (departure := describe_last_departure(ring.stability)):
        rows += context.note(f"{departure} Run `corotui why` for the details.", first="  ")
    return rows


def _render_impact(ring: Ring, context: RenderContext) -> list[Row]:
    """Return the effect on clients of a problem that has no diagnosis. The header already names an outage."""
    if not ring.services:
        return []
    health = cluster_health(ring)
    has_outage = health.has(HealthKind.SERVICE_DOWN, HealthKind.NO_PRIMARY)
    impact = describe_impact(ring, health, has_pacemaker=True, has_outage=has_outage)
    return context.text(impact, style="strong", first="  ") if impact else []


def _advice(overview: Overview, context: RenderContext) -> str:
    if overview.troubles and overview.troubles[0].kind is HealthKind.CHECK_NOT_APPROVED:
        return f"Select the service and press {context.key('H')} to read and approve its check."
    return _ASK_DOCTOR


def _render_no_failure(ring: Ring, context: RenderContext) -> list[Row]:
    """A tick means verified, so it needs a check of every service. The rows of the services show those."""
    untested = describe_untested_clients(ring)
    if not untested:
        return context.text(describe_no_failure(ring), first=mark("done"))
    key = f" {context.key('H')} adds a check." if ring.services else ""
    return context.text(f"{describe_no_failure(ring)} {untested}{key}", first=mark("up"))


def _is_blocked(ring: Ring) -> bool:
    state = ring.pacemaker
    if state is None:
        return False
    unclean = [node.name for node in state.nodes if node.unclean]
    return not state.may_run_resources or any(failure.resource in unclean for failure in state.open_fence_failures)


def _render_findings(ring: Ring, context: RenderContext, most: int) -> list[Row]:
    """Return the findings that say more than the line about a failover and the notes in the grid."""
    shown_elsewhere: tuple[str, ...] = _IN_GRID
    if describe_failover(ring, context.now):
        shown_elsewhere += (UNCLEAN, LINK_DOWN, MEMBER_MISSING)
    findings = [item for item in without_links_of_absent_nodes(ring.findings) if item.code not in shown_elsewhere]
    return _render_headlines(
        sorted((item for item in findings if item.severity in _STYLES), key=_urgency), context, most
    )


def _render_headlines(findings: Sequence[Finding], context: RenderContext, most: int) -> list[Row]:
    if len(findings) == 1 and most > 1:
        (only,) = findings
        return cut_rows(context.text(only.what, style=_STYLES[only.severity], first=mark(only.severity)), most, context)
    rows = []
    for finding in findings[:most]:
        line = StyledLine(mark(finding.severity), (finding.headline, _STYLES[finding.severity]))
        rows.append(Row(line.truncate(context.width)))
    if len(findings) > most:
        more = faint(f"  +{len(findings) - most} more")
        rows[-1] = Row(StyledLine(rows[-1].line.truncate(context.width - more.width), more))
    return rows


def render_diagnosis(
    diagnosis: Diagnosis,
    context: RenderContext,
    most: int,
    *,
    offers_fix: bool,
    is_busy: bool,
    new_line: LoggedLine | None = None,
    new_count: int = 0,
) -> list[Row]:
    """Return the effect on clients, the first cause and the next step, then `most` lines about other problems.

    `new_line` is the most telling of `new_count` new log lines, if the cause is not known.
    """
    if not diagnosis.problems:
        return []
    first, *others = diagnosis.problems
    guidance = diagnosis.guidance
    impact = "" if diagnosis.has_loop else guidance.impact  # it changes with each attempt
    is_repeated = first.what.startswith(impact.removesuffix("."))
    rows = [] if is_repeated else context.text(impact, style="strong", first="  ")
    quote = [] if new_line is None else [_render_new_line(new_line, context)]
    rows += _render_cause(first, first.headline, context, _MAX_CAUSE_LINES - len(quote))
    effect = guidance.finding
    if effect is not None and effect.key != first.key and effect.what not in impact:
        # The next step is about it.
        rows += cut_rows(context.text(effect.headline, first="  "), _MAX_CAUSE_LINES, context)
    rows += quote
    if not is_busy:  # the step may be running
        rows += _render_step(diagnosis, context, offers_fix=offers_fix, new_count=new_count)
    return rows + _render_headlines(others, context, most)


def _render_new_line(line: LoggedLine, context: RenderContext) -> Row:
    """The line can be minutes older than the problem, so it needs its time."""
    label = faint(f"  New in the log at {format_clock(line.at)}: ")
    return Row(StyledLine(label, without_decoration(line.text)).truncate(context.width))


def _render_step(diagnosis: Diagnosis, context: RenderContext, *, offers_fix: bool, new_count: int) -> list[Row]:
    """Return the step with its key. The purpose of the key is left out if it would need a second row."""
    guidance = diagnosis.guidance
    label = StyledLine(("  Next step: ", "accent"))
    if new_count and (guidance.remedy is None or guidance.remedy.needs_search):
        lines = format_count(new_count, "new log line")
        keys = f"Press {context.key('o')} for {lines}, and {context.key('!')} for a shell."
        return context.text(f"find the cause. {keys}", first=label, indent=2)
    key, purpose = "Run `corotui doctor`", "for the instructions"
    if guidance.finding is None:
        purpose = "for the evidence"
    elif offers_fix:
        key, purpose = f"Press {context.key('f')}", "to see the plan"
    if not guidance.title:
        return context.text(f"{key} {purpose}.", first="  ") if diagnosis.is_complete else []
    rows = context.text(f"{guidance.title}. {key} {purpose}.", first=label, indent=2)
    return rows if len(rows) == 1 else context.text(f"{guidance.title}. {key}.", first=label, indent=2)


def render_earlier_diagnosis(
    diagnosis: Diagnosis, ring: Ring, context: RenderContext, most: int, *, is_busy: bool
) -> list[Row]:
    """Return the causes of a diagnosis whose symptoms have changed, with their time, beside the present findings."""
    causes = diagnosis.lasting_causes(ring)[:most]
    rows = [
        row
        for item in causes
        for row in _render_cause(item, f"At {format_clock(diagnosis.at)}: {item.headline}", context)
    ]
    if not rows:
        return []
    findings = _render_findings(ring, context, max(1, most - len(causes)))
    if worst_severity(ring.findings).rank < worst_severity(causes).rank:
        rows = [*findings, *rows]
    else:
        rows = [*rows, *findings]
    return rows if is_busy else rows + context.note(_ASK_DOCTOR, first="  ")


def _render_cause(finding: Finding, text: str, context: RenderContext, most: int = _MAX_CAUSE_LINES) -> list[Row]:
    rows = context.text(text, style=_STYLES[finding.severity], first=mark(finding.severity))
    return cut_rows(rows, most, context)


def render_stability(ring: Ring, context: RenderContext) -> list[Row]:
    """Return the disturbances of the last hour and the margin, or nothing until the logs have been read."""
    stability = ring.stability
    if stability is None or not any(view.running for view in ring.nodes):
        return []
    style: StyleName = "needs" if stability.is_unstable else ""
    margin = describe_margin(stability)
    return [*context.text(describe_counts(stability), style=style), *(context.text(margin) if margin else ())]


def _urgency(finding: Finding) -> tuple[bool, bool]:
    """Among findings of one severity, those about services come first, because clients notice them."""
    return finding.severity is not Severity.ERROR, not finding.code.startswith("resource-")


def _why_unread(ring: Ring) -> str:
    if ring.pacemaker is not None and ring.pacemaker.cib_problem is not None:
        return "Promotion scores and fail counts are unknown."
    if ring.pacemaker is not None and ring.pacemaker.is_unread:
        return f"Pacemaker: {ring.pacemaker.summary}."
    if ring.ha is not None:
        return "The status of Proxmox HA is unreadable or out of date, so its guests are unknown."
    return "The services have not been read yet."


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


def _render_remarks(node: OverviewNode, *, is_proxmox: bool) -> StyledLine:
    role = ""
    if node.is_dc:
        role = "HA master" if is_proxmox else "DC"
    elif node.pacemaker is not None and node.is_remote:
        role = "guest" if node.pacemaker.host_resource else "remote"
    if not node.is_unreachable:
        return faint(role)
    missing = "no sudo" if node.is_sudo_refused else "no SSH"
    if node.is_connecting:
        missing = "logging in"
    return StyledLine(faint(f"{role}, " if role else ""), (missing, "needs" if node.has_ssh_fault else "context"))


def render_nodes(
    ring: Ring,
    nodes: Sequence[OverviewNode],
    context: RenderContext,
    *,
    is_open: bool,
    is_cramped: bool = False,
    condition: Callable[[OverviewNode], StyledLine] = render_condition,
) -> list[Row]:
    """Return a row for each node. One row stands for the healthy nodes of a large cluster or a cramped screen."""
    healthy = [node for node in nodes if node.is_healthy]
    is_large = (is_cramped or len(nodes) > MAX_UNFOLDED_NODES) and len(healthy) > 1
    listed = list(nodes)
    if is_large:
        listed = [node for node in nodes if not node.is_healthy]
    first_count = len(listed)
    if is_large and is_open:
        listed += healthy
    labels = table_labels(node.name for node in nodes)
    columns: list[Column[OverviewNode]] = [
        Column("node", lambda node: StyledLine((labels[node.name], "strong"))),
        Column("state".ljust(len("! in standby")), condition),
    ]
    numbers = sorted({link.link for node in nodes for link in node.links})
    columns += [Column(f"link {number}", partial(_render_link, number=number)) for number in numbers]
    columns.append(Column("", partial(_render_remarks, is_proxmox=ring.is_proxmox)))
    heading, *lines = render_table(columns, listed, context)
    rows = [Row(row.line, node.name) for row, node in zip(lines, listed, strict=True)]
    if is_large:
        text = f"{format_count(len(healthy), 'node')} with all links up"
        summary = StyledLine(mark("up"), text, faint(" ▾" if is_open else " ▸"))
        rows[first_count:first_count] = item(HEALTHY_NODES, [Row(summary)])
    return [heading, *rows] if listed else rows
