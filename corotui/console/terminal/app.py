"""The Textual app, which protects the terminal state and any running work.

Keys are handled in the order in which they were typed, and only changed cells are written. A signal, a lost terminal or
an internal error never aborts work on nodes.
"""

import asyncio
import contextlib
import os
import signal
import sys
import traceback
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, ClassVar, cast

from rich.console import RenderableType
from textual import events
from textual._compositor import LayoutUpdate
from textual.app import App
from textual.binding import Binding, BindingType
from textual.message import Message
from textual.message_pump import MessagePump
from textual.screen import Screen
from textual.scrollbar import ScrollBar, ScrollBarRender
from textual.strip import Strip
from textual.widget import Widget

from corotui.cluster.text import outgoing_line
from corotui.console.style import StyleContext
from corotui.console.terminal.driver import ConsoleDriver, is_gnu_screen
from corotui.console.terminal.ending import EndWatch
from corotui.console.terminal.frame_diff import FrameDiff, erases_in_color
from corotui.console.terminal.frames import Frame
from corotui.console.terminal.pages import ClusterList, OpenCluster, Page
from corotui.console.themes import palette_named
from corotui.terminal import POLL_SECONDS, SavedSettings, end_programs, is_terminal_lost

_STDERR = 2  # the descriptor that Textual draws on
_KEY_LIMIT = 2.0  # maximum seconds that a key waits for the previous key
_MAX_BACKLOG = 200_000  # unwritten bytes above which frames are skipped
_MAX_INTERNAL_ERRORS = 20  # distinct internal errors after which the console exits


class ConsoleEndedError(Exception):
    """The console is ending, so the program that had the terminal was ended too."""


class _WholeCells(ScrollBarRender):
    """Render scrollbars without partial-cell glyphs, which are not ASCII."""

    VERTICAL_BARS: ClassVar[list[str]] = [" "]


ScrollBar.renderer = _WholeCells


def print_line(text: str) -> None:
    """Print a line to stderr while no screen is open. Errors from a lost terminal are ignored."""
    with contextlib.suppress(OSError, ValueError):
        print(outgoing_line(text), file=sys.stderr, flush=True)  # noqa: T201 - no screen is open


class ErrorBarrier(MessagePump):
    """Base class of widgets and screens that keep working after an exception in a handler.

    By default, Textual's widgets and screens stop processing messages and keys after an exception.
    """

    @property
    def console_app(self) -> ConsoleApp:
        """The app that this widget belongs to."""
        return cast("ConsoleApp", self.app)

    async def _dispatch_message(self, message: Message) -> None:
        try:
            await super()._dispatch_message(message)
        except Exception as error:  # reported as an internal error
            if not self.console_app.handle_internal_error(error):
                raise


class ConsolePart(ErrorBarrier):
    """Base class of the console's widgets and screens. List it before the Textual base class."""

    @property
    def style_context(self) -> StyleContext:
        """The theme, key bindings and character set used for this terminal."""
        return self.console_app.style_context


