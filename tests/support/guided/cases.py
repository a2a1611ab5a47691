"""The factors of a guided set-up, and the result that each combination must have."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple


@dataclass(frozen=True)
class Stop:
    """A place at which the console must stop."""

    steps: tuple[str, ...]
    """The steps that may show the cause."""
    cause: str
    """A pattern for the text of the pane. VICTIM stands for the name or address of the node that has the obstacle."""


_NETWORK = ("Network",)
_NO_MULTICAST = Stop(_NETWORK, r"✗ Multicast packets [^✗]* do not arrive")
OBSTACLES: Mapping[str, Stop | None] = {
    "none": None,
    "sudo-not-chosen": None,
    "sudo-password": None,
    "host-firewall": None,
    "stateful-firewall": None,
    "masked-unit": None,
    "same-host-names": None,
    "loopback-name": None,
    "multicast-dropped": None,  # this stops only the udp transport
    "unreachable-node": Stop(("Nodes",), r"VICTIM refused the connection"),
    "foreign-member": Stop(("Nodes",), r"VICTIM has the corosync.conf of cluster"),
    "port-in-use": Stop(("Prerequisites",), r"✗ UDP port 5405 on VICTIM \S+ is in use by perl"),
    "full-disk": Stop(("Prerequisites",), r"VICTIM has only 0 MiB free"),
    "broken-repository": Stop(("Prerequisites", "Software"), r"VICTIM.*(repository|Failed to fetch)"),
    "truncated-download": Stop(("Software",), r"[\d,]+ of [\d,]+ bytes"),
    "udp-dropped": Stop(_NETWORK, r"✗ [^✗]* cannot reach each other on [^✗]*UDP"),
    "one-way-drop": Stop(_NETWORK, r"✗ (VICTIM receives no packets|Packets from node1 do not reach VICTIM)"),
}
"""Where each obstacle must stop the set-up. With None, the offered actions must lead to a cluster."""

FACTORS = {
    "release": ("1.4", "2.4", "3"),
    "method": ("package", "source"),
    "links": ("1", "2"),
    "transport": ("knet", "udpu", "udp"),
    "family": ("ipv4", "ipv6"),
    "nodes": ("2", "3", "4", "5"),
    "topology": ("flat", "routed"),
    "obstacle": tuple(OBSTACLES),
}
IMPOSSIBLE = (
    ({"release": "1.4", "transport": "knet"}, "knet was added in corosync 3"),
    ({"release": "2.4", "transport": "knet"}, "knet was added in corosync 3"),
    ({"release": "3", "transport": "udpu", "links": "2"}, "corosync 3 supports several links only with knet"),
    ({"release": "3", "transport": "udp", "links": "2"}, "corosync 3 supports several links only with knet"),
    ({"method": "package", "obstacle": "truncated-download"}, "only a source build downloads an archive"),
)
LIMITS = (
    ({"release": "1.4", "topology": "routed"}, Stop(_NETWORK, r"No single bindnetaddr")),
    ({"release": "1.4", "family": "ipv6"}, Stop(_NETWORK, r"different file on each node")),
    ({"transport": "udp", "topology": "routed"}, _NO_MULTICAST),  # the router does not forward multicast
)
"""Choices that an operator can make, but that lead to no cluster even without an obstacle."""


class Case(NamedTuple):
    """One value of each factor."""

    release: str
    method: str
    links: str
    transport: str
    family: str
    nodes: str
    topology: str
    obstacle: str

    def __str__(self) -> str:
        return ",".join(self)

    def has(self, values: Mapping[str, str]) -> bool:
        return all(getattr(self, factor) == value for factor, value in values.items())

    @property
    def why_impossible(self) -> str:
        """The reason why this combination does not exist, or "" if it does."""
        return next((reason for values, reason in IMPOSSIBLE if self.has(values)), "")

    @property
    def needs_archive(self) -> bool:
        """True unless the case uses the distribution's own package."""
        return not self.has({"release": "3", "method": "package"})

    @property
    def stop(self) -> Stop | None:
        """Where the console must stop, or None if it must form a cluster."""
        if self.has({"obstacle": "multicast-dropped", "transport": "udp"}):
            return _NO_MULTICAST
        limit = next((stop for values, stop in LIMITS if self.has(values)), None)
        return OBSTACLES[self.obstacle] or limit


def parse_case(text: str) -> Case:
    """Parse a case such as "3,package,1,knet,ipv4,3,flat,none". Raises ValueError if there is no such case."""
    values = text.split(",")
    if len(values) != len(FACTORS):
        raise ValueError(f"A case has these values, separated by commas: {', '.join(FACTORS)}.")
    for value, (factor, known) in zip(values, FACTORS.items(), strict=True):
        if value not in known:
            raise ValueError(f"Invalid {factor} {value!r}. Choose from {', '.join(known)}.")
    case = Case(*values)
    if case.why_impossible:
        raise ValueError(f"{case} is impossible, because {case.why_impossible}.")
    return case
