"""Describes predicted resets for operators."""

from collections.abc import Iterable, Sequence

from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.resets.consequences import Layer, Reset, ResetReason

_LAYERS = {
    Layer.FENCE_DEVICE: "fence device",
    Layer.SBD_DISKLESS: "diskless SBD",
    Layer.SBD_DISK: "SBD with disks",
    Layer.DLM: "DLM",
    Layer.PROXMOX_HA: "Proxmox HA",
}
_SENTENCES = {
    ResetReason.SBD_QUORUM_DEVICE: (
        "SBD would reset {nodes}, because the quorum device's sync_timeout is longer than SBD's watchdog timeout "
        "({watchdog} s)."
    ),
    ResetReason.QUORUM_POLICY: (
        "Pacemaker would reset {nodes} as soon as quorum is lost, because no-quorum-policy is fence or suicide."
    ),
    ResetReason.SBD_QUORUM: "SBD would reset {nodes} after {watchdog} s without quorum, even in maintenance mode.",
    ResetReason.SBD_TWO_NODE: (
        "SBD would reset {nodes} {watchdog} s after the other node stops, because diskless SBD does not trust two_node."
    ),
    ResetReason.SBD_COROSYNC_LOST: "SBD would reset {nodes} about {watchdog} s after corosync ends.",
    ResetReason.NODE_LOST: "Pacemaker would fence {nodes}{device}, because corosync would end before Pacemaker.",
    ResetReason.DETACHED_RESOURCES: (
        "Pacemaker would fence {nodes}{device}, because resources run there while Pacemaker is stopped, and "
        "maintenance mode has ended."
    ),
    ResetReason.DLM_LOCKSPACE: (
        "{nodes} would be fenced{device}, because corosync would stop while DLM is in use and Pacemaker would not stop "
        "DLM first. Shared file systems would hang on all nodes until the fencing succeeds or you reboot {nodes}."
    ),
    ResetReason.DLM_NO_QUORUM: (
        "{nodes} would be fenced{device}, because DLM cannot leave its lockspaces while the cluster has no quorum."
    ),
    ResetReason.STARTUP_FENCING: (
        "Pacemaker would fence {nodes}{device}, because it does not know the state of a node that is absent when it "
        "starts or gains quorum."
    ),
    ResetReason.SCHEDULED: "Pacemaker would fence {nodes}{device}, according to crm_simulate.",
    ResetReason.PROXMOX_HA: "The watchdog of Proxmox HA would reset {nodes} after one minute without quorum.",
    ResetReason.FAILOVER_TEST: (
        "The test would reset {nodes} without a shutdown. A fence device with a wrong address resets another machine."
    ),
}
_STOP_ALL = "Start more nodes first, or stop or restart all nodes together."
_PROCEDURES = {
    ResetReason.SBD_QUORUM_DEVICE: (
        "The watchdog timeout must be at least sync_timeout + 5 s, which is 35 s by default. Set "
        "stonith-watchdog-timeout (since Pacemaker 3.0.2, fencing-watchdog-timeout) to twice that time, then set "
        "SBD_WATCHDOG_TIMEOUT on all nodes, run `corotui restart --together`, and try again."
    ),
    ResetReason.QUORUM_POLICY: _STOP_ALL,
    ResetReason.SBD_QUORUM: _STOP_ALL,
    ResetReason.SBD_TWO_NODE: (
        "Stop or restart both nodes together, or first replace two_node with a quorum device or auto_tie_breaker."
    ),
    ResetReason.SBD_COROSYNC_LOST: "Move the node's resources away first, and expect the node to reboot.",
    ResetReason.NODE_LOST: "Move the node's resources away first, and expect the node to reboot.",
    ResetReason.DETACHED_RESOURCES: "Run `systemctl start pacemaker` on that node first.",
    ResetReason.DLM_LOCKSPACE: (
        "End maintenance mode so that Pacemaker stops DLM, or unmount the shared file systems and stop lvmlockd until "
        "`dlm_tool ls` prints nothing. Then try again."
    ),
    ResetReason.DLM_NO_QUORUM: "Start more nodes first, so that the cluster has quorum.",
    ResetReason.STARTUP_FENCING: (
        "Start all nodes together. You can then stop a node with `corotui stop NODE`, which does not fence it."
    ),
    ResetReason.SCHEDULED: "Run `crm_simulate -SL` on a node to see why.",
    ResetReason.FAILOVER_TEST: "The cases switchover, link and quorum-device reset no node.",
    ResetReason.PROXMOX_HA: (
        "Pause HA first: `ha-manager crm-command disarm-ha freeze` for the cluster (later `arm-ha`), or `ha-manager "
        "crm-command node-maintenance enable NODE` for a node that stops. With --pause-ha, corotui does this itself. "
        "If ha-manager has no disarm-ha (before 5.1.3), stop pve-ha-lrm on all nodes and then pve-ha-crm."
    ),
}


def group_resets(resets: Iterable[Reset]) -> list[tuple[Reset, ...]]:
    """Return the resets grouped by reason."""
    groups: dict[ResetReason, list[Reset]] = {}
    for reset in resets:
        groups.setdefault(reset.reason, []).append(reset)
    return [tuple(group) for group in groups.values()]


def describe_resets(group: Sequence[Reset]) -> str:
    """Return a sentence that names the nodes and the reason of resets that all have the same reason."""
    devices = list(dict.fromkeys(device for reset in group for device in reset.devices))
    return _SENTENCES[group[0].reason].format(
        nodes=format_list([reset.node for reset in group], most=MAX_NAMES),
        watchdog=min(reset.watchdog_timeout for reset in group),
        device=f" (fence device {format_list(devices, most=3)})" if devices else "",
    )


def safe_procedure(reason: ResetReason) -> str:
    """Return advice on how to make a change without this kind of reset."""
    return _PROCEDURES[reason]


def describe_layers(layers: Iterable[Layer]) -> str:
    """Return the names of fencing mechanisms, such as "diskless SBD, DLM"."""
    return ", ".join(_LAYERS[layer] for layer in layers)
