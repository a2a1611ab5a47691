"""Records the nodes' raw replies to a command, with their times and errors, and runs the command on them again."""

import asyncio
import io
import json
import re
import time
from collections.abc import Awaitable, Coroutine, Iterable, Sequence
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui import errors
from corotui.cli import main as cli
from corotui.cluster.model import ClientProbe
from corotui.monitor.services import client_probe, probes
from corotui.ssh.commands import CommandShell
from corotui.ssh.connections import Connections
from corotui.ssh.shell import CommandResult
from corotui.workflow.diagnosis import qnetd_host
from tests.support.simulation.clock import Clock, VirtualLoop
from tests.support.vms.replay import query_name

LOGIN = "login"
CLIENT = "client"
"""In place of a node: the operator's machine, which runs the probe of a service."""
_SAMPLE = "sh ring"
"""This reply is never repeated, because its counters would seem to stand still."""
_SENTINEL = re.compile(r"corotui-[0-9a-f]{16}")
_RECORDED_SENTINEL = "corotui-" + "0" * 16
_BYTES = "latin-1"  # maps every byte to one character


@dataclass(frozen=True)
class NodeReply:
    node: str
    query: str
    seconds: float | None = None
    """None if the command stopped waiting for it."""
    exit_code: int | None = None
    stdout: str = ""
    stderr: str = ""
    error: str = ""
    """The class and the fields of an exception, as JSON."""


@dataclass(frozen=True)
class Conversation:
    """The replies to one command, in the order of its requests."""

    began: float
    replies: tuple[NodeReply, ...]

    def without(self, index: int) -> Conversation:
        """Return the conversation in which one request times out."""
        lost = NodeReply(self.replies[index].node, self.replies[index].query)
        return replace(self, replies=(*self.replies[:index], lost, *self.replies[index + 1 :]))


@dataclass
class Answer:
    """What a command has printed."""

    exit_code: int
    stdout: str
    stderr: str
    unrecorded: list[str] = field(default_factory=list)
    """The queries for which the recording had no reply. They have timed out."""

    @property
    def document(self) -> dict[str, Any]:
        assert self.stdout.strip(), self.stderr
        return json.loads(self.stdout.splitlines()[-1])


def _run(words: Sequence[str | Path]) -> Answer:
    out, err = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(err):
        code = cli.main(list(map(str, words)))
    return Answer(code, out.getvalue(), err.getvalue())


def _text(output: bytes) -> str:
    return _SENTINEL.sub(_RECORDED_SENTINEL, output.decode(_BYTES))


def record(*words: str | Path) -> tuple[Answer, Conversation]:
    """Run a command on real nodes."""
    replies: list[NodeReply] = []
    real_run, real_login, real_use = CommandShell.run, Connections.shell, client_probe.use_service

    async def recorded(node: str, query: str, work: Awaitable[Any]) -> Any:
        index = len(replies)
        replies.append(NodeReply(node, query))
        began = time.monotonic()
        try:
            result = await work
        except errors.CorotuiError as error:
            fields = {name: value for name, value in vars(error).items() if name not in ("stdout", "stderr")}
            described = json.dumps([type(error).__name__, fields])
            outputs = {name: _text(getattr(error, name, b"")) for name in ("stdout", "stderr")}
            reply = NodeReply(node, query, error=described, **outputs)
            replies[index] = replace(reply, seconds=round(time.monotonic() - began, 3))
            raise
        replies[index] = NodeReply(node, query, round(time.monotonic() - began, 3))
        if isinstance(result, CommandResult):
            outputs = {"stdout": _text(result.stdout), "stderr": _text(result.stderr)}
            replies[index] = replace(replies[index], exit_code=result.exit_code, **outputs)
        return result

    def run(shell: CommandShell, command: str, **options: Any) -> Awaitable[CommandResult]:
        return recorded(shell.node, query_name(command), real_run(shell, command, **options))

    async def login(connections: Connections, name: str) -> Any:
        return await recorded(name, LOGIN, real_login(connections, name))

    async def use_service(probe: ClientProbe) -> str:
        began = time.monotonic()
        error = await real_use(probe)
        replies.append(NodeReply(CLIENT, "probe", round(time.monotonic() - began, 3), int(bool(error)), error))
        return error

    began = time.time()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(CommandShell, "run", run)
        patch.setattr(Connections, "shell", login)
        patch.setattr(client_probe, "use_service", use_service)
        answer = _run(words)
    return answer, Conversation(began, tuple(replies))


