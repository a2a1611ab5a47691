"""What a plan is made from: the nodes' state, the file to roll out, and what several rules derive from both. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from functools import cached_property

from corotui.cluster.model import Cluster
from corotui.conf import summary
from corotui.conf.check import check
from corotui.conf.cmap import Cmap
from corotui.conf.constants import CONF_PATH
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import ConfNode, parse, running_nodes
from corotui.conf.effects import ConfEffects, compute_effects, default_pings, is_encrypted
from corotui.conf.semantic_diff import ConfDiff, SettingChange, diff_documents, diff_running
from corotui.conf.summary import ConfSummary, summarise
from corotui.conf.version import Version
from corotui.facts.model import NodeFacts
from corotui.prerequisites.corosync import conf_environment
from corotui.ring import tools
from corotui.ring.model import Ring
from corotui.rollout.model import DEFAULT_OPTIONS, ConfAction, KeyAction, PlanOptions, ServiceAction, StartOrder
from corotui.rollout.node.service import PacemakerState
from corotui.rollout.node.snapshot import NodeSnapshot
from corotui.source.releases import release_for
from corotui.ssh.file_scripts import sha256_of


def has_whole_map(running: Mapping[str, str], release: Version) -> bool:
    """Whether a daemon's map (cmap) has every setting of its file. 2.x and 3.x keep all of them, 1.x does not."""
    return release.grammar > 1 and "totem.version" in running


def has_full_reload(release: Version) -> bool:
    """Whether a reload makes a daemon read nearly all options again."""
    return release.major >= 3


def running_links(running: Mapping[str, str]) -> set[int]:
    """Returns the links for which a daemon holds an address of every node in its nodelist."""
    nodes = running_nodes(running, ())
    return set.intersection(*(set(node.addresses) for node in nodes)) if nodes else set()


def running_diff(old: bytes | None, running: Mapping[str, str], new: bytes, release: Version) -> ConfDiff | None:
    """Returns what changes for a daemon that gets the file `new`.

    `running`: the daemon's map. A whole map alone counts, since `old`, the present file, may have been edited after the
    daemon read it. None if neither map nor file says anything.
    """
    document = parse(new)
    difference = diff_running(running, document, release=release) if has_whole_map(running, release) else None
    if difference is None and old is not None:
        return diff_documents(parse(old), document, release=release)
    return difference


def unapplied_settings(conf: bytes, running: Mapping[str, str], release: Version) -> tuple[str, ...]:
    """Names the settings of a file that a running daemon has not taken over. Empty if the daemon's map is not known.

    They are what would change if the daemon read the file now.
    """
    if not running:
        return ()
    if release.grammar > 1:
        difference = diff_running(running, parse(conf), release=release)
        if difference is None:
            return ("nodelist",)
        return tuple(change.what for change in difference.changes if change.apply_method != "none")
    # A key that the map of 1.x lacks proves nothing: sections of the same name overwrite each other there.
    written = summarise(conf, release).cmap
    return tuple(key for key, value in written.items() if key.startswith("totem.") and running.get(key, value) != value)


def has_outdated_pings(running: Mapping[str, str]) -> bool:
    """Whether a daemon pings a link by an earlier token, by its map alone.

    knet's timers follow the token unless the file sets them. In 3.1.0 to 3.1.10 a reload with a new token computes them
    from the earlier token (exec/cfg.c); the next reload puts them right.
    """
    token = tools.parse_int(running.get("runtime.config.totem.token"))
    if not token or running.get("totem.transport", "knet") != "knet":
        return False  # the map has such timers with udp and udpu, too, where nothing is pinged
    for link in running_links(running):
        interface = f"totem.interface.{link}"
        pongs = tools.parse_int(running.get(f"{interface}.knet_pong_count")) or 2  # corosync's default
        for name, expected in zip(
            ("knet_ping_timeout", "knet_ping_interval"), default_pings(token, pongs), strict=True
        ):
            held = tools.parse_int(running.get(f"runtime.config.{interface}.{name}"))
            if held is not None and held != expected and not tools.parse_int(running.get(f"{interface}.{name}")):
                return True
    return False


