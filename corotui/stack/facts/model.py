"""`NodeFacts`, the data collected from a node, and its JSON form.

These types hold only data; higher layers interpret it. Text that the parsers do not recognize is kept unchanged.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import field, replace
from enum import StrEnum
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

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.gaps import QueryGap, Topic, has_read
from corotui.conf.platforms import CloudPlatform, platform_for
from corotui.conf.version import Version, version_or_none
from corotui.stack.facts.daemons import DaemonProcess, Service
from corotui.stack.facts.pmxcfs import Pmxcfs
from corotui.stack.facts.startup import Startup

IpAddress = IPv4Address | IPv6Address
IpNetwork = IPv4Network | IPv6Network


@dataclass(frozen=True, slots=True)
class Address:
    """An IP address of an interface."""

    ip: IpAddress
    prefix: int
    """Prefix length in bits. For a point-to-point address, this is the peer's prefix."""
    scope: str = "global"
    """One of "global", "link" or "host"."""
    secondary: bool = False
    """True if the kernel marks the address as secondary, temporary or deprecated."""
    peer: IpAddress | None = None
    """The remote end of a point-to-point address, otherwise None."""
    dynamic: bool = False
    """True if the node reports that the address expires, which is the case for DHCP and router advertisements."""
    label: str = ""
    """The address label, such as "eth0:vip", if it differs from the interface name."""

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
        """True for a /32 or /128 address that is not point-to-point."""
        return self.prefix == self.ip.max_prefixlen and self.peer is None


@lru_cache(maxsize=1 << 14)
def _network_of(ip: IpAddress, prefix: int) -> IpNetwork:
    """Return the network that contains `ip`.

    The result is cached because link and firewall checks need thousands of networks, and each takes 5 µs to build.
    """
    return ip_network((ip, prefix), strict=False)


@dataclass(frozen=True, slots=True)
class Interface:
    """A network interface of the node."""

    name: str
    """The interface name, such as "eth0"."""
    mac: str = ""
    """MAC address in lower case, or "" if there is none."""
    mtu: int | None = None
    """MTU in bytes, or None if unknown."""
    up: bool | None = None
    """True if the interface's operstate is UP, or is UNKNOWN with the LOWER_UP flag. None if no state was reported."""
    loopback: bool = False
    addresses: tuple[Address, ...] = ()
    """The addresses in the order that the node lists them."""
    kind: str = ""
    """The iproute2 link type, such as "veth", "bridge" or "vlan". Empty for a physical NIC or if unknown."""
    parent: str = ""
    """The underlying interface, such as the NIC of a VLAN or VXLAN, or ""."""
    enabled: bool | None = None
    """True if the interface is administratively up (`ip link set up`). None if unknown."""
    carrier: bool | None = None
    """True if the interface has a carrier. None if it is disabled or the carrier state is unknown."""
    carrier_changes: int = 0
    """Number of carrier changes since boot, or 0 if unknown."""
    speed: int | None = None
    """The link speed in Mbit/s, or None if unknown, as it is for most virtual interfaces."""
    master: str = ""
    """The bond, bridge, team or VRF that this interface belongs to, or ""."""
    source: IpAddress | None = None
    """The fixed local address of a tunnel interface, or None if the interface has no such address."""
    device: str = ""
    """The network card's bus address, such as "0000:03:00.1". Empty for a virtual interface or if unknown."""
    switch: str = ""
    """The connected switch, identified by its LLDP name or the kernel's switch ID. Empty if unknown."""
    bond_mode: str = ""
    """The mode of a bond, such as "active-backup" or "802.3ad". Empty for other interfaces."""
    lacp_rate: str = ""
    """The LACP rate of an 802.3ad bond: "slow" or "fast". Empty for other interfaces."""


def describe_state(enabled: bool | None, carrier: bool | None, up: bool | None) -> str:
    """Return the interface state as "up", "off", "no carrier", "down" or "state unknown"."""
    if enabled is False:
        return "off"
    if carrier is False:
        return "no carrier"
    return {True: "up", False: "down", None: "state unknown"}[up]


@dataclass(frozen=True, slots=True)
class Route:
    """A route of the main routing table."""

    network: IpNetwork
    """The destination: 0.0.0.0/0 or ::/0 for a default route."""
    interface: str
    """Name of the outgoing interface."""
    gateway: IpAddress | None = None
    """The next hop, or None for a directly connected network."""
    metric: int = 0
    """The route's metric. Of two routes to the same network, the kernel uses the one with the lower metric."""

    @property
    def is_default(self) -> bool:
        return self.network.prefixlen == 0


