"""The analysis of real journals, trimmed to their events.

`pacemaker` was recorded with `tests.bench.incident_table` on Pacemaker 3.0.0. `diskless-sbd` was recorded in virtual
machines with real watchdog resets. The `postgresql` recordings are from `tests.bench.disturbed_changes`.
"""

import gzip
import random
import re
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import IncidentKind, TriggerKind
from corotui.diagnosis.incidents.text.incident import headline, summary
from corotui.logs.files.log_files import read_logs
from corotui.logs.model import LogSet
from corotui.past.statements import Confidence, FenceOutcome
from tests.support import partial_logs

pytestmark = pytest.mark.slow

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "incidents"

# The kind, the trigger, its node, and the nodes that executed a fencing.
PACEMAKER = [
    ("daemon-stopped", "administrator", "node1", ""),
    ("fenced", "network", "node1", "node3"),
    ("fenced", "stop-failed", "node2", "node3 node3"),
    ("fenced", "silent", "node3", "node1"),
    ("fenced", "daemon-died", "node1", "node3"),
    ("planned-restart", "administrator", "node2", ""),
    ("fenced", "network", "node3", "node1"),
    ("resource-failed", "resource-failed", "node1", ""),
    ("fenced", "out-of-memory", "node2", "node1"),
    ("planned-reboot", "administrator", "node1", ""),
    ("fenced", "fence-request", "node2", "node3"),
    ("fenced", "silent", "node3", "node1"),
    ("node-lost", "pause", "node1", ""),
    ("fenced", "stop-failed", "node1", "node3"),
    ("fenced", "network", "node2", "node1"),
    ("resource-failed", "resource-failed", "node3", ""),
    ("fenced", "network", "node3", "node1"),
    ("daemon-failed", "daemon-died", "node2", ""),
    ("fenced", "fence-request", "node2", ""),
    ("service-interrupted", "unknown", "node3", ""),  # vip was still active on node2 when that returned
    ("token-lost", "network", "node2", ""),
    ("fenced", "silent", "node1", "node2"),
    ("node-lost", "network", "node2", ""),
    ("planned-restart", "administrator", "node3", ""),
    ("daemon-stopped", "administrator", "node1", ""),  # from a root shell, so no line shows who it was
    ("fenced", "silent", "node1", "node3"),
]
PLANNED_PERIODS = (("10:33:30", "10:34:00"), ("10:36:45", "10:37:25"), ("10:49:20", "10:51:10"))


@pytest.fixture(scope="module")
def logs() -> LogSet:
    return read_logs([str(RECORDINGS / "pacemaker")])


def test_recorded_incidents_have_their_true_cause_and_fencing(logs: LogSet) -> None:
    found = []
    for incident in analyse(logs).incidents:
        done = [fencing for fencing in incident.fencings if fencing.outcome is FenceOutcome.SUCCEEDED]
        executors = " ".join(fencing.executed_by for fencing in done)
        found.append((incident.kind, incident.trigger.kind, incident.trigger.node, executors))
    assert found == PACEMAKER


@pytest.mark.parametrize("kept", ["node1", "node2", "node3", "node1 node2", "node1 node3", "node2 node3"])
def test_missing_logs_never_produce_a_false_certainty_or_bound(logs: LogSet, kept: str) -> None:
    complete = analyse(logs).incidents
    events = tuple(event for event in logs.events if event.node in kept)
    partial = analyse(LogSet(events, tuple(node for node in logs.nodes if node.node in kept))).incidents
    assert len(partial) >= 20
    for incident in partial[1:]:
        truth = min(complete, key=lambda other: abs(other.start - incident.start))
        # A node that boots without a shutdown cannot know that it was fenced.
        if incident.trigger.confidence is Confidence.CERTAIN and incident.trigger.kind is not TriggerKind.SILENT:
            assert (incident.trigger.kind, incident.trigger.node) == (truth.trigger.kind, truth.trigger.node)
        limits = {downtime.resource: downtime.at_most for downtime in truth.downtimes if downtime.resource}
        for downtime in incident.downtimes:
            assert downtime.at_least <= (limits.get(downtime.resource) or downtime.at_least) + 1


def test_timestamps_in_whole_seconds_give_the_same_causes(logs: LogSet) -> None:
    lines = (replace(event.line, at=float(int(event.at)), resolution=1.0) for event in logs.events)
    events = tuple(replace(event, line=line) for event, line in zip(logs.events, lines, strict=True))
    nodes = tuple(replace(node, boots=()) for node in logs.nodes)
    incidents = analyse(LogSet(events, nodes)).incidents
    assert [(incident.kind, incident.trigger.kind) for incident in incidents] == [row[:2] for row in PACEMAKER]


