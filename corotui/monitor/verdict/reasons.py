"""Finds every reason why a cluster is not healthy, in its state and in a diagnosis. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.finding import SEPARATE_RINGS, SPLIT_BRAIN, Finding, Severity
from corotui.cluster.subject import Part
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import (
    UNKNOWN_STATE,
    HealthKind,
    HealthProblem,
    HealthState,
    describe_first_finding,
    device_problems,
    pacemaker_problems,
    ring_problems,
    worst_state,
)
from corotui.monitor.membership import split_off
from corotui.monitor.model import Ring
from corotui.monitor.overview.grid import guest_rows
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.pacemaker_checks.codes import FAILED, PACEMAKER_UNKNOWN
from corotui.monitor.services.check_result import CheckOutcome
from corotui.monitor.stability.text import describe_instability
from corotui.past.ring.restart_loops import LOOP_CODES
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus

_OF_CHECKS = {
    CheckOutcome.FAILED: (HealthKind.CHECK_FAILED, "fails"),
    CheckOutcome.NOT_APPROVED: (HealthKind.CHECK_NOT_APPROVED, "is not approved"),
    CheckOutcome.NOT_RUN: (HealthKind.CHECK_NOT_RUN, "could not run"),
    CheckOutcome.PENDING: (HealthKind.CHECK_PENDING, "has no result yet"),
}


def find_reasons(ring: Ring, diagnosis: Sequence[Finding] = ()) -> tuple[HealthProblem, ...]:
    """Return the problems of corosync, Pacemaker and the services, most urgent first. A diagnosis only adds to them."""
    problems = [*_cluster_problems(ring), *_corosync_problems(ring), *_guest_problems(ring), *_client_problems(ring)]
    problems += _stability_problems(ring)
    state = ring.pacemaker
    if state is not None:
        problems += [*pacemaker_problems(state), *_daemon_problems(ring, state), *_service_problems(state)]
        problems += _fencing_problems(state)
    elif any(finding.code == PACEMAKER_UNKNOWN for finding in diagnosis):
        problems.append(UNKNOWN_STATE)
    elif any(view.has_pacemaker and view.running for view in ring.nodes):
        problems.append(HealthProblem(HealthKind.NOT_READ, text="the services have not been read"))
    present = [item for item in diagnosis if item.severity in (Severity.ERROR, Severity.WARNING) and not item.is_past]
    problems += _failure_loops([*ring.findings, *present])
    problems += _unlisted_problems(ring, worst_state(problems))
    problems += _diagnosed_outages(ring, present)
    problems += _diagnosed_restarts(present)
    if not worst_state(problems).is_fault:  # otherwise an error is probably the cause of that fault
        problems += error_problems(present)
    if not problems:
        problems += _hidden_loops(present)
    return tuple(sorted(dict.fromkeys(problems), key=lambda problem: problem.kind.rank))


# What only the doctor sees


def _diagnosed_outages(ring: Ring, findings: Sequence[Finding]) -> Iterator[HealthProblem]:
    """Yield the services that Pacemaker has started, but that the findings keep from their clients."""
    tested = ring.failing_services
    for finding in findings:
        if finding.is_dormant:
            continue
        for subject in (*finding.about, *finding.breaks):
            name = subject.node
            if subject.part is not Part.SERVICE or name in tested:
                continue
            if finding.severity is Severity.ERROR:
                yield HealthProblem(HealthKind.SERVICE_DOWN, name, text=f"clients probably cannot use {name}")
            else:
                yield HealthProblem(HealthKind.UNKNOWN, name, text=f"clients may be unable to use {name}")


def _diagnosed_restarts(findings: Sequence[Finding]) -> Iterator[HealthProblem]:
    """The doctor recognizes a loop after fewer rounds, because it reads which job precedes them."""
    for finding in findings:
        if finding.code in LOOP_CODES and finding.node and finding.severity is Severity.ERROR:
            yield _restart_loop(LOOP_CODES[finding.code], finding.node)


def _hidden_loops(findings: Sequence[Finding]) -> Iterator[HealthProblem]:
    """Yield the nodes whose loops leave no sign between their rounds."""
    for finding in findings:
        if finding.disturbs and finding.node:
            yield HealthProblem(HealthKind.UNSTABLE, node=finding.node, text=f"unstable: {finding.node} keeps leaving")


def error_problems(findings: Sequence[Finding]) -> Iterator[HealthProblem]:
    """Yield a problem for each error."""
    for finding in findings:
        if finding.severity is Severity.ERROR:
            text = finding.what.rstrip(".")
            yield HealthProblem(HealthKind.DIAGNOSED_ERROR, finding.place, finding.node or "", text)


# What the state shows


def _cluster_problems(ring: Ring) -> Iterator[HealthProblem]:
    if not ring.any_reachable:
        yield HealthProblem(HealthKind.NO_RESPONSE, text=ring.silence_text)
    elif not ring.is_quorum_known:
        yield HealthProblem(HealthKind.QUORUM_UNKNOWN, text="quorum is unknown")
    elif not ring.quorate and any(view.reachable and view.running for view in ring.nodes):
        yield HealthProblem(HealthKind.NO_QUORUM, text="no quorum")
    elif not ring.quorate:
        yield HealthProblem(HealthKind.COROSYNC_STOPPED, text="corosync is stopped")
    if any(finding.code in (SEPARATE_RINGS, SPLIT_BRAIN) for finding in ring.findings):
        yield HealthProblem(HealthKind.SPLIT, text="the cluster is split")
    else:
        for name in split_off(ring):
            yield HealthProblem(HealthKind.PARTITIONED, node=name, text=f"{name} is in another partition")
    if ring.pmxcfs_severity is Severity.ERROR:
        yield HealthProblem(HealthKind.PMXCFS_FAILED, text="/etc/pve is not working")
    unreachable = ring.unreachable
    for view in ring.nodes:
        if view.name in unreachable:
            text = f"sudo refuses on {view.name}" if view.sudo_advice else f"no SSH to {view.name}"
            yield HealthProblem(HealthKind.NO_SSH, node=view.name, text=text)
    if ring.change is not None:
        yield HealthProblem(HealthKind.CHANGE_UNFINISHED, text=ring.change.summary)


def _stability_problems(ring: Ring) -> Iterator[HealthProblem]:
    stability = ring.stability
    if stability is None:
        return
    for node, daemon in stability.restart_loops.items():
        yield _restart_loop(daemon, node)
    if stability.is_unstable:
        yield HealthProblem(HealthKind.UNSTABLE, text=f"unstable: {describe_instability(stability)}")


def _restart_loop(daemon: str, node: str) -> HealthProblem:
    return HealthProblem(HealthKind.RESTART_LOOP, daemon, node, f"{daemon} keeps restarting on {node}")


def _failure_loops(findings: Sequence[Finding]) -> Iterator[HealthProblem]:
    """Only the doctor's findings have the loop of a resource whose failures expire with `failure-timeout`."""
    for finding in findings:
        if finding.code == FAILED:
            for name in finding.disturbs:
                yield HealthProblem(HealthKind.FAILURE_LOOP, name, text=f"{name} keeps failing")


