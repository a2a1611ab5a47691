"""Prompts that running work needs: host keys, passwords, passphrases and decisions."""

import asyncio
import contextvars
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, ClassVar

from textual.binding import Binding, BindingType
from textual.widget import Widget
from textual.widgets import Input

from corotui.cluster.phrasing import format_list
from corotui.cluster.short_names import table_labels
from corotui.cluster.text import lines_of
from corotui.console.dialogs.base import Dialog, Sheet
from corotui.ssh.prompts import Secret, SharedPassword, UnknownKey, key_command
from corotui.views.layout import (
    RenderContext,
    Row,
    StyledLine,
    faint,
    sections,
)

_ONLY_KEY = "ctrl+o"  # printable keys go into the field


def host_key_dialog(node: str, host: str, port: int, key_type: str, fingerprint: str) -> Sheet:
    """Return the dialog that verifies the host key of a new node."""
    address = host if port == 22 else f"{host} port {port}"

    def render(context: RenderContext) -> list[Row]:
        return sections(
            context.text(f"{address} presented an unknown host key:"),
            _render_fingerprint(key_type, fingerprint, context),
            _render_verification([key_type], context),
        )

    return Sheet(f"Unknown host key for {node}", render, n="reject", y="accept")


class HostKeysDialog(Dialog[str]):
    """Verifies the host keys of several new nodes."""

    def __init__(self, keys: Sequence[UnknownKey]) -> None:
        buttons = {"n": "reject", "e": "decide for each", "y": f"accept all {len(keys)}"}
        super().__init__(f"Unknown host keys for {len(keys)} nodes", buttons)
        self._keys = keys

    def body(self, context: RenderContext) -> Sequence[Row]:
        rows: list[Row] = []
        for key in self._keys:
            rows += context.text(key.owner)
            rows += _render_fingerprint(key.key_type, key.fingerprint, context)
        return sections(_render_verification([key.key_type for key in self._keys], context), rows)

    def choose(self, key: str) -> None:
        if key == "y" and self.rows.scroll_y < self.rows.max_scroll_y:  # never accept a key that was not shown
            self.action_scroll_body(self.max_body_height)
            self._notice.show(StyledLine(" ", ("There are more keys. Check these too, then press y again.", "needs")))
        else:
            self.answer(key)


def _render_fingerprint(key_type: str, fingerprint: str, context: RenderContext) -> Sequence[Row]:
    return context.text(fingerprint, style="strong", first=faint(f"  {key_type}  "), indent=2)


def _render_verification(key_types: Sequence[str], context: RenderContext) -> list[Row]:
    rows = [*context.note("To verify the key, run this command on the node's own console:")]
    for command in dict.fromkeys(map(key_command, key_types)):
        rows += context.note(command, first="  ")
    return [*rows, *context.note("corotui remembers an accepted key. Other keys are then rejected.")]


def decision_dialog(question: str, explanation: str) -> Sheet:
    """Return the dialog for a decision during a change."""
    return Sheet(question, lambda context: context.text(explanation), n="no", y="yes")


