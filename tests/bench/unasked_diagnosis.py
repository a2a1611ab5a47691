"""Measure the time from the first symptom until the console shows the cause, without a key.

    python -m tests.bench.unasked_diagnosis [--rounds N]

Requires root and starts its own practice cluster of three nodes. Each fault gets a new console. The yardstick is
`corotui doctor` for the same fault, directly afterwards.
"""

import argparse
import os
import time

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.compiled_code import keep_compiled_code
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.console_driver import LONG, wait_until_idle
from tests.support.nodes.unasked import CAUSES, seconds_to_cause
from tests.support.terminal import terminal


def measure(practice: PracticeCluster, fault: str) -> str:
    with terminal(str(practice.directory)) as ui:
        ui.wait_for("quorate, 3 of 3 members", LONG)
        wait_until_idle(ui)
        unasked = seconds_to_cause(ui, practice, fault)
    began = time.monotonic()
    corotui("doctor", practice.directory)
    asked = time.monotonic() - began
    practice_clusters.heal(name=practice.name)
    return f"{fault:16} {unasked:4.1f} s, {unasked / asked:.2f} of the doctor's {asked:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    keep_compiled_code()
    name = f"bench{os.getpid()}"
    try:
        practice = practice_clusters.up(name, Shape(installed=True))
        done = corotui("apply", practice.directory, "--yes")
        assert done.returncode == 0, done.stderr
        for fault in (*CAUSES,) * rounds:
            print(measure(practice, fault), flush=True)
    finally:
        practice_clusters.down(name)


if __name__ == "__main__":
    main()
