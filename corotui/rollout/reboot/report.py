"""The record of a reboot for a change ticket, as Markdown or JSON."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from pathlib import Path

from corotui import __version__
from corotui.cluster import markdown
from corotui.cluster.dataclass_json import encode
from corotui.cluster.phrasing import format_clock, format_datetime, format_list
from corotui.cluster.redaction import redact
from corotui.cluster.text import outgoing_json
from corotui.directory.files import check_writable, write_private
from corotui.errors import UsageError
from corotui.rollout.model import Outcome
from corotui.rollout.reboot.job import log_path
from corotui.rollout.reboot.model import RebootStep
from corotui.rollout.reboot.record import NodeProgress, RebootRecord

_MARKDOWN = (".md", ".markdown", ".txt")
_JSON = ".json"
_OUTAGE_METHOD = (
    "Each outage is counted from the last query at which Pacemaker reported the service as working, until the first "
    "at which it did so again. Clients can need longer to reconnect, and writes that wait for a synchronous standby "
    "are not counted."
)


def check_reboot_report_path(path: Path) -> None:
    """Raise UsageError unless the name has a known extension and the file can be created."""
    if path.suffix.lower() not in (*_MARKDOWN, _JSON):
        raise UsageError(f"The name of the report must end in .md or .json: {path}", changed="")
    check_writable(path)


def write_reboot_report(path: Path, record: RebootRecord, outcome: Outcome) -> None:
    """Write the report. Only its owner can read it. Raises WorkError."""
    if path.suffix.lower() == _JSON:
        text = outgoing_json(report_document(record, outcome, time.time()))
    else:
        text = render_report(record, outcome, time.time())
    write_private(path, f"{text}\n".encode("utf-8", "replace"))


def _result_of(progress: NodeProgress, record: RebootRecord) -> str:
    if progress.node in record.skipped:
        return "not-needed"
    if progress.is_finished:
        return "rebooted" if progress.is_rebooted else "patched"
    return "unfinished" if progress.is_out or progress.has_run_command else "not-started"


def _all_nodes(record: RebootRecord) -> list[NodeProgress]:
    names = [*(progress.node for progress in record.nodes), *(cycle.node for cycle in record.cycles), *record.skipped]
    return [record.progress_of(name) for name in dict.fromkeys(names)]


def report_document(record: RebootRecord, outcome: Outcome, now: float) -> dict[str, object]:
    """Return the report as a JSON object. Times are in Unix seconds."""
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
                "packages": encode(progress.changes),
            }
        )
    return {
        "cluster": record.cluster,
        "operator": record.operator,
        "corotui": __version__,
        "began": record.began,
        "ended": now,
        "result": outcome.status.value,
        "what": outcome.what,
        "command": redact(record.request.command),
        "check": redact(record.request.check),
        "log": log_path(record.job) if record.request.command else None,
        "nodes": nodes,
        "outages": encode(record.availability.outages),
        "stops": list(record.stops),
    }


def render_report(record: RebootRecord, outcome: Outcome, now: float) -> str:
    """Return the report as Markdown."""
    request = record.request
    facts = [
        ("Result", outcome.status.value),
        ("Operator", record.operator),
        ("Began", f"{format_datetime(record.began)} {time.strftime('%Z', time.localtime(record.began))}"),
        ("Ended", f"{format_datetime(now)} {time.strftime('%Z', time.localtime(now))}"),
        ("Command", redact(request.command)),
        ("Check", redact(request.check)),
        ("corotui", __version__),
    ]
    blocks = [
        f"# Reboot of the cluster {markdown.escaped(record.cluster)}",
        markdown.escaped(outcome.what),
        markdown.bullets(f"{label}: {value}" for label, value in facts if value),
        "## Nodes",
        markdown.table(("Node", "Result", "Began", "Ended", "Kernel before", "Kernel after"), _node_rows(record)),
        *_outage_blocks(record),
    ]
    if record.stops:
        blocks += ["## Interruptions of the change", markdown.bullets(record.stops)]
    for progress in record.nodes:
        blocks += _node_blocks(progress, record)
    return "\n\n".join(blocks)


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


def _outage_blocks(record: RebootRecord) -> Iterator[str]:
    availability = record.availability
    if not availability.services and not availability.ended:
        return
    rows = []
    for outage in availability.outages:
        until = "still down" if outage.until is None else format_clock(outage.until)
        length = "" if outage.until is None else f"{math.ceil(outage.until - outage.since)} s"
        places = (format_list(outage.sources), format_list(outage.targets))
        rows.append((outage.service, format_clock(outage.since), until, length, *places))
    interrupted = {outage.service for outage in availability.outages}
    rows += [(name, "", "", "no outage", "", "") for name in availability.services if name not in interrupted]
    yield "## Outages"
    yield markdown.table(("Service", "From", "Until", "At most", "Before", "After"), rows)
    yield _OUTAGE_METHOD


def _node_blocks(progress: NodeProgress, record: RebootRecord) -> Iterator[str]:
    yield f"## {markdown.escaped(progress.node)}"
    boots = [f"Boot ID before: {progress.before.boot_id}"]
    if progress.after is not None:
        boots.append(f"Boot ID after: {progress.after.boot_id}")
    yield markdown.bullets(boots)
    steps = [(item.step, format_clock(item.began), f"{item.ended - item.began:.1f} s") for item in progress.times]
    yield markdown.table(("Step", "Began", "Duration"), steps)
    yield from _package_blocks(progress)
    if progress.output:
        yield markdown.escaped(f"The last lines of {log_path(record.job)} on the node:")
        yield markdown.code_block(progress.output)


def _package_blocks(progress: NodeProgress) -> Iterator[str]:
    if progress.after is None:
        return
    if progress.changes is None:
        yield "The package versions could not be read."
        return
    rows = [(item.name, item.before or "not installed", item.after or "removed") for item in progress.changes]
    changed = {item.name for item in progress.changes}
    rows += [(name, version, "unchanged") for name, version in progress.packages.items() if name not in changed]
    yield markdown.table(("Package", "Before", "After"), rows)
