"""The JSON Schemas of `--json` output: those written in schemas.json, and those derived from dataclasses."""

import json
from pathlib import Path
from typing import Any

from corotui.changes.failover_test.model import CaseProblem, CaseTimes, LoggedEvidence, NodeBoots, SkippedCase
from corotui.cli.output import ANSWER_EVENTS, VERSION
from corotui.cluster.gaps import QueryGap
from corotui.cluster.json_form import json_schema
from corotui.diagnosis.review.model import PredictedFencing
from corotui.engine.observe.hanging_writes import BlindPeriod
from corotui.engine.observe.outages import MeasuredOutage, UnobservedPeriod
from corotui.monitor.health import HealthKind, HealthProblem, HealthState
from corotui.monitor.model import DeviceView, NodeView, event_schema
from corotui.monitor.services.check_result import ServiceCheckResult
from corotui.past.periods import Period
from corotui.past.ring.model import Disturbance, Stability
from corotui.stack.facts.pmxcfs import Pmxcfs
from corotui.stack.pacemaker.data_loss import DataImpact
from corotui.stack.pacemaker.replica import Replica
from corotui.stack.power.matrix import PowerCell
from corotui.views.incidents.json_form import schema_definitions

_DERIVED = (
    Replica,
    DataImpact,
    NodeView,
    DeviceView,
    Pmxcfs,
    PowerCell,
    PredictedFencing,
    SkippedCase,
    CaseProblem,
    CaseTimes,
    NodeBoots,
    LoggedEvidence,
    MeasuredOutage,
    UnobservedPeriod,
    BlindPeriod,
    Stability,
    Disturbance,
    Period,
    ServiceCheckResult,
)


_NOT_CHECKED = {
    "description": "What a failed tool has left unread on a node. The key is missing if everything was read.",
    "type": "array",
    "items": {"$ref": "#/$defs/QueryGap"},
}


def load_schemas() -> dict[str, Any]:  # Any: JSON
    """Return the JSON Schemas of all --json output.

    "verbs" lists the JSON documents that each command prints, "documents" holds the schema of each document, and
    "$defs" holds the shared definitions.
    """
    known: dict[str, Any] = json.loads(Path(__file__).with_name("schemas.json").read_text(encoding="utf-8"))
    for kind in _DERIVED:
        known["$defs"][kind.__name__] = json_schema(kind)
    known["$defs"]["Health"] = {
        "description": "The health of the cluster, and its reasons, most urgent first.",
        "type": "object",
        "properties": {
            "state": json_schema(HealthState),
            "reasons": json_schema(tuple[HealthProblem, ...]),
            "troubles": {"type": "array", "description": "The reasons in sentences.", "items": _trouble_schema()},
            "diagnosed": {"type": "boolean", "description": "Whether it includes what only the doctor reads."},
        },
        "required": ["state", "reasons"],
    }
    known["$defs"]["RingEvent"] = event_schema()
    known["$defs"].update(schema_definitions())
    known["documents"]["change"] = _change_document()
    known["$defs"]["QueryGap"] = json_schema(QueryGap)
    for document in known["documents"].values():
        properties = document.get("properties")
        if properties is not None and properties.get("event", {}).get("const") in ANSWER_EVENTS:
            properties["not_checked"] = _NOT_CHECKED
    return known


def _trouble_schema() -> dict[str, Any]:
    properties = {
        "kind": json_schema(HealthKind),
        "subjects": json_schema(tuple[str, ...]) | {"description": 'Services, nodes, links, or "cluster".'},
        "text": {"type": "string", "description": "The wording may change."},
    }
    return {"type": "object", "properties": properties, "required": list(properties)}


def _change_document() -> dict[str, Any]:
    """Return the schema of the line that `watch --json` prints for an event."""
    event = event_schema()
    properties = {"schema": {"const": VERSION}, "event": {"const": "change"}, **event["properties"]}
    return {**event, "properties": properties, "required": list(properties)}
