"""Build NodeFacts for tests of findings and link proposals."""

from dataclasses import replace
from ipaddress import ip_address, ip_interface
from typing import Any

from corotui.cluster.commands import ServiceManager
from corotui.stack.facts.machine import parse_routes
from corotui.stack.facts.model import Address, Clock, Corosync, Disk, Interface, IpAddress, NodeFacts, Os

GIB = 1 << 30

DEBIAN = Os("debian", "12", "Debian GNU/Linux 12 (bookworm)", "debian", "apt", "x86_64", "6.1.0")


def interface(
    name: str,
    *addresses: str,
    mtu: int | None = 1500,
    up: bool | None = True,
    kind: str = "",
    parent: str = "",
    secondary: bool = False,
) -> Interface:
    """Build an interface from addresses such as "10.0.0.1/24". `secondary` applies to all but the first address."""
    parsed = [ip_interface(text) for text in addresses]
    return Interface(
        name,
        mtu=mtu,
        up=up,
        loopback=name == "lo",
        addresses=tuple(
            Address(
                address.ip,
                address.network.prefixlen,
                scope="link" if address.ip.is_link_local else "global",
                secondary=secondary and index > 0,
            )
            for index, address in enumerate(parsed)
        ),
        kind=kind,
        parent=parent,
    )


def facts(node: str = "node1", *interfaces: Interface, route: str = "", **changes: Any) -> NodeFacts:
    """Build the facts of a healthy Debian 12 node without corosync. `changes` overrides NodeFacts fields."""
    defaults = NodeFacts(
        node=node,
        taken_at=1_700_000_000.0,
        hostname=node,
        fqdn=node,
        user="ec2-user",
        uid=1000,
        root=True,
        os=DEBIAN,
        service_manager=ServiceManager.SYSTEMD,
        corosync=Corosync(),
        interfaces=(interface("lo", "127.0.0.1/8"), *interfaces),
        routes=parse_routes(f"default {route}") if route else (),
        clock=Clock(2.0, 5.0, True),
        disks=tuple(
            Disk(path, 5 * GIB, 10 * GIB)
            for path in ("/etc/corosync", "/var/lib/corosync", "/var/log", "/dev/shm", "/tmp", "/var/tmp")
        ),
        commands=("apt-get", "systemctl", "python3", "perl"),
    )
    return replace(defaults, **changes)


def ips(*texts: str) -> tuple[IpAddress, ...]:
    return tuple(ip_address(text) for text in texts)
