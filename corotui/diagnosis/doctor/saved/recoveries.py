"""Find the resources whose failures are over, so that they need no cleanup. Pure."""

from __future__ import annotations

from corotui.cluster.phrasing import format_datetime
from corotui.diagnosis.incidents.index import EventIndex
from corotui.stack.logs.kinds import LogKind

_KINDS = (LogKind.OPERATION_RESULT, LogKind.OPERATION_FAILED, LogKind.AGENT_ERROR, LogKind.RESOURCE_REMOVED)


def recovered_resources(index: EventIndex) -> dict[str, str]:
    """Return a sentence about each resource that was started or deleted after its last failure."""
    started: dict[str, str] = {}
    deleted: dict[str, str] = {}
    for event in index.find(_KINDS):
        name = event.resource
        if event.kind is LogKind.RESOURCE_REMOVED:
            deleted[name] = f"{name} had been deleted by {format_datetime(event.at)}."
        elif event.kind is LogKind.OPERATION_RESULT and event.ok and event.action == "start":
            started[name] = f"{name} was started on {event.target} at {format_datetime(event.at)}."
            deleted.pop(name, None)
        elif event.kind is LogKind.AGENT_ERROR or index.is_new_failure(event):
            started.pop(name, None)
            if event.action in ("start", "promote"):  # Pacemaker only stops a deleted resource
                deleted.pop(name, None)
    return started | deleted
