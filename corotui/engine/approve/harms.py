"""The harms of a plan, which an approval accepts and the steps use up. Pure."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.engine.predict.impact import Impact, ResourceEffect, ServiceEffect, ServiceImpact
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact

ANY = "*"
"""The subject that stands for all services and nodes. Pacemaker allows no such name."""


class HarmKind(StrEnum):
    """What happens to the subject of a harm. The values are stored in the journal."""

    OUTAGE = "outage"
    """No node takes the service over."""
    LASTING_OUTAGE = "lasting-outage"
    """The service is still down when the change has finished."""
    INTERRUPTION = "interruption"
    WAITING_WRITES = "waiting-writes"
    DATA_LOSS = "data-loss"
    UNKNOWN_DATA = "unknown-data"
    """A standby takes over although its replication is unknown."""
    RESET = "reset"
    QUORUM_LOSS = "quorum-loss"
    INSTANCE_STOP = "instance-stop"
    """Pacemaker stops or moves resources, whether or not clients notice that."""
    LEFT_RUNNING = "left-running"
    """Unmanaged resources keep running on a node that leaves."""
    UNKNOWN = "unknown"
    """The outcome could not be predicted."""
    FINDING = "finding"
    """A risk whose code is the subject."""


DOWNTIME = (HarmKind.OUTAGE, HarmKind.LASTING_OUTAGE, HarmKind.INTERRUPTION)
DATA_HARMS = (HarmKind.DATA_LOSS, HarmKind.UNKNOWN_DATA)
_USED_UP = (*DOWNTIME, *DATA_HARMS, HarmKind.WAITING_WRITES)
"""The other kinds hold for the whole change: its plan lists each reset, and a rollback repeats a loss of quorum."""


@dataclass(frozen=True, slots=True)
class Harm:
    """What happens to a service or node, and how often."""

    kind: HarmKind
    subject: str = ANY
    times: int = 1
    place: tuple[str, ...] = ()
    """The nodes that provide the service beforehand."""

    def includes(self, other: Harm) -> bool:
        return self.kind is other.kind and self.subject in (other.subject, ANY)


@dataclass(frozen=True, slots=True)
class Accepted:
    """What an operator has accepted for one change."""

    unused: tuple[Harm, ...] = ()
    begun: tuple[Harm, ...] = ()
    """The harms of the last harmful step. They are stored before the step, so they may not have happened."""

    def times(self, harm: Harm) -> int:
        """Return how often this harm may still happen."""
        return sum(item.times for item in self.unused if item.includes(harm))

    def covers(self, harm: Harm) -> bool:
        return harm.times <= self.times(harm)

    def after(self, harms: Iterable[Harm]) -> Accepted:
        """Return what is left after a step with these harms."""
        unused = list(self.unused)
        begun = []
        for harm in harms:
            for index, item in enumerate(unused):
                if harm.kind in _USED_UP and item.includes(harm) and item.times > 0:
                    unused[index] = replace(item, times=item.times - 1)
                    begun.append(harm)
                    break
        return Accepted(tuple(unused), tuple(begun) or self.begun)

    def for_recovery(self, impact: Impact, used: Collection[HarmKind] = ()) -> Accepted:
        """Return what a recovery with this impact inherits. The kinds in `used` are used up."""
        # A recovery may reset a node for another reason, and what is unknown now is not what was unknown then.
        unused = [harm for harm in self.unused if harm.kind not in (HarmKind.RESET, HarmKind.UNKNOWN, *used)]
        places = {service.service: service.sources for service in impact.services}
        unmoved = [harm for harm in self.begun if places.get(harm.subject) == harm.place]
        return Accepted((*unused, *unmoved))


NOTHING_ACCEPTED = Accepted()


def harms_of(impact: Impact) -> Iterator[Harm]:
    """Yield the harms that the approval of an impact accepts."""
    if impact.is_unknown:
        yield Harm(HarmKind.UNKNOWN)
    if impact.quorum.is_lost or impact.quorum.is_taken:
        yield Harm(HarmKind.QUORUM_LOSS)
    for reset in impact.resets:
        yield Harm(HarmKind.RESET, reset.node)
    for resources in impact.resources:
        if resources.effect is ResourceEffect.LEFT_RUNNING:
            yield Harm(HarmKind.LEFT_RUNNING, resources.node)
    moves = any(item.effect in (ResourceEffect.MOVED, ResourceEffect.STOPPED) for item in impact.resources)
    if moves or any(action.interrupts and action.resource for action in impact.actions):
        yield Harm(HarmKind.INSTANCE_STOP)
    for outage in impact.lasting_outages:
        yield Harm(HarmKind.LASTING_OUTAGE, outage.service)
    yield from service_harms(impact.services, impact.data)


def service_harms(services: Iterable[ServiceImpact], data: Iterable[DataImpact]) -> Iterator[Harm]:
    """Yield the harms to services of a plan or of one step. A harm comes before the lesser ones that it includes."""
    losses = {item.service: item.effect for item in data if item.may_lose_data}
    for service in services:
        counts = dict.fromkeys(HarmKind, 0)
        counts[HarmKind.INTERRUPTION] = service.interruption_count
        counts[HarmKind.WAITING_WRITES] = service.waits
        if service.effect is ServiceEffect.UNKNOWN:
            counts[HarmKind.UNKNOWN] = 1
        if service.effect in (ServiceEffect.STAYS_DOWN, ServiceEffect.INTERRUPTED):
            counts[HarmKind.OUTAGE] = service.interruption_count
            counts[HarmKind.WAITING_WRITES] += service.interruption_count
        if service.service in losses:
            counts[HarmKind.UNKNOWN_DATA] = max(service.interruption_count, 1)
        if losses.get(service.service) is DataEffect.AT_RISK:
            counts[HarmKind.DATA_LOSS] = counts[HarmKind.UNKNOWN_DATA]
        for kind, times in counts.items():
            if times:
                yield Harm(kind, service.service, times, service.sources)
