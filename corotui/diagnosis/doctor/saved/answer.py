"""Completes the answer for saved input: what it is based on, what it cannot show, and the next step. Pure."""

from collections.abc import Collection, Iterator, Sequence

from corotui.cluster.finding import Finding, Severity
from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Guidance, InputLimits
from corotui.diagnosis.doctor.saved.case import SavedCase
from corotui.diagnosis.doctor.saved.checks import CheckedInput, shows_same_state
from corotui.diagnosis.doctor.saved.missing_input import collection_step, unread_outputs
from corotui.diagnosis.doctor.saved.results import PartResults
from corotui.logs.errors.unread_lines import LineKind, UnreadLines
from corotui.logs.files.material import Material
from corotui.logs.gap_text import gap_text
from corotui.logs.pasted.parts import PartKind

_MAX_SKIPPED = 5
_MAX_QUOTED = 3  # lines
_CIB_LIMIT = "A CIB shows neither corosync's votes and links nor the logs of the resource agents."
_EFFECT_CODES = ("resource-stopped", "resource-not-promoted", "resource-failed", "node-offline", "majority-lost")


def limits_of(case: SavedCase, checked: CheckedInput, findings: Sequence[Finding]) -> InputLimits:
    """Return what the input cannot show. `findings` are linked, the most important first."""
    material = case.material
    parts = checked.parts
    of_cib = case.cib.cluster.limits if case.cib else ()
    has_state_in_cib = case.cib is not None and case.cib.recorded is not None
    skipped = _skipped(material, parts, checked.used)
    unread = _unread_lines(material, parts, findings)
    skipped += _unread_sentences(unread, material, has_findings=bool(findings))
    if case.cib is not None and checked.is_only_cib:
        title = f"{case.cib.cluster.file.name}: {case.cib.cluster.state.summary}"
        is_complete = has_state_in_cib and not parts.has_unread_status and not unread.suspicious
        return InputLimits(title, "the CIB", (*of_cib, _CIB_LIMIT, *skipped), is_complete, unread=unread)
    is_complete = _shows_state(case, parts) and not material.has_more_parts and not unread.suspicious
    sentences = [*of_cib, *skipped]
    if not is_complete:
        sentences += _doubts(parts, findings)
    shows_cause = checked.states_cause or _is_setting(findings, parts)
    asks_for_input = not shows_cause and not case.nodes and (bool(findings) or not is_complete)
    if asks_for_input:
        step = collection_step(material, has_cib=has_state_in_cib, lacks_logs=checked.lacks_logs)
        lacks = "may not show the cause" if findings else "does not show the whole state of the cluster"
        sentences.append(f"The input {lacks}. Next step: {step}.")
    title = ", ".join(node.name for node in case.nodes)
    return InputLimits(title, _contents(case, parts), tuple(sentences), is_complete, asks_for_input, unread)


def first_step(findings: Sequence[Finding], limits: InputLimits) -> Guidance:
    """Return the step that removes the first problem, if the input shows its cause."""
    steps = [finding for finding in findings if _has_step(finding)]
    if limits.asks_for_input or not steps:
        return NO_GUIDANCE
    for effect in steps:
        if effect.cause == steps[0].key and not steps[0].may_hide(effect):
            return Guidance(finding=effect)
    return Guidance(finding=steps[0])


def _has_step(finding: Finding) -> bool:
    return bool(finding.remedies) and finding.severity is not Severity.INFO and finding.role is not Role.RISK


def _is_setting(findings: Sequence[Finding], parts: PartResults) -> bool:
    """True if the first finding is something that an operator has set in Pacemaker."""
    return any(first in parts.pacemaker and first.code not in _EFFECT_CODES for first in findings[:1])


def _shows_state(case: SavedCase, parts: PartResults) -> bool:
    """True if the input would have shown a failure. If it has anything about Pacemaker, that must be whole."""
    if parts.statuses:
        return not parts.doubts or shows_same_state(parts, case.cib)
    if case.cib is not None:
        return case.cib.recorded is not None
    return case.cib_error is None and parts.shows_quorum and not parts.has_unread_status


def _doubts(parts: PartResults, findings: Sequence[Finding]) -> Iterator[str]:
    """Yield why the input proves no health. Beside a certain error, only damaged lines are worth a mention."""
    has_error = any(finding.certain and finding.severity is Severity.ERROR for finding in findings)
    if not has_error or any(status.unread for status in parts.statuses):
        yield from parts.doubts


def _unread_lines(material: Material, parts: PartResults, findings: Sequence[Finding]) -> UnreadLines:
    quoted = [item.text for finding in findings for item in finding.evidence]
    unread = material.unread_lines(quoted, has_findings=bool(findings))
    for line in parts.unread:
        unread = unread.adding(LineKind.SUSPICIOUS, line)
    return unread


def _unread_sentences(unread: UnreadLines, material: Material, *, has_findings: bool) -> list[str]:
    """Beside a finding, the unknown messages of daemons are only counted, because most of them are routine."""
    if not unread.count:
        return unread_outputs(material)
    sentences = [f"corotui did not understand {format_count(unread.count, 'line')}.", *unread_outputs(material)]
    if unread.suspicious:
        sentences.append(f"Read those that look like a status or an error: {_quoted(unread.suspicious)}.")
    elif unread.messages and not has_findings:
        sentences.append(f"The cluster's daemons logged {_quoted(unread.messages)}.")
    return [" ".join(sentences)]


def _quoted(lines: Sequence[str]) -> str:
    return format_list([f'"{line}"' for line in lines], most=_MAX_QUOTED)


def _skipped(material: Material, parts: PartResults, used: Collection[str]) -> list[str]:
    """Return sentences about the input that did not contribute to the answer."""
    sentences = list(map(gap_text, material.gaps))
    sentences += dict.fromkeys(f"Skipped in {part.source}: {text}." for part, text in parts.skipped.items())
    if len(sentences) > _MAX_SKIPPED:
        sentences[_MAX_SKIPPED:] = [f"Skipped {format_count(len(sentences) - _MAX_SKIPPED, 'more part')}."]
    known = {*used, *material.cibs, *(part.source for part in parts.skipped)}
    if names := [name for name in material.texts if name not in known]:
        sentences.append(f"Skipped {format_list(names, most=_MAX_SKIPPED)}: no log, status, CIB or error was found.")
    return sentences


def _contents(case: SavedCase, parts: PartResults) -> str:
    material = case.material
    nodes = case.nodes
    kinds = {part.kind for part in material.parts if part not in parts.skipped}
    found = {
        format_count(len(material.logs), "log"): material.logs,
        "/etc/hosts": PartKind.HOSTS in kinds,
        "status output": kinds - {PartKind.CONF, PartKind.HOSTS} or any(node.outputs or node.status for node in nodes),
        "corosync.conf": PartKind.CONF in kinds,
        "the CIB": case.cib,
    }
    return format_list([name for name, is_present in found.items() if is_present]) or "the text"
