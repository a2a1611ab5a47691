"""Finds the resources whose death Pacemaker would not notice. Pure."""

from __future__ import annotations

from corotui.pacemaker.cib import Cib
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.resource_config import systemd_unit
from corotui.pacemaker.services import is_connection


def is_unwatched(resource: Resource, cib: Cib) -> bool:
    """True if Pacemaker would not notice that the resource has died, and the doctor can check that.

    The monitor action of a clone's agent often sets node attributes, such as promotion scores, so it is never run.
    """
    config = cib.resources.get(resource.name)
    if config is None or resource.state != "running" or is_connection(resource):
        return False
    can_check = bool(systemd_unit(resource.agent)) or (
        resource.agent.startswith(("ocf:", "lsb:")) and not resource.is_clone
    )
    return can_check and not (config.is_monitored and resource.managed)
