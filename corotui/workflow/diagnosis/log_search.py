"""The second tier of a diagnosis: the search of the nodes' logs for incidents and changes, if there is a reason."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import field

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.incidents.live.collect import SlowNodePolicy, find_incidents
from corotui.diagnosis.incidents.live.quiet_period import is_quiet
from corotui.diagnosis.incidents.model import IncidentReport
from corotui.ssh.fanout import Shells, StopRequest

LOG_TIMEOUT = 20.0
"""Seconds for which the search may run on a node."""


@dataclass
class LogSearch:
    """Waits for the first tier. It searches immediately if that has found something, or else after a quick test."""

    shells: Shells
    period: float
    """The seconds before now that are searched."""
    names: Mapping[int, str]
    is_required: bool = False
    """True if the logs are needed even for a healthy cluster."""
    spares_slow_nodes: bool = False
    """True if a node whose tools have timed out is not searched, because it may be overloaded."""
    give_up: StopRequest = field(default_factory=StopRequest, init=False)
    """Ends the wait for the nodes that have not delivered their logs."""
    _nodes: Sequence[NodeEvidence] = field(default=(), init=False)
    _has_evidence: asyncio.Event = field(default_factory=asyncio.Event, init=False)
    _is_decided: asyncio.Event = field(default_factory=asyncio.Event, init=False)

    def consider(self, findings: Sequence[Finding], nodes: Sequence[NodeEvidence], *, is_final: bool = False) -> None:
        """Take a result of the examination. The search ends without any result only after the final one."""
        self._nodes = nodes
        self.is_required = self.is_required or needs_logs(findings, nodes)
        self._has_evidence.set()
        if self.is_required or is_final:
            self._is_decided.set()

    async def run(self) -> IncidentReport | None:
        """Return the incidents and changes, or None if nothing has happened. Raises the errors of `find_incidents`."""
        await self._has_evidence.wait()
        if not self.is_required and await self._stays_quiet():
            return None
        spared = {node.name for node in self._nodes if self.spares_slow_nodes and node.hung}
        shells = self.shells.for_nodes(name for name in self.shells.by_node if name not in spared)
        policy = SlowNodePolicy(give_up=self.give_up)
        since = time.time() - self.period
        return await find_incidents(shells, since, self.names, timeout=LOG_TIMEOUT, focus=None, slow_nodes=policy)

    async def _stays_quiet(self) -> bool:
        """True if neither the quick test nor the rest of the examination finds a reason for the search."""
        reachable = self.shells.for_nodes(node.name for node in self._nodes if node.reachable)
        test = asyncio.create_task(is_quiet(reachable, self.period))
        decided = asyncio.create_task(self._is_decided.wait())
        try:
            await asyncio.wait([test, decided], return_when=asyncio.FIRST_COMPLETED)
            if self.is_required or not await test:
                return False
            await decided
            return not self.is_required
        finally:
            test.cancel()
            decided.cancel()
            await asyncio.gather(test, decided, return_exceptions=True)


def needs_logs(findings: Sequence[Finding], nodes: Sequence[NodeEvidence]) -> bool:
    """True if the logs may explain a finding, or if a journal alone does not show what corosync has done. Pure."""
    if any(finding.role is not Role.RISK for finding in findings):
        return True
    return any(node.ring_log is None or node.ring_log.is_silent for node in nodes if node.reachable)
