"""Add, remove, rename and skip nodes.

A membership change is proposed for cluster.toml and corosync.conf together. Both files are written at rollout.
"""

import asyncio
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from ipaddress import ip_network
from itertools import count

from corotui.changes.config.members import (
    MemberRecord,
    MemberRegistry,
    MemberRequest,
    MemberState,
    PendingChange,
    is_same_host,
)
from corotui.changes.config.model import Plan
from corotui.classes import dataclass
from corotui.cluster.cluster_toml import parse_cluster
from corotui.cluster.destination import NodeEntry
from corotui.cluster.events import Note
from corotui.cluster.model import Cluster, Node, Ssh
from corotui.cluster.phrasing import format_count, format_list
from corotui.conf.document import ConfNode, Document, conf_nodes, member_addresses, parse
from corotui.conf.edit import (
    EditResult,
    add_listed_node,
    describe_quorum_adjustments,
    remove_listed_node,
    rename_listed_node,
)
from corotui.conf.member_sections import add_member, remove_member
from corotui.directory.directory import Directory
from corotui.errors import UsageError
from corotui.monitor.changes.outside import CHANGED_ON_NODES
from corotui.setup.network.model import LinkProposal
from corotui.setup.network.shared_interfaces import shared_interface_findings
from corotui.setup.prerequisites.identity import twin_of
from corotui.setup.source.installation import baseline_store_of
from corotui.stack.facts.model import IpNetwork, NodeFacts
from corotui.workflow.changes.earlier_files import read_files, write_files
from corotui.workflow.edit import Edit
from corotui.workflow.local_state import LocalState
from corotui.workflow.operations import Operations
from corotui.workflow.setup.link_selection import (
    address_on_link,
    conf_with_networks,
    conf_without_link,
    find_link,
    link_addresses,
)
from corotui.workflow.setup.new_nodes import host_names, is_member
from corotui.workflow.setup.nodes import Nodes
from corotui.workflow.state import MemberEdit

_MAX_NODEID = 65535
"""The highest possible node ID, because knet stores node IDs in 16 bits."""


