"""Stream the reports of one node as changes happen.

The node runs a command that reads a shell script (node_part.sh) from stdin, up to "#end". The script prints "ready",
or what is missing on the node. Then it sends these lines:

    changed              the node's report must be fetched again
    STATISTIC VALUE      "stats.srp.mcast_retx 7"; a line of another kind immediately follows the last statistic
    log:MESSAGE          corosync has logged a message that may be about a link, a pause or the token
    load WAIT STEAL CPU MEMORY IO   the figures of `NodeLoad` since the last heartbeat; "-" if one is unknown
    pacemaker            Pacemaker has logged a decision or an action, so its status must be fetched again
    clock SECONDS        the node's clock jumped forward, or back if negative
    beat                 a heartbeat

corotui periodically sends a keepalive line. The script exits after LEASE seconds without one.
"""

import asyncio
import re
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Final

from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic, has_read
from corotui.cluster.text import parse_int
from corotui.errors import UNRESPONSIVE_ADVICE, CommandError, NodeUnreachableError
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import grep_command, message_event
from corotui.monitor.node_report import KnetCounters, NodeReport, knet_counters, make_view
from corotui.monitor.query import fetch_report
from corotui.past.ring.model import NodeLoad
from corotui.patterns import regex
from corotui.ssh.remote_script import read_script, reading_command, with_functions
from corotui.ssh.shell import LineSession, Shell
from corotui.ssh.timeouts import AnswerTimeout

HEARTBEAT_SECONDS: Final = 6
"""Seconds between two heartbeats from a node. The SSH keepalive would take longer to detect a failure."""
SAMPLE: Final = 12
"""Seconds between two samples of the statistics. With 16 nodes, a sample costs each node about 0.05 s of CPU."""
LEASE: Final = 120
"""Seconds without a keepalive after which the monitoring script exits. sshd may not notice a network failure."""
REFRESH: Final = 60
"""Seconds after which a report is fetched again without a signal. A follower on the node can end or miss a change."""
_FOLLOWED_KINDS = (LogKind.LINK_DOWN, LogKind.LINK_UP, LogKind.PAUSE, LogKind.TOKEN_LATE, LogKind.TOKEN_LOST)


def start_command() -> str:
    """Return the command that reads the monitoring script from stdin and runs it on a node."""
    return reading_command("corotui-ring")


@cache
def node_part() -> str:
    """Return the monitoring script that runs on a node, including its settings."""
    settings = f"beat={HEARTBEAT_SECONDS}\nrest={SAMPLE // HEARTBEAT_SECONDS}\nlease={LEASE // HEARTBEAT_SECONDS}\n"
    settings += f'select_log() {{ {grep_command(_FOLLOWED_KINDS, ("corosync",))} "$@"; }}\n'
    text = read_script("corotui.monitor", "node_part.sh")
    return f"{settings}{with_functions(text)}\n#end"


_HEARTBEAT_TIMEOUT = 2.5 * HEARTBEAT_SECONDS  # seconds without a line after which a node counts as lost
_DEBOUNCE = 0.3  # seconds to wait for related changes, such as those of one reload
_START_TIMEOUT = 10.0  # seconds to wait for the script to print "ready"
_LINES_PER_KEEPALIVE = LEASE // HEARTBEAT_SECONDS // 3  # sends three keepalives per lease
_STATISTIC = regex(r"(stats\.[a-z0-9._]{1,80}) (\d{1,20})", re.ASCII)


