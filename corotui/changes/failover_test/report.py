"""The contents of a failover test's report, independent of the file format. Pure."""

from collections.abc import Iterator, Sequence

from corotui.changes.failover_test.model import (
    TITLE,
    CasePlan,
    CaseResult,
    CaseVerdict,
    FailoverCase,
    NodeBoots,
    prediction_json,
)
from corotui.changes.failover_test.record import FailoverRecord
from corotui.changes.failover_test.text import VERDICTS, describe_fault, describe_hanging, describe_places
from corotui.cluster.dataclass_json import encode
from corotui.cluster.page import ReportBlock, ReportHeading, ReportLog, ReportParagraph, ReportTable, Tone
from corotui.cluster.phrasing import format_count, format_list
from corotui.diagnosis.review.model import FencingMethod
from corotui.engine.cycle.model import ServiceMove
from corotui.engine.outcome import Outcome
from corotui.engine.record.report import ChangeReport, RecoveryTime, outage_table, recovery_times, with_zone
from corotui.engine.status import RolloutStatus

_NOT_SEEN = "not observed"
_METHOD = (
    "All seconds are counted from the fault. Those that corotui finds by polling can be a little too long.",
    "The log lines have the times of the nodes' own clocks, in the time zone of this report.",
    "Each case was predicted immediately before its fault. Predicted times leave out what a fence device needs.",
    "A fencing counts only if the target has a new boot ID, and the boot IDs of all other nodes are unchanged.",
    "A time is left out if it does not apply to the case, or was not observed.",
    "Data loss was not measured.",
)


def failover_report(record: FailoverRecord, outcome: Outcome, now: float) -> ChangeReport:
    digests = dict.fromkeys(item.configuration or "unknown" for item in record.results)
    return ChangeReport(
        kind=TITLE,
        cluster=record.cluster,
        operator=record.operator,
        began=record.began,
        ended=now,
        outcome=outcome,
        result=_overall_result(record, outcome),
        ticket=record.ticket,
        probe=record.probe,
        recovery_target=record.recovery_target,
        recoveries=list(_recoveries(record)),
        devices=record.devices,
        facts=[("Ended by", record.recovered_by), ("Configuration digest", ", then ".join(digests))],
        sections=list(_sections(record)),
        details={
            "cases": [result.to_json() for result in record.results],
            "not_run": [prediction_json(plan) for plan in record.remaining],
            "skipped": encode(record.skipped),
            "versions": encode(record.versions),
            "recovered_by": record.recovered_by or None,
        },
        method=_METHOD,
    )


def _recoveries(record: FailoverRecord) -> Iterator[RecoveryTime]:
    for result in record.results:
        seconds = max(result.times.recovery or 0.0, result.client_outage or 0.0)
        yield RecoveryTime(seconds, seconds) if result.verdict.has_passed else RecoveryTime(seconds)
        yield from recovery_times(result.outages, result.writes)
    if record.remaining:
        yield RecoveryTime()


def _sections(record: FailoverRecord) -> Iterator[ReportBlock]:
    if record.probe and record.recovered_by:
        yield ReportParagraph("The probe did not cover the time after the test was interrupted.", Tone.BAD)
    if record.results:
        yield ReportHeading("Summary")
        head = ("Case", "Result", "Detection", "Fencing", "Recovery", "Rejoin", "Client's outage")
        yield ReportTable(head, [_summary_row(number, item) for number, item in enumerate(record.results, 1)])
    omitted = [(plan.title, "not run", "the test ended before this case") for plan in record.remaining]
    omitted += [(item.case.value, "skipped", item.reason) for item in record.skipped]
    omitted += [(case.value, "not run", "it was not selected") for case in _unselected(record)]
    if record.lacks_promotion:
        omitted.append(("promotion", "not tested", "no case has promoted a standby"))
    if omitted:
        yield ReportHeading("Not tested")
        yield ReportTable(("Case", "Result", "Reason"), omitted)
    for number, item in enumerate(record.results, 1):
        yield from _case_blocks(number, item)
    yield from _version_blocks(record)


def _overall_result(record: FailoverRecord, outcome: Outcome) -> str:
    if any(result.verdict is CaseVerdict.FAILED for result in record.results):
        return "failed"
    return "passed" if outcome.status is RolloutStatus.DONE else "incomplete"


def _unselected(record: FailoverRecord) -> list[FailoverCase]:
    known = {result.plan.case for result in record.results}
    known.update(plan.case for plan in record.remaining)
    known.update(item.case for item in record.skipped)
    return [case for case in FailoverCase if case not in known]


def _seconds(value: float | None, missing: str = "") -> str:
    return missing if value is None else f"{value:.1f} s"


def _summary_row(number: int, result: CaseResult) -> tuple[str, ...]:
    times = result.times
    seconds = (times.detection, times.fencing, times.recovery, times.rejoin, result.client_outage)
    return (f"{number}. {result.plan.title}", VERDICTS[result.verdict], *map(_seconds, seconds))


