"""Addresses that a finite colocation ties to a primary, and the vendors' rules for SAP and GFS2."""

import re
import shlex
import subprocess

import pytest

from corotui.changes.actions.requests import MoveRequest
from corotui.cluster.finding import Severity
from corotui.engine.approve.approval import required_flags
from corotui.monitor.health import HealthKind, pacemaker_problems
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks
from corotui.stack.pacemaker.data_loss import DataEffect
from corotui.stack.pacemaker.services import ServiceState
from tests.support.action_plans import plan_of
from tests.support.cibs import Tools, ban, cib, edited, element, pairs, primitive, promotable, scores

pytestmark = pytest.mark.root

ADDRESS = "ocf:heartbeat:IPaddr2"
VIP = primitive("vip", ADDRESS)
GROUP = f'<group id="vip">{primitive("ip", ADDRESS)}{primitive("probe", "ocf:heartbeat:azure-lb")}</group>'


def tied(stickiness: int, address: str = VIP, more: str = "") -> str:
    """Return a CIB in which db is to be promoted on node1."""
    tie = element("rsc_colocation", rsc="vip", with_rsc="db-clone", with_rsc_role="Promoted", score=2000)
    defaults = f"<rsc_defaults>{pairs('meta_attributes', {'resource-stickiness': stickiness})}</rsc_defaults>"
    return cib(promotable() + address, tie + more, nodes=2, attributes=scores(150, 100), sections=defaults)


def after_takeover(tools: Tools, text: str) -> str:
    """Return the CIB after the agent has rejected the primary, and Pacemaker has promoted node2."""
    rejected = edited(tools.started(text), "status/node_state[@uname='node1']//nvpair", value="-INFINITY")
    return tools.started(rejected)


def after_advice(tools: Tools, text: str, advice: str) -> str:
    """Return the CIB after the operator has run the command in the advice."""
    path = tools.folder / "fixed.xml"
    path.write_text(text)
    (line,) = re.findall("`(.*)`", advice)
    subprocess.run(["env", f"CIB_file={path}", *shlex.split(line)], check=True, capture_output=True)
    return tools.started(path.read_text())


@pytest.mark.parametrize(
    ("stickiness", "address", "stays"),
    [(1000, VIP, False), (2000, VIP, True), (5000, VIP, True), (900, GROUP, False), (1500, GROUP, True)],
    ids=["low", "equal", "high", "low group", "high group"],
)
async def test_review_and_plan_agree_with_what_pacemaker_does(tools, stickiness, address, stays):
    text = tied(stickiness, address)
    state = (await tools.load(after_takeover(tools, text))).state
    (service,) = state.services
    assert service.main.promoted == ("node2",)
    assert bool(service.misplaced) == stays
    assert (service.state is ServiceState.DOWN) == stays
    assert ("address-stays" in {item.code for item in (await tools.review(tools.started(text))).findings}) == stays
    plan = await plan_of(tools, text, MoveRequest("db", "node2"))
    assert ("address-stays" in {risk.code for risk in plan.impact.risks}) == stays
    assert any("address-stays" in flag for flag in required_flags(plan)) == stays


@pytest.mark.parametrize("address", [VIP, GROUP, primitive("vip", ADDRESS, resource_stickiness=9000)])
async def test_command_of_the_doctor_brings_the_address_to_the_primary(tools, address):
    text = after_takeover(tools, tied(5000, address))
    cluster = await tools.load(text)
    assert HealthKind.SERVICE_DOWN in {problem.kind for problem in pacemaker_problems(cluster.state)}
    finding = (await tools.diagnose(text))[0]
    assert (
        PacemakerChecks(cluster.state, cluster.cib.config).findings(Ring(True, True, 3, (), ()))[0].what == finding.what
    )
    assert (finding.severity, finding.code, finding.place) == (Severity.ERROR, "resource-misplaced", "vip")

    (service,) = (await tools.load(after_advice(tools, text, finding.remedies[0].manual))).state.services
    assert service.is_working


async def test_doctor_names_the_ban_that_keeps_the_address_off_the_primary(tools):
    constraint = '<rsc_location id="keep-off" rsc="vip" node="node1" score="-INFINITY"/>'
    only_node1 = element("rsc_location", rsc="db-clone", role="Promoted", node="node2", score="-INFINITY")
    text = tools.started(tied(0, more=constraint + only_node1))
    finding = (await tools.diagnose(text))[0]
    assert (finding.code, finding.place) == ("resource-misplaced", "vip")
    assert "keep-off" in finding.what


async def test_address_that_prefers_a_standby_is_not_misplaced(tools):
    reading = element("rsc_colocation", rsc="vip", with_rsc="db-clone", with_rsc_role="Unpromoted", score=4000)
    state = (await tools.load(tools.started(tied(5000, more=reading)))).state
    assert {item.name: item.serving for item in state.service_resources} == {"db": ("node1",), "vip": ("node2",)}
    assert all(service.is_working for service in state.services)


def sap_instance(name: str, instance: str) -> str:
    return primitive(name, "ocf:heartbeat:SAPInstance", {"InstanceName": instance, "IS_ERS": "ERS" in instance})


@pytest.mark.parametrize(
    ("instance", "bans", "is_reported"),
    [("PRD_ERS10_b", "node2", True), ("PRD_ERS10_b", "node1", False), ("QAS_ERS10_b", "node2", False)],
)
async def test_ers_beside_the_ascs_of_its_system_is_reported(tools, instance, bans, is_reported):
    resources = sap_instance("ascs", "PRD_ASCS00_a") + sap_instance("ers", instance)
    review = await tools.review(tools.started(cib(resources, ban("ascs", "node2") + ban("ers", bans), nodes=2)))
    assert ("sap-ers-beside-ascs" in {finding.code for finding in review.findings}) == is_reported


@pytest.mark.parametrize("has_hook", [True, False])
async def test_hana_keeps_its_data_only_with_its_hook(tools, has_hook):
    attributes = {
        node: {"master-db": score, "hana_prd_site": site, "hana_prd_srmode": "sync", "hana_prd_sync_state": state}
        for node, score, site, state in (("node1", 150, "A", "PRIM"), ("node2", 100, "B", "SOK"))
    }
    options = {"hana_prd_site_srHook_B": "SOK"} if has_hook else None
    hana = promotable("ocf:suse:SAPHana", {"SID": "PRD"}, clone_max=2)
    review = await tools.review(tools.started(cib(hana, nodes=2, attributes=attributes, options=options)))
    assert ("hana-hook-missing" in {finding.code for finding in review.findings}) != has_hook
    effects = {impact.effect for outcome in review.outcomes for impact in outcome.data}
    assert effects == {DataEffect.KEPT if has_hook else DataEffect.UNKNOWN}


@pytest.mark.parametrize(
    ("fstype", "policy", "is_reported"), [("gfs2", "stop", True), ("gfs2", "freeze", False), ("xfs", "stop", False)]
)
async def test_gfs2_needs_the_policy_freeze(tools, fstype, policy, is_reported):
    mount = primitive("data", "ocf:heartbeat:Filesystem", {"fstype": fstype})
    review = await tools.review(tools.started(cib(mount, options={"no-quorum-policy": policy})))
    assert ("quorum-policy" in {finding.code for finding in review.findings}) == is_reported
