"""A pytest plugin that records, from a release's own tests, an input for each finding code and each refusal code.

    python -m pytest -p tests.support.recorders.codes --record-to tests/released/VERSION \\
        -m "not nodes and not slow and not root" tests/{changes,diagnosis,engine,monitor,setup,stack}

Whenever the release creates a finding or a refusal, the plugin keeps the arguments of the checks on the call stack.
At the end it runs the checks on them again, and writes the most specific input of each check and code to codes.json.xz.
tests/support/released_replay.py runs a later version's checks on these inputs.
"""

import inspect
import json
import lzma
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from pathlib import Path
from typing import Any

import pytest

from corotui.changes.config.plan.link_refusals import find_link_refusals
from corotui.changes.config.plan.members import MemberPlanner
from corotui.changes.config.plan.new_nodes import plan_additions
from corotui.changes.config.plan.planner import make_plan
from corotui.changes.config.plan.services import make_service_plan
from corotui.changes.config.plan.upgrade import make_upgrade_plan
from corotui.cluster.finding import Finding, by_severity
from corotui.cluster.model import Install
from corotui.conf.constants import BASE_PORT
from corotui.diagnosis.doctor.diagnose import diagnose
from corotui.diagnosis.doctor.report import Bundle, read_document, write_document
from corotui.diagnosis.doctor.saved.case import SavedCase
from corotui.diagnosis.review.evaluate import make_review
from corotui.engine.approve.overrides import impact_refusals
from corotui.engine.approve.refusal import Refusal
from corotui.monitor.membership import merge_views
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.quorum_device.qdevice import find_qdevice_faults
from corotui.resets.consequences import StackRisk
from corotui.resets.risks import transition_risks
from corotui.setup.network import findings as network
from corotui.setup.network.probe_report import report_probe
from corotui.setup.prerequisites import checks as prerequisites
from corotui.setup.prerequisites import firewalls
from corotui.setup.prerequisites.bonds import bond_findings
from corotui.stack.facts.model import NodeFacts

Call = tuple[str, dict[str, Any]]
"""The name of a check, and its arguments."""


def prerequisite_findings(
    facts: Mapping[str, NodeFacts], install: Install, ports: Sequence[int] = (BASE_PORT,), transport: str = ""
) -> tuple[Finding, ...]:
    """Return what `check` finds before it knows the links. It reports the firewalls in the Network step."""
    return by_severity([*prerequisites.findings(facts, install, ports), *firewalls.findings(facts, ports, transport)])


CHECKS: dict[str, Callable[..., Any]] = {
    "doctor": diagnose,
    "prerequisites": prerequisite_findings,
    "network": network.findings,
    "probe": report_probe,
    "status": merge_views,
    "pacemaker": with_pacemaker,
    "qdevice": find_qdevice_faults,
    "apply plan": make_plan,
    "member plan": MemberPlanner.complete,
    "link plan": find_link_refusals,
    "service plan": make_service_plan,
    "upgrade plan": make_upgrade_plan,
    "addition plan": plan_additions,
    "impact plan": impact_refusals,
    "bonds": bond_findings,
    "review": make_review,
    "risks": transition_risks,
}
"""The checks by their names in the recording."""
_CHECK_NAMES = {function.__code__: name for name, function in CHECKS.items()}
_CHECK_NAMES[prerequisites.findings.__code__] = "prerequisites"  # most tests call it directly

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
)
"""Check, class and field values for the codes that no test of a release triggers. Unknown fields are ignored."""
_VARIED_CALLS = 12  # per variation
_CALLS_PER_CODE = 40

_calls: list[Call] = []


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-to", type=Path, required=True, help="folder of the release in tests/released")


def pytest_configure() -> None:
    counts: Counter[tuple[str, str]] = Counter()
    for kind in (Finding, Refusal, StackRisk):
        with suppress(TypeError):
            kind()  # __init__ is generated on first use
        kind.__init__ = _capturing(kind.__init__, counts)


def pytest_sessionfinish(session: pytest.Session) -> None:
    record(_calls, session.config.getoption("--record-to"))


def _capturing(initialize: Callable[..., None], counts: Counter[tuple[str, str]]) -> Callable[..., None]:
    def capture(self: Any, *arguments: Any, **keywords: Any) -> None:
        initialize(self, *arguments, **keywords)
        frame = sys._getframe()
        while frame := frame.f_back:
            name = _CHECK_NAMES.get(frame.f_code)
            if name == "doctor" and isinstance(frame.f_locals["case"], SavedCase):
                continue  # a report cannot hold saved logs
            if name and counts[name, self.code] < _CALLS_PER_CODE:
                counts[name, self.code] += 1
                given = inspect.getargvalues(frame)
                _calls.append((name, {key: given.locals[key] for key in given.args}))

    return capture


def record(calls: Iterable[Call], out: Path) -> None:
    """Write the input with the fewest other codes for each check and code."""
    by_check: dict[str, list[Call]] = defaultdict(list)
    for name, arguments in calls:
        by_check[name].append((name, arguments))
    recording = {}
    for check, own_calls in sorted(by_check.items()):
        inputs = {}
        for group in (own_calls, _varied_calls(check, own_calls)):
            results = sorted((_evaluate(*call) for call in group), key=lambda result: len(result[0]))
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


def _evaluate(check: str, arguments: dict[str, Any]) -> tuple[set[str], object]:
    """Run the release's check. Return the codes that it emits, and its input as JSON."""
    if check == "doctor":
        return _evaluate_report(arguments["case"].context)
    if check == "review":
        arguments = arguments | {"other_findings": (), "acknowledged": ()}
    if check == "member plan":
        judgement = arguments["self"]
        result = judgement.complete(arguments["plan"])
        former = {node: found if is_dataclass(found) else None for node, found in judgement.former.by_node.items()}
        arguments = {"inputs": judgement.inputs, "request": judgement.request, "former": former}
    else:
        result = CHECKS[check](**arguments)
    if check == "review":
        arguments = {"evidence": arguments["evidence"], "simulations": list(arguments["simulations"].items())}
    found = result.refusals if hasattr(result, "refusals") else getattr(result, "findings", result)
    passed_on = arguments["ring"].findings if check == "pacemaker" else ()  # the recording omits them
    return {item.code for item in found if item not in passed_on}, _encode(arguments)


def _evaluate_report(context: Any) -> tuple[set[str], object]:
    text = write_document(Bundle(context.cluster, context.nodes, context.conf), ())
    findings = read_document(text.encode(), "report.json").diagnose().findings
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
