"""The overview: the conditions of nodes, the cells of the grid, the order of troubles, and the details."""

import json
import lzma
from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.monitor.health import HealthKind
from corotui.monitor.overview.details import node_details, service_details
from corotui.monitor.overview.grid import GridCell, InstanceState, RowKind
from corotui.monitor.overview.model import OverviewBuilder, make_overview
from corotui.monitor.overview.nodes import NodeCondition
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.proxmox.ha import parse_ha
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.ssh.remote_script import OutputSection
from corotui.stack.pacemaker.cib_history import OperationResult
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.fencing import CoverageKind
from corotui.stack.pacemaker.inspection import make_inspection
from corotui.stack.pacemaker.resource_config import Dependency, DependencyKind, ResourceConfig
from corotui.stack.pacemaker.scheduler import parse_scheduler
from corotui.stack.pacemaker.scheduler_output import PlannedAction, SchedulerOutput
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Ban, Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.status_inference import with_probe_states
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import INFINITY
from tests.support import console_states, overviews
from tests.support.overviews import DB, NODES, VIP
from tests.support.recorders.resource_states import CIBS, RECORDINGS
from tests.support.states import NOW


def kinds(ring):
    return [trouble.kind for trouble in make_overview(ring).troubles]


def test_healthy_database_has_its_primary_scores_and_successors() -> None:
    overview = make_overview(overviews.database().ring)
    row, device = overview.rows
    assert overview.troubles == ()
    assert row.cells["node2"] == GridCell(InstanceState.PROMOTED, 1001)
    assert row.successors == ("node1", "node3")
    assert [part.name for part in row.parts] == ["pg-vip"]
    assert device.kind is RowKind.FENCE_DEVICE


@pytest.mark.parametrize(
    "changes",
    [
        {"dependencies": (Dependency(DependencyKind.APART, "apart", "pgsql", "backup"),)},
        {"dependencies": (Dependency(DependencyKind.COLOCATION, "with", "pg-vip", "ping"),)},
        {"options": {"placement-strategy": "balanced"}, "resources": {"pgsql": ResourceConfig(utilization={"cpu": 8})}},
    ],
)
def test_no_successor_is_claimed_if_capacity_or_a_colocation_decides(changes) -> None:
    cib = overviews.scores(1000, 1001, 990)
    changes["dependencies"] = (*cib.dependencies, *changes.get("dependencies", ()))
    row, *_ = make_overview(overviews.with_services(DB, VIP, cib=replace(cib, **changes)).ring).rows
    assert row.successors is None


def test_standbys_with_negative_scores_cannot_take_over() -> None:
    ring = overviews.with_services(DB, VIP, cib=overviews.scores(-1000, 1001, -1000)).ring
    (row,) = make_overview(ring).rows
    assert row.successors == ()
    assert row.cells["node1"].replica.is_unfit
    assert kinds(ring) == [HealthKind.NO_SUCCESSOR]


def test_missing_primary_is_worse_than_the_lost_node() -> None:
    overview = make_overview(overviews.failover().ring)
    assert [trouble.kind for trouble in overview.troubles] == [HealthKind.NO_PRIMARY, HealthKind.MEMBERSHIP]
    assert overview.troubles[0].severity is Severity.ERROR
    assert overview.rows[0].cells["node1"].state is InstanceState.PROMOTING
    assert overview.nodes[2].condition is NodeCondition.LOST


def test_primary_on_a_lost_node_is_unknown_before_pacemaker_notices() -> None:
    lost = console_states.ring(healthy=False)
    (row,) = make_overview(overviews.with_services(replace(DB, promoted=("node3",)), base=lost).ring).rows
    assert row.state is ServiceState.UNKNOWN
    assert row.cells["node3"].state is InstanceState.UNKNOWN


def test_failed_group_comes_first_with_fail_counts_and_bans() -> None:
    row = make_overview(overviews.failed_group().ring).rows[0]
    assert (row.name, row.kind, row.state) == ("web", RowKind.GROUP, ServiceState.DOWN)
    assert row.cells == {
        "node1": GridCell(fail_count=3),
        "node2": GridCell(InstanceState.BANNED),
        "node3": GridCell(InstanceState.BANNED, attribute=("pingd", "0")),
    }


