"""`corotui status`, `watch` and `history`: the ring now, as it changes, and as it was."""

from __future__ import annotations

import argparse
import asyncio
import csv
import io
import json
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
from corotui.cli.output import Output
from corotui.cli.session import open_workflow, print_note
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import excerpt, format_age, format_clock, format_count, format_moment, parse_past
from corotui.cluster.text import lines_of
from corotui.console.render.layout import plain_text
from corotui.console.render.ring import render_ring
from corotui.directory import Directory
from corotui.directory.known_clusters import known_clusters
from corotui.errors import UsageError, WorkError
from corotui.ring.event_kinds import EventFields, EventKind
from corotui.ring.history.store import HistoryReader, gaps, history_path, past_ring, read_history
from corotui.ring.hooks import hooked, read_hooks
from corotui.ring.membership import SEPARATE_RINGS, SPLIT_BRAIN
from corotui.ring.model import Ring, RingEvent
from corotui.rollout.history.journal import Journal
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.clusters import ClusterOverview, survey
from corotui.workflow.ring import votes_words, voting_view
from corotui.workflow.workflow import Workflow


async def status(args: argparse.Namespace, out: Output) -> int:
    """Asks the nodes once and prints the ring. Returns the exit code."""
    if args.all:
        return await _list_clusters(args, out)
    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        ring = await workflow.ring.query()
        cluster = workflow.state.cluster.name
    if args.check:
        state = check_state(ring)
        out.document({"state": state.name, **ring.to_json()})
        out.data(check_line(cluster, ring))
        return state
    out.document(ring.to_json())
    print_ring(out, cluster, ring, now=time.time())
    out.findings(ring.findings, title="")
    return ring_exit_code(ring)


def on_error(arguments: Sequence[str], what: str, out: Output) -> int | None:
    """Prints an error of `status --check` as UNKNOWN: monitoring takes exit codes 1 and 2 for WARNING and CRITICAL.

    Returns that exit code; None for other command lines, whose errors are printed as usual.
    """
    if "--check" not in arguments:
        return None
    out.document({"state": "UNKNOWN", "text": what})
    out.data(state_line(CheckState.UNKNOWN, what))
    return CheckState.UNKNOWN


async def _list_clusters(args: argparse.Namespace, out: Output) -> int:
    """Prints a line for each known cluster. Asks no question: the line of a cluster that needs an answer says so."""
    directories = known_clusters(Path(args.directory))
    out.show_status(f"asking {format_count(len(directories), 'cluster')} ...")
    prompter = NonInteractive(accept_new_host_keys=args.accept_new_host_keys)
    clusters = [cluster async for cluster in survey(directories, prompter)]
    codes = print_overview(clusters, out)
    if not clusters:
        out.info("No cluster is known yet. `corotui new DIR` creates one, `corotui practice` one to practise on.")
    codes += [ring_exit_code(cluster.ring) for cluster in clusters if cluster.ring is not None]
    return max(codes, default=exit_codes.DONE)


def ring_exit_code(ring: Ring) -> int:
    """The exit code for a ring. A node that could not be reached outweighs what the other nodes say."""
    if not all(node.reachable for node in ring.nodes):
        return exit_codes.UNREACHABLE
    return exit_codes.DONE if ring.healthy and ring.above is not Severity.ERROR else exit_codes.FAILED


_MAX_TEXT = 300  # characters before the performance data; some notifications are text messages


