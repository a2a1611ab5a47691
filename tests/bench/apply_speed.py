"""Measure `corotui apply --yes` of a new token against a bare asyncssh copy of the same two files.

    python -m tests.bench.apply_speed [--nodes 16] [--rounds 7] [--against CHECKOUT]... [--instance NAME]

Needs root for the practice cluster. Each round runs every contender once, so that all of them see the same load. The
first round fills the caches and is not counted. Prints one JSON document with medians and their ratios to the copy:

    bare_copy          connect, then for corosync.conf and the key: write a temporary file, sync, rename
    floor              a whole process that also does what corosync's manual asks for: check the quorum, test the
                       file, reload twice, and read the settings, links and quorum back; no facts, lock or journal
    connect            from the first attempt to connect until all nodes are connected
    plan               from there until staging begins: facts, snapshots, the plan and the locks
    stage_to_commit    from there until the new file is committed on all nodes
    connect_to_commit  connect + stage_to_commit: the part of `apply` that does the job of the copy
    until_commit       connect + plan + stage_to_commit
    whole              the whole process, with Python's start, the reloads and the verification of the cluster

CPU seconds depend less on the load of the machine: `local` is the client with its child processes, `nodes` is sshd with
all that it ran on all nodes. The work of the corosync daemons is in neither.
"""

import argparse
import asyncio
import json
import os
import re
import resource
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import asyncssh

import corotui
from corotui import practice as practice_clusters
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster, PracticeNode, Shape
from tests.bench.start_speed import time_process
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import directory, on_all
from tests.support.nodes.ring_setup import conf_text, form_ring

CHECKOUT = Path(corotui.__file__).parent.parent
TOKENS = (3000, 3100)
"""The two values between which the token alternates, in milliseconds."""
PHASES = ("connect", "plan", "stage_to_commit", "connect_to_commit", "until_commit", "whole")
# With realtime priority, 16 daemons on a few cores would starve the processes that are measured.
NO_REALTIME = "\nsystem {\n\tsched_rr: no\n}\n"
WRITE = """sudo sh -c 'cat >"$0.new" && sync "$0.new" && mv "$0.new" "$0"' /var/tmp/bare-{name}"""

FLOOR = """
import asyncio, sys, asyncssh

user, key, conf, *hosts = sys.argv[1:]
file = "/etc/corosync/corosync.conf"

async def run(nodes, line, data=None):
    await asyncio.gather(*(node.run(f"sudo sh -ec '{line}'", input=data, check=True) for node in nodes))

async def main():
    logins = [asyncssh.connect(host, username=user, client_keys=[key], known_hosts=None, config=None) for host in hosts]
    nodes = await asyncio.gather(*logins)
    await run(nodes, "corosync-cmapctl; corosync-quorumtool -s -i")
    await run(nodes, f"cat >{file}.new; sync {file}.new; corosync -t -c {file}.new", conf)
    await run(nodes, f"mv {file}.new {file}")
    await run(nodes[:1], "corosync-cfgtool -R; corosync-cfgtool -R")
    await run(nodes, "corosync-cmapctl; corosync-cmapctl -m stats; corosync-quorumtool -s -i")

asyncio.run(main())
"""

Event = Mapping[str, Any]
Sample = dict[str, float]


@dataclass(frozen=True)
class Contender:
    """A checkout of corotui with its own cluster directory, because a journal belongs to one version."""

    checkout: Path
    directory: Path

    @property
    def python(self) -> str:
        """The interpreter of the checkout's own environment, if it has one."""
        own = self.checkout / ".venv/bin/python"
        return str(own) if own.exists() else sys.executable


async def copy_to_node(practice: PracticeCluster, node: PracticeNode, files: Mapping[str, bytes]) -> None:
    async with asyncssh.connect(
        node.host,
        username=node.user,
        client_keys=[practice.key],
        known_hosts=str(Directory.open(practice.directory).known_hosts),
        config=None,
        agent_path=None,
    ) as connection:
        for name, content in files.items():
            await connection.run(WRITE.format(name=name), input=content, encoding=None, check=True)


async def time_bare_copy(practice: PracticeCluster, conf: str) -> Sample:
    """Copy a corosync.conf and a key to all nodes with plain asyncssh, and return the measurements."""
    files = {"authkey": secrets.token_bytes(256), "corosync.conf": conf.encode()}
    cpu_before = time.process_time()
    began = time.monotonic()
    await asyncio.gather(*(copy_to_node(practice, node, files) for node in practice.nodes))
    return {"whole": time.monotonic() - began, "local": time.process_time() - cpu_before}


def time_floor(practice: PracticeCluster, conf: str) -> Sample:
    hosts = [node.host for node in practice.nodes]
    sample = time_process(CHECKOUT, "-c", FLOOR, practice.shape.user, str(practice.key), conf, *hosts)
    return {"whole": sample.elapsed_ms / 1000, "local": sample.cpu_ms / 1000}


def with_other_token(conf: str) -> str:
    """Return the configuration with the other value from TOKENS and the next config_version."""
    token = TOKENS[1] if f"token: {TOKENS[0]}" in conf else TOKENS[0]
    conf = re.sub(r"\btoken: \d+", f"token: {token}", conf)
    return re.sub(r"config_version: (\d+)", lambda match: f"config_version: {int(match[1]) + 1}", conf)


def times_of(events: Sequence[Event], kind: str, **fields: str) -> list[float]:
    """Return the times of the events of one kind that have these fields."""
    wanted = {"event": kind, **fields}.items()
    return [event["at"] for event in events if wanted <= event.items()]


