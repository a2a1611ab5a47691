"""Ranking and merging of findings: the cause comes first and only once, and its symptoms are omitted."""

import re
import time
from dataclasses import replace

import pytest

from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.model import Cluster, Node
from corotui.diagnosis.doctor.assess.network_probe import with_probe
from corotui.diagnosis.doctor.checks import general_checks
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.errors import NodeUnreachableError
from corotui.monitor.model import LinkView, NodeView
from tests.support.doctor_assertions import costs_quorum, in_order, nodes_in, numbers_in
from tests.support.recorded_evidence import (
    RecordedNode,
    conf_of,
    cut_off,
    findings,
    findings_for,
    remove_from_ring,
    with_two_links,
)

Nodes = dict[str, RecordedNode]

DROP = (
    "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
    "\t\tudp dport 5405 counter packets 48 bytes 5312 drop\n\t}\n}\n# rc 0"
)
_OTHER = '\nudp UNCONN 0      0          0.0.0.0:{port}      0.0.0.0:*    users:(("perl",pid=77,fd=3))\n'
"""A line of `ss` output for another process that listens on all addresses."""

REFUSED = "[TOTEM ] knet_link_set_config failed: Protocol not supported (93)"


def codes(found: tuple[Finding, ...]) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in found]


async def test_same_fault_on_all_nodes_gives_one_problem_that_costs_quorum(nodes: Nodes) -> None:
    for node in nodes.values():
        node.alone()
        node.facts["nftables"] = DROP
    found, lost = await findings(nodes)
    assert (found.code, found.node, found.certain) == ("host-firewall", None, True)
    assert (numbers_in(found.what), nodes_in(found.what)) == ([5405], ["node1", "node2", "node3"])
    assert costs_quorum(found, lost)
    assert [remedy.node for remedy in found.chosen_remedies] == ["node1", "node2", "node3"]


async def test_several_stopped_nodes_give_one_problem_that_costs_quorum(nodes: Nodes) -> None:
    nodes["node1"].alone()
    for name in ("node2", "node3"):
        nodes[name].stopped()
    found, lost = await findings(nodes)
    assert (found.code, nodes_in(found.what)) == ("daemon-stopped", ["node2", "node3"])
    assert costs_quorum(found, lost)


