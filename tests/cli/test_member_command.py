"""Output and refusals of `member`, `link`, `restart` and `key`, on fake machines."""

import os
import signal
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

import pytest

from corotui.changes.config.execute.transaction import end_with_ring
from corotui.changes.config.members import MemberRegistry, MemberState
from corotui.changes.config.model import Plan
from corotui.cli.main import main
from corotui.cluster.destination import NodeEntry
from corotui.cluster.model import Node
from corotui.conf.document import conf_nodes, parse
from corotui.directory.directory import Directory
from corotui.engine.outcome import Outcome
from corotui.engine.requests import KeyRotationRequest, PlanOptions, Request
from corotui.errors import NOTHING_CHANGED, RefusedError
from corotui.stack.facts.model import Address, Interface, NodeFacts
from corotui.workflow.changes.rollout import Rollout
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.rollout.machines import Machine, power_off
from tests.support.rollout.voting_ring import commands
from tests.support.states import facts

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def on_machines(machines: dict[str, Machine]) -> None:
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))


@pytest.fixture
def applied(directory: Directory, run: CommandLine) -> Directory:
    """The cluster directory after a successful `apply`."""
    run("apply", directory.path, "--yes")
    return directory


def test_member_list_shows_current_and_former_members(directory: Directory, run: CommandLine) -> None:
    assert run("member", "list", directory.path).out == ""
    assert run.err
    registry = MemberRegistry(directory)
    registry.record_members([Node("node1", "10.0.0.1"), Node("node3", "10.0.0.3")], {"node1": 1, "node3": 3})
    registry.mark("node3", MemberState.LEFT)
    registry.add_pending_changes(["node1"], run=1, generation=4)
    rows = run.json("member", "list", directory.path)["members"]
    assert [(row["name"], row["nodeid"], row["state"], row["misses"]) for row in rows] == [
        ("node1", 1, "member", 4),
        ("node3", 3, "left", None),
    ]
    assert "generation 4" in run("member", "list", directory.path).out


def test_member_remove_requires_confirmation_and_removes_node(
    applied: Directory, machines: dict[str, Machine], run: CommandLine
) -> None:
    before = applied.read_conf()
    assert "node3" in run("member", "remove", applied.path, "node3", code=4).out
    assert "two_node" in run.out
    assert applied.read_conf() == before
    last = run.json("member", "remove", applied.path, "node3", "--yes")
    assert (last["result"], last["healthy"]) == ("done", True)
    assert not machines["node3"].running
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("member remove DIR node3", "two_node"),
        ("member remove DIR node3 --json", '"refusals"'),
        ("restart DIR node3", "Restart"),
        ("apply DIR", "Nothing to change."),
    ],
)
def test_dry_run_prints_plan_and_changes_nothing(
    words: str, expected: str, applied: Directory, machines: dict[str, Machine], run: CommandLine
) -> None:
    before = applied.read_conf(), [*map(commands, machines.values())]
    assert expected in run(*words.replace("DIR", str(applied.path)).split(), "--yes", "--dry-run").out
    assert (applied.read_conf(), [*map(commands, machines.values())]) == before


@pytest.mark.parametrize(("words", "snapshots"), [(["--yes"], 1), ([], 2)])
def test_apply_queries_the_nodes_again_only_if_it_prompted_for_confirmation(
    words, snapshots, applied, machines, run, monkeypatch
):
    async def agree(*_, **__):
        return None

    monkeypatch.setattr("corotui.cli.gate.confirm", agree)
    monkeypatch.setattr("corotui.cli.gate.has_terminal", lambda: True)
    applied.write_conf(applied.read_conf().replace(b"totem {", b"totem {\n    token: 4000", 1))
    machines["node1"].requests.clear()
    run("apply", applied.path, *words)
    assert b"token: 4000" in machines["node1"].conf
    assert sum(line.startswith("sh -s snapshot") for line in machines["node1"].commands) == snapshots


def test_link_add_and_remove_update_conf(directory: Directory, run: CommandLine) -> None:
    def with_two_links(name: str) -> NodeFacts:
        base = facts(name, corosync="3.1.7")
        second = Interface("eth1", mtu=1500, up=True, addresses=(Address(ip_address(f"10.78.0.{name[-1]}"), 24),))
        return replace(base, interfaces=(*base.interfaces, second))

    use(gather_facts=gatherer(with_two_links))
    run("apply", directory.path, "--yes")
    for words, links in (
        ("remove 10.78.0.0/24", {0}),
        ("add 10.78.0.0/24", {0, 1}),
        ("remove 0", {1}),
    ):
        action, link = words.split()
        run("link", action, directory.path, link, "--yes")
        assert {link for node in conf_nodes(parse(directory.read_conf() or b"")) for link in node.addresses} == links
    before = directory.read_conf()
    assert "last" in run("link", "remove", directory.path, "1", "--yes", code=2).err
    assert directory.read_conf() == before


