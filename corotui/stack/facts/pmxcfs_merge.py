"""Predicts what is lost when the databases of /etc/pve merge. Pure.

Each node has a whole database. When nodes meet, with or without quorum, pmxcfs keeps the database with the most writes
and discards the others. Between equal counts, the later write decides (`dcdb_select_leader` in its dcdb.c).

Nodes that have quorum together share one database, and count as one side. Every other node is a side of its own.
"""

from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Absent, Unread
from corotui.stack.facts.pmxcfs import GuestList, Pmxcfs, PmxcfsState, WriteCount, format_guests

_QUORATE = (PmxcfsState.OK, PmxcfsState.BLOCKED)
_UNDECIDED = (PmxcfsState.SYNCING, PmxcfsState.FROZEN, PmxcfsState.UNKNOWN)
"""The states in which only the other nodes know whether a node is connected."""
_UNQUERIED = Pmxcfs(PmxcfsState.UNKNOWN)


@dataclass(frozen=True, slots=True)
class MergingNode:
    """A node whose pmxcfs may meet that of the others."""

    name: str
    pmxcfs: Pmxcfs | None
    """None if the query has failed."""
    is_stopped: bool = False
    """True if corosync is known not to run there."""


@dataclass(frozen=True, slots=True)
class Side:
    """One version of /etc/pve."""

    node: str
    """The node on which it was read, and on which it can be saved."""
    writes: WriteCount
    guests: GuestList
    is_quorate: bool = False
    is_standalone: bool = False


@dataclass(frozen=True, slots=True)
class Merge:
    """The versions of /etc/pve on a set of nodes, and what their merge would do."""

    sides: tuple[Side, ...] = ()
    """The quorate sides come last."""

    @property
    def is_split(self) -> bool:
        """True unless all nodes share one quorate database."""
        return len(self.sides) > 1 or any(not side.is_quorate for side in self.sides)

    @property
    def backups(self) -> tuple[str, ...]:
        """One node of each side that may have a database."""
        return tuple(side.node for side in self.sides if not isinstance(side.writes, Absent))

    @property
    def loss(self) -> str:
        """Sentences about what the merge would certainly or probably overwrite, or ""."""
        return " ".join(self.losses.values())

    @property
    def losses(self) -> dict[str, str]:
        """The same sentences, by the node whose database may win."""
        members = self._members
        losses = {}
        for winner in self._winners:
            if winner is members:
                continue
            sentences = self._describe_lost_guests(winner) if members is None else _describe_overwrite(winner, members)
            if text := " ".join(sentences):
                losses[winner.node] = text
        return losses

    @property
    def unread(self) -> dict[str, Unread]:
        """The failed queries that leave the result of the merge open, by node."""
        if len(self._rivals) < 2:
            return {}
        unread = {side.node: side.writes for side in self._rivals if isinstance(side.writes, Unread)}
        counts = {side.writes for side in self._rivals}
        if unread or self._members is not None or len(counts) == 1:
            return unread
        # Without quorum, only the guests show whether the right side wins.
        return {side.node: side.guests for side in self._rivals if isinstance(side.guests, Unread)}

    @property
    def gap(self) -> str:
        """A sentence about these queries, or ""."""
        unread = self.unread
        if not unread:
            return ""
        names = format_list(list(unread), most=4)
        reasons = "; ".join(dict.fromkeys(reading.reason for reading in unread.values()))
        return (
            f"The database of /etc/pve could not be read on {names} ({reasons}). "
            "It is unknown whether guest configurations are lost when the nodes meet."
        )

    @property
    def dropped(self) -> tuple[str, ...]:
        """A sentence for each side that has guests which the winning members lack. They may have deleted them."""
        members = self._members
        if members is None or isinstance(members.guests, Unread) or self.loss or self.gap:
            return ()
        sentences = []
        for side in self._rivals:
            if isinstance(side.guests, Unread):
                sentences.append(f"The guests in the /etc/pve of {side.node} could not be listed.")
            elif own := _missing_guests(side, members):
                sentences.append(
                    f"Only the /etc/pve of {side.node} has {format_guests(own)}. "
                    f"When {side.node} joins, that configuration is deleted there too."
                )
        return tuple(sentences)

    @property
    def _rivals(self) -> list[Side]:
        """The sides that take part. The pmxcfs of a standalone node does not connect to corosync."""
        return [side for side in self.sides if not side.is_standalone and not isinstance(side.writes, Absent)]

    @property
    def _members(self) -> Side | None:
        """The side whose files count. Without one quorate side, the node that had quorum last may be any of them."""
        quorate = [side for side in self._rivals if side.is_quorate]
        return quorate[0] if len(quorate) == 1 else None

    @property
    def _winners(self) -> list[Side]:
        """The sides with the most writes, of those that were read."""
        counts = [side.writes for side in self._rivals if isinstance(side.writes, int)]
        return [side for side in self._rivals if counts and side.writes == max(counts)]

    def _describe_lost_guests(self, winner: Side) -> Iterator[str]:
        losers = [side for side in self._rivals if _missing_guests(side, winner)]
        if not losers:
            return
        lost = {guest for side in losers for guest in _missing_guests(side, winner)}
        names = format_list([side.node for side in losers], most=4)
        yield f"When the nodes meet, the /etc/pve of {winner.node} can replace that of {names}."
        yield f"The configuration of {format_guests(lost)} would be lost."


