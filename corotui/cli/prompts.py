"""Terminal prompts for confirmations, host keys and passwords."""

import asyncio
from collections.abc import Sequence

from corotui.cli.output import Output, has_terminal
from corotui.cli.terminal_input import prompt_secret, prompt_text
from corotui.cluster.phrasing import format_list
from corotui.errors import RefusedError
from corotui.ssh.prompts import Secret, SharedPassword, UnknownKey


async def confirm(out: Output, question: str, *, yes: bool, refusal: str) -> None:
    """Prompt for confirmation unless `yes` is set. Raises RefusedError with `refusal` if the operator does not confirm.

    There is no prompt with --json, because the plan goes to a program and the operator has not seen it.
    """
    if yes:
        return
    if out.json:
        raise RefusedError(refusal, next_step="corotui does not prompt with --json. Use --yes to proceed.")
    if not has_terminal():
        raise RefusedError(refusal, next_step="corotui cannot prompt without a terminal. Use --yes to proceed.")
    out.flush()  # the plan may still be buffered if stdout is a pipe, for example to `tee`
    if not _is_yes(await prompt_text(out, f"{question} [y/N] ")):
        raise RefusedError(refusal)


def prompt_yes_no(out: Output, question: str) -> bool:
    """Prompt for yes or no, blocking until the answer arrives. Return False if there is no terminal."""
    return has_terminal() and _is_yes(out.prompt_blocking(f"{question} [y/N] "))


def _is_yes(answer: str | None) -> bool:
    return answer is not None and answer.strip().lower() in ("y", "yes")


class TerminalPrompter:
    """A Prompter on stdin and stderr that shows one prompt at a time. Without a terminal it declines every request."""

    def __init__(self, out: Output, *, accept_new_host_keys: bool = False) -> None:
        self._out = out
        self._accept_new_host_keys = accept_new_host_keys
        self._lock = asyncio.Lock()

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        if self._accept_new_host_keys:
            self._out.info(f"{node}: accepting the {key_type} host key {fingerprint} of {host} port {port}.")
            return True
        if not self._can_prompt():
            return False
        async with self._lock:
            self._out.important(f"{node}: the host key of {host} port {port} is unknown.")
            self._out.important(f"  {key_type} {fingerprint}")
            answer = await prompt_text(self._out, f"Trust this host key for {node}? [yes/N] ")
        return answer is not None and answer.strip().lower() == "yes"

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        if self._accept_new_host_keys or not self._can_prompt():
            return None
        async with self._lock:
            self._out.important(f"The host keys of {len(keys)} nodes are unknown.")
            for key in keys:
                self._out.important(f"{key.owner}:")
                self._out.important(f"  {key.key_type} {key.fingerprint}")
            answer = await prompt_text(self._out, f"Trust all {len(keys)} host keys, or decide for each? [all/each/N] ")
        word = (answer or "").strip().lower()
        return None if word == "each" else word in ("all", "yes")

    async def password(self, node: str, prompt: str) -> Secret | None:
        return await self._secret(f"{node}: {prompt.strip() or 'Password:'} ")

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        return await self._shared(node, f"{node}: {prompt.strip()} ", others)

    async def passphrase(self, path: str) -> Secret | None:
        return await self._secret(f"Passphrase for {path}: ")

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        notice = ""
        if is_retry:
            notice = f"{node}: wrong password. Try again."
        elif others:
            notice = f"{node}: sudo requires a password for {user}. You can then reuse it on {format_list(others)}."
        return await self._shared(node, f"{node}: sudo password for {user}: ", others, notice)

    async def _shared(self, node: str, prompt: str, others: Sequence[str], notice: str = "") -> SharedPassword | None:
        if not self._can_prompt():
            return None
        async with self._lock:
            # Prompt for the password first. Some operators type it immediately, and it would be echoed at the
            # yes/no prompt about the other nodes.
            if notice:
                self._out.important(notice)
            password = await prompt_secret(self._out, prompt)
            if password is None:
                return None
            question = f"Use the same password on {format_list(others)}? [Y/n] "
            answer = await prompt_text(self._out, question) if others else None
        is_shared = answer is not None and answer.strip().lower() in ("", "y", "yes")
        return SharedPassword(password, (node, *others) if is_shared else (node,))

    async def confirm(self, question: str, explanation: str) -> bool:
        if not self._can_prompt():
            return False
        async with self._lock:
            self._out.important(explanation)
            return _is_yes(await prompt_text(self._out, f"{question} [y/N] "))

    def _can_prompt(self) -> bool:
        return has_terminal() and not self._out.prompts_cancelled

    async def _secret(self, prompt: str) -> Secret | None:
        if not self._can_prompt():
            return None
        async with self._lock:
            return await prompt_secret(self._out, prompt)
