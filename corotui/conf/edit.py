"""Edit a corosync.conf while preserving all unrelated bytes. New lines match the style of the surrounding lines.

An edit raises UsageError if a section is unclosed or written on one line, or if a value would break its line.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.conf.check import diagnose_damage
from corotui.conf.cmap import leading_integer
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Fix
from corotui.conf.document import (
    RING_ADDRESS,
    ConfNode,
    Document,
    Section,
    conf_nodes,
    config_version,
    option_value,
    parse,
)
from corotui.conf.generate import TWO_NODE_COMMENT
from corotui.conf.host import address_problem
from corotui.conf.proxmox import looks_like_proxmox
from corotui.conf.proxmox_grammar import interface_edits, links_without_interface
from corotui.conf.syntax import MAX_LINE_LENGTH, ConfLine, TextEdit, to_display, to_latin1, to_utf8
from corotui.conf.version import Version
from corotui.errors import UsageError
from corotui.patterns import regex


@dataclass(frozen=True, slots=True)
class EditResult:
    """The result of editing corosync.conf."""

    document: Document
    """The edited corosync.conf."""
    notes: tuple[str, ...] = ()
    """Messages for the operator about other changes that the edit required, or about steps that remain to be taken."""


def splice(document: Document, edits: Iterable[TextEdit]) -> EditResult:
    """Apply text edits to the document. All other bytes are preserved."""
    ordered = tuple(sorted(edits, key=lambda edit: (edit.start, edit.end)))
    return EditResult(parse(Fix("", ordered).apply(document.data)))


def edit_error(what: str, next_step: str) -> UsageError:
    """Return the error for an edit that cannot be made."""
    return UsageError(what, next_step=next_step)


def _checked(text: str, what: str = "A value") -> str:
    """Return the text if it can be written to corosync.conf as a name or value. Raise UsageError otherwise."""
    if any(character in text for character in "{\n\r\0"):
        raise edit_error(f"{what} cannot contain an opening brace or a line break", "Remove that character.")
    if text != text.strip(" \t"):
        raise edit_error(f"{what} cannot begin or end with whitespace", "Remove the whitespace.")
    return text


# Formatting style of the file.


def line_ending(document: Document) -> str:
    """Return the line ending of the file's first line."""
    first = document.text.find("\n")
    return "\r\n" if first > 0 and document.text[first - 1] == "\r" else "\n"


def format_line(document: Document, indent: str, key: str, value: str) -> str:
    """Return a new option line with the file's line ending."""
    out = f"{indent}{key}: {value}".rstrip()
    if len(to_latin1(out)) > MAX_LINE_LENGTH:
        raise edit_error(
            f"The line for {key} would exceed corosync's limit of {MAX_LINE_LENGTH} bytes", "Use a shorter value."
        )
    return out + line_ending(document)


def indent_of(document: Document, line: ConfLine) -> str:
    """Return the indentation of a line."""
    return document.text[line.start : line.key_start] if line.key_start else ""


def indent_unit(document: Document) -> str:
    """Return one level of indentation, taken from the first indented line. The default is four spaces."""
    indents = (indent_of(document, line) for line in document.lines if line.kind in ("item", "open"))
    first = next(filter(None, indents), "    ")
    return "\t" if first[0] == "\t" else first


def _newline_before(document: Document, offset: int) -> str:
    """Return a line ending if the text before the offset lacks one, otherwise ""."""
    return line_ending(document) if offset and document.text[offset - 1] != "\n" else ""


def section_span(section: Section) -> tuple[int, int]:
    """Return the start and end offsets of a section, including its braces."""
    _reject_one_line_section(section)
    if section.end is None:
        raise edit_error(f"The section at line {section.head.number} is not closed", "Add the closing brace first.")
    return section.head.start, section.end.next_start


def _reject_one_line_section(section: Section) -> None:
    """Raise UsageError if the section is written on one line."""
    if section.end is section.head:
        number = section.head.number
        raise edit_error(
            f"The section at line {number} is written on one line",
            "Put each brace and option on a separate line first.",
        )


# Options and sections.


def set_option(document: Document, key: str, value: str) -> EditResult:
    """Set an option such as `"totem.token"`.

    An existing line is changed in place. Otherwise a line is added after the last option of the section, and the
    section is created if it is missing.
    """
    line = document.options_by_key.get(key)
    value = _checked(value)
    path, _, name = key.rpartition(".")
    sections = document.sections(path)
    if line is not None and line.value:
        edit = line.with_value(value)
    elif line is not None:
        colon = document.text.index(":", line.key_start + len(line.key))
        edit = TextEdit(colon + 1, line.end - (document.text[line.end - 1 : line.end] == "\r"), f" {value}")
    elif sections:
        edit = _new_options(document, sections[-1], {name: value})
    else:
        edit = _new_section(document, path, {name: value})
    return splice(document, [edit])


