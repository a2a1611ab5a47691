"""Where the first address fits, and whether other nodes reach it."""

from ipaddress import ip_address

import pytest

from corotui.changes.actions.address_check import (
    Lookup,
    agreed_parameters,
    refuse_lookups,
    refuse_taken,
    refuse_unsuitable,
)
from corotui.changes.actions.address_reach import ReachKind, check_reach
from corotui.changes.actions.first_service import plan_trial
from corotui.changes.actions.node_network import NodeNetwork, parse_neighbor
from corotui.changes.actions.requests import TrialRequest
from corotui.engine.predict.sample import Sample
from corotui.errors import NodeUnreachableError
from corotui.ssh.fanout import Shells
from corotui.stack.facts.machine import parse_routes
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.floating_address import FloatingAddress, address_primitive
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from tests.support.facts_builder import interface
from tests.support.fake_shell import FakeShell, Reply, mark_of

ADDRESS = ip_address("10.0.0.50")


def network(*addresses, name="eth0", routes=""):
    return NodeNetwork((interface("lo", "127.0.0.1/8"), interface(name, *addresses)), parse_routes(routes))


@pytest.mark.parametrize(
    ("address", "code"),
    [
        ("10.0.0.50", None),
        ("fd00::50", None),
        ("fd04::50", None),
        ("10.0.0.2", "address-taken"),
        ("10.0.0.0", "address-outside"),
        ("10.0.0.255", "address-outside"),
        ("10.9.0.50", "address-outside"),
        ("10.8.0.50", "address-outside"),
        ("127.0.0.5", "address-outside"),
        ("fe80::50", "address-outside"),
    ],
)
def test_address_needs_a_subnet_of_every_node(address, code):
    routes = "default dev eth0\n10.8.0.0/24 via 10.0.0.254 dev eth0\nfd04::/64 dev eth0 proto ra\nfe80::/64 dev eth0"
    networks = {
        "a": network("10.0.0.1/24", "10.9.0.1/24", "fd00::1/64", "fd04::1/128", routes=routes),
        "b": network("10.0.0.2/24", "fd00::2/64", "fd04::2/128", routes=routes),
    }
    refusal = refuse_unsuitable(ip_address(address), networks)
    assert (refusal and refusal.code) == code


@pytest.mark.parametrize(
    ("other", "parameters"),
    [
        (network("10.0.0.2/24"), {"nic": "eth0", "cidr_netmask": "24"}),
        (network("10.0.0.2/32", routes="10.0.0.0/24 dev eth0"), {"nic": "eth0", "cidr_netmask": "24"}),
        (network("10.0.0.2/24", routes="10.0.0.0/8 dev eth0"), {"nic": "eth0", "cidr_netmask": "24"}),
        (network("10.0.0.2/24", name="ens3"), {"cidr_netmask": "24"}),
        (network("10.0.0.2/16"), {"nic": "eth0"}),
    ],
)
def test_resource_gets_only_the_parameters_that_all_nodes_share(other, parameters):
    primitive = address_primitive(agreed_parameters(ADDRESS, {"a": network("10.0.0.1/24"), "b": other}))
    pairs = {pair.get("name"): pair.get("value") for pair in primitive.iterfind("instance_attributes/nvpair")}
    assert pairs == {"ip": "10.0.0.50", **parameters}


@pytest.mark.parametrize(("own", "is_protected"), [("fd04::2/128", True), ("fd04::2/64", False)])
def test_ipv6_route_is_protected_if_no_other_address_would_keep_it(own, is_protected):
    networks = {"a": network("fd04::1/64"), "b": network(own, routes="fd04::/64 dev eth0 proto ra")}
    assert ("noprefixroute" in agreed_parameters(ip_address("fd04::50"), networks).parameters) is is_protected


@pytest.mark.parametrize(
    ("lookup", "code"),
    [
        (Lookup("eth0", "24"), None),
        (Lookup("10.0.0.254", "24"), "address-lookup-failed"),
        (Lookup("eth0", "8"), "address-lookup-failed"),
        (Lookup(error="Unable to find nic or netmask"), "address-lookup-failed"),
        (Lookup(has_agent=False), "address-agent-missing"),
    ],
)
def test_agent_must_find_the_subnet_of_the_address(lookup, code):
    refusal = refuse_lookups(FloatingAddress("10.0.0.50"), {"a": network("10.0.0.1/24")}, {"a": lookup})
    assert (refusal and refusal.code) == code


