"""Record what the nodes reply while corotui plans a change, and plan the change again from such a recording."""

import gzip
import io
import json
import os
import re
import shlex
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import Any
from unittest.mock import AsyncMock, patch

from corotui.cli import gate
from corotui.cli.main import main
from corotui.cluster.events import Purpose
from corotui.engine.approve.approval import ChangePlan
from corotui.engine.approve.overrides import OUTCOME_UNKNOWN, Overrides
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.errors import RefusedError
from corotui.ssh.commands import CommandShell
from corotui.ssh.shell import CommandResult
from tests.support.fake_dependencies import FakeConnections, restore_dependencies, use
from tests.support.fake_shell import FakeShell, Reply, Request

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "vms"
UNSIMULATED = Overrides(findings=frozenset({OUTCOME_UNKNOWN}))
"""A recording has no simulation, so the outcome for its services is unknown."""
DIRECTORY = "{directory}"
"""Stands for the cluster directory in a command line."""
REFUSED = 4
_SENTINEL = re.compile(r"corotui-[0-9a-f]{16}")
_BYTES = "latin-1"  # maps every byte to one character


@dataclass(frozen=True, slots=True)
class RecordedReply:
    """A node's reply to one query."""

    node: str
    query: str
    exit_code: int | None
    stdout: str
    stderr: str


@dataclass(frozen=True, slots=True)
class Recording:
    """The inputs of one plan, and what happened to the guests afterwards."""

    words: list[str]
    """The command line, without --yes and --json."""
    files: dict[str, str]
    """The cluster directory before the command ran."""
    replies: list[RecordedReply]
    """The replies in the order of their arrival."""
    exit_code: int
    resets: list[str] | None
    """The guests that were reset, or None if the change was not made."""

    def save(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(gzip.compress(json.dumps(asdict(self), indent=1).encode(), mtime=0))

    @classmethod
    def load(cls, path: Path) -> Recording:
        fields = json.loads(gzip.decompress(path.read_bytes()))
        return cls(**fields | {"replies": [RecordedReply(**reply) for reply in fields["replies"]]})


def recording_path(series: str, action: str) -> Path:
    return RECORDINGS / series / f"{action}.json.gz"


def read_files(directory: Path) -> dict[str, str]:
    """Return the files of a cluster directory that a plan depends on."""
    patterns = ("cluster.toml", "corosync.conf", ".corotui/state.db*", ".corotui/generations/*")
    paths = [path for pattern in patterns for path in sorted(directory.glob(pattern))]
    return {str(path.relative_to(directory)): path.read_bytes().decode(_BYTES) for path in paths}


def write_files(recording: Recording, directory: Path) -> None:
    """Create the cluster directory of a recording."""
    for name, content in recording.files.items():
        path = directory / name
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.write_bytes(content.encode(_BYTES))


def query_name(command: str) -> str:
    """Return the label of a script, or the start of another command. Editing a script does not change its name."""
    words = shlex.split(command)
    if words[:2] == ["sh", "-c"]:
        return " ".join(["sh", *words[4:5]])
    return " ".join(word for word in words[:3] if word != "-s")


@contextmanager
def recorded_replies() -> Iterator[list[RecordedReply]]:
    """Yield a list that afterwards holds the replies to the commands that this process and its forks ran over SSH.

    The recording ends when a plan is approved, so that a replay with more queries never sees the changed cluster.
    """
    replies: list[RecordedReply] = []
    real_run = CommandShell.run
    with TemporaryFile("a+") as log, patch.object(gate, "approve", wraps=gate.approve) as approval:

        async def run(shell: CommandShell, command: str, **options: Any) -> CommandResult:
            result = await real_run(shell, command, **options)
            if options.get("purpose") is not Purpose.SECRET and not approval.called:
                outputs = (result.stdout.decode(_BYTES), result.stderr.decode(_BYTES))
                reply = RecordedReply(shell.node, query_name(command), result.exit_code, *outputs)
                print(json.dumps(asdict(reply)), file=log, flush=True)
            return result

        with patch.object(CommandShell, "run", run):
            yield replies
        log.seek(0)
        replies += [RecordedReply(**json.loads(line)) for line in log]


class RecordedNodes:
    """Answers each query with the next recorded reply to it. The last reply is repeated if necessary."""

    def __init__(self, replies: list[RecordedReply]) -> None:
        self.used: list[RecordedReply] = []
        self._waiting: dict[tuple[str, str], list[RecordedReply]] = defaultdict(list)
        self._latest: dict[tuple[str, str], RecordedReply] = {}
        for reply in replies:
            self._waiting[reply.node, reply.query].append(reply)

    def __call__(self, request: Request) -> Reply:
        key = (request.node, query_name(request.command))
        if self._waiting[key]:
            self._latest[key] = self._waiting[key].pop(0)
            self.used.append(self._latest[key])
        if key not in self._latest and key[1] == "sh packages":  # the script's code for a download that was not tested
            return Reply(b"The download was not recorded.", os.EX_TEMPFAIL)
        if key not in self._latest:
            return Reply(exit_code=127, stderr=b"This query was not recorded.")
        reply = self._latest[key]
        stdout = reply.stdout
        if sentinel := _SENTINEL.search((request.stdin or b"").decode(_BYTES) + request.command):
            stdout = _SENTINEL.sub(sentinel[0], stdout)
        return Reply(stdout.encode(_BYTES), reply.exit_code, reply.stderr.encode(_BYTES))


@dataclass(frozen=True, slots=True)
class Replay:
    """What corotui decides when it receives the replies of a recording."""

    resets: list[str]
    """The nodes whose reset the plan announces."""
    is_refused: bool
    used: Recording
    """The recording without the replies that arrived after the plan was made."""


def plan_again(recording: Recording) -> Replay:
    """Run the recorded command until its plan has passed the safety checks.

    A recording holds no secret query, and so no simulation. The plan has only the resets that corotui's rules predict.
    """
    nodes = RecordedNodes(recording.replies)
    output = io.StringIO()
    approved = []
    real_approve = gate.approve

    def approve_and_decline(plan: ChangePlan, overrides: Overrides, **options: Any) -> None:
        approved.append(real_approve(plan, overrides | UNSIMULATED, **options))
        raise RefusedError("Declined.")

    with (
        TemporaryDirectory() as folder,
        redirect_stdout(output),
        redirect_stderr(output),
        patch.object(gate, "approve", approve_and_decline),
        patch.object(Predictor, "predict", AsyncMock(return_value=Prediction())),
        patch.object(gate, "raise_refusals", wraps=gate.raise_refusals) as checks,
    ):
        write_files(recording, Path(folder))
        use(connect=FakeConnections({reply.node: FakeShell(nodes, reply.node) for reply in recording.replies}))
        try:
            code = main([word.replace(DIRECTORY, folder) for word in recording.words])
        finally:
            restore_dependencies()
    assert checks.called, f"The command made no plan: {output.getvalue()}"
    assert code in (0, REFUSED), output.getvalue()
    plan = checks.call_args.args[0]
    assert not getattr(plan, "changes_nothing", False), f"The plan changes nothing: {output.getvalue()}"
    resets = sorted(reset.node for reset in plan.impact.resets)
    return Replay(resets, code == REFUSED and not approved, replace(recording, replies=nodes.used))
