"""Replaces /etc/pve/corosync.conf on one node. pmxcfs then copies it to /etc/corosync on every quorate node.

A node copies the file when it is renamed or written, unless the local file has a higher config_version. The node that
wrote the file reloads corosync one second later (pve-cluster 9.1, src/pmxcfs/dcdb.c, dcdb_sync_corosync_conf).
"""

from __future__ import annotations

from corotui.cluster.commands import command
from corotui.cluster.events import ProgressState
from corotui.conf import edit
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.errors import CorotuiError, WorkError
from corotui.rollout.execute.run import RolloutRun, read_sum
from corotui.rollout.history.journal import COMMIT, UNDO
from corotui.rollout.model import NodePlan
from corotui.rollout.node.snapshot import take_snapshot
from corotui.rollout.plan.proxmox_refusals import PVE_CONF
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, attempts
from corotui.ssh.file_scripts import PREAMBLE
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

COPY_LIMIT = 20.0
"""The timeout for pmxcfs to copy corosync.conf to all nodes, in seconds. It normally takes less than 1 s."""
_PAUSE = 0.3  # seconds between polls
_EXIT_READ_ONLY = 6
_EXIT_LOCKED = 7

# The lock is the directory that PVE::Cluster::cfs_lock_file uses. Setting its modification time to 0 makes pmxcfs
# remove it if it is older than 120 s.
PUBLISH = RemoteScript(
    PREAMBLE
    + f"""\
is_held "$1" || exit {file_scripts.EXIT_NOT_HELD}
source=$2 own=$3 before=$4 after=$5
pve={PVE_CONF} lock=/etc/pve/priv/lock/file-corosync.conf
now=$(sum_of "$pve") || exit
[ "$now" != "$after" ] || exit 0
mkdir -p "${{lock%/*}}" 2>/dev/null || exit {_EXIT_READ_ONLY}
tries=0 refused=0
until mkdir "$lock" 2>/dev/null; do
  # If mkdir fails and no directory exists, there is no quorum. Retry, in case the lock was just released.
  [ -d "$lock" ] || refused=$((refused + 1))
  [ $refused -lt 3 ] || exit {_EXIT_READ_ONLY}
  tries=$((tries + 1))
  [ $tries -lt 20 ] || exit {_EXIT_LOCKED}
  touch -c -d @0 "$lock" 2>/dev/null
  sleep 0.5
done
trap 'rmdir "$lock"' EXIT
now=$(sum_of "$pve") || exit
if [ "$now" != "$before" ]; then
  printf 'strange %s %s\\n' "$pve" "$now"
  exit {file_scripts.EXIT_FOREIGN_FILE}
fi
if [ -n "$own" ]; then
  cat "$pve" >"$own$previous" || exit 1
fi
cat "$source" >"$pve.new" || exit 1
[ "$(sum_of "$pve.new")" = "$after" ] || exit 1
mv -f "$pve.new" "$pve"
""",
    timeout=file_scripts.TIMEOUT + 15.0,
    name="publish",
)
"""`publish ID TOKEN SOURCE OWN BEFORE AFTER` replaces /etc/pve/corosync.conf, which must have the sha256 BEFORE, with
the file SOURCE. Unless OWN is "", the previous file is saved next to OWN. TOKEN is the node's lock token.

If the file already has the sha256 AFTER, the script does nothing, because SOURCE may be gone on a second run."""


async def publish(run: RolloutRun) -> NodeResults[str]:
    """Replace /etc/pve/corosync.conf, wait until every node has its copy, and delete the staged files."""
    publisher = run.plan.node(run.plan.publisher)
    before = publisher.conf_sha256_before
    after = run.plan.conf_sha256

    async def put_new_file(node: NodePlan, shell: Shell) -> str:
        await _publish(run, shell, before, after, keep_beside=CONF_PATH)
        return f"replaced {PVE_CONF}"

    published = await run.run_part_on_nodes(COMMIT, [publisher], put_new_file, limit=file_scripts.TIMEOUT)
    if published.failed:
        run.report_step(COMMIT, ProgressState.FAILED)
        return published

    async def wait_for_copy(node: NodePlan, shell: Shell) -> str:
        await _wait_for_copy(run, node, shell, after)
        return "received the new file from Proxmox VE"

    return await run.run_on_nodes(COMMIT, run.changed_nodes, wait_for_copy, limit=COPY_LIMIT)


