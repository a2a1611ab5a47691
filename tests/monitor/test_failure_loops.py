"""A resource that Pacemaker retries again and again is one fault, with one error and one step."""

from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.checks.pacemaker import explained
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.guidance import Diagnosis, Guidance
from corotui.diagnosis.doctor.validity import has_same_symptoms
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthProblem
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.monitor.pacemaker_checks.attempts import last_attempts
from corotui.monitor.pacemaker_checks.corrections import correction
from corotui.monitor.pacemaker_checks.fencing import fencing_findings
from corotui.monitor.pacemaker_checks.host import LoggedResult, PacemakerHost
from corotui.monitor.pacemaker_checks.loops import loop_of
from corotui.monitor.pacemaker_checks.running import running_findings
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ResourceConfig
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from tests.support import overviews

NOW = 1_800_000_000
AGENT = "ocf:heartbeat:galera"
HINT = "Unable to retrieve wsrep_cluster_status, verify check_user 'clustercheck' has permissions to view status"
CONSEQUENCE = "local node <node1> is started, but not in primary mode. Unknown state."


def results(text: str) -> tuple[LoggedResult, ...]:
    """Return one result every 5 s until now. "!" marks a failure."""
    words = text.split()
    start = NOW - 5 * len(words)
    return tuple(LoggedResult(start + 5 * n, word.rstrip("!"), word.endswith("!")) for n, word in enumerate(words))


@pytest.mark.parametrize(
    ("log", "count", "first"),
    [
        ("start promote monitor! demote stop start monitor promote! demote stop start promote!", 3, 2),
        ("start! stop start! stop start!", 3, 0),
        ("start monitor! stop start monitor! stop start monitor!", 3, 7),  # it has worked after each failure
        ("start promote! stop start promote monitor monitor!", 1, 6),  # the promotion was repaired
        ("start! stop start stop start!", 1, 4),
        ("start! stop probe start!", 1, 3),  # a cleanup
        ("monitor! stop start promote monitor! stop start promote! stop start promote!", 3, 4),  # after a recovery
        ("promote! monitor! demote! stop start promote!", 2, 0),
    ],
)
def test_results_are_divided_into_faults(log: str, count: int, first: int) -> None:
    attempts = last_attempts(results(log))
    assert (len(attempts.failures), attempts.first) == (count, results(log)[first])


def test_lines_of_a_repaired_failure_end_with_its_recovery() -> None:
    logged = results("promote! stop start promote monitor!")
    assert last_attempts(logged).floor == logged[1].at


def line(text: str) -> tuple[str, ...]:
    return (f"2027-01-15T08:00:00+0000 node1 galera(db)[7]: ERROR: {text}",)


def view_of(resource: Resource, log: str, *, last: str = CONSEQUENCE, pending: str = "") -> PacemakerView:
    logged = results(log)
    failed = [result for result in logged if result.has_failed]
    failure = AgentAction("db", "node1", failed[-1].task, int(failed[-1].at), exit_code=1)
    cib = Cib(
        is_fencing_enabled=False,
        resources={"db": ResourceConfig(agent=AGENT, parameters={"check_user": "clustercheck"})},
        fail_counts={"db": {"node1": len(failed)}},
        failures=(failure,),
        pending=(AgentAction("db", "node1", pending, NOW - 1),) if pending else (),
    )
    state = Pacemaker(standing=PacemakerStatus.KNOWN, quorate=True, taken_at=NOW, resources=(resource,))
    state = replace(state, nodes=(PacemakerNode("node1", online=True),))
    host = PacemakerHost(resource_logs={"db": line(last)}, results={"db": logged}, first_logs={"db": line(HINT)})
    return PacemakerView(state, cib, SchedulerOutput(), {"node1": host}, NOW)


STOPPED = Resource("db", AGENT, is_clone=True, needs_promotion=True, lacks_instance=True)
UNPROMOTED = replace(STOPPED, nodes=("node1",), lacks_instance=False)
PROMOTED = replace(UNPROMOTED, promoted=("node1",))
LOOP = "monitor! stop start promote! stop start promote!"


def only_finding(view: PacemakerView) -> Finding:
    [finding] = [finding for finding in explained(view, [], is_quorate=True) if finding.place == "db"]
    return finding


def test_cluster_is_faulty_between_two_failures_of_a_loop() -> None:
    finding = only_finding(view_of(PROMOTED, "monitor! stop start monitor! stop start monitor! stop start promote"))
    ring = overviews.database().ring
    for verdict in (cluster_verdict(ring, [finding]), cluster_verdict(replace(ring, findings=(finding,)))):
        assert (verdict.has(HealthKind.FAILURE_LOOP), verdict.exit_code) == (True, 1)


