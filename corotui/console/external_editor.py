"""Edit corosync.conf in the operator's own editor.

Editors copy text to swap, backup and history files, so the editor gets a placeholder for each secret.
"""

import os
import shlex
import shutil
import tempfile
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from corotui.cluster.redaction import redact
from corotui.conf.size import MAX_CONF_SIZE
from corotui.console.terminal.app import ConsoleEndedError
from corotui.directory.files import make_folder, os_error_text, read_limited, read_optional, replace_file
from corotui.errors import CorotuiError, UsageError
from corotui.strings import common_prefix

_FALLBACKS = ("editor", "nano", "vi")
_NANO_SUFFIX = ".save"  # nano writes its text there on SIGHUP, but never offers to load it
_MAX_RECOVERY_SIZE = 16 * MAX_CONF_SIZE


class EditInterruptedError(Exception):
    """The console is ending while the editor is open. `data` is the text that the editor has written."""

    def __init__(self, data: bytes) -> None:
        super().__init__()
        self.data = data


def _failure(what: str) -> UsageError:
    return UsageError(what, changed="The text was not changed.", next_step="You can edit it on this screen.")


def editor_command(environ: Mapping[str, str]) -> list[str]:
    """Return the words of $VISUAL or $EDITOR, or else an installed editor. Raises UsageError."""
    path = environ.get("PATH")
    for variable in ("VISUAL", "EDITOR"):
        try:
            words = shlex.split(environ.get(variable, ""))
        except ValueError:
            raise _failure(f"${variable} has an unclosed quote") from None
        if not words:
            continue
        program = shutil.which(os.path.expanduser(words[0]), path=path)  # noqa: PTH111 - Path would drop "./"
        if program is None:
            raise _failure(f"${variable} is set to {words[0]}, which is not installed on this machine")
        return [program, *words[1:]]
    for name in _FALLBACKS:
        if program := shutil.which(name, path=path):
            return [program]
    raise _failure("No editor was found, and $VISUAL and $EDITOR are not set")


def _hide_secrets(data: bytes) -> tuple[bytes, dict[bytes, bytes]]:
    """Return the text with placeholders, and the secret for each placeholder."""
    secrets: dict[bytes, bytes] = {}
    lines = []
    for line in data.splitlines(keepends=True):
        text = line.rstrip(b"\r\n")
        redacted = redact(text.decode("utf-8", "replace")).encode()
        if redacted == text:
            lines.append(line)
            continue
        kept = common_prefix([text, redacted])
        placeholder = f"(secret {len(secrets) + 1}, kept by corotui)".encode()
        secrets[placeholder] = text[len(kept) :]
        lines.append(kept + placeholder + line[len(text) :])
    return b"".join(lines), secrets


@contextmanager
def _private_copy(data: bytes) -> Iterator[Path]:
    """Write the text to a private folder, so that the editor's swap file is removed with it."""
    with tempfile.TemporaryDirectory(prefix="corotui-", ignore_cleanup_errors=True) as folder:
        file = Path(folder, "corosync.conf")
        file.write_bytes(data)
        yield file


def _read(file: Path) -> bytes:
    with file.open("rb") as stream:
        return read_limited(stream, MAX_CONF_SIZE, "The edited file")


def recovery_files(folder: Path) -> list[Path]:
    """Return the files that an interrupted editor has left, such as vim's swap file."""
    try:
        return [file for file in folder.iterdir() if file.name != "corosync.conf" and file.is_file()]
    except OSError:
        return []


def _copy_recovery_files(source: Path, target: Path) -> None:
    for file in recovery_files(source):
        with suppress(OSError, CorotuiError):  # like the draft, they are not kept on a full disk
            make_folder(target, mode=0o700)
            replace_file(target / file.name, read_optional(file, limit=_MAX_RECOVERY_SIZE) or b"", mode=0o600)


def _rescue(file: Path, shown: bytes, recovery: Path) -> bytes:
    """Keep the recovery files of an interrupted editor, and return the last text that it has written."""
    with suppress(OSError):
        file.with_name(file.name + _NANO_SUFFIX).replace(file)
    shutil.rmtree(recovery, ignore_errors=True)
    _copy_recovery_files(file.parent, recovery)
    try:
        return _read(file) or shown  # an editor that is killed while it writes leaves an empty file
    except OSError, CorotuiError:
        return shown


def _with_secrets(data: bytes, secrets: Mapping[bytes, bytes]) -> bytes:
    for placeholder, secret in secrets.items():
        data = data.replace(placeholder, secret)
    return data


async def edit_externally(
    data: bytes, environ: Mapping[str, str], run: Callable[[Sequence[str]], Awaitable[int]], recovery: Path
) -> bytes:
    """Return the text after the operator has edited it. Raises CorotuiError or EditInterruptedError.

    `run` runs a command in the terminal. The folder `recovery` keeps the files of an interrupted editor. They are put
    beside the next copy, where the editor looks for them.
    """
    command = editor_command(environ)
    name = Path(command[0]).name
    shown, secrets = _hide_secrets(data)
    try:
        with _private_copy(shown) as file:
            _copy_recovery_files(recovery, file.parent)
            try:
                code = await run([*command, str(file)])
            except ConsoleEndedError:
                raise EditInterruptedError(_with_secrets(_rescue(file, shown, recovery), secrets)) from None
            if code < 0:
                raise _failure(f"{name} was ended by signal {-code}")
            if code > 0:
                raise _failure(f"{name} exited with code {code}")
            edited = _read(file)
    except OSError as error:
        raise _failure(f"Editing with {name} failed: {os_error_text(error)}") from None
    shutil.rmtree(recovery, ignore_errors=True)
    return _with_secrets(edited, secrets)
