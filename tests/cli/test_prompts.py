"""Terminal prompts for confirmations, host keys and passwords."""

import io
import signal
import termios
from contextlib import nullcontext

import pytest

from corotui.cli import exit_codes, prompts
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter, confirm
from corotui.errors import RefusedError
from corotui.ssh.prompts import Secret, UnknownKey
from tests.support.terminal import terminal


@pytest.fixture(autouse=True)
def prompter(monkeypatch: pytest.MonkeyPatch) -> TerminalPrompter:
    """A prompter on a terminal."""
    monkeypatch.setattr(prompts, "has_terminal", lambda: True)
    monkeypatch.setattr("corotui.cli.terminal_input.hidden_typing", nullcontext)
    return TerminalPrompter(Output(json=False))


def answer(monkeypatch: pytest.MonkeyPatch, *lines: str | None) -> None:
    """Provide the answers to the following prompts. None means the end of input."""
    rest = iter(lines)

    async def typed(*_: object) -> Secret | None:
        line = next(rest)
        return None if line is None else Secret.from_text(line)

    monkeypatch.setattr("corotui.cli.terminal_input.read_line", typed)


@pytest.mark.parametrize(("line", "result"), [("all", True), ("each", None), ("", False), ("y", False), (None, False)])
async def test_one_prompt_lists_all_unknown_host_keys(
    prompter: TerminalPrompter,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    line: str | None,
    result: bool | None,
) -> None:
    keys = [UnknownKey(name, name, 22, "ssh-ed25519", f"SHA256:{name}") for name in ("n1", "n2")]
    answer(monkeypatch, line)
    assert await prompter.all_host_keys(keys) is result
    shown = capsys.readouterr().err
    assert all(key.fingerprint in shown for key in keys)


@pytest.mark.parametrize(
    ("line", "nodes"),
    [
        ("", ("n1", "n2", "n3")),
        ("y", ("n1", "n2", "n3")),
        ("YES", ("n1", "n2", "n3")),
        ("n", ("n1",)),
        ("hunter2", ("n1",)),
        (None, ("n1",)),
    ],
)
async def test_sudo_password_is_reused_only_if_confirmed(
    prompter: TerminalPrompter,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    line: str | None,
    nodes: tuple[str, ...],
) -> None:
    answer(monkeypatch, "hunter2", line)
    given = await prompter.sudo_password("n1", "eva", ["n2", "n3"])
    assert (given.password.text(), given.nodes) == ("hunter2", nodes)
    notice, password_prompt, reuse_prompt = capsys.readouterr().err.splitlines()
    assert all(value in notice for value in ("n1", "eva", "n2 and n3"))
    assert all(value in password_prompt for value in ("n1", "eva"))
    assert "n2 and n3" in reuse_prompt
    assert reuse_prompt.endswith("[Y/n] ")


