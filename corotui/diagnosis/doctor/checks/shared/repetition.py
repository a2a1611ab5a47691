"""What the checks of a node's repeated restarts have in common. Pure."""

from corotui.diagnosis.doctor.collect.context import DiagnosisContext


def disturbed_by_node(context: DiagnosisContext, node: str) -> tuple[str, ...]:
    """Return a node and all services, each of which may move or lose an instance when the node leaves."""
    names = [node]
    for state in filter(None, (other.pacemaker for other in context.nodes)):
        names += [service.name for service in state.services]
        names += [resource.name for resource in state.resources]
    return tuple(dict.fromkeys(names))
