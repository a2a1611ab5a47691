"""A service's check and probe govern each kind of change."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.directory import approvals
from corotui.engine.observe import supervision
from corotui.monitor.services import client_probe
from tests.support.fake_shell import Reply
from tests.support.simulation.driver import KILLED, SINGLE, Driver, Start
from tests.support.simulation.layouts import LAYOUTS
from tests.support.simulation.node import COROSYNC
from tests.support.simulation.queries import BROKEN_FILE, Queries

pytestmark = pytest.mark.root

CHECK = "http://localhost/order"


def add_to_table(driver: Driver, service: str, line: str) -> None:
    with (driver.directory.path / "cluster.toml").open("a") as file:
        file.write(f"\n[[service]]\nname = '{service}'\n{line}\n")


def with_check(driver: Driver, service: str = "db") -> Driver:
    add_to_table(driver, service, f"check = '{CHECK}'")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(driver.directory.path.with_suffix(".state")))
        approvals.approve(driver.directory.path, service, CHECK)
    return driver


def break_nodes(driver: Driver, *names: str) -> None:
    for name in names:
        driver.cluster.nodes[name].write(BROKEN_FILE)


def repair_nodes(driver: Driver) -> None:
    for node in driver.cluster.nodes.values():
        node.files.pop(BROKEN_FILE, None)


def kinds(outcome: dict) -> list[tuple[str, str]]:
    return [(item["kind"], item["subject"]) for item in outcome["deviations"]]


def check_requests(driver: Driver) -> list[str]:
    return [node for node, name in driver.workstation.points if name == "service-check"]


@pytest.fixture
def single(start: Start) -> Driver:
    """db runs on node1, and would fail its check on the other nodes."""
    driver = with_check(start(SINGLE))
    driver.place_service("node1")
    break_nodes(driver, "node2", "node3")
    return driver


def test_reboot_halts_before_it_stops_the_node_that_the_service_has_left(single: Driver, tmp_path: Path) -> None:
    report = tmp_path / "report.json"
    outcome = single.accept(f"reboot -o {report}", code=1)
    assert (single.boots, single.standbys, single.is_interrupted) == ([0, 1, 1], [], True)
    assert (outcome["result"], kinds(outcome)) == ("failed", [("check-failed", "db")])
    assert "alice@example.org" in outcome["what"]
    assert "up again" not in outcome["what"]
    assert "`corotui move db node1`" in outcome["next"]
    written = json.loads(report.read_text())
    assert [(item["until"], item["seen_by"], item["cause"]) for item in written["outages"]] == [
        (None, "check", "change")
    ]
    assert "alice" not in report.read_text()
    assert "The check of db failed on" in written["what"]
    assert "`corotui move db node1`" in written["stops"][0]  # the console shows this text


def test_way_back_ends_the_outage_and_the_reboot_continues_after_the_repair(single: Driver) -> None:
    single.accept("reboot node1", code=1)
    assert single.accept("move db node1")["down_services"] == []
    repair_nodes(single)
    assert single.accept("recover")["down_services"] == []
    assert single.boots == [1, 0, 0]


@pytest.mark.parametrize("is_colleague", [False, True])
def test_recovery_does_not_excuse_a_check_that_the_change_has_broken(single: Driver, is_colleague: bool) -> None:
    single.accept("reboot node1", code=1)
    if is_colleague:
        with single.workstation.colleague():
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv("XDG_STATE_HOME", str(single.workstation.directory.with_suffix(".state")))
                approvals.approve(single.workstation.directory, "db", CHECK)
            outcome = single.accept("recover", code=1)
    else:
        outcome = single.accept("recover", code=1)
    assert (single.boots[0], kinds(outcome)) == (0, [("check-failed", "db")])


@pytest.mark.parametrize(("is_repaired", "code"), [(False, 1), (True, 0)])
def test_undo_ends_the_reboot_and_reports_the_present_check(single: Driver, is_repaired: bool, code: int) -> None:
    single.accept("reboot node1", code=1)
    if is_repaired:
        repair_nodes(single)
    outcome = single.accept("recover --undo", code=code)
    assert (bool(outcome["down_services"]), single.is_interrupted) == (not is_repaired, False)


@pytest.mark.parametrize(
    ("line", "way_back"),
    [
        ("move db node2", "`corotui move db node1`"),
        ("standby node1", "`corotui unstandby node1`, then `corotui move db node1`"),
        ("stop node1", "run `corotui move db node1`"),
        ("restart --move-resources", "run `corotui move db node1`"),
        ("member remove node1", "run `corotui move db node1`"),
        ("failover-test --case switchover", "run `corotui move db node1`"),
    ],
)
def test_change_fails_if_the_check_fails_on_the_new_node(single: Driver, line: str, way_back: str) -> None:
    outcome = single.accept(line, code=1)
    assert "The check of db failed on node" in outcome["what"]
    assert [item["name"] for item in outcome["down_services"]] == ["db"]
    assert "up again" not in outcome["what"]
    assert "is now running" not in outcome["what"]
    assert way_back in outcome["next"]
    assert COROSYNC in single.cluster.nodes["node1"].units


@pytest.mark.parametrize("line", ["restart", pytest.param("upgrade", marks=pytest.mark.repetition), "key rotate"])
def test_rollout_changes_no_further_node_and_ends_its_maintenance_mode(start: Start, line: str) -> None:
    driver = with_check(start("promotable"))
    driver.at(lambda: break_nodes(driver, *driver.layout.names), request="after-start-pacemaker")
    outcome = driver.accept(line, code=1)
    assert (kinds(outcome), driver.is_in_maintenance) == ([("check-failed", "db")], False)
    if line != "key rotate":  # it restarts all nodes together
        assert len(driver.nodes_that_ran("stop pacemaker")) == 1


def test_reboot_halts_if_a_clone_fails_its_check_on_the_returned_node(start: Start) -> None:
    driver = with_check(start("group"), "shared")
    driver.at(lambda: break_nodes(driver, "node2"), step="reboot", node="node2", state="done")
    outcome = driver.accept("reboot node2 node3", code=1)
    assert (outcome["deviations"][0]["nodes"], outcome["down_services"]) == (["node2"], [])
    assert driver.boots == [0, 1, 0]


def test_pass_on_the_node_that_the_service_has_left_does_not_split_the_outage(
    single: Driver, monkeypatch: pytest.MonkeyPatch
) -> None:
    def tests_only_the_node(_: Queries, _service: str, node: str, *__: str) -> Reply:
        return Reply(stderr=b"exit 0\n" if node == "node1" else b"exit 1\n")

    monkeypatch.setattr(Queries, "service_check", tests_only_the_node)
    monkeypatch.setattr(supervision, "_PAUSE", 30.0)  # the checks get no new state during the move
    (outage,) = single.accept("move db node2", code=1)["outages"]
    assert (outage["cause"], outage["until"]) == ("change", None)


def test_outage_lasts_until_the_check_passes(single: Driver) -> None:
    files = single.cluster.nodes["node2"].files
    single.at(lambda: single.cluster.clock.later(40, files.pop, BROKEN_FILE), request="after-cibadmin")
    outcome = single.accept("move db node2")
    (outage,) = outcome["outages"]
    assert (outage["seen_by"], outage["cause"], outcome["deviations"]) == ("check", "change", [])
    assert 35 < outage["until"] - outage["since"] < 45


@pytest.mark.parametrize(
    ("layout", "line"),
    [
        ("promotable", "stop"),
        ("promotable", "restart --together"),
        ("promotable", "restart --move-resources"),
        pytest.param("promotable", "reboot", marks=pytest.mark.repetition),
        pytest.param("promotable", "failover-test --case isolate", marks=pytest.mark.repetition),
        ("pair", "reboot"),
        ("pair", "standby node2"),
        ("pair", "stop node2"),
        ("maintenance", "stop node1"),
    ],
)
def test_announced_outage_is_not_a_failure(start: Start, layout: str, line: str) -> None:
    driver = with_check(start(layout))
    outcome = driver.accept(line)
    assert outcome["deviations"] == []
    assert all(item["seen_by"] == "pacemaker" for item in outcome["outages"])
    assert check_requests(driver)


def test_check_governs_again_once_the_standby_of_a_pair_is_back(start: Start) -> None:
    driver = with_check(start("pair"))
    driver.at(lambda: break_nodes(driver, "node1"), step="reboot", state="done")
    assert kinds(driver.accept("reboot node2", code=1)) == [("check-failed", "db")]


def test_check_that_failed_before_halts_nothing_and_is_not_called_up(single: Driver) -> None:
    break_nodes(single, "node1")
    outcome = single.accept("reboot node1")
    assert (single.boots, outcome["down_services"]) == ([1, 0, 0], [{"name": "db", "since": None}])
    assert "up again" not in outcome["what"]


def test_check_that_has_recovered_during_the_change_governs_its_later_steps(start: Start) -> None:
    driver = with_check(start(replace(LAYOUTS["preferred"], has_readiness_command=False)))
    break_nodes(driver, "node1")  # db prefers that node, so it returns there
    assert kinds(driver.accept("reboot node1", code=1)) == [("check-failed", "db")]


def test_start_fails_if_the_started_service_fails_its_check(single: Driver) -> None:
    single.accept("stop")
    break_nodes(single, "node1")
    assert kinds(single.accept("start", code=1)) == [("check-failed", "db")]


def test_check_that_cannot_run_on_the_new_node_halts_without_an_outage(
    single: Driver, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lacks_client(_: Queries, _service: str, node: str, *__: str) -> Reply:
        return Reply(stderr=b"exit 0\n" if node == "node1" else b"exit 127\n")

    monkeypatch.setattr(Queries, "service_check", lacks_client)
    outcome = single.accept("move db node2", code=1)
    assert (kinds(outcome), outcome["down_services"]) == ([("check-not-run", "db")], [])


def test_killed_restart_is_recovered_under_the_same_check(start: Start) -> None:
    driver = with_check(start("promotable"))
    driver.at("killed", request="after-start-pacemaker")
    driver.accept("restart", code=KILLED)
    break_nodes(driver, *driver.layout.names)
    driver.settle()
    assert kinds(driver.accept("recover", code=1)) == [("check-failed", "db")]
    assert (len(driver.nodes_that_ran("stop pacemaker")), driver.is_in_maintenance) == (1, False)


@pytest.mark.parametrize(("has_passed", "code"), [(True, 1), (False, 0)])
def test_probe_governs_a_rollout_only_if_it_has_passed(
    start: Start, monkeypatch: pytest.MonkeyPatch, has_passed: bool, code: int
) -> None:
    driver = start("promotable")
    add_to_table(driver, "db", "probe_command = 'pg_isready'")

    async def use_service(_: object) -> str:
        return "" if has_passed and not driver.nodes_that_ran("stop pacemaker") else "no response"

    monkeypatch.setattr(client_probe, "use_service", use_service)
    outcome = driver.accept("restart", code=code)
    assert kinds(outcome) == [("probe-failed", "db")] * has_passed
    assert len(driver.nodes_that_ran("stop pacemaker")) == (1 if has_passed else 3)


def test_commands_that_are_not_approved_do_not_run(start: Start, tmp_path: Path) -> None:
    driver = start("promotable")
    driver.workstation.approves_commands = False
    add_to_table(driver, "db", f"check = '{CHECK}'\nprobe_command = 'touch {tmp_path}/ran'")
    driver.accept("restart node2")
    assert (check_requests(driver), (tmp_path / "ran").exists()) == ([], False)
    assert sum("have not approved" in note["text"] for note in driver.events("note")) == 2


def test_maintenance_mode_does_not_wait_for_a_check(single: Driver) -> None:
    single.accept("maintenance on")
    assert check_requests(single) == []
