"""Nodes that join, leave or miss a change. A change of the members is proposed for cluster.toml and corosync.conf at
once, and both files are written when it is rolled out."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from ipaddress import ip_network
from itertools import count
from pathlib import Path

from corotui.cluster.cluster_toml import parse_cluster, resolve_key
from corotui.cluster.model import Node, Ssh
from corotui.conf.document import ConfNode, Document, conf_nodes, parse
from corotui.conf.edit import (
    EditResult,
    adapted_to_nodes,
    add_listed_node,
    remove_listed_node,
    rename_listed_node,
)
from corotui.directory import Directory
from corotui.errors import UsageError
from corotui.facts.model import NodeFacts
from corotui.rollout.members import Debt, MemberRecord, MemberRegistry, MemberRequest, MemberState, is_same_host
from corotui.rollout.model import Plan
from corotui.rollout.qdevice.plan import device_host
from corotui.workflow.earlier_files import read_files
from corotui.workflow.edit import Edit
from corotui.workflow.local_state import LocalState
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.state import MemberEdit

_MAX_NODEID = 65535
"""knet stores node IDs in 16 bits."""


@dataclass
class Members(Operations):
    """Proposes changes of the members, and keeps what a directory knows of present and former members."""

    directory: Directory
    local: LocalState
    nodes: Nodes
    edit: Edit

    def go_without(self, names: Sequence[str]) -> None:
        """Leaves these nodes out of later operations. Raises UsageError for an unknown name, or if none is left."""
        left_out = {self.local.node(name) for name in names}
        if left_out and left_out == set(self.directory.read_cluster().nodes):
            raise UsageError("No node is left.", changed="")
        self.local.refresh(without=tuple(dict.fromkeys(names)), plan=None)

    def propose_removal(self, name: str, *, dead: bool = False) -> None:
        """Proposes both files without a node, which is dead for ever if `dead`. Raises UsageError for an unknown name.

        If dead nodes are proposed for removal already, a further dead node joins them: one rollout removes them all, as
        none of them could answer while the others are removed.
        """
        edit = self.state.member_edit
        has_only_dead = edit is not None and all(each.state is MemberState.DEAD for each in edit.removed)
        if edit is None or not (dead and has_only_dead):
            edit = self._first_edit("Removal of")
        node, cluster = self.local.node(name), parse_cluster(edit.cluster_toml, str(self.directory.cluster_toml))
        document = parse(edit.conf or b"")
        listed = listed_node(document, node)
        toml = self.directory.text_of(cluster.with_replaced(name), edit.cluster_toml)
        title = f"{edit.title}{',' if edit.removed else ''} {name}"
        removed = (*edit.removed, *self._removed(node, listed, dead=dead))
        edit = replace(edit, title=title, cluster_toml=toml, removed=removed, notes=())
        self._propose(edit, None if listed is None else remove_listed_node(document, listed))

    def _removed(self, node: Node, listed: ConfNode | None, *, dead: bool) -> Iterator[MemberRecord]:
        """Yields the record of a node that is taken out, if it was a member. `listed`: its entry in the nodelist."""
        known = next((each for each in MemberRegistry(self.directory).records() if each.node.name == node.name), None)
        was_member = known is not None and known.state is MemberState.MEMBER
        state = MemberState.DEAD if dead else MemberState.MEMBER if was_member else MemberState.LISTED
        if dead or was_member or listed is not None:
            nodeid = listed.nodeid if listed is not None else known.nodeid if known is not None else None
            yield MemberRecord(node, nodeid, state, time.time())

    def propose_rename(self, name: str, new_name: str) -> None:
        """Proposes both files with a new name for a node. Raises UsageError for an unknown `name`, or a taken one."""
        node, edit = self.local.node(name), self._first_edit(f"Renaming of {name} to {new_name}")
        cluster = self.directory.read_cluster().with_replaced(name, replace(node, name=new_name))
        document = parse(edit.conf or b"")
        listed = listed_node(document, node)
        if edit.conf is not None and listed is None:
            raise UsageError(f"{name} is not in the nodelist of corosync.conf.", changed="")
        edit = replace(edit, cluster_toml=self.directory.text_of(cluster))
        self._propose(edit, None if listed is None else rename_listed_node(document, listed, new_name))

    async def propose_addition(
        self, node: Node, addresses: Sequence[str] = (), *, replaced: str = "", dead: bool = False
    ) -> None:
        """Proposes both files with one more node. Connects to it, since its addresses are read from its facts.

        `addresses`: its address on each link, link 0 first; empty: those in the networks of the links. `replaced`: the
        node that leaves for it, which is dead for ever if `dead`. Raises UsageError for a node that cannot be added.
        """
        async with self.store.busy(f"asking {node.name} for its addresses"):
            old = self.local.node(replaced) if replaced else None
            edit = self._first_edit(f"Replacement of {replaced} by {node.name}" if old else f"Addition of {node.name}")
            if edit.conf is None:
                raise UsageError(
                    "There is no corosync.conf yet.",
                    next_step="Add the node to cluster.toml; `corotui apply` proposes one.",
                )
            cluster = self.directory.read_cluster()
            node = with_ssh_defaults(node, cluster.ssh)
            cluster = cluster.with_replaced(replaced, node) if old else replace(cluster, nodes=(*cluster.nodes, node))
            listed = listed_node(parse(edit.conf), old) if old else None
            removed = tuple(self._removed(old, listed, dead=dead)) if old else ()
            edit = replace(edit, cluster_toml=self.directory.text_of(cluster), removed=removed)
            self._propose(edit)
            try:
                await self.nodes.refresh_facts()
                document = parse(edit.conf)
                nodeid = free_nodeid(document, node, MemberRegistry(self.directory).records())
                own = addresses or self._link_addresses(node.name)
                if host := device_host(document.data):
                    later = f"`corotui qdevice add {host}` then sets the quorum device up on {node.name}, too."
                    edit = replace(edit, notes=(later,), next_step=later)
                self._propose(edit, add_listed_node(document, node.name, nodeid, own, listed))
            except BaseException:
                self.drop_proposal()
                raise

    async def propose_links(self, link: str, *, remove: bool) -> None:
        """Proposes corosync.conf with one link more, or one less if `remove`.

        `link`: its network, or its number in corosync.conf. Raises UsageError if it cannot be added or removed.
        """
        async with self.store.busy("asking the nodes for their networks"):
            await self.nodes.refresh_facts()
        present = {number: each.network for number, each in self.state.conf_links.items()}
        try:
            network = present[int(link)] if link.isdecimal() else ip_network(link, strict=False)
        except (KeyError, ValueError) as error:
            raise UsageError(f"{link} is no link.", next_step="Write its network, as in 10.0.0.0/24.") from error
        links = [each for each in present.values() if each != network]
        is_present = len(links) < len(present)
        if is_present != remove:
            raise UsageError(f"{network} is {'no' if remove else 'a'} link of corosync.conf.", changed="")
        if not links:
            raise UsageError("A ring keeps at least one link.", changed="")
        edit = self._first_edit(f"{'Removal' if remove else 'Addition'} of link {network}")
        self.edit.choose_links(links if remove else [*links, network])
        conf = self.edit.propose_conf()
        self.edit.choose_links(())  # the choice is in the proposed corosync.conf
        self.store.update(proposed_conf=None)
        self._propose(replace(edit, conf=conf))

    def _link_addresses(self, name: str) -> tuple[str, ...]:
        """Returns a new node's address in the network of each link. Raises UsageError where it has none."""
        if name not in self.state.facts:
            raise self.store.unreached_nodes[name]
        addresses = []
        for number, link in self.state.conf_links.items():
            own = [each for _, each in self.state.facts[name].addresses() if each.network == link.network]
            if not own:
                raise UsageError(
                    f"{name} has no address in {link.network}, the network of link {number}.",
                    changed="",
                    next_step="Give it one, or say its addresses on each link, link 0 first, with --address.",
                )
            addresses.append(str(min(own, key=lambda each: each.secondary).ip))
        return tuple(addresses)

    def _first_edit(self, title: str) -> MemberEdit:
        """Returns an edit that leaves both files as they are."""
        before = read_files(self.directory)
        return MemberEdit(title, *before, before)

    def _propose(self, edit: MemberEdit, conf: EditResult | None = None) -> None:
        after = parse(edit.conf or b"") if conf is None else conf.document
        # By the file before all edits: one node after another may be taken out, which sets and removes two_node.
        adapted = adapted_to_nodes(parse(edit.before[1] or b""), after)
        edit = replace(edit, conf=edit.conf and after.data, notes=(*adapted, *edit.notes))
        self.local.refresh(member_edit=edit, plan=None)

    def drop_proposal(self) -> None:
        """Forgets the proposed change of the members, if any. No file was written for it."""
        if self.state.member_edit is not None:
            self.local.refresh(member_edit=None, plan=None)

    def request(self) -> MemberRequest:
        """Returns the former, dead and absent nodes, which a plan does not configure but has to know."""
        registry, edit = MemberRegistry(self.directory), self.state.member_edit
        left_out = (node for node in self.directory.read_cluster().nodes if node.name in self.state.without)
        nodes = (*self.state.cluster.nodes, *left_out)
        records = {each.node.name: each for each in (*registry.records(), *(edit.removed if edit is not None else ()))}
        others = [
            record
            for record in records.values()
            if all(record.node.name != node.name and not is_same_host(record.node, node) for node in nodes)
        ]
        former = tuple(each for each in others if each.state in (MemberState.MEMBER, MemberState.LISTED))
        dead = tuple(each for each in others if each.state is MemberState.DEAD)
        return MemberRequest(former, dead, self.state.without, registry.debts())

    async def record(self, plan: Plan, *, is_done: bool = False) -> None:
        """Keeps what a plan showed: which nodes are members, which have left, and which have caught up.

        `is_done`: the plan was carried out.
        """
        nodes, is_edited = self.state.cluster.nodes, self.state.member_edit is not None
        gone = (*plan.members.gone, *(plan.members.leaving_names if is_done else ()))

        def keep() -> tuple[Debt, ...]:
            registry = MemberRegistry(self.directory)
            if not is_edited:
                foreign = {refusal.node for refusal in plan.refusals if refusal.code == "running-cluster"}
                members = {node.name for node in plan.nodes if is_done or node.was_in_ring} - foreign
                nodeids = {name: number for number, name in plan.node_names.items()}
                registry.record_members([node for node in nodes if node.name in members], nodeids)
                registry.settle([node.name for node in plan.nodes if is_done or node.is_noop])
            for name in gone:
                registry.mark(name, MemberState.LEFT)
            registry.settle(gone)
            return registry.debts()

        # In a thread: state.db on a busy disk takes up to a second.
        self.store.update(debts=await asyncio.to_thread(keep))


