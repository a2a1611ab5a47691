"""The table of log messages that are events.

A named group of a pattern sets the field of `LogEvent` with the same name. `parser.py` describes the groups
that need a conversion. Within a program, the first matching row wins.
"""

from collections.abc import Mapping
from typing import Final

from corotui.classes import dataclass
from corotui.logs.cib_diff import DIFF_LINE
from corotui.logs.kinds import LogKind as Kind


@dataclass(frozen=True, slots=True)
class EventPattern:
    """How to recognize one message."""

    kind: Kind
    phrase: str
    """Literal text that the message contains. Lines without any phrase can be dropped unparsed."""
    pattern: str = ""
    """A regular expression that is searched in the message. By default the phrase is sufficient."""
    action: str = ""
    """The action, if the pattern has no such group."""


_Row = EventPattern
_IDS = r"(?: \d+)+"
_WORD = r"[^\s:,']+"
_QUOTED = r"'?(?P<{}>[^\s']+?)'?"
_TARGET = _QUOTED.format("target")
_DEVICE = _QUOTED.format("device")
_FENCE_ACTION = r"'?(?P<action>reboot|off|poweroff)'?"
_RESOURCE = r"(?P<resource>\S+?)(?::(?P<instance>\d+))?"
_OPERATION_KEY = rf"{_RESOURCE}_(?P<action>start|stop|monitor|promote|demote|migrate_to|migrate_from)_\d+"
AGENT_OUTPUT: Final = r"(?:output|stderr:?) \[ ?(?P<detail>.*?) ?\]?$"
"""Matches the end of the line in which Pacemaker logs what a resource agent or a fence agent has printed."""
_CLIENT = r"(?P<client>[^\s.@]+)[^\s@]*"

_BOOT_MARKER = (_Row(Kind.BOOT, "", action="marker"),)

# kernel/watchdog.c, kernel/hung_task.c, mm/oom_kill.c, net/sched/sch_generic.c and the network drivers
_KERNEL = (
    _Row(Kind.BOOT, "Linux version ", r"^Linux version \d", action="kernel"),
    _Row(Kind.NIC_DOWN, "Link is Down", r"(?P<device>[\w.-]+):? (?:NIC |NIC Copper |NIC SerDes )?Link is Down"),
    _Row(Kind.NIC_UP, "Link is Up", r"(?P<device>[\w.-]+):? (?:NIC |NIC Copper |NIC SerDes )?Link is Up"),
    _Row(Kind.NIC_DOWN, "ink down", r"(?P<device>[\w.-]+): [Ll]ink down$"),
    _Row(Kind.NIC_DOWN, " is down", r"(?P<device>[\w.-]+): Link is down"),
    _Row(Kind.NIC_DOWN, "without any active interface", r"(?P<device>[\w.-]+): now running without any active"),
    _Row(Kind.NIC_HANG, "Unit Hang", r"(?P<device>[\w.-]+): Detected (?:Hardware|Tx) Unit Hang"),
    _Row(Kind.NIC_HANG, "NETDEV WATCHDOG", r"(?P<device>[\w.-]+): NETDEV WATCHDOG: CPU"),
    _Row(Kind.NIC_HANG, "NETDEV WATCHDOG", r"NETDEV WATCHDOG: (?P<device>[\w.-]+)"),
    _Row(Kind.OUT_OF_MEMORY, "Killed process", r"Killed process \d+,? (?:UID \d+, )?\((?P<unit>[^)]+)\)"),
    _Row(Kind.SEGFAULT, "segfault at", r"(?P<unit>[\w.-]+)\[\d+\]: segfault at"),
    _Row(Kind.LOCKUP, "soft lockup", r"soft lockup - CPU#\d+ stuck for (?P<seconds>\d+)s"),
    _Row(Kind.LOCKUP, "hard LOCKUP"),
    _Row(Kind.LOCKUP, "detected stall", r"rcu_\w+ (?:self-)?detected stall"),
    _Row(Kind.HUNG_TASK, "blocked for more", r"task (?P<unit>\S+):\d+ blocked for more than (?P<seconds>\d+) seconds"),
    _Row(Kind.KERNEL_PANIC, "Kernel panic", r"Kernel panic - not syncing: (?P<detail>.*)"),
    _Row(Kind.DISK_ERROR, "I/O error", r"I/O error,? (?:on )?dev(?:ice)? (?P<device>[\w-]+)"),
    _Row(Kind.WATCHDOG_RESET, "Initiating system reboot"),
)

# Since version 251, systemd can print "NAME - DESCRIPTION". Earlier versions print only the description.
_UNIT = r"(?P<unit>\S+\.(?:service|mount)(?= - )|(?!\S+\.\w+ - ).+?(?=\.*$))"
_SYSTEMD = (
    _Row(Kind.BOOT, "System Initialization", r"^Reached target (?:\S+ - )?System Initialization", action="init"),
    _Row(Kind.SHUTDOWN, "Stopped target", r"^Stopped target (?:\S+ - )?Multi-User System"),
    _Row(Kind.SHUTDOWN, "Shutting down.", r"^Shutting down\.$"),
    _Row(Kind.CLOCK_STEP, "Time has been changed"),
    _Row(Kind.UNIT_STARTING, "Starting ", rf"^Starting {_UNIT}"),
    _Row(Kind.UNIT_STARTED, "Started ", rf"^Started {_UNIT}"),
    _Row(Kind.UNIT_FINISHED, "Finished ", rf"^Finished {_UNIT}"),
    _Row(Kind.UNIT_FINISHED, "Failed to start ", rf"^Failed to start {_UNIT}"),
    _Row(Kind.UNIT_STOPPING, "Stopping ", rf"^Stopping {_UNIT}"),
    *(
        _Row(Kind.COROSYNC_SKIPPED, f"Cluster Engine {words}", r"skipped(?:.* check \(?(?P<detail>[^\s)]+))?")
        for words in ("skipped", "was skipped", "being skipped")
    ),
    _Row(
        Kind.UNIT_DIED,
        "ain process exited",
        r"^(?P<unit>\S+): [Mm]ain process exited, (?P<detail>code=\w+, status=(?!0/)\S+)",
    ),
)

