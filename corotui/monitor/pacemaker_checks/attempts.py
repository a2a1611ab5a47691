"""Divides the logged results of a resource on one node into faults, and returns the last one. Pure.

The CIB has only the last failure. The log also shows the earlier attempts, and whether the resource worked in between:

- A failed start or promotion continues the fault, unless that action has succeeded since the previous failure.
- A failed monitor continues only a series of failed monitors. Each of those follows a successful start.
- A probe ends the fault. It follows a cleanup, with which the operator says that the cause is repaired.
"""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.monitor.pacemaker_checks.host import LoggedResult
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.values import PROBE

MONITOR = "monitor"
RETRIED_TASKS = ("start", "promote", MONITOR)
"""A stop or a demotion that fails is only the aftermath of an attempt."""
LONGEST_PAUSE = 960.0
"""Seconds between two attempts. An expired failure can wait for the default cluster-recheck-interval of 15 minutes."""


@dataclass(frozen=True, slots=True)
class Attempts:
    """The failures of one fault."""

    failures: tuple[LoggedResult, ...] = ()
    """The oldest first."""
    first: LoggedResult | None = None
    """The failure since which the resource has not worked. Its error can be the cause of the later ones."""
    floor: float = 0.0
    """When the recovery from the failure before `first` began. Earlier lines belong to that failure."""

    def outdates(self, recorded: AgentAction) -> bool:
        """True if another action has failed between the query of the CIB and that of the log."""
        return any(last.task != recorded.task and last.at > recorded.log_period[1] for last in self.failures[-1:])

    def last_action(self, resource: str, node: str) -> AgentAction:
        """Return the last failure in place of a record in the CIB. Its exit code is unknown."""
        return AgentAction(resource, node, self.failures[-1].task, int(self.failures[-1].at))


def last_attempts(results: Sequence[LoggedResult]) -> Attempts:
    """Return the attempts of the last fault."""
    attempts = Attempts()
    floor = 0.0
    succeeded: list[LoggedResult] = []  # since the last failure
    for result in results:
        if result.task == PROBE:
            floor = result.at if attempts.failures else floor
            attempts = Attempts()
        elif not result.has_failed:
            succeeded.append(result)
        elif result.task in RETRIED_TASKS:
            if attempts.failures and succeeded:
                floor = succeeded[0].at
            attempts = _with_failure(attempts, result, {item.task for item in succeeded}, floor)
            succeeded = []
    return attempts


def _with_failure(attempts: Attempts, failure: LoggedResult, succeeded: set[str], floor: float) -> Attempts:
    new_fault = Attempts((failure,), failure, floor)
    if not attempts.failures or failure.at - attempts.failures[-1].at > LONGEST_PAUSE:
        return new_fault
    failures = (*attempts.failures, failure)
    if failure.task != MONITOR:
        if failure.task in succeeded:
            return new_fault
        # The resource has worked after each failed monitor but the last, so the earlier ones were other faults.
        since_first = failures[failures.index(attempts.first or failure) :]
        return Attempts(since_first, attempts.first, attempts.floor)
    if succeeded.isdisjoint(("start", "promote")):
        return attempts  # the monitor only confirms the failed attempt
    return Attempts(failures, failure, floor) if attempts.failures[-1].task == MONITOR else new_fault
