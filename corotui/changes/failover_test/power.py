"""Asks the fence devices for power states, before a fencing and while a fenced node does not return."""

import asyncio
import time
from collections import Counter
from collections.abc import Mapping, Sequence

from corotui.changes.failover_test.model import CasePlan, CaseProblem, CaseProblemKind
from corotui.cluster.events import Note
from corotui.cluster.phrasing import FEW_NAMES, format_list
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.run import CycleRun
from corotui.engine.predict.power import refuse_failed_queries
from corotui.engine.predict.sample import Sample
from corotui.ssh.fanout import Shells
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerMatrix, PowerState
from corotui.stack.power.query import query_power

_QUERY_PAUSE = 15.0
_CONFIRMING_QUERIES = 2


async def _query(shells: Shells, names: Mapping[str, str], sample: Sample) -> PowerMatrix:
    devices = await asyncio.to_thread(configured_devices, sample.cib, sample.state)
    return await query_power(shells, names, devices, cib=sample.cib.config, status=sample.state)


async def refuse_power_problems(
    cases: Sequence[CasePlan], names: Mapping[str, str], sample: Sample, shells: Shells
) -> tuple[Refusal, ...]:
    """Refuse a fencing unless every node can query the devices. `names` has the Pacemaker name of each node."""
    if not sample.cib.config.devices or not any(case.case.resets_node for case in cases):
        return ()
    return refuse_failed_queries(await _query(shells.for_nodes(names), names, sample))


class PowerWatch:
    """Finds the nodes whose power stays off. `names` has the Pacemaker name of each node."""

    def __init__(self, names: Mapping[str, str]) -> None:
        self._names = names
        self._due: dict[str, float] = {}
        self._off_queries: Counter[str] = Counter()
        self.problems: dict[str, CaseProblem] = {}
        """The problem of each node whose power has stayed off."""

    def is_off(self, node: str) -> bool:
        """True if successive queries have shown that the power is off. One can fall into a normal power cycle."""
        return self._off_queries[node] >= _CONFIRMING_QUERIES

    async def check_silent(self, node: str, run: CycleRun) -> None:
        """Query the power of a node that does not respond, if a query is due. Warn if the power stays off."""
        if time.monotonic() < self._due.setdefault(node, time.monotonic() + _QUERY_PAUSE) or self.is_off(node):
            return
        sample = await run.query_services()
        if sample is None or node not in self._names:
            return
        asker = sample.state.asked
        pair = {name: self._names[name] for name in (asker, node)}
        matrix = await _query(run.access.shells.for_nodes([asker]), pair, sample)
        self._due[node] = time.monotonic() + _QUERY_PAUSE
        devices = [cell.device for cell in matrix.cells if cell.state is PowerState.OFF]
        self._off_queries[node] = self._off_queries[node] + 1 if devices else 0
        if self.is_off(node):
            run.steps.report(Note(text=self._record(node, devices, sample), is_warning=True))

    def _record(self, node: str, devices: Sequence[str], sample: Sample) -> str:
        """Record the problem unless the cluster is meant to leave the node off, and return the warning."""
        if sample.cib.config.leaves_off(devices):
            return f"The power of {node} is off, because the fence action is off. Switch the node on."
        what = f"The power of {node} stayed off, according to {format_list(devices, most=FEW_NAMES)}."
        if any(member.name == self._names[node] and member.unclean for member in sample.state.members):
            # Under Pacemaker, agents have no timeouts of their own (fence-agents, disable_timeout).
            what += " The fence agent waits for the power, so Pacemaker recovers none of the node's services."
        self.problems[node] = CaseProblem(CaseProblemKind.POWER_OFF, what, node)
        return f"{what} Switch the node on; corotui waits for it."
