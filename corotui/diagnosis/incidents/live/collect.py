"""Collect the log events of all nodes, with one command per node. The nodes filter their logs."""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import field, replace
from datetime import UTC, datetime
from statistics import median_high, median_low
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import QueryGap, ToolFailure, Topic
from corotui.cluster.short_names import short_name
from corotui.cluster.text import one_line
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.live.activity import ReadReadings, with_activity
from corotui.diagnosis.incidents.live.change_records import file_events, login_events, package_events
from corotui.diagnosis.incidents.live.errors import with_last_errors
from corotui.diagnosis.incidents.live.quiet_period import MARGIN
from corotui.diagnosis.incidents.live.verification import verify_on_nodes
from corotui.diagnosis.incidents.model import Incident, IncidentReport, OptionalRecord, UnreadRecord
from corotui.errors import AuthenticationError, CommandStoppedError, CorotuiError, WorkError
from corotui.log_worker import in_log_worker
from corotui.logs.dating import LogClock, RawLog
from corotui.logs.fence_history import missing_from, parse_fence_history
from corotui.logs.files.assemble import assemble, scan_text
from corotui.logs.kinds import LogKind
from corotui.logs.messages.patterns import OWN_ATTRIBUTES
from corotui.logs.model import JOURNAL, Boot, GapKind, LogEvent, LogGap, LogLine, LogSet, LogSource, NodeLogs
from corotui.logs.parser import KEY_PHRASES, PROGRAMS, parse_events
from corotui.past.index import EventIndex
from corotui.patterns import regex
from corotui.ssh.fanout import Shells, StopRequest, cancel_on_stop, on_nodes
from corotui.ssh.remote_script import (
    CHECK_SH,
    new_sentinel,
    read_script,
    sentinel_line,
    with_basics_check,
    with_functions,
)
from corotui.ssh.shell import Shell
from corotui.ssh.tool_reports import OPEN_REPORTS, parse_failures

MAX_LINES: Final = 100_000
"""The maximum number of relevant lines from one log. The newest lines are kept."""
_MAX_BYTES = 64 << 20
_TIMEOUT = 180.0
_FIRST_NOTICE = 3.0  # seconds after which the nodes that have not responded are reported
_NEXT_NOTICE = 20.0
_PHRASES = (*KEY_PHRASES, "Journal started")  # in a container, the latter is the first line of a boot
_SCRIPT = read_script("corotui.diagnosis.incidents.live", "collect.sh")
_BOOT = regex(rb"([0-9a-f]{32}) \D*([\d-]{10} [\d:]{8}) \D*([\d-]{10} [\d:]{8})")
_NUMBERED = regex(rb"^(\d{1,12}):(.*)", re.MULTILINE)
_NODE_OPTION = regex(r"(name|nodeid|ring0_addr):\s*(\S+)")

_TOPICS = {"history": Topic.FENCING, "packages": Topic.PACKAGES, "changed-files": Topic.FILES, "nodes": Topic.CONF}
"""The parts of collect.sh that are not logs."""


@dataclass(frozen=True, slots=True)
class NodeEvents:
    """What one node reported."""

    logs: NodeLogs
    events: Sequence[LogEvent] = ()
    history: Sequence[LogEvent] = ()
    names: tuple[tuple[int, str], ...] = ()
    changes: Sequence[LogEvent] = ()
    unread: tuple[UnreadRecord, ...] = ()
    clock: float | None = None
    """The node's time when the read began, in whole seconds."""
    ahead: float | None = None
    """The seconds by which that is ahead of this machine's clock."""


@dataclass(frozen=True, slots=True)
class SlowNodePolicy:
    """What to do about nodes that take long to deliver their logs."""

    on_waiting: Callable[[Sequence[str]], None] = lambda _: None
    """Receives the nodes that have not responded, after a few seconds and then at intervals."""
    give_up: StopRequest = field(default_factory=StopRequest)
    """Ends the wait. The result has the logs of the nodes that have responded."""


