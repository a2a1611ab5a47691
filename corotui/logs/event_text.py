"""Describe a log event in a few words. The node that logged the event is the implied subject."""

from collections.abc import Callable, Iterable, Mapping, Sequence

from corotui.cluster.phrasing import excerpt, format_duration, format_list
from corotui.logs.kinds import LogKind as Kind
from corotui.logs.model import LogEvent

# The placeholders are fields of LogEvent, `peer` (the name of `node_id`) and `duration`.
_TEMPLATES: Mapping[Kind, str] = {
    Kind.BOOT: "booted",
    Kind.SHUTDOWN: "began to shut down",
    Kind.POWER_KEY: "power key pressed",
    Kind.JOURNAL_UNCLEAN: "journal was not closed properly",
    Kind.CLOCK_STEP: "clock was stepped",
    Kind.SUDO_COMMAND: "{user} ran `{detail}`",
    Kind.OTHER_COMMAND: "{user} ran `{detail}`",
    Kind.LOGIN: "{user} logged in from {detail}",
    Kind.PACKAGE_CHANGED: "{action} of the package {unit} ({detail})",
    Kind.FILE_CHANGED: "{detail} changed",
    Kind.ERROR_MESSAGE: "logged: {detail}",
    Kind.COROTUI_CHANGE: "corotui change by {user}: {action}",
    Kind.COROTUI_STEP: "corotui began to {action} {unit}",
    Kind.COROTUI_FIX: "corotui fix by {user}: {action}",
    Kind.FAILOVER_TEST: "failover test by {user}: {action}",
    Kind.UNIT_STARTING: "systemd began to start {unit}",
    Kind.UNIT_STARTED: "systemd started {unit}",
    Kind.UNIT_FINISHED: "{unit} finished",
    Kind.UNIT_STOPPING: "systemd began to stop {unit}",
    Kind.COROSYNC_SKIPPED: "systemd skipped the start of corosync",
    Kind.UNIT_DIED: "{unit} ended ({detail})",
    Kind.BACKUP_STARTED: "backup job started",
    Kind.NIC_DOWN: "{device} lost its carrier",
    Kind.NIC_UP: "{device} regained its carrier",
    Kind.LINES_DROPPED: "journald dropped earlier lines of {unit}",
    Kind.NIC_HANG: "{device} hung",
    Kind.OUT_OF_MEMORY: "out of memory: kernel killed {unit}",
    Kind.SEGFAULT: "{unit} crashed with a segmentation fault",
    Kind.LOCKUP: "kernel reported a CPU lockup",
    Kind.HUNG_TASK: "{unit} was blocked for more than {duration}",
    Kind.KERNEL_PANIC: "kernel panic: {detail}",
    Kind.DISK_ERROR: "I/O error on {device}",
    Kind.WATCHDOG_RESET: "watchdog reset the node",
    Kind.COROSYNC_STARTED: "corosync started",
    Kind.COROSYNC_STOPPING: "corosync stopped",
    Kind.COROSYNC_FAILED: "corosync exited ({detail})",
    Kind.NODE_SHUT_DOWN: "{peer} announced the stop of its corosync",
    Kind.COROSYNC_KILLED: "corosync was killed by {peer} ({detail})",
    Kind.CONFIG_RELOAD: "configuration reloaded by {peer}",
    Kind.PACKET_REJECTED: "corosync could not authenticate a packet",
    Kind.TOKEN_LATE: "token late by {duration}",
    Kind.TOKEN_LOST: "token lost",
    Kind.RETRANSMIT: "corosync retransmitted messages",
    Kind.RECEIVE_FAILED: "corosync gave up waiting for a message",
    Kind.PAUSE: "corosync resumed after a pause of {duration}",
    Kind.QUORUM_LOST: "quorum lost",
    Kind.QUORUM_GAINED: "quorum gained",
    Kind.QDEVICE_WAIT: "waited for the quorum device (at most {duration})",
    Kind.QDEVICE_LOST: "lost contact with the quorum device",
    Kind.PACEMAKER_STARTED: "Pacemaker started",
    Kind.PACEMAKER_STOPPING: "Pacemaker began to stop",
    Kind.PEER_STOPPING: "{target} announced the stop of its Pacemaker",
    Kind.DAEMON_DIED: "{unit} ended ({detail})",
    Kind.COROSYNC_CONNECTION_LOST: "Pacemaker lost its connection to corosync",
    Kind.NODE_LOST: "lost {target}",
    Kind.NODE_JOINED: "{target} joined",
    Kind.DC_LOST: "the DC {target} left",
    Kind.DC_ELECTED: "became the DC",
    Kind.OPERATION_STARTED: "began to {action} {resource} on {target}",
    Kind.OPERATION_TIMEOUT: "{resource} {action} timed out after {duration}",
    Kind.OPERATION_FAILED: "recorded a failed {action} of {resource} on {target}: {detail}",
    Kind.RESOURCE_ACTION: "planned to {action} {resource}",
    Kind.START_PLANNED: "planned to start {resource}",
    Kind.RESOURCE_REMOVED: "{resource} was no longer configured",
    Kind.SCHEDULER_NOTE: "scheduler: {detail}",
    Kind.TRANSITION: "saved the scheduler's input in {detail}",
    Kind.CLUSTER_IDLE: "Pacemaker finished its actions",
    Kind.AGENT_ERROR: "agent of {resource}: {detail}",
    Kind.AGENT_OUTPUT: "{action} of {resource} printed: {detail}",
    Kind.CIB_CHANGED: "configuration changed: {detail}",
    Kind.CIB_UPDATED: "{client} updated the CIB",
    Kind.NODE_ATTRIBUTE: "attribute of {target} changed: {detail}",
    Kind.RESOURCE_UNMANAGED: "{resource} was unmanaged",
    Kind.KDUMP_WAIT: "fence_kdump waited for a message from a crashed kernel",
    Kind.KDUMP_MESSAGE: "the kdump kernel of {detail} reported a crash",
    Kind.PVE_NODE_UNKNOWN: "Proxmox HA lost contact with {target}",
    Kind.RESOURCE_BANNED: "banned {resource} from {target}",
    Kind.NODE_UNCLEAN: "considered {target} unclean, but could not fence it",
    Kind.FENCE_DECIDED: "decided to fence {target}: {detail}",
    Kind.FENCE_SCHEDULED: "decided to fence {target}",
    Kind.FENCE_DELEGATED: "asked {actor} to fence {target}",
    Kind.FENCE_DELAYED: "delayed the fencing with {device} by {duration}",
    Kind.FENCE_DEVICE_ADDED: "registered the fence device {device}",
    Kind.FENCE_NO_DEVICE: "found no device to fence {target}",
    Kind.FENCE_GAVE_UP: "gave up fencing {target}",
    Kind.FENCE_WATCHDOG_WAIT: "waited {duration} for {target} to reset itself",
    Kind.FENCE_WATCHDOG_ASSUMED: "assumed that {target} had reset itself",
    Kind.FENCE_CONFIRMED_MANUALLY: "{target} was manually confirmed as down",
    Kind.FENCE_NEEDS_QUORUM: "could not fence without quorum",
    Kind.FENCED_WHILE_RUNNING: "was notified of its own fencing",
    Kind.SBD_MESSAGE_SENT: "wrote '{action}' to the SBD slot of {target}",
    Kind.SBD_UNHEALTHY: "SBD's {unit} check failed",
    Kind.SBD_NO_QUORUM: "SBD noticed the loss of quorum",
    Kind.SBD_NO_LIVENESS: "SBD had not updated the watchdog for {duration}",
    Kind.SBD_RESET: "SBD reset the node ({detail})",
    Kind.DLM_FENCE_REQUESTED: "DLM requested the fencing of {peer}",
    Kind.DLM_KILL: "DLM removed {peer} from the cluster",
    Kind.DLM_ABANDONED: "DLM lost control of lockspace {resource}",
    Kind.PVE_LOCK_LOST: "Proxmox HA lost its lock",
    Kind.PVE_WATCHDOG_WARNING: "HA watchdog was about to expire",
    Kind.PVE_WATCHDOG_EXPIRED: "HA watchdog expired",
    Kind.PVE_FENCE_DECIDED: "Proxmox HA began to fence {target}",
    Kind.PVE_FENCE_CONFIRMED: "Proxmox HA considered {target} fenced",
    Kind.PVE_SERVICE_RECOVERED: "moved {resource} from {target} to {actor}",
    Kind.PVE_CPG_STALLED: "pmxcfs could not send messages",
    Kind.NO_ACTIVE_LINKS: "no link to {peer}",
    Kind.UNIT_OBSTACLE: "systemd could not run a unit",
    Kind.UNIT_EXITED: "a process of a unit exited",
    Kind.UNIT_KILLED: "a process of a unit was killed",
    Kind.UNIT_SUCCEEDED: "a unit ended without an error",
    Kind.UNIT_ENDED: "a unit ended",
    Kind.RESOURCES_LEFT_RUNNING: "Pacemaker stopped and left resources running",
    Kind.PACEMAKER_INCOMPATIBLE: "Pacemaker found an incompatible version",
    Kind.NODE_NAME_CONFLICT: "Pacemaker found two names for one node ID",
    Kind.DISK_FULL: "Pacemaker found a file system full",
    Kind.FILE_INACCESSIBLE: "Pacemaker could not access a file",
    Kind.CLUSTER_USER_MISSING: "Pacemaker could not use the user hacluster",
    Kind.CIB_INVALID: "Pacemaker rejected its stored configuration",
    Kind.COROSYNC_DISCONNECTED: "Pacemaker lost its connection to corosync",
    Kind.COROSYNC_UNUSABLE: "Pacemaker could not use corosync",
    Kind.SBD_UNUSABLE: "Pacemaker could not use SBD",
    Kind.PACEMAKER_AFTERMATH: "Pacemaker reacted to an earlier error",
}
_PAST_TENSE = {"start": "started", "stop": "stopped", "promote": "promoted", "demote": "demoted"}
_MAX_DETAIL = 160


