"""The verdict of a case, from sequences of observations. The fault begins at the time 0."""

from dataclasses import replace

import pytest

from corotui.changes.failover_test.model import CaseChoice, CasePlan, CaseProblemKind, CaseTimes, FailoverCase
from corotui.changes.failover_test.watch import CaseWatch
from corotui.engine.cycle.model import ServiceMove
from corotui.engine.cycle.system import BootState
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import Circumstances, ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.cib_history import RecordedOperation
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure, Pacemaker, PacemakerNode, PacemakerStatus
from tests.support.changing_rings import healthy_ring, linked, ring

NAMES = ("node1", "node2", "node3")
MOVE = ServiceMove("db", ("node1",), ("node2",))
OLD = BootState("old", system="running")
NEW = BootState("new", system="running")


def state(at: float, db: str = "node1", web: str = "node3", *, failures=(), **first) -> Pacemaker:
    """Return Pacemaker's state. `first` are the fields of node1."""
    nodes = (PacemakerNode("node1", **{"online": True, **first}), *(PacemakerNode(n, online=True) for n in NAMES[1:]))
    places = {"db": db, "web": web}
    resources = tuple(Resource(name, "ocf:x:y", (node,) if node else ()) for name, node in places.items())
    return Pacemaker(
        PacemakerStatus.KNOWN, "node2", at, quorate=True, nodes=nodes, resources=resources, fence_failures=failures
    )


class SupervisedWatch(CaseWatch):
    """Passes each state to the observer twice, as the supervisor does to confirm it. A new place has a start record."""

    def __init__(self, plan: CasePlan, boots: dict[str, str], before: Pacemaker) -> None:
        assumed = Assumptions(pacemaker=before, interrupted=frozenset({"db"}))
        super().__init__(plan, boots, before, 0.0, ServiceObserver(assumed, (), -1))

    def see_state(self, state: Pacemaker) -> None:
        status = ""
        for node in NAMES:
            status += f'<node_state uname="{node}">'
            for item in state.resources:
                record = f'<lrm_rsc_op operation="{"start" if node in item.nodes else "stop"}" last-rc-change="9999"/>'
                status += f'<lrm_resource id="{item.name}">{record}</lrm_resource>'
            status += "</node_state>"
        sample = Sample(state, CibCopy(f"<cib><status>{status}</status></cib>".encode()))
        for _ in range(2):
            self._observer.update(sample, Circumstances())
        super().see_state(state)


def watching(case: FailoverCase, before: Pacemaker | None = None) -> CaseWatch:
    if case.is_harmless:
        plan = CasePlan(CaseChoice(case, link=1), NAMES, lifetime=100, detection=8)
    else:
        plan = CasePlan(CaseChoice(case), ("node1",), "node1", lifetime=100, detection=8, moves=(MOVE,))
    return SupervisedWatch(plan, dict.fromkeys(NAMES, "old"), before or state(-1))


def respond(watch: CaseWatch, at: float, *nodes: str) -> None:
    for node in nodes:
        watch.see_boot(node, OLD, at)


def first_kind(watch: CaseWatch, now: float, *deviations: Deviation) -> CaseProblemKind | None:
    problem = watch.find_problem(deviations, now)
    return problem and problem.kind


def final_kinds(watch: CaseWatch, now: float, *deviations: Deviation) -> list[CaseProblemKind]:
    return [problem.kind for problem in watch.final_problems(watch.find_problem(deviations, now))]


def fenced_and_recovered(place: str = "node2") -> CaseWatch:
    watch = watching(FailoverCase.ISOLATE)
    watch.see_state(state(8, "", online=False, unclean=True))
    watch.see_state(state(13, "", online=False))
    watch.see_silence("node1")
    watch.see_state(state(15, place, online=False))
    respond(watch, 15, "node2", "node3")
    return watch


def test_fencing_with_a_new_boot_id_passes_and_has_its_times() -> None:
    watch = fenced_and_recovered()
    assert (first_kind(watch, 16), watch.find_obstacle(16)) == (None, "")
    watch.see_boot("node1", NEW, 30)
    watch.see_state(state(34, "node2"))
    assert final_kinds(watch, 34) == []
    assert watch.times == CaseTimes(8, 13, 15, 34)
    assert (watch.moves, watch.has_predicted_places) == ((MOVE,), True)


@pytest.mark.parametrize(("place", "recovery"), [("node3", 40), ("node1", 15)])
def test_recovery_ends_with_the_last_outage_other_than_the_move_back(place: str, recovery: int) -> None:
    watch = fenced_and_recovered()
    watch.see_state(state(40, place))
    assert (watch.times.recovery, [outage.since for outage in watch.outages]) == (recovery, [0, 15])


