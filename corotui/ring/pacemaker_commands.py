"""The commands that fix Pacemaker findings, for the management tool that the cluster uses. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.cluster.commands import command
from corotui.cluster.finding import Remedy
from corotui.ring.pacemaker import MAINTENANCE_OFF, Pacemaker

_COMMANDS: Mapping[str, Mapping[str, str]] = {
    "end maintenance": {
        "pcs": "pcs property set maintenance-mode=false",
        "crm": "crm maintenance off",
        "": MAINTENANCE_OFF,
    },
    "end node maintenance": {
        "pcs": "pcs node unmaintenance",
        "crm": "crm node ready",
        "": "crm_attribute -n maintenance -D -N",
    },
    "end standby": {"pcs": "pcs node unstandby", "crm": "crm node online", "": "crm_standby -D -N"},
    "clean up": {"pcs": "pcs resource cleanup", "crm": "crm resource cleanup", "": "crm_resource -C -r"},
    "enable all resources": {
        "pcs": "pcs property set stop-all-resources=false",
        "crm": "crm configure property stop-all-resources=false",
        "": "crm_attribute -n stop-all-resources -D",
    },
}
"""The command for each purpose, by management tool: pcs, crm, or "" for Pacemaker's own tools."""


def command_remedy(title: str, kind: str, state: Pacemaker, *names: str) -> Remedy:
    """Return a remedy that runs the cluster's own management tool on the queried node."""
    line = _COMMANDS[kind][state.tool]
    if names:
        line = f"{line} {command(*names)}"
    return Remedy(title, state.asked, (line,))
