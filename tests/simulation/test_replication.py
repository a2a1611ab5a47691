"""Each change checks the node that will take over: in its plan, and again directly before it acts."""

from unittest.mock import AsyncMock

import pytest

from corotui.directory import approvals
from corotui.workflow.changes.command_approvals import CommandApprovals
from tests.support.simulation.driver import Driver, Start

pytestmark = pytest.mark.root

TAKEOVERS = [
    "move db node2",
    "standby node1",
    "stop node1",
    "member remove node1",
    "reboot node1 --check-timeout 20s",
    "failover-test --case switchover --check-timeout 20s",
    "failover-test --case kill-corosync --check-timeout 20s",
]


@pytest.fixture
def driver(start: Start) -> Driver:
    return start("promotable")


def disconnect(driver: Driver) -> None:
    """The promotion score stays as it is."""
    driver.cluster.nodes["node2"].replicates = False


def configure(driver: Driver, settings: str, name: str = "db") -> None:
    with (driver.directory.path / "cluster.toml").open("a") as file:
        file.write(f'\n[[service]]\nname = "{name}"\n{settings}\n')


def plan_of(driver: Driver, line: str) -> dict:
    driver.run(*line.split(), "--dry-run", code=4)
    return next(document for document in driver.last.documents if "impact" in document)


def effects(driver: Driver, line: str) -> list[str]:
    return [item["effect"] for item in plan_of(driver, line)["impact"]["data"]]


def refusals(driver: Driver, line: str) -> list[str]:
    return [item["code"] for item in plan_of(driver, line)["refusals"]]


def assert_refused(driver: Driver, line: str) -> None:
    result = driver.workstation.run(*line.split(), "--yes", accepts=True)
    assert (result.crash, result.code in (1, 4)) == ("", True), result.messages
    assert (driver.cluster.harms, driver.is_interrupted) == ([], False)


@pytest.mark.parametrize("line", TAKEOVERS)
def test_flag_is_needed_only_if_a_loss_is_possible_or_unknown(driver: Driver, line: str) -> None:
    assert effects(driver, line) == ["kept"]
    assert "data-loss" not in refusals(driver, line)
    disconnect(driver)
    expected = {"move": "target-not-promotable", "failover-test": "degraded"}.get(
        line.split(maxsplit=1)[0], "data-loss"
    )
    assert expected in refusals(driver, line)
    driver.break_query("replication")
    assert "data-loss" in refusals(driver, line)


@pytest.mark.parametrize("fault", [disconnect, lambda driver: driver.break_query("replication")])
@pytest.mark.parametrize("line", TAKEOVERS)
def test_fault_after_the_plan_stops_the_change(driver: Driver, line: str, fault) -> None:
    moment = {"request": "stage"} if line.startswith("member") else {"event": "plan"}
    driver.at(lambda: fault(driver), **moment)
    assert_refused(driver, line)


@pytest.mark.parametrize("line", TAKEOVERS[:-1])
def test_accepted_loss_does_not_stop_the_change(driver: Driver, line: str) -> None:
    driver.break_query("replication")
    driver.accept(line.replace("20s", "90s"))
    assert list(driver.cluster.hosts("db")) == ["node2"]


def test_move_without_a_target_passes_over_the_best_score(driver: Driver) -> None:
    disconnect(driver)
    driver.accept("move db")
    assert list(driver.cluster.hosts("db")) == ["node3"]


@pytest.mark.parametrize("line", [*TAKEOVERS, "reboot node3"])
def test_readiness_command_is_shown_and_must_pass(driver: Driver, line: str) -> None:
    configure(driver, """ready = 'test "$COROTUI_SERVICE $COROTUI_NODE" != "db node2"'""")
    assert "checked" in effects(driver, line)
    assert_refused(driver, line)


@pytest.mark.parametrize("line", [*TAKEOVERS, "reboot node1 --run update"])
def test_dry_run_runs_no_command_of_the_operator(driver: Driver, monkeypatch, line: str) -> None:
    run = AsyncMock(return_value="")
    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", run)
    configure(driver, 'ready = "touch /etc/ran"\nprobe_command = "true"')
    boots = driver.boots
    assert "checked" in effects(driver, line)
    assert (run.called, driver.calls, driver.boots) == (False, [], boots)
    assert {(node.read("/etc/ran"), node.command_ends_at) for node in driver.cluster.nodes.values()} == {(None, None)}
    driver.accept("standby node1")
    assert driver.cluster.nodes["node2"].read("/etc/ran") == b"", (
        "a change runs the command, so this test would notice it"
    )


