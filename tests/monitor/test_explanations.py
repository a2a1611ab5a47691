"""A fencing or a crash that came first does not make the cluster unstable. The loss that led to a fencing does."""

from dataclasses import replace

import pytest

from corotui.cluster.phrasing import format_minute
from corotui.monitor.stability.assessment import stability_of
from corotui.monitor.stability.text import describe_counts, describe_instability
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.explanations import KnownEvents
from corotui.past.ring.lines import RingLines, RingSetup
from corotui.past.ring.merging import merged_past
from corotui.past.ring.model import (
    Disturbance,
    DisturbanceCause,
    DisturbanceKind,
    KnownCause,
    RingPast,
    Stability,
)
from tests.support.ring_logs import LOST, NOW, RING, STARTED, STOPPING, formed, past_of
from tests.support.stability import node_log

LOSS = [(500.0, formed("1.a")), (100.0, LOST), (95.6, formed("1.e", " left: 3")), (40.0, formed("1.12", " joined: 3"))]
"""node3 stops responding at the age of 103.65 s."""


def request(age: float, client: str = "stonith_admin", target: str = "node3") -> tuple[float, str]:
    return age, f"Client {client}.9 wants to fence (reboot) {target} using any device"


def result(age: float, outcome: str = "OK (Done)", client: str = "stonith_admin") -> tuple[float, str]:
    return age, f"Operation 'reboot' targeting node3 by node1 for {client}.9@node1: {outcome}"


def device_result(age: float) -> tuple[float, str]:
    return age, "Operation 'reboot' [77] targeting node3 using ipmi returned 0"


def stability(*fencer: tuple[float, str], logged_by: str = "node1") -> Stability:
    logs = {}
    for node in ("node1", "node2", "node3"):
        lines = [(age, f"corosync[7]: {text}") for age, text in (LOSS[:1] if node == "node3" else LOSS)]
        if node == logged_by:
            lines += [(age, f"pacemaker-fenced[8]:  notice: {text}") for age, text in fencer]
        logs[node] = node_log(node, "\n".join(f"{NOW - age:.6f} {node} {text}" for age, text in lines), NOW)
    return stability_of(RING, logs, RingPast(), NOW)


@pytest.mark.parametrize(
    "fencer",
    [
        [request(103.7), result(95.5)],
        [request(103.7)],
        [request(135.0), result(95.5)],
        [request(104.0), result(103.7)],
        [request(103.7), request(95.5, "pacemaker-controld"), result(95.0)],
        [request(103.7, target="node3.example.com")],
    ],
    ids=["confirmed", "pending", "delayed", "confirmed early", "repeated by Pacemaker", "name with a domain"],
)
def test_requested_fencing_is_planned(fencer: list[tuple[float, str]]) -> None:
    found = stability(*fencer)
    assert [item.kind for item in found.disturbances] == [DisturbanceKind.TOKEN_LOST, DisturbanceKind.ABSENCE]
    assert all(item.is_planned for item in found.disturbances)
    assert not found.is_unstable


@pytest.mark.parametrize(
    "fencer",
    [
        [request(103.7, "pacemaker-controld"), result(95.5, client="pacemaker-controld")],
        [request(103.7, "stonith-api")],
        [request(150.0, "pacemaker-controld"), request(103.7), result(95.5)],
        [device_result(102.0), result(95.5, client="pacemaker-controld")],
    ],
    ids=["by Pacemaker", "by DLM", "Pacemaker tried first", "request lost with the target's journal"],
)
def test_fencing_that_came_first_explains_the_loss_but_is_not_planned(fencer: list[tuple[float, str]]) -> None:
    found = stability(*fencer)
    assert [(item.explained_by, item.is_planned) for item in found.disturbances] == [(KnownCause.FENCING, False)] * 2
    assert len(found.departures(KnownCause.FENCING)) == 1
    assert (found.is_unstable, found.longest_wait) == (False, None)


