"""Every reason for a cluster's health is shown by the console, `status` and the metrics, and the doctor explains it."""

import json
import lzma
from dataclasses import replace
from pathlib import Path

import pytest

import corotui
from corotui.cli.exporter.series import ring_metrics
from corotui.cli.outcome import print_outcome
from corotui.cli.output import Output
from corotui.cluster.basis import SEEN
from corotui.cluster.dataclass_json import decode
from corotui.cluster.finding import SPLIT_BRAIN, Finding, Severity
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.checks.health import unchecked_findings
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthKind, HealthProblem, HealthState, pacemaker_problems, ring_problems
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ClientAttempt, DeviceView, LinkView, NodeView, Ring
from corotui.monitor.overview.model import make_overview
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.proxmox.ha import HaGuest, HaStatus
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import with_checks
from corotui.monitor.services.probes import with_attempts
from corotui.monitor.stability.text import describe_counts
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.past.ring.model import Stability
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.stack.pacemaker.agents import holds_data
from corotui.stack.pacemaker.cib import FenceDevice
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.replica import Replica, ReplicaSource, ReplicaState
from corotui.stack.pacemaker.resource_config import ResourceConfig
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Ban, Failure, Pacemaker, PacemakerNode, PacemakerStatus
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import INFINITY
from tests.support import console_states, overviews, reviews, scrapes
from tests.support.overviews import DB, NODES, POWER, VIP, scores
from tests.support.recorded_evidence import findings_for
from tests.support.recorders.resource_states import CIBS, RECORDINGS
from tests.support.stability import failed_link, paused, with_past
from tests.support.states import NAMES, NOW

DISABLED_DEVICE = FenceDevice("ipmi", "fence_ipmilan", is_disabled=True)


def corosync(changed: tuple[str, ...] = ("node3",), device_votes: int = 0, **fields: object) -> Ring:
    """Return a cluster in which the views of the `changed` nodes have these fields."""
    views = []
    for number, name in enumerate(NAMES, 1):
        links = tuple(LinkView(0, peer, True) for peer in NAMES if peer != name)
        view = NodeView(name, True, NOW, running=True, node_id=number, quorate=True, members=NAMES, links=links)
        views.append(replace(view, **fields) if name in changed else view)
    return merge_views(views, ExpectedRing(NAMES, device_votes=device_votes))


LOOP = Finding(Severity.WARNING, "resource-failed", "vip keeps failing.", place="vip", disturbs=("vip",), basis=SEEN)


def database(db=DB, vip=VIP, power=POWER, **status: object) -> Ring:
    base = replace(console_states.ring(), ring=corosync(NAMES, has_pacemaker=True))
    return overviews.with_services(db, vip, power, base=base, **status).ring


def node3(**fields: bool) -> Ring:
    return database(nodes=(*NODES[:2], replace(NODES[2], **fields)))


def configured(name: str, **fields: bool) -> Ring:
    return database(cib=replace(scores(1000, 1001, 990), resources={name: ResourceConfig(**fields)}))


def replicating(state: ReplicaState, *, blocks_writes: bool = False) -> Ring:
    ring = database()
    answers = {("pgsql", DB.serving): {"node3": Replica(state, source=ReplicaSource.POSTGRESQL, taken_at=NOW)}}
    answers["pgsql", DB.serving][DB.serving[0]] = Replica(blocks_writes=blocks_writes)
    status = with_redundancy(ring.pacemaker, ring.cib, answers)
    return with_pacemaker(corosync(NAMES, has_pacemaker=True), status, ring.cib)


def guest(state: str) -> Ring:
    return replace(corosync(), ha=HaStatus(NOW, (HaGuest("vm:101", "node1", state),), "node1"))


