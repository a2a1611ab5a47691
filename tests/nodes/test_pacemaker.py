"""Tests with Pacemaker: stopping resources needs confirmation, and resources run again after every change."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.engine.observe import settling
from corotui.practice import PracticeCluster, Shape
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import simulate
from tests.support.nodes.cli_runner import (
    assert_rolled_back,
    at_terminal,
    corotui,
    directory,
    documents,
    fingerprint,
    printed_plan,
    step,
)
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import conf_text, form_ring, inside
from tests.support.nodes.shells import shells_to
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes

NEEDS_RESTART = "system {\n\tpriority: 90\n}\n"
INSTALL_UNFENCING_AGENT = (
    """sed -e 's|<action name="off"/>|&<action name="on" on_target="1" automatic="1"/>|' """
    """-e 's|^    monitor)|    on) ;; monitor)|' /usr/sbin/fence_practice >/usr/sbin/fence_disk """
    "&& chmod +x /usr/sbin/fence_disk"
)
"""Installs a fence agent that must unfence each node that joins, as fence_scsi does."""
UNFENCING_DEVICE = (
    '<primitive id="disk" class="stonith" type="fence_disk"><instance_attributes id="disk-options">'
    '<nvpair id="disk-hosts" name="pcmk_host_list" value="node1 node2 node3"/></instance_attributes>'
    '<meta_attributes id="disk-meta"><nvpair id="disk-provides" name="provides" value="unfencing"/></meta_attributes>'
    "</primitive>"
)
NODES = ("node1", "node2", "node3")


@pytest.fixture(scope="module")
def running(possible: None) -> Iterator[PracticeCluster]:
    with shared_cluster("pcmk", Shape(pacemaker=True)) as shared:
        form_ring(shared)
        yield shared


@pytest.fixture
def db(running: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory with the running configuration. All resources are started."""
    path = directory(running, tmp_path / "db")
    (path / "corosync.conf").write_text(conf_text(running))
    corotui("apply", path, "--yes", "--allow-pacemaker")
    running_resources(running, "node1", NODES)
    return path


def fencing_history(practice: PracticeCluster) -> str:
    return inside(practice, "node1", "stonith_admin --history '*'")


