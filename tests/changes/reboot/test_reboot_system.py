"""The real scripts that decide whether a node needs a reboot, run on a temporary root with stand-ins for its tools."""

import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from corotui.engine.cycle.system import (
    PackageChange,
    needs_reboot,
    package_changes,
    parse_packages,
    read_boot_state,
    read_packages,
    request_reboot,
)
from corotui.errors import CommandError, CommandTimeoutError, NodeUnreachableError, OutputLimitError, WorkError
from tests.support.fake_shell import FakeShell, Reply, Request
from tests.support.scripted_node import scripted_node

REQUIRED = "echo 'Reboot is required to fully utilize these updates.'; exit 1"
PIN = "etc/kernel/proxmox-boot-pin"


async def debian_needs_reboot(
    root: Path,
    running: str,
    kernels: Sequence[str] | None,
    files: Mapping[str, str] | None = None,
    *,
    is_installed_after_boot: bool = False,
    is_container: bool = False,
) -> bool | None:
    booted = int(time.time()) + (-100 if is_installed_after_boot else 100)
    contents = {"etc/debian_version": "12\n", "proc/stat": f"cpu 1 2\nbtime {booted}\n", **(files or {})}
    if kernels is not None:
        contents["boot/grub/grubenv"] = ""
        contents |= {f"boot/vmlinuz-{kernel}": "" for kernel in kernels}
    tools = {"uname": f"echo {running}", "systemd-detect-virt": f"exit {int(not is_container)}"}
    return await needs_reboot(scripted_node(root, contents, tools))


@pytest.mark.parametrize(
    ("running", "kernels", "expected"),
    [
        ("6.1.0-18-amd64", ["6.1.0-9-amd64", "6.1.0-18-amd64"], False),
        ("6.1.0-9-amd64", ["6.1.0-9-amd64", "6.1.0-18-amd64"], True),
        ("6.1.0-9-amd64", ["6.1.0-18-amd64"], True),
        ("6.1.0-18-amd64", ["6.1.0-18-amd64", "6.1.0-18-cloud-amd64", "6.1.0-20-rt-amd64"], False),
        ("6.1.0-18-cloud-amd64", ["6.1.0-18-cloud-amd64", "6.1.0-20-cloud-amd64", "6.1.0-21-amd64"], True),
        ("6.1.0-18-amd64", ["6.1.0-18-amd64", "6.1.0-18-amd64.dpkg-tmp"], False),
        ("6.12.43+deb13-amd64", ["6.12.43+deb13-amd64", "6.12.43+deb13+1-amd64"], True),
        ("6.12.43+deb13+1-amd64", ["6.12.43+deb13-amd64", "6.12.43+deb13+1-amd64"], False),
        ("6.8.12-4-pve", ["6.8.12-4-pve", "6.8.12-10-pve"], True),
        ("6.8.12-10-pve", ["6.8.12-4-pve", "6.8.12-10-pve", "6.12.43+deb13-amd64"], False),
        ("6.1.0-18-amd64", [], None),
        ("6.1.0-18-amd64", None, None),
        ("6.6.0-provider", ["6.1.0-18-amd64"], None),
    ],
)
async def test_debian_compares_kernels_of_running_flavor(
    tmp_path: Path, running: str, kernels: list[str] | None, expected: bool | None
) -> None:
    assert await debian_needs_reboot(tmp_path, running, kernels) is expected


async def test_kernel_replaced_after_boot_needs_reboot(tmp_path: Path) -> None:
    assert await debian_needs_reboot(tmp_path, "6.1.0-18-amd64", ["6.1.0-18-amd64"], is_installed_after_boot=True)


async def test_unknown_boot_time_is_unknown(tmp_path: Path) -> None:
    assert await debian_needs_reboot(tmp_path, "6.1.0-18-amd64", ["6.1.0-18-amd64"], {"proc/stat": ""}) is None