_LOGIND = (
    _Row(Kind.SHUTDOWN, "System is rebooting", action="reboot"),
    _Row(Kind.SHUTDOWN, "System is powering down", action="poweroff"),
    _Row(Kind.SHUTDOWN, "System is halting", action="poweroff"),
    _Row(Kind.POWER_KEY, "Power key pressed"),
)

_JOURNALD = (
    _Row(Kind.JOURNAL_UNCLEAN, "uncleanly shut down"),
    _Row(Kind.LINES_DROPPED, "Suppressed ", r"^Suppressed \d+ messages from \S*?(?P<unit>corosync|pacemaker)\.service"),
)

_TIME_SERVICE = (_Row(Kind.CLOCK_STEP, "clock was stepped"),)

# Only the commands that disrupt a cluster are kept whole, because other command lines may contain secrets. corotui's
# own commands contain a marker and are described by COROTUI_CHANGE.
_DISRUPTIVE_COMMAND = (
    r"\b(?:(?:systemctl|service) .*\b(?:stop|restart|try-restart|kill|freeze|reboot|poweroff|halt|kexec|isolate)"
    r"|reboot|shutdown|poweroff|halt|init [06]|p?kill|killall|sysrq-trigger"
    r"|pcs .*\b(?:cluster (?:stop|kill)|stonith (?:fence|confirm))|crm .*\b(?:cluster (?:stop|restart)|node fence)"
    r"|stonith_admin .*(?:-[BFC]|--reboot|--fence|--confirm)|sbd .*\bmessage|dlm_tool .*\b(?:kick|fence_ack)"
    r"|(?:pcs|crm) .*\b(?:resource (?:move|migrate|ban|clear|disable|stop|restart|demote)|standby)"
    r"|crm_resource .*(?:-[MBU]|--move|--ban|--clear|--restart|target-role)|crm_standby|ha-manager (?:set|migrate)"
    r"|corosync-cfgtool .*-[kH]|iptables .*(?:DROP|REJECT)|nft .*(?:drop|-f)|ip .*\bdown|ifdown|ifreload"
    r"|(?:apt|apt-get|dnf|yum|zypper) .*\b(?:(?:dist-|full-)?upgrade|update|install|patch|up))(?![\w.=/-])"
)
_SUDO_PREFIX = r"^\s*(?P<user>\S+) : (?:HOST|TTY|PWD)=.*?COMMAND=(?!.*corotui-[0-9a-f]|\S+ -c '?(?:LC_ALL=C PATH=|:$))"
_SUDO = (
    _Row(
        Kind.SUDO_COMMAND,
        "COMMAND=",
        rf"{_SUDO_PREFIX}(?P<detail>(?:\S*/)?(?:(?:env|timeout|nohup|sh|bash) .*?)?{_DISRUPTIVE_COMMAND}.*)",
    ),
    _Row(Kind.OTHER_COMMAND, "COMMAND=", rf"{_SUDO_PREFIX}(?P<detail>.+)"),
)

_COROTUI = (
    _Row(
        Kind.COROTUI_CHANGE,
        "corotui change",
        r"corotui change: (?P<action>\w+), user (?P<user>\S+)(?P<detail> \(its steps follow\))?",
    ),
    _Row(Kind.COROTUI_STEP, "corotui step", r"corotui step: (?P<action>stop) (?P<unit>corosync|pacemaker)"),
    _Row(
        Kind.COROTUI_FIX,
        "corotui fix",
        r"corotui fix: (?P<action>[a-z0-9-]+), user (?P<user>\S+), took (?P<seconds>\d{1,6}) s\. (?P<detail>.+)",
    ),
    _Row(
        Kind.FAILOVER_TEST,
        "corotui failover test",
        r"corotui failover test: (?P<action>[a-z-]+) on (?:the cluster|(?P<target>\S+)), user (?P<user>\S+)",
    ),
    _Row(Kind.MAINTENANCE, "maintenance-mode", r"corotui set maintenance-mode=(?P<detail>true|false)"),
)

AGENT_ERROR_PHRASE: Final = "ERROR: "
# ocf_log in ocf-shellfuncs. Agents log with the tag AGENT(RESOURCE).
_AGENTS = (_Row(Kind.AGENT_ERROR, AGENT_ERROR_PHRASE, r"^\s*(?:[\d/_:. -]{19,26})?ERROR: +(?P<detail>\S.*)"),)

