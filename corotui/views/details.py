"""Renders the details of a service or a node."""

from collections.abc import Mapping, Sequence
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import (
    format_age,
    format_clock,
    format_count,
    format_datetime,
    format_duration,
    format_list,
)
from corotui.conf.document import running_nodes
from corotui.monitor.model import NodeView, Ring, RingEvent
from corotui.monitor.overview.details import CandidateNode, NodeDetails, ServiceDetails, node_details, service_details
from corotui.monitor.overview.grid import GridRow, RowKind
from corotui.monitor.overview.model import Overview
from corotui.monitor.overview.nodes import OverviewNode
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.bootstrap import waiting_bootstrap
from corotui.stack.pacemaker.cib_history import AgentOperation, OperationResult
from corotui.stack.pacemaker.fencing import Coverage, CoverageGap, CoverageKind
from corotui.stack.pacemaker.resource_config import ActionOrder, Dependency, DependencyKind, Location, LocationRule
from corotui.stack.pacemaker.scheduler_output import Inspection
from corotui.stack.pacemaker.values import format_score
from corotui.views.grid import render_cell, render_notes, render_state, state_mark
from corotui.views.layout import RenderContext, Row, StyledLine, faint, mark, sections
from corotui.views.node_links import render_counters, render_links
from corotui.views.overview import render_condition
from corotui.views.ring import render_events
from corotui.views.table import Column, render_table
lazy from corotui.monitor.history.store import LinkMetrics

_INDENT = "  "
_MAX_EVENTS = 5
_DAY = 86400.0
_COVERAGE = {
    CoverageKind.WATCHDOG: "Pacemaker waits until the node's watchdog has reset it (SBD).",
    CoverageKind.CONTAINER: "Pacemaker restarts the node's virtual machine or container.",
    CoverageKind.FENCING_DISABLED: "Fencing is disabled.",
}
_GAPS = {
    CoverageGap.NO_DEVICE: "no fence device is configured",
    CoverageGap.NOT_LISTED: "it is not in the host list of {devices}",
    CoverageGap.DEVICE_DISABLED: "{devices} is disabled",
    CoverageGap.KDUMP_ONLY: "{devices} only detects a kernel crash",
    CoverageGap.BANNED: "constraints ban {devices} from all other nodes",
    CoverageGap.NOT_REPORTED: "the fencers do not list {devices} for it",
    CoverageGap.DEVICE_FAILED: "{devices} has failed",
    CoverageGap.LEVELS: "each fencing level needs a device that cannot be used ({devices})",
}
_RESULTS = {  # OCF resource agent API 1.1
    1: "error",
    2: "invalid parameter",
    3: "unimplemented",
    4: "no permission",
    5: "not installed",
    6: "not configured",
    7: "not running",
    8: "promoted",
    9: "promoted (failed)",
    190: "degraded",
    191: "promoted (degraded)",
}
_ACTIONS = {"start": "starts", "stop": "stops", "promote": "is promoted", "demote": "is demoted"}


def _section(title: str, rows: Sequence[Row]) -> list[Row]:
    return [Row(StyledLine((title, "accent"))), *rows] if rows else []


def _limited(rows: Sequence[Sequence[Row]], noun: str, context: RenderContext) -> list[Row]:
    """Return the rows of the first items, and the number of the others."""
    shown = [row for rows_of_item in rows[:MAX_LISTED] for row in rows_of_item]
    if len(rows) > MAX_LISTED:
        shown += context.note(format_count(len(rows) - MAX_LISTED, f"more {noun}"))
    return shown


def _pairs(values: Mapping[str, str]) -> str:
    """Return NAME=VALUE pairs, the form in which a secret is recognized by its name."""
    return "  ".join(f"{name}={value}" for name, value in list(values.items())[:MAX_LISTED])


# Services


@dataclass(frozen=True, slots=True)
class DescribedParts:
    """The rows that need a query of their own. `description.py` renders them."""

    errors: Sequence[Row] = ()
    replication: Sequence[Row] = ()
    differences_title: str = ""
    differences: Sequence[Row] = ()
    definitions: Mapping[str, Sequence[Row]] = frozendict()
    """By resource."""


NOT_DESCRIBED: Final = DescribedParts()


