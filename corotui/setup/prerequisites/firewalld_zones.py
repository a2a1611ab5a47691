"""Determine the firewalld zone that applies to a packet, from the output of `firewall-cmd --list-all-zones`."""

import re
from contextlib import suppress
from ipaddress import ip_network

from corotui.patterns import regex
from corotui.setup.prerequisites.filter_rules import Packet

_ZONE = regex(r"^([\w/-]+)(?: \(([a-z, ]+)\))?\n((?:[ \t]+.*\n?)*)", re.MULTILINE)


def zone_of(listing: str, packet: Packet) -> str:
    """Return the zone of an incoming packet, or "" for the default zone if the listing does not name it.

    A zone that is bound to the source address takes precedence over that of the interface (firewalld.zones(5)).
    """
    zones = _ZONE.findall(listing)
    by_source = (name for name, _, body in zones if _has_source(_values(body, "sources"), packet))
    by_interface = (name for name, _, body in zones if not packet.interfaces.isdisjoint(_values(body, "interfaces")))
    default = (name for name, marks, _ in zones if "default" in marks)
    return next(by_source, "") or next(by_interface, "") or next(default, "")


def _values(body: str, key: str) -> list[str]:
    match = re.search(rf"^\s+{key}:(.*)", body, re.MULTILINE)
    return match[1].split() if match else []


def _has_source(sources: list[str], packet: Packet) -> bool:
    for source in sources:
        with suppress(ValueError):  # a MAC address or an IP set
            if any(ip in ip_network(source, strict=False) for ip in packet.sources):
                return True
    return False
