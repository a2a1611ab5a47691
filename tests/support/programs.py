"""Locate external programs that tests need and that may not be installed."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest


def installed(name: str) -> str:
    """Return the path of a program. If it is missing, skip the test, or fail it in CI."""
    found = shutil.which(name)
    if found is not None:
        return found
    reason = f"{name} is not installed"
    if os.environ.get("CI"):
        pytest.fail(reason)
    pytest.skip(reason)


def unpacked(name: str, package: str, folder: Path) -> str:
    """Return the path of a program. If needed, unpack its package, because installing it would start a server."""
    if found := shutil.which(name):
        return found
    apt = installed("apt-get")
    words = [apt, "download", "-q", package]
    if subprocess.run(words, cwd=folder, capture_output=True, check=False).returncode != 0:  # outdated package lists
        subprocess.run([apt, "update", "-q"], capture_output=True, check=True)
        subprocess.run(words, cwd=folder, capture_output=True, check=True)
    (archive,) = folder.glob(f"{package}_*.deb")
    subprocess.run(["dpkg-deb", "--extract", archive, folder / package], check=True)
    return str(folder / package / "usr" / "bin" / name)
