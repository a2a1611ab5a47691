"""Compare a corosync.conf that no node has yet with the nodes of cluster.toml. No I/O."""

from collections.abc import Iterable
from ipaddress import ip_address

from corotui.cluster.node_ranges import is_address
from corotui.conf.document import ConfNode, Document, conf_nodes, member_addresses, option_value, parse, ring_addresses
from corotui.setup.network.probing.observations import node_of
from corotui.workflow.state import WorkflowState

_NAME = "totem.cluster_name"


def is_draft(state: WorkflowState) -> bool:
    """True if corosync.conf is saved, and the facts show no node with a configuration of this cluster."""
    if state.conf is None or not state.facts:
        return False
    if state.is_formed or state.recoverable or state.member_edit is not None or state.without:
        return False
    document = parse(state.conf)
    for facts in state.facts.values():
        corosync = facts.corosync
        if corosync.sample:
            continue
        if corosync.conf is None:
            if corosync.running or corosync.conf_file is not None:  # the configuration is unknown
                return False
        elif _is_same_cluster(document, parse(corosync.conf_bytes)):
            return False
    return True


def _is_same_cluster(one: Document, other: Document) -> bool:
    shared = set(ring_addresses(one)) & set(ring_addresses(other))
    return len(shared) > 1 or option_value(one, _NAME) == option_value(other, _NAME)


def is_draft_outdated(state: WorkflowState) -> bool:
    """True if all nodes have responded, and the draft lists other machines or names than cluster.toml."""
    if not all(node.live for node in state.nodes) or not is_draft(state):
        return False
    return lists_other_machines(state) or any(
        new_name_of(state, entry) for entry in conf_nodes(parse(state.conf or b""))
    )


def lists_other_machines(state: WorkflowState) -> bool:
    """True if corosync.conf lacks a node of cluster.toml, or lists a machine that is not there."""
    owners = listed_machines(state, parse(state.conf or b""))
    return bool(owners) and owners != set(state.node_names)


def listed_machines(state: WorkflowState, document: Document) -> set[str | None]:
    """Return the nodes that a corosync.conf lists. None stands for the machines that are not in cluster.toml."""
    entries = conf_nodes(document)
    owners = {owner_of(state, entry.name, entry.addresses.values()) for entry in entries}
    if not entries:  # corosync 1 lists member addresses for udpu, and nothing for multicast
        owners = {owner_of(state, "", [address]) for ring in member_addresses(document)[:1] for address in ring}
    return owners


def owner_of(state: WorkflowState, name: str, addresses: Iterable[str]) -> str | None:
    """Return the node that an entry describes. Addresses decide, because a name may now mean another machine."""
    listed = dict(enumerate(addresses))
    numeric = {ip_address(address) for address in listed.values() if is_address(address)}
    if not numeric:
        return node_of(name, listed, state.facts) or None
    for node, facts in state.facts.items():
        if any(address.ip in numeric for _, address in facts.addresses()):
            return node
    return None


def new_name_of(state: WorkflowState, entry: ConfNode) -> str | None:
    """Return the name in cluster.toml of an entry's machine, or None if the entry already has that name."""
    owner = owner_of(state, entry.name, entry.addresses.values())
    return owner if entry.name and owner != entry.name else None
