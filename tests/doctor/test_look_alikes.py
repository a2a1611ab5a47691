"""Faults that look like a silent drop, and are known by what the nodes themselves say."""

from __future__ import annotations

import re
from itertools import product

import pytest

from corotui.cluster.finding import Severity
from corotui.errors import NodeUnreachableError
from tests.support.next_release import FOLDER
from tests.support.recorded_evidence import RecordedNode, conf_of, cut_off, findings, remove_from_ring, with_two_links

Nodes = dict[str, RecordedNode]


ANSWERS_ONLY = (
    "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy drop;\n"
    '\t\tct state established,related accept\n\t\tiifname "lo" accept\n\t\ttcp dport 22 accept\n\t}\n}\n# rc 0'
)


def drop(hook: str, rule: str) -> str:
    return (
        f"table inet t {{\n\tchain i {{\n\t\ttype filter hook {hook}; policy accept;\n"
        f"\t\t{rule} counter packets 48 bytes 5312 drop\n\t}}\n}}\n# rc 0"
    )


async def test_a_name_that_means_a_wrong_address(nodes: Nodes) -> None:
    cut_off(nodes)
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.1", "ring0_addr: node1")
    nodes["node3"].change("facts", "names", "1 10.77.3.1 ", "1 10.77.3.77 ")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found[0].code, found[0].node, found[0].severity) == ("name-wrong", "node3", Severity.ERROR)
    assert "silent-drop" not in [finding.code for finding in found]


async def test_a_wrong_name_that_parts_two_nodes_which_the_ring_still_has(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.3", "ring0_addr: node3")
    nodes["node2"].change("facts", "names", "3 10.77.3.3 ", "3 10.77.3.77 ")
    for name, peer in (("node2", "node3"), ("node3", "node2")):
        nodes[name].disconnect(peer[-1])
        nodes[name].hears(node1=True, **{peer: False})
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found[0].code, found[0].node, found[0].severity) == ("name-wrong", "node2", Severity.ERROR)
    assert "silent-drop" not in [finding.code for finding in found]
    assert any("corosync" in line for line in found[0].remedies[0].commands), "it asks for the address when it starts"


async def test_a_program_without_its_library(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped(active="failed", result="exit-code", status=127)
    said = "corosync: error while loading shared libraries: libqb.so.100: cannot open shared object file"
    node.facts["version"] = f"path /usr/sbin/corosync\n{said}"
    node.ring["version"] = (127, said)
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("corosync-broken", "node3")]
    assert "libqb.so.100" in found[0].why
    assert any("start corosync" in line for line in found[0].remedies[0].commands)


async def test_a_firewall_that_only_lets_answers_in_is_said_before_it_harms(nodes: Nodes) -> None:
    nodes["node3"].facts["nftables"] = ANSWERS_ONLY
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.WARNING)
    assert "answers" in found.what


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
async def test_a_rule_at_any_hook_on_the_way_is_the_host_s_own(nodes: Nodes, hook: str, code: str) -> None:
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = drop(hook, "meta protocol ip udp dport 5405")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [(code, "node3")]


@pytest.mark.parametrize("doubt", ["", "meta mark", "IPsec", "filters of tc", "IPAddressDeny", "ip route get"])
async def test_the_network_is_blamed_for_certain_only_where_both_ends_are_innocent(nodes, doubt):
    for name, peer in (("node2", "node3"), ("node3", "node2")):
        nodes[name].disconnect(peer[-1])
        nodes[name].hears(node1=True, **{peer: False})
    node = nodes["node3"]
    match doubt:
        case "meta mark":
            node.facts["nftables"] = drop("input priority filter", "meta mark 0x00000007")
        case "IPsec":
            node.doctor["ipsec"] = (0, "src 0.0.0.0/0 dst 10.77.3.2/32 \n\tdir out action block priority 0 \n")
        case "filters of tc":
            node.doctor["queues"] = (0, "qdisc clsact ffff: dev eth0 parent ffff:fff1 \n")
        case "IPAddressDeny":
            node.doctor["drop-ins"] = (0, "/etc/systemd/system/service.d/all.conf: IPAddressDeny=any")
        case "ip route get":
            node.routes = None
    first = (await findings(nodes))[0]
    assert (first.code, first.certain, doubt in first.what) == ("silent-drop", not doubt, True)


async def test_the_way_to_a_name_is_asked_for_its_address(nodes):
    cut_off(nodes)
    for node, number in product(nodes.values(), "13"):
        node.conf(f"ring0_addr: 10.77.3.{number}", f"ring0_addr: node{number}")
    nodes["node3"].routes = "10.77.3.1 from 10.77.3.3 dev tun0 uid 0 "
    assert (await findings(nodes, conf=conf_of(nodes["node1"])))[0].code == "route-wrong"
    assert any("'10.77.3.1 10.77.3.2 10.77.3.3'" in request.command for request in nodes["node3"].requests)


async def test_a_queue_that_drops_is_the_host_s_own(nodes: Nodes) -> None:
    cut_off(nodes)
    queue = "qdisc tbf 8001: dev eth0 root refcnt 2 rate 4Kbit burst 1540b lat 50ms \n"
    nodes["node3"].doctor["queues"] = (0, f"{queue} Sent 9000 bytes 60 pkt (dropped 40, overlimits 90 requeues 0) \n")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.place) == ("queue-drops", "node3", "eth0")
    assert found.evidence[0].text == "dropped 40, sent 60"


