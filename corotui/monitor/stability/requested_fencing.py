"""Finds the periods in which a fencing that an operator has requested explains the loss of a node. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.cluster.short_names import short_name
from corotui.monitor.stability.lines import RingLines
from corotui.stack.logs.kinds import LogKind
from corotui.stack.logs.model import LogEvent

_OPERATORS_TOOL = "stonith_admin"  # `pcs stonith fence` runs it too
_LONGEST_FENCING = 300.0  # seconds from a request until its result, with a delay and a slow device


def is_requested_fencing(lines: RingLines, at: float, nodes: Sequence[str]) -> bool:
    """True if an operator's fencing of one of the nodes was in progress. Without nodes, that of any member counts."""
    # Pacemaker's name for a node may have a domain.
    suspects = {short_name(node) for node in nodes or lines.setup.names.values()}
    for request in lines.find(LogKind.FENCE_REQUESTED, at - _LONGEST_FENCING, at):
        if request.client != _OPERATORS_TOOL or short_name(request.target) not in suspects:
            continue
        if at <= _end_of_effects(lines, request) and not _follows_failure(lines, request):
            return True
    return False


def _end_of_effects(lines: RingLines, request: LogEvent) -> float:
    for result in lines.find(LogKind.FENCE_RESULT, request.at, request.at + _LONGEST_FENCING):
        if (result.target, result.client) == (request.target, request.client):
            # A device can confirm the reset before corosync misses the node.
            return result.at + 3 * lines.timeout(result.at) if result.ok else result.at
    return request.at + _LONGEST_FENCING


def _follows_failure(lines: RingLines, request: LogEvent) -> bool:
    """True if the token was already missing, or if Pacemaker was already trying to fence the node."""
    timeout = lines.timeout(request.at)
    if lines.find(LogKind.TOKEN_LOST, request.at - 2 * timeout, request.at + timeout / 2):
        return True
    for other in lines.find(LogKind.FENCE_REQUESTED, request.at - _LONGEST_FENCING, request.at):
        if other.target != request.target or other.client in ("", _OPERATORS_TOOL):
            continue
        results = lines.find(LogKind.FENCE_RESULT, other.at, request.at)
        if not any(result.ok and result.target == request.target for result in results):
            return True
    return False