def test_completed_node_removal_is_reported_even_if_authkey_rotation_is_refused(
    applied: Directory, machines: dict[str, Machine], monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def refuse(*_: object) -> None:
        raise RefusedError("Pacemaker is running.", node="node1", next_step="Use --allow-pacemaker to proceed.")

    monkeypatch.setattr("corotui.workflow.changes.rollout.plan_key_rotation", refuse)
    power_off(machines, "node3")
    words = ["--dead", "--new-key", "--allow-quorum-loss", "--allow-finding", "declared-dead", "--yes"]
    stderr = run("member", "remove", applied.path, "node3", *words, code=1).err
    assert "node1: Pacemaker is running. Use --allow-pacemaker to proceed." in stderr
    assert "corotui key rotate" in stderr
    assert NOTHING_CHANGED not in stderr
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize("moment", ["removal", "key planning"])
def test_signal_during_node_removal_skips_the_authkey_rotation(
    moment: str, applied: Directory, machines: dict[str, Machine], monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def interrupt_removal(*arguments: Any) -> Outcome:
        os.kill(os.getpid(), signal.SIGINT)
        return await end_with_ring(*arguments)

    async def plan_request(rollout: Rollout, request: Request, *options: PlanOptions) -> Plan:
        if request == KeyRotationRequest() and moment != "removal":
            os.kill(os.getpid(), signal.SIGINT)
        return await real_plan_request(rollout, request, *options)

    async def change_services(*_: object) -> None:
        pytest.fail("all nodes would be restarted")

    real_plan_request = Rollout.plan_request
    if moment == "removal":
        monkeypatch.setattr("corotui.changes.config.execute.transaction.end_with_ring", interrupt_removal)
    monkeypatch.setattr(Rollout, "plan_request", plan_request)
    monkeypatch.setattr(Rollout, "_change_services", change_services)
    power_off(machines, "node3")
    words = ["--dead", "--new-key", "--allow-quorum-loss", "--allow-finding", "declared-dead", "--yes"]
    stderr = run("member", "remove", applied.path, "node3", *words, code=130).err
    assert "corotui key rotate" in stderr
    assert [node.name for node in applied.read_cluster().nodes] == ["node1", "node2"]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["remove", "nobody"], "nobody"),
        (["remove", "node3", "--new-key"], "--dead --new-key --allow-quorum-loss"),
        (["rename", "node1", "node2"], "node2"),
        (["add", "node1=10.0.0.9", "--address", "10.0.0.9"], "node1"),
        (["add", "@"], "[USER@]HOST"),
    ],
)
def test_invalid_member_change_leaves_files_unchanged(
    words: list[str], expected: str, directory: Directory, conf: bytes, run: CommandLine
) -> None:
    directory.write_conf(conf)
    toml = directory.cluster_toml.read_bytes()
    assert expected in run("member", words[0], directory.path, *words[1:], "--yes", code=2).err
    assert (directory.read_conf(), directory.cluster_toml.read_bytes()) == (conf, toml)


def test_member_add_resolves_the_ssh_key_path_relative_to_the_working_directory(
    directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys: list[str | None] = []

    async def propose(_: object, entries: list[NodeEntry], **__: object) -> None:
        keys.extend(entry.node.ssh.key for entry in entries)
        raise RefusedError("The test ends here.")

    monkeypatch.setattr("corotui.workflow.changes.members.Members.propose_additions", propose)
    monkeypatch.chdir(directory.path.parent)
    assert main(["member", "add", str(directory.path), "node4=10.0.0.4", "--key", "keys/id"]) == 4
    assert keys == [str(directory.path.parent / "keys/id")]


@pytest.mark.parametrize("words", [["key", "rotate", "--yes"], ["restart", "--together"]])
def test_refused_command_mentions_the_required_allow_flag_only_once(
    words: list[str], directory: Directory, running: dict[str, Machine], run: CommandLine
) -> None:
    run(*words, "-C", directory.path, code=4)
    assert (run.out + run.err).count("--allow-quorum-loss") == 1
    assert "--allow-quorum-loss" in run.err
    assert not any(commands(machine) for machine in running.values())


@pytest.mark.usefixtures("running")
@pytest.mark.parametrize("yes", [True, False])
def test_user_is_prompted_to_override_a_refusal_unless_yes_is_given(
    yes: bool, directory: Directory, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    async def decline(*_: object) -> None:
        return None

    for module in ("output", "prompts", "gate"):
        monkeypatch.setattr(f"corotui.cli.{module}.has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.terminal_input.read_line", decline)
    stderr = run("key", "rotate", "-C", directory.path, "--quiet", *(["--yes"] if yes else []), code=4).err
    assert ("--allow-quorum-loss" in stderr) is yes
    assert ("to run this plan:" in stderr) is not yes


@pytest.mark.parametrize(("words", "names"), [("a", "a"), ("a b", "a b"), (". a,b", "a b"), ("ssh://a 'b'", "a b")])
def test_member_add_in_cluster_directory_takes_every_word_as_a_node(
    words: str, names: str, directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> None:
    given: list[str] = []

    async def propose(_: object, entries: list[NodeEntry], **__: object) -> None:
        given.extend(entry.node.name for entry in entries)
        raise RefusedError("The test ends here.")

    monkeypatch.setattr("corotui.workflow.changes.members.Members.propose_additions", propose)
    monkeypatch.chdir(directory.path)
    assert main(["member", "add", *words.split()]) == 4
    assert given == names.split()


def test_new_key_is_created_even_if_the_removal_changes_no_node(
    applied: Directory, run: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    rotations: list[str] = []

    async def rotate(_: object, __: object, removal: Outcome, removed: str) -> Outcome:
        rotations.append(removed)
        return removal

    monkeypatch.setattr("corotui.cli.commands.member._rotate_key", rotate)
    applied.add_node(Node("gone", "10.0.0.9"))
    run("member", "remove", applied.path, "gone", "--dead", "--new-key", "--allow-quorum-loss", "--yes")
    assert rotations == ["gone"]
