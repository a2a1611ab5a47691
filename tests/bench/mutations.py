"""Measure whether the tests notice mutations of the code that refuses, gates, halts or recovers.

Needs `pip install -e '.[dev,mutations]'`. Works on temporary copies of the checkout, and boots no node. A mutant is
tested only with the tests that run its statement in pytest's own process, quickest first. The coverage of a test file
is cached until that file changes; delete the cache after larger changes of the product or of tests/support.

The result of a mutant is one of: caught, timeout (the tests hung), survived, uncovered (no test runs the statement),
undecided (some covering tests did not run), and error. Read the diffs: some survivors do not change any behavior.
"""

import argparse
import ast
import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from multiprocessing import Pipe
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from tests.bench.mutants import CHECKS, Mutant, functions, generated_sample, module_paths, without_check
from tests.support.simulation import memory

ROOT = Path(__file__).parents[2]
TEST_FOLDERS = ("changes", "cli", "diagnosis/resets", "engine", "released", "simulation", "stack/pacemaker", "workflow")
"""No test in these folders boots a node. Those with the mark `nodes` only run programs from the practice images."""

Json = dict[str, Any]


class PytestError(Exception):
    """pytest could not run the tests."""


def copy_checkout(copy: Path) -> Path:
    listed = subprocess.check_output(["git", "ls-files", "-zco", "--exclude-standard"], cwd=ROOT, text=True)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, copy / name)
    return copy


class Copy:
    """A copy of the checkout, and the `mutation_runner` that has collected its tests."""

    def __init__(self, root: Path, files: Sequence[str], cache: Path) -> None:
        self.root = root
        self._log = root.with_suffix(".log")
        self._connection, other = Pipe()
        environment = {memory.FILE_VARIABLE: str(cache.resolve() / "simulation.db"), **os.environ}
        environment |= {"PYTHONHASHSEED": "0", "PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": ""}
        environment["TMPDIR"] = str(root.parent)  # forked processes remove no temporary files
        environment["PYTHONPATH"] = os.pathsep.join(filter(None, (str(root), os.environ.get("PYTHONPATH"))))
        runner = [sys.executable, "-m", "tests.bench.mutation_runner", str(other.fileno())]
        words = [*runner, f"--basetemp={root}.tmp", *files]
        with other, self._log.open("w") as log:
            self._process = subprocess.Popen(
                words, cwd=root, env=environment, stdout=log, stderr=log, pass_fds=[other.fileno()]
            )

    def run(self, tests: Sequence[str], limit: float, **request: object) -> Json:
        """Return the results of these tests or test files. Raises PytestError and TimeoutError."""
        try:
            self._connection.send({"tests": tests, "limit": limit, **request})
            results = self._connection.recv()
        except EOFError, ConnectionError:
            results = {"problem": "error"}
        if results.get("problem") == "timeout":
            raise TimeoutError
        if "problem" in results:
            raise PytestError(self._log.read_text()[-2000:])
        return results

    def write(self, name: str, source: str) -> None:
        path = self.root / name
        path.write_text(source)
        for compiled in path.parent.glob(f"__pycache__/{path.stem}.*"):  # Python compares only the size and the second
            compiled.unlink()

    def close(self) -> None:
        self._connection.close()
        self._process.wait()


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def function_spans(path: str, source: str) -> Iterator[tuple[str, str, range]]:
    """Yield each function's name, the digest of its text, and its lines."""
    lines = source.splitlines()
    for name, node in functions(ast.parse(source)):
        text = "\n".join(lines[node.lineno - 1 : node.end_lineno])
        yield f"{path}:{name}", digest(text), range(node.lineno, node.end_lineno + 1)


def measure_coverage(cache: Path, copy: Copy, test_file: str) -> Json:
    """Return the tests of a file that run each line. Lines count from their function's start, so functions can move."""
    paths = module_paths(copy.root)
    saved = cache / f"{digest(repr((test_file, paths, (copy.root / test_file).read_text())))}.json"
    if saved.exists():
        return json.loads(saved.read_text())
    print(f"Measuring the coverage of {test_file}", file=sys.stderr)
    results = copy.run([test_file], 7200, traced=paths)
    passed = [(test, seconds) for test, seconds in results["seconds"].items() if test not in results["failed"]]
    numbers = {test: number for number, (test, _) in enumerate(passed)}
    covered = {}
    for path, by_line in results["lines"].items():
        for name, version, span in function_spans(path, (copy.root / path).read_text()):
            lines = [[numbers[test] for test in by_line.get(line, ()) if test in numbers] for line in span]
            if any(lines):
                covered[name] = (version, lines)
    measured = {"tests": passed, "failed": results["failed"], "functions": covered}
    if not results["failed"]:
        saved.write_text(json.dumps(measured))
    return measured


def mutated_function(mutant: Mutant) -> tuple[str, str, range]:
    return next(item for item in function_spans(mutant.path, mutant.original) if mutant.line in item[2])


