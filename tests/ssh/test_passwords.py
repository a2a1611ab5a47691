"""Logins with passwords and one-time codes, and which answers are reused on the next connection."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import asyncssh
import pytest
from asyncssh.auth import KbdIntChallenge

from corotui.cluster.events import ignore_event
from corotui.cluster.model import Node, Ssh
from corotui.errors import AuthenticationError
from corotui.ssh.connect import ShellConnector
from corotui.ssh.prompts import CachedPrompts
from tests.support.ssh.scripted_operator import Operator


class Account(asyncssh.SSHServer):
    """A server that accepts the password "right", or `answers` to its sequence of `questions`."""

    questions: Sequence[str] = ()
    answers: Sequence[str] = ()

    def __init__(self, received: list[str]) -> None:
        self._received = received
        self._asked = 0

    def password_auth_supported(self) -> bool:
        return not self.questions

    def validate_password(self, username: str, password: str) -> bool:
        self._received.append(password)
        return password == "right"

    def kbdint_auth_supported(self) -> bool:
        return bool(self.questions)

    def get_kbdint_challenge(self, username: str, lang: str, submethods: str) -> KbdIntChallenge:
        self._asked = 0
        return self._next_question()

    def validate_kbdint_response(self, username: str, responses: Sequence[str]) -> KbdIntChallenge:
        self._received += responses
        if responses[0] != self.answers[self._asked]:
            return False
        self._asked += 1
        return self._asked == len(self.questions) or self._next_question()

    def _next_question(self) -> KbdIntChallenge:
        return "", "", "", [(self.questions[self._asked], False)]


class WithCode(Account):
    """An account with a second factor."""

    questions = ("Password: ", "Verification code: ")
    answers = ("right", "123456")


class WithOneTimePassword(Account):
    """An account with a second factor that uses the prompt of pam_oath."""

    questions = ("Password: ", "One-time password (OATH) for `eva': ")
    answers = ("right", "123456")


class WithBothMethods(Account):
    """Like sshd by default, accepts a password through both keyboard-interactive and password authentication."""

    questions = ("Password: ",)
    answers = ("right",)

    def password_auth_supported(self) -> bool:
        return True


@asynccontextmanager
async def served(account: type[Account], received: list[str]) -> AsyncIterator[Node]:
    """Run a server with this account and yield its node. `received` collects the credentials sent to it."""
    key = asyncssh.generate_private_key("ssh-ed25519")
    server = await asyncssh.listen("127.0.0.1", 0, server_factory=lambda: account(received), server_host_keys=[key])
    async with server:
        yield Node("a", "127.0.0.1", Ssh(user="eva", port=server.get_port()))


@pytest.fixture(autouse=True)
def no_keys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.openssh.home_folder", lambda: str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)


async def connect(connector: ShellConnector, node: Node) -> None:
    """Connect and disconnect. The operator's answers stay cached."""
    await connector.close([await connector.connect(node, None, ignore_event, lambda _: None)])


async def test_rejected_password_is_not_sent_on_the_next_connection(tmp_path: Path) -> None:
    operator = Operator(host_keys=True, passwords=["one", "two", "three", "right"])
    connector = ShellConnector(tmp_path / "known_hosts", "none", CachedPrompts(operator))
    received: list[str] = []
    async with served(Account, received) as node:
        with pytest.raises(AuthenticationError):
            await connect(connector, node)
        for _ in range(2):
            await connect(connector, node)
    assert received == ["one", "two", "three", "right", "right"]


@pytest.mark.parametrize("account", [WithCode, WithOneTimePassword])
async def test_password_is_cached_but_one_time_code_is_not(tmp_path: Path, account: type[Account]) -> None:
    operator = Operator(host_keys=True, passwords=["right", "123456", "123456"])
    connector = ShellConnector(tmp_path / "known_hosts", "none", CachedPrompts(operator))
    received: list[str] = []
    async with served(account, received) as node:
        for _ in range(2):
            await connect(connector, node)
    code = f"eva@127.0.0.1:{node.ssh.port} asks: {account.questions[1].rstrip(': ')}"
    assert [question[-1] for question in operator.asked[1:]] == [
        f"Password of eva@127.0.0.1:{node.ssh.port}",
        code,
        code,
    ]
    assert received == ["right", "123456"] * 2


async def test_declined_password_prompt_is_not_repeated_by_next_authentication_method(tmp_path: Path) -> None:
    operator = Operator(host_keys=True)
    connector = ShellConnector(tmp_path / "known_hosts", "none", CachedPrompts(operator))
    received: list[str] = []
    async with served(WithBothMethods, received) as node:
        with pytest.raises(AuthenticationError):
            await connect(connector, node)
    assert [question[0] for question in operator.asked] == ["host key", "password"]
    assert received == []


@pytest.mark.parametrize(("shares", "prompts"), [(True, 1), (False, 2)])
async def test_login_password_reaches_other_nodes_only_if_approved(tmp_path: Path, shares: bool, prompts: int) -> None:
    operator = Operator(host_keys=True, passwords=["right", "right"], shares_login=shares)
    cached = CachedPrompts(operator)
    connector = ShellConnector(tmp_path / "known_hosts", "none", cached)
    async with served(Account, []) as first, served(Account, []) as second:
        nodes = (first, Node("b", second.host, second.ssh))
        await asyncio.gather(*(connect(connector, node) for node in nodes))
    assert [question[0] for question in operator.asked].count("password") == prompts
    assert (await cached.sudo_password("b", "eva", wrong=None, may_prompt=False)).text() == "right"


async def test_password_of_a_jump_host_or_of_another_user_is_not_shared() -> None:
    operator = Operator(passwords=["bastion", "eva's", "root's"], shares_login=True)
    cached = CachedPrompts(operator)
    scopes = {"a": ("eva", "a"), "b": ("root", "b")}
    for node, scope in scopes.items():
        cached.register_login(node, scope)
    cached.login_accepted("a", ("eva", "jump"), await cached.password("a", ("eva", "jump"), ""))
    assert await cached.sudo_password("a", "eva", wrong=None, may_prompt=False) is None
    assert [(await cached.password(node, scope, "")).text() for node, scope in scopes.items()] == ["eva's", "root's"]
