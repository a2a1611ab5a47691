"""Check a pasted corosync.conf, or a fragment of one, together with the pasted facts about its nodes. No I/O."""

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from corotui.cluster.basis import inferred
from corotui.cluster.conf_findings import as_finding
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import bounded_conf
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.conf.check import check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document, conf_nodes, parse
from corotui.conf.lint.context import Environment
from corotui.conf.version import Version
from corotui.diagnosis.doctor.saved.node_facts import SavedFacts
from corotui.diagnosis.doctor.saved.subjects import NEED_COROSYNC, on_host
from corotui.logs.pasted.parts import TextPart, is_elided

_RELEASES: tuple[Version, ...] = (DEFAULT_RELEASE, Version(2, 4, 5), Version(1, 4, 7))
_SELF_CONTAINED = (
    *("number", "choice", "out-of-range", "empty-value", "trailing-comment", "crypto-transport"),
    *("nodeid-twice", "nodeid-range", "nodeid-zero", "name-twice", "node-address", "address-twice", "address-octal"),
    *("address-short", "address-loopback", "address-elsewhere", "links-swapped", "two-node-device"),
)
"""The diagnostics that no further line of the file could refute."""


def conf_findings(part: TextPart, facts: SavedFacts) -> list[Finding]:
    """Return the errors and the warnings. A fragment gets only the checks that need no other line."""
    text = part.text if part.is_whole_conf else _completed(part.lines)
    document = parse(bounded_conf(text.encode())[0])
    environment = facts.environment(document)
    if part.is_whole_conf:
        diagnostics = _for_best_release(document, environment)
    else:
        codes = _provable_codes(part.lines)
        diagnostics = [item for item in check(document, environment=environment) if item.code in codes]
    errors = [item for item in diagnostics if item.severity is Severity.ERROR]
    warnings = [item for item in diagnostics if item.severity is Severity.WARNING]
    findings = [_finding(item, part, document, environment) for item in (*errors, *warnings)]
    return [*facts.interface_findings(document), *findings]


def _for_best_release(document: Document, environment: Environment) -> Sequence[Diagnostic]:
    """The release is unknown, so the file is checked for the one that it fits best."""
    releases = _RELEASES[:2] if "nodelist" in document.text else _RELEASES
    if re.search(r"knet|linknumber|link_mode", document.text):
        releases = _RELEASES[:1]
    return min((check(document, release=release, environment=environment) for release in releases), key=_misfit)


def _misfit(diagnostics: Sequence[Diagnostic]) -> tuple[bool, int]:
    errors = [item.code for item in diagnostics if item.severity is Severity.ERROR]
    return "older-release" in errors, len(errors)


def _provable_codes(lines: Sequence[str]) -> list[str]:
    codes = list(_SELF_CONTAINED)
    if _has_whole_nodes(lines):
        codes.append("link-count")
    if not any(map(is_elided, lines)):  # an omission may hide the beginning of another section
        codes.append("unknown-option")
    return codes


def _completed(lines: Sequence[str]) -> str:
    """Return a fragment without its placeholders, and with balanced braces. Each line keeps its number."""
    kept = []
    depth = 0
    for line in lines:
        text = line.strip()
        is_option = re.fullmatch(r"\w+\s*\{|\}|\w+\s*:.*", text) is not None and not is_elided(text)
        if not is_option or (text == "}" and not depth):
            text = ""
        depth += text.endswith("{") - (text == "}")
        kept.append(text)
    text = "\n".join((*kept, *"}" * depth, ""))
    return f"nodelist {{\n{text}}}\n" if _lacks_nodelist(lines) else text


def _lacks_nodelist(lines: Sequence[str]) -> bool:
    return re.match(r"\s*node\s*\{", lines[0]) is not None


def _has_whole_nodes(lines: Sequence[str]) -> bool:
    """True if each node has its closing brace, and only options before it."""
    text = re.sub(r"(?m)^\s*#.*", "", "\n".join(lines))
    nodes = re.findall(r"(?m)^\s*node\s*\{([^{}]*)(\}?)", text)
    options = [line.strip() for body, _ in nodes for line in body.splitlines() if line.strip()]
    return all(end for _, end in nodes) and all(re.match(r"\w+\s*:", line) and not is_elided(line) for line in options)


def _finding(diagnostic: Diagnostic, part: TextPart, document: Document, environment: Environment) -> Finding:
    line = diagnostic.line + part.offset
    if not part.is_whole_conf and _lacks_nodelist(part.lines):
        line -= 1  # `_completed` has added a line
    is_embedded = not part.is_whole_conf or (part.offset > 0 and not part.source.endswith(".conf"))
    name = "corosync.conf"
    if is_embedded:
        name = "input" if part.source in ("-", "the text") else PurePosixPath(part.source).name
    finding = replace(as_finding(diagnostic), place=f"{name}:{line}")
    node = next((node.name for node in conf_nodes(document) if node.line == diagnostic.line), "")
    finding = replace(finding, node=node or None, about=(Subject(Part.OTHER),))
    if diagnostic.code == "two-node-missing":
        return replace(finding, breaks=(Subject(Part.QUORUM),))
    if diagnostic.severity is not Severity.ERROR:
        return finding
    if diagnostic.code == "address-elsewhere":  # the output of `ip addr` may have been cut at its end
        evidence = [
            Evidence(f"assigned addresses: {format_list(addresses, most=6)}", name, "ip addr")
            for name, addresses in environment.addresses.items()
        ]
        test = "Run `ip -brief address` on that node. The address is wrong if the whole output lacks it."
        finding = replace(finding, basis=inferred(test), evidence=tuple(evidence))
    refused = () if diagnostic.stage == "wrong" else (Subject(Part.CONF), Subject(Part.RESTARTS))
    breaks = (*refused, *on_host("", *NEED_COROSYNC))
    remedy = Remedy("correct corosync.conf", manual="Run `corotui conf check FILE` for the change.")
    if is_embedded:  # that command needs the file alone
        remedy = Remedy(f"correct corosync.conf: {diagnostic.fix.title}" if diagnostic.fix else remedy.title)
    return replace(finding, remedies=(remedy,), about=(Subject(Part.LOADED_CONF),), breaks=breaks)
