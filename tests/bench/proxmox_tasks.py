"""Run administrators' tasks on a real Proxmox VE cluster, and check its state after each one.

    python -m tests.bench.proxmox_tasks DIR --exec PROGRAM --network NETWORK [--spare NODE] [TASK ...]

DIR is the directory of a disposable three-node cluster with one link. `PROGRAM NODE COMMAND` must run a shell command
as root on a node without depending on /etc/pve. NETWORK is a second network of all nodes. The join tasks need a spare
node that runs Proxmox VE on its own, and the `ha-` tasks need HA guests on every node.

The tasks stop services, cut links and remove nodes. Prints one JSON document.
"""

import argparse
import json
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from corotui.conf.document import conf_nodes, parse
from corotui.directory.directory import Directory

COROTUI = (sys.executable, "-m", "corotui")
DEAD_NETWORK = "10.99.99"
SUMS = "timeout 20 sha256sum /etc/pve/corosync.conf /etc/corosync/corosync.conf | cut -c -64"
WRITE = "timeout 20 sh -c 'mkdir /etc/pve/priv/lock/bench-$$ && rmdir /etc/pve/priv/lock/bench-$$'"
VERSIONS = (
    "corosync-cmapctl -g totem.config_version | sed 's/.* //'; sed -n 's/.*config_version: //p' /etc/pve/corosync.conf"
)
LEFTOVERS = "ls /etc/pve /etc/pve/priv/lock /etc/corosync | grep -E 'corotui-new|corotui-[0-9a-f]{16}|file-corosync'"
DELETED_FILES = "ls -l /proc/$(cat /run/pve-cluster.pid)/fd | grep 'config.db.*(deleted)'"
JOIN_CHECK = (
    "perl -MPVE::Cluster -MPVE::Corosync -e 'PVE::Cluster::cfs_update(); "
    'my ($errors) = PVE::Corosync::verify_conf(PVE::Cluster::cfs_read_file("corosync.conf")); exit scalar @$errors\''
)
"""The check that `pvecm add` makes before it lets a node join."""
WRITER = """\
rm -f /run/bench-stop; last=$(date +%s%3N); longest=0
until [ -e /run/bench-stop ]; do
  if echo x 2>/dev/null >/etc/pve/bench; then
    now=$(date +%s%3N); [ $((now - last)) -le $longest ] || longest=$((now - last)); last=$now
  fi
  sleep 0.3
done
rm -f /etc/pve/bench; echo $longest
"""
"""Writes to /etc/pve every 0.3 s, and prints the longest time between two writes in milliseconds."""
RESET_SPARE = (
    "systemctl stop corosync pve-cluster; pmxcfs -l; rm -f /etc/pve/corosync.conf /etc/corosync/corosync.conf "
    "/etc/corosync/authkey; kill $(cat /var/run/pve-cluster.pid); "
    "while grep -q /etc/pve /proc/mounts; do sleep 1; done; sleep 2; systemctl start pve-cluster"
)


