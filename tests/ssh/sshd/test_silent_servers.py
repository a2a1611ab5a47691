"""Servers that accept a connection and then stall. corotui gives up after the timeout of one stage."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.errors import NodeUnreachableError
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.sshd import Sshd

pytestmark = pytest.mark.slow

STAGE = 1.0
"""The stage timeout in these tests, in seconds."""
Write = Callable[[bytes], Awaitable[None]]
VERSION = b"SSH-2.0-OpenSSH_9.2\r\n"


async def send_nothing(write: Write) -> None:
    await asyncio.sleep(600)


async def lines_before_the_version(write: Write) -> None:
    while True:
        await write(b"please wait\r\n")
        await asyncio.sleep(0.1)


async def slow_key_exchange(write: Write) -> None:
    await write(VERSION + (1500).to_bytes(4) + b"\x08\x14")
    while True:
        await write(b"x")
        await asyncio.sleep(0.1)


@asynccontextmanager
async def serving(behave: Callable[[Write], Awaitable[None]]) -> AsyncIterator[int]:
    """Run a server that handles each connection with `behave`, and yield its port."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def write(data: bytes) -> None:
            writer.write(data)
            await writer.drain()

        with suppress(ConnectionError, asyncio.CancelledError):
            await behave(write)
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()


@pytest.mark.parametrize(
    "behave",
    [send_nothing, lines_before_the_version, slow_key_exchange],
    ids=lambda behave: behave.__name__,
)
async def test_stalling_server_times_out_without_blocking_other_nodes(
    factory: ConnectionFactory, sshd: Sshd, monkeypatch: pytest.MonkeyPatch, behave: Callable[[Write], Awaitable[None]]
) -> None:
    factory.know(sshd.known())
    for module in ("connect", "login"):
        monkeypatch.setattr(f"corotui.ssh.{module}.STAGE_TIMEOUT", STAGE)
    async with serving(behave) as port:
        started = time.monotonic()
        opened = await factory.connections(Node("bad", "127.0.0.1", Ssh(port=port)), sshd.node("good")).open()
        elapsed = time.monotonic() - started
    error = opened.errors["bad"]
    assert isinstance(error, NodeUnreachableError)
    assert error.stage == "connect"
    assert f"127.0.0.1 port {port}" in error.what
    assert "good" in opened.ok
    assert elapsed < 6 * STAGE, error.what


@asynccontextmanager
async def counting(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[tuple[int, list[Write]]]:
    """Run a server that never responds. Yield its port and the list of connections to it."""
    for module in ("connect", "login"):
        monkeypatch.setattr(f"corotui.ssh.{module}.STAGE_TIMEOUT", STAGE)
    attempts: list[Write] = []

    async def note(write: Write) -> None:
        attempts.append(write)
        await send_nothing(write)

    async with serving(note) as port:
        yield port, attempts


async def test_silent_jump_host_is_tried_once_for_all_nodes(
    factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with counting(monkeypatch) as (port, attempts):
        behind = Ssh(jump=f"127.0.0.1:{port}")
        connections = factory.connections(*(Node(name, f"node-{name}", behind) for name in "abc"))
        errors = (await connections.open()).errors
        assert len(attempts) == 1
        assert [(name, error.node) for name, error in errors.items()] == [(name, name) for name in "abc"]
        assert all("the jump host" in error.what for error in errors.values())
        assert (await connections.open()).failed
        assert len(attempts) == 2


async def test_concurrent_callers_share_one_connection_attempt(
    factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with counting(monkeypatch) as (port, attempts):
        connections = factory.connections(Node("bad", "127.0.0.1", Ssh(port=port)))
        first, second = await asyncio.gather(*(connections.shell("bad") for _ in range(2)), return_exceptions=True)
        assert isinstance(first, NodeUnreachableError)
        assert isinstance(second, NodeUnreachableError)
        assert len(attempts) == 1
        with pytest.raises(NodeUnreachableError):
            await connections.shell("bad")
        assert len(attempts) == 2
