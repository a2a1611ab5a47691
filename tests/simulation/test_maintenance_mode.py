"""Maintenance mode ends only when nothing unplanned would happen, and the result is compared with the plan."""

from collections.abc import Callable
from functools import partial

import pytest

from corotui.changes.config.execute.run import Callbacks
from corotui.engine.observe import settling, waits
from corotui.engine.record.journal import RESOURCES, START
from corotui.stack.pacemaker.status import MAINTENANCE_OFF
from corotui.workflow.changes import rollout
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.driver import SINGLE, Driver, Start
from tests.support.simulation.programs import NOT_CONNECTED
from tests.support.simulation.queries import Queries

pytestmark = pytest.mark.root

STOP = {"kind": "stop", "resource": "db", "node": "node1", "target": ""}
FENCE = {"kind": "fence", "resource": "", "node": "node1", "target": ""}
NEEDS_PING = """<rsc_location id="ping" rsc="db"><rule id="ping-rule" score="-INFINITY">
<expression id="ping-missing" attribute="pingd" operation="not_defined"/></rule></rsc_location>"""


@pytest.fixture
def driver(start: Start) -> Driver:
    """A cluster that runs db on node1."""
    driver = start(SINGLE)
    driver.place_service("node1")
    return driver


def restart(driver: Driver, code: int = 1) -> dict:
    """Restart node1, which needs no flag."""
    outcome = driver.run("restart", "node1", "--yes", code=code)
    (plan,) = driver.last.plans
    assert (plan.kept_resources, plan.impact.is_simulated) == (("db",), True)
    assert outcome["result"] == "failed"
    return outcome


def depend_on_attribute(driver: Driver) -> None:
    """Let db run only with a transient attribute, which a restart of node1 erases."""
    driver.cluster.cib.nodes["node1"].transient["pingd"] = "1000"
    driver.as_colleague("cibadmin", "--create", "--scope=constraints", "--xml-text", NEEDS_PING)
    driver.settle()


def break_scheduler(driver: Driver) -> None:
    driver.break_query("simulate")


def move_database(driver: Driver) -> None:
    driver.disturb("colleague-moves:node2")
    driver.settle()


def restart_database(driver: Driver) -> None:
    driver.disturb("colleague-moves:node1")
    for word in ("--update=on", "--delete"):
        driver.as_colleague("crm_attribute", "--name=stop-all-resources", word)
        driver.settle()


def fail_fence_device(driver: Driver) -> None:
    driver.cluster.pacemaker.faults.append(AgentFault("start", ""))
    device = '<primitive id="pdu" class="stonith" type="fence_ipmilan"/>'
    driver.as_colleague("cibadmin", "--create", "--scope=resources", "--xml-text", device)
    driver.settle()


def test_maintenance_mode_stays_set_while_node_is_missing(driver: Driver) -> None:
    """The other nodes still report node1 as online."""
    answer = Queries.pacemaker

    def without_first_status(queries: Queries) -> dict:
        return answer(queries) | ({"status": (NOT_CONNECTED, "")} if queries._node.name == "node1" else {})

    with pytest.MonkeyPatch.context() as patch:
        driver.at(lambda: patch.setattr(Queries, "pacemaker", without_first_status), request="start-pacemaker")
        assert "node1" in restart(driver)["what"].partition("maintenance mode")[2]
    assert driver.is_in_maintenance
    assert driver.run("recover", "--yes")["result"] == "done"
    assert not driver.is_in_maintenance


@pytest.mark.parametrize("fault", [Driver.stall_operations, break_scheduler])
def test_maintenance_mode_stays_set_while_its_end_cannot_be_predicted(driver: Driver, fault: Callable) -> None:
    driver.at(partial(fault, driver), request="after-stop-pacemaker")
    restart(driver)
    assert (driver.is_in_maintenance, driver.is_interrupted) == (True, True)


@pytest.mark.parametrize(
    ("actions", "flags"), [([STOP], ["--allow-pacemaker"]), ([FENCE, STOP], ["--allow-reset", "--allow-pacemaker"])]
)
def test_unplanned_action_keeps_maintenance_mode_until_recover_announces_it(
    driver: Driver, actions: list[dict], flags: list[str]
) -> None:
    depend_on_attribute(driver)
    if FENCE in actions:
        driver.at(
            lambda: driver.cluster.cib.nodes["node1"].transient.update(terminate="true"), step=START, state="done"
        )
    outcome = restart(driver)
    assert outcome["prevented_actions"] == actions
    assert "crm_attribute -l reboot -N node1 -n pingd -v 1000" in outcome["next"]
    assert driver.is_in_maintenance

    recovery = driver.plan("recover", code=4)
    assert (recovery["impact"]["actions"], recovery["required_flags"]) == (actions, flags)
    driver.calls.clear()
    assert driver.run("recover", "--yes", *flags)["result"] == "done"
    assert not driver.last.plans[0].inherited.checks
    assert not driver.is_in_maintenance
    assert not [line for _, line in driver.calls if "corosync" in line]


