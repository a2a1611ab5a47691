"""Compares what the views say about each past fault with what the observers have seen."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from math import inf
from typing import Any

from tests.support.cases.faults import FAULTS, Reach
from tests.support.past.observer import Span, State, cluster_states, spans
from tests.support.past.recordings import VIEWS, RecordedPast
from tests.support.past.scenarios import PAUSE, POWER_CUT, SERVICE_CRASH, SWITCH_OUTAGE, Damage, Monitoring, PastFault

Document = Mapping[str, Any]
_TOLERANCE = 1.5  # seconds by which an observer on a loaded machine may be late
_SERVICES = ("db", "haproxy")
_DEPARTURES = ("node-lost", "node-left", "cluster-split")
_LOSSES = ("node-lost", "fenced")
_OF_CLUSTER = ("quorum-lost", "all-down")
_VAGUE = ("unknown", "unreachable")
_OF_NETWORK = ("network", "nic-down")
_TRIGGERS = {
    PAUSE: ("pause",),
    "daemon-hung": ("pause",),
    "daemon-crashed": ("daemon-died",),
    "daemon-killed": ("daemon-died",),
    "daemon-stopped": ("administrator",),
    "node-off": ("silent",),
    "security-group": ("network",),
    POWER_CUT: ("silent",),
    SWITCH_OUTAGE: _OF_NETWORK,
    SERVICE_CRASH: ("resource-failed",),
}
"""The triggers that name the cause. The other faults need the doctor's finding."""
_AFTER_STOP = ("port-held", "unit-condition", "state-dir-read-only")


class Criterion(StrEnum):
    ONCE = "appears once"
    NOT_INVENTED = "nothing invented"
    BOUNDS = "bounds hold"
    AGREE = "views agree"
    CAUSE = "true cause"
    """Only for the faults that were watched."""
    NOT_WRONG = "no wrong cause"


@dataclass(frozen=True)
class FaultGrade:
    fault: PastFault
    errors: Mapping[Criterion, list[str]]


def grade(past: RecordedPast) -> list[FaultGrade]:
    documents = {view: past.replay(view, "--json").document for view in VIEWS}
    faults = past.scenario.faults
    grades = []
    for fault, until in zip(faults, (*(fault.began for fault in faults[1:]), inf), strict=True):
        case = _Fault(past, documents, fault, until)
        errors = {
            Criterion.ONCE: list(case.miscounts()),
            Criterion.NOT_INVENTED: list(case.inventions()),
            Criterion.BOUNDS: list(case.broken_bounds()),
            Criterion.AGREE: [*case.disagreements(), *(_different_totals(past, documents) if until == inf else ())],
            Criterion.NOT_WRONG: list(case.wrong_causes()),
        }
        if fault.monitoring is Monitoring.WATCHED:
            errors[Criterion.CAUSE] = [] if case.names_cause() else [f"only {case.causes()}"]
        grades.append(FaultGrade(fault, errors))
    return grades


def _different_totals(past: RecordedPast, documents: Mapping[str, Document]) -> Iterator[str]:
    """The exporter ran on the real clocks."""
    unplanned = [item for item in documents["status"]["stability"]["disturbances"] if not item["is_planned"]]
    counts = Counter(item["kind"] for item in unplanned)
    for kind, value in re.findall(r'kind="([a-z-]+)"\} (\d+)', past.metrics):
        if int(value) != counts[kind]:
            yield f"the metrics count {value} of {kind}, and status {counts[kind]}"
    if not past.metrics:
        yield "the metrics count nothing"


