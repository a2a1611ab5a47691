"""Run today's checks and planners on the inputs in codes.json.xz.

Reports go through the command line. The other inputs are the arguments of pure functions, with the field names of the
release. If one of these functions or fields is renamed, follow it here; the recordings stay as they are.
"""

import ast
import asyncio
import contextlib
import io
import json
import tempfile
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import fields, is_dataclass
from ipaddress import IPv4Address, IPv4Network, ip_address, ip_network
from pathlib import Path
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints
from unittest.mock import AsyncMock, patch

from corotui.changes.config.members import MemberRequest
from corotui.changes.config.plan import key_rotation, planner
from corotui.changes.config.plan.link_refusals import find_link_refusals
from corotui.changes.config.plan.members import MemberPlanner
from corotui.changes.config.plan.new_nodes import plan_additions
from corotui.changes.config.plan.services import make_service_plan
from corotui.changes.config.plan.upgrade import make_upgrade_plan
from corotui.cli.main import main
from corotui.conf.document import Document, parse
from corotui.diagnosis.review.evaluate import make_review
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.model import SingleFailure
from corotui.engine.approve.overrides import impact_refusals
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.inputs import PlanInputs
from corotui.engine.predict.situation import Situation
from corotui.errors import NodeUnreachableError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.history.legacy import with_error_reason
from corotui.monitor.membership import merge_views
from corotui.monitor.model import NodeView
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.proxmox.ha import HaStatus
from corotui.monitor.quorum_device.qdevice import find_qdevice_faults
from corotui.resets.model import NodeStack, StackQuery
from corotui.resets.risks import transition_risks
from corotui.resets.unknowns import stack_unknowns
from corotui.setup.network import findings as network
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observations import Observations, PairObservation
from corotui.setup.prerequisites.bonds import bond_findings
from corotui.ssh.fanout import NodeResults, Shells
from corotui.stack.facts.model import NodeFacts, from_json
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.scheduler_output import SchedulerOutput
from corotui.stack.pacemaker.simulation import Simulation
from tests.support.recorders.codes import prerequisite_findings

Json = dict[str, Any]


def emitted_codes(check: str, given: Json) -> set[str]:
    """Return the codes of the findings or refusals that a check produces today."""
    if check == "doctor":
        return _diagnose_report(given)
    return {found.code for found in _CHECKS[check](given)}


def _diagnose_report(report: Json) -> set[str]:
    printed = io.StringIO()
    with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(printed):
        file = Path(folder, "report.json")
        file.write_text(json.dumps(report))
        main(["doctor", "--from", str(file), "--json"])
    return {finding["code"] for finding in json.loads(printed.getvalue())["findings"]}


def _member_refusals(given: Json) -> Iterable[Any]:
    inputs = _decode(PlanInputs, given["inputs"])
    former = {
        node: _decode(NodeSnapshot, snapshot) if snapshot else NodeUnreachableError("down", node=node, stage="connect")
        for node, snapshot in given["former"].items()
    }
    member_planner = MemberPlanner(inputs, _decode(MemberRequest, given["request"]), NodeResults(former))
    return member_planner.complete(planner.make_plan(inputs)).refusals


def _key_refusals(given: Json) -> Iterable[Any]:
    situation = _decode(Situation, given["situation"])
    inputs = situation.inputs
    with patch.object(key_rotation, "take_situation", AsyncMock(return_value=situation)):
        return asyncio.run(
            key_rotation.plan_key_rotation(Shells({}), inputs.cluster, inputs.conf, inputs.facts)
        ).refusals


def _review_findings(given: Json) -> Iterable[Any]:
    simulations = {
        _decode(SingleFailure, failure): _decode(Simulation, simulation) for failure, simulation in given["simulations"]
    }
    return make_review(_decode(ReviewEvidence, given["evidence"]), simulations).findings


_CHECKS: dict[str, Callable[[Json], Iterable[Any]]] = {
    "prerequisites": lambda given: _call(prerequisite_findings, given),
    "network": lambda given: _call(network.findings, given),
    "probe": lambda given: _call(report_probe, given).findings,
    "status": lambda given: _call(merge_views, given).findings,
    "pacemaker": lambda given: _call(with_pacemaker, given).findings,
    "qdevice": lambda given: _call(find_qdevice_faults, given),
    "apply plan": lambda given: _call(planner.make_plan, given).refusals,
    "service plan": lambda given: _call(make_service_plan, given).refusals,
    "upgrade plan": lambda given: _call(make_upgrade_plan, given).refusals,
    "link plan": lambda given: _call(find_link_refusals, given),
    "addition plan": lambda given: _call(plan_additions, given).refusals,
    "impact plan": lambda given: _call(impact_refusals, given),
    "bonds": lambda given: _call(bond_findings, given),
    "risks": lambda given: (*_call(stack_unknowns, given), *_call(transition_risks, given)),
    "review": _review_findings,
    "member plan": _member_refusals,
    "key plan": _key_refusals,
}


