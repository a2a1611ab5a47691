"""Starts the console on one cluster, and says what happens after its screen has closed."""

from __future__ import annotations

import asyncio
import signal

from corotui.cluster.events import CommandOutput, Event, Note, ProgressState, StepChanged
from corotui.console.background import BackgroundTasks
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.main_screen import MainScreen
from corotui.console.session import Session
from corotui.console.style import terminal_style
from corotui.console.terminal.app import ConsoleApp, print_line
from corotui.directory import Directory
from corotui.workflow.workflow import Workflow


def run(
    directory: str,
    *,
    readonly: bool = False,
    ascii: bool = False,
    slow: bool = False,
    mouse: bool = True,
    tour: bool = False,
) -> int:
    """Runs the console on a cluster directory until the operator quits. Returns the exit code.

    `slow`: update the screen once a second, for slow lines. `ascii`: show no character outside ASCII. `tour`: with the
    guide through a practice cluster.

    Raises FileError or UsageError before anything is shown.
    """
    app = ConsoleApp(terminal_style(ascii=ascii))
    workflow, prompter = load_workflow(directory)
    screen_type = MainScreen
    if tour:
        from corotui.console.tour import TourScreen  # with all that breaks a practice cluster

        screen_type = TourScreen
    app.session = Session(app, workflow, prompter, screen_type, readonly=readonly, slow=slow)
    return asyncio.run(show_to_the_end(app, mouse=mouse))


async def show_to_the_end(app: ConsoleApp, *, mouse: bool) -> int:
    """Shows an app until it ends, then waits for work that was left running. Returns the exit code."""
    code = await app.run_in_terminal(mouse=mouse)
    if app.session is not None:
        await finish(app.session.workflow, app.session.background, report=code < 128)
    if app.home is not None:
        await app.home.background.stop_watches()
        await app.home.background.join()
    return code


def load_workflow(directory: str) -> tuple[Workflow, ConsolePrompter]:
    """Reads a cluster directory. Returns its workflow, and the prompter that asks the workflow's questions."""
    prompter = ConsolePrompter()
    workflow = Workflow(Directory.open(directory), prompter=prompter)
    workflow.load(evaluate=False)
    return workflow, prompter


def print_event(event: Event) -> None:
    """Prints steps that have ended, notes and output; other events are too small to report."""
    match event:
        case StepChanged(state=ProgressState.DONE | ProgressState.FAILED):
            where = f" on {event.node}" if event.node else ""
            print_line(f"{event.step}{where}: {event.state.value}" + (f", {event.detail}" if event.detail else ""))
        case Note() | CommandOutput():
            print_line(f"{event.node}: {event.text}" if event.node else event.text)


async def finish(workflow: Workflow, background: BackgroundTasks, *, report: bool) -> None:
    """Waits for running work, also when the terminal is lost. Ctrl+C and SIGTERM stop it at its next safe point.

    `report`: print progress, a terminal is there.
    """
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGHUP, lambda: None)
    loop.add_signal_handler(signal.SIGTERM, workflow.stop)
    is_followed = background.running and report
    if is_followed:
        activity = workflow.state.busy or "the work"
        print_line(f"corotui: {activity} goes on. Ctrl+C stops it at the next safe point.")
        loop.add_signal_handler(signal.SIGINT, workflow.stop)
    await background.stop_watches()  # up to 5 s where a node is gone, in which Ctrl+C would cut the work off
    if is_followed:
        unsubscribe = workflow.subscribe(lambda state: None, print_event)
        await background.join()
        unsubscribe()
        print_line(workflow.state.error or "corotui: the work has ended.")
    await workflow.close()
    await background.join()
