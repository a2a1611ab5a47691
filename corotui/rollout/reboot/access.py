"""Finds the nodes that corotui cannot reboot, because it runs there or connects through them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from corotui.cluster.commands import command
from corotui.cluster.model import Node
from corotui.facts.model import NodeFacts
from corotui.rollout.overrides import Refusal
from corotui.ssh.openssh import resolve_target
from corotui.ssh.shell import Shell

OWN_MACHINE = "own-machine"
JUMP_HOST = "jump-host"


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
    connection = (await shell.run('echo "$SSH_CONNECTION"')).text.split()  # sudo would remove the variable
    jumps = tuple((jump.host, jump.port) for jump in target.jumps)
    return AccessPath(False, (target.host, target.port), jumps, connection[0] if connection else "")


def refuse_access_paths(
    chosen: Sequence[str], paths: Mapping[str, AccessPath], facts: Mapping[str, NodeFacts]
) -> Iterator[Refusal]:
    """Yield a refusal for each chosen node that corotui needs in order to watch the reboot. Pure."""
    for name in chosen:
        others = [other for other in chosen if other != name]
        alternative = (
            f" To reboot only the other nodes, run `{command('corotui', 'reboot', *others)}`." if others else ""
        )
        if paths[name].is_local:
            what = "corotui runs on this node, so it could not watch the reboot."
            yield Refusal(OWN_MACHINE, what, name, f"Run corotui on another machine.{alternative}")
        elif behind := _nodes_behind(name, paths, facts):
            what = (
                f"corotui reaches {behind[0]} through this node, so it could not watch the cluster during the reboot."
            )
            yield Refusal(JUMP_HOST, what, name, f"Use a jump host outside the cluster.{alternative}")


def _nodes_behind(name: str, paths: Mapping[str, AccessPath], facts: Mapping[str, NodeFacts]) -> list[str]:
    addresses = _addresses(facts[name])
    names = {facts[name].hostname, facts[name].fqdn, *addresses}
    behind = []
    for other, path in paths.items():
        if other == name:
            continue
        is_jump = any(jump == paths[name].destination or jump[0] in names for jump in path.jumps)
        # Several nodes can have the same private address, for example on a bridge for containers.
        is_client = path.client in addresses and path.client not in _addresses(facts[other])
        if is_jump or is_client:
            behind.append(other)
    return behind


def _addresses(facts: NodeFacts) -> set[str]:
    return {str(address.ip) for _, address in facts.routable_addresses()}
