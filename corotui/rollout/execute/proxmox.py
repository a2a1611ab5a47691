"""Replaces /etc/pve/corosync.conf on one node; pmxcfs then writes /etc/corosync/corosync.conf on every quorate one.

By the sources of pve-cluster 9.1 (src/pmxcfs/dcdb.c, dcdb_sync_corosync_conf): a node takes the file when it is renamed
or written, unless its own has a higher config_version; the node that wrote it reloads the ring a second later.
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
from corotui.rollout.plan.refusals import PVE_CONF
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, attempts
from corotui.ssh.file_scripts import PREAMBLE
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

COPY_LIMIT = 20.0
"""Seconds until every node has its own copy: the ring delivers the file within 1 s, a loaded node writes it later."""
_PAUSE = 0.3  # seconds between two looks at a copy
_EXIT_READ_ONLY, _EXIT_LOCKED = 6, 7

# The lock is that of PVE::Cluster::cfs_lock_file: a folder. Setting its modification time to 0 asks pmxcfs to remove
# the folder if it is older than 120 s.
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
  # No folder after a failed mkdir: there is no quorum. The first time, somebody may just have given the lock back.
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
"""`publish ID TOKEN SOURCE OWN BEFORE AFTER`: puts the file SOURCE in the place of /etc/pve/corosync.conf, which has
the sha256 BEFORE, and keeps the earlier file beside OWN unless that is "". TOKEN is that of the node's lock.

A file that has the sha256 AFTER already stays as it is: when this runs a second time, SOURCE may be gone."""


async def publish(run: RolloutRun) -> NodeResults[str]:
    """Replaces the file, and waits until every node has its own copy. Staged files are removed there."""
    publisher = run.plan.node(run.plan.publisher)
    before = publisher.conf_sha256_before
    after = run.plan.conf_sha256

    async def put_new_file(node: NodePlan, shell: Shell) -> str:
        await _publish(run, shell, before, after, keep_beside=CONF_PATH)
        return f"{PVE_CONF} is the new one"

    published = await run.run_part_on_nodes(COMMIT, [publisher], put_new_file, limit=file_scripts.TIMEOUT)
    if published.failed:
        run.report_step(COMMIT, ProgressState.FAILED)
        return published

    async def wait_for_copy(node: NodePlan, shell: Shell) -> str:
        await _wait_for_copy(run, node, shell, after)
        return "Proxmox VE brought the new file"

    return await run.run_on_nodes(COMMIT, run.changed_nodes, wait_for_copy, limit=COPY_LIMIT)


async def publish_earlier(run: RolloutRun) -> NodeResults[str]:
    """Brings the earlier configuration back to all nodes, with a config_version above the one that it replaces.

    Any node with quorum takes the file. A node whose corosync did not start has no quorum, so pmxcfs brings it nothing:
    it gets the same bytes directly, as pvecm(1) has it done by hand. If no node takes the file, every changed node has
    an error.
    """
    # The file that comes back is neither the earlier nor the new one, so `recover` has to know of the undo.
    run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
    try:
        restored = await _earlier_file(run)
        digest = file_scripts.sha256_of(restored)
        await _publish_anywhere(run, restored, digest)
    except CorotuiError as error:
        # No node has its earlier file back, so no daemon may restart: it would read the present file.
        what = f"{PVE_CONF} could not be put back: {error.what}"
        return NodeResults({node.name: WorkError(what, node=node.name, changed="") for node in run.changed_nodes})

    async def bring_back(node: NodePlan, shell: Shell) -> str:
        present = await read_sum(shell, CONF_PATH)
        is_running = (await take_snapshot(shell, key_path=run.plan.key_path)).running > 0
        if present != digest and not is_running:
            if present not in (run.plan.conf_sha256, node.conf_sha256_before):
                raise WorkError(f"{CONF_PATH} was changed by somebody else; left as it is", node=node.name, changed="")
            staged = run.staged_path(CONF_PATH)
            await shell.put(staged, restored, mode=0o644)
            (await shell.run(command("mv", "-f", staged, CONF_PATH), privileged=True)).expect()
        await _wait_for_copy(run, node, shell, digest)
        return ""

    return await run.run_on_nodes_quietly(run.changed_nodes, bring_back)


async def _publish_anywhere(run: RolloutRun, restored: bytes, digest: str) -> None:
    """Replaces the file on the first node that takes it, the publisher before the others. Raises why none did."""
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
    """Returns what /etc/pve/corosync.conf has to be again: the file itself if it was not replaced."""
    publisher = run.plan.node(run.plan.publisher)
    before = publisher.conf_sha256_before
    shell = await run.shell(publisher.name)
    is_replaced = await read_sum(shell, PVE_CONF) != before
    path = f"{CONF_PATH}{file_scripts.PREVIOUS_SUFFIX}" if is_replaced else PVE_CONF
    earlier = (await shell.run(command("cat", path), privileged=True, limit=16 << 20)).expect().stdout
    if file_scripts.sha256_of(earlier) != before:
        raise WorkError(f"the earlier {PVE_CONF} is not kept there any more", node=publisher.name, changed="")
    if not is_replaced:
        return earlier
    number = (config_version(parse(run.plan.conf)) or 0) + 1
    return edit.set_option(parse(earlier), "totem.config_version", str(number)).document.data


async def _publish(run: RolloutRun, shell: Shell, before: str, after: str, *, keep_beside: str = "") -> None:
    staged = run.staged_path(CONF_PATH)
    result = await PUBLISH.run(shell, run.file_id, run.lock.token, staged, keep_beside, before, after)
    if result.exit_code == _EXIT_READ_ONLY:
        raise WorkError(
            "/etc/pve takes no change: the node has no quorum, or pve-cluster does not run", node=shell.node
        )
    if result.exit_code == _EXIT_LOCKED:
        raise WorkError("another change of corosync.conf holds the lock in /etc/pve/priv/lock", node=shell.node)
    file_scripts.expect_done(result)


async def _wait_for_copy(run: RolloutRun, node: NodePlan, shell: Shell, digest: str) -> None:
    """Raises WorkError if pmxcfs does not write the file on a node in time."""
    async for _ in attempts(COPY_LIMIT, _PAUSE):
        if await read_sum(shell, CONF_PATH) == digest:
            await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, timeout=15)
            return
    raise WorkError(
        f"Proxmox VE did not write {CONF_PATH} there within {COPY_LIMIT:g} s",
        node=node.name,
        changed="",
        next_step="`systemctl status pve-cluster` there says why.",
    )
