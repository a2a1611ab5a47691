"""Reports the actions that Pacemaker runs during a change, and detects a shutdown that cannot continue."""

from __future__ import annotations

import time

from corotui.cluster.events import EventSink, Note
from corotui.cluster.phrasing import format_list
from corotui.errors import CorotuiError
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.simulation import simulate
from corotui.rollout.assumptions import Assumptions
from corotui.rollout.deviations import Deviation, DeviationKind, Sample
from corotui.ssh.fanout import Shells

_STALLED_AFTER = 2.0
"""Seconds for which a shutdown must make no progress before it is simulated."""
_VERBS = {
    "start": "starting",
    "stop": "stopping",
    "promote": "promoting",
    "demote": "demoting",
    "migrate_to": "migrating",
}
_MAX_NAMES = 6


class ActionWatch:
    """Follows Pacemaker's actions through successive samples."""

    def __init__(self, assumed: Assumptions, shells: Shells, report: EventSink) -> None:
        self._assumed = assumed
        self._shells = shells
        self._report = report
        self._pending: set[tuple[str, str, str]] = set()
        self._stalled_since: float | None = None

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
            listed = format_list(names, most=_MAX_NAMES)
            self._report(Note(text=f"Pacemaker is {_VERBS[task]} {listed} on {self._assumed.own_name(node)}."))

    async def blocked_shutdowns(self, sample: Sample) -> list[Deviation]:
        """Return the shutdowns that make no progress, and for which a simulation finds no further action."""
        is_stopping = any(node.shutting_down for node in sample.state.members)
        is_busy = sample.cib.history.has_pending_operations or bool(sample.state.pending_fencing)
        if not is_stopping or is_busy:
            self._stalled_since = None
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
            return []
        return [
            Deviation(DeviationKind.SHUTDOWN_BLOCKED, resources[0], (self._assumed.own_name(node),))
            for node, resources in simulation.blocked_shutdowns.items()
        ]
