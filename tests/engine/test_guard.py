"""Each condition of the guard, with the effect of a step given instead of simulated."""

from dataclasses import replace

import pytest

from corotui.cluster.reading import Unread
from corotui.engine.approve.harms import Accepted, Harm, HarmKind
from corotui.engine.guard import Direction, Guard, GuardedStep
from corotui.engine.obstacle import Ground, StepObstacle
from corotui.engine.step_effect import LiveCluster, StepEffect
from corotui.errors import RefusedError
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.graph import Action, ActionKind
from corotui.stack.pacemaker.scenario import Scenario
from tests.support.ring_outputs import ring_with_unread
from tests.support.rollout.quorum_views import healthy, ring_with, view
from tests.support.rollout.reboot_runs import guard_with

STANDBY = GuardedStep(Scenario(sets_standby=("node1",)))
START = GuardedStep(Scenario(starting=("node1",)), Direction.RETURN)
ROLLBACK = replace(STANDBY, direction=Direction.ROLLBACK)
RECOVERY = replace(STANDBY, direction=Direction.RECOVERY)
INTERRUPTION = Harm(HarmKind.INTERRUPTION, "db")
OUTAGE = Harm(HarmKind.OUTAGE, "db")
DATA_LOSS = Harm(HarmKind.DATA_LOSS, "db")
UNKNOWN = Harm(HarmKind.UNKNOWN)
QUORUM_LOSS = Harm(HarmKind.QUORUM_LOSS)
RESET = Harm(HarmKind.RESET, "node3")
NOTHING = StepEffect()
UNREAD = Unread("the query timed out")
MOVE = StepEffect((INTERRUPTION,), next_hosts=(("db", "node2"),), remaining_standbys=(("db", "node3"),))
LOSS = StepEffect((DATA_LOSS,), (DataImpact("db", DataEffect.AT_RISK, "node2 is disconnected"),))
OTHER_STOP = StepEffect(unplanned_stops=(Action(ActionKind.STOP, "ping", "node1"),))


class GivenCluster(LiveCluster):
    """Answers the predictions of a step with `effects` in turn, and then with the last of them."""

    def __init__(self, *effects, pending=NOTHING, unready=(), nodes=("node1",), crashed=(), unread=()):
        super().__init__(None, None, nodes)
        self._effects = list(effects)
        self._pending = pending
        self._unready = unready
        self._crashed = crashed
        self._unread = unread
        self.checked = []

    async def find_fatal_start(self, nodes):
        if set(nodes) & set(self._crashed):
            return StepObstacle(Ground.DATA, "it has crashed")
        return UNREAD if set(nodes) & set(self._unread) else None

    async def predict(self, scenario, ready_commands):
        if scenario == Scenario():
            return self._pending
        return self._effects.pop(0) if len(self._effects) > 1 else self._effects[0]

    async def run_ready_command(self, line, service, pacemaker_name):
        self.checked.append(pacemaker_name)
        return "exited with status 1" if pacemaker_name in self._unready else None


async def passes(guard: Guard, step: GuardedStep, *effects, **more) -> bool:
    return await guard.ask(step, GivenCluster(*effects, **more)) is None


