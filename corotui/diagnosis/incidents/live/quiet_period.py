"""A quick test of whether a search for incidents can find a failure. It reads only the lines that can begin one.

Whatever the test cannot read makes the period not quiet. So it names no gap; the search that follows does that. It
reads only the journals, and misses a fencing whose lines were deleted from the middle of all of them.
"""

from collections.abc import Sequence

from corotui.cluster.commands import command
from corotui.cluster.text import lines_of
from corotui.errors import CorotuiError
from corotui.logs.journal import parse_journal
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.logs.parser import PROGRAMS, parse_events, phrases_of
from corotui.past.episodes.signals import SIGNAL_KINDS, Signal, signal_of
from corotui.past.resources import FAILURE_KINDS, new_failures, resource_types
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

MARGIN = 3600
"""Seconds that are read before a period, to find the beginning of an incident."""
_BOOT = "Journal started"
_END = "end of the journal"
_NEW_MACHINE = "new"
_OLDER_LINES = "older"
_KINDS = {*SIGNAL_KINDS, *FAILURE_KINDS, LogKind.COROSYNC_SKIPPED}
PHRASES = (*phrases_of(_KINDS), _BOOT, _END)
"""A node sends only the lines that have one of these."""

# The caller sets `phrases` and `matches`. The first line says why the journal has the whole period. Without the last
# line, a tool has failed. Any user can log with a daemon's tag, but such a line only causes a search. Beside
# a journal in memory, the search also reads pacemaker.log, which matters if Pacemaker logs only there.
_SCRIPT = RemoteScript(
    f"""\
age=$2
[ -d /run/systemd/system ] && [ -O / ] || exit 1
for file in /var/log/journal/*/*.journal; do break; done
[ -e "$file" ] || ! grep -qs '^PCMK_logfacility=.*none' /etc/default/pacemaker /etc/sysconfig/pacemaker || exit 1
if [ -e "$file" ] && [ -n "$(limit 2 find /etc/machine-id -mmin "-$((age / 60))")" ]; then
    echo {_NEW_MACHINE}
elif [ -n "$(journal_entries 2 -n 1 --until="-${{age}}s")" ]; then
    echo {_OLDER_LINES}
else
    exit 1
fi
{{ journal_entries 5 -o short-unix --since="-${{age}}s" $matches && echo "{_END}"; }} |
    grep -aF -e "$phrases"
""",
    timeout=8.0,
    limit=256 << 10,
    name="quiet",
    reuse_shell=True,
)


async def is_quiet(shells: Shells, period: float) -> bool:
    """True if the journal of each node has the last `period` seconds, and no sign of a failure in them."""
    phrases = "\n".join(PHRASES)
    programs = [program for program in PROGRAMS if phrases_of(_KINDS, (program,))]
    matches = " ".join(f"SYSLOG_IDENTIFIER={program}" for program in (*programs, "systemd-journald"))
    variables = f"phrases={command(phrases)}\nmatches={command(matches)}\n"

    async def read(shell: Shell) -> str:
        result = await _SCRIPT.run(shell, f"{period + MARGIN:.0f}", head=variables)
        return result.text if result.ok and not result.truncated else ""

    for node, output in (await on_nodes(shells, read)).by_node.items():
        if isinstance(output, CorotuiError) or not shows_quiet_period(node, output):
            return False
    return True


def shows_quiet_period(node: str, output: str) -> bool:
    """True if the output of the script is complete, and has no failure and no reboot. Pure."""
    texts = lines_of(output)
    if len(texts) < 2 or texts[0] not in (_NEW_MACHINE, _OLDER_LINES) or texts[-1] != _END:
        return False
    lines = parse_journal(node, output)
    boots = sum(line.text == _BOOT for line in lines)
    first_boots = 1 if texts[0] == _NEW_MACHINE else 0
    if boots != first_boots:
        return False
    return not may_show_failure(parse_events(lines))


def may_show_failure(events: Sequence[LogEvent]) -> bool:
    """False if the events of a node have at most orderly stops, and starts that have not been skipped. Pure."""
    for event in events:
        if event.kind is LogKind.COROSYNC_SKIPPED or signal_of(event) not in (None, Signal.STOP):
            return True
    return bool(new_failures(events, resource_types(events)))