class CheckState(IntEnum):
    """The states of a service. Their numbers are the exit codes of a plugin."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


def check_state(ring: Ring) -> CheckState:
    """Judges the ring and what runs above it. Without quorum, or with two quorate rings, services are in danger.

    While nodes that may have quorum do not answer, the state is UNKNOWN.
    """
    if not ring.is_heard or ring.unheard:
        return CheckState.UNKNOWN
    is_split = any(finding.code in (SEPARATE_RINGS, SPLIT_BRAIN) for finding in ring.findings)
    if not ring.quorate or is_split or ring.above is Severity.ERROR:
        return CheckState.CRITICAL
    return CheckState.OK if ring.healthy and ring.above is Severity.OK else CheckState.WARNING


def check_line(cluster: str, ring: Ring) -> str:
    """The line for a ring: its members, the gravest finding and how many more there are, and figures."""
    text = f"{cluster}: {ring_words(ring)}"
    if ring.findings:
        text += f". {ring.findings[0].what}"
        if len(ring.findings) > 1:
            text += f" {format_count(len(ring.findings) - 1, 'more finding')}."
    return f"{state_line(check_state(ring), text)} | {' '.join(_performance_data(ring))}"


def state_line(state: CheckState, text: str) -> str:
    """A line without performance data. These begin with a "|", so the text must have none."""
    return f"COROSYNC {state.name} - {excerpt(text.replace('|', '/'), _MAX_TEXT)}"


def _performance_data(ring: Ring) -> list[str]:
    """Figures for monitoring, each as label=value;warning;critical;minimum;maximum. The range "3:" warns below 3."""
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
    """Prints a line for each cluster, the gravest state first. Returns the exit codes of those that gave no answer."""
    out.document({"clusters": clusters})
    width = max((len(each.name) for each in clusters), default=0)
    state_width = max((len(each.summary) for each in clusters if each.error is None), default=0)
    for each in sorted(clusters, key=lambda each: (each.severity.rank, each.name, each.directory)):
        out.data(f"{out.mark(each.severity)} {each.name:{width}}  {each.summary:{state_width}}  {each.directory}")
    return [each.error.exit_code for each in clusters if each.error is not None]


async def watch(args: argparse.Namespace, out: Output) -> int:
    """Prints the changes of the ring until it is interrupted. Returns the exit code."""
    last: Ring | None = None
    change_count = 0
    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        with suppress(TimeoutError):
            async with (
                asyncio.timeout(args.duration),
                asyncio.TaskGroup() as beside,
                aclosing(watched_ring(workflow, args, out)) as changes,
            ):
                logs = beside.create_task(_print_logs(workflow, out)) if args.logs else None
                async for change in changes:
                    if isinstance(change, Ring):
                        if last is None or _gist(last) != _gist(change):
                            out.document({"event": "ring", **change.to_json()})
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
    """Prints each line that a node logs."""
    async with aclosing(workflow.ring.logged_lines()) as lines:
        async for line in lines:
            out.document({"event": "log", "at": line.at, "node": line.node, "text": line.text})
            out.data(f"{format_clock(line.at)}   {line.node}: {line.text}")
            out.flush()


def _gist(ring: Ring) -> object:
    """The part of a ring whose change is worth a new document."""
    findings = [(finding.code, finding.node, finding.place) for finding in ring.findings]
    return ring.healthy, ring.quorate, ring.members, findings


async def watched_ring(
    workflow: Workflow, args: argparse.Namespace, out: Output
) -> AsyncGenerator[Ring | RingEvent, None]:
    """Yields the ring and its changes, until it is closed. `args` are those of `watch_arguments`.

    If the history or a hook fails, that is said, and the watch goes on.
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


_MAX_RUNS = 1_000  # the newest things done to a cluster that are listed
_SHORT_GAP = 60.0  # seconds: when a console is closed and opened again, or a new one takes over, that is no news


async def history(args: argparse.Namespace, out: Output) -> int:
    """Prints changes or a past state. Returns the exit code."""
    if args.csv and (args.at is not None or out.json):
        raise UsageError("--csv is for changes, without --at and --json.", changed="")
    now = time.time()
    moment = parse_past(args.since if args.at is None else args.at, now)
    directory = Directory.open(args.directory)
    if not history_path(directory).exists():
        next_step = "The console writes it while it watches the ring, and so does `corotui watch --record`."
        raise WorkError("This ring has no history yet.", changed="", next_step=next_step)
    with read_history(directory) as history:
        if args.at is None:
            _print_changes(directory, history, moment, now, args, out)
        else:
            _print_state(directory, history, moment, now, out)
    return exit_codes.DONE


