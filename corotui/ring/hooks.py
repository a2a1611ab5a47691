"""Hooks: commands of this machine and webhooks that are called when the ring changes.

`read_hooks` reads the file in which the operator describes them. `hooked` calls them beside a watch, without delaying
it.
"""

from __future__ import annotations

import asyncio
import os
import signal
import stat
import urllib.request
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from difflib import get_close_matches
from fnmatch import fnmatchcase
from http.client import HTTPException
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from corotui.cluster.events import EventSink, Note
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import excerpt, format_clock
from corotui.cluster.text import outgoing_json
from corotui.directory.files import read_toml
from corotui.errors import FileError, WorkError
from corotui.ring.event_kinds import HISTORY_ONLY, EventKind
from corotui.ring.model import RingEvent
from corotui.ssh.fanout import wait_for_event


@dataclass(frozen=True, slots=True)
class Hook:
    """What is called when the ring changes, and how often."""

    command: tuple[str, ...] = ()
    """Words of a command of this machine; empty for a webhook."""
    url: str = ""
    """The webhook, which may hold a secret; "" for a command."""
    events: tuple[str, ...] = ("*",)
    """Glob patterns for the sentence of an event: "node3 *"."""
    kinds: tuple[EventKind, ...] = ()
    """The kinds of events; empty for all."""
    severity: Severity = Severity.INFO
    """The least severity of a change."""
    wait: float = 5.0
    """Seconds that a call waits after the first change, so that related changes come in one call."""
    interval: float = 60.0
    """Seconds from one call to the next, at least."""

    @property
    def label(self) -> str:
        """The name of the hook in messages: the program, or only the host of the URL, whose path may be a secret."""
        return self.command[0] if self.command else urlsplit(self.url).hostname or "webhook"

    def wants(self, event: RingEvent) -> bool:
        """True if the event passes all filters. A pattern may match the released sentence or the current one."""
        if event.severity.rank > self.severity.rank:
            return False
        if self.kinds and event.kinds.isdisjoint(self.kinds):
            return False
        sentences = (event.released.text, event.text)
        return any(fnmatchcase(sentence, pattern) for sentence in sentences for pattern in self.events)


def read_hooks(path: Path) -> tuple[Hook, ...]:
    """Returns the hooks of a file. No other user may be able to write it, since its commands are run.

    Raises FileError for a file that cannot be read or understood, and UntrustedFileError.
    """
    with suppress(OSError):  # `read_toml` reports a path that cannot be accessed
        if not stat.S_ISREG(path.stat().st_mode):
            raise FileError(str(path), "is not a regular file; pass a TOML file with [[hook]] tables")
    document = read_toml(path)
    if document is None:
        raise FileError(str(path), "does not exist")
    tables = document.get("hook")
    is_tables = isinstance(tables, list) and all(isinstance(table, dict) for table in tables)
    if set(document) != {"hook"} or not is_tables:
        raise FileError(str(path), "A hooks file must contain only [[hook]] tables.")
    return tuple(_hook(table, str(path), f"hook {number}") for number, table in enumerate(document["hook"], 1))


def _is_web_address(value: object) -> bool:
    try:
        parts = urlsplit(value) if isinstance(value, str) else None
    except ValueError:
        return False
    return parts is not None and parts.scheme in ("https", "http") and bool(parts.hostname)


def _is_words(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(each, str) for each in value)


