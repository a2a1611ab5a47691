"""The `facts`, `check` and `network` commands, and how all commands handle unreachable nodes."""

import json
import re
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.commands.nodes import facts_lines
from corotui.cli.main import main
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.setup.network.probing.observations import Observations, ProbePath
from corotui.stack.facts.model import Corosync, Firewall, NodeFacts
from corotui.workflow.saved_session import SavedSession
from tests.support.command_line import CommandLine
from tests.support.facts_builder import facts as built_facts
from tests.support.facts_builder import interface, ips
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.networks import build_nodes
from tests.support.ssh.sshd import Sshd, running
from tests.support.states import NAMES, facts, link


@pytest.mark.parametrize("command", ["facts", "check"])
def test_unreachable_node_is_reported(command: str, no_sshd: str, run: CommandLine) -> None:
    document = run.json(command, no_sshd, code=3)
    error = document["nodes" if command == "facts" else "failed"]["a"]
    assert error["error"] == "NodeUnreachableError"
    assert error["stage"] == "connect"


def test_unknown_node_is_a_usage_error(no_sshd: str, run: CommandLine) -> None:
    assert re.search(r"\bb\b", run("facts", no_sshd, "--node", "b", code=2).err)


def test_check_command_probes_the_links_selected_in_the_console(
    directory: Directory, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    store = SavedSession(directory)
    store.save_facts({name: facts(name) for name in NAMES})
    store.save_links((ip_network("10.78.0.0/24"),))
    probed: list[str] = []

    async def probe(_: object, paths: Sequence[ProbePath], *__: object, **___: object) -> Observations:
        probed.extend(str(path.ends[0].address) for path in paths)
        return Observations(tuple(paths), (), ())

    use(connect=FakeConnections(), gather_facts=gatherer(facts), probe=probe)
    monkeypatch.setattr(
        "corotui.workflow.setup.findings.propose_links", lambda _facts, _=(): (link(0), link(1, recommended=False))
    )
    main(["check", str(directory.path), "--prove", "--json"])
    assert probed == ["10.78.0.1"]
    assert json.loads(capsys.readouterr().out)["probe"]["causes"] == []


@pytest.mark.parametrize(
    "arguments",
    [["status"], ["watch", "--for", "0.5"], ["doctor"], ["build"], ["build", "--plan"], ["plan"], ["apply", "--yes"]],
)
def test_unreachable_node_gives_unreachable_exit_code(arguments: list[str], no_sshd: str) -> None:
    command, *options = arguments
    assert main([command, no_sshd, *options]) == exit_codes.UNREACHABLE


@pytest.mark.parametrize(
    "words",
    [
        *("status DIR", "facts DIR", "check DIR", "network DIR", "watch DIR", "doctor DIR", "build DIR", "plan DIR"),
        *("apply DIR", "restart DIR", "stop DIR --yes node1", "start node1 -C DIR", "upgrade DIR", "upgrade -C DIR"),
        *(
            "key rotate DIR",
            "key rotate --yes DIR",
            "key rotate -C DIR",
            "qdevice remove DIR",
            "qdevice add DIR host",
            "qdevice add host DIR",
        ),
    ],
)
def test_every_command_accepts_directory_first(words: str, tmp_path: Path, run: CommandLine) -> None:
    """Older positions also work. Without nodes, each command fails right after reading the directory."""
    directory = Directory.create(tmp_path / "db", "db").path
    assert "[[node]]" in run(*words.replace("DIR", str(directory)).split(), code=exit_codes.USAGE).err


def test_facts_lines_show_system_interfaces_and_firewalls() -> None:
    node_facts = built_facts(
        "node1",
        replace(interface("eth0", "10.0.0.1/24", "fe80::1/64"), speed=10000, switch="leaf1"),
        replace(interface("eth1", up=False), enabled=True, carrier=False, kind="veth"),
        interface("eth0.7", "10.7.0.1/24", kind="vlan", parent="eth0"),
        own_name=ips("10.0.0.1"),
        firewalls=(Firewall("nftables", True), Firewall("ufw", None)),
        corosync=Corosync("3.1.7", "/usr/sbin/corosync", running=1),
    )
    system, *lines = facts_lines(node_facts)
    assert all(value in system for value in ("system", "Debian 12", "corosync 3.1.7", "run", "x86_64", "systemd"))
    assert lines[:6] == [
        "user        ec2-user, root through sudo",
        "name        node1 = 10.0.0.1",
        "interfaces  eth0     10.0.0.1/24  mtu 1500  up  10 Gbit/s  switch leaf1",
        "            eth1     no address  mtu 1500  no carrier",
        "            eth0.7   10.7.0.1/24  mtu 1500  up  10 Gbit/s  VLAN over eth0",
        "firewall    nftables filtering, ufw unknown",
    ]


@pytest.mark.slow
def test_check_opens_at_most_two_sessions_per_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Each session costs at least one round trip, which is 0.2 s to another continent."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    cluster = Directory.create(tmp_path / "db", "db")
    servers = {name: Sshd(tmp_path / name, "LogLevel VERBOSE") for name in ("node1", "node2")}
    with ExitStack() as stack:
        for name, server in servers.items():
            stack.enter_context(running(server))
            cluster.add_node(server.node(name))
        main(["check", str(cluster.path), "--json", "--accept-new-host-keys"])
    assert json.loads(capsys.readouterr().out)["failed"] == {}
    for server in servers.values():
        log = server.log.read_text()
        assert log.count("Accepted publickey") == 1
        assert 1 <= log.count("Starting session: ") <= 2


TWO = build_nodes(2, "eth0 10.0.0.{n}/24 gw=10.0.0.254 speed=1000", "eth1 10.9.0.{n}/24 mtu=9000 speed=10000")
RunNetwork = Callable[..., CommandLine]


@pytest.fixture
def run_network(tmp_path: Path, run: CommandLine) -> RunNetwork:
    """Return a function that runs `corotui network` on a two-node cluster with the given facts."""
    cluster = Directory.create(tmp_path / "db", "db")
    cluster.add_node(*(Node(f"node{n}", f"10.0.0.{n}") for n in (1, 2)))

    def network(
        *arguments: str, facts: dict[str, NodeFacts] = TWO, down: tuple[str, ...] = (), code: int = 0
    ) -> CommandLine:
        use(connect=FakeConnections(down=down), gather_facts=gatherer(facts.__getitem__))
        return run("network", cluster.path, *arguments, code=code)

    return network


def test_network_shows_interface_mtu_and_reason(run_network: RunNetwork) -> None:
    text = run_network().out
    assert re.search(r"\[x\] 10\.9\.0\.0/24 +link 0", text)
    assert re.search(r"dedicated.*10 Gbit/s, MTU 9000", text)
    assert "eth1 10.9.0.2" in text


def test_network_json_lists_links_and_endpoints(run_network: RunNetwork) -> None:
    document = json.loads(run_network("--json").out)
    assert document["used"] == ["10.9.0.0/24", "10.0.0.0/24"]
    assert document["chosen"] == []
    end = document["links"][0]["ends"][0]
    assert (end["interface"], end["mtu"], end["wires"]) == ("eth1", 9000, ["eth1"])
    assert document["links"][0]["reason"].startswith("dedicated")
    assert document["links"][0]["bindnetaddr"] == "10.9.0.0"


def test_network_use_option_saves_the_selected_links(run_network: RunNetwork) -> None:
    assert json.loads(run_network("--use", "10.0.0.0/24", "--json").out)["used"] == ["10.0.0.0/24"]
    assert json.loads(run_network("--json").out)["chosen"] == ["10.0.0.0/24"]
    assert json.loads(run_network("--use", "recommended", "--json").out)["used"] == ["10.9.0.0/24", "10.0.0.0/24"]


def test_network_use_option_accepts_a_network_that_was_not_proposed(run_network: RunNetwork) -> None:
    zones = build_nodes(2, "eth0 10.0.{n}.9/24 gw=10.0.{n}.1")
    assert json.loads(run_network("--use", "10.0.0.0/16", "--json", facts=zones).out)["used"] == ["10.0.0.0/16"]
    document = json.loads(run_network("--json", facts=zones).out)  # saved, although no node is in this subnet
    assert document["used"] == ["10.0.0.0/16"]
    assert [link["kind"] for link in document["links"] if link["network"] == "10.0.0.0/16"] == ["routed"]


@pytest.mark.parametrize(("network", "expected"), [("10.1.0.0/24", "10.1.0.0/24"), ("x", "'x'")])
def test_network_use_rejects_invalid_network(run_network: RunNetwork, network: str, expected: str) -> None:
    assert expected in run_network("--use", network, code=2).err


def test_unusable_link_is_shown_and_cannot_be_selected(run_network: RunNetwork) -> None:
    down = build_nodes(2, "eth0 10.0.0.{n}/24", "eth1 10.1.0.{n}/24 nocarrier")
    text = run_network(facts=down).out
    assert "eth1 on node1 has no carrier" in text.split("usable")[1]
    run_network("--use", "10.1.0.0/24", facts=down, code=2)


def test_selected_link_with_missing_address_is_an_error(run_network: RunNetwork) -> None:
    run_network("--use", "10.9.0.0/24")
    text = run_network(
        facts={**TWO, "node2": build_nodes(2, "eth0 10.0.0.{n}/24")["node2"]}, code=exit_codes.FAILED
    ).out
    assert re.search(r"10\.9\.0\.0/24.*usable.*node2", text)


def test_network_exit_code_reflects_errors_and_unreachable_nodes(run_network: RunNetwork) -> None:
    text = run_network(facts=build_nodes(2, "eth0 10.0.0.1/24"), code=exit_codes.FAILED).out
    assert re.search(r"node1 and node2.*same.*10\.0\.0\.1", text)
    run_network(down=("node2",), code=exit_codes.UNREACHABLE)
