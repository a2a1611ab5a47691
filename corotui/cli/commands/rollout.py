"""`corotui plan`, `apply`, `pull` and `restore`: the commands that compare and roll out corosync.conf."""

import argparse
import asyncio
import re
from collections.abc import Sequence
from functools import partial

from corotui.changes.config.model import Plan
from corotui.cli import exit_codes
from corotui.cli.gate import PROCEED, Change, Gate, options_from, run_command
from corotui.cli.output import Output, has_terminal
from corotui.cli.plan_output import as_fix_plan, plan_document, print_plan
from corotui.cli.prompts import confirm
from corotui.cli.session import open_directory, open_workflow, take_directory
from corotui.cluster.phrasing import format_datetime
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.directory.directory import Directory
from corotui.engine.approve.admission import refuse_unfinished
from corotui.engine.approve.approval import refusals_of
from corotui.engine.outcome import Outcome
from corotui.engine.record.generations import GenerationStore, describe_changes
from corotui.engine.record.journal import Journal, describe_interrupted
from corotui.engine.requests import ConfRequest
from corotui.errors import UsageError
from corotui.workflow.changes.command_approvals import refuse_unapproved
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.pull import UNSAVED_EDIT
from corotui.workflow.workflow import Workflow


async def plan(args: argparse.Namespace, out: Output) -> int:
    """Print what `apply` would do. The exit code is that of `apply --yes` without `--allow-*` flags."""
    open_run = describe_interrupted(open_directory(args, out))
    if open_run:
        out.data(f"{out.mark('warning')} {open_run}")
    async with open_workflow(args, out, show_waiting=True) as workflow:
        workflow.edit.set_plan_options(options_from(args))
        workflow.members.skip_nodes(args.without)
        await workflow.connect_all()
        setup = await workflow.fixes.plan_setup()
        conflict = await refuse_unfinished(workflow.directory, await workflow.shells.open())
        unapproved = workflow.approvals.pending_for(setup)
        # If there is nothing to change, no rollout can have been left half done.
        lost_journal = "" if setup.is_empty else workflow.state.lost_journal
    out.document(plan_document(setup, open_run or lost_journal))
    if lost_journal:
        out.data(f"{out.mark('warning')} {lost_journal}")
    print_plan(out, setup, is_preview=True)
    if conflict is not None and not open_run:
        out.important(f"{out.mark('warning')} {conflict.sentence} {conflict.next_step}")
    if unapproved:
        out.important(f"{out.mark('warning')} {refuse_unapproved(unapproved)}")
    is_refused = bool(refusals_of(setup) or conflict or unapproved)
    return exit_codes.REFUSED if is_refused else exit_codes.DONE


async def apply(args: argparse.Namespace, out: Output) -> int:
    """Fix prerequisites, install corosync and roll out corosync.conf."""

    async def work(gate: Gate) -> Outcome:
        gate.workflow.members.skip_nodes(args.without)
        return await gate.run(partial(prepare_setup, gate.workflow, args, out))

    return await run_command(args, out, work)


async def prepare_setup(workflow: Workflow, args: argparse.Namespace, out: Output) -> Change[FixPlan]:
    """Plan and print all steps of `apply`."""
    await asyncio.gather(workflow.connect_all(), workflow.import_part("changes.fixes"))
    setup = await workflow.fixes.plan_setup()
    edit = workflow.state.member_edit
    show_plan(args, out, setup, edit.notes if edit else ())
    return Change(setup, partial(workflow.fixes.execute, refresh=False), "" if setup.is_empty else PROCEED)


async def prepare_conf(
    workflow: Workflow, args: argparse.Namespace, out: Output, request: ConfRequest, *, always_prompt: bool = False
) -> Change[Plan]:
    """Plan and print the rollout of a file that replaces the directory's corosync.conf."""
    rollout = await workflow.rollout.plan_request(request)
    workflow.require_reachable()
    show_plan(args, out, as_fix_plan(rollout), [f"{request.title}:"])
    question = PROCEED if always_prompt or not rollout.is_empty else ""
    return Change(rollout, partial(workflow.rollout.execute, refresh=False), question)


