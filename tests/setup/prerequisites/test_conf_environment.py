"""Checks of corosync.conf that use node facts."""

from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.conf.check import check
from corotui.conf.document import names_to_resolve, parse
from corotui.setup.prerequisites.corosync import conf_environment
from corotui.stack.facts.model import Address, Interface
from tests.support.conf_environment import CONF, facts


def test_names_to_resolve_come_from_nodelist() -> None:
    assert names_to_resolve(parse(CONF)) == ("a", "elsewhere")


def test_conf_check_uses_cloud_provider_name_resolution_addresses_and_latency_of_nodes() -> None:
    known = [
        facts("a", "10.0.0.1", {"a": ("127.0.1.1",), "elsewhere": ("10.0.0.3",)}, "ec2"),
        facts("b", "10.0.0.9", {"a": ("10.0.0.1",), "elsewhere": ()}, "ec2"),
    ]
    found = check(parse(CONF), environment=conf_environment(known, latency_ms=500.0))
    messages = {diagnostic.code: diagnostic.message for diagnostic in found if diagnostic.severity != "info"}
    expected_values = {
        "multicast-cloud": {"udp"},
        "token-cloud": {"3000"},
        "token-latency": {"3650", "500"},
        "address-loopback": {"a", "loopback"},
        "address-elsewhere": {"b", "10.0.0.2"},
        "node-address": {"elsewhere", "b"},
    }
    for code, values in expected_values.items():
        assert values <= {word.strip("`'\"().,:;") for word in messages[code].split()}, code


@pytest.mark.parametrize(("name", "address"), [("lo", "10.255.0.2"), ("eth1", "169.254.7.2")])
def test_loopback_interface_address_or_link_local_address_counts_as_present_on_node(name: str, address: str) -> None:
    """Routed hosts have their address on `lo`, and direct connections often use 169.254.0.0/16."""
    extra = Interface(name, loopback=name == "lo", addresses=(Address(ip_address(address), 32),))
    known = facts("b", "192.0.2.2", {})
    known = replace(known, interfaces=(*known.interfaces, extra))
    text = CONF.replace(b"10.0.0.2", address.encode())
    codes = {diagnostic.code for diagnostic in check(parse(text), environment=conf_environment([known]))}
    assert "address-elsewhere" not in codes
