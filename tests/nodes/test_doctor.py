"""Faults on practice nodes: each fault takes effect, the doctor diagnoses and fixes it, and `heal` removes it.

`python -m tests.bench.doctor_table` runs the same check for every fault.
"""

import asyncio
import socket
import subprocess
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace

import pytest

from corotui import practice as practice_clusters
from corotui.cluster.finding import TOOL_HUNG, TRANSIENT_CODES, Remedy, Severity
from corotui.diagnosis.doctor.checks.daemon import SLOW_NODE
from corotui.diagnosis.doctor.checks.instability import RECENTLY_LOST
from corotui.diagnosis.doctor.examine import examine
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.query import query_ring
from corotui.practice import PracticeCluster, instances, network, nspawn
from corotui.ssh.fanout import Shells
from tests.support.nodes.doctor import diagnosed, fix, opened
from tests.support.nodes.ring_setup import AUTHKEY, CONF, inside, members, picture, wait_for_members

pytestmark = pytest.mark.nodes

VICTIM = "node2"


@dataclass(frozen=True)
class Symptoms:
    """The symptoms of an active fault: the number of members that each node sees, and corosync's exit code."""

    members: dict[str, int] = field(default_factory=dict)
    exit_code: int | None = None
    check: Callable[[PracticeCluster], object] = lambda practice: None
    left_by_fix: str | None = None
    """A line that the doctor's fix adds to the node's `picture`."""


ALONE = {"node1": 2, VICTIM: 1, "node3": 2}
GONE = {"node1": 2, VICTIM: 0, "node3": 2}


def _two_keys(practice: PracticeCluster) -> None:
    keys = {inside(practice, node.name, f"sha256sum {AUTHKEY}") for node in practice.nodes}
    assert len(keys) == 2


def _ssh_still_responds(practice: PracticeCluster) -> None:
    assert practice.node(VICTIM).host not in inside(practice, VICTIM, "ip -br addr")
    assert nspawn.answers_ssh(practice.node(VICTIM).host)


def _host_is_down(practice: PracticeCluster) -> None:
    with pytest.raises(OSError, match=r"timed out|No route"):  # "connection refused" would mean that the host is up
        socket.create_connection((practice.node(VICTIM).host, 22), timeout=1)


def _runs_outside_service(practice: PracticeCluster) -> None:
    assert inside(practice, VICTIM, "pidof corosync").split()
    assert inside(practice, VICTIM, "systemctl is-active corosync || true") == "failed"


def _stopped(practice: PracticeCluster) -> None:
    assert "T (stopped)" in inside(practice, VICTIM, "grep State /proc/$(pidof corosync)/status")


def _bridge_drops_packets(practice: PracticeCluster) -> None:
    found = instances.load(practice.name)
    assert found is not None
    tables = {network.fault_table(found, item.fault, item.node) for item in found.faults}
    peer = practice.node(VICTIM).host
    inside(practice, "node1", f"bash -c 'head -c 1000 /dev/zero >/dev/udp/{peer}/5405'")
    deadline = time.monotonic() + 30
    while not any("counter packets" in line and "packets 0 " not in line for line in _rules(tables)):
        assert time.monotonic() < deadline, "no packet matched the bridge's drop rules"
        time.sleep(0.1)


def _rules(tables: set[str]) -> list[str]:
    words = ["nft", "list", "table", "bridge", *tables]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()


def _other_token(practice: PracticeCluster) -> None:
    for node in practice.nodes:
        token = inside(practice, node.name, "corosync-cmapctl -g runtime.config.totem.token").split()[-1]
        assert (token == "7650") == (node.name == VICTIM)  # 7000 plus token_coefficient for the third node


EXPECTED = {
    "host-firewall": Symptoms(ALONE),
    "host-firewall-out": Symptoms(ALONE),
    "security-group": Symptoms(ALONE, check=_bridge_drops_packets),
    "pair-cut": Symptoms(check=_bridge_drops_packets),
    "packet-loss": Symptoms(check=_bridge_drops_packets),
    "packet-size": Symptoms(check=_bridge_drops_packets),
    "address-gone": Symptoms(ALONE, check=_ssh_still_responds),
    "node-off": Symptoms({"node1": 2, "node3": 2}, check=_host_is_down),
    "name-on-loopback": Symptoms(ALONE),
    "authkey-differs": Symptoms(ALONE, check=_two_keys),
    "conf-differs": Symptoms(check=_other_token),
    "not-in-nodelist": Symptoms(GONE, exit_code=8, left_by_fix=f"644 root {CONF}.corotui-previous"),
    "conf-refused": Symptoms(GONE, exit_code=8, left_by_fix=f"644 root {CONF}.corotui-previous"),
    "log-directory-missing": Symptoms(GONE, exit_code=7, left_by_fix="cluster"),
    "state-dir-read-only": Symptoms(GONE, exit_code=21),
    "library-missing": Symptoms(GONE, exit_code=127),
    "daemon-stopped": Symptoms(GONE),
    "daemon-hung": Symptoms({"node1": 2, "node3": 2}, check=_stopped),
    "daemon-frozen": Symptoms(),
    "firewall-ingress": Symptoms(ALONE),
    "already-running": Symptoms(exit_code=18, check=_runs_outside_service),
    "majority-lost": Symptoms({"node1": 0, VICTIM: 1, "node3": 0}),
}


