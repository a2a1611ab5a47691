"""Stops, starts, reloads and enables corosync and Pacemaker on one node, and reads the recent corosync log."""

import time
from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.phrasing import excerpt, format_list
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_DIR, CONF_PATH
from corotui.engine.nodes.node_plan import STARTS, STOPS, NodePlan, ServiceAction
from corotui.engine.nodes.started import StartResult, StartWithoutEffectError, wait_for_answer
from corotui.errors import CorotuiError, WorkError
from corotui.logs.errors.failure_logs import daemon_errors
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import lines_of_kind
from corotui.monitor import tools
from corotui.monitor.commands import HAS_REJOINED, RELOAD
from corotui.resets import query as stack_query
from corotui.resets.model import NodeStack
from corotui.ssh.fanout import attempts
from corotui.ssh.remote_script import (
    RECENT_LOG,
    WHILE_RUNNING,
    OutputSection,
    RemoteScript,
    text_seen,
)
from corotui.ssh.shell import CommandResult, Shell
from corotui.stack.facts import daemons

STOP_LIMIT = 1800.0
"""The timeout for stopping Pacemaker, in seconds. pacemaker.service waits 30 minutes for resources to stop."""
START_LIMIT = 120.0
"""The timeout for a node to rejoin Pacemaker, in seconds."""

_WAS_ENABLED = f"{CONF_DIR}/pacemaker.corotui-was-enabled"
_DISABLED_BY_COROTUI = f'[ -e {_WAS_ENABLED} ] && [ "$(systemctl is-enabled pacemaker)" = disabled ]'
DISABLE_PACEMAKER = f"""\
if [ "$(systemctl is-enabled pacemaker 2>/dev/null)" = enabled ]; then
  touch {_WAS_ENABLED} && systemctl disable pacemaker >&2 || exit 1
fi
"""
"""Shell code that disables Pacemaker at boot on a removed node, because Pacemaker would start corosync. A marker file
on the node records this, since the node may be added again from another directory."""
REENABLE_PACEMAKER = (
    f"if {_DISABLED_BY_COROTUI}; then systemctl enable pacemaker >&2 || exit 1; fi; rm -f {_WAS_ENABLED}; "
)
"""Shell code that enables Pacemaker again after DISABLE_PACEMAKER. Further commands can be appended."""

PACEMAKER_SECTIONS = f"""\
if {_DISABLED_BY_COROTUI}; then section pacemaker-disabled true; fi
{stack_query.SECTIONS}"""
"""Shell code that prints the output sections that `parse_pacemaker` needs besides `service` and `processes`."""

_NOTE_STOP = "timeout 3 logger -t corotui 'corotui step: stop {}' </dev/null >/dev/null 2>&1"
"""Shows `why` and the doctor that the next stop is corotui's; see logs/own_changes.py. It may fail."""
_NOTE_COROSYNC_STOP = _NOTE_STOP.format("corosync")

_STOP_PACEMAKER = RemoteScript(
    f"""\
{_NOTE_STOP.format("pacemaker")}
if [ -d /run/systemd/system ]; then systemctl stop pacemaker; else service pacemaker stop; fi </dev/null >&2
tries=0
while [ -n "$(daemon_pids pacemakerd)" ]; do
  [ $tries -lt 20 ] || [ "$(systemctl is-active pacemaker 2>/dev/null)" = deactivating ] || exit 1
  sleep 0.5
  tries=$((tries + 1))
done
""",
    timeout=STOP_LIMIT,
)
"""Script that stops Pacemaker, which first moves or stops its resources. Exits with 0 only if Pacemaker stopped.

The stop can outlast its command, for example if systemctl loses its connection to systemd.
"""


_START_PACEMAKER = RemoteScript(
    f"""\
not_started() {{
  now=$(date +%s)
  ! journal_responds || daemon_log $((now - 60)) $((now + 2)) pacemaker pacemakerd
  exit 1
}}
if [ -d /run/systemd/system ]; then systemctl start pacemaker; else service pacemaker start; fi </dev/null >&2 ||
  not_started
i=0 has_run=
while [ $i -lt "$1" ]; do
  if [ -n "$(daemon_pids pacemakerd)" ]; then
    has_run=yes
    if {HAS_REJOINED}; then exit 0; fi
  fi
  [ -n "$has_run" ] || [ $i -lt 10 ] || not_started
  sleep 1
  i=$((i + 1))
done
timeout 10 crm_mon -1 >/dev/null 2>&1 || exit 3
exit 2
""",
    timeout=START_LIMIT + 60,
)
"""Script that starts Pacemaker and waits up to the given seconds for the node to rejoin.

On timeout, it exits with 2, or with 3 if crm_mon fails, so that the node may have rejoined.
If the start fails, or no pacemakerd appears within 10 s, it prints the log of the last minute and exits with 1.
"""


