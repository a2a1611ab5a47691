"""The one thread in which corotui parses and analyzes logs.

A storm leaves tens of thousands of lines on each node. In asyncio's own pool, their analyses would occupy all threads,
and the parser of Pacemaker's status would wait behind them. Python runs one thread at a time, so a second analysis
would gain nothing, and only take time from the event loop.
"""

import asyncio
import contextvars
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from weakref import WeakKeyDictionary

_SWITCH_INTERVAL = 0.0005
"""Seconds for which an analysis delays the event loop after each of its system calls. Python's default is 0.005."""
_workers: WeakKeyDictionary[asyncio.AbstractEventLoop, ThreadPoolExecutor] = WeakKeyDictionary()


async def in_log_worker[**P, R](function: Callable[P, R], *arguments: P.args, **options: P.kwargs) -> R:
    """Like `asyncio.to_thread`, but one call at a time. A call that is cancelled while it waits never runs."""
    loop = asyncio.get_running_loop()
    if loop not in _workers:
        sys.setswitchinterval(_SWITCH_INTERVAL)
        _workers[loop] = ThreadPoolExecutor(max_workers=1, thread_name_prefix="logs")
    call = partial(function, *arguments, **options)
    return await loop.run_in_executor(_workers[loop], contextvars.copy_context().run, call)
