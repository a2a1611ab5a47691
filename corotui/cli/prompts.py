"""Questions on the operator's terminal, for the command line."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from corotui.cli.output import Output, has_terminal
from corotui.cluster.phrasing import format_list
from corotui.errors import RefusedError
from corotui.ssh.prompts import Secret, SudoAnswer


async def confirm(out: Output, question: str, *, yes: bool, refusal: str) -> None:
    """Returns if `yes` is set or the operator answers y. Otherwise raises RefusedError with `refusal`.

    With --json nothing is asked: a program reads the output, and no operator sees what the question is about.
    """
    if yes:
        return
    if out.json:
        raise RefusedError(refusal, next_step="With --json no question is asked; --yes answers for you.")
    if not has_terminal():
        raise RefusedError(refusal, next_step="There is no terminal to ask on; --yes answers for you.")
    out.flush()  # the plan may still be on its way into a pipe, as to `tee`
    if not _is_yes(await out.prompt(f"{question} [y/N] ")):
        raise RefusedError(refusal)


def prompt_yes_no(out: Output, question: str) -> bool:
    """Asks on the terminal and blocks until it is answered; False without a terminal."""
    return has_terminal() and _is_yes(out.prompt_blocking(f"{question} [y/N] "))


def _is_yes(answer: str | None) -> bool:
    return answer is not None and answer.strip().lower() in ("y", "yes")


class TerminalPrompter:
    """A Prompter on stdin and stderr. Asks one question at a time; without a terminal it declines every request."""

    def __init__(self, out: Output, *, accept_new_host_keys: bool = False) -> None:
        self._out = out
        self._accept_new_host_keys = accept_new_host_keys
        self._lock = asyncio.Lock()

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        if self._accept_new_host_keys:
            self._out.info(f"{node}: accepting the {key_type} host key {fingerprint} of {host} port {port}.")
            return True
        if not self._can_ask():
            return False
        async with self._lock:
            self._out.important(f"{node}: the host key of {host} port {port} is not known yet.")
            self._out.important(f"  {key_type} {fingerprint}")
            answer = await self._out.prompt(f"Is this the right key of {node}? [yes/N] ")
        return answer is not None and answer.strip().lower() == "yes"

    async def password(self, node: str, prompt: str) -> Secret | None:
        return await self._secret(f"{node}: {prompt.strip() or 'Password:'} ")

    async def passphrase(self, path: str) -> Secret | None:
        return await self._secret(f"Passphrase of {path}: ")

    async def sudo_password(self, node: str, user: str, others: Sequence[str]) -> SudoAnswer | None:
        if not self._can_ask():
            return None
        names = format_list(others)
        async with self._lock:
            # The question about other nodes comes after the password. Some operators type the password at once, and an
            # answer to a plain question is visible.
            if others:
                self._out.important(
                    f"{node}: sudo asks {user} for a password. It can serve {names} too; you are asked."
                )
            password = await self._out.prompt_secret(f"{node}: sudo password of {user}: ")
            if password is None:
                return None
            answer = await self._out.prompt(f"Use it on {names} too? [Y/n] ") if others else None
        serves_all = answer is not None and answer.strip().lower() in ("", "y", "yes")
        return SudoAnswer(password, (node, *others) if serves_all else (node,))

    def _can_ask(self) -> bool:
        return has_terminal() and not self._out.prompts_cancelled

    async def _secret(self, prompt: str) -> Secret | None:
        if not self._can_ask():
            return None
        async with self._lock:
            return await self._out.prompt_secret(prompt)
