"""Converts plans to and from the JSON in the journal, so that another process can resume a rollout.

A new plan field needs a default, because older journals lack it. It also needs an entry in `_PARSERS`, unless JSON
represents its value directly.
"""

from collections.abc import Callable, Mapping
from dataclasses import fields
from typing import Any

from corotui.changes.config.link_detour import LinkDetour
from corotui.changes.config.members import MemberChanges, changes_from_json
from corotui.changes.config.model import Plan, ServiceChange
from corotui.changes.config.proxmox.steps import ProxmoxSteps
from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import decode, encode
from corotui.engine.nodes.new_nodes import Additions
from corotui.engine.nodes.node_plan import ConfAction, KeyAction, NodePlan, ServiceAction
from corotui.engine.predict.expectation import Expectation
from corotui.engine.requests import StartOrder
from corotui.errors import RefusedError
from corotui.setup.source.upgrade import PackageSwap

_KEYS = {
    "conf_action": "conf",
    "conf_sha256_before": "conf_before",
    "key_action": "key",
    "key_sha256_after": "key_after",
    "key_sha256_before": "key_before",
    "key_source": "key_from",
    "missing_directories": "directories",
    "node_names": "names",
    "replaces_unmanaged": "replaces_stray",
    "service_action": "start",
    "was_in_ring": "was_ring",
}
"""Maps plan field names to their JSON keys in the journal, if the two differ.

Released versions wrote these keys, so they must never change.
"""
_NOT_STORED = (
    *("conf", "current_conf", "version_raise", "link_move", "summary", "changes", "report", "warnings"),
    *("failed_checks", "impact", "request", "options", "directory_files", "assumed"),
    *("needs_install", "conf_owner", "diff", "is_rollback"),
)
"""The plan fields that the journal omits, because they are needed only for approval or are stored elsewhere."""
_PARSERS: Mapping[str, Callable[[Any], object]] = {
    "additions": lambda additions: decode(Additions, additions),
    "broken_links": tuple,
    "conf_action": ConfAction,
    "expectation": lambda expectation: expectation and decode(Expectation, expectation),
    "key_action": KeyAction,
    "kept_resources": tuple,
    "link_detour": lambda detour: detour and decode(LinkDetour, detour),
    "links_back": tuple,
    "logfiles": tuple,
    "members": changes_from_json,
    "missing_directories": tuple,
    "node_names": lambda names: {int(number): name for number, name in names.items()},
    "nodes": lambda nodes: tuple(_decode(NodePlan, node) for node in nodes),
    "nodes_out": tuple,
    "order": StartOrder,
    "packages": lambda packages: packages and PackageSwap.from_json(packages),
    "proxmox": lambda steps: steps and decode(ProxmoxSteps, steps),
    "service_action": ServiceAction,
    "service_change": lambda change: change and decode(ServiceChange, change),
    "service_manager": ServiceManager,
    "unapplied_before": tuple,
}
"""The parser for each plan field that needs conversion when it is read from JSON."""


def _encode(value: Any) -> Any:  # Any: JSON
    match value:
        case Plan() | NodePlan():
            stored = (field.name for field in fields(value) if field.name not in _NOT_STORED)
            return {_KEYS.get(name, name): _encode(getattr(value, name)) for name in stored}
        case MemberChanges() | PackageSwap():
            return value.to_json()
        case Additions() | Expectation() | LinkDetour() | ProxmoxSteps() | ServiceChange():
            return encode(value)
        case tuple():
            return list(map(_encode, value))
    return value


def _decode[K: (Plan, NodePlan)](kind: type[K], saved: Mapping[str, Any], **values: Any) -> K:  # Any: JSON
    for name in (field.name for field in fields(kind) if field.name not in _NOT_STORED):
        if (key := _KEYS.get(name, name)) in saved:
            values[name] = _PARSERS[name](saved[key]) if name in _PARSERS else saved[key]
    return kind(**values)


def plan_to_json(plan: Plan) -> dict[str, Any]:  # Any: JSON
    """Return the plan as it is stored in the journal. The JSON key `links_out` is included for `recover`."""
    links_out = list(plan.link_move.links) if plan.link_move else []
    return {**_encode(plan), "links_out": links_out}


def plan_from_json(saved: Mapping[str, Any], conf: bytes) -> Plan:  # Any: JSON from `plan_to_json`
    """Parse a plan from the journal. Fields in _NOT_STORED get their defaults.

    Raises RefusedError if the plan cannot be read.
    """
    try:
        # The first releases wrote a single log file.
        # They also had no `may_lose_quorum`, and guarded quorum only if `keeps_quorum` was set.
        older = {"logfiles": list(filter(None, [saved.get("logfile")])), "may_lose_quorum": True}
        return _decode(Plan, {**older, **saved}, conf=conf)
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        raise RefusedError(
            "Cannot read the plan of the interrupted rollout, because another corotui version wrote it",
            next_step="Run `corotui recover` with that version, or run `corotui recover --forget` to close the "
            "rollout without changing the nodes.",
        ) from error
