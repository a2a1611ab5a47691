"""Derives the stability of the ring from the nodes' logs, and from the timers and links of the running daemons."""

import asyncio
import time
from collections.abc import Mapping

from corotui.cluster.events import Purpose
from corotui.cluster.short_names import short_name
from corotui.cluster.text import parse_int
from corotui.logs.kinds import LogKind
from corotui.monitor.links import link_states, running_timer
from corotui.monitor.model import NodeView, Ring
from corotui.monitor.stability.ring_log import read_ring_log
from corotui.past.periods import clipped
from corotui.past.ring.derivation import derive_past
from corotui.past.ring.flapping import flapping_links
from corotui.past.ring.lines import RingSetup
from corotui.past.ring.merging import merged_past
from corotui.past.ring.model import RECENT, RingPast, Stability, TokenTimers, ring_sequence
from corotui.past.ring.node_log import NodeLog
from corotui.past.ring.restart_loops import looping_daemon
from corotui.past.ring.runs import SampledDaemon
from corotui.ssh.fanout import Shells, on_nodes


async def read_ring_logs(shells: Shells, age: float, purpose: Purpose = Purpose.WORK) -> dict[str, NodeLog]:
    """Return the logs of the last `age` seconds that could be read, by node."""
    results = await on_nodes(shells, lambda shell: read_ring_log(shell, age, purpose))
    return {node: log for node, log in results.ok.items() if log is not None}


async def query_stability(shells: Shells, ring: Ring, age: float, stored: RingPast) -> Stability:
    """Read the logs, and return the stability with the past of the last `age` seconds."""
    logs = await read_ring_logs(shells, max(age, RECENT))
    return await asyncio.to_thread(stability_of, ring, logs, stored, time.time())


def logged_past(ring: Ring, logs: Mapping[str, NodeLog]) -> RingPast:
    """Return the intervals and the disturbances in the logs, and the periods that the logs cover. Pure."""
    daemons = {}
    for view in ring.nodes:
        if view.name in logs and logs_to_journal(view, logs[view.name]):
            daemons[view.name] = sampled_daemon(view)
    return derive_past(logs, ring_setup(ring), daemons)


def assess(ring: Ring, logs: Mapping[str, NodeLog], past: RingPast, now: float) -> Stability:
    """Return the stability in the hour before `now`. Pure."""
    since = now - RECENT
    recent = tuple(item for item in past.disturbances if item.at >= since)
    return Stability(
        now,
        recent,
        clipped(past.ring_observed, since, now),
        ring_setup(ring).timers,
        tuple(view.name for view in ring.nodes if view.name not in logs or view.name not in past.observed),
        flapping_links(recent, now),
        past,
        {node: log.booted_at for node, log in logs.items() if log.booted_at is not None},
        {node: log.ahead for node, log in logs.items()},
        not logs or any(logs_links(view) for view in ring.nodes if view.name in logs),
        _restart_loops(ring, logs, now),
        _fencing_times(logs),
    )


def _restart_loops(ring: Ring, logs: Mapping[str, NodeLog], now: float) -> Mapping[str, str]:
    loops = {}
    for view in ring.nodes:
        if log := logs.get(view.name):
            # Only a newer log can show that a round is overdue, but an unreachable node sends none.
            known_until = log.until if view.reachable else now
            if daemon := looping_daemon(log.daemon_events, log.booted_at, known_until):
                loops[view.name] = daemon
    return frozendict(loops)


def _fencing_times(logs: Mapping[str, NodeLog]) -> Mapping[str, tuple[float, ...]]:
    times: dict[str, list[float]] = {}
    for log in logs.values():
        for event in log.events:
            if event.kind is LogKind.FENCE_RESULT and event.ok:
                times.setdefault(short_name(event.target), []).append(event.at)
    return frozendict({node: tuple(sorted(found)) for node, found in times.items()})


def stability_of(ring: Ring, logs: Mapping[str, NodeLog], stored: RingPast, now: float) -> Stability:
    """Return the stability by the logs and the history, which still knows what an unreachable node has logged. Pure."""
    return assess(ring, logs, merged_past(stored, logged_past(ring, logs)), now)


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