@dataclass
class Members(Operations):
    """Proposes membership changes, and maintains the directory's records of current and former members."""

    directory: Directory
    local: LocalState
    nodes: Nodes
    edit: Edit

    def skip_nodes(self, names: Sequence[str]) -> None:
        """Skip these nodes in later operations. Raises UsageError for an unknown name, or if no node would remain."""
        if not names and not self.state.without:
            return
        left_out = [self.local.node(name) for name in names]
        if left_out and set(left_out) == set(self.directory.read_cluster().nodes):
            raise UsageError("At least one node must remain; you cannot skip all of them.", changed="")
        self.local.refresh(without=tuple(dict.fromkeys(node.name for node in left_out)), plan=None)

    def propose_removal(self, name: str, *, dead: bool = False) -> None:
        """Propose removing a node from cluster.toml and corosync.conf. Raises UsageError if the node is unknown.

        `dead` marks the node as permanently down. A dead node is added to a pending removal of other dead nodes. They
        must be removed in one rollout, because none of them could take part in the removal of the others.
        """
        edit = self.state.member_edit
        has_only_dead = edit is not None and all(record.state is MemberState.DEAD for record in edit.removed)
        if edit is None or not (dead and has_only_dead):
            edit = self._empty_edit("Removal of")
        node = self.local.node(name)
        name = node.name
        cluster = parse_cluster(edit.cluster_toml, str(self.directory.cluster_toml))
        document = parse(edit.conf or b"")
        listed = listed_node(document, node)
        toml = self.directory.text_of(cluster.with_replaced(name), edit.cluster_toml)
        title = f"{edit.title}{',' if edit.removed else ''} {name}"
        removed = (*edit.removed, *self._removed(node, listed, dead=dead))
        edit = replace(edit, title=title, cluster_toml=toml, removed=removed, notes=())
        if any(member_addresses(document)):
            self._propose(edit, remove_member(document, self._own_addresses(node)))
        else:
            self._propose(edit, None if listed is None else remove_listed_node(document, listed))

    def _own_addresses(self, node: Node) -> set[str]:
        """Return the addresses by which a file of corosync 1.x may list a node."""
        facts = self.state.facts.get(node.name)
        return {node.host, *(str(address.ip) for _, address in (facts.addresses() if facts else ()))}

    def _removed(self, node: Node, listed: ConfNode | None, *, dead: bool) -> Iterator[MemberRecord]:
        """Yield the member record for a node that is being removed, unless the node never belonged to the cluster.

        `listed` is the node's entry in the nodelist, or None.
        """
        known = next(
            (record for record in MemberRegistry(self.directory).records() if record.node.name == node.name), None
        )
        was_member = known is not None and known.state is MemberState.MEMBER
        if dead:
            state = MemberState.DEAD
        elif was_member and listed is not None:
            state = MemberState.MEMBER
        else:
            state = MemberState.LISTED
        if dead or was_member or listed is not None:
            source = listed if listed is not None else known
            nodeid = source.nodeid if source is not None else None
            yield MemberRecord(node, nodeid, state, time.time())

    def propose_rename(self, name: str, new_name: str) -> None:
        """Propose renaming a node in cluster.toml and corosync.conf.

        Raises UsageError if `name` is unknown or `new_name` is in use.
        """
        node = self.local.node(name)
        name = node.name
        edit = self._empty_edit(f"Renaming of {name} to {new_name}")
        cluster = self.directory.read_cluster().with_replaced(name, replace(node, name=new_name))
        document = parse(edit.conf or b"")
        listed = listed_node(document, node)
        if edit.conf is not None and listed is None:
            raise UsageError(f"{name} is not in the nodelist of corosync.conf.", changed="")
        edit = replace(edit, cluster_toml=self.directory.text_of(cluster))
        self._propose(edit, None if listed is None else rename_listed_node(document, listed, new_name))

    async def propose_additions(self, entries: Sequence[NodeEntry], *, match_names: bool = False) -> None:
        """Propose adding nodes to cluster.toml and corosync.conf. Connects to the nodes to read their addresses.

        In a list, current members are reported and skipped; see `is_member` for `match_names`. Raises UsageError if a
        node cannot be added, or if there is no new node.
        """
        cluster = self.directory.read_cluster()
        new = [entry for entry in entries if not is_member(entry, cluster, by_name=match_names)]
        if members := format_list([entry.node.name for entry in entries if entry not in new], most=8):
            if not new:
                step = (
                    "Run `corotui apply` to set up a listed node, or `corotui member replace OLD HOST` to replace one."
                )
                raise UsageError(f"cluster.toml already lists {members}.", next_step=step)
            self.store.report(Note(text=f"Skipping {members}, which cluster.toml already lists."))
        if len(new) >= len(cluster.nodes) > 1:
            advice = f"To keep quorum, add at most {format_count(len(cluster.nodes) - 1, 'node')} at a time."
            self.store.report(Note(text=f"The current nodes will have no majority until the new nodes join. {advice}"))
        await self._propose_new_nodes(new, None, dead=False)

    async def propose_replacement(self, name: str, entry: NodeEntry, *, dead: bool = False) -> None:
        """Propose replacing a node with a new one. `dead` marks the old node as permanently down. Raises UsageError."""
        await self._propose_new_nodes([entry], self.local.node(name), dead=dead)

    async def _propose_new_nodes(self, entries: Sequence[NodeEntry], old: Node | None, *, dead: bool) -> None:
        """Propose new nodes, in place of `old` if it is given.

        An entry without link addresses gets the node's addresses in the links' networks.
        """
        given = format_list([entry.node.name for entry in entries], most=4)
        async with self.store.busy(f"reading the addresses of {given}"):
            self.nodes.shells.forget_failures()  # the operator may now accept a host key, or know the password
            nodes = [with_login_of_members(entry.node, self.directory.read_cluster()) for entry in entries]
            old_addresses = self._own_addresses(old) if old else set()
            try:
                edit = await self._connect_new_nodes(nodes, old, dead=dead)
                unnamed = [node for node, entry in zip(nodes, entries, strict=True) if not entry.is_named]
                # A removed node's name would make the new machine look like that node.
                taken = [*self.state.node_names, *([old.name] if old else [])]
                if names := host_names(unnamed, self.state.facts, taken):
                    nodes = [replace(node, name=names.get(node.name, node.name)) for node in nodes]
                    edit = await self._connect_new_nodes(nodes, old, dead=dead)
                    self._report_names(names)
                document = parse(edit.conf or b"")
                listed = listed_node(document, old) if old else None
                has_member_sections = any(member_addresses(document))
                if old is not None and has_member_sections:
                    document = remove_member(document, old_addresses).document
                for node, entry in zip(nodes, entries, strict=True):
                    nodeid = free_nodeid(document, node, MemberRegistry(self.directory).records())
                    self._refuse_twin(node)
                    addresses = entry.addresses or self._link_addresses(node.name)
                    if has_member_sections:
                        result = add_member(document, addresses)
                    else:
                        result = add_listed_node(document, node.name, nodeid, addresses, listed)
                    document = result.document
                self._propose(edit, result)
            except BaseException:
                self.drop_proposal()
                raise

    async def _connect_new_nodes(self, nodes: Sequence[Node], old: Node | None, *, dead: bool) -> MemberEdit:
        """Propose the new cluster.toml and gather the facts of its nodes. Return the proposal."""
        names = format_list([node.name for node in nodes], most=8)
        edit = self._empty_edit(f"Replacement of {old.name} by {names}" if old else f"Addition of {names}")
        if edit.conf is None:
            raise UsageError(
                "There is no corosync.conf yet.",
                next_step="Add the node to cluster.toml, then run `corotui apply` to generate corosync.conf.",
            )
        cluster = self.directory.read_cluster()
        cluster = cluster.with_replaced(old.name, *nodes) if old else replace(cluster, nodes=(*cluster.nodes, *nodes))
        removed = tuple(self._removed(old, listed_node(parse(edit.conf), old), dead=dead)) if old else ()
        added = tuple(node.name for node in nodes)
        edit = replace(edit, cluster_toml=self.directory.text_of(cluster), removed=removed, added=added)
        self._propose(edit)
        await self.nodes.refresh_facts()
        return edit

    async def propose_host_names(self) -> None:
        """Propose host names for the nodes of a new cluster that were given by address. See `save_host_names`."""
        if self.state.conf is not None or self.state.member_edit is not None:
            return
        cluster = self.directory.read_cluster()
        names = host_names(cluster.nodes, self.state.facts, [node.name for node in cluster.nodes])
        # `build --remove` finds the record of a node's original packages by the node's name.
        names = {old: new for old, new in names.items() if baseline_store_of(self.directory).load(old) is None}
        if not names:
            return
        for address, name in names.items():
            cluster = cluster.with_replaced(address, replace(cluster.node(address), name=name))
        chosen = self.state.chosen_links  # dropped while the renamed nodes have no facts
        self._propose(replace(self._empty_edit("Naming of the nodes"), cluster_toml=self.directory.text_of(cluster)))
        self._report_names(names)
        await self.nodes.refresh_facts()
        await self.store.evaluated()
        self.store.update(chosen_links=chosen, probe=None)
        await self.local.evaluate_in_thread()

    def save_host_names(self) -> None:
        """Write the names that `propose_host_names` proposed to cluster.toml."""
        edit = self.state.member_edit
        if edit is not None and edit.conf is None and not edit.removed:
            write_files(self.directory, (edit.cluster_toml, None))
            self.local.refresh(member_edit=None)

    def _report_names(self, names: Mapping[str, str]) -> None:
        for address, name in names.items():
            self.store.report(Note(text=f"Using the host name {name} as the name of {address}."))

    async def propose_links(self, link: str, *, remove: bool) -> None:
        """Propose adding a link to corosync.conf, or removing it if `remove` is set.

        `link` is a network, or a link number in corosync.conf. Raises UsageError if it cannot be added or removed.
        """
        present = await self._current_links()
        network = _network_of(link, present)
        networks = [other.network for other in present.values()]
        if not remove:
            if network in networks:
                raise UsageError(f"{network} is already a link in corosync.conf.", changed="")
            self._propose_networks(self._empty_edit(f"Addition of link {network}"), [*networks, network])
            return
        number = _number_of(link, present)
        if len(present) == 1:
            raise UsageError(
                "The last link of a cluster cannot be removed.",
                changed="",
                next_step="To use another network instead, run `corotui link move LINK NETWORK`.",
            )
        edit = self._empty_edit(f"Removal of link {present[number].network}")
        self._propose_conf(edit, conf_without_link(self.state, number))

    async def propose_link_move(self, link: str, destination: str) -> None:
        """Propose moving a link, given by its number or network, to the network `destination`. Raises UsageError."""
        present = await self._current_links()
        old = present[_number_of(link, present)].network
        new = _network_of(destination, present)
        networks = [other.network for other in present.values()]
        if new in networks:
            raise UsageError(f"{new} is already a link in corosync.conf.", changed="")
        edit = replace(self._empty_edit(f"Move of link {old} to {new}"), moves_link=True)
        self._propose_networks(edit, [new if network == old else network for network in networks])

    async def _current_links(self) -> Mapping[int, LinkProposal]:
        """Refresh the facts, and return the links in corosync.conf by number."""
        if self.state.conf is None:
            step = "Choose the links of a new cluster with `corotui network --use NETWORK`."
            raise UsageError("There is no corosync.conf yet.", next_step=step)
        async with self.store.busy("reading the nodes' networks"):
            await self.nodes.refresh_facts()
        return self.state.conf_links

    def _propose_networks(self, edit: MemberEdit, networks: Sequence[IpNetwork]) -> None:
        self._propose_conf(edit, conf_with_networks(self.state, networks))

    def _propose_conf(self, edit: MemberEdit, conf: bytes) -> None:
        if conf == edit.conf:
            raise UsageError("The link already has these addresses.", next_step="Run `corotui network` to see them.")
        self.edit.choose_links(())  # an earlier choice is obsolete
        self._propose(replace(edit, conf=conf))
        facts = self.state.facts
        known = list(shared_interface_findings(facts, link_addresses(parse(edit.conf or b""), facts)))
        for finding in shared_interface_findings(facts, link_addresses(parse(conf), facts)):
            if finding not in known:
                self.store.report(Note(text=f"Warning: {finding.what} {finding.why}"))

    def _refuse_twin(self, node: Node) -> None:
        """Raise UsageError if the host of a new node leads to a machine that is already listed."""
        facts = self.state.facts
        if node.name in facts and (twin := twin_of(node.name, facts)):
            raise UsageError(
                f"{node.host} is the same machine as {twin}.",
                next_step="Check the address of the new machine, and try again.",
            )

    def _link_addresses(self, name: str) -> tuple[str, ...]:
        """Return a new node's address in each link's network. Raises UsageError if an address is missing."""
        if name not in self.state.facts:
            raise self.store.unreachable_nodes[name]
        addresses = []
        for number, link in self.state.conf_links.items():
            own = address_on_link(self.state.facts[name], link)
            if own is None:
                raise UsageError(
                    f"{name} has no address in {link.network}, the network of link {number}.",
                    changed="",
                    next_step="Give the node an address in that network, or use --address for each link, link 0 first.",
                )
            for other, facts in self.state.facts.items():
                if other != name and address_on_link(facts, link) == own:
                    raise UsageError(
                        f"{name} and {other} both have the address {own}, in the network of link {number}.",
                        next_step=f"Give {name} an address of its own immediately, because it can take the packets "
                        f"for {other}. Then add it again.",
                    )
            addresses.append(str(own))
        return tuple(addresses)

    def _empty_edit(self, title: str) -> MemberEdit:
        """Return a `MemberEdit` that leaves cluster.toml and corosync.conf unchanged."""
        before = read_files(self.directory)
        return MemberEdit(title, *before, before)

    def _propose(self, edit: MemberEdit, conf: EditResult | None = None) -> None:
        after = parse(edit.conf or b"") if conf is None else conf.document
        # Compare with the original file, because successive removals can set two_node and then remove it again.
        adapted = describe_quorum_adjustments(parse(edit.before[1] or b""), after)
        edit = replace(edit, conf=edit.conf and after.data, notes=(*adapted, *edit.notes))
        self.local.refresh(member_edit=edit, plan=None)

    def drop_proposal(self) -> None:
        """Discard the proposed membership change, if any. No files need restoring, because a proposal writes none."""
        if self.state.member_edit is not None:
            self.local.refresh(member_edit=None, plan=None)

    def request(self) -> MemberRequest:
        """Return the former, dead and skipped nodes, which a plan must take into account but does not configure."""
        registry = MemberRegistry(self.directory)
        edit = self.state.member_edit
        left_out = (node for node in self.directory.read_cluster().nodes if node.name in self.state.without)
        nodes = (*self.state.cluster.nodes, *left_out)
        removed = edit.removed if edit is not None else ()
        records = {record.node.name: record for record in (*registry.records(), *removed)}
        others = [
            record
            for record in records.values()
            if all(record.node.name != node.name and not is_same_host(record.node, node) for node in nodes)
        ]
        former = tuple(record for record in others if record.state in (MemberState.MEMBER, MemberState.LISTED))
        dead = tuple(record for record in others if record.state is MemberState.DEAD)
        return MemberRequest(former, dead, self.state.without, registry.pending_changes())

    async def record(self, plan: Plan, *, is_done: bool = False) -> None:
        """Update the member records from a plan: which nodes are members, have left, or are up to date again.

        `is_done` is True if the plan was executed.
        """
        if any(refusal.code == CHANGED_ON_NODES for refusal in plan.failed_checks):
            return  # such a plan does not describe the nodes
        nodes = self.state.cluster.nodes
        is_edited = self.state.member_edit is not None
        gone = (*plan.members.gone, *(plan.members.leaving_names if is_done else ()))

        def save() -> tuple[PendingChange, ...]:
            registry = MemberRegistry(self.directory)
            if not is_edited:
                foreign = {refusal.node for refusal in plan.refusals if refusal.code == "running-cluster"}
                members = {node.name for node in plan.nodes if is_done or node.was_in_ring} - foreign
                nodeids = {name: number for number, name in plan.node_names.items()}
                registry.record_members([node for node in nodes if node.name in members], nodeids)
                registry.clear_pending_changes([node.name for node in plan.nodes if is_done or node.is_noop])
            for name in gone:
                registry.mark(name, MemberState.LEFT)
            registry.clear_pending_changes(gone)
            return registry.pending_changes()

        # Use a thread, because writing state.db can take up to a second on a busy disk.
        self.store.update(pending_changes=await asyncio.to_thread(save))


