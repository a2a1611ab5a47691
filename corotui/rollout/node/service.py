"""Stops, starts, reloads and enables corosync on one node, Pacemaker with it, and reads what corosync logged since."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from corotui.cluster.commands import ServiceManager
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_DIR
from corotui.errors import CorotuiError, WorkError
from corotui.facts import daemons
from corotui.ring import tools
from corotui.ring.pacemaker import STATUS, parse_status
from corotui.rollout.model import STARTS, NodePlan, ServiceAction
from corotui.ssh.fanout import attempts
from corotui.ssh.remote_script import RECENT_LOG, WHILE_RUNNING, OutputSection, RemoteScript, text_of
from corotui.ssh.shell import Shell

STOP_LIMIT = 1800.0
"""Seconds for a stop: pacemaker.service itself waits 30 minutes for the resources to move or to stop."""
START_LIMIT = 120.0
"""Seconds until the node is back in Pacemaker."""

_WAS_ENABLED = f"{CONF_DIR}/pacemaker.corotui-was-enabled"
_IS_PARKED = f'[ -e {_WAS_ENABLED} ] && [ "$(systemctl is-enabled pacemaker)" = disabled ]'
PARK_PACEMAKER = f"""\
if [ "$(systemctl is-enabled pacemaker 2>/dev/null)" = enabled ]; then
  touch {_WAS_ENABLED} && systemctl disable pacemaker >&2 || exit 1
fi
"""
"""Lines of a script that keep Pacemaker from starting at boot on a node that leaves: it would start corosync. A file
on the node remembers that, as the node may be added again from another directory."""
UNPARK_PACEMAKER = f"if {_IS_PARKED}; then systemctl enable pacemaker >&2 || exit 1; fi; rm -f {_WAS_ENABLED}; "
"""Commands that undo PARK_PACEMAKER; others follow them."""

PACEMAKER_SECTIONS = f"""\
if {_IS_PARKED}; then section pacemaker-parked true; fi
{STATUS}\
if [ -n "$pacemaker_pids" ]; then
  section pacemaker-name limit 5 crm_node -n
  section pacemaker-status pacemaker_status
fi
"""
"""The sections of a framed script that `parse_pacemaker` reads, after `service` and `processes`."""

_STOP_PACEMAKER = RemoteScript(
    """\
if [ -d /run/systemd/system ]; then systemctl stop pacemaker; else service pacemaker stop; fi </dev/null >&2
[ -z "$(daemon_pids pacemakerd)" ]
""",
    timeout=STOP_LIMIT,
)
"""Stops the service, which moves its resources away or stops them in their order; 0 only if no daemon runs then."""

IS_BACK = (
    "timeout 10 crm_mon -1 -n 2>/dev/null | "
    'grep -Eq "Node $(timeout 5 crm_node -n)( \\(.*\\))?: (online|standby|maintenance)"'
)
"""A command that returns 0 while Pacemaker has its own node as a member. Standby counts: an operator may have put the
node in standby before the work."""

_START_PACEMAKER = RemoteScript(
    f"""\
if [ -d /run/systemd/system ]; then systemctl start pacemaker; else service pacemaker start; fi </dev/null >&2 || exit 1
i=0
while [ $i -lt "$1" ]; do
  if [ -n "$(daemon_pids pacemakerd)" ] && {IS_BACK}; then exit 0; fi
  sleep 1
  i=$((i + 1))
