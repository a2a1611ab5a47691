"""Findings and events for Pacemaker and its resources. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.ring.event_kinds import EventCause, EventFields, EventKind
from corotui.ring.model import Ring, RingEvent
from corotui.ring.pacemaker import MAINTENANCE_OFF, Failure, Origin, Pacemaker, PacemakerNode, PacemakerStatus, Resource

STOPPED = "pacemaker-stopped"
"""Finding code for a node on which corosync is running but Pacemaker is not."""

_COMMANDS: Mapping[str, Mapping[str, str]] = {
    "end maintenance": {
        "pcs": "pcs property set maintenance-mode=false",
        "crm": "crm maintenance off",
        "": MAINTENANCE_OFF,
    },
    "end node maintenance": {
        "pcs": "pcs node unmaintenance",
        "crm": "crm node ready",
        "": "crm_attribute -n maintenance -D -N",
    },
    "end standby": {"pcs": "pcs node unstandby", "crm": "crm node online", "": "crm_standby -D -N"},
    "clean up": {"pcs": "pcs resource cleanup", "crm": "crm resource cleanup", "": "crm_resource -C -r"},
    "enable all resources": {
        "pcs": "pcs property set stop-all-resources=false",
        "crm": "crm configure property stop-all-resources=false",
        "": "crm_attribute -n stop-all-resources -D",
    },
}
"""The command for each purpose, by management tool: pcs, crm, or "" for Pacemaker's own tools."""


def with_pacemaker(ring: Ring, state: Pacemaker | None) -> Ring:
    """Return the cluster state with the Pacemaker state and its findings added."""
    if state is None:
        return ring
    found = pacemaker_findings(state, ring)
    highest = found[0].severity if found else Severity.OK  # the findings are sorted by severity
    severity = Severity.OK if highest is Severity.INFO else highest
    return replace(ring, pacemaker=state, pacemaker_severity=severity, findings=by_severity([*ring.findings, *found]))


def pacemaker_findings(state: Pacemaker, ring: Ring) -> tuple[Finding, ...]:
    """Return the findings for Pacemaker; empty until Pacemaker has elected a designated controller (DC)."""
    if state.standing is PacemakerStatus.STARTING:
        return ()
    if state.standing is PacemakerStatus.UNUSED:
        what = "Pacemaker is installed but has no resources."
        return (Finding(Severity.INFO, "pacemaker-unused", what, why="No action is needed."),)
    if state.standing is PacemakerStatus.STOPPED:
        nodes = [view.name for view in ring.nodes if view.has_pacemaker and view.is_responding]
        if not nodes:  # corosync has stopped too since Pacemaker was queried, and that has its own finding
            return ()
        return (_stopped(Severity.ERROR, nodes, "Resources are not being started, moved or monitored."),)
    findings = [*_cluster(state), *_nodes(state, ring), *_resources(state)]
    return by_severity(findings)


def _command_remedy(title: str, kind: str, state: Pacemaker, *names: str) -> Remedy:
    """Return a remedy that runs the cluster's own management tool on the queried node."""
    line = _COMMANDS[kind][state.tool]
    if names:
        line = f"{line} {command(*names)}"
    return Remedy(title, state.asked, (line,))


def _origin(state: Pacemaker, setting: str) -> tuple[Evidence, ...]:
    """Return evidence of when and by whom a Pacemaker setting was made; empty if unknown."""
    origin = state.origins.get(setting)
    if origin is None:
        return ()
    by = f" by {origin.by}" if origin.by else ""
    return (Evidence(f"set at {format_datetime(origin.since)}{by}", state.asked, "/var/lib/pacemaker/cib"),)


def _stopped(severity: Severity, nodes: Sequence[str], why: str) -> Finding:
    return Finding(
        severity,
        STOPPED,
        f"Pacemaker is not running on {format_list(nodes, most=3)}, although corosync is running.",
        node=nodes[0] if len(nodes) == 1 else None,
        why=why,
        remedies=tuple(
            Remedy(f"start Pacemaker on {node}", node, ("systemctl start pacemaker",), consequence="resources may move")
            for node in nodes
        ),
    )


