"""The commands for everyday actions, on a simulated cluster."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui.changes.actions import run as action_run
from corotui.changes.actions.model import CHANGE
from corotui.changes.actions.requests import MoveRequest
from corotui.changes.config.baseline import read_baseline
from corotui.cli import gate
from corotui.cluster.events import ProgressState
from corotui.engine import step_effect
from corotui.engine.approve.approval import all_overrides, approve
from corotui.engine.record.journal import RESOURCES, Journal, RunState
from corotui.engine.status import RolloutStatus
from corotui.errors import PlanChangedError
from corotui.stack.pacemaker.moves import MOVE_PREFIX
from tests.support.cibs import edited
from tests.support.described_documents import _described_documents
from tests.support.pacemaker_tools import EACH_RELEASE
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.driver import KILLED, SINGLE, Driver, Start
from tests.support.simulation.programs import Step
from tests.support.simulation.queries import Queries

__all__ = ["_described_documents"]

pytestmark = pytest.mark.root

ALLOWED = ("--yes", "--allow-pacemaker")
CONSTRAINED = "after-cibadmin"
PROMPTLY = 20.0
"""The seconds within which a move is given up. A slow start takes 54 s."""


@pytest.fixture
def driver(start: Start, request: pytest.FixtureRequest) -> Driver:
    """A cluster that runs db on node2. The parameter is Pacemaker's version."""
    driver = start(replace(SINGLE, version=getattr(request, "param", "3.0")))
    driver.place_service("node2")
    return driver


def constraints(driver: Driver) -> list[str]:
    """Return the constraints of db. The fence devices have their own."""
    return [location.name for location in driver.cib.config.locations if location.resource == "db"]


def without_deletions(tool: Callable[..., Step], *words: str) -> Step:
    return 1 if words[0].startswith("--delete") else tool(*words)


def retry_failed_start(driver: Driver) -> None:
    """Make each start on node3 fail. Pacemaker tries again for as long as a constraint draws db there."""
    driver.as_colleague("crm_attribute", "--name=start-failure-is-fatal", "--update=false")
    driver.cluster.pacemaker.faults.append(AgentFault("start", "node3", is_lasting=True))


def slow_down_start(driver: Driver) -> None:
    driver.cluster.pacemaker.faults.append(AgentFault("start", "node3", is_slow=True))


def lose_target(driver: Driver) -> None:
    driver.at("node-dies:node3", request=CONSTRAINED)


def expect_prompt_release(driver: Driver) -> None:
    deadline = driver.cluster.clock.now + PROMPTLY

    def check_time(tool: Callable[..., Step], *words: str) -> Step:
        assert driver.cluster.clock.now < deadline
        return tool(*words)

    driver.cib_tool = check_time


@pytest.mark.parametrize("driver", EACH_RELEASE, indirect=True)
def test_move_needs_the_flag_and_leaves_no_constraint(driver: Driver) -> None:
    assert driver.plan("move", "db", "node3", code=4)["required_flags"] == ["--allow-pacemaker"]
    assert driver.cib_changes == []
    assert driver.run("move", "db", "node3", *ALLOWED)["result"] == "done"
    assert "<date_expression" in driver.cib_changes[0]
    assert constraints(driver) == []
    assert driver.run("move", "db", "node3")["result"] == "nothing"


@pytest.mark.parametrize(
    ("begin", "end"),
    [
        ("standby node2", "unstandby node2"),
        ("maintenance on", "maintenance off"),
        ("maintenance on node1 node2", "maintenance off node1 node2"),
    ],
)
def test_switch_changes_the_cluster_only_once(driver: Driver, begin: str, end: str) -> None:
    for command in (begin, end):
        assert driver.run(*command.split(), *ALLOWED)["result"] == "done"
        changes = driver.cib_changes
        assert driver.run(*command.split())["result"] == "nothing"
        assert driver.cib_changes == changes


def test_earlier_failure_of_a_running_resource_does_not_halt_a_change(driver: Driver) -> None:
    for _ in range(2):
        driver.disturb("resource-crashes:node2")
        driver.settle()
    assert driver.cib.history.failures
    assert driver.run("standby", "node3", "--yes")["deviations"] == []


