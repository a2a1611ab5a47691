"""Reports the actions that Pacemaker runs during a change, and detects a shutdown that cannot continue."""

import time
from collections.abc import Collection

from corotui.cluster.events import EventSink, Note
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.observe.deadline import ProgressDeadline
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.waits import Waits
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.impact_text import describe_actions
from corotui.engine.predict.sample import Sample
from corotui.errors import CorotuiError
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.cib_timeouts import operation_timeout
from corotui.stack.pacemaker.graph import Action
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import simulate

_STALLED_AFTER = 2.0
"""Seconds for which a shutdown must make no progress before it is simulated."""
_SHUTDOWN_SLACK = 90.0
"""Seconds by which an operation may outlast its timeout before it counts as blocking a shutdown."""
_VERBS = {
    "start": "starting",
    "stop": "stopping",
    "promote": "promoting",
    "demote": "demoting",
    "migrate_to": "migrating",
}


class ActionWatch:
    """Follows Pacemaker's actions through successive samples."""

    def __init__(self, assumed: Assumptions, shells: Shells, report: EventSink, waits: Waits) -> None:
        self._waits = waits
        self._deadline: ProgressDeadline | None = None
        self._assumed = assumed
        self._shells = shells
        self._report = report
        self._pending: set[tuple[str, str, str]] = set()
        self._stalled_since: float | None = None
        self._scheduled_at: dict[tuple[Action, ...], float] = {}

    def report_pending(self, sample: Sample) -> None:
        """Report the actions that Pacemaker has begun since the last sample."""
        history = sample.cib.history
        pending = {(item.task, item.node, item.resource) for item in history.pending if item.node in history.online}
        resources: dict[tuple[str, str], list[str]] = {}
        for task, node, resource in sorted(pending - self._pending):
            if task in _VERBS:
                resources.setdefault((task, node), []).append(resource)
        self._pending = pending
        for (task, node), names in resources.items():
            listed = format_list(names, most=MAX_NAMES)
            self._report(Note(text=f"Pacemaker is {_VERBS[task]} {listed} on {self._assumed.own_name(node)}."))

    async def blocked_shutdowns(self, sample: Sample, away: Collection[str]) -> list[Deviation]:
        """Return the shutdowns that cannot finish on `away`, the nodes that the change has taken down."""
        blocked = self._overdue_shutdowns(sample, away) or await self._idle_shutdowns(sample)
        return [deviation for deviation in blocked if deviation.nodes[0] in away]

    def _overdue_shutdowns(self, sample: Sample, away: Collection[str]) -> list[Deviation]:
        """Return the shutdowns that wait for an operation which hangs, or which Pacemaker keeps repeating."""
        stopping = self._stopping(sample)
        if set(stopping).isdisjoint(away):
            self._deadline = None
            return []
        if self._deadline is None:
            self._deadline = ProgressDeadline(self._waits, _SHUTDOWN_SLACK)
        self._deadline.update(sample.state, sample.cib)
        awaited = self._deadline.awaited
        if not awaited or not self._deadline.has_expired():
            return []
        subject = awaited[0].resource or awaited[0].node
        return [Deviation(DeviationKind.SHUTDOWN_BLOCKED, subject, (name,)) for name in stopping]

    async def _idle_shutdowns(self, sample: Sample) -> list[Deviation]:
        """Return the shutdowns that make no progress, and whose remaining actions are overdue or do not exist."""
        is_busy = sample.cib.history.has_pending_operations or bool(sample.state.pending_fencing)
        if not self._stopping(sample) or is_busy:
            self._stalled_since = None
            self._scheduled_at.clear()
            return []
        if self._stalled_since is None:
            self._stalled_since = time.monotonic()
        if time.monotonic() - self._stalled_since < _STALLED_AFTER:
            return []
        self._stalled_since = None
        try:
            simulation = await simulate(self._shells.shell(sample.state.asked), sample.cib, Scenario())
        except CorotuiError:
            return []  # the wait for the shutdown has its own timeout
        if simulation.actions:
            return self._unstarted_shutdowns(sample, simulation.actions)
        return [
            Deviation(DeviationKind.SHUTDOWN_BLOCKED, resources[0], (self._assumed.own_name(node),))
            for node, resources in simulation.blocked_shutdowns.items()
        ]

    def _unstarted_shutdowns(self, sample: Sample, actions: tuple[Action, ...]) -> list[Deviation]:
        """With record-pending=false, a running operation looks scheduled. So all their timeouts must have passed."""
        limit = _SHUTDOWN_SLACK
        for resource in {action.resource for action in actions}:
            limit += sum(operation_timeout(sample.cib, resource, task) for task in _VERBS)
        now = time.monotonic()
        if now - self._scheduled_at.setdefault(actions, now) < limit:
            return []
        self._waits.timed_out = f"The wait timed out, because Pacemaker did not {describe_actions(actions)}."
        subject = actions[0].resource or actions[0].node
        return [Deviation(DeviationKind.SHUTDOWN_BLOCKED, subject, (name,)) for name in self._stopping(sample)]

    def _stopping(self, sample: Sample) -> list[str]:
        return [self._assumed.own_name(node.name) for node in sample.state.members if node.shutting_down]
