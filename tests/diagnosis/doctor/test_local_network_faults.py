"""Faults on a node that have the same symptoms as packets dropped in the network."""

import re
from itertools import product

import pytest

from corotui.cluster.finding import Severity
from corotui.errors import NodeUnreachableError
from tests.support.doctor_assertions import nodes_in, numbers_in
from tests.support.next_release import FOLDER
from tests.support.recorded_evidence import RecordedNode, conf_of, cut_off, findings, remove_from_ring, with_two_links

Nodes = dict[str, RecordedNode]


REPLIES_ONLY = (
    "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy drop;\n"
    '\t\tct state established,related accept\n\t\tiifname "lo" accept\n\t\ttcp dport 22 accept\n\t}\n}\n# rc 0'
)


def drop(hook: str, rule: str) -> str:
    return (
        f"table inet t {{\n\tchain i {{\n\t\ttype filter hook {hook}; policy accept;\n"
        f"\t\t{rule} counter packets 48 bytes 5312 drop\n\t}}\n}}\n# rc 0"
    )


async def test_name_resolving_to_the_wrong_address_is_reported(nodes: Nodes) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.1", "ring0_addr: node1")
    nodes["node3"].change("facts", "names", "1 10.77.3.1 ", "1 10.77.3.77 ")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found[0].code, found[0].node, found[0].severity) == ("name-wrong", "node3", Severity.ERROR)
    assert "silent-drop" not in [finding.code for finding in found]


async def test_wrong_name_resolution_is_blamed_for_a_down_link_between_two_members(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.3", "ring0_addr: node3")
    nodes["node2"].change("facts", "names", "3 10.77.3.3 ", "3 10.77.3.77 ")
    for name, peer in (("node2", "node3"), ("node3", "node2")):
        nodes[name].disconnect(peer[-1])
        nodes[name].hears(node1=True, **{peer: False})
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found[0].code, found[0].node, found[0].severity) == ("name-wrong", "node2", Severity.ERROR)
    assert "silent-drop" not in [finding.code for finding in found]
    assert any("corosync" in line for line in found[0].remedies[0].shown_commands), "names are resolved at startup"


async def test_missing_library_is_reported_as_a_broken_corosync_installation(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=127)
    output = "corosync: error while loading shared libraries: libqb.so.100: cannot open shared object file"
    node.facts["version"] = f"path /usr/sbin/corosync\n{output}"
    node.ring["version"] = (127, output)
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("corosync-broken", "node3")]
    assert "libqb.so.100" in found[0].why
    assert any("start corosync" in line for line in found[0].remedies[0].shown_commands)


async def test_firewall_that_allows_only_replies_is_reported_as_a_warning(nodes: Nodes) -> None:
    nodes["node3"].facts["nftables"] = REPLIES_ONLY
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.WARNING)
    assert found.certain
    assert numbers_in(found.what) == [5405]


@pytest.mark.parametrize(
    ("hook", "code"),
    [
        ("prerouting priority raw", "host-firewall"),
        ("input priority filter", "host-firewall"),
        ('ingress device "eth0" priority filter', "host-firewall"),
        ("ingress devices = { eth0, eth1 } priority filter", "host-firewall"),
        ('egress device "eth0" priority filter', "host-firewall-out"),
        ('ingress device "eth1" priority filter', "silent-drop"),
    ],
)
async def test_drop_rule_for_the_link_interface_is_detected_in_any_netfilter_hook(
    nodes: Nodes, hook: str, code: str
) -> None:
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = drop(hook, "meta protocol ip udp dport 5405")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [(code, "node3")]


