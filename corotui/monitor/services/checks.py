"""Decides which checks run, and where, and turns their results into findings and events.

A check runs on the node that provides its service, only while Pacemaker reports the service as started there, and only
after the user has approved it. `cluster_verdict` derives the verdict from the results.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.model import ServiceChecks
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.monitor.bug_log import BugLog
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.overview.model import are_services_unread
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.pacemaker_checks.disabled_addresses import with_disabled_addresses
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.check_run import describe_check, run_check
from corotui.monitor.services.query import OpenShell
from corotui.stack.pacemaker.services import PacemakerService
from corotui.stack.pacemaker.status import PacemakerStatus

CHECK_FAILED = "service-check-failed"
CHECK_NOT_RUN = "service-check-not-run"
CHECK_NOT_APPROVED = "service-check-not-approved"
_INTERVAL = 10.0  # seconds from the end of a check to the next one
_MAX_AGE = 45.0  # seconds; more than the interval and the longest check

IsApproved = Callable[[str, str], bool]
"""A function of a service's name and its check."""


def place_check(ring: Ring, name: str) -> str | ServiceCheckResult | None:
    """Return the node on which a service's check can run now, or the result that says why there is none.

    Return None if the service is not started, or its state is unknown. The health already says that.
    """
    service = next((service for service in ring.services if service.name == name), None)
    if service is None and (are_services_unread(ring) or not _lists_services(ring)):
        return None
    if service is None:
        known = format_list([service.name for service in ring.services], most=5) or "none"
        return ServiceCheckResult(name, CheckOutcome.NOT_RUN, error=f"no service has this name; Pacemaker has {known}")
    if not service.is_working:
        return None
    assert ring.pacemaker is not None
    containers = ring.pacemaker.container_hosts
    hosts = [containers.get(host, host) for host in settled_hosts(service)]
    if not hosts:
        return ServiceCheckResult(name, CheckOutcome.PENDING)
    usable = {view.name for view in ring.nodes if view.reachable}
    for node in overview_nodes(ring):
        if node.pacemaker_name in hosts and node.name in usable:
            return node.name
    return ServiceCheckResult(name, CheckOutcome.NOT_RUN, error=f"no SSH to {format_list(hosts, most=3)}")


def _lists_services(ring: Ring) -> bool:
    """True if a name that is not among the services is wrong."""
    if ring.pacemaker is None:
        return ring.quorate
    return ring.pacemaker.standing is PacemakerStatus.KNOWN


def settled_hosts(service: PacemakerService) -> list[str]:
    """Return the nodes that provide a service and on which Pacemaker is not changing it. Other services may change."""
    busy: set[str] = set()
    for resource in service.resources:
        if resource.transitions and not resource.is_clone:
            return []
        busy.update(resource.transitions)
    return [node for node in service.main.serving if node not in busy]


def _plan(ring: Ring, service: ServiceChecks, is_approved: IsApproved) -> str | ServiceCheckResult | None:
    """Like `place_check`, for a check of cluster.toml."""
    place = place_check(ring, service.name)
    if isinstance(place, str) and not is_approved(service.name, service.check):
        place = ServiceCheckResult(service.name, CheckOutcome.NOT_APPROVED, place)
    if isinstance(place, ServiceCheckResult):
        return replace(place, request=describe_check(service.check))
    return place


async def check_services(
    ring: Ring, services: Sequence[ServiceChecks], is_approved: IsApproved, shell: OpenShell
) -> tuple[ServiceCheckResult, ...]:
    """Run the checks of all started services once, simultaneously."""

    async def check(service: ServiceChecks) -> ServiceCheckResult | None:
        place = _plan(ring, service, is_approved)
        if isinstance(place, str):
            return await run_check(service.name, service.check, place, shell)
        return place

    results = await asyncio.gather(*(check(service) for service in services if service.check))
    return tuple(result for result in results if result is not None)


def with_checks(ring: Ring, results: Sequence[ServiceCheckResult]) -> Ring:
    """Return the cluster state with the results of the checks, and their findings."""
    if not results:
        return ring
    found = with_disabled_addresses(ring, check_findings(results))
    return replace(ring, checks=tuple(results), findings=by_severity([*ring.findings, *found]))


def check_findings(results: Iterable[ServiceCheckResult]) -> Iterator[Finding]:
    """Yield a finding for each check that has failed, could not run, or is not approved."""
    for result in results:
        if result.outcome is CheckOutcome.FAILED:
            yield _failed(result)
        elif result.outcome is CheckOutcome.NOT_RUN:
            yield _not_run(result)
        elif result.outcome is CheckOutcome.NOT_APPROVED:
            yield _not_approved(result)


