"""Renders one node's links and counters."""

from collections.abc import Sequence
from math import ceil

from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_clock, format_count, format_duration
from corotui.monitor.model import LinkView, NodeView
from corotui.views.layout import SPARKS, RenderContext, Row, StyledLine, mark
from corotui.views.ring import latency_text
from corotui.views.table import Column, render_table
lazy from corotui.monitor.history.store import LinkMetrics

_WIDE = 110
"""The minimum page width for the full latency graph and the loss graph."""
_MEDIUM = 76
"""The minimum page width for a half-size latency graph. Narrower pages get a quarter-size graph."""
_NARROW = 66
"""The minimum page width for any graph and the peak. Below it, they would shorten the names and the figures."""
_HIGH_LOSS = 50
"""The packet loss, in percent, at which a bar reaches its full height."""


def render_links(node: NodeView, context: RenderContext, figures: LinkMetrics | None = None) -> list[Row]:
    """Return a row for each link of a node, with links that are down first.

    `figures` add graphs. None also omits the latency, whose changes would draw the eye on a quiet overview.
    """
    stride = 1 if context.width >= _WIDE else 2 if context.width >= _MEDIUM else 4

    def samples(link: LinkView) -> Sequence[LinkView | None]:
        return (figures or {}).get((link.link, link.peer), ())[stride - 1 :: stride]

    columns: list[Column[LinkView]] = [
        Column("link", lambda link: link.link),
        Column("to", lambda link: link.peer),
        Column("state", _render_state),
    ]
    if figures is not None:
        columns.append(Column("average", lambda link: latency_text(link.latency), right_aligned=True))
    if figures and context.width >= _NARROW:
        columns.append(Column("past", lambda link: _latency_graph(samples(link))))
        columns.append(Column("peak", lambda link: latency_text(_peak([*samples(link), link])), right_aligned=True))
    columns.append(Column("loss", lambda link: "" if link.loss is None else f"{link.loss} %", right_aligned=True))
    if figures and context.width >= _WIDE:
        columns.append(Column(f"0 to {_HIGH_LOSS} %", lambda link: "".join(map(_loss_bar, samples(link)))))
    columns.append(Column("mtu", lambda link: link.mtu, right_aligned=True))
    columns.append(Column("downs", lambda link: link.down_count, right_aligned=True))
    links = sorted(node.links, key=lambda link: (link.connected, link.link, link.peer))
    return render_table(columns, links[:MAX_LISTED], context) if links else []


def _render_state(link: LinkView) -> StyledLine:
    state = "up" if link.connected else "down"
    return StyledLine(mark(state), state)


def _peak(samples: Sequence[LinkView | None]) -> int | None:
    return max((sample.latency for sample in samples if sample and sample.latency is not None), default=None)


def _latency_graph(samples: Sequence[LinkView | None]) -> StyledLine:
    """Return a bar from 0 to the peak for each sample, and a gap where no latency was measured."""
    peak = _peak(samples) or 1
    latencies = [sample.latency if sample else None for sample in samples]
    bars = (" " if latency is None else SPARKS[latency * (len(SPARKS) - 1) // peak] for latency in latencies)
    return StyledLine(("".join(bars), "accent"))


def _loss_bar(sample: LinkView | None) -> str:
    """Return the bar for a sample's packet loss. The height is rounded up, so that any loss is visible."""
    if sample is None:
        return " "
    if not sample.connected:
        return SPARKS[-1]
    highest = len(SPARKS) - 1
    height = ceil((sample.loss or 0) * highest / _HIGH_LOSS)
    return SPARKS[min(height, highest)]


def render_counters(node: NodeView, context: RenderContext) -> list[Row]:
    """Return the node's error counters since corosync started."""
    parts = [
        f"{format_count(node.retransmits or 0, 'message')} retransmitted",
        format_count(node.token_losses or 0, "lost token"),
    ]
    if node.last_pause is not None:
        when, seconds = node.last_pause
        parts.append(f"paused for {format_duration(seconds)} at {format_clock(when / 1000)}")
    if node.late_token is not None:
        parts.append(f"a late token at {format_clock(node.late_token[0])}")
    if node.clock_jump is not None:
        parts.append(f"clock jumped by {node.clock_jump[1]:+.0f} s at {format_clock(node.clock_jump[0])}")
    return context.note(f"Since corosync started: {', '.join(parts)}.")
