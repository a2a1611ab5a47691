"""Tests for creating the virtual environment in a fresh clone. Nothing is really installed."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from corotui import bootstrap

PIP = f"pip3.{sys.version_info.minor}"


@pytest.mark.parametrize(
    ("python_output", "expected"),
    [
        ("called with: $*", "install -q -e {}\n"),
        ("pins: $PIP_CONSTRAINT", "file://{}/.ci/constraints.txt\n"),
        ("pins: $PIP_BUILD_CONSTRAINT", "file://{}/.ci/constraints.txt\n"),
        (
            "ERROR: No matching distribution found for tomlkit",
            "dist/corotui.pyz",
        ),
    ],
)
def test_fresh_clone_starts_installation_if_dependencies_are_missing(
    tmp_path: Path, python_output: str, expected: str
) -> None:
    """The virtual environment's Python is a stub that prints `python_output` and fails."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(bootstrap.CHECKOUT / "corotui", tmp_path / "corotui", ignore=ignored)
    shutil.copy(bootstrap.CHECKOUT / "pyproject.toml", tmp_path)
    (tmp_path / ".ci").mkdir()
    shutil.copy(bootstrap.PINS, tmp_path / ".ci")
    programs = tmp_path / ".venv" / "bin"
    programs.mkdir(parents=True)
    for name in (PIP, "python"):
        (programs / name).write_text(f'#!/bin/sh\necho "{python_output}" >&2\nexit 1\n')
        (programs / name).chmod(0o755)
    start = f"""
import runpy, sys
sys.path.insert(0, {str(tmp_path)!r})
sys.argv[1:] = ["doctor"]
runpy.run_module("corotui", run_name="__main__", alter_sys=True)
"""
    bare = [sys.executable, "-I", "-S", "-c", start]
    done = subprocess.run(bare, capture_output=True, text=True, timeout=60, check=False)
    assert expected.format(tmp_path) in done.stderr, done.stderr
    assert "Traceback" not in done.stderr


def test_unreachable_registry_exits_before_creating_anything(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path / ".venv")
    monkeypatch.setattr(bootstrap, "_run", lambda *_: pytest.fail("no command may run"))
    monkeypatch.setattr(bootstrap, "_can_make_environments", lambda: True)
    for name, value in (("PIP_CONFIG_FILE", os.devnull), ("PIP_NO_INDEX", "1"), ("PIP_FIND_LINKS", str(tmp_path))):
        monkeypatch.setenv(name, value)
    with pytest.raises(SystemExit):
        bootstrap.run_in_venv("corotui", ["--yes"], packages=["one-that-is-missing"])
    assert "dist/corotui.pyz" in capsys.readouterr().err


def test_bootstrap_installs_python3_venv_package_if_venv_is_incomplete(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On Debian without python3-venv, `python3 -m venv` fails and leaves an environment without pip."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "python").touch()
    requested: list[str] = []

    def install(names: list[str], *, yes: bool) -> None:
        requested.extend(names)
        raise SystemExit

    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(bootstrap, "_can_make_environments", lambda: False)
    monkeypatch.setattr(bootstrap, "_install_packages", install)
    monkeypatch.setattr(bootstrap, "_run", lambda *_: pytest.fail("python3-venv must be installed first"))
    with pytest.raises(SystemExit):
        bootstrap.run_in_venv("corotui", [])
    assert requested == [f"python3.{sys.version_info.minor}-venv"]


@pytest.mark.parametrize(
    ("user", "is_writable", "expected"),
    [(1000, True, f"{sys.executable} -m corotui practice --nodes 4"), (0, False, "pipx install")],
)
def test_missing_permissions_are_refused_before_installation(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    user: int,
    is_writable: bool,
    expected: str,
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: user)
    monkeypatch.setattr(os, "access", lambda *_: is_writable)
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: pytest.fail("no command may run"))
    with pytest.raises(SystemExit) as exited:
        bootstrap.run_in_venv("corotui", ["practice", "--nodes", "4"])
    assert exited.value.code == 4
    assert expected in capsys.readouterr().err


def test_unwritable_venv_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(os, "access", lambda path, _: path != tmp_path)
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: pytest.fail("no command may run"))
    with pytest.raises(SystemExit) as exited:
        bootstrap.run_in_venv("corotui", [])
    assert exited.value.code == 4
    assert str(tmp_path) in capsys.readouterr().err


def test_venv_created_by_root_is_given_to_clone_owner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise, the owner of the clone could not update it."""
    (tmp_path / ".venv" / "bin").mkdir(parents=True)
    (tmp_path / ".venv" / "bin" / PIP).touch()
    (tmp_path / "pyproject.toml").touch()
    ran: list[list[str]] = []
    monkeypatch.setattr(bootstrap, "CHECKOUT", tmp_path)
    monkeypatch.setattr(bootstrap, "VENV", tmp_path / ".venv")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "execv", lambda *_: None)
    monkeypatch.setattr(
        subprocess, "run", lambda words, **_: ran.append(words) or subprocess.CompletedProcess(words, 0, "", "")
    )
    bootstrap.run_in_venv("corotui", [])
    owner = tmp_path.stat()
    assert ran[-1] == ["chown", "-R", f"{owner.st_uid}:{owner.st_gid}", str(tmp_path / ".venv")]


def test_venv_of_an_older_python_is_replaced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bin").mkdir()
    for name in ("pip", "pip3.11", "python"):
        (tmp_path / "bin" / name).touch()
    ran: list[list[str]] = []
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(os, "execv", lambda *_: None)
    monkeypatch.setattr(
        subprocess, "run", lambda words, **_: ran.append(words) or subprocess.CompletedProcess(words, 0, "", "")
    )
    bootstrap.run_in_venv("corotui", [])
    assert [sys.executable, "-m", "venv", "--clear", str(tmp_path)] in ran


@pytest.mark.parametrize("interruption", [EOFError, KeyboardInterrupt])
def test_interrupted_prompt_installs_nothing(
    monkeypatch: pytest.MonkeyPatch, interruption: type[BaseException]
) -> None:
    def interrupt(_: str) -> str:
        raise interruption

    monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", interrupt)
    monkeypatch.setattr("shutil.which", lambda name: f"/usr/bin/{name}")
    monkeypatch.setattr(bootstrap, "_run", lambda *_: pytest.fail("no command may run"))
    with pytest.raises(SystemExit) as exited:
        bootstrap._install_packages(["tmux"], yes=False)
    assert exited.value.code == 4


def test_apt_runs_noninteractively_under_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    ran: list[list[str]] = []
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr("shutil.which", lambda name: f"/usr/bin/{name}")
    monkeypatch.setattr(bootstrap, "_run", lambda words, _: ran.append(list(words)))
    bootstrap._install_packages(["tmux"], yes=True)
    expected = ["sudo", "env", "DEBIAN_FRONTEND=noninteractive", "NEEDRESTART_SUSPEND=1", "apt-get"]
    assert [words[:5] for words in ran] == [expected] * 2
