"""The doctor's method: which findings are problems, which follow from them, and which are only risks. Pure.

It is that of `svcs -x` on illumos, which follows unmet dependencies to their roots and reports only those.

1. Each check in `checks/table.py` says what it has found. No check sorts, or edits another check's finding. One that
   concludes by elimination, such as `silent-drop`, skips nodes with a known cause.
2. Each finding is about a subject: a part of the cluster on some nodes. `findings.toml` has it for each code. A check
   that knows more sets `Finding.about` and `Finding.links`, and may name further subjects in `Finding.breaks`.
3. `_DEPENDENTS` says which parts fail with each part, on the same node.
4. A finding explains another one if it breaks that one's subject, directly or through these dependencies. A dormant
   finding breaks nothing, a fault of one link nothing on another link, and a warning has cost no node its membership.
   Quorum survives most faults, so only a finding about its loss breaks what depends on it.
5. A finding that nothing explains is a problem if it is an error or a symptom, or if it explains one. Otherwise it is
   a risk. So is a fault that may be over and explains nothing now, while there is another problem.
6. An explained finding is left out, because the repair of its cause ends it too. It stays as an effect if the operator
   must know of it or act on it: a split, the loss of quorum, a fencing, a failed probe and an incident. It also stays
   if it has a specific fix, and its cause has none.
7. Harm that continues comes first. Then come the errors, each cause before what depends on it, and then the rest.
8. The present outranks the past. A problem whose subject works at the moment, such as a loop between two rounds or a
   failure from which a service has moved away, follows what is broken now. Of those, the latest comes first.

`diagnose.py` shows where the linking stands among the other steps.
"""

from collections.abc import Container, Iterable, Sequence
from dataclasses import replace
from functools import cache
from math import inf

from corotui.cluster.finding import Finding, FindingKey, Remedy, Severity
from corotui.cluster.finding_codes import part_of
from corotui.cluster.redaction import REDACTED
from corotui.cluster.subject import Part, Role, subjects_on
from corotui.diagnosis.doctor.parts import OF_RESOURCES, affected_nodes

