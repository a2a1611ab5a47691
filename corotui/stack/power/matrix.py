"""The power matrix: what each node reads from each fence device about each other node.

Nodes have corotui's names. No value holds a secret.
"""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.finding import Severity


class PowerState(StrEnum):
    """The result of one query."""

    ON = "on"
    OFF = "off"
    FAILED = "failed"
    NOT_TESTABLE = "not-testable"
    """The agent cannot report a power state."""
    UNUSED = "unused"
    """Pacemaker would not use the device on this node for this target."""
    UNKNOWN = "unknown"
    """The query did not run."""


class PowerReason(StrEnum):
    """Why a query reported no power state, or what else is wrong with a device."""

    # PowerState.FAILED
    CREDENTIALS = "credentials"
    PERMISSION = "permission"
    SECRET_MISSING = "secret-missing"  # noqa: S105 - not a password
    UNRESOLVED = "unresolved"
    UNREACHABLE = "unreachable"
    REFUSED = "refused"
    TIMEOUT = "timeout"
    TLS = "tls"
    PLUG = "plug"
    PARAMETERS = "parameters"
    REGION = "region"
    """The cloud's region is not set, does not exist, or its API cannot be reached."""
    AGENT_MISSING = "agent-missing"
    TOOL_MISSING = "tool-missing"
    UNEXPLAINED = "unexplained"
    # PowerState.NOT_TESTABLE
    NO_STATUS = "no-status"
    ACTION_REPLACED = "action-replaced"
    # PowerState.UNUSED
    DISABLED = "disabled"
    BANNED = "banned"
    NOT_IN_LEVEL = "not-in-level"
    NOT_LISTED = "not-listed"
    # PowerState.UNKNOWN
    NOT_QUERIED = "not-queried"
    RULE = "rule"
    SKIPPED = "skipped"
    # Only in problems
    REPORTS_OFF = "reports-off"
    SHARED_PLUG = "shared-plug"
    NO_DEVICE = "no-device"


@dataclass(frozen=True, slots=True)
class PowerCell:
    """What one node reads from one device about one target."""

    node: str
    """The node that runs the agent."""
    target: str
    device: str
    agent: str
    state: PowerState
    reason: PowerReason | None = None
    address: str = ""
    plug: str = ""
    message: str = ""
    """The redacted line of the agent's output that shows the reason, or else its last line."""
    observations: tuple[str, ...] = ()
    """Sentences about further checks, such as whether the address responds."""
    seconds: float = 0.0


@dataclass(frozen=True, slots=True)
class PowerProblem:
    """One cause, with all queries that it affects."""

    reason: PowerReason
    severity: Severity
    targets: tuple[str, ...]
    devices: tuple[str, ...] = ()
    cells: tuple[PowerCell, ...] = ()
    working_nodes: tuple[str, ...] = ()
    """The nodes on which the same queries succeed."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes whose queries are affected."""
        return tuple(dict.fromkeys(cell.node for cell in self.cells))


@dataclass(frozen=True, slots=True)
class PowerMatrix:
    """The results of all queries, and the problems that they show."""

    nodes: tuple[str, ...]
    """The nodes that run the agents."""
    targets: tuple[str, ...]
    cells: tuple[PowerCell, ...] = ()
    problems: tuple[PowerProblem, ...] = ()
    """The problems, errors first. `corotui.stack.power.findings` turns them into findings."""
    unreachable: tuple[str, ...] = ()
    is_fencing_enabled: bool = True
    cib_version: tuple[int, ...] = ()
    """The version of the CIB that the devices were read from."""

    @property
    def passed(self) -> bool:
        """True if no query failed or is missing, and nothing else is wrong. An untestable device does not count."""
        has_error = any(problem.severity is Severity.ERROR for problem in self.problems)
        return not has_error and all(cell.state not in (PowerState.FAILED, PowerState.UNKNOWN) for cell in self.cells)

    def is_confirmed(self, target: str) -> bool:
        """True if a device has reported to at least one node that the target is on."""
        return any(cell.target == target and cell.state is PowerState.ON for cell in self.cells)