_RUNS_PACEMAKER = RemoteScript('[ -n "$(daemon_pids pacemakerd)" ]\n', name="runs-pacemaker", reuse_shell=True)

# The kernel removes a lockspace shortly after its last user has left.
_LOCKSPACES = RemoteScript(
    """\
tries=0
while left=$(ls /sys/kernel/dlm 2>/dev/null) && [ -n "$left" ]; do
  [ $tries -lt "$2" ] || { echo "$left"; exit 1; }
  tries=$((tries + 1))
  sleep 1
done
""",
    name="lockspaces",
)
"""Script that waits up to the given seconds until no DLM lockspace is left. On timeout, it lists them and fails."""
LOCKSPACE_LIMIT = 10
"""How long DLM may take to remove its lockspaces after Pacemaker has stopped, in seconds."""


@dataclass(frozen=True, slots=True)
class PacemakerState:
    """The state of Pacemaker on one node."""

    running: bool = False
    follows: bool = False
    """True if Pacemaker has run on the node before, so it has to be started together with corosync."""
    can_start: bool = False
    """True if Pacemaker has run on the node before, is still installed, and is not masked."""
    resources: tuple[str, ...] = ()
    """The resources that Pacemaker runs on this node, excluding fence devices."""
    unmanaged: tuple[str, ...] = ()
    """Those of `resources` that Pacemaker does not manage. In maintenance mode, these are all."""
    seconds: float = 0.0
    """The duration of the slowest resource's last stop and start, or 0 if unknown or if a primary runs here."""
    can_detach: bool = False
    """True if the resources can keep running in maintenance mode while corosync restarts."""


def parse_pacemaker(sections: Mapping[str, OutputSection], stack: NodeStack) -> PacemakerState:
    """Return the state of Pacemaker, given the sections of a script and the stack that was parsed from them."""
    local = stack.resources
    has_primary = any(stack.pacemaker_name in resource.promoted for resource in local)
    return PacemakerState(
        running=stack.runs_pacemaker,
        follows=daemons.pacemaker_follows(text_seen(sections, "service")) or "pacemaker-disabled" in sections,
        can_start=daemons.pacemaker_can_start(text_seen(sections, "service")),
        resources=tuple(resource.name for resource in local),
        seconds=0.0 if has_primary else max((resource.seconds for resource in local), default=0.0),
        unmanaged=tuple(resource.name for resource in local if not resource.managed),
        can_detach=stack.status is not None and stack.status.can_detach,
    )


async def stop_pacemaker(shell: Shell, changed: str = "corosync on the node was not changed.") -> None:
    """Stop Pacemaker, which first moves or stops its resources. Raises WorkError with `changed` if it keeps running."""
    result = await _STOP_PACEMAKER.run(shell)
    if not result.ok:
        what = _with_error("Pacemaker did not stop", result)
        raise WorkError(what, node=shell.node, changed=changed)


async def runs_pacemaker(_: NodePlan, shell: Shell) -> bool:
    """True if Pacemaker is running on the node. Raises the errors of `Shell.run`, and CommandError."""
    result = await _RUNS_PACEMAKER.run(shell)
    if result.exit_code != 1:
        result.expect()
    return result.ok


async def require_no_lockspaces(_: NodePlan, shell: Shell) -> None:
    """Raise WorkError if a DLM lockspace remains. Stopping corosync would abandon it, which gets the node fenced."""
    result = await _LOCKSPACES.run(shell, str(LOCKSPACE_LIMIT))
    if not result.ok:
        names = format_list([excerpt(name, 64) for name in lines_of(result.text) if name], most=6)
        raise WorkError(
            f"Refused to stop corosync, because DLM lockspaces are still in use ({names}) and the node would be fenced",
            node=shell.node,
            changed="corosync on the node was not changed.",
            next_step="Unmount the cluster file systems and stop lvmlockd on the node. `dlm_tool ls` lists lockspaces.",
        )


