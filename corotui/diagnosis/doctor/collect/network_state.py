"""The kernel's network state beyond addresses and firewall rules: the script sections and their parsers."""

import re
from collections.abc import Mapping
from ipaddress import IPv6Address
from itertools import pairwise

from corotui.classes import dataclass
from corotui.cluster.limits import bounded_lines
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection, text_seen

NETWORK_SECTIONS = r"""
# Prints "FILE:VALUE" for the settings that differ from the usual ones, as a host can have thousands of interfaces.
kernel_network() {
    grep -sH . /proc/sys/net/netfilter/nf_conntrack_count /proc/sys/net/netfilter/nf_conntrack_max \
        /proc/sys/net/ipv4/conf/*/rp_filter /proc/sys/net/ipv4/conf/*/arp_ignore /proc/net/if_inet6 \
        /sys/class/net/*/flags /sys/class/net/*/brport/state /sys/class/net/*/bonding_slave/mii_status |
        awk '!/(filter|ignore):0$|state:3$|status:up$|flags:0x1[0-3]03$|\/(veth|cali|tap|fw..[0-9])/ && ++n <= 1000'
}
queues() { qdiscs=$(accepting 127 answer_of 3 tc -s qdisc) && printf '%s\n' "$qdiscs"; }
filters() {
    case $qdiscs in *"qdisc ingress "* | *"qdisc clsact "* | *"qdisc prio "* | *"qdisc htb "*) ;; *) return 0 ;; esac
    printf '%s\n' "$qdiscs" | awk '$2 ~ /^(ingress|clsact|prio|htb)$/ && $5 !~ /^(veth|lxc|cali|tap)/ && ++n <= 8 {
        if ($2 ~ /ingress|clsact/) print "filter show dev", $5, "ingress"
        if ($2 == "clsact") print "filter show dev", $5, "egress"
        if ($2 ~ /prio|htb/) print "filter show dev", $5, "root"
    }' | while read -r _ _ _ device side; do
        echo "device $device"
        limit 2 tc -s filter show dev "$device" "$side" | head -n 200
    done
}
section queues queues
section filters filters
section kernel-network kernel_network
"""

_MAX_LINES = 4000
_MAX_RULES = 50
_NO_ARP = 0x80  # IFF_NOARP in netdevice(7)
_DAD_FAILED = 0x08  # IFA_F_DADFAILED in linux/if_addr.h
_PORT_STATES = {"0": "disabled", "1": "listening", "2": "learning", "4": "blocking"}  # BR_STATE_* in linux/if_bridge.h
_SETTING = regex(
    r"/(?:proc/sys/net/ipv4/conf|sys/class/net)/([^/]{1,15})/(?:\w+/)?(\w+):(0x[0-9a-f]{1,8}|\w{1,10})", re.ASCII
)
_CONNTRACK = regex(r"nf_conntrack_(count|max):([0-9]{1,10})$", re.MULTILINE)
_IPV6_ADDRESS = regex(r"^/proc/net/if_inet6:([0-9a-f]{32}) \w+ \w+ \w+ ([0-9a-f]{2,8}) ", re.MULTILINE)
_ROUTE = regex(r"(?:(local|broadcast) )?([0-9A-Fa-f:.]{2,45}) ((?:.* )?dev \S{1,15}.*)")
_NEIGHBOR = regex(r"([0-9A-Fa-f:.]{2,45}) dev \S+ .*?\b(PERMANENT|FAILED|INCOMPLETE)\b.*")
_RULE = regex(r"[0-9]{1,10}:\s+(.*)")
_DEFAULT_RULES = ("from all lookup local", "from all lookup main", "from all lookup default")
_SHAPER = regex(r"^qdisc ((?:netem|tbf|htb|hfsc|cake|blackhole|plug)) \S+ dev (\S{1,15}) (.{0,200})", re.MULTILINE)
_DROPPED = regex(r"\(dropped ([0-9]{1,19}),")


@dataclass(frozen=True, slots=True)
class RouteResult:
    """The route that the kernel selects for one address, from `ip route get`."""

    gateway: str = ""
    """The next hop, or "" if the address is on the local network."""
    table: str = ""
    """The routing table if a policy rule selected another table than main, otherwise ""."""
    is_broadcast: bool = False
    mtu: int | None = None
    """The MTU of the route, if it has its own."""


@dataclass(frozen=True, slots=True)
class NetworkState:
    """Settings and counters of a node's kernel that can affect cluster traffic. Usual values are omitted."""

    routes: Mapping[str, RouteResult] = frozendict()
    """The route to each address in corosync.conf."""
    rules: tuple[str, ...] = ()
    """The IPv4 policy rules, except the three default rules."""
    static_neighbors: tuple[str, ...] = ()
    """The addresses that have a permanent neighbor entry."""
    unanswered_neighbors: tuple[str, ...] = ()
    """The addresses that did not answer ARP or NDP requests."""
    rp_filter: Mapping[str, int] = frozendict()
    """The value of the sysctl by interface, including "all"."""
    arp_ignore: Mapping[str, int] = frozendict()
    """The value of the sysctl by interface, including "all"."""
    without_arp: tuple[str, ...] = ()
    """The interfaces that have the NOARP flag."""
    port_states: Mapping[str, str] = frozendict()
    """The state of each bridge port that is not forwarding and of each bond member that is not up."""
    duplicate_addresses: tuple[str, ...] = ()
    """The IPv6 addresses that the kernel does not use because duplicate address detection failed."""
    shapers: Mapping[str, str] = frozendict()
    """The kind and parameters of the qdisc on each interface that limits, delays or drops packets."""
    filter_drops: Mapping[str, int] = frozendict()
    """The number of packets that tc filters have dropped on each interface."""
    tracked_connections: int = 0
    max_tracked_connections: int = 0

    def has_strict_rp_filter(self, interface: str) -> bool:
        """True if packets on the interface are dropped unless the route back to their source uses it.

        The kernel uses the higher of the two values (ip-sysctl.rst).
        """
        return max(self.rp_filter.get("all", 0), self.rp_filter.get(interface, 0)) == 1

    def ignores_arp(self, interface: str) -> bool:
        """True if arp_ignore is 8 for the interface, so that the node answers no ARP request there."""
        return max(self.arp_ignore.get("all", 0), self.arp_ignore.get(interface, 0)) == 8


