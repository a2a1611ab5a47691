"""A plan as the journal of a rollout keeps it, in JSON, and back: another process goes on with it.

A field that a plan gets needs a default, as earlier journals do not have it, and a row in `_READ` unless its value is
the same in JSON.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import asdict, fields
from typing import Any, TypeVar

from corotui.cluster.commands import ServiceManager
from corotui.errors import RefusedError
from corotui.rollout.members import MemberChanges, changes_from_json
from corotui.rollout.model import ConfAction, KeyAction, NodePlan, Plan, ServiceAction, ServiceChange, StartOrder
from corotui.source.upgrade import PackageSwap

K = TypeVar("K", Plan, NodePlan)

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
"""Field of a plan -> its key in the journal, where they differ. The first releases gave the keys: they never change."""
_NOT_KEPT = (
    *("conf", "current_conf", "version_raise", "link_move", "summary", "changes", "report", "warnings"),
    *("failed_checks", "impact", "request", "options", "directory_files"),
    *("needs_install", "conf_owner", "diff", "goes_back"),
)
"""Fields of a plan that the journal does not keep: only the question to the operator needs them, or they are kept
elsewhere."""
_READ: Mapping[str, Callable[[Any], object]] = {
    "conf_action": ConfAction,
    "key_action": KeyAction,
    "kept_resources": tuple,
    "links_back": tuple,
    "logfiles": tuple,
    "members": changes_from_json,
    "missing_directories": tuple,
    "node_names": lambda names: {int(number): name for number, name in names.items()},
    "nodes": lambda nodes: tuple(_read(NodePlan, node) for node in nodes),
    "order": StartOrder,
    "packages": lambda packages: packages and PackageSwap.from_json(packages),
    "service_action": ServiceAction,
    "service_change": lambda change: (
        change and ServiceChange(**{**change, "nodes": tuple(change["nodes"]), "present": tuple(change["present"])})
    ),
    "service_manager": ServiceManager,
}
"""Field of a plan -> what makes its value from JSON, for values that JSON has in another form."""


def _kept(value: Any) -> Any:  # Any: JSON
    match value:
        case Plan() | NodePlan():
            kept = (each.name for each in fields(value) if each.name not in _NOT_KEPT)
            return {_KEYS.get(name, name): _kept(getattr(value, name)) for name in kept}
        case MemberChanges() | PackageSwap():
            return value.to_json()
        case ServiceChange():
            return asdict(value)
        case tuple():
            return list(map(_kept, value))
    return value


def _read(kind: type[K], saved: Mapping[str, Any], **more: Any) -> K:  # Any: JSON
    for name in (each.name for each in fields(kind) if each.name not in _NOT_KEPT):
        if (key := _KEYS.get(name, name)) in saved:
            more[name] = _READ[name](saved[key]) if name in _READ else saved[key]
    return kind(**more)


def plan_to_json(plan: Plan) -> dict[str, Any]:  # Any: JSON
    """Returns what the journal keeps of a plan. `links_out` is for `recover`, `logfile` for earlier releases."""
    links_out = list(plan.link_move.links) if plan.link_move else []
    return {**_kept(plan), "links_out": links_out, "logfile": next(iter(plan.logfiles), "")}


def plan_from_json(saved: Mapping[str, Any], conf: bytes) -> Plan:  # Any: JSON that `plan_to_json` made
    """Returns a plan from the journal, without the fields in _NOT_KEPT.

    Raises RefusedError for a plan that cannot be read.
    """
    try:
        # The first releases wrote a single log file.
        # They also had no `may_lose_quorum`, and guarded quorum only if `keeps_quorum` was set.
        older = {"logfiles": list(filter(None, [saved.get("logfile")])), "may_lose_quorum": True}
        return _read(Plan, {**older, **saved}, conf=conf)
    except (KeyError, ValueError, TypeError, AttributeError) as error:
        raise RefusedError(
            "Another version of corotui planned the interrupted rollout, and this one cannot read its plan",
            next_step="Run `corotui recover` of that version, or `corotui recover --forget`, which closes the rollout "
            "and leaves the nodes as they are.",
        ) from error
