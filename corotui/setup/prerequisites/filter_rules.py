"""Evaluate nftables and iptables rules for a given packet.

An unrecognized condition evaluates to None, meaning unknown. nft rules are parsed as text instead of JSON because
findings quote them, and because stored facts and reports contain the text form.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import field, replace
from functools import lru_cache
from ipaddress import ip_address, ip_network, summarize_address_range
from typing import NamedTuple

from corotui.classes import dataclass
from corotui.patterns import regex
from corotui.stack.facts.model import IpAddress, IpNetwork


@dataclass(frozen=True, slots=True)
class Packet:
    """A packet that a node sends to one of the cluster's ports."""

    port: int
    """Destination port."""
    sources: tuple[IpAddress, ...] = ()
    """The packet's possible source addresses. Empty if they are unknown, in which case any address is possible."""
    destinations: tuple[IpAddress, ...] = ()
    """The packet's possible destination addresses. Empty if they are unknown."""
    interfaces: frozenset[str] = frozenset()
    """The interfaces that the packet may pass through."""
    outgoing: bool = False
    """True if this node sends the packet, in which case `sources` are this node's addresses."""
    is_reply: bool = False
    """True if the packet is a reply to a packet between the same two ports. A stateful firewall accepts replies."""
    protocol: str = "udp"
    """The transport protocol: "udp" or "tcp"."""

    def is_seen_by(self, family: str) -> bool:
        """Return True if `family`, an nftables family or iptables tool, filters packets of this packet's IP version."""
        addresses = (*self.sources, *self.destinations)
        return not addresses or any(family in _FAMILIES[ip.version] for ip in addresses)


_FAMILIES = {4: ("inet", "netdev", "ip", "iptables"), 6: ("inet", "netdev", "ip6", "ip6tables")}
_PROTOCOLS = {4: "ip", 6: "ip6"}
_PROTOCOL_NUMBERS = {"tcp": "6", "udp": "17"}


class Condition(NamedTuple):
    """A match condition of a firewall rule, expressed in nft syntax."""

    what: str
    """The packet field that is compared, or "" if the condition is not recognized."""
    values: tuple[str, ...] = ()
    """The values that the packet's field is compared with. The condition matches if the field has one of them."""
    is_inverted: bool = False
    """True if the condition is negated, so that the field must have none of `values`."""

    def holds(self, packet: Packet) -> bool | None:
        """Return whether the packet matches the condition, or None if the result is unknown or depends on the peer."""
        with suppress(ValueError):  # a name in place of a number
            holds = self._has_value(packet)
            return holds if holds is None else holds is not self.is_inverted
        return None

    def _has_value(self, packet: Packet) -> bool | None:
        values = self.values
        match self.what:
            case "l4proto" | "protocol" | "nexthdr":
                return not {packet.protocol, _PROTOCOL_NUMBERS[packet.protocol], "all"}.isdisjoint(values)
            case "ct state":
                return ("established" if packet.is_reply else "new") in values
            case "ct status" | "fib saddr":
                return False  # matches only NAT connections, or senders with no return route
            case "fib daddr type":
                return "local" in values and not packet.outgoing
            case "nfproto":
                return _common(f"ipv{ip.version}" in values for ip in packet.sources)
            case "meta protocol":
                return _common(_PROTOCOLS[ip.version] in values for ip in packet.sources)
            case "dport":
                return any(packet.port in _ports(value) for value in values)
            case "saddr" | "daddr":
                networks = [network for value in values for network in _networks(value)]
                addresses = packet.sources if self.what == "saddr" else packet.destinations
                return _common(any(ip in network for network in networks) for ip in addresses)
            case "iif" | "iifname" | "oif" | "oifname" if self.what.startswith("o") is packet.outgoing:
                return _common(any(_matches_name(name, value) for value in values) for name in packet.interfaces)
            case "iif" | "iifname" | "oif" | "oifname":
                return False
        return None


def _common(results: Iterable[bool]) -> bool | None:
    """Return the value shared by all `results`, or None if the results differ or there are no results."""
    found = {*results}
    return found.pop() if len(found) == 1 else None


