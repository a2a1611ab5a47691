"""The disturbances in the nodes' logs: each appears once, blames the right part, and leaves no doubt about the rest."""

from collections import Counter
from dataclasses import replace
from itertools import combinations

import pytest

from corotui.cluster.json_form import to_json_form
from corotui.monitor.stability.assessment import assess
from corotui.monitor.stability.ring_log import parse_ring_log
from corotui.monitor.stream import parse_load
from corotui.past.periods import Period
from corotui.past.ring.model import DisturbanceCause, DisturbanceKind, NodeLoad, RingPast
from tests.support.nodes.ring_faults import RingFault, reported_between
from tests.support.ring_logs import LOST, NAMES, NOW, RING, STARTED, STOPPING, formed, losses, past_of, recorded_past
from tests.support.stability import node_log, series


def results(past: RingPast) -> Counter[str]:
    reported = to_json_form(past.disturbances)
    return Counter(
        RingFault(fault["kind"], fault["node"], fault["seconds"], fault["link"]).judge(
            reported_between(reported, fault["began"], fault["ended"])
        )
        for fault in series()["faults"]
    )


@pytest.mark.parametrize("ahead", [0.0, 7.0, -900.0])
def test_each_recorded_loss_appears_once_and_nine_of_ten_faults_are_located(ahead: float) -> None:
    past = recorded_past(ahead=ahead)
    assert [item.at for item in losses(past)] == pytest.approx(series()["losses"], abs=0.01)
    assert not any(item.is_planned for item in losses(past))
    found = results(past)
    assert found["wrong"] == 0
    assert found["right"] >= 45


@pytest.mark.parametrize("nodes", [*combinations(NAMES, 2), *combinations(NAMES, 1)], ids="+".join)
def test_missing_logs_make_the_answer_vaguer_but_not_wrong(nodes: tuple[str, ...]) -> None:
    past = recorded_past(nodes)
    # That a node without a log did not respond is true, but does not locate the fault.
    claims = [
        item
        for item in past.disturbances
        if set(item.nodes) & set(nodes)
        or not (item.kind is DisturbanceKind.ABSENCE or item.cause is DisturbanceCause.NO_RESPONSE)
    ]
    assert results(RingPast(tuple(claims)))["wrong"] == 0
    assert 0 < len(losses(past)) <= len(series()["losses"])


def test_longer_timeout_does_not_change_the_past() -> None:
    longer = {"runtime.config.totem.token": "30000"}
    ring = replace(RING, nodes=tuple(replace(view, settings=view.settings | longer) for view in RING.nodes))
    assert losses(recorded_past(ring=ring)) == losses(recorded_past())
    assert results(recorded_past(ring=ring))["wrong"] == 0


def test_short_loss_without_further_evidence_is_pause_or_network() -> None:
    lines = [(500.0, formed("1.a")), (100.0, LOST), (99.5, formed("1.e"))]
    (loss,) = past_of(node1=lines, node2=lines, node3=lines).disturbances
    assert (loss.cause, loss.nodes, loss.seconds) == (DisturbanceCause.PAUSE_OR_NETWORK, (), 4.15)


def test_node_that_logs_nothing_has_stopped_responding() -> None:
    lines = [(500.0, formed("1.a")), (100.0, LOST), (95.6, formed("1.e", " left: 3"))]
    loss, absence = past_of(node1=lines, node2=lines, node3=lines[:1]).disturbances
    assert (loss.cause, loss.nodes) == (DisturbanceCause.NO_RESPONSE, ("node3",))
    assert (absence.kind, absence.nodes, absence.seconds) == (DisturbanceKind.ABSENCE, ("node3",), None)
    assert not absence.is_planned


def test_survivor_of_two_dead_nodes_is_not_blamed() -> None:
    links = [(102.0, f"[KNET  ] link: host: {host} link: {link} is down") for host in (2, 3) for link in (0, 1)]
    past = past_of(node1=[(500.0, formed("1.a")), *links, (100.0, LOST), (95.6, formed("1.e", " left: 2 3"))])
    assert [(item.cause, item.nodes) for item in past.disturbances] == [
        (DisturbanceCause.NO_RESPONSE, ("node2", "node3")),
        (None, ("node2",)),
        (None, ("node3",)),
    ]


