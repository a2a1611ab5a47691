"""The links between findings, their roles and their order."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import corotui
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity, with_effects_folded
from corotui.cluster.finding_codes import code_rows
from corotui.cluster.subject import Part, Role, Subject
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.collect.gather import gather, sample_again
from corotui.diagnosis.doctor.examine import examine
from corotui.errors import AuthenticationError, HostKeyError, NodeUnreachableError
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.fanout import Shells
from tests.support.recorded_evidence import CLUSTER, conf_of, cut_off, findings, no_sleep, remove_from_ring


def error(code: str, node: str | None = None, **fields: object) -> Finding:
    return Finding(Severity.ERROR, code, f"{code} on {node}", node, **fields, basis=SEEN)


def warning(code: str, node: str | None = None, **fields: object) -> Finding:
    return replace(error(code, node, **fields), severity=Severity.WARNING)


def outline(*found: Finding) -> list[tuple[str, str]]:
    """Return each code with its role, or with the code of its cause."""
    return [(item.code, item.cause.code if item.cause else item.role) for item in assess_findings(found)]


def test_symptoms_on_the_same_node_are_left_out_at_any_distance() -> None:
    found = warning("link-down", "b"), error("route-missing", "b"), error("port-down", "b"), error("unknown", "b")
    assert outline(*found) == [("port-down", "problem")]


def test_fault_of_one_node_does_not_explain_that_of_another() -> None:
    assert outline(error("host-firewall", "a"), error("unknown", "b")) == [
        ("host-firewall", "problem"),
        ("unknown", "problem"),
    ]


def test_two_obstacles_of_one_start_stay_two_problems() -> None:
    assert len(outline(error("corosync-masked", "a"), error("authkey-missing", "a"), error("conf-refused", "a"))) == 3


def test_warning_is_a_problem_only_while_it_explains_a_symptom() -> None:
    interface = warning("interface-down", "a")
    assert outline(interface) == [("interface-down", "risk")]
    assert outline(interface, warning("link-down", "a")) == [("interface-down", "problem")]


def test_one_failed_link_does_not_explain_a_lost_membership() -> None:
    assert outline(warning("interface-down", "a"), error("settling", "a")) == [
        ("settling", "problem"),
        ("interface-down", "risk"),
    ]


def test_dormant_finding_explains_nothing_and_follows_the_problems() -> None:
    found = warning("authkey-differs", "a", is_dormant=True), warning("link-down", "a")
    assert outline(*found) == [("link-down", "problem"), ("authkey-differs", "risk")]


def test_cause_is_as_severe_as_what_it_explains() -> None:
    queue = warning("queue-drops", "a", breaks=(Subject(Part.COROSYNC, "a"),))
    (found,) = assess_findings([queue, error("daemon-hung", "a")])
    assert (found.code, found.severity) == ("queue-drops", Severity.ERROR)


def test_split_stays_first_but_belongs_to_its_cause() -> None:
    assert outline(error("host-firewall", "a"), error("split-brain")) == [
        ("split-brain", "host-firewall"),
        ("host-firewall", "problem"),
    ]


def test_stopped_daemon_explains_the_loss_of_quorum_but_no_split() -> None:
    assert outline(error("majority-lost"), error("split-brain"), error("daemon-stopped", "a")) == [
        ("split-brain", "problem"),
        ("daemon-stopped", "problem"),
        ("majority-lost", "daemon-stopped"),
    ]


def test_failed_fencing_is_a_problem_of_its_own() -> None:
    waiting = error("node-unclean", "a")
    failed = replace(waiting, about=(Subject(Part.RECOVERY, "a"),))
    firewall = error("host-firewall", "a")
    assert outline(firewall, waiting) == [("host-firewall", "problem"), ("node-unclean", "host-firewall")]
    assert outline(firewall, failed) == [("node-unclean", "problem"), ("host-firewall", "problem")]


def test_effect_is_folded_into_its_cause_unless_the_operator_must_act_on_it() -> None:
    split = error("split-brain", remedies=(Remedy("stop one partition"),))
    quorum = error("majority-lost")
    assessed = assess_findings([split, quorum, error("host-firewall", "a")])
    assert [(item.code, item.effects) for item in with_effects_folded(assessed, None)] == [
        ("split-brain", ()),
        ("host-firewall", (quorum.what,)),
    ]
    assert len(with_effects_folded(assessed, quorum)) == 3


ANY_FINDING = st.builds(
    lambda make, code, node, is_dormant: make(code, node, is_dormant=is_dormant and make is warning),
    st.sampled_from([error, warning]),
    st.sampled_from([code for code, row in code_rows().items() if row.part is not Part.OTHER]),
    st.sampled_from(["a", "b", None]),
    st.booleans(),
)


@given(st.lists(ANY_FINDING, max_size=8, unique_by=lambda finding: (finding.code, finding.node)))
def test_no_error_is_lost_and_each_effect_has_a_listed_problem(found: list[Finding]) -> None:
    assessed = assess_findings(found)
    has_error = any(item.severity is Severity.ERROR for item in found)
    assert any(item.severity is Severity.ERROR for item in assessed) == has_error
    problems = [(item.code, item.node) for item in assessed if item.role is Role.PROBLEM]
    assert all((item.cause.code, item.cause.node) in problems for item in assessed if item.cause)
    assert set(assess_findings(assessed)) == set(assessed)


def test_each_code_with_a_row_is_in_the_manual() -> None:
    manual = (Path(corotui.__file__).parent / "guide" / "codes.md").read_text()
    listed = set(re.findall(r"`([a-z-]+)`", manual))
    assert set(code_rows()) <= listed


async def test_name_that_corosync_does_not_use_is_only_a_risk_while_a_node_is_down(nodes) -> None:
    nodes["node1"].change("facts", "names", "2 10.77.3.2 ", "2 192.0.2.7 ")
    remove_from_ring(nodes)
    nodes["node3"].error = NodeUnreachableError("no route to host", node="node3", stage="connect")
    lost, name = await findings(nodes)
    assert (lost.code, name.code, name.role) == ("node-unreachable", "name-wrong", Role.RISK)
    assert not name.remedies[0].starts_daemon


@pytest.mark.parametrize(("role", "is_offered"), [(Role.PROBLEM, False), (Role.PAST, True)])
async def test_risk_is_not_the_next_step_while_there_is_a_problem(nodes, role: Role, is_offered: bool) -> None:
    context = (await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)).case.context
    risk = warning("authkey-readable", "node1", remedies=(Remedy("fix", "node1", ("true",)),), role=Role.RISK)
    step = guide(context, [warning("link-flaps", role=role), risk], cluster_verdict(context.ring))
    assert (step.finding is not None) == is_offered


@pytest.mark.parametrize(
    ("failure", "is_member", "is_running"),
    [
        (HostKeyError("the key has changed", node="node3", fingerprint="a", known_fingerprints="b"), False, True),
        (AuthenticationError("refused", node="node3", stage="authenticate"), False, True),
        (NodeUnreachableError("timed out", node="node3", stage="connect"), True, True),
        (NodeUnreachableError("timed out", node="node3", stage="connect"), False, False),
    ],
)
async def test_running_node_without_ssh_access_comes_last_and_is_not_advised_to_power_on(
    nodes, failure, is_member: bool, is_running: bool
) -> None:
    if not is_member:
        cut_off(nodes)
    nodes["node3"].error = failure
    nodes["node2"].stopped()
    by_code = {finding.code: finding for finding in await findings(nodes)}
    order = [code for code in by_code if code in ("daemon-stopped", "node-unreachable")]
    assert (order == ["daemon-stopped", "node-unreachable"]) == is_running
    assert (len(by_code["node-unreachable"].remedies) == 1) == is_running


async def test_member_whose_links_and_ssh_are_all_down_counts_as_lost(nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node2"].disconnect("3")
    nodes["node3"].error = NodeUnreachableError("timed out", node="node3", stage="connect")
    lost, *_ = await findings(nodes)
    assert (lost.code, lost.about) == ("node-unreachable", (Subject(Part.MACHINE, "node3"),))


async def test_pings_to_a_daemon_that_starts_between_two_samples_are_not_packet_loss(nodes) -> None:
    running = dict(nodes["node3"].ring)
    later = {name: dict(node.ring) for name, node in nodes.items()}
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="activating")
    nodes["node1"].answered(node2=4, node3=1)
    nodes["node2"].answered(node1=4, node3=1)
    for name, node in nodes.items():
        node.ring_later = running if name == "node3" else later[name]
    names = {number: f"node{number}" for number in (1, 2, 3)}
    first = await gather(Shells(nodes), cluster=CLUSTER, conf=None)
    second = await sample_again(Shells(nodes), first, names, after=4, sleep=no_sleep)
    assert [node.counters_later for node in second] == [None, None, None]


def test_fault_of_one_link_does_not_explain_that_of_another() -> None:
    interface = warning("interface-down", "a", links=(0,))
    found = interface, warning("link-down", "a", links=(0,)), warning("packet-loss", "a", links=(1,))
    assert outline(*found) == [("interface-down", "problem"), ("packet-loss", "problem")]


def test_past_loss_of_a_node_does_not_hide_that_its_link_is_down_now() -> None:
    lost = warning("lost-lately", "a", breaks=(Subject(Part.RESTARTS, "a"),))
    assert outline(lost, warning("restarts", "a")) == [("lost-lately", "past")]
    assert outline(lost, warning("link-down", "a")) == [("link-down", "problem"), ("lost-lately", "past")]


@pytest.mark.parametrize(("place", "count"), [("db", 1), ("web", 2)])
def test_hold_explains_only_the_lost_redundancy_of_its_own_resource(place: str, count: int) -> None:
    hold = Finding(Severity.WARNING, "repair-hold", "", "node2", breaks=(Subject(Part.REDUNDANCY, "db"),), basis=SEEN)
    exposed = Finding(Severity.WARNING, "resource-no-failover", "", place=place, basis=SEEN)
    assert len(assess_findings([hold, exposed])) == count


WAITING = error("resource-stopped", about=(Subject(Part.PLACEMENT),))
FIX = (Remedy("open the port", commands=("true",)),)
GENERAL = (Remedy("remove the cause", manual="Correct it.", is_general=True),)


def test_loss_of_quorum_explains_what_waits_for_it() -> None:
    found = error("majority-lost"), error("node-unclean", "b"), WAITING, warning("pmxcfs-read-only", "a")
    assert outline(*found) == [("majority-lost", "problem"), ("node-unclean", "majority-lost")]


@pytest.mark.parametrize("code", ["resource-failed", "pacemaker-stopped", "pmxcfs-stopped"])
def test_loss_of_quorum_does_not_explain_why_something_has_failed(code: str) -> None:
    assert (code, "problem") in outline(error("majority-lost"), error(code, "a"))


def test_fault_that_quorum_has_survived_explains_nothing_behind_it() -> None:
    qnetd, unclean = error("qnetd-unreachable"), error("node-unclean", "b")
    assert ("node-unclean", "problem") in outline(qnetd, unclean)
    assert ("node-unclean", "qnetd-unreachable") in outline(qnetd, error("majority-lost"), unclean)


def test_waiting_resource_is_a_problem_if_nothing_explains_it() -> None:
    assert outline(WAITING) == [("resource-stopped", "problem")]


@pytest.mark.parametrize(
    ("of_cause", "of_effect", "is_shown"),
    [(FIX, FIX, False), (GENERAL, FIX, True), ((), FIX, True), (GENERAL, GENERAL, False), ((), (), False)],
)
def test_cause_hides_an_effect_only_with_a_fix_that_is_as_specific(of_cause, of_effect, is_shown: bool) -> None:
    found = error("route-missing", "a", remedies=of_cause), warning("link-down", "a", remedies=of_effect)
    shown = with_effects_folded(assess_findings(found), None)
    assert [finding.code for finding in shown] == ["route-missing", *["link-down"] * is_shown]
