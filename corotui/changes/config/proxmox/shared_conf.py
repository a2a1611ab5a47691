"""Reads and replaces /etc/pve/corosync.conf through one node.

pmxcfs copies the file to /etc/corosync on every quorate node when it is renamed or written, unless the local file has a
higher config_version. The node that wrote the file reloads corosync one second later (pve-cluster 9.1,
src/pmxcfs/dcdb.c, dcdb_sync_corosync_conf).
"""

import secrets
from collections.abc import Sequence
from contextlib import suppress

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.conf_lock import LOCK, LOCK_FUNCTIONS, LockExit
from corotui.changes.config.proxmox.health import pmxcfs_error, raise_if_down, unless_down
from corotui.changes.config.proxmox.refusals import PVE_CONF, PVE_STAGED
from corotui.conf.constants import CONF_PATH
from corotui.engine.nodes.node_plan import ABSENT
from corotui.errors import CommandTimeoutError, CorotuiError, WorkError
from corotui.ssh import file_scripts
from corotui.ssh.file_scripts import PREAMBLE
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.facts.pmxcfs import PmxcfsState

_QUERY_LIMIT = 10.0  # seconds; a blocked mount never responds
_EXIT_UNREADABLE = 8
_ATTEMPT = "/run/corotui/pve-attempt"
"""Holds the ID of the attempt that may replace the file. A script that hangs in pmxcfs can outlive its attempt."""

_PUBLISH = RemoteScript(
    PREAMBLE
    + LOCK_FUNCTIONS
    + f"""\
token=$1 attempt=$2 source=$3 own=$4 after=$5
shift 5
is_held "$token" || exit {file_scripts.EXIT_NOT_HELD}
echo "$attempt" >{_ATTEMPT} || exit 1
is_wanted() {{ is_held "$token" && [ "$(cat {_ATTEMPT})" = "$attempt" ] || exit {file_scripts.EXIT_NOT_HELD}; }}
pve={PVE_CONF}
# A dead pmxcfs shows no files, which must not look like another process's edit.
read_published() {{
  now=$(sum_of "$pve") || exit
  case $now in {ABSENT} | unreadable) exit {_EXIT_UNREADABLE} ;; esac
  is_wanted
}}
release_lock
read_published
[ "$now" != "$after" ] || exit 0
take_lock
read_published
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
is_wanted
mv -f "$staged" "$pve"
""",
    timeout=file_scripts.TIMEOUT + 15.0,
    name="publish",
)
"""`publish ID TOKEN ATTEMPT SOURCE OWN AFTER BEFORE …` replaces /etc/pve/corosync.conf, which must have one of the
checksums BEFORE, with the file SOURCE. If SOURCE does not exist, the node's own corosync.conf is published. The content
must have the checksum AFTER. Unless OWN is "", a backup of that file is made first. TOKEN is the node's lock token.

If the file already has the checksum AFTER, the script only releases a lock that it left behind."""

_GIVE_UP = RemoteScript(f"rm -f {_ATTEMPT}\n", timeout=_QUERY_LIMIT, name="pve-give-up", reuse_shell=True)


async def replace_published(
    run: RolloutRun, shell: Shell, before: Sequence[str], after: str, *, back_up: bool = False
) -> None:
    """Replace /etc/pve/corosync.conf with the file that is staged on the node, or else with the node's own file.

    `before` lists the checksums that the file may have now. Raises WorkError if the file may not have been replaced.
    """
    own = CONF_PATH if back_up else ""
    arguments = (run.file_id, run.lock.token, secrets.token_hex(8), run.staged_path(CONF_PATH), own, after, *before)
    try:
        result = await unless_down(shell, _PUBLISH.run(shell, *arguments))
    except WorkError as error:
        with suppress(CorotuiError):
            await _GIVE_UP.run(shell)
        if isinstance(error, CommandTimeoutError):
            raise pmxcfs_error(shell.node, PmxcfsState.BLOCKED) from None
        raise
    if result.ok:
        return
    await raise_if_down(shell)
    if result.exit_code == _EXIT_UNREADABLE:
        raise WorkError(
            f"{PVE_CONF} could not be read, as happens while pmxcfs restarts",
            node=shell.node,
            next_step=f"Run `journalctl -u pve-cluster` on {shell.node} for details.",
        )
    if result.exit_code == LockExit.READ_ONLY:
        raise pmxcfs_error(shell.node, PmxcfsState.READ_ONLY)
    if result.exit_code == LockExit.LOCKED:
        raise WorkError(
            f"Another process, such as pvecm, holds the lock {LOCK}",
            node=shell.node,
            next_step="Try again when it has finished. Proxmox VE expires an abandoned lock after two minutes.",
        )
    file_scripts.expect_done(result)


async def read_published_sums(shell: Shell) -> dict[str, str]:
    """Return the sha256 of /etc/pve/corosync.conf and of its staged replacement, by path."""
    try:
        result = await unless_down(shell, file_scripts.SUMS.run(shell, "", PVE_CONF, PVE_STAGED, timeout=_QUERY_LIMIT))
    except CommandTimeoutError:
        raise pmxcfs_error(shell.node, PmxcfsState.FROZEN) from None
    return file_scripts.parse_sums(result.expect().text)
