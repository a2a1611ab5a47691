"""Situations in which the evidence of a network check holds, but its obvious explanation is false."""

import time
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from corotui.cluster.basis import SEEN, BasisKind, inferred
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.network_probe import with_probe
from corotui.diagnosis.doctor.assess.path_hints import with_local_suspect
from corotui.monitor.quorum_device.qdevice import QdeviceReport, find_qdevice_faults
from tests.support.doctor_assertions import context_of, nodes_in, numbers_in
from tests.support.recorded_evidence import RecordedNode, cut_off, findings

Nodes = dict[str, RecordedNode]

REJECTED = "Packet rejected from 10.77.3.{}:5405"
FLAPS = Finding(Severity.WARNING, "link-flaps", "Link 0 keeps failing.", "node2", links=(0,), basis=SEEN)
NETEM = "qdisc netem 8001: dev eth0 root refcnt 2 limit 1000 loss 10%"


@pytest.fixture
def node3(nodes: Nodes) -> RecordedNode:
    """Return node3, whose packets a switch drops."""
    cut_off(nodes)
    nodes["node1"].hears(node2=True, node3=False)
    nodes["node2"].hears(node1=True, node3=False)
    nodes["node3"].hears(node1=False, node2=False)
    return nodes["node3"]


def keep_logging(nodes: Iterable[RecordedNode], message: str) -> None:
    now = int(time.time())
    for node in nodes:
        times = [datetime.fromtimestamp(now - age, UTC).isoformat() for age in range(8, -1, -1)]
        lines = [f"{at} {node.node} corosync[2996]:   [KNET  ] rx: {message}" for at in times]
        node.doctor["journal"] = (0, "\n".join(lines))
        node.doctor["loaded"] = (0, f"now {now}\nstarted corosync 2996 {now - 3600}\n")


def chain(kind: str, rule: str) -> str:
    return f"table ip t {{\n\tchain c {{\n\t\ttype {kind} priority 0; policy accept;\n\t\t{rule}\n\t}}\n}}\n# rc 0"


async def finding_of(nodes: Nodes, code: str) -> Finding:
    [found] = [finding for finding in await findings(nodes) if finding.code == code]
    return found


async def test_logged_error_about_another_sender_is_not_attached_to_a_failing_path(nodes: Nodes) -> None:
    keep_logging([nodes["node2"]], REJECTED.format(33))
    assert with_local_suspect(await context_of(nodes), FLAPS) == FLAPS


async def test_setting_on_a_failing_path_is_only_evidence(nodes: Nodes) -> None:
    nodes["node2"].doctor["queues"] = (0, NETEM)
    described = with_local_suspect(await context_of(nodes), FLAPS)
    assert [item.node for item in described.evidence] == ["node2"]
    assert replace(described, evidence=()) == FLAPS


@pytest.mark.parametrize(
    "finding", [replace(FLAPS, links=(1,)), replace(FLAPS, severity=Severity.INFO)], ids=["other link", "over"]
)
async def test_setting_is_not_evidence_for_another_link_or_time(nodes: Nodes, finding: Finding) -> None:
    nodes["node2"].doctor["queues"] = (0, NETEM)
    assert with_local_suspect(await context_of(nodes), finding) == finding


async def test_packets_of_a_stranger_are_not_a_suspect_for_a_silent_drop(nodes: Nodes, node3: RecordedNode) -> None:
    keep_logging([node3], REJECTED.format(44))
    drop = await finding_of(nodes, "silent-drop")
    assert "10.77.3.44" not in " ".join([drop.what, *(item.text for item in drop.evidence)])
    assert "tcpdump" in drop.basis.test


@pytest.mark.parametrize(("rule", "is_certain"), [("meta mark 0x00000007", False), ("udp dport 5405", True)])
async def test_isolation_does_not_prove_that_an_unknown_rule_matches(nodes, node3, rule, is_certain):
    node3.facts["nftables"] = chain("filter hook input", f"{rule} counter packets 48 bytes 5312 drop")
    assert (await finding_of(nodes, "host-firewall")).certain is is_certain


@pytest.mark.parametrize(("address", "code"), [("192.0.2.9", "silent-drop"), ("10.77.3.3", "host-firewall")])
async def test_nat_rule_counts_only_for_the_address_of_the_link(nodes, node3, address, code):
    node3.facts["nftables"] = chain("nat hook prerouting", f"ip daddr {address} udp dport 5405 dnat to 172.17.0.2")
    assert [finding.code for finding in await findings(nodes)] == [code]


