"""What really happened: the suite's actions, and their results in the journals. It uses no code of corotui."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from math import inf

from tests.support.cts.recordings import Command, Run, time_of


class Act(StrEnum):
    STOP = "stop"
    START = "start"
    KILL = "kill"
    FENCE = "fence"
    FAIL = "fail"
    STANDBY = "standby"
    CUT = "cut"
    FREEZE = "freeze"


_ACTS = {
    Act.STOP: r"service pacemaker stop",
    Act.START: r"service corosync start",
    Act.KILL: r"killall -9 (?P<subject>\S+)",
    Act.FENCE: r"stonith_admin --reboot (?P<node>\S+)",
    Act.FAIL: r"crm_resource -V -F -r (?P<subject>\S+) -H (?P<node>\S+)",
    Act.STANDBY: r"crm_attribute .*-U (?P<node>\S+) -n standby .*-v on",
    Act.CUT: r"iptables -A INPUT -s (?P<subject>\S+)",
    Act.FREEZE: r"killall -STOP pacemaker-remoted",
}


@dataclass(frozen=True)
class Action:
    act: Act
    node: str
    subject: str
    began: float
    ended: float


def actions_of(commands: Iterable[Command]) -> list[Action]:
    actions = []
    for command in commands:
        if command.line.startswith("rm -f /var/run/resource-agents/Dummy"):
            actions.append(Action(Act.FAIL, f"remote-{command.node}", "remote-rsc", command.began, command.ended))
        for act, pattern in _ACTS.items():
            if found := re.match(pattern, command.line):
                fields = found.groupdict()
                node = fields.get("node") or command.node
                actions.append(Action(act, node, fields.get("subject") or "", command.began, command.ended))
    return actions


class Sign(StrEnum):
    """An event in a journal. It may follow from an action, or from an overloaded host."""

    BOOT = "boot"
    FENCED = "fenced"
    FENCING_FAILED = "fencing-failed"
    DIED = "died"
    TOKEN_LOST = "token-lost"
    OPERATION_FAILED = "operation-failed"


_SIGNS = (
    (Sign.BOOT, r"systemd-journald\S* Journal started"),
    (Sign.FENCED, r"pacemaker-fenced.*Operation '\w+' targeting (?P<node>\S+) by .*: OK"),
    (Sign.FENCING_FAILED, r"pacemaker-fenced.*Operation '\w+' targeting (?P<node>\S+) .*for \S+@\S+: (?!OK)"),
    (Sign.DIED, r"pacemakerd.* (?P<subject>pacemaker-\w+)\[\d+\] (terminated|exited with status [1-9])"),
    (Sign.DIED, r"systemd\S* (?P<subject>corosync|pacemaker)\.service: Main process exited"),
    (Sign.TOKEN_LOST, r"corosync.*(A processor failed|Token has not been received|was not scheduled)"),
    (
        Sign.OPERATION_FAILED,
        r"pacemaker-schedulerd.*Unexpected result .* for \w+ of (?P<subject>[^\s:]+)\S* on (?P<node>\S+)",
    ),
)
_OPERATION = re.compile(
    r"pacemaker-controld.*(?P<phase>Requesting local execution|Result) of (?P<action>\w+) operation "
    r"for (?P<resource>\S+) on (?P<node>[^\s:]+)(: (?P<result>[\w ]+))?"
)
_DELETION = re.compile(r"crm_resource -D -r (\S+)|cibadmin --delete --xpath \"//primitive\[@id='([^']+)'")
_CREATION = re.compile(r"cibadmin .*<primitive [^>]*id=\"([^\"]+)\"", re.DOTALL)
_TOKEN_NOTICED = 15.0  # seconds; the nodes of a split lose the token one after another
QUORUM = "quorum"
Span = tuple[float, float]


def promoted(resource: str) -> str:
    return f"promoted {resource}"


def machine_of(node: str) -> str:
    """Return the practice node on which a cluster node or a remote node runs."""
    return node.removeprefix("remote-")


@dataclass(frozen=True)
class Event:
    sign: Sign
    node: str
    subject: str
    at: float


@dataclass(frozen=True)
class _Switch:
    """From this time on, something certainly works, or may no longer work."""

    at: float
    what: str
    """A resource, its promoted role, the quorum, or "" for everything on the machine."""
    node: str
    works: bool


class Truth:
    """The truth of a whole run."""

    def __init__(self, run: Run) -> None:
        self._commands = [command for step in run.steps for command in step.commands]
        self.actions = _effective(actions_of(self._commands))
        self.events: list[Event] = []
        switches = list(_switches_by_action(self.actions))
        for node in run.steps[0].journals:
            lines = [line for line in run.journal(node, len(run.steps)) if time_of(line)]
            self.events += _events(node, lines)
            switches += _switches_in_journal(node, lines)
        self._working = _working_spans(switches)

    def acts(self, act: Act, since: float, until: float, node: str = "") -> list[Action]:
        """Return the actions that were in progress in a period."""
        return [
            action
            for action in self.actions
            if action.act is act and action.began <= until and action.ended >= since and node in ("", action.node)
        ]

    def signs(self, sign: Sign, since: float, until: float, node: str = "") -> list[Event]:
        return [
            event
            for event in self.events
            if event.sign is sign and since <= event.at <= until and node in ("", event.node)
        ]

    def is_stopped(self, node: str, at: float) -> bool:
        """True if the suite has stopped the node's daemons, or has not started them since a boot."""
        started = max((action.ended for action in self.acts(Act.START, 0, at, node)), default=0.0)
        return bool(self.acts(Act.STOP, started, at, node) or self.signs(Sign.BOOT, started, at, node))

    def has_spurious_token_loss(self, since: float, until: float) -> bool:
        """True if the token was lost in a period without a reset, a kill of corosync or a cut."""
        for loss in self.signs(Sign.TOKEN_LOST, since, until):
            before = loss.at - _TOKEN_NOTICED
            kills = [kill for kill in self.acts(Act.KILL, before, loss.at) if kill.subject == "corosync"]
            boots = self.signs(Sign.BOOT, before, loss.at + _TOKEN_NOTICED)
            if not (kills or boots or self.acts(Act.CUT, before, loss.at)):
                return True
        return False

    def is_deleted(self, resource: str, at: float) -> bool:
        is_deleted = False
        for command in self._commands:
            if command.ended > at:
                break
            if (found := _DELETION.match(command.line)) and resource in found.groups():
                is_deleted = True
            elif (found := _CREATION.match(command.line)) and found[1] == resource:
                is_deleted = False
        return is_deleted

    def seconds_working(self, what: str, nodes: Collection[str], since: float, until: float) -> float:
        """Return for how long something has certainly worked in a period, on one of the nodes or anywhere."""
        spans = [
            span
            for (name, node), found in self._working.items()
            for span in found
            if name == what and (not nodes or node in nodes)
        ]
        seconds = 0.0
        for start, end in sorted(spans):
            seconds += max(0.0, min(end, until) - max(start, since))
            since = max(since, end)
        return seconds


