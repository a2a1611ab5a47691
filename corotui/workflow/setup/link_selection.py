"""Select the cluster's links and generate the corosync.conf for them. No I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address, ip_network

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.gaps import Topic
from corotui.cluster.model import Cluster
from corotui.conf import edit
from corotui.conf.check import refusals
from corotui.conf.document import Document, conf_nodes, pacemaker_name, parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.summary import summarize
from corotui.conf.version import Version
from corotui.errors import RefusedError, UsageError
from corotui.setup.network.model import Endpoint, LinkProposal
from corotui.setup.network.probing.observations import configured_paths, node_of
from corotui.setup.network.proposals import evaluate_network, propose_links, why_not_redundant, widened
from corotui.setup.source.oldest_release import release_for
from corotui.stack.facts.model import IpAddress, IpNetwork, NodeFacts
from corotui.workflow.state import WorkflowState


def links_of_conf(
    conf: bytes | None, facts: Mapping[str, NodeFacts], proposals: Sequence[LinkProposal], release: Version
) -> dict[int, LinkProposal]:
    """Return the links in a corosync.conf by link number, with the configured node addresses."""
    links = {}
    for path in configured_paths(summarize(conf, release), facts, proposals) if conf is not None else ():
        network = _network_of(path.ends)
        known = next((link for link in proposals if link.network == network), None)
        if known is None or {end.address for end in known.endpoints} != {end.address for end in path.ends}:
            gone = [_describe_gone(end.node, end.address, facts) for end in path.ends if not end.interface]
            missing = tuple(facts.keys() - {end.node for end in path.ends})
            known = LinkProposal(network, path.ends, missing, usable=not gone, reason="; ".join(gone))
        links[path.link] = known
    return links


def _describe_gone(node: str, address: IpAddress, facts: Mapping[str, NodeFacts]) -> str:
    if node in facts and not facts[node].has_read(Topic.ADDRESSES):
        return f"the addresses of {node} were not read"
    return f"{node} does not have the address {address}"


def _network_of(ends: Sequence[Endpoint]) -> IpNetwork:
    """Return a network that contains all the addresses, by widening the largest of their subnets if necessary."""
    networks = [ip_network((end.address, end.prefix), strict=False) for end in ends if end.prefix is not None]
    widest = min(networks, key=lambda network: network.prefixlen, default=ip_network(ends[0].address))
    return widened(widest, [end.address for end in ends])


def link_addresses(document: Document, facts: Mapping[str, NodeFacts]) -> dict[str, Mapping[int, str]]:
    """Return the addresses in corosync.conf by link number, for each node that has facts."""
    found = {node_of(pacemaker_name(node), node.addresses, facts): node.addresses for node in conf_nodes(document)}
    return {name: addresses for name, addresses in found.items() if name}


def address_on_link(facts: NodeFacts, link: LinkProposal) -> IpAddress | None:
    """Return the address that a new node would use on a link, or None if it has none or the choice is unclear."""
    own = [address for _, address in facts.addresses() if address.network == link.network]
    if own:
        return min(own, key=lambda address: address.secondary).ip
    if not link.endpoints or not all(end.network.num_addresses == 1 for end in link.endpoints):
        return None
    # A link of /32 addresses has no subnet, so look on the interface that the members use.
    interfaces = {end.interface for end in link.endpoints}
    similar = [
        address.ip
        for interface, address in facts.addresses()
        if interface.name in interfaces
        and address.is_single
        and address.ip.version == link.network.version
        and not address.ip.is_loopback
    ]
    found = [ip for ip in similar if ip in link.network] or similar
    return found[0] if len(found) == 1 else None


def find_link(links: Mapping[int, LinkProposal], network: IpNetwork) -> int | None:
    """Return the number of the link that has this network, or else of the only link with all its addresses in it.

    A routed link has no subnet, so the operator may use any network that contains it.
    """
    exact = [number for number, link in links.items() if link.network == network]
    within = [number for number, link in links.items() if all(end.address in network for end in link.endpoints)]
    found = exact or within
    return found[0] if exact or len(found) == 1 else None


def require_usable(state: WorkflowState, networks: Sequence[IpNetwork]) -> None:
    """Raise UsageError unless each network is a link in corosync.conf or can become one."""
    kept = {number: link for number, link in state.conf_links.items() if link.network in networks}
    used = {end.address: f"link {number}" for number, link in kept.items() for end in link.endpoints}
    proposals = {proposal.network: proposal for proposal in state.links}
    for network in dict.fromkeys(networks):
        if any(link.network == network for link in kept.values()):
            continue
        proposal = proposals.get(network) or evaluate_network(state.facts, network)
        if not proposal.endpoints:
            raise UsageError(f"No node has an address in {network}, so it cannot be a link.", changed="")
        if not proposal.usable:
            raise UsageError(f"{network} is not usable: {proposal.reason}", changed="")
        for end in proposal.endpoints:
            if end.address in used:
                raise UsageError(
                    f"{end.node} would use {end.address} in {network}, but that is its address on {used[end.address]}.",
                    next_step="Specify a network that contains only the addresses of the new link.",
                )
        used |= {end.address: f"the link {network}" for end in proposal.endpoints}


def conf_with_networks(state: WorkflowState, networks: Sequence[IpNetwork]) -> bytes:
    """Return corosync.conf with exactly these networks as links. Raises UsageError or RefusedError."""
    require_usable(state, networks)
    links = propose_links(state.facts, networks)
    return conf_with_links(replace(state, links=links, chosen_links=tuple(networks)))


def conf_without_link(state: WorkflowState, number: int) -> bytes:
    """Return corosync.conf without one link, even if another link has the same network. Raises RefusedError."""
    return _with_links(state, {other: link for other, link in state.conf_links.items() if other != number})


def chosen_link_findings(proposals: Sequence[LinkProposal], chosen: Sequence[IpNetwork]) -> tuple[Finding, ...]:
    """Return errors for chosen links that are no longer usable, for example because a node lost its address."""
    return tuple(
        Finding(
            Severity.ERROR,
            "link-unusable",
            f"{link.network} was chosen as a link but is not usable: {link.reason}.",
            place=str(link.network),
            why="corosync would start, but this link would stay down.",
            evidence=tuple(Evidence(f"{end.interface} {end.address} {end.state}", end.node) for end in link.endpoints),
            remedies=(
                Remedy("choose other links", manual="Alternatively, give every node an address in this network."),
            ),
            basis=SEEN,
        )
        for link in proposals
        if link.network in chosen and not link.usable
    )


def old_release_findings(state: WorkflowState) -> tuple[Finding, ...]:
    """Return an error if no corosync.conf for 1.x or 2.x can describe the selected links of a new cluster."""
    links = tuple(state.selected_links.values())
    if state.conf is not None or not links or release_for(state.facts, state.cluster.install).grammar >= 3:
        return ()
    try:
        conf_from_links(state.cluster, links, state.facts)
    except UsageError as error:
        remedy = Remedy("choose other links", manual="Choose other links, or a newer corosync in the Software step.")
        return (Finding(Severity.ERROR, "link-unusable", error.what, remedies=(remedy,), basis=SEEN),)
    return ()


def validate_link_input(state: WorkflowState, text: str) -> tuple[IpNetwork, str]:
    """Validate the operator's input for an additional link. Return the link's network and a message to display.

    The input is a network, such as "10.0.0.0/24", or an address in a known network. Raises UsageError if it cannot be
    used as a link.
    """
    network = _typed_network(state.known_links, text)
    if network is None:
        what = f"{text} is not a network. Use the form 10.0.0.0/24." if text else "Enter the network of the link."
        raise UsageError(what, changed="")
    link = evaluate_network(state.facts, network)
    selected = state.selected_links
    for number, used in selected.items():
        if used.network == network:
            raise UsageError(f"{network} is already link {number}.", changed="")
    if not link.usable:
        raise UsageError(f"{network} cannot be a link: {link.reason}.", changed="")
    beside = "; ".join(dict.fromkeys(why for used in selected.values() if (why := why_not_redundant(link, used))))
    notes = "; ".join(filter(None, (beside, *link.notes)))
    message = f"{network} reaches every node."
    return network, f"{message} Note: {notes}." if notes else message


def _typed_network(proposals: Sequence[LinkProposal], text: str) -> IpNetwork | None:
    """Parse the network that the operator typed. For a plain address, use the smallest known network containing it."""
    try:
        if "/" in text:
            return ip_network(text, strict=False)
        address = ip_address(text)
    except ValueError:
        return None
    known = [proposal.network for proposal in proposals if address in proposal.network]
    return max(known, key=lambda network: network.prefixlen, default=None)


def conf_from_links(cluster: Cluster, links: Sequence[LinkProposal], facts: Mapping[str, NodeFacts]) -> bytes:
    """Return a new corosync.conf for these links. Nodes are numbered from 1 in the order of cluster.toml.

    Raises UsageError if there are no links, or if a node has no address on one of them.
    """
    if not links:
        raise UsageError(
            "No network is shared by all nodes.",
            next_step="Give the nodes addresses in one subnet, then connect to them again.",
        )
    addresses = [link.addresses() for link in links]
    for node in cluster.nodes:
        for link, ends in zip(links, addresses, strict=True):
            if node.name not in ends:
                raise UsageError(f"{node.name} has no address in {link.network}.", next_step="Choose another link.")
    nodes = tuple(
        NodeSpec(node.name, number, tuple(ends[node.name] for ends in addresses))
        for number, node in enumerate(cluster.nodes, 1)
    )
    release = release_for(facts, cluster.install)
    networks = tuple(link.bindnetaddr for link in links)
    if release.grammar == 1 and "" in networks:
        link = links[networks.index("")]
        raise UsageError(
            f"No single bindnetaddr makes corosync {release} bind to these addresses of {link.network} on every node.",
            next_step="Choose another link, or use a newer corosync, which is configured with explicit addresses.",
        )
    cloud = next((node.cloud.provider for node in facts.values() if node.cloud is not None), "")
    return generate_conf(ClusterSpec(cluster.name, nodes, release=release, networks=networks, cloud=cloud))


def conf_with_links(state: WorkflowState) -> bytes:
    """Return corosync.conf with the selected links, leaving the rest of the file unchanged.

    Raises RefusedError if the file has no nodelist or lists an unknown node, or if corosync would reject the result.
    """
    return _with_links(state, state.selected_links)


def _with_links(state: WorkflowState, wanted: Mapping[int, LinkProposal]) -> bytes:
    present = state.conf_links
    conf = state.conf or b""
    if wanted == present:
        return conf
    document = parse(conf)
    nodes = conf_nodes(document)
    if {link for node in nodes for link in node.addresses} != set(present) or not nodes:
        raise _cannot_change_links(
            "its nodelist does not specify the node addresses" if nodes else "it has no nodelist"
        )
    addresses = []
    unames = []
    for node in nodes:
        known = node_of(pacemaker_name(node), node.addresses, state.facts)
        own = {}
        for number, link in wanted.items():
            if present.get(number) == link:
                own.update({number: node.addresses[number]} if number in node.addresses else {})
            elif known not in link.addresses():
                raise _cannot_change_links(f"{node.label} has no known address in {link.network}")
            else:
                own[number] = link.addresses()[known]
        addresses.append(own)
        unames.append(state.facts[known].hostname if known else "")
    edited = edit.set_links(document, addresses).document
    # Pacemaker names a node without a `name` by its first address, which may change here. Several links need names.
    names = list(map(pacemaker_name, nodes, unames, strict=False))
    new_names = list(map(pacemaker_name, conf_nodes(edited), unames, strict=False))
    gets_several_links = len(present) <= 1 < len(wanted)
    if names != new_names or gets_several_links:
        edited = edit.name_nodes(edited, names).document
    release = release_for(state.facts, state.cluster.install)
    before = {item.code for item in refusals(document, release)}
    refused = next((item for item in refusals(edited, release) if item.code not in before), None)
    if refused is not None:
        raise _cannot_change_links(f"corosync {release} would reject the result ({refused.message.rstrip('.')})")
    return edited.data


def _cannot_change_links(why: str) -> RefusedError:
    """Return the error to raise when the links in corosync.conf cannot be changed."""
    return RefusedError(
        f"The links in this corosync.conf cannot be changed because {why}.",
        next_step=(
            "Edit corosync.conf; in corosync 3, several links need `transport: knet`. Or press `W` on the "
            "Configuration screen to generate a new file from the links and see which settings would be lost."
        ),
    )


def proposed_conf(state: WorkflowState, *, from_scratch: bool = False) -> bytes:
    """Return corosync.conf with the selected links. Generate a new file if none exists or `from_scratch` is True."""
    if from_scratch or state.conf is None:
        return conf_from_links(state.cluster, tuple(state.selected_links.values()), state.facts)
    return conf_with_links(state)
