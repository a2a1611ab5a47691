"""What the tests of plan, apply, recover and restore do to nodes and ask of them."""

from __future__ import annotations

import json
import os
import pty
import select
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, NoReturn

from corotui.__main__ import main as command_line
from corotui.cli.definitions import COMMANDS
from corotui.messages.dictionary import load_messages
from corotui.practice import PracticeCluster
from tests.support.described_documents import assert_described
from tests.support.nodes.ring_setup import START, conf_text, inside, wait_for_members

WIPE = """
systemctl stop corosync || true
while mountpoint -q /etc/corosync; do umount /etc/corosync; done
rm -rf /etc/corosync/* /var/lib/corosync/* /var/log/corosync/*
systemctl reset-failed corosync 2>/dev/null || true
"""
KEPT = "/var/tmp/ring.tar"
FINGERPRINT = """
find /etc -xdev -type f -exec sha256sum {} + | sort
find /etc/corosync /var/lib/corosync | sort
systemctl is-active corosync || true
systemctl is-enabled corosync 2>/dev/null || true
"""


def on_all(practice: PracticeCluster, script: str) -> dict[str, str]:
    """The output of a script on each node, all at once."""
    names = [node.name for node in practice.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(lambda name: inside(practice, name, script), names), strict=True))


def wipe(practice: PracticeCluster) -> None:
    """corosync's package is there, nothing is configured, nothing runs."""
    on_all(practice, f"{WIPE}! systemctl -q is-enabled corosync || systemctl disable corosync")


def fingerprint(practice: PracticeCluster) -> dict[str, str]:
    """All that a refused change must leave as it is."""
    return on_all(practice, FINGERPRINT)


def without_ringids(state: dict[str, str]) -> dict[str, str]:
    """The same without what a corosync that started leaves in its state directory."""
    return {
        name: "\n".join(line for line in text.splitlines() if "/var/lib/corosync/" not in line)
        for name, text in state.items()
    }


def directory(practice: PracticeCluster, where: Path) -> Path:
    """A cluster directory of its own, with no corosync.conf and no history."""
    shutil.copytree(
        practice.directory, where, ignore=shutil.ignore_patterns("state.db*", "generations", "corosync.conf")
    )
    return where


def configured(practice: PracticeCluster, where: Path) -> Path:
    """Wiped nodes, and a directory with a corosync.conf whose short token makes rings form fast."""
    wipe(practice)
    made = directory(practice, where)
    (made / "corosync.conf").write_text(conf_text(practice))
    return made


def corotui(*words: str | Path, stdin: str = "", timeout: float = 240) -> subprocess.CompletedProcess[str]:
    """Runs the command line without a terminal, in a copy of this process: it need not import everything again."""
    line = ["corotui", *map(str, words)]
    import_commands()
    with TemporaryFile() as given, TemporaryFile() as out, TemporaryFile() as err:
        given.write(stdin.encode())
        given.seek(0)
        child = os.fork()
        if child == 0:
            become_command_line(line, given.fileno(), out.fileno(), err.fileno())
        ended = os.pidfd_open(child)
        try:
            if not select.select([ended], [], [], timeout)[0]:
                os.kill(child, signal.SIGKILL)
        finally:
            os.close(ended)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        said = []
        for stream in (out, err):
            stream.seek(0)
            said.append(stream.read().decode())
    done = subprocess.CompletedProcess(line, code, *said)
    if code == -signal.SIGKILL:
        raise subprocess.TimeoutExpired(line, timeout, *said)
    if "--json" in words:
        for document in done.stdout.splitlines():
            assert_described(str(words[0]), json.loads(document))
    return done


@cache
def import_commands() -> None:
    """Import the implementations of all commands, once per process."""
    for command in COMMANDS.values():
        command.load()
    for group in ("edit", "nodes", "builds", "members", "rollout", "qdevice", "ring", "doctor", "fixes", "recovery"):
        import_module(f"corotui.workflow.{group}")
    import_module("corotui.ssh.connect")  # asyncssh: a third of the CPU of a verb
    load_messages()


def become_command_line(line: list[str], *streams: int) -> NoReturn:
    """Runs a command line as `python -m corotui` does, and ends this process."""
    code = 70  # of a defect in here
    try:
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        sys.stdin, sys.stdout, sys.stderr = (os.fdopen(number, mode) for number, mode in enumerate("rww"))
        signal.signal(signal.SIGINT, signal.default_int_handler)
        sys.argv = line
        try:
            code = command_line()
        except SystemExit as end:
            code = end.code if isinstance(end.code, int) else int(end.code is not None)
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(code)


