"""Nodes on which corosync does not run or does not answer: out of reach, not installed, stopped, hung, or refusing to
start. The sentences and exit codes by which it refuses are those of the dictionary, messages/.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from corotui.cluster.commands import ServiceManager, command, quote
from corotui.cluster.finding import (
    NODE_UNREACHABLE,
    SETTLING,
    CopyAuthkey,
    Evidence,
    Finding,
    Remedy,
    Severity,
)
from corotui.cluster.phrasing import format_clock, format_list
from corotui.conf.constants import CONF_DIR, CONF_PATH, STATE_DIR
from corotui.conf.document import parse
from corotui.conf.host import parse_address
from corotui.doctor import remedies
from corotui.doctor.causes.files import SCHED_RR, list_changes
from corotui.doctor.context import DiagnosisContext, logged_at, summarise_conf_of
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.traffic import STATS, ended_just_now
from corotui.errors import AFTER_SILENCE
from corotui.messages import explain_line, find_message, last_line, says, start_reasons
from corotui.messages.start_reasons import Reason, causal_lines, match_reason
from corotui.network.names import correct_names_remedy
from corotui.prerequisites.corosync import conf_diagnostics
from corotui.prerequisites.packages import bring_library, reinstall_corosync
from corotui.ssh.remote_script import MISSING_SECTION

SLOW_NODE = "node-slow"
"""Code of the finding that nothing on a node ends in time, corosync's tools among the rest."""
_STATES = {
    "T": "stopped by a signal",
    "F": "frozen with its control group",
    "t": "held by a debugger",
    "D": "waiting for a disk",
    "Z": "ended, not yet reaped",
}
_UNUSABLE = frozenset({"masked", "not-found", "bad-setting", "error"})
"""States of a unit that systemd cannot start (LoadState, systemctl(1))."""
_NOT_TRIED = ("condition-unmet", "dependency-failed")
_OF_SYSTEMD = (*_NOT_TRIED, "step-failed", "start-timeout", "oom-killed")
_ENDS = (
    *_OF_SYSTEMD,
    "process-killed",
    "process-dumped",
    "process-exited",
    "shut-down-by-sysadmin",
    "exiting-normally",
)
"""Keys of the messages that say how a daemon ended, the most telling first."""
_RESTRICTS = re.compile(r"=|Exec|^\S+[^:]$")
"""Matches a drop-in with a limit, a condition or a command, or of which a report has the name alone."""
_PLACE = re.compile(r"(corosync\.conf:\d+)")
_FILE = re.compile(r"/etc/corosync/[^\s:]+")
CONF_REASONS = (start_reasons.CONF, start_reasons.NODELIST, start_reasons.VERSION)
"""Reasons for which corosync refuses to start, and which another corosync.conf removes."""


def unreachable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`node-unreachable`: ssh fails. Whether the ring still has the node tells a dead host from a stopped sshd."""
    links = [
        (peer.name, link) for peer in context.nodes if peer.runs for link in peer.view.links if link.peer == node.name
    ]
    up, down = ({link.link for _, link in links if link.connected is state} for state in (True, False))
    seen_by = ", ".join(dict.fromkeys(name for name, _ in links))
    evidence, reason = [Evidence(node.error, node.name, "ssh")], node.error.rstrip(".")
    if node.name in context.ring.members:
        what, why = f"{node.name} cannot be asked, though it is in the ring: {reason}.", ""
        evidence.append(Evidence(f"{node.name} is a member of the ring", seen_by, "corosync-quorumtool -s"))
        if up and (lost := format_list([str(number) for number in sorted(down - up)])):
            shown = f"link {lost} to it is down, link {format_list([str(number) for number in sorted(up)])} is up"
            evidence.append(Evidence(shown, seen_by, STATS))
            why = f"Its interface or network of link {lost} is down, and ssh goes that way. "
            why += "Log in from another node, by its address of a link that is up."
    else:
        what, why = (
            f"{node.name} cannot be asked: {reason}.",
            "Without a connection nothing more can be found out about it.",
        )
        if down and not up:
            evidence.append(Evidence(f"all links to {node.name} are down", seen_by, STATS))
    manual = node.next_step or AFTER_SILENCE
    yield Finding(
        Severity.ERROR,
        NODE_UNREACHABLE,
        what,
        why=why,
        evidence=tuple(evidence),
        remedies=(Remedy(f"make {node.name} reachable", node.name, privileged=False, manual=manual),),
    )


def not_installed(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-installed`: the node has no corosync program. Then nothing else about it is a fault."""
    if node.view.corosync_version or node.facts.corosync.path or not node.has_whole_facts:
        return
    evidence = [Evidence("no program named corosync", node.name, "command -v corosync")]
    if node.unit.load == "not-found":
        evidence.append(Evidence("no corosync.service", node.name, "systemctl show corosync"))
    manual = "Run `corotui apply`, or use the step Software of the console."
    yield Finding(
        Severity.ERROR,
        "not-installed",
        f"{node.name} has no corosync.",
        evidence=tuple(evidence),
        remedies=(Remedy(f"install corosync on {node.name}", node.name, manual=manual),),
    )


