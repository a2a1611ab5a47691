"""Checks the two properties of a sequence, and the agreement of the views, for each of its faults."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from math import inf

from tests.support.cases.faults import Reach
from tests.support.cases.grading import is_observed
from tests.support.cases.scenarios import Course
from tests.support.sequences.answers import TOLERANCE, Answers, Cause, Incident, Verdict, View, answers_of, incidents_of
from tests.support.sequences.recordings import RecordedSequence, RecordedStep

_NO_CAUSE = ("unknown", "settling", "pacemaker-unknown", "unreachable")
"""The findings and triggers that claim no cause."""
_OF_LOAD = ("node-slow", "tool-hung")
"""The findings about the machine on which the practice nodes run."""
_SYMPTOMS = {
    Reach.NODE: ("node-offline", "node-unclean", "pacemaker-not-joined", "member-missing"),
    Reach.LINK: ("link-down",),
    Reach.PACEMAKER: ("node-offline", "pacemaker-not-joined", "resource-stopped"),
}
"""The findings that are true of a fault with this reach, but vaguer than its cause."""


class Property(StrEnum):
    AS_ALONE = "as alone"
    """The fault gets the cause and the step that it gets alone, or a vaguer answer."""
    STAYS = "cause stays"
    """Once its incidents have ended, no later answer of `why` gives them another cause."""
    AGREE = "views agree"
    """No view names another cause or node than the doctor, or calls healthy what another calls broken."""


@dataclass(frozen=True)
class StepGrade:
    number: int
    misses: Mapping[Property, list[str]]
    notes: tuple[str, ...]
    """What limits the grade."""

    @property
    def lines(self) -> list[str]:
        return [f"{name}: {miss}" for name, misses in self.misses.items() for miss in dict.fromkeys(misses)]


@dataclass(frozen=True)
class Observed:
    """A fault, with the answers while it lasted."""

    recorded: RecordedStep
    answers: Answers

    @property
    def incidents(self) -> list[Incident]:
        return _incidents_of(self.recorded, self.answers.incidents)


References = Mapping[tuple[str, str], Observed]
"""The answers to single faults, by the stack and the name of the fault."""


def observed_alone(sequences: Sequence[RecordedSequence]) -> References:
    found = {}
    for sequence in sequences:
        (recorded,) = sequence.steps
        found[sequence.cluster.stack, recorded.step.name] = Observed(recorded, answers_of(recorded.during))
    return found


def grade(sequence: RecordedSequence, alone: References) -> list[StepGrade]:
    """The misses of `STAYS` go to the fault during which the incident began."""
    steps = sequence.steps
    answers = [answers_of(recorded.during) for recorded in steps]
    changed = _changes_by_step(steps, answers)
    references = {name: found for (stack, name), found in alone.items() if stack == sequence.cluster.stack}
    grades = []
    for index, recorded in enumerate(steps):
        active = steps[index - 1 : index + 1] if recorded.step.overlaps else (recorded,)
        moment = _Moment(active, answers[index], references)
        misses = {
            Property.AS_ALONE: list(moment.differences()),
            Property.STAYS: changed[index],
            Property.AGREE: list(moment.disagreements()),
        }
        notes = [f"not recorded: {query}" for query in answers[index].unrecorded]
        if recorded.step.name not in references:
            notes.append("this fault has no recording alone")
        notes += [f"{node} was lost without a fault of its own" for node in _bystanders_lost(sequence, active)]
        grades.append(StepGrade(index + 1, misses, tuple(notes)))
    return grades


def _bystanders_lost(sequence: RecordedSequence, active: Sequence[RecordedStep]) -> set[str]:
    """Return the nodes that the observers have lost although nothing was done to them, as on an overloaded machine."""
    victims = {item.step.node for item in active if item.step.fault.case.reach is Reach.NODE}
    lost = set()
    for witness, states in sequence.observations.items():
        for before, state in pairwise(states):
            if witness not in victims and state.members and active[0].began <= state.at <= active[-1].during.at:
                lost.update(set(before.members) - set(state.members) - victims)
    return lost


@dataclass(frozen=True)
class _Report:
    """One answer of `why`."""

    title: str
    incidents: Sequence[Incident]
    has_all_logs: bool = True

    def changes(self, earlier: Incident) -> bool:
        if self.has_all_logs:  # a loop may absorb the incident, so it need not keep its own start
            return earlier.cause not in self.causes_at(earlier.start)
        # Without the log of a node that is off, the incident may be vaguer or missing.
        same = [item for item in self.incidents if abs(item.start - earlier.start) < TOLERANCE]
        same = [item for item in same if item.nodes == earlier.nodes]
        return bool(same) and not any(_is_same_or_vaguer(item, earlier) for item in same)

    def causes_at(self, at: float) -> list[str]:
        return [incident.cause for incident in self.incidents if incident.covers(at)]


def _is_same_or_vaguer(incident: Incident, earlier: Incident) -> bool:
    is_true = incident.trigger == earlier.trigger or incident.trigger.code in _NO_CAUSE
    return is_true and incident.diagnosis in (earlier.diagnosis, None)


def _changes_by_step(steps: Sequence[RecordedStep], answers: Sequence[Answers]) -> list[list[str]]:
    """Compare the incidents of each step, as `why` gave them directly after the repair, with all its later answers."""
    changes: list[list[str]] = []
    reports: list[_Report] = []
    ended: Sequence[Incident] = ()
    later: Sequence[_Report] = ()
    until = inf
    for number in range(len(steps), 0, -1):
        recorded = steps[number - 1]
        if recorded.repaired:  # otherwise it has ended with the next step
            ended, later = incidents_of(recorded.repaired), tuple(reports)
            reports.insert(0, _Report(f"after step {number}", ended))
        has_all_logs = all(node.boot for node in (*recorded.during.before.nodes, *recorded.during.after.nodes))
        reports.insert(0, _Report(f"at step {number}", answers[number - 1].incidents, has_all_logs))
        own = [incident for incident in ended if recorded.began <= incident.start + TOLERANCE < until]
        changes.insert(0, list(_changed_causes(own, later)))
        until = recorded.began
    return changes


def _changed_causes(ended: Sequence[Incident], later: Sequence[_Report]) -> Iterator[str]:
    for incident in ended:
        if report := next((report for report in later if report.changes(incident)), None):
            yield f"{incident.cause} has become {report.causes_at(incident.start)} {report.title}"


def _incidents_of(recorded: RecordedStep, incidents: Sequence[Incident]) -> list[Incident]:
    """Return the incidents that have happened to the fault's node or resource since it began."""
    step = recorded.step
    found = []
    for incident in incidents:
        if step.fault.resource:
            is_about = incident.subject == step.fault.resource
        else:
            is_about = step.node in incident.nodes and incident.trigger.code != "resource-failed"
        if is_about and incident.last_round + TOLERANCE >= recorded.began:
            found.append(incident)
    return found


