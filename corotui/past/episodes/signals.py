"""The log events that can begin or continue an incident. Pure."""

from enum import Enum, auto

from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.index import CONTROLLERS, EventIndex
from corotui.patterns import regex

FENCE_KINDS = frozenset(
    {
        LogKind.FENCE_DECIDED,
        LogKind.FENCE_SCHEDULED,
        LogKind.FENCE_REQUESTED,
        LogKind.FENCE_DELEGATED,
        LogKind.FENCE_DELAYED,
        LogKind.FENCE_DEVICE_RESULT,
        LogKind.FENCE_RESULT,
        LogKind.FENCE_NO_DEVICE,
        LogKind.FENCE_GAVE_UP,
        LogKind.FENCE_WATCHDOG_WAIT,
        LogKind.FENCE_WATCHDOG_ASSUMED,
        LogKind.FENCE_CONFIRMED_MANUALLY,
        LogKind.FENCED_WHILE_RUNNING,
        LogKind.SBD_MESSAGE_SENT,
        LogKind.SBD_MESSAGE_RECEIVED,
        LogKind.DLM_FENCE_REQUESTED,
        LogKind.DLM_FENCE_RESULT,
        LogKind.PVE_FENCE_DECIDED,
        LogKind.PVE_FENCE_CONFIRMED,
    }
)
DECISION_KINDS = frozenset({LogKind.FENCE_DECIDED, LogKind.FENCE_SCHEDULED})
SELF_RESET_KINDS = frozenset({LogKind.SBD_RESET, LogKind.PVE_WATCHDOG_EXPIRED, LogKind.WATCHDOG_RESET})
_CRASH_KINDS = frozenset(
    {LogKind.COROSYNC_FAILED, LogKind.COROSYNC_KILLED, LogKind.COROSYNC_CONNECTION_LOST, LogKind.KERNEL_PANIC}
)
_STOP_KINDS = frozenset({LogKind.PACEMAKER_STOPPING, LogKind.COROSYNC_STOPPING, LogKind.SHUTDOWN})
_LOSS_KINDS = frozenset({LogKind.TOKEN_LOST, LogKind.QUORUM_LOST, LogKind.NODE_LOST, LogKind.RECEIVE_FAILED})
SIGNAL_KINDS = frozenset(
    {
        *(*FENCE_KINDS, *SELF_RESET_KINDS, *_CRASH_KINDS, *_STOP_KINDS, *_LOSS_KINDS),
        *(LogKind.MEMBERSHIP, LogKind.UNIT_STOPPING, LogKind.UNIT_DIED, LogKind.DAEMON_DIED, LogKind.RESOURCE_ACTION),
    }
)
"""The kinds of the events that can be a signal by themselves."""
CLUSTER_UNITS = frozenset({"corosync.service", "pacemaker.service", "sbd.service", "dlm.service"})
_UNTIL_REQUESTED = 10.0  # seconds from the decision on a fencing to its request
_UNSEEN = regex(r"not been seen")
_WITHOUT_REASON = "node is unclean"


class Signal(Enum):
    """The ways in which an event can begin or continue an episode."""

    LOSS = auto()
    """The token, a member or quorum was lost."""
    STOP = auto()
    """A node or its cluster software began an orderly stop."""
    CRASH = auto()
    RESOURCE = auto()
    FENCE = auto()


def signal_of(event: LogEvent) -> Signal | None:
    """Return the signal of a single event. Whether an action's failure is new depends on the other events."""
    kind = event.kind
    if kind not in SIGNAL_KINDS:
        return None
    if kind in FENCE_KINDS:
        is_anonymous = kind is LogKind.FENCE_DELAYED and not event.target  # before 2.0.2
        return None if is_anonymous else Signal.FENCE
    if kind in _LOSS_KINDS or (kind is LogKind.MEMBERSHIP and event.left):
        return Signal.LOSS
    if kind in _STOP_KINDS or (kind is LogKind.UNIT_STOPPING and event.unit in CLUSTER_UNITS):
        return Signal.STOP
    if kind in _CRASH_KINDS or kind in SELF_RESET_KINDS or kind is LogKind.DAEMON_DIED:
        return Signal.CRASH
    if kind is LogKind.UNIT_DIED and event.unit in CLUSTER_UNITS:
        return Signal.CRASH
    # The scheduler repeats old failures in every transition, but it plans a recovery only for a new failure.
    if kind is LogKind.RESOURCE_ACTION and event.action == "recover":
        return Signal.RESOURCE
    return None


def fence_target(event: LogEvent) -> str:
    """Return the node that a fencing event is about."""
    return event.target or event.node


def is_by_tool(event: LogEvent) -> bool:
    """True for a line about a fencing that a program other than Pacemaker's controller has requested."""
    return event.client not in ("", *CONTROLLERS)


def is_void_decision(index: EventIndex, event: LogEvent) -> bool:
    """True for a fencing that a DC without quorum has scheduled, if another DC took over before it was requested."""
    if event.kind not in DECISION_KINDS:
        return False
    if not index.has(LogKind.FENCE_NEEDS_QUORUM, event.at - 1, event.at, event.node):
        return False
    until = event.at + _UNTIL_REQUESTED
    requests = index.find((LogKind.FENCE_REQUESTED, LogKind.FENCE_RESULT), event.at, until)
    is_replaced = any(line.node != event.node for line in index.find((LogKind.DC_ELECTED,), event.at, until))
    return is_replaced and not any(request.target == event.target for request in requests)


def is_startup_fencing(index: EventIndex, event: LogEvent) -> bool:
    """True for the decision to fence a node that the DC has not seen since its own start."""
    if event.kind not in DECISION_KINDS:
        return False
    lines = index.find(DECISION_KINDS, event.at - 1, event.at + 1, event.node)
    reasons = {line.detail for line in lines if line.target == event.target} - {""}
    if any(map(_UNSEEN.search, reasons)):
        return True
    # The scheduler gives a reason for every other fencing, but a shortened log may lack that line.
    start = index.latest((LogKind.PACEMAKER_STARTED,), event.node, event.at)
    if reasons != {_WITHOUT_REASON} or start is None:
        return False
    starts = index.find((LogKind.PACEMAKER_STARTED,), start.at, event.at, event.target)
    losses = index.find((LogKind.MEMBERSHIP, LogKind.NODE_LOST), start.at, event.at, event.node)
    return not starts and not any(event.target in index.names.left(loss) for loss in losses)
