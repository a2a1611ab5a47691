"""How verbs use a workflow: they open it, show its steps, stop it at a safe point, and print its outcome."""

from __future__ import annotations

import argparse
import asyncio
import signal
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext
from functools import partial
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.parser import is_cluster
from corotui.cli.prompts import TerminalPrompter
from corotui.cluster.events import (
    CommandEnded,
    CommandOutput,
    CommandStarted,
    Connection,
    Event,
    NodeState,
    Note,
    ProgressState,
    StepChanged,
)
from corotui.cluster.phrasing import format_count, format_duration, format_list
from corotui.cluster.text import lines_of
from corotui.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.workflow.state import ProgressCell
from corotui.workflow.workflow import Workflow


@asynccontextmanager
async def open_workflow(
    args: argparse.Namespace, out: Output, *, show_waiting: bool = False, evaluate: bool = True
) -> AsyncIterator[Workflow]:
    """The loaded workflow of `args.directory`; its connections are closed at the end.

    `evaluate`: whether links and findings are derived from what is known. The ring can be shown without them.
    `show_waiting`: for verbs that ask the nodes. Their steps are then shown on stderr, and never in JSON.

    Raises FileError where the directory holds no usable cluster.toml, and UsageError where no node can be asked.
    """
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    workflow = Workflow(Directory.open(args.directory), prompter=prompter)
    workflow.load(evaluate=evaluate)
    workflow.subscribe(lambda state: None, partial(print_note, out))
    remember_cluster(Path(args.directory))
    await workflow.evaluated()
    if show_waiting:
        workflow.require_nodes()
    with report_steps(workflow, args, out) if show_waiting and not out.json else nullcontext():
        try:
            yield workflow
        finally:
            await workflow.close()


def print_note(out: Output, event: Event) -> None:
    """Prints a Note for the operator; other events are not printed."""
    if isinstance(event, Note):
        out.info(f"{event.node}: {event.text}" if event.node else event.text)


@contextmanager
def report_steps(workflow: Workflow, args: argparse.Namespace, out: Output) -> Iterator[None]:
    """While this is open, prints the steps of the workflow, with --verbose also the commands."""
    reporter = StepReporter(out, verbose=args.verbose)
    unsubscribe = workflow.subscribe(lambda state: reporter.activity(state.busy), reporter.event)
    try:
        yield
    finally:
        unsubscribe()
        reporter.close()


_COLUMN = 10  # width of the column with the name of a step or a node
_MAX_NAMES = 4  # of more nodes than these, only the number is told
_ENDED = {
    ProgressState.DONE: ("ok", ""),
    ProgressState.SKIPPED: ("info", "nothing to do"),
    ProgressState.FAILED: ("error", ""),
}
"""State in which a step has ended -> its mark, and what the state means if the mark does not say it."""


