"""Sequences of rings that produce every kind of event, in every variant of its sentence."""

import json
from collections.abc import Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from corotui.diagnosis.incidents.cluster_events import logged_events
from corotui.monitor.events.outages import OutageTracker
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.history.store import changes_in_gap
from corotui.monitor.model import ClientAttempt, DeviceView, Ring, RingEvent
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import CheckTracker
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Origin, Pacemaker, PacemakerStatus
from corotui.workflow.diagnosis.announcements import diagnosed_event
from tests.support import overviews
from tests.support.changing_rings import (
    EXPECTED,
    GONE,
    REST,
    TIMERS,
    between,
    healthy_ring,
    linked,
    ring,
    without_node3,
)
from tests.support.console_states import FIREWALL
from tests.support.fencing_logs import FAILED_RESOURCE, NOT_FENCED
from tests.support.incident_logs import START, log_set
from tests.support.ring_outputs import node_view

Scenario = tuple[str, tuple[RingEvent, ...]]
STORED_SENTENCES = json.loads((Path(__file__).parents[1] / "fixtures/ring/events-fe718a0b.json").read_text())
"""For each scenario, the text, detail, severity and node that releases up to 0.6.0 stored for its events."""


def scenarios() -> dict[str, tuple[RingEvent, ...]]:
    """Return the events of each scenario, by its name."""
    return dict([*_membership(), *_nodes(), *_links(), *_figures(), *_pacemaker()])


def _watched(*stages: tuple[int, Ring]) -> tuple[RingEvent, ...]:
    """Return the events of a watch that sees each ring for the given number of seconds."""
    rings = [one for seconds, one in stages for _ in range(seconds)]
    tracker = ChangeTracker(patient=True)
    return tuple(event for at, one in enumerate(rings) for event in tracker.update(one, float(at)))


def _all(**changes: Any) -> Ring:
    return ring(*(linked(name, **changes) for name in EXPECTED))


def _membership() -> Iterator[Scenario]:
    others = ("node2", "node3")
    third_alone = node_view("node3", ("node3",), ring_id="3.d", quorate=False, token_losses=1, down=REST)
    first_alone = node_view("node1", ("node1",), ring_id="1.d", quorate=False, token_losses=1, down=others)
    stopped = [node_view(name, running=False) for name in others]
    silent = [node_view(name, reachable=False) for name in others]
    minority = [node_view(name, others, ring_id="2.d", quorate=False, down=("node1",)) for name in others]
    crashed = ring(node_view("node1"), node_view("node2"), GONE)
    reformed = ring(*(node_view(name, ring_id="1.d") for name in EXPECTED))
    yield "left", between(healthy_ring(), without_node3(GONE, token_losses=0), healthy_ring())
    yield "two left", between(healthy_ring(), ring(replace(first_alone, token_losses=0), *stopped), healthy_ring())
    yield "crashed", between(healthy_ring(), without_node3(GONE))
    yield "silent", between(healthy_ring(), without_node3(node_view("node3", reachable=False)))
    yield "split", between(healthy_ring(), without_node3(third_alone), healthy_ring())
    yield "split of two", between(healthy_ring(), ring(replace(first_alone, quorate=True), *minority), healthy_ring())
    yield "majority crashed", between(healthy_ring(), ring(first_alone, *stopped), healthy_ring())
    yield "majority silent", between(healthy_ring(), ring(first_alone, *silent), healthy_ring())
    yield "quorum", between(healthy_ring(), _all(quorate=False), healthy_ring())
    unsure = ring(node_view("node1", ("node1",)), *silent)
    yield "quorum unknown", between(unsure, ring(replace(first_alone, ring_id="1.9"), *silent), unsure)
    yield "reformed", between(healthy_ring(), reformed)
    yield "reformed after a crash", between(healthy_ring(), crashed, reformed)
    yield "gap", changes_in_gap(healthy_ring(), without_node3(GONE, token_losses=0), 5.0)


def _nodes() -> Iterator[Scenario]:
    def third(**changes: Any) -> Ring:
        return ring(linked("node1"), linked("node2"), linked("node3", **changes))

    def voting(votes_here: bool) -> Ring:
        return _all(device=DeviceView(registered=True, alive=True, votes_here=votes_here, votes=1))

    yield "unreachable", between(_all(), third(reachable=False, error="no route to host"), _all())
    yield "hung", between(_all(), third(hung=True, error="timed out"), _all())
    yield "stopped", between(_all(), third(running=False, error="exited"), _all())
    yield "paused", between(_all(), third(last_pause=(1000, 1.8)))
    yield "clock", between(_all(), third(clock_jump=(1.0, -3600.0)), third(clock_jump=(2.0, 200000.0)))
    yield "late token", _watched((20, _all()), (20, _all(late_token=(20.0, 0.05))))
    yield "qdevice", between(voting(True), voting(False), voting(True))
    yield "reload", between(_all(), _all(settings={**TIMERS, "totem.token": "2000"}))


