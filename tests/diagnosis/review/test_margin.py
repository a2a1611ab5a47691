"""The review's proposal of a token timeout."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cluster.finding import Finding
from corotui.monitor.stability.model import Disturbance, DisturbanceCause, DisturbanceKind
from tests.support import reviews
from tests.support.stability import failed_link, paused, with_past

NOW = 9000.0


def thin_margins(*disturbances: Disturbance) -> list[Finding]:
    evidence = reviews.cluster()
    review = reviews.review(replace(evidence, ring=with_past(evidence.ring, NOW, *disturbances)))
    return [finding for finding in review.findings if finding.code == "token-margin-thin"]


@pytest.mark.parametrize(("seconds", "token"), [(1.0, 5000), (4.2, 17000), (19.0, 30000)])
def test_proposed_timeout_tolerates_the_longest_pause_up_to_a_limit(seconds: float, token: int) -> None:
    (finding,) = thin_margins(*paused("node1", NOW - 900, 1.0), *paused("node2", NOW - 60, seconds))
    (remedy,) = finding.remedies
    assert f"totem.token {token}`" in remedy.manual


@pytest.mark.parametrize(
    "disturbances",
    [
        (),
        paused("node2", NOW - 60, 300),
        (failed_link("node2", 1, NOW - 60, 5),),
        (Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 60, 8.0, ("node2",), cause=DisturbanceCause.NO_RESPONSE),),
        (Disturbance(DisturbanceKind.TOKEN_LOST, NOW - 60, 4.0, is_planned=True),),
    ],
    ids=["calm", "long pause", "redundant link", "dead node", "planned"],
)
def test_no_timeout_is_proposed_where_none_would_have_helped(disturbances: tuple[Disturbance, ...]) -> None:
    assert thin_margins(*disturbances) == []
