"""`corotui watch`: the conditions that end the command."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from corotui.cli import exit_codes
from corotui.cli.main import main
from corotui.cli.output import Output
from corotui.directory.directory import Directory
from corotui.logs.model import LogLine
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import RingEvent
from corotui.workflow.ring import WatchedRing
from tests.support.command_line import CommandLine


@pytest.fixture
def cluster(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> str:
    """A cluster that produces one log line, then one event, and then nothing more."""

    async def log(_: WatchedRing) -> AsyncIterator[LogLine]:
        yield LogLine(0.0, "node1", "corosync", "Ready to provide service.")
        await asyncio.Event().wait()

    async def changes(*_: object, **__: object) -> AsyncIterator[RingEvent]:
        await asyncio.sleep(0.1)
        yield legacy_event(0.0, "node1 left")
        await asyncio.Event().wait()

    monkeypatch.setattr(WatchedRing, "logged_lines", log)
    monkeypatch.setattr(WatchedRing, "changes", changes)
    return str(directory.path)


def test_watch_with_logs_exits_after_the_given_count_of_events(cluster: str, run: CommandLine) -> None:
    logged, change = run("watch", cluster, "--logs", "--count", "1", code=exit_codes.UNREACHABLE).out.splitlines()
    assert logged.endswith("node1: Ready to provide service.")
    assert change.endswith("node1 left")


def test_broken_pipe_in_log_output_ends_watch(cluster: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(*_: object) -> None:
        raise BrokenPipeError

    monkeypatch.setattr(Output, "data", write)
    monkeypatch.setattr(Output, "discard_data", lambda _: None)
    assert main(["watch", cluster, "--logs"]) == exit_codes.BROKEN_PIPE