async def publish_previous(run: RolloutRun) -> NodeResults[str]:
    """Restore the previous corosync.conf on all nodes, with a config_version above the current value.

    Any quorate node can publish the file. pmxcfs does not update a node whose corosync failed to start, so the file is
    written there directly, as pvecm(1) advises. If no node accepts the file, every changed node gets an error.
    """
    # The restored file matches neither checksum in the plan, so `recover` has to know that a rollback began.
    run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
    try:
        restored = await _earlier_file(run)
        digest = file_scripts.sha256_of(restored)
        await _publish_anywhere(run, restored, digest)
    except CorotuiError as error:
        # No file was restored, so no daemon may restart: it would load the failed configuration.
        what = f"Could not restore {PVE_CONF}: {error.what}"
        return NodeResults({node.name: WorkError(what, node=node.name, changed="") for node in run.changed_nodes})

    async def restore_node(node: NodePlan, shell: Shell) -> str:
        present = await read_sum(shell, CONF_PATH)
        is_running = (await take_snapshot(shell, key_path=run.plan.key_path)).running > 0
        if present != digest and not is_running:
            if present not in (run.plan.conf_sha256, node.conf_sha256_before):
                raise WorkError(
                    f"{CONF_PATH} was modified outside this rollout, so it was not restored", node=node.name, changed=""
                )
            staged = run.staged_path(CONF_PATH)
            await shell.put(staged, restored, mode=0o644)
            (await shell.run(command("mv", "-f", staged, CONF_PATH), privileged=True)).expect()
        await _wait_for_copy(run, node, shell, digest)
        return ""

    return await run.run_on_nodes_quietly(run.changed_nodes, restore_node)


async def _publish_anywhere(run: RolloutRun, restored: bytes, digest: str) -> None:
    """Replace /etc/pve/corosync.conf on the first node where that succeeds, trying `plan.publisher` first.

    If it fails on all nodes, the last error is raised.
    """
    for name in dict.fromkeys((run.plan.publisher, *run.plan.names)):
        try:
            shell = await run.shell(name)
            if await read_sum(shell, PVE_CONF) != digest:
                await shell.put(run.staged_path(CONF_PATH), restored, mode=0o600)
                await _publish(run, shell, run.plan.conf_sha256, digest)
        except CorotuiError as error:
            failure = error
        else:
            return
    raise failure


async def _earlier_file(run: RolloutRun) -> bytes:
    """Return the content to restore to /etc/pve/corosync.conf, or its current content if it was never replaced."""
    publisher = run.plan.node(run.plan.publisher)
    before = publisher.conf_sha256_before
    shell = await run.shell(publisher.name)
    is_replaced = await read_sum(shell, PVE_CONF) != before
    path = f"{CONF_PATH}{file_scripts.PREVIOUS_SUFFIX}" if is_replaced else PVE_CONF
    earlier = (await shell.run(command("cat", path), privileged=True, limit=16 << 20)).expect().stdout
    if file_scripts.sha256_of(earlier) != before:
        raise WorkError(
            f"The backup of the previous {PVE_CONF} is missing or was modified", node=publisher.name, changed=""
        )
    if not is_replaced:
        return earlier
    number = (config_version(parse(run.plan.conf)) or 0) + 1
    return edit.set_option(parse(earlier), "totem.config_version", str(number)).document.data


async def _publish(run: RolloutRun, shell: Shell, before: str, after: str, *, keep_beside: str = "") -> None:
    staged = run.staged_path(CONF_PATH)
    result = await PUBLISH.run(shell, run.file_id, run.lock.token, staged, keep_beside, before, after)
    if result.exit_code == _EXIT_READ_ONLY:
        raise WorkError(
            "/etc/pve is read-only, because the node has no quorum or pve-cluster is not running", node=shell.node
        )
    if result.exit_code == _EXIT_LOCKED:
        raise WorkError("Another process holds the corosync.conf lock in /etc/pve/priv/lock", node=shell.node)
    file_scripts.expect_done(result)


async def _wait_for_copy(run: RolloutRun, node: NodePlan, shell: Shell, digest: str) -> None:
    """Wait until pmxcfs has copied corosync.conf to a node. Raises WorkError on timeout."""
    async for _ in attempts(COPY_LIMIT, _PAUSE):
        if await read_sum(shell, CONF_PATH) == digest:
            await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, timeout=15)
            return
    raise WorkError(
        f"Proxmox VE did not write {CONF_PATH} within {COPY_LIMIT:g} s",
        node=node.name,
        changed="",
        next_step="Run `systemctl status pve-cluster` on the node for details.",
    )
