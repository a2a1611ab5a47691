"""`corotui why`: list past incidents and explain one of them, from the nodes' logs or from files."""

from __future__ import annotations

import argparse
import shutil
import textwrap
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import tzinfo
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.host import open_cluster
from corotui.cli.output import Output
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.redaction import redact
from corotui.errors import UsageError
from corotui.incidents import text
from corotui.incidents.analysis import analyse
from corotui.incidents.coverage_text import coverage_text, has_unread_lines
from corotui.incidents.json_form import report_document
from corotui.incidents.model import Incident, IncidentReport
from corotui.incidents.presentation import LINK_FAILURES, ROLE_LABELS, link_sentences, period_text, silence_notes
from corotui.incidents.report_file import check_report_path, write_report
from corotui.incidents.selection import DEFAULT_PERIOD, NEAR, affecting, known_nodes, latest, nearest
from corotui.incidents.time_text import format_tenths
from corotui.logs.files import read_logs
from corotui.logs.model import LogEvent, LogSet
from corotui.logs.past_times import PastPeriod, parse_period
from corotui.logs.timestamps import DAY, parse_zone

_MAX_LISTED = 30
_LABEL_WIDTH = 10


async def why(args: argparse.Namespace, out: Output) -> int:
    """List the incidents, and explain the latest or the selected one."""
    now = time.time()
    if args.zone and not args.files:
        raise UsageError("--zone requires --from. The nodes report their own time zone.", changed="")
    if args.output is not None:
        check_report_path(Path(args.output))
    if args.files:
        logs = read_logs(args.files, _zone(args.zone))
        at, since = _times(args, now, _end_of(logs))
        report = analyse(logs, since)
        at = _on_day_of_incident(report.incidents, args.at, now) or at
    else:
        at, since = _times(args, now, now)
        if since is None:
            since = min(now - DEFAULT_PERIOD, (at.start if at else now) - NEAR)
        async with open_cluster(args, out, evaluate=False) as workflow:
            if args.node is not None:
                _check_node(args.node, [node.name for node in workflow.state.cluster.nodes])
            report = await workflow.incidents.find(since)
    if args.node is not None:
        _check_node(args.node, known_nodes(report))
        report = replace(report, incidents=tuple(affecting(report.incidents, args.node)))
    selected = _select(report.incidents, at)
    if args.output is not None:
        write_report(Path(args.output), report, [selected] if selected else [])
        out.info(f"Wrote {args.output}.")
        if args.files:
            out.info("Read it before you share it: with --from, only passwords that are marked as such are removed.")
    if out.json:
        out.document(report_document(report, report.incidents, selected))
        return exit_codes.DONE
    out.lines(
        list(_listing(report, selected, args.node, lists_planned=args.planned)),
        [f"No incident is within an hour of {format_datetime(at.start)}."] if at and not selected else [],
        *(_explanation(selected, report, show_lines=args.lines) if selected else ()),
        list(_link_failures(report, show_lines=args.lines)),
        ["Logs read:", *(f"  {sentence}" for sentence in coverage_text(report))],
    )
    if has_unread_lines(report):
        out.important('Warning: a part of the input was not read, so the answer may be incomplete. See "Logs read".')
    if len(report.incidents) > 1:
        out.info("Use --at TIME to explain another incident, and --lines to see the log lines.")
    return exit_codes.DONE


def _zone(name: str | None) -> tzinfo | None:
    zone = parse_zone(name) if name else None
    if name and zone is None:
        raise UsageError(f"{name!r} is not a time zone.", changed="", next_step="Use a form like Asia/Tokyo or +09:00.")
    return zone


def _check_node(node: str, known: Sequence[str]) -> None:
    if node not in known:
        raise UsageError(f"There is no node named {node!r}. The nodes are {format_list(known)}.", changed="")


def _times(args: argparse.Namespace, now: float, end: float) -> tuple[PastPeriod | None, float | None]:
    """Return the values of --at and --since. A time without a date is its last occurrence before `end`."""
    # The time that someone remembers can be a little after the end of the logs.
    at = None if args.at is None else parse_period(args.at, now, min(end + NEAR, max(now, end)))
    since = None if args.since is None else parse_period(args.since, now, end).start
    if at is not None and since is not None and at.start < since:
        raise UsageError("The time of --at is before the time of --since.", changed="")
    return at, since


def _end_of(logs: LogSet) -> float:
    return max((source.last or 0.0 for node in logs.nodes for source in node.sources), default=0.0)


