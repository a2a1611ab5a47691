"""The lock of a cluster directory, and the information about its holder."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.cluster.events import Event, Note
from corotui.directory.directory import Directory
from corotui.directory.lock import LockHolder
from corotui.errors import LockedError

HOLD = """
import sys
from corotui.directory.directory import Directory
with Directory.open(sys.argv[1]).lock():
    print("held", flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory.create(tmp_path / "db", "db")


@pytest.mark.parametrize("content", [b"", b"{}", b"null", b'{"pid": "x", "since": 1}'])
def test_lock_with_unreadable_content_still_blocks(directory: Directory, content: bytes) -> None:
    with directory.lock():
        (directory.state_dir / "lock").write_bytes(content)
        with pytest.raises(LockedError):
            directory.lock().__enter__()


def start_holder(directory: Directory, step: str = "rollout") -> subprocess.Popen[bytes]:
    """Start another process that holds the lock at this step."""
    script = HOLD.replace(".lock()", f".lock({step!r})")
    holder = subprocess.Popen(
        [sys.executable, "-c", script, str(directory.path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert holder.stdout
    assert holder.stdout.readline() == b"held\n"
    return holder


def test_locked_error_reports_holder_and_step(directory: Directory) -> None:
    with start_holder(directory, "commit") as holder:
        with pytest.raises(LockedError) as caught:
            directory.lock().__enter__()
        holder.kill()
    text = str(caught.value)
    assert f"@{socket.gethostname()} (process {holder.pid})" in text
    assert f" {directory.path} since" in text
    assert "commit" in text
    assert "Nothing was changed." in text


def test_step_can_be_updated_while_the_lock_is_held(directory: Directory) -> None:
    with directory.lock("stage") as lock:
        lock.show_step("a step with a much longer name")
        lock.show_step("start")
        found = LockHolder.parse((directory.state_dir / "lock").read_bytes())
    assert found is not None
    assert found.step == "start"
    assert (directory.state_dir / "lock").read_bytes() == b""


def test_exception_does_not_leave_a_stale_lock(directory: Directory) -> None:
    events: list[Event] = []
    with pytest.raises(RuntimeError), directory.lock():
        raise RuntimeError
    with directory.lock(report=events.append):
        pass
    assert not events


def test_stale_lock_of_a_killed_process_is_replaced_and_reported(directory: Directory) -> None:
    with start_holder(directory) as holder:
        holder.kill()
    events: list[Event] = []
    with directory.lock(report=events.append):
        pass
    (note,) = [event.text for event in events if isinstance(event, Note)]
    for value in ("killed", f"({holder.pid})", str(directory.path), "step rollout"):
        assert value in note
    events.clear()
    with directory.lock(report=events.append):
        pass
    assert not events


def test_is_locked_does_not_modify_the_lock_file(directory: Directory) -> None:
    seen = [directory.is_locked]
    with directory.lock("commit"):
        before = (directory.state_dir / "lock").read_bytes()
        seen.append(directory.is_locked)
        assert (directory.state_dir / "lock").read_bytes() == before
    assert [*seen, directory.is_locked] == [False, True, False]
