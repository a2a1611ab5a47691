"""An incident, and the report that lists incidents. The values of all enumerations appear in JSON output.

Times are Unix timestamps that are corrected for clock skew. The package `text` has the sentences.
"""

from collections.abc import Iterable, Mapping
from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.cluster.json_form import TRANSIENT
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogGap, NodeLogs
from corotui.monitor.stability.observation import Observation
from corotui.past.resources import is_same_failure
from corotui.past.statements import (
    ClockOffset,
    Confidence,
    Damage,
    Downtime,
    DowntimeEnding,
    FenceOutcome,
    Fencing,
    Overlap,
    SplitSide,
    Statement,
)
from corotui.stack.pacemaker.input_changes import InputChange

SWITCHOVER = "switchover"
"""The case of a failover test that moves services without a failure."""
CLOCK_ERROR = 10.0
"""The seconds by which this machine's time for a diagnosis may precede the nodes' time for its fault."""


class IncidentKind(StrEnum):
    """The most severe result of an incident."""

    FENCED = "fenced"
    FENCING_FAILED = "fencing-failed"
    WATCHDOG_RESET = "watchdog-reset"
    UNEXPECTED_REBOOT = "unexpected-reboot"
    NODE_LOST = "node-lost"
    QUORUM_LOST = "quorum-lost"
    RESOURCE_FAILED = "resource-failed"
    DAEMON_FAILED = "daemon-failed"
    DAEMON_STOPPED = "daemon-stopped"
    """A daemon was stopped or restarted, and the logs show no command that an administrator gave for it."""
    ORDERLY_REBOOT = "orderly-reboot"
    """A node shut down and booted, and the logs do not show who requested that."""
    TOKEN_LOST = "token-lost"  # noqa: S105 - totem's token, not a secret
    FENCING_DECIDED = "fencing-decided"
    """The logs show neither a loss of the node nor the result of its fencing."""
    SERVICE_INTERRUPTED = "service-interrupted"
    """Pacemaker stopped, moved or restarted a service, and the logs show no failure and no command."""
    PLANNED_INTERRUPTION = "planned-interruption"
    PLANNED_REBOOT = "planned-reboot"
    PLANNED_RESTART = "planned-restart"
    PLANNED_STOP = "planned-stop"


_PLANNED_KINDS = (
    IncidentKind.PLANNED_REBOOT,
    IncidentKind.PLANNED_RESTART,
    IncidentKind.PLANNED_STOP,
    IncidentKind.PLANNED_INTERRUPTION,
)


class TriggerKind(StrEnum):
    """What began an incident."""

    NETWORK = "network"
    """The node was running, but could not reach the other nodes."""
    PAUSE_OR_NETWORK = "pause-or-network"
    """The token was lost briefly. corosync does not log a short pause, so the logs fit both."""
    NIC_DOWN = "nic-down"
    NIC_HANG = "nic-hang"
    PACKETS_REJECTED = "packets-rejected"
    RECEIVE_FAILED = "receive-failed"
    SILENT = "silent"
    """The node stopped logging: it froze, crashed or lost power."""
    UNREACHABLE = "unreachable"
    """The other nodes lost the node, and its own log is not available."""
    PAUSE = "pause"
    OUT_OF_MEMORY = "out-of-memory"
    KERNEL_LOCKUP = "kernel-lockup"
    KERNEL_PANIC = "kernel-panic"
    DAEMON_DIED = "daemon-died"
    STOP_FAILED = "stop-failed"
    RESOURCE_FAILED = "resource-failed"
    FENCE_REQUEST = "fence-request"
    WRONG_NODE_FENCED = "wrong-node-fenced"
    """The node went down during the fencing of `Trigger.subject`, which kept running."""
    NEVER_JOINED = "never-joined"
    SBD_DISK_LOST = "sbd-disk-lost"
    QDEVICE_LOST = "qdevice-lost"
    VOTES_LOST = "votes-lost"
    VOTES_CHANGED = "votes-changed"
    """A reload of corosync.conf raised the expected votes, as when a node is added."""
    ADMINISTRATOR = "administrator"
    """A stop or reboot was requested. The confidence is `certain` only if the logs show by whom."""
    PACKAGE = "package"
    """The scripts of a package stopped a daemon."""
    SCHEDULED = "scheduled"
    """Pacemaker's scheduler stopped, moved, demoted or restarted a resource."""
    FAILOVER_TEST = "failover-test"
    """`corotui failover-test` caused the fault. `Trigger.action` is the case."""
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Trigger(Statement):
    """The first cause that the logs show."""

    kind: TriggerKind
    node: str
    at: float
    confidence: Confidence
    subject: str = ""
    """The resource, daemon, interface or disk."""
    action: str = ""
    """The operation that failed, or what the administrator did."""
    detail: str = ""
    """A quotation from the log: an exit reason, a signal or a command line."""
    user: str = ""
    seconds: float | None = None

    @property
    def is_negative(self) -> bool:
        return self.kind is TriggerKind.SILENT and not self.action

    @property
    def is_side_unknown(self) -> bool:
        """True if the cluster was divided, and the logs do not show which side failed."""
        return self.kind is TriggerKind.UNREACHABLE and not self.node