# agents/kdump/fence_kdump.c in fence-agents
_KDUMP = (
    _Row(Kind.KDUMP_MESSAGE, "received valid message", r"received valid message from '(?P<detail>[^']+)'"),
    _Row(Kind.KDUMP_WAIT, "waiting for message from"),
)

# exec/main.c, exec/totemsrp.c, exec/vsf_quorum.c, exec/votequorum.c and exec/cfg.c; libknet/links.c
_COROSYNC = (
    _Row(Kind.LINK_DOWN, " is down", r"link: host: (?P<node_id>\d+) link: (?P<link>\d+) is down"),
    _Row(Kind.LINK_UP, " is up", r"host: (?P<node_id>\d+) link: (?P<link>\d+) is up"),
    _Row(Kind.LINK_UP, "Resetting MTU", r"Resetting MTU for link (?P<link>\d+) because host (?P<node_id>\d+) joined"),
    _Row(Kind.LINK_UP, "Automatically recovered ring", r"Automatically recovered ring (?P<link>\d+)"),
    _Row(Kind.LINK_DOWN, "FAULTY", r"Marking (?:seqid \d+ )?ringid (?P<link>\d+) interface \S+ FAULTY"),
    _Row(Kind.RETRANSMIT, "Retransmit List"),
    _Row(Kind.RECEIVE_FAILED, "FAILED TO RECEIVE"),
    _Row(Kind.TOKEN_LATE, "Token has not been", r"Token has not been received in (?P<milliseconds>\d+) ms"),
    _Row(
        Kind.TOKEN_LOST, "A processor failed", r"A processor failed(?:.*token timed out \((?P<milliseconds>\d+)ms\))?"
    ),
    _Row(
        Kind.MEMBERSHIP,
        "A new membership",
        rf"membership \((?P<ring>[^)]+)\) was formed\. Members(?: joined:(?P<joined>{_IDS}))?"
        rf"(?: left:(?P<left>{_IDS}))?",
    ),
    _Row(Kind.MEMBERSHIP, "a new membership was formed"),  # corosync 1 does not list the changes
    _Row(Kind.MEMBERS, "] Members[", rf"\] Members\[(?P<detail>\d+)\]:(?P<members>{_IDS})"),
    _Row(Kind.LEAVE_MISSING, "leave message", rf"Failed to receive the leave message\. failed:(?P<left>{_IDS})"),
    _Row(Kind.QUORUM_LOST, "primary component", r"within the non-primary component"),
    _Row(Kind.QUORUM_GAINED, "primary component", r"within the primary component"),
    _Row(
        Kind.PAUSE,
        "was not scheduled",
        r"was not scheduled (?:\(@(?P<stamp>\d+)\) )?for (?P<milliseconds>\d+(?:\.\d+)?) ms",
    ),
    _Row(Kind.PAUSE, "Process pause", r"Process pause detected for (?P<milliseconds>\d+) ms"),
    _Row(Kind.COROSYNC_STARTED, "Cluster Engine", r"Corosync Cluster Engine .*(?:starting up|started and ready)"),
    _Row(Kind.COROSYNC_FAILED, "Cluster Engine", r"Corosync Cluster Engine exiting with (?P<detail>status -?\d+)"),
    _Row(Kind.COROSYNC_FAILED, "my config version", r"(?P<detail>Received config version .*)! Exiting"),
    # "exiting normally" is no event, because `corosync -t` also logs it.
    _Row(Kind.COROSYNC_STOPPING, "Node was shut down by a signal"),
    _Row(Kind.COROSYNC_STOPPING, "Unloading all Corosync", action="unload"),
    _Row(Kind.NODE_SHUT_DOWN, "shut down by sysadmin", r"Node (?P<node_id>\d+) was shut down by sysadmin"),
    _Row(Kind.COROSYNC_KILLED, "Killed by node", r"Killed by node (?P<node_id>\d+) ?: ?(?P<detail>.*)"),
    _Row(Kind.CONFIG_RELOAD, "Config reload requested", r"Config reload requested by node (?P<node_id>\d+)"),
    _Row(Kind.PACKET_REJECTED, "Digest does not match"),
    _Row(Kind.PACKET_REJECTED, "Unable to decrypt"),
    _Row(Kind.PACKET_REJECTED, "invalid digest"),
    _Row(Kind.QDEVICE_WAIT, "quorum device", r"waiting for quorum device .*maximum for (?P<milliseconds>\d+) ms"),
    _Row(Kind.QDEVICE_LOST, "quorum device", r"lost contact with quorum device"),
)

_QDEVICE = (
    _Row(Kind.QDEVICE_LOST, "Server didn't send echo reply"),
    _Row(Kind.QDEVICE_LOST, "Can't connect to qnetd"),
    _Row(Kind.QDEVICE_LOST, "Connect timeout"),
)

