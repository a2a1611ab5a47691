"""The doctor does not offer a service's address as the new address of a node."""

import pytest

from corotui.cluster.finding import RollOut
from corotui.stack.pacemaker.resource_config import ResourceConfig
from tests.support.cibs import primitive
from tests.support.database_scene import Scene


async def offered_addresses(scene: Scene) -> set[str]:
    await scene.guidance()
    actions = [remedy.action for finding in scene.found.findings for remedy in finding.remedies]
    return {new.address for action in actions if isinstance(action, RollOut) for new in action.addresses}


def scene_with_new_address(monkeypatch: pytest.MonkeyPatch) -> Scene:
    scene = Scene(monkeypatch)
    scene.boot_without_daemons("node1", "copied")
    scene.nodes["node1"].change("facts", "addresses", "10.77.3.1/", "10.77.3.100/")
    return scene


@pytest.mark.parametrize(("virtual_ip", "offered"), [("10.77.3.100", set()), ("10.77.3.200", {"10.77.3.100"})])
async def test_address_of_a_pacemaker_resource_is_not_offered(
    monkeypatch: pytest.MonkeyPatch, virtual_ip: str, offered: set[str]
) -> None:
    scene = scene_with_new_address(monkeypatch)
    config = primitive("front", "ocf:heartbeat:IPaddr2", {"ip": virtual_ip})
    state = '<resource id="front" resource_agent="ocf:heartbeat:IPaddr2" role="Stopped" active="false" managed="true"/>'
    scene.recording["cib"] = scene.recording["cib"].replace("</resources>", f"{config}</resources>")
    scene.status = scene.status.replace("</resources>", f"{state}</resources>")
    assert await offered_addresses(scene) == offered


async def test_address_that_two_nodes_have_is_not_offered(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = scene_with_new_address(monkeypatch)
    scene.nodes["node2"].facts["addresses"] += "\n2: eth0    inet 10.77.3.100/24 scope global secondary eth0"
    assert await offered_addresses(scene) == set()


@pytest.mark.parametrize(
    ("config", "is_own"),
    [
        (ResourceConfig(parameters={"ip": "FD00:0::100"}), True),
        (ResourceConfig(other_parameters={"ipv6addr": "fd00::100"}), True),
        (ResourceConfig(parameters={"ip": "fd00::101"}), False),
        (ResourceConfig(parameters={"ip": "db.example"}), False),
        (ResourceConfig(), False),
    ],
)
def test_ipv6_address_of_a_resource_is_recognized_in_any_spelling(config: ResourceConfig, is_own: bool) -> None:
    assert config.has_address("fd00::100") is is_own
