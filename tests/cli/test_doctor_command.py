"""Output, fix selection and exit codes of `corotui doctor` and `corotui report`."""

import json
import time
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from corotui.cli import doctor_fix, exit_codes
from corotui.cli.diagnosis import print_diagnosis
from corotui.cli.main import main
from corotui.cli.output import Output
from corotui.cluster.basis import SEEN
from corotui.cluster.events import ProgressState
from corotui.cluster.finding import Finding, Remedy, RollOut, Severity
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_datetime
from corotui.diagnosis.doctor.examine import Examination
from corotui.diagnosis.doctor.guidance import Guidance
from corotui.diagnosis.doctor.report import read_document
from corotui.directory.directory import Directory
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal, RunState
from corotui.errors import UsageError
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched
from corotui.monitor.verdict.decide import saved_verdict
from corotui.workflow.diagnosis.doctor import Doctor
from tests.support.doctor_assertions import in_order, nodes_in, numbers_in
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.fake_shell import FakeShell, always
from tests.support.recorded_evidence import CLUSTER, conf_of, recorded_nodes
from tests.support.states import facts

FIREWALL = Finding(Severity.ERROR, "host-firewall", "The firewall on node3 drops UDP 5405.", node="node3", basis=SEEN)
OTHER = replace(FIREWALL, node="node1")
STOPPED = Finding(
    Severity.ERROR,
    "daemon-stopped",
    "x",
    remedies=tuple(Remedy("start", name, ("x",)) for name in ("node1", "node2")),
    basis=SEEN,
)


def printed(capsys: pytest.CaptureFixture[str], *findings: Finding) -> str:
    print_diagnosis(findings, 1.2, Output(json=False))
    return capsys.readouterr().out


def test_warnings_are_printed_after_errors_under_a_heading(capsys: pytest.CaptureFixture[str]) -> None:
    text = printed(
        capsys, FIREWALL, Finding(Severity.WARNING, "not-enabled", "corosync does not start.", node="node1", basis=SEEN)
    )
    errors, _, warnings = text.partition("\n\n")
    heading, first_warning = warnings.splitlines()[:2]
    assert FIREWALL.what in errors
    assert heading.endswith(":")
    assert "not-enabled" in first_warning


def test_doctor_prints_a_success_line_if_there_are_no_findings(capsys: pytest.CaptureFixture[str]) -> None:
    [line] = printed(capsys).splitlines()
    assert line.startswith("✓ ")


@pytest.mark.parametrize(
    ("code", "node", "selected"),
    [
        ("host-firewall", None, [("node3", []), ("node1", [])]),
        ("host-firewall", "node1", [("node1", [])]),
        ("daemon-stopped", None, [(None, ["node1", "node2"])]),
        ("daemon-stopped", "node2", [(None, ["node2"])]),
    ],
)
def test_fix_option_selects_findings_by_code_and_node(
    code: str, node: str | None, selected: list[tuple[str | None, list[str]]]
) -> None:
    chosen = doctor_fix._select_findings((FIREWALL, STOPPED, OTHER), code, node)
    assert [(finding.node, [remedy.node for remedy in finding.chosen_remedies]) for finding in chosen] == selected


@pytest.mark.parametrize(("code", "node"), [("nonsense", None), ("daemon-stopped", "node3")])
def test_fix_option_with_a_code_that_no_finding_has_is_a_usage_error(code: str, node: str | None) -> None:
    with pytest.raises(UsageError, match=f"{code}.*host-firewall.*daemon-stopped"):
        doctor_fix._select_findings((FIREWALL, STOPPED), code, node)


def test_node_option_without_fix_is_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["doctor", "--node", "node2"]) == exit_codes.USAGE
    error = capsys.readouterr().err
    assert "--node" in error
    assert "--fix" in error


@pytest.mark.parametrize(
    ("findings", "code"),
    [
        ((), 0),
        ((Finding(Severity.WARNING, "conf-differs", "x", node="node1", basis=SEEN),), 0),
        ((FIREWALL,), 1),
        ((FIREWALL, Finding(Severity.ERROR, "node-unreachable", "x", node="node1", basis=SEEN)), 3),
    ],
)
def test_exit_code_reflects_worst_finding(findings: tuple[Finding, ...], code: int) -> None:
    assert saved_verdict(findings).exit_code == code


