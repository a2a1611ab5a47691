"""The journal query for the lines of a systemd resource."""

import subprocess
from pathlib import Path

from corotui.ssh.remote_script import RemoteScript

JOURNALCTL = """\
case $* in
*"-o export"*)
    printf '%s\\n' __CURSOR=a __REALTIME_TIMESTAMP=1000000 _PID=7 SYSLOG_IDENTIFIER=check ''
    printf '%s\\n' __CURSOR=b __REALTIME_TIMESTAMP=2000000 _PID=8 SYSLOG_IDENTIFIER=check _SYSTEMD_UNIT=other.service ;;
*) echo "$*" ;;
esac
"""


def test_unit_log_adds_the_processes_for_which_journald_found_no_unit(tmp_path: Path) -> None:
    tools = {"systemctl": "echo 'ExecStartPre={ path=/opt/check ; argv[]=/opt/check }'", "journalctl": JOURNALCTL}
    for name, text in tools.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    script = RemoteScript(f"PATH={tmp_path}:$PATH\nunit_log 1 2 shop.service\n", name="unit-log")
    done = subprocess.run(["sh", "-s"], input=script.text, capture_output=True, text=True, check=True)
    assert "UNIT=shop.service _UID=0 + _PID=7 SYSLOG_IDENTIFIER=check " in done.stdout
