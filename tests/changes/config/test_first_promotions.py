"""The risk for the data when a start lets Pacemaker promote the first instance."""

from dataclasses import replace

from corotui.changes.config.plan.returning_data import first_promotions
from corotui.stack.pacemaker.data_loss import DataEffect
from corotui.stack.replication.stored import UnreadData
from tests.support.stored_data import PAF, paf_cib, stored

CIB = paf_cib(1001, 1000, 990)
MAJORITY = [stored("stopped-primary", "node1"), stored("stopped-standby", "node2")]


def effects(readings, *present: str) -> list[DataEffect]:
    return [impact.effect for impact in first_promotions(CIB, readings, present, {})]


def test_majority_with_the_last_known_primary_is_not_safe_without_the_data_of_the_absent_node() -> None:
    assert effects([*MAJORITY, UnreadData(PAF, "node3")], "node1", "node2") == [DataEffect.UNKNOWN]


def test_absent_node_whose_data_is_older_is_no_risk() -> None:
    assert effects([*MAJORITY, stored("stopped-standby", "node3")], "node1", "node2") == []


def test_held_node_with_newer_data_is_a_risk_although_all_nodes_start() -> None:
    held = replace(PAF, held_nodes=("node3",))
    copies = [replace(data, database=held) for data in (*MAJORITY, stored("promoted", "node3"))]
    assert effects(copies, "node1", "node2", "node3") == [DataEffect.AT_RISK]


def test_held_node_with_older_data_is_no_risk() -> None:
    held = replace(PAF, held_nodes=("node3",))
    copies = [replace(data, database=held) for data in (*MAJORITY, stored("crashed-standby", "node3"))]
    assert effects(copies, "node1", "node2", "node3") == []


def test_primary_that_was_started_by_hand_may_be_older_than_an_absent_node() -> None:
    readings = [stored("running-primary", "node1"), UnreadData(PAF, "node2"), UnreadData(PAF, "node3")]
    assert effects(readings, "node1") == [DataEffect.UNKNOWN]
    assert list(first_promotions(CIB, readings, ["node1"], {"db": ["node1"]})) == []
