"""Discovers a running cluster through one of its nodes, the seed. Only the seed is logged in to."""

import asyncio
import os
from collections.abc import Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.model import Cluster, Node, name_fault
from corotui.conf.constants import CONF_PATH
from corotui.conf.document import cluster_name, conf_nodes, hidden_node_line, names_to_resolve, parse
from corotui.conf.host import parse_address
from corotui.conf.size import MAX_CONF_SIZE
from corotui.directory.hosts import is_cluster_node
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.connections import Connections
from corotui.ssh.openssh import SshTarget
from corotui.ssh.reachability import (
    SshRoute,
    default_target,
    find_route,
    first_open,
    has_known_key,
    inherited_settings,
    is_own_login,
)
from corotui.stack.facts.gather import complete_conf, gather_identity
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.imported_nodes import shared_address_warnings
from corotui.workflow.peer_hosts import ListedNode, listed_nodes, node_names, shared_settings

# -k ignores a cached sudo password, as it does for all privileged commands. If sudo refuses without wanting a
# password, it is still used unless the user can query corosync. Each node then reports its own refusal.
_FIRST_CONTACT = f"""
access=user
if [ "$(id -u)" = 0 ]; then access=root
elif reason=$(LC_ALL=C timeout 5 sudo -n -k -- sh -c : </dev/null 2>&1); then access=sudo
else
  case $?:$reason in
    *" is required"*) ;;
    1:*) timeout 5 corosync-cmapctl totem.version </dev/null >/dev/null 2>&1 || access=refused ;;
  esac
fi
if command -v pacemaker-remoted >/dev/null && systemctl -q is-active pacemaker_remote 2>/dev/null; then
  access=remote
fi
echo "$access $(uname -n)"
head -c {MAX_CONF_SIZE} {CONF_PATH}
"""
_MAX_CONCURRENT = 16  # peers whose host is being chosen; each needs a few `ssh -G` processes
_OTHER_NODE = "Try another node of the cluster."


@dataclass(frozen=True, slots=True)
class DiscoveredCluster:
    """The content of cluster.toml and corosync.conf for a running cluster."""

    cluster: Cluster
    conf: bytes
    warnings: tuple[str, ...] = ()
    """Reasons why a host in `cluster` may be wrong."""


async def with_local(seed: Node) -> Node:
    """Mark the seed as local if it is this machine, and if a login as another user would not give more privileges."""
    if seed.local or not is_cluster_node() or not (os.geteuid() == 0 or is_own_login(seed.ssh.user)):
        return seed
    try:
        route = await find_route(seed.host, seed.ssh)
    except CorotuiError:  # a node needs no ssh client to query itself
        return replace(seed, local=seed.host in ("localhost", os.uname().nodename))
    return replace(seed, local=route.is_this_machine)


async def discover(connections: Connections, seed: Node, *, fallback_name: str) -> DiscoveredCluster:
    """Read the seed's corosync.conf, and choose a host for each peer. The connection to the seed stays open.

    Raises the errors of `Connections.shell`, and WorkError if the file is unreadable or has no nodelist.
    """
    seed, facts = await query_seed(connections, seed)
    conf = _usable_conf(seed, facts)
    document = parse(conf)
    listed = listed_nodes(conf_nodes(document), seed, facts)
    nodes = await _choose_hosts(listed, seed, is_root=facts.uid == 0)
    names = (cluster_name(document) or "", fallback_name)
    name = next((name for name in names if not name_fault(name)), "cluster")
    shared = shared_settings(nodes)
    nodes = tuple(replace(node, ssh=shared) if node.local else node for node in nodes)
    return DiscoveredCluster(Cluster(name, nodes, ssh=shared), conf, tuple(shared_address_warnings(facts)))


async def query_seed(connections: Connections, seed: Node) -> tuple[Node, NodeFacts]:
    """Return the seed, with sudo if that needs no password, and the facts that identify the seed and its peers.

    The first command needs no privileges. It finds the seed's name, under which a sudo password is then cached.
    """
    await connections.use_nodes([seed])
    first = await (await connections.shell(seed.name)).run("sh -s access", stdin=_FIRST_CONTACT.encode())
    head, _, conf = first.stdout.partition(b"\n")
    access, _, hostname = head.decode(errors="replace").partition(" ")
    if access == "remote":
        what = "This machine is a Pacemaker Remote node, which does not know the cluster's nodes."
        next_step = "Name a node that runs corosync. Its answers include the remote nodes."
        raise WorkError(what, node=seed.name, next_step=next_step)
    named = _named(seed, hostname, conf)
    uses_sudo = access == "sudo" or (seed.ssh.sudo and access != "refused")
    seed = connections.identify(seed, name=named.name, sudo=uses_sudo)
    seed = replace(seed, host=named.host)
    await connections.use_nodes([seed])
    shell = await connections.shell(seed.name)
    facts = await gather_identity(shell, _host_names(conf))
    if not conf and facts.corosync.conf:  # only root can read the file
        facts = await gather_identity(shell, _host_names(facts.corosync.conf_bytes))
    if access == "refused":
        seed = replace(seed, ssh=replace(seed.ssh, sudo=True))
    return seed, facts


def _named(seed: Node, hostname: str, conf: bytes) -> Node:
    """Return the seed with its name in the nodelist, if its host name or its SSH host appears there."""
    entries = conf_nodes(parse(conf))
    known = {hostname, hostname.partition(".")[0], seed.host} - {""}
    for entry, name in zip(entries, node_names(entries), strict=True):
        if known.intersection((entry.name, *entry.addresses.values())):
            return replace(seed, name=name, host=name if seed.local else seed.host)
    return seed


def _host_names(conf: bytes) -> list[str]:
    document = parse(conf)
    names = (entry.name for entry in conf_nodes(document) if not parse_address(entry.name))
    return [*names, *names_to_resolve(document)]


