"""`corotui new` and `corotui adopt`: create cluster directories."""

import argparse
from functools import partial
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.node_arguments import listed_nodes, node_lines, with_login
from corotui.cli.output import Output, print_note
from corotui.cli.prompts import TerminalPrompter
from corotui.cli.session import open_workflow
from corotui.cli.steps import StepReporter
from corotui.cluster.commands import command
from corotui.cluster.destination import is_named_by_address, parse_destination
from corotui.cluster.events import ignore_event
from corotui.cluster.model import Node, Ssh
from corotui.cluster.node_list import without_link_addresses
from corotui.cluster.phrasing import format_count
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.workflow import clusters
from corotui.workflow.peer_hosts import shared_settings


async def new(args: argparse.Namespace, out: Output) -> int:
    """Create a cluster directory with the given nodes."""
    entries = await listed_nodes(args.nodes, args, out, prefer_separate=True)
    nodes = without_link_addresses(entries)
    shared = shared_settings(nodes)
    defaults = Ssh(sudo=shared.sudo, key=shared.key)  # a later member or a qnetd host inherits them
    directory = Directory.create(args.directory, args.name or Path(args.directory).resolve().name, nodes, ssh=defaults)
    remember_cluster(directory.path)
    out.document({"directory": str(directory.path), "nodes": [node.name for node in nodes]})
    out.info(f"Created the cluster directory {directory.path} with {format_count(len(nodes), 'node')}.")
    for line in node_lines(nodes):
        out.info(line)
    if any(map(is_named_by_address, nodes)):
        out.info("A node that was given by address gets its host name when the cluster is set up.")
    if any(entry.addresses for entry in entries):
        network = command("corotui", "network", str(directory.path))
        out.info(f"addr= is used for SSH. corotui recommends the links; to see or change them, run: {network}")
    out.info(f"To open the console, run: {command('corotui', str(directory.path))}")
    return exit_codes.DONE


async def adopt(args: argparse.Namespace, out: Output) -> int:
    """Create a cluster directory from the configuration of one node of a running cluster."""
    target = Path(args.directory)
    contact = parse_node(args.host, sudo=args.sudo, key=args.key)
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    out.show_status(f"  querying {contact.name} ...")
    report = ignore_event if out.json else StepReporter(out, verbose=args.verbose).event
    adopted = await clusters.adopt(target, contact, prompter, report=report, warn=partial(print_note, out))
    if args.accept_new_host_keys:  # store the other nodes' keys now, because the next command may be unattended
        async with open_workflow(args, out) as workflow:
            await workflow.nodes.connect()
            for node in workflow.state.nodes:
                if node.error:
                    out.info(f"{node.name}: {node.error}")
    names = [node.name for node in adopted.nodes]
    out.document({"directory": str(target.absolute()), "cluster": adopted.name, "nodes": names})
    out.info(f"Imported the cluster {adopted.name} into {target}. Its nodes are {', '.join(names)}.")
    out.info(f"To show its status, run: {command('corotui', 'status', str(target))}")
    return exit_codes.DONE


def parse_node(text: str, *, sudo: bool = False, key: str | None = None) -> Node:
    """Parse a node such as `a=root@10.0.0.1:2222` or `[fd00::1]:22`. Raises UsageError if the text is invalid.

    A relative `key` path is resolved against the working directory.
    """
    return with_login(parse_destination(text).node, sudo=sudo, key=key)
