"""Edits of a file: what was asked changes, and every other byte stays. New lines look like the lines around them.

What cannot be edited is a UsageError: a section that is not closed, or stands on one line, which corosync does not
read; a value that would break its line.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from corotui.conf.check import find_whole_cause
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
from corotui.conf.host import address_fault
from corotui.conf.syntax import MAX_LINE_LENGTH, ConfLine, TextEdit, to_display, to_latin1, to_utf8
from corotui.conf.version import Version
from corotui.errors import UsageError


@dataclass(frozen=True, slots=True)
class EditResult:
    """A file after an edit."""

    document: Document
    """The new file."""
    notes: tuple[str, ...] = ()
    """Sentences on what else was done, or has to be done."""


def splice(document: Document, edits: Iterable[TextEdit]) -> EditResult:
    """The document with the edits made; every other byte is as it was."""
    ordered = tuple(sorted(edits, key=lambda edit: (edit.start, edit.end)))
    return EditResult(parse(Fix("", ordered).apply(document.data)))


def edit_error(what: str, next_step: str) -> UsageError:
    """The error for an edit that is not possible; nothing was edited."""
    return UsageError(what, next_step=next_step)


def _checked(text: str, what: str = "A value") -> str:
    """The text, if it may be written as a name or value."""
    if any(character in text for character in "{\n\r\0"):
        raise edit_error(f"{what} may not hold an opening brace or a line break", "Leave it out.")
    if text != text.strip(" \t"):
        raise edit_error(f"{what} may not begin or end with a blank", "Leave it out.")
    return text


# How the file is written.


def line_ending(document: Document) -> str:
    """The line ending of the file: that of its first line."""
    first = document.text.find("\n")
    return "\r\n" if first > 0 and document.text[first - 1] == "\r" else "\n"


def format_line(document: Document, indent: str, key: str, value: str) -> str:
    """A new line with an option, with the line ending of the file."""
    out = f"{indent}{key}: {value}".rstrip()
    if len(to_latin1(out)) > MAX_LINE_LENGTH:
        raise edit_error(
            f"{key} would make a line of more than {MAX_LINE_LENGTH} bytes", "corosync does not read such a line."
        )
    return out + line_ending(document)


def indent_of(document: Document, line: ConfLine) -> str:
    """The blanks at the start of a line."""
    return document.text[line.start : line.key_start] if line.key_start else ""


def indent_unit(document: Document) -> str:
    """The indent of one level: that of the first indented line (one tab if it begins with a tab), else four spaces."""
    indents = (indent_of(document, line) for line in document.lines if line.kind in ("item", "open"))
    first = next(filter(None, indents), "    ")
    return "\t" if first[0] == "\t" else first


def _newline_before(document: Document, offset: int) -> str:
    """The line ending that is missing before a new line at an offset, else ""."""
    return line_ending(document) if offset and document.text[offset - 1] != "\n" else ""


def section_span(section: Section) -> tuple[int, int]:
    """Start and end of a section with its braces."""
    _refuse_folded(section)
    if section.end is None:
        raise edit_error(f"The section in line {section.head.number} is not closed", "Close it first.")
    return section.head.start, section.end.next_start


def _refuse_folded(section: Section) -> None:
    """Raises UsageError for a section that is folded into one line."""
    if section.end is section.head:
        number = section.head.number
        raise edit_error(f"The section in line {number} is on one line", "Write it on lines of its own first.")


# Options and sections.


def set_option(document: Document, key: str, value: str) -> EditResult:
    """Sets an option (`"totem.token"`): in the line that has it, or after the last option of its section.

    A missing section is added.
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
    """New lines in a section, after one of its options or the last."""
    _refuse_folded(section)
    last = after or (section.options[-1] if section.options else section.head)
    indent = indent_of(document, last)
    if last is section.head and last.number:
        indent += indent_unit(document)
    text = "".join(format_line(document, indent, name, _checked(value)) for name, value in values.items())
    return TextEdit(last.next_start, last.next_start, _newline_before(document, last.next_start) + text)


