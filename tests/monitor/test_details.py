"""The constraints and fence devices in the details of a service or node."""

from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.monitor.overview.details import node_details, service_details
from corotui.monitor.overview.model import make_overview
from corotui.stack.pacemaker.cib import FenceDevice, FencingLevel
from corotui.stack.pacemaker.cib_constraints import read_locations, read_orders
from corotui.stack.pacemaker.fencing import CoverageGap
from corotui.stack.pacemaker.resource_config import ActionOrder, LocationRule
from corotui.stack.pacemaker.values import INFINITY
from tests.support import overviews


def constraints(xml: str) -> ET.Element:
    return ET.fromstring(f"<cib><configuration><constraints>{xml}</constraints></configuration></cib>")


def test_each_rule_has_its_own_score() -> None:
    root = constraints("""<rsc_location id="l" rsc="web">
        <rule id="ban" score="-INFINITY"><expression attribute="pingd" operation="lt" value="1"/></rule>
        <rule id="best" score-attribute="pingd" role="Promoted">
        <expression attribute="pingd" operation="defined"/></rule>
        </rsc_location><rsc_location id="m" rsc="db"><rule id-ref="ban"/></rsc_location>""")
    ban = LocationRule("pingd lt 1", -INFINITY)
    best = LocationRule("defined pingd", 0, "pingd", for_promotion=True)
    assert [location.rules for location in read_locations(root, {})] == [(ban, best), (ban,)]


def test_service_details_have_every_order_with_its_actions() -> None:
    root = constraints("""<rsc_order id="a" first="db" first-action="demote" then="web" then-action="stop"/>
        <rsc_order id="b" first="db" then="other"/>
        <rsc_order id="c" kind="Optional"><resource_set action="stop">
        <resource_ref id="web"/><resource_ref id="db"/></resource_set></rsc_order>""")
    ring = overviews.failed_group().ring
    overview = make_overview(ring)
    cib = replace(ring.cib, orders=tuple(read_orders(root, {})))
    assert service_details(overview.rows[0], overview, ring.pacemaker, cib, None).orders == (
        ActionOrder("a", "db", "demote", "web", "stop"),
        ActionOrder("c", "web", "stop", "db", "stop", "Optional"),
    )


def test_node_details_have_the_devices_of_later_levels() -> None:
    ring = overviews.failed_group().ring
    overview = make_overview(ring)
    devices = (*ring.cib.devices, FenceDevice("pdu"), FenceDevice("old", is_disabled=True))
    cib = replace(ring.cib, devices=devices, levels=(*ring.cib.levels, FencingLevel(2, ("pdu", "old"), "node1")))
    pdu, old = node_details(overview.nodes[0], overview, ring.pacemaker, cib, None).other_devices
    assert (pdu.device_names, pdu.executors) == (("pdu",), ("node2", "node3"))
    assert (old.gap, old.gap_devices) == (CoverageGap.DEVICE_DISABLED, ("old",))
