"""Attribute incidents and link failures to `corotui failover-test`, which logs a line before each fault. Pure.

A line explains only the first incident after it, and only if that incident looks like the announced fault.
"""

from corotui.diagnosis.incidents.loss import Loss
from corotui.diagnosis.incidents.model import SWITCHOVER, Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.index import EventIndex
from corotui.past.statements import Confidence
from corotui.past.tolerances import CLOCK_SKEW

_AT_ONCE = 15.0  # seconds from the line until a request, a crash or a standby is logged
_UNTIL_NOTICED = 75.0  # seconds; on Azure, token and consensus add up to 66 s
_LONGEST_STANDBY = 1800.0
_VAGUE = (TriggerKind.SILENT, TriggerKind.UNREACHABLE, TriggerKind.UNKNOWN)
"""What any reset can look like, because it destroys the node's last lines."""
_APPEARANCES = {
    "fence": {TriggerKind.FENCE_REQUEST: _AT_ONCE, **dict.fromkeys(_VAGUE, _UNTIL_NOTICED)},
    "isolate": dict.fromkeys((TriggerKind.NETWORK, TriggerKind.PAUSE_OR_NETWORK, *_VAGUE), _UNTIL_NOTICED),
    "kill-corosync": {TriggerKind.DAEMON_DIED: _AT_ONCE, **dict.fromkeys(_VAGUE, _UNTIL_NOTICED)},
    "link": dict.fromkeys((TriggerKind.NETWORK, TriggerKind.PAUSE_OR_NETWORK), _UNTIL_NOTICED),
    "quorum-device": {TriggerKind.QDEVICE_LOST: _UNTIL_NOTICED},
}
"""For each case, the triggers that its fault looks like, and the seconds within which the cluster notices each."""


def attribute_episode(loss: Loss, trigger: Trigger, previous: float) -> Trigger:
    """Return the test that caused an episode, or else `trigger`. `previous` is when the previous episode began."""
    index = loss.index
    episode = loss.episode
    line = _announcement(index, episode.first)
    if line is None or previous >= line.at - CLOCK_SKEW:
        return trigger
    limit = _APPEARANCES.get(line.action, {}).get(trigger.kind)
    if limit is None or episode.first - line.at > limit:
        return trigger
    if line.target and line.target not in (trigger.node, *loss.lost_nodes):
        return trigger
    if line.action == "link" and index.find((LogKind.LINK_UP,), line.at, episode.first):
        return trigger  # the fault had ended
    return _trigger(line, min(line.at, episode.first))


def attribute_interruption(index: EventIndex, trigger: Trigger) -> Trigger:
    """Return the test whose standby, or the end of it, made Pacemaker move a service; or else `trigger`."""
    line = _announcement(index, trigger.at)
    if line is None or line.action != SWITCHOVER:
        return trigger
    if trigger.at - line.at <= _AT_ONCE:
        return _trigger(line, min(line.at, trigger.at), trigger.subject) if trigger.node == line.target else trigger
    changes = index.find((LogKind.NODE_ATTRIBUTE,), line.at, line.at + _LONGEST_STANDBY)
    for change in changes:
        if (change.unit, change.target) == ("standby", line.target) and not change.detail.endswith(" to on"):
            is_return = -CLOCK_SKEW <= trigger.at - change.at <= _AT_ONCE
            return _trigger(line, trigger.at, trigger.subject) if is_return else trigger
    return trigger


def link_announcement(index: EventIndex, failure: LogEvent) -> LogEvent | None:
    """Return the line of the test that made a link fail, if there is one."""
    line = _announcement(index, failure.at, tolerance=0.0)
    if line is None or line.action != "link" or failure.at - line.at > _UNTIL_NOTICED:
        return None
    earlier = index.find((LogKind.LINK_DOWN,), line.at, failure.at, failure.node)
    first = next((event for event in earlier if event.node_id == failure.node_id), None)
    return line if first is failure else None


def _announcement(index: EventIndex, at: float, tolerance: float = CLOCK_SKEW) -> LogEvent | None:
    return index.latest((LogKind.FAILOVER_TEST,), "", at + tolerance)


def _trigger(line: LogEvent, at: float, subject: str = "") -> Trigger:
    return Trigger(
        TriggerKind.FAILOVER_TEST,
        line.target,
        at,
        Confidence.CERTAIN,
        subject,
        line.action,
        user=line.user,
        evidence=(line,),
    )
