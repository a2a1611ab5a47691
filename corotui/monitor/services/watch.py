"""Keeps the state of the services up to date while the cluster is monitored.

One node is queried whenever any node logs that Pacemaker is working, and otherwise at long intervals.
"""

import asyncio
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from math import inf

from corotui.cluster.events import Purpose
from corotui.monitor.bug_log import BugLog
from corotui.monitor.model import Ring, RunningOperation
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks
from corotui.monitor.proxmox.ha import HaStatus
from corotui.monitor.query import PacemakerQueries, early_pacemaker_query, query_pacemaker_and_cib
from corotui.monitor.services.query import OpenShell, query_blocked, query_ha, query_replicas, timed_operations
from corotui.ssh.connections import OpeningShell
from corotui.ssh.fanout import Shells, wait_for_event
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.redundancy import Answers, with_redundancy
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.status import Pacemaker

INTERVAL = 10.0  # seconds between two queries of a quiet cluster
REPLICATION_INTERVAL = 6.0  # seconds between two queries of a database
SETTLED = 3.0  # seconds without a signal after which Pacemaker's reaction counts as complete
DEBOUNCE = 0.15  # seconds from a signal to the query; Pacemaker logs a result before it reaches the CIB
PATIENCE = 1.0  # seconds that a query may take before a node that is known to be alive is queried too


