"""Reports: a snapshot of a cluster in one file, which the doctor can diagnose without access to the nodes.

A report is a JSON document, or an HTML page that embeds the document. The page runs no scripts and loads no external
resources.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from html import escape
from typing import Any

from corotui.classes import dataclass
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, with_effects_folded
from corotui.cluster.masking import MASK_NOTE
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_count, format_datetime, format_list
from corotui.cluster.text import outgoing_json, outgoing_text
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


_POLICY = "default-src 'none'; style-src 'unsafe-inline'"
_STYLE = """
:root { color-scheme: light dark; }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 70em; margin: 2em auto; padding: 0 1em; }
h1 { font-size: 1.5em; } h2 { font-size: 1.2em; margin-top: 2em; } h3 { font-size: 1em; margin-bottom: 0; }
pre { overflow-x: auto; padding: .6em; border: 1px solid #8886; font-size: 13px; }
table { border-collapse: collapse; } td, th { text-align: left; padding: .2em 1em .2em 0; vertical-align: top; }
summary { cursor: pointer; } .error { color: #c22; } .warning { color: #a60; } .context { color: #888; }
"""
_SHOWN_OUTPUTS = {
    "quorumtool": "corosync-quorumtool -s",
    "cfgtool": "corosync-cfgtool -s",
    "paths": "corosync-cfgtool -n",
}
"""The command outputs that the HTML page displays. The embedded JSON contains all outputs."""
_SEVERITY_LABELS = {Severity.ERROR: "error", Severity.WARNING: "warning", Severity.INFO: "note", Severity.OK: "OK"}


def _clients(bundle: Bundle) -> list[str]:
    """Return the paragraph about the services that a check has, or has not, tested."""
    text = describe_coverage(diagnosed_ring(build_context(bundle.cluster, bundle.nodes, bundle.conf), ()))
    return [_element("p", text)] if text else []


def _new_lines(excerpt: LogExcerpt | None) -> list[str]:
    if excerpt is None:
        return []
    return [_element("h2", describe_heading(excerpt)), _pre("\n".join(describe_in_full(excerpt)))]


def render_page(bundle: Bundle, findings: Sequence[Finding]) -> str:
    """Return the report as an HTML page. `findings` is the diagnosis of the bundle."""
    bundle, findings = _without_values(bundle, findings)
    name = bundle.cluster.name
    made = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(bundle.made_at))
    body = [
        _element("h1", f"Cluster {name}"),
        _element("p", f"{format_count(len(bundle.nodes), 'node')}, {made}, corotui {bundle.made_by}", "context"),
        _element("p", MASK_NOTE, "context"),
        _element("h2", "Findings"),
        *map(_finding, with_effects_folded(findings, None)),
        *([] if findings else [_element("p", "No problems found.")]),
        *_clients(bundle),
        *_new_lines(bundle.new_lines),
        *_incidents(bundle),
        *_review(bundle.review),
        _element("h2", "Membership reported by each node"),
        _table(("node", "corosync", "ring ID", "members", "quorum", "links down"), map(_membership_row, bundle.nodes)),
        _element("h2", "Nodes"),
        *(_node(node, bundle) for node in bundle.nodes),
        _element("h2", "Cluster directory"),
        _directory_conf(bundle),
        *_history(bundle),
    ]
    data = _document(bundle, findings).replace("<", "\\u003c")
    return "\n".join(
        [
            "<!DOCTYPE html>",
            '<html lang="en"><head><meta charset="utf-8">',
            f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">',
            '<meta name="viewport" content="width=device-width">',
            _element("title", f"{name}, {made}"),
            f"<style>{_STYLE}</style></head><body>",
            *body,
            f'<script type="application/json" id="{DATA_ID}">{data}</script>',
            "</body></html>\n",
        ]
    )


def _element(tag: str, text: str, style: str = "") -> str:
    attribute = f' class="{style}"' if style else ""
    return f"<{tag}{attribute}>{_text(text)}</{tag}>"


def _text(text: str) -> str:
    return escape(outgoing_text(text))


def _pre(text: str) -> str:
    return _element("pre", text)


def _collapsible(title: str, *parts: str) -> str:
    return f"<details><summary>{_text(title)}</summary>{''.join(parts)}</details>"


def _bullet_list(items: Iterable[str]) -> str:
    lines = "".join(_element("li", item) for item in items)
    return f"<ul>{lines}</ul>" if lines else ""


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = "".join(f"<tr>{''.join(_element('td', cell) for cell in row)}</tr>" for row in rows)
    return f"<table><tr>{''.join(_element('th', cell) for cell in head)}</tr>{lines}</table>"


def _finding(finding: Finding) -> str:
    evidence = [_evidence_text(item) for item in finding.evidence]
    certainty = "certain" if finding.certain else "likely"
    return "".join(
        (
            _element("h3", finding.what, finding.severity.value),
            _element("p", f"{_SEVERITY_LABELS[finding.severity]}, {certainty}, {finding.code}", "context"),
            _element("p", finding.why) if finding.why else "",
            _element("p", f"To confirm: {finding.basis.test}") if finding.basis.test else "",
            *(_element("p", f"Effect: {text}") for text in finding.effects),
            _bullet_list((*evidence, *(f"Ruled out: {cause}" for cause in finding.ruled_out))),
            *map(_remedy, finding.remedies),
        )
    )


def _evidence_text(evidence: Evidence) -> str:
    origin = ", ".join(filter(None, (evidence.node, evidence.source)))
    return f"{evidence.text} ({origin})" if origin else evidence.text


def _remedy(remedy: Remedy) -> str:
    where = f" on {remedy.node}" if remedy.node and remedy.node not in remedy.title else ""
    consequence = f"{remedy.full_consequence.removesuffix('.')}." if remedy.full_consequence else ""
    label = "Decision" if remedy.is_decision else "Fix"
    text = " ".join(filter(None, (f"{label}: {remedy.title}{where}.", consequence, remedy.manual)))
    return _element("p", text) + (_pre("\n".join(remedy.shown_commands)) if remedy.shown_commands else "")


def _incidents(bundle: Bundle) -> Iterable[str]:
    if bundle.incidents:
        yield _element("h2", "Recent incidents")
        yield _element("p", f"The times in this section are in the time zone {time.strftime('%Z')}.", "context")
    for incident in reversed(bundle.incidents):
        rows = [(label, " ".join(sentence.text for sentence in sentences)) for label, sentences in summary(incident)]
        yield _collapsible(f"{format_datetime(incident.start)}  {headline(incident)}", _table((), rows))


def _review(review: Review | None) -> Iterable[str]:
    if review is None:
        return
    yield _element("h2", "Resilience review")
    outcomes = list(map(outcome_cells, review.outcomes))
    for headings, table in ((HEADINGS, outcomes), (TEST_HEADINGS, last_test_cells(review.outcomes))):
        rows = [
            ["; ".join(f"✗ {phrase.text}" if phrase.is_bad else phrase.text for phrase in cell) for cell in cells]
            for cells in table
        ]
        yield _table(headings, rows) if rows else ""
    yield from map(_finding, review.findings)
    if review.acknowledged:
        yield _collapsible("Acknowledged findings", *map(_finding, review.acknowledged))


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


def _node(node: NodeEvidence, bundle: Bundle) -> str:
    if not node.reachable:
        return _element("h3", node.name) + _element("p", f"The node was unreachable: {node.error}", "error")
    log = summarize_log((*node.journal, *node.log))
    explanations = (f"{entry.explanation.title}: {entry.explanation.message.means}" for entry in log.problems)
    return "".join(
        (
            _element("h3", node.name),
            _table((), _properties(node)),
            _bullet_list(explanations),
            _conf(node, bundle),
            _collapsible("journal", _pre("\n".join(node.journal))) if node.journal else "",
            _collapsible("log file", _pre("\n".join(node.log))) if node.log else "",
            *_command_outputs(node),
        )
    )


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


def _conf(node: NodeEvidence, bundle: Bundle) -> str:
    if node.conf is None:
        return _element("p", "The node has no corosync.conf.")
    if node.conf == bundle.conf:
        return _element("p", "corosync.conf is identical to the file in the cluster directory.")
    return _collapsible("corosync.conf (differs from the file in the cluster directory)", _pre(_conf_text(node.conf)))


def _directory_conf(bundle: Bundle) -> str:
    if not bundle.conf:
        return _element("p", "The cluster directory has no corosync.conf.")
    return _collapsible("corosync.conf", _pre(_conf_text(bundle.conf)))


def _conf_text(conf: bytes) -> str:
    return conf.decode("utf-8", "replace")


def _command_outputs(node: NodeEvidence) -> Iterable[str]:
    sections = node.report.sections if node.report is not None else {}
    for name, command in _SHOWN_OUTPUTS.items():
        if name in sections and sections[name].text.strip():
            yield _collapsible(command, _pre(sections[name].text))


def _history(bundle: Bundle) -> Iterable[str]:
    for change in bundle.history:
        when = time.strftime("%Y-%m-%d %H:%M", time.gmtime(change.at))
        yield _element("p", f"{when}  {change.what}") + _bullet_list(change.details)
