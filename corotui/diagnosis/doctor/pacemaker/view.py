"""Combines the doctor's evidence about Pacemaker. Pure."""

from __future__ import annotations

from corotui.diagnosis.doctor.context import DiagnosisContext
from corotui.diagnosis.doctor.evidence import pacemaker_name
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput


def pacemaker_view(context: DiagnosisContext) -> PacemakerView | None:
    """Return the evidence about Pacemaker, or None if its CIB was not read."""
    for node in context.nodes:
        if node.pacemaker is not None and node.scheduler_input is not None:
            hosts = {
                pacemaker_name(other, node.pacemaker): other.pacemaker_host
                for other in context.nodes
                if other.pacemaker_host is not None
            }
            scheduler = node.scheduler_output or SchedulerOutput()
            return PacemakerView(node.pacemaker, node.scheduler_input, scheduler, hosts, node.now)
    return None
