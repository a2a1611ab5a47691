"""Reads an Ansible inventory by running `ansible-inventory`."""

import asyncio
import json
import os
import re
import shutil
import signal
import sys
from contextlib import suppress
from pathlib import Path

from corotui.cluster.ansible import group_hosts
from corotui.cluster.commands import command
from corotui.cluster.node_list import NodeList, inventory_list
from corotui.errors import FileError, UsageError

_PROGRAM = "ansible-inventory"
_TIMEOUT = 120  # seconds; a dynamic inventory may query a cloud
_MAX_OUTPUT = 64 << 20  # bytes


async def read_inventory(path: str, group: str | None) -> NodeList:
    """Return the hosts of a group in an inventory file or directory. Raises UsageError.

    The program's output stays in memory and is never shown, because it contains the inventory's passwords. That
    includes its error messages, which quote the inventory.
    """
    program = shutil.which(_PROGRAM)
    if program is None:
        raise UsageError(
            f"--inventory needs the program {_PROGRAM}, which is not installed.",
            next_step="Install the package ansible-core, or list the nodes as NAME=USER@HOST.",
        )
    if not os.access(path, os.F_OK):
        raise FileError(path, "no such file")
    advice = f"run `{command(_PROGRAM, '-i', path, '--list')}` to see why"
    try:
        code, output, errors = await _run(program, path)
    except TimeoutError:
        raise FileError(path, f"{_PROGRAM} did not finish within {_TIMEOUT} s; {advice}") from None
    except OSError as error:
        raise UsageError(f"Cannot run {program}: {error.strerror}.") from None
    if code != 0 and re.search(rb"(?i)vault (secret|password)|decrypt", errors):
        raise FileError(path, "needs a vault password; set ANSIBLE_VAULT_PASSWORD_FILE to the file that contains it")
    inventory = None
    with suppress(ValueError, RecursionError):
        inventory = json.loads(output, object_hook=lambda value: value.get("__ansible_unsafe", value))
    if code != 0 or not isinstance(inventory, dict):
        raise FileError(path, f"{_PROGRAM} cannot read this inventory; {advice}")
    return inventory_list(group_hosts(inventory, group))


async def _run(program: str, path: str) -> tuple[int, bytes, bytes]:
    """Return the exit code, stdout and stderr of ansible-inventory."""
    # By default, Ansible only warns about a file that it cannot parse, and continues without its hosts.
    settings = {"ANSIBLE_INVENTORY_UNPARSED_FAILED": "1", "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "1"}
    if sys.platform == "linux":
        settings["LC_ALL"] = "C.UTF-8"  # Ansible refuses to start in other encodings
    process = await asyncio.create_subprocess_exec(
        *(program, f"--inventory={Path.cwd() / path}", "--list"),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env=os.environ | settings,
        start_new_session=True,  # so that an inventory script is killed with it
    )

    async def read(stream: asyncio.StreamReader | None) -> bytes:
        assert stream is not None
        try:
            await stream.readexactly(_MAX_OUTPUT)
        except asyncio.IncompleteReadError as end:
            return end.partial
        raise FileError(path, f"{_PROGRAM} printed more than {_MAX_OUTPUT >> 20} MiB")

    try:
        async with asyncio.timeout(_TIMEOUT):
            output, errors = await asyncio.gather(read(process.stdout), read(process.stderr))
            return await process.wait(), output, errors
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
