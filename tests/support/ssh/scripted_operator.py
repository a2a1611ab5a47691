"""A simulated operator that gives scripted answers and records the prompts."""

import asyncio
from collections.abc import Iterable, Sequence

from corotui.ssh.prompts import Secret, SharedPassword, UnknownKey


class Operator:
    """A Prompter that takes its answers from lists, and declines when a list is empty.

    `asked` records the prompts. `max_concurrent` is the largest number of prompts that were open simultaneously.
    """

    def __init__(
        self,
        *,
        host_keys: bool = False,
        passwords: Iterable[str | None] = (),
        passphrases: Iterable[str | None] = (),
        sudo_passwords: Iterable[str | None] = (),
        shares_sudo: bool = True,
        shares_login: bool = False,
    ) -> None:
        """`shares_sudo` allows a sudo password to be used on the other nodes that the prompt lists."""
        self._host_keys = host_keys
        self._passwords = list(passwords)
        self._passphrases = list(passphrases)
        self._sudo_passwords = list(sudo_passwords)
        self._shares_sudo = shares_sudo
        self._shares_login = shares_login
        self.asked: list[tuple[str, ...]] = []
        self.max_concurrent = 0
        self._open = 0

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        await self._record("host key", node, host, str(port), key_type, fingerprint)
        return self._host_keys

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        return None

    async def password(self, node: str, prompt: str) -> Secret | None:
        await self._record("password", node, prompt)
        return _next(self._passwords)

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        password = await self.password(node, prompt)
        if password is None:
            return None
        return SharedPassword(password, (node, *others) if self._shares_login else (node,))

    async def passphrase(self, path: str) -> Secret | None:
        await self._record("passphrase", path)
        return _next(self._passphrases)

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        await self._record("sudo", node, user, *others)
        password = _next(self._sudo_passwords)
        if password is None:
            return None
        return SharedPassword(password, (node, *others) if self._shares_sudo else (node,))

    async def _record(self, *question: str) -> None:
        self.asked.append(question)
        self._open += 1
        self.max_concurrent = max(self.max_concurrent, self._open)
        await asyncio.sleep(0.01)
        self._open -= 1


def _next(answers: list[str | None]) -> Secret | None:
    """Remove and return the next answer."""
    answer = answers.pop(0) if answers else None
    return None if answer is None else Secret.from_text(answer)


def text(secret: Secret | None) -> str | None:
    """Return the content of a secret."""
    return None if secret is None else secret.text()
