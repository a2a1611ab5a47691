"""What is wrong with Pacemaker and its resources above a ring, and what changed there. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.limits import MAX_LISTED
from corotui.cluster.phrasing import format_list, format_moment
from corotui.ring.event_kinds import EventCause, EventFields, EventKind
from corotui.ring.model import Ring, RingEvent
from corotui.ring.pacemaker import MAINTENANCE_OFF, Failure, Origin, Pacemaker, PacemakerNode, Resource, Standing

STOPPED = "pacemaker-stopped"
"""Code of the finding that Pacemaker does not run where corosync does."""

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
    "switch all on": {
        "pcs": "pcs property set stop-all-resources=false",
        "crm": "crm configure property stop-all-resources=false",
        "": "crm_attribute -n stop-all-resources -D",
    },
}
"""Purpose -> the command for it by the tool that the operators use, pcs or crm; "" for Pacemaker's own tools."""


def with_pacemaker(ring: Ring, state: Pacemaker | None) -> Ring:
    """Returns the ring with the state of Pacemaker, which runs above it, and with what is wrong there."""
    if state is None:
        return ring
    found = pacemaker_findings(state, ring)
    gravest = found[0].severity if found else Severity.OK  # they are in order
    above = Severity.OK if gravest is Severity.INFO else gravest
    return replace(ring, pacemaker=state, above=above, findings=by_severity([*ring.findings, *found]))


def pacemaker_findings(state: Pacemaker, ring: Ring) -> tuple[Finding, ...]:
    """Returns what is wrong with Pacemaker. While it has no coordinator, nothing is known."""
    if state.standing is Standing.STARTING:
        return ()
    if state.standing is Standing.UNUSED:
        what = "Pacemaker is installed and has no resource."
        return (Finding(Severity.INFO, "pacemaker-unused", what, why="It costs nothing, and does nothing yet."),)
    if state.standing is Standing.STOPPED:
        nodes = [view.name for view in ring.nodes if view.has_pacemaker and view.answers]
        return (_stopped(Severity.ERROR, nodes, "No resource is started, moved or watched."),)
    findings = [*_cluster(state), *_nodes(state, ring), *_resources(state)]
    return by_severity(findings)


def _by_command(title: str, kind: str, state: Pacemaker, *names: str) -> Remedy:
    """A remedy by the tool that the operators of this cluster use, on the node that was asked."""
    line = _COMMANDS[kind][state.tool]
    if names:
        line = f"{line} {command(*names)}"
    return Remedy(title, state.asked, (line,))


def _origin(state: Pacemaker, setting: str) -> tuple[Evidence, ...]:
    """When and by whom a setting was made; empty if the node does not know."""
    origin = state.origins.get(setting)
    if origin is None:
        return ()
    by = f" by {origin.by}" if origin.by else ""
    return (Evidence(f"set at {format_moment(origin.since)}{by}", state.asked, "/var/lib/pacemaker/cib"),)


def _stopped(severity: Severity, nodes: Sequence[str], why: str) -> Finding:
    return Finding(
        severity,
        STOPPED,
        f"Pacemaker does not run on {format_list(nodes, most=3)}, where corosync runs.",
        node=nodes[0] if len(nodes) == 1 else None,
        why=why,
        remedies=tuple(
            Remedy(f"start Pacemaker on {node}", node, ("systemctl start pacemaker",), consequence="resources may move")
            for node in nodes
        ),
    )


def _renamed(stopped: Finding, name: str) -> Finding:
    """The finding for a node that Pacemaker calls `name`. It lets nobody in who was renamed while it ran."""
    by_hand = "Give the node its earlier name back in corosync.conf, or restart Pacemaker on all nodes at once."
    return replace(
        stopped,
        what=f"Pacemaker takes no part on {stopped.node}, which it calls {name}.",
        why=f"{stopped.why} It is stopped, or the node's name was changed in corosync.conf while it ran.",
        remedies=(*stopped.remedies, Remedy("restore the name", manual=by_hand)),
    )