def covering_tests(coverage: Sequence[Json], mutant: Mutant) -> list[tuple[str, float]]:
    """Return the tests that run the mutated statement with their seconds, quickest first."""
    name, version, span = mutated_function(mutant)
    starts = [
        node.lineno for node in ast.walk(ast.parse(mutant.original)) if isinstance(node, ast.stmt | ast.ExceptHandler)
    ]
    first = max(line for line in starts if line <= mutant.line)
    tests = set()
    for measured in coverage:
        measured_version, lines = measured["functions"].get(name, ("", []))
        if measured_version == version:  # in a function that was edited since, any line counts
            lines = lines[first - span.start : mutant.line - span.start + 1]
        tests.update(tuple(measured["tests"][number]) for line in lines for number in line)
    return sorted(tests, key=lambda test: test[::-1])


def run_mutant(copy: Copy, mutant: Mutant, tests: Sequence[tuple[str, float]], budget: float) -> Json:
    if not tests:
        return {"result": "uncovered"}
    chosen = []
    total = 0.0
    for test, seconds in tests:
        if total < budget:
            chosen.append(test)
            total += seconds
    limit = 90 + 4 * total
    function, _, _ = mutated_function(mutant)
    copy.run([], limit)  # the runner must have imported the original
    copy.write(mutant.path, mutant.mutated)
    try:
        results = copy.run(chosen, limit, mutated=function)
    finally:
        copy.write(mutant.path, mutant.original)
    if results["failed"]:
        test = results["failed"][0]
        if copy.run([test], limit)["failed"]:
            raise PytestError(f"{test} also fails without the mutation.")
        return {"result": "caught", "by": test}
    count = len(results["seconds"])
    return {"result": "survived" if count == len(tests) else "undecided", "tests_run": count}


def evaluate(coverage: Sequence[Json], budget: float, copy: Copy, mutant: Mutant) -> Json:
    tests = covering_tests(coverage, mutant)
    row = {"name": mutant.name, "line": mutant.line, "covering_tests": len(tests)}
    try:
        ast.parse(mutant.mutated)
        row |= run_mutant(copy, mutant, tests, budget)
    except TimeoutError:
        row["result"] = "timeout"
    except (PytestError, SyntaxError) as error:
        row |= {"result": "error", "error": str(error)}
    if row["result"] != "caught":
        row["diff"] = mutant.diff
    print(json.dumps(row), file=sys.stderr)
    return row


def on_copies(copies: Sequence[Copy], work: Callable[[Copy, Any], Json], items: Sequence[Any]) -> list[Json]:
    """Process the items in parallel, each in a copy that no other item is using."""
    idle: SimpleQueue[Copy] = SimpleQueue()
    for copy in copies:
        idle.put(copy)

    def process(item: Any) -> Json:
        copy = idle.get()
        try:
            return work(copy, item)
        finally:
            idle.put(copy)

    with ThreadPoolExecutor(len(copies)) as pool:
        return list(pool.map(process, items))


def summary(rows: Sequence[Json]) -> Json:
    return {
        "results": Counter(row["result"] for row in rows),
        "survivors": [row for row in rows if row["result"] != "caught"],
        "caught_by": {row["name"]: row["by"] for row in rows if row["result"] == "caught"},
    }


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--sample", type=int, default=100, help="the number of generated mutants (default: 100)")
    add("--seed", type=int, default=0)
    add("--checks", nargs="*", choices=CHECKS, default=list(CHECKS), help="the checks to remove (default: all)")
    add("--modules", nargs="+", default=[""], metavar="PREFIX", help="generate mutants only for these paths")
    add("--tests", nargs="+", default=[""], metavar="PREFIX", help="use only the test files with these paths")
    add("--only", nargs="+", metavar="NAME", help="run only these mutants of the sample and of the checks")
    add("--budget", type=float, default=120, help="seconds of tests for each mutant (default: 120)")
    add("--jobs", type=int, default=1, help="the number of parallel test runs")
    add("--cache", type=Path, default=Path.home() / ".cache/corotui-tests/coverage", help="default: %(default)s")
    return parser.parse_args()


def main() -> None:
    args = parse_arguments()
    args.cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="mutations-") as folder, ExitStack() as stack:
        root = copy_checkout(Path(folder, "0"))
        roots = [root, *(shutil.copytree(root, Path(folder, str(job))) for job in range(1, args.jobs))]
        paths = [path for path in module_paths(root) if path.startswith(tuple(args.modules))]
        generated, population = generated_sample(root, paths, args.sample, args.seed)
        mutants = [*(without_check(root, name) for name in args.checks), *generated]
        if args.only:
            by_name = {mutant.name: mutant for mutant in mutants}
            mutants = [by_name[name] for name in args.only]
        found = [path.relative_to(root) for name in TEST_FOLDERS for path in root.glob(f"tests/{name}/**/test_*.py")]
        files = sorted(path for path in map(str, found) if path.startswith(tuple(args.tests)))
        copies = [stack.enter_context(closing(Copy(path, files, args.cache))) for path in roots]
        coverage = on_copies(copies, partial(measure_coverage, args.cache), files)
        rows = on_copies(copies, partial(evaluate, coverage, args.budget), mutants)
    report = {
        "seed": args.seed,
        "possible_mutants": population,
        "failing_without_mutation": [test for measured in coverage for test in measured["failed"]],
        "checks": summary([row for row in rows if row["name"] in CHECKS]),
        "generated": summary([row for row in rows if row["name"] not in CHECKS]),
    }
    print(json.dumps(report, indent=2))


if __name__ == "__main__":
    main()
