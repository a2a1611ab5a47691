"""Convert a corosync.conf of any release for the release and the nodes of a cluster."""

from collections.abc import Sequence
from ipaddress import ip_network

from corotui.conf import edit, options
from corotui.conf.convert import append_nodelist, convert, member_nodes
from corotui.conf.document import conf_nodes, member_addresses, option_value, ring_addresses
from corotui.conf.effects import is_encrypted, new_ring_port
from corotui.conf.generate import NodeSpec
from corotui.conf.host import parse_address
from corotui.conf.transport import Rewrite, adjust_to_transport, enable_encryption
from corotui.conf.version import Version

_MAX_RINGS = 2


def retarget(rewrite: Rewrite, source: Version) -> None:
    """Convert a file that was written for `source`. Raises UsageError if the file cannot be converted."""
    was_encrypted = is_encrypted(rewrite.document.cmap(source), source)
    nodes = _replace_foreign_nodes(rewrite)
    if rewrite.release.grammar >= 3:
        _convert_for_3(rewrite, nodes)
    else:
        _convert_for_older(rewrite, source, nodes, was_encrypted=was_encrypted)
    rewrite.set_default("totem.version", "2")
    # The list of removed options can include secauth or crypto_cipher, which the other one replaces.
    if was_encrypted and is_encrypted(rewrite.document.cmap(rewrite.release), rewrite.release):
        rewrite.notes.append("Encryption will stay on.")
    if rewrite.release.grammar > 1:
        rewrite.set_default("totem.cluster_name", rewrite.cluster.cluster_name)
        if nodes or source.grammar == 1:
            rewrite.document = edit.with_two_node(rewrite.document)


def _replace_foreign_nodes(rewrite: Rewrite) -> Sequence[NodeSpec]:
    """Return the cluster's nodes if the file lists none of them, and remove the file's nodes. Otherwise return ()."""
    document = rewrite.document
    listed = [*ring_addresses(document), *(address for ring in member_addresses(document) for address in ring)]
    # A host name may belong to one of the nodes.
    is_own = any(address in rewrite.names or parse_address(address) is None for address in listed)
    if listed and (is_own or not rewrite.cluster.nodes):
        return ()
    if not rewrite.cluster.nodes:
        raise edit.edit_error("The file lists no nodes, and no links are chosen in the Network step", "")
    for path in ("nodelist", "totem.interface"):
        rewrite.document = edit.remove_sections(rewrite.document, path).document
    rewrite.remove("quorum.expected_votes")
    rewrite.losses.append("The file's addresses and ports will be replaced by the nodes and links of this cluster.")
    if document.sections("nodelist"):  # `convert` recognizes 2.x by its nodelist
        rewrite.document = append_nodelist(rewrite.document, rewrite.cluster.nodes)
    return rewrite.cluster.nodes


def _convert_for_3(rewrite: Rewrite, nodes: Sequence[NodeSpec]) -> None:
    before = rewrite.document
    missing = () if conf_nodes(before) else nodes
    conversion = convert(before, release=rewrite.release, names=rewrite.names, nodes=missing)
    rewrite.document = conversion.document
    for entry in conversion.report:
        if entry.what == "dropped" and entry.line:
            rewrite.removed.append(before.lines[entry.line - 1].key)
    rewrite.set("totem.transport", "knet")
    rewrite.notes.append("The transport will be knet.")
    if rewrite.release.enforces_encryption:
        enable_encryption(rewrite)


