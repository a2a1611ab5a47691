"""Reports: a snapshot of a cluster in one file, which the doctor can diagnose without access to the nodes.

A report is a JSON document, or an HTML page that embeds the document. The page runs no scripts and loads no external
resources.
"""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, with_effects_folded
from corotui.cluster.masking import MASK_NOTE
from corotui.cluster.model import Cluster
from corotui.cluster.page import (
    ReportBlock,
    ReportDetails,
    ReportFigure,
    ReportFile,
    ReportHeading,
    ReportList,
    ReportLog,
    ReportParagraph,
    ReportTable,
    Tone,
    html_page,
)
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.text import outgoing_json
from corotui.diagnosis.doctor.advise.diagnosed_ring import diagnosed_ring
from corotui.diagnosis.doctor.case import Case
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.diagnose import Assessment, diagnose
from corotui.diagnosis.incidents.model import Incident, LoggedChange
from corotui.diagnosis.incidents.text.incident import headline, summary
from corotui.diagnosis.log_context.result import LogExcerpt, read_excerpt
from corotui.diagnosis.log_context.text import describe_heading, describe_in_full
from corotui.diagnosis.review.model import Review
from corotui.diagnosis.review.text import HEADINGS, TEST_HEADINGS, last_test_cells, outcome_cells
from corotui.errors import FileError
from corotui.logs.errors.summary import summarize_log
from corotui.logs.files.reports import MAX_BYTES, load_report
from corotui.logs.masking import LogMask
from corotui.monitor.history.legacy import with_error_reason
from corotui.monitor.node_report import parse_report
from corotui.monitor.services.coverage import describe_coverage
from corotui.past.statements import DowntimeEnding
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection
from corotui.stack.facts.model import PortUse


@dataclass(frozen=True, slots=True)
class PastChange:
    """A change made with corotui, or an event from the cluster's history."""

    at: float
    """Unix time at which the change started."""
    what: str
    """A description of the change, including its result if it was a rollout."""
    details: tuple[str, ...] = ()
    """The changes to corosync.conf, or the steps that failed."""


@dataclass(frozen=True, slots=True)
class Bundle:
    """The contents of a report: the state of a cluster at one point in time."""

    cluster: Cluster
    """The cluster's name, nodes and installation settings."""
    nodes: tuple[NodeEvidence, ...]
    """The evidence from each node."""
    conf: bytes | None = None
    """The cluster directory's corosync.conf, or None if it does not exist."""
    made_at: float = 0.0
    """Unix time at which the evidence was collected."""
    made_by: str = ""
    """The corotui version that collected the evidence."""
    history: tuple[PastChange, ...] = ()
    """The cluster's past changes and events, newest first."""
    incidents: tuple[Incident, ...] = ()
    """The recent incidents in the nodes' logs, oldest first."""
    changes: tuple[LoggedChange, ...] = ()
    """The latest changes on the nodes, oldest first."""
    review: Review | None = None
    """The resilience review, or None if it failed. A report stores it for people, and corotui does not read it back."""
    new_lines: LogExcerpt | None = None
    """The new log lines that the report shows."""

    def diagnose(self) -> Assessment:
        """Check the stored evidence with the checks of the current corotui version."""
        context = build_context(self.cluster, self.nodes, self.conf)
        return diagnose(Case(context, self.made_at, incidents=self.incidents, changes=self.changes))


FORMAT = 1
"""The report format version. Increase it when older corotui versions can no longer read new reports."""
DATA_ID = "corotui-report"
"""The ID of the HTML element that contains the JSON document."""
_LEGACY_LOOKALIKE = regex(r"process ([0-9]{1,10}) \(named corosync, not its daemon\)")
"""Matches the text in which older reports store a PID in `PortUse.process`. Do not reword this stored format."""


def write_document(bundle: Bundle, findings: Sequence[Finding]) -> str:
    """Return the report as one line of JSON, without secrets and values. `findings` is the diagnosis of the bundle."""
    return _document(*_without_values(bundle, findings))


def _without_values(bundle: Bundle, findings: Sequence[Finding]) -> tuple[Bundle, Sequence[Finding]]:
    """Return the contents of a report without the values in other programs' text."""
    mask = LogMask(bundle)
    mask.trust(bundle.review)  # it follows from the configuration, and quotes no program
    masked = mask.apply(bundle)
    # A finding mixes corotui's words with quotes. A sentence that also follows from the masked evidence has no value.
    mask.trust(masked.diagnose().findings)
    return masked, mask.apply(findings)


