"""The parser for lists of nodes, as typed or as pasted from /etc/hosts, an INI inventory or a pcs command.

guide/node-lists.md lists the forms. Input that could have two meanings is refused, and everything that is skipped is
reported in `NodeList.notes`.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from ipaddress import ip_address
from itertools import groupby, islice, pairwise

from corotui.classes import dataclass
from corotui.cluster.ansible import Variables, variable_notes, with_variables
from corotui.cluster.destination import (
    DESTINATION_ADVICE,
    NodeEntry,
    check_host,
    checked_name,
    default_name,
    parse_destination,
    reject_password,
)
from corotui.cluster.model import Node
from corotui.cluster.node_ranges import expand_ranges, is_address
from corotui.cluster.phrasing import excerpt, format_list
from corotui.conf.constants import MAX_NODES
from corotui.errors import UsageError
from corotui.patterns import regex

Line = list[str]

_MAX_TEXT = 1 << 16  # characters
_MAX_WORD = 4096  # characters
_INVISIBLE = regex("[\ufeff\u200b]")
_WORD = regex(r"""(?:"[^"]*"|'[^']*'|\[[0-9][0-9, -]*\]|\S)+""")
_SEPARATOR = regex(r"[,;](?![^\[\]{}]{0,1024}[\]}])")  # not inside a range
_GROUP = regex(r"\[(?P<name>[A-Za-z_][\w.-]*)(?::(?P<kind>vars|children))?\]")
_VARIABLE = regex(r"(?P<name>[A-Za-z_]\w*)=(?P<value>.*)")
_SETTING = regex(r"(user|port|host|hostname|ip|address|name|ring[0-7]_addr|link[0-7])=.*|\w+=([0-9]+|true|false)")
_NAMED_ADDRESSES = regex(r"addr=.*|[^=,]+=[^=,]+(,[^=,@]+)+")
_WORD_VARIABLE = regex(r"\w+=[A-Za-z_]+")
_KEY = regex(r"(all|hosts|children|vars|ansible_\w+|name|nodeid|ring[0-7]_addr|Online|Nodes):")
_HEADING = regex(r"(?i)(?:host|node|server)(?:[-_]?name)?s?|names?|fqdn|ip|(?:ip[-_]?)?address(?:es)?")
_ROLE = regex(r"(?i)primary|secondary|master|slave|standby|replica|leader|follower|active|passive|(?:un)?promoted")
_BARE_NAME = regex(r"[A-Za-z][\w.-]*")
_LOCAL_NAME = regex(r"(ip6-)?localhost[46]?(\..*)?|ip6-.*|broadcasthost")
_SECRET = regex(r"(pass|secret|token)\w*=")
_DEBIAN_OWN_ADDRESS = "127.0.1.1"


@dataclass(frozen=True, slots=True)
class NodeList:
    """The nodes that the operator listed."""

    entries: tuple[NodeEntry, ...]
    notes: tuple[str, ...] = ()
    """Messages about the parts of the input that were not used."""

    def only(self) -> NodeEntry:
        """Return the single entry. Raises UsageError if there are several."""
        if len(self.entries) > 1:
            names = format_list([entry.node.name for entry in self.entries], most=4)
            raise UsageError(f"Only one node can be given here, but the list has {names}.")
        return self.entries[0]


def parse_node_list(arguments: Sequence[str], *, prefer_separate: bool = False) -> NodeList:
    """Parse command-line arguments, or one pasted text, into at least one node. Raises UsageError.

    `ADDRESS NAME` is one node. With `prefer_separate`, two such arguments are two nodes, as they have always been for
    `corotui new`, unless the pattern repeats.
    """
    if sum(map(len, arguments)) > _MAX_TEXT:
        raise UsageError(f"The node list is longer than {_MAX_TEXT:,} characters.", next_step="List only the nodes.")
    arguments = [_INVISIBLE.sub("", argument).strip() for argument in arguments]
    is_inventory = any(_is_inventory_word(word) for argument in arguments for word in _uncommented(argument))
    is_words = bool(arguments) and all(_is_one_word(argument, is_inventory=is_inventory) for argument in arguments)
    lines = [_checked_words(arguments)] if is_words else _lines(arguments)
    if any(len(word) > _MAX_WORD for line in lines for word in line):
        raise UsageError(f"A word is longer than {_MAX_WORD:,} characters.", next_step=DESTINATION_ADVICE)
    for line in lines:
        _reject_other_formats(line, is_pasted=not is_words, is_inventory=is_inventory)
    if is_inventory:
        return _read_inventory(lines)
    _reject_heading(lines)
    _reject_second_column(lines)
    return _read_lines(lines, prefer_separate=prefer_separate and is_words)


