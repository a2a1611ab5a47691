"""A stop that fails on every node gets each starting node fenced, so the doctor offers no start."""

from dataclasses import replace

import pytest

from corotui.diagnosis.doctor.checks.failing_stops import STOP_FAILS
from corotui.diagnosis.doctor.diagnose import Assessment, diagnose
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.logs.model import LogSet
from tests.support.database_scene import Scene
from tests.support.incident_logs import START, log_set

NAMES = {"a": "node1", "b": "node2", "c": "node4"}
FAILED = "0 {} controld error: Result of stop operation for pgsql on {}: Not configured (pgdata is not set)"
FENCED = """
    1 a schedulerd Cluster node node1 will be fenced: pgsql failed there
    3 a fenced Operation 'reboot' targeting node1 by a for pacemaker-controld.7@a: OK (complete)
"""


async def assess(monkeypatch: pytest.MonkeyPatch, failed_on: str, changed_after: float | None = None) -> Assessment:
    scene = Scene(monkeypatch)
    scene.boot_without_daemons("node1", "copied")
    await scene.guidance()
    stops = [FAILED.format(node, NAMES[node]) for node in failed_on]
    logs = log_set(*stops, FENCED)
    events = tuple(replace(event, line=replace(event.line, node=NAMES[event.node])) for event in logs.events)
    nodes = tuple(replace(node, node=NAMES[node.node]) for node in logs.nodes)
    incidents = analyse(LogSet(events, nodes, dict(enumerate(NAMES.values(), 1)))).incidents
    changes = []
    if changed_after is not None:
        kind = LoggedChangeKind.CONFIGURATION
        evidence = incidents[0].trigger.evidence
        changes.append(LoggedChange(kind, "node2", START + changed_after, subject="pgsql", evidence=evidence))
    return diagnose(replace(scene.found.case, incidents=incidents, changes=changes, now=START + 60))


def offers_start(assessment: Assessment) -> bool:
    return any(remedy.starts_daemon for finding in assessment.findings for remedy in finding.remedies)


@pytest.mark.parametrize("changed_after", [None, -5.0])
async def test_stop_that_failed_on_two_nodes_precedes_any_start(monkeypatch, changed_after: float | None) -> None:
    assessment = await assess(monkeypatch, "ac", changed_after)
    assert assessment.guidance.finding.code == STOP_FAILS
    assert not offers_start(assessment)


@pytest.mark.parametrize(
    ("failed_on", "changed_after"), [("a", None), ("ac", 30.0), ("ab", None)], ids=["one node", "corrected", "survived"]
)
async def test_start_is_offered_if_the_stop_may_work(monkeypatch, failed_on: str, changed_after: float | None) -> None:
    assessment = await assess(monkeypatch, failed_on, changed_after)
    assert STOP_FAILS not in [finding.code for finding in assessment.findings]
    assert offers_start(assessment)
