"""Attribute a stop, a fencing or a crash to the command that an administrator ran with sudo or corotui."""

import re
from collections.abc import Sequence
from math import inf

from corotui.diagnosis.incidents.changes import corotui_change, corotui_stop
from corotui.diagnosis.incidents.model import SchedulerDecision, Trigger, TriggerKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent
from corotui.past.coverage import LogTopic
from corotui.past.episodes.daemons import ended_daemon
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.signals import Signal
from corotui.past.episodes.stops import STARTED
from corotui.past.index import EventIndex
from corotui.past.statements import Confidence
from corotui.patterns import regex

_SHUTDOWN = regex(r"\b(?:reboot|shutdown|poweroff|halt|kexec|sysrq-trigger|init [06])(?![\w.=/-])")
_SERVICE = regex(r"\b(?:systemctl|service) .*\b(?:corosync|pacemaker|sbd|pve-cluster)(?![\w-])|cfgtool .*-H")
_UNIT_STOP = regex(r"\b(?:systemctl|service|pg_ctl\w*) .*\b(?:stop|restart)\b")
_MERE_STOP = regex(r"\bstop\b")
_START = regex(r"\b(?:re)?start\b")
_CLUSTER_SHELL = regex(r"\b(?:pcs|crm) .*\bcluster (?:stop|restart)")
_PACKAGES = regex(r"\b(?:apt|apt-get|dnf|yum|zypper) ")
_UPGRADE = regex(r"(?:dist-|full-)?upgrade|dup|patch|distro-sync")
_RPM_UPDATE = regex(r"\b(?:dnf|yum|zypper) .*\b(?:update|up)\b")
_COROSYNC_PACKAGES = r"corosync|corosynclib|lib(?:corosync|knet|qb)[\w.+-]*|pve-cluster|sbd"
_DAEMON_PACKAGES = {
    "corosync": re.compile(_COROSYNC_PACKAGES),
    "pacemaker": re.compile(rf"{_COROSYNC_PACKAGES}|pacemaker(?:-libs)?|lib(?:pacemaker|crm)[\w.+-]*"),
}
"""The packages whose change can stop each daemon. Others, such as corosync-qdevice, have their own daemons or none."""
_INSTALLATION = 300.0  # seconds from unpacking a package until its scripts restart the daemon
_FENCE = regex(r"stonith_admin |stonith (?:fence|confirm)|node fence|sbd .*message")
_RESOURCE = regex(r"\b(?:pcs|crm) .*\b(?:resource|standby)\b|crm_resource |crm_standby|ha-manager ")
_ERROR_TO_STOP = 10.0  # seconds from a fatal error until Pacemaker has stopped itself and corosync
_PROMPT_RESTART = 10.0  # seconds; after that, a stop and a start are separate
_LONGEST_RESTART = 600.0  # the same after a logged command
_DAEMON = regex(r"\b(?:corosync|pacemakerd|pacemaker-[a-z]+)\b")
_KILL = regex(r"\b(?:p?kill|killall)\b")
_KILL_NODE = regex(r"cfgtool .*-k|dlm_tool .*kick")
_NETWORK = regex(r"\b(?:iptables|nft|ip|ifdown|ifreload) |\b(?:networking|network|NetworkManager|firewalld)\b")


def _latest(index: EventIndex, pattern: re.Pattern[str], at: float, seconds: float, node: str = "") -> LogEvent | None:
    commands = index.find((LogKind.SUDO_COMMAND,), at - seconds, at + 1, node)
    return next((command for command in reversed(commands) if pattern.search(command.detail)), None)


def is_unit_stop(command: str) -> bool:
    """True for a command that stops or restarts a service behind Pacemaker's back."""
    return _UNIT_STOP.search(command) is not None


def is_kill(command: str) -> bool:
    return _KILL.search(command) is not None


def is_mere_stop(command: str) -> bool:
    """True for a command that stops something, and does not start it again."""
    return _MERE_STOP.search(command) is not None and _START.search(command) is None


def fence_command(index: EventIndex, at: float) -> LogEvent | None:
    """Return the command that requested a fencing at that time."""
    return _latest(index, _FENCE, at, 15)


def resource_command(index: EventIndex, decisions: Sequence[SchedulerDecision], at: float) -> LogEvent | None:
    """Return the command, or the change by corotui, that requested what the scheduler decided at a time."""
    command = _latest(index, _RESOURCE, at, 10)
    if command is not None and _is_aimed_at(index, command, decisions):
        return command
    if updates := index.find((LogKind.CIB_CHANGED,), at - 3, at + 1):
        return corotui_change(index, updates[0].node, updates[0].at)
    return corotui_change(index, decisions[0].target, at) if decisions[0].follows_return else None