@dataclass
class Trial:
    """The cluster, and the record of the current task."""

    args: argparse.Namespace
    record: dict[str, Any] = field(default_factory=dict)

    @property
    def conf(self) -> Path:
        return Path(self.args.directory, "corosync.conf")

    @property
    def nodes(self) -> list[str]:
        return [node.name for node in Directory.open(self.args.directory).read_cluster().nodes]

    def on(self, node: str, command: str) -> subprocess.CompletedProcess[str]:
        words = [*shlex.split(self.args.program), node, command]
        return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=400, check=False)

    def on_all(self, command: str) -> None:
        for node in self.nodes:
            self.on(node, command)

    def check(self, is_right: object, failure: str) -> None:
        if not is_right:
            self.record["failures"].append(failure)

    def _line(self, command: str) -> list[str]:
        return [*COROTUI, *(self.args.directory if word == "DIR" else word for word in shlex.split(command))]

    def run(self, command: str, *expected: int) -> str:
        """Run corotui, check its exit code (0 by default), and return its output."""
        done = subprocess.run(
            self._line(command), stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        output = done.stdout + done.stderr
        print(f"$ corotui {command}\n{output}[exit {done.returncode}]", file=sys.stderr, flush=True)
        self.record["commands"].append([command, done.returncode])
        self.check(done.returncode in (expected or (0,)), f"`{command}` exited with {done.returncode}")
        return output

    def kill(self, command: str, step: str, state: str, count: int = 1, node: str | None = "node1") -> None:
        """Run corotui, and kill it when it reports this state of a step on `node` for the `count`th time."""
        line = self._line(f"{command} --json")
        with subprocess.Popen(line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            for text in process.stdout:
                event = json.loads(text)
                if (event.get("step"), event.get("state"), event.get("node")) == (step, state, node):
                    count -= 1
                if not count:
                    process.kill()
                    break
        self.record["commands"].append([command, f"killed at {step} {state}"])
        print(f"$ corotui {command}: killed at {step} {state}", file=sys.stderr, flush=True)
        self.check(process.returncode == -signal.SIGKILL, f"`{command}` ended before {step} {state}")
        time.sleep(3)  # for the node locks to be released

    def set_token(self) -> None:
        token = 3100 if "token: 3200" in self.conf.read_text() else 3200
        self.run(f"conf set DIR totem.token {token}")

    def address(self, node: str) -> str:
        return next(entry.addresses[0] for entry in conf_nodes(parse(self.conf.read_bytes())) if entry.name == node)

    def other_network(self) -> str:
        """Return the one of the two networks that link 0 does not use."""
        first = Directory.open(self.args.directory).read_cluster().nodes[0].host
        return self.args.network if self.address("node1") == first else f"{first.rpartition('.')[0]}.0/24"

    @contextmanager
    def timed_writes(self) -> Iterator[None]:
        """Record the longest time between two writes to /etc/pve on node2."""
        words = [*shlex.split(self.args.program), "node2", WRITER]
        with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as writer:
            try:
                yield
            finally:
                self.on("node2", "touch /run/bench-stop")
            self.record["longest_write_gap_ms"] = int(writer.communicate()[0])

    @contextmanager
    def dead_network(self) -> Iterator[str]:
        """Give each node an address on a network that carries nothing."""
        for number, node in enumerate(self.nodes, 1):
            self.on(
                node, f"ip link add dead0 type veth peer name dead1; ip addr add {DEAD_NETWORK}.{number}/24 dev dead0"
            )
            self.on(node, "ip link set dead0 up; ip link set dead1 up")
        try:
            yield f"{DEAD_NETWORK}.0/24"
        finally:
            self.on_all("ip link del dead0")

    def check_state(self) -> None:
        """Check that /etc/pve is writable, all copies and daemons agree, and pvecm and a join work."""
        sums = {line for node in self.nodes for line in self.on(node, SUMS).stdout.split()}
        self.check(len(sums) == 1, "the copies of corosync.conf differ")
        for node in self.nodes:
            self.check(self.on(node, WRITE).returncode == 0, f"/etc/pve is not writable on {node}")
            versions = self.on(node, VERSIONS).stdout.split()
            self.check(len(versions) == 2 and len(set(versions)) == 1, f"{node} runs another version: {versions}")
            left = self.on(node, LEFTOVERS).stdout.split()
            self.check(not left, f"{node} has leftovers: {left}")
            self.check(not self.on(node, DELETED_FILES).stdout, f"pmxcfs on {node} writes to a deleted file")
        self.check("Quorate:          Yes" in self.on("node1", "pvecm status").stdout, "pvecm status fails")
        self.check(self.on("node1", JOIN_CHECK).returncode == 0, "pvecm would refuse a join")

    def check_ha(self, since: float) -> None:
        """Check that HA is armed, and that no watchdog has run out."""
        self.check("disarm" not in self.on("node1", "cat /etc/pve/ha/manager_status").stdout, "HA is disarmed")
        for node in self.nodes:
            log = self.on(node, f"journalctl -q --since @{since:.0f} -g 'WOULD RESET|watchdog expired'").stdout
            self.check(not log, f"the watchdog of {node} ran out")

    def join_spare(self) -> None:
        spare = self.args.spare
        links = "--link0 " + self.address("node1").rpartition(".")[0] + "." + spare.removeprefix("node")
        if "ring1_addr" in self.conf.read_text():
            links += f" --link1 {self.other_network().rpartition('.')[0]}.{spare.removeprefix('node')}"
        first = Directory.open(self.args.directory).read_cluster().nodes[0].host
        joined = self.on(spare, f"pvecm add {first} --use_ssh --force {links}")
        self.check(joined.returncode == 0, f"pvecm add failed: {joined.stderr[-300:]}")
        self.run("apply DIR --yes", 4)
        self.run("pull DIR --accept-new-host-keys")
        self.check(spare in self.nodes, "pull did not import the new node")
        self.run("status DIR --accept-new-host-keys")


TASKS: dict[str, Callable[[Trial], None]] = {}


def task(function: Callable[[Trial], None]) -> Callable[[Trial], None]:
    TASKS[function.__name__.replace("_", "-")] = function
    return function


@task
def token_and_restore(trial: Trial) -> None:
    trial.set_token()
    trial.run("apply DIR --yes")
    trial.run("restore DIR --yes")


@task
def add_and_remove_link(trial: Trial) -> None:
    trial.run(f"link add DIR {trial.other_network()} --yes")
    trial.check_state()
    trial.run("link remove DIR 1 --yes")


@task
def move_link(trial: Trial) -> None:
    with trial.timed_writes():
        trial.run(f"link move DIR 0 {trial.other_network()} --yes")


@task
def move_link_to_dead_network(trial: Trial) -> None:
    with trial.dead_network() as network, trial.timed_writes():
        trial.run(f"link move DIR 0 {network} --yes", 1)


def _edit_for_dead_restart(trial: Trial) -> None:
    """Move the only link to the dead network, together with a setting that requires a restart of all nodes."""
    text = trial.conf.read_text().replace(trial.address("node1").rpartition(".")[0], DEAD_NETWORK)
    trial.conf.write_text(text.replace("ip_version: ipv4-6", "ip_version: ipv4"))


@task
def restart_on_dead_network(trial: Trial) -> None:
    with trial.dead_network():
        _edit_for_dead_restart(trial)
        trial.run("apply DIR --yes --allow-quorum-loss", 1)
        trial.run("pull DIR")


@task
def restore_without_quorum(trial: Trial) -> None:
    with trial.dead_network():
        _edit_for_dead_restart(trial)
        trial.run("apply DIR --yes --allow-quorum-loss --keep", 1)
        trial.run("restore DIR --yes")


@task
def rotate_key(trial: Trial) -> None:
    with trial.timed_writes():
        trial.run("key rotate DIR --yes --allow-quorum-loss")


@task
def rolling_restart(trial: Trial) -> None:
    with trial.timed_writes():
        trial.run("restart DIR --yes")


@task
def missed_change(trial: Trial) -> None:
    trial.run("stop DIR node3 --yes")
    trial.set_token()
    trial.run("apply DIR --yes --without node3")
    trial.run("start DIR node3 --yes", 4)
    trial.run("apply DIR --yes")


@task
def local_files_newer(trial: Trial) -> None:
    trial.on_all(
        r"perl -pi -e 's/(config_version: )(\d+)/$1.($2+1)/e; s/debug: off/debug: on/' "
        "/etc/corosync/corosync.conf"
    )
    trial.on("node1", "corosync-cfgtool -R")
    trial.run("status DIR", 1)
    trial.run("apply DIR --yes", 4)
    trial.run("pull DIR")
    trial.run("apply DIR --yes")
    trial.check_state()
    trial.run("conf set DIR logging.debug off")
    trial.run("apply DIR --yes")


@task
def lock_held_by_proxmox(trial: Trial) -> None:
    hold = (
        "perl -MPVE::Cluster -e 'PVE::Cluster::cfs_update(); PVE::Cluster::cfs_lock_file(q(corosync.conf), 10, sub { "
    )
    hold += "sleep 1 until -e q(/run/bench-stop) })'"
    trial.set_token()
    trial.on("node2", f"rm -f /run/bench-stop; systemd-run -q {hold}")
    trial.run("apply DIR --yes", 1)
    trial.on("node2", "touch /run/bench-stop; sleep 3")
    trial.run("apply DIR --yes")


@task
def unparsable_file(trial: Trial) -> None:
    trial.run("conf set DIR logging.logger_subsys.KNET.debug on", 0, 1)
    trial.run("conf set DIR logging.logger_subsys.QUORUM.debug on", 0, 1, 4)
    trial.run("apply DIR --yes", 4)
    trial.run("pull DIR")


@task
def pmxcfs_stopped(trial: Trial) -> None:
    """The login on node3 fails (exit code 3) if root's key is only in /etc/pve. Otherwise, the plan is refused."""
    trial.on("node3", "systemctl stop pve-cluster")
    trial.set_token()
    for command in ("apply DIR --yes", "restart DIR --yes"):
        trial.check("pve-cluster" in trial.run(command, 3, 4), f"`{command}` does not name pve-cluster")
    trial.on("node3", "systemctl start pve-cluster")
    trial.run("apply DIR --yes")


@task
def join_and_delnode(trial: Trial) -> None:
    trial.run(f"link add DIR {trial.other_network()} --yes")
    trial.join_spare()
    trial.check_state()
    trial.on(trial.args.spare, RESET_SPARE)
    trial.on("node1", f"pvecm delnode {trial.args.spare}")
    trial.run("pull DIR")
    trial.run("link remove DIR 1 --yes")


@task
def remove_dead_node(trial: Trial) -> None:
    trial.join_spare()
    trial.on(trial.args.spare, RESET_SPARE)
    trial.run(f"member remove DIR {trial.args.spare} --dead --yes")


@task
def kill_token_change(trial: Trial) -> None:
    for step, state, undo in (("commit", "running", ""), ("commit", "done", "--undo"), ("start", "running", "")):
        trial.set_token()
        trial.kill("apply DIR --yes", step, state)
        trial.run(f"recover DIR --yes {undo}")
        trial.check_state()
    trial.run("pull DIR")


@task
def kill_link_add(trial: Trial) -> None:
    trial.kill(f"link add DIR {trial.other_network()} --yes", "commit", "done")
    trial.run("recover DIR --yes")
    trial.check_state()
    trial.kill("link remove DIR 1 --yes", "start", "running")
    trial.run("recover DIR --yes")


def _kill_link_move(trial: Trial, stage: int, recover: str) -> None:
    with trial.timed_writes():
        trial.kill(f"link move DIR 0 {trial.other_network()} --yes", "commit", "done", stage, node=None)
        trial.run(recover)


@task
def kill_link_move(trial: Trial) -> None:
    _kill_link_move(trial, 2, "recover DIR --yes")


@task
def kill_link_move_and_undo(trial: Trial) -> None:
    _kill_link_move(trial, 2, "recover DIR --yes --undo")


@task
def kill_restarts(trial: Trial) -> None:
    trial.kill("restart DIR --yes", "start", "running")
    trial.run("recover DIR --yes")
    trial.check_state()
    trial.kill("key rotate DIR --yes --allow-quorum-loss", "start", "running")
    trial.run("recover DIR --yes")


@task
def kill_rollback_without_quorum(trial: Trial) -> None:
    with trial.dead_network():
        _edit_for_dead_restart(trial)
        trial.kill("apply DIR --yes --allow-quorum-loss", "undo", "running")
        trial.run("recover DIR --yes")
        trial.run("pull DIR")


@task
def ha_refusals(trial: Trial) -> None:
    trial.run("stop DIR node3 --yes", 4)
    trial.run("key rotate DIR --yes --allow-quorum-loss", 4)
    trial.run("conf set DIR totem.token 30000", 0, 1)
    trial.run("apply DIR --yes", 4)
    trial.run("pull DIR")


@task
def ha_rotate_key(trial: Trial) -> None:
    trial.run("key rotate DIR --yes --allow-quorum-loss --pause-ha")


@task
def ha_stop_node(trial: Trial) -> None:
    trial.run("stop DIR node3 --yes --pause-ha")
    time.sleep(75)
    trial.run("start DIR --yes")


@task
def ha_stop_cluster(trial: Trial) -> None:
    trial.run("stop DIR --yes --allow-quorum-loss --pause-ha")
    time.sleep(75)
    trial.run("start DIR --yes")


@task
def ha_move_link(trial: Trial) -> None:
    move_link(trial)


@task
def ha_kill_after_disarming(trial: Trial) -> None:
    trial.kill("key rotate DIR --yes --allow-quorum-loss --pause-ha", "ha", "done", node=None)
    trial.run("recover DIR --yes")


@task
def ha_kill_during_restart(trial: Trial) -> None:
    trial.kill("key rotate DIR --yes --allow-quorum-loss --pause-ha", "start", "running")
    trial.run("recover DIR --yes")


@task
def remove_two_dead_nodes(trial: Trial) -> None:
    """Leaves a cluster of one node, so this task comes last."""
    for node in ("node2", "node3"):
        trial.on(node, RESET_SPARE)  # a node that still has the configuration would have to be off
    trial.kill("member remove DIR node2 node3 --dead --yes --allow-quorum-loss", "start", "running")
    trial.run("recover DIR --yes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory")
    parser.add_argument("--exec", dest="program", required=True)
    parser.add_argument("--network", required=True)
    parser.add_argument("--spare", default="node4")
    parser.add_argument("tasks", nargs="+", choices=TASKS, metavar="TASK", help=", ".join(TASKS))
    args = parser.parse_args()
    records = {}
    for name in args.tasks:
        print(f"=== {name}", file=sys.stderr, flush=True)
        trial = Trial(args, {"began": time.time(), "commands": [], "failures": []})
        TASKS[name](trial)
        trial.check_state()
        trial.run("status DIR")
        if name.startswith("ha-"):
            trial.check_ha(trial.record["began"])
        records[name] = trial.record
        print(f"=== {name}: {trial.record['failures'] or 'passed'}", file=sys.stderr, flush=True)
        if trial.record["failures"]:
            break  # the next task would not start from a healthy cluster
    print(json.dumps(records, indent=2))
    sys.exit(any(record["failures"] for record in records.values()))


if __name__ == "__main__":
    main()