def test_recovery_on_another_node_is_not_as_predicted() -> None:
    assert not fenced_and_recovered("node3").has_predicted_places


def test_silence_alone_does_not_prove_a_fencing() -> None:
    assert final_kinds(fenced_and_recovered(), 30) == [CaseProblemKind.NOT_RESET]


def test_observation_continues_until_the_fenced_node_is_silent_and_the_service_works() -> None:
    watch = watching(FailoverCase.FENCE)
    assert watch.find_obstacle(1)
    watch.see_state(state(5, "node2", online=False))
    assert watch.find_obstacle(5)
    watch.see_silence("node1")
    assert not watch.find_obstacle(6)


def test_node_that_responds_after_its_fencing_was_not_reset() -> None:
    watch = watching(FailoverCase.FENCE)
    watch.see_fencing(5)
    respond(watch, 6, *NAMES)
    assert (first_kind(watch, 6), watch.runs_despite_fencing) == (None, False)
    respond(watch, 8, *NAMES)
    assert (first_kind(watch, 8), watch.runs_despite_fencing) == (CaseProblemKind.NOT_RESET, True)


@pytest.mark.parametrize(
    ("case", "is_reported", "kind"),
    [
        (FailoverCase.FENCE, False, CaseProblemKind.WRONG_NODE),
        (FailoverCase.ISOLATE, True, CaseProblemKind.WRONG_NODE),
        (FailoverCase.ISOLATE, False, CaseProblemKind.OTHER_NODE_LOST),  # the target may have fenced its peer
    ],
)
def test_reset_of_another_node_shows_a_wrong_address(case, is_reported, kind) -> None:
    watch = watching(case)
    respond(watch, 1, *NAMES)
    if is_reported:
        watch.see_fencing(5)
    respond(watch, 9, "node1", "node3")
    watch.see_boot("node2", NEW, 20)
    assert final_kinds(watch, 20) == [kind]


def test_node_that_is_lost_after_the_target_is_not_blamed_on_the_address() -> None:
    watch = fenced_and_recovered()
    watch.see_boot("node1", NEW, 30)
    watch.see_boot("node3", NEW, 30)
    assert final_kinds(watch, 30) == [CaseProblemKind.OTHER_NODE_LOST]


def test_orderly_shutdown_is_not_a_fencing() -> None:
    watch = watching(FailoverCase.FENCE)
    watch.see_boot("node1", replace(OLD, system="stopping"), 2)
    assert first_kind(watch, 2) is CaseProblemKind.ORDERLY_SHUTDOWN


@pytest.mark.parametrize("reason", ["Timed out", "No route"])
def test_only_a_new_failure_of_the_fence_action_counts(reason: str) -> None:
    earlier = Failure("node1", "node2", "reboot", "Timed out")
    watch = watching(FailoverCase.ISOLATE, state(-1, failures=(earlier,)))
    watch.see_state(state(8, unclean=True, failures=(earlier,)))
    assert first_kind(watch, 8) is None
    watch.see_state(state(9, unclean=True, failures=(replace(earlier, reason=reason), earlier)))
    assert first_kind(watch, 9) is CaseProblemKind.FENCING_FAILED


def test_missing_fencing_fails_before_the_fault_ends() -> None:
    watch = watching(FailoverCase.KILL_COROSYNC)
    respond(watch, 90, *NAMES)
    assert (first_kind(watch, 60), first_kind(watch, 90)) == (None, CaseProblemKind.NOT_FENCED)


def test_service_that_stays_down_fails_once_pacemaker_has_been_idle() -> None:
    watch = watching(FailoverCase.SWITCHOVER)
    watch.see_state(state(2, "", standby=True))
    assert (first_kind(watch, 30), first_kind(watch, 70)) == (None, CaseProblemKind.NOT_RECOVERED)


def test_interruption_of_another_service_is_a_surprise() -> None:
    watch = watching(FailoverCase.SWITCHOVER)
    watch.see_state(state(2, "node2", ""))
    assert first_kind(watch, 2) is CaseProblemKind.UNPLANNED_OUTAGE


