"""Reviews the resilience of the running cluster."""

import asyncio
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace

from corotui.changes.failover_test.coverage import with_last_tests
from corotui.changes.failover_test.record import past_results
from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import Topic, cause_of
from corotui.diagnosis.review.evaluate import CHECK_CODES, make_review
from corotui.diagnosis.review.gather import gather_review
from corotui.diagnosis.review.model import Review
from corotui.directory.directory import Directory
from corotui.directory.unsaved import UnsavedDirectory
from corotui.errors import RefusedError, WorkError
from corotui.monitor.history.store import recent_past
from corotui.past.ring.model import WEEK
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.diagnosis.power import PowerQueries
from corotui.workflow.local_state import LocalState
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.findings import collect_findings
from corotui.workflow.setup.nodes import Nodes


def running_conf(facts: Mapping[str, NodeFacts]) -> bytes:
    """Return the corosync.conf that most nodes have, which may differ from the directory's. Raises RefusedError."""
    confs = Counter(node.corosync.conf_bytes for node in facts.values() if node.corosync.conf)
    if not confs:
        for node, own in facts.items():
            if cause := cause_of(own.gaps, Topic.CONF):
                what = f"Cannot read corosync.conf, because {cause}."
                raise WorkError(what, node=node, changed="", next_step="Repair that program on the node.")
        raise RefusedError("No node has a corosync.conf, so there is no cluster to examine.")
    return confs.most_common(1)[0][0]


@dataclass
class Resilience(Operations):
    """Runs the review and stores it in `state.review`."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    nodes: Nodes
    power: PowerQueries

    async def check_fencing(self) -> None:
        """Query the fence devices, and review the cluster for the last failover test of each node."""
        async with self.store.busy("checking the fence devices"):
            await self.review()
            await self.power.matrix()

    async def review(self, *, queries_devices: bool = False) -> Review:
        """Query the nodes, and with `queries_devices` also the fence devices, and return the review. Changes nothing.

        Raises the nodes' errors if none of them responds, and RefusedError if there is no corosync.conf.
        """
        async with self.store.busy("reviewing the cluster"):
            with noting_gaps(GapLog()) as log:
                review = await self._query(queries_devices=queries_devices)
            review = replace(review, gaps=log.gaps)
            self.store.update(review=review)
            return review

    async def _query(self, *, queries_devices: bool) -> Review:
        self.local.refresh_if_changed()
        await self.nodes.refresh_facts()
        state = self.state
        facts = {node.name: node.facts for node in state.nodes if node.facts is not None and node.live}
        if not facts:
            self.store.require_reachable()
        conf = running_conf(facts)
        shells = await self.shells.opening()
        evidence, simulations = await gather_review(
            shells,
            state.cluster.nodes,
            conf,
            self.release,
            facts,
            self.store.report,
            ssh_optional=state.ssh_optional,
            stored=await asyncio.to_thread(recent_past, self.directory, WEEK),
        )
        checked: list[Finding] = []
        for findings in collect_findings(facts, state.cluster.install, conf).values():
            checked += [finding for finding in findings if finding.code in CHECK_CODES]
        if queries_devices:
            checked += await self.power.findings()
        review = make_review(evidence, simulations, checked, state.cluster.acknowledged)
        if not isinstance(self.directory, UnsavedDirectory) or self.directory.is_saved:
            review = with_last_tests(review, past_results(self.directory), evidence.configuration)
        return review
