"""Hooks: local commands and webhooks that are called for cluster events.

`read_hooks` reads the hooks file, and refuses a filter that cannot match, because its hook would fail silently.
`hooked` calls the hooks in the background, so they never delay monitoring.
"""

import asyncio
import json
import os
import signal
import stat
import urllib.request
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from difflib import get_close_matches
from fnmatch import fnmatchcase
from http.client import HTTPException
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note
from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import excerpt, format_clock, format_list
from corotui.cluster.text import outgoing_json
from corotui.directory.files import read_toml
from corotui.errors import FileError, WorkError
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.kinds import HISTORY_ONLY, EventKind
from corotui.monitor.events.masking import masked_events
from corotui.monitor.events.sentences import (
    EventSentence,
    PossibleNames,
    current_sentences,
    example_text,
    intended_names,
    matching,
    retired_sentences,
    retired_words,
)
from corotui.monitor.model import Ring, RingEvent
from corotui.ssh.fanout import wait_for_event

_ON_REQUEST: Final = {EventKind.DIAGNOSED: "diagnos"}
"""The kinds that a hook must name, each with the part of its text by which a pattern can name it.

A diagnosis follows the events of its fault, so a hook without filters would page people twice.
"""
_MAX_PATTERN = 1000  # characters
_MAX_EXAMPLES = 3


@dataclass(frozen=True, slots=True)
class Hook:
    """A command or webhook, with its event filters and rate limit."""

    command: tuple[str, ...] = ()
    """The arguments of a local command; empty for a webhook."""
    url: str = ""
    """The webhook URL, which may contain a secret; empty for a command."""
    events: tuple[str, ...] = ("*",)
    """Glob patterns for the event text, such as "node3 *"."""
    kinds: tuple[EventKind, ...] = ()
    """The event kinds that trigger the hook; empty for all kinds except those in `_ON_REQUEST`."""
    severity: Severity = Severity.INFO
    """The minimum severity of the events that trigger the hook."""
    wait: float = 5.0
    """Seconds to wait after the first event, so that related events are sent in one call."""
    interval: float = 60.0
    """Minimum seconds between two calls of the hook."""

    @property
    def label(self) -> str:
        """The name of the hook in messages: the program name, or the URL's host. The URL's path may be a secret."""
        return self.command[0] if self.command else urlsplit(self.url).hostname or "webhook"

    def matches(self, event: RingEvent) -> bool:
        """True if the event passes all of the hook's filters."""
        if event.severity.rank > self.severity.rank:
            return False
        for pattern in self.events:
            if self.offers(pattern, event.kind, event.kinds) and fnmatchcase(event.text, pattern):
                return True
        return False

    def offers(self, pattern: str, kind: EventKind, all_kinds: frozenset[EventKind]) -> bool:
        """True if events of this kind are compared with the pattern. `all_kinds` includes their change of quorum."""
        if self.kinds:
            return not all_kinds.isdisjoint(self.kinds)
        return kind not in _ON_REQUEST or _ON_REQUEST[kind] in pattern

    def reach(self, pattern: str, sentences: Iterable[EventSentence], names: PossibleNames) -> list[EventSentence]:
        """Return the sentences for which this pattern of the hook can call it."""
        offered = [sentence for sentence in sentences if self.offers(pattern, sentence.kind, sentence.kinds)]
        return matching(pattern, offered, names)


