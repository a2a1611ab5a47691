"""The digest of the configuration that a failover test has verified."""

import pytest

from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarize
from corotui.diagnosis.review.configuration import configuration_digest
from corotui.resets.model import NodeStack, Stack, StackQuery
from corotui.resets.sbd import Sbd
from corotui.stack.pacemaker.cib_xml import CibCopy

CONF = """totem {
    version: 2
    config_version: 4
    token: 3000
    key: first-key
}
nodelist {
    node {
        nodeid: 1
        ring0_addr: 10.0.0.1
    }
}
"""
CIB = """<cib epoch="5"><configuration>
<crm_config><cluster_property_set id="options">
  <nvpair id="o1" name="stonith-enabled" value="true"/><nvpair id="o2" name="dc-version" value="2.1.5"/><!--option-->
</cluster_property_set><!--set--></crm_config>
<nodes><node id="1" uname="node1"><instance_attributes id="n1">
  <nvpair id="a1" name="rack" value="east"/><nvpair id="a2" name="db-data-status" value="LATEST"/><!--attribute-->
</instance_attributes></node><!--node--></nodes>
<resources>
  <primitive id="power" class="stonith" type="fence_ipmilan"><instance_attributes id="p">
    <nvpair id="p1" name="ip" value="10.0.9.1"/><nvpair id="p2" name="password" value="hunter2"/>
  </instance_attributes><!--meta--></primitive>
  <group id="all"><primitive id="vip"/><primitive id="web"/></group>
  <primitive id="db" class="ocf" provider="heartbeat" type="pgsql"><instance_attributes id="d">
    <nvpair id="d1" name="primary_conninfo_opt" value="user=app password=tiger99"/>
  </instance_attributes></primitive>
</resources>
<constraints><rsc_location id="l" rsc="db"><rule id="r" score="50">
  <expression id="e1" attribute="rack" operation="eq" value="west"/>
  <expression id="e2" attribute="db-data-status" operation="defined"/>
</rule></rsc_location><!--constraint--></constraints><!--section-->
</configuration><status/></cib>"""
RUNNING = NodeStack(runs_pacemaker=True)


def digest(conf=CONF, cib=CIB, nodes=(RUNNING, RUNNING)):
    stack = Stack({f"node{number}": node for number, node in enumerate(nodes, 1)})
    settings = summarize(conf.encode(), DEFAULT_RELEASE).cmap
    return configuration_digest(settings, CibCopy(cib.encode()) if cib else None, stack, 2)


def edited(old, new):
    assert (old in CONF) != (old in CIB)
    return digest(CONF.replace(old, new), CIB.replace(old, new))


def pair(name, value):
    return f'<nvpair id="new" name="{name}" value="{value}"/>'


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("config_version: 4", "config_version: 5"),
        ("    token: 3000", "# a comment\n\n\ttoken:   3000"),
        ("first-key", "second-key"),
        ('epoch="5"', 'epoch="6"'),
        ("2.1.5", "2.1.8"),
        ("hunter2", "hunter3"),
        ("tiger99", "tiger98"),
        ("LATEST", "DISCONNECT"),
        ('id="p1"', 'id="power-ip"'),
        ("<status/>", '<status><node_state id="1" uname="node1" in_ccm="false"/></status>'),
        ("<!--option-->", pair("last-lrm-refresh", "1700000000")),
        ("<!--option-->", pair("maintenance-mode", "false")),
        ("<!--set-->", f'<cluster_property_set id="SR">{pair("hana_ha1_site_srHook_A", "SOK")}</cluster_property_set>'),
        ("<!--attribute-->", pair("standby", "off")),
        ("<!--attribute-->", pair("master-db", "1001")),
        ("<!--attribute-->", pair("lpa_ha1_lpt", "30")),
        ("<!--node-->", '<node id="far" uname="far" type="remote"><instance_attributes id="far"/></node>'),
        ("<!--meta-->", f'<meta_attributes id="m">{pair("target-role", "Started")}</meta_attributes>'),
        ("<!--constraint-->", '<rsc_location id="drbd-fence-by-handler-r0-db" rsc="db"/>'),
        ("<!--section-->", "<fencing-topology/>"),
    ],
)
def test_state_layout_and_secrets_do_not_change_digest(old, new):
    assert edited(old, new) == digest() != ""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("token: 3000", "token: 5000"),
        ("10.0.0.1", "10.0.0.2"),
        ("10.0.9.1", "10.0.9.2"),
        ("user=app", "user=other"),
        ('value="true"', 'value="false"'),
        ("east", "west"),
        ('<primitive id="vip"/><primitive id="web"/>', '<primitive id="web"/><primitive id="vip"/>'),
        ("<!--option-->", pair("priority-fencing-delay", "15")),
        ("<!--meta-->", f'<meta_attributes id="m">{pair("target-role", "Stopped")}</meta_attributes>'),
        ("<!--constraint-->", '<rsc_location id="cli-ban-db" rsc="db" node="node1" score="-INFINITY"/>'),
        ("<!--section-->", '<fencing-topology><fencing-level index="1" devices="power"/></fencing-topology>'),
    ],
)
def test_setting_that_decides_a_failure_changes_digest(old, new):
    assert edited(old, new) not in (digest(), "")


def test_sbd_timeout_changes_digest():
    digests = {digest(nodes=(RUNNING, NodeStack(True, sbd=Sbd(watchdog_timeout=seconds)))) for seconds in (5, 15)}
    assert len(digests - {""}) == 2


def test_missing_node_does_not_change_digest_without_sbd():
    assert digest(nodes=(RUNNING,)) == digest()


def test_cluster_without_pacemaker_has_digest():
    assert digest(cib="", nodes=(NodeStack(), NodeStack()))


@pytest.mark.parametrize(
    ("cib", "nodes"),
    [
        ("", (RUNNING, RUNNING)),
        ("", ()),
        ("", (NodeStack(), NodeStack(unreadable=(StackQuery.CIB,)))),
        (CIB, (RUNNING, NodeStack(unreadable=(StackQuery.SBD,)))),
        (CIB, (NodeStack(True, sbd=Sbd()),)),
    ],
    ids=["no CIB", "no root", "CIB query failed", "SBD query failed", "SBD node missing"],
)
def test_digest_is_empty_if_something_is_unread(cib, nodes):
    assert digest(cib=cib, nodes=nodes) == ""
