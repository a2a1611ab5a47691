"""Which cases a failover test runs, what it predicts for them, and when it refuses."""

from dataclasses import replace

import pytest

from corotui.changes.failover_test import refusals
from corotui.changes.failover_test.cases import choose_cases, next_choice, predict_case, target_of
from corotui.changes.failover_test.inputs import FailoverInputs
from corotui.changes.failover_test.model import (
    BlockedPorts,
    CaseChoice,
    CasePlan,
    FailoverCase,
    FailoverPlan,
    FailoverRequest,
)
from corotui.changes.failover_test.planner import _reset_primaries
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.cycle.access import AccessPath
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.predict.impact import Impact, ServiceEffect, ServiceImpact
from corotui.engine.predict.sample import Sample
from corotui.monitor.expected import ExpectedRing
from corotui.resets.consequences import Reset, ResetReason
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Failure
from tests.support import reviews
from tests.support.changing_rings import healthy_ring, linked, ring
from tests.support.cibs import STATEFUL, cib, device, primitive, promotable

DB = primitive("db")
MOVE = ServiceMove("db", ("node1",), ("node2",))


def surveyed(text: str = cib(DB), count: int = 3, links: int = 2, place=None, **options) -> FailoverInputs:
    copy = CibCopy(text.encode())
    evidence = reviews.cluster(count, links, cib=copy.config, **options)
    names = evidence.ring.members
    outcomes = reviews.review(evidence, place).outcomes
    return FailoverInputs(
        evidence,
        ExpectedRing(names, device_votes=int("device" in options)),
        {(item.failure.component, item.failure.subject): item for item in outcomes},
        sample=Sample(evidence.stack.status, copy),
        ports={link: 5405 + link for link in range(links)},
        paths={name: AccessPath(destination=(f"10.0.0.{name[-1]}", 22)) for name in names},
    )


def planned(survey: FailoverInputs, *cases: FailoverCase, nodes: tuple[str, ...] = ()) -> list[CasePlan]:
    plans = []
    for choice in choose_cases(FailoverRequest(cases, nodes), survey)[0]:
        target = target_of(choice, survey)
        standby = NodeCycle(target, True, target, leaving=(MOVE,) if target == "node1" else ())
        plans.append(predict_case(choice, survey, standby if target else None))
    return plans


def refused(survey: FailoverInputs, *cases: FailoverCase, nodes: tuple[str, ...] = ()) -> list[str]:
    return [refusal.code for refusal in refusals.refuse_cases(planned(survey, *cases, nodes=nodes), survey)]


def test_each_node_is_fenced_before_a_case_depends_on_fencing_and_the_busiest_last() -> None:
    survey = surveyed()
    assert [case.title for case in planned(survey)] == [
        "switchover node1",
        "link 0",
        "link 1",
        "fence node2",
        "fence node3",
        "fence node1",
        "isolate node1",
        "kill-corosync node1",
    ]
    assert refused(survey) == []


@pytest.mark.parametrize(
    ("survey", "skipped"),
    [
        (surveyed(links=1), {"link", "quorum-device"}),
        (surveyed(count=2, device=reviews.DEVICE), set()),
        (replace(surveyed(), ports={0: 5405, 1: 5405}), {"link", "quorum-device"}),
        (replace(surveyed(), sample=None), {"switchover", "quorum-device", "fence", "isolate", "kill-corosync"}),
    ],
    ids=["one-link", "device", "shared-port", "no-pacemaker"],
)
def test_case_that_does_not_apply_is_skipped(survey: FailoverInputs, skipped: set[str]) -> None:
    assert {item.case for item in choose_cases(FailoverRequest(), survey)[1]} == skipped


def test_requested_fencing_is_predicted_without_a_detection_time() -> None:
    fence, isolate = planned(surveyed(), FailoverCase.FENCE, FailoverCase.ISOLATE, nodes=("node1",))
    assert (fence.fencing.latest, isolate.fencing.latest) == (0, isolate.detection)
    assert (fence.recovery, fence.lifetime) == (isolate.recovery, isolate.lifetime)


def test_isolation_blocks_all_links_and_the_device_and_outlasts_the_fencing_timeout() -> None:
    survey = surveyed(cib(DB, nodes=2, options={"stonith-timeout": "300s"}), count=2, device=reviews.DEVICE)
    (case,) = planned(survey, FailoverCase.ISOLATE)
    assert case.ports == BlockedPorts((5405, 5406), (5403,))
    assert case.lifetime > case.fencing.latest + 300
    assert case.moves == (MOVE,)


