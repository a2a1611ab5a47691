"""The observer of commits that wait for a synchronous standby. To a client, that is an outage. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.engine.observe.outages import MeasuredOutage, OutageCause

_MAX_GAP = 8.0
"""The seconds between two answers above which the time between them counts as not observed."""
_MAX_PERIODS = 1_000


@dataclass(frozen=True, slots=True)
class BlindPeriod:
    """A time in which a service was running, and it is unknown whether its writes hung. Times are in Unix seconds."""

    service: str
    since: float
    until: float


@dataclass(frozen=True, slots=True)
class WriteLog:
    """What the journal stores about the writes, so that another process can continue the observation."""

    waits: tuple[MeasuredOutage, ...] = ()
    blind: tuple[BlindPeriod, ...] = ()
    seen_at: Mapping[str, float] = frozendict()
    """The time until which `waits` and `blind` describe each service."""


class WriteObserver:
    """Derives the periods of hanging writes from successive answers of each primary.

    A period needs two successive answers, because a busy standby can miss one confirmation.
    """

    def __init__(self, began: float, saved: WriteLog | None = None) -> None:
        """`began` is the Unix time at which the change began."""
        saved = saved or WriteLog()
        self._began = began
        self._ended = [wait for wait in saved.waits if wait.until is not None]
        self._ongoing = {wait.service: wait for wait in saved.waits if wait.until is None}
        self._suspected: dict[str, MeasuredOutage] = {}
        self._blind = list(saved.blind)
        self._answered_at = dict(saved.seen_at)
        self._asked_at = dict(saved.seen_at)

    def begin(self, at: float) -> None:
        """Record that nothing was changed before this time, so it needs no observation."""
        self._began = at

    @property
    def waits(self) -> tuple[MeasuredOutage, ...]:
        """The periods that have ended, and then those that have not."""
        return (*self._ended, *self._ongoing.values())

    @property
    def suspected(self) -> set[str]:
        """The services whose writes hung in their last answer only."""
        return set(self._suspected)

    @property
    def log(self) -> WriteLog:
        blind = list(self._blind)
        seen_at = dict(self._answered_at)
        for service, asked_at in self._asked_at.items():
            if asked_at - seen_at[service] > _MAX_GAP:
                blind.append(BlindPeriod(service, seen_at[service], asked_at))
                seen_at[service] = asked_at
        return WriteLog(self.waits, tuple(blind), seen_at)

    def see(self, answer: MeasuredOutage, hangs: bool | None, outages: Sequence[MeasuredOutage]) -> None:
        """Evaluate one answer. `answer` is the period that would begin with it, and None means that the query failed.

        `outages` are the ended outages of all services, during which no primary could be queried.
        """
        service = answer.service
        at = answer.since
        self._asked_at[service] = at
        last = self._answered_at.setdefault(service, self._began)
        is_after_outage = False
        for outage in outages:
            if outage.service == service and outage.until is not None and last < outage.until <= at:
                self._note_gap(service, last, outage.since)
                last = outage.until
                is_after_outage = True
        self._answered_at[service] = last
        if hangs is None:
            return
        is_exact = not self._note_gap(service, last, at)
        self._answered_at[service] = at
        middle = (last + at) / 2
        if not hangs:
            self._end(service, middle if is_exact else last)
        elif service in self._suspected:
            self._ongoing[service] = self._suspected.pop(service)
        elif service not in self._ongoing:
            since = last if is_after_outage else middle  # a new primary begins without a standby
            self._suspected[service] = replace(answer, since=since if is_exact else at)

    def _end(self, service: str, until: float) -> None:
        self._suspected.pop(service, None)
        wait = self._ongoing.pop(service, None)
        if wait is not None and len(self._ended) < _MAX_PERIODS:
            self._ended.append(replace(wait, until=until, targets=wait.sources))

    def _note_gap(self, service: str, since: float, until: float) -> bool:
        is_long = until - since > _MAX_GAP
        if is_long and len(self._blind) < _MAX_PERIODS:
            self._blind.append(BlindPeriod(service, since, until))
        return is_long


def hanging_since(service: str, at: float, primaries: tuple[str, ...], cause: OutageCause) -> MeasuredOutage:
    """Return the period of hanging writes that begins at this time."""
    return MeasuredOutage(service, at, None, primaries, (), cause, is_upper_bound=False, writes_hung=True)
