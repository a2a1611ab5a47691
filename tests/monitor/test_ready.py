"""Checking and converting a cluster for corosync 3.2."""

from dataclasses import replace

import pytest

from corotui.conf.check import refusals
from corotui.conf.document import parse
from corotui.conf.summary import summarize
from corotui.conf.version import parse_version
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.make_ready import make_ready
from corotui.monitor.membership import merge_views
from corotui.monitor.ready import Need, ring_need
from tests.support.next_release import build, configurations
from tests.support.ring_outputs import node_view

NEEDS = dict.fromkeys(("knet-aes256-sha256", "knet-secauth-on"), Need.NOTHING)
NAMES = ("node1", "node2", "node3")


@pytest.mark.parametrize("name", configurations())
def test_required_conversion_is_detected_and_converted_conf_is_accepted(name: str) -> None:
    conf = configurations()[name]
    settings = summarize(conf, build("3.1.9")).cmap
    ring = merge_views([replace(node_view(node), settings=settings) for node in NAMES], ExpectedRing(NAMES))
    assert ring_need(ring) is NEEDS.get(name, Need.KNET if "ud" in name else Need.ENCRYPTION)
    ready = make_ready(parse(conf))
    assert make_ready(ready).data == ready.data
    assert ready.data == conf or b"crypto_cipher: aes256" in ready.data
    for release in (build("3.1.9"), parse_version("3.2.0")):
        assert refusals(ready, release) == []


def test_upgrade_to_corosync_3_is_required_for_1_4_and_requirement_is_none_if_settings_are_unknown() -> None:
    old = [replace(node_view(name), corosync_version="1.4.2") for name in NAMES]
    assert ring_need(merge_views(old, ExpectedRing(NAMES))) is Need.COROSYNC_3
    assert ring_need(merge_views([node_view(name) for name in NAMES], ExpectedRing(NAMES))) is None


def test_redundant_rings_convert_to_links_with_named_nodes() -> None:
    ring = "interface {{\nringnumber: {0}\nbindnetaddr: 10.7{0}.0.0\nmember {{\nmemberaddr: 10.7{0}.0.1\n}}\n}}\n"
    old = f"totem {{\nversion: 2\ntransport: udpu\nrrp_mode: passive\n{ring.format(0)}{ring.format(1)}}}\n".encode()
    ready = make_ready(parse(old), {"10.70.0.1": "node1"})
    assert refusals(ready, parse_version("3.2.0")) == []
    assert b"name: node1" in ready.data
