"""Measure how long corotui takes to start, relative to Python with asyncssh and to a minimal Textual app.

    python -m tests.bench.start_speed [--rounds 21] [--against CHECKOUT]...

Needs no nodes. Each round runs every program once, so that all of them see the same load. The first round compiles the
bytecode and is not counted. Prints one JSON document with medians and their ratios to the reference:

    commands     the whole process on a small file, against `python -c "import asyncssh"`
    first_paint  until a terminal has received the first screen, against a Textual app that shows one label

CPU time depends less on the load of the machine than elapsed time.
"""

import argparse
import gzip
import json
import os
import resource
import select
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, chdir
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

from corotui.cluster.model import Node, Ssh
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.directory.directory import Directory
from tests.support.code_structure import CHECKOUT
from tests.support.terminal import TIMEOUT, terminal

LOG = CHECKOUT / "tests/fixtures/incidents/postgresql-2.1/node1.log.gz"
"""163 lines with one failover."""
MINIMAL_APP = """
from textual.app import App
from textual.widgets import Label

class Minimal(App):
    def compose(self):
        yield Label("painted")

Minimal().run()
"""


class Sample(NamedTuple):
    elapsed_ms: float
    cpu_ms: float


Program = Callable[[], Sample]


def children_cpu_ms() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1000


def time_process(checkout: Path, *arguments: str) -> Sample:
    """Like `time_program`, for Python."""
    return time_program(checkout, sys.executable, *arguments)


def time_program(checkout: Path, *arguments: str) -> Sample:
    """Run a program to its end. Raise SystemExit if it fails."""
    cpu_before = children_cpu_ms()
    began = time.perf_counter()
    done = subprocess.run(arguments, cwd=checkout, capture_output=True, text=True, check=False)
    elapsed = time.perf_counter() - began
    if done.returncode != 0:
        raise SystemExit(f"{arguments} in {checkout} exited with {done.returncode}: {done.stderr}")
    return Sample(elapsed * 1000, children_cpu_ms() - cpu_before)


def time_first_paint(checkout: Path, word: bytes, *arguments: str) -> Sample:
    """Run Python in a terminal until it has written a word. The output is not emulated, which would take time."""
    began = time.perf_counter()
    with chdir(checkout), terminal(*arguments, program=()) as ui:
        output = b""
        while word not in output:
            if not select.select([ui.master], [], [], TIMEOUT)[0]:
                raise SystemExit(f"{arguments} in {checkout} did not show {word!r}: {output!r}")
            output += os.read(ui.master, 65536)
        return Sample((time.perf_counter() - began) * 1000, ui.cpu_ms())


def silent_nodes(stack: ExitStack) -> list[Node]:
    """Return three nodes whose SSH ports are sockets of this process, which never respond."""
    nodes = []
    for number in (1, 2, 3):
        host, port = stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()
        nodes.append(Node(f"node{number}", host, ssh=Ssh(port=port)))
    return nodes


def write_inputs(folder: Path, nodes: Sequence[Node]) -> None:
    """Write a log, the directory of a new cluster, and the directory of a cluster that has been rolled out."""
    (folder / "node1.log").write_bytes(gzip.decompress(LOG.read_bytes()))
    Directory.create(folder / "new", "new", nodes)
    specs = tuple(NodeSpec(node.name, number, (f"10.77.0.{number}",)) for number, node in enumerate(nodes, 1))
    conf = generate_conf(ClusterSpec("db", specs))
    built = Directory.create(folder / "db", "db", nodes)
    built.write_conf(conf)
    built.make_state_dir()
    built.generations_dir.mkdir()
    (built.generations_dir / "1.conf").write_bytes(conf)


def commands(checkout: Path, folder: Path) -> dict[str, Program]:
    run = partial(time_process, checkout, "-m", "corotui")
    return {
        "conf check": partial(run, "conf", "check", str(folder / "db/corosync.conf")),
        "explain": partial(run, "explain", str(folder / "node1.log")),
        "why --from": partial(run, "why", "--from", str(folder / "node1.log")),
        "--help": partial(run, "--help"),
    }


def screens(checkout: Path, folder: Path) -> dict[str, Program]:
    return {
        "overview": partial(time_first_paint, checkout, b"Querying", "-m", "corotui", str(folder / "db")),
        "new cluster": partial(time_first_paint, checkout, b"node3", "-m", "corotui", str(folder / "new")),
    }


def compare(reference: Program, programs: Mapping[str, Program], rounds: int) -> dict[str, object]:
    """Run the programs in turn, and return their medians and the ratios to the reference."""
    everything = {"reference": reference, **programs}
    samples: dict[str, list[Sample]] = {name: [] for name in everything}
    for _ in range(rounds + 1):
        for name, program in everything.items():
            samples[name].append(program())
    medians = {name: Sample(*map(median, zip(*taken[1:], strict=True))) for name, taken in samples.items()}
    report: dict[str, object] = {}
    for name, sample in medians.items():
        report[name] = {
            "ratio": round(sample.elapsed_ms / medians["reference"].elapsed_ms, 2),
            "cpu_ratio": round(sample.cpu_ms / medians["reference"].cpu_ms, 2),
            "elapsed_ms": round(sample.elapsed_ms),
            "cpu_ms": round(sample.cpu_ms),
        }
    return report


def of_all_checkouts(
    programs_of: Callable[[Path, Path], dict[str, Program]], others: Sequence[Path], folder: Path
) -> dict[str, Program]:
    programs = programs_of(CHECKOUT, folder)
    for checkout in others:
        for name, program in programs_of(checkout.resolve(), folder).items():
            programs[f"{name} in {checkout}"] = program
    return programs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument(
        "--against", type=Path, action="append", default=[], metavar="CHECKOUT", help="another checkout to measure"
    )
    args = parser.parse_args()
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        # An installed corotui has its bytecode compiled.
        os.environ["PYTHONDONTWRITEBYTECODE"] = ""
        os.environ.setdefault("PYTHONPYCACHEPREFIX", str(folder / "bytecode"))
        os.environ["XDG_STATE_HOME"] = str(folder / "state")
        write_inputs(folder, silent_nodes(stack))
        asyncssh = partial(time_process, CHECKOUT, "-c", "import asyncssh")
        minimal_app = partial(time_first_paint, CHECKOUT, b"painted", "-c", MINIMAL_APP)
        report = {
            "rounds": args.rounds,
            "commands": compare(asyncssh, of_all_checkouts(commands, args.against, folder), args.rounds),
            "first_paint": compare(minimal_app, of_all_checkouts(screens, args.against, folder), args.rounds),
        }
    print(json.dumps(report, indent=1))


if __name__ == "__main__":
    main()
