"""Describes the troubles of the overview in a few words each."""

from __future__ import annotations

from corotui.cluster.phrasing import format_count, format_list
from corotui.ring.model import Ring
from corotui.ring.overview.model import Trouble, TroubleKind
from corotui.ring.overview.nodes import NodeCondition

_NAMES_IN_HEADLINE = 2
_SENTENCES = {
    TroubleKind.SPLIT: "the cluster is split",
    TroubleKind.NO_QUORUM: "no quorum",
    TroubleKind.ACTIVE_TWICE: "{names} {is} running twice",
    TroubleKind.NO_PRIMARY: "{names} {has} no primary",
    TroubleKind.SERVICE_DOWN: "{names} {is} down",
    TroubleKind.PACEMAKER_STOPPED: "Pacemaker is stopped",
    TroubleKind.PMXCFS_FAILED: "/etc/pve is not working",
    TroubleKind.NO_RESPONSE: "no node is responding",
    TroubleKind.QUORUM_UNKNOWN: "quorum is unknown",
    TroubleKind.COROSYNC_STOPPED: "corosync is stopped",
    TroubleKind.SERVICE_UNKNOWN: "the state of {names} is unknown",
    TroubleKind.SERVICES_UNREAD: "services are unknown",
    TroubleKind.MAINTENANCE: "maintenance mode is on",
    TroubleKind.NO_FAILOVER: "{names} cannot fail over",
    TroubleKind.DEVICE_FAILED: "{names} cannot fence",
    TroubleKind.SERVICE_DEGRADED: "{names} {is} degraded",
    TroubleKind.UNMANAGED: "{names} {is} unmanaged",
    TroubleKind.LINK_DOWN: "link {names} {has} paths down",
    TroubleKind.NO_SSH: "no SSH to {names}",
    TroubleKind.OTHER: "not healthy",
    TroubleKind.FAILED_EARLIER: "{names} failed earlier",
}
_NODE_SENTENCES = {
    NodeCondition.HUNG: "corosync hangs on {names}",
    NodeCondition.UNKNOWN: "the state of {names} is unknown",
    NodeCondition.STOPPED: "corosync is stopped on {names}",
    NodeCondition.NO_PACEMAKER: "Pacemaker is stopped on {names}",
}
_NOUNS = {
    TroubleKind.NODE_FAILED: "node",
    TroubleKind.NODE_UNAVAILABLE: "node",
    TroubleKind.NO_SSH: "node",
    TroubleKind.DEVICE_FAILED: "device",
    TroubleKind.ACTIVE_TWICE: "resource",
}


def describe_trouble(trouble: Trouble, ring: Ring, *, counts: bool = False) -> str:
    """Return a clause such as "web is down". With `counts`, names are replaced by their number."""
    if trouble.kind is TroubleKind.CHANGE_UNFINISHED:
        assert ring.change is not None
        return ring.change.summary
    if trouble.condition is None:
        sentence = _SENTENCES[trouble.kind]
    else:
        sentence = _NODE_SENTENCES.get(trouble.condition, f"{{names}} {{is}} {trouble.condition}")
    names = format_list(trouble.names, most=_NAMES_IN_HEADLINE)
    if counts and trouble.kind is not TroubleKind.LINK_DOWN:
        names = format_count(len(trouble.names), _NOUNS.get(trouble.kind, "service"))
    verbs = {"is": "is", "has": "has"} if len(trouble.names) == 1 else {"is": "are", "has": "have"}
    return sentence.format(names=names, **verbs)
