"""Tests for raising and restoring kernel settings, using temporary files in place of /proc/sys."""

from pathlib import Path

import pytest

from corotui.practice import instances, network


class Kernel:
    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.forward = folder / "ip_forward"
        self.inotify = folder / "max_user_instances"
        self.forward.write_text("0\n")
        self.inotify.write_text("128\n")
        monkeypatch.setattr(network, "FORWARD", self.forward)
        monkeypatch.setattr(network, "INOTIFY", self.inotify)

    def values(self) -> tuple[int, int]:
        return int(self.forward.read_text()), int(self.inotify.read_text())


@pytest.fixture
def kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Kernel:
    monkeypatch.setenv("COROTUI_PRACTICE_STATE", str(tmp_path / "state"))
    instances.make_folders()
    return Kernel(tmp_path, monkeypatch)


def test_restore_limits_reverts_raised_values(kernel: Kernel) -> None:
    network.raise_limits(3)
    assert kernel.values() == (1, 128 + 36)
    network.raise_limits(30)
    assert kernel.values() == (1, 128 + 360)
    network.restore_limits()
    assert kernel.values() == (0, 128)
    network.restore_limits()
    assert kernel.values() == (0, 128)


def test_sysctl_limits_that_are_already_high_enough_are_not_changed(kernel: Kernel) -> None:
    kernel.forward.write_text("1\n")
    kernel.inotify.write_text("8192\n")
    network.raise_limits(16)
    network.restore_limits()
    assert kernel.values() == (1, 8192)


def test_restore_limits_keeps_sysctl_value_that_another_program_changed(kernel: Kernel) -> None:
    network.raise_limits(3)
    kernel.inotify.write_text("4096\n")
    network.restore_limits()
    assert kernel.values() == (0, 4096)


def test_restore_limits_works_after_raise_limits_fails_midway(kernel: Kernel) -> None:
    kernel.inotify.chmod(0o444)
    kernel.inotify.rename(kernel.inotify.with_name("gone"))
    with pytest.raises(FileNotFoundError):
        network.raise_limits(3)
    network.restore_limits()
    assert kernel.forward.read_text().strip() == "0"