@pytest.mark.parametrize(
    ("running", "pins", "expected"),
    [
        ("6.8.12-4-pve", {PIN: "6.8.12-4-pve\n"}, False),
        ("6.8.12-10-pve", {PIN: "6.8.12-4-pve\n"}, True),
        ("6.8.12-4-pve", {PIN: "6.8.12-4-pve\n", "etc/kernel/next-boot-pin": "6.8.12-10-pve\n"}, True),
    ],
)
async def test_pinned_proxmox_kernel_replaces_newest(
    tmp_path: Path, running: str, pins: dict[str, str], expected: bool
) -> None:
    assert await debian_needs_reboot(tmp_path, running, ["6.8.12-4-pve", "6.8.12-10-pve"], pins) is expected


@pytest.mark.parametrize("kernels", [[], ["6.1.0-20-amd64"]])
@pytest.mark.parametrize("has_marker", [False, True])
async def test_container_relies_on_marker(tmp_path: Path, kernels: list[str], has_marker: bool) -> None:
    files = {"run/reboot-required": ""} if has_marker else {}
    assert await debian_needs_reboot(tmp_path, "6.1.0-18-amd64", kernels, files, is_container=True) is has_marker


@pytest.mark.parametrize(
    ("tools", "expected"),
    [
        ({"needs-restarting": "exit 0"}, False),
        ({"needs-restarting": REQUIRED}, True),
        ({"needs-restarting": "echo 'Error: rpmdb open failed' >&2; exit 1"}, None),
        ({"dnf": f'[ "$*" = "needs-restarting -r" ] || exit 2; {REQUIRED}'}, True),
        ({"dnf": "exit 0"}, False),
        ({"dnf": "echo 'No such command: needs-restarting.' >&2; exit 1"}, None),
        ({"zypper": "exit 0"}, False),
        ({"zypper": "echo 'Reboot is suggested'; exit 102"}, True),
        ({"zypper": "exit 7"}, None),
        ({}, None),
    ],
)
async def test_rpm_systems_query_their_tool(tmp_path: Path, tools: dict[str, str], expected: bool | None) -> None:
    assert await needs_reboot(scripted_node(tmp_path, {}, tools)) is expected


async def test_red_hat_ignores_zypper_from_another_repository(tmp_path: Path) -> None:
    tools = {"zypper": "exit 0", "needs-restarting": REQUIRED}
    assert await needs_reboot(scripted_node(tmp_path, {"etc/redhat-release": ""}, tools)) is True


def failing(error: Exception) -> FakeShell:
    def fail(_request: Request) -> Reply:
        raise error

    return FakeShell(fail)


@pytest.mark.parametrize(
    "error",
    [CommandTimeoutError(node="node1", command="sh", seconds=1), OutputLimitError(node="node1", command="sh", limit=1)],
)
async def test_stopped_query_makes_answers_unknown(error: Exception) -> None:
    shell = failing(error)
    assert await needs_reboot(shell) is None
    assert await read_packages(shell) == {}


async def test_boot_state_is_read(tmp_path: Path) -> None:
    kernel = {"random/boot_id": "abc\n", "hostname": "node1\n", "osrelease": "6.1.0\n"}
    files = {"etc/machine-id": "123\n", **{f"proc/sys/kernel/{name}": text for name, text in kernel.items()}}
    tools = {"systemctl": "echo starting; exit 1"}
    state = await read_boot_state(scripted_node(tmp_path, files, tools))
    assert (state.boot_id, state.machine, state.kernel, state.is_booting) == ("abc", "123 node1", "6.1.0", True)


async def test_missing_boot_id_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(WorkError):
        await read_boot_state(scripted_node(tmp_path, {}, {}))


def test_package_changes_ignore_order_of_versions() -> None:
    before = parse_packages("kernel 5.1\nkernel 5.2\nold 1\nbash 5\n")
    after = parse_packages("bash 6\nkernel 5.2\nkernel 5.1\nnew 2\nbroken\n")
    assert package_changes(before, after) == (
        PackageChange("bash", "5", "6"),
        PackageChange("new", "", "2"),
        PackageChange("old", "1", ""),
    )


async def test_reboot_request_fails_only_if_systemd_refuses() -> None:
    await request_reboot(failing(NodeUnreachableError("lost", node="node1", stage="connect")))
    await request_reboot(FakeShell(lambda _request: Reply(exit_code=None)))
    with pytest.raises(CommandError):
        await request_reboot(FakeShell(lambda _request: Reply(exit_code=1)))
