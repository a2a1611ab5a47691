"""Chooses among the new lines if there are too many to read. Pure."""

from collections.abc import Iterator, Sequence

from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.novelty import NewLine
from corotui.logs.errors.last_errors import explanatory_weight
from corotui.logs.errors.quotes import Gravity
from corotui.stack.pacemaker.resource_config import ResourceConfig

_LONG_BURST = 12  # lines
_BURST_GAP = 2.0  # seconds between two lines of a burst
_LATE = 300.0  # seconds; few operations have a longer timeout
_SAME_MOMENT = 1.0  # seconds; the CIB has whole seconds
_KEPT_AT_END = 2  # a program that hangs has last logged what it waits for


def without_bursts(lines: Sequence[NewLine]) -> list[NewLine]:
    """Return the lines without the middle of each burst, such as a boot or a first start. Errors stay."""
    dropped = set()
    for burst in _bursts([item for item in lines if not item.is_error]):
        if len(burst) > _LONG_BURST:
            dropped.update(burst[1:-_KEPT_AT_END])
    return [item for item in lines if item not in dropped]


def _bursts(lines: Sequence[NewLine]) -> Iterator[list[NewLine]]:
    """Yield the lines that one program has logged without a pause."""
    open_bursts: dict[tuple[str, str], list[NewLine]] = {}
    for item in lines:
        burst = open_bursts.setdefault((item.line.node, item.line.program), [])
        if burst and item.line.at - burst[-1].line.at > _BURST_GAP:
            yield list(burst)
            burst.clear()
        burst.append(item)
    yield from open_bursts.values()


def most_telling(focus: LogFocus, lines: Sequence[NewLine], count: int) -> list[NewLine]:
    """Return some lines, oldest first. Half are the gravest errors, and the others are nearest to the moment."""

    def distance(item: NewLine) -> tuple[bool, bool, float]:
        seconds = -item.line.at if focus.at is None else abs(item.line.at - focus.at)
        return _is_aside(focus, item), _is_aftermath(focus, item), seconds

    nearest = sorted(lines, key=distance)
    errors = [item for item in nearest if item.is_error and not _is_aside(focus, item)]
    errors.sort(key=lambda item: (_is_later(focus, item), -explanatory_weight(item.gravity, item.line.text)))
    # One failure logs many errors, and the line that explains it may be the only one of its program.
    chosen = errors[: max(1, count // 2)]
    for item in nearest:
        is_first_of_program = all(other.line.program != item.line.program for other in chosen)
        if is_first_of_program and not _is_aside(focus, item) and not _is_aftermath(focus, item):
            chosen.append(item)
    chosen = list(dict.fromkeys((*chosen, *nearest)))[:count]
    return sorted(chosen, key=lambda item: item.line.at)


def _is_later(focus: LogFocus, item: NewLine) -> bool:
    """True for a line that another program has logged after the moment, such as a client that has lost its server."""
    if focus.at is None or item.line.at <= focus.at + _SAME_MOMENT:
        return False
    return not any(name and name in item.line.program for config in focus.resources for name in _names_of(config))


def _names_of(config: ResourceConfig) -> tuple[str, ...]:
    return config.unit.removesuffix(".service"), config.program


def _is_aftermath(focus: LogFocus, item: NewLine) -> bool:
    """True if a line only reports the failure, as systemd does when the resource's own unit ends."""
    if item.is_error:
        return False
    units = [config.unit for config in focus.resources if config.unit]
    is_of_own_unit = item.line.program == "systemd" and any(unit in item.line.text for unit in units)
    return is_of_own_unit or item.gravity is Gravity.AFTERMATH


def _is_aside(focus: LogFocus, item: NewLine) -> bool:
    """True for a line long after the moment."""
    return focus.at is not None and item.line.at > focus.at + _LATE
