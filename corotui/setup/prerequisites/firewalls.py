"""Detect host firewalls that block cluster traffic, and build commands that allow the traffic.

The commands take effect immediately and are persistent.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.commands import command, quote, restore_labels
from corotui.cluster.finding import HOST_FIREWALL, Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.constants import BASE_PORT
from corotui.patterns import regex
from corotui.setup.prerequisites.filter_rules import FilterOutcome, Packet, filter_packet, read_tables
from corotui.setup.prerequisites.firewalld_zones import zone_of
from corotui.stack.facts.interface_stack import is_host_internal
from corotui.stack.facts.model import Address, Firewall, Interface, IpAddress, IpNetwork, NodeFacts

BASE_PORT_RANGE = (BASE_PORT, BASE_PORT + 7)
FIREWALLD_SERVICE = "high-availability"
"""The predefined firewalld service for clusters.

It opens UDP 5404-5412, plus TCP 2224, 3121, 5403 and 21064 (pcsd, pacemaker_remote, qnetd, dlm).
"""

FRONT_ENDS = {"firewalld": "firewalld", "ufw": "filter"}
"""The nftables table that each firewall front end manages.

A rule added directly to one of these tables is lost when the front end is reloaded.
"""
_ZONE = regex(r"(?:filter_)?IN_([\w-]+?)(?:_(?:pre|deny|allow|post))?")
"""Matches the name of a firewalld zone chain."""

_IPTABLES_OF_FAMILY = {"ip": "iptables", "ip6": "ip6tables"}
_IPTABLES_TABLES = ("filter", "raw", "mangle", "security")
_IPTABLES_CHAINS = frozenset({"PREROUTING", "INPUT", "OUTPUT", "POSTROUTING"})
_MAY_BLOCK = inferred("Run `corotui network --prove`. The firewall blocks nothing if the test packets arrive.")

PortRange = tuple[int, int]
"""A range of UDP ports, as the first and the last port."""


@dataclass(frozen=True, slots=True)
class FirewallBlock:
    """A chain, or a front end such as ufw, that drops cluster traffic."""

    location: str
    """The name of the firewall chain or front end (such as ufw) that drops the traffic, for use in messages."""
    rule: str
    """The rule that drops the packets."""
    certain: bool
    """True if the packets are definitely dropped, or False if the rules may or may not drop them."""
    replies_pass: bool
    """True if the firewall is stateful and accepts replies between the same two ports."""
    remedy: Remedy | None
    """The remedy that allows the packets, or None if no command is known."""
    incoming: bool = True
    """True if the firewall drops incoming packets, or False if it drops outgoing packets."""
    ports: tuple[int, ...] = (BASE_PORT,)
    """The cluster ports that are blocked."""
    zones: tuple[str, ...] = ()
    """The firewalld zones that drop the packets. "" stands for the default zone."""
    interfaces: tuple[str, ...] = ()
    """The interfaces through which the packets reach these zones."""


def findings(
    facts: Mapping[str, NodeFacts], ports: Sequence[int] = (BASE_PORT,), transport: str = ""
) -> Iterator[Finding]:
    """Yield a `host-firewall` finding for each node whose firewall blocks a cluster port.

    The finding is an error if the firewall prevents the node from joining the cluster. knet sends from its listening
    port, so two nodes open each other's stateful firewall. A corosync 3 cluster (verified with 3.1.7) therefore forms
    even with a drop policy on all nodes. udpu and udp send from other ports. Without `transport`, each node is
    assumed to use the default of its release.
    """
    for node, node_facts in facts.items():
        release = node_facts.corosync.release
        knet = release is None or release.major >= 3
        if transport:
            knet = transport == "knet"
        for blocked in find_blocks(node, facts, ports):
            prevents_joining = blocked.certain and not (blocked.replies_pass and knet)
            effect = "blocks" if blocked.certain else "may block"
            exception = ", except for replies" if blocked.replies_pass else ""
            yield Finding(
                Severity.ERROR if prevents_joining else Severity.WARNING,
                HOST_FIREWALL,
                f"The firewall on {node} {effect} {_udp(blocked.ports)}{exception} ({blocked.location}).",
                node=node,
                place=blocked.location,
                why="The firewall treats knet packets as replies, so the cluster may still form. With udpu it cannot."
                if blocked.replies_pass and knet
                else f"The cluster uses {_udp(ports)}. A node that receives no packets cannot join and logs no error.",
                evidence=(Evidence(blocked.rule, node, blocked.location),),
                remedies=(blocked.remedy,) if blocked.remedy else (),
                basis=SEEN if blocked.certain else _MAY_BLOCK,
                is_dormant=blocked.replies_pass and knet,
            )


def _udp(ports: Sequence[int]) -> str:
    return f"UDP {format_list([str(port) for port in ports])}"


def find_blocks(
    node: str, facts: Mapping[str, NodeFacts], ports: Sequence[int] = (BASE_PORT,)
) -> tuple[FirewallBlock, ...]:
    """Return the firewall rules that block cluster traffic on a node, as far as the rules can be evaluated."""
    found: dict[FirewallBlock, dict[int, None]] = {}
    for port in ports:
        for block in _blocks_of_port(node, facts, port, port_range(ports, port)):
            found.setdefault(block, {})[port] = None
    return tuple(replace(block, ports=tuple(blocked_ports)) for block, blocked_ports in found.items())


def _blocks_of_port(node: str, facts: Mapping[str, NodeFacts], port: int, opened: PortRange) -> Iterator[FirewallBlock]:
    """Yield the firewall chains that drop packets to `port` in every cluster network.

    `opened` is the range of ports that the remedies open.
    """
    networks = shared_networks(node, facts)
    incoming = sample_packets(node, facts, networks, port)
    outgoing = [
        replace(packet, sources=packet.destinations, destinations=packet.sources, outgoing=True) for packet in incoming
    ]
    for firewall in facts[node].firewalls:
        for packets in (incoming, outgoing) if firewall.active and firewall.tool not in FRONT_ENDS else ():
            replies = _outcomes(firewall, [replace(packet, is_reply=True) for packet in packets])
            for chain, outcomes in _outcomes(firewall, packets).items():
                if all(outcome.refusals for outcome in outcomes):
                    refusing_chain, rule = outcomes[0].refusals[0]
                    # firewalld is opened per zone. Otherwise, a rule at the top of the base chain is enough.
                    opened_chain = refusing_chain if _ZONE.fullmatch(refusing_chain[-1]) else chain
                    opening = Opening(
                        node, facts[node], firewall.tool, opened_chain, packets is incoming, tuple(packets)
                    )
                    interfaces = sorted({name for packet in packets for name in packet.interfaces})
                    yield FirewallBlock(
                        location=opening.location,
                        rule=rule,
                        certain=firewall.is_whole and all(outcome.is_refused for outcome in outcomes),
                        replies_pass=not any(outcome.refusals for outcome in replies[chain]),
                        remedy=opening.remedy(networks, opened),
                        incoming=packets is incoming,
                        zones=opening.zones,
                        interfaces=tuple(interfaces) if opening.zones else (),
                    )


def _outcomes(firewall: Firewall, packets: Iterable[Packet]) -> Mapping[tuple[str, ...], list[FilterOutcome]]:
    """Return the firewall's outcome for each packet, grouped by chain."""
    by_chain: dict[tuple[str, ...], list[FilterOutcome]] = {}
    for packet in packets:
        for outcome in filter_packet(firewall.tool, firewall.rules, packet):
            by_chain.setdefault(outcome.chain, []).append(outcome)
    return by_chain


