"""Run corotui commands against practice nodes, and read their JSON output and the state of the nodes."""

import json
import os
import pty
import re
import select
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, NoReturn

from corotui.__main__ import main as command_line
from corotui.cli.definitions import COMMANDS
from corotui.logs.messages.dictionary import load_messages
from corotui.practice import PracticeCluster
from tests.support.described_documents import assert_described
from tests.support.nodes.ring_setup import START, conf_text, inside, wait_for_members

WIPE = """
systemctl stop corosync || true
while mountpoint -q /etc/corosync; do umount /etc/corosync; done
rm -rf /etc/corosync/* /var/lib/corosync/* /var/log/corosync/* /var/lib/corotui-changes /run/corotui/pve-attempt
systemctl reset-failed corosync 2>/dev/null || true
"""
SAVED_STATE = "/var/tmp/ring.tar"
FINGERPRINT = """
find /etc -xdev -type f -exec sha256sum {} + | sort
find /etc/corosync /var/lib/corosync | sort
systemctl is-active corosync || true
systemctl is-enabled corosync 2>/dev/null || true
"""


def on_all(practice: PracticeCluster, script: str) -> dict[str, str]:
    """Run a script on all nodes simultaneously and return its output by node name."""
    names = [node.name for node in practice.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(lambda name: inside(practice, name, script), names), strict=True))


def wipe(practice: PracticeCluster) -> None:
    """Stop and disable corosync and remove its files. The package stays installed."""
    on_all(practice, f"{WIPE}! systemctl -q is-enabled corosync || systemctl disable corosync")


def fingerprint(practice: PracticeCluster) -> dict[str, str]:
    """Return the files and the service state of each node. A refused change must not alter them."""
    return on_all(practice, FINGERPRINT)


def without_ringids(state: dict[str, str]) -> dict[str, str]:
    """Return a fingerprint without the files that corosync creates in its state directory."""
    return {
        name: "\n".join(line for line in text.splitlines() if "/var/lib/corosync/" not in line)
        for name, text in state.items()
    }


def directory(practice: PracticeCluster, where: Path) -> Path:
    """Create a separate cluster directory without corosync.conf and without history."""
    shutil.copytree(
        practice.directory, where, ignore=shutil.ignore_patterns("state.db*", "generations", "corosync.conf")
    )
    return where


def configured(practice: PracticeCluster, where: Path) -> Path:
    """Wipe the nodes and create a cluster directory. Its short token timeout lets the cluster form quickly."""
    wipe(practice)
    made = directory(practice, where)
    (made / "corosync.conf").write_text(conf_text(practice))
    return made


def corotui(*words: str | Path, stdin: str = "", timeout: float = 240) -> subprocess.CompletedProcess[str]:
    """Run a command without a terminal. It runs in a fork of this process, which saves the time for imports."""
    line = ["corotui", *map(str, words)]
    import_commands()
    with TemporaryFile() as stdin_file, TemporaryFile() as out, TemporaryFile() as err:
        stdin_file.write(stdin.encode())
        stdin_file.seek(0)
        child = os.fork()
        if child == 0:
            run_in_child(line, stdin_file.fileno(), out.fileno(), err.fileno())
        code = _wait_or_kill(child, timeout)
        outputs = []
        for stream in (out, err):
            stream.seek(0)
            outputs.append(stream.read().decode())
    done = subprocess.CompletedProcess(line, code, *outputs)
    if code == -signal.SIGKILL:
        raise subprocess.TimeoutExpired(line, timeout, *outputs)
    if "--json" in words:
        for document in done.stdout.splitlines():
            assert_described(str(words[0]), json.loads(document))
    return done


def _wait_or_kill(child: int, timeout: float) -> int:
    """Return the exit code of a child process. This polls, because portable builds of Python lack `os.pidfd_open`."""
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        ended, status = os.waitpid(child, os.WNOHANG)
        if ended:
            return os.waitstatus_to_exitcode(status)
        time.sleep(0.02)
    os.kill(child, signal.SIGKILL)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


