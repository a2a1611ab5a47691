"""The commands that fix Pacemaker findings, for the management tool that the cluster uses. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.cluster.commands import command
from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.ring.pacemaker import MAINTENANCE_OFF, Pacemaker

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
