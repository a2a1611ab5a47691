"""`python3 -m tests [--yes] [--install] [SELECTION] [PYTEST_ARGUMENTS]`: install what the tests need, and run them.

Without a selection, the quick tests run. `tests/support/selection.py` defines the selections, such as --all. --yes
installs Debian packages without a prompt, and --install runs no test.
"""

import os
import sys

from corotui import bootstrap

QUICK_PACKAGES = ("openssh-client", "git")
if os.geteuid() == 0:
    QUICK_PACKAGES += ("e2fsprogs",)  # only chattr keeps root from writing to a file
# Debian packages for practice nodes and their BMCs, an SSH server, terminal sessions, manual pages, shell completion,
# Ansible inventories and playbooks, the database of pmxcfs, and the linter of the node scripts.
PACKAGES = (
    *QUICK_PACKAGES,
    "debootstrap",
    "systemd-container",
    "openipmi",
    "ipmitool",
    "nftables",
    "iproute2",
    "openssh-server",
    "tmux",
    "dpkg-dev",
    "curl",
    "wget",
    "groff-base",
    "zsh",
    "fish",
    "busybox",
    "ansible-core",
    "shellcheck",
    "sqlite3",
)
VM_PACKAGES = ("qemu-system-x86", "qemu-utils", "libfaketime")


def needed_packages(arguments: list[str]) -> tuple[str, ...]:
    if "--vms" in arguments:
        return (*PACKAGES, *VM_PACKAGES)
    if {"--all", "--ci", "--builds", "--acceptance"}.intersection(arguments):
        return PACKAGES
    return QUICK_PACKAGES


def main() -> int:
    """Run the tests and return pytest's exit code."""
    arguments = sys.argv[1:]
    if not bootstrap.is_running_in_venv("dev"):
        bootstrap.run_in_venv("tests", arguments, extra="dev", packages=needed_packages(arguments))
    if "--install" in arguments:
        return 0
    import pytest

    os.chdir(bootstrap.CHECKOUT)
    return int(pytest.main([argument for argument in arguments if argument != "--yes"]))


if __name__ == "__main__":
    sys.exit(main())