def test_constraint_is_removed_through_the_node_that_responded_last(
    driver: Driver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(action_run, "observe_first", AsyncMock(return_value=None))  # only the supervisor has answers
    answer = Queries.pacemaker

    def without_first_cib(queries: Queries) -> dict:
        return answer(queries) | ({"cib": (1, "")} if queries._node.name == "node1" else {})

    retry_failed_start(driver)
    driver.at(lambda: monkeypatch.setattr(Queries, "pacemaker", without_first_cib), request=CONSTRAINED)
    driver.run("move", "db", "node3", *ALLOWED, code=1)
    assert (constraints(driver), [node for node, _ in driver.calls]) == ([], ["node1", "node2"])


def test_setting_without_effect_fails(driver: Driver) -> None:
    driver.cib_tool = lambda *_: 0
    done = driver.run("standby", "node3", *ALLOWED, code=1)
    assert [difference["kind"] for difference in done["differences"]] == ["no-effect"]


def test_move_that_does_not_arrive_fails_and_is_released(driver: Driver) -> None:
    driver.cib_tool = lambda tool, *words: tool(*(word.replace('"INFINITY', '"0') for word in words))
    done = driver.run("move", "db", "node3", *ALLOWED, code=1)
    assert done["differences"] == [{"kind": "placement", "resource": "db", "actual": ["node2"], "planned": ["node3"]}]
    assert constraints(driver) == []


@pytest.mark.parametrize(("options", "node", "result"), [((), "node3", "done"), (("--undo",), "node2", "undone")])
def test_constraint_that_cannot_be_removed_is_left_to_recover(
    driver: Driver, options: tuple[str, ...], node: str, result: str
) -> None:
    driver.cib_tool = without_deletions
    assert driver.run("move", "db", "node3", *ALLOWED, code=1)["result"] == "failed"
    assert (constraints(driver), driver.last_state) == ([f"{MOVE_PREFIX}db-to"], RunState.OPEN)
    assert sum(change.startswith("cibadmin --delete") for change in driver.cib_changes) == SINGLE.size
    assert driver.refusal_codes("standby", "node1") == ["change-interrupted"]
    driver.cib_tool = None
    if options:  # the move has used up its interruption
        driver.run("recover", "--yes", *options, code=4)
        options += ("--allow-pacemaker",)
    assert driver.run("recover", "--yes", *options)["result"] == result
    assert (constraints(driver), driver.last_state) == ([], result)
    assert driver.cluster.hosts("db") == [node]


def interrupt_move(driver: Driver) -> None:
    driver.at("killed", request=CONSTRAINED)
    driver.run("move", "db", "node3", *ALLOWED, code=KILLED)
    driver.settle()


@pytest.mark.parametrize("fault", [retry_failed_start, lose_target])
def test_move_gives_up_when_its_target_fails(driver: Driver, fault: Callable[[Driver], None]) -> None:
    fault(driver)
    expect_prompt_release(driver)
    assert driver.run("move", "db", "node3", *ALLOWED, code=1)["down_services"] == []
    assert (constraints(driver), driver.last_state) == ([], RunState.FAILED)


def test_recover_gives_up_a_move_whose_target_has_failed(driver: Driver) -> None:
    retry_failed_start(driver)
    interrupt_move(driver)
    expect_prompt_release(driver)
    assert driver.run("recover", "--yes")["down_services"] == []
    assert constraints(driver) == []


def test_next_move_removes_the_constraint_of_a_closed_move(driver: Driver) -> None:
    driver.cib_tool = without_deletions
    driver.run("move", "db", "node3", *ALLOWED, code=1)
    driver.cib_tool = None
    assert driver.run("recover", "--forget", "--yes")["result"] == "forgotten"
    assert driver.run("move", "db", "node1", *ALLOWED)["result"] == "done"
    assert constraints(driver) == []


@pytest.mark.parametrize(
    ("killed_at", "options", "changes", "is_standby"),
    [("command", (), 1, True), ("wait", (), 1, True), ("wait", ("--undo",), 2, False)],
)
def test_killed_standby_is_recovered_without_repeating_its_command(
    driver: Driver, killed_at: str, options: tuple[str, ...], changes: int, is_standby: bool
) -> None:
    if killed_at == "command":
        driver.at("killed", request="crm_attribute")
    else:
        driver.at(lambda: driver.at("killed", request="simulate"), request="after-crm_attribute")
    driver.run("standby", "node2", *ALLOWED, code=KILLED)
    driver.settle()
    driver.run("recover", "--yes", *options)
    assert (len(driver.cib_changes), "node2" in driver.standbys) == (changes, is_standby)


def test_maintenance_of_an_interrupted_rollout_is_left_to_recover(driver: Driver) -> None:
    driver.run("maintenance", "on", "--yes")
    with Journal(driver.directory) as journal:
        run_id = journal.begin("Restart of node1", {})
        journal.add_entries(run_id, RESOURCES, ProgressState.RUNNING, [""])
        journal.end(run_id, RunState.OPEN)
    assert driver.refusal_codes("maintenance", "off") == ["change-interrupted"]
    assert len(driver.cib_changes) == 1


@pytest.mark.parametrize("answers", [0, 2])
def test_constraint_stays_while_pacemaker_cannot_be_queried(
    driver: Driver, monkeypatch: pytest.MonkeyPatch, answers: int
) -> None:
    queries = []

    async def observe(*arguments: Any) -> step_effect.Outlook | None:
        queries.append(arguments)
        if len(queries) <= answers:
            return await step_effect.observe_first(*arguments)
        return None

    monkeypatch.setattr(action_run, "observe_first", observe)
    done = driver.run("move", "db", "node3", *ALLOWED, code=1)
    assert [difference["kind"] for difference in done["differences"]] == ["unverified"]
    assert (constraints(driver), driver.last_state) == ([f"{MOVE_PREFIX}db-to"], RunState.OPEN)


def test_action_does_not_hide_a_failed_rollout(driver: Driver) -> None:
    driver.accept("key rotate")
    with Journal(driver.directory) as journal:
        journal.end(journal.runs(1)[0].id, RunState.FAILED)
    before = read_baseline(driver.directory)
    driver.run("standby", "node3", "--yes")
    assert read_baseline(driver.directory) == before


@pytest.mark.parametrize(("node", "left"), [("node2", [f"{MOVE_PREFIX}db-to"]), ("node3", [])])
def test_cleanup_is_possible_during_an_interrupted_move(driver: Driver, node: str, left: list[str]) -> None:
    driver.cluster.pacemaker.faults.append(AgentFault("start", node))
    if node == "node2":
        driver.disturb("resource-crashes:node2")
        driver.settle()
        driver.place_service("node1")
    interrupt_move(driver)
    assert driver.run("cleanup", *ALLOWED)["result"] == "done"
    assert constraints(driver) == left
    assert driver.run("recover", "--yes")["result"] == ("undone" if node == "node3" else "done")
    assert constraints(driver) == []


def test_failed_simulation_is_refused(driver: Driver) -> None:
    driver.break_query("simulate")
    assert driver.plan("standby", "node2", code=4)["required_flags"] == ["--allow-finding fencing-unknown"]
    assert driver.refusal_codes("move", "db", "--allow-finding", "fencing-unknown") == ["fencing-unknown"]
    driver.break_all_queries()
    assert driver.refusal_codes("cleanup") == ["pacemaker-unknown"]
    assert driver.cib_changes == []


def test_cluster_without_pacemaker_is_refused(start: Start) -> None:
    assert start("corosync").refusal_codes("standby", "node1") == ["no-pacemaker"]


def test_stopped_pacemaker_is_refused(driver: Driver) -> None:
    for node in driver.cluster.nodes.values():
        driver.cluster.end_unit(node, "pacemaker")
    assert driver.refusal_codes("move", "db") == ["pacemaker-stopped"]


@pytest.mark.parametrize(
    "words",
    [("standby",), ("move",), ("move", "a", "b", "c"), ("move", "db", ""), ("cleanup", ""), ("cleanup", "--node=")],
)
def test_missing_or_empty_argument_is_a_usage_error(driver: Driver, words: tuple[str, ...]) -> None:
    driver.run(*words, code=2)


def test_plan_is_out_of_date_after_another_change(driver: Driver, monkeypatch: pytest.MonkeyPatch) -> None:
    async def move_during_prompt(self: gate.Gate, prepare: Callable) -> object:
        standby = await prepare()
        move = await self.workflow.actions.plan(MoveRequest("db", "node3"))
        outcome = await self.workflow.actions.execute(approve(move, all_overrides(move)))
        with pytest.raises(PlanChangedError):
            await standby.execute(approve(standby.plan))
        return outcome

    monkeypatch.setattr(gate.Gate, "run", move_during_prompt)
    driver.run("standby", "node3")
    assert (driver.cluster.hosts("db"), driver.standbys) == (["node3"], [])


@pytest.mark.parametrize(
    ("interruptions", "result", "state"),
    [(1, RolloutStatus.DONE, RunState.DONE), (2, RolloutStatus.INTERRUPTED, RunState.OPEN)],
)
def test_only_a_second_interruption_leaves_a_move_to_recover(
    start: Start, interruptions: int, result: str, state: RunState
) -> None:
    driver = start("promotable")
    driver.cluster.pacemaker.faults.append(AgentFault("promote", "node3", is_slow=True))  # outlasts the grace period
    for _ in range(interruptions):
        driver.at("ctrl-c", step=CHANGE, state="running")
    assert (driver.run("move", "db", "node3", *ALLOWED, code=130)["result"], driver.last_state) == (result, state)
    assert bool(driver.cluster.cib.constraints(MOVE_PREFIX)) == (state is RunState.OPEN)


def test_interruption_aborts_a_move_whose_start_hangs(driver: Driver) -> None:
    slow_down_start(driver)
    expect_prompt_release(driver)
    driver.at("ctrl-c", request=CONSTRAINED)
    result = driver.run("move", "db", "node3", *ALLOWED, code=130)["result"]
    assert (result, constraints(driver), driver.last_state) == (RolloutStatus.INTERRUPTED, [], RunState.FAILED)


def test_second_interruption_leaves_no_ban(driver: Driver) -> None:
    cib = driver.cluster.cib
    cib.sections = edited(cib.sections, ".//rsc_defaults//nvpair", value="INFINITY")
    for _ in range(2):
        driver.at("ctrl-c", request=CONSTRAINED)
    assert driver.run("move", "db", "node3", *ALLOWED, code=130)["result"] == RolloutStatus.INTERRUPTED
    assert f"{MOVE_PREFIX}db-from" in driver.cib_changes[0]
    assert constraints(driver) == [f"{MOVE_PREFIX}db-to"]
