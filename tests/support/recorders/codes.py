"""A pytest plugin that records, from a release's own tests, an input for each finding code and each refusal code.

    cd RELEASE_TREE
    export PYTHONPATH=.:CHECKOUT/tests/support/recorders
    python -m pytest -p codes --record-to CHECKOUT/tests/released/VERSION -m "not nodes and not slow" \\
        tests/doctor tests/network tests/prerequisites tests/ring tests/review tests/rollout tests/stack

Whenever the release creates a finding or a refusal, the plugin keeps the arguments of the checks on the call stack.
At the end it runs the release's checks on them again, and writes the most specific input of each check and code to
codes.json.xz. tests/support/released_replay.py runs today's checks on these inputs.
"""

from __future__ import annotations

import inspect
import json
import lzma
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

Call = tuple[str, dict[str, Any]]
"""A function as "module:name" below corotui, and its arguments."""

CHECKS = {
    "doctor.diagnose:diagnose": "doctor",
    "prerequisites:findings": "prerequisites",
    "prerequisites.checks:findings": "prerequisites",
    "network.findings:findings": "network",
    "network.causes.report.probe_report:report_probe": "probe",
    "network.probe_report:report_probe": "probe",
    "ring.membership:merge_views": "status",
    "ring.resources:with_pacemaker": "pacemaker",
    "ring.qdevice.findings:find_qdevice_faults": "qdevice",
    "ring.qdevice:find_qdevice_faults": "qdevice",
    "rollout.plan.planner:make_plan": "apply plan",
    "rollout.members.judge:complete": "member plan",
    "rollout.plan.members:complete": "member plan",
    "rollout.links.removal:find_link_refusals": "link plan",
    "rollout.plan.refusals:find_link_refusals": "link plan",
    "rollout.plan.link_refusals:find_link_refusals": "link plan",
    "rollout.lifecycle.plan:make_service_plan": "service plan",
    "rollout.plan.services:make_service_plan": "service plan",
    "rollout.plan.planner:make_service_plan": "service plan",
    "rollout.lifecycle.upgrade:make_upgrade_plan": "upgrade plan",
    "rollout.plan.planner:make_upgrade_plan": "upgrade plan",
    "rollout.plan.upgrade:make_upgrade_plan": "upgrade plan",
    "rollout.lifecycle.key_rotation:make_key_plan": "key plan",
    "rollout.plan.new_nodes:plan_additions": "addition plan",
    "rollout.overrides:impact_refusals": "impact plan",
    "prerequisites.bonds:bond_findings": "bonds",
    "review.evaluate:make_review": "review",
    "stack.risks:transition_risks": "risks",
}
"""Function of a release -> name of the check in the recording."""

CLASSES = (
    "cluster.finding:Finding",
    "rollout.model:Refusal",
    "rollout.overrides:Refusal",
    "rollout.refusal:Refusal",
    "stack.risks:StackRisk",
    "stack.consequences:StackRisk",
)
"""The classes that have a code. A release has only some of them."""

NO_SPACE = "corosync cannot answer, /dev/shm is full (CS_ERR_NO_SPACE)"
LOST = {"arrived": 0, "milliseconds": None, "round_trips": None, "largest": None}
NOT_LOADED = "corosync: error while loading shared libraries: libknet.so.1: cannot open shared object file"
VARIATIONS: tuple[tuple[str, str, dict[str, Any]], ...] = (
    ("doctor", "NodeView", {"name": "node3", "members": (), "quorate": False}),
    ("doctor", "ConfTest", {"code": 127, "text": NOT_LOADED}),
    ("prerequisites", "NodeFacts", {"managers": ("pcsd",)}),
    ("prerequisites", "Install", {"pacemaker": True}),
    ("probe", "PairObservation", {"largest": 1000, "wanted": 1472}),
    ("probe", "PairObservation", {"source": "192.0.2.9"}),
    ("probe", "PairObservation", {"ring_connected": False}),
    ("probe", "PairObservation", LOST | {"error": "ENETUNREACH", "send_error": "ENETUNREACH"}),
    ("probe", "PairObservation", LOST | {"error": "ECONNREFUSED", "send_error": "ECONNREFUSED"}),
    ("probe", "EndObservation", {"interface_up": False}),
    ("status", "NodeView", {"error": "unexpected output"}),
    ("status", "NodeView", {"error": NO_SPACE}),
    ("status", "Pmxcfs", {"state": "local"}),
    ("status", "Pmxcfs", {"state": "standalone"}),
    ("pacemaker", "Pacemaker", {"standing": "unused"}),
    ("pacemaker", "Pacemaker", {"standing": "unknown"}),
    ("pacemaker", "Pacemaker", {"stops_all": True, "no_quorum_policy": "ignore"}),
    ("pacemaker", "Pacemaker", {"fences": False, "nodes": lambda nodes: nodes[:2]}),
    ("pacemaker", "Resource", {"failed": True}),
    ("pacemaker", "Resource", {"nodes": ("node1", "node2"), "is_clone": False}),
    ("qdevice", "QdeviceStatus", {"state": "Connect failed"}),
    ("review", "Ring", {"healthy": False}),
    ("review", "Sbd", {"is_enabled": False}),
    ("apply plan", "KeyChoice", {"source": "node9"}),
    ("key plan", "NodeSnapshot", {"conf": None}),
)
"""Check, class and field values for the codes that no test of a release triggers. Unknown fields are ignored."""
_VARIED_CALLS = 12  # per variation
_CALLS_PER_CODE = 40

_calls: list[Call] = []


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-to", type=Path, required=True, help="folder of the release in tests/released")