def _on_day_of_incident(incidents: Sequence[Incident], written: str | None, now: float) -> PastPeriod | None:
    """Return the last occurrence of a time such as "03:12" at which there is an incident."""
    if written is None:
        return None
    for incident in reversed(incidents):
        with suppress(UsageError):  # the time has a date, which is after this incident
            at = parse_period(written, now, incident.end + NEAR)
            if _select([incident], at):
                return at
    return None


def _select(incidents: Sequence[Incident], at: PastPeriod | None) -> Incident | None:
    """Return the incident at the given time, or the latest unplanned one."""
    if at is None:
        return latest(incidents)
    end = at.start + at.seconds
    if at.seconds == DAY:
        return next((incident for incident in reversed(incidents) if at.start <= incident.start < end), None)
    return nearest(incidents, at.start, end)


def _listing(
    report: IncidentReport, selected: Incident | None, node: str | None, *, lists_planned: bool
) -> Iterator[str]:
    scope = f" that affected {node}" if node else ""
    scope += " in these logs" if report.since is None else f" since {format_datetime(report.since)}"
    if not report.incidents:
        unread = [logs.node for logs in report.nodes if not logs.sources]
        yield f"No incident was found{scope}."
        if unread:
            yield f"The logs of {format_list(unread)} are missing, so the answer is incomplete."
        return
    relevant = [item for item in report.incidents if lists_planned or not item.planned or item is selected]
    listed = [incident for incident in relevant[:-_MAX_LISTED] if incident is selected]
    listed += relevant[-_MAX_LISTED:]
    part = f", {len(listed)} listed" if len(listed) < len(report.incidents) else ""
    yield f"{format_count(len(report.incidents), 'incident')}{scope}{part}:"
    if folded := [item for item in report.incidents if item.planned and item is not selected and not lists_planned]:
        outages = sum(any(downtime.resource for downtime in item.downtimes) for item in folded)
        with_outage = f", {outages} with an outage" if outages else ""
        yield f"  ({format_count(len(folded), 'planned incident')} not listed{with_outage}; use --planned)"
    hidden = [incident for incident in relevant[:-_MAX_LISTED] if incident is not selected]
    if hidden:
        yield f"  ({format_count(len(hidden), 'earlier incident')} not listed; --json lists all)"
    width = max((len(text.headline(incident)) for incident in listed), default=0)
    for incident in listed:
        marker = ">" if incident is selected else " "
        cause = text.short_cause(incident)
        yield f"{marker} {format_datetime(incident.start)}  {text.headline(incident):{width}}  {cause}".rstrip()


def _explanation(incident: Incident, report: IncidentReport, *, show_lines: bool) -> list[list[str]]:
    title = f"{text.headline(incident)}, {period_text(incident)}"
    return [
        [title, *_summary(incident, show_lines=show_lines)],
        list(_timeline(incident, report, show_lines=show_lines)),
    ]


def _summary(incident: Incident, *, show_lines: bool) -> Iterator[str]:
    width = min(max(shutil.get_terminal_size((120, 24)).columns, 60), 120) - _LABEL_WIDTH - 3
    for label, sentences in text.summary(incident):
        lines = []
        for sentence in sentences:
            lines += textwrap.wrap(redact(sentence.text), width, break_long_words=False, break_on_hyphens=False)
            if show_lines:
                lines += _evidence(sentence)
        for number, line in enumerate(lines):
            yield f"  {'' if number else label:{_LABEL_WIDTH}}{line}"


def _link_failures(report: IncidentReport, *, show_lines: bool) -> Iterator[str]:
    if report.link_failures:
        yield f"{LINK_FAILURES}:"
    for sentence in link_sentences(report)[:_MAX_LISTED]:
        yield f"  {sentence.text}"
        if show_lines:
            yield from (f"  {line}" for line in _evidence(sentence))


def _evidence(sentence: text.Sentence) -> list[str]:
    return [f"  {line}" for line in (*map(_quoted, sentence.source.evidence), *silence_notes(sentence.source))]


def _quoted(event: LogEvent) -> str:
    return f"{text.line_location(event.line)}  {event.line.program}: {event.line.text.strip()}"


def _timeline(incident: Incident, report: IncidentReport, *, show_lines: bool) -> Iterator[str]:
    width = max((len(entry.event.node) for entry in incident.timeline), default=0)
    day = format_datetime(incident.start)[:10]
    for entry in incident.timeline:
        if format_datetime(entry.at)[:10] != day:
            day = format_datetime(entry.at)[:10]
            yield f"  {day}"
        role = ROLE_LABELS.get(entry.role, "")
        description = text.entry_text(entry, report.node_names)
        yield f"  {format_tenths(entry.at)}  {role:8}  {entry.event.node:{width}}  {description}"
        for event in entry.events if show_lines else ():
            yield f"      {_quoted(event)}"
