"""Predicts which nodes are reset or fenced in a transition. Pure."""

from collections.abc import Collection, Iterator

from corotui.resets.consequences import Layer, Reset, ResetReason
from corotui.resets.model import NodeStack, Stack
from corotui.resets.proxmox import WATCHDOG_TIMEOUT
from corotui.resets.sbd import Sbd
from corotui.resets.transition import CorosyncSettings, Stop, Transition
from corotui.stack.pacemaker.fencing import Coverage, CoverageKind, failing_devices, fence_coverage


def predict_resets(stack: Stack, transition: Transition) -> tuple[Reset, ...]:
    """Return the nodes that would be reset or fenced, each with the first reason that applies."""
    resets = list(_quorum_device_resets(stack, transition))
    for stop in transition.stops:
        resets += _stopping_resets(stack, transition, stop)
        resets += _staying_resets(stack, transition, stop)
    resets += _startup_fencing(stack, transition)
    by_node: dict[str, Reset] = {}
    for reset in resets:
        by_node.setdefault(reset.node, reset)
    return tuple(by_node.values())


def resetting_layers(stack: Stack, members: Collection[str]) -> tuple[Layer, ...]:
    """Return the mechanisms that can reset a member which drops out of the membership while its daemons run."""
    nodes = [stack.of(name) for name in members]
    cib = stack.cib
    fences = cib is not None and cib.is_fencing_enabled and any(node.runs_pacemaker for node in nodes)
    is_active = {
        Layer.FENCE_DEVICE: fences,
        Layer.SBD_DISK: fences,
        Layer.SBD_DISKLESS: fences or any(node.sbd and node.sbd.resets_when_unhealthy for node in nodes),
        Layer.DLM: any(node.lockspaces for node in nodes),
        Layer.PROXMOX_HA: True,  # the stack lists it only while a watchdog is armed
    }
    return tuple(layer for layer in stack.layers if is_active[layer])


def device_outlasts_watchdog(settings: CorosyncSettings | None, sbd: Sbd) -> bool:
    """True if sbd distrusts quorum because of the quorum device (sbd-cluster.c, since 1.4.2; it uses whole seconds)."""
    if settings is None or settings.sync_timeout_ms is None:
        return False
    return settings.sync_timeout_ms // 1000 > sbd.watchdog_timeout


def _quorum_device_resets(stack: Stack, transition: Transition) -> Iterator[Reset]:
    """sbd tracks the device's settings in the cmap, so a reload is enough."""
    for name in transition.present:
        sbd = stack.of(name).sbd
        if sbd is None or not sbd.resets_when_unhealthy:
            continue
        if device_outlasts_watchdog(transition.after, sbd) and not device_outlasts_watchdog(transition.before, sbd):
            yield Reset(name, ResetReason.SBD_QUORUM_DEVICE, sbd.watchdog_timeout)


def _stopping_resets(stack: Stack, transition: Transition, stop: Stop) -> Iterator[Reset]:
    """Yield the resets of the nodes on which corosync stops."""
    for name in stop.nodes:
        node = stack.of(name)
        devices = coverage_of(stack, transition, name).device_names
        if not stop.is_clean and node.sbd and node.sbd.resets_when_unhealthy:
            yield Reset(name, ResetReason.SBD_COROSYNC_LOST, node.sbd.watchdog_timeout)
        elif not stop.is_clean and devices and node.runs_pacemaker and not stop.loses_quorum:
            yield Reset(name, ResetReason.NODE_LOST, devices=devices)
        elif _keeps_dlm(node, uses_maintenance=transition.uses_maintenance):
            yield Reset(name, ResetReason.DLM_LOCKSPACE, devices=devices)
        elif node.lockspaces and not transition.was_quorate:
            yield Reset(name, ResetReason.DLM_NO_QUORUM, devices=devices)
        elif stop.staying and not node.runs_pacemaker and _has_detached_resources(stack, transition, name):
            yield Reset(name, ResetReason.DETACHED_RESOURCES, devices=devices)