def _failed(result: ServiceCheckResult) -> Finding:
    name = result.service
    advice = (
        f"Run the check of cluster.toml as root on {result.node}, and read the service's log. If it hangs, look for a "
        "lock or for blocked storage. Find the cause before you restart or move the service."
    )
    return Finding(
        Severity.ERROR,
        CHECK_FAILED,
        f"{name} is started, but its check fails on {result.node} ({result.error}).",
        place=name,
        why="Pacemaker does not use this check, so it does not recover the service because of it.",
        evidence=(Evidence(result.request, result.node, "cluster.toml"),),
        remedies=(Remedy(f"find out why the check of {name} fails", manual=advice),),
        basis=SEEN,
        about=(Subject(Part.SERVICE, name),),
    )


def _not_run(result: ServiceCheckResult) -> Finding:
    where = f" on {result.node}" if result.node else ""
    advice = "Correct the [[service]] table in cluster.toml, or what the check lacks on the node."
    return Finding(
        Severity.WARNING,
        CHECK_NOT_RUN,
        f"The check of {result.service} could not run{where} ({result.error}).",
        place=result.service,
        why="It is not known whether clients can use the service.",
        remedies=(Remedy("let the check run", manual=advice),),
        basis=SEEN,
    )


def _not_approved(result: ServiceCheckResult) -> Finding:
    advice = "Run `corotui status --approve-commands`, or press H on the service in the console."
    return Finding(
        Severity.WARNING,
        CHECK_NOT_APPROVED,
        f"The check of {result.service} does not run, because you have not approved it.",
        place=result.service,
        why="A check runs as root on a node, so each user must approve it once, and again after each change.",
        remedies=(Remedy("read and approve the check", privileged=False, manual=advice),),
        basis=SEEN,
    )


@dataclass
class _Round:
    """One run of a service's check by the monitor."""

    node: str
    task: asyncio.Task[ServiceCheckResult]
    previous: ServiceCheckResult | None = None
    is_outdated: bool = False
    """True if the service has moved, stopped or restarted since the run began."""

    def result(self) -> ServiceCheckResult | None:
        """Return the newest result, unless it is outdated. After a suspension, that can be hours old."""
        result = self.task.result() if self.task.done() else self.previous
        if result is None or self.is_outdated or not 0 <= time.time() - (result.at or 0) < _MAX_AGE:
            return None
        return result

    @property
    def is_over(self) -> bool:
        """True if the next run is due. A service never has two at once."""
        if not self.task.done():
            return False
        result = self.result()
        return result is None or time.time() - (result.at or 0) >= _INTERVAL


class CheckWatch:
    """Repeats the checks in the background while a cluster is monitored. A hung check delays no other."""

    def __init__(
        self, services: Sequence[ServiceChecks], is_approved: IsApproved, shell: OpenShell, bugs: BugLog
    ) -> None:
        self._services = [service for service in services if service.check]
        self._is_approved = is_approved
        self._shell = shell
        self._bugs = bugs
        self._rounds: dict[str, _Round] = {}

    def added_to(self, ring: Ring) -> Ring:
        """Return the state with the current results, and start the checks that are due."""
        results = [self._advance(ring, service) for service in self._services]
        return with_checks(ring, [result for result in results if result is not None])

    def _advance(self, ring: Ring, service: ServiceChecks) -> ServiceCheckResult | None:
        place = _plan(ring, service, self._is_approved)
        last = self._rounds.get(service.name)
        if last is not None and last.node != place:
            last.is_outdated = True
        if not isinstance(place, str):
            return place
        result = None if last is None else last.result()
        if last is None or last.is_over:
            self._rounds[service.name] = _Round(place, asyncio.create_task(self._run(service, place)), result)
        if result is None:
            return ServiceCheckResult(service.name, CheckOutcome.PENDING, place, request=describe_check(service.check))
        return result

    async def _run(self, service: ServiceChecks, node: str) -> ServiceCheckResult:
        result = ServiceCheckResult(service.name, CheckOutcome.NOT_RUN, node, "internal error", at=time.time())
        with self._bugs.contained("the check of a service"):
            result = await run_check(service.name, service.check, node, self._shell)
        return result  # noqa: RET504 - `contained` suppresses an exception

    async def aclose(self) -> None:
        """End the checks that are running."""
        tasks = [last.task for last in self._rounds.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class CheckTracker:
    """Reports when a check begins to fail, and when it passes again. A check that has no result ends no failure."""

    def __init__(self) -> None:
        self._failing_since: dict[str, float] = {}

    def update(self, ring: Ring, at: float) -> list[RingEvent]:
        """Return the events for a new state. A failure in the first state is one too, so that a hook reports it."""
        events = []
        for result in ring.checks:
            name = result.service
            if result.outcome is CheckOutcome.FAILED and name not in self._failing_since:
                self._failing_since[name] = at
                fields = EventFields(resource=name, error=result.error)
                events.append(RingEvent(at, EventKind.CHECK_FAILED, Severity.ERROR, result.node, fields))
            elif result.outcome is CheckOutcome.PASSED and name in self._failing_since:
                fields = EventFields(resource=name, seconds=max(0.0, at - self._failing_since.pop(name)))
                events.append(RingEvent(at, EventKind.CHECK_RESTORED, Severity.INFO, result.node, fields))
        return events