def _cluster(state: Pacemaker) -> Iterator[Finding]:
    if state.maintenance:
        remedy = _by_command("end maintenance mode", "end maintenance", state)
        if missing := [node.name for node in state.members if not node.online]:
            back = (
                f"Bring {format_list(missing, most=3)} back first: a node that is missing when the mode ends is fenced."
            )
            remedy = Remedy(remedy.title, manual=back)
        yield Finding(
            Severity.WARNING,
            "pacemaker-maintenance",
            "The whole cluster is in maintenance mode.",
            why="Resources run on, and nobody restarts or moves one that fails. A change by corotui ends the mode by "
            "itself; `corotui recover` does so after an interruption.",
            evidence=_origin(state, "maintenance-mode"),
            remedies=(remedy,),
        )
    if state.stops_all:
        yield Finding(
            Severity.WARNING,
            "resources-off",
            "All resources are switched off together.",
            why="`stop-all-resources` is set.",
            remedies=(_by_command("switch resources on", "switch all on", state),),
        )
    if len(state.members) == 2 and not state.fences:
        yield Finding(
            Severity.INFO,
            "fencing-off",
            "Two nodes, and neither can switch the other off: fencing is off.",
            why="If they lose each other, both run every resource, and both write to shared data.",
        )
    if len(state.members) > 2 and state.no_quorum_policy == "ignore":
        yield Finding(
            Severity.INFO,
            "quorum-policy",
            "Pacemaker ignores a lost quorum (`no-quorum-policy` is ignore).",
            why="Each part of a split ring starts every resource.",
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
                f"Pacemaker still lists {node.name}, which is no node of this ring.",
                node=state.asked,
                why="It was taken out of corosync.conf alone, and stays offline for ever.",
                remedies=(
                    Remedy(f"forget {node.name}", state.asked, (command("crm_node", "-R", node.name, "--force"),)),
                ),
            )
        elif view is not None and view.answers and view.name in ring.members and node.state == "offline":
            stopped = _stopped(Severity.WARNING, [view.name], "No resource can run there.")
            yield stopped if node.name == view.name else _renamed(stopped, node.name)
        elif node.standby:
            yield Finding(
                Severity.WARNING,
                "node-standby",
                f"{node.name} is in standby.",
                node=node.name,
                why="No resource may run there, so that fewer nodes can take over.",
                evidence=_origin(state, f"standby {node.name}"),
                remedies=(_by_command(f"end the standby of {node.name}", "end standby", state, node.name),),
            )
        elif node.maintenance:
            yield Finding(
                Severity.WARNING,
                "node-maintenance",
                f"{node.name} is in maintenance mode.",
                node=node.name,
                why="Nobody restarts or moves a resource there that fails.",
                evidence=_origin(state, f"maintenance {node.name}"),
                remedies=(
                    _by_command(f"end the maintenance of {node.name}", "end node maintenance", state, node.name),
                ),
            )


def _unclean(state: Pacemaker, node: PacemakerNode) -> Finding:
    kept = [each.name for each in state.services if node.name in each.nodes]
    tries = [each for each in state.fence_failures if each.resource == node.name]
    if not any(each.is_fence_device for each in state.resources):
        reason = "There is no fence device."
    elif tries:
        reason = f"Fencing failed {len(tries)} times{f': {tries[0].reason}' if tries[0].reason else ''}."
    else:
        reason = "It has to be fenced first."
    verb = "waits" if len(kept) == 1 else "wait"
    held = f"{format_list(kept, most=3)} {verb} for that. " if kept else ""
    return Finding(
        Severity.ERROR,
        "node-unclean",
        f"{node.name} was lost without a stop, and nothing of it moves before it is fenced.",
        node=node.name,
        why=f"{held}{reason}",
        evidence=tuple(_failure_evidence(each) for each in tries[:1]),
        remedies=(
            Remedy(
                f"confirm that {node.name} is off",
                manual=f"Make sure that {node.name} is switched off, then run "
                f"`{command('stonith_admin', '--confirm', node.name)}` on {state.asked}.",
            ),
        ),
    )


