"""The shape of the ring: partitions, broken links, votes and the quorum device."""

from dataclasses import replace

import pytest

from corotui.diagnosis.review.model import Component, SingleFailure
from corotui.diagnosis.review.shape import shape_after
from corotui.monitor.quorum import QuorumRules, tolerated_failures
from corotui.monitor.ring_shape import BrokenPath, LinkShape, SideStanding, VoteMeter, ring_shape
from tests.support.ring_shapes import cut_off, make_ring, names


def sides(shape) -> list[tuple[SideStanding, tuple[str, ...]]]:
    return [(partition.standing, partition.names) for partition in shape.partitions]


def test_side_with_quorum_comes_first_and_nodes_without_an_answer_last() -> None:
    shape = ring_shape(make_ring(names(2, 3), names(4, 7), dead=names(1, 1)))
    assert sides(shape) == [
        (SideStanding.QUORATE, names(4, 7)),
        (SideStanding.INQUORATE, names(2, 3)),
        (SideStanding.OUTSIDE, ("node1",)),
    ]
    assert shape.votes == VoteMeter(present=4, expected=7, needed=4, may_fail=0)
    assert all(link.is_whole for link in shape.links), "the gap between the sides is no fault of a link"


def test_side_with_quorum_does_not_show_the_votes_of_a_node_that_has_already_lost_it() -> None:
    ring = make_ring(names(1, 3))
    alone = replace(ring.nodes[2], quorate=False, total_votes=1)
    assert ring_shape(replace(ring, nodes=(*ring.nodes[:2], alone))).votes.present == 3


def test_last_report_of_a_lost_node_does_not_make_a_second_partition() -> None:
    before = make_ring(names(1, 3))
    after = make_ring(names(1, 2), dead=("node3",))
    ring = replace(after, nodes=(*after.nodes[:2], before.nodes[2]))
    assert sides(ring_shape(ring)) == [(SideStanding.QUORATE, names(1, 2)), (SideStanding.OUTSIDE, ("node3",))]


def test_member_without_ssh_is_drawn_as_its_peers_see_it() -> None:
    ring = make_ring(names(1, 3))
    silent = replace(ring.nodes[2], reachable=False, running=False, members=(), links=())
    shape = ring_shape(replace(ring, nodes=(*ring.nodes[:2], silent)))
    assert sides(shape) == [(SideStanding.QUORATE, names(1, 3))]
    assert shape.troubled_nodes == ["node3"]


BOTH_WAYS = {(1, "node1", "node3"), (1, "node3", "node1")}


@pytest.mark.parametrize(
    ("down", "link"),
    [
        (cut_off(1, "node4", names(1, 4)), LinkShape(1, cut_off=("node4",))),
        (BOTH_WAYS, LinkShape(1, paths=(BrokenPath("node1", "node3"),))),
        ({(1, "node3", "node1")}, LinkShape(1, paths=(BrokenPath("node3", "node1", is_one_way=True),))),
        (BOTH_WAYS | cut_off(1, "node4", names(1, 4)), LinkShape(1, ("node4",), (BrokenPath("node1", "node3"),))),
        ({ends for name in names(1, 4) for ends in cut_off(1, name, names(1, 4))}, LinkShape(1, is_down=True)),
    ],
)
def test_broken_link_is_reduced_to_its_nodes_and_paths(down, link: LinkShape) -> None:
    assert ring_shape(make_ring(names(1, 4), links=2, down=down)).links == (LinkShape(0), link)


def test_device_votes_for_one_side() -> None:
    shape = ring_shape(make_ring(names(1, 2), names(3, 4), device_side=1))
    assert [(side.names, side.votes, side.has_device_vote) for side in shape.partitions] == [
        (names(3, 4), 3, True),
        (names(1, 2), 2, False),
    ]


def test_corosync_without_links_and_votes_still_has_a_shape() -> None:
    ring = make_ring(names(1, 3))
    unreported = {"links": (), "votes": None, "expected_votes": None, "total_votes": None, "quorum": None}
    shape = ring_shape(replace(ring, nodes=tuple(replace(view, **unreported) for view in ring.nodes)))
    assert (sides(shape), shape.links, shape.votes) == ([(SideStanding.QUORATE, names(1, 3))], (LinkShape(0),), None)


@pytest.mark.parametrize(
    ("rules", "count"),
    [
        (QuorumRules({}, 5, 3, 5), 2),
        (QuorumRules({"node5": 3}, 5, 4, 7), 1),
        (QuorumRules({}, 5, 5, 9, device_votes=4, device_algorithm="lms"), 4),
        (QuorumRules({"node5": 0}, 5, 3, 4, tie_breaker_node="node4"), 1),
    ],
)
def test_tolerated_failures_assume_the_worst_nodes(rules: QuorumRules, count: int) -> None:
    assert tolerated_failures(rules, names(1, 5)) == count


def test_supposed_failure_of_the_device_takes_its_vote_away() -> None:
    present = ring_shape(make_ring(names(1, 2), device_side=0))
    after = shape_after(present, SingleFailure(Component.DEVICE, "10.77.0.9", survivors=names(1, 2), votes=2))
    assert [(side.names, side.has_device_vote) for side in after.partitions] == [(names(1, 2), False)]
    assert after.votes == VoteMeter(present=2, expected=3, needed=2)


def test_margin_agrees_with_the_votes_while_a_node_still_lists_a_lost_member() -> None:
    ring = make_ring(names(1, 3))
    views = tuple(replace(view, total_votes=2) for view in ring.nodes)
    assert ring_shape(replace(ring, nodes=views)).votes == VoteMeter(present=2, expected=3, needed=2, may_fail=0)
