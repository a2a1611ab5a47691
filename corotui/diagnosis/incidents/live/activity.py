"""Adds to token losses and timeouts what their machines were doing."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace

from corotui.diagnosis.incidents.background import waiting_periods
from corotui.diagnosis.incidents.model import Incident, IncidentReport, LoggedChangeKind, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.monitor.stability.activity import read_activity
from corotui.monitor.stability.observation import Observation, ObservationKind
from corotui.past.index import EventIndex
from corotui.past.periods import Period
from corotui.past.ring.model import RingReading
from corotui.past.tolerances import USUAL_TIMEOUT
from corotui.ssh.fanout import Shells

ReadReadings = Callable[[Period], Sequence[RingReading]]
"""Returns what monitoring has kept about a stall."""
_MAX_NODES = 3
_MAX_INCIDENTS = 5
_WITHOUT_GAP = (TriggerKind.NETWORK, TriggerKind.NIC_DOWN, TriggerKind.NIC_HANG)
_STALLS = (
    *_WITHOUT_GAP,
    *(TriggerKind.PAUSE, TriggerKind.PAUSE_OR_NETWORK, TriggerKind.KERNEL_LOCKUP, TriggerKind.OUT_OF_MEMORY),
    *(TriggerKind.SILENT, TriggerKind.UNREACHABLE, TriggerKind.UNKNOWN),
)


async def with_activity(
    shells: Shells, index: EventIndex, report: IncidentReport, incidents: Sequence[Incident], readings: ReadReadings
) -> IncidentReport:
    """Return the report with the activity for the first incidents that have a stall."""
    readable = [logs.node for logs in report.nodes if logs.sources]

    async def complete(incident: Incident, stalls: dict[str, Period]) -> Incident:
        has_gap = incident.trigger.kind in _STALLS and incident.trigger.kind not in _WITHOUT_GAP
        queries = [
            read_activity(
                shells, node, stall, readings(stall), ahead=index.clocks.at(node, stall.since), has_gap=has_gap
            )
            for node, stall in stalls.items()
        ]
        named = {(item.node, item.subject) for item in incident.changes if item.kind is LoggedChangeKind.JOB}
        found = [item for items in await asyncio.gather(*queries) for item in items]
        found = [
            item for item in found if item.kind is not ObservationKind.JOB or (item.node, item.subject) not in named
        ]
        if not incident.trigger.node:
            found = [item for item in found if not _is_idle_gap(item, stalls[item.node])]
        return replace(incident, activity=tuple(found))

    stalled = [(item, stalls) for item in incidents if (stalls := _stalls(index, item, readable))]
    return report.updated(await asyncio.gather(*(complete(*pair) for pair in stalled[:_MAX_INCIDENTS])))


def _is_idle_gap(item: Observation, stall: Period) -> bool:
    """A node that logged the loss in time was not frozen."""
    return item.kind is ObservationKind.JOURNAL_GAP and item.at + (item.seconds or 0.0) < stall.until + 1


def _stalls(index: EventIndex, incident: Incident, readable: Sequence[str]) -> dict[str, Period]:
    """Return when each of the suspect nodes stalled, by the common clock."""
    trigger = incident.trigger
    stalls = {}
    for node, (since, until) in waiting_periods(index, incident).items():
        ahead = index.clocks.at(node, trigger.at)
        stalls[node] = Period(since - ahead, until - ahead)
    losses = [event for entry in incident.timeline for event in entry.events if event.kind is LogKind.TOKEN_LOST]
    if trigger.kind is TriggerKind.PAUSE and trigger.seconds:
        stalls[trigger.node] = Period(trigger.at, trigger.at + trigger.seconds)
    elif trigger.kind in _STALLS and losses:
        stall = Period(losses[0].at - (losses[0].seconds or USUAL_TIMEOUT), losses[0].at)
        stalls = dict.fromkeys([trigger.node] if trigger.node else readable, stall)
    return {node: stalls[node] for node in [node for node in stalls if node in readable][:_MAX_NODES]}
