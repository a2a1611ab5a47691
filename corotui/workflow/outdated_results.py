"""Decides whether newer data contradicts the failure that the console still shows. Pure."""

from corotui.monitor.model import Ring
from corotui.monitor.services.check_result import CheckOutcome
from corotui.workflow.state import WorkflowState


def is_error_outdated(state: WorkflowState, ring: Ring) -> bool:
    """True if the error is the result of a change that left services down, and one of them is up again.

    The progress and the journal keep that result with its time.
    """
    if not state.error or state.busy or state.outcome is None or state.progress is None:
        return False
    if state.error != state.progress.error:
        return False
    # A service that has just started may still fail its check.
    unproven = {
        result.service for result in ring.checks if result.outcome in (CheckOutcome.FAILED, CheckOutcome.PENDING)
    }
    working = {item.name for item in ring.services if item.is_working and not item.main.blocks_writes} - unproven
    return any(outage.until is None and outage.service in working for outage in state.outcome.outages)
