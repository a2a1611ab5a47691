"""A repaired link, a fencing or an old log line is not a part of the present fault."""

import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import UNEXPLAINED, Finding, Remedy, Severity, in_brief
from corotui.cluster.gaps import QueryGap, Topic
from corotui.cluster.phrasing import format_datetime
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.checks import general_checks
from corotui.diagnosis.doctor.checks.instability import links_flap, recently_lost
from corotui.diagnosis.doctor.checks.latency import latency_high
from corotui.diagnosis.doctor.checks.logged_errors import with_logged_reason
from corotui.diagnosis.doctor.checks.pacemaker_daemons import logged_reason
from corotui.diagnosis.doctor.checks.packets import packets_lost
from corotui.diagnosis.doctor.checks.quorum import repeated_restarts, scheduling_pause
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.daemon_runs import DaemonEnd, DaemonRuns, StartedJob
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.model import Disturbance, DisturbanceKind, KnownCause
from tests.support.doctor_assertions import context_of
from tests.support.recorded_evidence import RecordedNode, cut_off, findings, remove_from_ring
from tests.support.stability import failed_link, with_past

Nodes = dict[str, RecordedNode]
FLAPS = Finding(Severity.WARNING, "link-flaps", "It keeps failing.", "node2", links=(1,), may_be_over=True, basis=SEEN)


async def context_with(nodes: Nodes, *disturbances: Disturbance) -> DiagnosisContext:
    """The times of the disturbances are relative to now."""
    context = await context_of(nodes)
    now = time.time()
    dated = [replace(item, at=now + item.at) for item in disturbances]
    return replace(context, ring=with_past(context.ring, now, *dated))


def log(node: RecordedNode, *lines: tuple[int, str]) -> None:
    now = int(time.time())
    stamps = {age: time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime(now - age)) for age, _ in lines}
    node.doctor["journal"] = (0, "\n".join(f"{stamps[age]} {node.node} corosync[7]:   {text}" for age, text in lines))
    node.doctor["loaded"] = (0, f"now {now}\nstarted corosync 7 {now - 3600}\n")


def flaps(node: str) -> list[Disturbance]:
    return [failed_link(node, 0, at, 5) for at in (-100, -60, -20)]


@pytest.mark.parametrize(("code", "node"), [("resource-failed", "node1"), ("link-down", "node1")])
def test_link_that_is_up_between_its_failures_ranks_below_a_present_problem(code: str, node: str) -> None:
    present = Finding(Severity.WARNING, code, "It is broken.", node, links=(0,), basis=SEEN)
    found = assess_findings(assess_findings([FLAPS, present]))
    assert [(item.code, item.role) for item in found] == [(code, Role.PROBLEM), ("link-flaps", Role.RISK)]


def test_link_that_is_failing_now_stays_a_problem_beside_another_one() -> None:
    down = Finding(Severity.WARNING, "link-down", "Link 1 is down.", "node2", links=(1,), basis=SEEN)
    other = Finding(Severity.WARNING, "resource-failed", "It has failed.", "node1", basis=SEEN)
    found = assess_findings(assess_findings([FLAPS, down, other]))
    assert {item.code: item.role for item in found} == {"link-flaps": Role.PROBLEM, "resource-failed": Role.PROBLEM}


async def test_flapping_link_beside_a_stopped_node_is_only_a_warning(nodes: Nodes) -> None:
    nodes["node3"].stopped()
    remove_from_ring(nodes)
    (found,) = links_flap(await context_with(nodes, *flaps("node2")))
    assert (found.node, found.severity, found.may_be_over) == ("node2", Severity.WARNING, True)


async def test_link_that_is_up_now_is_not_blamed_for_nodes_that_are_apart(nodes: Nodes) -> None:
    cut_off(nodes)
    (found,) = links_flap(await context_with(nodes, *flaps("node2")))
    assert found.severity is Severity.WARNING


@pytest.mark.parametrize(("has_cause", "count"), [(False, 1), (True, 0)])
async def test_node_with_a_certain_fault_is_not_also_said_to_keep_leaving(nodes, has_cause: bool, count: int) -> None:
    absences = [Disturbance(DisturbanceKind.ABSENCE, at, 5, ("node3",)) for at in (-45, -25, -5)]
    context = await context_with(nodes, *absences)
    causes = (Finding(Severity.ERROR, "route-missing", "It has no route.", "node3", basis=SEEN),) if has_cause else ()
    assert len(list(repeated_restarts(replace(context, found=causes)))) == count