def shared_networks(node: str, facts: Mapping[str, NodeFacts]) -> tuple[IpNetwork, ...]:
    """Return the networks that the node shares with at least one other node."""
    others = {address.network for name in facts if name != node for _, address in _cluster_addresses(facts[name])}
    return tuple(
        dict.fromkeys(address.network for _, address in _cluster_addresses(facts[node]) if address.network in others)
    )


def _cluster_addresses(facts: NodeFacts) -> list[tuple[Interface, Address]]:
    return [pair for pair in facts.routable_addresses() if not is_host_internal(pair[0])]


def sample_packets(
    node: str, facts: Mapping[str, NodeFacts], networks: Sequence[IpNetwork], port: int
) -> tuple[Packet, ...]:
    """Return sample incoming packets for testing a node's firewall: one for each network shared with other nodes.

    If no network is shared, return one packet that may come from any address of the other nodes. Hosts with routed
    addresses on `lo` get an additional packet between those addresses.
    """
    own = _cluster_addresses(facts[node])
    others = [
        pair for name in facts if name != node for pair in facts[name].addresses() if not pair[1].ip.is_link_local
    ]

    def packet(own: Sequence[tuple[Interface, Address]], sources: Iterable[IpAddress]) -> Packet:
        names = frozenset(interface.name for interface, _ in own)
        return Packet(port, tuple(sources), tuple(address.ip for _, address in own), names)

    within = [
        packet([pair for pair in own if pair[1].ip in net], [peer.ip for _, peer in others if peer.ip in net])
        for net in networks
    ]
    from_any = packet(own, [address.ip for interface, address in others if not interface.loopback])
    on_lo = tuple(address.ip for interface, address in facts[node].addresses() if interface.loopback)
    # Servers behind a load balancer all have its address on `lo`.
    routed = tuple(peer.ip for interface, peer in others if interface.loopback and peer.ip not in on_lo)
    return (
        *(within or [from_any]),
        *([replace(from_any, sources=routed, destinations=on_lo)] if routed and on_lo else []),
    )