def _case_blocks(number: int, result: CaseResult) -> Iterator[ReportBlock]:
    yield ReportHeading(f"Case {number}: {result.plan.title}")
    fault = f"Result: {VERDICTS[result.verdict]}. Fault at {with_zone(result.began)}: {describe_fault(result.plan)}."
    yield ReportParagraph(fault)
    for problem in result.problems:
        yield ReportParagraph(problem.sentence, Tone.BAD)
    if result.verdict is CaseVerdict.INTERRUPTED:
        yield ReportParagraph("The case was not observed to its end, so it verifies nothing.", Tone.BAD)
    yield ReportTable(("Item", "Predicted", "Observed"), [*_outcome_rows(result), *_time_rows(result)])
    if result.outages or result.writes.waits or result.writes.blind:
        yield outage_table(result.outages, result.writes)
    head = ("Node", "Boot ID before", "Boot ID after")
    yield ReportTable(head, [(boots.node, boots.before, _boot_after(boots, result)) for boots in result.boots])
    if result.logged.cause:
        yield ReportParagraph(f"Cause according to the logs: {result.logged.cause}")
    yield ReportLog(result.logged.lines) if result.logged.lines else ReportParagraph("There is no log evidence.")


def _boot_after(boots: NodeBoots, result: CaseResult) -> str:
    if boots.has_rebooted:
        return f"{boots.after} (new)"
    if result.verdict is CaseVerdict.INTERRUPTED:
        return _NOT_SEEN
    return "unchanged" if boots.after else "the node did not respond"


def _outcome_rows(result: CaseResult) -> Iterator[tuple[str, str, str]]:
    plan = result.plan
    yield "Fenced node", _predicted_fencing(plan), _observed_fencing(result)
    predicted = _places(plan.moves, "will be") or "no interruption"
    if plan.case.resets_node and not plan.moves:
        predicted += f" (no service has to leave {plan.target})"
    if plan.moves and not plan.has_exact_nodes:
        predicted += " (the agent may elect another standby)"
    if plan.returning:
        predicted += f"; after the node's return, {_places(plan.returning, 'will be')}"
    without_moves = "no interruption" if result.verdict.has_passed else _NOT_SEEN
    observed = filter(None, (_places(result.moves, "was"), *describe_hanging(result)))
    yield "Services", predicted, "; ".join(observed) or without_moves


def _places(moves: Sequence[ServiceMove], verb: str) -> str:
    return "; ".join(describe_places(moves, verb))


def _predicted_fencing(plan: CasePlan) -> str:
    fencing = plan.fencing
    if fencing is None or fencing.method not in (FencingMethod.DEVICE, FencingMethod.WATCHDOG):
        return "none"
    if fencing.method is FencingMethod.WATCHDOG:
        return f"{fencing.node}, by its watchdog"
    return f"{fencing.node}, by {' or '.join(fencing.executors)} with {format_list(fencing.devices)}"


def _observed_fencing(result: CaseResult) -> str:
    """The boot IDs show what was reset. Pacemaker's report of a fencing does not."""
    target = result.plan.target
    logged = result.logged
    rebooted = [boots.node for boots in result.boots if boots.has_rebooted]
    clauses = []
    if result.times.fencing is not None or logged.fenced_by:
        by = f", by {logged.fenced_by}" if logged.fenced_by else ""
        device = f" with {logged.device}" if logged.device else ""
        clauses.append(f"{target}{by}{device}")
        if target not in rebooted:
            clauses.append("no new boot ID confirms that")
        rebooted = [node for node in rebooted if node != target]
    if rebooted:
        clauses.append(f"{format_list(rebooted)} rebooted")
    return "; ".join(clauses) or ("none" if result.verdict.has_passed else _NOT_SEEN)


def _time_rows(result: CaseResult) -> Iterator[tuple[str, str, str]]:
    plan = result.plan
    times = result.times
    detection = f"{plan.detection} s" if plan.case in (FailoverCase.ISOLATE, FailoverCase.KILL_COROSYNC) else ""
    fencing = ""
    if plan.fencing is not None:
        fencing = " to ".join(map(str, dict.fromkeys((plan.fencing.earliest, plan.fencing.latest)))) + " s"
        if plan.fencing.method is FencingMethod.DEVICE:
            fencing += ", plus the time of the device"
    recovery = f"about {plan.recovery} s" if plan.recovery is not None and plan.moves else ""
    outage = "none" if plan.case.is_harmless and result.client_outage is not None else ""
    rows = (
        ("Time to detection", detection, times.detection),
        ("Time to fencing", fencing, times.fencing),
        ("Time to recovery", recovery, times.recovery),
        ("Time to rejoin", "", times.rejoin),
        ("Client's outage", outage, result.client_outage),
    )
    for label, predicted, observed in rows:
        if predicted or observed is not None:
            yield label, predicted or "not predicted", _seconds(observed, _NOT_SEEN)


def _version_blocks(record: FailoverRecord) -> Iterator[ReportBlock]:
    """Yield a row for each package and version, so that the table stays narrow in a large cluster."""
    nodes: dict[tuple[str, str], list[str]] = {}
    for node, versions in record.versions.items():
        for package, version in versions.items():
            nodes.setdefault((package, version), []).append(node)
    everywhere = len(record.expected_ring.nodes)
    rows = []
    for (package, version), names in sorted(nodes.items()):
        place = f"all {format_count(everywhere, 'node')}" if len(names) == everywhere else format_list(names)
        rows.append((package, version, place))
    yield ReportHeading("Versions")
    if rows:
        yield ReportTable(("Package", "Version", "Nodes"), rows)
    if unread := [node for node in record.expected_ring.nodes if node not in record.versions]:
        yield ReportParagraph(f"The versions on {format_list(unread)} could not be read.")