@pytest.mark.parametrize(
    ("accepted", "step", "effect", "expected"),
    [
        ((), STANDBY, NOTHING, True),
        ((), STANDBY, MOVE, False),
        ((), START, MOVE, False),
        ((INTERRUPTION,), STANDBY, MOVE, True),
        ((INTERRUPTION,), STANDBY, replace(MOVE, next_hosts=(("db", "node3"),)), True),
        ((INTERRUPTION,), STANDBY, StepEffect((OUTAGE, INTERRUPTION)), False),
        ((OUTAGE, INTERRUPTION), STANDBY, StepEffect((OUTAGE, INTERRUPTION)), True),
        ((replace(INTERRUPTION, subject="web"),), STANDBY, MOVE, False),
        ((INTERRUPTION,), STANDBY, StepEffect((Harm(HarmKind.WAITING_WRITES, "db"),)), False),
        ((INTERRUPTION,), STANDBY, StepEffect((Harm(HarmKind.RESET, "node2"),)), False),
        ((UNKNOWN,), STANDBY, MOVE, True),
        ((), ROLLBACK, MOVE, True),
        ((DATA_LOSS,), STANDBY, LOSS, True),
        ((UNKNOWN, Harm(HarmKind.UNKNOWN_DATA, "db")), STANDBY, LOSS, False),
        ((), ROLLBACK, LOSS, False),
        ((), ROLLBACK, StepEffect((RESET,)), False),
        ((RESET,), ROLLBACK, StepEffect((RESET,)), True),
        ((), RECOVERY, StepEffect((RESET,)), True),
        ((), RECOVERY, LOSS, False),
        ((), STANDBY, OTHER_STOP, False),
        ((), START, OTHER_STOP, True),
        ((UNKNOWN,), STANDBY, OTHER_STOP, True),
        ((), START, LOSS, False),
        ((INTERRUPTION,), STANDBY, UNREAD, False),
        ((UNKNOWN,), STANDBY, UNREAD, True),
        ((), ROLLBACK, UNREAD, True),
        ((), START, UNREAD, True),
    ],
)
async def test_step_passes_only_within_the_accepted_harms(accepted, step, effect, expected):
    assert await passes(guard_with(*accepted), step, effect) is expected


@pytest.mark.parametrize(
    ("step", "nodes"),
    [
        (STANDBY, ()),
        (replace(STANDBY, is_unmanaged=True), ("node1",)),
        (GuardedStep(Scenario(sets_maintenance=True)), ("node1",)),
        (GuardedStep(Scenario()), ("node1",)),
    ],
)
async def test_step_to_which_pacemaker_cannot_react_needs_no_prediction(step, nodes):
    assert await passes(guard_with(), step, UNREAD, pending=UNREAD, nodes=nodes)


@pytest.mark.parametrize("effect", [MOVE, OTHER_STOP])
async def test_what_pacemaker_does_anyway_is_no_obstacle(effect):
    assert await passes(guard_with(), STANDBY, effect, pending=effect)


async def test_accepted_harm_is_used_up_even_if_pacemaker_has_the_same_action_pending():
    guard = guard_with(INTERRUPTION)
    assert await passes(guard, STANDBY, MOVE, pending=MOVE)
    assert not guard.accepted.covers(INTERRUPTION)


async def test_harm_is_accepted_only_as_often_as_planned_and_is_saved_before_the_step():
    saved = []
    guard = Guard(Accepted((replace(INTERRUPTION, times=2),)), {}, lambda: saved.append(guard.accepted))
    assert await passes(guard, STANDBY, NOTHING)
    assert [await passes(guard, STANDBY, MOVE) for _ in range(3)] == [True, True, False]
    assert [accepted.times(INTERRUPTION) for accepted in saved] == [1, 0]
    guard.revoke()
    assert await passes(guard, STANDBY, MOVE)


async def test_refused_step_cannot_be_admitted():
    guard = guard_with()
    with pytest.raises(RefusedError) as refused:
        guard.admit(await guard.check(STANDBY, GivenCluster(MOVE)))
    assert refused.value.codes == ("check-failed",)


@pytest.mark.parametrize(
    ("step", "checked"),
    [
        (STANDBY, ["node2"]),
        (START, ["node2"]),
        (replace(STANDBY, checks_standbys=True), ["node2", "node3"]),
        (replace(STANDBY, later_hosts=(("db", "node1"), ("web", "node3"))), ["node2", "node1"]),
        (ROLLBACK, ["node2"]),
    ],
)
async def test_readiness_command_runs_on_each_node_that_takes_over(step, checked):
    cluster = GivenCluster(MOVE)
    assert await guard_with(INTERRUPTION, db="ready").ask(step, cluster) is None
    assert cluster.checked == checked
    for node in checked:
        assert not await passes(guard_with(INTERRUPTION, db="ready"), step, MOVE, unready=(node,))


async def test_readiness_command_does_not_run_for_a_refused_step():
    cluster = GivenCluster(MOVE)
    assert await guard_with(db="ready").ask(STANDBY, cluster)
    assert cluster.checked == []


