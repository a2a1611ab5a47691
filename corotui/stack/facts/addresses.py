"""Parse a node's interfaces and addresses from `ip` output, sysfs and LLDP.

The parsers never raise. Unrecognized lines are returned along with the interfaces.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address, ip_interface
from itertools import pairwise

from corotui.patterns import regex
from corotui.stack.facts.model import Address, Interface, IpAddress

_LINK = regex(r"\d+: (?P<name>[^\s@:]+)(?:@(?P<parent>[^\s:]+))?: <(?P<flags>[^>]*)>(?P<rest>.*)")
_ADDRESS = regex(r"\d+: (?P<name>[^\s@:]+)(?:@\S+)?\s+inet6? (?P<words>[^\s\\][^\\]*)")
_UP_STATES = {"UP": True, "DOWN": False, "LOWERLAYERDOWN": False, "NOTPRESENT": False, "DORMANT": False}


def parse_interfaces(text: str) -> tuple[tuple[Interface, ...], str]:
    """Parse the output of `ip -d -o link` followed by `ip -o addr`.

    Return the interfaces in the node's order, and the unrecognized lines.
    """
    lines = [line for line in text.split("\n") if line.strip()]
    interfaces = {link["name"]: _interface(link) for line in lines if (link := _LINK.match(line))}
    unparsed = []
    for line in lines:
        found = _ADDRESS.match(line)
        owner = interfaces.get(found["name"]) if found else None
        address = _address(owner.name, found["words"].split()) if found and owner else None
        if owner and address:
            interfaces[owner.name] = replace(owner, addresses=(*owner.addresses, address))
        elif not _LINK.match(line):
            unparsed.append(line)
    return tuple(interfaces.values()), "\n".join(unparsed)


def _interface(link: re.Match[str]) -> Interface:
    flags = link["flags"].split(",")
    # `ip -o` joins an interface's lines with backslashes. With -d, the third line begins with the kind ("veth
    # addrgenmode eui64 …", "vlan protocol 802.1Q id 7 …").
    lines = [line.split() for line in link["rest"].split("\\")]
    values = dict(pairwise([word for line in lines[:2] for word in line]))
    kind = lines[2][0] if len(lines) > 2 and lines[2] and re.fullmatch(r"[a-z][a-z0-9_]*", lines[2][0]) else ""
    kind = "" if kind == "alias" or kind.endswith("_slave") else kind
    details = dict(pairwise([word for line in lines[2:] for word in line]))
    # "@if7" and "@NONE" are not local interfaces, and a veth's suffix is its peer. A VXLAN lists its parent later.
    parent = link["parent"] or ""
    parent = "" if kind == "veth" or re.fullmatch(r"if\d+|NONE", parent) else parent
    # Tunnels and loopback have no state of their own.
    up = _UP_STATES.get(values.get("state", ""), {"UP", "LOWER_UP"} <= {*flags})
    bond_mode = details.get("mode", "") if kind == "bond" else ""
    return Interface(
        link["name"],
        mac=mac_address(values.get("link/ether", "")),
        mtu=parse_count(values.get("mtu", "")),
        up=up,
        loopback="LOOPBACK" in flags,
        kind=kind,
        parent=parent or (details.get("dev", "") if kind else ""),
        enabled="UP" in flags,
        # A bridge with no active port has both LOWER_UP and NO-CARRIER.
        carrier="LOWER_UP" in flags and "NO-CARRIER" not in flags if "UP" in flags else None,
        master=values.get("master", ""),
        source=_ip(details.get("local", "")) if kind else None,
        device=(values | details).get("parentdev", ""),
        switch=(values | details).get("switchid", ""),
        bond_mode=bond_mode,
        lacp_rate=details.get("lacp_rate", "") if bond_mode == "802.3ad" else "",
    )


def _address(interface: str, words: Sequence[str]) -> Address | None:
    """Parse a line such as `10.0.0.1/24 brd 10.0.0.255 scope global secondary eth0:vip`. Return None if invalid."""
    values = dict(pairwise(words))
    ip = words[0]
    peer = _ip(values.get("peer", "").partition("/")[0])
    # A point-to-point address is printed as "10.0.0.1 peer 10.0.0.2/32", with the prefix on the peer.
    prefix = values["peer"].partition("/")[2] if peer else ip.partition("/")[2]
    address = make_address(ip.partition("/")[0], prefix)
    return address and replace(
        address,
        secondary=not {"secondary", "temporary", "deprecated", "dadfailed"}.isdisjoint(words),
        peer=peer,
        dynamic="dynamic" in words,
        label=words[-1] if words[-1].startswith(f"{interface}:") else "",
    )


def make_address(ip: str, prefix: str | int) -> Address | None:
    """Build an Address and derive its scope, or return None if invalid. `prefix` may also be a netmask or ""."""
    try:
        parsed = ip_interface(f"{ip.partition('%')[0]}/{prefix}" if prefix else ip)
    except ValueError:
        return None
    scope = "global"
    if parsed.is_loopback:
        scope = "host"
    elif parsed.is_link_local:
        scope = "link"
    return Address(parsed.ip, parsed.network.prefixlen, scope)


def _ip(text: str) -> IpAddress | None:
    with suppress(ValueError):
        return ip_address(text)
    return None


def mac_address(value: object) -> str:
    """Return the MAC address in lower case, or "" if `value` is not one."""
    mac = value.lower() if isinstance(value, str) else ""
    return mac if re.fullmatch(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", mac) else ""


def parse_count(text: str) -> int | None:
    """Parse a non-negative integer of up to nine digits, or return None."""
    return int(text) if re.fullmatch(r"[0-9]{1,9}", text) else None


def with_hardware(interfaces: Sequence[Interface], text: str) -> tuple[Interface, ...]:
    """Return the interfaces with the hardware details from the `links` section of the facts script.

    If the section lacks a value, the value reported by `ip` is kept. The speed of veth and tun interfaces is ignored
    because the kernel reports a constant.
    """
    found = {(name, key): value for name, key, value in re.findall(r"^(\S+) (\S+) (.+)$", text, re.MULTILINE)}
    return tuple(
        replace(
            interface,
            # An unknown speed is -1, or a ten-digit number on kernels before 4.5.
            speed=None
            if interface.kind in ("veth", "tun")
            else parse_count(found.get((interface.name, "speed"), "")) or None,
            carrier_changes=parse_count(found.get((interface.name, "changes"), "")) or 0,
            device=found.get((interface.name, "device"), interface.device),
            switch=found.get((interface.name, "switch"), interface.switch),
        )
        for interface in interfaces
    )
