"""Compares two files: what changed in meaning, not in text, and what it takes to apply each change."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from corotui.conf import options
from corotui.conf.cmap import Cmap, CmapEntry, parse_integer
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import ConfNode, Document, conf_nodes, nodes_in_map, running_nodes
from corotui.conf.effects import CRYPTO_RELOADS_SINCE, effective_crypto, effective_transport, value_in_effect
from corotui.conf.options import APPLY_METHODS, ApplyMethod, Option
from corotui.conf.syntax import to_display, to_latin1
from corotui.conf.version import Version

_RANK: dict[ApplyMethod, int] = {"none": 0, "reload": 1, "rolling": 2, "stop": 3}
_INTERFACE = re.compile(r"totem\.interface\.(\d+)\.(.+)").fullmatch
_OPTIONS = ("totem.", "quorum.", "logging.", "system.")
# With a nodelist the daemon sets these itself (exec/totemconfig.c, 2.4 and 3.1), with knet only the first of them.
_ADDED = ("bindnetaddr", "mcastaddr", "mcastport", "ttl", "broadcast")
_CRYPTO = (
    "totem.crypto_model",
    "totem.crypto_cipher",
    "totem.crypto_hash",
    "totem.secauth",
    "totem.key",
    "totem.keyfile",
)
_CIPHERS = ("totem.secauth", "totem.crypto_cipher", "totem.crypto_hash")


@dataclass(frozen=True, slots=True)
class SettingChange:
    """One change."""

    what: str
    """Names the change: "node3 added", "totem.token"."""
    old: str | None
    """Value before, None if there was none."""
    new: str | None
    """Value after, None if there is none."""
    apply_method: ApplyMethod
    """What it takes until the change holds; see `APPLY_METHODS`."""
    why: str = ""
    """Why `apply_method` is needed, or what to do; "" where that is plain."""
    moved_link: int | None = None
    """The link that can be taken out and added again by two reloads instead of a stop; None where that does not help.
    Another link must carry the ring meanwhile."""

    @property
    def is_presence(self) -> bool:
        """Whether a node or a link comes or goes, not a value."""
        return self.what.endswith((" added", " removed")) and None in (self.old, self.new)

    @property
    def parts_nodes(self) -> bool:
        """Whether nodes with the old and the new value do not hear each other."""
        needs_all = self.apply_method == "stop" and self.moved_link is None
        return needs_all or (self.what in _CRYPTO and self.apply_method != "none")

    @property
    def sentence(self) -> str:
        """What happens, as a sentence: "node3 is added.", "totem.token: 3000 becomes 5000."."""
        if self.is_presence:
            subject, _, verb = self.what.removeprefix("node ").rpartition(" ")
            return f"{subject} is {verb}."
        value = f": {self.old or 'not set'} becomes {self.new or 'not set'}" if (self.old or self.new) else ""
        return f"{self.what}{value}."

    @property
    def phrase(self) -> str:
        """What changed, in a few words: "node3 added", "token 3000 -> 5000"."""
        if self.is_presence:
            return self.what.removeprefix("node ")
        name = self.what.removeprefix("totem.")
        if self.old is None:
            return f"{name} set to {self.new}"
        return f"{name} not set any more" if self.new is None else f"{name} {self.old} -> {self.new}"

    def to_json(self) -> dict[str, object]:
        return {"what": self.what, "old": self.old, "new": self.new, "needs": self.apply_method, "why": self.why}


@dataclass(frozen=True, slots=True)
class ConfDiff:
    """All changes between two files."""

    changes: tuple[SettingChange, ...]
    """The changes that are the hardest to apply come first."""
    apply_method: ApplyMethod
    """What all of them together take."""

    @property
    def apply_method_text(self) -> str:
        """What all changes together take, as text."""
        return APPLY_METHODS[self.apply_method]

    def to_json(self) -> dict[str, object]:
        return {"changes": [change.to_json() for change in self.changes], "needs": self.apply_method}


def diff_documents(old: Document, new: Document, *, release: Version = DEFAULT_RELEASE) -> ConfDiff:
    """What changes for corosync when the new file replaces the old one. Comments, layout, order and defaults that are
    written out change nothing."""
    return _diff(_Settings(old.cmap(release), conf_nodes(old)), _Settings(new.cmap(release), conf_nodes(new)), release)


def diff_running(running: Mapping[str, str], new: Document, *, release: Version = DEFAULT_RELEASE) -> ConfDiff | None:
    """What changes for a daemon that holds `running` in its map when it takes the new file, whatever its present file
    says. None where only the map or only the file has a nodelist: then nothing says which nodes come or go.
    """
    nodes = conf_nodes(new)
    held = running_nodes(running, nodes)
    if bool(nodes) != bool(held):
        return None
    after = new.cmap(release)
    return _diff(_Settings(_running_options(running, after, release), held), _Settings(after, nodes), release)


def diff_maps(before: Mapping[str, str], after: Mapping[str, str]) -> ConfDiff:
    """What changed for a daemon whose map held `before` and holds `after`."""
    old = _Settings(_running_options(before, Cmap(), DEFAULT_RELEASE), nodes_in_map(before))
    new = _Settings(_running_options(after, Cmap(), DEFAULT_RELEASE), nodes_in_map(after))
    return _diff(old, new, DEFAULT_RELEASE)


class _Settings(NamedTuple):
    """What a daemon reads, or holds."""

    cmap: Cmap
    """The options."""
    nodes: Sequence[ConfNode]
    """The nodelist."""


def _diff(old: _Settings, new: _Settings, release: Version) -> ConfDiff:
    changes = [*_nodes(old, new, release), *_options(old, new, release)]
    changes.sort(key=lambda change: -_RANK[change.apply_method])
    return ConfDiff(tuple(changes), changes[0].apply_method if changes else "none")


def _running_options(running: Mapping[str, str], after: Cmap, release: Version) -> Cmap:
    """The options that a daemon holds, without what it added itself."""
    held = Cmap()
    added = _ADDED[:1] if running.get("totem.transport", "knet") == "knet" and release.grammar >= 3 else _ADDED
    for key, value in running.items():
        written = after.entries.get(key)
        if written is None:
            option = options.find_by_map_key(key) if key.startswith(_OPTIONS) else None
            match = _INTERFACE(key)
            if option is None or not option.is_known(release) or (match is not None and match[2] in added):
                continue
        number = parse_integer(value, "u64") if written is not None and isinstance(written.value, int) else None
        held.entries[key] = CmapEntry(to_latin1(value) if number is None else number, 0)
    return held


def _nodes(old: _Settings, new: _Settings, release: Version) -> Iterator[SettingChange]:
    knet = _is_knet(old, new, release)
    old_nodes = {_identity(node): node for node in old.nodes}
    new_nodes = {_identity(node): node for node in new.nodes}
    old_links = _links(old.nodes)
    new_links = _links(new.nodes)
    added = [node for key, node in new_nodes.items() if key not in old_nodes]
    for key, node in new_nodes.items():
        before = old_nodes.get(key) or next((other for other in old.nodes if node.is_same_machine(other)), None)
        if before is None:
            yield SettingChange(f"node {node.label} added", None, node.label, "reload")
        elif before.nodeid != node.nodeid:
            yield _renumbered(before, node)
        else:
            moves = knet and _moves(options.find("nodelist.node.ringX_addr"), release)
            yield from _node(before, node, old_links & new_links, moves=moves)
    for key, node in old_nodes.items():
        if key not in new_nodes and not any(node.is_same_machine(other) for other in added):
            why = "Its corosync must be stopped by then."
            yield SettingChange(f"node {node.label} removed", node.label, None, "reload", why)
    for link in sorted(new_links - old_links if old_links else ()):
        yield SettingChange(f"link {link} added", None, str(link), "reload" if knet else "stop")
    for link in sorted(old_links - new_links if new_links else ()):
        why = "The other links must carry the ring meanwhile."
        yield SettingChange(f"link {link} removed", str(link), None, "reload" if knet else "stop", why)


def _renumbered(before: ConfNode, node: ConfNode) -> SettingChange:
    why = "For corosync it is another node. Remove it, wait until it has left the ring, add it; or stop all nodes."
    old = None if before.nodeid is None else str(before.nodeid)
    new = None if node.nodeid is None else str(node.nodeid)
    return SettingChange(f"nodeid of {node.label}", old, new, "stop", why)


def _is_knet(old: _Settings, new: _Settings, release: Version) -> bool:
    """Whether the links are knet's, before and after."""
    return effective_transport(old.cmap, release) == effective_transport(new.cmap, release) == "knet"


