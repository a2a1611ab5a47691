"""The rules of Proxmox VE's own corosync.conf parser, which is stricter than corosync's.

They follow `parse_conf` and `verify_conf` in Corosync.pm, and `cluster_config_version` in cfs-utils.c (pve-cluster
9.1). If a file breaks them, corosync runs, but pvecm and the web interface fail or rewrite the file incorrectly.
"""

import re
from collections.abc import Iterable, Iterator

from corotui.conf.constants import MAX_LINKS
from corotui.conf.diagnostic import Diagnostic, Fix, Place, remove_line
from corotui.conf.document import Document, Section, conf_nodes, config_version
from corotui.conf.syntax import ConfLine, TextEdit, to_display
from corotui.patterns import regex

_REPEATABLE = ("node", "interface")
_WORD = regex(r"\S+", re.ASCII)
_VERSION = regex(r"config_version\s*:\s*(\d{1,20})", re.ASCII)
_PVECM_FAILS = "corosync accepts this, but pvecm and the web interface would fail on the file or misread it."


def proxmox_errors(document: Document) -> tuple[Diagnostic, ...]:
    """Return an error for each part of the file that Proxmox VE rejects or reads differently than corosync."""
    return (*_line_errors(document), *_repeated_sections(document), *_link_errors(document), *_version_errors(document))


def _line_errors(document: Document) -> Iterator[Diagnostic]:
    """Report lines that are misread by a parser that cuts each line at # and splits the rest at whitespace."""
    for line in document.lines:
        if line.kind not in ("item", "open") or line.problem:
            continue
        words = _WORD.findall(document.text[line.start : line.end].partition("#")[0])
        expected = [line.key, "{"] if line.kind == "open" else [f"{line.key}:", line.value]
        if words != expected:
            yield _line_error(document, line, expected)


def _line_error(document: Document, line: ConfLine, expected: list[str]) -> Diagnostic:
    place = Place(document, line)
    key = to_display(line.key)
    if line.kind == "item" and not line.value:
        return place.error("proxmox-syntax", f"Proxmox VE requires a value for {key}.", _PVECM_FAILS)
    if any("#" in word or not _WORD.fullmatch(word) for word in expected):
        message = "Proxmox VE cannot read a name or value that contains a space or #."
        return place.error("proxmox-syntax", message, _PVECM_FAILS)
    if line.kind == "open":
        message = f"Proxmox VE requires a space between {key} and the brace."
        spacing = TextEdit(line.key_start + len(line.key), document.text.index("{", line.key_start), " ")
    else:
        message = f"Proxmox VE requires a colon directly after {key}, followed by a space."
        spacing = TextEdit(line.key_start + len(line.key), line.value_start, ": ")
    return place.error("proxmox-syntax", message, _PVECM_FAILS, fix=Fix("correct the spacing", (spacing,)))


def _repeated_sections(document: Document) -> Iterator[Diagnostic]:
    for parent in document.root.walk():
        seen = {line.key for line in parent.options}
        for section in parent.sections:
            if section.name in seen and section.name not in _REPEATABLE:
                message = f"Proxmox VE allows only one {to_display(section.name)} section here."
                why = "corosync accepts this, but pvecm and the web interface would fail. Merge or remove the sections."
                yield Place(document, section.head, "key").error("proxmox-section-repeated", message, why)
            seen.add(section.name)


def _link_number(interface: Section) -> str:
    """Return the link number as text, which is how Proxmox VE compares it. It has no default."""
    line = interface.option("linknumber") or interface.option("ringnumber")
    return line.value if line else ""


def _links_of(node: Section) -> set[int]:
    """Return the links on which a node has an address. Unlike corosync, Proxmox VE also counts linkX_addr."""
    return {link for link in range(MAX_LINKS) if node.option(f"ring{link}_addr") or node.option(f"link{link}_addr")}


def links_without_interface(document: Document) -> list[int]:
    """Return the links that lack an `interface` section; empty if the file has no such section at all."""
    numbers = {_link_number(section) for section in document.sections("totem.interface")}
    used = {link for node in document.sections("nodelist.node") for link in _links_of(node)}
    return sorted(link for link in used if str(link) not in numbers) if numbers else []


def interface_edits(document: Document, links: Iterable[int]) -> tuple[TextEdit, ...]:
    """Return the edit that adds an `interface` section for each link, in the style of the file's last such section.

    Returns no edit unless that section is complete and has a linknumber. A section for corosync 2 needs more options.
    """
    sections = document.sections("totem.interface")
    number = sections[-1].option("linknumber") if sections else None
    end = sections[-1].end if sections else None
    if number is None or end is None:
        return ()
    head = sections[-1].head
    outer = document.text[head.start : head.key_start]
    inner = document.text[number.start : number.key_start]
    newline = "\r\n" if document.text[head.start : head.next_start].endswith("\r\n") else "\n"
    text = "".join(
        f"{outer}interface {{{newline}{inner}linknumber: {link}{newline}{outer}}}{newline}" for link in links
    )
    return (TextEdit(end.next_start, end.next_start, text),) if text else ()


def _link_errors(document: Document) -> Iterator[Diagnostic]:
    interfaces = document.sections("totem.interface")
    why = "corosync accepts this, but `pvecm add` would refuse every new node."
    is_numbered = all(map(_link_number, interfaces))
    for link in links_without_interface(document):
        edits = interface_edits(document, [link]) if is_numbered else ()
        fix = Fix(f"add an interface section for link {link}", edits) if edits else None
        message = f"Proxmox VE requires an interface section with linknumber: {link}."
        yield Place(document, interfaces[-1].head, "key").error("proxmox-interface", message, why, fix=fix)
    nodes = conf_nodes(document)
    links = [_links_of(section) for section in document.sections("nodelist.node")]
    declared = {_link_number(section) for section in interfaces}
    for link in range(MAX_LINKS):
        lacking = [node for node in nodes if link not in links[node.position]]
        is_required = str(link) in declared if interfaces else len(lacking) < len(nodes)
        if lacking and is_required:
            message = f"Proxmox VE requires ring{link}_addr for every node, but {lacking[0].label} has none."
            yield Place(document, lacking[0].line).error("proxmox-link", message, why)


def _version_errors(document: Document) -> Iterator[Diagnostic]:
    version = config_version(document)
    if not version:
        totem = document.sections("totem")
        why = "Without it, pmxcfs does not copy the file from /etc/pve to /etc/corosync."
        place = Place(document, totem[0].head if totem else 0, "key")
        yield place.error("proxmox-version", "Proxmox VE requires a config_version greater than 0.", why)
        return
    first = _VERSION.search(document.text)
    if first is None:
        return
    line = document.lines[document.text.count("\n", 0, first.start())]
    # Even an equal number is wrong here, because it stays the same when the option is increased.
    if line != document.options_by_key["totem.config_version"]:
        message = f"pmxcfs reads the config_version from this line, instead of using {version}."
        why = "pmxcfs uses the first config_version in the file, even in a comment, to decide which copy is newer."
        fix = remove_line(line) if line.kind == "comment" else None
        yield Place(document, line).error("proxmox-version", message, why, fix=fix)
