"""Divide the lines of a node into boots. Its logs mark the same boot in different ways, and at different times."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.logs.formats import ParsedLine
from corotui.logs.model import Boot, LogLine

BOOT_PROGRAM = "boot"
"""The program of the line that stands for the start of a boot."""
KERNEL_START = "Linux version "
BOOT_BURST = 4.0
"""A line that is at most this many seconds before the kernel's first message belongs to the same boot."""
_MAX_STAMP_DELAY = 180.0
"""How late a syslog daemon may start, and so stamp the first messages of a boot."""


@dataclass(frozen=True, slots=True)
class BootStart:
    """One log's evidence that a node booted between two of its lines."""

    before: float | None
    """The time of the last line of the previous boot, or None if the log begins with this boot."""
    first: LogLine
    id: str = ""


def is_kernel_start(line: ParsedLine | LogLine) -> bool:
    """True for the kernel's first message."""
    return line.program == "kernel" and line.text.startswith(KERNEL_START)


def boot_starts(lines: Sequence[LogLine], markers: Sequence[str | None]) -> Iterator[BootStart]:
    """Yield the boots in one log of one node. `markers` has the `ParsedLine.boot` of each line."""
    for number, (line, marker) in enumerate(zip(lines, markers, strict=True)):
        first = number
        if marker is None:
            if not is_kernel_start(line):
                continue
            while first and markers[first] is None and abs(line.at - lines[first - 1].at) <= BOOT_BURST:
                first -= 1
        earliest = min(lines[first : number + 1], key=lambda early: early.at)
        yield BootStart(lines[first - 1].at if first else None, earliest, marker or "")


def with_boots(lines: Sequence[LogLine], starts: Iterable[BootStart]) -> tuple[list[LogLine], tuple[Boot, ...]]:
    """Return the lines of a node with their boot set and one marker line per boot, and the period of each boot.

    `lines` must be in time order.
    """
    boots = _distinct(starts)
    if not boots:
        return list(lines), ()
    times = [boot.first.at for boot in boots]
    ids = ["first", *(boot.id or f"{boot.first.at:.3f}" for boot in boots)]
    by_boot: dict[str, list[LogLine]] = {name: [] for name in ids}
    for boot, name in zip(boots, ids[1:], strict=True):
        marker = f"-- Boot {boot.id} --" if boot.id else "-- Reboot --"
        by_boot[name].append(replace(boot.first, program=BOOT_PROGRAM, pid=None, text=marker, boot=name))
    started = set()
    for line in lines:
        name = ids[bisect_right(times, line.at)]
        if is_kernel_start(line):
            if name in started:  # syslog's late copy
                continue
            started.add(name)
        by_boot[name].append(replace(line, boot=name))
    periods = tuple(Boot(name, own[0].at, own[-1].at) for name, own in by_boot.items() if own)
    return [line for own in by_boot.values() for line in own], periods


def _distinct(starts: Iterable[BootStart]) -> list[BootStart]:
    """Return the earliest evidence of each boot, oldest first."""
    boots: list[BootStart] = []
    seen = {""}
    for start in sorted(starts, key=lambda start: start.first.at):
        if start.id and start.id in seen:
            continue
        seen.add(start.id)
        if boots and _is_same_boot(boots[-1], start):
            boots[-1] = replace(boots[-1], id=boots[-1].id or start.id)
        else:
            boots.append(start)
    return boots


def _is_same_boot(earlier: BootStart, later: BootStart) -> bool:
    if earlier.id and later.id:
        return False
    delay = later.first.at - earlier.first.at
    if delay <= later.first.resolution + earlier.first.resolution:
        return True
    if later.before is not None and later.before >= earlier.first.at:
        return False
    # The journal of one unit has its first line long after the boot, but the kernel logs immediately.
    return delay <= _MAX_STAMP_DELAY or (later.before is not None and later.first.program != "kernel")
