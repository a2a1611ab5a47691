"""The commands for everyday actions, on fake machines with Pacemaker's real tools."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui.cluster.events import Event, ProgressState, StepChanged
from corotui.errors import PlanChangedError
from corotui.pacemaker.cib_history import NodeAttribute
from corotui.pacemaker.moves import MOVE_PREFIX
from corotui.pacemaker.scenario import Scenario, with_scenario
from corotui.pacemaker.switches import STANDBY, is_switched_on
from corotui.rollout.actions import run as action_run
from corotui.rollout.actions.model import CHANGE, RELEASE
from corotui.rollout.actions.requests import MoveRequest, StandbyRequest
from corotui.rollout.approval import all_overrides, approve
from corotui.rollout.execute import settling, waits
from corotui.rollout.history.journal import RESOURCES, Journal, RunState
from corotui.rollout.outside_changes import read_baseline
from corotui.rollout.status import RolloutStatus
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow
from tests.support.cibs import Tools, cib, edited, pairs, primitive, with_result
from tests.support.command_line import CommandLine, run
from tests.support.described_documents import _described_documents
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.rollout.file_pacemaker import FilePacemaker, start_file_pacemaker
from tests.support.rollout.fixtures import Machines, conf, directory, formed, machines
from tests.support.rollout.plan_builder import addressed_facts
from tests.support.rollout.voting_ring import KilledError, running

__all__ = ["_described_documents", "conf", "directory", "formed", "machines", "run", "running"]

pytestmark = pytest.mark.nodes

ALLOWED = ("--yes", "--allow-pacemaker")
STICKY = f"<rsc_defaults>{pairs('meta_attributes', {'resource-stickiness': 1})}</rsc_defaults>"
FAILING_DELETE = 'case "$*" in --delete*) exit 1 ;; esac'
newest_only = pytest.mark.parametrize("tools", ["3.0"], indirect=True)


@pytest.fixture
def cluster(running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machines:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(running.directory.path)
    monkeypatch.setattr(action_run, "_PAUSE", 0.0)
    monkeypatch.setattr(action_run, "AGENT_LIMIT", 0.0)
    use(connect=FakeConnections(running), gather_facts=gatherer(addressed_facts))
    return running


@pytest.fixture
async def pacemaker(cluster: Machines, tools: Tools, tmp_path: Path) -> FilePacemaker:
    """A Pacemaker that runs db on node2."""
    text = tools.started(cib(primitive("db"), sections=STICKY))
    return await start_file_pacemaker(cluster, tools.version, tmp_path / "pacemaker", text)


def plan_of(run: CommandLine, *words: str, code: int = 0) -> dict[str, Any]:
    documents = map(json.loads, run(*words, "--dry-run", "--json", code=code).out.splitlines())
    return next(document for document in documents if document.get("event") == "plan")


def refusal_codes(run: CommandLine, *words: str) -> list[str]:
    return [refusal["code"] for refusal in plan_of(run, *words, code=4)["refusals"]]


def constraints(pacemaker: FilePacemaker) -> list[str]:
    return [location.name for location in pacemaker.cib.config.locations]


def is_on(run: CommandLine, node: str) -> bool:
    return plan_of(run, "move", "db", node, "--allow-pacemaker")["empty"]


def last_state(cluster: Machines) -> RunState:
    with Journal(cluster.directory) as journal:
        return journal.runs(1)[0].state


def test_move_needs_the_flag_and_leaves_no_constraint(pacemaker: FilePacemaker, run: CommandLine) -> None:
    assert plan_of(run, "move", "db", "node3", code=4)["required_flags"] == ["--allow-pacemaker"]
    assert pacemaker.changes == []
    assert run.json("move", "db", "node3", *ALLOWED)["result"] == "done"
    assert "<date_expression" in pacemaker.changes[0]
    assert constraints(pacemaker) == []
    assert run.json("move", "db", "node3")["result"] == "nothing"


@newest_only
@pytest.mark.parametrize(
    ("start", "end"),
    [
        ("standby node2", "unstandby node2"),
        ("maintenance on", "maintenance off"),
        ("maintenance on node1 node2", "maintenance off node1 node2"),
    ],
)
def test_switch_changes_the_cluster_only_once(pacemaker: FilePacemaker, run: CommandLine, start: str, end: str) -> None:
    for command in (start, end):
        assert run.json(*command.split(), *ALLOWED)["result"] == "done"
        changes = pacemaker.changes
        assert run.json(*command.split())["result"] == "nothing"
        assert pacemaker.changes == changes


@newest_only
def test_earlier_failure_of_a_running_resource_does_not_halt_a_change(
    cluster: Machines, tools: Tools, tmp_path: Path, run: CommandLine
) -> None:
    text = tools.started(cib(primitive("db"), attributes={"node2": {"fail-count-db#monitor_10000": 2}}))
    text = tools.started(with_result(text, "db", "node2", "monitor", 7))
    pacemaker = asyncio.run(start_file_pacemaker(cluster, tools.version, tmp_path / "pacemaker", text))
    assert pacemaker.cib.history.failures
    assert run.json("standby", "node3", "--yes")["deviations"] == []


@newest_only
def test_constraint_is_removed_through_the_node_that_responded_last(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls = pacemaker.folder / "calls"
    monkeypatch.setattr(action_run, "observe_first", AsyncMock(return_value=None))  # only the supervisor has answers
    monkeypatch.setattr(settling.ProgressDeadline, "has_expired", lambda _: not constraints(pacemaker))
    monkeypatch.setattr(action_run, "_PAUSE", 0.1)

    def disturb() -> None:
        cluster["node1"].install("cibadmin", f'echo "$1" >>{calls}; exit 1')
        edit_cib(pacemaker, with_retried_start)

    after_constraint(monkeypatch, disturb)
    run("move", "db", "node3", *ALLOWED, code=1)
    assert (constraints(pacemaker), set(calls.read_text().split())) == ([], {"-Q"})


@newest_only
def test_setting_without_effect_fails(pacemaker: FilePacemaker, run: CommandLine) -> None:
    pacemaker.before_changes("exit 0")
    done = run.json("standby", "node3", *ALLOWED, code=1)
    assert [difference["kind"] for difference in done["differences"]] == ["no-effect"]


@newest_only
def test_move_that_does_not_arrive_fails_and_is_released(pacemaker: FilePacemaker, run: CommandLine) -> None:
    pacemaker.before_changes('set -- "$1" "$2" "$3" "$(echo "$4" | sed \'s/"INFINITY/"0/\')"')
    done = run.json("move", "db", "node3", *ALLOWED, code=1)
    assert done["differences"] == [{"kind": "placement", "resource": "db", "actual": ["node2"], "planned": ["node3"]}]
    assert constraints(pacemaker) == []


@newest_only
@pytest.mark.parametrize(("options", "node", "result"), [((), "node3", "done"), (("--undo",), "node2", "undone")])
def test_constraint_that_cannot_be_removed_is_left_to_recover(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine, options: tuple[str, ...], node: str, result: str
) -> None:
    pacemaker.before_changes(FAILING_DELETE)
    assert run.json("move", "db", "node3", *ALLOWED, code=1)["result"] == "failed"
    assert (constraints(pacemaker), last_state(cluster)) == ([f"{MOVE_PREFIX}db-to"], RunState.OPEN)
    assert sum(change.startswith("--delete") for change in pacemaker.changes) == len(cluster)
    assert refusal_codes(run, "standby", "node1") == ["change-interrupted"]
    pacemaker.before_changes("")
    assert run.json("recover", *options)["result"] == result
    assert (constraints(pacemaker), last_state(cluster)) == ([], result)
    assert is_on(run, node)


def with_running_start(text: str) -> str:
    """Return a CIB in which node3 is starting db."""
    return with_result(text, "db", "node3", "start", 0, -1, **{"op-status": "-1", "rc-code": "193"})


def with_retried_start(text: str) -> str:
    return with_running_start(with_result(text, "db", "node3", "start", 1, **{"last-rc-change": f"{time.time():.0f}"}))


def with_lost_target(text: str) -> str:
    return edited(text, "status/node_state[@uname='node3']", in_ccm="false", crmd="offline")


def after_constraint(patch: pytest.MonkeyPatch, action: Callable[[], object]) -> None:
    """Call `action` when a move has added its constraint. Pacemaker does nothing more until the next command."""
    run_commands = action_run.ActionRun._run_commands

    async def run_and_act(self: action_run.ActionRun, step: Any, copy: Any) -> None:
        await run_commands(self, step, copy)
        if step.scenario.adds_constraints:
            action()

    patch.setattr(action_run.ActionRun, "_run_commands", run_and_act)


def edit_cib(pacemaker: FilePacemaker, edit: Callable[[str], str]) -> None:
    pacemaker.path.write_text(edit(pacemaker.path.read_text()))


def kill_corotui() -> None:
    raise KilledError


def interrupt_move(run: CommandLine) -> None:
    with pytest.MonkeyPatch.context() as patch:
        after_constraint(patch, kill_corotui)
        with pytest.raises(KilledError):
            run("move", "db", "node3", *ALLOWED)


@pytest.fixture
def _no_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fail if a wait for Pacemaker keeps polling, which would last until its deadline."""
    polls: list[object] = []

    def has_expired(deadline: object) -> bool:
        polls.append(deadline)
        assert polls.count(deadline) < 15
        return False

    monkeypatch.setattr(settling.ProgressDeadline, "has_expired", has_expired)
    monkeypatch.setattr(action_run, "_PAUSE", 0.1)


