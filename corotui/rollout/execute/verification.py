"""Compares the placement, roles and fence history after a change with what its plan announced."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import dataclass

from corotui.cluster.events import Purpose
from corotui.errors import CorotuiError
from corotui.ring.pacemaker import Failure
from corotui.ring.pacemaker_query import STATUS
from corotui.ring.pacemaker_xml import parse_status
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.execute.settling import AttributeWait, observations, pacemaker_nodes
from corotui.rollout.expectation import Difference, DifferenceKind, interruptions, placement_differences
from corotui.ssh.remote_script import RemoteScript
from corotui.stack.simulation import ActionKind, Scenario, fetch_cib
from corotui.stack.simulation_input import RecordedOperation, parse_xml

_STATUS = RemoteScript(
    STATUS + '[ -n "$(daemon_pids pacemakerd)" ] && pacemaker_status\n', limit=8 << 20, name="fence-history"
)


@dataclass(frozen=True, slots=True)
class RecordedFencing:
    """A completed fence action."""

    target: str
    completed: str
    """The time as the node prints it, which distinguishes this action from others."""


@dataclass(frozen=True, slots=True)
class History:
    """What Pacemaker has done so far. It is empty while Pacemaker is stopped."""

    operations: frozenset[RecordedOperation] = frozenset()
    fencings: frozenset[RecordedFencing] = frozenset()
    failures: frozenset[Failure] = frozenset()


def parse_fencings(status: bytes) -> frozenset[RecordedFencing]:
    """Return the successful resets and power-offs in the XML output of `crm_mon`."""
    for tag in ("pacemaker-result", "crm_mon"):
        if (root := parse_xml(status, tag)) is not None:
            return frozenset(
                RecordedFencing(event.get("target", ""), event.get("completed", ""))
                for event in root.iterfind("fence_history/fence_event")
                if event.get("status", event.get("state")) == "success" and event.get("action") != "on"
            )
    return frozenset()


async def read_history(run: RolloutRun) -> History:
    """Return Pacemaker's history from the first node that responds. Queries nothing if the plan expects nothing."""
    if run.plan.expectation is None:
        return History()
    for name in pacemaker_nodes(run):
        with suppress(CorotuiError):
            shell = run.shells.shell(name)
            cib = await fetch_cib(shell, live_only=True)
            status = await _STATUS.run(shell, purpose=Purpose.POLL)
            state = parse_status(status.text, time.time())
            return History(cib.operations, parse_fencings(status.stdout), frozenset(state.failures if state else ()))
    return History()


async def find_differences(run: RolloutRun, before: History) -> tuple[Difference, ...]:
    """Wait until Pacemaker has reached the planned state or has stopped trying, and return the differences."""
    expectation = run.plan.expectation
    impact = run.plan.impact
    reset = {reset.node for reset in impact.resets}
    if expectation is None or not set(pacemaker_nodes(run)) - reset:
        return ()
    run.note("Waiting for Pacemaker to finish, then comparing its resources with the plan.")
    attributes = AttributeWait()
    differences = [Difference(DifferenceKind.UNVERIFIED)]
    async for now in observations(run, Scenario()):
        if now is not None and attributes.is_over(now) and not now.simulation.actions:
            differences = list(placement_differences(expectation, now.simulation.before))
        if not differences or run.stop.requested:
            break
    after = await read_history(run)
    if before.operations:
        misplaced = {difference.resource for difference in differences}
        interrupted = interruptions(expectation, impact, after.operations - before.operations)
        differences += [difference for difference in interrupted if difference.resource not in misplaced]
    failed = sorted({(failure.resource, failure.node) for failure in after.failures - before.failures})
    differences += [Difference(DifferenceKind.FAILED, resource, (node,)) for resource, node in failed]
    announced = reset | {action.node for action in impact.actions if action.kind is ActionKind.FENCE}
    if fenced := {fencing.target for fencing in after.fencings - before.fencings} - announced:
        differences.insert(0, Difference(DifferenceKind.FENCED, actual=tuple(sorted(fenced))))
    return tuple(differences)
