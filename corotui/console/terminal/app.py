"""The console as an app of Textual, which keeps the terminal, and what runs on nodes, whole.

Keys act in the order in which they were typed, a frame costs what changed in it, and neither a signal, a terminal that
is gone nor a defect of corotui ends work on nodes.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys
import termios
import traceback
from collections import deque
from collections.abc import Callable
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
from corotui.console.style import PALETTES, StyleContext
from corotui.console.terminal.driver import ConsoleDriver, is_gnu_screen
from corotui.console.terminal.frame_diff import FrameDiff, erases_in_colour
from corotui.console.terminal.pages import ClusterList, OpenCluster, Page

HANGUP_EXIT_CODE = 129
"""128 + SIGHUP: what a shell reports of a program whose terminal went away."""

_KEY_LIMIT = 2.0  # seconds that a key waits for the one before it
_MAX_BACKLOG = 200_000  # bytes that may wait for the terminal before frames are left out
_MAX_DEFECTS = 20  # different ones after which the console is no use any more


class _WholeCells(ScrollBarRender):
    """Scrollbars without the glyphs for a part of a cell, which are not ASCII."""

    VERTICAL_BARS: ClassVar[list[str]] = [" "]


ScrollBar.renderer = _WholeCells


def print_line(text: str) -> None:
    """Prints a line on stderr where no screen is open, even if the terminal may be gone."""
    with contextlib.suppress(OSError, ValueError):
        print(outgoing_line(text), file=sys.stderr, flush=True)  # noqa: T201 - no screen is open


class DefectBarrier(MessagePump):
    """Base of widgets and screens that go on after an exception in one of their handlers.

    Textual's own widgets take no message after an exception, and its screens no key.
    """

    @property
    def console_app(self) -> ConsoleApp:
        """The app that this is a part of."""
        return cast("ConsoleApp", self.app)

    async def _dispatch_message(self, message: Message) -> None:
        try:
            await super()._dispatch_message(message)
        except Exception as error:
            if not self.console_app.handle_defect(error):
                raise


class ConsolePart(DefectBarrier):
    """Base of the console's widgets and screens. Comes before Textual's class in the list of bases."""

    @property
    def style_context(self) -> StyleContext:
        """How everything looks in this terminal."""
        return self.console_app.style_context


class ConsoleApp(DefectBarrier, App[int]):
    """Shows one cluster, or the list of clusters and over it the one that was chosen.

    It restores the terminal when it ends. Work on nodes is not cancelled with it, and runs on to its safe point.
    """

    ENABLE_COMMAND_PALETTE = False
    BINDINGS: ClassVar[list[BindingType]] = [Binding("ctrl+z", "suspend_process", show=False)]
    CSS = """
    Input, Input:focus { color: $foreground; border: none; height: 1; padding: 0; background-tint: $foreground 0%; }
    * { scrollbar-color: $rule; scrollbar-color-hover: $context; scrollbar-color-active: $primary;
        scrollbar-background: $background; scrollbar-background-hover: $background;
        scrollbar-background-active: $background; }
    """

    def __init__(self, style_context: StyleContext) -> None:
        super().__init__(ansi_color=True if style_context.palette.theme.ansi else None)
        self.style_context = style_context
        self.session: OpenCluster | None = None
        """The cluster that is open."""
        self.home: ClusterList | None = None
        """The list of clusters, None where the console is for one."""
        self.animation_level = "none"
        for palette in PALETTES.values():
            self.register_theme(palette.theme)
        self.theme = style_context.palette.theme.name
        self._is_behind = False  # whether a frame was left out, as the terminal had not taken the ones before
        self.defect = ""
        """What to tell the operator about a defect that ended the app; "" if there was none."""
        self._survived: set[str] = set()  # places of the defects after which the app went on
        self._is_ready = False
        self._frame_diff = FrameDiff(colour_erase=erases_in_colour(os.environ))
        self._waiting_keys: deque[events.Key] = deque()
        self._key_task: asyncio.Task[None] | None = None

    @property
    def shown(self) -> Page:
        """What messages and keys are for: the cluster that is open, else the list."""
        shown = self.home if self.session is None else self.session
        assert shown is not None
        return shown

    def get_default_screen(self) -> Screen[Any]:  # Any: as in Textual
        return self.shown.screen

    def open_dialog(self, dialog: Screen[Any], answered: Callable[[Any], object] | None = None) -> None:
        """Opens a dialog; `answered` gets its result. Also for a task that Textual knows nothing of, and for another
        dialog, which closes."""
        self.call_later(self.push_screen, dialog, answered)

    # Start and end

    async def run_in_terminal(self, *, mouse: bool) -> int:
        """Shows the app until it ends. Returns the exit code."""
        self.driver_class = ConsoleDriver
        # GNU screen holds Esc back until another key comes while the mouse is asked for (4.9.0), also inside tmux.
        await self.run_async(mouse=mouse and "STY" not in os.environ and not is_gnu_screen(os.environ))
        self.detach()
        if self.defect:
            print_line(self.defect)
        return self.return_code or 0 if self.return_value is None else self.return_value

    def on_mount(self) -> None:
        """Handles signals before the first frame: the terminal may vanish as soon as that frame is shown."""
        self.set_interval(1.0, self._tick)
        if not self.is_headless:
            loop = asyncio.get_running_loop()
            for number in (signal.SIGTERM, signal.SIGHUP):
                loop.add_signal_handler(number, self.end, 128 + number)

    def on_ready(self) -> None:
        self._is_ready = True
        self.app_resume_signal.subscribe(self, lambda _: self.redraw())  # the shell wrote over the screen

    def _tick(self) -> None:
        if not self.exit_if_terminal_gone():
            self.shown.request_frame()  # what is shown grows old
            if self._is_behind:
                self.redraw()

    def detach(self) -> None:
        """Stops updating the screen and asking questions."""
        for each in (self.session, self.home):
            if each is not None:
                each.detach()

    def leave_cluster(self) -> None:
        """Goes back to the list. Without a list, or while work goes on, the app ends; the terminal shows the work."""
        if self.home is None or self.session is None or self.at_work:
            self.end(0)
        else:
            self.home.take_back(self.session)

    @property
    def at_work(self) -> bool:
        """Whether something runs on nodes that goes on when the screen closes."""
        return self.session is not None and self.session.at_work

    def end(self, code: int) -> None:
        """Closes the screen. `code` becomes the exit code."""
        self.detach()
        self.exit(code)

    def exit_if_terminal_gone(self) -> bool:
        """Ends the app and returns True if the terminal vanished without a signal."""
        if self.is_headless:
            return False
        try:
            termios.tcgetattr(sys.__stdin__.fileno() if sys.__stdin__ else 0)
        except (termios.error, OSError, ValueError):
            self.end(HANGUP_EXIT_CODE)
            return True
        return False

    async def action_quit(self) -> None:
        self.shown.request_quit()

    def action_suspend_process(self) -> None:
        """Ctrl+Z: gives the terminal to the shell until `fg`. Not without a shell, and not while work runs: the whole
        process stands still."""
        if self.at_work:
            self.shown.say(
                "Work is running, and Ctrl+Z would halt it. q asks whether it is to go on without the screen."
            )
        elif os.getpgrp() == os.getsid(0):
            self.shown.say("There is no shell that Ctrl+Z could go back to.")
        elif not self.is_headless:
            with self.suspend():
                os.kill(0, signal.SIGSTOP)  # also what started corotui: the shell waits for that

    # Frames

    def write_to_terminal(self, sequence: str) -> None:
        """Sends a control sequence. Without a terminal it is dropped."""
        if isinstance(self._driver, ConsoleDriver):
            self._driver.write(sequence)

    def frame(self, update: RenderableType | None = None) -> list[Strip]:
        """Returns all lines of the screen as they are now, with what is seen behind a dialog.

        `update`: what Textual has just rendered, which may be all of them.
        """
        if not isinstance(update, LayoutUpdate):
            update = self.screen._compositor.render_update(full=True, screen_stack=self._background_screens)
            assert isinstance(update, LayoutUpdate)
        return [Strip.join(line) for line in update.strips]

    def _display(self, screen: Screen[Any], renderable: RenderableType | None) -> None:  # Any: as in Textual
        """Textual's one way to the terminal, which gets the difference to the last frame in place of whole widgets.

        A frame is left out while the terminal has not taken the ones before: a stalled terminal would otherwise collect
        megabytes.
        """
        driver = self._driver
        if not isinstance(driver, ConsoleDriver):
            super()._display(screen, renderable)
            return
        if screen is not self.screen or self._batch_count:
            return
        self._is_behind = driver.backlog > _MAX_BACKLOG
        if self._is_behind:
            self._frame_diff.reset()
        elif changes := self._frame_diff.changes(self.frame(renderable), self.console, self.cursor_position):
            driver.write(changes)

    def redraw(self) -> None:
        """Writes the whole screen anew, for a terminal that shows something else."""
        self._frame_diff.reset()
        for screen in self.screen_stack:
            for widget in screen.walk_children(Widget, with_self=True):
                widget.refresh()

    def use_theme(self, name: str) -> None:
        """Switches to another theme."""
        self.style_context.palette = PALETTES[name]
        self.theme = name
        self.redraw()

    # Keys

    def post_message(self, message: Message) -> bool:
        """As Textual's, but a key of the terminal is handled to its end before the next one.

        Textual gives each key to the focused widget, from where one that is bound goes up through all parents. Letters
        that were typed after it, on a slow line or a busy machine, would act first: on text before the cursor has
        moved, or in the field that Tab was to leave.
        """
        if not isinstance(message, events.Key) or message.is_forwarded:
            return super().post_message(message)
        self._waiting_keys.append(message)
        if self._key_task is None or self._key_task.done():
            self._key_task = asyncio.get_running_loop().create_task(self._handle_keys())
        return True

    async def keys_handled(self) -> None:
        """Waits until all keys have acted that were typed. For tests, which look at the screen then."""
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

    # Defects

    def handle_defect(self, error: Exception) -> bool:
        """Tells the operator about an exception, once for each place, and goes on.

        Ends the app with the sentence where that is not possible, at the start. Returns False without a terminal, in a
        test, where the exception is raised.
        """
        if self.is_headless:
            return False
        if self._is_ready and len(self._survived) < _MAX_DEFECTS:
            place = str(traceback.extract_tb(error.__traceback__)[-1:])
            if place not in self._survived:
                self._survived.add(place)
                sentence = self.shown.background.record_defect(error)
                self.call_later(self.shown.say, sentence)  # a refresh is lost while a frame is drawn
        elif not self.defect:
            self.defect = self.shown.background.record_defect(error)
            self.end(1)
        return True

    def _handle_exception(self, error: Exception) -> None:
        """Textual's one way out of an exception in a handler; it has no public hook for that."""
        if not self.handle_defect(error):
            super()._handle_exception(error)


async def _all_handled(pump: MessagePump) -> None:
    """Waits until a widget has handled all messages that it has now."""
    done = asyncio.Event()
    if pump.post_message(events.Callback(callback=done.set)):
        await done.wait()
