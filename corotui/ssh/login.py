"""The client side of one ssh handshake: checks the host key, then logs in with keys, passwords and codes."""

from __future__ import annotations

import asyncio
import copy
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import cast

import asyncssh

from corotui.cluster.text import one_line
from corotui.ssh.openssh import HostKeys, SshTarget, public_key_text, revocation
from corotui.ssh.prompts import CachedPrompts, Secret

STAGE_TIMEOUT = 10.0
"""Seconds for each of resolve, connect, handshake and authenticate. The time that the operator takes does not count."""
PASSWORD_TRIES = 3
"""Passwords that are sent to a node at most, counted over both methods: password and keyboard-interactive."""
PASSPHRASE_TRIES = 3
"""Passphrases that are tried at most for one key file."""
_OTHER_PASSWORD = re.compile(r"one.time|\b(otp|new|current)\b", re.IGNORECASE)  # not the login password
_DEFAULT_KEY = re.compile(r"id_(rsa|dsa|ecdsa|ed25519|xmss)(_sk)?")  # ssh names them all, whether they exist or not


class LoginClient(asyncssh.SSHClient):
    """Answers asyncssh during the handshake.

    The host keys that known_hosts trusts are accepted. With any other key the handshake fails; `presented` has it.
    """

    def __init__(
        self,
        node: str,
        target: SshTarget,
        prompts: CachedPrompts,
        clock: asyncio.Timeout,
        known: HostKeys,
        on_lost: Callable[[str], None],
    ) -> None:
        """`clock` is the time limit of the current stage. `on_lost` gets the reason when a working connection ends."""
        self._node = node
        self._target = target
        self._known = known
        self._prompts = prompts
        self._clock = clock
        self._on_lost = on_lost
        self._client_keys = ClientKeys(target, self._passphrase)
        self._batches: AsyncIterator[Sequence[asyncssh.SSHKeyPair]] | None = None
        self._last_password: Secret | None = None
        self._password_tries = 0
        self._methods: list[str] = []
        self._up = False
        self.stage = "connect"
        """The stage that was reached: "connect" or "authenticate"."""
        self.presented = ""
        """The host key or certificate that the node sent, as type and base64; "" before."""
        self.revoked_because = ""
        """Why the host key must never be accepted, "" if nothing says so."""
        self.refused_because = ""
        """What sshd said after a key was offered, such as that the account has expired; "" for nothing."""
        self.was_prompted = False
        """Whether the operator was asked. Meanwhile the node may have ended the connection (LoginGraceTime of sshd)."""
        self.has_connection = False
        """Whether asyncssh has the connection, and closes it. Not before a jump host has reached the port."""

    @property
    def tried(self) -> str:
        """What was offered to the node, and which keys could not be used."""
        tried = ", ".join([*self._client_keys.tried, *self._methods]) or "nothing (no key, no password)"
        return "; ".join([tried, *self._client_keys.notes])

    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        self.has_connection = True
        accept = conn.validate_server_host_key

        def validate(key_data: bytes, *signature: bytes) -> asyncssh.SSHKey:  # with a signature since asyncssh 2.25
            self.presented = public_key_text(key_data)
            self.revoked_because = revocation(self._target, self._known, key_data)
            if self.revoked_because:
                raise asyncssh.HostKeyNotVerifiable(self.revoked_because)
            return accept(key_data, *signature)

        # asyncssh shows a certificate to no callback, and knows no revocation files
        conn.validate_server_host_key = validate  # type: ignore[method-assign, assignment]

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        return public_key_text(key.public_data) in self._known.trusted

    def validate_host_ca_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        return public_key_text(key.public_data) in self._known.authorities

    def begin_auth(self, username: str) -> None:
        if not self.presented:
            raise asyncssh.HostKeyNotVerifiable("its host key was not seen")
        self.stage = "authenticate"
        self._restart_clock()

    def auth_banner_received(self, msg: str, lang: str) -> None:
        if self._batches is not None or self._methods:  # before, every login gets the same banner
            self.refused_because = one_line(msg, limit=300).strip()

    def auth_completed(self) -> None:
        self._up = True
        self._client_keys.close()
        self._last_password = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._client_keys.close()
        # a connection that broke, or was given up, says nothing about the password
        refused = isinstance(exc, asyncssh.DisconnectError) and not isinstance(exc, asyncssh.ConnectionLost)
        if refused and self._last_password is not None:
            self._prompts.password_refused(self._target.password_scope, self._last_password)
        self._last_password = None
        if self._up:
            self._on_lost(one_line(str(exc)) if exc else "the node closed the connection")

    async def public_key_auth_requested(self) -> Sequence[asyncssh.SSHKeyPair] | None:
        if self._batches is None:
            self._batches = self._client_keys.batches()
        self._restart_clock()
        return await anext(self._batches, None)

    async def password_auth_requested(self) -> str | None:
        if self._password_tries >= PASSWORD_TRIES:
            return None
        answers = await self._answer("password", ["Password"])
        return answers[0] if answers else None

    def kbdint_auth_requested(self) -> str | None:
        return "" if self._password_tries < PASSWORD_TRIES else None

    async def kbdint_challenge_received(
        self, name: str, instructions: str, lang: str, prompts: Sequence[tuple[str, bool]]
    ) -> Sequence[str] | None:
        questions = [one_line(text, limit=200).strip().rstrip(":") for text, _ in prompts]
        return await self._answer("keyboard-interactive", questions)

    async def _answer(self, method: str, questions: Sequence[str]) -> list[str] | None:
        """Returns the operator's answers, None if they decline. PAM usually asks for the password, as sshd does."""
        answers: list[str] = []
        for question in questions:
            destination, scope = self._target.destination_and_route, self._target.password_scope
            is_password = "assword" in question and not _OTHER_PASSWORD.search(question)
            with self._waiting():
                if is_password:
                    wrong = self._last_password
                    answer = await self._prompts.password(self._node, scope, f"Password of {destination}", wrong=wrong)
                else:
                    answer = await self._prompts.code(self._node, f"{destination} asks: {question}")
            if answer is None:
                self._password_tries = PASSWORD_TRIES  # ends the other method, too: it would ask for the same password
                return None
            if is_password:
                self._last_password = answer
            answers.append(answer.text())
        if questions:
            self._password_tries += 1
            if method not in self._methods:
                self._methods.append(method)
        return answers

    async def wait_for_answers(self) -> None:
        """Returns when the operator has answered all questions about this connection, which may be lost."""
        await self._client_keys.wait_for_answers()

    async def _passphrase(self, path: str, wrong: Secret | None) -> Secret | None:
        with self._waiting():
            return await self._prompts.passphrase(path, wrong=wrong)

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """Pauses the time limit while the operator is asked. The node's own limit may end meanwhile."""
        self.was_prompted = True
        self._set_clock(None)
        try:
            yield
        finally:
            self._restart_clock()

    def _restart_clock(self) -> None:
        """Starts the time of the stage again."""
        self._set_clock(asyncio.get_running_loop().time() + STAGE_TIMEOUT)

    def _set_clock(self, when: float | None) -> None:
        """Sets the end of the stage, in the loop's seconds; not any more where the handshake has ended."""
        with suppress(RuntimeError):  # a question may outlast the handshake; a timeout does not tell that it was left
            self._clock.reschedule(when)


