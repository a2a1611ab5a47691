"""The review's proposal of a token timeout."""

import re
from dataclasses import replace

import pytest

from corotui.cluster.finding import Finding
from corotui.past.ring.model import Disturbance, DisturbanceCause, DisturbanceKind, TokenTimers
from tests.support import reviews
from tests.support.stability import failed_link, paused, with_past

NOW = 9000.0


def thin_margins(*disturbances: Disturbance, timeout: float = 3.65) -> list[Finding]:
    evidence = reviews.cluster()
    ring = with_past(evidence.ring, NOW, *disturbances)
    stability = replace(ring.stability, timers=TokenTimers(timeout, 0.75 * timeout, timeout / 4))
    review = reviews.review(replace(evidence, ring=replace(ring, stability=stability)))
    return [finding for finding in review.findings if finding.code == "token-margin-thin"]


@pytest.mark.parametrize(("seconds", "token"), [(1.0, 5000), (4.2, 18000), (7.2, 30000)])
def test_proposed_timeout_tolerates_the_longest_pause(seconds: float, token: int) -> None:
    (finding,) = thin_margins(*paused("node1", NOW - 900, 1.0), *paused("node2", NOW - 60, seconds))
    (remedy,) = finding.remedies
    assert f"`token: {token}`" in remedy.manual


@pytest.mark.parametrize("seconds", [8.5, 19.0])
def test_cause_comes_first_if_no_timeout_would_cover_the_pause(seconds: float) -> None:
    pause = paused("node2", NOW - 60, seconds)
    (finding,) = thin_margins(*pause)
    cause, timeout = finding.remedies
    assert "`token: 30000`" in timeout.manual
    assert "token:" not in cause.manual
    (remaining,) = thin_margins(*pause, timeout=30.65)
    assert remaining.remedies == (cause,)


@pytest.mark.parametrize(
    "disturbances",
    [
        (),
        paused("node2", NOW - 60, 300),
        (failed_link("node2", 1, NOW - 60, 5),),
        (Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 60, 8.0, ("node2",), None, DisturbanceCause.NO_RESPONSE),),
        (Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 60, 4.0, is_planned=True, timeout=3.65),),
    ],
    ids=["calm", "long pause", "redundant link", "dead node", "planned"],
)
def test_no_timeout_is_proposed_where_none_would_have_helped(disturbances: tuple[Disturbance, ...]) -> None:
    assert thin_margins(*disturbances) == []


@pytest.mark.parametrize("seconds", [3.65, 4.4, 5.9, 7.2])
@pytest.mark.parametrize("kind", [DisturbanceKind.PAUSE, DisturbanceKind.TOKEN_LOST, DisturbanceKind.TOKEN_LATE])
def test_finding_is_gone_after_its_advice_was_taken(kind: DisturbanceKind, seconds: float) -> None:
    item = Disturbance(kind, NOW - 60, seconds, ("node2",), timeout=None if kind is DisturbanceKind.PAUSE else 3.65)
    (finding,) = thin_margins(item)
    token = int(re.search(r"token: (\d+)", finding.remedies[0].manual)[1])
    assert thin_margins(item, timeout=token / 1000 + 0.65) == []


def test_review_without_a_responding_member_proposes_no_timeout() -> None:
    evidence = reviews.cluster()
    ring = with_past(evidence.ring, NOW, *paused("node2", NOW - 60, 4.2))
    stability = replace(ring.stability, timers=TokenTimers(3.65, 2.7, 0.9))
    review = reviews.review(replace(evidence, ring=replace(ring, stability=stability, members=())))
    assert [finding.remedies for finding in review.findings if finding.code == "token-margin-thin"] == [()]
