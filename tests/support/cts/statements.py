"""Checks the incidents of `why --json` against the truth of a run of `cts-lab`."""

from collections.abc import Iterator, Mapping
from typing import Any

from tests.support.cts.truth import QUORUM, Act, Action, Sign, Truth, machine_of, promoted

Document = Mapping[str, Any]
_SLACK = 2.0  # seconds between an event and its line on a busy host
_NOTICED = 30.0  # seconds until the cluster has noticed a fault; a monitor or the token must time out
_SPLITS = ("network", "unreachable", "pause-or-network")
_DISTURBANCES = (*_SPLITS, "pause", "silent")
_TRIGGERS = {
    Act.STOP: ("administrator",),
    Act.START: ("never-joined",),
    Act.KILL: ("daemon-died",),
    Act.FENCE: ("fence-request",),
    Act.FAIL: ("resource-failed",),
    Act.STANDBY: ("scheduled",),
    Act.CUT: _SPLITS,
    Act.FREEZE: ("resource-failed", "unreachable", "silent"),
}


def is_named(action: Action, incident: Document) -> bool:
    """True if the action is the trigger of the incident, or of one of its rounds."""
    trigger = incident["trigger"]
    if trigger["kind"] not in _TRIGGERS[action.act]:
        return False
    if action.act is Act.STOP:
        # Stops that follow each other closely may be one incident.
        is_during = incident["start"] - _NOTICED <= action.began <= incident["end"]
        return is_during and action.node in (trigger["node"], *incident["nodes"])
    rounds = (incident.get("loop") or {}).get("times", ())
    if not any(action.began - _NOTICED / 3 <= at <= action.ended + _NOTICED for at in (trigger["at"], *rounds)):
        return False
    nodes = (trigger["node"], *(incident["loop"]["nodes"] if rounds else ()))
    if action.act is Act.CUT:
        return True
    if action.act is Act.FREEZE:
        return f"remote-{action.node}" in (trigger["node"], trigger["subject"])
    if action.act is Act.STANDBY:
        causes = [cause for decision in incident["decisions"] for cause in decision["causes"]]
        return any(
            cause["setting"] == "standby" and action.node in (cause["subject"], *cause["nodes"]) for cause in causes
        )
    if action.act in (Act.KILL, Act.FAIL) and trigger["subject"] != action.subject:
        return False
    return action.node in nodes


def false_statements(truth: Truth, answer: Document, since: float, now: float) -> Iterator[str]:
    """Yield what is false in an answer that was given at `now`. The causes of earlier tests have their own grades."""
    for incident in answer["incidents"]:
        if incident["start"] >= since - _SLACK:
            yield from _false_trigger(truth, incident, now)
            yield from _false_result(truth, incident)
            for fencing in incident["fencings"]:
                yield from _false_fencing(truth, incident, fencing)
        for overlap in incident["overlaps"]:
            yield from _false_overlap(truth, overlap)
        for downtime in incident["downtimes"]:
            if downtime["start"] >= since or downtime["ending"] == "ongoing":
                yield from _false_downtime(truth, downtime, now)


def _false_trigger(truth: Truth, incident: Document, now: float) -> Iterator[str]:
    trigger = incident["trigger"]
    if not _has_happened(truth, trigger):
        yield f"wrong trigger: {trigger['text']}"
    elif trigger["kind"] == "administrator" and trigger["action"] in ("restart", "reboot"):
        stopped = [node for node in incident["nodes"] if not truth.acts(Act.START, trigger["at"], now, node)]
        if trigger["action"] == "reboot" or stopped:
            yield f"no {trigger['action']} of {', '.join(stopped) or trigger['node']}: {incident['headline']}"


def _has_happened(truth: Truth, trigger: Document) -> bool:
    kind, node, subject, at = (trigger[key] for key in ("kind", "node", "subject", "at"))
    before, after = at - _NOTICED, at + _SLACK
    if kind == "administrator":
        return bool(truth.acts(Act.STOP, at - _SLACK, after, node))
    if kind == "daemon-died":
        # The daemons that end with a killed one are consequences.
        if kills := truth.acts(Act.KILL, at - _NOTICED / 3, after, node):
            return subject == kills[-1].subject
        return subject in [event.subject for event in truth.signs(Sign.DIED, at - _SLACK, after, node)]
    if kind == "fence-request":
        return bool(truth.acts(Act.FENCE, before, after, node))
    if kind in ("resource-failed", "stop-failed"):
        failures = [
            *truth.acts(Act.FAIL, before, after, node),
            *truth.signs(Sign.OPERATION_FAILED, at - _SLACK, at + _NOTICED, node),
        ]
        is_consequence = bool(truth.acts(Act.KILL, at - _NOTICED / 3, at, node))
        if node != machine_of(node):
            is_consequence = bool(truth.acts(Act.FREEZE, before, at, machine_of(node)))
        return subject in [failure.subject for failure in failures] and not is_consequence
    if kind == "never-joined":
        return truth.is_stopped(node, at)
    if kind in _SPLITS and truth.acts(Act.CUT, before, at + _NOTICED / 3):
        return True
    if kind == "silent" and _was_fenced_as_remote(truth, node, at):
        return True
    if kind in ("unreachable", "silent") and truth.acts(Act.FREEZE, before, at + _NOTICED, machine_of(node)):
        return node != machine_of(node)
    if kind in _DISTURBANCES:
        return truth.has_spurious_token_loss(before, at + _NOTICED)
    return kind in ("scheduled", "unknown")


