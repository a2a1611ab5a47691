"""The sentences about what would prevent an incident, and about what its logs leave open."""

from corotui.cluster.phrasing import format_clock
from corotui.diagnosis.incidents.model import Prevention, PreventionKind, Unknown, UnknownKind
from corotui.diagnosis.incidents.text.times import format_seconds
from corotui.logs.messages.explain import explain_with_codes
from corotui.stack.pacemaker.values import INFINITY, format_score

# The placeholders are fields of Prevention.
_PREVENTION = {
    PreventionKind.ADD_LINK: (
        "Only link 0 appears in the logs. Add a second link on a separate network with `corotui link add NETWORK`."
    ),
    PreventionKind.SEPARATE_LINKS: (
        "Links {detail} failed together. Make sure that they share no interface, switch or firewall rule."
    ),
    PreventionKind.CHECK_INTERFACE: "Check the cable, switch port, driver and firmware of {subject} on {node}.",
    PreventionKind.CHECK_KEYS: "Run `corotui doctor` to compare the authkey and the crypto settings of the nodes.",
    PreventionKind.LIMIT_BACKUP: (
        "A backup had started earlier. If it uses corosync's network or disks, limit its bandwidth."
    ),
    PreventionKind.CHECK_MACHINE: (
        "Check the hardware or hypervisor event log of {node}. Enable kdump or netconsole to capture a kernel crash."
    ),
    PreventionKind.AVOID_PAUSES: (
        "Find what suspended corosync on {node}, such as a snapshot, live migration or swapping. "
        "If pauses are unavoidable, `corotui review` proposes a token timeout."
    ),
    PreventionKind.LIMIT_MEMORY: (
        "Limit the memory of the workload on {node}, and protect {subject} with OOMScoreAdjust=-1000 in its unit."
    ),
    PreventionKind.INVESTIGATE_DAEMON: "Run `coredumpctl list` on {node}, and read the last messages of {subject}.",
    PreventionKind.FIX_STOP: (
        "Find out why {subject} could not stop on {node}. If it is only slow, increase its stop timeout. "
        "`corotui doctor` gives the next step."
    ),
    PreventionKind.FIX_RESOURCE: "Read the log of {subject} on {node} to find out why it failed.",
    PreventionKind.RAISE_TIMEOUT: (
        "To find what the {detail} operation of {subject} was waiting for, read the whole journal of {node} {period}. "
        "If {subject} was only slow, as under load, raise {timeout}."
    ),
    PreventionKind.CHECK_ON_FAIL: (
        "A failed {detail} operation leads to fencing only with on-fail=fence. Check that setting of {subject}."
    ),
    PreventionKind.CHECK_FENCE_EFFECT: (
        "Storage fencing, such as fence_scsi, leaves a node running; reboot {node} before it rejoins. "
        "With any other agent, test whether the fence device really resets {node}."
    ),
    PreventionKind.CHECK_WATCHDOG: "Test whether SBD and the watchdog of {node} really reset it.",
    PreventionKind.CHECK_PLACEMENT: (
        "Check whether {subject} was disabled or moved, or whether its parameters, a node attribute or standby changed."
    ),
    PreventionKind.FIX_FENCING: "Repair the fence device for {node}, and test it from every other node.",
    PreventionKind.DELAY_START: (
        "{node} rejoined before its fencing was complete, so Pacemaker stopped there. "
        "Delay the start of corosync at boot by more than the token timeout plus any fencing delay."
    ),
    PreventionKind.START_ALL_NODES: "Start all nodes together, or increase Pacemaker's dc-deadtime.",
    PreventionKind.ADD_SBD_DISKS: "Check the storage path of {node}, and use three SBD disks on separate storage.",
    PreventionKind.CHECK_QDEVICE: "Check corosync-qnetd and the network between its host and {node}.",
    PreventionKind.RAISE_WATCHDOG: "Set SBD's watchdog timeout higher than the quorum device's sync_timeout.",
    PreventionKind.KEEP_MAINTENANCE: (
        "{node} left while Pacemaker considered resources active there, as after a stop in maintenance mode. "
        "End that mode only when all nodes have rejoined."
    ),
    PreventionKind.STOP_CLEANLY: "Use `corotui stop NODE` or `corotui restart`, which show the effect first.",
    PreventionKind.STOP_BEFORE_UPGRADE: (
        "Take {node} out of the cluster with `corotui stop {node}` before its cluster packages change, and exclude "
        "them from unattended upgrades."
    ),
    PreventionKind.USE_PACEMAKER: (
        "Stop and restart {subject} through Pacemaker, or put it in maintenance mode first. Pacemaker takes any other "
        "stop for a failure."
    ),
    PreventionKind.SIMULATE_CHANGE: (
        "Test changes with `crm_simulate` first. It shows which resources a change would stop, move or restart."
    ),
    PreventionKind.RAISE_STICKINESS: (
        "To keep {subject} from moving back, set its resource-stickiness higher than its preference for {node}."
    ),
    PreventionKind.START_ONLY_BY_PACEMAKER: (
        "Let only Pacemaker start {subject}. Check whether its unit is enabled at boot on {node}."
    ),
    PreventionKind.READ_LOG: "Find the cause first: run `corotui why --from FILE` on the log of {node}, if it exists.",
    PreventionKind.KEEP_JOURNAL: "Keep the journal of {node} across boots: set Storage=persistent in journald.conf.",
}

