"""A PostgreSQL client that inserts numbered rows until it is killed, and prints the result of each write.

The client runs on the host, so it survives the loss of any node. It runs as a separate program and outlives corotui,
so it may import only the standard library. The protocol is described in the PostgreSQL manual, "Message Formats".
"""

import itertools
import socket
import struct
import sys
import time

INTERVAL = 0.25  # seconds between two writes
_CONNECT_LIMIT = 2.0  # seconds
_REPLY_LIMIT = 5.0  # seconds; a commit waits without a limit if no standby is connected
_PORT = 5432
_PROTOCOL_3 = 3 << 16


class DatabaseSession:
    """A session of the role `client`. All methods raise OSError if the server fails or reports an error."""

    def __init__(self, address: str) -> None:
        self._socket = socket.create_connection((address, _PORT), timeout=_CONNECT_LIMIT)
        self._socket.settimeout(_REPLY_LIMIT)
        self._replies = self._socket.makefile("rb")
        try:
            self._exchange(b"", struct.pack("!I", _PROTOCOL_3) + b"user\0client\0database\0postgres\0\0")
        except OSError:
            self.close()
            raise

    def close(self) -> None:
        self._replies.close()
        self._socket.close()

    def query(self, statement: str) -> list[bytes]:
        """Run and commit a statement that returns at most one column. Return the value of each row."""
        return self._exchange(b"Q", statement.encode() + b"\0")

    def _exchange(self, kind: bytes, body: bytes) -> list[bytes]:
        self._socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        rows = []
        while True:
            kind, length = struct.unpack("!cI", self._read(5))
            body = self._read(length - 4)
            if kind == b"E":  # ErrorResponse
                raise ConnectionError(body.decode(errors="replace"))
            if kind == b"D":  # DataRow: the number of columns, the length of the value, and the value
                rows.append(body[6:])
            if kind == b"Z":  # ReadyForQuery
                return rows

    def _read(self, size: int) -> bytes:
        data = self._replies.read(size)
        if len(data) < size:
            raise ConnectionError("The server closed the connection.")
        return data


def write_rows(address: str) -> None:
    """Print `NUMBER BEGAN ENDED acknowledged|failed` for each write, starting with the first that succeeds."""
    connection = None
    has_written = False
    for number in itertools.count(1):
        began = time.time()
        try:
            connection = connection or DatabaseSession(address)
            connection.query(f"INSERT INTO writes VALUES ({number})")  # noqa: S608 - the value is an integer
            result = "acknowledged"
            has_written = True
        except OSError:
            result = "failed"
            if connection is not None:
                connection.close()
            connection = None
        if has_written:
            sys.stdout.write(f"{number} {began:.3f} {time.time():.3f} {result}\n")
            sys.stdout.flush()
        time.sleep(INTERVAL)


if __name__ == "__main__":
    write_rows(sys.argv[1])
