"""Limits the memory of a process that runs for days, such as the console, `watch` or the exporter."""

import gc
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import cast
lazy import ctypes

_MAX_LINES = 8192  # more than one diagnosis reads, so that the next one finds all of them
_M_ARENA_MAX = -8  # from glibc's malloc.h
_clear_caches: list[Callable[[], None]] = []


def line_cache[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """Cache a function of a log line or a screen line until `release_memory`. Such lines soon stop recurring."""
    cached = lru_cache(_MAX_LINES)(function)
    _clear_caches.append(cached.cache_clear)
    return cast("Callable[P, R]", cached)


def release_memory() -> None:
    """Empty the caches of lines, collect the reference cycles, and return the free pages to the system."""
    for clear in _clear_caches:
        clear()
    gc.collect()
    _call_glibc("malloc_trim", 0)


def share_one_heap() -> None:
    """Call this before any thread starts. glibc otherwise gives each its own heap, which keeps that thread's peak size.

    Separate heaps gain nothing here, because only one thread runs Python code at a time. See mallopt(3).
    """
    _call_glibc("mallopt", _M_ARENA_MAX, 1)


def _call_glibc(name: str, *arguments: int) -> None:
    """Do nothing with another C library."""
    with suppress(OSError, AttributeError):
        getattr(ctypes.CDLL(None), name)(*arguments)
