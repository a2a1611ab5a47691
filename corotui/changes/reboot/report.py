"""The contents of a reboot's report, independent of the file format. Pure."""

from collections.abc import Iterator
from dataclasses import replace

from corotui.changes.reboot.job import log_path
from corotui.changes.reboot.model import RebootStep
from corotui.changes.reboot.record import NodeProgress, RebootRecord
from corotui.cluster.dataclass_json import encode
from corotui.cluster.masked_values import ValueMask
from corotui.cluster.page import ReportBlock, ReportHeading, ReportLog, ReportParagraph, ReportTable, Tone
from corotui.cluster.phrasing import MAX_NAMES, format_clock, format_list
from corotui.cluster.redaction import redact
from corotui.engine.observe.probe import ProbeResult, with_probe_result
from corotui.engine.outcome import Outcome
from corotui.engine.record.report import ChangeReport, RecoveryTime, outage_table, recovery_times, with_zone


def reboot_report(record: RebootRecord, outcome: Outcome, now: float) -> ChangeReport:
    request = record.request
    record = replace(record, nodes=ValueMask(record).apply(record.nodes))  # they have the output of the command
    outcome = replace(outcome, what=" ".join((outcome.what, *_describe_repeats(record))))
    return ChangeReport(
        kind="Reboot",
        cluster=record.cluster,
        operator=record.operator,
        began=record.began,
        ended=now,
        outcome=with_probe_result(outcome, record.probed, is_complete=not record.recovered_by),
        result=outcome.status.value,
        ticket=request.ticket,
        probe=record.probe,
        recovery_target=request.recovery_target,
        recoveries=list(_recoveries(record)),
        devices=record.devices,
        facts=[
            ("Continued by", record.recovered_by),
            ("Command", redact(request.command)),
            ("Check", redact(request.check)),
        ],
        sections=list(_sections(record)),
        details=_details(record),
    )


def _describe_repeats(record: RebootRecord) -> Iterator[str]:
    if nodes := [progress.node for progress in record.nodes if progress.failed_attempts]:
        yield f"An earlier attempt of the command had failed on {format_list(nodes, most=MAX_NAMES)}."


def _recoveries(record: RebootRecord) -> Iterator[RecoveryTime]:
    probed = record.probed
    if record.availability.services or probed is not None or not record.cycles:
        yield RecoveryTime(0.0, 0.0)  # without an outage, the target is met
    yield from recovery_times(record.outages, record.writes)
    yield from (RecoveryTime(0.0, gap.until - gap.since) for gap in record.availability.unobserved)
    if record.remaining:
        yield RecoveryTime()
    if probed is None:
        return
    yield from (RecoveryTime(until - since, until - since) for since, until in probed.outages)
    if probed.is_failing or record.recovered_by:
        yield RecoveryTime()


def _result_of(progress: NodeProgress, record: RebootRecord) -> str:
    if progress.node in record.skipped:
        return "not-needed"
    if progress.is_finished:
        return "rebooted" if progress.is_rebooted else "patched"
    return "unfinished" if progress.is_out or progress.has_run_command else "not-started"


def _all_nodes(record: RebootRecord) -> list[NodeProgress]:
    names = [*(progress.node for progress in record.nodes), *(cycle.node for cycle in record.cycles), *record.skipped]
    return [record.progress_of(name) for name in dict.fromkeys(names)]


def _details(record: RebootRecord) -> dict[str, object]:
    nodes = []
    for progress in _all_nodes(record):
        after = progress.after
        nodes.append(
            {
                "name": progress.node,
                "result": _result_of(progress, record),
                "boot_id_before": progress.before.boot_id or None,
                "boot_id_after": after and after.boot_id,
                "kernel_before": progress.before.kernel or None,
                "kernel_after": after and after.kernel,
                "steps": encode(progress.times),
                "exit_code": progress.exit_code,
                "output": list(progress.output),
                "attempts": encode(progress.attempts),
                "packages": encode(progress.changes),
            }
        )
    return {
        "command": redact(record.request.command),
        "check": redact(record.request.check),
        "log": log_path(record.job) if record.request.command else None,
        "nodes": nodes,
        "outages": encode((*record.outages, *record.writes.waits)),
        "writes_not_verified": encode(record.writes.blind),
        "not_observed": encode(record.availability.unobserved),
        "probed": encode(record.probed),
        "recovered_by": record.recovered_by or None,
        "stops": list(record.stops),
    }


