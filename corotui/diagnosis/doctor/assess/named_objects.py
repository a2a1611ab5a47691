"""Examines the unit, the port and the paths that the failure of a resource names. Pure."""

import errno
import os
import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.failed_objects import FindingSubject
from corotui.diagnosis.doctor.collect.listeners import PACEMAKER_UNIT
from corotui.logs.errors.last_errors import names_system_error
from corotui.monitor.pacemaker_checks.corrections import parameter_step, remount_step
from corotui.monitor.pacemaker_checks.failures import CLEAN_ENDS, named_paths, quotation
from corotui.patterns import regex

_MAX_QUOTE = 120  # characters
_IN_USE = regex(r"already in use|address in use|EADDRINUSE", re.IGNORECASE)  # the C libraries' words for the error
_PORT = regex(r"(?:(?:\.\d+|[a-z\]*: ]):|port\W{1,2}|', )(\d{2,5})\b", re.IGNORECASE)
VOLATILE = regex(r"^/(?:var/)?(?:run/(?!systemd)|tmp/|log/)|\.(?:pid|sock|lock|log|state)$")
"""The paths that exist only while, or after, a program runs on a node."""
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
    """Return the finding of a failed resource with the state of its unit, its port or the paths in its errors."""
    nodes = [node for name in subject.nodes if (node := context.node(name))]
    if not nodes or not subject.config.agent:
        return finding
    unit = subject.config.unit
    if cause := _unusable_unit(unit, nodes) or _held_port(context, subject, nodes[0]):
        sentence, remedy = cause
        finding = replace(finding, what=f"{sentence} {finding.what}")
        if awaits_correction(finding, subject):
            return with_correction(finding, subject, remedy)
        return replace(finding, remedies=(remedy, *finding.remedies))
    if cause := _unusable_path(context, subject, nodes):
        sentence, remedy = cause
        return with_correction(replace(finding, why=f"{sentence} {finding.why}".strip()), subject, remedy)
    return replace(finding, what=f"{finding.what} {_unit_behavior(subject, nodes[0])}".rstrip())


def is_retry(remedy: Remedy, subject: FindingSubject) -> bool:
    """True for the manual steps of `cleanup_remedy`, which know only the error."""
    return not remedy.is_automatic and remedy.pacemaker_subject in subject.names[:1]


def awaits_correction(finding: Finding, subject: FindingSubject) -> bool:
    """True if a finding has those steps."""
    return any(is_retry(remedy, subject) for remedy in finding.remedies)


def with_correction(finding: Finding, subject: FindingSubject, correction: Remedy) -> Finding:
    """Replace the general steps before a cleanup. Any other remedy, such as that for a former primary, is kept."""
    specific = replace(correction, manual=f"{correction.manual} {subject.retry}")
    return replace(finding, remedies=tuple(specific if is_retry(item, subject) else item for item in finding.remedies))


def _unusable_path(
    context: DiagnosisContext, subject: FindingSubject, nodes: Sequence[NodeEvidence]
) -> tuple[str, Remedy] | None:
    """Return what is wrong with a path that an error names. A directory that Pacemaker mounts may have moved since."""
    for path in named_paths([subject.exit_reason, *subject.error_texts]):
        if any(map(PurePosixPath(path).is_relative_to, subject.moving_paths)):
            continue
        errors = [text for text in subject.error_texts if path in text]
        if cause := _unusable_volume(path, errors, nodes) or _missing_path(context, path, errors, nodes):
            sentence, remedy = cause
            if subject.required_unit:
                status = command("systemctl", "status", subject.required_unit)
                remedy = replace(remedy, manual=f"{remedy.manual} `{status}` shows the command that failed.")
            steps = [remedy.manual, parameter_step(subject.names[0], subject.config.parameters_in(path))]
            # The action has failed for its exit reason, which can be another fault than that of a logged path.
            if subject.exit_reason and path not in subject.exit_reason:
                steps.insert(0, f"The agent reports {quotation(subject.exit_reason, _MAX_QUOTE)}.")
                steps.append("Check that this also removes the agent's error.")
            return sentence, replace(remedy, manual=" ".join(filter(None, steps)))
    return None


