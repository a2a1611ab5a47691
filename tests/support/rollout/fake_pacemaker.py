"""A scripted Pacemaker for fake machines. The tests on practice nodes run the real scheduler."""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path

import pytest

from corotui.errors import WorkError
from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.graph import Action
from corotui.pacemaker.resource import Resource
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.simulation import Simulation
from corotui.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.rollout.execute import halting, maintenance, settling, verification
from corotui.rollout.node import service
from corotui.rollout.plan import prediction
from corotui.ssh.shell import Shell
from tests.support.rollout.fixtures import Machines

STATUS = Path(__file__).parents[2] / "fixtures" / "pacemaker" / "healthy.xml"

# While the file `lost` exists, the node does not respond after a restart. The other nodes still report it as online.
_CRM_MON = """
[ ! -e {root}/lost ] || ! grep -qs "restart corosync" {root}/systemctl.log || exit 102
[ "$1" = -1 ] && exec echo "  * Node {name}: online:"
edits=
[ ! -e {mode} ] || edits='s/managed="true"/managed="false"/; s/maintenance-mode="false"/maintenance-mode="true"/'
for node in node1 node2 node3; do
  [ -e {root}/../$node/proc/8 ] || edits="/<node name=.$node. /s/online=.true./online=\\"false\\"/; $edits"
done
sed "$edits" {status}
"""
_CIB = """<cib><configuration><constraints><expression attribute="pingd"/></constraints></configuration><status>
<node_state uname="node1" join="member"><transient_attributes><instance_attributes>{attributes}</instance_attributes>
</transient_attributes><lrm_resource id="db"><lrm_rsc_op operation="start" call-id="{call}"/></lrm_resource>
</node_state></status></cib>"""


def running_on(*nodes: str, promoted: tuple[str, ...] = ()) -> Pacemaker:
    """Return a state in which the resource db runs on these nodes."""
    return Pacemaker(PacemakerStatus.KNOWN, quorate=True, resources=(Resource("db", nodes=nodes, promoted=promoted),))


@dataclass
class FakePacemaker:
    """The answers of `fetch_cib` and `simulate`, which a test changes while a rollout runs."""

    mode: Path
    """The file that exists while maintenance mode is on."""
    node: str = "node1"
    has_attribute: bool = True
    last_start: int = 1
    unprobed: tuple[str, ...] = ()
    actions: tuple[Action, ...] = ()
    """What the end of maintenance mode would do."""
    is_broken: bool = False
    scenarios: list[Scenario] = field(default_factory=list)

    async def fetch_cib(self, _: Shell, *, live_only: bool = False) -> CibCopy:
        attributes = '<nvpair name="pingd" value="1000"/>' if self.has_attribute else ""
        return CibCopy(_CIB.format(attributes=attributes, call=self.last_start).encode())

    async def simulate(self, _: Shell, cib: CibCopy, scenario: Scenario) -> Simulation:
        if self.is_broken:
            raise WorkError("crm_simulate failed")
        self.scenarios.append(scenario)
        actions = self.actions if scenario.ends_maintenance else ()
        return Simulation(actions, running_on(self.node), running_on(self.node), cib, self.unprobed)


async def start_fake_pacemaker(machines: Machines, folder: Path, monkeypatch: pytest.MonkeyPatch) -> FakePacemaker:
    """Run Pacemaker on all machines, and make every wait for it give up after one attempt."""
    fake = FakePacemaker(folder / "maintenance")
    monkeypatch.setattr(service, "START_LIMIT", 1.0)
    monkeypatch.setattr(maintenance, "BACK_LIMIT", 0.0)
    monkeypatch.setattr(halting, "QUIET_LIMIT", 0.0)
    monkeypatch.setattr(settling, "IDLE_LIMIT", 0.0)
    monkeypatch.setattr(settling, "ATTRIBUTE_LIMIT", 0.0)
    for module in (prediction, settling, verification):
        monkeypatch.setattr(module, "fetch_cib", fake.fetch_cib)
    for module in (prediction, settling):
        monkeypatch.setattr(module, "simulate", fake.simulate)
    for name, machine in machines.items():
        machine.install("crm_mon", _CRM_MON.format(root=machine.root, name=name, mode=fake.mode, status=STATUS))
        machine.install(
            "crm_attribute", f'case "$*" in *"-v true") touch {fake.mode} ;; *-D) rm -f {fake.mode} ;; esac'
        )
        machine.install("crm_node", f"echo {name}")
        await machine.start_pacemaker()
    machines.clear_logs()
    return fake
