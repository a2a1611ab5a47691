"""A plan starts from what really runs, and not from Pacemaker's last results."""

from dataclasses import replace

import pytest

from tests.support.cibs import primitive
from tests.support.fake_shell import Reply
from tests.support.simulation.data import SimulatedData
from tests.support.simulation.driver import SINGLE, Driver, Start
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.node import PROMOTED, STARTED
from tests.support.simulation.queries import Queries

pytestmark = pytest.mark.root

ENDINGS = ["maintenance off", "doctor --fix pacemaker-maintenance"]


def in_maintenance(start: Start, *nodes: str, layout=SINGLE) -> Driver:
    """Return a cluster that ran db on node1 when its maintenance began."""
    driver = start(layout)
    driver.place_service("node1")
    driver.run("maintenance", "on", *nodes, "--yes")
    driver.settle()
    driver.calls.clear()
    driver.cluster.operations.clear()
    return driver


def effects(driver: Driver) -> list[tuple[str, tuple[str, ...]]]:
    return [(service.effect.value, service.nodes) for service in driver.last.plans[-1].impact.services]


def switch_over_by_hand(driver: Driver) -> None:
    nodes = driver.cluster.nodes
    del nodes["node1"].roles["db"], nodes["node1"].roles["vip"]
    nodes["node2"].roles |= {"db": PROMOTED, "vip": STARTED}


@pytest.mark.parametrize("line", ENDINGS)
def test_unchanged_cluster_needs_no_flag_and_no_probe(start: Start, line: str) -> None:
    driver = in_maintenance(start)
    driver.run(*line.split(), "--yes")
    assert effects(driver) == [("keeps-running", ())]
    assert not any("--refresh" in line for line in driver.cib_changes)


@pytest.mark.parametrize("line", ENDINGS)
def test_service_that_was_stopped_by_hand_is_announced_as_starting(start: Start, line: str) -> None:
    driver = in_maintenance(start)
    del driver.cluster.nodes["node1"].roles["db"]
    driver.run(*line.split(), "--yes")
    driver.settle()
    assert effects(driver) == [("starts", tuple(driver.cluster.hosts("db")))]
    assert not driver.cib.history.failures


@pytest.mark.parametrize("line", ENDINGS)
def test_primary_that_was_promoted_by_hand_stays_if_its_agent_updates_the_scores(start: Start, line: str) -> None:
    driver = in_maintenance(start, layout="promotable")
    switch_over_by_hand(driver)
    driver.cluster.cib.nodes["node1"].permanent["master-db"] = "-1000"
    driver.cluster.cib.nodes["node2"].permanent["master-db"] = "1001"
    driver.run(*line.split(), "--yes")
    driver.settle()
    assert effects(driver) == [("keeps-running", ())]
    assert [item for item in driver.cluster.operations if item[1] in ("db", "vip")] == [("node1", "db", "start", 0)]


def test_primary_that_was_stopped_by_hand_is_recovered_in_place_without_a_probe(start: Start) -> None:
    driver = in_maintenance(start, layout="promotable")
    del driver.cluster.nodes["node1"].roles["db"]
    driver.run("maintenance", "off", "--yes", "--allow-harmless")
    assert (effects(driver), driver.cluster.hosts("db")) == ([("starts", ("node1",))], ["node1"])
    assert not any("--refresh" in line for line in driver.cib_changes)


def test_demotion_of_a_primary_that_was_promoted_by_hand_is_refused(start: Start) -> None:
    driver = in_maintenance(start, layout="promotable")
    switch_over_by_hand(driver)
    driver.cluster.cib.nodes["node1"].permanent["master-db"] = "5000"
    assert driver.refusal_codes("maintenance", "off") == ["data-loss", "pacemaker"]
    assert not driver.calls


@pytest.mark.parametrize("nodes", [(), ("node1",)])
def test_second_instance_that_was_started_by_hand_is_announced_and_stopped(start: Start, nodes: tuple) -> None:
    driver = in_maintenance(start, *nodes)
    driver.cluster.nodes["node3"].roles["db"] = STARTED
    assert driver.refusal_codes("maintenance", "off", *nodes) == ["pacemaker"]
    driver.accept(" ".join(("maintenance off", *nodes)))
    assert len(driver.cluster.hosts("db")) == 1


def test_service_that_was_moved_from_a_node_in_maintenance_keeps_running(start: Start) -> None:
    driver = in_maintenance(start, "node1")
    driver.cluster.nodes["node3"].roles["db"] = driver.cluster.nodes["node1"].roles.pop("db")
    driver.run("maintenance", "off", "node1", "--yes")
    assert (driver.cluster.hosts("db"), driver.cluster.operations) == (["node3"], [])


