"""What changes all nodes or none: `corotui plan`, `apply`, `pull`, `restore` and `recover`; and `restart`, `stop`,
`start`, `upgrade` and `key`, which need no new corosync.conf."""

from __future__ import annotations

import argparse
import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from corotui.cli import exit_codes
from corotui.cli.output import Output, has_terminal
from corotui.cli.prompts import confirm
from corotui.cli.session import Work, open_workflow, run_rollout, take_directory
from corotui.cluster.phrasing import format_moment
from corotui.cluster.text import lines_of
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.directory import Directory
from corotui.errors import UsageError
from corotui.rollout.execute.transaction import raise_refusals
from corotui.rollout.history.generations import AS_FOUND, LINKS_OUT, RECORD_LOST, GenerationStore, describe_changes
from corotui.rollout.history.journal import Journal, describe_interrupted
from corotui.rollout.model import (
    Consent,
    KeyChoice,
    KeyRotationRequest,
    Plan,
    PlanStep,
    ServiceRequest,
    StartOrder,
    UpgradeRequest,
)
from corotui.rollout.plan.report import diffs_by_content
from corotui.rollout.qdevice.plan import QdeviceStep
from corotui.workflow import headless
from corotui.workflow.headless import RunPreview
from corotui.workflow.next_action import needed_consents
from corotui.workflow.rollout import LifecycleRequest
from corotui.workflow.workflow import Workflow


async def plan(args: argparse.Namespace, out: Output) -> int:
    """Prints what `apply` would do. Returns the exit code."""
    open_run = describe_interrupted(Directory.open(args.directory))
    if open_run:
        out.data(f"{out.mark('warning')} {open_run}")
    async with open_workflow(args, out, show_waiting=True) as workflow:
        choose_key(args, workflow)
        workflow.members.go_without(args.without)
        preview = await headless.preview(workflow)
        # If nothing is to be changed, no rollout can have been left half done.
        lost_journal = "" if preview.empty else workflow.state.lost_journal
    out.document(plan_document(preview, open_run or lost_journal))
    if lost_journal:
        out.data(f"{out.mark('warning')} {lost_journal}")
    print_preview(out, preview, verbose=args.verbose)
    return exit_codes.REFUSED if preview.plan.refusals else exit_codes.DONE


def choose_key(args: argparse.Namespace, workflow: Workflow) -> None:
    """Passes on what the command line says about the key. Raises UsageError for an unknown node."""
    workflow.edit.choose_key(KeyChoice(args.key_from, args.accept_key_file))


def consents(args: argparse.Namespace, plan: Plan) -> frozenset[Consent]:
    """Returns what the command line allows of that which a plan refuses. --yes allows nothing of it.

    Findings are allowed only if --allow-finding names the code of each one.
    """
    given = frozenset(map(Consent, vars(args).get("consents") or ()))
    if vars(args).get("move_resources"):
        given |= {Consent.PACEMAKER}
    allowed_codes = set(vars(args).get("allow_finding", ()))
    found_codes = {refusal.code for refusal in plan.refusals if refusal.consent is Consent.FINDING}
    if found_codes and found_codes <= allowed_codes:
        given |= {Consent.FINDING}
    return given


async def apply(args: argparse.Namespace, out: Output) -> int:
    """Shows and asks, then does all steps up to the ring. Returns the exit code."""

    async def prepare(workflow: Workflow) -> Work:
        workflow.members.go_without(args.without)
        return partial(headless.run, workflow, *await approve_run(workflow, args, out))

    return await run_rollout(args, out, prepare)


async def approve_run(
    workflow: Workflow, args: argparse.Namespace, out: Output
) -> tuple[RunPreview, frozenset[Consent]]:
    """Shows all that `headless.run` would do, and asks. Returns the preview and the consents that `run` takes."""
    choose_key(args, workflow)
    preview = await headless.preview(workflow)
    return replace(preview, is_current=args.yes), await _approve_preview(args, out, preview)


async def approve_conf(
    workflow: Workflow, args: argparse.Namespace, out: Output, conf: bytes, question: str = ""
) -> frozenset[Consent]:
    """Shows what another corosync.conf would change, and asks; without `question` only if it changes anything."""
    choose_key(args, workflow)
    plan = await workflow.rollout.plan_conf(conf)
    workflow.require_reachable()
    return await _approve_preview(
        args, out, RunPreview(() if plan.is_empty else plan.summary, (), None, plan), question
    )


