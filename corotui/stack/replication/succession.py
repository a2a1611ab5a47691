"""Decides what a promotion can lose while the nodes that may have newer data are missing. Pure."""

from collections.abc import Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.replication.stored import DataState, StoredData, data_status, recorded_primaries


@dataclass(frozen=True, slots=True)
class Sightings:
    """What corotui has seen of one resource. Nodes have their Pacemaker names."""

    primary: str = ""
    """The node that Pacemaker still lists as promoted."""
    recorded_primary: str = ""
    """The node of the last promotion in the history."""
    faults: Mapping[str, str] = frozendict()
    """For each standby whose replication was last seen broken, a clause that says how and when."""


def takeover_impact(
    resource: str, cib: Cib, stored: Sequence[StoredData], present: Sequence[str], seen: Sightings
) -> DataImpact:
    """Return the effect on the data if one of the present nodes is promoted without the others."""
    missing = [name for name in cib.node_names.values() if name not in present]
    last = seen.primary or last_primary(resource, cib, stored) or seen.recorded_primary
    survivors = format_list(present, most=4)
    if not last:
        reason = f"the last primary is unknown, and {format_list(missing, most=4)} may have newer writes"
    elif last in present and seen.recorded_primary in missing:
        reason = f"{last} was once the primary, but the last promotion in the history is on {seen.recorded_primary}"
    elif last in present:
        others = format_list(missing, most=4)
        reason = f"{last} was the last known primary, but it is unknown whether {others} took over after that"
    else:
        faults = [seen.faults.get(node) or _rejection(resource, cib, node) for node in present]
        if all(faults):
            reason = f"{last} was the last primary, and {format_list(faults, most=2)}"
            return DataImpact(resource, DataEffect.AT_RISK, reason)
        reason = f"{last} was the last primary, and it is unknown whether all of its writes have reached {survivors}"
    return DataImpact(resource, DataEffect.UNKNOWN, reason)


def last_primary(resource: str, cib: Cib, stored: Sequence[StoredData]) -> str:
    """Return the node that was the primary last, as far as the reachable nodes know, or ""."""
    known = [data for data in stored if data.database.resource == resource and data.state is not DataState.UNKNOWN]
    newest = max((data.lineage.timeline for data in known), default=0)
    primaries = [data.node for data in known if data.is_primary and data.lineage.timeline == newest]
    if len(primaries) == 1:
        return primaries[0]
    candidates = recorded_primaries(resource, cib)
    return candidates[0] if len(candidates) == 1 else ""


def _rejection(resource: str, cib: Cib, node: str) -> str:
    software = traits_of(cib.agents.get(resource, "")).software
    has_low_score = software is Software.PAF and (cib.promotion_score(resource, node) or 0) < 0
    if has_low_score or data_status(resource, cib, node) == "DISCONNECT":
        return f"its agent had found that {node} does not replicate"
    return ""