def _is_time(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value <= 86400


_KEYS: Mapping[str, tuple[Callable[[object], bool], str]] = {
    "command": (_is_words, "a list of strings"),
    "url": (_is_web_address, "an address that begins with https:// or http://"),
    "events": (_is_words, "a list of strings"),
    "kinds": (lambda value: _is_words(value) and bool(value), "a list of one or more event kinds"),
    "severity": (lambda value: value in ("info", "warning", "error"), "info, warning or error"),
    "wait": (_is_time, "seconds, at most a day"),
    "interval": (_is_time, "seconds, at most a day"),
}
"""Key of a [[hook]] table -> a check of its value, and what the value must be, in words."""


def _hook(table: Mapping[str, Any], path: str, where: str) -> Hook:
    for key, value in table.items():
        if key not in _KEYS:
            raise FileError(path, "A hook has no such key.", key=f"{where}: {key}")
        is_right, what = _KEYS[key]
        if not is_right(value):
            raise FileError(path, f"This must be {what}.", key=f"{where}: {key}")
    if bool(table.get("command")) == ("url" in table):
        raise FileError(path, "A hook has either a command or a url.", key=f"{where}: command")
    values: dict[str, Any] = {key: tuple(value) if isinstance(value, list) else value for key, value in table.items()}
    values["severity"] = Severity(table.get("severity", "info"))
    values["kinds"] = tuple(_kind(name, path, f"{where}: kinds") for name in table.get("kinds", ()))
    return Hook(**values)


def _kind(name: str, path: str, key: str) -> EventKind:
    known = [kind.value for kind in EventKind if kind not in HISTORY_ONLY]
    if name in known:
        return EventKind(name)
    shown = excerpt(name, 60)
    advice = f"The kinds are: {', '.join(known)}."
    if similar := get_close_matches(shown, known, n=1):
        advice = f'Did you mean "{similar[0]}"? {advice}'
    raise FileError(path, f'"{shown}" is not an event kind that a hook can select. {advice}', key=key)


MAX_EVENTS: Final = 100
"""The most changes in one call, the newest. Of the others only the number is told."""
_MAX_WAITING = 10_000  # changes that wait while calls fail
RETRY_AFTER: Final = 10.0
"""Seconds from a call that failed to the next one, at least."""
MAX_SECONDS: Final = 30
"""Seconds that a call may take."""


def message(cluster: str, changes: Sequence[RingEvent]) -> bytes:
    """Returns the JSON that a hook gets. Some words are from nodes, so secrets and control characters are taken out."""
    events = changes[-MAX_EVENTS:]
    left_out = len(changes) - len(events)
    lines = [f"{left_out} earlier changes are left out."] if left_out else []
    lines += [_line(event) for event in events]
    separator = "\n" if len(lines) > 1 else " "
    text = separator.join([f"Ring {cluster}:", *lines])
    document = {
        "text": text,
        "cluster": cluster,
        "events": [event.to_json() for event in events],
        "left_out": left_out,
    }
    return outgoing_json(document).encode()


def _line(event: RingEvent) -> str:
    detail = f" ({event.detail})" if event.detail else ""
    return f"{format_clock(event.at)} {event.text}{detail}"


async def call(hook: Hook, body: bytes) -> None:
    """Hands the message over. Raises WorkError where the command fails or the webhook does not take it."""
    if hook.command:
        await _run(hook, body)
    else:
        await asyncio.to_thread(_post, hook, body)


async def _run(hook: Hook, body: bytes) -> None:
    """Runs the command in a process group of its own, so that its child processes end with it."""
    try:
        process = await asyncio.create_subprocess_exec(
            *hook.command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        raise WorkError(f"{hook.label} cannot be run: {error}", changed="") from error
    try:
        async with asyncio.timeout(MAX_SECONDS):
            await process.communicate(body)
    except TimeoutError:
        raise WorkError(f"{hook.label} did not end within {MAX_SECONDS} s and was killed", changed="") from None
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
    if process.returncode:
        raise WorkError(f"{hook.label} returned {process.returncode}", changed="")


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """Follows no redirect: that would turn the POST into a GET, and may lead from https to http."""

    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _post(hook: Hook, body: bytes) -> None:
    request = urllib.request.Request(  # noqa: S310 - read_hooks lets only http and https pass
        hook.url, body, {"Content-Type": "application/json", "User-Agent": "corotui"}, method="POST"
    )
    try:
        with urllib.request.build_opener(_NoRedirect).open(request, timeout=MAX_SECONDS / 3):
            pass
    except (OSError, HTTPException, ValueError) as error:  # of urllib: URLError, HTTPError
        why = getattr(error, "reason", None) or type(error).__name__
        code = getattr(error, "code", None)
        raise WorkError(f"{hook.label} did not take it: {f'{code} ' if code else ''}{why}", changed="") from error


_LAST_CALLS: Final = 10.0
"""Seconds that the last calls may take when the watch ends."""


@asynccontextmanager
async def hooked(hooks: Sequence[Hook], cluster: str, report: EventSink) -> AsyncIterator[Callable[[RingEvent], None]]:
    """Yields a function that takes each change of the ring. At the end each hook is called for what still waits.

    A call that fails is a Note for `report`; its changes come with the next call.
    """
    callers = [_Caller(hook, cluster, report) for hook in hooks]
    tasks = [asyncio.create_task(caller.run()) for caller in callers]

    def take(event: RingEvent) -> None:
        for caller, task in zip(callers, tasks, strict=True):
            if task.done():
                task.result()  # raises the defect: without one the task does not end before the watch
            caller.add(event)

    try:
        yield take
    finally:
        for caller in callers:
            caller.close()
        if tasks:
            await asyncio.wait(tasks, timeout=_LAST_CALLS)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class _Caller:
    """Calls one hook, never twice at the same time. Changes of a call that failed come with the next call."""

    def __init__(self, hook: Hook, cluster: str, report: EventSink) -> None:
        self._hook = hook
        self._cluster = cluster
        self._report = report
        self._waiting: list[RingEvent] = []
        self._wake = asyncio.Event()
        self._closed = asyncio.Event()
        self._failed = False

    def add(self, event: RingEvent) -> None:
        """Takes a change of the ring, if the hook wants it."""
        if self._hook.wants(event):
            self._waiting.append(event)
            self._wake.set()

    def close(self) -> None:
        """Lets `run` make the last call at once and end."""
        self._closed.set()
        self._wake.set()

    async def run(self) -> None:
        """Calls the hook some time after the first change, and then at intervals for as long as changes come."""
        while not self._closed.is_set():
            await self._wake.wait()
            await wait_for_event(self._closed, self._hook.wait)
            while self._waiting and not self._closed.is_set():
                await self._call()
                await wait_for_event(self._closed, max(self._hook.interval, RETRY_AFTER if self._failed else 0.0))
            self._wake.clear()
        if self._waiting:
            await self._call()

    async def _call(self) -> None:
        changes = self._waiting
        self._waiting = []
        try:
            await call(self._hook, message(self._cluster, changes))
        except WorkError as error:
            self._waiting = [*changes, *self._waiting][-_MAX_WAITING:]
            if not self._failed:
                self._report(Note(text=f"A hook failed: {error.what}. Its changes come with the next call."))
            self._failed = True
        else:
            self._failed = False
