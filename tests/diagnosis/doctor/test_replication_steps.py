"""The first step for a fault of the replication whose cause is a setting. The primary is on node2."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock
from xml.etree import ElementTree as ET

import pytest

from corotui.changes.fix import checks
from corotui.cli.commands.status import check_line
from corotui.cli.output import remedies_lines
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Severity, in_brief
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.checks.client_ports import failed_probes
from corotui.diagnosis.doctor.checks.data import data_findings, offer_release
from corotui.diagnosis.doctor.checks.replication_ports import blocked_replication
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.engine.approve.approval import required_flags
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS
from corotui.engine.predict.impact import Impact
from corotui.monitor.health import HealthState
from corotui.monitor.model import ClientAttempt, NodeView, Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.services.coverage import describe_tested_clients
from corotui.monitor.services.probes import with_attempts
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.ring.model import Disturbance, DisturbanceKind, RingPast
from corotui.stack.facts.model import Firewall, NodeFacts
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.holds import RepairHold
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.workflow.changes.fix_plan import FixPlan
from tests.support import console_states, overviews
from tests.support.cibs import cib, promotable
from tests.support.facts_builder import interface
from tests.support.overviews import DB, POWER, VIP
from tests.support.states import NAMES, NOW
from tests.support.stored_data import PAF, stored

GALERA = "ocf:heartbeat:galera"
DISABLED_VIP = replace(VIP, nodes=(), is_off=True)


def ring_with(state: ReplicaState, address: Resource = VIP, *, blocks_writes: bool = False) -> Ring:
    ring = overviews.with_services(DB, address, POWER).ring
    standby = Replica(state, source=ReplicaSource.POSTGRESQL, taken_at=NOW)
    answers = {"node1": standby, "node2": Replica(blocks_writes=blocks_writes), "node3": standby}
    status = with_redundancy(ring.pacemaker, ring.cib, {("pgsql", DB.serving): answers})
    return with_pacemaker(console_states.ring().ring, status, ring.cib)


def finding_of(ring: Ring, code: str) -> Finding:
    return next(finding for finding in ring.findings if finding.code == code)


def context_of(ring: Ring, **evidence: object) -> DiagnosisContext:
    """`evidence` is that of the primary's node."""
    nodes = [NodeEvidence(name=view.name, facts=NodeFacts(view.name, 0.0), view=view) for view in ring.nodes]
    nodes[1] = replace(nodes[1], pacemaker=ring.pacemaker, scheduler_input=ring.cib, **evidence)
    return build_context(Cluster("db", tuple(Node(name, name) for name in NAMES)), nodes, None)


def blocked_writes(ring: Ring, names: str = "*") -> Finding:
    primary = replace(stored("promoted", "node2", replace(PAF, resource="pgsql")), synchronous_names=names)
    finding = finding_of(ring, "writes-blocked")
    return replace(finding, remedies=offer_release(context_of(ring, stored=(primary,)), (), finding))


@pytest.mark.parametrize("names", ["*", ""])
def test_enabling_the_address_follows_a_repair_and_precedes_the_steps_for_blocked_writes(names: str) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP, blocks_writes=True)
    repair = Remedy("repair it", manual="Repair it.")
    link = Finding(Severity.WARNING, "link-down", "It is broken.", remedies=(repair,), basis=SEEN)
    findings = [blocked_writes(ring, names), finding_of(ring, "resource-standby-unfit")]
    assert guide(context_of(ring), findings, cluster_verdict(ring)).finding == findings[1]
    assert guide(context_of(ring), [*findings, link], cluster_verdict(ring)).finding == link


