"""What only a resource agent knows, for the agents whose source was read. Pure.

A simulation assumes that promotion scores stay as they are. Some agents change them when the primary is lost.
"""

from collections.abc import Mapping
from enum import Enum, auto

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.pacemaker.values import PROMOTION_SCORE, is_true, parse_score


class Software(Enum):
    """The replicated software, as one agent runs it."""

    PAF = auto()
    PGSQL = auto()
    DRBD = auto()
    REDIS = auto()
    GALERA = auto()
    HANA = auto()
    SQL_SERVER = auto()


@dataclass(frozen=True, slots=True)
class Election:
    """An agent keeps its standbys at a negative promotion score, and elects one after the primary is lost."""

    mode_parameter: str
    candidates: Mapping[str, tuple[str, ...]]
    """For each value of the mode parameter, the values of the node attribute with which a standby can be elected."""
    attribute: str
    """The name of the node attribute, in which {} stands for the resource ID."""


@dataclass(frozen=True, slots=True)
class ScoreLevels:
    """An agent's low promotion scores mean that the instance needs the primary's data, so it cannot take over."""

    parameter: str
    default: str
    first_safe: int
    """The position of the lowest safe score in the parameter's list."""

    def reaches(self, position: int, score: int, parameters: Mapping[str, str]) -> bool:
        """True if a score is at least the level at this position."""
        words = parameters.get(self.parameter, self.default).split()
        # A diskless DRBD node with access to current data gets the level minus one.
        return len(words) <= position or score >= parse_score(words[position]) - 1


@dataclass(frozen=True, slots=True)
class AgentTraits:
    """The behavior of one resource agent."""

    source: str = ""
    """Where the behavior was read. Empty for an agent that corotui does not know."""
    is_address: bool = False
    """True if the resource only leads clients to another resource."""
    registration: str = ""
    """The parameter without which a former primary waits for an operator to register it as a standby."""
    restarts_after_maintenance: bool = False
    """True if the agent keeps its state in transient attributes, and may restart the service if they are missing."""
    election: Election | None = None
    score_levels: ScoreLevels | None = None
    has_data: bool = True
    software: Software | None = None
    stops_former_primary: bool = False
    """True if a demotion leaves the software running as a primary, so that a switchover must stop it."""
    lock_file: str = ""
    """The file that keeps a former primary from starting until an operator has repaired it."""
    default_logs: tuple[str, ...] = ()
    """The agent's default log file on each distribution, if its path does not contain the agent's name."""
    elects_newest: bool = False
    """True if the agent compares the standbys, and lets only the most advanced one take over."""
    scores_after_sync: bool = False
    """True if an instance that has just started is not promoted before it has the primary's data."""
    standby_score: int = 0
    """The promotion score of the best standby, or 0 if it is not known."""

    @property
    def is_known(self) -> bool:
        """True if corotui knows what the agent does in a failover."""
        return bool(self.source)

    @property
    def is_postgresql(self) -> bool:
        return self.software in (Software.PAF, Software.PGSQL)

    def needs_registration(self, parameters: Mapping[str, str]) -> bool:
        """True if a former primary stays out of the replication after a takeover."""
        return bool(self.registration) and not is_true(parameters.get(self.registration, ""))

    def lock_path(self, parameters: Mapping[str, str]) -> str:
        """Return the path of `lock_file`, or "" if the agent has none."""
        return f"{parameters.get('tmpdir', '/var/lib/pgsql/tmp')}/{self.lock_file}" if self.lock_file else ""

    def is_electable(self, resource: str, parameters: Mapping[str, str], attributes: Mapping[str, str]) -> bool:
        """True if the agent can elect the standby with these node attributes, whatever its score is now."""
        if self.election is None:
            return False
        states = self.election.candidates.get(parameters.get(self.election.mode_parameter, ""), ())
        return attributes.get(self.election.attribute.format(resource)) in states

    def is_safe_score(self, score: int, parameters: Mapping[str, str]) -> bool:
        """False if an instance with this score has no current data of its own."""
        levels = self.score_levels
        return levels is None or levels.reaches(levels.first_safe, score, parameters)


