"""Writes a report as HTML, Markdown or JSON. No text in it can become markup."""

import os
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from corotui.cluster import markdown
from corotui.cluster.events import EventSink, Note
from corotui.cluster.html_page import html_element, page_start
from corotui.cluster.masked_values import ValueMask
from corotui.cluster.text import outgoing_json
from corotui.directory.files import check_writable, write_private
from corotui.engine.outcome import Outcome
from corotui.engine.record.report import (
    ChangeReport,
    ReportBlock,
    ReportHeading,
    ReportLog,
    ReportParagraph,
    ReportTable,
)
from corotui.errors import CorotuiError, UsageError

_STYLE = """
body { max-width: 60em; } h2 { margin-bottom: .4em; break-after: avoid; } .bad { color: var(--red); font-weight: 600; }
table { margin: 1em 0; break-inside: avoid; } td, th { overflow-wrap: break-word; } tr > :first-child { width: 12em; }
pre { padding-left: 2em; text-indent: -2em; } @media print { body { font-size: 11pt; margin: 0; } }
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
    render = _html if suffix in (".html", ".htm") else _markdown
    return render(report.title, report.blocks())


def _markdown(title: str, blocks: Iterable[ReportBlock]) -> str:
    parts = [f"# {markdown.escaped(title)}"]
    for block in blocks:
        match block:
            case ReportHeading(text):
                parts.append(f"## {markdown.escaped(text)}")
            case ReportParagraph(text, is_bad):
                parts.append(f"**{markdown.escaped(text)}**" if is_bad else markdown.escaped(text))
            case ReportTable((), rows):
                parts.append(markdown.bullets(": ".join(row) for row in rows))
            case ReportTable(head, rows):
                parts.append(markdown.table(head, rows))
            case ReportLog(lines):
                parts.append(markdown.code_block(lines))
    return "\n\n".join(parts) + "\n"


def _html(title: str, blocks: Iterable[ReportBlock]) -> str:
    parts = [page_start(title, _STYLE), html_element("h1", title)]
    for block in blocks:
        match block:
            case ReportHeading(text):
                parts.append(html_element("h2", text))
            case ReportParagraph(text, is_bad):
                parts.append(html_element("p", text, "bad" if is_bad else ""))
            case ReportTable(head, rows):
                parts += ["<table>", _html_row("th", head), *(_html_row("td", row) for row in rows), "</table>"]
            case ReportLog(lines):
                parts += (html_element("pre", line) for line in lines)
    return "\n".join([*parts, "</body></html>\n"])


def _html_row(tag: str, cells: Sequence[str]) -> str:
    return f"<tr>{''.join(html_element(tag, cell) for cell in cells)}</tr>" if cells else ""
