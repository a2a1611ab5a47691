"""Read an SQLite database in WAL mode without writing to its files or its directory.

An ordinary connection writes even when it only reads: it creates the -wal and -shm files, and updates the -shm file
through a memory mapping (https://www.sqlite.org/wal.html#read_only_databases). If that file becomes immutable while it
is mapped, the next update kills the process with SIGBUS.
"""

import os
import shutil
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import quote


def database_uri(path: Path, parameter: str) -> str:
    """Return SQLite's URI for a file. `Path.as_uri` imports an HTTP client, which takes 10 ms."""
    return f"file://{quote(os.fsencode(path.absolute()))}?{parameter}"


def is_writable(path: Path) -> bool:
    """Return False if the database, its -wal or -shm file, or its directory exists but cannot be written."""
    places = (path.parent, path, f"{path}-wal", f"{path}-shm")
    return all(os.access(place, os.W_OK) or not os.path.lexists(place) for place in places)


def copy_into(memory: sqlite3.Connection, path: Path) -> None:
    """Copy the database at `path` into `memory`, including the transactions in the write-ahead log.

    Raises OSError or sqlite3.Error.
    """
    log = Path(f"{path}-wal")
    if not log.exists() or log.stat().st_size == 0:
        with closing(sqlite3.connect(database_uri(path, "immutable=1"), uri=True)) as source:
            source.backup(memory)
        return
    # An immutable connection ignores the log, so SQLite has to replay it in a private copy.
    with TemporaryDirectory(prefix="corotui-") as folder:
        # Another process must copy the database: closing it here would release all locks that this process's other
        # connections hold on it (fcntl(2)).
        copied = subprocess.run([shutil.which("cp") or "/bin/cp", path, log, folder], capture_output=True, check=False)
        if copied.returncode != 0:
            raise OSError(copied.stderr.decode(errors="replace").strip())
        with closing(sqlite3.connect(Path(folder, path.name))) as source:
            source.backup(memory)
