"""The client side of an ssh handshake: host key verification, then login with keys, passwords and one-time codes."""

import asyncio
import copy
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import cast

import asyncssh

from corotui.cluster.text import one_line
from corotui.patterns import regex
from corotui.ssh.openssh import HostKeys, SshTarget, public_key_text, revocation
from corotui.ssh.prompts import CachedPrompts, Secret

STAGE_TIMEOUT = 10.0
"""Seconds allowed for each stage (resolve, connect, handshake, authenticate), excluding time spent in prompts."""
PASSWORD_TRIES = 3
"""Maximum passwords sent to a node, for password and keyboard-interactive authentication together."""
PASSPHRASE_TRIES = 3
"""Maximum passphrase attempts for one key file."""
_OTHER_PASSWORD = regex(r"one.time|\b(otp|new|current)\b", re.IGNORECASE)  # not the login password
_DEFAULT_KEY = regex(r"id_(rsa|dsa|ecdsa|ed25519|xmss)(_sk)?")  # `ssh -G` lists these even if they do not exist


class LoginClient(asyncssh.SSHClient):
    """Implements asyncssh's callbacks during the handshake.

    Only host keys that known_hosts trusts are accepted. Any other key fails the handshake and is stored in `presented`.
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
        """Initialize the client. `clock` is the timeout of the current connection stage.

        `on_lost` is called with the reason if the connection is lost later.
        """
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
        self._awaits_question = False
        self._methods: list[str] = []
        self._up = False
        self._is_trusted = False
        self._certificate_was_checked = False
        self.stage = "connect"
        """The stage that was reached: "connect" or "authenticate"."""
        self.presented = ""
        """The host key that the node sent, as type and base64. Empty if it sent a certificate, or nothing yet."""
        self.revoked_because = ""
        """Why the host key must be rejected. Empty if the host key has not been revoked."""
        self.refused_because = ""
        """Any message that sshd sent after authentication began, for example that the account has expired."""
        self.proxy_messages = ""
        """What the ProxyCommand printed to stderr before the handshake failed."""
        self.was_prompted = False
        """True if the operator was prompted. sshd may have closed the connection in the meantime (LoginGraceTime)."""
        self.was_declined = False
        """True if a prompt for a password or passphrase got no answer."""
        self.has_connection = False
        """True once asyncssh has taken over the connection and is responsible for closing it.

        When connecting through a jump host, it stays False until the jump host has connected to the node's port.
        """

    @property
    def tried(self) -> str:
        """A description of the credentials that were offered, and of the ssh keys that could not be used."""
        tried = ", ".join([*self._client_keys.tried, *self._methods]) or "nothing (no key, no password)"
        return "; ".join([tried, *self._client_keys.notes])

    @property
    def has_only_ed25519(self) -> bool:
        """True if keys were offered, and all of them were Ed25519 keys."""
        return self._client_keys.algorithms == {b"ssh-ed25519"}

    def connection_made(self, conn: asyncssh.SSHClientConnection) -> None:
        self.has_connection = True
        if self._known.authorities and self._has_revocations:
            self._check_certificates_for_revocation(conn)

    @property
    def _has_revocations(self) -> bool:
        return bool(self._known.revoked or self._target.revoked_host_keys)

    def _check_certificates_for_revocation(self, conn: asyncssh.SSHClientConnection) -> None:
        """Wrap an undocumented method of asyncssh, because its public callbacks receive only a certificate's CA.

        A revocation list can also name the certificate's key, serial number or ID. If the method is missing,
        `validate_host_ca_key` accepts no certificate, and the node must present a plain key.
        """
        accept = getattr(conn, "validate_server_host_key", None)
        if accept is None:
            return

        def validate(key_data: bytes, *signature: bytes) -> object:  # asyncssh 2.25 adds a signature
            if "-cert-" in public_key_text(key_data).partition(" ")[0]:
                self.revoked_because = revocation(self._target, self._known, key_data)
                if self.revoked_because:
                    raise asyncssh.HostKeyNotVerifiable(self.revoked_because)
                self._certificate_was_checked = True
            return accept(key_data, *signature)

        vars(conn)["validate_server_host_key"] = validate

    def validate_host_public_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        self.presented = public_key_text(key.public_data)
        self.revoked_because = revocation(self._target, self._known, key.public_data)
        self._is_trusted = not self.revoked_because and self.presented in self._known.trusted
        return self._is_trusted

    def validate_host_ca_key(self, host: str, addr: str, port: int, key: asyncssh.SSHKey) -> bool:
        may_be_revoked = self._has_revocations and not self._certificate_was_checked
        self._is_trusted = not may_be_revoked and public_key_text(key.public_data) in self._known.authorities
        return self._is_trusted

    def begin_auth(self, username: str) -> None:
        if not self._is_trusted:
            raise asyncssh.HostKeyNotVerifiable("the server did not present a host key")
        self.stage = "authenticate"
        self._restart_clock()

    def auth_banner_received(self, msg: str, lang: str) -> None:
        if self._batches is not None or self._methods:  # an earlier banner is the same for every login
            self.refused_because = one_line(msg, limit=300).strip()

    def auth_completed(self) -> None:
        self._up = True
        self._prompts.login_accepted(self._node, self._target.password_scope, self._last_password)
        self._client_keys.close()
        self._last_password = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._client_keys.close()
        # A lost or abandoned connection does not mean that the password was wrong.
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
        # Without PAM, sshd offers this method but fails it without a question. Each attempt counts for MaxAuthTries.
        if self._awaits_question or self._password_tries >= PASSWORD_TRIES:
            return None
        self._awaits_question = True
        return ""

    async def kbdint_challenge_received(
        self, name: str, instructions: str, lang: str, prompts: Sequence[tuple[str, bool]]
    ) -> Sequence[str] | None:
        questions = [one_line(text, limit=200).strip().rstrip(":") for text, _ in prompts]
        if questions:
            self._awaits_question = False
        return await self._answer("keyboard-interactive", questions)

    async def _answer(self, method: str, questions: Sequence[str]) -> list[str] | None:
        """Return the operator's answers to keyboard-interactive prompts, or None if the operator declines.

        With PAM, the prompt is usually for the password.
        """
        answers: list[str] = []
        for question in questions:
            destination = self._target.destination_and_route
            scope = self._target.password_scope
            is_password = "assword" in question and not _OTHER_PASSWORD.search(question)
            with self._waiting():
                if is_password:
                    wrong = self._last_password
                    answer = await self._prompts.password(self._node, scope, f"Password of {destination}", wrong=wrong)
                else:
                    answer = await self._prompts.code(self._node, f"{destination} asks: {question}")
            if answer is None:
                self.was_declined = True
                self._password_tries = PASSWORD_TRIES  # also ends the other method, which uses the same password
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
        """Wait until the operator has answered all prompts for this connection, even if it was lost."""
        await self._client_keys.wait_for_answers()

    async def _passphrase(self, path: str, wrong: Secret | None) -> Secret | None:
        with self._waiting():
            answer = await self._prompts.passphrase(path, wrong=wrong)
        if answer is None:
            self.was_declined = True
        return answer

    @contextmanager
    def _waiting(self) -> Iterator[None]:
        """Pause the timeout during a prompt. The node's own timeout keeps running."""
        self.was_prompted = True
        self._set_clock(None)
        try:
            yield
        finally:
            self._restart_clock()

    def _restart_clock(self) -> None:
        """Restart the timeout of the current stage."""
        self._set_clock(asyncio.get_running_loop().time() + STAGE_TIMEOUT)

    def _set_clock(self, when: float | None) -> None:
        """Set the stage's deadline in event loop time. This has no effect once the handshake has ended."""
        # A prompt may outlast the handshake, and a Timeout cannot report that it has exited.
        with suppress(RuntimeError):
            self._clock.reschedule(when)


