"""Finds the cause of a past action: the difference between two saved inputs without which it is not scheduled."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import field
from itertools import islice
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.text import bounded_text
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.input_changes import InputChange, InputChangeKind
from corotui.stack.pacemaker.input_diff import Reversal, find_obstacles, find_reversals, reverted
from corotui.stack.pacemaker.query import OUTPUT_LIMIT
from corotui.stack.pacemaker.scheduler import parse_scheduler
from corotui.stack.pacemaker.simulation import ON_COPY
from corotui.stack.pacemaker.values import resource_id

_SIMULATE = RemoteScript(
    ON_COPY + "cat >cib.xml\nlimit 30 crm_simulate -x cib.xml --run --show-scores 2>/dev/null\n",
    timeout=40.0,
    limit=OUTPUT_LIMIT,
    name="replay",
)
_ACTION = regex(r"(?m)^[ *]*(Start|Promote|Recover|Restart|Move|Stop|Demote) +(\S+) +\((.*?)\)")
_MAX_TRIED = 30


@dataclass(slots=True)
class InputReplay:
    """Simulates one input and its variants. The methods raise the errors of `Shell.run`."""

    shell: Shell
    root: ET.Element = field(repr=False)
    config: Cib = field(repr=False)
    _reports: dict[int, str | None] = field(default_factory=dict, repr=False)

    async def schedules(self, resource: str, node: str, without: Sequence[Reversal] = ()) -> bool | None:
        """Return whether the scheduler acts on a resource, or on a clone's instance on a node. None if it fails."""
        report = await self._simulate(without)
        if report is None:
            return None
        for task, instance, places in _ACTION.findall(report):
            is_other_instance = instance != resource and node not in places.split() and task != "Promote"
            if resource_id(instance) == resource and not is_other_instance:
                return True
        return False

    async def causes(self, earlier: ET.Element, resource: str, node: str) -> tuple[InputChange, ...]:
        """Return the differences that the action needs. If it needs no single one, return each that is sufficient."""
        reversals = await asyncio.to_thread(find_reversals, earlier, self.root, self.config)
        tried = reversals[:_MAX_TRIED]
        found = [item.change for item in tried if await self.schedules(resource, node, [item]) is False]
        if not found and await self.schedules(resource, node, reversals) is False:
            for item in tried:
                others = [other for other in reversals if other is not item]
                if await self.schedules(resource, node, others):
                    found.append(item.change)
        # An earlier time also reverts every expiry, and every action on a node needs that the node has joined.
        own_join = InputChange(InputChangeKind.NODE_JOINED, nodes=(node,))
        specific = [change for change in found if change.kind is not InputChangeKind.TIME and change != own_join]
        return tuple(specific or found)

    async def obstacles(self, resource: str) -> tuple[InputChange, ...]:
        """Return each thing without which the scheduler would not leave a primitive stopped."""
        if not await self._stops(resource, ()):
            return ()
        tried = list(islice(find_obstacles(self.root, resource), _MAX_TRIED))
        return tuple([item.change for item in tried if await self._stops(resource, [item]) is False])

    async def _stops(self, resource: str, without: Sequence[Reversal]) -> bool | None:
        report = await self._simulate(without)
        return None if report is None else any(action[:2] == ("Stop", resource) for action in _ACTION.findall(report))

    async def scores(self, resource: str) -> Mapping[str, int]:
        """Return a resource's scores by node; for a promotable resource, its promotion scores."""
        output = parse_scheduler(await self._simulate(()) or "", "")
        return output.promotion_scores.get(resource) or output.placement_scores.get(resource, {})

    async def _simulate(self, without: Sequence[Reversal]) -> str | None:
        xml = await asyncio.to_thread(reverted, self.root, without)
        key = hash(xml)
        if key not in self._reports:
            result = await _SIMULATE.run(self.shell, data=xml, purpose=Purpose.SECRET)
            is_complete = result.ok and not result.truncated
            self._reports[key] = bounded_text(result.stdout, limit=OUTPUT_LIMIT) if is_complete else None
        return self._reports[key]