def _document(bundle: Bundle, findings: Sequence[Finding]) -> str:
    cluster = bundle.cluster
    return outgoing_json(
        {
            "corotui_report": FORMAT,
            "made_at": bundle.made_at,
            "made_by": bundle.made_by,
            "cluster": {
                "name": cluster.name,
                "nodes": [{"name": node.name, "host": node.host} for node in cluster.nodes],
                "install": {"method": cluster.install.method.value, "version": cluster.install.version},
            },
            "findings": [finding.to_json() for finding in findings],
            "conf": None if bundle.conf is None else bundle.conf.decode("latin-1"),
            "history": encode(bundle.history),
            "incidents": encode(bundle.incidents),
            "changes": encode(bundle.changes),
            "review": None if bundle.review is None else bundle.review.to_json(),
            "new_lines": None if bundle.new_lines is None else bundle.new_lines.to_json(),
            "nodes": [_write_node(node) for node in bundle.nodes],
        }
    )


def read_document(data: bytes, path: str) -> Bundle:
    """Parse a JSON or HTML report. `path` is used in error messages.

    Raises FileError if the data is not a report or was written in a newer format.
    """
    if len(data) > MAX_BYTES:
        raise FileError(path, f"the file exceeds the {MAX_BYTES >> 20} MiB limit for reports")
    try:
        document = load_report(data)
        if not isinstance(document, dict) or "corotui_report" not in document:
            raise FileError(path, "the file is not a corotui report")
        if document["corotui_report"] != FORMAT:
            raise FileError(path, "the report was written by a newer version of corotui; upgrade corotui to read it")
        return _read_bundle(document)
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise FileError(path, "the file is not a valid corotui report; it may be incomplete or edited") from error


def _read_bundle(document: Mapping[str, Any]) -> Bundle:
    conf = document["conf"]
    incidents = [_upgrade_incident(incident) for incident in document.get("incidents", ())]
    plain = {**document, "nodes": [], "conf": None, "review": None, "new_lines": None, "incidents": incidents}
    new_lines = document.get("new_lines")
    return replace(
        decode(Bundle, plain),
        new_lines=None if new_lines is None else read_excerpt(new_lines),
        nodes=tuple(_read_node(node) for node in document["nodes"]),
        conf=None if conf is None else conf.encode("latin-1", "replace"),
    )


def _upgrade_incident(incident: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return an incident in today's form.

    Reports of 0.1.0 do not link each statement to its lines. These statements rest on the incident's whole timeline.
    """
    if "silences" in incident["trigger"]:
        return incident
    events = [entry["event"] for entry in incident["timeline"]]
    silences = [{"node": node, "start": incident["start"], "end": incident["end"]} for node in incident["nodes"]]

    def upgrade(statement: Mapping[str, Any]) -> dict[str, Any]:
        return {**statement, "evidence": statement.get("evidence") or events, "silences": silences}

    upgraded = {**incident, "trigger": upgrade(incident["trigger"])}
    for key in ("fencings", "downtimes", "promotions", "prevention"):
        upgraded[key] = [upgrade(statement) for statement in incident[key]]
    for downtime in upgraded["downtimes"]:
        if downtime["end"] is None:
            downtime["ending"] = DowntimeEnding.UNKNOWN
    return upgraded


def _write_node(node: NodeEvidence) -> dict[str, Any]:
    """Return a node's evidence as JSON. The output of corosync's tools is stored raw and is parsed on loading."""
    report = node.report
    raw_report = None if report is None else {"taken_at": report.taken_at, "sections": encode(report.sections)}
    document = encode(replace(node, report=None))
    assert isinstance(document, dict)
    return {**document, "report": raw_report}


def _read_node(document: Mapping[str, Any]) -> NodeEvidence:
    fields = {name: value for name, value in document.items() if name != "facts" or value is not None}
    node = decode(NodeEvidence, {**fields, **_upgrade_pacemaker(document), "report": None})
    node = replace(node, facts=replace(node.facts, ports=tuple(map(_upgrade_port_use, node.facts.ports))))
    node = replace(node, view=with_error_reason(node.view))
    if pauses := document.get("pauses"):
        # Older reports list the scheduling pauses beside the view, newest first.
        last_pause = (int(pauses[0]["at"]), float(pauses[0]["delay_ms"]) / 1000)
        node = replace(node, view=replace(node.view, last_pause=last_pause))
    if (raw_report := document["report"]) is None:
        return node
    sections = {name: decode(OutputSection, section) for name, section in raw_report["sections"].items()}
    return replace(node, report=parse_report(node.name, sections, float(raw_report["taken_at"])))


def _upgrade_pacemaker(node: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields about Pacemaker that older reports store in another form."""
    upgraded = {}
    if (cib := node.get("scheduler_input")) and "fencing" in cib:
        upgraded["scheduler_input"] = {**cib["fencing"], **cib}
    if (output := node.get("scheduler_output")) and "fence_devices" in output:
        upgraded["scheduler_output"] = {**output, "device_reports": {node["name"]: output["fence_devices"]}}
    return upgraded


def _upgrade_port_use(use: PortUse) -> PortUse:
    """Fill in `lookalike_pid` for a report that was written before the field existed."""
    match = _LEGACY_LOOKALIKE.fullmatch(use.process)
    return replace(use, lookalike_pid=int(match[1])) if match else use


_SHOWN_OUTPUTS = {
    "quorumtool": "corosync-quorumtool -s",
    "cfgtool": "corosync-cfgtool -s",
    "paths": "corosync-cfgtool -n",
}
"""The command outputs that the HTML page displays. The embedded JSON contains all outputs."""
_TONES = {Severity.ERROR: Tone.BAD, Severity.WARNING: Tone.WARNING}
_SEVERITY_LABELS = {Severity.ERROR: "error", Severity.WARNING: "warning", Severity.INFO: "note", Severity.OK: "OK"}


def render_page(bundle: Bundle, findings: Sequence[Finding]) -> str:
    """Return the report as an HTML page. `findings` is the diagnosis of the bundle."""
    bundle, findings = _without_values(bundle, findings)
    made = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(bundle.made_at))
    origin = f"{format_count(len(bundle.nodes), 'node')}, {made}, corotui {bundle.made_by}"
    data = _document(bundle, findings).replace("<", "\\u003c")
    blocks = [
        ReportParagraph(origin, Tone.CONTEXT),
        ReportParagraph(MASK_NOTE, Tone.CONTEXT),
        *_diagnosis(bundle, findings),
        *_incidents(bundle),
        *_review(bundle.review),
        *_nodes(bundle),
        *_directory(bundle),
        ReportFigure(f'<script type="application/json" id="{DATA_ID}">{data}</script>', ()),
    ]
    return html_page(f"Cluster {bundle.cluster.name}", blocks, title=f"{bundle.cluster.name}, {made}")


