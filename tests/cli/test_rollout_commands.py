"""Output, exit codes and signal handling of the rollout commands. tests/nodes/ tests the rollouts themselves."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.changes.config.model import Plan
from corotui.changes.quorum_device.plan import QdevicePlan, QdeviceStep
from corotui.cli import plan_output
from corotui.cli.commands.qdevice import print_plan, print_status
from corotui.cli.main import main
from corotui.cli.outcome import exit_code, print_outcome
from corotui.cli.output import Output
from corotui.cli.session import stop_on_signals
from corotui.cluster.events import Note
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Refusal
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import Journal, interrupted_rollout
from corotui.engine.status import RolloutStatus
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring
from corotui.monitor.quorum_device.qdevice import find_qdevice_faults
from corotui.ssh.lock import RECORD_FOLDER
from corotui.workflow.changes import earlier_files
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.state_store import StateStore
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.qdevice_outputs import NAMES, qdevice_reports
from tests.support.ring_outputs import node_view
from tests.support.rollout.crashing_rollout import DEAD
from tests.support.rollout.machines import Machine
from tests.support.states import facts

HEALTHY = Ring(True, True, 3, ("a", "b", "c"), ())
SPLIT = Ring(False, False, 3, (), ())


@pytest.mark.parametrize(
    ("result", "ring", "code"),
    [
        (RolloutStatus.DONE, HEALTHY, 0),
        (RolloutStatus.NOTHING, HEALTHY, 0),
        (RolloutStatus.NOTHING, None, 0),
        (RolloutStatus.NOTHING, SPLIT, 1),
        (RolloutStatus.FAILED, SPLIT, 1),
        (RolloutStatus.FAILED, None, 1),
        (RolloutStatus.UNDONE, None, 0),
        (RolloutStatus.UNDONE, HEALTHY, 0),
        (RolloutStatus.UNDONE, SPLIT, 1),
        (RolloutStatus.FORGOTTEN, None, 0),
        (RolloutStatus.INTERRUPTED, None, 130),
    ],
)
def test_outcome_determines_exit_code(result: RolloutStatus, ring: Ring | None, code: int) -> None:
    assert exit_code(Outcome(result, "x", ring=ring)) == code


def test_print_outcome_lists_problems_logs_and_next_step(capsys: pytest.CaptureFixture[str]) -> None:
    print_outcome(
        Output(json=False),
        Outcome(
            RolloutStatus.FAILED,
            "No quorum.",
            problems={"b": "does not see a"},
            recent_logs={"b": ("its log",)},
            next_step="Run the doctor.",
        ),
    )
    assert capsys.readouterr().err == "No quorum.\n  b: does not see a\n      its log\nRun the doctor.\n"


def test_quiet_option_prints_the_result_without_the_revert_hint(capsys: pytest.CaptureFixture[str]) -> None:
    outcome = Outcome(RolloutStatus.DONE, "The cluster is healthy.", ring=HEALTHY, revert="`corotui restore`")
    print_outcome(Output(json=False, quiet=True), outcome)
    assert capsys.readouterr().err == "The cluster is healthy.\n"


def verbose_output() -> Output:
    out = Output(json=False)
    out.verbose = True
    return out


def test_print_plan_shows_refusals_diffs_and_commands(capsys: pytest.CaptureFixture[str]) -> None:
    plan = Plan(
        "db",
        b"",
        "",
        (NodePlan("a", diff="+x"), NodePlan("b", diff="+x"), NodePlan("c")),
        warnings=("b has no name.",),
        failed_checks=(Refusal("pacemaker", "Pacemaker is running.", "a", "Move it."),),
    )
    plan_output.print_plan(
        verbose_output(), FixPlan(rollout=plan, summary=("Write it.",), commands=(("a", "true"),)), is_preview=True
    )
    out = capsys.readouterr().out
    assert "✗ a: Pacemaker is running. Move it." in out.splitlines()
    assert "corosync.conf on a, b:\n+x" in out
    assert "a $ true" in out


def test_empty_plan_is_reported_in_text_and_json(capsys: pytest.CaptureFixture[str]) -> None:
    nothing = FixPlan(rollout=Plan("db", b"", "", ()))
    plan_output.print_plan(Output(json=False), nothing)
    assert capsys.readouterr().out == "Nothing to change.\n"
    assert plan_output.plan_document(nothing)["empty"] is True


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
async def test_signal_requests_a_graceful_stop_instead_of_terminating_the_process(number: signal.Signals) -> None:
    store = StateStore()
    with stop_on_signals(store, Output(json=False)) as interrupted:
        assert not interrupted()
        os.kill(os.getpid(), number)
        os.kill(os.getpid(), number)
        await store.stop_request.wait()
        assert interrupted()


def test_closed_output_pipe_does_not_interrupt_a_cluster_change(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    out = Output(json=True)
    with os.fdopen(writer, "w") as closed_pipe:
        monkeypatch.setattr("sys.stdout", closed_pipe)
        with pytest.raises(BrokenPipeError):
            out.event(Note(text="a"))
        out.ignore_write_errors = True
        out.event(Note(text="b"))
        out.flush()


@pytest.fixture
def interrupted(machines: dict[str, Machine], directory: Directory, conf: bytes) -> Directory:
    """A cluster directory with an interrupted rollout. node3 is permanently down, and the other nodes are reachable."""
    crashed = [sys.executable, "-m", "tests.support.rollout.crashing_rollout", str(directory.path.parent)]
    words = [*crashed, "commit", "done", "node1"]
    assert subprocess.run(words, input=conf, capture_output=True, check=False).returncode == DEAD
    use(connect=FakeConnections(machines, down=["node3"]), gather_facts=gatherer(facts))
    return directory


def test_recover_with_forget_option_shows_node_states_and_requires_confirmation(
    interrupted: Directory, run: CommandLine
) -> None:
    run("recover", "--yes", interrupted.path, code=3)
    output = run("recover", interrupted.path, "--forget", code=4).err
    states = {line.split()[0].rstrip(":"): line for line in output.splitlines()}
    assert all(path in states["node1"] for path in ("/etc/corosync/authkey", "/etc/corosync/corosync.conf"))
    assert states["node1"].count("new") == 2
    assert "no route" in states["node3"]
    assert interrupted_rollout(interrupted)

    last = run.json("recover", interrupted.path, "--forget", "--yes", "--why", "node3 was destroyed")
    assert last["result"] == "forgotten"
    assert set(last["missing"]) == {"node1", "node2", "node3"}
    with Journal(interrupted) as journal:
        assert [*journal.database.execute("SELECT why FROM forgotten")] == [("node3 was destroyed",)]
    assert run.json("recover", interrupted.path, "--forget", "--yes")["result"] == RolloutStatus.NOTHING


def test_recover_reports_damaged_journal(
    interrupted: Directory, machines: dict[str, Machine], conf: bytes, capsys: pytest.CaptureFixture[str]
) -> None:
    """The damaged journal was the only record of the rollout, and an earlier command may have renamed it."""
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))
    for machine in machines.values():  # as after a rollout of an earlier release
        shutil.rmtree(machine.root / RECORD_FOLDER[1:])
    (interrupted.state_dir / "state.db-wal").unlink(missing_ok=True)
    (interrupted.state_dir / "state.db").write_bytes(b"not a database " * 1000)
    main(["status", str(interrupted.path)])
    (damaged,) = interrupted.state_dir.glob("state.db.damaged-*[0-9]")
    assert damaged.name in capsys.readouterr().err
    before = interrupted.read_conf()
    changed = conf.replace(b"totem {", b"totem {\n    token: 5000", 1)
    earlier_files.replace_files(interrupted, (interrupted.cluster_toml.read_bytes(), changed))
    outputs = []
    for options in (["recover", "--forget", "--yes", "--quiet"], ["recover", "--quiet"], ["plan"]):
        assert main([*options, str(interrupted.path)]) == 0
        output = "".join(capsys.readouterr())
        assert str(damaged) in output
        outputs.append(output)
    assert interrupted.read_conf() == before
    assert main(["apply", "--yes", str(interrupted.path)]) == 0
    capsys.readouterr()
    assert main(["recover", "--yes", "--json", str(interrupted.path)]) == 0
    outcome = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert outcome["result"] == RolloutStatus.NOTHING
    assert damaged.name not in outcome["what"]
    assert not any(outcome["what"] in earlier for earlier in outputs)


RING = merge_views([node_view(name) for name in NAMES], ExpectedRing(NAMES))
PLAN = QdevicePlan(
    "add",
    "db",
    "arbiter",
    NAMES,
    b"secret: file",
    "lms",
    "the number of nodes is odd",
    ("Now: 3 of 3 votes, 2 needed.",),
    (QdeviceStep("service", "node1", "Start the service.", "systemctl start x", "none", "stop the service"),),
    ("two_node will be removed.",),
)


def test_qdevice_add_rejects_cluster_node_as_host(tmp_path: Path, run: CommandLine) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    directory.add_node(Node("node1", "10.0.0.1"))
    for host in ("10.0.0.1", "root@10.0.0.1", "node1"):
        assert "qnetd" in run("qdevice", "add", host, directory.path, code=2).err


def test_qdevice_plan_shows_votes_steps_risk_and_rollback(capsys: pytest.CaptureFixture[str]) -> None:
    print_plan(verbose_output(), PLAN)
    text = capsys.readouterr().out
    for words in (
        "lms",
        "the number of nodes is odd",
        "Now: 3 of 3 votes, 2 needed.",
        "two_node will be removed.",
        "1. node1: Start the service.",
        "$ systemctl start x",
        "risk: none; rollback: stop the service",
    ):
        assert words in text
    print_plan(Output(json=True), PLAN)
    document = json.loads(capsys.readouterr().out)
    assert (document["algorithm"], document["steps"][0]["undo"]) == ("lms", "stop the service")
    assert "secret" not in json.dumps(document)


def test_qdevice_status_prints_one_line_per_node(capsys: pytest.CaptureFixture[str]) -> None:
    reports = qdevice_reports("qdevice-stopped")
    findings = find_qdevice_faults(reports, "qdev", NAMES)
    print_status(Output(json=False), reports, RING, findings, "It was interrupted.")
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "qdevice lms on 10.77.1.4:5403, TLS on"
    assert lines[2].split() == ["node1", "active", "Connected", "cast", "2126-11-24"]
    assert lines[3].split() == ["node2", "inactive", "—", "not", "cast", "2126-11-24"]
    assert "! It was interrupted." in lines
    assert any("[qdevice-not-running]" in line and "node2" in line for line in lines)
    print_status(Output(json=True), reports, RING, findings, "")
    document = json.loads(capsys.readouterr().out)
    assert [finding["code"] for finding in document["findings"]] == ["qdevice-not-running"]


def test_qdevice_status_without_device_prints_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    print_status(Output(json=False), qdevice_reports("no-device"), RING, (), "")
    assert capsys.readouterr().out.splitlines() == ["No quorum device is configured."]
