"""Approval of plans on the command line: show a plan, prompt for confirmation, and run it.

If the plan has become out of date, the operator is prompted again with a new plan.
"""

import argparse
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing

from corotui.classes import dataclass
from corotui.cli import exit_codes
from corotui.cli.command_approval import approve_commands
from corotui.cli.outcome import exit_code, print_outcome, query_health
from corotui.cli.output import Output, has_terminal
from corotui.cli.plan_output import warning_lines
from corotui.cli.prompts import confirm
from corotui.cli.session import open_workflow, report_steps, stop_on_signals
from corotui.cli.terminal_input import discard_typed_input, prompt_text
from corotui.engine.approve.approval import (
    Approved,
    ChangePlan,
    all_overrides,
    approve,
    is_dangerous,
    raise_refusals,
    refusals_of,
)
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.engine.requests import KeyChoice, PlanOptions
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, PlanChangedError, RefusedError, is_known_error, known_errors
from corotui.workflow.changes.command_approvals import refuse_unapproved
from corotui.workflow.workflow import Workflow

PROCEED = "Run this plan?"
_DECLINED = "The plan was not approved."


@dataclass(frozen=True)
class Change[P: ChangePlan]:
    """A planned change to the cluster, which a command has printed and which is awaiting approval."""

    plan: P
    execute: Callable[[Approved[P]], Awaitable[Outcome]]
    question: str = PROCEED
    """The confirmation prompt, or "" if the plan changes nothing."""
    inherited: Overrides = NO_OVERRIDES
    """The safety checks that the operator has already overridden, and that remain overridden for this plan."""


class DryRunEnded(Exception):
    """Raised to end a dry run after its plan has passed the safety checks."""


class Gate:
    """Gets approval for each change that a command plans, and runs the change."""

    def __init__(self, workflow: Workflow, args: argparse.Namespace, out: Output) -> None:
        self.workflow = workflow
        self._args = args
        self._out = out
        self._signals = ExitStack()
        self._signal_checks: list[Callable[[], bool]] = []
        self._is_catching = False

    @property
    def interrupted(self) -> bool:
        """True if the process has received a signal to stop the command."""
        return any(check() for check in self._signal_checks)

    @property
    def can_prompt(self) -> bool:
        """True if the operator will be prompted for confirmation."""
        is_unattended = self._args.yes or self._out.json or vars(self._args).get("dry_run", False)
        return not is_unattended and has_terminal()

    async def run[P: ChangePlan](self, prepare: Callable[[], Awaitable[Change[P]]]) -> Outcome:
        """Plan a change with `prepare`, have it approved, and run it.

        If the plan is out of date when it is approved, start again with a new plan; without a prompt, raise
        PlanChangedError. Before the first plan runs, a signal ends the command immediately. Afterwards it stops the
        work at a safe point.
        """
        while True:
            change = await prepare()
            if self.interrupted:
                return Outcome(RolloutStatus.INTERRUPTED, "Stopped before the next step.")
            approved = await self._approve(change)
            if vars(self._args).get("dry_run"):
                raise DryRunEnded
            self._catch_signals()
            try:
                return await change.execute(approved)
            except PlanChangedError as error:
                if not self.can_prompt or self.interrupted:
                    raise
                self._out.important(f"{self._out.mark('warning')} {error.what} {error.changed} Planning again.")
                self.workflow.members.drop_proposal()
                self.workflow.local.refresh()

    async def _approve[P: ChangePlan](self, change: Change[P]) -> Approved[P]:
        plan = change.plan
        overrides = overrides_from(self._args) | change.inherited
        raise_refusals(plan, all_overrides(plan))  # report final refusals before any prompt
        await self._approve_commands(plan)
        if not self.can_prompt:
            self._report_allowed(plan, overrides)
            approved = approve(plan, overrides, prompted=False)
            if change.question and not vars(self._args).get("dry_run"):
                await confirm(self._out, change.question, yes=self._args.yes, refusal=_DECLINED)
            return approved

        self.close()  # Ctrl+C at a prompt ends the command
        pending = [refusal for refusal in refusals_of(plan) if not overrides.covers(refusal)]
        is_prompted = bool(pending or change.question or plan.impact.lasting_outages)
        if is_prompted:
            await self._prompt(plan, change.question or PROCEED)
        return approve(plan, overrides | all_overrides(plan), prompted=is_prompted)

    async def _approve_commands(self, plan: ChangePlan) -> None:
        """Prompt for each new command of cluster.toml that the plan runs. --yes answers only the plan's own prompt."""
        pending = self.workflow.approvals.pending_for(plan)
        if not pending:
            return
        if not self.can_prompt:
            raise refuse_unapproved(pending)
        self.close()  # Ctrl+C at a prompt ends the command
        discard_typed_input()  # a "y" for the plan may have been typed ahead
        self._out.flush()
        await approve_commands(self.workflow.approvals, pending, self._out, yes=False)
        self._out.unseen_warnings = None  # the commands may have pushed the plan's risks off the screen

    def _report_allowed(self, plan: ChangePlan, overrides: Overrides) -> None:
        """Log the overridden checks if the plan, which lists their risks, is printed only as JSON."""
        for refusal in refusals_of(plan):
            if self._out.json and overrides.covers(refusal):
                self._out.info(f"{self._out.mark('warning')} Allowed: {refusal.sentence}")

    async def _prompt(self, plan: ChangePlan, question: str) -> None:
        """Prompt once, with all risks in view. Raises RefusedError if the operator does not agree."""
        out = self._out
        discard_typed_input()
        out.flush()
        unseen = out.unseen_warnings
        out.unseen_warnings = None
        if unseen is None:
            unseen = warning_lines(out, describe_plan(plan, ()))
        for line in unseen:
            out.important(line)
        if not is_dangerous(plan):
            await confirm(out, question, yes=False, refusal=_DECLINED)
            return
        name = self.workflow.state.cluster.name
        answer = await prompt_text(out, f"Type the cluster's name ({name}) to run this plan: ") or ""
        if answer.strip() != name:
            raise RefusedError(_DECLINED, next_step=f'To accept its risks, run the command again and type "{name}".')

    def _catch_signals(self) -> None:
        if not self._is_catching:
            handlers = stop_on_signals(self.workflow, self._out)
            self._signal_checks.append(self._signals.enter_context(handlers))
            self._is_catching = True

    def close(self) -> None:
        """Restore the default handling of signals."""
        self._signals.close()
        self._is_catching = False


