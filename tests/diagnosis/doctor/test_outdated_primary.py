"""A former primary without a hold, after the node that took over from it has lost power too."""

from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.model import RingEvent
from corotui.stack.replication.repair import DataDamage, data_problems
from corotui.stack.replication.stored import DataState
from tests.support.database_scene import Scene
from tests.support.stored_data import OUTPUTS, PAF, stored

SUCCESSOR = replace(stored("promoted", "node2"), state=DataState.CRASHED)
ITS_STANDBY = replace(SUCCESSOR, node="node3", state=DataState.STOPPED, is_primary=False)


@pytest.mark.parametrize("name", ["crashed-primary", "stopped-primary"])
@pytest.mark.parametrize("other", [SUCCESSOR, ITS_STANDBY])
def test_later_timeline_on_another_node_shows_that_a_primary_is_outdated(name, other) -> None:
    problem = next(data_problems([stored(name), other], {}))
    assert (problem.data.node, problem.damage, problem.newer) == ("node1", DataDamage.OUTDATED, other.node)


@pytest.mark.parametrize(
    ("name", "recorded", "seen", "damages"),
    [
        ("crashed-primary", ("node2",), "", [DataDamage.OUTDATED]),
        ("crashed-primary", ("node1",), "node2", [DataDamage.OUTDATED]),
        ("crashed-primary", ("node1",), "node1", [DataDamage.CRASHED]),
        ("crashed-primary", ("node1", "node2"), "", [DataDamage.CRASHED]),  # a lost predecessor keeps its score
        ("stopped-primary", ("node2",), "node2", []),  # the operator has chosen to continue with it
    ],
)
def test_record_of_a_promotion_on_an_unread_node_counts_without_a_hold(name, recorded, seen, damages) -> None:
    data = stored(name, database=replace(PAF, last_primaries=recorded))
    assert [problem.damage for problem in data_problems([data], {}, {"db": seen})] == damages


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> Scene:
    """node1 has crashed as the primary, and has booted without its daemons."""
    scene = Scene(monkeypatch)
    scene.recording["cib"] = scene.recording["cib"].replace('name="master-pgsql"', 'name="other"')
    scene.boot_without_daemons("node1", "crashed-primary")
    scene.stop_instance("node2")
    return scene


def lose_successor(scene: Scene) -> None:
    scene.take_offline("node2")
    scene.lose("node2")


async def test_recovery_names_the_unread_node_that_may_have_newer_data(scene: Scene) -> None:
    lose_successor(scene)
    step = await scene.guidance()
    assert (step.finding.code, step.finding.node) == ("data-crashed", "node1")
    assert "node2" in step.title
    assert "node2" in step.remedy.manual


async def test_recovery_names_no_other_node_if_all_copies_were_read(scene: Scene) -> None:
    scene.nodes["node2"].stored = OUTPUTS["stopped-standby"]
    step = await scene.guidance()
    assert step.finding.code == "data-crashed"
    assert "node2" not in step.title + step.remedy.manual


async def test_promotion_in_the_history_makes_the_return_of_that_node_the_step(scene: Scene) -> None:
    lose_successor(scene)
    scene.history = (
        RingEvent(1.0, EventKind.RESOURCE_PROMOTED, Severity.INFO, "node2", EventFields(resource="pgsql")),
    )
    step = await scene.guidance()
    assert (step.finding.code, step.remedy.manual_commands) == ("data-outdated", ())
    assert step.finding.remedies[-1].manual_commands, "the operator can still give up the newer data"


async def test_outdated_primary_gets_a_hold_so_that_its_node_can_give_quorum(scene: Scene) -> None:
    scene.nodes["node2"].stored = (
        OUTPUTS["promoted"].replace("running:", "other:").replace("in production", "shut down")
    )
    step = await scene.guidance()
    assert (step.finding.code, step.is_automatic) == ("data-outdated", True)
    assert not any(remedy.starts_daemon and remedy.node == "node1" for remedy in scene.fixes)
