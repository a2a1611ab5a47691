"""Which changes an unfinished change allows."""

from dataclasses import replace

import pytest

from corotui.engine.approve.conflicts import ANY_CHANGE, Intent, refuse_conflict
from corotui.monitor.changes.unfinished import UnfinishedChange

INTENTS = {
    "rollout": ANY_CHANGE,
    "standby": Intent(is_repair=True),
    "cleanup": Intent(is_repair=True, is_cleanup=True),
    "start node1": Intent(is_repair=True, starts=("node1",)),
    "start node2": Intent(is_repair=True, starts=("node2",)),
}
ROLLOUT = UnfinishedChange("Change", 0.0, "root@desk", is_running=False)
ACTION = replace(ROLLOUT, allows_cleanup=True)
REBOOT = replace(ACTION, allows_repairs=True, held_nodes=("node2",))


@pytest.mark.parametrize(
    ("changes", "allowed"),
    [
        ([ROLLOUT], []),
        ([ACTION], ["cleanup"]),
        ([REBOOT], ["standby", "cleanup", "start node1"]),
        ([REBOOT, ACTION], ["cleanup"]),
        ([replace(REBOOT, is_running=True)], []),
    ],
    ids=["rollout", "everyday action", "reboot", "action during a reboot", "running reboot"],
)
def test_unfinished_change_allows_only_its_repairs(changes: list[UnfinishedChange], allowed: list[str]) -> None:
    assert [name for name, intent in INTENTS.items() if refuse_conflict(changes, intent) is None] == allowed
