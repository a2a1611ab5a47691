"""What two Pacemakers of a split cluster run together."""

from dataclasses import replace

import pytest

from corotui.resets.model import NodeStack, Stack
from corotui.stack.pacemaker.partitions import describe_imminent_splits, describe_splits, with_partitions
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus

WEB = Resource("web")


def partition(node: str, resource: Resource, **settings: object) -> Pacemaker:
    nodes = tuple(PacemakerNode(name, online=name == node) for name in ("node1", "node2"))
    return Pacemaker(PacemakerStatus.KNOWN, nodes=nodes, resources=(resource,), **{"quorate": True, **settings})


def running(node: str, **fields: object) -> Pacemaker:
    return partition(node, replace(WEB, nodes=(node,), **fields))


@pytest.mark.parametrize(
    ("own", "other", "is_split"),
    [
        (running("node1"), running("node2"), True),
        (running("node1"), running("node1"), False),
        (running("node1"), partition("node2", replace(WEB, nodes=("node1",))), False),  # it remembers a lost node
        (running("node1", is_clone=True), running("node2", is_clone=True), False),
        (
            running("node1", is_clone=True, needs_promotion=True, promoted=("node1",)),
            running("node2", is_clone=True, needs_promotion=True, promoted=("node2",)),
            True,
        ),
        (
            running("node1", is_clone=True, needs_promotion=True, promoted=("node1",)),
            running("node2", is_clone=True, needs_promotion=True),
            False,
        ),
    ],
)
def test_service_is_split_if_two_partitions_provide_it(own: Pacemaker, other: Pacemaker, is_split: bool) -> None:
    assert len(list(describe_splits(with_partitions(own, [other])))) == is_split


@pytest.mark.parametrize(
    ("settings", "is_imminent"),
    [
        ({}, True),
        ({"fences": True}, False),
        ({"quorate": False}, False),
        ({"quorate": False, "no_quorum_policy": "ignore"}, True),
    ],
)
def test_second_instance_is_imminent_unless_fencing_or_quorum_prevents_it(settings: dict, is_imminent: bool) -> None:
    state = with_partitions(partition("node1", WEB, **settings), [running("node2")])
    assert len(list(describe_imminent_splits(state))) == is_imminent


@pytest.mark.parametrize(
    ("stopped", "other", "continues"),
    [
        (running("node1"), running("node2"), True),
        (running("node1"), partition("node2", WEB), True),
        (running("node1"), partition("node2", WEB, quorate=False), False),
        (partition("node1", WEB, quorate=False), running("node2"), False),
    ],
)
def test_stop_is_watched_from_another_partition_only_if_that_takes_over(stopped, other, continues: bool) -> None:
    states = {"node1": stopped, "node2": other}
    stack = Stack({name: NodeStack(pacemaker_name=name, status=state) for name, state in states.items()})
    assert (stack.remaining_partition(["node1"]) is other) is continues
