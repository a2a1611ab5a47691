"""The verbs around a rollout: text, exit codes, signals; the work itself is tested on nodes."""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.cli import plan_output
from corotui.cli.commands.qdevice import print_plan, print_status
from corotui.cli.main import main
from corotui.cli.output import Output
from corotui.cli.session import exit_code, print_outcome, stop_on_signals
from corotui.cluster.events import Note
from corotui.cluster.model import Node
from corotui.directory import Directory
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import Ring
from corotui.ring.qdevice import find_qdevice_faults
from corotui.rollout.history.journal import Journal, interrupted_rollout
from corotui.rollout.model import NodePlan, Outcome, Plan, RolloutStatus
from corotui.rollout.overrides import Refusal
from corotui.rollout.qdevice.plan import QdevicePlan, QdeviceStep
from corotui.workflow import earlier_files
from corotui.workflow.fix_plan import FixPlan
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
def test_exit_codes(result: RolloutStatus, ring: Ring | None, code: int) -> None:
    assert exit_code(Outcome(result, "x", ring=ring)) == code


def test_an_outcome_in_words(capsys: pytest.CaptureFixture[str]) -> None:
    print_outcome(
        Output(json=False),
        Outcome(
            RolloutStatus.FAILED,
            "No ring.",
            problems={"b": "does not see a"},
            recent_logs={"b": ("its log",)},
            next_step="Look.",
        ),
    )
    assert capsys.readouterr().err == "No ring.\n  b: does not see a\n      its log\nLook.\n"


def test_quiet_says_the_result(capsys: pytest.CaptureFixture[str]) -> None:
    outcome = Outcome(RolloutStatus.DONE, "One ring.", ring=HEALTHY, revert="`corotui restore`")
    print_outcome(Output(json=False, quiet=True), outcome)
    assert capsys.readouterr().err == "One ring.\n"


def test_an_intent_in_words(capsys: pytest.CaptureFixture[str]) -> None:
    plan = Plan(
        "db",
        b"",
        "",
        (NodePlan("a", diff="+x"), NodePlan("b", diff="+x"), NodePlan("c")),
        warnings=("b is not named.",),
        failed_checks=(Refusal("pacemaker", "Pacemaker runs there.", "a", "Move it."),),
    )
    plan_output.print_plan(Output(json=False), FixPlan(rollout=plan, summary=("Write it.",), commands=(("a", "true"),)))
    out = capsys.readouterr().out
    assert out.splitlines()[0] == "✗ a: Pacemaker runs there. Move it."
    assert "corosync.conf on a, b:\n+x" in out
    assert "a          $ true" in out


def test_nothing_to_do_in_words_and_as_a_document(capsys: pytest.CaptureFixture[str]) -> None:
    nothing = FixPlan(rollout=Plan("db", b"", "", ()))
    plan_output.print_plan(Output(json=False), nothing)
    assert capsys.readouterr().out == "Nothing to change.\n"
    assert plan_output.plan_document(nothing)["empty"] is True


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
async def test_a_signal_asks_to_stop_and_ends_nothing(number: signal.Signals) -> None:
    asked = asyncio.Event()
    with stop_on_signals(asked.set, Output(json=False)) as interrupted:
        assert not interrupted()
        os.kill(os.getpid(), number)
        os.kill(os.getpid(), number)
        await asked.wait()
        assert interrupted()


def test_work_goes_on_when_nobody_listens(monkeypatch: pytest.MonkeyPatch) -> None:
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
    """A directory with a rollout whose third node went away for ever, and the workflow's way to the other two."""
    crashed = [sys.executable, "-m", "tests.support.rollout.crashing_rollout", str(directory.path.parent)]
    words = [*crashed, "commit", "done", "node1"]
    assert subprocess.run(words, input=conf, capture_output=True, check=False).returncode == DEAD
    use(connect=FakeConnections(machines, down=["node3"]), gather_facts=gatherer(facts))
    return directory


def test_a_rollout_is_forgotten_only_after_saying_what_is_left(interrupted: Directory, run: CommandLine) -> None:
    run("recover", interrupted.path, code=3)
    said = run("recover", interrupted.path, "--forget", code=4).err
    assert "node1: /etc/corosync/authkey is the new one, /etc/corosync/corosync.conf is the new one" in said
    assert "node3: it does not answer (no route), so what is there is not known." in said
    assert interrupted_rollout(interrupted)

    last = run.json("recover", interrupted.path, "--forget", "--yes", "--why", "node3 burnt down")
    assert last["result"] == "forgotten"
    assert set(last["missing"]) == {"node1", "node2", "node3"}
    with Journal(interrupted) as journal:
        assert [*journal.database.execute("SELECT why FROM forgotten")] == [("node3 burnt down",)]
    assert "No rollout was interrupted." in run("recover", interrupted.path, "--forget", "--yes").err


