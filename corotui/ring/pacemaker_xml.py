"""Parses the XML output of `crm_mon`. No I/O.

Without a designated controller (DC), `crm_mon` shows every node as offline and every resource as stopped, even if they
are running. The node and resource states in such output are therefore ignored.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from xml.etree import ElementTree as ET

from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import one_line
from corotui.ring.pacemaker import Failure, Pacemaker, PacemakerNode, PacemakerStatus, Resource
from corotui.ring.tools import parse_int

_MAX_RESOURCES = 2_000
_RUNNING = frozenset({"Started", "Promoted", "Unpromoted", "Master", "Slave"})


def parse_status(text: str, now: float) -> Pacemaker | None:
    """Parse the XML that `crm_mon` printed at `now`.

    Return None if `crm_mon` failed to connect or the XML is invalid.
    """
    try:
        if "<!DOCTYPE" in text:  # no release prints a DTD, and entities could expand without limit
            return None
        root = ET.fromstring(text)  # noqa: S314 - bounded, and without a document type
    except ET.ParseError:
        return None
    coordinator = root.find("summary/current_dc")
    options = root.find("summary/cluster_options")
    if coordinator is None or root.find("nodes") is None:
        return None
    if not _is(coordinator, "present"):
        return Pacemaker(PacemakerStatus.STARTING, taken_at=now)
    options = ET.Element("none") if options is None else options
    bans: dict[str, tuple[str, ...]] = {}
    for ban in root.iterfind("bans/ban"):
        bans[_text(ban, "resource")] = (*bans.get(_text(ban, "resource"), ()), _text(ban, "node"))
    return Pacemaker(
        PacemakerStatus.KNOWN,
        taken_at=now,
        quorate=_is(coordinator, "with_quorum"),
        maintenance=_is(options, "maintenance-mode"),
        stops_all=_is(options, "stop-all-resources"),
        no_quorum_policy=_text(options, "no-quorum-policy") or "stop",
        fences=_is(options, "stonith-enabled") or _is(options, "fencing-enabled"),
        nodes=tuple(_node(element) for element in root.iterfind("nodes/node")),
        resources=tuple(_resources(root, now)),
        failures=tuple(
            Failure(
                re.sub(r"_[a-z-]+_\d+$", "", _text(element, "op_key")),
                _text(element, "node"),
                _text(element, "task"),
                _text(element, "exitreason") or _text(element, "exitstatus"),
            )
            for element in root.iterfind("failures/failure")
        ),
        fence_failures=tuple(
            Failure(
                _text(element, "target"),
                _text(element, "origin"),
                _text(element, "action"),
                _text(element, "exit-reason"),
            )
            for element in root.iterfind("fence_history/fence_event")
            if element.get("status") == "failed"
        ),
        bans=bans,
    )


def _text(element: ET.Element, name: str) -> str:
    return one_line(element.get(name, ""), limit=MAX_NAME)


def _is(element: ET.Element, name: str) -> bool:
    return element.get(name) == "true"


def _node(element: ET.Element) -> PacemakerNode:
    # With fencing enabled, a node that runs corosync but not Pacemaker is shown as "online", "pending" and "standby".
    is_pending = _is(element, "pending")
    return PacemakerNode(
        _text(element, "name"),
        parse_int(element.get("id")),
        online=_is(element, "online") and not is_pending,
        pending=is_pending and _is(element, "expected_up"),
        unclean=_is(element, "unclean"),
        standby=not is_pending and (_is(element, "standby") or _is(element, "standby_onfail")),
        maintenance=_is(element, "maintenance"),
        is_remote=element.get("type", "member") != "member",
    )


def _time(text: str) -> float | None:
    """Parse a Pacemaker timestamp from a node: "Tue Dec 22 01:21:26 2026", or "2026-12-22 01:21:26Z" since 3.0."""
    for form in ("%a %b %d %H:%M:%S %Y", "%Y-%m-%d %H:%M:%SZ"):
        with suppress(ValueError, OverflowError):
            return time.mktime(time.strptime(text, form))
    return None


def _changes(root: ET.Element, now: float) -> dict[str, dict[str, float]]:
    """Return the time of the last start or stop, by resource and node."""
    last_update = root.find("summary/last_update")
    changes: dict[str, dict[str, float]] = {}
    node_time = None if last_update is None else _time(last_update.get("time", ""))
    for node in root.iterfind("node_history/node"):
        for resource in node.iterfind("resource_history"):
            for operation in resource.iterfind("operation_history"):
                at = _time(operation.get("last-rc-change", ""))
                if node_time and at and operation.get("task") in ("start", "stop"):
                    found = changes.setdefault(_text(resource, "id").partition(":")[0], {})
                    name = _text(node, "name")
                    found[name] = max(found.get(name, 0.0), now - (node_time - at))
    return changes


def _seconds(root: ET.Element) -> dict[str, float]:
    """Return the combined duration of each resource's last stop and start, each measured on the slowest node."""
    longest: dict[str, dict[str, float]] = {}
    for resource in root.iterfind("node_history/node/resource_history"):
        for operation in resource.iterfind("operation_history"):
            task = operation.get("task")
            took = re.fullmatch(r"(\d{1,9})ms", operation.get("exec-time", ""), re.ASCII)
            if task in ("start", "stop") and took:
                own = longest.setdefault(_text(resource, "id").partition(":")[0], {})
                own[task] = max(own.get(task, 0.0), int(took[1]) / 1000)
    return {name: sum(own.values()) for name, own in longest.items()}


def _resources(root: ET.Element, now: float) -> Iterator[Resource]:
    """Yield each resource once. The instances of a clone share one ID, or have "ID:NUMBER" if globally unique."""
    changes = _changes(root, now)
    seconds = _seconds(root)
    instances: dict[str, list[ET.Element]] = {}
    clones = {*root.iterfind(".//clone//resource"), *root.iterfind(".//bundle//resource")}
    for element in root.iterfind("resources//resource"):
        instances.setdefault(_text(element, "id").partition(":")[0], []).append(element)
    for name, elements in list(instances.items())[:_MAX_RESOURCES]:
        true_attributes = {key for instance in elements for key, value in instance.items() if value == "true"}
        yield Resource(
            name,
            _text(elements[0], "resource_agent"),
            _nodes_with_role(elements, _RUNNING),
            _nodes_with_role(elements, ("Promoted", "Master")),
            is_off=elements[0].get("target_role") == "Stopped",
            failed=any(_is(instance, "failed") and not _is(instance, "failure_ignored") for instance in elements),
            blocked="blocked" in true_attributes,
            managed="managed" in true_attributes,
            orphaned="orphaned" in true_attributes or "removed" in true_attributes,
            is_clone=elements[0] in clones,
            changes=changes.get(name, {}),
            seconds=seconds.get(name, 0.0),
        )


def _nodes_with_role(instances: Sequence[ET.Element], roles: Collection[str]) -> tuple[str, ...]:
    """Return the nodes on which a resource has one of these roles."""
    nodes = (node for instance in instances if instance.get("role") in roles for node in instance.iter("node"))
    return tuple(dict.fromkeys(_text(node, "name") for node in nodes))