@pytest.mark.parametrize("is_declared_dead", [False, True])
def test_blocked_writes_come_before_a_node_only_if_it_was_declared_dead(is_declared_dead: bool) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, blocks_writes=True)
    power_on = Remedy("power on node1", manual="Use the BMC.", decides=is_declared_dead)
    lost = Finding(Severity.ERROR, "node-unreachable", "It is off.", node="node1", remedies=(power_on,), basis=SEEN)
    step = guide(context_of(ring), [lost, blocked_writes(ring)], cluster_verdict(ring)).finding
    assert step.code == ("writes-blocked" if is_declared_dead else "node-unreachable")


@pytest.mark.parametrize("is_disabled", [False, True])
def test_step_for_a_failed_probe_is_to_enable_the_only_address(is_disabled: bool) -> None:
    ring = ring_with(ReplicaState.IN_SYNC, DISABLED_VIP if is_disabled else VIP)
    attempt = ClientAttempt("TCP port 5432", "timed out")
    attempts = {ring.pacemaker.service_of(DB).name: attempt}
    (of_doctor,) = failed_probes(context_of(ring, clients=attempts))
    of_status = finding_of(with_attempts(ring, attempts), "service-probe-failed")
    for found in (of_doctor, of_status):
        assert (found.remedies[0].enables, VIP.name in found.why) == (is_disabled, is_disabled)


@pytest.mark.parametrize("is_disabled", [False, True])
def test_disabled_address_is_named_although_there_is_no_problem(is_disabled: bool) -> None:
    ring = ring_with(ReplicaState.IN_SYNC, DISABLED_VIP if is_disabled else VIP)
    assert cluster_verdict(ring).state is HealthState.HEALTHY
    assert (VIP.name in describe_tested_clients(ring)) is is_disabled
    assert (VIP.name in check_line("db", ring)) is is_disabled


def test_every_step_for_the_standbys_names_the_disabled_address() -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP)
    _, second = in_brief([finding for finding in ring.findings if finding.code == "resource-standby-unfit"])
    assert [VIP.name in remedy.manual for remedy in second.remedies] == [True]


def test_unknown_replication_has_a_step() -> None:
    assert finding_of(ring_with(ReplicaState.UNKNOWN), "replication-unknown").remedies


@pytest.mark.parametrize("is_disabled", [False, True])
def test_disabled_address_is_in_the_effect_and_the_step_for_disconnected_standbys(is_disabled: bool) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP if is_disabled else VIP)
    impact = cluster_verdict(ring).effect
    step = finding_of(ring, "resource-standby-unfit").remedies[0]
    assert (VIP.name in impact, VIP.name in step.manual) == (is_disabled, is_disabled)


@pytest.mark.parametrize(
    ("names", "state", "is_general"),
    [
        ("FIRST 1 (db1, db3)", ReplicaState.IN_SYNC, False),
        ("node2", ReplicaState.IN_SYNC, False),
        ("FIRST 1 (db1, db3)", ReplicaState.DISCONNECTED, True),
        ("ANY 3 (*)", ReplicaState.IN_SYNC, True),
    ],
)
def test_wrong_list_of_standbys_is_corrected_before_it_is_given_up(names, state, is_general) -> None:
    repair, release = blocked_writes(ring_with(state, blocks_writes=True), names).remedies
    assert (repair.is_decision, repair.is_general, release.is_decision) == (False, is_general, True)


@pytest.mark.parametrize("has_outage", [False, True])
def test_disabled_address_stays_in_the_effect_once_the_writes_hang(has_outage: bool) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP, blocks_writes=True)
    verdict = cluster_verdict(ring)
    assert VIP.name in (verdict.effect_beyond_outage if has_outage else verdict.effect)


def test_repair_of_a_standby_is_the_next_step_while_the_writes_hang() -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, blocks_writes=True)
    unfit = finding_of(ring, "resource-standby-unfit")
    assert guide(context_of(ring), [blocked_writes(ring), unfit], cluster_verdict(ring)).finding == unfit


