"""Runs one command in virtual time, on the replies of swept nodes."""

from __future__ import annotations

import asyncio
import io
import json
import shlex
import shutil
import time
import traceback
from collections.abc import Coroutine, Mapping
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui import errors
from corotui.cli import main as cli
from corotui.engine.cycle import access
from corotui.ssh.connections import Connections
from corotui.ssh.shell import CommandResult
from corotui.workflow import qnetd_host
from tests.support.simulation.clock import Clock, VirtualLoop
from tests.support.sweep.nodes import Breakage, Request, SweptNode

_ROUND_TRIP = 0.01  # seconds


@dataclass(frozen=True)
class Site:
    """A practice cluster in one state."""

    nodes: Mapping[str, SweptNode]
    """The machines that SSH reaches, by name and by address."""
    directory: Path
    began: float


@dataclass
class Run:
    """What a command has printed, and the programs that its requests would run on each node."""

    exit_code: int = 0
    documents: list[dict[str, Any]] = field(default_factory=list)
    messages: str = ""
    crash: str = ""
    programs: dict[str, set[str]] = field(default_factory=dict)


class _Shell:
    def __init__(self, name: str, node: SweptNode, breakage: Breakage | None, clock: Clock, run: Run) -> None:
        self.node = name
        self._swept = node
        self._breakage = breakage
        self._clock = clock
        self._programs = run.programs.setdefault(node.name, set())
        self._first_asked: dict[Request, float] = {}

    async def run(self, command: str, *, stdin: bytes | None = None, timeout: float = 30.0, **_: Any) -> CommandResult:
        request, sentinel = Request.of(command, stdin or b"", timeout)
        now = self._clock.now
        since_first = now - self._first_asked.setdefault(request, now)
        reply = self._swept.reply(request, self._breakage, now=now, since_first=since_first)
        self._programs |= self._swept.programs_of(request)
        stdout, stderr = reply.outputs(sentinel)
        await asyncio.sleep(_ROUND_TRIP + reply.waited)
        if reply.exit_code is None:
            shown = command.partition("\n")[0]
            error = errors.CommandTimeoutError(node=self.node, command=shown, seconds=timeout, stdout=stdout)
            error.stderr = stderr
            raise error
        return CommandResult(self.node, command, reply.exit_code, stdout, stderr, reply.waited)


def run_command(site: Site, line: str, breakages: Mapping[str, Breakage]) -> Run:
    """Run a command on a copy of the cluster directory, for which DIR stands. `breakages` is by node."""
    clock = Clock(lambda: None)
    run = Run()
    shells: dict[str, _Shell] = {}

    async def login(_: Connections, name: str) -> _Shell:
        node = site.nodes.get(name)
        if node is None:
            await asyncio.sleep(3)
            raise errors.NodeUnreachableError("No route to host", node=name, stage="connect")
        if name not in shells:
            shells[name] = _Shell(name, node, breakages.get(node.name), clock, run)
        return shells[name]

    async def known_keys(host: str, _: object) -> SimpleNamespace:
        return SimpleNamespace(lines=("a key",) if host in site.nodes else ())

    async def resolve_target(host: str, *_: object) -> SimpleNamespace:
        return SimpleNamespace(host=host, port=22, jumps=())

    def run_loop(work: Coroutine) -> int:
        with asyncio.Runner(loop_factory=lambda: VirtualLoop(clock)) as runner:
            return runner.run(work)

    def note_crash(error: BaseException, _: object) -> str:
        run.crash = "".join(traceback.format_exception(error))
        return ""

    out, err = io.StringIO(), io.StringIO()
    with TemporaryDirectory(prefix="corotui-tests-sweep-") as folder, pytest.MonkeyPatch.context() as patch:
        directory = shutil.copytree(site.directory, Path(folder, site.directory.name))
        patch.setattr(time, "time", lambda: site.began + clock.now)
        patch.setattr(time, "monotonic", lambda: clock.now)
        patch.setattr(time, "clock_gettime", lambda _: clock.now)
        patch.setattr(asyncio, "run", run_loop)
        patch.setattr(Connections, "shell", login)
        patch.setattr(qnetd_host, "resolve_target", AsyncMock(side_effect=lambda host, *_: host))
        patch.setattr(access, "resolve_target", resolve_target)
        patch.setattr(qnetd_host, "known_keys", known_keys)
        patch.setattr(cli, "report_internal_error", note_crash)
        with redirect_stdout(out), redirect_stderr(err):
            run.exit_code = cli.main([str(directory) if word == "DIR" else word for word in shlex.split(line)])
    run.messages = err.getvalue()
    for text in out.getvalue().splitlines():
        if text.startswith("{"):
            run.documents.append(json.loads(text))
        else:
            run.messages += f"{text}\n"
    return run
