"""Predicts what is lost when the databases of /etc/pve merge. Pure.

Each node has a whole database. When nodes meet, with or without quorum, pmxcfs keeps the database with the most writes
and discards the others. Between equal counts, the later write decides (`dcdb_select_leader` in its dcdb.c).

Nodes that have quorum together share one database, and count as one side. Every other node is a side of its own.
"""

from collections.abc import Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Absent, Unread
from corotui.stack.facts.pmxcfs import FileList, GuestList, Pmxcfs, PmxcfsState, WriteCount, format_guests
from corotui.stack.facts.pmxcfs_files import format_files, has_diverged, missing_files, own_changes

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
    files: FileList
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
        """The same sentences, by a node outside the quorate partition that would cause or suffer the loss."""
        members = self._members
        losses = {}
        for winner in self._winners:
            if winner is members:
                continue
            sentences = self._describe_loss(winner) if members is None else _describe_overwrite(winner, members)
            if text := " ".join(sentences):
                losses[winner.node] = text
        if members is not None and members in self._winners:
            for side in self._rivals:
                if side.node not in losses and (lost := _lost_files(side, members)):
                    losses[side.node] = (
                        f"{side.node} has changed its /etc/pve while it was separated from the members. "
                        f"When {side.node} joins, its version of {format_files(lost)} would be lost."
                    )
        return losses

    @property
    def unread(self) -> dict[str, Unread]:
        """The failed queries that leave the result of the merge open, by node."""
        if len(self._rivals) < 2:
            return {}
        unread = {side.node: side.writes for side in self._rivals if isinstance(side.writes, Unread)}
        unread = unread or {side.node: side.files for side in self._rivals if isinstance(side.files, Unread)}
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
            "It is unknown whether configurations are lost when the nodes meet."
        )

    @property
    def dropped(self) -> tuple[str, ...]:
        """A sentence for the guests and files of each side that the winning members lack, and may have deleted."""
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
            if not isinstance(side.files, Mapping) or not isinstance(members.files, Mapping):
                continue
            if paths := missing_files(side.files, members.files):
                sentences.append(
                    f"When {side.node} joins, it loses {format_files(paths)}, which only its /etc/pve has."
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

    def _describe_loss(self, winner: Side) -> Iterator[str]:
        losers = [side for side in self._rivals if _missing_guests(side, winner) or _lost_files(side, winner)]
        if not losers:
            return
        names = format_list([side.node for side in losers], most=4)
        yield f"When the nodes meet, the /etc/pve of {winner.node} can replace that of {names}."
        if guests := {guest for side in losers for guest in _missing_guests(side, winner)}:
            yield f"The configuration of {format_guests(guests)} would be lost."
        if files := {path for side in losers for path in _lost_files(side, winner)}:
            yield f"The replaced version of {format_files(files)} would be lost."


def _describe_overwrite(winner: Side, members: Side) -> Iterator[str]:
    """A node can have more writes than the members only if it has had quorum without them."""
    if isinstance(members.writes, Unread):
        return
    lost = _missing_guests(members, winner)
    files = _lost_files(members, winner)
    start = f"When {winner.node} joins, its /etc/pve"
    if winner.writes != members.writes:
        yield f"{start} will replace that of the members, because it has had more writes."
    elif lost or files:
        yield f"{start} may replace that of the members, because it has had as many writes, but other ones."
    if lost:
        yield f"The configuration of {format_guests(lost)} would be lost."
    if files:
        yield f"The members' version of {format_files(files)} would be lost."


def _lost_files(side: Side, winner: Side) -> list[str]:
    """Return the files whose changes on `side` are known not to have reached `winner`."""
    if not (isinstance(side.files, Mapping) and isinstance(winner.files, Mapping) and isinstance(side.writes, int)):
        return []
    # A database with as many writes cannot be behind, and the members are never behind a node outside.
    may_be_behind = side.writes != winner.writes and not side.is_quorate
    if may_be_behind and not has_diverged(side.files, side.writes, winner.files):
        return []
    return own_changes(side.files, winner.files)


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
            sides.append(
                Side(node.name, pmxcfs.write_count, pmxcfs.guest_list, pmxcfs.files, is_standalone=is_standalone)
            )
    sides += [_quorate_side(members) for members in partitions.values()]
    return Merge(tuple(sides))


def _quorate_side(members: Sequence[MergingNode]) -> Side:
    """Return the database of a partition, from the first of the members on which the most could be read."""
    candidates = []
    for node in members:
        pmxcfs = node.pmxcfs or _UNQUERIED
        candidates.append(Side(node.name, pmxcfs.write_count, pmxcfs.guest_list, pmxcfs.files, is_quorate=True))
    return min(candidates, key=_unread_parts)


def _unread_parts(side: Side) -> tuple[bool, bool, bool]:
    return not isinstance(side.writes, int), isinstance(side.files, Unread), isinstance(side.guests, Unread)
