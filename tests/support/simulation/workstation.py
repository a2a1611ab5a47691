"""Runs real command lines against a simulated cluster, and records what each has announced and done."""

import asyncio
import io
import json
import pickle
import secrets
import shutil
import time
import traceback
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from corotui.cli import gate
from corotui.cli import main as cli
from corotui.cluster.operator_commands import CommandKind, commands_in
from corotui.directory import approvals
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import ChangePlan, all_overrides, approve
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.approve.refusal import Override
from corotui.engine.cycle import access
from corotui.workflow import node_shells
from corotui.workflow.diagnosis import qnetd_host
from tests.support.simulation.clock import ProcessEndedError, VirtualLoop
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.connection import SimulatedConnections
from tests.support.simulation.guard_log import GuardLog
from tests.support.simulation.shortcuts import take_shortcuts

COLLEAGUE = "colleague"
TIME_LIMIT = 900.0
"""The seconds after which a command counts as endless. No operation of a simulated cluster has a timeout above 60 s."""


@dataclass(frozen=True)
class Intervention:
    """A request that has changed a daemon, with copies of the cluster immediately before and after it."""

    at: float
    text: str
    before: bytes = field(repr=False)
    after: bytes = field(repr=False)


@dataclass
class Invocation:
    words: tuple[str, ...]
    began: float
    ended: float = 0.0
    last_request_at: float = 0.0
    code: int | None = None
    """None if the command was killed."""
    documents: list[dict] = field(default_factory=list, repr=False)
    messages: str = ""
    plans: list[ChangePlan] = field(default_factory=list, repr=False)
    """The approved plans."""
    interventions: list[Intervention] = field(default_factory=list, repr=False)
    answered_at: list[float] = field(default_factory=list, repr=False)
    """The time of each answer of a Pacemaker that had a DC."""
    sightings: list[tuple[float, str]] = field(default_factory=list, repr=False)
    """The time and the service of each answer of a Pacemaker that knew the service's true state."""
    crash: str = ""
    is_endless: bool = False
    is_hindered: bool = False
    """True if a disturbance has struck, such as one that makes queries fail."""
    flags: Overrides = NO_OVERRIDES
    """The flags that the operator has given."""
    guard: GuardLog = field(default_factory=GuardLog, repr=False)

    @property
    def outcome(self) -> dict:
        return next((item for item in reversed(self.documents) if item.get("event") == "done"), {})

    @property
    def last_message(self) -> str:
        outcome = self.outcome
        problems = [f"{node}: {text}" for node, text in outcome.get("missing", {}).items()]
        return " ".join((outcome.get("what", ""), *problems, outcome.get("next", ""))).strip()


def _flags_in(words: Sequence[str]) -> Overrides:
    checks = {Override.PACEMAKER} if {"--allow-pacemaker", "--move-resources"} & set(words) else set()
    return Overrides(frozenset(checks))


async def _direct_target(host: str, *_: object) -> SimpleNamespace:
    return SimpleNamespace(host=host, port=22, jumps=())


async def _known_key(*_: object) -> SimpleNamespace:
    return SimpleNamespace(lines=("a key",))


async def _skip_health(_: object) -> None:
    """The query follows the change, so it must not count as time in which the change could have noticed a fault."""


