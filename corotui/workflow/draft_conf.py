"""Keep a corosync.conf that no node has yet in line with the nodes of cluster.toml. No I/O."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address

from corotui.cluster.node_ranges import is_address
from corotui.conf.document import ConfNode, Document, conf_nodes, member_addresses, option_value, parse, ring_addresses
from corotui.conf.edit import add_listed_node, remove_listed_node, rename_listed_node, set_option
from corotui.errors import UsageError
from corotui.network.probing.observations import node_of
from corotui.workflow.link_selection import address_on_link
from corotui.workflow.members import free_nodeid
from corotui.workflow.state import WorkflowState

_NAME = "totem.cluster_name"
_VERSION = "totem.config_version"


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
        elif _is_same_cluster(document, parse(corosync.conf.encode("latin-1"))):
            return False
    return True


def _is_same_cluster(one: Document, other: Document) -> bool:
    shared = set(ring_addresses(one)) & set(ring_addresses(other))
    return len(shared) > 1 or option_value(one, _NAME) == option_value(other, _NAME)


def is_draft_outdated(state: WorkflowState) -> bool:
    """True if all nodes have responded, and the draft lists other machines or names than cluster.toml."""
    if not all(node.live for node in state.nodes) or not is_draft(state):
        return False
    document = parse(state.conf or b"")
    entries = conf_nodes(document)
    owners = {_owner(state, entry.name, entry.addresses.values()) for entry in entries}
    if not entries:  # corosync 1 lists member addresses for udpu, and nothing for multicast
        owners = {_owner(state, "", [address]) for ring in member_addresses(document)[:1] for address in ring}
    if owners and owners != set(state.node_names):
        return True
    return any(_new_name(state, entry) for entry in entries)


def _owner(state: WorkflowState, name: str, addresses: Iterable[str]) -> str | None:
    """Return the node that an entry describes. Addresses decide, because a name may now mean another machine."""
    listed = dict(enumerate(addresses))
    numeric = {ip_address(address) for address in listed.values() if is_address(address)}
    if not numeric:
        return node_of(name, listed, state.facts) or None
    for node, facts in state.facts.items():
        if any(address.ip in numeric for _, address in facts.addresses()):
            return node
    return None


def _new_name(state: WorkflowState, entry: ConfNode) -> str | None:
    owner = _owner(state, entry.name, entry.addresses.values())
    return owner if entry.name and owner != entry.name else None


def updated_draft(state: WorkflowState) -> bytes:
    """Return the draft with the nodes of cluster.toml and all its other settings. Raises UsageError."""
    document = parse(state.conf or b"")
    version = option_value(document, _VERSION)
    kept = set()
    for entry in reversed(conf_nodes(document)):  # a removal moves the later entries
        owner = _owner(state, entry.name, entry.addresses.values())
        if owner is None:
            document = remove_listed_node(document, entry).document
        kept.add(owner)
    for entry in conf_nodes(document):
        if name := _new_name(state, entry):
            document = rename_listed_node(document, entry, name).document
    if not kept:
        raise UsageError("The file has no nodelist.")
    for node in state.cluster.nodes:
        if node.name not in kept:
            nodeid = free_nodeid(document, node, ())
            document = add_listed_node(document, node.name, nodeid, _addresses(state, node.name)).document
    if version is not None:  # no node has seen the earlier version
        document = set_option(document, _VERSION, version).document
    return document.data


def _addresses(state: WorkflowState, name: str) -> list[str]:
    addresses = []
    for link in state.conf_links.values():
        address = address_on_link(state.facts[name], link)
        if address is None:
            raise UsageError(f"{name} is not in the subnet {link.network}.")
        addresses.append(str(address))
    return addresses