def _moves(option: Option | None, release: Version) -> bool:
    """Whether a changed option of a link takes effect when the link is taken out and added again."""
    return option is not None and option.moves_since is not None and release >= option.moves_since


def _node(old: ConfNode, new: ConfNode, links: set[int], *, moves: bool) -> Iterator[SettingChange]:
    """Changes of one node. `links`: the links that stay. `moves`: whether a link can be taken out and added again."""
    if old.name != new.name:
        known = new.nodeid or next(iter(new.addresses.values()), new.label)
        yield SettingChange(f"name of node {known}", old.name or None, new.name or None, "reload")
    if old.votes != new.votes:
        yield SettingChange(f"votes of {new.label}", str(old.votes), str(new.votes), "reload")
    for link in sorted(links):
        before = old.addresses.get(link)
        after = new.addresses.get(link)
        if before != after:
            why = "A reload refuses it: remove the link and add it again, or stop all nodes."
            moved_link = link if moves else None
            yield SettingChange(f"address of {new.label} on link {link}", before, after, "stop", why, moved_link)


def _links(nodes: Sequence[ConfNode]) -> set[int]:
    """The links on which a node has an address."""
    return {link for node in nodes for link in node.addresses}


def _identity(node: ConfNode) -> object:
    if node.nodeid is not None:
        return node.nodeid
    return node.name or tuple(sorted(node.addresses.items()))