def _has_detached_resources(stack: Stack, transition: Transition, node: str) -> bool:
    """True if Pacemaker was stopped on the node in maintenance mode, and the node's resources are managed again.

    The scheduler fences such a node as soon as it leaves corosync's membership (unpack.c, process_rsc_state).
    """
    status = stack.status
    if status is None or not status.fences or transition.uses_maintenance:
        return False
    name = pacemaker_name(stack, transition, node)
    for member in status.members:
        if member.name == name and (member.online or member.unclean):
            return False
    return any(resource.managed and name in resource.nodes for resource in status.service_resources)


def _keeps_dlm(node: NodeStack, *, uses_maintenance: bool) -> bool:
    """True if DLM would still be in use after Pacemaker has stopped on the node.

    dlm_controld exits with corosync and abandons its lockspaces. The other nodes then wait until the node is fenced,
    and the controld agent reboots a node on which it finds abandoned lockspaces.
    """
    controld = node.dlm_resource
    if controld is None:
        return bool(node.lockspaces)
    if uses_maintenance or not controld.managed:
        return True
    # File systems and lvmlockd run as clones. Without one, something outside Pacemaker holds the lockspaces.
    users = [resource for resource in node.resources if resource.is_clone and resource.name != controld.name]
    return bool(node.lockspaces) and not (users and all(resource.managed for resource in users))


def _staying_resets(stack: Stack, transition: Transition, stop: Stop) -> Iterator[Reset]:
    """Yield the resets of the nodes on which corosync keeps running while others stop."""
    for name in stop.staying:
        node = stack.of(name)
        sbd = node.sbd if node.sbd and node.sbd.resets_when_unhealthy else None
        if stop.loses_quorum and _fences_without_quorum(stack, node):
            yield Reset(name, ResetReason.QUORUM_POLICY, devices=coverage_of(stack, transition, name).device_names)
        # A Pacemaker that was stopped cleanly has switched this check off (sbd-pacemaker.c, compute_status).
        elif stop.loses_quorum and sbd and sbd.watches_pacemaker and node.runs_pacemaker:
            yield Reset(name, ResetReason.SBD_QUORUM, sbd.watchdog_timeout)
        elif sbd and _is_left_alone(transition, stop):
            yield Reset(name, ResetReason.SBD_TWO_NODE, sbd.watchdog_timeout)
    yield from _proxmox_resets(stack, transition, stop)


def _fences_without_quorum(stack: Stack, node: NodeStack) -> bool:
    """With SBD, Pacemaker resets its own node (controld_membership.c, crm_update_quorum); otherwise it is fenced."""
    if not node.runs_pacemaker:
        return False
    if stack.cib is not None:
        return stack.cib.no_quorum_policy == "fence" and (stack.cib.is_fencing_enabled or node.sbd is not None)
    return node.status is not None and node.status.no_quorum_policy in ("fence", "suicide")


def _is_left_alone(transition: Transition, stop: Stop) -> bool:
    """True if one of two nodes stops under two_node (sbd-cluster.c, sbd_cpg_membership_health_update)."""
    was_two_node = transition.before is not None and transition.before.two_node
    restarts = any(name in transition.present for name in stop.nodes)
    is_two_node = was_two_node or (restarts and transition.after.two_node)
    return is_two_node and bool(stop.nodes) and len(stop.staying) == 1


def _proxmox_resets(stack: Stack, transition: Transition, stop: Stop) -> Iterator[Reset]:
    """pve-ha-lrm stops feeding the watchdog while its node has no quorum. A rolling restart is over in time."""
    if not transition.was_quorate:
        # The watchdogs are already running out. Restoring quorum is the only way to prevent the resets.
        affected = () if transition.is_quorate_after else stop.nodes
    elif stop.loses_quorum or not stop.staying:
        affected = (*stop.nodes, *stop.staying)
    else:
        affected = tuple(name for name in stop.nodes if name not in transition.present)
    for name in affected:
        proxmox = stack.of(name).proxmox
        if proxmox is not None and proxmox.is_armed:
            yield Reset(name, ResetReason.PROXMOX_HA, WATCHDOG_TIMEOUT)


