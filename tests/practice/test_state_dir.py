import ipaddress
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


def test_state_directory_is_private(state: Path) -> None:
    assert state.stat().st_mode & 0o777 == 0o700


def test_state_directory_path_is_resolved(state: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`down` compares this path with the kernel's mount list."""
    (tmp_path / "link").symlink_to(state)
    monkeypatch.chdir(tmp_path)
    for configured in (str(tmp_path / "link"), "state"):
        monkeypatch.setenv("COROTUI_PRACTICE_STATE", configured)
        assert instances.instance("db") == state.resolve() / "instances" / "db"


def test_lock_is_exclusive_for_each_practice_cluster_name(state: Path) -> None:
    with instances.lock("instance-db"):
        with pytest.raises(LockedError, match=r"\bdb\b"), instances.lock("instance-db", wait=False):
            pytest.fail("the lock was acquired twice")
        with instances.lock("instance-other", wait=False):
            pass
    with instances.lock("instance-db", wait=False):
        pass


def test_lock_is_released_when_holder_is_killed(state: Path) -> None:
    lines = [
        "import os",
        "from corotui.practice import instances",
        "with instances.lock('x'):",
        " os.kill(os.getpid(), 9)",
    ]
    assert subprocess.run([sys.executable, "-c", "\n".join(lines)], check=False).returncode == -9
    with instances.lock("x", wait=False):
        pass


def test_free_slot_skips_subnets_used_by_other_clusters_or_the_host(monkeypatch: pytest.MonkeyPatch) -> None:

    known = [ipaddress.IPv4Network("10.79.2.0/24"), ipaddress.IPv4Network("192.0.2.0/24")]
    monkeypatch.setattr(network, "_local_networks", lambda: known)
    assert network.free_slot([0, 1], first=0) == 3
    assert network.free_slot([], first=0) == 0
    assert network.free_slot([], first=1) == 1


def test_interface_names_fit_kernel_limit() -> None:
    assert max(len(network.veth(255, 48, 7)), len(network.bridge(255, 7))) <= 15


def test_lock_waits_briefly_before_refusing(monkeypatch):
    """The child of a killed corotui process holds the lock until it calls exec."""
    with ExitStack() as holder:
        holder.enter_context(instances.lock("instance-db"))
        pauses = []
        monkeypatch.setattr("time.sleep", lambda seconds: (pauses.append(seconds), holder.close()))
        with instances.lock("instance-db", wait=False):
            assert pauses == [1.0]
