"""The scripts that stage, commit and restore files, run by the local sh."""

import hashlib
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from corotui.changes.config.execute.files import PREPARE
from corotui.changes.config.model import Plan
from corotui.engine.nodes.node_plan import NodePlan
from corotui.ssh import file_scripts
from corotui.ssh.commands import put_command
from corotui.ssh.file_scripts import (
    COMMIT,
    EXIT_FOREIGN_FILE,
    KEYGEN,
    NO_LOCK,
    PREVIOUS_SUFFIX,
    ROLL_BACK,
    SUMS,
    UNSTAGE,
    sha256_of,
    staged_path,
)
from corotui.ssh.remote_script import RemoteScript

ID = "0a1b"  # of the rollout
STAGED_SUFFIX = staged_path("", ID)
TEST_SUFFIX = f".corotui-test-{ID}"
FREE = (ID, NO_LOCK)


@pytest.fixture
def target(tmp_path: Path) -> Path:
    return tmp_path / "etc" / "a b.conf"


def sh(script: RemoteScript, *arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["/bin/sh", "-s", script.name, *map(str, arguments)],
        input=script.text,
        text=True,
        capture_output=True,
        check=False,
        timeout=20,
    )


def sha(text: str) -> str:
    return sha256_of(text.encode())


def beside(target: Path, suffix: str) -> Path:
    return target.with_name(target.name + suffix)


def put(path: Path, text: str) -> str:
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    return sha(text)


def test_commit_keeps_backup_and_is_idempotent(target: Path) -> None:
    put(target, "old")
    put(beside(target, STAGED_SUFFIX), "new")
    put(beside(target, TEST_SUFFIX), "tried")
    for _ in range(2):
        assert sh(COMMIT, *FREE, target, "any", sha("new")).returncode == 0
        assert target.read_text() == "new"
        assert beside(target, PREVIOUS_SUFFIX).read_text() == "old"
        assert not beside(target, TEST_SUFFIX).exists()


def test_rollback_restores_replaced_file_and_deletes_new_file(target: Path, tmp_path: Path) -> None:
    old = put(target, "old")
    new = put(beside(target, STAGED_SUFFIX), "new")
    other = tmp_path / "etc" / "key"
    put(beside(other, STAGED_SUFFIX), "key")
    sh(COMMIT, *FREE, target, old, new, other, "-", sha("key"))
    done = sh(ROLL_BACK, *FREE, target, old, new, other, "-", sha("key"))
    assert done.returncode == 0
    assert [path.name for path in target.parent.iterdir()] == [target.name]
    assert target.read_text() == "old"
    assert sh(ROLL_BACK, *FREE, target, old, new, other, "-", sha("key")).returncode == 0


def test_rollback_before_commit_only_deletes_staged_files(target: Path) -> None:
    old = put(target, "old")
    new = put(beside(target, STAGED_SUFFIX), "new")
    assert sh(ROLL_BACK, *FREE, target, old, new).returncode == 0
    assert [path.name for path in target.parent.iterdir()] == [target.name]


def test_rollback_does_not_overwrite_modified_file(target: Path) -> None:
    old = put(target, "old")
    new = put(beside(target, STAGED_SUFFIX), "new")
    sh(COMMIT, *FREE, target, "any", sha("new"))
    put(target, "by somebody else")
    done = sh(ROLL_BACK, *FREE, target, old, new)
    assert done.returncode == EXIT_FOREIGN_FILE
    assert f"strange {target}" in done.stdout
    assert target.read_text() == "by somebody else"


def test_prepare_script_deletes_leftover_files_and_creates_directories(target: Path, tmp_path: Path) -> None:
    put(target, "old")
    put(beside(target, STAGED_SUFFIX), "of a rollout that was killed")
    directory = tmp_path / "log" / "cluster"
    assert sh(PREPARE, ID, target, "in", directory.parent, directory).returncode == 0
    assert directory.is_dir()
    assert not beside(target, STAGED_SUFFIX).exists()


