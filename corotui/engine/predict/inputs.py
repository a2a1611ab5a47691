"""The inputs of a plan, values derived from them, and the choice between reload and restart. Pure."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum, auto
from functools import cached_property

from corotui.classes import dataclass
from corotui.cluster.model import Cluster
from corotui.conf import summary
from corotui.conf.check import check
from corotui.conf.cmap import Cmap
from corotui.conf.constants import CONF_PATH
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import ConfNode, parse, running_nodes
from corotui.conf.effects import ConfEffects, compute_effects, is_encrypted
from corotui.conf.semantic_diff import ChangeKind, ConfDiff, SettingChange, diff_documents, diff_running
from corotui.conf.summary import ConfSummary, summarize
from corotui.conf.version import Version
from corotui.engine.nodes.new_nodes import NO_ADDITIONS, Additions
from corotui.engine.nodes.node_plan import ConfAction, KeyAction, ServiceAction
from corotui.engine.nodes.service import PacemakerState
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions, StartOrder
from corotui.monitor import tools
from corotui.monitor.model import Ring
from corotui.monitor.running_conf import has_complete_cmap, has_full_reload, running_links
from corotui.setup.prerequisites.corosync import conf_environment
from corotui.setup.source.oldest_release import release_for
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.gather import PROXMOX
from corotui.stack.facts.model import NodeFacts


def running_diff(old: bytes | None, running: Mapping[str, str], new: bytes, release: Version) -> ConfDiff | None:
    """Return the settings that change when a daemon loads the file `new`, or None if they cannot be determined.

    A complete cmap (`running`) takes precedence over the current file (`old`), which may have been edited after the
    daemon read it.
    """
    document = parse(new)
    difference = diff_running(running, document, release=release) if has_complete_cmap(running, release) else None
    if difference is None and old is not None:
        return diff_documents(parse(old), document, release=release)
    return difference


def unapplied_settings(conf: bytes, running: Mapping[str, str], release: Version) -> tuple[str, ...]:
    """Return the settings in `conf` that the running daemon has not applied. Empty if its cmap is unknown."""
    if not running:
        return ()
    if release.grammar > 1:
        difference = diff_running(running, parse(conf), release=release)
        if difference is None:
            return ("nodelist",)
        return tuple(change.what for change in difference.changes if change.apply_method != "none")
    # In 1.x, sections with the same name overwrite each other, so a missing key does not indicate a difference.
    written = summarize(conf, release).cmap
    return tuple(key for key, value in written.items() if key.startswith("totem.") and running.get(key, value) != value)


@dataclass(frozen=True)
class PlanInputs:
    """The state of the nodes and the configuration to roll out."""

    cluster: Cluster
    """The cluster as cluster.toml describes it."""
    conf: bytes
    """The corosync.conf to roll out."""
    facts: Mapping[str, NodeFacts]
    snapshots: Mapping[str, NodeSnapshot]
    known_digests: Collection[str] = ()
    """The sha256 of every corosync.conf that was ever rolled out from this cluster directory."""
    options: PlanOptions = DEFAULT_OPTIONS
    ring: Ring | None = None
    """The cluster as the running daemons report it, or None if it was not queried."""
    renews_key: bool = False
    """True if all nodes get a new authkey, regardless of their current authkeys."""
    given_sha256: str = ""
    """The sha256 of corosync.conf before corotui increased config_version, or "" if there was no increase."""
    additions: Additions = NO_ADDITIONS
    """The set-up that new nodes need besides corosync."""

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The node names in the order of cluster.toml."""
        return tuple(node.name for node in self.cluster.nodes)

    @cached_property
    def target_release(self) -> Version:
        """The corosync release that has to accept the configuration."""
        return release_for(self.facts, self.cluster.install)

    @cached_property
    def target_summary(self) -> ConfSummary:
        """The parsed summary of the corosync.conf to roll out."""
        return summary.summarize(self.conf, self.target_release)

    @cached_property
    def target_effects(self) -> ConfEffects:
        """The effective timeouts and quorum settings of the corosync.conf to roll out."""
        return compute_effects(parse(self.conf), release=self.target_release)

    @cached_property
    def versions(self) -> dict[str, list[str]]:
        """Maps each installed corosync version to the names of the nodes that have it."""
        versions: dict[str, list[str]] = {}
        for name, facts in self.facts.items():
            if facts.corosync.version:
                versions.setdefault(facts.corosync.version, []).append(name)
        return versions

    @property
    def series(self) -> set[int]:
        """The major corosync versions on the nodes (1, 2 or 3). Different major versions cannot communicate."""
        return {release.grammar for facts in self.facts.values() if (release := facts.corosync.release)}

    @property
    def pacemaker(self) -> dict[str, PacemakerState]:
        return {name: snapshot.pacemaker for name, snapshot in self.snapshots.items()}

    @cached_property
    def diagnostics(self) -> Sequence[Diagnostic]:
        """The problems in the corosync.conf to roll out, checked against the cluster's nodes."""
        environment = conf_environment(self.facts.values())
        return check(parse(self.conf), release=self.target_release, environment=environment)

    @cached_property
    def conf_sha256(self) -> str:
        """The sha256 of the corosync.conf to roll out."""
        return sha256_of(self.conf)

    def summary_on(self, node: str) -> ConfSummary | None:
        """Return the summary of a node's current corosync.conf, or None if it has no such file."""
        conf = self.snapshots[node].conf
        return None if conf is None else summary.summarize(conf, self.target_release)

    def running_diff(self, node: str) -> ConfDiff | None:
        """Return the settings that change for a node's running daemon, or None if they cannot be determined."""
        snapshot = self.snapshots[node]
        return running_diff(snapshot.conf, snapshot.cmap, self.conf, self.target_release)

    def has_unapplied_settings(self, node: str) -> bool:
        """True if a corosync 1.x daemon, whose cmap is incomplete, has settings that differ from its corosync.conf."""
        snapshot = self.snapshots[node]
        if snapshot.conf is None or has_complete_cmap(snapshot.cmap, self.target_release):
            return False
        return bool(unapplied_settings(snapshot.conf, snapshot.cmap, self.target_release))

    def ring_file(self, node: str) -> bytes | None:
        """Return a node's corosync.conf, or None if it is missing or is the package's default configuration."""
        present = self.summary_on(node)
        return None if present is None or present.is_package_sample else self.snapshots[node].conf

    @cached_property
    def in_ring(self) -> tuple[str, ...]:
        """The nodes that run corosync, except those that run the package's default configuration."""
        running = [name for name in self.names if self.snapshots[name].running]
        return tuple(name for name in running if self.ring_file(name) or not self.snapshots[name].conf)

    @cached_property
    def main_ring(self) -> frozenset[str]:
        """The members of the largest partition. A reload reaches exactly these nodes.

        A node whose cmap is unknown counts as a member.
        """
        running = self.in_ring
        members = {name: frozenset(tools.member_ids(self.snapshots[name].cmap)) for name in running}
        ids = {name: tools.local_node_id(self.snapshots[name].cmap) for name in running}
        unknown = frozenset(name for name in running if not members[name] or ids[name] is None)
        partitions = [
            frozenset(other for other in members if ids[other] in members[name] and ids[name] in members[other])
            for name in running
            if name not in unknown
        ]
        return max(partitions, key=len, default=frozenset()) | unknown

    @property
    def current_conf(self) -> bytes | None:
        """The corosync.conf of the largest partition, or None if its members' files differ or no node is running."""
        confs = {self.snapshots[name].conf for name in self.main_ring}
        return confs.pop() if len(confs) == 1 else None

    @cached_property
    def running_nodes(self) -> tuple[ConfNode, ...]:
        """The nodelist entries that the daemons of the largest partition have loaded."""
        return tuple(node for name in sorted(self.main_ring) for node in running_nodes(self.snapshots[name].cmap, ()))

    @cached_property
    def member_ids(self) -> frozenset[int]:
        """The node IDs in the largest partition, including nodes that are not in cluster.toml."""
        return frozenset(number for name in self.main_ring for number in tools.member_ids(self.snapshots[name].cmap))

    def conf_action(self, node: str) -> ConfAction:
        """Return KEEP if the node already has the corosync.conf to roll out, otherwise WRITE."""
        return ConfAction.KEEP if self.snapshots[node].sha256_of(CONF_PATH) == self.conf_sha256 else ConfAction.WRITE

    @cached_property
    def key_source(self) -> tuple[str, bool]:
        """Return the node that provides the authkey, and whether that node has to generate the authkey first.

        The result is ("", False) if no authkey is needed. The order of preference is: the operator's choice, the
        authkey that most running nodes use, the authkey that most nodes have, and the authkey of the first node.
        """
        if not self.target_summary.needs_key:
            return "", False
        if self.renews_key:
            return self.names[0], True
        path = self.target_summary.key_path
        snapshots = self.snapshots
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
        """True if the node's running daemon reads its authkey from the path that the new configuration specifies."""
        snapshot = self.snapshots[node]
        present = self.summary_on(node)
        if not snapshot.running:
            return False
        own = present.key_path if present is not None and present.needs_key else None
        return snapshot.cmap.get("totem.keyfile", own) == self.target_summary.key_path

    def key_action(self, node: str) -> KeyAction:
        """Return the planned action for a node's authkey."""
        source, creates = self.key_source
        if not source:
            return KeyAction.NONE
        if node == source:
            return KeyAction.CREATE if creates else KeyAction.KEEP
        path = self.target_summary.key_path
        same = not creates and self.snapshots[node].sha256_of(path) == self.snapshots[source].sha256_of(path)
        return KeyAction.KEEP if same else KeyAction.COPY

    def key_changes(self, node: str) -> bool:
        """True if the plan writes the node's authkey."""
        return self.key_action(node) in (KeyAction.CREATE, KeyAction.COPY)

    def must_read_key(self, node: str) -> bool:
        """True if the node's daemon has to restart to load its authkey.

        That is the case if the key changes, or if the key is copied to other nodes and was written after the daemon
        started. A daemon that does not encrypt yet loads its key in the reload that enables encryption.
        """
        running = self.snapshots[node].cmap
        if has_complete_cmap(running, self.target_release) and not is_encrypted(Cmap(running), self.target_release):
            return False
        if self.key_changes(node):
            return True
        others_change = any(map(self.key_changes, self.in_ring))
        return others_change and self.snapshots[node].may_use_other_key


