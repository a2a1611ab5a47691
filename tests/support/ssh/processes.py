"""Finds local processes by their command line."""

import asyncio
from collections.abc import Callable
from pathlib import Path


def running(word: str) -> list[int]:
    """Return the IDs of the processes with `word` in their command line, excluding zombies."""
    process_ids = []
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        try:
            command_line = (entry / "cmdline").read_bytes()
        except OSError:
            continue
        if word.encode() in command_line:
            process_ids.append(int(entry.name))
    return process_ids


async def wait_until_gone(word: str) -> None:
    """Wait until no process has `word` in its command line. Only pytest's timeout limits the wait."""
    await _until(lambda: not running(word))


async def wait_until_running(word: str) -> None:
    """Wait until a process has `word` in its command line."""
    await _until(lambda: bool(running(word)))


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110 - there is no event to wait for
        await asyncio.sleep(0.02)
