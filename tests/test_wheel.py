"""Tests for the wheel and for version numbers."""

import ast
import re
import shutil
import subprocess
import sys
import zipfile
from email import message_from_bytes
from pathlib import Path

import pytest

import corotui
from corotui import __version__
from corotui.bootstrap import pinned_environment
from corotui.cli.commands.reference import manual_pages

CHECKOUT = Path(__file__).parents[1]
BUILD = r"\d+\.\d+\.\d+\+\d{10}\.g[0-9a-f]{7,}"
"""Matches the version of a build: release, timestamp and commit."""


@pytest.mark.slow  # pip downloads the build dependencies
def test_wheel_is_complete(tmp_path: Path) -> None:
    words = [sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "-w", str(tmp_path), str(CHECKOUT)]
    subprocess.run(words, env=pinned_environment(), check=True, capture_output=True, timeout=300)
    (wheel,) = tmp_path.glob("*.whl")
    version = wheel.name.split("-")[1]
    assert re.fullmatch(BUILD, version)
    with zipfile.ZipFile(wheel) as file:
        assert file.testzip() is None
        names = set(file.namelist())
        metadata = message_from_bytes(file.read(f"corotui-{version}.dist-info/METADATA"))
        assert version.partition("+")[2] in file.read("corotui/__init__.py").decode()
    package = {
        str(path.relative_to(CHECKOUT))
        for path in (CHECKOUT / "corotui").rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }
    assert package - names == {name for name in package if name.endswith("/README.md")}
    assert {name.partition("/")[0] for name in names - package} == {
        "corotui",
        f"corotui-{version}.data",
        f"corotui-{version}.dist-info",
    }
    assert {name for name in names - package if name.startswith("corotui/")} == {"corotui/CHANGELOG.md"}
    shared = {name.partition(".data/data/share/")[2] for name in names} - {""}
    assert shared == {f"man/man1/{page}" for page in manual_pages()} | {
        "bash-completion/completions/corotui",
        "zsh/site-functions/_corotui",
        "fish/vendor_completions.d/corotui.fish",
    }
    assert metadata["Requires-Python"] == ">=3.15"


def test_changelog_versions_are_unique_and_descending() -> None:
    headings = re.findall(r"^## (\S+)", (CHECKOUT / "CHANGELOG.md").read_text(encoding="utf-8"), re.MULTILINE)
    assert headings[0] == __version__.partition("+")[0]
    versions = [tuple(map(int, heading.split("."))) for heading in headings]
    assert versions == sorted(set(versions), reverse=True)


def test_git_archive_version_includes_commit(tmp_path: Path) -> None:
    """Archives from `git archive` and from hosting sites have no .git directory."""
    source = tmp_path / "source"
    (source / "corotui").mkdir(parents=True)
    for name in (".gitattributes", "corotui/__init__.py", "corotui/__main__.py"):
        shutil.copy(CHECKOUT / name, source / name)
    git = ["git", "-C", str(source), "-c", "user.name=t", "-c", "user.email=t@example.org"]
    for words in (["init", "-q"], ["add", "-A"], ["commit", "-qm", "one"], ["archive", "-o", "../archive.zip", "HEAD"]):
        subprocess.run([*git, *words], check=True)
    command = [sys.executable, "-c", "import corotui; print(corotui.__version__)"]
    done = subprocess.run(command, cwd=tmp_path, env={"PYTHONPATH": "archive.zip"}, capture_output=True, text=True)
    assert re.fullmatch(BUILD, done.stdout.strip()), done


def test_old_python_exits_and_prints_required_version(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    source = Path(corotui.__file__).read_text(encoding="utf-8")
    ast.parse(source, feature_version=(3, 7))
    assert not any(isinstance(node, ast.JoinedStr) for node in ast.walk(ast.parse(source))), "f-strings need 3.6"
    monkeypatch.setattr(sys, "version_info", (3, 14, 2))
    with pytest.raises(SystemExit) as ended:
        exec(compile(source, "corotui", "exec"), {})
    assert ended.value.code == 4
    assert "uv python install --default 3.15" in capsys.readouterr().err