def _number_of(link: str, present: Mapping[int, LinkProposal]) -> int:
    """Return the number of an existing link that is given by its number or network. Raises UsageError."""
    network = _network_of(link, present)
    number = int(link) if link.isdecimal() else find_link(present, network)
    if number is None:
        known = format_list([f"{number} ({other.network})" for number, other in present.items()])
        raise UsageError(f"{network} is not a link in corosync.conf.", changed="", next_step=f"The links are {known}.")
    return number


def _network_of(link: str, present: Mapping[int, LinkProposal]) -> IpNetwork:
    """Return the network that a command-line argument gives directly or by link number. Raises UsageError."""
    try:
        return present[int(link)].network if link.isdecimal() else ip_network(link, strict=False)
    except (KeyError, ValueError) as error:
        raise UsageError(
            f"{link} is not a network or the number of an existing link.",
            next_step="Specify a network such as 10.0.0.0/24.",
        ) from error


def with_ssh_defaults(node: Node, defaults: Ssh) -> Node:
    """Return a new node with its unset SSH options taken from [ssh] in cluster.toml."""
    ssh = replace(defaults, **{key: value for key, value in asdict(node.ssh).items() if value})
    return replace(node, ssh=replace(ssh, sudo=ssh.sudo and ssh.user != "root"))


