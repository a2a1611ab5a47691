"""Checks for Pacemaker's own daemons: why they do not start, respond or join the cluster."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN, inferred, second_hand
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import excerpt, format_age, format_list
from corotui.conf.document import running_nodes
from corotui.diagnosis.doctor.checks.shared.remedies import WAIT_FOR_PACEMAKER, enable_pacemaker
from corotui.diagnosis.doctor.collect.context import DiagnosisContext
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.logs.errors.failure_logs import is_shutdown_request, resource_errors, unit_kind
from corotui.logs.errors.last_errors import message_of
from corotui.logs.journal import logged_at
from corotui.logs.kinds import LogKind
from corotui.logs.recognize import diagnostic_event, message_event
from corotui.monitor.pacemaker_checks.codes import NOT_JOINED, STOPPED
from corotui.monitor.pacemaker_checks.host import PacemakerHost
from corotui.monitor.pacemaker_checks.nodes import stopped_sentence
from corotui.patterns import regex
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.values import parse_seconds

_JOIN_TIME = 45  # seconds; the first election of a DC takes 20 s
_REJOIN_TIME = 25  # seconds; a node normally joins an elected DC in a few seconds
_CALM = 30.0  # seconds without a warning
_MAX_QUOTE = 200  # characters
_LEVEL = regex(r"^\s*(crit|error|warning|notice|emerg): ")
_START_FAILED = "Failed to start "  # systemd's last line about a start job that failed
_RESTORE_NAME = "Restore the previous node name in corosync.conf, or restart Pacemaker on all nodes simultaneously."
_COROSYNC_LOST = ("it lost its connection to corosync", "Start Pacemaker again.")
_KNOWN_ERRORS = {
    LogKind.PACEMAKER_INCOMPATIBLE: (
        "its version is incompatible with the cluster's",
        "Install the same Pacemaker version as on the other nodes. An older node cannot rejoin an upgraded cluster.",
    ),
    LogKind.NODE_NAME_CONFLICT: ("two node names have the same node ID", _RESTORE_NAME),
    LogKind.DISK_FULL: ("a file system was full", "If `df` still shows that, free some space. Then restart Pacemaker."),
    LogKind.FILE_INACCESSIBLE: (
        "it cannot access a file",
        "Give the user hacluster and the group haclient access to /var/lib/pacemaker, then restart Pacemaker.",
    ),
    LogKind.CLUSTER_USER_MISSING: (
        "the user hacluster is missing or unusable",
        "Restore the user hacluster and the group haclient, then start Pacemaker.",
    ),
    LogKind.CIB_INVALID: (
        "its stored configuration is invalid",
        "If other nodes have a valid CIB, stop Pacemaker, move the files in /var/lib/pacemaker/cib away, and start it.",
    ),
    LogKind.COROSYNC_CONNECTION_LOST: _COROSYNC_LOST,
    LogKind.COROSYNC_DISCONNECTED: _COROSYNC_LOST,
    LogKind.COROSYNC_UNUSABLE: (
        "it cannot use corosync",
        "Check the quorum and uidgid sections of corosync.conf, and the free space in /dev/shm.",
    ),
    LogKind.FENCED_WHILE_RUNNING: ("it was told that this node has been fenced", "Reboot the node."),
    LogKind.SBD_UNUSABLE: ("SBD is missing or misconfigured", "Run `systemctl status sbd` on the node."),
}
"""What an error in Pacemaker's log means, and what to do. Causes come before their possible consequences."""


@dataclass(frozen=True, slots=True)
class DaemonReason:
    """Why Pacemaker does not work on a node."""

    text: str
    """What was read, as a clause. It need not be the cause: a node with a full disk can be stopped on request."""
    advice: str
    is_recognized: bool = True
    """False if the reason only quotes an error from the log."""
    may_be_over: bool = False
    """True if the reason is known only from the log, so that another start may succeed."""


