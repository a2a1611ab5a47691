"""Reads what the nodes' logs show about a case, with the analysis of `corotui why`."""

import asyncio
from collections.abc import Iterator, Sequence

from corotui.changes.failover_test.model import CaseResult, LoggedEvidence
from corotui.changes.failover_test.run import FailoverRun
from corotui.cluster.phrasing import excerpt
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.live.collect import SlowNodePolicy, collect_logs, seconds_ahead
from corotui.diagnosis.incidents.model import Incident
from corotui.diagnosis.incidents.text.incident import cause_text
from corotui.diagnosis.incidents.text.presentation import quoted_lines
from corotui.errors import CorotuiError, is_known_error
from corotui.logs.kinds import LogKind
from corotui.logs.masking import LogMask
from corotui.logs.model import LogEvent, LogSet
from corotui.past.index import TIME, EventIndex
from corotui.past.statements import FenceOutcome

_MAX_LINES = 16
_MAX_LENGTH = 300  # characters of a line
_PATIENCE = 30.0  # seconds after which the nodes that have not delivered their logs are left out
_TOLERANCE = 10.0  # seconds between the recorded time of a fault and its line in the log
_WITHOUT_INCIDENT = (LogKind.LINK_DOWN, LogKind.LINK_UP, LogKind.QDEVICE_LOST)


async def add_log_evidence(test: FailoverRun) -> None:
    """Store the log evidence of the last case, unless it has some. Logs that cannot be read only cause a note."""
    record = test.record
    if not record.results or record.results[-1].logged.lines:
        return
    result = record.results[-1]
    slow_nodes = SlowNodePolicy()
    timer = asyncio.get_running_loop().call_later(_PATIENCE, slow_nodes.give_up.request)
    try:
        shells = test.context.access.shells
        logs = await collect_logs(shells, result.began, record.expected_ring.names, slow_nodes=slow_nodes)
    except (CorotuiError, ExceptionGroup) as error:
        if not is_known_error(error):
            raise
        test.note("The nodes' logs could not be read, so this case has no log evidence.")
        return
    finally:
        timer.cancel()
    test.update_result(logged=await asyncio.to_thread(find_log_evidence, logs, result, seconds_ahead(logs)))


def find_log_evidence(logs: LogSet, result: CaseResult, ahead: float = 0.0) -> LoggedEvidence:
    """Return what the logs show about a case. The nodes' clocks are `ahead` seconds ahead of this machine's. Pure."""
    plan = result.plan
    index = EventIndex(logs)
    mask = LogMask(logs)  # the evidence is stored, and goes into the report
    fault = result.began + ahead
    lines = index.find((LogKind.FAILOVER_TEST,), fault - _TOLERANCE, fault + _TOLERANCE)
    lines = [line for line in lines if line.action == plan.case]
    nearest = sorted(lines, key=lambda line: abs(line.at - fault))[:1]
    start = (nearest[0].at if nearest else fault) - 2
    end = fault + plan.lifetime
    incidents = [item for item in analyse_index(index, None).incidents if start <= item.start <= end]
    if not incidents:
        events = index.find(_WITHOUT_INCIDENT, nearest[0].at if nearest else fault, end)
        first: dict[object, LogEvent] = {}
        for event in events if plan.case.is_harmless else ():
            first.setdefault((event.kind, event.node), event)
        return LoggedEvidence(lines=_quote(mask.apply([*nearest, *first.values()])))
    incidents = mask.apply(incidents)
    fencings = [fencing for incident in incidents for fencing in incident.fencings if fencing.target == plan.target]
    fencing = next((item for item in fencings if item.outcome is FenceOutcome.SUCCEEDED), None)
    return LoggedEvidence(
        cause_text(incidents[0]),
        fencing.executed_by if fencing else "",
        fencing.device if fencing else "",
        _quote([event for incident in incidents for event in _decisive(incident)]),
    )


def _decisive(incident: Incident) -> Iterator[LogEvent]:
    """Yield the lines that show an incident, the most important first."""
    yield from incident.trigger.evidence
    for fencing in incident.fencings:
        yield from _first_of_each_kind(fencing.evidence)
    events = [entry.event for entry in incident.timeline]
    yield from _first_of_each_kind([event for event in events if event.left or event.joined or event.ok is False])
    yield from (event for event in events if event.kind is LogKind.BOOT)
    for statement in (*incident.promotions, *incident.downtimes):
        yield statement.evidence[-1]


def _first_of_each_kind(events: Sequence[LogEvent]) -> list[LogEvent]:
    """Several nodes log the same event, and Pacemaker repeats a fencing that has failed."""
    first: dict[object, LogEvent] = {}
    for event in events:
        first.setdefault((event.kind, event.ok, event.resource, event.device, event.left, event.joined), event)
    return list(first.values())


def _quote(events: Sequence[LogEvent]) -> tuple[str, ...]:
    kept = sorted(list(dict.fromkeys(events))[:_MAX_LINES], key=TIME)
    return tuple(excerpt(text, _MAX_LENGTH) for _, text in quoted_lines(kept))
