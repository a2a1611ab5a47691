"""Workflow support for commands: open a workflow, report its steps, stop it on a signal and print its outcome."""

import argparse
import asyncio
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, nullcontext
from functools import partial
from pathlib import Path

from corotui.cli.output import Output, print_note
from corotui.cli.parser import is_cluster
from corotui.cli.prompts import TerminalPrompter
from corotui.cli.steps import StepReporter
from corotui.cluster.suggestions import Target
from corotui.directory.directory import Directory
from corotui.directory.known_clusters import remember_cluster
from corotui.errors import CorotuiError, RefusedError, UsageError, is_known_error, known_errors
from corotui.workflow.state_store import StateStore
from corotui.workflow.workflow import Workflow


def open_directory(args: argparse.Namespace, out: Output) -> Directory:
    """Open `args.directory`, and name it in the commands that the output suggests."""
    directory = Directory.open(args.directory)
    out.target = Target(str(args.directory))
    return directory


@asynccontextmanager
async def open_workflow(
    args: argparse.Namespace, out: Output, *, show_waiting: bool = False, evaluate: bool = True
) -> AsyncIterator[Workflow]:
    """Load the workflow of `args.directory`, and close its connections on exit.

    `evaluate` derives links and findings from the stored facts. Showing the cluster state does not need them.
    `show_waiting` is for commands that query the nodes. It prints their steps on stderr, except with --json.

    Raises FileError if cluster.toml is missing or invalid, and UsageError if there is no node to query.
    """
    prompter = TerminalPrompter(out, accept_new_host_keys=args.accept_new_host_keys)
    workflow = Workflow(open_directory(args, out), prompter=prompter)
    workflow.load(evaluate=evaluate)
    remember_cluster(Path(args.directory))
    async with running_workflow(workflow, args, out, show_waiting=show_waiting):
        yield workflow


@asynccontextmanager
async def running_workflow(
    workflow: Workflow, args: argparse.Namespace, out: Output, *, show_waiting: bool
) -> AsyncIterator[None]:
    """Print the notes of a loaded workflow within this context, and close its connections on exit."""
    workflow.subscribe(lambda state: None, partial(print_note, out))
    await workflow.evaluated()
    if show_waiting:
        workflow.require_nodes()
    with report_steps(workflow, args, out) if show_waiting and not out.json else nullcontext():
        try:
            yield
        finally:
            await workflow.close()


@contextmanager
def report_steps(
    workflow: Workflow, args: argparse.Namespace, out: Output, *, prints_waits: bool = False
) -> Iterator[None]:
    """Print the steps of the workflow within this context. With --verbose, also print the commands."""
    reporter = StepReporter(out, verbose=args.verbose, prints_waits=prints_waits)
    unsubscribe = workflow.subscribe(lambda state: reporter.activity(state.busy), reporter.event)
    try:
        yield
    finally:
        unsubscribe()
        reporter.close()


def take_directory(args: argparse.Namespace, words: Sequence[str]) -> tuple[str, ...]:
    """If the first word is a cluster directory, store it in `args.directory`. Return the remaining words.

    Outside a cluster directory, a first word that is not a number must be the directory, so the error refers to it.
    """
    is_required = bool(words) and not words[0].isdecimal() and not is_cluster(args.directory)
    if words and (is_cluster(words[0]) or is_required):
        args.directory, *words = words
    return tuple(words)


_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def stop_on_signals(store: StateStore, out: Output) -> Iterator[Callable[[], bool]]:
    """Make SIGINT, SIGTERM and SIGHUP stop the work at a safe point instead of terminating the process.

    Some work continues after SIGHUP; see `StateStore.hang_up`. A closed output pipe does not terminate the process
    either. Yields a function that returns True after a signal that stops the work.
    """
    received: list[signal.Signals] = []
    loop = asyncio.get_running_loop()
    out.ignore_write_errors = True

    def handle(number: signal.Signals) -> None:
        out.prompts_cancelled = True
        if number is not signal.SIGHUP:
            store.interrupt()
        elif not store.hang_up():
            return
        if not received:
            out.info("Stopping at the next safe point. Press Ctrl+C again to stop waiting.")
        received.append(number)

    for number in _SIGNALS:
        loop.add_signal_handler(number, handle, number)
    try:
        yield lambda: bool(received)
    finally:
        for number in _SIGNALS:
            loop.remove_signal_handler(number)


async def attempt_work(work: Awaitable[None], out: Output) -> bool:
    """Await `work` and return True if it succeeded. A failure is printed, not raised, so that the diagnosis still runs.

    Refusals and usage errors are raised.
    """
    try:
        await work
    except (CorotuiError, ExceptionGroup) as failure:
        errors = known_errors(failure)
        if not is_known_error(failure) or all(isinstance(error, RefusedError | UsageError) for error in errors):
            raise
        for error in errors:
            out.important(str(error))
        return False
    return True
