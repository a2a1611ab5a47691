"""What the journal stores about a reboot, so that another process can continue it and write its report. Pure."""

from collections.abc import Mapping
from dataclasses import field, replace
from typing import Any

from corotui.changes.reboot.model import RebootRequest
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.redaction import password_spans
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.system import BootState, PackageChange
from corotui.engine.observe.check_log import CheckLog, with_check_failures
from corotui.engine.observe.hanging_writes import WriteLog
from corotui.engine.observe.outages import Availability, MeasuredOutage
from corotui.engine.observe.probe import ProbeResult
from corotui.engine.record.journal import ALLOWS_REPAIRS, DRAINED_NODES, HELD_NODES, IS_PORTABLE, JOB
from corotui.engine.record.report import ReportedDevice
from corotui.monitor.health import HealthProblem

_KEY = "rolling_reboot"


@dataclass(frozen=True, slots=True)
class StepTime:
    """One completed step of a node. Times are in Unix seconds."""

    step: str
    began: float
    ended: float


@dataclass(frozen=True, slots=True)
class CommandAttempt:
    """One run of the operator's command on a node."""

    began: float | None
    exit_code: int | None
    """None if the command is still running, or was lost."""
    output: tuple[str, ...]

    @property
    def ending(self) -> str:
        """A clause such as "exited with status 100"."""
        return "has left no exit code" if self.exit_code is None else f"exited with status {self.exit_code}"


@dataclass(frozen=True, slots=True)
class NodeProgress:
    """How far one node has come. A flag that describes a change is saved before the change is made."""

    node: str
    before: BootState = field(default_factory=BootState)
    after: BootState | None = None
    """The state after the reboot, or after the command if no reboot was needed. None until then."""
    is_drained: bool = False
    """True while a standby or a maintenance mode of this change may be in effect."""
    is_stopped: bool = False
    """True while the stack may be stopped."""
    is_held: bool = False
    """True while the stack may be prevented from starting."""
    has_run_command: bool = False
    """True once the operator's command has succeeded."""
    exit_code: int | None = None
    output: tuple[str, ...] = ()
    """The last lines of the command's output, without passwords."""
    rebooted_from: str = ""
    """The boot ID that the node had when its reboot was requested, or ""."""
    is_finished: bool = False
    is_settling: bool = False
    """True while the node is back, and the wait for a healthy cluster has neither succeeded nor been given up."""
    files: Mapping[str, str] = frozendict()
    """The sha256 of corosync.conf and the authkey before the command, by path."""
    packages: Mapping[str, str] = frozendict()
    """The packages before the command. Once the node is finished, only those of the stack are kept."""
    changes: tuple[PackageChange, ...] | None = None
    """None until the packages have been compared, or if they could not be read."""
    times: tuple[StepTime, ...] = ()
    command_began: float | None = None
    """The start of the latest attempt, to which `exit_code` and `output` belong. Earlier releases did not store it."""
    log_offset: int = 0
    """The size of the node's log before that attempt."""
    failed_attempts: tuple[CommandAttempt, ...] = ()
    """The attempts before that one."""

    @property
    def attempts(self) -> tuple[CommandAttempt, ...]:
        """All runs of the operator's command."""
        if self.command_began is None and self.exit_code is None and not self.output:
            return self.failed_attempts
        return (*self.failed_attempts, CommandAttempt(self.command_began, self.exit_code, self.output))

    @property
    def is_out(self) -> bool:
        """True if this change keeps the node from running services."""
        return self.is_drained or self.is_stopped

    @property
    def is_rebooted(self) -> bool:
        """True if a new boot ID has shown the reboot."""
        return self.after is not None and bool(self.rebooted_from) and self.after.boot_id != self.rebooted_from


@dataclass(frozen=True, slots=True)
class RebootRecord:
    """A reboot in the journal."""

    request: RebootRequest
    job: str
    """The name of the command's files on the nodes."""
    cluster: str
    operator: str
    began: float
    cycles: tuple[NodeCycle, ...]
    """The approved plan. A recovery with a new plan replaces it."""
    tolerated: tuple[HealthProblem, ...] = ()
    skipped: tuple[str, ...] = ()
    nodes: tuple[NodeProgress, ...] = ()
    """The nodes that the change has begun with, in order."""
    moving: tuple[str, ...] = ()
    """The services that any approved plan of this change interrupts."""
    availability: Availability = field(default_factory=Availability)
    stops: tuple[str, ...] = ()
    """The time and reason of each interruption of the change."""
    probe: str = ""
    """A description of the probe without secrets, or "" if there is none."""
    probed: ProbeResult | None = None
    devices: tuple[ReportedDevice, ...] = ()
    recovered_by: str = ""
    """The operator of the last recovery. A recovery runs no probe."""
    writes: WriteLog = field(default_factory=WriteLog)
    checks: CheckLog = field(default_factory=CheckLog)

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """The outages that Pacemaker or a service's check has shown."""
        return with_check_failures(self.availability.outages, self.checks)

    def progress_of(self, node: str) -> NodeProgress:
        """Return the progress of a node, which may not have begun."""
        return next((progress for progress in self.nodes if progress.node == node), NodeProgress(node))

    def with_progress(self, progress: NodeProgress) -> RebootRecord:
        """Return the record with a node's new progress."""
        nodes = {other.node: other for other in (*self.nodes, progress)}
        return replace(self, nodes=tuple(nodes.values()))

    def with_returned(self, node: str) -> RebootRecord:
        """Return the record with a node that is in service again before its reboot, and so needs a new check."""
        return self.with_progress(replace(self.progress_of(node), is_drained=False, is_stopped=False, rebooted_from=""))

    @property
    def remaining(self) -> tuple[NodeCycle, ...]:
        """The cycles that are not finished."""
        return tuple(cycle for cycle in self.cycles if not self.progress_of(cycle.node).is_finished)

    @property
    def has_begun(self) -> bool:
        """True once a node has passed its check, and so may have been changed."""
        return any(progress.before.boot_id for progress in self.nodes)

    @property
    def current(self) -> NodeProgress | None:
        """The node that is out of service, or None. There is never more than one."""
        return next((progress for progress in self.nodes if progress.is_out), None)

    @property
    def settling(self) -> NodeCycle | None:
        """The finished node whose wait for a healthy cluster was interrupted, or None."""
        return next((cycle for cycle in self.cycles if self.progress_of(cycle.node).is_settling), None)

    def to_json(self) -> dict[str, object]:
        """Return the record for the journal."""
        held = [progress.node for progress in self.nodes if progress.is_held]
        drained = [cycle for cycle in self.cycles if self.progress_of(cycle.node).is_drained]
        return {
            _KEY: encode(self),
            "operator": self.operator,
            ALLOWS_REPAIRS: True,
            IS_PORTABLE: not password_spans(self.request.command) and not password_spans(self.request.check),
            JOB: self.job,
            HELD_NODES: held,
            DRAINED_NODES: [name for cycle in drained for name in (cycle.node, cycle.pacemaker_name) if name],
        }


def read_reboot(saved: Mapping[str, Any]) -> RebootRecord | None:  # Any: JSON
    """Return the reboot of a run, or None if the run is not a reboot that this release can read."""
    try:
        return decode(RebootRecord, saved[_KEY])
    except KeyError, ValueError:
        return None
