"""A rollout in progress: runs each step on the nodes in parallel, and journals and reports the progress."""

import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import field

from corotui.changes.config.members import LeavingNode
from corotui.changes.config.model import Plan
from corotui.changes.config.plan_json import plan_from_json, plan_to_json
from corotui.classes import dataclass
from corotui.cluster.events import Note, ProgressState
from corotui.cluster.finding import Finding
from corotui.engine.guard import Guard
from corotui.engine.nodes.node_plan import ABSENT, NodePlan
from corotui.engine.observe.supervision import Supervised, Supervisor
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import (
    COMMIT,
    KEY_HOLDERS,
    LEAVE,
    PROXMOX,
    RING,
    SET_UP,
    STAGE,
    START,
    STEPS,
    TEST,
    UNDO,
    Journal,
    JournalEntry,
    RunRecord,
    RunState,
    is_in_maintenance,
)
from corotui.engine.record.recorder import Recorder
from corotui.engine.record.steps import JournaledRun
from corotui.errors import CorotuiError, FileError, RefusedError
from corotui.ssh import file_scripts
from corotui.ssh.fanout import NodeResults, Shells, StopRequest, on_each
from corotui.ssh.lock import ClusterLock
from corotui.ssh.shell import Shell

_LOG_MARGIN = 0.5
"""Extra seconds of log to read, which allow for the delay before the node runs the log query."""

NodeOperation = Callable[[NodePlan, Shell], Awaitable[str]]
"""A function that performs a step on one node. It returns a detail to display, or ""."""
Diagnose = Callable[[Shells], Awaitable[Sequence[Finding]]]
"""A function that runs the doctor and returns the findings, most likely cause first."""

BeforeCommit = Callable[[Shells], Awaitable[NodeResults[str]]]


@dataclass(frozen=True, slots=True)
class Callbacks:
    """What a run needs from its caller. None means that the caller does not provide it."""

    reconnect: Callable[[Sequence[str]], Awaitable[Shells]] | None = None
    """Connects to nodes again after a deviation."""
    confirm: Callable[[str, str], Awaitable[bool]] | None = None
    """Prompts the operator with a question and its explanation."""
    before_commit: BeforeCommit | None = None
    """Prepares the nodes for the new files, once the change can no longer be refused."""


NO_CALLBACKS = Callbacks()