def test_service_that_was_stopped_on_a_node_in_maintenance_starts_there(start: Start) -> None:
    driver = in_maintenance(start, "node1")
    del driver.cluster.nodes["node1"].roles["db"]
    driver.accept("maintenance off node1")
    assert (effects(driver), driver.cluster.hosts("db")) == ([("starts", ("node1",))], ["node1"])


def test_stopped_service_without_a_monitor_on_a_node_in_maintenance_is_refused(start: Start) -> None:
    driver = in_maintenance(start, "node1", layout=replace(SINGLE, resources=primitive("db")))
    del driver.cluster.nodes["node1"].roles["db"]
    assert driver.refusal_codes("maintenance", "off", "node1") == ["outcome-unknown"]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_agent_that_works_only_in_pacemaker_is_probed_before_the_mode_ends(
    start: Start, monkeypatch: pytest.MonkeyPatch, is_stopped: bool
) -> None:
    driver = in_maintenance(start)
    monkeypatch.setattr(Queries, "check_resource", lambda *_: Reply(exit_code=6))
    if is_stopped:
        del driver.cluster.nodes["node1"].roles["db"]
        driver.run("maintenance", "off", "--yes", code=1)
        assert (driver.is_in_maintenance, driver.cluster.operations) == (True, [])
    driver.run("maintenance", "off", "--yes")
    assert effects(driver)[0][0] == ("starts" if is_stopped else "keeps-running")


@pytest.mark.parametrize(("lock", "starts"), [("", ["node3"]), ("\nlocked: yes", [])])
def test_plan_does_not_start_pgsql_while_its_lock_file_exists(start: Start, lock: str, starts: list[str]) -> None:
    paf = LAYOUTS["promotable"]
    driver = start(replace(paf, resources=paf.resources.replace("pgsqlms", "pgsql"), services={}))
    driver.accept("standby node3")
    driver.cluster.nodes["node3"].stored_data = SimulatedData(is_primary=True).text() + lock
    plan = driver.plan("unstandby", "node3")
    assert [item["node"] for item in plan["impact"]["actions"] if item["resource"] == "db"] == starts
    assert any("PGSQL.lock" in warning for warning in plan["warnings"]) == bool(lock)


UNIT = replace(SINGLE, resources=primitive("db", "systemd:app"))


@pytest.mark.parametrize("layout", [SINGLE, UNIT], ids=["agent", "unit"])
def test_pacemaker_is_not_started_beside_a_second_instance(start: Start, layout) -> None:
    driver = start(layout)
    driver.place_service("node1")
    driver.accept("stop node3")
    node = driver.cluster.nodes["node3"]
    running, name = (node.units, "app") if layout is UNIT else (node.roles, "db")
    running[name] = 0.0 if layout is UNIT else STARTED
    assert driver.refusal_codes("start", "node3") == ["resource-twice"]
    del running[name]
    driver.run("start", "node3", "--yes")


@pytest.mark.parametrize("line", ["reboot node3", "failover-test --case isolate --node node3"])
def test_node_does_not_boot_with_an_enabled_unit_of_a_resource(start: Start, line: str) -> None:
    driver = start(UNIT)
    driver.place_service("node1")
    node = driver.cluster.nodes["node3"]
    node.files["/etc/enabled/app"] = (0o644, b"")
    assert "resource-twice" in driver.refusal_codes(*line.split())
    del node.files["/etc/enabled/app"]
    driver.run(*line.split(), "--dry-run", code=0 if "reboot" in line else 4)
    assert "resource-twice" not in str(driver.last.documents)


@pytest.mark.parametrize("command", ["restart", "reboot"])
def test_node_whose_conf_is_damaged_is_not_taken_down(start: Start, command: str) -> None:
    driver = start("corosync")
    node = driver.cluster.nodes["node3"]
    node.write("/etc/corosync/corosync.conf", node.loaded_conf + b"logging {\n")
    assert driver.refusal_codes(command, "node3") == ["conf-refused"]
    driver.plan(command, "node2")


def test_node_whose_corosync_is_masked_is_not_rebooted(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    driver = start(SINGLE)
    driver.place_service("node1")
    unit = Queries._unit
    monkeypatch.setattr(Queries, "_unit", lambda self, name: unit(self, name).replace("=loaded", "=masked"))
    assert driver.refusal_codes("reboot", "node3") == ["corosync-masked"]
