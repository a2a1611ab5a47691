"""The past that short logs of corosync give, or the recorded series of faults."""

import re

from corotui.directory.directory import Directory
from corotui.monitor.history.store import HistoryEntry, RingHistory, Watched
from corotui.monitor.model import Ring
from corotui.monitor.stability.assessment import logged_past
from corotui.past.ring.model import DisturbanceKind, RingPast
from tests.support import scrapes
from tests.support.stability import node_log, series, with_timers

NAMES = ("node1", "node2", "node3")
RING = with_timers(scrapes.cluster())
NOW = 1_800_000_000.0
LOST = "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for consensus."
STARTED = "[MAIN  ] Corosync Cluster Engine 3.1.9 starting up"
STOPPING = "[MAIN  ] Node was shut down by a signal"


def recorded_past(nodes: tuple[str, ...] = NAMES, ahead: float = 0.0, ring: Ring = RING) -> RingPast:
    """The clock of node2 is `ahead`."""
    now = series()["faults"][-1]["ended"] + 10
    logs = {}
    for node in nodes:
        shift = ahead if node == "node2" else 0.0
        lines = (line.partition(" ") for line in series()["journals"][node].splitlines() if line[0].isdecimal())
        text = "\n".join(f"{float(at) + shift:.6f} {rest}" for at, _, rest in lines)
        text = re.sub(r"(?<=\(@)\d+", lambda stamp, shift=shift: str(int(stamp[0]) + int(shift * 1000)), text)
        logs[node] = node_log(node, text, now, ahead=shift)
    return logged_past(ring, logs)


def past_of(ring: Ring = RING, **lines: list[tuple[float, str]]) -> RingPast:
    """Each line has its age and its text."""
    logs = {}
    for node, own in lines.items():
        text = "\n".join(f"{NOW - age:.6f} {node} corosync[7]: {text}" for age, text in own)
        logs[node] = node_log(node, text, NOW)
    return logged_past(ring, logs)


def formed(ring_id: str, change: str = "") -> str:
    return f"[TOTEM ] A new membership ({ring_id}) was formed. Members{change}"


def losses(past: RingPast) -> list:
    return [item for item in past.disturbances if item.kind is DisturbanceKind.TOKEN_LOST]


def write(directory: Directory, *pasts: RingPast) -> None:
    """Store each past in the history, as another process would."""
    for past in pasts:
        with RingHistory(directory) as history:
            history.write(HistoryEntry(Watched(0, 600), past=past))
