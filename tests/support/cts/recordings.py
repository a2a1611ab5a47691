"""A recorded run of `cts-lab`: for each test, the suite's commands, the journals, and the nodes' raw replies.

The replies to successive commands repeat the same hour of logs. So a file has each line once, and a text is a list of
ranges of line numbers. A step is one line of JSON, which lets a run that is interrupted keep its finished steps.
"""

import bz2
import json
import lzma
import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from corotui.cluster.dataclass_json import decode, encode
from corotui.logs.parser import KEY_PHRASES, PROGRAMS
from tests.support.cases.replies import Answer, Conversation, replay

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "cts"
SUFFIX = ".jsonl.xz"
BASELINE = "Boot"
_RANGES = "$lines"
_BZIP2 = "$bzip2"
_BYTES = "latin-1"  # as in a reply
_JOURNAL_SECTION = re.compile(r"(?<=\d{16} journal\n).*?(?=\ncorotui-\d{16} )", re.DOTALL)


class View(StrEnum):
    WHY_AS_LEFT = "why-as-left"
    """Only after a test that has left a node stopped. The other views are of the settled cluster."""
    WHY = "why"
    STATUS = "status"
    DOCTOR = "doctor"


def view_words(view: View, directory: str | Path, since: float) -> tuple[str | Path, ...]:
    if view in (View.STATUS, View.DOCTOR):
        return (view.value, directory)
    return ("why", directory, "--planned", "--since", datetime.fromtimestamp(since, UTC).isoformat(timespec="seconds"))


@dataclass(frozen=True)
class Command:
    """A command of the suite that was not a query."""

    node: str
    line: str
    began: float
    ended: float
    exit_code: int


@dataclass(frozen=True)
class Step:
    number: int
    test: str
    began: float
    commands: tuple[Command, ...]
    complaints: tuple[str, ...]
    """What the suite has logged."""
    journals: Mapping[str, str]
    """Each node's lines since the previous step, without those of logins."""
    crm_mon: str
    """The XML of the settled cluster."""
    files: Mapping[str, str]
    """The cluster directory."""
    phrases: str
    """The phrases by which the nodes have filtered their logs for `why`, one per line."""
    conversations: Mapping[str, Conversation]
    """By view."""


@dataclass(frozen=True)
class Run:
    name: str
    steps: tuple[Step, ...]

    def journal(self, node: str, number: int) -> list[str]:
        """Return a node's lines up to the end of a step."""
        return [line for step in self.steps[: number + 1] for line in step.journals[node].splitlines()]

    def replay(self, number: int, view: View, *options: str, since: float | None = None) -> Answer:
        step = self.steps[number]
        with TemporaryDirectory(prefix="corotui-tests-cts-") as folder:
            for name, content in step.files.items():
                Path(folder, name).write_text(content)
            conversation = self._with_new_phrases(step, step.conversations[view])
            return replay(conversation, *view_words(view, folder, since or step.began), *options)

    def _with_new_phrases(self, step: Step, conversation: Conversation) -> Conversation:
        """Add the lines that the nodes would now report too, because corotui has learned their messages since."""
        phrases = set(KEY_PHRASES) - set(step.phrases.splitlines())
        if not phrases:
            return conversation
        wanted = re.compile(
            rf"\S+ \S+ ({'|'.join(map(re.escape, PROGRAMS))})[\[:].*({'|'.join(map(re.escape, phrases))})"
        )
        replies = []
        for reply in conversation.replies:
            section = _JOURNAL_SECTION.search(reply.stdout) if reply.query == "sh logs" else None
            if section is None:
                replies.append(reply)
                continue
            lines = filter(wanted.match, self.journal(reply.node, step.number))
            merged = _merged(section[0].splitlines(), [line for line in lines if time_of(line) <= conversation.began])
            replies.append(replace(reply, stdout=reply.stdout.replace(section[0], merged, 1)))
        return replace(conversation, replies=tuple(replies))


def time_of(line: str) -> float:
    """Return the time of a line of the journal, or 0 for a line without one."""
    found = re.match(r"\d+\.\d+ ", line)
    return float(found[0]) if found else 0.0


def _merged(reported: Sequence[str], further: Sequence[str]) -> str:
    known = set(reported)
    oldest = next(filter(None, map(time_of, reported)), 0.0)
    dated = [(time_of(line), line) for line in further if line not in known and time_of(line) >= oldest]
    at = float("inf")
    # The mark of a boot stays directly before the first line of that boot.
    for line in reversed(reported):
        at = time_of(line) or at
        dated.append((at, line))
    dated.reverse()
    return "".join(f"{line}\n" for _, line in sorted(dated, key=lambda item: item[0]))


class RunWriter:
    """Appends steps to a new file."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._numbers: dict[str, int] = {}
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(b"")

    def add(self, step: Step) -> None:
        known = len(self._numbers)
        packed = self._packed(encode(step))
        line = json.dumps([list(self._numbers)[known:], packed], separators=(",", ":"))
        with self._path.open("ab") as file:
            file.write(lzma.compress(f"{line}\n".encode(), preset=1))

    def __enter__(self) -> RunWriter:
        return self

    def __exit__(self, *_: object) -> None:
        """Compress the steps together, which makes the file several times smaller."""
        if self._numbers:
            self._path.write_bytes(lzma.compress(lzma.decompress(self._path.read_bytes()), preset=8))
        else:
            self._path.unlink()

    def _packed(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self._packed(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self._packed(item) for item in value]
        if isinstance(value, str) and value.startswith("BZh"):  # the scheduler's inputs differ in few lines
            with suppress(OSError, ValueError):
                return {_BZIP2: [int(value[3]), self._packed(bz2.decompress(value.encode(_BYTES)).decode(_BYTES))]}
        if isinstance(value, str) and value.count("\n") > 3:
            return {_RANGES: self._ranges(value.split("\n"))}
        return value

    def _ranges(self, lines: Iterable[str]) -> list[list[int]]:
        ranges: list[list[int]] = []
        for line in lines:
            number = self._numbers.setdefault(line, len(self._numbers))
            if ranges and sum(ranges[-1]) == number:
                ranges[-1][1] += 1
            else:
                ranges.append([number, 1])
        return ranges


def load_run(path: Path) -> Run:
    lines: list[str] = []

    def unpacked(value: Any) -> Any:
        if isinstance(value, list):
            return [unpacked(item) for item in value]
        if not isinstance(value, dict):
            return value
        if _BZIP2 in value:
            level, text = unpacked(value[_BZIP2])
            return bz2.compress(text.encode(_BYTES), level).decode(_BYTES)
        if _RANGES in value:
            return "\n".join(line for first, count in value[_RANGES] for line in lines[first : first + count])
        return {key: unpacked(item) for key, item in value.items()}

    steps = []
    for text in lzma.decompress(path.read_bytes()).splitlines():
        new_lines, packed = json.loads(text)
        lines += new_lines
        steps.append(decode(Step, unpacked(packed)))
    return Run(path.name.removesuffix(SUFFIX), tuple(steps))


def run_paths(folder: Path = RECORDINGS) -> list[Path]:
    return sorted(folder.glob(f"*{SUFFIX}"))
