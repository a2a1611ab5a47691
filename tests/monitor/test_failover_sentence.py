"""The sentence that tells a failover while it happens."""

from dataclasses import replace

import pytest

from corotui.monitor.model import Ring, RunningOperation
from corotui.monitor.overview.failover import describe_failover
from corotui.stack.pacemaker.awaited import FENCING
from tests.support import overviews
from tests.support.states import NOW

PROMOTING = (RunningOperation("promote", "node1", "pgsql", 30.0, NOW - 2),)


def changed(ring: Ring, **fields: object) -> Ring:
    return replace(ring, pacemaker=replace(ring.pacemaker, **fields))


def without_links_to(node: str) -> Ring:
    ring = overviews.database().ring
    timers = {"runtime.config.totem.token": "3650", "runtime.config.totem.consensus": "4380"}
    views = []
    for view in ring.nodes:
        links = tuple(replace(link, connected=node not in (link.peer, view.name)) for link in view.links)
        views.append(replace(view, links=links, settings=timers))
    return replace(ring, nodes=tuple(views))


FENCING_NODE = overviews.fencing().ring
CASES = {
    "not lost yet": (
        without_links_to("node2"),
        "All links to node2 are down; corosync waits up to 8 s before a failover can begin.",
    ),
    "fencing": (
        FENCING_NODE,
        "node3 was lost; fencing with ipmi, 4 s of 60 s; then pgsql will be promoted on node1.",
    ),
    "opened meanwhile": (
        replace(FENCING_NODE, operations=(RunningOperation(FENCING, "node3", "", 60.0),), scheduler=None),
        "node3 was lost; fencing with ipmi, timeout 60 s.",
    ),
    "no quorum": (changed(FENCING_NODE, quorate=False), "node3 was lost; Pacemaker is waiting for quorum."),
    "maintenance": (
        changed(FENCING_NODE, maintenance=True, pending_fencing=()),
        "node3 was lost; Pacemaker fences no node in maintenance mode.",
    ),
    "no device": (
        replace(FENCING_NODE, cib=replace(FENCING_NODE.cib, devices=()), scheduler=None),
        "node3 was lost; waiting for a way to fence node3.",
    ),
    "promoting": (
        replace(overviews.failover().ring, operations=PROMOTING),
        "Pacemaker is promoting pgsql on node1, 2 s of 30 s.",
    ),
    "service is up": (replace(overviews.database().ring, operations=PROMOTING), ""),
}


@pytest.mark.parametrize(("ring", "sentence"), CASES.values(), ids=CASES)
def test_sentence(ring: Ring, sentence: str) -> None:
    assert describe_failover(ring, NOW) == sentence
