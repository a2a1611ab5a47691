"""Measures an outage as a client on this machine sees it."""

import asyncio
import math
import time
from bisect import bisect_left, bisect_right
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from heapq import nlargest
from itertools import pairwise

from corotui.classes import dataclass
from corotui.cluster.model import ClientProbe
from corotui.cluster.phrasing import format_clock
from corotui.engine.observe.waits import cancel
from corotui.engine.outcome import Outcome
from corotui.errors import RefusedError
from corotui.monitor.services import client_probe
from corotui.monitor.services.client_probe import describe_probe
from corotui.ssh import fanout

INTERVAL = 0.2
"""Seconds between the starts of two attempts. Attempts overlap, so that one that hangs does not delay the next."""
BASELINE_LIMIT = 10.0
"""Seconds within which the probe must succeed before a change."""
CLIENT_LIMIT = 60.0
"""Seconds for which the probe may still fail after the services have recovered."""
_STALL = 2.0
"""A pause of this many seconds between two successes is an outage even if no attempt has failed."""
_MAX_OUTAGES = 1_000


@dataclass(frozen=True, slots=True)
class ProbeAttempt:
    """One use of the service. Times are in Unix seconds."""

    began: float
    ended: float
    error: str = ""


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """What a probe has measured between two times, in Unix seconds."""

    began: float
    until: float
    seconds: float = 0.0
    """The total length of the outages."""
    outages: tuple[tuple[float, float], ...] = ()
    """The start and end of each outage. One that was not over ends at `until`."""

    @property
    def is_failing(self) -> bool:
        return bool(self.outages) and self.outages[-1][1] == self.until


def probe_sentences(probe: ClientProbe | None) -> tuple[str, ...]:
    """Return what a plan says about its probe."""
    if probe is None:
        return ()
    return (f"Measure each outage with {describe_probe(probe, in_plan=True)}, from this machine.",)


def with_probe_result(outcome: Outcome, result: ProbeResult | None, *, is_complete: bool = True) -> Outcome:
    """Return the outcome with the client's outage. Without `is_complete`, the probe ended before the change did."""
    if result is None:
        return outcome
    seen = f"an outage of {result.seconds:.1f} s" if result.outages else "no outage"
    if len(result.outages) > 1:
        seen = f"outages of {result.seconds:.1f} s in total"
    if result.is_failing:
        seen += ", and was still failing"
    if not is_complete:
        sentence = f"Until {format_clock(result.until)}, the probe saw {seen}. It did not cover the time after that."
        return replace(outcome, what=f"{outcome.what} {sentence}")
    return replace(outcome, what=f"{outcome.what} The probe saw {seen}.", client_outage=result.seconds)


def _outages(attempts: Sequence[ProbeAttempt], now: float) -> Iterator[tuple[float, float]]:
    successes = sorted((attempt for attempt in attempts if not attempt.error), key=lambda attempt: attempt.ended)
    failures = sorted(attempt.began for attempt in attempts if attempt.error)
    for earlier, later in pairwise([*successes, ProbeAttempt(now, now)]):
        gap = later.ended - earlier.ended
        has_failed = bisect_right(failures, earlier.began) < bisect_left(failures, later.began)
        if gap >= _STALL or (has_failed and gap > INTERVAL):
            yield earlier.ended + INTERVAL, later.ended


def outage_seconds(attempts: Sequence[ProbeAttempt], now: float) -> float:
    """Return the total time without a successful attempt. An outage that has not ended counts until `now`. Pure."""
    return math.fsum(until - since for since, until in _outages(attempts, now))


@asynccontextmanager
async def probing(probe: ClientProbe | None, *, is_optional: bool = False) -> AsyncIterator[Prober | None]:
    """Run the probe, if there is one, within this context. Raises RefusedError unless it succeeds first.

    An optional probe that fails is left out instead, because the change may be the repair of the service.
    """
    if probe is None:
        yield None
        return
    prober = Prober(probe)
    async with prober.running():
        obstacle = await prober.wait_for_success(BASELINE_LIMIT)
        if not obstacle:
            yield prober
            return
    if not is_optional:
        what = f"The probe must succeed before the change, but {obstacle}."
        raise RefusedError(what, next_step="Correct the probe, or leave it out.", codes=("check-failed",))
    yield None


class Prober:
    """Uses the service repeatedly, and keeps the results."""

    def __init__(self, probe: ClientProbe) -> None:
        self._probe = probe
        self._began = time.time()
        self.attempts: list[ProbeAttempt] = []

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Make attempts in the background within this context."""
        task = asyncio.create_task(self._repeat())
        try:
            yield
        finally:
            await cancel(task)

    def find_obstacle(self, since: float) -> str:
        """Return why the service does not work, or "" if the last attempt that began after `since` has succeeded."""
        last = max(self.attempts, key=lambda attempt: attempt.began, default=None)
        if last is None or last.began < since:
            return f"{describe_probe(self._probe)} does not respond"
        return f"{describe_probe(self._probe)} fails ({last.error})" if last.error else ""

    async def wait_for_success(self, limit: float) -> str:
        """Wait up to `limit` seconds for a new attempt to succeed. Return the obstacle if none does."""
        since = time.time()
        async for _ in fanout.attempts(limit, INTERVAL):
            if not self.find_obstacle(since):
                break
        return self.find_obstacle(since)

    def result(self) -> ProbeResult:
        """Return what was measured so far. Of very many outages, the longest are listed."""
        now = time.time()
        longest = nlargest(_MAX_OUTAGES, _outages(self.attempts, now), key=lambda outage: outage[1] - outage[0])
        return ProbeResult(self._began, now, round(outage_seconds(self.attempts, now), 1), tuple(sorted(longest)))

    async def _repeat(self) -> None:
        async with asyncio.TaskGroup() as group:
            while True:
                group.create_task(self._attempt())
                await asyncio.sleep(INTERVAL)

    async def _attempt(self) -> None:
        began = time.time()
        errors = await asyncio.gather(*map(client_probe.use_service, (self._probe, *self._probe.others)))
        self.attempts.append(ProbeAttempt(began, time.time(), next(filter(None, errors), "")))
