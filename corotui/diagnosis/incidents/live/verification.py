"""Give the scheduler's decisions their verified causes, from the inputs that it has saved."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from copy import deepcopy
from dataclasses import field, replace
from math import remainder
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.diagnosis.incidents.background import with_verified_decisions
from corotui.diagnosis.incidents.model import Incident, ReplayResult, SchedulerDecision
from corotui.errors import CorotuiError
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind, LogEvent
from corotui.past.index import EventIndex
from corotui.past.statements import DowntimeEnding, instance_subject
from corotui.past.transitions import LoggedTransition, SavedInput
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.input_changes import InputChange
from corotui.stack.pacemaker.input_diff import DATE, date_of
from corotui.stack.pacemaker.offline import local_shell
from corotui.stack.pacemaker.replay import InputReplay
from corotui.stack.pacemaker.saved_inputs import (
    directly_precedes,
    input_name,
    inputs_in_files,
    inputs_on_node,
    preceding_paths,
)
from corotui.stack.pacemaker.values import parse_score

_TIME_LIMIT = 60.0  # seconds after which no further decision is replayed
_LONGEST_RUN = 30  # seconds from the date of an input to its line in the log
_REVISION = 5.0  # seconds
_ZONE_STEP = 900
_MAX_ZONE_ERROR = 86400


async def verify_on_nodes(shells: Shells, index: EventIndex, incidents: Sequence[Incident]) -> list[Incident]:
    """Return the incidents with the causes of their decisions. Each is replayed on the node that was the DC."""

    async def read(node: str, path: str) -> list[ET.Element]:
        return await inputs_on_node(shells.shell(node), path)

    return await _Verifier(index, read, shells.shell).verify(incidents)


def verify_in_files(paths: Sequence[str], index: EventIndex, incidents: Sequence[Incident]) -> list[Incident]:
    """Return the incidents with the causes of their decisions, which are replayed with the tools on this machine."""
    names = {name for incident in incidents for decision in incident.decisions for name in _inputs(index, decision)}
    found = inputs_in_files(paths, names)

    async def read(_node: str, path: str) -> list[ET.Element]:
        return [root for root in found.get(input_name(path), []) if root is not None]

    unreadable = {name for name, roots in found.items() if None in roots}
    return asyncio.run(_Verifier(index, read, lambda _: local_shell(), unreadable).verify(incidents))


def _inputs(index: EventIndex, decision: SchedulerDecision) -> set[str]:
    """Return the names of the inputs that the replay of a decision may need."""
    names: set[str] = set()
    if transition := index.transitions.get(decision.evidence[0]):
        names.update(input_name(item.saved.detail) for item in (transition.input, *transition.earlier))
        names.update(map(input_name, preceding_paths(transition.input.saved.detail)))
    if revised := _revised_input(index, decision):
        names.add(input_name(revised.saved.detail))
    return names


def _revised_input(index: EventIndex, decision: SchedulerDecision) -> SavedInput | None:
    """Return the input with which a recovery became a stop. The fail count reaches the scheduler after the failure."""
    first = decision.evidence[0]
    if decision.action != "recover":
        return None
    is_stopped = False
    for event in index.find((LogKind.RESOURCE_ACTION, LogKind.TRANSITION), first.at, first.at + _REVISION, first.node):
        if event.kind is LogKind.TRANSITION and is_stopped:
            return SavedInput(event, event)
        is_stopped = is_stopped or (event.resource, event.action) == (decision.resource, "stop")
    return None


@dataclass(slots=True)
class _Verifier:
    index: EventIndex
    read: Callable[[str, str], Awaitable[list[ET.Element]]]
    """Returns the files that can be the one with a node and a path."""
    shell: Callable[[str], Shell]
    unreadable: set[str] = field(default_factory=set)
    _files: dict[LogEvent, list[ET.Element]] = field(default_factory=dict)
    _replays: dict[SavedInput, InputReplay] = field(default_factory=dict)

    async def verify(self, incidents: Sequence[Incident]) -> list[Incident]:
        clock = asyncio.get_running_loop().time
        deadline = clock() + _TIME_LIMIT
        verified = []
        for incident in incidents:
            decisions = []
            for decision in incident.decisions:
                try:
                    decisions.append(await self._verified(decision) if clock() < deadline else decision)
                except CorotuiError, RecursionError:
                    decisions.append(replace(decision, replay=ReplayResult.FAILED))
            completed = with_verified_decisions(incident, list(map(self._with_damage, decisions)))
            verified.append(with_verified_removals(completed))
        return verified

    def _with_damage(self, decision: SchedulerDecision) -> SchedulerDecision:
        if decision.replay is ReplayResult.INPUT_MISSING and self.unreadable & _inputs(self.index, decision):
            return replace(decision, replay=ReplayResult.INPUT_UNREADABLE)
        return decision

    async def _verified(self, decision: SchedulerDecision) -> SchedulerDecision:
        transition = self.index.transitions.get(decision.evidence[0])
        replay = await self._replay(transition.input) if transition else None
        if transition is None or replay is None:
            return replace(decision, replay=ReplayResult.INPUT_MISSING)
        resource = decision.resource
        decision = replace(decision, is_removal=decision.action == "stop" and resource not in replay.config.resources)
        names = {self.index.names.canonical(name): name for name in replay.config.node_names.values()}
        node = names.get(decision.node, decision.node)
        is_scheduled = await replay.schedules(resource, node)
        if not is_scheduled:
            return replace(decision, replay=ReplayResult.FAILED if is_scheduled is None else ReplayResult.DIFFERENT)
        scores = {self.index.names.canonical(name): score for name, score in (await replay.scores(resource)).items()}
        stickiness = parse_score(replay.config.config(resource).meta_value("resource-stickiness") or "0")
        decision = replace(decision, scores=scores, stickiness=stickiness, replay=ReplayResult.INPUT_MISSING)
        revised = _revised_input(self.index, decision)
        if final := await self._replay(revised or transition.input):
            decision = replace(decision, obstacles=await final.obstacles(resource))
        for earlier in await self._earlier(transition, replay):
            if causes := await replay.causes(earlier, resource, node):
                if all(cause.ends_maintenance for cause in causes):
                    causes = (*await self._held_back(transition, replay, resource, node), *causes)
                return replace(decision, causes=causes, replay=ReplayResult.VERIFIED)
            decision = replace(decision, replay=ReplayResult.UNEXPLAINED)
        return decision

    async def _earlier(self, transition: LoggedTransition, replay: InputReplay) -> list[ET.Element]:
        """Return the inputs to compare with. In a quiet cluster, the previous transition can be older than the log."""
        roots = [await self._input(saved) for saved in transition.earlier]
        if not roots:
            line = transition.input.saved
            roots = [await self._preceding(line.node, path, replay.root) for path in preceding_paths(line.detail)[:1]]
        return [root for root in roots if root is not None]

    async def _held_back(
        self, transition: LoggedTransition, replay: InputReplay, resource: str, node: str
    ) -> list[InputChange]:
        """Return the changes during maintenance mode that an action needs."""
        line = transition.input.saved
        later = replay.root
        for path in preceding_paths(line.detail):
            earlier = await self._preceding(line.node, path, later)
            if earlier is None:
                break
            causes = await replay.causes(earlier, resource, node)
            others = [cause for cause in causes if not cause.ends_maintenance]
            if others or not causes:
                return others
            later = earlier
        return []

    async def _preceding(self, node: str, path: str, later: ET.Element) -> ET.Element | None:
        return next((root for root in await self.read(node, path) if directly_precedes(root, later)), None)

    async def _replay(self, saved: SavedInput) -> InputReplay | None:
        if saved not in self._replays:
            root = await self._input(saved)
            if root is None or (cib := await asyncio.to_thread(parse_cib, ET.tostring(root))) is None:
                return None
            self._replays[saved] = InputReplay(self.shell(saved.used.node), root, cib.config)
        return self._replays[saved]

    async def _input(self, saved: SavedInput) -> ET.Element | None:
        line = saved.saved
        if line not in self._files:
            self._files[line] = [
                root for root in await self.read(line.node, line.detail) if self._is_written_by(root, line)
            ]
        root = min(self._files[line], key=lambda root: abs(date_of(root) - line.line.at), default=None)
        if root is not None and saved.used is not line:
            root = deepcopy(root)
            root.set(DATE, str(int(saved.used.line.at)))
        return root

    def _is_written_by(self, root: ET.Element, line: LogEvent) -> bool:
        """Every node numbers its own files, and overwrites them when the numbers wrap around."""
        age = line.line.at - date_of(root)
        if age > 0 and line is next(self.index.following(LogKind.TRANSITION, 0.0, line.node)):
            # The line that wrote the file can be older than the log.
            writers = [node for node in root.iterfind("configuration/nodes/*") if node.get("id") == root.get("dc-uuid")]
            return any(self.index.names.canonical(node.get("uname", "")) == line.node for node in writers)
        gaps = {gap.kind for logs in self.index.logs.nodes for gap in logs.gaps}
        if GapKind.ZONE_ASSUMED in gaps and abs(age) <= _MAX_ZONE_ERROR:
            age = remainder(age, _ZONE_STEP)
        return -1 <= age <= _LONGEST_RUN


def with_verified_removals(incident: Incident) -> Incident:
    """End the open outages of the resources whose deletion only the scheduler's saved input shows."""
    removed = {decision.resource for decision in incident.decisions if decision.is_removal}
    subjects = set()
    downtimes = []
    for downtime in incident.downtimes:
        if downtime.resource not in removed or downtime.end is not None:
            downtimes.append(downtime)
            continue
        subjects |= {downtime.resource, *(instance_subject(downtime.resource, node) for node in downtime.nodes)}
        downtimes.append(
            replace(downtime, end=downtime.start, at_least=0.0, ending=DowntimeEnding.REMOVED, silences=())
        )
    damage = tuple(item for item in incident.damage if subjects.isdisjoint(item.extent.subjects))
    return replace(incident, downtimes=tuple(downtimes), damage=damage)
