"""Let each program that corotui runs on a node be missing, fail, hang or print nothing, and count the violations.

    python -m tests.bench.sweep [STATE ...] [--program NAME ...] [--command TEXT] [--cluster NAME] [--show]

Needs root. Each state gets a new practice cluster. --cluster uses a running one as it is, such as a real Proxmox VE.
"""

import argparse
import json
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import nullcontext

from corotui.practice.lifecycle import load_running
from tests.support.sweep.monitors import monitor_trials, run_monitors
from tests.support.sweep.nodes import Mode
from tests.support.sweep.states import MONITOR, STATES, cluster_in
from tests.support.sweep.sweep import (
    Outcome,
    Trial,
    open_site,
    run_trial,
    run_trials,
    sample_of,
    trials_of,
    undisturbed_runs,
)


def is_selected(trial: Trial, args: argparse.Namespace) -> bool:
    if args.program and trial.breakage.program not in args.program:
        return False
    return trial.breakage.mode in args.mode


def selected(trials: list[Trial], args: argparse.Namespace) -> list[Trial]:
    matching = [trial for trial in trials if is_selected(trial, args)]
    return sample_of(matching, args.sample or len(matching), args.seed)


def count(name: str, outcomes: Iterator[Outcome], totals: Counter[str]) -> None:
    began = time.monotonic()
    earlier = totals["runs"]
    for trial, found in outcomes:
        totals["runs"] += 1
        totals["runs with a violation"] += bool(found)
        totals.update({violation.rule.value for violation in found})
        for violation in found:
            print(f"{name} | {trial} | {violation.rule} | {violation.detail}", flush=True)
    print(f"# {name}: {totals['runs'] - earlier} runs in {time.monotonic() - began:.0f} s", flush=True)


def sweep_state(name: str, args: argparse.Namespace, totals: Counter[str]) -> None:
    cluster = nullcontext(load_running(args.cluster).to_practice()) if args.cluster else cluster_in(name)
    with cluster as practice, open_site(practice) as site:
        if name == MONITOR:
            count(name, run_monitors(practice, site, selected(monitor_trials(practice, site), args)), totals)
            return
        lines = args.line or [line for line in STATES[name].commands if args.command in line]
        runs = undisturbed_runs(site, lines)
        trials = selected(trials_of(runs, STATES[name].node), args)
        for line, run in runs.items():
            print(f"# {name}: {line} exits with {run.exit_code}", flush=True)
        if args.show:
            for label, run in [*runs.items(), *((str(trial), run_trial(site, trial)) for trial in trials)]:
                documents = [item for item in run.documents if item.get("event") in (None, "plan")]
                print(json.dumps({"run": label, "messages": run.messages + run.crash, "documents": documents}))
            return
        count(name, run_trials(site, runs, trials, args.jobs), totals)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("states", nargs="*", metavar="STATE", help=", ".join(STATES))
    parser.add_argument("--program", nargs="+")
    parser.add_argument("--mode", nargs="+", type=Mode, default=list(Mode))
    parser.add_argument("--command", default="", help="only the state's commands that contain this text")
    parser.add_argument("--line", nargs="+", help="other commands, with DIR and --json")
    parser.add_argument("--cluster")
    parser.add_argument("--sample", type=int)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--jobs", type=int, default=3)
    parser.add_argument("--show", action="store_true", help="print the output of each run")
    args = parser.parse_args()
    totals: Counter[str] = Counter()
    for name in args.states or STATES:
        sweep_state(name, args, totals)
    print(f"# {json.dumps(totals)}")


if __name__ == "__main__":
    main()
