"""Background tasks for work on nodes. They outlive the screen that started them."""

import asyncio
import os
import threading
import traceback
from collections.abc import Callable, Coroutine
from contextlib import AbstractAsyncContextManager, nullcontext
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

from corotui import __version__
from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import outgoing_text
from corotui.directory.files import append_file, make_folder
from corotui.errors import CorotuiError, leaves
from corotui.loading import load_remaining_code
lazy from corotui import workflow
lazy from corotui.console import panes

_WATCH_STOP_TIMEOUT = 5.0  # seconds to wait for a canceled watch, whose node may be down

Operation = Callable[[], Coroutine[object, object, object]]
_all_imported = threading.Event()


async def import_remaining_modules() -> None:
    """Import the modules that were skipped at startup.

    The import takes over a second, so it runs in a thread to keep the screen responsive.
    """
    if not _all_imported.is_set():
        await asyncio.to_thread(_import_all)


def _import_all() -> None:
    for package in (panes, workflow):
        for module in walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)
    load_remaining_code()
    _all_imported.set()


class BackgroundTasks:
    """Runs tasks and reports their failures. A watch is a read-only task that runs until it is canceled."""

    def __init__(
        self,
        report_failure: Callable[[str], None],
        log: Path,
        loading: Callable[[], AbstractAsyncContextManager[None]] = nullcontext,
        on_request: Callable[[], object] = lambda: None,
    ) -> None:
        """`report_failure` receives a message for each failure. Tracebacks of internal errors are appended to `log`.

        The modules that work on nodes are not imported yet when the console opens. The first task waits for them inside
        the `loading` context. `on_request` is called before each task that the operator has requested.
        """
        self._loading = loading
        self._on_request = on_request
        self._report_failure = report_failure
        self._log = log
        self._tasks: set[asyncio.Task[object]] = set()
        self._changes: set[asyncio.Task[object]] = set()
        self._watches: dict[str, asyncio.Task[object]] = {}
        self._allows_watches = True

    @property
    def running(self) -> bool:
        """True if any background task is running, not counting the read-only monitoring tasks."""
        return bool(self._tasks)

    @property
    def is_changing(self) -> bool:
        """True if a task that changes nodes is running or about to run. Any thread may read this."""
        return bool(self._changes)

    @property
    def is_caller(self) -> bool:
        """True if the calling code runs in a task created by `start`, rather than in a key handler."""
        return asyncio.current_task() in self._tasks

    def start(self, operation: Operation, *, is_automatic: bool = False, is_change: bool = False) -> None:
        """Start a task. Its exceptions are reported as messages and never propagate to the screen.

        After a signal, the process waits as long as necessary only for a task with `is_change`.
        """
        if not is_automatic:
            self._on_request()
        task = asyncio.get_running_loop().create_task(self._run(operation))
        self._tasks.add(task)
        if is_change:
            self._changes.add(task)
        task.add_done_callback(self._ended)

    @property
    def is_loaded(self) -> bool:
        """True once all modules are imported."""
        return _all_imported.is_set()

    def start_watch(self, name: str, operation: Operation, *, loads_all: bool = True) -> None:
        """Start a monitoring task (a watch), unless a watch called `name` is running.

        A watch can be canceled at any time. Without `loads_all`, it must import its own modules in a thread.

        If a canceled watch with that name is still closing its connections, the new watch waits for it.
        """
        watch = self._watches.get(name)
        if self._allows_watches and (watch is None or watch.done() or watch.cancelling()):
            self._watches[name] = asyncio.get_running_loop().create_task(_watch(operation, watch, loads_all))
            self._watches[name].add_done_callback(self._ended)

    def cancel_watch(self, name: str) -> None:
        """Cancel the monitoring task with the given name, if there is one, without waiting for the task to end."""
        if name in self._watches:
            self._watches[name].cancel()

    async def stop_watches(self) -> None:
        """Cancel all monitoring tasks permanently, and wait for them to end.

        Work that is still running may ask for a watch. That watch would outlive the console, and keep it from exiting.
        """
        self._allows_watches = False
        for task in self._watches.values():
            task.cancel()
        if self._watches:
            await asyncio.wait(self._watches.values(), timeout=_WATCH_STOP_TIMEOUT)

    async def join(self) -> None:
        """Wait until all background tasks have ended, except the read-only monitoring tasks."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    async def _run(self, operation: Operation) -> object:
        if not _all_imported.is_set():
            async with self._loading():
                await import_remaining_modules()
        return await operation()

    def _ended(self, task: asyncio.Task[object]) -> None:
        self._tasks.discard(task)
        self._changes.discard(task)
        error = None if task.cancelled() else task.exception()
        if not isinstance(error, Exception):
            return
        errors = list(leaves(error)) if isinstance(error, ExceptionGroup) else [error]
        if all(isinstance(leaf, CorotuiError) for leaf in errors):
            self._report_failure(" ".join(map(str, errors)))
        else:
            self._report_failure(self.record_internal_error(error))

    def record_internal_error(self, error: Exception) -> str:
        """Append the traceback to the log file and return a message for the operator."""
        what = f"Internal error in corotui: {type(error).__name__}: {excerpt(str(error), 300)}."
        try:
            make_folder(self._log.parent, mode=0o700)
            text = f"{datetime.now(UTC):%F %T} UTC, corotui {__version__}, TERM={os.environ.get('TERM', '')}\n"
            text = outgoing_text(text + "".join(traceback.format_exception(error))) + "\n"
            append_file(self._log, text.encode("utf-8", "backslashreplace"))
        except OSError, CorotuiError:
            return f"{what} No details were saved, because {self._log} cannot be written."
        return f"{what} Details are in {self._log}."


async def _watch(operation: Operation, after: asyncio.Task[object] | None, loads_all: bool) -> object:
    if after is not None:
        await asyncio.wait([after])
    if loads_all:
        await import_remaining_modules()
    return await operation()
