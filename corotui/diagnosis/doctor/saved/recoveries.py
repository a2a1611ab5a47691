"""Find the resources whose failures are over, so that they need no cleanup. Pure."""

from corotui.cluster.phrasing import format_datetime
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.index import EventIndex

_KINDS = (
    *(LogKind.OPERATION_RESULT, LogKind.OPERATION_FAILED, LogKind.AGENT_ERROR),
    *(LogKind.RESOURCE_BANNED, LogKind.RESOURCE_REMOVED),
)


def recovered_resources(index: EventIndex) -> dict[str, str]:
    """Return a sentence about each resource that was started or deleted after its last failure."""
    starts: dict[str, LogEvent] = {}
    removals: dict[str, LogEvent] = {}
    for event in index.find(_KINDS):
        name = event.resource
        if event.kind is LogKind.RESOURCE_REMOVED:
            removals[name] = event
        elif event.kind is LogKind.OPERATION_RESULT and event.ok and event.action == "start":
            starts[name] = event
            removals.pop(name, None)
        elif name in starts and _undoes_start(index, event, starts[name]):
            del starts[name]
        if event.action == "start" and index.is_new_failure(event):  # it has been created again
            removals.pop(name, None)
    sentences = {}
    for name, start in starts.items():
        sentences[name] = f"{name} was started on {start.target} at {format_datetime(start.at)}."
    for name, removal in removals.items():
        sentences[name] = f"{name} had been deleted by {format_datetime(removal.at)}."
    return sentences


def _undoes_start(index: EventIndex, event: LogEvent, start: LogEvent) -> bool:
    if event.kind is LogKind.RESOURCE_BANNED:  # the scheduler repeats the bans of the other nodes
        return event.target == start.target
    return event.kind is LogKind.AGENT_ERROR or index.is_new_failure(event)
