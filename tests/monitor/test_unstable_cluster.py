"""What instability changes for scripts, and when a flapping link counts as calm. The figures are the manual's."""

import pytest

from corotui.monitor.health import HealthKind, HealthState
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import CheckState
from corotui.past.ring.flapping import flapping_links
from corotui.past.ring.model import Disturbance, DisturbanceKind
from tests.support.ring_logs import NOW, RING
from tests.support.stability import failed_link, with_past


def test_token_loss_changes_neither_health_state_nor_exit_code() -> None:
    ring = with_past(RING, NOW, Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 600, 5.0))
    health = cluster_verdict(ring)
    assert health.has(HealthKind.UNSTABLE)
    assert (health.state, health.healthy) == (HealthState.HEALTHY, True)
    assert (cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (0, CheckState.OK)


@pytest.mark.parametrize(("interval", "calm"), [(20, 60), (120, 190), (900, 600)])
def test_flapping_ends_after_a_calm_time_that_follows_its_pace(interval: int, calm: int) -> None:
    failures = [failed_link("node3", 0, NOW - 5 - number * interval, 5) for number in (2, 1, 0)]
    assert [link.is_ongoing for link in flapping_links(failures, NOW + calm - 1)] == [True]
    assert [link.is_ongoing for link in flapping_links(failures, NOW + calm + 1)] == [False]


@pytest.mark.parametrize(("downtime", "limit"), [(2, 10), (8, 16), (45, 60)])
def test_link_that_stays_down_for_twice_its_usual_downtime_no_longer_flaps(downtime: int, limit: int) -> None:
    failures = [failed_link("node3", 0, NOW - age, downtime) for age in (360, 240, 120)]
    failures.append(failed_link("node3", 0, NOW, None))
    assert [link.is_ongoing for link in flapping_links(failures, NOW + limit - 1)] == [True]
    assert [link.is_ongoing for link in flapping_links(failures, NOW + limit + 1)] == [False]
