"""Examines the unit and the port that the failure of a resource names. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.context import DiagnosisContext
from corotui.diagnosis.doctor.evidence import NodeEvidence
from corotui.diagnosis.doctor.listeners import PACEMAKER_UNIT
from corotui.diagnosis.doctor.symptoms import FindingSubject
from corotui.patterns import regex

_IN_USE = regex(r"already in use|address in use|EADDRINUSE", re.IGNORECASE)  # the C libraries' words for the error
_PORT = regex(r"(?:(?:\.\d+|[a-z\]*: ]):|port\W{1,2}|', )(\d{2,5})\b", re.IGNORECASE)
_CLEAN_ENDS = ("Deactivated successfully.", "Succeeded.")  # systemd's words, by release
_LOAD_STATES = {
    "masked": ("is masked", "unmask"),
    "not-found": ("is not installed", ""),
    "bad-setting": ("has an invalid setting", "status"),
    "error": ("cannot be loaded", "status"),
}
"""The meaning of each LoadState with which a unit cannot start (systemctl(1)), and the next command."""
_RESULTS = {
    "start-limit-hit": "was started more often than its StartLimitBurst allows",
    "oom-kill": "was killed because it ran out of memory",
    "watchdog": "was killed because it exceeded its WatchdogSec",
    "protocol": "ended without the PID file or the notification that its Type requires",
}
"""The values of $SERVICE_RESULT in systemd.exec(5) that a program's own messages do not explain."""
_AWAITED = {
    "forking": "its first process exits",
    "notify": "the program calls sd_notify",
    "oneshot": "the program exits",
}


def with_named_objects(context: DiagnosisContext, finding: Finding, subject: FindingSubject) -> Finding:
    """Return the finding of a failed resource with the state of its unit, or with the process that holds its port."""
    nodes = [node for name in subject.nodes if (node := context.node(name))]
    if not nodes or not subject.config.agent:
        return finding
    unit = subject.config.unit
    if cause := _unusable_unit(unit, nodes) or _held_port(context, subject, nodes[0]):
        sentence, remedy = cause
        return replace(finding, what=f"{sentence} {finding.what}", remedies=(remedy, *finding.remedies))
    return replace(finding, what=f"{finding.what} {_unit_behavior(subject, nodes[0])}".rstrip())


def _unusable_unit(unit: str, nodes: Sequence[NodeEvidence]) -> tuple[str, Remedy] | None:
    state = nodes[0].profile.get(f"unit {unit}", "")
    if state not in _LOAD_STATES:
        return None
    meaning, action = _LOAD_STATES[state]
    names = format_list(sorted(node.name for node in nodes if node.profile.get(f"unit {unit}") == state), most=4)
    manual = f"Run `{command('systemctl', action, unit)}` on {names}."
    if state == "not-found":
        manual = f"Install it on {names}, or correct its name in the resource."
    return f"{unit} {meaning} on {names}.", Remedy(f"repair {unit}", manual=manual)


def _unit_behavior(subject: FindingSubject, node: NodeEvidence) -> str:
    """Return a sentence if systemd's rules for the unit (systemd.service(5)) fit the failure."""
    unit = subject.config.unit
    result = node.profile.get(f"property {unit} Result", "")
    kind = node.profile.get(f"property {unit} Type", "")
    if result in _RESULTS:
        return f"{unit} {_RESULTS[result]}."
    if subject.start_timed_out and kind in _AWAITED:
        return f"{unit} has Type={kind}, so its start lasts until {_AWAITED[kind]}."
    if result != "success" or node.profile.get(f"property {unit} RemainAfterExit") != "no":
        return ""
    if kind == "oneshot":
        return f"{unit} has Type=oneshot without RemainAfterExit=yes, so it never stays active."
    has_reason = not all(error.text.endswith(_CLEAN_ENDS) for error in subject.errors)
    if kind in ("simple", "exec") and not (has_reason or subject.was_running or subject.start_timed_out):
        return f"{unit} has Type={kind}, so it ends without an error if its program moves to the background."
    return ""


def _held_port(context: DiagnosisContext, subject: FindingSubject, node: NodeEvidence) -> tuple[str, Remedy] | None:
    """If no error has the number of the port, it is one that the resource has elsewhere, or a parameter."""
    text = "\n".join(error.text for error in subject.errors)
    if not _IN_USE.search(text):
        return None
    resource = subject.names[0]
    own = [item for peer in context.nodes for item in peer.listeners if item.belongs_to(resource, subject.config)]
    ports = {*_PORT.findall(text), subject.config.parameters.get("port"), *(str(item.port) for item in own)}
    for listener in node.listeners:
        if str(listener.port) not in ports or listener in own:
            continue
        owner = listener.resource if listener.unit == PACEMAKER_UNIT else listener.unit
        details = ", ".join(filter(None, (f"PID {listener.pid}", owner)))
        manual = f"Stop {listener.process} on {node.name}, or give one of the two programs another port."
        sentence = f"{listener.process} ({details}) holds TCP port {listener.port} on {node.name}."
        return sentence, Remedy(f"free port {listener.port}", node.name, manual=manual)
    return None
