"""Follows one case through successive queries, and decides whether it goes as predicted. Pure.

All times are those of this machine's clock, so they need no synchronization with the nodes.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.changes.failover_test.model import (
    CasePlan,
    CaseProblem,
    CaseProblemKind,
    CaseTimes,
    FailoverCase,
    NodeBoots,
)
from corotui.cluster.phrasing import FEW_NAMES, MAX_NAMES, format_clock, format_list
from corotui.engine.cycle.model import ServiceMove
from corotui.engine.cycle.system import BootState
from corotui.engine.observe.deviation_text import describe_deviations
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import UNOBSERVED_AFTER, MeasuredOutage, OutageCause, ServiceObserver
from corotui.monitor.health import BUSY, UNKNOWN_STATE
from corotui.monitor.model import Ring
from corotui.stack.pacemaker.cib_history import RecordedOperation
from corotui.stack.pacemaker.placement import leading_resource
from corotui.stack.pacemaker.status import Pacemaker

_HOLD = 3.0
"""Seconds, besides the detection time, for which a harmless fault stays in effect once the cluster has noticed it."""
_END_MARGIN = 15.0
"""A case gives up this many seconds before its fault ends."""
_RESET_MARGIN = 2.0
"""Seconds for which a node may still respond after its fencing was reported."""
_OUTLIVED = 3.0
"""Seconds by which the target must outlive another node, which is more than the time between two queries."""
_SILENCE = 12.0
"""Seconds without a response after which another node counts as lost, if the target still responds."""
_TIME_ERROR = 3.0
"""Seconds by which a recovery can seem to precede the fencing: Pacemaker records whole seconds, and queries lag."""
_IDLE_LIMIT = 60.0
"""Seconds for which Pacemaker may do nothing while a service is down. Some agents elect a primary in later monitors."""


class CaseWatch:
    """What is known about one case. Times are in Unix seconds."""

    def __init__(
        self,
        plan: CasePlan,
        boots: Mapping[str, str],
        before: Pacemaker | None,
        began: float,
        observer: ServiceObserver,
    ) -> None:
        """`boots` are the boot IDs by node, and `before` is Pacemaker's state, both from before the fault."""
        self.plan = plan
        self.began = began
        self.detected_at: float | None = None
        self.fenced_at: float | None = None
        self.rejoined_at: float | None = None
        self.lost: list[str] = []
        """The nodes, other than the target, that were lost."""
        self._before = before
        self._state = before
        self._active_at = began
        self._moving = {move.service for move in (*plan.moves, *plan.returning)}
        self._observer = observer
        self._earlier = observer.availability.ended
        self._boots = {node: NodeBoots(node, boot_id, boot_id) for node, boot_id in boots.items()}
        self._responded_at = dict.fromkeys(boots, began)  # with the old boot ID
        self._is_shutting_down = False
        self._has_left = False
        self._fencing_error = ""
        self._first_operations: frozenset[RecordedOperation] | None = None
        self._operated: set[str] = set()  # the resources that were started, stopped, promoted or demoted

    def begin(self, at: float) -> None:
        """Record the time at which the fault took effect."""
        self.began = at
        self._active_at = at
        self._responded_at = dict.fromkeys(self._responded_at, at)

    def see_ring(self, ring: Ring, at: float) -> None:
        """Evaluate corosync's state on the nodes other than the target."""
        if self.detected_at is None and self._is_noticed(ring):
            self.detected_at = at

    def _is_noticed(self, ring: Ring) -> bool:
        plan = self.plan
        views = [view for view in ring.nodes if view.is_responding and view.members]
        if plan.case is FailoverCase.LINK:
            return any(link.link == plan.choice.link and not link.connected for view in views for link in view.links)
        if plan.case is FailoverCase.QUORUM_DEVICE:
            without = {view.name for view in views if view.device is not None and not view.device.votes_here}
            return without.issuperset(plan.nodes)
        if plan.case in (FailoverCase.ISOLATE, FailoverCase.KILL_COROSYNC):
            return any(plan.target not in view.members for view in views)
        return False

    def see_state(self, state: Pacemaker) -> None:
        """Evaluate Pacemaker's state, as a node other than the target reports it."""
        self._state = state
        if state.in_transition:
            self._active_at = state.taken_at
        name = self.plan.pacemaker_name
        node = next((node for node in state.members if node.name == name), None)
        if node is None or not self.plan.case.resets_node:
            return
        if self.detected_at is None and node.unclean and self.plan.case is not FailoverCase.FENCE:
            self.detected_at = state.taken_at
        if not node.online and not node.unclean and not node.pending and name not in state.pending_fencing:
            self._has_left = True
            self.see_fencing(state.taken_at)
            self.rejoined_at = None
        if self._has_left and node.online and self.rejoined_at is None:
            self.rejoined_at = state.taken_at
        failures = [failure for failure in state.fence_failures if failure.resource == name]
        earlier = (
            [failure for failure in self._before.fence_failures if failure.resource == name] if self._before else []
        )
        if len(failures) > len(earlier):
            self.see_fencing_error(failures[0].reason or "Pacemaker reports a failed fence action")

    def see_operations(self, operations: Collection[RecordedOperation]) -> None:
        """Evaluate the resource history, which also shows the restart of a standby. The first is the baseline."""
        if self._first_operations is None:
            self._first_operations = frozenset(operations)
        for operation in operations:
            if operation not in self._first_operations:
                self._operated.add(operation.resource)

    def see_fencing(self, at: float) -> None:
        """Record that Pacemaker counts the target as fenced."""
        if self.fenced_at is None:
            self.fenced_at = at
            self._active_at = max(self._active_at, at)

    def see_fencing_error(self, reason: str) -> None:
        self._fencing_error = self._fencing_error or reason

    def see_boot(self, node: str, state: BootState, asked_at: float) -> None:
        """Evaluate the response of a node to a query that began at `asked_at`."""
        before = self._boots[node].before
        self._boots[node] = NodeBoots(node, before, state.boot_id)
        if state.boot_id == before:
            self._responded_at[node] = max(self._responded_at[node], asked_at)
            if node == self.plan.target and state.system == "stopping":
                self._is_shutting_down = True

    def see_silence(self, node: str) -> None:
        """Record that a node has not responded."""
        if not self._boots[node].has_rebooted:
            self._boots[node] = NodeBoots(node, self._boots[node].before)

    @property
    def boots(self) -> tuple[NodeBoots, ...]:
        return tuple(self._boots.values())

    def boots_of(self, node: str) -> NodeBoots:
        return self._boots[node]

    def has_survived(self, since: float) -> bool:
        """True if the target has responded with its old boot ID after this time."""
        return bool(self.plan.target) and self._responded_at[self.plan.target] > since

    def find_problem(self, deviations: Sequence[Deviation], now: float) -> CaseProblem | None:
        """Return the first surprise, or None if the case still goes as predicted."""
        plan = self.plan
        self._note_lost_nodes(deviations)
        self._note_outlived_nodes(now)
        if self.lost:
            what = f"{format_list(self.lost, most=MAX_NAMES)} left the cluster or was reset, which was not predicted."
            return CaseProblem(CaseProblemKind.OTHER_NODE_LOST, what, self.lost[0])
        if plan.case.resets_node and (problem := self._find_fencing_problem(now)):
            return problem
        relevant = [item for item in deviations if not self._is_expected(item)]
        if sentences := describe_deviations(relevant):
            return CaseProblem(CaseProblemKind.DEVIATION, " ".join((*sentences, *self.exit_reasons)))
        if problem := self._find_unplanned_outage([item for item in self.outages if not self._is_out_of_sight(item)]):
            return problem
        if plan.case.is_harmless and self.detected_at is None and now >= self._deadline:
            return CaseProblem(CaseProblemKind.NO_EFFECT, "The cluster did not notice the fault.")
        is_due = plan.case is FailoverCase.SWITCHOVER or self.fenced_at is not None
        if is_due and now - self._active_at >= _IDLE_LIMIT and (waiting := self._unrecovered()):
            what = f"Pacemaker is idle, but has not recovered {format_list(waiting, most=MAX_NAMES)}."
            return CaseProblem(CaseProblemKind.NOT_RECOVERED, what)
        return None

    @property
    def exit_reasons(self) -> list[str]:
        """A sentence for each of the first operations that have failed since the fault."""
        if self._state is None or self._before is None:
            return []
        new = [failure for failure in self._state.failures if failure not in self._before.failures]
        return [
            f'The {item.task} of {item.resource} on {item.node} failed with "{item.reason}".'
            for item in new[:FEW_NAMES]
        ]

    @property
    def _deadline(self) -> float:
        return self.began + self.plan.lifetime - _END_MARGIN

    def _is_expected(self, deviation: Deviation) -> bool:
        """A lost SSH connection does not affect the cluster, and anything may fail on a node that is being fenced."""
        if deviation.kind is DeviationKind.NODE_UNREACHABLE:
            return True
        return self.plan.case.resets_node and deviation.nodes == self.plan.nodes

    def _note_lost_nodes(self, deviations: Sequence[Deviation]) -> None:
        target = self.plan.target
        gone = {node for item in deviations if item.kind is DeviationKind.NODE_LOST for node in item.nodes}
        for node, boots in self._boots.items():
            # If the only other node is gone, no member is left to report that.
            is_silent = self.plan.case.resets_node and self.has_survived(self._responded_at[node] + _SILENCE)
            if node != target and node not in self.lost and (node in gone or boots.has_rebooted or is_silent):
                self.lost.append(node)

    def _note_outlived_nodes(self, now: float) -> None:
        """With two nodes and swapped devices, the peer switches itself off, and some seconds later the target too."""
        if self.plan.case is not FailoverCase.FENCE or self.fenced_at is not None:
            return
        for node, boots in self._boots.items():
            last = self._responded_at[node]
            is_silent = not boots.after and now - last >= 2 * _SILENCE
            if is_silent and node not in self.lost and self.has_survived(last + _OUTLIVED):
                self.lost.append(node)

    def _find_fencing_problem(self, now: float) -> CaseProblem | None:
        target = self.plan.target
        if self._is_shutting_down:
            what = f"{target} shut down in an orderly way, so the fence device did not cut its power."
            return CaseProblem(CaseProblemKind.ORDERLY_SHUTDOWN, what, target)
        if self.fenced_at is not None:
            if self.has_survived(self.fenced_at + _RESET_MARGIN):
                what = f"Pacemaker counts {target} as fenced, but the node kept running."
                return CaseProblem(CaseProblemKind.NOT_RESET, what, target)
            return None
        if self._fencing_error:
            what = f"The fencing of {target} failed: {self._fencing_error.rstrip('.')}."
            return CaseProblem(CaseProblemKind.FENCING_FAILED, what, target)
        if now >= self._deadline and not self._boots[target].has_rebooted:
            return CaseProblem(CaseProblemKind.NOT_FENCED, self._describe_missing_fencing(now), target)
        return None

    def _describe_missing_fencing(self, now: float) -> str:
        """Without Pacemaker's state, a device may have claimed a success, after which the other nodes take over."""
        target = self.plan.target
        seen_at = self.began if self._state is None else max(self.began, self._state.taken_at)
        if now - seen_at <= UNOBSERVED_AFTER:
            return f"{target} was not fenced within {now - self.began:.0f} s."
        services = format_list(sorted(self._leaving), most=MAX_NAMES) or "its resources"
        return (
            f"{target} was not reset within {now - self.began:.0f} s. Pacemaker was not observed from "
            f"{format_clock(seen_at)} until {format_clock(now)}. If it counted {target} as fenced in that time, "
            f"{services} ran on two nodes, so check the data."
        )

    def _is_out_of_sight(self, outage: MeasuredOutage) -> bool:
        """A remote node keeps its services while its connection moves, but Pacemaker sees them only afterwards."""
        remote = {node.name for node in self._before.nodes if node.is_remote} if self._before else set()
        return outage.until is None and bool(outage.sources) and set(outage.sources) <= remote & self._moving

    def _find_unplanned_outage(self, outages: Sequence[MeasuredOutage]) -> CaseProblem | None:
        """Return a problem if a service was interrupted that the prediction does not name."""
        names = [item.service for item in outages if item.service not in self._moving]
        if self.plan.case.is_harmless and self._before is not None:
            for service in self._before.services:
                parts = {resource.name for resource in service.resources}
                if service.is_working and parts & self._operated:
                    names.append(service.name)
        if not names:
            return None
        what = (
            f"The case interrupted {format_list(list(dict.fromkeys(names)), most=MAX_NAMES)}, against its prediction."
        )
        return CaseProblem(CaseProblemKind.UNPLANNED_OUTAGE, what)

    def find_obstacle(self, now: float) -> str:
        """Return what the observation is still waiting for, or "" once the predicted outcome is complete."""
        plan = self.plan
        if plan.case.is_harmless:
            if self.detected_at is None:
                return "the cluster has not noticed the fault yet"
            held_until = self.detected_at + plan.detection + _HOLD
            if now < held_until:
                return "the fault must outlast corosync's timeouts"
            is_stale = self._state is not None and self._state.taken_at < held_until
            return UNKNOWN_STATE.text if is_stale else ""
        if plan.case.resets_node and not self._boots[plan.target].has_rebooted:
            if self.fenced_at is None:
                return f"{plan.target} has not been fenced yet"
            if self._boots[plan.target].after:
                return f"{plan.target} has not stopped responding yet"
        if waiting := self._unrecovered():
            return f"{format_list(waiting, most=MAX_NAMES)} has not recovered yet"
        state = self._state
        return BUSY if state is None or state.in_transition or state.pending_fencing else ""

    def _unrecovered(self) -> list[str]:
        """Return the services that are down, or that have not left the target."""
        waiting = []
        services = self._observer.availability.services
        interrupted = {outage.service for outage in self.outages}
        for move in self.plan.moves:
            name = move.service
            has_left = name in interrupted or (
                name in services and self.plan.pacemaker_name not in services[name].hosts
            )
            if not has_left or not self._observer.is_working(name):
                waiting.append(name)
        return waiting

    @property
    def outages(self) -> tuple[MeasuredOutage, ...]:
        """The outages since the fault. A lost node records nothing, so its services count as down from the fault."""
        outages = []
        lost = self._leaving if self.plan.case.resets_node else set()
        for outage in self._observer.availability.outages[len(self._earlier) :]:
            if outage.service in lost and self.plan.pacemaker_name in outage.sources:
                outages.append(replace(outage, since=self.began, is_upper_bound=True))
            else:
                outages.append(outage)
            lost.discard(outage.service)
        return tuple(outages)

    @property
    def moves(self) -> tuple[ServiceMove, ...]:
        """The interruptions of services that were seen."""
        services = self._before.services if self._before else ()
        promotable = {service.name for service in services if leading_resource(service).needs_promotion}
        return tuple(
            ServiceMove(item.service, item.sources, item.targets, item.service in promotable) for item in self.outages
        )

    @property
    def times(self) -> CaseTimes:
        """The seconds from the fault to each event."""
        last_ends: dict[str, float | None] = {}
        for outage in self.outages:
            is_return = outage.cause is OutageCause.CHANGE and self.plan.pacemaker_name in outage.targets
            if outage.service not in last_ends or not (is_return or outage.cause is OutageCause.SOMEONE_ELSE):
                last_ends[outage.service] = outage.until
        ends = [end for name, end in last_ends.items() if end is not None and name in self._leaving]
        recovered_at = max(ends) if ends and not self._unrecovered() else None
        if recovered_at is not None and self.fenced_at is not None and self.fenced_at - recovered_at < _TIME_ERROR:
            recovered_at = max(recovered_at, self.fenced_at)
        events = (self.detected_at, self.fenced_at, recovered_at, self.rejoined_at)
        return CaseTimes(*(None if at is None else round(max(0.0, at - self.began), 1) for at in events))

    @property
    def _leaving(self) -> set[str]:
        return {move.service for move in self.plan.moves}

    @property
    def has_predicted_places(self) -> bool:
        """True if each service recovered on its predicted node, and was not interrupted more often than predicted."""
        predicted = [*self.plan.moves, *self.plan.returning]
        for name in self._moving:
            expected = [move.targets for move in predicted if move.service == name]
            observed = [move.targets for move in self.moves if move.service == name]
            if len(observed) > len(expected):
                return False
            if self.plan.has_exact_nodes and observed != expected[: len(observed)]:
                return False
        return True

    def final_problems(self, first: CaseProblem | None) -> Iterator[CaseProblem]:
        """Yield the problems that the boot IDs show, with the first surprise unless they explain it better."""
        target = self.plan.target
        self._note_lost_nodes(())
        if wrong := self.find_wrong_node():
            yield wrong
            return
        if first is not None:
            yield first
        if self.lost and (first is None or first.kind is not CaseProblemKind.OTHER_NODE_LOST):
            what = f"{format_list(self.lost, most=MAX_NAMES)} was reset during the case."
            yield CaseProblem(CaseProblemKind.OTHER_NODE_LOST, what, self.lost[0])
        if first is not None:
            return
        if not self.plan.case.resets_node and target and self._boots[target].has_rebooted:
            yield CaseProblem(CaseProblemKind.DEVIATION, f"{target} was reset during its standby.", target)
        if self.plan.case.resets_node and not self._boots[target].has_rebooted:
            what = f"{target} does not have a new boot ID, so nothing proves its fencing."
            yield CaseProblem(CaseProblemKind.NOT_RESET, what, target)
        if problem := self._find_unplanned_outage(self.outages):
            yield problem

    def find_wrong_node(self) -> CaseProblem | None:
        """Return a problem if another node went down during the target's fencing, while the target kept running."""
        target = self.plan.target
        # In a partition, the target can also have fenced the other node, unless its own fencing was reported.
        if self.plan.case is not FailoverCase.FENCE and self.fenced_at is None:
            return None
        for node, boots in self._boots.items():
            is_down = boots.has_rebooted or (node in self.lost and not boots.after)
            if node != target and is_down and self.has_survived(self._responded_at[node] + _OUTLIVED):
                what = (
                    f"{node} went down instead of {target} when {target} was fenced. The fence device of "
                    f"{target} probably switches the power of {node}: check its address and plug."
                )
                return CaseProblem(CaseProblemKind.WRONG_NODE, what, target)
        return None

    @property
    def runs_despite_fencing(self) -> bool:
        """True if Pacemaker counts the target as fenced, although the target still responds with its old boot ID."""
        if self.fenced_at is None or self._boots[self.plan.target].has_rebooted:
            return False
        return self.has_survived(self.fenced_at + _RESET_MARGIN)