def test_release_of_the_writes_is_never_the_next_step_nor_a_line_to_paste() -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, blocks_writes=True)
    finding = blocked_writes(ring)
    step = guide(context_of(ring), [finding], cluster_verdict(ring))
    assert (step.is_automatic, step.alternative.suspends) == (False, "pgsql")
    assert "ALTER SYSTEM" in step.alternative.commands[0]
    assert "ALTER SYSTEM" not in str([finding.to_json(), *remedies_lines(finding.remedies)])


@pytest.mark.parametrize(("blocks_writes", "names"), [(True, "*"), (False, "*"), (True, "node1")])
async def test_release_needs_the_override_and_writes_that_still_hang(monkeypatch, blocks_writes, names) -> None:
    release = blocked_writes(ring_with(ReplicaState.DISCONNECTED, blocks_writes=True)).decision
    state = ring_with(ReplicaState.DISCONNECTED, blocks_writes=blocks_writes).pacemaker
    primary = replace(stored("promoted", "node2", replace(PAF, resource="pgsql")), synchronous_names=names)
    monkeypatch.setattr(checks, "stack_of", lambda _: SimpleNamespace(status=state, cib=None))
    monkeypatch.setattr(checks, "query_stored", AsyncMock(return_value=(primary,)))
    monkeypatch.setattr(checks, "fetch_cib", AsyncMock())
    monkeypatch.setattr(checks, "with_replication", AsyncMock(return_value=state))
    found = await checks.check_remedies([release], Mock(), Mock(), NO_ASSUMPTIONS, Mock())
    assert required_flags(FixPlan(remedy_impact=Impact(data=found.data))) == ("--allow-finding data-loss",)
    assert bool(found.refusals) is not (blocks_writes and names == "*")


def with_rule(ring: Ring, node: str, rule: str, hook: str = "input", *, is_whole: bool = True) -> DiagnosisContext:
    """Return the evidence of nodes at 10.0.0.1 to 10.0.0.3, one of which has a firewall rule."""
    chain = f"\tchain c {{\n\t\ttype filter hook {hook} priority filter; policy accept;\n\t\t{rule}\n\t}}"
    rules = f"table inet f {{\n{chain}\n}}"
    context = context_of(ring, stored=(stored("promoted", "node2", replace(PAF, resource="pgsql")),))
    nodes = []
    for number, item in enumerate(context.nodes, 1):
        firewalls = (Firewall("nftables", True, rules, is_whole),) if item.name == node else ()
        interfaces = (interface("eth0", f"10.0.0.{number}/24"),)
        nodes.append(replace(item, facts=replace(item.facts, firewalls=firewalls, interfaces=interfaces)))
    return replace(context, nodes=tuple(nodes))


@pytest.mark.parametrize(
    ("node", "rule", "hook", "is_certain"),
    [
        ("node2", "ip saddr { 10.0.0.1, 10.0.0.3 } tcp dport 5432 reject with tcp reset", "input", [True]),
        ("node2", "ip saddr 10.0.0.3 tcp dport 5432 drop", "input", [True]),
        ("node2", "meta mark 0x00000007 tcp dport 5432 drop", "input", [False]),
        ("node1", "tcp dport 5432 drop", "output", [True]),
        ("node2", "ip saddr 10.0.0.9 tcp dport 5432 drop", "input", []),
        ("node2", "tcp dport 80 drop", "input", []),
        ("node1", "tcp dport 5432 drop", "input", []),
    ],
)
def test_rule_between_a_standby_and_its_primary_is_found(node: str, rule: str, hook: str, is_certain) -> None:
    context = with_rule(ring_with(ReplicaState.DISCONNECTED, blocks_writes=True), node, rule, hook)
    found = [(item.code, item.node, item.evidence[0].text, item.certain) for item in blocked_replication(context)]
    assert found == [("replication-port-closed", node, rule, certain) for certain in is_certain]
    assert not list(blocked_replication(with_rule(ring_with(ReplicaState.IN_SYNC), node, rule, hook)))