@pytest.mark.parametrize(("own_stops", "count"), [((-46, -26, -6), 0), ((-300,), 1)])
async def test_departures_that_corotui_has_caused_are_not_counted(nodes, own_stops, count: int) -> None:
    absences = [Disturbance(DisturbanceKind.ABSENCE, at, 5, ("node3",)) for at in (-45, -25, -5)]
    context = await context_with(nodes, *absences)
    *others, node = context.nodes
    ends = tuple(DaemonEnd("corosync", time.time() + node.clock_offset + at, by_corotui=True) for at in own_stops)
    context = replace(context, nodes=(*others, replace(node, runs=DaemonRuns(ends))))
    assert len(list(repeated_restarts(context))) == count


async def test_departures_are_not_reported_once_their_timer_is_stopped(nodes) -> None:
    ages = (-45, -25, -5)
    context = await context_with(nodes, *(Disturbance(DisturbanceKind.ABSENCE, at, 5, ("node3",)) for at in ages))
    *others, node = context.nodes
    ends = tuple(DaemonEnd("corosync", node.now + at) for at in ages)
    jobs = tuple(StartedJob(end.at, "heal.service") for end in ends)
    runs = DaemonRuns(ends, jobs, stopped_timers={"heal.service": node.now})
    assert not list(repeated_restarts(replace(context, nodes=(*others, replace(node, runs=runs)))))


@pytest.mark.parametrize(("left_at", "is_dormant"), [(-50, False), (-10, True)])
async def test_pause_does_not_explain_an_absence_that_began_after_it(nodes, left_at: int, is_dormant: bool) -> None:
    context = await context_with(nodes, Disturbance(DisturbanceKind.ABSENCE, left_at, None, ("node3",)))
    node = context.node("node3")
    node = replace(node, journal=(), log=(), view=replace(node.view, last_pause=((node.now - 40) * 1000, 20.0)))
    node = replace(node, view=replace(node.view, taken_at=time.time()))
    assert [finding.is_dormant for finding in scheduling_pause(context, node)] == [is_dormant]


async def pause_of(nodes: Nodes, age: float) -> Finding:
    context = await context_with(nodes)
    node = context.node("node3")
    node = replace(node, journal=(), log=(), view=replace(node.view, last_pause=((node.now - age) * 1000, 4.5)))
    (found,) = scheduling_pause(context, node)
    return replace(found, node=node.name)


@pytest.mark.parametrize("is_found_later", [False, True])
@pytest.mark.parametrize("code", ["resource-standby-unfit", "link-down", "constraint-left-over"])
async def test_pause_that_is_over_ranks_below_a_present_problem(nodes, code: str, is_found_later: bool) -> None:
    earlier = [await pause_of(nodes, 45)]
    if is_found_later:
        earlier = assess_findings(earlier)
    present = Finding(Severity.WARNING, code, "It is broken.", "node1", basis=SEEN)
    found = assess_findings([*earlier, present])
    assert [(item.code, item.role) for item in found] == [(code, Role.PROBLEM), ("scheduling-pause", Role.RISK)]


async def test_pause_that_is_over_is_the_problem_if_there_is_no_other(nodes: Nodes) -> None:
    assert [item.role for item in assess_findings([await pause_of(nodes, 45)])] == [Role.PROBLEM]


@pytest.mark.parametrize(("age", "has_fix"), [(15, False), (45, True)])
async def test_pause_that_is_over_does_not_hide_the_fix_of_a_note(nodes: Nodes, age: int, has_fix: bool) -> None:
    remedies = (Remedy("clear the ban", manual="Clear it."),)
    note = Finding(Severity.INFO, "resource-no-failover", "A ban is left.", remedies=remedies, basis=SEEN)
    _, brief = in_brief(assess_findings([await pause_of(nodes, age), note]))
    assert bool(brief.remedies) is has_fix