class ServiceWatch:
    """The last state of Pacemaker or Proxmox HA."""

    def __init__(self, shell: OpenShell, on_update: Callable[[], None], bugs: BugLog | None = None) -> None:
        self._shell = shell
        self._bugs = bugs or BugLog()
        self._on_update = on_update
        self._signaled = asyncio.Event()
        self._ring: Ring | None = None
        self._witness = ""  # the node that signaled last, and is therefore alive
        self._signaled_at: dict[str, float] = {}
        self._pacemaker: Pacemaker | None = None
        self._cib: CibCopy | None = None
        self._checks: PacemakerChecks | None = None
        self._scheduler: SchedulerOutput | None = None
        self._is_scheduler_outdated = False
        self._search: asyncio.Task[None] | None = None  # the query of the scheduler
        self._ha: HaStatus | None = None
        self._answers: Answers = {}
        self._operations: dict[RunningOperation, float | None] = {}  # with the time at which each began
        self._has_state = asyncio.Event()
        self._duration = 0.0  # seconds that the last query took
        self.settled: Pacemaker | None = None
        """The state that placement events use. It skips the steps of a short transition, so a move is one event."""

    def signal(self, node: str) -> None:
        """Request a query, because Pacemaker is working on a node."""
        self._witness = node
        self._signaled_at[node] = time.monotonic()
        self._signaled.set()

    def added_to(self, ring: Ring) -> Ring:
        """Return the cluster state with its services. A new membership also requests a query."""
        before = self._ring
        self._ring = ring
        if before is None or (before.members, before.quorate) != (ring.members, ring.quorate):
            self._signaled.set()
        operations = tuple(replace(item, since=since) for item, since in self._operations.items())
        if self._pacemaker is not None:
            if self._checks is None or self._checks.state is not self._pacemaker:
                self._checks = PacemakerChecks(self._pacemaker, None if self._cib is None else self._cib.config)
            ring = self._checks.added_to(ring)
        return replace(ring, scheduler=self._scheduler, ha=self._ha, operations=operations)

    async def run(self, first_node: str) -> None:
        """Query the services until cancelled. `first_node` is queried while the membership is still unknown."""
        shell = OpeningShell(first_node, partial(self._shell, first_node))
        async with early_pacemaker_query(Shells({first_node: shell}), Purpose.POLL) as started:
            await self._signaled.wait()
            await self._refresh(None if self._witness else started)
        try:
            await self._follow()
        finally:
            if self._search is not None:
                await _end(self._search)

    async def _follow(self) -> None:
        settled_at = time.monotonic()
        is_quiet = True
        while True:
            if is_quiet or time.monotonic() - settled_at > INTERVAL:
                self.settled = self._pacemaker
                settled_at = time.monotonic()
            self._on_update()
            was_signaled = await self._rest(is_quiet=is_quiet)
            if was_signaled and is_quiet:
                settled_at = time.monotonic()
            is_quiet = not was_signaled
            if was_signaled:
                await asyncio.sleep(max(DEBOUNCE, self._duration / 2))
            await self._refresh()

    async def watch_replication(self) -> None:
        """Query the databases until cancelled. This runs beside `run`, so that a hung database delays nothing else."""
        await self._has_state.wait()
        while True:
            assert self._ring is not None
            answers: Answers = {}
            with self._bugs.contained("the query of the replication"):
                answers = await query_replicas(replace(self._ring, pacemaker=self._pacemaker), self._cib, self._shell)
            self._answers = answers
            if self._answers:
                self._add_answers()
                self._on_update()
            await asyncio.sleep(REPLICATION_INTERVAL)

    def _add_answers(self) -> None:
        if self._pacemaker is None or self._cib is None:
            return
        if any(resource.promoted for resource in self._pacemaker.resources):
            self._pacemaker = with_redundancy(self._pacemaker, self._cib.config, self._answers)

    async def _rest(self, *, is_quiet: bool) -> bool:
        """Wait for the next query. Return True on a signal.

        The scheduler is queried meanwhile if the cluster is quiet, or if it waits for a fencing. A signal does not end
        that query, because busy nodes signal more often than they answer.
        """
        if self._search is not None and (self._search.done() or self._search.cancelling()):
            await _end(self._search)
            self._search = None
        if self._search is None and (is_quiet or _is_fencing(self._pacemaker)):
            self._search = asyncio.create_task(self._find_blocked())
        return await wait_for_event(self._signaled, INTERVAL if is_quiet else SETTLED)

    async def _find_blocked(self) -> None:
        if self._scheduler is None or self._is_scheduler_outdated:
            self._is_scheduler_outdated = False
            scheduler = None
            with self._bugs.contained("the query of the scheduler"):
                scheduler = await query_blocked(self._pacemaker, self._cib, self._shell)
            self._scheduler = scheduler
            self._on_update()

    async def _refresh(self, started: PacemakerQueries | None = None) -> None:
        """Query one node. A node that has just lost power does not answer, so a slow query gets a rival on another.

        The first answer counts. A slow query is not given up, because in a storm each query is slow.
        """
        patience = max(PATIENCE, 2 * self._duration)
        queries: dict[str, asyncio.Task[None]] = {}
        self._signaled.clear()
        try:
            while not any(query.done() for query in queries.values()):
                ring = self._by_preference()
                timeout = DEBOUNCE
                if ring.nodes[0].name not in queries and not self._has_live_node(queries, patience):
                    timeout = patience * 2 ** len(queries)
                    queries[ring.nodes[0].name] = asyncio.create_task(self._query(ring, started))
                    started = None
                await asyncio.wait(queries.values(), timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for query in queries.values():
                query.cancel()
            for query in queries.values():
                await _end(query)

    def _has_live_node(self, names: Collection[str], seconds: float) -> bool:
        """True if one of these nodes is a member, and has signaled in the last seconds."""
        assert self._ring is not None
        members = [view.name for view in self._ring.nodes if view.is_responding and view.name in self._ring.members]
        since = time.monotonic() - seconds
        return any(self._signaled_at.get(name, -inf) > since for name in names if name in members)

    def _by_preference(self) -> Ring:
        """Return the cluster state with the node that is most likely to answer first."""
        ring = self._ring
        assert ring is not None
        nodes = sorted(
            ring.nodes,
            key=lambda view: (not view.is_responding, view.name not in ring.members, view.name != self._witness),
        )
        return replace(ring, nodes=tuple(nodes))

    async def _query(self, ring: Ring, started: PacemakerQueries | None) -> None:
        began = time.monotonic()
        pacemaker, cib = await query_pacemaker_and_cib(ring, self._shell, Purpose.POLL, started=started)
        self._ha = await query_ha(ring, self._shell, Purpose.POLL)
        if cib is None or self._cib is None or cib.config.version != self._cib.config.version:
            self._is_scheduler_outdated = True
            # During a fencing, the agents keep updating attributes, and the prediction would keep disappearing.
            if not (_is_fencing(self._pacemaker) and _is_fencing(pacemaker)):
                self._scheduler = None
                if self._search is not None:
                    self._search.cancel()
        self._time_operations(pacemaker, cib)
        self._pacemaker = pacemaker
        self._cib = cib
        self._add_answers()
        self._has_state.set()
        self._duration = min(time.monotonic() - began, INTERVAL)

    def _time_operations(self, state: Pacemaker | None, cib: CibCopy | None) -> None:
        """The beginning of an operation in the first state is unknown. A failed fencing is followed by a new one."""
        now = None if self._pacemaker is None else time.time()
        known = self._operations
        if state is not None and self._pacemaker is not None and state.fence_failures != self._pacemaker.fence_failures:
            known = {item: since for item, since in known.items() if item.resource}
        self._operations = {item: known.get(item, now) for item in timed_operations(state, cib)}


def _is_fencing(state: Pacemaker | None) -> bool:
    return state is not None and any(node.unclean for node in state.nodes)


async def _end(task: asyncio.Task[None]) -> None:
    """Cancel a task if it is still running, and raise its error if it has failed."""
    task.cancel()
    await asyncio.wait([task])
    if not task.cancelled():
        task.result()
