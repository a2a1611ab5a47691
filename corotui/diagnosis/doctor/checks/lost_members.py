"""Finds the lost members of Galera that may have writes which the running members lack."""

from collections.abc import Iterator

from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.past.ring.model import DisturbanceKind
from corotui.stack.pacemaker.bootstrap import members_of
from corotui.stack.pacemaker.resource import Resource


def uncompared_members(context: DiagnosisContext, view: PacemakerView) -> Iterator[tuple[Resource, str, str]]:
    """Yield the resource, the node and its name in Pacemaker for each such member without a hold.

    Galera replicates synchronously, so a member that has run since before the loss has all writes of the lost one.
    Otherwise the members may have been started without it. While none runs, the agent waits for it and compares.
    """
    offline = {node.name for node in view.state.members if not node.online}
    for resource in view.state.service_resources:
        if not resource.has_members or not resource.promoted:
            continue
        members = members_of(view.cib.config(resource.name).parameters)
        unprobed = {
            item.node for item in view.cib.locations if not item.is_probed and resource in view.members(item.resource)
        }
        started = [resource.changes[name] for name in resource.promoted if name in resource.changes]
        for node in context.nodes:
            name = view.cib.node_names.get(context.node_ids.get(node.name, 0), node.name)
            if node.reachable or name not in offline or name in unprobed or (members and name not in members):
                continue
            if not any(at < _departure(context, node.name) for at in started):
                yield resource, node.name, name


def _departure(context: DiagnosisContext, node: str) -> float:
    """Return when the node left, as the other nodes have logged it, or 0 if the recent logs do not show that."""
    past = context.ring.stability.past.disturbances if context.ring.stability else ()
    return max((item.at for item in past if item.kind is DisturbanceKind.ABSENCE and node in item.nodes), default=0.0)