@dataclass(frozen=True)
class PlanInputs:
    """What a plan is made from."""

    cluster: Cluster
    """The cluster as cluster.toml describes it."""
    conf: bytes
    """The corosync.conf to roll out."""
    facts: Mapping[str, NodeFacts]
    """Facts of each node of the cluster."""
    snapshots: Mapping[str, NodeSnapshot]
    """Files and daemon of each node of the cluster."""
    known_digests: Collection[str] = ()
    """sha256 of every configuration that was ever rolled out from this directory."""
    options: PlanOptions = DEFAULT_OPTIONS
    ring: Ring | None = None
    """The cluster as the running daemons report it, or None if it was not queried."""
    renews_key: bool = False
    """Whether all nodes get a new key, whatever they have."""
    given_sha256: str = ""
    """sha256 of the directory's file, where `conf` has another config_version; else ""."""

    @cached_property
    def names(self) -> tuple[str, ...]:
        """Names of the cluster's nodes, in its order."""
        return tuple(node.name for node in self.cluster.nodes)

    @cached_property
    def target_release(self) -> Version:
        """The corosync that must accept the configuration."""
        return release_for(self.facts, self.cluster.install)

    @cached_property
    def target_summary(self) -> ConfSummary:
        """What the file to roll out says."""
        return summary.summarise(self.conf, self.target_release)

    @cached_property
    def target_effects(self) -> ConfEffects:
        """What the file to roll out comes to."""
        return compute_effects(parse(self.conf), release=self.target_release)

    @cached_property
    def versions(self) -> dict[str, list[str]]:
        """Version of corosync -> the nodes that have it."""
        versions: dict[str, list[str]] = {}
        for name, facts in self.facts.items():
            if facts.corosync.version:
                versions.setdefault(facts.corosync.version, []).append(name)
        return versions

    @property
    def series(self) -> set[int]:
        """The series of corosync on the nodes, 1, 2 or 3. Different series do not talk to each other."""
        return {release.grammar for facts in self.facts.values() if (release := facts.corosync.release)}

    @property
    def pacemaker(self) -> dict[str, PacemakerState]:
        """Node -> Pacemaker there."""
        return {name: snapshot.pacemaker for name, snapshot in self.snapshots.items()}

    @cached_property
    def diagnostics(self) -> Sequence[Diagnostic]:
        """What is wrong in the file to roll out, on these nodes."""
        environment = conf_environment(self.facts.values())
        return check(parse(self.conf), release=self.target_release, environment=environment)

    @cached_property
    def conf_sha256(self) -> str:
        """sha256 of the file to roll out."""
        return sha256_of(self.conf)

    def summary_on(self, node: str) -> ConfSummary | None:
        """Returns what the present file of a node says, None if there is none."""
        conf = self.snapshots[node].conf
        return None if conf is None else summary.summarise(conf, self.target_release)

    def running_diff(self, node: str) -> ConfDiff | None:
        """Returns what changes for the daemon that runs on a node; None if neither its map nor its file says that."""
        snapshot = self.snapshots[node]
        return running_diff(snapshot.conf, snapshot.cmap, self.conf, self.target_release)

    def runs_on_other_values(self, node: str) -> bool:
        """Whether a daemon whose map is not whole, as that of 1.x, holds other values than its file has."""
        snapshot = self.snapshots[node]
        if snapshot.conf is None or has_whole_map(snapshot.cmap, self.target_release):
            return False
        return bool(unapplied_settings(snapshot.conf, snapshot.cmap, self.target_release))

    def ring_file(self, node: str) -> bytes | None:
        """Returns the corosync.conf of a node; None if it has none, or only the one-node sample of its package."""
        present = self.summary_on(node)
        return None if present is None or present.is_package_sample else self.snapshots[node].conf

    @cached_property
    def in_ring(self) -> tuple[str, ...]:
        """The nodes where corosync runs, unless it runs on the sample of its package."""
        running = [name for name in self.names if self.snapshots[name].running]
        return tuple(name for name in running if self.ring_file(name) or not self.snapshots[name].conf)

    @cached_property
    def main_ring(self) -> frozenset[str]:
        """The members of the largest ring; a reload reaches exactly these nodes.

        A node whose map is not known counts as a member.
        """
        running = self.in_ring
        members = {name: frozenset(tools.member_ids(self.snapshots[name].cmap)) for name in running}
        ids = {name: tools.local_node_id(self.snapshots[name].cmap) for name in running}
        unknown = frozenset(name for name in running if not members[name] or ids[name] is None)
        rings = [
            frozenset(other for other in members if ids[other] in members[name] and ids[name] in members[other])
            for name in running
            if name not in unknown
        ]
        return max(rings, key=len, default=frozenset()) | unknown

    @property
    def current_conf(self) -> bytes | None:
        """The corosync.conf of the ring's nodes, None if they have different files or there is no ring."""
        confs = {self.snapshots[name].conf for name in self.main_ring}
        return confs.pop() if len(confs) == 1 else None

    @cached_property
    def running_nodes(self) -> tuple[ConfNode, ...]:
        """The entries of the nodelists that the daemons of that ring hold."""
        return tuple(node for name in sorted(self.main_ring) for node in running_nodes(self.snapshots[name].cmap, ()))

    @cached_property
    def member_ids(self) -> frozenset[int]:
        """Numbers of all members of that ring, also of those that the cluster does not have."""
        return frozenset(number for name in self.main_ring for number in tools.member_ids(self.snapshots[name].cmap))

    def conf_action(self, node: str) -> ConfAction:
        """Returns whether the file of a node is written or is the same already."""
        return ConfAction.KEEP if self.snapshots[node].sha256_of(CONF_PATH) == self.conf_sha256 else ConfAction.WRITE

    @cached_property
    def key_source(self) -> tuple[str, bool]:
        """The node whose key the others get, and whether it has to create it; ("", False) if no key is needed.

        The operator's choice comes first, then the key that most running nodes use, then the key that most nodes have,
        then the key of the first node.
        """
        if not self.target_summary.needs_key:
            return "", False
        if self.renews_key:
            return self.names[0], True
        path, snapshots = self.target_summary.key_path, self.snapshots
        usable = {name: snapshots[name].sha256_of(path) for name in self.names if snapshots[name].has_key(path)}
        if self.options.key.source in usable:
            return self.options.key.source, False
        if not usable:
            return self.names[0], True
        running = Counter(
            key for name, key in usable.items() if snapshots[name].running and not snapshots[name].may_use_other_key
        )
        counts = Counter(usable.values())
        return max(usable, key=lambda name: (running[usable[name]], counts[usable[name]])), False

    def uses_key(self, node: str) -> bool:
        """Whether the daemon that runs on a node reads its key where the target's key is."""
        snapshot, present = self.snapshots[node], self.summary_on(node)
        if not snapshot.running:
            return False
        own = present.key_path if present is not None and present.needs_key else None
        return snapshot.cmap.get("totem.keyfile", own) == self.target_summary.key_path

    def key_action(self, node: str) -> KeyAction:
        """Returns what happens to the key of a node."""
        source, creates = self.key_source
        if not source:
            return KeyAction.NONE
        if node == source:
            return KeyAction.CREATE if creates else KeyAction.KEEP
        path = self.target_summary.key_path
        same = not creates and self.snapshots[node].sha256_of(path) == self.snapshots[source].sha256_of(path)
        return KeyAction.KEEP if same else KeyAction.COPY

    def key_changes(self, node: str) -> bool:
        """Whether a node has another key afterwards."""
        return self.key_action(node) in (KeyAction.CREATE, KeyAction.COPY)

    def must_read_key(self, node: str) -> bool:
        """Whether the daemon of a node has to read its key anew, by a start.

        It has to if the key changes; also if other nodes get this key, and the file was put there after the daemon had
        started. A daemon that does not encrypt yet reads its key at the reload that turns encryption on.
        """
        running = self.snapshots[node].cmap
        if has_whole_map(running, self.target_release) and not is_encrypted(Cmap(running), self.target_release):
            return False
        if self.key_changes(node):
            return True
        others_change = any(map(self.key_changes, self.in_ring))
        return others_change and self.snapshots[node].may_use_other_key