def _corosync_problems(ring: Ring) -> list[HealthProblem]:
    """Unlike a change, monitoring does not need SSH access to the members in `Ring.unchecked`."""
    expected = ring.expected or ExpectedRing(())
    if ring.is_quorum_unread and not any(view.is_quorum_known for view in ring.nodes):
        return []
    checked = tuple(name for name in expected.nodes if name not in ring.unchecked)
    return ring_problems(ring, replace(expected, nodes=checked))


def _guest_problems(ring: Ring) -> Iterator[HealthProblem]:
    if ring.ha is None:
        if ring.is_proxmox:
            yield HealthProblem(HealthKind.NOT_READ, text="the guests of Proxmox HA have not been read")
        return
    if not ring.ha.is_current:
        yield HealthProblem(HealthKind.NOT_READ, text="the status of Proxmox HA is unreadable or out of date")
    for row in guest_rows(ring.ha, overview_nodes(ring)):
        if row.state is ServiceState.DOWN:
            yield HealthProblem(HealthKind.GUEST_DOWN, row.name, text=f"{row.name} is down")
        elif row.state is ServiceState.UNKNOWN:
            yield HealthProblem(HealthKind.GUEST_UNKNOWN, row.name, text=f"the state of {row.name} is unknown")


def _client_problems(ring: Ring) -> Iterator[HealthProblem]:
    for service, attempt in ring.clients.items():
        if attempt.is_outage:
            yield HealthProblem(HealthKind.PROBE_FAILED, service, text=f"the probe of {service} fails")
            yield HealthProblem(HealthKind.SERVICE_DOWN, service, text=f"clients probably cannot use {service}")
    for result in ring.checks:
        if result.outcome in _OF_CHECKS:
            kind, predicate = _OF_CHECKS[result.outcome]
            yield HealthProblem(kind, result.service, text=f"the check of {result.service} {predicate}")