def _describe_overwrite(winner: Side, members: Side) -> Iterator[str]:
    """A node can have more writes than the members only if it has had quorum without them."""
    if isinstance(members.writes, Unread):
        return
    lost = _missing_guests(members, winner)
    start = f"When {winner.node} joins, its /etc/pve"
    if winner.writes != members.writes:
        yield f"{start} will replace that of the members, because it has had more writes."
    elif lost:
        yield f"{start} may replace that of the members, because it has had as many writes, but other ones."
    if lost:
        yield f"The configuration of {format_guests(lost)} would be lost."


def _missing_guests(side: Side, winner: Side) -> set[str]:
    """Return the guests of `side` that `winner` is known to lack."""
    if isinstance(side.guests, Mapping) and isinstance(winner.guests, Mapping):
        return set(side.guests) - set(winner.guests)
    return set()


def predict_merge(nodes: Sequence[MergingNode]) -> Merge:
    """Return the sides to which the nodes belong."""
    partitions: dict[tuple[str, ...], list[MergingNode]] = {}
    others = []
    for node in nodes:
        if node.pmxcfs is not None and node.pmxcfs.state in _QUORATE and not node.is_stopped:
            partitions.setdefault(node.pmxcfs.online, []).append(node)
        else:
            others.append(node)
    connected = next(iter(partitions)) if len(partitions) == 1 else ()
    sides = []
    for node in others:
        pmxcfs = node.pmxcfs or _UNQUERIED
        if node.name in connected and pmxcfs.state in _UNDECIDED and not node.is_stopped:
            partitions[connected].append(node)
        else:
            is_standalone = pmxcfs.state is PmxcfsState.STANDALONE
            sides.append(Side(node.name, pmxcfs.write_count, pmxcfs.guest_list, is_standalone=is_standalone))
    sides += [_quorate_side(members) for members in partitions.values()]
    return Merge(tuple(sides))


def _quorate_side(members: Sequence[MergingNode]) -> Side:
    """Return the database of a partition, from the first of the members on which the most could be read."""
    candidates = []
    for node in members:
        pmxcfs = node.pmxcfs or _UNQUERIED
        candidates.append(Side(node.name, pmxcfs.write_count, pmxcfs.guest_list, is_quorate=True))
    return min(candidates, key=lambda side: (not isinstance(side.writes, int), isinstance(side.guests, Unread)))
