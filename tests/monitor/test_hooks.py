"""Hooks: configuration, event filters, batching and failed calls."""

import asyncio
import json
import os
import textwrap
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.cli.definitions.monitor import HOOKS_EXAMPLE
from corotui.cluster.events import Event, Note, ignore_event
from corotui.cluster.finding import Severity
from corotui.errors import FileError, UntrustedFileError, WorkError
from corotui.monitor.events.hooks import MAX_EVENTS, Hook, call, hooked, message, read_hooks
from corotui.monitor.events.kinds import HISTORY_ONLY, EventFields, EventKind
from corotui.monitor.history.legacy import legacy_event
from corotui.monitor.model import RingEvent
from corotui.ssh.fanout import attempts

LOST = legacy_event(0.0, "node3 vanished", Severity.WARNING, "node3", "no leave message, 2 members, quorum")
JOINED = legacy_event(9.0, "node3 joined", Severity.INFO, "node3")


def hooks_file(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "hooks.toml"
    path.write_text(text)
    path.chmod(0o600)
    return path


def read(path: Path) -> tuple[Hook, ...]:
    return read_hooks(path, ["node3"], ignore_event)


def test_help_example_is_a_valid_hooks_file(tmp_path: Path) -> None:
    example = textwrap.dedent(HOOKS_EXAMPLE)
    page, chat = read(hooks_file(tmp_path, example))
    assert page.command[0] == "/usr/local/bin/page"
    assert page.matches(LOST)
    assert not page.matches(JOINED)
    assert chat.matches(LOST)
    assert not chat.matches(JOINED)
    assert (chat.wait, chat.interval) == (page.wait, page.interval) == (5, 60)


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("[[hook]]\n", "hook 1: command"),
        ('[[hook]]\ncommand = "page"\n', "hook 1: command"),
        ('[[hook]]\nurl = "file:///etc/passwd"\n', "https://"),
        ('[[hook]]\ncommand = ["page"]\nevery = 5\n', "hook 1: every"),
        ('[[hook]]\ncommand = ["page"]\nwait = -1\n', "hook 1: wait"),
        ('[[hook]]\ncommand = ["page"]\nseverity = "ok"\n', "hook 1: severity"),
        ('[[hook]]\ncommand = ["page"]\nkinds = ["node-lots"]\n', '"node-lots".*"node-lost"'),
        ('[[hook]]\ncommand = ["page"]\nkinds = ["operation"]\n', "hook 1: kinds"),
        ('[[hook]]\ncommand = ["page"]\nkinds = []\n', "hook 1: kinds"),
        ('[[hook]]\ncommand =\xa0["page"]\n', "no-break space"),
        pytest.param("hook = " + "[" * 4000 + "]" * 4000, "nested", id="deep"),
        ("hook = [5]\n", r"\[\[hook\]\]"),
        ("hook = 5\n", r"\[\[hook\]\]"),
        ("[[hook]\n", "TOML"),
    ],
)
def test_invalid_hooks_file_is_rejected(tmp_path: Path, text: str, what: str) -> None:
    with pytest.raises(FileError, match=what):
        read(hooks_file(tmp_path, text))


def test_hooks_file_with_byte_order_mark_and_event_kinds_is_read(tmp_path: Path) -> None:
    (hook,) = read(hooks_file(tmp_path, '\ufeff[[hook]]\ncommand = ["page"]\nkinds = ["node-lost"]\n'))
    assert hook.matches(LOST)
    assert not hook.matches(JOINED)


def test_huge_hooks_file_is_refused_without_being_read(tmp_path: Path) -> None:
    path = hooks_file(tmp_path, "")
    os.truncate(path, 1 << 40)  # sparse; reading it would exhaust the memory
    with pytest.raises(FileError) as error:
        read(path)
    assert error.value.exit_code == 2


def test_hooks_file_that_never_ends_is_a_usage_error(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "hooks.toml", 0o600)
    with pytest.raises(FileError) as error:
        read(tmp_path / "hooks.toml")
    assert error.value.exit_code == 2


def test_world_writable_hooks_file_is_rejected(tmp_path: Path) -> None:
    path = hooks_file(tmp_path, '[[hook]]\ncommand = ["page"]\n')
    path.chmod(0o666)
    with pytest.raises(UntrustedFileError):
        read(path)


async def test_events_in_quick_succession_are_batched_and_none_is_lost(tmp_path: Path) -> None:
    written = tmp_path / "written"
    hook = Hook(command=("sh", "-c", f"cat >> {written}; echo >> {written}"), wait=0.3, interval=0.3)
    async with hooked([hook], "db", ignore_event) as add_event:
        for number in range(20):
            add_event(legacy_event(number, f"link {number} is down"))
            await asyncio.sleep(0.05)
    calls = [json.loads(line)["events"] for line in written.read_text().splitlines()]
    assert 1 < len(calls) < 10
    assert [event["at"] for events in calls for event in events] == [*range(20)]


