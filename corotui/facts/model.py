"""NodeFacts: what a node reports about itself, and its JSON.

These types hold data only; the layers above decide what it means. Text that the parsers do not understand is kept raw.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_interface,
    ip_network,
)
from typing import cast

from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import decode, encode
from corotui.conf.version import Version, version_or_none
from corotui.facts.daemons import DaemonProcess, Service

IpAddress = IPv4Address | IPv6Address
IpNetwork = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class Address:
    """An IP address of an interface."""

    ip: IpAddress
    """The address."""
    prefix: int
    """Length of the network prefix, in bits. Of a point-to-point address it is the peer's."""
    scope: str = "global"
    """One of "global", "link" or "host"."""
    secondary: bool = False
    """Whether the kernel marks it as secondary, temporary or deprecated."""
    peer: IpAddress | None = None
    """The other end of a point-to-point address; None for any other address."""
    dynamic: bool = False
    """Whether it expires, as addresses from DHCP and router advertisements do. False also if that was not reported."""
    label: str = ""
    """Its label, if that is not the interface's name: "eth0:vip"."""

    @property
    def interface(self) -> IPv4Interface | IPv6Interface:
        """The address together with its prefix."""
        return ip_interface((self.ip, self.prefix))

    @property
    def network(self) -> IpNetwork:
        """The network that the address belongs to, as `ipcalc -n` prints it."""
        return _network_of(self.ip, self.prefix)

    @property
    def is_single(self) -> bool:
        """Whether its network has no other address: /32 or /128, and not point-to-point."""
        return self.prefix == self.ip.max_prefixlen and self.peer is None


@lru_cache(maxsize=1 << 14)
def _network_of(ip: IpAddress, prefix: int) -> IpNetwork:
    """Cached: links and firewalls are judged by thousands of them, and making one takes 5 us."""
    return ip_network((ip, prefix), strict=False)


@dataclass(frozen=True, slots=True)
class Interface:
    """A network interface of the node."""

    name: str
    """Name, such as "eth0"."""
    mac: str = ""
    """Hardware address in lower case, "" where there is none."""
    mtu: int | None = None
    """Largest packet in bytes; None if the node did not report it."""
    up: bool | None = None
    """Whether it carries traffic: operstate UP, or UNKNOWN with LOWER_UP. None if the node did not report it."""
    loopback: bool = False
    """Whether it is a loopback interface."""
    addresses: tuple[Address, ...] = ()
    """Its addresses, in the node's order."""
    kind: str = ""
    """Kind as iproute2 names it ("veth", "bridge", "vlan", "wireguard"); "" for hardware or if not reported."""
    parent: str = ""
    """The interface that this one runs over, such as the NIC of a VLAN or of a VXLAN, or ""."""
    enabled: bool | None = None
    """Whether it is switched on (`ip link set up`); None if the node did not report it."""
    carrier: bool | None = None
    """Whether it has a carrier, such as a cable. None while it is switched off, or if the node did not report it."""
    carrier_changes: int = 0
    """How often the carrier came or went since the machine started; 0 if the node did not report it."""
    speed: int | None = None
    """Speed in Mbit/s; None if the node did not report it, as for most virtual interfaces."""
    master: str = ""
    """The bond, bridge, team or VRF that it is a member of, or ""."""
    source: IpAddress | None = None
    """The local address that a tunnel's packets leave from; None for any other interface, or if it is not fixed."""
    device: str = ""
    """Bus address of the hardware, such as "0000:03:00.1"; "" for virtual interfaces, or if not reported."""
    switch: str = ""
    """The switch behind it: its name by LLDP, or the kernel's id of the switch that it is a port of; "" if unknown."""


def describe_state(enabled: bool | None, carrier: bool | None, up: bool | None) -> str:
    """The state of an interface in a word or two: "up", "off", "no carrier", "down"; "state unknown"."""
    if enabled is False:
        return "off"
    if carrier is False:
        return "no carrier"
    return {True: "up", False: "down", None: "state unknown"}[up]


@dataclass(frozen=True, slots=True)
class Route:
    """A route of the main routing table."""

    network: IpNetwork
    """Where it leads; 0.0.0.0/0 or ::/0 for a default route."""
    interface: str
    """Name of the interface that packets leave by."""
    gateway: IpAddress | None = None
    """The router; None where the network is on the interface itself."""
    metric: int = 0
    """Its metric: of two routes to one network the kernel takes the lower."""

    @property
    def is_default(self) -> bool:
        """Whether it is a default route."""
        return self.network.prefixlen == 0


