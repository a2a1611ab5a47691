"""Parse the state of pmxcfs, and read /etc/pve without ever waiting for a blocked process."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from corotui.ssh.remote_script import with_functions
from corotui.stack.facts.pmxcfs import PmxcfsState, parse_pmxcfs
from tests.support.pmxcfs_outputs import FROZEN, KILLED, NO_CLUSTER, SHARED, STOPPED, mounted


@pytest.mark.parametrize(
    ("output", "state"),
    [
        (mounted(), PmxcfsState.OK),
        (STOPPED, PmxcfsState.STOPPED),
        (KILLED, PmxcfsState.STOPPED),
        (FROZEN, PmxcfsState.FROZEN),
        (mounted("failed 124"), PmxcfsState.FROZEN),
        (mounted("syncing 2"), PmxcfsState.SYNCING),
        (mounted("syncing 40"), PmxcfsState.BLOCKED),
        (mounted("left"), PmxcfsState.FAILED),
        (mounted(quorate=False), PmxcfsState.READ_ONLY),
        (mounted("corosync-age 4", quorate=False), PmxcfsState.SYNCING),
        (mounted("corosync-age 25", quorate=False), PmxcfsState.READ_ONLY),
        (f"proxmox\n{NO_CLUSTER}\nfailed 1\nwritable", PmxcfsState.STANDALONE),
        (f"proxmox\n{NO_CLUSTER}\n{SHARED}\nwritable", PmxcfsState.LOCAL),
        (f"proxmox\n{NO_CLUSTER}\n{SHARED}", PmxcfsState.READ_ONLY),
        ("proxmox\nfailed 1\nerror head: Permission denied", PmxcfsState.UNKNOWN),
        ("proxmox\nmembers [1]\nshared x", PmxcfsState.UNKNOWN),
        ("proxmox\nmembers " + "[" * 60_000, PmxcfsState.UNKNOWN),
    ],
    ids=lambda value: value.value if isinstance(value, PmxcfsState) else "",
)
def test_state_is_derived_from_the_output(output: str, state: PmxcfsState) -> None:
    assert parse_pmxcfs(output).state is state


def test_members_and_both_copies_are_parsed() -> None:
    pmxcfs = parse_pmxcfs(mounted(offline=["node2"], local=f"local {'b' * 64} 4"))
    assert (pmxcfs.online, pmxcfs.offline) == (("node1", "node3"), ("node2",))
    assert pmxcfs.addresses["node2"] == "192.0.2.2"
    assert (pmxcfs.conf_version, pmxcfs.local_version, pmxcfs.conf_differs) == (3, 4, True)
    assert not parse_pmxcfs(STOPPED).conf_differs
    assert parse_pmxcfs("") is None


def run(script: str, proc: Path) -> subprocess.CompletedProcess[str]:
    text = with_functions(script).replace("PROC=/proc", f"PROC={proc}")
    return subprocess.run(["sh", "-c", text], capture_output=True, text=True, check=False, timeout=100)


def test_pve_limit_returns_the_exact_output_and_exit_code(tmp_path: Path) -> None:
    done = run("pve_limit 60 sh -c 'echo a; echo >&2; exit 3'", tmp_path)
    assert (done.returncode, done.stdout) == (3, "a\n\n")


def test_pve_limit_does_not_wait_for_a_process_that_survives_the_timeout(tmp_path: Path) -> None:
    """A process in another session stands in for one that is blocked in the kernel."""
    pid_file = tmp_path / "pid"
    done = run(f"out=$(pve_limit 3 setsid -w sh -c 'echo $$ >{pid_file}; exec sleep 300')", tmp_path)
    os.kill(int(pid_file.read_text()), signal.SIGKILL)
    assert done.returncode == 124


@pytest.mark.parametrize(("pending", "tool", "code"), [("100", "true", 124), ("000", "true", 0), ("100", "mv", 0)])
def test_pve_limit_starts_no_tool_while_a_killed_one_is_still_blocked(
    tmp_path: Path, pending: str, tool: str, code: int
) -> None:
    process = tmp_path / "77"
    process.mkdir()
    (process / "status").write_text(f"Name:\t{tool}\nShdPnd:\t0000000000000{pending}\n")
    (process / "environ").write_text(f"HOME=/root\0COROTUI_PVE={tool}\0")
    assert run("pve_limit 60 true", tmp_path).returncode == code


def test_proxmox_is_recognized_by_its_unit_file(tmp_path: Path) -> None:
    script = with_functions("is_proxmox").replace(" /usr/lib/systemd /lib/systemd /etc/systemd", f" {tmp_path}")
    assert subprocess.run(["sh", "-c", script], check=False).returncode == 1
    (tmp_path / "system").mkdir()
    (tmp_path / "system" / "pve-cluster.service").touch()
    assert subprocess.run(["sh", "-c", script], check=False).returncode == 0
