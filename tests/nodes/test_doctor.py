"""Faults on a real ring: each is what it says, the doctor names it and mends what it can, and `heal` leaves nothing.

`python -m tests.bench.doctor_table` does the same with every fault.
"""

from __future__ import annotations

import asyncio
import socket
import subprocess
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import pytest

from corotui import practice as practice_clusters
from corotui import remedies
from corotui.cluster.finding import TOOL_HUNG, TRANSIENT_CODES, Severity
from corotui.directory import Directory
from corotui.doctor import examine
from corotui.doctor.causes.daemon import SLOW_NODE
from corotui.doctor.causes.quorum import LOST_LATELY
from corotui.practice import PracticeCluster, instances, network, nspawn
from corotui.ring.expected import ExpectedRing
from corotui.ring.query import query_ring
from corotui.ssh.fanout import Shells
from tests.support.nodes.doctor import diagnosed, opened
from tests.support.nodes.ring_setup import AUTHKEY, CONF, inside, members, picture, wait_for_members

pytestmark = pytest.mark.nodes

VICTIM = "node2"


@dataclass(frozen=True)
class Seen:
    """What shows that a fault is in force: members that nodes count at last, corosync's exit code on the victim."""

    members: dict[str, int] = field(default_factory=dict)
    exit_code: int | None = None
    check: Callable[[PracticeCluster], object] = lambda practice: None
    left_by_fix: str | None = None
    """The line that the doctor's fix adds to the picture of a node."""


ALONE = {"node1": 2, VICTIM: 1, "node3": 2}
GONE = {"node1": 2, VICTIM: 0, "node3": 2}


def _two_keys(practice: PracticeCluster) -> None:
    keys = {inside(practice, node.name, f"sha256sum {AUTHKEY}") for node in practice.nodes}
    assert len(keys) == 2


def _ssh_still_greets(practice: PracticeCluster) -> None:
    assert practice.node(VICTIM).host not in inside(practice, VICTIM, "ip -br addr")
    assert nspawn.answers_ssh(practice.node(VICTIM).host)


def _nothing_answers(practice: PracticeCluster) -> None:
    with pytest.raises(OSError, match=r"timed out|No route"):  # not that the port refuses
        socket.create_connection((practice.node(VICTIM).host, 22), timeout=1)


def _two_run(practice: PracticeCluster) -> None:
    assert inside(practice, VICTIM, "pidof corosync").split()
    assert inside(practice, VICTIM, "systemctl is-active corosync || true") == "failed"


def _stopped(practice: PracticeCluster) -> None:
    assert "T (stopped)" in inside(practice, VICTIM, "grep State /proc/$(pidof corosync)/status")


def _the_wire_drops(practice: PracticeCluster) -> None:
    found = instances.load(practice.name)
    assert found is not None
    tables = {network.fault_table(found, item.fault, item.node) for item in found.faults}
    peer = practice.node(VICTIM).host
    inside(practice, "node1", f"bash -c 'head -c 1000 /dev/zero >/dev/udp/{peer}/5405'")
    deadline = time.monotonic() + 30
    while not any("counter packets" in line and "packets 0 " not in line for line in _rules(tables)):
        assert time.monotonic() < deadline, "no packet met the rules on the wire"
        time.sleep(0.1)


def _rules(tables: set[str]) -> list[str]:
    words = ["nft", "list", "table", "bridge", *tables]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()


def _other_token(practice: PracticeCluster) -> None:
    for node in practice.nodes:
        token = inside(practice, node.name, "corosync-cmapctl -g runtime.config.totem.token").split()[-1]
        assert (token == "7650") == (node.name == VICTIM)  # 7000, and 650 for the third node


EXPECTED = {
    "host-firewall": Seen(ALONE),
    "host-firewall-out": Seen(ALONE),
    "security-group": Seen(ALONE, check=_the_wire_drops),
    "pair-cut": Seen(check=_the_wire_drops),
    "packet-loss": Seen(check=_the_wire_drops),
    "packet-size": Seen(check=_the_wire_drops),
    "address-gone": Seen(ALONE, check=_ssh_still_greets),
    "node-off": Seen({"node1": 2, "node3": 2}, check=_nothing_answers),
    "name-on-loopback": Seen(ALONE),
    "authkey-differs": Seen(ALONE, check=_two_keys),
    "conf-differs": Seen(check=_other_token),
    "not-in-nodelist": Seen(GONE, exit_code=8, left_by_fix=f"644 root {CONF}.corotui-previous"),
    "conf-refused": Seen(GONE, exit_code=8, left_by_fix=f"644 root {CONF}.corotui-previous"),
    "log-directory-missing": Seen(GONE, exit_code=7, left_by_fix="cluster"),
    "state-dir-read-only": Seen(GONE, exit_code=21),
    "library-missing": Seen(GONE, exit_code=127),
    "daemon-stopped": Seen(GONE),
    "daemon-hung": Seen({"node1": 2, "node3": 2}, check=_stopped),
    "daemon-frozen": Seen(),
    "firewall-ingress": Seen(ALONE),
    "already-running": Seen(exit_code=18, check=_two_run),
    "majority-lost": Seen({"node1": 0, VICTIM: 1, "node3": 0}),
}


