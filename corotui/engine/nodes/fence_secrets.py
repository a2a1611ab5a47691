"""The root-only scripts on the nodes that print the passwords of fence devices.

A device refers to its script with a parameter such as `password_script`. A new password gets a new file, so the update
of the CIB switches all nodes at once, and a rollback needs no copy of the previous password.
"""

import re
import secrets
import shlex
from collections.abc import Collection, Iterable
from contextlib import suppress

from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy

SECRET_DIRECTORIES = ("/etc/corotui", "/etc/corotui/fencing")
SECRET_DIRECTORY = SECRET_DIRECTORIES[-1]
_PATH = regex(rf"{SECRET_DIRECTORY}/[\w-]{{1,100}}\.(\d{{1,9}})\.sh", re.ASCII)
_PRINT = "printf '%s\\n' "  # built into the shell, so the password is in no process's arguments

_READ = RemoteScript(
    f"""\
for path in {SECRET_DIRECTORY}/*.sh; do
  [ ! -f "$path" ] || [ ! -s "$path" ] || {{ printf '%s\\0' "$path" && cat "$path" && printf '\\0'; }} || exit 1
done
""",
    name="read-fence-scripts",
)


def new_secret_path(parameter: str, taken: Iterable[str]) -> str:
    """Return a path for a parameter's script, with a higher number than all paths in `taken`."""
    numbers = [int(match[1]) for match in map(_PATH.fullmatch, taken) if match]
    name = re.sub(r"[^A-Za-z0-9_-]", "_", parameter)[:100]
    return f"{SECRET_DIRECTORY}/{name}.{max(numbers, default=0) + 1}.sh"


def is_secret_path(path: str) -> bool:
    """True if corotui manages the script at this path."""
    return _PATH.fullmatch(path) is not None


def used_secret_paths(cib: CibCopy) -> frozenset[str]:
    """Return the scripts that any value in the configuration mentions."""
    values = (pair.get("value", "") for pair in cib.root.iterfind("configuration//nvpair"))
    return frozenset(match[0] for value in values for match in _PATH.finditer(value))


def secret_script(password: str) -> bytes:
    """Return a script that prints the password. A random line keeps its checksum from revealing the password."""
    lines = ("#!/bin/sh", "# Written by `corotui fencing add`.", f"# {secrets.token_hex(16)}")
    return "\n".join((*lines, f"{_PRINT}{shlex.quote(password)}\n")).encode()


def password_in(script: bytes) -> str | None:
    """Return the password that a script prints, or None if corotui has not written the script."""
    last = script.decode(errors="replace").removesuffix("\n").rpartition("\n")[2]
    with suppress(ValueError):
        words = shlex.split(last)
        if last.startswith(_PRINT) and len(words) == 3:
            return words[2]
    return None


async def read_secret_scripts(shell: Shell) -> dict[str, bytes]:
    """Return the node's scripts by path. The caller must keep them in memory only."""
    result = await _READ.run(shell, purpose=Purpose.SECRET)
    parts = result.stdout.split(b"\0")
    if not result.ok or result.truncated or not all(parts[1::2]):
        raise WorkError(f"Could not read the files in {SECRET_DIRECTORY}.", node=shell.node)
    paths = [path.decode(errors="replace") for path in parts[0:-1:2]]
    return {path: script for path, script in zip(paths, parts[1::2], strict=False) if is_secret_path(path)}


async def write_secret_script(shell: Shell, path: str, script: bytes) -> None:
    """Write a script that only root can read."""
    (await shell.run(command("mkdir", "-p", "-m", "700", SECRET_DIRECTORY), privileged=True)).expect()
    await shell.put(path, script, mode=0o700)


async def delete_unused_scripts(shell: Shell, used: Collection[str]) -> list[str]:
    """Delete the node's scripts that are not in `used`, and return their paths."""
    unused = [path for path in await read_secret_scripts(shell) if path not in used]
    if unused:
        (await shell.run(command("rm", "-f", *unused), privileged=True)).expect()
    return unused
