"""The sweep of the monitor. It follows changes as they happen, so it runs in real time, many monitors side by side."""

import asyncio
import shlex
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from types import SimpleNamespace

import pytest

from corotui.cluster.model import Node
from corotui.conf.version import Version
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.expected import names_from_conf, ring_from_conf
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.watch import watch
from corotui.practice import PracticeCluster
from corotui.practice.lifecycle import load_running, nsenter_command
from corotui.ssh import commands
from corotui.ssh.local import LocalShell
from tests.support.nodes.cli_runner import wait_until_healthy
from tests.support.nodes.ring_setup import inside
from tests.support.sweep.invariants import Rule, Violation
from tests.support.sweep.nodes import Breakage, Mode, SweptNode
from tests.support.sweep.programs import LOGIN
from tests.support.sweep.runs import Site
from tests.support.sweep.sweep import Outcome, Trial

LINE = "watch DIR"
_VICTIM = "node3"
_SIDE_BY_SIDE = 8
_START_LIMIT = 30.0  # seconds; a tool that hangs delays the first answer
_NOTICE_LIMIT = 45.0
_SAMPLE = 13.0  # seconds in which the monitor runs all its periodic commands
_TRUE_EVENTS = frozenset(
    {EventKind.NODE_LEFT, EventKind.COROSYNC_STOPPED, EventKind.LINK_DOWN, EventKind.QUORUM_UNKNOWN}
)


class _NodeShell(LocalShell):
    def __init__(self, name: str, enter: Sequence[str]) -> None:
        super().__init__(Node(name, name))
        self._enter = enter

    async def _spawn(self, line: str) -> commands.Process:
        return await super()._spawn(f"exec {shlex.join((*self._enter, line))}")


@dataclass
class _Monitor:
    variables: Mapping[str, Sequence[str]]
    """The environment on each node."""
    ring: Ring | None = None
    events: list[RingEvent] = field(default_factory=list)

    async def run(self, practice: PracticeCluster) -> None:
        record = load_running(practice.name)
        shells = {}
        for name, variables in self.variables.items():
            # As under sshd, each command leads a process group.
            words = ["/usr/bin/setsid", "/usr/bin/env", "-i", *variables, "/bin/sh", "-c"]
            shells[name] = _NodeShell(name, nsenter_command(record, name, words))

        async def shell(name: str) -> _NodeShell:
            return shells[name]

        conf = (practice.directory / "corosync.conf").read_bytes()
        expected = ring_from_conf(list(shells), names_from_conf(conf), conf, Version(3, 1, 9))
        async with aclosing(watch(SimpleNamespace(shell=shell), expected)) as changes:
            async for change in changes:
                if isinstance(change, Ring):
                    self.ring = change
                else:
                    self.events.append(change)

    def has_started(self) -> bool:
        return self.ring is not None and not any(view.is_connecting for view in self.ring.nodes)

    def has_noticed(self) -> bool:
        victim = next(view for view in self.ring.nodes if view.name == _VICTIM)
        return victim.reachable and not victim.running and _VICTIM not in self.ring.members


async def _wait_for(conditions: Sequence[Callable[[], bool]], seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end and not all(condition() for condition in conditions):  # noqa: ASYNC110 - no event
        await asyncio.sleep(0.2)


async def _stop_a_node(practice: PracticeCluster, monitors: Sequence[_Monitor], pause: float) -> list[list[Violation]]:
    tasks = [asyncio.create_task(monitor.run(practice)) for monitor in monitors]
    try:
        await _wait_for([monitor.has_started for monitor in monitors], _START_LIMIT)
        await asyncio.sleep(pause)
        await asyncio.to_thread(inside, practice, _VICTIM, "systemctl stop corosync")
        await _wait_for([monitor.has_noticed for monitor in monitors if monitor.ring], _NOTICE_LIMIT)
        return [list(_judge(monitor, task)) for monitor, task in zip(monitors, tasks, strict=True)]
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def _judge(monitor: _Monitor, task: asyncio.Task[None]) -> Iterator[Violation]:
    if task.done():
        yield Violation(Rule.CRASH, repr(task.exception()))
        return
    if monitor.ring is None or not monitor.has_noticed():
        yield Violation(Rule.MONITOR, "the stop of a node was not noticed")
    for kind in sorted({event.kind for event in monitor.events} - _TRUE_EVENTS):
        yield Violation(Rule.MONITOR, f"the event {kind}")


def _observe(practice: PracticeCluster, monitors: Sequence[_Monitor], pause: float) -> list[list[Violation]]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(commands, "_PATHS", "/nonexistent")  # a missing program must stay missing
        found = asyncio.run(_stop_a_node(practice, monitors, pause))
    inside(practice, _VICTIM, "systemctl reset-failed; systemctl start corosync")
    wait_until_healthy(practice.directory)
    return found


def _swept(site: Site) -> dict[str, SweptNode]:
    return {node.name: node for node in site.nodes.values()}


def monitor_trials(practice: PracticeCluster, site: Site) -> list[Trial]:
    """Trace the programs of the monitor, and return every way to break one."""
    nodes = _swept(site)
    traced = {
        name: [f"PATH={node.folder}/trace", f"SWEEP_RUN={node.folder}/runs/watch"] for name, node in nodes.items()
    }
    [found] = _observe(practice, [_Monitor(traced)], _SAMPLE)
    assert not found, found
    programs = {program for node in nodes.values() for program in node.take_words("runs/watch.programs")}
    trials = []
    for program in sorted(programs - LOGIN):
        for scope in ((_VICTIM,), tuple(nodes)):
            trials += [Trial(LINE, Breakage(program, mode), scope) for mode in Mode]
    return trials


def run_monitors(practice: PracticeCluster, site: Site, trials: Sequence[Trial]) -> Iterator[Outcome]:
    for start in range(0, len(trials), _SIDE_BY_SIDE):
        batch = trials[start : start + _SIDE_BY_SIDE]
        monitors = []
        for trial in batch:
            variables = {}
            for name, node in _swept(site).items():
                path = f"{node.folder}/real"
                if name in trial.nodes:
                    path = node.search_path(trial.breakage, stops_clock=False)
                variables[name] = [f"PATH={path}"]
            monitors.append(_Monitor(variables))
        yield from zip(batch, _observe(practice, monitors, pause=4.0), strict=True)
