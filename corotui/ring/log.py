"""What corosync logs on the nodes, and systemd about it, while it happens."""

from __future__ import annotations

import asyncio
from bisect import insort
from collections.abc import AsyncGenerator, Callable, Sequence
from operator import attrgetter
from typing import Final

from corotui.errors import AuthenticationError, CorotuiError, HostKeyError
from corotui.ring.history.fill import parse_journal, seconds_ahead
from corotui.ring.model import LoggedLine
from corotui.ring.stream import start_command
from corotui.ssh.connections import Connections
from corotui.ssh.remote_script import with_functions

KEPT: Final = 2_000
"""How many lines a MergedLog keeps, of all nodes together."""
_FIRST = 300  # earlier lines of a node that are read at first
_AT_ONCE = 50  # lines that may wait for the reader of `follow_logs`
_PAUSE = 5.0  # seconds until a node that was lost is asked again

# stdin ends with the session. journalctl would notice that only with its next line, so the script ends it.
_SCRIPT = f"""
date +%s.%N
corosync_journal exec journalctl -q -f -n {_FIRST} -o short-unix 2>/dev/null &
while read -r _; do :; done
kill $!
#end"""


class MergedLog:
    """The newest lines of all nodes on one time axis."""

    def __init__(self) -> None:
        self.lines: list[LoggedLine] = []
        """Oldest first."""

    def add(self, line: LoggedLine) -> None:
        """Puts a line where its time belongs. Drops the oldest line if there are too many."""
        insort(self.lines, line, key=attrgetter("at"))
        if len(self.lines) > KEPT:
            del self.lines[0]


async def follow_logs(
    connections: Connections, nodes_now: Callable[[], Sequence[str]]
) -> AsyncGenerator[LoggedLine, None]:
    """Yields the last lines of all nodes, and each new one, until it is closed. Lost nodes are asked again.

    `nodes_now` returns the names of the nodes. A node that joins is followed as soon as another node logs that.
    """
    lines: asyncio.Queue[LoggedLine] = asyncio.Queue(_AT_ONCE)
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


async def _follow(connections: Connections, name: str, lines: asyncio.Queue[LoggedLine]) -> None:
    last = 0.0
    while True:
        try:
            shell = await connections.shell(name)
            async with shell.session(start_command(), privileged=True) as session:
                await session.write_line(with_functions(_SCRIPT))
                ahead = seconds_ahead(await session.read_line())
                known = last
                while True:
                    for line in parse_journal(name, await session.read_line(), ahead=ahead):
                        if line.at > known + 0.001:  # each session compares the clocks anew, so a line's time differs
                            last = line.at
                            await lines.put(line)
        except (AuthenticationError, HostKeyError):
            return  # `watch` reports this error; repeated refused logins lock accounts
        except CorotuiError:
            pass
        await asyncio.sleep(_PAUSE)
