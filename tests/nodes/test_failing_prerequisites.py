"""A prerequisite gets no tick if one of its programs gives no answer, or if its fix has no effect yet."""

import os
import re

import pytest

from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.practice import Shape
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.state import Step
from corotui.workflow.workflow import Workflow
from tests.support.nodes.cli_runner import corotui, directory
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes

CALLS = {
    "sshd": ("-T*", "root access"),
    "ldconfig": ("-p", "service"),
    "systemctl": ("*ExecStart", "service"),
    "apt-get": ("*\\ -s\\ *", "packages"),
    "apt-cache": ("*corosync*|-v", "packages"),  # no output is an answer if -v works
}
"""For each program, a shell pattern for the calls that misbehave, and the row that depends on them."""
FAULTS = {"fails": "echo E: broken >&2; exit 100", "cannot start": "exit 127", "is silent": "exit 0"}


@pytest.fixture(scope="module")
def machines():
    name = f"t{os.getpid()}-failing"
    try:
        yield practice_clusters.up(name, Shape(nodes=2, installed=True))
    finally:
        practice_clusters.down(name)


def cells(path, row):
    line = re.search(rf"^{row}  +(.*)", corotui("check", path).stdout, re.MULTILINE)
    return [cell[0] for cell in re.split("  +", line[1])]


@pytest.mark.parametrize(
    ("program", "fault"),
    [*((program, fault) for program in CALLS for fault in FAULTS.values()), ("sshd", "exec sleep 60")],
)
def test_row_has_no_tick_if_its_program_gives_no_answer(machines, tmp_path, program, fault):
    calls, row = CALLS[program]
    path = directory(machines, tmp_path / "db")
    toml = path / "cluster.toml"
    toml.write_text(f"{toml.read_text().partition('[install]')[0]}[install]\npacemaker = true\n")
    real = inside(machines, "node2", f"command -v {program}").strip()
    wrapper = f'#!/bin/sh\ncase $* in {calls}) {fault} ;; esac\nexec {real}.real "$@"\n'
    inside(machines, "node2", f"mv {real} {real}.real; cat >{real}; chmod 755 {real}", stdin=wrapper.encode())
    try:
        first, second = cells(path, row)
    finally:
        inside(machines, "node2", f"mv {real}.real {real}")
    assert first == "✓"
    assert second != "✓"


async def test_check_after_raising_max_sessions_uses_a_new_connection(machines, tmp_path):
    setting = "/etc/ssh/sshd_config.d/00-sessions.conf"
    workflow = Workflow(Directory(directory(machines, tmp_path / "db")), prompter=NonInteractive())
    workflow.load()
    try:
        inside(machines, "node2", f"echo MaxSessions 1 >{setting}; systemctl restart ssh")
        await workflow.nodes.discover(again=True)
        assert "ssh-sessions" in [finding.code for finding in workflow.state.errors_of(Step.PREREQUISITES)]
        inside(machines, "node2", f"rm {setting}; systemctl restart ssh")
        await workflow.nodes.discover(again=True)
        shell = (await workflow.shells.open()).ok["node2"]
        async with shell.session("cat"):
            assert (await shell.run("true")).ok
    finally:
        inside(machines, "node2", f"rm -f {setting}; systemctl restart ssh")
        await workflow.close()