@pytest.mark.parametrize("delay", [0.5, 1.8, 2.6])
@pytest.mark.parametrize("change", [" joined: 1 left: 1", " left: 1"])
def test_node_that_gives_up_first_does_not_make_the_others_absent(delay: float, change: str) -> None:
    own = [(500.0, formed("1.a")), (100.0, LOST), (95.6, formed("1.e", " left: 2 3"))]
    others = [own[0], (97.4, LOST), (95.6 - delay, formed("2.12", change))]
    past = past_of(node1=own, node2=others, node3=others)
    assert [item.nodes for item in past.disturbances if item.kind is DisturbanceKind.ABSENCE] == [("node1",)]


def test_lost_node_that_forms_its_own_membership_does_not_make_the_others_absent() -> None:
    others = [(100.0, LOST), (95.6, formed("1.e", " left: 2")), (80.0, formed("1.16", " joined: 2"))]
    past = past_of(node1=others, node2=[(85.0, formed("2.12", " left: 1 3"))], node3=others)
    assert [item.nodes for item in past.disturbances if item.kind is DisturbanceKind.ABSENCE] == [("node2",)]


def test_ring_that_the_nodes_mark_as_faulty_one_after_another_has_failed_once() -> None:
    faulty = "[TOTEM ] Marking ringid 0 interface 10.0.0.1 FAULTY"
    recovered = (93.0, "[TOTEM ] Automatically recovered ring 0")
    (failure,) = past_of(node1=[(96.0, faulty), recovered], node3=[(100.0, faulty), recovered]).disturbances
    assert (failure.kind, failure.link, failure.seconds) == (DisturbanceKind.LINK_FAILURE, 0, 7.0)


def test_orderly_restart_is_planned_and_its_gap_is_not_observed() -> None:
    others = [(100.0, formed("1.e", " left: 3")), (40.0, formed("1.12", " joined: 3"))]
    past = past_of(node1=others, node2=others, node3=[(100.2, STOPPING), (40.1, STARTED)])
    (absence,) = past.disturbances
    assert (absence.kind, absence.seconds, absence.is_planned) == (DisturbanceKind.ABSENCE, 60.0, True)
    assert past.observed["node3"] == (Period(NOW - 3600, NOW - 100.2), Period(NOW - 40.1, NOW))


def test_log_that_is_switched_off_observes_nothing() -> None:
    views = tuple(replace(view, settings={**view.settings, "logging.to_syslog": "no"}) for view in RING.nodes)
    ring = replace(RING, nodes=views)
    stability = assess(ring, {}, past_of(ring, node1=[], node2=[], node3=[]), NOW)
    assert (stability.observed, stability.unread) == ((), NAMES)


def test_flood_of_lines_shortens_the_observed_period() -> None:
    log = node_log("node1", "", NOW, end=f"cut {NOW - 90:.6f} node1 corosync[7]: [TOTEM ] Retransmit List: 1a")
    assert (log.since, log.until) == (NOW - 90, NOW)


@pytest.mark.parametrize(
    "text",
    [
        "",
        f"first \ncomplete\nclock {NOW} 5.0",  # the user cannot read the journal
        f"first {NOW - 5:.6f} node1 systemd[1]: Started.\nclock {NOW} 5.0",
        f"first {NOW - 5:.6f} node1 systemd[1]: Started.\ncomplete\nclock nan inf",
    ],
)
def test_incomplete_output_is_not_taken_for_a_calm_hour(text: str) -> None:
    assert parse_ring_log("node1", text, 3600, NOW, NOW) is None


@pytest.mark.parametrize(
    ("text", "load"),
    [
        ("640 0 12 - 3", NodeLoad(0.64, 0, 12, None, 3)),
        (f"{3 * 2**32 + 640} - - - -", NodeLoad(0.64)),  # corosync's issue 761
        ("- 101 -4 x 0", NodeLoad(io=0)),
        ("640", None),
    ],
)
def test_load_line(text: str, load: NodeLoad | None) -> None:
    assert parse_load(text) == load