def name_of_id(names: Mapping[int, str], node_id: int) -> str:
    """Return the name of a node ID, or "node ID" if it is not known."""
    return names.get(node_id, f"node {node_id}")


def describe_event(event: LogEvent, names: Mapping[int, str]) -> str:
    """Return a phrase such as "decided to fence node2: db failed there". `names` has the names by node ID."""
    if event.kind in _DESCRIBERS:
        return _DESCRIBERS[event.kind](event, names)
    return _fill(_TEMPLATES[event.kind], event, names)


def describe_links(events: Sequence[LogEvent], names: Mapping[int, str]) -> str:
    """Describe LINK_DOWN events of one node in one phrase."""
    links_by_peer: dict[int | None, set[int]] = {}
    for event in events:
        links_by_peer.setdefault(event.node_id, set()).add(event.link or 0)
    peers_by_links: dict[tuple[int, ...], list[int]] = {}
    for peer, links in links_by_peer.items():
        peers_by_links.setdefault(tuple(sorted(links)), []).extend([] if peer is None else [peer])
    parts = []
    for numbers, peers in peers_by_links.items():
        subject = f"{'links' if len(numbers) > 1 else 'link'} {format_list(list(map(str, numbers)))}"
        parts.append(f"{subject} to {_list(sorted(peers), names)} down" if peers else f"{subject} down")
    return ", ".join(parts)


