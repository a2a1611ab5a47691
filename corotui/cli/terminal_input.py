"""Prompts that read the terminal without blocking the event loop."""

import asyncio
import os
import select
import termios
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress

from corotui.cli.output import Output
from corotui.ssh.prompts import Secret, overwrite
from corotui.terminal import STDIN, restoring_terminal

_MAX_LINE_BYTES = 4096  # Linux truncates terminal input lines at this length (N_TTY_BUF_SIZE)
_POLL_SECONDS = 0.05  # polling is needed because asyncio cannot watch /dev/tty on macOS


async def prompt_text(out: Output, question: str) -> str | None:
    """Prompt on the terminal and return the answer, or None at the end of input."""
    answer = await _prompt(out, question, is_hidden=False)
    return None if answer is None else answer.text()


async def prompt_secret(out: Output, question: str) -> Secret | None:
    """Prompt on the terminal with echo disabled."""
    return await _prompt(out, question, is_hidden=True)


def discard_typed_input() -> None:
    """Discard what was typed before now, so that it cannot answer a prompt that the operator has not seen."""
    with suppress(termios.error):  # the terminal is gone
        termios.tcflush(STDIN, termios.TCIFLUSH)


async def _prompt(out: Output, question: str, *, is_hidden: bool) -> Secret | None:
    if out.prompts_cancelled:
        return None
    answer = None
    with hidden_typing() if is_hidden else nullcontext():
        try:
            with out.prompting(question):
                answer = await read_line(lambda: out.prompts_cancelled)
        finally:
            if answer is None or is_hidden:
                out.end_prompt_line()
    return answer


async def read_line(is_cancelled: Callable[[], bool]) -> Secret | None:
    """Read a line from the terminal, without its newline. Return None at the end of input or if cancelled."""
    buffer = bytearray(_MAX_LINE_BYTES)
    try:
        end = 0
        with memoryview(buffer) as view:
            while end < _MAX_LINE_BYTES:
                while not select.select([STDIN], [], [], 0)[0]:
                    if is_cancelled():
                        return None
                    await asyncio.sleep(_POLL_SECONDS)
                try:
                    count = os.readv(STDIN, [view[end:]])
                except OSError:  # the terminal is gone
                    return None
                if not count:
                    break
                end += count
                if buffer[end - 1] == ord("\n"):
                    return Secret(buffer[: end - 1])
            return Secret(buffer[:end]) if end else None
    finally:
        overwrite(buffer)


@contextmanager
def hidden_typing() -> Iterator[None]:
    """Disable terminal echo within this context.

    getpass is not used, because it leaves copies of the password in stream buffers, a string and an encoded string.
    """
    before = termios.tcgetattr(STDIN)
    silent = termios.tcgetattr(STDIN)
    silent[3] &= ~termios.ECHO
    try:
        with restoring_terminal(discard_typed_input):  # the shell would show a partly typed password
            termios.tcsetattr(STDIN, termios.TCSAFLUSH, silent)
            yield
    finally:
        with suppress(termios.error):  # the terminal is gone
            termios.tcsetattr(STDIN, termios.TCSAFLUSH, before)
