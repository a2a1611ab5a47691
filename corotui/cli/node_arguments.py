"""The nodes that a command line lists, as arguments or through --inventory."""

import argparse
from collections.abc import Sequence
from dataclasses import replace

from corotui.cli.output import Output
from corotui.cluster.cluster_toml import with_absolute_key
from corotui.cluster.destination import NodeEntry, format_destination
from corotui.cluster.model import Node
from corotui.cluster.node_list import parse_node_list
from corotui.errors import UsageError
from corotui.workflow.setup.inventory import read_inventory


async def listed_nodes(
    words: Sequence[str], args: argparse.Namespace, out: Output, *, prefer_separate: bool = False
) -> list[NodeEntry]:
    """Return the nodes of `words` or of --inventory, with --sudo and --key applied. Raises UsageError.

    Prints what was skipped. See `parse_node_list` for `prefer_separate`.
    """
    if args.inventory is not None:
        if words:
            raise UsageError("Nodes and --inventory cannot be combined.", next_step="Use one of the two.")
        listed = await read_inventory(args.inventory, args.group)
    elif args.group is not None:
        raise UsageError("--group requires --inventory FILE.")
    elif words:
        listed = parse_node_list(words, prefer_separate=prefer_separate)
    else:
        return []
    for note in listed.notes:
        out.important(f"{out.mark('warning')} {note}")
    return [replace(entry, node=with_login(entry.node, sudo=args.sudo, key=args.key)) for entry in listed.entries]


def with_login(node: Node, *, sudo: bool, key: str | None) -> Node:
    """Return a node with --sudo and --key applied. A relative key path is resolved against the working directory."""
    ssh = replace(node.ssh, sudo=(sudo or node.ssh.sudo) and node.ssh.user != "root", key=key or node.ssh.key)
    return with_absolute_key(replace(node, ssh=ssh))


def node_lines(nodes: Sequence[Node]) -> list[str]:
    """Return a table with the name and SSH destination of each node."""
    width = max((len(node.name) for node in nodes), default=0)
    return [f"  {node.name:{width}}  {format_destination(node)}{'  (sudo)' if node.ssh.sudo else ''}" for node in nodes]
