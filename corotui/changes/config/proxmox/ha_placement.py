"""Predicts where Proxmox HA moves the guests while one node after another is in maintenance mode. Pure.

HA chooses among the permitted nodes by their load. A guest that does not return may therefore be on any of them.
"""

from collections.abc import Collection

from corotui.changes.config.proxmox.guests import HaView, list_guests
from corotui.changes.config.proxmox.ha_rules import HaRules
from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list


@dataclass(frozen=True, slots=True)
class Evacuation:
    """What the maintenance mode of one node does to the guests."""

    guests: tuple[str, ...]
    """The guests that may be on the node by then."""
    staying_away: tuple[str, ...]
    """Those that HA may not move back."""
    obstacle: str
    """A clause about the guests that the rules keep on the node, or ""."""


class GuestPlacement:
    """The nodes on which each running guest may be."""

    def __init__(self, ha: HaView, rules: HaRules, available: Collection[str]) -> None:
        self._rules = rules
        self._available = frozenset(available)
        self._places = {guest.name: {guest.node} for guest in ha.status.guests if guest.state != "stopped"}

    def evacuate(self, node: str) -> Evacuation:
        """Return the effect of the node's maintenance mode, and advance to the time after it."""
        others = self._available - {node}
        guests = [guest for guest, nodes in self._places.items() if node in nodes]
        known = {guest: min(nodes) for guest, nodes in self._places.items() if len(nodes) == 1}
        staying_away = []
        stuck = []
        limits: list[str] = []
        for guest in guests:
            targets = self._rules.targets(guest, others, known)
            if not targets.nodes:
                stuck.append(guest)
                limits += targets.limits
            elif not self._returns(guest, node, targets.nodes):
                staying_away.append(guest)
                self._places[guest] = (self._places[guest] - {node}) | targets.nodes
        obstacle = ""
        if limits:
            rules = format_list(list(dict.fromkeys(limits)), most=MAX_NAMES)
            obstacle = f"HA cannot move {list_guests(stuck)} to another node, because of {rules}"
        return Evacuation(tuple(guests), tuple(staying_away), obstacle)

    def _returns(self, guest: str, node: str, targets: frozenset[str]) -> bool:
        preferred = self._rules.preferred(guest, self._available)
        if guest in self._rules.without_failback or node not in preferred:
            return False
        # Each of the guests that run together holds the others on their new node, unless a better node is back.
        has_partner = any(other in self._places for other in self._rules.partners(guest) - {guest})
        return not (has_partner and targets & preferred)
