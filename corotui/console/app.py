"""Starts the console for one cluster, and waits for running work after the screen closes."""

import asyncio
import os
import signal
from functools import partial

from corotui.cluster.events import CommandOutput, Event, Note, ProgressState, StepChanged
from corotui.cluster.suggestions import Target
from corotui.console.background import BackgroundTasks
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.main_screen import MainScreen
from corotui.console.session import Session
from corotui.console.style import terminal_style
from corotui.console.terminal.app import ConsoleApp, print_line
from corotui.directory.directory import Directory
from corotui.errors import CorotuiError
from corotui.workflow.state import Step
from corotui.workflow.workflow import Workflow
lazy from corotui.console.tour import TourScreen
lazy from corotui.workflow.unsaved import UnsavedWorkflow


def run(
    directory: str,
    *,
    readonly: bool = False,
    ascii: bool = False,
    slow: bool = False,
    mouse: bool = True,
    diagnoses: bool = True,
    tour: bool = False,
    accept_new_host_keys: bool = False,
) -> int:
    """Run the console on a cluster directory until the operator quits. Return the exit code.

    `slow` updates the screen once per second, for slow connections. `ascii` restricts the output to ASCII. `tour` adds
    the guided tour of a practice cluster. With `diagnoses`, a symptom starts a diagnosis.

    Raises FileError or UsageError before anything is shown.
    """
    app = ConsoleApp(terminal_style(ascii=ascii))
    workflow, prompter = load_workflow(directory)
    prompter.accepts_new_host_keys = accept_new_host_keys
    screen_type = MainScreen
    if tour:
        screen_type = TourScreen
    app.session = Session(app, workflow, prompter, screen_type, readonly=readonly, slow=slow, diagnoses=diagnoses)
    return asyncio.run(run_to_completion(app, mouse=mouse))


async def run_unsaved(
    workflow: UnsavedWorkflow,
    target: Target,
    *,
    readonly: bool,
    ascii: bool,
    slow: bool,
    mouse: bool,
    diagnoses: bool,
    accept_new_host_keys: bool,
) -> int:
    """Like `run`, for a cluster that was discovered through one of its nodes."""
    app = ConsoleApp(terminal_style(ascii=ascii))
    prompter = ConsolePrompter()
    prompter.accepts_new_host_keys = accept_new_host_keys
    workflow.prompts.prompter = prompter
    app.style_context.target = target
    app.session = Session(
        app, workflow, prompter, MainScreen, readonly=readonly, slow=slow, diagnoses=diagnoses, save=workflow.save
    )
    return await run_to_completion(app, mouse=mouse)


async def run_to_completion(app: ConsoleApp, *, mouse: bool) -> int:
    """Run the app until it exits, then wait for any work that is still running. Return the exit code."""
    on_signal = partial(handle_signal, app)
    app.ending.catch_signals(on_signal)
    app.ending.enforce(on_signal, partial(is_changing, app), app.restore_terminal)
    code = await app.run_in_terminal(mouse=mouse)
    if app.session is not None:
        await finish(app.session.workflow, app.session.background, code)
    if app.home is not None:
        await app.home.background.stop_watches()
        await app.home.background.join()
    return code if app.ending.cause is None else 128 + app.ending.cause


def handle_signal(app: ConsoleApp, number: int) -> None:
    """Close the screen after SIGTERM or SIGHUP, and tell the running work."""
    was_open = app.end(128 + number)
    if app.session is None:
        return
    workflow = app.session.workflow
    if number == signal.SIGHUP:
        if was_open:  # an operator who has quit the console has chosen to let the work continue
            workflow.hang_up()
        return
    if was_open:
        workflow.stop()
    else:
        workflow.interrupt()
    workflow.subscribe(lambda state: workflow.stop())  # an approved plan may still wait for a query to end


def is_changing(app: ConsoleApp) -> bool:
    """True if the process must not end yet, because it is changing a cluster. Any thread may call this."""
    session = app.session
    if session is None:
        return False
    if session.background.is_changing:
        return True
    directory = session.workflow.directory
    try:
        holder = directory.lock_holder
        return holder is not None and holder.pid == os.getpid() and directory.is_locked
    except CorotuiError, OSError:  # then this process could not have taken the lock either
        return False


def load_workflow(directory: str) -> tuple[Workflow, ConsolePrompter]:
    """Load a cluster directory. Return its workflow and the prompter that the workflow uses.

    A cluster that is being built continues at its last step. Any other opens on the overview.
    """
    prompter = ConsolePrompter()
    workflow = Workflow(Directory.open(directory), prompter=prompter)
    workflow.load(evaluate=False)
    if _is_built(workflow):
        workflow.update(step=Step.RING)
    return workflow, prompter


def _is_built(workflow: Workflow) -> bool:
    """True if the cluster was rolled out or adopted, or if a node was last seen running the directory's file."""
    state = workflow.state
    if state.conf is None:
        return False
    text = state.conf.decode("latin-1")
    is_running = any(facts.corosync.running and facts.corosync.conf == text for facts in state.facts.values())
    return is_running or any(workflow.directory.generations_dir.glob("*"))


def print_event(event: Event) -> None:
    """Print finished steps, notes and command output. Other events are ignored."""
    match event:
        case StepChanged(state=ProgressState.DONE | ProgressState.FAILED):
            where = f" on {event.node}" if event.node else ""
            print_line(f"{event.step}{where}: {event.state.value}" + (f", {event.detail}" if event.detail else ""))
        case Note() | CommandOutput():
            print_line(f"{event.node}: {event.text}" if event.node else event.text)


async def finish(workflow: Workflow, background: BackgroundTasks, code: int) -> None:
    """Wait for running work. Ctrl+C stops the work at its next safe point; for other signals, see `handle_signal`.

    `code` is the exit code of the screen. Progress is printed unless a signal has closed it.
    """
    is_followed = background.running and code < 128
    if is_followed:
        activity = workflow.state.busy or "work on the nodes"
        print_line(f"corotui: Still running: {activity}. Press Ctrl+C to stop at the next safe point.")
        asyncio.get_running_loop().add_signal_handler(signal.SIGINT, workflow.interrupt)
    await background.stop_watches()  # can take 5 s if a node is down, so SIGINT must be handled by now
    if is_followed:
        unsubscribe = workflow.subscribe(lambda state: None, print_event)
        await background.join()
        unsubscribe()
        print_line(workflow.state.error or "corotui: The operation has finished.")
    elif code == 128 + signal.SIGHUP:
        await background.join()
    await workflow.close()
    await background.join()
