"""Convert a corosync 1.x or 2.x file for corosync 3, and report each change with its reason."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, field, replace

from corotui.classes import dataclass
from corotui.conf import options
from corotui.conf.check import check, find_line_for_3, refusals
from corotui.conf.cmap import parse_integer
from corotui.conf.constants import BASE_PORT, DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import (
    RING_ADDRESS,
    ConfNode,
    Document,
    Section,
    conf_nodes,
    member_addresses,
    option_value,
    pacemaker_name,
)
from corotui.conf.edit import (
    EditResult,
    edit_error,
    format_line,
    indent_of,
    indent_unit,
    line_ending,
    repair_document,
    section_span,
    set_option,
    splice,
)
from corotui.conf.effects import effective_crypto
from corotui.conf.generate import NodeSpec, nodelist_text
from corotui.conf.syntax import ConfLine, TextEdit, to_display, to_utf8
from corotui.conf.version import Version

_DROPPED = {
    "rrp_mode": "knet links replace redundant rings.",
    "bindnetaddr": "corosync 3 takes the addresses from the nodelist.",
    "mcastaddr": "knet does not use multicast.",
    "broadcast": "knet does not use broadcast.",
    "ttl": "knet does not use multicast.",
    "nodeid": "Node IDs are set in the nodelist.",
    "secauth": "crypto_cipher and crypto_hash replace this option.",
    "clear_node_high_bit": "Node IDs are now set in the nodelist.",
    "netmtu": "knet discovers the path MTU automatically.",
    "threads": "corosync 3 does not use encryption threads.",
    "crypto_type": "This option had no effect.",
    "crypto_accept": "corosync 3 has only one packet format.",
}
_SECTIONS = {
    "service": "corosync 3 does not load plugins. Pacemaker runs as a separate service.",
    **dict.fromkeys(("aisexec", "amf", "event"), "corosync 3 ignores this section."),
}
_NAME_NEEDED = (
    "Every node needs a name if there are several links. Use --name ADDRESS=NAME with the output of `uname -n` on "
    "the node, because Pacemaker identifies the node by that name."
)


@dataclass(frozen=True, slots=True)
class ConversionEntry:
    """One entry in the report of a conversion of corosync.conf to corosync 3."""

    what: str
    """What the conversion did with the option or section.

    One of "dropped", "changed", "added", "kept" and "refused". "refused" marks a line that corosync 3 still rejects.
    """
    text: str
    """The option or section of corosync.conf that the report entry describes."""
    why: str
    """The reason why the option or section was dropped, changed, added, kept or refused."""
    line: int = 0
    """The line number in the original corosync.conf, or 0 for an "added" or "refused" entry."""


@dataclass(slots=True)
class Conversion:
    """The result of converting corosync.conf for corosync 3."""

    document: Document
    """The converted corosync.conf."""
    report: list[ConversionEntry] = field(default_factory=list)
    """The conversion report's entries in the order of the original file, followed by entries for added options.
    """

    def note(self, what: str, text: str | ConfLine, why: str) -> None:
        """Add an entry to the conversion report.

        `text` is a line of corosync.conf or a description of part of the file.
        """
        if isinstance(text, str):
            self.report.append(ConversionEntry(what, text, why))
        else:
            option = (
                f"{to_display(text.key)}: {to_display(text.value)}" if text.kind == "item" else to_display(text.key)
            )
            self.report.append(ConversionEntry(what, option, why, text.number))

    def to_json(self) -> dict[str, object]:
        return {
            "conf": self.document.data.decode("utf-8", "replace"),
            "report": [asdict(entry) for entry in self.report],
        }


def find_refusals(document: Document, release: Version | None = None) -> tuple[Diagnostic, ...]:
    """Return the errors for which `release` rejects the file.

    If `release` is None, a file that corosync 1.x or 2.x accepts is treated as having no errors.
    """
    if release is None and find_line_for_3(document) is None and not refusals(document, _older_release(document)):
        return ()
    return tuple(item for item in check(document, release=release or DEFAULT_RELEASE) if item.stage != "wrong")


def _older_release(document: Document) -> Version:
    """Return the corosync release to assume for a corosync.conf that was written for 1.x or 2.x."""
    return Version(2, 4, 6) if document.sections("nodelist") else Version(1, 4, 10)


def convert(
    document: Document,
    *,
    release: Version = DEFAULT_RELEASE,
    names: Mapping[str, str] | None = None,
    nodes: Sequence[NodeSpec] = (),
) -> Conversion:
    """Convert a file for corosync 3 with the knet transport. Comments are preserved.

    `names` maps addresses to node names. A node without a name gets the name that Pacemaker uses for it, if the file
    determines that name.

    `nodes` is required for a file that does not list its nodes, such as a multicast configuration. Raises UsageError if
    `nodes` is missing for such a file, or given for any other file.
    """
    line_for_3 = find_line_for_3(document)
    repaired = EditResult(document) if line_for_3 else repair_document(document)
    document = repaired.document
    out = Conversion(document)
    for note in repaired.notes:
        out.note("changed", "text", note)
    if nodes and (conf_nodes(document) or any(member_addresses(document))):
        raise edit_error("The file already lists its nodes", "Omit the NAME=ADDRESS arguments.")
    line_for_3 = line_for_3 or find_line_for_3(document)
    if line_for_3 is not None:
        out.note("kept", line_for_3, "The file is already in the corosync 3 format.")
    else:
        edits = [*_old_options(document, out, release)]
        if conf_nodes(document):
            edits += _complete_nodes(document, out, names or {})
        else:
            edits += _new_nodelist(document, out, names or {}, nodes)
        out.document = splice(document, edits).document
        _add_crypto(document, out)
        _add_totem(out)
        _add_quorum(document, out)
    for item in refusals(out.document, release):
        why = _NAME_NEEDED if item.code == "name-missing" else f"{item.message} {item.why}".rstrip()
        out.note("refused", out.document.line_text(item.line).strip(), why)
    out.report.sort(key=lambda entry: (entry.line == 0, entry.line))
    if repaired.notes:  # line numbers refer to the repaired text, not to the original file
        out.report = [replace(entry, line=0) for entry in out.report]
    return out


def _old_options(document: Document, out: Conversion, release: Version) -> Iterator[TextEdit]:
    """Yield edits that remove or rename the options that corosync 3 ignores."""
    for section in document.root.walk():
        path = section.path
        head = section.head
        if path in _SECTIONS:
            out.note("dropped", head, _SECTIONS[path])
            yield _replace_by_comments(document, section)
        elif path == "qb":
            out.note("changed", head, "The section was renamed to system.")
            yield head.with_key("system")
            yield from (line.with_key("qb_ipc_type") for line in section.options if line.key == "ipc_type")
        elif path == "totem.interface":
            yield from _interface(document, section, out)
        elif path not in ("totem.interface.member", "nodelist.node", "nodelist"):
            for line in section.options:
                yield from _option(line, f"{path}.{line.key}" if path else line.key, out, release)


def _option(line: ConfLine, key: str, out: Conversion, release: Version) -> Iterator[TextEdit]:
    option = options.find(key)
    if key in ("totem.crypto_cipher", "totem.crypto_hash"):
        return
    if key == "totem.transport":
        out.note("changed", line, "In corosync 3, only knet supports multiple links and encryption.")
        yield line.with_value("knet")
    elif key == "totem.rrp_mode" and line.value in ("active", "passive"):
        out.note("changed", line, "The option was renamed to link_mode.")
        yield line.with_key("link_mode")
    elif key == f"totem.{line.key}" and line.key in _DROPPED:
        out.note("dropped", line, _DROPPED[line.key])
        yield line.without()
    elif option is not None and not option.is_known(release):
        out.note("dropped", line, "corosync 3 ignores this option.")
        yield line.without()


def _interface(document: Document, section: Section, out: Conversion) -> Iterator[TextEdit]:
    """Yield edits that remove everything but the port from an interface section.

    The whole section is removed if it uses the default port.
    """
    port = section.option("mcastport")
    ring = section.option("linknumber") or section.option("ringnumber")
    for line in section.options:
        if line.key in _DROPPED:
            out.note("dropped", line, _DROPPED[line.key])
    link = 0 if ring is None else parse_integer(ring.value) or 0
    if port is None or port.value == str(BASE_PORT + link):
        out.note("dropped", section.head, "corosync 3 does not need an interface section for this link.")
        yield _replace_by_comments(document, section)
        return
    for line in section.options:
        if line is ring and line.key == "ringnumber":
            out.note("changed", line, "The option was renamed to linknumber.")
            yield line.with_key("linknumber")
        elif line is not port and line is not ring:
            yield line.without()
    yield from (_replace_by_comments(document, inner) for inner in section.sections)


def _replace_by_comments(document: Document, section: Section) -> TextEdit:
    """Return an edit that removes a section but keeps its comments."""
    start, end = section_span(section)
    indent = indent_of(document, section.head)
    inside = (line for line in document.lines if start <= line.start < end and line.kind == "comment")
    comments = (document.text[line.start : line.next_start].lstrip(" \t") for line in inside)
    return TextEdit(start, end, "".join(f"{indent}{to_utf8(comment)}" for comment in comments))


def _new_nodelist(
    document: Document, out: Conversion, names: Mapping[str, str], nodes: Sequence[NodeSpec]
) -> Iterator[TextEdit]:
    """Yield an edit that adds a nodelist, built from `nodes` or from the member sections."""
    if not nodes and not any(member_addresses(document)):
        step = (
            "List all nodes after the file name as NAME=ADDRESS. Separate the addresses of several rings with commas."
        )
        raise edit_error("The file does not list the nodes", step)
    out.note("added", "nodelist", "corosync 3 requires a nodelist with all nodes and their IDs.")
    yield _nodelist_edit(document, nodes or member_nodes(document, names))


def member_nodes(document: Document, names: Mapping[str, str]) -> list[NodeSpec]:
    """Return the nodes of the member sections. `names` maps addresses to node names."""
    rings = member_addresses(document)
    if len({len(ring) for ring in rings}) > 1:
        raise edit_error("The rings have different numbers of members", "Every node needs an address on each ring.")
    nodes = []
    for number, addresses in enumerate(zip(*rings, strict=True), 1):
        known = pacemaker_name(ConfNode("", number, dict(enumerate(addresses)), number - 1))
        nodes.append(NodeSpec(names.get(addresses[0]) or known, number, addresses))
    return nodes


def append_nodelist(document: Document, nodes: Sequence[NodeSpec]) -> Document:
    """Add a nodelist at the end of the file."""
    return splice(document, [_nodelist_edit(document, nodes)]).document


def _nodelist_edit(document: Document, nodes: Sequence[NodeSpec]) -> TextEdit:
    size = len(document.text)
    end = line_ending(document)
    text = f"\n{nodelist_text(nodes)}".replace("    ", indent_unit(document)).replace("\n", end)
    return TextEdit(size, size, (end if document.text[-1:] not in ("\n", "") else "") + text)


def complete_nodes(document: Document, names: Mapping[str, str]) -> Document:
    """Add the node names and IDs that knet requires. `names` maps addresses to node names."""
    return splice(document, _complete_nodes(document, Conversion(document), names)).document


def _complete_nodes(document: Document, out: Conversion, names: Mapping[str, str]) -> Iterator[TextEdit]:
    """Yield edits that add missing node names and IDs, and that replace IDs above 65535."""
    nodes = conf_nodes(document)
    taken = {node.nodeid for node in nodes}
    free = (nodeid for nodeid in range(1, 65536) if nodeid not in taken)
    several = len({link for node in nodes for link in node.addresses}) > 1
    for section, node in zip(document.sections("nodelist.node"), nodes, strict=True):
        first = next((line for line in section.options if RING_ADDRESS.fullmatch(line.key)), None)
        if first is None:
            continue
        indent = indent_of(document, first)
        name = names.get(node.addresses.get(0, "")) or (pacemaker_name(node) if several else "")
        if name and not node.name:
            why = "Every node needs a name if there are several links. Pacemaker already uses this name."
            out.note("added", f"name: {name}", why)
            yield TextEdit(first.start, first.start, format_line(document, indent, "name", name))
        if node.nodeid is None or not 0 < node.nodeid < 65536:
            number = str(next(free))
            old = section.option("nodeid")
            why = "knet requires a node ID from 1 to 65535 for each node."
            out.report.append(ConversionEntry("added", f"nodeid: {number}", why, old.number if old else 0))
            if old is not None:
                yield old.with_value(number)
            else:
                yield TextEdit(first.start, first.start, format_line(document, indent, "nodeid", number))


def _add_crypto(old: Document, out: Conversion) -> None:
    """Write the old cipher and hash explicitly, even if they are none, because corosync 3.2 encrypts by default.

    A weak or unsupported cipher or hash is replaced.
    """
    release = _older_release(old)
    given = effective_crypto(old.cmap(release), release)
    for key, value, best in zip(("crypto_cipher", "crypto_hash"), given, ("aes256", "sha256"), strict=True):
        new = best if value in ("3des", "md5", "sha1") else value
        if option_value(out.document, f"totem.{key}") != new:
            out.document = set_option(out.document, f"totem.{key}", new).document
            why = f"{value} is weak or no longer supported. All nodes must switch at the same time."
            out.note("added", f"{key}: {new}", f"The old configuration used {value}." if value == new else why)
    if given != ("none", "none"):
        out.note("changed", "authkey", "The key file can be reused. corosync 3 accepts keys of 128 to 4096 bytes.")


def _add_totem(out: Conversion) -> None:
    if option_value(out.document, "totem.token") is None:
        out.note("changed", "token", "The default changed from 1000 ms to 3000 ms.")
    if option_value(out.document, "totem.version") is None:
        out.document = set_option(out.document, "totem.version", "2").document
    if option_value(out.document, "totem.transport") is None:
        out.note("changed", "transport", "The default changed from udp to knet.")


def _add_quorum(old: Document, out: Conversion) -> None:
    """Enable votequorum, which replaces the quorum calculation of Pacemaker's plugin for corosync 1.x.

    The plugin may be loaded by this file, or by a file in service.d, which only 1.x reads.
    """
    plugins = [line.value for section in old.sections("service") if (line := section.option("name"))]
    needs_votequorum = "pacemaker" in plugins or _older_release(old).major == 1
    if not needs_votequorum or option_value(out.document, "quorum.provider") is not None:
        return
    out.document = set_option(out.document, "quorum.provider", "corosync_votequorum").document
    if len(conf_nodes(out.document)) == 2:
        out.document = set_option(out.document, "quorum.two_node", "1").document
    why = (
        "corosync now calculates quorum instead of Pacemaker's plugin. Pacemaker does not run resources without quorum."
    )
    out.note("added", "quorum", why)
