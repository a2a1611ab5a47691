"""`python3 -m tests [--yes] [--fast | --builds | --vms | --acceptance] [PYTEST_ARGUMENTS]`: install and run the tests.

--fast skips slow tests and tests that need practice nodes. --builds runs only the tests that build corosync from
release archives. Without --builds, those tests run only if the build code has changed since they last passed. --vms
runs only the tests with real SBD, DLM and DRBD in virtual machines, and --acceptance only those on clusters that pcs
and crmsh have built. No other run includes these two. All other arguments are passed to pytest.
"""

from __future__ import annotations

import hashlib
import os
import re
import sys
from collections.abc import Sequence

from corotui import bootstrap

# Debian packages that the tests need: for practice nodes and their BMCs, an SSH server, terminal sessions, manual
# pages, shell completion, and Ansible inventories and playbooks.
PACKAGES = (
    "debootstrap",
    "systemd-container",
    "openipmi",
    "ipmitool",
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
    "ansible-core",
)
VM_PACKAGES = ("qemu-system-x86", "qemu-utils", "libfaketime", "e2fsprogs")
OWN_OPTIONS = ("--fast", "--builds", "--vms", "--acceptance", "--yes")
WORKERS = 6  # upper limit, because each worker runs three or more nodes
BUILD_CODE_PATTERNS = (
    "corotui/setup/source",
    "corotui/setup/prerequisites",
    "corotui/ssh",
    "tests/nodes/test_source*.py",
    "tests/support/source",
    "tests/support/nodes/*build*",
)
BUILT = bootstrap.CHECKOUT / "tests" / "built.sha256"
"""The digest of the build code when `--builds` last passed."""
_KEEPS_ALL_TESTS = re.compile(
    r"--builds|--yes|-[qvxs]+|-r[a-zA-Z]+|-n|(-n)?(\d+|auto)|--(durations|tb|color|junitxml|dist|maxfail)=.*"
)
"""Matches the arguments that are known not to select tests or to keep them from running."""


def main() -> int:
    """Run the tests and return pytest's exit code."""
    arguments = sys.argv[1:]
    fast = "--fast" in arguments
    builds = "--builds" in arguments
    vms = "--vms" in arguments
    acceptance = "--acceptance" in arguments
    if not bootstrap.is_running_in_venv("dev"):
        packages = (*PACKAGES, *VM_PACKAGES) if vms else PACKAGES
        bootstrap.run_in_venv("tests", arguments, extra="dev", packages=() if fast else packages)
    import pytest

    pytest_arguments = [argument for argument in arguments if argument not in OWN_OPTIONS]
    if not (vms or acceptance) and not any(argument.startswith("-n") for argument in pytest_arguments):
        # Tests spend much time waiting for nodes, so two more workers than CPUs keep the CPUs busy without overload.
        # Each worker has its own practice clusters.
        workers = min((os.cpu_count() or 1) + 2, WORKERS)
        pytest_arguments += ["-n", str(workers), "--dist", "loadfile", "--no-loadscope-reorder"]
    os.chdir(bootstrap.CHECKOUT)
    if fast:
        pytest_arguments += ["-m", "not nodes and not slow"]
    elif vms:
        pytest_arguments += ["-m", "vms"]
    elif acceptance:
        pytest_arguments += ["-m", "acceptance"]
    elif builds:
        pytest_arguments += ["-m", "builds"]
    elif BUILT.exists() and BUILT.read_text() == build_code_digest():
        print(
            "Skipping the source build tests, which already passed with this code. Use --builds to run them.",
            flush=True,
        )
        pytest_arguments += ["-m", "not builds"]
    code = int(pytest.main(pytest_arguments))
    if runs_all_builds(arguments, os.environ.get("PYTEST_ADDOPTS", "")) and code == pytest.ExitCode.OK:
        BUILT.write_text(build_code_digest())
    return code


def runs_all_builds(arguments: Sequence[str], added_options: str = "") -> bool:
    """True if a run that succeeds with these arguments has passed every build test."""
    return "--builds" in arguments and all(map(_KEEPS_ALL_TESTS.fullmatch, (*arguments, *added_options.split())))


def build_code_digest() -> str:
    """Return a digest of the names and contents of all files that match BUILD_CODE_PATTERNS."""
    digest = hashlib.sha256()
    for pattern in BUILD_CODE_PATTERNS:
        for top in sorted(bootstrap.CHECKOUT.glob(pattern)):
            for path in sorted(top.rglob("*")) if top.is_dir() else [top]:
                if path.is_file() and path.suffix != ".pyc":
                    digest.update(f"{path.relative_to(bootstrap.CHECKOUT)}\n".encode() + path.read_bytes())
    return digest.hexdigest() + "\n"


if __name__ == "__main__":
    sys.exit(main())