async def find_incidents(
    shells: Shells,
    since: float,
    names: Mapping[int, str],
    *,
    timeout: float | None = None,
    focus: Callable[[IncidentReport], Awaitable[Sequence[Incident]]] | None = None,
    slow_nodes: SlowNodePolicy | None = None,
    readings: ReadReadings = lambda _: (),
) -> IncidentReport:
    """Return the incidents on the nodes since a time. Raises the errors of `collect_logs`.

    `focus` selects the incidents for which the last errors and the machines' activity are read, and the scheduler's
    decisions are replayed.
    """
    nodes = await _collect_nodes(shells, since, timeout, Purpose.WORK, slow_nodes or SlowNodePolicy())
    index = await in_log_worker(EventIndex, _log_set(nodes, names))
    report = await in_log_worker(analyse_index, index, since)
    report = replace(report, unread=tuple(item for node in nodes for item in node.unread))
    if focus is None:
        return report
    numbers = [incident.number for incident in await focus(report)]
    report = await with_last_errors(shells, index, report, _numbered(report, numbers))
    report = await with_activity(shells, index, report, _numbered(report, numbers), readings)
    return report.updated(await verify_on_nodes(shells, index, _numbered(report, numbers)))


def _numbered(report: IncidentReport, numbers: Sequence[int]) -> list[Incident]:
    """Each query replaces the incidents that it has completed."""
    by_number = {incident.number: incident for incident in report.incidents}
    return [by_number[number] for number in numbers]


async def collect_logs(
    shells: Shells,
    since: float,
    names: Mapping[int, str] | None = None,
    *,
    timeout: float | None = None,
    purpose: Purpose = Purpose.WORK,
    slow_nodes: SlowNodePolicy | None = None,
) -> LogSet:
    """Return the events of all nodes from shortly before `since` on. `names` has the node names by node ID.

    A node that fails is reported as a gap. Raises the nodes' errors if no node responds, and WorkError if no node has a
    readable log.
    """
    return _log_set(await _collect_nodes(shells, since, timeout, purpose, slow_nodes or SlowNodePolicy()), names or {})


def seconds_ahead(logs: LogSet) -> float:
    """Return how far most nodes' clocks are ahead. Of two in the middle, it is the one that is closer to this one."""
    offsets = list(logs.clocks_ahead.values()) or [0.0]
    return min(median_low(offsets), median_high(offsets), key=abs)


async def _collect_nodes(
    shells: Shells, since: float, timeout: float | None, purpose: Purpose, slow_nodes: SlowNodePolicy
) -> list[NodeEvents]:
    age = max(0, int(time.time() - since)) + MARGIN
    pending = list(shells.ok)

    async def attempt(shell: Shell) -> NodeEvents | CorotuiError:
        """Return an error as a value, because asyncio logs the exception of a task whose caller was cancelled."""
        try:
            return await _collect(shell, age, timeout or _TIMEOUT, purpose)
        except CorotuiError as error:
            return error

    async def collect(shell: Shell) -> NodeEvents:
        late = WorkError("the node did not deliver its logs in time", node=shell.node, changed="")
        try:
            result = await cancel_on_stop(attempt(shell), slow_nodes.give_up, stopped=late)
        finally:
            pending.remove(shell.node)
        if isinstance(result, CorotuiError):
            raise result
        return result

    async def report_waiting() -> None:
        await asyncio.sleep(_FIRST_NOTICE)
        while pending:
            slow_nodes.on_waiting(tuple(pending))
            await asyncio.sleep(_NEXT_NOTICE)

    reporting = asyncio.create_task(report_waiting())
    try:
        results = await on_nodes(shells, collect)
    finally:
        reporting.cancel()
    if not results.ok:
        results.raise_all()
    nodes = [
        NodeEvents(NodeLogs(node, gaps=(LogGap(GapKind.UNREACHABLE, one_line(result.what, limit=200)),)))
        if isinstance(result, CorotuiError)
        else result
        for node, result in results.by_node.items()
    ]
    if not any(node.logs.sources for node in nodes):
        raise WorkError(
            "No node has a readable journal or log file.",
            changed="",
            next_step="Log in as root, with sudo, or as a member of the group systemd-journal.",
        )
    return nodes