class LoggedChangeKind(StrEnum):
    """What changed. The comments give the fields of `LoggedChange` that the kind sets."""

    COMMAND = "command"  # user, detail
    LOGIN = "login"  # user, detail (the client's address or the terminal)
    CONFIGURATION = "configuration"  # client, subject (the resource or node), detail
    ATTRIBUTE = "attribute"  # subject, detail
    PACKAGE = "package"  # subject, detail
    FILE = "file"  # subject
    UNIT = "unit"  # subject, detail ("started" or "stopped")
    JOB = "job"  # subject (a unit that was still starting or running its task when the symptom began)
    DEPARTURE = "departure"
    COROTUI = "corotui"  # user


@dataclass(frozen=True, slots=True)
class LoggedChange(Statement):
    """Something that a person, a program or a package did."""

    kind: LoggedChangeKind
    node: str
    at: float
    detail: str = ""
    subject: str = ""
    user: str = ""
    client: str = ""
    """The program that changed the CIB."""
    expires_at: float | None = None
    """When a new rule ends, as that of a move with a lifetime does."""
    during_corotui: bool = False
    """True if corotui was changing the node at that time, and may have done it."""
    is_cause: bool = False
    """True if it names what the symptom is about."""
    next_starts: Mapping[tuple[str, str], float] = field(
        default=frozendict(), compare=False, repr=False, metadata=TRANSIENT
    )
    """For each resource and node, the time of the first successful start after the change."""


@dataclass(frozen=True, slots=True)
class LastError(Statement):
    """A severe message that preceded a failure. corotui need not know the message."""

    node: str
    text: str
    source: str
    """The log or the file that contains it."""
    gives_reason: bool = True
    """False if the message only reports the failure, as an exit code does."""
    bystander: str = ""
    """The unrelated program that logged it while an operation was waiting. It may have had the same problem."""


class ReplayResult(StrEnum):
    """The result of replaying a decision with `crm_simulate`."""

    VERIFIED = "verified"
    NOT_TRIED = "not-tried"
    INPUT_MISSING = "input-missing"
    INPUT_UNREADABLE = "input-unreadable"
    FAILED = "failed"
    DIFFERENT = "different"
    """The simulation does not have the action."""
    UNEXPLAINED = "unexplained"


@dataclass(frozen=True, slots=True)
class SchedulerDecision(Statement):
    """The decision that interrupted a resource. The first line of the evidence reports the action."""

    action: str
    resource: str
    node: str
    target: str = ""
    """The node that takes over the resource or its promoted role."""
    due_to: str = ""
    """A quotation from the log."""
    follows_return: bool = False
    """True if `target` had just joined."""
    input: str = ""
    """The path of the saved input on the DC."""
    replay: ReplayResult = ReplayResult.NOT_TRIED
    causes: tuple[InputChange, ...] = ()
    """The differences from the previous input without which the simulation does not have the action."""
    scores: Mapping[str, int] = field(default=frozendict(), hash=False)
    obstacles: tuple[InputChange, ...] = ()
    """What kept a stopped resource from running. The removal of any one lets the simulation run it."""
    stickiness: int | None = None
    is_removal: bool = False
    """True if the saved input shows that the resource had been deleted from the configuration."""


@dataclass(frozen=True, slots=True)
class Promotion(Statement):
    """The promotion of a resource on a node."""

    resource: str
    node: str
    at: float