@pytest.mark.parametrize(
    ("change", "kind"),
    [
        (move_database, "placement"),
        (restart_database, "interrupted"),
        (break_scheduler, "unverified"),
        (fail_fence_device, "failed"),
    ],
)
def test_result_that_differs_from_the_plan_fails(driver: Driver, change: Callable, kind: str) -> None:
    driver.at(partial(change, driver), step=RESOURCES, state="done")
    assert [difference["kind"] for difference in restart(driver)["differences"]] == [kind]
    assert (driver.is_in_maintenance, driver.is_interrupted) == (False, False)


def test_end_of_maintenance_mode_halts_and_recover_sets_it_again(driver: Driver) -> None:
    driver.at("colleague-ends-maintenance", step=START, node="node1", state="done")
    outcome = driver.run("restart", "--yes", code=1)
    assert (outcome["result"], [item["kind"] for item in outcome["deviations"]]) == ("failed", ["maintenance-ended"])
    assert sum(note["is_warning"] for note in driver.events("note")) == 1
    assert driver.nodes_that_ran("stop pacemaker") == ["node1"]

    modes: list[bool] = []
    driver.at(lambda: modes.append(driver.is_in_maintenance), step=START, node="node2", state="done")
    assert driver.run("recover", "--yes")["result"] == "done"
    assert driver.last.plans[0].sets_maintenance
    assert (modes, driver.is_in_maintenance) == ([True], False)


@pytest.mark.parametrize("returns", [True, False])
def test_pacemaker_is_started_again_if_the_lost_connection_returns(driver: Driver, returns: bool) -> None:
    driver.at("ssh-drops:node1" if returns else "ssh-lost:node1", request="after-systemctl")
    outcome = driver.run("restart", "--yes", code=1)
    assert outcome["deviations"] == [{"kind": "node-unreachable", "subject": "", "nodes": ["node1"]}]
    assert ("pacemaker" in driver.cluster.nodes["node1"].units) == returns
    assert ("node1" in outcome["missing"]) != returns
    # Pacemaker would fence a node that has left with running resources.
    assert driver.is_in_maintenance != returns
    assert driver.nodes_that_ran("stop corosync") == ["node1"]


@pytest.mark.parametrize("presses", [1, 2])
def test_ctrl_c_ends_a_wait(driver: Driver, monkeypatch: pytest.MonkeyPatch, presses: int) -> None:
    """Without the interruption, the wait would take an hour."""
    monkeypatch.setattr(waits, "GRACE", 0.5 if presses == 1 else 3600.0)
    monkeypatch.setattr(settling, "IDLE_LIMIT", 3600.0)
    driver.at(driver.stall_operations, request="after-stop-pacemaker")
    for _ in range(presses):
        driver.at("ctrl-c", event="waiting", limit=3600.0)
    assert restart(driver, code=130)["deviations"] == []
    assert len({event["at"] for event in driver.events("waiting") if event["limit"] == 3600.0}) == 1
    assert (driver.is_in_maintenance, driver.is_interrupted) == (True, True)


@pytest.mark.parametrize("answer", [True, False, None])
def test_more_than_a_recovery_needs_the_operators_answer(
    driver: Driver, monkeypatch: pytest.MonkeyPatch, answer: bool | None
) -> None:
    """None stands for a change that cannot prompt."""
    prompts: list[str] = []

    async def confirm(question: str, _: str) -> bool:
        prompts.append(question)
        return bool(answer)

    if answer is not None:
        monkeypatch.setattr(rollout, "Callbacks", lambda reconnect, _: Callbacks(reconnect, confirm))
    depend_on_attribute(driver)
    driver.at("node-dies:node3", step=START, node="node1", state="done")
    outcome = driver.run("restart", "--yes", code=1)
    assert len(prompts) == (answer is not None)
    assert driver.is_in_maintenance == (not answer)
    assert outcome["prevented_actions"] == ([] if answer else [STOP])
    assert (MAINTENANCE_OFF in outcome["next"]) == (not answer)