@newest_only
@pytest.mark.usefixtures("_no_deadline")
@pytest.mark.parametrize("fault", [with_retried_start, with_lost_target])
def test_move_gives_up_when_its_target_fails(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine, monkeypatch: pytest.MonkeyPatch, fault: Any
) -> None:
    after_constraint(monkeypatch, lambda: edit_cib(pacemaker, fault))
    assert run.json("move", "db", "node3", *ALLOWED, code=1)["down_services"] == []
    assert (constraints(pacemaker), last_state(cluster)) == ([], RunState.FAILED)


@newest_only
@pytest.mark.usefixtures("_no_deadline")
def test_recover_gives_up_a_move_whose_target_has_failed(pacemaker: FilePacemaker, run: CommandLine) -> None:
    interrupt_move(run)
    edit_cib(pacemaker, with_retried_start)
    assert run.json("recover")["down_services"] == []
    assert constraints(pacemaker) == []


@newest_only
def test_next_move_removes_the_constraint_of_a_closed_move(pacemaker: FilePacemaker, run: CommandLine) -> None:
    pacemaker.before_changes(FAILING_DELETE)
    run("move", "db", "node3", *ALLOWED, code=1)
    pacemaker.before_changes("")
    assert run.json("recover", "--forget", "--yes")["result"] == "forgotten"
    assert run.json("move", "db", "node1", *ALLOWED)["result"] == "done"
    assert constraints(pacemaker) == []


