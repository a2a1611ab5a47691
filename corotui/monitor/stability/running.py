"""What the running daemons report about their timers and links. Pure."""

from corotui.cluster.text import parse_int
from corotui.monitor.links import link_states, running_timer
from corotui.monitor.model import NodeView, Ring
from corotui.past.ring.lines import RingSetup
from corotui.past.ring.model import TokenTimers, ring_sequence
from corotui.past.ring.node_log import NodeLog
from corotui.past.ring.runs import SampledDaemon


def ring_setup(ring: Ring) -> RingSetup:
    """Return the node names, the timers and the links of a cluster state."""
    names = dict(ring.expected.names) if ring.expected else {}
    names |= {view.node_id: view.name for view in ring.nodes if view.node_id is not None}
    timers = max(map(token_timers, ring.nodes), key=lambda item: item.timeout or 0.0, default=TokenTimers())
    links = frozenset(link.link for view in ring.nodes for link in view.links)
    down = frozenset(ends for ends, is_up in link_states(ring.nodes).items() if not is_up)
    return RingSetup(names, timers, links or frozenset({0}), down)


def sampled_daemon(view: NodeView) -> SampledDaemon:
    lacks_quorum = view.is_responding and view.is_quorum_known and not view.quorate
    return SampledDaemon(view.taken_at, view.running, ring_sequence(view.ring_id), lacks_quorum)


def token_timers(view: NodeView) -> TokenTimers:
    """Return the timers of a node's running configuration."""
    timeout = running_timer(view, "token")
    if not timeout:
        return TokenTimers()
    percent = parse_int(view.settings.get("runtime.config.totem.token_warning"))
    tolerated = timeout - running_timer(view, "hold")  # an idle ring holds the token for that long
    # knet takes a link down if a pong is overdue, and then needs two pongs. The token times out meanwhile.
    if view.configured_peers and (ping_timeout := running_timer(view, "interface.0.knet_ping_timeout")):
        tolerated = min(tolerated, ping_timeout - running_timer(view, "interface.0.knet_ping_interval"))
    return TokenTimers(timeout, timeout * percent / 100 if percent else None, round(max(tolerated, 0.0), 3))


_SILENT_PRIORITIES = ("warning", "err", "error", "crit", "alert", "emerg")


def logs_to_journal(view: NodeView, log: NodeLog) -> bool:
    """corosync logs a token loss as a notice (totemsrp.c). Its unit usually discards stderr."""
    if view.settings.get("logging.to_syslog") in ("no", "off"):
        return False
    if view.running and log.is_silent:
        return False
    return view.settings.get("logging.syslog_priority") not in _SILENT_PRIORITIES


def logs_links(view: NodeView) -> bool:
    """knet logs the state of a link as info (links.c)."""
    return view.settings.get("logging.syslog_priority") != "notice"
