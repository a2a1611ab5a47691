"""Diagnoses a cluster from whatever the operator has: logs, status output, a CIB, archives or a corotui report."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from io import BufferedReader, BytesIO
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import excerpt, format_count, format_datetime, format_list
from corotui.cluster.redaction import redact
from corotui.cluster.subject import Role
from corotui.diagnosis.doctor.guidance import NO_GUIDANCE, Guidance
from corotui.diagnosis.doctor.report import MAX_BYTES, read_document
from corotui.diagnosis.doctor.saved.archive_findings import diagnose_archive
from corotui.diagnosis.doctor.saved.archives import ArchivedNode, NoCorosyncData, read_archive
from corotui.diagnosis.doctor.saved.cib import diagnose_cib
from corotui.diagnosis.doctor.saved.conclusions import conclude, logged_errors
from corotui.diagnosis.doctor.saved.ended_problems import split_ended
from corotui.diagnosis.doctor.saved.incidents import incident_results
from corotui.diagnosis.doctor.saved.missing_input import collection_step, unread_outputs
from corotui.diagnosis.doctor.saved.order import assessed
from corotui.diagnosis.doctor.saved.results import PartResults
from corotui.diagnosis.doctor.saved.status.comparison import agrees
from corotui.diagnosis.doctor.saved.subjects import about_entry
from corotui.diagnosis.doctor.saved.text_parts import check_parts
from corotui.errors import CorotuiError, FileError
from corotui.monitor.pacemaker_checks.codes import STANDBY_UNFIT
from corotui.monitor.pacemaker_checks.nodes import remembered_node
from corotui.stack.logs.files import LogFiles, LogInput, is_corotui_report
from corotui.stack.logs.gap_text import gap_text
from corotui.stack.logs.material import Material
from corotui.stack.logs.parts import PartKind, TextPart
from corotui.stack.logs.summary import LogSummary, summarize_log
from corotui.stack.logs.unpack import is_archive
from corotui.stack.messages import find_message
from corotui.stack.pacemaker.files import CibFile, find_cib, open_input
from corotui.stack.pacemaker.offline import load_cluster, local_shell, with_planned_actions
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.surplus_nodes import surplus_members

_HEAD = 4096
_MAX_SKIPPED = 5
_MAX_QUOTE = 160
_CibInput = str | tuple[str, BufferedReader]
_CIB_LIMIT = "A CIB shows neither corosync's votes and links nor the logs of the resource agents."


@dataclass(frozen=True, slots=True)
class FileDiagnosis:
    """The findings from files, and what they are based on."""

    title: str
    findings: tuple[Finding, ...]
    source: str
    """What was examined, as a phrase."""
    limits: tuple[str, ...] = ()
    """Sentences about what the files cannot show."""
    is_complete: bool = True
    """False if the files could not have shown every failure, as with logs alone or a status that is cut."""
    recorded: Pacemaker | None = None
    """The state that a CIB has recorded, if the findings are about that state and not about a simulated one."""
    asks_for_input: bool = False
    """True if the last of the `limits` is the next step, because the input may not show the cause."""
    live_guidance: Guidance | None = None
    """For a report, which has all the evidence from which the doctor chooses a step on live nodes."""

    @property
    def guidance(self) -> Guidance:
        """The step that removes the first problem, if the input shows its cause."""
        if self.live_guidance is not None:
            return self.live_guidance
        problems = [item for item in self.findings if item.severity is not Severity.INFO and item.role is not Role.RISK]
        if self.asks_for_input:
            return NO_GUIDANCE
        return Guidance(finding=next((finding for finding in problems if finding.remedies), None))


async def diagnose_files(paths: Sequence[str]) -> FileDiagnosis:
    """Return the diagnosis of some files and directories. Raises FileError for input that cannot be used."""
    with ExitStack() as stack:
        inputs: list[LogInput] = []
        containers: list[_CibInput] = []
        nodes: list[ArchivedNode] = []
        for path in dict.fromkeys(paths):
            file = _opened(path, stack)
            head = b"" if file is None else file.peek(_HEAD)[:_HEAD]
            if file is not None and len(paths) == 1 and not head:
                raise FileError(path, "the file is empty")
            if file is not None and len(paths) == 1 and is_corotui_report(head):
                return _from_report(file, path)
            if file is not None and (path == "-" or not file.seekable()):
                if is_archive(head):
                    file = _in_memory(file, path)
                    nodes += _archived_nodes(file, path)
                    containers.append((path, file))
                inputs.append((path, file))
                continue
            if file is None or is_archive(head):
                nodes += _archived_nodes(file, path)
                containers.append(path)
            inputs.append(path)
        events = LogFiles()
        material = Material(events, has_known_layout=_is_support_archive(nodes))
        material.add_files(inputs)
        return await _diagnose(paths, material, events, nodes, containers)


def _opened(path: str, stack: ExitStack) -> BufferedReader | None:
    """Return None for a directory."""
    return None if Path(path).is_dir() else stack.enter_context(open_input(path))


def _from_report(file: BufferedReader, path: str) -> FileDiagnosis:
    bundle = read_document(file.read(MAX_BYTES + 1), path)
    title = f"{bundle.cluster.name}, {format_count(len(bundle.nodes), 'node')}, as of {format_datetime(bundle.made_at)}"
    assessment = bundle.diagnose()
    return FileDiagnosis(title, assessment.findings, "the report", live_guidance=assessment.guidance)


def _in_memory(pipe: BufferedReader, path: str) -> BufferedReader:
    """An archive is read several times, and may hold keys, which must not reach the disk."""
    data = pipe.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise FileError(path, f"an archive in a pipe is limited to {MAX_BYTES >> 20} MiB; pass it as a file")
    return BufferedReader(BytesIO(data))


def _archived_nodes(file: BufferedReader | None, path: str) -> Sequence[ArchivedNode]:
    """Return the nodes of an archive, or of a directory into which a support archive was unpacked."""
    try:
        nodes = read_archive(file, path)
    except NoCorosyncData:
        nodes = ()
    if file is None:
        return nodes if _is_support_archive(nodes) else ()
    file.seek(0)
    return nodes


def _is_support_archive(nodes: Sequence[ArchivedNode]) -> bool:
    return any(node.version or node.outputs for node in nodes)


async def _diagnose(
    paths: Sequence[str],
    material: Material,
    events: LogFiles,
    nodes: Sequence[ArchivedNode],
    containers: Sequence[_CibInput],
) -> FileDiagnosis:
    summary = material.summarize()
    surplus = _surplus_in_archives(nodes)
    own = [part for part in material.parts if not (nodes and part.source.endswith("/corosync.conf"))]
    parts = check_parts(own, nodes, surplus)
    archived, covered = _from_archives(nodes, parts)
    errors = logged_errors(material, summary, parts.failed, covered)
    checked = [part for part in material.parts if part not in parts.skipped]
    used = {*material.logs, *(part.source for part in checked), *(error.line.source for error in errors)}
    has_text = bool(used or nodes or summary.messages or parts.conf)
    cib = await _cib_diagnosis(material, containers, surplus, is_needed=not has_text)
    if cib is not None and not has_text:
        limits = [*cib.limits, _CIB_LIMIT, *_skipped(material, parts, used)]
        is_complete = cib.is_complete and not parts.has_unread_status
        return replace(cib, findings=assessed(cib.findings), limits=tuple(limits), is_complete=is_complete)
    if not has_text:
        raise _nothing_found(paths, material, parts, events)
    has_cib = cib is not None and bool(cib.source)
    is_recorded = _is_recorded(parts, cib)
    if cib is not None and has_cib:
        parts.pacemaker = _merged(parts.pacemaker, cib.findings, is_same_state=is_recorded)
    incidents, missing = incident_results(events, material.errors, paths, surplus)
    notes = [*archived, *missing, *(remembered_node(name, asked) for name, asked in surplus.items())] if nodes else []
    notes += cib.findings if cib and not has_cib else ()
    conclusions = conclude(errors, summary, parts, incidents, notes)
    findings = conclusions.findings
    is_complete = _shows_state(parts, cib) and not material.has_more_parts
    limits = [*(cib.limits if cib else ()), *_skipped(material, parts, used)]
    if not is_complete:
        limits += _doubts(parts, findings, summary if material.logs and material.errors.is_excerpt else None)
    asks_for_input = not conclusions.shows_cause and not nodes and (bool(findings) or not is_complete)
    if asks_for_input:
        step = collection_step(material, has_cib=cib is not None and cib.is_complete, lacks_logs=bool(missing))
        lacks = "may not show the cause" if findings else "does not show the whole state of the cluster"
        limits.append(f"The input {lacks}. Next step: {step}.")
    title = ", ".join(node.name for node in nodes)
    source = _contents(material, checked, nodes, has_cib=has_cib)
    return FileDiagnosis(title, findings, source, tuple(limits), is_complete, asks_for_input=asks_for_input)


def _doubts(parts: PartResults, findings: Sequence[Finding], log: LogSummary | None) -> Iterator[str]:
    """Yield why the input proves no health. Beside a certain error, only damaged lines are worth a mention."""
    has_error = any(finding.certain and finding.severity is Severity.ERROR for finding in findings)
    if not has_error or any(status.unread for status in parts.statuses):
        yield from parts.doubts
    if log is not None and log.unknown and not findings:
        quote = excerpt(redact(log.unknown[-1]), _MAX_QUOTE)
        yield f'corotui does not know {format_count(log.unknown_count, "line")}, such as "{quote}".'


def _is_recorded(parts: PartResults, cib: FileDiagnosis | None) -> bool:
    """True if the CIB shows the same state as each status."""
    recorded = cib.recorded if cib else None
    return recorded is not None and all(agrees(status.state, recorded) for status in parts.statuses)


def _shows_state(parts: PartResults, cib: FileDiagnosis | None) -> bool:
    """True if the input would have shown a failure. If it has anything about Pacemaker, that must be whole."""
    if parts.statuses:
        return not parts.doubts or _is_recorded(parts, cib)
    if cib is not None:
        return cib.is_complete
    return parts.shows_quorum and not parts.has_unread_status


def _merged(from_status: Sequence[Finding], from_cib: Sequence[Finding], *, is_same_state: bool) -> list[Finding]:
    """Return the findings of both. For the same state, the CIB's reasons stand for the effects that a status shows."""
    if not is_same_state:
        return [*from_status, *from_cib]
    about_resources = any(finding.code.startswith(("resource-", "ticket-")) for finding in from_cib)

    def is_explained(finding: Finding) -> bool:
        reasons = [other for other in from_cib if other.severity.rank <= finding.severity.rank]
        if not finding.code.startswith("resource-") or finding.code == STANDBY_UNFIT:
            return any(other.code == finding.code for other in reasons)
        return bool(reasons) or finding.severity is Severity.INFO or (about_resources and not finding.certain)

    return [*from_cib, *(finding for finding in from_status if not is_explained(finding))]


