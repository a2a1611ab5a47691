"""Prints the new log lines below the answer of `doctor` or `why`."""

import shutil
import sys

from corotui.cli.output import Output
from corotui.cli.prose import Prose
lazy from corotui.diagnosis.log_context import text
lazy from corotui.diagnosis.log_context.result import LogExcerpt

_SHORT = 4  # lines without -v


def new_lines_json(excerpt: LogExcerpt | None) -> dict[str, object]:
    """Return the key of a JSON document, or nothing if the logs were not compared."""
    return {} if excerpt is None else {"new_lines": excerpt}


def reported_lines(excerpt: LogExcerpt | None) -> list[str]:
    """Return the text for an incident's report."""
    if excerpt is None:
        return []
    kept = text.for_report(excerpt)
    return [] if kept is None else text.describe_in_full(kept)


def new_lines_text(excerpt: LogExcerpt | None, out: Output, quoted: str) -> list[str]:
    """Return the lines to print. `quoted` is the text of the answer, whose errors are not repeated."""
    if excerpt is None:
        return []
    shown = excerpt if out.verbose else text.first_few(excerpt, _SHORT, quoted)
    omissions: list[str] = list(map(Prose, text.describe_omissions(excerpt.omissions)))
    if not shown.lines:
        return omissions if out.verbose else []
    heading = f"{text.describe_heading(excerpt)}:"
    if len(shown.lines) < len(excerpt.lines):
        heading = f"{text.describe_heading(excerpt)} ({len(shown.lines)} of {len(excerpt.lines)}; use -v):"
    lines = [f"  {text.describe_line(item)}" for item in shown.lines]
    if out.verbose:
        return [heading, *lines, Prose(text.describe_meaning(excerpt)), *omissions]
    if sys.stdout.isatty():
        lines = [_cut(line, 2 * shutil.get_terminal_size().columns) for line in lines]
    return [heading, *lines, *omissions[:1]]


def _cut(line: str, width: int) -> str:
    return line if len(line) <= width else f"{line[: width - 1]}…"