def _startup_fencing(stack: Stack, transition: Transition) -> Iterator[Reset]:
    for name in unclean_nodes(stack, transition):
        if devices := coverage_of(stack, transition, name).device_names:
            yield Reset(name, ResetReason.STARTUP_FENCING, devices=devices)


def unclean_nodes(stack: Stack, transition: Transition) -> tuple[str, ...]:
    """Return the absent nodes that Pacemaker will newly try to fence because it does not know their state.

    Only running Pacemaker daemons remember that a node was stopped cleanly. Once Pacemaker has stopped everywhere, all
    absent nodes count as unseen (unpack.c, handle_startup_fencing).
    """
    cib = stack.cib
    if cib is None or not cib.is_fencing_enabled:
        return ()
    if not transition.is_quorate_after and cib.no_quorum_policy != "ignore":
        return ()
    known = {**(transition.before.node_ids if transition.before else {}), **transition.after.node_ids}
    if len(set(known.values())) <= len(transition.present):
        return ()  # No node is absent, even if the nodelist uses other names.
    stopped_cleanly = {name for stop in transition.stops if stop.is_clean for name in stop.nodes}
    absent = [name for name in known if name not in transition.present]
    if not _keeps_pacemaker(stack, transition):
        is_started = bool(transition.pacemaker_starts) and cib.has_startup_fencing
        return tuple(name for name in absent if is_started and name in transition.after.node_ids)
    if transition.was_quorate:
        return ()  # Pacemaker already fences whatever it can.
    absent = [name for name in absent if name not in stopped_cleanly]
    status = stack.status
    if status is None:  # Pacemaker has just started, and has not elected a coordinator yet.
        return tuple(absent) if cib.has_startup_fencing else ()
    unclean = {node.name for node in status.nodes if node.unclean}
    return tuple(name for name in absent if pacemaker_name(stack, transition, name) in unclean)


def _keeps_pacemaker(stack: Stack, transition: Transition) -> bool:
    """True if Pacemaker runs on at least one node at all times."""
    running = {name for name in transition.members if stack.of(name).runs_pacemaker}
    return bool(running) and not any(running <= set(stop.nodes) for stop in transition.stops)


def pacemaker_name(stack: Stack, transition: Transition, node: str) -> str:
    """Return a node's name in Pacemaker, which differs from the nodelist if the nodelist has only addresses."""
    node_id = transition.after.node_ids.get(node)
    known = stack.cib.node_names if stack.cib else {}
    return stack.of(node).pacemaker_name or known.get(node_id or 0, node)


def unfenceable_nodes(stack: Stack, settings: CorosyncSettings) -> tuple[str, ...]:
    """Return the nodes of a corosync.conf that its other nodes cannot fence. Without Pacemaker, these are all nodes."""
    cib = stack.cib
    if cib is None:
        return tuple(settings.node_ids)
    names = {node: cib.node_names.get(node_id, node) for node, node_id in settings.node_ids.items()}
    failed = failing_devices(stack.status)
    unfenceable = []
    for node, name in names.items():
        others = [other for other in names.values() if other != name]
        coverage = fence_coverage(cib, name, stack.status, executors=others, failed=failed)
        if coverage.kind in (CoverageKind.NONE, CoverageKind.FENCING_DISABLED):
            unfenceable.append(node)
    return tuple(unfenceable)


def coverage_of(stack: Stack, transition: Transition, node: str) -> Coverage:
    """Return how Pacemaker would fence a node. Without a CIB, it fences none."""
    if stack.cib is None:
        return Coverage(CoverageKind.FENCING_DISABLED)
    return fence_coverage(stack.cib, pacemaker_name(stack, transition, node), stack.status)
