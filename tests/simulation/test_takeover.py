"""A colleague sees and recovers a change from another directory."""

import json
import random
import shutil
from dataclasses import replace

import pytest

from corotui.engine.record.progress import SavedProgress
from tests.support.simulation.changes import changes_of
from tests.support.simulation.driver import KILLED, Start
from tests.support.simulation.scenarios import run_safely

pytestmark = pytest.mark.root


@pytest.mark.parametrize(
    "scenario",
    [
        "promotable/patch-node2/killed@command-state#2/recover",
        "promotable/patch-node2/killed@after-crm_attribute#1/undo",
        "group/test-fence/killed@60/recover",
        "unfenced/fencing-add/killed@74/undo",
        "pair/move/killed@after-cibadmin#1/recover",
        "promotable/restart/killed@after-stop-pacemaker#1/forget",
    ],
)
def test_colleague_closes_the_change_for_both_directories(scenario: str) -> None:
    *_, killed, colleague, first = run_safely(f"{scenario}/colleague").workstation.invocations
    assert (killed.code, colleague.code, first.outcome["result"]) == (None, 0, "nothing")


def test_rollout_is_left_to_its_own_directory() -> None:
    run = run_safely("promotable/restart/killed@after-stop-pacemaker#1/recover/colleague")
    assert [invocation.code for invocation in run.workstation.invocations] == [None, 4, 0]


