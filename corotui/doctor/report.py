"""A report: what a cluster was like at one time, in one file that the doctor can judge without a node in reach.

It is a JSON document, or an HTML page that holds this document and opens anywhere: it runs and loads nothing.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from html import escape
from typing import Any

from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_count, format_list
from corotui.cluster.text import outgoing_json, outgoing_text
from corotui.doctor.context import build_context
from corotui.doctor.diagnose import diagnose
from corotui.doctor.evidence import NodeEvidence
from corotui.errors import FileError
from corotui.facts.model import PortUse
from corotui.messages.explain import summarise_log
from corotui.ring.history.legacy import with_error_reason
from corotui.ring.node_report import parse_report
from corotui.ssh.remote_script import OutputSection


@dataclass(frozen=True, slots=True)
class PastChange:
    """A change that was made from the cluster directory, or that the ring went through."""

    at: float
    """When it began, Unix seconds."""
    what: str
    """What it was, and how it ended where that took time."""
    details: tuple[str, ...] = ()
    """What it changed in corosync.conf, or where it failed."""


@dataclass(frozen=True, slots=True)
class Bundle:
    """A cluster at one time."""

    cluster: Cluster
    """Its name, its nodes, and how corosync gets onto them."""
    nodes: tuple[NodeEvidence, ...]
    """The evidence of each node."""
    conf: bytes | None = None
    """corosync.conf of the cluster directory, None where it has none."""
    made_at: float = 0.0
    """When the nodes were asked, Unix seconds."""
    made_by: str = ""
    """Version of the corotui that asked them."""
    history: tuple[PastChange, ...] = ()
    """Earlier changes, newest first."""

    def diagnose(self) -> tuple[Finding, ...]:
        """What was wrong with the ring and why, as this corotui judges it."""
        return diagnose(build_context(self.cluster, self.nodes, self.conf))


FORMAT = 1
"""The number of the format. It is raised if an older corotui could not read the report any more."""
DATA_ID = "corotui-report"
"""The id of the element of a page that holds the JSON."""
MAX_BYTES = 256 << 20
"""The largest report that is read. One of 384 nodes has less than half of it."""
_LEGACY_LOOKALIKE = re.compile(r"process ([0-9]{1,10}) \(named corosync, not its daemon\)")
"""How older reports store the PID in `PortUse.process`. This is a stored format: do not reword it."""
_DATA = re.compile(rb'<script type="application/json" id="corotui-report">(.*?)</script>', re.DOTALL)


def write_document(bundle: Bundle, findings: tuple[Finding, ...]) -> str:
    """The report as one line of JSON, without secrets. `findings`: what the doctor said of this evidence."""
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
            "nodes": [_write_node(node) for node in bundle.nodes],
        }
    )


def read_document(data: bytes, path: str) -> Bundle:
    """The report that a file holds. `path` names the file in errors.

    Raises FileError if the file is no report, or if a newer corotui wrote it.
    """
    if len(data) > MAX_BYTES:
        raise FileError(path, f"it is larger than {MAX_BYTES >> 20} MiB, which no report is")
    page = _DATA.search(data)
    try:
        document = json.loads(page[1] if page else data)
        if not isinstance(document, dict) or "corotui_report" not in document:
            raise FileError(path, "it is no report of corotui")
        if document["corotui_report"] != FORMAT:
            raise FileError(path, "a newer corotui wrote this report; read it with that one")
        return _read_bundle(document)
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise FileError(path, f"it is no report of corotui: {type(error).__name__}") from error


def _read_bundle(document: Mapping[str, Any]) -> Bundle:
    conf = document["conf"]
    return replace(
        decode(Bundle, {**document, "nodes": [], "conf": None}),
        nodes=tuple(_read_node(node) for node in document["nodes"]),
        conf=None if conf is None else conf.encode("latin-1", "replace"),
    )


def _write_node(node: NodeEvidence) -> dict[str, Any]:
    """The evidence of a node as JSON. The output of corosync's tools is kept as printed, and parsed when read."""
    report = node.report
    answers = None if report is None else {"taken_at": report.taken_at, "sections": encode(report.sections)}
    document = encode(replace(node, report=None))
    assert isinstance(document, dict)
    return {**document, "report": answers}


def _read_node(document: Mapping[str, Any]) -> NodeEvidence:
    known = {name: value for name, value in document.items() if name != "facts" or value is not None}
    node = decode(NodeEvidence, {**known, "report": None})
    node = replace(node, facts=replace(node.facts, ports=tuple(map(_upgrade_port_use, node.facts.ports))))
    node = replace(node, view=with_error_reason(node.view))
    if (answers := document["report"]) is None:
        return node
    sections = {name: decode(OutputSection, section) for name, section in answers["sections"].items()}
    return replace(node, report=parse_report(node.name, sections, float(answers["taken_at"])))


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
_ANSWERS = {"quorumtool": "corosync-quorumtool -s", "cfgtool": "corosync-cfgtool -s", "paths": "corosync-cfgtool -n"}
"""The answers of corosync's tools that the page shows. The JSON in it has all of them."""
_WORDS = {Severity.ERROR: "broken", Severity.WARNING: "less urgent", Severity.INFO: "note", Severity.OK: "well"}