@pytest.mark.parametrize(
    "fencer",
    [
        [request(95.0, "pacemaker-controld"), device_result(94.6), result(94.5, client="pacemaker-controld")],
        [device_result(95.2), result(95.1, client="pacemaker-controld")],
        [request(101.0), result(95.5)],
        [request(98.0), result(95.5)],
        [request(103.7, target="node2")],
        [request(130.0), result(129.0, "Error occurred (No fence device)")],
        [request(200.0), result(190.0)],
    ],
    ids=[
        *("caused the fencing", "caused it, request not logged", "token already missing", "token already lost"),
        *("other node", "request failed", "earlier fencing"),
    ],
)
def test_other_loss_is_unexplained(fencer: list[tuple[float, str]]) -> None:
    found = stability(*fencer)
    assert not any(item.is_explained for item in found.disturbances)
    assert found.is_unstable


def test_line_of_the_fencer_does_not_show_that_corosync_was_running() -> None:
    (loss,) = stability(request(102.0, "pacemaker-controld", "node2"), logged_by="node3").losses
    assert (loss.cause, loss.nodes) == (DisturbanceCause.NO_RESPONSE, ("node3",))


def test_fencing_of_a_node_named_by_its_address_explains_no_other_node() -> None:
    age, text = request(103.7, target="10.0.0.3")
    log = node_log("node1", f"{NOW - age:.6f} node1 pacemaker-fenced[8]:  notice: {text}", NOW)
    lines = RingLines(log.events, RingSetup({1: "10.0.0.1", 2: "10.0.0.2", 3: "10.0.0.3"}))
    known = KnownEvents(lines, [])
    for node, is_planned in (("10.0.0.3", True), ("10.0.0.2", False)):
        loss = Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 100.0, nodes=(node,))
        assert known.explain(loss).is_planned is is_planned


def crashed(losses: list[float], exits: list[float], unit: str = "corosync", node: str = "node3") -> Stability:
    """node3 is lost at each age in `losses`, and returns 30 s later. A unit of `node` is killed at each of `exits`."""
    others = [(3000.0, formed("1.a"))]
    for age in losses:
        ring = 3000 - int(age)
        others += [(age, LOST), (age - 4.4, formed(f"1.{ring:x}", " left: 3"))]
        others += [(age - 30, formed(f"1.{ring + 4:x}", " joined: 3"))]
    logs = {}
    for name in ("node1", "node2", "node3"):
        lines = [(age, f"corosync[7]: {text}") for age, text in (others[:1] if name == "node3" else others)]
        if name == node:
            lines += [
                (age, f"systemd[1]: {unit}.service: Main process exited, code=killed, status=9/KILL") for age in exits
            ]
        logs[name] = node_log(name, "\n".join(f"{NOW - age:.6f} {name} {text}" for age, text in lines), NOW)
    return stability_of(RING, logs, RingPast(), NOW)


def test_known_crash_is_counted_as_a_crash() -> None:
    found = crashed([100.0], [103.1])
    assert [(item.explained_by, item.is_planned) for item in found.disturbances] == [(KnownCause.CRASH, False)] * 2
    assert len(found.departures(KnownCause.CRASH)) == 1
    assert (found.is_unstable, found.longest_wait) == (False, None)
    assert found.longest_wait_seconds == pytest.approx(8.05), "the metric still has each unplanned wait"


@pytest.mark.parametrize(
    ("age", "unit", "node"),
    [(130.0, "corosync", "node3"), (97.0, "corosync", "node3"), (103.1, "sshd", "node3"), (103.1, "corosync", "node2")],
    ids=["earlier", "after the loss", "other unit", "other node"],
)
def test_other_crash_explains_no_loss(age: float, unit: str, node: str) -> None:
    found = crashed([100.0], [age], unit, node)
    assert found.is_unstable
    assert not any(item.is_explained for item in found.disturbances)


