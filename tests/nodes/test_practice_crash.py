"""Tests that kill `up` or `down` at various points. Every resource must be recorded, so that `down` removes it."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeState, Shape, instances, processes
from corotui.practice.instances import NodeProcess
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.traces import of_instance

pytestmark = [pytest.mark.nodes, pytest.mark.usefixtures("possible", "image")]

NAME = f"t{os.getpid()}-crash"


@pytest.fixture(scope="module")
def image(possible: None) -> None:
    """Build the image before any test kills a process. Interrupted image builds are tested elsewhere."""
    practice_clusters.up(NAME, Shape(nodes=1))
    practice_clusters.down(NAME)


def on_record() -> bool:
    return instances.load(NAME) is not None


def namespace() -> bool:
    return Path("/run/netns", f"corotui-{NAME}-node1").exists()


def mounted() -> bool:
    return f"{instances.instance(NAME)}/roots/node2" in Path("/proc/self/mountinfo").read_text()


def one_process() -> bool:
    record = instances.load(NAME)
    return record is not None and len(record.processes) >= 1


def all_processes() -> bool:
    record = instances.load(NAME)
    return record is not None and len(record.processes) == 3


def directory() -> bool:
    return (instances.instance(NAME) / "cluster" / "cluster.toml").exists()


def run_and_kill(subcommand: list[str], condition: Callable[[], bool]) -> None:
    """Run a practice subcommand and kill it as soon as `condition` is true. Otherwise, let it finish."""
    words = [sys.executable, "-m", "corotui", "practice", *subcommand, "--name", NAME]
    process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while process.poll() is None and not condition():
        time.sleep(0.001)
    process.send_signal(signal.SIGKILL)
    process.wait()


def slots() -> list[int]:
    record = instances.load(NAME)
    return [] if record is None else [record.slot]


@pytest.mark.parametrize("condition", [on_record, namespace, mounted, one_process, all_processes, directory])
def test_practice_down_removes_leftovers_after_practice_up_was_killed(condition: Callable[[], bool]) -> None:
    try:
        run_and_kill(["up"], condition)
        used_slots = slots()
        assert used_slots, "the process was killed before it created anything"
    finally:
        practice_clusters.down(NAME)
    assert of_instance(NAME, used_slots) == []


def test_practice_up_recreates_cluster_after_an_earlier_run_was_killed() -> None:
    try:
        run_and_kill(["up"], one_process)
        practice = practice_clusters.up(NAME, Shape(nodes=2))
        assert inside(practice, "node2", "systemctl is-system-running --wait") == "running"
        used_slots = slots()
    finally:
        practice_clusters.down(NAME)
    assert of_instance(NAME, used_slots) == []


def test_practice_down_finishes_cleanup_after_an_earlier_run_was_killed() -> None:
    practice_clusters.up(NAME, Shape())
    used_slots = slots()
    cluster = f"corotui-{NAME}-node2"
    run_and_kill(["down"], lambda: not any((path / cluster).exists() for path in processes.cgroup_hierarchies()))
    practice_clusters.down(NAME)
    assert of_instance(NAME, used_slots) == []


def test_practice_down_removes_node_whose_supervisor_was_killed() -> None:
    practice_clusters.up(NAME, Shape(nodes=1))
    record = instances.load(NAME)
    assert record is not None
    os.kill(record.processes[0].pid, signal.SIGKILL)
    practice_clusters.down(NAME)
    assert of_instance(NAME, [record.slot]) == []


def _pid_inside(pid: int) -> str:
    """Return the PID of a process inside its node, or "" if the process has exited."""
    with suppress(OSError):
        return Path(f"/proc/{pid}/status").read_text().partition("NSpid:")[2].split()[1]
    return ""


def test_heal_reboots_node_whose_supervisor_was_killed() -> None:
    """The node's init survives its systemd-nspawn. A second init would use the same addresses."""
    practice = practice_clusters.up(NAME, Shape(nodes=2))
    try:
        record = instances.load(NAME)
        assert record is not None
        before = next(process for process in record.processes if process.node == "node2")
        old_init = processes.init_pid(record.resources_of("node2").cgroups)
        os.kill(before.pid, signal.SIGKILL)
        os.waitpid(before.pid, 0)
        assert old_init is not None
        assert processes.start_time(old_init) is not None, "init exited together with the supervisor"
        status = practice_clusters.status(NAME)
        assert status is not None
        assert status.state is PracticeState.PARTLY
        assert [node.lost_supervisor for node in status.nodes] == [False, True]
        practice_clusters.heal(name=NAME)
        pids = processes.pids_in_namespace(record.resources_of("node2").namespace)
        inits = [pid for pid in pids if _pid_inside(pid) == "1"]
        assert old_init not in pids
        assert len(inits) == 1, "two machines share one namespace"
        assert inside(practice, "node2", "systemctl is-system-running --wait") == "running"
        status = practice_clusters.status(NAME)
        assert status is not None
        assert status.state is PracticeState.UP
        assert not any(node.lost_supervisor for node in status.nodes)
    finally:
        practice_clusters.down(NAME)
    assert of_instance(NAME, [record.slot]) == []


def test_practice_down_does_not_kill_unrelated_process_that_reuses_the_pid_of_a_node() -> None:
    """The record is given the PID of an unrelated running process, with a different start time."""
    practice_clusters.up(NAME, Shape(nodes=1))
    bystander = subprocess.Popen(["sleep", "600"])
    try:
        record = instances.load(NAME)
        assert record is not None
        processes.kill_all(record.things[0].cgroups, record.processes, record.things[0].namespace)
        start = processes.start_time(bystander.pid)
        assert start is not None
        instances.save(record.with_process(NodeProcess("node1", bystander.pid, start - 1)))
        practice_clusters.down(NAME)
        assert of_instance(NAME, [record.slot]) == []
        assert bystander.poll() is None
    finally:
        bystander.kill()
        bystander.wait()


def test_practice_cluster_is_reported_as_stale_after_host_reboot() -> None:
    practice_clusters.up(NAME, Shape(nodes=1))
    record = instances.load(NAME)
    assert record is not None
    try:
        text = instances.record_path(NAME).read_text()
        instances.record_path(NAME).write_text(text.replace(record.boot, "00000000-0000-0000-0000-000000000000"))
        status = practice_clusters.status(NAME)
        assert status is not None
        assert status.state is PracticeState.STALE
    finally:
        instances.record_path(NAME).write_text(text)
        practice_clusters.down(NAME)


def test_interrupted_up_command_leaves_nothing_behind() -> None:
    words = [sys.executable, "-m", "corotui", "practice", "up", "--name", NAME]
    process = subprocess.Popen(words, stderr=subprocess.PIPE, text=True)
    while process.poll() is None and not one_process():
        time.sleep(0.001)
    used_slots = slots()
    process.send_signal(signal.SIGINT)
    _, stderr = process.communicate()
    assert process.returncode == 130
    assert stderr
    assert "Traceback" not in stderr
    assert used_slots
    assert of_instance(NAME, used_slots) == []
