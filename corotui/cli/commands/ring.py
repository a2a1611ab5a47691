"""`corotui status`, `watch` and `history`: show the current state, live events and history of a cluster."""

from __future__ import annotations

import argparse
import asyncio
import csv
import io
import json
import textwrap
import time
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from enum import IntEnum
from functools import partial
from itertools import groupby, takewhile
from operator import attrgetter
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.host import open_cluster, reject_login_options
from corotui.cli.output import Output, print_note
from corotui.cli.session import open_workflow
from corotui.cluster.phrasing import excerpt, format_age, format_clock, format_count, format_datetime
from corotui.cluster.redaction import redact, redact_json
from corotui.cluster.text import lines_of
from corotui.console.render.grid import render_grid
from corotui.console.render.layout import RenderContext, plain_text, sections
from corotui.console.render.overview import render_nodes
from corotui.console.render.ring import render_ring
from corotui.directory.directory import Directory
from corotui.directory.hosts import is_destination
from corotui.directory.known_clusters import known_clusters
from corotui.errors import UsageError, WorkError
from corotui.logs.past_times import parse_past
from corotui.pacemaker.releases import describe_untested
from corotui.ring.event_kinds import EventFields, EventKind
from corotui.ring.health import HealthKind, HealthState, cluster_health, ring_document
from corotui.ring.history.store import Gap, HistoryReader, gaps, history_path, past_ring, read_history
from corotui.ring.hooks import hooked, read_hooks
from corotui.ring.model import Ring, RingEvent
from corotui.ring.overview.model import make_overview
from corotui.ring.overview.text import describe_health
from corotui.rollout.history.journal import Journal
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.clusters import ClusterOverview, survey
from corotui.workflow.ring import describe_votes, voting_view
from corotui.workflow.workflow import Workflow


