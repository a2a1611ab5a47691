"""Starting a command through various login shells and sudo, and handling its output."""

import asyncio
import re
import subprocess
import weakref
from collections.abc import AsyncIterator, Sequence
from itertools import pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from corotui.cluster.commands import command
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.ssh.commands import CommandRun, CommandShell, Process, display_text, kill_command, split_lines, wrap
from corotui.ssh.prompts import CachedPrompts, NonInteractive, Secret, SharedPassword
from tests.support.ssh.scripted_operator import Operator, text


class FakeProcess(Process):
    """A fake process that prints scripted output and records its input.

    "BEGUN" and "PROMPT" stand for the sentinel and the sudo prompt. After each password, the process prints the next of
    `answers`. It exits after its last output, unless `hangs` is set.
    """

    def __init__(self, line: str, startup: bytes, answers: Sequence[bytes], *, hangs: bool) -> None:
        super().__init__(None, "out", "err")
        token = re.findall(r"corotui-[0-9a-f]{16}", line)[0].encode()
        self._marks = {b"BEGUN": token + b"-begun 4711 4700\n", b"PROMPT": token + b"-password:eva:"}
        self._marks[b"ROOTPW"] = token + b"-password:root:"
        self._output = token + b"-begun\nout"
        self._answers = list(answers)
        self._hangs = hangs
        self._pieces: asyncio.Queue[bytes] = asyncio.Queue()
        self.written: list[bytes] = []
        self._print(startup)

    def _print(self, output: bytes) -> None:
        for word, mark in self._marks.items():
            output = output.replace(word, mark)
        for piece in (output[:7], output[7:]):  # split, to test reassembly
            if piece:
                self._pieces.put_nowait(piece)

    async def read(self, stream: str) -> bytes:
        if stream == self.stderr:
            return b"" if self._pieces.empty() and not self._hangs else await self._pieces.get()
        output = self._output
        self._output = b""
        return output

    async def write(self, data: bytes | bytearray) -> None:
        self.written.append(bytes(data))
        if self._answers:
            self._print(self._answers.pop(0))

    async def write_eof(self) -> None: ...

    async def wait(self) -> int | None:
        return 0

    def close(self) -> None: ...


class Node(CommandShell):
    """A fake node whose login shell or sudo prints `startup` before a command starts."""

    def __init__(
        self,
        startup: bytes | None,
        *answers: bytes,
        hangs: bool = False,
        sudo: bool = True,
        ask: Operator | None = None,
    ) -> None:
        self.prompts = CachedPrompts(ask or NonInteractive())
        super().__init__("node1", "eva", sudo=sudo, prompts=self.prompts, report=lambda _: None)
        self._startup = startup
        self._answers = answers
        self._hangs = hangs
        self.processes: list[FakeProcess] = []

    async def _spawn(self, line: str) -> FakeProcess:
        if self._startup is None:
            await asyncio.Event().wait()
        assert self._startup is not None
        self.processes.append(FakeProcess(line, self._startup, self._answers, hangs=self._hangs))
        return self.processes[-1]


async def test_output_before_the_sentinel_is_dropped() -> None:
    result = await Node(b"Welcome\nBEGUN" + b"warning").run("true", privileged=True)
    assert (result.stdout, result.stderr) == (b"out", b"warning")


@pytest.mark.parametrize(
    ("node", "pattern"),
    [
        (lambda: Node(None), "session: no output"),
        (lambda: Node(b"Welcome\n", hangs=True, sudo=False), "login shell .*: Welcome"),
        (lambda: Node(b"One moment\n", hangs=True), "sudo .* eva: One moment"),
        (lambda: Node(b"No shell.\n", sudo=False), "login shell of eva .*: No shell"),
        (lambda: Node(b"sudo: command not found\n"), ": sudo: command not found"),
        (lambda: Node(b"Sorry, you may not execute 'sh -c" + b" x" * 900), ": Sorry, you may not execute 'sh"),
        (lambda: Node(b"PROMPT"), "sudo .* eva.* no password"),
    ],
)
async def test_command_that_does_not_start_reports_the_cause(
    monkeypatch: pytest.MonkeyPatch, node: type[Node], pattern: str
) -> None:
    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.1)
    with pytest.raises(NodeUnreachableError, match=pattern):
        await node().run("true", privileged=True)


