"""The interfaces of the machine that runs corotui, if that is a node."""

import sys
from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.cluster.model import Node
from corotui.ssh.local import LocalShell
from corotui.stack.facts.addresses import parse_interfaces
from corotui.stack.facts.gather import gather_facts
from corotui.stack.facts.model import Address, Interface
from tests.support.facts_builder import facts
from tests.support.fake_shell import FakeShell, local_processes

if sys.platform != "linux":
    pytest.skip("netifaces is installed only on Linux", allow_module_level=True)

import netifaces

from corotui.stack.facts.local_interfaces import with_local_interfaces

AF_INET6 = netifaces.InterfaceType.AF_INET6


@pytest.mark.slow  # needs ip
async def test_local_node_keeps_its_interfaces_and_gains_those_of_netifaces(monkeypatch: pytest.MonkeyPatch) -> None:
    collected = await gather_facts(FakeShell(local_processes()))
    monkeypatch.setattr(netifaces, "interfaces", lambda: ["only0", "lo"])
    both = {"lo": [{"addr": "127.0.0.1", "mask": "255.0.0.0"}], "only0": [{"addr": "10.9.9.9", "netmask": "255.0.0.0"}]}
    monkeypatch.setattr(netifaces, "ifaddresses", lambda name: {netifaces.InterfaceType.AF_INET: both[name]})
    facts = await gather_facts(LocalShell(Node("here", "localhost", local=True), uses_sudo=False))
    by_name = {nic.name: nic for nic in facts.interfaces}
    assert by_name["lo"] == next(nic for nic in collected.interfaces if nic.name == "lo")
    assert by_name["only0"] == Interface("only0", addresses=(Address(ip_address("10.9.9.9"), 8, "global"),))


IP_OUTPUT = """\
2: eth0: <BROADCAST,UP,LOWER_UP> mtu 1500 state UP
2: eth0    inet 10.0.0.1/24 scope global eth0
2: eth0    inet 10.0.0.50/24 scope global secondary eth0:vip
"""


def report(monkeypatch, addresses):
    family = netifaces.InterfaceType.AF_INET
    monkeypatch.setattr(netifaces, "interfaces", lambda: list(addresses))
    monkeypatch.setattr(
        netifaces, "ifaddresses", lambda name: {family: [{"addr": addresses[name], "mask": "255.255.255.0"}]}
    )


@pytest.mark.parametrize(
    "reported",
    [{"eth0:vip": "10.0.0.50", "eth0": "10.0.0.1"}, {"eth0": "10.0.0.1", "vip": "10.0.0.50"}, {"eth0": "10.0.0.1"}, {}],
)
def test_what_ip_has_read_is_unchanged_by_labels_and_omissions(reported, monkeypatch):
    report(monkeypatch, reported)
    collected = facts("node1", *parse_interfaces(IP_OUTPUT)[0])
    assert with_local_interfaces(collected) == collected


def test_labelled_address_joins_its_interface_if_ip_is_missing(monkeypatch):
    report(monkeypatch, {"eth0:vip": "10.0.0.50", "eth0": "10.0.0.1"})
    (eth0,) = with_local_interfaces(replace(facts(), interfaces=())).interfaces
    assert [(str(address.ip), address.label) for address in eth0.addresses] == [
        ("10.0.0.1", ""),
        ("10.0.0.50", "eth0:vip"),
    ]


@pytest.mark.parametrize(("mask", "prefix"), [("ffff:ffff:ffff:ffff::", 64), ("ffff:ffff::/32", 32), ("", 128)])
def test_ipv6_masks_of_both_netifaces_versions_are_parsed(
    mask: str, prefix: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    six = {AF_INET6: [{"addr": "fd00::1", "mask": mask}]}
    monkeypatch.setattr(netifaces, "interfaces", lambda: ["x0"])
    monkeypatch.setattr(netifaces, "ifaddresses", lambda name: six)
    ((only,),) = [one.addresses for one in with_local_interfaces(replace(facts(), interfaces=())).interfaces]
    assert (str(only.ip), only.prefix) == ("fd00::1", prefix)