_OUTLAST_A_BOOT = (Part.UNITY, Part.RECOVERY, *OF_RESOURCES, Part.DATA, Part.RETURN, Part.OPERATION)
_DEPENDENTS: dict[Part, tuple[Part, ...]] = {
    Part.NODE: tuple(part for part in Part if part is not Part.NODE and part not in _OUTLAST_A_BOOT),
    Part.MACHINE: (Part.LINK,),
    Part.CPU_QUOTA: (Part.SCHEDULING, Part.LOAD, Part.LATENCY),
    Part.LOAD: (Part.QUERIES,),
    Part.DISK: (Part.DIRECTORIES,),
    Part.DIRECTORIES: (Part.WRITABILITY, Part.LINK),
    Part.PROGRAM: (Part.RESTARTS,),
    Part.SOCKET: (Part.RESTARTS,),
    Part.RESTARTS: (Part.COROSYNC,),
    Part.COROSYNC: (Part.LINK,),
    Part.RELEASE: (Part.PATH,),
    Part.CONF: (Part.PATH,),
    Part.LOADED_CONF: (Part.PATH,),
    Part.KEY: (Part.PATH,),
    Part.NAMES: (Part.ROUTE,),
    Part.PORT: (Part.INTERFACE,),
    Part.INTERFACE: (Part.SUBNET, Part.ROUTE),
    Part.ADDRESS: (Part.SUBNET, Part.ROUTE),
    Part.SUBNET: (Part.PATH,),
    Part.ROUTE: (Part.PATH,),
    Part.FILTER: (Part.PATH,),
    Part.QUEUE: (Part.PATH, Part.LINK_STABILITY),
    Part.LATENCY: (Part.LINK_STABILITY, Part.PACKET_SIZE),
    Part.PACKET_SIZE: (Part.RETRANSMITS,),
    Part.LINK_STABILITY: (Part.DELIVERY,),
    Part.PATH: (Part.DELIVERY,),
    Part.DELIVERY: (Part.LINK, Part.RETRANSMITS, Part.UNITY),
    Part.LINK: (Part.MEMBERSHIP,),
    Part.MEMBERSHIP: (Part.AGREEMENT, Part.QUORUM, Part.FENCING),
    Part.AGREEMENT: (Part.PLACEMENT, Part.SHARED_FILES),
    Part.UNITY: (Part.SERVICE,),
    Part.VOTES: (Part.QUORUM,),
    Part.QNETD: (Part.DEVICE_VOTE,),
    Part.QDEVICE: (Part.DEVICE_VOTE,),
    Part.DEVICE_VOTE: (Part.QUORUM,),
    Part.QUORUM: (Part.FENCING, Part.SHARED_FILES),
    Part.FENCING: (Part.PLACEMENT,),
    Part.PMXCFS: (Part.SHARED_FILES,),
}
_BEYOND_A_WARNING = frozenset({Part.MEMBERSHIP, Part.UNITY, Part.QUORUM})
_PATHS = frozenset(
    {Part.PATH, Part.DELIVERY, Part.LATENCY, Part.PACKET_SIZE, Part.RETRANSMITS, Part.LINK_STABILITY, Part.LINK}
)
_SHARED = _PATHS | {Part.SUBNET, Part.AGREEMENT, Part.SHARED_FILES}
"""The parts that several nodes have in common, so that a fault on one of them is enough."""
_CLUSTER_WIDE = frozenset({Part.UNITY, Part.QUORUM, Part.PLACEMENT})
_SINGLE = frozenset({Part.PROGRAM, Part.CONF, Part.KEY, Part.COROSYNC, Part.MACHINE})
"""A node has only one of each, so two findings about it are two descriptions of one fault."""
_OF_PACEMAKER = frozenset({Part.PACEMAKER, Part.STANDBY, Part.FENCING, Part.PLACEMENT, *OF_RESOURCES})
_SYMPTOMS = frozenset(
    {
        *_PATHS,
        *_CLUSTER_WIDE,
        *_OF_PACEMAKER,
        *(Part.MACHINE, Part.ACCESS, Part.LOAD, Part.SCHEDULING, Part.RESTARTS, Part.COROSYNC),
        *(Part.MEMBERSHIP, Part.AGREEMENT, Part.QNETD, Part.QDEVICE, Part.DEVICE_VOTE),
        *(Part.PMXCFS, Part.SHARED_FILES),
        *(Part.RECOVERY, Part.DATA, Part.RETURN, Part.OPERATION),
    }
)
"""The parts whose failure is itself something that does not work. The other parts are only settings."""
_STAY_AS_EFFECTS = frozenset({Part.UNITY, Part.QUORUM, Part.FENCING, Part.SERVICE})
_AFTERMATH = 30.0  # seconds in which a later event can be the effect of an earlier one
_ROLE_ORDER = (Role.PROBLEM, Role.EFFECT, Role.RISK, Role.PAST)


def assess_findings(findings: Iterable[Finding], *, keeps_all: bool = False) -> list[Finding]:
    """Return the findings with their roles and causes, most important first.

    Among equals, the earlier finding wins. More findings may be added to the result, which is then assessed again.
    With `keeps_all`, every explained finding stays as an effect.
    """
    ranked = sorted((_with_subjects(without_redacted_fixes(finding)) for finding in findings), key=_position)
    roots = _find_roots(ranked)
    explained: dict[int, list[Finding]] = {}
    for index, root_index in enumerate(roots):
        if root_index != index:
            explained.setdefault(root_index, []).append(ranked[index])
    assessed = []
    has_new_error = False
    for index, finding in enumerate(ranked):
        root = ranked[roots[index]]
        if root is finding:
            assessed.append(_as_root(finding, explained.get(index, ())))
            has_new_error |= assessed[-1].severity is not finding.severity
        elif keeps_all or finding.is_past or _part(finding) in _STAY_AS_EFFECTS or not root.may_hide(finding):
            assessed.append(replace(finding, role=Role.EFFECT, cause=root.key))
    if has_new_error:  # a warning that has become an error can explain more
        return assess_findings(assessed, keeps_all=keeps_all)
    without_effect = set()
    for index, finding in enumerate(ranked):
        # An earlier assessment has already left out the effects of the findings that have a role.
        may_hide_effects = finding.role is not None and bool(_broken_by(finding))
        if index not in explained and not may_hide_effects:
            without_effect.add(finding.key)
    return _present_first(sorted(_behind_present_problems(assessed, without_effect), key=_position))