def test_loop_is_one_trouble() -> None:
    finding = only_finding(view_of(PROMOTED, "monitor! stop start monitor! stop start monitor! stop start promote"))
    ring = replace(overviews.database().ring, findings=(finding,), pacemaker_severity=finding.severity)
    assert not cluster_verdict(ring).has(HealthKind.PACEMAKER_WARNING)


def test_finding_and_step_are_the_same_in_each_phase_and_keep_the_first_error() -> None:
    phases = [
        view_of(replace(PROMOTED, failed=True, failed_on=("node1",)), LOOP),
        view_of(STOPPED, LOOP),
        view_of(replace(UNPROMOTED, transitions={"node1": PendingAction.STARTING}), LOOP, pending="start"),
        view_of(UNPROMOTED, LOOP),
        view_of(replace(UNPROMOTED, transitions={"node1": PendingAction.PROMOTING}), LOOP, pending="promote"),
    ]
    [(code, what, remedies)] = {(item.code, item.what, item.remedies) for item in map(only_finding, phases)}
    assert (code, HINT in what, remedies[0].is_automatic) == ("resource-failed", True, False)
    assert correction(phases[0], STOPPED).parameters == ("check_user",)
    loop = loop_of(phases[1], STOPPED)
    assert (loop.count, loop.since) == (3, results(LOOP)[0].at)


@pytest.mark.parametrize(("promoted", "parameters"), [((), ("check_user",)), (("node2",), ())])
def test_parameter_that_works_on_another_node_is_not_the_step(promoted: tuple[str], parameters: tuple[str]) -> None:
    resource = replace(STOPPED, nodes=("node2",), promoted=promoted)
    assert correction(view_of(resource, LOOP), resource).parameters == parameters


def test_recovered_resource_counts_only_the_failures_of_the_action_that_it_names() -> None:
    view = view_of(PROMOTED, f"{LOOP} stop start promote")
    assert "promotion failed 2 times" in only_finding(view).what


def test_failures_of_other_actions_are_not_counted_without_a_log() -> None:
    view = view_of(PROMOTED, f"{LOOP} stop start promote")
    cib = replace(view.cib, failures=(replace(view.cib.failures[0], count=2),))
    assert "promotion failed 2 times" in only_finding(replace(view, cib=cib, hosts={})).what


def test_later_error_with_a_reason_of_its_own_replaces_the_first() -> None:
    finding = only_finding(view_of(STOPPED, LOOP, last="'rsync' not found in path"))
    assert ("rsync" in finding.what, "clustercheck" in finding.what) == (True, False)


def test_failure_that_only_the_log_has_replaces_the_recorded_one() -> None:
    view = view_of(STOPPED, "monitor! stop start!")
    recorded = AgentAction("db", "node1", "monitor", NOW - 15, exit_code=7)
    view = replace(view, cib=replace(view.cib, failures=(recorded,)))
    assert [failure.task for failure in view.failures(STOPPED)] == ["start"]


def test_expired_failure_is_taken_from_the_log_during_the_retry() -> None:
    starting = replace(UNPROMOTED, transitions={"node1": PendingAction.STARTING})
    view = view_of(starting, "start! stop start! stop", pending="start")
    view = replace(view, cib=replace(view.cib, failures=(), fail_counts={}))
    assert loop_of(view, starting).count == 2


@pytest.mark.parametrize(
    ("log", "running_on", "severity"),
    [
        ("probe!", ("node1",), Severity.INFO),
        ("probe!", ("node2",), Severity.INFO),
        ("probe!", (), Severity.WARNING),
        ("start!", ("node2",), Severity.WARNING),
    ],
)
def test_failed_probe_of_a_fence_device_is_over_once_it_runs(log, running_on, severity) -> None:
    device = Resource("db", "stonith:fence_ipmilan", running_on)
    view = view_of(device, log)
    view = replace(view, state=replace(view.state, fences=True))
    assert [finding.severity for finding in fencing_findings(view)] == [severity]


def test_first_failure_is_not_a_loop() -> None:
    assert loop_of(view_of(STOPPED, "start promote monitor!"), STOPPED) is None


def test_successful_promotion_ends_the_loop() -> None:
    finding = only_finding(view_of(PROMOTED, f"{LOOP} stop start promote"))
    assert (finding.severity, finding.disturbs) == (Severity.INFO, ())


def test_repaired_failure_on_another_node_does_not_decide_the_step() -> None:
    view = view_of(PROMOTED, "monitor! stop start promote")
    later = AgentAction("db", "node2", "start", NOW, exit_code=1)
    view = replace(view, cib=replace(view.cib, failures=(*view.cib.failures, later)))
    assert view.present_failures(PROMOTED) == [later]


