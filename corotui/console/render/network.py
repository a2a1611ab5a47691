"""Renders the Network step: candidate links, their endpoints, and probe results."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.phrasing import format_count, format_latency, format_list
from corotui.console.render.findings import render_findings
from corotui.console.render.layout import (
    GLYPHS,
    WIDE,
    RenderContext,
    Row,
    StyledLine,
    faint,
    item,
    mark,
    sections,
    spread,
)
from corotui.console.render.progress import render_progress
from corotui.setup.network.causes import Cell as Pair
from corotui.setup.network.causes import pairs_by_path
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.setup.network.probing.observations import Observations, PairObservation
from corotui.stack.facts.interface_stack import format_speed
from corotui.workflow.state import ProgressKind, Step, WorkflowState
from corotui.workflow.step_status import step_status

_FEW_NODES = 5  # maximum number of nodes whose matrix fits beside the links on a wide screen
_WIDE_CELL = 9
_MAX_ROWS = 32
"""The maximum number of sending nodes shown in the probe results. Nodes with the worst results come first."""
_NAME_CODES = frozenset({"name-on-loopback", "name-unresolved", "name-wrong", "name-differs"})
_LOSS = 0.005  # smallest fraction of lost packets that is shown


def render_network(state: WorkflowState, context: RenderContext, *, shows_names: bool = False) -> list[Row]:
    """Return the selected links, the probe results, the other subnets, and the endpoints of each node.

    Warnings about host names that corosync does not use are only counted, unless `shows_names` is true.
    """
    probe = state.probe
    if probe is not None and context.width >= WIDE and len(state.cluster.nodes) <= _FEW_NODES:
        return context.side_by_side(
            lambda narrower: _render_page(state, narrower, [], shows_names=shows_names),
            lambda narrower: render_probe(probe.observations, narrower),
        )
    matrix = [] if probe is None else render_probe(probe.observations, context)
    return _render_page(state, context, matrix, shows_names=shows_names)


def name_warnings(state: WorkflowState) -> list[Finding]:
    """Return the findings about the resolution of host names that corosync.conf does not use."""
    findings = state.findings_of(Step.NETWORK)
    return [finding for finding in findings if finding.code in _NAME_CODES and finding.severity is not Severity.ERROR]


def _render_page(state: WorkflowState, context: RenderContext, matrix: list[Row], *, shows_names: bool) -> list[Row]:
    progress = state.progress
    if progress is not None and progress.kind is ProgressKind.PROBE and progress.running:
        matrix = render_progress(progress, context)
    used = state.selected_links
    networks = {link.network for link in used.values()}
    others = [link for link in state.known_links if link.network not in networks]
    known = [row for number, link in used.items() for row in _render_link(link, number, state, context)]
    return sections(
        known if state.known_links else context.text("No subnet is known yet. Connect to the nodes first."),
        _render_findings(state, context, shows_names=shows_names),
        matrix,
        [row for link in others for row in _render_link(link, None, state, context)],
        _render_ends(used, context) if used else [],
    )


def _render_findings(state: WorkflowState, context: RenderContext, *, shows_names: bool) -> list[Row]:
    """Return what blocks the step, with the way around it, and then the other findings."""
    findings = [finding for finding in state.findings_of(Step.NETWORK) if finding.cause is None]
    blockers = [finding for finding in step_status(state, Step.NETWORK).blockers if finding in findings]
    folded = [] if shows_names else name_warnings(state)
    rows = render_findings([replace(finding, severity=Severity.ERROR) for finding in blockers], context)
    if any(finding.code == "multicast-blocked" for finding in blockers):
        rows += context.text("To change the transport, press → and then e.", style="accent", first="   ")
    elif any(finding.severity is Severity.WARNING for finding in blockers):  # another link works
        rows += context.text("To do without this link, select it and press Space.", style="accent", first="   ")
    rows += render_findings([finding for finding in findings if finding not in (*blockers, *folded)], context)
    if folded:
        text = (
            f"{format_count(len(folded), 'warning')} about host names that corosync does not use. Press o for details."
        )
        rows += context.note(text, first=StyledLine(" ", mark("info")))
    return rows


def _link_glyph(number: int, state: WorkflowState) -> str:
    """Return the glyph of a selected link. Only a link that has passed the probe gets a tick."""
    probe = state.probe
    if probe is None:
        return "running"
    if any(link == number for cause in probe.causes for link, _ in cause.paths):
        return "needs"
    if any(number in finding.links for finding in probe.degradations):
        return "needs"
    return "done" if number in probe.tested_links else "untested"


def _render_link(link: LinkProposal, number: int | None, state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the item for a link. `number` is its link number, or None if the link is not used."""
    is_used = number is not None
    has = f"{len(link.endpoints)} of {len(state.cluster.nodes)} nodes" if link.missing else "on all nodes"
    head = f"Link {number}  " if is_used else ""
    left = StyledLine((f"{head}{link.network}", "strong" if is_used else ""), (f"  {has}", "context"))
    status = faint("usable" if link.usable else "not usable")
    if number is not None and link.usable:
        origin = "recommended"
        if any(link.network == written.network for written in state.conf_links.values()):
            origin = "in corosync.conf"
        elif link.network in state.chosen_links:
            origin = "chosen"
        glyph = _link_glyph(number, state)
        if glyph == "needs" and origin == "recommended":
            origin = "has a fault"
        status = StyledLine(mark(glyph), origin)
    rows = [Row(spread(left, status, context.measure))]
    if not is_used and link.shown_ends:
        rows += context.note(_interfaces(link.shown_ends), first="  ")
    if link.reason:
        rows += context.text(link.reason, style="context" if link.usable else "", first="  ")
    return item(link.network, rows, *(context.note(note, first="  ") for note in link.notes))