def inventory_list(hosts: Sequence[tuple[NodeEntry, Variables]]) -> NodeList:
    """Return the node list for inventory hosts and their variables. Raises UsageError."""
    notes = [note for _, variables in hosts for note in variable_notes(variables)]
    return _checked_list((with_variables(entry, variables) for entry, variables in hosts), notes)


def without_link_addresses(entries: Sequence[NodeEntry]) -> list[Node]:
    """Return the nodes for a cluster whose links are not chosen yet. Raises UsageError if an address would be lost."""
    for entry in entries:
        if not set(entry.addresses) <= {entry.node.host}:
            raise UsageError(
                f"{entry.node.name} has link addresses, but a new cluster needs only each node's address for SSH.",
                next_step=f"Write {entry.node.name}={entry.node.host}. corotui detects the other addresses. Choose "
                "the links with `corotui network DIR --use NETWORK`, or on the Network screen.",
            )
    return [entry.node for entry in entries]


def _checked_list(entries: Iterable[NodeEntry], notes: Sequence[str]) -> NodeList:
    listed = tuple(islice(entries, MAX_NODES + 1))
    if not listed:
        raise UsageError("The list contains no node.", next_step=DESTINATION_ADVICE)
    if len(listed) > MAX_NODES:
        raise UsageError(f"The list has more than {MAX_NODES} nodes, which is the limit of corosync.")
    names = set()
    for entry in listed:
        if entry.node.name in names:
            raise UsageError(f"Two nodes have the name {entry.node.name}.", next_step=DESTINATION_ADVICE)
        names.add(entry.node.name)
    return NodeList(listed, tuple(dict.fromkeys(notes)))


# Words and lines


def _is_inventory_word(word: str) -> bool:
    return _GROUP.fullmatch(word) is not None or re.match(r"ansible_\w+=", word) is not None


def _is_one_word(argument: str, *, is_inventory: bool) -> bool:
    """True if an argument is a single word. The shell has removed the quotes from a variable's value."""
    return len(argument.split()) <= 1 or (is_inventory and _VARIABLE.fullmatch(argument) is not None)


def _checked_words(words: Sequence[str]) -> Line:
    if any(re.fullmatch(r"""#.*|\w+=(["'])(?!.*\1).*""", word) for word in words):
        raise UsageError(
            "The list contains a comment or a quoted value, and the shell has split it into words.",
            next_step='Put the whole list in quotes, as in "$(cat FILE)".',
        )
    if "" in words:
        raise UsageError("One of the nodes is empty.", next_step=DESTINATION_ADVICE)
    return list(words)


def _lines(arguments: Sequence[str]) -> list[Line]:
    lines = (_words(text) for argument in arguments for text in argument.splitlines())
    return [line for line in lines if line]


def _uncommented(argument: str) -> Iterator[str]:
    return (word for line in _lines([argument]) for word in line)


def _words(text: str) -> Line:
    """Split a line into words, without its comment, list marker and continuation mark."""
    text = re.sub(r"^\s*(;.*|[-*]\s)|\s\\\s*$", "", text)
    text = re.sub(r"^\s*(\w+)\s+=\s*", r"\1=", text)  # allowed in [group:vars]
    words: Line = []
    for word in _WORD.findall(text):
        before, comment, _ = (word, "", "") if _VARIABLE.fullmatch(word) else word.partition("#")
        words += filter(None, [before])
        if comment:
            break
    return words


def _unquoted(text: str) -> str:
    return text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "\"'" else text


def _reject_heading(lines: Sequence[Line]) -> None:
    """Raise UsageError if the list begins with the heading of a column."""
    if len(lines) > 1 and _HEADING.fullmatch(heading := _unquoted(lines[0][0].rstrip(",;"))):
        step = f"Remove the heading. If a node has this name, write {heading}=ADDRESS."
        raise UsageError(f"The list begins with the heading {heading}.", next_step=step)


