"""Plans and runs the fix that `corotui doctor --fix` selects."""

import argparse
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from corotui.cli import exit_codes
from corotui.cli.doctor_options import NEXT
from corotui.cli.gate import Change, Gate, options_from
from corotui.cli.host import offer_to_save
from corotui.cli.outcome import exit_code
from corotui.cli.output import Output
from corotui.cli.plan_output import print_plan
from corotui.cli.prose import Prose
from corotui.cli.session import attempt_work
from corotui.cluster.finding import Finding, Remedy, in_brief, without_own_commands
from corotui.diagnosis.doctor.checks.shared.remedies import with_related_fixes
from corotui.engine.outcome import Outcome
from corotui.errors import RefusedError, UsageError
from corotui.workflow.changes.fix_plan import FixPlan, beside_plan, runnable_remedies
from corotui.workflow.workflow import Workflow


def _select_findings(findings: Sequence[Finding], code: str, node: str | None) -> tuple[Finding, ...]:
    """Return the findings with the given finding code.

    With `node`, keep only the findings and remedies that apply to that node. A withheld remedy is selected too, so that
    its plan shows the refusal and the flag that overrides it.

    Raises UsageError if no finding matches.
    """
    chosen = []
    for finding in findings:
        offered = [remedy.withheld or remedy for remedy in finding.remedies]
        remedies = tuple(remedy for remedy in offered if node is None or remedy.node in (node, None))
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


async def run_fixes(workflow: Workflow, args: argparse.Namespace, out: Output) -> tuple[bool, bool, float]:
    """Run and verify the fix that --fix selects, or each next step that is an automatic repair.

    Return whether a fix failed, whether a signal interrupted it, and when the last diagnosis began.
    """
    doctor = workflow.doctor
    began = time.monotonic()
    taken: list[Remedy | None] = []
    while True:
        if args.fix == NEXT:
            await doctor.wait_for_progress()
            # A step that returns has not helped, although its verification has passed.
            if not doctor.guidance.is_automatic or doctor.guidance.remedy in taken:
                return False, False, began
            taken.append(doctor.guidance.remedy)
        title = doctor.guidance.title
        chosen, failed, interrupted = await _run_fix(workflow, args, out)
        doctor.examiner.offers_failed_fixes = False
        began = time.monotonic()
        if failed or interrupted:
            await doctor.diagnose()
        else:
            failed = not await attempt_work(doctor.verify_fix(chosen, continues=args.fix == NEXT), out)
        if failed or interrupted or args.fix != NEXT:
            return failed, interrupted, began
        out.data(Prose(f"{out.mark('ok')} Done: {title}."))
        out.data()
        # The operator has read about only one step.
        if args.yes:
            return False, False, began


async def _run_fix(workflow: Workflow, args: argparse.Namespace, out: Output) -> tuple[Sequence[Finding], bool, bool]:
    """Plan one fix, have it approved, and run it.

    Return the findings that the fix addresses, whether it failed, and whether a signal interrupted it.
    """
    workflow.edit.set_plan_options(options_from(args))
    if not workflow.directory.is_saved:
        _fixable_findings(workflow, args)  # without a fix, there is no reason to save
        await offer_to_save(workflow, args, out)
    plans: list[FixPlan] = []
    outcomes: list[Outcome] = []

    async def prepare() -> Change[FixPlan]:
        if plans:  # the previous plan is out of date, and so may be the diagnosis
            await workflow.doctor.diagnose()
        chosen = _fixable_findings(workflow, args)
        plans.append(await workflow.fixes.plan(chosen))
        out.findings([_with_fix(finding, is_verbose=out.verbose) for finding in chosen], certainty=True)
        out.data()
        print_plan(out, replace(plans[-1], commands=()))  # with -v, the findings above list the commands
        return Change(plans[-1], workflow.fixes.execute)

    async def run(gate: Gate) -> None:
        outcomes.append(await gate.run(prepare))

    with closing(Gate(workflow, args, out)) as gate:
        succeeded = await attempt_work(run(gate), out)
    if succeeded and exit_code(outcomes[0]) != exit_codes.DONE:
        out.important(workflow.state.error or outcomes[0].what)
        succeeded = False
    return plans[-1].findings if plans else (), not succeeded, gate.interrupted


def _with_fix(finding: Finding, *, is_verbose: bool) -> Finding:
    """Return a finding as it is shown above its plan. How to undo a fix cannot be looked up after the fix."""
    remedies = []
    for remedy in map(beside_plan, finding.chosen_remedies):
        undo = "" if remedy.is_guarded else remedy.undo
        remedies.append(remedy if is_verbose else replace(without_own_commands(remedy), undo=undo))
    return replace(in_brief([finding])[0], remedies=tuple(remedies))


def _fixable_findings(workflow: Workflow, args: argparse.Namespace) -> tuple[Finding, ...]:
    """Return the findings that --fix selects.

    Raises RefusedError if there is no automatic fix, or if --node is given and the fix would change all nodes.
    """
    findings = workflow.state.doctor or ()
    guidance = workflow.doctor.guidance
    if args.fix != NEXT:
        selected = _select_findings(findings, args.fix, args.node)
    elif guidance.finding is not None and guidance.is_automatic:
        selected = (guidance.finding,)
    else:
        raise RefusedError("The cluster has changed, and so has the next step.", next_step="Run `corotui doctor`.")
    chosen = with_related_fixes(selected, findings)
    remedies = runnable_remedies(chosen)
    if not remedies:
        manual = " ".join(remedy.manual for finding in chosen for remedy in finding.remedies if remedy.manual)
        raise RefusedError(f"corotui has no automatic fix for {args.fix}.", next_step=manual)
    if args.node and any(remedy.rolls_out for remedy in remedies):
        what = f"The fix for {args.fix} is a rollout, which changes all nodes and not only {args.node}."
        raise RefusedError(what, next_step="Run the command again without --node.")
    return chosen
