"""Tests for the fault scripts and for parsing a node's view of the membership."""

import os
import shutil
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.practice import faults
from corotui.practice.faults import FAULTS, FAULTS_BY_NAME, Fault, FaultStep
from corotui.practice.injection import RingView, parse, ring_restored
from tests.support.assertions import assert_never_raises
from tests.support.fault_causes import BMC_CAUSES, CAUSES, NEED_FENCING

# Output of SCRIPT on node1 of three nodes with two links, while node2's firewall blocked corosync 3.1.7.
RECORDED_OUTPUT = """\
Quorum information
------------------
Date:             Sun Nov 22 08:48:17 2026
Quorum provider:  corosync_votequorum
Nodes:            2
Node ID:          1
Ring ID:          1.1e
Quorate:          Yes

Votequorum information
----------------------
Expected votes:   3
Highest expected: 3
Total votes:      2
Quorum:           2
Flags:            Quorate

Membership information
----------------------
    Nodeid      Votes Name
         1          1 node1 (local)
         3          1 node3
Local node ID 1, transport knet
LINK ID 0 udp
	addr	= 10.77.5.1
	status:
		nodeid:          1:	localhost
		nodeid:          2:	disconnected
		nodeid:          3:	connected
LINK ID 1 udp
	addr	= 10.78.5.1
	status:
		nodeid:          1:	localhost
		nodeid:          2:	disconnected
		nodeid:          3:	connected
runtime.config.totem.token (u32) = 1650
runtime.config.totem.token_retransmit (u32) = 392
runtime.config.totem.token_retransmits_before_loss_const (u32) = 4
runtime.config.totem.token_warning (u32) = 75
stats.srp.time_since_token_last_received (u64) = 599
"""


def test_fault_names_are_unique() -> None:
    assert len(FAULTS_BY_NAME) == len(FAULTS)


def test_doctor_can_diagnose_every_fault() -> None:
    """tests/nodes/test_failover.py runs the doctor on one fault of a BMC, and tests/bench/failover_series.py on all."""
    assert sorted(FAULTS_BY_NAME) == sorted((*CAUSES, *BMC_CAUSES, *NEED_FENCING))


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_fault_scripts_are_valid_posix_sh(fault: Fault) -> None:
    for step in (*fault.inject_steps, *fault.heal_steps):
        done = subprocess.run(["sh", "-n"], input=step.script, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.name)
def test_fault_declares_files_that_it_edits(fault: Fault) -> None:
    scripts = "".join(f"{step.script}\n" for step in fault.inject_steps)
    for path in ("/etc/corosync/corosync.conf", "/etc/corosync/authkey", "/etc/hosts"):
        assert (f">{path}" in scripts or f" {path}\n" in scripts) == (path in fault.edited_files)


@dataclass(frozen=True)
class EditedFile:
    """A temporary file on which the backup and restore scripts run."""

    path: Path

    def run(self, script: str) -> str:
        environment = {**os.environ, "FILES": str(self.path), "KEEP": str(self.path.with_name("keep"))}
        # Run in /, as on a node. In other directories, `cp --parents` of coreutils 9.1 fails.
        done = subprocess.run(["sh", "-euc", script], env=environment, cwd="/", stdout=subprocess.PIPE, check=True)
        return done.stdout.decode()

    def write(self, text: str | None) -> None:
        if text is None:
            self.path.unlink(missing_ok=True)
        else:
            self.path.write_text(text)

    @property
    def text(self) -> str | None:
        return self.path.read_text() if self.path.exists() else None


@pytest.fixture
def edited(tmp_path: Path) -> EditedFile:
    return EditedFile(tmp_path / "authkey")


@pytest.mark.parametrize("before", ["old", None])
@pytest.mark.parametrize("by_fault", ["broken", None])
@pytest.mark.parametrize("since", ["repaired", None])
def test_restore_skips_file_modified_after_injection(
    edited: EditedFile, before: str | None, by_fault: str | None, since: str | None
) -> None:
    for repaired in (False, True):
        edited.write(before)
        edited.run(faults.BACK_UP)
        edited.write(by_fault)
        edited.run(faults.NOTE_EDITED)
        if repaired:
            edited.write(since)
        is_kept = repaired and since != by_fault
        assert edited.run(faults.RESTORE) == (f"{edited.path}\n" if is_kept else "")
        assert edited.text == (since if is_kept else before)
        assert edited.run(faults.RESTORE) == "", "an interrupted heal runs the script again"
        assert edited.text == (since if is_kept else before)
        shutil.rmtree(edited.path.with_name("keep"))


def test_restore_script_leaves_file_unchanged_if_it_has_no_backup(edited: EditedFile) -> None:
    """An interrupted injection may have reached only some of the nodes."""
    edited.write("old")
    assert edited.run(faults.RESTORE) == ""
    assert edited.text == "old"


