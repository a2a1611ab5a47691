"""`corotui watch` and `history`: show the live events and the history of a cluster."""

import argparse
import asyncio
import csv
import io
import json
import time
from collections.abc import AsyncGenerator, Iterable, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from itertools import groupby
from operator import attrgetter

from corotui.changes.config.operation_event import operation_event
from corotui.cli import exit_codes
from corotui.cli.host import open_cluster
from corotui.cli.output import Output, print_note
from corotui.cli.ring_output import print_ring
from corotui.cli.session import open_directory, open_workflow
from corotui.cluster.json_form import to_json_form
from corotui.cluster.phrasing import format_age, format_clock, format_datetime
from corotui.cluster.redaction import redact, redact_json
from corotui.cluster.text import lines_of
from corotui.directory.directory import Directory
from corotui.engine.record.journal import Journal
from corotui.errors import UsageError, WorkError
from corotui.logs.past_times import parse_past
from corotui.monitor.events.hooks import hooked, read_hooks
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.events.resources import outages_in
from corotui.monitor.history.gap_events import gap_events
from corotui.monitor.history.store import (
    Gap,
    HistoryReader,
    gaps,
    past_ring,
    read_history,
    ring_of,
    stored_past,
    views_of,
)
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.stability.text import describe_missed, with_losses
from corotui.monitor.stability.timeline import SPANS, make_axis, make_timeline, span_since
from corotui.monitor.suspensions import Suspensions
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.past.periods import Period, clipped
from corotui.past.ring.merging import merged_past
from corotui.past.ring.model import WEEK, RingPast
from corotui.views.layout import Row, plain_text
from corotui.views.timeline import render_legend, render_timeline, timeline_cells
from corotui.workflow.workflow import Workflow


async def watch(args: argparse.Namespace, out: Output) -> int:
    """Print cluster events until interrupted, or until the limit of --for or --count is reached."""
    last: Ring | None = None
    change_count = 0
    suspensions = Suspensions(args.interval)
    gap_lines: list[str] = []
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
                        _print_missed(suspensions, change, out)
                        gap_lines = _print_new_gaps(gap_lines, out)
                        last = change
                        continue
                    out.document({"event": "change", **change.to_json()})
                    out.data(event_line(change, out))
                    out.flush()
                    if change.kind is not EventKind.DIAGNOSED:  # scripts count on the changes of the cluster
                        change_count += 1
                    if args.count is not None and change_count >= args.count:
                        break
                if logs is not None:
                    logs.cancel()
    return exit_codes.UNREACHABLE if last is None else cluster_verdict(last).exit_code


def _print_new_gaps(printed: list[str], out: Output) -> list[str]:
    """A gap is a message and not an event, so it calls no hook. Return the lines about the present gaps."""
    lines = out.gap_lines()
    for line in lines:
        if line not in printed:
            out.info(line)
    return lines


def _print_missed(suspensions: Suspensions, ring: Ring, out: Output) -> None:
    """What the logs show about a suspension is a message and not an event, so it calls no hook."""
    suspensions.note(time.time())
    missed = suspensions.take_missed(time.time())
    if missed is not None and ring.stability is not None:
        for sentence in describe_missed(ring.stability, missed):
            out.important(sentence)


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
    return cluster_verdict(ring).problems, ring.quorate, ring.members, findings, replicas


async def watched_ring(
    workflow: Workflow, args: argparse.Namespace, out: Output, *, diagnoses: bool = True
) -> AsyncGenerator[Ring | RingEvent]:
    """Yield cluster states and events until closed. `args` provides --interval, --record, --hooks and --no-doctor.

    If recording or a hook fails, the failure is reported and monitoring continues.
    """
    report = partial(print_note, out)
    hooks = read_hooks(args.hooks, workflow.state.node_names, report) if args.hooks else ()
    workflow.ring.diagnoses_unasked = diagnoses and not args.no_doctor
    async with (
        hooked(hooks, workflow.state.cluster.name, report) as call_hooks,
        aclosing(workflow.ring.changes(args.interval, record=args.record)) as changes,
    ):
        async for change in changes:
            call_hooks(change)
            yield change


_MAX_RUNS = 1_000  # number of most recent operations to list
_MAX_ROWS = 72  # of the timeline; above that, calm lanes are folded
_SHORT_GAP = 60.0  # seconds; shorter gaps, such as a restart of the console, are not shown
_LOGGED_LANES = "For the times without monitoring, the chart shows what corosync has logged."
_READ_LOGS_HINT = "Use --read-logs to list the token losses, fencings, reboots and outages in the nodes' logs."


