"""The paths that a probe tests and its observations. `network.causes` evaluates them."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from itertools import count

from corotui.classes import dataclass
from corotui.cluster.gaps import Topic
from corotui.conf.cmap import parse_integer
from corotui.conf.constants import DEFAULT_RELEASE, QNETD_PORT
from corotui.conf.effects import new_ring_port
from corotui.conf.host import parse_address
from corotui.conf.summary import ConfSummary
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.setup.network.probing.transport import KNET, LinkTransport
from corotui.stack.facts.interface_stack import default_interface, stack_of
from corotui.stack.facts.model import IpAddress, NodeFacts


@dataclass(frozen=True, slots=True)
class ProbePath:
    """A link and the UDP port that corosync uses on it."""

    link: int
    """Link number, starting at 0."""
    port: int
    """The configured or proposed UDP port of the link."""
    probed_port: int
    """The UDP port that the probe uses. This differs from `port` if a program such as corosync is using `port`."""
    ends: tuple[Endpoint, ...]
    """The nodes' endpoints on this link."""
    transport: LinkTransport = KNET
    new_nodes: frozenset[str] = frozenset()
    """The nodes that will join a running cluster. They listen on `port`, and only the members on `probed_port`.

    Nothing is sent to a member's `port`. Its corosync would log the packets as foreign, and old releases can crash.
    """

    def port_of(self, node: str) -> int:
        """Return the port on which a node listens during the probe."""
        return self.port if node in self.new_nodes else self.probed_port

    def source_port_of(self, node: str) -> int:
        """Return the port from which a node sends, or 0 if the kernel chooses it.

        A firewall need not be open for another port, so a node on such a port sends as leniently as knet.
        """
        if self.is_exact or node in self.new_nodes:
            return self.transport.source_port(self.port)
        return self.probed_port

    @property
    def is_exact(self) -> bool:
        """True if the probe sends as corosync does, so that its result holds for corosync."""
        return self.probed_port == self.port and self.transport.is_udp

    @property
    def uses_real_port(self) -> bool:
        """True if each node that has yet to start listens as its corosync will, so that lost packets are a fault."""
        return self.is_exact or bool(self.new_nodes)

    @property
    def probed_group(self) -> str:
        """The multicast or broadcast address to which the probe also sends, or ""."""
        return self.transport.group if self.is_exact else ""

    @property
    def identity(self) -> object:
        """A value that is equal for two paths if a probe of one also holds for the other."""
        ends = {end.node: (end.address, end.mtu, end.fault) for end in self.ends}
        return self.link, self.port, self.transport, self.new_nodes, ends


class ProbeTool(StrEnum):
    """The interpreter that ran the probe on a node. The values are shown to the operator."""

    PYTHON = "python3"
    PERL = "perl"
    NONE = ""  # neither Python nor Perl


class EndState(StrEnum):
    """How an endpoint took part in the probe. The values are printed by the node's script."""

    BOUND = "bound"  # sent and listened for the entire probe
    PORT_TAKEN = "port-taken"  # another program is using the port
    NO_ADDRESS = "no-address"  # the node does not have the address
    LATE = "late"  # was not ready when the probe started
    FAILED = "failed"  # did not take part; `detail` gives the reason


@dataclass(frozen=True, slots=True)
class EndObservation:
    """The observation of one node's endpoint on one path."""

    node: str
    """Name of the node."""
    link: int
    """Number of the link."""
    port: int
    """The UDP port of the link, as in `ProbePath.port`."""
    state: EndState
    tool: ProbeTool = ProbeTool.NONE
    detail: str = ""
    """Details of the endpoint's state, such as the program that is using the port or a connection error."""
    interface_up: bool | None = None
    """True if the interface had a carrier after the probe. None if unknown."""


class SendError(StrEnum):
    """The reason why a probe packet could not be sent. The values are errno names."""

    NONE = ""
    FILTERED = "EPERM"  # the sender's packet filter drops outgoing packets
    NETWORK_UNREACHABLE = "ENETUNREACH"  # the sender has no route, or the interface is down
    HOST_UNREACHABLE = "EHOSTUNREACH"  # no ARP reply, or an ICMP error
    REFUSED = "ECONNREFUSED"  # the receiver replied with ICMP port unreachable
    ADMINISTRATIVELY = "EACCES"  # ICMP administratively prohibited, or a blackhole route
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class RoundTrips:
    """Round-trip time statistics for two nodes, in ms."""

    minimum: float
    median: float
    p99: float
    """The 99th percentile of the round-trip times, in ms."""
    jitter: float
    """Mean difference between consecutive round-trip times."""


