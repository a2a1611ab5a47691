"""The reports of one node, each as soon as something changed there.

For that the node runs a command that reads a shell script (node_part.sh) from its stdin, up to "#end". The script
answers "ready", or says what is missing on the node. Then it sends lines:

    changed              the node's report has to be fetched again
    STATISTIC VALUE      "stats.srp.mcast_retx 7"; a line of another kind follows the last statistic at once
    late MILLISECONDS    the token did not come for so long
    clock SECONDS        the node's clock was set forwards, or back (-)
    beat                 a sign of life

corotui sends a line from time to time, so that the node knows that somebody still listens. After LEASE seconds without
such a line the script ends.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Final

from corotui.cluster.events import Purpose
from corotui.errors import AFTER_SILENCE, CommandError, NodeUnreachableError
from corotui.ring.node_report import KnetCounters, NodeReport, knet_counters
from corotui.ring.query import fetch_report
from corotui.ring.tools import parse_int
from corotui.ssh.remote_script import read_script, reading_command, with_functions
from corotui.ssh.shell import LineSession, Shell

BEAT: Final = 6
"""Seconds between two signs of life of a node. ssh itself would ask for one only after a longer silence."""
SAMPLE: Final = 12
"""Seconds between two samples of the statistics. One costs a node of a ring of 16 about 0.05 s of CPU."""
LEASE: Final = 120
"""Seconds after which a node's script ends if nobody listens: sshd may not notice that its network is lost."""


def start_command() -> str:
    """Returns the command that reads and runs the script on a node."""
    return reading_command("corotui-ring")


@cache
def node_part() -> str:
    """Returns the script, with its settings, that the command reads."""
    settings = f"beat={BEAT}\nrest={SAMPLE // BEAT}\nlease={LEASE // BEAT}\n"
    text = read_script("corotui.ring", "node_part.sh")
    return f"{settings}{with_functions(text)}\n#end"


_PATIENCE = 2.5 * BEAT  # seconds without a line after which a node counts as lost
_TOGETHER = 0.3  # seconds within which all changes of one cause come, such as those of a reload
_START = 10.0  # seconds until the script has to say "ready"
_LINES_PER_ANSWER = LEASE // BEAT // 3  # lines from the node for each line to it: three answers in each lease
_STATISTIC = re.compile(r"(stats\.[a-z0-9._]{1,80}) (\d{1,20})", re.ASCII)


async def pushed_reports(shell: Shell, first: NodeReport) -> AsyncGenerator[NodeReport, None]:
    """Yields the node's report after each change, and with the same content when the node gives a sign of life.

    `first`: the node's report so far. Ends if the node cannot tell changes: at once with 1.4 or if a tool is missing,
    later if the script ends there. Raises what `Shell.session` and `Shell.run` raise, and NodeUnreachableError for a
    node that falls silent.
    """
    with suppress(CommandError):  # the script has ended on the node
        async with shell.session(start_command(), privileged=True) as session:
            await session.write_line(node_part())
            try:
                async with asyncio.timeout(_START):
                    if await session.read_line() != "ready":
                        return
            except TimeoutError:
                return
            told = _Told(first)
            tasks = [asyncio.create_task(told.listen(session)), asyncio.create_task(told.ask(shell))]
            try:
                while True:
                    yield await told.next_report()
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)


class _Told:
    """What a node has told: its last report, and the lines that it has sent since."""

    def __init__(self, report: NodeReport) -> None:
        self._report = report
        self._figures: dict[str, str] = {}  # statistics that are newer than the report, by key
        self._pings: KnetCounters = {}  # the counters of the last sample
        self._changed = asyncio.Event()
        self._news = asyncio.Event()
        self._end: Exception | None = None

    async def next_report(self) -> NodeReport:
        """Returns the report once the node has said something. Raises what ended the session."""
        await self._news.wait()
        self._news.clear()
        if self._end is not None:
            raise self._end
        stats = self._report.stats
        known = {
            key: value
            for key, value in self._figures.items()
            if not key.startswith("stats.knet.") or f"{key.rpartition('.')[0]}.connected" in stats
        }
        return replace(self._report, taken_at=time.time(), stats={**stats, **known})

    async def ask(self, shell: Shell) -> None:
        """Fetches the report after each change."""
        try:
            while True:
                await self._changed.wait()
                await asyncio.sleep(_TOGETHER)
                self._changed.clear()
                self._figures.clear()
                report = await fetch_report(shell, Purpose.POLL)
                told = self._report
                self._report = replace(
                    report,
                    late_token=told.late_token,
                    clock_jump=told.clock_jump,
                    is_outdated=self._changed.is_set(),
                )
                self._news.set()
        except Exception as error:  # raised where it is waited for
            self._finish(error)

    async def listen(self, session: LineSession) -> None:
        """Reads lines until the session ends. Answers some of them, to show the node that somebody listens."""
        count = 0
        try:
            while True:
                count += 1
                async with asyncio.timeout(_PATIENCE):
                    self._take(await session.read_line())
                    if count % _LINES_PER_ANSWER == 0:
                        await session.write_line("")
        except TimeoutError:
            what = f"it has said nothing for {_PATIENCE:.0f} s"
            self._finish(NodeUnreachableError(what, node=self._report.node, stage="run", next_step=AFTER_SILENCE))
        except Exception as error:  # raised where it is waited for
            self._finish(error)

    def _finish(self, error: Exception) -> None:
        self._end = self._end or error
        self._news.set()

    def _take(self, line: str) -> None:
        if match := _STATISTIC.fullmatch(line):
            self._figures[match[1]] = match[2]
            return
        word, _, rest = line.partition(" ")
        if word == "changed":
            self._report = replace(self._report, is_outdated=True)
            self._changed.set()
        elif word == "late" and (number := parse_int(rest)):
            self._report = replace(self._report, late_token=(time.time(), number / 1000))
        elif word == "clock" and (number := parse_int(rest)):
            self._report = replace(self._report, clock_jump=(time.time(), float(number)))
        else:
            self._count_losses()
        self._news.set()

    def _count_losses(self) -> None:
        """Adds the share of pings without an answer since the last sample.

        A single missing answer may still be on its way, so it does not count as lost.
        """
        counted = {ends: each for ends, each in knet_counters(self._figures).items() if "tx_ping_packets" in each}
        for (peer, link), now in counted.items():
            before = self._pings.get((peer, link), now)
            sent = now["tx_ping_packets"] - before["tx_ping_packets"]
            answered = now.get("rx_pong_packets", 0) - before.get("rx_pong_packets", 0)
            if sent:
                lost = 100 * (sent - answered) // sent if sent - answered > 1 else 0
                self._figures[f"stats.knet.node{peer}.link{link}.loss"] = str(lost)
        self._pings = {**self._pings, **counted}
