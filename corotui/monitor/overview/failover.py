"""Tells a failover while it happens: what was lost, what Pacemaker is waiting for, and what comes next. Pure."""

from collections.abc import Iterator

from corotui.cluster.phrasing import conjugate, format_count, format_list, format_span
from corotui.monitor.links import running_timer, silent_members
from corotui.monitor.model import Ring, RunningOperation, responding_views
from corotui.stack.pacemaker.awaited import FENCING
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker

_VERBS = {"start": "starting", "stop": "stopping", "promote": "promoting", "demote": "demoting"}
_MOST = 2  # operations and predictions that are named


def describe_failover(ring: Ring, now: float) -> str:
    """Return a sentence about a failover or a recovery in progress, or "" if there is none."""
    state = ring.pacemaker
    unclean = [node for node in state.nodes if node.unclean] if state and state.fences else []
    if not unclean and (silent := silent_members(ring)):
        return _awaited_members(ring, silent)
    if state is None:
        return ""
    operations = [item for item in ring.operations if item.task in _VERBS and not _is_device(state, item)]
    is_down = any(service.state is ServiceState.DOWN for service in state.services)
    if not unclean and not (operations and is_down):
        return ""
    clauses = []
    if lost := [node.name for node in unclean if not node.online]:
        clauses.append(f"{format_list(lost, most=_MOST)} {conjugate('was', lost)} lost")
    if unclean and all(state.defers_fencing(node.name) for node in unclean):
        return f"{'; '.join((*clauses, 'Pacemaker fences no node in maintenance mode'))}."
    if unclean and not state.may_run_resources:
        return f"{'; '.join((*clauses, 'Pacemaker is waiting for quorum'))}."
    clauses += [_fencing(ring, state, node.name, now, is_named=lost != [node.name]) for node in unclean[:_MOST]]
    clauses += [f"{_VERBS[item.task]} {item.resource} on {item.node}{_wait(item, now)}" for item in operations[:_MOST]]
    if operations[_MOST:]:
        clauses.append(f"running {format_count(len(operations) - _MOST, 'more action')}")
    if predictions := list(_predictions(ring, state, {(item.task, item.resource) for item in operations})):
        clauses.append(f"then {format_list(predictions, most=_MOST)}")
    sentence = "; ".join(clauses)
    return f"{sentence}." if lost else f"Pacemaker is {sentence}."


def _awaited_members(ring: Ring, silent: list[str]) -> str:
    view = responding_views(ring.nodes)[0]
    seconds = running_timer(view, "token") + running_timer(view, "consensus")
    limit = f" up to {format_span(seconds)}" if seconds else ""
    return (
        f"All links to {format_list(silent, most=_MOST)} are down; corosync waits{limit} before a failover can begin."
    )


def _is_device(state: Pacemaker, operation: RunningOperation) -> bool:
    return any(device.name == operation.resource for device in state.fence_devices)


def _wait(operation: RunningOperation | None, now: float) -> str:
    if operation is None:
        return ""
    timeout = format_span(operation.timeout)
    return f", timeout {timeout}" if operation.since is None else f", {format_span(now - operation.since)} of {timeout}"


def _fencing(ring: Ring, state: Pacemaker, node: str, now: float, *, is_named: bool) -> str:
    target = f" {node}" if is_named else ""
    coverage = None if ring.cib is None else fence_coverage(ring.cib, node, state)
    if coverage is not None and coverage.gap is not None:
        return f"waiting for a way to fence {node}"
    means = ""
    if coverage is not None and coverage.kind is CoverageKind.WATCHDOG:
        means = " with its watchdog"
    elif coverage is not None and coverage.devices:
        means = f" with {format_list(coverage.device_names, most=_MOST)}"
    failures = sum(failure.resource == node for failure in state.open_fence_failures)
    again = f" after {format_count(failures, 'failed attempt')}" if failures else ""
    if failures and node not in state.pending_fencing:
        return f"waiting to fence {node}{again}"
    operation = next((item for item in ring.operations if (item.task, item.node) == (FENCING, node)), None)
    return f"fencing{target}{means}{again}{_wait(operation, now)}"


def _predictions(ring: Ring, state: Pacemaker, running: set[tuple[str, str]]) -> Iterator[str]:
    """Yield what the scheduler will do for each service, the promotions first."""
    actions = [action for action in ring.scheduler.actions if not action.is_blocked] if ring.scheduler else []
    services = {resource.name: service for service in state.services for resource in service.resources}
    told = {services[resource].name for _, resource in running if resource in services}
    for action in sorted(actions, key=lambda action: action.task != "promote"):
        service = services.get(action.resource)
        if service is None or not action.node or (action.task, action.resource) in running:
            continue
        if action.task == "promote":
            yield f"{service.name} will be promoted on {action.node}"
        elif action.task in ("start", "move", "recover") and service.name not in told:
            yield f"{service.name} will start on {action.node}"
        else:
            continue
        told.add(service.name)