def port_range(ports: Sequence[int], port: int) -> PortRange:
    """Return the range of ports to open in the firewall for `port`.

    This is the default range if that range covers all cluster `ports`, and otherwise only `port`.
    """
    usual = all(BASE_PORT_RANGE[0] <= number <= BASE_PORT_RANGE[1] for number in ports)
    return BASE_PORT_RANGE if usual else (port, port)


def _span(ports: PortRange, between: str = "-") -> str:
    """Format a port range as "5405-5412", or a single port as "5505"."""
    return str(ports[0]) if ports[0] == ports[1] else f"{ports[0]}{between}{ports[1]}"


@dataclass(frozen=True, slots=True)
class Opening:
    """A firewall chain that drops cluster traffic, with a method that builds a remedy to allow the traffic."""

    node: str
    """Name of the node whose firewall contains the chain."""
    facts: NodeFacts
    tool: str
    """The firewall tool whose output contains the chain."""
    chain: tuple[str, ...]
    """The path of the chain, as in `Chain.path`."""
    incoming: bool = True
    """True if the chain drops incoming packets."""
    packets: tuple[Packet, ...] = ()
    """The packets that the chain drops, if they are known."""

    @property
    def front_end(self) -> str:
        """The firewall front end that manages the chain ("firewalld" or "ufw"), or "" if no front end manages it."""
        active = [firewall.tool for firewall in self.facts.firewalls if firewall.active]
        return next((name for name in FRONT_ENDS if name in active and self._is_managed_by(name)), "")

    def _is_managed_by(self, front_end: str) -> bool:
        if self.tool == "nftables":
            is_own_family = front_end != "ufw" or self.chain[0] in _IPTABLES_OF_FAMILY
            return is_own_family and FRONT_ENDS[front_end] == self.chain[1]
        if front_end == "firewalld" and self.facts.iptables_backend == "nf_tables":
            return "INPUT_ZONES" in self._rules  # firewalld usually has its own table, which iptables does not list
        return True

    @property
    def _rules(self) -> str:
        return next((firewall.rules for firewall in self.facts.firewalls if firewall.tool == self.tool), "")

    @property
    def _is_in_table_of_iptables(self) -> bool:
        """True if nft lists the chain, but its table belongs to the nftables backend of iptables.

        After nft has added a rule there, iptables 1.8.7 can neither list nor save the table.
        """
        if self.tool != "nftables" or self.facts.iptables_backend != "nf_tables" or len(self.chain) != 3:
            return False
        family, table, name = self.chain
        if family not in _IPTABLES_OF_FAMILY or table not in _IPTABLES_TABLES:
            return False
        names = {name}
        for _, chains in read_tables(self.tool, self._rules):
            names.update(chain.path[2] for chain in chains.values() if chain.path[:2] == (family, table))
        return not names.isdisjoint(_IPTABLES_CHAINS)

    @property
    def zones(self) -> tuple[str, ...]:
        """The firewalld zones that drop the packets, with "" for the default zone. Empty for other firewalls.

        The chain does not always show the zone, because a zone's final verdict is in a chain that all zones share.
        """
        if self.front_end != "firewalld" or not self.incoming:
            return ()
        listing = next(firewall.rules for firewall in self.facts.firewalls if firewall.tool == "firewalld")
        zones = tuple(dict.fromkeys(zone_of(listing, packet) for packet in self.packets))
        if any(zones):
            return zones
        in_chain = _ZONE.fullmatch(self.chain[-1])
        return (in_chain[1] if in_chain else "",)

    @property
    def location(self) -> str:
        """The name of the firewall chain, or of the front end that manages the chain, for use in messages."""
        if any(self.zones):
            return f"firewalld {_name_zones(self.zones)}"
        return self.front_end or f"{self.tool} chain {' '.join(self.chain)}"

    def remedy(self, networks: Sequence[IpNetwork], ports: PortRange) -> Remedy | None:
        """Return a remedy that opens the ports to the other nodes' networks, or None if no command is known."""
        if self.front_end == "firewalld" and self.incoming and self.chain[-1].endswith(("_pre", "_deny")):
            manual = (
                f"A rich rule drops the packets before any service is allowed. List the rules on {self.node} with "
                "`firewall-cmd --list-all-zones`, and remove the rule with --remove-rich-rule."
            )
            return Remedy(f"remove the rich rule from {self.location} on {self.node}", self.node, manual=manual)
        if self.front_end == "firewalld":
            return firewalld_remedy(self.node, self.zones, ports) if self.incoming else None
        if self.front_end == "ufw":
            return ufw_remedy(self.node, networks, ports, incoming=self.incoming)
        if self._is_in_table_of_iptables:
            return _iptables_remedy(self.node, self.chain, networks, incoming=self.incoming, ports=ports)
        return chain_remedy(self.node, self.tool, self.chain, networks, incoming=self.incoming, ports=ports)