def _surplus_in_archives(nodes: Sequence[ArchivedNode]) -> dict[str, str]:
    """Return the surplus nodes in the output of crm_mon, each with the node whose output lists it."""
    confs = [node.conf for node in nodes if node.conf is not None]
    found: dict[str, str] = {}
    for node in nodes:
        if node.status is None:
            continue
        for name in surplus_members(node.status.state, confs):
            found.setdefault(name, node.name)
    return found


def _from_archives(nodes: Sequence[ArchivedNode], parts: PartResults) -> tuple[list[Finding], set[str]]:
    """Add the state in support archives to `parts`. Return the other findings, and the messages that they cover."""
    covered = {logged.explanation.message.key for node in nodes for logged in summarize_log(node.log).problems}
    current, ended = split_ended(nodes)
    findings = diagnose_archive(current)
    parts.corosync += [finding for finding in findings if finding.severity is Severity.ERROR]
    return [_as_note(finding) for finding in (*findings, *ended) if finding.severity is not Severity.ERROR], covered


def _as_note(finding: Finding) -> Finding:
    """Of the messages in the log of an archive, only one that keeps corosync from working can be a cause."""
    entry = find_message(finding.code)
    if entry is None or finding.certain:
        return finding
    if {"start", "ring"}.intersection(entry.prevents):
        return about_entry(finding, entry, finding.node or "")
    return replace(finding, is_dormant=True)


