"""Queries each primary during a change, to time the writes that hang."""

import time
from collections.abc import Iterator

from corotui.engine.observe.hanging_writes import WriteObserver, hanging_since
from corotui.engine.observe.outages import OutageCause, ServiceObserver
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.sample import Sample
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.replication.query import can_hold_commits, query_held_commits


class WriteWatch:
    """Feeds a `WriteObserver`. A failed query is not a deviation, so `shells` must not be the supervisor's."""

    def __init__(self, assumed: Assumptions, shells: Shells, downtime: ServiceObserver, writes: WriteObserver) -> None:
        self._assumed = assumed
        self._shells = shells
        self._downtime = downtime
        self._writes = writes

    def _databases(self, sample: Sample) -> Iterator[tuple[str, Resource]]:
        for service in sample.state.services:
            if service.main.serving and can_hold_commits(service.main) and self._downtime.is_working(service.name):
                yield service.name, service.main

    async def query(self, sample: Sample, cause: OutageCause) -> None:
        """Query the primaries of a sample once. `cause` is that of a wait that begins now."""
        databases = dict(self._databases(sample))

        async def query_one(name: str) -> None:
            resource = databases[name]
            shell = self._shells.ok.get(self._assumed.own_name(resource.serving[0]))
            hangs = None if shell is None else await query_held_commits(resource, sample.cib, shell)
            answer = hanging_since(name, time.time(), resource.serving, cause)
            self._writes.see(answer, hangs, self._downtime.availability.ended)

        await on_each(databases, query_one)

    def may_change_soon(self, sample: Sample) -> bool:
        """True if a wait is not confirmed yet, or if the change has caused it and a standby may still connect."""
        caused = {
            wait.service for wait in self._writes.waits if wait.until is None and wait.cause is OutageCause.CHANGE
        }
        for name, resource in self._databases(sample):
            if name in self._writes.suspected:
                return True
            if name in caused and len(resource.working) > 1:
                return True
        return False
