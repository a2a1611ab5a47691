"""Finds the failures, interruptions and fencings that Pacemaker has recorded during a change."""

import time
from collections.abc import Sequence
from contextlib import suppress

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.text import parse_int
from corotui.engine.predict.expectation import Difference, DifferenceKind, Expectation, interruptions
from corotui.engine.predict.impact import Impact
from corotui.errors import CorotuiError
from corotui.logs.fence_history import missing_from, parse_fence_history
from corotui.logs.model import LogEvent
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import RemoteScript
from corotui.stack.pacemaker.cib_history import RecordedOperation
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.query import OUTPUT_LIMIT, STATUS, fetch_cib
from corotui.stack.pacemaker.status import Failure
from corotui.stack.pacemaker.status_xml import parse_status

_STATUS = RemoteScript(
    STATUS + '[ -n "$(daemon_pids pacemakerd)" ] && date +%s && pacemaker_status\n',
    limit=OUTPUT_LIMIT,
    name="fence-history",
)
_CLOCK_SKEW = 60.0
"""How far the clock of the node that recorded a fencing may lag behind the queried node's clock, in seconds."""


@dataclass(frozen=True, slots=True)
class History:
    """What Pacemaker has done so far. It is empty while Pacemaker is stopped."""

    operations: frozenset[RecordedOperation] = frozenset()
    fencings: tuple[LogEvent, ...] = ()
    failures: frozenset[Failure] = frozenset()
    node_time: float = 0.0
    """When the history was read, in Unix seconds by the node's clock."""


def newly_fenced(before: History, after: History) -> set[str]:
    """Return the nodes that were reset or powered off between two histories. Pure.

    A restarted fencer gets the history from its peers, with other fractions of a second and possibly with older
    entries, so the two histories cannot be compared exactly.
    """
    new = missing_from(before.fencings, after.fencings)
    return {fencing.target for fencing in new if fencing.at >= before.node_time - _CLOCK_SKEW}


async def read_first_history(shells: Shells, names: Sequence[str]) -> History:
    """Return Pacemaker's history from the first node that responds."""
    for name in names:
        with suppress(CorotuiError):
            shell = shells.shell(name)
            cib = await fetch_cib(shell, live_only=True)
            status = await _STATUS.run(shell, purpose=Purpose.POLL)
            clock, _, xml = status.stdout.decode(errors="replace").partition("\n")
            state = parse_status(xml, time.time())
            if state is not None:
                fencings = tuple(fencing for fencing in parse_fence_history(name, xml) if fencing.ok)
                return History(cib.history.operations, fencings, frozenset(state.failures), parse_int(clock) or 0)
    return History()


def history_differences(
    expectation: Expectation, impact: Impact, before: History, after: History, known: Sequence[Difference]
) -> tuple[Difference, ...]:
    """Return the `known` differences, and the interruptions, failures and fencings between two histories. Pure."""
    differences = list(known)
    if after == History() and not differences:
        return (Difference(DifferenceKind.UNVERIFIED),)
    if before.operations:
        misplaced = {difference.resource for difference in differences}
        interrupted = interruptions(expectation, impact, after.operations - before.operations)
        differences += [difference for difference in interrupted if difference.resource not in misplaced]
    failed = sorted({(failure.resource, failure.node) for failure in after.failures - before.failures})
    differences += [Difference(DifferenceKind.FAILED, resource, (node,)) for resource, node in failed]
    announced = {reset.node for reset in impact.resets}
    announced |= {action.node for action in impact.actions if action.kind is ActionKind.FENCE}
    if fenced := newly_fenced(before, after) - announced:
        differences.insert(0, Difference(DifferenceKind.FENCED, actual=tuple(sorted(fenced))))
    return tuple(differences)
