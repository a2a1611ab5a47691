"""Run a few rounds of `tests/bench/kill_rounds.py`: kill a rollout at selected commands, then run `recover`."""

import json
import subprocess
import sys

import pytest

from corotui.practice import PracticeCluster

pytestmark = pytest.mark.nodes


def test_recover_after_kill_leaves_healthy_cluster_with_same_conf_on_all_nodes(practice: PracticeCluster) -> None:
    counts = {"between": 2, "starting": 1, "other": 0, "sshd-stopped": 1}
    skipped = ("node-off", "link-cut", "disk-full", "clock-jump")
    words = [f"--{kind}={count}" for kind, count in {**counts, **dict.fromkeys(skipped, 0)}.items()]
    done = subprocess.run(
        [sys.executable, "-m", "tests.bench.kill_rounds", "--instance", practice.name, *words],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-3000:]
    document = json.loads(done.stdout)
    assert document["failures"] == []
    assert sum(document["rounds"].values()) == sum(counts.values())
    assert document["rounds_with_different_files_before_recover"] >= 2