@pytest.mark.core
def test_rolling_restart_leaves_resources_in_place(db: Path, running: PracticeCluster) -> None:
    places = running_resources(running, "node1", NODES)
    (db / "corosync.conf").write_text(conf_text(running) + NEEDS_RESTART)
    history = fencing_history(running)
    done = corotui("apply", db, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    steps = [event for event in documents(done) if event.get("step") in ("start", "resources")]
    assert step("resources", "done")(steps[-1]), steps
    assert running_resources(running, "node1", NODES) == places
    assert "true" not in inside(running, "node1", "crm_attribute -n maintenance-mode -G -q -d false")
    assert fencing_history(running) == history


@pytest.mark.parametrize(
    ("scenario", "kinds"),
    [
        (lambda node: Scenario(), set()),
        (lambda node: Scenario(stopping=(node,)), {"move"}),
        (lambda node: Scenario(failing=(node,)), {"fence", "move"}),
        (lambda node: Scenario(quorum=False), {"stop"}),
        (lambda node: Scenario(starting=("node9",)), set()),
    ],
    ids=["nothing", "stop", "failure", "quorum lost", "new node"],
)
async def test_simulation_predicts_actions_without_changing_anything(
    running: PracticeCluster, scenario: Callable[[str], Scenario], kinds: set[str]
) -> None:
    places = running_resources(running, "node1", NODES)
    async with shells_to(running) as shells:
        simulation = await simulate(shells["node1"], await fetch_cib(shells["node1"]), scenario(places["db"]))
    assert {action.kind for action in simulation.actions} == kinds
    assert running_resources(running, "node1", NODES) == places
    assert not inside(running, "node1", "ls /run | grep corotui-simulation || true")


def test_maintenance_mode_stays_on_until_a_lost_attribute_is_back(
    db: Path, running: PracticeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settling, "IDLE_LIMIT", 15.0)
    monkeypatch.setattr(settling, "ATTRIBUTE_LIMIT", 0.0)
    places = running_resources(running, "node1", NODES)
    allow = f"crm_attribute -l reboot -N {places['db']} -n ready -v 1"
    rule = '<rule id="r" score="-INFINITY"><expression id="e" attribute="ready" operation="not_defined"/></rule>'
    inside(running, "node1", f"{allow}; until cibadmin -Q -o status | grep -q ready; do sleep 1; done")
    inside(running, "node1", f'cibadmin -C -o constraints -X \'<rsc_location id="l" rsc="db">{rule}</rsc_location>\'')
    try:
        held = corotui("restart", db, places["db"], "--yes", "--json")
        assert held.returncode == 1, held.stderr
        (action,) = list(documents(held))[-1]["prevented_actions"]
        assert (action["kind"], action["resource"]) == ("stop", "db")
        assert corotui("recover", "--yes", db).returncode == 4
        inside(running, "node1", f"{allow}; until cibadmin -Q -o status | grep -q ready; do sleep 1; done")
        done = corotui("recover", "--yes", db)
        assert done.returncode == 0, done.stderr
        assert running_resources(running, "node1", NODES) == places
    finally:
        inside(running, "node1", "cibadmin -D -X '<rsc_location id=\"l\"/>'; crm_attribute -n maintenance-mode -D")


def test_restart_with_move_resources_flag_moves_resources_to_another_node(db: Path, running: PracticeCluster) -> None:
    node = running_resources(running, "node1", NODES)["db"]
    done = corotui("restart", db, node, "--move-resources", "--yes", "--json")
    assert done.returncode == 0, done.stderr
    (impact,) = printed_plan(done)["impact"]["resources"]
    assert (impact["node"], impact["effect"]) == (node, "moved")
    assert "db" in impact["resources"]
    (move,) = [action for action in printed_plan(done)["impact"]["actions"] if action["resource"] == "db"]
    assert running_resources(running, "node1", NODES)["db"] == move["target"] != node


def test_restart_is_refused_without_crm_mon_and_accepted_with_unfencing(db: Path, running: PracticeCluster) -> None:
    node = running_resources(running, "node1", NODES)["db"]
    inside(running, node, "ln -s /bin/false /usr/local/sbin/crm_mon")
    try:
        refused = corotui("restart", db, node, "--yes", "--json")
    finally:
        inside(running, node, "rm /usr/local/sbin/crm_mon")
    assert refused.returncode == 4, refused.stderr
    assert {risk["code"] for risk in printed_plan(refused)["impact"]["risks"]} == {"fencing-unknown"}

    for name in NODES:
        inside(running, name, INSTALL_UNFENCING_AGENT)
    inside(running, "node1", f"cibadmin -C -o resources -X '{UNFENCING_DEVICE}' && crm_resource --wait")
    try:
        node = running_resources(running, "node1", NODES)["db"]
        started = inside(running, node, "stat -c %y /run/Dummy-db.state")
        done = corotui("restart", db, node, "--yes", "--json")
        assert done.returncode == 0, done.stderr
        impact = printed_plan(done)["impact"]
        assert [(action["kind"], action["node"]) for action in impact["actions"]] == [("unfence", node)]
        assert impact["resets"] == []
        assert inside(running, node, "stat -c %y /run/Dummy-db.state") == started
    finally:
        inside(running, "node1", "cibadmin -D -X '<primitive id=\"disk\"/>' && crm_resource --wait")
        inside(running, "node1", "stonith_admin --history '*' --cleanup")  # other tests compare the history


def test_stopping_a_node_needs_confirmation_if_pacemaker_resources_would_move(
    db: Path, running: PracticeCluster
) -> None:
    node = running_resources(running, "node1", NODES)["db"]
    before = fingerprint(running)
    refused = corotui("stop", db, node, "--yes")
    assert refused.returncode == 4
    assert "--allow-pacemaker" in refused.stderr
    assert "db" in at_terminal(["stop", str(db), node], {"[y/N]": "n"})
    assert fingerprint(running) == before


def test_pacemaker_runs_again_after_rollback(db: Path, running: PracticeCluster) -> None:
    (db / "corosync.conf").write_text(conf_text(running) + NEEDS_RESTART)
    history = fencing_history(running)
    with start_fails(running, "node3", "! grep -q priority /etc/corosync/corosync.conf"):
        done = corotui("apply", db, "--yes", "--allow-pacemaker", "--json")
    assert done.returncode == 1
    assert_rolled_back(done)
    running_resources(running, "node1", NODES)
    assert fencing_history(running) == history


@pytest.mark.core
def test_doctor_fix_starts_pacemaker_with_corosync(db: Path, running: PracticeCluster) -> None:
    """systemd stops Pacemaker together with corosync, but does not start it again with corosync."""
    practice_clusters.inject("daemon-stopped", "node3", name=running.name)
    try:
        done = corotui("doctor", db, "--fix", "daemon-stopped", "--yes")
        assert done.returncode == 0, done.stdout + done.stderr
        running_resources(running, "node1", NODES)
    finally:
        practice_clusters.heal(name=running.name)


def test_pacemaker_is_disabled_on_removed_node_until_readded(db, running):
    files = {path: path.read_text() for path in (db / "cluster.toml", db / "corosync.conf")}
    done = corotui("member", "remove", db, "node3", "--yes", "--allow-pacemaker")
    assert done.returncode == 0, done.stderr
    assert inside(running, "node3", "systemctl is-enabled pacemaker || true") == "disabled"
    for path, text in files.items():
        path.write_text(text)
    done = corotui("apply", db, "--yes", "--allow-pacemaker")
    assert done.returncode == 0, done.stderr
    assert inside(running, "node3", "systemctl is-enabled pacemaker") == "enabled"
    running_resources(running, "node1", NODES)


def test_doctor_fix_that_would_move_a_resource_needs_the_flag(running: PracticeCluster, db: Path) -> None:
    inside(
        running, "node1", "crm_standby -N node3 -v on && crm_resource -r db --move --node node3 && crm_resource --wait"
    )
    try:
        refused = corotui("doctor", db, "--fix", "node-standby", "--yes")
        assert refused.returncode == 4, refused.stderr
        assert running_resources(running, "node1", NODES)["db"] != "node3"
        done = corotui("doctor", db, "--fix", "node-standby", "--yes", "--allow-pacemaker")
        assert done.returncode == 0, done.stderr
        inside(running, "node1", "crm_resource --wait")
        assert running_resources(running, "node1", NODES)["db"] == "node3"
    finally:
        inside(running, "node1", "crm_standby -N node3 -D; crm_resource -r db --clear")


SHOP_UNIT = r"""printf '[Service]\nExecStartPre=/bin/sh /etc/shop/check\nExecStart=/bin/sleep infinity\n' \
    >/etc/systemd/system/shop.service; mkdir -p /etc/shop; echo true >/etc/shop/check; systemctl daemon-reload"""
SHOP = (
    '<configuration><resources><primitive id="shop" class="systemd" type="shop"/></resources><constraints>'
    '<rsc_location id="shop-first" rsc="shop" node="node1" score="100"/></constraints></configuration>'
)


def test_second_instance_and_unknown_error_are_explained(running: PracticeCluster, db: Path) -> None:
    def finding() -> dict:
        [found] = [
            item for item in documents(corotui("doctor", db, "--json"))[-1]["findings"] if item["place"] == "shop"
        ]
        return found

    for node in NODES:
        inside(running, node, SHOP_UNIT)
    inside(running, "node1", f"cibadmin -M -c -o configuration -X '{SHOP}'; sleep 1; crm_resource --wait")
    try:
        inside(running, "node3", "runuser -u ec2-user -- sudo systemctl start shop")
        twice = finding()
        inside(running, "node3", "systemctl stop shop")
        inside(running, "node2", "echo 'echo the till is missing; exit 1' >/etc/shop/check")
        inside(running, "node1", "crm_resource -r shop -M -N node2; sleep 1; crm_resource --wait")
        failed = finding()
        incident = documents(corotui("why", db, "--json"))[-1]["incidents"][-1]
    finally:
        remove = "crm_resource -r shop -U; cibadmin -D -X '<rsc_location id=\"shop-first\"/>'"
        inside(running, "node1", f"{remove}; crm_resource -r shop -t primitive -D; sleep 1; crm_resource --wait")
        inside(running, "node1", "crm_resource -C; crm_resource --wait")
    assert (twice["code"], twice["evidence"][0]["node"]) == ("resource-twice", "node3")
    assert "systemctl start shop" in twice["why"]
    assert "the till is missing" in failed["what"]
    assert "content of /etc/shop/check" in failed["why"]
    assert ["the till is missing" in error["text"] for error in incident["errors"]] == [True]
    assert "/etc/shop/check" in [change["subject"] for change in incident["changes"] if change["is_cause"]]


def test_review_finds_the_node_that_no_device_covers(running: PracticeCluster, db: Path) -> None:
    places = running_resources(running, "node1", NODES)
    covered = " ".join(name for name in NODES if name != places["db"])
    device = "crm_resource -r power -p"
    inside(running, "node1", f"{device} pcmk_host_list -v '{covered}' && {device} pcmk_host_check -v static-list")
    try:
        inside(running, "node1", "crm_resource --wait")
        done = corotui("review", db, "--json")
    finally:
        inside(running, "node1", f"{device} pcmk_host_check -v none && crm_resource --wait")
    assert done.returncode == 1, done.stderr
    outcomes = {outcome["failure"]["subject"]: outcome for outcome in documents(done)[-1]["outcomes"]}
    assert [outcomes[name]["fencing"][0]["method"] == "device" for name in NODES] == [name in covered for name in NODES]
    assert ("db", "down") in [(item["service"], item["fate"]) for item in outcomes[places["db"]]["services"]]