def daemon_reason(context: DiagnosisContext, node: NodeEvidence, state: Pacemaker) -> DaemonReason | None:
    """Return the most specific reason in a node's state and log; None if Pacemaker was stopped or started normally."""
    host = node.pacemaker_host or PacemakerHost()
    if host.unit.get("LoadState") == "masked" and host.uptime is None:
        return DaemonReason("its service is masked", "Run `systemctl unmask pacemaker`, then start the service.")
    if host.suspended:
        return DaemonReason(f"{format_list(host.suspended)} is suspended (SIGSTOP)", "Send SIGCONT to the process.")
    if host.full_directories:
        return DaemonReason(f"the file system of {host.full_directories[0]} is full", "Free some space on it.")
    if host.unwritable:
        advice = "Run `chown -R hacluster:haclient /var/lib/pacemaker`, check the mount, and restart Pacemaker."
        if host.unwritable[0] == "/dev/shm":  # noqa: S108 - a path on the node
            advice = "Run `chmod 1777 /dev/shm`, check its mount options in /etc/fstab, and restart Pacemaker."
        return DaemonReason(f"the user hacluster cannot write to {host.unwritable[0]}", advice)
    if host.uptime is not None and (renamed := _name_mismatch(context, node, state)):
        return renamed
    return logged_reason(host)


def _name_mismatch(context: DiagnosisContext, node: NodeEvidence, state: Pacemaker) -> DaemonReason | None:
    """Compare the name that the node's corosync has loaded with the names of its ID on the others and in the CIB."""
    own = _loaded_name(node, node.view.node_id)
    names = [_loaded_name(other, node.view.node_id) for other in context.nodes]
    names += [member.name for member in state.members if member.node_id == node.view.node_id]
    other = next((name for name in names if name and name.lower() != own.lower()), "")
    if not own or not other:
        return None
    return DaemonReason(
        f"corosync.conf names it {own}, but the other nodes still know its ID as {other}", _RESTORE_NAME
    )


def _loaded_name(node: NodeEvidence, node_id: int | None) -> str:
    entries = running_nodes(node.report.cmap, ()) if node.report else ()
    return next((entry.name for entry in entries if entry.nodeid == node_id), "")


def logged_reason(host: PacemakerHost) -> DaemonReason | None:
    """Return the reason in the log of Pacemaker's last run; None if it was stopped on request or logged no error."""
    kinds = {text: _kind_of(text) for text in map(message_of, _lines_of_last_fault(host))}
    # Pacemaker 2.1 logs an error at every stop in maintenance mode, which is meant to leave the resources running.
    severe = [text for text, kind in kinds.items() if _is_severe(text) and kind is not LogKind.RESOURCES_LEFT_RUNNING]
    if _was_stopped(host):  # an error during a requested stop is not its cause
        return None
    if not severe and LogKind.RESOURCES_LEFT_RUNNING in kinds.values():  # the other lines come from the resources
        return None
    if known := known_reason(severe):
        return known
    advice = "Read the log with `journalctl -u pacemaker` on the node, fix the cause, and start Pacemaker."
    if specific := [
        text for text in severe if kinds[text] is not LogKind.PACEMAKER_AFTERMATH or text.startswith("emerg")
    ]:
        return DaemonReason(
            f"it has logged an error ({_quote(specific[0])})", advice, is_recognized=False, may_be_over=True
        )
    from_systemd = resource_errors([line for line in host.log if not _LEVEL.match(message_of(line))], is_unit=True)
    failed = [quote.text for quote in from_systemd if unit_kind(quote.text) is not LogKind.UNIT_SUCCEEDED] + severe
    if failed and host.uptime is None:
        return DaemonReason(f"its service failed ({_quote(failed[0])})", advice, may_be_over=True)
    if host.uptime is None and _has_failed(host):  # systemd's retries have displaced the error; the survey finds it
        return DaemonReason("its service failed", advice, may_be_over=True)
    return None


def _lines_of_last_fault(host: PacemakerHost) -> Sequence[str]:
    """Return the log since its last calm time. A run that went on quietly after an error has survived that error."""
    lines = list(host.log)
    # A daemon that is running has no last words, so its last error stands for them.
    while host.uptime is not None and lines and not _is_severe(message_of(lines[-1])):
        lines.pop()
    times = list(map(logged_at, lines))
    for position in reversed(range(1, len(lines))):
        if times[position - 1] and times[position] - times[position - 1] > _CALM:
            return host.log[position:]
    return host.log


