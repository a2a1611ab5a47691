"""`.ci/run` retries failed tests once, and lists them."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[1] / ".ci" / "run"
TOOLS = (".ci/site", ".ci/traces", ".venv/bin/ruff", ".venv/bin/mypy", ".venv/bin/lint-imports")
FAKE_TESTS = """
import json, pathlib, sys
if "--last-failed" in sys.argv:
    sys.exit({retry})
record = pathlib.Path(".pytest_cache/v/cache/lastfailed")
record.parent.mkdir(parents=True)
record.write_text(json.dumps(dict.fromkeys({failed}, True)))
sys.exit({first})
"""
TWO = ["tests/test_a.py::test_one[a b]", "tests/test_b.py::test_two"]


@pytest.mark.parametrize(
    ("first", "failed", "retry", "exit_code", "listed"),
    [(0, [], 1, 0, []), (1, TWO, 0, 0, TWO), (1, TWO, 1, 1, TWO), (3, TWO, 0, 1, []), (1, [], 0, 1, [])],
    ids=["passed", "passed on retry", "failed twice", "ended early", "failed without a test"],
)
def test_retried_tests_are_listed_and_a_retry_hides_no_other_failure(
    first: int, failed: list[str], retry: int, exit_code: int, listed: list[str], tmp_path: Path
) -> None:
    for tool in TOOLS:
        path = tmp_path / tool
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("#!/bin/sh\n")
        path.chmod(0o755)
    (tmp_path / "tests.py").write_text(FAKE_TESTS.format(first=first, failed=failed, retry=retry))
    script = shutil.copy(SCRIPT, tmp_path / ".ci")
    done = subprocess.run([script], capture_output=True, text=True, check=False, env={"PATH": os.environ["PATH"]})
    assert done.returncode == exit_code, done.stdout + done.stderr
    assert [line.partition(": ")[2] for line in done.stdout.splitlines() if "::" in line] == listed
