"""Parse the state of pmxcfs, and read /etc/pve without ever waiting for a blocked process."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from corotui.ssh.file_scripts import sha256_of
from corotui.ssh.remote_script import with_functions
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState, parse_pmxcfs
from tests.support.isolation import isolated_path, redirected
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


def state_with(folder: Path, members: str, program: str = "", script: str = "") -> Pmxcfs:
    """Run `pmxcfs_state` on a node with equal copies of corosync.conf, on which one program is replaced."""
    for name in ("bin", "proc", "etc/corosync", "etc/pve/priv"):
        (folder / name).mkdir(parents=True)
    files = {
        "proc/mounts": f"/dev/fuse {folder}/etc/pve fuse rw 0 0\n",
        "proc/uptime": "100.0 100.0\n",
        "etc/corosync/corosync.conf": "config_version: 3\n",
        "etc/pve/corosync.conf": "config_version: 3\n",
        "etc/pve/.members": members,
        "bin/journalctl": "#!/bin/sh\n",
    }
    if program:
        files[f"bin/{program}"] = f"#!/bin/sh\n{script}\n"
    for name, content in files.items():
        (folder / name).write_text(content)
        (folder / name).chmod(0o755)
    text = redirected(with_functions("pmxcfs_state"), folder).replace("PROC=/proc", f"PROC={folder}/proc")
    environment = {"PATH": isolated_path(folder / "bin")}
    done = subprocess.run(["/bin/sh", "-c", text], capture_output=True, text=True, check=False, env=environment)
    return parse_pmxcfs(done.stdout)


QUORATE = '{"cluster": {"quorate": 1}}'
UNCLUSTERED = '{"nodename": "node1"}'


@pytest.mark.slow
@pytest.mark.parametrize("script", ["exit 1", "exit 0"])
@pytest.mark.parametrize("program", ["sha256sum", "head", "grep", "journalctl", "timeout", "stat", "sed", "tr"])
@pytest.mark.parametrize(("members", "state"), [(QUORATE, PmxcfsState.OK), (UNCLUSTERED, PmxcfsState.LOCAL)])
def test_misbehaving_program_gives_the_true_state_or_an_unknown_one(
    tmp_path: Path, members: str, state: PmxcfsState, program: str, script: str
) -> None:
    seen = state_with(tmp_path, members, program, script)
    is_needed = program in ("head", "timeout", "tr") or (program == "stat" and state is PmxcfsState.LOCAL)
    assert seen.state is (PmxcfsState.UNKNOWN if is_needed else state)
    assert {seen.local_sha256, seen.conf_sha256} <= {sha256_of(b"config_version: 3\n"), ""}
    assert {seen.local_version, seen.conf_version} <= {3, None}


@pytest.mark.slow
@pytest.mark.parametrize(
    "script", ["exec sleep 30", f'case $* in *pve/corosync.conf) exit 1 ;; esac; exec {shutil.which("head")} "$@"']
)
def test_head_that_hangs_or_fails_once_shows_neither_a_frozen_nor_a_standalone_node(
    tmp_path: Path, script: str
) -> None:
    assert state_with(tmp_path, UNCLUSTERED, "head", script).state is PmxcfsState.UNKNOWN