def test_corosync_that_keeps_crashing_is_unstable() -> None:
    found = crashed([900.0, 500.0, 100.0], [903.1, 503.1, 103.1])
    assert (found.is_unstable, found.crashing, found.losses) == (True, {"node3": 3}, [])


def test_explanation_survives_in_either_order_if_one_read_lacks_the_line() -> None:
    known, unknown = crashed([100.0], [103.1]).past, crashed([100.0], []).past
    assert merged_past(known, unknown).disturbances == merged_past(unknown, known).disturbances == known.disturbances


def test_node_that_stayed_down_while_the_others_were_restarted_is_no_power_cut() -> None:
    start = [(20.0, STARTED), (19.0, formed("1.20", " joined: 1"))]
    others = [*LOSS[:3], (60.0, STOPPING), *start]
    past = past_of(node1=others, node2=others, node3=[LOSS[0], *start])
    assert DisturbanceKind.ALL_DOWN not in [item.kind for item in past.disturbances]


@pytest.mark.parametrize(("period", "count"), [(55, 0), (15, 1)])
def test_deliberate_restarts_are_no_constant_change_but_a_loop_is(period: int, count: int) -> None:
    others, own = [], []
    for number in range(12):
        age = 1000.0 - number * period
        own += [(age + 0.1, STOPPING), (age - 3, STARTED)]
        others += [
            (age, formed(f"1.{8 * number:x}", " left: 3")),
            (age - 5, formed(f"1.{8 * number + 4:x}", " joined: 3")),
        ]
    past = past_of(node1=others, node2=others, node3=own)
    assert [item.kind for item in past.disturbances].count(DisturbanceKind.REFORMING) == count


BY_PACEMAKER = [request(103.7, "pacemaker-controld"), result(95.5, client="pacemaker-controld")]
AFTER_THE_LOSS = [request(95.0, "pacemaker-controld"), result(94.5, client="pacemaker-controld")]


def with_loss(found: Stability, age: float, node: str = "node1") -> Stability:
    loss = Disturbance(DisturbanceKind.TOKEN_LOST, NOW - age, 5.0, (node,), cause=DisturbanceCause.PAUSE)
    return replace(found, disturbances=tuple(sorted((loss, *found.disturbances), key=lambda item: item.at)))


@pytest.mark.parametrize(("fencer", "losses"), [(BY_PACEMAKER, "1 token loss"), (AFTER_THE_LOSS, "2 token losses")])
def test_fencing_comes_before_an_older_token_loss(fencer: list[tuple[float, str]], losses: str) -> None:
    (trouble,) = cluster_verdict(replace(RING, stability=with_loss(stability(*fencer), 900))).troubles
    fencing = f"node3 was fenced at {format_minute(NOW - 95)}"
    assert (trouble.sentence, trouble.brief) == (f"unstable: {fencing}; {losses} in the last hour", fencing)


@pytest.mark.parametrize("fencer", [BY_PACEMAKER, AFTER_THE_LOSS])
def test_fencing_is_counted_once(fencer: list[tuple[float, str]]) -> None:
    assert "1 fencing of node3" in describe_counts(stability(*fencer))


def test_requested_fencing_does_not_follow_from_an_earlier_loss_of_its_node() -> None:
    found = with_loss(stability(request(103.7), result(95.5)), 200, "node3")
    assert describe_instability(found) == "1 token loss in the last hour"


def test_token_loss_comes_before_an_older_fencing() -> None:
    assert describe_instability(with_loss(stability(*BY_PACEMAKER), 20)) == "1 token loss in the last hour"


@pytest.mark.parametrize("fencer", [[request(200.0), result(190.0)], [result(94.5, "Error occurred")]])
def test_loss_without_a_later_successful_fencing_is_only_a_loss(fencer: list[tuple[float, str]]) -> None:
    assert describe_instability(stability(*fencer)) == "1 token loss in the last hour"
