"""Finds out from the nodes' own journals how the ring changed while nobody watched it.

Each line of a journal updates the view of its node, as an answer of the node would. The rings that these views give are
compared like those of a watch. So the changes have the same words, and a change that several nodes log is told once.
"""

from __future__ import annotations

import asyncio
import re
import sqlite3
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from corotui.cluster.events import Purpose
from corotui.cluster.limits import bounded_lines
from corotui.directory import Directory
from corotui.errors import CorotuiError
from corotui.ring.events import ChangeTracker
from corotui.ring.expected import ExpectedRing
from corotui.ring.history.store import (
    SAME_EVENT,
    UNSEEN,
    Gap,
    RingHistory,
    changes_in_gap,
    gaps,
    history_path,
    ring_of,
    unrecorded,
    unseen,
)
from corotui.ring.membership import merge_views
from corotui.ring.model import LoggedLine, NodeView, Ring, RingEvent
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, text_of
from corotui.ssh.shell import Shell

LONGEST = 7 * 24 * 3600
"""How far back journals are read, in seconds."""
_MAX_LINES = 3_000  # lines that are read of each node, the newest
_LINE = re.compile(r"([0-9]{1,12}\.[0-9]{1,9}) \S+ [^:]+: +(.*)", re.ASCII)

# The script gets an age, not a time of day, and prints the node's clock: it may differ from this machine's.
_SCRIPT = FramedScript(
    rf"""
journal() {{
    recent_log "$1" short-unix | grep -E \
        -e 'Members\[|A new membership|primary component|A processor failed|link: [0-9]+ is (up|down)' \
        -e 'Starting .*Corosync Cluster Engine|Unloading all Corosync service engines|Main process exited' |
        tail -n {_MAX_LINES}
}}
section clock date +%s.%N
section journal journal "$2"
""",
    name="gap",
)


async def fetch_journals(shells: Shells, since: float) -> Mapping[str, tuple[LoggedLine, ...]]:
    """Returns what each node logged of the ring since then, oldest first, for nodes with a readable journal."""

    async def ask(shell: Shell) -> tuple[LoggedLine, ...] | None:
        age = min(LONGEST, int(time.time() - since) + 1)
        sections = await _SCRIPT.run(shell, str(1000 * age), purpose=Purpose.POLL)
        journal = sections.get("journal", MISSING_SECTION)
        ahead = seconds_ahead(text_of(sections, "clock"))
        return parse_journal(shell.node, journal.text, ahead=ahead) if journal.is_whole else None

    return {node: lines for node, lines in (await on_nodes(shells, ask)).ok.items() if lines is not None}


def seconds_ahead(said: str) -> float:
    """Returns by how many seconds a node's clock is ahead. `said`: what `date +%s.%N` printed there just now.

    Some `date` do not know %N, and print it as text.
    """
    clock = re.match(r"[0-9]{1,12}(\.[0-9]{1,9})?", said, re.ASCII)
    return float(clock[0]) - time.time() if clock else 0.0


def parse_journal(node: str, text: str, *, ahead: float) -> tuple[LoggedLine, ...]:
    """Returns the lines of `journalctl -o short-unix`. `ahead`: seconds by which the node's clock is ahead."""
    found = (_LINE.fullmatch(line) for line in bounded_lines(text))
    return tuple(LoggedLine(float(match[1]) - ahead, node, match[2]) for match in found if match is not None)


FROM_JOURNALS: Final = "from the nodes' journals"
"""Marks a change that no watch saw, and that a journal told."""
_UNREACHABLE: Final = "cannot be reached"
_SETTLED: Final = 1.5
"""Lines that are fewer seconds apart than this belong to the same change."""
_LONGEST: Final = 6.0
"""Seconds that the lines of one change cover at most."""
_MOST_LINES: Final = 10_000
"""How many lines of all nodes together are replayed, the newest."""
_MEMBERS = re.compile(r"\[QUORUM\] Members\[(\d{1,4})\]: ([\d ]+)", re.ASCII)
_FORMED = re.compile(r"A new membership \(([\w.:/]{1,60})\) was formed", re.ASCII)
_LINK = re.compile(r"host: (\d{1,10}) link: (\d) is (up|down)", re.ASCII)


def replay(
    before: Ring, journals: Mapping[str, Iterable[LoggedLine]], expected: ExpectedRing, until: float
) -> tuple[tuple[RingEvent, ...], Ring]:
    """Returns the changes up to the time `until`, marked as `FROM_JOURNALS`, and the ring after them.

    `before`: the ring as it was last seen. Nodes without a journal count as unreachable all the time.
    """
    views = {view.name: replace(view, reachable=view.name in journals, hung=False) for view in before.nodes}
    seen = {view.node_id: view.name for view in before.nodes if view.node_id is not None}
    names = {**expected.names, **seen}
    logged = (line for each in journals.values() for line in each if line.node in views)
    lines = sorted((line for line in logged if views[line.node].taken_at < line.at < until), key=lambda line: line.at)
    tracker = ChangeTracker()
    ring = merge_views(tuple(views.values()), expected)
    tracker.update(ring, 0.0)
    events: list[RingEvent] = []
    for group in _groups(lines[-_MOST_LINES:]):
        for line in group:
            views[line.node] = _after(views[line.node], line.text, names)
        ring = merge_views(tuple(views.values()), expected)
        events += tracker.update(ring, group[0].at)
    return tuple(
        unseen(event, FROM_JOURNALS)
        for event in events
        # A node without a journal counts as unreachable here, which does not mean that it was.
        if event.node in journals or _UNREACHABLE not in event.text
    ), ring