def _log_set(nodes: Sequence[NodeEvents], names: Mapping[int, str]) -> LogSet:
    events = [event for node in nodes for event in node.events]
    events += missing_from(events, (event for node in nodes for event in node.history))
    known = {node_id: name for node in nodes for node_id, name in node.names}
    changes = tuple(event for node in nodes for event in node.changes)
    ahead = {node.logs.node: node.ahead for node in nodes if node.ahead is not None}
    logs = tuple(node.logs for node in nodes)
    return LogSet(tuple(events), logs, {**known, **names}, changes=changes, clocks_ahead=ahead)


async def _collect(shell: Shell, age: int, seconds: float, purpose: Purpose) -> NodeEvents:
    sentinel = new_sentinel()
    phrases = "\n".join((*_PHRASES, "-- Boot ", "-- Reboot --"))
    variables = f"phrases={command(phrases)}\nown_attributes={command(OWN_ATTRIBUTES)}\n"
    script = f"{sentinel_line(sentinel)}{variables}{OPEN_REPORTS}{with_functions(with_basics_check(_SCRIPT))}"
    line = command("sh", "-s", "logs", str(age), str(MAX_LINES), *PROGRAMS)

    async def run(*, privileged: bool) -> tuple[bytes, bytes]:
        try:
            result = await shell.run(
                line,
                stdin=script.encode(),
                privileged=privileged,
                timeout=seconds,
                limit=_MAX_BYTES,
                purpose=purpose,
                reuse_shell=True,
            )
        except CommandStoppedError as error:
            if sentinel.encode() not in error.stdout:
                raise
            return error.stdout, error.stderr
        return result.stdout, result.stderr

    began = time.time()
    try:
        output, reports = await run(privileged=True)
    except AuthenticationError as error:
        if error.stage != "sudo":
            raise
        output, reports = await run(privileged=False)
    ended = time.time()
    failures = parse_failures(reports, sentinel, is_secret=purpose is Purpose.SECRET)
    note_gaps(shell.node, "logs", _query_gaps(shell.node, failures))
    found = await in_log_worker(parse_output, shell.node, output, sentinel, age, failures)
    assert found.clock is not None
    return replace(found, ahead=0.0 if began - 1 <= found.clock <= ended else found.clock + 0.5 - began)


def _query_gaps(node: str, failures: Mapping[str, Sequence[ToolFailure]]) -> Iterator[QueryGap]:
    for part, found in failures.items():
        yield from (QueryGap(node, _TOPICS.get(part, Topic.LOGS), failure) for failure in found)


