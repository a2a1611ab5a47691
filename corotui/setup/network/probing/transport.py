"""How each of corosync's transports sends its packets, so that a probe can send in the same way."""

from corotui.classes import dataclass
from corotui.conf.cmap import Cmap
from corotui.conf.effects import effective_transport
from corotui.conf.host import parse_address
from corotui.conf.version import Version


@dataclass(frozen=True, slots=True)
class LinkTransport:
    """The transport of one link."""

    name: str = "knet"
    """The value of totem.transport, or "sctp" for a knet link that uses SCTP."""
    group: str = ""
    """The multicast or broadcast address to which the udp transport also sends."""
    ttl: int = 1
    """The time to live of multicast packets."""

    @property
    def is_udp(self) -> bool:
        """True if the transport uses UDP, which is all that a probe can send."""
        return self.name in ("knet", "udpu", "udp")

    def source_port(self, port: int) -> int:
        """Return the port from which corosync sends to the listening `port`, or 0 if the kernel chooses it.

        A stateful firewall takes packets for replies only if both nodes send from their listening port, as knet does.
        udpu has a socket for each member (exec/totemudpu.c), and udp binds the next lower port (exec/totemudp.c).
        """
        if self.name == "udpu":
            return 0
        if self.name == "udp":
            return port - 1
        return port


KNET = LinkTransport()


def proposed_transport(release: Version) -> LinkTransport:
    """Return the transport of a corosync.conf that corotui generates for this release."""
    return KNET if release.grammar >= 3 else LinkTransport("udpu")


def configured_transport(cmap: Cmap, release: Version, link: int, ip_version: int) -> LinkTransport:
    """Return the transport of a link in corosync.conf. `ip_version` is that of the link's addresses, 4 or 6."""
    name = effective_transport(cmap, release)
    interface = f"totem.interface.{link}"
    if name == "knet" and cmap.text(f"{interface}.knet_transport") == "sctp":
        return LinkTransport("sctp")
    if name != "udp":
        return LinkTransport(name)
    if cmap.text(f"{interface}.broadcast") == "yes":
        return LinkTransport(name, "255.255.255.255")
    written = parse_address(cmap.text(f"{interface}.mcastaddr") or "")
    if written is not None and written.is_multicast:
        group = str(written)
    else:
        group = _default_group(cmap.text("totem.cluster_name") or "", link, ip_version)
    return LinkTransport(name, group, cmap.number(f"{interface}.ttl") or 1)


def _default_group(cluster_name: str, link: int, ip_version: int) -> str:
    """Return the group that corosync derives from the cluster's name (exec/totemconfig.c, get_cluster_mcast_addr)."""
    number = 0
    for character in cluster_name:
        number = 2 * number + ord(character)
    number = (number + link) % 65536
    if ip_version == 6:
        return f"ff15::{number:x}"
    return f"239.192.{number // 256}.{number % 255}"  # corosync divides by 255 here, not by 256
