"""Prints plans as text and as JSON."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from dataclasses import replace

from corotui.cli.output import Output
from corotui.cluster.text import lines_of
from corotui.rollout.approval import gate_json, refusals_of
from corotui.rollout.model import Plan, PlanStep
from corotui.rollout.plan.report import diffs_by_content
from corotui.rollout.plan_text import PlanText, command_lines, describe_plan
from corotui.rollout.qdevice.plan import QdeviceStep
from corotui.workflow.fix_plan import FixPlan


def as_fix_plan(plan: Plan) -> FixPlan:
    """Wrap the plan of a rollout in a `FixPlan` that has no other steps."""
    return FixPlan(rollout=plan, summary=() if plan.is_empty else plan.summary)


def warning_lines(out: Output, text: PlanText) -> list[str]:
    """Return the first lines of a plan: what clients will notice, and the risks."""
    lines = [f"{out.mark('error')} {outage}" for outage in text.outages]
    if text.effects:
        lines.append(" ".join(text.effects))
    return lines + [f"{out.mark('warning')} {risk}" for risk in text.risks]


def print_text(out: Output, text: PlanText, *more: Sequence[str]) -> None:
    """Print a plan on stdout, with further paragraphs after its steps. Programs search it, so it is not wrapped."""
    groups = _paragraphs(out, text, more)
    out.lines(*groups)
    out.unseen_warnings = [] if _fits_terminal(groups) else warning_lines(out, text)


def _paragraphs(out: Output, text: PlanText, more: Sequence[Sequence[str]]) -> list[Sequence[str]]:
    assurances = [" ".join(text.assurances)] if text.assurances else []
    details = text.details if out.verbose else ()
    return [warning_lines(out, text), text.steps, *more, details, assurances]


def _fits_terminal(groups: Sequence[Sequence[str]]) -> bool:
    columns, rows = shutil.get_terminal_size()
    needed = 0
    for group in filter(None, groups):
        needed += 1 + sum(1 + len(line) // columns for line in group)
    return sys.stdout.isatty() and needed <= rows


def print_plan(out: Output, plan: FixPlan, *, heading: Sequence[str] = (), is_preview: bool = False) -> None:
    """Print the plan of a rollout or a fix, with its new file or its diffs.

    `is_preview` is for `corotui plan`. It adds the refusals, and never omits a file to fit the terminal.
    """
    warnings: list[str] = []
    files: dict[str, str] = {}
    details = command_lines(plan.commands)
    rollout = plan.rollout
    if rollout is not None:
        warnings += (*rollout.report.found, *rollout.warnings)
        files = {f"corosync.conf on {', '.join(names)}:": diff for diff, names in diffs_by_content(rollout).items()}
        details += (*rollout.report.settings, *step_lines(rollout.report.steps))
    if plan.proposed_conf is not None:
        files = {"Proposed corosync.conf:": plan.proposed_conf.decode("utf-8", "replace")}
    steps = (*heading, *(plan.summary or ("Nothing to change.",)))
    text = PlanText(risks=warnings, steps=steps, details=details)
    if not plan.is_empty:
        text = describe_plan(plan, steps, warnings, details)
        text = replace(text, assurances=(*text.assurances, *plan.rollback_notes))
    more = [[title, *lines_of(content.expandtabs(4))] for title, content in files.items()]
    if is_preview:
        refusals = refusals_of(plan)
        refused = {refusal.sentence for refusal in refusals}
        text = replace(text, risks=[risk for risk in text.risks if risk not in refused])
        more.append([f"{out.mark('error')} {refusal.sentence} {refusal.next_step}".rstrip() for refusal in refusals])
    elif more and sys.stdout.isatty() and not out.verbose and not _fits_terminal(_paragraphs(out, text, more)):
        text = replace(text, steps=(*text.steps, "Use -v to see the new lines of corosync.conf."))
        more = []
    print_text(out, text, *more)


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
