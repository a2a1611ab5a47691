"""Cluster states for the exporter, and the text that a scrape returns for them."""

import json
import lzma
from dataclasses import replace
from typing import Any

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.registry import Collector

from corotui.cli.exporter.series import BackgroundResults, ring_metrics
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.review.model import Review
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.proxmox.ha import HaGuest, HaStatus
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support import changing_rings as rings
from tests.support.recorders.resource_states import CIBS, RECORDINGS

NOW = 104.0
REVIEW = Review(findings=(Finding(Severity.ERROR, "node-unfenceable", "", "node3", basis=SEEN),))
_STATUS = json.loads(lzma.decompress((RECORDINGS / "states-3.0.0.json.xz").read_bytes()))


def text(ring: Ring, cluster: str = "db", background: BackgroundResults | None = None) -> str:
    """Return the response to a scrape."""

    class RingCollector(Collector):
        def collect(self) -> list[object]:
            return list(ring_metrics(cluster, ring, now=NOW, background=background))

    registry = CollectorRegistry(auto_describe=False)
    registry.register(RingCollector())
    return generate_latest(registry).decode()


def cluster(**changes: Any) -> Ring:
    """Return three nodes with two links. `changes` replaces fields of every node's view."""
    return rings.ring(*(rings.linked(name, **changes) for name in rings.EXPECTED))


def recorded(name: str, **changes: Any) -> Ring:
    """Return a healthy corosync cluster with a recorded state of Pacemaker. `changes` replaces fields of that state."""
    cib = parse_cib(CIBS[name])
    state = replace(parse_status(_STATUS[name], NOW, cib), **changes)
    return with_pacemaker(cluster(has_pacemaker=True), state, cib.config)


def without_successor() -> Ring:
    """Return a cluster whose service runs on the only node that is not in standby."""
    ring = recorded("running")
    nodes = tuple(replace(node, standby=node.name != "node1") for node in ring.pacemaker.nodes)
    return replace(ring, pacemaker=with_redundancy(replace(ring.pacemaker, nodes=nodes), ring.cib))


def with_replica(state: ReplicaState, **fields: object) -> Ring:
    """Return a cluster whose database reports this state for node2."""
    ring = recorded("running")
    replicas = {"node2": Replica(state, source=ReplicaSource.POSTGRESQL)}
    resources = [
        replace(item, replicas=replicas, **fields) if item.name == "db" else item for item in ring.pacemaker.resources
    ]
    return replace(ring, pacemaker=replace(ring.pacemaker, resources=tuple(resources)))


def with_status(standing: PacemakerStatus) -> Ring:
    """Return a cluster whose Pacemaker reports no resources."""
    return with_pacemaker(cluster(has_pacemaker=True), Pacemaker(standing, "node1", NOW))


def proxmox(state: str, *, name: str = "vm:101", is_current: bool = True) -> Ring:
    """Return a Proxmox VE cluster with one HA guest."""
    ha = HaStatus(NOW, (HaGuest(name, "node1", state),), "node1", is_current)
    return replace(cluster(pmxcfs=Pmxcfs(PmxcfsState.OK)), ha=ha)