async def _approve_preview(
    args: argparse.Namespace, out: Output, preview: RunPreview, question: str = ""
) -> frozenset[Consent]:
    """Shows the preview for the question, or for --dry-run, and asks."""
    if args.dry_run:
        out.document(plan_document(preview))
    if args.dry_run or not (args.yes or preview.empty):
        print_preview(out, preview)
    return await approve(args, out, preview.plan, question or ("" if preview.empty else "Do this?"))


async def approve(args: argparse.Namespace, out: Output, plan: Plan, question: str) -> frozenset[Consent]:
    """Asks for each consent that the plan needs, then the question, unless that is "". Returns the consents.

    Consents are asked for on a terminal only, and not with --yes or --json. Raises RefusedError for what the operator
    does not allow.
    """
    raise_refusals(plan, frozenset(Consent))  # first the refusals that no consent can lift
    granted = consents(args, plan)
    can_ask = not (args.yes or args.dry_run or out.json) and has_terminal()
    if can_ask:
        for consent in {refusal.consent: None for refusal in plan.refusals if refusal.consent not in granted}:
            refusals = [refusal for refusal in plan.refusals if refusal.consent is consent]
            for refusal in refusals:
                out.tell(refusal.sentence)
            refused = f"{refusals[0].what} {refusals[0].next_step}"
            await confirm(out, "Go on all the same?", yes=False, refusal=refused)
        granted |= needed_consents(plan)
    raise_refusals(plan, granted)
    if question and not args.dry_run:
        await confirm(out, question, yes=args.yes, refusal="Not done.")
    return granted


async def pull(args: argparse.Namespace, out: Output) -> int:
    """Writes the nodes' file into the directory and prints what that changes. Returns the exit code."""
    async with open_workflow(args, out, show_waiting=True) as workflow:
        before = workflow.state.conf
        await workflow.edit.pull(args.source)
        conf = workflow.state.conf
    diff = diff_documents(parse(before or b""), parse(conf or b""))
    out.document({"directory": args.directory, "changed": conf != before, **diff.to_json()})
    for change in diff.changes if before is not None else ():
        out.data(change.sentence)
    whose = f"of {args.source}" if args.source else "of the nodes"
    out.say(f"corosync.conf is that {whose}{' already' if conf == before else ' now'}.")
    return 0


async def restore(args: argparse.Namespace, out: Output) -> int:
    """Rolls out an earlier configuration, or lists the generations. Returns the exit code."""
    generation = _generation(take_directory(args, args.positionals))
    if args.list:
        return _list_generations(Directory.open(args.directory), out)

    async def prepare(workflow: Workflow) -> Work:
        number, conf = workflow.rollout.generation(generation)
        await headless.connect(workflow)
        granted = await approve_conf(workflow, args, out, conf, f"Roll out generation {number}?")
        return partial(workflow.rollout.restore, number, granted)

    return await run_rollout(args, out, prepare)


def _generation(words: Sequence[str]) -> int | None:
    """The number of a generation, which may follow the directory on the command line; None without one."""
    if not words:
        return None
    if len(words) > 1 or not re.fullmatch("[0-9]{1,9}", words[0]):
        raise UsageError(f"{words[0]!r} is neither a cluster directory nor the number of a generation.", changed="")
    return int(words[0])


def _list_generations(directory: Directory, out: Output) -> int:
    with Journal(directory) as journal:
        store = GenerationStore(directory, journal)
        generations = store.all()
        changes = describe_changes([store.read_conf(generation.number) for generation in generations])
    listed = []
    for generation, change in zip(generations, changes, strict=True):
        listed.append({**generation.to_json(), "changes": change})
        note = f" ({generation.note})" if generation.note in (AS_FOUND, LINKS_OUT, RECORD_LOST) else ""
        out.data(f"{generation.number:4}  {format_moment(generation.at)}  {generation.sha256[:12]}  {change}{note}")
    out.document({"generations": listed})
    if not generations:
        out.say("Nothing was rolled out from this directory yet.")
    return exit_codes.DONE


async def recover(args: argparse.Namespace, out: Output) -> int:
    """Finishes, undoes or forgets an interrupted rollout. Returns the exit code."""

    async def prepare(workflow: Workflow) -> Work:
        await workflow.nodes.connect()
        if not args.forget:
            workflow.require_reachable()
            return partial(workflow.recovery.recover, undo=args.undo)
        preview = await workflow.rollout.preview_forget()
        if preview is not None:
            say = out.say if args.yes else out.tell  # --quiet must not hide what the question is about
            say(f"{preview.title} was interrupted. This is left:")
            for sentence in preview.sentences:
                say(f"  {sentence}")
            await confirm(out, "Close it and leave this as it is?", yes=args.yes, refusal="Not forgotten.")
        return partial(workflow.rollout.forget, args.why)

    return await run_rollout(args, out, prepare)