@newest_only
@pytest.mark.parametrize(
    ("killed_in", "options", "changes", "is_standby"),
    [("_run_commands", (), 1, True), ("_follow_pacemaker", (), 1, True), ("_follow_pacemaker", ("--undo",), 2, False)],
)
def test_killed_standby_is_recovered_without_repeating_its_command(
    pacemaker: FilePacemaker, run: CommandLine, killed_in: str, options: tuple[str, ...], changes: int, is_standby: bool
) -> None:
    async def kill(*_: object) -> None:
        raise KilledError

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(action_run.ActionRun, killed_in, kill)
        with pytest.raises(KilledError):
            run("standby", "node2", *ALLOWED)
    run("recover", *options)
    assert (len(pacemaker.changes), is_switched_on(pacemaker.cib, "node2", STANDBY)) == (changes, is_standby)


@newest_only
def test_maintenance_of_an_interrupted_rollout_is_left_to_recover(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine
) -> None:
    run("maintenance", "on", "--yes")
    with Journal(cluster.directory) as journal:
        run_id = journal.begin("Restart of node1", {})
        journal.add_entries(run_id, RESOURCES, ProgressState.RUNNING, [""])
        journal.end(run_id, RunState.OPEN)
    assert refusal_codes(run, "maintenance", "off") == ["change-interrupted"]
    assert len(pacemaker.changes) == 1


