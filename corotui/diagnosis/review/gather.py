"""Collects the evidence for a review, and lets Pacemaker simulate each failure. Changes nothing."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from corotui.cluster.events import EventSink, ignore_event
from corotui.cluster.gaps import Topic
from corotui.cluster.model import Node
from corotui.cluster.text import lines_of
from corotui.conf.summary import summarize
from corotui.conf.version import Version
from corotui.diagnosis.review.configuration import configuration_digest
from corotui.diagnosis.review.evidence import NodeFencing, ReviewEvidence
from corotui.diagnosis.review.failures import list_failures
from corotui.diagnosis.review.model import SingleFailure
from corotui.diagnosis.review.needrestart import NEEDRESTART_QUERY, restarted_units
from corotui.diagnosis.review.simulations import remote_node_failures, simulate_failures
from corotui.errors import CorotuiError
from corotui.monitor.expected import expected_ring
from corotui.monitor.query import query_ring
from corotui.monitor.stability.assessment import query_stability
from corotui.past.ring.model import WEEK, RingPast
from corotui.resets.model import Stack
from corotui.resets.query import fetch_stack
from corotui.resets.transition import corosync_settings, with_running_values
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript, OutputSection, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.values import listed_devices
from corotui.stack.replication.query import with_replication

# `stonith_admin --list` shows the devices of the local node only. It asks a device without a host list for its hosts.
_SCRIPT = FramedScript(
    NEEDRESTART_QUERY
    + """\
shift
disabled_units() {
    for unit in corosync pacemaker; do
        [ -d /run/systemd/system ] || continue
        state=$(accepting "1 4" answer_of 5 systemctl is-enabled "$unit") || [ -z "$state" ] || echo "$unit"
    done
}
section disabled disabled_units
number=0
for peer; do
    [ -n "$silent" ] || section "devices-$number" answer_of 20 stonith_admin --list "$peer"
    number=$((number + 1))
done
""",
    name="fencing",
    topic=Topic.FENCING,
    topics={"disabled": Topic.SERVICE},
    seconds=60.0,
)


async def gather_review(
    shells: Shells,
    nodes: Sequence[Node],
    conf: bytes,
    release: Version,
    facts: Mapping[str, NodeFacts],
    report: EventSink = ignore_event,
    *,
    ssh_optional: Sequence[str] = (),
    stored: RingPast | None = None,
) -> tuple[ReviewEvidence, dict[SingleFailure, Simulation | None]]:
    """Return the evidence, and each single failure with Pacemaker's reaction. Nodes that fail are left out."""
    expected = expected_ring(nodes, conf, release, ssh_optional=ssh_optional)
    ring = await query_ring(shells, expected)
    ring = replace(ring, stability=await query_stability(shells, ring, WEEK, stored or RingPast()))
    # Without root, the scripts would see no layer at all, which must not look like a cluster without fencing.
    stack = await fetch_stack(shells.for_nodes(name for name in facts if facts[name].root))
    running = next((view.settings for view in ring.nodes if view.name in ring.members and view.settings), {})
    names = {**expected.names, **{view.node_id: view.name for view in ring.nodes if view.node_id is not None}}
    summary = summarize(conf, release)
    cib = await _fetch_cib(shells, stack)
    stack = await _with_replication(stack, cib, shells)
    evidence = ReviewEvidence(
        ring,
        with_running_values(corosync_settings(conf, release), running),
        stack,
        facts,
        addresses={names[number]: links for number, links in summary.addresses.items() if number in names},
        configured_votes=expected.expected_votes,
        live_cib=None if cib is None else cib.config,
        configuration=configuration_digest(summary.cmap, cib, stack, len(nodes)),
    )
    fencing = await on_nodes(shells.for_nodes(stack.nodes), partial(_fetch_fencing, evidence=evidence))
    evidence = replace(evidence, fencing=fencing.ok)
    workers = [shells.shell(name) for name in _pacemaker_nodes(stack)]
    failures = (*list_failures(evidence), *remote_node_failures(evidence))
    return evidence, await simulate_failures(workers, evidence, failures, cib, report)


async def _with_replication(stack: Stack, cib: CibCopy | None, shells: Shells) -> Stack:
    if stack.status is None or cib is None:
        return stack
    names = {name: node.pacemaker_name for name, node in stack.nodes.items()}
    status = await with_replication(with_redundancy(stack.status, cib.config), cib, shells, names)
    source = next(name for name, node in stack.nodes.items() if node.status is stack.status)
    return replace(stack, nodes={**stack.nodes, source: replace(stack.nodes[source], status=status)})


def _pacemaker_nodes(stack: Stack) -> list[str]:
    """Return the nodes that report Pacemaker's state, those with quorum first."""
    states = {name: node.status for name, node in stack.nodes.items() if node.status is not None}
    return sorted(states, key=lambda name: not states[name].quorate)


async def _fetch_cib(shells: Shells, stack: Stack) -> CibCopy | None:
    for name in _pacemaker_nodes(stack):
        with suppress(CorotuiError):
            return await fetch_cib(shells.shell(name))
    return None


async def _fetch_fencing(shell: Shell, evidence: ReviewEvidence) -> NodeFencing:
    stack = evidence.stack
    peers = []
    if stack.of(shell.node).runs_pacemaker and stack.cib is not None and stack.cib.devices:
        others = [view.name for view in evidence.ring.nodes if view.name != shell.node]
        peers = [evidence.pacemaker_name(name) for name in others if evidence.runs_pacemaker(name)]
        peers += evidence.remote_nodes
    return parse_fencing(await _SCRIPT.run(shell, *peers), peers)


def parse_fencing(sections: Mapping[str, OutputSection], peers: Sequence[str]) -> NodeFencing:
    """Parse the output of the fencing script."""
    devices = {}
    for number, peer in enumerate(peers):
        section = sections.get(f"devices-{number}")
        if section is not None and section.is_complete and section.exit_code == 0:
            devices[peer] = listed_devices(lines_of(section.text))
    return NodeFencing(devices, tuple(text_seen(sections, "disabled").split()), restarted_units(sections))
