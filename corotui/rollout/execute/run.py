"""A rollout in progress: runs each step on all nodes at once, journals and reports it, and can be loaded again."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TypeVar

from corotui.cluster.events import EventSink, Note, ProgressState, StepChanged, ignore_event
from corotui.cluster.finding import Finding
from corotui.errors import CorotuiError, FileError, RefusedError
from corotui.rollout.history.generations import GenerationStore
from corotui.rollout.history.journal import (
    COMMIT,
    LEAVE,
    RESOURCES,
    RING,
    STAGE,
    START,
    STEPS,
    TEST,
    Journal,
    JournalEntry,
    RunRecord,
    RunState,
)
from corotui.rollout.history.plan_json import plan_from_json, plan_to_json
from corotui.rollout.members import LeavingNode
from corotui.rollout.model import ABSENT, NodePlan, Plan
from corotui.rollout.overrides import Override
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, on_each
from corotui.ssh.lock import ClusterLock
from corotui.ssh.shell import Shell

T = TypeVar("T")
N = TypeVar("N", NodePlan, LeavingNode)

_LOG_MARGIN = 0.5
"""A log is read from this many seconds before its daemon's start: a node counts back from the moment at which it is
asked, which is later than the moment at which corotui asks."""

NodeOperation = Callable[[NodePlan, Shell], Awaitable[str]]
"""What a step does on one node; returns a detail to show, or ""."""
Diagnose = Callable[[Shells], Awaitable[Sequence[Finding]]]
"""Asks the doctor what is wrong with the ring, best first."""


@dataclass
class JournaledRun:
    """Steps on nodes that are journaled and reported."""

    shells: Shells
    """Shells of all nodes."""
    journal: Journal
    """The journal of the cluster directory."""
    run_id: int = 0
    """Id of the run in the journal."""
    report: EventSink = ignore_event
    """Receives the events."""

    def report_step(
        self,
        step: str,
        state: ProgressState,
        nodes: Sequence[str] = (),
        detail: str = "",
        limit: float | None = None,
    ) -> None:
        """Journals and reports that a step changed its state: on nodes, or as a whole if none are given."""
        self._on_step(step, state)
        self.journal.add_entries(self.run_id, step, state, nodes or ("",), detail)
        for name in nodes or (None,):
            self.report(StepChanged(step=step, state=state, node=name, detail=detail, limit=limit))

    def _on_step(self, step: str, state: ProgressState) -> None:
        """Is called before a step is journaled."""

    async def on_nodes(
        self, step: str, nodes: Collection[str], operation: Callable[[str], Awaitable[str]], limit: float | None = None
    ) -> NodeResults[str]:
        """Runs a part of a step on these nodes at once. The operation returns a detail that is shown, or ""."""
        if nodes:
            self.report_step(step, ProgressState.RUNNING, tuple(nodes), limit=limit)

        async def reported(name: str) -> str:
            try:
                detail = await operation(name)
            except CorotuiError as error:
                self.report_step(step, ProgressState.FAILED, [name], error.what)
                raise
            self.report_step(step, ProgressState.DONE, [name], detail)
            return detail

        return await on_each(nodes, reported)


@dataclass(kw_only=True)
class RolloutRun(JournaledRun):
    """A rollout in progress."""

    plan: Plan
    """The plan that is carried out."""
    generations: GenerationStore
    """Every configuration that was rolled out from the directory."""
    lock: ClusterLock
    """The locks of all nodes, which this run holds."""
    stop: StopRequest = field(default_factory=StopRequest)
    """Asked at every safe point."""
    generation: int = 0
    """The number under which the configuration is kept."""
    new_generation: bool = False
    """Whether that generation began with this run, so that it is removed when the run is undone."""
    file_id: str = field(default_factory=file_scripts.new_file_id)
    """Part of the names of its staged files, which tells them from those of other rollouts."""
    commit_began: bool = False
    """Whether a file may have been replaced already: then a lost lock is taken again, else the run ends unchanged."""
    diagnose: Diagnose | None = None
    """Finds the reason of a failure before it is undone; None where only the nodes' logs are asked."""
    ends_as: RunState | None = None
    """How the run ended, None while it has not."""
    keep_failed: bool = False
    """Whether a change that fails after its commit stays as it is, instead of being undone."""
    overrides: frozenset[Override] = frozenset()
    """The safety checks that were overridden for this change. The journal keeps them for `recover`."""
    tests: dict[str, str | RefusedError] = field(default_factory=dict)
    """Node -> a remark on its corosync's test of the configuration, or why corosync refuses it."""
    has_outdated_pings: bool = False
    """Whether a reload left a daemon with the pings of an earlier token, which the next reload puts right."""
    start_began: float = 0.0
    """When the first start, restart or reload began, seconds of time.monotonic(); 0 while none did."""

    async def shell(self, name: str) -> Shell:
        """Returns the connection to a node whose lock is held; raises its error if there is none.

        A lock that was lost before the commit raises WorkError. After it, the lock is taken again: raises LockedError
        if another has it.
        """
        shell = self.shells.shell(name)
        if not self.commit_began:
            self.lock.raise_if_lost(name)
        elif await self.lock.ensure(name):
            self.note("The lock on the node was lost; it is taken again.", name)
        return shell

    def staged_path(self, path: str) -> str:
        """Returns the path of this run's staged file of a target."""
        return file_scripts.staged_path(path, self.file_id)

    @property
    def changed_nodes(self) -> tuple[NodePlan, ...]:
        """The nodes on which a file changes."""
        return tuple(node for node in self.plan.nodes if self.plan.changed_files(node))

    def to_json(self) -> dict[str, object]:
        """Returns what the journal keeps of the run: all that another process needs to finish or undo it."""
        return {
            **plan_to_json(self.plan),
            "generation": self.generation,
            "new_generation": self.new_generation,
            "file_id": self.file_id,
            "overrides": sorted(self.overrides),
            "operator": self.lock.holder.operator,
        }

    @property
    def is_detached(self) -> bool:
        """Whether Pacemaker leaves its resources alone because of this run.

        The step RESOURCES runs from the moment when Pacemaker lets go of them until it watches them again.
        """
        return is_in_maintenance(self.journal.entries(self.run_id))

    def end(self, state: RunState) -> None:
        """Ends the run. If it was undone, its generation is removed.

        While Pacemaker does not watch its resources, the run stays open in the journal, so that `recover` finds it.
        """
        self.ends_as = state
        self.journal.end(self.run_id, RunState.OPEN if self.is_detached else state)
        if state is RunState.UNDONE and self.new_generation:
            self.generations.remove(self.generation)

    def finished_nodes(self, step: str) -> frozenset[str]:
        """Returns the nodes that a step is done with, by the journal: those of a run that was interrupted, too."""
        return finished_nodes(self.journal.entries(self.run_id), step)

    @property
    def seconds_since_start(self) -> float:
        """How long ago the first daemon was told to start or reload."""
        now = time.monotonic()
        return now - (self.start_began or now) + _LOG_MARGIN

    def note(self, text: str, node: str | None = None) -> None:
        """Reports a sentence for the log."""
        self.report(Note(text=text, node=node))

    def _on_step(self, step: str, state: ProgressState) -> None:
        """Shows the step to others in the nodes' locks, and notes when daemons began to change."""
        self.lock.show_step(step)
        if step == START and state is ProgressState.RUNNING:
            self.start_began = self.start_began or time.monotonic()

    async def run_on_nodes(
        self, step: str, nodes: Sequence[NodePlan], operation: NodeOperation, *, limit: float | None = None
    ) -> NodeResults[str]:
        """Runs an operation on these nodes at once, reports and journals its progress on each.

        The operation returns a detail that is shown, or "". The other nodes have nothing to do in this step. `limit`:
        how long it may take, seconds; shown only.
        """
        if skipped := [node.name for node in self.plan.nodes if node not in nodes]:
            self.report_step(step, ProgressState.SKIPPED, skipped)
        results = await self.run_part_on_nodes(step, nodes, operation, limit=limit)
        self.report_step(step, ProgressState.FAILED if results.failed else ProgressState.DONE)
        return results

    async def run_part_on_nodes(
        self,
        step: str,
        nodes: Sequence[N],
        operation: Callable[[N, Shell], Awaitable[str]],
        *,
        limit: float | None = None,
    ) -> NodeResults[str]:
        """Does what `run_on_nodes` does for one part of a step: the step as a whole goes on."""
        by_name = {node.name: node for node in nodes}

        async def on_node(name: str) -> str:
            return await operation(by_name[name], await self.shell(name))

        return await self.on_nodes(step, by_name, on_node, limit)

    async def run_on_nodes_quietly(
        self, nodes: Sequence[N], operation: Callable[[N, Shell], Awaitable[T]]
    ) -> NodeResults[T]:
        """Runs an operation on these nodes at once, without a report."""
        by_name = {node.name: node for node in nodes}

        async def on_node(name: str) -> T:
            return await operation(by_name[name], await self.shell(name))

        return await on_each(by_name, on_node)