class _RecordedNode:
    """A Shell that gives the replies to each query in their order, and then repeats the last one."""

    def __init__(self, node: str, replies: Iterable[NodeReply], unrecorded: list[str]) -> None:
        self.node = node
        self._waiting = [reply for reply in replies if reply.node == node]
        self._unrecorded = unrecorded
        self._latest: dict[str, NodeReply] = {}

    def _next(self, query: str) -> NodeReply | None:
        reply = next((reply for reply in self._waiting if reply.query == query), None)
        if reply is None:
            return None if query == _SAMPLE else self._latest.get(query)
        self._waiting.remove(reply)
        self._latest[query] = reply
        return reply

    async def log_in(self) -> _RecordedNode:
        reply = self._next(LOGIN)
        if reply is None or reply.seconds is None:
            await asyncio.sleep(10)
            raise errors.NodeUnreachableError("the connection timed out", node=self.node, stage="connect")
        await self._deliver(reply)
        return self

    async def run(self, command: str, *, stdin: bytes | None = None, timeout: float = 30.0, **_: Any) -> CommandResult:
        reply = self._next(query_name(command))
        if reply is None:
            self._unrecorded.append(f"{query_name(command)} on {self.node}")
        if reply is None or reply.seconds is None:
            await asyncio.sleep(timeout)
            raise errors.CommandTimeoutError(node=self.node, command=command, seconds=timeout)
        sentinel = _SENTINEL.search((stdin or b"").decode(_BYTES) + command)
        stdout, stderr = (
            text.replace(_RECORDED_SENTINEL, sentinel[0] if sentinel else "").encode(_BYTES)
            for text in (reply.stdout, reply.stderr)
        )
        await self._deliver(reply, stdout, stderr)
        return CommandResult(self.node, command, reply.exit_code, stdout, stderr, reply.seconds)

    @staticmethod
    async def _deliver(reply: NodeReply, stdout: bytes = b"", stderr: bytes = b"") -> None:
        await asyncio.sleep(reply.seconds)
        if reply.error:
            name, fields = json.loads(reply.error)
            kind = getattr(errors, name)
            error = kind.__new__(kind, fields["what"])
            vars(error).update(fields, stdout=stdout, stderr=stderr)
            raise error


def replay(conversation: Conversation, *words: str | Path) -> Answer:
    """Run a command on recorded replies, in virtual time that begins where the recording did."""
    clock = Clock(lambda: None)
    unrecorded: list[str] = []
    nodes: dict[str, _RecordedNode] = {}
    names = {reply.node for reply in conversation.replies}

    async def login(_: Connections, name: str) -> _RecordedNode:
        return await nodes.setdefault(name, _RecordedNode(name, conversation.replies, unrecorded)).log_in()

    async def use_service(_: ClientProbe) -> str:
        client = nodes.setdefault(CLIENT, _RecordedNode(CLIENT, conversation.replies, unrecorded))
        try:
            return (await client.run("probe", timeout=2.0)).text
        except errors.CommandTimeoutError:
            return "timed out after 2 s"

    async def known_keys(host: str, _: object) -> SimpleNamespace:
        return SimpleNamespace(lines=("a key",) if host in names else ())

    def run_loop(work: Coroutine) -> int:
        with asyncio.Runner(loop_factory=lambda: VirtualLoop(clock)) as runner:
            return runner.run(work)

    def crash(error: BaseException, _: object) -> None:
        raise error

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", lambda: conversation.began + clock.now)
        patch.setattr(time, "monotonic", lambda: clock.now)
        patch.setattr(time, "clock_gettime", lambda _: clock.now)
        patch.setattr(asyncio, "run", run_loop)
        patch.setattr(Connections, "shell", login)
        patch.setattr(client_probe, "use_service", use_service)
        if not any(reply.query == "sh port-check" for reply in conversation.replies):
            # These recordings are older than the nodes' check of a port, and count each failed probe.
            patch.setattr(probes, "_doubt", AsyncMock(return_value=""))
        patch.setattr(qnetd_host, "resolve_target", AsyncMock(side_effect=lambda host, *_: host))
        patch.setattr(qnetd_host, "known_keys", known_keys)
        patch.setattr(cli, "report_internal_error", crash)
        return replace(_run(words), unrecorded=unrecorded)