def _new_section(document: Document, path: str, values: Mapping[str, str]) -> TextEdit:
    """A section, with the missing ones around it."""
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
            section_span(other)  # the same: the new section would end up inside it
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
    """Removes every line that sets an option ("quorum.two_node"); a file without one stays as it is."""
    path, _, name = key.rpartition(".")
    sections = document.sections(path)
    return splice(document, [line.without() for section in sections for line in section.options if line.key == name])


def remove_sections(document: Document, path: str) -> EditResult:
    """Removes every section of a path ("quorum.device") with what is in it; a file without one stays as it is."""
    return splice(document, [TextEdit(*section_span(section), "") for section in document.sections(path)])


# Edits by keys of the daemon's map, in which each link, node and subsystem has its number or name.

_MAP_KEY = re.compile(r"(totem\.interface|nodelist\.node|logging\.logger_subsys)\.([^.]+)\.([^.]+)").fullmatch


def set_key(document: Document, key: str, value: str, release: Version = DEFAULT_RELEASE) -> EditResult:
    """Sets an option by its key in the map of that release (`"totem.interface.1.mcastport"`).

    The line whose value is in effect changes. Without such a line one is added, if need be with its section.
    """
    entry = document.cmap(release).entries.get(key)
    match = _MAP_KEY(key)
    if entry is not None:
        line = document.lines[entry.line - 1]
        if line.key != key.rpartition(".")[2]:
            raise edit_error(f"{key} is not the name of an option", f"Edit line {line.number} by hand.")
        return splice(document, [line.with_value(_checked(value))])
    if match is None:
        return set_option(document, key, value)
    path, which, name = match.groups()
    sections = document.sections(path)
    if path == "nodelist.node":
        if not which.isdecimal() or int(which) >= len(sections):
            raise edit_error(f"The nodelist has no node {which}", "Nodes are counted from 0.")
        return splice(document, [_new_options(document, sections[int(which)], {name: value})])
    link_label = "linknumber" if release.grammar >= 3 else "ringnumber"
    label = link_label if path == "totem.interface" else "subsys"
    for section in sections:
        line_of_label = section.option(label)
        if which == (line_of_label.value if line_of_label else "0"):
            return splice(document, [_new_options(document, section, {name: value})])
    return splice(document, [_new_section(document, path, {label: which, name: value})])


def unset_key(document: Document, key: str, release: Version = DEFAULT_RELEASE) -> EditResult:
    """Removes every line that sets an option, by its key in the map of that release."""
    result = EditResult(document)
    while entry := result.document.cmap(release).entries.get(key):
        result = splice(result.document, [result.document.lines[entry.line - 1].without()])
    return result


# Links.


def set_links(document: Document, addresses: Sequence[Mapping[int, str]]) -> EditResult:
    """Sets the addresses of all nodes; every other byte stays.

    `addresses`: link -> address, for each node in the order of the nodelist. If no node has an address on a link any
    more, the `interface` sections of that link are removed: corosync refuses them without an address.
    """
    edits: list[TextEdit] = []
    gone: set[int] = set()
    for section, wanted in zip(document.sections("nodelist.node"), addresses, strict=True):
        present = {int(ring[1]): line for line in section.options if (ring := RING_ADDRESS(line.key))}
        gone |= present.keys()
        edits += [
            present[link].with_value(_checked(address, "An address"))
            for link, address in wanted.items()
            if link in present and to_display(present[link].value) != address
        ]
        new = {f"ring{link}_addr": address for link, address in sorted(wanted.items()) if link not in present}
        if new:
            edits.append(_new_options(document, section, new, after=max(present.values(), default=None)))
    gone -= {link for wanted in addresses for link in wanted}
    return splice(document, [*edits, *_without_links(document, gone)])


def remove_links(document: Document, links: Collection[int]) -> EditResult:
    """Removes the addresses of these links from all nodes, and their `interface` sections."""
    return splice(document, _without_links(document, links))