def _links() -> Iterator[Scenario]:
    to_third = ring(*(linked(name, (1, "node3")) for name in REST), linked("node3"))
    pair = ring(linked("node1", (1, "node2")), linked("node2"), linked("node3"))
    everywhere = ring(*(linked(name, *((1, peer) for peer in EXPECTED)) for name in EXPECTED))
    for name, down in (("node", to_third), ("pair", pair), ("all", everywhere)):
        yield f"link of {name}", between(_all(), down, _all())
    flapping = ((3, _all()), (3, to_third), (3, _all()))
    yield "flapping, then stable", _watched(*flapping, (3, to_third), (20, _all()))
    yield "flapping, then down", _watched(*flapping, (40, to_third))


def _figures() -> Iterator[Scenario]:
    def measured(*, to: tuple[str, ...] = EXPECTED, retransmits: int = 0, **figures: int) -> Ring:
        views = []
        for view in _all(retransmits=retransmits).nodes:
            links = [replace(link, latency=210, loss=0) for link in view.links]
            links = [replace(link, **figures) if link.link == 0 and link.peer in to else link for link in links]
            views.append(replace(view, links=tuple(links)))
        return ring(*views)

    usual = (330, measured())
    yield "latency", _watched(usual, (60, measured(to=("node3",), latency=42_000)), (60, measured()))
    yield "loss", _watched(usual, (60, measured(loss=15)), (60, measured()))
    storm = [(15, measured(retransmits=300 * step)) for step in range(1, 5)]
    yield "retransmits", _watched(usual, *storm, (60, measured(retransmits=1200)))


def _pacemaker() -> Iterator[Scenario]:
    def running(*nodes: str, origins: tuple[str, ...] = (), **changes: Any) -> Ring:
        resource = Resource("db", nodes=nodes, **changes)
        set_by = {setting: Origin(1.0, "alice with crm_attribute on node2") for setting in origins}
        return replace(
            healthy_ring(), pacemaker=Pacemaker(PacemakerStatus.KNOWN, resources=(resource,), origins=set_by)
        )

    yield "moved", between(running("node1"), running("node2", changes={"node1": 8.0, "node2": 30.0}), running("node3"))
    yield "resource failed", between(running("node1"), running(), running("node1"))
    healthy = running("node1")
    recovered = replace(healthy.pacemaker, failures=(Failure("db", "node1", "monitor", "not running"),))
    yield "action failed", between(healthy, replace(healthy, pacemaker=recovered))
    yield "resource disabled", between(running("node1"), running(is_off=True))
    primaries = (running("node1", "node2", is_clone=True, promoted=(node,)) for node in ("node1", "node2"))
    yield "promoted", between(*primaries)
    states = (ReplicaState.IN_SYNC, ReplicaState.DISCONNECTED, ReplicaState.DISCONNECTED, ReplicaState.IN_SYNC)
    replicas = [{"node2": Replica(state, lag_bytes=4096)} for state in states]
    pairs = (running("node1", "node2", is_clone=True, promoted=("node1",), replicas=item) for item in replicas)
    yield "replication", between(*pairs)
    for setting in ("standby node2", "maintenance node2", "maintenance-mode"):
        yield setting, between(running("node1"), running("node1", origins=(setting,)), running("node1"))


current_scenarios = cache(scenarios)


def all_events() -> list[RingEvent]:
    """Return at least one event of each kind that a hook can get."""
    logged = (logged_events(log_set(log), START).events for log in (FAILED_RESOURCE, NOT_FENCED))
    diagnosed = [diagnosed_event(FIREWALL, "open UDP 5405 on node3")]
    tracker = CheckTracker()
    checked = []
    for outcome in (CheckOutcome.FAILED, CheckOutcome.PASSED):
        result = ServiceCheckResult("pgsql", outcome, "node2", "read-only")
        checked += tracker.update(replace(overviews.database().ring, checks=(result,)), START + len(checked))
    outages = OutageTracker()
    for error in ("refused", ""):
        probed = replace(overviews.database().ring, clients={"pgsql": ClientAttempt("TCP port 5432", error)})
        checked += outages.update(probed, START + len(checked))
    return [event for events in (*current_scenarios().values(), *logged, diagnosed, checked) for event in events]