@pytest.mark.parametrize(
    "later", [UNREAD, replace(MOVE, next_hosts=(("db", "node3"),)), replace(LOSS, next_hosts=MOVE.next_hosts)]
)
async def test_step_is_predicted_again_after_readiness_commands(later):
    assert not await passes(guard_with(INTERRUPTION, db="ready"), STANDBY, MOVE, later)
    assert await passes(guard_with(INTERRUPTION), STANDBY, MOVE, later)


async def test_accepted_unknown_impact_does_not_skip_a_readiness_command():
    assert not await passes(guard_with(UNKNOWN, db="ready"), STANDBY, UNREAD)
    assert not await passes(guard_with(UNKNOWN, db="ready"), ROLLBACK, UNREAD)
    assert await passes(guard_with(), ROLLBACK, UNREAD)


async def test_unpredictable_start_is_refused_if_it_may_need_a_readiness_command():
    assert not await passes(guard_with(INTERRUPTION, db="ready"), START, UNREAD)
    assert await passes(guard_with(db="ready"), START, UNREAD)


@pytest.mark.parametrize(
    ("accepted", "needs_quorum", "is_quorate", "expected"),
    [
        ((), True, True, False),
        ((), True, False, False),
        ((QUORUM_LOSS,), True, True, False),
        ((QUORUM_LOSS,), False, True, True),
        ((), False, True, False),
        ((), False, False, True),
    ],
)
def test_stop_of_corosync_that_costs_quorum_must_be_accepted(accepted, needs_quorum, is_quorate, expected):
    ring = replace(healthy(("a", "b")), quorate=is_quorate)
    obstacle = guard_with(*accepted).check_corosync_stop(ring, ["a"], needs_quorum=needs_quorum)
    assert (not obstacle) is expected


def test_stop_of_corosync_is_refused_if_quorum_was_not_read():
    assert guard_with().check_corosync_stop(ring_with_unread("node1", "node2", "node3"), ["node1"], needs_quorum=False)


def test_stop_of_corosync_that_keeps_quorum_passes():
    assert guard_with().check_corosync_stop(healthy(), ["node1"], needs_quorum=True) is None


@pytest.mark.parametrize(("leaving", "expected"), [((), True), (("node3",), False)])
def test_reload_adds_votes_only_if_the_remaining_members_have_a_majority(leaving, expected):
    assert (not guard_with().check_reload(healthy(), 5, leaving)) is expected


@pytest.mark.parametrize(
    ("views", "expected"),
    [
        ([view("node1"), view("node2")], True),
        ([view("node1"), view("node2", quorum=None)], True),
        ([view("node1"), view("node2", reachable=False)], False),
        ([view("node1", quorum=None), view("node2", quorum=None)], False),
        ([], True),
    ],
)
def test_quorum_device_stops_only_if_the_members_have_quorum_without_it(views, expected):
    assert (not guard_with().check_device_stop(ring_with(views))) is expected


@pytest.mark.parametrize("nodes", [("node2",), ()])
async def test_start_on_crashed_data_is_refused_unless_resources_are_unmanaged(nodes: tuple[str, ...]) -> None:
    assert not await passes(guard_with(), START, NOTHING, nodes=nodes, crashed=("node1",))
    assert await passes(guard_with(), START, NOTHING, nodes=nodes, crashed=("node3",))
    assert await passes(guard_with(), replace(START, is_unmanaged=True), NOTHING, nodes=nodes, crashed=("node1",))


@pytest.mark.parametrize(
    ("accepted", "more", "ground"),
    [
        ((), {"unread": ("node1",)}, Ground.UNREAD),
        ((UNKNOWN,), {"unread": ("node1",)}, None),
        ((UNKNOWN,), {"crashed": ("node1",)}, Ground.DATA),
    ],
)
async def test_flag_for_an_unknown_impact_covers_unread_data_but_not_crashed_data(accepted, more, ground) -> None:
    obstacle = await guard_with(*accepted).ask(START, GivenCluster(NOTHING, **more))
    assert (obstacle and obstacle.ground) is ground


async def test_unread_pending_actions_excuse_no_harm() -> None:
    assert not await passes(guard_with(), STANDBY, MOVE, pending=UNREAD)