def _upgrade_snapshot(old: Json) -> Json:
    if not isinstance(old["pacemaker"], bool):
        return old
    unit = old["service"]
    return old | {
        "pacemaker": {"running": old["pacemaker"]},
        "service_manager": unit.get("Manager", ""),
        "service": {"active": unit.get("ActiveState", ""), "enabled": unit.get("UnitFileState", "enabled")},
    }


def _upgrade_pair(old: Json) -> Json:
    if "send_error" not in old:
        return old
    return old | {"error": old["send_error"], "milliseconds": old["round_trips"], "arrived": old["arrived"] or 0}


def _upgrade_observations(old: Json) -> Json:
    if not isinstance(old["qnetd"], list):
        return old
    errors = {seen["node"]: seen["error"] for seen in old["qnetd"] if seen["connected"] is False}
    return old | {"qnetd": next(iter(old["qnetd"]), None), "qnetd_errors": errors}


def _upgrade_plan_inputs(old: Json) -> Json:
    if "options" in old:
        return old
    return old | {"options": {"key": old["key_choice"], "move_resources": old.get("moves_resources", False)}}


def _upgrade_node_stack(old: Json) -> Json:
    """0.1.0 recorded the names of the queries, and later releases their values."""
    return old | {"unreadable": [StackQuery.__members__.get(word.upper(), word) for word in old.get("unreadable", ())]}


def _upgrade_review_evidence(old: Json) -> Json:
    """Move the leftovers into each node's CIB."""
    if "leftovers" not in old:
        return old
    leftovers = old["leftovers"]
    moved = {
        "locations": [{"name": name, "resource": resource} for name, resource in leftovers["constraints"].items()],
        "fail_counts": {resource: dict.fromkeys(nodes, 1) for resource, nodes in leftovers["failed_on"].items()},
    }
    nodes = {name: node | {"cib": node["cib"] and node["cib"] | moved} for name, node in old["stack"]["nodes"].items()}
    return old | {"stack": {"nodes": nodes}}


_UPGRADES: dict[type, Callable[[Json], Json]] = {
    PlanInputs: _upgrade_plan_inputs,
    MemberRequest: lambda old: {"pending_changes": old.get("debts", [])} | old,
    NodeSnapshot: _upgrade_snapshot,
    NodeStack: _upgrade_node_stack,
    ReviewEvidence: _upgrade_review_evidence,
    PairObservation: _upgrade_pair,
    Observations: _upgrade_observations,
}
"""Class -> function that converts its recorded fields to today's fields."""


def _call(function: Callable[..., Any], given: Json) -> Any:
    hints = get_type_hints(function)
    return function(**{name: _decode(hints[name], value) for name, value in given.items()})


def _decode(hint: Any, value: Any) -> Any:
    """Build a value of the annotated type from its JSON form."""
    origin = get_origin(hint)
    arguments = get_args(hint)
    if value is None or origin is Literal:
        return value
    if origin in (UnionType, Union):
        if IPv4Address in arguments:
            return ip_address(value)
        if IPv4Network in arguments:
            return ip_network(value)
        return _decode(next(argument for argument in arguments if argument is not NoneType), value)
    if origin is None:
        return _decode_class(hint, value)
    if issubclass(origin, Mapping):
        return {_decode(arguments[0], key): _decode(arguments[1], item) for key, item in value.items()}
    assert issubclass(origin, Collection), hint
    if origin is tuple and isinstance(value, str):  # the key of a mapping
        value = ast.literal_eval(value)
    if origin is tuple and Ellipsis not in arguments:
        return tuple(map(_decode, arguments, value, strict=False))
    items = tuple(_decode(arguments[0], item) for item in value)
    return frozenset(items) if origin is frozenset else items


_LATE_IMPORTS = {kind.__name__: kind for kind in (Cib, ExpectedRing, HaStatus, SchedulerOutput)}
"""The field types that `Ring` imports only for the type checker."""


def _decode_class(kind: Any, value: Any) -> Any:
    if kind is NodeFacts:
        return from_json(value)
    if kind is bytes:
        return value.encode("latin-1")
    if kind is Document:
        return parse(value.encode("latin-1"))
    if not is_dataclass(kind):
        return kind(value)
    value = _UPGRADES.get(kind, dict)(value)
    hints = get_type_hints(kind, localns=_LATE_IMPORTS)
    names = [field.name for field in fields(kind) if field.init and field.name in value]
    decoded = kind(**{name: _decode(hints[name], value[name]) for name in names})
    return with_error_reason(decoded) if kind is NodeView else decoded
