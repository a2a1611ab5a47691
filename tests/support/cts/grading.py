"""Compares what corotui says after a test of `cts-lab` with what the suite has done.

A statement is false only if neither an action nor the journals support it. So a token loss or a timeout that an
overloaded host has really caused may be reported.
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from functools import lru_cache
from pathlib import Path
from typing import Any

from corotui.cluster.phrasing import format_clock
from tests.support.cts.recordings import Run, Step, View, load_run
from tests.support.cts.statements import false_statements, is_named
from tests.support.cts.truth import Act, Action, Sign, Truth

Document = Mapping[str, Any]
_LOOKBACK = 1800.0
"""The recorded logs reach an hour back. An incident near their start may have lost its first lines."""
_HOUR = 3600.0
_DIAGNOSIS = 30.0  # seconds that the doctor may take on a busy host
_SPLIT = 60.0  # seconds from a cut until the cluster has formed again
_SEVERE = ("token-lost", "quorum-lost", "reforming", "all-down")
_FAULTS = (Act.KILL, Act.FENCE, Act.FAIL, Act.CUT, Act.FREEZE)


class Criterion(StrEnum):
    TRIGGER = "names-trigger"
    TRUE = "nothing-false"
    CALM = "no-alarm"
    STABLE = "past-unchanged"
    """The test has not changed the cause of an earlier incident."""


Grade = dict[Criterion, list[str]]
"""The errors. A criterion without any has passed."""


@lru_cache(maxsize=2)
def graded_run(path: Path) -> tuple[Run, Truth]:
    run = load_run(path)
    return run, Truth(run)


def grade_step(path: Path, number: int, criteria: Sequence[Criterion] = tuple(Criterion)) -> Grade:
    run, truth = graded_run(path)
    step = run.steps[number]
    errors: Grade = {}
    if Criterion.TRIGGER in criteria or Criterion.TRUE in criteria:
        views = [view for view in (View.WHY_AS_LEFT, View.WHY) if view in step.conversations]
        answers = {view: run.replay(number, view, "--json").document for view in views}
        errors[Criterion.TRIGGER] = list(_unnamed(truth, step, answers[View.WHY]))
        errors[Criterion.TRUE] = [
            f"{view}: {error}"
            for view, answer in answers.items()
            for error in false_statements(truth, answer, step.began, step.conversations[view].began)
        ]
    if Criterion.CALM in criteria:
        errors[Criterion.CALM] = list(_alarms(run, truth, number))
    if Criterion.STABLE in criteria:
        errors[Criterion.STABLE] = list(_changed_causes(run, number))
    return {criterion: errors[criterion] for criterion in criteria}


def _unnamed(truth: Truth, step: Step, answer: Document) -> Iterator[str]:
    incidents = answer["incidents"]
    until = step.conversations[View.WHY].began
    for action in _triggers(truth, step.began, until):
        if not any(is_named(action, incident) for incident in incidents):
            yield f"no incident has the trigger: {action.act} {action.subject} {action.node}"
    if incidents and (explained := incidents[answer["selected"]])["start"] < step.began:
        yield f"an earlier incident is explained: {explained['headline']}"


def _triggers(truth: Truth, since: float, until: float) -> Iterator[Action]:
    """Yield the actions that `why` must name. A cut counts once, and a start only if it has fenced a node."""
    for act in (Act.STOP, Act.KILL, Act.FENCE, Act.FAIL, Act.STANDBY, Act.FREEZE):
        yield from truth.acts(act, since, until)
    yield from truth.acts(Act.CUT, since, until)[-1:]
    for node in {event.node for event in truth.signs(Sign.FENCED, since, until)}:
        first = min(event.at for event in truth.signs(Sign.FENCED, since, until, node))
        stops = truth.acts(Act.STOP, 0, first, node)
        if stops and not truth.acts(Act.START, stops[-1].ended, first, node):
            yield Action(Act.START, node, "fencing of", stops[-1].ended, first)


def _alarms(run: Run, truth: Truth, number: int) -> Iterator[str]:
    """Yield each alarm about a cluster in which all nodes are online and all resources run."""
    step = run.steps[number]
    since = step.conversations[View.STATUS].began - _HOUR
    until = step.conversations[View.DOCTOR].began
    is_shaky = truth.has_spurious_token_loss(since, until + _DIAGNOSIS) or bool(truth.acts(Act.CUT, since, until))
    has_failures = "<failure " in step.crm_mon or "fail-count=" in step.crm_mon
    has_faults = (
        is_shaky or any(truth.acts(act, 0, until) for act in _FAULTS) or bool(truth.signs(Sign.FENCED, 0, until))
    )
    for view in (View.STATUS, View.DOCTOR):
        answer = run.replay(number, view, "--json")
        if answer.exit_code:
            yield f"{view}: exit code {answer.exit_code}"
        for problem in answer.document["health"]["reasons"]:
            is_true = {"unstable": is_shaky, "failed-earlier": has_failures}.get(problem["kind"], False)
            if not is_true:
                yield f"{view}: {problem['kind']}: {problem['text']}"
        for finding in answer.document.get("findings", ()):
            supported = {"incident": has_faults, "lost-lately": is_shaky}
            if finding["severity"] in ("error", "warning") and not supported.get(finding["code"], False):
                yield f"{view}: {finding['code']}: {finding['what']}"
        if view is View.STATUS:
            yield from _false_disturbances(truth, step, answer.document["stability"]["disturbances"])


def _false_disturbances(truth: Truth, step: Step, disturbances: Sequence[Document]) -> Iterator[str]:
    """A cut makes the ring unstable for an hour, which must not excuse what the following tests add to that."""
    for item in disturbances:
        at = item["at"]
        if at < step.began or item["kind"] not in _SEVERE or item["is_planned"] or item.get("explained_by"):
            continue
        if not (
            truth.acts(Act.CUT, at - _SPLIT, at + _SPLIT) or truth.has_spurious_token_loss(at - _SPLIT, at + _SPLIT)
        ):
            yield f"status: {item['kind']} at {format_clock(at)} counts as unexplained"


def _changed_causes(run: Run, number: int) -> Iterator[str]:
    """The cluster had settled before this test, so each incident of the shorter logs had ended."""
    began = run.steps[number].began
    since = max(run.steps[0].began, began - _LOOKBACK)
    before = _causes(run.replay(number - 1, View.WHY, "--json", since=since).document, since, began)
    after = _causes(run.replay(number, View.WHY, "--json", since=since).document, since, began)
    for cause in before.keys() - after.keys():
        yield f"gone: {before[cause]}"
    for cause in after.keys() - before.keys():
        yield f"new: {after[cause]}"


def _causes(answer: Document, since: float, until: float) -> dict[tuple[object, ...], str]:
    causes = {}
    for incident in answer["incidents"]:
        trigger = incident["trigger"]
        if since <= incident["start"] < until:
            # The time of a line moves with the estimate of the nodes' clocks.
            lines = tuple(event["line"]["text"] for event in trigger["evidence"][:1])
            causes[trigger["kind"], trigger["node"], trigger["subject"], lines] = trigger["text"]
    return causes
