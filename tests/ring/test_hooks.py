"""Hooks: which changes they are called for, when, and what becomes of calls that fail."""

from __future__ import annotations

import asyncio
import json
import os
import textwrap
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from corotui.cli.definitions.monitor import HOOKS_EXAMPLE
from corotui.cluster.events import Event, Note, ignore_event
from corotui.cluster.finding import Severity
from corotui.errors import FileError, UntrustedFileError, WorkError
from corotui.ring.history.legacy import legacy_event
from corotui.ring.hooks import MAX_EVENTS, Hook, call, hooked, message, read_hooks

LOST = legacy_event(0.0, "node3 vanished", Severity.WARNING, "node3", "no leave message, 2 members, quorum")
JOINED = legacy_event(9.0, "node3 joined", Severity.INFO, "node3")


def file_of(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "hooks.toml"
    path.write_text(text)
    path.chmod(0o600)
    return path


def test_the_example_of_the_help_is_a_file_of_hooks(tmp_path: Path) -> None:
    example = textwrap.dedent(HOOKS_EXAMPLE)
    page, chat = read_hooks(file_of(tmp_path, example))
    assert page.command[0] == "/usr/local/bin/page"
    assert page.wants(LOST)
    assert not page.wants(JOINED)
    assert chat.wants(LOST)
    assert not chat.wants(JOINED)
    assert (chat.wait, chat.interval) == (page.wait, page.interval) == (5, 60)


@pytest.mark.parametrize(
    ("text", "what"),
    [
        ("[[hook]]\n", "either a command or a url"),
        ('[[hook]]\ncommand = "page"\n', "a list of strings"),
        ('[[hook]]\nurl = "file:///etc/passwd"\n', "https://"),
        ('[[hook]]\ncommand = ["page"]\nevery = 5\n', "no such key"),
        ('[[hook]]\ncommand = ["page"]\nwait = -1\n', "seconds"),
        ('[[hook]]\ncommand = ["page"]\nseverity = "ok"\n', "info, warning or error"),
        ('[[hook]]\ncommand = ["page"]\nkinds = ["node-lots"]\n', '"node-lots".*"node-lost"'),
        ('[[hook]]\ncommand = ["page"]\nkinds = ["operation"]\n', "hook 1: kinds"),
        ('[[hook]]\ncommand = ["page"]\nkinds = []\n', "hook 1: kinds"),
        ('[[hook]]\ncommand =\xa0["page"]\n', "no-break space"),
        pytest.param("hook = " + "[" * 4000 + "]" * 4000, "nested", id="deep"),
        ("hook = [5]\n", r"\[\[hook\]\]"),
        ("hook = 5\n", r"\[\[hook\]\]"),
        ("[[hook]\n", "not TOML"),
    ],
)
def test_a_file_that_is_wrong_is_refused(tmp_path: Path, text: str, what: str) -> None:
    with pytest.raises(FileError, match=what):
        read_hooks(file_of(tmp_path, text))


def test_file_with_byte_order_mark_and_kinds_is_read(tmp_path: Path) -> None:
    (hook,) = read_hooks(file_of(tmp_path, '\ufeff[[hook]]\ncommand = ["page"]\nkinds = ["node-lost"]\n'))
    assert hook.wants(LOST)
    assert not hook.wants(JOINED)


def test_huge_file_is_refused_without_reading_it(tmp_path: Path) -> None:
    path = file_of(tmp_path, "")
    os.truncate(path, 1 << 40)  # sparse; reading it would exhaust the memory
    with pytest.raises(FileError) as error:
        read_hooks(path)
    assert error.value.exit_code == 2


def test_endless_file_is_a_usage_error(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "hooks.toml", 0o600)
    with pytest.raises(FileError) as error:
        read_hooks(tmp_path / "hooks.toml")
    assert error.value.exit_code == 2


def test_a_file_that_others_can_write_is_refused(tmp_path: Path) -> None:
    path = file_of(tmp_path, '[[hook]]\ncommand = ["page"]\n')
    path.chmod(0o666)
    with pytest.raises(UntrustedFileError):
        read_hooks(path)


async def test_changes_that_come_together_are_one_call_and_none_is_missed(tmp_path: Path) -> None:
    written = tmp_path / "written"
    hook = Hook(command=("sh", "-c", f"cat >> {written}; echo >> {written}"), wait=0.3, interval=0.3)
    async with hooked([hook], "db", ignore_event) as take:
        for number in range(20):
            take(legacy_event(number, f"link {number} is down"))
            await asyncio.sleep(0.05)
    calls = [json.loads(line)["events"] for line in written.read_text().splitlines()]
    assert 1 < len(calls) < 10
    assert [event["at"] for events in calls for event in events] == [*range(20)]


async def test_a_failed_call_leaves_its_changes_for_the_next(tmp_path: Path) -> None:
    written = tmp_path / "written"
    failing = f"[ -e {written} ] && exec cat >> {written}; touch {written}; exit 1"
    async with hooked([Hook(command=("sh", "-c", failing), wait=0)], "db", ignore_event) as take:
        take(LOST)
        while not written.exists():  # noqa: ASYNC110 - the disk tells nobody
            await asyncio.sleep(0.02)
        take(JOINED)
    assert len(json.loads(written.read_text())["events"]) == 2


def test_a_call_has_a_bound() -> None:
    document = json.loads(message("db", [JOINED] * (MAX_EVENTS + 7) + [LOST]))
    assert (len(document["events"]), document["left_out"], document["events"][-1]["node"]) == (MAX_EVENTS, 8, "node3")


def test_the_message_is_for_programs_and_for_people() -> None:
    hostile = legacy_event(0.0, "\x1b[2Jnode4 joined", Severity.INFO)
    body = message("db", (LOST, hostile))
    assert b"\x1b" not in body
    document = json.loads(body)
    assert [event["node"] for event in document["events"]] == ["node3", None]
    assert "node3 vanished (no leave message, 2 members, quorum)" in document["text"]


async def test_a_command_gets_the_changes_when_the_watch_ends(tmp_path: Path) -> None:
    written = tmp_path / "written"
    hook = Hook(command=("sh", "-c", f"cat >> {written}"))
    async with hooked([hook], "db", ignore_event) as take:
        take(LOST)
        take(JOINED)
    assert len(json.loads(written.read_text())["events"]) == 2


async def test_a_hook_that_fails_is_said_once_and_holds_nothing_up() -> None:
    said: list[Event] = []
    hooks = [Hook(command=("false",), wait=0, interval=0), Hook(command=("/no/such",), wait=0)]
    async with hooked(hooks, "db", said.append) as take:
        take(LOST)
    texts = sorted(event.text for event in said if isinstance(event, Note))
    assert len(texts) == 2
    assert "/no/such cannot be run" in texts[0]
    assert "false returned 1" in texts[1]


async def test_a_command_that_does_not_end_is_killed_with_its_children(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("corotui.ring.hooks.MAX_SECONDS", 0.3)
    late = tmp_path / "late"
    with pytest.raises(WorkError, match="did not end"):
        await call(Hook(command=("sh", "-c", f"(sleep 1; touch {late}) & wait")), b"{}")
    assert not late.exists()


@contextmanager
def webhook(status: int) -> Iterator[tuple[str, list[bytes]]]:
    """A server that gives this answer; yields its URL and the bodies that came."""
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


async def test_a_webhook_gets_json() -> None:
    with webhook(204) as (url, bodies):
        await call(Hook(url=url), b"{}")
    assert bodies == [b"{}"]


@pytest.mark.parametrize("status", [302, 404, 500])
async def test_a_webhook_that_refuses_is_named_without_its_secret(status: int) -> None:
    with (
        webhook(status) as (url, bodies),
        pytest.raises(WorkError, match=f"127.0.0.1 did not take it: {status}") as error,
    ):
        await call(Hook(url=url), b"{}")
    assert "secret" not in str(error.value)
    assert len(bodies) == 1