async def pushed_reports(
    shell: Shell,
    first: NodeReport,
    on_pacemaker: Callable[[], None] = lambda: None,
    on_log: Callable[[], None] = lambda: None,
) -> AsyncGenerator[NodeReport]:
    """Yield the node's report after each change, and repeat the last report on each heartbeat.

    A report is repeated for at most `REFRESH` seconds. One in which a running daemon has failed is not repeated.

    `first` is the node's current report. `on_pacemaker` is called whenever Pacemaker is working on the node, and
    `on_log` whenever corosync logs a disturbance.

    The generator ends if the node cannot push changes: immediately with 1.4 or with a broken tool, or later if the
    script exits. Raises the errors of `Shell.session` and `Shell.run`, and NodeUnreachableError if the heartbeats stop.
    """
    if not _can_follow(first):
        return
    with suppress(CommandError):  # the script has ended on the node
        async with shell.session(start_command(), privileged=True) as session:
            await session.write_line(node_part())
            try:
                async with AnswerTimeout(_START_TIMEOUT):
                    if await session.read_line() != "ready":
                        return
            except TimeoutError:
                return
            stream = _NodeStream(first, on_pacemaker, on_log)
            tasks = [asyncio.create_task(stream.listen(session)), asyncio.create_task(stream.fetch_on_change(shell))]
            try:
                report = first
                while _can_follow(report):
                    report = await stream.next_report()
                    yield report
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)


def _can_follow(report: NodeReport) -> bool:
    """False if a tool has failed that would have to signal the next change, or whose statistics the signals update."""
    return has_read(report.gaps, Topic.QUORUM, Topic.SETTINGS, Topic.LINKS)


def _beats_until_refresh(report: NodeReport) -> int:
    """A daemon that answers again sends no signal, so a failed query is repeated with the next heartbeat."""
    view = make_view(report, {})
    if view.running and view.error:
        return 1
    return REFRESH // HEARTBEAT_SECONDS


def parse_load(text: str) -> NodeLoad | None:
    """Parse the figures of a "load" line. Never raises."""
    figures = [parse_int(word) for word in text.split()]
    if len(figures) != 5:
        return None
    wait, *shares = figures
    # Before corosync 3.1.9, the time of the last token has only 32 bits, so the wait grows by 2^32 ms every 50 days.
    seconds = None if wait is None else wait % 2**32 / 1000
    return NodeLoad(seconds, *(share if share is not None and 0 <= share <= 100 else None for share in shares))