@pytest.mark.parametrize(
    ("recording", "outages"),
    [
        # The kind of each incident with an outage, and the times at which the client's writes failed and resumed.
        (
            "postgresql-2.1",
            [
                ("resource-failed", "09:10:47.6", "09:10:55.5"),
                ("daemon-stopped", "09:10:59.5", "09:11:05.2"),
                ("fenced", "09:11:11.3", "09:11:23.2"),
            ],
        ),
        (
            "postgresql-3.0",
            [
                ("resource-failed", "09:40:11.0", "09:40:27.6"),
                ("daemon-stopped", "09:40:38.5", "09:40:46.1"),
                ("fenced", "09:40:53.0", "09:41:13.1"),
            ],
        ),
        ("postgresql-maintenance", [("resource-failed", "09:33:48.6", "09:34:06.6")]),
    ],
)
def test_database_outages_are_those_of_the_client(recording: str, outages: list[tuple[str, str, str]]) -> None:
    incidents = analyse(read_logs([str(RECORDINGS / recording)])).incidents
    found = [(item, down) for item in incidents for down in item.downtimes if down.resource == "pgsqld"]
    assert [incident.kind for incident, _ in found] == [kind for kind, _, _ in outages]
    for (_, downtime), (_, *times) in zip(found, outages, strict=True):
        failed, resumed = (datetime.fromisoformat(f"2026-12-27T{time}Z").timestamp() for time in times)
        assert downtime.end is not None
        assert failed - 0.5 <= downtime.start < downtime.end <= resumed + 0.5
        assert downtime.at_most is None or downtime.start <= failed + 0.5
        assert downtime.was_unmanaged == (recording == "postgresql-maintenance")


@pytest.mark.parametrize("recording", sorted(path.name for path in RECORDINGS.iterdir()))
def test_damaged_logs_never_contradict_the_full_logs(recording: str) -> None:
    logs = partial_logs.read_recording(RECORDINGS / recording)
    full = partial_logs.explain(logs)
    assert full.incidents
    for number, incident in enumerate(full.incidents):
        for seed in range(12):
            damaged = partial_logs.damaged_around(logs, incident, random.Random(f"{number} {seed}"))
            assert list(partial_logs.contradictions(partial_logs.explain(damaged), full)) == [], (number, seed)


@pytest.mark.parametrize("recording", sorted(path.name for path in RECORDINGS.iterdir()))
def test_lines_of_one_program_or_node_give_no_other_cause_and_turn_no_stop_into_a_failure(recording: str) -> None:
    logs = partial_logs.read_recording(RECORDINGS / recording)
    full = partial_logs.explain(logs)
    problems = []
    for name, part in partial_logs.single_sources(logs):
        partial = partial_logs.explain(part)
        for incident in partial.incidents:
            problems += [(name, incident.start, problem) for problem in partial_logs.false_causes(incident, full)]
            texts = [headline(incident), *(item.text for _, section in summary(incident) for item in section)]
            assert not re.search(r"\(null\)|unknown lost quorum", " ".join(texts))
    assert problems == []


def test_answer_about_other_logs_is_a_contradiction() -> None:
    logs = partial_logs.read_recording(RECORDINGS / "postgresql-2.1")
    changed = {node: [line.replace("targeting node1", "targeting node3") for line in own] for node, own in logs.items()}
    found = partial_logs.contradictions(partial_logs.explain(changed), partial_logs.explain(logs))
    assert "fencing of node3" in [problem for problem, _ in found]


def test_diskless_sbd_resets() -> None:
    incidents = analyse(read_logs([str(RECORDINGS / "diskless-sbd")])).incidents
    assert {incident.kind for incident in incidents} == {IncidentKind.WATCHDOG_RESET}
    assert [(incident.trigger.kind, sorted(incident.nodes)) for incident in incidents] == [
        ("silent", ["node3"]),
        ("network", ["node2"]),
        ("out-of-memory", ["node1"]),
        ("network", ["node1", "node2", "node3"]),
    ]


def healthy_day(recording: str, node: str, day: int) -> list[str]:
    """Return the recorded planned restarts, moved by `day` days, and routine lines for the rest of that day."""
    lines = []
    marker = ""
    for line in recording.splitlines():
        if line.startswith("-- Boot"):
            marker = f"-- Boot {day:032x} --"
            continue
        stamp, rest = line.split(" ", 1)
        if any(first <= stamp[11:19] <= last for first, last in PLANNED_PERIODS):
            at = datetime.fromisoformat(stamp) + timedelta(days=day)
            moved = re.sub(r"(?<=membership \()", str(day), rest)
            lines += filter(None, (marker, f"{at.isoformat()} {moved}"))
        marker = ""
    for minutes in range(60, 1400, 10):
        stamp = (at + timedelta(minutes=minutes)).isoformat()
        lines += [
            f"{stamp} {node} systemd[1]: Starting sysstat-collect.service - system activity accounting tool...",
            f"{stamp} {node} pacemaker-controld[9]:  notice: High CPU load detected: 9.5",
            f"{stamp} {node} corosync[8]:   [TOTEM ] Retransmit List: 1f",
            f"{stamp} {node} kernel: veth12ab: Link down",
            f"{stamp} {node} systemd[1]: backup.service: Main process exited, code=exited, status=1/FAILURE",
        ]
    return lines


def test_healthy_week_shows_only_its_planned_restarts(tmp_path: Path) -> None:
    for node in ("node1", "node2", "node3"):
        recording = gzip.decompress((RECORDINGS / "pacemaker" / f"{node}.log.gz").read_bytes()).decode()
        week = [line for day in range(1, 8) for line in healthy_day(recording, node, day)]
        (tmp_path / f"{node}.log").write_text("\n".join(week))
    incidents = analyse(read_logs([str(tmp_path)])).incidents
    daily = [
        ("planned-restart", ("node2",)),
        ("planned-reboot", ("node1",)),
        ("planned-restart", ("node3",)),
        ("daemon-stopped", ("node1",)),
    ]
    assert [(incident.kind, incident.nodes) for incident in incidents] == daily * 7
    assert all(incident.is_orderly for incident in incidents)
