"""Recognizes a resource that Pacemaker retries again and again. Pure.

Such a resource is stopped, starting, running and failed in turn. The loop is the same in each of these states, so all
checks report it with one sentence and one step.
"""

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_clock
from corotui.monitor.pacemaker_checks.attempts import LONGEST_PAUSE, MONITOR, RETRIED_TASKS
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.past.ring.recurrence import expected_within
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.status_inference import dependents_of
from corotui.stack.pacemaker.values import INFINITY, parse_seconds

MANY_FAILURES = 3
"""The failed monitors of a loop, unless the log shows that two of them belong together and the resource is down."""
_SETTLED = 120.0  # seconds for which a resource must have run, if the pauses between its failures are unknown or short


@dataclass(frozen=True, slots=True)
class FailureLoop:
    """A resource that fails at each attempt."""

    failures: tuple[AgentAction, ...]
    """The last failure on each of its nodes."""
    count: int
    since: float | None
    """None without the logs."""

    def describe(self, resource: Resource, reasons: str) -> str:
        """Return the headline."""
        since = "" if self.since is None else f" since {format_clock(self.since)}"
        return f"{resource.name} keeps failing ({self.count} times{since}): {reasons}."


def loop_of(view: PacemakerView, resource: Resource) -> FailureLoop | None:
    """Return the loop that a resource is in now, or None."""
    if not resource.is_wanted or not resource.managed or resource.blocked or view.state.maintenance:
        return None
    failures = [item for item in view.failures(resource) if _is_repeated(view, resource, item)]
    if not failures:
        return None
    logged = [view.attempts(resource.name, failure.node).failures for failure in failures]
    since = min(attempts[0].at for attempts in logged) if all(logged) else None
    return FailureLoop(tuple(failures), sum(failure_count(view, failure) for failure in failures), since)


def failure_count(view: PacemakerView, failure: AgentAction) -> int:
    """Return the failures of this fault on its node. The fail count also has repaired ones, and lacks expired ones."""
    logged = view.attempts(failure.resource, failure.node).failures
    recorded = _fail_count(view, failure)
    return len(logged) or (recorded if recorded < INFINITY else 1)  # a failed start sets INFINITY


def disturbed_by(view: PacemakerView, resource: Resource) -> tuple[str, ...]:
    """Return the resources and services that go down with each failure of a resource."""
    names = dependents_of(view.state, view.cib, [resource.name])
    for service in view.state.services:
        if any(part.name in names for part in service.resources):
            names.add(service.name)
    return tuple(sorted(names))


def _fail_count(view: PacemakerView, failure: AgentAction) -> int:
    return view.cib.fail_counts.get(failure.resource, {}).get(failure.node, 0)


def _is_repeated(view: PacemakerView, resource: Resource, failure: AgentAction) -> bool:
    count = failure_count(view, failure)
    if count < 2 or not _is_retried(view, resource, failure):
        return False
    attempts = view.attempts(resource.name, failure.node)
    has_recovered = _works_on(resource, failure)
    if failure.task == MONITOR and count < MANY_FAILURES and (has_recovered or not attempts.failures):
        return False
    if has_recovered:
        settled = max(_SETTLED, expected_within([item.at for item in attempts.failures])) + failure.interval
        return failure.task == MONITOR and view.age(failure) < settled
    is_retrying = any((action.resource, action.node) == (resource.name, failure.node) for action in view.cib.pending)
    return is_retrying or view.age(failure) < LONGEST_PAUSE


def _works_on(resource: Resource, failure: AgentAction) -> bool:
    if failure.node not in resource.working:
        return False
    return failure.task != "promote" or (failure.node in resource.promoted and failure.node not in resource.transitions)


def _is_retried(view: PacemakerView, resource: Resource, failure: AgentAction) -> bool:
    """False if Pacemaker has given the node up, or has found another one."""
    config = view.config(resource)
    if failure.task not in RETRIED_TASKS or config.on_fail.get(failure.task, "restart") not in ("restart", "demote"):
        return False
    if not any(node.name == failure.node and node.state == "online" for node in view.state.nodes):
        return False
    expiry = parse_seconds(config.meta_value("failure-timeout")) or 0.0
    if 0 < expiry < LONGEST_PAUSE and view.age(failure) < expiry + _SETTLED:
        return True  # Pacemaker returns to a node that it prefers
    if _fail_count(view, failure) >= config.migration_threshold:
        return False
    if failure.task == "promote":
        return len(set(resource.promoted) - {failure.node}) < max(config.promoted_max, 1)
    if resource.is_clone:
        return failure.node in resource.nodes or resource.lacks_instance or not resource.nodes
    return failure.node in resource.nodes or not resource.working