NO_PROMOTION = tuple(Ban("pinned", "pgsql", node, -INFINITY, promoted_only=True) for node in ("node1", "node3"))
BLOCKING = [
    (HealthKind.MEMBERSHIP, corosync(hung=True), "node-slow"),
    (HealthKind.LINK, corosync(links=(LinkView(0, "node1", True), LinkView(1, "node1", False))), "link-down"),
    (HealthKind.VOTES, corosync(NAMES, 1, device=DeviceView(votes=1)), "qdevice-no-vote"),
    (HealthKind.PMXCFS, corosync(NAMES, pmxcfs=Pmxcfs(PmxcfsState.STOPPED)), "pmxcfs-stopped"),
    (HealthKind.UNKNOWN, database(vip=replace(VIP, nodes=(), is_probed=False)), "resource-unknown"),
    (HealthKind.MAINTENANCE, database(maintenance=True), "pacemaker-maintenance"),
    (HealthKind.MAINTENANCE, node3(maintenance=True), "node-maintenance"),
    (HealthKind.NODE_OFFLINE, node3(online=False), "pacemaker-stopped"),
    (HealthKind.NODE_OFFLINE, node3(shutting_down=True), "node-offline"),
    (HealthKind.NODE_OFFLINE, database(nodes=(*NODES, PacemakerNode("old", 9))), "pacemaker-remembers"),
    (HealthKind.NODE_OFFLINE, database(nodes=(*NODES, PacemakerNode("far", is_remote=True))), "node-offline"),
    (HealthKind.NODE_STANDBY, node3(standby=True), "node-standby"),
    (HealthKind.SERVICE_DOWN, database(vip=replace(VIP, nodes=())), "resource-stopped"),
    (HealthKind.INSTANCE_FAILED, database(replace(DB, failed=True, failed_on=("node3",))), "resource-failed"),
    (
        HealthKind.INSTANCE_MISSING,
        database(replace(DB, nodes=NAMES[:2], stopped_instances=1)),
        "resource-instance-missing",
    ),
    (HealthKind.STANDBY_UNFIT, database(cib=scores(1000, 1001, -1)), "resource-standby-unfit"),
    (HealthKind.STANDBY_UNFIT, replicating(ReplicaState.DIVERGED), "resource-standby-unfit"),
    (HealthKind.CATCHING_UP, replicating(ReplicaState.CATCHING_UP), "replica-catching-up"),
    (HealthKind.NO_SUCCESSOR, database(ban_constraints=NO_PROMOTION), "resource-no-failover"),
]
"""What blocks a reboot or a failover test, with the code of the doctor's finding."""
RISKS = [
    (HealthKind.FENCING_OFF, database(power=replace(VIP, name="other"), fences=False), "fencing-off"),
    (HealthKind.UNMONITORED, configured("pg-vip", is_monitored=False), "resource-no-monitor"),
    (HealthKind.UNMONITORED, configured("pgsql", is_primary_monitored=False), "resource-no-monitor"),
]
EXAMPLES = {kind: ring for kind, ring, _ in (*BLOCKING, *RISKS)} | {
    HealthKind.SPLIT: replace(corosync(), findings=(Finding(Severity.ERROR, SPLIT_BRAIN, "Split.", basis=SEEN),)),
    HealthKind.PARTITIONED: merge_views(
        [
            NodeView(name, True, NOW, running=True, ring_id=side, members=tuple(side))
            for side in ("ab", "cd")
            for name in side
        ],
        ExpectedRing(tuple("abcd")),
    ),
    HealthKind.RESTART_LOOP: replace(corosync(), stability=Stability(NOW, restart_loops={"node3": "Pacemaker"})),
    HealthKind.FAILURE_LOOP: replace(database(), findings=(LOOP,)),
    HealthKind.NO_QUORUM: corosync(NAMES, quorate=False),
    HealthKind.ACTIVE_TWICE: database(vip=replace(VIP, nodes=NAMES)),
    HealthKind.NO_PRIMARY: database(replace(DB, promoted=())),
    HealthKind.GUEST_DOWN: guest("error"),
    HealthKind.GUEST_UNKNOWN: guest("freeze"),
    HealthKind.PACEMAKER_STOPPED: with_pacemaker(corosync(), Pacemaker(PacemakerStatus.STOPPED)),
    HealthKind.PMXCFS_FAILED: replace(corosync(), pmxcfs_severity=Severity.ERROR),
    HealthKind.NODE_UNCLEAN: node3(unclean=True),
    HealthKind.PACEMAKER_ERROR: overviews.with_services(replace(VIP, nodes=())).ring,
    HealthKind.NO_RESPONSE: corosync(NAMES, reachable=False),
    HealthKind.QUORUM_UNKNOWN: replace(corosync(NAMES, quorate=False), unheard=NAMES[1:]),
    HealthKind.COROSYNC_STOPPED: corosync(NAMES, running=False),
    HealthKind.NOT_READ: with_pacemaker(corosync(), Pacemaker(PacemakerStatus.STARTING)),
    HealthKind.CHANGE_UNFINISHED: replace(corosync(), change=UnfinishedChange("", NOW, "", is_running=True)),
    HealthKind.NO_PACEMAKER: node3(online=False),
    HealthKind.DEVICE_FAILED: database(power=replace(POWER, failed=True)),
    HealthKind.UNMANAGED: database(replace(DB, managed=False)),
    HealthKind.REPLICATION_UNKNOWN: replicating(ReplicaState.UNKNOWN),
    HealthKind.PROBE_FAILED: with_attempts(database(), {"pgsql": ClientAttempt("TCP port 5432", "refused")}),
    HealthKind.CHECK_FAILED: with_checks(database(), [ServiceCheckResult("pgsql", CheckOutcome.FAILED)]),
    HealthKind.CHECK_NOT_APPROVED: with_checks(database(), [ServiceCheckResult("pgsql", CheckOutcome.NOT_APPROVED)]),
    HealthKind.CHECK_NOT_RUN: with_checks(database(), [ServiceCheckResult("pgsql", CheckOutcome.NOT_RUN)]),
    HealthKind.CHECK_PENDING: with_checks(database(), [ServiceCheckResult("pgsql", CheckOutcome.PENDING)]),
    HealthKind.NO_SSH: corosync(reachable=False),
    HealthKind.PACEMAKER_WARNING: database(cib=replace(scores(1000, 1001, 990), devices=(DISABLED_DEVICE,))),
    HealthKind.SERVICE_PARTIAL: database(vip=replace(VIP, nodes=(), is_off=True)),
    HealthKind.WRITES_BLOCKED: replicating(ReplicaState.IN_SYNC, blocks_writes=True),
    HealthKind.UNSTABLE: with_past(corosync(), NOW, *paused("node2", NOW - 60)),
    HealthKind.OTHER: corosync(error="unexpected output"),
    HealthKind.FAILED_EARLIER: database(failures=(Failure("pgsql", "node1", "monitor", ""),)),
}


