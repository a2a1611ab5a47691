"""Faults in a node's kernel network state, which must not be blamed on the network. Outputs are from iproute2 6.15."""

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.checks.shared.traffic import describe_redundancy
from tests.support.doctor_assertions import context_of, nodes_in, numbers_in
from tests.support.recorded_evidence import RecordedNode, conf_of, cut_off, findings, with_two_links

Nodes = dict[str, RecordedNode]

DIRECT = "10.77.3.1 from 10.77.3.3 dev eth0 uid 1000 \n    cache \n"
BRIDGE = (
    "3: vmbr0: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500 qdisc noqueue state UP mode DEFAULT group default qlen 1000"
    "\\    link/ether 02:c0:00:03:00:03 brd ff:ff:ff:ff:ff:ff promiscuity 0 \\    bridge forward_delay 1500 \n"
)
FILTER = (
    "device eth0\nfilter parent ffff: protocol ip pref 49152 u32 chain 0 fh 800::800 order 2048 key ht 800 bkt 0\n"
    "\taction order 1: gact action drop\n\tAction statistics:\n"
    "\tSent 4320 bytes 40 pkt (dropped 40, overlimits 0 requeues 0) \n"
)
CONNTRACK = "/proc/sys/net/netfilter/nf_conntrack_count:512\n/proc/sys/net/netfilter/nf_conntrack_max:512"


@pytest.fixture
def node3(nodes: Nodes) -> RecordedNode:
    """Return node3, which exchanges no packets with the other nodes."""
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    return nodes["node3"]


def enslave(node: RecordedNode, *, moves_address: bool) -> None:
    """Make eth0 a port of the bridge vmbr0."""
    node.change("facts", "addresses", "qdisc noqueue state UP", "qdisc noqueue master vmbr0 state UP")
    node.change("facts", "addresses", "1: lo    inet 127", f"{BRIDGE}1: lo    inet 127")
    if moves_address:
        node.change("facts", "addresses", "2: eth0    inet 10", "3: vmbr0    inet 10")
        node.change("facts", "addresses", "global eth0", "global vmbr0")


async def only_finding(nodes: Nodes, code: str) -> str:
    """Check that the only finding is an error with this code on node3, and return its headline."""
    found = await findings(nodes)
    assert [(finding.code, finding.node, finding.severity) for finding in found] == [(code, "node3", Severity.ERROR)]
    return found[0].what


async def test_netmask_that_excludes_the_peers_explains_the_missing_route(nodes: Nodes, node3: RecordedNode) -> None:
    node3.change("facts", "addresses", "10.77.3.3/24 brd 10.77.3.255", "10.77.3.3/31")
    node3.routes = (
        "RTNETLINK answers: Network is unreachable\nCommand failed -:2\n10.77.3.2 from 10.77.3.3 dev eth0 uid 0"
    )
    assert numbers_in(await only_finding(nodes, "masks-differ"))[:2] == [31, 24]


async def test_policy_rule_that_selects_a_gateway_is_in_the_headline(nodes: Nodes, node3: RecordedNode) -> None:
    node3.routes = (
        "10.77.3.99 dev eth0 FAILED \n10.77.3.1 from 10.77.3.3 via 10.77.3.99 dev eth0 table 7 uid 1000 \n    cache \n"
        "0:\tfrom all lookup local\n32765:\tfrom all to 10.77.3.1 lookup 7\n"
    )
    what = await only_finding(nodes, "route-wrong")
    assert "10.77.3.99" in what
    assert numbers_in(what) == [7]


async def test_static_neighbor_is_not_mistaken_for_another_host(nodes: Nodes, node3: RecordedNode) -> None:
    node3.routes = f"10.77.3.1 dev eth0 lladdr 02:00:00:00:00:99 PERMANENT \n{DIRECT}"
    await only_finding(nodes, "neighbor-static")


