"""Compare two configurations by meaning instead of text, and determine how each change can be applied."""

from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.conf import options
from corotui.conf.cmap import Cmap, CmapEntry, parse_integer
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import ConfNode, Document, conf_nodes, nodes_in_map, running_nodes
from corotui.conf.effects import CRYPTO_RELOADS_SINCE, effective_crypto, effective_transport, value_in_effect
from corotui.conf.options import APPLY_METHODS, ApplyMethod, Option
from corotui.conf.syntax import to_display, to_latin1
from corotui.conf.version import Version
from corotui.patterns import regex

_RANK: dict[ApplyMethod, int] = {"none": 0, "reload": 1, "rolling": 2, "stop": 3}
_INTERFACE = regex(r"totem\.interface\.(\d+)\.(.+)")
_OPTIONS = ("totem.", "quorum.", "logging.", "system.")
# With a nodelist, the daemon sets these options itself (exec/totemconfig.c, 2.4 and 3.1). With knet it sets only the
# first.
_ADDED = ("bindnetaddr", "mcastaddr", "mcastport", "ttl", "broadcast")
CRYPTO_OPTIONS = (
    "totem.crypto_model",
    "totem.crypto_cipher",
    "totem.crypto_hash",
    "totem.secauth",
    "totem.key",
    "totem.keyfile",
)
_CIPHERS = ("totem.secauth", "totem.crypto_cipher", "totem.crypto_hash")
_PAST_TENSE = {"Add": "Added", "Remove": "Removed", "Set": "Set", "Change": "Changed"}


class ChangeKind(Enum):
    """Whether a change affects a value, or adds or removes a node or link."""

    VALUE = auto()
    NODE_ADDED = auto()
    NODE_REMOVED = auto()
    LINK_ADDED = auto()
    LINK_REMOVED = auto()


@dataclass(frozen=True, slots=True)
class SettingChange:
    """A change of one setting."""

    what: str
    """The stable identifier of the change in JSON output, such as "totem.token" or "node node3 added"."""
    old: str | None
    """The setting's old value, or None if the setting was absent before the change."""
    new: str | None
    """The setting's new value, or None if the setting is absent after the change."""
    apply_method: ApplyMethod
    """How the change takes effect; see `APPLY_METHODS`."""
    why: str = ""
    """An explanation of why the change needs `apply_method`, or of what the operator must do.

    Empty if no explanation is needed.
    """
    moved_link: int | None = None
    """The link that can be removed and added again by two reloads, which applies the change without a full stop.

    None if that is not possible. Another link must carry the cluster traffic in the meantime.
    """
    kind: ChangeKind = ChangeKind.VALUE
    moved_node: int | None = None
    """The ID of the node whose address changes."""

    @property
    def is_presence(self) -> bool:
        """True if a node or link is added or removed."""
        return self.kind is not ChangeKind.VALUE

    @property
    def changes_membership(self) -> bool:
        """True if a node is added or removed."""
        return self.kind in (ChangeKind.NODE_ADDED, ChangeKind.NODE_REMOVED)

    @property
    def splits_cluster(self) -> bool:
        """True if nodes with the old value cannot communicate with nodes that have the new value."""
        needs_all = self.apply_method == "stop" and self.moved_link is None
        return needs_all or (self.what in CRYPTO_OPTIONS and self.apply_method != "none")

    @property
    def sentence(self) -> str:
        """The change as a step of a plan: "Add node3.", "Change totem.token from 3000 to 5000."."""
        verb, rest = self._clause()
        return f"{verb} {rest}."

    @property
    def past_sentence(self) -> str:
        """The change as a result: "Added node3.", "Changed totem.token from 3000 to 5000."."""
        verb, rest = self._clause()
        return f"{_PAST_TENSE[verb]} {rest}."

    @property
    def phrase(self) -> str:
        """A short description of the change for lists and histories: "node3 added", "token 3000 -> 5000".

        Do not change the wording. It is part of the reload event, which hook patterns match.
        """
        if self.is_presence:
            return f"{self._node_or_link} {'added' if self.old is None else 'removed'}"
        name = self.what.removeprefix("totem.")
        if self.old is None:
            return f"{name} set to {self.new}"
        return f"{name} not set any more" if self.new is None else f"{name} {self.old} -> {self.new}"

    @property
    def _node_or_link(self) -> str:
        """The name of the node or link that is added or removed."""
        name = self.new or self.old or ""
        return name if self.changes_membership else f"link {name}"

    def _clause(self) -> tuple[str, str]:
        """Return the verb that describes the change, and the rest of the sentence."""
        if self.is_presence:
            return "Add" if self.old is None else "Remove", self._node_or_link
        old = self.old or "an empty value"
        new = self.new or "an empty value"
        if self.old is None:
            return "Set", f"{self.what} to {new}"
        if self.new is None:
            return "Remove", f"{self.what} (previously {old})"
        if old == new:  # the values of a secret are hidden
            return "Change", self.what
        return "Change", f"{self.what} from {old} to {new}"

    def to_json(self) -> dict[str, object]:
        return {"what": self.what, "old": self.old, "new": self.new, "needs": self.apply_method, "why": self.why}