def _diagnosis(bundle: Bundle, findings: Sequence[Finding]) -> Iterator[ReportBlock]:
    yield ReportHeading("Findings")
    yield from _findings(with_effects_folded(findings, None))
    if not findings:
        yield ReportParagraph("No problems found.")
    ring = diagnosed_ring(build_context(bundle.cluster, bundle.nodes, bundle.conf), ())
    if coverage := describe_coverage(ring):
        yield ReportParagraph(coverage)
    if bundle.new_lines is not None:
        yield ReportHeading(describe_heading(bundle.new_lines))
        yield ReportLog(describe_in_full(bundle.new_lines))


def _findings(findings: Iterable[Finding]) -> Iterator[ReportBlock]:
    for finding in findings:
        certainty = "certain" if finding.certain else "likely"
        yield ReportHeading(finding.what, 3, _TONES.get(finding.severity, Tone.PLAIN))
        yield ReportParagraph(f"{_SEVERITY_LABELS[finding.severity]}, {certainty}, {finding.code}", Tone.CONTEXT)
        if finding.why:
            yield ReportParagraph(finding.why)
        if finding.basis.test:
            yield ReportParagraph(f"To confirm: {finding.basis.test}")
        for text in finding.effects:
            yield ReportParagraph(f"Effect: {text}")
        ruled_out = [f"Ruled out: {cause}" for cause in finding.ruled_out]
        yield ReportList([*map(_evidence_text, finding.evidence), *ruled_out])
        for remedy in finding.remedies:
            yield from _remedy(remedy)


def _evidence_text(evidence: Evidence) -> str:
    origin = ", ".join(filter(None, (evidence.node, evidence.source)))
    return f"{evidence.text} ({origin})" if origin else evidence.text


def _remedy(remedy: Remedy) -> Iterator[ReportBlock]:
    where = f" on {remedy.node}" if remedy.node and remedy.node not in remedy.title else ""
    consequence = f"{remedy.full_consequence.removesuffix('.')}." if remedy.full_consequence else ""
    label = "Decision" if remedy.is_decision else "Fix"
    yield ReportParagraph(" ".join(filter(None, (f"{label}: {remedy.title}{where}.", consequence, remedy.manual))))
    if remedy.shown_commands:
        yield ReportFile("\n".join(remedy.shown_commands))


