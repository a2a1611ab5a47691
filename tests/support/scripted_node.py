"""A node that runs corotui's real scripts on a temporary root, with shell scripts in place of its tools."""

import re
import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from tests.support.fake_shell import FakeShell, Reply, Request

_REAL_TOOLS = ("sh", "awk", "cat", "find", "grep", "ls", "readlink", "sed", "sort", "tail", "timeout", "tr")
_SYSTEM_PATH = re.compile(r"(?<=[ =<])/(?=(?:boot|etc|proc|run)\b)")


def scripted_node(root: Path, files: Mapping[str, str], tools: Mapping[str, str]) -> FakeShell:
    """Return a shell that sees only `files` in /boot, /etc, /proc and /run, and only `tools` and a few basic ones."""
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    programs = root / "bin"
    programs.mkdir()
    for name in _REAL_TOOLS:
        (programs / name).symlink_to(shutil.which(name) or name)
    for name, body in tools.items():
        (programs / name).write_text(f"#!/bin/sh\n{body}\n")
        (programs / name).chmod(0o755)

    def run(request: Request) -> Reply:
        script = _SYSTEM_PATH.sub(f"{root}/", (request.stdin or b"").decode())
        done = subprocess.run(
            shlex.split(request.command), input=script.encode(), env={"PATH": str(programs)}, capture_output=True
        )
        return Reply(done.stdout, done.returncode, done.stderr)

    return FakeShell(run)