@dataclass(frozen=True, slots=True)
class ConfDiff:
    """All setting changes between two versions of corosync.conf."""

    changes: tuple[SettingChange, ...]
    """The changes, most disruptive first."""
    apply_method: ApplyMethod
    """The method, such as a reload or a restart, that is required for all of the changes to take effect."""

    @property
    def apply_method_text(self) -> str:
        """`apply_method` as a noun phrase, such as "a reload"."""
        return APPLY_METHODS[self.apply_method]

    def to_json(self) -> dict[str, object]:
        return {"changes": [change.to_json() for change in self.changes], "needs": self.apply_method}


def diff_documents(old: Document, new: Document, *, release: Version = DEFAULT_RELEASE) -> ConfDiff:
    """Return what changes for corosync if `new` replaces `old`.

    Comments, formatting, order and explicitly written defaults are ignored.
    """
    return _diff(_Settings(old.cmap(release), conf_nodes(old)), _Settings(new.cmap(release), conf_nodes(new)), release)


def diff_running(running: Mapping[str, str], new: Document, *, release: Version = DEFAULT_RELEASE) -> ConfDiff | None:
    """Return what changes if a daemon with the cmap `running` loads the new file.

    Return None if only one of the two has a nodelist, because added and removed nodes cannot be determined.
    """
    nodes = conf_nodes(new)
    held = running_nodes(running, nodes)
    if bool(nodes) != bool(held):
        return None
    after = new.cmap(release)
    return _diff(_Settings(_running_options(running, after, release), held), _Settings(after, nodes), release)


def diff_maps(before: Mapping[str, str], after: Mapping[str, str]) -> ConfDiff:
    """Return the changes between two states of a daemon's cmap."""
    old = _Settings(_running_options(before, Cmap(), DEFAULT_RELEASE), nodes_in_map(before))
    new = _Settings(_running_options(after, Cmap(), DEFAULT_RELEASE), nodes_in_map(after))
    return _diff(old, new, DEFAULT_RELEASE)


class _Settings(NamedTuple):
    """The settings of a file or of a running daemon."""

    cmap: Cmap
    nodes: Sequence[ConfNode]


def _diff(old: _Settings, new: _Settings, release: Version) -> ConfDiff:
    changes = [*_nodes(old, new, release), *_options(old, new, release)]
    changes.sort(key=lambda change: -_RANK[change.apply_method])
    return ConfDiff(tuple(changes), changes[0].apply_method if changes else "none")


