"""Compares the JSON output of `doctor` and `status` with the truth of a case. The same rules apply to every release."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from tests.support.cases.faults import ODDITIES
from tests.support.cases.recordings import RecordedCase
from tests.support.cases.scenarios import Course, Injection, Stack
from tests.support.cases.truth import Truth

Document = Mapping[str, Any]

_ABOUT_THE_PAST = ("incident", "lost-lately", "resource-failed-once", "scheduling-pause")
_EDITED_CONF = ("conf-differs", "conf-refused", "not-in-nodelist")
_HARMS = ("split-brain", "resource-twice")
"""Ending these is the right next step, whatever has caused them."""
_WITHOUT_FENCING = ("fencing-off", "quorum-policy")
_NEEDS_BROKEN_RING = (
    *("link-down", "member-missing", "majority-lost", "quorum-unknown", "waits-for-all", "split-brain"),
    *("node-unclean", "resource-twice", "resource-stopped", "qdevice-no-vote"),
)
"""The findings that only describe what a broken ring leads to."""


@dataclass(frozen=True)
class Grade:
    cause_is_first: bool
    """The first finding, or what it is linked to, and the next step name an active fault. Without one, no problem."""
    problems_are_faults: bool
    """Each active fault is one problem, and there is no other problem."""
    blames_no_oddity: bool
    certain_is_true: bool
    views_agree: bool
    """`status` and `doctor` report a fault or none alike, and the client sees what `status` reports."""


def grade(case: RecordedCase, doctor: Document, status: Document) -> Grade:
    active = [item for item in case.injections if item.course is not Course.OVER]
    findings = [finding for finding in doctor["findings"] if finding["severity"] in ("error", "warning")]
    odd_codes = {code for name, _ in case.scenario.oddities for code in ODDITIES[name].codes}
    harmless = {
        "tool-hung",
        *odd_codes,
        *(_WITHOUT_FENCING if case.scenario.stack in (Stack.UNFENCED, Stack.WEB) else ()),
    }

    if any(item.course is not Course.LASTING for item in case.injections):
        harmless.update(_ABOUT_THE_PAST)

    def is_cause(finding: Document) -> bool:
        return any(_names(finding, item) for item in active)

    def is_background(finding: Document) -> bool:
        return finding["code"] in harmless and finding["severity"] != "error" and not is_cause(finding)

    current = [finding for finding in findings if not is_background(finding)]
    problems = [finding for finding in current if finding.get("caused_by") is None]
    step = doctor["next_step"] or {}
    if active:
        is_first = bool(findings) and is_cause(findings[0].get("caused_by") or findings[0])
        is_first &= "code" not in step or step["code"] in _HARMS or is_cause(step)
    else:
        is_first = not problems
    blamed = [finding for finding in findings if finding["severity"] == "error"]
    if active and "code" in step:
        blamed.append(step)
    claims = [finding for finding in current if finding["certain"] and not is_cause(finding)]
    claims = [finding for finding in claims if finding["code"] not in _ABOUT_THE_PAST]  # the truth has no history
    return Grade(
        is_first,
        len(problems) == len(active) and all(any(_names(finding, item) for finding in problems) for item in active),
        not any(item["code"] in odd_codes and not is_cause(item) for item in blamed),
        all(is_observed(finding, case.before) or is_observed(finding, case.after) for finding in claims),
        _views_agree(case, doctor, status, has_problem=bool(problems)),
    )


def right_cause_is_certain(case: RecordedCase, doctor: Document) -> bool | None:
    """Return whether the first problem is certain, or None unless it names an active fault."""
    first = next((finding for finding in doctor["findings"] if finding["role"] == "problem"), None)
    active = [item for item in case.injections if item.course is not Course.OVER]
    if first is None or not any(_names(first, item) for item in active):
        return None
    return first["certain"]


def false_claims_without(case: RecordedCase, index: int) -> list[str]:
    """Return the certain findings that are not true if one reply to the doctor is lost."""
    conversation = case.conversations["doctor"]
    complete = case.replay("doctor", "--json").document["findings"]
    known = {(finding["code"], finding["node"]) for finding in complete}
    known.update((code, None) for code, _ in tuple(known))
    known.add(("node-unreachable", conversation.replies[index].node))
    known.update((code, None) for name, _ in case.scenario.oddities for code in ODDITIES[name].codes)
    if any(code in _EDITED_CONF for item in case.injections for code in item.fault.codes):
        known.add(("conf-not-applied", None))  # the edited file differs from the cluster directory too
    claims = []
    for finding in case.replay("doctor", "--json", conversation=conversation.without(index)).document["findings"]:
        is_claim = finding["certain"] and finding["severity"] != "info" and finding["code"] not in _ABOUT_THE_PAST
        is_claim &= finding["code"] not in ("tool-hung", "pacemaker-unknown")  # these report the lost reply itself
        is_true = (finding["code"], finding["node"]) in known or is_observed(finding, case.before)
        if is_claim and not is_true and not any(_names(finding, item) for item in case.injections):
            claims.append(f"[{finding['code']}] {finding['what']}")
    return claims


def _names(finding: Document, injection: Injection) -> bool:
    fault = injection.fault
    return finding["code"] in fault.codes and (not fault.is_on_victim or finding["node"] in (injection.node, None))


def is_observed(finding: Document, truth: Truth) -> bool:
    """True if corosync's tools show the state that a finding reports. Any other claim counts as false."""
    nodes = [node for node in truth.nodes if finding["node"] in (node.name, None)]
    match finding["code"]:
        case "node-unreachable":
            return any(not node.boot for node in nodes)
        case "daemon-stopped":
            return any(not node.runs_corosync for node in nodes)
        case "service-probe-failed":
            return truth.is_served is False
        case "pacemaker-stopped":
            return any(not node.runs_pacemaker for node in nodes)
    return finding["code"] in _NEEDS_BROKEN_RING and not truth.is_ring_complete


def _views_agree(case: RecordedCase, doctor: Document, status: Document, *, has_problem: bool) -> bool:
    # `status` reads less. It need not see a fault that comes and goes, or one that only a client or the doctor sees.
    is_steady = case.before == case.after and all(item.course is not Course.INTERMITTENT for item in case.injections)
    if not is_steady:
        return True
    is_calm = status["health"]["state"] in ("healthy", "at-risk")
    if case.before.is_served is False and is_calm:
        return False
    return status["health"]["state"] == doctor["health"]["state"] and is_calm != has_problem