@lru_cache(maxsize=4096)
def _networks(text: str) -> tuple[IpNetwork, ...]:
    """Parse a network or a range of addresses in a firewall rule.

    The result is cached because each rule is evaluated for several packets.
    """
    first, _, last = text.partition("-")
    if not last:
        return (ip_network(text, strict=False),)
    if ip_address(first).version != ip_address(last).version:
        raise ValueError(text)
    return tuple(summarize_address_range(ip_address(first), ip_address(last)))


_SERVICES = {"netsupport": "5405", "hpoms-dps-lstn": "5404"}
"""Service names from /etc/services, which nft before 0.9.1 prints instead of port numbers."""


def _ports(text: str) -> range:
    """Parse a port or range: "5405", "5404-5412" or "5404:5412". Raises ValueError for an unknown service name."""
    first, _, last = _SERVICES.get(text, text).replace(":", "-").partition("-")
    return range(int(first), int(last or first) + 1)


def _matches_name(name: str, pattern: str) -> bool:
    """Match an interface name, including the wildcards "eth*" (nft) and "eth+" (iptables)."""
    return name.startswith(pattern[:-1]) if pattern.endswith(("*", "+")) else name == pattern


@dataclass(frozen=True, slots=True)
class FilterRule:
    """One rule of a firewall chain."""

    conditions: tuple[Condition, ...]
    """The conditions that a packet must match."""
    verdict: str
    """The rule's verdict: accept, drop, return, "jump NAME" or "goto NAME".

    "jump ?" means that the effect is unknown.
    """
    text: str
    """The rule as the firewall tool prints it."""

    def matches(self, packet: Packet) -> bool | None:
        """Return whether the packet matches all of the rule's conditions, or None if this cannot be determined."""
        results = {condition.holds(packet) for condition in self.conditions}
        if False in results:
            return False
        return None if None in results else True


@dataclass(slots=True)
class Chain:
    """A firewall chain."""

    path: tuple[str, ...]
    """The path of the chain, such as ("inet", "filter", "input") or ("INPUT",)."""
    hook: str = ""
    """The netfilter hook if this is a base chain that filters the node's traffic, otherwise ""."""
    policy: str = "accept"
    """The default verdict of a base chain."""
    devices: frozenset[str] = frozenset()
    """The interfaces that the chain applies to. Empty means all."""
    rules: list[FilterRule] = field(default_factory=list)


class RefusingRule(NamedTuple):
    """A rule that may drop a packet."""

    chain: tuple[str, ...]
    """The `Chain.path` of the rule's chain."""
    rule: str
    """The firewall rule as the firewall tool prints it, or "policy drop" if the chain's policy drops the packet."""


@dataclass(frozen=True, slots=True)
class FilterOutcome:
    """The result of passing a packet through a base chain and the chains that it jumps to."""

    chain: tuple[str, ...]
    """The `Chain.path` of the base chain."""
    refusals: tuple[RefusingRule, ...]
    """The rules that may drop the packet, in evaluation order. Empty if the packet is accepted."""
    is_refused: bool
    """True if the packet is definitely dropped."""


_HOOKS = {False: ("ingress", "prerouting", "input"), True: ("output", "postrouting", "egress")}


def filter_packet(tool: str, text: str, packet: Packet) -> Iterator[FilterOutcome]:
    """Yield the outcome of each base chain that the packet passes through.

    `tool` is nftables, iptables or ip6tables. `text` is the output of `nft list ruleset` or `iptables-save`.
    """
    for family, chains in read_tables(tool, text):
        for chain in chains.values() if packet.is_seen_by(family) else ():
            if chain.hook in _HOOKS[packet.outgoing] and chain.devices and chain.devices.isdisjoint(packet.interfaces):
                yield FilterOutcome(chain.path, (), is_refused=False)
            elif chain.hook in _HOOKS[packet.outgoing]:
                refusals: dict[RefusingRule, None] = {}
                ends = _walk(chain, chains, packet, (), refusals)
                if "return" in ends:
                    ends = ends - {"return"} | {chain.policy}
                    if chain.policy == "drop":
                        refusals[RefusingRule(chain.path, "policy drop")] = None
                yield FilterOutcome(chain.path, tuple(refusals), ends == {"drop"})