class PacemakerStartError(WorkError):
    """Pacemaker did not start or rejoin on a node on which corosync is running."""


async def start_pacemaker(node: NodePlan, shell: Shell) -> None:
    """Start Pacemaker and wait until the node has rejoined, possibly in standby. Raises PacemakerStartError."""
    timeout = _START_PACEMAKER.timeout + node.start_delay  # systemd starts Pacemaker only after sbd's delay
    result = await _START_PACEMAKER.run(shell, str(int(START_LIMIT)), timeout=timeout)
    if not result.ok:
        if result.exit_code == 1:
            what = f"Pacemaker did not start (`{node.service_manager.command('start', 'pacemaker')}`)"
            if errors := daemon_errors(lines_of(result.text), "pacemaker"):
                what += f'. The last error was "{excerpt(errors[0].text.rstrip(". "), 200)}"'
        elif result.exit_code == 3:
            what = f"After {START_LIMIT:g} s, `crm_mon -1` still fails, so it is unknown whether the node has rejoined"
        else:
            what = f"The node did not join Pacemaker within {START_LIMIT:g} s"
        raise PacemakerStartError(what, node=shell.node, changed="corosync is running on the node.")


LIMIT = 120.0
"""The timeout for starting or restarting corosync, in seconds. systemd's own timeout is 90 s."""
_INIT_SCRIPT_TRIES = 4
"""How often an init script is run while it reports success and starts nothing. `started.py` has the reason."""
RELOAD_LIMIT = 20.0
"""The timeout for a reload and for all daemons to apply the new values, in seconds."""
_TRY_AGAIN = "CS_ERR_TRY_AGAIN"
_TRY_AGAIN_CODE = 6  # the exit code of corosync-cfgtool for this error before 3.1.9
# After a node leaves, corosync does not respond until the quorum device has voted again. That takes at most
# quorum.device.sync_timeout, which defaults to 30 s (exec/votequorum.c, 3.1.7).
_BUSY_LIMIT = 40.0
HAS_DEVICE = f"grep -Eqs '^[[:space:]]*model[[:space:]]*:' {CONF_PATH}"
"""The command that succeeds if corosync.conf has a quorum device."""
# corosync-qdevice requires corosync.service and stops with it, but does not start with it (systemd 252). If the device
# fails to start, corosync keeps running and the cluster check reports the missing vote.
START_DEVICE = f"! {HAS_DEVICE} || systemctl start corosync-qdevice"
"""The command that starts corosync-qdevice if corosync.conf has a quorum device. pcs does not enable it at boot."""
RESET_AND_START_DEVICE = "systemctl reset-failed corosync-qdevice 2>/dev/null; systemctl start corosync-qdevice"
"""The command that starts corosync-qdevice, even after it has failed too often."""

# A manually started corosync is unknown to the service manager but holds the lock and the ports, so it gets a signal.
# The 1.4 init script returns 1 even on success, so the process list determines whether the stop worked.
_STOP = RemoteScript(
    f"""\
shift
{_NOTE_COROSYNC_STOP}
eval "$1" </dev/null >&2
tries=0
while pids=$(daemon_pids corosync) && [ -n "$pids" ]; do
  [ $tries -lt 40 ] || exit 1
  [ $tries -gt 0 ] || kill -TERM $pids
  sleep 0.5
  tries=$((tries + 1))
done
""",
    timeout=LIMIT + 30,
    name="stop",
)
"""Script that runs a stop command and terminates any remaining corosync process. Exits with 0 only if none is left."""

_NOTE_RESTART = RemoteScript(f"{_NOTE_COROSYNC_STOP}\n", name="note", reuse_shell=True)

_KILL_AFTER = 20
"""Seconds to wait before killing a hung corosync. Stopping the service hangs too, and systemd would wait 90 s."""
_KILL = RemoteScript(
    f"""\
shift
{_NOTE_COROSYNC_STOP}
limit "$2" sh -c "$1" </dev/null >&2
pids=$(daemon_pids corosync)
[ -z "$pids" ] || kill -KILL $pids
""",
    timeout=_KILL_AFTER + 30,
    name="kill",
)
"""Script that runs a stop command for at most the given seconds, and then kills corosync if it is still running."""


