"""The commands of cluster.toml that this user has approved. A directory alone must not run anything.

An approval is kept outside the cluster directory. It holds for one directory, one service, one key and one exact text.
"""

import hashlib
import os
from collections.abc import Iterable
from pathlib import Path

from corotui.cluster.model import Cluster
from corotui.cluster.operator_commands import CommandKind, OperatorCommand
from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.directory.known_clusters import user_state_folder
from corotui.errors import CorotuiError


def is_approved(directory: Path, service: str, text: str, kind: CommandKind = CommandKind.CHECK) -> bool:
    """True if the user has approved this command. A record that is unreadable, or that others can write, is none."""
    try:
        subject = _subject(directory, service, kind)
        return read_optional(_record(subject)) == _content(subject, text)
    except CorotuiError, OSError:
        return False


def approve(directory: Path, service: str, text: str, kind: CommandKind = CommandKind.CHECK) -> None:
    """Record the approval, which replaces that of the key's earlier text. Raises WorkError."""
    subject = _subject(directory, service, kind)
    record = _record(subject)
    make_folder(record.parent, mode=0o700)
    write_atomic(record, _content(subject, text), mode=0o600)


def unapproved(directory: Path, commands: Iterable[OperatorCommand]) -> list[OperatorCommand]:
    """Return the commands that must not run yet."""
    return [item for item in commands if not is_approved(directory, item.service, item.text, item.kind)]


def runnable_ready_commands(directory: Path, cluster: Cluster) -> dict[str, str]:
    """Return the readiness commands for the guard. One that is not approved has no text, and fails without running."""
    commands = {}
    for service, text in cluster.ready_commands.items():
        commands[service] = text if is_approved(directory, service, text, CommandKind.READY) else ""
    return commands


def _record(subject: bytes) -> Path:
    return user_state_folder() / "approved-checks" / hashlib.sha256(subject).hexdigest()[:32]


def _subject(directory: Path, service: str, kind: CommandKind) -> bytes:
    # The records of checks are older than the other kinds, and have no key. No service has a space in its name.
    name = service if kind is CommandKind.CHECK else f"{service} {kind}"
    # A symbolic link can be pointed at another directory later.
    return os.fsencode(f"{directory.resolve()}\n{name}\n")


def _content(subject: bytes, text: str) -> bytes:
    return subject + hashlib.sha256(text.encode()).hexdigest().encode() + b"\n"
