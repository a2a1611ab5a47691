"""How a command starts, through any login shell and any sudo, and what is made of its output."""

from __future__ import annotations

import asyncio
import re
import shutil
import subprocess
import weakref
from collections.abc import AsyncIterator, Sequence
from itertools import pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from corotui.cluster.commands import command
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.ssh.commands import Command, CommandShell, Process, display_text, kill_command, split_lines, wrap
from corotui.ssh.prompts import CachedPrompts, NonInteractive, Secret, SudoAnswer
from tests.support.ssh.scripted_operator import Operator, text


class Machine(Process):
    """A process that says what a test gives, and keeps what is written to it. "BEGUN" and "PROMPT" are the sentinels.

    After each password it says the next of `answers`. It ends when all is said, unless it `hangs`.
    """

    def __init__(self, line: str, says: bytes, answers: Sequence[bytes], *, hangs: bool) -> None:
        super().__init__(None, "out", "err")
        token = re.findall(r"corotui-[0-9a-f]{16}", line)[0].encode()
        self._marks = {b"BEGUN": token + b"-begun 4711 4700\n", b"PROMPT": token + b"-password"}
        self._output = token + b"-begun\nout"
        self._answers = list(answers)
        self._hangs = hangs
        self._pieces: asyncio.Queue[bytes] = asyncio.Queue()
        self.written: list[bytes] = []
        self._say(says)

    def _say(self, said: bytes) -> None:
        for word, mark in self._marks.items():
            said = said.replace(word, mark)
        for piece in (said[:7], said[7:]):  # in any pieces
            if piece:
                self._pieces.put_nowait(piece)

    async def read(self, stream: str) -> bytes:
        if stream == self.stderr:
            return b"" if self._pieces.empty() and not self._hangs else await self._pieces.get()
        output, self._output = self._output, b""
        return output

    async def write(self, data: bytes | bytearray) -> None:
        self.written.append(bytes(data))
        if self._answers:
            self._say(self._answers.pop(0))

    async def write_eof(self) -> None: ...

    async def wait(self) -> int | None:
        return 0

    def close(self) -> None: ...


class Node(CommandShell):
    """A node whose login shell or sudo says so much before a command begins."""

    def __init__(
        self, says: bytes | None, *answers: bytes, hangs: bool = False, sudo: bool = True, ask: Operator | None = None
    ) -> None:
        self.prompts = CachedPrompts(ask or NonInteractive())
        super().__init__("node1", "eva", sudo=sudo, prompts=self.prompts, report=lambda _: None)
        self._says = says
        self._answers = answers
        self._hangs = hangs
        self.processes: list[Machine] = []

    async def _spawn(self, line: str) -> Machine:
        if self._says is None:
            await asyncio.Event().wait()
        assert self._says is not None
        self.processes.append(Machine(line, self._says, self._answers, hangs=self._hangs))
        return self.processes[-1]


async def test_what_comes_before_the_command_is_no_output() -> None:
    result = await Node(b"Welcome\nBEGUN" + b"warning").run("true", privileged=True)
    assert (result.stdout, result.stderr) == (b"out", b"warning")


@pytest.mark.parametrize(
    ("node", "words"),
    [
        (lambda: Node(None), "opens no session, and said: nothing"),
        (lambda: Node(b"Welcome\n", hangs=True, sudo=False), "ran no command, and said: Welcome"),
        (lambda: Node(b"One moment\n", hangs=True), "sudo did not run `sh` for eva, and said: One moment"),
        (lambda: Node(b"No shell.\n", sudo=False), "the login shell of eva ran no command, and said: No shell."),
        (lambda: Node(b"sudo: command not found\n"), "said: sudo: command not found"),
        (lambda: Node(b"Sorry, you may not execute 'sh -c" + b" x" * 900), "said: Sorry, you may not execute 'sh"),
        (lambda: Node(b"PROMPT"), "sudo asks for the password of eva, and none was given"),
    ],
)
async def test_a_command_that_does_not_begin(monkeypatch: pytest.MonkeyPatch, node: type[Node], words: str) -> None:
    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.1)
    with pytest.raises(NodeUnreachableError, match=re.escape(words)):
        await node().run("true", privileged=True)


async def test_the_operator_may_take_longer_than_a_start(monkeypatch: pytest.MonkeyPatch) -> None:
    class Slow(Operator):
        async def sudo_password(self, node: str, user: str, others: Sequence[str]) -> SudoAnswer | None:
            await asyncio.sleep(0.4)
            return await super().sudo_password(node, user, others)

    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.2)
    assert (await Node(b"PROMPT", b"BEGUN", ask=Slow(sudo_passwords=["one"])).run("true", privileged=True)).ok


async def test_a_password_that_sudo_took_is_that_of_the_node() -> None:
    operator = Operator(sudo_passwords=["one", "two"])
    node = Node(b"PROMPT", b"BEGUN" + b"PROMPT", ask=operator)
    for name in ("node1", "node2"):
        node.prompts.register_sudo(name, "eva")
    await node.run("true", privileged=True)
    assert node.processes[0].written == [b"one\n", b""], "a command that has begun gets no password"
    one = await node.prompts.sudo_password("node2", "eva", wrong=None)
    assert text(one) == "one"
    assert text(await node.prompts.sudo_password("node2", "eva", wrong=one)) == "two"
    assert operator.asked == [("sudo", "node1", "eva", "node2"), ("sudo", "node2", "eva")]


