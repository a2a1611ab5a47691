"""What a kind of change must provide so that `recover` can finish, roll back or close it."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, Protocol

from corotui.classes import dataclass
from corotui.engine.approve.approval import Approved
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import JournalEntry
from corotui.engine.status import RolloutStatus


@dataclass(frozen=True)
class Interrupted[R]:
    """An unfinished change with its saved progress."""

    run_id: int
    title: str
    record: R
    entries: tuple[JournalEntry, ...] = ()

    def has_begun(self, step: str) -> bool:
        """True if the change has started this step on any node."""
        return any(entry.step == step for entry in self.entries)


@dataclass(frozen=True, slots=True)
class Leftovers:
    """What stays behind if a change is abandoned."""

    states: tuple[tuple[str, str], ...]
    """Each node or subsystem with a clause about its state."""
    next_step: str = "Run `corotui status` to check the resources."


@dataclass(frozen=True, slots=True)
class CheckedRecord:
    """A record from the nodes, without the approvals and the local paths of the operator who wrote it."""

    saved: Mapping[str, object]
    commands: tuple[str, ...] = ()
    """The shell commands in the record, which the recovery will run on the nodes."""
    request: object = None
    """What the operator has asked for. It never changes, so it must be equal in all copies."""
    has_hidden_values: bool = False
    """True if the recovery can write values from the record that its plan does not show."""


class KindOfChange[R](Protocol):
    """A kind of change, whose record in the journal has the type R."""

    def read_record(self, saved: Mapping[str, Any]) -> R | None:  # Any: JSON
        """Return the record of a run, or None if the run is of another kind or cannot be read."""

    def check_takeover(self, record: R) -> CheckedRecord:
        """Check a record from the nodes, which is untrusted. Raises ValueError if it is invalid."""

    async def plan_recovery(self, change: Interrupted[R], *, undo: bool) -> RecoveryPlan:
        """Return the plan for the rest of the change or for its rollback, in today's state. Changes nothing."""

    async def recover(self, approved: Approved[RecoveryPlan], plan_again: PlanRecovery) -> Outcome:
        """Run an approved recovery with `run_change`."""

    async def leftovers(self, change: Interrupted[R]) -> Leftovers:
        """Return what `recover --forget` would leave. Changes nothing."""


PlanRecovery = Callable[[], Awaitable[RecoveryPlan]]


def as_recovered(outcome: Outcome, recovery: RecoveryPlan) -> Outcome:
    """Return the outcome of a recovery whose remaining steps had this outcome."""
    if outcome.status is not RolloutStatus.DONE:
        return outcome
    if recovery.action is RecoveryAction.ROLL_BACK:
        what = f"{recovery.title} was rolled back. {outcome.what}"
        return replace(outcome, status=RolloutStatus.UNDONE, what=what, revert="")
    return replace(outcome, what=f"{recovery.title} was recovered. {outcome.what}")
