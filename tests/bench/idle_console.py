"""Measure the CPU time and the output of a console that watches a healthy cluster.

    python -m tests.bench.idle_console [--seconds 120] [--size 120x36] [--against CHECKOUT]...

Needs root, and starts three practice nodes with Pacemaker. The consoles of all checkouts run at the same time, each
with its own copy of the cluster directory. The measurement begins 40 s after their start.
"""

import argparse
import json
import shutil
import tempfile
import time
from contextlib import ExitStack, chdir
from pathlib import Path

from corotui import practice
from tests.bench.storm import cpu_seconds
from tests.support.code_structure import CHECKOUT
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import corotui
from tests.support.terminal import Terminal, terminal

_NAME = "idle"
_START = 40.0  # seconds


def read_all(consoles: dict[str, Terminal], seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for ui in consoles.values():
            ui.read(lambda: False, 0.1)


def measure(directory: Path, checkouts: list[Path], size: tuple[int, int], seconds: float) -> dict[str, object]:
    with ExitStack() as stack:
        consoles = {}
        for checkout in checkouts:
            copy = shutil.copytree(directory, Path(stack.enter_context(tempfile.TemporaryDirectory()), "idle"))
            with chdir(checkout):
                consoles[str(checkout)] = stack.enter_context(terminal(str(copy), size=size))
        read_all(consoles, _START)
        before = {name: (cpu_seconds(ui), len(ui.output)) for name, ui in consoles.items()}
        read_all(consoles, seconds)
        report = {}
        for name, ui in consoles.items():
            cpu, sent = before[name]
            report[name] = {
                "percent_of_a_core": round(100 * (cpu_seconds(ui) - cpu) / seconds, 2),
                "bytes": len(ui.output) - sent,
                "header": " ".join(ui.screen.text.splitlines()[0].split()),
            }
        return report


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120.0)
    parser.add_argument("--size", default="120x36")
    parser.add_argument("--against", type=Path, action="append", default=[], metavar="CHECKOUT")
    args = parser.parse_args()
    width, height = map(int, args.size.split("x"))
    keep_compiled_code()
    cluster = practice.up(_NAME, practice.Shape(pacemaker=True))
    try:
        corotui("apply", cluster.directory, "--yes")
        report = measure(cluster.directory, [CHECKOUT, *args.against], (width, height), args.seconds)
    finally:
        practice.down(_NAME)
    print(json.dumps(report, indent=1))


if __name__ == "__main__":
    main()