def pytest_configure() -> None:
    counts: Counter[tuple[str, str]] = Counter()
    for kind in set(filter(None, map(_find_class, CLASSES))):
        kind("", "", "", "")  # fba7141e generates __init__ on first use
        kind.__init__ = _capturing(kind.__init__, counts)


def pytest_sessionfinish(session: pytest.Session) -> None:
    record(_calls, session.config.getoption("--record-to"))


def _find_class(name: str) -> type | None:
    module, _, class_name = name.partition(":")
    try:
        return getattr(import_module(f"corotui.{module}"), class_name, None)
    except ModuleNotFoundError:
        return None


def _capturing(initialize: Callable[..., None], counts: Counter[tuple[str, str]]) -> Callable[..., None]:
    def capture(self: Any, *arguments: Any, **keywords: Any) -> None:
        initialize(self, *arguments, **keywords)
        frame = sys._getframe()
        while frame := frame.f_back:
            name = f"{frame.f_globals.get('__name__', '').removeprefix('corotui.')}:{frame.f_code.co_name}"
            if name in CHECKS and counts[name, self.code] < _CALLS_PER_CODE:
                counts[name, self.code] += 1
                given = inspect.getargvalues(frame)
                _calls.append((name, {key: given.locals[key] for key in given.args}))

    return capture


def record(calls: Iterable[Call], out: Path) -> None:
    """Write the input with the fewest other codes for each check and code."""
    by_check: dict[str, list[Call]] = defaultdict(list)
    for name, arguments in calls:
        by_check[CHECKS[name]].append((name, arguments))
    recording = {}
    for check, own_calls in sorted(by_check.items()):
        inputs = {}
        for group in (own_calls, _varied_calls(check, own_calls)):
            results = sorted((_evaluate(check, *call) for call in group), key=lambda result: len(result[0]))
            for codes, given in results:
                for code in codes:
                    inputs.setdefault(code, given)
        recording[check] = dict(sorted(inputs.items()))
    (out / "codes.json.xz").write_bytes(lzma.compress(json.dumps(recording).encode()))


def _varied_calls(check: str, calls: list[Call]) -> Iterator[Call]:
    step = max(1, len(calls) // _VARIED_CALLS)
    for varied_check, class_name, changes in VARIATIONS:
        if varied_check == check:
            yield from ((name, _vary(arguments, class_name, changes)) for name, arguments in calls[::step])


def _vary(value: Any, class_name: str, changes: Mapping[str, Any]) -> Any:
    """Return a copy in which every instance of the class has the changed fields. "name" selects instances."""
    if isinstance(value, dict):
        return {key: _vary(item, class_name, changes) for key, item in value.items()}
    if type(value) in (tuple, list):
        return tuple(_vary(item, class_name, changes) for item in value)
    if not is_dataclass(value):
        return value
    values = {field.name: getattr(value, field.name) for field in fields(value) if field.init}
    if type(value).__name__ != class_name or changes.get("name") not in (None, values.get("name")):
        return replace(value, **_vary(values, class_name, changes))
    for name in values.keys() & changes.keys():
        if callable(changes[name]):
            values[name] = changes[name](values[name])
        elif isinstance(values[name], Enum):
            values[name] = type(values[name])(changes[name])
        else:
            values[name] = changes[name]
    return replace(value, **values)


def _evaluate(check: str, name: str, arguments: dict[str, Any]) -> tuple[set[str], object]:
    """Run the release's check. Return the codes that it emits, and its input as JSON."""
    if check == "doctor":
        return _evaluate_report(arguments["context"])
    if check == "review":
        arguments = arguments | {"other_findings": (), "acknowledged": ()}
    if check == "member plan":
        judgement = arguments["self"]
        result = judgement.complete(arguments["plan"])
        former = {node: found if is_dataclass(found) else None for node, found in judgement.former.by_node.items()}
        arguments = {"inputs": judgement.inputs, "request": judgement.request, "former": former}
    else:
        module, _, function = name.partition(":")
        result = getattr(import_module(f"corotui.{module}"), function)(**arguments)
    if check == "apply plan":
        arguments = {"given": arguments.get("given", arguments)}  # fba7141e passes the fields one by one
    if check == "review":
        arguments = {"evidence": arguments["evidence"], "simulations": list(arguments["simulations"].items())}
    found = result.refusals if hasattr(result, "refusals") else getattr(result, "findings", result)
    passed_on = arguments["ring"].findings if check == "pacemaker" else ()  # the recording omits them
    return {item.code for item in found if item not in passed_on}, _encode(arguments)


def _evaluate_report(context: Any) -> tuple[set[str], object]:
    if find_spec("corotui.doctor.bundle"):
        reports = import_module("corotui.doctor.bundle.document")
    else:
        reports = import_module("corotui.doctor.report")
    text = reports.write_document(reports.Bundle(context.cluster, context.nodes, context.conf), ())
    findings = reports.read_document(text.encode(), "report.json").diagnose()
    return {finding.code for finding in findings}, json.loads(text)


def _encode(value: Any) -> Any:
    if value is None or type(value) in (bool, int, float, str):
        return value
    if type(value).__name__ == "Document":
        return _encode(value.data)
    if isinstance(value, bytes):
        return value.decode("latin-1")
    if is_dataclass(value):
        # The findings of a ring are results. Their text is no input to any check.
        names = [field.name for field in fields(value) if field.init and field.name != "findings"]
        return {name: _encode(getattr(value, name)) for name in names}
    if isinstance(value, Mapping):
        return {str(key): _encode(item) for key, item in value.items()}
    if isinstance(value, (tuple, list, set, frozenset)):
        return [_encode(item) for item in value]
    return str(value)
