"""`corotui why -o FILE`."""

import stat
from pathlib import Path

import pytest

from tests.support.command_line import CommandLine

LOG = "2025-03-07T09:08:07Z db1 pacemaker-schedulerd[9]: warning: Cluster node db2 will be fenced: db failed there\n"


@pytest.mark.parametrize(("name", "start"), [("a.md", "# "), ("a.HTML", "<!DOCTYPE html>")])
def test_output_option_writes_a_private_file(run: CommandLine, tmp_path: Path, name: str, start: str) -> None:
    (tmp_path / "log").write_text(LOG)
    assert "db2" in run("why", "--from", str(tmp_path / "log"), "-o", str(tmp_path / name)).out
    content = (tmp_path / name).read_text()
    assert content.startswith(start)
    assert "db2 will be fenced" in content
    assert stat.S_IMODE((tmp_path / name).stat().st_mode) == 0o600


def test_output_option_refuses_another_extension_before_it_reads(run: CommandLine, tmp_path: Path) -> None:
    log = tmp_path / "node1.log"
    log.write_text(LOG)
    run("why", "--from", str(log), "-o", str(log), code=2)
    assert log.read_text() == LOG
