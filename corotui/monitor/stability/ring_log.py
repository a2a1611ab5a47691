"""Reads one node's lines about corosync, fencings and restarts. The journal's size does not affect the time."""

import re
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.text import lines_of, parse_int
from corotui.errors import CorotuiError
from corotui.logs.journal import parse_journal
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.parser import parse_events, phrases_of
from corotui.past.ring.lines import EXPLAINING_KINDS
from corotui.past.ring.model import RECENT
from corotui.past.ring.node_log import NodeLog
from corotui.past.ring.restart_loops import DAEMON_KINDS
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell

_KINDS = (
    *(LogKind.TOKEN_LOST, LogKind.TOKEN_LATE, LogKind.PAUSE, LogKind.LINK_DOWN, LogKind.LINK_UP, LogKind.RETRANSMIT),
    *(LogKind.MEMBERSHIP, LogKind.COROSYNC_STOPPING, LogKind.CONFIG_RELOAD, LogKind.FAILOVER_TEST),
    *(LogKind.COROSYNC_STARTED, LogKind.QUORUM_LOST, LogKind.QUORUM_GAINED, LogKind.LEAVE_MISSING),
    *EXPLAINING_KINDS,
)
_RECENT_LIMITS = ("5000", "2")  # the entries and the seconds for the last hour; `status` waits for them
_LIMITS = ("50000", "15")
_FIRST_MEMBERSHIP = 60.0  # seconds within which a starting corosync has formed a membership of its own
_COPY = 0.1  # seconds within which the journal gets a message twice, from syslog and from stderr

_PHRASES = "|".join(phrases_of((*_KINDS, *DAEMON_KINDS), ("corosync", "corotui", "pacemaker-fenced", "systemd")))
_UNIT = "corosync.service"
_BOOTED = "f77379a8490b408bbe5f6940505a777b"  # the ID of "Journal started"
_SHUT_DOWN = "Journal stopped"  # journald's last line
_SUPPRESSED = "a596d6fe7bfa4994828e72309e95d61e"  # the ID of "Suppressed N messages" in systemd's catalog

# The newest entries come first, so an output that ends early is still complete for a shorter period. Single
# retransmissions are normal, so only the fifth within 10 s is printed. The node's clock may differ, so it gets an age.
# If the period has no membership, an older one shows that corosync's lines reach the journal. After a reboot,
# the last line of the previous boot shows whether the machine was reset.
RING_LOG_FUNCTION = rf"""
ring_log() (
    export TZ=UTC
    [ -d /run/systemd/system ] || exit 0
    form=$(precise_form)
    first=$(journal_entries "$3" -o "$form" _PID=1 | head -n 1)
    [ -n "$first" ] || journal_responds
    printf 'first %s\n' "$first"
    {{
        accepting 124 newest_first "$2" journal_entries "$3" -o "$form" --since="-$1s" \
            SYSLOG_IDENTIFIER=corosync SYSLOG_IDENTIFIER=corotui _UID=0 \
            SYSLOG_IDENTIFIER=pacemaker-fenced SYSLOG_IDENTIFIER=stonith-ng \
            + MESSAGE_ID={_SUPPRESSED} MESSAGE_ID={_BOOTED} _TRANSPORT=driver \
            + _PID=1 UNIT={_UNIT} UNIT=pacemaker.service || echo failed
    }} | awk -v most="$2" -v first="${{first%% *}}" -v phrases={command(_PHRASES)} '
        BEGIN {{ count = split(phrases, phrase, "|") }}
        $0 == "failed" {{ failed = 1; exit }}
        !/^[0-9A-Z]/ {{ next }}
        {{ last = $0 }}
        / systemd-journal[^ ]*: Suppressed .*corosync/ {{ print; next }}
        /Retransmit List/ && ++burst[$1 ~ /^[0-9]/ ? substr($1, 1, 9) : $2 substr($3, 1, 7)] != 5 {{ next }}
        /new membership/ {{ formed = 1 }}
        /: Journal started/ && ($1 !~ /^[0-9]/ || $1 - first > 5) {{ rebooted = 1 }}
        {{ for (i = 1; i <= count; i++) if (index($0, phrase[i])) {{ print; kept++; break }} }}
        kept >= 2000 {{ failed = 1; exit }}
        END {{
            print (failed || NR >= most ? "cut " last : "complete")
            exit formed && rebooted ? 2 : formed || failed
        }}'
    case $? in
    2)
        printf 'ended '
        accepting "any 124" journal_entries 1 -o "$form" -b -1 -n 1 2>/dev/null | head -n 1
        echo ;;
    0)
        printf 'older '
        {{ accepting 124 journal_entries 1 -o "$form" -r SYSLOG_IDENTIFIER=corosync _UID=0 ||
            echo failed; }} | grep -m 1 -e 'new membership' -e '^failed$' || date -r /run/corosync.pid +%s 2>/dev/null
        echo ;;
    esac
    read -r up _ <"$PROC/uptime"
    echo "clock $(date +%s.%N) $up"
)
"""
READ_RECENT = f"ring_log {RECENT:.0f} {' '.join(_RECENT_LIMITS)}"
"""The call of `RING_LOG_FUNCTION` for the last hour. `parse_ring_log` reads its output."""
_SCRIPT = RemoteScript(
    with_basics_check(f'{RING_LOG_FUNCTION}ring_log "$2" "$3" "$4"\n'),
    name="ring-log",
    reuse_shell=True,
)


