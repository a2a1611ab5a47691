"""Renders the Network step: the subnets to choose from, and the evidence for the choice."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.phrasing import format_count, format_latency
from corotui.conf.document import parse
from corotui.setup.network.causes import Cell as Pair
from corotui.setup.network.causes import pairs_by_path
from corotui.setup.network.model import LinkProposal
from corotui.setup.network.probing.observations import Observations, PairObservation
from corotui.setup.source.oldest_release import release_for
from corotui.views.findings import render_findings
from corotui.views.layout import (
    EMPTY_LINE,
    GLYPHS,
    RenderContext,
    Row,
    StyledLine,
    faint,
    mark,
    sections,
    table_row,
)
from corotui.views.link_picture import draw_links, link_result
from corotui.views.progress import render_progress
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import ProgressKind, Step, WorkflowState

_WIDE_CELL = 9
_MAX_ROWS = 32
"""The maximum number of sending nodes shown in the probe results. Nodes with the worst results come first."""
_NAME_CODES = frozenset({"name-on-loopback", "name-unresolved", "name-wrong", "name-differs"})
_LOSS = 0.005  # smallest fraction of lost packets that is shown


def render_network(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return all subnets with their remarks, and their picture, for `corotui network`."""
    subnets = []
    for row, link in zip(render_subnets(state, context, has_reasons=False), state.known_links, strict=False):
        subnets += [row, *_render_remarks(link, context, first="    ")]
    used = state.selected_links
    others = [link for link in state.known_links if link not in used.values()]
    picture = draw_links(state.node_names, used, others, state.probe, context)
    matrix = [] if state.probe is None else render_probe(state.probe.observations, context)
    return sections(subnets or render_subnets(state, context), picture, _render_bindnetaddr(state, context), matrix)


def render_subnets(state: WorkflowState, context: RenderContext, *, has_reasons: bool = True) -> list[Row]:
    """Return a row with a checkbox for each subnet."""
    if not state.known_links:
        return context.text("No subnet is known yet. Connect to the nodes first.")
    numbers = {link.network: number for number, link in state.selected_links.items()}
    lines = [_render_cells(link, numbers.get(link.network), state) for link in state.known_links]
    widths = [max(cell.width for cell in column) for column in zip(*lines, strict=True)]
    rows = []
    for link, cells in zip(state.known_links, lines, strict=True):
        line = StyledLine(table_row(cells, widths), faint(f"  {link.reason}" if has_reasons else ""))
        rows.append(Row(line.truncate(context.width), link.network))
    return rows


def _render_cells(link: LinkProposal, number: int | None, state: WorkflowState) -> list[StyledLine]:
    box = StyledLine(faint("["), (" " if number is None else "x", "key"), faint("] "))
    name = StyledLine(box, (str(link.network), "" if link.usable else "context"))
    has = f"on {len(link.endpoints)} of {len(state.cluster.nodes)} nodes" if link.missing else "not usable"
    if number is None:
        return [name, EMPTY_LINE, faint("not used" if link.usable else has)]
    result = link_result(number, state.probe)
    status = StyledLine(mark(result.glyph), result.word) if link.usable else StyledLine(mark("failed"), has)
    return [name, StyledLine((f"link {number}", "strong")), status]


def render_evidence(
    state: WorkflowState, selected: object, context: RenderContext, *, shows_names: bool = False
) -> list[Row]:
    """Return the picture of the links and of the selected subnet, the findings, that subnet's remarks, and each pair.

    Warnings about host names that corosync does not use are only counted, unless `shows_names` is true.
    """
    used = state.selected_links
    link = next((link for link in state.known_links if link.network == selected), None)
    others = [] if link is None or link in used.values() else [link]
    progress = state.progress
    details = []
    if progress is not None and progress.kind is ProgressKind.PROBE and progress.running:
        details = render_progress(progress, context)
    elif state.probe is not None:
        details = render_probe(state.probe.observations, context)
    return sections(
        draw_links(state.node_names, used, others, state.probe, context),
        _render_findings(state, context, shows_names=shows_names),
        _render_bindnetaddr(state, context),
        [] if link is None else _render_remarks(link, context, first=f"{link.network}: "),
        details,
    )


def _render_remarks(link: LinkProposal, context: RenderContext, first: str) -> list[Row]:
    remarks = "; ".join(filter(None, (link.reason, *link.notes)))
    return context.note(remarks, first=faint(first)) if remarks else []


def _render_bindnetaddr(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Show how bindnetaddr follows from an address and its mask, if the file has that option or will have it."""
    conf = state.proposed_conf or state.conf
    if conf is None:
        is_needed = bool(state.facts) and release_for(state.facts, state.cluster.install).grammar == 1
    else:
        is_needed = any(section.option("bindnetaddr") for section in parse(conf).sections("totem.interface"))
    lines = []
    for number, link in state.selected_links.items() if is_needed else ():
        end = next((end for end in link.endpoints if str(end.network.network_address) == link.bindnetaddr), None)
        if end is not None:
            mask = f"{end.network.netmask} (/{end.network.prefixlen})"
            result = StyledLine("= ", (link.bindnetaddr, "strong"))
            lines.append((faint(f"link {number}"), str(end.address), f"AND {mask}", result))
    if not lines:
        return []
    transport = "" if conf else "The transport will be udpu. "
    about = context.note(f"{transport}corosync binds to the interface in the network bindnetaddr.")
    return about + context.table(("", "address", "    netmask", "  bindnetaddr"), lines)


def name_warnings(state: WorkflowState) -> list[Finding]:
    """Return the findings about the resolution of host names that corosync.conf does not use."""
    findings = state.findings_of(Step.NETWORK)
    return [finding for finding in findings if finding.code in _NAME_CODES and finding.severity is not Severity.ERROR]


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
