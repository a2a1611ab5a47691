"""Renders log lines, for the Logs screen and for the details of a node."""

from collections.abc import Sequence
from functools import partial
from pathlib import PurePosixPath

from corotui.cluster.phrasing import format_clock
from corotui.diagnosis.log_context.text import short_source
from corotui.logs.errors.last_errors import gravity
from corotui.logs.errors.quotes import Gravity
from corotui.logs.messages.explain import explain_line
from corotui.logs.messages.scope import is_stack_program, names_stack_unit
from corotui.logs.model import LogLine
from corotui.patterns import regex
from corotui.views.layout import LazyRow, Piece, RenderContext, Row, StyledLine, cut_rows, faint, item, mark
lazy from corotui.diagnosis.log_context.focus import LogFocus
lazy from corotui.diagnosis.log_context.novelty import NewLine

_LOG_PREFIX = regex(r"\s*(?:\[([A-Z]+) *\]|(crit|error|warning|notice|info|debug):) +")
"""The subsystem that corosync puts before a message, or the level that Pacemaker puts there."""
_LOUD_LEVELS = frozenset({"crit", "error", "warning"})
_MAX_ROWS = 3  # of a new line; Enter shows all of it


def render_logs(lines: Sequence[LogLine], node: str, context: RenderContext) -> list[Row]:
    """Return the cluster's log lines of a node, newest first. If `node` is "", return the lines of all nodes."""
    rows = _line_rows([line for line in reversed(lines) if node in ("", line.node)], has_name=not node)
    return rows or context.note("The journal has no corosync messages yet.")


def render_merged(lines: Sequence[LogLine], focus: LogFocus, context: RenderContext) -> list[Row]:
    """Return the lines of all nodes, oldest first, with a rule at the moment of the focus."""
    return _with_moment(_line_rows(lines, has_name=True), focus, context)


def render_new_lines(lines: Sequence[NewLine], focus: LogFocus, context: RenderContext) -> list[Row]:
    """Return the new lines, which are few enough to be wrapped."""
    rows = []
    for new in lines:
        line = new.line
        nodes = f"{line.node} +{len(new.other_nodes)}" if new.other_nodes else line.node
        count = f" {new.count}×" if new.count > 1 else ""
        first = StyledLine(faint(format_clock(line.at)), f" {nodes} ", (f"{short_source(new)}{count} ", "accent"))
        wrapped = first.wrap(line.text, context.width, style="needs" if new.is_error else "", indent=9)
        rows += item(line, cut_rows([Row(part) for part in wrapped], _MAX_ROWS, context))
    return _with_moment(rows, focus, context)


def _with_moment(rows: list[Row], focus: LogFocus, context: RenderContext) -> list[Row]:
    if focus.at is None:
        return rows
    position = 0
    for number, row in enumerate(rows, 1):
        if isinstance(row.about, LogLine) and row.about.at < focus.at:
            position = number
    rule = context.rule(f"{format_clock(focus.at)}  {focus.what}").truncate(context.width)
    return [*rows[:position], Row(rule), *rows[position:]]


def _line_rows(lines: Sequence[LogLine], *, has_name: bool) -> list[Row]:
    return [LazyRow(partial(_render_line, line, has_name=has_name), line) for line in lines]


def _render_line(line: LogLine, *, has_name: bool) -> StyledLine:
    """Return a log line with its message before its source. A message of a healthy cluster is dim."""
    severity = _severity(line)
    first = "  " if severity == "info" else mark(severity)
    clock = f"{format_clock(line.at)}.{int(line.at * 10) % 10}"
    prefix = _LOG_PREFIX.match(line.text)
    message = line.text[prefix.end() :] if prefix else line.text
    source = [PurePosixPath(line.program).name, *filter(None, prefix.groups() if prefix else ())]
    name = f"{line.node} " if has_name else ""
    is_notable = severity != "info" or not _LOUD_LEVELS.isdisjoint(source)
    text: Piece = (message, "" if is_notable else "context")
    return StyledLine((f"{clock} ", "context"), name, first, text, (f"  [{' '.join(source)}]", "context"))


def is_of_cluster(line: LogLine) -> bool:
    """True if the dictionary of messages applies to a line. Other programs use the same words."""
    return is_stack_program(line.program) or (line.program == "systemd" and names_stack_unit(line.text))


def _severity(line: LogLine) -> str:
    if not is_of_cluster(line):
        return "warning" if gravity(line.text) >= Gravity.WARNING else "info"
    known = explain_line(line.text)
    return "info" if known is None else known.message.severity