async def test_prompts_show_host_and_fingerprint_details_even_in_quiet_mode(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answer(monkeypatch, "yes", "hunter2", "")
    quiet = TerminalPrompter(Output(json=False, quiet=True))
    assert await quiet.host_key("n1", "10.0.0.1", 22, "ssh-ed25519", "SHA256:abc")
    stderr = capsys.readouterr().err
    assert "10.0.0.1 port 22" in stderr
    assert "SHA256:abc" in stderr
    await quiet.sudo_password("n1", "eva", ["n2"])
    assert "n2" in capsys.readouterr().err.splitlines()[0]


async def test_confirm_does_not_prompt_with_json(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise `corotui apply --json > log` would prompt for a plan that the operator cannot see."""
    answer(monkeypatch, "y")
    with pytest.raises(RefusedError, match=r"Not applied\..*--yes"):
        await confirm(Output(json=True), "Do this?", yes=False, refusal="Not applied.")
    await confirm(Output(json=True), "Do this?", yes=True, refusal="Not applied.")


async def test_confirm_flushes_plan_before_prompt(monkeypatch: pytest.MonkeyPatch) -> None:
    pipe = io.BytesIO()
    out = Output(json=False)

    async def typed(*_: object) -> Secret:
        assert pipe.getvalue() == b"the plan\n"
        return Secret.from_text("y")

    monkeypatch.setattr("corotui.cli.terminal_input.read_line", typed)
    monkeypatch.setattr("sys.stdout", io.TextIOWrapper(pipe))
    out.data("the plan")
    await confirm(out, "Do this?", yes=False, refusal="Not applied.")


async def test_user_who_cancels_the_sudo_prompt_is_not_asked_to_reuse_the_password(
    prompter: TerminalPrompter, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    answer(monkeypatch, None)
    assert await prompter.sudo_password("n1", "eva", ["n2"]) is None
    assert "[Y/n]" not in capsys.readouterr().err


async def test_sudo_prompt_is_declined_without_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(prompts, "has_terminal", lambda: False)
    assert await TerminalPrompter(Output(json=False)).sudo_password("n1", "eva", ["n2"]) is None
    assert capsys.readouterr().err == ""


PROMPT_PROGRAM = """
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


@pytest.mark.parametrize(("kind", "question"), [("confirm", "Do this? [y/N]"), ("passphrase", "id_ed25519:")])
def test_ctrl_c_ends_prompt_and_restores_echo(kind: str, question: str) -> None:
    with terminal(kind, program=("-c", PROMPT_PROGRAM)) as session:
        session.wait_for(question)
        session.press("\x03")
        assert session.end() == exit_codes.INTERRUPTED
        assert termios.tcgetattr(session.master)[3] & termios.ECHO
        assert "Interrupted." in session.screen.words
        assert "Traceback" not in session.screen.text


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP], ids=lambda number: number.name)
def test_signal_ends_password_prompt_and_restores_echo(number: signal.Signals) -> None:
    with terminal("passphrase", program=("-c", PROMPT_PROGRAM)) as session:
        session.wait_for("id_ed25519:")
        session.process.send_signal(number)
        assert session.end() == -number
        assert termios.tcgetattr(session.master)[3] & termios.ECHO


QUEUED_PROMPTS_PROGRAM = """
import asyncio
from corotui.cli.session import stop_on_signals
from corotui.cli.output import Output
from corotui.cli.prompts import TerminalPrompter
from corotui.ssh.prompts import CachedPrompts
from corotui.workflow.state_store import StateStore

async def main():
    out = Output(json=False)
    prompts = CachedPrompts(TerminalPrompter(out))
    with stop_on_signals(StateStore(), out):
        questions = [prompts.code(node, "Code:") for node in ("node1", "node2")]
        key = prompts.host_key("node3", "10.0.0.3", 22, "ssh-ed25519", "SHA256:abc")
        print(await asyncio.gather(*questions, key))

asyncio.run(main())
"""


def test_stop_request_cancels_queued_prompts() -> None:
    with terminal(program=("-c", QUEUED_PROMPTS_PROGRAM)) as session:
        session.wait_for("node1: Code:")
        session.press("\x03")
        assert session.end() == 0
        assert "Stopping" in session.screen.words
        assert "[None, None, False]" in session.screen.words
        assert "node2" not in session.screen.words
        assert "node3" not in session.screen.words


MESSAGE_DURING_PROMPT_PROGRAM = """
import asyncio, signal, sys
from corotui.cli.output import Output
from corotui.cli.terminal_input import prompt_text

async def main():
    out = Output(json=False)

    def print_message():
        out.important("node2 is responding.")
        sys.stderr.write("> ")
        sys.stderr.flush()

    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, print_message)
    print("It is", repr(await prompt_text(out, "Sure? ")))

asyncio.run(main())
"""


@pytest.mark.parametrize(("typed", "answer"), [("", "''"), ("yes", "'yes'")])
def test_message_printed_during_a_prompt_discards_the_partly_typed_answer(typed: str, answer: str) -> None:
    with terminal(program=("-c", MESSAGE_DURING_PROMPT_PROGRAM)) as session:
        session.wait_for("Sure?")
        session.press("y")
        session.wait_for("Sure? y")
        session.process.send_signal(signal.SIGUSR1)
        session.wait_for("Sure? >")
        session.press(typed, "Enter")
        assert session.end() == 0
        assert f"It is {answer}" in session.screen.words