@dataclass
class Cluster:
    """A cluster directory with fake nodes."""

    path: Path
    shells: dict[str, FakeShell]
    findings: list[Finding]

    @property
    def commands(self) -> list[tuple[str, str]]:
        """The (node, command) pairs that ran, without the read-only snapshots and log searches."""
        ran = [(name, command) for name, shell in self.shells.items() for command in shell.commands]
        return [(name, command) for name, command in ran if not command.startswith(("sh -s snapshot", "sh -s logs"))]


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


def test_fix_option_runs_only_the_first_remedy_of_a_finding(cluster: Cluster) -> None:
    remedies = (Remedy("first", "node1", ("one",)), Remedy("second", "node1", ("two",)))
    cluster.findings.append(Finding(Severity.ERROR, "host-firewall", "x", node="node1", remedies=remedies, basis=SEEN))
    assert main(["doctor", str(cluster.path), "--fix", "host-firewall", "--yes"]) == 0
    assert cluster.commands[0] == ("node1", "one")
    assert [(node, line.split()[:3]) for node, line in cluster.commands[1:]] == [
        (node, ["sh", "-s", "note"]) for node in ("node1", "node2")
    ]


@pytest.mark.parametrize(("options", "ran"), [(["--yes"], ["one"]), ([], ["one", "two"])])
def test_next_step_continues_only_with_a_prompt(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, options: list[str], ran: list[str]
) -> None:
    steps = [
        Finding(Severity.WARNING, word, "x", remedies=(Remedy(word, "node1", (word,)),), basis=SEEN)
        for word in ("one", "two")
    ]
    prompts = []

    async def examine(*_: object, **__: object) -> Examination:
        return Examination(tuple(step for step in steps if ("node1", step.code) not in cluster.commands))

    async def prompt(_: object, plan: object, question: str) -> None:
        prompts.append(question)

    first = property(lambda doctor: Guidance("", next(iter(doctor.state.doctor), None)), lambda *_: None)
    use(examine=examine)
    monkeypatch.setattr(Doctor, "guidance", first, raising=False)
    monkeypatch.setattr("corotui.cli.gate.has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.gate.Gate._prompt", prompt)
    main(["doctor", str(cluster.path), "--fix", "next", *options])
    assert [command for _, command in cluster.commands if not command.startswith("sh -s note ")] == ran
    assert len(prompts) == (0 if options else 2)


