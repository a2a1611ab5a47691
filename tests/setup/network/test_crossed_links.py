"""Links whose packets arrive on the interface of another link."""

from dataclasses import replace

import pytest

from corotui.conf.document import parse
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observe import NodeResult
from tests.support.facts_builder import facts, interface
from tests.support.simulated_probe import simulate

FIRST, SECOND, ROUTER = "02:00:00:00:00:01", "02:00:00:00:00:02", "02:00:00:00:00:99"


@pytest.mark.parametrize(
    ("own", "seen", "crossed"),
    [
        pytest.param((FIRST, SECOND), (FIRST, SECOND), [], id="straight"),
        pytest.param((FIRST, SECOND), (SECOND, FIRST), [(0, 1)], id="swapped"),
        pytest.param((FIRST, SECOND), (FIRST, FIRST), [(1,)], id="one-switch"),
        pytest.param((FIRST, FIRST), (FIRST, FIRST), [], id="vlan"),
        pytest.param((FIRST, SECOND), (ROUTER, ROUTER), [], id="proxy-arp"),
    ],
)
def test_link_is_crossed_if_a_peer_reaches_it_through_another_interface(own, seen, crossed) -> None:
    result = NodeResult()
    result.take("arp a damaged line")
    for link, mac in enumerate(seen):
        result.take(f"arp 10.{link}.0.1        0x1         0x2         {mac}     *        eth{link}")
    observations = replace(simulate(3, links=2), neighbors=dict.fromkeys(("node2", "node3"), result.neighbors))
    interfaces = [replace(interface(f"eth{link}", f"10.{link}.0.1/24"), mac=mac) for link, mac in enumerate(own)]
    report = report_probe(observations, parse(b""), ["node1", "node2", "node3"], {"node1": facts("node1", *interfaces)})
    assert [(item.code, item.node, item.links) for item in report.degradations] == [
        ("links-crossed", "node1", links) for links in crossed
    ]
