"""Prints plans as text and as JSON."""

import shutil
import sys
from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby

from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.plan.report import diffs_by_content, replaces_file, shown_conf
from corotui.changes.quorum_device.plan import QdeviceStep
from corotui.cli.output import Output
from corotui.cli.prose import Prose
from corotui.cluster.text import lines_of
from corotui.engine.approve.approval import gate_json, refusals_of
from corotui.engine.approve.plan_text import PlanText, command_lines, describe_plan
from corotui.workflow.changes.fix_plan import FixPlan


def as_fix_plan(plan: Plan) -> FixPlan:
    """Wrap the plan of a rollout in a `FixPlan` that has no other steps."""
    return FixPlan(rollout=plan, summary=() if plan.is_empty else plan.summary)


def warning_lines(out: Output, text: PlanText) -> list[str]:
    """Return the first lines of a plan: what clients will notice, and the risks."""
    lines = [f"{out.mark('error')} {outage}" for outage in text.outages]
    if text.effects:
        lines.append(" ".join(text.effects))
    lines += [f"{out.mark('warning')} {risk}" for risk in text.risks]
    return [Prose(line) for line in lines]


def print_text(out: Output, text: PlanText, *more: Sequence[str]) -> None:
    """Print a plan on stdout, with further paragraphs after its steps."""
    more = (*more, out.gap_lines())
    groups = _paragraphs(out, text, more)
    if _overflows(out, groups):
        groups = _paragraphs(out, replace(text, steps=_run_together(text.steps)), more)
    out.lines(*groups)
    out.unseen_warnings = [] if _fits_terminal(out, groups) else warning_lines(out, text)


def _paragraphs(out: Output, text: PlanText, more: Sequence[Sequence[str]]) -> list[Sequence[str]]:
    steps = [Prose(step) for step in text.steps]
    assurances = [Prose(" ".join(text.assurances))] if text.assurances else []
    details = text.details if out.verbose else ()
    return [warning_lines(out, text), steps, *more, details, assurances]


def _run_together(steps: Sequence[str]) -> list[str]:
    """Join successive steps into a paragraph. The indented items of a list keep their lines."""
    lines: list[str] = []
    for is_item, group in groupby(steps, key=lambda step: step.startswith(" ")):
        successive = list(group)
        lines += successive if is_item else [" ".join(successive)]
    return lines


def _overflows(out: Output, groups: Sequence[Sequence[str]]) -> bool:
    return sys.stdout.isatty() and not _fits_terminal(out, groups)


def _fits_terminal(out: Output, groups: Sequence[Sequence[str]]) -> bool:
    needed = 0
    for group in filter(None, groups):
        needed += sum(map(out.rows_needed, group)) + 1  # an empty line follows, or the prompt
    return sys.stdout.isatty() and needed <= shutil.get_terminal_size().lines


def print_plan(out: Output, plan: FixPlan, *, heading: Sequence[str] = (), is_preview: bool = False) -> None:
    """Print the plan of a rollout or a fix, with its new file or its diffs.

    `is_preview` is for `corotui plan`. It adds the refusals, and never omits a file.
    """
    warnings = list(plan.warnings)
    files: dict[str, str] = {}
    details = command_lines(plan.commands)
    rollout = plan.rollout
    is_new_file = False
    if rollout is not None:
        warnings += (*rollout.report.found, *rollout.warnings)
        files = {f"corosync.conf on {', '.join(names)}:": diff for diff, names in diffs_by_content(rollout).items()}
        is_new_file = replaces_file(rollout) and not out.verbose
        if is_new_file:
            files = {"New corosync.conf:": "\n".join(shown_conf(rollout))}
        details += (*rollout.report.settings, *step_lines(rollout.report.steps))
    if plan.proposed_conf is not None:
        is_new_file = True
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
        more.append([Prose(f"{out.mark('error')} {item.sentence} {item.next_step}".rstrip()) for item in refusals])
    elif more and not out.verbose and (is_new_file or _overflows(out, _paragraphs(out, text, more))):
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