async def test_events_of_failed_hook_call_are_sent_with_next_call(tmp_path: Path) -> None:
    written = tmp_path / "written"
    failing = f"[ -e {written} ] && exec cat >> {written}; touch {written}; exit 1"
    async with hooked([Hook(command=("sh", "-c", failing), wait=0)], "db", ignore_event) as add_event:
        add_event(LOST)
        while not written.exists():  # noqa: ASYNC110 - a file has no event to wait for
            await asyncio.sleep(0.02)
        add_event(JOINED)
    assert len(json.loads(written.read_text())["events"]) == 2


def test_hook_payload_limits_number_of_events() -> None:
    document = json.loads(message("db", [JOINED] * (MAX_EVENTS + 7) + [LOST]))
    assert (len(document["events"]), document["left_out"], document["events"][-1]["node"]) == (MAX_EVENTS, 8, "node3")


def test_payload_has_events_and_text_without_control_characters() -> None:
    hostile = legacy_event(0.0, "\x1b[2Jnode4 joined", Severity.INFO)
    body = message("db", (LOST, hostile))
    assert b"\x1b" not in body
    document = json.loads(body)
    assert [event["node"] for event in document["events"]] == ["node3", None]
    assert "node3 vanished (no leave message, 2 members, quorum)" in document["text"]


async def test_pending_events_are_delivered_on_exit(tmp_path: Path) -> None:
    written = tmp_path / "written"
    hook = Hook(command=("sh", "-c", f"cat >> {written}"))
    async with hooked([hook], "db", ignore_event) as add_event:
        add_event(LOST)
        add_event(JOINED)
    assert len(json.loads(written.read_text())["events"]) == 2


async def test_each_failing_hook_is_reported_once() -> None:
    notes: list[Event] = []
    hooks = [Hook(command=("false",), wait=0, interval=0), Hook(command=("/no/such",), wait=0)]
    async with hooked(hooks, "db", notes.append) as add_event:
        add_event(LOST)
    texts = [event.text for event in notes if isinstance(event, Note)]
    assert len(texts) == 2
    assert any("/no/such" in text for text in texts)
    assert any("false" in text and "status 1" in text for text in texts)


async def test_timeout_kills_command_and_its_children(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.monitor.events.hooks.MAX_SECONDS", 0.3)
    late = tmp_path / "late"
    with pytest.raises(WorkError, match=r"0\.3 s"):
        await call(Hook(command=("sh", "-c", f"(sleep 1; touch {late}) & wait")), b"{}")
    assert not late.exists()


@contextmanager
def webhook(status: int) -> Iterator[tuple[str, list[bytes]]]:
    """Run a server that responds with `status`. Yield its URL and the request bodies that it receives."""
    bodies: list[bytes] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

        def log_message(self, *args: object) -> None:
            pass

    server = HTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}/secret", bodies
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


async def test_webhook_receives_json_body() -> None:
    with webhook(204) as (url, bodies):
        await call(Hook(url=url), b"{}")
    assert bodies == [b"{}"]


@pytest.mark.parametrize("status", [302, 404, 500])
async def test_webhook_error_shows_host_but_not_secret_path(status: int) -> None:
    with (
        webhook(status) as (url, bodies),
        pytest.raises(WorkError, match=rf"127\.0\.0\.1 .*{status}") as error,
    ):
        await call(Hook(url=url), b"{}")
    assert "secret" not in str(error.value)
    assert len(bodies) == 1


@pytest.mark.parametrize(
    ("hook", "is_called"),
    [
        (Hook(), False),
        (Hook(severity=Severity.ERROR), False),
        (Hook(events=("*node2*",)), False),
        (Hook(events=("diagnosis: *node3*", "*node2*")), False),
        (Hook(events=("diagnosis: *",)), True),
        (Hook(kinds=(EventKind.DIAGNOSED,)), True),
        (Hook(kinds=(EventKind.DIAGNOSED,), events=("*node2*",)), True),
    ],
)
def test_diagnosis_reaches_only_hooks_that_name_it(hook: Hook, is_called: bool) -> None:
    fields = EventFields(code="daemon-stopped", title="corosync is stopped on node2.")
    assert hook.matches(RingEvent(0.0, EventKind.DIAGNOSED, Severity.ERROR, "node2", fields)) == is_called


def test_hook_without_filters_gets_every_kind_but_diagnosed() -> None:
    for kind in set(EventKind) - HISTORY_ONLY:
        is_default = kind is not EventKind.DIAGNOSED
        assert Hook().matches(RingEvent(0.0, kind, Severity.ERROR, "node2", EventFields())) == is_default


async def test_bug_in_a_call_does_not_keep_later_events_from_the_hook(monkeypatch, survived_bugs) -> None:
    send = AsyncMock(side_effect=[KeyError(), None])
    monkeypatch.setattr("corotui.monitor.events.hooks.call", send)
    async with hooked([Hook(("page",), wait=0, interval=0)], "db", ignore_event) as add_event:
        add_event(LOST)
        async for _ in attempts(30, 0.01):
            if send.called:
                break
        add_event(JOINED)
    assert send.call_count == 2
    assert isinstance(survived_bugs.pop(), KeyError)
