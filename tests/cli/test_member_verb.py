"""`member`, `restart`, `stop`, `start` and `key`: what they say and refuse, on machines."""

from __future__ import annotations

import os
import signal
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

import pytest

from corotui.cli.main import main
from corotui.cluster.model import Node
from corotui.conf.document import conf_nodes, parse
from corotui.directory import Directory
from corotui.errors import RefusedError
from corotui.facts.model import Address, Interface, NodeFacts
from corotui.rollout.execute.transaction import end_with_ring
from corotui.rollout.members import MemberRegistry, MemberState
from corotui.rollout.model import KeyRotationRequest, Outcome, Plan, PlanOptions, Request
from corotui.workflow.rollout import Rollout
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.rollout.machines import Machine
from tests.support.rollout.voting_ring import commands
from tests.support.states import facts


@pytest.fixture(autouse=True)
def on_machines(machines: dict[str, Machine]) -> None:
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))


@pytest.fixture
def applied(directory: Directory, run: CommandLine) -> Directory:
    """The directory, once its ring runs."""
    run("apply", directory.path, "--yes")
    return directory


def test_the_list_says_who_is_and_was_a_member(directory: Directory, run: CommandLine) -> None:
    assert "No node was seen" in run("member", "list", directory.path).err
    registry = MemberRegistry(directory)
    registry.record_members([Node("node1", "10.0.0.1"), Node("node3", "10.0.0.3")], {"node1": 1, "node3": 3})
    registry.mark("node3", MemberState.LEFT)
    registry.add_pending_changes(["node1"], run=1, generation=4)
    rows = run.json("member", "list", directory.path)["members"]
    assert [(row["name"], row["nodeid"], row["state"], row["misses"]) for row in rows] == [
        ("node1", 1, "member", 4),
        ("node3", 3, "left", None),
    ]
    assert "misses generation 4" in run("member", "list", directory.path).out


def test_a_removal_is_asked_for_and_done(applied: Directory, machines: dict[str, Machine], run: CommandLine) -> None:
    before = applied.read_conf()
    assert "Remove node3" in run("member", "remove", applied.path, "node3", code=4).out
    assert "two_node" in run.out
    assert applied.read_conf() == before
    last = run.json("member", "remove", applied.path, "node3", "--yes")
    assert (last["result"], last["healthy"]) == ("done", True)
    assert not machines["node3"].running
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("member remove DIR node3", "Remove node3"),
        ("member remove DIR node3 --json", '"refusals"'),
        ("restart DIR node3", "restart"),
        ("apply DIR", "Nothing to change."),
    ],
)
def test_a_dry_run_shows_and_changes_nothing(
    words: str, said: str, applied: Directory, machines: dict[str, Machine], run: CommandLine
) -> None:
    before = applied.read_conf(), [*map(commands, machines.values())]
    assert said in run(*words.replace("DIR", str(applied.path)).split(), "--yes", "--dry-run").out
    assert (applied.read_conf(), [*map(commands, machines.values())]) == before


@pytest.mark.parametrize(("words", "looks"), [(["--yes"], 1), ([], 2)])
def test_the_nodes_are_compared_again_only_after_a_question(words, looks, applied, machines, run, monkeypatch):
    async def agree(*_, **__):
        return None

    monkeypatch.setattr("corotui.cli.gate.confirm", agree)
    monkeypatch.setattr("corotui.cli.gate.has_terminal", lambda: True)
    applied.write_conf(applied.read_conf().replace(b"totem {", b"totem {\n    token: 4000", 1))
    machines["node1"].requests.clear()
    run("apply", applied.path, *words)
    assert b"token: 4000" in machines["node1"].conf
    assert sum(line.startswith("sh -s snapshot") for line in machines["node1"].commands) == looks


def test_a_link_comes_and_goes_in_one_rollout(directory: Directory, run: CommandLine) -> None:
    def with_two_links(name: str) -> NodeFacts:
        made = facts(name, corosync="3.1.7")
        second = Interface("eth1", mtu=1500, up=True, addresses=(Address(ip_address(f"10.78.0.{name[-1]}"), 24),))
        return replace(made, interfaces=(*made.interfaces, second))

    use(gather_facts=gatherer(with_two_links))
    run("apply", directory.path, "--yes")
    for words, links in (
        ("remove 10.78.0.0/24", {0}),
        ("add 10.78.0.0/24", {0, 1}),
        ("remove 0", {1}),
    ):
        verb, link = words.split()
        run("link", verb, directory.path, link, "--yes")
        assert {link for node in conf_nodes(parse(directory.read_conf() or b"")) for link in node.addresses} == links
    assert "last link" in run("link", "remove", directory.path, "1", "--yes", code=2).err