def _has_other_error(errors: Sequence[str], number: int) -> bool:
    """True if the operating system has refused a path for a reason other than this errno."""
    is_expected = any(os.strerror(number).lower() in text.lower() for text in errors)
    return not is_expected and any(map(names_system_error, errors))


def _unusable_volume(path: str, errors: Sequence[str], nodes: Sequence[NodeEvidence]) -> tuple[str, Remedy] | None:
    value = nodes[0].profile.get(f"volume {path}", "")
    state, _, point = value.partition(" ")
    # An image that is always read-only and full holds programs, which errors name for other reasons.
    expected = errno.EROFS if state == "read-only" else errno.ENOSPC
    if not point or _has_other_error(errors, expected) or path.startswith(("/usr/", "/snap/")):
        return None
    names = format_list(sorted(node.name for node in nodes if node.profile.get(f"volume {path}") == value), most=4)
    sentence = f"The file system {point}, which has {path}, is {state} on {names}."
    if state == "read-only":
        return sentence, Remedy(f"make {point} writable", manual=remount_step(point, names))
    usage = f"`{command('df', '-h', point)}` and `{command('df', '-i', point)}`"
    return sentence, Remedy(f"free space in {point}", manual=f"Free space or inodes on {names}. {usage} show both.")


def _missing_path(
    context: DiagnosisContext, path: str, errors: Sequence[str], nodes: Sequence[NodeEvidence]
) -> tuple[str, Remedy] | None:
    key = f"absent {path}"
    missing = nodes[0].profile.get(key, "")
    if not missing or _has_other_error(errors, errno.ENOENT):
        return None
    name = re.escape(path)
    if any(re.search(rf"{name}(?::|\W{{1,3}}line )\d|line \d+ (?:of|in) \W?{name}", text) for text in errors):
        return None  # the error is about a line of the file, so it was removed only afterwards
    # A program creates its own socket or PID file, but not always the directory. A URL also looks like a path.
    is_url = any(f":/{path}" in text for text in errors)
    if is_url or (missing == path and VOLATILE.search(path)):
        return None
    lacking = sorted(node.name for node in nodes if node.profile.get(key))
    having = [node.name for node in context.nodes if node.profile.get(key) == ""]
    names = format_list(lacking, most=4)
    sentence = f"{missing} does not exist on {names}."
    if not PurePosixPath(path).is_relative_to(missing):
        sentence = f"{path} leads through a symbolic link to {missing}, which does not exist on {names}."
    manual = f"Create or restore {missing} on {names}, or correct the setting that names it."
    if having and not VOLATILE.search(path):
        listing = command("ls", "-ldL", path)
        manual = f"Restore {missing} on {names}. `{listing}` on {having[0]} shows the owner and mode that it needs."
    return sentence, Remedy(f"provide {missing}", manual=manual)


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
    if subject.required_unit:
        return ""  # its own program has not run
    if result in _RESULTS:
        return f"{unit} {_RESULTS[result]}."
    if subject.start_timed_out and (program := node.profile.get(f"property {unit} KilledPre")):
        return f"Its ExecStartPre, {program}, was still running then."
    if subject.start_timed_out and kind in _AWAITED:
        return f"{unit} has Type={kind}, so its start lasts until {_AWAITED[kind]}."
    if result != "success" or node.profile.get(f"property {unit} RemainAfterExit") != "no":
        return ""
    if kind == "oneshot":
        return f"{unit} has Type=oneshot without RemainAfterExit=yes, so it never stays active."
    has_reason = not all(error.text.endswith(CLEAN_ENDS) for error in subject.errors)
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