class StepReporter:
    """Writes the events of a verb: JSON lines with --json, else a line on stderr for each step that has ended.

    A step has ended when an event about the whole step says so. Some steps have no such event: they have ended when all
    their nodes have, and the next step begins. On a terminal the running step is shown in the status line.
    """

    def __init__(self, out: Output, *, verbose: bool) -> None:
        self._out = out
        self._verbose = verbose
        self._steps: dict[str, dict[str, ProgressCell]] = {}  # steps not yet written -> node -> cell; "": whole step
        self._written: set[str] = set()

    def event(self, event: Event) -> None:
        """An EventSink."""
        if self._out.json:
            self._out.event(event)
            return
        match event:
            case StepChanged():
                self._change_step(event)
            case NodeState(state=Connection.LOST):
                self._say(event.node, f"connection lost: {event.detail}")
            case CommandStarted() if self._verbose:
                script = f"  (+{format_count(len(lines_of(event.script)), 'line')})" if event.script else ""
                self._say(event.node, f"$ {lines_of(event.command)[0]}{script}")
            case CommandOutput() if self._verbose:
                self._say(event.node, f"  {event.text}")
            case CommandOutput():
                self._show_running(f"{event.node}: {event.text}")
            case CommandEnded() if self._verbose and event.exit_code != 0:
                ended = event.error or f"returned {event.exit_code}"
                self._say(event.node, f"  {lines_of(event.command)[0]}: {ended}")

    def activity(self, text: str) -> None:
        """Shows what is waited for while no step runs, such as "connecting"."""
        if not self._verbose and not self._steps:
            self._out.show_status(f"  {text} ..." if text else "")

    def close(self) -> None:
        """Writes the lines of steps that have none yet."""
        for step in list(self._steps):
            self._write(step)
        self._out.show_status("")

    def _say(self, node: str | None, text: str) -> None:
        self._out.info(f"  {node or 'all':{_COLUMN}} {text}")

    def _change_step(self, event: StepChanged) -> None:
        for step, cells in list(self._steps.items()):
            if step != event.step and all(cell.state in _ENDED for cell in cells.values()):
                self._write(step)
        is_over = event.node is None and event.state in _ENDED
        is_repeated = event.step in self._written and event.step not in self._steps and not event.detail
        if is_over and is_repeated:
            return  # some steps say twice that they are done
        cells = self._steps.setdefault(event.step, {})
        cells[event.node or ""] = cells.get(event.node or "", ProgressCell()).after(event)
        if is_over:
            self._write(event.step)
        else:
            self._show_running(event.detail)

    def _show_running(self, text: str) -> None:
        if self._steps and not self._verbose:
            step, cells = list(self._steps.items())[-1]
            ended = sum(cell.state in _ENDED for cell in cells.values())
            count = f"{ended} of {format_count(len(cells), 'node')}  " if len(cells) > 1 else ""
            self._out.show_status(f"  {step:{_COLUMN}}  {count}{text}")

    def _write(self, step: str) -> None:
        """Writes a line for each state in which nodes are. A detail of the whole step replaces those of nodes that are
        done."""
        nodes = self._steps.pop(step)
        self._written.add(step)
        seconds = max(cell.seconds or 0.0 for cell in nodes.values())
        whole = nodes.pop("", None)
        lines: dict[tuple[ProgressState, str], list[str]] = {}
        for name, cell in nodes.items():
            lines.setdefault((cell.state, cell.detail), []).append(name)
        if whole is not None and (whole.detail or not nodes):
            others = {key: names for key, names in lines.items() if key[0] is not ProgressState.DONE}
            lines = {(whole.state, whole.detail): [], **others}
        for (state, detail), names in lines.items():
            severity, meaning = _ENDED.get(state, ("warning", "did not end"))
            text = ": ".join(filter(None, (format_list(names, most=_MAX_NAMES), meaning, detail)))
            self._out.info(f"{self._out.mark(severity)} {step:{_COLUMN}}  {text}  {format_duration(seconds)}")


def take_directory(args: argparse.Namespace, words: Sequence[str]) -> tuple[str, ...]:
    """Takes DIR from the words, if the first word is a cluster directory. Returns the other words."""
    if words and is_cluster(words[0]):
        args.directory, *words = words
    return tuple(words)


def print_outcome(out: Output, outcome: Outcome) -> None:
    """Prints to stderr what was done, the problem and the relevant log lines of each node, and the next step.

    Then come the length of an outage that was longer than planned and the command that reverts the change.
    --quiet omits these two.
    """
    out.important(outcome.what)
    for node, problem in outcome.problems.items():
        out.important(f"  {node}: {problem}")
        for line in outcome.recent_logs.get(node, ()):
            out.important(f"      {line}")
    if outcome.next_step:
        out.important(outcome.next_step)
    if outcome.overrun:
        out.info(outcome.overrun)
    if outcome.revert:
        out.info(outcome.revert)
    out.document({"event": "done", **outcome.to_json(), "exit_code": exit_code(outcome)})


def exit_code(outcome: Outcome) -> int:
    """DONE for a healthy ring, a forgotten run, and an undo that was asked for and left the ring whole.

    INTERRUPTED for a run that was stopped, else FAILED: also for a change that failed and was undone.
    """
    status = outcome.status
    if status is RolloutStatus.INTERRUPTED:
        return exit_codes.INTERRUPTED
    is_broken = outcome.ring is not None and not outcome.healthy
    was_undone = status is RolloutStatus.UNDONE and bool(outcome.problems)
    has_failed = status is RolloutStatus.FAILED or (is_broken and status is not RolloutStatus.FORGOTTEN) or was_undone
    return exit_codes.FAILED if has_failed else exit_codes.DONE


_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def stop_on_signals(request_stop: Callable[[], None], out: Output) -> Iterator[Callable[[], bool]]:
    """While this is open, SIGINT, SIGTERM and SIGHUP call `request_stop` instead of ending the process.

    A lost reader of the output does not end the process either. Yields a function that returns whether a signal came.
    """
    received: list[signal.Signals] = []
    loop = asyncio.get_running_loop()
    out.ignore_write_errors = True

    def handle(number: signal.Signals) -> None:
        if not received:
            out.info("Stopping at the next safe point.")
        received.append(number)
        out.prompts_cancelled = True
        request_stop()

    for number in _SIGNALS:
        loop.add_signal_handler(number, handle, number)
    try:
        yield lambda: bool(received)
    finally:
        for number in _SIGNALS:
            loop.remove_signal_handler(number)
