"""`.ci/run` runs the linters first, and retries only the failed tests that boot nodes."""

import os
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[1] / ".ci" / "run"
LINTERS = (".ci/site", ".venv/bin/ruff", ".venv/bin/mypy", ".venv/bin/lint-imports", ".venv/bin/python")
FAKE_TESTS = """
import json, pathlib, sys
print("ran:", *sys.argv[1:])
if "--install" in sys.argv:
    sys.exit(0)
record = pathlib.Path(".pytest_cache/v/cache/lastfailed")
record.parent.mkdir(parents=True, exist_ok=True)
is_retry = "--last-failed" in sys.argv
record.write_text(json.dumps({{name: True for name in {failed} if not (is_retry and "nodes/" in name)}}))
sys.exit({retry} if is_retry else {first})
"""
ON_NODES = ["tests/nodes/test_a.py::test_one[a b]", "tests/nodes/test_b.py::test_two"]
MIXED = [ON_NODES[0], "tests/simulation/test_c.py::test_three"]


def run_ci(
    folder: Path, *arguments, broken="", quick=0, first=0, failed=(), retry=1
) -> subprocess.CompletedProcess[str]:
    for tool in (*LINTERS, ".ci/traces"):
        path = folder / tool
        path.parent.mkdir(parents=True, exist_ok=True)
        newcomer = f'[ "$1" != .ci/newcomer.py ] || {{ echo "ran: newcomer"; exit {quick}; }}'
        path.write_text(f"#!/bin/sh\n{newcomer}\nexit {int(tool == broken)}\n")
        path.chmod(0o755)
    (folder / "tests.py").write_text(FAKE_TESTS.format(first=first, failed=failed, retry=retry))
    script = shutil.copy(SCRIPT, folder / ".ci")
    return subprocess.run(
        [script, *arguments], capture_output=True, text=True, check=False, env={"PATH": os.environ["PATH"]}
    )


@pytest.mark.parametrize(
    ("first", "failed", "retry", "exit_code", "listed"),
    [
        pytest.param(0, [], 1, 0, [], id="passed"),
        pytest.param(1, ON_NODES, 0, 0, ON_NODES, id="passed on retry"),
        pytest.param(1, ON_NODES, 1, 1, ON_NODES, id="failed twice"),
        pytest.param(1, MIXED, 0, 1, MIXED, id="failed without nodes"),
        pytest.param(3, ON_NODES, 0, 1, [], id="ended early"),
        pytest.param(1, [], 0, 1, [], id="failed without a test"),
    ],
)
def test_retried_tests_are_listed_and_a_retry_hides_no_other_failure(
    first: int, failed: list[str], retry: int, exit_code: int, listed: list[str], tmp_path: Path
) -> None:
    done = run_ci(tmp_path, first=first, failed=failed, retry=retry)
    assert done.returncode == exit_code, done.stdout + done.stderr
    assert [line.partition(": ")[2] for line in done.stdout.splitlines() if "::" in line] == listed


@pytest.mark.parametrize("linter", LINTERS)
def test_failed_linter_ends_the_run_before_any_test(linter: str, tmp_path: Path) -> None:
    done = run_ci(tmp_path, broken=linter)
    assert (done.returncode, done.stdout.count("ran:"), "--install" in done.stdout) == (1, 1, True)


def test_failed_quick_test_ends_the_run_without_a_retry(tmp_path: Path) -> None:
    done = run_ci(tmp_path, quick=1)
    assert (done.returncode, done.stdout.count("ran:"), "ran: --yes --ci\n" in done.stdout) == (1, 2, False)


@pytest.mark.parametrize(("arguments", "tier"), [((), "--ci"), (("--all",), "--all")])
def test_both_tiers_run_the_quick_tests_as_a_newcomer(arguments, tier, tmp_path: Path) -> None:
    done = run_ci(tmp_path, *arguments)
    ran = [line.removeprefix("ran: ") for line in done.stdout.splitlines() if line.startswith("ran: ")]
    assert (done.returncode, ran) == (0, [f"--yes {tier} --install", "newcomer", f"--yes {tier}"])


def test_unknown_argument_runs_nothing(tmp_path: Path) -> None:
    done = run_ci(tmp_path, "--al")
    assert (done.returncode, done.stdout) == (2, "")


def test_newcomer_runs_the_command_of_the_readme() -> None:
    command = runpy.run_path(str(SCRIPT.with_name("newcomer.py")))["COMMAND"]
    readme = (SCRIPT.parents[1] / "README.md").read_text(encoding="utf-8")
    assert command in [line.partition("#")[0].strip() for line in readme.splitlines()]
