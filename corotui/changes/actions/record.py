"""What the journal stores about an everyday action, so that another process can recover it. Pure."""

from collections.abc import Mapping
from typing import Any

from corotui.changes.actions.model import ActionPlan
from corotui.changes.actions.requests import (
    ActionRequest,
    AddressRequest,
    CleanupRequest,
    MaintenanceRequest,
    MoveRequest,
    StandbyRequest,
    TrialRequest,
)
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.engine.record.journal import EVERYDAY_ACTION, IS_PORTABLE

_KINDS: Mapping[str, type[ActionRequest]] = {
    "standby": StandbyRequest,
    "unstandby": StandbyRequest,
    "maintenance": MaintenanceRequest,
    "move": MoveRequest,
    "cleanup": CleanupRequest,
    "trial": TrialRequest,
    "address": AddressRequest,
}


@dataclass(frozen=True, slots=True)
class ActionRecord:
    """An action in the journal."""

    request: ActionRequest
    inverse: ActionRequest | None = None
    moved_resource: str = ""

    @classmethod
    def of(cls, plan: ActionPlan) -> ActionRecord:
        return cls(plan.request, plan.inverse, plan.moved_resource)

    def to_json(self) -> dict[str, object]:
        """Return the record for the journal."""
        action = {
            "request": _request_to_json(self.request),
            "inverse": self.inverse and _request_to_json(self.inverse),
            "moved_resource": self.moved_resource,
        }
        return {EVERYDAY_ACTION: action, IS_PORTABLE: True}


def read_record(saved: Mapping[str, Any]) -> ActionRecord | None:  # Any: JSON
    """Return the action of a run, or None if the run is not an action that this release can read."""
    try:
        action = saved[EVERYDAY_ACTION]
        request = _request_from_json(action["request"])
        inverse = _request_from_json(action["inverse"]) if action["inverse"] else None
        return ActionRecord(request, inverse, str(action["moved_resource"]))
    except KeyError, TypeError, ValueError:
        return None


def _request_to_json(request: ActionRequest) -> dict[str, object]:
    return {"command": request.command, **encode(request)}


def _request_from_json(saved: Mapping[str, Any]) -> ActionRequest:  # Any: JSON
    return decode(_KINDS[saved["command"]], saved)
