"""Tests for two operators who change the same nodes from different cluster directories."""

import random
import shutil
import signal
from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.engine.record.journal import interrupted_rollout
from corotui.practice import PracticeCluster
from corotui.ssh.lock import LEASE
from tests.support.nodes.cli_runner import corotui, hinder, on_all, rolled_out, step
from tests.support.nodes.overlap import Operator, check_overlap, overlap, seconds_locked_out

pytestmark = pytest.mark.nodes


@pytest.fixture
def operators(practice: PracticeCluster, tmp_path: Path) -> list[Operator]:
    """Two operators of the shared nodes, which run the configuration of the first operator."""
    first = Operator("opsa", rolled_out(practice, tmp_path / "a"))
    second = Operator("opsb", tmp_path / "b")
    shutil.copytree(practice.directory, second.path, ignore=shutil.ignore_patterns("state.db*", "generations"))
    shutil.copy(first.path / "corosync.conf", second.path)
    return [first, second]


def test_nodes_have_conf_of_last_successful_apply_after_concurrent_applies(
    practice: PracticeCluster, operators: list[Operator]
) -> None:
    generator = random.Random(7)
    counts: Counter[str] = Counter()
    for number in range(4):
        for index, operator in enumerate(operators):
            operator.write_conf(practice, 1101 + 2 * number + index)
        generator.shuffle(operators)
        summary = check_overlap(practice, overlap(operators[0], operators[1], generator.uniform(0, 0.6)), counts)
        assert (summary["mixed"], summary["false_done"], summary["stuck"]) == (False, 0, 0), summary
        assert summary["codes"] in ([0, 0], [0, 4], [4, 0]), summary
    assert counts["one_done"] + counts["both_done"] == 4


def test_lock_of_stalled_process_expires_when_its_lease_ends(
    practice: PracticeCluster, operators: list[Operator]
) -> None:
    """Without a lease, a suspended process would hold the lock forever. A busy node may notice the expiry late."""
    for number, token in ((signal.SIGKILL, 1201), (signal.SIGSTOP, 1301)):
        assert seconds_locked_out(practice, operators, number, token) < 4 * LEASE
    assert set(on_all(practice, "ls /run/corotui").values()) <= {"", "lock"}
    assert not any(interrupted_rollout(Directory.open(operator.path)) for operator in operators)


def test_node_powered_off_while_locked_does_not_block_later_apply(
    practice: PracticeCluster, operators: list[Operator]
) -> None:
    first, second = operators
    first.write_conf(practice, 1401)
    before = on_all(practice, "sha256sum /etc/corosync/corosync.conf")
    try:
        off = partial(practice_clusters.inject, "node-off", "node3", name=practice.name)
        code, events = hinder(first.path, step("stage", "running"), off)
        assert code in (1, 3), events[-3:]
        assert "node3" in str(events[-1])
    finally:
        practice_clusters.heal(name=practice.name)
    assert on_all(practice, "sha256sum /etc/corosync/corosync.conf") == before
    second.write_conf(practice, 1402)
    done = corotui("apply", second.path, "--yes")
    assert done.returncode == 0, done.stderr
    assert corotui("recover", "--yes", first.path).returncode == 0
