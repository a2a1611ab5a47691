"""Adjust the options of corosync.conf that depend on its transport."""

import zlib
from collections.abc import Sequence
from dataclasses import field
from ipaddress import ip_network

from corotui.classes import dataclass
from corotui.conf import edit, options
from corotui.conf.convert import complete_nodes
from corotui.conf.document import Document, cluster_name, conf_nodes, member_addresses, option_value
from corotui.conf.effects import conf_links, effective_ip_version, effective_transport, is_encrypted, new_ring_port
from corotui.conf.generate import AUTHKEY_COMMENT, ClusterSpec
from corotui.conf.host import parse_address
from corotui.conf.version import Version


@dataclass(slots=True)
class Rewrite:
    """A corosync.conf that is being changed in several places, with the consequences."""

    document: Document
    cluster: ClusterSpec
    """The cluster that the file is for. It supplies what the file lacks, and has no nodes if they are unknown."""
    losses: list[str] = field(default_factory=list)
    """One sentence for each ability that the cluster loses."""
    notes: list[str] = field(default_factory=list)
    """One sentence for each other change that the operator should know."""
    removed: list[str] = field(default_factory=list)
    """The names of the removed options and sections."""

    @property
    def release(self) -> Version:
        return self.cluster.release

    @property
    def transport(self) -> str:
        return effective_transport(self.document.cmap(self.release), self.release)

    @property
    def links(self) -> list[int]:
        return [link.number for link in conf_links(self.document.cmap(self.release), self.release)]

    @property
    def names(self) -> dict[str, str]:
        """The name of the cluster's node for each address."""
        return {address: node.name for node in self.cluster.nodes for address in node.addresses}

    def value(self, key: str) -> str | None:
        """Return the value of a cmap key, or None."""
        entry = self.document.cmap(self.release).entries.get(key)
        return None if entry is None else str(entry.value)

    def set(self, key: str, value: str) -> None:
        """Set an option by its cmap key."""
        self.document = edit.set_key(self.document, key, value, self.release).document

    def set_default(self, key: str, value: str) -> None:
        """Set an option unless the file sets it."""
        if self.value(key) is None:
            self.set(key, value)

    def remove(self, path: str) -> None:
        """Remove all options or sections with this path."""
        document = edit.remove_sections(edit.remove_option(self.document, path).document, path).document
        if document != self.document:
            self.removed.append(path.rpartition(".")[2])
        self.document = document

    def keep_links(self, count: int) -> None:
        """Remove all but the first `count` links, and number those from 0, as udp and udpu require."""
        nodes = conf_nodes(self.document)
        links = sorted({link for node in nodes for link in node.addresses})
        kept = links[:count]
        for link in links[count:]:
            result = ", so the cluster has no redundant link" if count == 1 and link == links[-1] else ""
            self.losses.append(f"Link {link} will be removed{result}.")
        if links != list(range(len(kept))):
            addresses = [
                {new: node.addresses[old] for new, old in enumerate(kept) if old in node.addresses} for node in nodes
            ]
            self.document = edit.set_links(self.document, addresses).document


def adjust_to_transport(rewrite: Rewrite) -> None:
    """Make all other options fit the file's transport. Raises UsageError if the file cannot be edited."""
    transport = rewrite.transport
    if transport == "knet":
        rewrite.document = complete_nodes(rewrite.document, {})  # a new name would rename the node in Pacemaker
        enable_encryption(rewrite)
    elif rewrite.release.grammar >= 3:
        _disable_encryption(rewrite)
        rewrite.keep_links(1)
    elif transport == "udpu":
        _list_members(rewrite)
    if transport == "udp":
        _set_multicast(rewrite)
    if _is_ipv6(rewrite, 0) and effective_ip_version(rewrite.document.cmap(rewrite.release), rewrite.release) == "ipv4":
        rewrite.set("totem.ip_version", "ipv6")
    _remove_unused(rewrite)


