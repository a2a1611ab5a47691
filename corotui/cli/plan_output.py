"""Prints plans as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.cli.output import Output
from corotui.cluster.text import lines_of
from corotui.rollout.approval import gate_json, refusals_of
from corotui.rollout.impact import Impact
from corotui.rollout.impact_text import describe_outages
from corotui.rollout.model import Plan, PlanStep
from corotui.rollout.overrides import NO_OVERRIDES, Overrides
from corotui.rollout.plan.report import diffs_by_content
from corotui.rollout.qdevice.plan import QdeviceStep
from corotui.workflow.fix_plan import FixPlan


def as_fix_plan(plan: Plan) -> FixPlan:
    """Wrap the plan of a rollout in a `FixPlan` that has no other steps."""
    return FixPlan(rollout=plan, summary=() if plan.is_empty else plan.summary)


def outage_lines(out: Output, impact: Impact) -> list[str]:
    """Return the first lines of a printed plan, which name its lasting outages."""
    return [f"{out.mark('error')} {sentence}" for sentence in describe_outages(impact)]


def print_summary(
    out: Output,
    impact: Impact,
    summary: Sequence[str],
    warnings: Sequence[str],
    conclusion: Sequence[str],
    advice: Sequence[str] = (),
) -> None:
    """Print a plan that changes no file: its outages, steps, warnings, advice and impact."""
    marked = [f"{out.mark('warning')} {warning}" for warning in warnings]
    out.lines(outage_lines(out, impact), [*summary, *marked], advice, conclusion)


def print_plan(
    out: Output,
    plan: FixPlan,
    *,
    heading: Sequence[str] = (),
    allowed: Overrides = NO_OVERRIDES,
    verbose: bool = False,
    shows_outages: bool = True,
) -> None:
    """Print outages, the heading, refusals, drift, steps, commands, the file or the diffs, and the impact on stdout.

    Refusals that `allowed` overrides are omitted. `verbose` adds how each setting is applied, and the command, risk and
    rollback of each step. Sentences are not wrapped, because programs search the output.
    """
    warning = out.mark("warning")
    refusals = [refusal for refusal in refusals_of(plan) if not allowed.covers(refusal)]
    sentences = list(heading)
    sentences += [f"{out.mark('error')} {refusal.sentence} {refusal.next_step}".rstrip() for refusal in refusals]
    files: dict[str, str] = {}
    details: list[Sequence[str]] = []
    rollout = plan.rollout
    if rollout is not None:
        sentences += [f"{warning} {sentence}" for sentence in rollout.report.found]
    sentences += plan.summary or ("Nothing to change.",)
    if rollout is not None:
        sentences += [f"{warning} {sentence}" for sentence in rollout.warnings]
        files = {f"corosync.conf on {', '.join(names)}:": diff for diff, names in diffs_by_content(rollout).items()}
        if verbose:
            details = [rollout.report.settings, step_lines(rollout.report.steps)]
    if plan.proposed_conf is not None:
        files = {"Proposed corosync.conf:": plan.proposed_conf.decode("utf-8", "replace")}
    out.lines(
        outage_lines(out, plan.impact) if shows_outages else (),
        sentences,
        [f"{node:10} $ {command}" for node, command in plan.commands],
        *([title, *(line.expandtabs(4) for line in lines_of(text))] for title, text in files.items()),
        *details,
        plan.conclusion,
    )


def step_lines(steps: Sequence[PlanStep | QdeviceStep]) -> list[str]:
    """Return each step with its nodes, command, risk and rollback."""
    lines = []
    for number, step in enumerate(steps, 1):
        where = ", ".join(step.nodes) if isinstance(step, PlanStep) else step.where
        lines += [
            f"{number}. {where}: {step.what}",
            f"     $ {step.command}",
            f"     risk: {step.risk}; rollback: {step.undo}",
        ]
    return lines


def plan_document(plan: FixPlan, open_run: str = "") -> dict[str, object]:
    """Return the plan of a rollout as JSON. `open_run` describes an interrupted change or a lost journal."""
    assert plan.rollout is not None
    return {
        **plan.rollout.to_json(),
        **gate_json(plan),
        "empty": plan.is_empty,
        "words": plan.summary,
        "commands": [{"node": node, "command": command} for node, command in plan.commands],
        "proposed": None if plan.proposed_conf is None else plan.proposed_conf.decode("utf-8", "replace"),
        "open_run": open_run,
    }