def _name_zones(zones: Sequence[str]) -> str:
    return f"zone{'s' if zones[1:] else ''} {format_list([zone or '(default)' for zone in zones])}"


def firewalld_remedy(node: str, zones: Sequence[str], ports: PortRange) -> Remedy:
    """Return a remedy that opens the ports in firewalld zones. An empty name means the default zone."""
    usual = ports == BASE_PORT_RANGE
    what = f"service={FIREWALLD_SERVICE}" if usual else f"port={_span(ports)}/udp"
    places = [[f"--zone={zone}"] if zone else [] for zone in zones]
    covers = f"The service covers UDP {_span(ports)} and the TCP ports of cluster services." if usual else ""
    undo = " && ".join(command("firewall-cmd", *where, f"--remove-{what}") for where in places)
    return Remedy(
        f"open UDP {_span(ports)} in {_name_zones(zones) if any(zones) else 'firewalld'} on {node}",
        node,
        tuple(
            command("firewall-cmd", *permanent, *where, f"--add-{what}")
            for where in places
            for permanent in ((), ("--permanent",))
        ),
        consequence=covers,
        undo=f"To undo, run `{undo}`, then repeat it with --permanent.",
        verify=" && ".join(command("firewall-cmd", *where, f"--query-{what}") for where in places),
    )


def ufw_remedy(node: str, networks: Sequence[IpNetwork], ports: PortRange, *, incoming: bool = True) -> Remedy:
    """Return a remedy that opens the ports in ufw, restricted to the other nodes' networks if they are known."""
    port = _span(ports, ":")
    rules = [
        ("allow", "proto", "udp", "from", peers, "to", "any", "port", port)
        if incoming
        else ("allow", "out", "proto", "udp", "to", peers, "port", port)
        for peers in [str(network) for network in networks] or ["any"]
    ]
    only = "The rules apply only to the other nodes' networks." if networks else ""
    return Remedy(
        f"open UDP {_span(ports)} in ufw on {node}",
        node,
        tuple(command("ufw", *rule) for rule in rules),
        consequence=only,
        undo=f"To undo, run `{' && '.join(command('ufw', 'delete', *rule) for rule in rules)}`.",
    )


_MARK = "corotui ring"
_LINE = r"%s\n"


def chain_remedy(
    node: str,
    tool: str,
    path: tuple[str, ...],
    networks: Sequence[IpNetwork],
    *,
    incoming: bool,
    ports: PortRange = BASE_PORT_RANGE,
) -> Remedy | None:
    """Return a remedy that opens the ports in an nftables, iptables or ip6tables chain.

    `path` is the chain's `Chain.path`. Return None if the chain cannot be specified safely in a command.
    """
    if tool in ("iptables", "ip6tables") and path:
        family = "ip6" if tool == "ip6tables" else "ip"
        return _iptables_remedy(node, (family, "filter", path[-1]), networks, incoming=incoming, ports=ports)
    if tool != "nftables" or len(path) != 3 or not _is_plain(path):
        return None
    family, table, chain = path
    rules = _nft_rules(family, networks, incoming=incoming, ports=ports)
    listed = command("nft", "list", "chain", *path)
    # A rule counts as present only above the first rule that could drop the packets.
    effective = f"{listed} | sed -E {quote('/ hook /d; /[[:space:]](drop|reject|jump|goto)([[:space:]]|$)/q')}"
    live = tuple(
        f"{effective} | grep -qF {quote(rule)} || {command('nft', f'insert rule {family} {table} {chain} {rule}')}"
        for rule in rules
    )
    numbers = f"{command('nft', '-a', 'list', 'chain', *path)} | sed -n 's/.*{_MARK}.* handle //p'"
    return Remedy(
        f"allow {'incoming' if incoming else 'outgoing'} UDP {_span(ports)} in nftables chain {chain} on {node}",
        node,
        (*live, _persist_command(path, rules)),
        consequence="The rule persists across reboots only if the chain is defined in nftables.conf.",
        undo=f"To undo, run `{numbers} | xargs -rn1 {command('nft', 'delete', 'rule', *path, 'handle')}`, "
        f"and delete the lines with `{_MARK}` at the end of nftables.conf.",
        verify=f"{listed} | grep -qF {quote(rules[0])}",
    )