def show_plan(args: argparse.Namespace, out: Output, shown: FixPlan, heading: Sequence[str]) -> None:
    """Print the plan of a change. A dry run also prints it as JSON."""
    if args.dry_run:
        out.document(plan_document(shown))
    if args.dry_run or not shown.is_empty:
        print_plan(out, shown, heading=heading)
    else:
        out.lines(heading)
    if out.json and not args.dry_run and shown.rollout is not None and shown.rollout.proxmox is not None:
        for warning in shown.rollout.warnings:  # these can mean that /etc/pve hangs or nodes are reset later
            out.info(f"{out.mark('warning')} {warning}")


async def pull(args: argparse.Namespace, out: Output) -> int:
    """Import the nodes' corosync.conf and nodelist into the cluster directory, and print the changes."""
    async with open_workflow(args, out, show_waiting=True) as workflow:
        pulled = await workflow.pull.plan(args.source)
        before = pulled.before[1]
        diff = diff_documents(parse(before or b""), parse(pulled.conf))
        # No node is changed, so a script without a terminal does not need --yes.
        if pulled.discards_edit and has_terminal() and not (args.yes or out.json):
            out.lines([UNSAVED_EDIT, *(change.sentence for change in diff.changes)])
            await confirm(out, "Replace the local file?", yes=False, refusal="The local corosync.conf was kept.")
        workflow.pull.execute(pulled)
    out.document(
        {
            "directory": args.directory,
            "changed": pulled.changes_conf,
            **diff.to_json(),
            "added": [{"name": new.node.name, "host": new.node.host, "problem": new.problem} for new in pulled.added],
            "removed": [node.name for node in pulled.removed],
            "replaced_edit": pulled.discards_edit,
        }
    )
    for change in diff.changes if before is not None else ():
        out.data(change.past_sentence)
    source = args.source or "the nodes"
    if pulled.changes_conf:
        out.info(f"Imported corosync.conf from {source}.")
    else:
        out.info(f"corosync.conf already matches the file on {source}.")
    for sentence in pulled.sentences:
        out.important(sentence)
    if pulled.discards_edit:
        out.info("To restore the previous corosync.conf, press u on the Configuration screen of the console.")
    return exit_codes.DONE


async def restore(args: argparse.Namespace, out: Output) -> int:
    """Roll out an earlier configuration, or list the generations."""
    generation = _generation(take_directory(args, args.positionals))
    if args.list:
        return _list_generations(open_directory(args, out), out)

    async def prepare(workflow: Workflow) -> Change[Plan]:
        request = workflow.rollout.generation(generation)
        await workflow.connect_all()
        return await prepare_conf(workflow, args, out, request, always_prompt=True)

    return await run_command(args, out, lambda gate: gate.run(partial(prepare, gate.workflow)))


def _generation(words: Sequence[str]) -> int | None:
    """Parse the optional generation number that follows DIR on the command line."""
    if not words:
        return None
    if len(words) > 1 or not re.fullmatch("[0-9]{1,9}", words[0]):
        raise UsageError(f"{words[0]!r} is neither a cluster directory nor a generation number.", changed="")
    return int(words[0])


def _list_generations(directory: Directory, out: Output) -> int:
    with Journal(directory) as journal:
        store = GenerationStore(directory, journal)
        generations = store.all()
        changes = describe_changes([store.read_conf(generation.number) for generation in generations])
    listed = []
    for generation, change in zip(generations, changes, strict=True):
        listed.append({**generation.to_json(), "changes": change})
        note = f" ({generation.remark})" if generation.remark else ""
        out.data(f"{generation.number:4}  {format_datetime(generation.at)}  {generation.sha256[:12]}  {change}{note}")
    out.document({"generations": listed})
    if not generations:
        out.info("No configuration has been rolled out from this directory yet.")
    return exit_codes.DONE