@pytest.mark.parametrize(
    ("section", "text", "code"),
    [
        ("kernel-network", "/sys/class/net/eth0/flags:0x1083", "arp-disabled"),
        ("kernel-network", "/proc/sys/net/ipv4/conf/all/arp_ignore:8", "arp-disabled"),
        ("kernel-network", CONNTRACK, "conntrack-full"),
        ("filters", FILTER, "traffic-control"),
        ("queues", "qdisc netem 8001: dev eth0 root refcnt 2 limit 1000 loss 100%", "traffic-control"),
    ],
)
async def test_kernel_setting_that_drops_packets_is_the_cause(nodes, node3, section, text, code):
    node3.doctor[section] = (0, text)
    await only_finding(nodes, code)


async def test_unusual_settings_raise_no_alarm_while_the_links_work(nodes: Nodes) -> None:
    node = nodes["node3"]
    enslave(node, moves_address=True)
    node.doctor["filters"] = (0, FILTER)
    node.doctor["kernel-network"] = (0, "/proc/sys/net/ipv4/conf/all/rp_filter:1")
    node.routes = "10.77.3.1 dev vmbr0 lladdr 02:c0:00:03:00:01 PERMANENT \n10.77.3.1 via 10.77.3.9 dev vmbr0 table 7"
    assert await findings(nodes) == ()


async def test_address_on_a_bridge_port_is_the_cause(nodes: Nodes, node3: RecordedNode) -> None:
    enslave(node3, moves_address=False)
    assert "vmbr0" in await only_finding(nodes, "address-on-port")


async def test_link_is_followed_to_a_bridge_port_that_does_not_forward(nodes: Nodes, node3: RecordedNode) -> None:
    enslave(node3, moves_address=True)
    node3.doctor["kernel-network"] = (0, "/sys/class/net/eth0/brport/state:4")
    assert (await only_finding(nodes, "port-down")).startswith("eth0")


async def test_nat_rule_is_named_as_a_suspect(nodes: Nodes, node3: RecordedNode) -> None:
    node3.facts["nftables"] = (
        "table ip nat {\n\tchain post {\n\t\ttype nat hook postrouting priority srcnat; policy accept;\n"
        '\t\tip saddr 172.17.0.0/16 masquerade\n\t\toifname "eth0" snat to 10.9.9.9\n\t}\n}\n# rc 0'
    )
    assert "10.9.9.9" in await only_finding(nodes, "silent-drop")


async def test_no_finding_claims_redundancy_if_two_nodes_share_no_link(nodes: Nodes) -> None:
    with_two_links(nodes)
    for node in nodes.values():
        for peer in nodes.keys() - {node.node}:
            for link, faulty in enumerate(("node2", "node3")):
                if faulty in (node.node, peer):
                    node.change(
                        "ring",
                        "stats",
                        f"{peer}.link{link}.connected (u8) = 1",
                        f"{peer}.link{link}.connected (u8) = 0",
                    )
    nodes["node3"].facts["nftables"] = (
        "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
        "\t\tudp dport 5406 drop\n\t}\n}\n# rc 0"
    )
    nodes["node2"].routes = "10.77.3.1 from 10.77.3.2 dev tun0 uid 0 \n10.77.3.3 from 10.77.3.2 dev tun0 uid 0 "
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert {(finding.code, finding.node) for finding in found} >= {("host-firewall", "node3"), ("route-wrong", "node2")}
    assert (found[0].code, found[0].severity) == ("host-firewall", Severity.ERROR)
    context = await context_of(nodes)
    assert nodes_in(describe_redundancy(context, "node3")) == ["node3", "node2"]
    assert nodes_in(describe_redundancy(context, "node1")) == []


async def test_peer_at_the_broadcast_address_is_reported_although_the_link_shows_as_up(nodes: Nodes) -> None:
    nodes["node2"].change("facts", "addresses", "10.77.3.2/24 brd 10.77.3.255", "10.77.3.2/30 brd 10.77.3.3")
    nodes["node2"].routes = (
        "10.77.3.1 from 10.77.3.2 dev eth0 uid 1000 \n    cache \n"
        "broadcast 10.77.3.3 from 10.77.3.2 dev eth0 uid 1000 \n    cache <local,brd> \n"
    )
    [found] = await findings(nodes)
    assert (found.code, found.node, nodes_in(found.what)[-1]) == ("masks-differ", "node2", "node3")
