"""Remembers the results of real programs. Thousands of runs pass through the same states of a cluster."""

import hashlib
import os
import pickle
import sqlite3
import time
import zlib
from collections.abc import Callable
from functools import cache, lru_cache, wraps
from pathlib import Path

from tests.support.project import CACHE

FILE_VARIABLE = "SIMULATION_MEMORY"
"""The environment variable with the path of another file than the one that is kept between runs."""
_KEPT = f"simulation-{time.strftime('%G-%V')}.db"  # a new file each week limits its size
_CALLERS = ("sandbox.py", "stubs.sh", "tools.py", "../pacemaker_tools.py")
_CODE = hashlib.sha256(b"".join((Path(__file__).parent / name).read_bytes() for name in _CALLERS)).hexdigest()


def _kept_file() -> Path:
    CACHE.mkdir(exist_ok=True)
    for path in CACHE.glob("simulation-*.db*"):
        if not path.name.startswith(_KEPT):
            path.unlink(missing_ok=True)
    return CACHE / _KEPT


@cache
def _database(_process: int) -> sqlite3.Connection:
    database = sqlite3.connect(os.environ.get(FILE_VARIABLE) or _kept_file(), timeout=60, isolation_level=None)
    database.execute("PRAGMA journal_mode=WAL")
    database.execute("PRAGMA synchronous=NORMAL")  # the file must survive a crash of the machine
    database.execute("CREATE TABLE IF NOT EXISTS results (key BLOB PRIMARY KEY, value BLOB)")
    return database


def remembered(image_for: Callable[..., Path]) -> Callable[[Callable], Callable]:
    """Call a function only once for the same arguments, and the same build of the image that has its programs.

    A result with an exit code is not stored, because a full disk or a signal may have caused it.
    """

    def decorate(function: Callable) -> Callable:
        @lru_cache(5000)
        @wraps(function)
        def recall(*arguments: object) -> object:
            database = _database(os.getpid())
            build = (image_for(*arguments) / "usr").stat().st_ctime_ns
            key = hashlib.sha256(repr((function.__name__, _CODE, build, arguments)).encode()).digest()
            if row := database.execute("SELECT value FROM results WHERE key = ?", (key,)).fetchone():
                return pickle.loads(zlib.decompress(row[0]))
            result = function(*arguments)
            if result.code == 0:
                value = zlib.compress(pickle.dumps(result), 1)
                database.execute("INSERT OR IGNORE INTO results VALUES (?, ?)", (key, value))
            return result

        return recall

    return decorate
