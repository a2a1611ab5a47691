"""Opens the console on a fake workflow and reads its screen."""

import asyncio
import unicodedata
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from textual import events
from textual.pilot import Pilot

from corotui.console.background import import_remaining_modules
from corotui.console.clusters import ClusterListScreen
from corotui.console.dialogs import base as dialogs
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.keys import Keymap
from corotui.console.main_screen import MainScreen
from corotui.console.panes.base import StepPane
from corotui.console.session import Session
from corotui.console.style import StyleContext
from corotui.console.terminal.app import ConsoleApp
from corotui.console.themes import palette_named
from corotui.workflow.state import WorkflowState
from tests.support.console_scenes import Scene
from tests.support.fake_workflow import FakeWorkflow
from tests.support.screen_emulator import words_of
from tests.support.states import NOW

asyncio.run(import_remaining_modules())  # otherwise the first test would wait for the imports in mid-test
dialogs.PAUSE = 0.01  # tests wait for a prompt before they answer it
_ROUNDS = 3  # a message and two levels of follow-up messages
_CHARACTERS = {"space": " ", "question_mark": "?", "colon": ":", "slash": "/"}


def _key_event(key: str) -> events.Key:
    """Return the event for a key. Textual names punctuation keys by their Unicode names."""
    if len(key) == 1:
        return events.Key(
            key if key.isalnum() else unicodedata.name(key).lower().replace(" ", "_").replace("-", "_"), key
        )
    return events.Key(key, _CHARACTERS.get(key))


@dataclass
class Console:
    """An open console in a test."""

    app: ConsoleApp
    workflow: FakeWorkflow
    prompter: ConsolePrompter
    pilot: Pilot[int]

    async def press(self, *keys: str) -> None:
        """Press keys, given as Textual names or characters, and wait until the screen is rendered."""
        for key in keys:
            await self.press_blindly(key)
            await self._wait_for_prompt()
        await self.settle()

    async def press_blindly(self, *keys: str) -> None:
        """Press keys without waiting for an unexpected prompt to accept input."""
        for key in keys:
            await self._type(key)
            await self.process_messages()

    async def press_at_once(self, *keys: str) -> None:
        """Queue all keys before the first is handled, as with fast typing on a slow connection."""
        await self._type(*keys)
        await self.settle()

    async def click(self, text: str) -> None:
        """Click the first place where the screen shows a text."""
        y = next(number for number, line in enumerate(self.lines) if text in line)
        await self.pilot.click(offset=(self.lines[y].index(text), y))
        await self.settle()

    async def _type(self, *keys: str) -> None:
        for key in keys:
            self.app.post_message(_key_event(key))
        await self.app.keys_handled()

    async def settle(self) -> None:
        """Wait until the screen is rendered and any open prompt accepts input."""
        await self.process_messages()
        await self._wait_for_prompt()
        if self.app.is_running and self.app.session is not None:
            self.session.screen.render_all()
            await self.process_messages()

    async def until(self, condition: Callable[[], object]) -> None:
        """Wait until background work has made a condition true."""
        async with asyncio.timeout(60):
            while not condition():
                await self.settle()

    async def open_prompt[T](self, question: Coroutine[object, object, T]) -> asyncio.Task[T]:
        """Open an ssh prompt and return the task that waits for its answer."""
        task = asyncio.create_task(question)
        await self.settle()
        return task

    async def become(self, state: WorkflowState) -> None:
        """Show another state."""
        self.workflow.show(state)
        await self.settle()

    async def _wait_for_prompt(self) -> None:
        """Wait until an unexpected prompt accepts input."""
        app = self.app
        async with asyncio.timeout(60):
            while app.is_running and isinstance(app.screen, dialogs.Dialog) and not app.screen.accepts_keys:
                await self.process_messages()

    async def process_messages(self) -> None:
        """Wait until all widgets have handled their messages, including follow-up messages.

        Pilot's own `press` and `pause` also wait until the process is idle, which takes at least 65 ms instead of 5 ms.
        """
        for _ in range(_ROUNDS):
            await self.pilot.pause(0)

    async def show(self, scene: Scene) -> None:
        """Report the scene's events and shows its state."""
        for event in scene.events:
            self.workflow.report_event(event)
        self.session.show_extra_pane(scene.pane)
        await self.become(scene.state)

    async def perform(self, scene: Scene) -> asyncio.Task[object] | None:
        """Open the scene's prompt and press its keys. Return the task that waits for the prompt's answer, if any."""
        pending = await self.open_prompt(scene.question(self.prompter)) if scene.question is not None else None
        await self.press(*scene.keys)
        return pending

    @property
    def session(self) -> Session:
        """The opened cluster."""
        assert self.app.session is not None
        return self.app.session

    @property
    def opened(self) -> Path | None:
        """The directory of the cluster that was opened from the list, or None."""
        return Path(self.session.state.directory) if self.app.session and len(self.app.screen_stack) > 1 else None

    @property
    def pane(self) -> StepPane:
        """The pane that is shown."""
        return self.session.screen.pane

    @property
    def lines(self) -> list[str]:
        """The lines of the screen."""
        return [line.text for line in self.app.frame()]

    @property
    def text(self) -> str:
        """The screen as one text."""
        return "\n".join(line.rstrip() for line in self.lines)

    @property
    def words(self) -> str:
        """The screen's text as one line."""
        return words_of(self.text)

    @property
    def step(self) -> str:
        """The current step of the workflow."""
        return self.workflow.state.step.value

    @property
    def called(self) -> list[str]:
        """Names of the methods that were called on the workflow, in order."""
        return [str(call[0]) for call in self.workflow.calls]


def make_app(
    state: WorkflowState,
    *,
    app_type: type[ConsoleApp] = ConsoleApp,
    ascii_only: bool = False,
    readonly: bool = False,
    theme: str = "dark",
    keymap: Keymap | None = None,
    screen_type: type[MainScreen] = MainScreen,
) -> tuple[ConsoleApp, FakeWorkflow, ConsolePrompter]:
    """Return a console with its fake workflow and prompter. The clock is fixed at NOW."""
    workflow = FakeWorkflow(state)
    prompter = ConsolePrompter()
    app = app_type(StyleContext(palette_named(theme), lambda: NOW, keymap or Keymap(), ascii=ascii_only))
    app.session = Session(app, workflow, prompter, screen_type, readonly=readonly)
    return app, workflow, prompter


@asynccontextmanager
async def console(state: WorkflowState, size: tuple[int, int] = (80, 24), **options: Any) -> AsyncIterator[Console]:
    """Open a console. `options` are passed to `make_app`."""
    app, workflow, prompter = make_app(state, **options)
    async with app.run_test(size=size, notifications=True) as pilot:
        ui = Console(app, workflow, prompter, pilot)
        await ui.settle()
        try:
            yield ui
        finally:
            app.detach()
            await ui.session.background.stop_watches()


@asynccontextmanager
async def cluster_list(
    here: Path, size: tuple[int, int] = (100, 24), *, selected: str = "", readonly: bool = False, **style: Any
) -> AsyncIterator[Console]:
    """Open the cluster list for a directory. Clusters that are opened from it use a real workflow."""
    app = ConsoleApp(StyleContext(now=lambda: NOW, **style))
    app.home = ClusterListScreen(app, here, here / selected, readonly=readonly)
    async with app.run_test(size=size, notifications=True) as pilot:
        ui = Console(app, None, None, pilot)
        await ui.settle()
        yield ui
    await app.home.background.stop_watches()