async def change(node: NodePlan, shell: Shell) -> str:
    """Stop, start or restart corosync on a single node. Pacemaker is stopped before corosync and started after it.

    To change several nodes together, use `execute/phases.py`. Returns and raises as `change_corosync` does.
    """
    if node.service_action in STOPS and node.pacemaker:
        await stop_pacemaker(shell)
    if node.service_action in STOPS and node.uses_dlm:
        await require_no_lockspaces(node, shell)
    result = await change_corosync(node, shell)
    if node.service_action in STARTS and node.pacemaker:
        await start_pacemaker(node, shell)
    return result


async def change_corosync(node: NodePlan, shell: Shell) -> str:
    """Stop, start or restart corosync as planned, on a node whose Pacemaker is stopped.

    Packages are replaced while it is stopped. Returns a description of the result. Raises WorkError if corosync does
    not stop, or does not answer after its start, and the errors of `Shell.run`.
    """
    action = node.service_action
    manager = node.service_manager
    if node.adds_device:
        (await shell.run(RESET_AND_START_DEVICE, privileged=True, timeout=LIMIT)).expect()
    if node.kills_corosync:
        await _kill(node, shell)
    if action is ServiceAction.RESTART and node.stops_separately:
        await _stop(node, shell)
        action = ServiceAction.START
    elif action is ServiceAction.STOP:
        await _stop(node, shell)
    if node.packages is not None:
        if node.is_rollback:
            await node.packages.roll_back(shell)
        else:
            await node.packages.install(shell)
    await set_boot(node, shell)
    if action not in STARTS:
        if action is ServiceAction.STOP:
            return "stopped corosync"
        return "corosync is already running" if node.adds_pacemaker else ""
    await _reset_failed(node, shell)
    await _start(node, shell, is_restart=action is ServiceAction.RESTART)
    if node.dlm:
        (await shell.run(manager.command("start", "dlm"), privileged=True, timeout=LIMIT)).expect()
    if node.is_rollback and node.service_action is ServiceAction.RESTART and not node.was_in_ring:
        return "restarted corosync with its previous configuration"
    return "restarted corosync" if node.rejoins else "started corosync"


async def _start(node: NodePlan, shell: Shell, *, is_restart: bool) -> None:
    """Start or restart corosync, and wait until it answers. Raises WorkError if it does not."""
    manager = node.service_manager
    has_systemd = manager is ServiceManager.SYSTEMD
    has_init_script = not has_systemd or (node.release is not None and node.release.grammar == 1)
    # The unit of an init script stays active after its daemon has died, and a start would then do nothing.
    line = manager.command("restart" if is_restart or (has_systemd and has_init_script) else "start")
    # A rollback is verified by the daemon's settings. It is complete if the failed change has left the old daemon.
    restarted_at = time.monotonic() if is_restart and not node.is_rollback else None
    if is_restart:
        await _NOTE_RESTART.run(shell)
    for _ in range(_INIT_SCRIPT_TRIES if has_init_script else 1):
        result = await shell.run(line, privileged=True, timeout=LIMIT + node.start_delay)
        if not result.ok:
            raise WorkError(_describe_failed_start(line, result), node=shell.node, changed="")
        if has_systemd:
            await shell.run(START_DEVICE, privileged=True, timeout=60)
        state = await wait_for_answer(shell, restarted_at)
        if state is not StartResult.NOT_RUNNING:
            break
    if state is not StartResult.ANSWERS:
        raise StartWithoutEffectError(state, line, node=shell.node)


def _describe_failed_start(line: str, result: CommandResult) -> str:
    return _with_error(f"corosync did not start (`{line}` returned {result.exit_code})", result)


def _with_error(what: str, result: CommandResult) -> str:
    # If the daemon itself has failed, systemctl only prints a pointer to the log, which `recent_log` reads instead.
    errors = [text for text in lines_of(result.error_text) if text and not text.startswith(("Job for ", "See "))]
    return f'{what}. The error was "{excerpt(errors[0].rstrip(". "), 200)}"' if errors else what