def parse_output(
    node: str, output: bytes, sentinel: str, age: int, failures: Mapping[str, Sequence[ToolFailure]] | None = None
) -> NodeEvents:
    """Return what the output of collect.sh reports. Raises WorkError if the script did not run.

    `failures` has the tools that have failed, by the first word of their part's title.
    """
    sections, hung = _split(output, sentinel)
    failures = failures or {}
    for title in list(sections):
        # A filter that has failed leaves no line, which would show that nothing has happened.
        if title.partition(" ")[0] in failures.keys() & {JOURNAL, "file"} and not sections[title].strip():
            del sections[title]
            sections["failed"] = b""
    header = re.fullmatch(r"clock (\d{1,11}) ([+-][01]\d[0-5]\d) (\d+)", next(iter(sections), ""))
    if header is None:
        for failure in failures.get("", ()) or failures.get("clock", ()):
            raise WorkError(f"Cannot read the logs, because {failure.full_clause}.", node=node, changed="")
        raise WorkError("the node's sh did not run the script.", node=node, changed="", next_step=CHECK_SH)
    remember_secrets(_text(sections, "cib-settings"))
    now = float(header[1]) + 1
    is_root = header[3] == "0"
    if not is_root and b" systemd[1]: " not in sections.get(JOURNAL, b""):
        # The user can read only their own entries, which would make the node look silent.
        sections.pop(JOURNAL, None)
        sections.pop("boots", None)
    clock = LogClock(now, datetime.strptime(header[2], "%z").tzinfo)
    raw_logs, numbers = _scan(node, sections, clock)
    logs, lines = _assemble(node, raw_logs)
    gaps = [*_gaps(sections, is_root=is_root), *logs.gaps]
    listed = list(_listed_boots(sections.get("boots", b"")))
    sources = list(logs.sources)
    if listed and LogGap(GapKind.TRUNCATED, JOURNAL) not in gaps and "failed" not in sections:
        journal = LogSource(JOURNAL, max(listed[0].first, now - age), now)
        sources = [journal, *(source for source in sources if source.name != JOURNAL)]
    if not sources:
        gaps.append(LogGap(GapKind.NO_LOG))
    boots = tuple(boot for boot in _all_boots(logs.boots, listed) if boot.last >= now - age)
    return NodeEvents(
        NodeLogs(node, tuple(sources), boots, tuple(gaps)),
        parse_events(_located(line, numbers) for line in lines if line.at >= now - age),
        [event for event in parse_fence_history(node, _text(sections, "history")) if event.at >= now - age],
        tuple(_node_names(_text(sections, "nodes"))),
        [event for event in _changes(node, sections, clock) if now - age <= event.at <= now],
        tuple(_unread_records(node, sections, hung)),
        float(header[1]),
    )


def _split(output: bytes, sentinel: str) -> tuple[dict[str, bytes], dict[str, str]]:
    """Return the body of each section, and the tool that timed out in it, if any."""
    sections: dict[str, bytes] = {}
    hung = {}
    current = ""
    for section in output.split(f"\n{sentinel} ".encode())[1:]:
        heading, _, body = section.partition(b"\n")
        title = heading.decode(errors="replace")
        if title.startswith("hung ") and current:
            hung[current] = one_line(title.split(" ")[1], limit=60)
            sections[current] += body
        else:
            current = title
            sections[title] = body
    return sections, hung


def _unread_records(node: str, sections: Mapping[str, bytes], hung: Mapping[str, str]) -> Iterator[UnreadRecord]:
    is_cut = "end" not in sections
    last = list(sections)[-1]
    for record in OptionalRecord:
        # Without its own section, the configuration's changes are in the log files.
        is_missing = record not in sections and record is not OptionalRecord.CONFIGURATION
        if record in hung or (is_cut and (is_missing or record == last)):
            yield UnreadRecord(node, record, hung.get(record, ""))


def _changes(node: str, sections: Mapping[str, bytes], clock: LogClock) -> Iterator[LogEvent]:
    cib_log = scan_text("pacemaker.log", sections.get("cib-log", b""), _PHRASES, node=node, clock=clock)
    for event in parse_events(_assemble(node, [cib_log])[1]):
        if event.kind in (LogKind.CIB_CHANGED, LogKind.CIB_UPDATED):
            yield replace(event, line=replace(event.line, number=None))
    yield from package_events(node, _text(sections, "packages"), clock.zone)
    yield from file_events(node, _text(sections, "changed-files"))
    yield from login_events(node, _text(sections, "logins"))


