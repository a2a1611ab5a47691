"""Combines all evidence about Pacemaker, and answers simple questions about it. Pure."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto
from functools import cached_property
from itertools import pairwise

from corotui.classes import dataclass
from corotui.monitor.pacemaker_checks.attempts import LONGEST_PAUSE, Attempts, last_attempts
from corotui.monitor.pacemaker_checks.host import PacemakerHost, RequiredUnit
from corotui.stack.pacemaker.cib import Cib, FenceDevice
from corotui.stack.pacemaker.fencing import Coverage, fence_coverage
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, Dependency, DependencyKind, Location, ResourceConfig
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.services import is_connection, is_container
from corotui.stack.pacemaker.status import Ban, Pacemaker, PacemakerNode
from corotui.stack.pacemaker.values import INFINITY, PROBE

SLOW_ACTION = 10.0
"""Seconds after which an unfinished action is reported."""
_CALM = 40.0  # seconds; Pacemaker tries the next node sooner, unless a stop is slow


class Depth(Enum):
    """How much was read. A check concludes nothing from the absence of what was not read."""

    STATUS = auto()
    """Only the output of crm_mon."""
    CIB = auto()
    SCHEDULER = auto()
    """The scheduler was queried too, wherever the status and the CIB leave a question open."""


@dataclass(frozen=True)
class PacemakerView:
    """Pacemaker's status, configuration and logs. Nodes have their Pacemaker names."""

    state: Pacemaker
    cib: Cib
    scheduler: SchedulerOutput
    hosts: Mapping[str, PacemakerHost]
    now: float
    """The time of the query, by the clock of the queried node. Known only with `Depth.SCHEDULER`."""
    depth: Depth = Depth.SCHEDULER

    @cached_property
    def ordinary_nodes(self) -> tuple[PacemakerNode, ...]:
        """The nodes that can host ordinary resources, which excludes the containers of bundles."""
        containers = {resource.name for resource in self.state.resources if is_container(resource)}
        return tuple(node for node in self.state.nodes if node.host_resource not in containers)

    def containers(self, resource: Resource) -> list[Resource]:
        """Return the containers of the bundle that a resource is in; empty if it is in none."""
        return list(filter(is_container, self.members(resource.parents[-1]))) if resource.parents else []

    def candidates(self, resource: Resource) -> tuple[PacemakerNode, ...]:
        """Return the nodes on which a resource of this kind can run at all."""
        containers = {container.name for container in self.containers(resource)}
        if containers and not resource.is_implicit:
            return tuple(node for node in self.state.nodes if node.host_resource in containers)
        hosts_guest = "remote-node" in self.config(resource).meta
        if resource.is_fence_device or is_connection(resource):
            return self.state.members
        return tuple(node for node in self.ordinary_nodes if not (node.host_resource and (hosts_guest or containers)))

    def is_in_container(self, resource: Resource) -> bool:
        """True for the primitive of a bundle."""
        return not resource.is_implicit and bool(self.containers(resource))

    def hosts_of(self, nodes: Sequence[str], resource: Resource) -> list[str]:
        """Return the nodes of a resource, with each container replaced by the node that runs it."""
        hosts = {container.name: container.nodes for container in self.containers(resource)}
        containers = {node.name: hosts[node.host_resource] for node in self.state.nodes if node.host_resource in hosts}
        return [host for node in nodes for host in containers.get(node, (node,))]

    def coverage(self, node: str) -> Coverage:
        """Return how a node would be fenced by the other online members."""
        peers = [member.name for member in self.state.members if member.online and member.name != node]
        return fence_coverage(
            self.cib, node, self.state, executors=peers or None, reports=self.scheduler.device_reports
        )

    @cached_property
    def _members(self) -> dict[str, list[Resource]]:
        members: dict[str, list[Resource]] = {}
        for resource in self.state.resources:
            for name in (resource.name, *resource.parents):
                members.setdefault(name, []).append(resource)
        return members

    @cached_property
    def _dependencies(self) -> dict[str, list[Dependency]]:
        by_resource: dict[str, list[Dependency]] = {}
        for dependency in self.cib.dependencies:
            for resource in self.members(dependency.dependent):
                by_resource.setdefault(resource.name, []).append(dependency)
        return by_resource

    @cached_property
    def _failures(self) -> dict[str, list[AgentAction]]:
        by_resource: dict[str, list[AgentAction]] = {}
        for recorded in self.cib.failures:
            attempts = self.attempts(recorded.resource, recorded.node)
            failure = (
                attempts.last_action(recorded.resource, recorded.node) if attempts.outdates(recorded) else recorded
            )
            by_resource.setdefault(failure.resource, []).append(failure)
        # A failure-timeout erases the failure before the retry, so only the log has it then.
        for action in self.cib.pending:
            attempts = self.attempts(action.resource, action.node)
            is_recorded = any(item.node == action.node for item in by_resource.get(action.resource, ()))
            if attempts.failures[1:] and not is_recorded and action.at - attempts.failures[-1].at < LONGEST_PAUSE:
                by_resource.setdefault(action.resource, []).append(attempts.last_action(action.resource, action.node))
        return by_resource

    @cached_property
    def _locations(self) -> dict[str, list[Location]]:
        by_resource: dict[str, list[Location]] = {}
        for location in self.cib.locations:
            by_resource.setdefault(location.resource, []).append(location)
        return by_resource

    @cached_property
    def _bans(self) -> dict[str, list[Ban]]:
        by_resource: dict[str, list[Ban]] = {}
        for ban in self.state.ban_constraints:
            by_resource.setdefault(ban.resource, []).append(ban)
        return by_resource

    def locations(self, resource: Resource) -> list[Location]:
        """Return the location constraints that name a resource or its group, clone or bundle."""
        return [item for name in (resource.name, *resource.parents) for item in self._locations.get(name, ())]

    def bans(self, resource: Resource) -> list[Ban]:
        """Return the negative scores of a resource and of its group, clone or bundle."""
        return [item for name in (resource.name, *resource.parents) for item in self._bans.get(name, ())]

    def members(self, name: str) -> list[Resource]:
        """Return the resources that the ID of a resource, group, clone or bundle stands for."""
        return self._members.get(name, [])

    def dependencies(self, resource: Resource) -> list[Dependency]:
        """Return the mandatory relations that restrict a resource, including those of its group or clone."""
        return self._dependencies.get(resource.name, [])

    def config(self, resource: Resource) -> ResourceConfig:
        """Return a resource's configuration. The resources that a bundle creates have none, and get the defaults."""
        return self.cib.config(resource.name)

    def failures(self, resource: Resource) -> list[AgentAction]:
        """Return the last failure of a resource on each node."""
        return self._failures.get(resource.name, [])

    def attempts(self, resource: str, node: str) -> Attempts:
        """Return the logged failures of a resource's last fault on a node. There are none if no log was read."""
        return last_attempts(self.hosts[node].results.get(resource, ()) if node in self.hosts else ())

    def present_failures(self, resource: Resource) -> list[AgentAction]:
        """Return the failures without those that were over before the last one.

        A failure lasts while it keeps the resource off its node. Otherwise it ended when the resource ran again, which
        is shown by its own node or by a later monitor.
        """
        failures = self.failures(resource)
        counts = self.cib.fail_counts.get(resource.name, {})
        latest = max(failures, key=lambda failure: failure.at, default=None)
        present = []
        for failure in failures:
            is_used_up = counts.get(failure.node, 0) >= self.config(resource).migration_threshold
            has_moved = not resource.is_clone and any(
                item.task == "monitor" and item.at > failure.at for item in failures
            )
            works = failure.node in (resource.promoted if failure.task == "promote" else resource.working)
            if failure is latest or is_used_up or not (works or has_moved):
                present.append(failure)
        return present

    def is_of_earlier_fault(self, failure: AgentAction) -> bool:
        """True if a calm time lies between a failure and a later one of its resource.

        Without a cleanup, it still keeps the resource off its node. But nothing has tested its cause since.
        """
        others = [item for item in self._failures.get(failure.resource, ()) if item.task != PROBE]
        ended = failure.at + failure.seconds
        for later in sorted(others, key=lambda item: item.at):
            if later.at - later.seconds - ended > _CALM:
                return True
            ended = max(ended, later.at + later.seconds)
        return False

    def last_fault(self, resource: Resource) -> list[AgentAction]:
        """Return the present failures without those of earlier faults, oldest first."""
        failures = [failure for failure in self.present_failures(resource) if not self.is_of_earlier_fault(failure)]
        return sorted(failures, key=lambda failure: failure.at)

    def will_start(self, resource: Resource) -> bool:
        """True if the scheduler starts a stopped resource. Its recorded failures are then no obstacle."""
        return not resource.nodes and self.scheduler.will_run(resource.name)

    def will_fence(self, node: str) -> bool:
        """True if the fencing of an unclean node is running or scheduled, or if the scheduler could not be asked."""
        if node in self.state.pending_fencing or node in self.scheduler.fence_reasons:
            return True
        return self.state.fences and not self.state.maintenance and self.scheduler.allowed_nodes is None

    def attribute(self, node: str, name: str) -> str | None:
        """Return a node attribute, or None if it is not set."""
        return self.cib.attributes.get(node, {}).get(name)

    def lock_file(self, resource: str, node: str) -> str:
        """Return the file that keeps a former primary from starting on a node, or ""."""
        return self.hosts[node].lock_files.get(resource, "") if node in self.hosts else ""

    def required_units(self, resource: str, node: str) -> tuple[RequiredUnit, ...]:
        """Return the inactive units on which the unit of a failed or slow resource depends on a node."""
        return self.hosts[node].required_units.get(resource, ()) if node in self.hosts else ()

    def is_lost_connection(self, resource: Resource) -> bool:
        """True for the connection to an unclean remote node, which has the name of that node."""
        return any(node.unclean and node.name == resource.name for node in self.state.nodes)

    def age(self, action: AgentAction) -> float:
        """Return the seconds since an action began, or 0 if that is unknown."""
        if self.depth is Depth.SCHEDULER:
            return self.now - action.at
        # The CIB's times are by the node's clock, which was not read. A status has only the failures, in local time.
        if action in self.cib.pending:
            return 0.0
        for failure in self.state.failures:
            if (failure.resource, failure.node) == (action.resource, action.node) and failure.at is not None:
                return self.state.taken_at - failure.at
        return 0.0

    def slow_action(self, resource: Resource) -> AgentAction | None:
        """Return the oldest action of another resource that holds up this one, which has no action of its own.

        The controller computes no new transition until all actions of the current one have ended.
        """
        online = {node.name for node in self.state.nodes if node.online and not node.unclean}
        pending = [action for action in self.cib.pending if action.node in online]
        if any(action.resource == resource.name for action in pending):
            return None
        slow = [action for action in pending if self.age(action) >= SLOW_ACTION]
        return min(slow, key=lambda action: action.at, default=None)

    def log(self, resource: str, node: str) -> tuple[str, ...]:
        """Return the log lines that were collected for a resource on a node."""
        return self.hosts[node].resource_logs.get(resource, ()) if node in self.hosts else ()

    def has_read_log(self, resource: str, node: str) -> bool:
        """False if the log of a resource's failure was not read, as when too many resources have failed on its node."""
        return node in self.hosts and resource in self.hosts[node].resource_logs

    def first_log(self, resource: str, node: str) -> tuple[str, ...]:
        """Return the log lines of the first failure of a resource that has failed again without working in between."""
        return self.hosts[node].first_logs.get(resource, ()) if node in self.hosts else ()