@pytest.mark.parametrize(
    ("printed", "stage"),
    [
        (b"WARNING: Your password has expired.\nPassword change required but no TTY available.\n", "run"),
        (b"Unmatched '''.\n", "run"),
        (b"eva is not in the sudoers file.\n", "sudo"),
        (b"Sorry, user eva is not allowed to execute '/bin/sh' as root on node1.\n", "sudo"),
    ],
)
async def test_sudo_is_blamed_only_for_its_own_refusal(printed: bytes, stage: str) -> None:
    with pytest.raises(NodeUnreachableError) as raised:
        await Node(printed).run("true", privileged=True)
    assert raised.value.stage == stage


async def test_refusal_of_sudo_does_not_repeat_the_script() -> None:
    printed = b"Sorry, user eva is not allowed to execute '/bin/sh -c first_line\nsecond_line' as root on node1.\n"
    with pytest.raises(NodeUnreachableError) as raised:
        await Node(printed).run("true", privileged=True)
    assert "not allowed to execute" in raised.value.what
    assert "_line" not in raised.value.what


async def test_node_that_falls_silent_is_not_blamed_on_sudo(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.1)
    with pytest.raises(NodeUnreachableError) as raised:
        await Node(b"", hangs=True).run("true", privileged=True)
    assert raised.value.stage == "run"


async def test_password_prompt_pauses_the_start_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    class Slow(Operator):
        async def sudo_password(
            self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
        ) -> SharedPassword | None:
            await asyncio.sleep(0.4)
            return await super().sudo_password(node, user, others)

    monkeypatch.setattr("corotui.ssh.commands.START_TIMEOUT", 0.2)
    assert (await Node(b"PROMPT", b"BEGUN", ask=Slow(sudo_passwords=["one"])).run("true", privileged=True)).ok


async def test_sudo_password_accepted_by_a_node_is_cached_for_that_node() -> None:
    operator = Operator(sudo_passwords=["one", "two"])
    node = Node(b"PROMPT", b"BEGUN" + b"PROMPT", ask=operator)
    for name in ("node1", "node2"):
        node.prompts.register_sudo(name, "eva")
    await node.run("true", privileged=True)
    assert node.processes[0].written == [b"one\n", b""], "a command that has started gets no password"
    one = await node.prompts.sudo_password("node2", "eva", wrong=None)
    assert text(one) == "one"
    assert text(await node.prompts.sudo_password("node2", "eva", wrong=one)) == "two"
    assert operator.asked == [("sudo", "node1", "eva", "node2"), ("sudo", "node2", "eva")]


async def test_wrong_sudo_password_reaches_one_node_only() -> None:
    prompts = CachedPrompts(Operator(sudo_passwords=["typo", "right"]))
    nodes = [Node(b"PROMPT", b"PROMPT", b"BEGUN"), Node(b"PROMPT", b"BEGUN"), Node(b"PROMPT", b"BEGUN")]
    for number, node in enumerate(nodes):
        node.node = f"n{number}"
        node._prompts = prompts
        prompts.register_sudo(node.node, "eva")
    await asyncio.gather(*(node.run("true", privileged=True) for node in nodes))
    assert [b"".join(node.processes[0].written) for node in nodes] == [b"typo\nright\n", b"right\n", b"right\n"]


async def test_password_of_root_is_requested_as_such_and_sent_only_to_a_sudo_that_asks_for_it() -> None:
    operator = Operator(sudo_passwords=["of root", "of eva"])
    prompts = CachedPrompts(operator)
    nodes = [Node(b"ROOTPW", b"BEGUN"), Node(b"ROOTPW", b"BEGUN"), Node(b"PROMPT", b"BEGUN")]
    for number, node in enumerate(nodes):
        node.node = f"n{number}"
        node._prompts = prompts
        prompts.register_sudo(node.node, "eva")
    for node in (*nodes, *nodes):
        await node.run("true", privileged=True)
    assert operator.asked == [("sudo", "n0", "root", "n1", "n2"), ("sudo", "n2", "eva", "n0", "n1")]
    assert [node.processes[-1].written[0] for node in nodes] == [b"of root\n", b"of root\n", b"of eva\n"]


