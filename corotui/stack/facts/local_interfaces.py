"""Read the local machine's interfaces and addresses with netifaces."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import netifaces

from corotui.stack.facts.addresses import make_address
from corotui.stack.facts.model import Address, Interface, NodeFacts

_INET, _INET6 = netifaces.InterfaceType.AF_INET, netifaces.InterfaceType.AF_INET6


def with_local_interfaces(facts: NodeFacts) -> NodeFacts:
    """Return the node's facts, updated with the interfaces and addresses that netifaces reports.

    Details that the facts script collected about these interfaces are kept.
    """
    collected = {interface.name: interface for interface in facts.interfaces}
    names = sorted(netifaces.interfaces())
    return replace(facts, interfaces=tuple(_with_addresses(collected.get(name) or Interface(name)) for name in names))


def _with_addresses(interface: Interface) -> Interface:
    known = {address.ip: address for address in interface.addresses}
    by_family = netifaces.ifaddresses(interface.name)
    found = [_address(entry) for family in (_INET, _INET6) for entry in by_family.get(family, [])]
    return replace(
        interface, addresses=tuple(known.get(address.ip, address) for address in found if address is not None)
    )


def _address(entry: Mapping[Any, str]) -> Address | None:
    """Parse a netifaces entry. The mask is called `mask` in netifaces2 and `netmask` in netifaces.

    An IPv6 mask has the form "ffff:ffff::" or "ffff:ffff::/32".
    """
    ip = entry.get("addr", "")
    mask = entry.get("mask") or entry.get("netmask") or ""
    bits, _, prefix = mask.partition("/")
    if ":" in bits and not prefix and (mask_address := make_address(bits, "")):
        prefix = str(int(mask_address.ip).bit_count())
    return make_address(ip, prefix or mask)
