"""Unknown is not safe. Each query fails in turn in the recorded replies of real nodes with Pacemaker, SBD and DLM."""

import io
import json
import re
from collections.abc import Callable, Collection
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import AsyncMock, patch

import pytest

from corotui.changes.config.plan.planner import make_plan
from corotui.changes.config.plan.recovery import finishing_impact, rollback_impact
from corotui.changes.config.plan.services import make_service_plan
from corotui.cli import exit_codes, gate
from corotui.cli.main import main
from corotui.diagnosis.doctor.examine import examine
from corotui.engine.approve.approval import approve
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.predict.situation import Situation
from corotui.engine.predict.unknowns import is_unread
from corotui.engine.requests import Repair, ServiceRequest
from corotui.errors import RefusedError
from corotui.monitor.model import NodeView
from corotui.monitor.node_report import make_view, parse_report
from corotui.resets.consequences import IMPACT_UNKNOWN
from corotui.resets.model import StackQuery
from corotui.ssh.remote_script import split_sections
from tests.support import stacks
from tests.support.fake_dependencies import FakeConnections, restore_dependencies, use
from tests.support.fake_shell import FakeShell
from tests.support.rollout.plan_builder import CONF, ROLLED, inputs_of
from tests.support.vms.replay import DIRECTORY, RECORDINGS, UNSIMULATED, RecordedNodes, Recording, write_files

pytestmark = pytest.mark.slow

Failure = Callable[[str, str], str]
"""Returns the output of a script in which the named section has failed."""


def exits_with_1(output: str, section: str) -> str:
    return re.sub(rf"( begin {section}\n).*?(\S+ end {section}) \d+", r"\1\n\2 1", output, flags=re.DOTALL)


def times_out(output: str, section: str) -> str:
    replacement = rf"\1\n\2 hung tool 5\n\n\2 end {section} 124"
    return re.sub(rf"( begin {section}\n).*?(\S+) end {section} \d+", replacement, output, flags=re.DOTALL)