@asynccontextmanager
async def injected(ring: PracticeCluster, fault: str) -> AsyncIterator[Shells]:
    """Inject a fault and check its symptoms. On exit, heal it and check that the nodes are restored."""
    before, expected = picture(ring), EXPECTED[fault]
    practice_clusters.inject(fault, VICTIM, name=ring.name)
    expected.check(ring)
    wait_for_members(ring, expected.members)
    if expected.exit_code is not None:
        status = inside(ring, VICTIM, "systemctl show corosync -p ExecMainStatus --value")
        assert int(status) == expected.exit_code
    async with opened(ring) as shells:
        yield shells
    healed = practice_clusters.heal(name=ring.name)
    assert [(item.fault, item.node) for item in healed] == [(fault, VICTIM)]
    assert {node.name: members(ring, node.name) for node in ring.nodes} == {"node1": 3, "node2": 3, "node3": 3}
    for node, now in picture(ring).items():
        lines, earlier = now.splitlines(), before[node].splitlines()
        if expected.left_by_fix in lines and expected.left_by_fix not in earlier:
            lines.remove(expected.left_by_fix)
        if fault == "name-on-loopback":  # its fix moves the node's line to the end of /etc/hosts
            lines, earlier = sorted(lines), sorted(earlier)
        assert lines == earlier, node


async def wait_until_healthy(practice: PracticeCluster, shells: Shells, *, limit: float = 180.0) -> None:
    """Wait until all nodes are members and all links are up."""
    names = [node.name for node in practice.nodes]
    deadline = time.monotonic() + limit
    while not (ring := await query_ring(shells, ExpectedRing(tuple(names)))).healthy:
        assert time.monotonic() < deadline, ring.findings
        await asyncio.sleep(0.5)


async def assert_no_faults(practice: PracticeCluster, shells: Shells) -> None:
    """Allow only findings caused by load on the test machine or by faults that earlier tests injected."""
    found = (await examine(shells, cluster=Directory.open(practice.directory).read_cluster(), conf=None)).findings
    assert {finding.code for finding in found} <= {SLOW_NODE, TOOL_HUNG, RECENTLY_LOST}, found


async def wait_until_stops_are_past(practice: PracticeCluster) -> None:
    """Earlier tests stop the shared nodes, and the doctor rightly reports several stops within a minute."""
    query = 'date -d "$(systemctl show corosync -p ActiveEnterTimestamp --value)" +%s'
    started = max(int(inside(practice, node.name, query)) for node in practice.nodes)
    await asyncio.sleep(max(0.0, started + 62 - time.time()))


@pytest.mark.core
async def test_healthy_cluster_has_no_findings(ring: PracticeCluster) -> None:
    async with opened(ring) as shells:
        await wait_until_healthy(ring, shells)
        await wait_until_stops_are_past(ring)
        await assert_no_faults(ring, shells)


async def test_doctor_reports_only_transient_findings_after_restart(ring: PracticeCluster) -> None:
    async with opened(ring) as shells:
        await wait_until_healthy(ring, shells)
        await wait_until_stops_are_past(ring)
        inside(ring, VICTIM, "systemctl restart corosync")
        found = (await examine(shells, cluster=Directory.open(ring.directory).read_cluster(), conf=None)).findings
        codes = {finding.code for finding in found} - {RECENTLY_LOST}
        assert codes <= TRANSIENT_CODES, "the membership may form slowly on a busy machine"
        await wait_until_healthy(ring, shells)


LOG_FILE = "/var/log/corosync-test.log"
LOGS = f"journalctl --sync; journalctl -q --no-pager -t corosync; cat {LOG_FILE}"