def is_in_maintenance(entries: Iterable[JournalEntry]) -> bool:
    """True if the run with these entries has set Pacemaker's maintenance mode and has not ended it."""
    states = [entry.state for entry in entries if entry.step == RESOURCES]
    return bool(states) and states[-1] is not ProgressState.DONE


def finished_nodes(entries: Iterable[JournalEntry], step: str) -> frozenset[str]:
    """Return the nodes on which a step has completed."""
    last = {entry.node: entry.state for entry in entries if entry.step == step}
    return frozenset(name for name, state in last.items() if name and state is ProgressState.DONE)


def steps_of(plan: Plan | None) -> tuple[str, ...]:
    """Returns the steps of a rollout in their order. `plan`: None if it is not known."""
    return (STAGE, TEST, COMMIT, LEAVE, START, RING) if plan is not None and plan.members.leaving else STEPS


async def read_sum(shell: Shell, path: str) -> str:
    """Returns the sha256 of a file on a node, ABSENT for none. Raises what `Shell.run` raises."""
    return (await read_sums(shell, path)).get(path, ABSENT)


async def read_sums(shell: Shell, *paths: str) -> dict[str, str]:
    """Returns the sha256 of files on a node now, by path. Raises what `Shell.run` raises."""
    return file_scripts.parse_sums((await file_scripts.SUMS.run(shell, "", *paths)).expect().text)


def rollout_nodes(journal: Journal) -> tuple[str, ...]:
    """Returns the names of all nodes of the interrupted rollout, leaving nodes last; none if there is no rollout."""
    record = journal.unfinished_run()
    if record is None:
        return ()
    plan = plan_from_json(record.plan, b"")
    return (*plan.names, *plan.members.leaving_names)


def read_rolled_out(record: RunRecord, generations: GenerationStore) -> bytes:
    """Returns the configuration of a run, b"" if its file is gone. Raises FileError if the file was changed since."""
    number = int(record.plan["generation"])
    try:
        conf = generations.read_conf(number)
    except CorotuiError:
        return b""  # undoing needs no configuration, and finishing finds it staged on the nodes
    if file_scripts.sha256_of(conf) != record.plan["conf_sha256"]:
        raise FileError(str(generations.path(number)), "was changed after it was rolled out; put it back")
    return conf
