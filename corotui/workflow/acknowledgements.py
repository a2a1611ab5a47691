"""Stores what the operator has acknowledged in the cluster directory, where all views and processes read it."""

import json
import time
from contextlib import suppress

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import CorotuiError
from corotui.monitor.model import Ring
from corotui.workflow.operations import Operations
lazy from corotui.monitor.acknowledgement import (
    NOTHING_ACKNOWLEDGED,
    Acknowledgement,
    acknowledge,
    acknowledged_resources,
    has_unacknowledged,
    without_acknowledged,
    without_failures_of,
)

ACKNOWLEDGED = "Acknowledged the faults that are over. `corotui why` and the history still have them."
_FILE = "acknowledged.json"


def read_acknowledgement(directory: Directory) -> Acknowledgement:
    """Return what is acknowledged. A damaged file, or one from the future, acknowledges nothing."""
    with suppress(CorotuiError, ValueError, TypeError, KeyError, AttributeError, OverflowError, RecursionError):
        data = read_optional(directory.state_dir / _FILE, limit=4 << 20) if directory.is_saved else None
        stored = NOTHING_ACKNOWLEDGED if data is None else decode(Acknowledgement, json.loads(data))
        if 0 <= stored.at <= time.time():
            return stored
    return NOTHING_ACKNOWLEDGED


def record_acknowledgement(directory: Directory, ring: Ring) -> Ring:
    """Acknowledge all that is over, and return the state without it. Raises the errors of `write_atomic`."""
    acknowledgement = acknowledge(ring, read_acknowledgement(directory), time.time())
    write_atomic(directory.make_state_dir() / _FILE, json.dumps(encode(acknowledgement)).encode(), mode=0o600)
    return without_acknowledged(ring, acknowledgement)


@dataclass
class Acknowledgements(Operations):
    """Acknowledges the faults of the monitored cluster that are over. It changes no node."""

    directory: Directory

    @property
    def is_possible(self) -> bool:
        """True if the monitor or the doctor shows something that can be acknowledged."""
        ring = self.state.ring
        if ring is None:
            return False
        return has_unacknowledged(ring) or any(map(_is_past_risk, self.state.doctor or ()))

    def acknowledge(self) -> None:
        """Acknowledge all that is over, and remove it from the state. Raises the errors of `write_atomic`."""
        if self.state.ring is None:
            return
        ring = self.state.ring
        self.store.update(ring=record_acknowledgement(self.directory, ring))
        if self.state.doctor is not None:
            resources = acknowledged_resources(ring, read_acknowledgement(self.directory))
            findings = without_failures_of(resources, self.state.doctor)
            self.store.update(doctor=tuple(finding for finding in findings if not _is_past_risk(finding)))


def _is_past_risk(finding: Finding) -> bool:
    """True for a past event, unless a present problem has begun with it."""
    return finding.is_past and finding.cause is None