async def read_ring_log(shell: Shell, age: float, purpose: Purpose = Purpose.WORK) -> NodeLog | None:
    """Return the node's events of the last `age` seconds, or None if its journal cannot be read."""
    began = time.time()
    limits = _RECENT_LIMITS if age <= RECENT else _LIMITS
    try:
        result = await _SCRIPT.query(shell, Topic.LOGS, f"{age:.0f}", *limits, purpose=purpose, timeout=40)
    except CorotuiError:
        return None
    return None if result.gaps else parse_ring_log(shell.node, result.output.text, age, began, time.time())


def parse_ring_log(node: str, text: str, age: float, began: float, ended: float) -> NodeLog | None:
    """Parse the script's output. `began` and `ended` are the times of the request and of the response. Pure."""
    marked = {word: rest for word, _, rest in (line.partition(" ") for line in lines_of(text))}
    clock = re.fullmatch(r"(\d{1,12}(?:\.\d{1,9})?)\S* (\d{1,12}(?:\.\d+)?)", marked.get("clock", ""), re.ASCII)
    # A user without access to the journal sees no line of systemd.
    first = parse_journal(node, marked.get("first", ""))
    cut = parse_journal(node, marked.get("cut", ""))
    if clock is None or not first or not (cut or "complete" in marked):
        return None
    now = float(clock[1])
    # The times of synchronized clocks are more exact than this estimate.
    ahead = 0.0 if began - 0.5 <= now <= ended + 0.5 else now - ended
    since = max(now - age, *(line.at for line in (*first, *cut)))
    lines = sorted(parse_journal(node, text), key=lambda line: line.at)
    events = tuple(replace(event, clock_offset=ahead) for event in _distinct_events(lines))
    older = _distinct_events(parse_journal(node, marked.get("older", "")))
    started_at = parse_int(marked.get("older"))
    ended_with = parse_journal(node, marked.get("ended", ""), ahead=ahead)
    was_reset = bool(ended_with) and ended_with[0].text != _SHUT_DOWN
    return NodeLog(
        node,
        since - ahead,
        now - ahead,
        events,
        booted_at=now - ahead - float(clock[2]),
        ahead=ahead,
        suppressed=tuple(line.at - ahead for line in lines if line.program.startswith("systemd-journal")),
        older_ring=older[0].ring if older else "",
        is_silent=started_at is not None and first[0].at < started_at < now - _FIRST_MEMBERSHIP,
        reset_after=ended_with[0].at if was_reset else None,
        daemon_events=tuple(replace(event, clock_offset=ahead) for event in _daemon_events(lines)),
    )


def journal_log(node: str, lines: Sequence[LogLine], until: float, ahead: float) -> NodeLog | None:
    """Return the log that the newest lines of a journal give, or None without a line. Their times are the node's."""
    if not lines:
        return None
    events = tuple(replace(event, clock_offset=ahead) for event in _distinct_events(lines))
    return NodeLog(node, lines[0].at - ahead, until, events, ahead=ahead)


def _daemon_events(lines: Iterable[LogLine]) -> list[LogEvent]:
    events = parse_events(line for line in lines if line.program in ("systemd", "corotui"))
    return [event for event in events if event.kind in DAEMON_KINDS]


def _distinct_events(lines: Iterable[LogLine]) -> list[LogEvent]:
    """Return the events without the journal's copies, and without the start that `corosync -t` logs."""
    seen: dict[object, float] = {}
    events = []
    for event in parse_events(lines):
        key = (event.kind, event.node_id, event.link, event.ring, event.target, event.client)
        if event.kind is LogKind.UNIT_DIED and event.unit != _UNIT:
            continue
        if event.kind in _KINDS and event.line.at - seen.get(key, 0.0) > _COPY:
            seen[key] = event.line.at
            events.append(event)
    daemons = {event.line.pid for event in events if event.kind is not LogKind.COROSYNC_STARTED}
    return [event for event in events if event.line.pid in daemons]
