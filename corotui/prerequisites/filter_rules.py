"""What the rules of nftables and iptables do with a packet.

A condition that is not understood may or may not hold: None stands for that. nft's rules are read as text, not as JSON:
findings quote them, and the facts and reports that people have stored hold them so.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache
from ipaddress import ip_network
from typing import NamedTuple

from corotui.facts.model import IpAddress, IpNetwork


@dataclass(frozen=True, slots=True)
class Packet:
    """A UDP packet between a peer and the ring's port."""

    port: int
    """Destination port."""
    sources: tuple[IpAddress, ...] = ()
    """Possible source addresses; empty if none is known, so that any is possible."""
    destinations: tuple[IpAddress, ...] = ()
    """Possible destination addresses; empty if none is known."""
    interfaces: frozenset[str] = frozenset()
    """Interfaces that it may pass."""
    outgoing: bool = False
    """Whether it leaves this node; the sources are then its own addresses."""
    is_reply: bool = False
    """Whether a packet passed the other way between the same ports before, so that a stateful filter accepts it."""

    def is_seen_by(self, family: str) -> bool:
        """Whether tables of this family of nftables, or of this tool, filter its version of IP."""
        addresses = (*self.sources, *self.destinations)
        return not addresses or any(family in _FAMILIES[ip.version] for ip in addresses)


_FAMILIES = {4: ("inet", "netdev", "ip", "iptables"), 6: ("inet", "netdev", "ip6", "ip6tables")}
_PROTOCOLS = {4: "ip", 6: "ip6"}


class Condition(NamedTuple):
    """A condition of a rule, in the words of nft."""

    what: str
    """What is compared; "" for a condition that is not understood."""
    values: tuple[str, ...] = ()
    """The values of which it must have one."""
    is_inverted: bool = False
    """Whether it must have none of them."""

    def holds(self, packet: Packet) -> bool | None:
        """Whether the packet meets it; None if that is not known, or depends on the peer."""
        with suppress(ValueError):  # a name in place of a number, or a range of addresses
            holds = self._has_value(packet)
            return holds if holds is None else holds is not self.is_inverted
        return None

    def _has_value(self, packet: Packet) -> bool | None:
        values = self.values
        match self.what:
            case "l4proto" | "protocol" | "nexthdr":
                return not {"udp", "17", "all"}.isdisjoint(values)
            case "ct state":
                return ("established" if packet.is_reply else "new") in values
            case "ct status" | "fib saddr":
                return False  # it holds only for a translated connection, or a sender to which no route leads back
            case "fib daddr type":
                return "local" in values and not packet.outgoing
            case "nfproto":
                return _common(f"ipv{ip.version}" in values for ip in packet.sources)
            case "meta protocol":
                return _common(_PROTOCOLS[ip.version] in values for ip in packet.sources)
            case "dport":
                return any(packet.port in _ports(value) for value in values)
            case "saddr" | "daddr":
                networks = [_network(value) for value in values]
                addresses = packet.sources if self.what == "saddr" else packet.destinations
                return _common(any(ip in network for network in networks) for ip in addresses)
            case "iif" | "iifname" | "oif" | "oifname" if self.what.startswith("o") is packet.outgoing:
                return _common(any(_is_named(name, value) for value in values) for name in packet.interfaces)
            case "iif" | "iifname" | "oif" | "oifname":
                return False
        return None


def _common(answers: Iterable[bool]) -> bool | None:
    """The answer that all give; None if they differ, or there are none."""
    found = {*answers}
    return found.pop() if len(found) == 1 else None


@lru_cache(maxsize=4096)
def _network(text: str) -> IpNetwork:
    """The network that a rule names. Cached, since each rule is judged for several packets."""
    return ip_network(text, strict=False)


_SERVICES = {"netsupport": "5405", "hpoms-dps-lstn": "5404"}
"""Names of /etc/services, which nft prints before 0.9.1."""


def _ports(text: str) -> range:
    """The ports in "5405", "5404-5412" or "5404:5412". Raises ValueError for the name of another service."""
    first, _, last = _SERVICES.get(text, text).replace(":", "-").partition("-")
    return range(int(first), int(last or first) + 1)


def _is_named(name: str, pattern: str) -> bool:
    """ "eth*" of nft and "eth+" of iptables stand for many."""
    return name.startswith(pattern[:-1]) if pattern.endswith(("*", "+")) else name == pattern


@dataclass(frozen=True, slots=True)
class FilterRule:
    """One rule of a chain."""

    conditions: tuple[Condition, ...]
    """What a packet must meet."""
    verdict: str
    """One of accept, drop, return, "jump NAME", "goto NAME"; "jump ?" for what may do anything."""
    text: str
    """The rule as the tool prints it."""

    def matches(self, packet: Packet) -> bool | None:
        """Whether the packet meets all conditions; None if that is not known."""
        answers = {condition.holds(packet) for condition in self.conditions}
        return False if False in answers else None if None in answers else True


@dataclass(slots=True)
class Chain:
    """A chain of a table."""

    path: tuple[str, ...]
    """The chain as its tool names it, word by word: ("inet", "filter", "input"), ("INPUT",)."""
    hook: str = ""
    """Where the kernel calls it for a packet to or from this node, "" for any other chain."""
    policy: str = "accept"
    """What happens to a packet at its end, if it has a hook."""
    devices: frozenset[str] = frozenset()
    """The interfaces whose packets it sees; empty for all."""
    rules: list[FilterRule] = field(default_factory=list)
    """Its rules in order."""


class RefusingRule(NamedTuple):
    """A rule that may drop a packet."""

    chain: tuple[str, ...]
    """`Chain.path` of its chain."""
    rule: str
    """The rule as the tool prints it, or "policy drop"."""