async def status(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes once and print the state of the cluster."""
    if args.all:
        return await _list_clusters(args, out)
    async with open_cluster(args, out, evaluate=False) as workflow:
        ring = await workflow.ring.query(for_overview=not (args.check or out.json))
        cluster = workflow.state.cluster.name
    if args.check:
        state = check_state(ring)
        out.document({"state": state.name, **ring_document(ring)})
        out.data(check_line(cluster, ring))
        return state
    out.document(ring_document(ring))
    print_ring(out, cluster, ring, now=time.time())
    out.findings(ring.findings, title="")
    return ring_exit_code(ring)


def on_error(arguments: Sequence[str], what: str, out: Output) -> int | None:
    """Print an error of `status --check` as the monitoring state UNKNOWN, and return the exit code of that state.

    Monitoring systems would interpret the usual exit codes 1 and 2 as WARNING and CRITICAL. Return None if the command
    line has no --check.
    """
    if "--check" not in arguments:
        return None
    out.document({"state": "UNKNOWN", "text": what})
    out.data(state_line(CheckState.UNKNOWN, what))
    return CheckState.UNKNOWN


async def _list_clusters(args: argparse.Namespace, out: Output) -> int:
    """Print one line per known cluster. Never prompts: a cluster that requires a prompt is listed with an error."""
    if is_destination(args.directory or ""):
        raise UsageError("--all lists cluster directories, and does not accept a host.", changed="")
    reject_login_options(args)
    directories = known_clusters(Path(args.directory or "."))
    out.show_status(f"querying {format_count(len(directories), 'cluster')} ...")
    prompter = NonInteractive(accept_new_host_keys=args.accept_new_host_keys)
    clusters = [cluster async for cluster in survey(directories, prompter)]
    codes = print_overview(clusters, out)
    if not clusters:
        out.info("No clusters found. Run `corotui new DIR` to create one, or `corotui practice` to try corotui.")
    codes += [ring_exit_code(cluster.ring) for cluster in clusters if cluster.ring is not None]
    return max(codes, default=exit_codes.DONE)


def ring_exit_code(ring: Ring) -> int:
    """Return the exit code for a cluster state. An unreachable node takes precedence over all other problems."""
    if ring.unreachable:
        return exit_codes.UNREACHABLE
    return exit_codes.FAILED if cluster_health(ring).has_fault else exit_codes.DONE


_MAX_TEXT = 300  # characters before the performance data; some alerts are sent by SMS


class CheckState(IntEnum):
    """Service states of a monitoring plugin. The values are its exit codes."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


def check_state(ring: Ring) -> CheckState:
    """Return the monitoring state of corosync, Pacemaker and pmxcfs.

    A loss of quorum, a second quorate partition and a missing primary are CRITICAL. The state is UNKNOWN while
    nodes that may have quorum are unreachable.
    """
    health = cluster_health(ring)
    if health.has(HealthKind.NO_RESPONSE, HealthKind.QUORUM_UNKNOWN):
        return CheckState.UNKNOWN
    if health.state is HealthState.CRITICAL:
        return CheckState.CRITICAL
    return CheckState.OK if health.state is HealthState.HEALTHY else CheckState.WARNING


def check_line(cluster: str, ring: Ring) -> str:
    """Return the output line of `status --check` for a monitoring system.

    It contains the health, the membership, the most severe finding, the number of others, and performance data.
    """
    text = f"{cluster}: {_summary(ring)}"
    if ring.findings:
        text += f". {ring.findings[0].what}"
        if len(ring.findings) > 1:
            text += f" {format_count(len(ring.findings) - 1, 'more finding')}."
    return f"{state_line(check_state(ring), text)} | {' '.join(_performance_data(ring))}"


def state_line(state: CheckState, text: str) -> str:
    """Return the output line of `status --check` without performance data.

    "|" is replaced, because monitoring systems read it as the start of the performance data.
    """
    return f"COROSYNC {state.name} - {excerpt(text.replace('|', '/'), _MAX_TEXT)}"


def _performance_data(ring: Ring) -> list[str]:
    """Return performance data as label=value;warning;critical;minimum;maximum. The range "3:" alerts below 3."""
    data = [f"nodes={len(ring.members)};{ring.expected_count}:;;0;{ring.expected_count}"]
    running = [view for view in ring.nodes if view.reachable and view.running]
    voting = voting_view(ring)
    if voting is not None and voting.total_votes is not None and voting.expected_votes is not None:
        data.append(f"votes={voting.total_votes};{voting.expected_votes}:;{voting.quorum}:;0;{voting.expected_votes}")
    paths = sum(link.paths for link in ring.links)
    data.append(f"links_down={paths - sum(link.connected for link in ring.links)};0;;0;{paths}")
    latencies = [link.latency for view in running for link in view.links if link.connected and link.latency is not None]
    if latencies:
        data.append(f"latency={max(latencies) / 1000:.3f}ms;;;0")
    retransmits = [view.retransmits for view in running if view.retransmits is not None]
    if retransmits:
        data.append(f"retransmits={sum(retransmits)}c;;;0")
    return data


def print_overview(clusters: Sequence[ClusterOverview], out: Output) -> list[int]:
    """Print one line per cluster, starting with the cluster that has the most severe problem.

    Return an exit code for each cluster that could not be queried.
    """
    out.document({"clusters": clusters})
    width = max((len(cluster.name) for cluster in clusters), default=0)
    state_width = max((len(cluster.summary) for cluster in clusters if cluster.error is None), default=0)
    for cluster in sorted(clusters, key=attrgetter("severity.rank", "name", "directory")):
        mark = out.mark(cluster.severity)
        out.data(f"{mark} {cluster.name:{width}}  {cluster.summary:{state_width}}  {cluster.directory}")
    return [cluster.error.exit_code for cluster in clusters if cluster.error is not None]


async def watch(args: argparse.Namespace, out: Output) -> int:
    """Print cluster events until interrupted, or until the limit of --for or --count is reached."""
    last: Ring | None = None
    change_count = 0
    needs_directory = "--record" if args.record else ""
    async with open_cluster(args, out, evaluate=False, needs_directory=needs_directory) as workflow:
        with suppress(TimeoutError):
            async with (
                asyncio.timeout(args.duration),
                asyncio.TaskGroup() as tasks,
                aclosing(watched_ring(workflow, args, out)) as changes,
            ):
                logs = tasks.create_task(_print_logs(workflow, out)) if args.logs else None
                async for change in changes:
                    if isinstance(change, Ring):
                        if last is None or _significant_fields(last) != _significant_fields(change):
                            out.document({"event": "ring", **ring_document(change)})
                        if last is None:
                            print_ring(out, workflow.state.cluster.name, change, now=time.time())
                            out.data()
                        last = change
                        continue
                    out.document({"event": "change", **change.to_json()})
                    out.data(event_line(change, out))
                    out.flush()
                    change_count += 1
                    if args.count is not None and change_count >= args.count:
                        break
                if logs is not None:
                    logs.cancel()
    return exit_codes.UNREACHABLE if last is None else ring_exit_code(last)


async def _print_logs(workflow: Workflow, out: Output) -> None:
    """Print the corosync and Pacemaker log lines of all nodes as they arrive."""
    async with aclosing(workflow.ring.logged_lines()) as lines:
        async for line in lines:
            out.document({"event": "log", "at": line.at, "node": line.node, "text": line.text, "program": line.program})
            out.data(f"{format_clock(line.at)}   {line.node}: {line.labeled_text}")
            out.flush()


def _significant_fields(ring: Ring) -> object:
    """Return the fields of the cluster state that `watch --json` compares to detect a change."""
    findings = [(finding.code, finding.node, finding.place) for finding in ring.findings]
    resources = ring.pacemaker.resources if ring.pacemaker else ()
    replicas = [(node, replica.state, replica.rating) for item in resources for node, replica in item.replicas.items()]
    return cluster_health(ring), ring.quorate, ring.members, findings, replicas


async def watched_ring(
    workflow: Workflow, args: argparse.Namespace, out: Output
) -> AsyncGenerator[Ring | RingEvent, None]:
    """Yield cluster states and events until closed. `args` provides --interval, --record and --hooks.

    If recording or a hook fails, the failure is reported and monitoring continues.
    """
    hooks = read_hooks(args.hooks) if args.hooks else ()
    async with (
        hooked(hooks, workflow.state.cluster.name, partial(print_note, out)) as call_hooks,
        aclosing(workflow.ring.changes(args.interval, record=args.record)) as changes,
    ):
        async for change in changes:
            if isinstance(change, RingEvent):
                call_hooks(change)
            yield change


_MAX_RUNS = 1_000  # number of most recent operations to list
_SHORT_GAP = 60.0  # seconds; shorter gaps, such as a restart of the console, are not shown
_READ_LOGS_HINT = "Use --read-logs to list the fencings, reboots and promotions in the nodes' logs."


async def history(args: argparse.Namespace, out: Output) -> int:
    """Print the recorded events, or the state of the cluster at a past time."""
    if args.csv and (args.at is not None or out.json):
        raise UsageError("--csv cannot be combined with --at or --json.", changed="")
    if args.read_logs and args.at is not None:
        raise UsageError("--read-logs cannot be combined with --at.", changed="")
    now = time.time()
    moment = parse_past(args.since if args.at is None else args.at, now)
    directory = Directory.open(args.directory)
    is_recorded = history_path(directory).exists()
    if not is_recorded and not args.read_logs:
        next_step = f"To record it, run `corotui watch --record` or keep the console open. {_READ_LOGS_HINT}"
        raise WorkError("No history has been recorded for this cluster yet.", changed="", next_step=next_step)
    if args.at is not None:
        with read_history(directory) as history:
            _print_state(directory, history, moment, now, out)
        return exit_codes.DONE
    events: list[RingEvent] = []
    monitoring_gaps = [Gap(moment, None)]
    if is_recorded:
        with read_history(directory) as history:
            events = list(history.events(moment, now))
            monitoring_gaps = list(gaps(history.watched(moment, now), moment, now))
    if args.read_logs:
        async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
            logged = await workflow.ring.log_events.read(moment)
        events = logged.merged(events)
        if logged.unread:
            out.important(f"The logs of {', '.join(logged.unread)} could not be read, so events may be missing.")
    _print_changes(directory, events, monitoring_gaps, (moment, now), args, out)
    return exit_codes.DONE


def _print_changes(
    directory: Directory,
    events: Sequence[RingEvent],
    monitoring_gaps: Sequence[Gap],
    period: tuple[float, float],
    args: argparse.Namespace,
    out: Output,
) -> None:
    """Print the recorded events, the operations with their operators, and long gaps in monitoring."""
    since, now = period
    with Journal(directory) as journal:
        runs = [run for run in journal.runs(_MAX_RUNS) if run.began >= since]
    operations = [
        RingEvent(run.began, EventKind.OPERATION, fields=EventFields(title=run.title, operator=run.operator or None))
        for run in runs
    ]
    out.document({"since": since, "until": now, "events": events, "gaps": monitoring_gaps, "runs": operations})
    unmonitored = [
        RingEvent(gap.began, EventKind.NOT_MONITORED, fields=EventFields(until=gap.ended))
        for gap in monitoring_gaps
        if (gap.ended or now) - gap.began >= _SHORT_GAP
    ]
    changes = sorted((*operations, *events, *unmonitored), key=attrgetter("at"))
    if args.csv:
        out.lines(csv_lines(changes))
    elif changes:
        for day, daily_changes in groupby(changes, lambda change: format_datetime(change.at).partition(" ")[0]):
            out.lines([day, *(event_line(change, out) for change in daily_changes)])
    else:
        out.info(f"No events were recorded since {format_datetime(since)}.")
    if unmonitored and unmonitored[-1].fields.until is None and not (args.read_logs or args.csv or out.json):
        out.info(_READ_LOGS_HINT)


def _print_state(directory: Directory, history: HistoryReader, at: float, now: float, out: Output) -> None:
    past = past_ring(history, at, now)
    if past is None:
        raise WorkError(f"The recorded history begins after {format_datetime(at)}.", changed="")
    out.document({"at": at, "seen_at": past.seen_at, "gap": past.gap, "ring": ring_document(past.ring)})
    out.data(f"State at {format_datetime(at)} ({format_age(now - at)} ago)")
    if past.gap:
        out.data(f"The cluster was not monitored at that time. Showing the state at {format_datetime(past.seen_at)}.")
    out.data()
    print_ring(out, directory.read_cluster().name, past.ring, now=past.seen_at)
    out.findings(past.ring.findings, title="Findings at that time:")


_CSV_KEYS = ("text", "severity", "node", "detail", "kind", "source", "message", "message_detail", "fields")
"""The JSON keys of an event that become the CSV columns after the time column. Add new columns at the end."""


def csv_lines(changes: Iterable[RingEvent]) -> list[str]:
    """Return events as CSV lines with a header. Times are in the local time zone.

    Cells that begin with one of `=+-@` are escaped, because they contain text from nodes and a spreadsheet would
    evaluate them as formulas.
    """
    table = io.StringIO()
    rows = csv.writer(table, lineterminator="\n")
    rows.writerow(("time", "event", *_CSV_KEYS[1:]))
    for change in changes:
        moment = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(change.at))
        document = {**change.to_json(), "fields": json.dumps(redact_json(change.fields_json()))}
        cells = [redact(str(document[key] or "")) for key in _CSV_KEYS]
        rows.writerow((moment, *(f"'{cell}" if cell.startswith(("=", "+", "-", "@")) else cell for cell in cells)))
    return lines_of(table.getvalue())