def test_blocked_actions_and_shutdowns_belong_to_their_service() -> None:
    stop = PlannedAction("stop", "pg-vip", is_blocked=True)
    scheduler = SchedulerOutput((stop, PlannedAction("stop", "pgsql")), blocked_shutdowns={"node2": ("pg-vip",)})
    row = make_overview(replace(overviews.database().ring, scheduler=scheduler)).rows[0]
    assert (row.blocked_actions, row.blocked_shutdowns) == ((stop,), ("node2",))


@pytest.mark.parametrize("standing", [None, PacemakerStatus.STARTING, PacemakerStatus.UNKNOWN])
def test_unread_pacemaker_is_not_healthy(standing: PacemakerStatus | None) -> None:
    ring = console_states.ring().ring
    assert kinds(ring) == []
    ring = replace(ring, nodes=tuple(replace(view, has_pacemaker=True) for view in ring.nodes))
    assert kinds(replace(ring, pacemaker=standing and Pacemaker(standing))) == [HealthKind.NOT_READ]


def test_node_is_matched_with_pacemaker_by_its_id() -> None:
    nodes = (replace(NODES[0], name="alpha", standby=True), *NODES[1:])
    overview = make_overview(overviews.with_services(replace(VIP, nodes=("alpha",)), nodes=nodes).ring)
    assert [node.condition for node in overview.nodes] == [NodeCondition.STANDBY, *[NodeCondition.ONLINE] * 2]
    assert list(overview.rows[0].cells) == ["node1"]


def test_new_report_without_a_change_gives_the_same_overview() -> None:
    builder = OverviewBuilder()
    first = builder.build(overviews.database().ring)
    assert builder.build(overviews.database(age=5).ring) is first
    assert builder.build(overviews.failover().ring) is not first


@pytest.mark.parametrize("version", ["2.1.5", "3.0.0"])
def test_every_recorded_state_has_troubles_unless_it_works_and_details_without_secrets(version: str) -> None:
    outputs = json.loads(lzma.decompress((RECORDINGS / f"states-{version}.json.xz").read_bytes()))
    for name, text in CIBS.items():
        cib = parse_cib(text)
        state = parse_status(outputs[name], NOW, cib)
        ring = with_pacemaker(console_states.ring().ring, state, cib.config)
        overview = make_overview(ring)
        assert overview.troubles or not cluster_verdict(ring).problems, name
        assert all(trouble.sentence for trouble in overview.troubles)
        inspection = make_inspection(cib, SchedulerOutput(), NOW)
        details = [service_details(row, overview, state, ring.cib, inspection) for row in overview.rows]
        details += [node_details(node, overview, state, ring.cib, inspection) for node in overview.nodes]
        assert "s3cret" not in repr(details), name


@pytest.mark.parametrize(("name", "result"), [("starting", "PENDING"), ("replica-failed", "FAILED"), ("running", "OK")])
def test_operations_have_their_result_and_omit_probes_that_found_nothing(name: str, result: str) -> None:
    operations = parse_cib(CIBS[name]).operations
    assert OperationResult[result] in {operation.result for operation in operations}
    assert "probe" not in {operation.action.task for operation in operations}


def test_details_have_the_constraints_of_a_service_and_the_fencing_of_a_node() -> None:
    ring = overviews.failed_group().ring
    overview = make_overview(ring)
    service = service_details(overview.rows[0], overview, ring.pacemaker, ring.cib, None)
    assert [location.name for location in service.locations] == ["cli-ban-web-on-node2", "web-needs-network"]
    assert [candidate.attributes for candidate in service.candidates] == [{}, {}, {"pingd": "0"}]
    assert [operation.action for operation in service.operations] == [overviews.NGINX_FAILURE]
    node = node_details(overview.nodes[0], overview, ring.pacemaker, ring.cib, None)
    assert node.coverage.kind is CoverageKind.DEVICE
    assert [level.devices for level in node.levels] == [("ipmi",)]


def test_clone_has_the_highest_placement_score_of_its_instances() -> None:
    line = "pcmk__primitive_assign: db:{} allocation score on node1: {}"
    report = "\n".join([line.format(0, "-INFINITY"), line.format(1, 5), line.format(2, "-INFINITY")])
    assert parse_scheduler(report, "").placement_scores == {"db": {"node1": 5}}


