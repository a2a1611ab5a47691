"""Write an incident report to a file, in the format that its name asks for."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from corotui.diagnosis.incidents.model import Incident, IncidentReport
from corotui.directory.files import write_private
from corotui.errors import UsageError
from corotui.logs.masking import LogMask
from corotui.views.incidents.page import render_html, render_markdown

CONTENTS: Final = (
    "It contains the names of nodes, resources and administrators, addresses, and log lines without their values."
)
_RENDERERS = {".md": render_markdown, ".markdown": render_markdown, ".html": render_html, ".htm": render_html}


def check_report_path(path: Path) -> None:
    """Raise UsageError unless the file name ends in a known extension."""
    if path.suffix.lower() not in _RENDERERS:
        raise UsageError(f"The name of the report must end in .md or .html: {path}", changed="")


def write_report(
    path: Path, report: IncidentReport, incidents: Sequence[Incident], lead: str = "", new_lines: Sequence[str] = ()
) -> None:
    """Write a file that explains `incidents`. Only its owner can read it. Raises UsageError or WorkError."""
    check_report_path(path)
    mask = LogMask(report, incidents)
    render = _RENDERERS[path.suffix.lower()]
    text = render(mask.apply(report), mask.apply(incidents), mask.apply(lead), mask.apply(new_lines))
    write_private(path, text.encode("utf-8", "replace"))
