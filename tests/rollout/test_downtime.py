"""The outages in the last message of a change."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cluster.phrasing import format_clock
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.rollout.assumptions import NO_ASSUMPTIONS
from corotui.rollout.deviation_text import describe_downtime
from corotui.rollout.downtime import DowntimeTracker
from corotui.rollout.sample import Sample

UP = Pacemaker(PacemakerStatus.KNOWN, resources=(Resource("db", nodes=("node1",)),))
DOWN = replace(UP, resources=(Resource("db"),))


@pytest.mark.parametrize(("last", "end"), [(UP, 6), (DOWN, None)])
def test_every_outage_of_a_service_is_reported(last: Pacemaker, end: int | None) -> None:
    tracker = DowntimeTracker(replace(NO_ASSUMPTIONS, pacemaker=UP), (), 0)
    for at, state in enumerate((UP, DOWN, DOWN, UP, DOWN, DOWN, last)):
        tracker.update(Sample(replace(state, taken_at=at), CibCopy(b"<cib/>")), {}, lambda _: ())
    assert [(outage.since, outage.until) for outage in tracker.outages] == [(1, 3), (4, end)]
    text = " ".join(describe_downtime(tracker.outages))
    assert all(format_clock(at) in text for at in (1, 3, 4))
