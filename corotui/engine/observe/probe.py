"""Measures an outage as a client on this machine sees it."""

from __future__ import annotations

import asyncio
import math
import os
import re
import signal
import time
from bisect import bisect_left, bisect_right
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from heapq import nlargest
from itertools import pairwise

from corotui.classes import dataclass
from corotui.cluster.model import HOST_AND_PORT_FORM, ServiceChecks, split_host_and_port
from corotui.cluster.phrasing import excerpt, format_clock, format_list
from corotui.cluster.suggestions import verbatim
from corotui.cluster.text import bounded_text, one_line
from corotui.engine.observe.waits import cancel
from corotui.engine.outcome import Outcome
from corotui.engine.requests import ClientProbe
from corotui.errors import RefusedError, UsageError
from corotui.patterns import regex
from corotui.ssh import fanout

INTERVAL = 0.2
"""Seconds between the starts of two attempts. Attempts overlap, so that one that hangs does not delay the next."""
BASELINE_LIMIT = 10.0
"""Seconds within which the probe must succeed before a change."""
CLIENT_LIMIT = 60.0
"""Seconds for which the probe may still fail after the services have recovered."""
_CONNECT_LIMIT = 2.0
_COMMAND_LIMIT = 3.0
_CANCEL_LIMIT = 1.0
_STALL = 2.0
"""A pause of this many seconds between two successes is an outage even if no attempt has failed."""
_MAX_TEXT = 200  # characters
_MAX_COMMAND = 500  # characters
_MAX_OUTAGES = 1_000
_SHELL_TOKEN = regex(r"""(?P<word>(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\s'"\\;&|()<>`#])+)|[^ \t]""", re.DOTALL)
_PROGRAM = regex(r"[\w./~+-]+")
_KNOWN_CLIENT = regex(r"(?:[\w./-]*/)?(?:psql|pg_isready|mysql|mysqladmin|mariadb|(?:redis|valkey)-cli|nc|ping)")
"""The programs whose ways to take a password `redact` knows."""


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


def probe_of(address: str | None, command: str | None) -> ClientProbe | None:
    """Return the probe that the operator has given, if any. Raises UsageError."""
    if address is not None:
        return parse_address(address)
    return ClientProbe(command=command) if command else None


def parse_address(text: str) -> ClientProbe:
    """Parse HOST:PORT, with an IPv6 address in brackets. Raises UsageError."""
    address = split_host_and_port(text)
    if address is None:
        raise UsageError(f"The probe {HOST_AND_PORT_FORM}, but is {excerpt(text, 80)!r}.", changed="")
    return ClientProbe(*address)


def configured_probe(services: Iterable[ServiceChecks]) -> ClientProbe | None:
    """Return one probe for all of these services, or None if cluster.toml gives them none."""
    probes = [probe for item in services if (probe := probe_of(item.probe or None, item.probe_command))]
    return replace(probes[0], others=tuple(probes[1:])) if probes else None


def describe_probe(probe: ClientProbe | None) -> str:
    """Return the probe for a message, the journal and the report, without secrets. Return "" for no probe."""
    if probe is None:
        return ""
    if probe.others:
        return format_list([describe_probe(item) for item in (replace(probe, others=()), *probe.others)])
    if probe.command:
        return verbatim(excerpt(_public_part(probe.command), _MAX_COMMAND))
    return f"TCP port {probe.port} of {probe.host}"


def _public_part(command: str) -> str:
    """Return the first program, and each known client with its arguments. Any other word may be a password."""
    shown: list[str] = []
    is_start = True
    is_known = False
    for token in _SHELL_TOKEN.finditer(command.replace("\\\n", "").strip()):
        word = token[0]
        if not token["word"] or word.lower() == "auth":  # a command of Redis
            is_known = False
        elif _KNOWN_CLIENT.fullmatch(word):
            is_known = True
        if is_known or (is_start and _PROGRAM.fullmatch(word)):
            shown.append(word)
        elif shown[-1:] != ["…"]:
            shown.append("…")
        is_start = is_start and "=" in word
    return " ".join(shown)


def probe_sentences(probe: ClientProbe | None) -> tuple[str, ...]:
    """Return what a plan says about its probe."""
    return () if probe is None else (f"Measure each outage with {describe_probe(probe)}, from this machine.",)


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
        self._others = [Prober(other) for other in probe.others]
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
        errors = await asyncio.gather(*(prober.use_service() for prober in (self, *self._others)))
        self.attempts.append(ProbeAttempt(began, time.time(), next(filter(None, errors), "")))

    async def use_service(self) -> str:
        """Make one attempt without the other probes, and return its error or ""."""
        limit = _COMMAND_LIMIT if self._probe.command else _CONNECT_LIMIT
        try:
            async with asyncio.timeout(limit):
                error = await (self._run_command() if self._probe.command else self._connect())
        except TimeoutError:
            error = f"timed out after {limit:.0f} s"
        except (OSError, UnicodeError) as failure:
            error = _describe_failure(failure)
        return error

    async def _connect(self) -> str:
        _, writer = await asyncio.open_connection(self._probe.host, self._probe.port)
        writer.close()
        return ""

    async def _run_command(self) -> str:
        # The command is passed on stdin, so that `ps` does not show it. Its own session keeps Ctrl+C away from it.
        process = await asyncio.create_subprocess_exec(
            "sh",
            "-c",
            'eval "$(cat)"',
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.PIPE,
            start_new_session=True,
            preexec_fn=_restore_interrupt if signal.getsignal(signal.SIGINT) is signal.SIG_IGN else None,
        )
        assert process.stdin is not None
        assert process.stderr is not None
        try:
            process.stdin.write(self._probe.command.encode())
            process.stdin.close()
            output = await process.stderr.read(_MAX_TEXT)
            await _discard(process.stderr)
            code = await process.wait()
        except BaseException:
            await _end(process)
            raise
        reason = one_line(excerpt(bounded_text(output).strip(), _MAX_TEXT))
        return f"exit status {code}: {reason}".rstrip(": ") if code else ""


def _restore_interrupt() -> None:
    """Let a command receive SIGINT. A script's background jobs ignore it, and their children inherit that."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)


async def _discard(stream: asyncio.StreamReader) -> None:
    """Read a stream to its end, which comes when the command and all of its children have exited."""
    while await stream.read(1 << 16):
        pass


async def _end(process: asyncio.subprocess.Process) -> None:
    """Interrupt a command, and then kill it.

    On SIGINT, psql and mysql cancel their statement. If they are only killed, a commit that waits for a synchronous
    standby keeps its connection, and the attempts soon take all connections of the server.
    """
    assert process.stderr is not None
    try:
        with suppress(ProcessLookupError, TimeoutError):
            os.killpg(process.pid, signal.SIGINT)
            async with asyncio.timeout(_CANCEL_LIMIT):
                await _discard(process.stderr)
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await process.wait()


def _describe_failure(failure: OSError | UnicodeError) -> str:
    if isinstance(failure, OSError) and failure.errno is not None and failure.errno > 0:
        return os.strerror(failure.errno)
    return one_line(str(failure), limit=_MAX_TEXT) or type(failure).__name__