def known_reason(errors: Sequence[str]) -> DaemonReason | None:
    """Return the reason that one of Pacemaker's errors is known to give, or None."""
    kinds = {text: _kind_of(text) for text in errors}
    for kind, (meaning, advice) in _KNOWN_ERRORS.items():
        if found := next((text for text in errors if kinds[text] is kind), None):
            return DaemonReason(f"{meaning} ({_quote(found)})", advice, may_be_over=True)
    return None


def _has_failed(host: PacemakerHost) -> bool:
    """True if the service's last start or run failed, also between two retries and after `systemctl reset-failed`."""
    has_result = host.unit.get("Result", "success") != "success"
    return has_result or any(message_of(line).startswith(_START_FAILED) for line in host.log[-1:])


def _kind_of(message: str) -> LogKind | None:
    """Return the kind of a message from any of Pacemaker's daemons."""
    event = message_event("pacemakerd", message)
    if event is None or event.kind not in _KNOWN_ERRORS:
        event = diagnostic_event("pacemakerd", message)
    return None if event is None else event.kind


def _is_severe(message: str) -> bool:
    level = _LEVEL.match(message)
    return level is not None and level[1] in ("crit", "error", "emerg")


def _was_stopped(host: PacemakerHost) -> bool:
    """True if the last request to systemd or to pacemakerd was a stop, and the service did not fail."""
    last_job = None
    for line in host.log:
        event = message_event("systemd", message_of(line))
        if event is not None and event.kind in (LogKind.UNIT_STARTING, LogKind.UNIT_STARTED, LogKind.UNIT_STOPPING):
            last_job = event.kind
        elif is_shutdown_request(line):
            last_job = LogKind.UNIT_STOPPING
    return last_job is LogKind.UNIT_STOPPING and host.unit.get("Result") == "success" and not _has_failed(host)


def _quote(message: str) -> str:
    return excerpt(_LEVEL.sub("", message).partition(" | ")[0].rstrip(". "), _MAX_QUOTE)


def daemon_findings(context: DiagnosisContext, state: Pacemaker, stopped: list[Finding]) -> Iterator[Finding]:
    """`pacemaker-stopped`, `pacemaker-not-joined`. `stopped` has the findings that `corotui status` reports."""
    online = {member.name for member in state.members if member.online}
    unclean = {member.name for member in state.members if member.unclean and state.fences}
    explained = set()
    without_process = set()
    for node in context.nodes:
        host = node.pacemaker_host
        if host is None or not host.unit or context.is_outside_ring(node.name) or pacemaker_name(node, state) in online:
            continue
        reason = daemon_reason(context, node, state)
        if host.uptime is not None:
            explained.add(node.name)
            # A node that is to be fenced has its own finding. It can have been online until a moment ago.
            if reason is not None or pacemaker_name(node, state) not in unclean:
                yield from _not_joined(context, node, state, reason)
        elif reason is not None:
            explained.add(node.name)
            found = _finding(node, STOPPED, f"Pacemaker is not running on {node.name}, and {reason.text}.", reason)
            starts = [remedy for item in stopped for remedy in item.remedies if remedy.node == node.name]
            retry = [_complete_start(context, remedy) for remedy in starts if reason.may_be_over]
            yield replace(found, remedies=(*found.remedies, *retry))
        else:
            without_process.add(node.name)
    for finding in stopped:
        remedies = [_complete_start(context, remedy) for remedy in finding.remedies if remedy.node not in explained]
        is_renamed = any(not remedy.starts_daemon for remedy in remedies)
        if finding.node in without_process and not is_renamed:
            yield replace(finding, what=stopped_sentence([finding.node]), remedies=tuple(remedies), basis=SEEN)
        elif finding.node not in explained and remedies:
            yield replace(finding, remedies=tuple(remedies))