def _is_aimed_at(index: EventIndex, command: LogEvent, decisions: Sequence[SchedulerDecision]) -> bool:
    words = set(re.findall(r"[\w.-]+", command.detail))
    nodes = set(map(index.names.canonical, words)).intersection(index.nodes)
    if "standby" in command.detail:
        affected = {node for decision in decisions for node in (decision.node, decision.target)}
        return "--all" in words or not affected.isdisjoint(nodes or {command.node})
    operations = index.find((LogKind.OPERATION_RESULT, LogKind.RESOURCE_ACTION), -inf, inf)
    if resources := words.intersection(event.resource for event in operations):
        return any(decision.resource in resources for decision in decisions)
    # The logs do not show the members of a group or a clone. The first transition after the command is its result.
    return not index.has_settled(command.at, decisions[0].evidence[0].at)


def reboot_command(index: EventIndex, node: str, last_line: float) -> LogEvent | None:
    """Return a command that reboots the node, if it is among the last lines of a boot."""
    command = _latest(index, _SHUTDOWN, last_line, 5, node)
    return None if command is None or _FENCE.search(command.detail) else command


def kill_command(index: EventIndex, death: LogEvent) -> LogEvent | None:
    """Return the command that may have ended a daemon."""
    if death.kind is LogKind.COROSYNC_KILLED:
        return _latest(index, _KILL_NODE, death.at, 5)
    for command in reversed(index.find((LogKind.SUDO_COMMAND,), death.at - 3, death.at + 1, death.node)):
        named = _DAEMON.findall(command.detail)
        # `pkill` matches the first 15 characters of a name.
        is_aimed = not named or any(name.startswith(ended_daemon(death)[:15]) for name in named)
        if is_aimed and is_kill(command.detail):
            return command
    return None


def network_command(index: EventIndex, at: float) -> LogEvent | None:
    """Return a command that changed the network or the firewall of a node immediately before."""
    return _latest(index, _NETWORK, at, 15)


def orderly_stop(index: EventIndex, episode: Episode, first: LogEvent) -> Trigger:
    """Return the trigger for an orderly stop whose first line is `first`."""
    node = first.node
    stops = [event for event in episode.of(Signal.STOP) if event.node == node]
    shutdowns = [event for event in stops if event.kind is LogKind.SHUTDOWN]
    is_fenced = any(event.target == node for event in episode.of(Signal.FENCE))
    boots = [reboot for reboot in episode.reboots if reboot.node == node]
    command = _stop_command(index, first, shutdowns)
    has_rebooted = any(reboot.orderly or (reboot.orderly is None and not is_fenced) for reboot in boots)
    if shutdowns or has_rebooted:
        subject = ""
        is_reboot = has_rebooted or any(event.action == "reboot" for event in shutdowns)
        action = "reboot" if is_reboot else "poweroff"
    else:
        has_corosync = any(event.kind is LogKind.COROSYNC_STOPPING or "corosync" in event.unit for event in stops)
        subject = "corosync" if has_corosync else "pacemaker"
        lines = sorted((first, *episode.of(Signal.STOP)), key=index.order)
        is_restart = all(_is_restart(index, lines, other, subject, command) for other in _stopped_nodes(lines))
        action = "restart" if is_restart else "stop"
    if command is None:
        return _by_package(index, first, subject, action) or _without_command(index, stops or [first], subject, action)
    return Trigger(
        TriggerKind.ADMINISTRATOR,
        node,
        min(command.at, first.at) if first.at - command.at < 2 else first.at,
        Confidence.CERTAIN,
        subject,
        action,
        detail="corotui" if command.kind is LogKind.COROTUI_CHANGE else command.detail,
        user=command.user,
        evidence=(command, first),
    )


def restarted_nodes(index: EventIndex, episode: Episode, trigger: Trigger) -> tuple[str, ...]:
    """Return the nodes on which the daemon of an orderly stop was started again as a part of the same action."""
    if trigger.kind not in (TriggerKind.ADMINISTRATOR, TriggerKind.PACKAGE) or trigger.subject not in STARTED:
        return ()
    command = trigger.evidence[0] if trigger.user else None
    stops = episode.of(Signal.STOP)
    return tuple(node for node in _stopped_nodes(stops) if _is_restart(index, stops, node, trigger.subject, command))


def _stopped_nodes(stops: Sequence[LogEvent]) -> list[str]:
    return list(dict.fromkeys(stop.node for stop in stops))