def _interfaces(ends: Sequence[Endpoint]) -> str:
    """Return the interfaces of an unused link, such as "eth1 on node1 and node2"."""
    nodes: dict[str, list[str]] = {}
    for end in ends:
        nodes.setdefault(f"{end.interface}{f' ({end.state})' if end.fault else ''}", []).append(end.node)
    return "; ".join(
        f"{name} on {format_list(names) if len(names) < 5 else f'{len(names)} nodes'}" for name, names in nodes.items()
    )


def _render_ends(links: Mapping[int, LinkProposal], context: RenderContext) -> list[Row]:
    """Return a table of each node's interface and address on each link, noting differences between nodes."""
    columns = [{end.node: _render_end(end, link) for end in link.endpoints} for link in links.values()]
    nodes = dict.fromkeys(node for column in columns for node in column)
    heads = ["node", *(f"link {number}{_common(link)}" for number, link in links.items())]
    none = StyledLine(GLYPHS["none"])
    return context.table(heads, [(node, *(column.get(node, none) for column in columns)) for node in nodes], nodes)


def _common(link: LinkProposal) -> str:
    """Return the properties that all endpoints share, such as ", MTU 1500, 10 Gbit/s"."""
    speeds = {end.speed for end in link.endpoints}
    speed = next(iter(speeds)) if len(speeds) == 1 else None
    mtu = f", MTU {next(iter(link.mtus))}" if len(link.mtus) == 1 else ""
    return f"{mtu}{f', {format_speed(speed)}' if speed is not None else ''}"


def _render_end(end: Endpoint, link: LinkProposal) -> StyledLine:
    speeds = {other.speed for other in link.endpoints}
    return StyledLine(
        f"{end.interface} {end.address}",
        (f"  {end.state}" if end.fault else "", "broken"),
        (f"  MTU {end.mtu}" if len(link.mtus) > 1 and end.mtu is not None else "", "needs"),
        (f"  {format_speed(end.speed)}" if len(speeds) > 1 and end.speed is not None else "", "context"),
        (f"  {end.what}" if end.what else "", "context"),
    )


# Probe results


def render_probe(observations: Observations, context: RenderContext) -> list[Row]:
    """Return a matrix of senders and receivers. Each cell shows the worst link, and healthy nodes come last."""
    seen: dict[Pair, list[tuple[bool | None, PairObservation]]] = {}
    for path in pairs_by_path(observations):
        for cell, pair in path.pairs.items():
            seen.setdefault(cell, []).append((path.passed(cell), pair))
    if not seen:
        return []
    names = dict.fromkeys(end.node for path in observations.paths for end in path.ends)
    senders = dict.fromkeys(names, 0.0)
    receivers = dict.fromkeys(names, 0.0)
    for (sender, receiver), pairs in seen.items():
        score = max(_problem_score(*result) for result in pairs)
        senders[sender] += score
        receivers[receiver] += score
    room = context.width - max([9, *map(len, names)])
    width = max(3, min(_WIDE_CELL, room // len(names) - 2))
    rows = sorted(names, key=lambda name: -senders[name])[:_MAX_ROWS]
    columns = sorted(names, key=lambda name: -receivers[name])[: max(1, room // (width + 2))]
    heads = ["from ↓ to", *(f"{name[-width:]:<{width}}" for name in columns)]
    lines = [
        [StyledLine(row), *(_render_pairs(seen.get((row, column), ()), wide=width == _WIDE_CELL) for column in columns)]
        for row in rows
    ]
    table = context.table(heads, lines, [("from", row) for row in rows])
    hidden = len(names) - min(len(rows), len(columns))
    if hidden:
        table += context.note(f"{format_count(hidden, 'more node')} not shown. The worst results are listed first.")
    return table


def _problem_score(passed: bool | None, pair: PairObservation) -> float:
    """Rate a probe result from 0 (no problem) to 1 (all packets lost)."""
    if passed is None:
        return 0.001
    if not passed:
        return 1.0
    if pair.multicast is False:
        return 0.9
    loss = pair.loss
    return max(loss if loss >= _LOSS else 0.0, 0.1 * pair.is_limited, 0.5 * bool(pair.source))


def _render_pairs(pairs: Sequence[tuple[bool | None, PairObservation]], *, wide: bool) -> StyledLine:
    """Return the result of probing from one node to another, for the link with the worst result."""
    if not pairs:
        return StyledLine(GLYPHS["none"])
    passed, pair = max(pairs, key=lambda result: _problem_score(*result))
    open_links = sum(bool(is_open) for is_open, _ in pairs)
    loss = pair.loss
    if passed is None:
        state = "stale"
        text = "unknown"
    elif not passed:
        state = "partly" if open_links else "down"
        text = f"{open_links} of {len(pairs)}" if open_links else "blocked"
    elif _problem_score(passed, pair) == 0:
        state = "up"
        text = "" if pair.milliseconds is None else format_latency(pair.milliseconds.minimum)
    else:
        state = "partly"
        if pair.multicast is False:
            text = "unicast"
        elif loss >= _LOSS:
            text = f"-{loss:.0%}"
        elif pair.source:
            text = "source"
        else:
            text = f"{pair.largest} B"
    return StyledLine(GLYPHS[state], f" {text}" if wide else "")
