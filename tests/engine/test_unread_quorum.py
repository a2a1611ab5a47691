"""A quorum that was not read is neither a quorum that is lost, nor one that a change may give up."""

import pytest

from corotui.conf.constants import DEFAULT_RELEASE
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact
from corotui.engine.predict.resets import ChangeContext, with_resets
from corotui.engine.predict.votes import quorum_during_stops
from corotui.monitor.health import HealthKind
from corotui.monitor.verdict.decide import cluster_verdict
from tests.support.ring_outputs import ring_with_unread

NAMES = ("node1", "node2", "node3")


def test_another_member_answers_for_the_partition():
    ring = ring_with_unread("node1", "node3")
    assert (ring.healthy, ring.findings, cluster_verdict(ring).problems) == (True, (), ())


def test_quorum_is_unknown_if_no_member_has_reported_it():
    ring = ring_with_unread(*NAMES)
    assert [problem.kind for problem in cluster_verdict(ring).problems] == [HealthKind.QUORUM_UNKNOWN]


@pytest.mark.parametrize(("stopped", "is_lost"), [(["node1"], False), (["node1", "node2"], True)])
def test_stop_of_a_majority_still_loses_quorum(stopped, is_lost):
    impact = quorum_during_stops(ring_with_unread(*NAMES), [stopped], is_quorate_after=not is_lost)
    assert impact.is_lost is is_lost


@pytest.mark.parametrize(("unread", "is_assumed"), [(NAMES, True), (NAMES[:1], False)])
def test_loss_of_quorum_is_only_assumed_if_no_votes_were_read(unread, is_assumed):
    context = ChangeContext({}, NAMES, DEFAULT_RELEASE, ring=ring_with_unread(*unread))
    quorum = with_resets(Impact(QuorumImpact(QuorumEffect.LOST), stopped=NAMES[:2]), context).quorum
    assert (quorum.is_lost, quorum.is_assumed) == (True, is_assumed)
