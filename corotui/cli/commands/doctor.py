"""`corotui doctor` and `corotui report`: diagnose a cluster, and save the diagnostic data to a file."""

from __future__ import annotations

import argparse
import time
from collections.abc import Awaitable, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.diagnosis import check_options, diagnosis_exit_code, print_diagnosis
from corotui.cli.gate import Change, Gate, options_from, overrides_from
from corotui.cli.host import offer_to_save, open_cluster
from corotui.cli.output import Output
from corotui.cli.plan_output import outage_lines, print_plan
from corotui.cli.session import exit_code
from corotui.cluster.finding import Finding, RollOut, in_brief
from corotui.cluster.phrasing import format_count, format_datetime
from corotui.directory.files import write_private
from corotui.doctor.remedies import with_related_fixes
from corotui.doctor.report import render_page, write_document
from corotui.errors import CorotuiError, RefusedError, UsageError, is_known_error, known_errors
from corotui.incidents.selection import DEFAULT_PERIOD
from corotui.logs.past_times import parse_past
from corotui.rollout.model import Outcome
from corotui.workflow.doctor import make_bundle
from corotui.workflow.fix_plan import FixPlan, runnable_remedies
from corotui.workflow.workflow import Workflow


async def doctor(args: argparse.Namespace, out: Output) -> int:
    """Diagnose the cluster, apply a fix if --fix is given, and print the findings."""
    check_options(args)
    at = None if args.at is None else parse_past(args.at, time.time())
    failed = interrupted = False
    async with open_cluster(args, out, evaluate=bool(args.prove or args.fix)) as workflow:
        began = time.monotonic()
        if args.node is not None:
            args.node = workflow.state.cluster.name_of(args.node)
        workflow.doctor.runs_agents = args.run_agents
        workflow.doctor.offers_failed_fixes = args.fix is not None
        if args.prove:
            await _attempt(workflow.nodes.discover(), out)
            await _attempt(workflow.nodes.probe(), out)
        await workflow.doctor.diagnose(at)
        if args.fix is not None:
            chosen, failed, interrupted = await _fix(workflow, args, out)
            workflow.doctor.offers_failed_fixes = False
            began = time.monotonic()
            if failed or interrupted:
                await workflow.doctor.diagnose()
            else:
                failed = not await _attempt(workflow.doctor.verify_fix(chosen), out)
        findings = workflow.state.doctor or ()
        if args.fence_devices and not interrupted:
            findings = (*findings, *await workflow.power.findings({finding.code for finding in findings}))
    if at is not None:
        out.document({"at": at, "findings": findings})
        out.findings(findings, certainty=True)
        if not findings:
            out.data(f"The recorded history and the nodes' logs show no problem at {format_datetime(at)}.")
        return exit_codes.DONE
    print_diagnosis(findings, time.monotonic() - began, out, health=workflow.doctor.health)
    if interrupted:
        return exit_codes.INTERRUPTED
    return diagnosis_exit_code(findings) or (exit_codes.FAILED if failed else exit_codes.DONE)


def _select_findings(findings: Sequence[Finding], code: str, node: str | None) -> tuple[Finding, ...]:
    """Return the findings with the given finding code.

    With `node`, keep only the findings and remedies that apply to that node.

    Raises UsageError if no finding matches.
    """
    chosen = []
    for finding in findings:
        remedies = tuple(remedy for remedy in finding.remedies if node is None or remedy.node in (node, None))
        concerns_all = finding.node is None  # a cluster-wide finding may still have a remedy for this node
        is_selected = node in (None, finding.node) or (concerns_all and remedies)
        if finding.code == code and is_selected:
            chosen.append(replace(finding, remedies=remedies))
    if chosen:
        return tuple(chosen)
    codes = ", ".join(dict.fromkeys(finding.code for finding in findings))
    where = f" on {node}" if node else ""
    current = f"The current findings are: {codes}." if codes else "No problems were found."
    raise UsageError(f"There is no finding {code}{where}. {current}")