@pytest.mark.parametrize(
    ("added", "exit_code", "reason"),
    [
        pytest.param("", 0, "", id="valid"),
        pytest.param("nonsense\n", 8, f"{CONF}:5:", id="syntax-error"),
        pytest.param("totem {\nkeyfile: /etc/corosync/absent\n}\n", 8, "/etc/corosync/absent", id="no-key"),
        pytest.param("logging {\nlogfile: /absent/corosync.log\n}\n", 7, "/absent/corosync.log", id="no-log"),
    ],
)
async def test_corosync_config_test_reports_its_result_without_writing_to_logs(
    ring: PracticeCluster, added: str, exit_code: int, reason: str
) -> None:
    original = inside(ring, VICTIM, f"cat {CONF}") + "\n"
    logging = f"logging {{\nto_stderr: no\nto_logfile: yes\n}}\n{added}"
    log_file = "" if "logfile" in added else f"logging {{\nlogfile: {LOG_FILE}\n}}\n"
    inside(ring, VICTIM, f"systemctl stop corosync; : >{LOG_FILE}; cat >{CONF}", stdin=logging + log_file + original)
    try:
        before = inside(ring, VICTIM, LOGS)
        async with opened(ring) as shells:
            result = await examine(shells, cluster=Directory.open(ring.directory).read_cluster(), conf=None)
        test = next(node.conf_test for node in result.nodes if node.name == VICTIM)
        assert test is not None
        assert test.code == exit_code
        assert reason in test.text
        assert inside(ring, VICTIM, LOGS) == before
        inside(ring, VICTIM, "logger -t corosync syslog-still-works")
        assert "syslog-still-works" in inside(ring, VICTIM, LOGS).removeprefix(before)
    finally:
        inside(ring, VICTIM, f"rm {LOG_FILE}; cat >{CONF}; systemctl start corosync", stdin=original)
        wait_for_members(ring, {node.name: 3 for node in ring.nodes})


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("host-firewall", "host-firewall"),
        ("host-firewall-out", "host-firewall-out"),
        ("name-on-loopback", "name-on-loopback"),
        ("authkey-differs", "authkey-differs"),
        ("not-in-nodelist", "not-in-nodelist"),
        ("conf-refused", "conf-refused"),
        ("log-directory-missing", "log-directory-missing"),
        ("daemon-stopped", "daemon-stopped"),
        ("daemon-hung", "daemon-hung"),
        ("daemon-frozen", "daemon-hung"),
        ("firewall-ingress", "host-firewall"),
        ("already-running", "already-running"),
    ],
)
async def test_fault_on_one_node_is_diagnosed_and_fixed(ring: PracticeCluster, fault: str, code: str) -> None:
    async with injected(ring, fault) as shells:
        found = await diagnosed(ring, shells, code)
        assert (found.node, found.severity) == (VICTIM, Severity.ERROR)
        assert len(found.evidence) > (0 if fault == "name-on-loopback" else 1)
        await fix(ring, found)
        await wait_until_healthy(ring, shells)


async def test_hung_corosync_is_killed_and_started_again(ring: PracticeCluster) -> None:
    """The doctor itself resumes a suspended daemon, so this test supplies the remedy for a daemon that is stuck."""
    async with injected(ring, "daemon-hung") as shells:
        found = await diagnosed(ring, shells, "daemon-hung")
        hung = inside(ring, VICTIM, "pidof corosync")
        restart = Remedy("restart", VICTIM, starts_corosync=True, kills_corosync=True)
        await fix(ring, replace(found, remedies=(restart,)))
        assert inside(ring, VICTIM, "pidof corosync") != hung
        await wait_until_healthy(ring, shells)


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("security-group", "silent-drop"),
        ("address-gone", "address-gone"),
        ("node-off", "node-unreachable"),
        ("state-dir-read-only", "state-directory"),
    ],
)
async def test_fault_without_automatic_fix_has_manual_steps(ring: PracticeCluster, fault: str, code: str) -> None:
    async with injected(ring, fault) as shells:
        found = await diagnosed(ring, shells, code)
    assert found.node == VICTIM
    assert all(remedy.manual and not remedy.commands for remedy in found.remedies)


@pytest.mark.parametrize("fault", ["packet-loss", "packet-size", "library-missing"])
async def test_fault_is_injected_and_healed_completely(ring: PracticeCluster, fault: str) -> None:
    async with injected(ring, fault):
        assert [item.fault for item in practice_clusters.status(ring.name).faults] == [fault]


async def test_doctor_names_both_nodes_if_traffic_between_two_nodes_is_dropped(ring: PracticeCluster) -> None:
    async with injected(ring, "pair-cut") as shells:
        found = await diagnosed(ring, shells, "silent-drop")
    assert (found.node, found.place) == (None, "node2-node3")


async def test_differing_conf_on_cluster_member_is_a_warning(ring: PracticeCluster) -> None:
    async with injected(ring, "conf-differs") as shells:
        await wait_until_healthy(ring, shells)
        found = await diagnosed(ring, shells, "conf-differs")
        assert (found.node, found.severity) == (VICTIM, Severity.WARNING)
        assert "corotui pull" in found.remedies[0].manual


@pytest.mark.core
async def test_quorum_loss_is_reported_and_fixed_with_its_cause(ring: PracticeCluster) -> None:
    async with injected(ring, "majority-lost") as shells:
        found = await diagnosed(ring, shells, "daemon-stopped")
        status = await query_ring(shells, ExpectedRing(tuple(node.name for node in ring.nodes)))
        [lost] = [finding for finding in status.findings if finding.code == "majority-lost"]
        cluster = Directory.open(ring.directory).read_cluster()
        findings = (await examine(shells, cluster=cluster, conf=None)).findings
        assert [item.what for item in findings if item.cause == found.key] == [lost.what]
        assert {remedy.node for remedy in found.chosen_remedies} == {"node1", "node3"}
        await fix(ring, found)
        await wait_until_healthy(ring, shells)