async def history(args: argparse.Namespace, out: Output) -> int:
    """Print the recorded events, or the state of the cluster at a past time."""
    if args.csv and (args.at is not None or out.json):
        raise UsageError("--csv cannot be combined with --at or --json.", changed="")
    if args.read_logs and args.at is not None:
        raise UsageError("--read-logs cannot be combined with --at.", changed="")
    now = time.time()
    moment = parse_past(args.since if args.at is None else args.at, now)
    directory = open_directory(args, out)
    is_recorded = directory.history_db.exists()
    if not is_recorded and not args.read_logs:
        next_step = f"To record it, run `corotui watch --record` or keep the console open. {_READ_LOGS_HINT}"
        raise WorkError("No history has been recorded for this cluster yet.", changed="", next_step=next_step)
    if args.at is not None:
        with read_history(directory) as history:
            _print_state(directory, history, moment, now, out)
        return exit_codes.DONE
    events: list[RingEvent] = []
    monitoring_gaps = [Gap(moment, None)]
    past = RingPast()
    links: set[int] = set()
    sample = None
    if is_recorded:
        with read_history(directory) as history:
            past = history.past(min(moment, now - SPANS[0]), now, SPANS[-1])
            sample = history.sample_at(now)
            links = {link.link for view in views_of(sample) for link in view.links} if sample else set()
            events = list(history.events(moment, now))
            monitoring_gaps = list(gaps(history.watched(moment, now), moment, now))
    if args.read_logs:
        async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
            logged = await workflow.ring.log_events.read(moment)
            # The members at the beginning of the period follow from all changes since the last monitored state.
            oldest = min(moment, max(sample.at, now - WEEK)) if sample else moment
            ring = await workflow.status.query(look_back=now - oldest)
        if sample is not None and ring.stability is not None and monitoring_gaps and monitoring_gaps[-1].ended is None:
            unwatched = gap_events(ring.stability.past, ring_of(sample), Period(monitoring_gaps[-1].began, time.time()))
            events += [event for event in unwatched if event.at >= moment]
        events = logged.merged(events)
        if ring.stability is not None:  # its only reading is the maximum of the whole period
            past = merged_past(past, replace(ring.stability.past, readings=()))
        past = replace(past, outages=outages_in(events))
        links |= {link.link for link in ring.links}
        if logged.unread:
            out.important(f"The logs of {', '.join(logged.unread)} could not be read, so events may be missing.")
    if not args.csv:
        _print_timeline(directory, past, links, (moment, now), out)
    _print_changes(directory, events, monitoring_gaps, past, (moment, now), args, out)
    return exit_codes.DONE


def _print_timeline(
    directory: Directory, past: RingPast, links: set[int], period: tuple[float, float], out: Output
) -> None:
    """Print the part of the period about which anything is known."""
    since, now = period
    times = [part.since for part in past.ring_observed]
    times += [outage.since for outage in past.outages]
    times += [item.at for item in past.disturbances]
    times += [reading.at for reading in past.readings]
    if not times:
        return
    span = now - since
    if min(times) > now - SPANS[-1]:
        span = min(max(span, SPANS[0]), span_since(min(times), now))
    axis = make_axis(now, span, timeline_cells(out.context(now).width))
    past = replace(past, readings=stored_past(directory, axis.since, now, axis.step).readings)
    timeline = make_timeline(past, [node.name for node in directory.read_cluster().nodes], links, axis, now)
    rows = [*render_timeline(timeline, _MAX_ROWS, now), Row(render_legend(timeline))]
    out.lines(lines_of(plain_text(rows)), [""])


def _print_changes(
    directory: Directory,
    events: Sequence[RingEvent],
    monitoring_gaps: Sequence[Gap],
    past: RingPast,
    period: tuple[float, float],
    args: argparse.Namespace,
    out: Output,
) -> None:
    """Print the recorded events, the operations with their operators, and long gaps in monitoring."""
    since, now = period
    with Journal(directory) as journal:
        runs = [run for run in journal.runs(_MAX_RUNS) if run.began >= since]
        operations = [operation_event(run, journal.entries(run.id)) for run in runs]
    disturbances = tuple(item for item in past.disturbances if item.at >= since)
    stability = {
        "disturbances": to_json_form(disturbances),
        "observed": to_json_form(clipped(past.ring_observed, since, now)),
    }
    out.document(
        {"since": since, "until": now, "events": events, "gaps": monitoring_gaps, "runs": operations, **stability}
    )
    events = with_losses(events, disturbances)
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
    is_from_logs = any(clipped(past.ring_observed, gap.at, gap.fields.until or now) for gap in unmonitored)
    if is_from_logs and not (args.csv or out.json):
        out.info(_LOGGED_LANES)
    if unmonitored and not (args.read_logs or args.csv or out.json):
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


def event_line(event: RingEvent, out: Output) -> str:
    """Format an event as one line that starts with the time of day."""
    return f"{format_clock(event.at)} {out.mark(event.severity)} {event.text:<33}  {event.detail}".rstrip()
