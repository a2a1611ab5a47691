"""Keep a corosync.conf that no node has yet in line with the nodes of cluster.toml. No I/O."""

from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.edit import add_listed_node, remove_listed_node, rename_listed_node, set_option
from corotui.errors import UsageError
from corotui.workflow.changes.members import free_nodeid
from corotui.workflow.setup.draft_conf import new_name_of, owner_of
from corotui.workflow.setup.link_selection import address_on_link
from corotui.workflow.state import WorkflowState

_VERSION = "totem.config_version"


def updated_draft(state: WorkflowState) -> bytes:
    """Return the draft with the nodes of cluster.toml and all its other settings. Raises UsageError."""
    document = parse(state.conf or b"")
    version = option_value(document, _VERSION)
    kept = set()
    for entry in reversed(conf_nodes(document)):  # a removal moves the later entries
        owner = owner_of(state, entry.name, entry.addresses.values())
        if owner is None:
            document = remove_listed_node(document, entry).document
        kept.add(owner)
    for entry in conf_nodes(document):
        if name := new_name_of(state, entry):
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
