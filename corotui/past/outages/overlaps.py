"""Find the resources that ran on both sides of a split. Pure.

Without fencing, Pacemaker starts a resource although the node that it has lost may still run it. A node without quorum
does the same with no-quorum-policy=ignore (Pacemaker Explained, "Cluster Options").
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.index import TIME, EventIndex
from corotui.past.outages.tracking import NodeFailure
from corotui.past.resources import ResourceType, reports_promoted
from corotui.past.statements import Downtime, Overlap, SplitSide

_BEGINNINGS = {ResourceType.PRIMITIVE: "start", ResourceType.PROMOTABLE: "promote"}
_ENDS = {ResourceType.PRIMITIVE: "stop", ResourceType.PROMOTABLE: "demote"}
_SKEW = 2.0  # seconds by which the clocks may differ without a correction


class OverlapFinder:
    """Answers for any number of incidents after one pass over the logs."""

    def __init__(self, index: EventIndex) -> None:
        self._index = index
        self._operations: dict[tuple[str, str], list[LogEvent]] = defaultdict(list)
        for event in index.find((LogKind.OPERATION_STARTED, LogKind.OPERATION_RESULT)):
            is_single = self._type(event) in _BEGINNINGS
            if is_single and event.node == event.target and event.action != "notify":
                self._operations[event.resource, event.node].append(event)

    def overlaps(self, failures: Sequence[NodeFailure], sides: Sequence[SplitSide]) -> tuple[Overlap, ...]:
        """Return the overlaps that began while these nodes were lost, those of promoted instances first."""
        found = {}
        for failure in failures:
            until = failure.until if failure.returned == inf else failure.returned
            for begun in self._index.find((LogKind.OPERATION_RESULT,), failure.noticed, min(until, failure.down_at)):
                if not begun.ok or begun.action != _BEGINNINGS.get(self._type(begun)):
                    continue
                for other in self._index.nodes if begun.node == failure.node else (failure.node,):
                    if self._is_apart(other, begun, failures, sides) and (overlap := self._overlap(other, begun)):
                        found[begun.resource, begun.at, other] = overlap
        return tuple(sorted(found.values(), key=lambda overlap: (not overlap.is_promoted, overlap.start)))

    def _type(self, event: LogEvent) -> ResourceType:
        return self._index.resource_types.get(event.resource, ResourceType.UNKNOWN)

    def _is_apart(
        self, node: str, begun: LogEvent, failures: Sequence[NodeFailure], sides: Sequence[SplitSide]
    ) -> bool:
        """True if the node was on another side, and had not been reset."""
        if node == begun.node or any({node, begun.node} <= set(side.nodes) for side in sides):
            return False
        if any(failure.node == node and failure.down_at <= begun.at for failure in failures):
            return False
        return not self._index.reboots_between(min(failure.noticed for failure in failures), begun.at, node)

    def _overlap(self, other: str, begun: LogEvent) -> Overlap | None:
        """Return the overlap of a new instance with one on another node, if the logs of both nodes show it."""
        old = self._sign_of_instance(other, begun)
        if old is None:
            return None
        until, end = min(self._end(other, begun), self._end(begun.node, begun), key=lambda found: found[0])
        if until <= begun.at or (end is not None and end.action != _ENDS[self._type(begun)]):
            return None  # an instance that was found failed may have ended at any time
        evidence = tuple(dict.fromkeys(filter(None, (old, begun, end))))
        is_promoted = self._type(begun) is ResourceType.PROMOTABLE
        return Overlap(begun.resource, (other, begun.node), begun.at, until - begun.at, is_promoted, evidence=evidence)

    def _sign_of_instance(self, node: str, begun: LogEvent) -> LogEvent | None:
        """Return the line which shows that the node had an instance when the new one began."""
        operations = self._operations[begun.resource, node]
        position = bisect_right(operations, begun.at, key=TIME)
        if position and self._observed_until(node, operations[position - 1].at) > begun.at:
            last = operations[position - 1]
            is_start = last.ok and last.action in (_BEGINNINGS[self._type(begun)], "migrate_from")
            return last if is_start or self._is_found_serving(last) else None
        for event in operations[position : position + 1]:  # it has begun before the log
            is_shown = self._is_found_serving(event) or event.action == _ENDS[self._type(begun)]
            if is_shown and event.at <= self._observed_until(node, begun.at):
                return event
        return None

    def _end(self, node: str, begun: LogEvent) -> tuple[float, LogEvent | None]:
        """Return until when the node's log shows no change of its instance, and the line with that change."""
        until = self._observed_until(node, begun.at)
        operations = self._operations[begun.resource, node]
        for event in operations[bisect_right(operations, begun.at, key=TIME) :]:
            if event.at > until:
                break
            if not self._is_found_serving(event):
                return event.at, event
        return until - _SKEW, None

    def _is_found_serving(self, event: LogEvent) -> bool:
        is_running = bool(event.ok) and event.action in ("monitor", "probe")
        return is_running and (reports_promoted(event) or self._type(event) is ResourceType.PRIMITIVE)

    def _observed_until(self, node: str, start: float) -> float:
        """Return until when the node's log continues without a gap or a reset."""
        until = self._index.coverage.until(node, LogTopic.MANAGER, start)
        for reboot in self._index.reboots_between(start, inf, node)[:1]:
            until = min(until, reboot.last_line or start)
        return until


def with_overlap(downtime: Downtime, overlaps: Sequence[Overlap]) -> Downtime:
    """Mark an outage during which the lost node was still running the resource."""
    for overlap in overlaps:
        is_its_end = (overlap.resource, overlap.start) == (downtime.resource, downtime.end)
        if is_its_end and overlap.nodes[0] in downtime.nodes:
            return replace(downtime, kept_running=True)
    return downtime
