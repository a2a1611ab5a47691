"""Checks that a start or restart of corosync had an effect, because the exit code of the command does not show that.

An init script prints "[ OK ]" and starts nothing if `pidof corosync` finds any process, such as the `corosync -v` of a
monitoring tool (init/generic.in, 1.4.2). Debian's script also exits with 0 if /etc/default/corosync has START=no.
"""

import time
from enum import Enum, auto

from corotui.cluster.text import parse_int
from corotui.errors import WorkError
from corotui.ssh.fanout import attempts
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

ANSWER_LIMIT = 90.0
"""The timeout for the first answer, in seconds. corosync does not answer while a new membership synchronizes."""
_FORK_LIMIT = 1.0  # seconds; a unit of Type=simple counts as started before its program runs
_PAUSE = 0.25
_AGE_MARGIN = 0.5  # seconds
_TICKS = 100  # per second, in /proc

NOT_RUNNING_CODE = 3
# The age is the difference between two start times (field 22 in proc(5)). /proc/uptime may be virtual in a container.
_STARTED = RemoteScript(
    f"""\
start_ticks() {{ read -r line <"$PROC/$1/stat" && set -- ${{line##*) }} && echo "${{20}}"; }}
set -- $(daemon_pids corosync)
[ -n "$1" ] || exit {NOT_RUNNING_CODE}
now=$(start_ticks self) since=$(start_ticks "$1")
[ -z "$now" ] || [ -z "$since" ] || echo $((now - since))
answers() {{ limit 5 "$@" </dev/null >/dev/null 2>&1; }}
answers corosync-cmapctl || answers corosync-objctl -a || answers corosync-cfgtool -s || exit 1
""",
    name="started",
    reuse_shell=True,
)
"""Script that prints the daemon's age in clock ticks, and exits with 0 if the daemon answers one of its tools."""


class StartResult(Enum):
    """The state of corosync after its start command has reported success."""

    ANSWERS = auto()
    NOT_RUNNING = auto()
    NOT_RESTARTED = auto()
    """The daemon is older than the command."""
    SILENT = auto()
    """No query has succeeded within ANSWER_LIMIT."""


class StartWithoutEffectError(WorkError):
    """The command `line` has reported success, but no new daemon answers."""

    def __init__(self, result: StartResult, line: str, *, node: str) -> None:
        if result is StartResult.NOT_RUNNING:
            what = f"corosync is not running, although `{line}` reported success"
        elif result is StartResult.NOT_RESTARTED:
            what = f"corosync was not restarted, although `{line}` reported success"
        else:
            what = f"corosync did not answer a query within {ANSWER_LIMIT:g} s after `{line}`"
        super().__init__(what, node=node, changed="")
        self.result = result


async def wait_for_answer(shell: Shell, restarted_at: float | None) -> StartResult:
    """Wait until corosync answers, or until it is clear that it will not. Raises the errors of `Shell.run`.

    `restarted_at` is the `time.monotonic()` before a restart, or None if an older daemon is acceptable.
    """
    began = time.monotonic()
    async for _ in attempts(ANSWER_LIMIT, _PAUSE):
        result = await _STARTED.run(shell)
        now = time.monotonic()
        if result.exit_code == NOT_RUNNING_CODE and now - began >= _FORK_LIMIT:
            return StartResult.NOT_RUNNING
        ticks = parse_int(result.text.strip())
        if restarted_at is not None and ticks is not None and ticks / _TICKS > now - restarted_at + _AGE_MARGIN:
            return StartResult.NOT_RESTARTED
        if result.ok:
            return StartResult.ANSWERS
    return StartResult.SILENT