async def test_rejected_sudo_password_is_not_reused() -> None:
    given_answers: list[weakref.ref[Secret]] = []

    class Remembered(Operator):
        async def sudo_password(
            self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
        ) -> SharedPassword | None:
            answer = await super().sudo_password(node, user, others)
            assert answer is not None
            given_answers.append(weakref.ref(answer.password))
            return answer

    operator = Remembered(sudo_passwords=["one", "two", "three", "right"])
    node = Node(b"PROMPT", b"Sorry.\nPROMPT", b"Sorry.\nPROMPT", b"sudo: 3 incorrect password attempts\n", ask=operator)
    with pytest.raises(AuthenticationError, match="3 incorrect password attempts") as caught:
        await node.run("true", privileged=True)
    assert caught.value.__traceback__ is not None  # the traceback is retained, but holds no password
    assert [secret() for secret in given_answers] == [None] * 3
    assert await node.prompts.sudo_password("node1", "eva", wrong=None, may_prompt=False) is None
    assert text(await node.prompts.sudo_password("node1", "eva", wrong=None)) == "right"


def run_wrapped(run: CommandRun, shell: str = "sh", stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    line = wrap(run, sudo=False)
    return subprocess.run([shell, "-c", line], input=stdin, capture_output=True, check=False)


@pytest.mark.parametrize(
    "shell", ["sh", "dash", "bash", *(pytest.param(name, marks=pytest.mark.slow) for name in ("zsh", "fish"))]
)
@pytest.mark.parametrize("seconds", [None, 5.0])
async def test_command_wrapper_works_in_every_login_shell(shell: str, seconds: float | None) -> None:
    run = CommandRun("echo 'out  put'; cat; exit 3", False, seconds)
    done = run_wrapped(run, shell, b"input")
    assert done.returncode == 3
    assert done.stdout == run.sentinel + b"\nout  put\ninput"
    assert re.fullmatch(re.escape(run.sentinel) + rb" \d+ \d+\n", done.stderr)


async def test_merged_output_keeps_its_order() -> None:
    run = CommandRun("echo a >&2; echo b; echo c >&2", False, merge_stderr=True)
    assert run_wrapped(run).stdout == run.sentinel + b"\na\nb\nc\n"


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=40))
@settings(max_examples=40)
async def test_command_wrapper_preserves_quoted_words(word: str) -> None:
    run = CommandRun(command("printf", "%s", word), False, 9.0)
    assert run_wrapped(run).stdout == run.sentinel + b"\n" + word.encode()


async def test_sudo_reads_the_password_from_stdin_and_caches_nothing() -> None:
    run = CommandRun("true", True)
    assert wrap(run, sudo=True).startswith(f"env LC_ALL=C sudo -kS -p {run.prompt.decode()} -- sh -c ")


def test_kill_command_targets_process_groups_and_never_all_processes() -> None:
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
def test_displayed_command_can_be_run_with_sudo(line: str, seen: str) -> None:
    assert display_text(line, privileged=True) == seen


async def lines_of(data: bytes, cuts: Sequence[int]) -> list[bytes]:
    """Split `data` into chunks at `cuts`, and return the lines that `split_lines` yields."""
    places = sorted({0, len(data), *(cut % (len(data) + 1) for cut in cuts)})

    async def pieces() -> AsyncIterator[bytes]:
        for start, end in pairwise(places):
            yield data[start:end]

    return [line async for line in split_lines(pieces())]


def shown(line: bytes) -> bytes:
    """Return the part of a line that follows its last overwriting CR."""
    states = [state for state in line.split(b"\r") if state]
    return states[-1] if states else b""


@given(
    st.lists(st.integers(0, 10_000), max_size=8),
    st.lists(st.sampled_from([b"a", b"bc", b"\r", b"\n", b"\r\n"]), max_size=12),
)
async def test_split_lines_does_not_depend_on_chunk_boundaries(cuts: list[int], parts: list[bytes]) -> None:
    data = b"".join(parts)
    *ended, rest = data.replace(b"\r\n", b"\n").split(b"\n")
    assert await lines_of(data, cuts) == [*map(shown, ended), *([shown(rest)] if rest else [])]


async def test_long_line_is_truncated() -> None:
    lines = await lines_of(b"x" * 1_000_000 + b"\nnext\nlast", range(0, 1_000_000, 1000))
    assert [len(lines[0]), *lines[1:]] == [8192, b"next", b"last"]