def test_rules_that_were_cut_off_are_reported_as_not_checked() -> None:
    context = with_rule(ring_with(ReplicaState.DISCONNECTED), "node2", "tcp dport 80 drop", is_whole=False)
    assert [finding.code for finding in blocked_replication(context)] == ["replication-port-not-checked"]


def galera_without_node3(started: float, left: float | None, constraints: str = "") -> DiagnosisContext:
    serving = ("node1", "node2")
    db = Resource("db", GALERA, nodes=serving, promoted=serving, is_clone=True, needs_promotion=True)
    db = replace(db, changes=dict.fromkeys(serving, started))
    ring = overviews.with_services(db, POWER).ring
    members = tuple(replace(node, online=node.name in serving) for node in ring.pacemaker.nodes)
    xml = cib(promotable(GALERA, {"wsrep_cluster_address": "gcomm://node1,node2,node3"}, promoted_max=3), constraints)
    ring = replace(ring, pacemaker=replace(ring.pacemaker, nodes=members), cib=CibCopy(xml.encode()).config)
    context = context_of(ring)
    lost = replace(context.nodes[2], view=NodeView("node3", False, NOW), error="no route to host")
    absences = () if left is None else (Disturbance(DisturbanceKind.ABSENCE, left, nodes=("node3",)),)
    stability = replace(context.ring.stability, past=RingPast(absences))
    return replace(context, nodes=(*context.nodes[:2], lost), ring=replace(context.ring, stability=stability))


@pytest.mark.parametrize(("left", "is_held"), [(None, True), (NOW - 900, True), (NOW - 60, False)])
def test_galera_member_that_may_have_other_writes_is_held_before_it_is_powered_on(left, is_held: bool) -> None:
    context = galera_without_node3(NOW - 600, left)
    lost = Finding(Severity.ERROR, "node-unreachable", "x", node="node3", basis=SEEN)
    lost = replace(lost, remedies=(Remedy("power on node3", manual="Use the BMC."),))
    step = guide(context, [lost, *data_findings(context)], cluster_verdict(context.ring))
    assert step.remedy.pacemaker_nodes == (("node3",) if is_held else ())
    assert step.is_automatic is is_held


def test_end_of_a_hold_on_galera_is_a_decision() -> None:
    context = galera_without_node3(NOW, None, ET.tostring(RepairHold("db", "node3").to_xml(), encoding="unicode"))
    assert [(item.code, item.remedies) for item in data_findings(context)] == [("repair-hold", ())]
    holder = context.nodes[1]
    online = replace(holder.pacemaker, nodes=tuple(replace(node, online=True) for node in holder.pacemaker.nodes))
    context = replace(context, nodes=(context.nodes[0], replace(holder, pacemaker=online), context.nodes[2]))
    (held,) = data_findings(context)
    assert "grastate.dat" in held.decision.consequence


def test_of_two_primaries_none_is_chosen_and_hanging_writes_are_still_reported() -> None:
    both = replace(DB, promoted=("node1", "node2"), managed=False)
    config = replace(overviews.scores(1000, 1001, 990), resources={"pgsql": ResourceConfig()})
    ring = overviews.with_services(both, replace(VIP, managed=False), POWER, cib=config).ring
    second = Replica(
        ReplicaState.DIVERGED, "it runs as a second primary", source=ReplicaSource.POSTGRESQL, taken_at=NOW
    )
    answers = {"node1": second, "node2": replace(second, blocks_writes=True)}
    status = with_redundancy(ring.pacemaker, ring.cib, {("pgsql", both.serving): answers})
    ring = with_pacemaker(console_states.ring().ring, status, ring.cib)
    twice = finding_of(ring, "resource-twice")
    assert "clients do not use" in twice.remedies[0].manual
    assert "Pacemaker last saw the address pg-vip on node2." in twice.why
    assert finding_of(ring, "writes-blocked")
    assert [finding for finding in ring.findings if "second primary" in finding.what] == []
