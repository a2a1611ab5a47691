"""Approval of plans in the console: show a plan, prompt for confirmation, and run it.

If the plan has become out of date, the operator is prompted again with a new plan.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.gap_log import GapLog, noting_gaps
from corotui.cluster.gaps import QueryGap, describe_gaps
from corotui.cluster.operator_commands import OperatorCommand
from corotui.console.session import Session
from corotui.errors import PlanChangedError
lazy from corotui.console.dialogs.approval import ApprovalDialog
lazy from corotui.engine.approve.approval import (
    Approved,
    ChangePlan,
    all_overrides,
    approve,
    is_dangerous,
    raise_refusals,
)
lazy from corotui.engine.approve.plan_text import PlanText, command_lines, describe_plan
lazy from corotui.workflow.changes.command_approvals import require_shown_whole

_NOTHING_TO_DO = "There is nothing to do."


@dataclass(frozen=True)
class PlanDialog[P: ChangePlan]:
    """A plan with the text of its confirmation dialog."""

    title: str
    plan: P
    execute: "Callable[[Approved[P]], Awaitable[object]]"
    lines: Sequence[str] = ()
    """The description of the plan. `confirm_plan` adds the overridden safety checks and the impact."""
    warnings: Sequence[str] = ()
    commands: Sequence[tuple[str, str]] = ()
    text: "PlanText | None" = None
    """Replaces the three fields above."""
    on_move: Callable[[], object] | None = None
    """Called if the operator chooses to move Pacemaker resources first. None if the resources cannot be moved."""
    gaps: Sequence[QueryGap] = ()


type Prepare[P: ChangePlan] = Callable[[], Awaitable[PlanDialog[P] | None]]
"""A function that makes a plan from the current files and nodes, or returns None if there is nothing to do."""


async def plan_and_confirm[P: ChangePlan](
    console: Session, prepare: Prepare[P], notice: str = "", *, if_none: str = _NOTHING_TO_DO
) -> None:
    """Make a plan and ask the operator to confirm it.

    `notice` is shown as a warning. `if_none` is the message if `prepare` returns None.
    """
    with noting_gaps(GapLog()) as log:
        dialog = await prepare()
    if dialog is None:
        console.show_message(f"{notice} {if_none}".strip())
    else:
        confirm_plan(console, replace(dialog, gaps=log.gaps), prepare, notice, if_none=if_none)


def confirm_plan[P: ChangePlan](
    console: Session, dialog: PlanDialog[P], prepare: Prepare[P], notice: str = "", *, if_none: str = _NOTHING_TO_DO
) -> None:
    """Ask the operator to confirm a plan, and run the plan if confirmed.

    Raises RefusedError if the plan fails a safety check that cannot be overridden.

    Agreeing overrides the checks that the dialog lists. If the plan is out of date by then, nothing runs: `prepare`
    makes a new plan and the operator is prompted again.
    """
    plan = dialog.plan
    overrides = all_overrides(plan)
    raise_refusals(plan, overrides)
    if pending := console.workflow.approvals.pending_for(plan):
        _approve_commands(console, pending, partial(confirm_plan, console, dialog, prepare, notice, if_none=if_none))
        return

    async def run() -> None:
        await console.workflow.until_idle()  # a screen may have begun to refresh itself when the dialog closed
        try:
            await dialog.execute(approve(plan, overrides))
        except PlanChangedError as error:
            await plan_and_confirm(console, prepare, f"{error.what} {error.changed}".rstrip(), if_none=if_none)

    text = dialog.text or describe_plan(plan, dialog.lines, dialog.warnings, command_lines(dialog.commands))
    text = replace(text, steps=(*text.steps, *describe_gaps(dialog.gaps)))
    if notice:
        text = replace(text, risks=(notice, *text.risks))
    start = partial(console.background.start, run, is_change=True)
    console.confirm(dialog.title, start, text=text, is_dangerous=is_dangerous(plan), on_move=dialog.on_move)


def _approve_commands(console: Session, commands: Sequence[OperatorCommand], then: Callable[[], None]) -> None:
    """Prompt for the commands of cluster.toml that a plan runs, and call `then` if the operator approves them."""
    for command in commands:
        require_shown_whole(command)

    async def record() -> None:
        for command in commands:
            await asyncio.to_thread(console.workflow.approvals.approve, command)
        then()  # only after a wait does the task count as background work, whose dialog ignores a repeated y

    def closed(is_approved: bool | None) -> None:
        if is_approved:
            console.background.start(record)

    dialog = ApprovalDialog(commands)
    dialog.is_unexpected = True  # the operator expects the plan, and may already be pressing y
    console.open_dialog(dialog, closed)
