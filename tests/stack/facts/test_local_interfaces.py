"""The interfaces of the machine that runs corotui, if that is a node."""

from __future__ import annotations

import sys
from dataclasses import replace

import pytest

from corotui.cluster.model import Node
from corotui.ssh.local import LocalShell
from corotui.stack.facts.gather import gather_facts
from corotui.stack.facts.model import Interface
from tests.support.facts_builder import facts
from tests.support.fake_shell import FakeShell, local_processes

if sys.platform != "linux":
    pytest.skip("netifaces is installed only on Linux", allow_module_level=True)

import netifaces

from corotui.stack.facts.local_interfaces import with_local_interfaces

AF_INET6 = netifaces.InterfaceType.AF_INET6


@pytest.mark.slow  # needs ip
async def test_local_node_uses_interfaces_from_netifaces(monkeypatch: pytest.MonkeyPatch) -> None:
    collected = await gather_facts(FakeShell(local_processes()))
    (lo,) = (nic for nic in collected.interfaces if nic.name == "lo")
    monkeypatch.setattr(netifaces, "interfaces", lambda: ["only0", "lo"])
    both = {"lo": [{"addr": "127.0.0.1", "mask": "255.0.0.0"}], "only0": [{"addr": "10.9.9.9", "netmask": "255.0.0.0"}]}
    monkeypatch.setattr(netifaces, "ifaddresses", lambda name: {netifaces.InterfaceType.AF_INET: both[name]})
    facts = await gather_facts(LocalShell(Node("here", "localhost", local=True), uses_sudo=False))
    assert facts.interfaces == (
        replace(lo, addresses=lo.addresses[:1]),
        Interface("only0", addresses=facts.interfaces[1].addresses),
    )
    assert [str(address.network) for address in facts.interfaces[1].addresses] == ["10.0.0.0/8"]


@pytest.mark.parametrize(("mask", "prefix"), [("ffff:ffff:ffff:ffff::", 64), ("ffff:ffff::/32", 32), ("", 128)])
def test_ipv6_masks_of_both_netifaces_versions_are_parsed(
    mask: str, prefix: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    six = {AF_INET6: [{"addr": "fd00::1", "mask": mask}]}
    monkeypatch.setattr(netifaces, "interfaces", lambda: ["x0"])
    monkeypatch.setattr(netifaces, "ifaddresses", lambda name: six)
    ((only,),) = [one.addresses for one in with_local_interfaces(facts()).interfaces]
    assert (str(only.ip), only.prefix) == ("fd00::1", prefix)
