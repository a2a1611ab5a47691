"""The way from a fresh clone to a virtual environment. Nothing is installed here."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from corotui import bootstrap


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        ("asked: $*", "install -q -e {}\n"),
        (
            "ERROR: No matching distribution found for tomlkit",
            "run .ci/package where it does, and bring dist/corotui.pyz",
        ),
    ],
)
def test_a_fresh_clone_needs_no_library_to_begin_its_installation(tmp_path: Path, answer: str, said: str) -> None:
    """The Python of its environment says this, and does nothing."""
    ignored = shutil.ignore_patterns("__pycache__")
    shutil.copytree(bootstrap.CHECKOUT / "corotui", tmp_path / "corotui", ignore=ignored)
    shutil.copy(bootstrap.CHECKOUT / "pyproject.toml", tmp_path)
    (programs := tmp_path / ".venv" / "bin").mkdir(parents=True)
    for name in ("pip", "python"):
        (programs / name).write_text(f'#!/bin/sh\necho "{answer}" >&2\nexit 1\n')
        (programs / name).chmod(0o755)
    start = f"""
import runpy, sys
sys.path.insert(0, {str(tmp_path)!r})
sys.argv[1:] = ["practice"]
runpy.run_module("corotui", run_name="__main__", alter_sys=True)
"""
    bare = [sys.executable, "-I", "-S", "-c", start]
    done = subprocess.run(bare, capture_output=True, text=True, timeout=60, check=False)
    assert said.format(tmp_path) in done.stderr, done.stderr
    assert "Traceback" not in done.stderr


def test_without_a_registry_nothing_is_made(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path / ".venv")
    monkeypatch.setattr(bootstrap, "_run", lambda *_: pytest.fail("too late"))
    monkeypatch.setattr(bootstrap, "_can_make_environments", lambda: True)
    for name, value in (("PIP_CONFIG_FILE", os.devnull), ("PIP_NO_INDEX", "1"), ("PIP_FIND_LINKS", str(tmp_path))):
        monkeypatch.setenv(name, value)
    with pytest.raises(SystemExit):
        bootstrap.run_in_venv("corotui", ["--yes"], packages=["one-that-is-missing"])
    assert "pip reaches no package registry" in capsys.readouterr().err


def test_an_environment_that_was_left_without_pip_needs_the_package_too(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`python3 -m venv` of a Debian without python3-venv fails, and leaves a Python there."""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "python").touch()
    asked: list[str] = []

    def install(names: list[str], *, yes: bool) -> None:
        asked.extend(names)
        raise SystemExit

    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(bootstrap, "_can_make_environments", lambda: False)
    monkeypatch.setattr(bootstrap, "_install_packages", install)
    monkeypatch.setattr(bootstrap, "_run", lambda *_: pytest.fail("it cannot be made yet"))
    with pytest.raises(SystemExit):
        bootstrap.run_in_venv("corotui", [])
    assert asked == ["python3-venv"]


@pytest.mark.parametrize(
    ("user", "is_writable", "said"),
    [(1000, True, "sudo python3 -m corotui practice --nodes 4"), (0, False, "pipx install")],
)
def test_what_cannot_go_on_is_said_before_anything_is_installed(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    user: int,
    is_writable: bool,
    said: str,
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(os, "geteuid", lambda: user)
    monkeypatch.setattr(os, "access", lambda *_: is_writable)
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: pytest.fail("too late"))
    with pytest.raises(SystemExit) as ended:
        bootstrap.run_in_venv("corotui", ["practice", "--nodes", "4"])
    assert ended.value.code == 4
    assert said in capsys.readouterr().err


def test_what_another_user_has_set_up_is_left_to_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(os, "access", lambda path, _: path != tmp_path)
    monkeypatch.setattr(subprocess, "run", lambda *_, **__: pytest.fail("too late"))
    with pytest.raises(SystemExit) as ended:
        bootstrap.run_in_venv("corotui", [])
    assert ended.value.code == 4
    assert f"You may not write to {tmp_path}" in capsys.readouterr().err


def test_what_sudo_sets_up_belongs_to_whom_the_clone_belongs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Else they could not update it."""
    (tmp_path / ".venv" / "bin").mkdir(parents=True)
    (tmp_path / ".venv" / "bin" / "pip").touch()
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


@pytest.mark.parametrize("left_by", [EOFError, KeyboardInterrupt])
def test_who_leaves_the_question_installs_nothing(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], left_by: type[BaseException]
) -> None:
    def leave(_: str) -> str:
        raise left_by

    monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", leave)
    monkeypatch.setattr("shutil.which", lambda name: f"/usr/bin/{name}")
    with pytest.raises(SystemExit) as ended:
        bootstrap._install_packages(["tmux"], yes=False)
    assert ended.value.code == 4
    assert capsys.readouterr().err.endswith("Nothing was installed.\n")


def test_no_package_asks_behind_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    ran: list[list[str]] = []
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr("shutil.which", lambda name: f"/usr/bin/{name}")
    monkeypatch.setattr(bootstrap, "_run", lambda words, _: ran.append(list(words)))
    bootstrap._install_packages(["tmux"], yes=True)
    assert [words[:4] for words in ran] == [["sudo", "env", "DEBIAN_FRONTEND=noninteractive", "apt-get"]] * 2