done
exit 2
""",
    timeout=START_LIMIT + 60,
)
"""`start SECONDS`: starts the service and waits until Pacemaker has the node back. Exit code 2: it has not."""


@dataclass(frozen=True, slots=True)
class PacemakerState:
    """Pacemaker on one node."""

    running: bool = False
    """Whether its daemon runs."""
    follows: bool = False
    """Whether Pacemaker has run there before and has to run where corosync does."""
    resources: tuple[str, ...] = ()
    """Names of the resources that Pacemaker runs on this node, without fence devices."""
    manages: bool = True
    """Whether Pacemaker moves and stops these resources; False in maintenance mode."""
    seconds: float = 0.0
    """How long the slowest of them took to stop and to start last; 0 if Pacemaker does not know."""
    can_detach: bool = False
    """Whether these resources can run on in maintenance mode while corosync restarts."""


def parse_pacemaker(sections: Mapping[str, OutputSection]) -> PacemakerState:
    """Parses the answer of a node. Never raises: what is not understood counts as absent."""
    text = partial(text_of, sections)
    own = text("pacemaker-name").strip()
    status = parse_status(text("pacemaker-status"), time.time())
    here = [each for each in status.services if own in each.nodes] if status else []
    return PacemakerState(
        running=bool(daemons.processes(text("processes"), "pacemakerd")),
        follows=daemons.pacemaker_follows(text("service")) or "pacemaker-parked" in sections,
        resources=tuple(each.name for each in here),
        seconds=max((each.seconds for each in here), default=0.0),
        manages=not here or any(each.managed for each in here),
        can_detach=status is not None and status.can_detach,
    )


async def stop_pacemaker(shell: Shell) -> None:
    """Stops Pacemaker; its resources move or stop first. Raises WorkError if it still runs then."""
    if not (await _STOP_PACEMAKER.run(shell)).ok:
        raise WorkError(
            "Pacemaker still runs after its stop", node=shell.node, changed="corosync there was not touched."
        )


async def start_pacemaker(manager: ServiceManager, shell: Shell) -> None:
    """Starts Pacemaker and waits until it has the node back, be it in standby. Raises WorkError if it does not."""
    result = await _START_PACEMAKER.run(shell, str(int(START_LIMIT)))
    if not result.ok:
        line = manager.command("start", "pacemaker")
        silent = f"does not have the node back after {START_LIMIT:g} s"
        why = f"did not start (`{line}`)" if result.exit_code == 1 else silent
        raise WorkError(f"Pacemaker {why}", node=shell.node, changed="corosync runs there.")


LIMIT = 120.0
"""Seconds for a start or a restart; systemd itself gives up after 90."""
RELOAD_LIMIT = 20.0
"""Seconds for a reload, and until all daemons hold the new values."""
RELOAD = "corosync-cfgtool -R"
"""Makes all daemons of a ring read their configuration again. It may run on any one node."""
_TRY_AGAIN = "CS_ERR_TRY_AGAIN"
_TRY_AGAIN_CODE = 6  # which corosync-cfgtool returned before 3.1.9
# After a node has left, corosync answers nothing until the quorum device has voted anew, for at most
# quorum.device.sync_timeout: 30 s unless the file says otherwise (exec/votequorum.c, 3.1.7).
_BUSY_LIMIT = 40.0
# corosync-qdevice stops with corosync, whose unit it requires, and a start of corosync alone leaves it stopped (systemd
# 252). If the device fails to start, corosync runs all the same, and the ring reports that the vote is missing.
START_DEVICE = "! systemctl -q is-enabled corosync-qdevice 2>/dev/null || systemctl start corosync-qdevice"
"""Starts the quorum device's service after corosync's, where systemd would start it at boot."""

# A corosync that was started by hand is unknown to its service, holds the lock and the ports, and ends by a signal.
# The init script of 1.4 returns 1 even when it stopped the daemon. So the list of processes says whether a stop worked.
_STOP = RemoteScript(
    """\
shift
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
"""`stop COMMAND`: stops the service by COMMAND, and a corosync that runs without it; 0 only if none runs then."""

_STOPPING = re.compile(r"^([0-9]+\.[0-9]+) .*: Stopping corosync", re.MULTILINE)
_QUORATE = re.compile(r"^([0-9]+\.[0-9]+) .*This node is within the primary component", re.MULTILINE)


async def change(node: NodePlan, shell: Shell) -> str:
    """Stops, starts or restarts corosync as planned, with Pacemaker stopped before it and started after it.

    Where the node gets other packages, nothing runs while its files change. Returns the state of corosync afterwards,
    for people. Raises WorkError if corosync does not start or stop, and what `Shell.run` raises.
    """
    action = node.service_action
    manager = node.service_manager
    if action is ServiceAction.RESTART and (node.packages is not None or node.replaces_unmanaged):
        await _stop(node, shell)
        action = ServiceAction.START
    elif action is ServiceAction.STOP:
        await _stop(node, shell)
    elif action is ServiceAction.RESTART and node.pacemaker:
        await stop_pacemaker(shell)
    if node.packages is not None:
        await (node.packages.bring_back(shell) if node.goes_back else node.packages.install(shell))
    await set_boot(node, shell)
    if action not in STARTS:
        return "corosync is stopped" if action is ServiceAction.STOP else ""
    await _forget_failures(node, shell)
    line = manager.command("start" if action is ServiceAction.START else "restart")
    result = await shell.run(line, privileged=True, timeout=LIMIT)
    if not result.ok:
        # systemctl's own message only says how to find the log; `recent_log` reads it.
        raise WorkError(f"corosync did not start (`{line}` returned {result.exit_code})", node=shell.node, changed="")
    if manager is ServiceManager.SYSTEMD:
        await shell.run(START_DEVICE, privileged=True, timeout=60)
    if node.pacemaker:
        await start_pacemaker(manager, shell)
    return "corosync runs"