def read_hooks(path: Path, nodes: Collection[str], report: EventSink) -> tuple[Hook, ...]:
    """Return the hooks in a file, for a cluster with these nodes. Report the patterns that may miss events.

    Other users must not be able to write the file, as it contains commands. Raises FileError if the file is unreadable
    or invalid, and UntrustedFileError if other users can write to it.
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
    hooks = []
    for number, table in enumerate(document["hook"], 1):
        where = f"hook {number}"
        hook = _hook(table, str(path), where)
        for pattern in hook.events:
            if fault := _pattern_fault(hook, pattern, nodes):
                raise FileError(str(path), fault, key=f"{where}: events")
        if fault := _kinds_fault(hook, nodes):
            raise FileError(str(path), fault, key=f"{where}: kinds")
        for warning in _pattern_warnings(hook, nodes):
            report(Note(text=f"{path}: {where}: {warning}", is_warning=True))
        hooks.append(hook)
    return tuple(hooks)


def _pattern_fault(hook: Hook, pattern: str, nodes: Collection[str]) -> str:
    """Return why the pattern cannot call the hook, and what to write instead; or "" if it can."""
    shown = f'The pattern "{excerpt(pattern, 60)}"'
    current = current_sentences()
    intended = intended_names(pattern, nodes)
    if hook.reach(pattern, current, intended):
        return ""
    retired = hook.reach(pattern, retired_sentences(), intended)
    # "* vanished*" could still match a node called "vanished", but it was written for the retired sentence.
    is_outdated = bool(retired and retired_words(pattern, nodes))
    # Nodes can be added, Pacemaker Remote nodes are not in cluster.toml, and a diagnosis can have any text.
    if not is_outdated and hook.reach(pattern, current, PossibleNames()):
        return ""
    node = _node_in([pattern], nodes)
    retired = retired or hook.reach(pattern, retired_sentences(), PossibleNames())
    if retired:
        kinds = _kinds_of(retired)
        return (
            f"{shown} matches only a text that events no longer have. Write a pattern for {_examples(kinds, node)}. "
            f"Or remove `events`, and list all events that you want in `kinds`, as in {_kinds_setting(kinds)}."
        )
    if unselected := matching(pattern, current, intended):
        kinds = _kinds_of(unselected)
        return f"{shown} matches only kinds of events that this hook does not get. Add {json.dumps(kinds)} to `kinds`."
    examples = {example_text(sentence.kind, node): sentence.kind for sentence in current}
    (closest,) = get_close_matches(pattern, examples, n=1, cutoff=0)
    return (
        f'{shown} cannot match the whole text of any event. The most similar text is "{closest}". Correct the '
        f"pattern, or use {_kinds_setting([examples[closest]])} instead of `events`."
    )


def _kinds_fault(hook: Hook, nodes: Collection[str]) -> str:
    """Return which of the hook's kinds none of its patterns can match, or ""."""
    if not hook.kinds:
        return ""
    unmatched = set(hook.kinds)
    for pattern in hook.events:
        for sentence in hook.reach(pattern, current_sentences(), PossibleNames()):
            unmatched -= sentence.kinds
    if not unmatched:
        return ""
    kind = min(unmatched)
    return (
        f'No pattern in `events` can match an event of the kind "{kind}", and an event must match both keys. Add a '
        f"pattern for {_examples([kind], _node_in(hook.events, nodes))}, or remove the kind."
    )


def _pattern_warnings(hook: Hook, nodes: Collection[str]) -> Iterator[str]:
    """Yield a sentence for each way in which patterns that can match may still miss the intended events."""
    matched = set()
    retired = []
    for pattern in hook.events:
        intended = intended_names(pattern, nodes)
        matched |= {sentence.kinds for sentence in hook.reach(pattern, current_sentences(), intended)}
        retired += hook.reach(pattern, retired_sentences(), intended)
        if not hook.reach(pattern, current_sentences(), PossibleNames(nodes)):  # such as "* joned"
            yield f'The pattern "{excerpt(pattern, 60)}" matches only events of a node that is not in cluster.toml.'
    if lost := _kinds_of([sentence for sentence in retired if sentence.kinds not in matched]):
        node = _node_in(hook.events, nodes)
        yield (
            f"The patterns do not match {format_list(lost)}, whose text is now like {_examples(lost, node)}. Add a "
            "pattern for these events."
        )


def _kinds_of(sentences: Sequence[EventSentence]) -> list[EventKind]:
    """Return few kinds that select all of the sentences."""
    kinds = {sentence.kind for sentence in sentences if sentence.quorum is None}
    combined = {sentence.kind for sentence in sentences if kinds.isdisjoint(sentence.kinds)}
    return sorted(kinds | combined)


