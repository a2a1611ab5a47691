"""Applies `predict_quorum` to the votes in corosync.conf and in the running daemons. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.conf.document import conf_nodes, numbered_nodes, parse
from corotui.conf.effects import compute_quorum
from corotui.engine.predict.impact import (
    Duration,
    QuorumEffect,
    QuorumImpact,
    VoteCount,
)
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.requests import StartOrder
from corotui.monitor.model import Ring
from corotui.monitor.quorum import QuorumRules, forecast_stop, predict_quorum


@dataclass(frozen=True, slots=True)
class Votes:
    """The vote counts of a cluster."""

    rules: QuorumRules
    members: tuple[str, ...]
    waits: bool = False
    """True if wait_for_all withholds quorum until all nodes have been seen at the same time."""

    @property
    def total(self) -> int:
        """The votes of all nodes and the quorum device."""
        return self.rules.expected or 0

    @property
    def needed(self) -> int:
        """The votes required for quorum."""
        return self.rules.needed or 0

    @property
    def present(self) -> int:
        """The number of votes that the members and the quorum device cast."""
        return min(predict_quorum(self.rules, self.members).votes, self.total)

    @property
    def has_quorum(self) -> bool:
        """True if the members have quorum."""
        return predict_quorum(self.rules, self.members).is_quorate and not self.waits

    @property
    def depends_on_device(self) -> bool:
        """True if the members have quorum only with the vote of the quorum device."""
        return self.has_quorum and not predict_quorum(self.rules, self.members, reaches_device=False).is_quorate

    def after(self, stopping: Collection[str]) -> Votes:
        """Return the votes that remain after these nodes stop."""
        return replace(self, members=tuple(name for name in self.members if name not in stopping))

    @property
    def count(self) -> VoteCount:
        """The present, total and required votes as a `VoteCount`."""
        return VoteCount(self.present, self.total, self.needed)

    def __str__(self) -> str:
        return f"{self.present} of {self.total}"


def _is_device_voting(inputs: PlanInputs) -> bool:
    """A member whose votes were not read follows the others. If none was read, the vote is not relied on."""
    readings = [inputs.snapshots[name].device_votes for name in inputs.main_ring]
    counts = [reading for reading in readings if not isinstance(reading, Unread)]
    if readings and not counts:
        return False
    return all(counts)


def _rules_in_file(inputs: PlanInputs, conf: bytes, *, starts_device: bool = False) -> QuorumRules:
    """Return the rules of a corosync.conf. Votes are not counted for corosync 1.x, which counts them differently."""
    document = parse(conf)
    release = inputs.target_release
    cmap = document.cmap(release)
    quorum = compute_quorum(cmap, release, len(inputs.cluster.nodes))
    if quorum is None or release.grammar == 1:
        return QuorumRules({}, len(inputs.cluster.nodes), needed=None)
    algorithm = cmap.text("quorum.device.net.algorithm") or "ffsplit"
    device_is_voting = starts_device or _is_device_voting(inputs)
    if algorithm == "ffsplit" and 2 * len(inputs.main_ring) < len(quorum.node_votes):
        device_is_voting = True  # it withholds its vote from so few nodes, and casts it when more have started
    return QuorumRules(
        node_votes={node.label: node.votes for node in conf_nodes(document)},
        node_count=len(quorum.node_votes),
        needed=quorum.quorum,
        expected=quorum.votes,
        device_votes=quorum.device_votes if device_is_voting else 0,
        device_algorithm=algorithm,
        wait_for_all=quorum.wait_for_all,
    )


def votes_in_file(inputs: PlanInputs, members: Collection[str], conf: bytes | None = None) -> Votes | None:
    """Return the votes of `members` according to `conf`, which defaults to the corosync.conf to roll out.

    Returns None without votequorum, and for corosync 1.x.
    """
    rules = _rules_in_file(inputs, inputs.conf if conf is None else conf)
    if rules.needed is None:
        return None
    return Votes(rules, tuple(dict.fromkeys(members)))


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
        return inputs.ring.quorate or inputs.ring.is_quorum_unread
    votes = running_votes(inputs)
    return votes is None or votes.has_quorum


def is_quorate_with(
    inputs: PlanInputs, present: Collection[str], *, forms_again: bool, starts_device: bool = False
) -> bool:
    """True if these nodes have quorum under the new corosync.conf.

    `forms_again` is True if quorum is missing at some point. wait_for_all then applies again, even to a node that
    keeps running (exec/votequorum.c, are_we_quorate). `starts_device` is True if the change starts corosync-qdevice.
    """
    rules = _rules_in_file(inputs, inputs.conf, starts_device=starts_device)
    return predict_quorum(rules, present, forms_again=forms_again).is_quorate


def awaited_nodes(inputs: PlanInputs, present: Collection[str]) -> tuple[str, ...]:
    """Return the other nodes that wait_for_all requires before these nodes can regain quorum."""
    if not present or not inputs.target_effects.wait_for_all:
        return ()
    return tuple(node.label for node in conf_nodes(parse(inputs.conf)) if node.label not in present)


def stop_groups(names: Sequence[str], order: StartOrder) -> list[Sequence[str]]:
    """Return the groups of nodes that are stopped at the same time."""
    if order is StartOrder.ROLLING:
        return [[name] for name in names]
    return [names] if names else []


def _keeps_majority(ring: Ring, groups: Sequence[Sequence[str]]) -> bool:
    """True if most nodes stay members while each group is stopped. This stands in for votes that were not read."""
    members = max((set(view.members) for view in ring.nodes), key=len)
    return all(2 * len(members.difference(group)) > ring.expected_count for group in groups)


def quorum_during_stops(
    ring: Ring,
    groups: Sequence[Sequence[str]],
    *,
    is_quorate_after: bool,
    outage: Duration | None = None,
    joining: Sequence[str] = (),
) -> QuorumImpact:
    """Return the effect on quorum of stopping each group of nodes in turn, using the running daemons' votes.

    The nodes in `joining` are started before the first group stops. Each counts as one vote.
    """
    if ring.is_quorum_unread and groups:
        if _keeps_majority(ring, groups):
            return QuorumImpact(QuorumEffect.NOT_COUNTED)
        if not is_quorate_after:
            return QuorumImpact(QuorumEffect.LOST)
        return QuorumImpact(QuorumEffect.INTERRUPTED, None, outage, len(groups))
    if not ring.quorate:
        return QuorumImpact(QuorumEffect.REGAINED if is_quorate_after else QuorumEffect.ABSENT)
    forecasts = [forecast_stop(ring, group, joining) for group in groups if set(group) & set(ring.members)]
    if not forecasts:
        return QuorumImpact(QuorumEffect.UNAFFECTED)
    worst = min(forecasts, key=lambda forecast: (forecast.keeps_quorum, forecast.votes_left or 0))
    votes = None
    if worst.votes_left is not None and worst.quorum is not None:
        votes = VoteCount(worst.votes_left, worst.votes, worst.quorum)
    if worst.keeps_quorum:
        return QuorumImpact(QuorumEffect.NOT_COUNTED if votes is None else QuorumEffect.KEPT, votes)
    if not is_quorate_after:
        return QuorumImpact(QuorumEffect.LOST, votes)
    interruptions = sum(not forecast.keeps_quorum for forecast in forecasts)
    return QuorumImpact(QuorumEffect.INTERRUPTED, votes, outage, interruptions)
