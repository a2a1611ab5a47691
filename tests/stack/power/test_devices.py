"""The fence devices of a CIB, and their host maps."""

import pytest

from corotui.stack.power.devices import draft_device


@pytest.mark.parametrize(
    ("host_map", "plugs"),
    [
        ("node1:1;node2=2,3 node3:4;", {"node1": "1", "node2": "2,3", "node3": "4"}),
        (r"node1:my\ vm\:1;node2:a\;b", {"node1": "my vm:1", "node2": "a;b"}),
        (r"node1:my\ node2\=x", {"node1": "my node2=x"}),
        ("node1:vm:101", {"vm": "101"}),
        ("node1: 1;node2;:3", {"node1": ""}),
    ],
)
def test_targets_and_plugs_come_from_the_same_reading_of_the_host_map(host_map: str, plugs: dict[str, str]) -> None:
    settings = draft_device("pdu", "fence_pdu", {"pcmk_host_map": host_map}, {}).settings
    assert {node: settings.plug_of(node) for node in settings.config.hosts} == plugs


@pytest.mark.parametrize("plug", ["my vm", "vm:101", "a=b", "a;b"])
def test_plug_survives_the_host_map(plug: str) -> None:
    settings = draft_device("pdu", "fence_pdu", {}, {"node1": plug}).settings
    assert (settings.config.hosts, settings.plug_of("node1")) == (("node1",), plug)
