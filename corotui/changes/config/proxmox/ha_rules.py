"""Reads the affinity rules and groups of Proxmox HA, and evaluates them as pve-ha-manager 5.2 does.

HA first drops the rules that contradict each other. It then takes the available nodes with a guest's highest priority,
and only of these it excludes the nodes of the guests that must run apart. If none is left, the guest stays where it is.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line, parse_int
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript
from corotui.ssh.shell import Shell

_FILES = ("rules", "groups", "resources")
_SCRIPT = FramedScript(
    "".join(f"section {name} pve_file 2 /etc/pve/ha/{name}.cfg\n" for name in _FILES),
    name="ha-rules",
    topic=Topic.PROXMOX,
    limit=4 << 20,
    reuse_shell=True,
)
_HEADER = regex(r"([^\s:]+):\s*(\S+)\s*")
_ITEM = regex(r"[^\s,;]+")
_NODE_RULE = "node-affinity"
_GUEST_RULE = "resource-affinity"


@dataclass(frozen=True, slots=True)
class NodeRule:
    """A node affinity rule, or a group of Proxmox VE 8 with its guests."""

    name: str
    """Such as "the rule fast-disks" or "the group fast-disks"."""
    guests: frozenset[str]
    priorities: Mapping[str, int]
    """The nodes that the rule is in favor of."""
    is_strict: bool = False


@dataclass(frozen=True, slots=True)
class GuestRule:
    """A resource affinity rule."""

    name: str
    guests: frozenset[str]


@dataclass(frozen=True, slots=True)
class HaRules:
    """The rules that are in effect. Guests have their service IDs, such as "vm:101"."""

    on_nodes: tuple[NodeRule, ...] = ()
    together: tuple[frozenset[str], ...] = ()
    """The sets of guests that run on one node. No guest is in two of them."""
    apart: tuple[GuestRule, ...] = ()
    without_failback: frozenset[str] = frozenset()
    unknown: tuple[str, ...] = ()
    """The rules of a type that corotui does not know."""

    def partners(self, guest: str) -> frozenset[str]:
        """Return the guest and those that run on its node. They share each other's rules."""
        return next((guests for guests in self.together if guest in guests), frozenset({guest}))

    def node_rule(self, guest: str) -> NodeRule | None:
        """Return the rule that decides on which nodes the guest runs."""
        partners = self.partners(guest)
        return next((rule for rule in self.on_nodes if not rule.guests.isdisjoint(partners)), None)

    def preferred(self, guest: str, available: Collection[str]) -> set[str]:
        """Return those of the available nodes that have the guest's highest priority."""
        rule = self.node_rule(guest)
        if rule is None:
            return set(available)
        listed = {node: priority for node, priority in rule.priorities.items() if node in available}
        if not listed:
            return set() if rule.is_strict else set(available)
        highest = max(listed.values())
        return {node for node, priority in listed.items() if priority == highest}

    def targets(self, guest: str, available: Collection[str], places: Mapping[str, str]) -> Targets:
        """Return where HA may move a guest. `places` has the node of each running guest, as far as it is known."""
        preferred = self.preferred(guest, available)
        node_rule = self.node_rule(guest)
        limits = [node_rule.name] if node_rule is not None and preferred != set(available) else []
        partners = self.partners(guest)
        taken: set[str] = set()
        for rule in self.apart:
            if rule.guests.isdisjoint(partners):
                continue
            nodes = {places[other] for other in rule.guests - partners if other in places}
            if nodes & preferred:
                limits.append(rule.name)
                taken |= nodes
        return Targets(frozenset(preferred - taken), tuple(limits))


@dataclass(frozen=True, slots=True)
class Targets:
    """The nodes to which HA may move a guest. It chooses among them by their load."""

    nodes: frozenset[str]
    limits: tuple[str, ...]
    """The rules that exclude available nodes."""


@dataclass(frozen=True, slots=True)
class _Section:
    kind: str
    name: str
    options: dict[str, str]

    def is_set(self, option: str, default: str = "0") -> bool:
        """An option without a value is true."""
        return self.options.get(option, default).lower() not in ("0", "no", "false", "off")

    def items(self, option: str) -> list[str]:
        return _ITEM.findall(self.options.get(option, ""))

    @property
    def priorities(self) -> dict[str, int]:
        priorities = {}
        for item in self.items("nodes"):
            node, _, priority = item.partition(":")
            priorities[node] = parse_int(priority) or 0
        return priorities


async def read_rules(shell: Shell, nodes: Collection[str]) -> HaRules:
    """Return the rules of a cluster of these nodes. Raises WorkError if unknown, and the errors of `Shell.run`."""
    sections = await _SCRIPT.run(shell, purpose=Purpose.POLL)
    for name in _FILES:
        output = sections.get(name, MISSING_SECTION)
        if output.exit_code != 0 or not output.is_complete:
            raise WorkError(f"/etc/pve/ha/{name}.cfg cannot be read", node=shell.node, changed="")
    rules, groups, resources = (sections[name].text for name in _FILES)
    return parse_rules(rules, groups, resources, nodes)


