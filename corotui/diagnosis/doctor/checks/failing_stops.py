"""Names a resource that will probably get each starting node fenced, because its stop fails everywhere. Pure.

Pacemaker probes each resource on a node that joins. It stops a resource whose probe fails, and fences the node if that
stop fails too. `crm_simulate` assumes that actions succeed, so the plan of a start cannot predict this.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import pacemaker_name
from corotui.diagnosis.incidents.model import Incident, LoggedChange, LoggedChangeKind, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.monitor.pacemaker_checks.failures import quotation
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.status import PacemakerStatus
from corotui.stack.pacemaker.values import is_true, parse_boolean

STOP_FAILS: Final = "stop-fails-everywhere"
_STORED_CIB = "/var/lib/pacemaker/cib/cib.xml"
_MAX_QUOTE = 120  # characters


def failing_stops(
    context: DiagnosisContext, incidents: Sequence[Incident], changes: Sequence[LoggedChange], cib: Cib | None = None
) -> Iterator[Finding]:
    """`stop-fails-everywhere`: a stop has failed on several nodes, and nothing shows that its cause is corrected.

    `cib` is the configuration with which Pacemaker will start, if that was read.
    """
    fenced = [item for item in incidents if item.trigger.kind is TriggerKind.STOP_FAILED and item.fencings]
    if not fenced:
        return
    resource = fenced[-1].trigger.subject
    stops = _failed_stops(fenced[-1])
    nodes = sorted({event.target for event in stops})
    stopped = [node.name for node in context.nodes if not node.facts.pacemaker_running]
    if len(nodes) < 2 or not stopped or _has_survived(context, resource, nodes):
        return
    if fenced[-1].has_worked_since or (cib is not None and not _fences_after_stop(cib, resource)):
        return
    for change in changes:
        if change.kind is LoggedChangeKind.CONFIGURATION and change.subject == resource and change.at > stops[-1].at:
            return
    error = quotation(stops[-1].detail, _MAX_QUOTE)
    yield Finding(
        Severity.ERROR,
        STOP_FAILS,
        f"The stop of {resource} has failed on {format_list(nodes, most=4)}: {error}.",
        place=resource,
        why=f"A failed stop causes a fencing. Pacemaker checks {resource} on each node that starts, "
        "so such a node can be fenced again.",
        remedies=(_protection(context, resource),),
        about=(Subject(Part.RECOVERY),),
        basis=REPORTED,
    )


def _failed_stops(incident: Incident) -> list[LogEvent]:
    """Return the failed stops of the incident's resource, oldest first."""
    stops = []
    for entry in incident.timeline:
        for event in entry.events:
            is_stop = event.kind is LogKind.OPERATION_RESULT and event.action == "stop"
            if is_stop and event.ok is False and event.resource == incident.trigger.subject:
                stops.append(event)
    return sorted(stops, key=lambda event: event.at)


def _fences_after_stop(cib: Cib, resource: str) -> bool:
    """True if Pacemaker would stop the resource after a failed probe, and fence the node if that fails too."""
    if resource not in cib.resources:
        return False
    config = cib.config(resource)
    if is_true(config.meta_value("maintenance")) or not parse_boolean(config.meta_value("is-managed"), default=True):
        return False
    return config.on_fail.get("stop", "fence").lower() == "fence"


def _has_survived(context: DiagnosisContext, name: str, nodes: Sequence[str]) -> bool:
    """True if Pacemaker no longer manages the resource, or has checked it on one of these nodes without a failure."""
    view = pacemaker_view(context)
    if view is None or view.state.standing is not PacemakerStatus.KNOWN:
        return False
    resource = next((item for item in view.state.resources if item.name == name), None)
    if resource is None or not resource.managed:
        return True
    names = [pacemaker_name(node, view.state) for node in context.nodes if node.name in nodes]
    for node in view.state.members:
        is_checked = node.online and not node.unclean and node.name not in view.state.unprobed
        if is_checked and node.name in names and node.name not in resource.failed_on:
            return True
    return False


def _protection(context: DiagnosisContext, resource: str) -> Remedy:
    line = command("crm_resource", "--resource", resource, "--meta", "--set-parameter", "is-managed", "-v", "false")
    running = [node.name for node in context.nodes if node.reachable and node.facts.pacemaker_running]
    # The newest of the stored CIBs wins when the nodes start, and it is not known which one that is.
    first = f"Run `CIB_file={_STORED_CIB} {line}` on each node."
    if running:
        first = f"Run `{line}` on {running[0]}."
    manual = (
        f"{first} Pacemaker then neither starts nor stops {resource}. Start the nodes with `corotui start`. "
        f"Then correct the error, run `corotui cleanup {resource}`, and set is-managed to true again."
    )
    return Remedy(f"keep Pacemaker from stopping {resource}", manual=manual)
