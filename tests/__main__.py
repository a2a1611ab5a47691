"""`python3 -m tests [--yes] [--fast | --builds] [pytest's arguments]`: sets up what the tests need, then runs them.

--fast leaves out the tests that need practice nodes and those that take long. --builds runs those that build corosync
from release archives, and nothing else; without it they run only if their code is not what they last passed with.
Anything else goes to pytest.
"""

from __future__ import annotations

import hashlib
import os
import sys

from corotui import bootstrap

# What the tests need of Debian: nodes, ssh's own server, a terminal to type into, and what reads manual pages and
# completion.
PACKAGES = (
    "debootstrap",
    "systemd-container",
    "nftables",
    "iproute2",
    "openssh-server",
    "openssh-client",
    "tmux",
    "dpkg-dev",
    "curl",
    "wget",
    "groff-base",
    "zsh",
    "fish",
)
WORKERS = 6  # at most; each has three nodes and more
CODE_OF_BUILDS = (
    "corotui/source",
    "tests/nodes/test_source*.py",
    "tests/support/source",
    "tests/support/nodes/*build*",
)
BUILT = bootstrap.CHECKOUT / "tests" / "built.sha256"
"""The digest of that code as it was when `--builds` last passed."""


def main() -> int:
    """pytest's exit code."""
    arguments = sys.argv[1:]
    fast, builds = "--fast" in arguments, "--builds" in arguments
    if not bootstrap.is_running_in_venv("dev"):
        bootstrap.run_in_venv("tests", arguments, extra="dev", packages=() if fast else PACKAGES)
    import pytest

    words = [word for word in arguments if word not in ("--fast", "--builds", "--yes")]
    if not any(word.startswith("-n") for word in words):
        # Nodes wait for each other: three workers left two processors idle at times, and five were too many.
        # Each worker has practice clusters of its own.
        workers = min((os.cpu_count() or 1) + 2, WORKERS)
        words += ["-n", str(workers), "--dist", "loadfile", "--no-loadscope-reorder"]
    os.chdir(bootstrap.CHECKOUT)
    if fast:
        words += ["-m", "not nodes and not slow"]
    elif builds:
        words += ["-m", "builds"]
    elif BUILT.exists() and BUILT.read_text() == digest_of_builds():
        print("Builds from release archives are left out: they passed with this code. --builds runs them.", flush=True)
        words += ["-m", "not builds"]
    code = int(pytest.main(words))
    if builds and code == pytest.ExitCode.OK:
        BUILT.write_text(digest_of_builds())
    return code


def digest_of_builds() -> str:
    """Changes with every file that builds are made by."""
    digest = hashlib.sha256()
    for pattern in CODE_OF_BUILDS:
        for top in sorted(bootstrap.CHECKOUT.glob(pattern)):
            for path in sorted(top.rglob("*")) if top.is_dir() else [top]:
                if path.is_file() and path.suffix != ".pyc":
                    digest.update(f"{path.relative_to(bootstrap.CHECKOUT)}\n".encode() + path.read_bytes())
    return digest.hexdigest() + "\n"


if __name__ == "__main__":
    sys.exit(main())