class SecretDialog(Dialog[SharedPassword | None]):
    """Prompts for a password or passphrase, which is kept only in memory.

    The result holds the secret and the nodes that may receive it, or is None if the operator declined.
    """

    AUTO_FOCUS = "Input"
    BINDINGS: ClassVar[list[BindingType]] = [Binding(_ONLY_KEY, "only_first", show=False)]

    def __init__(self, heading: str, text: str, nodes: Sequence[str] = ()) -> None:
        """`text` explains what the secret is for, one sentence per line.

        `nodes` are the nodes on which the password may be used. The first of them requested it.
        """
        buttons = {"esc": "skip", "enter": "submit"}
        if len(nodes) > 1:
            buttons = {
                "esc": "skip",
                _ONLY_KEY: f"only {table_labels(nodes)[nodes[0]]}",
                "enter": f"use on all {len(nodes)}",
            }
        super().__init__(heading, buttons)
        self._text = text
        self._recipients = tuple(nodes)

    def body(self, context: RenderContext) -> Sequence[Row]:
        return context.text(*lines_of(self._text))

    def fields(self) -> Sequence[Widget]:
        field = Input(password=True, classes="field", select_on_focus=False)
        field.cursor_blink = False
        return (field,)

    def action_only_first(self) -> None:
        """Use the password only on the node that requested the password."""
        if self._recipients:
            self.choose(_ONLY_KEY)

    def choose(self, key: str) -> None:
        field = self.query_one(Input)
        secret = Secret.from_text(field.value)
        field.value = ""  # the strings of the field cannot be overwritten, see Secret
        nodes = self._recipients[:1] if key == _ONLY_KEY else self._recipients
        self.answer(SharedPassword(secret, nodes) if secret and key != "esc" else None)


class ConsolePrompter:
    """The console's ssh `Prompter`. Every prompt is declined while no screen is attached."""

    def __init__(self) -> None:
        self.accepts_new_host_keys = False
        """True if unknown host keys are accepted without a prompt."""
        self.skipped_sudo: set[str] = set()
        """The nodes whose sudo prompt the operator has skipped. The monitoring's retries must not reopen it."""
        self._open_dialog: Callable[..., object] | None = None
        self._lock = asyncio.Lock()
        self._pending_answer: asyncio.Future[Any] | None = None

    def attach(self, open_dialog: Callable[..., object]) -> None:
        """Show prompts on a screen from now on. See `ConsoleApp.open_dialog`."""
        self._open_dialog = partial(contextvars.copy_context().run, open_dialog)  # the caller may lack the app context

    def detach(self) -> None:
        """Decline the open prompt and all later ones, because the screen has closed."""
        self._open_dialog = None
        _settle(self._pending_answer, None)

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        if self.accepts_new_host_keys:
            return True
        return await self._prompt(host_key_dialog, node, host, port, key_type, fingerprint) == "y"

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        if self.accepts_new_host_keys:
            return True
        answer = await self._prompt(HostKeysDialog, keys)
        return None if answer == "e" else answer == "y"

    async def password(self, node: str, prompt: str) -> Secret | None:
        return await self._prompt_for_secret(f"Log in to {node}", prompt.strip() or "Password:")

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        text = f"{prompt.strip()}\nYou can also use it on {format_list(others)}."
        return await self._prompt(SecretDialog, f"Log in to {node}", text, (node, *others))

    async def passphrase(self, path: str) -> Secret | None:
        return await self._prompt_for_secret("Key passphrase", f"{path} is protected by a passphrase.")

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        if node in self.skipped_sudo:
            return None
        where = f"You can also use it on {format_list(others)}." if others else f"It is used only on {node}."
        text = f"sudo on {node} requires {user}'s password. The password is kept in memory.\n{where}"
        heading = f"sudo on {node}"
        if is_retry:
            heading += ": wrong password"
            text = f"sudo on {node} rejected the password. Type {user}'s password again.\n{where}"
        answer = await self._prompt(SecretDialog, heading, text, (node, *others))
        if answer is None and self._open_dialog is not None:
            self.skipped_sudo.add(node)
        return answer

    async def confirm(self, question: str, explanation: str) -> bool:
        return await self._prompt(decision_dialog, question, explanation) == "y"

    async def _prompt_for_secret(self, heading: str, text: str) -> Secret | None:
        answer = await self._prompt(SecretDialog, heading, text)
        return answer.password if answer else None

    async def _prompt[T](self, make_dialog: Callable[..., Dialog[T]], *arguments: object) -> T | None:
        """Show a dialog and return its result. Return None if there is no screen or the screen closes."""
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
    """Set the result of a prompt, unless it is already answered or canceled."""
    if answer is not None and not answer.done():
        answer.set_result(result)