def _walk(
    chain: Chain,
    chains: Mapping[str, Chain],
    packet: Packet,
    above: tuple[str, ...],
    refusals: dict[RefusingRule, None],
) -> set[str]:
    """Return the packet's possible outcomes in a chain: accept, drop or return.

    `above` lists the calling chains. A jump to an unknown chain can have any outcome.
    """
    ends = set()
    for rule in chain.rules:
        matches = rule.matches(packet)
        if matches is False:
            continue
        word, _, target = rule.verdict.partition(" ")
        if target in chains and target not in above:
            found = _walk(chains[target], chains, packet, (*above, target), refusals)
        else:
            found = {"accept", "drop", "return"} if target else {word}
            if "drop" in found:
                refusals[RefusingRule(chain.path, rule.text)] = None
        continues = word == "jump" and "return" in found  # a `goto` that returns also leaves this chain
        ends |= found - {"return"} if continues else found
        if matches and not continues:
            return ends
    return ends | {"return"}


@lru_cache(maxsize=256)
def read_tables(tool: str, text: str) -> tuple[tuple[str, Mapping[str, Chain]], ...]:
    """Parse the filter tables into (family, chains by name) pairs."""
    return tuple(_read_nftables(text)) if tool == "nftables" else ((tool, _read_iptables(tool, text)),)


@lru_cache(maxsize=4096)
def read_rules(tool: str, line: str) -> tuple[FilterRule, ...]:
    """Parse one line of firewall rules. The result is empty if the line has no verdict."""
    return tuple(_nft_rules(line) if tool == "nftables" else _iptables_rules(line))


_WRAPPED = regex(r",\n\s*")
_ELEMENT_METADATA = regex(r'^elements = | (?:timeout|expires|counter packets|bytes) \w+| comment "[^"]*"')


def _read_nftables(text: str) -> Iterator[tuple[str, Mapping[str, Chain]]]:
    table: tuple[str, ...] = ()
    chains: dict[str, Chain] = {}
    chain: Chain | None = None
    sets: dict[str, str] = {}  # nft lists them before the chains of their table
    for line in map(str.strip, _WRAPPED.sub(", ", text).split("\n")):
        match line.split():
            case ["table", family, name, "{", *_]:
                table = (family, name)
                chains = {}
                chain = None
                sets = {}
                yield family, chains
            case ["chain", name, "{"]:
                chain = chains[name] = Chain((*table, name))
            case ["set" | "map", name, "{"]:
                sets[last_set := f"@{name}"] = "{ }"
            case ["elements", "=", *_] if sets:
                sets[last_set] = _ELEMENT_METADATA.sub("", line)
            case ["type", "filter", "hook", hook, *rest] if chain:
                chain.hook = hook
                chain.policy = "drop" if "drop;" in rest else "accept"
                # `device "eth0"` or `devices = { eth0, eth1 }` precedes the priority.
                names = rest[: rest.index("priority")] if "priority" in rest else []
                chain.devices = frozenset(name.strip('",') for name in names[1:] if name not in "={}")
            case ["}"]:
                chain = None
            case [first, *_] if chain and first not in ("type", "comment", "#"):
                expanded = " ".join(sets.get(word, word) for word in line.split())
                chain.rules += (replace(rule, text=line) for rule in read_rules("nftables", expanded))


_TOKEN = regex(r'"[^"]*"|\{|\}|,|!=|<=|>=|==|<|>|[^\s{},"]+')
_VERDICTS = frozenset({"accept", "drop", "reject", "return", "jump", "goto", "queue"})
_OTHER_PACKETS = frozenset(
    {"icmp", "icmpv6", "icmpx", "sctp", "igmp", "esp", "ah", "udplite", "dccp", "rt", "vlan", "arp"}
)


def _nft_rules(line: str) -> Iterator[FilterRule]:
    """Yield the nft rule on a line.

    For a verdict map, such as `ct state vmap { established : accept }`, yield one rule per entry.
    """
    tokens = _TOKEN.findall(line)
    if "vmap" in tokens:
        at = tokens.index("vmap")
        for entry in " ".join(tokens[at + 1 :]).strip("{ }").split(" , "):
            value, _, verdict = entry.partition(" : ")
            yield FilterRule(tuple(_nft_conditions([*tokens[:at], value])), verdict or "jump ?", line)
        return
    for at, token in enumerate(tokens):
        if token in _VERDICTS:
            verdict = {"reject": "drop", "queue": "jump ?"}.get(token, token)
            if token in ("jump", "goto"):
                verdict = " ".join([*tokens[at : at + 2], "?"][:2])
            yield FilterRule(tuple(_nft_conditions(tokens[:at])), verdict, line)
            return