def parse_rules(rules: str, groups: str, resources: str, nodes: Collection[str]) -> HaRules:
    """Parse rules.cfg, groups.cfg and resources.cfg of /etc/pve/ha. Never raises."""
    guests = {f"{section.kind}:{section.name}": section for section in _sections(resources)}
    without_failback = {name for name, guest in guests.items() if not guest.is_set("failback", "1")}
    on_nodes = []
    for group in _sections(groups):
        members = frozenset(name for name, guest in guests.items() if guest.options.get("group") == group.name)
        on_nodes.append(NodeRule(f"the group {group.name}", members, group.priorities, group.is_set("restricted")))
        without_failback -= members  # the group's setting replaces the guest's
        if group.is_set("nofailback"):
            without_failback |= members

    together = []
    apart = []
    unknown = []
    invalid = set()
    for section in _sections(rules):
        if section.is_set("disable"):
            continue
        name = f"the rule {section.name}"
        members = frozenset(section.items("resources"))
        is_negative = section.options.get("affinity") == "negative"
        if section.kind == _NODE_RULE:
            priorities = section.priorities
            if is_negative:
                priorities = {node: 0 for node in nodes if node not in priorities}
                if not priorities or any(section.priorities.values()):
                    invalid.add(name)
            on_nodes.append(NodeRule(name, members, priorities, section.is_set("strict")))
        elif section.kind == _GUEST_RULE:
            if is_negative:
                apart.append(GuestRule(name, members))
            else:
                together.append(GuestRule(name, members))
            if len(members) < 2 or (is_negative and len(members) > len(nodes)):
                invalid.add(name)
        else:
            unknown.append(name)

    dropped = invalid.union(_conflicting(on_nodes, together, apart))
    return HaRules(
        tuple(rule for rule in on_nodes if rule.name not in dropped),
        _connected([rule for rule in together if rule.name not in dropped]),
        tuple(rule for rule in apart if rule.name not in dropped),
        frozenset(without_failback),
        tuple(unknown),
    )


def _sections(text: str) -> list[_Section]:
    """Parse Proxmox's format: a line "TYPE: NAME", and then an indented line for each option."""
    sections = []
    for line in lines_of(text):
        words = line.split(maxsplit=1)
        if not words or words[0].startswith("#"):
            continue
        if header := _HEADER.fullmatch(line):
            sections.append(_Section(header[1].lower(), one_line(header[2], limit=MAX_NAME), {}))
        elif sections and line[0].isspace():
            sections[-1].options[words[0]] = "".join(words[1:]).strip()
    return sections


def _connected(rules: Sequence[GuestRule]) -> tuple[frozenset[str], ...]:
    """Return the rules' guests, with those of overlapping rules as one set."""
    sets: list[frozenset[str]] = []
    for rule in rules:
        overlapping = [guests for guests in sets if not guests.isdisjoint(rule.guests)]
        sets = [guests for guests in sets if guests.isdisjoint(rule.guests)]
        sets.append(rule.guests.union(*overlapping))
    return tuple(sets)


def _conflicting(
    on_nodes: Sequence[NodeRule], together: Sequence[GuestRule], apart: Sequence[GuestRule]
) -> Iterator[str]:
    """Yield the rules that HA drops because of other rules (ha-manager(1), "Rule Conflicts and Errors")."""

    def node_rules_of(guests: frozenset[str]) -> list[NodeRule]:
        return [rule for rule in on_nodes if not rule.guests.isdisjoint(guests)]

    # A guest can have only one node rule.
    counts = Counter(guest for rule in on_nodes for guest in rule.guests)
    yield from _names(node_rules_of(frozenset(guest for guest, count in counts.items() if count > 1)))

    # Priorities cannot be combined with a resource rule.
    for rule in (*together, *apart):
        related = node_rules_of(rule.guests)
        if any(len(set(other.priorities.values())) > 1 for other in related):
            yield from _names([rule, *related])

    # Guests that run together can have only one node rule, and cannot also run apart.
    for guests in _connected(together):
        own = [rule for rule in together if rule.guests <= guests]
        related = node_rules_of(guests)
        if len(related) > 1:
            yield from _names([*own, *related])
        if contrary := [rule for rule in apart if len(rule.guests & guests) > 1]:
            yield from _names([*own, *contrary])

    # Guests that run apart need a node each.
    for rule in apart:
        related = node_rules_of(rule.guests)
        allowed = {node for other in related for node in other.priorities}
        located = {guest for other in related for guest in other.guests & rule.guests}
        if len(allowed) < len(located):
            yield from _names([rule, *related])


def _names(rules: Sequence[NodeRule | GuestRule]) -> list[str]:
    return [rule.name for rule in rules]