@dataclass(frozen=True, slots=True)
class PairObservation:
    """Traffic from one node to another on one path. `sent` and `arrived` count small packets in the same period."""

    sender: str
    """Name of the sending node."""
    receiver: str
    """Name of the receiving node."""
    link: int
    """Number of the link."""
    port: int
    """The UDP port of the link, as in `ProbePath.port`."""
    sent: int = 0
    """Number of probe packets that the sender's kernel accepted."""
    arrived: int = 0
    """Number of distinct probe packets received."""
    duplicates: int = 0
    """Number of probe packets received more than once."""
    reordered: int = 0
    """Number of probe packets received out of order."""
    milliseconds: RoundTrips | None = None
    """Round-trip times, or None if no reply was received."""
    largest: int | None = None
    """Size in bytes of the largest IP packet that arrived unfragmented. None if not determined."""
    wanted: int | None = None
    """Size in bytes of the largest IP packet that the MTUs of both interfaces allow. None if unknown."""
    error: SendError = SendError.NONE
    """Why packets were not sent or were rejected."""
    rejected_by: str = ""
    """Address of the host that replied with an ICMP error, or ""."""
    source: str = ""
    """The packets' source address, if it differs from the sender's address on this link."""
    ring_connected: bool | None = None
    """Whether corosync on both nodes reports this link as connected. None if either node reports no link status."""
    multicast: bool | None = None
    """Whether the sender's multicast packets arrived. None if the transport sends none."""

    @property
    def loss(self) -> float:
        """Fraction of packets lost, from 0 to 1."""
        return max(0.0, 1 - self.arrived / self.sent) if self.sent else 0.0

    @property
    def is_limited(self) -> bool:
        """True if large packets are known to be lost although they fit the MTUs of both interfaces.

        Each size is tried 6 times, so the result is unreliable if general loss is 30% or more.
        """
        return self.loss < 0.3 and self.largest is not None and self.wanted is not None and self.largest < self.wanted


@dataclass(frozen=True, slots=True)
class QnetdServer:
    """The qnetd server specified in a configuration."""

    host: str
    """Host name or address, as configured."""
    port: int


@dataclass(frozen=True, slots=True)
class Observations:
    """Everything that one probe observed."""

    paths: tuple[ProbePath, ...]
    """The links and ports that were probed, all simultaneously."""
    ends: tuple[EndObservation, ...]
    """One observation for each endpoint of each path."""
    pairs: tuple[PairObservation, ...]
    """One observation for each path and ordered pair of nodes that both took part."""
    qnetd: QnetdServer | None = None
    """The qnetd server that each node tried to connect to, or None if none is configured."""
    qnetd_errors: Mapping[str, str] = frozendict()
    """The error for each node that could not reach qnetd, such as "connection refused"."""
    seconds: float = 0.0
    """Total duration of the probe."""
    neighbors: Mapping[str, Mapping[tuple[str, str], str]] = frozendict()
    """Each node's ARP table after the probe: the MAC addresses by its interface and the neighbor's IP address."""


def proposed_paths(links: Sequence[LinkProposal], *, grammar: int = DEFAULT_RELEASE.grammar) -> tuple[ProbePath, ...]:
    """Return the probe paths for these links, numbered from 0, with the ports that a new configuration would use."""
    ports = [new_ring_port(number, grammar) for number in range(len(links))]
    return tuple(
        ProbePath(number, port, port, link.endpoints)
        for number, (port, link) in enumerate(zip(ports, links, strict=True))
    )


def configured_paths(
    conf: ConfSummary, facts: Mapping[str, NodeFacts], proposals: Sequence[LinkProposal] = ()
) -> tuple[ProbePath, ...]:
    """Return the probe paths for a corosync.conf, skipping nodes and addresses that are not in `facts`.

    `proposals` are the nodes' networks. They are needed for corosync 1.x files that specify only `bindnetaddr`.
    """
    ends: dict[int, list[Endpoint]] = {}
    for node_id, addresses in conf.addresses.items():
        node = node_of(conf.node_names.get(node_id, ""), addresses, facts)
        for link, written in addresses.items() if node else ():
            address = _resolve(written, node, facts)
            if address is not None:
                ends.setdefault(link, []).append(_endpoint(node, address, facts[node]))
    for link, network in () if ends else _bound_networks(conf, proposals):
        ends[link] = list(network.endpoints)
    return tuple(
        ProbePath(link, conf.ports[link], conf.ports[link], tuple(link_ends))
        for link, link_ends in sorted(ends.items())
        if link in conf.ports
    )


