"""Prompts for ssh and sudo. Prompts appear one at a time, and their answers are cached in memory only."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Protocol
from weakref import WeakSet

from corotui.classes import dataclass

_KEY_WAIT = 1.0  # seconds for which a host key prompt waits for the keys of slower nodes

Scope = tuple[str, ...]
"""Where a login password is valid; see `SshTarget.password_scope`. The first item is the user."""


class Secret:
    """A password or passphrase that is wiped from memory when it is no longer needed.

    The buffer is overwritten by `wipe`, or when the last reference is dropped. The repr does not show it.

    Python cannot overwrite some copies: the strings that Textual builds from console input, the string that asyncssh
    needs for a login password or passphrase (`text`), and the packets that asyncssh and OpenSSL build. These are freed,
    but remain in the process's memory until it is reused.
    """

    __slots__ = ("__weakref__", "_data")

    def __init__(self, data: bytearray) -> None:
        """Take ownership of the buffer. The caller must not keep a copy."""
        self._data = data

    @classmethod
    def from_text(cls, text: str) -> Secret:
        """Create a secret from a string, encoded as UTF-8. The string itself cannot be wiped."""
        return cls(bytearray(text, "utf-8", "replace"))

    def __bool__(self) -> bool:
        return bool(self._data)

    def __repr__(self) -> str:
        return "Secret(…)"

    def __del__(self) -> None:
        self.wipe()

    def text(self) -> str:
        """Return the secret as a string, for libraries that require one. Discard the string as soon as possible."""
        return self._data.decode("utf-8", "replace")

    @contextmanager
    def line(self) -> Iterator[bytearray]:
        """Yield the secret followed by a newline, in a buffer that is wiped afterwards."""
        line = bytearray(len(self._data) + 1)
        try:
            line[:-1] = self._data
            line[-1] = ord("\n")
            yield line
        finally:
            overwrite(line)

    def wipe(self) -> None:
        """Overwrite the secret and leave it empty."""
        overwrite(self._data)
        self._data = bytearray()


def overwrite(buffer: bytearray) -> None:
    """Fill a buffer with zeros in place."""
    buffer[:] = bytes(len(buffer))


@dataclass(frozen=True, slots=True)
class SharedPassword:
    """A password, and the nodes on which the operator allows it to be used."""

    password: Secret
    nodes: tuple[str, ...]
    """The names of the nodes that may receive the password."""


@dataclass(frozen=True, slots=True)
class UnknownKey:
    """The key of a host that has no key in known_hosts. A changed key never leads to a prompt."""

    node: str
    host: str
    port: int
    key_type: str
    fingerprint: str

    @property
    def identity(self) -> tuple[str, int, str]:
        """What the operator accepts. The node is no part of it, because nodes can share a jump host."""
        return self.host, self.port, self.fingerprint

    @property
    def owner(self) -> str:
        """The node and its address, such as "db1 (10.0.0.1 port 2222)"."""
        address = self.host if self.port == 22 else f"{self.host} port {self.port}"
        return address if self.node == self.host else f"{self.node} ({address})"


class Prompter(Protocol):
    """The interface for prompting the operator. A result of None or False means that the operator declined.

    CachedPrompts stores the answers and wipes them.
    """

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        """Ask the operator to confirm the SHA256 fingerprint of an unknown host key."""

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        """Show several keys. Return True to accept all, False to reject all, or None to decide with `host_key`."""

    async def password(self, node: str, prompt: str) -> Secret | None:
        """Prompt for a login password or a keyboard-interactive response."""

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        """Prompt for a login password. The operator decides whether `others`, with the same user, also receive it."""

    async def passphrase(self, path: str) -> Secret | None:
        """Prompt for the passphrase of a private key."""

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        """Prompt for the sudo password on `node`.

        `others` lists further nodes on which sudo may need the same user's password. The prompt shows their names, and
        the operator decides whether they also receive the password. `is_retry` is True after a wrong password.
        """

    async def confirm(self, question: str, explanation: str) -> bool:
        """Prompt for a decision that has become necessary while a change is running."""


class NonInteractive:
    """A Prompter for use without a terminal. It declines all prompts but can be set to accept new host keys."""

    def __init__(self, *, accept_new_host_keys: bool = False) -> None:
        self._accept = accept_new_host_keys

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        return self._accept

    async def all_host_keys(self, keys: Sequence[UnknownKey]) -> bool | None:
        return None

    async def password(self, node: str, prompt: str) -> Secret | None:
        return None

    async def shared_password(self, node: str, prompt: str, others: Sequence[str]) -> SharedPassword | None:
        return None

    async def passphrase(self, path: str) -> Secret | None:
        return None

    async def sudo_password(
        self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
    ) -> SharedPassword | None:
        return None

    async def confirm(self, question: str, explanation: str) -> bool:
        return False


class CachedPrompts:
    """Wraps a Prompter to show one prompt at a time and cache the answers.

    Connections that wait for the same prompt get the same answer. A rejected answer is dropped from the cache, and is
    wiped when the last command that uses it ends.
    """

    def __init__(self, prompter: Prompter) -> None:
        self._prompter = prompter
        self._prompt_lock = asyncio.Lock()
        self._accepted: set[tuple[str, int, str]] = set()
        self._connecting: set[str] = set()
        self._waiting_keys: set[UnknownKey] = set()  # not shown yet
        self._shown_keys: dict[UnknownKey, bool | None] = {}  # with the answer of `all_host_keys`
        self._arrival = asyncio.Event()
        self._trial_lock = asyncio.Lock()
        self._logins: dict[object, Secret] = {}  # passphrases by path, passwords by scope
        self._login_scopes: dict[str, Scope] = {}  # by node; never that of a jump host
        self._logins_accepted: set[Scope] = set()
        self._sudo_users: dict[str, str] = {}  # by node
        self._sudo: dict[tuple[str, str], Secret] = {}  # by node and user
        self._sudo_accepted: set[tuple[str, str]] = set()
        self._answers: WeakSet[Secret] = WeakSet()  # all answers that are still referenced

    def __repr__(self) -> str:
        return "CachedPrompts(…)"

    def close(self) -> None:
        """Wipe all cached answers. Later requests prompt the operator again."""
        self._logins.clear()
        self._logins_accepted.clear()
        self._sudo.clear()
        self._sudo_accepted.clear()
        for answer in list(self._answers):
            answer.wipe()

    def register_login(self, node: str, scope: Scope) -> None:
        """Record how corotui logs in to a node, so that one prompt can cover the nodes that have the same user."""
        self._login_scopes[node] = scope

    def login_accepted(self, node: str, scope: Scope, password: Secret | None) -> None:
        """Record a login, with its password if it had one. sudo on that node first gets the same password."""
        self._logins_accepted.add(scope)
        if password is not None and self._login_scopes.get(node) == scope:
            self._sudo.setdefault((node, scope[0]), password)

    def password_refused(self, scope: Scope, password: Secret) -> None:
        """Record that a login password was rejected, so that the next login does not try it."""
        if self._logins.get(scope) is password:
            del self._logins[scope]

    def sudo_refused(self, node: str, user: str, password: Secret) -> None:
        """Record that sudo rejected a password. Other nodes keep it only if one of them has accepted it."""
        if self._sudo.get((node, user)) is not password:
            return
        del self._sudo[node, user]
        self._sudo_accepted.discard((node, user))
        if not self._is_verified(password):
            self._sudo = {key: known for key, known in self._sudo.items() if known is not password}

    @contextmanager
    def connecting(self, node: str) -> Iterator[None]:
        """Mark a node that may soon present an unknown host key, so that one prompt can show all keys."""
        self._connecting.add(node)
        try:
            yield
        finally:
            self._connecting.discard(node)
            self._arrival.set()

    async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
        """Return True if the operator accepts the host key."""
        key = UnknownKey(node, host, port, key_type, fingerprint)
        self._waiting_keys.add(key)
        self._arrival.set()
        try:
            await self._wait_for_other_keys(key)
            async with self._prompt_lock:
                if key.identity not in self._accepted and await self._prompt_for_key(key):
                    self._accepted.add(key.identity)
                return key.identity in self._accepted
        finally:
            self._waiting_keys.discard(key)
            self._shown_keys.pop(key, None)  # after a rejection, the next connection prompts again

    async def _wait_for_other_keys(self, key: UnknownKey) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_KEY_WAIT):
                while key in self._waiting_keys and self._connecting - {other.node for other in self._waiting_keys}:
                    self._arrival.clear()
                    await self._arrival.wait()

    async def _prompt_for_key(self, key: UnknownKey) -> bool:
        if key in self._waiting_keys and len(self._waiting_keys) > 1:
            # The answer does not cover a key that arrives while the prompt is open.
            shown = sorted(self._waiting_keys, key=lambda other: other.node)
            answer = await self._prompter.all_host_keys(shown)
            for other in self._waiting_keys.intersection(shown):
                self._waiting_keys.remove(other)
                self._shown_keys[other] = answer
            self._arrival.set()
        answer = self._shown_keys.get(key)
        if answer is None:
            return await self._prompter.host_key(key.node, key.host, key.port, key.key_type, key.fingerprint)
        return answer

    async def passphrase(self, path: str, *, wrong: Secret | None = None) -> Secret | None:
        """Return a key file's passphrase, or None if the operator declines. `wrong` is the last rejected answer."""
        return await self._answer(path, wrong, lambda: self._prompter.passphrase(path))

    async def password(self, node: str, scope: Scope, prompt: str, *, wrong: Secret | None = None) -> Secret | None:
        """Return a login password, or None if the operator declines.

        The answer is cached for `scope` (see `SshTarget.password_scope`). `wrong` is the last rejected answer.
        """
        if wrong is not None:
            prompt = f"Wrong password. {prompt}"
        return await self._answer(scope, wrong, lambda: self._prompt_for_login(node, scope, prompt, wrong))

    async def _prompt_for_login(self, node: str, scope: Scope, prompt: str, wrong: Secret | None) -> Secret | None:
        others = self._nodes_without_login(node, scope, wrong)
        if not others:
            return await self._prompter.password(node, prompt)
        answer = await self._prompter.shared_password(node, prompt, others)
        if answer is None:
            return None
        for name in self._nodes_without_login(node, scope, wrong):  # a node may have logged in during the prompt
            if name in others and name in answer.nodes:
                self._logins[self._login_scopes[name]] = answer.password
        return answer.password

    def _nodes_without_login(self, node: str, scope: Scope, wrong: Secret | None) -> list[str]:
        """Return the other nodes that have the same user, and that may still need a password."""
        if self._login_scopes.get(node) != scope:
            return []
        names = []
        for name, other in self._login_scopes.items():
            is_open = other not in self._logins_accepted and self._logins.get(other) in (None, wrong)
            if other != scope and other[0] == scope[0] and is_open:
                names.append(name)
        return sorted(names)

    async def code(self, node: str, question: str) -> Secret | None:
        """Prompt for a keyboard-interactive response other than the password. Return None if the operator declines.

        The answer is not cached, because it is usually a one-time code.
        """
        return await self._answer(None, None, lambda: self._prompter.password(node, question))

    async def _answer(
        self, key: object, wrong: Secret | None, prompt: Callable[[], Awaitable[Secret | None]]
    ) -> Secret | None:
        """Return the answer cached under `key`, or prompt the operator if there is none or it equals `wrong`.

        If `key` is None, the answer is not cached.
        """
        async with self._prompt_lock:
            known = self._logins.get(key)
            if known is not None and known is not wrong:
                return known
            self._logins.pop(key, None)
            answer = await prompt()
            if answer is not None:
                self._answers.add(answer)
                if key is not None:
                    self._logins[key] = answer
            return answer

    def register_sudo(self, node: str, user: str) -> None:
        """Record that sudo on a node may need the password of `user`, so that one prompt can cover several nodes.

        The local machine is not registered. Its password is never sent to a node, and a node's password is never tried
        locally.
        """
        self._sudo_users[node] = user

    def copy_sudo(self, old: str, new: str) -> None:
        """Keep the accepted sudo password of a machine that has only got a new name."""
        for (node, user), password in list(self._sudo.items()):
            if node == old and (node, user) in self._sudo_accepted:
                self.sudo_accepted(new, user, password)

    def forget_sudo(self, node: str) -> None:
        """Forget the sudo user and passwords of a node, because its name may now refer to another machine."""
        self._sudo_users.pop(node, None)
        self._login_scopes.pop(node, None)
        self._sudo = {key: password for key, password in self._sudo.items() if key[0] != node}
        self._sudo_accepted = {key for key in self._sudo_accepted if key[0] != node}

    async def sudo_password(
        self, node: str, user: str, *, wrong: Secret | None, may_prompt: bool = True, login: str = ""
    ) -> Secret | None:
        """Return the password of `user` for sudo, or None if the operator declines.

        `login` is the user who runs sudo, if that is not `user`.
        A password entered for another node is used only if the operator allowed that. `wrong` is the last answer that
        sudo rejected. If `may_prompt` is False, only a cached password is returned.
        """
        own = (node, user)
        known = self._sudo.get(own)
        if known is not None and known is not wrong and own in self._sudo_accepted:
            return known  # do not wait for the lock, because another prompt may stay open for hours
        async with self._prompt_lock:
            known = self._sudo.get(own)
            if known is not None and known is not wrong:
                return known
            if wrong is not None:
                self.sudo_refused(node, user, wrong)
            self._sudo_accepted.discard(own)
            if not may_prompt:
                return None
            others = self._nodes_without_password(node, login or user, user, wrong)
            answer = await self._prompter.sudo_password(node, user, others, is_retry=wrong is not None)
            if answer is None:
                return None
            self._answers.add(answer.password)
            for name in {node, *others}.intersection((node, *answer.nodes)):
                self._sudo[name, user] = answer.password
            return answer.password

    @asynccontextmanager
    async def sudo_trial(self, node: str, user: str) -> AsyncIterator[None]:
        """Let one node at a time answer sudo until the password is verified, so that a typo fails on one node only."""
        if not self._is_verified(self._sudo.get((node, user))):
            async with self._trial_lock:
                if not self._is_verified(self._sudo.get((node, user))):
                    yield
                    return
        yield

    def _is_verified(self, password: Secret | None) -> bool:
        """True if sudo on any node has accepted the password."""
        return password is not None and any(self._sudo.get(key) is password for key in self._sudo_accepted)

    def sudo_accepted(self, node: str, user: str, password: Secret) -> None:
        """Record that sudo on a node accepted a password. Passwords entered later for other nodes do not replace it."""
        self._sudo[node, user] = password
        self._sudo_accepted.add((node, user))

    def _nodes_without_password(self, node: str, login: str, user: str, wrong: Secret | None) -> list[str]:
        """Return the other nodes that have the same login user and may still need the password of `user` for sudo.

        These nodes have no cached password, or only the password `wrong`, which sudo rejected on `node`.
        """
        if self._sudo_users.get(node) != login:
            return []
        return [
            other
            for other, other_login in self._sudo_users.items()
            if other_login == login
            and other != node
            and self._sudo_accepted.isdisjoint({(other, user), (other, login)})
            and self._sudo.get((other, user)) in (None, wrong)
        ]


def key_command(kind: str) -> str:
    """Return the command that prints a host key's fingerprint on the node. `kind` is the key type in known_hosts."""
    short = next((word for word in ("ed25519", "ecdsa", "rsa") if word in kind), kind)
    return f"ssh-keygen -lf /etc/ssh/ssh_host_{short}_key.pub"
