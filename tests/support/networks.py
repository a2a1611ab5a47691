"""A compact notation for the networks of several nodes, used in table-driven tests.

A node is a list of `INTERFACE WORD…` lines, in which `{n}` is the node number. The words are:

- `10.0.0.{n}/24`: an address, optionally followed by `+secondary`, `+dynamic`, `+label` or `+peer=IP`
- `gw=IP`: a default route through the interface (`gw=dev` for no gateway), with an optional `metric=N`
- `mtu=`, `speed=` (Mbit/s), `kind=`, `over=` (parent), `in=` (master), `src=` (a tunnel's local address),
  `dev=` (bus address), `switch=`
- `off`, `nocarrier`

A line `name IP…` sets the addresses that the node's own name resolves to.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address, ip_interface, ip_network

from corotui.stack.facts.model import Address, Interface, NodeFacts, Route
from tests.support.facts_builder import facts, ips


def build_nodes(count: int, *lines: str, **others: Sequence[str]) -> dict[str, NodeFacts]:
    """Build `count` nodes from `lines`. A keyword such as `node2=[…]` replaces the lines of that node."""
    return {
        f"node{n}": node(f"node{n}", [line.replace("{n}", str(n)) for line in others.get(f"node{n}", lines)])
        for n in range(1, count + 1)
    }


def node(name: str, lines: Sequence[str]) -> NodeFacts:
    """Build one node from its lines."""
    base = facts(name)
    interfaces: list[Interface] = []
    routes: list[Route] = []
    for line in lines:
        first, *words = line.split()
        if first == "name":
            base = replace(base, own_name=ips(*words))
            continue
        interfaces.append(_interface(first, words))
        routes += _routes(first, words)
    routes.sort(key=lambda route: route.metric)
    return replace(base, interfaces=(*base.interfaces, *interfaces), routes=tuple(routes))


def _values(words: Sequence[str]) -> Mapping[str, str]:
    return {word.partition("=")[0]: word.partition("=")[2] for word in words if "/" not in word}


def _interface(name: str, words: Sequence[str]) -> Interface:
    values = _values(words)
    off = "off" in words
    no_carrier = "nocarrier" in words
    return Interface(
        name,
        mtu=int(values.get("mtu", "1500")),
        up=not (off or no_carrier),
        addresses=tuple(_address(name, word) for word in words if "/" in word),
        kind=values.get("kind", ""),
        parent=values.get("over", ""),
        enabled=not off,
        carrier=None if off else not no_carrier,
        speed=int(values["speed"]) if "speed" in values else None,
        master=values.get("in", ""),
        source=ip_address(values["src"]) if "src" in values else None,
        device=values.get("dev", ""),
        switch=values.get("switch", ""),
    )


def _address(interface: str, word: str) -> Address:
    text, *flags = word.split("+")
    parsed = ip_interface(text)
    peers = [ip_address(flag.partition("=")[2]) for flag in flags if flag.startswith("peer=")]
    return Address(
        parsed.ip,
        parsed.network.prefixlen,
        "link" if parsed.ip.is_link_local else "global",
        secondary="secondary" in flags,
        peer=peers[0] if peers else None,
        dynamic="dynamic" in flags,
        label=f"{interface}:vip" if "label" in flags else "",
    )


def _routes(interface: str, words: Sequence[str]) -> list[Route]:
    values = _values(words)
    if "gw" not in values:
        return []
    gateway = None if values["gw"] == "dev" else ip_address(values["gw"])
    everywhere = ip_network("::/0" if gateway is not None and gateway.version == 6 else "0.0.0.0/0")
    return [Route(everywhere, interface, gateway, int(values.get("metric", "0")))]
