"""What `status` and the doctor report about a replicated database, with the real tools."""

from xml.etree import ElementTree as ET

import pytest

from corotui.cli.commands.status import check_line
from corotui.cluster.finding import PacemakerChange, Severity
from corotui.monitor.health import HealthKind
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.pacemaker_checks.failover import alternatives
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.pacemaker_checks.obstacle_text import delete_meta
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.monitor.pacemaker_checks.view import brief_view
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from tests.support.cibs import (
    NODES,
    PAF_CONSTRAINTS,
    Tools,
    ban,
    cib,
    edited,
    monitored,
    primitive,
    promotable,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

RESOURCES = promotable() + primitive("vip", "ocf:heartbeat:IPaddr2") + primitive("web")
HOLD = '<rsc_location id="corotui-hold-db-clone-{0}" rsc="db-clone" node="{0}" score="-INFINITY"/>'
LEFTOVER = '<rsc_location id="cli-ban-web-on-{0}" rsc="web" node="{0}" score="-INFINITY"/>'


def with_stopped_device(text: str) -> str:
    root = ET.fromstring(text)
    meta = ET.SubElement(root.find(".//primitive[@class='stonith']"), "meta_attributes", id="off")
    ET.SubElement(meta, "nvpair", id="off-role", name="target-role", value="Stopped")
    return ET.tostring(root, encoding="unicode")


def database(tools: Tools, standby_score: int = 1000, constraints: str = "") -> str:
    """Return a CIB in which node1 is the primary."""
    attributes = scores(1001, standby_score, standby_score) | {"node1": {"master-db": 1001, "shutdown": 0}}
    options = {"maintenance-mode": "false"}
    return tools.started(cib(RESOURCES, PAF_CONSTRAINTS + constraints, options=options, attributes=attributes), 2)


async def status(tools: Tools, text: str) -> Ring:
    views = tuple(NodeView(name, True, 0.0, running=True, members=NODES, has_pacemaker=True) for name in NODES)
    cluster = await tools.load(monitored(text))
    return with_pacemaker(Ring(True, True, 3, NODES, views), cluster.state, cluster.cib.config)


@pytest.mark.parametrize(("score", "state"), [(1000, CheckState.OK), (-1000, CheckState.WARNING)])
async def test_check_warns_if_no_standby_could_take_over(tools: Tools, score: int, state: CheckState) -> None:
    ring = await status(tools, database(tools, score))
    assert (cluster_verdict(ring).check_state, cluster_verdict(ring).exit_code) == (state, 0)
    assert cluster_verdict(ring).has(HealthKind.NO_SUCCESSOR) == (score < 0)


async def test_one_stopped_service_makes_the_cluster_unhealthy(tools: Tools) -> None:
    ring = await status(tools, database(tools, constraints=ban("web", *NODES)))
    assert (ring_document(ring)["healthy"], cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (
        False,
        1,
        CheckState.WARNING,
    )


@pytest.mark.parametrize("fault", ["banned", "failed", "unfenceable", "no failover"])
async def test_status_names_the_same_cause_as_the_doctor(tools: Tools, fault: str) -> None:
    text = database(tools, constraints=ban("web", *NODES) if fault == "banned" else "")
    (own,) = (await status(tools, database(tools))).pacemaker.service_resources[-1].nodes
    if fault == "failed":
        text = with_result(text, "web", own, "monitor", 7)
    elif fault == "unfenceable":
        text = with_stopped_device(text)
    elif fault == "no failover":
        others = [node for node in NODES if node != own]
        text = database(tools, constraints="".join(LEFTOVER.format(node) for node in others))
    first, *_ = await tools.diagnose(text)
    assert first.what in [finding.what for finding in (await status(tools, text)).findings]


async def test_loss_of_the_only_service_is_critical_although_its_address_runs(tools: Tools) -> None:
    group = f'<group id="site">{primitive("vip", "ocf:heartbeat:IPaddr2")}{primitive("web")}</group>'
    ring = await status(tools, tools.started(cib(group, ban("web", *NODES))))
    assert [bool(resource.nodes) for resource in ring.pacemaker.service_resources] == [True, False]
    assert cluster_verdict(ring).check_state is CheckState.CRITICAL


async def test_command_for_a_disabled_fence_device_names_it(tools: Tools) -> None:
    (finding,) = (await status(tools, with_stopped_device(database(tools)))).findings
    assert delete_meta("power", "target-role") in finding.remedies[0].manual


async def test_hold_for_a_repair_is_not_advised_away(tools: Tools) -> None:
    holds = "".join(HOLD.format(node) for node in NODES[1:])
    cluster = await tools.load(monitored(database(tools, constraints=holds)))
    view = brief_view(cluster.state, cluster.cib.config)
    obstacles = [item for found in alternatives(view, view.members("db")[0]).values() for item in found]
    assert [item.kind for item in obstacles] == [ObstacleKind.HOLD] * 2


@pytest.mark.parametrize(("code", "maintenance"), [(9, "false"), (9, "true"), (7, "true")])
async def test_failed_primary_is_critical_and_the_first_error(tools: Tools, code: int, maintenance: str) -> None:
    text = edited(database(tools), ".//nvpair[@name='maintenance-mode']", value=maintenance)
    text = with_result(text, "db", "node1", "monitor", code)
    ring = await status(tools, text)
    assert (ring_document(ring)["healthy"], cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (
        False,
        1,
        CheckState.CRITICAL,
    )
    assert " db " in check_line("shop", ring)
    first, *_ = await tools.diagnose(text)
    assert (first.severity, first.place) == (Severity.ERROR, "db")
    assert first.code == ("resource-failed" if code == 9 else "resource-not-promoted")
    assert "node1" in first.what
    ends_mode = first.remedies[0].pacemaker_change is PacemakerChange.END_MAINTENANCE
    assert ends_mode == (maintenance == "true")


@pytest.mark.parametrize(("score", "nodes"), [(1000, []), (-1000, ["node1"])])
async def test_shutdown_is_blocked_only_without_a_successor(tools: Tools, score: int, nodes: list[str]) -> None:
    text = edited(database(tools, score), ".//nvpair[@name='shutdown']", value=1_790_000_000)
    findings = await tools.diagnose(with_result(text, "db", "node1", "demote", 0))
    assert [finding.node for finding in findings if finding.code == "shutdown-blocked"] == nodes
