"""Generate a corosync.conf for a new cluster."""

from collections.abc import Sequence
from ipaddress import ip_address, ip_network

from corotui.classes import dataclass
from corotui.conf.check import check
from corotui.conf.constants import AUTHKEY_PATH, DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.effects import new_ring_port
from corotui.conf.host import address_problem, parse_address
from corotui.conf.platforms import platform_for
from corotui.conf.severity import Severity
from corotui.conf.version import Version
from corotui.errors import UsageError

AUTHKEY_COMMENT = f"# {AUTHKEY_PATH} must be identical on all nodes."
TWO_NODE_COMMENT = "# Either node keeps quorum if the other fails. Both nodes are required at startup."


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """A node of the new cluster."""

    name: str
    nodeid: int
    """The node ID, from 1 to 65535."""
    addresses: tuple[str, ...]
    """The node's address on each link, starting with link 0."""


@dataclass(frozen=True, slots=True)
class ClusterSpec:
    """The nodes and settings from which a new corosync.conf is generated."""

    cluster_name: str
    nodes: tuple[NodeSpec, ...]
    release: Version = DEFAULT_RELEASE
    """The corosync release that will read the file."""
    crypto: bool = True
    """True to encrypt cluster traffic."""
    networks: tuple[str, ...] = ()
    """The network of each link, such as "10.0.0.0/24". Only corosync 1.x needs the networks."""
    cloud: str = ""
    """The cloud provider, which determines the token timeout, or "" outside a cloud."""


def generate_conf(spec: ClusterSpec) -> bytes:
    """Return a new corosync.conf: knet for 3.x, udpu with a nodelist for 2.x, udpu with member sections for 1.x.

    Raises UsageError if there are no nodes, if a name, ID or address is duplicated, if a value cannot be written, or if
    corosync would reject an address.
    """
    _validate_spec(spec)
    release = spec.release
    nodes = [nodelist_text(spec.nodes), _quorum(spec)] if release.grammar > 1 else []
    blocks = [_totem(spec), *nodes, _LOGGING]
    conf = "\n".join(blocks).encode("utf-8")
    error = next((item for item in check(parse(conf), release=release) if item.severity is Severity.ERROR), None)
    if error is not None:
        raise _invalid_input(f"The configuration would be invalid. {error.message}")
    return conf


_ENCRYPTED = f"    {AUTHKEY_COMMENT}\n    crypto_cipher: aes256\n    crypto_hash: sha256\n"
_UNENCRYPTED = "    crypto_cipher: none\n    crypto_hash: none\n"  # without these lines corosync 3.2 would encrypt
_LOGGING = """logging {
    to_stderr: no
    to_syslog: yes
    to_logfile: no
}
"""


def _totem(spec: ClusterSpec) -> str:
    """Return the text of a new corosync.conf, from the first line to the end of the totem section."""
    grammar = spec.release.grammar
    links = range(len(spec.nodes[0].addresses))
    platform = platform_for(spec.cloud)
    text = "# Keep this file identical on all nodes. Put comments on separate lines.\n"
    if grammar == 1:
        token = platform.token if platform else 10_000
        text += f"compatibility: whitetank\n\ntotem {{\n    version: 2\n    token: {token}\n    transport: udpu\n"
    else:
        text += f"totem {{\n    version: 2\n    cluster_name: {spec.cluster_name}\n    config_version: 1\n"
        text += f"    transport: {'knet' if grammar >= 3 else 'udpu'}\n"
        if platform is not None:
            text += (
                f"    # Instances on {platform.name} can pause for many seconds. consensus is 1.2 times the token.\n"
            )
            text += f"    token: {platform.token}\n"
    if grammar >= 3:
        return text + (_ENCRYPTED if spec.crypto else _UNENCRYPTED) + "}\n"
    if len(links) > 1:
        text += "    rrp_mode: passive\n"
    if grammar == 2 and any(6 in _families(spec, link) for link in links):
        text += "    ip_version: ipv6\n"
    text += f"    secauth: {'on' if spec.crypto else 'off'}\n"
    if grammar == 1 or len(links) > 1:
        text += "".join(_interface(spec, link) for link in links)
    return text + "}\n"


