"""Tests for the simulated BMCs of practice nodes, with the real ipmitool in a node's network namespace."""

import os
import subprocess
import time
from dataclasses import replace

import pytest

from corotui import practice as practice_clusters
from corotui.errors import RefusedError
from corotui.practice import PracticeCluster, Shape, instances, nspawn, processes
from corotui.practice.power import POWER_ON_DELAY
from corotui.practice.subprocesses import run
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.traces import of_instance

pytestmark = pytest.mark.nodes

BOOT_ID = "cat /proc/sys/kernel/random/boot_id"


def power(practice: PracticeCluster, target: str, action: str, *options: str, source: str = "node1") -> str | None:
    """Send a power command to the target's BMC. Return the last word of the reply, or None if the command failed."""
    namespace = ["nsenter", f"--net=/run/netns/corotui-{practice.name}-{source}", "--"]
    login = ["-H", practice.node(target).bmc, "-U", "admin", "-f", str(practice.bmc_password_file)]
    done = run([*namespace, "ipmitool", "-I", "lanplus", *login, *options, "power", action], check=False)
    return done.stdout.decode().split()[-1] if done.returncode == 0 else None


def gets_reply(practice: PracticeCluster, source: str, target: str) -> bool:
    """True if the target's BMC responds to the source. Unlike ipmitool, this gives up quickly."""
    ping = r"printf '\6\0\377\6\0\0\21\276\200\0\0\0' >&3"
    script = f"exec 3<>/dev/udp/{practice.node(target).bmc}/623; {ping}; read -r -n 1 -t 0.5 <&3"
    return practice_clusters.execute(practice.name, source, ["bash", "-c", script]).returncode == 0


def powered_on(practice: PracticeCluster) -> list[str]:
    status = practice_clusters.status(practice.name)
    assert status is not None
    return [activity.node.name for activity in status.nodes if activity.running]


def check_login(practice: PracticeCluster) -> None:
    assert practice.bmc_password_file is not None
    assert practice.bmc_password_file.stat().st_mode & 0o777 == 0o600
    assert not practice.bmc_password_file.is_relative_to(practice.directory)
    assert power(practice, "node2", "status") == "on"
    assert power(practice, "node2", "status", "-I", "lan") is None
    assert power(practice, "node2", "status", "-C", "0", "-N", "1", "-R", "1") is None
    login = ["-H", practice.node("node2").bmc, "-U", "admin", "-f", str(practice.bmc_password_file)]
    done = subprocess.run(["ipmitool", "-I", "lanplus", *login, "power", "status"], capture_output=True, check=True)
    assert done.stderr == b""  # ipmitool prints a warning after it has waited in vain for the list of cipher suites


def check_power_cycle(practice: PracticeCluster) -> None:
    boot_id = inside(practice, "node2", BOOT_ID)
    assert power(practice, "node2", "off")
    assert power(practice, "node2", "status") == "off"
    assert powered_on(practice) == ["node1"]
    with pytest.raises(RefusedError):
        practice_clusters.execute(practice.name, "node2", ["true"])
    began = time.monotonic()
    assert power(practice, "node2", "on")
    assert power(practice, "node2", "status") == "on"
    record = instances.load(practice.name)
    assert record is not None
    nspawn.wait_for_ssh(record, ["node2"])
    assert time.monotonic() - began > POWER_ON_DELAY - 0.5
    assert inside(practice, "node2", BOOT_ID) != boot_id


def check_faults(practice: PracticeCluster) -> None:
    for fault, node in (("bmc-swapped", "node1"), ("power-stays-off", "node2"), ("bmc-password-changed", "node2")):
        practice_clusters.inject(fault, node, name=practice.name)
    assert power(practice, "node2", "status") is None
    assert power(practice, "node1", "off")
    assert power(practice, "node1", "on")
    assert power(practice, "node1", "status") == "off"
    assert powered_on(practice) == ["node1"]
    practice_clusters.heal(name=practice.name)
    assert powered_on(practice) == ["node1", "node2"]
    assert power(practice, "node2", "status") == "on"

    practice_clusters.inject("bmc-unreachable", "node1", name=practice.name)
    assert gets_reply(practice, "node1", "node1")
    assert not gets_reply(practice, "node2", "node1")
    assert gets_reply(practice, "node1", "node2")
    practice_clusters.inject("bmc-silent", "node2", name=practice.name)
    assert not gets_reply(practice, "node1", "node2")


def test_bmcs_switch_power_obey_faults_and_are_removed_with_the_cluster() -> None:
    """One cluster serves all checks, to save time. Its second node is added later."""
    name = f"t{os.getpid()}-bmc"
    shape = Shape(nodes=1, bmc=True)
    try:
        practice_clusters.up(name, shape)
        practice = practice_clusters.up(name, replace(shape, nodes=2))
        check_login(practice)
        check_power_cycle(practice)
        check_faults(practice)
        record = instances.load(name)
        assert record is not None
    finally:
        practice_clusters.down(name)
    assert of_instance(name, [record.slot]) == []
    assert not any(processes.is_alive(process) for process in record.processes)
