"""`corotui set-login`: change the SSH settings of all nodes, or the hosts of some."""

import argparse
from collections.abc import Sequence
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.session import open_workflow
from corotui.cluster.cluster_toml import resolve_key
from corotui.cluster.phrasing import format_list
from corotui.errors import UsageError
from corotui.ssh.fanout import on_nodes
from corotui.ssh.shell import Shell


async def set_login(args: argparse.Namespace, out: Output) -> int:
    """Write the settings to cluster.toml, and verify them on each node."""
    if args.sudo is None and not args.user and not args.key and not args.moved:
        step = "Use --sudo, --no-sudo, --user USER, --key FILE or --moved NODE=HOST."
        raise UsageError("No setting was given.", next_step=step)
    hosts = _new_hosts(args.moved)
    key = resolve_key(args.key or "", str(Path.cwd() / "cluster.toml"))
    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        if hosts:
            workflow.edit.move_nodes(hosts)
        workflow.edit.set_login(user=args.user, sudo=args.sudo, key=key)
        out.info(f"Updated {workflow.directory.cluster_toml}.")
        results = await on_nodes(await workflow.shells.open(), _is_root)
    root = [name for name, is_root in results.ok.items() if is_root]
    unprivileged = [name for name in results.ok if name not in root]
    out.document({"root": root, "unprivileged": unprivileged, "failed": list(results.errors)})
    if root:
        out.data(f"corotui has root access on {format_list(root)}.")
    if unprivileged:
        out.data(f"corotui has no root access on {format_list(unprivileged)}.")
    for name, error in results.errors.items():
        out.important(f"{name}: {error.what.rstrip('.')}. {error.next_step}".rstrip())
    if hosts and not results.errors:
        out.info("Run `corotui doctor` to compare the nodes' addresses with corosync.conf.")
    return exit_codes.UNREACHABLE if results.errors else exit_codes.DONE


def _new_hosts(arguments: Sequence[str]) -> dict[str, str]:
    hosts = {}
    for argument in arguments:
        name, _, host = argument.partition("=")
        if not name or host in ("", "ADDRESS", "HOST"):
            step = "Give the node's name and its new address, as in --moved node2=10.0.0.22."
            raise UsageError(f"--moved {argument} does not have a node and an address.", next_step=step)
        hosts[name] = host
    return hosts


async def _is_root(shell: Shell) -> bool:
    return (await shell.run("id -u", privileged=True)).expect().text.strip() == "0"