def phases_of(events: Sequence[Event]) -> Sample:
    """Return the seconds of the phases up to the commit."""
    connecting = min(times_of(events, "node-state", state="connecting"))
    connected = max(times_of(events, "node-state", state="connected"))
    staging = min(times_of(events, "step-changed", step="stage"))
    committed = max(times_of(events, "step-changed", step="commit", state="done"))
    return {
        "connect": connected - connecting,
        "plan": staging - connected,
        "stage_to_commit": committed - staging,
        "connect_to_commit": (connected - connecting) + (committed - staging),
        "until_commit": committed - connecting,
    }


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def nodes_cpu(practice: PracticeCluster) -> float:
    """Return the CPU seconds of all ssh connections that have ended: cutime and cstime, see proc(5).

    Processes that outlive their connection are reaped by init instead of sshd.
    """
    outputs = on_all(practice, "read -r pid </run/sshd.pid; cat /proc/$pid/stat /proc/1/stat").values()
    stats = [line.split() for output in outputs for line in output.splitlines()]
    ticks = sum(int(field) for stat in stats for field in stat[15:17])
    return ticks / os.sysconf("SC_CLK_TCK")


def time_apply(contender: Contender, conf: str, bytecode: Path) -> Sample:
    """Apply `conf` with one checkout and return the measurements. Raise SystemExit if the rollout fails."""
    (contender.directory / "corosync.conf").write_text(conf)
    # An installed corotui has its bytecode compiled.
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(bytecode)}
    line = [contender.python, "-m", "corotui", "apply", str(contender.directory), "--yes", "--json"]
    cpu_before = children_cpu()
    began = time.monotonic()
    done = subprocess.run(line, cwd=contender.checkout, env=environment, capture_output=True, text=True, check=False)
    whole = time.monotonic() - began
    if done.returncode != 0:
        raise SystemExit(f"apply in {contender.checkout} exited with {done.returncode}: {done.stderr}")
    events = [json.loads(text) for text in done.stdout.splitlines()]
    return {
        **phases_of(events),
        "whole": whole,
        "local": children_cpu() - cpu_before,
    }


def summarize(samples: Sequence[Sample], bare_copy: float) -> dict[str, object]:
    medians = {name: median(sample[name] for sample in samples) for name in samples[0]}
    phases = [name for name in PHASES if name in medians]
    return {
        "seconds": {name: round(medians[name], 3) for name in phases},
        "times_bare_copy": {name: round(medians[name] / bare_copy, 2) for name in phases},
        "cpu_seconds": {name: round(medians[name], 2) for name in ("local", "nodes")},
    }


def measure(practice: PracticeCluster, checkouts: Sequence[Path], rounds: int, folder: Path) -> dict[str, object]:
    """Form a cluster, run the rounds and return the report."""
    conf = with_other_token(conf_text(practice)) + NO_REALTIME
    form_ring(practice, conf)
    contenders = [Contender(path, directory(practice, folder / f"db{at}")) for at, path in enumerate(checkouts)]
    copies: list[Sample] = []
    floors: list[Sample] = []
    samples: dict[Contender, list[Sample]] = {contender: [] for contender in contenders}
    used = [nodes_cpu(practice)]

    def with_nodes_cpu(sample: Sample) -> Sample:
        used.append(nodes_cpu(practice))
        return {**sample, "nodes": used[-1] - used[-2]}

    for _ in range(rounds + 1):
        copies.append(with_nodes_cpu(asyncio.run(time_bare_copy(practice, conf))))
        conf = with_other_token(conf)
        floors.append(with_nodes_cpu(time_floor(practice, conf)))
        for contender in contenders:
            conf = with_other_token(conf)
            samples[contender].append(with_nodes_cpu(time_apply(contender, conf, folder / "bytecode")))
    bare_copy = median(copy["whole"] for copy in copies[1:])
    own, *others = contenders
    return {
        "nodes": len(practice.nodes),
        "rounds": rounds,
        "bare_copy": summarize(copies[1:], bare_copy),
        "floor": summarize(floors[1:], bare_copy),
        "apply": summarize(samples[own][1:], bare_copy),
        "against": {str(other.checkout): summarize(samples[other][1:], bare_copy) for other in others},
    }


@contextmanager
def practice_cluster(instance: str | None, nodes: int) -> Iterator[PracticeCluster]:
    """Yield a practice cluster with Debian's default PAM and sudo settings. A named instance is left running."""
    name = instance or f"t{os.getpid()}-speed"
    try:
        yield practice_clusters.up(name, Shape(nodes=nodes, installed=True))
    finally:
        if instance is None:
            practice_clusters.down(name)


def add_comparison_options(parser: argparse.ArgumentParser) -> None:
    """Add the options of a benchmark that compares checkouts on one practice cluster."""
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument(
        "--against",
        type=Path,
        action="append",
        default=[],
        metavar="CHECKOUT",
        help="another checkout to measure; it runs in its own .venv if it has one",
    )
    parser.add_argument("--instance", help="a practice cluster to use and leave up; its corosync.conf is replaced")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=16)
    add_comparison_options(parser)
    args = parser.parse_args()
    keep_compiled_code()
    checkouts = [CHECKOUT, *(path.resolve() for path in args.against)]
    with practice_cluster(args.instance, args.nodes) as practice, tempfile.TemporaryDirectory() as folder:
        print(json.dumps(measure(practice, checkouts, args.rounds, Path(folder)), indent=1))


if __name__ == "__main__":
    main()
