"""The timeline's cells, and the past in the history."""

from dataclasses import replace
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.monitor.history.store import stored_past, stored_readings
from corotui.monitor.stability.timeline import Axis, Mark, fitting_span, make_axis, make_timeline, with_present_faults
from corotui.past.periods import Period
from corotui.past.ring.model import (
    WEEK,
    Disturbance,
    DisturbanceKind,
    Interval,
    IntervalKind,
    RingPast,
    RingReading,
    ServiceTransition,
)
from corotui.views.layout import plain_text
from corotui.views.timeline import render_timeline, timeline_cells
from tests.support.ring_logs import write
from tests.support.stability import failed_link, generated_past, paused

NAMES = ("node1", "node2", "node3")
OBSERVED = dict.fromkeys(NAMES, (Period(0, 600),))
_LETTERS = dict(zip(Mark, ".-p!oX", strict=True))


def lanes(past: RingPast) -> dict[str, str]:
    """Return ten cells of one minute for each lane."""
    timeline = make_timeline(past, NAMES, (0, 1), Axis(0, 60, 10), 599)
    return {lane.name: "".join(map(_LETTERS.get, lane.marks)) for lane in timeline.lanes}


def test_disturbance_marks_only_the_lane_that_is_behind_it() -> None:
    past = RingPast(
        (*paused("node2", 70), failed_link("node3", 1, 200, 100), failed_link("node1", 0, 500, None)), OBSERVED
    )
    assert lanes(past) == {
        "node1": "----------",
        "node2": "-X--------",
        "node3": "----------",
        "link 0": "--------oo",
        "link 1": "---ooo----",
        "quorum": "----------",
    }


def test_link_is_not_calm_while_only_one_node_is_left() -> None:
    lost = [Disturbance(DisturbanceKind.ABSENCE, at, 200, (node,)) for at, node in ((70, "node2"), (190, "node3"))]
    assert lanes(RingPast(tuple(lost), OBSERVED))["link 0"] == "---..-----"


def test_partly_observed_cell_is_not_calm() -> None:
    found = lanes(RingPast(observed={"node1": (Period(90, 200), Period(400, 599))}))
    assert (found["node1"], found["node2"], found["link 0"]) == ("..-....---", "..........", "..-....---")


def test_service_is_known_only_while_it_was_monitored() -> None:
    changes = (
        ServiceTransition(0, "db", "up", "node1"),
        ServiceTransition(130, "db", "down"),
        ServiceTransition(430, "db", "up", "node1"),
        ServiceTransition(500, "db", "up", "node2"),
    )
    past = RingPast(services=changes, watched=(Period(0, 170), Period(430, 599)))
    assert lanes(past)["db"] == "--o.....p-"


@pytest.mark.parametrize(("width", "height"), [(40, 5), (80, 9), (80, 14), (160, 30), (400, 60)])
def test_sixteen_nodes_fit_and_the_disturbed_one_keeps_its_lane(width: int, height: int) -> None:
    nodes = tuple(f"node{number}" for number in range(1, 17))
    past = replace(generated_past(nodes, 9000, 3600, faults=0), disturbances=paused("node14", 8000))
    timeline = make_timeline(past, nodes, (0, 1), make_axis(9000, 3600, timeline_cells(width)), 9000)
    lines = plain_text(render_timeline(timeline, height, 9000)).splitlines()
    assert len(lines) <= height
    assert max(map(len, lines)) <= width
    assert [line.split()[0] for line in lines if "✗" in line and not line.startswith("token")] == ["node14"]


def lane_names(past: RingPast, nodes: tuple[str, ...], height: int, **options: int) -> list[str]:
    timeline = make_timeline(past, nodes, (0, 1), Axis(0, 60, 10), 599)
    return [row.line.plain[:16].strip() for row in render_timeline(timeline, height, 599, **options)[1:]]


def test_lanes_with_trouble_exceed_the_height_and_calm_ones_are_folded() -> None:
    nodes = tuple(f"node{number}" for number in range(1, 9))
    lost = tuple(Disturbance(DisturbanceKind.ABSENCE, 60 * number, 30, (f"node{number}",)) for number in (2, 3, 5, 8))
    past = RingPast((*lost, failed_link("node1", 1, 500, 20)), dict.fromkeys(nodes, (Period(0, 600),)))
    troubled = ["node2", "node3", "node5", "node8", "link 1", "quorum"]
    assert lane_names(past, nodes, 4) == troubled
    assert lane_names(past, nodes, 9) == ["node2", "node3", "node5", "4 other nodes", "node8", "link 0", *troubled[4:]]
    assert lane_names(past, nodes, 4, limit=5) == ["node2", "node3", "node5", "3 more"]


def test_equal_lanes_share_a_row_if_the_screen_has_none_left() -> None:
    nodes = tuple(f"node{number}" for number in range(1, 33))
    past = RingPast((Disturbance(DisturbanceKind.ALL_DOWN, 200),), dict.fromkeys(nodes, (Period(200, 600),)))
    assert lane_names(past, nodes, 5, limit=12) == ["32 nodes", "quorum"]


def without_quorum(node: str, since: float, until: float, **options: bool) -> Interval:
    return Interval(IntervalKind.NO_QUORUM, (node,), since, until, **options)


def test_quorum_is_down_only_while_no_node_has_it() -> None:
    alone = without_quorum("node3", 70, 599, has_ended=False)
    assert lanes(RingPast(observed=OBSERVED, intervals=(alone,)))["quorum"] == "----------"
    assert lanes(RingPast(observed={"node3": OBSERVED["node3"]}, intervals=(alone,)))["quorum"] == "-........."
    others = tuple(without_quorum(node, 310, 590, has_ended=False) for node in NAMES[:2])
    lost = (Disturbance(DisturbanceKind.QUORUM_LOST, 310),)
    assert lanes(RingPast(lost, OBSERVED, intervals=(alone, *others)))["quorum"] == "-----ooooo"