@pytest.mark.parametrize(
    ("action", "kind"),
    [("masquerade", BasisKind.INFERRED), ("snat to 10.9.9.9", BasisKind.INFERRED), ("snat to 10.77.3.44", "seen")],
)
async def test_nat_rule_explains_a_foreign_source_only_if_it_has_that_address(nodes, node3, action, kind):
    keep_logging([nodes["node1"], nodes["node2"]], REJECTED.format(44))
    node3.facts["nftables"] = chain("nat hook postrouting", f'oifname "eth0" {action}')
    assert (await finding_of(nodes, "source-address")).basis.kind == kind


async def test_undecrypted_packets_without_a_sender_are_not_attributed_to_a_node(nodes, node3):
    keep_logging([nodes["node1"]], "Digest does not match")
    assert nodes_in((await finding_of(nodes, "packets-undecrypted")).what) == ["node1"]


@pytest.mark.parametrize(("network", "is_quoted"), [("192.0.2.0/24", False), ("10.77.3.0/24", True)])
async def test_policy_rule_is_quoted_only_for_its_destination(nodes, node3, network, is_quoted):
    node3.routes = (
        f"RTNETLINK answers: Network is unreachable\nCommand failed -:2\n32765:\tfrom all to {network} blackhole\n"
    )
    assert (network in (await finding_of(nodes, "route-missing")).what) is is_quoted


async def test_proxy_arp_of_a_node_is_not_called_a_duplicate_mac_address(nodes: Nodes, node3: RecordedNode) -> None:
    nodes["node1"].routes = "10.77.3.3 dev eth0 lladdr 02:c0:00:03:00:02 REACHABLE"
    assert "same MAC" not in (await finding_of(nodes, "mac-twice")).what


async def test_outdated_neighbor_entry_is_not_called_another_host(nodes: Nodes, node3: RecordedNode) -> None:
    nodes["node1"].routes = "10.77.3.3 dev eth0 lladdr 52:54:00:aa:bb:cc STALE"
    assert "host" not in (await finding_of(nodes, "address-twice")).what


async def test_old_drops_of_a_queue_are_reported_as_a_count(nodes: Nodes) -> None:
    queue = "qdisc tbf 8001: dev eth0 root refcnt 2 rate 4Kbit burst 1540b lat 50ms \n"
    nodes["node3"].doctor["queues"] = (0, f"{queue} Sent 9000 bytes 60 pkt (dropped 40, overlimits 90 requeues 0) \n")
    assert numbers_in((await finding_of(nodes, "queue-drops")).what) == [40]


async def test_tracking_table_with_free_entries_is_not_called_full(nodes: Nodes) -> None:
    path = "/proc/sys/net/netfilter/nf_conntrack"
    nodes["node3"].doctor["kernel-network"] = (0, f"{path}_count:995\n{path}_max:1000")
    assert numbers_in((await finding_of(nodes, "conntrack-full")).what) == [99]


async def test_cpu_quota_that_a_later_file_removes_is_not_reported(nodes: Nodes) -> None:
    folder = "/etc/systemd/system/corosync.service.d"
    nodes["node3"].doctor["drop-ins"] = (0, f"{folder}/10.conf: CPUQuota=5%\n{folder}/20.conf: CPUQuota=")
    assert await findings(nodes) == ()


def test_probe_does_not_make_the_location_of_a_drop_certain() -> None:
    drop = Finding(Severity.ERROR, "silent-drop", "No packets arrive.", "node3", basis=inferred("Capture them."))
    slow = Finding(Severity.WARNING, "slow-network", "The link is slow.", "node3", basis=SEEN)
    assert with_probe([drop], [slow], 5.0)[0].basis == drop.basis


def test_probe_of_another_link_is_not_evidence() -> None:
    down = Finding(Severity.WARNING, "link-down", "Link 0 is down.", "node3", links=(0,), basis=SEEN)
    lost = Finding(Severity.WARNING, "packets-lost", "Link 1 loses packets.", "node3", links=(1,), basis=SEEN)
    assert with_probe([down], [lost], 90.0) == (down,)


def test_node_that_did_not_answer_is_not_said_to_reach_qnetd() -> None:
    refused = QdeviceReport("node1", "qnetd", model="net", unreachable="Connection refused")
    [alone] = find_qdevice_faults([refused], "db", ["node1"])
    [found] = find_qdevice_faults([refused, QdeviceReport("node2", error="no answer")], "db", ["node1"])
    assert found.why == alone.why