@dataclass(frozen=True, slots=True)
class LinkFailures(Statement):
    """The failures of one link that belong to no incident. A failed switch port counts once."""

    node: str
    """With `peer`, the path that failed first."""
    peer: str
    """Empty for a ring of corosync 2, which fails as a whole."""
    link: int
    count: int
    first: float
    last: float
    longest: float | None
    """The seconds of the longest failure, or None if the logs do not show the end of every failure."""
    is_test: bool = False
    """True if a failover test caused these failures."""
    ends: tuple[str, ...] = ()
    """The node or the pair that all failed paths have in common. Empty if the link failed between all nodes."""
    diagnosis: KeptCause | None = None
    """What the doctor found at the time. Of several causes, this is the last."""
    earlier_diagnoses: tuple[KeptCause, ...] = ()
    """The other causes that it found during these failures, oldest first."""


class EntryRole(StrEnum):
    """How a timeline entry relates to the trigger."""

    CONTEXT = "context"
    TRIGGER = "trigger"
    CONSEQUENCE = "consequence"
    RECOVERY = "recovery"


@dataclass(frozen=True, slots=True)
class TimelineEntry:
    """One step of an incident. `event.line` is the log line, and `event.node` the node that wrote it."""

    at: float
    role: EntryRole
    event: LogEvent
    repeats: int = 1
    """How often the node logged the same event."""
    related: tuple[LogEvent, ...] = ()
    """Further events that the entry summarizes, such as other links that went down at the same time."""

    @property
    def events(self) -> tuple[LogEvent, ...]:
        return (self.event, *self.related)


class PreventionKind(StrEnum):
    """A measure that would prevent the incident or make it shorter."""

    ADD_LINK = "add-link"
    SEPARATE_LINKS = "separate-links"
    CHECK_INTERFACE = "check-interface"
    CHECK_KEYS = "check-keys"
    LIMIT_BACKUP = "limit-backup"
    CHECK_MACHINE = "check-machine"
    AVOID_PAUSES = "avoid-pauses"
    LIMIT_MEMORY = "limit-memory"
    INVESTIGATE_DAEMON = "investigate-daemon"
    FIX_STOP = "fix-stop"
    FIX_RESOURCE = "fix-resource"
    RAISE_TIMEOUT = "raise-timeout"
    CHECK_ON_FAIL = "check-on-fail"
    CHECK_FENCE_EFFECT = "check-fence-effect"
    CHECK_WATCHDOG = "check-watchdog"
    CHECK_PLACEMENT = "check-placement"
    FIX_FENCING = "fix-fencing"
    DELAY_START = "delay-start"
    START_ALL_NODES = "start-all-nodes"
    ADD_SBD_DISKS = "add-sbd-disks"
    CHECK_QDEVICE = "check-qdevice"
    RAISE_WATCHDOG = "raise-watchdog"
    KEEP_MAINTENANCE = "keep-maintenance"
    STOP_CLEANLY = "stop-cleanly"
    STOP_BEFORE_UPGRADE = "stop-before-upgrade"
    USE_PACEMAKER = "use-pacemaker"
    SIMULATE_CHANGE = "simulate-change"
    RAISE_STICKINESS = "raise-stickiness"
    START_ONLY_BY_PACEMAKER = "start-only-by-pacemaker"
    READ_LOG = "read-log"
    KEEP_JOURNAL = "keep-journal"


@dataclass(frozen=True, slots=True)
class Prevention(Statement):
    """A measure, and the node and resource, daemon or device to which it applies."""

    kind: PreventionKind
    node: str = ""
    subject: str = ""
    detail: str = ""
    """The agent's error message, the operation that timed out, the numbers of links, or the score of `node`."""
    seconds: float | None = None
    """The timeout that was exceeded."""


class UnknownKind(StrEnum):
    """A question that the logs do not answer."""

    LOG_MISSING = "log-missing"
    LOG_BEGINS_LATE = "log-begins-late"
    LOG_ENDS_EARLY = "log-ends-early"
    MANAGER_LOG_MISSING = "manager-log-missing"
    LOG_TAIL_LOST = "log-tail-lost"
    WHY_REBOOTED = "why-rebooted"
    WHY_SILENT = "why-silent"
    WHY_UNREACHABLE = "why-unreachable"
    WHY_SBD_MESSAGE = "why-sbd-message"
    WHY_PAUSED = "why-paused"
    WHERE_PACKETS_LOST = "where-packets-lost"
    WHO_SENT_SIGNAL = "who-sent-signal"
    WHICH_USER = "which-user"
    FENCE_RESULT = "fence-result"
    CLOCK_SKEW = "clock-skew"
    ERRORS_UNREAD = "errors-unread"


