"""Generate cases with a known truth on practice clusters, and grade `doctor` and `status` on them, beside 0.4.0.

python -m tests.bench.known_causes [FOLDER] [--record FIRST COUNT] [--jobs N] [--show SEED] [--lose-replies] [-v]

--record needs root. It builds a new cluster for each seed, which takes one to three minutes, and skips the seeds that
FOLDER already has. Without it, the script replays the recordings in FOLDER, by default those of the quick tests.
"""

import argparse
import json
import signal
import subprocess
import sys
import tempfile
import traceback
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, astuple, dataclass, fields, replace
from functools import partial
from pathlib import Path

from tests.support.cases.grading import Document, Grade, false_claims_without, grade, right_cause_is_certain
from tests.support.cases.recordings import COMMANDS, RECORDINGS, case_paths, load_case
from tests.support.cases.scenarios import scenario_of
from tests.support.cases.staging import record_case
from tests.support.compiled_code import keep_compiled_code

RELEASE = "204aba52"


@dataclass(frozen=True)
class Result:
    released: Grade
    now: Grade
    text: str
    is_certain: bool | None
    """Whether the first cause is certain. None if the case has no fault, or if that cause is wrong."""


def record_seed(seed: int, folder: Path, released: Path) -> str:
    scenario = scenario_of(seed)
    try:
        record_case(scenario, released).save(folder)
    except Exception:  # one cluster that cannot be built must not end the series
        return f"NOT RECORDED: {scenario.describe()}\n{traceback.format_exc()}"
    return f"recorded: {scenario.describe()}"


def record_seeds(seeds: range, folder: Path, jobs: int) -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the clusters are taken down
    missing = [seed for seed in seeds if not (folder / f"{seed}.json.xz").exists()]
    with tempfile.TemporaryDirectory() as released, ProcessPoolExecutor(jobs) as pool:
        archive = subprocess.run(["git", "archive", RELEASE, "corotui"], capture_output=True, check=True)
        subprocess.run(["tar", "-xC", released], input=archive.stdout, check=True)
        for line in pool.map(partial(record_seed, folder=folder, released=Path(released)), missing):
            print(line, file=sys.stderr, flush=True)


def show(path: Path) -> None:
    case = load_case(path)
    print(case.scenario.describe(), *case.before.nodes, f"served: {case.before.is_served}", sep="\n")
    for command in COMMANDS:
        answer = case.replay(command)
        print(f"\n$ corotui {command}\n{answer.stdout}{answer.stderr}exit code {answer.exit_code}")


def measure(path: Path) -> Result:
    case = load_case(path)
    doctor, status = (case.replay(command, "--json") for command in ("doctor", "status"))
    released = {command: json.loads(text) for command, text in case.released.items()}
    grades = grade(case, released["doctor"], released["status"]), grade(case, doctor.document, status.document)
    lines = [replace(case.scenario, injections=case.injections).describe()]
    for label, document, result in zip(("0.4.0", "now"), (released["doctor"], doctor.document), grades, strict=True):
        failed = [name for name, has_passed in asdict(result).items() if not has_passed]
        lines.append(f"  {label:5} {_summary(document)}{'  FAILS ' if failed else ''}{', '.join(failed)}")
    lines += [f"  not recorded: {query}" for query in (*doctor.unrecorded, *status.unrecorded)]
    return Result(*grades, "\n".join(lines), right_cause_is_certain(case, doctor.document))


def _summary(document: Document) -> str:
    words = []
    for finding in document["findings"]:
        link = "" if finding.get("caused_by") is None else f"<{finding['caused_by']['code']}"
        doubt = "" if finding["certain"] else "?"
        words.append(f"{finding['severity'][0].upper()}:{finding['code']}@{finding['node'] or '-'}{doubt}{link}")
    step = document["next_step"] or {"code": "nothing"}
    return f"{' '.join(words)} -> {step.get('code', 'wait')}"


def report(folder: Path, jobs: int, *, is_verbose: bool) -> None:
    with ProcessPoolExecutor(jobs) as pool:
        results = list(pool.map(measure, case_paths(folder)))
    for result in results:
        if is_verbose or not all(astuple(result.now)):
            print(result.text)
    print(f"\n{f'of {len(results)} cases':22}0.4.0    now")
    for criterion in fields(Grade):
        released = sum(getattr(result.released, criterion.name) for result in results)
        now = sum(getattr(result.now, criterion.name) for result in results)
        print(f"{criterion.name:22}{released:5}{now:7}")
    right = [result.is_certain for result in results if result.is_certain is not None]
    print(f"\n{sum(right)} of {len(right)} right first causes are certain.")


def lose_each_reply(path: Path) -> list[str]:
    """Return one line for each reply, with the false claims that its loss causes."""
    case = load_case(path)
    lines = []
    for index, reply in enumerate(case.conversations["doctor"].replies):
        claims = " ".join(false_claims_without(case, index))
        lines.append(claims and f"{case.scenario.seed} without {reply.query} on {reply.node}: {claims}")
    return lines


def report_losses(folder: Path, jobs: int) -> None:
    with ProcessPoolExecutor(jobs) as pool:
        lines = [line for found in pool.map(lose_each_reply, case_paths(folder)) for line in found]
    false = list(filter(None, lines))
    print(*false, f"{len(false)} of {len(lines)} lost replies made a certain finding false.", sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", nargs="?", type=Path, default=RECORDINGS, metavar="FOLDER")
    parser.add_argument("--record", nargs=2, type=int, metavar=("FIRST", "COUNT"))
    parser.add_argument("--jobs", type=int, default=3, metavar="N")
    parser.add_argument("--show", type=int, metavar="SEED", help="print the truth and the output of one case")
    parser.add_argument("--lose-replies", action="store_true", help="let each reply to the doctor time out in turn")
    parser.add_argument("-v", "--verbose", action="store_true", help="list the findings of each case")
    args = parser.parse_args()
    keep_compiled_code()
    if args.record:
        record_seeds(range(args.record[0], sum(args.record)), args.folder, args.jobs)
    elif args.show is not None:
        show(args.folder / f"{args.show}.json.xz")
    elif args.lose_replies:
        report_losses(args.folder, args.jobs)
    else:
        report(args.folder, args.jobs, is_verbose=args.verbose)


if __name__ == "__main__":
    main()
