"""Fake machines see neither the programs nor the files of the machine that runs the tests."""

import os
from pathlib import Path

import pytest

from tests.support.rollout.machines import Machine


async def test_fake_machine_does_not_find_programs_of_the_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "corosync-cmapctl").touch(mode=0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    machine = Machine("node1", tmp_path / "node1")
    line = "command -v corosync-cmapctl || echo missing"
    assert (await machine.run(line)).text.strip() == "missing"
    async with machine.session(line) as session:
        assert await session.read_line() == "missing"


@pytest.mark.parametrize("path", ["/etc/passwd", "/usr/sbin", "/usr/lib", "/usr/share", "/sys/kernel"])
async def test_fake_machine_does_not_see_files_of_the_host(tmp_path: Path, path: str) -> None:
    assert (await Machine("node1", tmp_path).run(f"test -e {path}")).exit_code == 1