def rolled_out(practice: PracticeCluster, where: Path) -> Path:
    """A directory whose corosync.conf runs on the nodes as one ring.

    `apply` makes the first one. Later ones get what that has left, on the nodes and in its directory.
    """
    kept = practice.directory.with_name("rolled-out")
    if not kept.exists():
        made = configured(practice, where)
        done = corotui("apply", made, "--yes")
        assert done.returncode == 0, done.stderr
        on_all(practice, f"tar -cf {KEPT} -C / etc/corosync var/lib/corosync")
        shutil.copytree(made, kept)
        return made
    on_all(practice, f"{WIPE}tar -xf {KEPT} -C /")
    on_all(practice, START)
    shutil.copytree(kept, where)
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes})
    return where


def document(done: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    """The last JSON line on stdout."""
    found = json.loads(done.stdout.strip().splitlines()[-1])
    assert isinstance(found, dict)
    return found


def healthy(path: Path) -> dict[str, Any]:
    """The ring's status, which has to be a healthy one."""
    done = corotui("status", path, "--json")
    status = document(done)
    assert done.returncode == 0, done.stdout + done.stderr
    assert status["healthy"]
    return status


def wait_until_healthy(path: Path | str, *, limit: float = 180.0) -> None:
    """Until `status` finds nothing wrong with the ring."""
    deadline = time.monotonic() + limit
    while (done := corotui("status", path)).returncode != 0:
        assert time.monotonic() < deadline, done.stdout + done.stderr
        time.sleep(1)


def interrupt(
    path: Path, when: Callable[[dict[str, Any]], bool], number: signal.Signals, words: Sequence[str] = ()
) -> tuple[int, list[dict[str, Any]]]:
    """`apply --yes --json` that gets a signal at the first event for which `when` holds; its exit code and events.

    `words`: another verb with its arguments.
    """
    return _apply(path, when, lambda process: process.send_signal(number), words)


def hinder(
    path: Path, when: Callable[[dict[str, Any]], bool], operation: Callable[[], object], *options: str
) -> tuple[int, list[dict[str, Any]]]:
    """The same with an operation on the nodes instead of a signal; the process is stopped meanwhile."""

    def hold(process: subprocess.Popen[str]) -> None:
        process.send_signal(signal.SIGSTOP)
        try:
            operation()
        finally:
            process.send_signal(signal.SIGCONT)

    return _apply(path, when, hold, ("apply", str(path), *options))


def _apply(
    path: Path,
    when: Callable[[dict[str, Any]], bool],
    operation: Callable[[subprocess.Popen[str]], object],
    words: Sequence[str] = (),
) -> tuple[int, list[dict[str, Any]]]:
    with subprocess.Popen(
        [sys.executable, "-m", "corotui", *(words or ("apply", str(path))), "--yes", "--json"],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        stdin=subprocess.DEVNULL,
        text=True,
    ) as process:
        assert process.stdout is not None
        events: list[dict[str, Any]] = []
        sent = False
        for line in process.stdout:
            events.append(json.loads(line))
            if not sent and when(events[-1]):
                sent = True
                operation(process)
        code = process.wait(timeout=600)
    assert sent, f"the event never came; the last ones: {events[-3:]}"
    return code, events


def step(name: str, state: str, node: str | None = None) -> Callable[[dict[str, Any]], bool]:
    """Whether an event says that a step has come to a state (on a node)."""

    def holds(event: dict[str, Any]) -> bool:
        return (
            event.get("event") == "step-changed"
            and event["step"] == name
            and event["state"] == state
            and (node is None or event["node"] == node)
        )

    return holds


def at_terminal(argv: list[str], answers: dict[str, str]) -> str:
    """What the command line says on a terminal of its own, where each prompt gets its answer."""
    output = ""
    answered = 0
    with _terminal(argv) as terminal:
        while piece := _read(terminal):
            output += piece
            for prompt, answer in answers.items():
                if prompt in output[answered:]:
                    answered = len(output)
                    os.write(terminal, answer.encode() + b"\n")
    return output


def leave_terminal(argv: list[str], when: str) -> None:
    """Takes the terminal away as soon as the command line says `when`, and waits until the process has ended."""
    output = ""
    with _terminal(argv) as terminal:
        while when not in output:
            piece = _read(terminal)
            assert piece, output[-2000:]
            output += piece


@contextmanager
def _terminal(argv: list[str]) -> Iterator[int]:
    pid, terminal = pty.fork()
    if pid == 0:
        os.execv(sys.executable, [sys.executable, "-m", "corotui", *argv])
    try:
        yield terminal
    finally:
        os.close(terminal)
        os.waitpid(pid, 0)


def _read(terminal: int) -> str:
    """What comes next, "" at the end; the test fails where nothing comes for too long."""
    ready, _, _ = select.select([terminal], [], [], 120.0)
    assert ready, "there was no output for two minutes"
    try:
        return os.read(terminal, 4096).decode(errors="replace")
    except OSError:
        return ""