def blocking(ring: Ring) -> list[HealthProblem]:
    return ring_problems(ring, ring.expected) + (pacemaker_problems(ring.pacemaker) if ring.pacemaker else [])


def doctor(ring: Ring) -> set[str]:
    nodes = [NodeEvidence(name=view.name, facts=NodeFacts(view.name, 0.0), view=view) for view in ring.nodes]
    nodes[0] = replace(nodes[0], pacemaker=ring.pacemaker, scheduler_input=ring.cib)
    context = build_context(Cluster("db", tuple(Node(name, name) for name in NAMES)), nodes, None)
    return {finding.code for finding in findings_for(replace(context, ring=merge_views(ring.nodes, ring.expected)))}


def assert_shown(ring: Ring, kind: HealthKind) -> None:
    health = ring_document(ring)["health"]
    assert kind in [reason["kind"] for reason in health["reasons"]]
    metrics = {metric.name: metric.samples for metric in ring_metrics("db", ring, now=NOW)}
    assert kind in [sample.labels["kind"] for sample in metrics["ha_cluster_health_reasons"]]
    assert [item.labels["state"] for item in metrics["ha_cluster_health_state"] if item.value] == [health["state"]]
    headlines = [trouble.sentence for trouble in make_overview(ring).troubles]
    assert all(headlines)
    assert all(part in cluster_verdict(ring).summary for part in headlines[0].split(": "))
    assert (cluster_verdict(ring).check_state is CheckState.OK) == (kind.state is HealthState.HEALTHY)


def test_working_database_has_no_reason_and_no_finding() -> None:
    assert cluster_verdict(database()).problems == ()
    assert doctor(database()) == set()


@pytest.mark.parametrize("kind", HealthKind)
def test_every_kind_is_shown_everywhere_and_documented(kind: HealthKind) -> None:
    if kind is not HealthKind.DIAGNOSED_ERROR:  # it needs a diagnosis; see test_verdict.py
        assert_shown(EXAMPLES[kind], kind)
    manual = (Path(corotui.__file__).parent / "guide/monitoring.md").read_text()
    assert any(line.startswith(f"| `{kind.state}` |") and f"`{kind}`" in line for line in manual.splitlines())


@pytest.mark.parametrize(("kind", "ring", "code"), BLOCKING)
def test_whatever_blocks_a_change_is_shown_and_explained(kind: HealthKind, ring: Ring, code: str) -> None:
    assert kind in [problem.kind for problem in blocking(ring)]
    assert (kind.state is HealthState.HEALTHY) == (kind is HealthKind.CATCHING_UP)  # that one ends without help
    assert_shown(ring, kind)
    assert code in doctor(ring)


def test_every_blocking_kind_has_a_diagnosed_example() -> None:
    kinds = {problem.kind for ring in EXAMPLES.values() if ring.expected for problem in blocking(ring)}
    assert kinds == {kind for kind, _, _ in BLOCKING}


@pytest.mark.parametrize("version", ["2.1.5", "3.0.0"])
def test_recorded_states_that_block_a_change_are_shown_and_explained(version: str) -> None:
    outputs = json.loads(lzma.decompress((RECORDINGS / f"states-{version}.json.xz").read_bytes()))
    for name, text in CIBS.items():
        cib = parse_cib(text)
        ring = with_pacemaker(corosync(), parse_status(outputs[name], NOW, cib), cib.config)
        for problem in blocking(ring):
            assert_shown(ring, problem.kind)
            assert doctor(ring) - {"fencing-off", "resource-no-monitor", "resource-not-checked"}, name


