"""Queries the state of the cluster once."""

import asyncio
import time
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.finding import by_severity
from corotui.directory.approvals import is_approved
from corotui.directory.directory import Directory
from corotui.engine.record.unfinished import with_unfinished
from corotui.monitor import query as ring_query
from corotui.monitor.acknowledgement import without_acknowledged
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.pacemaker_checks.two_node import missing_fencer
from corotui.monitor.services.checks import check_services, with_checks
from corotui.monitor.services.probes import try_services, with_attempts
from corotui.monitor.services.query import OpenShell, query_blocked, query_ha, query_replicas, timed_operations
from corotui.monitor.stability.assessment import read_ring_logs, stability_of
from corotui.past.ring.model import RECENT, RingPast
from corotui.ssh.batch import QueryBatch
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.workflow.acknowledgements import read_acknowledgement
from corotui.workflow.diagnosis.missed_changes import missed_change_findings, with_outside_changes
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
lazy from corotui.diagnosis.doctor.assess.stored.for_status import recorded_causes
lazy from corotui.monitor.history.store import latest_events, recent_past


@dataclass
class StatusQuery(Operations):
    """Reads corosync, Pacemaker and the databases."""

    directory: Directory
    shells: NodeShells

    async def query_all(self) -> Ring:
        """Query all that the verdict and the overview need. `status` in every format and the cluster list do this."""
        return await self.query(for_overview=True, look_back=RECENT, probes=True)

    async def query(
        self, *, for_overview: bool = False, look_back: float = 0.0, probes: bool = False, checks: bool = False
    ) -> Ring:
        """Query the cluster state on all nodes once. An unreachable node is reported with its error.

        `for_overview` also queries blocked actions. With `look_back`, corosync's log of that many seconds is read in
        the same round trip, for the stability. `probes` runs the probes and the checks of the services, and `checks`
        only their checks.
        """
        async with self.store.busy("querying the cluster"):
            shells = await self.shells.open()
            connections = await self.shells.connections()
            async with ring_query.early_pacemaker_query(shells) as started, QueryBatch() as batch:
                views = batch.start(ring_query.query_ring(shells, self.expected_ring))
                reading = batch.start(read_ring_logs(shells, look_back)) if look_back else None
                ring = await views
                pacemaker, cib = await ring_query.query_pacemaker_and_cib(ring, connections.shell, started=started)
                if reading is not None:
                    stored = self._stored_past(look_back)
                    ring = replace(ring, stability=stability_of(ring, await reading, stored, time.time()))
            answers = await query_replicas(replace(ring, pacemaker=pacemaker), cib, connections.shell)
            if answers and pacemaker is not None and cib is not None:
                pacemaker = with_redundancy(pacemaker, cib.config, answers)
            ring = with_pacemaker(ring, pacemaker, None if cib is None else cib.config)
            if probes or checks:
                ring = await self._with_clients(ring, connections.shell, has_probes=probes)
            if for_overview:
                scheduler = await query_blocked(pacemaker, cib, connections.shell)
                ring = replace(ring, scheduler=scheduler, operations=timed_operations(pacemaker, cib))
            ring = replace(ring, ha=await query_ha(ring, connections.shell))
            ring = with_outside_changes(ring, self.directory, self.state.cluster.nodes, self.state.conf)
            notes = [*missed_change_findings(self.directory), *missing_fencer(ring)]
            ring = replace(ring, findings=by_severity([*ring.findings, *notes]))
            ring = without_acknowledged(ring, read_acknowledgement(self.directory))
            return with_unfinished(ring, self.directory)

    async def _with_clients(self, ring: Ring, shell: OpenShell, *, has_probes: bool) -> Ring:
        services = self.state.cluster.services
        approved = partial(is_approved, self.directory.path)
        attempts, results = await asyncio.gather(
            try_services(ring, services if has_probes else (), shell), check_services(ring, services, approved, shell)
        )
        return with_checks(with_attempts(ring, attempts), results)

    def recorded_causes(self, ring: Ring, look_back: float) -> list[RingEvent]:
        """Return the causes that a console or `watch` has diagnosed in the last `look_back` seconds, if they last."""
        if ring.healthy or not self.directory.history_db.exists():
            return []
        return recorded_causes(latest_events(self.directory, time.time() - look_back), ring)

    def _stored_past(self, age: float) -> RingPast:
        if not self.directory.history_db.exists():
            return RingPast()
        return recent_past(self.directory, age)
