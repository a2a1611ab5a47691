"""Types that describe a running practice cluster, and the size and setup (`Shape`) requested for a new cluster."""

from dataclasses import asdict, replace
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_count
from corotui.errors import UsageError
from corotui.patterns import regex

MAX_NODES = 48
MAX_LINKS = 8  # the limit of knet
DEFAULT_NAME = "practice"
DEFAULT_USER = "ec2-user"
QNETD = "qnetd"  # name of the machine that runs corosync-qnetd
BMC_USER = "admin"
BMC_PORT = 623
BMC_OPTIONS = {"lanplus": "1"}  # the options that fence_ipmilan needs in addition to the address and the login

_NAME = regex(r"[a-z][a-z0-9-]{0,19}")
_USER = regex(r"[a-z_][a-z0-9_-]{0,30}")


def validate_name(name: str) -> str:
    """Return `name` if it is a valid name for a practice cluster.

    Raises UsageError if the name cannot be used in namespace and machine names.
    """
    if not _NAME.fullmatch(name):
        raise UsageError(
            f"Invalid practice cluster name {name!r}. "
            "Use at most 20 lowercase letters, digits and hyphens, starting with a letter.",
            changed="",
        )
    return name


def name_flag(name: str) -> str:
    """Return the option that selects this cluster in a `corotui practice` command: "" or " --name db"."""
    return "" if name == DEFAULT_NAME else f" --name {name}"


@dataclass(frozen=True, slots=True)
class Shape:
    """The requested size and setup of a practice cluster."""

    nodes: int = 3
    links: int = 1
    """The number of networks between the nodes."""
    installed: bool = False
    """Whether corosync is preinstalled on the nodes."""
    user: str = DEFAULT_USER
    """The SSH login user."""
    password_sudo: bool = False
    """Whether sudo requires a password."""
    qnetd: bool = False
    """Whether an additional machine runs corosync-qnetd."""
    release: str = ""
    """Comma-separated OS releases, assigned to the nodes in round-robin order.

    If empty, a new cluster uses the default release and an added node uses the release of the last node.
    """
    pacemaker: bool = False
    """Whether the cluster runs Pacemaker, with two resources and, unless `bmc` is set, a fence device."""
    postgresql: bool = False
    """Whether the resources are replicated PostgreSQL and its virtual IP, with a client. Implies `pacemaker`."""
    bmc: bool = False
    """Whether each node has a simulated BMC that switches its power."""
    no_repair: bool = False
    """Whether a crashed or diverged database is left to the operator, as in production."""

    def validated(self) -> Shape:
        """Return this Shape with its implied settings. Raises UsageError if the size or setup is invalid."""
        if not 1 <= self.nodes <= MAX_NODES:
            raise UsageError(f"--nodes must be between 1 and {MAX_NODES}, not {self.nodes}.", changed="")
        if not 1 <= self.links <= MAX_LINKS:
            raise UsageError(f"--links must be between 1 and {MAX_LINKS}, not {self.links}.", changed="")
        if not _USER.fullmatch(self.user):
            raise UsageError(f"Invalid user name {self.user!r}.", changed="")
        if self.user == "root" and self.password_sudo:
            raise UsageError("--password-sudo cannot be used with --user root, which does not use sudo.", changed="")
        if self.postgresql and self.nodes < 2:
            raise UsageError(
                "--postgresql requires at least 2 nodes, because a commit waits for a standby.", changed=""
            )
        if self.postgresql and len(set(self.release.split(","))) > 1:
            raise UsageError(
                "--postgresql requires one --release, because different PostgreSQL versions cannot replicate.",
                changed="",
            )
        if self.no_repair and not self.postgresql:
            raise UsageError("--no-repair requires --postgresql.", changed="")
        return replace(self, pacemaker=self.pacemaker or self.postgresql)

    def describe(self) -> str:
        """Return a description of the practice cluster's setup, such as "3 bare nodes, 1 link, user ec2-user"."""
        if self.postgresql:
            nodes = format_count(self.nodes, "PostgreSQL node")
        elif self.pacemaker:
            nodes = format_count(self.nodes, "Pacemaker node")
        elif self.installed:
            nodes = f"{format_count(self.nodes, 'node')} with corosync"
        else:
            nodes = format_count(self.nodes, "bare node")
        if self.release:
            nodes += f" ({self.release})"
        links = format_count(self.links, "link")
        sudo = ", sudo with a password" if self.password_sudo else ""
        qnetd = ", a qnetd host" if self.qnetd else ""
        bmc = ", simulated BMCs" if self.bmc else ""
        repair = ", no automatic repair" if self.no_repair else ""
        return f"{nodes}, {links}, user {self.user}{sudo}{qnetd}{bmc}{repair}"

    @property
    def machines(self) -> int:
        """The number of nodes, plus one if there is a qnetd host."""
        return self.nodes + self.qnetd


@dataclass(frozen=True, slots=True)
class PracticeNode:
    """A node of a practice cluster."""

    name: str
    addresses: tuple[str, ...]
    """The node's IPv4 addresses, one per link."""
    user: str
    """The SSH login user."""
    release: str = ""
    """The node's Debian release, or "" if it was not recorded."""
    bmc: str = ""
    """The IPv4 address of the node's simulated BMC, or "" if it has none."""

    @property
    def host(self) -> str:
        """The SSH address, which is the address on link 0."""
        return self.addresses[0]

    @property
    def number(self) -> int:
        """The last octet of the node's addresses. The octet does not change when other nodes are added."""
        return int(self.host.rpartition(".")[2])

    def to_json(self) -> dict[str, object]:
        return {
            "name": self.name,
            "host": self.host,
            "user": self.user,
            "addresses": list(self.addresses),
            "release": self.release,
            "bmc": self.bmc or None,
        }


@dataclass(frozen=True, slots=True)
class PracticeCluster:
    """A running practice cluster."""

    name: str
    directory: Path
    """The cluster directory."""
    nodes: tuple[PracticeNode, ...]
    shape: Shape
    key: Path
    """The private SSH key for the nodes."""
    password: str = ""
    """The SSH user's password if sudo requires one (`password_sudo`), otherwise "". It is omitted from the repr."""
    qnetd: PracticeNode | None = None
    """The corosync-qnetd host, if any. It is not a cluster member."""
    bmc_password_file: Path | None = None
    """The root-only file that contains the password of the BMCs, if the nodes have BMCs."""

    def __repr__(self) -> str:
        return f"PracticeCluster(name={self.name!r}, directory={str(self.directory)!r}, nodes={len(self.nodes)})"

    def node(self, name: str) -> PracticeNode:
        """Return the node or qnetd host with this name. Raises UsageError if there is none."""
        machines = (*self.nodes, self.qnetd) if self.qnetd else self.nodes
        for node in machines:
            if node.name == name:
                return node
        known = ", ".join(node.name for node in machines)
        raise UsageError(f"The practice cluster {self.name} has no node {name!r}. Its nodes are {known}.", changed="")

    def to_json(self) -> dict[str, object]:
        out: dict[str, object] = {
            "name": self.name,
            "directory": str(self.directory),
            "key": str(self.key),
            "nodes": [node.to_json() for node in self.nodes],
            "shape": asdict(self.shape),
        }
        if self.qnetd:
            out["qnetd"] = self.qnetd.to_json()
        if self.bmc_password_file:
            out["bmc"] = {"username": BMC_USER, "password_file": str(self.bmc_password_file), "options": BMC_OPTIONS}
        if self.password:
            out["password"] = self.password
        return out
