"""What the checks and probes of the services have seen during a change, and the outages that follow from it. Pure."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf

from corotui.classes import dataclass
from corotui.engine.observe.outages import MeasuredOutage, OutageCause, Witness

_MAX_FAILURES = 200


@dataclass(frozen=True, slots=True)
class CheckFailure:
    """A time in which a check or a probe failed, although Pacemaker had started its service. In Unix seconds."""

    since: float
    until: float | None = None
    passed_at: float | None = None
    """The last pass before `since`, or None if there was none."""
    sources: tuple[str, ...] = ()
    targets: tuple[str, ...] = ()
    is_earlier: bool = False
    """True if it was failing when the change began."""
    has_gap: bool = False
    """True if no corotui was running for a part of the time."""


@dataclass(frozen=True, slots=True)
class CheckHistory:
    """The results of one check or probe. It has no output of the command, because the nodes get a copy."""

    service: str
    witness: Witness
    passed_at: float | None = None
    passed_on: tuple[str, ...] = ()
    """The nodes that ran the service at that time."""
    excused_on: tuple[str, ...] = ()
    """The nodes on which it has been failing since before the change."""
    failures: tuple[CheckFailure, ...] = ()

    @property
    def ongoing(self) -> CheckFailure | None:
        if self.failures and self.failures[-1].until is None:
            return self.failures[-1]
        return None

    @property
    def is_failing_from_before(self) -> bool:
        return self.ongoing is not None and self.ongoing.is_earlier

    def after_pass(self, at: float, nodes: tuple[str, ...]) -> CheckHistory:
        failures = self.failures
        if self.ongoing is not None:
            failures = (*failures[:-1], replace(self.ongoing, until=at, targets=nodes))
        excused = tuple(node for node in self.excused_on if node not in nodes)
        return replace(self, passed_at=at, passed_on=nodes, excused_on=excused, failures=failures)

    def after_failure(self, at: float, nodes: tuple[str, ...], *, is_earlier: bool) -> CheckHistory:
        if self.ongoing is not None:
            return self
        failure = CheckFailure(at, None, self.passed_at, self.passed_on or nodes, is_earlier=is_earlier)
        return replace(self, failures=(*self.failures[1 - _MAX_FAILURES :], failure))

    def resumed(self) -> CheckHistory:
        """Return the history from which a recovery continues."""
        if self.ongoing is None:
            return self
        return replace(self, failures=(*self.failures[:-1], replace(self.ongoing, has_gap=True)))


@dataclass(frozen=True, slots=True)
class CheckLog:
    """What the journal stores, so that a recovery waits for the same checks."""

    histories: tuple[CheckHistory, ...] = ()
    waiting_writes: tuple[str, ...] = ()
    """The services whose writes may wait for a standby, as a plan of this change has announced."""

    def since(self, at: float) -> CheckLog:
        """Return the log without the failures that began before this time."""
        histories = []
        for history in self.histories:
            recent = tuple(failure for failure in history.failures if failure.since >= at)
            histories.append(replace(history, failures=recent))
        return replace(self, histories=tuple(histories))


def with_check_failures(outages: Iterable[MeasuredOutage], log: CheckLog) -> tuple[MeasuredOutage, ...]:
    """Return Pacemaker's outages with those of the checks. An outage lasts until the check passes again."""
    merged = list(outages)
    for history in log.histories:
        for failure in history.failures:
            joined = [outage for outage in merged if _is_continuous(outage, history.service, failure)]
            merged = [outage for outage in merged if outage not in joined]
            merged.append(_joined(history, failure, joined))
            merged.sort(key=lambda outage: (outage.until is None, outage.since))
    return tuple(merged)


def _is_continuous(outage: MeasuredOutage, service: str, failure: CheckFailure) -> bool:
    """True if the check has not passed between the outage and its own failure."""
    if outage.service != service or outage.writes_hung:
        return False
    return (failure.passed_at or -inf) <= (outage.until or inf) and outage.since <= (failure.until or inf)


def _joined(history: CheckHistory, failure: CheckFailure, others: Sequence[MeasuredOutage]) -> MeasuredOutage:
    cause = OutageCause.EARLIER if failure.is_earlier else OutageCause.UNKNOWN
    own = MeasuredOutage(history.service, failure.since, failure.until, failure.sources, failure.targets, cause, False)
    first = min((own, *others), key=lambda outage: (outage.cause is not OutageCause.EARLIER, outage.since))
    last = max((own, *others), key=lambda outage: outage.until or inf)
    is_bound = first.is_upper_bound or last.is_upper_bound or failure.has_gap
    return replace(first, until=last.until, targets=last.targets, is_upper_bound=is_bound, seen_by=history.witness)
