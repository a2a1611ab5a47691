"""`corotui member` and `corotui link`: commands that change the nodes and links of a cluster."""

import argparse
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial

from corotui.changes.config.members import MemberRegistry
from corotui.cli import exit_codes
from corotui.cli.commands.rollout import prepare_setup, show_plan
from corotui.cli.commands.services import prepare_request
from corotui.cli.gate import Change, Gate, overrides_from, run_command
from corotui.cli.node_arguments import listed_nodes
from corotui.cli.output import Output
from corotui.cli.parser import is_cluster
from corotui.cli.session import open_directory
from corotui.cluster.destination import DESTINATION_ADVICE, NodeEntry
from corotui.cluster.node_list import NodeList
from corotui.cluster.phrasing import format_datetime
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.engine.requests import KeyRotationRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import NOTHING_CHANGED, CorotuiError, UsageError, leaves
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.workflow import Workflow


async def member(args: argparse.Namespace, out: Output) -> int:
    """List, add, replace, remove or rename nodes."""
    if args.what == "list":
        return _list(args, out)
    if args.what == "remove":
        _correct_node_arguments(args)
    elif args.what == "add":
        _correct_host_arguments(args)
    new_key = args.what == "remove" and args.new_key
    if new_key and not (args.dead and Override.QUORUM in overrides_from(args).checks):
        raise UsageError(
            "--new-key applies only to dead nodes, and it restarts all remaining nodes simultaneously.",
            changed="",
            next_step="Use --dead --new-key --allow-quorum-loss to proceed.",
        )

    return await _change(args, out, partial(_propose, args, out), new_key=new_key)


async def link(args: argparse.Namespace, out: Output) -> int:
    """Add, move or remove a link on all nodes."""
    if args.what == "move":
        return await _change(args, out, lambda workflow: workflow.members.propose_link_move(args.link, args.network))
    return await _change(
        args, out, lambda workflow: workflow.members.propose_links(args.link, remove=args.what == "remove")
    )


async def _change(
    args: argparse.Namespace, out: Output, propose: Callable[[Workflow], Awaitable[None]], *, new_key: bool = False
) -> int:
    async def prepare(workflow: Workflow) -> Change[FixPlan]:
        await propose(workflow)
        workflow.require_reachable()
        join = workflow.proxmox_join
        if join.is_needed:
            plan = await join.plan()
            show_plan(args, out, plan, ())
            return Change(plan, join.execute)
        return await prepare_setup(workflow, args, out)

    async def work(gate: Gate) -> Outcome:
        outcome = await gate.run(partial(prepare, gate.workflow))
        if new_key and outcome.status in (RolloutStatus.DONE, RolloutStatus.NOTHING):
            return await _rotate_key(gate, out, outcome, ", ".join((args.node, *args.others)))
        return outcome

    return await run_command(args, out, work)


def _correct_node_arguments(args: argparse.Namespace) -> None:
    """Correct the parsed arguments of `remove --dead NODE NODE`, in which argparse takes the first node for DIR."""
    is_node = not is_cluster(args.directory)
    if args.dead and is_node and is_cluster("."):
        args.others = [args.node, *args.others]
        args.node = args.directory
        args.directory = "."
    if args.others and not args.dead:
        raise UsageError(
            "Remove running nodes one at a time. Removing several nodes together requires --dead.", changed=""
        )


def _correct_host_arguments(args: argparse.Namespace) -> None:
    """Correct the parsed arguments of `add NODE …` without DIR, in which argparse takes the first node for DIR."""
    if args.inventory is not None:
        return
    is_path = "/" in args.directory.partition("://")[0]
    if args.directory != "." and not args.hosts and (is_cluster(".") or not is_cluster(args.directory)):
        is_node = True
    else:
        is_node = is_cluster(".") and not is_cluster(args.directory) and not is_path
    if is_node:
        args.hosts = [args.directory, *args.hosts]
        args.directory = "."
    if not args.hosts:
        raise UsageError("No node was given.", changed="", next_step=f"{DESTINATION_ADVICE} Or use --inventory FILE.")


async def _new_nodes(args: argparse.Namespace, out: Output) -> Sequence[NodeEntry]:
    """Return the nodes to add, with the link addresses of --address."""
    entries = await listed_nodes(args.hosts if args.what == "add" else [args.host], args, out)
    if args.what == "add" and not args.address:
        return entries
    if len(entries) > 1 and args.address:
        step = "Write the link addresses after each node, as in db4 addr=10.0.0.14 db5 addr=10.0.0.15."
        raise UsageError("--address applies to a single node.", next_step=step)
    entry = NodeList(tuple(entries)).only()
    return [replace(entry, addresses=tuple(args.address) or entry.addresses)]


async def _propose(args: argparse.Namespace, out: Output, workflow: Workflow) -> None:
    if args.what == "add":
        await workflow.members.propose_additions(await _new_nodes(args, out), match_names=args.inventory is not None)
    elif args.what == "replace":
        (entry,) = await _new_nodes(args, out)
        await workflow.members.propose_replacement(args.replaced, entry, dead=args.dead)
    elif args.what == "remove":
        for name in dict.fromkeys((args.node, *args.others)):
            workflow.members.propose_removal(name, dead=args.dead)
    else:
        workflow.members.propose_rename(args.node, args.new_name)


async def _rotate_key(gate: Gate, out: Output, removal: Outcome, removed: str) -> Outcome:
    """Rotate the authkey after a node was removed, and return the combined outcome of the removal and the rotation."""
    status = RolloutStatus.INTERRUPTED
    reason = "Stopped before a new key was created."
    try:
        if not gate.interrupted:
            rotation = await gate.run(partial(prepare_request, gate.workflow, out, KeyRotationRequest()))
            if rotation.status is not RolloutStatus.INTERRUPTED or rotation.next_step:
                return replace(rotation, what=f"{removal.what} Key rotation: {rotation.what}")
    except* CorotuiError as group:
        errors = list(leaves(group))
        for error in errors:
            if error.changed == NOTHING_CHANGED:  # the removal has changed the cluster
                error.changed = ""
        status = RolloutStatus.FAILED
        reason = f"The key rotation failed: {' '.join(map(str, errors))}"
    next_step = f"Run `corotui key rotate`. Until then, the cluster accepts the old key of {removed}."
    return replace(removal, status=status, what=f"{removal.what} {reason}", next_step=next_step)


def _list(args: argparse.Namespace, out: Output) -> int:
    registry = MemberRegistry(open_directory(args, out))
    records = registry.records()
    pending = {change.node: change.generation for change in registry.pending_changes()}
    members = []
    for record in records:
        name = record.node.name
        host = record.node.host
        generation = pending.get(name)
        listed = {"name": name, "nodeid": record.nodeid, "host": host, "state": record.state, "since": record.since}
        members.append({**listed, "misses": generation})
        line = f"{name:16} {record.nodeid or '-':>5}  {host:20} {record.state.value:7} {format_datetime(record.since)}"
        out.data(line if generation is None else f"{line}  generation {generation} is pending")
    out.document({"members": members})
    if not records:
        out.info("No members have been recorded in this cluster directory yet.")
    return exit_codes.DONE