@pytest.mark.parametrize(
    "survey",
    [
        surveyed(cib(DB, options={"stonith-enabled": "false"})),
        surveyed(cib(DB, devices=device("power", parameters={"pcmk_host_list": "node2 node3"}))),
        surveyed(place=lambda failure: replace(reviews.DB, nodes=())),
        surveyed(cib(DB, nodes=2), count=2),
        surveyed(cib(DB, nodes=2), count=2, two_node=True),
    ],
    ids=["fencing-disabled", "no-device", "no-successor", "quorum-lost", "race"],
)
def test_case_that_is_predicted_to_fail_is_refused(survey: FailoverInputs) -> None:
    assert refused(survey, FailoverCase.ISOLATE) == [refusals.PREDICTED_TO_FAIL]


def test_two_nodes_isolate_the_loser_of_the_race() -> None:
    delayed = device("power", parameters={"pcmk_delay_base": "node1:10s;node2:0s"})
    survey = surveyed(cib(DB, nodes=2, devices=delayed), count=2, two_node=True)
    assert [case.target for case in planned(survey, FailoverCase.ISOLATE)] == ["node2"]
    assert refused(survey, FailoverCase.ISOLATE) == []
    assert refused(survey, FailoverCase.ISOLATE, nodes=("node1",)) == [refusals.PREDICTED_TO_FAIL]


@pytest.mark.parametrize(
    ("agent", "count", "warnings"), [("fence_ipmilan", 2, 1), ("fence_ipmilan", 3, 0), ("fence_sbd", 2, 0)]
)
def test_only_two_nodes_with_power_switches_get_the_warning_about_swapped_addresses(
    agent: str, count: int, warnings: int
) -> None:
    survey = surveyed(cib(DB, nodes=count, devices=device("power", agent)), count=count, two_node=count == 2)
    assert len(list(refusals.return_warnings(planned(survey, FailoverCase.FENCE), survey))) == warnings


def test_missing_nft_refuses_only_the_cases_that_drop_traffic() -> None:
    survey = replace(surveyed(), without_nft=("node1",))
    assert (refused(survey, FailoverCase.FENCE), refused(survey, FailoverCase.LINK)) == ([], ["no-nftables"])


def test_own_machine_is_not_reset() -> None:
    survey = surveyed()
    survey = replace(survey, paths={**survey.paths, "node2": AccessPath(is_local=True)})
    assert (refused(survey, FailoverCase.FENCE), refused(survey, FailoverCase.ISOLATE)) == (["own-machine"], [])


@pytest.mark.parametrize(
    ("agent", "commits_wait", "effects"),
    [
        ("ocf:heartbeat:pgsqlms", (None, None), ["unknown"]),
        ("ocf:heartbeat:pgsqlms", (False, True), ["kept"]),  # PAF lets only the most advanced standby take over
        ("ocf:heartbeat:pgsql", (False, True), ["at-risk"]),
        ("ocf:heartbeat:pgsql", (True, False), ["kept"]),
        (STATEFUL, (None, None), []),
    ],
)
def test_reset_of_a_primary_is_lossless_only_if_commits_wait(agent, commits_wait, effects) -> None:
    second, third = (Replica(ReplicaState.IN_SYNC, commits_wait=waits) for waits in commits_wait)
    primary = Resource("db", agent, ("node1", "node2"), promoted=("node1",), needs_promotion=True, is_clone=True)
    primary = replace(primary, replicas={"node2": second, "node3": third})
    after = replace(primary, nodes=("node2",), promoted=("node2",))
    survey = surveyed(cib(promotable(agent)), resources=(primary,), place=lambda failure: after)
    assert [item.effect for item in _reset_primaries(planned(survey, FailoverCase.KILL_COROSYNC), survey)] == effects
    assert not list(_reset_primaries(planned(survey, FailoverCase.SWITCHOVER), survey))