async def test_pause_that_has_just_ended_ranks_above_its_possible_effects(nodes: Nodes) -> None:
    departures = Finding(Severity.WARNING, "restarts", "It keeps leaving.", "node3", basis=SEEN)
    first, _ = assess_findings([await pause_of(nodes, 15), departures])
    assert (first.code, first.role) == ("scheduling-pause", Role.PROBLEM)


@pytest.mark.parametrize(("code", "severity"), [("conf-differs", Severity.WARNING), ("no-carrier", Severity.ERROR)])
async def test_flapping_link_is_not_blamed_for_a_node_that_another_fault_cuts_off(nodes, code, severity) -> None:
    cut_off(nodes)
    cause = Finding(Severity.ERROR, code, "It is broken.", "node3", basis=SEEN)
    (found,) = links_flap(replace(await context_with(nodes, *flaps("node3")), found=(cause,)))
    assert found.severity is severity


@pytest.mark.parametrize(("explanation", "count"), [(None, 1), (KnownCause.CRASH, 1), (KnownCause.FENCING, 0)])
async def test_fenced_node_has_not_dropped_out(nodes: Nodes, explanation: KnownCause | None, count: int) -> None:
    absences = [
        Disturbance(DisturbanceKind.ABSENCE, at, 30, ("node3",), explained_by=explanation) for at in (-900, -500)
    ]
    assert len(list(recently_lost(await context_with(nodes, *absences)))) == count


@pytest.mark.parametrize(("age", "is_quoted"), [(90, False), (35, True)])
async def test_error_from_before_the_absence_is_not_its_reason(nodes: Nodes, age: int, is_quoted: bool) -> None:
    log(nodes["node3"], (age, "[MAIN  ] error: the frobnicator has failed"))
    context = await context_with(nodes, Disturbance(DisturbanceKind.ABSENCE, -30, None, ("node3",)))
    unknown = Finding(Severity.ERROR, UNEXPLAINED, "node3 is not a member.", "node3", basis=SEEN)
    assert bool(with_logged_reason(context, unknown).evidence) is is_quoted