@pytest.mark.parametrize("suspect", ["", "meta mark", "IPsec", "tc filter", "IPAddressDeny", "ip route get"])
async def test_silent_drop_is_never_certain_and_names_what_could_drop_packets_on_the_nodes(nodes, suspect):
    for name, peer in (("node2", "node3"), ("node3", "node2")):
        nodes[name].disconnect(peer[-1])
        nodes[name].hears(node1=True, **{peer: False})
    node = nodes["node3"]
    match suspect:
        case "meta mark":
            node.facts["nftables"] = drop("input priority filter", "meta mark 0x00000007")
        case "IPsec":
            node.doctor["ipsec"] = (0, "src 0.0.0.0/0 dst 10.77.3.2/32 \n\tdir out action block priority 0 \n")
        case "tc filter":
            node.doctor["queues"] = (0, "qdisc clsact ffff: dev eth0 parent ffff:fff1 \n")
        case "IPAddressDeny":
            node.doctor["drop-ins"] = (0, "/etc/systemd/system/service.d/all.conf: IPAddressDeny=any")
        case "ip route get":
            node.routes = None
    first = (await findings(nodes))[0]
    assert (first.code, first.certain, suspect in first.what) == ("silent-drop", False, True)


async def test_route_lookup_uses_resolved_address(nodes):
    cut_off(nodes)
    for node, number in product(nodes.values(), "13"):
        node.conf(f"ring0_addr: 10.77.3.{number}", f"ring0_addr: node{number}")
    nodes["node3"].routes = "10.77.3.1 from 10.77.3.3 dev tun0 uid 0 "
    assert (await findings(nodes, conf=conf_of(nodes["node1"])))[0].code == "route-wrong"
    assert any("'10.77.3.1 10.77.3.2 10.77.3.3'" in request.command for request in nodes["node3"].requests)


async def test_transmit_queue_that_drops_packets_is_reported(nodes: Nodes) -> None:
    cut_off(nodes)
    queue = "qdisc tbf 8001: dev eth0 root refcnt 2 rate 4Kbit burst 1540b lat 50ms \n"
    nodes["node3"].doctor["queues"] = (0, f"{queue} Sent 9000 bytes 60 pkt (dropped 40, overlimits 90 requeues 0) \n")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.place) == ("queue-drops", "node3", "eth0")
    assert numbers_in(found.evidence[0].text) == [40, 60]


async def test_unreachable_node_with_one_link_up_reports_both_links(nodes: Nodes) -> None:
    for name in ("node1", "node2"):
        code, text = nodes[name].ring["stats"]
        second = "\n".join(
            line.replace("link0", "link1") for line in text.splitlines() if line.startswith("stats.knet.node")
        )
        nodes[name].ring["stats"] = (code, f"{text}\n{second}")
        nodes[name].disconnect("3")
    nodes["node3"].error = NodeUnreachableError("no answer", node="node3", stage="connect", next_step="Check the node.")
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("node-unreachable", "node3")]
    assert [numbers_in(item.text) for item in found[0].evidence if item.source == "stats.knet"] == [[0, 1]]
    assert numbers_in(found[0].why) == [0, 1]


async def test_firewall_rule_blocking_the_port_of_the_second_link_is_a_warning(nodes: Nodes) -> None:
    with_two_links(nodes)
    for name, peer in (("node1", "3"), ("node2", "3"), ("node3", "1"), ("node3", "2")):
        key = f"stats.knet.node{peer}.link1.connected (u8) ="
        nodes[name].change("ring", "stats", f"{key} 1", f"{key} 0")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "udp dport 5406")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    [firewall] = [finding for finding in found if finding.code != "running-differs"]
    assert (firewall.code, firewall.node, firewall.severity) == ("host-firewall", "node3", Severity.WARNING)
    assert (numbers_in(firewall.what), nodes_in(firewall.what)) == ([5406], ["node3", "node1", "node2"])


async def test_firewall_rule_blocking_one_peer_is_reported(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "ip saddr 10.77.3.1")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.ERROR)
    assert (numbers_in(found.what), nodes_in(found.what)) == ([5405], ["node3", "node1"])


async def test_firewall_rules_blocking_every_peer_give_one_finding(nodes: Nodes) -> None:
    """All links of the node are down, but the network is not reported as the cause."""
    cut_off(nodes)
    rules = "".join(f"\t\tip saddr 10.77.3.{number} drop\n" for number in (1, 2))
    nodes["node3"].facts["nftables"] = drop("input priority filter", "tcp dport 1").replace("\t}\n", f"{rules}\t}}\n")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.ERROR)
    assert (numbers_in(found.what), nodes_in(found.what)) == ([5405], ["node3", "node1", "node2"])
    assert [item.text for item in found.evidence[:2]] == ["ip saddr 10.77.3.1 drop", "ip saddr 10.77.3.2 drop"]