def _fill(template: str, event: LogEvent, names: Mapping[int, str]) -> str:
    return template.format(
        action=event.action,
        actor=event.actor,
        client=event.client,
        detail=excerpt(event.detail, _MAX_DETAIL),
        device=event.device,
        duration=format_duration(event.seconds or 0.0),
        link=event.link,
        peer=name_of_id(names, event.node_id or 0),
        resource=event.resource,
        target=event.target,
        unit=event.unit,
        user=event.user,
    )


def _list(node_ids: Iterable[int], names: Mapping[int, str]) -> str:
    return format_list([name_of_id(names, node_id) for node_id in node_ids], most=4)


def _membership(event: LogEvent, names: Mapping[int, str]) -> str:
    returned = [node_id for node_id in event.left if node_id in event.joined]
    changes = {
        "left": [node_id for node_id in event.left if node_id not in returned],
        "joined": [node_id for node_id in event.joined if node_id not in returned],
        "left and rejoined": returned,
    }
    parts = [f"{_list(node_ids, names)} {change}" for change, node_ids in changes.items() if node_ids]
    if parts:
        return f"membership: {', '.join(parts)}"
    return "membership formed again with the same nodes" if event.ring else "new membership"


def _operation(event: LogEvent, names: Mapping[int, str]) -> str:
    place = "" if event.target == event.node else " on {target}"
    if not event.ok:
        return _fill(f"{{resource}} {{action}} failed{place}: {{detail}}", event, names)
    return _fill(f"{{resource}} {_PAST_TENSE.get(event.action, '{action} succeeded')}{place}", event, names)


def _by_result(success: str, failure: str) -> Callable[[LogEvent, Mapping[int, str]], str]:
    return lambda event, names: _fill(success if event.ok else failure, event, names)


_DESCRIBERS: Mapping[Kind, Callable[[LogEvent, Mapping[int, str]], str]] = {
    Kind.LINK_DOWN: lambda event, names: describe_links([event], names),
    Kind.LINK_UP: lambda event, names: _fill(
        "link {link} to {peer} up" if event.node_id else "link {link} up", event, names
    ),
    Kind.MEMBERSHIP: _membership,
    Kind.MEMBERS: lambda event, names: f"members: {_list(event.members, names)}",
    Kind.LEAVE_MISSING: lambda event, names: f"no leave message from {_list(event.left, names)}",
    Kind.OPERATION_RESULT: _operation,
    Kind.FENCE_REQUESTED: lambda event, _: f"{event.client or 'Pacemaker'} requested the fencing of {event.target}",
    Kind.FENCE_DEVICE_RESULT: _by_result(
        "fenced {target} with {device}", "{device} failed to fence {target}: {detail}"
    ),
    Kind.FENCE_RESULT: _by_result("fencing of {target} confirmed", "fencing of {target} failed: {detail}"),
    Kind.DLM_FENCE_RESULT: _by_result("DLM's fencing of {peer} succeeded", "DLM's fencing of {peer} failed"),
    Kind.MAINTENANCE: lambda event, _: f"maintenance mode {'set' if event.detail == 'true' else 'ended'}",
    Kind.SBD_MESSAGE_RECEIVED: lambda event, _: f"SBD read '{event.action}' from {event.actor or event.device}",
    Kind.SBD_DISK_LOST: lambda event, _: f"SBD lost {event.device or 'access to a disk'}",
}