async def test_decryption_error_for_another_sender_is_no_suspect_for_a_silent_drop(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    messages = (
        "[KNET  ] nsscrypto: PK11_DigestFinal (decrypt) failed (err -8190)",
        "[KNET  ] rx: Unable to decrypt packet from 10.77.3.44:5405 (size 80)!",
    )
    log(nodes["node3"], *((age, text) for age in range(8, -1, -1) for text in messages))
    (drop,) = [finding for finding in await findings(nodes) if finding.code == "silent-drop"]
    assert "PK11" not in " ".join([drop.what, *(item.text for item in drop.evidence)])


@pytest.mark.parametrize(("carrier_changes", "count"), [(2, 1), (12, 0)])
async def test_latency_after_a_lost_carrier_does_not_hide_the_flapping(nodes, carrier_changes: int, count: int) -> None:
    context = await context_with(nodes, *flaps("node2"))
    node = context.node("node2")
    first = node.facts.interfaces[0]
    interfaces = (replace(first, carrier_changes=2), replace(first, name="eth9", carrier_changes=carrier_changes))
    before = {(1, 0): {"latency_samples": 96, "latency_ave": 20_000}}
    after = {(1, 0): {"latency_samples": 100, "latency_ave": 39_200}}
    node = replace(node, facts=replace(node.facts, interfaces=interfaces), counters=before, counters_later=after)
    assert len(list(latency_high(replace(context, nodes=(node,))))) == count


@pytest.mark.parametrize(("carrier_changes", "codes"), [(2, ["packet-loss"]), (12, [])])
async def test_pings_that_a_lost_carrier_has_dropped_are_no_packet_loss(nodes, carrier_changes: int, codes) -> None:
    context = await context_with(nodes, *flaps("node2"))
    sampled = []
    for node in context.nodes:
        before, after = {}, {}
        for peer, number in context.node_ids.items():
            answered = 4 if "node2" in (peer, node.name) else 10
            before[number, 0] = {"tx_ping_packets": 0, "rx_pong_packets": 0}
            after[number, 0] = {"tx_ping_packets": 10, "rx_pong_packets": answered}
        first = node.facts.interfaces[0]
        interfaces = (replace(first, carrier_changes=2), replace(first, name="eth9", carrier_changes=carrier_changes))
        facts = replace(node.facts, interfaces=interfaces) if node.name == "node2" else node.facts
        sampled.append(replace(node, facts=facts, counters=before, counters_later=after))
    assert [finding.code for finding in packets_lost(replace(context, nodes=tuple(sampled)))] == codes


@pytest.mark.parametrize(("unread", "is_reported"), [((), True), (("node2",), False)])
async def test_cluster_whose_conf_is_unread_is_not_taken_for_a_new_one(nodes, unread: tuple, is_reported: bool) -> None:
    context = await context_of(nodes)
    changed = []
    for node in context.nodes:
        gaps = (QueryGap(node.name, Topic.CONF, Mock()),) if node.name in unread else ()
        facts = replace(node.facts, corosync=replace(node.facts.corosync, conf=None), gaps=gaps)
        changed.append(replace(node, facts=replace(facts, pacemaker_running=True, stored_resources=("db",))))
    codes = {finding.code for finding in general_checks.check(replace(context, nodes=tuple(changed)))}
    assert ("pacemaker-old-resources" in codes) is is_reported


async def test_step_for_a_pause_selects_the_incident_of_its_time(nodes: Nodes) -> None:
    pause = await pause_of(nodes, 45)
    assert 45 <= time.time() - pause.at < 90
    assert f"--at '{format_datetime(pause.at)}'" in pause.remedies[0].manual


def event(severity: Severity, code: str, at: float | None, *, decides: bool = False) -> Finding:
    remedy = Remedy(f"repair {code}", manual_commands=("true",), manual="Repair it.", decides=decides)
    return Finding(severity, code, "", "node2", remedies=(remedy,), at=at, basis=SEEN)


LOOP = replace(event(Severity.ERROR, "restarts", 1000), node="node1", disturbs=("node1",))
RECORD = event(Severity.WARNING, "resource-no-failover", 900)


@pytest.mark.parametrize(
    ("earlier", "other", "is_other_first"),
    [
        (LOOP, event(Severity.WARNING, "resource-failed", None), True),
        (LOOP, event(Severity.ERROR, "service-check-failed", None), True),
        (LOOP, replace(RECORD, at=1020), True),
        (LOOP, RECORD, False),
        (LOOP, event(Severity.WARNING, "node-standby", None, decides=True), False),
        (RECORD, event(Severity.WARNING, "link-down", None), True),
        (RECORD, replace(FLAPS, at=1000, remedies=RECORD.remedies[:1]), True),
    ],
    ids=["fails now", "check", "later failure", "earlier failure", "standby", "link", "later flap"],
)
async def test_present_or_latest_fault_has_the_first_finding_and_the_step(
    nodes, earlier, other, is_other_first
) -> None:
    context = await context_of(nodes)
    found = assess_findings(assess_findings([earlier, other]))
    wanted = other if is_other_first else earlier
    assert found[0].code == wanted.code
    assert guide(context, found, cluster_verdict(context.ring)).finding.code == wanted.code


async def test_record_of_an_earlier_failure_follows_a_later_incident_and_is_no_step(nodes: Nodes) -> None:
    context = await context_of(nodes)
    found = assess_findings([RECORD, event(Severity.WARNING, "incident", 1000)])
    assert [finding.code for finding in found] == ["incident", RECORD.code]
    assert guide(context, found, cluster_verdict(context.ring)).finding is None


@pytest.mark.parametrize(("seconds", "is_quoted"), [(2, True), (90, False)])
def test_error_that_pacemaker_has_survived_is_not_why_it_ended(seconds: int, is_quoted: bool) -> None:
    def line(at: int, text: str) -> str:
        return f"{time.strftime('%Y-%m-%dT%H:%M:%S+0000', time.gmtime(1_800_000_000 + at))} node1 {text}"

    full = line(0, "pacemaker-based[7]: error: Could not write the CIB: No space left on device")
    killed = line(seconds, "systemd[1]: pacemaker.service: Main process exited, code=killed, status=9/KILL")
    reason = logged_reason(PacemakerHost({"Result": "signal"}, log=(full, killed)))
    assert ("No space left" in reason.text) is is_quoted
