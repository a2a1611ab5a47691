"""The input of a diagnosis: all that was read about a cluster."""

from collections.abc import Collection, Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.advise.failed_fixes import FailedFix
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.incidents.model import Incident, LoggedChange
from corotui.monitor.changes.outside import Baseline
from corotui.monitor.changes.unfinished import UnfinishedChange
lazy from corotui.monitor.proxmox.ha import HaStatus


@dataclass(frozen=True, slots=True)
class OwnRecords:
    """What other commands of corotui have recorded, in the cluster directory and on the nodes."""

    unfinished: tuple[UnfinishedChange, ...] = ()
    warnings: tuple[Finding, ...] = ()
    """About a damaged record, and about the nodes that a rollout has skipped."""
    probed: Sequence[Finding] = ()
    """The result of the last network probe."""
    probe_age: float = 0.0


@dataclass(frozen=True, slots=True)
class Case:
    """What was read about a cluster at one time, from its nodes or from a report."""

    context: DiagnosisContext
    now: float = 0.0
    baseline: Baseline | None = None
    """The nodes that the cluster directory knows, if the nodes can be compared with them."""
    records: OwnRecords | None = None
    """None if they are unknown, as in a report."""
    incidents: Sequence[Incident] = ()
    changes: Sequence[LoggedChange] = ()
    unread_logs: Collection[str] = ()
    """The nodes whose changes could not be read completely."""
    failed_fixes: Sequence[FailedFix] = ()
    ha: "HaStatus | None" = None
    """The guests of Proxmox HA. No check uses them, but they count for the verdict."""