def with_login_of_members(node: Node, cluster: Cluster) -> Node:
    """Like `with_ssh_defaults`. A node without a user gets the one that all members have, with their sudo and key."""
    new = with_ssh_defaults(node, cluster.ssh)
    logins = {(other.ssh.user, other.ssh.sudo, other.ssh.key) for other in cluster.nodes if not other.local}
    if new.ssh.user or new.local or len(logins) != 1:
        return new
    user, sudo, key = logins.pop()
    return with_ssh_defaults(new, Ssh(user=user, sudo=sudo, key=key)) if user else new


def listed_node(document: Document, node: Node) -> ConfNode | None:
    """Return the nodelist entry for a node of cluster.toml, matched by name or else by address; otherwise None."""
    listed = conf_nodes(document)
    by_name = next((entry for entry in listed if entry.name == node.name), None)
    return by_name or next(
        (entry for entry in listed if not entry.name and node.host in entry.addresses.values()), None
    )


def is_cluster_running(data: bytes | None, facts: Mapping[str, NodeFacts]) -> bool:
    """True if corosync is running on a node in the nodelist, so that a new node would join a running cluster."""
    names = [node.name for node in conf_nodes(parse(data))] if data is not None else []
    return any(name in facts and facts[name].corosync.running for name in names)


def free_nodeid(document: Document, node: Node, records: Collection[MemberRecord]) -> int:
    """Return the ID for a new node: the node's previous ID if still free, or else an ID that was never used.

    The ID of a former node is not reused for another node, because old counters and files still refer to it.
    """
    taken = {entry.nodeid or 0 for entry in conf_nodes(document)}
    for record in records:
        if record.node.name == node.name and record.nodeid is not None and record.nodeid not in taken:
            return record.nodeid
    used = taken | {record.nodeid or 0 for record in records}
    highest = max(used, default=0)
    if highest < _MAX_NODEID:
        return highest + 1
    return next(nodeid for nodeid in count(1) if nodeid not in used)
