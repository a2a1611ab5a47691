"""Finds the nodes that corotui cannot reboot, because it runs there or connects through them."""

import re
from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.model import Node
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.refusal import Refusal
from corotui.patterns import regex
from corotui.ssh.openssh import resolve_target
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts

OWN_MACHINE = "own-machine"
JUMP_HOST = "jump-host"
_CLIENT = regex(r"^client=(\S{1,100})", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class AccessPath:
    """How corotui reaches one node."""

    is_local: bool = False
    """True if the node runs the kernel that corotui runs on."""
    destination: tuple[str, int] = ("", 0)
    """The host and port of the SSH connection."""
    jumps: tuple[tuple[str, int], ...] = ()
    client: str = ""
    """The address from which the node sees the connection. It also shows a jump host that a ProxyCommand hides."""


async def read_access_path(node: Node, shell: Shell, *, shares_kernel: bool) -> AccessPath:
    """Return how a node is reached. Raises the errors of `Shell.run` and `resolve_target`."""
    if node.local or shares_kernel:
        return AccessPath(is_local=True)
    target = await resolve_target(node.host, node.ssh, None)
    # sudo would remove the variable, and the login shell may print other text first.
    result = await shell.run('echo; echo "client=$SSH_CONNECTION"')
    client = _CLIENT.search(result.text)
    jumps = tuple((jump.host, jump.port) for jump in target.jumps)
    return AccessPath(False, (target.host, target.port), jumps, client[1] if client else "")


def refuse_access_paths(
    chosen: Sequence[str], paths: Mapping[str, AccessPath], facts: Mapping[str, NodeFacts]
) -> Iterator[Refusal]:
    """Yield a refusal for each chosen node that corotui needs in order to watch the reboot. Pure."""
    behind = {name: _nodes_behind(name, paths, facts) for name in chosen}
    possible = [name for name in chosen if not paths[name].is_local and not behind[name]]
    # A complete command would lack the operator's options, such as --run.
    alternative = f" To reboot only the other nodes, name them: {command(*possible)}" if possible else ""
    for name in chosen:
        if paths[name].is_local:
            what = "corotui runs on this node, so it could not watch the reboot."
            yield Refusal(OWN_MACHINE, what, name, f"Run corotui on another machine.{alternative}")
        elif behind[name]:
            others = format_list(behind[name], most=MAX_NAMES)
            what = f"corotui reaches {others} through this node, so it could not watch the cluster during the reboot."
            yield Refusal(JUMP_HOST, what, name, f"Use a jump host outside the cluster.{alternative}")


def _nodes_behind(name: str, paths: Mapping[str, AccessPath], facts: Mapping[str, NodeFacts]) -> list[str]:
    behind = []
    for other, path in paths.items():
        if other == name:
            continue
        # Several nodes can have the same name or address, such as localhost or that of a bridge for containers.
        own = _identifiers(facts[name]) - _identifiers(facts[other])
        is_jump = any(jump == paths[name].destination or jump[0].lower() in own for jump in path.jumps)
        if is_jump or path.client in own:
            behind.append(other)
    return behind


def _identifiers(facts: NodeFacts) -> set[str]:
    """Return the host names and addresses of a node."""
    names = {name.lower() for name in (facts.hostname, facts.fqdn) if name}
    return names | {str(address.ip) for _, address in facts.routable_addresses()}
