"""Checks for nodes that are unreachable, or where corosync is missing, stopped, hung or fails to start.

The log messages and exit codes of start failures are defined in the message dictionary (messages/).
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN, Basis, inferred, second_hand
from corotui.cluster.commands import ServiceManager, command, quote, restore_labels
from corotui.cluster.finding import NODE_UNREACHABLE, SETTLING, CopyAuthkey, Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_age, format_clock, format_list
from corotui.cluster.redaction import REDACTED
from corotui.cluster.subject import Part, Subject
from corotui.conf.constants import CONF_DIR, CONF_PATH, STATE_DIR
from corotui.conf.document import parse
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.checks.files import SCHED_RR, list_changes
from corotui.diagnosis.doctor.checks.shared import remedies
from corotui.diagnosis.doctor.checks.shared.traffic import STATS, exited_recently
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, summarise_conf_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.errors import UNRESPONSIVE_ADVICE
from corotui.logs.errors.conditions import without_ended
from corotui.logs.journal import logged_at
from corotui.logs.messages import start_reasons
from corotui.logs.messages.explain import explain_line, find_message, last_line, matches_entry
from corotui.logs.messages.start_reasons import Reason, match_reason
from corotui.monitor.membership import is_member_for_others, sudo_refusal
from corotui.monitor.model import ErrorReason
from corotui.monitor.pacemaker_checks.codes import STOPPED as PACEMAKER_STOPPED
from corotui.patterns import regex
from corotui.setup.network.names import correct_names_remedy
from corotui.setup.prerequisites.corosync import conf_diagnostics
from corotui.setup.prerequisites.packages import reinstall_corosync, restore_library
from corotui.ssh.remote_script import MISSING_SECTION

SLOW_NODE = "node-slow"
"""Finding code reported when commands on a node time out, whether or not they belong to corosync."""
_MAX_UNIT_WAIT = 150  # seconds; systemd-networkd-wait-online gives up after 120 s, and most other units after 90 s
_MAX_REJECTION_AGE = 60  # seconds
_NO_PROCESS = "no corosync process is running as root"
_PROCESS_STATES = {
    "T": "stopped by a signal",
    "F": "frozen by the cgroup freezer",
    "t": "stopped by a debugger",
    "D": "waiting for disk I/O",
    "Z": "a zombie",
}
_UNUSABLE = frozenset({"masked", "not-found", "bad-setting", "error"})
"""Load states in which systemd cannot start a unit (LoadState in systemctl(1))."""
_NOT_ATTEMPTED = ("condition-unmet", "dependency-failed")
_SYSTEMD_MESSAGES = (*_NOT_ATTEMPTED, "step-failed", "start-timeout", "oom-killed")
_EXIT_MESSAGES = (
    *_SYSTEMD_MESSAGES,
    "process-killed",
    "process-dumped",
    "process-exited",
    "shut-down-by-sysadmin",
    "exiting-normally",
)
"""Message dictionary keys of the log messages that record how a daemon exited, most informative first."""
_RESTRICTS = regex(r"=|Exec|^\S+[^:]$")
"""Matches a systemd drop-in that sets a limit, a condition or a command, or whose settings a report did not store."""
_PLACE = regex(r"(corosync\.conf:\d+)")
_FILE = regex(r"/etc/corosync/[^\s:]+")
CONF_REASONS = (start_reasons.CONF, start_reasons.NODELIST, start_reasons.VERSION)
"""Start failures that a corrected corosync.conf can fix."""


def unreachable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`node-unreachable`: SSH fails. The node's cluster membership distinguishes a dead host from a stopped sshd."""
    if node.name in context.ring.unchecked:
        return
    access = (Subject(Part.ACCESS, node.name),)
    if node.view.sudo_advice:
        yield replace(sudo_refusal(node.view), about=access)
        return
    links = [
        (peer.name, link)
        for peer in context.nodes
        if peer.is_running
        for link in peer.view.links
        if link.peer == node.name
    ]
    up = {link.link for _, link in links if link.connected}
    down = {link.link for _, link in links if not link.connected}
    seen_by = ", ".join(dict.fromkeys(name for name, _ in links))
    evidence = [Evidence(node.error, node.name, "ssh")]
    reason = node.error.rstrip(".")
    # corosync keeps a dead node as a member until the token and the consensus have timed out.
    is_silent = bool(down) and not up
    if node.name in context.ring.members and not is_silent:
        what = f"{node.name} is a cluster member but is unreachable over SSH: {reason}."
        why = ""
        evidence.append(Evidence(f"{node.name} is a cluster member", seen_by, "corosync-quorumtool -s"))
        if up and (lost := format_list([str(number) for number in sorted(down - up)])):
            working = format_list([str(number) for number in sorted(up)])
            evidence.append(Evidence(f"link {lost} to {node.name} is down, link {working} is up", seen_by, STATS))
            why = (
                f"Link {lost} is down too, and SSH may use the same network. "
                f"Log in from another node, using the address of {node.name} on link {working}."
            )
    else:
        is_absent = context.ring.quorate and node.name not in context.ring.members
        absent = "is not a cluster member, and " if is_absent else ""
        what = f"{node.name} {absent}is unreachable over SSH: {reason}."
        why = "The node cannot be diagnosed without a connection."
        if is_silent:
            evidence.append(Evidence(f"all links to {node.name} are down", seen_by, STATS))
    manual = node.next_step or UNRESPONSIVE_ADVICE
    is_member = any(node.name in other.view.members for other in context.nodes)
    is_running = node.has_answered or (is_member and not is_silent)
    yield Finding(
        Severity.ERROR,
        NODE_UNREACHABLE,
        what,
        why=why,
        evidence=tuple(evidence),
        remedies=(Remedy(f"restore SSH access to {node.name}", node.name, privileged=False, manual=manual),),
        about=access if is_running else (),
        basis=SEEN,
    )