def brief_view(state: Pacemaker, cib: Cib | None) -> PacemakerView:
    """Return the view without the scheduler and the logs."""
    if cib is None:
        return PacemakerView(state, _implied_cib(state), SchedulerOutput(), {}, 0.0, Depth.STATUS)
    return PacemakerView(state, cib, SchedulerOutput(), {}, 0.0, Depth.CIB)


def _implied_cib(state: Pacemaker) -> Cib:
    """Return the parts of the CIB that a status shows too, with Pacemaker's defaults for the rest."""
    failures = []
    fail_counts: dict[str, dict[str, int]] = {}
    for failure in state.failures:
        at = max(0, int(failure.at or 0))  # a saved status has no time of its own
        failures.append(AgentAction(failure.resource, failure.node, failure.task, at, reason=failure.reason))
        if failure.task == "start":  # start-failure-is-fatal
            fail_counts.setdefault(failure.resource, {})[failure.node] = INFINITY
    dependencies = []
    for earlier, later in pairwise(state.service_resources):
        is_same_group = bool(later.parents) and earlier.parents == later.parents
        if is_same_group and not (earlier.is_implicit or later.is_implicit):
            dependencies.append(Dependency(DependencyKind.GROUP, later.parents[0], later.name, earlier.name))
    return Cib(
        is_fencing_enabled=state.fences,
        has_watchdog=state.may_use_watchdog,
        devices=tuple(FenceDevice(device.name, is_disabled=device.is_off) for device in state.fence_devices),
        dependencies=tuple(dependencies),
        fail_counts=fail_counts,
        failures=tuple(failures),
    )