def render_service(
    row: GridRow,
    ring: Ring,
    overview: Overview,
    inspection: Inspection | None,
    context: RenderContext,
    *,
    has_notes: bool = True,
    described: DescribedParts = NOT_DESCRIBED,
) -> list[Row]:
    """Return what a service is, why it runs where it does, and its operations."""
    title = StyledLine(state_mark(row.state), (row.name, "strong"), "  ", render_state(row), faint(f"  {row.kind}"))
    head = [Row(title), *(render_notes(row, context) if has_notes else ())]
    if ring.pacemaker is None or row.kind is RowKind.GUEST:
        places = [Row(StyledLine(_INDENT, render_cell(cell), f" on {node}")) for node, cell in row.cells.items()]
        return head + places
    details = service_details(row, overview, ring.pacemaker, ring.cib, inspection)
    constraints = [context.text(*_describe_location(location)) for location in details.locations]
    constraints += [context.text(_describe_relation(relation)) for relation in details.relations]
    constraints += [context.text(_describe_order(order)) for order in details.orders]
    if settings := {name: item.value for name, item in details.settings.items() if name != "promotable"}:
        constraints.append(context.text(_pairs(settings)))
    return sections(
        [*head, *described.errors],
        _render_candidates(details.candidates, context),
        _section("Replication", [*_render_bootstrap(details, ring, context), *described.replication]),
        _section(described.differences_title, described.differences),
        _section("Resources", _render_resources(details, ring, described, context)),
        _section("Constraints", _limited(constraints, "constraint", context)),
        _section("Operations", _render_operations(details.operations, inspection, context)),
    )


def _render_bootstrap(details: ServiceDetails, ring: Ring, context: RenderContext) -> list[Row]:
    rows = []
    for resource in details.resources:
        if bootstrap := ring.cib and waiting_bootstrap(ring.cib, resource):
            awaited = format_list(bootstrap.awaited, most=4)
            text = f"The bootstrap waits for the sequence number of {awaited}. {bootstrap.describe_numbers()}."
            rows += context.text(text, style="needs", first=mark("needs"))
    return rows


def _render_candidates(candidates: Sequence[CandidateNode], context: RenderContext) -> list[Row]:
    def score(value: int | None) -> str:
        return "" if value is None else format_score(value)

    def state(candidate: CandidateNode) -> StyledLine:
        if candidate.cell is None and not candidate.node.is_healthy:
            return render_condition(candidate.node)
        return render_cell(candidate.cell)

    columns: list[Column[CandidateNode]] = [Column("node", lambda item: item.node.name), Column("state", state)]
    if any(item.score is not None for item in candidates):
        columns.append(Column("placement score", lambda item: score(item.score), right_aligned=True))
    if any(item.promotion_score is not None for item in candidates):
        columns.append(Column("final promotion score", lambda item: score(item.promotion_score), right_aligned=True))
    heading, *lines = render_table(columns, candidates, context)
    items = []
    for line, candidate in zip(lines, candidates, strict=True):
        attributes = context.note(_pairs(candidate.attributes), first=_INDENT) if candidate.attributes else []
        items.append([line, *attributes])
    return [heading, *_limited(items, "node", context)]


def _describe_location(location: Location) -> list[str]:
    origin = ", left by a move or ban command" if location.is_from_command else ""
    if location.rules:
        return [f"{location.resource} {_describe_rule(rule)} ({location.name}{origin})" for rule in location.rules]
    role = " as primary" if location.for_promotion else ""
    verb = "avoids" if location.score < 0 else "prefers"
    score = format_score(location.score)
    return [f"{location.resource} {verb} {location.node}{role}, score {score} ({location.name}{origin})"]


def _describe_rule(rule: LocationRule) -> str:
    verb = "avoids" if rule.score < 0 else "prefers"
    role = " as primary" if rule.for_promotion else ""
    score = f"from the attribute {rule.score_attribute}" if rule.score_attribute else format_score(rule.score)
    return f"{verb} a node{role} if {rule.condition}, score {score}"


def _describe_order(order: ActionOrder) -> str:
    first = f"{order.first} {_ACTIONS.get(order.first_action, order.first_action)}"
    then = f"{order.then} {_ACTIONS.get(order.then_action, order.then_action)}"
    if order.kind == "Serialize":
        return f"{then} before or after {first}, never simultaneously ({order.name})"
    optional = ", optional" if order.kind == "Optional" else ""
    return f"{then} after {first} ({order.name}{optional})"


