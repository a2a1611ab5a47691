"""What a probe covers and what it observed. `network.verdict` says what that means."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import count

from corotui.conf.cmap import parse_integer
from corotui.conf.constants import DEFAULT_RELEASE, QNETD_PORT
from corotui.conf.effects import new_ring_port
from corotui.conf.host import parse_address
from corotui.conf.summary import ConfSummary
from corotui.facts.interface_stack import default_interface, stack_of
from corotui.facts.model import IpAddress, NodeFacts
from corotui.network.model import Endpoint, LinkProposal


@dataclass(frozen=True, slots=True)
class ProbePath:
    """One link with the UDP port that the ring uses on it."""

    link: int
    """Number of the link, from 0."""
    port: int
    """The UDP port of the ring on this link, by the configuration or the proposal."""
    probed_port: int
    """The port that carries the packets: another one where a program, such as a running corosync, holds `port`."""
    ends: tuple[Endpoint, ...]
    """The ends of the nodes on this link."""


class ProbeTool(StrEnum):
    """What sent and listened on a node. The values are shown to the operator."""

    PYTHON = "python3"
    PERL = "perl"
    NONE = ""  # neither Python nor Perl


class EndState(StrEnum):
    """How an end of a path took part in the probe. The values are words of the node's script."""

    BOUND = "bound"  # it sent and listened from before the start to after the end of all others
    PORT_TAKEN = "port-taken"  # a program holds the port
    NO_ADDRESS = "no-address"  # the address is on no interface of the node
    LATE = "late"  # it was not ready when the others had to start
    FAILED = "failed"  # it did not take part; `detail` says why


@dataclass(frozen=True, slots=True)
class EndObservation:
    """One node's end of one path."""

    node: str
    """Name of the node."""
    link: int
    """Number of the link."""
    port: int
    """`ProbePath.port`."""
    state: EndState
    """How it took part."""
    tool: ProbeTool = ProbeTool.NONE
    """What the node sent and listened with."""
    detail: str = ""
    """More about the state, as a phrase: the port's holder, the error of a connection."""
    interface_up: bool | None = None
    """Whether the interface carried traffic after the probe; None if unknown."""


class SendError(StrEnum):
    """Why a kernel refused to send. The values are names of errno."""

    NONE = ""
    FILTERED = "EPERM"  # a packet filter of the sender's drops it on the way out
    NETWORK_UNREACHABLE = "ENETUNREACH"  # the sender has no route, or the interface is down
    HOST_UNREACHABLE = "EHOSTUNREACH"  # no answer to ARP, or an ICMP error
    REFUSED = "ECONNREFUSED"  # the receiver answered with ICMP port unreachable
    ADMINISTRATIVELY = "EACCES"  # ICMP administratively prohibited, or a blackhole route
    OTHER = "other"


@dataclass(frozen=True, slots=True)
class RoundTrips:
    """Round trips between two nodes, in ms."""

    minimum: float
    """The shortest."""
    median: float
    """Half took at most this long."""
    p99: float
    """99 of 100 took at most this long."""
    jitter: float
    """Mean difference between one and the next."""


@dataclass(frozen=True, slots=True)
class PairObservation:
    """Packets from one node to another, on one path. `sent` and `arrived` count small packets of the same period."""

    sender: str
    """Name of the sending node."""
    receiver: str
    """Name of the receiving node."""
    link: int
    """Number of the link."""
    port: int
    """`ProbePath.port`."""
    sent: int = 0
    """Packets that the sender's kernel took."""
    arrived: int = 0
    """Different ones that the receiver got."""
    duplicates: int = 0
    """Packets that arrived again."""
    reordered: int = 0
    """Packets that arrived after one that was sent later."""
    milliseconds: RoundTrips | None = None
    """How long a packet and its echo took, None if no echo came back."""
    largest: int | None = None
    """Bytes of the largest IP packet that arrived unfragmented; None if that was not found out."""
    wanted: int | None = None
    """Bytes of the largest IP packet that both ends' MTU admits; None if unknown."""
    error: SendError = SendError.NONE
    """Why packets were not sent or were rejected."""
    rejected_by: str = ""
    """Address of the host that answered with an ICMP error, "" for none."""
    source: str = ""
    """Address that the packets came from where it is not the sender's own on this link."""
    ring_connected: bool | None = None
    """Whether a running corosync calls its own link between the two connected, on both nodes; None if none says so."""

    @property
    def loss(self) -> float:
        """Share of the packets that got lost, 0 to 1."""
        return max(0.0, 1 - self.arrived / self.sent) if self.sent else 0.0

    @property
    def is_limited(self) -> bool:
        """Whether packets that both ends' MTU admits are known not to arrive.

        Each size is tried 6 times. Where 3 of 10 packets get lost anyway, all of them may be.
        """
        return self.loss < 0.3 and self.largest is not None and self.wanted is not None and self.largest < self.wanted