@dataclass(kw_only=True)
class RolloutRun(JournaledRun):
    """A rollout in progress."""

    plan: Plan
    generations: GenerationStore
    """Every configuration that was rolled out from the directory."""
    recorder: Recorder
    supervisor: Supervisor
    """Watches the cluster. `shells` must be its shells."""
    guard: Guard
    callbacks: Callbacks = NO_CALLBACKS
    stop: StopRequest = field(default_factory=StopRequest)
    """The operator's request to stop, which is checked whenever the rollout can safely be interrupted."""
    generation: int = 0
    """The generation number of the corosync.conf that is being rolled out."""
    new_generation: bool = False
    """True if this run created the generation, in which case a rollback deletes it."""
    file_id: str = field(default_factory=file_scripts.new_file_id)
    """The ID in the names of this run's staged files, which distinguishes them from those of other rollouts."""
    commit_began: bool = False
    """True once a file may have been replaced on a node. A lost lock is then reacquired and the run continues."""
    is_recorded: bool = False
    """True once the nodes' record shows that the commit has begun."""
    diagnose: Diagnose | None = None
    """The function that diagnoses a failure before the rollback. If None, only the nodes' logs are read."""
    ends_as: RunState | None = None
    """The final state of the run, or None while it is in progress."""
    keep_failed: bool = False
    """True if a change that fails after its commit is left in place instead of being rolled back."""
    tests: dict[str, str | RefusedError] = field(default_factory=dict)
    """The result of `corosync -t` on each node: a remark, or the error if corosync rejected the file."""
    has_outdated_pings: bool = False
    """True if a reload left a daemon with knet ping timers that are based on the previous token timeout.

    A second reload corrects the timers.
    """
    token_ms: int = 0
    """The longest token timeout that a daemon reported after a reload, or 0 if none did."""
    pmxcfs_faults: tuple[CorotuiError, ...] = ()
    """The failures of pmxcfs that stopped the run before it took a node down."""
    start_began: float = 0.0
    """The time.monotonic() value when corosync was first started, restarted or reloaded, or 0 until then."""

    @property
    def lock(self) -> ClusterLock:
        """The node locks that this run holds."""
        return self.recorder.lock

    async def shell(self, name: str) -> Shell:
        """Return the connection to a locked node, or raise the node's connection error.

        If the lock was lost before the commit, raises WorkError. After the commit, the lock is reacquired, which raises
        LockedError if another process holds it.
        """
        shell = self.shells.shell(name)
        self.supervisor.raise_if_abandoned(name)
        if self.commit_began and not self.is_recorded and self.journal.step_began(self.run_id, COMMIT):
            await self.recorder.save()
            self.is_recorded = True
        if not self.commit_began:
            self.lock.raise_if_lost(name)
        elif await self.lock.ensure(name):
            self.note("The node lock was lost and has been reacquired.", name)
        return shell

    def staged_path(self, path: str) -> str:
        """Return the path at which this run stages the file `path`."""
        return file_scripts.staged_path(path, self.file_id)

    @property
    def changed_nodes(self) -> tuple[NodePlan, ...]:
        """The nodes on which the rollout changes corosync.conf or the authkey."""
        return tuple(node for node in self.plan.nodes if self.plan.changed_files(node))

    def to_json(self) -> dict[str, object]:
        """Return the journal record with everything that another process needs to finish or roll back the run."""
        return {
            **plan_to_json(self.plan),
            "generation": self.generation,
            "new_generation": self.new_generation,
            "file_id": self.file_id,
            KEY_HOLDERS: self._key_holders(),
            "operator": self.lock.holder.operator,
        }

    def _key_holders(self) -> dict[str, str]:
        keys = [node.key_sha256_before for node in self.plan.nodes if node.was_in_ring]
        removed = (*self.plan.members.leaving_names, *self.plan.members.dead)
        return dict.fromkeys(removed, keys[0]) if keys else {}

    @property
    def is_detached(self) -> bool:
        """True if this run has put Pacemaker in maintenance mode and has not ended the mode yet."""
        return is_in_maintenance(self.journal.entries(self.run_id))

    @property
    def is_rolling_back(self) -> bool:
        """True once the rollback of this run has begun."""
        return self.journal.step_began(self.run_id, UNDO)

    def end(self, state: RunState) -> None:
        """Record the end of the run in the journal, and delete its generation if the run was rolled back.

        While Pacemaker is still in maintenance mode, or Proxmox VE has steps left, the run stays unfinished so that
        `recover` finds it.
        """
        self.ends_as = state
        proxmox = [entry.state for entry in self.journal.entries(self.run_id) if entry.step == PROXMOX]
        awaits_proxmox = proxmox[-1:] == [ProgressState.RUNNING]
        self.journal.end(self.run_id, RunState.OPEN if self.is_detached or awaits_proxmox else state)
        if state is RunState.UNDONE and self.new_generation and not awaits_proxmox:
            self.generations.remove(self.generation)

    def finished_nodes(self, step: str) -> frozenset[str]:
        """Return the nodes on which a step has completed, including in interrupted attempts."""
        return finished_nodes(self.journal.entries(self.run_id), step)

    @property
    def seconds_since_start(self) -> float:
        """The seconds since this run first started or reloaded a daemon, plus a margin for reading logs."""
        now = time.monotonic()
        return now - (self.start_began or now) + _LOG_MARGIN

    def ignore_stop_requests(self) -> None:
        """Let the rest of the run ignore the stop requests so far. Only a further Ctrl+C ends its waits."""
        self.stop = StopRequest()
        self.supervisor.waits.ignore_earlier_interruptions()

    def note(self, text: str, node: str | None = None) -> None:
        """Report a message for the activity log."""
        self.report(Note(text=text, node=node))

    def _on_step(self, step: str, state: ProgressState) -> None:
        """Write the current step to the node locks, and record the time of the first start, restart or reload."""
        self.lock.show_step(step)
        if step == START and state is ProgressState.RUNNING:
            self.start_began = self.start_began or time.monotonic()

    async def run_on_nodes(
        self, step: str, nodes: Sequence[NodePlan], operation: NodeOperation, *, limit: float | None = None
    ) -> NodeResults[str]:
        """Run a whole step on these nodes in parallel, and report it as skipped on the other nodes.

        The operation returns a detail to display, or "". `limit` is the timeout to display in seconds; it is not
        enforced.
        """
        if skipped := [node.name for node in self.plan.nodes if node not in nodes]:
            self.report_step(step, ProgressState.SKIPPED, skipped)
        results = await self.run_part_on_nodes(step, nodes, operation, limit=limit)
        self.report_step(step, ProgressState.FAILED if results.failed else ProgressState.DONE)
        return results

    async def run_part_on_nodes[N: (NodePlan, LeavingNode)](
        self,
        step: str,
        nodes: Sequence[N],
        operation: Callable[[N, Shell], Awaitable[str]],
        *,
        limit: float | None = None,
    ) -> NodeResults[str]:
        """Run part of a step on these nodes in parallel, without reporting the step as finished."""
        by_name = {node.name: node for node in nodes}

        async def on_node(name: str) -> str:
            return await operation(by_name[name], await self.shell(name))

        return await self.on_nodes(step, by_name, on_node, limit)

    async def run_on_nodes_quietly[T, N: (NodePlan, LeavingNode)](
        self, nodes: Sequence[N], operation: Callable[[N, Shell], Awaitable[T]]
    ) -> NodeResults[T]:
        """Run an operation on these nodes in parallel, without reporting progress."""
        by_name = {node.name: node for node in nodes}

        async def on_node(name: str) -> T:
            return await operation(by_name[name], await self.shell(name))

        return await on_each(by_name, on_node)


