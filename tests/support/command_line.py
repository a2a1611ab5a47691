"""The command line, within the process of a test or in a shell."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from typing import Any

import pytest

from corotui.cli.main import main


class CommandLine:
    """Runs `corotui WORD…` and expects an exit code. `out` and `err` are what the last one printed."""

    out = err = ""

    def __init__(self, capsys: pytest.CaptureFixture[str]) -> None:
        self._capsys = capsys

    def __call__(self, *words: object, code: int = 0) -> CommandLine:
        ended = main(list(map(str, words)))
        self.out, self.err = self._capsys.readouterr()
        assert ended == code, self.err
        return self

    def json(self, *words: object, code: int = 0) -> Any:  # Any: JSON
        """The last document with --json."""
        return json.loads(self(*words, "--json", code=code).out.splitlines()[-1])


def in_shell(line: str, **environ: str) -> subprocess.CompletedProcess[str]:
    """Runs `corotui LINE` in a shell and a process of its own, without a terminal."""
    words, environment = ["sh", "-c", f'"$0" -m corotui {line}', sys.executable], os.environ | environ
    return subprocess.run(words, input="", capture_output=True, text=True, env=environment, timeout=60, check=False)


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> CommandLine:
    return CommandLine(capsys)