def _new_options(
    document: Document, section: Section, values: Mapping[str, str], after: ConfLine | None = None
) -> TextEdit:
    """Return an edit that adds options to a section, after the line `after` or after the last option."""
    _reject_one_line_section(section)
    last = after or (section.options[-1] if section.options else section.head)
    indent = indent_of(document, last)
    if last is section.head and last.number:
        indent += indent_unit(document)
    text = "".join(format_line(document, indent, name, _checked(value)) for name, value in values.items())
    return TextEdit(last.next_start, last.next_start, _newline_before(document, last.next_start) + text)


def _new_section(document: Document, path: str, values: Mapping[str, str]) -> TextEdit:
    """Return an edit that adds a section and any missing parent sections."""
    outer, _, last = path.rpartition(".")
    names = [last]
    while outer and not document.sections(outer):
        outer, _, last = outer.rpartition(".")
        names.insert(0, last)
    unit = indent_unit(document)
    end = line_ending(document)
    if outer:
        parent = document.sections(outer)[-1]
        section_span(parent)  # raises UsageError if the section is not closed
        offset = (parent.end or parent.head).start
        indent = indent_of(document, parent.head) + unit
        text = ""
    else:
        for other in document.root.sections:
            section_span(other)  # otherwise the new section would end up inside the unclosed section
        offset = len(document.text)
        indent = ""
        text = _newline_before(document, offset) + (end if offset else "")
    for depth, section in enumerate(names):
        text += f"{indent}{unit * depth}{section} {{{end}"
    for name, value in values.items():
        text += format_line(document, indent + unit * len(names), name, _checked(value))
    for depth in reversed(range(len(names))):
        text += f"{indent}{unit * depth}}}{end}"
    return TextEdit(offset, offset, text)


def remove_option(document: Document, key: str) -> EditResult:
    """Remove every line that sets an option such as "quorum.two_node". Does nothing if the option is not set."""
    path, _, name = key.rpartition(".")
    sections = document.sections(path)
    return splice(document, [line.without() for section in sections for line in section.options if line.key == name])


def remove_sections(document: Document, path: str) -> EditResult:
    """Remove every section with a path such as "quorum.device", including its content."""
    return splice(document, [TextEdit(*section_span(section), "") for section in document.sections(path)])


# Edits by cmap key. Such a key includes the number of the link or node, or the name of the subsystem.

_MAP_KEY = regex(r"(totem\.interface|nodelist\.node|logging\.logger_subsys)\.([^.]+)\.([^.]+)")


def set_key(document: Document, key: str, value: str, release: Version = DEFAULT_RELEASE) -> EditResult:
    """Set an option by its cmap key in this release, such as `"totem.interface.1.mcastport"`.

    The line with the effective value is changed. If there is no such line, it is added, with its section if necessary.
    In a file of Proxmox VE, a change of a link also adds the `interface` sections that Proxmox VE requires.
    """
    result = _set_key(document, key, value, release)
    is_about_link = key.startswith("totem.interface.") or RING_ADDRESS.fullmatch(key.rpartition(".")[2])
    if is_about_link and looks_like_proxmox(result.document):
        return _with_interfaces(result.document, links_without_interface(result.document))
    return result


def _set_key(document: Document, key: str, value: str, release: Version) -> EditResult:
    entry = document.cmap(release).entries.get(key)
    match = _MAP_KEY.fullmatch(key)
    if entry is not None:
        line = document.lines[entry.line - 1]
        if line.key != key.rpartition(".")[2]:
            raise edit_error(f"{key} is not the name of an option", f"Edit line {line.number} manually.")
        return splice(document, [line.with_value(_checked(value))])
    if match is None:
        return set_option(document, key, value)
    path, identifier, name = match.groups()
    sections = document.sections(path)
    if path == "nodelist.node":
        if not identifier.isdecimal() or int(identifier) >= len(sections):
            raise edit_error(f"The nodelist has no node {identifier}", "Node positions start at 0.")
        return splice(document, [_new_options(document, sections[int(identifier)], {name: value})])
    link_label = "linknumber" if release.grammar >= 3 else "ringnumber"
    label = link_label if path == "totem.interface" else "subsys"
    for section in sections:
        line_of_label = section.option(label)
        if identifier == (line_of_label.value if line_of_label else "0"):
            return splice(document, [_new_options(document, section, {name: value})])
    return splice(document, [_new_section(document, path, {label: identifier, name: value})])


