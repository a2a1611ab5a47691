"""The parts of a plan that an operator reads. The commands and the console show them in the same order."""

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.text import lines_of
from corotui.engine.approve.approval import ChangePlan
from corotui.engine.predict.impact import NO_IMPACT
from corotui.engine.predict.impact_text import (
    NO_INTERRUPTION,
    describe_assurances,
    describe_effects,
    describe_mechanics,
    describe_outages,
    describe_risks,
)


@dataclass(frozen=True, slots=True)
class PlanText:
    """The sentences of a plan. Each appears in one part only."""

    outages: Sequence[str] = ()
    effects: Sequence[str] = ()
    """What else clients will notice."""
    risks: Sequence[str] = ()
    steps: Sequence[str] = ()
    assurances: Sequence[str] = ()
    """Quorum, the duration and the rollback."""
    details: Sequence[str] = ()
    """Shown only on request."""


def describe_plan(
    plan: ChangePlan, steps: Sequence[str], warnings: Sequence[str] = (), details: Sequence[str] = ()
) -> PlanText:
    """Return the text of a plan that has something to do. A refusal that no flag overrides is reported elsewhere."""
    impact = plan.impact
    checks = [check.sentence for check in plan.failed_checks if check.override is not None]
    risks = tuple(dict.fromkeys((*describe_risks(impact), *checks, *warnings)))
    steps = [step for step in steps if step not in risks]
    if plan.failed_checks and impact == NO_IMPACT:  # the planner may have ended before its prediction
        return PlanText(risks=risks, steps=steps, details=details)
    effects = tuple(describe_effects(impact))
    if any(check.is_diagnosed for check in plan.failed_checks):
        others = [sentence for sentence in effects if sentence != NO_INTERRUPTION]
        effects = ("The cluster has an error that this prediction does not include.", *others)
    return PlanText(
        describe_outages(impact),
        effects,
        risks,
        steps,
        tuple(describe_assurances(impact)),
        (*describe_mechanics(impact), *details),
    )


def command_lines(commands: Sequence[tuple[str, str]]) -> list[str]:
    """Return each distinct command with the nodes that run it. `commands` are pairs of a node and a command."""
    nodes: dict[str, list[str]] = {}
    for node, command in commands:
        nodes.setdefault(command, []).append(node)
    lines: list[str] = []
    for command, names in nodes.items():
        lines += lines_of(f"{', '.join(dict.fromkeys(names))} $ {command}")
    return lines
