"""Imports asyncssh in the background."""

from __future__ import annotations

from contextlib import suppress
from importlib import import_module
from threading import Thread


def preload_asyncssh() -> None:
    """Begin the import. It waits for several programs that search for optional libraries, so other work can overlap."""
    Thread(target=_load).start()


def _load() -> None:
    with suppress(Exception):  # the first connection repeats the import, and reports the error
        import_module("asyncssh")