@dataclass(frozen=True)
class _Fault:
    """One fault and its time, until the next one begins."""

    past: RecordedPast
    documents: Mapping[str, Document]
    fault: PastFault
    until: float

    def _has(self, at: float) -> bool:
        """corosync dates the beginning of a pause too early."""
        return self.fault.began - 2.5 <= at < self.until - 2.5

    # What the observers have seen

    def _departures(self, node: str) -> Iterator[tuple[str, State]]:
        for witness, states in self.past.observations.items():
            for before, state in pairwise(states):
                if self._has(state.at) and state.members and node in set(before.members) - set(state.members):
                    yield witness, state

    def _times_lost(self, node: str) -> int:
        return max(Counter(witness for witness, _ in self._departures(node)).values(), default=0)

    def _longest_absence(self, node: str) -> float:
        lengths = [0.0]
        for witness, departure in self._departures(node):
            later = (state for state in self.past.observations[witness] if state.at > departure.at)
            lengths.append(next((state.at for state in later if node in state.members), inf) - departure.at)
        return max(lengths)

    def _was_left_behind(self, node: str) -> bool:
        """True if a larger partition with an intact log has lost the node. Of two equal ones, neither is absent."""
        for witness, state in self._departures(node):
            own = [other for other in self.past.observations[node] if other.at <= state.at + _TOLERANCE][-1]
            # A node that is paused, or that waits for a quorum device, still reports the old members.
            is_smaller = state.is_quorate if witness in own.members else len(own.members) < len(state.members)
            if is_smaller and self._has_evidence(witness):
                return True
        return False

    def _has_evidence(self, *nodes: str) -> bool:
        scenario = self.past.scenario
        return scenario.damage in (Damage.NONE, Damage.CLOCK) or scenario.damaged_node not in nodes

    def _lacking(self, attribute: str, node: str = "") -> list[Span]:
        states = self.past.observations[node] if node else cluster_states(self.past.observations)
        return [span for span in spans(states, lambda state: not getattr(state, attribute)) if self._has(span[0])]

    # What the views say

    def _disturbances(self, view: str, *kinds: str) -> list[Document]:
        found = self.documents[view].get("stability", self.documents[view])["disturbances"]
        return [item for item in found if self._has(item["at"]) and (not kinds or item["kind"] in kinds)]

    def _incidents(self) -> list[Document]:
        """An unexpected reboot begins with the last line before it, which can be much older."""
        found = self.documents["why"]["incidents"]
        return [item for item in found if self._has(item["end" if item["kind"] == "unexpected-reboot" else "start"])]

    def _downtimes(self, *, of_service: bool) -> list[Document]:
        """An outage may belong to two incidents."""
        found = {}
        for incident in self._incidents():
            for item in incident["downtimes"]:
                if item["resource"] in _SERVICES if of_service else item["kind"] == "quorum":
                    found[item["start"], *item["nodes"]] = item
        return list(found.values())

    def _link_failures(self) -> list[Document]:
        found = self.documents["why"]["link_failures"]
        return [item for item in found if item["first"] < self.until and item["last"] >= self.fault.began]

    def _events(self) -> list[Document]:
        """An inferred event has the time at which monitoring resumed."""
        events = self.documents["logs"]["events"]
        return [event for event in events if self._has(event["at"]) and event["source"] != "inferred"]

    # The criteria

    def miscounts(self) -> Iterator[str]:
        names = self.past.scenario.cluster.names
        for node in names:
            absences = [item for item in self._disturbances("status", "absence") if item["nodes"] == [node]]
            events = [
                item for item in self._events() if item["kind"] in _DEPARTURES and node in item["fields"]["nodes"]
            ]
            incidents = [item for item in self._incidents() if item["kind"] in _LOSSES and node in item["nodes"]]
            for label, found in (("absences", absences), ("departure events", events), ("incidents", incidents)):
                if len(found) > self._times_lost(node) > 0:
                    yield f"{len(found)} {label} of {node}, which was lost {self._times_lost(node)} times"
            if self._was_left_behind(node) and not absences:
                yield f"status lacks the absence of {node}"
        has_lost_member = any(self._times_lost(node) for node in names)
        if has_lost_member and self._has_evidence(*names) and not self._disturbances("status"):
            yield "status lacks the split"
        if has_lost_member and self._has_evidence(*names) and not self._incidents():
            yield "why lacks the incident"
        outages = _long(self._lacking("is_quorate"))
        reported = self._disturbances("status", *_OF_CLUSTER)
        if outages and (len(reported) > len(outages) or (not reported and self._has_evidence(*names))):
            yield f"status has {len(reported)} of {len(outages)} losses of quorum"
        if outages and self._has_evidence(*names) and not self._incidents():
            yield "why lacks the loss of quorum"
        for span in _long(self._lacking("runs_service")):
            found = [item for item in self._downtimes(of_service=True) if _overlaps(item, span)]
            if len(found) > 1 or (not found and self._has_evidence(*names)):
                yield f"why has {len(found)} outages for one of {span[1] - span[0]:.1f} s"

    def inventions(self) -> Iterator[str]:
        for view in ("status", "history"):
            for item in self._disturbances(view, "absence"):
                if not self._times_lost(item["nodes"][0]):
                    yield f"{view}: absence of {item['nodes']}"
            for item in self._disturbances(view, *_OF_CLUSTER):
                if not all(self._lacking("is_quorate", node) for node in item["nodes"] or ("",)):
                    yield f"{view}: loss of quorum"
        changes = [state.at for states in self.past.observations.values() for state in states]
        for event in self._events():
            nodes = event["fields"].get("nodes", ())
            if (event["kind"] in _DEPARTURES and not all(self._times_lost(node) for node in nodes)) or (
                event["kind"] == "node-rebooted" and not self._lacking("members", event["node"])
            ):
                yield f"event: {event['message']}"
            elif event["fields"].get("quorum") == "lost" and not self._lacking("is_quorate"):
                yield f"event: {event['message']} (quorum lost)"
            elif event["kind"] == "membership-reformed" and all(abs(at - event["at"]) > 12 for at in changes):
                yield f"event: {event['message']}"
        for item in self._downtimes(of_service=True):
            is_seen = any(_overlaps(item, span) for span in self._lacking("runs_service"))
            if item["at_least"] > _TOLERANCE and not is_seen:
                yield f"why: {item['text']}"

    def broken_bounds(self) -> Iterator[str]:
        for item in self._downtimes(of_service=True):
            for span in self._lacking("runs_service"):
                if _overlaps(item, span) and not _is_within(item, span):
                    yield f"{span[1] - span[0]:.1f} s, but: {item['text']}"
        for item in self._downtimes(of_service=False):
            for node in item["nodes"]:
                states = self.past.observations[node]
                inquorate = spans(states, lambda state: bool(state.members) and not state.is_quorate)
                near = [span for span in inquorate if _overlaps(item, span)]
                if not any(_is_within(item, span) for span in near):
                    yield f"{[round(end - start, 1) for start, end in near]} s on {node}, but: {item['text']}"
        lengths = [end - start for start, end in self._lacking("is_quorate")]
        for item in self._disturbances("status", "quorum-lost"):
            if item["seconds"] and lengths and all(abs(item["seconds"] - real) > 2 * _TOLERANCE for real in lengths):
                yield f"no quorum for {lengths[0]:.1f} s, but status has {item['seconds']} s"
        for item in self._disturbances("status", "absence"):
            longest = self._longest_absence(item["nodes"][0])
            if item["seconds"] and item["seconds"] > longest + 2 * _TOLERANCE:
                yield f"{item['nodes']} was absent for {longest:.1f} s, but status has {item['seconds']} s"
        for item in self._disturbances("status", "absence", "link-failure", "quorum-lost"):
            if item["seconds"] is None and item["kind"] != "quorum-lost":
                yield f"status: {item['kind']} of {item['nodes']} has not ended"

    def disagreements(self) -> Iterator[str]:
        counts = {view: _counts(self._disturbances(view)) for view in ("status", "history", "logs")}
        if not counts["status"] == counts["history"] == counts["logs"]:
            yield ", ".join(f"{view} {dict(found)}" for view, found in counts.items())
        for event in self._events():
            outages = [item for incident in self._incidents() for item in incident["downtimes"]]
            for item in outages:
                is_same = (
                    item["resource"] == event["fields"].get("resource") and abs(event["at"] - (item["end"] or 0)) < 2
                )
                if is_same and item["kept_running"] and event["fields"].get("seconds"):
                    yield f"history: {event['message']} after an outage, but why: {item['text']}"
        failures = [item for item in self._disturbances("status", "link-failure") if not item["is_planned"]]
        if not self._incidents() and len(self._link_failures()) != len({(item["link"]) for item in failures}):
            yield f"why lists {len(self._link_failures())} failed links, and status {len(failures)} failures"

    def causes(self) -> list[str]:
        sources = (*self._incidents(), *self._link_failures())
        kept = [item["diagnosis"]["code"] for item in sources if item.get("diagnosis")]
        return [*kept, *(f"{item['trigger']['kind']}@{item['trigger']['node']}" for item in self._incidents())]

    def names_cause(self) -> bool:
        for item in (*self._incidents(), *self._link_failures()):
            if item.get("diagnosis") and self._is_true_finding(item["diagnosis"]):
                return True
        triggers = [item["trigger"] for item in self._incidents()]
        return any(_kind(item) in _TRIGGERS.get(self.fault.name, ()) and self._is_on_victim(item) for item in triggers)

    def wrong_causes(self) -> Iterator[str]:
        """The recovery can cause further incidents, so only the first one is graded."""
        for item in (*self._incidents()[:1], *self._link_failures()):
            if item.get("diagnosis") and not self._is_true_finding(item["diagnosis"]):
                yield f"the diagnosis is {item['diagnosis']['code']} on {item['diagnosis']['nodes']}"
        for item in self._incidents()[:1]:
            trigger = item["trigger"]
            if trigger["kind"] not in (*_VAGUE, *self._true_triggers()) or not self._is_on_victim(trigger):
                yield f"{trigger['kind']}@{trigger['node']} ({trigger['confidence']}): {trigger['text']}"

    def _true_triggers(self) -> Sequence[str]:
        if self.fault.name in _AFTER_STOP:
            return ("administrator", "daemon-died")
        kinds = _TRIGGERS.get(self.fault.name, _OF_NETWORK)
        if "pause" in kinds:  # a fencing destroys the line about the pause, and the node "probably froze" or crashed
            kinds = (*kinds, "silent")
        return (*kinds, "pause-or-network") if {"pause", "network"} & set(kinds) else kinds

    def _is_on_victim(self, trigger: Document) -> bool:
        """The logs of two nodes cannot show at which end of their path the packets were lost."""
        is_path = trigger["kind"] in ("network", "unreachable") and len(self.past.observations) == 2
        return is_path or not self.fault.node or trigger["node"] in ("", self.fault.node)

    def _is_true_finding(self, diagnosis: Document) -> bool:
        if self.fault.name == SWITCH_OUTAGE:
            return diagnosis["code"] == "no-carrier"
        fault = FAULTS.get("daemon-hung" if self.fault.name == PAUSE else self.fault.name)
        if fault is None or diagnosis["code"] not in fault.codes:
            return False
        return self.fault.node in diagnosis["nodes"] or fault.reach is not Reach.NODE or not diagnosis["nodes"]


def _kind(trigger: Document) -> str:
    """If only corosync was silent, `why` says that it hung."""
    return "pause" if trigger["kind"] == "silent" and trigger["subject"] else trigger["kind"]


def _long(found: Sequence[Span]) -> list[Span]:
    return [span for span in found if span[1] - span[0] > _TOLERANCE]


def _counts(disturbances: Sequence[Document]) -> Counter[str]:
    return Counter(item["kind"] for item in disturbances if not item["is_planned"])


def _overlaps(downtime: Document, span: Span) -> bool:
    end = downtime["end"] or downtime["start"] + downtime["at_least"]
    return downtime["start"] <= span[1] + _TOLERANCE / 3 and end >= span[0] - _TOLERANCE / 3


def _is_within(downtime: Document, span: Span) -> bool:
    seconds = span[1] - span[0]
    return downtime["at_least"] - _TOLERANCE <= seconds <= (downtime["at_most"] or inf) + _TOLERANCE