class ConsoleApp(ErrorBarrier, App[int]):
    """Shows one cluster, or the cluster list with the open cluster on top of it.

    The app restores the terminal when it exits. Work on nodes is not canceled, and continues to a safe point.
    """

    ENABLE_COMMAND_PALETTE = False
    BINDINGS: ClassVar[list[BindingType]] = [Binding("ctrl+z", "suspend_process", show=False)]
    CSS_PATH = Path(__file__).parents[1] / "console.tcss"

    def __init__(self, style_context: StyleContext) -> None:
        self.style_context = style_context  # Textual's constructor already needs the variables of the stylesheet
        super().__init__(ansi_color=True if style_context.palette.theme.ansi else None)
        self.session: OpenCluster | None = None
        """The cluster that is open."""
        self.home: ClusterList | None = None
        """The cluster list, or None if the console was started for a single cluster."""
        self.animation_level = "none"
        self.register_theme(style_context.palette.theme)
        self.theme = style_context.palette.theme.name
        self._is_behind = False  # True if a frame was skipped because the terminal is too slow
        self.fatal_error = ""
        """The message about the internal error that ended the app, or ""."""
        self._survived: set[str] = set()  # source locations of the internal errors that the app has survived
        self._is_ready = False
        self._frame_diff = FrameDiff(color_erase=erases_in_color(os.environ))
        self._last_frame: tuple[object, Frame] | None = None  # with its screen
        self._waiting_keys: deque[events.Key] = deque()
        self._key_task: asyncio.Task[None] | None = None
        self.ending = EndWatch()
        """Knows whether a signal or a lost terminal is ending the process."""
        self._exit_code: int | None = None
        self._has_ended = asyncio.Event()
        self._shell_settings = SavedSettings()
        self._has_program = False  # True while another program has the terminal

    @property
    def shown(self) -> Page:
        """The page that receives messages and key presses.

        This is the open cluster if there is one, otherwise the cluster list.
        """
        shown = self.home if self.session is None else self.session
        assert shown is not None
        return shown

    def get_css_variables(self) -> dict[str, str]:
        style = self.style_context
        return {**super().get_css_variables(), **style.palette.variables, "frame": "ascii" if style.ascii else "round"}

    def get_default_screen(self) -> Screen[Any]:  # Any: as in Textual
        return self.shown.screen

    def open_dialog(self, dialog: Screen[Any], answered: Callable[[Any], object] | None = None) -> None:
        """Open a dialog and pass its result to `answered`. Safe to call from any task or from a closing dialog."""
        self.call_later(self.push_screen, dialog, answered)

    # Startup and exit

    async def run_in_terminal(self, *, mouse: bool) -> int:
        """Run the app until it exits. Return the exit code."""
        self.driver_class = ConsoleDriver
        # With mouse reporting on, GNU screen 4.9.0 delays Esc until the next key, even inside tmux.
        await self.run_async(mouse=mouse and "STY" not in os.environ and not is_gnu_screen(os.environ))
        self._exit_code = self.return_code or 0 if self.return_value is None else self.return_value
        self.detach()
        if self.fatal_error:
            print_line(self.fatal_error)
        return self._exit_code

    def on_mount(self) -> None:
        self.set_interval(1.0, self._tick)

    def on_ready(self) -> None:
        self._is_ready = True
        self.app_resume_signal.subscribe(self, lambda _: self.redraw())  # the shell wrote over the screen

    def _tick(self) -> None:
        self.shown.update_ages()
        if self._is_behind:
            self.redraw()

    def detach(self) -> None:
        """Stop updating the screen and prompting the operator."""
        for page in (self.session, self.home):
            if page is not None:
                page.detach()

    def leave_cluster(self) -> None:
        """Close the open cluster and return to the cluster list.

        If there is no list, or if work is running, exit instead and print the progress of any running work.
        """
        if self.home is None or self.session is None or self.is_working:
            self.end(0)
        else:
            self.home.close_cluster(self.session)

    @property
    def is_working(self) -> bool:
        """True if work on nodes is running that continues after the screen closes."""
        return self.session is not None and self.session.is_working

    @property
    def is_ending(self) -> bool:
        """True if the screen has closed permanently, or is about to."""
        return self._exit_code is not None or self.ending.is_due

    def end(self, code: int) -> bool:
        """Close the screen and exit with `code`. Return False if an earlier call has done that."""
        if self._exit_code is not None:
            return False
        self._exit_code = code
        self._has_ended.set()
        self.detach()
        if not self._has_program:  # otherwise `run_in_foreground` ends the program first
            self.exit(code)
        return True

    def restore_terminal(self) -> None:
        """Restore the terminal without the event loop, unless the screen has already closed."""
        if self._has_program or (isinstance(self._driver, ConsoleDriver) and self._driver.is_open):
            self._shell_settings.reset_screen(_STDERR)

    async def action_quit(self) -> None:
        self.shown.request_quit()

    def action_suspend_process(self) -> None:
        """Suspend the console until the operator runs `fg`.

        The request is refused if there is no shell to return to, or if running work would be suspended too.
        """
        if self.is_working:
            self.shown.show_message(
                "Cannot suspend while an operation is running. Press q to close the console and let it continue."
            )
        elif os.getpgrp() == os.getsid(0):
            self.shown.show_message("Cannot suspend, because there is no shell to return to.")
        elif not self.is_headless:
            with self.suspend():
                os.kill(0, signal.SIGSTOP)  # stop the whole process group, because the shell waits for its leader

    async def run_in_foreground(self, command: Sequence[str]) -> int:
        """Give the terminal to a program, and return its exit code. Monitoring continues.

        Raises OSError, or ConsoleEndedError. After the latter, the caller can save its data until its next `await`.
        """
        if self.is_ending:
            raise ConsoleEndedError
        # Ctrl+C reaches this process too. Unlike SIG_IGN, a handler is not inherited by the program.
        handlers = {number: signal.signal(number, lambda *_: None) for number in (signal.SIGINT, signal.SIGQUIT)}
        self._has_program = True
        try:
            with contextlib.nullcontext() if self.is_headless else self.suspend():
                try:
                    return await self._run_program(command)
                except OSError as error:
                    failure = error  # Textual does not restore the screen after an exception
            raise failure
        finally:
            self._has_program = False
            for number, handler in handlers.items():
                signal.signal(number, handler)
            if self._exit_code is not None:
                self.exit(self._exit_code)

    async def _run_program(self, command: Sequence[str]) -> int:
        process = await asyncio.create_subprocess_exec(*command)
        waits = [asyncio.ensure_future(process.wait()), asyncio.ensure_future(self._has_ended.wait())]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
            if process.returncode is None:
                for _ in end_programs([process.pid]):
                    await asyncio.sleep(POLL_SECONDS)
                await asyncio.sleep(POLL_SECONDS)  # a program that was killed must not write after the reset
        if self.is_ending or (not self.is_headless and is_terminal_lost()):  # the program may notice the loss first
            self.restore_terminal()
            raise ConsoleEndedError
        return await process.wait()

    # Frames

    def write_to_terminal(self, sequence: str) -> None:
        """Send a control sequence to the terminal, if there is one."""
        if isinstance(self._driver, ConsoleDriver):
            self._driver.write(sequence)

    def frame(self) -> list[Strip]:
        """Return all current lines of the screen, including those visible behind a dialog."""
        return self._whole_frame(None).lines

    def _whole_frame(self, update: RenderableType | None) -> Frame:
        """`update` is Textual's latest rendering, which is reused if it covers the whole screen."""
        if not isinstance(update, LayoutUpdate):
            update = self.screen._compositor.render_update(full=True, screen_stack=self._background_screens)
            assert isinstance(update, LayoutUpdate)
        return Frame(update, self.style_context.restrict)

    def _display(self, screen: Screen[Any], renderable: RenderableType | None) -> None:  # Any: as in Textual
        """Override Textual's only output path to write the difference from the last frame instead of whole widgets.

        Frames are skipped while the terminal has not read the earlier output. A stalled terminal would otherwise
        accumulate megabytes.
        """
        driver = self._driver
        if not isinstance(driver, ConsoleDriver):
            super()._display(screen, renderable)
            return
        last = self._last_frame
        self._last_frame = None  # a partial update cannot follow one that was skipped
        if screen is not self.screen or self._batch_count:
            return
        self._is_behind = driver.backlog > _MAX_BACKLOG
        if self._is_behind:
            self._frame_diff.reset()
            return
        if last is not None and last[0] is screen and last[1].apply(renderable):
            frame = last[1]
        else:
            frame = self._whole_frame(renderable)
        self._last_frame = (screen, frame)
        if changes := self._frame_diff.changes(frame.lines, self.console, self.cursor_position):
            driver.write(changes)

    def redraw(self) -> None:
        """Redraw the whole screen, in case something else has written to the terminal."""
        self._frame_diff.reset()
        for screen in self.screen_stack:
            for widget in screen.walk_children(Widget, with_self=True):
                widget.refresh()

    def use_theme(self, name: str) -> None:
        """Switch to another theme."""
        self.style_context.palette = palette_named(name)
        self.register_theme(self.style_context.palette.theme)
        self.theme = name
        self.redraw()

    # Keys

    def post_message(self, message: Message) -> bool:
        """Post a message, and finish handling each key before the next one starts.

        Textual sends a key to the focused widget, from which a bound key bubbles up through all parents. On a slow
        connection or a busy machine, later letters could overtake it. They would be inserted before the cursor has
        moved, or into the field that Tab was meant to leave.
        """
        if not isinstance(message, events.Key) or message.is_forwarded:
            return super().post_message(message)
        self._waiting_keys.append(message)
        if self._key_task is None or self._key_task.done():
            self._key_task = asyncio.get_running_loop().create_task(self._handle_keys())
        return True

    async def keys_handled(self) -> None:
        """Wait until all typed keys have been handled. Used by tests."""
        if self._key_task is not None:
            await self._key_task

    async def _handle_keys(self) -> None:
        while self._waiting_keys and self.screen_stack:  # without a screen the app is ending
            target = self.focused or self.screen
            super().post_message(self._waiting_keys.popleft())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_KEY_LIMIT):
                    for pump in (self, *target.ancestors_with_self, self):
                        await _all_handled(pump)

    # Internal errors

    def handle_internal_error(self, error: Exception) -> bool:
        """Report an exception, once for each source location, and continue.

        During startup or after too many errors, exit with the message instead. Return False if the app is headless, so
        that tests see the exception.
        """
        if self.is_headless:
            return False
        if self._is_ready and len(self._survived) < _MAX_INTERNAL_ERRORS:
            place = str(traceback.extract_tb(error.__traceback__)[-1:])
            if place not in self._survived:
                self._survived.add(place)
                sentence = self.shown.background.record_internal_error(error)
                self.call_later(self.shown.show_error, sentence)  # a refresh is lost while a frame is drawn
        elif not self.fatal_error:
            self.fatal_error = self.shown.background.record_internal_error(error)
            self.end(1)
        return True

    def _handle_exception(self, error: Exception) -> None:
        """Override Textual's handler for uncaught exceptions, for which it has no public hook."""
        if not self.handle_internal_error(error):
            super()._handle_exception(error)


async def _all_handled(pump: MessagePump) -> None:
    """Wait until a widget has handled all of its queued messages."""
    done = asyncio.Event()
    if pump.post_message(events.Callback(callback=done.set)):
        await done.wait()
