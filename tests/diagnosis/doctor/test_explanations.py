"""The general methods of the doctor: the last error, what differs, what changed, and fixes that have failed."""

import time
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import COMPARED, Finding, PacemakerChange, Remedy, Severity
from corotui.diagnosis.doctor.advise.failed_fixes import without_failed_fixes
from corotui.diagnosis.doctor.assess.explanations import with_changes
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.survey import with_survey
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.directory.directory import Directory
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.monitor.model import NodeView
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import OutputSection
from corotui.workflow.changes.failed_fixes import (
    forget_solved,
    read_failed_fixes,
    record_failed_fix,
    record_failed_rollout,
)
from tests.support.pacemaker_replay import about, diagnose, load, replay
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    findings,
    no_sleep,
    recorded_nodes,
    remove_from_ring,
)

AGENT = "/usr/lib/ocf/resource.d/site/app"
MONITOR_RESULT = 'call-id="57" rc-code="1" op-status="0" interval="10000"'
FAILED_START = """\
2026-03-07T09:08:07+00:00 node3 systemd[1]: Starting corosync.service - Corosync Cluster Engine...
2026-03-07T09:08:07+00:00 node3 corosync[968]: the flux capacitor cannot be found
2026-03-07T09:08:07+00:00 node3 systemd[1]: corosync.service: Main process exited, code=exited, status=8/n/a
2026-03-07T09:08:07+00:00 node3 systemd[1]: Failed to start corosync.service - Corosync Cluster Engine."""


@pytest.fixture
def stopped() -> dict[str, RecordedNode]:
    nodes = recorded_nodes()
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="exit-code", status=8, test=0)
    return nodes


def set_profiles(nodes: dict[str, RecordedNode], key: str, *values: str) -> None:
    for node, value in zip(nodes.values(), values, strict=True):
        node.survey["profile"] = (0, f"package other\t1\n{key}\t{value}")


async def test_unknown_error_outranks_a_test_that_passes(stopped: dict[str, RecordedNode]) -> None:
    stopped["node3"].survey["corosync"] = (0, FAILED_START)
    [finding] = await findings(stopped)
    assert finding.code == "daemon-stopped"
    assert "flux capacitor" in finding.what
    assert finding.ruled_out == ()


async def test_known_error_of_pacemaker_outranks_an_unknown_one(stopped: dict[str, RecordedNode]) -> None:
    errors = ("Operation x is not valid", "Local feature set (3.16.1) is incompatible with DC's (3.20.0)")
    lines = [f"2026-03-07T09:08:07+00:00 node3 pacemaker-controld[9]:  error: {text}" for text in errors]
    first, _, *end = FAILED_START.splitlines()
    stopped["node3"].survey["corosync"] = (0, "\n".join((first, *lines, *end)))
    [finding] = await findings(stopped)
    assert (errors[0] in finding.what, errors[1] in finding.what) == (False, True)


async def test_difference_that_concerns_the_daemon_is_in_the_headline(stopped: dict[str, RecordedNode]) -> None:
    set_profiles(stopped, "setting /etc/default/corosync COROSYNC_OPTIONS", "-f", "-f", "-x")
    [finding] = await findings(stopped)
    assert "COROSYNC_OPTIONS" in finding.what


async def test_missing_file_is_reported_instead_of_its_settings(stopped: dict[str, RecordedNode]) -> None:
    path = "/etc/default/corosync"
    set_profiles(stopped, f"mode {path}", *[f"-rw- root\nsetting {path} COROSYNC_OPTIONS\t-f"] * 3)
    stopped["node3"].survey["profile"] = (0, "package other\t1")
    [finding] = await findings(stopped)
    assert path in finding.what
    assert "COROSYNC_OPTIONS" not in str(finding)


async def test_other_difference_is_only_evidence(stopped: dict[str, RecordedNode]) -> None:
    set_profiles(stopped, "sysctl net.core.rmem_max", "9000", "9000", "100")
    [finding] = await findings(stopped)
    assert "rmem_max" not in finding.what
    assert [item.source for item in finding.evidence].count(COMPARED) == 1