@dataclass(frozen=True, slots=True)
class FilterOutcome:
    """What a chain with a hook, and all that it leads to, does with a packet."""

    chain: tuple[str, ...]
    """`Chain.path` of that chain."""
    refusals: tuple[RefusingRule, ...]
    """The rules that may drop the packet, the first one first; empty if it passes."""
    is_refused: bool
    """Whether the packet is certainly dropped."""


_HOOKS = {False: ("ingress", "prerouting", "input"), True: ("output", "postrouting", "egress")}


def filter_packet(tool: str, text: str, packet: Packet) -> Iterator[FilterOutcome]:
    """What each chain on the packet's way does with it.

    `tool` is nftables, iptables or ip6tables; `text` is what `nft list ruleset` or `iptables-save` prints.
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
    """What may become of the packet in a chain: accept, drop, or return to where it came from.

    `above`: the chains that led here. A rule that leads to an unknown chain may do anything.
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
        goes_on = word == "jump" and "return" in found  # a `goto` that returns leaves this chain, too
        ends |= found - {"return"} if goes_on else found
        if matches and not goes_on:
            return ends
    return ends | {"return"}


@lru_cache(maxsize=256)
def read_tables(tool: str, text: str) -> tuple[tuple[str, Mapping[str, Chain]], ...]:
    """The tables that filter packets: the family of each, and its chains by name."""
    return tuple(_read_nftables(text)) if tool == "nftables" else ((tool, _read_iptables(tool, text)),)


@lru_cache(maxsize=4096)
def read_rules(tool: str, line: str) -> tuple[FilterRule, ...]:
    """What a line of a chain says, as the tool prints it; empty if it decides nothing."""
    return tuple(_nft_rules(line) if tool == "nftables" else _iptables_rules(line))


_WRAPPED = re.compile(r",\n\s*")
_BESIDE_ELEMENTS = re.compile(r'^elements = | (?:timeout|expires|counter packets|bytes) \w+| comment "[^"]*"')


def _read_nftables(text: str) -> Iterator[tuple[str, Mapping[str, Chain]]]:
    table: tuple[str, ...] = ()
    chains: dict[str, Chain] = {}
    chain: Chain | None = None
    sets: dict[str, str] = {}  # nft lists them before the chains of their table
    for line in map(str.strip, _WRAPPED.sub(", ", text).split("\n")):
        match line.split():
            case ["table", family, name, "{", *_]:
                table, chains, chain, sets = (family, name), {}, None, {}
                yield family, chains
            case ["chain", name, "{"]:
                chain = chains[name] = Chain((*table, name))
            case ["set" | "map", name, "{"]:
                sets[last_set := f"@{name}"] = "{ }"
            case ["elements", "=", *_] if sets:
                sets[last_set] = _BESIDE_ELEMENTS.sub("", line)
            case ["type", "filter", "hook", hook, *rest] if chain:
                chain.hook, chain.policy = hook, "drop" if "drop;" in rest else "accept"
                # `device "eth0"` or `devices = { eth0, eth1 }` stands before the priority.
                names = rest[: rest.index("priority")] if "priority" in rest else []
                chain.devices = frozenset(name.strip('",') for name in names[1:] if name not in "={}")
            case ["}"]:
                chain = None
            case [first, *_] if chain and first not in ("type", "comment", "#"):
                written_out = " ".join(sets.get(word, word) for word in line.split())
                chain.rules += (replace(rule, text=line) for rule in read_rules("nftables", written_out))


_TOKEN = re.compile(r'"[^"]*"|\{|\}|,|!=|<=|>=|==|<|>|[^\s{},"]+')
_VERDICTS = frozenset({"accept", "drop", "reject", "return", "jump", "goto", "queue"})
_OTHER_PACKETS = frozenset(
    {"tcp", "icmp", "icmpv6", "icmpx", "sctp", "igmp", "esp", "ah", "udplite", "dccp", "rt", "vlan", "arp"}
)


def _nft_rules(line: str) -> Iterator[FilterRule]:
    """The rule of a line; of a verdict map, such as `ct state vmap { established : accept }`, one for each entry."""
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
    """Each `key [op] value` before the verdict. What follows one that is not understood is not understood either."""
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
            case ["meta" | "ip" | "ip6" | "udp" | "th", what, *rest]:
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
        # A set is in braces; nft writes `ct state a,b` without.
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
"""Options of iptables, and what nft calls the same."""
_TARGETS = {"ACCEPT": "accept", "DROP": "drop", "REJECT": "drop", "RETURN": "return", "LOG": "", "NFLOG": ""}
_COMMENT = re.compile(r' --comment (?:"(?:\\.|[^"\\])*"|\S+)')


def _read_iptables(tool: str, text: str) -> Mapping[str, Chain]:
    """The chains of the table `filter`."""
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
    """The rule of a line, if it decides anything."""
    if rule := re.fullmatch(r"-A \S+(.*?) -([jg]) (\S+).*", _COMMENT.sub("", line)):
        options, jump, target = rule.groups()
        if verdict := _TARGETS.get(target, f"{'jump' if jump == 'j' else 'goto'} {target}"):
            yield FilterRule(tuple(_iptables_conditions(options)), verdict, line)


def _iptables_conditions(options: str) -> Iterator[Condition]:
    for inverted, option, value in re.findall(r"( !)? (--?[a-z][\w-]*)((?: [^-! ]\S*)*)", options):
        what = _OPTIONS.get(option, "")
        if option != "-m":  # the options of a module say what it looks at
            values = value.strip().lower() if " " in what else value.strip()  # states and types, in capitals there
            yield Condition(what, tuple(values.split(",")), bool(inverted))
