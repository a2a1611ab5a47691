"""Divides a change into the stages that Pacemaker reacts to. Pure."""

from collections.abc import Collection, Iterator, Sequence

from corotui.classes import dataclass
from corotui.engine.predict.impact import Impact, QuorumEffect
from corotui.engine.predict.votes import stop_groups
from corotui.engine.requests import StartOrder

_GAINS_QUORUM = (QuorumEffect.REGAINED, QuorumEffect.FORCED)


@dataclass(frozen=True, slots=True)
class Stage:
    """Nodes on which Pacemaker stops or starts together, or a change of quorum."""

    stopping: tuple[str, ...] = ()
    starting: tuple[str, ...] = ()
    quorum: bool | None = None
    """Whether the cluster has quorum from this stage on, or None if that does not change."""
    is_cold_start: bool = False
    """True if Pacemaker is not running on any node before this stage, so it has forgotten the cluster's state."""
    forgotten: tuple[str, ...] = ()
    """The Pacemaker names of unclean nodes that are deleted. Pacemaker then acts as if they had been fenced."""


def stages_of(
    impact: Impact, order: StartOrder, running: Collection[str], starts: Collection[str], *, is_quorate_after: bool
) -> list[Stage]:
    """Return the stages of a change in order.

    `running` are the nodes on which Pacemaker runs now, and `starts` those on which the change starts or restarts it.
    """
    stages = []
    active = set(running)
    for stopping, starting in _groups(impact, order, running, starts):
        if stopping := tuple(name for name in stopping if name in active):
            stages.append(Stage(stopping=stopping))
            active -= set(stopping)
        if active and impact.quorum.is_lost:
            stages.append(Stage(quorum=False))
        starting = tuple(name for name in starting if name in starts)
        regains_quorum = impact.quorum.effect is QuorumEffect.INTERRUPTED
        if starting or (active and regains_quorum):
            stages.append(Stage(starting=starting, quorum=is_quorate_after, is_cold_start=not active))
            active |= set(starting)
    if active and not stages and (impact.quorum.is_lost or impact.quorum.effect in _GAINS_QUORUM):
        stages.append(Stage(quorum=is_quorate_after))
    return stages


def _groups(
    impact: Impact, order: StartOrder, running: Collection[str], starts: Collection[str]
) -> Iterator[tuple[Sequence[str], Sequence[str]]]:
    """Yield the nodes on which corosync stops together, each with the nodes that start afterwards."""
    if impact.removed:
        yield impact.removed, ()
    joining = [name for name in starts if name not in impact.restarted]
    # A node outside the main partition counts as started, but its daemons are restarted.
    stopping = [*impact.stopped, *(name for name in joining if name in running)]
    if order is StartOrder.TOGETHER:
        stopping += impact.restarted
        joining += impact.restarted
    if stopping or joining:
        yield stopping, joining
    if order is StartOrder.ROLLING:
        for group in stop_groups(impact.restarted, order):
            yield group, group
