"""The nodes, names and votes that a healthy cluster must have, according to the cluster directory. No I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import AddressValueError, IPv4Address

from corotui.classes import dataclass
from corotui.cluster.model import Node
from corotui.conf.document import conf_nodes, member_addresses, numbered_nodes, parse
from corotui.conf.effects import compute_quorum
from corotui.conf.proxmox import looks_like_proxmox
from corotui.conf.version import Version


def names_from_conf(conf: bytes | None, cluster_nodes: Sequence[Node] = ()) -> dict[int, str]:
    """Return the node names by node ID from the nodelist of a corosync.conf; empty if there is no file.

    An entry without a name belongs to the node in `cluster_nodes` whose host or name is the entry's ring0_addr.

    Without a nodelist (1.x), the node ID is the IPv4 address on ring 0 in host byte order (totemip_parse and
    totemconfig.c, 1.4). In that case the ID is computed for each of `cluster_nodes` whose host is an address, assuming
    little-endian order as on x86 and ARM.
    """
    if conf is None:
        return {}
    listed = numbered_nodes(parse(conf))
    if not listed:
        return {node_id: node.name for node in cluster_nodes if (node_id := nodeid_from_ipv4(node.host)) is not None}
    by_address = {address: node.name for node in cluster_nodes for address in (node.host, node.name)}
    names = {node_id: node.name or by_address.get(node.addresses.get(0, "")) for node_id, node in listed.items()}
    return {node_id: name for node_id, name in names.items() if name}


def nodeid_from_ipv4(host: str) -> int | None:
    """Return the ID that corosync 1.x gives a node with this address on ring 0; None if it is not an IPv4 address."""
    try:
        return int.from_bytes(IPv4Address(host).packed, "little")
    except AddressValueError:
        return None


@dataclass(frozen=True, slots=True)
class ExpectedRing:
    """The nodes and votes that a cluster must have to be healthy."""

    nodes: tuple[str, ...]
    """Names of the cluster's nodes, in the order of cluster.toml."""
    names: Mapping[int, str] = frozendict()
    """The node names from corosync.conf, by node ID."""
    total_votes: int | None = None
    """The total votes of all nodes and the quorum device; None if the total is not checked."""
    expected_votes: int | None = None
    """The expected_votes value that every node must report; None if the value is not checked."""
    device_votes: int = 0
    """The quorum device's share of `total_votes`; 0 without a device."""
    needs_device: bool = True
    """Whether the cluster is healthy only if its quorum device votes. A rollout does not wait for the device's vote."""
    absent: tuple[str, ...] = ()
    """Nodes in corosync.conf that the operator chose to skip. Links to these nodes are ignored."""
    is_proxmox: bool = False
    """Whether corosync.conf looks like the file of a Proxmox VE cluster."""
    ssh_optional: tuple[str, ...] = ()
    """Nodes that need not be reachable over SSH while they are members."""
    broken_links: tuple[int, ...] = ()
    """The links that a rollout does not wait for. The cluster is still not healthy without them."""
    joining: tuple[str, ...] = ()
    """The nodes that a change is adding. They may be members already, but need not be."""


def with_joining_nodes(
    expected: ExpectedRing, old_conf: bytes | None, nodes: Sequence[Node], conf: bytes | None
) -> ExpectedRing:
    """Return what to expect while a change from `old_conf` brings the cluster to these nodes and `conf`."""
    added = [node.name for node in nodes if node.name not in (*expected.nodes, *expected.absent)]
    if not added:
        return expected
    names = names_from_conf(conf, nodes)
    # corosync 1.x lists only addresses, which need not be the SSH hosts. A change appends them in the nodes' order.
    known = _first_ring(old_conf)
    addresses = [address for address in _first_ring(conf) if address not in known]
    if len(addresses) == len(added):
        for address, name in zip(addresses, added, strict=True):
            if (node_id := nodeid_from_ipv4(address)) is not None:
                names[node_id] = name
    # The members expect the new votes from their reload on, which is before those votes arrive.
    return replace(
        expected, names={**names, **expected.names}, joining=tuple(added), total_votes=None, expected_votes=None
    )


def _first_ring(conf: bytes | None) -> tuple[str, ...]:
    return next(iter(member_addresses(parse(conf or b""))), ())


def expected_ring(
    nodes: Sequence[Node],
    conf: bytes | None,
    release: Version,
    *,
    absent: Sequence[str] = (),
    ssh_optional: Sequence[str] = (),
) -> ExpectedRing:
    """Return the expected state of a cluster with these nodes and this corosync.conf.

    `release` is the corosync version that reads the file. `absent` lists nodes that the operator chose to skip.
    """
    expected = ring_from_conf([node.name for node in nodes], names_from_conf(conf, nodes), conf, release, absent=absent)
    return replace(expected, ssh_optional=tuple(ssh_optional))


def ring_from_conf(
    members: Sequence[str],
    names: Mapping[int, str],
    conf: bytes | None,
    release: Version,
    *,
    absent: Sequence[str] = (),
) -> ExpectedRing:
    """Return the expected state of a cluster like `expected_ring`, given only node names. `names` maps IDs to names.

    Votes are not checked without a file, without votequorum, or with 1.x, which counts them differently
    (DEFAULT_EXPECTED_VOTES_V1). votequorum keeps the expected votes at the highest number of votes that it has seen
    (exec/votequorum.c, recalculate_quorum, 3.1.7). With last_man_standing the expected votes follow the membership, so
    only the total is checked.
    """
    nodes = tuple(members)
    quorum = None
    if conf is not None and release.grammar != 1:
        quorum = compute_quorum(parse(conf).cmap(release), release, len(nodes))
    if quorum is None:
        return ExpectedRing(nodes, names, absent=tuple(absent))
    expected = None if quorum.last_man_standing else max(quorum.expected, quorum.votes)
    missing = sum(node.votes for node in conf_nodes(parse(conf or b"")) if node.name in absent)
    return ExpectedRing(
        nodes,
        names,
        quorum.votes - missing,
        expected,
        quorum.device_votes,
        absent=tuple(absent),
        is_proxmox=looks_like_proxmox(parse(conf or b"")),
    )
