"""Imports the nodes' corosync.conf into the cluster directory, and updates cluster.toml to match its nodelist."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.baseline import read_baseline, refuse_revert
from corotui.changes.config.members import MemberRecord, MemberRegistry, MemberState
from corotui.classes import dataclass
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import ConfNode
from corotui.directory.directory import Directory
from corotui.directory.files import write_atomic
from corotui.engine.record.generations import GenerationStore
from corotui.engine.record.journal import Journal
from corotui.errors import CorotuiError, RefusedError, WorkError, raise_all
from corotui.monitor.changes.outside import Nodelist, find_outside_changes, prevailing
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.gather import complete_conf, gather_facts
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.changes.earlier_files import Files, read_files
from corotui.workflow.edit import Edit
from corotui.workflow.imported_nodes import candidate_nodes, find_entry, is_machine_of
from corotui.workflow.local_state import LocalState
from corotui.workflow.new_directory import record_found_conf
from corotui.workflow.node_shells import NodeShells
from corotui.workflow.operations import Operations
from corotui.workflow.setup.nodes import Nodes

UNSAVED_EDIT = "The cluster directory's corosync.conf was never rolled out. Importing the nodes' file replaces it."
"""The text of the prompt if `PullPlan.discards_edit` is set."""


class DifferentFilesError(RefusedError):
    """The nodes have different versions of corosync.conf. `holders` lists the nodes that have each version."""

    def __init__(self, holders: Sequence[Sequence[str]]) -> None:
        groups = "; ".join(f"one on {format_list(names)}" for names in holders)
        super().__init__(
            f"The nodes have {len(holders)} different versions of corosync.conf: {groups}.",
            next_step="Choose one with `corotui pull --from NODE`.",
        )
        self.holders = holders

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "error": RefusedError.__name__}  # the subclass is not part of the interface


@dataclass(frozen=True, slots=True)
class ImportedNode:
    """A node that the imported nodelist adds to cluster.toml."""

    node: Node
    nodeid: int | None
    problem: str = ""
    """Why corotui could not confirm the node's SSH address, or "" if it logged in to the node."""

    @property
    def sentence(self) -> str:
        added = f"Added {self.node.name} ({self.node.host}) to cluster.toml."
        return f"{added} Check its address there, because the login failed: {self.problem}" if self.problem else added


@dataclass(frozen=True, slots=True)
class PullPlan:
    """What `pull` will write to the cluster directory."""

    before: Files
    conf: bytes
    added: tuple[ImportedNode, ...] = ()
    removed: tuple[Node, ...] = ()
    discards_edit: bool = False
    """True if the directory's corosync.conf has changes that were never rolled out."""

    @property
    def changes_conf(self) -> bool:
        return self.conf != self.before[1]

    @property
    def sentences(self) -> tuple[str, ...]:
        """One sentence for each node that was removed from cluster.toml or added to it."""
        removed = (f"Removed {node.name} from cluster.toml." for node in self.removed)
        return (*removed, *(imported.sentence for imported in self.added))


