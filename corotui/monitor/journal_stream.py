"""Follow the journal messages of corosync and Pacemaker, and of systemd about them, on all nodes."""

import asyncio
from bisect import insort
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Final

from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.limits import MAX_LINES
from corotui.errors import AuthenticationError, CorotuiError, HostKeyError
from corotui.logs.journal import parse_journal, seconds_ahead
from corotui.logs.model import LogLine
from corotui.monitor.stream import start_command
from corotui.ssh.connections import Connections
from corotui.ssh.remote_script import with_functions
from corotui.ssh.shell import LineSession

MAX_LOG_LINES: Final = 2_000
"""The maximum number of lines in a MergedLog, for all nodes together."""
_INITIAL_LINES = 300  # existing lines that are read from each node at the start
_QUEUE_SIZE = 50  # lines that are buffered for the consumer of `follow_logs`
_RETRY_DELAY = 5.0  # seconds before reconnecting to a lost node
_MAX_RETRY_DELAY = 30.0  # the delay grows to this while a node sends no line, as one without a journal does
_END_OF_SETTINGS = "end-of-settings"

# stdin closes when the session ends. journalctl would not notice until its next line, so the script kills it.
# If journalctl exits first, the script ends too, so that a new session replaces it.
_SCRIPT = f"""
cib_settings
printf '\\n%s\\n' {_END_OF_SETTINGS}
export TZ=UTC
form=$(precise_form)
date +%s.%N
corosync_journal follow_journal -n {_INITIAL_LINES} -o "$form" \\
    _SYSTEMD_UNIT=pacemaker.service + UNIT=pacemaker.service _PID=1 + 2>/dev/null &
follower=$!
exec 3<&0
{{ while read -r _; do :; done; kill "$follower"; }} <&3 >/dev/null 2>&1 &
wait "$follower"
kill $! 2>/dev/null
#end"""


class MergedLog:
    """The most recent log lines of all nodes, sorted by time."""

    def __init__(self) -> None:
        self.lines: list[LogLine] = []
        """The log lines, oldest first."""

    def add(self, line: LogLine) -> None:
        """Insert a line in time order. Drop the oldest line if the log is full."""
        insort(self.lines, line, key=attrgetter("at"))
        if len(self.lines) > MAX_LOG_LINES:
            del self.lines[0]


async def follow_logs(connections: Connections, nodes_now: Callable[[], Sequence[str]]) -> AsyncGenerator[LogLine]:
    """Yield the recent log lines of all nodes and then every new line, until closed. Reconnects to lost nodes.

    `nodes_now` returns the current node names. A new node is followed as soon as another node logs that it joined.
    """
    lines: asyncio.Queue[LogLine] = asyncio.Queue(_QUEUE_SIZE)
    tasks: dict[str, asyncio.Task[None]] = {}
    try:
        while True:
            for name in nodes_now():
                if name not in tasks:
                    tasks[name] = asyncio.create_task(_follow(connections, name, lines))
            yield await lines.get()
    finally:
        for task in tasks.values():
            task.cancel()
        await asyncio.gather(*tasks.values(), return_exceptions=True)


async def _learn_secrets(session: LineSession) -> None:
    """Read the output of `cib_settings`, so that no log line is shown before its passwords are known."""
    settings: list[str] = []
    while (line := await session.read_line()) != _END_OF_SETTINGS and len(settings) < MAX_LINES:
        settings.append(line)
    remember_secrets("\n".join(settings))


async def _follow(connections: Connections, name: str, lines: asyncio.Queue[LogLine]) -> None:
    last = 0.0
    delay = _RETRY_DELAY
    while True:
        try:
            shell = await connections.shell(name)
            async with shell.session(start_command(), privileged=True) as session:
                await session.write_line(with_functions(_SCRIPT))
                await _learn_secrets(session)
                ahead = seconds_ahead(await session.read_line())
                known = last
                while True:
                    for line in parse_journal(name, await session.read_line(), ahead=ahead):
                        # each session measures the clock offset again, so times vary slightly
                        if line.at > known + 0.001:
                            last = line.at
                            delay = _RETRY_DELAY
                            await lines.put(line)
        except AuthenticationError, HostKeyError:
            await _wait_for_login(connections, name)
        except CorotuiError:
            pass
        await asyncio.sleep(delay)
        delay = min(2 * delay, _MAX_RETRY_DELAY)


async def _wait_for_login(connections: Connections, name: str) -> None:
    """Wait until another task has logged in. `watch` reports and retries a refused login; more would lock accounts."""
    with suppress(KeyError):  # the node has been removed
        while isinstance(connections.current_shell(name), CorotuiError):  # noqa: ASYNC110 - a login has no event
            await asyncio.sleep(_RETRY_DELAY)