def _running_options(running: Mapping[str, str], after: Cmap, release: Version) -> Cmap:
    """Return the options of a running daemon, except those that the daemon added itself."""
    held = Cmap()
    added = _ADDED[:1] if running.get("totem.transport", "knet") == "knet" and release.grammar >= 3 else _ADDED
    for key, value in running.items():
        written = after.entries.get(key)
        if written is None:
            option = options.find_by_map_key(key) if key.startswith(_OPTIONS) else None
            match = _INTERFACE.fullmatch(key)
            if option is None or not option.is_known(release) or (match is not None and match[2] in added):
                continue
        number = parse_integer(value, "u64") if written is not None and isinstance(written.value, int) else None
        held.entries[key] = CmapEntry(to_latin1(value) if number is None else number, 0)
    return held


def _nodes(old: _Settings, new: _Settings, release: Version) -> Iterator[SettingChange]:
    knet = _is_knet(old, new, release)
    by_id = _has_unique_ids(old.nodes) and _has_unique_ids(new.nodes)
    old_nodes = {_identity(node, by_id=by_id): node for node in old.nodes}
    new_nodes = {_identity(node, by_id=by_id): node for node in new.nodes}
    old_links = _links(old.nodes)
    new_links = _links(new.nodes)
    added = [node for key, node in new_nodes.items() if key not in old_nodes]
    for key, node in new_nodes.items():
        before = old_nodes.get(key) or next((other for other in old.nodes if node.is_same_machine(other)), None)
        if before is None:
            yield SettingChange(f"node {node.label} added", None, node.label, "reload", kind=ChangeKind.NODE_ADDED)
        elif before.nodeid != node.nodeid:
            yield _renumbered(before, node)
        else:
            moves = knet and _can_move(options.find("nodelist.node.ringX_addr"), release)
            yield from _node(before, node, old_links & new_links, moves=moves)
    for key, node in old_nodes.items():
        if key not in new_nodes and not any(node.is_same_machine(other) for other in added):
            why = "Stop corosync on this node first."
            what = f"node {node.label} removed"
            yield SettingChange(what, node.label, None, "reload", why, kind=ChangeKind.NODE_REMOVED)
    link_method: ApplyMethod = "reload" if knet else "stop"
    for link in sorted(new_links - old_links if old_links else ()):
        yield SettingChange(f"link {link} added", None, str(link), link_method, kind=ChangeKind.LINK_ADDED)
    for link in sorted(old_links - new_links if new_links else ()):
        why = "The remaining links must carry the cluster traffic."
        yield SettingChange(f"link {link} removed", str(link), None, link_method, why, kind=ChangeKind.LINK_REMOVED)


def _renumbered(before: ConfNode, node: ConfNode) -> SettingChange:
    why = (
        "corosync treats a new ID as a different node. Either remove the node, wait until it has left the cluster and "
        "add it again, or stop all nodes."
    )
    old = None if before.nodeid is None else str(before.nodeid)
    new = None if node.nodeid is None else str(node.nodeid)
    return SettingChange(f"nodeid of {node.label}", old, new, "stop", why)


def _is_knet(old: _Settings, new: _Settings, release: Version) -> bool:
    """True if the transport is knet both before and after the change."""
    return effective_transport(old.cmap, release) == effective_transport(new.cmap, release) == "knet"


def _can_move(option: Option | None, release: Version) -> bool:
    """True if a change of this link option can be applied by removing the link and adding it again."""
    return option is not None and option.moves_since is not None and release >= option.moves_since


def _node(old: ConfNode, new: ConfNode, links: set[int], *, moves: bool) -> Iterator[SettingChange]:
    """Yield the changes to one node's name, votes and addresses.

    `links` are the links that exist in both configurations. `moves` is True if an address can be changed by removing
    its link and adding it again.
    """
    if old.name != new.name:
        known = new.nodeid or next(iter(new.addresses.values()), new.label)
        yield SettingChange(f"name of node {known}", old.name or None, new.name or None, "reload")
    if old.votes != new.votes:
        yield SettingChange(f"votes of {new.label}", str(old.votes), str(new.votes), "reload")
    for link in sorted(links):
        before = old.addresses.get(link)
        after = new.addresses.get(link)
        if before != after:
            why = "A reload cannot change an address. Remove the link and add it again, or stop all nodes."
            moved_link = link if moves else None
            what = f"address of {new.label} on link {link}"
            yield SettingChange(what, before, after, "stop", why, moved_link, moved_node=new.nodeid)


