"""Decides which of the harms that were accepted with a change its recovery inherits. Pure."""

from collections.abc import Collection, Iterator, Mapping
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
    try:
        if ACCEPTED in saved:
            return decode(Accepted, saved[ACCEPTED])
        return Accepted(tuple(_released_harms(saved)))
    except KeyError, TypeError, ValueError:
        return NOTHING_ACCEPTED


def _released_harms(saved: Mapping[str, Any]) -> Iterator[Harm]:  # Any: JSON
    """Yield the harms that the record of corotui 0.3.0 or earlier accepts. Those versions stored flags."""
    if "rolling_reboot" in saved:
        yield from _released_reboot(saved["rolling_reboot"])
    elif "failover_test" in saved:
        yield Harm(HarmKind.INSTANCE_STOP)
        for result in saved["failover_test"]["results"][-1:]:
            for move in (*result["plan"]["moves"], *result["plan"]["returning"]):
                yield Harm(HarmKind.INTERRUPTION, move["service"])
    else:
        flags = _released_flags(saved)
        if Override.QUORUM in flags:
            yield Harm(HarmKind.QUORUM_LOSS)
        # The flag must not accept the actions for which maintenance mode was left on.
        if Override.PACEMAKER in flags and not saved.get("kept_resources"):
            for kind in _NEED_PACEMAKER_FLAG:
                yield Harm(kind, ANY, _UNCOUNTED)


def _released_flags(saved: Mapping[str, Any]) -> list[str]:  # Any: JSON
    if "overrides" in saved or "generation" not in saved:
        return list(saved.get("overrides", ()))
    # The first releases stored no flags with a rollout, and two of them guarded quorum only with `keeps_quorum`.
    if saved.get("may_lose_quorum", True) and not saved.get("keeps_quorum"):
        return [Override.PACEMAKER, Override.QUORUM]
    return [Override.PACEMAKER]


def _released_reboot(record: Mapping[str, Any]) -> Iterator[Harm]:  # Any: JSON
    for code in record["allowed_findings"]:
        yield Harm(HarmKind.FINDING, code)
    for service in record.get("accepted_losses", ()):
        yield Harm(HarmKind.UNKNOWN_DATA, service, _UNCOUNTED)
    if not record["allows_moves"]:
        return
    yield Harm(HarmKind.INSTANCE_STOP)
    # --allow-harmless also set that field. Only a planned move shows that --allow-pacemaker was given.
    for service in record.get("moving", ()):
        yield Harm(HarmKind.WAITING_WRITES, service, _UNCOUNTED)
    finished = {progress["node"] for progress in record["nodes"] if progress["is_finished"]}
    for cycle in record["cycles"]:
        if cycle["node"] in finished:
            continue
        for move in (*cycle["leaving"], *cycle["returning"]):
            yield Harm(HarmKind.INTERRUPTION, move["service"])
            if not move["targets"]:
                yield Harm(HarmKind.OUTAGE, move["service"])
