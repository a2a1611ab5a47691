"""Tells from the state and the history what a cluster can lose if it continues without its missing nodes. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.phrasing import format_datetime, format_size
from corotui.monitor.events.kinds import DEPARTURES, RETURNS, EventKind
from corotui.monitor.model import RingEvent
from corotui.stack.pacemaker.agents import holds_data
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.replication.stored import StoredData
from corotui.stack.replication.succession import Sightings, takeover_impact


def data_at_stake(
    state: Pacemaker, cib: Cib, stored: Sequence[StoredData], history: Sequence[RingEvent]
) -> Iterator[DataImpact]:
    """Yield what each replicated service can lose if the online nodes continue alone."""
    present = [node.name for node in state.members if node.online]
    for resource in state.needed_resources:
        if not resource.needs_promotion or not holds_data(resource.agent, is_promotable=True):
            continue
        if not set(resource.serving).isdisjoint(present):
            continue  # the primary has survived
        seen = sightings(resource.name, history)
        lost_primaries = [node for node in resource.promoted if node not in present]
        if len(lost_primaries) == 1:
            seen = replace(seen, primary=lost_primaries[0])
        impact = takeover_impact(resource.name, cib, stored, present, seen)
        yield replace(impact, service=state.service_of(resource).name)


def data_without_state(cib: Cib) -> Iterator[DataImpact]:
    """Yield each replicated service as at stake, because nothing shows that its primary has survived."""
    for name, agent in cib.agents.items():
        if cib.promotable_clone(name) is not None and holds_data(agent, is_promotable=True):
            reason = "Pacemaker's state is unknown, so a missing node may have been the primary"
            yield DataImpact(name, DataEffect.UNKNOWN, reason, "Run `corotui doctor` to see why.")


def sightings(resource: str, history: Sequence[RingEvent]) -> Sightings:
    """Return what the history shows about a resource's primary and standbys."""
    primary = ""
    faults = {}
    for event in history:
        fields = event.fields
        if fields.resource != resource or event.node is None:
            continue
        if event.kind is EventKind.REPLICATION_BROKEN:
            lag = f" and {format_size(fields.lag_bytes)} behind" if fields.lag_bytes else ""
            faults[event.node] = f"{event.node} was {fields.replication}{lag} at {format_datetime(event.at)}"
        elif event.kind is EventKind.REPLICATION_RESTORED:
            faults.pop(event.node, None)
        elif event.kind is EventKind.RESOURCE_PROMOTED:
            faults.pop(event.node, None)
            primary = event.node
    return Sightings(recorded_primary=primary, faults=faults | _absences(history))


def _absences(history: Sequence[RingEvent]) -> dict[str, str]:
    """Return a clause for a node that has left a complete cluster, which has not been complete since."""
    gone: set[str] = set()
    absences: dict[str, str] = {}
    for event in history:
        nodes = event.fields.nodes or tuple(filter(None, [event.node]))
        if event.kind in RETURNS:
            gone.difference_update(nodes)
            if not gone:
                absences.clear()
        elif event.kind in DEPARTURES:
            # A failed SSH connection alone does not show that the node has missed anything.
            if event.kind is not EventKind.NODE_UNREACHABLE and gone.issubset(nodes):
                at = format_datetime(event.at)
                for node in nodes:
                    absences.setdefault(node, f"{node} left the cluster at {at} and was not seen to catch up")
            gone.update(nodes)
    return absences