def test_a_removal_is_told_where_the_new_key_is_refused(
    applied: Directory, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def refuse(*_: object) -> None:
        raise RefusedError("Pacemaker runs there.", node="node1", next_step="Say --allow-pacemaker if that may be.")

    monkeypatch.setattr("corotui.workflow.rollout.plan_key_rotation", refuse)
    words = ["--dead", "--new-key", "--allow-quorum-loss", "--yes"]
    said = run("member", "remove", applied.path, "node3", *words, code=1).err
    assert "node1: Pacemaker runs there. Say --allow-pacemaker if that may be." in said
    assert "corotui key rotate" in said
    assert "Nothing was changed" not in said
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize("moment", ["the removal", "the plan of the new key"])
def test_no_new_key_is_made_after_a_request_to_stop(
    moment: str, applied: Directory, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def interrupt_removal(*arguments: Any) -> Outcome:
        os.kill(os.getpid(), signal.SIGINT)
        return await end_with_ring(*arguments)

    async def plan_request(rollout: Rollout, request: Request, *options: PlanOptions) -> Plan:
        if request == KeyRotationRequest() and moment != "the removal":
            os.kill(os.getpid(), signal.SIGINT)
        return await real_plan_request(rollout, request, *options)

    async def change_services(*_: object) -> None:
        pytest.fail("all nodes would be restarted")

    real_plan_request = Rollout.plan_request
    if moment == "the removal":
        monkeypatch.setattr("corotui.rollout.execute.transaction.end_with_ring", interrupt_removal)
    monkeypatch.setattr(Rollout, "plan_request", plan_request)
    monkeypatch.setattr(Rollout, "_change_services", change_services)
    words = ["--dead", "--new-key", "--allow-quorum-loss", "--yes"]
    said = run("member", "remove", applied.path, "node3", *words, code=130).err
    assert "corotui key rotate" in said
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["remove", "nobody"], "There is no node nobody"),
        (["remove", "node3", "--new-key"], "--dead --new-key --allow-quorum-loss"),
        (["rename", "node1", "node2"], "node2"),
        (["add", "node1=10.0.0.9", "--address", "10.0.0.9"], "node1"),
        (["add", "@"], "is not of the form"),
    ],
)
def test_what_cannot_be_done_changes_nothing(
    words: list[str], said: str, directory: Directory, conf: bytes, run: CommandLine
) -> None:
    directory.write_conf(conf)
    toml = directory.cluster_toml.read_bytes()
    assert said in run("member", words[0], directory.path, *words[1:], "--yes", code=2).err
    assert (directory.read_conf(), directory.cluster_toml.read_bytes()) == (conf, toml)


def test_a_new_node_may_need_a_key_of_its_own(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    keys: list[str | None] = []

    async def propose(_: object, node: Node, __: object, **___: object) -> None:
        keys.append(node.ssh.key)
        raise RefusedError("That is enough.")

    monkeypatch.setattr("corotui.workflow.members.Members.propose_addition", propose)
    monkeypatch.chdir(directory.path.parent)
    assert main(["member", "add", str(directory.path), "node4=10.0.0.4", "--key", "keys/id"]) == 4
    assert keys == [str(directory.path.parent / "keys/id")]


@pytest.mark.parametrize("words", [["key", "rotate", "--yes"], ["restart", "--together"]])
def test_a_refusal_is_said_once(
    words: list[str], directory: Directory, running: dict[str, Machine], run: CommandLine
) -> None:
    run(*words, "-C", directory.path, code=4)
    assert (run.out + run.err).count("--allow-quorum-loss") == 1
    assert "--allow-quorum-loss" in run.err
    assert not any(commands(machine) for machine in running.values())


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize("yes", [True, False])
def test_a_consent_is_asked_for_on_a_terminal_unless_yes_is_said(
    yes: bool, directory: Directory, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def decline(*_: object) -> None:
        return None

    for module in ("output", "prompts", "gate"):
        monkeypatch.setattr(f"corotui.cli.{module}.has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.output.read_line", decline)
    said = run("key", "rotate", "-C", directory.path, "--quiet", *(["--yes"] if yes else []), code=4).err
    assert "--allow-quorum-loss" in said
    assert ("[y/N]" in said) is not yes