class Workstation:
    def __init__(self, cluster: SimulatedCluster, directory: Path) -> None:
        self.cluster = cluster
        self.directory = directory
        self.invocations: list[Invocation] = []
        self.points: list[tuple[str, str]] = []
        """The node and name of each request. A request that changes something also has a point after the change."""
        self.on_point: Callable[[str, str], object] = lambda node, name: None
        self.cut_off_until: dict[str, float] = {}
        self.queries_fail_until = 0.0
        self.replication_fails_until = 0.0
        self.next_request_fails = False
        self.breaks_query: Callable[[str, str], bool] = lambda node, name: False
        """Decides for each query, by its node and name, whether all its tools time out."""
        self.accepts_unknown = False
        """True if the operator who adds the flags that a plan needs also does so for an unknown impact."""
        self.approves_commands = True
        """True if the operator has approved each `ready`, `probe_command` and `rebuild` of the directory."""
        self._loop = VirtualLoop(cluster.clock)
        self._loop.close()

    @property
    def is_killed(self) -> bool:
        return self._loop.is_killed

    def is_cut_off(self, node: str) -> bool:
        return self.cluster.nodes[node].site != 0 or self.cluster.clock.now < self.cut_off_until.get(node, 0.0)

    def request_fails(self, *, is_query: bool) -> bool:
        fails = self.next_request_fails or (is_query and self.cluster.clock.now < self.queries_fail_until)
        self.next_request_fails = False
        return fails

    def pass_point(self, node: str, name: str) -> None:
        self.points.append((node, name))
        self.invocations[-1].last_request_at = self.cluster.clock.now
        self.on_point(node, name)

    def record_sighting(self, node: str) -> None:
        """Record what an answer of this node's Pacemaker has shown."""
        cluster = self.cluster
        controller = cluster.controller_of(cluster.nodes[node])
        if not controller.cib.dc or not controller.has_joined(cluster.nodes[node]):
            return
        self.invocations[-1].answered_at.append(cluster.clock.now)
        for service in cluster.services:
            if all(controller.has_joined(cluster.nodes[host]) for host in cluster.hosts(service)):
                self.invocations[-1].sightings.append((cluster.clock.now, service))

    def record_change(self, text: str, before: bytes, node: str, calls: Sequence) -> None:
        if calls:
            self.invocations[-1].guard.see_calls(node, calls, pickle.loads(before))
            change = Intervention(self.cluster.clock.now, text, before, self.cluster.frozen())
            self.invocations[-1].interventions.append(change)

    @contextmanager
    def colleague(self) -> Iterator[None]:
        """Run the commands of the block in a second directory, which begins without a journal."""
        first = self.directory
        self.directory = first.with_name(COLLEAGUE)
        if not self.directory.exists():
            shutil.copytree(first, self.directory, ignore=shutil.ignore_patterns(".corotui"))
        try:
            yield
        finally:
            self.directory = first

    def kill(self) -> None:
        """End the command like `kill -9`. Whatever it still writes while its tasks unwind is discarded."""
        if not self.is_killed and self._loop.is_running():
            shutil.copytree(self.directory, self.directory.with_suffix(".killed"))
            self._loop.is_killed = True

    def press_ctrl_c(self) -> None:
        if not self._loop.press_ctrl_c():
            self.kill()

    def run(self, *words: str, accepts: bool = False) -> Invocation:
        """Run `corotui WORDS --json`. With `accepts`, add the flags that a plan needs, unless its impact is unknown."""
        clock = self.cluster.clock
        invocation = Invocation(words, clock.now, flags=_flags_in(words))
        self.invocations.append(invocation)
        self.cluster.log(f"$ corotui {' '.join(words)}")
        self._loop = VirtualLoop(clock)
        out, err = io.StringIO(), io.StringIO()
        with pytest.MonkeyPatch.context() as patch, redirect_stdout(out), redirect_stderr(err):
            self._enter_simulation(patch)
            patch.setattr(gate, "approve", partial(self._approve, accepts))
            invocation.guard.listen(patch, words)
            patch.setattr(gate, "query_health", _skip_health)
            try:
                invocation.code = cli.main([*words, "--json"])
            except ProcessEndedError:
                shutil.rmtree(self.directory)
                self.directory.with_suffix(".killed").rename(self.directory)
            else:
                invocation.documents = [json.loads(line) for line in out.getvalue().splitlines()]
        self._loop.close()
        invocation.messages = err.getvalue()
        invocation.ended = clock.now
        self.cluster.log(f"exit {invocation.code}: {invocation.last_message or invocation.messages[-300:].strip()}")
        return invocation

    def _enter_simulation(self, patch: pytest.MonkeyPatch) -> None:
        clock = self.cluster.clock
        patch.chdir(self.directory)
        patch.setenv("XDG_STATE_HOME", str(self.directory.with_suffix(".state")))
        if self.approves_commands:
            for item in commands_in(Directory.open(self.directory).read_cluster().services):
                if item.kind is not CommandKind.CHECK:
                    approvals.approve(self.directory, item.service, item.text, item.kind)
        patch.setattr(time, "time", lambda: clock.unix_time)
        patch.setattr(time, "monotonic", lambda: clock.now)
        patch.setattr(time, "clock_gettime", lambda _: clock.now)
        patch.setattr(secrets, "token_hex", lambda size: f"{len(self.invocations):0{2 * size}x}")
        patch.setattr(asyncio, "run", self._run_loop)
        patch.setattr(node_shells, "Connections", partial(SimulatedConnections, self))
        patch.setattr(access, "resolve_target", _direct_target)
        patch.setattr(qnetd_host, "Connections", partial(SimulatedConnections, self))
        patch.setattr(qnetd_host, "resolve_target", _direct_target)
        patch.setattr(qnetd_host, "known_keys", _known_key)
        patch.setattr(cli, "report_internal_error", self._record_crash)
        take_shortcuts(patch)

    def _approve(self, accepts: bool, plan: ChangePlan, overrides: Overrides, *, prompted: bool) -> object:
        if accepts and (self.accepts_unknown or not plan.impact.is_unknown):
            overrides |= all_overrides(plan)
        approved = approve(plan, overrides, prompted=prompted)
        if accepts:
            self.invocations[-1].flags |= overrides
        self.invocations[-1].plans.append(plan)
        announced = [f"{item.service} {item.effect}" for item in plan.impact.services]
        announced += [f"reset of {reset.node}" for reset in plan.impact.resets]
        self.cluster.log(f"approved: {', '.join((f'quorum {plan.impact.quorum.effect}', *announced))}")
        return approved

    def _record_crash(self, error: BaseException, _: object) -> str:
        self.invocations[-1].crash = "".join(traceback.format_exception(error))
        return "internal error"

    def _give_up(self) -> None:
        self.invocations[-1].is_endless = True
        self.kill()

    def _run_loop(self, work: Coroutine) -> int:
        self._loop.call_later(TIME_LIMIT, self._give_up)
        try:
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
                return runner.run(work)
        finally:
            if self.is_killed:
                raise ProcessEndedError
