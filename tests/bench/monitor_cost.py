"""Measure the cost of monitoring a healthy cluster, compared with a `watch` loop and with polling every second.

    python -m tests.bench.monitor_cost [--nodes N] [--seconds N] [--only WORD] [--name NAME]

Requires root and starts its own practice cluster. Prints one JSON document. For each method, it contains the CPU usage
per node above idle (in cores), the SSH traffic per node (bytes per second, including headers), and the reported events.
A healthy cluster must produce no events.
"""

import argparse
import asyncio
import json
import resource
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager
from dataclasses import dataclass

from corotui import practice as practice_clusters
from corotui.cluster.events import Purpose
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.model import Ring
from corotui.monitor.query import fetch_report
from corotui.monitor.stability.watch import StabilityWatch
from corotui.monitor.watch import watch
from corotui.practice import PracticeCluster, Shape
from corotui.practice.lifecycle import load_running
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import NonInteractive
from tests.support.nodes.ring_setup import form_ring, inside

_LOOP = "TERM=xterm watch -n1 'corosync-cfgtool -s; corosync-quorumtool'"
_TICKS = 100.0  # per second (CLK_TCK)
_CPU = "cat /proc/[0-9]*/stat 2>/dev/null | sed 's/.*) //' | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'"
"""Prints the CPU ticks of all processes on a node, including their exited children."""


@dataclass
class Usage:
    """The cumulative resource usage of an average node and of this process."""

    at: float
    node_ticks: float
    bytes: float
    own: float


def _counters(cluster: PracticeCluster) -> str:
    rules = [
        f"chain {hook} {{ type filter hook {hook} priority 0; ip {side} {{ {hosts} }} tcp {port} 22 counter; }}"
        for hook, side, port in (("output", "daddr", "dport"), ("input", "saddr", "sport"))
        for hosts in (", ".join(node.host for node in cluster.nodes),)
    ]
    lines = "\n".join(rules)
    return f"table ip monitor_cost {{\n{lines}\n}}\n"


def _usage(cluster: PracticeCluster) -> Usage:
    table = subprocess.run(["nft", "-j", "list", "table", "ip", "monitor_cost"], capture_output=True, check=True)
    rules = [item["rule"]["expr"] for item in json.loads(table.stdout)["nftables"] if "rule" in item]
    transferred = sum(part["counter"]["bytes"] for rule in rules for part in rule if "counter" in part)
    ticks = [float(inside(cluster, node.name, _CPU)) for node in cluster.nodes]
    used = resource.getrusage(resource.RUSAGE_SELF)
    count = len(cluster.nodes)
    return Usage(time.time(), sum(ticks) / count, transferred / count, used.ru_utime + used.ru_stime)


@asynccontextmanager
async def _idle(cluster: PracticeCluster, events: list[str]) -> AsyncIterator[None]:
    yield


@asynccontextmanager
async def _shell_loop(cluster: PracticeCluster, events: list[str]) -> AsyncIterator[None]:
    """Run `watch` in an SSH terminal on every node, as an operator would."""
    options = ["-tt", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR"]
    command = ["ssh", "-i", str(cluster.directory / "practice_key"), *options]
    loops = [
        await asyncio.create_subprocess_exec(
            *command, f"root@{node.host}", _LOOP, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL
        )
        for node in cluster.nodes
    ]
    try:
        yield
        assert all(loop.returncode is None for loop in loops), "watch ended"
    finally:
        for loop in loops:
            loop.kill()
            await loop.wait()


def _connections(cluster: PracticeCluster) -> Connections:
    directory = Directory.open(cluster.directory)
    return Connections(directory.read_cluster(), known_hosts=directory.known_hosts, prompter=NonInteractive())


@asynccontextmanager
async def _streams(cluster: PracticeCluster, events: list[str]) -> AsyncIterator[None]:
    """Monitor the cluster as `corotui watch` does."""

    async def follow(connections: Connections) -> None:
        expected = ExpectedRing(tuple(node.name for node in cluster.nodes))
        async with aclosing(watch(connections, expected, stability=StabilityWatch())) as changes:
            async for change in changes:
                events.extend([] if isinstance(change, Ring) else [change.text])

    async with _connections(cluster) as connections:
        following = asyncio.create_task(follow(connections))
        try:
            yield
        finally:
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)


@asynccontextmanager
async def _polls(cluster: PracticeCluster, events: list[str]) -> AsyncIterator[None]:
    """Fetch the full report from each node every second."""

    async def poll(connections: Connections, name: str) -> None:
        while True:
            began = time.monotonic()
            await fetch_report(await connections.shell(name), Purpose.POLL)
            await asyncio.sleep(max(0.0, began + 1 - time.monotonic()))

    async with _connections(cluster) as connections:
        polls = [asyncio.create_task(poll(connections, node.name)) for node in cluster.nodes]
        try:
            yield
        finally:
            for task in polls:
                task.cancel()
            await asyncio.gather(*polls, return_exceptions=True)


METHODS: dict[str, Callable[[PracticeCluster, list[str]], AbstractAsyncContextManager[None]]] = {
    "idle": _idle,
    "watch -n1 over ssh": _shell_loop,
    "poll every second": _polls,
    "corotui watch": _streams,
}


async def measure(cluster: PracticeCluster, seconds: float, only: str) -> dict[str, dict[str, object]]:
    """Run each method whose name contains `only` for the given time, and return the measurements."""
    table: dict[str, dict[str, object]] = {}
    idle = 0.0
    for name, method in METHODS.items():
        if only not in name and name != "idle":
            continue
        events: list[str] = []
        async with method(cluster, events):
            await asyncio.sleep(20)  # warm up: exclude connection setup and initial output
            events.clear()
            before = await asyncio.to_thread(_usage, cluster)
            await asyncio.sleep(seconds)
            after = await asyncio.to_thread(_usage, cluster)
        took = after.at - before.at
        cores = (after.node_ticks - before.node_ticks) / _TICKS / took
        idle = idle or cores
        table[name] = {
            "node_cores": round(cores - idle, 4) if table else round(cores, 4),
            "bytes_per_node_and_second": round((after.bytes - before.bytes) / took),
            "own_cores": round((after.own - before.own) / took, 4),
            "events": events,
        }
        print(json.dumps({name: table[name]}), file=sys.stderr)
    return table


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--links", type=int, default=2)
    parser.add_argument("--seconds", type=float, default=60.0)
    parser.add_argument("--only", default="")
    parser.add_argument("--name", default="", help="use this practice cluster, on which corosync must be running")
    arguments = parser.parse_args()
    shape = Shape(arguments.nodes, arguments.links, installed=True, user="root")
    name = arguments.name or "monitor-cost"
    cluster = load_running(name).to_practice() if arguments.name else practice_clusters.up(name, shape)
    try:
        if not arguments.name:
            form_ring(cluster)
        subprocess.run(["nft", "-f", "-"], input=_counters(cluster), text=True, check=True)
        print(json.dumps(asyncio.run(measure(cluster, arguments.seconds, arguments.only)), indent=1))
    finally:
        subprocess.run(["nft", "delete", "table", "ip", "monitor_cost"], check=False, stderr=subprocess.DEVNULL)
        if not arguments.name:
            practice_clusters.down(name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
