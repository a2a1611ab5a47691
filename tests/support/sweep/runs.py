"""Runs one command in virtual time, on the replies of swept nodes."""

import asyncio
import io
import json
import shlex
import shutil
import time
import traceback
from collections.abc import Coroutine, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from corotui import errors
from corotui.changes.config.model import Plan
from corotui.cli import doctor_fix
from corotui.cli import main as cli
from corotui.cli.gate import Change, Gate
from corotui.cli.output import Output
from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor import diagnose
from corotui.diagnosis.doctor.assess import assessment
from corotui.diagnosis.doctor.assess.incidents import incident_finding
from corotui.diagnosis.incidents.model import Incident
from corotui.engine.approve.approval import Approved, ChangePlan, gate_json
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.cycle import access
from corotui.past.ring.explanations import KnownEvents
from corotui.past.ring.model import Disturbance, DisturbanceKind
from corotui.ssh.connections import Connections
from corotui.ssh.shell import CommandResult
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.diagnosis import qnetd_host
from corotui.workflow.setup.nodes import Nodes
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
    words: Mapping[str, Sequence[str]]
    """What the capitalized words in a command stand for, except DIR."""


@dataclass
class Run:
    """What a command has printed, and the programs that its requests would run on each node."""

    command: str
    exit_code: int = 0
    documents: list[dict[str, Any]] = field(default_factory=list)
    messages: str = ""
    crash: str = ""
    programs: dict[str, set[str]] = field(default_factory=dict)
    backups: set[str] = field(default_factory=set)
    """The nodes on which the plan saves /etc/pve."""
    established: set[tuple[str, str | None]] = field(default_factory=set)
    """The code and node of each certain finding of the checks, also of one that its cause hides."""


class _FixPlanned(BaseException):
    """Ends `doctor --fix`, which has no dry run."""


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


def _backups(plan: ChangePlan) -> set[str]:
    if isinstance(plan, FixPlan):
        own = {remedy.node for remedy in plan.remedies if remedy.is_backup}
        return own.union(*map(_backups, plan.parts))
    if isinstance(plan, Plan) and plan.proxmox is not None:
        return set(plan.proxmox.backups)
    if isinstance(plan, RecoveryPlan):
        return set(plan.backups)
    return set()


def _observe_plans(patch: pytest.MonkeyPatch, run: Run) -> None:
    """Note the backups of each plan, and let a fix print its plan as a dry run does."""
    approve = Gate._approve

    async def note_backups(gate: Gate, change: Change) -> Approved:
        run.backups = _backups(change.plan)
        return await approve(gate, change)

    def print_fix(out: Output, plan: FixPlan) -> None:
        run.backups = _backups(plan)
        out.document({"event": "plan", **gate_json(plan), "empty": plan.is_empty, "words": plan.summary})
        raise _FixPlanned

    patch.setattr(Gate, "_approve", note_backups)
    patch.setattr(doctor_fix, "print_plan", print_fix)


def _observe_findings(patch: pytest.MonkeyPatch, run: Run) -> None:
    with_subjects = assessment._with_subjects
    with_incidents = diagnose.with_incidents
    explain = KnownEvents.explain

    def note(finding: Finding) -> Finding:
        if finding.certain:
            run.established.add((finding.code, finding.node))
        return with_subjects(finding)

    def note_incidents(findings: Sequence[Finding], incidents: Sequence[Incident], *times) -> Sequence[Finding]:
        for incident in incidents:
            note(incident_finding(incident))
        return with_incidents(findings, incidents, *times)

    def note_explained_loss(events: KnownEvents, item: Disturbance) -> Disturbance:
        """A token loss that a crash or a fencing explains is an instability if that event was not read."""
        item = explain(events, item)
        if item.explained_by is not None and item.kind is DisturbanceKind.TOKEN_LOST:
            run.established.add(("health unstable", None))
        return item

    patch.setattr(KnownEvents, "explain", note_explained_loss)
    patch.setattr(assessment, "_with_subjects", note)
    patch.setattr(diagnose, "with_incidents", note_incidents)


def run_command(site: Site, line: str, breakages: Mapping[str, Breakage]) -> Run:
    """Run a command on a copy of the cluster directory, for which DIR stands. `breakages` is by node."""
    clock = Clock(lambda: None)
    run = Run(line.split()[0])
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
    in_memory = TemporaryDirectory(prefix="corotui-tests-sweep-", dir="/dev/shm")  # SQLite waits for the disk
    with in_memory as folder, pytest.MonkeyPatch.context() as patch:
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
        patch.setattr(Nodes, "probe_if_needed", AsyncMock())  # its packets need real time
        _observe_plans(patch, run)
        _observe_findings(patch, run)
        with redirect_stdout(out), redirect_stderr(err), suppress(_FixPlanned):
            meanings = {**site.words, "DIR": [str(directory)]}
            run.exit_code = cli.main([part for word in shlex.split(line) for part in meanings.get(word, [word])])
    run.messages = err.getvalue()
    for text in out.getvalue().splitlines():
        if text.startswith("{"):
            run.documents.append(json.loads(text))
        else:
            run.messages += f"{text}\n"
    return run
