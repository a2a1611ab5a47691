"""The removal of a node that runs services, of a dead node, and of the third node."""

from dataclasses import replace

import pytest

from corotui.resets.model import Stack
from tests.support.simulation.driver import KILLED, Driver, Start
from tests.support.simulation.layouts import LAYOUTS

pytestmark = pytest.mark.root

DECLARED = ("--allow-finding", "declared-dead")


def test_removed_node_is_deleted_from_pacemaker_only_after_the_failover(start: Start) -> None:
    """The pgsql agent fails to promote if the old primary is deleted meanwhile."""
    driver = start("promotable")
    cluster = driver.cluster
    hosts = []

    def delay_election() -> None:
        for name in ("node2", "node3"):
            cluster.cib.nodes[name].permanent["master-db"] = "-1000"
        cluster.clock.later(40, cluster.cib.nodes["node2"].permanent.update, {"master-db": "1000"})
        cluster.clock.later(40, cluster.pacemaker.abort)

    driver.at(delay_election, request="after-stop-pacemaker")
    for request in ("while-running", "remove-nodes"):
        driver.at(lambda: hosts.append(cluster.hosts("db")), request=request)
    assert driver.accept("member remove node1")["result"] == "done"
    assert hosts == [[], ["node2"]]
    assert "node1" not in driver.cluster.cib.nodes


def lose_primary(start: Start, *, is_off: bool) -> Driver:
    """Return a cluster that has lost node1 and cannot fence it. Unless it is off, only its daemons have died."""
    driver = start(replace(LAYOUTS["promotable"], has_data=True))
    node = driver.cluster.nodes["node1"]
    node.has_silent_bmc = True
    if is_off:
        driver.disturb("node-dies:node1")
    else:
        driver.cluster.kill_corosync(node)
    driver.settle()
    return driver


@pytest.mark.parametrize("line", ["remove node1 --dead", "remove node1", "replace node1 node4 --dead"])
def test_unclean_node_that_answers_is_not_forgotten_with_any_flag(start: Start, line: str) -> None:
    driver = lose_primary(start, is_off=False)
    assert "node-alive" in driver.refusal_codes("member", *line.split())
    driver.accept(f"member {line}", code=4)
    assert "node1" in driver.cluster.cib.nodes


def test_removal_of_a_dead_primary_needs_the_flags_of_a_declaration(start: Start) -> None:
    driver = lose_primary(start, is_off=True)
    plan = driver.plan("member", "remove", "node1", "--dead", code=4)
    assert {"declared-dead", "data-loss"} <= {refusal["code"] for refusal in plan["refusals"]}
    assert [service["effect"] for service in plan["impact"]["services"]] == ["starts"]
    driver.accept("member remove node1 --dead")
    driver.settle()
    assert driver.cluster.hosts("db") == ["node2"]


def test_dead_node_may_have_been_the_primary_if_the_state_is_unknown(start: Start, monkeypatch) -> None:
    driver = lose_primary(start, is_off=True)
    monkeypatch.setattr(Stack, "status", None)
    assert "data-loss" in driver.refusal_codes("member", "remove", "node1", "--dead")


def test_recovery_of_a_removal_declares_the_node_dead_again(start: Start) -> None:
    driver = start("promotable")
    driver.disturb("node-dies:node3")
    driver.settle()
    driver.at("killed", step="commit", state="done")
    driver.run("member", "remove", "node3", "--dead", "--yes", *DECLARED, code=KILLED)
    assert driver.refusal_codes("recover") == ["declared-dead"]
    driver.cluster.nodes["node3"].is_on = True
    assert "node-alive" in driver.refusal_codes("recover", *DECLARED)


@pytest.mark.parametrize(("layout", "has_two_node"), [("promotable", True), ("unfenced", False), ("corosync", False)])
def test_two_remaining_nodes_get_two_node_only_with_fencing(start: Start, layout: str, has_two_node: bool) -> None:
    driver = start(layout)
    driver.run("member", "remove", "node3", "--yes", "--allow-harmless")
    files = [driver.directory.read_conf(), driver.cluster.nodes["node1"].loaded_conf]
    assert [b"two_node" in conf for conf in files] == [has_two_node] * 2


def test_majority_rule_is_given_up_without_fencing_only_with_a_flag(start: Start) -> None:
    driver = start("unfenced")
    driver.accept("member remove node3")
    conf = driver.directory.read_conf()
    driver.directory.write_conf(conf.replace(b"quorum {", b"quorum {\n    two_node: 1"))
    assert driver.refusal_codes("apply") == ["two-node-unfenced"]


def test_removal_of_the_quorum_device_needs_a_flag_without_fencing(start: Start) -> None:
    driver = start(replace(LAYOUTS["unfenced"], size=2, has_quorum_device=True))
    assert "two-node-unfenced" in driver.refusal_codes("qdevice", "remove")


@pytest.mark.parametrize(("layout", "hangs"), [("pair", True), ("promotable", False)])
@pytest.mark.parametrize("dead", ["node1", "node2"])
def test_removal_of_a_dead_node_announces_hanging_writes(start: Start, layout: str, dead: str, hangs: bool) -> None:
    driver = start(replace(LAYOUTS[layout], has_data=True))
    driver.disturb(f"node-dies:{dead}")
    driver.settle()
    risks = driver.plan("member", "remove", dead, "--dead", code=4)["impact"]["risks"]
    assert ("writes-blocked" in [risk["code"] for risk in risks]) == hangs
