"""Says whether a problem affects clients. Pure."""

from collections.abc import Sequence

from corotui.cluster.phrasing import format_list
from corotui.monitor.health import HealthKind
from corotui.monitor.model import Ring
from corotui.monitor.overview.nodes import OverviewNode
from corotui.monitor.pacemaker_checks.unwatched import is_unwatched
from corotui.monitor.services.coverage import (
    describe_coverage,
    describe_disabled_addresses,
    passing_services,
)
from corotui.monitor.verdict.model import Verdict
from corotui.stack.pacemaker.services import PacemakerService, ServiceState
from corotui.stack.pacemaker.status import PacemakerStatus

_MAX_NAMES = 3
_UNKNOWN = "It is not known whether clients are affected."
_EVIDENT = (HealthKind.SPLIT, HealthKind.PMXCFS_FAILED)
"""The problems whose own finding says what they do to clients."""
_DOWN = (HealthKind.SERVICE_DOWN, HealthKind.GUEST_DOWN)
_DOUBTS = (
    *(HealthKind.NO_PRIMARY, HealthKind.WRITES_BLOCKED, HealthKind.NODE_UNCLEAN),
    *(HealthKind.NO_RESPONSE, HealthKind.QUORUM_UNKNOWN, HealthKind.UNKNOWN, HealthKind.GUEST_UNKNOWN),
)


def describe_effect(ring: Ring, nodes: Sequence[OverviewNode], verdict: Verdict, *, is_outage_known: bool) -> str:
    """Return the effect on clients, or "" if the known outage or the problem's own finding has the answer."""
    if verdict.has(HealthKind.ACTIVE_TWICE):
        return "If two copies are running, clients can reach either, and their data can diverge."
    if verdict.has(*_EVIDENT):
        return ""
    # A disabled address can be the reason for the outage or the failed check, so it must stay in view.
    disabled = describe_disabled_addresses(ring)
    if is_outage_known:
        return disabled
    if failure := _describe_failure(ring, verdict):
        return f"{failure} {disabled}".strip()
    if verdict.has(*_DOUBTS):
        return disabled or _UNKNOWN
    if ring.pacemaker is not None and ring.pacemaker.standing is PacemakerStatus.KNOWN:
        return _describe_services(ring, nodes)
    if verdict.has(HealthKind.PACEMAKER_STOPPED):
        return "Pacemaker is stopped, so clients probably cannot use its services."
    if ring.pacemaker is not None or any(view.has_pacemaker and view.reachable for view in ring.nodes):
        return _UNKNOWN
    if ring.is_proxmox and ring.quorate:
        return "The cluster still has quorum."
    if ring.is_proxmox:
        return "No guest can start without quorum, and HA can reset the nodes."
    if not ring.quorate:
        return "No services are configured. Other software that needs quorum is blocked."
    return "No services are configured."


def _describe_failure(ring: Ring, verdict: Verdict) -> str:
    if down := [item.subject for item in verdict.problems if item.kind in _DOWN and item.subject]:
        # For a started service, the outage is a conclusion: a closed port need not be the one that clients use.
        is_inferred = any(service.is_working for service in ring.services if service.name in down)
        names = format_list(list(dict.fromkeys(down)), most=_MAX_NAMES)
        return f"Clients probably cannot use {names}." if is_inferred else f"Clients cannot use {names}."
    if failing := sorted(ring.failing_services):
        return f"Clients of {format_list(failing, most=_MAX_NAMES)} are probably affected."
    return ""


def _describe_services(ring: Ring, nodes: Sequence[OverviewNode]) -> str:
    wanted = [service for service in ring.services if service.state is not ServiceState.DISABLED]
    if not wanted:
        return "Pacemaker runs no services."
    if not all(service.is_working for service in wanted):
        return _UNKNOWN
    # Pacemaker reports a dead node's services as started until the membership changes.
    silent = {node.pacemaker_name for node in nodes if node.has_ssh_fault or _is_cut_off(node)}
    if any(silent.intersection(service.main.serving) for service in wanted):
        return _UNKNOWN
    if disabled := describe_disabled_addresses(ring):
        return disabled
    if unwatched := _unwatched(ring, wanted):
        return f"Pacemaker does not monitor {format_list(unwatched, most=_MAX_NAMES)} now. {_UNKNOWN}"
    return f"{_describe_running(wanted, passing_services(ring))} {describe_coverage(ring)}".strip()


def _unwatched(ring: Ring, services: Sequence[PacemakerService]) -> list[str]:
    """Return the services for which "started" is only the last state that Pacemaker has seen."""
    assert ring.pacemaker is not None
    names = []
    for service in services:
        is_tested = service.name in passing_services(ring)
        if not is_tested and any(is_unwatched(resource, ring.pacemaker) for resource in service.resources):
            names.append(service.name)
    return names


def _describe_running(wanted: Sequence[PacemakerService], passing: Sequence[str]) -> str:
    # Commits that wait for a lost standby are noticed only after some seconds.
    if alone := [service for service in wanted if service.main.needs_promotion and not service.main.nodes[1:]]:
        names = format_list([service.name for service in alone], most=_MAX_NAMES)
        lacking = "second member" if alone[0].main.has_members else "standby"
        return f"The services are started, but there is no {lacking} of {names}."
    if all(service.name in passing for service in wanted):
        return "Clients are probably served."  # a check runs on the node, so it does not test the way there
    if len(wanted) > _MAX_NAMES:
        return f"Pacemaker reports all {len(wanted)} services as started."
    return f"Pacemaker reports {format_list([service.name for service in wanted])} as started."


def _is_cut_off(node: OverviewNode) -> bool:
    return bool(node.links) and all(link.peers and not link.connected for link in node.links)
