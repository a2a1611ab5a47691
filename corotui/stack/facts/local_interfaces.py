"""Read the local machine's interfaces and addresses with netifaces."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import netifaces

from corotui.stack.facts.addresses import make_address
from corotui.stack.facts.model import Address, Interface, NodeFacts

_INET, _INET6 = netifaces.InterfaceType.AF_INET, netifaces.InterfaceType.AF_INET6


def with_local_interfaces(facts: NodeFacts) -> NodeFacts:
    """Return the node's facts with the interfaces and addresses that only netifaces reports, for example without `ip`.

    Everything that the facts script has read is kept, because netifaces reports less about it.
    """
    interfaces = {interface.name: interface for interface in facts.interfaces}
    collected = {address.ip for interface in facts.interfaces for address in interface.addresses}
    for label in sorted(netifaces.interfaces()):
        # netifaces lists the label of an address, such as "eth0:vip", as an interface. No real name has a colon.
        name = label.partition(":")[0]
        found = _addresses(label)
        new = [address for address in found if address.ip not in collected]
        if label != name:
            new = [replace(address, label=label) for address in new]
        if name not in interfaces and found and not new:
            continue  # a label need not begin with the name of its interface
        interface = interfaces.get(name) or Interface(name)
        interfaces[name] = replace(interface, addresses=(*interface.addresses, *new))
    return replace(facts, interfaces=tuple(interfaces.values()))


def _addresses(label: str) -> list[Address]:
    by_family = netifaces.ifaddresses(label)
    found = [_address(entry) for family in (_INET, _INET6) for entry in by_family.get(family, [])]
    return [address for address in found if address is not None]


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
