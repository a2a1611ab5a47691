"""Runs commands and the console like an operator, typing the sudo password and the key's passphrase."""

from collections.abc import Iterator

from tests.support.nodes.console_driver import offer_of, wait_until_idle
from tests.support.secrets.ground import Ground
from tests.support.terminal import Terminal, terminal

_LIMIT = 120.0  # seconds for one command
_COMMAND_SIZE = (160, 48)  # columns and rows; wide enough for a key to fit on one line
_CONSOLE_SIZE = (80, 24)


def run_command(ground: Ground, *words: str) -> bytes:
    """Run a command in a terminal, answer its prompts, and return all of its output."""
    answers = {
        b"sudo password for": ground.sudo_password.value.decode(),
        b"Passphrase for": ground.passphrase.value.decode(),
        b"Trust this host key for": "yes",
        b"host keys, or decide for each?": "all",
        b"? [Y/n]": "y",
    }
    answered = 0

    def next_prompt(session: Terminal) -> tuple[int, str] | None:
        found = [(session.output.find(text, answered), answer) for text, answer in answers.items()]
        pending = [(offset, answer) for offset, answer in found if offset >= 0]
        return min(pending, key=lambda prompt: prompt[0], default=None)

    with terminal(*words, size=_COMMAND_SIZE, environment=ground.environ) as session:
        while session.read(lambda: next_prompt(session) is not None, _LIMIT):
            pending = next_prompt(session)
            assert pending is not None
            session.read(lambda: session.output.endswith((b": ", b"] ")), 5)
            answered = len(session.output)  # an open prompt is printed again after other output
            session.press(pending[1], "Enter")
        session.process.wait(_LIMIT)
        return session.output


def run_console(ground: Ground, directory: str) -> Iterator[tuple[str, bytes]]:
    """Yield (name, content) for each console screen, and finally for the console's complete output.

    The editor is skipped, because it shows the operator's own file unredacted.
    """
    with terminal(directory, size=_CONSOLE_SIZE, environment=ground.environ) as session:
        passphrase_prompt = "is protected by a passphrase"  # appears immediately if the directory was opened before
        assert session.read(lambda: offer_of(session.screen.lines) or passphrase_prompt in session.screen.words), (
            session.screen.text
        )
        if passphrase_prompt not in session.screen.words:
            session.press("Enter")
        for text, secret in (
            ("is protected by a passphrase", ground.passphrase),
            ("sudo on node", ground.sudo_password),
        ):
            session.wait_for(text)
            session.answer(*secret.value.decode(), "Enter")
        wait_until_idle(session)
        for step in (6, ":software\r", ":network\r", ":rollout\r", 2, 1, "Enter"):  # Enter opens the details of a node
            session.press(str(step))
            wait_until_idle(session)
            session.read(lambda: False, 0.5)
            yield f"screen {step!r}", session.screen.text.encode()
        session.press("Esc", "q")
        session.read(lambda: session.process.poll() is not None, 10)
        yield "all bytes", session.output