def _reject_second_column(lines: Sequence[Line]) -> None:
    """Raise UsageError for a table of names with another column, such as the role or the site."""
    rows = [[_unquoted(item) for word in line for item in _SEPARATOR.split(word) if item] for line in lines]
    second_words = []
    roles = []
    for row in rows:
        # An address and its names are a line of /etc/hosts.
        if _is_mixed(row) or not all(map(_BARE_NAME.fullmatch, row[1:])):
            continue
        # Names that differ only in their numbers are a long list that was wrapped.
        stems = {re.sub(r"[0-9]+", "", name.rpartition("@")[2]).partition(".")[0] for name in row}
        if len(stems) > 1:
            second_words.append(row[1])
        roles += [word for name, word in pairwise(row) if _ROLE.fullmatch(word) and not _ROLE.fullmatch(name)]
    # In a single line, as the shell makes it of an unquoted list, one such word can be the name of a node.
    has_roles = len(roles) > 1 or (roles and len(rows) > 1)
    if has_roles or len(second_words) > 1:
        word = excerpt((roles or second_words)[0], 80)
        raise UsageError(
            f"It is unclear whether {word} is a node, or describes the node before it.",
            next_step="Write one node on each line, without other columns.",
        )


def _reject_other_formats(line: Line, *, is_pasted: bool, is_inventory: bool) -> None:
    """Raise UsageError for text whose keywords would otherwise become nodes."""
    keys = [word for word in line if word.endswith(":") and not word.endswith("::") and "=" not in word]
    if any(is_pasted or _KEY.fullmatch(key) for key in keys):
        raise UsageError(
            "The list looks like YAML, corosync.conf or the output of a command.",
            next_step=f"{DESTINATION_ADVICE} For a YAML inventory, use --inventory FILE --group NAME.",
        )
    if len(line) > 1 and (line[0] == "Host" or line[0].lower() == "hostname"):
        step = "List the nodes without keywords or headings, as in db1 db2 db3. Your ~/.ssh/config applies to them."
        raise UsageError(f"The list contains the keyword {line[0]}.", next_step=step)
    items = [] if is_inventory else [item for word in line for item in _SEPARATOR.split(word) if item]
    numbers = [item for item in items if re.fullmatch(r"[0-9]+[.)]?", item)]
    if 0 < len(numbers) < len(items):
        step = f"{DESTINATION_ADVICE} Write a range as db[1,2] or 10.0.0.[11,12]."
        raise UsageError(f"The number {excerpt(numbers[0], 20)} is not a node.", next_step=step)
    is_command = line[0] in ("ssh", "pcs", "crm", "pvecm", "sudo") and len(line) > 1
    if is_command or "and" in line[1:-1]:
        raise UsageError(f"{line[0] if is_command else 'and'!r} is not a node.", next_step=DESTINATION_ADVICE)


def _entries(word: str) -> Iterator[NodeEntry]:
    reject_password(word)
    return map(parse_destination, expand_ranges(_unquoted(word)))


# INI inventories