MANAGER = '{"master_node":"node1","service_status":{"vm:101":{"node":"node2","state":"started"}},"timestamp":200}'


@pytest.mark.parametrize(
    ("text", "code", "now", "states"),
    [
        (MANAGER, 0, 210, [ServiceState.UP]),
        (MANAGER, 0, 300, [ServiceState.UNKNOWN]),
        ("", 124, 210, None),
        ("[", 0, 210, None),
        ("", 0, 210, []),
    ],
    ids=["current", "idle master", "frozen", "damaged", "HA is not used"],
)
def test_proxmox_guests_are_up_only_while_the_manager_is_active(text, code, now, states) -> None:
    ha = parse_ha({"now": OutputSection(str(now), 0), "manager": OutputSection(text, code)}, NOW)
    ring = replace(overviews.proxmox().ring, ha=ha)
    assert [row.state for row in make_overview(ring).rows] == (states or [])
    assert (HealthKind.NOT_READ in kinds(ring)) is (states in (None, [ServiceState.UNKNOWN]))


def test_standby_in_maintenance_cannot_take_over() -> None:
    nodes = (*NODES[:2], replace(NODES[2], maintenance=True))
    assert make_overview(overviews.with_services(DB, nodes=nodes).ring).rows[0].successors == ("node1",)


def test_fence_device_that_is_merely_stopped_does_not_displace_the_services() -> None:
    ring = overviews.with_services(DB, replace(overviews.POWER, nodes=())).ring
    assert [row.name for row in make_overview(ring).rows] == ["pgsql", "ipmi"]


def test_lost_node_shows_no_ban() -> None:
    ring = overviews.failed_group().ring
    lost = with_pacemaker(console_states.ring(healthy=False).ring, ring.pacemaker, ring.cib)
    [row] = [row for row in make_overview(lost).rows if row.name == "web"]
    assert sorted(row.cells) == ["node1", "node2"]


@pytest.mark.parametrize(("is_managed", "expected"), [(False, ServiceState.UNKNOWN), (True, ServiceState.DOWN)])
def test_unmanaged_resource_may_run_on_a_banned_node_until_it_is_probed(is_managed: bool, expected) -> None:
    """A node that has just rejoined lacks its attributes, so a rule on pingd bans it."""
    operation = '<lrm><lrm_resources><lrm_resource id="{}"><lrm_rsc_op operation="monitor" interval="0" call-id="1" '
    operation += 'rc-code="7" op-status="0"/></lrm_resource></lrm_resources></lrm>'
    probed = {"node1": "pg-vip", "node2": "pg-vip", "node3": "ping"}
    status = "".join(
        f'<node_state uname="{node}">{operation.format(name)}</node_state>' for node, name in probed.items()
    )
    copy = CibCopy(f"<cib><configuration/><status>{status}</status></cib>".encode())
    resource = replace(VIP, nodes=(), managed=is_managed)
    state = overviews.with_services(resource, bans={"pg-vip": ("node3",)}).ring.pacemaker
    assert with_probe_states(state, {}, copy).services[0].state is expected


def test_group_is_not_started_on_a_node_where_a_later_part_has_failed() -> None:
    ring = overviews.failed_group().ring
    resources = [
        replace(item, nodes=("node1",)) if item.name == "web-ip" else item for item in ring.pacemaker.resources
    ]
    ring = replace(ring, pacemaker=replace(ring.pacemaker, resources=tuple(resources)))
    (web,) = [row for row in make_overview(ring).rows if row.name == "web"]
    assert (web.cells["node1"].state, web.cells["node1"].fail_count) == (InstanceState.FAILED, 3)


@pytest.mark.parametrize("obstacle", ["ban", "failure"])
def test_standby_cannot_take_over_where_its_address_cannot_run(obstacle: str) -> None:
    cib = overviews.scores(1000, 1001, 990)
    bans = ()
    if obstacle == "ban":
        bans = (Ban("cli-ban-pg-vip-on-node1", VIP.name, "node1", -INFINITY),)
    else:
        cib = replace(cib, fail_counts={VIP.name: {"node1": INFINITY}})
    (row,) = make_overview(overviews.with_services(DB, VIP, cib=cib, ban_constraints=bans).ring).rows
    assert row.successors == ("node3",)