def is_cut_off(output: str, section: str) -> str:
    """The output ends in the middle of the section."""
    match = re.search(rf" begin {section}\n(.*?)\S+ end {section} ", output, flags=re.DOTALL)
    return output if match is None else output[: (match.start(1) + match.end(1)) // 2]


@cache
def recording(name: str, line: str = "") -> Recording:
    """Return a recording, optionally with another command line."""
    loaded = Recording.load(RECORDINGS / f"{name}.json.gz")
    return replace(loaded, words=line.split()) if line else loaded


def failing(recorded: Recording, query: str, section: str, failure: Failure, node: str | None = None) -> Recording:
    """Return the recording with a section that fails on one node, or on all nodes."""
    replies = [
        replace(reply, stdout=failure(reply.stdout, section))
        if reply.query == f"sh {query}" and node in (None, reply.node)
        else reply
        for reply in recorded.replies
    ]
    assert replies != recorded.replies, f"The recording has no section {section} in the query {query}."
    return replace(recorded, replies=replies)


@dataclass(frozen=True)
class Result:
    exit_code: int
    is_accepted: bool
    """True if a plan passed all safety checks."""
    is_unknown: bool
    stdout: str


def run(recorded: Recording, *, down: Collection[str] = (), simulates: bool = False) -> Result:
    """Run the recorded command until a plan is accepted. With `simulates`, the simulation is tried, and fails."""
    nodes = RecordedNodes(recorded.replies)
    plans = []
    accepted = []

    def approve_and_stop(plan, overrides, *, prompted) -> None:
        plans.append(plan)
        accepted.append(approve(plan, overrides | UNSIMULATED, prompted=prompted))
        raise RefusedError("Declined.")

    stdout = io.StringIO()
    with (
        TemporaryDirectory() as folder,
        redirect_stdout(stdout),
        redirect_stderr(io.StringIO()),
        patch.object(gate, "approve", approve_and_stop),
        patch.object(Predictor, "predict", Predictor.predict if simulates else AsyncMock(return_value=Prediction())),
    ):
        write_files(recorded, Path(folder))
        shells = {reply.node: FakeShell(nodes, reply.node) for reply in recorded.replies}
        use(connect=FakeConnections(shells, down=down), examine=partial(examine, sleep=AsyncMock()))
        try:
            code = main([word.replace(DIRECTORY, folder) for word in recorded.words])
        finally:
            restore_dependencies()
    return Result(code, bool(accepted), any(plan.impact.is_unknown for plan in plans), stdout.getvalue())


CHANGES = {
    "start": ("dlm-managed/doctor-fix", "start -C {directory} node2 --allow-pacemaker"),
    "stop": ("diskless/stop-one",),
    "restart": ("dlm-managed/restart-rolling",),
    "apply": ("dlm-managed/token",),
    "upgrade": ("diskless/upgrade",),
    "key rotate": ("dlm-managed/key-rotate",),
    "member add": ("dlm-managed/member-add",),
    "member remove": ("dlm-managed/member-remove",),
    "qdevice add": ("diskless-pair/qdevice-add",),
    "qdevice remove": ("dlm-managed/qdevice-remove",),
    "restore": ("dlm-managed/restore",),
    "recover": ("dlm-managed/recover",),
    "doctor --fix": ("dlm-managed/doctor-fix",),
}
SNAPSHOT_SECTIONS = ("cmap", "sbd", "dlm", "cib", "pacemaker-name", "pacemaker-status")
FAILURES = (exits_with_1, times_out, is_cut_off)


@pytest.mark.parametrize("command", CHANGES)
def test_change_is_refused_if_any_query_fails_on_one_member(command: str) -> None:
    recorded = recording(*CHANGES[command])
    assert run(recorded).is_accepted
    queries = [("snapshot", section) for section in SNAPSHOT_SECTIONS]
    if any(reply.query == "sh ring" for reply in recorded.replies):
        queries.append(("ring", "quorumtool"))
    not_refused = []
    for index, (query, section) in enumerate(queries, start=list(CHANGES).index(command)):
        # All commands share the parsers, so each command gets the kinds of failure in another rotation.
        failure = FAILURES[index % len(FAILURES)]
        result = run(failing(recorded, query, section, failure, "node1"))
        # These commands refuse a node that does not respond before they predict any impact.
        is_explained = result.is_unknown or (query == "ring" and command.startswith(("qdevice", "upgrade")))
        if result.is_accepted or result.exit_code != exit_codes.REFUSED or not is_explained:
            not_refused.append((query, section, failure.__name__, result.exit_code))
    assert not_refused == []


# The recorded start has no second running node that could show the membership; see tests/workflow/test_fixes.py.
@pytest.mark.parametrize("command", [command for command in CHANGES if command not in ("start", "doctor --fix")])
def test_change_stops_if_a_member_is_unreachable(command: str) -> None:
    result = run(recording(*CHANGES[command]), down=("node1",))
    assert not result.is_accepted
    assert result.exit_code in (exit_codes.UNREACHABLE, exit_codes.REFUSED)


@pytest.mark.parametrize("command", ["stop", "apply", "recover"])
def test_change_stops_if_no_node_shows_its_processes(command: str) -> None:
    assert not run(failing(recording(*CHANGES[command]), "snapshot", "processes", times_out)).is_accepted


# The other recorded changes only reload corosync, to which Pacemaker does not react.
@pytest.mark.parametrize(
    "command", ["start", "stop", "restart", "upgrade", "key rotate", "member add", "member remove", "doctor --fix"]
)
def test_change_is_refused_if_the_simulation_fails(command: str) -> None:
    result = run(recording(*CHANGES[command]), simulates=True)
    assert (result.exit_code, result.is_accepted, result.is_unknown) == (exit_codes.REFUSED, False, True)


def test_change_is_refused_if_the_ring_query_is_cut_off_before_the_votes() -> None:
    result = run(failing(recording(*CHANGES["stop"]), "ring", "cmap", is_cut_off, "node1"))
    assert (result.is_accepted, result.is_unknown) == (False, True)


@pytest.mark.parametrize("command", ["qdevice add", "qdevice remove"])
def test_view_is_unread_wherever_the_ring_query_is_cut_off(command: str) -> None:
    output = next(reply.stdout for reply in recording(*CHANGES[command]).replies if reply.query == "sh ring")
    sentinel = output.split()[0]

    def is_usable(length: int) -> bool:
        sections = split_sections(output[:length].encode("latin-1"), sentinel)
        return not is_unread(make_view(parse_report("node1", sections, 0.0), {}))

    begin = output.index(f"{sentinel} begin quorumtool")
    end = output.index("\n", output.index(f"{sentinel} end quorumtool")) + 1
    assert is_usable(end)
    assert list(filter(is_usable, (*range(0, begin, 97), *range(begin, end)))) == []


def test_flag_overrides_an_unknown_impact() -> None:
    recorded = failing(recording(*CHANGES["stop"]), "snapshot", "pacemaker-status", exits_with_1)
    result = run(replace(recorded, words=[*recorded.words, "--allow-finding", IMPACT_UNKNOWN]))
    assert (result.is_accepted, result.is_unknown) == (True, True)


def test_recovery_that_restarts_a_node_has_an_unknown_impact() -> None:
    plan = make_plan(inputs_of(ROLLED, stacks.cluster(cib=stacks.POWER)))
    for unreadable in ((), (StackQuery.STATUS,)):
        snapshots = stacks.cluster(cib=stacks.POWER, unreadable=unreadable)
        ring = stacks.ring_of(snapshots)
        finish = finishing_impact(plan, ["node1"], ring, snapshots, is_unmanaged=False).impact
        undo = rollback_impact(plan, ["node1"], None, ring, snapshots, is_unmanaged=False).impact
        assert (finish.restarted, undo.restarted) == (("node2", "node3"), ("node1",))
        assert finish.is_unknown == undo.is_unknown == bool(unreadable)


def test_fix_that_kills_a_hung_corosync_needs_no_view_of_that_node() -> None:
    snapshots = stacks.cluster()
    ring = stacks.ring_of(snapshots)
    hung = NodeView("node3", True, 1.0, running=True, hung=True, error="timeout")
    ring = replace(ring, nodes=(*ring.nodes[:2], hung))
    situation = Situation(inputs_of(CONF, snapshots, ring=ring), ring)
    for kills in (True, False):
        request = ServiceRequest("restart", ("node3",), repairs=(Repair("node3", kills_corosync=kills),))
        assert make_service_plan(situation, request.nodes, request).impact.is_unknown != kills


def read_only(line: str) -> Recording:
    """Return a healthy cluster for a read-only command. Its queries of Pacemaker are answered from the snapshots."""
    recorded = recording("dlm-managed/restart-rolling", line)
    # The recorded CIB has no operations, and a resource without a monitor is not healthy.
    monitor = r'<operations><op id="\2-monitor" name="monitor" interval="10s"/></operations>'
    replies = list(recorded.replies)
    for reply in recorded.replies:
        if reply.query == "sh snapshot":
            mark = reply.stdout.split()[0]
            tools = f"{mark} begin tools\ncrm_mon\nrunning\n\n{mark} end tools 0\n"
            stdout = tools + reply.stdout.replace(" pacemaker-status", " status")
            stdout = re.sub(r'(<primitive id="(\w+)"[^>]*?)(/>|>\s*</primitive>)', rf"\1>{monitor}</primitive>", stdout)
            replies += [replace(reply, query="sh stack"), replace(reply, query="sh pacemaker", stdout=stdout)]
    return replace(recorded, replies=replies)


def findings_in(result: Result) -> set[tuple[str, str | None]]:
    document = json.loads(result.stdout.splitlines()[-1])
    return {(finding["code"], finding["node"]) for finding in document["findings"]}


@pytest.mark.parametrize("section", ["status", "cib"])
@pytest.mark.parametrize("failure", FAILURES)
def test_status_is_not_healthy_if_pacemaker_cannot_be_read(section: str, failure: Failure) -> None:
    result = run(failing(read_only("status {directory} --json"), "pacemaker", section, failure))
    assert not json.loads(result.stdout)["healthy"]
    assert ("pacemaker-unknown", "node1") in findings_in(result)


def test_status_is_healthy_if_all_queries_succeed() -> None:
    assert json.loads(run(read_only("status {directory} --json")).stdout)["healthy"]


@pytest.mark.parametrize(("section", "unread"), [("status", "resource states unknown"), ("cib", "CIB")])
def test_cluster_list_reports_what_could_not_be_read(
    section: str, unread: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The list includes the directories that other tests have opened, and their siblings.
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    healthy = read_only("status --all {directory}")
    assert "healthy" in run(healthy).stdout
    listed = run(failing(healthy, "pacemaker", section, exits_with_1)).stdout
    assert "healthy" not in listed
    assert unread in listed


def test_doctor_reports_that_pacemaker_could_not_be_read() -> None:
    recorded = recording("dlm-managed/doctor-fix", "doctor {directory} --json")
    assert ("pacemaker-unknown", "node1") in findings_in(run(failing(recorded, "pacemaker", "status", times_out)))


@pytest.mark.parametrize(
    ("section", "query"), [("sbd", StackQuery.SBD), ("cib", StackQuery.CIB), ("pacemaker-status", StackQuery.STATUS)]
)
def test_review_reports_the_query_that_failed(section: str, query: StackQuery) -> None:
    result = run(failing(read_only("review {directory} --json"), "stack", section, exits_with_1, "node2"))
    findings = [finding for finding in json.loads(result.stdout)["findings"] if query in finding["why"]]
    assert [(finding["code"], finding["node"]) for finding in findings] == [("review-incomplete", "node2")]


def test_review_does_not_call_unread_resources_unaffected() -> None:
    result = run(failing(read_only("review {directory} --json"), "stack", "pacemaker-status", exits_with_1))
    outcomes = [item for item in json.loads(result.stdout)["outcomes"] if item["failure"]["lost"]]
    assert [[service["fate"] for service in outcome["services"]] for outcome in outcomes] == [["unknown"]] * 3


def test_review_does_not_call_an_unread_sbd_inactive() -> None:
    result = run(failing(read_only("review {directory} --json"), "stack", "sbd", exits_with_1, "node2"))
    assert "sbd-inactive" not in [finding["code"] for finding in json.loads(result.stdout)["findings"]]


def test_status_reports_a_quorum_query_that_fails_silently() -> None:
    result = run(failing(read_only("status {directory} --json"), "ring", "quorumtool", exits_with_1, "node2"))
    assert [(gap["node"], gap["topic"]) for gap in json.loads(result.stdout)["not_checked"]] == [("node2", "quorum")]


def test_review_does_not_know_the_fencing_without_the_cib() -> None:
    result = run(failing(read_only("review {directory} --json"), "stack", "cib", exits_with_1))
    outcomes = json.loads(result.stdout)["outcomes"]
    assert {fencing["method"] for outcome in outcomes for fencing in outcome["fencing"]} == {"unknown"}


def test_status_does_not_print_healthy_while_a_service_is_down() -> None:
    def stopped(output: str, _section: str) -> str:
        return re.sub(
            r'role="Started"(.*?)active="true"([^>]*[^/])>.*?</resource>',
            r'role="Stopped"\1\2/>',
            output,
            flags=re.DOTALL,
        )

    recorded = read_only("status {directory}")
    assert run(recorded).stdout.startswith("guests: healthy")
    result = run(failing(recorded, "pacemaker", "status", stopped))
    assert result.stdout.startswith("guests: not healthy")
    assert "down" in result.stdout.splitlines()[0]
