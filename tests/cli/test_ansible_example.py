"""The playbook in the manual, run by the real ansible-playbook with a stand-in for corotui."""

import json
import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from corotui.cli.definitions import COMMANDS
from corotui.cli.outcome import exit_code
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus

PAGE = Path(__file__).parents[2] / "corotui/guide/ansible.md"
RESULTS = {
    "web": RolloutStatus.NOTHING,
    "db": RolloutStatus.DONE,
    "mail": RolloutStatus.FAILED,
    "files": RolloutStatus.DONE,
}


def install_corotui(folder: Path) -> None:
    """Create a `corotui` that records its arguments, and ends as RESULTS specifies for its cluster."""
    lines = ["#!/bin/sh", "printf '%s\\t' \"$@\" >>calls; echo >>calls", """echo '{"event": "plan"}'""", "case $2 in"]
    for cluster, status in RESULTS.items():
        outcome = Outcome(status, "")
        done = json.dumps({"event": "done", **outcome.to_json()})
        lines.append(f"{cluster}) echo {shlex.quote(done)}; exit {exit_code(outcome)} ;;")
    (folder / "corotui").write_text("\n".join([*lines, "esac\n"]))
    (folder / "corotui").chmod(0o755)


@pytest.mark.slow
def test_playbook_reports_changes_and_stops_at_first_failure(tmp_path: Path) -> None:
    (playbook,) = re.findall(r"^```yaml\n(.*?)^```", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    (tmp_path / "patch.yml").write_text(playbook)
    install_corotui(tmp_path)
    done = subprocess.run(
        ["ansible-playbook", "-i", f"{','.join(RESULTS)},", tmp_path / "patch.yml"],
        env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "LC_ALL": "C.UTF-8", "ANSIBLE_NOCOLOR": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
    )
    recap = re.findall(r"^(\w+) +: ok=\d+ +changed=(\d+) +unreachable=0 +failed=(\d+)", done.stdout, re.MULTILINE)
    assert sorted(recap) == [("db", "1", "0"), ("mail", "0", "1"), ("web", "0", "0")], done.stdout + done.stderr
    assert done.returncode != 0

    calls = [line.rstrip("\t").split("\t") for line in (tmp_path / "calls").read_text().splitlines()]
    assert [call[:2] for call in calls] == [["reboot", "web"], ["reboot", "db"], ["reboot", "mail"]]
    args = COMMANDS["reboot"].parser().parse_words(calls[0][1:])
    assert (args.yes, args.json, args.if_needed) == (True, True, True)
    assert args.run == "apt-get update && apt-get -y dist-upgrade"
    assert re.fullmatch(r"web-\d{8}-\d{6}\.md", str(args.output))