def _describe_relation(relation: Dependency) -> str:
    dependent = f"the primary of {relation.dependent}" if relation.for_promotion else relation.dependent
    needed = f"the primary of {relation.needed}" if relation.needs_promoted else relation.needed
    if relation.kind is DependencyKind.APART:
        verb = "never runs with"
    else:
        verb = "runs with" if relation.is_mandatory else "prefers to run with"
    return f"{dependent} {verb} {needed} ({relation.name})"


def _render_resources(
    details: ServiceDetails, ring: Ring, described: DescribedParts, context: RenderContext
) -> list[Row]:
    devices = {device.name: device for device in ring.cib.devices} if ring.cib else {}
    items = []
    for resource in details.resources:
        words = [resource.name, resource.agent, "" if resource.managed else "unmanaged"]
        if (device := devices.get(resource.name)) and device.hosts:
            words.append(f"fences {format_list(device.hosts, most=8)}")
        definition = described.definitions.get(resource.name, ())
        name = context.text("  ".join(filter(None, words)), style="strong" if definition else "", indent=2)
        items.append([*name, *definition])
    return _limited(items, "resource", context)


# Operations


def _render_operations(
    operations: Sequence[AgentOperation], inspection: Inspection | None, context: RenderContext
) -> list[Row]:
    if not operations:
        return []
    columns: list[Column[AgentOperation]] = [
        Column("time", lambda item: faint(_format_time(item.action.at, context.now))),
        Column("node", lambda item: item.action.node),
        Column("resource", lambda item: item.action.resource),
        Column("action", lambda item: item.action.task),
        Column("result", _render_result),
        Column("took", _render_duration, right_aligned=True),
    ]
    heading, *lines = render_table(columns, operations, context)
    rows = [heading]
    for line, operation in zip(lines, operations, strict=True):
        rows.append(line)
        if operation.action.reason:
            rows += context.text(operation.action.reason, style="needs", first=_INDENT)
        errors = inspection.errors.get(operation.action, ()) if inspection else ()
        if errors is None:
            rows += context.note(f"The log of {operation.action.node} could not be read.", first=_INDENT)
        else:
            rows += context.text(*errors, first=faint(f"{_INDENT}log: "))
    return rows


def _format_time(at: float, now: float) -> str:
    if not at:
        return ""
    return format_clock(at) if now - at < _DAY else format_datetime(at)


def _render_duration(operation: AgentOperation) -> str:
    return "" if operation.result is OperationResult.PENDING else format_duration(operation.action.seconds)


def _render_result(operation: AgentOperation) -> StyledLine:
    action = operation.action
    if operation.result is OperationResult.PENDING:
        return StyledLine(mark("busy"), ("running", "accent"))
    if operation.result is OperationResult.OK:
        return StyledLine(mark("done"), "ok")
    result = "timed out" if action.timed_out else _RESULTS.get(action.exit_code, f"exit code {action.exit_code}")
    return StyledLine(mark("failed"), (result, "broken"))


# Nodes


@dataclass(frozen=True, slots=True)
class NodeBackground:
    """What is known about a node besides the state of the cluster."""

    facts: NodeFacts | None = None
    events: Sequence[RingEvent] = ()
    """The recent events of the whole cluster."""
    figures: "LinkMetrics | None" = None
    is_preview: bool = False
    """True to leave out the node's problems and its raw counters."""


def render_node_details(
    node: OverviewNode,
    ring: Ring,
    overview: Overview,
    inspection: Inspection | None,
    context: RenderContext,
    background: NodeBackground = NodeBackground(),  # noqa: B008 - immutable
) -> list[Row]:
    """Return a node's software, addresses, services, links, events, fencing, attributes and operations."""
    details = node_details(node, overview, ring.pacemaker, ring.cib, inspection)
    head = [Row(StyledLine((node.name, "strong"), "  ", render_condition(node)))]
    view = next((view for view in ring.nodes if view.name == node.name), None)
    if not background.is_preview:
        head += _render_problems(node.name, view, ring, context)
    links: list[Row] = []
    if view is not None:
        head += _render_facts(view, ring, background.facts, context)
    if view is not None and view.reachable and view.running:
        links = render_links(view, context, background.figures)
        links += [] if background.is_preview else render_counters(view, context)
    events = [event for event in background.events if node.name in (event.node, *event.fields.nodes)][-_MAX_EVENTS:]
    services = [(row.name, render_cell(cell)) for row, cell in details.instances]
    heading, *lines = context.table(["service", "state"], services[:MAX_LISTED])
    if len(services) > MAX_LISTED:
        lines += context.note(format_count(len(services) - MAX_LISTED, "more service"))
    return sections(
        head,
        [heading, *lines] if lines else [],
        links,
        _section("Events", [Row(row.line) for row in render_events(events, context)] if events else []),
        _section("Fencing", _render_fencing(details, context)),
        _section("Attributes", context.text(_pairs(details.attributes)) if details.attributes else []),
        _section("Operations", _render_operations(details.operations, inspection, context)),
    )