def _renamed(stopped: Finding, name: str) -> Finding:
    """Return the finding for a renamed node that Pacemaker still knows as `name`, and therefore rejects."""
    manual = "Restore the previous node name in corosync.conf, or restart Pacemaker on all nodes simultaneously."
    return replace(
        stopped,
        what=f"{stopped.node} is offline in Pacemaker, which knows it as {name}.",
        why=(
            f"{stopped.why} Either Pacemaker is stopped on the node, or the node was renamed in corosync.conf while "
            "Pacemaker was running."
        ),
        remedies=(*stopped.remedies, Remedy("restore the name", manual=manual)),
    )


def _cluster(state: Pacemaker) -> Iterator[Finding]:
    if state.maintenance:
        remedy = _command_remedy("end maintenance mode", "end maintenance", state)
        if missing := [node.name for node in state.members if not node.online]:
            names = format_list(missing, most=3)
            manual = f"Bring {names} back online first. A node that is offline when maintenance mode ends is fenced."
            remedy = Remedy(remedy.title, manual=manual)
        yield Finding(
            Severity.WARNING,
            "pacemaker-maintenance",
            "The whole cluster is in maintenance mode.",
            why=(
                "Resources keep running but are unmanaged, so failed resources are not restarted or moved. If "
                "corotui enabled maintenance mode for a change, it disables the mode afterwards. After an "
                "interrupted change, run `corotui recover`."
            ),
            evidence=_origin(state, "maintenance-mode"),
            remedies=(remedy,),
        )
    if state.stops_all:
        yield Finding(
            Severity.WARNING,
            "resources-off",
            "All resources are disabled.",
            why="`stop-all-resources` is set.",
            remedies=(_command_remedy("enable the resources", "enable all resources", state),),
        )
    if len(state.members) == 2 and not state.fences:
        yield Finding(
            Severity.INFO,
            "fencing-off",
            "Fencing is disabled in this two-node cluster.",
            why="If the nodes lose contact, both will run every resource and write to shared data.",
        )
    if len(state.members) > 2 and state.no_quorum_policy == "ignore":
        yield Finding(
            Severity.INFO,
            "quorum-policy",
            "Pacemaker ignores loss of quorum (`no-quorum-policy` is ignore).",
            why="If the cluster splits, every partition will start every resource.",
        )


def _nodes(state: Pacemaker, ring: Ring) -> Iterator[Finding]:
    by_id = {view.node_id: view for view in ring.nodes}
    by_name = {view.name: view for view in ring.nodes}
    for node in state.members[:MAX_LISTED]:
        view = by_id.get(node.node_id) or by_name.get(node.name)
        if node.unclean:
            yield _unclean(state, node)
        elif view is None and node.state == "offline":
            yield Finding(
                Severity.INFO,
                "pacemaker-remembers",
                f"Pacemaker still lists {node.name}, which is not a node of this cluster.",
                node=state.asked,
                why="The node was removed from corosync.conf but not from Pacemaker, so it stays offline permanently.",
                remedies=(
                    Remedy(
                        f"remove {node.name} from Pacemaker",
                        state.asked,
                        (command("crm_node", "-R", node.name, "--force"),),
                    ),
                ),
            )
        elif view is not None and view.is_responding and view.name in ring.members and node.state == "offline":
            stopped = _stopped(Severity.WARNING, [view.name], "Resources cannot run on this node.")
            yield stopped if node.name == view.name else _renamed(stopped, node.name)
        elif node.standby:
            yield Finding(
                Severity.WARNING,
                "node-standby",
                f"{node.name} is in standby.",
                node=node.name,
                why="Resources cannot run on this node, so fewer nodes are available for failover.",
                evidence=_origin(state, f"standby {node.name}"),
                remedies=(_command_remedy(f"take {node.name} out of standby", "end standby", state, node.name),),
            )
        elif node.maintenance:
            yield Finding(
                Severity.WARNING,
                "node-maintenance",
                f"{node.name} is in maintenance mode.",
                node=node.name,
                why="Failed resources on this node are not restarted or moved.",
                evidence=_origin(state, f"maintenance {node.name}"),
                remedies=(
                    _command_remedy(f"end maintenance mode on {node.name}", "end node maintenance", state, node.name),
                ),
            )


