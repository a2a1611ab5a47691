"""The checks that this user has approved. A check runs as root on a node, so a directory alone must not start it.

An approval is kept outside the cluster directory, and holds for one directory, one service and one exact text.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from corotui.directory.files import make_folder, read_optional, write_atomic
from corotui.directory.known_clusters import user_state_folder
from corotui.errors import CorotuiError


def is_approved(directory: Path, service: str, check: str) -> bool:
    """True if the user has approved this check. A record that is unreadable, or that others can write, is none."""
    try:
        return read_optional(_record(directory, service)) == _content(directory, service, check)
    except (CorotuiError, OSError):
        return False


def approve(directory: Path, service: str, check: str) -> None:
    """Record the approval, which replaces that of the service's earlier check. Raises WorkError."""
    record = _record(directory, service)
    make_folder(record.parent, mode=0o700)
    write_atomic(record, _content(directory, service, check), mode=0o600)


def _record(directory: Path, service: str) -> Path:
    return user_state_folder() / "approved-checks" / hashlib.sha256(_subject(directory, service)).hexdigest()[:32]


def _subject(directory: Path, service: str) -> bytes:
    # A symbolic link can be pointed at another directory later.
    return os.fsencode(f"{directory.resolve()}\n{service}\n")


def _content(directory: Path, service: str, check: str) -> bytes:
    return _subject(directory, service) + hashlib.sha256(check.encode()).hexdigest().encode() + b"\n"