def _incidents(bundle: Bundle) -> Iterator[ReportBlock]:
    if bundle.incidents:
        yield ReportHeading("Recent incidents")
        yield ReportParagraph(f"The times in this section are in the time zone {time.strftime('%Z')}.", Tone.CONTEXT)
    for incident in reversed(bundle.incidents):
        rows = [(label, " ".join(sentence.text for sentence in sentences)) for label, sentences in summary(incident)]
        yield ReportDetails(f"{format_datetime(incident.start)}  {headline(incident)}", [ReportTable((), rows)])


def _review(review: Review | None) -> Iterator[ReportBlock]:
    if review is None:
        return
    yield ReportHeading("Resilience review")
    outcomes = list(map(outcome_cells, review.outcomes))
    for headings, table in ((HEADINGS, outcomes), (TEST_HEADINGS, last_test_cells(review.outcomes))):
        rows = [
            ["; ".join(f"✗ {phrase.text}" if phrase.is_bad else phrase.text for phrase in cell) for cell in cells]
            for cells in table
        ]
        if rows:
            yield ReportTable(headings, rows)
    yield from _findings(review.findings)
    if review.acknowledged:
        yield ReportDetails("Acknowledged findings", list(_findings(review.acknowledged)))


def _nodes(bundle: Bundle) -> Iterator[ReportBlock]:
    yield ReportHeading("Membership reported by each node")
    head = ("node", "corosync", "ring ID", "members", "quorum", "links down")
    yield ReportTable(head, list(map(_membership_row, bundle.nodes)))
    yield ReportHeading("Nodes")
    for node in bundle.nodes:
        yield ReportHeading(node.name, 3)
        if node.reachable:
            yield from _node(node, bundle)
        else:
            yield ReportParagraph(f"The node was unreachable: {node.error}", Tone.BAD)


def _membership_row(node: NodeEvidence) -> tuple[str, ...]:
    view = node.view
    if not view.running:
        return (node.name, view.corosync_version, node.error or view.error, "", "", "")
    down = [f"{link.link} to {link.peer}" for link in view.links if not link.connected]
    return (
        node.name,
        view.corosync_version,
        "not responding" if view.hung else view.ring_id,
        format_list(view.members, most=16),
        "yes" if view.quorate else "no",
        format_list(down, most=16) or "none",
    )


def _node(node: NodeEvidence, bundle: Bundle) -> Iterator[ReportBlock]:
    yield ReportTable((), list(_properties(node)))
    log = summarize_log((*node.journal, *node.log))
    yield ReportList([f"{entry.explanation.title}: {entry.explanation.message.means}" for entry in log.problems])
    if node.conf is None:
        yield ReportParagraph("The node has no corosync.conf.")
    elif node.conf == bundle.conf:
        yield ReportParagraph("corosync.conf is identical to the file in the cluster directory.")
    else:
        yield _folded("corosync.conf (differs from the file in the cluster directory)", _conf_text(node.conf))
    if node.journal:
        yield _folded("journal", "\n".join(node.journal))
    if node.log:
        yield _folded("log file", "\n".join(node.log))
    sections = node.report.sections if node.report is not None else {}
    for name, command in _SHOWN_OUTPUTS.items():
        if name in sections and sections[name].text.strip():
            yield _folded(command, sections[name].text)


def _properties(node: NodeEvidence) -> Iterable[tuple[str, str]]:
    unit = node.unit
    facts = node.facts
    if facts.taken_at:
        yield "system", f"{facts.os.name}, kernel {facts.os.kernel}"
        yield "addresses", format_list([str(address.ip) for _, address in facts.routable_addresses()], most=16)
    if unit.load:
        ended = f", last exit code {unit.exit_code}" if unit.exit_code else ""
        yield "service", f"{unit.active} ({unit.result}){ended}"
    for text in (*node.hung, *node.left_out):
        yield "missing data", text


def _directory(bundle: Bundle) -> Iterator[ReportBlock]:
    yield ReportHeading("Cluster directory")
    if bundle.conf:
        yield _folded("corosync.conf", _conf_text(bundle.conf))
    else:
        yield ReportParagraph("The cluster directory has no corosync.conf.")
    for change in bundle.history:
        when = time.strftime("%Y-%m-%d %H:%M", time.gmtime(change.at))
        yield ReportParagraph(f"{when}  {change.what}")
        yield ReportList(change.details)


def _folded(title: str, text: str) -> ReportBlock:
    return ReportDetails(title, [ReportFile(text)])


def _conf_text(conf: bytes) -> str:
    return conf.decode("utf-8", "replace")
