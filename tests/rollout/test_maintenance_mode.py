"""Maintenance mode during a restart ends only after every node has rejoined."""

from __future__ import annotations

from pathlib import Path

import pytest

from corotui.rollout.execute import resources
from corotui.rollout.model import RolloutStatus, ServiceRequest
from corotui.rollout.node import service
from corotui.rollout.plan.services import plan_service_change
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import CLUSTER, CONF, FACTS

STATUS = Path(__file__).parents[1] / "fixtures" / "pacemaker" / "healthy.xml"

# After its corosync restarts, a node is lost until the file `found` exists. The other nodes still report it as online.
CRM_MON = """
[ -e {root}/found ] || ! grep -qs "restart corosync" {root}/systemctl.log || exit 102
[ "$1" = -1 ] && exec echo "  * Node {name}: online:"
[ ! -e {mode} ] || managed=false
sed "s/managed=\\"true\\"/managed=\\"${{managed-true}}\\"/" {status}
"""


async def test_maintenance_mode_stays_set_while_node_is_missing(
    running: Machines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "START_LIMIT", 1.0)
    monkeypatch.setattr(resources, "BACK_LIMIT", 0.0)
    mode = tmp_path / "maintenance"
    for name, machine in running.items():
        machine.install("crm_mon", CRM_MON.format(root=machine.root, name=name, mode=mode, status=STATUS))
        machine.install("crm_attribute", f'case "$*" in *"-v true") touch {mode} ;; *-D) rm {mode} ;; esac')
        machine.install("crm_node", f"echo {name}")
        await machine.start_pacemaker()
    request = ServiceRequest("restart", ("node1",))
    plan = await plan_service_change(Shells(running), CLUSTER, CONF, FACTS, request)
    assert plan.kept_resources == ("db",)
    outcome = await running.apply(plan)
    assert outcome.status is RolloutStatus.FAILED
    assert "node1" in outcome.what.partition("maintenance mode")[2]
    assert mode.exists()
    running["node1"].write("found")
    assert (await running.recover()).status is RolloutStatus.DONE
    assert not mode.exists()
