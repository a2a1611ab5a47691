"""Decides whether a PostgreSQL instance can follow a primary, from their timelines. Pure."""

from corotui.classes import dataclass
from corotui.patterns import regex

_FORK = regex(r"(?m)^(\d{1,10})\s+([0-9A-F]{1,8}/[0-9A-F]{1,8})\s")


@dataclass(frozen=True, slots=True)
class Lineage:
    """Where the data of an instance comes from. Reports store the fields by name."""

    system: str = ""
    timeline: int = 0
    """0 if it is unknown."""
    position: int = 0
    """The WAL position that the instance has at least reached."""
    forks: tuple[tuple[int, int], ...] = ()
    """Each earlier timeline, with the position at which the next one began. Empty if that is unknown."""
    oldest: int = 0
    """The position at which the oldest WAL file of the instance begins. 0 if it is unknown."""
    resumes_at: int = 0
    """The position from which it needs the primary's WAL. 0 if that is unknown, or if it can use an archive."""


def parse_position(text: str) -> int:
    """Return the number for an LSN such as "0/628E40". Raises ValueError."""
    high, low = text.split("/")
    return (int(high, 16) << 32) + int(low, 16)


def segment_start(name: str, size: int) -> int:
    """Return the position at which a WAL file begins, from the last 16 digits of its name. Raises ValueError."""
    return (int(name[-16:-8], 16) << 32) + int(name[-8:], 16) * size


def lacks_wal(standby: Lineage, primary: Lineage) -> bool:
    """True if the primary has removed WAL that the standby still needs."""
    return 0 < standby.resumes_at < primary.oldest


def parse_forks(history: str) -> tuple[tuple[int, int], ...]:
    """Parse a timeline's history file."""
    return tuple((int(parent), parse_position(position)) for parent, position in _FORK.findall(history))


def find_divergence(standby: Lineage, primary: Lineage) -> str:
    """Return why the standby can never follow the primary, or ""."""
    if standby.system != primary.system:
        return "its system identifier differs from the primary's"
    if not standby.timeline or not primary.timeline:
        return ""
    if standby.timeline > primary.timeline:
        return f"its timeline {standby.timeline} is newer than the primary's"
    # Two nodes that are promoted without seeing each other choose the same number for their new timelines.
    for own, other in zip(standby.forks, primary.forks, strict=False):
        if own != other:
            return f"it left timeline {own[0]} at another position than the primary"
    for parent, position in primary.forks:
        if parent == standby.timeline and standby.position > position:
            return f"it has writes on timeline {standby.timeline} that the primary lacks"
    return ""