@dataclass(frozen=True, slots=True)
class QnetdServer:
    """The quorum device's server of a configuration."""

    host: str
    """Name or address, as written."""
    port: int
    """Its TCP port."""


@dataclass(frozen=True, slots=True)
class Observations:
    """All that one probe saw."""

    paths: tuple[ProbePath, ...]
    """The paths that were probed, all at the same time."""
    ends: tuple[EndObservation, ...]
    """Each end of each path."""
    pairs: tuple[PairObservation, ...]
    """Each ordered pair of nodes on each path where both ends took part."""
    qnetd: QnetdServer | None = None
    """The quorum device's server to which each node opened a TCP connection, None where none is configured."""
    qnetd_errors: Mapping[str, str] = field(default_factory=dict)
    """Why nodes did not reach it, as a phrase: "connection refused", "no answer", "the name has no address"."""
    seconds: float = 0.0
    """How long the whole probe took, in seconds."""


def proposed_paths(links: Sequence[LinkProposal], *, grammar: int = DEFAULT_RELEASE.grammar) -> tuple[ProbePath, ...]:
    """The paths of a ring over these links, link 0 first, with the ports that a new configuration gives them."""
    ports = [new_ring_port(number, grammar) for number in range(len(links))]
    return tuple(
        ProbePath(number, port, port, link.endpoints)
        for number, (port, link) in enumerate(zip(ports, links, strict=True))
    )


def configured_paths(
    conf: ConfSummary, facts: Mapping[str, NodeFacts], proposals: Sequence[LinkProposal] = ()
) -> tuple[ProbePath, ...]:
    """The paths of a configuration. Nodes and addresses that nobody of `facts` has are left out.

    `proposals`: the networks of the nodes. A file of 1.x may name only those, by `bindnetaddr`.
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


def on_free_ports(paths: Sequence[ProbePath], facts: Mapping[str, NodeFacts]) -> tuple[ProbePath, ...]:
    """The paths, with the next port that no node uses where the ring's own is taken."""
    taken = {use.port for node in facts.values() for use in node.ports if use.protocol == "udp"}
    free = (port for port in count(max([path.port for path in paths], default=0) + 1) if port not in taken)
    return tuple(replace(path, probed_port=next(free)) if path.port in taken else path for path in paths)


def configured_qnetd(conf: ConfSummary) -> QnetdServer | None:
    """The quorum device's server of a configuration, None if it has none."""
    host = conf.cmap.get("quorum.device.net.host", "")
    port = conf.cmap.get("quorum.device.net.port", "")
    if conf.cmap.get("quorum.device.model") != "net" or not re.fullmatch(r"[\w.:-]{1,253}", host):
        return None
    return QnetdServer(host, parse_integer(port, "u16") or QNETD_PORT)


def node_of(name: str, addresses: Mapping[int, str], facts: Mapping[str, NodeFacts]) -> str:
    """The node of the cluster that an entry of the nodelist means: the one with its name, else with an address; ""."""
    if name in facts:
        return name
    return next(
        (
            node
            for node, own in facts.items()
            if {_resolve(each, node, facts) for each in addresses.values()} & _addresses(own)
        ),
        "",
    )


def _resolve(written: str, node: str, facts: Mapping[str, NodeFacts]) -> IpAddress | None:
    """The address that a written one means to the node itself, which is what corosync binds to."""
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
    """The end that has the address. One on loopback takes the MTU of the interface that its packets leave by."""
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
