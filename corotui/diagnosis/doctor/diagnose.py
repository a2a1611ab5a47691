"""Runs the checks on the evidence. `assessment.py` describes the whole method. Pure."""

from __future__ import annotations

from corotui.cluster.finding import (
    Finding,
)
from corotui.diagnosis.doctor.advise.safe_steps import with_emergency_steps, without_unsafe_steps
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.assess.details import with_details
from corotui.diagnosis.doctor.assess.grouping import group_by_cause
from corotui.diagnosis.doctor.checks.table import run_checks
from corotui.diagnosis.doctor.collect.context import DiagnosisContext


def diagnose(context: DiagnosisContext) -> tuple[Finding, ...]:
    """Return the findings as `assess_findings` orders them, with their details and their steps.

    A cause that affects several nodes produces one finding, and its symptoms are omitted. A node that is outside the
    cluster for no known reason produces an `unknown` finding with the last lines of its log.
    """
    described = with_details(context, assess_findings(run_checks(context)))
    # Findings are merged only if they are equally fixable, so the unsafe steps must be gone by then.
    merged = assess_findings(group_by_cause(without_unsafe_steps(context, described)))
    return tuple(with_emergency_steps(context, merged))
