"""Questions on the terminal: who gets a password is said before it is typed, and decided after."""

from __future__ import annotations

import io
import signal
import termios
from contextlib import nullcontext

import pytest

from corotui.cli import exit_codes, prompts
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter, confirm
from corotui.errors import RefusedError
from corotui.ssh.prompts import Secret
from tests.support.terminal import terminal


@pytest.fixture(autouse=True)
def prompter(monkeypatch: pytest.MonkeyPatch) -> TerminalPrompter:
    """A prompter on a terminal."""
    monkeypatch.setattr(prompts, "has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.output.hidden_typing", nullcontext)
    return TerminalPrompter(Output(json=False))


def answer(monkeypatch: pytest.MonkeyPatch, *lines: str | None) -> None:
    """What is typed at the questions that follow; None: the input has ended."""
    rest = iter(lines)

    async def typed(*_: object) -> Secret | None:
        line = next(rest)
        return None if line is None else Secret.from_text(line)

    monkeypatch.setattr("corotui.cli.output.read_line", typed)


@pytest.mark.parametrize(
    ("line", "nodes"),
    [
        ("", ("n1", "n2", "n3")),
        ("y", ("n1", "n2", "n3")),
        ("YES", ("n1", "n2", "n3")),
        ("n", ("n1",)),
        ("geheim", ("n1",)),
        (None, ("n1",)),
    ],
)
async def test_the_nodes_are_named_and_the_operator_decides(
    prompter: TerminalPrompter,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    line: str | None,
    nodes: tuple[str, ...],
) -> None:
    answer(monkeypatch, "geheim", line)
    given = await prompter.sudo_password("n1", "eva", ["n2", "n3"])
    assert (given.password.text(), given.nodes) == ("geheim", nodes)
    assert capsys.readouterr().err.splitlines() == [
        "n1: sudo asks eva for a password. It can serve n2 and n3 too; you are asked.",
        "n1: sudo password of eva: ",
        "Use it on n2 and n3 too? [Y/n] ",
    ]


async def test_quiet_asks_no_question_without_what_it_is_about(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answer(monkeypatch, "yes", "geheim", "")
    quiet = TerminalPrompter(Output(json=False, quiet=True))
    assert await quiet.host_key("n1", "10.0.0.1", 22, "ssh-ed25519", "SHA256:abc")
    asked = capsys.readouterr().err
    assert "n1: the host key of 10.0.0.1 port 22" in asked
    assert "SHA256:abc" in asked
    await quiet.sudo_password("n1", "eva", ["n2"])
    assert "It can serve n2 too" in capsys.readouterr().err


async def test_with_json_nothing_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    """`corotui apply --json > log` would ask for a yes to a plan that is not on the terminal."""
    answer(monkeypatch, "y")
    with pytest.raises(RefusedError, match=r"Not applied\..*--yes answers for you"):
        await confirm(Output(json=True), "Do this?", yes=False, refusal="Not applied.")
    await confirm(Output(json=True), "Do this?", yes=True, refusal="Not applied.")


async def test_what_a_question_is_about_is_handed_on_before_it(monkeypatch: pytest.MonkeyPatch) -> None:
    pipe, out = io.BytesIO(), Output(json=False)

    async def typed(*_: object) -> Secret:
        assert pipe.getvalue() == b"the plan\n"
        return Secret.from_text("y")

    monkeypatch.setattr("corotui.cli.output.read_line", typed)
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(pipe))
    out.data("the plan")
    await confirm(out, "Do this?", yes=False, refusal="Not applied.")


async def test_who_gives_no_password_is_not_asked_for_whom(
    prompter: TerminalPrompter, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answer(monkeypatch, None)
    assert await prompter.sudo_password("n1", "eva", ["n2"]) is None
    assert "Use it" not in capsys.readouterr().err


async def test_without_a_terminal_everything_is_declined(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(prompts, "has_terminal", lambda: False)
    assert await TerminalPrompter(Output(json=False)).sudo_password("n1", "eva", ["n2"]) is None
    assert capsys.readouterr().err == ""


QUESTIONS = """
import sys
from corotui.cli.commands import clusters
from corotui.cli.main import main
from corotui.cli.prompts import TerminalPrompter, confirm

async def run(args, out):
    if args.directory == "confirm":
        await confirm(out, "Do this?", yes=False, refusal="Not done.")
    else:
        print(await TerminalPrompter(out).passphrase("id_ed25519"))

clusters.new = run
sys.exit(main(["new", sys.argv[1]]))
"""


@pytest.mark.parametrize(("kind", "question"), [("confirm", "Do this? [y/N]"), ("passphrase", "Passphrase of id")])
def test_one_interrupt_ends_a_question_and_shows_again_what_is_typed(kind: str, question: str) -> None:
    with terminal(kind, program=("-c", QUESTIONS)) as it:
        it.wait_for(question)
        it.press("\x03")
        assert it.end() == exit_codes.INTERRUPTED
        assert termios.tcgetattr(it.master)[3] & termios.ECHO
        assert "Interrupted." in it.screen.words
        assert "Traceback" not in it.screen.text


WAITING = """
import asyncio
from corotui.cli.session import stop_on_signals
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.ssh.prompts import CachedPrompts

async def main():
    out = Output(json=False)
    prompts = CachedPrompts(TerminalPrompter(out))
    with stop_on_signals(lambda: None, out):
        questions = [prompts.code(node, "Code:") for node in ("node1", "node2")]
        key = prompts.host_key("node3", "10.0.0.3", 22, "ssh-ed25519", "SHA256:abc")
        print(await asyncio.gather(*questions, key))

asyncio.run(main())
"""


def test_after_a_request_to_stop_nothing_is_asked() -> None:
    with terminal(program=("-c", WAITING)) as it:
        it.wait_for("node1: Code:")
        it.press("\x03")
        assert it.end() == 0
        assert "Stopping at the next safe point." in it.screen.words
        assert "[None, None, False]" in it.screen.words
        assert "node2" not in it.screen.words
        assert "node3" not in it.screen.words


INTERRUPTING = """
import asyncio, signal, sys
from corotui.cli.output import Output

async def main():
    out = Output(json=False)

    def tell():
        out.important("node2 answers.")
        sys.stderr.write("> ")
        sys.stderr.flush()

    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, tell)
    print("It is", repr(await out.prompt("Sure? ")))

asyncio.run(main())
"""


@pytest.mark.parametrize(("typed", "answer"), [("", "''"), ("yes", "'yes'")])
def test_what_a_message_wipes_from_a_question_is_no_answer(typed: str, answer: str) -> None:
    with terminal(program=("-c", INTERRUPTING)) as it:
        it.wait_for("Sure?")
        it.press("y")
        it.wait_for("Sure? y")
        it.process.send_signal(signal.SIGUSR1)
        it.wait_for("Sure? >")
        it.press(typed, "Enter")
        assert it.end() == 0
        assert f"It is {answer}" in it.screen.words