def with_absolute_key(node: Node) -> Node:
    """The node with an absolute path of its key file. The operator means a path from the working directory, and
    cluster.toml is elsewhere."""
    key = resolve_key(node.ssh.key or "", str(Path("cluster.toml").absolute()))
    return replace(node, ssh=replace(node.ssh, key=key))


def with_ssh_defaults(node: Node, defaults: Ssh) -> Node:
    """Returns a new node with the defaults of [ssh] in cluster.toml for all that the operator did not say."""
    ssh = replace(defaults, **{key: value for key, value in asdict(node.ssh).items() if value})
    return replace(node, ssh=replace(ssh, sudo=ssh.sudo and ssh.user != "root"))


def listed_node(document: Document, node: Node) -> ConfNode | None:
    """Returns the entry of a node of cluster.toml in the nodelist, found by name or else by address; None for none."""
    listed = conf_nodes(document)
    by_name = next((each for each in listed if each.name == node.name), None)
    return by_name or next((each for each in listed if not each.name and node.host in each.addresses.values()), None)


def is_ring_up(data: bytes | None, facts: Mapping[str, NodeFacts]) -> bool:
    """Whether there is a nodelist, and corosync runs on one of its nodes: a new node joins a ring then."""
    names = [node.name for node in conf_nodes(parse(data))] if data is not None else []
    return any(name in facts and facts[name].corosync.running for name in names)


def free_nodeid(document: Document, node: Node, records: Collection[MemberRecord]) -> int:
    """Returns the number of a new node: the one that it had earlier if that is free, else one that no node ever had.

    The number of a node that left is not given to another node: old counters and files still name it.
    """
    taken = {each.nodeid or 0 for each in conf_nodes(document)}
    for record in records:
        if record.node.name == node.name and record.nodeid is not None and record.nodeid not in taken:
            return record.nodeid
    used = taken | {record.nodeid or 0 for record in records}
    highest = max(used, default=0)
    if highest < _MAX_NODEID:
        return highest + 1
    return next(nodeid for nodeid in count(1) if nodeid not in used)
