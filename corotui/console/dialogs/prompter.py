"""Prompts that ssh needs: host keys, passwords and passphrases."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, ClassVar, TypeVar

from textual.binding import Binding, BindingType
from textual.widget import Widget
from textual.widgets import Input

from corotui.cluster.phrasing import format_list
from corotui.cluster.text import lines_of
from corotui.console.dialogs.base import Dialog, Sheet
from corotui.console.render.layout import (
    RenderContext,
    Row,
    faint,
    sections,
)
from corotui.ssh.openssh import key_command
from corotui.ssh.prompts import Secret, SudoAnswer

T = TypeVar("T")

_ONLY_KEY = "ctrl+o"  # printable keys go into the field


def ask_about_host_key(node: str, host: str, port: int, key_type: str, fingerprint: str) -> Sheet:
    """Asks whether the host key of a new node is the right one."""
    address = host if port == 22 else f"{host} port {port}"

    def render(context: RenderContext) -> list[Row]:
        return sections(
            context.text(f"{address} has a host key that was never seen before:"),
            context.text(fingerprint, style="strong", first=faint(f"  {key_type}  "), indent=2),
            [
                *context.note("To compare it, run this on the node's own console:"),
                *context.note(key_command(key_type), first="  "),
                *context.note("If you accept it, it is kept in the cluster directory, and any other key is refused."),
            ],
        )

    return Sheet(f"First contact with {node}", render, n="refuse", y="it is the same, accept")


class SecretDialog(Dialog[SudoAnswer | None]):
    """Asks for a password or a passphrase, which is kept in memory only. The result has it, and the nodes on which sudo
    may get it; it is None if the operator declined."""

    DEFAULT_CSS = """
    SecretDialog Input { border: none; height: 1; margin: 1 0 0 1; padding: 0; background: $panel; }
    """
    AUTO_FOCUS = "Input"
    BINDINGS: ClassVar[list[BindingType]] = [Binding(_ONLY_KEY, "only_first", show=False)]

    def __init__(self, heading: str, text: str, sudo_nodes: Sequence[str] = ()) -> None:
        """`text`: what the secret is for, a sentence per line. `sudo_nodes`: those that a password of sudo may be given
        to; the first one asks for it."""
        buttons = {"esc": "go on without", "enter": "use it"}
        if len(sudo_nodes) > 1:
            buttons = {
                "esc": "go on without",
                _ONLY_KEY: f"only {sudo_nodes[0]}",
                "enter": f"use it on all {len(sudo_nodes)}",
            }
        super().__init__(heading, buttons)
        self._text = text
        self._sudo_nodes = tuple(sudo_nodes)

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(*lines_of(self._text))

    def fields(self) -> Sequence[Widget]:
        field = Input(password=True, classes="field", select_on_focus=False)
        field.cursor_blink = False
        return (field,)

    def action_only_first(self) -> None:
        """Uses the password on no other node."""
        if self._sudo_nodes:
            self.choose(_ONLY_KEY)

    def choose(self, key: str) -> None:
        field = self.query_one(Input)
        secret = Secret.from_text(field.value)
        field.value = ""  # the strings of the field cannot be overwritten, see Secret
        nodes = self._sudo_nodes[:1] if key == _ONLY_KEY else self._sudo_nodes
        self.answer(SudoAnswer(secret, nodes) if secret and key != "esc" else None)


class ConsolePrompter:
    """A `Prompter` of ssh. While there is no screen, every question is declined."""

    def __init__(self) -> None:
        self._open_dialog: Callable[..., object] | None = None
        self._lock = asyncio.Lock()
        self._pending_answer: asyncio.Future[Any] | None = None

    def attach(self, open_dialog: Callable[..., object]) -> None:
        """Questions appear on a screen from now on; see `ConsoleApp.open_dialog`."""
        self._open_dialog = partial(contextvars.copy_context().run, open_dialog)  # a task that asks may lack the app's

    def detach(self) -> None:
        """The screen is gone: an open question and all others are declined."""
        self._open_dialog = None
        _settle(self._pending_answer, None)

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        return await self._ask(ask_about_host_key, node, host, port, key_type, fingerprint) == "y"

    async def password(self, node: str, prompt: str) -> Secret | None:
        return await self._ask_secret(f"{node} asks", prompt.strip() or "Password:")

    async def passphrase(self, path: str) -> Secret | None:
        return await self._ask_secret("Passphrase of a key", f"{path} is protected by a passphrase.")

    async def sudo_password(self, node: str, user: str, others: Sequence[str]) -> SudoAnswer | None:
        where = (
            f"{format_list(others)} can be given it too: you choose below." if others else f"It is used on {node} only."
        )
        text = f"sudo on {node} asks for {user}'s password. It is kept in memory.\n{where}"
        return await self._ask(SecretDialog, f"sudo on {node}", text, (node, *others))

    async def _ask_secret(self, heading: str, text: str) -> Secret | None:
        answer = await self._ask(SecretDialog, heading, text)
        return answer.password if answer else None

    async def _ask(self, make_dialog: Callable[..., Dialog[T]], *arguments: object) -> T | None:
        """Shows a dialog and waits for its result; None if there is no screen, or none any more."""
        async with self._lock:
            if self._open_dialog is None:
                return None
            answer: asyncio.Future[T | None] = asyncio.get_running_loop().create_future()
            self._pending_answer = answer
            dialog = make_dialog(*arguments)
            dialog.is_unexpected = True
            self._open_dialog(dialog, partial(_settle, answer))
            try:
                return await answer
            except asyncio.CancelledError:
                dialog.call_later(dialog.answer, None)
                raise


def _settle(answer: asyncio.Future[Any] | None, result: object) -> None:
    """Gives a question its answer, unless it has one or is no longer asked."""
    if answer is not None and not answer.done():
        answer.set_result(result)
