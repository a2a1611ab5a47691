"""One store of approvals for all commands of cluster.toml, and the prompts of both interfaces."""

import argparse
import hashlib
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from corotui.cli import gate, prompts
from corotui.cli.output import Output
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import ClientProbe, Cluster, ServiceChecks
from corotui.cluster.operator_commands import CommandKind, OperatorCommand, commands_in, commands_of_probe
from corotui.console.dialogs.approval import ApprovalDialog
from corotui.directory import approvals
from corotui.directory.known_clusters import user_state_folder
from corotui.errors import RefusedError, UsageError
from corotui.monitor.services.client_probe import configured_probe
from corotui.workflow.changes.command_approvals import CommandApprovals, require_shown_whole
from corotui.workflow.changes.fix_plan import FixPlan
from tests.support import overviews
from tests.support.open_console import console

TEXT = "pg_isready -h 10.0.0.9; touch /tmp/second\necho `corotui status`"
SERVICE = ServiceChecks("db", ready="same", probe_command="same", rebuild="same", check="same")
REBUILD = Remedy("rebuild", "node1", ("sh",), rebuilds="db", rebuild_text=TEXT)
PLAN = FixPlan((Finding(Severity.ERROR, "data-diverged", "x", remedies=(REBUILD,), basis=SEEN),))


KEYS = {"check", "ready", "probe_command", "rebuild"}


@pytest.mark.parametrize("kind", sorted(map(CommandKind, KEYS)))
def test_approval_of_one_key_approves_no_other_key_with_the_same_text(tmp_path, kind: CommandKind) -> None:
    approvals.approve(tmp_path, "db", "same", kind)
    pending = approvals.unapproved(tmp_path, commands_in([SERVICE]))
    assert {command.kind for command in pending} == KEYS - {kind}


def test_approval_in_the_format_of_0_6_0_stays_valid(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    subject = f"{tmp_path.resolve()}\nweb\n".encode()
    folder = user_state_folder() / "approved-checks"
    folder.mkdir(parents=True, mode=0o700)
    record = folder / hashlib.sha256(subject).hexdigest()[:32]
    record.write_bytes(subject + hashlib.sha256(b"true").hexdigest().encode() + b"\n")
    record.chmod(0o600)
    assert approvals.is_approved(tmp_path, "web", "true")


def test_guard_gets_no_text_of_an_unapproved_readiness_command(tmp_path) -> None:
    cluster = Cluster("c", services=(SERVICE, replace(SERVICE, name="web")))
    approvals.approve(tmp_path, "web", "same", CommandKind.READY)
    assert approvals.runnable_ready_commands(tmp_path, cluster) == {"db": "", "web": "same"}


def test_only_probe_commands_of_the_directory_need_approval() -> None:
    probe = configured_probe([ServiceChecks("web", probe="h:80"), SERVICE])
    assert commands_of_probe(probe) == (OperatorCommand("db", CommandKind.PROBE, "same"),)
    assert commands_of_probe(ClientProbe(command="typed")) == ()


@pytest.mark.parametrize("kind", CommandKind)
def test_command_with_a_part_that_would_be_hidden_cannot_be_approved(kind: CommandKind) -> None:
    with pytest.raises(UsageError):
        require_shown_whole(OperatorCommand("db", kind, f"true\necho {'0123456789abcdef' * 16}"))


async def run_plan(tmp_path, monkeypatch, answers: list[str], *, yes: bool = False) -> AsyncMock:
    prompt = AsyncMock(side_effect=answers)
    for module in (gate, prompts):
        monkeypatch.setattr(module, "has_terminal", lambda: True)
        monkeypatch.setattr(module, "prompt_text", prompt)
    workflow = SimpleNamespace(state=SimpleNamespace(cluster=Cluster("c")))
    workflow.approvals = CommandApprovals(workflow, SimpleNamespace(path=tmp_path))
    execute = AsyncMock()
    with closing(gate.Gate(workflow, argparse.Namespace(yes=yes), Output(json=False))) as opened:
        await opened.run(AsyncMock(return_value=gate.Change(PLAN, execute)))
    assert prompt.await_count == len(answers)
    return execute


async def test_terminal_shows_the_whole_command_and_prompts_for_it_only_once(tmp_path, monkeypatch, capsys) -> None:
    (await run_plan(tmp_path, monkeypatch, ["y", "y"])).assert_awaited_once()
    assert "".join(f"    {line}\n" for line in TEXT.split("\n")) in capsys.readouterr().err
    (await run_plan(tmp_path, monkeypatch, [], yes=True)).assert_awaited_once()


@pytest.mark.parametrize(("answers", "yes"), [(["n"], False), ([], True)])
async def test_neither_a_refusal_nor_yes_approves(tmp_path, monkeypatch, answers: list[str], yes: bool) -> None:
    with pytest.raises(RefusedError):
        await run_plan(tmp_path, monkeypatch, answers, yes=yes)
    assert approvals.unapproved(tmp_path, PLAN.operator_commands)


async def test_console_approves_a_long_command_only_after_its_end_was_shown() -> None:
    command = OperatorCommand("db", CommandKind.READY, "\n".join([*["true"] * 60, "touch /tmp/last"]))
    answers = []
    async with console(overviews.database()) as ui:
        ui.app.push_screen(ApprovalDialog([command]), answers.append)
        await ui.until(lambda: "(61 lines)" in ui.words)
        for _ in range(20):
            if "touch /tmp/last" in ui.words:
                break
            await ui.press("y")
            assert not answers
        await ui.press("y")
        await ui.until(lambda: answers == [True])