def overrides_from(args: argparse.Namespace) -> Overrides:
    """Return the safety checks that the command's flags override. --yes overrides none."""
    given = vars(args)
    checks = {Override(value) for value in given.get("overrides") or ()}
    if given.get("move_resources"):
        checks.add(Override.PACEMAKER)
    return Overrides(frozenset(checks), frozenset(given.get("allow_finding", ())))


def options_from(args: argparse.Namespace) -> PlanOptions:
    """Return the plan options that the command's flags select."""
    given = vars(args)
    key = KeyChoice(given.get("key_from", ""), given.get("accept_key_file", ""))
    return PlanOptions(key, given.get("move_resources", False), given.get("keep", False), given.get("pause_ha", False))


async def run_command(args: argparse.Namespace, out: Output, work: Callable[[Gate], Awaitable[Outcome]]) -> int:
    """Open the cluster directory, run a command that changes the cluster, print its outcome and return the exit code.

    With --json, the last line is {"event": "done", ...}, even after an error. A dry run prints no such line.
    """
    try:
        async with open_workflow(args, out) as workflow:
            workflow.edit.set_plan_options(options_from(args))
            with closing(Gate(workflow, args, out)) as gate, report_steps(workflow, args, out, prints_waits=True):
                outcome = await work(gate)
                health = await query_health(workflow) if out.json and not gate.interrupted else None
            print_outcome(out, outcome, health)
            return exit_codes.INTERRUPTED if gate.interrupted else exit_code(outcome)
    except DryRunEnded:
        return exit_codes.DONE
    except (CorotuiError, ExceptionGroup) as failure:
        if not out.json or not is_known_error(failure):
            raise
        errors = known_errors(failure)
        for error in errors:
            out.error(error)
        code = max(error.exit_code for error in errors)
        result = "refused" if all(isinstance(error, RefusedError) for error in errors) else "failed"
        what = " ".join(map(str, errors))
        out.document({"event": "done", "result": result, "what": what, "healthy": False, "exit_code": code})
        return code