async def _cib_diagnosis(
    material: Material, containers: Sequence[_CibInput], reported: Collection[str], *, is_needed: bool
) -> FileDiagnosis | None:
    """Diagnose the best CIB. Unless it `is_needed`, a failure becomes a finding."""
    for container in containers:
        if not isinstance(container, str):
            container[1].seek(0)
    texts: list[_CibInput] = [(name, BufferedReader(BytesIO(data))) for name, data in material.cibs.items()]
    confs = [part.text.encode() for part in material.parts if part.is_whole_conf]
    try:
        file = find_cib([*containers, *texts])
        if file is None:
            return None
        return await _from_cib(replace(file, conf=file.conf or next(iter(confs), None)), reported)
    except CorotuiError as error:
        if is_needed:
            raise
        remedies = (Remedy("check Pacemaker too", manual=error.next_step),) if error.next_step else ()
        what = "The CIB could not be evaluated, so the configuration of the resources was not checked."
        unknown = Finding(
            Severity.WARNING, "pacemaker-unknown", what, why=error.what, remedies=remedies, is_dormant=True
        )
        return FileDiagnosis("", (unknown,), "", is_complete=False)


async def _from_cib(file: CibFile, reported: Collection[str] = ()) -> FileDiagnosis:
    shell = local_shell()
    loaded = await load_cluster(shell, file)
    cluster = await with_planned_actions(shell, loaded)
    title = f"{file.name}: {cluster.state.summary}"
    # A simulated start does not prove that a service works.
    is_down = any(service.state is ServiceState.DOWN for service in loaded.state.services)
    is_recorded = not loaded.is_assumed and (cluster.state is loaded.state or not is_down)
    findings = await diagnose_cib(shell, cluster, reported)
    return FileDiagnosis(title, findings, "the CIB", cluster.limits, is_recorded, loaded.state if is_recorded else None)


