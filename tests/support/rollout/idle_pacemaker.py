"""A Pacemaker for fake machines that runs db on node1, and never has anything to do.

Fake machines run the scripts that stop, start and remove Pacemaker's nodes, which the simulated cluster replaces.
Use the simulated cluster for anything that depends on the scheduler.
"""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.changes.config.execute import halting
from corotui.engine import step_effect
from corotui.engine.nodes import service
from corotui.engine.observe import history_check, settling
from corotui.engine.predict import prediction
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.simulation import Simulation
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from tests.support.rollout.fixtures import Machines

_STATUS = Path(__file__).parents[2] / "fixtures" / "pacemaker" / "healthy.xml"

_CRM_MON = """
[ "$1" = -1 ] && exec echo "  * Node {name}: online:"
edits=
[ ! -e {mode} ] || edits='s/managed="true"/managed="false"/; s/maintenance-mode="false"/maintenance-mode="true"/'
for node in node1 node2 node3; do
  [ -e {root}/../$node/proc/8 ] || edits="/<node name=.$node. /s/online=.true./online=\\"false\\"/; $edits"
done
sed "$edits" {status}
"""
_CIB = b'<cib><configuration/><status><node_state uname="node1" join="member"/></status></cib>'


def running_on(*nodes: str, promoted: tuple[str, ...] = ()) -> Pacemaker:
    """Return a state in which the resource db runs on these nodes."""
    return Pacemaker(PacemakerStatus.KNOWN, quorate=True, resources=(Resource("db", nodes=nodes, promoted=promoted),))


async def _simulate(_shell: Shell, cib: CibCopy, _scenario: Scenario) -> Simulation:
    return Simulation((), running_on("node1"), running_on("node1"), cib)


async def start_idle_pacemaker(machines: Machines, folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Run Pacemaker on all machines. Return the file that exists while maintenance mode is on."""
    mode = folder / "maintenance"
    monkeypatch.setattr(service, "START_LIMIT", 1.0)
    monkeypatch.setattr(halting, "QUIET_LIMIT", 0.0)
    monkeypatch.setattr(settling, "IDLE_LIMIT", 0.0)
    for module in (prediction, step_effect, history_check):
        monkeypatch.setattr(module, "fetch_cib", AsyncMock(return_value=CibCopy(_CIB)))
    for module in (prediction, step_effect):
        monkeypatch.setattr(module, "simulate", _simulate)
    for name, machine in machines.items():
        machine.install("crm_mon", _CRM_MON.format(root=machine.root, name=name, mode=mode, status=_STATUS))
        machine.install("crm_attribute", f'case "$*" in *"-v true") touch {mode} ;; *-D) rm -f {mode} ;; esac')
        machine.install("crm_node", f"echo {name}")
        await machine.start_pacemaker()
    machines.clear_logs()
    return mode
