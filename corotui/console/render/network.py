"""Renders the Network step: candidate links, their endpoints, and probe results."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.phrasing import format_count, format_latency, format_list
from corotui.console.render.findings import render_finding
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
from corotui.facts.interface_stack import format_speed
from corotui.network.causes import Cell as Pair
from corotui.network.causes import pairs_by_path
from corotui.network.model import Endpoint, LinkProposal
from corotui.network.probing.observations import Observations, PairObservation
from corotui.workflow.state import ProgressKind, Step, WorkflowState

_FEW_NODES = 5  # maximum number of nodes whose matrix fits beside the links on a wide screen
_WIDE_CELL = 9
_MAX_ROWS = 32
"""The maximum number of sending nodes shown in the probe results. Nodes with the worst results come first."""
_LOSS = 0.005  # smallest fraction of lost packets that is shown


def render_network(state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the selected links, the probe results, the other subnets, and the endpoints of each node."""
    probe = state.probe
    progress = state.progress
    if probe is not None and context.width >= WIDE and len(state.cluster.nodes) <= _FEW_NODES:
        without = replace(state, probe=None)
        return context.side_by_side(
            lambda narrower: render_network(without, narrower),
            lambda narrower: render_probe(probe.observations, narrower),
        )
    is_probing = progress is not None and progress.kind is ProgressKind.PROBE and progress.running
    used = state.selected_links
    networks = {link.network for link in used.values()}
    others = [link for link in state.known_links if link.network not in networks]
    known = [row for number, link in used.items() for row in _render_link(link, number, state, context)]
    return sections(
        known if state.known_links else context.text("No subnet is known yet. Connect to the nodes first."),
        render_progress(progress, context) if progress is not None and is_probing else [],
        [row for finding in state.findings_of(Step.NETWORK) for row in render_finding(finding, context)],
        render_probe(probe.observations, context) if probe is not None and not is_probing else [],
        [row for link in others for row in _render_link(link, None, state, context)],
        _render_ends(used, context) if used else [],
    )


def _render_link(link: LinkProposal, number: int | None, state: WorkflowState, context: RenderContext) -> list[Row]:
    """Return the item for a link. `number` is its link number, or None if the link is not used."""
    is_used = number is not None
    has = f"{len(link.endpoints)} of {len(state.cluster.nodes)} nodes" if link.missing else "on all nodes"
    head = f"Link {number}  " if is_used else ""
    left = StyledLine((f"{head}{link.network}", "strong" if is_used else ""), (f"  {has}", "context"))
    status = faint("usable" if link.usable else "not usable")
    if is_used and link.usable:
        status = StyledLine(mark("running"), "recommended")
        if any(link.network == written.network for written in state.conf_links.values()):
            status = StyledLine(mark("done"), "in corosync.conf")
        elif link.network in state.chosen_links:
            status = StyledLine(mark("done"), "chosen")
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
    width = _WIDE_CELL if room >= len(names) * (_WIDE_CELL + 2) else 3
    rows = sorted(names, key=lambda name: -senders[name])[:_MAX_ROWS]
    columns = sorted(names, key=lambda name: -receivers[name])[: max(1, room // (width + 2))]
    heads = ["from ↓ to", *(f"{name[-width:]:<{width}}" for name in columns)]
    lines = [
        [StyledLine(row), *(_render_pairs(seen.get((row, column), ()), wide=width > 3) for column in columns)]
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
        if loss >= _LOSS:
            text = f"-{loss:.0%}"
        elif pair.source:
            text = "source"
        else:
            text = f"{pair.largest} B"
    return StyledLine(GLYPHS[state], f" {text}" if wide else "")
