"""Remembers the nodes that the operator has declared dead, until they answer again."""

import json
import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

from corotui.cluster.finding import PacemakerChange, Remedy
from corotui.directory.directory import Directory
from corotui.directory.files import read_optional, write_atomic
from corotui.errors import CorotuiError

_FILE = "declared-dead.json"


def read_declarations(directory: Directory) -> dict[str, float]:
    """Return the time of each declaration, by Pacemaker's name of the node. A damaged file has none."""
    with suppress(CorotuiError, ValueError, TypeError, AttributeError, OverflowError, RecursionError):
        data = read_optional(directory.state_dir / _FILE, limit=1 << 16) if directory.is_saved else None
        times = {name: float(at) for name, at in json.loads(data or b"{}").items()}
        return {name: at for name, at in times.items() if 0 < at <= time.time()}
    return {}


def record_declarations(directory: Directory, remedies: Sequence[Remedy]) -> None:
    """Record the nodes that these remedies have declared dead."""
    for remedy in remedies:
        if remedy.pacemaker_change is PacemakerChange.CONFIRM_DEAD:
            _write(directory, read_declarations(directory) | dict.fromkeys(remedy.pacemaker_nodes, time.time()))


def forget_declarations(directory: Directory, returned: Collection[str]) -> None:
    """Forget the nodes that are back."""
    declared = read_declarations(directory)
    if not declared.keys().isdisjoint(returned):
        _write(directory, {name: at for name, at in declared.items() if name not in returned})


def _write(directory: Directory, declared: Mapping[str, float]) -> None:
    """The record only chooses the doctor's words, so a full disk must not turn the fix into an error."""
    with suppress(CorotuiError):
        write_atomic(directory.make_state_dir() / _FILE, json.dumps(declared).encode(), mode=0o600)
