"""Work on nodes, as tasks that outlive the screen that started them."""

from __future__ import annotations

import asyncio
import os
import threading
import traceback
from collections.abc import Callable, Coroutine
from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules

from corotui import __version__
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import outgoing_text
from corotui.directory.files import append_file, make_folder
from corotui.errors import CorotuiError, leaves

_WATCH_STOP_TIMEOUT = 5.0  # seconds to wait for a cancelled watch; its node may be gone

Operation = Callable[[], Coroutine[object, object, object]]
_all_imported = threading.Event()


async def import_the_rest() -> None:
    """Imports what works on nodes: more than a second, in which the first frame is there and keys have their answer."""
    if not _all_imported.is_set():
        await asyncio.to_thread(_import_all)


def _import_all() -> None:
    from corotui import workflow
    from corotui.console import panes

    for package in (panes, workflow):
        for module in iter_modules(package.__path__, f"{package.__name__}."):
            import_module(module.name)
    _all_imported.set()


class BackgroundTasks:
    """Starts work and reports how it fails. Watches are work that runs until it is cancelled and changes nothing."""

    def __init__(
        self,
        report_failure: Callable[[str], None],
        log: Path,
        loading: Callable[[], AbstractAsyncContextManager[None]] = nullcontext,
    ) -> None:
        """`report_failure` gets a sentence for each failure; tracebacks of defects are added to the file `log`.

        The modules that work on nodes are not imported yet when the console has just opened. `loading`: the context in
        which the first work waits for them.
        """
        self._loading = loading
        self._report_failure = report_failure
        self._log = log
        self._tasks: set[asyncio.Task[object]] = set()
        self._watches: dict[str, asyncio.Task[object]] = {}

    @property
    def running(self) -> bool:
        """Whether any work except watches is running."""
        return bool(self._tasks)

    @property
    def is_caller(self) -> bool:
        """Whether the calling code runs in a task that `start` made, and not in the handler of a key."""
        return asyncio.current_task() in self._tasks

    def start(self, operation: Operation) -> None:
        """Starts work. What it raises is reported, and never reaches the screen."""
        task = asyncio.get_running_loop().create_task(self._run(operation))
        self._tasks.add(task)
        task.add_done_callback(self._ended)

    def start_watch(self, name: str, operation: Operation) -> None:
        """Starts a watch, unless a watch of that name is running. It may be cancelled at any time.

        If a cancelled watch of that name is still closing its connections, the new one begins after its end.
        """
        watch = self._watches.get(name)
        if watch is None or watch.done() or watch.cancelling():
            self._watches[name] = asyncio.get_running_loop().create_task(_watch(operation, after=watch))
            self._watches[name].add_done_callback(self._ended)

    def cancel_watch(self, name: str) -> None:
        """Cancels the watch of that name, if there is one. Does not wait for its end."""
        if name in self._watches:
            self._watches[name].cancel()

    async def stop_watches(self) -> None:
        """Cancels all watches and waits for them."""
        for task in self._watches.values():
            task.cancel()
        if self._watches:
            await asyncio.wait(self._watches.values(), timeout=_WATCH_STOP_TIMEOUT)

    async def join(self) -> None:
        """Waits until all work except watches has ended."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def _run(self, operation: Operation) -> object:
        if not _all_imported.is_set():
            async with self._loading():
                await import_the_rest()
        return await operation()

    def _ended(self, task: asyncio.Task[object]) -> None:
        self._tasks.discard(task)
        error = None if task.cancelled() else task.exception()
        if not isinstance(error, Exception):
            return
        errors = list(leaves(error)) if isinstance(error, ExceptionGroup) else [error]
        if all(isinstance(each, CorotuiError) for each in errors):
            self._report_failure(" ".join(map(str, errors)))
        else:
            self._report_failure(self.record_defect(error))

    def record_defect(self, error: Exception) -> str:
        """Adds a traceback to the log. Returns a sentence for the operator."""
        what = f"corotui itself failed: {type(error).__name__}: {excerpt(str(error), 300)}."
        try:
            make_folder(self._log.parent, mode=0o700)
            text = f"{datetime.now(UTC):%F %T} UTC, corotui {__version__}, TERM={os.environ.get('TERM', '')}\n"
            text = outgoing_text(text + "".join(traceback.format_exception(error))) + "\n"
            append_file(self._log, text.encode("utf-8", "backslashreplace"))
        except (OSError, CorotuiError):
            return f"{what} {self._log} cannot be written."
        return f"{what} Details are in {self._log}."


async def _watch(operation: Operation, *, after: asyncio.Task[object] | None) -> object:
    if after is not None:
        await asyncio.wait([after])
    await import_the_rest()
    return await operation()
