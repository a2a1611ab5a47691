"""Reads the status section of a CIB: transient attributes and the history of operations. Pure."""

import re
from collections.abc import Iterator, Mapping
from enum import Enum, auto
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.redaction import redact
from corotui.cluster.text import one_line, parse_int
from corotui.patterns import regex
from corotui.stack.pacemaker.resource_config import AgentAction
from corotui.stack.pacemaker.values import PROBE, attribute_of, resource_id

FAIL_COUNT = "fail-count-"
FAILURE_ATTRIBUTES = (FAIL_COUNT, "last-failure-")
"""The prefixes of the node attributes that record failures."""

_NODE_SPECIFIC = ("#", "shutdown", "terminate", "standby", "maintenance", *FAILURE_ATTRIBUTES)
_PENDING = "-1"  # the values of op-status (enum pcmk_exec_status)
_DONE = "0"
_CANCELLED = "1"
_TIMED_OUT = "2"
_PROBE_RESULTS = (0, 7, 8, 190, 191)  # running, stopped, promoted or degraded, none of which is a failure
_RUNNING = ("0", "8")  # the results of a probe that finds a resource running or promoted
_NOT_RUNNING = "7"
_MAX_REASON = 240
_TRANSITION_KEY = regex(r"\d+:(?P<transition>\d{1,12}):(?P<expected>\d+):(?P<dc>.+)", re.ASCII)


@dataclass(frozen=True, slots=True)
class NodeAttribute:
    """A transient node attribute. Pacemaker erases it when it stops on the node."""

    node: str
    name: str
    value: str = ""

    @property
    def is_from_agent(self) -> bool:
        """False for the attributes that Pacemaker or an operator sets, which do not return after a restart."""
        return not self.name.startswith(_NODE_SPECIFIC)


@dataclass(frozen=True, slots=True)
class RecordedOperation:
    """A start, stop, promotion or demotion in a node's resource history."""

    resource: str
    node: str
    task: str
    call_id: str


class OperationResult(Enum):
    """How an operation of a resource agent has ended."""

    PENDING = auto()
    FAILED = auto()
    OK = auto()


@dataclass(frozen=True, slots=True)
class AgentOperation:
    """An entry of a node's resource history."""

    action: AgentAction
    result: OperationResult
    call_id: int = 0

    @property
    def key(self) -> str:
        """Identifies the entry. Call IDs begin again when Pacemaker restarts."""
        action = self.action
        return f"{action.resource} {action.node} {action.task} {self.call_id} {action.at}"

    @property
    def rank(self) -> tuple[bool, int]:
        """Orders the entries of one instance. A pending operation has no call ID yet."""
        return self.result is OperationResult.PENDING, self.call_id


@dataclass(frozen=True, slots=True)
class CibHistory:
    """What the nodes have recorded since Pacemaker started on them."""

    online: tuple[str, ...] = ()
    """The nodes that have joined Pacemaker's membership. Remote nodes are not included."""
    attributes: tuple[NodeAttribute, ...] = ()
    """The transient attributes of the online nodes."""
    operations: frozenset[RecordedOperation] = frozenset()
    """The last operation that changed the state of each resource on each node."""
    probed: Mapping[str, frozenset[str]] = frozendict()
    """The resources that have a completed operation, by node. Empty if the copy of the CIB has no status."""
    failures: tuple[AgentAction, ...] = ()
    pending: tuple[AgentAction, ...] = ()
    """The operations that agents are running. Pacemaker records them by default since 2.0."""
    locks: Mapping[str, str] = frozendict()
    last_change: int = 0
    """The time of the newest operation, in Unix seconds by its node's clock."""
    found_active: frozenset[tuple[str, str]] = frozenset()
    """The pairs of a resource and a node on which a probe has found it running."""
    stale: frozenset[tuple[str, str, str]] = frozenset()
    """The resource, node and task of each record that is still marked as pending, although its operation has ended."""
    latest: tuple[AgentOperation, ...] = ()
    """For each instance, the last operation that is not recurring, and the last failure."""

    @property
    def has_pending_operations(self) -> bool:
        """True if a resource agent is running an operation on an online node."""
        return any(action.node in self.online for action in self.pending)


