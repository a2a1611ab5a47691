"""An emulated terminal that counts the console's output and shows the resulting screen."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any  # drivers and pilots do not care what their app returns

from textual import events
from textual.app import App
from textual.geometry import Size
from textual.pilot import Pilot
from textual.widget import Widget

from corotui.console.terminal.app import ConsoleApp
from corotui.console.terminal.driver import ConsoleDriver
from corotui.workflow.state import WorkflowState
from tests.support.open_console import Console, make_app
from tests.support.screen_emulator import Screen


class RecordingDriver(ConsoleDriver):
    """Counts the output and feeds it to an emulated screen. Keys are posted as events instead of being read."""

    def __init__(
        self, app: App[Any], *, debug: bool = False, mouse: bool = True, size: tuple[int, int] | None = None
    ) -> None:
        super().__init__(app, debug=debug, mouse=mouse, size=size)
        self.written = 0
        """The number of bytes written so far."""
        self.screen = Screen(*(size or (80, 24)))
        """The resulting screen."""
        self._recorded_app = app
        self._given_size = size or (80, 24)

    def write(self, data: str) -> None:
        encoded = data.encode()
        self.written += len(encoded)
        self.screen.feed(encoded)

    def flush(self) -> None:
        pass

    def start_application_mode(self) -> None:
        size = Size(*self._given_size)
        asyncio.get_running_loop().call_soon(self._recorded_app.post_message, events.Resize(size, size))

    def disable_input(self) -> None:
        pass

    def stop_application_mode(self) -> None:
        pass

    def close(self) -> None:
        pass


class RecordedApp(ConsoleApp):
    """A console that raises internal errors instead of surviving them."""

    first_error: Exception | None = None

    def handle_internal_error(self, error: Exception) -> bool:
        self.first_error = self.first_error or error
        return False

    def action_suspend_process(self) -> None:
        """Do nothing, because no shell could resume the process."""


class RecordedConsole(Console):
    """An open console on a recorded terminal."""

    @property
    def terminal(self) -> RecordingDriver:
        """The driver, with the byte count and the emulated screen."""
        driver = self.app._driver
        assert isinstance(driver, RecordingDriver)
        return driver


async def run_recorded(
    state: WorkflowState,
    size: tuple[int, int],
    drive: Callable[[RecordedConsole], Awaitable[None]],
    *,
    readonly: bool = False,
) -> None:
    """Open the console on a fake workflow and pass it to `drive`. The clock is fixed at NOW.

    Raises the first exception of the console or of `drive`.
    """
    app, workflow, prompter = make_app(state, app_type=RecordedApp, readonly=readonly)
    assert isinstance(app, RecordedApp)
    app.driver_class = RecordingDriver

    async def auto_pilot(pilot: Pilot[Any]) -> None:
        ui = RecordedConsole(app, workflow, prompter, pilot)
        await ui.settle()
        try:
            await drive(ui)
        finally:
            app.detach()
            await ui.session.background.stop_watches()
            app.exit(0)

    await app.run_async(size=size, auto_pilot=auto_pilot)
    if app.first_error is not None:
        raise app.first_error


def full_render(ui: RecordedConsole) -> Screen:
    """Return the screen that results from rendering and writing every line again."""
    for layer in ui.app.screen_stack:
        for widget in layer.walk_children(Widget, with_self=True):
            widget._styles_cache.clear()
    screen = Screen(*ui.app.size)
    for y, strip in enumerate(ui.app.frame()):
        screen.feed(f"\x1b[{y + 1}H{strip.render(ui.app.console)}".encode())
    return screen