def _unclean(state: Pacemaker, node: PacemakerNode) -> Finding:
    held = [resource.name for resource in state.services if node.name in resource.nodes]
    attempts = [failure for failure in state.fence_failures if failure.resource == node.name]
    if not any(resource.is_fence_device for resource in state.resources):
        why = "No fence device is configured."
    elif attempts:
        reason = f": {attempts[0].reason}" if attempts[0].reason else ""
        why = f"Fencing failed {format_count(len(attempts), 'time')}{reason}."
    else:
        why = "Fencing has not completed yet."
    if held:
        why = f"Recovery of {format_list(held, most=3)} is waiting for fencing. {why}"
    return Finding(
        Severity.ERROR,
        "node-unclean",
        f"{node.name} was lost without a clean shutdown. Its resources cannot move until it is fenced.",
        node=node.name,
        why=why,
        evidence=tuple(_failure_evidence(failure) for failure in attempts[:1]),
        remedies=(
            Remedy(
                f"confirm that {node.name} is powered off",
                manual=f"Make sure that {node.name} is powered off, then run "
                f"`{command('stonith_admin', '--confirm', node.name)}` on {state.asked}.",
            ),
        ),
    )


def _resources(state: Pacemaker) -> Iterator[Finding]:
    enabled = [resource for resource in state.services if not resource.is_off and not resource.orphaned]
    all_stopped = bool(enabled) and len(state.missing) == len(enabled)
    for resource in state.services[:MAX_LISTED]:
        failures = [failure for failure in state.failures if failure.resource == resource.name]
        if resource in state.missing or resource.failed or resource.blocked:
            yield _resource_fault(state, resource, failures, Severity.ERROR if all_stopped else Severity.WARNING)
        elif len(resource.nodes) > 1 and not resource.is_clone:
            what = f"{resource.name} is running on {format_list(resource.nodes)} simultaneously."
            yield Finding(Severity.ERROR, "resource-twice", what, why="The instances may write to the same data.")
        elif failures:
            where = format_list([*dict.fromkeys(failure.node for failure in failures)])
            yield Finding(
                Severity.INFO,
                "resource-failed-once",
                f"{resource.name} failed on {where} but is running again.",
                evidence=tuple(_failure_evidence(failure) for failure in failures[:3]),
                remedies=(_command_remedy("clear the failure", "clean up", state, resource.name),),
            )


def _resource_fault(state: Pacemaker, resource: Resource, failures: list[Failure], severity: Severity) -> Finding:
    banned = state.bans.get(resource.name, ())
    if resource.blocked:
        what = f"{resource.name} is blocked."
        why = "Pacemaker takes no action on the resource until it is cleaned up."
    elif resource.nodes:
        what = f"{resource.name} has failed on {format_list(resource.nodes)}."
        why = "Pacemaker is trying to recover the resource."
    elif not state.quorate and state.no_quorum_policy != "ignore":
        what = f"{resource.name} is stopped."
        why = "Pacemaker does not start resources while the cluster has no quorum."
    elif len(banned) >= sum(node.state == "online" for node in state.nodes) > 0:
        what = f"{resource.name} is stopped."
        why = f"The resource is banned from {format_list(banned)}."
    elif state.fences and not failures and not any(other.is_fence_device for other in state.resources):
        what = f"{resource.name} is stopped."
        why = "Fencing is enabled, so Pacemaker does not start resources until a fence device is configured."
    else:
        what = f"{resource.name} is stopped."
        why = failures[0].reason if failures else ""
    return Finding(
        severity,
        "resource-failed" if failures or resource.failed or resource.blocked else "resource-stopped",
        what,
        why=why,
        evidence=tuple(_failure_evidence(failure) for failure in failures[:3]),
        remedies=(_retry_remedy(state, resource, failures),) if failures else (),
    )


