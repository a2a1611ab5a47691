"""The state of a diagnosed cluster, from which the verdict is derived. Pure."""

from collections.abc import Sequence
from dataclasses import replace

from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.monitor.changes.unfinished import UnfinishedChange
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker


def diagnosed_ring(context: DiagnosisContext, unfinished: Sequence[UnfinishedChange]) -> Ring:
    """Return the state as `status` would show it, from the doctor's evidence."""
    pacemaker = next((node.pacemaker for node in context.nodes if node.pacemaker), None)
    view = pacemaker_view(context)
    ring = with_pacemaker(context.ring, pacemaker, view.cib if view else None)
    checks = tuple(result for node in context.nodes for result in node.checks)
    clients = {service: attempt for node in context.nodes for service, attempt in node.clients.items()}
    return replace(ring, checks=checks, clients=clients, change=next(iter(unfinished), None))
