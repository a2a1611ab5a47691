"""Reads whatever the operator has for `diagnose`: logs, status output, a CIB, archives or a corotui report."""

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from io import BufferedReader, BytesIO
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_count, format_datetime
from corotui.diagnosis.doctor.diagnose import diagnose
from corotui.diagnosis.doctor.guidance import Guidance, InputLimits
from corotui.diagnosis.doctor.log_focus import is_solved
from corotui.diagnosis.doctor.report import read_document
from corotui.diagnosis.doctor.saved.archives import ArchivedNode, NoCorosyncData, read_archive
from corotui.diagnosis.doctor.saved.case import SavedCase
from corotui.diagnosis.doctor.saved.cib import evaluate_cib
from corotui.diagnosis.log_context.result import LogExcerpt
from corotui.errors import CorotuiError, FileError
from corotui.logs.files.log_files import LogFiles, LogInput
from corotui.logs.files.material import Material
from corotui.logs.files.reports import MAX_BYTES
from corotui.logs.files.unpack import is_archive
from corotui.stack.pacemaker.files import find_cib, open_input
from corotui.stack.pacemaker.offline import local_shell
lazy from corotui.diagnosis.log_context.saved import new_lines_in_files

_HEAD = 4096
_CibInput = str | tuple[str, BufferedReader]


@dataclass(frozen=True, slots=True)
class FileDiagnosis:
    """The findings from files, and what they are based on."""

    findings: tuple[Finding, ...]
    guidance: Guidance
    limits: InputLimits
    new_lines: LogExcerpt | None = None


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
        # The report itself is one gap. Anything else shows that the directory or archive has more than the report.
        is_alone = len(paths) == 1 and not nodes and not material.texts and len(material.gaps) == 1
        if material.report is not None and is_alone:
            return _from_report(*material.report)
        case = await _with_cib(SavedCase(paths, material, events, nodes), containers)
        assessment = diagnose(case)
    assert assessment.limits is not None
    new_lines = None
    if assessment.incidents and not material.errors.is_excerpt and not any(map(is_solved, assessment.findings[:1])):
        new_lines = new_lines_in_files(paths, assessment.incidents[0], assessment.incidents)
    return FileDiagnosis(assessment.findings, assessment.guidance, assessment.limits, new_lines)


def _opened(path: str, stack: ExitStack) -> BufferedReader | None:
    """Return None for a directory."""
    return None if Path(path).is_dir() else stack.enter_context(open_input(path))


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


def _from_report(name: str, data: bytes) -> FileDiagnosis:
    bundle = read_document(data, name)
    title = f"{bundle.cluster.name}, {format_count(len(bundle.nodes), 'node')}, as of {format_datetime(bundle.made_at)}"
    assessment = bundle.diagnose()
    return FileDiagnosis(assessment.findings, assessment.guidance, InputLimits(title, "the report"), bundle.new_lines)


async def _with_cib(case: SavedCase, containers: Sequence[_CibInput]) -> SavedCase:
    """Return the case with the best CIB of the input, or with the reason why it could not be evaluated."""
    material = case.material
    for container in containers:
        if not isinstance(container, str):
            container[1].seek(0)
    texts: list[_CibInput] = [(name, BufferedReader(BytesIO(data))) for name, data in material.cibs.items()]
    confs = [part.text.encode() for part in material.parts if part.is_whole_conf]
    try:
        file = find_cib([*containers, *texts])
        if file is None:
            return case
        file = replace(file, conf=file.conf or next(iter(confs), None))
        return replace(case, cib=await evaluate_cib(local_shell(), file))
    except CorotuiError as error:
        return replace(case, cib_error=error)
