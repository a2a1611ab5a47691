"""What a command may cost, as counts. A commit that raises a budget must give the reason."""

import json
import subprocess
import sys

import pytest

from corotui.practice import Shape
from tests.support.code_structure import CHECKOUT
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import inside

pytestmark = [pytest.mark.nodes, pytest.mark.core]

BUDGETS = {
    "status": {"round_trips": 1, "sessions": 2, "processes": 75},
    "doctor": {"round_trips": 4, "sessions": 4, "processes": 340},
    "why": {"round_trips": 1, "sessions": 1, "processes": 160},
    "standby node1 --dry-run --allow-pacemaker": {"round_trips": 3, "sessions": 1, "processes": 165},
    "apply --yes --allow-pacemaker": {"round_trips": 13, "sessions": 4, "processes": 360},
}
"""The longest chain of queries; SSH sessions, which take two more round trips to open; and the processes and threads on
the node."""
TRIES = 3
"""Pacemaker's monitors start processes too, so the best run counts."""

COUNTING = """
import json, sys
from corotui.cli.main import main
from corotui.ssh import remote

remote.IDLE_SECONDS = 600  # a busy machine must not end the shared shell
counts = {"round_trips": 0, "sessions": 0}
run, spawn = remote.RemoteShell._run, remote.RemoteShell._spawn

async def counted_run(*arguments):
    depth = counts["round_trips"] + 1
    result = await run(*arguments)
    counts["round_trips"] = max(depth, counts["round_trips"])
    return result

async def counted_spawn(*arguments):
    counts["sessions"] += 1
    return await spawn(*arguments)

remote.RemoteShell._run, remote.RemoteShell._spawn = counted_run, counted_spawn
code = main(sys.argv[1:])
print(json.dumps(counts))
sys.exit(code)
"""


@pytest.fixture(scope="module")
def cluster():
    """With one node, the counts do not depend on which node answers first."""
    with shared_cluster("budgets", Shape(nodes=1, pacemaker=True)) as practice:
        assert corotui("apply", practice.directory, "--yes").returncode == 0
        running_resources(practice, "node1", ["node1"])
        yield practice


def count(cluster, line):
    command, *options = line.split()
    if command == "apply":
        conf = cluster.directory / "corosync.conf"
        token = 3100 if "token: 3200" in conf.read_text() else 3200
        assert corotui("conf", "set", conf, "totem.token", str(token)).returncode == 0
    first_pid = int(inside(cluster, "node1", "echo $$"))
    words = [sys.executable, "-c", COUNTING, command, cluster.directory, *options]
    done = subprocess.run(words, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    processes = int(inside(cluster, "node1", "echo $$")) - first_pid
    return {**json.loads(done.stdout.splitlines()[-1]), "processes": processes}


@pytest.mark.parametrize("line", BUDGETS)
def test_command_stays_within_its_budget(cluster, line):
    for _ in range(TRIES):
        excess = {name: used for name, used in count(cluster, line).items() if used > BUDGETS[line][name]}
        if not excess:
            break
    assert not excess


def test_failure_that_has_left_only_log_lines_is_still_found(cluster):
    """The doctor's budget is that of a quiet cluster. This runs last, because the cluster is not quiet afterwards."""
    inside(cluster, "node1", "kill -KILL $(pidof pacemaker-execd)")
    inside(cluster, "node1", "timeout 60 sh -c 'until journalctl | grep -q Respawning; do sleep 1; done'")
    running_resources(cluster, "node1", ["node1"])
    findings = json.loads(corotui("doctor", cluster.directory, "--json").stdout)["findings"]
    assert "incident" in [finding["code"] for finding in findings]
