"""Findings from the output of `ha-manager status`. No I/O.

The wordings are those of src/PVE/API2/HA/Status.pm in pve-ha-manager.
"""

from collections.abc import Sequence
from typing import Final

from corotui.cluster.basis import REPORTED
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.subject import Part, Role, Subject
from corotui.diagnosis.doctor.saved.subjects import node_subject
from corotui.logs.pasted.parts import TextPart
from corotui.patterns import regex

DAEMON_SILENT: Final = "ha-daemon-silent"
_DAEMON = regex(r"(master|lrm) ([\w.-]+) \(([^,()]+)")
_SERVICE = regex(r"service (\w+:[\w.-]+) \(([\w.-]+), ([\w-]+)\)")
_NO_QUORUM = regex(r"quorum No quorum on node '([\w.-]+)'")
_UNITS = {"master": "pve-ha-crm", "lrm": "pve-ha-lrm"}
_LOCK_LOST = "lost_agent_lock"
_SILENT = ("old timestamp - dead?", "unable to read lrm status", _LOCK_LOST)
_WORKING = ("active", "idle", "wait_for_agent_lock", "maintenance mode")
_SETTLED = ("started", "stopped", "disabled", "ignored")
_NORMAL = ("quorum OK", "fencing armed", "fencing standby")
_STUCK = {
    "error": "It could not be started, stopped or moved, and HA no longer tries.",
    "fence": "Its node is lost. It is recovered when that node has been fenced.",
    "recovery": "Its node has been fenced, and no other node may run it.",
}


def read_ha_status(part: TextPart) -> tuple[list[Finding], list[str]]:
    """Return the findings, and the lines whose state is neither working nor a known fault."""
    findings = []
    unclear = []
    lines = list(filter(None, map(str.strip, part.lines)))
    services = [match for line in lines if (match := _SERVICE.match(line))]
    for line in lines:
        daemon = _DAEMON.match(line)
        service = _SERVICE.match(line)
        if lost := _NO_QUORUM.match(line):
            findings.append(_no_quorum(lost[1]))
        elif daemon and daemon[3] in _SILENT:
            guests = [match[1] for match in services if match[2] == daemon[2] or daemon[1] == "master"]
            findings.append(_silent_daemon(_UNITS[daemon[1]], daemon[2], daemon[3], guests))
        elif service and service[3] in _STUCK:
            findings.append(_stuck_guest(service[1], service[2], service[3]))
        else:
            is_normal = (daemon and daemon[3] in _WORKING) or (service and service[3] in _SETTLED)
            if not is_normal and not line.startswith(_NORMAL):
                unclear.append(line)
    return findings, unclear


def _no_quorum(node: str) -> Finding:
    manual = "Run `pvecm status` on each node. Start corosync, or repair the network between them."
    return Finding(
        Severity.ERROR,
        "majority-lost",
        f"{node} has no quorum.",
        node=node,
        why="A node that runs HA guests resets itself after 60 s without quorum.",
        remedies=(Remedy("restore the missing votes", manual=manual),),
        about=(node_subject(Part.QUORUM, node),),
        basis=REPORTED,
    )


def _silent_daemon(unit: str, node: str, state: str, guests: Sequence[str]) -> Finding:
    manual = (
        f"If {node} is up and has quorum, run `{command('systemctl', 'status', unit)}` there. "
        f"`{command('systemctl', 'enable', '--now', unit)}` starts it, also at each boot."
    )
    remedy = Remedy(f"start {unit} on {node}", manual=manual)
    why = "The daemon is stopped, or its node is down or cannot write to /etc/pve. HA needs it to start guests."
    if state == _LOCK_LOST:
        manual = f"Run `pvecm status` and `systemctl status pve-cluster` on {node}. Do not restart {unit}."
        remedy = Remedy(f"restore the quorum of {node}", manual=manual)
        why = "It could not renew its lock in /etc/pve. After 60 s, the watchdog resets a node with HA guests."
    return Finding(
        Severity.ERROR if guests else Severity.WARNING,
        DAEMON_SILENT,
        f'{unit} on {node} does not work. `ha-manager status` shows "{state}".',
        node=node,
        place=unit,
        why=why,
        remedies=(remedy,),
        about=(Subject(Part.OTHER, unit),),
        role=Role.PROBLEM,
        basis=REPORTED,
    )


def _stuck_guest(guest: str, node: str, state: str) -> Finding:
    manual = f"Check whether {node} is up, and whether the guest's HA rules or group allow another node."
    if state == "error":
        disable, start = (command("ha-manager", "set", guest, "--state", word) for word in ("disabled", "started"))
        manual = (
            f"Correct the error in its last task on {node}. "
            f"Then run `{disable}`, which stops the guest if it is running, and `{start}`."
        )
    return Finding(
        Severity.ERROR,
        "ha-guest-down",
        f"The HA guest {guest} on {node} has the state {state}.",
        node=node,
        place=guest,
        why=_STUCK[state],
        remedies=(Remedy(f"recover {guest}", manual=manual),),
        about=(Subject(Part.RESOURCE, guest),),
        role=Role.PROBLEM,
        basis=REPORTED,
    )
