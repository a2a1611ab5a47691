"""The result of a service's check: the operator's own request, which shows whether a started service serves."""

from collections.abc import Collection
from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.stack.pacemaker.services import PacemakerService, ServiceState


class CheckOutcome(StrEnum):
    """The values appear in JSON, in metrics and in reports."""

    PASSED = "passed"
    FAILED = "failed"
    NOT_RUN = "not-run"
    """The check could not run, which says nothing about the service."""
    NOT_APPROVED = "not-approved"
    PENDING = "pending"
    """There is no current result, for example because the service has just moved."""


@dataclass(frozen=True, slots=True)
class ServiceCheckResult:
    """The result of the check that cluster.toml gives a service."""

    service: str
    """Name of the service."""
    outcome: CheckOutcome
    """Only "passed" and "failed" say something about the service."""
    node: str = ""
    """The node on which the check ran or was to run; empty if there is none."""
    error: str = ""
    """The end of the output of a failed check, or why the check could not run."""
    request: str = ""
    """The URL or the command, without the parts that may be secret."""
    at: float | None = field(default=None, compare=False)
    """When the check ended, in Unix seconds by this machine's clock; None if it has not run."""
    began: float | None = field(default=None, compare=False, metadata=NOT_STORED)


def shown_state(service: PacemakerService, failing: Collection[str]) -> ServiceState:
    """Return a service's state for JSON, metrics and the history. `failing` is `Ring.failing_services`."""
    return ServiceState.DOWN if service.name in failing else service.state_for_clients