@dataclass(frozen=True, slots=True)
class Unknown:
    """An open question about a node."""

    kind: UnknownKind
    node: str = ""
    seconds: float | None = None
    """The clock offset, or the time between the node's last line and its next boot."""
    at: float | None = None
    """When the node's log begins or ends."""
    evidence: tuple[LogEvent, ...] = ()
    """The lines from which `seconds` was measured."""


@dataclass(frozen=True, slots=True)
class KeptCause:
    """A problem that the doctor diagnosed while it lasted. The history or a note on the nodes has kept it."""

    code: str
    """The code of the finding."""
    title: str
    nodes: tuple[str, ...]
    at: float
    """When it was diagnosed."""
    is_certain: bool
    proof: str = ""
    """The doctor's first piece of evidence."""
    fix: str = ""
    """The fix that corotui has run, if any."""
    fixed_by: str = ""
    fixed_at: float | None = None
    is_trigger: bool = False
    """True if it explains the trigger. Otherwise it explains only why the node stayed away."""
    is_same_failure: bool = False
    """True if the doctor has examined the resource or the daemon whose failure is the trigger."""


@dataclass(frozen=True, slots=True)
class Loop(Statement):
    """The rounds of a fault that has kept recurring. The evidence has a line for the first and the latest rounds."""

    count: int
    first: float
    last: float
    nodes: tuple[str, ...]
    """The nodes on which it occurred. Empty if the logs attribute it to no node."""
    times: tuple[float, ...]
    """When each round began, oldest first."""


@dataclass(frozen=True, slots=True)
class Incident:
    """One trigger and its consequences."""

    kind: IncidentKind
    nodes: tuple[str, ...]
    """The nodes that were fenced, lost or restarted, or on which a resource failed."""
    start: float
    end: float
    trigger: Trigger
    timeline: tuple[TimelineEntry, ...] = ()
    fencings: tuple[Fencing, ...] = ()
    downtimes: tuple[Downtime, ...] = ()
    overlaps: tuple[Overlap, ...] = ()
    """Those of promoted instances come first."""
    promotions: tuple[Promotion, ...] = ()
    prevention: tuple[Prevention, ...] = ()
    unknowns: tuple[Unknown, ...] = ()
    errors: tuple[LastError, ...] = ()
    """The most severe first."""
    changes: tuple[LoggedChange, ...] = ()
    """What changed before the trigger, oldest first."""
    decisions: tuple[SchedulerDecision, ...] = ()
    """Those that only follow from a dependency come last."""
    sides: tuple[SplitSide, ...] = ()
    number: int = 0
    """The position in the report, counted from 1."""
    activity: tuple[Observation, ...] = ()
    """What the machines were doing during a token loss or a timeout."""
    diagnosis: KeptCause | None = None
    """What the doctor found at the time. It outranks what the logs suggest."""
    loop: Loop | None = None
    """Set if the fault has kept recurring. The trigger and the changes are then those of the first round."""
    restarted: tuple[str, ...] = ()
    """After an orderly stop of a daemon, the nodes on which it was promptly started again."""
    damage: tuple[Damage, ...] = field(default=(), compare=False, repr=False, metadata=NOT_STORED)
    """What it has broken, and until when."""
    has_worked_since: bool = field(default=False, compare=False, repr=False, metadata=NOT_STORED)
    """After a failed stop: True if the resource has since passed an operation on a node where its stop had failed."""

    @property
    def result_at(self) -> float:
        """The time of the fencing or reset that gives the incident its kind. For other kinds, the start."""
        has_failed = self.kind is IncidentKind.FENCING_FAILED
        if not has_failed and self.kind not in (IncidentKind.FENCED, IncidentKind.WATCHDOG_RESET):
            return self.start
        outcome = FenceOutcome.FAILED if has_failed else FenceOutcome.SUCCEEDED
        times = (item.at for item in self.fencings if item.outcome is outcome and item.target in self.nodes)
        return min(times, default=self.start)

    @property
    def planned(self) -> bool:
        """True for a stop, restart, reboot or move that a logged command requested."""
        return self.kind in _PLANNED_KINDS

    @property
    def is_completed_request(self) -> bool:
        """True for a failover test or a requested fencing that reset only its target, if the cluster has recovered."""
        trigger = self.trigger
        if trigger.kind not in (TriggerKind.FAILOVER_TEST, TriggerKind.FENCE_REQUEST):
            return False
        # A node that has to be declared dead was not working.
        if trigger.kind is TriggerKind.FENCE_REQUEST and (
            trigger.action == "confirm" or trigger.confidence is not Confidence.CERTAIN
        ):
            return False
        if any(downtime.ending is DowntimeEnding.ONGOING for downtime in self.downtimes):
            return False
        if self.planned:
            return True
        is_reset = self.kind in (IncidentKind.FENCED, IncidentKind.WATCHDOG_RESET) and self.nodes == (trigger.node,)
        return is_reset and self.has_rejoined and all(item.ran_until is None for item in self.fencings)

    @property
    def has_rejoined(self) -> bool:
        """True if a node has joined the membership after the result, and after the last round of a loop."""
        since = self.result_at if self.loop is None else max(self.result_at, self.loop.last)
        return any(entry.event.joined and entry.at > since for entry in self.timeline)

    @property
    def has_failed_to_restart(self) -> bool:
        """True if a daemon was stopped on request, and its next start failed."""
        is_request = self.trigger.kind in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE)
        return is_request and self.kind is IncidentKind.DAEMON_FAILED

    @property
    def is_orderly(self) -> bool:
        """True if something was stopped on request and nothing failed, whether or not the logs show who asked."""
        is_request = self.trigger.kind is TriggerKind.ADMINISTRATOR
        return self.planned or (is_request and self.kind in (IncidentKind.DAEMON_STOPPED, IncidentKind.ORDERLY_REBOOT))