def _present_first(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings with the problems in the order of `recency`, and the overtaken warnings last."""

    def is_old_news(finding: Finding) -> bool:
        return finding.role in (Role.RISK, Role.PAST) and is_overtaken(finding, timed)

    timed = [finding for finding in findings if finding.at is not None]
    findings = sorted(
        findings, key=lambda finding: (not _is_split(finding), finding.severity.rank, is_old_news(finding))
    )
    problems = [finding for finding in findings if finding.role is Role.PROBLEM]
    if all(finding.at is None for finding in problems):
        return list(findings)
    ordered = iter(sorted(problems, key=recency, reverse=True))
    return [next(ordered) if finding.role is Role.PROBLEM else finding for finding in findings]


def recency(finding: Finding) -> float:
    """Return when a problem last broke something. It is infinite for one that does so now."""
    if finding.at is not None:
        return finding.at
    is_setting = bool(finding.remedies) and finding.remedies[0].is_decision
    if is_setting and finding.severity is not Severity.ERROR:
        return -inf  # a node can be in standby for weeks, and must not hide the failures of that time
    return inf


def _behind_present_problems(findings: Sequence[Finding], without_effect: Container[FindingKey]) -> list[Finding]:
    """A pause that has ended, or a link that is up between its failures, must not outrank what is broken now."""
    problems = [finding for finding in findings if finding.role is Role.PROBLEM and finding.at is None]
    has_error = any(finding.severity is Severity.ERROR for finding in problems)
    has_problem = any(not finding.may_be_over for finding in problems)
    assessed = []
    for finding in findings:
        # The record of a failure has the cause of an outage, so only an error or a later event makes it a risk.
        is_outranked = has_problem if finding.may_be_over else has_error and finding.at is not None
        is_minor = finding.severity is Severity.WARNING and finding.key in without_effect
        if is_minor and finding.role is Role.PROBLEM and (is_outranked or is_overtaken(finding, findings)):
            assessed.append(replace(finding, role=Role.RISK, is_dormant=True))
        else:
            assessed.append(finding)
    return assessed


def is_overtaken(finding: Finding, findings: Iterable[Finding]) -> bool:
    """True if a finding is about an event, and another one has followed too late to be its effect."""
    return finding.at is not None and any((other.at or 0.0) > finding.at + _AFTERMATH for other in findings)


def explains(cause: Finding, effect: Finding) -> bool:
    """True if the subject of `effect` is among those that `cause` breaks."""
    return _share_link(cause, effect) and _breaks_subject(_broken_by(_with_subjects(cause)), _with_subjects(effect))


def is_active(finding: Finding) -> bool:
    return finding.severity in (Severity.ERROR, Severity.WARNING) and not (finding.is_dormant or finding.is_past)


def _share_link(first: Finding, second: Finding) -> bool:
    return not first.links or not second.links or not set(first.links).isdisjoint(second.links)


def without_redacted_fixes(finding: Finding) -> Finding:
    """Log lines are redacted when they are read. A command with such a value would act on the wrong object."""
    remedies = []
    for remedy in finding.remedies:
        if any(REDACTED in line for line in remedy.commands):
            manual = "corotui cannot run this fix, because a part of a name looks like a secret and was left out."
            remedies.append(Remedy(remedy.title, remedy.node, manual=f"{manual} Look up the name, and do it manually."))
        else:
            remedies.append(remedy)
    return finding if tuple(remedies) == finding.remedies else replace(finding, remedies=tuple(remedies))


def _with_subjects(finding: Finding) -> Finding:
    if finding.about:
        return finding
    part = part_of(finding.code)
    if part in (Part.SERVICE, Part.REDUNDANCY):
        return replace(finding, about=subjects_on([finding.place], part))
    nodes = () if part in _CLUSTER_WIDE else sorted(affected_nodes(finding))
    return replace(finding, about=subjects_on(nodes or ("",), part))


def _part(finding: Finding) -> Part:
    return finding.about[0].part


def _find_roots(findings: Sequence[Finding]) -> list[int]:
    """Return, for each finding, the index of its first cause, or its own."""
    broken = [_broken_by(finding) for finding in findings]
    candidates: dict[Part, list[int]] = {}
    for index, parts in enumerate(broken):
        for part in parts:
            candidates.setdefault(part, []).append(index)
    causes: dict[int, int] = {}

    def root_of(index: int) -> int:
        while index in causes:
            index = causes[index]
        return index

    # The later of two findings that explain each other is linked first, so that the earlier one remains.
    for index in reversed(range(len(findings))):
        for candidate in candidates.get(_part(findings[index]), ()):
            if not _share_link(findings[candidate], findings[index]):
                continue
            if _breaks_subject(broken[candidate], findings[index]) and root_of(candidate) != index:
                causes[index] = candidate
                break
    return [root_of(index) for index in range(len(findings))]


def _broken_by(finding: Finding) -> dict[Part, set[str]]:
    """Return the nodes on which a finding breaks each part. "" stands for all nodes."""
    subjects = list(finding.breaks)
    origins = [] if finding.is_past else list(finding.breaks)
    if is_active(finding):
        subjects += [subject for subject in finding.about if subject.part in _SINGLE]
        origins += finding.about
    for origin in origins:
        dependents = _all_dependents(origin.part, is_error=finding.severity is Severity.ERROR)
        subjects += subjects_on((origin.node,), *dependents)
    broken: dict[Part, set[str]] = {}
    for subject in subjects:
        broken.setdefault(subject.part, set()).add(subject.node)
    return broken


@cache
def _all_dependents(part: Part, *, is_error: bool) -> frozenset[Part]:
    found: set[Part] = set()
    for dependent in _DEPENDENTS.get(part, ()):
        if not is_error and dependent in _BEYOND_A_WARNING:
            continue
        found.add(dependent)
        if dependent is not Part.QUORUM:
            found.update(_all_dependents(dependent, is_error=is_error))
    return frozenset(found)


def _breaks_subject(broken: dict[Part, set[str]], finding: Finding) -> bool:
    part = _part(finding)
    nodes = broken.get(part)
    if not nodes:
        return False
    wanted = {subject.node for subject in finding.about}
    if "" in nodes or part in _CLUSTER_WIDE:
        return True
    if part in _SHARED:
        return "" in wanted or not nodes.isdisjoint(wanted)
    return wanted <= nodes


def _as_root(finding: Finding, explained: Sequence[Finding]) -> Finding:
    """Return a finding that nothing explains, with its role. It is as severe as the worst that it explains."""
    if finding.is_past:
        return replace(finding, role=Role.PAST, cause=None)
    severity = finding.severity
    if any(other.severity is Severity.ERROR for other in explained):
        severity = Severity.ERROR
    has_symptom = any(map(_is_symptom, (finding, *explained)))
    is_problem = severity is Severity.ERROR or has_symptom or finding.role is Role.PROBLEM
    return replace(finding, severity=severity, role=Role.PROBLEM if is_problem else Role.RISK, cause=None)


def _is_symptom(finding: Finding) -> bool:
    return is_active(finding) and _part(finding) in _SYMPTOMS


def _position(finding: Finding) -> tuple[object, ...]:
    """Return the sort key of a finding. False sorts before True."""
    part = _part(finding)
    is_certain = finding.certain or part is Part.PATH  # the loss is proven, although its location is not
    return (
        not _is_split(finding),
        finding.severity.rank,
        _ROLE_ORDER.index(finding.role or Role.PROBLEM),
        _layer(part),
        not is_certain,
        part in (Part.OTHER, Part.AGREEMENT),  # views that differ usually agree again within seconds
    )


def _is_split(finding: Finding) -> bool:
    return _part(finding) is Part.UNITY and not finding.is_past


def _layer(part: Part) -> int:
    # A failed fencing is the reason why a lost node takes services down, and wrong votes why it takes quorum.
    if part in (Part.RECOVERY, Part.DIRECTORY, Part.VOTES):
        return 0
    if part in _OF_PACEMAKER:
        return 2
    if part is Part.DATA:
        return 3
    if part in (Part.ACCESS, Part.SERVICE):  # these are only symptoms, so any other error is a likelier cause
        return 4
    return 1
