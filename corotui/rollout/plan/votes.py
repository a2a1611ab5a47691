"""Counts votes from corosync.conf. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from corotui.conf.document import conf_nodes, numbered_nodes, parse
from corotui.conf.effects import compute_quorum
from corotui.rollout.impact import VoteCount
from corotui.rollout.plan.inputs import PlanInputs


@dataclass(frozen=True, slots=True)
class Votes:
    """The vote counts of a cluster."""

    members: Mapping[str, int]
    """The votes of each member, by node name."""
    device: int
    """The votes that a quorum device currently casts."""
    total: int
    """Votes of all nodes and the quorum device."""
    needed: int
    """The votes required for quorum."""
    waits: bool = False
    """True if wait_for_all withholds quorum until all nodes have been seen at the same time."""

    @property
    def present(self) -> int:
        """The number of votes that the current members and the quorum device cast."""
        return min(sum(self.members.values()) + self.device, self.total)

    @property
    def has_quorum(self) -> bool:
        """True if the members have quorum."""
        return self.present >= self.needed and not self.waits

    def after(self, stopping: Collection[str]) -> Votes:
        """Return the votes that remain after these nodes stop."""
        return replace(self, members={name: votes for name, votes in self.members.items() if name not in stopping})

    @property
    def count(self) -> VoteCount:
        """The present, total and required votes as a `VoteCount`."""
        return VoteCount(self.present, self.total, self.needed)

    def __str__(self) -> str:
        return f"{self.present} of {self.total}"


def votes_in_file(inputs: PlanInputs, members: Collection[str], conf: bytes | None = None) -> Votes | None:
    """Return the votes of `members` according to `conf`, which defaults to the corosync.conf to roll out.

    Returns None without votequorum, and for corosync 1.x, which counts votes differently.
    """
    document = parse(inputs.conf if conf is None else conf)
    release = inputs.target_release
    quorum = compute_quorum(document.cmap(release), release, len(inputs.cluster.nodes))
    if quorum is None or release.grammar == 1:
        return None
    votes = {node.label: node.votes for node in conf_nodes(document)}
    device_is_voting = all(inputs.snapshots[name].device_votes for name in inputs.main_ring)
    device = quorum.device_votes if device_is_voting else 0
    return Votes({name: votes.get(name, 1) for name in members}, device, quorum.votes, quorum.quorum)


def running_votes(inputs: PlanInputs) -> Votes | None:
    """Return the votes of the running cluster, or None if it is not running or does not count votes."""
    snapshots = [inputs.snapshots[name] for name in sorted(inputs.main_ring)]
    conf = next((snapshot.conf for snapshot in snapshots if snapshot.conf is not None), None)
    if conf is None:
        return None
    labels = {number: node.label for number, node in numbered_nodes(parse(conf)).items()}
    votes = votes_in_file(inputs, {labels[number] for number in inputs.member_ids if number in labels}, conf)
    waits = all(snapshot.cmap.get("runtime.votequorum.wait_for_all_status") == "1" for snapshot in snapshots)
    return replace(votes, waits=waits) if votes is not None and votes.members else None


def is_quorate_now(inputs: PlanInputs) -> bool:
    """True if the running cluster has quorum.

    The state that the daemons report takes precedence, because corosync.conf does not show the effect of
    last_man_standing, a tie breaker or expected votes that were set manually.
    """
    if inputs.ring is not None:
        return inputs.ring.quorate
    votes = running_votes(inputs)
    return votes is None or votes.has_quorum


def is_quorate_with(inputs: PlanInputs, present: Collection[str], *, forms_again: bool) -> bool:
    """True if these nodes have quorum under the new corosync.conf.

    `forms_again` is True if quorum is missing at some point. wait_for_all then applies again, even to a node that
    keeps running (exec/votequorum.c, are_we_quorate).
    """
    votes = votes_in_file(inputs, present)
    if votes is None or not present:
        return bool(present)
    effects = inputs.target_effects
    waits = forms_again and effects.wait_for_all and len(present) < effects.nodes
    return votes.has_quorum and not waits


def awaited_nodes(inputs: PlanInputs, present: Collection[str]) -> tuple[str, ...]:
    """Return the other nodes that wait_for_all requires before these nodes can regain quorum."""
    if not present or not inputs.target_effects.wait_for_all:
        return ()
    return tuple(node.label for node in conf_nodes(parse(inputs.conf)) if node.label not in present)
