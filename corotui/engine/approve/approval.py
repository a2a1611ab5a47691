"""The approval gate: the only way from a plan to its execution.

Every command and console action that changes a cluster follows the same three steps:

1. Build a `ChangePlan` and show it.
2. `approve` it. This refuses the plan unless every refusal is overridden.
3. Pass the `Approved` plan to its executor. The executor takes the locks and calls `verify`, which raises
   `PlanChangedError` if files or nodes have changed. The interface then starts again at step 1.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Protocol

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import DECLARED_DEAD
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.harms import Harm, HarmKind, harms_of
from corotui.engine.approve.overrides import DATA_LOSS, NO_OVERRIDES, OUTCOME_UNKNOWN, Overrides, impact_refusals
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.impact import Impact, ResourceEffect
from corotui.errors import NOTHING_CHANGED, PlanChangedError, RefusedError
from corotui.loading import load_remaining_code
from corotui.resets.consequences import IMPACT_UNKNOWN

_STATE_FINDINGS = ("degraded", "proxmox-ceph", "pmxcfs-diverged", IMPACT_UNKNOWN, OUTCOME_UNKNOWN, DECLARED_DEAD)
"""The codes of a fault or an unknown state. To accept one does not accept a later one with the same code."""

_DANGEROUS_CODES = (DATA_LOSS, IMPACT_UNKNOWN, DECLARED_DEAD)

Fingerprint = Mapping[str, object]
"""A summary of a plan's inputs and actions. Comparing two summaries shows whether the plan is out of date.

The keys are the names that an operator sees for the changed parts, such as "corosync.conf" or "node1".
"""


class ChangePlan(Protocol):
    """The attributes that a plan needs in order to be approved."""

    @property
    def impact(self) -> Impact:
        """The effect of the plan on the cluster."""

    @property
    def failed_checks(self) -> tuple[Refusal, ...]:
        """The plan's refusals that are not derived from its impact, such as the refusal of an invalid configuration."""

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Two plans with equal fingerprints need only one approval."""


@dataclass(frozen=True)
class Approved[P: ChangePlan]:
    """An approved plan. Creating an instance fails if the plan has a refusal that is not overridden."""

    plan: P
    overrides: Overrides
    prompted: bool
    """True if an operator read the plan and answered a prompt, which may have taken hours. False if the plan was made
    just now and approved by flags alone."""

    def __post_init__(self) -> None:
        raise_refusals(self.plan, self.overrides)

    @property
    def harms(self) -> tuple[Harm, ...]:
        """The harms of the plan. A flag accepts no more than these, however much it would allow in another plan."""
        codes = sorted(all_overrides(self.plan).findings.difference(_STATE_FINDINGS))
        return (*harms_of(self.plan.impact), *(Harm(HarmKind.FINDING, code) for code in codes))

    def part[Q: ChangePlan](self, plan: Q) -> Approved[Q]:
        """Return an approval, with the same overrides, for a subplan that was shown as part of the approved plan."""
        return Approved(plan, self.overrides, self.prompted)


def approve[P: ChangePlan](plan: P, overrides: Overrides = NO_OVERRIDES, *, prompted: bool = True) -> Approved[P]:
    """Return the approved plan. Raises RefusedError with every refusal that is not overridden."""
    return Approved(plan, overrides, prompted)


def refusals_of(plan: ChangePlan) -> tuple[Refusal, ...]:
    """Return all reasons not to run the plan."""
    return (*plan.failed_checks, *impact_refusals(plan.impact))


def all_overrides(plan: ChangePlan) -> Overrides:
    """Return the overrides of an operator who accepts every refusal that can be overridden."""
    return Overrides.of(refusals_of(plan))


def required_flags(plan: ChangePlan) -> tuple[str, ...]:
    """Return the command-line flags that the plan needs in addition to --yes."""
    return tuple(dict.fromkeys(refusal.flag for refusal in refusals_of(plan) if refusal.flag))


def is_dangerous(plan: ChangePlan) -> bool:
    """True if the operator must type the cluster's name, instead of answering yes."""
    impact = plan.impact
    if impact.lasting_outages or impact.is_unknown:
        return True
    for resources in impact.resources:
        if resources.effect is ResourceEffect.LEFT_RUNNING:  # a second copy can destroy the data
            return True
    for refusal in refusals_of(plan):
        if refusal.override in (Override.RESET, Override.QUORUM) or refusal.code in _DANGEROUS_CODES:
            return True
        if refusal.is_diagnosed:
            return True
    return False


def gate_json(plan: ChangePlan) -> dict[str, object]:
    """Return the JSON keys that are common to all kinds of plans."""
    return {
        "impact": encode(plan.impact),
        "refusals": [refusal.to_json() for refusal in refusals_of(plan)],
        "required_flags": list(required_flags(plan)),
    }


def raise_refusals(plan: ChangePlan, overrides: Overrides) -> None:
    """Raise RefusedError if the plan has refusals that are not overridden."""
    refusals = [refusal for refusal in refusals_of(plan) if not overrides.covers(refusal)]
    if not refusals:
        return
    first, *others = refusals
    what = " ".join((first.what, *(refusal.sentence for refusal in others)))
    next_steps = list(dict.fromkeys(refusal.next_step for refusal in refusals if refusal.next_step))
    flags = dict.fromkeys("--allow-harmless" if refusal.is_harmless else refusal.flag for refusal in refusals)
    if len(flags) > 1 and all(flags):
        next_steps.append(f"The plan needs all of `{' '.join(flags)}`.")
    codes = tuple(refusal.code for refusal in refusals)
    raise RefusedError(what, node=first.node, next_step=" ".join(next_steps), codes=codes)


async def verify[P: ChangePlan](approved: Approved[P], plan_again: Callable[[], Awaitable[P]]) -> None:
    """Raise PlanChangedError if planning again gives a different plan. Call this while holding the locks.

    The check is skipped for a plan that was approved without a prompt, because that plan is only moments old.
    """
    await asyncio.to_thread(load_remaining_code)
    if not approved.prompted:
        return
    current = await plan_again()
    raise_if_changed(approved.plan.fingerprint, current.fingerprint)
    raise_new_refusals(approved.plan, current)


def raise_if_changed(approved: Fingerprint, current: Fingerprint, *, changed: str = NOTHING_CHANGED) -> None:
    """Raise PlanChangedError if the current fingerprint differs from the approved one.

    `changed` is the sentence in the error that reports what corotui has modified so far.
    """
    parts = [part for part in {**approved, **current} if approved.get(part) != current.get(part)]
    if parts:
        raise _plan_changed(parts, changed)


def raise_new_refusals(approved: ChangePlan, current: ChangePlan, *, changed: str = NOTHING_CHANGED) -> None:
    """Raise PlanChangedError if the current plan has a refusal that the operator has not seen."""
    seen = {(refusal.code, refusal.node) for refusal in refusals_of(approved)}
    if any((refusal.code, refusal.node) not in seen for refusal in refusals_of(current)):
        raise _plan_changed(["the safety checks"], changed)


def _plan_changed(parts: list[str], changed: str) -> PlanChangedError:
    return PlanChangedError(
        f"The approved plan is out of date, because {format_list(parts, most=6)} changed.",
        parts=tuple(parts),
        changed=changed,
        next_step="Run the command again to review the new plan.",
    )