def finished_nodes(entries: Iterable[JournalEntry], step: str) -> frozenset[str]:
    """Return the nodes on which a step has completed."""
    last = {entry.node: entry.state for entry in entries if entry.step == step}
    return frozenset(name for name, state in last.items() if name and state is ProgressState.DONE)


def steps_of(plan: Plan | None) -> tuple[str, ...]:
    """Return the steps of a rollout in order. `plan` is None if it is unknown."""
    if plan is None:
        return STEPS
    leave = (LEAVE,) if plan.members.leaving else ()
    set_up = (SET_UP,) if plan.additions.setups else ()
    return (STAGE, TEST, COMMIT, *leave, *set_up, START, RING)


async def read_sum(shell: Shell, path: str) -> str:
    """Return the sha256 of a file on a node, or ABSENT. Raises the errors of `Shell.run`."""
    return (await read_sums(shell, path)).get(path, ABSENT)


async def read_sums(shell: Shell, *paths: str) -> dict[str, str]:
    """Return the sha256 of files on a node, by path. Raises the errors of `Shell.run`."""
    return file_scripts.parse_sums((await file_scripts.SUMS.run(shell, "", *paths)).expect().text)


def rollout_nodes(journal: Journal) -> tuple[str, ...]:
    """Return the nodes of the interrupted rollout, removed nodes last. Empty if no rollout was interrupted."""
    record = journal.unfinished_run()
    if record is None:
        return ()
    plan = plan_from_json(record.plan, b"")
    return (*plan.names, *plan.members.leaving_names)


def read_rolled_out(record: RunRecord, generations: GenerationStore) -> bytes:
    """Return the corosync.conf that a run rolls out, or b"" if the stored copy is missing.

    Raises FileError if the stored copy was modified.
    """
    number = int(record.plan["generation"])
    try:
        conf = generations.read_conf(number)
    except CorotuiError:
        return b""  # a rollback does not need the file, and finishing uses the copies staged on the nodes
    if file_scripts.sha256_of(conf) != record.plan["conf_sha256"]:
        raise FileError(
            str(generations.path(number)), "was modified after it was rolled out; restore its original content"
        )
    return conf


def supervised_parts(plan: Plan) -> Supervised:
    """Return the parts of a rollout's plan that the supervision needs."""
    nodes = tuple(node.name for node in plan.nodes if node.pacemaker)
    return Supervised(
        plan.assumed, plan.expected_ring, plan.impact.down_services, nodes, has_services=bool(plan.impact.services)
    )