async def test_difference_that_the_healthy_peers_also_have_is_noise(stopped: dict[str, RecordedNode]) -> None:
    set_profiles(stopped, "package corosync", "1.1", "1.2", "1.3")
    [finding] = await findings(stopped)
    assert "1.3" not in str(finding)


@pytest.mark.parametrize("code", [124, 1])
async def test_incomplete_profile_is_not_compared(stopped: dict[str, RecordedNode], code: int) -> None:
    set_profiles(stopped, "package corosync", "1.1", "1.1", "1.1")
    stopped["node3"].survey["profile"] = (code, "package other\t1")
    [finding] = await findings(stopped)
    assert "1.1" not in str(finding)


async def test_healthy_cluster_is_not_surveyed() -> None:
    nodes = recorded_nodes()
    assert await findings(nodes) == ()
    assert not any("survey" in node.scripts for node in nodes.values())


def test_profile_holds_neither_a_checksum_nor_a_password() -> None:
    text = f"content /etc/x\t{'ab' * 32}\nsetting /etc/default/pacemaker PCMK_password\thunter2x"
    node = with_survey(NodeEvidence("a", NodeView("a", False, 0.0)), {"profile": OutputSection(text, 0)}, b"key")
    assert len(node.profile) == 2
    assert "abababab" not in str(node.profile)
    assert "hunter2x" not in str(node.profile)


async def test_agent_that_differs_on_the_failing_node_is_found() -> None:
    assert "/usr/lib/ocf/resource.d/site/app" in about(await diagnose("agent-differs"), "app").what


@pytest.mark.parametrize(
    ("task", "path", "is_named"),
    [("start", "/etc/app/app.conf", True), ("monitor", "/etc/app/app.conf", False), ("monitor", AGENT, True)],
)
async def test_only_the_agent_explains_the_end_of_a_running_resource(task: str, path: str, is_named: bool) -> None:
    failure = 'id="app_last_failure_0" operation_key="app_start_0" operation="{}"'
    edits = [(failure.format("start"), failure.format(task)), (f"content {AGENT}", f"content {path}")]
    if task == "monitor":
        edits.append(('call-id="57" rc-code="1" op-status="0" interval="0"', MONITOR_RESULT))
    finding = about(await diagnose("agent-differs", *edits), "app")
    assert (f"content of {path}" in f"{finding.what} {finding.why}") == is_named


async def test_unit_that_is_also_active_on_another_node_is_an_error() -> None:
    finding = about(await diagnose("service-twice"), "shop")
    assert (finding.code, finding.severity) == ("resource-twice", Severity.ERROR)
    assert [item.node for item in finding.evidence] == ["node3"]


async def test_own_instance_on_a_node_that_is_never_probed_is_not_reported() -> None:
    constraint = '<rsc_location id="own" rsc="shop" node="node3" score="-INFINITY" resource-discovery="never"/>'
    found = await diagnose("service-twice", ("</constraints>", f"{constraint}</constraints>"))
    assert "resource-twice" not in [finding.code for finding in found]


async def test_resource_outside_its_schedule_is_a_note_but_an_expired_period_is_an_error() -> None:
    assert about(await diagnose("time-window"), "batch").severity is Severity.INFO
    expired = await diagnose("time-window", ('hours="2-3"', 'years="2020"'))
    assert about(expired, "batch").severity is Severity.ERROR


@pytest.mark.parametrize(
    ("path", "is_related"), [("/etc/pacemaker/authkey", False), ("/var/lib/pacemaker/cib/cib.xml", True)]
)
async def test_only_the_file_that_a_running_daemon_complains_about_is_related(path: str, is_related: bool) -> None:
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, load("opt-in"))
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    event = LogEvent(LogKind.FILE_CHANGED, LogLine(0.0, "node2", "", ""))
    change = LoggedChange(LoggedChangeKind.FILE, "node2", found.nodes[0].now - 1200, subject=path, evidence=(event,))
    first = with_changes(found.case.context, found.findings, [change])[0]
    assert first.code == "pacemaker-not-joined"
    assert (path in first.why) == is_related


