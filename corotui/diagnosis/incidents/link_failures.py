"""Summarize the link failures that no incident explains. They are often the only warning before a node is lost."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.diagnosis.incidents.failover_tests import link_announcement
from corotui.diagnosis.incidents.model import LinkFailures
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex
from corotui.past.ring.disturbances import link_failures
from corotui.past.ring.flapping import by_common_end, common_ends
from corotui.past.ring.model import Disturbance
from corotui.past.tolerances import LOOKBACK, SAME_CHANGE

_MAX_EVIDENCE = 20

_Failure = tuple[Disturbance, list[LogEvent]]


def find_link_failures(index: EventIndex, episodes: Sequence[Episode], since: float | None) -> tuple[LinkFailures, ...]:
    """Return one summary for each link and its common end, the most frequent failure first and tests last."""
    if not index.find((LogKind.LINK_DOWN,)):
        return ()
    signals = (Signal.LOSS, Signal.STOP, Signal.CRASH, Signal.FENCE)
    events = [event for episode in episodes for event in episode.of(*signals)]
    changes = sorted(event.at for event in (*events, *index.find((LogKind.PVE_NODE_UNKNOWN,))))
    by_link: dict[tuple[int, bool], dict[Disturbance, list[LogEvent]]] = defaultdict(dict)
    for failure, lines in link_failures(index.ring_lines, index.token_losses):
        if (since is None or failure.at >= since) and not _has_led_to(failure, changes):
            is_test = link_announcement(index, lines[0]) is not None
            for line in lines:
                by_link[line.link or 0, is_test].setdefault(failure, []).append(line)
    summaries = []
    for (link, is_test), failures in by_link.items():
        for series in by_common_end(list(failures)):
            summary = _summary(index, link, [(failure, failures[failure]) for failure in series])
            announcement = link_announcement(index, failures[series[-1]][0])
            if is_test and announcement is not None:
                summary = replace(summary, is_test=True, evidence=(announcement, *summary.evidence))
            summaries.append(summary)
    return tuple(sorted(summaries, key=lambda summary: (summary.is_test, -summary.count, summary.node, summary.peer)))


def _has_led_to(failure: Disturbance, changes: Sequence[float]) -> bool:
    """True if a node was lost or stopped just before a failure, or while the link was still down."""
    position = bisect_right(changes, failure.at - SAME_CHANGE)
    until = failure.at + min(LOOKBACK, (failure.seconds or inf) + SAME_CHANGE)
    return position < len(changes) and changes[position] <= until


def _summary(index: EventIndex, link: int, failures: Sequence[_Failure]) -> LinkFailures:
    series = [failure for failure, _ in failures]
    firsts = [lines[0] for _, lines in failures]
    evidence = [event for line in firsts for event in (line, index.ring_lines.recovery(line)) if event is not None]
    has_all_ends = len(evidence) == 2 * len(firsts)
    return LinkFailures(
        firsts[0].node,
        "" if firsts[0].node_id is None else index.names.of_id(firsts[0].node_id),
        link,
        len(series),
        series[0].at,
        series[-1].at,
        max(failure.seconds or 0.0 for failure in series) if has_all_ends else None,
        ends=common_ends(series) or (),
        evidence=tuple(evidence[-_MAX_EVIDENCE:]),
    )