@cache
def import_commands() -> None:
    """Import the implementations of all commands, once per process."""
    for command in COMMANDS.values():
        command.load()
    changes = (f"changes.{name}" for name in ("members", "rollout", "qdevice", "fixes", "recovery"))
    for group in ("edit", "ring", "setup.nodes", "setup.builds", "diagnosis.doctor", *changes):
        import_module(f"corotui.workflow.{group}")
    import_module("corotui.ssh.connect")  # importing asyncssh takes a third of a command's CPU time
    load_messages()


def run_in_child(line: list[str], *streams: int) -> NoReturn:
    """Run a command line as `python -m corotui` does, then exit this process."""
    code = 70  # EX_SOFTWARE: an exception escaped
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
    """Return a cluster directory whose corosync.conf is running on all nodes.

    The first call runs `apply`. Later calls restore a copy of its result, both on the nodes and in the directory.
    """
    saved = practice.directory.with_name("rolled-out")
    if not saved.exists():
        made = configured(practice, where)
        done = corotui("apply", made, "--yes")
        assert done.returncode == 0, done.stderr
        on_all(practice, f"tar -cf {SAVED_STATE} -C / etc/corosync var/lib/corosync")
        shutil.copytree(made, saved)
        return made
    on_all(practice, f"{WIPE}tar -xf {SAVED_STATE} -C /")
    on_all(practice, START)
    shutil.copytree(saved, where)
    wait_for_members(practice, {node.name: len(practice.nodes) for node in practice.nodes})
    return where


def documents(done: subprocess.CompletedProcess[str]) -> list[dict[str, Any]]:
    """Return all JSON documents on stdout."""
    return [json.loads(line) for line in done.stdout.splitlines()]


