"""Verifies on every node that a rollback has restored the files and the daemon."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.members import LeavingNode
from corotui.changes.config.restoration import Leftover, LeftoverKind, find_leftover
from corotui.cluster.events import ProgressState
from corotui.conf.constants import CONF_PATH, DEFAULT_RELEASE
from corotui.engine.nodes import service
from corotui.engine.nodes.node_plan import ABSENT, NodePlan
from corotui.engine.nodes.snapshot import take_snapshot
from corotui.engine.record.journal import LEAVE, START, UNDO
from corotui.errors import CorotuiError, WorkError
from corotui.monitor.running_conf import has_full_reload
from corotui.ssh.fanout import NodeResults, attempts
from corotui.ssh.shell import Shell

SETTLE_LIMIT = 5.0
"""The timeout for the daemons to show the restored settings after a reload, in seconds."""
_PAUSE = 0.5
_NEEDS_DAEMON_ROLLBACK = (LeftoverKind.STOPPED, LeftoverKind.RUNNING, LeftoverKind.SETTINGS)

ExpectedSums = Mapping[str, Mapping[str, str]]
"""The checksum that each file must have, by node and path."""


async def verify_nodes(run: RolloutRun, sums: ExpectedSums) -> NodeResults[str]:
    """Return "" for each node that is in its previous state, and an error with the difference for each other node.

    A daemon can miss the reload of the restored file, or load the failed file through a reload that corotui did not
    send. Such daemons are reloaded once. Any that still differ are journaled, so that `recover` rolls them back.
    """
    found = await _reload_outdated(run, sums)
    has_files = _has_files(found)
    results: dict[str, str | CorotuiError] = {}
    for name, result in found.by_node.items():
        if isinstance(result, CorotuiError):
            what = f"Its state is unknown, because the query failed: {result.what}"
            results[name] = WorkError(what, node=name, changed="")
        elif result is None:
            results[name] = ""
        else:
            results[name] = WorkError(result.what, node=name, changed="")
            # The next attempt can still reload a daemon that was not reloaded now, which is better than a restart.
            awaits_reload = result.kind is LeftoverKind.SETTINGS and not has_files
            if result.kind in _NEEDS_DAEMON_ROLLBACK and not awaits_reload:
                run.journal.add_entries(run.run_id, UNDO, ProgressState.FAILED, (name,), result.what)
    is_touched = run.journal.step_began(run.run_id, LEAVE)
    left = await run.run_on_nodes_quietly(run.plan.members.leaving if is_touched else (), _verify_leaving_node)
    return NodeResults({**results, **left.by_node})


async def outdated_members(run: RolloutRun, sums: ExpectedSums) -> list[str]:
    """Reload the daemons that use the new nodelist, and return the members that may still use it.

    A node that has booted since the commit has loaded the new file, even if the rollout has reloaded nothing.
    """
    found = await _reload_outdated(run, sums)
    outdated = _nodes_with(found, (LeftoverKind.SETTINGS,))
    if run.journal.step_began(run.run_id, START):
        outdated += [*found.errors, *_nodes_with(found, (LeftoverKind.FILE, LeftoverKind.UNKNOWN))]
    if not outdated:
        return []
    ring = await run.supervisor.query_ring()
    return [name for name in outdated if ring.may_be_member(name)]


async def _reload_outdated(run: RolloutRun, sums: ExpectedSums) -> NodeResults[Leftover | None]:
    """Reload the daemons that differ from their restored file, and return what is left on each node."""
    found = await _compare(run, sums)
    outdated = _nodes_with(found, (LeftoverKind.SETTINGS,))
    # A reload reaches all members, so none of them may still have the failed file.
    if outdated and _has_files(found):
        await _reload(run, outdated)
        async for _ in attempts(SETTLE_LIMIT, _PAUSE):
            found = await _compare(run, sums)
            if not _nodes_with(found, (LeftoverKind.SETTINGS,)):
                break
    return found


def _has_files(found: NodeResults[Leftover | None]) -> bool:
    return not found.failed and not _nodes_with(found, (LeftoverKind.FILE,))


async def _compare(run: RolloutRun, sums: ExpectedSums) -> NodeResults[Leftover | None]:
    async def compare(node: NodePlan, shell: Shell) -> Leftover | None:
        return find_leftover(node, sums[node.name], await take_snapshot(shell, key_path=run.plan.key_path))

    return await run.run_on_nodes_quietly(run.plan.nodes, compare)


def _nodes_with(found: NodeResults[Leftover | None], kinds: Collection[LeftoverKind]) -> list[str]:
    return [name for name, leftover in found.ok.items() if leftover is not None and leftover.kind in kinds]


async def _reload(run: RolloutRun, names: Collection[str]) -> None:
    """Reload corosync through each of these nodes, which may be in different partitions. Failures are ignored."""
    for name in names:
        if not has_full_reload(run.plan.node(name).release or DEFAULT_RELEASE):
            continue
        run.note("corosync is not running with the restored configuration yet. Reloading it.", name)
        with suppress(CorotuiError):
            shell = await run.shell(name)
            await service.reload(shell)
            await service.reload(shell)  # corrects the ping timers after a change of the token; see has_outdated_pings


async def _verify_leaving_node(node: LeavingNode, shell: Shell) -> str:
    """Raise WorkError unless a node that was being removed has its corosync.conf and its daemon again."""
    if not node.was_running:
        return ""
    now = await take_snapshot(shell, key_path=node.key_path)
    if now.sha256_of(CONF_PATH) == ABSENT:
        raise WorkError(f"{CONF_PATH} is missing", node=node.name, changed="")
    if leftover := find_leftover(NodePlan(node.name, was_running=True), {}, now):
        raise WorkError(leftover.what, node=node.name, changed="")
    return ""
