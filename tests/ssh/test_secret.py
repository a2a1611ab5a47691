"""Passwords are wiped from memory after use, and never reach a core dump."""

import ctypes
import os
import secrets
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.ssh.prompts import CachedPrompts, Secret
from tests.support.ssh.scripted_operator import Operator, text
from tests.support.terminal import Terminal, terminal

SUDO = """#!/bin/sh
# a fake sudo that prompts for a password: sudo -kS -p PROMPT -- COMMAND
printf %s "$3" >&2
IFS= read -r password
shift 4
[ "${#password}" = 1000 ] || exit 1
exec "$@"
"""
"""The script checks only the password's length. A short password could be overwritten in memory by chance."""

USE = """
import asyncio, os, sys
from pathlib import Path
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.cluster.model import Cluster, Node
from corotui.ssh.connections import Connections

os.geteuid = lambda: 1000

async def main():
    nodes = (Node("node1", "localhost", local=True),)
    async with Connections(
        Cluster("db", nodes), known_hosts=Path("none"), prompter=TerminalPrompter(Output(json=False))
    ) as connections:
        shell = await connections.shell("node1")
        for _ in range(2):
            assert (await shell.run("echo began", privileged=True)).text == "began\\n"
        print("in use", flush=True)
        await asyncio.to_thread(sys.stdin.readline)
    print("closed", flush=True)
    await asyncio.to_thread(sys.stdin.readline)

asyncio.run(main())
"""


@given(st.text())
def test_secret_returns_its_text_and_hides_it_in_repr(typed: str) -> None:
    secret = Secret.from_text(typed)
    expected = typed.encode("utf-8", "replace")
    assert secret.text().encode() == expected
    with secret.line() as line:
        assert line == expected + b"\n"
    assert not any(line)
    assert bool(secret) == bool(typed)
    assert repr(secret) == str(secret) == f"{secret}" == "Secret(…)"


@given(st.binary())
def test_invalid_utf8_is_decoded_without_an_error(typed: bytes) -> None:
    assert len(Secret(bytearray(typed)).text()) <= len(typed)


def test_wipe_overwrites_the_buffer_in_place() -> None:
    data = bytearray(b"geheim")
    buffer = (ctypes.c_char * len(data)).from_buffer(data)
    secret = Secret(data)
    secret.wipe()
    assert buffer.raw == bytes(6)
    assert not secret
    assert secret.text() == ""
    secret.wipe()


def test_secret_is_wiped_when_its_last_reference_is_dropped() -> None:
    data = bytearray(b"geheim")
    secret = Secret(data)
    del secret
    assert data == bytes(6)


async def test_closing_prompt_cache_wipes_all_passwords() -> None:
    operator = Operator(passwords=["a"], passphrases=["b"], sudo_passwords=["c", "new"])
    prompts = CachedPrompts(operator)
    answers = [
        await prompts.password("n1", ("eva", "n1"), "Password"),
        await prompts.passphrase("id"),
        await prompts.sudo_password("n1", "eva", wrong=None),
    ]
    assert list(map(text, answers)) == ["a", "b", "c"]
    prompts.close()
    assert list(map(text, answers)) == ["", "", ""]
    assert text(await prompts.sudo_password("n1", "eva", wrong=None)) == "new"


async def test_rejected_sudo_password_is_removed_from_the_cache() -> None:
    prompts = CachedPrompts(Operator(sudo_passwords=["wrong"]))
    wrong = await prompts.sudo_password("n1", "eva", wrong=None)
    assert wrong is not None
    prompts.sudo_refused("n2", "eva", wrong)
    assert await prompts.sudo_password("n1", "eva", wrong=None) is wrong
    prompts.sudo_refused("n1", "eva", wrong)
    assert await prompts.sudo_password("n1", "eva", wrong=None, may_prompt=False) is None


def count_copies(pid: int, secret: str) -> Counter[str]:
    """Count the copies of each part of the secret in a process's memory, as bytes or as a wide Python string."""
    parts = [secret[start : start + 40] for start in range(0, len(secret), 100)]
    found: Counter[str] = Counter()
    with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            span, rights, *_ = line.split()
            start, end = span.split("-")
            if not rights.startswith("rw"):
                continue
            memory.seek(int(start, 16))
            try:
                data = memory.read(int(end, 16) - int(start, 16))
            except OSError:  # unmapped in the meantime
                continue
            for part in parts:
                found[part] += sum(data.count(part.encode(form)) for form in ("ascii", "utf-16-le", "utf-32-le"))
    return +found


@pytest.mark.root(reason="only root may read the memory of a process that is not dumpable")
def test_cli_password_is_not_left_in_memory(tmp_path: Path) -> None:
    """Follows the password from the terminal to sudo's input, and until the connections are closed."""
    sudo = tmp_path / "sudo"
    sudo.write_text(SUDO)
    sudo.chmod(0o755)
    password = secrets.token_hex(500)
    path = f"{tmp_path}:{os.environ['PATH']}"
    with terminal(program=("-c", USE), PATH=path, LOGNAME="eva") as session:
        wait_for_output(session, b"sudo password for")
        session.press(password, "Enter")
        wait_for_output(session, b"in use")
        assert password.encode() not in session.output
        assert set(count_copies(session.process.pid, password).values()) == {1}  # only the buffer of the Secret
        session.press("Enter")
        wait_for_output(session, b"closed")
        assert not count_copies(session.process.pid, password)


def wait_for_output(session: Terminal, output: bytes) -> None:
    """Wait until these bytes appear in the terminal's output."""
    assert session.read(lambda: output in session.output), session.output


STATE = """
import ctypes, resource, sys
import corotui.__main__ as program
hard = resource.getrlimit(resource.RLIMIT_CORE)[1]
resource.setrlimit(resource.RLIMIT_CORE, (hard, hard))
sys.argv = ["corotui", "--help"]  # --version does nothing else
try:
    program.main()
except SystemExit:
    pass
print("state", resource.getrlimit(resource.RLIMIT_CORE)[0], ctypes.CDLL(None).prctl(3, 0, 0, 0, 0), flush=True)
"""


def test_cli_disables_core_dumps_at_startup() -> None:
    done = subprocess.run([sys.executable, "-c", STATE], capture_output=True, text=True, check=True, timeout=60)
    assert done.stdout.splitlines()[-1] == "state 0 0"


def test_abort_leaves_no_core_file(tmp_path: Path) -> None:
    script = STATE + "import os; os.abort()"
    process = subprocess.Popen([sys.executable, "-c", script], cwd=tmp_path, stdout=subprocess.DEVNULL)
    _, status = os.waitpid(process.pid, 0)
    assert os.WTERMSIG(status) == signal.SIGABRT
    assert not os.WCOREDUMP(status)
    assert list(tmp_path.iterdir()) == []
