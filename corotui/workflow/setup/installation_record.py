"""Keeps the progress and the result of an installation or a build in the cluster directory, for other consoles."""

import asyncio
import hashlib
import json
import os
import time
from collections import deque
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import field, replace

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode, load_untrusted
from corotui.cluster.events import CommandOutput, Event, Note, Waiting
from corotui.cluster.model import Install
from corotui.cluster.phrasing import excerpt, format_clock
from corotui.cluster.text import outgoing_text
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, replace_file
from corotui.directory.lock import operator_name
from corotui.errors import CorotuiError, WorkError, known_errors
from corotui.workflow.operations import Operations
from corotui.workflow.state import InstallFailure, Progress, ProgressCell, ProgressKind

_FILE = "installation.json"
_INTERVAL = 0.5  # seconds between two writes, and between two reads
_LOG_LINES = 60
_MAX_LINE = 300  # characters
_MAX_SIZE = 1 << 20  # bytes


@dataclass(frozen=True, slots=True)
class RecordedError:
    """The fields of the error that has ended the work."""

    what: str
    node: str | None = None
    changed: str = ""
    next_step: str = ""


@dataclass(frozen=True, slots=True)
class InstallationRecord:
    """The last installation or build of a cluster directory."""

    operator: str
    pid: int
    began: float
    settings: str
    """A checksum of [install] in cluster.toml, whose URLs can have a password."""
    updated: float = 0.0
    title: str = "Installing"
    steps: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    cells: Mapping[str, Mapping[str, ProgressCell]] = frozendict()
    waiting: Waiting | None = None
    log: tuple[CommandOutput, ...] = ()
    """The last lines that the nodes have printed."""
    has_ended: bool = False
    error: RecordedError | None = None

    @property
    def progress(self) -> Progress:
        shown = Progress(ProgressKind.INSTALL, self.title, self.steps, self.nodes, self.cells, running=True)
        return replace(shown, waiting=self.waiting, in_this_process=False, operator=self.operator)


def _digest(install: Install) -> str:
    return hashlib.sha256(repr(install).encode()).hexdigest()


@dataclass
class Installations(Operations):
    """Records the installation of this process, and shows that of another one."""

    directory: Directory
    _seen: float = field(default=0.0, init=False)
    """When the last installation began whose end this process has shown."""

    @asynccontextmanager
    async def recorded(self) -> AsyncIterator[None]:
        """Record the work of the block. The caller holds the directory's lock."""
        record = InstallationRecord(operator_name(), os.getpid(), time.time(), _digest(self.state.cluster.install))
        self._seen = record.began
        log: deque[CommandOutput] = deque(maxlen=_LOG_LINES)

        def keep_output(event: Event) -> None:
            if isinstance(event, CommandOutput):
                log.append(event)

        async def write_regularly() -> None:
            while True:
                await asyncio.sleep(_INTERVAL)
                self._write(replace(record, log=tuple(log)))

        self._write(record)
        unsubscribe = self.store.subscribe(lambda state: None, keep_output)
        writer = asyncio.create_task(write_regularly())
        try:
            yield
            record = replace(record, has_ended=True)
        except (CorotuiError, ExceptionGroup) as failure:
            for error in known_errors(failure)[:1]:
                fields = RecordedError(outgoing_text(error.what), error.node, error.changed, error.next_step)
                record = replace(record, has_ended=True, error=fields)
            raise
        finally:
            writer.cancel()
            unsubscribe()
            self._write(replace(record, log=tuple(log)))

    def _write(self, record: InstallationRecord) -> None:
        """Write the record with the present progress. A full disk must not end the installation."""
        progress = self.state.progress
        if progress is not None and progress.kind is ProgressKind.INSTALL:
            record = replace(record, title=progress.title, steps=progress.steps, nodes=progress.nodes)
            record = replace(record, cells=progress.cells, waiting=progress.waiting)
        log = tuple(replace(line, text=excerpt(outgoing_text(line.text), _MAX_LINE)) for line in record.log)
        data = json.dumps(encode(replace(record, log=log, updated=time.time()))).encode()
        with suppress(OSError, CorotuiError):
            replace_file(self.directory.state_dir / _FILE, data, mode=0o600, durable=False)

    def _read(self) -> InstallationRecord | None:
        """Return None if there is no usable record. The nodes' facts then show what is installed."""
        with suppress(CorotuiError, ValueError):
            data = read_optional(self.directory.state_dir / _FILE, limit=_MAX_SIZE)
            if data is not None:
                return decode(InstallationRecord, load_untrusted(data.decode()))
        return None

    def _is_running(self, record: InstallationRecord) -> bool:
        if record.has_ended or not self.directory.is_locked:
            return False
        holder = self.directory.lock_holder
        return holder is not None and holder.pid == record.pid

    @property
    def is_running(self) -> bool:
        """True if a process is installing or building from this directory."""
        record = self._read()
        return record is not None and self._is_running(record)

    async def follow(self) -> bool:
        """Show the installation of another process until it ends, or its failure. Return True if it was running."""
        record = self._read()
        if record is None or record.began == self._seen:
            return False
        self._seen = record.began
        was_running = self._is_running(record)
        shown_until = 0.0
        while self._is_running(record):
            self.store.update(progress=record.progress, install_failure=None)
            shown_until = self._report_output(record, shown_until)
            await asyncio.sleep(_INTERVAL)
            record = self._read() or record
        record = self._read() or record  # the process writes its result before it releases the lock
        failure = self._failure(record)
        if failure is not None:
            self._report_output(record, shown_until)
            self.store.update(install_failure=failure)
        if was_running:
            result = "has failed" if failure is not None else "has finished"
            self.store.report(Note(text=f"The installation that {record.operator} began {result}."))
            self.store.update(progress=None)
        return was_running

    def _report_output(self, record: InstallationRecord, after: float) -> float:
        """Report the lines that are newer than `after`, and return the time of the last one."""
        for line in record.log:
            if line.at > after:
                self.store.report(line)
        return record.log[-1].at if record.log else after

    def _failure(self, record: InstallationRecord) -> InstallFailure | None:
        install = self.state.cluster.install
        if record.settings != _digest(install) or (record.has_ended and record.error is None):
            return None
        fields = record.error or RecordedError(
            f"corotui ({record.operator}) ended during the installation, at {format_clock(record.updated)}.",
            changed="Some packages may be installed, and a package manager may still run. Completed builds are kept.",
        )
        error = WorkError(fields.what, node=fields.node, changed=fields.changed, next_step=fields.next_step)
        return InstallFailure(error, install, record.updated, record.progress.ended())