def not_installed(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-installed`: corosync is not installed. This suppresses all other findings for the node."""
    if node.view.corosync_version or node.facts.corosync.path or not node.has_complete_facts:
        return
    evidence = [Evidence("the corosync executable was not found", node.name, "command -v corosync")]
    what = f"corosync is not installed on {node.name}."
    if node.unit.load == "not-found":
        evidence.append(Evidence("corosync.service does not exist", node.name, "systemctl show corosync"))
    elif node.unit.load == "loaded":  # the unit may start a build outside the PATH
        what = f"The corosync program was not found on {node.name}, although its service exists."
    manual = "Run `corotui apply`, or use the Software screen in the console."
    yield Finding(
        Severity.ERROR,
        "not-installed",
        what,
        evidence=tuple(evidence),
        remedies=(Remedy(f"install corosync on {node.name}", node.name, manual=manual),),
        basis=SEEN,
    )


def service_in_transition(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`settling`, `start-blocked`: the corosync service is starting or stopping, or is waiting for another unit."""
    if node.awaited_units:
        yield _waiting_for_unit(node)
        return
    activity = "stopping" if node.unit.active == "deactivating" else "starting"
    what = f"corosync on {node.name} is {activity}."
    evidence = (Evidence(_describe_unit(node), node.name, "systemctl show corosync"),)
    about = (Subject(Part.NODE if node.is_waiting else Part.COROSYNC, node.name),)
    yield Finding(Severity.ERROR, SETTLING, what, evidence=evidence, basis=_in_transition(node), about=about)


def _in_transition(node: NodeEvidence) -> Basis:
    """Return the basis of a state that may end in a moment. An uncertain finding causes a second sample."""
    return inferred(f"Run `systemctl status corosync` on {node.name} in 10 s. It is a fault if nothing has changed.")


def _waiting_for_unit(node: NodeEvidence) -> Finding:
    unit, seconds = max(node.awaited_units.items(), key=lambda item: item[1])
    age = format_age(max(seconds, 0))
    is_blocked = seconds > _MAX_UNIT_WAIT
    manual = (
        f"Run `{command('systemctl', 'status', unit)}` on {node.name} to see what the unit is waiting for. "
        "corosync starts automatically when the unit has started."
    )
    return Finding(
        Severity.ERROR,
        "start-blocked" if is_blocked else SETTLING,
        f"corosync on {node.name} is waiting for {unit}, which has been starting for {age}.",
        why="systemd starts corosync only after this unit.",
        evidence=(Evidence(f"the start job of {unit} is still running", node.name, "systemctl list-jobs"),),
        remedies=(Remedy(f"check {unit} on {node.name}", node.name, manual=manual),),
        basis=REPORTED if is_blocked else _in_transition(node),
        about=(Subject(Part.NODE, node.name),),
    )


def _is_slow(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """True if corosync may be working although its tools time out.

    This applies if other commands also timed out, if a tool timed out in the middle of its output, or if another node
    reports this node as a member.
    """
    if node.view.drops_connections:
        return False
    output = node.report.sections.get("cmap", MISSING_SECTION) if node.report is not None else MISSING_SECTION
    is_member = is_member_for_others(node.name, (other.view for other in context.nodes))
    is_partial = output.timed_out and bool(output.text)
    return node.is_slow or (not node.is_frozen and (is_partial or is_member))


def too_slow(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`node-slow`: commands on the node time out. corosync may still be working, because it has a higher priority.

    This is an error only if the other nodes have formed a cluster without the node.
    """
    if _is_slow(context, node):
        manual = f"Check `uptime`, `top` and `dmesg` on {node.name}, then run `corotui doctor` again."
        yield Finding(
            Severity.ERROR if context.ring.members and context.is_outside_ring(node.name) else Severity.WARNING,
            SLOW_NODE,
            f"Commands on {node.name} time out, so the state of corosync is unknown.",
            why="The machine may be overloaded, or one of its disks may not be responding.",
            evidence=tuple(Evidence(text, node.name, "ssh") for text in (node.hung or (node.view.error,))),
            remedies=(Remedy(f"investigate the load on {node.name}", node.name, manual=manual),),
            basis=inferred(f"Run `top` on {node.name}. A high load or I/O wait confirms that the whole node is slow."),
        )


def out_of_descriptors(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`descriptors-used-up`: corosync is running but rejects new clients because it has no free file descriptors."""
    lines = [line for line in without_ended(node.journal) if matches_entry(line, "descriptors-used-up")]
    if not lines or node.is_frozen:
        return
    basis = REPORTED
    # corosync logs each rejection, so the doctor's own queries leave a new line. It does not always log the recovery.
    if node.now - logged_at(lines[-1]) > _MAX_REJECTION_AGE:
        basis = second_hand(
            f"On {node.name}, compare `ls /proc/$(pidof corosync)/fd | wc -l` with the open files in "
            "`cat /proc/$(pidof corosync)/limits`. It is confirmed if they are nearly equal."
        )
    since = format_clock(logged_at(lines[0]) - node.clock_offset)
    remedy = remedies.start(context, node, f"restart corosync on {node.name}")
    if node.view.drops_connections and not context.is_outside_ring(node.name):
        remedy = _free_descriptors(node)  # the daemon still works as a member, and a restart would interrupt it
    yield Finding(
        Severity.ERROR,
        "descriptors-used-up",
        f"corosync on {node.name} is running, but has run out of file descriptors and rejects new clients.",
        why="A client may be leaking connections, or the service's limit on open files may be too low.",
        evidence=(
            Evidence(lines[-1], node.name, "journal"),
            Evidence(f"logged at least {len(lines)} times since {since}", node.name, "journal"),
        ),
        remedies=(remedy,),
        breaks=(Subject(Part.LOAD, node.name),),
        basis=basis,
    )


def _free_descriptors(node: NodeEvidence) -> Remedy:
    manual = (
        f"On {node.name}, `ls -d /dev/shm/qb-$(pidof corosync)-*` lists the connections; the second number is the "
        "client's PID. End the clients that are not needed, or raise the limit with "
        "`prlimit --pid $(pidof corosync) --nofile=4096:`."
    )
    return Remedy(f"free file descriptors of corosync on {node.name}", node.name, manual=manual)


def hung(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`daemon-hung`: corosync is running but does not respond, which includes being stuck in totem's gather state."""
    if _is_slow(context, node):
        return
    remedy = remedies.start(context, node, f"restart corosync on {node.name}")
    what = f"corosync on {node.name} is running but does not respond."
    why = "The daemon may be stuck forming a membership (check the MTU), or it may have failed internally."
    evidence = [Evidence("corosync's tools timed out after 5 s", node.name, "timeout 5 corosync-cmapctl")]
    if node.view.error_reason is not ErrorReason.TIMEOUT:
        evidence = [Evidence(node.view.error, node.name, "corosync-cmapctl")]
    if node.view.drops_connections:
        what = f"corosync on {node.name} is running, but its tools cannot connect to it."
        why = ""
        manual = f"Run `journalctl -u corosync -n 30` on {node.name}. corosync usually logs why it rejects a client."
        remedy = Remedy(f"find out why corosync on {node.name} rejects clients", node.name, manual=manual)
    elif node.is_frozen:
        what, why, remedy = _explain_frozen(node)
    for process in node.processes:
        state = _PROCESS_STATES.get(process.state, f"in state {process.state}")
        evidence.append(Evidence(f"process {process.pid} is {state}", node.name, f"/proc/{process.pid}/status"))
    retry = inferred(f"Run `timeout 20 corosync-quorumtool -s` on {node.name}. If it answers, corosync is not hung.")
    finding = Finding(
        Severity.ERROR,
        "daemon-hung",
        what,
        place=f"process {node.processes[0].pid}" if node.processes else "",
        why=why,
        evidence=tuple(evidence),
        remedies=(remedy,),
        basis=SEEN if node.processes else retry,
        breaks=(Subject(Part.QUERIES, node.name),),
    )
    if _do_all_hang(context):
        # The tools block while a membership forms, so a fault of the network is likelier than one in each daemon.
        breaks = (*finding.breaks, Subject(Part.COROSYNC, node.name))
        finding = replace(finding, basis=retry, about=(Subject(Part.LINK),), breaks=breaks)
    yield finding


def _do_all_hang(context: DiagnosisContext) -> bool:
    running = [node for node in context.nodes if node.view.running]
    waiting = [node for node in running if node.view.hung and not node.is_frozen and not node.view.drops_connections]
    return len(waiting) == len(running) > 1


def _explain_frozen(node: NodeEvidence) -> tuple[str, str, Remedy]:
    """Return the summary, the explanation and the remedy for a frozen daemon."""
    title = f"resume corosync on {node.name}"
    signals = tuple(f"kill -CONT {process.pid}" for process in node.processes if process.state == "T")
    commands = ("systemctl thaw corosync",) if node.unit.is_frozen else signals
    if signals:
        what = f"corosync on {node.name} was suspended by a signal (SIGSTOP)."
        why = "The signal usually comes from an operator, a debugger or a snapshot tool."
    else:
        what = f"corosync on {node.name} was suspended by the cgroup freezer."
        why = "A backup tool, a snapshot tool or a container engine may have frozen its control group."
    if not commands:
        manual = (
            f"Find the control group with `cat /proc/{node.processes[0].pid}/cgroup`. "
            "Check which tool froze the group, then thaw the group."
        )
        return what, why, Remedy(title, node.name, manual=manual)
    impact = f"{node.name} will rejoin the cluster automatically"
    verify = "timeout 5 corosync-cmapctl totem.version"
    return what, why, Remedy(title, node.name, commands, consequence=impact, verify=verify)


def running_outside_service(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`already-running`: a corosync started outside the service holds the lock file, so the service exits with 18.

    A service that is starting is skipped, because systemd does not know its main process yet.
    """
    unmanaged = [process for process in node.processes if process.pid != node.unit.main_pid and process.state != "Z"]
    if not unmanaged or node.unit.active in ("", "active") or node.unit.is_changing:
        return
    pids = " ".join(str(process.pid) for process in unmanaged)
    evidence = [
        Evidence(f"process {process.pid}: {process.command or 'corosync'}", node.name, "/proc") for process in unmanaged
    ]
    evidence.append(Evidence(_describe_unit(node), node.name, "systemctl show corosync"))
    if logged := last_line(node.journal, "already-running"):
        evidence.append(Evidence(logged, node.name, "journal"))
    container = next((process.container for process in unmanaged if process.container), "")
    if container:
        what = f"corosync is running in {container} on {node.name}, and not as the corosync service."
        why = "That corosync may belong to another cluster. The service cannot start while it holds the lock or ports."
        manual = (
            f"Give {container} its own network namespace and /run directory, or stop it if it is not needed. "
            "Then run `corotui start`."
        )
        remedy = Remedy(f"isolate the two corosync instances on {node.name}", node.name, manual=manual)
    else:
        what = f"corosync is running outside the service on {node.name}."
        why = "The service cannot start while that process holds the lock, and does not restart it if it exits."
        title = f"terminate process {pids} and start the service on {node.name}"
        remedy = remedies.start(context, node, title)
        remedy = replace(remedy, manual_commands=(f"kill {pids}", *remedy.manual_commands))
    has_effect = node.unit.has_failed or context.is_outside_ring(node.name)
    yield Finding(
        Severity.ERROR if has_effect else Severity.WARNING,
        "already-running",
        what,
        place=f"process {pids}",
        is_dormant=not has_effect,
        why=why,
        evidence=tuple(evidence),
        remedies=(remedy,),
        basis=SEEN,
    )


def service_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`corosync-masked`, `corosync-service-missing`, `corosync-service-refused`: the service cannot be started."""
    name = node.name
    load = node.unit.load
    if load not in _UNUSABLE:
        return
    match load:
        case "masked":
            code = "corosync-masked"
            what = f"The corosync service is masked on {name} and cannot be started."
            why = "An operator or an interrupted package installation may have masked the service."
            remedy = remedies.start(context, node, f"unmask and start corosync on {name}")
        case "not-found":
            code = "corosync-service-missing"
            what = f"corosync is installed on {name}, but its service does not exist."
            why = "The unit file may have been removed, or corosync was built without one."
            remedy = _reinstall_service(context, node)
        case _:
            code = "corosync-service-refused"
            what = f"systemd cannot load corosync.service on {name}."
            why = "The unit file or one of its drop-in files contains an invalid setting."
            manual = (
                f"Run `systemctl status corosync` on {name} to find the invalid line. "
                "Correct the line, then run `systemctl daemon-reload`."
            )
            remedy = Remedy(f"correct corosync.service on {name}", name, manual=manual)
    evidence = (
        Evidence(_NO_PROCESS, name, "/proc"),
        Evidence(f"the load state of the unit is {load}", name, "systemctl show corosync"),
    )
    yield Finding(Severity.ERROR, code, what, why=why, evidence=evidence, remedies=(remedy,), basis=REPORTED)


def _reinstall_service(context: DiagnosisContext, node: NodeEvidence) -> Remedy:
    reinstall = " && ".join(reinstall_corosync(node.facts))
    if not reinstall:
        manual = (
            "Copy init/corosync.service from the corosync source tree to /etc/systemd/system, "
            "then run `systemctl daemon-reload`."
        )
        return Remedy(f"install corosync.service on {node.name}", node.name, manual=manual)
    install = f"systemctl cat corosync >/dev/null 2>&1 || {{ {reinstall}; }}"
    commands = ("systemctl daemon-reload", install, "systemctl daemon-reload")
    return remedies.start(context, node, f"reinstall corosync.service on {node.name}", first=commands)


def stopped(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`daemon-stopped`: corosync is installed and its files are valid, but it is not running.

    The fix does not start corosync if the last start failed because of a unit condition, a dependency or a drop-in.
    """
    if not node.view.corosync_version or node.unit.load in _UNUSABLE or find_start_failure(node) is not None:
        return
    evidence = [Evidence(_NO_PROCESS, node.name, "/proc")]
    if node.unit.load:
        evidence.append(Evidence(_describe_unit(node), node.name, "systemctl show corosync"))
    if node.conf_test is not None and node.conf_test.code == 0:
        # The test reads a copy, and so does not see uidgid.d or the options of the unit.
        evidence.append(Evidence("a copy of corosync.conf passes the test", node.name, "corosync -t"))
    lines = _since_start(node, context.node_ids.get(node.name))
    ended = next((line for key in _EXIT_MESSAGES if (line := last_line(lines, key))), "")
    # If corosync logged a failure reason, it no longer applies. Otherwise `find_start_failure` would have returned it.
    never_ran = bool(last_line(lines, "failed-to-start", *_NOT_ATTEMPTED)) and not _last_reason(node.journal)
    reason = find_message(f"exit {node.unit.exit_code}") if node.unit.has_failed and node.unit.exit_code else None
    if explanation := explain_line(ended, lambda message: message.key in _SYSTEMD_MESSAGES):
        reason = explanation.message
    elif reason and reason.findings and not never_ran:
        reason = None
    if ended:
        evidence.append(Evidence(ended, node.name, "journal"))
    remedy = remedies.start(context, node)
    is_blocked = matches_entry(ended, *_NOT_ATTEMPTED) and CONF_PATH not in ended  # Debian 12's unit requires that file
    if is_blocked or ((never_ran or reason) and any(map(_RESTRICTS.search, node.drop_ins))):
        evidence += unit_changes(node)
        files = format_list([line.partition(": ")[0] for line in node.drop_ins]) or "the reported problem"
        manual = (
            f"Run `systemctl status corosync` on {node.name} to see why the last start failed. Correct {files}, "
            "then run `systemctl daemon-reload` and `corotui start`."
        )
        remedy = Remedy(f"correct corosync.service on {node.name}", node.name, manual=manual)
    how = "failed to start" if last_line(lines, "failed-to-start", *_NOT_ATTEMPTED) else "is stopped"
    if not never_ran and node.unit.result in ("signal", "core-dump", "oom-kill"):
        how = "was killed" if node.unit.exit_status in (9, 15) else "crashed"  # signal(7)
    yield Finding(
        Severity.ERROR,
        "daemon-stopped",
        f"corosync {how} on {node.name}.",
        why=reason.means if reason else "",
        evidence=tuple(evidence),
        remedies=(remedy,),
        basis=_in_transition(node) if exited_recently(node) else SEEN,
    )


def _describe_unit(node: NodeEvidence) -> str:
    unit = node.unit
    text = f"the service is {unit.active or 'unknown'}"
    if unit.is_queued:
        text += " and is waiting for other units"
    if unit.result not in ("", "success"):
        text += f" ({unit.result})"
    return f"{text}, last exit code {unit.exit_code}" if unit.exit_code else text


def unit_changes(node: NodeEvidence) -> list[Evidence]:
    """Return evidence for each drop-in file that modifies corosync.service."""
    return [
        Evidence(f"corosync.service is modified by {line}", node.name, "systemctl cat corosync")
        for line in node.drop_ins
    ]


def _since_start(node: NodeEvidence, node_id: int | None) -> list[str]:
    """Return the journal lines since corosync last started, excluding messages about the shutdown of other nodes."""
    own = f"Node {node_id} was"
    lines = [
        line
        for line in node.journal[-40:]
        if node_id is None or own in line or not matches_entry(line, "shut-down-by-sysadmin")
    ]
    start = max(
        (index for index, line in enumerate(lines) if matches_entry(line, "ready", "unit-starting")), default=-1
    )
    return lines[start + 1 :]


@dataclass(frozen=True, slots=True)
class StartFailure:
    """The reason that corosync reported for a failed start."""

    code: str
    """The finding code."""
    text: str
    """corosync's error message."""
    subject: str
    """The path, name or number that corosync's error message refers to, if any."""
    evidence: tuple[Evidence, ...]
    """The evidence for the start failure, from `corosync -t`, the log and the exit code of the service."""
    certain: bool
    """True if two sources agree on the reason for the failure, or if `corosync -t` rejects the current files."""


def find_start_failure(node: NodeEvidence) -> StartFailure | None:
    """Return the reason why corosync fails to start, or None if it is running or nothing prevents a start."""
    if not node.reachable or node.view.running:
        return None
    reason = logged = _logged_reason(node)
    test = node.conf_test
    evidence: list[Evidence] = []
    is_refused = test is not None and test.code != 0
    if test is not None and is_refused:
        reason = match_reason(test.text) or logged or Reason(start_reasons.CONF, test.text or "no reason was given", "")
        evidence.append(Evidence(reason.text, node.name, "corosync -t"))
    elif test is not None and logged is not None:
        tested_for = {start_reasons.AUTHKEY, start_reasons.NODELIST, start_reasons.LOG, start_reasons.NAME}
        if logged.code in tested_for or (logged.code == start_reasons.CONF and node.unit.exit_code != 20):
            return None  # the files have been corrected since that start
    if reason is None:
        return None
    if reason.code == start_reasons.NAME and parse_address(reason.subject) is not None:
        reason = reason._replace(code=start_reasons.CONF)  # an IP address that the file's ip_version excludes
    if logged is not None and logged.code == reason.code:
        evidence.append(Evidence(logged.text, node.name, "journal"))
    ended = find_message(f"exit {node.unit.exit_code}")
    if ended is not None and reason.code in ended.findings:
        evidence.append(Evidence(f"exit code {node.unit.exit_code}", node.name, "systemctl show corosync"))
    return StartFailure(*reason, tuple(evidence), certain=is_refused or len(evidence) > 1)


def _logged_reason(node: NodeEvidence) -> Reason | None:
    """Return the logged reason why corosync's last start failed, or None if there is none or it no longer applies."""
    reason = _last_reason(node.journal) or _last_reason(node.log)
    if reason is None or (reason.code == start_reasons.RUNNING and not node.processes):
        return None  # the other daemon has exited
    if reason.code == start_reasons.VERSION and node.conf is not None:
        version = summarise_conf_of(node.conf, node).cmap.get("totem.config_version")
        return None if version == reason.subject else reason  # equal if the file has been updated since
    return reason


def _last_reason(lines: tuple[str, ...]) -> Reason | None:
    for line in reversed(lines):
        if reason := match_reason(line):
            return reason
        if matches_entry(line, "unit-starting", "ready"):
            return None
    return None


def start_failed(context: DiagnosisContext, node: NodeEvidence, *, reasons: Collection[str]) -> Iterator[Finding]:
    """Report the node's start failure if its code is one of `reasons`."""
    failure = find_start_failure(node)
    if failure is None or failure.code not in reasons:
        return
    what, why, remedy = _explain_failure(context, node, failure)
    evidence = [*failure.evidence]
    if (state := node.directories.get(failure.subject, "ok")) != "ok":
        evidence.append(Evidence(f"{failure.subject} is {state}", node.name, f"ls -ld {failure.subject}"))
    if failure.code in CONF_REASONS:
        evidence += list_changes(node.name, context.differences.get(node.name, ()))
    basis = REPORTED
    if not failure.certain:
        basis = second_hand(f"Run `{command('corotui', 'start', node.name)}`. The same error confirms the cause.")
    yield Finding(
        Severity.ERROR,
        failure.code,
        what,
        place=_failure_location(failure),
        why=why,
        evidence=tuple(evidence),
        remedies=remedy,
        basis=basis,
        breaks=(Subject(Part.RESTARTS, node.name),),
    )


def _failure_location(failure: StartFailure) -> str:
    if match := _PLACE.search(failure.text):
        return match[1]
    return failure.subject if failure.subject.startswith("/") else ""


def _log_directory(node: NodeEvidence, failure: StartFailure) -> str:
    """Return the missing directory of the log file, or "". The message may have lost a part of it to redaction."""
    for path, state in node.directories.items():
        if state == "missing" and path not in (STATE_DIR, CONF_DIR):
            return path
    return "" if REDACTED in failure.text else failure.subject.rpartition("/")[0]


def _explain_log_failure(
    context: DiagnosisContext, node: NodeEvidence, failure: StartFailure
) -> tuple[str, str, tuple[Remedy, ...]]:
    why = "corosync does not start if it cannot open its log file."
    path = _log_directory(node, failure)
    state = node.directories.get(path, "missing")
    fixes = (_directory_remedy(context, node, path, state),) if path else ()
    if node.directories.get(path) == "missing":
        return f"{path} is missing on {node.name}.", why, fixes
    return f"corosync on {node.name} cannot open its log file: {failure.text}", why, fixes


def _explain_failure(
    context: DiagnosisContext, node: NodeEvidence, failure: StartFailure
) -> tuple[str, str, tuple[Remedy, ...]]:
    """Return the summary, the explanation and the remedies for a start failure."""
    name = node.name
    match failure.code:
        case start_reasons.AUTHKEY:
            what = f"corosync on {name} cannot read its authkey: {failure.text}"
            if failure.subject.isdigit():
                what = f"The authkey on {name} is too short."
            elif node.has_no_authkey and context.reads_authkey(name):
                what = f"{name} has no authkey."
            return (
                what,
                "corosync.conf enables encryption, which requires the same authkey on all nodes.",
                (_key_remedy(context, node),),
            )
        case start_reasons.NODELIST:
            host = f" ({node.facts.hostname})" if node.facts.hostname else ""
            return (
                f"{name} is not listed in the nodelist of its own corosync.conf.",
                f"corosync searches the nodelist for the local host name{host}, and then for a local IP address.",
                _conf_remedy(context, node),
            )
        case start_reasons.LOG:
            return _explain_log_failure(context, node, failure)
        case start_reasons.STATE:
            state = node.directories.get(STATE_DIR, "ok")
            problem = "must exist, be writable and have free space" if state == "ok" else f"is {state}"
            return (
                f"corosync on {name} could not use its state directory at its last start.",
                f"{STATE_DIR} {problem}.",
                (_directory_remedy(context, node, STATE_DIR, state),),
            )
        case start_reasons.VERSION:
            return (
                f"corosync exited on {name} because its corosync.conf is older than the cluster's.",
                f"The cluster uses config_version {failure.subject}. A node with a different version cannot join.",
                _conf_remedy(context, node),
            )
        case start_reasons.NAME if not failure.subject:
            return (
                f"A node's address is empty in the corosync.conf on {name}.",
                "Each ringX_addr in the nodelist needs an address or a host name.",
                _conf_remedy(context, node),
            )
        case start_reasons.NAME:
            return (
                f"{name} cannot resolve {failure.subject}, which is used in its corosync.conf.",
                "corosync does not start unless it can resolve every node address.",
                (_hosts_remedy(context, node, failure.subject),),
            )
        case start_reasons.LIBRARY:
            return (
                f"corosync on {name} could not load {failure.subject or 'a required library'}.",
                "The linker cache may be outdated after a source build, or a crypto plugin package may be missing.",
                (_library_remedy(context, node, failure.subject),),
            )
    return (
        f"corosync on {name} rejects its corosync.conf: {failure.text}",
        "" if _PLACE.search(failure.text) else _first_conf_error(context, node),
        _conf_remedy(context, node, failure.text),
    )


def _first_conf_error(context: DiagnosisContext, node: NodeEvidence) -> str:
    """Return the first error that `corotui conf check` finds in the node's corosync.conf.

    Unlike corosync's own message, this error always includes the line number.
    """
    found = conf_diagnostics(parse(node.conf or b""), context.release, {node.name: node.facts})
    return next(
        (f"{finding.place}: {finding.what} {finding.why}" for finding in found if finding.severity is Severity.ERROR),
        "",
    )


def _conf_remedy(context: DiagnosisContext, node: NodeEvidence, text: str = "") -> tuple[Remedy, ...]:
    """Return a remedy for an invalid configuration file, normally a copy of the reference configuration.

    The remedy is manual if corosync rejects the reference too, or if the error message `text` refers to another file.
    """
    path = named[0] if (named := _FILE.search(text)) else CONF_PATH
    if path == CONF_PATH and node.view.pmxcfs is not None and not node.view.pmxcfs.conf_differs and text:
        return (remedies.CORRECT_SHARED_CONF,)
    if path != CONF_PATH or context.reference_conf in (None, node.conf) or remedies.copy_conf(context, node) is None:
        file = f"{path} on {node.name}"
        return (Remedy(f"correct {file}", node.name, manual=f"Correct {file} and test it with `corosync -t`."),)
    return remedies.conf_remedies(context, node)


def _library_remedy(context: DiagnosisContext, node: NodeEvidence, library: str) -> Remedy:
    title = f"restore {library or 'the missing library'} on {node.name}"
    return remedies.start(context, node, title, first=restore_library(node.facts, library))


def _key_remedy(context: DiagnosisContext, node: NodeEvidence) -> Remedy:
    reads_usual = context.reads_authkey(node.name)  # a key at a custom path cannot be copied here
    holders = [other.name for other in context.nodes if other is not node and context.authkey(other) is not None]
    if holders and reads_usual:
        source = min(holders, key=context.is_outside_ring)
        return remedies.start(
            context, node, f"copy the authkey from {source} to {node.name}", action=CopyAuthkey(source)
        )
    manual = "Run `corotui apply`. It copies the authkey from another node, or generates one if no node has a key."
    return Remedy("install the authkey", node.name, manual=manual)


def _hosts_remedy(context: DiagnosisContext, node: NodeEvidence, name: str) -> Remedy:
    """Return a remedy that adds a host name to /etc/hosts, or manual steps if no other node can resolve the name."""
    known = [ip for other in context.nodes for ip in context.resolve(name, other.name) if not ip.is_loopback]
    if known and parse_address(name) is None:
        correct = correct_names_remedy(node.name, {name: str(known[0])})
        return remedies.start(context, node, correct.title, first=correct.commands)
    manual = f"Add {name} to /etc/hosts on {node.name}, or use an IP address in corosync.conf."
    return Remedy(f"add {name} to /etc/hosts on {node.name}", node.name, manual=manual)


def _directory_remedy(context: DiagnosisContext, node: NodeEvidence, path: str, state: str) -> Remedy:
    """Return a remedy that creates a missing directory, or manual instructions for any other write failure."""
    if state != "missing":
        manual = f"Check the mount options with `findmnt -T {quote(path)}` and the free space with `df {quote(path)}`."
        return Remedy(f"make {path} writable on {node.name}", node.name, manual=manual)
    commands = (command("install", "-d", "-m", "0755", path), restore_labels(quote(path)))
    title = f"create {path} on {node.name}"
    if node.view.running:
        return Remedy(title, node.name, commands, verify=f"test -d {quote(path)}")
    return remedies.start(context, node, title, first=commands)


def directory_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """Report directories that corosync needs and that are missing, read-only or full, before a start fails.

    The finding codes are `log-directory-missing`, `state-directory` and `disk-room`.
    """
    for path, state in node.directories.items():
        if state == "ok" or path == CONF_DIR:
            continue
        is_full = state == "full"
        if is_full:
            code = "disk-room"
            effect = "corosync cannot write there"
            manual = "Delete or move files to free space on the file system."
            remedy = Remedy(f"free disk space in {path} on {node.name}", node.name, manual=manual)
        else:
            code = start_reasons.STATE if path.startswith(STATE_DIR) else start_reasons.LOG
            effect = "corosync needs this directory to start"
            remedy = _directory_remedy(context, node, path, state)
        yield Finding(
            Severity.WARNING if node.view.running or is_full else Severity.ERROR,
            code,
            f"{path} is {state} on {node.name}. {effect}.",
            place=path,
            evidence=(Evidence(f"{path} is {state}", node.name, f"ls -ld {path}; df {path}"),),
            remedies=(remedy,),
            breaks=(Subject(Part.WRITABILITY, node.name),) if state == "read-only" else (),
            is_dormant=node.view.running,
            basis=SEEN,
        )


def not_enabled(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-enabled`: corosync does not start at boot on this node, although it does on most nodes."""
    states = [other.facts.corosync.service.enabled for other in context.nodes if other.facts.taken_at]
    if node.facts.corosync.service.enabled != "disabled" or 2 * states.count("enabled") <= len(states):
        return
    manager = node.facts.service_manager or ServiceManager.SYSTEMD
    source = "systemctl is-enabled corosync" if manager is ServiceManager.SYSTEMD else "/etc/rc3.d"
    yield Finding(
        Severity.WARNING,
        "not-enabled",
        f"corosync is not enabled to start at boot on {node.name}.",
        why="The service is enabled on most other nodes. After a reboot, this node rejoins only if another unit, "
        "such as Pacemaker's, starts corosync.",
        evidence=(Evidence("the service is disabled", node.name, source),),
        remedies=(Remedy(f"enable corosync on {node.name}", node.name, (manager.enable_command,), decides=True),),
        basis=REPORTED,
    )


def pacemaker_not_enabled(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`pacemaker-not-enabled`: Pacemaker does not start at boot on this node, although it does on most other nodes."""
    commands = remedies.enable_pacemaker(context, node.name)
    is_stopped = any(found.code == PACEMAKER_STOPPED and found.node == node.name for found in context.found)
    if commands and node.facts.pacemaker_enabled == "disabled" and not is_stopped:  # that fix also enables it
        yield Finding(
            Severity.WARNING,
            "pacemaker-not-enabled",
            f"Pacemaker is not enabled to start at boot on {node.name}.",
            why="The service is enabled on most other nodes. After a reboot, this node will not run resources.",
            evidence=(Evidence("the service is disabled", node.name, "systemctl is-enabled pacemaker"),),
            remedies=(Remedy(f"enable Pacemaker on {node.name}", node.name, commands, decides=True),),
            basis=REPORTED,
        )


def no_realtime(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`no-realtime`: corosync has normal scheduling priority, although real-time priority is configured."""
    if node.scheduling_policy != 0 or context.reference_summary.cmap.get(SCHED_RR, "yes") not in ("yes", "on"):
        return
    evidence = [Evidence("the scheduling policy is SCHED_OTHER", node.name, "/proc/PID/stat")]
    if refused := last_line(without_ended(node.journal), "no-realtime"):
        evidence.append(Evidence(refused, node.name, "journal"))
    manual = (
        "Give the unit or container CAP_SYS_NICE. If it has that, set `move_to_root_cgroup: yes` in the `system` "
        f"section of corosync.conf. Then restart corosync on {node.name}."
    )
    own = context.summaries.get(node.name)
    if own is not None and own.cmap.get(SCHED_RR) == "no":
        manual = f"Remove `sched_rr: no` from corosync.conf on {node.name}. Then restart corosync there."
    yield Finding(
        Severity.WARNING,
        "no-realtime",
        f"corosync on {node.name} is running without real-time priority.",
        why="Under high load, corosync may miss the token timeout, and the other nodes will declare the node dead.",
        evidence=tuple(evidence),
        remedies=(Remedy(f"enable real-time priority for corosync on {node.name}", node.name, manual=manual),),
        basis=SEEN,
    )


def log_not_read(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`log-not-read`: a log file was skipped because users other than root could have modified it."""
    for line in node.refused_logs:
        yield Finding(
            Severity.INFO,
            "log-not-read",
            f"A corosync log file on {node.name} was skipped ({line}).",
            place=line.partition(": ")[0],
            why="A log that users other than root can modify is not reliable evidence.",
            basis=SEEN,
        )