def _daemon_problems(ring: Ring, state: Pacemaker) -> Iterator[HealthProblem]:
    if state.standing is PacemakerStatus.STARTING:
        yield HealthProblem(HealthKind.NOT_READ, text="Pacemaker has not elected a DC yet")
    elif state.standing is PacemakerStatus.STOPPED:
        yield HealthProblem(HealthKind.PACEMAKER_STOPPED, text="Pacemaker is stopped")
    elif state.is_unread:
        yield UNKNOWN_STATE
    for name in ring.members_without_pacemaker:
        yield HealthProblem(HealthKind.NO_PACEMAKER, node=name, text=f"Pacemaker is offline on {name}")


def _service_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    failed = {failure.resource for failure in state.failures}
    holds = state.holds_on_online_nodes
    for service in state.services:
        name = service.name
        if service.lacks_primary:
            server = "member" if service.main.has_members else "primary"
            yield HealthProblem(HealthKind.NO_PRIMARY, name, text=f"clients cannot reach a {server} of {name}")
        if service.lacks_successor:
            yield HealthProblem(HealthKind.NO_SUCCESSOR, name, text=f"no other node could take over {name}")
        elif service.state is ServiceState.DEGRADED:
            yield HealthProblem(HealthKind.SERVICE_PARTIAL, name, text=f"a part of {name} is not running")
        is_managed = all(item.managed or item.blocked or not item.nodes for item in service.resources)
        if service.is_working and not is_managed and not state.maintenance:
            yield HealthProblem(HealthKind.UNMANAGED, name, text=f"{name} is unmanaged")
    for resource in state.resources:
        name = resource.name
        is_twice = resource.is_active_twice or resource.is_split
        if is_twice and not (resource.is_fence_device or resource.is_implicit):
            yield HealthProblem(HealthKind.ACTIVE_TWICE, name, text=f"Pacemaker reports {name} as running twice")
        for node, replica in resource.replicas.items():
            if replica.is_unanswered:
                yield HealthProblem(HealthKind.REPLICATION_UNKNOWN, name, node, replica.describe(f"{name} on {node}"))
        for ban in holds:
            if ban.resource in (name, *resource.parents):
                text = f"{name} is kept off {ban.node} for a repair"
                yield HealthProblem(HealthKind.INSTANCE_MISSING, name, ban.node, text)
        if resource.blocks_writes:
            yield HealthProblem(HealthKind.WRITES_BLOCKED, name, text=f"writes to {name} hang")
        if name in failed:
            yield HealthProblem(HealthKind.FAILED_EARLIER, name, text=f"{name} failed earlier")
    for name in state.unmonitored:
        yield HealthProblem(HealthKind.UNMONITORED, name, text=f"{name} is not monitored")


def _fencing_problems(state: Pacemaker) -> Iterator[HealthProblem]:
    for node in state.nodes:
        if node.unclean:
            text = f"{node.name} has not been fenced" if state.fences else f"{node.name} is unclean in Pacemaker"
            yield HealthProblem(HealthKind.NODE_UNCLEAN, node=node.name, text=text)
    yield from device_problems(state)
    if state.unfenced_data:
        yield HealthProblem(HealthKind.FENCING_OFF, text="fencing is disabled")


def _unlisted_problems(ring: Ring, state: HealthState) -> Iterator[HealthProblem]:
    """Yield the worst finding if it is more severe than the `state` that the other problems give."""
    if ring.pacemaker_severity is Severity.ERROR and state is not HealthState.CRITICAL:
        yield HealthProblem(HealthKind.PACEMAKER_ERROR, text=describe_first_finding(ring))
    elif state is not HealthState.HEALTHY:
        return
    elif ring.pacemaker_severity is Severity.WARNING:
        yield HealthProblem(HealthKind.PACEMAKER_WARNING, text=describe_first_finding(ring))
    elif any(finding.severity in (Severity.ERROR, Severity.WARNING) for finding in ring.findings):
        yield HealthProblem(HealthKind.OTHER, text=describe_first_finding(ring))
