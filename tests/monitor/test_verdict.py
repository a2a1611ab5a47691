"""The verdict for restart loops, partitions and a diagnosis, and the events of its outages."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.monitor.events.hooks import Hook
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.outages import OutageTracker
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthState
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ClientAttempt, NodeView, RingEvent
from corotui.monitor.proxmox.ha import HaGuest, HaStatus
from corotui.monitor.stability.assessment import stability_of
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import CheckState
from corotui.past.ring.model import RingPast
from tests.support import overviews
from tests.support.ring_logs import NOW, RING
from tests.support.stability import node_log

assert NOW % 60 == 0
PACEMAKER = "systemd[1]: Stopping pacemaker.service - Pacemaker High Availability Cluster Manager..."
COROSYNC = "systemd[1]: Stopping corosync.service - Corosync Cluster Engine..."
OLD_SYSTEMD = "systemd[1]: Stopping Pacemaker High Availability Cluster Manager..."
KILLED = "systemd[1]: pacemaker.service: Main process exited, code=killed, status=9/KILL"
FAILED_START = "systemd[1]: corosync.service: Main process exited, code=exited, status=8/n/a"
CHANGE = "corotui[9]: corotui change: begin, user root@admin"


def log_of(*lines, now=NOW):
    text = "\n".join(f"{NOW - age:.6f} node3 {line}" for age, line in sorted(lines, reverse=True))
    return node_log("node3", text, now)


def verdict_with(log):
    return cluster_verdict(replace(RING, stability=stability_of(RING, {"node3": log}, RingPast(), NOW)))


def at(line, *ages):
    return [(age, line) for age in ages]


@pytest.mark.parametrize(
    ("lines", "daemon"),
    [
        (at(PACEMAKER, 47, 27, 7), "Pacemaker"),
        (at(OLD_SYSTEMD, 47, 27, 7), "Pacemaker"),
        (at(PACEMAKER, 75, 53, 28, 7), "Pacemaker"),
        (at(PACEMAKER, 119, 59), "Pacemaker"),
        (at(PACEMAKER, 119, 59) + at(COROSYNC, 108, 55), "corosync"),
        (at(COROSYNC, 359, 59), "corosync"),
        (at(KILLED, 40, 10), "Pacemaker"),
    ],
)
def test_restart_loop_is_a_fault_between_its_rounds(lines, daemon) -> None:
    verdict = verdict_with(log_of(*lines))
    assert (verdict.exit_code, verdict.check_state, verdict.healthy) == (1, CheckState.WARNING, False)
    assert (verdict.troubles[0].subjects, verdict.troubles[0].sentence) == (
        ("node3",),
        f"{daemon} keeps restarting on node3",
    )


@pytest.mark.parametrize(
    "lines",
    [
        at(PACEMAKER, 100, 40, 10),
        at(PACEMAKER, 147, 127, 107),
        at(PACEMAKER, 47, 27, 7) + at(CHANGE, 50),
        at(KILLED, 400, 10),
        at(FAILED_START, 20, 10),
    ],
    ids=["by hand", "overdue", "by corotui", "unrelated crashes", "failed starts"],
)
def test_other_restarts_are_no_loop(lines) -> None:
    assert not verdict_with(log_of(*lines)).has(HealthKind.RESTART_LOOP)


def test_loop_lasts_until_a_newer_log_shows_its_end() -> None:
    assert verdict_with(log_of(*at(PACEMAKER, 147, 127, 107), now=NOW - 100)).has(HealthKind.RESTART_LOOP)


def test_loop_is_found_across_several_reads_of_the_log() -> None:
    first = log_of(*at(PACEMAKER, 47, 27), now=NOW - 20)
    assert verdict_with(first.continued(log_of(*at(PACEMAKER, 27, 7)))).has(HealthKind.RESTART_LOOP)


@pytest.mark.parametrize(
    ("sizes", "kinds"),
    [
        ((9, 7), [HealthKind.PARTITIONED]),
        ((2, 2), [HealthKind.NO_QUORUM, HealthKind.PARTITIONED]),
        ((2, 1), [HealthKind.MEMBERSHIP]),
    ],
)
def test_partition_of_several_nodes_is_a_split(sizes, kinds) -> None:
    names = tuple(f"node{number}" for number in range(1, sum(sizes) + 1))
    views = [
        NodeView(name, True, NOW, running=True, ring_id=side[0], quorate=2 * len(side) > len(names), members=side)
        for side in (names[: sizes[0]], names[sizes[0] :])
        for name in side
    ]
    troubles = cluster_verdict(merge_views(views, ExpectedRing(names))).troubles
    assert [trouble.kind for trouble in troubles] == kinds
    assert troubles[-1].subjects == names[sizes[0] :]
    assert ("split" in troubles[-1].sentence) == (sizes[1] > 1)


@pytest.mark.parametrize(("is_reachable", "sentence"), [(True, "node3 is cut off"), (False, "node3 is lost")])
def test_node_that_runs_alone_is_cut_off_and_not_lost(is_reachable, sentence) -> None:
    names = ("node1", "node2", "node3")
    views = [NodeView(name, True, NOW, running=True, quorate=True, members=names[:2]) for name in names[:2]]
    alone = NodeView("node3", True, NOW, running=True, members=("node3",))
    views.append(alone if is_reachable else NodeView("node3", False, NOW))
    verdict = cluster_verdict(merge_views(views, ExpectedRing(names)))
    assert [(trouble.kind, trouble.sentence) for trouble in verdict.troubles] == [(HealthKind.MEMBERSHIP, sentence)]
    assert not verdict.has(HealthKind.PARTITIONED)


@pytest.mark.parametrize(("code", "state"), [("conf-refused", HealthState.FAULTY), ("incident", HealthState.HEALTHY)])
def test_error_of_the_doctor_is_a_fault_unless_it_is_past(code, state) -> None:
    error = Finding(Severity.ERROR, code, "corosync could not start again on node2.", "node2", basis=SEEN)
    verdict = cluster_verdict(overviews.database().ring, [error])
    assert (verdict.state, verdict.exit_code) == (state, int(state.is_fault))
    assert [trouble.brief for trouble in verdict.troubles] == ["node2: conf refused"] * state.is_fault


def probed(error):
    return replace(overviews.database().ring, clients={"pgsql": ClientAttempt("TCP port 5432", error)})


def guest(state, *, is_current=True):
    return replace(RING, ha=HaStatus(NOW, (HaGuest("vm:101", "node1", state),), "node1", is_current))


def writing(*, hangs):
    ring = overviews.database().ring
    database, *others = ring.pacemaker.resources
    return replace(ring, pacemaker=replace(ring.pacemaker, resources=(replace(database, blocks_writes=hangs), *others)))


@pytest.mark.parametrize(
    ("down", "unread", "up"),
    [
        (probed("refused"), overviews.database().ring, probed("")),
        (guest("error"), guest("started", is_current=False), guest("started")),
        (writing(hangs=True), RING, writing(hangs=False)),
    ],
)
def test_outage_is_a_fault_and_calls_a_default_hook_once(down, unread, up) -> None:
    assert cluster_verdict(down).exit_code == 1
    tracker = OutageTracker()
    (began,), again, unknown, (ended,) = (tracker.update(ring, at) for at, ring in enumerate((down, down, unread, up)))
    assert (began.kind, again, unknown) == (EventKind.SERVICE_DOWN, [], [])
    assert (ended.kind, ended.fields.seconds) == (EventKind.SERVICE_RESTORED, 3)
    assert Hook(("page",)).matches(began)
    assert Hook(("page",)).matches(ended)


def test_default_hook_gets_a_failed_check() -> None:
    assert Hook(("page",)).matches(RingEvent(NOW, EventKind.CHECK_FAILED, Severity.ERROR, "node1"))