def service_changes(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`settling`: the service starts or stops just now."""
    what = f"corosync on {node.name} {'stops' if node.unit.active == 'deactivating' else 'starts'} just now."
    evidence = (Evidence(_describe_unit(node), node.name, "systemctl show corosync"),)
    yield Finding(Severity.ERROR, SETTLING, what, evidence=evidence, certain=False)


def _is_slow(context: DiagnosisContext, node: NodeEvidence) -> bool:
    """Whether a node's corosync may work though its tools get no answer in time.

    Other tools did not end either; a tool was ended while it printed the answer; or the ring of others has the node.
    """
    answer = node.report.sections.get("cmap", MISSING_SECTION) if node.report is not None else MISSING_SECTION
    views = [other.view for other in context.nodes if other is not node and not other.view.hung]
    is_cut = answer.timed_out and bool(answer.text)
    return node.is_slow or (not node.is_frozen and (is_cut or any(node.name in view.members for view in views)))


def too_slow(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`node-slow`: nothing on the node ends in time. Its corosync may be well, as its priority is higher.

    That is an error only where others have a ring without it.
    """
    if _is_slow(context, node):
        manual = f"Look at `uptime`, `top` and `dmesg` on {node.name}, then ask the doctor again."
        yield Finding(
            Severity.ERROR if context.ring.members and context.is_outside_ring(node.name) else Severity.WARNING,
            SLOW_NODE,
            f"{node.name} is too slow to say how its corosync is.",
            why="The machine is overloaded, or a disk of it does not answer.",
            evidence=tuple(Evidence(text, node.name, "ssh") for text in (node.hung or (node.view.error,))),
            remedies=(Remedy(f"see what {node.name} is busy with", node.name, manual=manual),),
            certain=False,
        )


def without_descriptors(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`descriptors-used-up`: the daemon runs, and refuses each connection for want of file descriptors."""
    lines = [line for line in node.journal if says(line, "descriptors-used-up")]
    if lines:
        since = format_clock(logged_at(lines[0]) - node.clock_offset)
        yield Finding(
            Severity.ERROR,
            "descriptors-used-up",
            f"corosync on {node.name} has no file descriptors left, and answers nobody.",
            why="A program opens connections and never closes them, or the limit of the service is low.",
            evidence=(
                Evidence(lines[-1], node.name, "journal"),
                Evidence(f"it says so {len(lines)} times since {since}, or earlier", node.name, "journal"),
            ),
            remedies=(remedies.start(context, node, f"restart corosync on {node.name}"),),
        )


def hung(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`daemon-hung`: the process runs, but its tools get no answer. A stuck gather state looks the same."""
    if _is_slow(context, node):
        return
    evidence = [Evidence("corosync's tools get no answer within 5 s", node.name, "timeout 5 corosync-cmapctl")]
    for process in node.processes:
        state = _STATES.get(process.state, f"in state {process.state}")
        evidence.append(Evidence(f"process {process.pid} is {state}", node.name, f"/proc/{process.pid}/status"))
    remedy = remedies.start(context, node, f"restart corosync on {node.name}")
    what, why = "runs but does not answer", "It may be stuck while it forms a ring (check the MTU), or broken."
    if node.is_frozen:
        what, why, remedy = _thaw(node)
    yield Finding(
        Severity.ERROR,
        "daemon-hung",
        f"corosync on {node.name} {what}.",
        place=f"process {node.processes[0].pid}" if node.processes else "",
        why=why,
        evidence=tuple(evidence),
        remedies=(remedy,),
        certain=bool(node.processes),
    )


def _thaw(node: NodeEvidence) -> tuple[str, str, Remedy]:
    """What keeps a frozen daemon from running on, why, and what lets it continue."""
    title = f"let corosync on {node.name} continue"
    stopped = tuple(f"kill -CONT {process.pid}" for process in node.processes if process.state == "T")
    commands = ("systemctl thaw corosync",) if node.unit.is_frozen else stopped
    what, why = "is frozen by a signal (SIGSTOP)", "A person, a debugger or a snapshot sent it."
    if not stopped:
        what, why = "is frozen with its control group", "A backup, a snapshot or a container engine froze it."
    if not commands:
        manual = f"See what froze it: `cat /proc/{node.processes[0].pid}/cgroup` names the group. Thaw that."
        return what, why, Remedy(title, node.name, manual=manual)
    price, verify = f"{node.name} rejoins the ring by itself", "timeout 5 corosync-cmapctl totem.version"
    return what, why, Remedy(title, node.name, commands, consequence=price, verify=verify)


def beside_service(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`already-running`: a corosync that no service started holds the lock. The service's own exits with 18.

    While a service starts, systemd does not know its process yet.
    """
    unmanaged = [each for each in node.processes if each.pid != node.unit.main_pid and each.state != "Z"]
    if not unmanaged or node.unit.active in ("", "active") or node.unit.is_changing:
        return
    pids = " ".join(str(process.pid) for process in unmanaged)
    evidence = [Evidence(f"process {each.pid}: {each.command or 'corosync'}", node.name, "/proc") for each in unmanaged]
    evidence.append(Evidence(_describe_unit(node), node.name, "systemctl show corosync"))
    if logged := last_line(node.journal, "already-running"):
        evidence.append(Evidence(logged, node.name, "journal"))
    container = next((process.container for process in unmanaged if process.container), "")
    whose = f"of {container}, with files of its own," if container else "that was not started by its service"
    wait = f"i=0; while kill -0 {pids} 2>/dev/null && [ $i -lt 50 ]; do sleep 0.2; i=$((i+1)); done"
    if container:
        manual = f"Give {container} a network and a /run of its own, or stop it if it is not wanted. Then "
        remedy = Remedy(f"keep the two corosync on {node.name} apart", node.name, manual=f"{manual}`corotui start`.")
    else:
        title = f"end process {pids} and start the service on {node.name}"
        remedy = remedies.start(context, node, title, ending=(f"kill {pids}; {wait}",))
    yield Finding(
        Severity.ERROR if node.unit.has_failed or context.is_outside_ring(node.name) else Severity.WARNING,
        "already-running",
        f"A corosync {whose} runs on {node.name}; the service cannot start beside it.",
        place=f"process {pids}",
        why="It belongs to another cluster, and has the lock or the ports."
        if container
        else "When the machine restarts or the process ends, nothing starts it again.",
        evidence=tuple(evidence),
        remedies=(remedy,),
    )


def service_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`corosync-masked`, `corosync-service-missing` and `corosync-service-refused`: nothing can start the daemon."""
    name, load = node.name, node.unit.load
    if load not in _UNUSABLE:
        return
    match load:
        case "masked":
            code, what = "corosync-masked", f"The service corosync is masked on {name}: nothing can start it."
            why = "Somebody did so, or an installation that was cut off."
            remedy = remedies.start(context, node, f"unmask and start corosync on {name}")
        case "not-found":
            code, what = "corosync-service-missing", f"corosync is on {name} without a service that could start it."
            why = "Its file was removed, or corosync was built without it."
            again = " && ".join(reinstall_corosync(node.facts))
            install = f"systemctl cat corosync >/dev/null 2>&1 || {{ {again}; }}"
            commands = ("systemctl daemon-reload", install, "systemctl daemon-reload")
            manual = "Copy init/corosync.service of corosync's source to /etc/systemd/system, then daemon-reload."
            remedy = (
                remedies.start(context, node, f"install the service of corosync on {name} again", first=commands)
                if again
                else Remedy(f"give {name} a service of corosync", name, manual=manual)
            )
        case _:
            code, what = "corosync-service-refused", f"systemd refuses the file of the service corosync on {name}."
            why = "The file or a drop-in of it has a setting that systemd cannot use."
            manual = "`systemctl status corosync` there names the line. Correct it, then `systemctl daemon-reload`."
            remedy = Remedy(f"correct the service of corosync on {name}", name, manual=manual)
    evidence = (
        Evidence("no corosync of root runs", name, "/proc"),
        Evidence(f"systemd says {load}", name, "systemctl show corosync"),
    )
    yield Finding(Severity.ERROR, code, what, why=why, evidence=evidence, remedies=(remedy,))


def stopped(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`daemon-stopped`: corosync is installed and does not run, though its files would let it start.

    No start is offered where the last one failed at the unit: by a condition, another unit, or the operator's settings.
    """
    if not node.view.corosync_version or node.unit.load in _UNUSABLE or find_start_failure(node) is not None:
        return
    evidence = [Evidence("no corosync of root runs", node.name, "/proc")]
    if node.unit.load:
        evidence.append(Evidence(_describe_unit(node), node.name, "systemctl show corosync"))
    if node.conf_test is not None and node.conf_test.code == 0:
        evidence.append(Evidence("its configuration is accepted", node.name, "corosync -t"))
    lines = _since_start(node, context.node_ids.get(node.name))
    ended = next((line for key in _ENDS if (line := last_line(lines, key))), "")
    # A reason that corosync logged is over: else its own finding would stand here.
    never_ran = bool(last_line(lines, "failed-to-start", *_NOT_TRIED)) and not _last_reason(node.journal)
    reason = find_message(f"exit {node.unit.exit_code}") if node.unit.has_failed and node.unit.exit_code else None
    if said := explain_line(ended, lambda message: message.key in _OF_SYSTEMD):
        reason = said.message
    elif reason and reason.findings and not never_ran:
        reason = None
    logged = (*(causal_lines(lines)[:2] if never_ran else ()), ended)
    evidence += [Evidence(line, node.name, "journal") for line in dict.fromkeys(logged) if line]
    remedy = remedies.start(context, node)
    is_held = says(ended, *_NOT_TRIED) and CONF_PATH not in ended  # Debian 12 starts no corosync without that file
    if is_held or ((never_ran or reason) and any(map(_RESTRICTS.search, node.drop_ins))):
        evidence += unit_changes(node)
        files = format_list([line.partition(": ")[0] for line in node.drop_ins]) or "what it names"
        manual = f"`systemctl status corosync` there tells of the last start. Correct {files}, then "
        manual += "`systemctl daemon-reload` and `corotui start`."
        remedy = Remedy(f"correct the service of corosync on {node.name}", node.name, manual=manual)
    how = "did not start" if never_ran else "is stopped"
    if not never_ran and node.unit.result in ("signal", "core-dump", "oom-kill"):
        how = "was killed" if node.unit.exit_status in (9, 15) else "crashed"  # signal(7)
    yield Finding(
        Severity.ERROR,
        "daemon-stopped",
        f"corosync {how} on {node.name}.",
        why=reason.means if reason else "",
        evidence=tuple(evidence),
        remedies=(remedy,),
        certain=not ended_just_now(node),
    )


def _describe_unit(node: NodeEvidence) -> str:
    unit = node.unit
    text = f"the service is {unit.active or 'unknown'}"
    if unit.is_queued:
        text += ", and systemd waits with it for what comes before"
    if unit.result not in ("", "success"):
        text += f" ({unit.result})"
    return f"{text}, last exit code {unit.exit_code}" if unit.exit_code else text


def unit_changes(node: NodeEvidence) -> list[Evidence]:
    """What the operator's own files change in corosync's unit."""
    return [Evidence(f"its unit is changed by {line}", node.name, "systemctl cat corosync") for line in node.drop_ins]


def _since_start(node: NodeEvidence, node_id: int | None) -> list[str]:
    """The lines of the journal since the last start. All nodes log that one was shut down: only its own line stays."""
    own = f"Node {node_id} was"
    lines = [
        line for line in node.journal[-40:] if node_id is None or own in line or not says(line, "shut-down-by-sysadmin")
    ]
    began = max((place for place, line in enumerate(lines) if says(line, "ready", "unit-starting")), default=-1)
    return lines[began + 1 :]


@dataclass(frozen=True, slots=True)
class StartFailure:
    """The reason that corosync gives for not starting."""

    code: str
    """Code of the finding."""
    text: str
    """corosync's own sentence."""
    subject: str
    """What the sentence names: a path, a name, a number; "" for nothing."""
    evidence: tuple[Evidence, ...]
    """Who says so: `corosync -t` about the files as they are now, the log, the exit code of the service."""
    certain: bool
    """Whether two pieces of evidence agree, or corosync refuses the files as they are now."""


def find_start_failure(node: NodeEvidence) -> StartFailure | None:
    """Why corosync does not start on a node; None where it runs, or where nothing keeps it from starting."""
    if not node.reachable or node.view.running:
        return None
    reason = logged = _logged_reason(node)
    test, evidence = node.conf_test, list[Evidence]()
    is_refused = test is not None and test.code != 0
    if test is not None and is_refused:
        reason = match_reason(test.text) or logged or Reason(start_reasons.CONF, test.text or "it does not say why", "")
        evidence.append(Evidence(reason.text, node.name, "corosync -t"))
    elif test is not None and logged is not None:
        tested_for = {start_reasons.AUTHKEY, start_reasons.NODELIST, start_reasons.LOG, start_reasons.NAME}
        if logged.code in tested_for or (logged.code == start_reasons.CONF and node.unit.exit_code != 20):
            return None  # the files have been mended since
    if reason is None:
        return None
    if reason.code == start_reasons.NAME and parse_address(reason.subject) is not None:
        reason = reason._replace(code=start_reasons.CONF)  # no name is missing: the file excludes its own addresses
    if logged is not None and logged.code == reason.code:
        evidence.append(Evidence(logged.text, node.name, "journal"))
    ended = find_message(f"exit {node.unit.exit_code}")
    if ended is not None and reason.code in ended.findings:
        evidence.append(Evidence(f"exit code {node.unit.exit_code}", node.name, "systemctl show corosync"))
    return StartFailure(*reason, tuple(evidence), certain=is_refused or len(evidence) > 1)


def _logged_reason(node: NodeEvidence) -> Reason | None:
    """The last known reason in the journal or else the log file, if it belongs to the last start and still holds."""
    reason = _last_reason(node.journal) or _last_reason(node.log)
    if reason is None or (reason.code == start_reasons.RUNNING and not node.processes):
        return None  # the other daemon has ended
    if reason.code == start_reasons.VERSION and node.conf is not None:
        version = summarise_conf_of(node.conf, node).cmap.get("totem.config_version")
        return None if version == reason.subject else reason  # else it has got the file of the ring since
    return reason


def _last_reason(lines: tuple[str, ...]) -> Reason | None:
    for line in reversed(lines):
        if reason := match_reason(line):
            return reason
        if says(line, "unit-starting", "ready"):
            return None
    return None


def refuses_to_start(context: DiagnosisContext, node: NodeEvidence, *, reasons: Collection[str]) -> Iterator[Finding]:
    """A finding for the reason that corosync gave for not starting, if it is one of `reasons`."""
    failure = find_start_failure(node)
    if failure is None or failure.code not in reasons:
        return
    what, why, remedy = _explain(context, node, failure)
    place, evidence = _PLACE.search(failure.text), [*failure.evidence]
    if (state := node.directories.get(failure.subject, "ok")) != "ok":
        evidence.append(Evidence(f"{failure.subject} is {state}", node.name, f"ls -ld {failure.subject}"))
    if failure.code in CONF_REASONS:
        evidence += list_changes(node.name, context.differences.get(node.name, ()))
    yield Finding(
        Severity.ERROR,
        failure.code,
        what,
        place=place[1] if place else failure.subject if failure.subject.startswith("/") else "",
        why=why,
        evidence=tuple(evidence),
        remedies=remedy,
        certain=failure.certain,
    )


def _explain(
    context: DiagnosisContext, node: NodeEvidence, failure: StartFailure
) -> tuple[str, str, tuple[Remedy, ...]]:
    """(what, why, remedies) of the finding for a failure."""
    name = node.name
    match failure.code:
        case start_reasons.AUTHKEY:
            short = failure.subject.isdigit()
            return (
                f"The key of {name} is too short." if short else f"{name} has no authkey.",
                "The configuration turns on encryption, and all nodes need the same key.",
                (_key_remedy(context, node),),
            )
        case start_reasons.NODELIST:
            host = f" ({node.facts.hostname})" if node.facts.hostname else ""
            return (
                f"{name} does not find itself in the nodelist of its corosync.conf.",
                f"corosync looks for its host name{host}, then for an address of its own.",
                _conf_remedy(context, node),
            )
        case start_reasons.LOG:
            path = failure.subject.rpartition("/")[0]
            return (
                f"{path or 'The log directory'} is missing on {name}; corosync cannot open its log and does not start.",
                "",
                (_directory_remedy(context, node, path, "missing"),) if path else (),
            )
        case start_reasons.STATE:
            state = node.directories.get(STATE_DIR, "ok")
            return (
                f"corosync cannot use its state directory on {name}.",
                f"{STATE_DIR} is {state}." if state != "ok" else "It must exist, be writable and have free space.",
                (_directory_remedy(context, node, STATE_DIR, state),),
            )
        case start_reasons.VERSION:
            return (
                f"{name} has an older corosync.conf than the ring and therefore left it.",
                f"The ring has config_version {failure.subject}; a node with another one may not join.",
                _conf_remedy(context, node),
            )
        case start_reasons.NAME:
            return (
                f"{name} cannot resolve {failure.subject}, which its corosync.conf names.",
                "corosync does not start as long as an address is unknown.",
                (_hosts_remedy(context, node, failure.subject),),
            )
        case start_reasons.LIBRARY:
            return (
                f"corosync on {name} does not find {f'the library {failure.subject}'.strip()}.",
                "After a build from source the linker cache may lack it. A crypto plugin may be in its own package.",
                (_library_remedy(context, node, failure.subject),),
            )
    return (
        f"corosync on {name} refuses its corosync.conf: {failure.text}",
        "" if _PLACE.search(failure.text) else _first_mistake(context, node),
        _conf_remedy(context, node, failure.text),
    )


def _first_mistake(context: DiagnosisContext, node: NodeEvidence) -> str:
    """What `corotui conf check` says of the node's file first, with the line, which corosync does not always name."""
    found = conf_diagnostics(parse(node.conf or b""), context.release, {node.name: node.facts})
    return next((f"{each.place}: {each.what} {each.why}" for each in found if each.severity is Severity.ERROR), "")


def _conf_remedy(context: DiagnosisContext, node: NodeEvidence, text: str = "") -> tuple[Remedy, ...]:
    """Copies the reference corosync.conf, unless that is the refused one, or corosync names another file in `text`."""
    path = named[0] if (named := _FILE.search(text)) else CONF_PATH
    if path != CONF_PATH or context.reference_conf in (None, node.conf) or remedies.copy_conf(context, node) is None:
        file = f"{path} on {node.name}"
        return (Remedy(f"correct {file}", node.name, manual=f"Correct {file} and test it with `corosync -t`."),)
    return remedies.conf_remedies(context, node)


def _library_remedy(context: DiagnosisContext, node: NodeEvidence, library: str) -> Remedy:
    title = f"bring {library or 'the library'} back on {node.name}"
    return remedies.start(context, node, title, first=bring_library(node.facts, library))


def _key_remedy(context: DiagnosisContext, node: NodeEvidence) -> Remedy:
    reads_usual = context.reads_authkey(node.name)  # else the others may have the key that its file names
    holders = [other.name for other in context.nodes if other is not node and context.authkey(other) is not None]
    if holders and reads_usual:
        source = min(holders, key=context.is_outside_ring)
        return remedies.start(context, node, f"copy the authkey of {source} to {node.name}", action=CopyAuthkey(source))
    manual = "Run `corotui apply`: it copies the key of the other nodes, or makes one if none has it."
    return Remedy("bring the key", node.name, manual=manual)


def _hosts_remedy(context: DiagnosisContext, node: NodeEvidence, name: str) -> Remedy:
    """Gives a name its address in /etc/hosts, if another node knows it."""
    known = [ip for other in context.nodes for ip in context.resolve(name, other.name) if not ip.is_loopback]
    if known and parse_address(name) is None:
        correct = correct_names_remedy(node.name, {name: str(known[0])})
        return remedies.start(context, node, correct.title, first=correct.commands)
    manual = f"Give {name} an address in /etc/hosts of {node.name}, or write the address into corosync.conf."
    return Remedy(f"add {name} to /etc/hosts of {node.name}", node.name, manual=manual)


def _directory_remedy(context: DiagnosisContext, node: NodeEvidence, path: str, state: str) -> Remedy:
    """Makes a missing directory. If something else keeps corosync from writing, the operator has to find it."""
    if state != "missing":
        manual = f"Check why {path} cannot be written: mount options (findmnt -T {path}), free space (df {path})."
        return Remedy(f"make {path} writable on {node.name}", node.name, manual=manual)
    restore = f"if command -v restorecon >/dev/null; then restorecon {quote(path)}; fi"
    commands, title = (command("install", "-d", "-m", "0755", path), restore), f"create {path} on {node.name}"
    if node.view.running:
        return Remedy(title, node.name, commands, verify=f"test -d {quote(path)}")
    return remedies.start(context, node, title, first=commands)


def directory_unusable(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`log-directory-missing`, `state-directory` and `disk-room` while corosync runs, or before its first start."""
    for path, state in node.directories.items():
        if state == "ok" or path == CONF_DIR:
            continue
        code, is_full = start_reasons.STATE if path.startswith(STATE_DIR) else start_reasons.LOG, state == "full"
        what, remedy = "corosync does not start without it", _directory_remedy(context, node, path, state)
        if is_full:
            code, what = "disk-room", "corosync runs on and cannot write its log there"
            remedy = Remedy(f"make room in {path} on {node.name}", node.name, manual="Remove or move what fills it.")
        yield Finding(
            Severity.WARNING if node.view.running or is_full else Severity.ERROR,
            code,
            f"{path} is {state} on {node.name}; {what}.",
            place=path,
            evidence=(Evidence(f"{path} is {state}", node.name, f"ls -ld {path}; df {path}"),),
            remedies=(remedy,),
        )


def not_enabled(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`not-enabled`: the service does not start with the machine, while that of most nodes does."""
    states = [other.facts.corosync.service.enabled for other in context.nodes if other.facts.taken_at]
    if node.facts.corosync.service.enabled != "disabled" or 2 * states.count("enabled") <= len(states):
        return
    manager = node.facts.service_manager or ServiceManager.SYSTEMD
    asked = "systemctl is-enabled corosync" if manager is ServiceManager.SYSTEMD else "/etc/rc3.d"
    yield Finding(
        Severity.WARNING,
        "not-enabled",
        f"corosync on {node.name} does not start with its machine.",
        why="On the other nodes it does. After a reboot this one stays out of the ring.",
        evidence=(Evidence("the service is disabled", node.name, asked),),
        remedies=(Remedy(f"enable corosync on {node.name}", node.name, (manager.enable_command,)),),
    )


def no_realtime(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`no-realtime`: the kernel schedules the daemon as any program, though its file does not ask for that."""
    if node.scheduling_policy != 0 or context.reference_summary.cmap.get(SCHED_RR, "yes") not in ("yes", "on"):
        return
    evidence = [Evidence("its scheduling policy is that of any program", node.name, "/proc/PID/stat")]
    if refused := last_line(node.journal, "no-realtime"):
        evidence.append(Evidence(refused, node.name, "journal"))
    manual = (
        "Take `sched_rr: no` out of corosync.conf, or, where the kernel refuses it, set `move_to_root_cgroup: yes` "
    )
    manual += "in its section system. Then restart corosync there."
    yield Finding(
        Severity.WARNING,
        "no-realtime",
        f"corosync on {node.name} runs without realtime priority.",
        why="On a busy machine it may miss its token, and the others take the node for dead.",
        evidence=tuple(evidence),
        remedies=(Remedy(f"give corosync on {node.name} realtime priority", node.name, manual=manual),),
    )


def log_not_read(context: DiagnosisContext, node: NodeEvidence) -> Iterator[Finding]:
    """`log-not-read`: a log file that others than root could have written."""
    for line in node.refused_logs:
        yield Finding(
            Severity.INFO,
            "log-not-read",
            f"corosync's log file on {node.name} was not read. {line}.",
            place=line.partition(": ")[0],
            why="What others can write into a log is no evidence.",
        )