# Checked against the sources of 1.1.12, 1.1.23, 2.1.2 and 3.0.0. The parser removes the level and the function name.
_RESOURCE_OPERATIONS = (
    _Row(
        Kind.OPERATION_RESULT,
        "Result of ",
        r"^Result of (?P<action>\w+) operation for (?P<resource>\S+) on (?P<target>\S+): (?P<result>.+)",
    ),
    _Row(  # before 1.1.16
        Kind.OPERATION_RESULT,
        "Operation ",
        rf"^Operation {_OPERATION_KEY}: (?P<result>.+?) \(node=(?P<target>[^,]+)",
    ),
    _Row(Kind.OPERATION_RESULT, "LRM operation", rf"^LRM operation {_OPERATION_KEY} \([^)]*\) (?P<result>.+)"),
    _Row(Kind.OPERATION_RESULT, "Operation ", rf"^Operation {_OPERATION_KEY} \([^)]*\) (?P<result>.+)"),
    _Row(
        Kind.OPERATION_STARTED,
        "Requesting local",
        r"^Requesting local execution of (?P<action>start|stop|promote|demote) operation for (?P<resource>\S+) "
        r"on (?P<target>\S+)",
    ),
    _Row(
        Kind.OPERATION_STARTED,
        "Initiating ",
        rf"^Initiating (?:action \d+: \w+|\w+ operation) (?!\S+_(?:monitor_\d|notify_)){_OPERATION_KEY}"
        r"(?: locally)? on (?P<target>\S+)",
    ),
    _Row(  # since 3.0.1
        Kind.OPERATION_STARTED,
        " to execute ",
        rf"^Asking \S+ to execute (?!\S+_(?:monitor_\d|notify_)){_OPERATION_KEY} on (?P<target>\S+)",
    ),
    _Row(
        Kind.OPERATION_TIMEOUT,
        "timed out after",
        rf"^{_OPERATION_KEY}(?:\[\d+\]|:\d+ -) timed out after (?P<milliseconds>\d+)ms",
    ),
    *(
        _Row(
            Kind.AGENT_OUTPUT,
            phrase,
            rf"^{_OPERATION_KEY}\S*?[ :](?:error )?{AGENT_OUTPUT}",
        )
        for phrase in ("output [", "stderr [", "stderr: [")
    ),
    _Row(
        Kind.OPERATION_FAILED,
        "was recorded for",
        rf"^Unexpected result \((?P<detail>.*)\) was recorded for (?P<action>\w+) of {_RESOURCE} on (?P<target>\S+)"
        r"(?: at (?P<recorded>[A-Z]\w\w .*\d{4}))?",
    ),
    _Row(
        Kind.OPERATION_FAILED,
        "Processing failed",
        rf"^Processing failed (?:op )?(?P<action>\w+) (?:of|for) {_RESOURCE} on (?P<target>\S+): (?P<detail>.*)",
    ),
    *(
        _Row(
            Kind.RESOURCE_ACTION,
            f"{decision} ",
            rf"^(?:Actions:|\*)?\s*{decision}\s+{_RESOURCE}\s+\(\s*"
            r"(?:(?P<role>Started|Promoted|Unpromoted|Master|Slave|Stopped) (?:-> [A-Z]\w+ (?=[^\s)]))?)?"
            r"(?P<target>[^\s)]+)(?: -> (?P<actor>[^\s)]+))?(?:[^)]*\)\s+due to (?P<detail>.+))?",
            action=decision.lower(),
        )
        for decision in ("Move", "Recover", "Stop", "Demote", "Restart", "Promote")
    ),
    # Unlike the other decisions, a start does not show where a resource is running.
    _Row(Kind.START_PLANNED, "Start  ", rf"^(?:Actions:|\*)?\s*Start\s+{_RESOURCE}\s+\("),
    _Row(Kind.MAINTENANCE, "maintenance-mode", r"^Transition .* maintenance-mode=(?P<detail>true|false)"),
    _Row(
        Kind.RESOURCE_UNMANAGED,
        "nmanaged ",
        rf"^(?:Unmanaged instance|Forcing unmanaged \w+) {_RESOURCE} .* promoted on (?P<target>\S+)",
    ),
    _Row(Kind.RESOURCE_BANNED, "migration threshold", r"^(?P<resource>\S+) cannot run on (?P<target>\S+) due to"),
    _Row(Kind.RESOURCE_BANNED, " away from ", r"^Forcing (?P<resource>\S+) away from (?P<target>\S+) after"),
)

