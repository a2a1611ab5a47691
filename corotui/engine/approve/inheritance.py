"""Decides which of the harms that were accepted with a change its recovery inherits. Pure."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from corotui.cluster.dataclass_json import decode
from corotui.engine.approve.approval import all_overrides
from corotui.engine.approve.harms import ANY, DATA_HARMS, DOWNTIME, NOTHING_ACCEPTED, Accepted, Harm, HarmKind, harms_of
from corotui.engine.approve.overrides import DATA_LOSS, NO_SUCCESSOR, Overrides
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.approve.refusal import Override
from corotui.engine.record.journal import ACCEPTED

_NEED_PACEMAKER_FLAG = (*DOWNTIME, HarmKind.WAITING_WRITES, HarmKind.INSTANCE_STOP, HarmKind.LEFT_RUNNING)
_UNCOUNTED = 1000


def with_inheritance(plan: RecoveryPlan, saved: Mapping[str, object], used: Collection[HarmKind] = ()) -> RecoveryPlan:
    """Return the plan with what it inherits from a run in this directory's journal. Never pass a node's record.

    `used` are the harms that the run may have caused, although the guard does not count them.
    """
    accepted = _read_accepted(saved).for_recovery(plan.impact, used)
    missing = {harm.kind for harm in harms_of(plan.impact) if not accepted.covers(harm)}
    checks = set()
    if accepted.covers(Harm(HarmKind.QUORUM_LOSS)):
        checks.add(Override.QUORUM)
    if missing.isdisjoint((*_NEED_PACEMAKER_FLAG, HarmKind.UNKNOWN)):
        checks.add(Override.PACEMAKER)
    findings = {harm.subject for harm in accepted.unused if harm.kind is HarmKind.FINDING}
    findings -= {DATA_LOSS, NO_SUCCESSOR}  # these codes stand for harms, which are counted
    if missing.isdisjoint(DATA_HARMS):
        findings.add(DATA_LOSS)
    if HarmKind.OUTAGE not in missing:
        findings.add(NO_SUCCESSOR)
    needed = all_overrides(plan)
    overrides = Overrides(needed.checks.intersection(checks), needed.findings.intersection(findings))
    return replace(plan, inherited=overrides, unused=accepted.unused)


def _read_accepted(saved: Mapping[str, object]) -> Accepted:
    with suppress(KeyError, TypeError, ValueError):
        if ACCEPTED in saved:
            return decode(Accepted, saved[ACCEPTED])
        if "generation" in saved:
            return Accepted(tuple(_harms_of_flags(saved)))
    return NOTHING_ACCEPTED


def _harms_of_flags(saved: Mapping[str, Any]) -> Iterator[Harm]:  # Any: JSON
    """Yield the harms that a stored rollout of corotui 0.3.0 or earlier accepts. Those versions stored flags."""
    flags = _stored_flags(saved)
    if Override.QUORUM in flags:
        yield Harm(HarmKind.QUORUM_LOSS)
    # The flag must not accept the actions for which maintenance mode was left on.
    if Override.PACEMAKER in flags and not saved.get("kept_resources"):
        for kind in _NEED_PACEMAKER_FLAG:
            yield Harm(kind, ANY, _UNCOUNTED)


def _stored_flags(saved: Mapping[str, Any]) -> list[str]:  # Any: JSON
    if "overrides" in saved:
        return list(saved["overrides"])
    # The first releases stored no flags with a rollout, and two of them guarded quorum only with `keeps_quorum`.
    if saved.get("may_lose_quorum", True) and not saved.get("keeps_quorum"):
        return [Override.PACEMAKER, Override.QUORUM]
    return [Override.PACEMAKER]
