"""Measures the console's output size and response time in a real terminal.

    python -m tests.bench.terminal_bytes [--idle SECONDS] [--size 80x24 …] [--option=--slow …]

Prints a table with one row for each operator action: the bytes written until the terminal is quiet, and the time from
the key press to the first byte. For repeated actions, the worst value is reported. The workflow shows fixed states and
contacts no node. Everything else is the code that `corotui DIRECTORY` runs.
"""

import argparse
import asyncio
import os
import select
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path

from corotui.cluster.events import Connection, EventSink, ignore_event
from corotui.cluster.model import Cluster, Node
from corotui.console import app
from corotui.directory.directory import Directory
from corotui.workflow.state import NodeStatus, Step, WorkflowState
from tests.support import console_states
from tests.support.fake_workflow import FakeWorkflow
from tests.support.terminal import Terminal, terminal

QUIET = 0.35  # seconds without output after which an action counts as finished
NODES = 32


def opened(directory: str) -> WorkflowState:
    """Return a planned 32-node cluster at the Nodes step."""
    names = [f"node{number}" for number in range(1, NODES + 1)]
    nodes = tuple(Node(name, f"10.77.0.{number}") for number, name in enumerate(names, 1))
    return replace(
        console_states.planned(),
        directory=directory,
        step=Step.NODES,
        cluster=Cluster("db", nodes),
        nodes=tuple(NodeStatus(name) for name in names),
    )


class SignalledWorkflow(FakeWorkflow):
    """Changes the connection state of one node on SIGUSR1, and of all nodes on SIGUSR2."""

    def subscribe(
        self, on_state: Callable[[WorkflowState], None], on_event: EventSink = ignore_event
    ) -> Callable[[], None]:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGUSR1, self._change, 1)
        loop.add_signal_handler(signal.SIGUSR2, self._change, NODES)
        return super().subscribe(on_state, on_event)

    def _change(self, count: int) -> None:
        nodes = [replace(node, connection=Connection.CONNECTING) for node in self.state.nodes[:count]]
        self.show(replace(self.state, nodes=(*nodes, *self.state.nodes[count:])))


def run_console(arguments: list[str]) -> int:
    """Start the console as `corotui DIRECTORY` does, but with a fake workflow."""
    directory = arguments[0]
    app.Workflow = lambda *_, **__: SignalledWorkflow(opened(directory))
    return app.run(directory, slow="--slow" in arguments)


class Meter:
    """Measures the size and delay of a console's output."""

    def __init__(self, console: Terminal) -> None:
        self._console = console

    def quiet(self, seconds: float = QUIET) -> int:
        """Return the number of bytes that arrive until the terminal has been quiet for `seconds`."""
        before = len(self._console.output)
        while select.select([self._console.master], [], [], seconds)[0]:
            data = os.read(self._console.master, 65536)
            self._console.output += data
            self._console.screen.feed(data)
        return len(self._console.output) - before

    def cost(self, act: Callable[[], object]) -> tuple[int, float]:
        """Return the bytes that an action causes, and the milliseconds until the first byte."""
        start = time.perf_counter()
        act()
        select.select([self._console.master], [], [], 2)
        waited = (time.perf_counter() - start) * 1000
        return self.quiet(), waited

    def worst(self, keys: Iterable[str]) -> tuple[int, float]:
        """Return the highest byte count and delay among the keys."""
        costs = [self.cost(partial(self._console.press, key)) for key in keys]
        return max(cost[0] for cost in costs), max(cost[1] for cost in costs)


def measure(size: tuple[int, int], idle: float, options: list[str], quiet: float) -> dict[str, tuple[int, float]]:
    """Return (bytes, milliseconds) for each operator action."""
    found: dict[str, tuple[int, float]] = {}
    program = ("-m", "tests.bench.terminal_bytes", "--run")
    with tempfile.TemporaryDirectory() as folder:
        Directory.create(Path(folder) / "db", "db")
        with terminal(str(Path(folder) / "db"), *options, program=program, size=size) as console:
            meter = Meter(console)
            start = time.perf_counter()
            console.wait_for("add node")
            painted = (time.perf_counter() - start) * 1000
            meter.quiet(max(quiet, 1.2))
            found["first screen"] = len(console.output), painted
            found[f"idle {idle:g} s"] = _idle(console, meter, idle), 0.0
            found["one cell"] = meter.cost(lambda: console.process.send_signal(signal.SIGUSR1))
            found["32 nodes' cells"] = meter.cost(lambda: console.process.send_signal(signal.SIGUSR2))
            found["cursor move"] = meter.worst(["Down"] * 5 + ["Up"] * 2)
            found["dialog opens"] = meter.worst(["?"])
            found["dialog closes"] = meter.worst(["Esc"])
            found["prompt opens"] = meter.worst(["x"])
            found["prompt closes"] = meter.worst(["Esc"])
            forward = ["\x1b[C"] * 4
            back = ["\x1b[D"] * 4
            found["screen switch, first time"] = meter.worst([*forward, "2"])
            found["screen switch"] = meter.worst(["6", *forward, *back, "2", "6"])
            meter.worst([*forward[:3], "e", "\x1b[F", "x"])  # modify the comment on the first line
            found["key in the editor"] = meter.worst([*"abcdef", "\x7f", "\x7f"])
            meter.worst(["\x1b[B"])
            found["key with a diagnostic"] = meter.worst("abc")
            console.process.terminate()
            console.end()
    return found


def _idle(console: Terminal, meter: Meter, seconds: float) -> int:
    before = len(console.output)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        meter.quiet(min(0.5, max(0.0, end - time.monotonic())))
    return len(console.output) - before


def main() -> int:
    """Run the measurements and print the table."""
    if sys.argv[1:2] == ["--run"]:
        return run_console(sys.argv[2:])
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--idle", type=float, default=60.0)
    parser.add_argument("--size", nargs="+", default=["80x24", "160x48", "200x60"])
    parser.add_argument("--option", action="append", default=[], help="a console option, such as --option=--slow")
    arguments = parser.parse_args()
    quiet = 1.3 if "--slow" in arguments.option else QUIET
    columns = []
    for text in arguments.size:
        width, _, height = text.partition("x")
        columns.append(measure((int(width), int(height)), arguments.idle, arguments.option, quiet))
    print(f"{'bytes / ms to the first':28}" + "".join(f"{size:>18}" for size in arguments.size))
    for name in columns[0]:
        figures = "".join(f"{column[name][0]:>11,} /{column[name][1]:5.0f}" for column in columns)
        print(f"{name:28}{figures}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
