"""Decides whether the other nodes have failed to take over a node's services, while Pacemaker is busy. Pure."""

from collections.abc import Collection, Mapping, Sequence

from corotui.engine.predict.assumptions import Instance
from corotui.engine.predict.sample import Sample
from corotui.stack.pacemaker.graph import Action
from corotui.stack.pacemaker.services import PacemakerService, ServiceState
from corotui.stack.pacemaker.values import INFINITY

_LOOP = 2
"""The number of new failures of one instance that count as a loop. The first retry often succeeds."""


def stuck_services(
    sample: Sample, moved: Collection[str], known: Mapping[Instance, int], actions: Sequence[Action] | None = None
) -> list[str]:
    """Return the `moved` services that are down, if each fails in a loop or was given up by Pacemaker.

    Return none while any of them is still moving, because the node's return would make Pacemaker switch back.
    `known` are earlier fail counts. `actions` are Pacemaker's next actions, or None if they are unknown.
    """
    stuck = []
    for service in sample.state.services:
        if service.name not in moved or service.state is ServiceState.DISABLED:
            continue
        # Pacemaker lists an instance as promoted while its promotion or demotion is running.
        if service.is_working and not any(resource.transitions for resource in service.resources):
            continue
        if _fails_in_loop(service, sample, known) or _is_given_up(service, actions):
            stuck.append(service.name)
        else:
            return []
    return stuck


def _fails_in_loop(service: PacemakerService, sample: Sample, known: Mapping[Instance, int]) -> bool:
    for resource in (*service.resources, *service.implicit):
        for node, count in sample.cib.config.fail_counts.get(resource.name, {}).items():
            # A single failed start sets the count to INFINITY, and Pacemaker then tries another node.
            if count < INFINITY and count - known.get((resource.name, node), 0) >= _LOOP:
                return True
    return False


def _is_given_up(service: PacemakerService, actions: Sequence[Action] | None) -> bool:
    if actions is None:
        return False
    planned = {action.resource for action in actions}
    return not any(part.transitions or part.name in planned for part in (*service.resources, *service.implicit))
