"""The request and the plan of a rolling reboot."""

from dataclasses import field, replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import NOT_STORED, encode
from corotui.cluster.model import ClientProbe
from corotui.cluster.operator_commands import OperatorCommand, commands_of_probe, commands_of_reboot
from corotui.cluster.phrasing import FEW_NAMES, format_count, format_list
from corotui.engine.approve.approval import Fingerprint, gate_json, refusals_of
from corotui.engine.approve.refusal import Refusal
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthProblem


class RebootStep(StrEnum):
    """The steps of each node, in order. The values are stored in the journal and appear in events."""

    CHECK = "check"
    DRAIN = "drain"
    STOP = "stop"
    COMMAND = "command"
    REBOOT = "reboot"
    REJOIN = "rejoin"
    RESUME = "resume"


@dataclass(frozen=True, slots=True)
class RebootRequest:
    """A request to reboot nodes, one at a time. Timeouts are in seconds."""

    nodes: tuple[str, ...] = ()
    """Empty selects all nodes. The planner chooses the order."""
    command: str = ""
    """The shell command that runs on each node before its reboot, or ""."""
    check: str = ""
    """The shell command that must succeed on all nodes before each node is taken down, or ""."""
    if_needed: bool = False
    pause: bool = False
    boot_timeout: float = 1200.0
    command_timeout: float = 3600.0
    check_timeout: float = 600.0
    """How long the cluster may take to become healthy, and how long `check` may keep failing."""
    report_path: str = ""
    """The absolute path of the report on this machine, or ""."""
    ticket: str = ""
    recovery_target: float | None = None
    probe: ClientProbe | None = field(default=None, metadata=NOT_STORED)


@dataclass(frozen=True, slots=True)
class RebootPlan:
    """The plan of a rolling reboot, or of the rest of an interrupted one."""

    request: RebootRequest
    cycles: tuple[NodeCycle, ...] = ()
    """The nodes in the order of their reboots."""
    summary: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    """The plan's refusals that are not derived from its impact, such as that of a degraded cluster."""
    impact: Impact = NO_IMPACT
    skipped: tuple[str, ...] = ()
    """The nodes that are left alone, because they need no reboot and there is no command."""
    tolerated: tuple[HealthProblem, ...] = ()
    """The problems that the cluster already has. Approving the plan accepts them, so the run does not wait for them."""
    returned: str = ""
    """In a recovery, the node that the journal has as out of service although it is in service, or ""."""
    boot_ids: tuple[str, ...] = ()
    reachable: tuple[str, ...] = ()
    """The nodes that responded. In a recovery, the current node may be missing."""
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    expected_ring: ExpectedRing | None = field(default=None, compare=False, repr=False)

    @property
    def names(self) -> tuple[str, ...]:
        """The nodes in the order of their reboots."""
        return tuple(cycle.node for cycle in self.cycles)

    @property
    def title(self) -> str:
        """The title for display and for the journal, such as "Reboot of node3 and node2"."""
        names = self.names or self.request.nodes
        if len(names) > FEW_NAMES:
            return f"Reboot of {format_count(len(names), 'node')}"
        return f"Reboot of {format_list(names) or 'all nodes'}"

    @property
    def steps(self) -> tuple[RebootStep, ...]:
        """The steps that each node goes through."""
        return tuple(step for step in RebootStep if step is not RebootStep.COMMAND or self.request.command)

    @property
    def operator_commands(self) -> tuple[OperatorCommand, ...]:
        """The commands of cluster.toml that the plan runs, apart from the readiness commands."""
        return () if self.is_empty else commands_of_probe(self.request.probe)

    @property
    def stored_commands(self) -> tuple[OperatorCommand, ...]:
        """The commands that the journal keeps for a recovery."""
        return commands_of_reboot(self.request.command, self.request.check)

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def is_empty(self) -> bool:
        """True if no node needs a reboot."""
        return not self.cycles and not self.refusals

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        return {
            "the steps": tuple(replace(cycle, attributes=()) for cycle in self.cycles),
            "the boot of a node": self.boot_ids,
            "the health of the cluster": self.tolerated,
            # The steps name the nodes. One that is rebooting can leave or join while its recovery is approved.
            "the impact": replace(self.impact, started=(), restarted=()),
        }

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object."""
        nodes = [
            {"name": cycle.node, "leaving": encode(cycle.leaving), "returning": encode(cycle.returning)}
            for cycle in self.cycles
        ]
        return {
            "title": self.title,
            "empty": self.is_empty,
            "words": list(self.summary),
            "warnings": list(self.warnings),
            "nodes": nodes,
            "skipped": list(self.skipped),
            **gate_json(self),
        }