def parse_network_state(sections: Mapping[str, OutputSection], routes: str) -> NetworkState:
    """Parse the output of NETWORK_SECTIONS. `routes` is the output of `ip` for neighbors, routes and rules."""
    kernel = text_seen(sections, "kernel-network")
    settings: dict[str, dict[str, str]] = {}
    for match in filter(None, map(_SETTING.fullmatch, bounded_lines(kernel, _MAX_LINES))):
        settings.setdefault(match[2], {})[match[1]] = match[3]
    lines = [line.strip() for line in bounded_lines(routes, _MAX_LINES)]
    neighbors = {match[1]: match[2] for match in map(_NEIGHBOR.fullmatch, lines) if match}
    results = {match[2]: _route(match[1], match[3]) for match in _route_lines(routes)}
    used = {*results, *(route.gateway for route in results.values())}
    neighbors = {ip: state for ip, state in neighbors.items() if ip in used}
    rules = [match[1] for match in map(_RULE.fullmatch, lines) if match and match[1] not in _DEFAULT_RULES]
    flags = settings.get("flags", {})
    conntrack = dict(_CONNTRACK.findall(kernel))
    return NetworkState(
        routes=results,
        rules=tuple(rules[:_MAX_RULES]),
        static_neighbors=tuple(ip for ip, state in neighbors.items() if state == "PERMANENT"),
        unanswered_neighbors=tuple(ip for ip, state in neighbors.items() if state != "PERMANENT"),
        rp_filter=_numbers(settings.get("rp_filter", {})),
        arp_ignore=_numbers(settings.get("arp_ignore", {})),
        without_arp=tuple(name for name, value in flags.items() if _has_no_arp(value)),
        port_states={
            **{name: _PORT_STATES.get(value, value) for name, value in settings.get("state", {}).items()},
            **settings.get("mii_status", {}),
        },
        duplicate_addresses=tuple(
            str(IPv6Address(int(address, 16)))
            for address, bits in _IPV6_ADDRESS.findall(kernel)
            if int(bits, 16) & _DAD_FAILED
        ),
        shapers={name: _shaper(kind, rest) for kind, name, rest in _SHAPER.findall(text_seen(sections, "queues"))},
        filter_drops=_filter_drops(text_seen(sections, "filters")),
        tracked_connections=int(conntrack.get("count", 0)),
        max_tracked_connections=int(conntrack.get("max", 0)),
    )


def outgoing_interfaces(routes: str) -> dict[str, str]:
    """Return the interface of the route to each address. An address that the kernel has refused has none."""
    return {match[2]: match[3].partition("dev ")[2].split()[0] for match in _route_lines(routes)}


def _route_lines(routes: str) -> list[re.Match[str]]:
    lines = [line.strip() for line in bounded_lines(routes, _MAX_LINES)]
    return [match for match in map(_ROUTE.fullmatch, lines) if match and _is_route(match[3])]


def _is_route(details: str) -> bool:
    """True unless the text is that of a neighbor entry, which has the same beginning as a route."""
    return re.search(r"\b(?:lladdr|FAILED|INCOMPLETE)\b", details) is None


def _route(kind: str | None, details: str) -> RouteResult:
    words = details.replace("via inet6 ", "via ").replace("mtu lock ", "mtu ").split()
    values = dict(pairwise(words))
    table = values.get("table", "")
    mtu = values.get("mtu", "")
    return RouteResult(
        gateway=values.get("via", ""),
        table="" if table in ("main", "local") else table,
        is_broadcast=kind == "broadcast",
        mtu=int(mtu) if re.fullmatch("[0-9]{1,6}", mtu) else None,
    )


def _numbers(values: Mapping[str, str]) -> dict[str, int]:
    return {name: int(value) for name, value in values.items() if value.isdigit()}


def _has_no_arp(flags: str) -> bool:
    return re.fullmatch("0x[0-9a-f]+", flags) is not None and bool(int(flags, 16) & _NO_ARP)


def _shaper(kind: str, parameters: str) -> str:
    essential = re.sub(r"\b(?:root|(?:parent|refcnt|seed|burst|limit|lat|r2q|direct_\w+) \S+)", "", parameters)
    return " ".join((kind, *essential.split()))


def _filter_drops(text: str) -> dict[str, int]:
    drops: dict[str, int] = {}
    for block in re.split("^device ", text, flags=re.MULTILINE)[1:]:
        name = block.partition("\n")[0][:15]
        if count := sum(map(int, _DROPPED.findall(block))):
            drops[name] = drops.get(name, 0) + count
    return drops
