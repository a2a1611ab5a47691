"""Converts a file of corosync 1.x or 2.x for corosync 3, with a report of what was dropped and why."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace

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
    mend_document,
    section_span,
    set_option,
    splice,
)
from corotui.conf.effects import effective_crypto
from corotui.conf.generate import NodeSpec, nodelist_text
from corotui.conf.syntax import ConfLine, TextEdit, to_display, to_utf8
from corotui.conf.version import Version

_DROPPED = {
    "rrp_mode": "Two rings become two links of knet.",
    "bindnetaddr": "The nodelist gives the addresses.",
    "mcastaddr": "knet needs no multicast.",
    "broadcast": "knet needs no broadcast.",
    "ttl": "knet needs no multicast.",
    "nodeid": "Each node has its number in the nodelist.",
    "secauth": "crypto_cipher and crypto_hash replace it.",
    "clear_node_high_bit": "The nodelist has the numbers of the nodes now.",
    "netmtu": "knet measures the path MTU itself.",
    "threads": "corosync 3 uses none.",
    "crypto_type": "It had no effect.",
    "crypto_accept": "There is only one format.",
}
_SECTIONS = {
    "service": "corosync 3 loads no plug-ins. Pacemaker starts by itself.",
    **dict.fromkeys(("aisexec", "amf", "event"), "corosync 3 does not read it."),
}
_NAME_NEEDED = (
    "With several links every node needs a name. Say it with --name ADDRESS=NAME, as `uname -n` prints it there: "
    "Pacemaker knows the node by that."
)


@dataclass(frozen=True, slots=True)
class ConversionEntry:
    """One thing that the conversion did."""

    what: str
    """`"dropped"`, `"changed"`, `"added"`, `"kept"`, or `"refused"` for what corosync 3 refuses in the new file."""
    text: str
    """The option or section."""
    why: str
    """The reason."""
    line: int = 0
    """Its line in the old file, 0 for what was added or is refused."""


@dataclass(slots=True)
class Conversion:
    """The result of a conversion."""

    document: Document
    """The new file."""
    report: list[ConversionEntry] = field(default_factory=list)
    """What was done, in the order of the old file; additions come last."""

    def note(self, what: str, text: str | ConfLine, why: str) -> None:
        """Adds to the report what was done with an option, or with another part of the file."""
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
    """What corosync of that release refuses in a file. Without a release: nothing if an older corosync takes it."""
    if release is None and find_line_for_3(document) is None and not refusals(document, _older_release(document)):
        return ()
    return tuple(item for item in check(document, release=release or DEFAULT_RELEASE) if item.stage != "wrong")


def _older_release(document: Document) -> Version:
    """The release of a file that is not for corosync 3."""
    return Version(2, 4, 6) if document.sections("nodelist") else Version(1, 4, 10)


def convert(
    document: Document,
    *,
    release: Version = DEFAULT_RELEASE,
    names: Mapping[str, str] | None = None,
    nodes: Sequence[NodeSpec] = (),
) -> Conversion:
    """Converts a file for corosync 3 with the transport knet. Comments stay where they are.

    `names` maps addresses to the nodes' names. A node without a name gets the one by which Pacemaker knows it, or none
    where only the machine itself knows that name. `nodes`: the nodes of a file that does not list them, such as one for
    multicast. UsageError if they are missing there, or given for a file that lists its nodes.
    """
    line_for_3 = find_line_for_3(document)
    mended = EditResult(document) if line_for_3 else mend_document(document)
    document = mended.document
    out = Conversion(document)
    for note in mended.notes:
        out.note("changed", "text", note)
    if nodes and (conf_nodes(document) or any(member_addresses(document))):
        raise edit_error("The file lists its nodes", "Leave those behind the file out.")
    line_for_3 = line_for_3 or find_line_for_3(document)
    if line_for_3 is not None:
        out.note("kept", line_for_3, "The file is already for corosync 3.")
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
    if mended.notes:  # the lines are those of the mended text
        out.report = [replace(entry, line=0) for entry in out.report]
    return out


def _old_options(document: Document, out: Conversion, release: Version) -> Iterator[TextEdit]:
    """Drops or renames what corosync 3 does not read."""
    for section in document.root.walk():
        path = section.path
        head = section.head
        if path in _SECTIONS:
            out.note("dropped", head, _SECTIONS[path])
            yield _replace_by_comments(document, section)
        elif path == "qb":
            out.note("changed", head, "The section is called system now.")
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
        out.note("changed", line, "knet is the transport of corosync 3: several links, encryption.")
        yield line.with_value("knet")
    elif key == "totem.rrp_mode" and line.value in ("active", "passive"):
        out.note("changed", line, "It is called link_mode now.")
        yield line.with_key("link_mode")
    elif key == f"totem.{line.key}" and line.key in _DROPPED:
        out.note("dropped", line, _DROPPED[line.key])
        yield line.without()
    elif option is not None and not option.is_known(release):
        out.note("dropped", line, "corosync 3 does not read it.")
        yield line.without()


def _interface(document: Document, section: Section, out: Conversion) -> Iterator[TextEdit]:
    """An interface section keeps only its port; without one it is removed."""
    port = section.option("mcastport")
    ring = section.option("linknumber") or section.option("ringnumber")
    for line in section.options:
        if line.key in _DROPPED:
            out.note("dropped", line, _DROPPED[line.key])
    link = 0 if ring is None else parse_integer(ring.value) or 0
    if port is None or port.value == str(BASE_PORT + link):
        out.note("dropped", section.head, "corosync 3 needs no section for a link.")
        yield _replace_by_comments(document, section)
        return
    for line in section.options:
        if line is ring and line.key == "ringnumber":
            out.note("changed", line, "It is called linknumber now.")
            yield line.with_key("linknumber")
        elif line is not port and line is not ring:
            yield line.without()
    yield from (_replace_by_comments(document, inner) for inner in section.sections)


def _replace_by_comments(document: Document, section: Section) -> TextEdit:
    """Removes a section; the comments in it stay in its place."""
    (start, end) = section_span(section)
    indent = indent_of(document, section.head)
    inside = (line for line in document.lines if start <= line.start < end and line.kind == "comment")
    comments = (document.text[line.start : line.next_start].lstrip(" \t") for line in inside)
    return TextEdit(start, end, "".join(f"{indent}{to_utf8(comment)}" for comment in comments))


def _new_nodelist(
    document: Document, out: Conversion, names: Mapping[str, str], nodes: Sequence[NodeSpec]
) -> Iterator[TextEdit]:
    """Members of the rings, or the nodes that were given, become nodes with numbers."""
    rings = member_addresses(document)
    if not nodes and not any(rings):
        step = "Name all nodes behind the file: NAME=ADDRESS, with an address for each ring after commas."
        raise edit_error("The file does not list the nodes", step)
    if len({len(ring) for ring in rings}) > 1:
        raise edit_error("The rings have different numbers of members", "Every node needs an address on each ring.")
    for number, addresses in enumerate(() if nodes else zip(*rings, strict=True), 1):
        known = pacemaker_name(ConfNode("", number, dict(enumerate(addresses)), number - 1))
        nodes = (*nodes, NodeSpec(names.get(addresses[0]) or known, number, addresses))
    out.note("added", "nodelist", "corosync 3 needs it: all nodes, with numbers.")
    size = len(document.text)
    end = line_ending(document)
    text = f"\n{nodelist_text(nodes)}".replace("    ", indent_unit(document)).replace("\n", end)
    yield TextEdit(size, size, (end if document.text[-1:] not in ("\n", "") else "") + text)


def _complete_nodes(document: Document, out: Conversion, names: Mapping[str, str]) -> Iterator[TextEdit]:
    """Adds missing names and numbers of nodes; numbers beyond 65535 are replaced by small ones."""
    nodes = conf_nodes(document)
    free = iter(sorted(set(range(1, 65536)) - {node.nodeid for node in nodes}))
    several = len({link for node in nodes for link in node.addresses}) > 1
    for section, node in zip(document.sections("nodelist.node"), nodes, strict=True):
        first = next((line for line in section.options if RING_ADDRESS(line.key)), None)
        if first is None:
            continue
        indent = indent_of(document, first)
        name = names.get(node.addresses.get(0, "")) or (pacemaker_name(node) if several else "")
        if name and not node.name:
            why = "With several links every node needs a name; Pacemaker knows it by this one."
            out.note("added", f"name: {name}", why)
            yield TextEdit(first.start, first.start, format_line(document, indent, "name", name))
        if node.nodeid is None or not 0 < node.nodeid < 65536:
            number = str(next(free))
            old = section.option("nodeid")
            why = "knet needs a number from 1 to 65535 for each node."
            out.report.append(ConversionEntry("added", f"nodeid: {number}", why, old.number if old else 0))
            if old is not None:
                yield old.with_value(number)
            else:
                yield TextEdit(first.start, first.start, format_line(document, indent, "nodeid", number))


def _add_crypto(old: Document, out: Conversion) -> None:
    """Keeps the encryption of the old ring, or writes that there is none, since corosync 3.2 encrypts by default.

    A cipher or hash that is too weak or gone is replaced.
    """
    release = _older_release(old)
    given = effective_crypto(old.cmap(release), release)
    for key, value, best in zip(("crypto_cipher", "crypto_hash"), given, ("aes256", "sha256"), strict=True):
        new = best if value in ("3des", "md5", "sha1") else value
        if option_value(out.document, f"totem.{key}") != new:
            out.document = set_option(out.document, f"totem.{key}", new).document
            why = f"{value} is too weak or no longer available; all nodes change together."
            out.note("added", f"{key}: {new}", f"The old ring used {value}." if value == new else why)
    if given != ("none", "none"):
        out.note("changed", "authkey", "The key file stays; corosync 3 takes keys of 128 to 4096 bytes.")


def _add_totem(out: Conversion) -> None:
    if option_value(out.document, "totem.token") is None:
        out.note("changed", "token", "The default is 3000 ms now, it was 1000 ms.")
    if option_value(out.document, "totem.version") is None:
        out.document = set_option(out.document, "totem.version", "2").document
    if option_value(out.document, "totem.transport") is None:
        out.note("changed", "transport", "The default is knet now, it was udp.")


def _add_quorum(old: Document, out: Conversion) -> None:
    """In 1.x the plug-in of Pacemaker counted quorum; from 2.x on votequorum does.

    The plug-in may be named in the file, or in another one in service.d that only a ring of 1.x reads.
    """
    plugins = [line.value for section in old.sections("service") if (line := section.option("name"))]
    is_counted = "pacemaker" in plugins or _older_release(old).major == 1
    if not is_counted or option_value(out.document, "quorum.provider") is not None:
        return
    out.document = set_option(out.document, "quorum.provider", "corosync_votequorum").document
    if len(conf_nodes(out.document)) == 2:
        out.document = set_option(out.document, "quorum.two_node", "1").document
    why = "Pacemaker's plug-in counted the votes. Now corosync does, and Pacemaker does nothing without quorum."
    out.note("added", "quorum", why)
