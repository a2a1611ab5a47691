"""Reviews a cluster from its CIB, without access to the nodes."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.events import EventSink
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.diagnosis.resets.model import NodeStack, Stack
from corotui.diagnosis.resets.transition import CorosyncSettings, corosync_settings
from corotui.diagnosis.review.evaluate import make_review
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.failures import list_failures
from corotui.diagnosis.review.model import Component, Review
from corotui.diagnosis.review.simulations import remote_node_failures, simulate_failures
from corotui.monitor.model import NodeView, Ring
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.offline import OfflineCluster

_MAX_WORKERS = 4


async def review_file(shell: Shell, cluster: OfflineCluster, report: EventSink) -> Review:
    """Return the review of the failure of each node. `shell` runs Pacemaker's tools."""
    evidence = _evidence(cluster)
    failures = [failure for failure in list_failures(evidence) if failure.component is Component.NODE]
    failures += remote_node_failures(evidence)
    workers = [shell] * min(os.cpu_count() or 1, _MAX_WORKERS)
    simulations = await simulate_failures(workers, evidence, failures, cluster.cib, report)
    return replace(make_review(evidence, simulations), limits=(*cluster.limits, *_limits(cluster, evidence.settings)))


def _evidence(cluster: OfflineCluster) -> ReviewEvidence:
    state = cluster.state
    cib = cluster.cib.config
    node_ids = {node.name: node.node_id or -position for position, node in enumerate(state.members, 1)}
    settings = _settings(cluster, node_ids)
    members = tuple(node.name for node in state.members if node.online and not node.unclean)
    total = len(node_ids)
    quorum = 1 if settings.two_node else total // 2 + 1
    if settings.sync_timeout_ms is not None and total % 2 == 0:
        quorum -= 1  # the vote of the quorum device replaces that of one node
    views = tuple(
        NodeView(
            name,
            reachable=True,
            taken_at=state.taken_at,
            running=True,
            node_id=node_ids[name],
            quorate=state.quorate,
            members=members,
            votes=1,
            quorum=quorum,
            expected_votes=total,
        )
        for name in members
    )
    ring = Ring(len(members) == total, state.quorate, total, members, views)
    stack = Stack({name: NodeStack(True, name, state, cib) for name in members})
    return ReviewEvidence(ring, settings, stack, live_cib=cib, is_from_file=True)


def _settings(cluster: OfflineCluster, node_ids: dict[str, int]) -> CorosyncSettings:
    """Return the settings of the corosync.conf beside the CIB, or else those that pcs and crmsh would write."""
    conf = cluster.file.conf
    if conf is None:
        entries = "".join(f"node {{\nnodeid: {n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in range(1, len(node_ids) + 1))
        quorum = f"quorum {{\nprovider: corosync_votequorum\ntwo_node: {int(len(node_ids) == 2)}\n}}\n"
        conf = f"totem {{\nversion: 2\ncluster_name: assumed\n}}\n{quorum}nodelist {{\n{entries}}}\n".encode()
    return replace(corosync_settings(conf, DEFAULT_RELEASE), node_ids=node_ids)


def _limits(cluster: OfflineCluster, settings: CorosyncSettings) -> Iterator[str]:
    if cluster.file.conf is None:
        two_node = ", two_node" if settings.two_node else ""
        yield (
            f"A CIB does not show corosync's votes or timeouts. corotui assumed one vote per node{two_node}, no quorum "
            "device and the default token timeout. To use the real timeouts, also pass corosync.conf."
        )
    else:
        device = ", and that the quorum device votes" if settings.sync_timeout_ms is not None else ""
        yield f"The timeouts come from corosync.conf. corotui assumed one vote per node{device}."
    yield "Links, the settings of SBD and DLM, and whether the fence devices respond were not checked."
