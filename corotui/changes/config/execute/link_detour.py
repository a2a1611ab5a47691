"""Moves links through temporary links, as one run of the journal with one reload per stage.

A link is removed only after its replacement has connected all nodes. The journal has the current stage, so `recover`
continues or rolls back from there.
"""

from collections.abc import Collection
from dataclasses import replace

from corotui.changes.config.execute import files
from corotui.changes.config.execute.daemons import (
    confirm_ring,
    describe_broken_links,
    is_as_planned,
    problems_by_node,
    query_cluster,
    start_daemons,
)
from corotui.changes.config.execute.device_vote import device_problems, with_device_problems
from corotui.changes.config.execute.phases import halt_unless
from corotui.changes.config.execute.rollback import describe_rollback, rollback_advice, verify_rollback
from corotui.changes.config.execute.run import RolloutRun, read_sum
from corotui.changes.config.link_detour import (
    DetourStage,
    LinkDetour,
    describe_stage,
    format_links,
    required_links,
    stage_conf,
)
from corotui.changes.config.model import Plan
from corotui.changes.config.proxmox.health import wait_for_pmxcfs
from corotui.changes.config.proxmox.publishing import publish_anywhere
from corotui.cluster.events import ProgressState
from corotui.cluster.phrasing import format_count, format_list
from corotui.conf.constants import CONF_PATH
from corotui.engine.nodes.node_plan import ConfAction, ServiceAction
from corotui.engine.observe.waits import HaltedError
from corotui.engine.outcome import Outcome
from corotui.engine.record.generations import GenerationNote
from corotui.engine.record.journal import COMMIT, LINKS, UNDO, RunState
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, RefusedError, WorkError
from corotui.monitor.model import Ring
from corotui.ssh.fanout import NodeResults, StopRequest, attempts
from corotui.ssh.file_scripts import sha256_of

_PAUSE = 1.0
_STABLE_POLLS = 2
"""The number of consecutive polls in which the links must be up. pmxcfs reloads corosync again one second later."""
_RECOVER = "Run `corotui doctor` to find the cause, then run `corotui recover --undo` to complete the rollback."


async def run_detour(run: RolloutRun, detour: LinkDetour, *, is_rollback: bool = False) -> Outcome:
    """Run the remaining stages of a link move, and roll them back if one fails or if `is_rollback` is set."""
    move = _Move(run, detour)
    if is_rollback:
        return await move.roll_back()
    try:
        for stage in range(max(detour.stage, DetourStage.TEMPORARY_ADDED), DetourStage.NEW + 1):
            if run.stop.requested:
                return move.interrupt()
            is_resumed = stage == detour.stage  # a stage is never left half done
            if not is_resumed:
                (await halt_unless(run.supervisor.check_step, run.plan.names)).raise_first()
            await move.roll_out(stage)
    except HaltedError:
        raise
    except CorotuiError as error:
        return await move.fail(error)
    ring = await confirm_ring(run, run.plan.expected_ring)
    problems = problems_by_node(ring, run.plan.names)
    has_worked = is_as_planned(ring, run.plan.expected_ring)
    run.end(RunState.DONE if has_worked else RunState.FAILED)
    what = f"Moved {format_links(detour.links)} without a restart."
    if not has_worked:
        what = f"{what} The cluster is not healthy."
        next_step = "Run `corotui doctor` to find the cause."
        return Outcome(RolloutStatus.FAILED, what, ring, problems, generation=run.generation, next_step=next_step)
    what = f"{what} The cluster is quorate with {format_count(len(run.plan.nodes), 'node')}."
    what += describe_broken_links(ring)
    done = Outcome(RolloutStatus.DONE, what, ring, generation=run.generation)
    return with_device_problems(done, await device_problems(run, ring, run.plan.conf))


