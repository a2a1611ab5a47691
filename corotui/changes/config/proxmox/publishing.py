"""Commits and rolls back corosync.conf on a Proxmox VE cluster.

Quorate members receive the file from pmxcfs. All other nodes get it directly, as pvecm(1) advises, because pmxcfs does
not reach them. If no node is quorate, /etc/pve is updated last, after the cluster has formed with the new file.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from corotui.changes.config.execute.run import RolloutRun, read_sum
from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox.conf_lock import release_abandoned_lock
from corotui.changes.config.proxmox.health import responding_nodes, unless_down, wait_until_writable
from corotui.changes.config.proxmox.refusals import PVE_CONF, PVE_STAGED
from corotui.changes.config.proxmox.shared_conf import read_published_sums, replace_published
from corotui.changes.config.proxmox.steps import ProxmoxSteps
from corotui.cluster.commands import command
from corotui.cluster.dataclass_json import decode
from corotui.cluster.events import ProgressState
from corotui.conf import edit
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import config_version, parse
from corotui.engine.nodes.node_plan import ABSENT, ConfAction, NodePlan
from corotui.engine.record.journal import COMMIT, PROXMOX, UNDO, Journal, RunState
from corotui.errors import CorotuiError, WorkError
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, attempts, on_each
from corotui.ssh.shell import Shell

COPY_LIMIT = 20.0
"""The timeout for pmxcfs to copy corosync.conf to all nodes, in seconds. It normally takes less than 1 s."""
_RECENT_RUNS = 100
_PAUSE = 0.3  # seconds between polls
_RESTORE_BEGAN = "restoring the previous corosync.conf"
"""The journal detail that records that the rollback uses a file with a higher config_version."""

LocalStep = Callable[[RolloutRun], Awaitable[NodeResults[str]]]
"""A function that commits or restores the files of a plan directly on its nodes."""


def proxmox_steps(plan: Plan) -> ProxmoxSteps:
    """Return the Proxmox VE steps of a plan that has a publisher. Journals of earlier releases do not store them."""
    if plan.proxmox is not None:
        return plan.proxmox
    before = plan.node(plan.publisher).conf_sha256_before
    return ProxmoxSteps(plan.names, (before,), config_version=config_version(parse(plan.conf)) or 0)


def _receivers(plan: Plan) -> list[NodePlan]:
    """Return the nodes to which pmxcfs copies the new corosync.conf."""
    if proxmox_steps(plan).publishes_last:
        return []
    return [node for node in plan.nodes if node.was_in_ring and node.gets_conf]


def _without_conf(run: RolloutRun, nodes: Sequence[NodePlan]) -> RolloutRun:
    """Return the run with a plan that leaves the corosync.conf of these nodes alone."""
    kept = tuple(replace(node, conf_action=ConfAction.KEEP) if node in nodes else node for node in run.plan.nodes)
    return replace(run, plan=replace(run.plan, nodes=kept))


async def publish(run: RolloutRun, commit_locally: LocalStep) -> NodeResults[str]:
    """Install the authkeys and corosync.conf on all nodes, through /etc/pve wherever pmxcfs can deliver the file."""
    plan = run.plan
    steps = proxmox_steps(plan)
    if steps.publishes_last:
        return await commit_locally(run)
    if run.is_rolling_back:
        return await _publish_earlier_stage(run, commit_locally)
    receivers = _receivers(plan)
    direct = _without_conf(run, receivers)
    if direct.changed_nodes and (results := await commit_locally(direct)).failed:
        return results

    async def put_new_file(_: NodePlan, shell: Shell) -> str:
        # pmxcfs may be reconnecting. An interrupted run may already have published, and may have no quorum.
        if (await read_published_sums(shell)).get(PVE_CONF) != plan.conf_sha256:
            await wait_until_writable(run, shell.node)
        await replace_published(run, shell, steps.published_before, plan.conf_sha256, back_up=True)
        return f"replaced {PVE_CONF}"

    publisher = plan.node(plan.publisher)
    published = await run.run_part_on_nodes(COMMIT, [publisher], put_new_file, limit=file_scripts.TIMEOUT)
    if published.failed or not receivers:
        run.report_step(COMMIT, ProgressState.FAILED if published.failed else ProgressState.DONE)
        return published

    async def wait_for_copy(node: NodePlan, shell: Shell) -> str:
        await unless_down(shell, _wait_for_copy(run, node, shell, plan.conf_sha256))
        return "received the new file from Proxmox VE"

    return await run.run_on_nodes(COMMIT, receivers, wait_for_copy, limit=COPY_LIMIT)


async def _publish_earlier_stage(run: RolloutRun, commit_locally: LocalStep) -> NodeResults[str]:
    """Commit a stage of a link move's rollback, which must not depend on the pmxcfs of any single node."""
    # The nodes get the file first, because pmxcfs reloads all daemons one second after the file is published.
    results = await commit_locally(run)
    if not results.failed and (error := await publish_anywhere(run, None, ())):
        return NodeResults({error.node or run.plan.publisher: error})
    return results


