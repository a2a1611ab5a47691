"""The request, the plan and the results of a failover test. The values of all enumerations appear in JSON output."""

from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED, encode
from corotui.cluster.model import ClientProbe
from corotui.cluster.operator_commands import OperatorCommand, commands_of_probe
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.review.model import PredictedFencing
from corotui.engine.approve.approval import Fingerprint, gate_json, refusals_of
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.model import NodeCycle, ServiceMove
from corotui.engine.observe.hanging_writes import WriteLog
from corotui.engine.observe.outages import MeasuredOutage
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.monitor.expected import ExpectedRing

TITLE = "Failover test"


class FailoverCase(StrEnum):
    """A kind of failure. The cases run in this order, so that fencing is proven before a case depends on it."""

    SWITCHOVER = "switchover"
    LINK = "link"
    QUORUM_DEVICE = "quorum-device"
    FENCE = "fence"
    ISOLATE = "isolate"
    KILL_COROSYNC = "kill-corosync"

    @property
    def resets_node(self) -> bool:
        """True if the case ends with the fencing of a node."""
        return self in (FailoverCase.FENCE, FailoverCase.ISOLATE, FailoverCase.KILL_COROSYNC)

    @property
    def is_harmless(self) -> bool:
        """True if no node may leave, and no service may move."""
        return self in (FailoverCase.LINK, FailoverCase.QUORUM_DEVICE)


class CaseStep(StrEnum):
    """The steps of each case, in order."""

    FAULT = "fault"
    OBSERVE = "observe"
    RESTORE = "restore"
    VERIFY = "verify"


@dataclass(frozen=True, slots=True)
class FailoverRequest:
    """A request for a failover test. Timeouts are in seconds."""

    cases: tuple[FailoverCase, ...] = ()
    """Empty selects all cases that apply to the cluster."""
    nodes: tuple[str, ...] = ()
    """Empty lets the planner choose."""
    probe: ClientProbe | None = field(default=None, metadata=NOT_STORED)
    boot_timeout: float = 1200.0
    check_timeout: float = 600.0
    """How long the services may take to recover, and the cluster to become healthy."""
    report_path: str = ""
    """The absolute path of the report on this machine, or ""."""
    ticket: str = ""
    recovery_target: float | None = None


@dataclass(frozen=True, slots=True)
class CaseChoice:
    """One failure to cause."""

    case: FailoverCase
    node: str = ""
    """Empty for the node that has the services at that time. For a link or the quorum device, empty means all nodes."""
    link: int | None = None


@dataclass(frozen=True, slots=True)
class BlockedPorts:
    """The traffic that a fault drops."""

    cluster: tuple[int, ...] = ()
    """corosync's UDP or SCTP ports."""
    device: tuple[int, ...] = ()
    """The TCP port of the quorum device."""


@dataclass(frozen=True, slots=True)
class CasePlan:
    """One failure and its predicted outcome. Times are in seconds."""

    choice: CaseChoice
    nodes: tuple[str, ...]
    """The nodes that get the fault. A case that is not harmless has one."""
    pacemaker_name: str = ""
    """Pacemaker's name for that one node."""
    ports: BlockedPorts = BlockedPorts()
    lifetime: int = 0
    """The time after which the fault ends without corotui."""
    fencing_timeout: int = 0
    fencing_action: str = "reboot"
    """The action that the cluster requests: "reboot" or "off"."""
    detection: int = 0
    """The time that corosync needs to remove a failed node from the membership."""
    fencing: PredictedFencing | None = None
    moves: tuple[ServiceMove, ...] = ()
    returning: tuple[ServiceMove, ...] = ()
    """The interruptions when the node can run services again."""
    has_exact_nodes: bool = True
    """False if an agent chooses the new primary."""
    recovery: int | None = None
    """The estimated time from the fault until the services run again."""
    waiting_writes: tuple[str, ...] = ()
    """The services that keep their primary, but lose a synchronous standby."""

    @property
    def case(self) -> FailoverCase:
        return self.choice.case

    @property
    def target(self) -> str:
        """The node that loses its services, or "" if the case is harmless."""
        return "" if self.case.is_harmless else self.nodes[0]

    @property
    def title(self) -> str:
        """A name such as "fence node1" or "link 1"."""
        subject = self.target if self.choice.link is None else str(self.choice.link)
        place = f" on {self.choice.node}" if self.case.is_harmless and self.choice.node else ""
        return f"{self.case} {subject}".rstrip() + place


@dataclass(frozen=True, slots=True)
class SkippedCase:
    """A case that does not apply to the cluster."""

    case: FailoverCase
    reason: str
    """A clause such as "the cluster has no quorum device"."""


