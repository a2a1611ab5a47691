"""Writes a report as HTML, Markdown or JSON. No text in it can become markup."""

import os
from dataclasses import replace
from pathlib import Path

from corotui.cluster.events import EventSink, Note
from corotui.cluster.masked_values import ValueMask
from corotui.cluster.page import (
    html_page,
    markdown_page,
)
from corotui.cluster.text import outgoing_json
from corotui.directory.files import check_writable, write_private
from corotui.engine.outcome import Outcome
from corotui.engine.record.report import ChangeReport
from corotui.errors import CorotuiError, UsageError

_STYLE = """
body { max-width: 60em; } h2 { margin-bottom: .4em; break-after: avoid; }
table { margin: 1em 0; break-inside: avoid; } td, th { overflow-wrap: break-word; } tr > :first-child { width: 12em; }
@media print { body { font-size: 11pt; margin: 0; } }
"""
_SUFFIXES = (".html", ".htm", ".md", ".markdown", ".txt", ".json")


def check_report_path(path: Path) -> None:
    """Raise UsageError unless the name has a known extension, and the file can be created."""
    if path.suffix.lower() not in _SUFFIXES:
        raise UsageError(f"The name of the report must end in .html, .md or .json: {path}", changed="")
    check_writable(path)


def replacement_warnings(report_path: str) -> list[str]:
    """Return a warning if the report would replace a file, which may be the evidence of an earlier change."""
    return [f"The report will replace the file {report_path}."] if os.path.lexists(report_path) else []


def deliver_report(report: ChangeReport, path: str, sink: EventSink) -> Outcome:
    """Write the report unless `path` is "", and return the final outcome. A failure to write is only a warning."""
    outcome = replace(report.outcome, what=report.summary)
    if not path:
        return outcome
    file = Path(path)
    try:
        check_report_path(file)
        write_private(file, _render(report, file.suffix.lower()).encode("utf-8", "replace"))
    except CorotuiError as error:
        sink(Note(text=f"The report was not written. {error.what}", is_warning=True))
        return outcome
    return replace(outcome, what=f"{outcome.what} The report is in {path}.")


def _render(report: ChangeReport, suffix: str) -> str:
    what = ValueMask(report).apply(report.outcome.what)  # a failure can quote an agent or a check
    report = replace(report, outcome=replace(report.outcome, what=what))
    if suffix == ".json":
        return f"{outgoing_json(report.to_json())}\n"
    if suffix in (".html", ".htm"):
        return html_page(report.title, report.blocks(), style=_STYLE)
    return markdown_page(report.title, report.blocks())
