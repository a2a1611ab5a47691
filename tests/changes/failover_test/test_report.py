"""The report of a failover test, and the log evidence in it."""

import asyncio
import stat
from dataclasses import replace
from types import SimpleNamespace

import pytest

from corotui.changes.failover_test import logged
from corotui.changes.failover_test.logged import add_log_evidence, find_log_evidence
from corotui.changes.failover_test.model import (
    CaseProblem,
    CaseProblemKind,
    CaseTimes,
    CaseVerdict,
    FailoverCase,
    LoggedEvidence,
    NodeBoots,
    SkippedCase,
)
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.report import failover_report
from corotui.changes.failover_test.result import describe_end
from corotui.cluster.events import ignore_event
from corotui.cluster.model import ClientProbe
from corotui.cluster.page import ReportTable
from corotui.diagnosis.review.model import FencingMethod, PredictedFencing
from corotui.engine.observe.probe import Prober
from corotui.engine.record.report_file import check_report_path, deliver_report
from corotui.errors import NodeUnreachableError, UsageError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.services.client_probe import describe_probe
from corotui.ssh.fanout import Shells
from tests.support.case_results import NODES, NOON, case_result
from tests.support.fake_shell import FakeShell
from tests.support.fencing_logs import ISOLATED, RETURNED, announced
from tests.support.incident_logs import START, log_set, shifted

_FENCE = case_result(
    "fence",
    "node1",
    boots=(NodeBoots("node1", "old", "fresh"), NodeBoots("node2", "kept", "kept")),
    times=CaseTimes(fencing=2.5, rejoin=30.0),
    client_outage=4.2,
    logged=LoggedEvidence("A test.", "node2", "ipmi", ("a log line",)),
)
FENCE = replace(
    _FENCE, plan=replace(_FENCE.plan, fencing=PredictedFencing("node1", FencingMethod.DEVICE, ("ipmi",), ("node3",)))
)
RECORD = FailoverRecord("db", "alice@desk", NOON, (), ExpectedRing(NODES), (), results=(FENCE,))


def report_of(record):
    return failover_report(record, describe_end(record), NOON)


def rows(record):
    blocks = report_of(record).blocks()
    return {row[0]: row[1:] for block in blocks if isinstance(block, ReportTable) for row in block.rows}


def test_report_has_prediction_beside_observation():
    found = rows(RECORD)
    assert found["Result"] == ("passed",)
    assert found["Fenced node"] == ("node1, by node3 with ipmi", "node1, by node2 with ipmi")
    assert found["Time to fencing"] == ("0 s, plus the time of the device", "2.5 s")
    assert found["Client's outage"][1] == "4.2 s"
    assert (found["node1"], found["node2"]) == (("old", "fresh (new)"), ("kept", "unchanged"))


def test_reset_of_another_node_is_not_shown_as_fencing_of_target():
    boots = (NodeBoots("node1", "old", "old"), NodeBoots("node2", "old", "fresh"))
    problem = CaseProblem(CaseProblemKind.WRONG_NODE, "node2 was reset.")
    failed = replace(FENCE, boots=boots, verdict=CaseVerdict.FAILED, problems=(problem,))
    found = rows(replace(RECORD, results=(failed,)))
    assert found["Result"] == ("failed",)
    assert "no new boot ID" in found["Fenced node"][1]
    assert "node2 rebooted" in found["Fenced node"][1]


def test_every_case_that_did_not_run_is_listed():
    skipped = (SkippedCase(FailoverCase.QUORUM_DEVICE, "there is none"),)
    found = rows(replace(RECORD, remaining=(case_result("isolate", "node1").plan,), skipped=skipped))
    assert found["Result"] == ("incomplete",)
    assert [found[name][0] for name in ("isolate node1", "quorum-device", "link")] == ["not run", "skipped", "not run"]
    assert "fence" not in found