@dataclass(frozen=True, slots=True)
class CloudInterface:
    """A network interface of a machine, as its cloud knows it."""

    mac: str
    """Hardware address in lower case, "" if the cloud does not say it."""
    subnet: str = ""
    """The cloud's name of its subnet or network, or ""."""
    networks: tuple[IpNetwork, ...] = ()
    """Networks of that subnet."""
    addresses: tuple[IpAddress, ...] = ()
    """Addresses that the cloud gives it for itself."""
    secondary_addresses: tuple[IpAddress, ...] = ()
    """Further addresses that the cloud routes to it; they may be moved to another machine."""
    security_groups: tuple[str, ...] = ()
    """Ids of its security groups."""
    mtu: int | None = None
    """Its MTU in bytes by the cloud's word; None if the cloud does not say it."""


@dataclass(frozen=True, slots=True)
class Cloud:
    """The cloud that a node runs in."""

    provider: str
    """Name of the provider: "ec2", "azure", "google", "openstack", "hetzner" or "digitalocean"."""
    instance_id: str = ""
    """The provider's name of this machine."""
    instance_type: str = ""
    """The provider's name of its size."""
    region: str = ""
    """The provider's region."""
    security_groups: tuple[str, ...] = ()
    """Names of the machine's security groups."""
    interfaces: tuple[CloudInterface, ...] = ()
    """Its network interfaces; empty if the metadata service did not answer."""


@dataclass(frozen=True, slots=True)
class Os:
    """The operating system of a node."""

    id: str = ""
    """ID of os-release, such as "debian"."""
    version: str = ""
    """VERSION_ID of os-release, such as "12"."""
    name: str = ""
    """Name for people, such as "Debian GNU/Linux 12 (bookworm)"."""
    family: str = ""
    """One of "debian", "rhel", "suse", or "" for any other."""
    package_tool: str = ""
    """One of "apt", "dnf", "yum", "zypper", or "" if none is installed."""
    arch: str = ""
    """Machine type as `uname -m` prints it."""
    kernel: str = ""
    """Kernel release as `uname -r` prints it."""


@dataclass(frozen=True, slots=True)
class File:
    """A file on the node, without its content."""

    path: str
    """Absolute path."""
    size: int
    """Size in bytes."""
    mode: int
    """Permission bits."""
    owner: str
    """Name of the owner, "UNKNOWN" if it has none."""
    group: str
    """Name of the group, "UNKNOWN" if it has none."""
    sha256: str = ""
    """SHA-256 in hex digits, "" if the file is unreadable."""


@dataclass(frozen=True, slots=True)
class Corosync:
    """Corosync on a node: its program, service, files and tools."""

    version: str = ""
    """Version as `corosync -v` prints it, "" if corosync is not installed."""
    path: str = ""
    """Path of the program, "" if it is not installed."""
    running: int = 0
    """Number of corosync's processes that are daemons of this node."""
    processes: tuple[DaemonProcess, ...] = ()
    """The processes that `running` counts."""
    service: Service = field(default_factory=Service)
    """State of the corosync service."""
    conf: str | None = None
    """Content of corosync.conf, its bytes decoded as latin-1, at most MAX_CONF_SIZE; None if there is no file."""
    conf_file: File | None = None
    """The file corosync.conf; None if there is none."""
    authkey: File | None = None
    """The file authkey; None if there is none."""
    tools: tuple[str, ...] = ()
    """Which of corosync-cmapctl, -cfgtool, -quorumtool, -keygen and -objctl are installed."""
    sample: bool = False
    """Whether corosync.conf is the unchanged one-node sample of the distribution's package (Debian has one)."""
    crypto: tuple[str, ...] | None = None
    """Crypto models that `corosync -v` lists; None if it prints no such line (before 3.0)."""
    features: tuple[str, ...] = ()
    """What `corosync -v` lists of encryption and transports, by the names of `conf.version.FEATURES`."""

    @property
    def enforces_encryption(self) -> bool:
        """Whether it has no unencrypted ring; False without a corosync."""
        return self.release is not None and self.release.enforces_encryption

    @property
    def release(self) -> Version | None:
        """The version as numbers, with its features; None if corosync is not installed or prints none."""
        release = version_or_none(self.version)
        return release and replace(release, features=self.features)


@dataclass(frozen=True, slots=True)
class Firewall:
    """A firewall on the node."""

    tool: str
    """One of "firewalld", "ufw", "nftables", "iptables" or "ip6tables"."""
    active: bool | None
    """Whether it filters packets; None if that is unknown."""
    rules: str = ""
    """Its rules as the tool prints them, at most 64 KiB."""
    is_whole: bool = True
    """Whether these are all of its rules."""


@dataclass(frozen=True, slots=True)
class PortUse:
    """A UDP socket or a listening TCP socket."""

    protocol: str
    """One of "udp" or "tcp"."""
    address: str
    """Local address, as the node prints it."""
    port: int
    """Local port."""
    process: str = ""
    """Name of the process, "" if unknown."""
    user: str = ""
    """Name of the user who opened the socket, the number where it has no name, "" if unknown."""
    lookalike_pid: int | None = None
    """PID of the process if it is named corosync but was not recognized as the daemon."""


