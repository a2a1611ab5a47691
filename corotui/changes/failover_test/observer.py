"""Queries the nodes during one case, and passes each response to its `CaseWatch`.

Each kind of query has its own task, because a query hangs if its node loses power.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

from corotui.changes.failover_test.power import PowerWatch
from corotui.changes.failover_test.watch import CaseWatch
from corotui.cluster.events import Note
from corotui.engine.cycle.returning import LOGIN_PAUSE
from corotui.engine.cycle.run import CycleRun
from corotui.engine.cycle.system import read_boot_state
from corotui.engine.observe.waits import cancel
from corotui.engine.predict.assumptions import Instance
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError
from corotui.stack.pacemaker.inspection import fetch_errors
from corotui.stack.pacemaker.resource_config import AgentAction

_PAUSE = 0.3
_BOOT_PAUSE = 0.7
_BOOT_LIMIT = 5.0
_RING_LIMIT = 5.0
_ERROR_PAUSE = 30.0


@asynccontextmanager
async def in_background(*works: Coroutine[object, object, None]) -> AsyncIterator[None]:
    """Run coroutines within this context, and cancel them at its end. Raises the error of one that has failed."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        yield
    finally:
        failed = [task for task in tasks if task.done()]
        await cancel(*tasks)
    for task in failed:
        task.result()


async def follow_boot(run: CycleRun, watch: CaseWatch, node: str) -> None:
    """Read a node's boot ID until cancelled, or until the node has a new one."""
    while not watch.boots_of(node).has_rebooted:
        asked_at = time.time()
        pause = _BOOT_PAUSE
        try:
            async with asyncio.timeout(_BOOT_LIMIT):
                watch.see_boot(node, await read_boot_state(run.shell(node)), asked_at)
        except (CorotuiError, TimeoutError) as error:
            watch.see_silence(node)
            await run.access.disconnect(node)
            if isinstance(error, (AuthenticationError, HostKeyError)):
                pause = LOGIN_PAUSE
        await asyncio.sleep(pause)


async def follow_power(run: CycleRun, watch: CaseWatch, power: PowerWatch) -> None:
    """Query the power of the fenced node while it does not respond, until cancelled."""
    target = watch.plan.target
    while watch.plan.case.resets_node:
        if not watch.boots_of(target).after:
            await power.check_silent(target, run)
        await asyncio.sleep(_BOOT_PAUSE)


async def follow_ring(run: CycleRun, watch: CaseWatch) -> None:
    """Query corosync on the nodes other than the target until cancelled."""
    others = tuple(node for node in run.expected_ring.nodes if node != watch.plan.target)
    while True:
        with suppress(TimeoutError):
            async with asyncio.timeout(_RING_LIMIT):
                watch.see_ring(await run.supervisor.query_ring(replace(run.expected_ring, nodes=others)), time.time())
        await asyncio.sleep(_PAUSE)


async def follow_services(run: CycleRun) -> None:
    """Query Pacemaker until cancelled. The supervisor passes each state on."""
    while run.uses_pacemaker:
        await run.query_services()
        await asyncio.sleep(_PAUSE)


async def follow_rejoin(run: CycleRun, watch: CaseWatch) -> None:
    """Query Pacemaker more often than the supervisor does, until the fenced node has rejoined."""
    while watch.fenced_at is not None and watch.rejoined_at is None:
        await asyncio.sleep(_BOOT_PAUSE)
        await run.query_services()


async def follow_errors(run: CycleRun, watch: CaseWatch, reported: list[str]) -> None:
    """Report why instances do not become healthy, once for each, and add those sentences to `reported`."""
    explained: set[Instance] = set()
    while True:
        await asyncio.sleep(_ERROR_PAUSE)
        sentences = [*watch.exit_reasons, *await _find_standby_errors(run, explained)]
        for sentence in sentences:
            if sentence not in reported:
                reported.append(sentence)
                run.steps.report(Note(text=sentence, is_warning=True))


async def _find_standby_errors(run: CycleRun, explained: set[Instance]) -> list[str]:
    """A standby that cannot replicate has no failed operation, so only its log has the reason."""
    sample = run.supervisor.last
    if sample is None:
        return []
    config = sample.cib.config
    assumed = run.supervisor.assumed
    sentences = []
    unfit = {(resource.name, node) for resource in sample.state.resources for node in resource.unfit_on}
    for name, node in sorted(unfit - explained):
        if node not in assumed.pacemaker_names.values():
            continue  # a remote node or a container
        recent = AgentAction(name, node, "monitor", at=int(time.time()), seconds=_ERROR_PAUSE / 2)
        with suppress(CorotuiError):
            if errors := await fetch_errors(run.shell(assumed.own_name(node)), recent, config.config(name)):
                explained.add((name, node))
                sentences.append(f'{name} on {node} logs "{errors[0]}".')
    return sentences
