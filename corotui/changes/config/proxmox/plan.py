"""Plans how a change goes through Proxmox VE: publishing corosync.conf, and pausing and resuming HA. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan, PlanStep
from corotui.changes.config.proxmox.faults import DOWN_STATES
from corotui.changes.config.proxmox.refusals import PVE_CONF, PVE_STAGED, pmxcfs_of
from corotui.changes.config.proxmox.steps import HA_MANAGER, HaPause, PauseMethod, ProxmoxSteps
from corotui.cluster.phrasing import format_list
from corotui.conf.document import config_version, parse
from corotui.engine.nodes.node_plan import ServiceAction
from corotui.engine.predict.inputs import PlanInputs, is_proxmox
from corotui.engine.predict.votes import is_quorate_now
from corotui.resets.consequences import ResetReason
from corotui.resets.proxmox import ArmState

PUBLISH_COMMAND = f"mv {PVE_STAGED} {PVE_CONF}"


def with_publisher(plan: Plan, inputs: PlanInputs) -> Plan:
    """Return the plan with the node that replaces /etc/pve/corosync.conf, unless that file is already up to date."""
    managed = [node for node in plan.nodes if is_proxmox(inputs.facts, node.name)]
    if not managed:
        return plan
    members = [node for node in managed if node.was_in_ring]
    publishes_last = not members or not is_quorate_now(inputs)
    # A node outside the quorate partition keeps showing the file that it had when it left.
    sums = set()
    for node in managed if publishes_last else members:
        pmxcfs = pmxcfs_of(inputs, node.name)
        sums.add(pmxcfs.conf_sha256 if pmxcfs and pmxcfs.conf_sha256 else node.conf_sha256_before)
    if sums == {plan.conf_sha256}:
        return plan
    steps = ProxmoxSteps(
        published_before=tuple(sorted(sums)),
        publishes_last=publishes_last,
        config_version=config_version(parse(plan.conf)) or 0,
    )
    return replace(plan, publisher=(members or managed)[0].name, proxmox=steps)


def with_ha_steps(plan: Plan, inputs: PlanInputs) -> Plan:
    """Return the plan with the state of Proxmox VE, and with a pause of HA in place of the resets that it prevents."""
    managed = [name for name in inputs.names if is_proxmox(inputs.facts, name)]
    if not managed:
        return plan
    states = {name: ha for name in managed if (ha := inputs.snapshots[name].stack.proxmox)}
    down = [name for name, ha in states.items() if ha.pmxcfs and ha.pmxcfs.state in DOWN_STATES]
    pause = _choose_pause(plan, inputs) if inputs.options.pause_ha else None
    steps = replace(
        plan.proxmox or ProxmoxSteps(),
        nodes=tuple(name for name in managed if name not in down),
        ha_pause=pause,
        is_disarmed=any(ha.arm_state is not ArmState.ARMED for ha in states.values()),
        in_maintenance=tuple(name for name, ha in states.items() if ha.is_in_maintenance),
    )
    impact = plan.impact
    if pause is not None:
        resets = tuple(reset for reset in impact.resets if reset.reason is not ResetReason.PROXMOX_HA)
        impact = replace(impact, resets=resets, resets_all=impact.resets_all and len(resets) == len(impact.resets))
    return replace(plan, proxmox=steps, impact=impact)


def _choose_pause(plan: Plan, inputs: PlanInputs) -> HaPause | None:
    """Return the pause that prevents the plan's resets, or None if there are none or HA cannot be paused."""
    reset = tuple(reset.node for reset in plan.impact.resets if reset.reason is ResetReason.PROXMOX_HA)
    states = [inputs.snapshots[name].stack.proxmox for name in inputs.in_ring]
    known = [ha for ha in states if ha is not None and ha.is_readable]
    if not reset or len(known) < len(states) or not is_quorate_now(inputs):
        return None
    if any(ha.arm_state is not ArmState.ARMED for ha in known):
        return None  # someone else is disarming HA, and decides when to arm it again
    stays_stopped = bool(plan.impact.stopped)
    if stays_stopped and not plan.impact.quorum.is_lost:
        can_enter = all(ha.can_enter_maintenance for ha in known)
        return HaPause(PauseMethod.MAINTENANCE, reset, ends=False) if can_enter else None
    return HaPause(PauseMethod.DISARM, ends=not stays_stopped) if all(ha.can_disarm for ha in known) else None


