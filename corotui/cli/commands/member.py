"""`corotui member list|add|replace|remove|rename` and `corotui link add|remove`: who is in the ring, by which links."""

from __future__ import annotations

import argparse
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from corotui.cli import exit_codes
from corotui.cli.commands.clusters import parse_node
from corotui.cli.commands.rollout import prepare_setup
from corotui.cli.commands.services import prepare_request
from corotui.cli.gate import Change, Gate, overrides_from, run_command
from corotui.cli.output import Output
from corotui.cli.parser import is_cluster
from corotui.cluster.phrasing import format_moment
from corotui.directory import Directory
from corotui.errors import NOTHING_CHANGED, CorotuiError, UsageError, leaves
from corotui.rollout.members import MemberRegistry
from corotui.rollout.model import KeyRotationRequest, Outcome, RolloutStatus
from corotui.rollout.overrides import Override
from corotui.workflow.fix_plan import FixPlan
from corotui.workflow.workflow import Workflow


async def member(args: argparse.Namespace, out: Output) -> int:
    """Lists the members, or changes them after asking. Returns the exit code."""
    if args.what == "list":
        return _list(args, out)
    if args.what == "remove":
        _sort_names(args)
    new_key = args.what == "remove" and args.new_key
    if new_key and not (args.dead and Override.QUORUM in overrides_from(args).checks):
        raise UsageError(
            "--new-key is for a node that is --dead, and restarts all daemons at once.",
            changed="",
            next_step="Say --dead --new-key --allow-quorum-loss.",
        )

    return await _change(args, out, partial(_propose, args), new_key=new_key)


async def link(args: argparse.Namespace, out: Output) -> int:
    """Gives all nodes one link more or less. Returns the exit code."""
    return await _change(
        args, out, lambda workflow: workflow.members.propose_links(args.link, remove=args.what == "remove")
    )


async def _change(
    args: argparse.Namespace, out: Output, propose: Callable[[Workflow], Awaitable[None]], *, new_key: bool = False
) -> int:
    async def prepare(workflow: Workflow) -> Change[FixPlan]:
        await propose(workflow)
        workflow.require_reachable()
        edit = workflow.state.member_edit
        if edit is not None and not args.yes:
            out.lines(edit.notes)
        return await prepare_setup(workflow, args, out)

    async def work(gate: Gate) -> Outcome:
        outcome = await gate.run(partial(prepare, gate.workflow))
        if new_key and outcome.status is RolloutStatus.DONE:
            return await _rotate_key(gate, out, outcome, ", ".join((args.node, *args.others)))
        return outcome

    return await run_command(args, out, work)


def _sort_names(args: argparse.Namespace) -> None:
    """Corrects what argparse took for DIR: in `remove --dead NODE NODE`, the first name is a node, too."""
    is_node = not is_cluster(args.directory)
    if args.dead and is_node and is_cluster("."):
        args.directory, args.node, args.others = ".", args.directory, [args.node, *args.others]
    if args.others and not args.dead:
        raise UsageError("Several nodes leave one after another; only those that are --dead go together.", changed="")


async def _propose(args: argparse.Namespace, workflow: Workflow) -> None:
    if args.what in ("add", "replace"):
        node = parse_node(args.host, sudo=args.sudo, key=args.key)
        await workflow.members.propose_addition(node, args.address, replaced=args.replaced, dead=args.dead)
    elif args.what == "remove":
        for name in dict.fromkeys((args.node, *args.others)):
            workflow.members.propose_removal(name, dead=args.dead)
    else:
        workflow.members.propose_rename(args.node, args.new_name)


async def _rotate_key(gate: Gate, out: Output, removal: Outcome, removed: str) -> Outcome:
    """Give the remaining nodes a new key after a removal, and return the outcome of both changes."""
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
    registry = MemberRegistry(Directory.open(args.directory))
    records, missed = registry.records(), {debt.node: debt.generation for debt in registry.pending_changes()}
    members = []
    for record in records:
        name, host, misses = record.node.name, record.node.host, missed.get(record.node.name)
        listed = {"name": name, "nodeid": record.nodeid, "host": host, "state": record.state, "since": record.since}
        members.append({**listed, "misses": misses})
        line = f"{name:16} {record.nodeid or '-':>5}  {host:20} {record.state.value:7} {format_moment(record.since)}"
        out.data(line if misses is None else f"{line}  misses generation {misses}")
    out.document({"members": members})
    if not records:
        out.info("No node was seen as a member from this directory yet.")
    return exit_codes.DONE