def _read_inventory(lines: Sequence[Line]) -> NodeList:
    """Read the hosts of one group, with their own variables and those of [GROUP:vars] and [all:vars]."""
    hosts: dict[NodeEntry, dict[str, str]] = {}
    groups: dict[str, set[NodeEntry]] = {}
    shared: dict[str, dict[str, str]] = {"all": {}}
    group = "ungrouped"
    kind = None
    for line in lines:
        targets: list[dict[str, str]] = []  # where the line's next variable belongs
        for previous, word in pairwise(["", *line]):
            if heading := _GROUP.fullmatch(word):
                group, kind = heading.group("name", "kind")
                targets = []
            elif variable := _VARIABLE.fullmatch(word):
                targets = [shared.setdefault(group, {})] if kind == "vars" else targets
                if not targets:
                    step = "Write an inventory line as db1 ansible_host=10.0.0.11, or use --inventory FILE."
                    raise UsageError(f"The variable {variable['name']} does not follow a host.", next_step=step)
                for target in targets:
                    target[variable["name"]] = _unquoted(variable["value"])
            elif kind == "children":
                continue  # the name of a group
            elif kind == "vars" or (targets and (len(lines) > 1 or _SECRET.search(previous))):
                # The word is not quoted in the message, because it may be the rest of a password.
                raise _use_ansible("An inventory line has a word that is not of the form NAME=VALUE.")
            else:
                entries = [entry for part in _SEPARATOR.split(word) if part for entry in _entries(part)]
                targets = [hosts.setdefault(entry, {}) for entry in entries]
                groups.setdefault(group, set()).update(entries)
                if len(hosts) > MAX_NODES:
                    return _checked_list(hosts, ())
    if len({frozenset(members) for name, members in groups.items() if name != "all"}) > 1:
        raise _use_ansible(f"The list has several groups: {format_list(list(groups), most=6)}.")
    if others := [name for name in shared if name not in ("all", *groups)]:
        raise _use_ansible(f"The list has variables of the group {others[0]}, but not its hosts.")
    defaults = {name: value for variables in shared.values() for name, value in variables.items()}
    listed = inventory_list([(entry, defaults | own) for entry, own in hosts.items()])
    unused = dict.fromkeys(name for own in hosts.values() for name in own if not name.startswith("ansible_"))
    notes = [f"Ignored these inventory variables: {format_list(list(unused), most=6)}."] if unused else []
    return replace(listed, notes=(*listed.notes, *notes))


def _use_ansible(what: str) -> UsageError:
    return UsageError(what, next_step="List the hosts of one group, or use --inventory FILE --group NAME.")


# Plain lists, pcs and /etc/hosts


@dataclass(frozen=True, slots=True)
class _HostsRow:
    """An address and its names."""

    address: str
    names: tuple[str, ...]


def _read_lines(lines: Sequence[Line], *, prefer_separate: bool) -> NodeList:
    parts = [part for line in lines for part in _split_at_commas(line, is_table=len(lines) > 1)]
    tables = [_rows(part, prefer_separate=prefer_separate, is_alone=len(lines) == 1) for part in parts]
    rows = [row for table in tables for row in table]
    if rows and len(lines) > 1 and not all(tables):
        line = next(part for part, table in zip(parts, tables, strict=True) if not table)
        reject_password(line[0])
        raise UsageError(
            f"The line that starts with {excerpt(line[0], 80)!r} is not an address and a name, as the other lines are.",
            next_step="Remove headings, and write each line as in /etc/hosts: 10.0.0.11 db1.",
        )
    notes: list[str] = []
    used = _used_rows(rows, notes)
    if prefer_separate and not rows and any(map(_is_mixed, parts)):
        notes.append("Each address and each name is a separate node. To name a node, write NAME=ADDRESS.")

    def entries() -> Iterator[NodeEntry]:
        for part, table in zip(parts, tables, strict=True):
            yield from (
                (used.pop(row) for row in table if row in used) if table else _listed_entries(part, prefer_separate)
            )

    return _checked_list(entries(), notes)


def _split_at_commas(line: Line, *, is_table: bool) -> list[Line]:
    """Split a line at commas and semicolons. In a table, `NAME,ADDRESS` stays together."""
    for word in line:
        reject_password(word)
    joined = [word for word in line if len([part for part in _SEPARATOR.split(word) if part]) > 1]
    # One node's addresses are written as `a,a-ring1 b,b-ring1` in pcs 0.9, and as NAME=A,B in `corotui conf new`.
    if len(joined) > 1 or any(map(_NAMED_ADDRESSES.fullmatch, joined)) or ";" in line:
        step = "Separate all nodes with commas, or all with spaces, and give one address for each node."
        raise UsageError("It is unclear what the commas or semicolons in the list separate.", next_step=step)
    parts = [_WORD.findall(part) for part in _SEPARATOR.split(" ".join(line))]
    words = [_unquoted(word) for part in parts for word in part]
    return [words] if is_table and _is_mixed(words) else [part for part in parts if part]


def _is_address_or_range(word: str) -> bool:
    return is_address(expand_ranges(word)[0])


def _is_mixed(words: Line) -> bool:
    """True if the words are bare addresses and bare names, and include both."""
    if any(re.search(r"[@=/]|^[^:\[]*:[0-9]+$|\]:", word) for word in words):
        return False
    return len(set(map(_is_address_or_range, words))) == 2


