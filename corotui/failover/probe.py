"""Measures an outage as a client on this machine sees it."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import bounded_text, one_line
from corotui.errors import UsageError
from corotui.failover.model import ClientProbe
from corotui.rollout.execute.waits import cancel

INTERVAL = 0.2
"""Seconds between the starts of two attempts. Attempts overlap, so that one that hangs does not delay the next."""
_CONNECT_LIMIT = 2.0
_COMMAND_LIMIT = 3.0
_CANCEL_LIMIT = 1.0
_STALL = 2.0
"""A pause of this many seconds between two successes is an outage even if no attempt has failed."""
_MAX_TEXT = 200  # characters
_ADDRESS = re.compile(r"(?:\[([\w:.%-]{2,100})\]|([\w.-]{1,253})):(\d{1,5})", re.ASCII)


@dataclass(frozen=True, slots=True)
class ProbeAttempt:
    """One use of the service. Times are in Unix seconds."""

    began: float
    ended: float
    error: str = ""


def parse_address(text: str) -> ClientProbe:
    """Parse HOST:PORT, with an IPv6 address in brackets. Raises UsageError."""
    match = _ADDRESS.fullmatch(text.strip())
    if match is None or not 0 < int(match[3]) < 65536:
        what = (
            f"The probe must be HOST:PORT, such as 10.0.0.100:5432 or [fd00::100]:5432, but is {excerpt(text, 80)!r}."
        )
        raise UsageError(what, changed="")
    return ClientProbe(match[1] or match[2], int(match[3]))


def describe_probe(probe: ClientProbe) -> str:
    """Return the probe for a message, without passwords."""
    if probe.command:
        return f"`{excerpt(probe.command, _MAX_TEXT)}`"
    return f"TCP port {probe.port} of {probe.host}"


def name_probe(probe: ClientProbe) -> str:
    """Return the probe for the journal and the report. A command may have a password that nothing marks as such."""
    return "the probe command" if probe.command else describe_probe(probe)


def outage_seconds(attempts: Sequence[ProbeAttempt], now: float) -> float:
    """Return the total time without a successful attempt. An outage that has not ended counts until `now`. Pure."""
    successes = sorted((attempt for attempt in attempts if not attempt.error), key=lambda attempt: attempt.ended)
    failures = [attempt.began for attempt in attempts if attempt.error]
    total = 0.0
    for earlier, later in zip(successes, [*successes[1:], ProbeAttempt(now, now)], strict=False):
        gap = later.ended - earlier.ended
        if gap >= _STALL or any(earlier.began < began < later.began for began in failures):
            total += max(0.0, gap - INTERVAL)
    return total


class Prober:
    """Uses the service repeatedly, and keeps the results."""

    def __init__(self, probe: ClientProbe) -> None:
        self._probe = probe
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
            return f"{name_probe(self._probe)} does not respond"
        return f"{name_probe(self._probe)} fails ({last.error})" if last.error else ""

    async def _repeat(self) -> None:
        async with asyncio.TaskGroup() as group:
            while True:
                group.create_task(self._attempt())
                await asyncio.sleep(INTERVAL)

    async def _attempt(self) -> None:
        began = time.time()
        limit = _COMMAND_LIMIT if self._probe.command else _CONNECT_LIMIT
        try:
            async with asyncio.timeout(limit):
                error = await (self._run_command() if self._probe.command else self._connect())
        except TimeoutError:
            error = f"timed out after {limit:.0f} s"
        except (OSError, UnicodeError) as failure:
            error = _describe_failure(failure)
        self.attempts.append(ProbeAttempt(began, time.time(), error))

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
