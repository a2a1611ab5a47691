"""Recognize a corosync.conf of Proxmox VE, and compare its timers with the watchdog of Proxmox VE's HA manager."""

from typing import Final

from corotui.classes import dataclass
from corotui.conf.document import Document, option_value
from corotui.conf.effects import Timers
from corotui.conf.severity import Severity

WATCHDOG_MS: Final = 60_000
"""A node with an armed watchdog is reset after this long without an update (pve-ha-manager 5.2, watchdog-mux.c)."""
UNSAFE_MS: Final = 50_000
"""Blocked writes to /etc/pve can reset a node after this long. The watchdog is updated only about every 10 s, each time
after a write (LRM.pm, get_protected_ha_agent_lock)."""
TIGHT_MS: Final = 35_000
"""From this duration on, a second failure or a slow synchronization can use up the remaining time."""
PVECM_COEFFICIENT: Final = 125
"""The token_coefficient that `pvecm create` writes (pve-cluster 9.1)."""


def looks_like_proxmox(document: Document) -> bool:
    """True if the file has the options that pvecm writes, which other tools do not write together.

    The result survives ordinary manual edits. Prefer the nodes' facts if they are available.
    """
    has_votes = any(node.option("quorum_votes") for node in document.sections("nodelist.node"))
    if not has_votes or None in (option_value(document, f"totem.{key}") for key in ("config_version", "cluster_name")):
        return False
    names = [section.name for section in document.root.sections]
    traits = (
        names == ["logging", "nodelist", "quorum", "totem"],  # pvecm sorts sections and options
        option_value(document, "totem.secauth") == "on",
        option_value(document, "totem.ip_version") == "ipv4-6",
        option_value(document, "totem.link_mode") == "passive",
        bool(document.sections("totem.interface")),
    )
    return sum(traits) >= 3


@dataclass(frozen=True, slots=True)
class WatchdogRisk:
    """The risk that one failed node causes the watchdog to reset the surviving nodes."""

    severity: Severity
    """ERROR if a reset is possible, and WARNING if the margin is small."""
    blocked_ms: int
    """How long writes to /etc/pve are blocked after a node fails: the token timeout plus consensus."""
    message: str
    advice: str


def watchdog_risk(timers: Timers, members: int) -> WatchdogRisk | None:
    """Compare the time to form a new membership with the HA watchdog. Return None if the margin is sufficient."""
    blocked = timers.token + timers.consensus
    if blocked < TIGHT_MS or members < 2:
        return None
    is_unsafe = blocked >= UNSAFE_MS
    comparison = "too long for" if is_unsafe else "close to the limit of"
    message = (
        f"If a node fails, /etc/pve is blocked for {blocked / 1000:.0f} s (token plus consensus), which is "
        f"{comparison} the HA watchdog."
    )
    advice = (
        f"With Proxmox VE HA, the watchdog resets a node after {UNSAFE_MS // 1000} to {WATCHDOG_MS // 1000} s without "
        f"writes, so one failed node could reset all others. {_shorter_timers(timers, members)}"
    )
    return WatchdogRisk(Severity.ERROR if is_unsafe else Severity.WARNING, blocked, message, advice)


def _shorter_timers(timers: Timers, members: int) -> str:
    """Return the changes that bring token plus consensus below TIGHT_MS, as a sentence."""
    extra_nodes = max(members - 2, 0)
    base = timers.token - timers.coefficient * extra_nodes
    longest = (TIGHT_MS - 1) * 10 // 22  # consensus defaults to 1.2 times the token timeout
    coefficient = timers.coefficient
    changes = []
    if timers.token > longest and coefficient > PVECM_COEFFICIENT and coefficient * extra_nodes > longest // 4:
        coefficient = min(PVECM_COEFFICIENT, longest // 2 // extra_nodes)
        changes.append(f"set totem.token_coefficient to {coefficient}")
    room = longest - coefficient * extra_nodes
    if base > room:
        changes.append(f"set totem.token to {max(room // 1000, 1) * 1000} or less")
    if timers.consensus > timers.token * 12 // 10 or not changes:
        changes.append("remove totem.consensus")
    return f"To shorten this time, {' and '.join(changes)}."