def _is_plain(path: tuple[str, ...]) -> bool:
    """True if the names need no quoting in nft's own syntax."""
    return all(re.fullmatch(r"[\w.-]+", word) for word in path)


def _nft_rules(family: str, networks: Sequence[IpNetwork], *, incoming: bool, ports: PortRange) -> list[str]:
    matching = [network for network in networks if family in ("inet", "ip" if network.version == 4 else "ip6")]
    side = "saddr" if incoming else "daddr"
    matches = [f"{'ip' if network.version == 4 else 'ip6'} {side} {network} " for network in matching] or [""]
    return [f'{match}udp dport {_span(ports)} accept comment "{_MARK}"' for match in matches]


def _persist_command(path: tuple[str, ...], rules: Sequence[str]) -> str:
    """Return an idempotent command that backs up the rules file of nftables.service and appends rules to that file."""
    lines = [f"insert rule {' '.join(path)} {rule}" for rule in rules]
    # One rule for a chain that the file does not define would keep the whole file from loading at boot.
    family = "(ip +)?" if path[0] == "ip" else f"{path[0]} +"  # ip is the default
    has_table = command("grep", "-qE", f"^table +{family}{path[1]} *([{{]|$)")
    return (
        "for file in /etc/nftables.conf /etc/sysconfig/nftables.conf; do "
        f"if [ -f $file ] && {has_table} $file && ! grep -qF {quote(lines[0])} $file; "
        f"then cp -p $file $file.corotui && {restore_labels('$file.corotui')} && "
        f"{command('printf', _LINE, '', *lines)} >>$file && "
        "{ nft -c -f $file >/dev/null 2>&1 || cp -p $file.corotui $file; }; fi; done"
    )


def _iptables_remedy(
    node: str, path: tuple[str, ...], networks: Sequence[IpNetwork], *, incoming: bool, ports: PortRange
) -> Remedy:
    """Return a remedy that uses iptables. `path` has the family, table and chain, as nft names them."""
    family, table, chain = path
    tool = _IPTABLES_OF_FAMILY[family]
    call = (tool,) if table == "filter" else (tool, "-t", table)
    version = 6 if family == "ip6" else 4
    side = "-s" if incoming else "-d"
    limits: list[tuple[str, ...]] = [(side, str(network)) for network in networks if network.version == version] or [()]
    rules = [(chain, *limit, "-p", "udp", "--dport", _span(ports, ":"), "-j", "ACCEPT") for limit in limits]
    # An existing rule is moved to the top, because a newer rule above it may drop the packets.
    lines = [f"{command(*call, '-D', *rule)} 2>/dev/null; {command(*call, '-I', *rule)}" for rule in rules]
    # Saving a table that iptables cannot list would erase its stored rules. RHEL has its script in libexec.
    script = f"/usr/libexec/iptables/{tool}.init"
    lines.append(
        f"if ! {command(*call, '-S')} >/dev/null; then echo 'The rules were not saved.' >&2; "
        "elif command -v netfilter-persistent >/dev/null; then netfilter-persistent save; "
        f"elif [ -x {script} ]; then {script} save; "
        f"elif [ -x /etc/init.d/{tool} ]; then service {tool} save; fi"
    )
    if _is_plain(path):  # iptables-restore-translate writes such tables for nftables.conf
        lines.append(_persist_command(path, _nft_rules(family, networks, incoming=incoming, ports=ports)))
    return Remedy(
        f"allow UDP {_span(ports)} in {tool} chain {chain} on {node}",
        node,
        tuple(lines),
        consequence="The rule persists across reboots only if iptables-persistent or iptables-services is installed, "
        "or if nftables.conf defines the chain. With these packages, all current rules are saved.",
        undo=f"To undo, run `{' && '.join(command(*call, '-D', *rule) for rule in rules)}`, "
        "and remove the rule from the saved rules.",
    )
