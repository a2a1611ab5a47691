"""Edit cluster.toml, corosync.conf and the plan options. Changes are saved immediately."""

import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.members import MemberRecord, MemberRegistry, MemberState
from corotui.classes import dataclass
from corotui.cluster.model import Install, Node, Ssh, host_fault
from corotui.conf.document import parse
from corotui.directory.directory import Directory
from corotui.engine.requests import PlanOptions
from corotui.errors import RefusedError, UsageError
from corotui.monitor.make_ready import make_ready
from corotui.stack.facts.model import IpNetwork
from corotui.workflow.local_state import LocalState
from corotui.workflow.operations import Operations
from corotui.workflow.saved_session import SavedSession
from corotui.workflow.setup.link_selection import proposed_conf, require_usable
from corotui.workflow.setup.nodes import Nodes


@dataclass
class Edit(Operations):
    """Edits the nodes and installation settings in cluster.toml, the link and authkey choices, and corosync.conf."""

    directory: Directory
    saved: SavedSession
    local: LocalState
    nodes: Nodes

    def add_node(self, *nodes: Node) -> None:
        """Add nodes to cluster.toml."""
        self.directory.add_node(*nodes)
        self.local.refresh()

    def remove_node(self, name: str) -> None:
        """Remove a node from cluster.toml and delete the facts that were gathered from the node."""
        self.directory.write_cluster(self.directory.read_cluster().with_replaced(name))
        self.saved.delete_facts(name)
        self.local.refresh()

    def replace_nodes(self, nodes: Mapping[str, Node]) -> None:
        """Replace nodes in cluster.toml by their current names, in one write, and delete their facts."""
        cluster = self.directory.read_cluster()
        for name, node in nodes.items():
            cluster = cluster.with_replaced(name, node)
        self.directory.write_cluster(cluster)
        # A name may now refer to a different host, so the old facts are no longer valid.
        for name in nodes:
            self.saved.delete_facts(name)
        self.store.update(nodes=tuple(status for status in self.state.nodes if status.name not in nodes))
        self.local.refresh()

    def move_nodes(self, hosts: Mapping[str, str]) -> None:
        """Write new SSH hosts to cluster.toml, by node name. Raises UsageError."""
        cluster = self.directory.read_cluster()
        old = [self.local.node(name) for name in hosts]
        for node, host in zip(old, hosts.values(), strict=True):
            if fault := host_fault(host):
                raise UsageError(f"The host {host!r} {fault}.", changed="")
            cluster = cluster.with_replaced(node.name, replace(node, host=host))
        self.directory.write_cluster(cluster)
        # A node's host key is recognized by its previous host, which only a plan would have recorded.
        registry = MemberRegistry(self.directory)
        known = {record.node.name for record in registry.records()}
        registry.put(
            MemberRecord(node, None, MemberState.LISTED, time.time()) for node in old if node.name not in known
        )
        self.local.refresh()

    def set_install(self, install: Install) -> None:
        """Write the [install] table of cluster.toml."""
        self.directory.write_cluster(replace(self.directory.read_cluster(), install=install))
        self.local.refresh()

    def set_login(self, *, user: str | None = None, sudo: bool | None = None, key: str | None = None) -> None:
        """Write SSH settings for all nodes to the [ssh] table of cluster.toml. None leaves a setting unchanged."""

        def changed(ssh: Ssh) -> Ssh:
            return replace(ssh, user=user or ssh.user, sudo=ssh.sudo if sudo is None else sudo, key=key or ssh.key)

        cluster = self.directory.read_cluster()
        nodes = tuple(replace(node, ssh=changed(node.ssh)) for node in cluster.nodes)
        self.directory.write_cluster(replace(cluster, nodes=nodes, ssh=changed(cluster.ssh)))
        self.local.refresh()

    def choose_links(self, networks: Sequence[IpNetwork]) -> None:
        """Choose the links by network, link 0 first. An empty choice selects the configured or recommended links.

        A network that was not proposed can be chosen if every node has an address in it. Raises UsageError for an
        unusable network, unless it is already in corosync.conf.
        """
        require_usable(self.state, networks)
        chosen = tuple(dict.fromkeys(networks))
        self.saved.save_links(chosen)
        self.store.update(chosen_links=chosen)
        self.local.evaluate()

    def set_plan_options(self, options: PlanOptions) -> None:
        """Store the options for the next plan. Raises UsageError if the authkey source is not a cluster node."""
        if options.key.source:
            options = replace(options, key=replace(options.key, source=self.local.node(options.key.source).name))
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

    def discard_conf(self) -> None:
        """Delete the directory's corosync.conf and the choice of links, and keep the file for `undo_conf`."""
        self.saved.push_conf(self.directory.read_conf())
        self.write_conf(None)
        self.choose_links(())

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