class ClientKeys:
    """The ssh key pairs for logging in to one host, in the order in which ssh offers them.

    Agent keys that are listed in the configuration come first, then other agent keys, then key files. Encrypted key
    files come last.
    """

    def __init__(self, target: SshTarget, passphrase: Callable[[str, Secret | None], Awaitable[Secret | None]]) -> None:
        """Initialize the list of ssh keys.

        `passphrase` is a callback that prompts for a key file's passphrase, given the file's path and the last wrong
        answer. The callback returns None if the operator declines.
        """
        self._target = target
        self._passphrase = passphrase
        self.notes: list[str] = []
        """Messages about ssh keys that could not be used."""
        self.tried: list[str] = []
        """The ssh keys that were offered to the node."""
        self.algorithms: set[bytes] = set()
        """The algorithms of the offered keys."""
        self._agent: asyncssh.SSHAgentClient | None = None
        self._questions: set[asyncio.Future[str | None]] = set()

    async def batches(self) -> AsyncIterator[Sequence[asyncssh.SSHKeyPair]]:
        """Yield the ssh keys in the order in which they are tried.

        The operator is prompted for a passphrase only if all earlier keys were rejected.
        """
        self._certificates = [cert for path in self._target.certificate_files for cert in self._load_certificates(path)]
        named = {path: key for path in self._target.identity_files if (key := _public_key(path))}
        if agent := await self._agent_keys([key.public_data for key in named.values()]):
            self.tried.append("the agent's keys" if len(agent) > 1 else "the agent's key")
            yield self._offer(agent)
        offered = {pair.key_public_data for pair in agent}
        encrypted: list[Path] = []
        for path in self._target.identity_files:
            if path in named and named[path].public_data in offered:
                continue  # sshd counts every attempt
            if path in named and named[path].algorithm.startswith(b"sk-"):
                self.notes.append(f"{path} is a hardware security key, which corotui can only use through an agent")
                continue
            if pairs := self._load_key_pairs(path, encrypted):
                self.tried.append(f"key file {path}")
                yield self._offer(pairs)
        for path in encrypted:
            if pairs := await self._load_encrypted(path):
                self.tried.append(f"key file {path}")
                yield self._offer(pairs)

    def _offer(self, pairs: Sequence[asyncssh.SSHKeyPair]) -> Sequence[asyncssh.SSHKeyPair]:
        self.algorithms.update(pair.algorithm for pair in pairs)
        return pairs

    def close(self) -> None:
        """Close the connection to the ssh agent."""
        if self._agent:
            self._agent.close()

    async def _agent_keys(self, named: list[bytes]) -> list[asyncssh.SSHKeyPair]:
        """Return the ssh agent's keys: first those in the ssh configuration, then the other keys if allowed."""
        if not self._target.agent_socket or (self._target.identities_only and not named):
            return []
        try:
            self._agent = await asyncssh.connect_agent(self._target.agent_socket)
            pairs = list(await self._agent.get_keys(named if self._target.identities_only else None))
        except (OSError, ValueError, asyncssh.Error) as error:
            self.notes.append(f"the agent at {self._target.agent_socket} does not respond ({error})")
            return []
        pairs.sort(key=lambda pair: named.index(pair.public_data) if pair.public_data in named else len(named))
        return [*self._certified(pairs), *pairs]

    def _certified(self, pairs: Sequence[asyncssh.SSHKeyPair]) -> Iterator[asyncssh.SSHKeyPair]:
        """Yield a copy of each agent key that has a certificate, with the certificate attached."""
        cert_paths = [path.with_name(f"{path.name}-cert.pub") for path in self._target.identity_files]
        found = [cert for path in cert_paths if path.exists() for cert in self._load_certificates(path)]
        for certificate in (*self._certificates, *found):
            for pair in pairs:
                if pair.public_data == certificate.key.public_data:
                    certified = copy.copy(pair)
                    certified.set_certificate(certificate)
                    yield certified

    def _load_certificates(self, path: Path) -> Sequence[asyncssh.SSHCertificate]:
        """Return the certificates in a file. Add a note if the file cannot be read."""
        try:
            return asyncssh.load_certificates(path)
        except OSError, ValueError:
            self.notes.append(f"{path} cannot be read as a certificate")
            return ()

    def _load_key_pairs(self, path: Path, encrypted: list[Path]) -> Sequence[asyncssh.SSHKeyPair]:
        """Return the ssh key pairs in a file. If the file needs a passphrase, add the file to `encrypted` instead."""
        if path.suffix == ".pub":
            return ()  # a public key file selects a key in the agent
        try:
            return asyncssh.load_keypairs([path], certlist=self._certificates)
        except FileNotFoundError:
            if not _DEFAULT_KEY.fullmatch(path.name):
                self.notes.append(f"the key file {path} does not exist")
        except (asyncssh.KeyEncryptionError, asyncssh.KeyImportError) as error:
            if "assphrase" in str(error) or isinstance(error, asyncssh.KeyEncryptionError):
                encrypted.append(path)
            else:
                self.notes.append(f"{path} cannot be read as a private key")
        except (OSError, ValueError) as error:
            self.notes.append(f"{path} cannot be read ({getattr(error, 'strerror', None) or error})")
        return ()

    async def _load_encrypted(self, path: Path) -> Sequence[asyncssh.SSHKeyPair]:
        """Return key pairs that prompt for the passphrase only when signing, after the server has accepted the key.

        If the public key cannot be read without the passphrase, prompt immediately.
        """
        if _public_key(path) is None:
            passphrase = await self._prompt_for_passphrase(path)
            return asyncssh.load_keypairs([path], passphrase, self._certificates) if passphrase is not None else ()
        answer: list[str | None] = []
        # asyncssh calls this function when the key signs, although its type stub does not allow a callable.
        answer_later = cast("str", lambda _: answer[-1])
        pairs = asyncssh.load_keypairs([path], answer_later, self._certificates)

        def sign_after_prompt(pair: asyncssh.SSHKeyPair) -> Callable[[bytes], Awaitable[bytes]]:
            async def sign(data: bytes) -> bytes:
                answer.append(await self._prompt_for_passphrase(path))
                try:
                    return await asyncio.to_thread(pair.sign, data)
                finally:
                    answer.clear()

            return sign

        for pair in pairs:
            # Without `sign_async`, asyncssh calls `sign` in a thread. A few threads waiting for the operator would
            # exhaust the pool that the resolver and the passphrase check also need.
            vars(pair)["sign_async"] = sign_after_prompt(pair)
        return pairs

    async def wait_for_answers(self) -> None:
        """Wait until the operator has answered all prompts, even if the connection was lost."""
        if self._questions:
            await asyncio.wait(self._questions)

    async def _prompt_for_passphrase(self, path: Path) -> str | None:
        """Return the correct passphrase for a private key, or None if the operator does not provide it.

        The prompt stays open if the connection is lost.
        """
        question = asyncio.ensure_future(self._find_passphrase(path))
        self._questions.add(question)
        question.add_done_callback(self._questions.discard)
        return await asyncio.shield(question)

    async def _find_passphrase(self, path: Path) -> str | None:
        """Prompt for a key's passphrase until it is correct, at most PASSPHRASE_TRIES times."""
        wrong: Secret | None = None
        for _ in range(PASSPHRASE_TRIES):
            answer = await self._passphrase(str(path), wrong)
            if answer is None:
                self.notes.append(f"no passphrase was given for {path}")
                return None
            text = answer.text()
            try:
                await asyncio.to_thread(asyncssh.read_private_key, path, text)
            except asyncssh.KeyEncryptionError, asyncssh.KeyImportError:
                wrong = answer
            else:
                return text
        self.notes.append(f"the passphrase for {path} was wrong {PASSPHRASE_TRIES} times")
        return None


def _public_key(path: Path) -> asyncssh.SSHKey | None:
    """Return the public key for a key file, from the file itself or from its .pub file."""
    for candidate in (path, path.with_name(path.name + ".pub")):
        try:
            return asyncssh.read_public_key(candidate)
        except OSError, ValueError:
            continue
    return None
