"""The recovery of a reboot in a cluster that has changed since."""

from dataclasses import replace

import pytest

from corotui.changes.reboot.cycle import NodeReboot
from corotui.changes.reboot.record import NodeProgress
from corotui.cluster.dataclass_json import encode
from corotui.engine.approve.harms import Accepted, Harm, HarmKind
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.record.journal import ACCEPTED, Journal, RunState
from tests.support.rollout.reboot_runs import record_of
from tests.support.simulation.driver import KILLED, Driver, Start
from tests.support.simulation.layouts import LAYOUTS

pytestmark = pytest.mark.root

SWITCHOVER = ServiceMove("db", ("node1",), ("node2",), is_switchover=True)


@pytest.fixture
def driver(start: Start) -> Driver:
    """A cluster whose primary is node1."""
    return start(replace(LAYOUTS["promotable"], version="3.0", starts_at_boot=False))


@pytest.mark.parametrize(("announced", "code"), [((), 4), ((SWITCHOVER,), 0)], ids=["new", "announced"])
def test_recovery_shows_the_switchover_and_inherits_the_flag_only_if_it_was_announced(
    driver: Driver, announced: tuple[ServiceMove, ...], code: int
) -> None:
    cycle = NodeCycle("node1", True, "node1", leaving=announced)
    record = record_of(cycle, NodeProgress("node1", is_drained=True)).to_json()
    harms = (Harm(HarmKind.INSTANCE_STOP), *(Harm(HarmKind.INTERRUPTION, move.service) for move in announced))
    record[ACCEPTED] = encode(Accepted(harms))
    with Journal(driver.directory) as journal:
        journal.end(journal.begin("Reboot", record), RunState.OPEN)
    plan = driver.plan("recover", code=code)
    assert plan["required_flags"] == ["--allow-pacemaker"], plan["refusals"]
    assert [item["effect"] for item in plan["impact"]["services"]] == ["switches-over"]


@pytest.mark.parametrize("keeps_standby", [False, True])
def test_run_leaves_a_primary_alone_whose_standby_has_ended(
    driver: Driver, keeps_standby: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = NodeReboot.run
    runs = []

    async def run_on_primary(reboot: NodeReboot) -> None:
        for name in ("colleague-ends-standby", "colleague-moves:node3"):
            driver.disturb(name)
            driver.settle()
        driver.calls.clear()
        runs.append(reboot._run)
        await run(reboot)

    if keeps_standby:
        driver.accept("standby node3")
    driver.at("killed", request="stop-pacemaker")
    driver.accept("reboot node3 --check-timeout 10s", code=KILLED)
    monkeypatch.setattr(NodeReboot, "run", run_on_primary)  # after the approval
    driver.run("recover", "--yes", code=1)
    assert (driver.calls, driver.cluster.hosts("db")) == ([], ["node3"])
    assert runs[0].record.current is None


@pytest.mark.parametrize(
    ("line", "moment"),
    [("reboot node3", "after-stop"), ("failover-test --case fence --node node3", "after-logger")],
    ids=["reboot", "failover-test"],
)
@pytest.mark.parametrize(("is_readable", "code"), [(True, 0), (False, 4)])
def test_recovery_of_a_stopped_node_is_refused_only_if_its_start_cannot_be_simulated(
    driver: Driver, line: str, moment: str, is_readable: bool, code: int
) -> None:
    driver.at("killed", request=moment)
    driver.accept(line, code=KILLED)
    driver.settle()
    assert not driver.cluster.nodes["node3"].units
    if not is_readable:
        driver.break_query("simulate")
    driver.plan("recover", code=code)
    if not is_readable:
        driver.plan("recover", "--allow-finding", "fencing-unknown")


@pytest.mark.parametrize(("layout", "code"), [("pair", 1), ("promotable", 0)])
def test_drained_node_is_not_rebooted_after_another_node_has_stopped(start: Start, layout: str, code: int) -> None:
    """In a pair, the database stays down, because PAF does not promote a replica that has missed writes."""
    driver = start(layout)
    driver.at("killed", step="drain", state="done")
    driver.accept("reboot node1", code=KILLED)
    driver.disturb("colleague-stops:node2")
    driver.settle()
    assert driver.refusal_codes("recover") == ["degraded"]
    assert driver.accept("recover --undo", code=code)["result"] == "undone"
    assert (driver.standbys, any(driver.boots)) == ([], False)


def test_rollback_announces_nothing_for_a_node_that_is_back_in_service(driver: Driver) -> None:
    driver.at("killed", step="drain", state="done")
    driver.accept("reboot node1", code=KILLED)
    driver.accept("unstandby node1")
    assert driver.plan("recover", "--undo")["impact"]["services"] == []
    driver.calls.clear()
    assert driver.accept("recover --undo")["result"] == "undone"
    assert (driver.calls, driver.is_interrupted) == ([], False)


@pytest.mark.parametrize(("score", "code", "down"), [("1000", 0, []), ("-1000", 1, ["db"])])
def test_rollback_on_the_last_node_is_prompt_and_reports_an_outage(
    start: Start, score: str, code: int, down: list[str]
) -> None:
    driver = start("pair")
    driver.at("killed", step="drain", state="done")
    driver.accept("reboot node1", code=KILLED)
    driver.disturb("colleague-stops:node2")
    driver.settle()
    driver.cluster.cib.nodes["node1"].permanent["master-db"] = score
    outcome = driver.accept("recover --undo", code=code)
    assert [service["name"] for service in outcome["down_services"]] == down
    assert driver.last.interventions[0].at - driver.last.began < 10


def test_recovery_of_a_stopped_cluster_announces_no_switchover_and_offers_a_safe_way(start: Start) -> None:
    driver = start("pair")
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot node1", code=KILLED)
    driver.disturb("colleague-stops:node2")
    driver.settle()
    plan = driver.plan("recover", "--undo", code=4)
    assert plan["impact"]["services"] == []
    assert "corotui recover --forget" in " ".join(plan["words"])


def test_recovery_announces_a_move_to_a_returning_node_whose_standby_has_ended(start: Start) -> None:
    driver = start("group")
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot node2", code=KILLED)
    for name in ("colleague-moves:node2", "colleague-ends-standby"):
        driver.disturb(name)
        driver.settle()
    driver.accept("recover --undo")
    assert [item.service for item in driver.last.plans[0].impact.services] == ["web"]
