"""When the doctor offers to declare nodes dead, and which fence devices can show that a node is off."""

from dataclasses import replace

import pytest

from corotui.diagnosis.doctor.checks.dead_nodes import awaited_nodes
from corotui.stack.pacemaker.cib_xml import CibCopy
from tests.support.cibs import cib, device, edited
from tests.support.database_scene import Scene


@pytest.mark.parametrize(("managers", "awaited"), [((), ["node2", "node3"]), (("proxmox",), [])])
async def test_no_node_is_declared_dead_on_proxmox(
    monkeypatch: pytest.MonkeyPatch, managers: tuple[str, ...], awaited: list[str]
) -> None:
    scene = Scene(monkeypatch)
    scene.nodes["node1"].alone()
    scene.status = edited(scene.status, "summary/current_dc", with_quorum="false")
    for name in ("node2", "node3"):
        scene.take_offline(name, unclean="true")
        scene.lose(name)
    await scene.guidance()
    context = scene.found.case.context
    nodes = tuple(replace(node, facts=replace(node.facts, managers=managers)) for node in context.nodes)
    assert awaited_nodes(replace(context, nodes=nodes)) == awaited


@pytest.mark.parametrize(
    ("agent", "meta", "switches_power"),
    [
        ("fence_ipmilan", {}, True),
        ("fence_ipmilan", {"provides": "unfencing"}, False),
        ("fence_sbd", {}, False),
        ("fence_watchdog", {}, False),
        ("fence_kdump", {}, False),
        ("fence_scsi", {}, False),
        ("fence_mpath", {}, False),
        ("fence_brocade", {}, False),
        ("fence_ifmib", {}, False),
    ],
)
def test_only_a_power_switch_counts_as_a_power_device(agent: str, meta: dict[str, str], switches_power: bool) -> None:
    (found,) = CibCopy(cib("", devices=device("fence", agent, **meta)).encode()).config.devices
    assert found.switches_power == switches_power
