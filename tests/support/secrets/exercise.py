"""Runs the verbs and the console as an operator would, who types sudo's password and the passphrase of a key."""

from __future__ import annotations

from collections.abc import Iterator

from tests.support.nodes.console_driver import wait_until_idle
from tests.support.secrets.ground import Ground
from tests.support.terminal import Terminal, terminal

_LIMIT = 120.0  # seconds for one verb
_VERB_SIZE = (160, 48)  # columns and rows: a key is in one line
_CONSOLE_SIZE = (80, 24)


def run_verb(ground: Ground, *words: str) -> bytes:
    """All that the verb writes to its terminal, where each question for a secret is answered."""
    answers = {
        b"sudo password of": ground.sudo_password.value.decode(),
        b"Passphrase of": ground.passphrase.value.decode(),
        b"Is this the right key of": "yes",
        b"too? [Y/n]": "y",
    }
    answered = 0

    def question(it: Terminal) -> tuple[int, str] | None:
        found = [(it.output.find(text, answered), answer) for text, answer in answers.items()]
        asked = [(at, answer) for at, answer in found if at >= 0]
        return min(asked, key=lambda each: each[0], default=None)

    with terminal(*words, size=_VERB_SIZE, environment=ground.environ) as it:
        while it.read(lambda: question(it) is not None, _LIMIT):
            asked = question(it)
            assert asked is not None
            it.read(lambda: it.output.endswith((b": ", b"] ")), 5)
            answered = len(it.output)  # a question is written again below what is said while it is open
            it.press(asked[1], "Enter")
        it.process.wait(_LIMIT)
        return it.output


def run_console(ground: Ground, directory: str) -> Iterator[tuple[str, bytes]]:
    """(screen, bytes) of each screen of the console, and all that it wrote at the end.

    The editor is left out: it shows the operator's own file as it is.
    """
    with terminal(directory, size=_CONSOLE_SIZE, environment=ground.environ) as it:
        asks = "is protected by a passphrase"  # at once where the directory was opened before
        assert it.read(lambda: "↵" in it.screen.lines[-1] or asks in it.screen.words), it.screen.text
        if asks not in it.screen.words:
            it.press("Enter")
        for text, secret in (
            ("is protected by a passphrase", ground.passphrase),
            ("sudo on node", ground.sudo_password),
        ):
            it.wait_for(text)
            it.answer(*secret.value.decode(), "Enter")
        wait_until_idle(it)
        for step in (1, 2, 3, 5, 6):
            it.press(str(step))
            wait_until_idle(it)
            it.read(lambda: False, 0.5)
            yield f"screen {step}", it.screen.text.encode()
        it.press("Esc", "q")
        it.read(lambda: it.process.poll() is not None, 10)
        yield "all bytes", it.output