@asynccontextmanager
async def in_force(ring: PracticeCluster, fault: str) -> AsyncIterator[Shells]:
    """The fault is what it says while the block begins, and afterwards `heal` leaves nothing of it."""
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


async def whole(practice: PracticeCluster, shells: Shells, *, limit: float = 180.0) -> None:
    """Until every node is in one ring and every link is up."""
    names = [node.name for node in practice.nodes]
    deadline = time.monotonic() + limit
    while not (ring := await query_ring(shells, ExpectedRing(tuple(names)))).healthy:
        assert time.monotonic() < deadline, ring.findings
        await asyncio.sleep(0.5)


async def assert_nothing_wrong(practice: PracticeCluster, shells: Shells) -> None:
    """Other work may starve the nodes: then the doctor says so. What was injected before has hurt the ring."""
    found = (await examine(shells, cluster=Directory.open(practice.directory).read_cluster(), conf=None)).findings
    assert {finding.code for finding in found} <= {SLOW_NODE, TOOL_HUNG, LOST_LATELY}, found


async def test_a_healthy_ring_has_nothing_wrong(ring: PracticeCluster) -> None:
    async with opened(ring) as shells:
        await whole(ring, shells)
        await assert_nothing_wrong(ring, shells)


async def test_the_first_look_after_a_start_blames_nobody(ring: PracticeCluster) -> None:
    async with opened(ring) as shells:
        await whole(ring, shells)
        inside(ring, VICTIM, "systemctl restart corosync")
        found = (await examine(shells, cluster=Directory.open(ring.directory).read_cluster(), conf=None)).findings
        codes = {finding.code for finding in found} - {LOST_LATELY}
        assert codes <= TRANSIENT_CODES, "a busy machine may form its ring later"
        await whole(ring, shells)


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
async def test_config_test_reports_its_result_without_writing_to_logs(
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
async def test_a_fault_of_one_node_is_named_and_fixed(ring: PracticeCluster, fault: str, code: str) -> None:
    async with in_force(ring, fault) as shells:
        found = await diagnosed(ring, shells, code)
        assert (found.node, found.severity) == (VICTIM, Severity.ERROR)
        assert len(found.evidence) > (0 if fault == "name-on-loopback" else 1)
        done = await remedies.run_remedies(found.remedies, shells)
        assert all(item.ok for item in done), done
        await whole(ring, shells)


@pytest.mark.parametrize(
    ("fault", "code"),
    [
        ("security-group", "silent-drop"),
        ("address-gone", "address-gone"),
        ("node-off", "node-unreachable"),
        ("state-dir-read-only", "state-directory"),
    ],
)
async def test_what_only_a_person_can_mend_is_named(ring: PracticeCluster, fault: str, code: str) -> None:
    async with in_force(ring, fault) as shells:
        found = await diagnosed(ring, shells, code)
    assert found.node == VICTIM
    assert all(remedy.manual and not remedy.commands for remedy in found.remedies)


@pytest.mark.parametrize("fault", ["packet-loss", "packet-size", "library-missing"])
async def test_a_fault_shows_and_leaves_nothing(ring: PracticeCluster, fault: str) -> None:
    async with in_force(ring, fault):
        assert [item.fault for item in practice_clusters.status(ring.name).faults] == [fault]


async def test_a_pair_that_is_apart_is_named_as_a_pair(ring: PracticeCluster) -> None:
    async with in_force(ring, "pair-cut") as shells:
        found = await diagnosed(ring, shells, "silent-drop")
    assert (found.node, found.place) == (None, "node2-node3")


async def test_another_configuration_that_still_forms_a_ring_is_a_warning(ring: PracticeCluster) -> None:
    async with in_force(ring, "conf-differs") as shells:
        await whole(ring, shells)
        found = await diagnosed(ring, shells, "conf-differs")
        assert (found.node, found.severity) == (VICTIM, Severity.WARNING)
        assert "corotui pull" in found.remedies[0].manual


async def test_a_lost_majority_is_told_with_its_cause_and_fixed_with_it(ring: PracticeCluster) -> None:
    async with in_force(ring, "majority-lost") as shells:
        found = await diagnosed(ring, shells, "daemon-stopped")
        assert "no quorum" in found.why
        assert {remedy.node for remedy in found.chosen_remedies} == {"node1", "node3"}
        done = await remedies.run_remedies(found.chosen_remedies, shells)
        assert all(item.ok for item in done), done
        await whole(ring, shells)
