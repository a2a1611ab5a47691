"""Imports asyncssh quickly, and in the background."""

import sys
from contextlib import suppress
from importlib import import_module
from threading import Lock, Thread
from types import ModuleType
lazy import ctypes
lazy import ctypes.util

_IMPORTING = Lock()
_SUFFIXES = ("", *(f".{version}" for version in range(12, 3, -1)))
"""The versions in the file names of libnettle and liboqs, with room for later ones."""


def preload_asyncssh() -> None:
    """Begin the import, so that it overlaps with the reading of files and the start of programs."""
    Thread(target=_preload).start()


def _preload() -> None:
    with suppress(Exception):  # the first connection repeats the import, and reports the error
        _import_asyncssh()


def import_connect() -> ModuleType:
    """Return the module that opens connections. The first call waits for the import of asyncssh."""
    _import_asyncssh()
    return import_module("corotui.ssh.connect")


def _import_asyncssh() -> None:
    """Import asyncssh, and let the dynamic loader find its optional libraries.

    For each missing name, ctypes would run ldconfig, gcc and ld. That takes as long as the rest of the import.
    """
    with _IMPORTING:
        usual = ctypes.util.find_library
        if sys.platform == "linux":
            ctypes.util.find_library = _loadable_library
        try:
            import_module("asyncssh")
        finally:
            ctypes.util.find_library = usual


def _loadable_library(name: str) -> str | None:
    for suffix in _SUFFIXES:
        with suppress(OSError):
            ctypes.CDLL(f"lib{name}.so{suffix}")
            return f"lib{name}.so{suffix}"
    return None
