"""What `corotui doctor` prints, chooses and returns; the diagnosis itself is tested in tests/doctor."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.commands import doctor
from corotui.cli.main import main
from corotui.cli.output import Output
from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Finding, Remedy, RollOut, Severity
from corotui.cluster.model import Node
from corotui.directory import Directory
from corotui.doctor import Examination
from corotui.doctor.report import read_document
from corotui.errors import UsageError
from corotui.ring.history.legacy import legacy_event
from corotui.ring.history.store import HistoryEntry, RingHistory, Watched
from corotui.rollout.history.generations import GenerationStore
from corotui.rollout.history.journal import Journal, RunState
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.fake_shell import FakeShell, always
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes
from tests.support.states import facts

FIREWALL = Finding(Severity.ERROR, "host-firewall", "node3's firewall drops UDP 5405.", node="node3")
OTHER = replace(FIREWALL, node="node1")
STOPPED = Finding(
    Severity.ERROR, "daemon-stopped", "x", remedies=tuple(Remedy("start", name, ("x",)) for name in ("node1", "node2"))
)


def printed(capsys: pytest.CaptureFixture[str], *findings: Finding) -> str:
    doctor._print_findings(findings, 1.2, Output(json=False))
    return capsys.readouterr().out


def test_what_is_less_urgent_stands_apart(capsys: pytest.CaptureFixture[str]) -> None:
    text = printed(capsys, FIREWALL, Finding(Severity.WARNING, "not-enabled", "corosync does not start.", node="node1"))
    assert text.index("drops UDP 5405") < text.index("\n\nLess urgent:\n") < text.index("not-enabled")


def test_nothing_is_wrong(capsys: pytest.CaptureFixture[str]) -> None:
    assert printed(capsys).startswith("✓ Nothing is wrong: ")


@pytest.mark.parametrize(
    ("code", "node", "mended"),
    [
        ("host-firewall", None, [("node3", []), ("node1", [])]),
        ("host-firewall", "node1", [("node1", [])]),
        ("daemon-stopped", None, [(None, ["node1", "node2"])]),
        ("daemon-stopped", "node2", [(None, ["node2"])]),
    ],
)
def test_a_fix_is_for_a_code_and_a_node(
    code: str, node: str | None, mended: list[tuple[str | None, list[str]]]
) -> None:
    chosen = doctor._select_findings((FIREWALL, STOPPED, OTHER), code, node)
    assert [(each.node, [remedy.node for remedy in each.chosen_remedies]) for each in chosen] == mended


@pytest.mark.parametrize(("code", "node"), [("nonsense", None), ("daemon-stopped", "node3")])
def test_a_finding_that_is_not_there_is_a_wrong_argument(code: str, node: str | None) -> None:
    with pytest.raises(UsageError, match=f"no finding {code}.*; the findings are: host-firewall, daemon-stopped"):
        doctor._select_findings((FIREWALL, STOPPED), code, node)


def test_a_node_is_chosen_for_a_fix_only(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["doctor", "--node", "node2"]) == exit_codes.USAGE
    assert "--node is for --fix" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("findings", "code"),
    [
        ((), 0),
        ((Finding(Severity.WARNING, "conf-differs", "x", node="node1"),), 0),
        ((FIREWALL,), 1),
        ((FIREWALL, Finding(Severity.ERROR, "node-unreachable", "x", node="node1")), 3),
    ],
)
def test_exit_codes(findings: tuple[Finding, ...], code: int) -> None:
    assert doctor._exit_code(findings) == code


@dataclass
class Cluster:
    """A cluster directory whose nodes are doubles."""

    path: Path
    shells: dict[str, FakeShell]
    findings: list[Finding]

    @property
    def commands(self) -> list[tuple[str, str]]:
        """The (node, command) pairs that ran, without the read-only snapshots of planning."""
        ran = [(name, command) for name, shell in self.shells.items() for command in shell.commands]
        return [(name, command) for name, command in ran if not command.startswith("sh -s snapshot")]


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    directory = Directory.create(str(tmp_path / "db"), "db")
    shells = {name: FakeShell(always(b""), name) for name in ("node1", "node2")}
    for number, name in enumerate(shells, 1):
        directory.add_node(Node(name, f"10.77.0.{number}"))
    made = Cluster(directory.path, shells, [])

    async def examine(*_: object, **__: object) -> Examination:
        answer, made.findings[:] = tuple(made.findings), []
        return Examination(answer)

    use(connect=FakeConnections(shells), gather_facts=gatherer(facts), examine=examine)
    return made


def test_fix_runs_the_first_remedy_only(cluster: Cluster) -> None:
    remedies = (Remedy("first", "node1", ("one",)), Remedy("second", "node1", ("two",)))
    cluster.findings.append(Finding(Severity.ERROR, "host-firewall", "x", node="node1", remedies=remedies))
    assert main(["doctor", str(cluster.path), "--fix", "host-firewall", "--yes"]) == 0
    assert cluster.commands == [("node1", "one")]


def test_a_rollout_changes_all_nodes_and_is_refused_for_one(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    remedies = (Remedy("roll out", action=RollOut()),)
    outdated = Finding(Severity.WARNING, "conf-differs", "node2 has another one", node="node2", remedies=remedies)
    assert [remedy.node for remedy in outdated.chosen_remedies] == [None]
    cluster.findings[:] = [outdated]
    arguments = ["doctor", str(cluster.path), "--fix", "conf-differs", "--node", "node2", "--yes"]
    assert main(arguments) == exit_codes.REFUSED
    assert cluster.commands == []
    assert "changes all nodes" in capsys.readouterr().err


def test_fix_leaves_a_directory_alone_where_another_corotui_works(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    remedies = (Remedy("first", "node1", ("one",)),)
    cluster.findings.append(Finding(Severity.ERROR, "host-firewall", "x", node="node1", remedies=remedies))
    with Directory.open(str(cluster.path)).lock():
        assert main(["doctor", str(cluster.path), "--fix", "host-firewall", "--yes"]) == exit_codes.REFUSED
    assert cluster.commands == []


def test_a_finding_that_only_an_operator_can_fix_is_refused(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    remedies = (Remedy("open it", manual="Open UDP 5405 in the security group."),)
    cluster.findings.append(Finding(Severity.ERROR, "silent-drop", "x", node="node1", remedies=remedies))
    assert main(["doctor", str(cluster.path), "--fix", "silent-drop", "--yes"]) == exit_codes.REFUSED
    assert "Open UDP 5405 in the security group." in capsys.readouterr().err


@pytest.fixture
def recorded(tmp_path: Path) -> Path:
    """The cluster directory of the recorded nodes."""
    directory = Directory.create(str(tmp_path / "ring"), "ring")
    for node in CLUSTER.nodes:
        directory.add_node(Node(node.name, node.host))
    (directory.path / "corosync.conf").write_bytes(conf_of(recorded_nodes()["node1"]))
    return directory.path


@pytest.mark.parametrize("name", ["report.html", "report.json"])
def test_a_report_is_written_and_judged_without_nodes(
    name: str, recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    nodes = recorded_nodes()
    nodes["node3"].stopped(active="failed", result="exit-code", status=18)
    use(connect=FakeConnections(nodes))
    shared = tmp_path / "shared"  # as /tmp
    shared.mkdir()
    shared.chmod(0o1777)
    (shared / name).symlink_to(tmp_path / "elsewhere")
    file = shared / name
    assert main(["report", str(recorded), "-o", str(file), "--json"]) == 0
    written = json.loads(capsys.readouterr().out)
    assert (written["bytes"], written["missing"]) == (file.stat().st_size, [])
    assert file.lstat().st_mode & 0o777 == 0o600
    assert [each.name for each in shared.iterdir()] == [name]
    assert not (tmp_path / "elsewhere").exists()
    use(connect=FakeConnections(down=nodes))
    assert main(["doctor", "--from", str(file), "--json"]) == 1
    found = json.loads(capsys.readouterr().out)["findings"]
    assert (found[0]["code"], found[0]["node"]) == ("daemon-stopped", "node3")
    assert main(["doctor", "--from", str(file)]) == 1
    assert capsys.readouterr().out.startswith("ring, 3 nodes, as of 20")


def test_a_report_names_the_nodes_that_it_lacks(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    use(connect=FakeConnections(recorded_nodes(), down=["node2"]))
    assert main(["report", str(recorded), "-o", str(tmp_path / "x.json")]) == 3
    assert "could not be reached: node2." in capsys.readouterr().err


@pytest.mark.parametrize("option", [["--fix", "y"], ["--prove"], ["--at", "03:12"]])
def test_what_needs_the_nodes_is_refused_for_a_report(option: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["doctor", "--from", "x", *option]) == 2
    assert f"{option[0]} needs the nodes" in capsys.readouterr().err


def test_a_report_has_what_was_changed_and_how_the_ring_went(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory, now = Directory.open(str(recorded)), time.time()
    with Journal(directory) as journal:
        run = journal.begin("Rollout to 3 nodes", {})
        journal.add_entries(run, "test", ProgressState.FAILED, ["node2"], "corosync refuses it")
        journal.end(run, RunState.UNDONE)
        GenerationStore(directory, journal).add((recorded / "corosync.conf").read_bytes())
    with RingHistory(directory) as history:
        left = legacy_event(now - 60, "node3 left", detail="2 members, quorum kept")
        history.write(HistoryEntry(Watched(now - 90, now - 30, now - 30), events=(left,)))
    use(connect=FakeConnections(recorded_nodes()))
    file = tmp_path / "x.json"
    assert main(["report", str(recorded), "-o", str(file)]) == 0
    told = read_document(file.read_bytes(), "x").history
    assert {change.what: change.details for change in told} == {
        "Rollout to 3 nodes: undone": ("test failed on node2: corosync refuses it",),
        "corosync.conf, generation 1: the first one: 3 nodes": (),
        "node3 left": ("2 members, quorum kept",),
    }
    assert told[-1].what == "node3 left"


def test_a_file_that_cannot_be_written_is_said(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    use(connect=FakeConnections(recorded_nodes()))
    assert main(["report", str(recorded), "-o", str(tmp_path / "missing" / "x.json")]) == 1
    assert "No such file or directory" in capsys.readouterr().err