class _Move:
    """A link move in progress."""

    def __init__(self, run: RolloutRun, detour: LinkDetour) -> None:
        self._run = run
        self._detour = detour
        number = run.generations.digests().get(run.plan.nodes[0].conf_sha256_before)
        if number is None or not run.plan.conf:
            raise RefusedError(
                "The link move cannot continue, because its files are missing from .corotui/generations.",
                next_step="Run `corotui recover --forget`, then `corotui plan` to see the state of the nodes.",
            )
        self._previous = run.generations.read_conf(number)
        confs = (self._conf(stage, is_rollback=back) for stage in DetourStage for back in (False, True))
        self._own_sums = {run.plan.nodes[0].conf_sha256_before, *map(sha256_of, confs)}

    def _conf(self, stage: int, *, is_rollback: bool) -> bytes:
        return stage_conf(self._detour, self._previous, self._run.plan.conf, stage, is_rollback=is_rollback)

    async def roll_out(self, stage: int, *, is_rollback: bool = False) -> None:
        """Wait for the links that a stage relies on, then install and reload its file. Idempotent."""
        for links in required_links(self._detour, self._previous, stage, is_rollback=is_rollback):
            await self._wait_until_connected(links)
        self._run.note(f"{describe_stage(self._detour, stage, is_rollback=is_rollback)}.")
        await self._install(stage, ServiceAction.RELOAD, is_rollback=is_rollback)

    async def _install(self, stage: int, action: ServiceAction, *, is_rollback: bool) -> RolloutRun:
        """Record the stage in the journal, and roll out its file. Return the run with the plan of that stage."""
        run = self._run
        plan = await self._stage_plan(stage, action, is_rollback=is_rollback)
        part = replace(run, plan=plan, stop=StopRequest())  # a stage is never left half done
        self._detour = replace(self._detour, stage=int(stage), is_rollback=is_rollback)
        run.plan = replace(run.plan, link_detour=self._detour)
        run.journal.update_plan(run.run_id, run.to_json())
        for step in (files.stage, files.run_config_test, files.commit, start_daemons):
            results = await step(part)
            run.commit_began = part.commit_began
            results.raise_first()
        return part

    async def _stage_plan(self, stage: int, action: ServiceAction, *, is_rollback: bool) -> Plan:
        """Return the plan that takes the nodes from their current files to the file of a stage."""
        run = self._run
        sums = await run.run_on_nodes_quietly(run.plan.nodes, lambda _, shell: read_sum(shell, CONF_PATH))
        sums.raise_first()
        for name, digest in sums.ok.items():
            if digest not in self._own_sums:
                raise WorkError(f"{CONF_PATH} was modified outside this rollout", node=name, changed="")
        conf = self._conf(stage, is_rollback=is_rollback)
        nodes = tuple(
            replace(
                node,
                conf_action=ConfAction.WRITE,
                conf_sha256_before=sums.ok[node.name],
                service_action=action,
                enable=node.enable and stage == DetourStage.NEW,
            )
            for node in run.plan.nodes
        )
        proxmox = run.plan.proxmox
        if proxmox is not None:
            before = (*proxmox.published_before, *sorted(self._own_sums))
            proxmox = replace(proxmox, published_before=before, publishes_last=action is ServiceAction.RESTART)
        return replace(run.plan, conf=conf, conf_sha256=sha256_of(conf), nodes=nodes, proxmox=proxmox)

    async def _wait_until_connected(self, links: Collection[int]) -> None:
        """Wait until all nodes are members and reach each other over one of these links. Raises WorkError."""
        run = self._run
        limit = run.plan.ring_limit
        run.report_step(LINKS, ProgressState.RUNNING, detail=f"waiting for {format_links(links)}", limit=limit)
        stable = 0
        problem = ""
        async for _ in attempts(limit, _PAUSE):
            problem = connection_problem(await query_cluster(run), links)
            stable = 0 if problem else stable + 1
            if stable == _STABLE_POLLS:
                run.report_step(LINKS, ProgressState.DONE, detail=f"all nodes are connected over {format_links(links)}")
                return
        what = f"The nodes did not connect over {format_links(links)} within {limit:.0f} s ({problem or 'unstable'})"
        run.report_step(LINKS, ProgressState.FAILED, detail=what)
        raise WorkError(what, changed="")

    def interrupt(self) -> Outcome:
        """Leave the move unfinished between two stages."""
        self._run.end(RunState.OPEN)
        return Outcome(
            RolloutStatus.INTERRUPTED,
            "Stopped between two stages of the link move. The cluster is connected.",
            next_step="Run `corotui recover` to continue, or `corotui recover --undo` to roll back.",
        )

    async def fail(self, error: CorotuiError) -> Outcome:
        """Roll back after a failed stage, or raise the error if no node has been changed."""
        run = self._run
        if not run.journal.step_began(run.run_id, COMMIT):
            if left := await files.unstage(run):
                error.changed = f"{error.changed} {left}".lstrip()
            run.end(RunState.UNDONE)
            raise error
        where = f"{error.node}: " if error.node else ""
        failure = f"{where}{error.what.rstrip('.')}."
        problems = {error.node or run.plan.names[0]: "the link move failed"}
        if run.keep_failed:
            run.end(RunState.OPEN)
            next_step = "Run `corotui doctor` to find the cause, then `corotui recover` or `corotui recover --undo`."
            return Outcome(RolloutStatus.FAILED, failure, next_step=next_step)
        run.note(f"{failure} Rolling back.")
        undone = await self.roll_back()
        if undone.status is not RolloutStatus.UNDONE:
            return replace(undone, what=f"{failure} {undone.what}")
        next_step = "Run `corotui network --prove` to test the new network, or use --keep to inspect a failed move."
        return replace(undone, what=f"{failure} {undone.what}", problems=problems, next_step=next_step)

    async def roll_back(self) -> Outcome:
        """Go back through the stages. If the cluster has lost quorum, restart it with the previous file instead."""
        run = self._run
        first = self._detour.stage if self._detour.is_rollback else max(self._detour.stage - 1, DetourStage.PREVIOUS)
        run.journal.add_entries(run.run_id, UNDO, ProgressState.RUNNING, ("",))
        try:
            await self._go_back(first)
        except CorotuiError as error:
            run.end(RunState.OPEN)
            where = f" on {error.node}" if error.node else ""
            return Outcome(RolloutStatus.FAILED, f"The rollback failed{where}: {error.what}.", next_step=_RECOVER)
        restored = self._conf(DetourStage.PREVIOUS, is_rollback=True)
        sums = {name: {CONF_PATH: sha256_of(restored)} for name in run.plan.names}
        remaining = await verify_rollback(run, sums, restored if run.plan.publisher else None, NodeResults())
        ring = await query_cluster(run)
        if remaining.failed:
            run.end(RunState.OPEN)
            problems = {name: error.what for name, error in remaining.errors.items()}
            what = describe_rollback(remaining)
            return Outcome(RolloutStatus.FAILED, what, ring, problems, next_step=rollback_advice(remaining))
        run.generations.add(restored, GenerationNote.ROLLED_BACK)
        run.end(RunState.UNDONE)
        return Outcome(RolloutStatus.UNDONE, "The link move was rolled back, and the previous links are in use.", ring)

    async def _go_back(self, first: int) -> None:
        if (await query_cluster(self._run)).quorate:
            for stage in range(first, DetourStage.PREVIOUS - 1, -1):
                await self.roll_out(stage, is_rollback=True)
            return
        part = await self._install(DetourStage.PREVIOUS, ServiceAction.RESTART, is_rollback=True)
        await self._wait_until_connected(
            required_links(self._detour, self._previous, DetourStage.PREVIOUS, is_rollback=True)[0]
        )
        if part.plan.publisher:
            await wait_for_pmxcfs(part, part.plan.names, quorate=part.plan.names)
            if error := await publish_anywhere(part, None, ()):
                raise error


def connection_problem(ring: Ring, links: Collection[int]) -> str:
    """Return why these links cannot carry the cluster on their own, or "" if they can."""
    for view in ring.nodes:
        if view.name not in ring.members or not view.is_responding:
            return f"{view.name} is not a member"
        if peers := view.peers_without_link(links.__contains__):
            return f"{view.name} cannot reach {format_list(peers)}"
        if len(ring.nodes) > 1 and not view.links:
            return f"{view.name} does not report its links"
    return "" if ring.quorate else "the cluster has no quorum"
