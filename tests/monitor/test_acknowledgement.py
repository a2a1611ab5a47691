"""An acknowledgement hides what is over, until it happens again, and never a present fault."""

from dataclasses import replace

import pytest

from corotui.monitor.acknowledgement import NOTHING_ACKNOWLEDGED, acknowledge, has_unacknowledged, without_acknowledged
from corotui.monitor.health import HealthKind
from corotui.monitor.stability.text import describe_counts, describe_last_departure, describe_margin, recent_events
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.model import Disturbance, DisturbanceKind, KnownCause
from tests.support.failed_resources import failed
from tests.support.ring_logs import NOW, RING
from tests.support.stability import failed_link, paused, with_past

LOSS = paused("node2", NOW - 600)


def acknowledged(ring, later=None):
    """Return a later state, or the same one, after an acknowledgement of `ring`."""
    return without_acknowledged(later or ring, acknowledge(ring, NOTHING_ACKNOWLEDGED, NOW))


def kinds(ring):
    return {problem.kind for problem in cluster_verdict(ring).problems}


def departure(at, cause, seconds=8.0):
    return Disturbance(DisturbanceKind.ABSENCE, at, seconds, ("node3",), explained_by=cause)


def recovered(names=("web",), **options):
    return failed(names, **{"task": "monitor", "count": 1, "nodes": ("node1",)} | options)


def test_repaired_token_loss_leaves_the_health_and_stays_in_the_history():
    ring = with_past(RING, NOW, *LOSS)
    after = acknowledged(ring)
    assert (kinds(ring), has_unacknowledged(ring)) == ({HealthKind.UNSTABLE}, True)
    assert (kinds(after), has_unacknowledged(after)) == (set(), False)
    assert describe_counts(after.stability) == "Last hour: 2 acknowledged disturbances."
    assert describe_margin(after.stability) == ""
    assert recent_events([], after.stability) == recent_events([], ring.stability) != []


def test_new_token_loss_shows_with_the_acknowledged_one():
    after = acknowledged(with_past(RING, NOW, *LOSS), with_past(RING, NOW + 60, *LOSS, *paused("node3", NOW + 20)))
    assert len(after.stability.losses) == 2


def test_disturbance_of_another_kind_does_not_bring_the_loss_back():
    burst = Disturbance(DisturbanceKind.RETRANSMITS, NOW + 20, 1.0)
    after = acknowledged(with_past(RING, NOW, *LOSS), with_past(RING, NOW + 60, *LOSS, burst))
    assert after.stability.disturbances == (burst,)


def test_fencing_is_no_longer_mentioned():
    ring = with_past(RING, NOW, departure(NOW - 300, KnownCause.FENCING))
    assert "was fenced" in describe_last_departure(ring.stability)
    assert describe_last_departure(acknowledged(ring).stability) == ""


def test_link_that_has_flapped_shows_again_with_its_next_failure():
    failures = [failed_link("node3", 0, NOW - age, 5) for age in (940, 920, 900)]
    ring = with_past(RING, NOW, *failures)
    assert kinds(acknowledged(ring)) == set()
    later = with_past(RING, NOW + 60, *failures, failed_link("node3", 0, NOW + 30, 5))
    assert [link.count for link in acknowledged(ring, later).stability.flapping] == [4]


@pytest.mark.parametrize(
    "disturbances",
    [
        [failed_link("node3", 0, NOW - age, 5) for age in (60, 40, 20)],
        [departure(NOW - age, None, 3.0) for age in (45, 30, 15)],
        [departure(NOW - age, KnownCause.CRASH) for age in (700, 400, 100)],
    ],
    ids=["flapping link", "restart loop", "slow crash loop"],
)
def test_loop_that_goes_on_cannot_be_acknowledged(disturbances):
    ring = with_past(RING, NOW, *disturbances)
    assert (kinds(acknowledged(ring)), has_unacknowledged(ring)) == ({HealthKind.UNSTABLE}, False)


def test_absence_that_lasts_keeps_its_token_loss_and_shows_after_its_end():
    loss = Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 300, 8.0, ("node3",))
    ring = with_past(replace(RING, healthy=False), NOW, loss, departure(NOW - 296, None, None))
    assert acknowledged(ring) == ring
    later = with_past(RING, NOW + 60, loss, departure(NOW - 296, None, 320.0))
    assert has_unacknowledged(acknowledged(ring, later))


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("names", [["web"], [f"app{number}" for number in range(40)]])
def test_recovered_failures_leave_the_health_and_the_findings(names, count):
    ring = recovered(names, count=count)
    after = acknowledged(ring)
    assert HealthKind.FAILED_EARLIER in kinds(ring)
    assert has_unacknowledged(ring)
    assert (kinds(after), after.findings, has_unacknowledged(after)) == (set(), (), False)


@pytest.mark.parametrize("change", [{"count": 2}, {"age": 300}])
def test_new_failure_of_a_resource_shows_again(change):
    later = recovered(**change)
    assert acknowledged(recovered(), later) == later


@pytest.mark.parametrize(
    "ring",
    [failed(["web"]), failed(["web"], nodes=("node2",)), recovered(count=5, age=20)],
    ids=["down", "kept off a node", "loop"],
)
def test_present_failure_of_a_resource_cannot_be_acknowledged(ring):
    assert ring.findings
    assert (acknowledged(ring), has_unacknowledged(ring)) == (ring, False)


def test_second_acknowledgement_keeps_the_first():
    ring = recovered()
    first = acknowledge(ring, NOTHING_ACKNOWLEDGED, NOW)
    second = acknowledge(without_acknowledged(ring, first), first, NOW + 5)
    assert without_acknowledged(ring, second).findings == ()