def _has_same_codes(first: Incident, second: Incident) -> bool:
    """A vaguer cause leads to other advice."""
    is_same_trigger = (first.trigger.code, first.subject) == (second.trigger.code, second.subject)
    return is_same_trigger and bool(first.diagnosis) == bool(second.diagnosis)


def _is_on_victim(cause: Cause, recorded: RecordedStep) -> bool:
    step = recorded.step
    return not step.fault.case.is_on_victim or not cause.nodes or step.node in cause.nodes


@dataclass(frozen=True)
class _Moment:
    """The answers while one or two faults are active. The last fault is the one that is graded."""

    active: Sequence[RecordedStep]
    answers: Answers
    alone: Mapping[str, Observed]

    @property
    def _lasting(self) -> list[RecordedStep]:
        """The faults that have not ended. A fencing ends some faults of a node."""
        truth = self.active[-1].during.after
        lasting = []
        for recorded in self.active:
            fault = recorded.step.fault
            has_ended = fault.course is Course.OVER
            if fault.course is Course.LASTING and fault.case.reach is Reach.NODE:
                has_ended = truth.node(recorded.step.node).members == len(truth.nodes)
            if not has_ended:
                lasting.append(recorded)
        return lasting

    # The same as alone, or vaguer

    def differences(self) -> Iterator[str]:
        answers = self.answers
        views = [("the header", view) for view in answers.headers]
        for name, view in (*views, ("status", answers.status), ("the doctor", answers.doctor)):
            for cause in view.causes:
                if not self._is_cause(cause) and not self._is_vaguer(cause):
                    yield f"{name} names {cause}"
        yield from self._missing_problems()
        yield from self._different_step()
        for recorded in self.active:
            yield from self._different_incidents(recorded)
        victims = {item.step.node for item in self.active}
        has_resource = any(item.step.fault.resource for item in self.active)
        for effect in answers.effects:
            if effect.code == "incident" and not has_resource and not victims.issuperset(effect.nodes):
                yield f"the doctor calls {effect} an effect"

    def _is_cause(self, cause: Cause) -> bool:
        return any(self._names(cause, recorded) for recorded in self.active)

    def _names(self, cause: Cause, recorded: RecordedStep) -> bool:
        codes = set(recorded.step.fault.case.codes)
        if reference := self.alone.get(recorded.step.name):
            codes.update(item.code for item in reference.answers.doctor.causes)
        return cause.code in codes and _is_on_victim(cause, recorded)

    def _is_vaguer(self, cause: Cause) -> bool:
        """True if it claims no cause, or only a state that corosync's tools have shown too."""
        if cause.code in (*_NO_CAUSE, *_OF_LOAD):
            return True
        for recorded in self.active:
            if cause.code in _SYMPTOMS[recorded.step.fault.case.reach] and _is_on_victim(cause, recorded):
                return True
        finding = {"code": cause.code, "node": next(iter(cause.nodes), None)}
        snapshot = self.active[-1].during
        return is_observed(finding, snapshot.before) or is_observed(finding, snapshot.after)

    def _missing_problems(self) -> Iterator[str]:
        """Silence is not a vaguer answer. Of two faults, a flapping link comes second, as a warning."""
        for recorded in self._lasting:
            flaps = [cause for cause in self.answers.warnings if cause.code == "link-flaps"]
            if len(self._lasting) > 1 and any(self._names(cause, recorded) for cause in flaps):
                continue
            causes = [cause for cause in self.answers.doctor.causes if cause.code not in _OF_LOAD]
            causes = [cause for cause in causes if _is_on_victim(cause, recorded)]
            if not any(self._names(cause, recorded) or self._is_vaguer(cause) for cause in causes):
                yield f"the doctor has no problem for {recorded.step.name}"

    def _different_step(self) -> Iterator[str]:
        advice = self.answers.advice
        if advice.is_wait and all(item.step.fault.course is Course.INTERMITTENT for item in self.active):
            yield "the step in a loop is to wait"
        if advice.finding is None:
            return
        references = [self.alone[item.step.name].answers.advice for item in self.active if item.step.name in self.alone]
        actions = {item.action for item in references if item.finding and item.finding.code == advice.finding.code}
        if actions and advice.action and advice.action not in actions:
            yield f"the step is '{advice.action}', and alone {sorted(actions)}"
        elif not actions and not self._is_cause(advice.finding) and not self._is_vaguer(advice.finding):
            yield f"the step is for {advice.finding}"

    def _different_incidents(self, recorded: RecordedStep) -> Iterator[str]:
        fault = recorded.step.fault
        incidents = _incidents_of(recorded, self.answers.incidents)
        reference = self.alone.get(fault.name)
        alone = reference.incidents if reference else []
        if not incidents and (alone if reference else fault.triggers):
            yield f"why has no incident for {fault.name}"
        if len(incidents) > 1 and fault.course is Course.INTERMITTENT:
            yield f"why has {len(incidents)} incidents for the loop {fault.name}"
        for incident in incidents:
            is_true = incident.trigger.code in (*fault.triggers, *_NO_CAUSE)
            if not is_true or not _is_on_victim(incident.trigger, recorded):
                yield f"why gives {fault.name} the trigger {incident.trigger} {incident.subject}".rstrip()
            elif fault.daemon and incident.subject not in (fault.daemon, ""):
                yield f"why blames {incident.subject} for {fault.name}"
            if incident.diagnosis and not self._names(incident.diagnosis, recorded):
                yield f"why gives {fault.name} the diagnosis {incident.diagnosis}"
            for same in alone[:1]:
                if _has_same_codes(incident, same) and not incident.prevention <= {*same.prevention, "read-log"}:
                    yield f"why advises {sorted(incident.prevention)}, and alone {sorted(same.prevention)}"

    # The views agree

    def disagreements(self) -> Iterator[str]:
        answers = self.answers
        yield from self._differences_from_doctor("status", answers.status)
        # The commands take seconds, in which the header can change. One of its texts must fit.
        of_headers = [list(self._differences_from_doctor("the header", view)) for view in answers.headers]
        yield from min(of_headers, key=len)
        current = [item for recorded in self._lasting for item in _incidents_of(recorded, answers.incidents)]
        selected = next((item for item in answers.incidents if item.is_selected), None)
        if answers.doctor.causes and current and selected not in current:
            yield f"why explains {selected and selected.cause}, which is not the present problem"
        for incident in current:
            diagnosis = incident.diagnosis
            if diagnosis and self._contradicts_doctor(diagnosis):
                yield f"why names {diagnosis}, and the doctor {self._doctor_causes}"

    def _differences_from_doctor(self, name: str, view: View) -> Iterator[str]:
        doctor = self.answers.doctor
        # Between two failures of a loop, "unstable" and "failed earlier" are that loop.
        is_loop = any(item.step.fault.course is Course.INTERMITTENT for item in self.active)
        calm = {Verdict.HEALTHY} if is_loop else {Verdict.HEALTHY, Verdict.RECOVERED}
        verdicts = {view.verdict, doctor.verdict}
        if Verdict.BROKEN in verdicts and verdicts & calm:
            yield f"{name} says {view.verdict.name.lower()}, and the doctor {doctor.verdict.name.lower()}"
        for cause in view.causes:
            if not any(_is_same(cause, other) for other in doctor.causes):
                yield f"{name} names {cause}, and the doctor {self._doctor_causes}"
        if view.verdict is Verdict.BROKEN and view.nodes and doctor.nodes and view.nodes.isdisjoint(doctor.nodes):
            yield f"{name} names {sorted(view.nodes)}, and the doctor {sorted(doctor.nodes)}"

    def _contradicts_doctor(self, diagnosis: Cause) -> bool:
        """`why` keeps a cause that has ended. So only another cause on the same node is a contradiction."""
        rivals = [cause for cause in self.answers.doctor.causes if set(cause.nodes) & set(diagnosis.nodes)]
        rivals = [cause for cause in rivals if not self._is_vaguer(cause)]
        return bool(rivals) and not any(_is_same(diagnosis, cause) for cause in rivals)

    @property
    def _doctor_causes(self) -> str:
        return ", ".join(map(str, self.answers.doctor.causes)) or "nothing"


def _is_same(first: Cause, second: Cause) -> bool:
    if first.code != second.code:
        return False
    return not first.nodes or not second.nodes or not set(first.nodes).isdisjoint(second.nodes)
