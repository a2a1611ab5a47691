"""A call of corosync's program that starts no daemon must not look like the daemon to a start script."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from corotui.monitor import query
from corotui.ssh.remote_script import with_functions
from tests.support.code_structure import CHECKOUT
from tests.support.isolation import isolated_path

SHELLS = [("sh",), ("bash", "--posix"), pytest.param(("busybox", "ash"), marks=pytest.mark.slow)]
# What pidof, pgrep -x, killproc and start-stop-daemon compare with the daemon's name.
RECORD_NAMES = """
{ cat /proc/$$/comm; readlink /proc/$$/exe; tr '\\0' '\\n' </proc/$$/cmdline | head -n 1; } >>NAMES
echo "version '3.1.7'"
exit 0
"""


def run(folder: Path, script: str, shell: tuple[str, ...] = ("sh",)) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": isolated_path(folder / "bin"), "BASH_ENV": str(folder / "record")}
    line = [str(shutil.which(shell[0])), *shell[1:], "-c", script]
    return subprocess.run(line, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A folder whose corosync is a real executable that records its own names: bash runs the file in BASH_ENV."""
    (tmp_path / "bin").mkdir()
    shutil.copy("/bin/bash", tmp_path / "bin/corosync")
    (tmp_path / "record").write_text(RECORD_NAMES.replace("NAMES", str(tmp_path / "names")))
    return tmp_path


def names(folder: Path) -> list[str]:
    return [Path(line).name for line in (folder / "names").read_text().splitlines()]


def test_direct_call_has_the_name_of_the_daemon(folder: Path) -> None:
    run(folder, "corosync -v")
    assert names(folder) == ["corosync"] * 3


@pytest.mark.parametrize("shell", SHELLS, ids=" ".join)
@pytest.mark.parametrize(
    "script",
    [
        query.SCRIPT.script.text,
        with_functions("set -e; program_version 5 corosync -v"),
        with_functions('set -e; program_version 5 "$(command -v corosync)" -v'),
        with_functions("set -e; test_config 5 /dev/null option corosync"),
        with_functions("set -e; test_config 5 /dev/null variable corosync"),
    ],
    ids=["monitor", "version", "version by path", "test of 3.x", "test of 2.x"],
)
def test_query_has_no_name_of_the_daemon(folder: Path, script: str, shell: tuple[str, ...]) -> None:
    assert "version '3.1.7'" in run(folder, script, shell).stdout
    assert len(names(folder)) == 3
    assert "corosync" not in names(folder)


@pytest.mark.parametrize("call", ["program_version 5 corosync -v", "test_config 5 /dev/null option corosync"])
def test_wrapper_script_runs_directly_and_keeps_its_output_and_exit_code(folder: Path, call: str) -> None:
    (folder / "bin/corosync").write_text("#!/bin/sh\necho wrapped; exit 8\n")
    done = run(folder, with_functions(call))
    assert (done.returncode, done.stdout, done.stderr) == (8, "wrapped\n", "")


def test_node_without_a_known_loader_runs_the_program_directly(folder: Path) -> None:
    script = re.sub(r" /lib(64)?/ld", " /missing/ld", with_functions("program_version 5 corosync -v"))
    assert run(folder, script).returncode == 0
    assert names(folder) == ["corosync"] * 3


def test_program_that_is_not_executable_does_not_run(folder: Path) -> None:
    (folder / "bin/corosync").chmod(0o644)
    assert run(folder, with_functions("program_version 5 corosync -v")).returncode in (126, 127)
    assert not (folder / "names").exists()


def test_no_script_runs_the_program_of_a_daemon_directly() -> None:
    """Commands in quotes or backticks are text for the operator."""
    direct = re.compile(r"(\blimit \S+ |\bsection \S+ |\$\(|^ *)(corosync -[vt]|pacemakerd --(features|version))\b")
    found = []
    for path in (*CHECKOUT.glob("corotui/**/*.py"), *CHECKOUT.glob("corotui/**/*.sh")):
        found += [f"{path.name}: {line}" for line in path.read_text().splitlines() if direct.search(line)]
    assert found == []
