"""Save what each command answers for all recordings, so that two checkouts can be compared with `diff -r`.

    python -m tests.bench.saved_answers FOLDER [--only KIND ...] [--files PATH ...]

Run it before and after a change that should alter no answer. --files adds logs and pasted texts of your own.
"""

import argparse
import json
import os
import re
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from tests.support.cases import recordings as cases
from tests.support.cases.replies import Answer, Conversation, replay
from tests.support.cts import recordings as cts
from tests.support.past import recordings as past
from tests.support.sequences import recordings as sequences

Question = tuple[str, Callable[..., Answer]]
_INCIDENTS = Path(__file__).parents[1] / "fixtures" / "incidents"
_TEMPORARY = re.compile(r"\S*corotui-tests-\w+-\w+")
_NOW = 1_799_500_000.0  # the year of a line without one depends on it


def of_cases(_: argparse.Namespace) -> Iterator[Question]:
    for path in cases.case_paths():
        case = cases.load_case(path)
        for command in cases.COMMANDS:
            yield f"{case.scenario.seed}-{command}", partial(case.replay, command)


def of_past(_: argparse.Namespace) -> Iterator[Question]:
    for path in sorted(past.RECORDINGS.iterdir()):
        recorded = past.load_past(path)
        for view in past.VIEWS:
            yield f"{recorded.scenario.cluster.seed}-{view}", partial(recorded.replay, view)


def of_sequences(_: argparse.Namespace) -> Iterator[Question]:
    for path in sorted(sequences.RECORDINGS.iterdir()):
        steps = [step for sequence in sequences.load_sequences(path) for step in sequence.steps]
        for number, step in enumerate(steps):
            for moment, snapshot in (("during", step.during), ("repaired", step.repaired)):
                for command in snapshot.conversations if snapshot else ():
                    yield f"{path.name}-{number}-{moment}-{command}", partial(snapshot.replay, command)


def of_cts(_: argparse.Namespace) -> Iterator[Question]:
    for path in cts.run_paths():
        run = cts.load_run(path)
        for step in run.steps:
            for view in step.conversations:
                yield f"{run.name}-{step.number}-{view}", partial(run.replay, step.number, cts.View(view))


def of_files(args: argparse.Namespace) -> Iterator[Question]:
    for path in (*sorted(_INCIDENTS.iterdir()), *args.files):
        for command in ("why", "doctor"):
            name = f"{path.parent.name}-{path.name}-{command}"
            yield name, partial(replay, Conversation(_NOW, ()), command, "--from", path)


KINDS = {"cases": of_cases, "past": of_past, "sequences": of_sequences, "cts": of_cts, "files": of_files}


def as_text(answer: Answer) -> str:
    """Each key of a JSON document gets a line of its own."""
    lines = [f"exit code {answer.exit_code}", *(f"unrecorded: {query}" for query in answer.unrecorded), answer.stderr]
    for line in answer.stdout.splitlines():
        is_document = line.startswith('{"')
        lines.append(json.dumps(json.loads(line), indent=1) if is_document else line)
    return _TEMPORARY.sub("DIR", "\n".join(lines)) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--files", nargs="+", type=Path, default=[])
    args = parser.parse_args()
    os.environ.update(TZ="UTC", COLUMNS="400")  # no line is wrapped at the name of a temporary folder
    time.tzset()
    for kind in args.only:
        began = time.process_time()
        (args.folder / kind).mkdir(parents=True, exist_ok=True)
        for name, ask in KINDS[kind](args):
            (args.folder / kind / f"{name}.txt").write_text(as_text(ask()))
            (args.folder / kind / f"{name}.json").write_text(as_text(ask("--json")))
        print(f"{kind}: {time.process_time() - began:.0f} CPU seconds", flush=True)


if __name__ == "__main__":
    main()