async def _kill(node: NodePlan, shell: Shell) -> None:
    """Kill a hung corosync, and wait until Pacemaker has exited. Otherwise it would count as running already."""
    await _KILL.run(shell, node.service_manager.command("stop"), str(_KILL_AFTER))
    if node.pacemaker:
        await stop_pacemaker(shell, changed="corosync on the node was killed.")


async def _stop(node: NodePlan, shell: Shell) -> None:
    line = node.service_manager.command("stop")
    if not (await _STOP.run(shell, line)).ok:
        raise WorkError(f"corosync is still running after `{line}`", node=node.name, changed="")
    await _reset_failed(node, shell)


async def _reset_failed(node: NodePlan, shell: Shell) -> None:
    """Clear the systemd unit's "failed" state, so that corosync can start again and no failure stays on record."""
    if reset := node.service_manager.reset_failed_command:
        await shell.run(f"! systemctl -q is-failed corosync || {reset}", privileged=True, timeout=30)


async def set_boot(node: NodePlan, shell: Shell) -> None:
    """Enable or disable corosync at boot, if the plan requires it.

    Pacemaker is also enabled again if it was disabled when the node was removed.
    """
    if node.enable:
        manager = node.service_manager
        first = REENABLE_PACEMAKER if manager is ServiceManager.SYSTEMD else ""
        line = manager.disable_command if node.is_rollback else first + manager.enable_command
        (await shell.run(line, privileged=True, timeout=60)).expect()


async def reload(shell: Shell) -> None:
    """Reload the configuration on all members of this node's partition.

    A busy daemon is retried for _BUSY_LIMIT seconds. Raises WorkError if corosync rejects the file, CommandError if no
    root-owned corosync is running, and the errors of `Shell.run`.
    """
    async for _ in attempts(_BUSY_LIMIT, 0.5):
        result = await WHILE_RUNNING.run(shell, RELOAD, timeout=RELOAD_LIMIT)
        reason = tools.reload_error(f"{result.text}\n{result.error_text}")
        is_busy = reason == _TRY_AGAIN or result.exit_code == _TRY_AGAIN_CODE
        if not is_busy:
            break
    if reason:
        what = "is busy and did not load" if is_busy else "rejected"
        raise WorkError(f"corosync {what} the new configuration ({reason})", node=shell.node, changed="")
    result.expect()


async def seconds_without_quorum(shell: Shell, seconds: float) -> float | None:
    """Return how long a node that restarted in the last `seconds` was without quorum, according to its log.

    Returns None if the systemd journal does not have the necessary messages.
    """
    try:
        text = (await RECENT_LOG.run(shell, str(round(seconds * 1000)), "short-unix")).text
    except CorotuiError:
        return None
    lines = lines_of(text)
    stops = [event for _, event in lines_of_kind(lines, LogKind.UNIT_STOPPING) if event.unit == "corosync.service"]
    returns = [event for _, event in lines_of_kind(lines, LogKind.QUORUM_GAINED)]
    lost = returns[-1].at - stops[0].at if stops and returns else 0.0
    return lost if lost > 0 else None


# The script takes an age rather than a timestamp, because the node's clock may differ from this machine's. A log file
# may have no timestamps, so it is read from the last start or reload.
_RECENT_LOG = RemoteScript(
    """\
shift
log=$(recent_log "$1" cat | tail -n 1000)
printf '%s\\n' "$log"
case $log in *'['*) exit 0 ;; esac
[ ! -f "$2" ] || tail -c 262144 "$2" | awk '
  /Cluster Engine.*start|Config reload requested/ { lines = "" }
  { lines = lines $0 "\\n" }
  END { printf "%s", lines }'
exit 0
""",
    name="recent-log",
    reuse_shell=True,
)
"""Script that prints the recent corosync log.

`recent-log MS FILE` prints the system log messages from the last MS milliseconds. If there are none, it prints the
lines of FILE since the last start or reload.
"""


async def recent_log(shell: Shell, seconds: float, logfile: str = "") -> tuple[str, ...]:
    """Return corosync's log lines from the last `seconds`, oldest first, falling back to `logfile`.

    Raises the errors of `Shell.run`.
    """
    text = (await _RECENT_LOG.run(shell, str(round(seconds * 1000)), logfile)).text
    return tuple(filter(None, (excerpt(line, 300).strip() for line in lines_of(text))))