@dataclass(frozen=True, slots=True)
class CloudInterface:
    """A network interface as described by the cloud's metadata."""

    mac: str
    """MAC address in lower case, or "" if the metadata does not include it."""
    subnet: str = ""
    """The provider's name for the subnet or network, or ""."""
    networks: tuple[IpNetwork, ...] = ()
    """Address ranges of the subnet."""
    addresses: tuple[IpAddress, ...] = ()
    """The interface's primary addresses."""
    secondary_addresses: tuple[IpAddress, ...] = ()
    """Additional addresses routed to the interface. These addresses can be moved to another instance."""
    security_groups: tuple[str, ...] = ()
    """The IDs of the interface's security groups."""
    mtu: int | None = None
    """MTU in bytes, or None if the metadata does not include it."""


@dataclass(frozen=True, slots=True)
class Cloud:
    """The cloud that a node runs in."""

    provider: str
    """Name of the provider, such as "ec2", "azure", "google", "openstack" or "oracle"."""
    instance_id: str = ""
    instance_type: str = ""
    region: str = ""
    security_groups: tuple[str, ...] = ()
    """The names of the instance's security groups."""
    interfaces: tuple[CloudInterface, ...] = ()
    """The instance's network interfaces. Empty if the metadata service did not respond."""


@dataclass(frozen=True, slots=True)
class Os:
    """The operating system of a node."""

    id: str = ""
    """ID from os-release, such as "debian"."""
    version: str = ""
    """VERSION_ID from os-release, such as "12"."""
    name: str = ""
    """The operating system's display name, such as "Debian GNU/Linux 12 (bookworm)"."""
    family: str = ""
    """The distribution family: "debian", "rhel", "suse", or "" for any other distribution."""
    package_tool: str = ""
    """The node's package manager: "apt", "dnf", "yum", "zypper", or "" if none of these is installed."""
    arch: str = ""
    """Machine type as `uname -m` prints it."""
    kernel: str = ""
    """Kernel release as `uname -r` prints it."""

    @property
    def major(self) -> str:
        """The major release, such as "9"."""
        return self.version.partition(".")[0]

    @property
    def short_name(self) -> str:
        """The name without its details, such as "Debian 12"."""
        return re.sub(r"\s*\(.*\)|GNU/Linux ", "", self.name)


@dataclass(frozen=True, slots=True)
class File:
    """Metadata of a file on the node."""

    path: str
    """The absolute path of the file."""
    size: int
    """The size of the file in bytes."""
    mode: int
    """The file's permission bits."""
    owner: str
    """The name of the file's owner, or "UNKNOWN" if the UID has no name."""
    group: str
    """The name of the file's group, or "UNKNOWN" if the GID has no name."""
    sha256: str = ""
    """The file's SHA-256 checksum in hexadecimal, or "" if the file is unreadable."""


@dataclass(frozen=True, slots=True)
class Corosync:
    """The corosync installation on a node: executable, service, files and tools."""

    version: str = ""
    """The version that `corosync -v` prints, or "" if corosync is not installed."""
    path: str = ""
    """The path of the corosync executable, or "" if corosync is not installed."""
    running: int = 0
    """Number of corosync daemon processes that belong to this node."""
    processes: tuple[DaemonProcess, ...] = ()
    """The corosync daemon processes that belong to this node. `running` is their number."""
    service: Service = field(default_factory=Service)
    """State of the corosync service."""
    conf: str | None = None
    """Content of corosync.conf decoded as Latin-1, up to MAX_CONF_SIZE. None if the file does not exist."""
    conf_file: File | None = None
    """Metadata of corosync.conf, or None if it does not exist."""
    authkey: File | None = None
    """Metadata of the authkey, or None if it does not exist."""
    tools: tuple[str, ...] = ()
    """The corosync tools that are installed, among corosync-cmapctl, -cfgtool, -quorumtool, -keygen and -objctl."""
    sample: bool = False
    """True if corosync.conf is the package's unmodified single-node default, as shipped by Debian."""
    crypto: tuple[str, ...] | None = None
    """The crypto models that `corosync -v` lists, or None if it lists none, as in releases before 3.0."""
    features: tuple[str, ...] = ()
    """Encryption and transport features from `corosync -v`, named as in `conf.version.FEATURES`."""

    @property
    def conf_bytes(self) -> bytes:
        """The bytes of `conf`, or none if the file does not exist."""
        return (self.conf or "").encode("latin-1", "replace")

    @property
    def enforces_encryption(self) -> bool:
        """True if corosync is installed and was built to require encryption."""
        return self.release is not None and self.release.enforces_encryption

    @property
    def release(self) -> Version | None:
        """The parsed version and features, or None if corosync is not installed or prints no version."""
        release = version_or_none(self.version)
        return release and replace(release, features=self.features)


