"""The commands that fix Pacemaker findings, for the management tool that the cluster uses. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.cluster.commands import command
from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.status import MAINTENANCE_OFF, Pacemaker

_COMMANDS: Mapping[PacemakerChange, Mapping[str, str]] = {
    PacemakerChange.END_MAINTENANCE: {
        "pcs": "pcs property set maintenance-mode=false",
        "crm": "crm maintenance off",
        "": MAINTENANCE_OFF,
    },
    PacemakerChange.END_NODE_MAINTENANCE: {
        "pcs": "pcs node unmaintenance",
        "crm": "crm node ready",
        "": "crm_attribute -n maintenance -D -N",
    },
    PacemakerChange.END_STANDBY: {"pcs": "pcs node unstandby", "crm": "crm node online", "": "crm_standby -D -N"},
    PacemakerChange.CLEAN_UP: {"pcs": "pcs resource cleanup", "crm": "crm resource cleanup", "": "crm_resource -C -r"},
    PacemakerChange.CLEAR_BANS: {"pcs": "pcs resource clear", "crm": "crm resource clear", "": "crm_resource -U -r"},
    PacemakerChange.ENABLE_RESOURCES: {
        "pcs": "pcs property set stop-all-resources=false",
        "crm": "crm configure property stop-all-resources=false",
        "": "crm_attribute -n stop-all-resources -D",
    },
}
"""The command for each change, by management tool: pcs, crm, or "" for Pacemaker's own tools."""


def command_remedy(title: str, change: PacemakerChange, state: Pacemaker, subject: str = "") -> Remedy:
    """Return a remedy that runs the cluster's own management tool on the queried node."""
    line = _COMMANDS[change][state.tool]
    if subject:
        line = f"{line} {command(subject)}"
    return Remedy(title, state.asked, (line,), pacemaker_change=change, pacemaker_subject=subject)


def cleanup_remedy(state: Pacemaker, resource: Resource, *, may_fail_again: bool) -> Remedy:
    """Return a remedy that clears a resource's failures, or manual steps if their cause must be fixed first.

    A simulation assumes that every action succeeds, so it cannot show the harm of a retry that fails again.
    """
    retry = command_remedy(f"clear the failures of {resource.name}", PacemakerChange.CLEAN_UP, state, resource.name)
    if not may_fail_again and not resource.blocked:
        return retry
    manual = f"Fix the cause first, then run `{retry.commands[0]}` on {state.asked}."
    if resource.blocked:
        manual += " A cleanup alone only hides the failure, which will happen again."
    elif resource.nodes and not resource.failed and not resource.is_fence_device:
        manual += " Otherwise Pacemaker may stop the running service to try a node that is still broken."
    return Remedy(f"remove the cause, then let Pacemaker retry {resource.name}", manual=manual)