@pytest.mark.parametrize("key", ["ready", "probe_command"])
@pytest.mark.parametrize("line", ["move db", "standby node1", "reboot node1", "failover-test --case switchover"])
def test_no_flag_runs_or_skips_an_unapproved_command(driver: Driver, monkeypatch, key: str, line: str) -> None:
    run = AsyncMock(return_value="")
    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", run)
    driver.workstation.approves_commands = False
    configure(driver, f'{key} = "true; touch /etc/ran"')
    driver.accept(line, code=4)
    assert "--approve-commands" in driver.last.messages + str(driver.last.documents)
    assert "true; touch /etc/ran" in str(driver.last.documents[0])
    assert (run.called, driver.calls, list(driver.cluster.hosts("db"))) == (False, [], ["node1"])
    assert {node.read("/etc/ran") for node in driver.cluster.nodes.values()} == {None}


@pytest.mark.parametrize("line", ["maintenance on", "standby node3"])
def test_unapproved_commands_block_no_change_that_would_not_run_them(driver: Driver, line: str) -> None:
    driver.workstation.approves_commands = False
    configure(driver, 'ready = "false"\nprobe_command = "false"\nrebuild = "false"')
    driver.accept(line)


def test_guard_neither_runs_nor_skips_a_command_that_was_edited_after_the_plan(driver: Driver, monkeypatch) -> None:
    configure(driver, 'ready = "true"')
    path = driver.directory.path / "cluster.toml"
    planned = CommandApprovals.pending_for

    def edit_after_plan(approvals: CommandApprovals, plan):
        pending = planned(approvals, plan)
        path.write_text(path.read_text().replace('"true"', '"touch /etc/ran"'))
        return pending

    monkeypatch.setattr(CommandApprovals, "pending_for", edit_after_plan)
    driver.accept("move db", code=4)
    assert "is not approved" in driver.last.last_message
    assert list(driver.cluster.hosts("db")) == ["node1"]
    assert {node.read("/etc/ran") for node in driver.cluster.nodes.values()} == {None}


def test_readiness_command_stands_in_for_an_unknown_state_but_not_for_a_fault(driver: Driver) -> None:
    configure(driver, 'ready = "true"')
    disconnect(driver)
    assert effects(driver, "standby node1") == ["at-risk", "checked"]
    driver.break_query("replication")
    assert effects(driver, "failover-test --case kill-corosync") == ["unknown", "checked"]
    assert effects(driver, "standby node1") == ["vouched", "checked"]
    driver.run("standby", "node1", "--yes", "--allow-pacemaker")


def test_misspelled_service_is_reported(driver: Driver) -> None:
    configure(driver, 'ready = "true"', name="bd")
    assert [risk["code"] for risk in driver.plan("move", "db", code=4)["impact"]["risks"]] == ["service-not-found"]
    assert "service-not-found" in refusals(driver, "standby node1")


@pytest.mark.parametrize(
    ("line", "waits"), [("move db", False), ("standby node1", False), ("standby node1 node3", True)]
)
def test_plan_says_if_the_new_primary_lacks_a_synchronous_standby(driver: Driver, line: str, waits: bool) -> None:
    assert any(service["writes_wait"] for service in plan_of(driver, line)["impact"]["services"]) == waits


@pytest.mark.parametrize("line", ["move db", "standby node1", "reboot node1"])
def test_configured_probe_runs_in_a_change_but_not_in_a_plan(driver: Driver, monkeypatch, line: str) -> None:
    attempt = AsyncMock(side_effect=lambda _: "" if driver.cluster.hosts("db") else "down")
    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", attempt)
    configure(driver, 'probe_command = "true"')
    driver.plan(*line.split(), code=4)
    assert not attempt.called
    assert driver.accept(line)["client_outage"] > 0


def test_configured_probe_that_fails_does_not_block_a_move(driver: Driver, monkeypatch) -> None:
    monkeypatch.setattr("corotui.monitor.services.client_probe._run_command", AsyncMock(return_value="down"))
    configure(driver, 'probe_command = "false"')
    assert driver.accept("move db")["client_outage"] is None


def test_recovery_of_a_rollout_runs_the_readiness_command(driver: Driver) -> None:
    driver.at("killed", request="stop-pacemaker")
    driver.accept("stop node1", code=None)
    configure(driver, 'ready = "false"')
    driver.accept("recover", code=1)
    assert list(driver.cluster.hosts("db")) == ["node1"]


@pytest.mark.parametrize("is_accepted", [False, True])
def test_recovery_of_a_reboot_risks_only_the_accepted_data(driver: Driver, is_accepted: bool) -> None:
    if is_accepted:
        driver.break_query("replication")
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot node1 node3 --check-timeout 90s", code=None)
    driver.break_query("replication")
    driver.accept("recover", code=0 if is_accepted else 1)
    assert ("node1" in driver.cluster.hosts("db")) != is_accepted


@pytest.mark.parametrize("line", ["move db", "restart node3", "reboot node1", "failover-test --case switchover"])
def test_failing_check_of_a_service_blocks_no_change(driver: Driver, line: str) -> None:
    configure(driver, 'check = "false"')
    approvals.approve(driver.directory.path, "db", "false")
    driver.accept(line)