_AFTER_ERROR = {
    PreventionKind.FIX_RESOURCE: "Fix the error that made {subject} fail on {node}.",
    PreventionKind.FIX_STOP: (
        "Fix the error that kept {subject} from stopping on {node}. `corotui doctor` gives the next step."
    ),
}
_SHARED_TIMEOUT = (
    "Check what {subject} needs on all these nodes, such as name resolution, a server or shared storage. "
    "Begin with the whole journal of {node} {period}."
)
_INFINITE_PREFERENCE = (
    "{subject} has the score INFINITY on {node}, which no resource-stickiness can exceed. To keep it from moving back, "
    "remove the constraint with that score, or give the constraint a score below the stickiness."
)

_UNKNOWNS = {
    UnknownKind.LOG_MISSING: "There is no log of {node} for this time.",
    UnknownKind.LOG_BEGINS_LATE: "The log of {node} begins only at {time}.",
    UnknownKind.LOG_ENDS_EARLY: "The log of {node} ends at {time}, before this incident.",
    UnknownKind.MANAGER_LOG_MISSING: (
        "The logs show no action of Pacemaker or Proxmox HA. If the cluster runs either, it may have fenced {node}."
    ),
    UnknownKind.LOG_TAIL_LOST: (
        "The log of {node} ends {duration} before its next boot. "
        "A reset can destroy the last lines, and with them the evidence of another cause."
    ),
    UnknownKind.WHY_REBOOTED: (
        "The logs cannot tell whether {node} lost power, crashed, or was reset by a watchdog or a person."
    ),
    UnknownKind.WHY_SILENT: "The logs cannot tell a freeze of {node} from a crash or a power failure.",
    UnknownKind.WHY_UNREACHABLE: (
        "Without corosync's log of {node} for this time, a network failure looks the same as a crash or a freeze."
    ),
    UnknownKind.WHY_SBD_MESSAGE: "The reason for the message in the SBD slot of {node} is in the sender's log.",
    UnknownKind.WHY_PAUSED: "No line in the log of {node} shows what paused corosync.",
    UnknownKind.WHERE_PACKETS_LOST: (
        "corotui searched for failed interfaces and for network commands that were run with sudo. "
        "It cannot tell whether a cable, switch, firewall or load dropped packets."
    ),
    UnknownKind.WHO_SENT_SIGNAL: (
        "corotui searched for kill commands that were run with sudo, and did not find who sent the signal."
    ),
    UnknownKind.WHICH_USER: (
        "corotui searched for sudo commands and its own changes, and did not find who requested it."
    ),
    UnknownKind.ERRORS_UNREAD: "The logs of {node} could not be searched for the errors before the failure.",
    UnknownKind.FENCE_RESULT: "corotui searched the logs for the result of a fencing of {node}, and found none.",
    UnknownKind.CLOCK_SKEW: (
        "{node} logged the same membership {duration} {direction} than another node, so their clocks or time zones "
        "probably differ. The times shown here are corrected."
    ),
}


def prevention_text(prevention: Prevention) -> str:
    """Describe a measure."""
    kind = prevention.kind
    if kind is PreventionKind.INVESTIGATE_DAEMON and (meaning := _exit_code_text(prevention)):
        return meaning
    node = prevention.node or ("each missing node" if kind is PreventionKind.READ_LOG else "the nodes")
    timeout = f"the timeout of {format_seconds(prevention.seconds)}" if prevention.seconds else "its timeout"
    template = _PREVENTION[kind]
    if prevention.detail and kind in _AFTER_ERROR:
        template = _AFTER_ERROR[kind]
    elif kind is PreventionKind.RAISE_STICKINESS and prevention.detail == format_score(INFINITY):
        template = _INFINITE_PREFERENCE
    elif kind is PreventionKind.RAISE_TIMEOUT and len({event.target for event in prevention.evidence}) > 1:
        template = _SHARED_TIMEOUT
    deadline = prevention.evidence[-1].at
    period = f"before {format_clock(deadline)}"
    if prevention.seconds:
        period = f"from {format_clock(deadline - prevention.seconds)} to {format_clock(deadline)}"
    return template.format(
        node=node, subject=prevention.subject, detail=prevention.detail, timeout=timeout, period=period
    )


def unknown_text(unknown: Unknown) -> str:
    seconds = unknown.seconds or 0.0
    return _UNKNOWNS[unknown.kind].format(
        node=unknown.node or "at least one other node",
        duration=format_seconds(abs(seconds)),
        direction="later" if seconds > 0 else "earlier",
        time=format_clock(unknown.at or 0.0),
    )


def _exit_code_text(prevention: Prevention) -> str:
    """Return what the exit code of corosync means, or "". A program that exits leaves no core dump."""
    if prevention.subject != "corosync":
        return ""
    for found in explain_with_codes(prevention.evidence[-1].line.text):
        entry = found.message
        if entry.key.startswith("exit "):
            steps = f" Next steps: {'; '.join(entry.next_steps)}." if entry.next_steps else ""
            return f"{entry.means}{steps}"
    return ""
