"""The kinds of log events. A comment lists the fields of `LogEvent` that the kind sets, if the message has them."""

from enum import StrEnum


class LogKind(StrEnum):
    """What a log line reports. The values appear in JSON output."""

    # The operating system
    BOOT = "boot"  # action (the stage: "marker", "kernel" or "init")
    SHUTDOWN = "shutdown"  # action
    POWER_KEY = "power-key"
    JOURNAL_UNCLEAN = "journal-unclean"
    CLOCK_STEP = "clock-step"
    SUDO_COMMAND = "sudo-command"  # user, detail
    OTHER_COMMAND = "other-command"  # user, detail (without the words that could be secrets)
    LOGIN = "login"  # user, detail (the client's address)
    PACKAGE_CHANGED = "package-changed"  # action, unit (the package), detail (the versions)
    FILE_CHANGED = "file-changed"  # detail (the path)
    ERROR_MESSAGE = "error-message"  # detail; any line that `corotui.logs.errors.last_errors` has selected
    COROTUI_CHANGE = "corotui-change"  # user, action ("begin", "reboot" or "end"), detail (if it logs its steps)
    COROTUI_STEP = "corotui-step"  # action ("stop"), unit (the daemon)
    COROTUI_FIX = "corotui-fix"  # user, action (the finding's code), seconds (of the fix), detail (the diagnosis)
    FAILOVER_TEST = "failover-test"  # user, action (the case), target (unless the fault is on no single node)
    UNIT_STARTING = "unit-starting"  # unit
    UNIT_STARTED = "unit-started"  # unit
    UNIT_FINISHED = "unit-finished"  # unit
    UNIT_STOPPING = "unit-stopping"  # unit
    UNIT_DIED = "unit-died"  # unit, detail
    COROSYNC_SKIPPED = "corosync-skipped"  # detail (the condition of the unit)
    BACKUP_STARTED = "backup-started"  # detail
    LINES_DROPPED = "lines-dropped"  # unit
    NIC_DOWN = "nic-down"  # device
    NIC_UP = "nic-up"  # device
    NIC_HANG = "nic-hang"  # device
    OUT_OF_MEMORY = "out-of-memory"  # unit
    SEGFAULT = "segfault"  # unit
    LOCKUP = "lockup"  # seconds
    HUNG_TASK = "hung-task"  # unit, seconds
    KERNEL_PANIC = "kernel-panic"  # detail
    DISK_ERROR = "disk-error"  # device
    WATCHDOG_RESET = "watchdog-reset"

    # corosync, knet and the quorum device
    COROSYNC_STARTED = "corosync-started"
    COROSYNC_STOPPING = "corosync-stopping"  # action ("unload" for the message that `corosync -t` does not log)
    COROSYNC_FAILED = "corosync-failed"  # detail
    NODE_SHUT_DOWN = "node-shut-down"  # node_id; every member logs it
    COROSYNC_KILLED = "corosync-killed"  # node_id (the sender), detail
    CONFIG_RELOAD = "config-reload"  # node_id
    LINK_DOWN = "link-down"  # node_id, link
    LINK_UP = "link-up"  # node_id, link
    PACKET_REJECTED = "packet-rejected"
    TOKEN_LATE = "token-late"  # noqa: S105 - totem's token, not a secret; the value is in seconds
    TOKEN_LOST = "token-lost"  # noqa: S105 - totem's token, not a secret; the value is in seconds
    RETRANSMIT = "retransmit"
    RECEIVE_FAILED = "receive-failed"
    PAUSE = "pause"  # seconds, stamp
    MEMBERSHIP = "membership"  # ring, joined, left
    MEMBERS = "members"  # members, detail (their number; a long list continues in the next line)
    LEAVE_MISSING = "leave-missing"  # left
    QUORUM_LOST = "quorum-lost"
    QUORUM_GAINED = "quorum-gained"
    QDEVICE_WAIT = "qdevice-wait"  # seconds
    QDEVICE_LOST = "qdevice-lost"

    # Pacemaker
    PACEMAKER_STARTED = "pacemaker-started"
    PACEMAKER_STOPPING = "pacemaker-stopping"
    PEER_STOPPING = "peer-stopping"  # target
    DAEMON_DIED = "daemon-died"  # unit, detail
    COROSYNC_CONNECTION_LOST = "corosync-connection-lost"
    NODE_LOST = "node-lost"  # target, node_id
    NODE_JOINED = "node-joined"  # target, node_id
    DC_LOST = "dc-lost"  # target
    DC_ELECTED = "dc-elected"
    OPERATION_STARTED = "operation-started"  # action, resource, target
    OPERATION_RESULT = "operation-result"  # action, resource, target, ok, detail
    OPERATION_TIMEOUT = "operation-timeout"  # action, resource, seconds
    OPERATION_FAILED = "operation-failed"  # action, resource, target, detail, seconds (the age of the failure)
    RESOURCE_ACTION = "resource-action"  # action, resource, instance, role, target (from), actor (to), detail
    START_PLANNED = "start-planned"  # resource, instance
    RESOURCE_REMOVED = "resource-removed"  # resource
    SCHEDULER_NOTE = "scheduler-note"  # resource, detail
    TRANSITION = "transition"  # detail (the path of the saved input)
    CLUSTER_IDLE = "cluster-idle"
    AGENT_ERROR = "agent-error"  # resource, detail
    AGENT_OUTPUT = "agent-output"  # action, resource, detail
    # action (the sign in the diff, or "child"), resource, node_id, unit (the constraint), detail, seconds (expiry)
    CIB_CHANGED = "cib-changed"
    CIB_UPDATED = "cib-updated"  # origin, client; it follows the lines of a diff
    NODE_ATTRIBUTE = "node-attribute"  # target, unit (the name), detail
    MAINTENANCE = "maintenance"  # detail ("true" or "false")
    RESOURCE_UNMANAGED = "resource-unmanaged"  # resource, instance, target (where it stays promoted)
    RESOURCE_BANNED = "resource-banned"  # resource, target
    NODE_UNCLEAN = "node-unclean"  # target, detail
    FENCE_DECIDED = "fence-decided"  # target, detail
    FENCE_SCHEDULED = "fence-scheduled"  # target
    FENCE_REQUESTED = "fence-requested"  # target, action, client
    FENCE_DELEGATED = "fence-delegated"  # target, action, actor
    FENCE_DELAYED = "fence-delayed"  # target, action, device, seconds
    FENCE_DEVICE_RESULT = "fence-device-result"  # target, action, device, ok, detail
    FENCE_RESULT = "fence-result"  # target, action, actor, client, origin, ok, detail
    FENCE_DEVICE_ADDED = "fence-device-added"  # device
    FENCE_NO_DEVICE = "fence-no-device"  # target
    FENCE_GAVE_UP = "fence-gave-up"  # target
    FENCE_WATCHDOG_WAIT = "fence-watchdog-wait"  # target, seconds
    FENCE_WATCHDOG_ASSUMED = "fence-watchdog-assumed"  # target
    FENCE_CONFIRMED_MANUALLY = "fence-confirmed-manually"  # target
    FENCE_NEEDS_QUORUM = "fence-needs-quorum"
    FENCED_WHILE_RUNNING = "fenced-while-running"  # actor, origin
    KDUMP_WAIT = "kdump-wait"
    KDUMP_MESSAGE = "kdump-message"  # detail (the sender's address)

    # SBD
    SBD_MESSAGE_SENT = "sbd-message-sent"  # action, target
    SBD_MESSAGE_RECEIVED = "sbd-message-received"  # action, actor, device
    SBD_DISK_LOST = "sbd-disk-lost"  # device
    SBD_UNHEALTHY = "sbd-unhealthy"  # unit (the servant), detail
    SBD_NO_QUORUM = "sbd-no-quorum"
    SBD_NO_LIVENESS = "sbd-no-liveness"  # seconds
    SBD_RESET = "sbd-reset"  # detail

    # DLM
    DLM_FENCE_REQUESTED = "dlm-fence-requested"  # node_id
    DLM_FENCE_RESULT = "dlm-fence-result"  # node_id, ok
    DLM_KILL = "dlm-kill"  # node_id, detail
    DLM_ABANDONED = "dlm-abandoned"  # resource (the lockspace)

    # Proxmox VE
    PVE_LOCK_LOST = "pve-lock-lost"
    PVE_WATCHDOG_WARNING = "pve-watchdog-warning"
    PVE_WATCHDOG_EXPIRED = "pve-watchdog-expired"
    PVE_NODE_UNKNOWN = "pve-node-unknown"  # target
    PVE_FENCE_DECIDED = "pve-fence-decided"  # target
    PVE_FENCE_CONFIRMED = "pve-fence-confirmed"  # target
    PVE_SERVICE_RECOVERED = "pve-service-recovered"  # resource, target (from), actor (to)
    PVE_CPG_STALLED = "pve-cpg-stalled"

    # Only in `DIAGNOSTIC_PATTERNS`, and therefore never part of an incident
    NO_ACTIVE_LINKS = "no-active-links"  # node_id
    UNIT_OBSTACLE = "unit-obstacle"
    UNIT_EXITED = "unit-exited"
    UNIT_KILLED = "unit-killed"
    UNIT_SUCCEEDED = "unit-succeeded"
    UNIT_ENDED = "unit-ended"
    RESOURCES_LEFT_RUNNING = "resources-left-running"
    PACEMAKER_INCOMPATIBLE = "pacemaker-incompatible"
    NODE_NAME_CONFLICT = "node-name-conflict"
    DISK_FULL = "disk-full"
    FILE_INACCESSIBLE = "file-inaccessible"
    CLUSTER_USER_MISSING = "cluster-user-missing"
    CIB_INVALID = "cib-invalid"
    COROSYNC_DISCONNECTED = "corosync-disconnected"
    COROSYNC_UNUSABLE = "corosync-unusable"
    SBD_UNUSABLE = "sbd-unusable"
    PACEMAKER_AFTERMATH = "pacemaker-aftermath"