def _retry_remedy(state: Pacemaker, resource: Resource, failures: list[Failure]) -> Remedy:
    """Return a remedy that retries the resource, or a manual fix if it failed on every node and would fail again."""
    retry = _command_remedy(f"retry {resource.name}", "clean up", state, resource.name)
    if {node.name for node in state.nodes if node.state == "online"} - {failure.node for failure in failures}:
        return retry
    manual = (
        f"The resource failed on every node. Fix the cause, then run `{'; '.join(retry.commands)}` on {state.asked}."
    )
    return Remedy(f"fix {resource.name}", manual=manual)


def _failure_evidence(failure: Failure) -> Evidence:
    return Evidence(f"{failure.task} failed: {failure.reason or 'no reason given'}", failure.node, "crm_mon")


class ResourceTracker:
    """Compares each Pacemaker state with the previous state, and reports the changes."""

    def __init__(self) -> None:
        self._before: Pacemaker | None = None

    def update(self, state: Pacemaker | None, lost_at: float | None) -> list[RingEvent]:
        """Return the events since the previous state. `lost_at` is when the cluster last lost a member."""
        if state is None or state.standing is not PacemakerStatus.KNOWN or state == self._before:
            return []
        before = self._before
        self._before = state
        if before is None:
            return []
        # In maintenance mode, a resource keeps running but is not reported while Pacemaker restarts on its node.
        old = {resource.name: resource for resource in before.services if resource.managed}
        events = [
            event
            for resource in state.services
            if resource.managed and resource.name in old and set(resource.nodes) != set(old[resource.name].nodes)
            if (event := _moved(old[resource.name], resource, state.taken_at, lost_at)) is not None
        ]
        changed = sorted(state.origins.keys() ^ before.origins.keys())
        events += [_mode_event(setting, state.origins.get(setting), state.taken_at) for setting in changed]
        return sorted(events, key=lambda event: event.at)


def _mode_event(setting: str, origin: Origin | None, at: float) -> RingEvent:
    """Return the event for a change of maintenance or standby mode.

    `setting` is a key of `Pacemaker.origins`. `origin` is None if the setting was removed.
    """
    attribute, _, node = setting.partition(" ")
    is_standby = attribute == "standby"
    if origin is None:
        kind = EventKind.STANDBY_ENDED if is_standby else EventKind.MAINTENANCE_ENDED
        return RingEvent(at, kind, Severity.INFO, node or None)
    kind = EventKind.STANDBY_STARTED if is_standby else EventKind.MAINTENANCE_STARTED
    return RingEvent(at, kind, Severity.WARNING, node or None, EventFields(operator=origin.by))


def _moved(old: Resource, new: Resource, at: float, lost_at: float | None) -> RingEvent | None:
    if new.is_clone:
        return None
    fields = EventFields(resource=new.name)
    target = next((name for name in new.nodes if name not in old.nodes), None)
    if target is None:
        ended = max((new.changes.get(name, at) for name in old.nodes if name not in new.nodes), default=at)
        if new.is_off:
            return RingEvent(ended, EventKind.RESOURCE_STOPPED, fields=replace(fields, cause=EventCause.DISABLED))
        return RingEvent(ended, EventKind.RESOURCE_STOPPED, Severity.ERROR, fields=fields)
    started = new.changes.get(target, at)
    stops = [when for name, when in new.changes.items() if name not in new.nodes]
    if lost_at is not None:
        stops.append(lost_at)
    if ended := max((when for when in stops if when <= started), default=0.0):
        fields = replace(fields, seconds=started - ended)
    if old.nodes:
        return RingEvent(started, EventKind.RESOURCE_MOVED, Severity.WARNING, target, fields)
    return RingEvent(started, EventKind.RESOURCE_STARTED, Severity.INFO, target, fields)