def document(done: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    """Return the last JSON document on stdout."""
    found = json.loads(done.stdout.strip().splitlines()[-1])
    assert isinstance(found, dict)
    return found


def printed_plan(done: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    """Return the first plan in the JSON output of a command."""
    plans = [found for found in documents(done) if "refusals" in found]
    assert plans, done.stdout + done.stderr
    return plans[0]


def printed_error(done: subprocess.CompletedProcess[str]) -> dict[str, Any]:
    """Return the last error in the JSON output of a command."""
    errors = [found for found in documents(done) if "error" in found and "event" not in found]
    assert errors, done.stdout + done.stderr
    return errors[-1]


def plan_of(path: Path | str, *options: str) -> dict[str, Any]:
    """Return the JSON output of `corotui plan`."""
    return printed_plan(corotui("plan", path, *options, "--json"))


def refusal_codes(*words: str | Path) -> list[str]:
    """Return the codes of the refusals that a dry run of a command reports."""
    plan = printed_plan(corotui(*words, "--dry-run", "--json"))
    return [refusal["code"] for refusal in plan["refusals"]]


def assert_plan_keeps_quorum(plan: dict[str, Any], present: int, total: int) -> None:
    """Assert that a plan predicts quorum throughout, with `present` of `total` votes at the lowest point."""
    quorum = plan["impact"]["quorum"]
    assert quorum["effect"] == "kept", quorum
    assert (quorum["votes"]["present"], quorum["votes"]["total"]) == (present, total), quorum


def assert_nothing_to_apply(path: Path, *options: str) -> None:
    """Assert that `apply` has nothing to change and finds the cluster healthy."""
    done = corotui("apply", path, "--yes", "--json", *options)
    assert done.returncode == 0, done.stderr
    assert document(done)["result"] == "nothing"


def assert_rolled_back(done: subprocess.CompletedProcess[str]) -> None:
    """Assert from JSON output that all nodes were rolled back and form a quorate cluster of three again."""
    outcome = document(done)
    assert outcome["result"] == "undone", done.stderr
    assert outcome["ring"]["quorate"], done.stderr
    assert len(outcome["ring"]["members"]) == 3, done.stderr


def numbers_in(text: str) -> set[int]:
    """Return the integers in a message, except those that are part of a name such as node1."""
    return {int(number) for number in re.findall(r"\b\d+\b", text)}


def healthy(path: Path) -> dict[str, Any]:
    """Assert that the cluster is healthy and return its status."""
    done = corotui("status", path, "--json")
    status = document(done)
    assert done.returncode == 0, done.stdout + done.stderr
    assert status["healthy"]
    return status


def wait_until_healthy(path: Path | str, *, limit: float = 180.0) -> None:
    """Wait until `status` reports no problem."""
    deadline = time.monotonic() + limit
    while (done := corotui("status", path)).returncode != 0:
        assert time.monotonic() < deadline, done.stdout + done.stderr
        time.sleep(1)


def interrupt(
    path: Path, when: Callable[[dict[str, Any]], bool], number: signal.Signals, words: Sequence[str] = ()
) -> tuple[int, list[dict[str, Any]]]:
    """Run `apply --yes --json` and send it a signal at the first event that satisfies `when`.

    Return the exit code and the events. `words` selects another command with its arguments.
    """
    return disturb(path, when, lambda process: process.send_signal(number), words)


def hinder(
    path: Path, when: Callable[[dict[str, Any]], bool], operation: Callable[[], object], *options: str
) -> tuple[int, list[dict[str, Any]]]:
    """Like `interrupt`, but suspend the process at that event and call `operation` instead of sending a signal."""

    def hold(process: subprocess.Popen[str]) -> None:
        process.send_signal(signal.SIGSTOP)
        try:
            operation()
        finally:
            process.send_signal(signal.SIGCONT)

    return disturb(path, when, hold, ("apply", str(path), *options))


def disturb(
    path: Path,
    when: Callable[[dict[str, Any]], bool],
    operation: Callable[[subprocess.Popen[str]], object],
    words: Sequence[str] = (),
) -> tuple[int, list[dict[str, Any]]]:
    """Like `interrupt`, but call `operation` with the process."""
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
    assert sent, f"the expected event did not occur; last events: {events[-3:]}"
    return code, events


def step(name: str, state: str, node: str | None = None) -> Callable[[dict[str, Any]], bool]:
    """Return a predicate for the event in which a step reaches a state, optionally on a given node."""

    def matches(event: dict[str, Any]) -> bool:
        return (
            event.get("event") == "step-changed"
            and event["step"] == name
            and event["state"] == state
            and (node is None or event["node"] == node)
        )

    return matches


PASSWORD_PROMPT = re.compile(r"password[^\r\n]*: (?![^\r\n])", re.IGNORECASE)
"""A line that mentions a password and ends with a colon and a space."""


def at_terminal(argv: list[str], answers: Mapping[str | re.Pattern[str], str]) -> str:
    """Run a command on a pseudo-terminal and return its output. `answers` maps prompts to the replies to type."""
    output = ""
    answered = 0
    with _terminal(argv) as terminal:
        while piece := _read(terminal):
            output += piece
            for prompt, answer in answers.items():
                pattern = re.escape(prompt) if isinstance(prompt, str) else prompt
                if re.search(pattern, output[answered:]):
                    answered = len(output)
                    os.write(terminal, answer.encode() + b"\n")
    return output


def leave_terminal(argv: list[str], when: str) -> None:
    """Close the terminal as soon as the command prints `when`, and wait for the process to exit."""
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
    """Return the next output, or "" at the end. Fail the test after two minutes without output."""
    ready, _, _ = select.select([terminal], [], [], 120.0)
    assert ready, "there was no output for two minutes"
    try:
        return os.read(terminal, 4096).decode(errors="replace")
    except OSError:
        return ""


def device_algorithm(node_count: int) -> tuple[str, ...]:
    """Return the options without which `qdevice add` is refused for this number of nodes."""
    return ("--algorithm", "lms") if node_count % 2 else ()