def with_ha_resume(plan: Plan, earlier: Sequence[ProxmoxSteps]) -> Plan:
    """Return a plan that starts nodes with a last step that ends the pause of an earlier `corotui stop`.

    `earlier` has the steps of the completed changes, oldest first. HA stays disarmed until all nodes are running.
    """
    change = plan.service_change
    if plan.proxmox is None or change is None or change.verb != "start" or not change.quorate:
        return plan
    is_disarmed, in_maintenance = _held_pauses((*earlier, plan.proxmox))
    nodes = tuple(name for name in in_maintenance if name in change.present)
    if is_disarmed and set(plan.node_names.values()) <= set(change.present):
        pause = HaPause(PauseMethod.DISARM, begins=False)
    elif nodes and not plan.proxmox.is_disarmed:
        pause = HaPause(PauseMethod.MAINTENANCE, nodes, begins=False)
    else:
        return plan
    plan = replace(plan, proxmox=replace(plan.proxmox, ha_pause=pause))
    if not change.nodes:
        title = "Resumption of Proxmox HA"
        plan = replace(plan, title=title, service_change=replace(change, title=title))
    return replace(plan, summary=(*plan.summary, *(f"{step.what}." for step in resume_steps(plan))))


def _held_pauses(changes: Sequence[ProxmoxSteps]) -> tuple[bool, list[str]]:
    """Return whether HA is disarmed, and which nodes are in maintenance mode, because of these changes."""
    is_disarmed = False
    in_maintenance: list[str] = []
    for steps in changes:
        # What the operator has ended since is no longer corotui's to end, even if the operator begins it again.
        is_disarmed = is_disarmed and steps.is_disarmed
        in_maintenance = [name for name in in_maintenance if name in steps.in_maintenance]
        pause = steps.ha_pause
        if pause is None:
            continue
        if pause.method is PauseMethod.DISARM:
            is_disarmed = not pause.ends
        elif pause.ends:
            in_maintenance = [name for name in in_maintenance if name not in pause.nodes]
        else:
            in_maintenance += pause.nodes
    return is_disarmed, in_maintenance


def pause_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the step that pauses HA, if the plan has one."""
    pause = plan.proxmox.ha_pause if plan.proxmox else None
    if pause is None or not pause.begins:
        return
    if pause.method is PauseMethod.DISARM:
        what = "Disarm Proxmox HA, and wait until all watchdogs are released"
        risk = "guests keep running, but HA does not recover them"
    else:
        what = f"Put {format_list(pause.nodes)} in HA maintenance mode, and wait until the HA guests have migrated"
        risk = "guests that cannot migrate live, such as containers, are restarted"
    commands = "; ".join(pause.pause_commands)
    yield PlanStep(what, plan.names[:1], commands, risk, "; ".join(pause.resume_commands))


def resume_steps(plan: Plan) -> Iterator[PlanStep]:
    """Yield the step that resumes HA, if the plan has one."""
    pause = plan.proxmox.ha_pause if plan.proxmox else None
    if pause is None or not pause.ends:
        return
    if pause.method is PauseMethod.DISARM:
        what = "Arm Proxmox HA again once all nodes can write to /etc/pve"
    else:
        what = f"End HA maintenance mode on {format_list(pause.nodes)}, which migrates the HA guests back"
    yield PlanStep(what, plan.names[:1], "; ".join(pause.resume_commands), "none", "")


def is_cluster_wide(step: PlanStep) -> bool:
    """True if the step runs on one node, and Proxmox VE applies it to the whole cluster."""
    return step.command.startswith((PUBLISH_COMMAND, HA_MANAGER))


def direct_nodes(plan: Plan) -> tuple[str, ...]:
    """Return the nodes on which corotui writes corosync.conf itself, because pmxcfs does not deliver it."""
    is_delivered = bool(plan.publisher) and not (plan.proxmox and plan.proxmox.publishes_last)
    return tuple(node.name for node in plan.nodes if node.gets_conf and not (is_delivered and node.was_in_ring))


def publication_steps(plan: Plan, *, is_last: bool) -> Iterator[PlanStep]:
    """Yield the step that replaces /etc/pve/corosync.conf, if it comes at this point of the plan."""
    if not plan.publisher or plan.proxmox is None or plan.proxmox.publishes_last != is_last:
        return
    undo = "publish the previous content with a higher config_version"
    if is_last:
        what = f"Replace {PVE_CONF} once the cluster has quorum"
    elif any(node.gets_conf or node.service_action is not ServiceAction.NONE for node in plan.nodes):
        what = f"Replace {PVE_CONF} and wait for Proxmox VE to copy it to all members"
    else:
        what = f"Replace {PVE_CONF} with the file that the nodes are running"
        undo = ""
    yield PlanStep(what, (plan.publisher,), PUBLISH_COMMAND, "none", undo)
