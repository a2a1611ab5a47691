"""What the cmap of a running corosync shows about its configuration, and what a reload can change."""

from collections.abc import Mapping

from corotui.cluster.text import parse_int
from corotui.conf.document import running_nodes
from corotui.conf.effects import default_pings
from corotui.conf.version import Version


def has_complete_cmap(running: Mapping[str, str], release: Version) -> bool:
    """True if this corosync release stores all settings of corosync.conf in cmap, as 2.x and 3.x do but not 1.x."""
    return release.grammar > 1 and "totem.version" in running


def has_full_reload(release: Version) -> bool:
    """True if this corosync release can apply nearly all configuration changes with a reload."""
    return release.major >= 3


def running_links(running: Mapping[str, str]) -> set[int]:
    """Return the links for which the daemon's cmap has an address for every node."""
    nodes = running_nodes(running, ())
    return set.intersection(*(set(node.addresses) for node in nodes)) if nodes else set()


def has_outdated_pings(running: Mapping[str, str]) -> bool:
    """True if the cmap shows knet ping timers that were derived from a previous token timeout.

    The timers follow the token timeout unless the file sets them. In 3.1.0 to 3.1.10, a reload that changes the token
    computes them from the old value (exec/cfg.c). A second reload corrects them.
    """
    token = parse_int(running.get("runtime.config.totem.token"))
    if not token or running.get("totem.transport", "knet") != "knet":
        return False  # with udp and udpu, the cmap has these timers but they are unused
    for link in running_links(running):
        interface = f"totem.interface.{link}"
        pongs = parse_int(running.get(f"{interface}.knet_pong_count")) or 2  # corosync's default
        timeout, interval = default_pings(token, pongs)
        for name, expected in (("knet_ping_timeout", timeout), ("knet_ping_interval", interval)):
            active = parse_int(running.get(f"runtime.config.{interface}.{name}"))
            configured = parse_int(running.get(f"{interface}.{name}"))
            if active is not None and active != expected and not configured:
                return True
    return False