async def restart(args: argparse.Namespace, out: Output) -> int:
    """Restarts nodes. Returns the exit code."""
    order = StartOrder.ROLLING if args.rolling else StartOrder.TOGETHER if args.together else None
    return await run_request(args, out, ServiceRequest("restart", take_directory(args, args.nodes), order))


async def stop(args: argparse.Namespace, out: Output) -> int:
    """Stops nodes. Returns the exit code."""
    return await run_request(args, out, ServiceRequest("stop", take_directory(args, args.nodes)))


async def start(args: argparse.Namespace, out: Output) -> int:
    """Starts nodes. Returns the exit code."""
    return await run_request(args, out, ServiceRequest("start", take_directory(args, args.nodes)))


async def upgrade(args: argparse.Namespace, out: Output) -> int:
    """Upgrades the packages. Returns the exit code."""
    return await run_request(args, out, UpgradeRequest(args.to))


async def key(args: argparse.Namespace, out: Output) -> int:
    """Rotates the key. Returns the exit code."""
    return await run_request(args, out, KeyRotationRequest())


async def run_request(args: argparse.Namespace, out: Output, request: LifecycleRequest) -> int:
    """Shows what the request does and what it costs, asks, and does it. Returns the exit code."""
    args.directory = vars(args).get("place") or args.directory

    async def prepare(workflow: Workflow) -> Work:
        headless.require_nodes(workflow)
        await workflow.nodes.connect()
        plan = await workflow.rollout.plan_service_change(request)
        out.document({"event": "plan", **plan.to_json()})
        # Refusals without consent show up later: with their question, or as the error that ends the verb.
        allowed = consents(args, plan)
        warnings = [refusal.sentence for refusal in plan.refusals if refusal.consent in allowed]
        sentences = [f"{out.mark('warning')} {warning}" for warning in (*warnings, *plan.warnings)]
        out.lines([*(plan.summary or ("Nothing to do.",)), *sentences])
        granted = await approve(args, out, plan, "" if plan.is_empty else "Do this?")
        return partial(workflow.rollout.change_services, plan, granted)

    return await run_rollout(args, out, prepare)


def print_preview(out: Output, preview: RunPreview, *, verbose: bool = False) -> None:
    """Prints what would be done on stdout: what was found, one line for each step, commands, the proposed file or the
    diff of each node, and at the end the price in quorum and the way back.

    `verbose` adds what each setting takes, and each step with its nodes, command, risk and undo. Each sentence stays on
    one line, unlike in the console, since programs search for it.
    """
    plan = preview.plan
    files = {f"corosync.conf on {', '.join(names)}:": diff for diff, names in diffs_by_content(plan).items()}
    if preview.proposed_conf is not None:
        files = {"The proposed corosync.conf:": preview.proposed_conf.decode("utf-8", "replace")}
    out.lines(
        [
            *(f"{out.mark('error')} {each.sentence} {each.next_step}".rstrip() for each in plan.refusals),
            *(f"{out.mark('warning')} {sentence}" for sentence in plan.report.found),
            *(preview.sentences or ("Nothing to change.",)),
            *(f"{out.mark('warning')} {warning}" for warning in plan.warnings),
        ],
        [f"{node:10} $ {command}" for node, command in preview.commands],
        *([title, *(line.expandtabs(4) for line in lines_of(text))] for title, text in files.items()),
        *((plan.report.settings, step_lines(plan.report.steps)) if verbose else ()),
        plan.report.conclusion,
    )


def step_lines(steps: Sequence[PlanStep | QdeviceStep]) -> list[str]:
    """Each step of a plan with where it is done, its command, risk and undo."""
    lines = []
    for number, step in enumerate(steps, 1):
        where = ", ".join(step.nodes) if isinstance(step, PlanStep) else step.where
        lines += [
            f"{number}. {where}: {step.what}",
            f"     $ {step.command}",
            f"     risk: {step.risk}; undo: {step.undo}",
        ]
    return lines


def plan_document(preview: RunPreview, open_run: str = "") -> dict[str, object]:
    """The preview as one JSON object. `open_run`: an interrupted change, or why it is not known if there is one."""
    return {
        **preview.plan.to_json(),
        "empty": preview.empty,
        "words": preview.sentences,
        "commands": [{"node": node, "command": command} for node, command in preview.commands],
        "proposed": None if preview.proposed_conf is None else preview.proposed_conf.decode("utf-8", "replace"),
        "open_run": open_run,
    }