async def test_a_password_that_sudo_refused_last_is_not_tried_by_the_next_command() -> None:
    given_answers: list[weakref.ref[Secret]] = []

    class Remembered(Operator):
        async def sudo_password(self, node: str, user: str, others: Sequence[str]) -> SudoAnswer | None:
            answer = await super().sudo_password(node, user, others)
            assert answer is not None
            given_answers.append(weakref.ref(answer.password))
            return answer

    operator = Remembered(sudo_passwords=["one", "two", "three", "right"])
    node = Node(b"PROMPT", b"Sorry.\nPROMPT", b"Sorry.\nPROMPT", b"sudo: 3 incorrect password attempts\n", ask=operator)
    with pytest.raises(AuthenticationError, match="3 incorrect password attempts") as caught:
        await node.run("true", privileged=True)
    assert caught.value.__traceback__ is not None  # the error is kept; its frames keep no password
    assert [secret() for secret in given_answers] == [None] * 3
    assert await node.prompts.sudo_password("node1", "eva", wrong=None, may_prompt=False) is None
    assert text(await node.prompts.sudo_password("node1", "eva", wrong=None)) == "right"


def sent(run: Command, shell: str = "sh", stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    line = wrap(run, sudo=False)
    return subprocess.run([shell, "-c", line], input=stdin, capture_output=True, check=False)


@pytest.mark.parametrize("shell", [name for name in ("sh", "dash", "bash", "zsh", "fish") if shutil.which(name)])
@pytest.mark.parametrize("seconds", [None, 5.0])
async def test_any_login_shell_runs_it(shell: str, seconds: float | None) -> None:
    run = Command("echo 'out  put'; cat; exit 3", False, seconds)
    done = sent(run, shell, b"input")
    assert done.returncode == 3
    assert done.stdout == run.begun + b"\nout  put\ninput"
    assert re.fullmatch(re.escape(run.begun) + rb" \d+ \d+\n", done.stderr)


async def test_merged_output_keeps_its_order() -> None:
    run = Command("echo a >&2; echo b; echo c >&2", False, merge_stderr=True)
    assert sent(run).stdout == run.begun + b"\na\nb\nc\n"


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=40))
@settings(max_examples=40)
async def test_words_in_a_command_stay_as_they_are(word: str) -> None:
    run = Command(command("printf", "%s", word), False, 9.0)
    assert sent(run).stdout == run.begun + b"\n" + word.encode()


async def test_sudo_reads_from_its_input_and_keeps_nothing() -> None:
    run = Command("true", True)
    assert wrap(run, sudo=True).startswith(f"env LC_ALL=C sudo -S -k -p {run.prompt.decode()} -- sh -c ")


def test_a_kill_names_groups_and_processes_and_never_all() -> None:
    assert re.findall(r" (-?\d+)(?= )", kill_command((4711, 4700))) == ["-4711", "4711", "-4700", "4700"]
    assert kill_command((-1, 0, 1)) == "true"


@pytest.mark.parametrize(
    ("line", "seen"),
    [
        ("systemctl start corosync", "sudo systemctl start corosync"),
        ("nft 'add rule x; y'", "sudo nft 'add rule x; y'"),
        ('grep "a;b" file', 'sudo grep "a;b" file'),
        ("systemctl mask x && apt-get install x", "sudo sh -c 'systemctl mask x && apt-get install x'"),
        ("! systemctl -q is-failed x", "sudo sh -c '! systemctl -q is-failed x'"),
        ("tries=0", "sudo sh -c tries=0"),
        ("echo x >file", "sudo sh -c 'echo x >file'"),
        ('echo "$HOME"', "sudo sh -c 'echo \"$HOME\"'"),
        (command("sh", "-c", "echo 'a b'\n", "sh", "stage", "a b"), "sudo sh -s stage 'a b'"),
    ],
)
def test_what_the_operator_sees_can_be_run_with_sudo(line: str, seen: str) -> None:
    assert display_text(line, privileged=True) == seen


async def lines_of(data: bytes, cuts: Sequence[int]) -> list[bytes]:
    """The lines of an output that comes in pieces."""
    places = sorted({0, len(data), *(cut % (len(data) + 1) for cut in cuts)})

    async def pieces() -> AsyncIterator[bytes]:
        for start, end in pairwise(places):
            yield data[start:end]

    return [line async for line in split_lines(pieces())]


def shown(line: bytes) -> bytes:
    """What a terminal shows of a line in the end."""
    states = [state for state in line.split(b"\r") if state]
    return states[-1] if states else b""


@given(
    st.lists(st.integers(0, 10_000), max_size=8),
    st.lists(st.sampled_from([b"a", b"bc", b"\r", b"\n", b"\r\n"]), max_size=12),
)
async def test_lines_do_not_depend_on_the_pieces(cuts: list[int], parts: list[bytes]) -> None:
    data = b"".join(parts)
    *ended, rest = data.replace(b"\r\n", b"\n").split(b"\n")
    assert await lines_of(data, cuts) == [*map(shown, ended), *([shown(rest)] if rest else [])]


async def test_an_endless_line_is_cut() -> None:
    lines = await lines_of(b"x" * 1_000_000 + b"\nnext\nlast", range(0, 1_000_000, 1000))
    assert [len(lines[0]), *lines[1:]] == [8192, b"next", b"last"]
