"""Summarize the link failures that no incident explains. They are often the only warning before a node is lost."""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf

from corotui.diagnosis.incidents.episodes import Episode, Signal
from corotui.diagnosis.incidents.failover_tests import link_announcement
from corotui.diagnosis.incidents.index import EventIndex
from corotui.diagnosis.incidents.model import LinkFailures
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent

_AROUND_LOSS = 45.0  # seconds before and after the loss of a node in which its links go down
_MAX_EVIDENCE = 20

_Failure = tuple[LogEvent, LogEvent | None]


def find_link_failures(index: EventIndex, episodes: Sequence[Episode], since: float | None) -> tuple[LinkFailures, ...]:
    """Return one summary for each link and pair of nodes, the most frequent failure first and tests last."""
    signals = (Signal.LOSS, Signal.STOP, Signal.CRASH, Signal.FENCE)
    events = [event for episode in episodes for event in episode.of(*signals)]
    changes = sorted(event.at for event in (*events, *index.find((LogKind.PVE_NODE_UNKNOWN,))))
    by_link: dict[tuple[str, str, int], list[_Failure]] = defaultdict(list)
    for event in index.find((LogKind.LINK_DOWN, LogKind.LINK_UP), -inf if since is None else since):
        peer = "" if event.node_id is None else index.names.of_id(event.node_id)
        failures = by_link[event.node, peer, event.link or 0]
        if event.kind is LogKind.LINK_DOWN:
            failures.append((event, None))
        elif failures and failures[-1][1] is None:
            failures[-1] = (failures[-1][0], event)
    summaries = []
    for (node, peer, link), failures in by_link.items():
        alone = [failure for failure in failures if not _is_near(changes, failure[0].at)]
        tested = [failure for failure in alone if link_announcement(index, failure[0])]
        if real := [failure for failure in alone if failure not in tested]:
            summaries.append(_summary(node, peer, link, real))
        if tested:
            summary = _summary(node, peer, link, tested)
            lines = filter(None, [link_announcement(index, tested[-1][0])])
            summaries.append(replace(summary, is_test=True, evidence=(*lines, *summary.evidence)))
    # Both ends of a link log its failures.
    by_pair: dict[tuple[frozenset[str], int, bool], LinkFailures] = {}
    for summary in sorted(summaries, key=lambda summary: (summary.is_test, -summary.count, summary.node, summary.peer)):
        by_pair.setdefault((frozenset((summary.node, summary.peer)), summary.link, summary.is_test), summary)
    return tuple(by_pair.values())


def _is_near(times: Sequence[float], at: float) -> bool:
    position = bisect_right(times, at - _AROUND_LOSS)
    return position < len(times) and times[position] <= at + _AROUND_LOSS


def _summary(node: str, peer: str, link: int, failures: Sequence[_Failure]) -> LinkFailures:
    durations = [up.at - down.at for down, up in failures if up is not None]
    longest = max(durations) if len(durations) == len(failures) else None
    lines = [event for failure in failures for event in failure if event is not None]
    first = failures[0][0].at
    last = failures[-1][0].at
    return LinkFailures(node, peer, link, len(failures), first, last, longest, evidence=tuple(lines[-_MAX_EVIDENCE:]))