def unset_key(document: Document, key: str, release: Version = DEFAULT_RELEASE) -> EditResult:
    """Remove every line that sets the option with this cmap key."""
    result = EditResult(document)
    while entry := result.document.cmap(release).entries.get(key):
        result = splice(result.document, [result.document.lines[entry.line - 1].without()])
    return result


# Links.


def set_links(document: Document, addresses: Sequence[Mapping[int, str]]) -> EditResult:
    """Set the addresses of all nodes.

    `addresses` has one mapping from link to address for each node, in nodelist order. The `interface` sections of links
    that are no longer used are removed, because corosync rejects a link without an address. If the file has `interface`
    sections, each new link gets one, because Proxmox VE requires them for all links or for none.
    """
    edits: list[TextEdit] = []
    previous: set[int] = set()
    for section, wanted in zip(document.sections("nodelist.node"), addresses, strict=True):
        present = {int(ring[1]): line for line in section.options if (ring := RING_ADDRESS.fullmatch(line.key))}
        previous |= present.keys()
        edits += [
            present[link].with_value(_checked(address, "An address"))
            for link, address in wanted.items()
            if link in present and to_display(present[link].value) != address
        ]
        new = {f"ring{link}_addr": address for link, address in sorted(wanted.items()) if link not in present}
        if new:
            edits.append(_new_options(document, section, new, after=max(present.values(), default=None)))
    links = {link for wanted in addresses for link in wanted}
    edited = splice(document, edits).document
    missing = links_without_interface(edited)
    if not looks_like_proxmox(document):
        missing = [link for link in missing if link not in previous]
    return remove_links(_with_interfaces(edited, missing).document, previous - links)


def set_addresses(document: Document, addresses: Mapping[tuple[str, int], str]) -> EditResult:
    """Replace some addresses, which are given by the node's name and the link."""
    complete = []
    for node in conf_nodes(document):
        own = {link: addresses.get((node.name, link), old) for link, old in node.addresses.items()}
        complete.append(own)
    return set_links(document, complete)


def _with_interfaces(document: Document, links: Iterable[int]) -> EditResult:
    return splice(document, interface_edits(document, links))


def remove_links(document: Document, links: Collection[int]) -> EditResult:
    """Remove the addresses and `interface` sections of these links."""
    return splice(document, _without_links(document, links))


def _without_links(document: Document, links: Collection[int]) -> Iterator[TextEdit]:
    for section in document.sections("nodelist.node"):
        for line in section.options:
            if (match := RING_ADDRESS.fullmatch(line.key)) and int(match[1]) in links:
                yield line.without()
    for section in document.sections("totem.interface"):
        if link_of(section) in links:
            yield TextEdit(*section_span(section), "")


def link_of(interface: Section) -> int:
    """Return the number of the link or ring that an `interface` section describes."""
    number = interface.option("linknumber") or interface.option("ringnumber")
    return 0 if number is None else leading_integer(number.value)


def add_members(document: Document, link: int, addresses: Sequence[str]) -> EditResult:
    """Add a `member` section for each address to the `interface` section of a link."""
    section = next((section for section in document.sections("totem.interface") if link_of(section) == link), None)
    if section is None or section.end is None:
        raise edit_error(f"Link {link} has no complete interface section", "Add that section first.")
    _reject_one_line_section(section)
    unit = indent_unit(document)
    indent = indent_of(document, section.head) + unit
    end = line_ending(document)
    text = ""
    for address in addresses:
        option = format_line(document, indent + unit, "memberaddr", _checked(address, "An address"))
        text += f"{indent}member {{{end}{option}{indent}}}{end}"
    return splice(document, [TextEdit(section.end.start, section.end.start, text)])


# Nodes, and the settings that depend on the number of nodes.

_TWO_NODE_COMMENTS = (TWO_NODE_COMMENT, "# Either node goes on alone if the other fails; the first start needs both.")
"""The comments that current and earlier versions of corotui write above the two_node option."""


def remove_listed_node(document: Document, node: ConfNode) -> EditResult:
    """Remove a node's section from the nodelist, and update the votes and config_version.

    Raises UsageError if the node is the only node in the nodelist.
    """
    sections = document.sections("nodelist.node")
    if len(sections) < 2:
        raise edit_error("The only node in the nodelist cannot be removed", "Add another node first.")
    return _edit_nodelist(document, [TextEdit(*section_span(sections[node.position]), "")])