def _scan(node: str, sections: Mapping[str, bytes], clock: LogClock) -> tuple[list[RawLog], dict[str, list[int]]]:
    """Return the logs in the output, and the original line numbers of each file."""
    raw_logs = []
    numbers = {}
    journal_clock = replace(clock, zone=UTC)
    for title, body in sections.items():
        name = title.removeprefix("file ")
        if title.startswith("file "):
            numbered = _NUMBERED.findall(body)
            numbers[name] = [int(number) for number, _ in numbered]
            raw_logs.append(scan_text(name, b"\n".join(text for _, text in numbered), _PHRASES, node=node, clock=clock))
        elif title == JOURNAL:
            raw_logs.append(scan_text(name, body, _PHRASES, node=node, clock=journal_clock))
    return raw_logs, numbers


def _gaps(sections: Mapping[str, bytes], *, is_root: bool) -> Iterator[LogGap]:
    if not is_root:
        yield LogGap(GapKind.NO_PRIVILEGES)
    for title, body in sections.items():
        is_cut = "end" not in sections and title == list(sections)[-1]
        if title in tuple(OptionalRecord):
            continue
        if is_cut or body.count(b"\n") >= MAX_LINES:
            yield LogGap(GapKind.TRUNCATED, title.removeprefix("file "))
    if "failed" in sections:
        yield LogGap(GapKind.UNREADABLE, "the query of the journal failed or timed out")
    if "volatile" in sections:
        yield LogGap(GapKind.VOLATILE_JOURNAL)


def _text(sections: Mapping[str, bytes], name: str) -> str:
    return sections.get(name, b"").decode(errors="replace")


def _assemble(node: str, raw_logs: Sequence[RawLog]) -> tuple[NodeLogs, list[LogLine]]:
    """Return the node's lines under its name in cluster.toml.

    A journal holds only the node's own lines, even if its host name has changed. Syslog files can also hold lines that
    other hosts forwarded.
    """
    journals = [log for log in raw_logs if log.name == JOURNAL]
    own_hosts = {line.host for log in journals for line in log.lines}
    if not own_hosts:
        hosts = [line.host for log in raw_logs for line in log.lines]
        own_hosts = {node} if node in hosts else {max(set(hosts), key=hosts.count, default=node)}
    short_names = {short_name(host) for host in own_hosts}
    for log in raw_logs:
        log.lines[:] = [replace(line, host=node) for line in log.lines if short_name(line.host) in short_names]
    found = assemble(raw_logs)
    return (found[0].logs, found[0].lines) if found else (NodeLogs(node), [])


def _located(line: LogLine, numbers: Mapping[str, Sequence[int]]) -> LogLine:
    """Replace the line's position in the filtered output with its number in the file."""
    in_file = numbers.get(line.source, ())
    is_known = line.number is not None and line.number <= len(in_file)
    return replace(line, number=in_file[line.number - 1] if is_known and line.number else None)


def _listed_boots(listing: bytes) -> Iterator[Boot]:
    for boot_id, *texts in _BOOT.findall(listing):
        try:
            first, last = (datetime.fromisoformat(text.decode()).replace(tzinfo=UTC).timestamp() for text in texts)
        except ValueError:
            continue
        yield Boot(boot_id.decode(), first, last)


def _all_boots(found: Sequence[Boot], listed: Sequence[Boot]) -> list[Boot]:
    """Return the boots in the filtered lines, preceded by the earlier ones that have no relevant line."""
    quiet = [boot for boot in listed[:-1] if found and boot.last + 1 < found[0].first]
    return [*quiet[-1:], *(_with_last_line(boot, listed) for boot in found)]


def _with_last_line(boot: Boot, listed: Sequence[Boot]) -> Boot:
    """Extend a boot to the last line of any program."""
    ends = [other.last for other in listed if other.first <= boot.last < other.last]
    return replace(boot, last=ends[0]) if ends else boot


def _node_names(nodelist: str) -> Iterator[tuple[int, str]]:
    for section in re.split(r"node\s*\{", nodelist)[1:]:
        options = dict(reversed(_NODE_OPTION.findall(section)))
        name = options.get("name") or options.get("ring0_addr")
        if name and re.fullmatch(r"\d{1,10}", options.get("nodeid", "")):
            yield int(options["nodeid"]), name