@pytest.mark.parametrize("alone", [False, True])
async def test_firewall_that_allows_replies_is_not_blamed_for_lost_knet_packets(nodes: Nodes, *, alone: bool) -> None:
    nodes["node3"].facts["nftables"] = REPLIES_ONLY
    if alone:
        cut_off(nodes)
    else:
        nodes["node1"].disconnect("3")
        nodes["node3"].disconnect("1")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=not alone)
    nodes["node3"].hears(node1=False, node2=not alone)
    found = await findings(nodes)
    assert [(finding.code, finding.severity) for finding in found] == [
        ("silent-drop", Severity.ERROR),
        ("host-firewall", Severity.WARNING),
    ]


async def test_down_link_that_receives_ping_replies_is_treated_as_transient(nodes: Nodes) -> None:
    """This is the state shortly after a start, when only one of two links is up."""
    with_two_links(nodes)
    nodes["node1"].change("ring", "stats", "node3.link1.connected (u8) = 1", "node3.link1.connected (u8) = 0")
    for name, node in nodes.items():
        node.hears(**{peer: True for peer in nodes if peer != name})
        node.later += "\n" + node.later.replace("link0", "link1")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert "link-down" not in [finding.code for finding in found]
    assert "settling" in [finding.code for finding in found]


async def test_firewall_rule_blocking_one_peer_is_found_when_all_daemons_hang(nodes: Nodes) -> None:
    for node in nodes.values():
        for name in ("cmap", "stats", "cfgtool", "quorumtool"):
            node.ring[name] = (124 if name == "cmap" else 125, "")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "ip saddr 10.77.3.1")
    [found] = await findings(nodes)
    assert found.code == "host-firewall"
    assert (numbers_in(found.what), nodes_in(found.what)) == ([5405], ["node3", "node1"])


@pytest.mark.parametrize(
    ("status", "logged"),
    [
        (0, "[CMAP  ] Received config version (1) is different than my config version (0)! Exiting"),
        (18, "[MAIN  ] Another Corosync instance is already running."),
    ],
)
async def test_fix_only_starts_corosync_if_the_cause_of_the_failure_is_already_resolved(
    nodes: Nodes, status: int, logged: str
) -> None:
    """The operator has already copied corosync.conf or terminated the other daemon."""
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed" if status else "inactive", status=status)
    nodes["node3"].doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node3 corosync[7]:   {logged}")
    found = await findings(nodes)
    assert (found[0].code, found[0].node) == ("daemon-stopped", "node3")
    assert "systemctl start corosync" in found[0].remedies[0].shown_commands[-1]


async def test_drop_rule_in_a_healthy_cluster_gives_a_warning_marked_uncertain(nodes: Nodes) -> None:
    """A firewall enabled after corosync started still allows its established connections."""
    nodes["node3"].facts["nftables"] = drop("input priority filter", "udp dport 5405")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity, found.certain) == (
        "host-firewall",
        "node3",
        Severity.WARNING,
        False,
    )
    assert found.remedies
    assert nodes["node3"].scripts.count("ring") > 1


async def test_upgraded_node_that_requires_encryption_in_an_unencrypted_cluster_is_reported(nodes: Nodes) -> None:
    """The node's packets arrive, and the other nodes log no error."""
    cut_off(nodes)
    plain = re.sub(r"\n +(crypto|secauth)[^\n]*", "", nodes["node1"].facts["conf"])
    for node in nodes.values():
        node.facts["conf"] = plain
    nodes["node3"].facts["version"] = f"path /usr/sbin/corosync\n{(FOLDER / 'version.next-default.txt').read_text()}"
    nodes["node3"].doctor["journal"] = (0, (FOLDER / "mixed.no-crypto-options.txt").read_text().partition("node3\n")[2])
    found = await findings(nodes)
    assert (found[0].code, found[0].node) == ("encryption-enforced", "node3")
    assert "Unable to decrypt packet" in found[0].evidence[1].text
    assert not {"silent-drop", "packet-loss", "corosync-versions-differ"} & {finding.code for finding in found}
