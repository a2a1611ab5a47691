"""Prints the progress of a command: its steps, its nodes and its waits."""

import asyncio
import time
from collections.abc import Sequence

from corotui.cli.output import Output
from corotui.cli.prose import Prose
from corotui.cluster.events import (
    CommandEnded,
    CommandOutput,
    CommandStarted,
    Connection,
    Event,
    NodeState,
    ProgressState,
    StepChanged,
    Waiting,
)
from corotui.cluster.phrasing import FEW_NAMES, format_count, format_duration, format_list, format_wait
from corotui.cluster.text import lines_of
from corotui.engine.record.journal import LEAVE, START, UNDO
from corotui.workflow.state import ProgressCell

_COLUMN = 10  # width of the column with the name of a step or a node
_ENDED = {
    ProgressState.DONE: ("ok", ""),
    ProgressState.SKIPPED: ("info", "skipped"),
    ProgressState.FAILED: ("error", ""),
}
"""Maps each final state of a step to its symbol and, if the symbol is ambiguous, a label."""
_DAEMON_STEPS = (START, LEAVE, UNDO)
"""The steps that can take minutes for each node, so that each node is printed as soon as it has finished."""
FIRST_LINE_AFTER = 2.0
"""Seconds after which a wait is printed."""
NEXT_LINE_AFTER = 10.0
_TICK = 0.5


