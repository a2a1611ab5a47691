"""Checks whether a TCP port is open, without a connection that the server could count as an error.

MySQL and MariaDB block a host after `max_connect_errors` connections that end without a login, and other servers log
them. So the check stops before the third packet of the handshake: without TCP_QUICKACK, Linux delays that packet for up
to 200 ms (tcp(7)), and a linger time of 0 then resets the connection. HAProxy checks ports in the same way.
"""

import asyncio
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import excerpt
from corotui.cluster.reading import Unread
from corotui.errors import CorotuiError
from corotui.monitor.services.query import OpenShell
from corotui.ssh.remote_script import read_script

_QUICKACK: int | None = getattr(socket, "TCP_QUICKACK", None)
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_SCRIPT = read_script("corotui.monitor.services", "port_check.sh")
_NODE_LIMIT = 6.0  # seconds; the script waits 2 s for each address


def is_unnoticed() -> bool:
    """True if servers do not notice a check from this machine. On macOS, they get an ordinary connection."""
    return _QUICKACK is not None


async def check_port(host: str, port: int, timeout: float) -> None:
    """Raise OSError or UnicodeError unless this machine can reach the port at one of the host's addresses."""
    loop = asyncio.get_running_loop()
    addresses = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    # A busy event loop would close the socket too late. In the shared pool, a check would wait for those that hang.
    thread = ThreadPoolExecutor(max_workers=1)
    try:
        for family, *_, address in addresses[:-1]:
            with suppress(OSError):
                return await loop.run_in_executor(thread, _begin_handshake, family, address, timeout)
        family, *_, address = addresses[-1]
        await loop.run_in_executor(thread, _begin_handshake, family, address, timeout)
    finally:
        thread.shutdown(wait=False)


def _begin_handshake(family: int, address: tuple[Any, ...], timeout: float) -> None:  # Any: it depends on the family
    with socket.socket(family) as client:
        client.settimeout(timeout)
        if _QUICKACK is not None:
            client.setsockopt(socket.IPPROTO_TCP, _QUICKACK, 0)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        client.connect(address)


async def is_open_for_node(shell: OpenShell, node: str, host: str, port: int) -> bool | Unread:
    """Return whether a node can reach the port. A node without a route to the host, or its address, cannot tell."""
    try:
        opened = await shell(node)
        result = await opened.run(
            command("sh", "-s", "port-check", host, str(port)),
            stdin=_SCRIPT.encode(),
            timeout=_NODE_LIMIT,
            purpose=Purpose.POLL,
        )
    except CorotuiError as error:
        return Unread(error.what)
    answer = result.text.strip()
    if result.exit_code == 0 and answer in ("open", "closed"):
        return answer == "open"
    return Unread(excerpt(result.error_text.strip(), 120) or "the check printed no result")