def _without_links(document: Document, links: Collection[int]) -> Iterator[TextEdit]:
    for section in document.sections("nodelist.node"):
        for line in section.options:
            if (match := RING_ADDRESS(line.key)) and int(match[1]) in links:
                yield line.without()
    for section in document.sections("totem.interface"):
        number = section.option("linknumber") or section.option("ringnumber")
        if (0 if number is None else leading_integer(number.value)) in links:
            yield TextEdit(*section_span(section), "")


# Nodes, and what depends on their number.

_TWO_NODE_COMMENT = "# Either node goes on alone if the other fails; the first start needs both."


def remove_listed_node(document: Document, node: ConfNode) -> EditResult:
    """Removes a node's section, and adapts votes and version. UsageError if it is the only node."""
    sections = document.sections("nodelist.node")
    if len(sections) < 2:
        raise edit_error("The nodelist has no other node", "A cluster keeps at least one node.")
    return _with_other_nodes(document, [TextEdit(*section_span(sections[node.position]), "")])


def add_listed_node(
    document: Document, name: str, nodeid: int, addresses: Sequence[str], replaced: ConfNode | None = None
) -> EditResult:
    """Adds a node's section after the others, with its address on each link, and adapts votes and version.

    If it replaces the node `replaced`, it takes over that node's section with the other options there. UsageError
    without a nodelist, or for a name, number or address that is taken.
    """
    nodes = conf_nodes(document)
    if not nodes:
        raise edit_error("The file has no nodelist", "Write one with all nodes first.")
    links = sorted({link for node in nodes for link in node.addresses})
    if len(addresses) != len(links):
        raise edit_error(f"{name} needs an address on each of {len(links)} links", "Say each with --address.")
    for address in addresses:
        if fault := address_fault(address):
            raise edit_error(f"{address} {fault}", "Say the address that the node has on the link.")
    for other in (each for each in nodes if each != replaced):
        taken = {address for address in other.addresses.values() if address in addresses}
        if other.name == name or other.nodeid == nodeid or taken:
            what = f"the name {name}" if other.name == name else next(iter(taken), f"the number {nodeid}")
            raise edit_error(f"{what} is in the nodelist already", "Choose another.")
    rings = {f"ring{link}_addr": address for link, address in zip(links, addresses, strict=True)}
    options = {"name": name, "nodeid": str(nodeid), **rings}
    if replaced is not None:
        section = document.sections("nodelist.node")[replaced.position]
        edits = [line.with_value(_checked(options[line.key])) for line in section.options if line.key in options]
        new = {key: value for key, value in options.items() if section.option(key) is None}
        return _with_other_nodes(document, [*edits, *([_new_options(document, section, new)] if new else ())])
    last = document.sections("nodelist.node")[-1]
    _, offset = section_span(last)
    indent = indent_of(document, last.head)
    unit = indent_unit(document)
    end = line_ending(document)
    text = "".join(format_line(document, indent + unit, key, _checked(value)) for key, value in options.items())
    edit = TextEdit(offset, offset, f"{indent}node {{{end}{text}{indent}}}{end}")
    return _with_other_nodes(document, [edit])


def rename_listed_node(document: Document, node: ConfNode, name: str) -> EditResult:
    """Gives a node another name; its number stays. UsageError for a name that is taken."""
    if any(other.name == name for other in conf_nodes(document)):
        raise edit_error(f"The name {name} is in the nodelist already", "Choose another.")
    section = document.sections("nodelist.node")[node.position]
    edits = [line.with_value(_checked(name, "A name")) for line in section.options if line.key == "name"]
    return _with_other_nodes(document, edits or [_new_options(document, section, {"name": name})])


def name_nodes(document: Document, names: Sequence[str]) -> EditResult:
    """Names the nodes that have no name. `names`: for each node in the order of the nodelist; "" leaves it nameless."""
    named = zip(document.sections("nodelist.node"), conf_nodes(document), names, strict=True)
    return splice(
        document,
        [_new_options(document, section, {"name": name}) for section, node, name in named if name and not node.name],
    )