async def test_a_node_whose_ssh_network_is_down_is_seen_by_its_other_link(nodes: Nodes) -> None:
    for name in ("node1", "node2"):
        code, text = nodes[name].ring["stats"]
        second = "\n".join(
            line.replace("link0", "link1") for line in text.splitlines() if line.startswith("stats.knet.node")
        )
        nodes[name].ring["stats"] = (code, f"{text}\n{second}")
        nodes[name].disconnect("3")
    nodes["node3"].error = NodeUnreachableError("no answer", node="node3", stage="connect", next_step="Look at it.")
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("node-unreachable", "node3")]
    assert "link 0 to it is down, link 1 is up" in [item.text for item in found[0].evidence]
    assert "link 0" in found[0].why


async def test_a_rule_for_the_port_of_one_link(nodes: Nodes) -> None:
    with_two_links(nodes)
    for name, peer in (("node1", "3"), ("node2", "3"), ("node3", "1"), ("node3", "2")):
        key = f"stats.knet.node{peer}.link1.connected (u8) ="
        nodes[name].change("ring", "stats", f"{key} 1", f"{key} 0")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "udp dport 5406")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    [firewall] = [finding for finding in found if finding.code != "running-differs"]
    assert (firewall.code, firewall.node, firewall.severity) == ("host-firewall", "node3", Severity.WARNING)
    assert firewall.what == "node3's firewall drops UDP 5406 from node1 and node2."


async def test_a_rule_for_one_peer(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "ip saddr 10.77.3.1")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.ERROR)
    assert found.what == "node3's firewall drops UDP 5405 from node1."


async def test_rules_for_each_peer_are_the_host_s_own(nodes: Nodes) -> None:
    """All links of the node are down, and no network is accused of it."""
    cut_off(nodes)
    rules = "".join(f"\t\tip saddr 10.77.3.{number} drop\n" for number in (1, 2))
    nodes["node3"].facts["nftables"] = drop("input priority filter", "tcp dport 1").replace("\t}\n", f"{rules}\t}}\n")
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("host-firewall", "node3", Severity.ERROR)
    assert found.what == "node3's firewall drops UDP 5405 from node1 and node2."
    assert [item.text for item in found.evidence[:2]] == ["ip saddr 10.77.3.1 drop", "ip saddr 10.77.3.2 drop"]


@pytest.mark.parametrize("alone", [False, True])
async def test_a_firewall_that_passes_answers_drops_no_packet_of_knet(nodes: Nodes, *, alone: bool) -> None:
    nodes["node3"].facts["nftables"] = ANSWERS_ONLY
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


async def test_a_link_whose_pings_are_answered_comes_up(nodes: Nodes) -> None:
    """The first look after a start, when one of two links is up already."""
    with_two_links(nodes)
    nodes["node1"].change("ring", "stats", "node3.link1.connected (u8) = 1", "node3.link1.connected (u8) = 0")
    for name, node in nodes.items():
        node.hears(**{peer: True for peer in nodes if peer != name})
        node.later += "\n" + node.later.replace("link0", "link1")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert "link-down" not in [finding.code for finding in found]
    assert "settling" in [finding.code for finding in found]


async def test_a_rule_for_one_peer_by_which_all_daemons_hang(nodes: Nodes) -> None:
    for node in nodes.values():
        for name in ("cmap", "stats", "cfgtool", "quorumtool"):
            node.ring[name] = (124 if name == "cmap" else 125, "")
    nodes["node3"].facts["nftables"] = drop("input priority filter", "ip saddr 10.77.3.1")
    [found] = await findings(nodes)
    assert found.what == "node3's firewall drops UDP 5405 from node1."


@pytest.mark.parametrize(
    ("status", "logged"),
    [
        (0, "[CMAP  ] Received config version (1) is different than my config version (0)! Exiting"),
        (18, "[MAIN  ] Another Corosync instance is already running."),
    ],
)
async def test_a_reason_that_is_over_since_the_last_start(nodes: Nodes, status: int, logged: str) -> None:
    """The operator has copied corosync.conf, or has ended the other daemon: only a start is missing."""
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed" if status else "inactive", status=status)
    nodes["node3"].doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node3 corosync[7]:   {logged}")
    found = await findings(nodes)
    assert (found[0].code, found[0].node) == ("daemon-stopped", "node3")
    assert "systemctl start corosync" in found[0].remedies[0].commands[-1]


async def test_a_rule_behind_which_the_ring_goes_on(nodes: Nodes) -> None:
    """A firewall that was turned on later lets the connections pass that it knows. It is worth a second look."""
    nodes["node3"].facts["nftables"] = drop("input priority filter", "udp dport 5405")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity, found.certain) == (
        "host-firewall",
        "node3",
        Severity.WARNING,
        False,
    )
    assert "next start" in found.why
    assert nodes["node3"].scripts.count("ring") > 1


async def test_a_node_that_was_upgraded_to_a_corosync_that_always_encrypts(nodes: Nodes) -> None:
    """The others log nothing, and its packets arrive."""
    cut_off(nodes)
    plain = re.sub(r"\n +(crypto|secauth)[^\n]*", "", nodes["node1"].facts["conf"])
    for node in nodes.values():
        node.facts["conf"] = plain
    nodes["node3"].facts["version"] = f"path /usr/sbin/corosync\n{(FOLDER / 'version.next-default.txt').read_text()}"
    nodes["node3"].doctor["journal"] = (0, (FOLDER / "mixed.no-crypto-options.txt").read_text().partition("node3\n")[2])
    found = await findings(nodes)
    assert (found[0].code, found[0].node) == ("encryption-enforced", "node3")
    assert "Unable to decrypt packet" in found[0].evidence[1].text
    assert not {"silent-drop", "packet-loss", "corosync-versions-differ"} & {each.code for each in found}
