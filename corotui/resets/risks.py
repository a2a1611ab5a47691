"""Finds corosync settings that are unsafe under SBD, DLM or Pacemaker, even if they reset no node immediately. Pure."""

from collections.abc import Iterable, Iterator

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import format_duration, format_list
from corotui.resets.consequences import ResetReason, StackRisk
from corotui.resets.model import Stack
from corotui.resets.resets import (
    coverage_of,
    device_outlasts_watchdog,
    pacemaker_name,
    predict_resets,
    unclean_nodes,
    unfenceable_nodes,
)
from corotui.resets.sbd import Sbd
from corotui.resets.transition import CorosyncSettings, Transition
from corotui.stack.facts.pmxcfs import PmxcfsState
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.fencing import CoverageKind, fence_coverage

_DEVICE_MARGIN = 5
"""The seconds by which the watchdog timeout should exceed sync_timeout (crmsh, sbd.py)."""


def find_risks(stack: Stack, settings: CorosyncSettings) -> tuple[StackRisk, ...]:
    """Return the risks of running this stack on these corosync settings."""
    return (*_vote_risks(stack, settings), *_device_risks(stack, settings), *_dlm_risks(stack, settings))


def transition_risks(stack: Stack, transition: Transition) -> tuple[StackRisk, ...]:
    """Return the risks that a transition introduces. Risks that exist already do not block a change."""
    existing = {risk.code for risk in find_risks(stack, transition.before)} if transition.before else set()
    if any(reset.reason is ResetReason.SBD_QUORUM_DEVICE for reset in predict_resets(stack, transition)):
        existing.add("sbd-quorum-device")  # reported as a reset
    return (
        *(risk for risk in find_risks(stack, transition.after) if risk.code not in existing),
        *_unfenced_two_node(stack, transition),
        *assumed_coverage(stack, _relied_on(stack, transition)),
        *_changed_timeouts(stack, transition),
        *_blocked_services(stack, transition),
        *_pmxcfs_risks(stack, transition),
    )


def _vote_risks(stack: Stack, settings: CorosyncSettings) -> Iterator[StackRisk]:
    if not any(sbd.resets_when_unhealthy for sbd in stack.sbd.values()):
        return
    advice = "Add a quorum device (`corotui qdevice add HOST`) or set quorum.auto_tie_breaker to 1 first."
    has_tie_breaker = settings.auto_tie_breaker or settings.sync_timeout_ms is not None
    if settings.two_node:
        message = "With two_node and diskless SBD, each node is reset when the other one stops or fails."
        yield StackRisk("sbd-two-node", Severity.ERROR, message, advice)
    elif settings.node_votes and settings.node_votes % 2 == 0 and not has_tie_breaker:
        message = f"With {settings.node_votes} votes and diskless SBD, an even network split resets all nodes."
        yield StackRisk("sbd-even-votes", Severity.ERROR, message, advice)


def _unfenced_two_node(stack: Stack, transition: Transition) -> Iterator[StackRisk]:
    """Until two_node is set, quorum keeps one side of a split from running the resources. Then only fencing does."""
    before = transition.before
    if before is None or before.two_node or not transition.after.two_node:
        return
    # A single node that gets a partner has no quorum rule to give up.
    if len(before.node_ids) < 2 or stack.cib is None or not stack.cib.agents:
        return
    if names := unfenceable_nodes(stack, transition.after):
        yield StackRisk(
            "two-node-unfenced",
            Severity.ERROR,
            f"The change sets two_node, but {format_list(names)} cannot be fenced. After a network split, both nodes "
            "could run the same resources.",
            "Set up fencing first, with `corotui fencing add`.",
        )


def _relied_on(stack: Stack, transition: Transition) -> list[str]:
    """Return the Pacemaker names of the nodes that a transition fences, or that it newly expects to be fenceable."""
    names = [reset.node for reset in predict_resets(stack, transition) if reset.devices]
    before = transition.before
    if before is not None:
        sets_two_node = transition.after.two_node and not before.two_node
        names += [name for name in transition.after.node_ids if sets_two_node or name not in before.node_ids]
    return [pacemaker_name(stack, transition, name) for name in names]


def assumed_coverage(stack: Stack, nodes: Iterable[str]) -> Iterator[StackRisk]:
    """Yield a warning if only devices without a host list cover one of these nodes. Only the fencer asks a device."""
    if stack.cib is None:
        return
    assumed = []
    for node in nodes:
        devices = fence_coverage(stack.cib, node, stack.status).devices
        if all(device.hosts is None for device in devices):
            assumed += [device.name for device in devices]
    for name in dict.fromkeys(assumed):
        yield StackRisk(
            "fence-coverage-assumed",
            Severity.WARNING,
            f"The fence device {name} has no host list, so this plan assumes that it covers every node.",
            "`stonith_admin --list NODE` shows the devices that Pacemaker would use.",
        )