def _print_changes(
    directory: Directory, history: HistoryReader, since: float, now: float, args: argparse.Namespace, out: Output
) -> None:
    """Prints what happened to the ring, what was done to it by whom, and when nobody looked for long."""
    events = list(history.events(since, now))
    unseen = list(gaps(history.watched(since, now), since, now))
    with Journal(directory) as journal:
        runs = [run for run in journal.runs(_MAX_RUNS) if run.began >= since]
    done = [
        RingEvent(run.began, EventKind.OPERATION, fields=EventFields(title=run.title, operator=run.operator or None))
        for run in runs
    ]
    out.document({"since": since, "until": now, "events": events, "gaps": unseen, "runs": done})
    unmonitored = [
        RingEvent(gap.began, EventKind.NOT_MONITORED, fields=EventFields(until=gap.ended))
        for gap in unseen
        if (gap.ended or now) - gap.began >= _SHORT_GAP
    ]
    changes = sorted((*done, *events, *unmonitored), key=attrgetter("at"))
    if args.csv:
        out.lines(csv_lines(changes))
    elif changes:
        for day, of_day in groupby(changes, lambda change: format_moment(change.at).partition(" ")[0]):
            out.lines([day, *(event_line(change, out) for change in of_day)])
    else:
        out.info(f"Nothing changed since {format_moment(since)}.")


def _print_state(directory: Directory, history: HistoryReader, at: float, now: float, out: Output) -> None:
    past = past_ring(history, at, now)
    if past is None:
        raise WorkError(f"Nothing is known of {format_moment(at)}: nobody had looked yet.", changed="")
    out.document({"at": at, "seen_at": past.seen_at, "gap": past.gap, "ring": past.ring})
    unseen = f" Nobody looked at that time. This was seen last before, at {format_moment(past.seen_at)}:"
    out.lines([f"The past: {format_moment(at)}, {format_age(now - at)} ago.{unseen if past.gap else ''}", ""])
    print_ring(out, directory.read_cluster().name, past.ring, now=past.seen_at)
    out.findings(past.ring.findings, title="What was found then:")


_CSV_KEYS = ("text", "severity", "node", "detail", "kind", "source", "message", "message_detail", "fields")
"""The JSON keys of an event that follow the time in CSV. New columns go at the end."""


def csv_lines(changes: Iterable[RingEvent]) -> list[str]:
    """The changes as CSV with a header. Times are in the time zone of this machine.

    A spreadsheet takes a cell that begins with one of `=+-@` for a formula, and names come from nodes.
    """
    table = io.StringIO()
    rows = csv.writer(table, lineterminator="\n")
    rows.writerow(("time", "event", *_CSV_KEYS[1:]))
    for change in changes:
        moment = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(change.at))
        document = {**change.to_json(), "fields": json.dumps(change.fields_json())}
        cells = [str(document[key] or "") for key in _CSV_KEYS]
        rows.writerow((moment, *(f"'{cell}" if cell.startswith(("=", "+", "-", "@")) else cell for cell in cells)))
    return lines_of(table.getvalue())


def print_ring(out: Output, cluster: str, ring: Ring, *, now: float) -> None:
    """A headline, then nodes, links and quorum device as the console shows them."""
    state = ""
    if ring.is_heard:
        state = "healthy, " if ring.healthy else "not healthy, "
    context = out.context(now)
    page = render_ring(replace(ring, findings=()), (), {}, context)
    # The events below the rule belong to the console alone.
    rows = takewhile(lambda row: row.line != context.rule(), page)
    out.lines([f"{cluster}: {state}{ring_words(ring)}", *votes_words(ring)], lines_of(plain_text(rows).rstrip()))


def event_line(event: RingEvent, out: Output) -> str:
    """A change on one line, with the time of day."""
    return f"{format_clock(event.at)} {out.mark(event.severity)} {event.text:<34} {event.detail}".rstrip()


def ring_words(ring: Ring) -> str:
    """How many nodes are in the ring, and whether it has quorum."""
    return f"{ring.member_count} nodes in the ring, {ring.quorum_words}" if ring.is_heard else "no node answers"