def test_recover_names_a_damaged_journal(
    interrupted: Directory, machines: dict[str, Machine], conf: bytes, capsys: pytest.CaptureFixture[str]
) -> None:
    """Only it knew of the interrupted rollout, and another verb may have set it aside before."""
    use(connect=FakeConnections(machines), gather_facts=gatherer(facts))
    (interrupted.state_dir / "state.db-wal").unlink(missing_ok=True)
    (interrupted.state_dir / "state.db").write_bytes(b"not a database " * 1000)
    main(["status", str(interrupted.path)])
    (damaged,) = interrupted.state_dir.glob("state.db.damaged-*[0-9]")
    assert damaged.name in capsys.readouterr().err
    before, changed = interrupted.read_conf(), conf.replace(b"totem {", b"totem {\n    token: 5000", 1)
    earlier_files.replace_files(interrupted, (interrupted.cluster_toml.read_bytes(), changed))
    for options in (["recover", "--forget", "--yes", "--quiet"], ["recover", "--quiet"], ["plan"]):
        assert main([*options, str(interrupted.path)]) == 0
        said = "".join(capsys.readouterr())
        assert str(damaged) in said
        assert "No rollout was interrupted" not in said
    assert interrupted.read_conf() == before
    assert main(["apply", "--yes", str(interrupted.path)]) == 0
    assert main(["recover", str(interrupted.path)]) == 0
    assert "No rollout was interrupted" in capsys.readouterr().err


RING = merge_views([node_view(name) for name in NAMES], ExpectedRing(NAMES))
PLAN = QdevicePlan(
    "add",
    "db",
    "arbiter",
    NAMES,
    b"secret: file",
    "lms",
    "3 nodes have no equal halves",
    ("Now: 3 of 3 votes, 2 needed.",),
    (QdeviceStep("service", "node1", "It is started.", "systemctl start x", "none", "it is stopped"),),
    ("The line two_node goes out.",),
)


def test_a_node_cannot_be_the_qnetd_host(tmp_path: Path, run: CommandLine) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    directory.add_node(Node("node1", "10.0.0.1"))
    for host in ("10.0.0.1", "root@10.0.0.1", "node1"):
        assert "is a node of this cluster" in run("qdevice", "add", host, directory.path, code=2).err


def test_the_plan_has_numbers_steps_risk_and_way_back(capsys: pytest.CaptureFixture[str]) -> None:
    print_plan(Output(json=False), PLAN)
    text = capsys.readouterr().out
    for words in (
        "Algorithm lms: 3 nodes have no equal halves.",
        "Now: 3 of 3 votes, 2 needed.",
        "The line two_node goes out.",
        "1. node1: It is started.",
        "$ systemctl start x",
        "risk: none; rollback: it is stopped",
    ):
        assert words in text
    print_plan(Output(json=True), PLAN)
    document = json.loads(capsys.readouterr().out)
    assert (document["algorithm"], document["steps"][0]["undo"]) == ("lms", "it is stopped")
    assert "secret" not in json.dumps(document)


def test_status_has_a_line_for_each_node(capsys: pytest.CaptureFixture[str]) -> None:
    reports = qdevice_reports("qdevice-stopped")
    findings = find_qdevice_faults(reports, "qdev", NAMES)
    print_status(Output(json=False), reports, RING, findings, "It was interrupted.")
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "qdevice lms on 10.77.1.4:5403, TLS on"
    assert lines[2].split() == ["node1", "active", "Connected", "cast", "2126-11-24"]
    assert lines[3].split() == ["node2", "inactive", "—", "not", "cast", "2126-11-24"]
    assert "! It was interrupted." in lines
    assert any("(inactive) on node2" in line for line in lines)
    print_status(Output(json=True), reports, RING, findings, "")
    document = json.loads(capsys.readouterr().out)
    assert [finding["code"] for finding in document["findings"]] == ["qdevice-not-running"]


def test_status_without_a_device(capsys: pytest.CaptureFixture[str]) -> None:
    print_status(Output(json=False), qdevice_reports("no-device"), RING, (), "")
    assert capsys.readouterr().out.splitlines() == ["There is no quorum device."]
