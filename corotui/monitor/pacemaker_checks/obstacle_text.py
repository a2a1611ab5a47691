"""Renders obstacles as clauses, evidence and remedies. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.finding import Evidence, PacemakerChange, Remedy
from corotui.cluster.phrasing import conjugate, format_list, format_span
from corotui.monitor.pacemaker_checks.corrections import correction, waiting_step
from corotui.monitor.pacemaker_checks.failures import failure_evidence, has_error, stated_reason
from corotui.monitor.pacemaker_checks.loops import FailureLoop, loop_of
from corotui.monitor.pacemaker_checks.obstacles import (
    DELIBERATE,
    Obstacle,
    ObstacleKind,
    attribute_source,
    start_obstacles,
)
from corotui.monitor.pacemaker_checks.view import Depth, PacemakerView
from corotui.patterns import regex
from corotui.stack.pacemaker.agents import PING_AGENTS
from corotui.stack.pacemaker.bootstrap import waiting_bootstrap
from corotui.stack.pacemaker.commands import cleanup_remedy, command_remedy
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.values import PROBE

HEADLINE_CLAUSES = 3
_CLAUSES = {
    ObstacleKind.NO_QUORUM: "the cluster has no quorum",
    ObstacleKind.UNCLEAN_NODE: "{nodes} has not been fenced",
    ObstacleKind.STOP_ALL: "the cluster option stop-all-resources is set",
    ObstacleKind.MAINTENANCE: "the whole cluster is in maintenance mode",
    ObstacleKind.NO_FENCE_DEVICE: "fencing is enabled, but no fence device is configured",
    ObstacleKind.UNMANAGED: "it is unmanaged ({setting})",
    ObstacleKind.DISABLED: "{owner} has target-role={detail}",
    ObstacleKind.TICKET: "the ticket {subject} is not granted to this site, or is in standby",
    ObstacleKind.ACTIVE_TWICE: "{subject} is active on {detail}, and multiple-active is block",
    ObstacleKind.REPLICA: "another replica already runs on {nodes}",
    ObstacleKind.BLOCKED: "Pacemaker cannot run its {subject}, due to {detail}",
    ObstacleKind.FAILURE: "{subject} on {nodes}{details}",
    ObstacleKind.GUEST_FENCED: "Pacemaker must fence its guest node {nodes}{details}",
    ObstacleKind.ATTRIBUTE_RULE: "the rule of {subject} excludes {nodes}, where {detail}",
    ObstacleKind.LEFTOVER_BAN: "a move or ban command left {subject} banned from {nodes} ({constraints})",
    ObstacleKind.HEALTH: "the node health attribute {subject} is {detail} on {nodes}",
    ObstacleKind.CAPACITY: "its utilization {subject}={detail} exceeds the free capacity of {nodes}",
    ObstacleKind.BOOTSTRAP: "its bootstrap waits for the sequence number of {subject} ({detail})",
    ObstacleKind.NO_PROMOTION_SCORE: "its agent on {nodes} has set {detail}",
    ObstacleKind.REPLICATION: "on {nodes}, {detail}",
    ObstacleKind.APART: "the colocation {detail} keeps it away from {subject} on {nodes}",
    ObstacleKind.STANDBY: "{nodes} {are} in standby",
    ObstacleKind.SHUTTING_DOWN: "{nodes} {are} shutting down",
    ObstacleKind.EXCLUDED: "Pacemaker excludes {nodes} for a reason that corotui could not determine",
    ObstacleKind.NODE_MAINTENANCE: "{nodes} {are} in maintenance mode",
    ObstacleKind.OFFLINE: "{nodes} {are} offline",
    ObstacleKind.HOLD: "{subject} is kept off {nodes} for a repair",
    ObstacleKind.TIME_RULE: "the rule of {subject} ({detail}) does not allow it on {nodes} at this time",
    ObstacleKind.CONSTRAINT: "{subject} is banned from {nodes} by {constraints}",
    ObstacleKind.SHUTDOWN_LOCK: "shutdown-lock reserves it for {nodes}, which was shut down",
    ObstacleKind.NOT_ALLOWED: "symmetric-cluster is false and no location constraint allows it on {nodes}{details}",
    ObstacleKind.NOT_DISCOVERED: "resource-discovery=exclusive in {subject} excludes {nodes}",
    ObstacleKind.COLOCATION: "{detail} requires it to run with {subject}, which is not on {nodes}",
    ObstacleKind.LOOP: "the constraints of {detail} form a loop",
    ObstacleKind.INVALID_CONFIGURATION: "of its configuration: {detail}",
    ObstacleKind.ACTION_IN_PROGRESS: "{subject} on {nodes} has not finished{detail}",
    ObstacleKind.ABOUT_TO_START: "Pacemaker has not {subject} it yet",
    ObstacleKind.UNKNOWN: "of a reason that corotui could not determine{details}",
}
_ADVICE = {
    ObstacleKind.ACTIVE_TWICE: "Stop one instance by hand, then clean up the resource.",
    ObstacleKind.REPLICA: "Add a node, or lower the number of replicas.",
    ObstacleKind.BLOCKED: "Run `crm_simulate --live-check --run` on a node.",
    ObstacleKind.NO_FENCE_DEVICE: "Run `corotui fencing add` to set up fence devices. For a trial without them, see "
    "`corotui man first-cluster`.",
    ObstacleKind.TICKET: "If no other site holds the ticket, grant it with booth or `crm_ticket`.",
    ObstacleKind.ATTRIBUTE_RULE: "Fix what sets the attribute, or correct the rule. `crm_mon -1A` lists attributes.",
    ObstacleKind.HEALTH: "Fix what the health agent reports, or delete the attribute with `attrd_updater --delete`.",
    ObstacleKind.CAPACITY: "Raise the utilization attribute of a node, or lower that of the resource.",
    ObstacleKind.NO_PROMOTION_SCORE: "An agent usually withholds the score if a promotion is not safe. Check the "
    "replication state and the agent's log before you force a promotion, because data may be lost.",
    ObstacleKind.REPLICATION: "Repair the replication, or add a standby that can take over.",
    ObstacleKind.APART: "Make another node available, or give the colocation a finite score.",
    ObstacleKind.OFFLINE: "Bring the node back into the cluster, or allow the resource on another node.",
    ObstacleKind.SHUTTING_DOWN: "Wait until the shutdown has ended, then start the node again.",
    ObstacleKind.TIME_RULE: "If it should run now, check the rule and the time zone of the nodes.",
    ObstacleKind.CONSTRAINT: "Remove or correct a location constraint.",
    ObstacleKind.SHUTDOWN_LOCK: "Start the node, or release the lock with `crm_resource --refresh --resource NAME "
    "--node NODE`.",
    ObstacleKind.NOT_ALLOWED: "Add a location constraint with a score of at least 0 for each node that may run it.",
    ObstacleKind.NOT_DISCOVERED: "Add such a location constraint for each node that may run it.",
    ObstacleKind.LOOP: "Remove one of the constraints.",
    ObstacleKind.INVALID_CONFIGURATION: "Correct the configuration, and check it with `crm_verify --live-check -V`.",
    ObstacleKind.UNKNOWN: "Run `crm_simulate --live-check --show-scores` on a node.",
}
_LONG_NUMBER = regex(r"\d{3,}")
_UNMANAGING = {"maintenance": "maintenance=true", "is-managed": "is-managed=false"}


def clauses(obstacles: Sequence[Obstacle]) -> list[str]:
    """Return one clause for each distinct obstacle, with all nodes that it applies to."""
    groups: dict[tuple[object, ...], list[Obstacle]] = {}
    for obstacle in obstacles:
        detail = obstacle.detail
        if (
            obstacle.failure is not None and detail
        ):  # the nodes may have logged different lines beside the same exit reason
            detail = _without_numbers(stated_reason(obstacle.failure) or detail)
        groups.setdefault((obstacle.kind, obstacle.subject, detail), []).append(obstacle)
    return [_clause(group) for group in groups.values()]


def _without_numbers(text: str) -> str:
    """The same error has another process ID or port on each node."""
    return _LONG_NUMBER.sub("", text)


def describe(obstacles: Sequence[Obstacle], most: int = HEADLINE_CLAUSES) -> str:
    """Return the first clauses, to follow "because"."""
    return ", and ".join(clauses(obstacles)[:most])


def _clause(group: Sequence[Obstacle]) -> str:
    first = max(group, key=lambda obstacle: len(_without_numbers(obstacle.detail)))
    details = f" ({first.detail})" if first.detail else ""
    if any(_without_numbers(obstacle.detail) != _without_numbers(first.detail) for obstacle in group):
        details = f" ({first.node}: {first.detail})"
    nodes = sorted({obstacle.node for obstacle in group})
    constraints = dict.fromkeys(obstacle.constraint.name for obstacle in group if obstacle.constraint)
    return _CLAUSES[first.kind].format(
        nodes=format_list(nodes, most=4),
        are=conjugate("is", nodes),
        subject=first.subject,
        owner=first.subject or "rsc_defaults",
        detail=first.detail,
        details=details,
        setting=_unmanaging_setting(first),
        constraints=format_list(sorted(constraints), most=3),
    )


def _unmanaging_setting(obstacle: Obstacle) -> str:
    if obstacle.detail not in _UNMANAGING:
        return "according to crm_mon"
    return f"{obstacle.subject or 'rsc_defaults'} has {_UNMANAGING[obstacle.detail]}"


def obstacle_evidence(view: PacemakerView, resource: Resource, obstacles: Sequence[Obstacle]) -> tuple[Evidence, ...]:
    """Return the failures, rules and node attributes behind the obstacles."""
    failures = [item.failure for item in obstacles if item.failure]
    found = list(failure_evidence(view, resource, [item for item in failures if not view.is_of_earlier_fault(item)]))
    for obstacle in obstacles:
        if obstacle.constraint is not None and obstacle.constraint.rule not in ("", obstacle.detail):
            found.append(Evidence(f"{obstacle.constraint.name} has the rule {obstacle.constraint.rule}", source="CIB"))
        elif obstacle.kind is ObstacleKind.CAPACITY:
            capacity = view.cib.capacities.get(obstacle.node, {}).get(obstacle.subject, "not set")
            found.append(Evidence(f"the total capacity for {obstacle.subject} is {capacity}", obstacle.node, "CIB"))
        elif obstacle.kind is ObstacleKind.NO_PROMOTION_SCORE:
            attributes = view.cib.attributes.get(obstacle.node, {})
            values = [f"{name}={attributes[name]}" for name in attributes if resource.name in name or "hana" in name]
            found += [Evidence(" ".join(values), obstacle.node, "crm_mon -1A")] if values else []
    return tuple(dict.fromkeys(found))


def obstacle_remedies(view: PacemakerView, resource: Resource, obstacles: Sequence[Obstacle]) -> tuple[Remedy, ...]:
    """Return the remedies for the obstacles. Each of them is enough to give the resource a node."""
    remedies = (remedy for obstacle in obstacles for remedy in _remedies(view, resource, obstacle, obstacles))
    distinct = list(dict.fromkeys(remedies))
    repairs = [remedy for remedy in distinct if not remedy.is_decision]
    # The end of a ban brings the service back on another node immediately, so it is the first of the decisions.
    decisions = [remedy for remedy in distinct if remedy.is_decision]
    decisions.sort(key=lambda item: item.pacemaker_change is not PacemakerChange.CLEAR_BANS)
    return tuple([*repairs[: 2 if decisions else 3], *decisions][:3])


def failure_remedy(view: PacemakerView, resource: Resource, *, may_fail_again: bool) -> Remedy:
    """Return the cleanup of a resource, or the repair that a former primary needs before it."""
    locked = [node for node in sorted(view.hosts) if view.lock_file(resource.name, node)]
    if not locked:
        return _retry_remedy(view, resource, may_fail_again=may_fail_again)
    nodes = format_list(locked)
    if resource.serving:
        repair = f"Copy the data of {format_list(resource.serving)} to {nodes} with pg_basebackup or pg_rewind."
    else:
        repair = "Find the node with the newest data, and copy its data to the others."
    path = view.lock_file(resource.name, locked[0])
    cleanup = command("crm_resource", "--cleanup", "--resource", resource.name)
    manual = f"{repair} Then remove {path} on {nodes}, and run `{cleanup}`. After a cleanup alone, the start will fail."
    return Remedy(f"repair the former primary of {resource.name} on {nodes}", manual=manual)


def _retry_remedy(view: PacemakerView, resource: Resource, *, may_fail_again: bool) -> Remedy:
    """Return the correction of a failure. It has a cleanup only if Pacemaker needs one."""
    if loop := loop_of(view, resource):
        return _loop_remedy(view, resource, loop)
    found = correction(view, resource)
    is_recovering = not resource.is_serving and view.scheduler.will_run(resource.name)
    if is_recovering and not may_fail_again:
        manual = f"Pacemaker is about to recover {resource.name}, and needs no cleanup. {found.steps}"
        return Remedy(f"keep {resource.name} from failing again", manual=manual.strip())
    # The simulation of a fix does not show that the retry has to wait.
    is_delayed = not resource.is_serving and view.slow_action(resource) is not None
    nodes = [failure.node for failure in view.failures(resource)]
    is_manual = may_fail_again or is_delayed
    remedy = cleanup_remedy(view.state, resource, may_fail_again=is_manual, correction=found.steps, recorded_on=nodes)
    if found.parameters and not remedy.is_automatic:
        return replace(remedy, title=_parameter_title(resource, found.parameters), needs_search=False)
    return remedy


def _loop_remedy(view: PacemakerView, resource: Resource, loop: FailureLoop) -> Remedy:
    """Return the correction of a loop. It is never automatic, because Pacemaker is already retrying."""
    found = correction(view, resource)
    nodes = [failure.node for failure in loop.failures]
    steps = found.steps
    if not steps and view.depth is not Depth.SCHEDULER:
        steps = f"Run `corotui doctor`, which reads the logs of {resource.name}, and correct the error that it shows."
    title = f"correct the error of {resource.name} on {format_list(nodes, most=4)}"
    if found.parameters:
        title = _parameter_title(resource, found.parameters)
    cleanup = command("corotui", "cleanup", resource.name)
    manual = f"{steps} Pacemaker retries automatically. When {resource.name} works again, run `{cleanup}`."
    return Remedy(title, manual=manual.strip(), pacemaker_subject=resource.name, needs_search=not found.parameters)


def _parameter_title(resource: Resource, names: Sequence[str]) -> str:
    noun = "parameter" if len(names) == 1 else "parameters"
    return f"check the {noun} {format_list(names, most=3)} of {resource.name}"


def _action_remedies(view: PacemakerView, resource: Resource, action: AgentAction) -> Iterator[Remedy]:
    timeout = view.scheduler.action_timeouts.get(action.resource, 0.0)
    remaining = action.at + timeout - view.now
    limit = f" in {format_span(remaining)}" if remaining > 0 else ""
    manual = f"{waiting_step(view, resource, action)} Pacemaker continues when the action ends, or times out{limit}."
    yield Remedy(f"let the {action.task} of {action.resource} finish", manual=manual)
    unit = view.config(resource).unit
    # A failed stop leads to fencing, and so does a failed start with on-fail=fence.
    if unit and action.task == "start" and view.config(resource).on_fail.get("start", "restart") == "restart":
        manual = (
            f"If the start is safe to interrupt, run `{command('systemctl', 'stop', unit)}` on {action.node}. "
            f"Pacemaker then recovers the other resources, and tries {resource.name} on another node. "
            f"`{command('corotui', 'cleanup', resource.name)}` allows it on {action.node} again."
        )
        yield Remedy(f"abort the start of {resource.name}", manual=manual)


def _management_remedy(view: PacemakerView, resource: Resource, obstacle: Obstacle) -> Remedy:
    """Return how to let Pacemaker manage a resource again. After a failed probe, its stop can fail too."""
    node = view.state.asked
    if obstacle.detail:
        title = f"manage {obstacle.subject or 'the resources'} again"
        step = f"run `{delete_meta(obstacle.subject, obstacle.detail)}` on {node}."
    else:
        title = f"manage {resource.name} again"
        show = command("crm_resource", "--query-xml", "--resource", resource.name)
        step = (
            "remove `maintenance=true` or `is-managed=false` from the resource, its group or clone, or rsc_defaults. "
            f"`{show}` on {node} shows the setting, which may be under a rule."
        )
    if not any(failure.task == PROBE for failure in view.present_failures(resource)):
        refresh = command("crm_resource", "--refresh", "--resource", resource.name)
        check = f"run `{refresh}` on {node}, so that Pacemaker learns what is running, and check `corotui status`."
        return Remedy(title, manual=f"When the maintenance is finished, {check} Then {step}", decides=True)
    manual = (
        f"{correction(view, resource).steps} Then run `{command('corotui', 'cleanup', resource.name)}`. "
        f"If {resource.name} does not fail again, {step} "
        f"Before that, Pacemaker would try to stop {resource.name}, and a failed stop can cause a fencing."
    )
    return Remedy(f"correct the error of {resource.name}, and then {title}", manual=manual.strip(), needs_search=True)


def _remedies(
    view: PacemakerView, resource: Resource, obstacle: Obstacle, obstacles: Sequence[Obstacle]
) -> Iterator[Remedy]:
    state = view.state
    subject = obstacle.subject
    match obstacle.kind:
        case ObstacleKind.FAILURE:
            failures = [item.failure for item in obstacles if item.failure]
            is_stale = all(failure.task == "monitor" and not has_error(view, resource, failure) for failure in failures)
            yield failure_remedy(view, resource, may_fail_again=not is_stale)
        case ObstacleKind.ACTION_IN_PROGRESS if obstacle.action is not None:
            yield from _action_remedies(view, resource, obstacle.action)
        case ObstacleKind.LEFTOVER_BAN:
            yield command_remedy(f"clear the bans of {subject}", PacemakerChange.CLEAR_BANS, state, subject)
        case ObstacleKind.STANDBY:
            title = f"take {obstacle.node} out of standby"
            yield command_remedy(title, PacemakerChange.END_STANDBY, state, obstacle.node)
        case ObstacleKind.NODE_MAINTENANCE:
            title = f"end maintenance mode on {obstacle.node}"
            yield command_remedy(title, PacemakerChange.END_NODE_MAINTENANCE, state, obstacle.node)
        case ObstacleKind.UNMANAGED:
            yield _management_remedy(view, resource, obstacle)
        case ObstacleKind.HOLD:
            manual = "Do not remove the constraint by hand. `corotui doctor` shows the repair, and then ends the hold."
            yield Remedy(f"repair {subject} on {obstacle.node}", manual=manual)
        case ObstacleKind.DISABLED:
            manual = f"If the resource should run, run `{delete_meta(subject, 'target-role')}` on {state.asked}."
            yield Remedy(f"enable {subject or 'the resources'}", manual=manual, enables=True)
        case ObstacleKind.ATTRIBUTE_RULE if target := _unreachable_target(view, obstacle):
            if obstacle is obstacles[0]:
                manual = (
                    f"Run `{command('ping', '-c', '3', target)}` on {obstacle.node}. Check that {target} is running, "
                    "that a route leads to it, and that its own firewall accepts ICMP echo requests. If it "
                    "answers, check the parameters of the ping resource."
                )
                yield Remedy(f"check whether {target} answers pings", manual=manual)
        case ObstacleKind.BOOTSTRAP if bootstrap := waiting_bootstrap(view.cib, resource):
            yield from _bootstrap_remedies(view, resource, bootstrap.awaited)
        case ObstacleKind.NO_PROMOTION_SCORE if (
            obstacle is obstacles[0]
            and not resource.is_serving
            and (absent := [node.name for node in state.members if not node.online])
        ):
            names = format_list(absent, most=4)
            manual = (
                f"The agent may be waiting for {names}, which may have newer data. "
                "Start one node at a time. If none can return, `corotui man no-quorum` shows how to force a promotion."
            )
            yield Remedy(f"bring {names} back", privileged=False, manual=manual)
        case kind if kind in _ADVICE and kind is obstacles[0].kind:
            yield Remedy(_goal(resource, kind), manual=_ADVICE[kind], decides=kind in DELIBERATE)


def _unreachable_target(view: PacemakerView, obstacle: Obstacle) -> str:
    """Return a host whose silence has set an attribute of the obstacle's rule to 0, or ""."""
    for name in obstacle.constraint.attributes if obstacle.constraint else ():
        source = attribute_source(view, name)
        if source is not None and source.agent in PING_AGENTS and view.attribute(obstacle.node, name) == "0":
            return next(iter(view.config(source).parameters.get("host_list", "").split()), "")
    return ""