async def _stop(node: NodePlan, shell: Shell) -> None:
    if node.pacemaker:
        await stop_pacemaker(shell)
    line = node.service_manager.command("stop")
    if not (await _STOP.run(shell, line)).ok:
        raise WorkError(f"corosync still runs after `{line}`", node=node.name, changed="")
    await _forget_failures(node, shell)


async def _forget_failures(node: NodePlan, shell: Shell) -> None:
    """Clears the unit's "failed" state, so that it can be started again and looks as it did before a failed start."""
    if reset := node.service_manager.reset_failed_command:
        await shell.run(f"! systemctl -q is-failed corosync || {reset}", privileged=True, timeout=30)


async def set_boot(node: NodePlan, shell: Shell) -> None:
    """Enables or disables the start of corosync at boot, if the plan changes that.

    A node that is added again also gets back the start of Pacemaker.
    """
    if node.enable:
        manager = node.service_manager
        first = UNPARK_PACEMAKER if manager is ServiceManager.SYSTEMD else ""
        line = manager.disable_command if node.goes_back else first + manager.enable_command
        (await shell.run(line, privileged=True, timeout=60)).expect()


async def reload(shell: Shell) -> None:
    """Has the ring of this node read its configuration again.

    A daemon that is busy is asked again for _BUSY_LIMIT seconds. Raises WorkError if it refuses, CommandError if root
    runs no corosync there, and what `Shell.run` raises.
    """
    async for _ in attempts(_BUSY_LIMIT, 0.5):
        result = await WHILE_RUNNING.run(shell, RELOAD, timeout=RELOAD_LIMIT)
        reason = tools.reload_error(f"{result.text}\n{result.error_text}")
        is_busy = reason == _TRY_AGAIN or result.exit_code == _TRY_AGAIN_CODE
        if not is_busy:
            break
    if reason:
        what = "is busy and did not read" if is_busy else "refuses"
        raise WorkError(f"corosync {what} its new configuration ({reason})", node=shell.node, changed="")
    result.expect()


async def seconds_without_quorum(shell: Shell, seconds: float) -> float | None:
    """Returns how long a node that was restarted in the last `seconds` had no quorum, by its own log.

    None if the log does not say: it is not systemd's journal, or corosync does not log to it.
    """
    try:
        text = (await RECENT_LOG.run(shell, str(round(seconds * 1000)), "short-unix")).text
    except CorotuiError:
        return None
    stops = _STOPPING.findall(text)
    returns = _QUORATE.findall(text)
    lost = float(returns[-1]) - float(stops[0]) if stops and returns else 0.0
    return lost if lost > 0 else None


# The script gets an age, not a time of day: the node's clock may differ from this machine's. A log file may have lines
# without a time, so it is read from the last start or reload on.
_RECENT_LOG = RemoteScript(
    """\
shift
said=$(recent_log "$1" cat | tail -n 1000)
printf '%s\\n' "$said"
case $said in *'['*) exit 0 ;; esac
[ ! -f "$2" ] || tail -c 262144 "$2" | awk '
  /Cluster Engine.*start|Config reload requested/ { said = "" }
  { said = said $0 "\\n" }
  END { printf "%s", said }'
exit 0
""",
    name="recent-log",
    reuse_shell=True,
)
"""`recent-log MS FILE`: prints what corosync logged to the system in the last MS milliseconds. If that is nothing, it
prints what corosync logged to FILE since its last start or reload."""


async def recent_log(shell: Shell, seconds: float, logfile: str = "") -> tuple[str, ...]:
    """Returns what a node's daemon logged in the last `seconds`, also to `logfile`, oldest first.

    Raises what `Shell.run` raises.
    """
    text = (await _RECENT_LOG.run(shell, str(round(seconds * 1000)), logfile)).text
    return tuple(filter(None, (excerpt(line, 300).strip() for line in lines_of(text))))