@pytest.mark.parametrize(("kind", "ring", "code"), RISKS)
def test_risk_is_a_warning_that_changes_no_exit_code(kind: HealthKind, ring: Ring, code: str) -> None:
    assert_shown(ring, kind)
    assert cluster_verdict(ring).state is HealthState.AT_RISK
    assert (ring_document(ring)["healthy"], cluster_verdict(ring).exit_code, blocking(ring)) == (True, 0, [])
    assert [finding.code for finding in ring.findings] == [code]
    assert code in doctor(ring)


def test_hanging_writes_are_a_fault() -> None:
    ring = EXAMPLES[HealthKind.WRITES_BLOCKED]
    assert (cluster_verdict(ring).exit_code, doctor(ring)) == (1, {"writes-blocked"})
    assert [problem.kind for problem in cluster_verdict(ring).problems] == [HealthKind.WRITES_BLOCKED]


def test_only_data_needs_fencing() -> None:
    assert cluster_verdict(overviews.with_services(VIP, fences=False).ring).problems == ()
    assert holds_data("systemd:postgresql@15-main", is_promotable=False)
    assert not holds_data("systemd:mysqld_exporter", is_promotable=False)


def test_member_without_ssh_is_only_unchecked() -> None:
    ring = corosync(reachable=False)
    assert [trouble.kind for trouble in make_overview(ring).troubles] == [HealthKind.NO_SSH]
    assert make_overview(replace(ring, members=NAMES[:2])).troubles[0].kind is HealthKind.MEMBERSHIP


@pytest.mark.parametrize("ring", [database(replace(DB, managed=False), maintenance=True), node3(maintenance=True)])
def test_clone_in_maintenance_is_listed_as_not_checked(ring: Ring) -> None:
    (finding,) = unchecked_findings(PacemakerView(ring.pacemaker, ring.cib, SchedulerOutput(), {}, NOW))
    assert finding.code == "resource-not-checked"
    assert DB.name in finding.what


def test_tolerated_problem_from_a_journal_equals_the_current_one() -> None:
    stored = {"kind": "standby-unfit", "subject": "pgsql", "node": "node3", "text": "an earlier wording"}
    assert blocking(EXAMPLES[HealthKind.STANDBY_UNFIT]) == [decode(HealthProblem, stored)]


@pytest.mark.parametrize(
    ("outcome", "ring", "expected"),
    [
        (Outcome(RolloutStatus.DONE, ""), database(), (True, "healthy", 0)),
        (Outcome(RolloutStatus.DONE, ""), node3(standby=True), (True, "degraded", 0)),
        (Outcome(RolloutStatus.DONE, "", corosync()), EXAMPLES[HealthKind.NO_PRIMARY], (False, "critical", 0)),
        (Outcome(RolloutStatus.FAILED, ""), database(), (False, "healthy", 1)),
    ],
)
def test_last_line_of_a_change_has_the_health_of_the_services(
    outcome: Outcome, ring: Ring, expected: tuple[bool, str, int], capsys: pytest.CaptureFixture[str]
) -> None:
    print_outcome(Output(json=True, quiet=True), outcome, cluster_verdict(ring))
    last = json.loads(capsys.readouterr().out)
    assert (last["healthy"], last["health"]["state"], last["exit_code"]) == expected


@pytest.mark.parametrize(
    ("second", "place"),
    [(("node3", 1), "of link 1 to node3."), (("node2", 1), "of link 1."), (("node3", 0), "link failures.")],
)
def test_counted_link_failures_name_what_they_have_in_common(second: tuple[str, int], place: str) -> None:
    failures = (failed_link("node3", 1, 8000.0, 5.0), failed_link(*second, 8100.0, 5.0))
    assert place in describe_counts(with_past(reviews.cluster().ring, 9000.0, *failures).stability)


@pytest.mark.parametrize(("blocks_writes", "state"), [(False, "up"), (True, "down")])
def test_service_whose_writes_hang_is_down_in_every_view(blocks_writes: bool, state: str) -> None:
    ring = replicating(ReplicaState.IN_SYNC, blocks_writes=blocks_writes)
    assert ring_document(ring)["pacemaker"]["services"][0]["state"] == state
    assert make_overview(ring).rows[0].state == state
    assert f'service="pgsql",state="{state}"}} 1.0' in scrapes.text(ring)


@pytest.mark.parametrize("is_suspended", [True, False])
def test_suspended_replication_is_a_risk_and_starts_a_diagnosis(is_suspended: bool) -> None:
    ring = overviews.database().ring
    database, *others = ring.pacemaker.resources
    replicas = {node: replace(replica, is_suspended=is_suspended) for node, replica in database.replicas.items()}
    state = replace(ring.pacemaker, resources=(replace(database, replicas=replicas), *others))
    ring = with_pacemaker(ring, state, ring.cib)
    assert (cluster_verdict(ring).state is HealthState.AT_RISK) is is_suspended
    assert bool(symptoms_of(ring)) is is_suspended