_NODE = r"^(?:Cluster n|Remote n|N)ode (?P<target>\S+)"
_FENCING = (
    _Row(Kind.FENCE_DECIDED, "will be fenced", rf"{_NODE} will be fenced:? (?:because )?(?P<detail>.*)"),
    _Row(
        Kind.FENCE_DECIDED,
        "will be fenced",
        r"^Guest node (?P<target>\S+) will be fenced \(by recovering its guest resource (?P<resource>[^\s)]+)\): "
        r"(?P<detail>.*)",
    ),
    _Row(Kind.NODE_UNCLEAN, "is unclean", rf"{_NODE} is unclean(?::| because) (?P<detail>.+)"),
    _Row(Kind.FENCE_SCHEDULED, "Scheduling ", r"^Scheduling [Nn]ode (?P<target>\S+) for (?:fencing|STONITH)"),
    _Row(
        Kind.FENCE_SCHEDULED,
        "Fence (",
        # "Fence (on)" is unfencing. A guest node is followed by the resource that runs it.
        r"^(?:Actions:|\*)?\s*Fence \((?P<action>reboot|off|poweroff)\) (?P<target>\S+) "
        r"(?:\(resource: (?P<resource>[^\s)]+)\) )?'(?P<detail>.*)'",
    ),
    _Row(
        Kind.FENCE_REQUESTED,
        "wants to fence",
        rf"^Client {_CLIENT} wants to fence \((?P<action>reboot|off|poweroff)\) {_TARGET} ",
    ),
    _Row(
        Kind.FENCE_REQUESTED,
        "Requesting fencing",
        r"^Requesting fencing \((?P<action>reboot|off|poweroff)\) (?:targeting|of) node (?P<target>\S+)",
    ),
    _Row(Kind.FENCE_REQUESTED, "fencing operation (", rf"^Executing {_FENCE_ACTION} fencing .* on (?P<target>\S+)"),
    _Row(
        Kind.FENCE_DELEGATED,
        "Requesting that",
        rf"^Requesting that {_QUOTED.format('actor')} perform (?:op )?{_FENCE_ACTION} (?:action targeting )?"
        r"(?P<target>\S+)",
    ),
    _Row(
        Kind.FENCE_DELAYED,
        "Delaying ",
        rf"^Delaying {_FENCE_ACTION} (?:action targeting {_TARGET} )?(?:using|on) {_DEVICE} for (?P<duration>\w+)",
    ),
    _Row(
        Kind.FENCE_REQUESTED,
        "Initiating remote",
        rf"^Initiating remote operation {_FENCE_ACTION} for (?P<target>{_WORD})",
    ),
    _Row(
        Kind.FENCE_DEVICE_RESULT,
        "Operation ",
        rf"^Operation {_FENCE_ACTION} (?:\[-?\d+\] )?(?:\(call [^)]*\) )?(?:targeting|for host) {_TARGET} "
        rf"(?:using|with device) {_DEVICE} (?:returned(?: \(merged\))?:? |(?=could not))(?P<result>.*)",
    ),
    _Row(
        Kind.FENCE_RESULT,
        "Operation ",
        rf"^Operation {_FENCE_ACTION} (?:targeting|of) (?P<target>\S+) (?:by|on) (?P<actor>.+?) "
        rf"for {_CLIENT}@(?P<origin>\S+?)(?:\.[0-9a-f]{{8}})?(?: \(merged\))?: (?P<result>.+)",
    ),
    _Row(
        Kind.FENCE_RESULT,
        " terminated (",
        rf"^Peer (?P<target>\S+) was (?:not )?terminated \({_FENCE_ACTION}\) by (?P<actor>.+?) "
        rf"(?:on behalf of {_CLIENT}(?:@(?P<origin>\S+))?|for \S+): (?P<result>.+?)(?: \(ref=.*)?$",
    ),
    _Row(Kind.FENCE_DEVICE_ADDED, "device list", r"^Added '(?P<device>[^']+)' to (?:the )?device list"),
    _Row(Kind.FENCE_NO_DEVICE, "anyone to fence", rf"anyone to fence (?!\(on\))(?:\(\w+\) )?(?P<target>{_WORD})"),
    _Row(Kind.FENCE_GAVE_UP, "Too many failures", rf"^Too many failures .*to fence (?P<target>{_WORD})"),
    _Row(Kind.FENCE_WATCHDOG_WAIT, "to self-fence", r"^Waiting (?P<duration>\S+) for (?P<target>\S+) to self-fence"),
    _Row(Kind.FENCE_WATCHDOG_ASSUMED, "assumed complete", r"^Self-fencing \(\w+\) by (?P<target>\S+) for"),
    _Row(Kind.FENCE_CONFIRMED_MANUALLY, "manual confirmation", r"manual confirmation that (?P<target>\S+) "),
    _Row(Kind.FENCE_NEEDS_QUORUM, "disabled due to lack of quorum"),
    _Row(
        Kind.FENCED_WHILE_RUNNING,
        "just fenced by",
        r"^We were alleg\w+ just fenced by (?P<actor>.+?) for (?P<origin>[^\s!]+)",
    ),
)

_SCHEDULER = (
    _Row(
        Kind.TRANSITION,
        "Calculated ",
        r"^Calculated [Tt]ransition .* (?P<detail>/[\w./-]+/pe-(?:input|warn|error)-\d+(?:\.bz2)?)$",
    ),
    _Row(Kind.CLUSTER_IDLE, "-> S_IDLE"),
    _Row(
        Kind.SCHEDULER_NOTE,
        " active on ",
        rf"[Rr]esource (?P<detail>{_RESOURCE} (?:\S+ )?(?:is|might be) active on \d+ nodes)",
    ),
    _Row(Kind.SCHEDULER_NOTE, "it expired", rf"^(?P<detail>Clearing failure of {_RESOURCE} on \S+ because it expired)"),
    _Row(
        Kind.RESOURCE_REMOVED,
        "Detected active ",
        r"^Detected active orphan (?P<resource>[^\s:]+) ",
    ),
    _Row(Kind.RESOURCE_REMOVED, " active on ", r"^Removed resource (?P<resource>[^\s:]+)\S* is active on "),
    _Row(Kind.RESOURCE_REMOVED, "it is orphaned", r"^Clearing failure of (?P<resource>[^\s:]+).* it is orphaned"),
)

_PEER_STOPS = (
    _Row(Kind.PEER_STOPPING, "shutdown request for", r"^Creating shutdown request for (?P<target>\S+)"),
    _Row(Kind.PEER_STOPPING, "Scheduling ", r"^Scheduling shutdown of node (?P<target>\S+)"),
    _Row(Kind.PEER_STOPPING, "Scheduling ", r"^Scheduling Node (?P<target>\S+) for shutdown"),
    _Row(Kind.PEER_STOPPING, "* Shutdown ", r"^\* Shutdown (?P<target>\S+)$"),
    _Row(Kind.PEER_STOPPING, "do_shutdown of", r"^do_shutdown of (?:peer )?(?P<target>\S+)"),
    _Row(Kind.PEER_STOPPING, "via cpg_leave", r"^Group crmd event \d+: (?P<target>\S+) .* left via cpg_leave"),
)

