"""The probe sends as corosync's transports do."""

from dataclasses import replace

import pytest

from corotui.conf.document import parse
from corotui.conf.version import Version
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observe import observe
from corotui.setup.network.probing.transport import LinkTransport, configured_transport
from corotui.ssh.fanout import Shells
from tests.support.probe_nodes import NodeWithTools, loopback_path
from tests.support.simulated_probe import simulate
from tests.support.states import NAMES


@pytest.mark.parametrize(
    ("transport", "interface", "ip_version", "expected"),
    [
        ("udpu", "", 4, LinkTransport("udpu")),
        ("udp", "", 4, LinkTransport("udp", "239.192.6.32")),  # as corosync 3.1.9 reports it for this name
        ("udp", "", 6, LinkTransport("udp", "ff15::61a")),
        ("udp", "mcastaddr: 239.1.2.3\nttl: 4", 4, LinkTransport("udp", "239.1.2.3", 4)),
        ("udp", "broadcast: yes", 4, LinkTransport("udp", "255.255.255.255")),
        ("knet", "knet_transport: sctp", 4, LinkTransport("sctp")),
    ],
)
def test_transport_is_read_from_the_file(transport, interface, ip_version, expected):
    text = f"totem {{\ncluster_name: lead\ntransport: {transport}\ninterface {{\nlinknumber: 0\n{interface}\n}}\n}}\n"
    release = Version(3, 1, 9)
    assert configured_transport(parse(text.encode()).cmap(release), release, 0, ip_version) == expected


async def test_python_and_perl_exchange_multicast_on_loopback(tmp_path):
    path = replace(loopback_path("127.0.0.2", "127.0.0.3"), transport=LinkTransport("udp", "239.192.6.32"))
    nodes = {name: NodeWithTools(tmp_path / name, tool) for name, tool in (("node1", "python3"), ("node2", "perl"))}
    seen = await observe(Shells(nodes), [path])
    assert [(pair.multicast, pair.arrived > 0) for pair in seen.pairs] == [(True, True)] * 2


def report_with(seen, is_affected, **changes):
    pairs = tuple(replace(pair, **changes) if is_affected(pair) else pair for pair in seen.pairs)
    return report_probe(replace(seen, pairs=pairs), parse(b""), NAMES, {})


def test_missing_multicast_blocks_although_unicast_arrives():
    report = report_with(simulate(3), lambda pair: pair.receiver == "node2", multicast=False)
    assert [(finding.code, finding.node) for finding in report.blockers] == [("multicast-blocked", "node2")]


def test_dead_link_blocks_although_another_link_works():
    report = report_with(simulate(3, links=2), lambda pair: pair.link == 1, arrived=0, milliseconds=None)
    assert [finding.code for finding in report.blockers] == ["udp-blocked"]


@pytest.mark.parametrize("change", [{"probed_port": 5406}, {"transport": LinkTransport("sctp")}])
def test_probe_that_sends_differently_neither_verifies_nor_blocks(change):
    seen = simulate(3)
    seen = replace(seen, paths=(replace(seen.paths[0], **change),))
    report = report_with(seen, lambda pair: True, arrived=0, milliseconds=None)
    assert report.causes
    assert (report.blockers, report.tested_links) == ((), frozenset())