def _heal(fault: str, folder: Path) -> list[str]:
    """Run the heal steps with KEEP set to folder/keep, and return the calls to stubbed system commands."""
    calls = folder / "calls"
    calls.write_text("")
    for command in ("ip", "ldconfig", "mount", "rm", "systemctl"):
        (folder / command).write_text(f'#!/bin/sh\necho {command} "$@" >>{calls}\n')
        (folder / command).chmod(0o755)
    (folder / "keep").mkdir(exist_ok=True)
    environment = {"PATH": f"{folder}:{os.environ['PATH']}", "KEEP": str(folder / "keep")}
    for step in FAULTS_BY_NAME[fault].heal_steps:
        subprocess.run(["sh", "-euc", step.script], env=environment, check=True)
    return calls.read_text().splitlines()


@pytest.mark.parametrize(("fault", "kept"), [("unit-missing", "unit"), ("library-missing", "library")])
def test_heal_restores_moved_file_idempotently(tmp_path: Path, fault: str, kept: str) -> None:
    original = tmp_path / "original"
    _heal(fault, tmp_path)  # the fault was interrupted before it did anything
    (tmp_path / "keep/path").write_text(f"{original}\n")
    _heal(fault, tmp_path)  # the fault was interrupted before it moved the file
    (tmp_path / "keep" / kept).write_text("content")
    for _ in range(2):
        _heal(fault, tmp_path)
        assert original.read_text() == "content"


def test_heal_keeps_host_keys_after_interrupted_backup(tmp_path: Path) -> None:
    """The script is killed after `cp` has copied the first of two keys."""
    ssh = tmp_path / "ssh"
    keep = tmp_path / "keep"
    programs = tmp_path / "bin"
    for folder in (ssh, keep, programs):
        folder.mkdir()
    keys = {f"ssh_host_{kind}_key": kind for kind in ("ecdsa", "ed25519")}
    for name, text in keys.items():
        (ssh / name).write_text(text)
    (programs / "cp").write_text('#!/bin/sh\nmkdir "$3"\n/bin/cp "$2/ssh_host_ecdsa_key" "$3"\nkill -9 $PPID\n')
    (programs / "cp").chmod(0o755)
    fault = FAULTS_BY_NAME["host-key-changed"]

    def run(step: FaultStep, path: str) -> int:
        script = step.script.replace("/etc/ssh", str(ssh))
        return subprocess.run(["sh", "-euc", script], env={"PATH": path, "KEEP": str(keep)}, check=False).returncode

    assert run(fault.inject_steps[0], f"{programs}:{os.environ['PATH']}") == -signal.SIGKILL
    assert run(fault.heal_steps[0], os.environ["PATH"]) == 0
    assert {path.name: path.read_text() for path in ssh.iterdir()} == keys


def test_heal_restores_shm_size_only_if_changed(tmp_path: Path) -> None:
    assert _heal("shm-full-at-start", tmp_path) == ["rm -f /dev/shm/filler"]
    (tmp_path / "keep/size").write_text("1024k\n")
    for _ in range(2):
        assert "mount -o remount,size=1024k /dev/shm" in _heal("shm-full-at-start", tmp_path)


def test_heal_removes_the_address_that_was_saved_at_injection(tmp_path: Path) -> None:
    """The peer of the last node is the first node, but that changes when the cluster grows."""
    assert _heal("address-taken", tmp_path) == []
    (tmp_path / "keep/taken").write_text("10.77.0.1\n")
    assert _heal("address-taken", tmp_path) == ["ip address delete 10.77.0.1/32 dev eth0"]


def test_ring_view_parser_reads_member_count_ring_id_and_link_state() -> None:
    assert parse(RECORDED_OUTPUT) == RingView(members=2, ring="1.1e", disconnected_links=2, token_late=False)
    assert parse(RECORDED_OUTPUT.replace("= 599", "= 900")).token_late
    assert parse("Cannot initialize CMAP service\n") == RingView()


@given(st.text())
def test_ring_view_parser_accepts_any_text(text: str) -> None:
    assert_never_raises(parse, text)


HEALTHY = RingView(3, "1.20")


@pytest.mark.parametrize(
    ("now", "is_restored"),
    [
        ({"a": HEALTHY, "b": HEALTHY, "c": HEALTHY}, True),
        ({"a": HEALTHY, "b": HEALTHY, "c": RingView(2, "1.20")}, False),
        ({"a": HEALTHY, "b": HEALTHY, "c": RingView(3, "1.1c")}, False),
        ({"a": HEALTHY, "b": HEALTHY, "c": RingView(3, "1.20", disconnected_links=1)}, False),
        ({"a": HEALTHY, "b": HEALTHY, "c": RingView(3, "1.20", token_late=True)}, False),
        ({"a": HEALTHY, "b": HEALTHY, "c": RingView()}, False),
    ],
)
def test_cluster_counts_as_restored_only_with_stable_full_membership(
    now: dict[str, RingView], is_restored: bool
) -> None:
    assert ring_restored({"a": 3, "b": 3, "c": 3}, now) is is_restored


def test_cluster_counts_as_restored_if_isolated_nodes_were_already_isolated_before_the_fault() -> None:
    now = {"a": RingView(1, "1.8"), "b": RingView(1, "1.c"), "c": RingView()}
    assert ring_restored({"a": 1, "b": 1, "c": 0}, now)
    assert not ring_restored({"a": 1, "b": 1, "c": 1}, now)
    assert ring_restored({}, {})
