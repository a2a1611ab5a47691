"""Make a directory tree unwritable for the duration of a test."""

import os
import subprocess
from pathlib import Path


def set_writable(path: Path, *, writable: bool) -> None:
    """Allow or forbid writing below `path`. Root ignores file modes, so for root this uses the immutable attribute."""
    if os.geteuid() == 0:
        command = ["chattr", "-R", "-i" if writable else "+i"]
    else:
        command = ["chmod", "-R", "u+w" if writable else "a-w"]
    subprocess.run([*command, path], check=True)


def contents(path: Path) -> dict[Path, bytes]:
    """Return the content of every file below `path`."""
    return {file: file.read_bytes() for file in path.rglob("*") if file.is_file()}