def test_recover_updates_nodes_that_missed_the_end_of_a_change(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", request="after-crm_attribute")
    driver.accept("standby node3", code=KILLED)
    nodes = [driver.cluster.nodes[name] for name in ("node1", "node2", "node3")]
    earlier = [dict(node.records) for node in nodes]
    driver.accept("recover")
    for node, records in zip(nodes, earlier, strict=True):
        node.records = records
    assert driver.accept("recover")["result"] == "nothing"
    assert [json.loads(node.records["record"])["changes"] for node in nodes] == [[], [], []]


@pytest.mark.parametrize(("moment", "count"), [("after-stage", 0), ("commit", 1)])
def test_rollout_is_recorded_before_its_first_commit(moment: str, count: int) -> None:
    run = run_safely(f"corosync/reload/killed@{moment}#1/recover/colleague")
    assert [invocation.code for invocation in run.workstation.invocations].count(4) == count


def interrupted_patching(start: Start, options: str = ""):
    driver = start("promotable")
    driver.at("killed", request="after-hold")
    driver.accept(f"reboot node3 --run update {options}", code=KILLED)
    driver.settle()
    return driver


def test_colleague_is_refused_what_conflicts_but_may_repair(start: Start) -> None:
    driver = interrupted_patching(start)
    with driver.workstation.colleague():
        (status,) = driver.workstation.run("status").documents
        assert (status["change"]["title"], status["change"]["running"]) == ("Reboot of node3", False)
        for line in ("start node3", "start", "restart node2", "reboot node2", "failover-test"):
            assert "Reboot of node3" in driver.accept(line, code=4)["what"]
        assert driver.workstation.run("recover", accepts=True).code == 4  # a takeover needs --yes
        driver.accept("maintenance on node2")
        assert "Reboot of node3" in driver.workstation.invocations[-1].plans[0].warnings[0]
        driver.accept("maintenance off node2")
        driver.accept("recover")
    assert driver.cluster.nodes["node3"].boots == 1


def test_first_directory_continues_from_where_the_colleague_was_killed(start: Start) -> None:
    driver = interrupted_patching(start)
    driver.at("killed", request="after-crm_attribute")
    with driver.workstation.colleague():
        driver.accept("recover", code=KILLED)
    driver.accept("recover")
    with driver.workstation.colleague():
        assert driver.accept("recover")["result"] == "nothing"
    assert (driver.cluster.nodes["node3"].boots, driver.standbys, driver.is_interrupted) == (1, [], False)


def test_takeover_writes_the_report_into_its_own_directory(start: Start, tmp_path) -> None:
    driver = interrupted_patching(start, f"-o {tmp_path}/first.md")
    (tmp_path / "first.md").write_text("another file")
    with driver.workstation.colleague():
        driver.accept("recover")
        assert len(list(driver.workstation.directory.glob("report-*.md"))) == 1
    assert (tmp_path / "first.md").read_text() == "another file"


def test_command_with_a_password_is_not_stored_on_the_nodes(start: Start) -> None:
    driver = interrupted_patching(start, "--run PGPASSWORD=hunter2")
    records = driver.cluster.nodes["node1"].records
    assert list(records) == ["record"]
    assert "hunter2" not in records["record"]


def edit_progress(driver, edit, nodes=("node1", "node2", "node3")) -> None:
    ((name, line),) = (item for item in driver.cluster.nodes["node1"].records.items() if item[0] != "record")
    progress = SavedProgress.unpack(line.split()[1])
    plan = json.loads(progress.plan)
    edit(plan)
    for node in map(driver.cluster.nodes.get, nodes):
        node.records[name] = f"{node.name} {replace(progress, plan=json.dumps(plan)).pack()}"


@pytest.mark.parametrize(
    "values", [{"job": "../../etc/x"}, {"cycles": []}, {"nodes": [{"node": "db9"}]}, {"began": "nan"}]
)
def test_invalid_progress_is_refused_and_can_be_closed(start: Start, values: dict) -> None:
    driver = interrupted_patching(start)
    edit_progress(driver, lambda plan: plan["rolling_reboot"].update(values))
    with driver.workstation.colleague():
        driver.accept("recover", code=4)
        assert "node3" in driver.accept("recover --forget")["missing"]


def test_command_that_only_one_node_has_is_refused(start: Start) -> None:
    driver = interrupted_patching(start)
    edit_progress(driver, lambda plan: plan["rolling_reboot"]["request"].update(command="other"), ["node1"])
    with driver.workstation.colleague():
        driver.accept("recover", code=4)


def places(value):
    for key in list(value) if isinstance(value, dict) else range(len(value)):
        yield value, key
        if isinstance(value[key], dict | list):
            yield from places(value[key])


@pytest.mark.parametrize(
    ("line", "moment"),
    [
        ("reboot node3 --run update", "after-hold"),
        ("move db node2", "after-cibadmin"),
        ("failover-test --case switchover", "after-fault"),
    ],
)
def test_damaged_progress_never_ends_in_an_internal_error(start: Start, line: str, moment: str) -> None:
    driver = start("promotable")
    driver.at("killed", request=moment)
    driver.accept(line, code=KILLED)
    driver.settle()
    intact = dict(driver.cluster.nodes["node1"].records)
    chance = random.Random(line)

    def damage(plan: dict) -> None:
        parent, key = chance.choice(list(places(plan)))
        parent[key] = chance.choice([None, "", "node2", -1, True, [], {}, type(parent[key])()])

    for _ in range(30):
        driver.cluster.nodes["node1"].records = dict(intact)
        edit_progress(driver, damage)
        with driver.workstation.colleague():
            assert driver.workstation.run("recover", "--dry-run").crash == ""


def test_command_that_one_node_has_lost_is_not_skipped(start: Start) -> None:
    driver = interrupted_patching(start)
    edit_progress(driver, lambda plan: plan["rolling_reboot"]["request"].update(command=""), ["node1"])
    with driver.workstation.colleague():
        driver.accept("recover", code=4)
    assert driver.boots == [0, 0, 0]


@pytest.mark.parametrize("nodes", [["node1"], ["node1", "node2", "node3"]])
def test_step_that_enables_fencing_writes_no_device(start: Start, nodes: list[str]) -> None:
    driver = start("unfenced")
    driver.at("killed", step="enable", state="running")
    driver.accept(changes_of(driver.layout, driver.cluster)["fencing-add"].line, code=KILLED)
    device = {"name": "other", "agent": "fence_ipmilan", "parameters": {"password_script": "/srv/other"}}
    edit_progress(driver, lambda plan: plan["fencing"]["edits"][1].update(writes=[device]), nodes)
    with driver.workstation.colleague():
        driver.accept("recover", code=4)
    assert "/srv/other" not in driver.cluster.cib.sections


def test_takeover_does_not_drop_a_readiness_command_silently(start: Start) -> None:
    driver = start("promotable")
    with driver.workstation.colleague():
        pass  # the second directory is copied now
    with (driver.directory.path / "cluster.toml").open("a") as file:
        file.write("\n[[service]]\nname = 'db'\nready = 'true'\n")
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot", code=KILLED)
    with driver.workstation.colleague():
        assert "readiness-missing" in driver.refusal_codes("recover")
        driver.run("recover", "--yes", "--allow-pacemaker", "--allow-finding", "readiness-missing")


def test_reboot_in_the_journal_of_another_user_runs_no_command_before_its_approval(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", step="stop", state="done")
    driver.accept("reboot node3 node2 --run update", code=KILLED)
    shutil.rmtree(driver.workstation.directory.with_suffix(".state"))
    driver.accept("recover", code=4)
    assert "--approve-commands" in driver.last.last_message
    driver.workstation.run("status", "--approve-commands", "--yes")
    assert "    update" in driver.last.messages
    driver.accept("recover")


def test_takeover_keeps_its_root_command_in_view_and_its_true_start(start: Start, tmp_path) -> None:
    driver = start("promotable")
    driver.at(lambda: driver.at("killed", request="command-state"), request="start-command")
    driver.accept(f"reboot node3 --run update -o {tmp_path}/first.json", code=KILLED)
    driver.settle()
    with driver.workstation.colleague():
        driver.accept("recover")
        (path,) = driver.workstation.directory.glob("report-*.json")
    assert ["update" in warning for warning in driver.last.plans[0].warnings] == [True]
    node = json.loads(path.read_text())["nodes"][0]
    (step,) = (step for step in node["steps"] if step["step"] == "command")
    assert step["began"] == node["attempts"][-1]["began"]


def test_refusal_gives_the_command_for_the_directory_of_a_rollout(start: Start) -> None:
    driver = start("promotable")
    driver.at("killed", request="after-stop-pacemaker")
    driver.accept("restart", code=KILLED)
    with driver.workstation.colleague():
        for line in ("recover", "standby node3"):
            assert f"`corotui recover {driver.directory.path}`" in driver.accept(line, code=4)["what"]