def _sections(record: RebootRecord) -> Iterator[ReportBlock]:
    yield ReportHeading("Nodes")
    yield ReportTable(("Node", "Result", "Began", "Ended", "Kernel before", "Kernel after"), list(_node_rows(record)))
    availability = record.availability
    if availability.services or record.outages:
        yield ReportHeading("Outages")
        yield outage_table(record.outages, record.writes, availability.services, availability.unobserved)
    if record.probed is not None:
        yield from _probe_blocks(record.probed, is_complete=not record.recovered_by)
    if record.stops:
        yield ReportHeading("Interruptions of the change")
        yield from map(ReportParagraph, record.stops)
    for progress in record.nodes:
        yield from _node_blocks(progress, record)


def _node_rows(record: RebootRecord) -> Iterator[tuple[str, ...]]:
    for progress in _all_nodes(record):
        times = [item for item in progress.times if item.step != RebootStep.CHECK]
        began = format_clock(times[0].began) if times else ""
        ended = format_clock(times[-1].ended) if times and progress.is_finished else ""
        kernel = progress.after.kernel if progress.after else ""
        yield (
            progress.node,
            _result_of(progress, record).replace("-", " "),
            began,
            ended,
            progress.before.kernel,
            kernel,
        )


def _probe_blocks(probed: ProbeResult, *, is_complete: bool) -> Iterator[ReportBlock]:
    yield ReportHeading("Client's outages")
    yield ReportParagraph(f"The probe ran from {with_zone(probed.began)} until {with_zone(probed.until)}.")
    if not is_complete:
        yield ReportParagraph("The probe did not cover the time after that, including the recovery.", Tone.BAD)
    rows = []
    for since, until in probed.outages:
        end = "still failing" if until == probed.until else format_clock(until)
        rows.append((format_clock(since), end, f"{until - since:.1f} s"))
    yield ReportTable(("From", "Until", "Length"), rows) if rows else ReportParagraph("It saw no outage while it ran.")


def _node_blocks(progress: NodeProgress, record: RebootRecord) -> Iterator[ReportBlock]:
    yield ReportHeading(progress.node)
    boots = [("Boot ID before", progress.before.boot_id)]
    if progress.after is not None:
        boots.append(("Boot ID after", progress.after.boot_id))
    yield ReportTable((), boots)
    steps = [(item.step, format_clock(item.began), f"{item.ended - item.began:.1f} s") for item in progress.times]
    yield ReportTable(("Step", "Began", "Duration"), steps)
    yield from _package_blocks(progress)
    for number, attempt in enumerate(progress.attempts, 1):
        began = "" if attempt.began is None else f", begun at {format_clock(attempt.began)},"
        tone = Tone.PLAIN if attempt.exit_code == 0 else Tone.BAD
        yield ReportParagraph(f"Attempt {number} of the command{began} {attempt.ending}.", tone)
        if attempt.output:
            yield ReportLog(attempt.output)
    if progress.attempts:
        yield ReportParagraph(f"The whole output is in {log_path(record.job)} on the node.")


def _package_blocks(progress: NodeProgress) -> Iterator[ReportBlock]:
    if progress.after is None:
        return
    if progress.changes is None:
        yield ReportParagraph("The package versions could not be read.")
        return
    rows = [(item.name, item.before or "not installed", item.after or "removed") for item in progress.changes]
    changed = {item.name for item in progress.changes}
    rows += [(name, version, "unchanged") for name, version in progress.packages.items() if name not in changed]
    yield ReportTable(("Package", "Before", "After"), rows)