class ClientKeys:
    """The key pairs for one target, in the order in which ssh offers them.

    First the agent's keys that the configuration names, then the agent's other keys, then the key files. Files that
    need a passphrase come last.
    """

    def __init__(self, target: SshTarget, passphrase: Callable[[str, Secret | None], Awaitable[Secret | None]]) -> None:
        """`passphrase` asks for the passphrase of a file. It gets the path and the last wrong answer, and returns None
        if the operator gives none."""
        self._target = target
        self._passphrase = passphrase
        self.notes: list[str] = []
        """Which keys could not be used, and why."""
        self.tried: list[str] = []
        """What was offered to the node."""
        self._agent: asyncssh.SSHAgentClient | None = None
        self._questions: set[asyncio.Future[str | None]] = set()

    async def batches(self) -> AsyncIterator[Sequence[asyncssh.SSHKeyPair]]:
        """Yields the keys in the order to try them. Asks for a passphrase only after all earlier keys were refused."""
        self._certificates = [each for path in self._target.certificate_files for each in self._load_certificates(path)]
        named = {path: key for path in self._target.identity_files if (key := _public_key(path))}
        if agent := await self._agent_keys([key.public_data for key in named.values()]):
            self.tried.append("the agent's keys" if len(agent) > 1 else "the agent's key")
            yield agent
        offered = {pair.key_public_data for pair in agent}
        encrypted: list[Path] = []
        for path in self._target.identity_files:
            if path in named and named[path].public_data in offered:
                continue  # sshd counts each try
            if path in named and named[path].algorithm.startswith(b"sk-"):
                self.notes.append(f"{path} belongs to a security key, which only an agent can use here")
                continue
            if pairs := self._load_key_pairs(path, encrypted):
                self.tried.append(f"key {path}")
                yield pairs
        for path in encrypted:
            if pairs := await self._load_encrypted(path):
                self.tried.append(f"key {path}")
                yield pairs

    def close(self) -> None:
        """Closes the connection to the agent."""
        if self._agent:
            self._agent.close()

    async def _agent_keys(self, named: list[bytes]) -> list[asyncssh.SSHKeyPair]:
        """Returns the keys of the agent: those that the configuration names, then the others if it allows them."""
        if not self._target.agent_socket or (self._target.identities_only and not named):
            return []
        try:
            self._agent = await asyncssh.connect_agent(self._target.agent_socket)
            pairs = list(await self._agent.get_keys(named if self._target.identities_only else None))
        except (OSError, ValueError, asyncssh.Error) as error:
            self.notes.append(f"the agent at {self._target.agent_socket} does not answer ({error})")
            return []
        pairs.sort(key=lambda pair: named.index(pair.public_data) if pair.public_data in named else len(named))
        return [*self._certified(pairs), *pairs]

    def _certified(self, pairs: Sequence[asyncssh.SSHKeyPair]) -> Iterator[asyncssh.SSHKeyPair]:
        """Yields the agent's keys for which there is a certificate, with it."""
        beside = [path.with_name(f"{path.name}-cert.pub") for path in self._target.identity_files]
        found = [each for path in beside if path.exists() for each in self._load_certificates(path)]
        for certificate in (*self._certificates, *found):
            for pair in pairs:
                if pair.public_data == certificate.key.public_data:
                    certified = copy.copy(pair)
                    certified.set_certificate(certificate)
                    yield certified

    def _load_certificates(self, path: Path) -> Sequence[asyncssh.SSHCertificate]:
        """Returns the certificates in a file. Notes a file that holds none."""
        try:
            return asyncssh.load_certificates(path)
        except (OSError, ValueError):
            self.notes.append(f"{path} is no certificate that can be read here")
            return ()

    def _load_key_pairs(self, path: Path, encrypted: list[Path]) -> Sequence[asyncssh.SSHKeyPair]:
        """Returns the key pairs of a file. Adds a file that needs a passphrase to `encrypted`."""
        if path.suffix == ".pub":
            return ()  # it names a key of the agent
        try:
            return asyncssh.load_keypairs([path], certlist=self._certificates)
        except FileNotFoundError:
            if not _DEFAULT_KEY.fullmatch(path.name):
                self.notes.append(f"there is no key file {path}")
        except (asyncssh.KeyEncryptionError, asyncssh.KeyImportError) as error:
            if "assphrase" in str(error) or isinstance(error, asyncssh.KeyEncryptionError):
                encrypted.append(path)
            else:
                self.notes.append(f"{path} is no private key that can be read here")
        except (OSError, ValueError) as error:
            self.notes.append(f"{path} cannot be read ({getattr(error, 'strerror', None) or error})")
        return ()

    async def _load_encrypted(self, path: Path) -> Sequence[asyncssh.SSHKeyPair]:
        """Returns a key pair that asks for its passphrase when it signs: only after the server accepted the key.

        If the public half cannot be read without the passphrase, asks for it now.
        """
        if _public_key(path) is None:
            passphrase = await self._ask_passphrase(path)
            return asyncssh.load_keypairs([path], passphrase, self._certificates) if passphrase is not None else ()
        answer: list[str | None] = []
        # asyncssh calls it when the key signs. Its type stub allows no callable.
        answer_later = cast("str", lambda _: answer[-1])
        pairs = asyncssh.load_keypairs([path], answer_later, self._certificates)

        def sign_after_asking(pair: asyncssh.SSHKeyPair) -> Callable[[bytes], Awaitable[bytes]]:
            async def sign(data: bytes) -> bytes:
                answer.append(await self._ask_passphrase(path))
                try:
                    return await asyncio.to_thread(pair.sign, data)
                finally:
                    answer.clear()

            return sign

        for pair in pairs:
            # Without `sign_async` asyncssh calls `sign` in a thread. A few threads that wait for the operator would
            # leave none for the resolver, nor for the check of the passphrase.
            vars(pair)["sign_async"] = sign_after_asking(pair)
        return pairs

    async def wait_for_answers(self) -> None:
        """Returns when the operator has answered all questions, whether the connection is still there or not."""
        if self._questions:
            await asyncio.wait(self._questions)

    async def _ask_passphrase(self, path: Path) -> str | None:
        """Returns the passphrase that opens the key, or None. The question stays open if the connection is lost."""
        question = asyncio.ensure_future(self._find_passphrase(path))
        self._questions.add(question)
        question.add_done_callback(self._questions.discard)
        return await asyncio.shield(question)

    async def _find_passphrase(self, path: Path) -> str | None:
        """Asks for the passphrase of a key until it opens the key, at most PASSPHRASE_TRIES times."""
        wrong: Secret | None = None
        for _ in range(PASSPHRASE_TRIES):
            answer = await self._passphrase(str(path), wrong)
            if answer is None:
                self.notes.append(f"no passphrase was given for {path}")
                return None
            text = answer.text()
            try:
                await asyncio.to_thread(asyncssh.read_private_key, path, text)
            except (asyncssh.KeyEncryptionError, asyncssh.KeyImportError):
                wrong = answer
            else:
                return text
        self.notes.append(f"{PASSPHRASE_TRIES} passphrases did not open {path}")
        return None


def _public_key(path: Path) -> asyncssh.SSHKey | None:
    """Returns the public half of a key file: from the file itself, or from the one beside it."""
    for candidate in (path, path.with_name(path.name + ".pub")):
        try:
            return asyncssh.read_public_key(candidate)
        except (OSError, ValueError):
            continue
    return None