_PACEMAKER = (
    *_SCHEDULER,
    *_PEER_STOPS,
    *_RESOURCE_OPERATIONS,
    *_FENCING,
    _Row(
        Kind.NODE_LOST,
        "state is now",
        r"Node (?P<target>[^\s\[(]+)(?:\[(?P<node_id>\d+)\] -)? state is now lost",
    ),
    _Row(
        Kind.NODE_JOINED,
        "state is now",
        r"Node (?P<target>[^\s\[(]+)(?:\[(?P<node_id>\d+)\] -)? state is now member",
    ),
    _Row(Kind.QUORUM_LOST, "uorum lost", r"^(?:Membership \d+: q|Q)uorum lost"),
    _Row(Kind.QUORUM_GAINED, "uorum acquired", r"^(?:Membership \d+: q|Q)uorum acquired"),
    _Row(Kind.DC_LOST, "Our DC node", r"^Our DC node \((?P<target>[^)]+)\) left"),
    _Row(Kind.DC_LOST, "Our peer on the DC", r"^Our peer on the DC \((?P<target>[^)]+)\) is dead"),
    _Row(Kind.DC_ELECTED, "S_ELECTION -> S_INTEGRATION"),
    _Row(Kind.PACEMAKER_STARTED, "Starting Pacemaker", r"^Starting Pacemaker \d"),
    _Row(Kind.PACEMAKER_STOPPING, "Shutting down Pacemaker", r"^Shutting down Pacemaker$"),
    _Row(
        Kind.DAEMON_DIED,
        "terminated with signal",
        r"^(?:The |Child process |Subdaemon )?(?P<unit>pacemaker-\w+|crmd|cib|lrmd|attrd|pengine|stonith-ng)"
        r"(?:\[\d+\]| process \(\d+\))? terminated with (?P<detail>signal \d+(?: \([A-Z][^)]*\))?)",
    ),
    _Row(
        Kind.DAEMON_DIED,
        "unresponsive to",
        r"^(?:Subdaemon )?(?P<unit>[\w-]+)\[\d+\] (?P<detail>is unresponsive to (?:IPC|ipc)).*(?:killed|terminat)",
    ),
    _Row(
        Kind.DAEMON_DIED,
        "had fatal failure",
        r"^Shutting cluster down because (?P<unit>[\w-]+)\[\d+\] had (?P<detail>fatal failure)",
    ),
    _Row(Kind.DAEMON_DIED, "respawn count", r"^Subdaemon (?P<unit>[\w-]+) (?P<detail>exceeded maximum respawn count)"),
    _Row(Kind.DAEMON_DIED, "respawn count", r"^Child (?P<detail>respawn count exceeded) by (?P<unit>[\w-]+)"),
    _Row(Kind.COROSYNC_CONNECTION_LOST, "Connection to the CPG API failed"),
    _Row(Kind.COROSYNC_CONNECTION_LOST, "Lost connection to cluster layer"),
    _Row(Kind.COROSYNC_CONNECTION_LOST, "AIS connection failed"),
)

# The CIB manager logs these lines at the level "info", so they are in pacemaker.log and not in the journal. An update
# of the configuration resets the last number of the CIB's version.
_CIB_MANAGER = (
    *(
        _Row(Kind.CIB_CHANGED, phrase, DIFF_LINE)
        for phrase in ("/cib/configuration", "<nvpair ", "<primitive ", "<date_expression ")
    ),
    _Row(Kind.CIB_UPDATED, ".0)", r"Completed cib_.*origin=(?P<origin>[^/]+)/(?P<client>[^/]+)/.*version=[\d.]+\.0\)"),
)

OWN_ATTRIBUTES: Final = "#[^h]|fail-count-|last-failure-|master-|shutdown|terminate|probe_complete|lpa_|hana_"
"""The beginnings of the node attributes that Pacemaker and its agents change as a result of other events."""
_ATTRIBUTE_MANAGER = (
    _Row(Kind.PEER_STOPPING, "Setting ", r"Setting shutdown\[(?P<target>[^\]]+)\].* -> [1-9]"),
    _Row(
        Kind.NODE_ATTRIBUTE,
        "Setting ",
        rf"Setting (?!{OWN_ATTRIBUTES})(?P<unit>\S+)\[(?P<target>[^\]]+)\](?: in \S+)?: (?P<detail>\S+ -> \S+)",
    ),
)

