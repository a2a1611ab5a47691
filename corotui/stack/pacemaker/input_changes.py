"""What can differ between two inputs of Pacemaker's scheduler. These values hold no password."""

from enum import StrEnum

from corotui.classes import dataclass


class InputChangeKind(StrEnum):
    """What differs. The comments give the fields of `InputChange` that the kind sets. The values appear in JSON."""

    FAILURE = "failure"  # subject, nodes, detail (the operation)
    FOUND_ACTIVE = "found-active"  # subject, nodes
    FAILURE_EXPIRED = "failure-expired"  # subject, nodes
    FAILURE_CLEARED = "failure-cleared"  # subject, nodes
    NODE_JOINED = "node-joined"  # nodes
    NODE_LEFT = "node-left"  # nodes
    QUORUM = "quorum"  # detail ("lost" or "gained")
    TICKET = "ticket"  # subject, detail
    ATTRIBUTE = "attribute"  # subject, nodes, detail
    CONFIGURATION = "configuration"  # subject (the resource, constraint or section), detail
    RULE_EXPIRED = "rule-expired"  # subject (the constraint or resource)
    TIME = "time"
    # These need not be new. They keep a resource from running.
    CONSTRAINT = "constraint"  # subject
    CAPACITY = "capacity"
    FAIL_COUNT = "fail-count"  # subject, nodes
    FATAL_ERROR = "fatal-error"  # subject, nodes


@dataclass(frozen=True, slots=True)
class InputChange:
    """One difference between two inputs."""

    kind: InputChangeKind
    subject: str = ""
    nodes: tuple[str, ...] = ()
    detail: str = ""
    setting: str = ""
    """The name of the option, parameter or attribute that has changed."""

    @property
    def ends_maintenance(self) -> bool:
        """True for a cause that only lets Pacemaker carry out what an earlier change requires."""
        return self.setting in ("maintenance-mode", "maintenance", "is-managed")