@pytest.mark.parametrize("results", [(), (replace(FENCE, verdict=CaseVerdict.INTERRUPTED),)])
def test_test_without_a_finished_case_is_incomplete(results):
    assert rows(replace(RECORD, results=results))["Result"] == ("incomplete",)


@pytest.mark.parametrize("name", ["report.html", "report.MD"])
def test_file_is_private_and_has_neither_markup_nor_passwords(tmp_path, name):
    text = "<script>x</script> \x1b[2J password=hunter22"
    problems = (CaseProblem(CaseProblemKind.DEVIATION, text),)
    result = replace(FENCE, problems=problems, logged=LoggedEvidence(text, text, text, ("password=hunter22",)))
    path = tmp_path / name
    record = replace(RECORD, cluster=text, operator=text, results=(result,), report_path=str(path))
    record = replace(record, versions={"node1": {"kernel": text}})
    assert str(path) in deliver_report(report_of(record), record.report_path, ignore_event).what
    content = path.read_text()
    assert content.startswith("<!DOCTYPE" if name.endswith("html") else "# ")
    assert not any(part in content for part in ("<script>", "\x1b", "hunter22"))
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_probe_command_is_kept_out_of_record_and_problems():
    probe = ClientProbe(command="check-db hunter22")
    assert "hunter22" not in describe_probe(probe) + Prober(probe).find_obstacle(0.0)


def test_report_that_cannot_be_written_is_a_warning(tmp_path):
    record = replace(RECORD, report_path=str(tmp_path / "gone" / "report.md"))
    notes = []
    assert deliver_report(report_of(record), record.report_path, notes.append) == describe_end(record)
    assert [note.is_warning for note in notes] == [True]


@pytest.mark.parametrize("name", ["report.pdf", "gone/report.md", "folder.md"])
def test_unusable_path_is_refused(tmp_path, name):
    (tmp_path / "folder.md").mkdir()
    with pytest.raises(UsageError):
        check_report_path(tmp_path / name)


def evidence(case, *texts, ahead=0.0):
    result = case_result(case, "" if case == "link" else "b", began=START + 100.5 - ahead)
    return find_log_evidence(log_set(*texts), replace(result, plan=replace(result.plan, lifetime=120)), ahead)


@pytest.mark.parametrize("ahead", [0.0, 3600.0, -400.0])
def test_log_evidence_is_that_of_the_case_and_not_of_an_earlier_one(ahead):
    earlier = shifted(f"{announced('kill-corosync')}\n{ISOLATED}{RETURNED}", -90).replace(" by a ", " by c ")
    found = evidence("isolate", earlier, announced("isolate"), ISOLATED, RETURNED, ahead=ahead)
    assert found.fenced_by == "a"
    assert "alice" in found.cause
    assert "isolate on b" in found.lines[0]
    assert any("Linux version" in line for line in found.lines)


def test_log_evidence_of_a_link_is_bounded_and_has_no_cause():
    downs = [f"{102 + number} a corosync [KNET  ] link: host: 2 link: 1 is down" for number in range(40)]
    found = evidence("link", announced("link", "the cluster"), *downs)
    assert (found.cause, len(found.lines)) == ("", 2)


class HangingShell(FakeShell):
    async def run(self, *_args, **_options):
        await asyncio.Event().wait()


def refuse(_request):
    raise NodeUnreachableError("No route.", node="node1", stage="connect")


@pytest.mark.parametrize("kind", [FakeShell, HangingShell])
async def test_logs_that_cannot_be_read_neither_fail_nor_delay_the_case(monkeypatch, kind):
    monkeypatch.setattr(logged, "_PATIENCE", 0.05)
    shells = Shells({node: kind(refuse, node) for node in NODES})
    notes = []
    record = replace(RECORD, results=(case_result("fence", "node1"),))
    context = SimpleNamespace(access=SimpleNamespace(shells=shells))
    async with asyncio.timeout(5):
        await add_log_evidence(SimpleNamespace(record=record, context=context, note=notes.append))
    assert len(notes) == 1
