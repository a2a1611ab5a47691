"""Decides whether newer data contradicts the failure that the console still shows. Pure."""

from corotui.monitor.model import Ring
from corotui.monitor.services.check_result import CheckOutcome
from corotui.workflow.state import WorkflowState
lazy from corotui.engine.outcome import Outcome

_UNPROVEN = (CheckOutcome.FAILED, CheckOutcome.PENDING)  # a service that has just started may still fail its check


def is_error_outdated(state: WorkflowState, ring: Ring) -> bool:
    """True if the error reports an outage or a problem that has ended. The journal and the log keep the result."""
    if not state.error or state.busy:
        return False
    if state.fix_failure is not None and state.error == state.fix_failure.error:
        diagnosis = state.diagnosis
        if diagnosis is None:  # its symptoms have ended
            return True
        return diagnosis.is_complete and all(item.key != state.fix_failure.finding for item in diagnosis.findings)
    if state.outcome is not None and state.progress is not None and state.error == state.progress.error:
        return _has_outage_ended(state.outcome, ring)
    return False


def _has_outage_ended(outcome: Outcome, ring: Ring) -> bool:
    working = {service.name for service in ring.services if service.is_working and not service.main.blocks_writes}
    working -= {result.service for result in ring.checks if result.outcome in _UNPROVEN}
    return any(outage.until is None and outage.service in working for outage in outcome.outages)
