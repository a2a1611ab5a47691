"""Relays on the loopback interface that delay the SSH traffic to practice nodes."""

import queue
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress


def _in_background(function, *arguments) -> threading.Thread:
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def _forward(source: socket.socket, target: socket.socket, delay: float) -> None:
    chunks = queue.SimpleQueue()

    def receive() -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                chunks.put((time.monotonic() + delay, data))
        chunks.put(None)

    _in_background(receive)
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for due, data in iter(chunks.get, None):
            time.sleep(max(0, due - time.monotonic()))
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextmanager
def delayed_ssh(host: str, round_trip: float) -> Iterator[int]:
    """Yield a local port that leads to the host's sshd, with this many seconds for each round trip."""

    def serve(client: socket.socket) -> None:
        time.sleep(round_trip)  # TCP's handshake
        with client, socket.create_connection((host, 22)) as server:
            replies = _in_background(_forward, server, client, round_trip / 2)
            _forward(client, server, round_trip / 2)
            replies.join()

    def accept() -> None:
        with suppress(OSError):
            while True:
                _in_background(serve, listener.accept()[0])

    with socket.create_server(("127.0.0.1", 0)) as listener:
        _in_background(accept)
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)
