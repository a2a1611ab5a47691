"""What the readers of saved input have found, before `conclusions.py` combines it."""

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.cluster.subject import Part, Subject
from corotui.diagnosis.doctor.assess.assessment import explains
from corotui.logs.messages.dictionary import ExplainedMessage
from corotui.logs.pasted.parts import TextPart
lazy from corotui.diagnosis.doctor.saved.status.reader import SavedStatus
lazy from corotui.diagnosis.incidents.model import Incident

LOSS_LEAD: Final = 45.0
"""Seconds by which a cause may precede the loss of a node. The longest usual token timeout is 30 s."""


@dataclass(slots=True)
class PartResults:
    """What the status output and the configuration files show."""

    conf: list[Finding] = field(default_factory=list)
    corosync: list[Finding] = field(default_factory=list)
    pacemaker: list[Finding] = field(default_factory=list)
    units: list[Finding] = field(default_factory=list)
    entries: list[ExplainedMessage] = field(default_factory=list)
    """The conclusions from status output as entries of the message dictionary."""
    failed: set[str] = field(default_factory=set)
    """The names of the resources that have failed, and of their agents."""
    stopped: set[str] = field(default_factory=set)
    """The names of the resources that are not running."""
    skipped: dict[TextPart, str] = field(default_factory=dict)
    """A description of each part that cannot be checked."""
    statuses: "Sequence[SavedStatus]" = ()
    """The statuses of Pacemaker that no later one replaces."""
    doubts: tuple[str, ...] = ()
    """Sentences about why they do not prove that the cluster is healthy."""
    unread: list[str] = field(default_factory=list)
    """The lines of a status whose meaning is unknown."""
    has_unread_status: bool = False
    shows_quorum: bool = False
    """True if corosync's tools show whether the cluster has quorum."""
    has_exit_reason: bool = False

    @property
    def findings(self) -> list[Finding]:
        return [*self.conf, *self.corosync, *self.pacemaker, *self.units]


@dataclass(frozen=True, slots=True)
class LoggedFailure:
    """Something that has failed at a certain time. Only a cause of the same time explains it."""

    finding: Finding
    period: tuple[float, float] | None = None
    """When its cause can have been logged, as in `LoggedError.at`. None if the lines have no time."""
    is_explained: bool = False
    """True if it is the loss of a node, and the logs show what began it."""
    aftermath: tuple[float, float] | None = None
    """If its cause is unknown, the period in which an error is only a part of its course."""
    is_late_token: bool = False
    """True if the token was only late: all nodes stayed members, and a longer timeout would have prevented it."""

    @property
    def subject(self) -> Subject:
        """Its subject in the assessment, which knows no times. Only a cause that names this subject breaks it."""
        return Subject(Part.OTHER, f"{self.finding.code} {self.finding.node} {self.period}")

    def follows(self, cause: Finding, at: float | None) -> bool:
        """True if a cause that was logged at a time explains it."""
        is_in_time = at is None or self.period is None or self.period[0] <= at <= self.period[1]
        return is_in_time and self.finding.about[0].part is not Part.OTHER and explains(cause, self.finding)


@dataclass(frozen=True, slots=True)
class IncidentResults:
    """What the search for incidents has found."""

    failures: Sequence[LoggedFailure] = ()
    """The one that `why` explains, and then the most severe others."""
    others: Sequence[Finding] = ()
    """Failed links, orderly stops, and the count of the incidents without a finding of their own."""
    has_any: bool = False
    """True if there is any incident, even a planned one. It accounts for the messages about lost nodes and links."""
    is_long: bool = False
    """True if some failures are only counted."""
    recoveries: Mapping[str, str] = frozendict()
    """A sentence about each resource that was started or deleted after its last failure."""
    incidents: "Sequence[Incident]" = ()
    """All failures. The first is the one that `why` explains."""
