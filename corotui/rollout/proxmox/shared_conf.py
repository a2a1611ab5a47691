"""Reads and replaces /etc/pve/corosync.conf through one node.

pmxcfs copies the file to /etc/corosync on every quorate node when it is renamed or written, unless the local file has a
higher config_version. The node that wrote the file reloads corosync one second later (pve-cluster 9.1,
src/pmxcfs/dcdb.c, dcdb_sync_corosync_conf).
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum

from corotui.conf.constants import CONF_PATH
from corotui.errors import CommandTimeoutError, WorkError
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.proxmox.refusals import PVE_CONF, PVE_STAGED
from corotui.ssh import file_scripts
from corotui.ssh.fanout import attempts
from corotui.ssh.file_scripts import PREAMBLE
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

LOCK = "/etc/pve/priv/lock/file-corosync_conf"
"""The lock that pvecm and the web interface take. PVE::Cluster::cfs_lock_file replaces the dot in the file name."""
_QUERY_LIMIT = 10.0  # seconds; a blocked mount never responds
RECONNECT_LIMIT = 40.0
"""The timeout for pmxcfs to accept writes after corosync has started, in seconds. It reconnects every 6 s."""
_PAUSE = 0.5


class _Exit(IntEnum):
    READ_ONLY = 6
    LOCKED = 7


# `taken` records the modification time of the lock, which tells a lock that an earlier attempt could not release from
# the lock of another process. Setting the time to 0 makes pmxcfs remove a lock that is older than 120 s.
_PUBLISH = RemoteScript(
    PREAMBLE
    + f"""\
token=$1 source=$2 own=$3 after=$4
shift 4
is_held "$token" || exit {file_scripts.EXIT_NOT_HELD}
pve={PVE_CONF} staged={PVE_STAGED} lock={LOCK} taken=/run/corotui/pve-lock
release() {{ rm -f "$staged" && rmdir "$lock" && rm -f "$taken"; }}
if [ -s "$taken" ] && [ "$(stat -c %Y "$lock" 2>/dev/null)" = "$(cat "$taken")" ]; then release; fi
now=$(sum_of "$pve") || exit
[ "$now" != "$after" ] || exit 0
[ -n "$source" ] || exit 0
mkdir -p "${{lock%/*}}" 2>/dev/null || exit {_Exit.READ_ONLY}
tries=0 refused=0
until mkdir "$lock" 2>/dev/null; do
  # If mkdir fails and no directory exists, there is no quorum. Retry, in case the lock was just released.
  [ -d "$lock" ] || refused=$((refused + 1))
  [ $refused -lt 3 ] || exit {_Exit.READ_ONLY}
  tries=$((tries + 1))
  [ $tries -lt 20 ] || exit {_Exit.LOCKED}
  touch -c -d @0 "$lock" 2>/dev/null
  sleep 0.5
done
trap release EXIT
trap 'exit 1' HUP INT PIPE TERM
stat -c %Y "$lock" >"$taken"
now=$(sum_of "$pve") || exit
case " $* " in *" $now "*) ;; *)
  printf 'strange %s %s\\n' "$pve" "$now"
  exit {file_scripts.EXIT_FOREIGN_FILE} ;;
esac
[ -e "$source" ] || source={CONF_PATH}
if [ -n "$own" ] && [ "$(sum_of "$own")" != "$after" ]; then
  cat "$own" >"$own$previous" || exit 1
fi
cat "$source" >"$staged" || exit 1
[ "$(sum_of "$staged")" = "$after" ] || exit 1
# A write can block for minutes. The rollout may have been given up since then.
is_held "$token" || exit {file_scripts.EXIT_NOT_HELD}
mv -f "$staged" "$pve"
""",
    timeout=file_scripts.TIMEOUT + 15.0,
    name="publish",
)
"""`publish ID TOKEN SOURCE OWN AFTER BEFORE …` replaces /etc/pve/corosync.conf, which must have one of the checksums
BEFORE, with the file SOURCE. If SOURCE does not exist, the node's own corosync.conf is published. The content must have
the checksum AFTER. Unless OWN is "", a backup of that file is made first. TOKEN is the node's lock token.

If the file already has the checksum AFTER, or if SOURCE is "", the script only releases a lock that it left behind."""

_PROBE = RemoteScript(
    'probe=/etc/pve/priv/lock/corotui-$2\nmkdir -p "$probe" && rmdir "$probe"\n', timeout=_QUERY_LIMIT, name="probe"
)
"""`probe ID` creates and removes a directory in /etc/pve. Only a write shows that pmxcfs is not blocked."""


async def replace_published(
    run: RolloutRun, shell: Shell, before: Sequence[str], after: str, *, back_up: bool = False
) -> None:
    """Replace /etc/pve/corosync.conf with the file that is staged on the node, or else with the node's own file.

    `before` lists the checksums that the file may have now. Raises WorkError if the file was not replaced.
    """
    own = CONF_PATH if back_up else ""
    try:
        result = await _PUBLISH.run(shell, run.file_id, run.lock.token, run.staged_path(CONF_PATH), own, after, *before)
    except CommandTimeoutError:
        raise _blocked(shell) from None
    if result.exit_code == _Exit.READ_ONLY:
        raise _read_only(shell)
    if result.exit_code == _Exit.LOCKED:
        raise WorkError(
            f"Another process, such as pvecm, holds the lock {LOCK}",
            node=shell.node,
            next_step="Try again when it has finished. Proxmox VE expires an abandoned lock after two minutes.",
        )
    file_scripts.expect_done(result)


async def release_abandoned_lock(run: RolloutRun, shell: Shell) -> None:
    """Release the lock on /etc/pve/corosync.conf if an interrupted attempt on this node left it behind."""
    await _PUBLISH.run(shell, run.file_id, run.lock.token, "", "", "", timeout=_QUERY_LIMIT)


async def read_published_sums(shell: Shell) -> dict[str, str]:
    """Return the sha256 of /etc/pve/corosync.conf and of its staged replacement, by path."""
    try:
        result = await file_scripts.SUMS.run(shell, "", PVE_CONF, PVE_STAGED, timeout=_QUERY_LIMIT)
    except CommandTimeoutError:
        raise _blocked(shell) from None
    return file_scripts.parse_sums(result.expect().text)


async def wait_until_writable(run: RolloutRun, name: str) -> None:
    """Wait until a write to /etc/pve succeeds on a node. Does nothing if the node does not run pmxcfs.

    Raises WorkError on timeout.
    """
    if run.plan.proxmox is None or name not in run.plan.proxmox.nodes:
        return
    shell = await run.shell(name)
    async for _ in attempts(RECONNECT_LIMIT, _PAUSE):
        try:
            if (await _PROBE.run(shell, f"{run.file_id}-{run.plan.names.index(name)}")).ok:
                return
            failure = _read_only(shell)
        except CommandTimeoutError:
            failure = _blocked(shell)
    failure.changed = ""
    raise failure


def _read_only(shell: Shell) -> WorkError:
    return WorkError(
        "/etc/pve is read-only, because the node has no quorum or pve-cluster is not running",
        node=shell.node,
        next_step="Run `corotui doctor` to find the cause.",
    )


def _blocked(shell: Shell) -> WorkError:
    return WorkError(
        "/etc/pve does not respond", node=shell.node, next_step="Run `corotui doctor` to find the node that blocks it."
    )
