"""The conditions that must hold before a node is taken down, and after it has returned."""

import time
from collections.abc import Awaitable, Callable
from contextlib import suppress

from corotui.engine.cycle.run import CycleRun
from corotui.engine.cycle.scores import Probation
from corotui.engine.observe.settling import IDLE_LIMIT
from corotui.errors import WorkError
from corotui.monitor.health import BUSY, describe_problems


async def wait_until_healthy(
    run: CycleRun,
    find_other_obstacle: Callable[[], Awaitable[str]] | None = None,
    *,
    is_patient: bool = False,
    probation: Probation | None = None,
) -> None:
    """Wait until the cluster has no new problem and no other obstacle. Call this only while no node is out of service.

    Raises WorkError after the timeout, SurpriseError after a deviation, and HaltedError after Ctrl+C. With
    `is_patient`, only a second Ctrl+C ends the wait.
    """

    async def find_obstacle() -> str:
        obstacle = describe_problems(await run.find_problems())
        run.raise_if_disturbed()
        sample = run.supervisor.last
        if probation is not None and sample is not None:
            obstacle = probation.find_obstacle(obstacle, sample.cib.config, time.monotonic())
        if not obstacle and sample is not None and sample.state.in_transition:
            obstacle = BUSY  # an instance that is starting has no problem yet
        if not obstacle and find_other_obstacle is not None:
            obstacle = await find_other_obstacle()
        if obstacle and not is_patient:
            run.raise_if_stopped()
        return obstacle

    await run.until("a healthy cluster", run.check_timeout, find_obstacle)


async def wait_until_settled(run: CycleRun, find_obstacle: Callable[[], Awaitable[str]]) -> None:
    """Give the services some time to come to rest, so that the last message has their final state."""
    with suppress(WorkError):
        await run.follow_pacemaker("the services to settle", IDLE_LIMIT, find_obstacle)