def _links(nodes: Sequence[ConfNode]) -> set[int]:
    """Return the links on which any node has an address."""
    return {link for node in nodes for link in node.addresses}


def _has_unique_ids(nodes: Sequence[ConfNode]) -> bool:
    ids = [node.nodeid for node in nodes if node.nodeid is not None]
    return len(ids) == len(set(ids))


def _identity(node: ConfNode, *, by_id: bool) -> object:
    if by_id and node.nodeid is not None:
        return node.nodeid
    return node.name or tuple(sorted(node.addresses.items()))


def _options(old: _Settings, new: _Settings, release: Version) -> Iterator[SettingChange]:
    before = old.cmap
    after = new.cmap
    knet = _is_knet(old, new, release)
    # The nodelist address overrides bindnetaddr, also in the daemon's map (exec/totemconfig.c, 2.4 and 3.1).
    replaced = {f"totem.interface.{link}.bindnetaddr" for link in _links(old.nodes) & _links(new.nodes)}
    for key in sorted(before.entries.keys() | after.entries.keys()):
        if key.startswith("nodelist.") or key in replaced:
            continue
        old_value = None if key not in before.entries else before.entries[key].value
        new_value = None if key not in after.entries else after.entries[key].value
        if old_value == new_value:
            continue
        option = options.find_by_map_key(key)
        if key in _CIPHERS:
            if _is_same_crypto(key, before, after, release):
                continue
        elif option is not None:
            # An explicit value may equal the default that applies when the option is absent.
            held = value_in_effect(key, option, before, release)
            wanted = value_in_effect(key, option, after, release)
            if held and held == wanted:
                continue
        shown_old = None if old_value is None else to_display(str(old_value))
        shown_new = None if new_value is None else to_display(str(new_value))
        if key == "totem.key":
            shown_old = shown_old and "(a key)"
            shown_new = shown_new and "(a key)"
        needs, why = _apply_method(key, option, release, effective_transport(after, release))
        match = _INTERFACE.fullmatch(key)
        moves = match is not None and knet and needs == "stop" and _can_move(option, release)
        yield SettingChange(_shown(key), shown_old, shown_new, needs, why, int(match[1]) if match and moves else None)


def _shown(key: str) -> str:
    match = _INTERFACE.fullmatch(key)
    return to_display(f"{match[2]} of link {match[1]}" if match else key)


def _is_same_crypto(key: str, before: Cmap, after: Cmap, release: Version) -> bool:
    """True if the change of `key` leaves the effective cipher or hash the same.

    If the cipher or hash is not set, secauth determines it.
    """
    old = effective_crypto(before, release)
    new = effective_crypto(after, release)
    if key == "totem.secauth":
        return old == new
    part = _CIPHERS.index(key) - 1
    return old[part] == new[part]


def _apply_method(key: str, option: Option | None, release: Version, transport: str) -> tuple[ApplyMethod, str]:
    if key.startswith("uidgid."):
        return "reload", ""
    if option is None or not option.is_known(release):
        return "none", "corosync ignores this option."
    if option.transports and transport not in option.transports:
        return "none", f"The {transport} transport does not use this option."
    if key in CRYPTO_OPTIONS:
        if release < CRYPTO_RELOADS_SINCE:
            return "stop", "This release reads the option only at startup, and all nodes must use the same value."
        if option.key in ("totem.key", "totem.keyfile"):
            return "reload", "Copy the new key to all nodes first."
        return "reload", "All nodes must have the same authkey first."
    if option.change == "stop" and key.startswith("totem.interface."):
        return "stop", "A reload does not reconfigure a running link, and all nodes must use the same value."
    if option.change == "stop":
        return "stop", "corosync reads this option only at startup, and all nodes must use the same value."
    if option.change == "rolling":
        return "rolling", "corosync reads this option only at startup."
    return option.change, ""