def _groups(lines: Iterable[LoggedLine]) -> Iterator[list[LoggedLine]]:
    """Yields the lines in groups, one for each change."""
    group: list[LoggedLine] = []
    for line in lines:
        if group and (line.at - group[-1].at > _SETTLED or line.at - group[0].at > _LONGEST):
            yield group
            group = []
        group.append(line)
    if group:
        yield group


def _after(view: NodeView, text: str, names: Mapping[int, str]) -> NodeView:
    """Returns the view of a node once it has logged `text`. `names`: node id -> name."""
    if members := _MEMBERS.search(text):
        ids = [int(word) for word in members[2].split()]
        if len(ids) != int(members[1]):  # a long list goes on in the next line
            return view
        return replace(view, running=True, members=tuple(names.get(each, str(each)) for each in ids))
    if formed := _FORMED.search(text):
        return replace(view, running=True, ring_id=formed[1])
    if link := _LINK.search(text):
        ends, is_up = (names.get(int(link[1])), int(link[2])), link[3] == "up"
        links = (replace(each, connected=is_up) if (each.peer, each.link) == ends else each for each in view.links)
        return replace(view, links=tuple(links))
    if "primary component" in text:
        return replace(view, quorate="non-primary" not in text)
    if "A processor failed" in text:
        return replace(view, token_losses=(view.token_losses or 0) + 1)
    # `corosync -t` also says that it starts and exits. These lines come from daemons and from systemd only.
    if "Unloading all Corosync service engines" in text or "Main process exited" in text:
        return replace(view, running=False, members=(), quorate=False, ring_id="")
    if text.startswith("Starting ") and "Corosync Cluster Engine" in text:
        return replace(view, running=True, members=(), quorate=False, token_losses=0)
    return view


_TRIES: Final = 30
"""How often, once a second, it is looked whether the watch that ended the gap has written to the history."""


async def fill_last_gap(
    shells: Shells, directory: Directory, expected: ExpectedRing, since: float
) -> tuple[RingEvent, ...]:
    """Writes how the ring changed in the gap before a watch into the history, and returns the changes.

    `since`: when the watch began. Returns nothing if there was no gap, or if no journal can be read. Then the history
    only has the differences between the rings before and after the gap.
    """
    try:
        for _ in range(_TRIES):
            if found := await asyncio.to_thread(_gap_before, directory, since):
                gap, before = found
                answered = min((view.taken_at for view in before.nodes if view.reachable), default=gap.began)
                journals = await fetch_journals(shells, answered)
                return await asyncio.to_thread(_fill, directory, gap, before, journals, expected) if journals else ()
            await asyncio.sleep(1.0)
    except (CorotuiError, sqlite3.Error):
        pass  # `recording` reports why the history cannot be written
    return ()


def _gap_before(directory: Directory, since: float) -> tuple[Gap, Ring] | None:
    """Returns the gap before the watch that began at `since`, and the ring as it was last seen before the gap.

    None as long as that watch has not written, and if nobody had watched earlier.
    """
    if not history_path(directory).exists():
        return None
    with RingHistory(directory) as history:
        now = time.time()
        found = [gap for gap in gaps(history.watched(since, now), since, now) if gap.ended is not None]
        sample = history.sample_at(found[-1].began) if found else None
    return (found[-1], ring_of(sample)) if sample is not None else None


def _fill(
    directory: Directory,
    gap: Gap,
    before: Ring,
    journals: Mapping[str, Sequence[LoggedLine]],
    expected: ExpectedRing,
) -> tuple[RingEvent, ...]:
    assert gap.ended is not None
    with RingHistory(directory) as history:
        until = gap.ended + SAME_EVENT
        after = history.sample_at(until)
        if after is None or after.at < gap.ended:
            return ()
        events, ring = replay(before, journals, expected, gap.ended)
        found = ring_of(after)
        # The watch itself has told what changed between the end of the gap and the sample `after`.
        told = [(event.at, event.text) for event in history.events(gap.ended, until) if UNSEEN not in event.detail]
        events = (*events, *unrecorded(changes_in_gap(_with_rings_of(found, ring), found, gap.ended), told))
        return events if history.fill_gap(gap, events, FROM_JOURNALS) else ()


def _with_rings_of(after: Ring, ring: Ring) -> Ring:
    """Returns `ring`, with which the journals end, with the ring ids and lost tokens of `after`, which was found then.

    So these two do not differ: the journals have told each new ring already, and do not tell how many tokens a node
    counts as lost.
    """
    found = {view.name: view for view in after.nodes if view.running}
    known = ((view, found.get(view.name, view) if view.running else view) for view in ring.nodes)
    nodes = (replace(view, ring_id=own.ring_id, token_losses=own.token_losses) for view, own in known)
    return replace(ring, nodes=tuple(nodes))