def _kinds_setting(kinds: Sequence[EventKind]) -> str:
    return f"`kinds = {json.dumps(kinds)}`"


def _node_in(patterns: Sequence[str], nodes: Collection[str]) -> str:
    """Return the node for an example, which the operator may copy: the one that the patterns name, or a wildcard."""
    named = [node for node in nodes if any(node in pattern for pattern in patterns)]
    return max(named, key=len, default="*")


def _examples(kinds: Sequence[EventKind], node: str) -> str:
    return format_list([f'"{example_text(kind, node)}"' for kind in kinds], most=_MAX_EXAMPLES)


def _is_http_url(value: object) -> bool:
    try:
        parts = urlsplit(value) if isinstance(value, str) else None
    except ValueError:
        return False
    return parts is not None and parts.scheme in ("https", "http") and bool(parts.hostname)


def _is_string_list(value: object) -> bool:
    return isinstance(value, list) and all(isinstance(item, str) for item in value)


def _is_pattern_list(value: object) -> bool:
    if not isinstance(value, list) or not value:
        return False
    return all(isinstance(item, str) and len(item) <= _MAX_PATTERN for item in value)


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value <= 86400


_KEYS: Mapping[str, tuple[Callable[[object], bool], str]] = {
    "command": (_is_string_list, "a list of strings"),
    "url": (_is_http_url, "a URL that starts with https:// or http://"),
    "events": (_is_pattern_list, f"a list of one or more patterns, each of at most {_MAX_PATTERN:,} characters"),
    "kinds": (lambda value: _is_string_list(value) and bool(value), "a list of one or more event kinds"),
    "severity": (lambda value: value in ("info", "warning", "error"), "info, warning or error"),
    "wait": (_is_duration, "a number of seconds from 0 to 86400"),
    "interval": (_is_duration, "a number of seconds from 0 to 86400"),
}
"""For each key of a [[hook]] table, a validator and a description of the valid values."""


def _hook(table: Mapping[str, Any], path: str, where: str) -> Hook:
    for key, value in table.items():
        if key not in _KEYS:
            raise FileError(path, f"Unknown key. The valid keys are: {', '.join(_KEYS)}.", key=f"{where}: {key}")
        is_valid, what = _KEYS[key]
        if not is_valid(value):
            raise FileError(path, f"The value must be {what}.", key=f"{where}: {key}")
    if bool(table.get("command")) == ("url" in table):
        raise FileError(path, "A hook must have either `command` or `url`, but not both.", key=f"{where}: command")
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
"""The maximum number of events sent in one hook call. Older events are counted but not sent."""
_MAX_PENDING = 10_000  # events that are queued while calls fail
RETRY_AFTER: Final = 10.0
"""Minimum seconds before a failed hook call is retried."""
MAX_SECONDS: Final = 30
"""The timeout of a hook call, in seconds."""


def message(cluster: str, changes: Sequence[RingEvent], ring: Ring | None = None) -> bytes:
    """Return the JSON payload for a hook. Some text comes from nodes, so values and control characters are removed.

    The names and addresses of `ring` are kept.
    """
    events = masked_events(changes[-MAX_EVENTS:], ring)
    left_out = len(changes) - len(events)
    lines = [f"Earlier events omitted: {left_out}."] if left_out else []
    lines += [_line(event) for event in events]
    separator = "\n" if len(lines) > 1 else " "
    text = separator.join([f"Cluster {cluster}:", *lines])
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
    """Send the payload to a hook. Raises WorkError if the command fails or the webhook rejects the request."""
    if hook.command:
        await _run(hook, body)
    else:
        await asyncio.to_thread(_post, hook, body)