def _not_joined(
    context: DiagnosisContext, node: NodeEvidence, state: Pacemaker, reason: DaemonReason | None
) -> Iterator[Finding]:
    host = node.pacemaker_host or PacemakerHost()
    uptime = host.uptime or 0
    if reason is None and state.standing is PacemakerStatus.STARTING:
        options = next((other.scheduler_input.options for other in context.nodes if other.scheduler_input), {})
        deadtime = options.get("dc-deadtime", "")
        youngest = min(other.pacemaker_host.uptime or uptime for other in context.nodes if other.pacemaker_host)
        if (parse_seconds(deadtime) or 0) > max(uptime, _JOIN_TIME):
            text = f"it waits for dc-deadtime={deadtime} before it elects a DC"
            reason = DaemonReason(text, "Wait, or lower the cluster option dc-deadtime.")
        elif youngest < _JOIN_TIME:
            return
    elif reason is None and (uptime < _REJOIN_TIME or host.unit.get("ActiveState") == "deactivating"):
        return
    is_transient = reason is not None and not reason.is_recognized and uptime < _JOIN_TIME
    if is_transient and host.unit.get("NRestarts", "0") == "0" and state.standing is PacemakerStatus.STARTING:
        return
    # Without a status, nothing shows that the node has not joined, and an error in the log may be long over.
    is_unread = state.standing is PacemakerStatus.UNKNOWN
    is_stable = uptime >= _JOIN_TIME and host.unit.get("NRestarts", "0") == "0"
    if is_unread and is_stable and reason is not None and not reason.is_recognized:
        return
    if reason is not None:
        finding = _finding(node, NOT_JOINED, f"Pacemaker on {node.name} has not joined, and {reason.text}.", reason)
        if is_unread:
            finding = replace(finding, what=f"Pacemaker on {node.name} gives no status, and {reason.text}.")
        if is_unread and reason.may_be_over:
            finding = replace(finding, basis=second_hand(_join_test(node)))
        yield finding
    elif not is_unread:
        what = f"Pacemaker on {node.name} has not joined the cluster, although it has run for {format_age(uptime)}."
        advice = "Read the log with `journalctl -u pacemaker` on this node and on the DC."
        yield replace(_finding(node, NOT_JOINED, what, DaemonReason("", advice)), basis=inferred(_join_test(node)))


def _join_test(node: NodeEvidence) -> str:
    return f"Run `crm_mon -1` on {node.name} in a minute. The fault lasts if the node is still not online."


def _finding(node: NodeEvidence, code: str, what: str, reason: DaemonReason) -> Finding:
    host = node.pacemaker_host or PacemakerHost()
    messages = dict.fromkeys(message_of(line).strip() for line in _lines_of_last_fault(host))
    current = [text for text in messages if host.uptime is None or _LEVEL.match(text)]
    errors = [text for text in current if text.startswith(("crit", "error"))] or current[-3:]
    evidence = [Evidence(text, node.name, "journal") for text in errors[:4]]
    if host.version:
        evidence.append(Evidence(f"Pacemaker {host.version} is installed", node.name, "pacemakerd --features"))
    return Finding(
        Severity.ERROR,
        code,
        what,
        node=node.name,
        why="Resources cannot run on this node.",
        evidence=tuple(evidence),
        remedies=(Remedy(f"repair Pacemaker on {node.name}", node.name, manual=reason.advice),),
        basis=REPORTED if reason.may_be_over else SEEN,
    )


def _complete_start(context: DiagnosisContext, remedy: Remedy) -> Remedy:
    """Extend a remedy that starts Pacemaker: enable it at boot as on the other nodes, and wait until it has joined."""
    remedy = replace(remedy, verify=WAIT_FOR_PACEMAKER)
    enable = enable_pacemaker(context, remedy.node or "") if remedy.starts_daemon else ()
    if not enable:
        return remedy
    # Someone has both stopped and disabled it, and only on this node.
    title = f"{remedy.title} and enable it at boot"
    return replace(remedy, title=title, commands=(*enable, *remedy.commands), decides=True)
