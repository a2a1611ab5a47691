"""Tests for corosync 1.4 without systemd, which has no `corosync -t` and uses `service` and corosync-objctl.

The daemon is a fake; see tests/support/nodes/standin_1_4.py.
"""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import (
    assert_nothing_to_apply,
    corotui,
    directory,
    document,
    healthy,
    on_all,
    plan_of,
)
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.standin_1_4 import FAKE_DIR, install_fake_corosync, mark_as_left

pytestmark = pytest.mark.nodes

STATE = "find /etc/corosync -type f; pidof corosync >/dev/null && echo runs; ls /etc/rc3.d | grep ^S.*corosync || :"


@pytest.fixture(scope="module")
def old(possible: None) -> Iterator[PracticeCluster]:
    name = f"t{os.getpid()}-sysv"
    try:
        practice = practice_clusters.up(name, Shape())
        install_fake_corosync(practice)
        yield practice
    finally:
        practice_clusters.down(name)


@pytest.fixture(scope="module")
def path(old: PracticeCluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = directory(old, tmp_path_factory.mktemp("sysv") / "db")
    toml = made / "cluster.toml"
    toml.write_text(toml.read_text().partition("[install]")[0] + '[install]\nmethod = "present"\n')
    return made


def test_failed_start_on_one_node_rolls_back_all_nodes(old: PracticeCluster, path: Path) -> None:
    before = on_all(old, STATE)
    inside(old, "node3", f"touch {FAKE_DIR}/refuses")
    failed = corotui("apply", path, "--yes", "--json")
    assert failed.returncode == 1, failed.stderr
    last = json.loads(failed.stdout.splitlines()[-1])
    assert last["result"] == "undone"
    assert "service corosync start" in last["missing"]["node3"]
    assert on_all(old, STATE) == before
    inside(old, "node3", f"rm {FAKE_DIR}/refuses")


def test_apply_forms_cluster_and_is_idempotent(old: PracticeCluster, path: Path) -> None:
    done = corotui("apply", path, "--yes", "--json")
    assert done.returncode == 0, done.stderr[-3000:]
    events = [json.loads(line) for line in done.stdout.splitlines()]
    tests = {event["detail"] for event in events if event.get("step") == "test" and event["state"] == "done"}
    assert any("1.4.2" in detail for detail in tests)  # the note that this version has no `corosync -t`
    commands = {event["command"] for event in events if event["event"] == "command-started"}
    assert "sudo service corosync start" in commands
    assert not any("systemctl" in command for command in commands)
    conf = (path / "corosync.conf").read_text()
    assert conf.startswith("# ")
    assert all(f"memberaddr: {node.host}\n" in conf for node in old.nodes)
    status = healthy(path)
    assert status["members"] == ["node1", "node2", "node3"]
    assert {node["corosync"] for node in status["nodes"]} == {"1.4.2"}
    state = on_all(old, STATE)
    assert all("runs" in output and "S" in output.splitlines()[-1] for output in state.values()), state
    assert_nothing_to_apply(path)
    assert corotui("doctor", path).returncode == 0
    assert "service corosync stop" in document(corotui("build", path, "--install", "--json"))["next"]


def test_token_change_uses_rolling_restart(old: PracticeCluster, path: Path) -> None:
    conf = path / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 10000", "token: 5000"))
    plan = plan_of(path)
    assert plan["order"] == "rolling"
    assert plan["impact"]["restarted"] == ["node1", "node2", "node3"]
    done = corotui("apply", path, "--yes")
    assert done.returncode == 0, done.stderr[-3000:]
    assert set(on_all(old, "corosync-objctl -a | grep ^totem.token").values()) == {"totem.token=5000"}
    inside(old, "node2", f"sed -i 's/token: 5000/token: 9000/' {FAKE_DIR}/running")
    assert plan_of(path)["impact"]["restarted"] == ["node2"], "node2 runs with a different token"
    inside(old, "node2", "service corosync restart")


def test_stopped_node_is_reported_and_fixed_by_doctor(old: PracticeCluster, path: Path) -> None:
    inside(old, "node3", "service corosync stop || :")
    mark_as_left(old, old.nodes[2].host)
    status = corotui("status", path, "--json")
    assert status.returncode == 1
    ring = document(status)
    assert (ring["members"], ring["quorate"]) == (["node1", "node2"], True)
    mark_as_left(old, "")
    fixed = corotui("doctor", path, "--fix", "daemon-stopped", "--yes")
    assert fixed.returncode == 0, fixed.stdout + fixed.stderr
    healthy(path)
