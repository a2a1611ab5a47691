"""The files of a simulated PostgreSQL instance, and which writes they contain. Uses none of corotui's comparisons."""

from dataclasses import dataclass, field

RUNNING = "running"
STOPPED = "stopped"
CRASHED = "crashed"
COPIED = "copied"
_CHECKPOINT_BYTES = 0x10000


@dataclass
class SimulatedData:
    timeline: int = 1
    position: int = 0x800000
    forks: dict[int, int] = field(default_factory=dict)
    """The position at which each earlier timeline was left."""
    state: str = STOPPED
    is_primary: bool = False

    def contains(self, other: SimulatedData) -> bool:
        """True if this instance has every write of the other."""
        if any(self.forks.get(timeline) != position for timeline, position in other.forks.items()):
            return False
        if other.timeline == self.timeline:
            return other.position <= self.position
        return other.position <= self.forks.get(other.timeline, -1)

    def take_writes_of(self, other: SimulatedData) -> None:
        self.timeline = other.timeline
        self.position = other.position
        self.forks = dict(other.forks)

    def promote(self) -> None:
        self.forks[self.timeline] = self.position
        self.timeline += 1
        self.is_primary = True

    def text(self) -> str:
        """Return the output of stored.sh, as tests/fixtures/replication/stored.json has recorded it."""
        status = "in production" if self.is_primary or self.state == COPIED else "in archive recovery"
        if self.state == STOPPED:
            status = "shut down" if self.is_primary else "shut down in recovery"
        # Only a clean shutdown records how far an instance has come.
        recorded = self.position - 1
        if self.state != STOPPED:
            recorded = max(recorded - recorded % _CHECKPOINT_BYTES, *self.forks.values(), 0)
        lines = [
            "Database system identifier:           7725394273565048844",
            f"Database cluster state:               {status}",
            f"Latest checkpoint location:           0/{recorded:X}",
            f"Latest checkpoint's TimeLineID:       {self.timeline}",
            "Minimum recovery ending location:     0/0",
            "Min recovery ending loc's timeline:   0",
            f"newest: {self.timeline:08X}0000000000000009",
            "free: 12313096 /var/lib/pgsql/data",
            "synchronous: ANY 1 (*)",
        ]
        if self.state in (RUNNING, COPIED):
            lines.append(f"{self.state}: yes")
        for parent, position in self.forks.items():
            lines.append(f"{self.timeline:08X}.history: {parent}\t0/{position:X}\tno recovery target specified")
        return "\n".join(lines)