@dataclass(frozen=True, slots=True)
class Firewall:
    """A firewall on the node."""

    tool: str
    """The firewall tool: "firewalld", "ufw", "nftables", "iptables" or "ip6tables"."""
    active: bool | None
    """True if the firewall filters packets. None if unknown."""
    rules: str = ""
    """The firewall rules as printed by the firewall tool, truncated to 64 KiB."""
    is_whole: bool = True
    """False if `rules` was truncated."""


@dataclass(frozen=True, slots=True)
class PortUse:
    """A UDP socket or a listening TCP socket."""

    protocol: str
    """The socket's protocol: "udp" or "tcp"."""
    address: str
    """The socket's local address, as the node prints it."""
    port: int
    """The socket's local port."""
    process: str = ""
    """The name of the process that owns the socket, or "" if unknown."""
    user: str = ""
    """Name of the socket's owner, or the UID if it has no name. Empty if unknown."""
    lookalike_pid: int | None = None
    """The PID of the socket's process if that process is named corosync but is not the corosync daemon, else None."""


@dataclass(frozen=True, slots=True)
class Disk:
    """Space on a file system."""

    path: str
    """The path of a directory on the file system whose space was measured."""
    free: int
    """Free space in bytes."""
    total: int
    """Size of the file system in bytes."""
    read_only: bool = False


@dataclass(frozen=True, slots=True)
class Clock:
    """The node's clock compared with the clock of the operator's machine."""

    offset: float
    """The time on the node minus the time on the operator's machine, in ms."""
    uncertainty: float
    """Maximum error of `offset` in ms, which is half the round-trip time."""
    synchronised: bool | None = None
    """True if the node reports a synchronized clock. None if unknown."""


class PackageUse(StrEnum):
    """What packages are installed for."""

    CLUSTER = "cluster"
    BUILD = "build"
    AGENT = "agent"


