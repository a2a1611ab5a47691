"""Measure how long `corotui doctor` takes to print its first finding, relative to other checkouts.

    python -m tests.bench.doctor_speed --against CHECKOUT [--rounds 7] [--instance NAME]

Needs root for the practice cluster of three nodes. Each round runs every checkout once, in alternating order, so that
all of them see the same load. The first round fills the caches and is not counted. Prints one JSON document with the
median seconds for each state of the cluster, and the ratio of this checkout to each other one:

    first   from the start of the process to the preliminary result, or to the final result if there is none
    whole   the whole process

In the state `healthy`, the first result is that there is no problem. In `stopped`, corosync is stopped on one node.
"""

import argparse
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from corotui.practice import PracticeCluster
from tests.bench.apply_speed import CHECKOUT, Contender, Sample, add_comparison_options, practice_cluster
from tests.support.nodes.cli_runner import directory, inside
from tests.support.nodes.ring_setup import conf_text, form_ring

PRELIMINARY = ("Preliminary result:", "So far:")
"""How the current and the released versions begin a preliminary result on stderr."""
SETTLING_SECONDS = 5.0
"""The time after a stop in which the doctor would still wait for a restart."""


def time_doctor(contender: Contender, bytecode: Path) -> Sample:
    """Run the doctor of one checkout and return the measurements. Raise SystemExit if it prints no result."""
    # An installed corotui has its bytecode compiled.
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(bytecode)}
    environment["PYTHONUNBUFFERED"] = "1"
    line = [contender.python, "-m", "corotui", "doctor", str(contender.directory), "--json"]
    began = time.monotonic()
    with subprocess.Popen(
        line, cwd=contender.checkout, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        lines = (text for text in process.stdout or () if '"findings"' in text or text.startswith(PRELIMINARY))
        results = [time.monotonic() - began for _ in lines]
    if not results:
        raise SystemExit(f"doctor in {contender.checkout} exited with {process.returncode} and printed no result")
    return {"first": results[0], "whole": time.monotonic() - began}


def compare(contenders: Sequence[Contender], rounds: int, bytecode: Path) -> dict[str, object]:
    """Run the rounds on the cluster in its current state, and return the medians and ratios."""
    samples: dict[Contender, list[Sample]] = {contender: [] for contender in contenders}
    for number in range(rounds + 1):
        for contender in contenders if number % 2 else reversed(contenders):
            samples[contender].append(time_doctor(contender, bytecode))
    medians = {
        contender: {name: round(median(sample[name] for sample in taken[1:]), 3) for name in taken[0]}
        for contender, taken in samples.items()
    }
    own, *others = contenders
    return {
        "seconds": medians[own],
        "against": {
            str(other.checkout): {
                "seconds": medians[other],
                "ratio": {name: round(medians[own][name] / seconds, 2) for name, seconds in medians[other].items()},
            }
            for other in others
        },
    }


def measure(practice: PracticeCluster, checkouts: Sequence[Path], rounds: int, folder: Path) -> dict[str, object]:
    """Form a cluster, compare the checkouts with and without a fault, and return the report."""
    conf = conf_text(practice)
    form_ring(practice, conf)
    contenders = [Contender(path, directory(practice, folder / f"db{at}")) for at, path in enumerate(checkouts)]
    for contender in contenders:
        (contender.directory / "corosync.conf").write_text(conf)
    healthy = compare(contenders, rounds, folder / "bytecode")
    inside(practice, practice.nodes[-1].name, "systemctl stop corosync")
    time.sleep(SETTLING_SECONDS)
    stopped = compare(contenders, rounds, folder / "bytecode")
    return {"nodes": len(practice.nodes), "rounds": rounds, "healthy": healthy, "stopped": stopped}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_comparison_options(parser)
    args = parser.parse_args()
    checkouts = [CHECKOUT, *(path.resolve() for path in args.against)]
    with practice_cluster(args.instance, 3) as practice, tempfile.TemporaryDirectory() as folder:
        print(json.dumps(measure(practice, checkouts, args.rounds, Path(folder)), indent=1))


if __name__ == "__main__":
    main()