async def publish_previous(run: RolloutRun, restore_locally: LocalStep) -> NodeResults[str]:
    """Restore the previous authkey and corosync.conf on all nodes.

    If the new file has reached /etc/pve, the previous content gets a higher config_version. Without quorum, it is
    written to each node directly, and `complete_rollback` updates /etc/pve after the daemons were rolled back.
    """
    # The restored file may match neither checksum in the plan, so `recover` has to know that a rollback began.
    run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
    if not is_restoring(run) and not await _may_be_published(run):
        direct = _without_conf(run, _receivers(run.plan))
        await run.run_on_nodes_quietly(_receivers(run.plan), lambda _, shell: _unstage(run, shell))
        return await restore_locally(direct)
    try:
        restored = await restored_conf(run)
    except CorotuiError as error:
        # No file was restored, so no daemon may restart: it would load the failed configuration.
        what = f"Could not restore {PVE_CONF}: {error.what}"
        return NodeResults({node.name: WorkError(what, node=node.name, changed="") for node in run.changed_nodes})
    run.journal.add_entries(run.run_id, PROXMOX, ProgressState.RUNNING, ("",), _RESTORE_BEGAN)
    keys = await restore_locally(_without_conf(run, run.plan.nodes))
    confs = await install_everywhere(run, restored, (run.plan.conf_sha256,))
    return NodeResults({**keys.by_node, **confs.by_node, **keys.errors})


def is_restoring(run: RolloutRun) -> bool:
    """True if the run's rollback replaces the new file with the previous content and a higher config_version."""
    return any(entry.step == PROXMOX and entry.detail == _RESTORE_BEGAN for entry in run.journal.entries(run.run_id))


async def _may_be_published(run: RolloutRun) -> bool:
    """True unless it is certain that this run has not changed the settings in /etc/pve/corosync.conf."""
    plan = run.plan
    if not plan.node(plan.publisher).gets_conf:
        return False  # the published file is the running one, which a rollback keeps
    if plan.proxmox is None:
        return True  # an earlier release may have begun its own rollback

    async def read(name: str) -> dict[str, str]:
        return await read_published_sums(await run.shell(name))

    answers = (await on_each(await responding_nodes(run), read)).ok.values()
    readable = [sums for sums in answers if sums.get(PVE_CONF, ABSENT) != ABSENT]
    if not readable:
        return True
    # A staged file means that a rename may still be waiting in pmxcfs.
    return any(sums[PVE_CONF] == plan.conf_sha256 or sums.get(PVE_STAGED, ABSENT) != ABSENT for sums in readable)


async def restored_conf(run: RolloutRun) -> bytes:
    """Return the previous corosync.conf with a config_version above that of the new file."""
    publisher = run.plan.node(run.plan.publisher)
    number = run.generations.digests().get(publisher.conf_sha256_before)
    if number is not None:
        earlier = run.generations.read_conf(number)
    else:
        earlier = await _read_backup(publisher, await run.shell(publisher.name))
    version = proxmox_steps(run.plan).config_version + 1
    return edit.set_option(parse(earlier), "totem.config_version", str(version)).document.data