class RequiredRestart(IntEnum):
    """What it takes until running daemons have applied a change, the mildest first."""

    NONE = auto()
    RELOAD = auto()
    ROLLING = auto()
    STOP = auto()
    """All daemons must be stopped at the same time."""


@dataclass(frozen=True, slots=True)
class ServiceActions:
    """What happens to the daemons of all nodes."""

    by_node: Mapping[str, ServiceAction]
    """Node -> what happens to its daemon."""
    order: StartOrder
    """In which order they are started."""
    changes: tuple[SettingChange, ...] = ()
    """The settings that change for the running ring."""
    moved_links: tuple[int, ...] = ()
    """The links that one reload takes out and another adds again, so that no daemon has to stop."""


def choose_service_actions(inputs: PlanInputs) -> ServiceActions:
    """Returns what happens to each daemon.

    A running ring applies a change in the same way on all its nodes: in the strictest way that any node requires.
    """
    names = [name for name in inputs.names if name in inputs.main_ring]
    differences = [difference for name in names if (difference := inputs.running_diff(name))]
    changes = tuple(dict.fromkeys(change for difference in differences for change in difference.changes))
    one_version = len({inputs.facts[name].corosync.version for name in names}) == 1
    required = {name: _required_restart(inputs, name) for name in names}
    strictest = max(required.values(), default=RequiredRestart.NONE)
    moved = _movable_links(inputs, changes) if strictest is RequiredRestart.STOP and one_version else ()
    if moved and all(_required_restart(inputs, name, moved) <= RequiredRestart.RELOAD for name in names):
        strictest = RequiredRestart.RELOAD
    else:
        moved = ()
    if strictest is RequiredRestart.RELOAD and not one_version:
        # corosync-cfgtool(8): a reload with mixed versions is not supported
        splits_ring = any(change.parts_nodes for change in changes)
        strictest = RequiredRestart.STOP if splits_ring else RequiredRestart.ROLLING
    by_node = {name: _service_action(inputs, name, required, strictest) for name in inputs.names}
    restarted = [name for name in required if by_node[name] is ServiceAction.RESTART]
    rolling = strictest is RequiredRestart.ROLLING and len(restarted) > 1
    return ServiceActions(by_node, StartOrder.ROLLING if rolling else StartOrder.TOGETHER, changes, moved)


