"""Replays the commands of a recorded step, and reduces each view to the codes and nodes that it reports."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any
from unittest.mock import patch

from corotui.cli.commands import status as status_command
from tests.support.sequences.recordings import Snapshot

Document = Mapping[str, Any]
TOLERANCE = 2.5  # seconds; corosync dates the beginning of a pause too early, and the nodes' clocks are measured
_OF_THE_PAST = re.compile(r"unstable|failed earlier|at risk|needs attention")


class Verdict(Enum):
    HEALTHY = auto()
    RECOVERED = auto()
    """Everything works, but the view mentions a recent failure."""
    BROKEN = auto()


@dataclass(frozen=True)
class Cause:
    code: str
    nodes: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.code}@{'+'.join(self.nodes)}".removesuffix("@")


@dataclass(frozen=True)
class View:
    """What the header, `status` or the doctor says about the present."""

    verdict: Verdict
    causes: tuple[Cause, ...]
    nodes: frozenset[str]
    """The nodes of its symptoms and causes."""


@dataclass(frozen=True)
class Advice:
    """The doctor's next step."""

    finding: Cause | None = None
    action: str = ""
    """What its first remedy does, apart from the names and the wording. Empty if it only has instructions."""
    is_wait: bool = False


@dataclass(frozen=True)
class Incident:
    start: float
    end: float
    last_round: float
    """The start of its latest failure, if it is a loop."""
    nodes: tuple[str, ...]
    trigger: Cause
    subject: str
    diagnosis: Cause | None
    prevention: frozenset[str]
    is_selected: bool

    @property
    def cause(self) -> str:
        return " ".join(str(part) for part in (self.trigger, self.subject, self.diagnosis) if part)

    def covers(self, at: float) -> bool:
        return self.start - TOLERANCE <= at <= self.end + TOLERANCE


@dataclass(frozen=True)
class Answers:
    headers: tuple[View, ...]
    status: View
    doctor: View
    advice: Advice
    effects: tuple[Cause, ...]
    """The findings that the doctor has linked to a problem."""
    warnings: tuple[Cause, ...]
    """The warnings that the doctor lists after its problems."""
    incidents: tuple[Incident, ...]
    unrecorded: tuple[str, ...]


def answers_of(snapshot: Snapshot) -> Answers:
    with patch.object(status_command, "print_ring", wraps=status_command.print_ring) as printing:
        status = snapshot.replay("status", "--json")
    diagnosed = [event.fields for event in printing.call_args.kwargs["causes"]]  # only the text has them
    doctor = snapshot.replay("doctor", "--json")
    findings = doctor.document["findings"]
    return Answers(
        tuple(map(header_view, snapshot.headers)),
        _view(status.document, [Cause(item.code, tuple(item.nodes or ())) for item in diagnosed]),
        _view(doctor.document, [_cause(finding) for finding in findings if finding["role"] == "problem"]),
        _advice(doctor.document["next_step"]),
        tuple(_cause(finding) for finding in findings if finding["caused_by"]),
        tuple(_cause(item) for item in findings if (item["role"], item["severity"]) == ("risk", "warning")),
        incidents_of(snapshot),
        (*status.unrecorded, *doctor.unrecorded),
    )


def incidents_of(snapshot: Snapshot) -> tuple[Incident, ...]:
    document = snapshot.replay("why", "--json").document
    return tuple(_incident(item, index == document["selected"]) for index, item in enumerate(document["incidents"]))


def header_view(line: str) -> View:
    """The header is only text: the cluster's name, a mark with the facts, and the quorum on the right."""
    facts = re.search(r" {2,}[●✗!~◐] (.*?)(?: {2,}|$)", line)[1].split(" · ")
    codes = re.findall(r"cause: ([a-z ]+)", "\n".join(facts))
    verdict = Verdict.BROKEN
    if facts[0].startswith("healthy"):
        verdict = Verdict.HEALTHY
    elif all(map(_OF_THE_PAST.search, facts)):
        verdict = Verdict.RECOVERED
    present = " ".join(fact for fact in facts if not _OF_THE_PAST.search(fact))
    causes = tuple(Cause(code.replace(" ", "-")) for code in codes)
    return View(verdict, causes, frozenset(re.findall(r"node\d", present)))


def _view(document: Document, causes: list[Cause]) -> View:
    health = document["health"]
    verdict = Verdict.RECOVERED if health["reasons"] else Verdict.HEALTHY
    if causes or health["state"] not in ("healthy", "at-risk"):
        verdict = Verdict.BROKEN
    nodes = {node for cause in causes for node in cause.nodes}
    for finding in document["findings"]:
        if finding["node"] and finding["severity"] != "info" and finding.get("role") != "past":
            nodes.add(finding["node"])
    return View(verdict, tuple(causes), frozenset(nodes))


def _cause(finding: Document) -> Cause:
    return Cause(finding["code"], (finding["node"],) if finding["node"] else ())


def _advice(step: Document | None) -> Advice:
    if step is None or "code" not in step:
        return Advice(is_wait=step is not None)
    if not step["remedies"]:
        return Advice(_cause(step))
    remedy = step["remedies"][0]
    words = ["commands" if remedy["commands"] else "", remedy["action"].partition(":")[0], remedy["pacemaker_change"]]
    words += [key for key in ("starts_corosync", "kills_corosync") if remedy[key]]
    return Advice(_cause(step), " ".join(filter(None, words)))


def _incident(item: Document, is_selected: bool) -> Incident:
    trigger, diagnosis = item["trigger"], item.get("diagnosis")
    return Incident(
        item["start"],
        item["end"],
        item["loop"]["last"] if item.get("loop") else item["start"],
        tuple(item["nodes"]),
        Cause(trigger["kind"], (trigger["node"],) if trigger["node"] else ()),
        trigger["subject"],
        Cause(diagnosis["code"], tuple(diagnosis["nodes"])) if diagnosis else None,
        frozenset(advice["kind"] for advice in item["prevention"]),
        is_selected,
    )
