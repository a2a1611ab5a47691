"""The first step for a fault of the replication whose cause is a setting. The primary is on node2."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cli.commands.status import check_line
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, in_brief
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.checks.client_ports import failed_probes
from corotui.diagnosis.doctor.checks.data import offer_release
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.monitor.health import HealthState, cluster_health
from corotui.monitor.model import ClientAttempt, Ring
from corotui.monitor.overview.client_impact import describe_impact, describe_tested_clients
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.services.probes import with_attempts
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.resource import Resource
from tests.support import console_states, overviews
from tests.support.overviews import DB, POWER, VIP
from tests.support.states import NAMES, NOW
from tests.support.stored_data import PAF, stored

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


@pytest.mark.parametrize(("code", "severity"), [("link-down", Severity.WARNING), ("writes-blocked", Severity.ERROR)])
def test_enabling_the_address_precedes_the_steps_for_a_link_and_for_blocked_writes(code, severity) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP)
    other = Finding(severity, code, "It is broken.", remedies=(Remedy("repair it", manual="Repair it."),), basis=SEEN)
    unfit = finding_of(ring, "resource-standby-unfit")
    assert guide(context_of(ring), [other, unfit], cluster_health(ring)).finding == unfit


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
    assert cluster_health(ring).state is HealthState.HEALTHY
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
    impact = describe_impact(ring, cluster_health(ring), has_pacemaker=True, has_outage=False)
    step = finding_of(ring, "resource-standby-unfit").remedies[0]
    assert (VIP.name in impact, VIP.name in step.manual) == (is_disabled, is_disabled)


@pytest.mark.parametrize(
    ("names", "state", "has_commands"),
    [
        ("FIRST 1 (db1, db3)", ReplicaState.IN_SYNC, [False, True]),
        ("node2", ReplicaState.IN_SYNC, [False, True]),
        ("FIRST 1 (db1, db3)", ReplicaState.DISCONNECTED, [True, False]),
        ("ANY 3 (*)", ReplicaState.IN_SYNC, [True, False]),
    ],
)
def test_wrong_list_of_standbys_is_corrected_before_it_is_given_up(names, state, has_commands) -> None:
    ring = ring_with(state, blocks_writes=True)
    primary = replace(stored("promoted", "node2", replace(PAF, resource="pgsql")), synchronous_names=names)
    remedies = offer_release(context_of(ring, stored=(primary,)), (), finding_of(ring, "writes-blocked"))
    assert [bool(remedy.manual_commands) for remedy in remedies] == has_commands


@pytest.mark.parametrize("has_outage", [False, True])
def test_disabled_address_stays_in_the_effect_once_the_writes_hang(has_outage: bool) -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, DISABLED_VIP, blocks_writes=True)
    assert VIP.name in describe_impact(ring, cluster_health(ring), has_pacemaker=True, has_outage=has_outage)


def test_release_of_the_writes_points_to_the_error_of_a_running_standby() -> None:
    ring = ring_with(ReplicaState.DISCONNECTED, blocks_writes=True)
    primary = replace(stored("promoted", "node2", replace(PAF, resource="pgsql")), synchronous_names="*")
    error = Evidence("no pg_hba.conf entry for replication connection", "node1", "journal")
    unfit = replace(finding_of(ring, "resource-standby-unfit"), evidence=(error,))
    release, *_ = offer_release(context_of(ring, stored=(primary,)), (unfit,), finding_of(ring, "writes-blocked"))
    assert error.text in release.manual
