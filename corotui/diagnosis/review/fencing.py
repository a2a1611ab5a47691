"""Predicts who fences a lost node, with which device, and when. Pure."""

from collections.abc import Mapping
from math import ceil

from corotui.cluster.text import parse_int
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.model import FencingMethod, PredictedFencing, SingleFailure
from corotui.stack.pacemaker.cib import Cib, FenceDevice
from corotui.stack.pacemaker.fencing import Coverage, CoverageKind, delay_range, failing_devices, fence_coverage
from corotui.stack.pacemaker.values import parse_seconds

_KDUMP_TIMEOUT = 60.0  # seconds for which fence_kdump listens by default (fence_kdump(8))
_DEFAULT_TRIES = 2  # of an action of a fence agent (pacemaker-fenced(7), pcmk_reboot_retries)
_SBD_DEFAULT_TIMEOUT = 5  # seconds (sbd(8))
PROXMOX_FENCING_SECONDS = 120
"""How long Proxmox HA waits for a lost node's lock to expire before it recovers the guests."""


def predict_fencing(
    evidence: ReviewEvidence, failure: SingleFailure, node: str, priority_delays: Mapping[str, int]
) -> PredictedFencing:
    """Return how one of the nodes that a failure cuts off is fenced.

    `priority_delays` are the delays that Pacemaker's scheduler requests, by Pacemaker name.
    """
    cib = evidence.cib
    proxmox = evidence.stack.of(node).proxmox
    if proxmox is not None and proxmox.is_armed:
        return PredictedFencing(
            node, FencingMethod.WATCHDOG, earliest=PROXMOX_FENCING_SECONDS, latest=PROXMOX_FENCING_SECONDS
        )
    is_remote = node in evidence.remote_nodes
    if cib is None and (evidence.runs_pacemaker(node) or evidence.is_unread(node)):
        return PredictedFencing(node, FencingMethod.UNKNOWN)
    has_resources = cib is not None and bool(cib.agents or cib.devices)  # a fence device is a resource too
    if has_resources and evidence.is_unread(node) and evidence.stack.status is None:
        return PredictedFencing(node, FencingMethod.UNKNOWN)
    if cib is None or not has_resources or not (is_remote or evidence.runs_pacemaker(node)):
        return PredictedFencing(node, FencingMethod.NOT_USED)
    # The loss of a remote node is noticed by the next monitor action of its connection.
    earliest = 0 if is_remote else detection_seconds(evidence)
    latest = ceil(cib.config(node).detection_seconds) if is_remote else earliest
    if not cib.is_fencing_enabled:
        return PredictedFencing(node, FencingMethod.DISABLED, earliest=earliest, latest=latest)
    if not failure.keeps_quorum and cib.no_quorum_policy != "ignore":
        return PredictedFencing(node, FencingMethod.NO_QUORUM)
    if is_all_unmanaged(evidence):
        return PredictedFencing(node, FencingMethod.POSTPONED)

    survivors = {}
    for survivor in failure.survivors:
        if evidence.runs_pacemaker(survivor):
            survivors[evidence.pacemaker_name(survivor)] = survivor
    name = evidence.pacemaker_name(node)
    status = evidence.stack.status
    reports = {evidence.pacemaker_name(peer): fencing.devices for peer, fencing in evidence.fencing.items()}
    failed = failing_devices(status)
    coverage = fence_coverage(cib, name, status, executors=list(survivors), reports=reports, failed=failed)
    if coverage.kind is CoverageKind.DEVICE:
        names = coverage.device_names
        executors = [survivors[executor] for executor in coverage.executors]
        executors.sort(key=lambda survivor: not _monitors(evidence, survivor, names))
        shortest, longest = _delay(evidence, cib, coverage.devices[0], node)
        wait = _kdump_wait(cib, coverage) + priority_delays.get(name, 0)
        earliest += wait + shortest
        latest += wait + longest
        return PredictedFencing(node, FencingMethod.DEVICE, names, tuple(executors), earliest, latest)
    sbd = evidence.stack.of(node).sbd
    may_run_sbd = sbd is not None or is_remote or evidence.is_from_file
    if coverage.kind is CoverageKind.WATCHDOG and may_run_sbd:
        wait = ceil(cib.watchdog_timeout)
        if wait < 0:
            wait = 2 * (sbd.watchdog_timeout if sbd else _SBD_DEFAULT_TIMEOUT)
        return PredictedFencing(node, FencingMethod.WATCHDOG, earliest=earliest + wait, latest=latest + wait)
    if coverage.kind is CoverageKind.WATCHDOG and evidence.is_unread(node):
        return PredictedFencing(node, FencingMethod.UNKNOWN)  # only the node knows whether it runs SBD
    return PredictedFencing(node, FencingMethod.NO_DEVICE)


def detection_seconds(evidence: ReviewEvidence) -> int:
    """Return the time until a lost node is removed from the membership."""
    return ceil(evidence.settings.failure_ms / 1000)


def is_all_unmanaged(evidence: ReviewEvidence) -> bool:
    """True if Pacemaker manages no resource, and therefore fences no node (pcmk_scheduler.c, schedule_fencing)."""
    status = evidence.stack.status
    return status is not None and bool(status.resources) and not any(resource.managed for resource in status.resources)


def _kdump_wait(cib: Cib, coverage: Coverage) -> int:
    """Return the time that earlier levels wait in vain, because the node's kernel has not crashed."""
    seconds = 0.0
    for device in coverage.waits_for:
        tries = parse_int(device.options.get(f"pcmk_{cib.fencing_action}_retries")) or _DEFAULT_TRIES
        listening = parse_seconds(device.options.get("timeout")) or _KDUMP_TIMEOUT
        seconds += min(tries * listening, cib.device_timeout(device))
    return ceil(seconds)


def _monitors(evidence: ReviewEvidence, node: str, devices: tuple[str, ...]) -> bool:
    status = evidence.stack.status
    running = [resource for resource in status.resources if resource.name in devices] if status else []
    return any(evidence.pacemaker_name(node) in resource.nodes for resource in running)


def _delay(evidence: ReviewEvidence, cib: Cib, device: FenceDevice, node: str) -> tuple[int, int]:
    """Return the shortest and the longest time for which a device waits before the node counts as fenced."""
    shortest, longest = delay_range(cib, device, evidence.pacemaker_name(node))
    sbd = evidence.stack.of(node).sbd
    if evidence.is_unread(node):
        sbd = next(iter(evidence.stack.sbd.values()), None)  # msgwait is stored on the shared disk
    message = (sbd.msgwait or 0) if sbd is not None and device.is_sbd else 0
    return shortest + message, longest + message
