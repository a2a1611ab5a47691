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
    """The votes of a ring."""

    members: Mapping[str, int]
    """Name of each node in the ring -> its votes."""
    device: int
    """Votes that a quorum device casts now."""
    total: int
    """Votes of all nodes and the quorum device."""
    needed: int
    """Votes that quorum needs."""
    waits: bool = False
    """Whether the members have no quorum until they have seen all nodes once (wait_for_all)."""

    @property
    def present(self) -> int:
        """Votes of the members and the quorum device."""
        return min(sum(self.members.values()) + self.device, self.total)

    @property
    def has_quorum(self) -> bool:
        """Whether the members have quorum."""
        return self.present >= self.needed and not self.waits

    def after(self, stopping: Collection[str]) -> Votes:
        """Returns the votes that are left once these nodes are stopped."""
        return replace(self, members={name: each for name, each in self.members.items() if name not in stopping})

    @property
    def count(self) -> VoteCount:
        """The votes as an impact reports them."""
        return VoteCount(self.present, self.total, self.needed)

    def __str__(self) -> str:
        return f"{self.present} of {self.total}"


def votes_in_file(inputs: PlanInputs, members: Collection[str], conf: bytes | None = None) -> Votes | None:
    """Returns the votes that these nodes have by a file, by default the one to roll out.

    None without votequorum, and for corosync 1.x, which counts in another way.
    """
    document, release = parse(inputs.conf if conf is None else conf), inputs.target_release
    quorum = compute_quorum(document.cmap(release), release, len(inputs.cluster.nodes))
    if quorum is None or release.grammar == 1:
        return None
    votes = {node.label: node.votes for node in conf_nodes(document)}
    is_cast = all(inputs.snapshots[name].device_votes for name in inputs.main_ring)
    device = quorum.device_votes if is_cast else 0
    return Votes({name: votes.get(name, 1) for name in members}, device, quorum.votes, quorum.quorum)


def running_votes(inputs: PlanInputs) -> Votes | None:
    """Returns the votes of the ring that runs, by its own file; None if there is no ring or it counts no votes."""
    snapshots = [inputs.snapshots[name] for name in sorted(inputs.main_ring)]
    conf = next((each.conf for each in snapshots if each.conf is not None), None)
    if conf is None:
        return None
    labels = {number: node.label for number, node in numbered_nodes(parse(conf)).items()}
    votes = votes_in_file(inputs, {labels[number] for number in inputs.member_ids if number in labels}, conf)
    waits = all(each.cmap.get("runtime.votequorum.wait_for_all_status") == "1" for each in snapshots)
    return replace(votes, waits=waits) if votes is not None and votes.members else None