def _resources(state: Pacemaker) -> Iterator[Finding]:
    wanted = [each for each in state.services if not each.is_off and not each.orphaned]
    none_runs = bool(wanted) and len(state.missing) == len(wanted)
    for resource in state.services[:MAX_LISTED]:
        failures = [each for each in state.failures if each.resource == resource.name]
        if resource in state.missing or resource.failed or resource.blocked:
            yield _broken(state, resource, failures, Severity.ERROR if none_runs else Severity.WARNING)
        elif len(resource.nodes) > 1 and not resource.is_clone:
            what = f"{resource.name} runs on {format_list(resource.nodes)} at the same time."
            yield Finding(Severity.ERROR, "resource-twice", what, why="Both may write to the same data.")
        elif failures:
            where = format_list([*dict.fromkeys(each.node for each in failures)])
            yield Finding(
                Severity.INFO,
                "resource-failed-once",
                f"{resource.name} failed on {where} and runs again.",
                evidence=tuple(_failure_evidence(each) for each in failures[:3]),
                remedies=(_by_command("forget the failure", "clean up", state, resource.name),),
            )


def _broken(state: Pacemaker, resource: Resource, failures: list[Failure], severity: Severity) -> Finding:
    banned = state.bans.get(resource.name, ())
    if resource.blocked:
        what = f"{resource.name} is blocked."
        why = "Pacemaker leaves it alone until somebody cleans up."
    elif resource.nodes:
        what = f"{resource.name} has failed on {format_list(resource.nodes)}."
        why = "Pacemaker tries to recover it."
    elif not state.quorate and state.no_quorum_policy != "ignore":
        what = f"{resource.name} does not run."
        why = "The ring has no quorum, and Pacemaker starts nothing without it."
    elif len(banned) >= sum(node.state == "online" for node in state.nodes) > 0:
        what = f"{resource.name} does not run."
        why = f"It is banned from {format_list(banned)}."
    elif state.fences and not failures and not any(each.is_fence_device for each in state.resources):
        what = f"{resource.name} does not run."
        why = "Fencing is on and there is no fence device: Pacemaker starts nothing before there is one."
    else:
        what = f"{resource.name} should run, and does so nowhere."
        why = failures[0].reason if failures else ""
    return Finding(
        severity,
        "resource-failed" if failures or resource.failed or resource.blocked else "resource-stopped",
        what,
        why=why,
        evidence=tuple(_failure_evidence(each) for each in failures[:3]),
        remedies=(_try_again(state, resource, failures),) if failures else (),
    )


def _try_again(state: Pacemaker, resource: Resource, failures: list[Failure]) -> Remedy:
    """Another try helps only where not every node has failed: else the reason is the resource's own."""
    again = _by_command(f"try {resource.name} again", "clean up", state, resource.name)
    if {node.name for node in state.nodes if node.state == "online"} - {each.node for each in failures}:
        return again
    manual = f"It fails on every node. Correct the reason, then run `{'; '.join(again.commands)}` on {state.asked}."
    return Remedy(f"correct {resource.name}", manual=manual)


def _failure_evidence(failure: Failure) -> Evidence:
    return Evidence(f"{failure.task} failed: {failure.reason or 'no reason given'}", failure.node, "crm_mon")


class ResourceTracker:
    """Compares the resources with the last answer, and tells what changed."""

    def __init__(self) -> None:
        self._before: Pacemaker | None = None

    def update(self, state: Pacemaker | None, lost_at: float | None) -> list[RingEvent]:
        """Returns the changes since the last answer. `lost_at`: when the ring last lost a member."""
        if state is None or state.standing is not Standing.KNOWN or state == self._before:
            return []
        before = self._before
        self._before = state
        if before is None:
            return []
        # In maintenance mode a resource runs on unseen while Pacemaker restarts on its node.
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
    """Return the event for a key of `Pacemaker.origins`. `origin` is None if the setting was removed."""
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
