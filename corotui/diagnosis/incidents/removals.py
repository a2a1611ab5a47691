"""Find the periods in which a resource was deleted from the configuration. Pure."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.cluster.extent import Extent, lasting
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent

REMOVAL_KINDS = (LogKind.RESOURCE_REMOVED, LogKind.CIB_CHANGED, LogKind.OPERATION_RESULT)
_ONE_UPDATE = 5.0  # seconds in which all nodes log an update of the CIB
_ON_ONE_NODE = 1.0  # seconds between the lines of one update in the same log


def removals(events: Sequence[LogEvent]) -> dict[str, list[tuple[Extent, LogEvent]]]:
    """Return the periods of each resource, with their first lines. A period ends when it is added or started.

    On a busy cluster, Pacemaker stops a deleted resource several transitions later.
    """
    found: dict[str, list[tuple[Extent, LogEvent]]] = defaultdict(list)
    added: dict[tuple[str, str], float] = {}
    for event in events:
        periods = found[event.resource]
        is_deleted = bool(periods) and periods[-1][0].until == inf
        is_addition = event.kind is LogKind.CIB_CHANGED and event.detail.startswith("added primitive ")
        if is_addition:
            added[event.node, event.resource] = event.at
        is_regrouped = event.at - added.get((event.node, event.resource), -inf) <= _ON_ONE_NODE
        if is_deleted and (is_addition or (event.ok and event.action == "start")):
            extent, line = periods.pop()
            # A resource that joins a group is removed and added in one update, in either order.
            if event.at - line.at > _ONE_UPDATE:
                periods.append((replace(extent, until=event.at), line))
        elif not is_deleted and _is_removal(event) and not is_regrouped:
            periods.append((lasting(event.at), event))
    return found


def _is_removal(event: LogEvent) -> bool:
    return event.kind is LogKind.RESOURCE_REMOVED or event.detail == f"removed primitive {event.resource}"
