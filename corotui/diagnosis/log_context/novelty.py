"""Finds the kinds of line that came with a problem. It needs no knowledge of the fault or the program. Pure.

A kind of line is usual, and left out, in three cases:

1. Any node has logged it in the hour before.
2. It reports no error, follows the moment, and any node has logged it in the last week. That is what a service prints
   at each start. Before the moment, a rare line is a suspect, because a nightly job can cause a failure.
3. It reports no error, and a healthy node has logged it too.

Only the lines of the problem's nodes and interval count. If its beginning is unknown, the errors that still recur date
it. What was logged and had ended before them belongs to an earlier fault.

Stack traces are left out too. Of the cluster's daemons, only errors that give a reason stay. corotui explains the rest.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from typing import Final

from corotui.classes import dataclass
from corotui.cluster.extent import Extent
from corotui.cluster.short_names import short_name
from corotui.diagnosis.log_context.focus import SHORT_LEAD, LogFocus
from corotui.diagnosis.log_context.kinds import Kind, Templates, kind_of
from corotui.logs.errors.error_rating import Author, is_symptom, rate
from corotui.logs.errors.last_errors import gravity
from corotui.logs.errors.quotes import Gravity
from corotui.logs.messages.scope import is_stack_program
from corotui.logs.model import LogLine
from corotui.patterns import regex

USUAL_PERIOD: Final = 3600.0
"""The seconds before the period in which any line counts as usual."""
_TRACE_SECONDS = 1.0
_RECURRING = 15.0  # seconds; a monitor or a check has run in that time
_TRACE_LINE = regex(r'File ".*", line \d.*|[~^]+|(?:\w+ = |return |raise |at )?[\w.$]+\(.*\)')
"""The journal removes the indentation of a program's output, so these forms count too."""
_ACCOUNTING = regex(r"\S+: Consumed .* CPU time.*")  # systemd logs it whenever a unit ends


@dataclass(frozen=True, slots=True)
class NewLine:
    """The first line of its kind in a period."""

    line: LogLine
    count: int = 1
    other_nodes: tuple[str, ...] = ()
    """The nodes that have logged this kind later."""
    gravity: Gravity = Gravity.NONE
    lasted: float = 0.0
    """The seconds until the last line of its kind."""

    @property
    def last_at(self) -> float:
        return self.line.at + self.lasted

    @property
    def is_error(self) -> bool:
        return self.gravity >= Gravity.WARNING

    def to_json(self) -> dict[str, object]:
        line = self.line
        nodes = [line.node, *self.other_nodes]
        return {"at": line.at, "nodes": nodes, "source": line.program, "text": line.text, "count": self.count}


@dataclass(frozen=True, slots=True)
class LogSample:
    """What the nodes have logged in a period and before it."""

    period: Extent
    during: Sequence[NewLine] = ()
    """One for each kind and node."""
    before: Sequence[LogLine] = ()
    """The last line of each kind and node. Their texts may be masked."""
    unplaced: frozenset[str] = frozenset()
    """The names that stand in for the node of a saved file. Such a file can be from any node."""


def find_new_lines(focus: LogFocus, sample: LogSample) -> list[NewLine]:
    """Return each new kind of line once, oldest first."""
    names = {short_name(line.node) for line in (*sample.before, *(item.line for item in sample.during))}
    last_seen: dict[Kind, float] = {}
    for line in sample.before:
        kind = kind_of(line.program, line.text, names)
        last_seen[kind] = max(line.at, last_seen.get(kind, -inf))
    recent = {kind for kind, at in last_seen.items() if at >= sample.period.since - USUAL_PERIOD}
    varying = Templates(recent)
    usual = set(map(varying.general_form, recent))
    by_kind: dict[Kind, list[NewLine]] = defaultdict(list)
    for item in sorted(_without_traces(sample.during), key=lambda item: item.line.at):
        kind = kind_of(item.line.program, item.line.text, names)
        if varying.general_form(kind) not in usual and (rated := _rated(item)):
            by_kind[kind].append(rated)
    new = {}
    for kind, items in by_kind.items():
        own = [item for item in items if not focus.nodes or item.line.node in (*focus.nodes, *sample.unplaced)]
        if own and _is_new(focus, own, is_known=kind in last_seen, is_shared=len(own) < len(items)):
            new[kind] = own
    alike = Templates(new)
    by_form: dict[Kind, list[NewLine]] = defaultdict(list)
    for kind, items in new.items():
        by_form[alike.general_form(kind)] += items
    found = sorted(map(_merged, by_form.values()), key=lambda item: item.line.at)
    is_undated = focus.at is None and bool(focus.nodes)
    return _since_recurring_errors(found, sample.period.until) if is_undated else found


def _since_recurring_errors(lines: Sequence[NewLine], now: float) -> list[NewLine]:
    recurring = [item.line.at for item in lines if item.is_error and item.last_at >= now - _RECURRING]
    began = min(recurring, default=-inf)
    return [item for item in lines if item.last_at >= began - SHORT_LEAD]


def _without_traces(lines: Sequence[NewLine]) -> list[NewLine]:
    """Leave out the indented lines that a program prints together with an error. They are its stack trace."""
    errors = defaultdict(list)
    for item in lines:
        if not _may_be_trace(item) and gravity(item.line.text) >= Gravity.ERROR:
            errors[item.line.node, item.line.program].append(item.line.at)
    kept = []
    for item in lines:
        times = errors[item.line.node, item.line.program]
        if not _may_be_trace(item) or not any(abs(at - item.line.at) <= _TRACE_SECONDS for at in times):
            kept.append(item)
    return kept


def _may_be_trace(item: NewLine) -> bool:
    """corosync indents all its lines, and the level of a line of Pacemaker is padded."""
    if is_stack_program(item.line.program):
        return False
    return item.line.text.startswith(("  ", "\t")) or _TRACE_LINE.fullmatch(item.line.text) is not None


def _rated(item: NewLine) -> NewLine | None:
    """Return the line with its gravity, or None for a line of the cluster's daemons that gives no reason."""
    line = item.line
    if line.program == "systemd" and _ACCOUNTING.fullmatch(line.text):
        return None
    if not is_stack_program(line.program):
        return replace(item, gravity=gravity(line.text))
    rated = rate(line.program, line.text)
    if rated is None:
        return None
    if rated.author is Author.STACK:
        is_effect = rated.is_failure or (rated.entry is not None and is_symptom(rated.entry))
        if is_effect or rated.gravity < Gravity.ERROR:
            return None
    else:  # Pacemaker has only passed on the output of an agent
        line = replace(line, text=rated.text, program=rated.resource or rated.program or line.program)
    return replace(item, line=line, gravity=rated.gravity)


def _is_new(focus: LogFocus, items: Sequence[NewLine], *, is_known: bool, is_shared: bool) -> bool:
    """Apply the second and the third rule to the lines of one kind."""
    first = items[0]
    if first.is_error:
        return True
    is_early = focus.at is not None and first.line.at < focus.at
    return (is_early or not is_known) and not is_shared


def _merged(items: Sequence[NewLine]) -> NewLine:
    first = min(items, key=lambda item: item.line.at)
    others = sorted({item.line.node for item in items} - {first.line.node})
    lasted = max(item.last_at for item in items) - first.line.at
    return replace(first, count=sum(item.count for item in items), other_nodes=tuple(others), lasted=lasted)
