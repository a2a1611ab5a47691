"""Tests for the arguments, output and exit codes of `corotui practice`, with a fake practice cluster."""

import asyncio
import json
import os
import sys
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from corotui.cli.commands.practice import practice
from corotui.cli.definitions import COMMANDS
from corotui.cli.main import main
from corotui.cli.output import Output
from corotui.cluster.events import Note
from corotui.practice import (
    NodeActivity,
    PracticeCluster,
    PracticeNode,
    PracticeState,
    PracticeStatus,
    Shape,
    lifecycle,
)
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.practice.instances import ActiveFault

NODE = PracticeNode("node1", ("10.77.0.1",), "ec2-user", "trixie")


@dataclass
class FakeLifecycle:
    """Records the calls that it receives."""

    calls: list[tuple[object, ...]] = field(default_factory=list)
    state: str = "up"
    lost_supervisor: bool = False

    def up(
        self, name: str, shape: Shape, *, directory: Path | None, confirm: object, report: object
    ) -> PracticeCluster:
        assert callable(report)
        report(Note(text="A progress note."))
        self.calls.append(("up", name, shape, directory))
        password = "s3cret" if shape.password_sudo else ""
        path = directory or Path("/made")
        if shape.bmc:
            nodes = (replace(NODE, bmc="10.77.0.201"),)
            return PracticeCluster(
                name, path, nodes, shape, path / "key", bmc_password_file=Path("/state/bmc_password")
            )
        return PracticeCluster(name, path, (NODE,), shape, path / "key", password=password)

    def status(self, name: str) -> PracticeStatus | None:
        if self.state == "down":
            return None
        cluster = PracticeCluster(name, Path("/made"), (NODE,), Shape(), Path("/made/key"))
        nodes = (NodeActivity(NODE, running=not self.lost_supervisor, ssh=False, lost_supervisor=self.lost_supervisor),)
        return PracticeStatus(cluster, PracticeState(self.state), nodes, (ActiveFault("host-firewall", "node1"),))

    def down(self, name: str, *, report: object) -> bool:
        self.calls.append(("down", name))
        return self.state != "down"

    def inject(self, fault: str, node: str, *, name: str, report: object) -> None:
        self.calls.append(("inject", fault, node, name))

    def heal(self, *, name: str, report: object) -> tuple[ActiveFault, ...]:
        return (ActiveFault("host-firewall", "node1"),) if self.state == "up" else ()

    def run_attached(self, name: str, node: str, words: list[str]) -> int:
        self.calls.append(("exec", name, node, *words))
        return 7


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeLifecycle:
    fake = FakeLifecycle()
    for function in ("up", "status", "down", "run_attached"):
        monkeypatch.setattr(lifecycle, function, getattr(fake, function))
    for function in ("inject", "heal"):
        monkeypatch.setattr(f"corotui.cli.commands.practice.{function}", getattr(fake, function))
    return fake


@pytest.mark.parametrize(
    ("words", "name", "shape", "directory"),
    [
        ("", "practice", Shape(), None),
        ("--nodes 5 --links 2 --bare", "practice", Shape(nodes=5, links=2), None),
        ("--installed --name db", "db", Shape(installed=True), None),
        ("--user root --directory /x/y", "practice", Shape(user="root"), Path("/x/y")),
        ("--qnetd --nodes 2", "practice", Shape(nodes=2, qnetd=True), None),
        ("--password-sudo --yes", "practice", Shape(password_sudo=True), None),
        ("--pacemaker --release trixie,forky", "practice", Shape(pacemaker=True, release="trixie,forky"), None),
        ("--postgresql", "practice", Shape(postgresql=True), None),
    ],
)
def test_practice_up_converts_command_line_options_to_cluster_shape(
    fake: FakeLifecycle, words: str, name: str, shape: Shape, directory: Path | None
) -> None:
    assert main(["practice", "up", *words.split()]) == 0
    assert fake.calls == [("up", name, shape, directory)]


def test_postgresql_on_bare_nodes_is_usage_error(fake: FakeLifecycle) -> None:
    assert main(["practice", "up", "--postgresql", "--bare"]) == 2
    assert not fake.calls


def test_practice_up_prints_the_sudo_password(fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["practice", "up", "--password-sudo"]) == 0
    assert "s3cret" in capsys.readouterr().out


def test_practice_up_with_json_flag_prints_one_json_document(
    fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["practice", "up", "--json", "--password-sudo"]) == 0
    output = capsys.readouterr()
    (line,) = output.out.splitlines()
    document = json.loads(line)
    assert document["directory"] == "/made"
    assert document["nodes"] == [
        {
            "name": "node1",
            "host": "10.77.0.1",
            "user": "ec2-user",
            "addresses": ["10.77.0.1"],
            "release": "trixie",
            "bmc": None,
        }
    ]
    assert document["password"] == "s3cret"
    assert "A progress note." in output.err


def test_practice_up_with_bmc_prints_address_and_login(fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["practice", "up", "--bmc"]) == 0
    text = capsys.readouterr().out
    for value in ("10.77.0.201", "admin", "lanplus=1", "/state/bmc_password"):
        assert value in text
    assert main(["practice", "up", "--bmc", "--json"]) == 0
    document = json.loads(capsys.readouterr().out)
    assert document["nodes"][0]["bmc"] == "10.77.0.201"
    assert document["bmc"] == {"username": "admin", "password_file": "/state/bmc_password", "options": {"lanplus": "1"}}


