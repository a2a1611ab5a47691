"""What the editor needs to know about the cluster."""

from collections import Counter

from corotui.conf.completion import KnownValues, NodeAddress
from corotui.conf.document import Document, parse
from corotui.conf.generate import ClusterSpec, NodeSpec
from corotui.conf.version import Version
from corotui.workflow.state import WorkflowState


def running_conf(state: WorkflowState) -> Document | None:
    """Return the file that most running nodes have, or None. The package's default configuration does not count."""
    texts: Counter[str] = Counter()
    for facts in state.facts.values():
        corosync = facts.corosync
        if corosync.running and corosync.conf is not None and not corosync.sample:
            texts[corosync.conf] += 1
    if not texts:
        return None
    return parse(max(texts, key=texts.__getitem__).encode("latin-1"))


def known_values(state: WorkflowState) -> KnownValues:
    """Return the names, addresses and networks that completion offers."""
    addresses = []
    for name, facts in state.facts.items():
        # A secondary address is often a service's address, which can move to another node.
        for interface, address in sorted(facts.addresses(), key=lambda pair: pair[1].secondary):
            if not address.ip.is_link_local:
                label = f"{interface.name}, secondary" if address.secondary else interface.name
                addresses.append(NodeAddress(name, str(address.ip), label, str(address.network)))
    bind_addresses = {link.bindnetaddr: str(link.network) for link in state.known_links if link.bindnetaddr}
    return KnownValues(state.node_names, addresses, bind_addresses)


def cluster_spec(state: WorkflowState, release: Version) -> ClusterSpec:
    """Return the cluster's nodes on the selected links, or on the recommended links if those are not usable."""
    names = [node.name for node in state.cluster.nodes]
    complete = [link for link in state.known_links if link.usable and link.addresses().keys() >= set(names)]
    links = [link for link in state.selected_links.values() if link in complete]
    links = links or [link for link in complete if link.recommended]
    if not links:
        return ClusterSpec(state.cluster.name, (), release)
    addresses = [link.addresses() for link in links]
    nodes = (NodeSpec(name, number, tuple(ends[name] for ends in addresses)) for number, name in enumerate(names, 1))
    return ClusterSpec(state.cluster.name, tuple(nodes), release, networks=tuple(link.bindnetaddr for link in links))