def _was_fenced_as_remote(truth: Truth, node: str, at: float) -> bool:
    """The machine has then really gone down, and no log shows that it was the remote node."""
    return bool(truth.signs(Sign.FENCED, at - _NOTICED, at + 2 * _NOTICED, f"remote-{node}"))


def _false_result(truth: Truth, incident: Document) -> Iterator[str]:
    """The suite never resets a node except by fencing, and no node has a watchdog."""
    trigger = incident["trigger"]
    if trigger["kind"] == "silent" and _was_fenced_as_remote(truth, trigger["node"], trigger["at"]):
        return
    if incident["kind"] in ("watchdog-reset", "unexpected-reboot", "orderly-reboot", "planned-reboot"):
        yield f"wrong result: {incident['headline']}"
    elif incident["kind"] == "fenced":
        for node in incident["nodes"]:
            if not truth.signs(Sign.BOOT, incident["start"] - _SLACK, incident["end"] + _NOTICED, machine_of(node)):
                yield f"{node} was not fenced: {incident['headline']}"


def _false_fencing(truth: Truth, incident: Document, fencing: Document) -> Iterator[str]:
    trigger, target, at = incident["trigger"], fencing["target"], fencing["at"]
    has_succeeded = bool(truth.signs(Sign.FENCED, at - _SLACK, at + _NOTICED, target))
    has_failed = bool(truth.signs(Sign.FENCING_FAILED, at - _NOTICED, at + _NOTICED, target))
    has_booted = bool(truth.signs(Sign.BOOT, at - _NOTICED, at + _NOTICED, machine_of(target)))
    if fencing["outcome"] == "succeeded" and not has_booted:
        yield f"no such fencing: {fencing['text']}"
    if fencing["outcome"] in ("failed", "abandoned") and has_succeeded and not has_failed:
        yield f"the fencing has succeeded: {fencing['text']}"
    if fencing["ran_until"] is not None and has_booted:
        yield f"the node was reset: {fencing['text']}"
    concerned = (trigger["node"], trigger["subject"], *(incident.get("loop") or {}).get("nodes", ()))
    if trigger["kind"] not in (*_SPLITS, "unknown") and target not in concerned:
        yield f"the fencing of {target} is blamed on another node: {trigger['text']}"


def _false_downtime(truth: Truth, downtime: Document, now: float) -> Iterator[str]:
    resource, start = downtime["resource"], downtime["start"]
    what = {"quorum": QUORUM, "resource": resource, "promoted-role": promoted(resource)}[downtime["kind"]]
    # A loss of quorum is stated for each of its nodes.
    places = [[node] for node in downtime["nodes"]] if what == QUORUM else [[]]
    if downtime["may_be_clone"]:
        places = [downtime["nodes"]]
    if downtime["kept_running"]:
        places = [[downtime["recovered_on"]]]
    end = downtime["end"] or start + downtime["at_least"]
    if downtime["ending"] == "ongoing":
        end = max(end, now)  # the nodes answer some seconds after the command has begun
    for nodes in places:
        working = truth.seconds_working(what, nodes, start, end)
        if downtime["ending"] == "ongoing" and truth.is_deleted(resource, now - _SLACK):
            yield f"the resource was deleted: {downtime['text']}"
        elif downtime["ending"] == "ongoing" and working > _SLACK + end - start - downtime["at_least"]:
            yield f"the outage has ended: {downtime['text']}"
        elif truth.seconds_working(what, nodes, start - _SLACK, end + _SLACK) >= end - start + 2 * _SLACK - 1e-3:
            yield f"no such outage: {downtime['text']}"
        elif end - start - working < downtime["at_least"] - _SLACK:
            yield f"the outage was shorter, {end - start - working:.1f} s: {downtime['text']}"
        else:
            continue
        return


def _false_overlap(truth: Truth, overlap: Document) -> Iterator[str]:
    what = promoted(overlap["resource"]) if overlap["is_promoted"] else overlap["resource"]
    for node in overlap["nodes"]:
        working = truth.seconds_working(what, [node], overlap["start"], overlap["start"] + overlap["at_least"])
        if working == 0 or working < overlap["at_least"] - _SLACK:
            yield f"it did not run on {node}: {overlap['text']}"