class OptionalRecord(StrEnum):
    """What is collected besides the logs. The values are the sections of collect.sh, and appear in JSON output."""

    FENCE_HISTORY = "history"
    CONFIGURATION = "cib-log"
    PACKAGES = "packages"
    FILES = "changed-files"
    LOGINS = "logins"


@dataclass(frozen=True, slots=True)
class UnreadRecord:
    """An optional record that was not read completely because of a timeout. The node's logs are not affected."""

    node: str
    record: OptionalRecord
    tool: str = ""
    """The tool that timed out, or "" if the time for the whole node was used up."""


@dataclass(frozen=True, slots=True)
class IncidentReport:
    """The incidents in a set of logs, and which logs were read."""

    incidents: tuple[Incident, ...]
    """Oldest first."""
    nodes: tuple[NodeLogs, ...]
    node_names: Mapping[int, str] = frozendict()
    clock_offsets: tuple[ClockOffset, ...] = ()
    """Nodes with a correct clock are omitted."""
    gaps: tuple[LogGap, ...] = ()
    since: float | None = None
    """The start of the period that was searched, or None for the whole logs."""
    link_failures: tuple[LinkFailures, ...] = ()
    changes: tuple[LoggedChange, ...] = ()
    """All changes in the logs, oldest first."""
    unread: tuple[UnreadRecord, ...] = ()
    fix_notes: tuple[LogEvent, ...] = ()
    """The lines in which corotui has noted its fixes."""

    def updated(self, incidents: Iterable[Incident]) -> IncidentReport:
        """Return the report with new versions of some incidents."""
        by_number = {incident.number: incident for incident in incidents}
        return replace(self, incidents=tuple(by_number.get(item.number, item) for item in self.incidents))


def shared_failures(incident: Incident) -> list[LogEvent]:
    """Return the failures on other nodes that are the same as the trigger, one for each node."""
    trigger = incident.trigger
    if trigger.kind not in (TriggerKind.RESOURCE_FAILED, TriggerKind.STOP_FAILED):
        return []
    failures: dict[str, LogEvent] = {}
    for entry in incident.timeline:
        event = entry.event
        has_failed = event.ok is False or event.kind is LogKind.OPERATION_FAILED
        if has_failed and event.target != trigger.node and is_same_failure(trigger.evidence[-1], event):
            failures.setdefault(event.target, event)
    return list(failures.values())
