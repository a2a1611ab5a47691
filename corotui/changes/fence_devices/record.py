"""What the journal stores about a change to fencing. It holds no secret. Pure."""

from collections.abc import Mapping
from typing import Any

from corotui.changes.fence_devices.model import FencingPlan
from corotui.changes.fence_devices.requests import AddDevicesRequest, FencingRequest, RemoveDevicesRequest
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.engine.record.journal import IS_PORTABLE
from corotui.stack.pacemaker.fence_edit import FenceEdit

_KEY = "fencing"


@dataclass(frozen=True, slots=True)
class FencingRecord:
    """A change to fencing in the journal."""

    agent: str = ""
    """The agent of an addition, or "" for a removal."""
    edits: tuple[FenceEdit, ...] = ()
    inverse: FenceEdit | None = None
    result: str = ""

    @property
    def request(self) -> FencingRequest:
        """The request, without its parameters."""
        if self.agent:
            return AddDevicesRequest(self.agent)
        return RemoveDevicesRequest(tuple(name for edit in self.edits for name in edit.removes))

    @classmethod
    def of(cls, plan: FencingPlan) -> FencingRecord:
        agent = plan.request.agent if isinstance(plan.request, AddDevicesRequest) else ""
        return cls(agent, tuple(step.edit for step in plan.steps), plan.inverse, plan.result)

    def to_json(self) -> dict[str, object]:
        """Return the record for the journal."""
        return {_KEY: encode(self), IS_PORTABLE: True}


def read_fencing_record(saved: Mapping[str, Any]) -> FencingRecord | None:  # Any: JSON
    """Return the record of a run, or None if the run is not a change to fencing that this release can read."""
    try:
        return decode(FencingRecord, saved[_KEY])
    except KeyError, ValueError:
        return None
