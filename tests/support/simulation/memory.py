"""Remembers the results of real programs. Thousands of runs pass through the same states of a cluster."""

from __future__ import annotations

import hashlib
import os
import pickle
import sqlite3
import zlib
from collections.abc import Callable
from functools import cache, lru_cache, wraps

FILE_VARIABLE = "SIMULATION_MEMORY"
"""The environment variable with the path of a file that several processes share. Delete it after a new image."""


@cache
def _database(_process: int) -> sqlite3.Connection:
    database = sqlite3.connect(os.environ.get(FILE_VARIABLE, ":memory:"), timeout=60, isolation_level=None)
    database.execute("PRAGMA journal_mode=WAL")
    database.execute("PRAGMA synchronous=OFF")
    database.execute("CREATE TABLE IF NOT EXISTS results (key BLOB PRIMARY KEY, value BLOB)")
    return database


def remembered(function: Callable) -> Callable:
    """Call a function only once for the same arguments."""

    @lru_cache(5000)
    @wraps(function)
    def recall(*arguments: object) -> object:
        database = _database(os.getpid())
        key = hashlib.sha256(repr((function.__name__, arguments)).encode()).digest()
        if row := database.execute("SELECT value FROM results WHERE key = ?", (key,)).fetchone():
            return pickle.loads(zlib.decompress(row[0]))
        result = function(*arguments)
        database.execute("INSERT OR IGNORE INTO results VALUES (?, ?)", (key, zlib.compress(pickle.dumps(result), 1)))
        return result

    return recall