# src/sbd-md.c, src/sbd-inquisitor.c, src/sbd-pacemaker.c and src/sbd-common.c
_SBD = (
    _Row(
        Kind.SBD_MESSAGE_SENT, "to node slot", r"Writing (?P<action>reset|off|crashdump) to node slot (?P<target>\S+)"
    ),
    _Row(
        Kind.SBD_MESSAGE_RECEIVED,
        "Received command",
        r"Received command (?P<action>reset|off|crashdump) from (?P<actor>\S+) on disk (?P<device>\S+)",
    ),
    _Row(
        Kind.SBD_MESSAGE_RECEIVED, " requested a ", r"(?P<device>/\S+) requested a (?P<action>reset|shutoff|crashdump)"
    ),
    _Row(Kind.SBD_DISK_LOST, "is outdated", r"Servant (?P<device>/\S+) is outdated"),
    _Row(Kind.SBD_DISK_LOST, "has terminated", r"Servant for (?P<device>/\S+) \(pid: \d+\) has terminated"),
    _Row(Kind.SBD_DISK_LOST, "read failed", r"(?:(?P<device>/dev/\S+): .*)?(?:mbox|slot) read failed in servant"),
    _Row(Kind.SBD_DISK_LOST, "Majority of devices lost"),
    _Row(Kind.SBD_UNHEALTHY, "is outdated", r"Servant (?P<unit>\S+) is outdated"),
    _Row(Kind.SBD_UNHEALTHY, "UNHEALTHY", r"(?P<unit>\S+) health check: UNHEALTHY"),
    _Row(Kind.SBD_NO_QUORUM, "uorum lost", r"Quorum lost(?!: Ignore)"),
    _Row(Kind.SBD_NO_LIVENESS, "No liveness for", r"No liveness for (?P<seconds>\d+) ?s"),
    _Row(Kind.SBD_RESET, "Rebooting system", r"Rebooting system: (?P<detail>\w+)"),
)

# dlm_controld/fence.c, dlm_controld/member.c and dlm_controld/action.c
_DLM = (
    _Row(Kind.DLM_FENCE_REQUESTED, "fence request", r"fence request (?P<node_id>\d+) pid \d+ (?P<detail>\w+)"),
    _Row(Kind.DLM_FENCE_RESULT, "fence result", r"fence result (?P<node_id>\d+) pid \d+ result (?P<result>-?\d+)"),
    _Row(Kind.DLM_KILL, "stateful merge", r"node (?P<node_id>\d+) kill due to (?P<detail>stateful merge)"),
    _Row(Kind.DLM_KILL, "tell corosync to remove", r"tell corosync to remove nodeid (?P<node_id>\d+)"),
    _Row(Kind.DLM_ABANDONED, " lockspace ", r"(?:abandoned|found uncontrolled) lockspace (?P<resource>\S+)"),
)

_PMXCFS = (
    _Row(Kind.QUORUM_LOST, "node lost quorum"),
    _Row(Kind.QUORUM_GAINED, "node has quorum"),
    _Row(Kind.PVE_CPG_STALLED, " retry ", r"cpg_(?:send_message|join) retry \d"),
)

# PVE/HA/LRM.pm, PVE/HA/Manager.pm, PVE/HA/NodeStatus.pm and PVE/HA/Env/PVE2.pm
_PROXMOX_HA = (
    _Row(Kind.PVE_LOCK_LOST, "lost lock '", r"^lost lock 'ha_"),
    _Row(Kind.PVE_LOCK_LOST, "=> lost_", r"=> lost_(?:agent|manager)_lock"),
    _Row(Kind.SHUTDOWN, "shutdown LRM", r"^shutdown LRM"),
    _Row(Kind.SHUTDOWN, "reboot LRM", r"^reboot LRM", action="reboot"),
    _Row(Kind.PVE_NODE_UNKNOWN, "=> 'unknown'", r"^node '(?P<target>[^']+)': state changed from 'online' => 'unknown'"),
    _Row(Kind.PVE_FENCE_DECIDED, "=> 'fence'", r"^node '(?P<target>[^']+)': state changed from '\w+' => 'fence'"),
    _Row(Kind.PVE_FENCE_CONFIRMED, "fencing: acknowledged", r"got agent lock for node '(?P<target>[^']+)'"),
    _Row(
        Kind.PVE_SERVICE_RECOVERED,
        "from fenced node",
        r"^recover service '(?P<resource>[^']+)' from fenced node '(?P<target>[^']+)' to node '(?P<actor>[^']+)'",
    ),
    _Row(Kind.OPERATION_STARTED, "starting service", r"^starting service (?P<resource>\S+)$", action="start"),
    _Row(Kind.OPERATION_RESULT, "service status", r"^service status (?P<resource>\S+) (?P<result>started)", "start"),
    _Row(Kind.OPERATION_RESULT, "service status", r"^service status (?P<resource>\S+) (?P<result>stopped)", "stop"),
    _Row(Kind.OPERATION_RESULT, "unable to start", r"^(?P<result>unable to start) service (?P<resource>\S+)$", "start"),
)

_PROXMOX_TASKS = (_Row(Kind.BACKUP_STARTED, "starting new backup job", r"starting new backup job: (?P<detail>\w+)"),)

_WATCHDOG_MUX = (
    _Row(Kind.PVE_WATCHDOG_WARNING, "is about to expire"),
    _Row(Kind.PVE_WATCHDOG_EXPIRED, "watchdog expired"),
)

PACEMAKER_PROGRAMS: Final = (
    *("pacemakerd", "pacemaker-controld", "pacemaker-schedulerd", "pacemaker-fenced", "pacemaker-execd"),
    *("crmd", "pengine", "stonith-ng", "stonithd", "lrmd"),
)
"""The daemons of Pacemaker 2 and later, and of Pacemaker 1.1. The managers of the CIB and the attributes differ."""

AGENT_PROGRAM: Final = "resource-agent"
"""Stands for the tags of all resource agents."""

