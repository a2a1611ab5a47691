"""The script that stops Pacemaker, with a `systemctl` that returns before the daemon has ended."""

import subprocess
from pathlib import Path

import pytest

from corotui.engine.nodes.service import _STOP_PACEMAKER
from tests.support.fake_proc import fake_proc, fake_process

STAND_INS = """\
waits=0
sleep() {{ waits=$((waits + 1)); [ $waits -lt {waits} ] || rm -r {proc}/11; }}
systemctl() {{ [ "$1" = is-active ] && echo {state}; }}
service() {{ false; }}
"""


@pytest.mark.parametrize(
    ("state", "waits", "exit_code"), [("inactive", 3, 0), ("deactivating", 40, 0), ("active", 40, 1)]
)
def test_stop_that_outlasts_its_command_is_awaited(tmp_path: Path, state: str, waits: int, exit_code: int) -> None:
    proc = fake_proc(tmp_path)
    fake_process(proc, 11, "pacemakerd")
    script = STAND_INS.format(proc=proc, state=state, waits=waits)
    script += _STOP_PACEMAKER.text.replace("PROC=/proc", f"PROC={proc}")
    assert subprocess.run(["sh", "-c", script], capture_output=True, check=False).returncode == exit_code
