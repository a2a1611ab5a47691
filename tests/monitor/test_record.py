"""The record of the past: what happened is drawn and counted once, and a silent log is not a calm ring."""

import asyncio
import time
from dataclasses import replace

import pytest

from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.directory.directory import Directory
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.events.tracker import ChangeTracker
from corotui.monitor.health import HealthKind
from corotui.monitor.history.store import stored_past
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.overview.model import make_overview
from corotui.monitor.stability.assessment import assess, logged_past, stability_of
from corotui.monitor.stability.samples import SampledPast
from corotui.monitor.stability.text import describe_missed
from corotui.monitor.stability.timeline import Axis, Mark, make_timeline
from corotui.monitor.stability.watch import StabilityWatch
from corotui.monitor.suspensions import LateReports, Suspensions
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.periods import Period
from corotui.past.ring.merging import merged_past
from corotui.past.ring.model import WEEK, DisturbanceCause, DisturbanceKind, IntervalKind, RingPast
from corotui.past.ring.node_log import NodeLog
from tests.support.ring_logs import LOST, NAMES, NOW, RING, STARTED, STOPPING, formed, past_of, write
from tests.support.stability import failed_link, node_log, paused, with_past

NO_QUORUM = "[QUORUM] This node is within the non-primary component and will NOT provide any services."
QUORUM = "[QUORUM] This node is within the primary component and will provide service."
IDS = {"node1": 1, "node2": 2, "node3": 3}


def links(age: float, peers: list[int], state: str, numbers: tuple[int, ...] = (0, 1)) -> list[tuple[float, str]]:
    prefix = "link" if state == "down" else "rx"
    return [(age, f"[KNET  ] {prefix}: host: {peer} link: {link} is {state}") for peer in peers for link in numbers]


def cut_off(peers: list[int], ring: str, *, keeps_quorum: bool = False) -> list[tuple[float, str]]:
    """Return a node's log of a cut that began 310 s ago, and that cost 20 s of membership."""
    ids = " ".join(map(str, peers))
    lost = [(900.0, formed("1.a")), *links(306, peers, "down"), (304.4, LOST), (300.0, formed(ring, f" left: {ids}"))]
    back = [*links(281, peers, "up"), (280.0, formed("1.12", f" joined: {ids}"))]
    return [*lost, *back] if keeps_quorum else [*lost, (299.99, NO_QUORUM), *back, (279.99, QUORUM)]


def switch_outage() -> dict[str, list]:
    return {node: cut_off(sorted({1, 2, 3} - {own}), f"{own}.e") for node, own in IDS.items()}


def of_kind(past: RingPast, kind: DisturbanceKind) -> list:
    return [item for item in past.disturbances if item.kind is kind]


def worst_marks(past: RingPast) -> dict[str, Mark]:
    timeline = make_timeline(past, NAMES, (0,), Axis(NOW - 600, 60, 10), NOW)
    return {lane.name: max(lane.marks) for lane in timeline.lanes}


def test_switch_outage_marks_every_lane_and_counts_one_loss_of_quorum() -> None:
    past = past_of(**switch_outage())
    assert worst_marks(past) == dict.fromkeys((*NAMES, "link 0", "quorum"), Mark.DOWN)
    (loss,) = of_kind(past, DisturbanceKind.QUORUM_LOST)
    assert (loss.nodes, loss.seconds, loss.is_planned) == ((), 20.0, False)
    assert [item.cause for item in of_kind(past, DisturbanceKind.TOKEN_LOST)] == [DisturbanceCause.NETWORK]


@pytest.mark.parametrize("delay", [-2.5, 0.0, 2.5])
def test_isolated_node_costs_the_cluster_no_quorum(delay: float) -> None:
    majority = [(age + delay * (age == 300.0), text) for age, text in cut_off([3], "1.e", keeps_quorum=True)]
    past = past_of(node1=majority, node2=majority, node3=switch_outage()["node3"])
    assert not of_kind(past, DisturbanceKind.QUORUM_LOST)
    assert [item.nodes for item in past.intervals if item.kind is IntervalKind.NO_QUORUM] == [("node3",)]