@dataclass(frozen=True, slots=True)
class Disk:
    """Space on a file system."""

    path: str
    """A directory on that file system."""
    free: int
    """Free space in bytes."""
    total: int
    """Size of the file system in bytes."""
    read_only: bool = False
    """Whether it is mounted read-only."""


@dataclass(frozen=True, slots=True)
class Clock:
    """The node's clock compared with the operator's."""

    offset: float
    """The node's clock minus the operator's, in ms."""
    uncertainty: float
    """How far off `offset` may be, in ms: half the round trip."""
    synchronised: bool | None = None
    """Whether the node says that its clock is synchronised; None if it says nothing."""


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """All that a node reports in one round trip."""

    node: str
    """Name of the node in cluster.toml."""
    taken_at: float
    """When the answer arrived, by the operator's clock, in Unix seconds."""
    hostname: str = ""
    """Host name."""
    fqdn: str = ""
    """Full host name as its resolver gives it, or ""."""
    user: str = ""
    """User that logged in."""
    uid: int | None = None
    """Number of that user."""
    root: bool = False
    """Whether the script ran as root."""
    os: Os = field(default_factory=Os)
    """Operating system."""
    service_manager: ServiceManager = ServiceManager.UNKNOWN
    """What manages services on the node."""
    corosync: Corosync = field(default_factory=Corosync)
    """Corosync on this node."""
    pacemaker_running: bool = False
    """Whether Pacemaker's daemon pacemakerd runs."""
    pacemaker_follows: bool = False
    """Whether Pacemaker has run here before and has to run where corosync does."""
    interfaces: tuple[Interface, ...] = ()
    """Network interfaces, in the node's order."""
    default_route: str = ""
    """Gateway and device of the first default route ("10.0.0.1 dev eth0"), or ""."""
    routes: tuple[Route, ...] = ()
    """Routes of the main table: all of IPv4, the default ones of IPv6. A default route of lower metric comes first."""
    own_name: tuple[IpAddress, ...] = ()
    """What the node's resolver answers for its own host name."""
    resolves: Mapping[str, tuple[IpAddress, ...]] = field(default_factory=dict)
    """What its resolver answers for the names of the cluster's nodes; a name that could not be asked is absent."""
    clock: Clock | None = None
    """Its clock; None if it could not be read."""
    firewalls: tuple[Firewall, ...] = ()
    """The firewalls that are installed."""
    ports: tuple[PortUse, ...] = ()
    """Ports in use."""
    disks: tuple[Disk, ...] = ()
    """Space where corosync and a build keep files."""
    cloud: Cloud | None = None
    """The cloud it runs in; None if none is recognised."""
    commands: tuple[str, ...] = ()
    """Which of the programs that the script looks for are installed."""
    packages: Mapping[str, str] = field(default_factory=dict)
    """Which of the packages that the script looks for are installed, by name, with their version."""
    managers: tuple[str, ...] = ()
    """What else manages the cluster there: "proxmox", "proxmox-ha", "pcsd", "crmsh"."""
    selinux: str = ""
    """One of "enforcing", "permissive", or "" if SELinux is off or absent."""
    directories: tuple[str, ...] = ()
    """Which of /var/lib/corosync, /var/log/corosync and /var/log/cluster exist."""
    not_understood: Mapping[str, str] = field(default_factory=dict)
    """Cleaned text that no parser understood, by section of the script."""
    hung: tuple[str, ...] = ()
    """Tools that did not end in time, a sentence for each. What they would have said is missing."""
    left_out: tuple[str, ...] = ()
    """Answers that were longer than a node's can be, a sentence for each. They were cut."""

    def addresses(self) -> tuple[tuple[Interface, Address], ...]:
        """Every address that a ring may use, with its interface: also link-local ones, and real ones on loopback."""
        return tuple(
            (interface, address)
            for interface in self.interfaces
            for address in interface.addresses
            if not address.ip.is_loopback
        )

    def routable_addresses(self) -> tuple[tuple[Interface, Address], ...]:
        """Every address that is neither link-local nor on loopback, with its interface."""
        return tuple(
            (interface, address)
            for interface, address in self.addresses()
            if not interface.loopback and not address.ip.is_link_local
        )


def to_json(facts: NodeFacts) -> dict[str, object]:
    """The facts as a JSON object: field names as keys, addresses as text, tuples as lists."""
    return cast("dict[str, object]", encode(facts))


def from_json(document: Mapping[str, object]) -> NodeFacts:
    """The facts that `to_json` wrote.

    A field that an older corotui did not write gets its default. Unknown keys are ignored. Raises ValueError if the
    document does not hold facts.
    """
    try:
        return decode(NodeFacts, document)
    except ValueError as error:
        raise ValueError(f"not the facts of a node: {error}") from error