class _NodeStream:
    """A node's last report, combined with the lines that the node has sent since."""

    def __init__(self, report: NodeReport, on_pacemaker: Callable[[], None], on_log: Callable[[], None]) -> None:
        self._report = report
        self._on_log = on_log
        self._on_pacemaker = on_pacemaker
        self._statistics: dict[str, str] = {}  # statistics that are newer than the report, by key
        self._pings: KnetCounters = {}  # the counters of the last sample
        self._beats_left: int | None = _beats_until_refresh(report)  # None during a query
        self._changed = asyncio.Event()
        self._updated = asyncio.Event()
        self._has_news = False  # whether more than heartbeats and samples have arrived since the last report
        self._end: Exception | None = None

    async def next_report(self) -> NodeReport:
        """Wait for an update from the node and return its report. Raises the error that ended the session."""
        await self._updated.wait()
        self._updated.clear()
        if self._end is not None:
            raise self._end
        stats = self._report.stats
        known = {
            key: value
            for key, value in self._statistics.items()
            if not key.startswith("stats.knet.") or f"{key.rpartition('.')[0]}.connected" in stats
        }
        is_routine = not self._has_news
        self._has_news = False
        return replace(self._report, taken_at=time.time(), stats={**stats, **known}, is_routine=is_routine)

    async def fetch_on_change(self, shell: Shell) -> None:
        """Fetch the node's report each time the node signals a change, or the report expires."""
        try:
            while True:
                await self._changed.wait()
                await asyncio.sleep(_DEBOUNCE)
                self._changed.clear()
                self._beats_left = None
                self._forget_statistics()
                report = await fetch_report(shell, Purpose.POLL)
                self._beats_left = _beats_until_refresh(report)
                previous = self._report
                self._report = replace(
                    report,
                    late_token=previous.late_token,
                    clock_jump=previous.clock_jump,
                    load=previous.load,
                    is_outdated=self._changed.is_set(),
                )
                self._has_news = True
                self._updated.set()
        except Exception as error:  # `next_report` raises it
            self._finish(error)

    def _forget_statistics(self) -> None:
        """A report has no packet loss, so the last one stays unless something has changed."""
        losses = {key: value for key, value in self._statistics.items() if key.endswith(".loss")}
        self._statistics = {} if self._report.is_outdated else losses

    def _count_beat(self) -> None:
        if self._beats_left is None:
            return
        self._beats_left -= 1
        if self._beats_left <= 0:
            self._changed.set()

    async def listen(self, session: LineSession) -> None:
        """Read the output of the node's monitoring script until the session ends, and send keepalives."""
        count = 0
        try:
            while True:
                async with AnswerTimeout(_HEARTBEAT_TIMEOUT):
                    line = await session.read_line()
                    self._handle_line(line)
                    if line.startswith("stats."):  # a sample has dozens of these lines
                        continue
                    count += 1
                    if count % _LINES_PER_KEEPALIVE == 0:
                        await session.write_line("")
        except TimeoutError:
            what = f"no heartbeat was received for {_HEARTBEAT_TIMEOUT:.0f} s"
            self._finish(NodeUnreachableError(what, node=self._report.node, stage="run", next_step=UNRESPONSIVE_ADVICE))
        except Exception as error:  # `next_report` raises it
            self._finish(error)

    def _finish(self, error: Exception) -> None:
        self._end = self._end or error
        self._updated.set()

    def _handle_line(self, line: str) -> None:
        if match := _STATISTIC.fullmatch(line):
            self._statistics[match[1]] = match[2]
            return
        if line == "pacemaker":
            self._on_pacemaker()
            return
        word, _, rest = line.partition(" ")
        if word == "load":  # a heartbeat follows
            self._report = replace(self._report, load=parse_load(rest))
            return
        if word == "changed":
            self._report = replace(self._report, is_outdated=True)
            self._changed.set()
        elif word.startswith("log:"):
            self._handle_message(line.removeprefix("log:"))
        elif word == "clock" and (number := parse_int(rest)):
            self._report = replace(self._report, clock_jump=(time.time(), float(number)))
        else:
            self._count_losses()
        if word == "beat":
            self._count_beat()
        else:
            self._has_news = True
        self._updated.set()

    def _handle_message(self, text: str) -> None:
        """Update the report from a log message, without a query. corosync's tools block while a membership forms."""
        event = message_event("corosync", text)
        if event is None:
            return
        self._on_log()
        if event.kind in (LogKind.LINK_DOWN, LogKind.LINK_UP) and event.node_id is not None:
            is_up = event.kind is LogKind.LINK_UP
            self._statistics[f"stats.knet.node{event.node_id}.link{event.link}.connected"] = str(int(is_up))
        elif event.kind is LogKind.PAUSE and event.stamp and event.seconds:
            self._statistics["stats.schedmiss.0.timestamp"] = event.stamp
            self._statistics["stats.schedmiss.0.delay"] = f"{event.seconds * 1000:.0f}"
        elif event.kind is LogKind.TOKEN_LATE and event.seconds:
            self._report = replace(self._report, late_token=(time.time(), event.seconds))

    def _count_losses(self) -> None:
        """Add the packet loss since the last sample to the statistics.

        A single missing reply may still be in transit, so it does not count as lost.
        """
        counted = {
            ends: counters
            for ends, counters in knet_counters(self._statistics).items()
            if "tx_ping_packets" in counters
        }
        for (peer, link), now in counted.items():
            before = self._pings.get((peer, link), now)
            sent = now["tx_ping_packets"] - before["tx_ping_packets"]
            answered = now.get("rx_pong_packets", 0) - before.get("rx_pong_packets", 0)
            if sent:
                lost = 100 * (sent - answered) // sent if sent - answered > 1 else 0
                self._statistics[f"stats.knet.node{peer}.link{link}.loss"] = str(lost)
        self._pings = {**self._pings, **counted}
