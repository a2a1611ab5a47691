"""What is known from earlier runs: which tests have passed with the present code, and how long each file takes."""

import hashlib
import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from corotui.bootstrap import CHECKOUT

DURATIONS = "tests/durations.tsv"
_HEADER = "# File, group of tests, and seconds beside the other workers. `python3 -m tests --all` writes this file.\n"
_CODE = ("corotui", "tests", ".ci", "screenshots", "pyproject.toml", "README.md", "CHANGELOG.md")
_WRITTEN_BY_RUNS = (DURATIONS, "tests/built.sha256")

Durations = dict[str, dict[str, float]]
"""The seconds of each file, by group of tests."""


def file_of(test: str) -> str:
    return test.partition("::")[0]


@dataclass(frozen=True)
class Result:
    test: str
    code: str
    """The digest of the code with which the test ran."""
    has_passed: bool
    group: str
    seconds: float


class Code:
    """Digests of the checkout as it is when this object is created.

    A test depends on its own file, and on everything that is not a test file. No test file imports another.
    """

    def __init__(self, root: Path, settings: str) -> None:
        shared = hashlib.sha256(f"{sys.version} {settings}".encode())
        self._test_files: dict[str, bytes] = {}
        for name in sorted(_code_files(root)):
            content = hashlib.sha256((root / name).read_bytes()).digest()
            if name.startswith("tests/") and Path(name).match("test_*.py"):
                self._test_files[name] = content
            else:
                shared.update(os.fsencode(name) + content)
        self._shared = shared.digest()

    def digest(self, test: str) -> str:
        return hashlib.sha256(self._shared + self._test_files.get(file_of(test), b"")).hexdigest()[:16]


def _code_files(root: Path) -> Iterator[str]:
    for top in _CODE:
        for path in (root / top, *(root / top).rglob("*")):
            name = path.relative_to(root).as_posix()
            if path.is_file() and "__pycache__" not in path.parts and name not in _WRITTEN_BY_RUNS:
                yield name


class RunRecord:
    """The results of all runs in a clone. Each result is appended as one line, so a killed run keeps its results."""

    def __init__(self, path: Path, code: Code) -> None:
        self._path = path
        self._code = code
        self.passed: dict[str, Result] = {}
        """The tests whose last run with the present code has passed."""
        lines = path.read_text(errors="replace").splitlines() if path.exists() else []
        for line in lines:
            with suppress(ValueError, TypeError):  # a full disk can cut a line short
                self._remember(Result(**json.loads(line)))

    def add(self, test: str, *, has_passed: bool, group: str, seconds: float) -> None:
        result = Result(test, self._code.digest(test), has_passed, group, round(seconds, 3))
        self._remember(result)
        with self._path.open("a") as file:
            file.write(_line(result))

    def drop_outdated(self) -> None:
        """Keep only the passes with the present code, so that the file does not grow with each run."""
        new = self._path.with_suffix(".new")
        new.write_text("".join(map(_line, self.passed.values())))
        new.replace(self._path)

    def _remember(self, result: Result) -> None:
        if result.code != self._code.digest(result.test):
            return
        if result.has_passed:
            self.passed[result.test] = result
        else:
            self.passed.pop(result.test, None)


def _line(result: Result) -> str:
    # The line break comes first, so that it also ends a line that was cut short.
    return "\n" + json.dumps(asdict(result))


def pending_files(tests: Iterable[str], passed: Iterable[str]) -> list[str]:
    """Return the files in which one of the tests has not passed."""
    return sorted({file_of(test) for test in set(tests).difference(passed)})


def read_durations(root: Path = CHECKOUT) -> Durations:
    durations: Durations = {}
    path = root / DURATIONS
    lines = path.read_text().splitlines() if path.exists() else []
    for line in lines[1:]:
        name, group, seconds = line.split("\t")
        durations.setdefault(name, {})[group] = float(seconds)
    return durations


def sum_durations(results: Iterable[Result]) -> Durations:
    durations: Durations = {}
    for result in results:
        by_group = durations.setdefault(file_of(result.test), {})
        by_group[result.group] = by_group.get(result.group, 0) + result.seconds
    return durations


def update_durations(root: Path, measured: Mapping[str, dict[str, float]]) -> None:
    """Store the measured files, and keep the durations of the others. Less than a second is not stored."""
    lines = []
    for name, by_group in sorted({**read_durations(root), **measured}.items()):
        for group, seconds in sorted(by_group.items()):
            if seconds >= 1 and (root / name).exists():
                lines.append(f"{name}\t{group}\t{seconds:.0f}\n")
    (root / DURATIONS).write_text(_HEADER + "".join(lines))
