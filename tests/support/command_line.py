"""Run corotui commands in the test process or in a shell."""

import json
import os
import subprocess
import sys
from typing import Any

import pytest

from corotui.cli.main import main


class CommandLine:
    """Runs `corotui WORD…` and asserts its exit code. `out` and `err` hold the output of the last command."""

    out = err = ""

    def __init__(self, capsys: pytest.CaptureFixture[str]) -> None:
        self._capsys = capsys

    def __call__(self, *words: object, code: int = 0) -> CommandLine:
        exit_code = main(list(map(str, words)))
        self.out, self.err = self._capsys.readouterr()
        assert exit_code == code, self.err
        return self

    def json(self, *words: object, code: int = 0) -> Any:  # Any: JSON
        """Run the command with --json and return its last document."""
        return json.loads(self(*words, "--json", code=code).out.splitlines()[-1])


def in_shell(line: str, **environ: str) -> subprocess.CompletedProcess[str]:
    """Run `corotui LINE` through a shell in a separate process, without a terminal."""
    words = ["sh", "-c", f'"$0" -m corotui {line}', sys.executable]
    environment = os.environ | environ
    return subprocess.run(words, input="", capture_output=True, text=True, env=environment, timeout=60, check=False)


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> CommandLine:
    return CommandLine(capsys)