@pytest.mark.parametrize("is_restarted", [False, True])
def test_loss_of_the_second_node_costs_quorum_whatever_that_node_does_meanwhile(is_restarted: bool) -> None:
    first = [(400.0, formed("1.e", " left: 2"))]
    alone = [(400.0, formed("2.e", " left: 1 3")), (399.99, NO_QUORUM), (270.0, formed("1.1a")), (269.99, QUORUM)]
    survivor = [*first, (304.4, LOST), (300.0, formed("1.12", " left: 3")), (299.99, NO_QUORUM), *alone[-2:]]
    fenced = [(303.0, STARTED), (302.5, formed("3.11", " joined: 3")), (275.0, STOPPING)]
    past = past_of(node1=survivor, node2=alone, node3=[*first, *(fenced if is_restarted else [(309.0, STOPPING)])])
    (loss,) = of_kind(past, DisturbanceKind.QUORUM_LOST)
    assert (loss.nodes, loss.seconds) == ((), 30.0)


def test_log_of_one_node_claims_its_own_loss_of_quorum_only() -> None:
    (loss,) = of_kind(past_of(node3=switch_outage()["node3"]), DisturbanceKind.QUORUM_LOST)
    assert loss.nodes == ("node3",)


def test_stop_of_the_majority_is_a_planned_loss_of_quorum() -> None:
    last = [(200.0, formed("1.e", " left: 3")), (190.0, formed("1.12", " left: 2")), (189.99, NO_QUORUM)]
    past = past_of(node1=last, node2=[last[0], (190.2, STOPPING)], node3=[(200.2, STOPPING)])
    assert [item.is_planned for item in of_kind(past, DisturbanceKind.QUORUM_LOST)] == [True]
    assert not assess(RING, {}, past, NOW).is_unstable


def test_path_to_a_dead_node_is_not_a_failed_link() -> None:
    majority = cut_off([3], "1.e", keeps_quorum=True)
    past = past_of(node1=majority, node2=majority, node3=[majority[0], (281.5, STARTED), majority[-1]])
    assert worst_marks(past)["link 0"] is Mark.CALM