def _convert_for_older(rewrite: Rewrite, source: Version, nodes: Sequence[NodeSpec], *, was_encrypted: bool) -> None:
    if source.grammar >= 3:
        _replace_knet(rewrite)
    if rewrite.release.grammar == 2 and not conf_nodes(rewrite.document):
        _members_to_nodelist(rewrite, nodes)
    if conf_nodes(rewrite.document):
        rewrite.keep_links(_MAX_RINGS)
    if rewrite.release.grammar == 1:
        _nodelist_to_members(rewrite, nodes)
    if len(rewrite.links) > 1 and rewrite.value("totem.rrp_mode") not in ("active", "passive"):
        rewrite.set("totem.rrp_mode", "passive")
    _remove_unknown(rewrite)
    if rewrite.value("totem.crypto_cipher") is None:
        rewrite.set("totem.secauth", "on" if was_encrypted else "off")
    adjust_to_transport(rewrite)


def _replace_knet(rewrite: Rewrite) -> None:
    document = rewrite.document
    old_names = {"linknumber": "ringnumber", "link_mode": "rrp_mode"}
    renamed = [line.with_key(old_names[line.key]) for line in document.lines if line.key in old_names]
    rewrite.document = edit.splice(document, renamed).document
    if option_value(document, "totem.link_mode") == "rr":
        rewrite.document = edit.set_option(rewrite.document, "totem.rrp_mode", "passive").document
    if option_value(document, "totem.ip_version") in ("ipv4-6", "ipv6-4"):
        rewrite.remove("totem.ip_version")
    if option_value(document, "totem.transport") in (None, "knet"):
        rewrite.document = edit.set_option(rewrite.document, "totem.transport", "udpu").document
        rewrite.notes.append("The transport will be udpu, because knet needs corosync 3.")


def _members_to_nodelist(rewrite: Rewrite, nodes: Sequence[NodeSpec]) -> None:
    nodes = nodes or member_nodes(rewrite.document, rewrite.names)
    rewrite.remove("totem.interface.member")
    rewrite.remove("totem.interface.bindnetaddr")
    rewrite.document = append_nodelist(rewrite.document, nodes)
    rewrite.set_default("quorum.provider", "corosync_votequorum")
    rewrite.notes.append("A nodelist and votequorum will be added.")


def _nodelist_to_members(rewrite: Rewrite, nodes: Sequence[NodeSpec]) -> None:
    listed = [node.addresses for node in conf_nodes(rewrite.document)]
    listed = listed or [dict(enumerate(node.addresses[:_MAX_RINGS])) for node in nodes]
    if not listed:
        return
    for path in ("nodelist", "totem.interface.member"):
        rewrite.document = edit.remove_sections(rewrite.document, path).document
    for link in sorted(listed[0]):
        addresses = [node[link] for node in listed if link in node]
        rewrite.set(f"totem.interface.{link}.bindnetaddr", _bindnetaddr(rewrite, addresses))
        rewrite.set_default(f"totem.interface.{link}.mcastport", str(new_ring_port(link, 1)))
        rewrite.document = edit.add_members(rewrite.document, link, addresses).document
    if rewrite.document.sections("quorum"):
        rewrite.document = edit.remove_sections(rewrite.document, "quorum").document
        rewrite.losses.append("The node names and the quorum section will be removed, so corosync counts no votes.")


def _bindnetaddr(rewrite: Rewrite, addresses: Sequence[str]) -> str:
    for link, network in enumerate(rewrite.cluster.networks):
        is_same_link = any(node.addresses[link] in addresses for node in rewrite.cluster.nodes)
        if is_same_link and network and ip_network(network, strict=False).version == 4:
            return str(ip_network(network, strict=False).network_address)
    raise edit.edit_error(f"corosync 1.x needs one IPv4 subnet for each link, and none is known for {addresses[0]}", "")


def _remove_unknown(rewrite: Rewrite) -> None:
    """Remove what only other releases read. A misspelled name stays, so that it is still reported."""
    for section in rewrite.document.root.walk():
        if section.path in options.all_sections() and not options.is_section_known(section.path, rewrite.release):
            rewrite.remove(section.path)
    for key in rewrite.document.options_by_key:
        option = options.find(key)
        if option is not None and not option.is_known(rewrite.release):
            rewrite.remove(key)