def test_practice_up_prints_nodes_and_command_that_opens_the_console(
    fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]
) -> None:
    main(["practice", "up"])
    node_line, hint = capsys.readouterr().out.splitlines()
    assert node_line == "node1    ec2-user@10.77.0.1"
    assert hint.endswith(" corotui /made")
    main(["practice", "up", "--directory", "/my clusters/db"])
    assert " corotui '/my clusters/db'\n" in capsys.readouterr().out


def test_exec_passes_arguments_unchanged(fake: FakeLifecycle) -> None:
    assert main(["practice", "exec", "--name", "db", "node1", "--", "sh", "-c", "echo --json; exit 7"]) == 7
    assert main(["practice", "exec", "node1", "ip", "--json", "addr"]) == 7
    assert fake.calls == [
        ("exec", "db", "node1", "sh", "-c", "echo --json; exit 7"),
        ("exec", "practice", "node1", "ip", "--json", "addr"),
    ]


def test_exec_without_command_is_usage_error(fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["practice", "exec", "node1", "--"]) == 2
    assert "corotui practice exec node1 -- " in capsys.readouterr().err
    assert not fake.calls


def test_practice_status_reports_node_whose_supervisor_process_is_gone(
    fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.state = "partly"
    fake.lost_supervisor = True
    assert main(["practice", "status", "--name", "db"]) == 0
    assert "`corotui practice heal --name db`" in capsys.readouterr().out
    assert main(["practice", "status", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["nodes"][0]["lost_supervisor"] is True


def test_status_lists_nodes_and_faults(fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["practice", "status"]) == 0
    cluster_line, node_line, fault_line = capsys.readouterr().out.splitlines()
    assert "up" in cluster_line.split()
    assert "/made" in cluster_line
    assert node_line.split()[:3] == ["node1", "ec2-user@10.77.0.1", "trixie"]
    assert "SSH" in node_line
    assert {"host-firewall", "node1"} <= set(fault_line.split())
    fake.state = "down"
    assert main(["practice", "status", "--json"]) == 0
    assert json.loads(capsys.readouterr().out) == {"schema": 1, "name": "practice", "state": "down", "nodes": []}
    assert main(["practice", "status", "--name", "db"]) == 0
    (line,) = capsys.readouterr().out.splitlines()
    assert "db" in line


def test_practice_down_succeeds_if_cluster_does_not_exist(
    fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.state = "down"
    assert main(["practice", "down", "--name", "db"]) == 0
    assert "db" in capsys.readouterr().err
    assert main(["practice", "down", "--json"]) == 0
    assert json.loads(capsys.readouterr().out) == {"schema": 1, "name": "practice", "removed": False}


def test_fault_command_lists_injects_and_heals_faults(fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["practice", "fault", "--list", "--json"]) == 0
    listed = json.loads(capsys.readouterr().out)["faults"]
    assert {"fault": "node-off", "title": FAULTS_BY_NAME["node-off"].title} in listed
    assert main(["practice", "fault", "node-off", "node1", "--name", "db"]) == 0
    assert fake.calls == [("inject", "node-off", "node1", "db")]
    assert main(["practice", "fault", "node-off"]) == 2
    assert main(["practice", "heal", "--json"]) == 0
    healed = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert healed["healed"] == [{"fault": "host-firewall", "node": "node1"}]


@pytest.mark.parametrize(
    "subcommand", ["up", "status", "heal", "down", "drill", "exec node1 true", "fault node-off node1"]
)
def test_unprivileged_user_is_refused_and_shown_the_sudo_command_to_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], subcommand: str
) -> None:
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(os, "access", lambda path, mode: path == tmp_path and mode == os.F_OK)
    assert main(["practice", *subcommand.split()]) == 4
    output = capsys.readouterr().err
    python = sys.orig_argv[0]
    assert f" sudo {python} " in output


class ConsoleOpened(Exception):
    """Raised in place of executing the console."""


@pytest.fixture
def terminal(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    opened: list[str] = []

    def execv(program: str, words: list[str]) -> None:
        opened.extend(words[1:])
        raise ConsoleOpened

    monkeypatch.setattr(os, "execv", execv)
    monkeypatch.setattr(sys, "orig_argv", ["python3", "-m", "corotui", "practice"])
    monkeypatch.setattr(sys, "argv", ["corotui", "practice"])
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True, raising=False)
    return opened


def open_console(*words: str) -> None:
    args = COMMANDS["practice"].parser().parse_args(list(words))
    with pytest.raises(ConsoleOpened):
        asyncio.run(practice(args, Output(json=False)))


def test_practice_without_subcommand_opens_console_if_cluster_is_running(
    fake: FakeLifecycle, terminal: list[str]
) -> None:
    open_console()
    assert terminal == ["-m", "corotui", "/made"]
    assert fake.calls == []


def test_practice_tour_command_opens_console_with_tour_flag(fake: FakeLifecycle, terminal: list[str]) -> None:
    open_console("tour", "--name", "db")
    assert terminal == ["-m", "corotui", "--tour", "/made"]


def test_practice_without_subcommand_starts_cluster_if_none_exists(fake: FakeLifecycle, terminal: list[str]) -> None:
    fake.state = "down"
    open_console("--name", "db")
    assert fake.calls == [("up", "db", Shape(), None)]
    assert terminal == ["-m", "corotui", "/made"]


def test_practice_without_subcommand_starts_nothing_if_there_is_no_terminal(
    fake: FakeLifecycle, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["practice"]) == 4
    assert "`corotui practice up`" in capsys.readouterr().err
    assert fake.calls == []