async def test_node_without_corosync_installed_gets_no_other_findings(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    node.stopped()
    node.ring = dict.fromkeys(("version", "objects", "cfgtool", "quorumtool"), (127, ""))
    node.facts["version"] = node.facts["conf"] = node.facts["authkey"] = ""
    node.facts["service"] = "Manager=systemd\nLoadState=not-found\nActiveState=inactive"
    node.doctor["directories"] = (0, "missing /var/lib/corosync\nmissing /etc/corosync")
    assert codes(await findings(nodes)) == [("not-installed", "node3")]


async def test_full_disk_that_does_not_affect_corosync_is_reported_as_a_warning(nodes: Nodes) -> None:
    nodes["node3"].change("facts", "disks", "12292556", "900")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("disk-room", "node3", Severity.WARNING)
    assert found.why.endswith(general_checks._NO_IMPACT_YET)


async def test_full_shared_memory_is_reported_as_the_cause_when_corosync_tools_fail(nodes: Nodes) -> None:
    node = nodes["node3"]
    for section in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[section] = (1, "Failed to initialize the cmap API. Error CS_ERR_NO_SPACE")
    node.change("facts", "disks", "2460204", "0")
    found = await findings(nodes)
    assert codes(found)[0] == ("disk-room", "node3")
    assert found[0].severity is Severity.ERROR


async def test_port_held_by_another_process_is_not_reported_as_silent_drop(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("facts", "ports", '"corosync"', '"python3"')
    assert codes(await findings(nodes)) == [("port-in-use", "node3")]


async def test_link_rejected_by_knet_is_reported_as_missing(nodes: Nodes) -> None:
    with_two_links(nodes)
    for node in nodes.values():
        code, text = node.ring["stats"]
        node.ring["stats"] = (code, re.sub(r"(?m)^.*link1.*\n?", "", text))
        code, text = node.ring["cmap"]
        second = re.sub(r"(nodelist.*)ring0(_addr .* = 10\.)77(.*)", r"\g<0>\n\1ring1\g<2>78\3", text)
        node.ring["cmap"] = (code, second)
        code, text = node.doctor["journal"]
        node.doctor["journal"] = (code, f"{text}\n{text.splitlines()[-1].rpartition(': ')[0]}: {REFUSED}")
    [found] = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (found.code, found.severity) == ("link-missing", Severity.WARNING)
    assert (numbers_in(found.what), nodes_in(found.what)) == ([1], ["node1", "node2", "node3"])
    assert any(REFUSED in item.text for item in found.evidence)


async def test_quorum_loss_is_attributed_to_knet_rejecting_the_only_link(nodes: Nodes) -> None:
    for name, node in nodes.items():
        node.alone()
        node.ring["stats"], node.later = (0, ""), ""
        node.ring["cfgtool"] = (0, f"Local node ID {name[-1]}, transport knet")
        code, text = node.doctor["journal"]
        node.doctor["journal"] = (code, f"{text}\n{text.splitlines()[-1].rpartition(': ')[0]}: {REFUSED}")
    found, lost = await findings(nodes)
    assert (found.code, found.severity) == ("link-missing", Severity.ERROR)
    assert costs_quorum(found, lost)


async def test_process_on_a_port_that_corosync_does_not_use_is_ignored(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("transport: knet\n", "transport: knet\n    interface {\n        mcastport: 5505\n    }\n")
        node.change(
            "ring", "cmap", "totem.transport (str)", "totem.interface.0.mcastport (u16) = 5505\ntotem.transport (str)"
        )
        node.change("facts", "ports", ":5405 ", ":5505 ")
    nodes["node3"].facts["ports"] += _OTHER.format(port=5405)
    assert await findings(nodes, conf=conf_of(nodes["node1"])) == ()


async def test_other_process_on_the_port_of_the_second_link_is_reported_as_a_warning(nodes: Nodes) -> None:
    with_two_links(nodes)
    for name, node in nodes.items():
        for peer in "123":
            if peer != name[-1] and "3" in (peer, name[-1]):
                up = f"stats.knet.node{peer}.link1.connected (u8) = "
                node.change("ring", "stats", f"{up}1", f"{up}0")
    nodes["node3"].facts["ports"] += _OTHER.format(port=5406)
    first, *others = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert (first.code, first.node, first.severity) == ("port-in-use", "node3", Severity.WARNING)
    assert all(value in first.what for value in ("perl", "5406", "0.0.0.0"))
    assert "link-down" not in [finding.code for finding in others]


async def test_daemon_hung_by_an_mtu_mismatch_is_not_restarted_automatically(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    node = nodes["node3"]
    for name in ("cmap", "stats", "cfgtool", "quorumtool"):
        node.ring[name] = (124 if name == "cmap" else 125, "")
    node.change("facts", "addresses", "mtu 1500", "mtu 9000")
    first, *others = await findings(nodes)
    assert (first.code, nodes_in(first.why)) == ("mtu-differs", ["node3"])
    assert not any(finding.chosen_remedies for finding in (first, *others))


@pytest.mark.parametrize(
    ("written", "code"), [("expected_votes: 7", "conf-expected-votes"), ("two_node: 1", "conf-two-node-nodes")]
)
async def test_wrong_vote_settings_explain_quorum_loss(nodes: Nodes, written: str, code: str) -> None:
    for node in nodes.values():
        node.conf("quorum {", f"quorum {{\n    {written}")
        node.change("ring", "quorumtool", "Quorate:          Yes", "Quorate:          No")
        node.change("ring", "quorumtool", "Flags:            Quorate", "Flags:            ")
    found = await findings(nodes, conf=nodes["node1"].facts["conf"].encode())
    assert codes(found)[0] == (code, None)
    cause, lost = (finding for finding in found if finding.code != "running-differs")
    assert cause.severity is Severity.ERROR
    assert costs_quorum(cause, lost)


async def test_quorum_loss_mentions_wait_for_all(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    for name in ("node1", "node2"):
        nodes[name].change("ring", "quorumtool", "Quorate:          Yes", "Quorate:          No")
        nodes[name].change("ring", "quorumtool", "Flags:            Quorate", "Flags:            WaitForAll")
    found, lost = await findings(nodes)
    assert (found.code, found.node) == ("daemon-stopped", "node3")
    assert costs_quorum(found, lost)
    assert "wait_for_all" in lost.what


async def test_disabled_service_is_reported_only_if_it_is_enabled_on_most_nodes(nodes: Nodes) -> None:
    nodes["node3"].change("facts", "service", "UnitFileState=enabled", "UnitFileState=disabled")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("not-enabled", "node3", Severity.WARNING)
    assert "systemctl enable corosync" in found.remedies[0].commands[0]
    for name in ("node1", "node2"):
        nodes[name].change("facts", "service", "UnitFileState=enabled", "UnitFileState=disabled")
    assert await findings(nodes) == (), "disabling the service on all nodes is deliberate"


async def test_sysv_service_is_enabled_with_chkconfig(nodes: Nodes) -> None:
    nodes["node3"].change("facts", "service", "Manager=systemd", "Manager=sysv")
    nodes["node3"].change("facts", "service", "UnitFileState=enabled", "UnitFileState=disabled")
    [found] = [finding for finding in await findings(nodes) if finding.code == "not-enabled"]
    assert "chkconfig corosync on" in found.remedies[0].commands[0]
    assert "systemctl" not in found.evidence[0].source


async def test_world_readable_authkey_is_warning(nodes: Nodes) -> None:
    nodes["node2"].change("facts", "authkey", "stat 256 400", "stat 256 644")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("authkey-readable", "node2", Severity.WARNING)
    assert found.remedies[0].commands == ("chmod 0400 /etc/corosync/authkey",)


async def test_value_set_only_at_runtime_is_reported_as_differing_from_the_conf(nodes: Nodes) -> None:
    code, text = nodes["node2"].ring["cmap"]
    text = text.replace("runtime.config.totem.token (u32) = 3650", "runtime.config.totem.token (u32) = 9650")
    nodes["node2"].ring["cmap"] = (code, text + "\ntotem.token (u32) = 9000")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("running-differs", "node2", Severity.WARNING)
    assert in_order(found.evidence[0].text, "totem.token", "9000")


async def test_stale_ping_timers_are_fixed_by_reload(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("transport: knet\n", "transport: knet\n    token: 9000\n")
        node.change("ring", "cmap", "config.totem.token (u32) = 3650", "config.totem.token (u32) = 9650")
        node.change("ring", "cmap", "totem.transport (str)", "totem.token (u32) = 9000\ntotem.transport (str)")
    conf = conf_of(nodes["node1"])
    [found] = await findings(nodes, conf=conf)
    assert (found.code, found.severity) == ("pings-outdated", Severity.WARNING)
    assert found.remedies[0].commands == ("corosync-cfgtool -R",)
    for node in nodes.values():
        node.change("ring", "cmap", "knet_ping_timeout (u32) = 1825", "knet_ping_timeout (u32) = 4825")
        node.change("ring", "cmap", "knet_ping_interval (u32) = 912", "knet_ping_interval (u32) = 2412")
    assert await findings(nodes, conf=conf) == ()


async def test_daemon_without_realtime_scheduling_is_reported(nodes: Nodes) -> None:
    nodes["node2"].facts["processes"] = "corosync 38211 S 1 since=1 policy=0 in= /usr/sbin/corosync"
    for name in ("node1", "node3"):
        nodes[name].facts["processes"] = "corosync 38211 S 1 since=1 policy=2 in= /usr/sbin/corosync"
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("no-realtime", "node2", Severity.WARNING)


@pytest.mark.parametrize("answer", ["Network is unreachable", "Invalid argument"])
async def test_failed_route_lookup_is_reported_as_a_missing_route(nodes: Nodes, answer: str) -> None:
    cut_off(nodes)
    nodes["node3"].routes = (
        f"RTNETLINK answers: {answer}\nCommand failed -:2\n"
        f"RTNETLINK answers: {answer}\nCommand failed -:3\nlocal 10.77.3.3 dev lo src 10.77.3.3 uid 0"
    )
    [found] = await findings(nodes)
    assert (found.code, found.node, found.certain) == ("route-missing", "node3", True)


async def test_route_through_the_wrong_interface_is_reported(nodes: Nodes) -> None:
    """A VPN has added routes that are more specific than the cluster network."""
    cut_off(nodes)
    for node in nodes.values():
        node.hears(node1=False, node2=False, node3=False)
    nodes["node3"].routes = (
        "10.77.3.1 dev tun0 src 10.8.0.6 uid 0 \n    cache \n10.77.3.2 dev tun0 src 10.8.0.6 uid 0 \n"
        "local 10.77.3.3 dev lo src 10.77.3.3 uid 0 "
    )
    [found] = await findings(nodes)
    assert (found.code, found.node, found.certain) == ("route-wrong", "node3", True)
    assert "tun0" in found.what


async def test_container_bridge_with_the_address_of_a_peer_is_reported_as_duplicate_address(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["addresses"] += (
        "7: docker0: <BROADCAST,UP,LOWER_UP> mtu 9 state UP \\    link/ether 02:42:00:00:00:01 brd ff:ff:ff:ff:ff:ff\n"
        "7: docker0    inet 10.77.3.1/24 scope global docker0\n"
    )
    nodes["node3"].routes = "local 10.77.3.1 dev lo src 10.77.3.1 uid 0 "
    [found] = await findings(nodes)
    assert (found.code, found.node) == ("address-twice", "node3")
    assert "docker0" in found.what


async def test_unusual_route_is_ignored_while_link_is_up(nodes: Nodes) -> None:
    nodes["node3"].routes = "10.77.3.1 dev tun0 src 10.8.0.6 uid 0 "
    assert not await findings(nodes)


async def test_dnat_of_the_cluster_port_is_reported_as_a_firewall_problem(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].facts["nftables"] = """table ip nat {
	chain DOCKER {
		iifname != "docker0" tcp dport 5405 counter packets 0 bytes 0 dnat to 172.17.0.2
		iifname != "docker0" udp dport 5405-5406 counter packets 4 bytes 400 dnat to 172.17.0.2
	}
}
# rc 0"""
    [found] = await findings(nodes)
    assert (found.code, found.node) == ("host-firewall", "node3")
    assert "udp dport 5405-5406" in found.evidence[0].text


async def test_other_host_with_the_address_of_a_node_is_reported_as_duplicate_address(nodes: Nodes) -> None:
    cut_off(nodes)
    for name in ("node1", "node2"):
        nodes[
            name
        ].routes = (
            "10.77.3.3 dev eth0 lladdr 52:54:00:aa:bb:cc REACHABLE\n10.77.3.1 dev eth0 lladdr 02:c0:00:03:00:01 STALE"
        )
    [found] = await findings(nodes)
    assert (found.code, found.node) == ("address-twice", "node3")
    assert "52:54:00:aa:bb:cc" in found.evidence[0].text


async def test_copy_of_a_node_that_has_joined_in_its_place_is_found_by_its_mac_address(nodes: Nodes) -> None:
    nodes["node3"].alone()
    nodes["node1"].routes = "10.77.3.3 dev eth0 lladdr 52:54:00:aa:bb:cc REACHABLE"
    [found] = await findings(nodes)
    assert (found.code, found.node) == ("address-twice", "node3")


async def test_duplicate_mac_address_is_reported_before_the_unreachable_node(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node2"].change("facts", "addresses", "02:c0:00:03:00:02", "02:c0:00:03:00:03")
    nodes["node1"].routes = "10.77.3.3 dev eth0 lladdr 02:c0:00:03:00:03 REACHABLE"
    nodes["node3"].error = NodeUnreachableError("no answer", node="node3", stage="connect")
    first, second = await findings(nodes)
    assert (first.code, second.code) == ("mac-twice", "node-unreachable")
    assert nodes_in(first.what) == ["node3", "node2"]


async def test_cloned_mac_is_reported_while_links_are_up(nodes):
    nodes["node2"].change("facts", "addresses", "02:c0:00:03:00:02", "02:c0:00:03:00:03")
    assert codes(await findings(nodes)) == [("mac-twice", "node3")]


@pytest.mark.parametrize(("pings", "expected"), [(40, []), (4000, ["path-mtu-small"])])
async def test_small_path_mtu_is_reported_after_mtu_discovery(nodes: Nodes, pings: int, expected: list[str]) -> None:
    """On a link that has just come up, path MTU discovery is still running."""
    for name, peer in (("node1", "node3"), ("node3", "node1")):
        key = f"stats.knet.{peer}.link0"
        nodes[name].change("ring", "stats", f"{key}.mtu (u32) = 1397", f"{key}.mtu (u32) = 469")
        pinged = f"({re.escape(key)}.tx_ping_packets \\(u64\\) =) \\d+"
        nodes[name].ring["stats"] = (0, re.sub(pinged, rf"\1 {pings}", nodes[name].ring["stats"][1]))
    assert [finding.code for finding in await findings(nodes)] == expected


def lose_large_packets(nodes: Nodes) -> None:
    """Record one unanswered full-size probe in each direction between node3 and every other node."""
    for name, node in nodes.items():
        lines = [node.ring["stats"][1]]
        for peer in nodes.keys() - {name}:
            received = 10 if "node3" in (name, peer) else 12
            lines += [
                f"stats.knet.{peer}.link0.{counter}"
                for counter in ("tx_pmtu_packets (u64) = 6", f"rx_pmtu_packets (u64) = {received}")
            ]
        node.ring["stats"] = (0, "\n".join(lines))


@pytest.mark.parametrize(
    ("arrives", "expected"), [("small", [("path-mtu-small", "node3", True)]), ("all", []), ("nonsense", [])]
)
async def test_lost_mtu_probes_trigger_a_test_with_full_size_packets(
    nodes: Nodes, arrives: str, expected: list[tuple[str, str, bool]]
) -> None:
    """The counters start with the daemon, so a deficit may be from a past fault."""
    lose_large_packets(nodes)
    for name, node in nodes.items():
        peers = [f"10.77.3.{peer[-1]} {arrives}" for peer in nodes if peer != name and "node3" in (name, peer)]
        node.full_size = "\n".join([*peers, "10.9.9.9 small", "noise"])
    found = await findings(nodes)
    assert [(finding.code, finding.node, finding.certain) for finding in found] == expected
    assert all(node.scripts.count("ring") == 1 for node in nodes.values())


@pytest.mark.parametrize(("arrives", "expected"), [("small", "path-mtu-small"), ("all", "retransmits")])
async def test_retransmits_trigger_a_test_with_full_size_packets(nodes: Nodes, arrives: str, expected: str) -> None:
    """All links are up, but applications that use corosync are blocked."""
    for name, node in nodes.items():
        node.doctor["journal"] = logged(5, text="[TOTEM ] Retransmit List: 5 6 7")
        node.later += "\nstats.srp.mcast_retx (u64) = 1785"
        node.full_size = "\n".join(f"10.77.3.{peer[-1]} {arrives}" for peer in nodes if peer != name)
    assert [finding.code for finding in await findings(nodes)] == [expected]


async def test_check_with_full_size_packets_uses_the_knet_packet_size(nodes: Nodes) -> None:
    """Measured on corosync 3.1.7 with encryption: 1472 bytes at an interface MTU of 1500."""
    lose_large_packets(nodes)
    await findings(nodes)
    sent = [request.command for request in nodes["node1"].requests if "full-size" in request.command]
    assert sent == ["sh -s full-size 10.77.3.3 5404 1472"]


async def test_ip_literal_in_conf_is_not_treated_as_node_name(nodes: Nodes) -> None:
    """The owner of the address is unreachable and cannot report it."""
    for name in ("node1", "node2"):
        nodes[name].facts["names"] += (
            "\n5 10.77.3.3       STREAM 10.77.3.3\n5 rc 0\n6 10.77.3.3       STREAM 10.77.3.3\n6 rc 0"
        )
    nodes["node3"].error = NodeUnreachableError("no answer", node="node3", stage="connect")
    assert codes(await findings(nodes)) == [("node-unreachable", "node3")]


async def test_stale_votes_during_membership_change_are_ignored(nodes: Nodes) -> None:
    nodes["node1"].disconnect("3")
    nodes["node3"].disconnect("1")
    nodes["node3"].facts["nftables"] = DROP.replace("udp dport 5405", "ip saddr 10.77.3.1")
    for node in nodes.values():
        node.change("ring", "quorumtool", "Total votes:      3", "Total votes:      2")
    found = await findings(nodes)
    assert codes(found) == [("host-firewall", "node3")]


async def codes_without_running_differs(nodes: Nodes) -> list[str]:
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    return [finding.code for finding in found if finding.code != "running-differs"]


def second_link_down(nodes: Nodes) -> None:
    for name, peer in (("node1", "3"), ("node2", "3"), ("node3", "1"), ("node3", "2")):
        key = f"stats.knet.node{peer}.link1.connected (u8) ="
        nodes[name].change("ring", "stats", f"{key} 1", f"{key} 0")


async def test_down_link_is_not_reported_if_its_address_is_missing(nodes: Nodes) -> None:
    with_two_links(nodes)
    second_link_down(nodes)
    nodes["node3"].change("facts", "addresses", "10.78.3.3/", "10.78.3.77/")
    assert await codes_without_running_differs(nodes) == ["address-gone"]


async def test_wrong_name_resolution_is_not_reported_if_the_address_is_missing(nodes: Nodes) -> None:
    with_two_links(nodes)
    second_link_down(nodes)
    nodes["node3"].change("facts", "addresses", "10.78.3.3/", "10.78.3.77/")
    nodes["node1"].change("facts", "names", "3 10.77.3.3 ", "3 10.78.3.3 ")
    assert await codes_without_running_differs(nodes) == ["address-gone"]


async def test_sched_rr_disabled_in_the_conf_of_a_node_is_reported_as_no_realtime_priority(nodes: Nodes) -> None:
    node = nodes["node3"]
    node.conf("quorum {", "system {\n    sched_rr: no\n}\nquorum {")
    node.facts["processes"] = "corosync 100 S 1 since=1 policy=0 in= /usr/sbin/corosync"
    found = [finding for finding in await findings(nodes) if finding.code != "running-differs"]
    assert [(finding.code, finding.node) for finding in found] == [("no-realtime", "node3")]
    assert "sched_rr: no" in found[0].remedies[0].manual


async def test_host_name_in_conf_and_its_address_in_the_daemon_are_not_a_difference(nodes: Nodes) -> None:
    for node in nodes.values():
        node.conf("ring0_addr: 10.77.3.1", "ring0_addr: node1")
    assert await findings(nodes, conf=conf_of(nodes["node1"])) == ()


async def test_full_log_directory_is_warning(nodes: Nodes) -> None:
    code, text = nodes["node3"].doctor["directories"]
    nodes["node3"].doctor["directories"] = (code, f"{text}\nfull /var/log/cluster")
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("disk-room", "node3", Severity.WARNING)


@pytest.mark.parametrize(("status", "how"), [(11, "crashed"), (9, "killed")])
async def test_exit_signal_distinguishes_a_crashed_daemon_from_a_killed_one(
    nodes: Nodes, status: int, how: str
) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped(active="failed", result="signal", status=status)
    found = await findings(nodes)
    assert (found[0].code, found[0].node) == ("daemon-stopped", "node3")
    assert how in found[0].what
    [service] = [item for item in found[0].evidence if item.source == "systemctl show corosync"]
    assert numbers_in(service.text) == [], "a signal number is not an exit code"


async def test_packet_loss_explains_inconsistent_membership(nodes: Nodes) -> None:
    """node3 answers half of the pings. The other nodes list it as a member, but it lists only itself."""
    nodes["node3"].alone()
    nodes["node1"].answered(node2=4, node3=2)
    nodes["node2"].answered(node1=4, node3=2)
    nodes["node3"].answered(node1=2, node2=2)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("packet-loss", "node3", Severity.ERROR)


async def test_partial_and_total_loss_on_one_node_are_one_finding(nodes):
    cut_off(nodes)
    nodes["node1"].answered(node2=4, node3=0)
    nodes["node2"].answered(node1=4, node3=2)
    nodes["node3"].answered(node1=0, node2=2)
    assert codes(await findings(nodes)) == [("packet-loss", "node3")]


async def test_pings_missed_during_pause_are_not_packet_loss(nodes):
    cut_off(nodes)
    for node in nodes.values():
        node.answered(**{peer: 2 if "node3" in (node.node, peer) else 4 for peer in nodes})
    at = int(time.time() + 3600) * 1000  # no time passes between samples in this test
    nodes["node3"].later += f"\nstats.schedmiss.0.delay (flt) = 5565.7\nstats.schedmiss.0.timestamp (u64) = {at}"
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("scheduling-pause", "node3", Severity.ERROR)


@pytest.mark.parametrize(("age", "expected"), [(5, []), (25, [("path-mtu-small", "node3")])])
async def test_stuck_mtu_discovery_is_reported_as_a_small_path_mtu(nodes, age, expected):
    nodes["node3"].facts["processes"] = f"corosync 38796 S 1 since={time.time() - age:.0f} policy=2 in= corosync"
    nodes["node3"].change("ring", "stats", "mtu (u32) = 1397", "mtu (u32) = 469")
    nodes["node3"].ring["stats"] = (0, re.sub(r"(tx_ping_packets .* =) \d+", r"\1 20", nodes["node3"].ring["stats"][1]))
    assert codes(await findings(nodes)) == expected


@pytest.mark.parametrize(("seconds", "is_recent"), [(5, True), (600, False)])
async def test_recent_log_message_about_a_late_token_triggers_a_second_sample(
    nodes: Nodes, seconds: int, *, is_recent: bool
) -> None:
    code, text = nodes["node1"].doctor["journal"]
    at = time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime(time.time() - seconds))
    late = f"{at} node1 corosync[7]:   [TOTEM ] Token has not been received in 1237 ms"
    nodes["node1"].doctor["journal"] = (code, f"{text}\n{late}")
    await findings(nodes)
    assert (nodes["node1"].scripts.count("ring") > 1) is is_recent


LOST = Finding(Severity.WARNING, "large-packets-lost", "Large packets to node3 are lost.", node="node3", basis=SEEN)


def finding(code: str, node: str | None = "node3", *, certain: bool = False) -> Finding:
    return Finding(Severity.WARNING, code, f"{code}.", node=node, basis=SEEN if certain else inferred("Try it."))


@pytest.mark.parametrize(
    ("existing", "age", "codes", "certain"),
    [
        ([], 5.0, ["large-packets-lost"], True),
        ([], 90.0, [], True),  # the fault may have cleared
        ([finding("path-mtu-small")], 90.0, ["path-mtu-small"], False),
        ([finding("path-mtu-small")], 900.0, ["path-mtu-small"], False),
        ([finding("path-mtu-small", "node1")], 90.0, ["path-mtu-small"], False),
        ([finding("settling", None)], 5.0, ["large-packets-lost"], True),
        ([finding("settling", None)], 90.0, ["settling"], False),
        (
            [finding("host-firewall", certain=True)],
            5.0,
            ["host-firewall"],
            True,
        ),  # the firewall explains the probe result
        ([finding("clock", "node1")], 5.0, ["clock", "large-packets-lost"], True),
    ],
)
def test_network_probe_findings_are_included_depending_on_their_age_and_other_findings(
    existing: list[Finding], age: float, codes: list[str], *, certain: bool
) -> None:
    found = with_probe(existing, [LOST, Finding(Severity.OK, "udp-passes", "UDP passes.", basis=SEEN)], age)
    assert [result.code for result in found] == codes
    assert all(result.certain for result in found[-1:]) is certain


def test_probe_evidence_includes_its_age() -> None:
    [found] = with_probe([finding("path-mtu-small")], [LOST], 90.4)
    assert found.evidence[0].text == LOST.what
    assert "corotui network --prove" in found.evidence[0].source
    assert numbers_in(found.evidence[0].source) == [90]


def set_votes(node: RecordedNode, expected: int, quorum: int, flags: str = "") -> None:
    """Make the node inquorate, with the given expected votes and quorum."""
    for old, new in (
        ("Quorate:          Yes", "Quorate:          No"),
        ("Expected votes:   3", f"Expected votes:   {expected}"),
        ("Quorum:           2 ", f"Quorum:           {quorum} Activity blocked"),
        ("Flags:            Quorate", f"Flags:            {flags}"),
    ):
        node.change("ring", "quorumtool", old, new)


async def test_excess_expected_votes_are_fixed_by_reload(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    for name in ("node1", "node2"):
        set_votes(nodes[name], 5, 3)
    first, *others = await findings(nodes)
    assert first.code == "votes-differ"
    assert numbers_in(first.what) == [5, 3]
    assert costs_quorum(first, others[-1])
    assert first.remedies[0].commands == ("corosync-cfgtool -R",)
    assert "daemon-stopped" in [finding.code for finding in others]


async def test_vote_change_not_yet_rolled_out_is_reported_only_as_unapplied_conf(nodes):
    conf = conf_of(nodes["node1"]).replace(b"nodeid: 1", b"nodeid: 1\n quorum_votes: 3")
    assert codes(await findings(nodes, conf=conf)) == [("conf-not-applied", None)]


async def test_wait_for_all_finding_lists_the_missing_nodes(nodes: Nodes) -> None:
    for name in ("node2", "node3"):
        remove_from_ring(nodes, name)
        nodes[name].error = NodeUnreachableError("no route to host", node=name, stage="connect")
    set_votes(nodes["node1"], 3, 1, "WaitForAll")
    cause, first, *_ = await findings(nodes)
    assert (first.code, first.node, first.cause.code) == ("waits-for-all", "node1", cause.code)
    assert cause.code == "node-unreachable"
    assert nodes_in(first.what) == ["node1", "node2", "node3"]
    assert not first.remedies[0].is_automatic
    assert "quorum.cancel_wait_for_all u8 1" in first.chosen_remedies[0].commands[-1]


async def test_cancelling_wait_for_all_is_not_offered_without_enough_votes(nodes: Nodes) -> None:
    """Cancelling the wait would not give quorum. Two permanently dead nodes of three must be removed."""
    for name in ("node2", "node3"):
        remove_from_ring(nodes, name)
        nodes[name].error = NodeUnreachableError("no route to host", node=name, stage="connect")
    set_votes(nodes["node1"], 3, 2, "WaitForAll")
    nodes["node1"].change("ring", "quorumtool", "Total votes:      2", "Total votes:      1")
    found = await findings(nodes)
    assert "waits-for-all" not in [finding.code for finding in found]
    assert found[-1].code == "quorum-unknown"
    assert found[-1].chosen_remedies[0].commands[0] == "corosync-quorumtool -e 1"


async def test_address_on_the_wrong_interface_is_reported(nodes: Nodes) -> None:
    with_two_links(nodes)
    assert "address-misplaced" not in [found.code for found in await findings(nodes)], "all nodes share one interface"
    for name in ("node1", "node2"):
        text = nodes[name].facts["addresses"].replace("2: eth0    inet 10.78.", "9: eth1    inet 10.78.")
        hardware = next(line for line in text.splitlines() if line.startswith("2: eth0@"))
        nodes[name].facts["addresses"] = f"{text.rstrip()}\n{hardware.replace('2: eth0@', '9: eth1@')}\n"
    found = {finding.code: finding for finding in await findings(nodes)}["address-misplaced"]
    assert (found.node, found.place) == ("node3", "10.78.3.3")
    assert in_order(found.what, "eth0", "eth1")


def journal_of(*lines: tuple[float, str]) -> tuple[int, str]:
    """Return the journal with these lines of corosync, each with its age in seconds."""
    stamps = [time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime(time.time() - age)) for age, _ in lines]
    return 0, "\n".join(f"{stamp} n corosync[7]:   {text}" for stamp, (_, text) in zip(stamps, lines, strict=True))


TOKEN_LOST = "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms"


def formed(age: float, change: str = "") -> tuple[float, str]:
    return age, f"[TOTEM ] A new membership (1.{4000 - int(age):x}) was formed. Members{change}"


def link_lines(age: float, ids: str, state: str, link: int = 0) -> list[tuple[float, str]]:
    prefix = "link" if state == "down" else "rx"
    return [(age, f"[KNET  ] {prefix}: host: {number} link: {link} is {state}") for number in ids.split()]


def dropped_out(ids: str, *ages: float) -> list[tuple[float, str]]:
    """Return the corosync 3.1.9 log for peers that are lost for 10 s."""
    lines = []
    for age in ages:
        lines += [*link_lines(age + 6, ids, "down"), (age + 4, TOKEN_LOST), formed(age, f" left: {ids}")]
        lines += [*link_lines(age - 9, ids, "up"), formed(age - 10, f" joined: {ids}")]
    return lines


def missed_token(ids: str, *ages: float) -> list[tuple[float, str]]:
    """Return the log for peers that miss the token but return before a new membership is formed."""
    lines = []
    for age in ages:
        lines += [
            *link_lines(age + 2, ids, "down"),
            (age, TOKEN_LOST),
            *link_lines(age - 1, ids, "up"),
            formed(age - 1),
        ]
    return lines


async def test_repeated_node_loss_is_reported_after_rejoin(nodes: Nodes) -> None:
    for name, ids in {"node1": "2", "node2": "1 3", "node3": "2"}.items():
        nodes[name].doctor["journal"] = journal_of(*dropped_out(ids, 2500, 200, 100))
    found = {finding.code: finding for finding in await findings(nodes)}["lost-lately"]
    assert (found.node, found.severity, len(found.evidence)) == ("node2", Severity.WARNING, 3)
    remove_from_ring(nodes)
    assert "lost-lately" not in [result.code for result in await findings(nodes)], "a current error hides it"


async def test_missing_leave_messages_count_if_the_memberships_are_not_logged(nodes: Nodes) -> None:
    failed = "[TOTEM ] Failed to receive the leave message. failed: 2"
    for name in ("node1", "node3"):
        nodes[name].doctor["journal"] = logged(130, 100, 70, text=failed)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("lost-lately", "node2", Severity.WARNING)


async def test_clean_stop_without_leave_message_does_not_count_as_a_lost_node(nodes):
    nodes["node1"].doctor["journal"] = journal_of(*dropped_out("2", 70))
    assert codes(await findings(nodes)) == [("lost-lately", "node2")]
    nodes["node2"].doctor["journal"] = journal_of((77, "[SERV  ] Unloading all Corosync service engines."))
    assert not await findings(nodes)


async def test_node_that_rejoins_before_a_new_membership_forms_still_counts_as_lost(nodes: Nodes) -> None:
    for name, ids in {"node1": "2", "node2": "1 3", "node3": "2"}.items():
        nodes[name].doctor["journal"] = journal_of(*missed_token(ids, 100, 87, 74))
    [found] = await findings(nodes)
    assert (found.code, found.node, found.severity) == ("lost-lately", "node2", Severity.WARNING)
    assert len(found.evidence) == 3


async def test_token_loss_in_which_no_node_left_is_not_counted_as_a_departure(nodes: Nodes) -> None:
    for name in ("node1", "node3"):
        nodes[name].doctor["journal"] = journal_of(*dropped_out("2", 300), *missed_token("2", 100, 69))
    [found] = await findings(nodes)
    assert in_order(found.what, "dropped out of the cluster at", "2 times")


async def test_token_loss_is_not_blamed_on_a_link_that_failed_before_the_last_membership(nodes: Nodes) -> None:
    nodes["node1"].doctor["journal"] = journal_of(*link_lines(300, "2", "down"), formed(299), *missed_token("", 69))
    assert not await findings(nodes)


def logged(*ages: int, text: str) -> tuple[int, str]:
    """Return a journal in which corosync logged `text` at each of the ages, in seconds."""
    return journal_of(*((age, text) for age in ages))


async def test_frequent_restarts_are_reported(nodes: Nodes) -> None:
    for name, left in {"node1": "2", "node2": "1 3", "node3": "2"}.items():
        text = f"[TOTEM ] A new membership (1.1a) was formed. Members left: {left}"
        nodes[name].doctor["journal"] = logged(40, 30, 20, 10, text=text)
    [found] = await findings(nodes)
    assert (found.code, found.node, found.certain) == ("restarts", "node2", True)
    for node in nodes.values():
        node.doctor["journal"] = logged(
            900, 500, 10, text="[TOTEM ] A new membership (1.1a) was formed. Members left: 2"
        )
    assert not await findings(nodes), "occasional restarts are normal"


@pytest.mark.parametrize(
    ("ages", "severity"),
    [((33, 23, 13), Severity.WARNING), ((340, 220, 100), Severity.WARNING), ((3000, 2880, 2760), Severity.INFO)],
)
async def test_flapping_link_is_a_problem_until_it_has_stopped(nodes: Nodes, ages: tuple, severity: Severity) -> None:
    with_two_links(nodes)
    lines = [line for age in ages for line in (*link_lines(age, "2", "down", 1), *link_lines(age - 5, "2", "up", 1))]
    for name in ("node1", "node3"):
        nodes[name].doctor["journal"] = journal_of(*lines)
    found = {result.code: result for result in await findings(nodes, conf=conf_of(nodes["node1"]))}["link-flaps"]
    assert (found.node, found.links, found.severity) == ("node2", (1,), severity)


async def test_links_of_a_node_that_kept_leaving_are_not_flapping(nodes: Nodes) -> None:
    with_two_links(nodes)
    for name in ("node1", "node3"):
        nodes[name].doctor["journal"] = journal_of(*dropped_out("2", 80, 50, 20))
    assert "link-flaps" not in [result.code for result in await findings(nodes, conf=conf_of(nodes["node1"]))]


NAMES = ("node1", "node2", "node3", "node4")


def split(*parts: str) -> DiagnosisContext:
    """Return four knet nodes that reach each other only within a partition. "12" is node1 and node2."""
    entries = [f"node {{\n name: {name}\n nodeid: {name[-1]}\n ring0_addr: 10.0.0.{name[-1]}\n}}\n" for name in NAMES]
    conf = f"totem {{\n version: 2\n transport: knet\n}}\nnodelist {{\n{''.join(entries)}}}\n".encode()
    return build_context(
        Cluster("ring", tuple(Node(name, name) for name in NAMES)), [_node(name, parts) for name in NAMES], conf
    )


def _node(name: str, parts: tuple[str, ...]) -> NodeEvidence:
    reachable = {peer: any({name[-1], peer[-1]} <= set(part) for part in parts) for peer in NAMES if peer != name}
    links = tuple(LinkView(0, peer, connected=up) for peer, up in reachable.items())
    members = tuple(sorted([name, *(peer for peer, up in reachable.items() if up)]))
    later = {
        (int(peer[-1]), 0): {"tx_ping_packets": 4, "rx_ping_packets": 4 * up, "rx_pong_packets": 4 * up}
        for peer, up in reachable.items()
    }
    view = NodeView(name, reachable=True, taken_at=0.0, running=True, members=members, links=links)
    return NodeEvidence(
        name, view, counters={key: dict.fromkeys(counters, 0) for key, counters in later.items()}, counters_later=later
    )


def test_network_split_is_one_finding() -> None:
    errors = [result for result in findings_for(split("12", "34")) if result.severity is Severity.ERROR]
    [found] = [result for result in errors if result.code == "silent-drop"]
    assert (found.node, nodes_in(found.what)[:4]) == (None, list(NAMES))
    assert "unknown" not in [result.code for result in errors]


def test_unrelated_blocked_pairs_are_separate_findings() -> None:
    """node1 reaches all other nodes, and node4 reaches only node1."""
    found = [result.place for result in findings_for(split("123", "14")) if result.code == "silent-drop"]
    assert found == ["node2-node4", "node3-node4"]


def test_stop_command_suggested_for_split_brain_lists_all_nodes_of_the_partition() -> None:
    """A node that the command omitted could continue to write."""
    names = tuple(f"n{number:02}" for number in range(12))
    views = [NodeView(name, reachable=True, taken_at=0.0, running=True, quorate=True) for name in names]
    sides = {name: names[:9] if name in names[:9] else names[9:] for name in names}
    nodes = [
        NodeEvidence(view.name, replace(view, members=sides[view.name], ring_id=sides[view.name][0])) for view in views
    ]
    found = findings_for(build_context(Cluster("ring", tuple(Node(name, name) for name in names)), nodes, None))
    assert found[0].code == "split-brain"
    assert in_order(found[0].remedies[0].manual, f"`corotui stop {' '.join(names[:9])}`", "`corotui stop n09 n10 n11`")


async def test_forced_quorum_is_reported_after_the_missing_nodes(nodes: dict[str, RecordedNode]) -> None:
    nodes["node1"].alone(quorate=True)
    nodes["node1"].change("ring", "quorumtool", "Expected votes:   3", "Expected votes:   1")
    nodes["node1"].change("ring", "cmap", "ev_barrier (u32) = 3", "ev_barrier (u32) = 1")
    nodes["node2"].stopped()
    nodes["node3"].stopped()
    assert [finding.code for finding in await findings(nodes)] == ["daemon-stopped", "quorum-forced"]