def print_ring(out: Output, cluster: str, ring: Ring, *, now: float) -> None:
    """Print a summary line, followed by the overview, the links and the quorum device as the console shows them."""
    context = out.context(now)
    page = render_ring(replace(ring, findings=()), (), {}, context)
    # Only the console shows the events below the horizontal rule.
    rows = takewhile(lambda row: row.line != context.rule(), page)
    headline = textwrap.wrap(f"{cluster}: {_summary(ring)}", context.width, break_on_hyphens=False)
    summary = [*headline, *describe_votes(ring)]
    if ring.pacemaker and (untested := describe_untested(ring.pacemaker.version)):
        summary.append(untested)
    out.lines(summary, _overview_lines(ring, context), lines_of(plain_text(rows).rstrip()))


def _overview_lines(ring: Ring, context: RenderContext) -> list[str]:
    """Return the nodes and the grid with nothing folded, or no lines if the cluster has no services."""
    overview = make_overview(ring)
    if not overview.rows:
        return []
    nodes = render_nodes(ring, overview.nodes, context, is_open=True)
    return lines_of(plain_text(sections(nodes, render_grid(overview, context, lambda _: True))))


def event_line(event: RingEvent, out: Output) -> str:
    """Format an event as one line that starts with the time of day."""
    return f"{format_clock(event.at)} {out.mark(event.severity)} {event.text:<34} {event.detail}".rstrip()


def _summary(ring: Ring) -> str:
    """Describe the health, the number of members and the quorum state."""
    if not ring.any_reachable:
        return ring.silence_text
    if not ring.is_membership_known:
        return f"{describe_health(ring)}, membership unknown"
    return f"{describe_health(ring)}, {ring.member_count} nodes in the cluster, {ring.quorum_text}"
