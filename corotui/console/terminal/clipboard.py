"""Copies text with OSC 52, the only way for a remote program to reach the operator's clipboard.

Terminals do not confirm the copy, so the text is also written to a file.
"""

import base64
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from corotui.cluster.phrasing import format_count
from corotui.cluster.text import outgoing_text
from corotui.console.activity_log import LogEntry
from corotui.console.terminal.driver import is_gnu_screen
from corotui.directory.files import os_error_text, replace_file
from corotui.errors import UntrustedFileError

MAX_PAYLOAD = 74_994
"""The largest base64 payload, in bytes, that terminals are known to accept in one sequence."""

_SCREEN_PIECE = 200
"""Bytes per chunk for GNU screen, which prints anything beyond 256 bytes (768 since version 4.1) as text."""


def osc52_sequence(text: str, environ: Mapping[str, str]) -> str:
    """Return the escape sequence that copies text to the clipboard, or "" if the text is too long.

    GNU screen forwards only wrapped sequences, and long ones only in chunks. tmux handles a plain sequence with
    `set-clipboard on` and forwards a wrapped one with `allow-passthrough on`, so it gets both. Over ssh, TERM=screen
    can mean either program; tmux accepts screen's wrapping, but not chunks.
    """
    payload = base64.b64encode(text.encode("utf-8", "replace")).decode("ascii")
    if len(payload) > MAX_PAYLOAD:
        return ""
    plain = f"\x1b]52;c;{payload}\x07"
    if "TMUX" in environ or environ.get("TERM", "").startswith("tmux"):
        return f"{plain}\x1bPtmux;\x1b{plain}\x1b\\"
    if is_gnu_screen(environ):
        pieces = (plain[start : start + _SCREEN_PIECE] for start in range(0, len(plain), _SCREEN_PIECE))
        return "".join(f"\x1bP{piece}\x1b\\" for piece in pieces)
    return f"\x1bP{plain}\x1b\\" if environ.get("TERM", "").startswith("screen") else plain


class Clipboard:
    """Copies text and saves the log. Each method returns a message about the result."""

    def __init__(self, write: Callable[[str], None], state_dir: Path | None) -> None:
        """`state_dir` is None for a cluster without a directory. No file is written then."""
        self._write = write  # sends a control sequence to the terminal
        self._state_dir = state_dir

    def copy(self, text: str, description: str) -> str:
        """Send text to the clipboard and write it to a file. `description` is a phrase such as "the item".

        Control characters are escaped, because a shell would interpret them when the text is pasted.
        """
        text = outgoing_text(text)
        sequence = osc52_sequence(text, os.environ)
        if sequence:
            self._write(sequence)
        size = format_count(len(text.encode("utf-8", "replace")), "byte")
        result = f"Sent {description} ({size}) to the terminal's clipboard."
        if not sequence:
            result = f"Could not copy {description} ({size}), because it is too long for the clipboard."
        return f"{result} {self._save('yanked.txt', text, 'Saved a copy in {}.')}".rstrip()

    def save_log(self, entries: Sequence[LogEntry]) -> str:
        """Write the log to a file, with the Unix time, nodes and full command of each entry."""
        lines = [
            f"{entry.timestamp:.3f} {','.join(entry.nodes)} {entry.full_command or entry.text}" for entry in entries
        ]
        return self._save("log.txt", outgoing_text("\n".join(lines)), "Saved the log in {}.")

    def _save(self, name: str, text: str, done: str) -> str:
        """Write a file that only its owner can read. `done` is the success message, with {} for the file name."""
        if self._state_dir is None:
            return ""
        file = f"{self._state_dir.name}/{name}"
        data = (text if text.endswith("\n") else text + "\n").encode("utf-8", "replace")
        try:
            replace_file(self._state_dir / name, data, mode=0o600, durable=False)
        except OSError as error:
            return f"{file} could not be written: {os_error_text(error)}."
        except UntrustedFileError as error:
            return f"{file} was not written: {error.what}."
        return done.format(file)