@newest_only
@pytest.mark.parametrize("answers", [0, 2])
def test_constraint_stays_while_pacemaker_cannot_be_queried(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine, monkeypatch: pytest.MonkeyPatch, answers: int
) -> None:
    queries = []

    async def observe(*arguments: Any) -> settling.Observation | None:
        queries.append(arguments)
        if len(queries) <= answers:
            return await settling.observe_first(*arguments)
        return None

    monkeypatch.setattr(action_run, "observe_first", observe)
    monkeypatch.setattr(action_run, "IDLE_LIMIT", 0.0)
    monkeypatch.setattr(settling.ProgressDeadline, "has_expired", lambda _: len(queries) > answers)
    done = run.json("move", "db", "node3", *ALLOWED, code=1)
    assert [difference["kind"] for difference in done["differences"]] == ["unverified"]
    assert (constraints(pacemaker), last_state(cluster)) == ([f"{MOVE_PREFIX}db-to"], RunState.OPEN)


@newest_only
def test_action_does_not_hide_a_failed_rollout(cluster: Machines, pacemaker: FilePacemaker, run: CommandLine) -> None:
    with Journal(cluster.directory) as journal:
        journal.end(journal.runs(1)[0].id, RunState.FAILED)
    before = read_baseline(cluster.directory)
    run("standby", "node3", "--yes")
    assert read_baseline(cluster.directory) == before


@newest_only
@pytest.mark.parametrize(("node", "left"), [("node2", [f"{MOVE_PREFIX}db-to"]), ("node3", [])])
def test_cleanup_is_possible_during_an_interrupted_move(
    cluster: Machines, pacemaker: FilePacemaker, run: CommandLine, tools: Tools, node: str, left: list[str]
) -> None:
    interrupt_move(run)
    edit_cib(
        pacemaker, lambda text: with_result(text, "db", node, "start", 1, **{"last-rc-change": f"{time.time():.0f}"})
    )
    counted = Scenario(gains_attributes=(NodeAttribute(node, "fail-count-db#start_0", "INFINITY"),))
    pacemaker.path.write_bytes(with_scenario(pacemaker.cib, counted, 0).xml)
    edit_cib(pacemaker, tools.started)
    for machine in cluster.values():
        machine.install("crm_resource", """cibadmin --delete --xml-text '<lrm_rsc_op id="db_last_failure_0"/>'""")
    assert run.json("cleanup", *ALLOWED)["result"] == "done"
    assert constraints(pacemaker) == left
    assert run.json("recover")["result"] == "done"
    assert constraints(pacemaker) == []


@newest_only
def test_failed_simulation_is_refused(cluster: Machines, pacemaker: FilePacemaker, run: CommandLine) -> None:
    for machine in cluster.values():
        machine.install("crm_simulate", "exit 1")
    assert plan_of(run, "standby", "node2", code=4)["required_flags"] == ["--allow-finding fencing-unknown"]
    assert refusal_codes(run, "move", "db", "--allow-finding", "fencing-unknown") == ["fencing-unknown"]
    for machine in cluster.values():
        machine.install("crm_mon", "exit 1")
    assert refusal_codes(run, "cleanup") == ["pacemaker-unknown"]
    assert pacemaker.changes == []


def test_cluster_without_pacemaker_is_refused(cluster: Machines, run: CommandLine) -> None:
    assert refusal_codes(run, "standby", "node1") == ["no-pacemaker"]


def test_stopped_pacemaker_is_refused(cluster: Machines, run: CommandLine) -> None:
    for machine in cluster.values():
        stored = machine.root / "var/lib/pacemaker/cib/cib.xml"
        stored.parent.mkdir(parents=True, exist_ok=True)
        stored.write_text(cib(primitive("db")))
    assert refusal_codes(run, "move", "db") == ["pacemaker-stopped"]


@pytest.mark.parametrize(
    "words",
    [("standby",), ("move",), ("move", "a", "b", "c"), ("move", "db", ""), ("cleanup", ""), ("cleanup", "--node=")],
)
def test_missing_or_empty_argument_is_a_usage_error(
    cluster: Machines, run: CommandLine, words: tuple[str, ...]
) -> None:
    run(*words, code=2)