class StepReporter:
    """Prints the events of a command: one line on stderr per finished step, or every event as JSON with --json.

    A step normally finishes with an event that has no node. A step without such an event finishes when all its nodes
    have finished, and the next step begins or the work ends. On a terminal, the status line shows the running step.

    With `prints_waits`, a line is printed at regular intervals while the command is waiting, also into a pipe.
    """

    def __init__(self, out: Output, *, verbose: bool, prints_waits: bool = False) -> None:
        self._out = out
        self._verbose = verbose
        # Progress of the steps that have not been printed yet, by step and node. The node "" is the step itself.
        self._steps: dict[str, dict[str, ProgressCell]] = {}
        self._written: set[str] = set()
        self._limits: dict[str, float] = {}
        self._last_step = ""
        self._waiting = Waiting(at=0.0)
        self._last_wait: tuple[str, float] = ("", 0.0)  # the wait that was printed last, and when
        self._timer: asyncio.TimerHandle | None = None
        if prints_waits and not out.json:
            self._tick()

    def event(self, event: Event) -> None:
        """Record or print one workflow event. This method can be used as an EventSink."""
        if self._out.json:
            self._out.event(event)
            return
        match event:
            case StepChanged():
                self._change_step(event)
            case Waiting():
                self._waiting = event
            case NodeState(state=Connection.LOST):
                self._print_node_line(event.node, f"connection lost: {event.detail}")
            case CommandStarted() if self._verbose:
                script = f"  (+{format_count(len(lines_of(event.script)), 'line')})" if event.script else ""
                self._print_node_line(event.node, f"$ {lines_of(event.command)[0]}{script}")
            case CommandOutput() if self._verbose:
                self._print_node_line(event.node, f"  {event.text}")
            case CommandOutput():
                self._show_running(f"{event.node}: {event.text}")
            case CommandEnded() if self._verbose and event.exit_code != 0:
                ended = event.error or f"exit code {event.exit_code}"
                self._print_node_line(event.node, f"  {lines_of(event.command)[0]}: {ended}")

    def activity(self, text: str) -> None:
        """Show an activity such as "connecting" in the status line, if no step is running."""
        if not text:
            self._write_finished()
        if not self._verbose and not self._steps:
            self._out.show_status(f"  {text} ..." if text else "")

    def close(self) -> None:
        """Print the results of all workflow steps that have not been printed yet."""
        if self._timer is not None:
            self._timer.cancel()
        for step in list(self._steps):
            self._write(step)
        self._out.show_status("")

    def _tick(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(_TICK, self._tick)
        wait = self._waiting if self._waiting.what else self._running_step()
        now = time.time()
        if wait is None or now - max(wait.at, self._waiting.at) < FIRST_LINE_AFTER or self._out.is_prompting:
            return
        line = f"  waiting for {wait.what} ({format_wait(wait.at, wait.limit, now)})"
        if wait.detail:
            line += f": {wait.detail}"
        last, printed_at = self._last_wait
        if wait.what != last or now - printed_at >= NEXT_LINE_AFTER:
            self._last_wait = (wait.what, now)
            self._out.info(Prose(line))
        else:
            self._out.show_status(line)

    def _running_step(self) -> Waiting | None:
        """Return the step of the last event as a wait, or None if that step is not running."""
        step = self._last_step
        cells = self._steps.get(step, {})
        running = {name: cell for name, cell in cells.items() if cell.state not in _ENDED and cell.since}
        names = [name for name in running if name]
        nodes = format_list(names, most=FEW_NAMES)
        if step in _DAEMON_STEPS and names:
            what = f"corosync on {nodes}"
            since = max(running[name].since or 0.0 for name in names)
        elif step not in _DAEMON_STEPS and running:
            detail = next((cell.detail for cell in running.values() if cell.detail), "")
            what = f'the step "{step}"' + (f" on {nodes}" if nodes else "") + (f": {detail}" if detail else "")
            since = max(cell.since or 0.0 for cell in running.values())
        else:
            return None
        return Waiting(what=what, limit=self._limits.get(step), at=since)

    def _print_node_line(self, node: str | None, text: str) -> None:
        self._out.info(f"  {node or 'all':{_COLUMN}} {text}")

    def _write_finished(self, *, current: str = "") -> None:
        for step, cells in list(self._steps.items()):
            if step != current and all(cell.state in _ENDED for cell in cells.values()):
                self._write(step)

    def _change_step(self, event: StepChanged) -> None:
        self._write_finished(current=event.step)
        is_over = event.node is None and event.state in _ENDED
        is_repeated = event.step in self._written and event.step not in self._steps and not event.detail
        if is_over and is_repeated:
            return  # some steps report their completion twice
        cells = self._steps.setdefault(event.step, {})
        cell = cells[event.node or ""] = cells.get(event.node or "", ProgressCell()).after(event)
        self._last_step = event.step
        if event.limit is not None:
            self._limits[event.step] = event.limit
        if is_over:
            self._write(event.step)
        elif event.node and event.step in _DAEMON_STEPS and event.state in _ENDED:
            self._write_line(event.node, cell.state, cell.detail, cell.seconds or 0.0)
        else:
            self._show_running(event.detail)

    def _show_running(self, text: str) -> None:
        if self._steps and not self._verbose:
            step, cells = list(self._steps.items())[-1]
            ended = sum(cell.state in _ENDED for cell in cells.values())
            count = f"{ended} of {format_count(len(cells), 'node')}  " if len(cells) > 1 else ""
            self._out.show_status(f"  {step:{_COLUMN}}  {count}{text}")

    def _write(self, step: str) -> None:
        """Print a finished step, with one line for each group of nodes that had the same result.

        If the step itself has a detail text, that text replaces the lines of the successful nodes. A step that had
        nothing to do is not printed.
        """
        nodes = self._steps.pop(step)
        self._written.add(step)
        self._limits.pop(step, None)
        seconds = max(cell.seconds or 0.0 for cell in nodes.values())
        overall = nodes.pop("", None)
        lines: dict[tuple[ProgressState, str], list[str]] = {}
        for name, cell in nodes.items():
            if step not in _DAEMON_STEPS or cell.state not in _ENDED:
                lines.setdefault((cell.state, cell.detail), []).append(name)
        if overall is not None and overall.state in _ENDED and overall.detail:
            others = {key: names for key, names in lines.items() if key[0] is not ProgressState.DONE}
            lines = {(overall.state, overall.detail): [], **others}
        elif overall is not None and not nodes and (overall.seconds or overall.state is ProgressState.FAILED):
            lines = {(overall.state, overall.detail): []}
        for (state, detail), names in lines.items():
            self._write_line(step, state, detail, seconds, names)

    def _write_line(
        self, title: str, state: ProgressState, detail: str, seconds: float, names: Sequence[str] = ()
    ) -> None:
        if state is ProgressState.SKIPPED and not detail:
            return
        severity, meaning = _ENDED.get(state, ("warning", "did not finish"))
        text = ": ".join(filter(None, (format_list(names, most=FEW_NAMES), meaning, detail))) or state.value
        self._out.info(Prose(f"{self._out.mark(severity)} {title:{_COLUMN}}  {text}  {format_duration(seconds)}"))