def _rows(words: Line, *, prefer_separate: bool, is_alone: bool) -> list[_HostsRow]:
    """Pair the addresses and names of a line. Return no rows if each word is a node.

    `is_alone` is True if the input has no other line.
    """
    if not _is_mixed(words):
        return []
    runs = [list(run) for _, run in groupby(words, _is_address_or_range)]
    starts_with_address = _is_address_or_range(words[0])
    addresses, names = (runs[::2], runs[1::2]) if starts_with_address else (runs[1::2], runs[::2])
    has_loopback = any(word.startswith("127.") or word == "::1" for word in words)
    if is_alone and names == [["localhost"]] and not has_loopback:
        return []  # this machine and its peers, not a line of /etc/hosts
    has_range = any(expand_ranges(word) != [word] for word in words)
    has_alias = len(set(map(default_name, names[0]))) < len(names[0]) or _LOCAL_NAME.fullmatch(names[0][-1])
    if prefer_separate and len(runs) < 4 and not (has_range or (has_alias and len(names[0]) > 1)):
        return []
    is_paired = len(addresses) == len(names) and all(len(run) == 1 for run in addresses) and not has_range
    may_have_aliases = starts_with_address and (has_alias or len(names) > 1 or not is_alone)
    if not is_paired or (any(len(run) > 1 for run in names) and not may_have_aliases):
        raise UsageError(
            "It is unclear which names and addresses in the list belong together.",
            next_step="Write NAME=ADDRESS for each node, as in db1=10.0.0.11, or put commas between the nodes.",
        )
    return [_HostsRow(run[0], tuple(own)) for run, own in zip(addresses, names, strict=True)]


def _used_rows(rows: Sequence[_HostsRow], notes: list[str]) -> dict[_HostsRow, NodeEntry]:
    """Return the node of each row that describes one. Appends a message to `notes` for what is skipped."""
    remote = [row for row in rows if not _is_local(row)]
    if not all(ip_address(row.address).is_loopback for row in remote):
        remote = [row for row in remote if not ip_address(row.address).is_loopback]
    kept = set(remote)
    if skipped := dict.fromkeys(row.names[0] for row in rows if row not in kept):
        notes.append(f"Skipped the local entries of /etc/hosts: {format_list(list(skipped), most=6)}.")
    used: dict[_HostsRow, NodeEntry] = {}
    by_host_name: dict[str, str] = {}
    aliases = []
    for row in remote:
        for name in row.names:
            check_host(name)
        name = checked_name(default_name(row.names[0]))
        if row.names[0] in by_host_name:
            notes.append(f"{name} is listed more than once. Using its first address, {by_host_name[row.names[0]]}.")
            continue
        by_host_name[row.names[0]] = row.address
        aliases += [alias for alias in row.names if default_name(alias) != name]
        used[row] = NodeEntry(Node(name, row.address), is_named=True)
    if aliases:
        notes.append(f"Ignored these aliases: {format_list(aliases, most=6)}.")
    return used


def _is_local(row: _HostsRow) -> bool:
    address = ip_address(row.address)
    is_special = address.is_multicast or address.is_unspecified or row.address == _DEBIAN_OWN_ADDRESS
    return is_special or any(map(_LOCAL_NAME.fullmatch, row.names))


def _listed_entries(words: Line, prefer_separate: bool) -> Iterator[NodeEntry]:
    """Yield the nodes of words that are destinations, ranges, or pcs's `NAME addr=ADDRESS…`."""
    previous: list[NodeEntry] = []
    for word in words:
        key, _, value = word.partition("=")
        if previous and key == "addr" and value:
            previous = [_with_address(entry, value) for entry in previous]
            continue
        is_setting = _SETTING.fullmatch(word) or (_WORD_VARIABLE.fullmatch(word) and not prefer_separate)
        if previous and not previous[-1].is_named and is_setting:
            raise UsageError(f"{key}= is not a setting of a node.", next_step=DESTINATION_ADVICE)
        yield from previous
        previous = list(_entries(word))
    yield from previous


def _with_address(entry: NodeEntry, address: str) -> NodeEntry:
    """Add a link address. The first one is also the SSH host, unless the entry has a name and a host."""
    check_host(address)
    node = entry.node if entry.is_named else replace(entry.node, host=address)
    return NodeEntry(node, is_named=True, addresses=(*entry.addresses, address))