START = Remedy("start corosync on a", "a", starts_corosync=True)
STOPPED = Finding(Severity.ERROR, "daemon-stopped", "corosync is stopped on a.", "a", remedies=(START,), basis=SEEN)


def test_failed_fix_is_withdrawn_until_something_changes(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    record_failed_fix(directory, [STOPPED], "The start failed.")
    failures = read_failed_fixes(directory)
    [withdrawn] = without_failed_fixes([STOPPED], failures, (), 0.0, time.time())
    assert withdrawn.chosen_remedies == ()
    assert "The start failed." in withdrawn.remedies[0].manual
    event = LogEvent(LogKind.FILE_CHANGED, LogLine(0.0, "a", "", ""))
    correction = LoggedChange(LoggedChangeKind.FILE, "a", time.time() + 5, evidence=(event,))
    assert without_failed_fixes([STOPPED], failures, [correction], 0.0, time.time()) == (STOPPED,)
    other = replace(STOPPED, node="b", remedies=(Remedy("start corosync on b", "b", starts_corosync=True),))
    assert without_failed_fixes([other], failures, (), 0.0, time.time()) == (other,)


@pytest.mark.parametrize("content", [b"", b"{", b"[1]", b'[{"title": 1}]', b"\xff"])
def test_damaged_record_of_failed_fixes_is_ignored(tmp_path: Path, content: bytes) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    (directory.state_dir / "failed-fixes.json").write_bytes(content)
    assert read_failed_fixes(directory) == []


def test_failed_start_of_pacemaker_withdraws_only_that_step(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    outcome = Outcome(RolloutStatus.FAILED, "Failed.", problems={"a": "no site.env"}, failed_pacemakers=("a",))
    record_failed_rollout(directory, [STOPPED], outcome)
    start = Remedy("start Pacemaker on a and enable it", "a", pacemaker_change=PacemakerChange.START)
    pacemaker = replace(STOPPED, code="pacemaker-stopped", remedies=(start,))
    offered, withdrawn = without_failed_fixes([STOPPED, pacemaker], read_failed_fixes(directory), (), 0.0, time.time())
    assert offered == STOPPED
    assert withdrawn.chosen_remedies == ()
    assert "no site.env" in withdrawn.remedies[0].manual


def test_failed_rollout_is_recorded_only_for_the_node_that_failed(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    other = replace(STOPPED, node="b", remedies=(Remedy("start corosync on b", "b", starts_corosync=True),))
    record_failed_rollout(directory, [STOPPED, other], Outcome(RolloutStatus.FAILED, "Failed.", problems={"b": "bad"}))
    assert [(failure.node, failure.error) for failure in read_failed_fixes(directory)] == [("b", "bad.")]


def test_failed_fix_is_forgotten_when_a_diagnosis_sees_the_problem_gone(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    record_failed_fix(directory, [STOPPED], "The start failed.")
    forget_solved(directory, [STOPPED], unreachable=())
    forget_solved(directory, [], unreachable=("a",))
    assert len(read_failed_fixes(directory)) == 1
    forget_solved(directory, [], unreachable=("b",))
    assert read_failed_fixes(directory) == []


def test_failed_fix_expires_sooner_if_corrections_cannot_be_seen(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    record_failed_fix(directory, [STOPPED], "The start failed.")
    [failure] = read_failed_fixes(directory)
    earlier = [replace(failure, at=failure.at - 480)]
    assert without_failed_fixes([STOPPED], earlier, (), 0.0, time.time(), unread=("b",)) != (STOPPED,)
    assert without_failed_fixes([STOPPED], earlier, (), 0.0, time.time(), unread=("a",)) == (STOPPED,)
    monkeypatch.setattr(time, "time", lambda: failure.at + 3601)
    assert read_failed_fixes(directory) == []