def test_record_is_stored_once_and_outlives_the_journals(tmp_path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    past = past_of(**switch_outage())
    write(directory, past, past_of(node1=switch_outage()["node1"]), past_of(node1=[], node2=[], node3=[]), past)
    stored = stored_past(directory, NOW - 3600, NOW, 60)
    assert set(stored.intervals) == set(past.intervals)
    assert stored.disturbances == past.disturbances


def test_logs_of_all_nodes_correct_a_one_sided_view_in_either_order() -> None:
    complete, alone = past_of(**switch_outage()), past_of(node1=switch_outage()["node1"])
    assert of_kind(alone, DisturbanceKind.ABSENCE)
    assert merged_past(complete, alone).disturbances == complete.disturbances
    assert merged_past(alone, complete).disturbances == complete.disturbances


def test_counts_do_not_depend_on_who_answers() -> None:
    logs = {node: [] for node in NAMES}
    for age, victim in ((900, "node2"), (700, "node3"), (500, "node2"), (300, "node3")):
        for node in NAMES:
            peers = sorted({1, 2, 3} - {IDS[node]}) if node == victim else [IDS[victim]]
            logs[node] += [*links(age, peers, "down", (1,)), *links(age - 8, peers, "up", (1,))]
    complete = past_of(**logs)
    alone = past_of(node1=logs["node1"])
    assert merged_past(complete, alone).disturbances == complete.disturbances
    assert not assess(RING, {}, alone, NOW).flapping, "node1 is an end of every path that it logs"


def test_pause_of_one_node_hides_no_failure_between_the_others() -> None:
    pause = "[MAIN  ] Corosync main process was not scheduled for 6000.0000 ms (threshold is 2920.0000 ms)."
    to_paused = [*links(304, [1], "down"), *links(298, [1], "up")]
    logs = {
        node: [*to_paused, *links(303, [peer], "down", (1,)), *links(295, [peer], "up", (1,))]
        for node, peer in (("node2", 3), ("node3", 2))
    }
    (failure,) = of_kind(past_of(node1=[(300.0, pause)], **logs), DisturbanceKind.LINK_FAILURE)
    assert (failure.link, failure.nodes) == (1, ("node2", "node3"))


def flapping_ring(*ages: float, is_down: bool):
    views = []
    for view in RING.nodes:
        failed = [link for link in view.links if is_down and link.link == 0 and "node3" in (view.name, link.peer)]
        own = [replace(link, connected=link not in failed) for link in view.links]
        views.append(replace(view, links=tuple(own)))
    return with_past(replace(RING, nodes=tuple(views)), NOW, *(failed_link("node3", 0, NOW - age, 8) for age in ages))


def test_flapping_link_has_one_headline_and_one_symptom_whether_it_is_up_or_down() -> None:
    up, down = (flapping_ring(250, 130, 10, is_down=is_down) for is_down in (False, True))
    assert cluster_verdict(up).has(HealthKind.UNSTABLE)
    assert make_overview(up).troubles == make_overview(down).troubles
    assert symptoms_of(up) == symptoms_of(down) != frozenset()


def test_earlier_token_loss_does_not_take_a_flapping_link_out_of_the_header() -> None:
    ring = flapping_ring(250, 130, 10, is_down=True)
    both = with_past(ring, NOW, *paused("node2", NOW - 900), *ring.stability.disturbances)
    assert make_overview(both).troubles == make_overview(ring).troubles


def test_link_that_has_stopped_flapping_is_unstable_but_no_symptom() -> None:
    ring = flapping_ring(3000, 2900, 2800, is_down=False)
    assert cluster_verdict(ring).has(HealthKind.UNSTABLE)
    assert not symptoms_of(ring)
    assert not cluster_verdict(flapping_ring(130, 10, is_down=False)).problems


@pytest.mark.parametrize(("rings", "found"), [(47, 1), (9, 0)])
def test_ring_that_keeps_reforming_is_named_but_a_rolling_restart_is_not(rings: int, found: int) -> None:
    lines = [(400.0 - 6 * number, formed(f"1.{16 + 4 * number:x}")) for number in range(rings)]
    assert len(of_kind(past_of(node1=lines, node2=lines), DisturbanceKind.REFORMING)) == found


def with_ring_id(ring_id: str):
    return replace(RING, nodes=tuple(replace(view, ring_id=ring_id, taken_at=NOW) for view in RING.nodes))


def line(age: float, text: str, program: str = "corosync[7]") -> str:
    return f"{NOW - age:.6f} node1 {program}: {text}"


SUPPRESSED = line(600, "Suppressed 412 messages from corosync.service", "systemd-journald[20]")


@pytest.mark.parametrize(
    ("text", "observed"),
    [
        pytest.param(f"older {line(9000, formed('1.12'))}", [(3600, 0)], id="same-ring"),
        pytest.param(f"older {line(9000, formed('1.a'))}", [], id="newer-ring"),
        pytest.param(line(900, formed("1.a")), [(3600, 900)], id="last-ring-is-missing"),
        pytest.param(f"older {NOW - 7200:.0f}", [], id="no-line-since-the-start"),
        pytest.param(f"older {NOW - 9e6:.0f}", [(3600, 0)], id="journal-is-younger-than-corosync"),
        pytest.param("older failed", [(3600, 0)], id="search-timed-out"),
        pytest.param(f"{line(900, formed('1.12'))}\n{SUPPRESSED}", [(3600, 900), (600, 0)], id="rate-limit"),
        pytest.param(f"{line(900, formed('1.12'))}\n{line(99, STARTED, 'corosync[8]')}", [(3600, 0)], id="test-run"),
    ],
)
def test_quiet_log_is_believed_only_as_far_as_corosync_agrees(text: str, observed: list) -> None:
    stability = stability_of(with_ring_id("1.12"), {"node1": node_log("node1", text, NOW)}, RingPast(), NOW)
    assert stability.observed == tuple(Period(NOW - since, NOW - until) for since, until in observed)


def test_loss_of_quorum_does_not_last_through_suppressed_lines() -> None:
    text = "\n".join([line(900, formed("1.e", " left: 2 3")), line(899.9, NO_QUORUM), SUPPRESSED])
    past = logged_past(with_ring_id("1.12"), {"node1": node_log("node1", text, NOW)})
    assert all(interval.until <= NOW - 899 for interval in past.intervals)


def sampled(times: list[float], *, lost_from: int) -> SampledPast:
    samples = SampledPast(1.0)
    for position, at in enumerate(times):
        is_lost = position >= lost_from
        views = tuple(replace(view, token_losses=int(is_lost), quorate=not is_lost) for view in RING.nodes)
        samples.observe(replace(RING, nodes=views), ("node1",), at)
    return samples


def test_samples_stand_in_for_a_missing_log() -> None:
    samples = sampled([1, 2, 3, 4, 5], lost_from=2)
    assert [item.at for item in samples.unlogged_losses((), 5)] == [3]
    (interval,) = (item for item in samples.intervals() if item.kind is IntervalKind.NO_QUORUM)
    assert (interval.nodes, interval.since, interval.until, interval.has_ended) == (("node1",), 3, 5, False)


def with_unread_quorum(view: NodeView) -> NodeView:
    gap = QueryGap(view.name, Topic.QUORUM, ToolFailure("corosync-quorumtool", FailureKind.FAILED))
    return replace(view, ring_id="", quorate=False, gaps=(gap,))


def test_unread_quorum_is_not_recorded_as_a_period_without_quorum() -> None:
    ring = replace(RING, nodes=tuple(map(with_unread_quorum, RING.nodes)))
    samples = SampledPast(1.0)
    samples.observe(ring, NAMES, 1.0)
    logs = {name: NodeLog(name, NOW - 600, NOW + 600) for name in NAMES}
    intervals = (*samples.intervals(), *logged_past(ring, logs).intervals)
    assert IntervalKind.NO_QUORUM not in [interval.kind for interval in intervals]


def test_suspension_invents_no_loss_and_no_new_membership() -> None:
    times = [1, 2, *range(200, 230)]
    assert not sampled(times, lost_from=4).unlogged_losses((), 300)
    tracker = ChangeTracker(patient=True, interval=1.0)
    rings = (with_ring_id("1.12" if position < 4 else "1.1a") for position in range(len(times)))
    assert not [event for ring, at in zip(rings, times, strict=True) for event in tracker.update(ring, at)]


def test_losses_during_a_suspension_are_told_once_after_it() -> None:
    suspensions = Suspensions(1.0)
    missed = []
    for at in (NOW - 400, *(NOW - 100 + second for second in range(30))):
        suspensions.note(at)
        missed.append(suspensions.take_missed(at))
    (period,) = filter(None, missed)
    assert period == Period(NOW - 400, NOW - 100)
    stability = assess(RING, {}, past_of(**switch_outage()), NOW)
    assert len(describe_missed(stability, period)) == 2
    assert not describe_missed(stability, Period(NOW - 200, NOW))


def test_late_reports_end_with_the_last_announced_change_and_have_a_limit() -> None:
    late = LateReports()
    late.extend(NOW - 1)
    assert late.until < NOW - 1
    late.begin(NOW)
    ends = []
    for second in (2, 4, 6, 8, 20):
        late.extend(NOW + second)
        ends.append(late.until - NOW)
    assert ends == [5, 7, 9, 10, 10]


def restarted(age: float, *before: tuple[float, str]) -> list[tuple[float, str]]:
    return [*before, (age, STARTED), (age - 0.5, formed("1.20", " joined: 1"))]


RAN = (900.0, formed("1.a"))


@pytest.mark.parametrize(
    ("third", "count"),
    [
        (restarted(298, RAN), 1),
        (restarted(298, RAN, (800.0, STOPPING)), 1),
        ([RAN, (299.0, formed("1.20", " joined: 1"))], 0),
    ],
    ids=["also reset", "had been stopped", "kept running"],
)
def test_power_cut_of_all_nodes_counts_once(third: list, count: int) -> None:
    past = past_of(node1=restarted(300, RAN), node2=restarted(299, RAN), node3=third)
    assert [(item.at, item.nodes) for item in of_kind(past, DisturbanceKind.ALL_DOWN)] == [(NOW - 300, ())] * count
    assert assess(RING, {}, past, NOW).is_unstable == bool(count)


def test_orderly_restart_of_all_nodes_is_no_outage() -> None:
    past = past_of(**dict.fromkeys(NAMES, restarted(300, RAN, (400.0, STOPPING))))
    assert not of_kind(past, DisturbanceKind.ALL_DOWN)


@pytest.mark.parametrize(
    ("age", "last_line", "count"), [(340, "Started Backup.", 1), (340, "Journal stopped", 0), (90000, "Started X.", 0)]
)
def test_power_cut_of_a_calm_cluster_is_seen_in_the_end_of_the_last_boot(age: int, last_line: str, count: int) -> None:
    logs = {}
    for node in NAMES:
        lines = [f"{NOW - at:.6f} {node} corosync[7]: {text}" for at, text in restarted(300)]
        logs[node] = node_log(node, "\n".join((*lines, f"ended {NOW - age:.6f} {node} systemd[1]: {last_line}")), NOW)
    assert len(of_kind(logged_past(RING, logs), DisturbanceKind.ALL_DOWN)) == count


def test_path_to_a_node_that_lost_power_a_moment_earlier_is_not_a_failed_link() -> None:
    past = past_of(node1=restarted(300, RAN), node2=restarted(299, RAN, *links(330, [1], "down")))
    assert not of_kind(past, DisturbanceKind.LINK_FAILURE)


@pytest.mark.parametrize(("priority", "expected"), [("info", True), ("notice", False)])
def test_link_failures_are_unknown_if_their_priority_is_not_logged(priority: str, expected: bool) -> None:
    views = [replace(view, settings={**view.settings, "logging.syslog_priority": priority}) for view in RING.nodes]
    logs = {node: node_log(node, "", NOW) for node in NAMES}
    assert stability_of(replace(RING, nodes=tuple(views)), logs, RingPast(), NOW).logs_links is expected


async def test_monitor_keeps_the_losses_of_the_week_but_only_the_lines_of_the_last_hour(monkeypatch) -> None:
    now = time.time()
    line = f"{now - 86400:.6f} node1 corosync[7]: {LOST}"
    old = node_log("node1", line, now).events
    counts = []

    async def read(node: str, age: float, _: object) -> NodeLog:
        return NodeLog(node, now - age, time.time(), old if node == "node1" and age > 86400 else ())

    def count_lines(ring: Ring, logs: dict[str, NodeLog]) -> RingPast:
        counts.append(sum(len(log.events) for log in logs.values()))
        return logged_past(ring, logs)

    async def shell(node: str) -> str:
        return node

    for name, value in {"read_ring_log": read, "logged_past": count_lines, "_FIRST_DELAY": 0, "_ROUTINE": 0}.items():
        monkeypatch.setattr(f"corotui.monitor.stability.watch.{name}", value)
    watch = StabilityWatch(WEEK)
    watch.added_to(RING, now)
    updates = asyncio.Queue()
    running = asyncio.create_task(watch.run(shell, lambda: updates.put_nowait(watch.added_to(RING, time.time()))))
    rings = [await updates.get() for _ in range(4)]
    running.cancel()
    await asyncio.wait([running])
    assert counts[:4] == [0, 1, 0, 0]
    assert [len(ring.stability.past.disturbances) for ring in rings] == [0, 1, 1, 1]


def test_token_loss_names_a_node_that_was_reset_and_back_before_it_was_missed() -> None:
    witness = [RAN, *links(306, [2], "down"), (304.4, LOST), (303.0, formed("1.e", " joined: 2 left: 2"))]
    (loss,) = of_kind(past_of(node1=witness, node2=[RAN, (305.0, STARTED)]), DisturbanceKind.TOKEN_LOST)
    assert (loss.nodes, loss.cause) == (("node2",), DisturbanceCause.NO_RESPONSE)


def test_token_loss_counts_once_although_one_log_lacks_the_membership_before_it() -> None:
    past = past_of(node1=[RAN, (500.0, formed("1.e")), (304.4, LOST)], node2=[RAN, (303.6, LOST)])
    assert len(of_kind(past, DisturbanceKind.TOKEN_LOST)) == 1
