"""Stands in for Pacemaker's monitors while corotui's own maintenance mode suspends them.

corotui runs the monitor action of each instance with `crm_resource --force-check`. Some agents behave differently
outside Pacemaker, so a bad result is only a hint: Pacemaker is told to probe that instance, and its result counts.
If an agent does not work outside Pacemaker at all, its instances are probed at intervals.
"""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import field

from corotui.classes import dataclass
from corotui.engine.observe.waits import cancel
from corotui.engine.predict.assumptions import Assumptions
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.agent_checks import (
    AT_ONCE,
    NOT_CONNECTED,
    PROMOTED,
    RUNNING,
    STATES,
    check_instance,
    check_settings,
    request_probe,
)
from corotui.stack.pacemaker.cib import Cib

MAX_PER_NODE = 20
"""Each check runs Pacemaker's scheduler, which takes about a second with 500 resources."""
_PAUSE = 3.0
_CONFIRMATION = 15.0
"""Seconds that Pacemaker may need for a probe. It postpones probes while a restarted node joins."""
_PATIENCE = 15.0
"""Seconds for which a step waits for new results. Slower agents report later."""

_BLIND_PAUSE = 10.0
"""Seconds between two probes of an instance whose agent does not work outside Pacemaker."""


@dataclass(eq=False)
class WatchedInstance:
    """A running instance that is checked."""

    resource: str
    node: str
    """corotui's name of the node."""
    healthy_result: int
    """The exit code of a healthy instance."""
    settings: tuple[str, ...] = ()
    """The meta attributes that the agent needs, as NAME=VALUE."""
    probed_results: set[int] = field(default_factory=set)
    """The other exit codes for which Pacemaker has already probed the instance."""
    probed_at: float = field(default_factory=lambda: time.monotonic())  # the lambda lets tests replace the clock
    """The time.monotonic() value when Pacemaker was last told to probe the instance, or when the checks began."""
    needs_probes: bool = False
    """True if the last check did not return the exit code of a healthy instance."""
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
        settings = check_settings(resource, cib)
        for node in resource.working:
            healthy = PROMOTED if node in resource.promoted else RUNNING
            instances.append(WatchedInstance(resource.name, assumed.own_name(node), healthy, settings))
    instances.sort(key=lambda instance: instance.healthy_result != PROMOTED)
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
        self._slots: dict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(AT_ONCE))
        self.may_probe_blindly = True
        """False once probes without a hint would only delay the end of maintenance mode."""
        self._instances: list[WatchedInstance] = []
        self._checked: dict[WatchedInstance, float] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, instances: Iterable[WatchedInstance]) -> None:
        """Begin to check these instances."""
        self._instances = list(instances)
        self.may_probe_blindly = True
        self._tasks |= {asyncio.create_task(self._repeat(instance)) for instance in self._instances}

    async def stop(self) -> None:
        """End all checks. Call this before Pacemaker manages the resources again."""
        await cancel(*self._tasks)
        self._tasks.clear()
        for instance in self._instances:
            instance.needs_probes = False

    def suspected_at(self, resource: str) -> list[float]:
        """Return the times at which the checks of a resource first went wrong, in Unix seconds."""
        times = [instance.suspected_at for instance in self._instances if instance.resource == resource]
        return [at for at in times if at is not None]

    def unverified_nodes(self) -> set[str]:
        """Return the nodes on which only Pacemaker's probes can show whether all instances work."""
        counts = Counter(instance.node for instance in self._instances)
        crowded = {node for node, count in counts.items() if count >= MAX_PER_NODE}
        return crowded | {instance.node for instance in self._instances if instance.needs_probes}

    @property
    def is_running(self) -> bool:
        """True while there are instances to check."""
        return bool(self._instances) and bool(self._tasks)

    @property
    def has_suspects(self) -> bool:
        """True while an instance looks bad, and Pacemaker may not have reported the result of its probe yet."""
        since = time.time() - _CONFIRMATION
        return any(instance.needs_probes and (instance.suspected_at or 0.0) >= since for instance in self._instances)

    async def check_now(self) -> None:
        """Check all instances."""
        tasks = {asyncio.create_task(self._check(instance)) for instance in self._instances}
        self._tasks |= tasks
        await asyncio.wait(tasks, timeout=_PATIENCE)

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
                code = await check_instance(shell, instance.resource, instance.settings)
                self._checked[instance] = time.monotonic()
                if self._is_available(instance.node):
                    await self._probe_if_needed(instance, code)

    async def _probe_if_needed(self, instance: WatchedInstance, code: int | None) -> None:
        instance.needs_probes = code != instance.healthy_result
        if code is None or code in (instance.healthy_result, NOT_CONNECTED, *instance.probed_results):
            return
        if code in STATES:
            instance.suspected_at = time.time()
        elif not self.may_probe_blindly or time.monotonic() < instance.probed_at + _BLIND_PAUSE:
            return
        instance.probed_at = time.monotonic()
        node = self._assumed.pacemaker_names[instance.node]
        result = await request_probe(self._shells.shell(instance.node), instance.resource, node)
        if result.ok and code in STATES:
            instance.probed_results.add(code)
