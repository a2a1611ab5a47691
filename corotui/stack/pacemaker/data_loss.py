"""What the loss or the change of a primary does to committed writes. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.replica import Replica, ReplicaState
from corotui.stack.pacemaker.resource import Resource

_LIST_ONLY_NODES = (
    "List only the cluster's nodes in synchronous_standby_names. On the primary, the view pg_stat_replication shows "
    "which receivers confirm commits."
)


class DataEffect(StrEnum):
    """What a change of the primary does to committed writes, from worst to best. The values appear in JSON."""

    AT_RISK = "at-risk"
    UNKNOWN = "unknown"
    VOUCHED = "vouched"
    """The query has failed, and the readiness command stands in for it."""
    CURRENT = "current"
    """The successor is in sync, but the agent does not wait for the writes of the last moment."""
    KEPT = "kept"
    CHECKED = "checked"
    """The operator's readiness command must succeed first."""


@dataclass(frozen=True, slots=True)
class DataImpact:
    """The outcome of a change or a failure for the data of one service."""

    service: str
    effect: DataEffect
    reason: str = field(compare=False)
    """A clause, or the readiness command. It has the lag, which must not make an approved plan look changed."""
    advice: str = field(default="", compare=False)
    """How to remove the risk, if `status` does not show its cause."""

    @property
    def may_lose_data(self) -> bool:
        return self.effect in (DataEffect.AT_RISK, DataEffect.UNKNOWN)


def worst_data_impacts(impacts: Iterable[DataImpact]) -> tuple[DataImpact, ...]:
    """Return the worst effect on each service, and its readiness command."""
    worst: dict[tuple[str, bool], DataImpact] = {}
    for impact in sorted(impacts, key=lambda item: list(DataEffect).index(item.effect)):
        worst.setdefault((impact.service, impact.effect is DataEffect.CHECKED), impact)
    return tuple(worst.values())


def crash_impacts(service: str, resource: Resource, targets: Sequence[str]) -> Iterator[DataImpact]:
    """Yield the effect on the data if the primary is lost, and these nodes take over."""
    traits = traits_of(resource.agent)
    if not traits.has_data:
        return
    reason = "the replication is synchronous"
    if traits.is_postgresql:  # the server does not show the settings of other sessions
        reason += " (but unlogged tables will be empty, and a session can turn synchronous_commit off)"
    complete = []
    for node, replica in resource.replicas.items():
        if replica.commits_wait and replica.state is ReplicaState.IN_SYNC:
            complete.append(node)
    for node in targets:
        replica = resource.replicas.get(node, Replica())
        if node in complete or (complete and traits.elects_newest):
            yield DataImpact(service, DataEffect.KEPT, reason)
        elif replica.state is ReplicaState.UNKNOWN:
            yield DataImpact(service, DataEffect.UNKNOWN, replica.describe(node))
        elif replica.state is not ReplicaState.IN_SYNC:
            yield DataImpact(service, DataEffect.AT_RISK, replica.describe(node))
        elif replica.commits_wait is None:
            yield DataImpact(service, DataEffect.UNKNOWN, f"it is unknown whether commits wait for {node}")
        elif replica.detail:
            advice = _LIST_ONLY_NODES if traits.is_postgresql else ""
            yield DataImpact(service, DataEffect.AT_RISK, f"commits do not wait for {node} ({replica.detail})", advice)
        else:
            lag = f", and {node} is {replica.lag} behind" if replica.lag else ""
            yield DataImpact(service, DataEffect.AT_RISK, f"the replication is asynchronous{lag}")


def describe_data(impact: DataImpact) -> str:
    """Return a clause such as "db loses no data, because node2 is in sync"."""
    if impact.effect is DataEffect.CHECKED:
        return f"{impact.reason} must succeed on each node that is to take over {impact.service}"
    if impact.effect is DataEffect.VOUCHED:
        return f"{impact.service} relies on its readiness command, because {impact.reason}"
    if impact.effect is DataEffect.CURRENT:
        return f"{impact.reason}, but the agent of {impact.service} does not wait for the very last writes"
    outcome = "may lose data" if impact.may_lose_data else "loses no data"
    return f"{impact.service} {outcome}, because {impact.reason}"