def _nft_conditions(tokens: list[str]) -> Iterator[Condition]:
    """Yield each `field [operator] value` condition that precedes the verdict of an nft rule.

    Parsing stops at the first unrecognized condition.
    """
    rest = [token.strip('"') for token in tokens]
    while rest:
        match rest:
            case ["counter", "packets", _, "bytes", _, *rest]:
                continue
            case ["counter", *rest]:
                continue
            case ["log", *_]:
                return
            case [protocol, *_] if protocol in _OTHER_PACKETS:
                yield Condition("l4proto", (protocol,))
                return
            case ["ct", ("state" | "status") as state, *rest]:
                what = f"ct {state}"
            case ["fib", "saddr", *_]:
                yield Condition("fib saddr")
                return
            case ["fib", "daddr", "type", *rest]:
                what = "fib daddr type"
            case ["meta", "protocol", *rest]:
                what = "meta protocol"
            case [("tcp" | "udp") as protocol, what, *rest]:
                yield Condition("l4proto", (protocol,))
            case ["meta" | "ip" | "ip6" | "th", what, *rest]:
                pass
            case [("iif" | "iifname" | "oif" | "oifname") as what, *rest]:
                pass
            case _:
                yield Condition("")
                return
        if "." in rest[:1] or "".join(rest[:2]).removeprefix("!=").startswith("@"):  # several keys, or an unknown set
            yield Condition("")
            return
        is_inverted = rest[:1] == ["!="]
        rest = rest[is_inverted:]
        # A set is enclosed in braces, but nft prints `ct state a,b` without them.
        size = rest.index("}") + 1 if rest[:1] == ["{"] and "}" in rest else 1
        while rest[size : size + 1] == [","]:
            size += 2
        values, rest = rest[:size], rest[size:]
        yield Condition(what, tuple(value for value in values if value not in "{,}"), is_inverted)


_OPTIONS = {
    "-p": "l4proto",
    "-s": "saddr",
    "-d": "daddr",
    "-i": "iifname",
    "-o": "oifname",
    "--dport": "dport",
    "--dports": "dport",
    "--state": "ct state",
    "--ctstate": "ct state",
    "--dst-type": "fib daddr type",
}
"""The nft equivalent of each iptables option."""
_TARGETS = {"ACCEPT": "accept", "DROP": "drop", "REJECT": "drop", "RETURN": "return", "LOG": "", "NFLOG": ""}
_COMMENT = regex(r' --comment (?:"(?:\\.|[^"\\])*"|\S+)')


def _read_iptables(tool: str, text: str) -> Mapping[str, Chain]:
    """Parse the chains of the `filter` table from `iptables-save` output."""
    chains: dict[str, Chain] = {}
    for line in text.partition("*filter\n")[2].partition("\nCOMMIT")[0].split("\n"):
        match line.split(" ", 2):
            case [name, policy, _] if name.startswith(":"):
                hook = {"INPUT": "input", "OUTPUT": "output"}.get(name[1:], "")
                chains[name[1:]] = Chain((name[1:],), hook, policy.lower())
            case ["-A", name, _] if name in chains:
                chains[name].rules += read_rules(tool, line)
    return chains


def _iptables_rules(line: str) -> Iterator[FilterRule]:
    """Yield the iptables rule on a line, unless the rule has no verdict."""
    if rule := re.fullmatch(r"-A \S+(.*?) -([jg]) (\S+).*", _COMMENT.sub("", line)):
        options, jump, target = rule.groups()
        if verdict := _TARGETS.get(target, f"{'jump' if jump == 'j' else 'goto'} {target}"):
            yield FilterRule(tuple(_iptables_conditions(options)), verdict, line)


def _iptables_conditions(options: str) -> Iterator[Condition]:
    for inverted, option, value in re.findall(r"( !)? (--?[a-z][\w-]*)((?: [^-! ]\S*)*)", options):
        what = _OPTIONS.get(option, "")
        if option != "-m":  # -m only loads a module; its options carry the conditions
            # iptables prints states and types in upper case
            values = value.strip().lower() if " " in what else value.strip()
            yield Condition(what, tuple(values.split(",")), bool(inverted))
