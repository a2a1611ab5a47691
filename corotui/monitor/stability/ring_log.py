"""Reads what corosync has logged about the ring on one node. The time does not depend on the size of the journal."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.text import lines_of
from corotui.errors import CorotuiError
from corotui.monitor.journal_lines import parse_journal
from corotui.monitor.model import LoggedLine
from corotui.monitor.stability.model import RECENT
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import JOURNAL, LogEvent, LogLine
from corotui.stack.logs.parser import parse_events, phrases_of

_KINDS = (
    *(LogKind.TOKEN_LOST, LogKind.TOKEN_LATE, LogKind.PAUSE, LogKind.LINK_DOWN, LogKind.LINK_UP, LogKind.RETRANSMIT),
    *(LogKind.MEMBERSHIP, LogKind.COROSYNC_STOPPING, LogKind.CONFIG_RELOAD, LogKind.FAILOVER_TEST),
    LogKind.COROSYNC_STARTED,
)
_RECENT_LIMITS = ("5000", "2")  # the entries and the seconds for the last hour; `status` waits for them
_LIMITS = ("50000", "15")
_COPY = 0.1  # seconds within which the journal gets a message twice, from syslog and from stderr

# The newest entries come first, so an output that ends early is still complete for a shorter period. Single
# retransmissions are normal, so only the fifth within 10 s is printed. The node's clock may differ, so it gets an age.
_SCRIPT = RemoteScript(
    r"""
export TZ=UTC
[ -d /run/systemd/system ] || exit 0
form=$(precise_form)
printf 'first '
limit "$4" journalctl -q --no-pager -o "$form" _PID=1 2>/dev/null | head -n 1
echo
{
    limit "$4" journalctl -q --no-pager -o "$form" --since="-$2s" -r -n "$3" \
        SYSLOG_IDENTIFIER=corosync SYSLOG_IDENTIFIER=corotui _UID=0 2>/dev/null || echo failed
} | awk -v most="$3" -v phrases="$phrases" '
    BEGIN { count = split(phrases, phrase, "|") }
    $0 == "failed" { failed = 1; exit }
    !/^[0-9A-Z]/ { next }
    { last = $0 }
    /Retransmit List/ && ++burst[$1 ~ /^[0-9]/ ? substr($1, 1, 9) : $2 substr($3, 1, 7)] != 5 { next }
    { for (i = 1; i <= count; i++) if (index($0, phrase[i])) { print; kept++; break } }
    kept >= 2000 { failed = 1; exit }
    END { print (failed || NR >= most ? "cut " last : "complete") }'
read -r up _ <"$PROC/uptime"
echo "clock $(date +%s.%N) $up"
""",
    name="ring-log",
    reuse_shell=True,
)


@dataclass(frozen=True, slots=True)
class NodeLog:
    """The events in one node's journal. `since` and `until` bound the period for which none is missing."""

    node: str
    since: float
    until: float
    events: tuple[LogEvent, ...] = ()
    booted_at: float | None = None
    ahead: float = 0.0

    def continued(self, newer: NodeLog, oldest: float) -> NodeLog:
        """Return both logs as one, back to `oldest`. A journal in memory has lost its lines after a reboot."""
        first = newer.events[0].line.at if newer.events else float("inf")
        earlier = [event for event in self.events if event.at >= oldest and event.line.at < first]
        since = min(self.since, newer.since) if newer.since <= self.until or newer.has_booted(self) else newer.since
        return replace(newer, since=max(since, oldest), events=(*earlier, *newer.events))

    def has_booted(self, earlier: NodeLog) -> bool:
        return self.booted_at is not None and self.booted_at > earlier.until


@cache
def _phrases() -> str:
    return f"phrases={command('|'.join(phrases_of(_KINDS, ('corosync', 'corotui'))))}\n"


async def read_ring_log(shell: Shell, age: float, purpose: Purpose = Purpose.WORK) -> NodeLog | None:
    """Return the node's events of the last `age` seconds, or None if its journal cannot be read."""
    began = time.time()
    limits = _RECENT_LIMITS if age <= RECENT else _LIMITS
    try:
        result = await _SCRIPT.run(shell, f"{age:.0f}", *limits, purpose=purpose, head=_phrases(), timeout=40)
    except CorotuiError:
        return None
    return parse_ring_log(shell.node, result.text, age, began, time.time())


def parse_ring_log(node: str, text: str, age: float, began: float, ended: float) -> NodeLog | None:
    """Parse the script's output. `began` and `ended` are the times of the request and of the response. Pure."""
    marked = {word: rest for word, _, rest in (line.partition(" ") for line in lines_of(text))}
    clock = re.fullmatch(r"(\d{1,12}(?:\.\d{1,9})?)\S* (\d{1,12}(?:\.\d+)?)", marked.get("clock", ""), re.ASCII)
    # A user without access to the journal sees no line of systemd.
    first = parse_journal(node, marked.get("first", ""), ahead=0.0)
    cut = parse_journal(node, marked.get("cut", ""), ahead=0.0)
    if clock is None or not first or not (cut or "complete" in marked):
        return None
    now = float(clock[1])
    # The times of synchronized clocks are more exact than this estimate.
    ahead = 0.0 if began - 0.5 <= now <= ended + 0.5 else now - ended
    since = max(now - age, *(line.at for line in (*first, *cut)))
    lines = sorted(parse_journal(node, text, ahead=0.0), key=lambda line: line.at)
    events = (replace(event, clock_offset=ahead) for event in _distinct_events(lines))
    return NodeLog(node, since - ahead, now - ahead, tuple(events), now - ahead - float(clock[2]), ahead)


def _distinct_events(lines: Iterable[LoggedLine]) -> Iterator[LogEvent]:
    seen: dict[object, float] = {}
    for event in parse_events(LogLine(line.at, line.node, line.program, line.text, source=JOURNAL) for line in lines):
        key = (event.kind, event.node_id, event.link, event.ring)
        if event.kind in _KINDS and event.line.at - seen.get(key, 0.0) > _COPY:
            seen[key] = event.line.at
            yield event