@dataclass(frozen=True, slots=True)
class PackageCheck:
    """The result of an installation that the node's package manager ran only as far as the download."""

    use: PackageUse
    subject: str
    """The packages as words of a sentence, such as "corosync and Pacemaker"."""
    can_install: bool | None
    """None if the package manager gave no answer."""
    reason: str = ""
    """The package manager's error."""
    disabled_repositories: tuple[str, ...] = ()
    """The IDs of the repositories that the installation needs, and has to enable."""
    is_download_error: bool = False
    """True if a repository or a package could not be fetched."""
    lock: str = ""
    """The package manager's sentence about another program that holds its lock."""
    pacemaker_version: str = ""
    """The version of Pacemaker that apt would install, or ""."""
    held: tuple[str, ...] = ()
    """The packages in the error that apt may not change."""
    corosync_version: str = ""
    """The version of corosync that apt would install, or ""."""
    removed: tuple[str, ...] = ()
    """The installed packages that apt would remove, because they conflict with the new ones."""


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """Everything collected from a node in one round trip."""

    node: str
    """Name of the node in cluster.toml."""
    taken_at: float
    """The Unix time, by the local clock, at which the facts were received from the node."""
    hostname: str = ""
    fqdn: str = ""
    """Fully qualified host name according to the node's resolver, or ""."""
    user: str = ""
    """The login user."""
    uid: int | None = None
    """UID of the login user."""
    root: bool = False
    """True if the facts script ran as root."""
    os: Os = field(default_factory=Os)
    service_manager: ServiceManager = ServiceManager.UNKNOWN
    corosync: Corosync = field(default_factory=Corosync)
    pacemaker_running: bool = False
    """True if pacemakerd is running."""
    pacemaker_follows: bool = False
    """True if Pacemaker has run on this node before and should be started together with corosync."""
    pacemaker_enabled: str = ""
    """Pacemaker's unit file state, such as "enabled" or "disabled". Empty if Pacemaker has never run on this node."""
    stored_resources: tuple[str, ...] = ()
    """The resources of the CIB on the node's disk. Of a large CIB, only the first ones."""
    stored_nodes: tuple[str, ...] = ()
    """The nodes that this CIB lists."""
    interfaces: tuple[Interface, ...] = ()
    """The network interfaces, in the order in which the node lists them."""
    default_route: str = ""
    """Gateway and device of the first default route ("10.0.0.1 dev eth0"), or ""."""
    routes: tuple[Route, ...] = ()
    """All IPv4 routes and the IPv6 default routes of the main table. Default routes come first, sorted by metric."""
    own_name: tuple[IpAddress, ...] = ()
    """The addresses that the node's own host name resolves to on the node."""
    resolves: Mapping[str, tuple[IpAddress, ...]] = frozendict()
    """The addresses that each cluster node name resolves to on this node. Names that were not looked up are absent."""
    clock: Clock | None = None
    """The offset and state of the node's clock, or None if the clock could not be read."""
    firewalls: tuple[Firewall, ...] = ()
    """The firewalls that are installed."""
    ports: tuple[PortUse, ...] = ()
    """The network ports that are in use on the node."""
    disks: tuple[Disk, ...] = ()
    """Free space in the directories that corosync and source builds write to."""
    cloud: Cloud | None = None
    """The cloud that the node runs in, or None if none was detected."""
    commands: tuple[str, ...] = ()
    """The programs that the facts script checked for and found installed."""
    packages: Mapping[str, str] = frozendict()
    """The version of each package that the facts script checked for and found installed."""
    unconfigured_packages: tuple[str, ...] = ()
    """Those of the same packages that dpkg has unpacked, but has not configured."""
    managers: tuple[str, ...] = ()
    """Other cluster management tools on the node: "proxmox", "proxmox-ha", "pcsd" or "crmsh"."""
    pmxcfs: Pmxcfs | None = None
    """The state of /etc/pve, or None if Proxmox VE is not installed."""
    proxmox_conf: str | None = None
    """Content of /etc/pve/corosync.conf decoded as Latin-1, up to MAX_CONF_SIZE. None if it could not be read."""
    selinux: str = ""
    """The SELinux mode: "enforcing", "permissive", or "" if SELinux is disabled or not installed."""
    directories: tuple[str, ...] = ()
    """The directories that exist on the node, among /var/lib/corosync, /var/log/corosync and /var/log/cluster."""
    not_understood: Mapping[str, str] = frozendict()
    """The output of the facts script that could not be parsed, sanitized and keyed by section name."""
    hung: tuple[str, ...] = ()
    """One message for each tool that timed out. The output of these tools is missing from the facts."""
    hung_sections: tuple[str, ...] = ()
    """The sections of the facts script in which a tool timed out."""
    gaps: tuple[QueryGap, ...] = ()
    """What was not read. The fields of those topics have their defaults, which say nothing about the node."""
    left_out: tuple[str, ...] = ()
    """One message for each output that exceeded the size limit and was truncated."""
    iptables_backend: str = ""
    """Where the `iptables` program keeps its rules: "nf_tables", "legacy", or "" if unknown or not installed."""
    signature_rule: str = ""
    """The setting that makes the package manager reject unsigned files, or ""."""
    package_checks: tuple[PackageCheck, ...] | None = None
    """Whether the node can install what it lacks. None until a separate, slower query has checked that."""
    boot_id: str = ""
    """The kernel's random ID of the present boot, or "" if unknown."""
    startup: Startup = field(default_factory=Startup)

    def has_read(self, *topics: Topic) -> bool:
        """True if the facts of these topics are known, so that a thing that they lack does not exist."""
        return has_read(self.gaps, *topics)

    def disabled_repositories(self, use: PackageUse | None) -> tuple[str, ...]:
        """Return the repositories that an installation for this use has to enable."""
        checks = [check for check in self.package_checks or () if check.use is use]
        return tuple(repository for check in checks for repository in check.disabled_repositories)

    def addresses(self) -> tuple[tuple[Interface, Address], ...]:
        """Return an (interface, address) pair for each of the node's addresses, except loopback addresses.

        Link-local addresses and routed addresses on `lo` are included.
        """
        return tuple(
            (interface, address)
            for interface in self.interfaces
            for address in interface.addresses
            if not address.ip.is_loopback
        )

    def with_only(self, ips: Collection[IpAddress | None]) -> NodeFacts:
        """Return the facts without the other addresses, and without the interfaces that have none of these."""
        own = [replace(interface, addresses=(address,)) for interface, address in self.addresses() if address.ip in ips]
        return replace(self, interfaces=tuple(own))

    def routable_addresses(self) -> tuple[tuple[Interface, Address], ...]:
        """Return (interface, address) for each address that is neither link-local nor on a loopback interface."""
        return tuple(
            (interface, address)
            for interface, address in self.addresses()
            if not interface.loopback and not address.ip.is_link_local
        )


def to_json(facts: NodeFacts) -> dict[str, object]:
    """Convert facts to a JSON object, with field names as keys and addresses as strings."""
    return cast("dict[str, object]", encode(facts))


def from_json(document: Mapping[str, object]) -> NodeFacts:
    """Load facts written by `to_json`.

    Fields that an older corotui did not write get their defaults, and unknown keys are ignored. Raises ValueError if
    the document is invalid.
    """
    try:
        return decode(NodeFacts, document)
    except ValueError as error:
        raise ValueError(f"invalid node facts: {error}") from error


def cloud_platform(nodes: Iterable[NodeFacts]) -> CloudPlatform | None:
    """Return the vendor values for the cloud in which the nodes run, or None outside a cloud."""
    return platform_for(next((facts.cloud.provider for facts in nodes if facts.cloud), ""))