@pytest.mark.parametrize(
    ("losers", "logs", "mark"),
    [(NAMES[:1], NAMES[:1], "!"), (NAMES[:1], NAMES, "-"), (NAMES[:2], NAMES[:2], "o"), (NAMES, NAMES, "o")],
)
def test_loss_of_quorum_is_down_unless_the_majority_may_have_kept_it(losers: tuple, logs: tuple, mark: str) -> None:
    lost = Disturbance(DisturbanceKind.QUORUM_LOST, 310, 20, losers)
    intervals = tuple(without_quorum(node, 310, 330) for node in losers)
    observed = {node: OBSERVED[node] for node in logs}
    assert lanes(RingPast((lost,), observed, intervals=intervals))["quorum"][5] == mark


def test_restarted_node_that_cannot_join_is_not_planned() -> None:
    stop = (Disturbance(DisturbanceKind.ABSENCE, 118, None, ("node3",), is_planned=True),)
    alone = without_quorum("node3", 121, 599, has_onset=False, has_ended=False)
    assert lanes(RingPast(stop, OBSERVED, intervals=(alone,)))["node3"] == "-poooooooo"


@pytest.mark.parametrize(
    ("observed", "troubles", "span"),
    [
        (120, (), 300),
        (3600, (), 3600),
        (WEEK, (), WEEK),
        (WEEK, (90,), 300),
        (WEEK, (90, 1500, 20_000), 1800),
        (WEEK, (3590,), 3600),
        (WEEK, (20_000, 300_000), 12 * 3600),
        (3600, (300_000,), 3600),
    ],
)
def test_span_fits_the_trouble_or_the_observed_time(observed: float, troubles: tuple, span: float) -> None:
    losses = tuple(Disturbance(DisturbanceKind.TOKEN_LOST, WEEK - age) for age in reversed(troubles))
    assert fitting_span(RingPast(losses, {"node1": (Period(WEEK - observed, WEEK),)}), WEEK) == span


def test_usual_waits_for_the_token_are_not_drawn() -> None:
    readings = (RingReading(30, 0.7), RingReading(200, 2.2))
    past = RingPast(observed=OBSERVED, readings=readings, timeout=3.65)
    assert make_timeline(past, NAMES, (), Axis(0, 60, 10), 599).waits == (None, None, None, 2.2, *[None] * 6)


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db")


def test_past_is_stored_once_however_many_monitors_write_it(directory: Directory) -> None:
    past = generated_past(NAMES, 3700, 3600, faults=6)
    shifted = tuple(replace(item, at=item.at + 0.3) for item in past.disturbances)
    write(directory, replace(past, disturbances=shifted), past, past)
    stored = stored_past(directory, 0, 3700, 10)
    assert (stored.disturbances, stored.services, stored.observed) == (past.disturbances, past.services, past.observed)
    assert stored_readings(directory, Period(0, 3700)) == list(past.readings)


def test_coarse_reading_keeps_the_longest_wait(directory: Directory) -> None:
    past = generated_past(NAMES, 3600, 3600, faults=0)
    write(directory, past)
    (reading,) = stored_past(directory, 0, 3600, WEEK).readings
    assert reading.wait == max(item.wait for item in past.readings)


def test_loss_outlives_the_journal_that_a_reboot_has_erased(directory: Directory) -> None:
    known = paused("node2", 100)
    vague = Disturbance(DisturbanceKind.TOKEN_LOST, known[1].at, 5.7)
    write(directory, RingPast(known, OBSERVED), RingPast((vague,), OBSERVED), RingPast((), OBSERVED))
    assert stored_past(directory, 0, 600, 10).disturbances == known


def test_late_token_is_replaced_by_the_loss_that_it_became(directory: Directory) -> None:
    late = Disturbance(DisturbanceKind.TOKEN_LATE, 102.7, 2.74)
    write(directory, RingPast((late,), OBSERVED), RingPast(paused("node2", 100), OBSERVED))
    assert stored_past(directory, 0, 600, 10).disturbances == paused("node2", 100)


def test_move_after_a_lost_node_is_not_planned_and_a_move_in_a_gap_has_no_time() -> None:
    changes = (
        ServiceTransition(0, "db", "up", "node1"),
        ServiceTransition(130, "db", "up", "node2"),
        ServiceTransition(421, "db", "up", "node3"),
    )
    lost = (Disturbance(DisturbanceKind.ABSENCE, 125, 20, ("node1",)),)
    past = RingPast(lost, services=changes, watched=(Period(0, 180), Period(420, 599)))
    assert lanes(past)["db"] == "--!....---"


def test_node_or_link_that_is_down_without_a_logged_failure_is_not_calm() -> None:
    past = RingPast((failed_link("node1", 1, 500, None),), OBSERVED)
    timeline = with_present_faults(make_timeline(past, NAMES, (0, 1), Axis(0, 60, 10), 599), {"node3"}, (0, 1))
    found = ["".join(map(_LETTERS.get, lane.marks)) for lane in timeline.lanes[1:5]]
    assert found == ["----------", "---------o", ".........o", "--------oo"]


def test_quorum_that_is_missing_now_is_not_drawn_as_calm() -> None:
    timeline = make_timeline(RingPast(observed=OBSERVED), NAMES, (0,), Axis(0, 60, 10), 599)
    (quorum,) = [
        lane for lane in with_present_faults(timeline, (), (), lacks_quorum=True).lanes if lane.name == "quorum"
    ]
    assert "".join(map(_LETTERS.get, quorum.marks)) == ".........o"
