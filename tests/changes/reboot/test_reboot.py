"""The parts of a rolling reboot that need neither nodes nor Pacemaker's tools."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.changes.reboot import refusals
from corotui.changes.reboot.job import log_path, units_to_hold
from corotui.changes.reboot.model import RebootRequest
from corotui.changes.reboot.record import NodeProgress, RebootRecord, StepTime, read_reboot
from corotui.changes.reboot.report import reboot_report
from corotui.changes.reboot.result import RebootEnd, describe_causes, describe_end
from corotui.cluster.basis import SEEN
from corotui.cluster.events import ignore_event
from corotui.cluster.finding import Finding, PacemakerChange, Remedy, Severity
from corotui.cluster.model import ClientProbe
from corotui.directory.directory import Directory
from corotui.engine.approve.conflicts import Intent, raise_conflicts
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.cycle.run import DeviatedError
from corotui.engine.cycle.system import BootState, PackageChange
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import Availability, LastWorking, MeasuredOutage
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import Impact, QuorumEffect, QuorumImpact
from corotui.engine.record.journal import Journal, RunState
from corotui.engine.record.report_file import check_report_path, deliver_report
from corotui.engine.record.unfinished import find_unfinished
from corotui.engine.status import RolloutStatus
from corotui.errors import RefusedError, UsageError, WorkError
from corotui.monitor.changes.unfinished import with_unfinished_findings
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthProblem, ring_problems
from corotui.monitor.model import DeviceView
from tests.support.changing_rings import healthy_ring, linked, ring

NAMES = ("node1", "node2", "node3")
EXPECTED = ExpectedRing(NAMES)
SWITCHOVER = ServiceMove("db", ("node1",), ("node2",), is_switchover=True)
FINISHED = NodeProgress(
    "node2",
    BootState("old", "m2", "6.1.0-9"),
    BootState("new", "m2", "6.1.0-10"),
    has_run_command=True,
    exit_code=0,
    output=("``` <b>done</b>",),
    rebooted_from="old",
    is_finished=True,
    changes=(PackageChange("libc6", "2.36-8", "2.36-9"),),
    times=(StepTime("reboot", 10.0, 70.0),),
)
FAILED = NodeProgress("node3", BootState("boot"), is_drained=True, is_stopped=True, is_held=True, exit_code=100)
RECORD = RebootRecord(
    RebootRequest(command="apt-get -y upgrade"),
    "reboot-1",
    "db",
    "root@ws",
    1.0,
    (NodeCycle("node2"), NodeCycle("node3"), NodeCycle("node1", leaving=(SWITCHOVER,))),
    tolerated=(HealthProblem(HealthKind.LINK, "1 node2", "node1"),),
    nodes=(FINISHED, FAILED),
    availability=Availability({"db": LastWorking(5.0, ("node1",))}, (MeasuredOutage("db", 1.0, 4.5),)),
)


def test_healthy_ring_has_no_problem() -> None:
    assert ring_problems(healthy_ring(), EXPECTED) == []


def test_stopped_node_is_one_problem_that_no_flag_overrides() -> None:
    first, second, third = healthy_ring().nodes
    found = ring_problems(ring(first, second, replace(third, running=False)), EXPECTED)
    assert found == [HealthProblem(HealthKind.MEMBERSHIP, node="node3")]
    assert [(refusal.code, refusal.flag) for refusal in refusals.refuse_problems(found)] == [("degraded", "")]


def test_link_that_is_down_is_the_same_problem_from_both_ends() -> None:
    found = ring_problems(ring(linked("node1", (1, "node2")), linked("node2", (1, "node1")), linked("node3")), EXPECTED)
    assert set(found) == {HealthProblem(HealthKind.LINK, "1 node2", "node1")}


def test_node_without_the_vote_of_the_quorum_device_is_a_problem() -> None:
    views = [replace(view, device=DeviceView(votes_here=view.name != "node2")) for view in healthy_ring().nodes]
    found = ring_problems(replace(healthy_ring(), nodes=tuple(views)), replace(EXPECTED, device_votes=2))
    assert found == [HealthProblem(HealthKind.VOTES, node="node2")]


def test_no_flag_allows_a_loss_of_quorum() -> None:
    (refusal,) = refusals.refuse_impact(Impact(QuorumImpact(QuorumEffect.INTERRUPTED)))
    assert (refusal.code, refusal.flag) == ("quorum", "")


@pytest.mark.parametrize(("line", "codes"), [("PGPASSWORD=abc psql", ["command-password"]), ("psql -w", [])])
def test_command_with_a_password_is_refused(line: str, codes: list[str]) -> None:
    assert [refusal.code for refusal in refusals.refuse_request(RebootRequest(check=line))] == codes


def test_units_of_resources_are_held_unless_their_name_is_not_a_file_name() -> None:
    units = units_to_hold(["systemd:nginx", "service:pg@15-main", "systemd:../x", "ocf:heartbeat:IPaddr2"])
    assert units[-2:] == ("nginx.service", "pg@15-main.service")
    assert {"corosync.service", "pacemaker.service", "sbd.service"} < set(units)


def test_record_survives_the_journal() -> None:
    assert read_reboot(json.loads(json.dumps(RECORD.to_json()))) == RECORD
    assert read_reboot({"rolling_reboot": {"request": 1}}) is None
    assert (RECORD.current, [cycle.node for cycle in RECORD.remaining]) == (FAILED, ["node3", "node1"])


def test_interrupted_reboot_allows_repairs_and_stays_unfinished_after_them(tmp_path: Path) -> None:
    with Journal(Directory(tmp_path)) as journal:
        reboot = journal.begin("Reboot", RECORD.to_json())
        journal.end(reboot, RunState.OPEN)
        raise_conflicts(find_unfinished(Directory(tmp_path)), Intent(is_repair=True, starts=("node1",)))
        journal.end(journal.begin("Cleanup", {}), RunState.DONE)
        assert journal.unfinished_run().id == reboot
        for arguments in ({}, {"is_repair": True, "starts": ["node3"]}):
            with pytest.raises(RefusedError):
                raise_conflicts(find_unfinished(Directory(tmp_path)), Intent(**arguments))


def test_doctor_offers_recover_instead_of_bringing_back_a_half_patched_node(tmp_path: Path) -> None:
    directory = Directory(tmp_path)
    with Journal(directory) as journal:
        journal.end(journal.begin("Reboot", RECORD.to_json()), RunState.OPEN)
    (change,) = find_unfinished(directory)
    for node, is_replaced in (("node3", True), ("node1", False)):
        start = Remedy("start", node, starts_corosync=True)
        unstandby = Remedy("end", "node2", pacemaker_change=PacemakerChange.END_STANDBY, pacemaker_subject=node)
        finding, _ = with_unfinished_findings(
            [Finding(Severity.ERROR, "x", "x", remedies=(start, unstandby), basis=SEEN)], [change]
        )
        assert finding.remedies == (change.finding.remedies if is_replaced else (start, unstandby))


def test_interrupted_rollout_allows_no_repairs(tmp_path: Path) -> None:
    with Journal(Directory(tmp_path)) as journal:
        journal.end(journal.begin("Restart", {}), RunState.OPEN)
        with pytest.raises(RefusedError):
            raise_conflicts(find_unfinished(Directory(tmp_path)), Intent(is_repair=True))


@pytest.mark.parametrize(
    ("error", "status"), [(WorkError("x"), RolloutStatus.FAILED), (HaltedError("x"), RolloutStatus.INTERRUPTED)]
)
def test_stop_is_a_failure_unless_the_operator_requested_it(error: WorkError, status: RolloutStatus) -> None:
    outcome = describe_end(RebootEnd(RECORD, (error,)))
    assert (outcome.status, list(outcome.problems)) == (status, ["node3"])


def write_reboot_report(path: Path, record: RebootRecord, outcome: Outcome) -> None:
    deliver_report(reboot_report(record, outcome, 100.0), str(path), ignore_event)


def test_json_report_has_the_result_of_each_node(tmp_path: Path) -> None:
    write_reboot_report(tmp_path / "r.json", RECORD, describe_end(RebootEnd(RECORD, (WorkError("x"),))))
    report = json.loads((tmp_path / "r.json").read_text())
    assert [node["result"] for node in report["nodes"]] == ["rebooted", "unfinished", "not-started"]
    first = report["nodes"][0]
    assert (first["kernel_before"], first["kernel_after"]) == ("6.1.0-9", "6.1.0-10")
    assert first["packages"] == [{"name": "libc6", "before": "2.36-8", "after": "2.36-9"}]
    assert (report["result"], report["outages"][0]["until"]) == ("failed", 4.5)


def test_markdown_report_keeps_output_inside_its_code_block(tmp_path: Path) -> None:
    write_reboot_report(tmp_path / "r.md", RECORD, describe_end(RebootEnd(RECORD)))
    text = (tmp_path / "r.md").read_text()
    assert "````text\n``` <b>done</b>\n````" in text
    assert "| libc6 | 2.36-8 | 2.36-9 |" in text


@pytest.mark.parametrize("name", ["r.pdf", "missing/r.md"])
def test_unusable_report_path_is_a_usage_error(tmp_path: Path, name: str) -> None:
    with pytest.raises(UsageError):
        check_report_path(tmp_path / name)


def test_stop_after_a_deviation_reports_the_missing_vote_instead_of_the_general_error() -> None:
    vote = HealthProblem(HealthKind.VOTES, node="node1", text="the quorum device does not vote for node1")
    error = DeviatedError("The cluster has deviated from the plan")
    end = RebootEnd(RECORD, (error,), (Deviation(DeviationKind.QUORUM_LOST),), problems=(vote,))
    causes = " ".join(describe_causes(end))
    assert vote.text in causes
    assert error.what not in causes


@pytest.mark.parametrize(("exit_code", "is_named"), [(None, True), (100, False)])
def test_stop_names_the_log_of_a_command_that_may_still_run(exit_code: int | None, is_named: bool) -> None:
    record = RECORD.with_progress(replace(FAILED, command_began=1.0, exit_code=exit_code))
    outcome = describe_end(RebootEnd(record, (HaltedError("Stopped waiting"),)))
    assert (log_path(record.job) in outcome.what) is is_named


def test_probe_is_neither_written_to_a_record_nor_read_from_one() -> None:
    saved = replace(RECORD, request=replace(RECORD.request, probe=ClientProbe(command="hunter22"))).to_json()
    assert "hunter22" not in json.dumps(saved)
    saved["rolling_reboot"]["request"]["probe"] = {"command": "true"}
    assert read_reboot(saved) == RECORD


@pytest.mark.parametrize(
    ("until", "is_bound", "result"),
    [(30.0, True, "met"), (31.0, False, "missed"), (31.0, True, "not-verified"), (None, False, "not-verified")],
)
def test_target_is_met_or_missed_only_by_a_measurement(until: float | None, is_bound: bool, result: str) -> None:
    availability = Availability(ended=(MeasuredOutage("db", 0.0, until, is_upper_bound=is_bound),))
    record = replace(RECORD, request=RebootRequest(recovery_target=30.0), availability=availability)
    assert reboot_report(record, Outcome(RolloutStatus.FAILED, ""), 100.0).target_result != "met"
    finished = replace(record, cycles=record.cycles[:1])
    assert reboot_report(finished, Outcome(RolloutStatus.DONE, ""), 100.0).target_result == result
