"""Measure how long the console takes to answer a key on a large cluster, in a real terminal.

    python -m tests.bench.key_speed [--size 80x24 …] [--rounds 5]

Needs no nodes: the workflow shows a fixed state. Each action is done once before it is measured, so that its code is
loaded. The table has the median and the worst time in milliseconds from the key to the last byte of its answer, and the
median CPU time, which depends less on the load of the machine.
"""

import argparse
import os
import select
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from statistics import median

from corotui.__main__ import main as corotui_main
from corotui.console import app
from corotui.directory.directory import Directory
from corotui.workflow.state import WorkflowState
from tests.support import overviews
from tests.support.fake_workflow import FakeWorkflow
from tests.support.states import NOW
from tests.support.terminal import Terminal, terminal

CLUSTERS = {"32 nodes": (32, 2), "300 resources": (3, 60), "both": (32, 60)}
"""The numbers of nodes and of groups, each of which has five resources."""
ACTIONS = {
    "cursor in the ring": ("Down", "Up"),
    "next panel": ("Tab", "\x1b[Z"),
    "details": ("Enter", "Esc"),
    "Ring screen": ("2", "1"),
    "action menu": (".", "Esc"),
    "help": ("?", "Esc"),
    "search": ("\x10", "Esc"),
}
"""The keys of each action, which lead back to where they began."""
QUIET = 0.25  # seconds without output after which an answer is complete


def large_state(directory: str, name: str) -> WorkflowState:
    return replace(overviews.large(*CLUSTERS[name]), directory=directory)


def run_console(directory: str, name: str) -> int:
    """Start the console as `corotui DIRECTORY` does, at the time of the fixed state."""
    terminal_style = app.terminal_style
    app.terminal_style = lambda **options: replace(terminal_style(**options), now=lambda: NOW)
    app.Workflow = lambda *_, **__: FakeWorkflow(large_state(directory, name))
    sys.argv[1:] = [directory]
    return corotui_main()


def answer_time(ui: Terminal, key: str) -> tuple[float, float]:
    """Press a key, and return the elapsed and the CPU time of its answer. The output is not emulated."""
    cpu = ui.cpu_ms()
    began = time.perf_counter()
    ui.press(key)
    if not select.select([ui.master], [], [], 10)[0]:
        raise SystemExit(f"{key!r} changed nothing")
    ended = began
    while select.select([ui.master], [], [], QUIET)[0]:
        os.read(ui.master, 65536)
        ended = time.perf_counter()
    return (ended - began) * 1000, ui.cpu_ms() - cpu


def measure(name: str, size: tuple[int, int], rounds: int) -> dict[str, list[tuple[float, float]]]:
    found = {}
    program = ("-m", "tests.bench.key_speed", "--run")
    with tempfile.TemporaryDirectory() as folder:
        directory = Path(folder, "db")
        Directory.create(directory, "db")
        with terminal(str(directory), name, program=program, size=size) as ui:
            ui.wait_for("votes")
            ui.read(lambda: False, 5.0)  # the console imports its other screens
            for action, keys in ACTIONS.items():
                times = [answer_time(ui, key) for key in keys * (rounds + 1)]
                found[action] = times[len(keys) :: len(keys)]
            answer_time(ui, "Tab")
            found["cursor in the services"] = [answer_time(ui, "Down") for _ in range(rounds)]
    return found


def main() -> int:
    if sys.argv[1:2] == ["--run"]:
        return run_console(*sys.argv[2:])
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", nargs="+", default=["80x24", "160x48"])
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    for size in arguments.size:
        width, height = map(int, size.split("x"))
        results = {name: measure(name, (width, height), arguments.rounds) for name in CLUSTERS}
        print(f"{size}: median, worst, CPU".ljust(28) + "".join(f"{name:>18}" for name in results))
        for action in next(iter(results.values())):
            cells = []
            for found in results.values():
                elapsed, cpu = zip(*found[action], strict=True)
                cells.append(f"{median(elapsed):8.0f}{max(elapsed):5.0f}{median(cpu):5.0f}")
            print(f"{action:28}{''.join(cells)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