def _interface(spec: ClusterSpec, link: int) -> str:
    """Return an interface section for 1.x or 2.x. 1.x has no nodelist, so the section lists network and members."""
    network = members = ""
    if spec.release.grammar == 1:
        network = f"        bindnetaddr: {_network(spec, link)}\n"
        members = "".join(
            f"        member {{\n            memberaddr: {node.addresses[link]}\n        }}\n" for node in spec.nodes
        )
    port = new_ring_port(link, spec.release.grammar)
    return f"    interface {{\n        ringnumber: {link}\n{network}        mcastport: {port}\n{members}    }}\n"


def nodelist_text(nodes: Sequence[NodeSpec]) -> str:
    """Return a nodelist section with these nodes. An empty name is omitted."""
    out = "nodelist {\n"
    for node in nodes:
        name = f"        name: {node.name}\n" if node.name else ""
        addresses = "".join(f"        ring{link}_addr: {address}\n" for link, address in enumerate(node.addresses))
        out += f"    node {{\n{name}        nodeid: {node.nodeid}\n{addresses}    }}\n"
    return out + "}\n"


def _quorum(spec: ClusterSpec) -> str:
    two = ""
    if len(spec.nodes) == 2:
        two = f"    {TWO_NODE_COMMENT}\n    two_node: 1\n"
    return f"quorum {{\n    provider: corosync_votequorum\n{two}}}\n"


def _network(spec: ClusterSpec, link: int) -> str:
    if link < len(spec.networks):
        return _given_network(spec.networks[link], [node.addresses[link] for node in spec.nodes])
    try:
        return str(ip_network(f"{ip_address(spec.nodes[0].addresses[link])}/24", strict=False).network_address)
    except ValueError as error:
        raise UsageError(
            f"bindnetaddr requires the network of ring {link}",
            next_step="Specify the network as an address with a prefix length, such as 10.0.0.0/24.",
        ) from error


def _given_network(text: str, addresses: Sequence[str]) -> str:
    try:
        network = ip_network(text, strict=False)
    except ValueError:
        raise _invalid_input(f"{text!r} is not a network.") from None
    for address in addresses:
        known = parse_address(address)
        # A network without a prefix length is written as is, and each node applies its own netmask.
        if "/" in text and known is not None and ip_address(str(known)) not in network:
            raise _invalid_input(f"{address} is not in {network}.")
    return str(network.network_address)


def _families(spec: ClusterSpec, link: int) -> set[int]:
    """Return the IP versions of the addresses on a link. Host names are ignored."""
    addresses = (parse_address(node.addresses[link]) for node in spec.nodes)
    return {address.version for address in addresses if address is not None}


def _invalid_input(what: str) -> UsageError:
    return UsageError(what, next_step="Correct the input and try again.")


def _validate_spec(spec: ClusterSpec) -> None:
    """Reject a cluster specification that cannot be written to corosync.conf.

    `check` validates the generated file afterwards.
    """
    if not spec.nodes or len({len(node.addresses) for node in spec.nodes}) > 1 or not spec.nodes[0].addresses:
        raise _invalid_input("Every node needs an address on each link.")
    addresses = [address for node in spec.nodes for address in node.addresses]
    for text in (spec.cluster_name, *(node.name for node in spec.nodes), *addresses):
        if not text or text != text.strip() or any(ch in text for ch in "{}\r\n\0") or len(text.encode()) > 200:
            raise _invalid_input(f"{text!r} cannot be written to corosync.conf.")
    for address in addresses:
        if fault := address_problem(address):
            raise _invalid_input(f"{address} {fault}.")
    if spec.release.grammar == 1 and 6 in _families(spec, 0):
        raise UsageError(
            f"corosync {spec.release} requires a different file on each node for IPv6.",
            next_step="Use IPv4 addresses or a newer corosync release.",
        )