async def _run(hook: Hook, body: bytes) -> None:
    """Run a hook's command in its own process group, so that a timeout also kills the command's child processes."""
    try:
        process = await asyncio.create_subprocess_exec(
            *hook.command,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        raise WorkError(f"{hook.label} could not be started: {error}", changed="") from error
    try:
        async with asyncio.timeout(MAX_SECONDS):
            await process.communicate(body)
    except TimeoutError:
        raise WorkError(f"{hook.label} timed out after {MAX_SECONDS} s and was killed", changed="") from None
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
    if process.returncode:
        raise WorkError(f"{hook.label} exited with status {process.returncode}", changed="")


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """Disables redirects, which would turn the POST into a GET and could downgrade https to http."""

    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _post(hook: Hook, body: bytes) -> None:
    request = urllib.request.Request(  # noqa: S310 - read_hooks accepts only http and https
        hook.url, body, {"Content-Type": "application/json", "User-Agent": "corotui"}, method="POST"
    )
    try:
        with urllib.request.build_opener(_NoRedirect).open(request, timeout=MAX_SECONDS / 3):
            pass
    except (OSError, HTTPException, ValueError) as error:  # includes urllib's URLError and HTTPError
        reason = getattr(error, "reason", None) or type(error).__name__
        if code := getattr(error, "code", None):
            reason = f"{code} {reason}"
        raise WorkError(f"the request to {hook.label} failed ({reason})", changed="") from error


_SHUTDOWN_TIMEOUT: Final = 10.0
"""Seconds allowed for the final hook calls when monitoring ends."""


@asynccontextmanager
async def hooked(
    hooks: Sequence[Hook], cluster: str, report: EventSink
) -> AsyncIterator[Callable[[Ring | RingEvent], None]]:
    """Yield a function that takes the cluster's states and events. Pending events are delivered on exit.

    A failed call is reported as a Note, and its events are included in the next call.
    """
    callers = [_Caller(hook, cluster, report) for hook in hooks]
    tasks = [asyncio.create_task(caller.run()) for caller in callers]

    def add_change(change: Ring | RingEvent) -> None:
        for caller in callers:
            if isinstance(change, Ring):
                caller.ring = change
            else:
                caller.add(change)

    try:
        yield add_change
    finally:
        for caller in callers:
            caller.close()
        if tasks:
            await asyncio.wait(tasks, timeout=_SHUTDOWN_TIMEOUT)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class _Caller:
    """Calls one hook, one call at a time. The events of a failed call are included in the next call."""

    def __init__(self, hook: Hook, cluster: str, report: EventSink) -> None:
        self.ring: Ring | None = None
        self._hook = hook
        self._cluster = cluster
        self._report = report
        self._bugs = BugLog(report)
        self._pending: list[RingEvent] = []
        self._wake = asyncio.Event()
        self._closed = asyncio.Event()
        self._failed = False

    def add(self, event: RingEvent) -> None:
        """Queue an event if it matches the hook's filters."""
        with self._bugs.contained("the filter of a hook"):
            if self._hook.matches(event):
                self._pending.append(event)
                self._wake.set()

    def close(self) -> None:
        """Make `run` deliver the pending events immediately and return."""
        self._closed.set()
        self._wake.set()

    async def run(self) -> None:
        """Call the hook shortly after the first event, and then at intervals while more events arrive."""
        while not self._closed.is_set():
            await self._wake.wait()
            await wait_for_event(self._closed, self._hook.wait)
            while self._pending and not self._closed.is_set():
                await self._call()
                await wait_for_event(self._closed, max(self._hook.interval, RETRY_AFTER if self._failed else 0.0))
            self._wake.clear()
        if self._pending:
            await self._call()

    async def _call(self) -> None:
        changes = self._pending
        self._pending = []
        try:
            await call(self._hook, message(self._cluster, changes, self.ring))
        except WorkError as error:
            self._pending = [*changes, *self._pending][-_MAX_PENDING:]
            if not self._failed:
                self._report(Note(text=f"A hook failed: {error.what}. Its events will be sent with the next call."))
            self._failed = True
        except Exception as error:  # these events are dropped, because they would make each later call fail too
            self._bugs.record("the call of a hook", error)
        else:
            self._failed = False