@pytest.mark.parametrize("returns", [True, False])
def test_service_on_a_remote_node_is_judged_after_its_connection_has_moved(returns: bool) -> None:
    def with_remote(at: float, db: str, **first) -> Pacemaker:
        local = state(at, db, "app1", **first)
        remote = PacemakerNode("app1", online=bool(db), unclean=not db, is_remote=True)
        connection = Resource("app1", "ocf:pacemaker:remote", (db,) if db else ())
        web = replace(local.resources[1], is_stranded=not db)
        return replace(local, nodes=(*local.nodes, remote), resources=(local.resources[0], web, connection))

    moves = (MOVE, replace(MOVE, service="app1"))
    plan = CasePlan(CaseChoice(FailoverCase.ISOLATE), ("node1",), "node1", lifetime=100, detection=8, moves=moves)
    watch = SupervisedWatch(plan, dict.fromkeys(NAMES, "old"), with_remote(-1, "node1"))
    watch.see_state(with_remote(13, "", online=False))
    watch.see_boot("node1", NEW, 14)
    assert "web" in {outage.service for outage in watch.outages}
    assert first_kind(watch, 14) is None
    if returns:
        watch.see_state(with_remote(15, "node2", online=False))
    assert final_kinds(watch, 15) == ([] if returns else [CaseProblemKind.UNPLANNED_OUTAGE])


def test_failure_on_the_fenced_node_is_expected_but_not_elsewhere() -> None:
    watch = watching(FailoverCase.KILL_COROSYNC)
    failed = Deviation(DeviationKind.RESOURCE_FAILED, "db", ("node1",))
    assert first_kind(watch, 2, failed, Deviation(DeviationKind.NODE_UNREACHABLE, nodes=("node2",))) is None
    assert first_kind(watch, 2, replace(failed, nodes=("node2",))) is CaseProblemKind.DEVIATION


def test_failure_during_a_case_quotes_its_exit_reason() -> None:
    watch = watching(FailoverCase.SWITCHOVER)
    watch.see_state(replace(state(9, "node2"), failures=(Failure("db", "node1", "start", "Remove PGSQL.lock"),)))
    assert "PGSQL.lock" in watch.find_problem([Deviation(DeviationKind.RESOURCE_FAILED, "db", ("node1",))], 9).what


def test_link_case_holds_its_fault_for_longer_than_a_membership_change_takes() -> None:
    watch = watching(FailoverCase.LINK)
    watch.see_ring(healthy_ring(), 1)
    assert watch.find_obstacle(50)
    assert first_kind(watch, 90) is CaseProblemKind.NO_EFFECT
    watch.see_ring(ring(linked("node1", (1, "node2"))), 3)
    watch.see_state(state(15))
    assert [bool(watch.find_obstacle(now)) for now in (11, 15)] == [True, False]
    assert final_kinds(watch, 15) == []


def noticed_link_fault() -> CaseWatch:
    watch = watching(FailoverCase.LINK)
    watch.see_operations({RecordedOperation("db", "node1", "start", "7")})
    watch.detected_at = 2
    return watch


def test_harmless_case_does_not_pass_without_a_state_from_the_end_of_the_fault() -> None:
    watch = noticed_link_fault()
    watch.see_state(state(3))
    assert watch.find_obstacle(40)
    watch.see_state(state(41))
    assert not watch.find_obstacle(41)


@pytest.mark.parametrize(("resource", "kinds"), [("db", [CaseProblemKind.UNPLANNED_OUTAGE]), ("ipmi", [])])
def test_restart_between_two_queries_fails_a_harmless_case(resource: str, kinds: list) -> None:
    watch = noticed_link_fault()
    watch.see_state(state(30))
    watch.see_operations({RecordedOperation(resource, "node1", "start", "12")})
    assert final_kinds(watch, 30) == kinds


@pytest.mark.parametrize(("target_until", "kinds"), [(10, [CaseProblemKind.WRONG_NODE]), (2, [])])
def test_swapped_devices_are_named_although_both_nodes_switch_themselves_off(target_until: int, kinds: list) -> None:
    """If both nodes fall silent together, corotui may only have lost its network."""
    plan = CasePlan(CaseChoice(FailoverCase.FENCE), ("node1",), "node1", lifetime=100)
    watch = SupervisedWatch(plan, dict.fromkeys(NAMES[:2], "old"), state(-1))
    respond(watch, 2, "node2")
    respond(watch, target_until, "node1")
    watch.see_silence("node2")
    watch.see_silence("node1")
    assert first_kind(watch, 15) is None
    problem = watch.find_problem((), 30)
    assert [item.kind for item in watch.final_problems(problem) if problem] == kinds


@pytest.mark.parametrize(("seen_fenced", "recovery"), [(16, 16), (40, 15)])
def test_late_query_does_not_put_the_recovery_before_the_fencing(seen_fenced: int, recovery: int) -> None:
    watch = fenced_and_recovered()
    watch.fenced_at = seen_fenced
    assert watch.times.recovery == recovery