def _movable_links(inputs: PlanInputs, changes: Sequence[SettingChange]) -> tuple[int, ...]:
    """The links with new values that two reloads can take out and add again, where all nodes are in the ring and stay.

    At least one link that all nodes have must stay as it is meanwhile. `find_link_refusals` asks the ring whether that
    link is up.
    """
    moved = {change.moved_link for change in changes if change.moved_link is not None}
    held = [running_links(snapshot.cmap) for snapshot in inputs.snapshots.values()]
    target = inputs.target_summary
    kept = set.intersection(*held, *(set(links) for links in target.addresses.values())) - moved
    members_change = any(change.is_presence and change.what.startswith("node ") for change in changes)
    are_named = all(target.node_names.get(number) for number in target.addresses)
    is_whole = len(inputs.main_ring) == len(held)
    can_move = kept and are_named and is_whole and not members_change
    return tuple(sorted(moved)) if can_move else ()


def _required_restart(inputs: PlanInputs, node: str, moved_links: Sequence[int] = ()) -> RequiredRestart:
    """What the change requires on one node that is in a ring: by what its daemon holds, not by its file.

    `moved_links`: the links whose new values a reload brings.
    """
    difference = inputs.running_diff(node)
    if difference is None or inputs.must_read_key(node):  # nodes with different keys do not hear each other
        return RequiredRestart.STOP
    methods = (
        RequiredRestart.RELOAD if change.moved_link in moved_links else RequiredRestart[change.apply_method.upper()]
        for change in difference.changes
    )
    restart = max(methods, default=RequiredRestart.NONE)
    if restart is RequiredRestart.RELOAD and not has_full_reload(inputs.target_release):
        restart = RequiredRestart.ROLLING
    if is_unmanaged(inputs, node) or inputs.runs_on_other_values(node):
        restart = max(restart, RequiredRestart.ROLLING)
    return restart


def _service_action(
    inputs: PlanInputs, node: str, required: Mapping[str, RequiredRestart], strictest: RequiredRestart
) -> ServiceAction:
    """`required`: what each node of the ring requires. A node that is not in it has no ring to keep alive."""
    snapshot = inputs.snapshots[node]
    if node in required:
        if required[node] is RequiredRestart.NONE:
            return ServiceAction.NONE
        return ServiceAction.RELOAD if strictest is RequiredRestart.RELOAD else ServiceAction.RESTART
    if not snapshot.running and not snapshot.service.is_active:
        return ServiceAction.START
    changed = inputs.conf_action(node) is ConfAction.WRITE or inputs.must_read_key(node)
    return ServiceAction.RESTART if changed or is_unmanaged(inputs, node) else ServiceAction.NONE


def is_unmanaged(inputs: PlanInputs, node: str) -> bool:
    """Whether corosync runs on a node without its service, so that the service cannot stop it."""
    snapshot = inputs.snapshots[node]
    return snapshot.running > 0 and bool(snapshot.service.active) and not snapshot.service.is_active
