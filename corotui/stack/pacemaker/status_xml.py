"""Parses the XML output of `crm_mon`. No I/O.

Without a designated controller (DC), `crm_mon` shows every node as offline and every resource as stopped, even if they
are running. The node and resource states in such output are therefore ignored.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from xml.etree import ElementTree as ET

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.redaction import redact
from corotui.cluster.text import one_line, parse_int
from corotui.patterns import regex
from corotui.stack.pacemaker.addresses import with_misplaced_addresses
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.redundancy import with_redundancy
from corotui.stack.pacemaker.service_names import with_service_names
from corotui.stack.pacemaker.status import Ban, Failure, Pacemaker, PacemakerNode, PacemakerStatus, Ticket
from corotui.stack.pacemaker.status_inference import (
    with_dependencies,
    with_probe_states,
    with_schedules,
    with_unconfirmed_instances,
    without_stale_records,
)
from corotui.stack.pacemaker.status_resources import History, read_history, read_resources
from corotui.stack.pacemaker.values import attribute_of, flag_of, parse_score, parse_xml, resource_id

# An operation key is RESOURCE_ACTION_INTERVAL. These are the actions that contain an underscore themselves.
_ACTION_SUFFIX = regex(r"_(migrate_to|migrate_from|last_failure|(pre|post)_notify_[a-z]+|[a-z-]+)_\d+$")
_ENTITIES = {"&quot;": '"', "&apos;": "'", "&lt;": "<", "&gt;": ">", "&amp;": "&"}
_ENTITY = regex("|".join(_ENTITIES))


def parse_status(text: bytes | str, now: float, copy: CibCopy | None = None) -> Pacemaker | None:
    """Parse the XML that `crm_mon` printed at `now`. Return None if `crm_mon` failed to connect or the XML is invalid.

    Without a copy of the CIB, probes and dependencies are inferred from the XML.
    """
    root = parse_xml(text)
    coordinator = None if root is None else root.find("summary/current_dc")
    if root is None or coordinator is None or root.find("nodes") is None:
        return None
    if not flag_of(coordinator, "present"):
        return Pacemaker(PacemakerStatus.STARTING, taken_at=now)
    options = next(root.iterfind("summary/cluster_options"), ET.Element("none"))
    history = read_history(root, now)
    fence_events = root.findall("fence_history/fence_event")
    bans = tuple(map(_ban, root.iterfind("bans/ban")))
    state = Pacemaker(
        PacemakerStatus.KNOWN,
        taken_at=now,
        quorate=flag_of(coordinator, "with_quorum"),
        maintenance=flag_of(options, "maintenance-mode"),
        stops_all=flag_of(options, "stop-all-resources"),
        no_quorum_policy=attribute_of(options, "no-quorum-policy").lower() or "stop",
        fences=flag_of(options, "stonith-enabled") or flag_of(options, "fencing-enabled"),
        nodes=tuple(_node(element) for element in root.iterfind("nodes/node")),
        resources=tuple(read_resources(root, history)),
        failures=tuple(_failure(element, history) for element in root.iterfind("failures/failure")),
        fence_failures=tuple(_fence_failure(event) for event in fence_events if event.get("status") == "failed"),
        open_fence_failures=tuple(_open_fence_failures(fence_events)),
        pending_fencing=tuple(
            attribute_of(event, "target") for event in fence_events if event.get("status") == "pending"
        ),
        bans=_banned_nodes(bans),
        ban_constraints=bans,
        tickets=tuple(_tickets(root)),
        dc=attribute_of(coordinator, "name"),
        version=attribute_of(coordinator, "version"),
    )
    cib = None if copy is None else copy.config
    if cib is not None:
        state = replace(state, watchdog_fencing=cib.relies_on_watchdog)
    if copy is not None and copy.history.stale:
        state, history = without_stale_records(state, history, copy.history.stale)
    state = with_service_names(state, cib)
    state = with_probe_states(state, history, copy)
    state = with_unconfirmed_instances(state)
    state = with_dependencies(state, cib)
    state = with_schedules(state, cib)
    state = with_misplaced_addresses(state, cib)
    return with_redundancy(state, cib)


def _node(element: ET.Element) -> PacemakerNode:
    # With fencing enabled, a node that runs corosync but not Pacemaker is shown as "online", "pending" and "standby".
    is_pending = flag_of(element, "pending")
    return PacemakerNode(
        attribute_of(element, "name"),
        parse_int(element.get("id")),
        online=flag_of(element, "online") and not is_pending,
        pending=is_pending and flag_of(element, "expected_up"),
        unclean=flag_of(element, "unclean"),
        standby=not is_pending and (flag_of(element, "standby") or flag_of(element, "standby_onfail")),
        maintenance=flag_of(element, "maintenance"),
        is_remote=element.get("type", "member") != "member",
        host_resource=attribute_of(element, "id_as_resource"),
        shutting_down=flag_of(element, "shutdown") and flag_of(element, "online"),
    )


def _failure(element: ET.Element, history: History) -> Failure:
    key = attribute_of(element, "op_key") or attribute_of(element, "id")
    resource = resource_id(_ACTION_SUFFIX.sub("", key))
    node = attribute_of(element, "node")
    call = attribute_of(element, "call")
    result = node, call, attribute_of(element, "exitcode")
    times = [
        item.at for item in history.get(resource, ()) if item.at and (item.node, item.call, item.exit_code) == result
    ]
    return Failure(
        resource,
        node,
        attribute_of(element, "task"),
        _exit_reason(element) or attribute_of(element, "exitstatus"),
        call,
        max(times, default=None),
        attribute_of(element, "last-rc-change"),
    )


def _exit_reason(failure: ET.Element) -> str:
    """Pacemaker 2.1 escapes the exit reason twice."""
    text = _ENTITY.sub(lambda entity: _ENTITIES[entity[0]], failure.get("exitreason", ""))
    return redact(one_line(text, limit=MAX_NAME))


def _open_fence_failures(events: list[ET.Element]) -> Iterator[Failure]:
    """One node has formatted all times, so they are compared as text."""
    fenced_at: dict[str, str] = {}
    for event in events:
        if event.get("status") == "success" and event.get("action") != "on":
            target = event.get("target", "")
            fenced_at[target] = max(event.get("completed", ""), fenced_at.get(target, ""))
    for event in events:
        if event.get("status") == "failed" and event.get("completed", "") >= fenced_at.get(event.get("target", ""), ""):
            yield _fence_failure(event)


def _fence_failure(event: ET.Element) -> Failure:
    return Failure(
        attribute_of(event, "target"),
        attribute_of(event, "origin"),
        attribute_of(event, "action"),
        redact(attribute_of(event, "exit-reason")),
    )


def _ban(element: ET.Element) -> Ban:
    return Ban(
        attribute_of(element, "id"),
        resource_id(attribute_of(element, "resource")),
        attribute_of(element, "node"),
        parse_score(element.get("weight", "-INFINITY")),
        promoted_only=flag_of(element, "promoted-only") or flag_of(element, "master_only"),
    )


def _banned_nodes(bans: Sequence[Ban]) -> dict[str, tuple[str, ...]]:
    """Return the banned nodes by resource. A ban of the promoted role does not keep a resource from running."""
    nodes: dict[str, list[str]] = {}
    for ban in bans:
        if not ban.promoted_only:
            nodes.setdefault(ban.resource, []).append(ban.node)
    return {name: tuple(banned) for name, banned in nodes.items()}


def _tickets(root: ET.Element) -> Iterator[Ticket]:
    for element in root.iterfind("tickets/ticket"):
        yield Ticket(attribute_of(element, "id"), element.get("status") == "granted", flag_of(element, "standby"))