def add_listed_node(
    document: Document, name: str, nodeid: int, addresses: Sequence[str], replaced: ConfNode | None = None
) -> EditResult:
    """Append a node with one address per link, and update the votes and config_version.

    If `replaced` is given, the new node reuses that node's section and keeps its other options. Raises UsageError if
    there is no nodelist, or if the name, ID or an address is already in use.
    """
    nodes = conf_nodes(document)
    if not nodes:
        raise edit_error("The file has no nodelist", "Add a nodelist with all nodes first.")
    links = sorted({link for node in nodes for link in node.addresses})
    if len(addresses) != len(links):
        raise edit_error(f"{name} needs one address per link ({len(links)} in total)", "Use --address for each link.")
    for address in addresses:
        if fault := address_problem(address):
            raise edit_error(f"{address} {fault}", "Specify the node's address on that link.")
    for other in (node for node in nodes if node != replaced):
        taken = {address for address in other.addresses.values() if address in addresses}
        if other.name == name or other.nodeid == nodeid or taken:
            if other.name == name:
                what = f"The name {name}"
            elif taken:
                what = f"The address {next(iter(taken))}, which {other.label} has,"
            else:
                what = f"Node ID {nodeid}"
            raise edit_error(f"{what} is already in the nodelist", "Choose a different value.")
    rings = {f"ring{link}_addr": address for link, address in zip(links, addresses, strict=True)}
    options = {"name": name, "nodeid": str(nodeid), **rings}
    if replaced is not None:
        section = document.sections("nodelist.node")[replaced.position]
        edits = [line.with_value(_checked(options[line.key])) for line in section.options if line.key in options]
        new = {key: value for key, value in options.items() if section.option(key) is None}
        return _edit_nodelist(document, [*edits, *([_new_options(document, section, new)] if new else ())])
    last = document.sections("nodelist.node")[-1]
    _, offset = section_span(last)
    indent = indent_of(document, last.head)
    unit = indent_unit(document)
    end = line_ending(document)
    text = "".join(format_line(document, indent + unit, key, _checked(value)) for key, value in options.items())
    edit = TextEdit(offset, offset, f"{indent}node {{{end}{text}{indent}}}{end}")
    return _edit_nodelist(document, [edit])


def rename_listed_node(document: Document, node: ConfNode, name: str) -> EditResult:
    """Rename a node and keep its ID. Raises UsageError if the name is already in use."""
    if any(other.name == name for other in conf_nodes(document)):
        raise edit_error(f"The name {name} is already in the nodelist", "Choose a different name.")
    section = document.sections("nodelist.node")[node.position]
    edits = [line.with_value(_checked(name, "A name")) for line in section.options if line.key == "name"]
    return _edit_nodelist(document, edits or [_new_options(document, section, {"name": name})])


def name_nodes(document: Document, names: Sequence[str]) -> EditResult:
    """Add names to unnamed nodes. `names` has one entry per node in nodelist order; "" leaves a node unnamed."""
    named = zip(document.sections("nodelist.node"), conf_nodes(document), names, strict=True)
    return splice(
        document,
        [_new_options(document, section, {"name": name}) for section, node, name in named if name and not node.name],
    )


def _edit_nodelist(before: Document, edits: Iterable[TextEdit]) -> EditResult:
    """Apply nodelist edits, and update two_node, expected_votes and config_version to match."""
    document = with_two_node(splice(before, edits).document)
    written = option_value(document, "quorum.expected_votes") or ""
    votes_before = sum(node.votes for node in conf_nodes(before))
    votes_after = sum(node.votes for node in conf_nodes(document))
    if written.isdecimal() and len(written) < 10 and int(written) and votes_before != votes_after:
        expected = max(1, int(written) + votes_after - votes_before)
        document = set_option(document, "quorum.expected_votes", str(expected)).document
    version = config_version(document)
    if version is not None:
        document = set_option(document, "totem.config_version", str(version + 1)).document
    return EditResult(document, describe_quorum_adjustments(before, document))