def test_diagnosis_of_a_loop_outlasts_only_its_own_symptoms() -> None:
    loop = [Finding(Severity.ERROR, "resource-failed", "", disturbs=("db",), basis=SEEN)]
    down = frozenset({HealthProblem(HealthKind.NO_PRIMARY, "db"), HealthProblem(HealthKind.PACEMAKER_ERROR)})
    assert has_same_symptoms(down, frozenset(), loop)
    assert not has_same_symptoms(down, frozenset(), [replace(loop[0], disturbs=())])
    assert not has_same_symptoms(down, down | {HealthProblem(HealthKind.SERVICE_DOWN, "web")}, loop)
    assert not has_same_symptoms(down, down | {HealthProblem(HealthKind.NO_QUORUM)}, loop)


def test_loop_of_a_node_covers_what_its_peers_miss_but_not_the_loss_of_a_peer() -> None:
    loop = [Finding(Severity.ERROR, "restarts", "", disturbs=("node1",), basis=SEEN)]
    outside = {name: HealthProblem(HealthKind.MEMBERSHIP, "outside", name) for name in ("node1", "node2")}
    away = frozenset({outside["node1"], HealthProblem(HealthKind.MEMBERSHIP, node="node2")})
    assert has_same_symptoms(away, frozenset(), loop)
    assert not has_same_symptoms(away, away | {outside["node2"]}, loop)


@pytest.mark.parametrize(("is_busy", "age", "is_over"), [(False, 5, True), (True, 5, False), (False, -5, False)])
def test_wait_is_over_once_the_monitor_has_seen_pacemaker_idle(is_busy: bool, age: int, is_over: bool) -> None:
    seen = view_of(replace(UNPROMOTED, transitions={"node1": PendingAction.STARTING}), "monitor!").state
    later = seen if is_busy else replace(seen, resources=(UNPROMOTED,))
    node = NodeEvidence("node1", NodeView("node1", reachable=True, taken_at=NOW), pacemaker=seen)
    diagnosis = Diagnosis(NOW, frozenset(), evidence=(node,), guidance=Guidance(awaited="Pacemaker's actions"))
    ring = replace(merge_views([node.view], ExpectedRing(("node1",))), pacemaker=replace(later, taken_at=NOW + age))
    assert diagnosis.is_overtaken(ring) == is_over


@pytest.mark.parametrize(("age", "is_quoted"), [(5, True), (90, False)])
def test_error_of_an_earlier_fault_on_another_node_is_not_repeated(age: int, is_quoted: bool) -> None:
    view = view_of(STOPPED, "start!")
    earlier = AgentAction("db", "node0", "start", NOW - 5 - age, exit_code=1, reason="No space left on device")
    counts = {"db": {"node0": 1_000_000, "node1": 1_000_000}}
    view = replace(view, cib=replace(view.cib, failures=(earlier, *view.cib.failures), fail_counts=counts))
    view = replace(view, state=replace(view.state, nodes=(PacemakerNode("node0", online=True), *view.state.nodes)))
    finding = only_finding(view)
    assert "node0" in finding.what
    assert ("No space left" in repr(finding)) is is_quoted


def test_loop_does_not_keep_the_diagnosis_of_another_problem_that_has_ended() -> None:
    loop = Finding(Severity.ERROR, "restarts", "", "node1", disturbs=("node1", "web"), role=Role.PROBLEM, basis=SEEN)
    check = Finding(Severity.ERROR, "service-check-failed", "", place="web", role=Role.PROBLEM, basis=SEEN)
    failing = frozenset({HealthProblem(HealthKind.CHECK_FAILED, "web", "node2")})
    assert has_same_symptoms(failing, frozenset(), [loop])
    assert not has_same_symptoms(failing, frozenset(), [loop, check])


def test_record_of_an_earlier_fault_does_not_hide_a_later_failure() -> None:
    running = Resource("db", AGENT, ("node1",))
    view = view_of(running, "monitor! stop start")
    earlier = AgentAction("db", "node0", "start", NOW - 300, exit_code=1)
    counts = {"db": {"node0": 1_000_000, "node1": 1}}
    view = replace(view, cib=replace(view.cib, failures=(earlier, *view.cib.failures), fail_counts=counts))
    view = replace(view, state=replace(view.state, nodes=(PacemakerNode("node0", online=True), *view.state.nodes)))
    times = {finding.code: finding.at for finding in running_findings(view)}
    assert times == {"resource-failed-once": NOW - 15, "resource-no-failover": NOW - 300}