def _with_other_nodes(before: Document, edits: Iterable[TextEdit]) -> EditResult:
    """Makes edits of the nodelist, and adapts two_node, expected_votes and config_version to the nodes then."""
    document = _with_two_node(splice(before, edits).document)
    written = option_value(document, "quorum.expected_votes") or ""
    votes = [sum(node.votes for node in conf_nodes(each)) for each in (before, document)]
    if written.isdecimal() and len(written) < 10 and int(written) and votes[0] != votes[1]:
        expected = max(1, int(written) + votes[1] - votes[0])
        document = set_option(document, "quorum.expected_votes", str(expected)).document
    version = config_version(document)
    if version is not None:
        document = set_option(document, "totem.config_version", str(version + 1)).document
    return EditResult(document, adapted_to_nodes(before, document))


def adapted_to_nodes(before: Document, after: Document) -> tuple[str, ...]:
    """Says what changes of two_node and expected_votes came with a change of the nodes, a sentence each."""
    notes = []
    was = option_value(before, "quorum.two_node")
    now = option_value(after, "quorum.two_node")
    if now == "1" != was:
        notes.append(
            "two_node is set: of two nodes either goes on alone if the other fails, and fencing must decide a split."
        )
    elif was != now:
        notes.append(f"two_node is removed: it is for two nodes, not {len(conf_nodes(after))}.")
    was = option_value(before, "quorum.expected_votes")
    now = option_value(after, "quorum.expected_votes")
    if was != now:
        notes.append(f"expected_votes becomes {now}, it was {was}.")
    return tuple(notes)


def _with_two_node(document: Document) -> Document:
    """Sets two_node for two nodes, and removes it for any other number.

    It is not set beside a tie breaker or a quorum device, which decide when the ring splits.
    """
    if option_value(document, "quorum.provider") != "corosync_votequorum":
        return document
    nodes = conf_nodes(document)
    line = document.options_by_key.get("quorum.two_node")
    decided = option_value(document, "quorum.device.model") or option_value(document, "quorum.auto_tie_breaker") == "1"
    if len(nodes) == 2:
        if decided or any(node.votes != 1 for node in nodes) or (line is not None and line.value == "1"):
            return document
        return set_option(document, "quorum.two_node", "1").document
    if line is None or line.value in ("", "0"):
        return document
    if document.line_text(line.number - 1).strip() == _TWO_NODE_COMMENT:
        document = splice(document, [document.lines[line.number - 2].without()]).document
    return remove_option(document, "quorum.two_node").document


def mend_document(document: Document) -> EditResult:
    """Repairs a file that corosync refuses because it was changed as a whole on its way. Any other stays as it is."""
    cause = find_whole_cause(document, DEFAULT_RELEASE, "parser")
    if cause is None or cause.fix is None or cause.stage == "wrong":
        return EditResult(document)
    mended = parse(cause.fix.apply(document.data))
    return EditResult(mended, (f"{cause.message} That is mended.",))


# One layout for the whole file.

_INDENT = "    "


def format_document(document: Document) -> EditResult:
    """Formats the file: four blanks a level, one blank line between sections. Comments and their order stay.

    A line that corosync would refuse is left as it is, and so is the whole file if corosync would read it differently.
    Damage to the file as a whole is repaired first, as by `mend_document`.
    """
    mended = mend_document(document)
    document = mended.document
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
        note = "The file was left as it is: formatted, corosync would read it differently."
        return EditResult(document, (*mended.notes, note))
    return EditResult(new, mended.notes)


def _begins_section(document: Document, line: ConfLine, depth: int, previous: str) -> bool:
    """Whether a line is the first of a section at the top of the file, or of the comments above one."""
    if depth or previous == "comment" or line.kind not in ("open", "comment"):
        return False
    after = (each.kind for each in document.lines[line.number - 1 :] if each.kind not in ("comment", "blank"))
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