def _render_problems(name: str, view: NodeView | None, ring: Ring, context: RenderContext) -> list[Row]:
    rows: list[Row] = []
    for finding in ring.findings:
        if finding.node == name:
            rows += context.text(f"{finding.what} {finding.why}".strip(), first=mark(finding.severity))
    if not rows and view is not None and view.error:
        return context.text(view.error, style="broken")
    return rows


def _render_facts(view: NodeView, ring: Ring, facts: NodeFacts | None, context: RenderContext) -> list[Row]:
    software = [f"corosync {view.corosync_version}" if view.corosync_version else ""]
    if ring.pacemaker is not None and ring.pacemaker.version:
        software.append(f"Pacemaker {ring.pacemaker.version.partition('-')[0]} on the DC")
    system = [facts.os.name, f"kernel {facts.os.kernel}" if facts.os.kernel else ""] if facts else []
    booted_at = ring.stability.booted_at.get(view.name) if ring.stability and view.reachable else None
    if booted_at is not None:
        system.append(f"up for {format_age(max(60.0, context.now - booted_at))}")
    listed = (entry for other in ring.nodes for entry in running_nodes(other.settings, ()))
    own = next((entry for entry in listed if entry.label == view.name or entry.nodeid == (view.node_id or 0)), None)
    addresses = [f"{address} (link {link})" for link, address in own.addresses.items()] if own else []
    membership = []
    if view.is_responding:
        membership.append("" if view.node_id is None else f"node ID {view.node_id}")
        membership.append(f"ring ID {view.ring_id}" if view.ring_id else "")
        membership.append(f"{format_count(len(view.members), 'member')}, {'quorate' if view.quorate else 'no quorum'}")
        membership.append("" if view.votes is None else f"{view.votes} of {view.total_votes} votes")
    rows = []
    for label, parts in (("software", software), ("system", system), ("address", addresses), ("ring", membership)):
        if any(parts):
            rows += context.text(", ".join(filter(None, parts)), first=faint(f"{label:10}"))
    return rows


def _render_fencing(details: NodeDetails, context: RenderContext) -> list[Row]:
    rows = [] if details.coverage is None else _render_coverage(details.coverage, context)
    for other in details.other_devices[:MAX_LISTED]:
        rows += _render_other_device(other, context)
    for level in details.levels[:MAX_LISTED]:
        rows += context.text(f"level {level.index}: {format_list(level.devices, most=8)}", first=_INDENT)
    for failure in details.fence_failures[-3:]:
        reason = f": {failure.reason}" if failure.reason else "."
        rows += context.text(f"The {failure.task} requested by {failure.node} failed{reason}", first=mark("failed"))
    return rows


def _render_other_device(coverage: Coverage, context: RenderContext) -> list[Row]:
    if coverage.gap is None:
        return _render_coverage(coverage, context)
    (device,) = coverage.gap_devices
    reason = _GAPS[coverage.gap].format(devices=device)
    return context.text(f"{device} cannot fence the node: {reason}.", first=mark("needs"))


def _render_coverage(coverage: Coverage, context: RenderContext) -> list[Row]:
    if coverage.gap is not None:
        reason = _GAPS[coverage.gap].format(devices=format_list(coverage.gap_devices, most=3))
        return context.text(f"The node cannot be fenced: {reason}.", style="broken", first=mark("failed"))
    if coverage.kind is not CoverageKind.DEVICE:
        glyph = "needs" if coverage.kind is CoverageKind.FENCING_DISABLED else "up"
        return context.text(_COVERAGE[coverage.kind], first=mark(glyph))
    devices = format_list([f"{device.name} ({device.agent})" for device in coverage.devices], most=3)
    executors = format_list(coverage.executors, most=3)
    return context.text(f"{devices} from {executors}" if executors else devices, first=mark("up"))