def _usable_conf(seed: Node, facts: NodeFacts) -> bytes:
    """Return the seed's corosync.conf. Raises WorkError if it is missing, unreadable, truncated or has no nodelist."""
    file = facts.corosync.conf_file
    if file is not None and file.size and not facts.corosync.conf and not facts.root:
        what = f"The user {facts.user} cannot read {CONF_PATH}."
        raise WorkError(what, node=seed.name, next_step="Use --sudo, or log in as root.")
    conf = complete_conf(seed.name, facts)
    if conf is None:
        raise WorkError(
            f"{CONF_PATH} does not exist, so the cluster of this machine is unknown.",
            node=seed.name,
            next_step=f"{_OTHER_NODE} To set up a new cluster, use `corotui new DIR HOST...`.",
        )
    _raise_if_nodelist_is_damaged(seed, conf, is_proxmox=facts.pmxcfs is not None)
    if not conf_nodes(parse(conf)):
        raise WorkError(
            "corosync.conf has no nodelist, so the other nodes are unknown.",
            node=seed.name,
            next_step=f"{_OTHER_NODE} If none has a nodelist, list the nodes with `corotui new DIR NAME=HOST …`.",
        )
    return conf


def _raise_if_nodelist_is_damaged(seed: Node, conf: bytes, *, is_proxmox: bool) -> None:
    """A missing or surplus brace hides nodes, which would then look as if they did not belong to the cluster."""
    line = hidden_node_line(parse(conf))
    if line is None:
        return
    step = f"Correct the file. {_OTHER_NODE}"
    if is_proxmox:
        step = 'Do not restart corosync. Follow "A syntax error" in `corotui man proxmox`.'
    raise WorkError(f"{CONF_PATH} has a wrong brace before the node at line {line}.", node=seed.name, next_step=step)


async def _choose_hosts(listed: Sequence[ListedNode], seed: Node, *, is_root: bool) -> tuple[Node, ...]:
    """Return the nodes for cluster.toml. A peer that answers at none of its hosts gets the most likely one."""
    chooser = await _HostChooser.like(seed, is_root=is_root)
    slots = asyncio.Semaphore(_MAX_CONCURRENT)

    async def choose(node: ListedNode) -> Node:
        if node.is_seed:
            return replace(seed, name=node.name, host=node.hosts[0])
        if chooser is None:
            return Node(node.name, node.hosts[0], seed.ssh)
        async with slots:
            return await chooser.choose(node)

    nodes: dict[str, Node] = {}
    for node in await asyncio.gather(*map(choose, listed)):
        # A faulty nodelist may give two nodes the same address, which cluster.toml does not allow.
        unique = replace(node, host=node.name) if node.host.lower() in nodes else node
        nodes.setdefault(unique.host.lower(), unique)
    return tuple(nodes.values())


@dataclass(frozen=True, slots=True)
class _HostChooser:
    """Chooses the host and the SSH settings of a peer."""

    seed: Node
    seed_route: SshRoute | None
    """None if the seed is this machine."""
    default: SshTarget
    is_root: bool
    """True if the login on the seed is root, so that the seed does not show whether other logins need sudo."""

    @classmethod
    async def like(cls, seed: Node, *, is_root: bool) -> _HostChooser | None:
        """Return None if the ssh client is unusable. The connection to each peer then reports why."""
        try:
            route = None if seed.local else await find_route(seed.host, seed.ssh)
            return cls(seed, route, await default_target(seed.ssh), is_root)
        except CorotuiError:
            return None

    @property
    def _may_change_settings(self) -> bool:
        """False if every peer gets exactly the seed's SSH settings, so that its route need not be looked up."""
        ssh = self.seed.ssh
        if self.is_root and ssh.user != "root":
            return True
        route = self.seed_route
        return route is not None and inherited_settings(ssh, self.default, route.target, self.default) != ssh

    async def choose(self, listed: ListedNode) -> Node:
        if len(listed.hosts) == 1 and not self._may_change_settings:
            return Node(listed.name, listed.hosts[0], self.seed.ssh)
        by_destination: dict[object, tuple[SshRoute, Node]] = {}
        for host in listed.hosts:
            if found := await self._locate(Node(listed.name, host, self.seed.ssh)):
                route, _ = found
                by_destination.setdefault((route.addresses[:1] or host, route.target.port), found)
        nodes = dict(by_destination.values())
        routes = list(nodes)
        if not routes:
            return Node(listed.name, listed.hosts[0], self.seed.ssh)
        if len(routes) == 1:
            return nodes[routes[0]]
        if self.seed.local:  # root may have logged in to its peers on any of their networks
            known = [route for route in routes if await has_known_key(route)]
            routes.sort(key=lambda route: route not in known)
        return nodes[await first_open(routes) or routes[0]]

    async def _locate(self, node: Node) -> tuple[SshRoute, Node] | None:
        """Return the route to a candidate and the node with its SSH settings, or None if the host leads nowhere."""
        try:
            route = await find_route(node.host, node.ssh)
            model = self.seed_route
            # A name that imitates an alias of the ssh configuration means nothing to a jump host.
            may_resolve_remotely = route.is_proxied and (route.is_alias or model is None or not model.is_alias)
            if not route.addresses and not may_resolve_remotely:
                return None
            if model is not None and not route.is_alias:
                ssh = inherited_settings(node.ssh, route.target, model.target, self.default)
                if ssh != node.ssh:
                    node = replace(node, ssh=ssh)
                    route = await find_route(node.host, ssh)
        except CorotuiError, OSError:
            return None
        if self.is_root and route.target.user != "root":
            node = replace(node, ssh=replace(node.ssh, sudo=True))
        return route, node