@dataclass(frozen=True, slots=True)
class FailoverPlan:
    """The cases of a failover test, each with its prediction for the present state of the cluster."""

    request: FailoverRequest
    cases: tuple[CasePlan, ...] = ()
    skipped: tuple[SkippedCase, ...] = ()
    summary: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    impact: Impact = NO_IMPACT
    cycles: tuple[NodeCycle, ...] = ()
    """How the stack is started on each node of the cluster."""
    configuration: str = ""
    """The digest of the configuration that is tested."""
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    expected_ring: ExpectedRing | None = field(default=None, compare=False, repr=False)

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return f"{TITLE} ({format_list(list(dict.fromkeys(case.case.value for case in self.cases)))})"

    @property
    def operator_commands(self) -> tuple[OperatorCommand, ...]:
        """The commands of cluster.toml that the plan runs, apart from the readiness commands."""
        return commands_of_probe(self.request.probe)

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        return {
            "the cases": tuple((case.choice, case.nodes) for case in self.cases),
            "the configuration": self.configuration,
            "the impact": (self.impact.resets, [(item.service, item.effect) for item in self.impact.services]),
        }

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object."""
        return {
            "title": self.title,
            "words": list(self.summary),
            "warnings": list(self.warnings),
            "cases": [prediction_json(case) for case in self.cases],
            "skipped": encode(self.skipped),
            **gate_json(self),
        }


def prediction_json(case: CasePlan) -> dict[str, object]:
    """Return a case and its prediction as a JSON object."""
    return {
        "case": case.case.value,
        "nodes": list(case.nodes),
        "link": case.choice.link,
        "fencing": encode(case.fencing),
        "moves": encode(case.moves),
        "returning": encode(case.returning),
        "recovery_seconds": case.recovery,
    }


class CaseVerdict(StrEnum):
    """The result of a case."""

    AS_PREDICTED = "as-predicted"
    RECOVERED_DIFFERENTLY = "recovered-differently"
    """All services recovered, but on other nodes than predicted."""
    FAILED = "failed"
    INTERRUPTED = "interrupted"
    """The case was not observed to its end, so it proves nothing."""

    @property
    def has_passed(self) -> bool:
        return self in (CaseVerdict.AS_PREDICTED, CaseVerdict.RECOVERED_DIFFERENTLY)


class CaseProblemKind(StrEnum):
    """Why a case has failed."""

    FAULT_FAILED = "fault-failed"
    NO_EFFECT = "no-effect"
    """The cluster did not notice the fault."""
    WRONG_NODE = "wrong-node"
    """Another node was lost while the target of the fencing was still running."""
    NOT_RESET = "not-reset"
    """Pacemaker counts the node as fenced, but the node kept running."""
    ORDERLY_SHUTDOWN = "orderly-shutdown"
    FENCING_FAILED = "fencing-failed"
    NOT_FENCED = "not-fenced"
    OTHER_NODE_LOST = "other-node-lost"
    DEVIATION = "deviation"
    UNPLANNED_OUTAGE = "unplanned-outage"
    NOT_RECOVERED = "not-recovered"
    CLIENT_OUTAGE = "client-outage"
    """The probe failed in a harmless case, or has not recovered."""
    POWER_OFF = "power-off"
    NO_RETURN = "no-return"
    NOT_HEALTHY = "not-healthy"


@dataclass(frozen=True, slots=True)
class CaseProblem:
    """One reason why a case has failed."""

    kind: CaseProblemKind
    what: str
    """A sentence."""
    node: str = ""

    @property
    def sentence(self) -> str:
        """The problem, prefixed with its node unless the sentence already has that name."""
        return self.what if self.node in self.what else f"{self.node}: {self.what}"


@dataclass(frozen=True, slots=True)
class CaseTimes:
    """The seconds from the fault to each event, or None if corotui did not see the event."""

    detection: float | None = None
    fencing: float | None = None
    recovery: float | None = None
    """When the last interrupted service worked again."""
    rejoin: float | None = None


@dataclass(frozen=True, slots=True)
class NodeBoots:
    """The boot IDs of a node. `after` is "" if the node did not respond."""

    node: str
    before: str
    after: str = ""

    @property
    def has_rebooted(self) -> bool:
        return bool(self.after) and self.after != self.before


@dataclass(frozen=True, slots=True)
class LoggedEvidence:
    """What the nodes' logs show about a case. Empty fields are not in the logs."""

    cause: str = ""
    """The cause that `corotui why` gives."""
    fenced_by: str = ""
    device: str = ""
    lines: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class CaseResult:
    """The prediction and the observations of one case."""

    plan: CasePlan
    began: float
    """The time of the fault, in Unix seconds."""
    configuration: str
    boots: tuple[NodeBoots, ...]
    verdict: CaseVerdict = CaseVerdict.INTERRUPTED
    problems: tuple[CaseProblem, ...] = ()
    times: CaseTimes = CaseTimes()
    moves: tuple[ServiceMove, ...] = ()
    """The observed interruptions, including those when the node returned."""
    client_outage: float | None = None
    """The seconds without a successful probe, or None without a probe."""
    logged: LoggedEvidence = LoggedEvidence()
    outages: tuple[MeasuredOutage, ...] = ()
    """The times and causes of `moves`. Records of earlier releases have none."""
    writes: WriteLog = field(default_factory=WriteLog)

    @property
    def has_promoted(self) -> bool:
        """True if a standby has become the primary."""
        return any(move.is_switchover and move.targets not in ((), move.sources) for move in self.moves)

    def to_json(self) -> dict[str, object]:
        """Return the prediction and the observations as a JSON object."""
        return {
            "predicted": prediction_json(self.plan),
            "began": self.began,
            "verdict": self.verdict.value,
            "problems": encode(self.problems),
            "seconds": encode(self.times),
            "moves": encode(self.moves),
            "client_outage": self.client_outage,
            "outages": encode((*self.outages, *self.writes.waits)),
            "writes_not_verified": encode(self.writes.blind),
            "boots": encode(self.boots),
            "logged": encode(self.logged),
            "configuration": self.configuration,
        }
