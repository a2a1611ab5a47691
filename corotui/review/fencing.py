"""Predicts who fences a lost node, with which device, and when. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from math import ceil

from corotui.pacemaker.cib import Cib, FenceDevice, FencingLevel
from corotui.pacemaker.values import parse_seconds
from corotui.review.evidence import ReviewEvidence
from corotui.review.model import FencingMethod, PredictedFencing, SingleFailure

PROXMOX_FENCING_SECONDS = 120
"""How long Proxmox HA waits for a lost node's lock to expire before it recovers the guests."""


def predict_fencing(evidence: ReviewEvidence, failure: SingleFailure, node: str) -> PredictedFencing:
    """Return how one of the nodes that a failure cuts off is fenced."""
    cib = evidence.stack.cib
    proxmox = evidence.stack.of(node).proxmox
    if proxmox is not None and proxmox.is_armed:
        return PredictedFencing(
            node, FencingMethod.WATCHDOG, earliest=PROXMOX_FENCING_SECONDS, latest=PROXMOX_FENCING_SECONDS
        )
    if cib is None or not cib.agents or not evidence.stack.of(node).runs_pacemaker:
        return PredictedFencing(node, FencingMethod.NOT_USED)
    detection = detection_seconds(evidence)
    if not cib.is_fencing_enabled:
        return PredictedFencing(node, FencingMethod.DISABLED, earliest=detection, latest=detection)
    if not failure.keeps_quorum and cib.no_quorum_policy != "ignore":
        return PredictedFencing(node, FencingMethod.NO_QUORUM)
    if is_all_unmanaged(evidence):
        return PredictedFencing(node, FencingMethod.POSTPONED)

    usable = {survivor: _usable_devices(evidence, cib, survivor, node) for survivor in failure.survivors}
    name = evidence.pacemaker_name(node)
    levels = cib.levels_for(name, evidence.node_attributes.get(name, {}))
    devices = _chosen_devices(cib, levels, {device for names in usable.values() for device in names})
    if devices:
        names = tuple(device.name for device in devices)
        executors = [survivor for survivor in failure.survivors if set(names) & set(usable[survivor])]
        executors.sort(key=lambda survivor: not _monitors(evidence, survivor, names))
        shortest, longest = _delay(evidence, devices[0], node)
        begin = detection + _kdump_wait(cib, levels, names)
        return PredictedFencing(node, FencingMethod.DEVICE, names, tuple(executors), begin + shortest, begin + longest)
    sbd = evidence.stack.of(node).sbd
    if sbd is not None and cib.relies_on_watchdog:
        wait = ceil(cib.watchdog_timeout) if cib.watchdog_timeout > 0 else 2 * sbd.watchdog_timeout
        return PredictedFencing(node, FencingMethod.WATCHDOG, earliest=detection + wait, latest=detection + wait)
    return PredictedFencing(node, FencingMethod.NO_DEVICE)


def detection_seconds(evidence: ReviewEvidence) -> int:
    """Return the time until a lost node is removed from the membership."""
    return ceil(evidence.settings.failure_ms / 1000)


def is_all_unmanaged(evidence: ReviewEvidence) -> bool:
    """True if Pacemaker manages no resource, and therefore fences no node (pcmk_scheduler.c, schedule_fencing)."""
    status = evidence.stack.status
    return status is not None and bool(status.resources) and not any(resource.managed for resource in status.resources)


def fencing_timeout(cib: Cib, device: FenceDevice) -> float:
    """Return the seconds that Pacemaker allows a device. The device's own option overrides stonith-timeout."""
    return parse_seconds(device.options.get("pcmk_reboot_timeout")) or cib.fencing_timeout


def failing_devices(evidence: ReviewEvidence) -> set[str]:
    """Return the fence devices that have failed and run on no node."""
    status = evidence.stack.status
    if status is None:
        return set()
    failed = {failure.resource for failure in status.failures}
    devices = (resource for resource in status.resources if resource.is_fence_device)
    return {device.name for device in devices if device.failed or (device.name in failed and not device.nodes)}


def _usable_devices(evidence: ReviewEvidence, cib: Cib, executor: str, target: str) -> tuple[str, ...]:
    """Return the devices with which one node can fence another, according to `stonith_admin` or else the CIB."""
    name = evidence.pacemaker_name(target)
    if not evidence.stack.of(executor).runs_pacemaker:
        return ()
    configured = tuple(device.name for device in cib.devices_for(name) if not device.is_kdump)
    reported = evidence.fencing[executor].devices.get(name) if executor in evidence.fencing else None
    failing = failing_devices(evidence)
    return tuple(device for device in configured if device not in failing and (reported is None or device in reported))


def _chosen_devices(cib: Cib, levels: Sequence[FencingLevel], usable: set[str]) -> list[FenceDevice]:
    """Return the devices that Pacemaker tries first. A level of a fencing topology needs all of its devices."""
    by_name = {device.name: device for device in cib.devices}
    if not levels:
        return [device for device in cib.devices if device.name in usable]
    complete = next((level.devices for level in levels if usable.issuperset(level.devices)), ())
    return [by_name[name] for name in complete]


def _kdump_wait(cib: Cib, levels: Sequence[FencingLevel], chosen: tuple[str, ...]) -> int:
    """Return the time that earlier levels wait in vain, because the node's kernel has not crashed."""
    earlier = takewhile(lambda level: level.devices != chosen, levels)
    names = {name for level in earlier for name in level.devices}
    return sum(ceil(fencing_timeout(cib, device)) for device in cib.devices if device.is_kdump and device.name in names)


def _monitors(evidence: ReviewEvidence, node: str, devices: tuple[str, ...]) -> bool:
    status = evidence.stack.status
    running = [resource for resource in status.resources if resource.name in devices] if status else []
    return any(evidence.pacemaker_name(node) in resource.nodes for resource in running)


def _delay(evidence: ReviewEvidence, device: FenceDevice, node: str) -> tuple[int, int]:
    """Return the shortest and the longest time for which a device waits before the node counts as fenced."""
    base = fixed_delay(device, evidence.pacemaker_name(node))
    longest = max(base, parse_seconds(device.options.get("pcmk_delay_max")) or 0)
    own = ceil(agent_delay(device))
    sbd = evidence.stack.of(node).sbd
    message = (sbd.msgwait or 0) if sbd is not None and device.is_sbd else 0
    return ceil(base) + own + message, ceil(longest) + own + message


def agent_delay(device: FenceDevice) -> float:
    """Return the fence agent's own delay. Unlike Pacemaker's delays, it counts against the fencing timeout."""
    return parse_seconds(device.options.get("delay")) or 0.0


def fixed_delay(device: FenceDevice, target: str) -> float:
    """Return pcmk_delay_base, which is either one time or a list such as "node1:5s;node2:0"."""
    setting = device.options.get("pcmk_delay_base", "")
    by_node = dict(entry.strip().partition(":")[::2] for entry in setting.replace(" ", ";").split(";") if ":" in entry)
    return parse_seconds(by_node.get(target) if by_node else setting) or 0.0