_HANA = AgentTraits(
    "SAPHanaSR, saphana-controller-lib and SAPHanaSR_maintenance_examples(7)",
    registration="AUTOMATED_REGISTER",
    restarts_after_maintenance=True,
    software=Software.HANA,
    stops_former_primary=True,
    scores_after_sync=True,
)
_ADDRESS = AgentTraits("resource-agents 4.12", is_address=True)
_AGENTS = {
    "SAPHana": _HANA,
    "SAPHanaController": _HANA,
    "SAPHanaTopology": AgentTraits(_HANA.source, restarts_after_maintenance=True),
    "pgsql": AgentTraits(
        "resource-agents 4.12, pgsql, have_master_right",
        election=Election(
            "rep_mode",
            {"sync": ("STREAMING|SYNC", "LATEST"), "async": ("STREAMING|SYNC", "STREAMING|ASYNC", "LATEST")},
            "{}-data-status",
        ),
        software=Software.PGSQL,
        lock_file="PGSQL.lock",
        scores_after_sync=True,
    ),
    "drbd": AgentTraits(
        "drbd-utils 9.22, the description of adjust_master_score",
        score_levels=ScoreLevels("adjust_master_score", "0 10 1000 10000", first_safe=2),
        software=Software.DRBD,
        scores_after_sync=True,
    ),
    "pgsqlms": AgentTraits(
        "PAF 2.3: the primary keeps the score of each standby current",
        software=Software.PAF,
        elects_newest=True,
        scores_after_sync=True,
        standby_score=1000,
    ),
    "redis": AgentTraits("resource-agents 4.12, redis_monitor: the score is set once", software=Software.REDIS),
    "galera": AgentTraits(
        "resource-agents 4.12, galera_promote",
        software=Software.GALERA,
        default_logs=("/var/log/mysql/error.log", "/var/log/mysqld.log"),
        scores_after_sync=True,
    ),
    "ag": AgentTraits("mssql-server-ha, ag-helper: the score depends only on the mode", software=Software.SQL_SERVER),
    "Stateful": AgentTraits("Pacemaker 2.1 and 3.0: the scores depend only on the role", has_data=False),
    **dict.fromkeys(("IPaddr", "IPaddr2", "IPv6addr", "IPsrcaddr", "SendArp"), _ADDRESS),
    **dict.fromkeys(("aws-vpc-move-ip", "awseip", "awsvip", "azure-lb", "gcp-ilb", "gcp-vpc-move-vip"), _ADDRESS),
}
"""The traits by agent type. Distributions install the same agents under different providers."""
_UNKNOWN = AgentTraits()
_STORAGE_AGENTS = regex(r"Filesystem|LVM(?:-activate)?|drbd|ZFS|Raid1|mdraid|crypt|iscsi|sfex|symlink")
_DATA_AGENTS = regex(
    r"Filesystem|LVM|LVM-activate|Raid1|mdraid|ZFS|drbd|iSCSILogicalUnit|VirtualDomain|Xen|SAPDatabase|db2|oracle"
    r"|pgsql|(postgresql|mysqld?|mariadb|redis(-server)?)(-[\d.]+)?(@.+)?(\.service)?"
)
"""The agents and systemd units of storage, virtual machines and databases."""

PING_AGENTS = ("ocf:pacemaker:ping", "ocf:heartbeat:pingd")
AGENT_PARAMETERS = frozenset(
    {"AUTOMATED_REGISTER", "SID", "IS_ERS", "InstanceName", "rep_mode", "adjust_master_score", "tmpdir", "master_ip"}
    | {"wsrep_cluster_address", "cluster_host_map"}
)
"""The parameters that the table and the review refer to."""


def traits_of(agent: str) -> AgentTraits:
    """Return the traits of an agent such as "ocf:heartbeat:pgsql"."""
    return _AGENTS.get(agent.rpartition(":")[2], _UNKNOWN) if agent.startswith("ocf:") else _UNKNOWN


def has_clients(agent: str) -> bool:
    """False for an address or for storage, which only support another resource."""
    return not traits_of(agent).is_address and _STORAGE_AGENTS.fullmatch(agent.rpartition(":")[2]) is None


def holds_data(agent: str, *, is_promotable: bool) -> bool:
    """True if a resource is known to write data that a second, uncoordinated instance would damage."""
    if is_promotable:
        return traits_of(agent).has_data
    return _DATA_AGENTS.fullmatch(agent.rpartition(":")[2]) is not None


def is_agent_state(attribute: str, agents: Mapping[str, str]) -> bool:
    """True for a node attribute in which an agent ranks its instance for promotion. `agents` are by resource."""
    if attribute.startswith(PROMOTION_SCORE):
        return True
    for resource, agent in agents.items():
        election = traits_of(agent).election
        if election is not None and attribute == election.attribute.format(resource):
            return True
    return False


def connectivity_attribute(agent: str, parameters: Mapping[str, str]) -> str:
    """Return the node attribute in which a resource reports connectivity, or "" if its agent reports none."""
    if agent in PING_AGENTS:
        return parameters.get("name", "pingd")
    if agent == "ocf:heartbeat:ethmonitor":
        return parameters.get("name", f"ethmonitor-{parameters.get('interface', '')}")
    return ""
