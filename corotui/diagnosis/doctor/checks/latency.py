"""Checks for high latency, from two samples of knet's statistics."""

from collections.abc import Iterator, Mapping

from corotui.cluster.basis import REPORTED, Basis, inferred
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_latency
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.checks.instability import has_flapping_carrier
from corotui.diagnosis.doctor.checks.shared.traffic import STATS, are_disconnected
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.links import link_outages
from corotui.past.ring.model import LinkEnds

LATENCY_HIGH = "latency-high"
_SUSPICIOUS_MS = 10.0
"""The average that is worth a second sample. knet averages over 2048 pings, so a new delay raises it only slowly."""
_HIGH_MS = 80.0
"""The latency that counts as a fault. It is far above what vendors support, so that a busy machine stays below it."""
_MIN_REPLIES = 2


def has_high_average(node: NodeEvidence) -> bool:
    """True if the average latency of one of the node's links suggests measuring the current latency."""
    return any((link.latency or 0) / 1000 > _SUSPICIOUS_MS for link in node.view.links)


def current_latency(before: Mapping[str, int], after: Mapping[str, int]) -> float | None:
    """Return the mean round-trip time in ms of the pings between two samples, or None if too few were answered.

    knet reports only a running mean, in which each reply has the weight 1 / latency_samples (libknet/links.c).
    """
    weight = after.get("latency_samples", 0)
    replies = weight - before.get("latency_samples", 0)
    if not replies and after.get("latency_ave") != before.get("latency_ave"):  # latency_samples is at its maximum
        replies = after.get("rx_pong_packets", 0) - before.get("rx_pong_packets", 0)
    if not weight or replies < _MIN_REPLIES:
        return None
    mean = before.get("latency_ave", 0)
    return (mean + (after.get("latency_ave", 0) - mean) * weight / replies) / 1000


def latency_high(context: DiagnosisContext) -> Iterator[Finding]:
    """`latency-high`: replies on a link currently take very long. All ends that have a measurement must agree."""
    measured: dict[LinkEnds, dict[str, float]] = {}
    for node in context.nodes:
        for link in node.view.links if node.is_running and node.counters_later else ():
            key = (context.node_ids.get(link.peer, -1), link.link)
            latency = current_latency(node.counters.get(key, {}), (node.counters_later or {}).get(key, {}))
            if latency is not None and not {node.name, link.peer} & context.explained:
                measured.setdefault(node.view.ends(link), {})[node.name] = latency
    slow = {ends: values for ends, values in measured.items() if min(values.values()) >= _HIGH_MS}
    links = {node.view.ends(link) for node in context.nodes for link in node.view.links}
    for outage in link_outages(slow, links):
        if has_flapping_carrier(context, outage.link):
            continue  # each time the carrier returns, the first pings wait for ARP
        pairs = sorted(outage.pairs)
        worst = max(latency for ends in pairs for latency in slow[ends].values())
        is_apart = any(are_disconnected(context, *ends[1:]) for ends in pairs)
        manual = (
            "Look for a backup, migration or storage traffic on this network, for example with `ip -s link` and "
            "`ss -ti`. Limit that traffic, or give corosync a network of its own."
        )
        yield Finding(
            Severity.ERROR if is_apart else Severity.WARNING,
            LATENCY_HIGH,
            f"The latency on {outage.name} is {format_latency(worst)}.",
            node=outage.node,
            place=outage.name,
            why="Usually, other traffic saturates the link, or a node is overloaded. The delay slows every "
            "cluster message, and knet marks the link as down if replies take longer than its ping timeout.",
            evidence=tuple(
                Evidence(f"round trip {'-'.join(ends[1:])}: {format_latency(latency)}", name, STATS)
                for ends in pairs
                for name, latency in slow[ends].items()
            ),
            remedies=(Remedy(f"relieve link {outage.link}", privileged=False, manual=manual),),
            basis=_basis(context, pairs[0]),
            breaks=(Subject(Part.AGREEMENT),),
            links=(outage.link,),
        )


def _basis(context: DiagnosisContext, ends: LinkEnds) -> Basis:
    """A stalled daemon answers late too, but its kernel still answers `ping` in time."""
    if not any(node.view.hung for node in context.nodes):
        return REPORTED
    link, name, peer = ends
    address = context.expected_address(peer, link) or peer
    return inferred(f"Run `ping -c 10 {address}` on {name}. The link is slow if these replies take as long.")