def _contents(material: Material, checked: Sequence[TextPart], nodes: Sequence[ArchivedNode], *, has_cib: bool) -> str:
    kinds = {part.kind for part in checked}
    found = {
        format_count(len(material.logs), "log"): material.logs,
        "/etc/hosts": PartKind.HOSTS in kinds,
        "status output": kinds - {PartKind.CONF, PartKind.HOSTS} or any(node.outputs or node.status for node in nodes),
        "corosync.conf": PartKind.CONF in kinds,
        "the CIB": has_cib,
    }
    return format_list([name for name, is_present in found.items() if is_present]) or "the text"


def _skipped(material: Material, parts: PartResults, used: Collection[str]) -> list[str]:
    """Return sentences about the input that did not contribute to the answer."""
    sentences = list(map(gap_text, material.gaps))
    sentences += dict.fromkeys(f"Skipped in {part.source}: {text}." for part, text in parts.skipped.items())
    if len(sentences) > _MAX_SKIPPED:
        sentences[_MAX_SKIPPED:] = [f"Skipped {format_count(len(sentences) - _MAX_SKIPPED, 'more part')}."]
    known = {*used, *material.cibs, *(part.source for part in parts.skipped)}
    if names := [name for name in material.texts if name not in known]:
        sentences.append(f"Skipped {format_list(names, most=_MAX_SKIPPED)}: no log, status, CIB or error was found.")
    return [*sentences, *unread_outputs(material)]


def _nothing_found(paths: Sequence[str], material: Material, parts: PartResults, events: LogFiles) -> FileError:
    reasons = "".join(f"{gap.detail}. " for gap in (*material.gaps, *events.gaps)[:3])
    reasons = next((f"Skipped: {text}. " for text in parts.skipped.values()), reasons)
    advice = " ".join((*unread_outputs(material), f"Next step: {collection_step(material)}"))
    return FileError(", ".join(paths[:5]), f"no log, status output, CIB or corosync.conf was found. {reasons}{advice}")