def test_fix_that_needs_a_rollout_is_refused_with_the_node_option(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    remedies = (Remedy("roll out", action=RollOut()),)
    outdated = Finding(
        Severity.WARNING, "conf-differs", "corosync.conf on node2 differs.", node="node2", remedies=remedies, basis=SEEN
    )
    assert [remedy.node for remedy in outdated.chosen_remedies] == [None]
    cluster.findings[:] = [outdated]
    arguments = ["doctor", str(cluster.path), "--fix", "conf-differs", "--node", "node2", "--yes"]
    assert main(arguments) == exit_codes.REFUSED
    assert cluster.commands == []
    assert "--node" in capsys.readouterr().err


def test_fix_is_refused_while_directory_is_locked(cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    remedies = (Remedy("first", "node1", ("one",)),)
    cluster.findings.append(Finding(Severity.ERROR, "host-firewall", "x", node="node1", remedies=remedies, basis=SEEN))
    with Directory.open(str(cluster.path)).lock():
        assert main(["doctor", str(cluster.path), "--fix", "host-firewall", "--yes"]) == exit_codes.REFUSED
    assert cluster.commands == []


def test_fix_with_only_manual_remedy_is_refused(cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    remedies = (Remedy("open it", manual="Open UDP 5405 in the security group."),)
    cluster.findings.append(Finding(Severity.ERROR, "silent-drop", "x", node="node1", remedies=remedies, basis=SEEN))
    assert main(["doctor", str(cluster.path), "--fix", "silent-drop", "--yes"]) == exit_codes.REFUSED
    assert "Open UDP 5405 in the security group." in capsys.readouterr().err


@pytest.fixture
def recorded(tmp_path: Path) -> Path:
    """A cluster directory for the recorded nodes."""
    directory = Directory.create(str(tmp_path / "ring"), "ring")
    for node in CLUSTER.nodes:
        directory.add_node(Node(node.name, node.host))
    (directory.path / "corosync.conf").write_bytes(conf_of(recorded_nodes()["node1"]))
    return directory.path


@pytest.mark.parametrize("name", ["report.html", "report.json"])
def test_report_file_has_private_permissions_and_can_be_diagnosed_offline(
    name: str, recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    nodes = recorded_nodes()
    nodes["node3"].stopped(active="failed", result="exit-code", status=18)
    use(connect=FakeConnections(nodes))
    shared = tmp_path / "shared"  # world-writable, like /tmp
    shared.mkdir()
    shared.chmod(0o1777)
    (shared / name).symlink_to(tmp_path / "elsewhere")
    file = shared / name
    assert main(["report", str(recorded), "-o", str(file), "--json"]) == 0
    written = json.loads(capsys.readouterr().out)
    assert (written["bytes"], written["missing"]) == (file.stat().st_size, [])
    assert file.lstat().st_mode & 0o777 == 0o600
    assert [entry.name for entry in shared.iterdir()] == [name]
    assert not (tmp_path / "elsewhere").exists()
    use(connect=FakeConnections(down=nodes))
    assert main(["doctor", "--from", str(file), "--json"]) == 1
    found = json.loads(capsys.readouterr().out)["findings"]
    assert (found[0]["code"], found[0]["node"]) == ("daemon-stopped", "node3")
    assert main(["doctor", "--from", str(file)]) == 1
    made_at = read_document(file.read_bytes(), name).made_at
    assert in_order(capsys.readouterr().out.splitlines()[0], "ring", "3", format_datetime(made_at))


def test_report_lists_unreachable_nodes(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    use(connect=FakeConnections(recorded_nodes(), down=["node2"]))
    assert main(["report", str(recorded), "-o", str(tmp_path / "x.json")]) == 3
    assert nodes_in(capsys.readouterr().err.splitlines()[-1]) == ["node2"]


@pytest.mark.parametrize("option", [["--fix", "y"], ["--prove"], ["--at", "03:12"]])
def test_from_option_rejects_options_that_need_a_live_cluster(
    option: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["doctor", "--from", "x", *option]) == 2
    assert option[0] in capsys.readouterr().err


def test_report_includes_rollouts_generations_and_events(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory, now = Directory.open(str(recorded)), time.time()
    with Journal(directory) as journal:
        run = journal.begin("Rollout to 3 nodes", {})
        journal.add_entries(run, "test", ProgressState.FAILED, ["node2"], "corosync rejected the file")
        journal.end(run, RunState.UNDONE)
        GenerationStore(directory, journal).add((recorded / "corosync.conf").read_bytes())
    with RingHistory(directory) as history:
        left = legacy_event(now - 60, "node3 left", detail="2 members, quorum kept")
        history.write(HistoryEntry(Watched(now - 90, now - 30, now - 30), events=(left,)))
    use(connect=FakeConnections(recorded_nodes()))
    file = tmp_path / "x.json"
    assert main(["report", str(recorded), "-o", str(file)]) == 0
    *changes, event = read_document(file.read_bytes(), "x").history
    [rollout] = [change for change in changes if change.details]
    [generation] = [change for change in changes if not change.details]
    assert in_order(rollout.what, "Rollout to 3 nodes", RunState.UNDONE.value)
    [failure] = rollout.details
    assert in_order(failure, "test", "node2", "corosync rejected the file")
    assert numbers_in(generation.what) == [1, 3]
    assert (event.what, event.details) == (left.text, (left.detail,))


@pytest.mark.parametrize("name", ["ssh_key", "cluster.toml", ".corotui/../cluster.toml", ".corotui/state.db"])
def test_report_does_not_replace_a_file_of_the_cluster_directory(recorded: Path, name: str, capsys) -> None:
    use(connect=FakeConnections(recorded_nodes()))
    (recorded / "ssh_key").write_text("a key")
    assert main(["report", str(recorded), "-o", str(recorded / name)]) == 2
    assert "belongs to the cluster directory" in capsys.readouterr().err


def test_writing_report_to_a_missing_directory_prints_the_os_error(
    recorded: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    use(connect=FakeConnections(recorded_nodes()))
    assert main(["report", str(recorded), "-o", str(tmp_path / "missing" / "x.json")]) == 1
    assert "No such file or directory" in capsys.readouterr().err