def _is_restart(index: EventIndex, stops: Sequence[LogEvent], node: str, daemon: str, command: LogEvent | None) -> bool:
    """True if a daemon has started again soon, and not only after corotui's change had ended."""
    own = [stop for stop in stops if stop.node == node]
    start = next(index.following(STARTED[daemon], own[0].at, node), None)
    if start is None:
        return False
    if command is None:
        return start.at - own[-1].at <= _PROMPT_RESTART
    if command.kind is LogKind.COROTUI_CHANGE and node == command.node:
        return corotui_change(index, node, start.at) == command and start.at - own[-1].at <= _LONGEST_RESTART
    return start.at - own[-1].at <= _LONGEST_RESTART


def _by_package(index: EventIndex, first: LogEvent, subject: str, action: str) -> Trigger | None:
    """Return the trigger if a package of the daemon was being changed, whose scripts stop the daemon."""
    if not subject:
        return None
    # If the daemon has started since a package changed, the scripts of that package have finished.
    since = first.at - _INSTALLATION
    for start in index.find((STARTED[subject],), since, first.at, first.node):
        since = start.at
    changed = index.find((LogKind.PACKAGE_CHANGED,), since, first.at + 5, first.node)
    packages = [package for package in changed if _DAEMON_PACKAGES[subject].fullmatch(package.unit)]
    command = _latest(index, _PACKAGES, first.at, first.at - since, first.node)
    if command and not packages:
        has_changed_others = any(package.at + package.line.resolution >= command.at for package in changed)
        if has_changed_others or not _may_change_daemon(command.detail, subject):
            return None
    evidence = tuple(filter(None, (command, *packages[-1:])))
    if not evidence:
        return None
    return Trigger(
        TriggerKind.PACKAGE,
        first.node,
        first.at,
        Confidence.LIKELY,
        subject,
        action,
        detail=command.detail if command else evidence[0].line.text,
        user=command.user if command else "",
        evidence=(*evidence, first),
    )


def _may_change_daemon(command: str, daemon: str) -> bool:
    """True if a package manager's command is an upgrade, or names a package of the daemon."""
    for word in command.split():
        name = re.split(r"[=_:]", word.rpartition("/")[2])[0]
        if _UPGRADE.fullmatch(word) or _DAEMON_PACKAGES[daemon].fullmatch(name):
            return True
    return _RPM_UPDATE.search(command) is not None


def _without_command(index: EventIndex, stops: list[LogEvent], subject: str, action: str) -> Trigger:
    """Return the trigger for a stop that no logged command explains. Pacemaker also stops itself after an error."""
    first = stops[0]
    node = first.node
    for event in stops:
        is_signal = event.kind is LogKind.COROSYNC_STOPPING and not event.action
        if event.at - first.at <= 2 and (is_signal or event.kind in (LogKind.UNIT_STOPPING, LogKind.SHUTDOWN)):
            evidence = tuple(dict.fromkeys((first, event)))
            return Trigger(
                TriggerKind.ADMINISTRATOR, node, first.at, Confidence.LIKELY, subject, action, evidence=evidence
            )
    topic = LogTopic.COROSYNC if first.kind is LogKind.COROSYNC_STOPPING else LogTopic.MANAGER
    silence = index.coverage.silence(node, topic, first.at - _ERROR_TO_STOP, first.at)
    if silence is None:
        return Trigger(TriggerKind.UNKNOWN, node, first.at, Confidence.UNKNOWN, subject, evidence=(first,))
    return Trigger(
        TriggerKind.ADMINISTRATOR,
        node,
        first.at,
        Confidence.LIKELY,
        subject,
        action,
        evidence=(first,),
        silences=(silence,),
    )


def _stop_command(index: EventIndex, first: LogEvent, shutdowns: list[LogEvent]) -> LogEvent | None:
    node = first.node
    for shutdown in shutdowns[:1]:
        keys = index.find((LogKind.POWER_KEY,), shutdown.at - 10, shutdown.at + 1, node)
        command = keys[0] if keys else _latest(index, _SHUTDOWN, shutdown.at, 90, node)
        if command and not _FENCE.search(command.detail):
            return command
        for change in index.find((LogKind.COROTUI_CHANGE,), shutdown.at - 90, shutdown.at + 1, node):
            if change.action == "reboot":
                begin = corotui_change(index, node, change.at - 1e-3)  # only this line has the operator's name
                return begin or change
    local = _latest(index, _SERVICE, first.at, 10, node) or _latest(index, _KILL, first.at, 2, node)
    shell = _latest(index, _CLUSTER_SHELL, first.at, 30)
    if shell and not (shell.node == node or "--all" in shell.detail or node in shell.detail.split()):
        shell = None
    if local or shell or shutdowns:
        return local or shell
    return corotui_stop(index, first)
