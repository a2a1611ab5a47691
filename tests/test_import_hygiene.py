"""Tests, in fresh interpreters, that simple commands do not import large libraries."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

CHECKOUT = Path(__file__).parents[1]
HEAVY = frozenset({"textual", "rich", "asyncssh", "cryptography", "netifaces"})


def modules_after(code: str) -> set[str]:
    """Run code in a fresh interpreter and return the names of all loaded modules."""
    script = f"{code}\nimport sys\nprint('\\n' + ' '.join(sys.modules))"
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True, cwd=CHECKOUT, timeout=60
    )
    return set(done.stdout.splitlines()[-1].split())


def command_line(*arguments: str) -> str:
    """Return Python code that runs corotui with these arguments."""
    return (
        "import contextlib\nfrom corotui.cli.main import main\n"
        f"with contextlib.suppress(SystemExit): main({arguments!r})"
    )


@pytest.mark.parametrize(
    "arguments", [("--help",), ("--version",), ("apply", "--help"), ("practice", "--help"), ("check", "--help")]
)
def test_help_loads_no_large_library(arguments: tuple[str, ...]) -> None:
    assert modules_after(command_line(*arguments)) & HEAVY == set()


def test_version_is_printed_without_importing_other_modules() -> None:
    loaded = modules_after("import sys\nfrom corotui.__main__ import main\nsys.argv = ['corotui', '--version']\nmain()")
    assert {name for name in loaded if name.startswith("corotui")} == {"corotui", "corotui.__main__"}
    assert loaded & {"argparse", "ctypes", "logging"} == set()


def test_conf_check_loads_no_large_library(tmp_path: Path) -> None:
    (tmp_path / "corosync.conf").write_text("totem {\n    version: 2\n}\n")
    loaded = modules_after(command_line("conf", "check", str(tmp_path / "corosync.conf")))
    assert "corotui.conf.document" in loaded
    assert loaded & HEAVY == set()