def _bootstrap_remedies(view: PacemakerView, resource: Resource, awaited: Sequence[str]) -> Iterator[Remedy]:
    """Yield the step that lets the instance start, if only one online node is awaited, and then the general one."""
    names = format_list(awaited, most=4)
    absent = [node for node in awaited if node not in view.state.online_names]
    specific: list[Remedy] = []
    for node in view.candidates(resource):
        if [node.name] == list(awaited) and not absent:
            specific += obstacle_remedies(view, resource, start_obstacles(view, resource, node)[:1])[:1]
    yield from specific
    title = f"bring {format_list(absent, most=4)} back" if absent else f"let {resource.name} start on {names}"
    manual = (
        f"The agent starts no member before it has compared all of them, because {names} may have newer data. "
        "If that is impossible, `corotui man no-quorum` shows how to start Galera without a member."
    )
    # It restates the specific step, so it must not be listed before that as a repair.
    yield Remedy(title, privileged=False, manual=manual, decides=any(step.is_decision for step in specific))


def _goal(resource: Resource, kind: ObstacleKind) -> str:
    """Return the title of a manual remedy, which depends on what the resource lacks."""
    if kind is ObstacleKind.NO_PROMOTION_SCORE or resource.lacks_promotion:
        return f"make a {resource.replica_noun} of {resource.name} ready for promotion"
    if resource.is_serving:
        return f"allow {resource.name} to run on more nodes"
    return f"allow {resource.name} to run"


def delete_meta(owner: str, name: str) -> str:
    """Return the command that deletes a meta attribute of a resource or, without an owner, of rsc_defaults."""
    if not owner:
        return command("crm_attribute", "--type", "rsc_defaults", "--name", name, "--delete")
    return command("crm_resource", "--resource", owner, "--meta", "--delete-parameter", name)