@pytest.mark.parametrize("script", [PREPARE, UNSTAGE], ids=lambda script: script.name)
def test_partly_staged_authkey_is_deleted(target: Path, script: RemoteScript) -> None:
    target.parent.mkdir()
    line = put_command(str(beside(target, STAGED_SUFFIX)), 128, 0o400, str(os.getuid()), str(os.getgid()))
    with subprocess.Popen(["/bin/sh", "-c", line], stdin=subprocess.PIPE, start_new_session=True) as process:
        assert process.stdin
        process.stdin.write(b"half of the key")
        process.stdin.flush()
        while not any(path.stat().st_size for path in target.parent.iterdir()):
            time.sleep(0.01)
        os.killpg(process.pid, signal.SIGKILL)
    assert sh(script, ID, target, "in").returncode == 0
    assert list(target.parent.iterdir()) == []


def test_new_authkey_directory_is_restricted_to_root(target: Path, tmp_path: Path) -> None:
    put(target, "old")
    key = tmp_path / "keys" / "db" / "authkey"
    directories = [key.parent.parent, key.parent, tmp_path / "log"]
    done = sh(PREPARE, ID, target, key, "in", *directories)
    assert done.returncode == 0, done.stderr
    assert [path.stat().st_mode & 0o7777 for path in directories] == [0o755, 0o700, 0o755]
    assert sh(UNSTAGE, target, key, "in", *reversed(directories)).returncode == 0
    assert sorted(path.name for path in tmp_path.iterdir()) == ["etc"]


def test_authkey_generation_fails_if_directory_is_missing(tmp_path: Path) -> None:
    assert sh(KEYGEN, ID, tmp_path / "keys" / "authkey", "random").returncode != 0
    assert list(tmp_path.iterdir()) == []


def test_checksum_of_special_file_is_reported_as_unreadable(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "zero").symlink_to("/dev/zero")
    for name in ("pipe", "zero"):
        done = sh(SUMS, ID, tmp_path / name)
        assert file_scripts.parse_sums(done.stdout) == {str(tmp_path / name): "unreadable"}


def test_unstage_script_deletes_only_what_the_rollout_created(target: Path, tmp_path: Path) -> None:
    put(target, "old")
    put(beside(target, STAGED_SUFFIX), "new")
    created = tmp_path / "made"
    full = tmp_path / "full"
    there = tmp_path / "there"
    logs = [created / "corosync.log", created / "quorum.log", there / "corosync.log"]
    for path in (*logs, full / "other"):
        put(path, "")
    plan = Plan(cluster="db", conf=b"", conf_sha256="", nodes=(), logfiles=tuple(map(str, logs)))
    made = plan.created_paths(NodePlan("node1", missing_directories=(str(full), str(created))))
    assert sh(UNSTAGE, ID, target, "in", *made).returncode == 0
    assert not created.exists()
    assert (full / "other").exists()
    assert (there / "corosync.log").exists()
    assert [path.name for path in target.parent.iterdir()] == [target.name]


def test_random_authkey_is_generated_without_corosync_keygen(target: Path) -> None:
    target.parent.mkdir()
    done = sh(KEYGEN, ID, target, "random")
    created = beside(target, STAGED_SUFFIX)
    assert done.returncode == 0, done.stderr
    assert (created.stat().st_size, created.stat().st_mode & 0o777) == (128, 0o400)
    assert hashlib.sha256(created.read_bytes()).hexdigest() in done.stdout


def test_rollback_restores_content_behind_symbolic_link(tmp_path: Path) -> None:
    real = tmp_path / "real"
    link = tmp_path / "conf"
    old = put(real, "old")
    link.symlink_to(real)
    new = put(beside(link, STAGED_SUFFIX), "new")
    assert sh(COMMIT, *FREE, link, old, new).returncode == 0
    assert sh(ROLL_BACK, *FREE, link, old, new).returncode == 0
    assert link.read_text() == "old"
    assert real.read_text() == "old"