def render_page(bundle: Bundle, findings: Sequence[Finding]) -> str:
    """The whole HTML page. `findings`: what the doctor said of this evidence."""
    name = bundle.cluster.name
    made = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(bundle.made_at))
    body = [
        _element("h1", f"Cluster {name}"),
        _element("p", f"{format_count(len(bundle.nodes), 'node')}, {made}, corotui {bundle.made_by}", "context"),
        _element("h2", "What the doctor found"),
        *(_finding(finding) for finding in findings),
        *([] if findings else [_element("p", "Nothing is wrong.")]),
        _element("h2", "The ring, as each node sees it"),
        _table(("node", "corosync", "ring", "members", "quorum", "links down"), map(_view, bundle.nodes)),
        _element("h2", "Nodes"),
        *(_node(node, bundle) for node in bundle.nodes),
        _element("h2", "The cluster directory"),
        _folded("corosync.conf", _pre(_conf_text(bundle.conf))) if bundle.conf else _element("p", "No corosync.conf."),
        *_history(bundle),
    ]
    data = write_document(bundle, tuple(findings)).replace("<", "\\u003c")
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


def _folded(title: str, *parts: str) -> str:
    return f"<details><summary>{_text(title)}</summary>{''.join(parts)}</details>"


def _listed(items: Iterable[str]) -> str:
    lines = "".join(_element("li", item) for item in items)
    return f"<ul>{lines}</ul>" if lines else ""


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = "".join(f"<tr>{''.join(_element('td', cell) for cell in row)}</tr>" for row in rows)
    return f"<table><tr>{''.join(_element('th', cell) for cell in head)}</tr>{lines}</table>"


def _finding(finding: Finding) -> str:
    sources = (
        f"{item.text} ({', '.join(filter(None, (item.node, item.source)))})".removesuffix(" ()")
        for item in finding.evidence
    )
    certainty = "certain" if finding.certain else "likely"
    return "".join(
        (
            _element("h3", finding.what, finding.severity.value),
            _element("p", f"{_WORDS[finding.severity]}, {certainty}, {finding.code}", "context"),
            _element("p", finding.why) if finding.why else "",
            _listed((*sources, *(f"not: {cause}" for cause in finding.ruled_out))),
            *map(_remedy, finding.remedies),
        )
    )


def _remedy(remedy: Remedy) -> str:
    where = f" on {remedy.node}" if remedy.node and remedy.node not in remedy.title else ""
    text = " ".join(filter(None, (f"Fix: {remedy.title}{where}.", remedy.manual)))
    return _element("p", text) + (_pre("\n".join(remedy.commands)) if remedy.commands else "")


def _view(node: NodeEvidence) -> tuple[str, ...]:
    view = node.view
    if not view.running:
        return (node.name, view.corosync_version, node.error or view.error, "", "", "")
    down = [f"{link.link} to {link.peer}" for link in view.links if not link.connected]
    return (
        node.name,
        view.corosync_version,
        "does not answer" if view.hung else view.ring_id,
        format_list(view.members, most=16),
        "yes" if view.quorate else "no",
        format_list(down, most=16) or "none",
    )


def _node(node: NodeEvidence, bundle: Bundle) -> str:
    if not node.reachable:
        return _element("h3", node.name) + _element("p", f"It could not be reached: {node.error}", "error")
    log = summarise_log((*node.journal, *node.log))
    told = (f"{each.explanation.title}: {each.explanation.message.means}" for each in log.trouble)
    return "".join(
        (
            _element("h3", node.name),
            _table((), _properties(node)),
            _listed(told),
            _conf(node, bundle),
            _folded("journal", _pre("\n".join(node.journal))) if node.journal else "",
            _folded("log file", _pre("\n".join(node.log))) if node.log else "",
            *_answers(node),
        )
    )


def _properties(node: NodeEvidence) -> Iterable[tuple[str, str]]:
    unit, facts = node.unit, node.facts
    if facts.taken_at:
        yield "system", f"{facts.os.name}, kernel {facts.os.kernel}"
        yield "addresses", format_list([str(address.ip) for _, address in facts.routable_addresses()], most=16)
    if unit.load:
        ended = f", last exit code {unit.exit_code}" if unit.exit_code else ""
        yield "service", f"{unit.active} ({unit.result}){ended}"
    for text in (*node.hung, *node.left_out):
        yield "missing", text


def _conf(node: NodeEvidence, bundle: Bundle) -> str:
    if node.conf is None:
        return _element("p", "It has no corosync.conf.")
    if node.conf == bundle.conf:
        return _element("p", "corosync.conf is that of the cluster directory.")
    return _folded("corosync.conf, not the same as that of the cluster directory", _pre(_conf_text(node.conf)))


def _conf_text(conf: bytes) -> str:
    return conf.decode("utf-8", "replace")


def _answers(node: NodeEvidence) -> Iterable[str]:
    sections = node.report.sections if node.report is not None else {}
    for name, command in _ANSWERS.items():
        if name in sections and sections[name].text.strip():
            yield _folded(command, _pre(sections[name].text))


def _history(bundle: Bundle) -> Iterable[str]:
    for change in bundle.history:
        when = time.strftime("%Y-%m-%d %H:%M", time.gmtime(change.at))
        yield _element("p", f"{when}  {change.what}") + _listed(change.details)