async def open_workflow(cluster: Machines) -> Workflow:
    workflow = Workflow(cluster.directory, prompter=NonInteractive())
    workflow.load()
    await workflow.nodes.connect()
    return workflow


@newest_only
async def test_plan_is_out_of_date_after_another_change(cluster: Machines, pacemaker: FilePacemaker) -> None:
    workflow = await open_workflow(cluster)
    plan = await workflow.actions.plan(StandbyRequest(("node3",)))
    move = await workflow.actions.plan(MoveRequest("db", "node3"))
    await workflow.actions.execute(approve(move, all_overrides(move)))
    with pytest.raises(PlanChangedError):
        await workflow.actions.execute(approve(plan))
    assert not is_switched_on(pacemaker.cib, "node3", STANDBY)
    await workflow.close()


@newest_only
@pytest.mark.parametrize(
    ("interruptions", "status", "state"),
    [(1, RolloutStatus.DONE, RunState.DONE), (2, RolloutStatus.INTERRUPTED, RunState.OPEN)],
)
async def test_only_a_second_interruption_leaves_a_move_to_recover(
    cluster: Machines,
    pacemaker: FilePacemaker,
    monkeypatch: pytest.MonkeyPatch,
    interruptions: int,
    status: RolloutStatus,
    state: RunState,
) -> None:
    monkeypatch.setattr(waits, "GRACE", 0.0)
    monkeypatch.setattr(action_run, "_PAUSE", 0.3)
    workflow = await open_workflow(cluster)

    def interrupt(event: Event) -> None:
        if isinstance(event, StepChanged) and event.step == RELEASE:
            monkeypatch.setattr(waits, "GRACE", 60.0)
        if isinstance(event, StepChanged) and (event.step, event.state) == (CHANGE, ProgressState.RUNNING):
            for _ in range(interruptions):
                workflow.interrupt()

    workflow.subscribe(lambda _: None, interrupt)
    plan = await workflow.actions.plan(MoveRequest("db", "node3"))
    outcome = await workflow.actions.execute(approve(plan, all_overrides(plan), prompted=False))
    assert (outcome.status, last_state(cluster)) == (status, state)
    assert bool(constraints(pacemaker)) == (state is RunState.OPEN)
    await workflow.close()


async def interrupted_move(
    cluster: Machines, patch: pytest.MonkeyPatch, interruptions: int, before: Callable[[], object] = lambda: None
) -> RolloutStatus:
    workflow = await open_workflow(cluster)

    def interrupt() -> None:
        before()
        for _ in range(interruptions):
            workflow.interrupt()

    patch.setattr("corotui.rollout.actions.target._REACTION_TIME", 0.0)
    after_constraint(patch, interrupt)
    plan = await workflow.actions.plan(MoveRequest("db", "node3"))
    outcome = await workflow.actions.execute(approve(plan, all_overrides(plan), prompted=False))
    await workflow.close()
    return outcome.status


@newest_only
@pytest.mark.usefixtures("_no_deadline")
async def test_interruption_aborts_a_move_whose_start_hangs(
    cluster: Machines, pacemaker: FilePacemaker, monkeypatch: pytest.MonkeyPatch
) -> None:
    status = await interrupted_move(cluster, monkeypatch, 1, lambda: edit_cib(pacemaker, with_running_start))
    assert (status, constraints(pacemaker), last_state(cluster)) == (RolloutStatus.INTERRUPTED, [], RunState.FAILED)


@newest_only
async def test_second_interruption_leaves_no_ban(
    cluster: Machines, pacemaker: FilePacemaker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(action_run, "_PAUSE", 0.3)
    edit_cib(pacemaker, lambda text: edited(text, ".//rsc_defaults//nvpair", value="INFINITY"))
    assert await interrupted_move(cluster, monkeypatch, 2) is RolloutStatus.INTERRUPTED
    assert f"{MOVE_PREFIX}db-from" in pacemaker.changes[0]
    assert constraints(pacemaker) == [f"{MOVE_PREFIX}db-to"]
