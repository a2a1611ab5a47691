"""Proxmox VE's lock on corosync.conf: takes it in a script, and releases a lock that such a script left behind.

The lock is an empty directory, so it does not name its owner. The node that takes it records the lock's modification
time in a local file, which stays readable when its pmxcfs fails. Any other node can then recognize the lock.
"""

from enum import IntEnum

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.health import responding_nodes
from corotui.changes.config.proxmox.refusals import PVE_STAGED
from corotui.errors import CorotuiError, WorkError
from corotui.patterns import regex
from corotui.ssh.fanout import NodeResults
from corotui.ssh.remote_script import RemoteScript

LOCK = "/etc/pve/priv/lock/file-corosync_conf"
"""The lock that pvecm and the web interface take. PVE::Cluster::cfs_lock_file replaces the dot in the file name."""
_RECORD = "/run/corotui/pve-lock"
"""Holds `FROM [TO [unsure]]`: the range of the lock's modification time, in Unix seconds. `unsure` means that pmxcfs
did not answer the request for the lock, which may have taken effect anyway."""
_RECORD_LINE = regex(r"([0-9]{1,12})(?: ([0-9]{1,12}))?( unsure)?")
_LIMIT = 10.0  # seconds; a blocked mount never responds


class LockExit(IntEnum):
    """The exit codes of scripts that use `LOCK_FUNCTIONS`."""

    READ_ONLY = 6
    LOCKED = 7


# Setting the time to 0 makes pmxcfs remove a lock that is older than 120 s (memdb.c, memdb_lock_expired).
LOCK_FUNCTIONS = f"""\
staged={PVE_STAGED} lock={LOCK} record={_RECORD}
made_between() {{ made=$(stat -c %Y "$lock" 2>/dev/null) && [ "$made" -ge "$1" ] && [ "$made" -le "$2" ]; }}
expire_lock() {{ touch -c -d @0 "$lock" 2>/dev/null; }}
release_lock() {{
  read -r from to unsure 2>/dev/null <"$record" && [ -z "$unsure" ] || return 0
  made_between "$from" "${{to:-$from}}" || return 0
  rm -f "$staged" && rmdir "$lock" && rm -f "$record"
}}
take_lock() {{
  tries=0 refused=0
  while :; do
    (cd /etc/pve/priv && mkdir -p lock) 2>/dev/null || exit {LockExit.READ_ONLY}
    if [ ! -d "$lock" ]; then
      asked=$(date +%s)
      echo "$asked $((asked + 1)) unsure" >"$record"
      ! mkdir "$lock" 2>/dev/null || break
      # If mkdir fails and no directory exists, there is no quorum. Retry, in case the lock was just released.
      if [ -d "$lock" ]; then rm -f "$record"; else refused=$((refused + 1)); fi
      [ $refused -lt 3 ] || exit {LockExit.READ_ONLY}
    fi
    tries=$((tries + 1))
    [ $tries -lt 20 ] || exit {LockExit.LOCKED}
    expire_lock
    sleep 0.5
  done
  echo "$asked $(date +%s)" >"$record"
  trap release_lock EXIT
  trap 'exit 1' HUP INT PIPE TERM
  if made=$(stat -c %Y "$lock"); then echo "$made" >"$record"; fi
}}
"""
"""Shell functions. `take_lock` holds the lock until the script exits. `release_lock` releases only this node's lock."""

_READ_RECORD = RemoteScript(f"cat {_RECORD} 2>/dev/null\nexit 0\n", name="pve-lock", reuse_shell=True)
_DROP_RECORD = RemoteScript(f"rm -f {_RECORD}\n", name="pve-lock", reuse_shell=True)
_RELEASE = RemoteScript(
    f"""{LOCK_FUNCTIONS}\
if made_between "$2" "$3"; then
  if [ "$4" = sure ]; then rm -f "$staged" && rmdir "$lock"; else expire_lock; fi
fi
# A dead pmxcfs shows no lock either, so only a listing proves that the lock is gone.
locks=$(ls "${{lock%/*}}") || exit 1
printf '%s\\n' "$locks" | grep -qxF "${{lock##*/}}" || exit 0
made=$(stat -c %Y "$lock") || exit 1
[ "$made" -lt "$2" ] || [ "$made" -gt "$3" ] || exit {LockExit.LOCKED}
""",
    timeout=_LIMIT,
    name="pve-unlock",
)
"""`pve-unlock FROM TO sure|unsure` removes the lock if it was made between these times, and fails if it remains.

If it is not sure whose lock that is, the lock is only removed once it has expired."""


async def release_abandoned_lock(run: RolloutRun) -> NodeResults[str]:
    """Release the lock if a node of this run still holds it. Return an error for a node whose lock may remain."""
    records = await run.run_on_nodes_quietly(run.plan.nodes, lambda _, shell: _READ_RECORD.run(shell))
    errors: dict[str, CorotuiError] = {}
    for holder, result in records.ok.items():
        record = _RECORD_LINE.fullmatch(result.text.strip())
        if record is None:
            continue
        is_sure = record[3] is None
        if not await _release(run, holder, record[1], record[2] or record[1], is_sure=is_sure):
            errors[holder] = _not_released(holder, is_sure=is_sure)
    return NodeResults[str](errors)


async def _release(run: RolloutRun, holder: str, earliest: str, latest: str, *, is_sure: bool) -> bool:
    """Release the lock of the node `holder` through any node that can write. Return True if that lock is gone."""
    for name in await responding_nodes(run):
        try:
            shell = await run.shell(name)
            if (await _RELEASE.run(shell, earliest, latest, "sure" if is_sure else "unsure")).ok:
                await _DROP_RECORD.run(await run.shell(holder))
                return True
        except CorotuiError:
            continue
    return False


def _not_released(node: str, *, is_sure: bool) -> WorkError:
    what = f"Could not release Proxmox VE's lock {LOCK}, so pvecm cannot change the cluster"
    next_step = ""
    if not is_sure:
        next_step = "pmxcfs did not confirm that the lock is corotui's, so wait two minutes for it to expire."
    return WorkError(what, node=node, changed="", next_step=next_step)