def on_free_ports(
    paths: Sequence[ProbePath], facts: Mapping[str, NodeFacts], new_nodes: Collection[str] = ()
) -> tuple[ProbePath, ...]:
    """Return the probe paths, replacing each port that is in use with the next port that is free on all nodes.

    `new_nodes` will join a running cluster. They keep a link's port if it is free on all of them.
    """
    addresses = {end.address for path in paths for end in path.ends}
    taken = {name: _taken_ports(node, addresses) for name, node in facts.items()}
    for name, node in facts.items():
        if node.corosync.running and not node.corosync.sample and not node.has_read(Topic.PORTS):
            taken[name].update(path.port for path in paths)  # corosync must never receive the probe's packets
    taken_anywhere = set[int]().union(*taken.values())
    first = max([path.port for path in paths], default=0) + 1
    free = (port for port in count(first) if port not in taken_anywhere)
    moved = []
    for path in paths:
        if path.port not in taken_anywhere:
            moved.append(path)
            continue
        listening = frozenset(end.node for end in path.ends if end.node in new_nodes)
        if not path.transport.is_udp or any(path.port in taken[name] for name in listening):
            listening = frozenset()
        moved.append(replace(path, probed_port=next(free), new_nodes=listening))
    return tuple(moved)


def _taken_ports(facts: NodeFacts, addresses: Collection[IpAddress]) -> set[int]:
    taken = set()
    for use in facts.ports:
        bound = parse_address(use.address)
        # The package's default configuration holds the port only on 127.0.0.1.
        is_elsewhere = bound is not None and bound.is_loopback and bound not in addresses
        if use.protocol == "udp" and not is_elsewhere:
            taken.add(use.port)
    return taken


def configured_qnetd(conf: ConfSummary) -> QnetdServer | None:
    """Return the configured qnetd server, or None."""
    host = conf.cmap.get("quorum.device.net.host", "")
    port = conf.cmap.get("quorum.device.net.port", "")
    if conf.cmap.get("quorum.device.model") != "net" or not re.fullmatch(r"[\w.:-]{1,253}", host):
        return None
    return QnetdServer(host, parse_integer(port, "u16") or QNETD_PORT)


def node_of(name: str, addresses: Mapping[int, str], facts: Mapping[str, NodeFacts]) -> str:
    """Return the node that a nodelist entry refers to, matching by name and then by address, or ""."""
    if name in facts:
        return name
    return next(
        (
            node
            for node, own in facts.items()
            if {_resolve(address, node, facts) for address in addresses.values()} & _addresses(own)
        ),
        "",
    )


def _resolve(written: str, node: str, facts: Mapping[str, NodeFacts]) -> IpAddress | None:
    """Resolve a configured address on the node itself, giving the address that corosync binds to."""
    answers = facts[node].resolves.get(written, ())
    own = _addresses(facts[node])
    return (
        parse_address(written)
        or next((answer for answer in answers if answer in own), None)
        or next(iter(answers), None)
    )


def _addresses(facts: NodeFacts) -> set[IpAddress]:
    return {address.ip for interface in facts.interfaces for address in interface.addresses}


def _endpoint(node: str, ip: IpAddress, facts: NodeFacts) -> Endpoint:
    """Return the endpoint with this address. An address on loopback gets the MTU of the default route's interface."""
    mtus = {interface.name: interface.mtu for interface in facts.interfaces}
    for interface, address in facts.addresses():
        if address.ip == ip:
            end = Endpoint.of(node, interface, address, stack_of(facts))
            return replace(end, mtu=mtus.get(default_interface(facts))) if interface.loopback else end
    return Endpoint(node, "", ip)


def _bound_networks(conf: ConfSummary, proposals: Sequence[LinkProposal]) -> Iterator[tuple[int, LinkProposal]]:
    for link in conf.ports:
        bound = parse_address(conf.cmap.get(f"totem.interface.{link}.bindnetaddr", ""))
        for proposal in proposals:
            if bound is not None and bound in proposal.network:
                yield link, proposal
                break
