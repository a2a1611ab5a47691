"""Opens the console on a fake workflow and reads its screen."""

from __future__ import annotations

import asyncio
import unicodedata
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from textual import events
from textual.pilot import Pilot

from corotui.console.background import import_the_rest
from corotui.console.clusters import ClusterListScreen
from corotui.console.dialogs import base as dialogs
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.keys import Keymap
from corotui.console.main_screen import MainScreen
from corotui.console.panes.base import StepPane
from corotui.console.session import Session
from corotui.console.style import PALETTES, StyleContext
from corotui.console.terminal.app import ConsoleApp
from corotui.workflow.state import WorkflowState
from tests.support.console_scenes import Scene
from tests.support.fake_workflow import FakeWorkflow
from tests.support.states import NOW

asyncio.run(import_the_rest())  # else the first test would wait for it, at any of its keys
dialogs.PAUSE = 0.01  # the operator of a test looks at a question before answering it
T = TypeVar("T")
_ROUNDS = 3  # a message, what comes of it, and what comes of that
_CHARACTERS = {"space": " ", "question_mark": "?", "colon": ":", "slash": "/"}


def _key_event(key: str) -> events.Key:
    """The event of a key. A character that is no letter and no digit has its Unicode name as its key's name."""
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
    ask: ConsolePrompter
    pilot: Pilot[int]

    async def press(self, *keys: str) -> None:
        """Presses keys, named as Textual names them or as their character, and waits until all is rendered."""
        for key in keys:
            await self.press_blindly(key)
            await self._notice_question()
        await self.settle()

    async def press_blindly(self, *keys: str) -> None:
        """Presses keys without a look at the screen: a question that comes up meanwhile goes unnoticed."""
        for key in keys:
            await self._type(key)
            await self.let_widgets_work()

    async def press_at_once(self, *keys: str) -> None:
        """Presses keys as a fast typist on a slow line does: all are there before the first has been handled."""
        await self._type(*keys)
        await self.settle()

    async def _type(self, *keys: str) -> None:
        for key in keys:
            self.app.post_message(_key_event(key))
        await self.app.keys_handled()

    async def settle(self) -> None:
        """Waits until everything that is due has been rendered, and a question takes its answer."""
        await self.let_widgets_work()
        await self._notice_question()
        if self.app.is_running and self.app.session is not None:
            self.session.screen.render_all()
            await self.let_widgets_work()

    async def until(self, condition: Callable[[], object]) -> None:
        """Waits for what work in the background brings about."""
        async with asyncio.timeout(60):
            while not condition():
                await self.settle()

    async def asked(self, question: Coroutine[object, object, T]) -> asyncio.Task[T]:
        """Shows a question of `ask`; returns it, and it waits for its answer."""
        task = asyncio.create_task(question)
        await self.settle()
        return task

    async def become(self, state: WorkflowState) -> None:
        """Shows another state."""
        self.workflow.show(state)
        await self.settle()

    async def _notice_question(self) -> None:
        """Waits until a question that came unexpectedly takes its answer."""
        while self.app.is_running and isinstance(self.app.screen, dialogs.Dialog) and not self.app.screen.takes_keys:
            await self.let_widgets_work()

    async def let_widgets_work(self) -> None:
        """Waits until all widgets have handled their messages, and those that came of these.

        Pilot's own press and pause also wait until the process is idle: at least 65 ms a key. These rounds take 5 ms.
        """
        for _ in range(_ROUNDS):
            await self.pilot.pause(0)

    async def show(self, scene: Scene) -> None:
        """Reports the scene's events and shows its state."""
        for event in scene.events:
            self.workflow.tell(event)
        await self.become(scene.state)

    async def perform(self, scene: Scene) -> asyncio.Task[object] | None:
        """Asks the scene's question and presses its keys; returns the question, which waits for its answer."""
        asked = await self.asked(scene.question(self.ask)) if scene.question is not None else None
        await self.press(*scene.keys)
        return asked

    @property
    def session(self) -> Session:
        """The opened cluster."""
        assert self.app.session is not None
        return self.app.session

    @property
    def opened(self) -> Path | None:
        """The cluster that lies over the list of clusters."""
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
        """The screen with each run of blanks as one, for sentences that wrap."""
        return " ".join(self.text.split())

    @property
    def step(self) -> str:
        """The step that the workflow is at."""
        return self.workflow.state.step.value

    @property
    def did(self) -> list[str]:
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
    """The console on a fake workflow with this state, which asks by the prompter. Its clock stands still at NOW."""
    workflow, prompter = FakeWorkflow(state), ConsolePrompter()
    app = app_type(StyleContext(PALETTES[theme], lambda: NOW, keymap or Keymap(), ascii=ascii_only))
    app.session = Session(app, workflow, prompter, screen_type, readonly=readonly)
    return app, workflow, prompter


@asynccontextmanager
async def console(state: WorkflowState, size: tuple[int, int] = (80, 24), **options: Any) -> AsyncIterator[Console]:
    """An open console; `options` as for `make_app`."""
    app, workflow, prompter = make_app(state, **options)
    async with app.run_test(size=size) as pilot:
        it = Console(app, workflow, prompter, pilot)
        await it.settle()
        try:
            yield it
        finally:
            app.detach()
            await it.session.background.stop_watches()


@asynccontextmanager
async def cluster_list(
    here: Path, size: tuple[int, int] = (100, 24), *, selected: str = "", readonly: bool = False, **style: Any
) -> AsyncIterator[Console]:
    """The open list of the clusters in a folder. A cluster that is opened from it has a real workflow."""
    app = ConsoleApp(StyleContext(now=lambda: NOW, **style))
    app.home = ClusterListScreen(app, here, here / selected, readonly=readonly)
    async with app.run_test(size=size) as pilot:
        it = Console(app, None, None, pilot)
        await it.settle()
        yield it
    await app.home.background.stop_watches()
