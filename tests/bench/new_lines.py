"""Measure whether the new log lines show faults that the doctor does not solve, and run a blind trial.

    python -m tests.bench.new_lines prepare CLUSTER             # boot the nodes, and start the services and their noise
    python -m tests.bench.new_lines try CLUSTER CASE...         # check that cases work, without running the doctor
    python -m tests.bench.new_lines run CLUSTER FOLDER          # record all cases; about 4 minutes each
    python -m tests.bench.new_lines next CLUSTER FOLDER         # end the present case, and leave the next one in place
    python -m tests.bench.new_lines check CLUSTER FOLDER        # record whether the present case has been repaired
    python -m tests.bench.new_lines grade FOLDER...             # the recording with the most noise counts

Needs root. Let the noise run for an hour after `prepare`. `next` and `check` print only what users would report, so an
operator can run them without learning the fault. new_lines.toml has the set-up and the cases.
Remove the cluster with `corotui practice down --name CLUSTER`.
"""

import argparse
import json
import re
import time
import tomllib
from dataclasses import dataclass
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.bench.doctor_unseen import Row, Step, StepError, run_corotui, run_steps, wait_for
from tests.support.nodes.cli_runner import corotui
from tests.support.nodes.pacemaker import running_resources
from tests.support.nodes.ring_setup import inside

_FILE = Path(__file__).with_suffix(".toml")
_SHAPE = Shape(3, 2, pacemaker=True, release="trixie")
_PAUSE = 125.0  # seconds after a repair, so that its lines precede the period of the next fault
_FIRST = 10
_PREPARED = "/root/prepared"
_RESTORE: Step = ("node1", "restore_cib; crm_resource --cleanup; settle")


@dataclass(frozen=True)
class Case:
    name: str
    cause: str
    complaint: str
    decisive: str
    inject: list[Step]
    symptom: list[Step]
    heal: list[Step]
    wait: int = 0


def read_file() -> tuple[dict[str, list[Step]], list[Case]]:
    tables = tomllib.loads(_FILE.read_text())
    setup = tables.pop("setup")
    return setup, [Case(name, **fields) for name, fields in tables.items()]


def prepare(name: str) -> None:
    setup, _ = read_file()
    practice = practice_clusters.up(name, _SHAPE)
    corotui("apply", practice.directory, "--yes").check_returncode()
    running_resources(practice, "node1", {node.name for node in practice.nodes})
    run_steps(practice, setup["steps"], 1200.0)
    wait_for(practice, setup["healthy"])
    run_steps(practice, [("node1", f"cibadmin --query --scope configuration >$SAVED_CIB; date +%s >{_PREPARED}")])


def inject(practice: PracticeCluster, case: Case) -> None:
    run_steps(practice, case.inject)
    time.sleep(case.wait)
    wait_for(practice, case.symptom)


def heal(practice: PracticeCluster, case: Case) -> None:
    run_steps(practice, case.heal)
    wait_for(practice, [_RESTORE])
    wait_for(practice, read_file()[0]["healthy"])


def record(practice: PracticeCluster, case: Case, path: Path) -> None:
    """Cause a fault, and store the doctor's answer."""
    row: Row = {"case": case.name, "noise": time.time() - int(inside(practice, "node1", f"cat {_PREPARED}"))}
    path.write_text(json.dumps(row))
    inject(practice, case)
    row["doctor"] = json.loads(run_corotui("doctor", practice.directory, "--json").stdout)
    path.write_text(json.dumps(row | {"began": time.time()}))


def advance(practice: PracticeCluster, folder: Path, cases: list[Case]) -> Case | None:
    """End the present case and begin the next one. Return None after the last."""
    folder.mkdir(parents=True, exist_ok=True)
    done = sorted(folder.glob("*.json"))
    if done:
        heal(practice, cases[len(done) - 1])
    if len(done) == len(cases):
        return None
    if done:
        time.sleep(max(0.0, json.loads(done[-1].read_text()).get("repaired", time.time()) + _PAUSE - time.time()))
    record(practice, cases[len(done)], folder / f"{len(done) + 1:02}.json")
    return cases[len(done)]


def check(practice: PracticeCluster, folder: Path) -> bool:
    path = max(folder.glob("*.json"))
    try:
        run_steps(practice, read_file()[0]["healthy"])
    except StepError:
        return False
    path.write_text(json.dumps({"repaired": time.time()} | json.loads(path.read_text())))
    return True


def grade(folders: list[Path], cases: list[Case]) -> Row:
    rows = [json.loads(path.read_text()) for folder in folders for path in folder.glob("*.json")]
    latest = {row["case"]: row for row in sorted(rows, key=lambda row: row["noise"]) if "doctor" in row}
    results: Row = {}
    for case in cases:
        if case.name not in latest:
            continue
        answer = latest[case.name]["doctor"]
        lines = answer.get("new_lines", {}).get("lines", [])
        places = [n for n, line in enumerate(lines, 1) if re.search(case.decisive, f"{line['source']} {line['text']}")]
        results[case.name] = {
            "noise_minutes": round(latest[case.name]["noise"] / 60),
            "first_finding": next((finding["what"] for finding in answer["findings"]), ""),
            "is_logged": bool(case.decisive),
            "new_lines": len(lines) if "new_lines" in answer else None,
            "position": places[0] if case.decisive and places else None,
        }
    shown = [name for name, result in results.items() if (result["position"] or _FIRST + 1) <= _FIRST]
    return {"cases": results, "logged": sum(result["is_logged"] for result in results.values()), "shown": len(shown)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=("prepare", "try", "run", "next", "check", "grade"))
    parser.add_argument("words", nargs="+")
    parser.add_argument("--reverse", action="store_true", help="take the cases from the last to the first")
    args = parser.parse_args()
    if args.action == "prepare":
        prepare(args.words[0])
        return
    _, cases = read_file()
    if args.action == "grade":
        print(json.dumps(grade(list(map(Path, args.words)), cases), indent=1))
        return
    running = practice_clusters.status(args.words[0])
    if running is None or len(args.words) < 2:
        parser.error("name a running practice cluster, and then a folder or some cases")
    operate(running.cluster, args.action, args.words[1:], cases[::-1] if args.reverse else cases)


def operate(practice: PracticeCluster, action: str, words: list[str], cases: list[Case]) -> None:
    if action == "try":
        for case in [case for case in cases if case.name in words]:
            try:
                inject(practice, case)
            finally:
                heal(practice, case)
            print(f"{case.name} works.", flush=True)
    elif action == "check":
        print("The services work." if check(practice, Path(words[0])) else "The services do not work yet.")
    elif action == "next":
        case = advance(practice, Path(words[0]), cases)
        print("That was the last case." if case is None else f"Case {cases.index(case) + 1}: {case.complaint}")
    else:
        while case := advance(practice, Path(words[0]), cases):
            print(case.name, flush=True)


if __name__ == "__main__":
    main()
