"""The directory's files and the operator's choices. Each is saved at once; only `pull` needs a network."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from corotui.cluster.model import Install, Node
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import parse
from corotui.directory import Directory
from corotui.errors import RefusedError, UsageError, WorkError, raise_all
from corotui.facts.model import IpNetwork, NodeFacts
from corotui.network.proposals import judge_network
from corotui.ring.ready import make_ready
from corotui.rollout.model import PlanOptions
from corotui.workflow.link_selection import proposed_conf
from corotui.workflow.local_state import LocalState
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession


@dataclass
class Edit(Operations):
    """Changes nodes and installation in cluster.toml, the choice of links and key, and corosync.conf."""

    directory: Directory
    saved: SavedSession
    local: LocalState
    nodes: Nodes

    def add_node(self, node: Node) -> None:
        """Writes a node into cluster.toml."""
        self.directory.add_node(node)
        self.local.refresh()

    def remove_node(self, name: str) -> None:
        """Removes a node from cluster.toml and deletes its facts."""
        self.directory.write_cluster(self.directory.read_cluster().with_replaced(name))
        self.saved.delete_facts(name)
        self.local.refresh()

    def replace_node(self, name: str, node: Node) -> None:
        """Replaces a node of cluster.toml at the same position, and deletes its facts."""
        self.directory.write_cluster(self.directory.read_cluster().with_replaced(name, node))
        # Another host may answer under this name, so its old facts do not count any more.
        self.saved.delete_facts(name)
        self.store.update(nodes=tuple(status for status in self.state.nodes if status.name != name))
        self.local.refresh()

    def set_install(self, install: Install) -> None:
        """Writes [install] of cluster.toml."""
        self.directory.write_cluster(replace(self.directory.read_cluster(), install=install))
        self.local.refresh()

    def choose_links(self, networks: Sequence[IpNetwork]) -> None:
        """Chooses links by their networks, link 0 first. Without any, corosync.conf or the recommendation counts.

        A network that was not proposed may be chosen if every node has an address in it. Raises UsageError for a
        network that is not usable, unless corosync.conf has it.
        """
        facts = self.state.facts
        proposals = {proposal.network: proposal for proposal in self.state.links}
        written = {link.network for link in self.state.conf_links.values()}
        for network in networks:
            if network in written:
                continue
            proposal = proposals.get(network) or judge_network(facts, network)
            if not proposal.endpoints:
                raise UsageError(f"No node has an address in {network}, so it cannot be a link.", changed="")
            if not proposal.usable:
                raise UsageError(f"{network} is not usable: {proposal.reason}", changed="")
        chosen = tuple(dict.fromkeys(networks))
        self.saved.save_links(chosen)
        self.store.update(chosen_links=chosen, probe=None)
        self.local.evaluate()

    def set_plan_options(self, options: PlanOptions) -> None:
        """Keep the options for the next plan. Raises UsageError if the key source is not a node of the cluster."""
        if options.key.source:
            self.local.node(options.key.source)
        if options != self.state.plan_options:
            self.store.update(plan_options=options, plan=None)

    def propose_conf(self, *, anew: bool = False) -> bytes:
        """Makes `state.proposed_conf` and returns it: corosync.conf with the selected links, or a new one.

        `anew`: a new file even if there is one. Raises UsageError where no link reaches every node, RefusedError where
        the links cannot be changed in the file.
        """
        conf = proposed_conf(self.state, from_scratch=anew)
        self.store.update(proposed_conf=conf)
        return conf

    def save_conf(self, conf: bytes, begun_with: Collection[bytes | None] = ()) -> None:
        """Writes the directory's corosync.conf; keeps the earlier file for `undo_conf`.

        `begun_with`: what the file held when the operator began to edit it, None for no file. If somebody else has
        changed the file since, `state.conf` becomes its present content and RefusedError is raised. If `begun_with` is
        empty, the file is replaced whatever it holds.
        """
        before = self.directory.read_conf()
        if begun_with and before not in (*begun_with, conf) and self.state.member_edit is None:
            self.store.update(conf=before, plan=None)
            self.local.evaluate()
            raise RefusedError(
                "Somebody else has changed corosync.conf since you began to edit it",
                changed="Your text is not saved.",
                next_step="Save again to replace the other one. `u` then brings that back.",
            )
        if before != conf:
            self.saved.push_conf(before)
        self.write_conf(conf)

    def ready_conf(self) -> bytes:
        """Returns the directory's corosync.conf as corosync 3.2 takes it, too.

        Raises RefusedError if there is none, and UsageError if it cannot be converted.
        """
        if self.state.conf is None:
            step = "`corotui pull` takes that of the nodes."
            raise RefusedError("The directory has no corosync.conf.", next_step=step)
        machines = self.state.facts.values()
        names = {str(address.ip): machine.hostname for machine in machines for _, address in machine.addresses()}
        return make_ready(parse(self.state.conf), names).data

    def undo_conf(self) -> bool:
        """Forgets a proposal to replace corosync.conf; without one, puts the file before the last `save_conf` back.

        Returns False where there is neither.
        """
        if self.state.conf is not None and self.state.proposed_conf not in (None, self.state.conf):
            self.store.update(proposed_conf=None)
            return True
        was_kept, conf = self.saved.pop_conf()
        if was_kept:
            self.write_conf(conf)
        return was_kept

    def write_conf(self, conf: bytes | None) -> None:
        """Writes the directory's corosync.conf, None for no such file; keeps nothing for `undo_conf`."""
        selected = self.state.selected_links.values() if conf is None else ()  # a file has its links itself
        self.directory.put_conf(conf)
        self.store.update(conf=conf, plan=None, chosen_links=tuple(link.network for link in selected))
        self.local.evaluate()

    async def pull(self, source: str = "") -> None:
        """Writes the nodes' corosync.conf into the directory, byte for byte; `undo_conf` brings the earlier file back.

        `source`: the node whose file it is. "": the file that all nodes share; RefusedError is raised if their files
        differ. Raises UsageError for an unknown node.
        """
        if self.state.member_edit is not None:
            raise RefusedError("A change of the members is proposed.", next_step="Roll it out or forget it first.")
        names = (self.local.node(source).name,) if source else self.state.node_names
        async with self.store.busy("reading corosync.conf on the nodes"):
            await self.nodes.refresh_facts(names)
            raise_all(error for name, error in self.store.unreached_nodes.items() if name in names)
            files: dict[bytes, list[str]] = {}
            for name in names:
                facts = self.state.facts[name]
                conf = whole_conf(name, facts)
                if conf is not None and (source or not facts.corosync.sample):
                    files.setdefault(conf, []).append(name)
            if not files:
                raise WorkError(f"There is no {CONF_PATH} on {format_list(names)}.", changed="")
            if len(files) > 1:
                whose = ", ".join(f"that of {format_list(names)}" for names in files.values())
                raise RefusedError(
                    f"The nodes have {len(files)} different corosync.conf: {whose}.",
                    next_step="Say whose it shall be: `corotui pull --from NODE`.",
                )
            self.save_conf(next(iter(files)))


def whole_conf(node: str, facts: NodeFacts) -> bytes | None:
    """Returns the corosync.conf of a node, None if it has none. Raises WorkError for one that was not read whole."""
    corosync = facts.corosync
    if corosync.conf is None or corosync.conf_file is None:
        return None
    text = corosync.conf.encode("latin-1")
    if len(text) != corosync.conf_file.size:
        # The facts hold the beginning of a file that is larger than any real one.
        raise WorkError(
            f"Its {CONF_PATH} has {corosync.conf_file.size:,} bytes, of which {len(text):,} were read.",
            node=node,
            next_step="Look at the file there; a corosync.conf of the largest ring is smaller.",
        )
    return text