def _options(old: _Settings, new: _Settings, release: Version) -> Iterator[SettingChange]:
    before = old.cmap
    after = new.cmap
    knet = _is_knet(old, new, release)
    # The address of the nodelist replaces a bindnetaddr, in the daemon's map too (exec/totemconfig.c, 2.4 and 3.1).
    replaced = {f"totem.interface.{link}.bindnetaddr" for link in _links(old.nodes) & _links(new.nodes)}
    for key in sorted(before.entries.keys() | after.entries.keys()):
        if key.startswith("nodelist.") or key in replaced:
            continue
        was = None if key not in before.entries else before.entries[key].value
        becomes = None if key not in after.entries else after.entries[key].value
        if was == becomes:
            continue
        option = options.find_by_map_key(key)
        if key in _CIPHERS:
            if _is_same_crypto(key, before, after, release):
                continue
        elif option is not None:
            # A value that is written out may be the default that applied before, or the other way round.
            held = value_in_effect(key, option, before, release)
            wanted = value_in_effect(key, option, after, release)
            if held and held == wanted:
                continue
        shown_old = None if was is None else to_display(str(was))
        shown_new = None if becomes is None else to_display(str(becomes))
        if key == "totem.key":
            shown_old = shown_old and "(a key)"
            shown_new = shown_new and "(a key)"
        needs, why = _needs(key, option, release, effective_transport(after, release))
        match = _INTERFACE(key)
        moves = match is not None and knet and needs == "stop" and _moves(option, release)
        yield SettingChange(_shown(key), shown_old, shown_new, needs, why, int(match[1]) if match and moves else None)


def _shown(key: str) -> str:
    match = _INTERFACE(key)
    return to_display(f"{match[2]} of link {match[1]}" if match else key)


def _is_same_crypto(key: str, before: Cmap, after: Cmap, release: Version) -> bool:
    """Whether one of `_CIPHERS` changes nothing: secauth decides what holds where a cipher or hash is not set."""
    old = effective_crypto(before, release)
    new = effective_crypto(after, release)
    if key == "totem.secauth":
        return old == new
    part = _CIPHERS.index(key) - 1
    return old[part] == new[part]


def _needs(key: str, option: Option | None, release: Version, transport: str) -> tuple[ApplyMethod, str]:
    if key.startswith("uidgid."):
        return "reload", ""
    if option is None or not option.is_known(release):
        return "none", "corosync does not read it."
    if option.transports and transport not in option.transports:
        return "none", f"The transport {transport} does not use it."
    if key in _CRYPTO:
        if release < CRYPTO_RELOADS_SINCE:
            return "stop", "This release reads it only at the start, and all nodes must agree."
        if option.key in ("totem.key", "totem.keyfile"):
            return "reload", "The new key must be on all nodes first."
        return "reload", "All nodes must have the same authkey first."
    if option.change == "stop" and key.startswith("totem.interface."):
        return "stop", "A reload leaves a running link as it is, and all nodes must agree."
    if option.change == "stop":
        return "stop", "All nodes must agree on it, and it is read only at the start."
    if option.change == "rolling":
        return "rolling", "It is read only at the start."
    return option.change, ""
