"""Adds and removes a node in a file of corosync 1.x, which lists the addresses in each `interface` section."""

from collections.abc import Collection, Sequence

from corotui.conf.document import Document, Section, member_addresses
from corotui.conf.edit import EditResult, add_members, edit_error, link_of, section_span, splice
from corotui.conf.host import address_problem
from corotui.conf.syntax import TextEdit


def add_member(document: Document, addresses: Sequence[str]) -> EditResult:
    """Add a node with one address for each ring, ring 0 first. Raises UsageError."""
    links = sorted(map(link_of, document.sections("totem.interface")))
    if len(addresses) != len(links):
        raise edit_error(f"A node needs one address per ring ({len(links)} in total)", "Use --address for each ring.")
    taken = {address for ring in member_addresses(document) for address in ring}
    for link, address in zip(links, addresses, strict=True):
        if fault := address_problem(address):
            raise edit_error(f"{address} {fault}", "Specify the node's address on that ring.")
        if address in taken:
            raise edit_error(f"The address {address} is already a member", "Choose a different value.")
        document = add_members(document, link, [address]).document
    return EditResult(document)


def remove_member(document: Document, own: Collection[str]) -> EditResult:
    """Remove the node that has these addresses. Raises UsageError unless each ring lists exactly one of them."""
    edits = []
    for interface in document.sections("totem.interface"):
        members = [section for section in interface.sections if section.name == "member"]
        found = [member for member in members if _address_of(member) in own]
        if len(found) != 1:
            what = f"Ring {link_of(interface)} has {len(found)} members with an address of this node"
            raise edit_error(what, "Delete the node from corosync.conf and cluster.toml, and run `corotui apply`.")
        if len(members) == 1:
            raise edit_error("The only member cannot be removed", "Add another node first.")
        edits.append(TextEdit(*section_span(found[0]), ""))
    return splice(document, edits)


def _address_of(member: Section) -> str:
    line = member.option("memberaddr")
    return "" if line is None else line.value
