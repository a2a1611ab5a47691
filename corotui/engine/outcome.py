"""The result of a change of any kind."""

from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.engine.nodes.new_nodes import ManualStep
from corotui.engine.observe.deviations import Deviation
from corotui.engine.observe.outages import MeasuredOutage, UnobservedPeriod
from corotui.engine.predict.expectation import Difference
from corotui.engine.status import RolloutStatus
from corotui.monitor.verdict.document import ring_document
from corotui.stack.pacemaker.graph import Action
lazy from corotui.monitor.model import Ring


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a rollout."""

    status: RolloutStatus
    what: str
    """The result of the rollout in one or two sentences."""
    ring: "Ring | None" = None
    """The final state of the cluster, or None if it was not queried."""
    problems: Mapping[str, str] = frozendict()
    """The remaining problem on each unhealthy node."""
    recent_logs: Mapping[str, tuple[str, ...]] = frozendict()
    """The corosync log lines that explain the failure on each node, oldest first."""
    generation: int | None = None
    """The generation number of the corosync.conf that was rolled out."""
    next_step: str = ""
    """Advice on what the operator should do next, or "" if there is none."""
    overrun: str = ""
    """A sentence that reports how long quorum was lost, if the outage was longer than planned; otherwise ""."""
    revert: str = ""
    """A sentence with the command that reverts the completed change, or "" if there is none."""
    manual_steps: tuple[ManualStep, ...] = ()
    """The parts of the set-up of new nodes that the operator still has to do."""
    differences: tuple[Difference, ...] = ()
    """How Pacemaker's resources differ from the plan after a change that was otherwise successful."""
    prevented_actions: tuple[Action, ...] = ()
    """The unplanned actions that Pacemaker would take, and because of which maintenance mode is still on."""
    failed_pacemakers: tuple[str, ...] = ()
    """The nodes in `problems` on which corosync is running and only the start of Pacemaker failed."""
    deviations: tuple[Deviation, ...] = ()
    """What happened in the cluster during the change, although the plan did not announce it."""
    outages: tuple[MeasuredOutage, ...] = ()
    unobserved: tuple[UnobservedPeriod, ...] = ()
    ran_all_steps: bool = False
    """True if the change itself is complete, although it has failed because of `differences` or `deviations`."""
    client_outage: float | None = None
    """The seconds for which the probe failed, or None unless a probe covered the whole change."""

    @property
    def is_applied(self) -> bool:
        """True if the change itself is complete, even if the cluster differs from the plan."""
        return self.status is RolloutStatus.DONE or self.ran_all_steps

    @property
    def has_failed(self) -> bool:
        """True if the change failed. A rollback counts, unless the operator requested it and it had no problem."""
        was_rolled_back = self.status is RolloutStatus.UNDONE and bool(self.problems or self.deviations)
        return self.status is RolloutStatus.FAILED or was_rolled_back

    @property
    def healthy(self) -> bool:
        """True if the change has verified corosync. `cluster_verdict` also covers the services."""
        return self.ring is not None and self.ring.healthy

    @property
    def is_as_planned(self) -> bool:
        """True if corosync is healthy, or if the change has worked without links that were down before."""
        expected = None if self.ring is None else self.ring.expected
        lacks_links = expected is not None and bool(expected.broken_links)
        return self.healthy or (lacks_links and self.status is RolloutStatus.DONE)

    def to_json(self) -> dict[str, object]:
        down = [outage for outage in self.outages if outage.until is None and not outage.writes_hung]
        return {
            "result": self.status.value,
            "what": self.what,
            "missing": dict(self.problems),
            "said": {node: list(lines) for node, lines in self.recent_logs.items()},
            "generation": self.generation,
            "next": self.next_step,
            "price": self.overrun,
            "way_back": self.revert,
            "client_outage": self.client_outage,
            "manual_steps": encode(self.manual_steps),
            "differences": encode(self.differences),
            "prevented_actions": encode(self.prevented_actions),
            "deviations": encode(self.deviations),
            "down_services": [{"name": outage.service, "since": outage.known_since} for outage in down],
            "outages": encode(self.outages),
            "not_observed": encode(self.unobserved),
            "ring": ring_document(self.ring) if self.ring else None,
        }