def describe_quorum_adjustments(before: Document, after: Document) -> tuple[str, ...]:
    """Return one sentence for each change of two_node or expected_votes that accompanies a nodelist change."""
    notes = []
    was = option_value(before, "quorum.two_node")
    now = option_value(after, "quorum.two_node")
    if now == "1" != was:
        notes.append("two_node is used only if both nodes can be fenced.")
    elif was != now:
        notes.append(f"two_node will be removed, because it requires 2 nodes, not {len(conf_nodes(after))}.")
    was = option_value(before, "quorum.expected_votes")
    now = option_value(after, "quorum.expected_votes")
    if was != now:
        notes.append(f"expected_votes will change from {was} to {now}.")
    return tuple(notes)


def with_two_node(document: Document) -> Document:
    """Set two_node if there are exactly two nodes, and remove it otherwise.

    It is not set if a tie breaker or a quorum device already resolves a network split. It is also not set for
    Proxmox VE, which relies on the loss of quorum to fence a node.
    """
    if option_value(document, "quorum.provider") != "corosync_votequorum":
        return document
    nodes = conf_nodes(document)
    line = document.options_by_key.get("quorum.two_node")
    has_tie_breaker = option_value(document, "quorum.auto_tie_breaker") == "1"
    resolves_split = has_tie_breaker or option_value(document, "quorum.device.model")
    if len(nodes) == 2:
        if looks_like_proxmox(document):
            return document
        if resolves_split or any(node.votes != 1 for node in nodes) or (line is not None and line.value == "1"):
            return document
        return set_option(document, "quorum.two_node", "1").document
    if line is None or line.value in ("", "0"):
        return document
    if document.line_text(line.number - 1).strip() in _TWO_NODE_COMMENTS:
        document = splice(document, [document.lines[line.number - 2].without()]).document
    return remove_option(document, "quorum.two_node").document


def repair_document(document: Document) -> EditResult:
    """Repair damage that affects the whole file, such as a wrong encoding, if corosync rejects the damaged file.

    Otherwise return the file unchanged.
    """
    cause = diagnose_damage(document, DEFAULT_RELEASE, "parser")
    if cause is None or cause.fix is None or cause.stage == "wrong":
        return EditResult(document)
    repaired = parse(cause.fix.apply(document.data))
    return EditResult(repaired, (f"{cause.message} This was repaired.",))


# Formatting the whole file.

_INDENT = "    "


def format_document(document: Document) -> EditResult:
    """Format the file with four spaces per level and one blank line between sections.

    Comments are preserved. A line that corosync would reject is left unchanged. The whole file is left unchanged if
    formatting would change its meaning. File-wide damage is repaired first, as in `repair_document`.
    """
    repaired = repair_document(document)
    document = repaired.document
    text = ""
    depth = 0
    previous = "open"
    after_blank_line = False
    for line in document.lines:
        if line.kind == "blank" and "\0" not in document.text[line.start : line.end]:
            after_blank_line = True
            continue
        if line.kind == "close" and depth:
            depth -= 1
        is_beside_brace = previous == "open" or line.kind == "close"
        if not is_beside_brace and (after_blank_line or _begins_section(document, line, depth, previous)):
            text += "\n"
        text += f"{_formatted(document, line, depth)}\n"
        if line.kind == "open" and not (line.problem and line.value.endswith("}")):
            depth += 1
        previous = line.kind
        after_blank_line = False
    new = parse(to_latin1(text).encode("latin-1"))
    if _meaning(new) != _meaning(document):
        note = "The file was not formatted, because formatting would change how corosync reads it."
        return EditResult(document, (*repaired.notes, note))
    return EditResult(new, repaired.notes)


def _begins_section(document: Document, line: ConfLine, depth: int, previous: str) -> bool:
    """True if the line starts a top-level section, or starts the comments above such a section."""
    if depth or previous == "comment" or line.kind not in ("open", "comment"):
        return False
    after = (later.kind for later in document.lines[line.number - 1 :] if later.kind not in ("comment", "blank"))
    return next(after, "") == "open"


def _formatted(document: Document, line: ConfLine, depth: int) -> str:
    raw = to_utf8(document.text[line.start : line.end])
    indent = _INDENT * depth
    if line.problem or "\0" in raw or (line.kind == "item" and line.key in ("", ":")):
        return raw
    key = to_utf8(line.key)
    value = to_utf8(line.value)
    new = {"comment": raw.strip(" \t\r"), "open": f"{key} {{", "close": "}", "item": f"{key}: {value}".rstrip()}
    text = indent + new.get(line.kind, "")
    return text if len(to_latin1(text)) <= MAX_LINE_LENGTH else raw


def _meaning(document: Document) -> tuple[object, ...]:
    cmap = document.cmap()
    return {key: entry.value for key, entry in cmap.entries.items()}, [error[:2] for error in cmap.errors]