class RequiredRestart(IntEnum):
    """The action required to apply a change to running daemons, ordered from least to most disruptive."""

    NONE = auto()
    RELOAD = auto()
    ROLLING = auto()
    STOP = auto()
    """The change requires all daemons to be stopped at the same time."""


@dataclass(frozen=True, slots=True)
class ServiceActions:
    """The planned action for each node's daemon."""

    by_node: Mapping[str, ServiceAction]
    order: StartOrder
    changes: tuple[SettingChange, ...] = ()
    """The settings that change in the running cluster."""
    moved_links: tuple[int, ...] = ()
    """The links that one reload removes and a second reload adds again, which avoids a restart."""
    moved_nodes: tuple[str, ...] = ()
    """The same for nodes that are not members."""


def choose_service_actions(inputs: PlanInputs) -> ServiceActions:
    """Return whether to start, reload or restart corosync on each node.

    All running members apply a change the same way, using the most disruptive method that any of them requires.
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
        splits_cluster = any(change.splits_cluster for change in changes)
        strictest = RequiredRestart.STOP if splits_cluster else RequiredRestart.ROLLING
    removes_node = any(change.kind is ChangeKind.NODE_REMOVED for change in changes)
    if strictest is RequiredRestart.ROLLING and removes_node and inputs.target_release.grammar > 1:
        strictest = RequiredRestart.STOP
        changes = tuple(map(_without_rolling_removal, changes))
    by_node = {name: _service_action(inputs, name, required, strictest) for name in inputs.names}
    restarted = [name for name in required if by_node[name] is ServiceAction.RESTART]
    rolling = strictest is RequiredRestart.ROLLING and len(restarted) > 1
    return ServiceActions(by_node, StartOrder.ROLLING if rolling else StartOrder.TOGETHER, changes, moved)


def _without_rolling_removal(change: SettingChange) -> SettingChange:
    """Mark the removal of a node as a change that needs a full stop, for a cluster that cannot reload it.

    A joining node adopts the expected votes of the quorate members (exec/votequorum.c,
    message_handler_req_exec_votequorum_nodeinfo, 3.1.9), so a rolling restart never lowers them.
    """
    if change.kind is not ChangeKind.NODE_REMOVED:
        return change
    why = "A reload is not possible, and a rolling restart would keep the previous expected votes."
    return replace(change, apply_method="stop", why=why)


def _movable_links(inputs: PlanInputs, changes: Sequence[SettingChange]) -> tuple[int, ...]:
    """Return the changed links that two reloads can remove and add again.

    This requires that all nodes are members, that no node is added or removed, and that at least one link common to all
    nodes is unchanged. `find_link_refusals` checks whether that link is up.
    """
    moved = {change.moved_link for change in changes if change.moved_link is not None}
    running = [running_links(snapshot.cmap) for snapshot in inputs.snapshots.values()]
    target = inputs.target_summary
    kept = set.intersection(*running, *(set(links) for links in target.addresses.values())) - moved
    members_change = any(change.changes_membership for change in changes)
    are_named = all(target.node_names.get(number) for number in target.addresses)
    all_are_members = len(inputs.main_ring) == len(running)
    can_move = kept and are_named and all_are_members and not members_change
    return tuple(sorted(moved)) if can_move else ()


def _required_restart(inputs: PlanInputs, node: str, moved_links: Sequence[int] = ()) -> RequiredRestart:
    """Return the reload or restart that one member needs, based on its running settings rather than its file.

    Changes to `moved_links` need only a reload.
    """
    difference = inputs.running_diff(node)
    if difference is None or inputs.must_read_key(node):  # nodes with different keys cannot communicate
        return RequiredRestart.STOP
    methods = (
        RequiredRestart.RELOAD if change.moved_link in moved_links else RequiredRestart[change.apply_method.upper()]
        for change in difference.changes
    )
    restart = max(methods, default=RequiredRestart.NONE)
    if restart is RequiredRestart.RELOAD and not has_full_reload(inputs.target_release):
        restart = RequiredRestart.ROLLING
    if is_unmanaged(inputs, node) or inputs.has_unapplied_settings(node):
        restart = max(restart, RequiredRestart.ROLLING)
    return restart


def _service_action(
    inputs: PlanInputs, node: str, required: Mapping[str, RequiredRestart], strictest: RequiredRestart
) -> ServiceAction:
    """Return whether to start, reload or restart corosync on one node.

    `required` has entries only for the members of the largest partition.
    """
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
    """True if corosync was started outside the service manager, which therefore cannot stop it."""
    snapshot = inputs.snapshots[node]
    return snapshot.running > 0 and bool(snapshot.service.active) and not snapshot.service.is_active


def is_proxmox(facts: Mapping[str, NodeFacts], node: str) -> bool:
    """True if Proxmox VE manages the node's corosync.conf."""
    return PROXMOX in facts[node].managers
