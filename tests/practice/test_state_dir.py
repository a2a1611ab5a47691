from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from corotui.errors import LockedError
from corotui.practice import instances, network


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path / "state"))
    instances.make_folders()
    return tmp_path / "state"


def test_only_root_may_look_in(state: Path) -> None:
    assert state.stat().st_mode & 0o777 == 0o700


def test_its_path_is_the_one_that_the_kernel_lists(
    state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`down` looks for mounts below it."""
    (tmp_path / "link").symlink_to(state)
    monkeypatch.chdir(tmp_path)
    for named in (str(tmp_path / "link"), "state"):
        monkeypatch.setenv("COROTUI_PRACTICE_STATE", named)
        assert instances.instance("db") == state.resolve() / "instances" / "db"


def test_a_lock_is_held_by_one(state: Path) -> None:
    with instances.lock("instance-db"):
        with pytest.raises(LockedError, match="Another corotui works on db"), instances.lock("instance-db", wait=False):
            pytest.fail("two hold it")
        with instances.lock("instance-other", wait=False):
            pass
    with instances.lock("instance-db", wait=False):
        pass


def test_a_lock_goes_with_the_process_that_held_it(state: Path) -> None:
    lines = [
        "import os",
        "from corotui.practice import instances",
        "with instances.lock('x'):",
        " os.kill(os.getpid(), 9)",
    ]
    assert subprocess.run([sys.executable, "-c", "\n".join(lines)], check=False).returncode == -9
    with instances.lock("x", wait=False):
        pass


def test_a_slot_is_one_that_nobody_has_and_this_machine_does_not_know(monkeypatch: pytest.MonkeyPatch) -> None:
    import ipaddress

    known = [ipaddress.IPv4Network("10.79.2.0/24"), ipaddress.IPv4Network("192.0.2.0/24")]
    monkeypatch.setattr(network, "_local_networks", lambda: known)
    assert network.free_slot([0, 1], first=0) == 3
    assert network.free_slot([], first=0) == 0
    assert network.free_slot([], first=1) == 1


def test_interface_names_fit_the_kernel() -> None:
    assert max(len(network.veth(255, 48, 7)), len(network.bridge(255, 7))) <= 15


def test_a_lock_that_is_freed_in_a_moment_is_no_refusal(monkeypatch):
    """The child of a corotui that was killed has the lock until it becomes its own program."""
    with ExitStack() as holder:
        holder.enter_context(instances.lock("instance-db"))
        pauses = []
        monkeypatch.setattr("time.sleep", lambda seconds: (pauses.append(seconds), holder.close()))
        with instances.lock("instance-db", wait=False):
            assert pauses == [1.0]