async def _read_backup(node: NodePlan, shell: Shell) -> bytes:
    for path in (f"{CONF_PATH}{file_scripts.PREVIOUS_SUFFIX}", CONF_PATH):
        content = (await shell.run(command("cat", path), privileged=True, limit=16 << 20)).stdout
        if file_scripts.sha256_of(content) == node.conf_sha256_before:
            return content
    raise WorkError("The backup of the previous corosync.conf is missing or was modified", node=node.name, changed="")


async def install_everywhere(run: RolloutRun, conf: bytes, replaceable: Sequence[str]) -> NodeResults[str]:
    """Publish a file if a node is quorate, and write it directly on each node that pmxcfs does not update.

    `replaceable` lists the checksums that may be overwritten, besides those that the files had before the run.
    """
    digest = file_scripts.sha256_of(conf)
    await publish_anywhere(run, conf, replaceable)

    async def install(node: NodePlan, shell: Shell) -> str:
        present = await read_sum(shell, CONF_PATH)
        if present != digest:
            if present not in (*replaceable, node.conf_sha256_before):
                what = f"{CONF_PATH} was modified outside this rollout, so it was not restored"
                raise WorkError(what, node=node.name, changed="")
            await shell.put(CONF_PATH, conf, mode=node.conf_owner.mode)
        await _unstage(run, shell)
        return ""

    return await run.run_on_nodes_quietly(run.plan.nodes, install)


async def publish_anywhere(run: RolloutRun, conf: bytes | None, replaceable: Sequence[str]) -> CorotuiError | None:
    """Replace /etc/pve/corosync.conf through the first node where that succeeds. Return the first error if none does.

    If `conf` is None, the plan's file is published, which the nodes must already have in /etc/corosync.
    """
    digest = run.plan.conf_sha256 if conf is None else file_scripts.sha256_of(conf)
    before = (*replaceable, *proxmox_steps(run.plan).published_before)
    await release_abandoned_lock(run)
    failures = []
    for name in await responding_nodes(run):
        try:
            shell = await run.shell(name)
            if conf is not None:
                await shell.put(run.staged_path(CONF_PATH), conf, mode=0o600)
            await replace_published(run, shell, before, digest)
            await _unstage(run, shell)
        except CorotuiError as error:
            failures.append(error)
        else:
            return None
    return failures[0] if failures else WorkError("pmxcfs is not working on any node", changed="")


def restored_sums(run: RolloutRun, restored: bytes | None) -> dict[str, dict[str, str]]:
    """Return the checksum that each file of the rollout must have after a rollback, by node and path.

    `restored` is the result of `restored_conf` if the rollback publishes that file, otherwise None.
    """
    plan = run.plan
    sums = {node.name: {file.path: file.before for file in plan.changed_files(node)} for node in plan.nodes}
    if not plan.publisher:
        return sums
    if restored is not None:
        digest = file_scripts.sha256_of(restored)
        return {name: {**files, CONF_PATH: digest} for name, files in sums.items()}
    # Nothing was published, so any new file on these nodes is another process's change.
    for node in _receivers(plan):
        del sums[node.name][CONF_PATH]
    return sums


def completed_steps(journal: Journal) -> list[ProxmoxSteps]:
    """Return the Proxmox VE steps of the recent successful changes, oldest first."""
    saved = [run.plan.get("proxmox") for run in reversed(journal.runs(_RECENT_RUNS)) if run.state is RunState.DONE]
    return [decode(ProxmoxSteps, steps) for steps in saved if steps]


async def _unstage(run: RolloutRun, shell: Shell) -> None:
    await file_scripts.UNSTAGE.run(shell, run.file_id, CONF_PATH, timeout=15)


async def _wait_for_copy(run: RolloutRun, node: NodePlan, shell: Shell, digest: str) -> None:
    """Wait until pmxcfs has copied corosync.conf to a node. Raises WorkError on timeout."""
    async for _ in attempts(COPY_LIMIT, _PAUSE):
        if await read_sum(shell, CONF_PATH) == digest:
            await _unstage(run, shell)
            return
    raise WorkError(
        f"Proxmox VE did not write {CONF_PATH} within {COPY_LIMIT:g} s",
        node=node.name,
        changed="",
        next_step="Run `systemctl status pve-cluster` on the node for details.",
    )
