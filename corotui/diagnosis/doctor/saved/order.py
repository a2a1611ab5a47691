"""Assess the findings from saved input, in which the past matters more than on live nodes. Pure."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from corotui.cluster.finding import Finding, Severity, has_better_fix
from corotui.cluster.subject import Part, Role, Subject
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.diagnosis.doctor.saved.subjects import with_short_names
from corotui.logs.messages.explain import find_message

_ROLE_ORDER = (Role.PROBLEM, Role.PAST, Role.EFFECT, Role.RISK)
"""People save logs because of an incident, so it matters more than a risk."""
_NEED_OWN_STEP = (Part.UNITY, Part.FENCING, Part.RESOURCE)
"""These effects outlast the repair of their cause."""


def assessed(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the distinct findings with their roles and causes, most important first."""
    distinct: dict[tuple[str, str, str | None, str], Finding] = {}
    for finding in findings:
        distinct.setdefault((finding.code, finding.what, finding.node, finding.place), with_short_names(finding))
    # The parts of an input are from different moments. A link between them is not sure enough to hide an effect.
    linked = assess_findings(distinct.values(), keeps_all=True)
    effects: dict[tuple[str, str | None, str], list[Finding]] = {}
    for finding in linked:
        if cause := finding.cause:
            effects.setdefault((cause.code, cause.node, cause.place), []).append(finding)
    # The assessment puts a certain incident first, but the caller has put the gravest one first.
    past = [finding.about for finding in distinct.values() if finding.is_past]
    linked.sort(key=lambda finding: _place_among(past, finding))
    ranked = []
    for finding in linked:
        if finding.cause:
            ranked.append((_position(finding, has_effects=False), _as_effect(finding, linked)))
            continue
        own = effects.pop((finding.code, finding.node, finding.place), [])
        root = _as_cause(finding, own)
        ranked.append((_position(root, has_effects=bool(own)), root))
    return tuple(finding for _, finding in sorted(ranked, key=lambda pair: pair[0]))


def _as_effect(finding: Finding, linked: Sequence[Finding]) -> Finding:
    has_own_step = finding.severity is not Severity.ERROR or finding.about[0].part in _NEED_OWN_STEP
    if has_own_step or has_better_fix(finding, linked):
        return finding
    return replace(finding, remedies=())


def _as_cause(finding: Finding, effects: Sequence[Finding]) -> Finding:
    """An incident whose effects last is a present problem."""
    if not effects:
        return finding
    severity = min((other.severity for other in (finding, *effects)), key=lambda severity: severity.rank)
    return replace(finding, severity=severity, role=Role.PROBLEM)


def _position(finding: Finding, *, has_effects: bool) -> tuple[bool, int, int, bool]:
    """Return what the assessment does not know of the order. False sorts before True."""
    is_harm = finding.about[0].part is Part.UNITY and finding.severity is Severity.ERROR
    entry = find_message(finding.code)
    is_over = entry is not None and entry.lasts == "moment"
    is_idle = (is_over or finding.code.startswith("conf-")) and not has_effects
    return not is_harm, finding.severity.rank, _ROLE_ORDER.index(finding.role or Role.RISK), is_idle


def _place_among(past: Sequence[tuple[Subject, ...]], finding: Finding) -> int:
    """Return the position of an incident by its subject. A present finding comes before all of them."""
    if not finding.is_past:
        return -1
    return past.index(finding.about) if finding.about in past else len(past)