@pytest.mark.parametrize(
    ("entry", "code"),
    [
        ("10.0.0.50 FAILED", None),
        ("10.0.0.50 lladdr 02:00:00:00:00:05 REACHABLE", "address-taken"),
        ("10.0.0.50 lladdr 02:00:00:00:00:05 STALE", "address-taken"),
        ("10.0.0.50 lladdr 02:00:00:00:00:01 NOARP", "address-untested"),
        ("10.0.0.50 INCOMPLETE", "address-untested"),
        ("", "address-untested"),
    ],
)
def test_address_is_free_only_after_a_search_that_has_failed(entry, code):
    refusal = refuse_taken(ADDRESS, "a", parse_neighbor(entry))
    assert (refusal and refusal.code) == code


def node(number, entry="", *, has_address=False):
    """Return a node whose search for a neighbor ends with this line of `ip neigh`."""
    lines = [
        f"2: eth0: <BROADCAST,UP,LOWER_UP> mtu 1500 state UP \\    link/ether 02:00:00:00:00:0{number}",
        f"2: eth0    inet 10.0.0.{number}/24 scope global eth0",
    ]
    if has_address:
        lines.append("2: eth0    inet 10.0.0.50/24 scope global secondary eth0")

    def answer(request):
        if "neighbor" in request.command:
            return Reply(entry.encode())
        mark = mark_of(request.stdin)
        sections = {"addresses": "\n".join(lines), "routes": ""}
        parts = [f"{mark} begin {name}\n{text}\n{mark} end {name} 0\n" for name, text in sections.items()]
        return Reply("".join(parts).encode())

    return FakeShell(answer, f"node{number}")


FROM_HOLDER = "10.0.0.50 lladdr 02:00:00:00:00:01 REACHABLE"
SILENCE = "10.0.0.50 FAILED"
DOWN = NodeUnreachableError("not connected", node="", stage="connect")


@pytest.mark.parametrize(
    ("changes", "kind"),
    [
        ({}, ReachKind.REACHED),
        ({"node3": DOWN}, ReachKind.REACHED),
        ({"node3": node(3, SILENCE)}, ReachKind.NO_ANSWER),
        ({"node3": node(3, "10.0.0.50 lladdr 02:00:00:00:00:99 REACHABLE")}, ReachKind.OTHER_MACHINE),
        ({"node3": node(3, has_address=True)}, ReachKind.MISPLACED),
        ({"node1": node(1)}, ReachKind.MISPLACED),
        ({"node1": DOWN}, ReachKind.NOT_CHECKED),
        ({"node2": DOWN, "node3": DOWN}, ReachKind.NOT_CHECKED),
        ({"node2": node(2), "node3": node(3, FROM_HOLDER.replace("REACHABLE", "STALE"))}, ReachKind.NOT_CHECKED),
        ({"node2": DOWN, "node3": node(3, FROM_HOLDER.replace("REACHABLE", "PERMANENT"))}, ReachKind.NOT_CHECKED),
    ],
)
async def test_address_is_reached_only_if_its_node_answers_a_new_search(changes, kind):
    shells = {"node1": node(1, has_address=True), "node2": node(2, FROM_HOLDER), "node3": node(3, FROM_HOLDER)}
    reach = await check_reach(ADDRESS, "node1", Shells(shells | changes))
    assert reach.kind is kind
    assert bool(reach.advice) is not reach.is_reached


async def test_node_that_is_not_in_cluster_toml_cannot_be_checked():
    reach = await check_reach(ADDRESS, "remote1", Shells({"node2": node(2, FROM_HOLDER)}))
    assert reach.kind is ReachKind.NOT_CHECKED


@pytest.mark.parametrize(("release", "option"), [("2.1.5", "stonith-enabled"), ("3.0.3", "fencing-enabled")])
def test_plan_of_a_trial_names_the_option_that_it_sets(release, option):
    properties = f'<cluster_property_set id="p"><nvpair name="dc-version" value="{release}"/></cluster_property_set>'
    cib = CibCopy(f"<cib><configuration><crm_config>{properties}</crm_config></configuration></cib>".encode())
    plan = plan_trial(TrialRequest(), Sample(Pacemaker(PacemakerStatus.KNOWN), cib))
    assert f"{option}=false" in plan.summary[0]