def read_history(root: ET.Element) -> CibHistory:
    """Return the history in a CIB."""
    online = []
    attributes: list[NodeAttribute] = []
    operations = set()
    probed: dict[str, set[str]] = {}
    failures: list[AgentAction] = []
    pending: list[AgentAction] = []
    stale: list[AgentAction] = []
    latest: list[AgentOperation] = []
    locks = {}
    found_active = set()
    last_change = parse_int(root.get("execution-date")) or 0  # the scheduler's saved inputs have this time
    for state in sorted(root.iterfind("status/node_state"), key=lambda state: state.get("uname", "")):
        node = attribute_of(state, "uname")
        probed[node] = set()
        if state.get("join") == "member":
            online.append(node)
            attributes += _transient_attributes(node, state)
        for history in state.iter("lrm_resource"):
            resource = resource_id(attribute_of(history, "id"))
            if parse_int(history.get("shutdown-lock")):
                locks[resource] = node
            for entry in history:
                last_change = max(last_change, parse_int(entry.get("last-rc-change")) or 0)
                task = entry.get("operation", "")
                if task in ("start", "stop", "promote", "demote"):
                    operations.add(RecordedOperation(resource, node, task, entry.get("call-id", "")))
                if entry.get("op-status") == _PENDING:
                    records = stale if _is_stale(entry, history) else pending
                    records.append(_action(resource, node, entry))
                    continue
                probed[node].add(resource)
                if task == "monitor" and entry.get("interval") == "0" and entry.get("rc-code") in _RUNNING:
                    found_active.add((resource, node))
            failures += (_action(resource, node, entry) for entry in _failed_entries(history))
            latest += _latest_operations(resource, node, history)
    return CibHistory(
        tuple(online),
        tuple(attributes),
        frozenset(operations),
        {node: frozenset(resources) for node, resources in probed.items()},
        tuple(filter(_is_failure, failures)),
        tuple(pending),
        locks,
        last_change,
        frozenset(found_active),
        frozenset((action.resource, action.node, action.task) for action in stale),
        tuple(latest),
    )


def _latest_operations(resource: str, node: str, history: ET.Element) -> Iterator[AgentOperation]:
    failed = _failed_entries(history)
    for entry in history:
        if parse_int(entry.get("interval")) and entry not in failed:
            continue
        action = _action(resource, node, entry)
        if entry.get("op-status") != _PENDING:
            has_failed = (entry in failed or _has_failed(entry)) and _is_failure(action)
            result = OperationResult.FAILED if has_failed else OperationResult.OK
            yield AgentOperation(action, result, parse_int(entry.get("call-id")) or 0)
        elif not _is_stale(entry, history):
            yield AgentOperation(action, OperationResult.PENDING)


def _is_stale(pending: ET.Element, history: ET.Element) -> bool:
    """True if the operation of a pending record has ended. Pacemaker 2.0.5 leaves that of a failed first monitor.

    A node runs the operations of a resource one at a time, so the result of a later one shows that too.
    """
    for entry in history:
        if entry.get("op-status") == _PENDING:
            continue
        if parse_int(entry.get("interval")):
            if all(entry.get(name) == pending.get(name) for name in ("transition-key", "interval")):
                return True
        elif _is_later(entry, pending):
            return True
    return False


def _is_later(entry: ET.Element, other: ET.Element) -> bool:
    """A pending record has no call ID. The transitions of one DC are numbered, which is more exact than the clock."""
    key = _TRANSITION_KEY.fullmatch(entry.get("transition-key", ""))
    other_key = _TRANSITION_KEY.fullmatch(other.get("transition-key", ""))
    if key and other_key and key["dc"] == other_key["dc"]:
        return int(key["transition"]) > int(other_key["transition"])
    at = parse_int(entry.get("last-rc-change"))
    other_at = parse_int(other.get("last-rc-change"))
    return bool(at and other_at and at > other_at)