def _effective(actions: Iterable[Action]) -> list[Action]:
    """The suite repeats the stop of a node, to be sure that it has finished."""
    effective = []
    stopped = set()
    for action in actions:
        if action.act is not Act.STOP or action.node not in stopped:
            effective.append(action)
        if action.act is Act.STOP:
            stopped.add(action.node)
        elif action.act is Act.START:
            stopped.discard(action.node)
    return effective


def _events(node: str, lines: Iterable[str]) -> Iterator[Event]:
    seen = set()
    for line in lines:
        for sign, pattern in _SIGNS:
            found = re.match(pattern, line.split(" ", 2)[-1])
            if found is None:
                continue
            fields = found.groupdict()
            # The scheduler repeats each failure, with its time, in every run.
            failure = line.partition("Unexpected result")[2]
            if failure not in seen:
                yield Event(sign, fields.get("node") or node, fields.get("subject") or "", time_of(line))
            if failure:
                seen.add(failure)


def _switches_by_action(actions: Iterable[Action]) -> Iterator[_Switch]:
    for action in actions:
        if action.act is Act.FAIL:
            yield _Switch(action.began, action.subject, action.node, works=False)
            yield _Switch(action.began, promoted(action.subject), action.node, works=False)
        elif action.act is Act.KILL and action.subject == "corosync":
            yield _Switch(action.began, QUORUM, action.node, works=False)


def _switches_in_journal(node: str, lines: Sequence[str]) -> Iterator[_Switch]:
    for previous, line in pairwise(lines):
        at = time_of(line)
        if "Journal started" in line:
            yield _Switch(time_of(previous), "", node, works=False)
        elif "This node is within the primary component" in line:
            yield _Switch(at, QUORUM, node, works=True)
        elif "within the non-primary component" in line or "Unloading all Corosync service engines" in line:
            yield _Switch(at, QUORUM, node, works=False)
        elif operation := _OPERATION.search(line):
            yield from _switches_by_operation(operation, at)


def _switches_by_operation(operation: re.Match[str], at: float) -> Iterator[_Switch]:
    resource, node, action = operation["resource"], operation["node"], operation["action"]
    result = (operation["result"] or "").strip().lower()
    if operation["phase"] != "Result":
        if action in ("stop", "migrate_to"):
            yield _Switch(at, resource, node, works=False)
        if action in ("stop", "demote"):
            yield _Switch(at, promoted(resource), node, works=False)
    elif result not in ("ok", "promoted", "cancelled"):
        yield _Switch(at, resource, node, works=False)
        yield _Switch(at, promoted(resource), node, works=False)
    elif result == "ok" and action in ("start", "migrate_from"):
        yield _Switch(at, resource, node, works=True)
    elif result == "ok" and action == "promote":
        yield _Switch(at, promoted(resource), node, works=True)


def _working_spans(switches: Iterable[_Switch]) -> dict[tuple[str, str], list[Span]]:
    spans: dict[tuple[str, str], list[Span]] = defaultdict(list)
    since: dict[tuple[str, str], float] = {}
    for switch in sorted(switches, key=lambda switch: switch.at):
        key = (switch.what, switch.node)
        if switch.works:
            since.setdefault(key, switch.at)
            continue
        for other in list(since):
            if other == key or (not switch.what and machine_of(other[1]) == switch.node):
                spans[other].append((since.pop(other), switch.at))
    for key, start in since.items():
        spans[key].append((start, inf))
    return spans
