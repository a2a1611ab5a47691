"""Derives the past of the ring from the nodes' logs. Pure.

1. `runs.py` divides each log into the runs of corosync of which no line is missing.
2. `intervals.py` states what held during those runs: memberships, times without quorum, and paths that were down.
3. `disturbances.py` counts each fault once, and `suspects.py` and `explanations.py` add its nodes and its cause.
4. `member_changes.py` lists who left and joined.

`status`, the timeline, `history` and the doctor show the result. `why` takes its token losses and link failures from
step 3 too.
"""

from collections.abc import Mapping
from operator import attrgetter

from corotui.past.periods import united
from corotui.past.ring.disturbances import find_disturbances
from corotui.past.ring.intervals import Witnessed, combined, logged_intervals
from corotui.past.ring.lines import RingLines, RingSetup
from corotui.past.ring.model import RingPast
from corotui.past.ring.node_log import NodeLog
from corotui.past.ring.runs import SampledDaemon, observed_runs, restarts
from corotui.past.ring.whole_cluster import total_outages


def derive_past(logs: Mapping[str, NodeLog], setup: RingSetup, daemons: Mapping[str, SampledDaemon]) -> RingPast:
    """Return the past in the logs. `daemons` has the nodes whose log would show each disturbance."""
    lines = RingLines((event for log in logs.values() for event in log.events), setup)
    observed = {}
    starts = {}
    reports: list[Witnessed] = []
    for node, daemon in daemons.items():
        runs = observed_runs(lines, daemon, logs[node])
        observed[node] = united(run.period for run in runs)
        starts[node] = tuple(restarts(lines, daemon, logs[node]))
        for run in runs:
            reports += logged_intervals(lines, node, daemon, run)
    intervals = combined(reports)
    found = find_disturbances(lines, intervals)
    found += tuple(total_outages(lines, starts, found))
    disturbances = tuple(sorted(found, key=attrgetter("at")))
    return RingPast(disturbances, observed, timeout=setup.timers.timeout, intervals=intervals, restarts=starts)