@dataclass
class Pull(Operations):
    """Imports changes that were made on the nodes. No node is changed."""

    directory: Directory
    shells: NodeShells
    local: LocalState
    nodes: Nodes
    edit: Edit

    async def plan(self, source: str = "") -> PullPlan:
        """Read the nodes' corosync.conf, and log in to the nodes that it adds. Only their host keys are stored.

        `source` selects the node to copy from. Without it, all listed nodes must have the same file or an outdated one,
        or RefusedError is raised. Raises UsageError for an unknown node.
        """
        if self.state.member_edit is not None:
            raise RefusedError("A membership change is pending.", next_step="Roll it out or discard it first.")
        before = read_files(self.directory)
        async with self.store.busy("reading corosync.conf on the nodes"):
            conf = await self._read_conf(source)
            nodelist = Nodelist.of(conf)
            removed = self._removed_nodes(Nodelist.of(before[1]), nodelist)
            staying = [node for node in self.directory.read_cluster().nodes if node not in removed]
            added: list[ImportedNode] = []
            for entry in self._unknown_entries(staying, Nodelist.of(before[1]), nodelist):
                taken = {node.name for node in (*staying, *(imported.node for imported in added))}
                added.append(await self._locate(entry, staying, nodelist, taken))
        return PullPlan(before, conf, tuple(added), removed, self._is_unsaved_edit(before[1], conf))

    def execute(self, plan: PullPlan) -> Files:
        """Write both files and return them. `undo` restores both, and `Edit.undo_conf` only corosync.conf."""
        if read_files(self.directory) != plan.before:
            raise RefusedError(
                "cluster.toml or corosync.conf was edited in the meantime.", next_step="Run `corotui pull` again."
            )
        cluster = self.directory.read_cluster()
        staying = (node for node in cluster.nodes if node not in plan.removed)
        if plan.added or plan.removed:
            self.directory.write_cluster(replace(cluster, nodes=(*staying, *(new.node for new in plan.added))))
            self.local.refresh()
        self.edit.save_conf(plan.conf)
        record_found_conf(self.directory, plan.conf)
        registry = MemberRegistry(self.directory)
        for node in plan.removed:
            registry.mark(node.name, MemberState.LEFT)
        registry.clear_pending_changes(node.name for node in plan.removed)
        registry.put(MemberRecord(new.node, new.nodeid, MemberState.LISTED, time.time()) for new in plan.added)
        return read_files(self.directory)

    def undo(self, plan: PullPlan, written: Files) -> None:
        """Restore the files that `execute` replaced. `written` is what it wrote."""
        if read_files(self.directory) != written:
            raise RefusedError("Cannot undo, because cluster.toml or corosync.conf has changed since then.")
        write_atomic(self.directory.cluster_toml, plan.before[0])
        if plan.changes_conf:
            self.edit.undo_conf()
        self.local.refresh()

    async def raise_if_retired(self) -> None:
        """Raise RefusedError if another tool has removed a node that is unreachable, which explains its absence."""
        unreachable = self.store.unreachable_nodes
        names = [name for name in self.state.node_names if name not in unreachable]
        await self.nodes.refresh_facts(names)
        facts = {name: self.state.facts[name] for name in names if name not in self.store.unreachable_nodes}
        on_nodes = Nodelist.of(_prevailing_conf(facts))
        changes = find_outside_changes(on_nodes, read_baseline(self.directory))
        if any(name in unreachable for name in changes.retired(self.state.cluster.nodes)):
            refusal = refuse_revert(changes)
            raise RefusedError(refusal.what, next_step=refusal.next_step, codes=(refusal.code,))

    async def _read_conf(self, source: str) -> bytes:
        names = (self.local.node(source).name,) if source else self.state.node_names
        await self.nodes.refresh_facts(names)
        unreachable = self.store.unreachable_nodes
        facts = {name: self.state.facts[name] for name in names if name not in unreachable}
        files = {
            name: conf
            for name, found in facts.items()
            if (conf := complete_conf(name, found)) is not None and (source or not found.corosync.sample)
        }
        if not source:
            # A removed node may be switched off, or may still have the old file.
            retired = self._removed_nodes(Nodelist.of(self.state.conf), Nodelist.of(_prevailing_conf(facts)))
            names = tuple(name for name in names if all(node.name != name for node in retired))
        raise_all(error for name, error in unreachable.items() if name in names)
        files = {name: conf for name, conf in files.items() if name in names}
        return _only_version(_without_outdated(files, _prevailing_conf(facts)), names)

    def _removed_nodes(self, old: Nodelist, new: Nodelist) -> tuple[Node, ...]:
        """Return the nodes in cluster.toml that `new` does not list, except those that were never configured."""
        facts = self.state.facts
        nodes = self.directory.read_cluster().nodes
        known = read_baseline(self.directory).members
        unlisted = [node for node in nodes if _entry(node, old, new, facts.get(node.name)) is None]
        if len(unlisted) == len(nodes):
            return ()  # the file has no nodelist, or belongs to other machines
        return tuple(node for node in unlisted if node.name in known or find_entry(node, old, facts.get(node.name)))

    def _unknown_entries(self, nodes: Sequence[Node], old: Nodelist, new: Nodelist) -> list[ConfNode]:
        """Return the entries of `new` that belong to no node in cluster.toml."""
        entries = [_entry(node, old, new, self.state.facts.get(node.name)) for node in nodes]
        if not any(entries):
            return []
        unknown = [entry for entry in new.entries if entry not in entries]
        # A node that matches no entry may be one of the old entries under another name.
        return unknown if all(entries) else [entry for entry in unknown if old.entries and not old.has(entry)]

    async def _locate(
        self, entry: ConfNode, peers: Sequence[Node], nodelist: Nodelist, taken: set[str]
    ) -> ImportedNode:
        """Return a new node with the first SSH address at which its machine answers, or else with the likeliest one."""
        former = [record.node for record in MemberRegistry(self.directory).records()]
        candidates = candidate_nodes(entry, peers, nodelist, self.state.facts, former, taken)
        problems = []
        for node in candidates:
            try:
                async with self.shells.host(node) as shell:
                    if is_machine_of(entry, await gather_facts(shell)):
                        return ImportedNode(node, entry.nodeid)
                problems.append(f"{node.host} is another machine.")
            except CorotuiError as error:
                problems.append(f"{error.what.rstrip('.')}. {error.next_step}".rstrip())
        return ImportedNode(candidates[0], entry.nodeid, problems[0])

    def _is_unsaved_edit(self, local: bytes | None, conf: bytes) -> bool:
        with Journal(self.directory) as journal:
            known = GenerationStore(self.directory, journal).digests()
        return local is not None and local != conf and sha256_of(local) not in known


def _entry(node: Node, old: Nodelist, new: Nodelist, facts: NodeFacts | None) -> ConfNode | None:
    """Return a node's entry in `new`. If cluster.toml calls the node by another name, its entry in `old` helps."""
    if entry := find_entry(node, new, facts):
        return entry
    earlier = find_entry(node, old, facts)
    return next((entry for entry in new.entries if earlier and Nodelist((earlier,)).has(entry)), None)


def _prevailing_conf(facts: Mapping[str, NodeFacts]) -> bytes | None:
    """Return the corosync.conf of most running nodes, or of most nodes if none is running. Return None in a tie."""
    files = {
        name: conf
        for name, found in facts.items()
        if not found.corosync.sample and (conf := complete_conf(name, found))
    }
    return prevailing(files, [name for name, found in facts.items() if found.corosync.running])


def _without_outdated(files: Mapping[str, bytes], prevailing_conf: bytes | None) -> dict[str, bytes]:
    """Return the files without those of the nodes that have missed a change of the majority."""
    current = Nodelist.of(prevailing_conf).version
    return {name: conf for name, conf in files.items() if Nodelist.of(conf).version >= current}


def _only_version(files: Mapping[str, bytes], names: Sequence[str]) -> bytes:
    """Return the corosync.conf that all nodes share. Raises an error if there is none, or more than one."""
    holders: dict[bytes, list[str]] = {}
    for name, conf in files.items():
        holders.setdefault(conf, []).append(name)
    if not holders:
        raise WorkError(f"There is no {CONF_PATH} on {format_list(names)}.", changed="")
    if len(holders) > 1:
        raise DifferentFilesError(list(holders.values()))
    return next(iter(holders))
