"""Edit cluster.toml, corosync.conf and the plan options. Changes are saved immediately; only `pull` uses SSH."""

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
from corotui.network.proposals import evaluate_network
from corotui.ring.ready import make_ready
from corotui.rollout.model import PlanOptions
from corotui.workflow.link_selection import proposed_conf
from corotui.workflow.local_state import LocalState
from corotui.workflow.nodes import Nodes
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession


@dataclass
class Edit(Operations):
    """Edits the nodes and installation settings in cluster.toml, the link and authkey choices, and corosync.conf."""

    directory: Directory
    saved: SavedSession
    local: LocalState
    nodes: Nodes

    def add_node(self, node: Node) -> None:
        """Add a node to cluster.toml."""
        self.directory.add_node(node)
        self.local.refresh()

    def remove_node(self, name: str) -> None:
        """Remove a node from cluster.toml and delete the facts that were gathered from the node."""
        self.directory.write_cluster(self.directory.read_cluster().with_replaced(name))
        self.saved.delete_facts(name)
        self.local.refresh()

    def replace_node(self, name: str, node: Node) -> None:
        """Replace a node in cluster.toml at the same position, and delete the facts gathered from the old node."""
        self.directory.write_cluster(self.directory.read_cluster().with_replaced(name, node))
        # The name may now refer to a different host, so the old facts are no longer valid.
        self.saved.delete_facts(name)
        self.store.update(nodes=tuple(status for status in self.state.nodes if status.name != name))
        self.local.refresh()

    def set_install(self, install: Install) -> None:
        """Write the [install] table of cluster.toml."""
        self.directory.write_cluster(replace(self.directory.read_cluster(), install=install))
        self.local.refresh()

    def choose_links(self, networks: Sequence[IpNetwork]) -> None:
        """Choose the links by network, link 0 first. An empty choice selects the configured or recommended links.

        A network that was not proposed can be chosen if every node has an address in it. Raises UsageError for an
        unusable network, unless it is already in corosync.conf.
        """
        facts = self.state.facts
        proposals = {proposal.network: proposal for proposal in self.state.links}
        written = {link.network for link in self.state.conf_links.values()}
        for network in networks:
            if network in written:
                continue
            proposal = proposals.get(network) or evaluate_network(facts, network)
            if not proposal.endpoints:
                raise UsageError(f"No node has an address in {network}, so it cannot be a link.", changed="")
            if not proposal.usable:
                raise UsageError(f"{network} is not usable: {proposal.reason}", changed="")
        chosen = tuple(dict.fromkeys(networks))
        self.saved.save_links(chosen)
        self.store.update(chosen_links=chosen, probe=None)
        self.local.evaluate()

    def set_plan_options(self, options: PlanOptions) -> None:
        """Store the options for the next plan. Raises UsageError if the authkey source is not a cluster node."""
        if options.key.source:
            self.local.node(options.key.source)
        if options != self.state.plan_options:
            self.store.update(plan_options=options, plan=None)

    def propose_conf(self, *, from_scratch: bool = False) -> bytes:
        """Set and return `state.proposed_conf`: the existing corosync.conf with the selected links, or a new file.

        `from_scratch` generates a new file even if one exists. Raises UsageError if no link reaches every node, and
        RefusedError if the links cannot be changed in the existing file.
        """
        conf = proposed_conf(self.state, from_scratch=from_scratch)
        self.store.update(proposed_conf=conf)
        return conf

    def save_conf(self, conf: bytes, begun_with: Collection[bytes | None] = ()) -> None:
        """Write the directory's corosync.conf, and keep the previous file for `undo_conf`.

        `begun_with` has the contents that the edit was based on (None for no file). If another process has changed the
        file since then, `state.conf` is reloaded and RefusedError is raised. If `begun_with` is empty, the file is
        overwritten unconditionally.
        """
        before = self.directory.read_conf()
        if begun_with and before not in (*begun_with, conf) and self.state.member_edit is None:
            self.store.update(conf=before, plan=None)
            self.local.evaluate()
            raise RefusedError(
                "corosync.conf was changed by someone else while you were editing it",
                changed="Your changes were not saved.",
                next_step="Save again to overwrite the other version. You can then press `u` to restore it.",
            )
        if before != conf:
            self.saved.push_conf(before)
        self.write_conf(conf)

    def ready_conf(self) -> bytes:
        """Return the directory's corosync.conf, converted so that it also works with corosync 3.2.

        Raises RefusedError if there is no file, and UsageError if it cannot be converted.
        """
        if self.state.conf is None:
            step = "Run `corotui pull` to copy the file from the nodes."
            raise RefusedError("The directory has no corosync.conf.", next_step=step)
        machines = self.state.facts.values()
        names = {str(address.ip): machine.hostname for machine in machines for _, address in machine.addresses()}
        return make_ready(parse(self.state.conf), names).data

    def undo_conf(self) -> bool:
        """Discard the proposed corosync.conf. If there is none, restore the version from before the last `save_conf`.

        Return False if there is nothing to undo.
        """
        if self.state.conf is not None and self.state.proposed_conf not in (None, self.state.conf):
            self.store.update(proposed_conf=None)
            return True
        was_kept, conf = self.saved.pop_conf()
        if was_kept:
            self.write_conf(conf)
        return was_kept

    def write_conf(self, conf: bytes | None) -> None:
        """Write the directory's corosync.conf, or delete it if `conf` is None. No copy is kept for `undo_conf`."""
        selected = self.state.selected_links.values() if conf is None else ()  # an existing file defines its own links
        self.directory.put_conf(conf)
        self.store.update(conf=conf, plan=None, chosen_links=tuple(link.network for link in selected))
        self.local.evaluate()

    async def pull(self, source: str = "") -> None:
        """Copy the nodes' corosync.conf into the directory, byte for byte. `undo_conf` restores the previous file.

        `source` selects the node to copy from. Without it, all nodes must have the same file, or RefusedError is
        raised. Raises UsageError for an unknown node.
        """
        if self.state.member_edit is not None:
            raise RefusedError("A membership change is pending.", next_step="Roll it out or discard it first.")
        names = (self.local.node(source).name,) if source else self.state.node_names
        async with self.store.busy("reading corosync.conf on the nodes"):
            await self.nodes.refresh_facts(names)
            raise_all(error for name, error in self.store.unreachable_nodes.items() if name in names)
            files: dict[bytes, list[str]] = {}
            for name in names:
                facts = self.state.facts[name]
                conf = complete_conf(name, facts)
                if conf is not None and (source or not facts.corosync.sample):
                    files.setdefault(conf, []).append(name)
            if not files:
                raise WorkError(f"There is no {CONF_PATH} on {format_list(names)}.", changed="")
            if len(files) > 1:
                groups = "; ".join(f"one on {format_list(names)}" for names in files.values())
                raise RefusedError(
                    f"The nodes have {len(files)} different versions of corosync.conf: {groups}.",
                    next_step="Choose one with `corotui pull --from NODE`.",
                )
            self.save_conf(next(iter(files)))


def complete_conf(node: str, facts: NodeFacts) -> bytes | None:
    """Return a node's corosync.conf, or None if it has none. Raises WorkError if the file was truncated."""
    corosync = facts.corosync
    if corosync.conf is None or corosync.conf_file is None:
        return None
    text = corosync.conf.encode("latin-1")
    if len(text) != corosync.conf_file.size:
        # The facts contain only the beginning of an oversized file.
        raise WorkError(
            f"{CONF_PATH} is too large: only {len(text):,} of its {corosync.conf_file.size:,} bytes were read.",
            node=node,
            next_step="Check the file on the node. Even the largest cluster does not need a file of this size.",
        )
    return text