def read_operations(root: ET.Element) -> tuple[AgentOperation, ...]:
    """Return the operations in a CIB, newest first, without cancelled monitors and probes that found nothing."""
    operations: dict[AgentAction, OperationResult] = {}  # a failure is recorded twice
    for state in root.iterfind("status/node_state"):
        node = attribute_of(state, "uname")
        for history in state.iter("lrm_resource"):
            resource = resource_id(attribute_of(history, "id"))
            failed = _failed_entries(history)
            for entry in history:
                action = _action(resource, node, entry)
                if entry.get("op-status") == _PENDING:
                    if not _is_stale(entry, history):
                        operations[action] = OperationResult.PENDING
                elif (entry in failed or _has_failed(entry)) and _is_failure(action):
                    operations[action] = OperationResult.FAILED
                elif entry.get("op-status") != _CANCELLED and entry.get("rc-code") != _NOT_RUNNING:
                    operations.setdefault(action, OperationResult.OK)
    newest_first = sorted(operations, key=lambda action: -action.at)
    return tuple(AgentOperation(action, operations[action]) for action in newest_first)


def node_attributes(root: ET.Element, node: str) -> Iterator[NodeAttribute]:
    """Yield the transient attributes of a node, which may be a remote or guest node."""
    for state in root.iterfind("status/node_state"):
        if state.get("uname") == node:
            yield from _transient_attributes(node, state)


def _transient_attributes(node: str, state: ET.Element) -> Iterator[NodeAttribute]:
    for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
        yield NodeAttribute(node, pair.get("name", ""), pair.get("value", ""))


def _failed_entries(history: ET.Element) -> list[ET.Element]:
    """Return the last failure in a resource's history. A CIB that a tool has edited may lack the entry for it."""
    recorded = [entry for entry in history if entry.get("id", "").endswith("_last_failure_0")]
    recorded = [entry for entry in recorded if not _is_expected(entry)]
    completed = [entry for entry in history if entry.get("op-status") not in (_PENDING, _CANCELLED)]
    return recorded or [entry for entry in completed if _has_failed(entry)][-1:]


def _has_failed(entry: ET.Element) -> bool:
    results = _PROBE_RESULTS if entry.get("operation") == "monitor" else (0,)
    return (parse_int(entry.get("rc-code")) or 0) not in results


def _is_expected(entry: ET.Element) -> bool:
    """True if an operation has the result that the scheduler asked for, such as "not running" for the role Stopped."""
    key = _TRANSITION_KEY.fullmatch(entry.get("transition-key", ""))
    return key is not None and entry.get("op-status") == _DONE and entry.get("rc-code") == key["expected"]


def _action(resource: str, node: str, element: ET.Element) -> AgentAction:
    task = attribute_of(element, "operation")
    interval = (parse_int(element.get("interval")) or 0) / 1000
    if task == "asyncmon":  # a failure that was reported with `crm_resource --fail`
        task = "monitor"
    elif task == "monitor" and not interval:
        task = PROBE
    return AgentAction(
        resource,
        node,
        task,
        at=parse_int(element.get("last-rc-change")) or 0,
        seconds=(parse_int(element.get("exec-time")) or 0) / 1000,
        interval=interval,
        exit_code=parse_int(element.get("rc-code")) or 0,
        timed_out=element.get("op-status") == _TIMED_OUT,
        reason=redact(one_line(element.get("exit-reason", ""), limit=_MAX_REASON)),
    )


def _is_failure(action: AgentAction) -> bool:
    """Pacemaker also records a probe as a failure if it unexpectedly found the resource running."""
    return action.task != PROBE or action.exit_code not in _PROBE_RESULTS or action.timed_out


def failed_resource(attribute: str) -> str:
    """Return the resource of a failure attribute, such as "fail-count-RESOURCE#ACTION_INTERVAL"; otherwise ""."""
    for prefix in FAILURE_ATTRIBUTES:
        if attribute.startswith(prefix):
            return resource_id(attribute.removeprefix(prefix).partition("#")[0])
    return ""
