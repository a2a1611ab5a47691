"""On every recording, all views show the same verdict, unless one has read less."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from corotui.cli.exporter.series import ring_metrics
from corotui.diagnosis.incidents.present_state import present_of
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.views.header import render_header
from corotui.views.layout import RenderContext
from corotui.workflow.clusters import ClusterOverview
from corotui.workflow.status import StatusQuery
from tests.support.cases.recordings import case_paths, load_case
from tests.support.cases.screens import monitored_state
from tests.support.past import recordings as past
from tests.support.sequences import recordings as sequences

pytestmark = pytest.mark.slow

EXIT_CODES = {"critical": 1, "faulty": 1, "unknown": 0, "degraded": 0, "at-risk": 0, "healthy": 0}
MOVING = {"12045.json.xz", ("2.json.xz", 0, 7), ("2.json.xz", 0, 8), ("2.json.xz", 0, 15), ("alone.xz", 11, 0)}
"""In these recordings, a loop or a flapping link has changed the cluster between the samples of two commands."""


def first_subject(health):
    return health["troubles"][0]["subjects"][0] if health["troubles"] else None


def assert_status_views_agree(replay):
    """Return the JSON of `status`, and its exit code."""
    rings, queries = [], []
    query = StatusQuery.query

    async def keep(status, **options):
        queries.append(options)
        rings.append(await query(status, **options))
        return rings[-1]

    with patch.object(StatusQuery, "query", keep):
        as_json, text, check = replay("status", "--json"), replay("status"), replay("status", "--check")
    assert queries[0] == queries[1] == queries[2]
    ring = rings[0]
    health = as_json.document["health"]
    verdict = cluster_verdict(ring)
    assert health == verdict.to_json()
    assert as_json.exit_code == text.exit_code == (3 if ring.unreachable else EXIT_CODES[health["state"]])
    assert (check.exit_code == 0) == (health["state"] == "healthy")
    assert bool(health["troubles"]) == bool(health["reasons"])
    listed = ClusterOverview(ring=ring, directory="db", name="db", at=0.0)
    assert listed.to_json()["ring"]["health"] == health
    if any(view.running for view in ring.nodes if view.reachable):
        for line in (" ".join(text.stdout.split()), listed.summary):
            assert verdict.summary in line
        assert verdict.summary[:200] in check.stdout
    metrics = {metric.name: metric.samples for metric in ring_metrics("db", ring, now=0.0)}
    assert [item.labels["state"] for item in metrics["ha_cluster_health_state"] if item.value] == [health["state"]]
    assert metrics["ha_cluster_corosync_healthy"][0].value == as_json.document["healthy"]
    if present := present_of(ring, 0.0):
        assert present.state == health["state"]
    return as_json.document, as_json.exit_code


def assert_doctor_agrees(replay, status, status_code):
    answer = replay("doctor", "--json")
    doctor = answer.document["health"]
    assert (status["health"]["diagnosed"], doctor["diagnosed"]) == (False, True)
    assert (doctor["state"], answer.exit_code) == (status["health"]["state"], status_code)
    assert answer.document["healthy"] == status["healthy"]
    if status["stability"]["unread"] and [item["kind"] for item in doctor["troubles"]] == ["unstable"]:
        return  # `status` has said that it lacks the logs
    assert first_subject(doctor) == first_subject(status["health"])


def assert_why_agrees(replay, status):
    present = replay("why", "--json").document["present"]
    assert present is None or present["state"] in (status["health"]["state"], "unknown")


@pytest.mark.parametrize("path", case_paths(), ids=lambda path: path.name)
def test_views_agree_on_a_recorded_case(path) -> None:
    case = load_case(path)
    status, code = assert_status_views_agree(case.replay)
    if path.name not in MOVING:
        assert_doctor_agrees(case.replay, status, code)
    state = monitored_state(case)
    now = max(view.taken_at for view in state.ring.nodes)
    for shown in (state, replace(state, diagnosis=None)):
        troubles = cluster_verdict(shown.ring, shown.diagnosed_findings).troubles
        header = render_header(shown, RenderContext(400, now), has_cause=False).plain
        assert (troubles[0].sentence if troubles else "healthy") in header


@pytest.mark.parametrize("path", sorted(past.RECORDINGS.iterdir()), ids=lambda path: path.name)
def test_views_agree_after_recorded_faults(path) -> None:
    recording = past.load_past(path)
    status, code = assert_status_views_agree(recording.replay)
    assert_doctor_agrees(recording.replay, status, code)


@pytest.mark.parametrize("path", sorted(sequences.RECORDINGS.iterdir()), ids=lambda path: path.name)
def test_views_agree_during_a_recorded_sequence(path) -> None:
    for number, sequence in enumerate(sequences.load_sequences(path)):
        for position, step in enumerate(sequence.steps):
            status, code = assert_status_views_agree(step.during.replay)
            if (path.name, number, position) not in MOVING:
                assert_doctor_agrees(step.during.replay, status, code)
                assert_why_agrees(step.during.replay, status)
