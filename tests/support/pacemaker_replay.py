"""Replays what Pacemaker and the logs replied to the doctor on practice nodes."""

import gzip
import json
import shlex
from collections.abc import Sequence
from typing import Any

from corotui.cluster.finding import Finding
from tests.support.fake_shell import Reply, Request, mark_of
from tests.support.recorded_evidence import FOLDER, RecordedNode, findings, recorded_nodes


def load(name: str, *edits: tuple[str, str]) -> dict[str, Any]:
    """Return a recording, with text replaced in all of its replies."""
    text = gzip.decompress((FOLDER / "pacemaker" / f"{name}.json.gz").read_bytes()).decode()
    for old, new in edits:
        old_json, new_json = (json.dumps(part)[1:-1] for part in (old, new))
        assert old_json in text, old
        text = text.replace(old_json, new_json)
    return json.loads(text)


def replay(node: RecordedNode, recording: dict[str, Any]) -> None:
    node.ring["pacemaker"] = (0, "")
    status = recording["status"].get(node.node) or next(iter(recording["status"].values()))
    node.pacemaker = {**status, "cib": (0, recording["cib"])}

    def answer(request: Request) -> Reply:
        if request.command.startswith("sh -s fetch-cib"):
            return Reply(recording["cib"].encode())
        if request.command.endswith(" scheduler"):
            return Reply(recording["scheduler"].encode())
        if " simulate " in request.command[-20:]:
            return Reply(exit_code=1)  # the tests with Pacemaker's real tools cover the simulation
        words = shlex.split(request.command)[3:]
        mark = mark_of(request.stdin or b"")
        sections = []
        for number, start in enumerate(range(0, len(words), 6)):
            code, text = recording["details"].get(node.node, {}).get(" ".join(words[start : start + 2]), (0, ""))
            sections.append(f"{mark} begin {number}\n{text}\n{mark} end {number} {code}\n")
        return Reply("".join(sections).encode())

    node.pacemaker_details = answer
    node.survey = recording.get("survey", {}).get(node.node, {})


async def diagnose(name: str, *edits: tuple[str, str], runs_agents: bool = True) -> tuple[Finding, ...]:
    nodes = recorded_nodes()
    recording = load(name, *edits)
    for node in nodes.values():
        replay(node, recording)
    return await findings(nodes, runs_agents=runs_agents)


def about(found: Sequence[Finding], resource: str) -> Finding:
    [finding] = [finding for finding in found if finding.place == resource]
    return finding
