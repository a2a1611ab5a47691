"""Tests that an unsuitable host is refused with a reason and without changes."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.cli.main import main
from corotui.errors import NOTHING_CHANGED, RefusedError
from corotui.practice import host_requirements

AS_ROOT = pytest.mark.root(reason="tests the capabilities of root")


def corotui(*before: str, state: Path) -> subprocess.CompletedProcess[str]:
    words = [*before, sys.executable, "-m", "corotui", "practice", "up", "--name", "never"]
    environment = {**os.environ, "COROTUI_PRACTICE_STATE": str(state)}
    return subprocess.run(words, env=environment, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)


@AS_ROOT
@pytest.mark.parametrize("capability", ["sys_admin", "net_admin"])
def test_practice_up_refuses_to_run_if_root_lacks_a_required_capability(tmp_path: Path, capability: str) -> None:
    drop = ["setpriv", f"--bounding-set=-{capability}", f"--inh-caps=-{capability}"]
    done = corotui(*drop, state=tmp_path / "state")
    assert done.returncode == 4
    assert "Operation not permitted" in done.stderr  # the output of the failed probe
    assert NOTHING_CHANGED in done.stderr
    assert not (tmp_path / "state").exists()


@pytest.mark.root
def test_ensure_requirements_refuses_unprivileged_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    (reason,) = host_requirements.obstacles()
    assert "sudo" in reason
    with pytest.raises(RefusedError) as refused:
        host_requirements.ensure_requirements(confirm=lambda question: True)
    assert refused.value.what == reason


def test_host_requirements_check_reports_non_linux_platform(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    (reason,) = host_requirements.obstacles()
    assert "darwin" in reason


@pytest.mark.parametrize("action", ["up", "drill", "heal"])
def test_non_linux_error_does_not_suggest_sudo(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], action: str
) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(os, "access", lambda path, mode: mode == os.F_OK)
    assert main(["practice", action, "--name", "never"]) == 4
    output = capsys.readouterr().err
    assert "darwin" in output
    assert "sudo" not in output


class Packages:
    """A fake host with missing programs. Installing them succeeds only after `apt-get update`."""

    def __init__(self) -> None:
        self.missing = {"debootstrap", "systemd-nspawn"}
        self.commands: list[str] = []

    def find(self, program: str) -> str | None:
        return None if program in self.missing else program

    def run(self, words: list[str], **options: object) -> subprocess.CompletedProcess[bytes]:
        self.commands.append(words[2])
        if "apt-get -q update" in " ".join(words):
            self.missing.clear()
        return subprocess.CompletedProcess(words, 100 if self.missing else 0, b"", b"")


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Packages:
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path / "state"))
    machine = Packages()
    monkeypatch.setattr(host_requirements, "obstacles", list)
    monkeypatch.setattr(host_requirements, "find_program", machine.find)
    monkeypatch.setattr(host_requirements, "run", machine.run)
    return machine


def test_missing_packages_are_installed_after_one_prompt(machine: Packages) -> None:
    questions: list[str] = []
    host_requirements.ensure_requirements(confirm=lambda question: not questions.append(question))
    (question,) = questions
    assert "debootstrap systemd-container" in question
    assert machine.commands == ["-y", "update", "-y"]
    assert host_requirements.unmet_requirements() == []


@pytest.mark.parametrize("apt", [True, False])
def test_missing_packages_that_are_not_installed_cause_error_with_install_command(machine: Packages, apt: bool) -> None:
    if not apt:
        machine.missing.add("apt-get")
    with pytest.raises(RefusedError, match=r"apt-get install debootstrap systemd-container.*--yes"):
        host_requirements.ensure_requirements(confirm=lambda question: not apt)
    assert machine.commands == []