def test_next_case_must_stay_within_the_approved_plan() -> None:
    resets = (Reset("node1", ResetReason.FAILOVER_TEST),)
    spared = (ServiceImpact("web", ServiceEffect.KEEPS_RUNNING),)
    approved = FailoverPlan(FailoverRequest(), impact=Impact(resets=resets, services=spared), configuration="a")
    allowed = Overrides(frozenset({Override.RESET}))
    changes = [
        {"impact": Impact(resets=(Reset("node2", ResetReason.FAILOVER_TEST),))},
        {"impact": Impact(services=(ServiceImpact("web", ServiceEffect.SWITCHES_OVER),))},
        {"failed_checks": (Refusal("degraded", "A link is down."),)},
        {"configuration": "b"},
    ]
    assert not refusals.find_excess(approved, approved, allowed)
    assert refusals.find_excess(approved, approved, NO_OVERRIDES)
    assert all(refusals.find_excess(replace(approved, **change), approved, allowed) for change in changes)


def test_request_for_one_node_applies_to_each_case() -> None:
    choices, _ = choose_cases(FailoverRequest((FailoverCase.LINK, FailoverCase.FENCE), ("node3",)), surveyed())
    assert choices == [
        CaseChoice(FailoverCase.LINK, "node3", 0),
        CaseChoice(FailoverCase.LINK, "node3", 1),
        CaseChoice(FailoverCase.FENCE, "node3"),
    ]


def test_node_that_has_got_the_services_meanwhile_is_fenced_last() -> None:
    fencings = [CaseChoice(FailoverCase.FENCE, node) for node in ("node1", "node2")]
    assert next_choice([*fencings, CaseChoice(FailoverCase.ISOLATE)], surveyed()) == fencings[1]


def test_device_that_has_failed_is_not_mistaken_for_missing_fencing() -> None:
    survey = surveyed(cib(DB, devices=device("power", parameters={"pcmk_host_list": "node2 node3"})))
    state = replace(
        survey.sample.state,
        resources=(*survey.sample.state.resources, Resource("power", "stonith:fence_ipmilan", ())),
        failures=(Failure("power", "node2", "start", "Timed Out"),),
    )
    failed = replace(survey, sample=replace(survey.sample, state=state))
    assert [refusals.has_failed_device(item) for item in (survey, failed)] == [False, True]
    advice = [next(refusals.refuse_cases(planned(item, FailoverCase.ISOLATE), item)) for item in (survey, failed)]
    assert advice[0].next_step != advice[1].next_step


def test_degraded_cluster_is_refused_without_an_override() -> None:
    survey = surveyed()
    healthy = replace(survey, evidence=replace(survey.evidence, ring=healthy_ring(), facts={}))
    assert list(refusals.refuse_cluster(healthy)) == []
    link_down = ring(linked("node1", (1, "node2")), linked("node2", (1, "node1")), linked("node3"))
    for degraded in (
        replace(healthy, evidence=replace(healthy.evidence, ring=link_down)),
        replace(healthy, sample=replace(survey.sample, state=replace(survey.sample.state, maintenance=True))),
        replace(healthy, sample=None),
    ):
        assert [(item.code, item.override) for item in refusals.refuse_cluster(degraded)] == [("degraded", None)]


@pytest.mark.parametrize(("release", "codes"), [("3.0.1", [refusals.PREDICTED_TO_FAIL]), ("3.0.2", [])])
def test_delay_of_a_prefix_applies_to_both_nodes_in_older_releases(release: str, codes: list[str]) -> None:
    delayed = device("power", parameters={"pcmk_delay_base": "NODE:10s;node1:10s;node2:0s"})
    survey = surveyed(cib(DB, nodes=2, devices=delayed, options={"dc-version": release}), count=2, two_node=True)
    assert refused(survey, FailoverCase.ISOLATE) == codes


def test_fault_outlasts_the_timeout_of_the_device() -> None:
    slow = device("power", parameters={"pcmk_reboot_timeout": "900s"})
    (case,) = planned(surveyed(cib(DB, devices=slow)), FailoverCase.ISOLATE)
    assert case.lifetime > 900


@pytest.mark.parametrize(("node", "warnings"), [("node1", 1), ("node2", 0)])
def test_device_that_leaves_its_node_off_is_announced(node: str, warnings: int) -> None:
    off = device("off", parameters={"pcmk_reboot_action": "off", "pcmk_host_list": "node1"})
    survey = surveyed(cib(DB, devices=off + device("power", parameters={"pcmk_host_list": "node2 node3"})))
    cases = planned(survey, FailoverCase.FENCE, nodes=(node,))
    assert len(list(refusals.return_warnings(cases, survey))) == warnings