def enable_encryption(rewrite: Rewrite) -> None:
    """Set a cipher and a hash, unless the file has either."""
    if not is_encrypted(rewrite.document.cmap(rewrite.release), rewrite.release):
        rewrite.remove("totem.secauth")
        rewrite.set("totem.crypto_cipher", "aes256")
        rewrite.set("totem.crypto_hash", "sha256")
        rewrite.notes.append("Encryption will be turned on.")


def _disable_encryption(rewrite: Rewrite) -> None:
    document = rewrite.document
    if not is_encrypted(document.cmap(rewrite.release), rewrite.release):
        return
    # The existing lines change in one edit, because each edit parses the file again.
    comments = [line for line in document.lines if line.kind == "comment"]
    edits = [line.without() for line in comments if document.line_text(line.number).strip() == AUTHKEY_COMMENT]
    settings = (document.options_by_key.get(key) for key in ("totem.crypto_cipher", "totem.crypto_hash"))
    edits += [line.with_value("none") for line in settings if line is not None]
    rewrite.document = edit.splice(document, edits).document
    rewrite.remove("totem.secauth")
    rewrite.set("totem.crypto_cipher", "none")
    rewrite.set("totem.crypto_hash", "none")
    rewrite.losses.append("Encryption will be turned off, so anyone on the network can read the traffic and join.")


def _list_members(rewrite: Rewrite) -> None:
    """List the cluster's nodes in a file that lists none, because udpu sends to each address."""
    if conf_nodes(rewrite.document) or any(member_addresses(rewrite.document)):
        return
    for link in rewrite.links:
        addresses = _addresses_in(rewrite.cluster, rewrite.value(f"totem.interface.{link}.bindnetaddr") or "")
        rewrite.document = edit.add_members(rewrite.document, link, addresses).document
    rewrite.notes.append("The nodes of this cluster will be listed as members.")


def _addresses_in(cluster: ClusterSpec, bindnetaddr: str) -> Sequence[str]:
    for link, network in enumerate(cluster.networks):
        if network and str(ip_network(network, strict=False).network_address) == bindnetaddr:
            return [node.addresses[link] for node in cluster.nodes]
    raise edit.edit_error(f"The addresses of the nodes in {bindnetaddr} are not known", "")


def _set_multicast(rewrite: Rewrite) -> None:
    """Give each link a multicast address, unless corosync derives it from cluster_name."""
    document = rewrite.document
    is_derived = rewrite.release.grammar > 1 and cluster_name(document) is not None
    if is_derived or option_value(document, "totem.interface.broadcast") == "yes":
        return
    for link in rewrite.links:
        key = f"totem.interface.{link}.mcastaddr"
        if rewrite.value(key) is not None:
            continue
        # Two clusters in one network must not share a group.
        group = (zlib.crc32(rewrite.cluster.cluster_name.encode()) + link) % 0x10000
        address = f"ff15::{group:x}" if _is_ipv6(rewrite, link) else f"239.192.{group // 256}.{group % 256}"
        rewrite.set(key, address)
        if rewrite.release.grammar == 1:
            rewrite.set_default(f"totem.interface.{link}.mcastport", str(new_ring_port(link, 1)))
        rewrite.notes.append(f"Link {link} will use the multicast address {address}.")


def _is_ipv6(rewrite: Rewrite, link: int) -> bool:
    text = rewrite.value(f"nodelist.node.0.ring{link}_addr") or rewrite.value(f"totem.interface.{link}.bindnetaddr")
    address = parse_address(text or "")
    return address is not None and address.version == 6


def _remove_unused(rewrite: Rewrite) -> None:
    transport = rewrite.transport
    if transport == "udp":
        rewrite.remove("totem.interface.member")
    for key in rewrite.document.options_by_key:
        option = options.find(key)
        if option is None or option.name == "memberaddr":  # with knet, the members may be the only list of the nodes
            continue
        if option.transports and transport not in option.transports:
            rewrite.remove(key)
