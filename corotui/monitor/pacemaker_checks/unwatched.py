"""Finds the resources whose death Pacemaker would not notice. Pure."""

from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import systemd_unit
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.status import Pacemaker


def is_unwatched(resource: Resource, state: Pacemaker) -> bool:
    """True if Pacemaker shows the resource as running, and would not notice that it has died."""
    if resource.state != "running" or resource.orphaned or resource.is_implicit or is_connection(resource):
        return False
    if any(node.maintenance and node.name in resource.nodes for node in state.nodes):
        return True  # a clone counts as managed while one of its instances is
    return not (resource.is_monitored and resource.managed)


def can_check(resource: Resource) -> bool:
    """True if the doctor can check whether the resource is running.

    The monitor action of a clone's agent often sets node attributes, such as promotion scores, so it is never run.
    """
    if systemd_unit(resource.agent):
        return True
    return resource.agent.startswith(("ocf:", "lsb:")) and not resource.is_clone