def _device_risks(stack: Stack, settings: CorosyncSettings) -> Iterator[StackRisk]:
    if settings.sync_timeout_ms is None:
        return
    sync_timeout = settings.sync_timeout_ms // 1000
    needed = sync_timeout + _DEVICE_MARGIN
    unused = [node.unused_sbd for node in stack.nodes.values() if node.unused_sbd is not None]
    sbd = min(list(stack.sbd.values()) or unused, key=lambda sbd: sbd.watchdog_timeout, default=None)
    if sbd is None or sbd.watchdog_timeout >= needed:
        return
    times = (
        f"SBD's watchdog timeout is {sbd.watchdog_timeout} s, and the quorum device's sync_timeout is {sync_timeout} s."
    )
    advice = _raise_watchdog(stack, sbd, needed)
    if not sbd.is_in_use:
        message = f"{times} SBD is not enabled, but enabling it with these settings would reset nodes."
        yield StackRisk("sbd-quorum-device-unused", Severity.WARNING, message, advice)
    elif sbd.watchdog_timeout > sync_timeout:
        message = f"{times} SBD may reset a node while corosync waits for the quorum device."
        yield StackRisk("sbd-quorum-device-margin", Severity.WARNING, message, advice)
    elif sbd.resets_when_unhealthy:
        moment = "as soon as it runs" if device_outlasts_watchdog(settings, sbd) else "while corosync waits for it"
        yield StackRisk(
            "sbd-quorum-device", Severity.ERROR, f"{times} The device makes SBD reset nodes {moment}.", advice
        )
    else:
        message = f"{times} SBD therefore distrusts quorum, and an outage of the SBD disks resets all nodes."
        yield StackRisk("sbd-quorum-device", Severity.ERROR, message, advice)


def _option_name(stack: Stack, suffix: str) -> str:
    return (stack.cib or Cib()).option_name(suffix)


def _raise_watchdog(stack: Stack, sbd: Sbd, seconds: int) -> str:
    if sbd.is_diskless:
        option = _option_name(stack, "watchdog-timeout")
        change = f"Set {option} to {2 * seconds} and SBD_WATCHDOG_TIMEOUT={seconds} in {sbd.path}"
    else:
        change = f"Create the SBD disks again with `sbd -d DISK -1 {seconds} -4 {2 * seconds} create`"
    return f"{change}, then run `corotui restart --together`."


def _dlm_risks(stack: Stack, settings: CorosyncSettings) -> Iterator[StackRisk]:
    if not stack.uses_dlm:
        return
    # dlm_controld selects SCTP only if rrp_mode is set, which corosync 3 does not do (action.c, detect_protocol).
    # With TCP, the kernel refuses two addresses, or in newer releases uses only the first (lowcomms.c).
    detected = "tcp" if settings.rrp_mode in ("", "none") else "sctp"
    protocols = {node.dlm.protocol for node in stack.nodes.values() if node.dlm} or {"detect"}
    if settings.links > 1 and any(protocol.replace("detect", detected) != "sctp" for protocol in protocols):
        yield StackRisk(
            "dlm-multiple-links",
            Severity.ERROR,
            "DLM uses TCP, which supports only one link. With more links, DLM fails at its next start or, on newer "
            "kernels, uses only the first link.",
            "Set protocol=sctp in /etc/dlm/dlm.conf on all nodes first. DLM must then restart on all nodes together.",
        )
    if not settings.cluster_name:
        message = "DLM does not start without totem.cluster_name."
        yield StackRisk("dlm-cluster-name", Severity.ERROR, message, "Set totem.cluster_name.")


def _changed_timeouts(stack: Stack, transition: Transition) -> Iterator[StackRisk]:
    before = transition.before
    after = transition.after
    if before is None or not stack.sbd or after.failure_ms <= before.failure_ms:
        return
    increase = format_duration((after.failure_ms - before.failure_ms) / 1000)
    yield StackRisk(
        "sbd-timeouts-follow-token",
        Severity.WARNING,
        f"Detecting a failed node (token + consensus) will take {increase} longer. "
        f"{_option_name(stack, 'timeout')} and SBD_DELAY_START depend on that time.",
        f"Increase both by {increase}.",
    )


def _blocked_services(stack: Stack, transition: Transition) -> Iterator[StackRisk]:
    cib = stack.cib
    if cib is not None and cib.agents:
        unclean = unclean_nodes(stack, transition)
        if names := [name for name in unclean if coverage_of(stack, transition, name).kind is CoverageKind.NONE]:
            yield StackRisk(
                "unclean-unfenceable",
                Severity.WARNING,
                f"Pacemaker will start no resources without {format_list(names)}, which no device can fence.",
                "Start all nodes. If one is dead, run `corotui doctor` afterwards.",
            )
    frozen = [name for stop in transition.stops if stop.loses_quorum for name in stop.staying]
    if names := [name for name in dict.fromkeys(frozen) if stack.of(name).lockspaces]:
        yield StackRisk(
            "dlm-freezes",
            Severity.WARNING,
            f"Without quorum, DLM will block the shared file systems on {format_list(names)}.",
            "Stop all nodes together instead.",
        )


def _pmxcfs_risks(stack: Stack, transition: Transition) -> Iterator[StackRisk]:
    """After a change of members, writes to /etc/pve hang on all nodes until every pmxcfs has answered."""
    restarted = [name for name in transition.stopping if name in transition.present]
    if not restarted and set(transition.members) == set(transition.present):
        return
    for name in transition.present:
        ha = stack.of(name).proxmox
        state = ha.pmxcfs.state if ha and ha.pmxcfs else None
        restart = f"Run `systemctl restart pve-cluster` on {name} first."
        if state is PmxcfsState.FROZEN:
            message = f"pmxcfs on {name} does not respond, so this change would make /etc/pve hang on all nodes."
            yield StackRisk("pmxcfs-unhealthy", Severity.ERROR, message, restart)
        elif state is PmxcfsState.BLOCKED:
            message = f"Writes to /etc/pve hang on {name}, because a pmxcfs has not answered."
            yield StackRisk("pmxcfs-unhealthy", Severity.ERROR, message, "Run `corotui doctor` to find that node.")
        elif restarted and state in (PmxcfsState.STOPPED, PmxcfsState.FAILED, PmxcfsState.LOCAL):
            message = f"pmxcfs on {name} is not connected, so Proxmox VE already counts the node as offline."
            yield StackRisk("pmxcfs-unhealthy", Severity.ERROR, message, restart)
