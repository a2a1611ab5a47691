"""Stands in for Pacemaker's monitors while corotui's own maintenance mode suspends them.

corotui runs the monitor action of each instance with `crm_resource --force-check`. Some agents behave differently
outside Pacemaker, so a bad result is only a hint: Pacemaker is told to probe that instance, and its result counts.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field

from corotui.cluster.events import Purpose
from corotui.errors import CorotuiError
from corotui.pacemaker.cib import Cib
from corotui.rollout.assumptions import Assumptions
from corotui.rollout.execute.waits import cancel
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import RemoteScript

MAX_PER_NODE = 20
"""Each check runs Pacemaker's scheduler, which takes about a second with 500 resources."""
_AT_ONCE = 3  # per node; sshd allows 10 sessions per connection by default
_PAUSE = 3.0
_PATIENCE = 15.0
"""Seconds for which a step waits for new results. Slower agents report later."""

_RUNNING = 0
_PROMOTED = 8
_STATES = (_RUNNING, 1, 7, _PROMOTED, 9)
"""The exit codes that describe an instance (OCF resource agent API 1.1). Others describe the agent's environment."""

_PREAMBLE = '[ -n "$(daemon_pids pacemakerd)" ] || exit 102\n'
_CHECK = RemoteScript(
    _PREAMBLE + 'limit 60 crm_resource --force-check --resource "$2" </dev/null >/dev/null 2>&1\n',
    timeout=70.0,
    name="check-resource",
)
# Without --force, Pacemaker would probe the whole group or clone.
_PROBE = RemoteScript(
    _PREAMBLE + 'limit 60 crm_resource --refresh --force --resource "$2" --node "$3" </dev/null >&2\n',
    timeout=70.0,
    name="probe-resource",
)


@dataclass(eq=False)
class WatchedInstance:
    """A running instance that is checked."""

    resource: str
    node: str
    """corotui's name of the node."""
    known_results: set[int]
    """The exit code of a healthy instance, and the exit codes for which Pacemaker has already probed it."""
    suspected_at: float | None = None
    """When a check last returned a new bad result, in Unix seconds."""
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


def watched_instances(assumed: Assumptions, cib: Cib) -> list[WatchedInstance]:
    """Return the instances to check, promoted ones first. Pure.

    A plain clone is left out, because its service survives the failure of an instance.
    """
    instances = []
    for resource in () if assumed.pacemaker is None else assumed.pacemaker.needed_resources:
        if not resource.managed or not cib.config(resource.name).is_monitored:
            continue
        if resource.is_clone and not resource.needs_promotion:
            continue
        for node in resource.working:
            healthy = _PROMOTED if node in resource.promoted else _RUNNING
            instances.append(WatchedInstance(resource.name, assumed.own_name(node), {healthy}))
    instances.sort(key=lambda instance: _PROMOTED not in instance.known_results)
    by_node: dict[str, list[WatchedInstance]] = {name: [] for name in assumed.pacemaker_names}
    for instance in instances:
        if instance.node in by_node:
            by_node[instance.node].append(instance)
    return [instance for own in by_node.values() for instance in own[:MAX_PER_NODE]]


class InstanceChecks:
    """Checks instances repeatedly in the background, and on request."""

    def __init__(self, shells: Shells, assumed: Assumptions, is_available: Callable[[str], bool]) -> None:
        """`is_available` tells whether Pacemaker is running undisturbed on a node."""
        self._shells = shells
        self._assumed = assumed
        self._is_available = is_available
        self._slots: dict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(_AT_ONCE))
        self._instances: list[WatchedInstance] = []
        self._checked: dict[WatchedInstance, float] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, instances: Iterable[WatchedInstance]) -> None:
        """Begin to check these instances."""
        self._instances = list(instances)
        self._tasks |= {asyncio.create_task(self._repeat(instance)) for instance in self._instances}

    async def stop(self) -> None:
        """End all checks. Call this before Pacemaker manages the resources again."""
        await cancel(*self._tasks)
        self._tasks.clear()

    def suspected_at(self, resource: str) -> list[float]:
        """Return the times at which the checks of a resource first went wrong, in Unix seconds."""
        times = [instance.suspected_at for instance in self._instances if instance.resource == resource]
        return [at for at in times if at is not None]

    @property
    def is_running(self) -> bool:
        """True while there are instances to check."""
        return bool(self._instances) and bool(self._tasks)

    async def check_now(self) -> bool:
        """Check all instances. False if one has just looked bad, so that the result of its probe has to be read."""
        began = time.time()
        tasks = {asyncio.create_task(self._check(instance)) for instance in self._instances}
        self._tasks |= tasks
        await asyncio.wait(tasks, timeout=_PATIENCE)
        return not any((instance.suspected_at or 0.0) >= began - _PAUSE for instance in self._instances)

    async def _repeat(self, instance: WatchedInstance) -> None:
        pause = _PAUSE
        while True:
            await asyncio.sleep(pause)
            if time.monotonic() - self._checked.get(instance, 0.0) >= _PAUSE / 2:
                began = time.monotonic()
                await self._check(instance)
                pause = max(_PAUSE, 4 * (time.monotonic() - began))  # limits the load of slow agents

    async def _check(self, instance: WatchedInstance) -> None:
        async with instance.lock, self._slots[instance.node]:
            if not self._is_available(instance.node):
                return
            with suppress(CorotuiError):  # the supervision reports a node that does not respond
                shell = self._shells.shell(instance.node)
                code = (await _CHECK.run(shell, instance.resource, purpose=Purpose.POLL)).exit_code
                self._checked[instance] = time.monotonic()
                if code in _STATES and code not in instance.known_results and self._is_available(instance.node):
                    instance.suspected_at = time.time()
                    node = self._assumed.pacemaker_names[instance.node]
                    if (await _PROBE.run(shell, instance.resource, node)).ok:
                        instance.known_results.add(code)