PATTERNS: Final[Mapping[str, tuple[EventPattern, ...]]] = {
    "boot": _BOOT_MARKER,
    "kernel": _KERNEL,
    "systemd": _SYSTEMD,
    "systemd-logind": _LOGIND,
    "systemd-journald": _JOURNALD,
    "chronyd": _TIME_SERVICE,
    "sudo": _SUDO,
    "corotui": _COROTUI,
    "corosync": _COROSYNC,
    "corosync-qdevice": _QDEVICE,
    **dict.fromkeys(PACEMAKER_PROGRAMS, _PACEMAKER),
    **dict.fromkeys(("pacemaker-based", "cib"), _CIB_MANAGER),
    **dict.fromkeys(("pacemaker-attrd", "attrd"), _ATTRIBUTE_MANAGER),
    AGENT_PROGRAM: _AGENTS,
    "fence_kdump": _KDUMP,
    "sbd": _SBD,
    "dlm_controld": _DLM,
    "pmxcfs": _PMXCFS,
    **dict.fromkeys(("pve-ha-lrm", "pve-ha-crm"), _PROXMOX_HA),
    **dict.fromkeys(("pvescheduler", "vzdump", "pvedaemon"), _PROXMOX_TASKS),
    "watchdog-mux": _WATCHDOG_MUX,
}
"""The messages of each program, by syslog tag. "boot" is the tag of journalctl's `-- Boot ID --` lines."""

_UNIT_DETAILS = (
    _Row(
        Kind.UNIT_OBSTACLE,
        "",
        r"OOM killer|Dependency failed|skipped|Failed to (?!start)|Failed at step|PID file|masked|timed out"
        r"|Sent signal .* on client request",
    ),
    _Row(Kind.UNIT_EXITED, "process exited, code=exited"),
    _Row(Kind.UNIT_KILLED, "process exited"),
    _Row(Kind.UNIT_SUCCEEDED, "", r"Deactivated successfully|Succeeded"),
    _Row(Kind.UNIT_ENDED, "", r"[Ff]ailed|exited|Deactivated|Stopped"),
)

# Pacemaker rewords its errors in most releases, so these patterns are broad. Apart from the first, they are
# meaningful only for lines of the level "error" or higher.
_PACEMAKER_DETAILS = (
    _Row(Kind.RESOURCES_LEFT_RUNNING, "active at shutdown", r"resources? (?:was|were) active at shutdown"),
    _Row(
        Kind.PACEMAKER_INCOMPATIBLE,
        "",
        r"feature[ _]set|[Vv]ersion.*(?:incompatible|not supported)|[Dd]iscarding update with",
    ),
    _Row(Kind.NODE_NAME_CONFLICT, "", r"share the same cluster node|[Nn]ode name.*(?:differ|mismatch|conflict)"),
    _Row(Kind.DISK_FULL, "No space left"),
    _Row(
        Kind.FILE_INACCESSIBLE,
        "",
        r"Permission denied|must be (?:owned|writable)|[Bb]ad permissions|Read-only file system",
    ),
    _Row(Kind.CLUSTER_USER_MISSING, "", r"[Cc]luster user|user.*hacluster|hacluster.*(?:not|unknown)"),
    _Row(
        Kind.CIB_INVALID,
        "",
        r"does not validate|[Ss]chema|validate-with|[Dd]igest.*(?:mismatch|comparison)|manually (?:changed|modified)",
    ),
    _Row(
        Kind.COROSYNC_DISCONNECTED,
        "",
        r"CPG.*(?:failed|lost|terminated)|Lost connection to (?:cluster|[Cc]orosync)|Corosync connection lost",
    ),
    _Row(
        Kind.COROSYNC_UNUSABLE,
        "",
        r"(?:CPG|CMAP|CFG|orosync|uorum).*(?:CS_ERR|[Aa]ccess|denied|not configured)|not connect to .*(?:orosync|CPG)",
    ),
    _Row(Kind.SBD_UNUSABLE, "", r"SBD|sbd|[Ww]atchdog"),
    _Row(  # These follow any fatal error, or are logged by healthy nodes too.
        Kind.PACEMAKER_AFTERMATH,
        "",
        r"exited with|Shutting cluster down|[Ss]hutting down|Fast-tracking|Input I_|FSA|Lost connection"
        r"|Connection to .* (?:failed|closed)|Disconnect|Respawning|Could not recover from internal"
        r"|Couldn't complete CIB registration|Stopping |RLIMIT|core_uses_pid",
    ),
)

DIAGNOSTIC_PATTERNS: Final[Mapping[str, tuple[EventPattern, ...]]] = {
    "corosync": (_Row(Kind.NO_ACTIVE_LINKS, "no active links", r"host: (?P<node_id>\d+) has no active links"),),
    "systemd": _UNIT_DETAILS,
    **dict.fromkeys(PACEMAKER_PROGRAMS, _PACEMAKER_DETAILS),
}
"""Messages that only the doctor needs. They are too common or too vague to search large logs for them."""

UNIT_NAMES: Final[Mapping[str, str]] = {
    "Corosync Cluster Engine": "corosync.service",
    "Corosync Qdevice daemon": "corosync-qdevice.service",
    "Pacemaker High Availability Cluster Manager": "pacemaker.service",
    "Shared-storage based fencing daemon": "sbd.service",
}
"""The cluster's units by description."""
