"""The doctor's steps for nodes that have moved or are gone."""

import time
from pathlib import Path

import pytest

from corotui.cluster.finding import Finding, NewAddress, PacemakerChange, Remedy, RollOut, Severity
from corotui.conf.document import conf_nodes, parse
from corotui.conf.edit import remove_listed_node, set_addresses, set_option
from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.ssh.fanout import Shells
from corotui.workflow.changes.declarations import forget_declarations, read_declarations, record_declarations
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    cut_off,
    findings,
    no_sleep,
    remove_from_ring,
)

Nodes = dict[str, RecordedNode]
REMOVAL = "`corotui member remove node3 --dead`"
MOVE = "`corotui set-login --moved node3=ADDRESS`"


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db")


def errors(found: tuple[Finding, ...]) -> list[Finding]:
    return [finding for finding in found if finding.severity is Severity.ERROR and finding.cause is None]


def silence(nodes: Nodes, name: str) -> None:
    nodes[name].error = NodeUnreachableError("no route to host", node=name, stage="connect")


def advice(finding: Finding) -> str:
    return " ".join(remedy.manual for remedy in finding.remedies)


async def test_new_address_in_the_same_network_is_accepted_or_restored(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "10.77.3.3/", "10.77.3.33/")
    (finding,) = errors(await findings(nodes))
    accept, restore = finding.remedies
    assert (finding.code, finding.node) == ("address-gone", "node3")
    assert accept.action == RollOut((NewAddress("node3", 0, "10.77.3.33"),))
    assert not restore.is_automatic


async def test_renumbered_network_is_one_problem_whose_step_offers_one_fix(nodes: Nodes) -> None:
    for node in nodes.values():
        node.alone()
        node.change("facts", "addresses", "10.77.3.", "10.9.0.")
    found = await findings(nodes)
    (finding,) = errors(found)
    (choice,) = [finding for finding in found if finding.chosen_remedies]
    assert (finding.code, choice.code) == ("address-gone", "other-addresses")
    assert "`corotui doctor --fix other-addresses`" in advice(finding)
    (remedy,) = choice.chosen_remedies
    assert remedy.action == RollOut(tuple(NewAddress(f"node{number}", 0, f"10.9.0.{number}") for number in (1, 2, 3)))


@pytest.mark.parametrize("obstacle", ["unreachable node", "outdated directory", "address of a peer"])
async def test_address_is_not_accepted_if_the_rollout_could_not_work(nodes: Nodes, obstacle: str) -> None:
    cut_off(nodes)
    conf = conf_of(nodes["node1"])
    new = "10.77.3.2/" if obstacle == "address of a peer" else "10.77.3.33/"
    nodes["node3"].change("facts", "addresses", "10.77.3.3/", new)
    if obstacle == "unreachable node":
        silence(nodes, "node2")
    if obstacle == "outdated directory":
        for node in nodes.values():
            node.conf("config_version: 1", "config_version: 9")
    remedies = [remedy for finding in await findings(nodes, conf=conf) for remedy in finding.remedies]
    assert not any(isinstance(remedy.action, RollOut) and remedy.action.addresses for remedy in remedies)


async def test_change_that_ended_between_its_two_rollouts_is_completed_and_not_reverted(nodes: Nodes) -> None:
    old = parse(conf_of(nodes["node1"]))
    wanted = set_option(set_addresses(old, {("node3", 0): "10.77.3.33"}).document, "totem.config_version", "3").document
    between = remove_listed_node(old, conf_nodes(old)[2]).document.data
    cut_off(nodes)
    nodes["node3"].change("facts", "addresses", "10.77.3.3/", "10.77.3.33/")
    for name in ("node1", "node2"):
        nodes[name].conf(old.data.decode().strip(), between.decode().strip())
    found = errors(await findings(nodes, conf=wanted.data))
    assert "address-gone" not in [finding.code for finding in found]
    assert [finding.remedies[0].action for finding in found if finding.node == "node3"] == [RollOut()]


async def test_silent_node_may_have_moved_or_be_gone_but_is_never_removed_by_a_fix(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    silence(nodes, "node3")
    (finding,) = errors(await findings(nodes))
    assert (MOVE in finding.remedies[1].manual, REMOVAL in finding.remedies[1].manual) == (True, True)
    assert finding.chosen_remedies == ()


@pytest.mark.parametrize("is_member", [True, False])
async def test_node_that_gives_a_sign_of_life_has_neither_moved_nor_gone(nodes: Nodes, is_member: bool) -> None:
    silence(nodes, "node3")
    if not is_member:
        remove_from_ring(nodes)
        nodes["node3"].error = AuthenticationError("login failed", node="node3", stage="authenticate")
    (finding,) = errors(await findings(nodes))
    assert (MOVE in advice(finding), REMOVAL in advice(finding)) == (False, False)


async def test_removal_is_no_way_around_the_declaration_of_a_dead_majority(nodes: Nodes) -> None:
    nodes["node1"].alone()
    silence(nodes, "node2")
    silence(nodes, "node3")
    assert "member remove" not in " ".join(map(advice, await findings(nodes)))


async def test_renumbered_node_asks_for_the_other_addresses_and_declares_nobody_dead(nodes: Nodes) -> None:
    nodes["node1"].alone()
    nodes["node1"].change("facts", "addresses", "10.77.3.", "10.9.0.")
    silence(nodes, "node2")
    silence(nodes, "node3")
    found = await findings(nodes)
    (gone,) = [finding for finding in found if finding.code == "address-gone"]
    assert "--moved node2=ADDRESS --moved node3=ADDRESS" in gone.remedies[0].manual
    assert not any(remedy.pacemaker_change for finding in found for remedy in finding.remedies)


async def test_first_step_for_a_node_that_was_declared_dead_offers_its_removal(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    silence(nodes, "node3")
    conf = conf_of(nodes["node1"])
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf, declared={"node3": time.time()}, sleep=no_sleep)
    assert REMOVAL in errors(found.findings)[0].remedies[0].manual
    assert errors(found.findings)[0].remedies[0].is_decision


def test_declaration_is_remembered_until_the_node_is_back(directory: Directory) -> None:
    declare = Remedy("declare", pacemaker_change=PacemakerChange.CONFIRM_DEAD, pacemaker_nodes=("node2", "node3"))
    record_declarations(directory, [declare, Remedy("hold", pacemaker_nodes=("node1",))])
    forget_declarations(directory, ["node1", "node2"])
    assert list(read_declarations(directory)) == ["node3"]


@pytest.mark.parametrize("content", [b"", b"[1]", b'{"node3": "x"}', b'{"node3": null}', b"\xff"])
def test_damaged_record_of_declarations_is_empty(directory: Directory, content: bytes) -> None:
    (directory.make_state_dir() / "declared-dead.json").write_bytes(content)
    assert read_declarations(directory) == {}