async def _fix(workflow: Workflow, args: argparse.Namespace, out: Output) -> tuple[Sequence[Finding], bool, bool]:
    """Plan the fix selected by --fix, have it approved, and run it.

    Return the findings that the fix addresses, whether it failed, and whether a signal interrupted it.
    """
    workflow.edit.set_plan_options(options_from(args))
    if not workflow.directory.is_saved:
        _fixable_findings(workflow.state.doctor or (), args)  # without a fix, there is no reason to save
        await offer_to_save(workflow, args, out)
    plans: list[FixPlan] = []
    outcomes: list[Outcome] = []

    async def prepare() -> Change[FixPlan]:
        if plans:  # the previous plan is out of date, and so may be the diagnosis
            await workflow.doctor.diagnose()
        chosen = _fixable_findings(workflow.state.doctor or (), args)
        plans.append(await workflow.fixes.plan(chosen))
        out.lines(outage_lines(out, plans[-1].impact))
        shown = [replace(finding, remedies=finding.chosen_remedies) for finding in chosen]
        out.findings([in_brief([finding])[0] for finding in shown], certainty=True)
        # The findings above list the commands.
        print_plan(out, replace(plans[-1], commands=()), allowed=overrides_from(args), shows_outages=False)
        return Change(plans[-1], workflow.fixes.execute)

    async def run(gate: Gate) -> None:
        outcomes.append(await gate.run(prepare))

    with closing(Gate(workflow, args, out)) as gate:
        succeeded = await _attempt(run(gate), out)
    if succeeded and exit_code(outcomes[0]) == exit_codes.FAILED:
        out.important(workflow.state.error or outcomes[0].what)
        succeeded = False
    return plans[-1].findings if plans else (), not succeeded, gate.interrupted


def _fixable_findings(findings: Sequence[Finding], args: argparse.Namespace) -> tuple[Finding, ...]:
    """Return the findings that --fix selects.

    Raises RefusedError if there is no automatic fix, or if --node is given and the fix would change all nodes.
    """
    chosen = with_related_fixes(_select_findings(findings, args.fix, args.node), findings)
    remedies = runnable_remedies(chosen)
    if not remedies:
        manual = " ".join(remedy.manual for finding in chosen for remedy in finding.remedies if remedy.manual)
        raise RefusedError(f"corotui has no automatic fix for {args.fix}.", next_step=manual)
    if args.node and any(remedy.action == RollOut() for remedy in remedies):
        what = f"The fix for {args.fix} is a rollout, which changes all nodes and not only {args.node}."
        raise RefusedError(what, next_step="Run the command again without --node.")
    return chosen


async def _attempt(work: Awaitable[None], out: Output) -> bool:
    """Await `work` and return True if it succeeded. A failure is printed, not raised, so that the diagnosis still runs.

    Refusals and usage errors are raised.
    """
    try:
        await work
    except (CorotuiError, ExceptionGroup) as failure:
        errors = known_errors(failure)
        if not is_known_error(failure) or all(isinstance(error, RefusedError | UsageError) for error in errors):
            raise
        for error in errors:
            out.important(str(error))
        return False
    return True


async def report(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes and write a report file."""
    path = Path(args.output)
    async with open_cluster(args, out) as workflow:
        await workflow.nodes.connect()
        await workflow.doctor.diagnose_with_incidents(DEFAULT_PERIOD)
        await _review_for_report(workflow, out)
        state = workflow.state
        findings = state.doctor or ()

    bundle = make_bundle(state, workflow.directory, time.time(), workflow.doctor.incidents, workflow.doctor.changes)
    text = write_document(bundle, findings) + "\n" if path.suffix == ".json" else render_page(bundle, findings)
    data = text.encode("utf-8", "replace")
    write_private(path, data)
    missing = [node.name for node in state.evidence if not node.reachable]
    out.document({"file": str(path), "bytes": len(data), "findings": len(findings), "missing": missing})
    included = format_count(len(state.evidence) - len(missing), "node")
    out.info(f"Wrote {path} ({included}, {format_count(len(findings), 'finding')}, {len(data) / 1024:,.0f} KiB).")
    if missing:
        out.info(f"The report omits these unreachable nodes: {', '.join(missing)}.")
    return exit_codes.UNREACHABLE if missing else exit_codes.DONE


async def _review_for_report(workflow: Workflow, out: Output) -> None:
    """Run the resilience review. A report is most needed for a broken cluster, so a failure is only printed."""
    try:
        await workflow.resilience.review()
    except (CorotuiError, ExceptionGroup) as failure:
        if not is_known_error(failure):
            raise
        out.info(f"The report omits the resilience review. {known_errors(failure)[0].what}")
