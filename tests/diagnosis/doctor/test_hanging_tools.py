"""The doctor reports a tool that hangs on one node, and waits for it only once."""

import subprocess
from pathlib import Path

import pytest

from corotui.diagnosis.doctor.collect import gather, survey
from corotui.diagnosis.doctor.collect import pacemaker as pacemaker_gather
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.model import NodeView
from corotui.ssh.remote_script import FramedScript, OutputSection, describe_limits
from tests.support.isolation import isolated_path


def test_node_whose_profile_timed_out_has_a_message_with_the_tool() -> None:
    sections = {"profile": OutputSection("package a\t1", 0, ("find",))}
    node = survey.with_survey(NodeEvidence("a", NodeView("a", reachable=True, taken_at=0.0)), sections, b"key")
    assert node.profile == {}
    assert ["find" in text for text in node.hung] == [True]


def test_section_is_not_blamed_if_a_tool_used_up_the_time() -> None:
    sections = {"journal": OutputSection("", 0, ("journalctl",)), "later": OutputSection("", None, ("`later`",))}
    assert describe_limits(sections) == describe_limits({"journal": sections["journal"]})


@pytest.mark.parametrize(
    ("script", "words"),
    [
        (gather.SCRIPT, []),
        (survey.SCRIPT, []),
        (pacemaker_gather.SCRIPT, ["daemons", *[""] * 5, "failure_log", "db", "1 2", "", "", ""]),
    ],
)
def test_script_waits_for_journalctl_once(tmp_path: Path, script: FramedScript, words: list[str]) -> None:
    """The stand-in for timeout(1) runs no tool."""
    tools = {
        "timeout": f'[ "$4" = journalctl ] || exit 1\necho >>{tmp_path}/waits\nexit 124',
        "journalctl": "exit 1",
    }
    for name, text in tools.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    text = script.script.text.replace("/run/systemd/system", str(tmp_path))
    environment = {"PATH": isolated_path(tmp_path)}
    subprocess.run(["sh", "-s", "name", *words], input=text.encode(), env=environment, capture_output=True, check=False)
    assert (tmp_path / "waits").read_text() == "\n"
