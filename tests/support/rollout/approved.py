"""Runs plans through the approval gate without an operator."""

from collections.abc import Collection
from typing import Any

from corotui.changes.config.execute import forget as closing
from corotui.changes.config.execute import recovery, transaction
from corotui.changes.config.model import Plan
from corotui.cluster.events import EventSink
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import Approved, ChangePlan, approve
from corotui.engine.approve.overrides import Overrides
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.ssh.fanout import Shells


def with_flags[P: ChangePlan](plan: P, allow: Collection[Override] = ()) -> Approved[P]:
    """Approve a plan as --yes and the given --allow-* flags do."""
    return approve(plan, Overrides(frozenset(allow)), prompted=False)


async def apply(
    plan: Plan, shells: Shells, directory: Directory, *report: EventSink, allow: Collection[Override] = (), **more: Any
) -> Outcome:
    async def plan_again() -> Plan:
        raise AssertionError("a plan that was approved without a prompt is not made again")

    return await transaction.apply(with_flags(plan, allow), shells, directory, *report, plan_again=plan_again, **more)


async def recover(
    shells: Shells, directory: Directory, *report: EventSink, undo: bool = False, allow: Collection[Override] = ()
) -> Outcome:
    plan = await recovery.plan_recovery(shells, directory, undo=undo)
    return await recovery.recover(with_flags(plan, {*allow, *plan.inherited.checks}), shells, directory, *report)


async def forget(shells: Shells, directory: Directory, *, why: str = "") -> Outcome:
    return await closing.forget(with_flags(await closing.plan_forget(shells, directory)), shells, directory, why=why)
